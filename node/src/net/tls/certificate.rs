//! What one certificate says (RFC 5280, section 4). The crates `der` and `x509-cert` decode it, and
//! webpki checks its signature.
//!
//! The outer structure is declared here, because `x509_cert::Certificate` does not keep the signed
//! bytes. It also refuses a whole certificate for a long serial number, or for an extension that is
//! named by a UUID.

use std::collections::BTreeSet;
use std::fmt;

use der::asn1::{Any, BitString, ObjectIdentifier, OctetString, UintRef};
use der::{Decode, Encode, Sequence, Tag, Tagged};
use rustls::pki_types::{
    CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime, alg_id,
};
use webpki::RawPublicKeyEntity;
use x509_cert::Version;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{AuthorityKeyIdentifier, KeyUsage, NameConstraints};
use x509_cert::time::Time;

use super::names::Name;
use super::suites::ALGORITHMS;
use crate::observe::timestamp;

#[derive(Sequence)]
struct Signed {
    body: Any,
    algorithm: Any,
    signature: BitString,
}

#[derive(Debug, Sequence)]
struct Body {
    #[asn1(context_specific = "0", optional = "true")]
    version: Option<Version>,
    serial: Any,
    algorithm: Any,
    issuer: x509_cert::name::Name,
    validity: Validity,
    subject: x509_cert::name::Name,
    key: PublicKey,
    #[asn1(context_specific = "1", tag_mode = "IMPLICIT", optional = "true")]
    issuer_id: Option<BitString>,
    #[asn1(context_specific = "2", tag_mode = "IMPLICIT", optional = "true")]
    subject_id: Option<BitString>,
    #[asn1(context_specific = "3", optional = "true")]
    extensions: Option<Vec<Extension>>,
}

#[derive(Debug, Sequence)]
struct Validity {
    not_before: Any,
    not_after: Any,
}

#[derive(Debug, Sequence)]
struct PublicKey {
    algorithm: Any,
    bits: BitString,
}

#[derive(Debug, Sequence)]
struct Extension {
    id: Any,
    is_critical: Option<bool>,
    value: OctetString,
}

#[derive(Debug, Sequence)]
pub(super) struct BasicConstraints {
    pub(super) is_authority: Option<bool>,
    pub(super) path_length: Option<u64>,
}

/// What OpenSSL appends to a `TRUSTED CERTIFICATE` (`X509_CERT_AUX`).
#[derive(Debug, Default, Sequence)]
pub(super) struct TrustSettings {
    pub(super) trusted: Option<Vec<Any>>,
    #[asn1(context_specific = "0", tag_mode = "IMPLICIT", optional = "true")]
    pub(super) rejected: Option<Vec<Any>>,
    alias: Option<String>,
    key_id: Option<OctetString>,
}

/// The extensions that have an effect.
#[derive(Debug, Default)]
pub(super) struct Extensions {
    pub(super) basic: Option<BasicConstraints>,
    pub(super) key_usage: Option<KeyUsage>,
    pub(super) extended_usage: Option<Vec<Any>>,
    pub(super) netscape_type: Option<u8>,
    /// They are decoded further only if an authority limits them.
    pub(super) other_names: Vec<Any>,
    pub(super) name_limits: Option<NameConstraints>,
    key_id: Option<OctetString>,
    authority: Option<AuthorityKeyIdentifier>,
}

impl Extensions {
    /// Returns whether the certificate stays usable with this extension.
    fn add(&mut self, extension: &Extension) -> der::Result<bool> {
        let value = extension.value.as_bytes();
        match dotted(&extension.id).as_str() {
            "2.5.29.14" => self.key_id = Some(Decode::from_der(value)?),
            "2.5.29.15" => self.key_usage = Some(Decode::from_der(value)?),
            "2.5.29.17" => {
                self.other_names = Decode::from_der(value)?;
                self.other_names.iter().try_for_each(check_name)?;
            }
            "2.5.29.19" => self.basic = Some(Decode::from_der(value)?),
            "2.5.29.30" => self.name_limits = Some(Decode::from_der(value)?),
            "2.5.29.35" => self.authority = Some(Decode::from_der(value)?),
            "2.5.29.37" => self.extended_usage = Some(Decode::from_der(value)?),
            "2.16.840.1.113730.1.1" => {
                self.netscape_type = Some(*BitString::from_der(value)?.raw_bytes().first().unwrap_or(&0));
            }
            // As in Redis, no list is fetched and no policy is checked, even if their extensions are critical.
            "2.5.29.31" => {
                Vec::<Vec<Any>>::from_der(value)?.iter().try_for_each(|it| check_distribution_point(it))?
            }
            "2.5.29.32" | "2.5.29.33" | "2.5.29.36" | "2.5.29.54" | "1.3.6.1.5.5.7.48.1.5" => {}
            // Delegated addresses (RFC 3779) and proxies (RFC 3820) have rules of their own.
            "1.3.6.1.5.5.7.1.7" | "1.3.6.1.5.5.7.1.8" | "1.3.6.1.5.5.7.1.14" => return Ok(false),
            _ => return Ok(extension.is_critical != Some(true)),
        }
        let is_key_id = matches!(dotted(&extension.id).as_str(), "2.5.29.14" | "2.5.29.35");
        Ok(!(is_key_id && extension.is_critical == Some(true)))
    }
}

