//! Compares the names in certificates, and applies the name constraints of an authority (RFC 5280,
//! section 4.2.1.10; v3_ncons.c of OpenSSL).

use std::fmt;
use std::mem::discriminant;

use der::asn1::{Any, Ia5String, ObjectIdentifier};
use der::{Decode, Encode, Tag, Tagged};
use sha1::{Digest, Sha1};
use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::ext::pkix::NameConstraints;
use x509_cert::ext::pkix::name::GeneralName;

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");
const ORGANISATION: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.10");
const UNIT: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.11");
const EMAIL: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.1");
const UTF8_MAILBOX: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.8.9");

/// The greatest number of characters of a name in an error.
const MAX_SHOWN: usize = 200;
/// The greatest product of the names of one certificate and the constraints of one authority.
const MAX_COMPARISONS: usize = 1 << 16;

/// A subject or an issuer. The type of a string, its case and its spacing make no difference.
#[derive(Debug)]
pub(super) struct Name {
    given: x509_cert::name::Name,
    /// The DER of its parts, as `x509_name_canon` of OpenSSL writes them.
    canonical: Vec<u8>,
}

impl Name {
    pub(super) fn new(given: &x509_cert::name::Name) -> der::Result<Self> {
        let mut canonical = Vec::new();
        for part in given.iter_rdn() {
            let mut all = part.iter().map(folded).collect::<der::Result<Vec<_>>>()?;
            all.sort();
            canonical.extend(Any::new(Tag::Set, all.concat())?.to_der()?);
        }
        Ok(Self { given: given.clone(), canonical })
    }

    /// Returns the name that `openssl rehash` gives the file of this subject, without its number.
    pub(super) fn file_stem(&self) -> String {
        let hash = Sha1::digest(&self.canonical);
        format!("{:08x}", u32::from_le_bytes([hash[0], hash[1], hash[2], hash[3]]))
    }

    fn values(&self, id: ObjectIdentifier) -> impl Iterator<Item = Vec<u8>> {
        self.given.iter().filter(move |it| it.oid == id).map(|it| utf8(&it.value))
    }
}

impl PartialEq for Name {
    fn eq(&self, other: &Self) -> bool {
        self.canonical == other.canonical
    }
}

/// Shows the organisation, the unit and the common name in quotes: `"O=Example, CN=node"`.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.given.iter().filter_map(|it| {
            let labels = [(COMMON_NAME, "CN"), (ORGANISATION, "O"), (UNIT, "OU")];
            let (_, label) = labels.into_iter().find(|(id, _)| *id == it.oid)?;
            Some(format!("{label}={}", String::from_utf8_lossy(&utf8(&it.value))))
        });
        write!(f, "{:?}", shown.collect::<Vec<_>>().join(", ").chars().take(MAX_SHOWN).collect::<String>())
    }
}

fn folded(it: &AttributeTypeAndValue) -> der::Result<Vec<u8>> {
    use Tag::{BmpString, Ia5String, PrintableString, TeletexString, Utf8String, VisibleString};
    if ![BmpString, Ia5String, PrintableString, TeletexString, Utf8String, VisibleString]
        .contains(&it.value.tag())
    {
        return it.to_der();
    }
    let text = utf8(&it.value).to_ascii_lowercase();
    let words: Vec<_> = text.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()).collect();
    AttributeTypeAndValue { oid: it.oid, value: Any::new(Utf8String, words.join(&b' '))? }.to_der()
}

fn utf8(value: &Any) -> Vec<u8> {
    let bytes = value.value();
    match value.tag() {
        Tag::Utf8String => bytes.to_vec(),
        Tag::BmpString => {
            let units: Vec<u16> = bytes.as_chunks().0.iter().map(|it| u16::from_be_bytes(*it)).collect();
            String::from_utf16_lossy(&units).into()
        }
        _ => bytes.iter().map(|byte| char::from(*byte)).collect::<String>().into(),
    }
}

/// Returns the names of a certificate to which constraints apply. The common name of a leaf counts
/// as a host if it looks like one, and the leaf names no other host.
pub(super) fn constrained(subject: &Name, others: &[Any], is_leaf: bool) -> der::Result<Vec<GeneralName>> {
    let others = others.iter().map(|name| GeneralName::from_der(&name.to_der()?));
    let mut all = others.collect::<der::Result<Vec<_>>>()?;
    if is_leaf && !all.iter().any(|name| matches!(name, GeneralName::DnsName(_))) {
        for host in subject.values(COMMON_NAME).filter(|name| is_host(name) || name.contains(&0)) {
            all.push(GeneralName::DnsName(Ia5String::new(&host)?));
        }
    }
    for address in subject.values(EMAIL) {
        all.push(GeneralName::Rfc822Name(Ia5String::new(&address)?));
    }
    all.extend((!subject.given.is_empty()).then(|| GeneralName::DirectoryName(subject.given.clone())));
    Ok(all)
}

