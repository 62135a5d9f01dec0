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

use super::certificate::Certificate;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Returns each certificate of a text, or why a section is none. Keys and their parameters are left out.
pub(super) fn certificates(text: &[u8]) -> Vec<Result<Certificate, String>> {
    let text = String::from_utf8_lossy(text);
    let mut all = Vec::new();
    let mut parts = text.split("-----BEGIN ");
    let mut before = parts.next().unwrap_or_default();
    let lost = |part: &str, expected| {
        (part.matches("-----END ").count() > expected).then(|| Err("a section has no BEGIN line".to_owned()))
    };
    all.extend(lost(before, 0));
    for part in parts {
        let (label, rest) = part.split_once("-----").unwrap_or_default();
        // As in OpenSSL, a byte order mark may stand where a file began before it was joined.
        let unmarked =
            before.strip_suffix('\u{feff}').filter(|it| it.is_empty() || it.trim_end().ends_with('-'));
        let starts_line = matches!(unmarked.unwrap_or(before).as_bytes(), [] | [.., b'\n' | b'\r']);
        if !label.ends_with(" KEY") && !label.ends_with("PARAMETERS") {
            all.push(if starts_line {
                section(label, rest)
            } else {
                Err("BEGIN does not start its line".into())
            });
        }
        all.extend(lost(part, 1));
        before = part;
    }
    all
}

fn section(label: &str, rest: &str) -> Result<Certificate, String> {
    let parse = match label {
        "CERTIFICATE" | "X509 CERTIFICATE" => Certificate::parse,
        "TRUSTED CERTIFICATE" => Certificate::parse_trusted,
        "X509 CRL" => return Err("a list of revoked certificates has no effect".into()),
        _ => return Err(format!("{:?} is not a certificate", label.chars().take(40).collect::<String>())),
    };
    let (body, _) = rest.split_once(&format!("-----END {label}-----")).ok_or("a section has no END line")?;
    let plain = format!("-----BEGIN CERTIFICATE-----{body}-----END CERTIFICATE-----");
    let der = CertificateDer::from_pem_slice(plain.as_bytes()).map_err(|_| "a section is not in base64")?;
    parse(&der).map_err(|e| format!("the certificate is malformed ({e})"))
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