/// A certificate. It is shown as the name of its subject.
#[derive(Debug)]
pub(super) struct Certificate {
    pub(super) der: CertificateDer<'static>,
    pub(super) subject: Name,
    pub(super) issuer: Name,
    pub(super) key_info: SubjectPublicKeyInfoDer<'static>,
    pub(super) extensions: Extensions,
    /// Why no chain may contain this certificate, as the end of a sentence.
    pub(super) flaw: Option<String>,
    /// Only a local file can give them.
    pub(super) settings: TrustSettings,
    /// The second from which it is valid, and the one from which OpenSSL 3 calls it expired.
    validity: [u64; 2],
    body: Body,
    signed: Vec<u8>,
    signature: Vec<u8>,
}

impl Certificate {
    pub(super) fn parse(der: &[u8]) -> der::Result<Self> {
        let outer = Signed::from_der(der)?;
        let body: Body = outer.body.decode_as()?;
        if body.algorithm != outer.algorithm {
            return Err(Tag::Sequence.value_error().into());
        }
        let (mut extensions, mut seen) = (Extensions::default(), BTreeSet::new());
        let mut flaw = None;
        for extension in body.extensions.iter().flatten() {
            let what = match extensions.add(extension) {
                // Only the extensions of the standard (2.5.29) must be unique.
                _ if !seen.insert(extension.id.value()) && dotted(&extension.id).starts_with("2.5.29.") => {
                    "a repeated"
                }
                Ok(true) => continue,
                Ok(false) => "an unsupported",
                Err(_) => "a malformed",
            };
            flaw.get_or_insert_with(|| format!("has {what} extension ({})", known_name(&extension.id)));
        }
        Ok(Self {
            der: der.to_vec().into(),
            subject: Name::new(&body.subject)?,
            issuer: Name::new(&body.issuer)?,
            key_info: body.key.to_der()?.into(),
            extensions,
            flaw,
            settings: TrustSettings::default(),
            validity: [seconds(&body.validity.not_before)?, seconds(&body.validity.not_after)?],
            signed: outer.body.to_der()?,
            signature: outer.signature.as_bytes().unwrap_or_default().to_vec(),
            body,
        })
    }

    /// Reads a certificate that trust settings may follow.
    pub(super) fn parse_trusted(der: &[u8]) -> der::Result<Self> {
        let (_, rest) = Any::from_der_partial(der)?;
        let settings = if rest.is_empty() { TrustSettings::default() } else { Decode::from_der(rest)? };
        Ok(Self { settings, ..Self::parse(&der[..der.len() - rest.len()])? })
    }

    pub(super) fn is_version_1(&self) -> bool {
        self.body.version.unwrap_or_default() == Version::V1
    }

    /// Whether it names `other` as its issuer (`ossl_x509_likely_issued`). No signature is checked.
    pub(super) fn names_as_issuer(&self, other: &Self) -> bool {
        let fits = |wanted: &AuthorityKeyIdentifier| {
            let ids = wanted.key_identifier.as_ref().zip(other.extensions.key_id.as_ref());
            let serial = wanted.authority_cert_serial_number.as_ref();
            ids.is_none_or(|(a, b)| a == b)
                && serial.is_none_or(|it| it.to_der() == other.body.serial.to_der())
                && wanted.authority_cert_issuer.iter().flatten().all(|name| match name {
                    GeneralName::DirectoryName(name) => Name::new(name).is_ok_and(|it| it == other.issuer),
                    _ => true,
                })
        };
        self.issuer == other.subject
            && self.extensions.authority.as_ref().is_none_or(fits)
            && family(&self.body.algorithm).zip(family(&other.body.key.algorithm)).is_none_or(|(a, b)| a == b)
    }

