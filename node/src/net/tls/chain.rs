//! Finds the chain from a certificate to a trusted root, and checks each link as OpenSSL does for
//! Redis (x509_vfy.c and v3_purp.c). `tests/tls/matrix.rs` compares the verdicts.
//!
//! The search of webpki does not fit. It gives a root no limits, ignores key usages, and refuses
//! certificates of version 1, which the script of Redis makes.

use std::ptr;

use der::asn1::Any;
use rustls::CertificateError as Kind;
use rustls::pki_types::UnixTime;

use super::certificate::{Certificate, RevocationList, dotted};
use super::names;

/// The greatest number of certificates in a chain, with its leaf and its root.
const MAX_CHAIN: usize = 10;

const CLIENT_AUTH: &str = "1.3.6.1.5.5.7.3.2";
const SERVER_AUTH: &str = "1.3.6.1.5.5.7.3.1";
const ANY_USAGE: &str = "2.5.29.37.0";
/// The bits of `nsCertType`.
const NETSCAPE_CLIENT: u8 = 0x80;
const NETSCAPE_SERVER: u8 = 0x40;
const NETSCAPE_AUTHORITY: u8 = 0x04;

/// The side of a connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Client,
    Server,
}

impl Role {
    fn usage(self) -> &'static str {
        if self == Self::Client { CLIENT_AUTH } else { SERVER_AUTH }
    }
}

/// Why a certificate is refused.
#[derive(Debug)]
pub(super) struct Refusal {
    /// It chooses the alert for the peer.
    pub(super) kind: Kind,
    /// Whether an algorithm is missing here, so that Redis may accept the certificate.
    pub(super) is_unsupported: bool,
    /// The end of a sentence about the certificate.
    pub(super) why: String,
}

fn refusal(kind: Kind, why: impl Into<String>) -> Refusal {
    Refusal { kind, is_unsupported: false, why: why.into() }
}

/// The certificates of the CA file and of the CA directory, which are called listed.
#[derive(Debug)]
pub(super) struct Authorities {
    listed: Vec<Certificate>,
    revoked: Vec<RevocationList>,
    /// Where they come from, for errors.
    source: String,
    /// What the files have that has no effect.
    pub(super) warnings: Vec<String>,
    /// The first warning that can explain an unknown issuer.
    note: Option<String>,
}

impl Authorities {
    /// `warnings` names the parts of the files that were skipped.
    pub(super) fn new(
        listed: Vec<Certificate>,
        revoked: Vec<RevocationList>,
        source: String,
        warnings: Vec<String>,
    ) -> Result<Self, String> {
        if listed.is_empty() {
            let reason = warnings.first().map_or(String::new(), |first| format!(" ({first})"));
            return Err(format!("{source}: there is no valid certificate{reason}"));
        }
        let mut all = Self { listed, revoked, source, note: warnings.first().cloned(), warnings };
        for it in &all.listed {
            let link = || match first_issuer(&all.listed, it, UnixTime::now()) {
                _ if is_root(it) => None,
                Some(issuer) => it.is_signed_by(issuer).err(),
                None => Some(lacks_root(it)),
            };
            let why = it.flaw.clone().or_else(|| it.unsupported_key());
            if let Some(why) = why.or_else(|| it.outdated(UnixTime::now())).or_else(link) {
                all.warnings.push(format!("{}: the certificate {it} {why}", all.source));
                if all.note.is_none() && !is_root(it) {
                    all.note = all.warnings.last().cloned();
                }
            }
        }
        Ok(all)
    }

    /// Returns an error if no peer can be admitted: there is no root whose signatures can be checked.
    pub(super) fn check_roots(&self) -> Result<(), String> {
        let roots = self.listed.iter().filter(|it| is_root(it));
        let reasons: Option<Vec<_>> = roots.map(|it| Some((it, it.unsupported_key()?))).collect();
        let Some(reasons) = reasons else { return Ok(()) };
        let (it, why) = reasons.into_iter().next().unwrap_or_else(|| {
            let highest = self.intermediates_of(&self.listed[0]).pop().unwrap_or(&self.listed[0]);
            (highest, lacks_root(highest))
        });
        Err(format!("{}: the certificate {it} {why}", self.source))
    }

    /// Returns the listed certificates between `leaf` and its root.
    pub(super) fn intermediates_of<'a>(&'a self, leaf: &'a Certificate) -> Vec<&'a Certificate> {
        let mut chain = vec![leaf];
        while chain.len() < MAX_CHAIN
            && let Some(issuer) = next_unused(&self.listed, &chain, UnixTime::now())
        {
            chain.push(issuer);
        }
        chain.split_off(1)
    }

