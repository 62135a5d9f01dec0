//! Reads the outer structure of a certificate (RFC 5280, section 4.1). It verifies nothing.
//!
//! OpenSSL accepts two kinds of certificates of peers that webpki does not parse or accept, and both are
//! common. The script of Redis for test certificates makes version 1. `openssl req -x509` marks its
//! certificates as authorities. [`Leaf`] gives webpki such a certificate in the form that it expects.

use rustls::pki_types::CertificateDer;

const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
const VERSION_3: [u8; 5] = [VERSION, 3, 2, 1, 2];
/// The object identifier of the extension that marks an authority.
const BASIC_CONSTRAINTS: [u8; 3] = [0x55, 0x1d, 0x13];
/// The greatest number of characters of a name in an error.
const MAX_NAME: usize = 200;

/// The certificate of a server or a client, as opposed to that of an authority.
#[derive(Debug)]
pub(super) struct Leaf<'a> {
    /// The certificate as version 3, and without the mark of an authority.
    pub(super) normal: CertificateDer<'static>,
    /// The part of `normal` that a signature would cover.
    pub(super) normal_body: Vec<u8>,
    /// The bytes that the issuer has signed.
    pub(super) signed_body: &'a [u8],
    issuer: &'a [u8],
    subject: &'a [u8],
}

impl<'a> Leaf<'a> {
    /// Returns `None` if the bytes do not have the structure of a certificate.
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        let [outer] = elements(der)?[..] else { return None };
        let [body, algorithm, signature] = elements(outer.content)?[..] else { return None };
        let mut fields = elements(body.content)?;
        if fields.first()?.tag == VERSION {
            fields.remove(0);
        }
        let [_serial, _algorithm, issuer, _validity, subject, _key, ..] = fields[..] else { return None };
        let mut content = VERSION_3.to_vec();
        for field in &fields {
            match field.tag {
                EXTENSIONS => content.extend(without_constraints(field.content)?),
                _ => content.extend(field.whole),
            }
        }
        let normal_body = encode(body.tag, &content);
        let normal = encode(outer.tag, &[&normal_body, algorithm.whole, signature.whole].concat()).into();
        let (issuer, subject) = (issuer.content, subject.content);
        Some(Self { normal, normal_body, signed_body: body.whole, issuer, subject })
    }

    /// Returns the name of its owner, for an error.
    pub(super) fn subject(&self) -> String {
        name(self.subject)
    }

    /// Returns the name of the authority that it claims, for an error.
    pub(super) fn issuer(&self) -> String {
        name(self.issuer)
    }
}

/// Returns the field of the extensions without the basic constraints, or nothing if no other is left.
fn without_constraints(field: &[u8]) -> Option<Vec<u8>> {
    let [list] = elements(field)?[..] else { return None };
    let mut kept = Vec::new();
    for extension in elements(list.content)? {
        if elements(extension.content)?.first()?.content != BASIC_CONSTRAINTS {
            kept.extend(extension.whole);
        }
    }
    Some(if kept.is_empty() { kept } else { encode(EXTENSIONS, &encode(SEQUENCE, &kept)) })
}

/// Returns the organisation, the unit and the common name in quotes: `"O=Example, CN=node"`.
fn name(sets: &[u8]) -> String {
    let attributes = elements(sets).into_iter().flatten().filter_map(|set| elements(set.content)).flatten();
    let shown = attributes.filter_map(|attribute| {
        let [id, value] = elements(attribute.content)?[..] else { return None };
        let label = match id.content {
            [0x55, 4, 3] => "CN",
            [0x55, 4, 10] => "O",
            [0x55, 4, 11] => "OU",
            _ => return None,
        };
        Some(format!("{label}={}", String::from_utf8_lossy(value.content)))
    });
    format!("{:?}", shown.collect::<Vec<_>>().join(", ").chars().take(MAX_NAME).collect::<String>())
}

/// One value of DER.
#[derive(Clone, Copy)]
struct Element<'a> {
    tag: u8,
    content: &'a [u8],
    /// The tag, the length and the content.
    whole: &'a [u8],
}

/// Splits bytes into the values that follow each other there.
fn elements(mut bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let (tag, head, len) = match *bytes {
            [tag, len @ ..=0x7f, ..] => (tag, 2, usize::from(len)),
            [tag, 0x81, len, ..] => (tag, 3, usize::from(len)),
            [tag, 0x82, high, low, ..] => (tag, 4, usize::from(u16::from_be_bytes([high, low]))),
            _ => return None,
        };
        let (whole, rest) = bytes.split_at_checked(head + len)?;
        all.push(Element { tag, content: &whole[head..], whole });
        bytes = rest;
    }
    Some(all)
}

fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let len = content.len().to_be_bytes();
    let digits = &len[len.iter().take_while(|byte| **byte == 0).count()..];
    let head = match content.len() {
        short @ ..0x80 => vec![tag, short as u8],
        _ => [&[tag, 0x80 | digits.len() as u8], digits].concat(),
    };
    [&head, content].concat()
}