    pub(super) fn is_own_issuer(&self) -> bool {
        self.names_as_issuer(self)
    }

    /// Whether the key of `issuer` has signed it. The error says why that cannot be checked.
    pub(super) fn is_signed_by(&self, issuer: &Self) -> Result<bool, String> {
        if let Some(why) = issuer.unsupported_key() {
            return Err(format!("is signed by {issuer}, which {why}"));
        }
        let is_used = |it: &&&dyn SignatureVerificationAlgorithm| {
            it.signature_alg_id().as_ref() == self.body.algorithm.value()
        };
        let algorithms: Vec<_> = ALGORITHMS.all.iter().filter(is_used).copied().collect();
        if algorithms.is_empty() {
            return Err(format!("has an unsupported signature ({})", algorithm_name(&self.body.algorithm)));
        }
        Ok(issuer.has_signed(&algorithms, &self.signed, &self.signature))
    }

    /// Whether its key has signed a message with one of these algorithms.
    pub(super) fn has_signed(
        &self,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        RawPublicKeyEntity::try_from(&self.key_info).is_ok_and(|key| {
            algorithms.iter().any(|it| key.verify_signature(*it, message, signature).is_ok())
        })
    }

    /// Whether a server may sign its key exchange of TLS 1.2. OpenSSL asks this of all keys but RSA.
    pub(super) fn may_sign_key_exchange(&self) -> bool {
        self.body.key.algorithm.value() == alg_id::RSA_ENCRYPTION.as_ref()
            || self.extensions.key_usage.is_none_or(|usage| usage.digital_signature())
    }

    pub(super) fn public_key(&self) -> &BitString {
        &self.body.key.bits
    }

    /// Returns the end of a sentence if no signature of its key can be checked.
    pub(super) fn unsupported_key(&self) -> Option<String> {
        let (algorithm, key) = (&self.body.key.algorithm, self.public_key().raw_bytes());
        let is = |id: &[u8]| id == algorithm.value();
        let what = if is(&alg_id::RSA_ENCRYPTION) {
            let numbers = Vec::<UintRef<'_>>::from_der(key).unwrap_or_default();
            let bits = numbers.first().map_or(0, |modulus| modulus.as_bytes().len() * 8);
            (!(2048..=8192).contains(&bits)).then(|| format!("RSA of {bits} bits"))
        } else if is(&alg_id::ECDSA_P256) || is(&alg_id::ECDSA_P384) {
            (key.first() != Some(&4)).then(|| "a compressed point".to_owned())
        } else {
            (!is(&alg_id::ED25519)).then(|| algorithm_name(algorithm))
        };
        Some(format!("has an unsupported key ({})", what?))
    }

    /// Returns the end of a sentence if it has expired or is not valid yet.
    pub(super) fn outdated(&self, now: UnixTime) -> Option<String> {
        let (words, second) = match self.validity {
            [first, _] if now.as_secs() < first => ("is not valid before", first),
            [_, last] if now.as_secs() >= last => ("expired on", last),
            _ => return None,
        };
        let date = timestamp(i64::try_from(second).unwrap_or(0).saturating_mul(1000));
        Some(format!("{words} {} UTC", date.trim_end_matches(".000")))
    }
}

impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.subject.fmt(f)
    }
}

/// The certificates that one authority has revoked (RFC 5280, section 5).
///
/// It comes from the operator's own files, like a root, so its signature and its dates are not checked. The
/// parsers of webpki and `x509-cert` refuse version 1, which `openssl ca` writes without a `crlnumber`.
#[derive(Debug)]
pub(super) struct RevocationList {
    issuer: Name,
    serials: BTreeSet<Vec<u8>>,
}

#[derive(Sequence)]
struct Revoked {
    serial: Any,
    time: Any,
    extensions: Option<Vec<Extension>>,
}

impl RevocationList {
    /// The error is a whole sentence.
    pub(super) fn parse(der: &[u8]) -> Result<Self, String> {
        const OTHER_ISSUER: &str = "2.5.29.29";
        let (issuer, entries) =
            Self::decode(der).map_err(|e| format!("the list of revoked certificates is malformed ({e})"))?;
        if entries
            .iter()
            .flat_map(|it| it.extensions.iter().flatten())
            .any(|it| dotted(&it.id) == OTHER_ISSUER)
        {
            return Err("a list that revokes for another authority is not supported".into());
        }
        Ok(Self { issuer, serials: entries.iter().map(|it| it.serial.value().to_vec()).collect() })
    }