    /// Checks the certificate of a peer. `shown` has the other certificates that the peer has sent.
    pub(super) fn check(
        &self,
        leaf: &Certificate,
        shown: &[Certificate],
        role: Role,
        now: UnixTime,
    ) -> Result<(), Refusal> {
        let chain = self.chain(leaf, shown, role, now)?;
        let at = |i: usize, it: Refusal| match i {
            0 => it,
            _ => Refusal { why: format!("is not valid: its authority {} {}", chain[i], it.why), ..it },
        };
        // From the root down, so that a forged chain ends before any of its keys or names cost work.
        for (i, pair) in chain.windows(2).enumerate().rev() {
            let unsupported = |why| at(i, Refusal { kind: Kind::BadEncoding, is_unsupported: true, why });
            if !pair[0].is_signed_by(pair[1]).map_err(unsupported)? {
                let mut others = self.listed.iter().filter(|it| pair[0].names_as_issuer(it));
                return Err(match others.any(|it| pair[0].is_signed_by(it) == Ok(true)) {
                    true => at(i, self.ambiguous_issuer(pair[0])),
                    false => self.unknown_issuer(leaf),
                });
            }
        }
        if let Some(i) = chain.iter().position(|it| self.revoked.iter().any(|list| list.revokes(it))) {
            return Err(at(i, refusal(Kind::Revoked, format!("is revoked by a list in {}", self.source))));
        }
        (0..chain.len()).try_for_each(|i| check_link(&chain, i, role, now).map_err(|it| at(i, it)))
    }

    /// Returns the chain from the leaf to a certificate whose trust is settled. Listed issuers come
    /// first, and no other path is tried. So a peer cannot evade their limits by what it sends.
    fn chain<'a>(
        &'a self,
        leaf: &'a Certificate,
        shown: &'a [Certificate],
        role: Role,
        now: UnixTime,
    ) -> Result<Vec<&'a Certificate>, Refusal> {
        if leaf.is_own_issuer() {
            return match first_issuer(&self.listed, leaf, now) {
                Some(it) if it.der == leaf.der => Ok(vec![it]),
                _ if self.listed.iter().any(|it| it.der == leaf.der) => Err(self.ambiguous_issuer(leaf)),
                _ => Err(self.unknown_issuer(leaf)),
            };
        }
        let (mut chain, mut is_listed) = (vec![leaf], false);
        while chain.len() < MAX_CHAIN {
            let last = chain[chain.len() - 1];
            if let Some(issuer) = first_issuer(&self.listed, last, now) {
                chain.push(issuer);
                is_listed = true;
                if issuer.is_own_issuer() || stated_trust(issuer, role).is_some() {
                    return Ok(chain);
                }
            } else if is_listed {
                let why = format!("leads to {last} in {}, which {}", self.source, lacks_root(last));
                return Err(refusal(Kind::UnknownIssuer, why));
            } else {
                chain.push(next_unused(shown, &chain, now).ok_or_else(|| self.unknown_issuer(leaf))?);
            }
        }
        Err(refusal(Kind::UnknownIssuer, format!("reaches no root within {MAX_CHAIN} certificates")))
    }

    fn ambiguous_issuer(&self, it: &Certificate) -> Refusal {
        let why = format!(
            "fits several authorities named {} in {}, and only the first valid one counts: issue it again with an \
             authorityKeyIdentifier, or give the authorities different names",
            it.issuer, self.source
        );
        refusal(Kind::UnknownIssuer, why)
    }

    fn unknown_issuer(&self, leaf: &Certificate) -> Refusal {
        let why = match leaf.is_own_issuer() {
            true => format!("names itself as its issuer, and is not in {}", self.source),
            false => {
                format!("is issued by {}, and no authority in {} has signed it", leaf.issuer, self.source)
            }
        };
        let note = self.note.as_ref().map_or(String::new(), |first| format!(" (note: {first})"));
        refusal(Kind::UnknownIssuer, why + &note)
    }
}

fn is_root(it: &Certificate) -> bool {
    it.is_own_issuer() || it.settings.trusted.is_some()
}

/// Returns the end of a sentence about a listed certificate whose issuer is not listed.
fn lacks_root(it: &Certificate) -> String {
    let step = match may_issue(it, true) {
        true => ", or make this certificate a root with `openssl x509 -addtrust anyExtendedKeyUsage`",
        false => "",
    };
    format!("admits no peer, because its issuer {} is missing: add that issuer{step}", it.issuer)
}