fn is_host(name: &[u8]) -> bool {
    let is_label = |label: &[u8]| {
        !matches!(label, [] | [b'-', ..] | [.., b'-'])
            && label.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(byte))
    };
    name.contains(&b'.') && name.split(|byte| *byte == b'.').all(is_label)
}

/// Whether the constraints allow all names. A name that cannot be compared with a constraint of its
/// kind is not allowed.
pub(super) fn are_allowed(names: &[GeneralName], limits: &NameConstraints) -> bool {
    let lists = [&limits.permitted_subtrees, &limits.excluded_subtrees];
    let lists = lists.map(|list| list.as_deref().unwrap_or_default());
    let is_allowed = |name: &GeneralName| {
        let [permitted, excluded] = lists.map(|list| {
            let relevant = list.iter().filter(|limit| applies(&limit.base, name));
            relevant
                .map(|it| contains(&it.base, name).filter(|_| it.minimum == 0 && it.maximum.is_none()))
                .collect::<Option<Vec<bool>>>()
        });
        permitted.is_some_and(|all| all.is_empty() || all.contains(&true))
            && excluded.is_some_and(|all| !all.contains(&true))
            && !lists[1].iter().any(|limit| is_wildcard_for(name, &limit.base))
    };
    names.len() * (lists[0].len() + lists[1].len()) <= MAX_COMPARISONS && names.iter().all(is_allowed)
}

fn applies(base: &GeneralName, name: &GeneralName) -> bool {
    match (base, name) {
        (GeneralName::Rfc822Name(_), GeneralName::OtherName(name)) => name.type_id == UTF8_MAILBOX,
        (GeneralName::OtherName(base), GeneralName::OtherName(name)) => base.type_id == name.type_id,
        _ => discriminant(base) == discriminant(name),
    }
}

fn is_wildcard_for(name: &GeneralName, host: &GeneralName) -> bool {
    let (GeneralName::DnsName(name), GeneralName::DnsName(host)) = (name, host) else { return false };
    let domains = name.as_str().strip_prefix("*.").zip(host.as_str().split_once('.'));
    domains.is_some_and(|(a, (_, b))| a.eq_ignore_ascii_case(b))
}

/// Whether a name is in the subtree of `base`. Returns `None` if that cannot be decided.
fn contains(base: &GeneralName, name: &GeneralName) -> Option<bool> {
    use GeneralName::{DirectoryName, DnsName, IpAddress, Rfc822Name, UniformResourceIdentifier as Uri};
    Some(match (base, name) {
        (DirectoryName(base), DirectoryName(name)) => {
            Name::new(name).ok()?.canonical.starts_with(&Name::new(base).ok()?.canonical)
        }
        (DnsName(base), DnsName(name)) => {
            let (base, name) = (base.as_str(), name.as_str());
            base.is_empty() || has_host(base, name)? || has_host(&format!(".{base}"), name)?
        }
        (Rfc822Name(base), Rfc822Name(name)) => {
            let (user, host) = name.as_str().rsplit_once('@')?;
            let (only, base) = base.as_str().rsplit_once('@').unwrap_or(("", base.as_str()));
            (only.is_empty() || only == user) && has_host(base, host)?
        }
        (Uri(base), Uri(name)) => {
            let authority = name.as_str().split_once("://")?.1.split(['/', '?', '#']).next()?;
            // Versions of OpenSSL differ on a user before the host.
            has_host(base.as_str(), authority.split(':').next().filter(|_| !authority.contains('@'))?)?
        }
        (IpAddress(base), IpAddress(name)) => {
            let (network, mask) = base.as_bytes().split_at(base.as_bytes().len() / 2);
            let name = name.as_bytes();
            [network, mask, name].iter().all(|it| matches!(it.len(), 4 | 16)).then_some(())?;
            name.len() == mask.len() && (0..name.len()).all(|i| (name[i] ^ network[i]) & mask[i] == 0)
        }
        _ => return None,
    })
}

/// Whether `base` is this host, or is a domain above it with a leading dot.
fn has_host(base: &str, host: &str) -> Option<bool> {
    let (base, host) = (base.to_ascii_lowercase(), host.to_ascii_lowercase());
    let is_malformed = host.is_empty() || host.starts_with('.') || host.ends_with('.') || host.contains('\0');
    (!is_malformed).then(|| if base.starts_with('.') { host.ends_with(&base) } else { host == base })
}
