//! Finds certificates and keys in the text of a file.
//!
//! rustls decodes each section. Its own search would pass over a section with a byte order mark, with
//! a damaged first line or with a label of OpenSSL, and would not report that.

use std::sync::Arc;

use der::asn1::{Any, BitString, OctetString};
use der::{Decode, Encode, Sequence};
use memchr::memmem;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::SigningKey;

use super::certificate::{Certificate, RevocationList};

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The labels of the keys whose content OpenSSL decodes in a CA file.
const DECODED: [&str; 4] = ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY", "DSA PRIVATE KEY"];

/// Returns the certificates of a text, and a warning for each section that OpenSSL passes over. Keys
/// and their parameters need none. As in OpenSSL, one damaged section is an error. It adds the lists of
/// revoked certificates to `revoked`.
pub(super) fn certificates(
    text: &[u8],
    revoked: &mut Vec<RevocationList>,
) -> Result<(Vec<Certificate>, Vec<String>), String> {
    let text = String::from_utf8_lossy(text);
    let mut lines = (1..).zip(text.lines().map(|line| line.trim_end_matches(|it| it <= ' ')));
    let (mut all, mut warnings) = (Vec::new(), Vec::new());
    let mut may_have_mark = true;
    while let Some((number, line)) = lines.next() {
        // A byte order mark may stand where a file began before it was joined.
        let line = line.strip_prefix('\u{feff}').filter(|_| may_have_mark).unwrap_or(line);
        let label = line.strip_prefix("-----BEGIN ").and_then(|rest| rest.strip_suffix("-----"));
        may_have_mark = label.is_some();
        let mut skip =
            |why: &str| warnings.push(format!("{why}, so the section at line {number} is skipped"));
        let Some(label) = label else {
            if line.contains("END X509 CRL") {
                return Err(format!(
                    "the list of revoked certificates that ends at line {number} has no BEGIN line"
                ));
            }
            if line.contains("-----END ") {
                skip("a section has no BEGIN line, or other characters in that line");
            }
            continue;
        };
        let damaged = |why: &str| format!("{why}: replace or remove the section at line {number}");
        let malformed = |e: der::Error| damaged(&format!("the certificate is malformed ({e})"));
        let der = content(label, lines.by_ref().map(|(_, line)| line)).map_err(damaged)?;
        match label {
            "CERTIFICATE" | "X509 CERTIFICATE" => all.push(Certificate::parse(&der).map_err(malformed)?),
            "TRUSTED CERTIFICATE" => all.push(Certificate::parse_trusted(&der).map_err(malformed)?),
            "X509 CRL" => revoked.push(RevocationList::parse(&der).map_err(|why| damaged(&why))?),
            _ if label.ends_with(" KEY") || label.ends_with("PARAMETERS") => {}
            _ => skip(&format!("{:?} is not a certificate", label.chars().take(40).collect::<String>())),
        }
    }
    Ok((all, warnings))
}

/// Reads the lines of a section after its first one, and returns their bytes.
fn content<'a>(label: &str, mut lines: impl Iterator<Item = &'a str>) -> Result<Vec<u8>, &'static str> {
    if label.contains("-----") {
        return Err("BEGIN is not alone in its line");
    }
    let (end, mut body) = (format!("-----END {label}-----"), Vec::new());
    loop {
        match lines.next() {
            Some(line) if line == end => break,
            Some(line) if line.contains(&end) => return Err("END is not alone in its line"),
            Some(line) if !line.contains("-----") => body.push(line),
            _ => return Err("a section has no END line"),
        }
    }
    // An empty line ends the headers, which only a key with a password has.
    let (is_encrypted, body) = match &body[..] {
        ["Proc-Type: 4,ENCRYPTED", _, "", rest @ ..] => (true, rest),
        ["", rest @ ..] if rest.concat().as_bytes().chunks(64).eq(rest.iter().map(|it| it.as_bytes())) => {
            (false, rest)
        }
        all => (false, all),
    };
    if body.contains(&"") {
        return Err("a section has an empty line");
    }
    let digits = body.concat().replace([' ', '\t'], "");
    let plain = format!("-----BEGIN CERTIFICATE-----\n{digits}\n-----END CERTIFICATE-----");
    let der = CertificateDer::from_pem_slice(plain.as_bytes()).ok();
    let der = der.filter(|der| !der.is_empty() && der.len().div_ceil(3) * 4 == digits.len());
    let der = der.ok_or("a section is not in base64")?;
    if DECODED.contains(&label) && !is_encrypted && Vec::<Any>::from_der(&der).is_err() {
        return Err("a key is malformed");
    }
    Ok(der.to_vec())
}

/// Returns the private key of a text, or `None` if it is not that of the certificate. The error does
/// not quote the text, which is a secret.
pub(super) fn key_of(leaf: &Certificate, text: &[u8]) -> Result<Option<Arc<dyn SigningKey>>, &'static str> {
    if [&b"BEGIN ENCRYPTED"[..], b"Proc-Type: 4,ENCRYPTED"]
        .iter()
        .any(|mark| memmem::find(text, mark).is_some())
    {
        return Err("a key with a password is not supported: `openssl pkey` writes it without one");
    }
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    let lines: Vec<_> = lines.map(|line| line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line)).collect();
    let key = PrivateKeyDer::from_pem_slice(&lines.concat());
    let key = key.map_err(|_| "the file has no private key in the format PEM")?;
    let signer = match with_public_part(&key, leaf) {
        Some(whole) => any_supported_type(&whole).ok(),
        None => Some(any_supported_type(&key).map_err(|_| {
            "the key must be RSA of 2048, 3072 or 4096 bits with two primes and an exponent of at least \
             65537, ECDSA P-256 or P-384, or Ed25519"
        })?),
    };
    Ok(signer.filter(|it| it.public_key().is_some_and(|public| *public == *leaf.key_info)))
}

/// A key of an elliptic curve (RFC 5915).
#[derive(Sequence)]
struct CurveKey {
    version: u8,
    secret: OctetString,
    #[asn1(context_specific = "0", optional = "true")]
    curve: Option<Any>,
    #[asn1(context_specific = "1", optional = "true")]
    public: Option<BitString>,
}

/// Gives a key of an elliptic curve the public part of its certificate. That part is optional in a
/// file. ring needs it, and checks that it belongs to the secret.
fn with_public_part(key: &PrivateKeyDer<'_>, leaf: &Certificate) -> Option<PrivateKeyDer<'static>> {
    let given = match key {
        PrivateKeyDer::Pkcs8(_) => {
            CurveKey::from_der(Vec::<Any>::from_der(key.secret_der()).ok()?.get(2)?.value())
        }
        _ => CurveKey::from_der(key.secret_der()),
    };
    // Some programs write the secret as an integer, with fewer or more leading zeros.
    let size = leaf.public_key().raw_bytes().len() / 2;
    let padded = [&vec![0; size], given.ok()?.secret.as_bytes()].concat();
    let secret = OctetString::new(&padded[padded.len() - size..]).ok()?;
    let whole = CurveKey { version: 1, secret, curve: None, public: Some(leaf.public_key().clone()) };
    Some(PrivateKeyDer::Sec1(whole.to_der().ok()?.into()))
}