    fn decode(der: &[u8]) -> der::Result<(Name, Vec<Revoked>)> {
        // Its other fields are a number, times, and extensions with a tag of their own.
        let mut parts: Vec<Any> = Signed::from_der(der)?.body.decode_as()?;
        parts.retain(|it| it.tag() == Tag::Sequence);
        let (issuer, entries) = match &parts[..] {
            [_algorithm, issuer] => (issuer, Vec::new()),
            [_algorithm, issuer, entries] => (issuer, entries.decode_as()?),
            _ => return Err(Tag::Sequence.value_error().into()),
        };
        Ok((Name::new(&x509_cert::name::Name::from_der(&issuer.to_der()?)?)?, entries))
    }

    pub(super) fn revokes(&self, it: &Certificate) -> bool {
        self.issuer == it.issuer && self.serials.contains(it.body.serial.value())
    }
}

/// Returns a number that a key shares with its signatures: for RSA, DSA, ECDSA, Ed25519 and Ed448.
fn family(algorithm: &Any) -> Option<usize> {
    let id = dotted(algorithm.decode_as::<Vec<Any>>().ok()?.first()?);
    let arcs = ["1.2.840.113549.1.1.", "1.2.840.10040.", "1.2.840.10045.", "1.3.101.112", "1.3.101.113"];
    arcs.iter().position(|arc| id.starts_with(arc))
}

/// Checks the structure of a `GeneralName`. OpenSSL takes any bytes as a text, and any identifier.
fn check_name(name: &Any) -> der::Result<()> {
    let der = name.to_der()?;
    match der[0] {
        0x81 | 0x82 | 0x86 | 0x87 => Ok(()),
        0xa0 => match &parts(name)?[..] {
            [id, value] if id.tag() == Tag::ObjectIdentifier && value.to_der()?[0] == 0xa0 => Ok(()),
            _ => Err(name.tag().value_error().into()),
        },
        _ => GeneralName::from_der(&der).map(drop),
    }
}

/// Checks that a `DistributionPoint` has a place or an issuer, and the names of both.
fn check_distribution_point(fields: &[Any]) -> der::Result<()> {
    let mut is_named = false;
    for field in fields {
        let names = match (field.to_der()?[0], field.value()) {
            (0xa0, place @ [0xa0, ..]) => parts(&Any::from_der(place)?)?,
            (0xa0, [0xa1, ..]) => Vec::new(),
            (0x81, _) => continue,
            (0xa2, [_, ..]) => parts(field)?,
            _ => return Err(field.tag().value_error().into()),
        };
        names.iter().try_for_each(check_name)?;
        is_named = true;
    }
    is_named.then_some(()).ok_or_else(|| Tag::Sequence.value_error().into())
}

/// Returns the parts of a sequence that has another tag.
fn parts(tagged: &Any) -> der::Result<Vec<Any>> {
    Any::new(Tag::Sequence, tagged.value())?.decode_as()
}

/// Returns a time as seconds since 1970. An earlier one, which `Time` refuses, is 0.
fn seconds(time: &Any) -> der::Result<u64> {
    match (time.tag(), time.value()) {
        (Tag::UtcTime, [b'5' | b'6', ..]) => Ok(0),
        (Tag::GeneralizedTime, text) if text.len() == 15 && text < &b"1970"[..] => Ok(0),
        _ => Ok(Time::from_der(&time.to_der()?)?.to_unix_duration().as_secs()),
    }
}

/// Returns an object identifier as `2.5.29.14`.
pub(super) fn dotted(id: &Any) -> String {
    id.decode_as::<ObjectIdentifier>().map_or_else(|_| "unknown".to_owned(), |id| id.to_string())
}

fn known_name(id: &Any) -> String {
    let name = id.decode_as().ok().and_then(|id| der::oid::db::DB.by_oid(&id));
    name.map_or_else(|| dotted(id), str::to_owned)
}

fn algorithm_name(algorithm: &Any) -> String {
    let parts: Vec<Any> = algorithm.decode_as().unwrap_or_default();
    let words = parts.iter().take(2).filter(|part| !part.is_null()).map(|part| match part.tag() {
        Tag::ObjectIdentifier => known_name(part),
        _ => "with parameters of its own".to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}