/// Returns the first certificate that `below` names as its issuer, and prefers one that is valid now.
/// As in OpenSSL, the signature has no part in this choice.
fn first_issuer<'a>(
    all: impl IntoIterator<Item = &'a Certificate>,
    below: &Certificate,
    now: UnixTime,
) -> Option<&'a Certificate> {
    all.into_iter().filter(|it| below.names_as_issuer(it)).min_by_key(|it| it.outdated(now).is_some())
}

/// Returns the intermediate certificate that continues a chain, and is not in it yet.
fn next_unused<'a>(all: &'a [Certificate], chain: &[&Certificate], now: UnixTime) -> Option<&'a Certificate> {
    let unused = all.iter().filter(|it| chain.iter().all(|old| old.der != it.der));
    first_issuer(unused, chain.last()?, now).filter(|it| !it.is_own_issuer())
}

/// Returns what the settings of a `TRUSTED CERTIFICATE` say about this role.
fn stated_trust(it: &Certificate, role: Role) -> Option<bool> {
    let has_role = |list: &[Any]| list.iter().map(dotted).any(|id| id == role.usage() || id == ANY_USAGE);
    match it.settings.rejected.as_deref().is_some_and(has_role) {
        true => Some(false),
        false => it.settings.trusted.as_deref().map(has_role),
    }
}

/// Checks that one certificate may stand at its place, above those before it.
fn check_link(chain: &[&Certificate], i: usize, role: Role, now: UnixTime) -> Result<(), Refusal> {
    let it = chain[i];
    if let Some(why) = it.flaw.clone().or_else(|| it.unsupported_key()) {
        return Err(refusal(Kind::BadEncoding, why));
    }
    if let Some(why) = it.outdated(now) {
        return Err(refusal(Kind::Expired, why));
    }
    if let Some(field) = forbids_role(it, role, i == 0) {
        return Err(refusal(Kind::InvalidPurpose, format!("does not have this use in its {field}")));
    }
    let [leaf, between @ ..] = &chain[..i] else { return Ok(()) };
    if !may_issue(it, i + 1 == chain.len()) {
        return Err(refusal(Kind::UnknownIssuer, "may not issue certificates"));
    }
    // A certificate by which an authority changes its key counts for neither limit.
    let between = between.iter().filter(|it| it.subject != it.issuer);
    let most = it.extensions.basic.as_ref().and_then(|basic| basic.path_length);
    if let Some(most) = most.filter(|most| between.clone().count() as u64 > *most) {
        return Err(refusal(Kind::UnknownIssuer, format!("allows {most} authorities below it (pathlen)")));
    }
    let Some(limits) = &it.extensions.name_limits else { return Ok(()) };
    for below in between.chain([leaf]) {
        let all = names::constrained(&below.subject, &below.extensions.other_names, ptr::eq(below, leaf));
        if !all.is_ok_and(|all| names::are_allowed(&all, limits)) {
            return Err(refusal(Kind::NotValidForName, format!("has name constraints that exclude {below}")));
        }
    }
    Ok(())
}

/// Returns the field of a certificate that does not allow this role.
fn forbids_role(it: &Certificate, role: Role, is_leaf: bool) -> Option<&'static str> {
    if let Some(is_trusted) = stated_trust(it, role) {
        return (!is_trusted).then_some("trust settings");
    }
    let (has, is_server) = (&it.extensions, role == Role::Server);
    let fits_key = has.key_usage.is_none_or(|usage| {
        usage.digital_signature() || usage.key_agreement() || is_server && usage.key_encipherment()
    });
    let bit = if is_server { NETSCAPE_SERVER } else { NETSCAPE_CLIENT };
    if has.extended_usage.as_ref().is_some_and(|list| list.iter().all(|id| dotted(id) != role.usage())) {
        Some("extended key usage")
    } else if is_leaf && !fits_key {
        Some("key usage")
    } else {
        (is_leaf && has.netscape_type.is_some_and(|bits| bits & bit == 0)).then_some("nsCertType")
    }
}

/// Only a root may lack the basic constraints, if something else shows that it is an authority.
fn may_issue(it: &Certificate, is_root: bool) -> bool {
    let has = &it.extensions;
    let is_implied = it.is_version_1() && it.is_own_issuer()
        || has.key_usage.is_some()
        || has.netscape_type.is_some_and(|bits| bits & NETSCAPE_AUTHORITY != 0);
    has.key_usage.is_none_or(|usage| usage.key_cert_sign())
        && has.basic.as_ref().map_or(is_root && is_implied, |basic| basic.is_authority == Some(true))
}
