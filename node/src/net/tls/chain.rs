//! Finds the chain from a certificate to a trusted root, and checks each link as OpenSSL does for
//! Redis (x509_vfy.c and v3_purp.c). `tests/tls/matrix.rs` compares the verdicts.
//!
//! The search of webpki does not fit. It gives a root no limits, ignores key usages, and refuses
//! certificates of version 1, which the script of Redis makes.

use std::ptr;

use der::asn1::Any;
use rustls::CertificateError as Kind;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::certificate::{Certificate, dotted};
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
    /// Whether nothing is listed but intermediate certificates. Redis then admits no peer. Here the
    /// highest listed certificate of a chain stands for its root.
    is_rootless: bool,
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
        source: String,
        warnings: Vec<String>,
    ) -> Result<Self, String> {
        if listed.is_empty() {
            let reason = warnings.first().map_or(String::new(), |first| format!(" ({first})"));
            return Err(format!("{source}: there is no valid certificate{reason}"));
        }
        let is_root = |it: &Certificate| it.is_own_issuer() || it.settings.trusted.is_some();
        let is_rootless = !listed.iter().any(|it| is_root(it) || it.subject == it.issuer);
        let mut all = Self { listed, is_rootless, source, note: warnings.first().cloned(), warnings };
        for it in &all.listed {
            let link = || match all.issuer_of(&[it], UnixTime::now()) {
                _ if is_root(it) => None,
                Some(issuer) => it.is_signed_by(issuer).err(),
                None if is_rootless => Some(format!("counts as a root. Redis needs {} too", it.issuer)),
                None => Some(format!("admits no peer, because its issuer {} is missing", it.issuer)),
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

    /// Returns an error if no listed certificate has a key whose signatures can be checked.
    pub(super) fn check_keys(&self) -> Result<(), String> {
        let reasons: Option<Vec<_>> = self.listed.iter().map(Certificate::unsupported_key).collect();
        reasons.map_or(Ok(()), |why| {
            Err(format!("{}: the certificate {} {}", self.source, self.listed[0], why[0]))
        })
    }

    /// Returns the listed certificates between `leaf` and its root.
    pub(super) fn intermediates_of(&self, leaf: &Certificate) -> Vec<CertificateDer<'static>> {
        let mut chain = vec![leaf];
        while chain.len() < MAX_CHAIN
            && let Some(issuer) = self.issuer_of(&chain, UnixTime::now()).filter(|it| !it.is_own_issuer())
        {
            chain.push(issuer);
        }
        chain[1..].iter().map(|it| it.der.clone()).collect()
    }

    /// Checks the certificate of a peer. `shown` has the other certificates that the peer has sent.
    pub(super) fn check(
        &self,
        leaf: &Certificate,
        shown: &[Certificate],
        role: Role,
        now: UnixTime,
    ) -> Result<(), Refusal> {
        let chain = self.chain(leaf, shown, role, now).ok_or_else(|| self.unknown_issuer(leaf))?;
        let at = |i: usize, it: Refusal| match i {
            0 => it,
            _ => Refusal { why: format!("is not valid: its authority {} {}", chain[i], it.why), ..it },
        };
        // From the root down, so that a forged chain ends before any of its keys or names cost work.
        for (i, pair) in chain.windows(2).enumerate().rev() {
            let unsupported = |why| at(i, Refusal { kind: Kind::BadEncoding, is_unsupported: true, why });
            if !pair[0].is_signed_by(pair[1]).map_err(unsupported)? {
                return Err(self.unknown_issuer(leaf));
            }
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
    ) -> Option<Vec<&'a Certificate>> {
        if leaf.is_own_issuer() {
            return self.listed.iter().find(|it| it.der == leaf.der).map(|it| vec![it]);
        }
        let (mut chain, mut is_listed) = (vec![leaf], false);
        while chain.len() < MAX_CHAIN {
            if let Some(issuer) = self.issuer_of(&chain, now) {
                chain.push(issuer);
                is_listed = true;
                if issuer.is_own_issuer() || stated_trust(issuer, role).is_some() {
                    return Some(chain);
                }
            } else if is_listed {
                return self.is_rootless.then_some(chain);
            } else {
                let issuer = issuers(shown, &chain).into_iter().min_by_key(|it| it.outdated(now).is_some());
                chain.push(issuer.filter(|it| !it.is_own_issuer())?);
            }
        }
        None
    }

    /// Returns the listed issuer of the last certificate. During a renewal, several have its name.
    fn issuer_of(&self, chain: &[&Certificate], now: UnixTime) -> Option<&Certificate> {
        let (all, last) = (issuers(&self.listed, chain), chain.last()?);
        let is_wrong = |it: &Certificate| all.len() > 1 && last.is_signed_by(it) != Ok(true);
        all.iter().copied().min_by_key(|it| (is_wrong(it), it.outdated(now).is_some()))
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

/// Returns the certificates that can continue a chain.
fn issuers<'a>(all: &'a [Certificate], chain: &[&Certificate]) -> Vec<&'a Certificate> {
    let is_next = |it: &&Certificate| {
        chain.last().is_some_and(|last| last.names_as_issuer(it))
            && !chain.iter().any(|old| ptr::eq(*old, *it))
    };
    all.iter().filter(is_next).collect()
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
