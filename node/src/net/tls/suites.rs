//! Chooses versions of TLS and cipher suites, from directives that have the names of OpenSSL.

use std::sync::{Arc, LazyLock};

use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring};
use rustls::version::{TLS12, TLS13};
use rustls::{CipherSuite, SupportedCipherSuite, SupportedProtocolVersion};

use crate::config::{Config, key};

/// The suites of TLS 1.3.
const SUITES: [(CipherSuite, &str); 3] = [
    (CipherSuite::TLS13_AES_256_GCM_SHA384, "TLS_AES_256_GCM_SHA384"),
    (CipherSuite::TLS13_CHACHA20_POLY1305_SHA256, "TLS_CHACHA20_POLY1305_SHA256"),
    (CipherSuite::TLS13_AES_128_GCM_SHA256, "TLS_AES_128_GCM_SHA256"),
];

/// The suites of TLS 1.2.
const CIPHERS: [(CipherSuite, &str); 6] = [
    (CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, "ECDHE-ECDSA-AES256-GCM-SHA384"),
    (CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, "ECDHE-RSA-AES256-GCM-SHA384"),
    (CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, "ECDHE-ECDSA-CHACHA20-POLY1305"),
    (CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, "ECDHE-RSA-CHACHA20-POLY1305"),
    (CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, "ECDHE-ECDSA-AES128-GCM-SHA256"),
    (CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, "ECDHE-RSA-AES128-GCM-SHA256"),
];

/// The algorithms whose signatures can be checked.
pub(super) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| provider().signature_verification_algorithms);

/// Returns all algorithms.
#[allow(deprecated, reason = "ring has no post-quantum key exchange, and builds with a C compiler alone")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// The versions and the suites that are allowed.
pub(super) struct Protocols {
    pub(super) versions: Vec<&'static SupportedProtocolVersion>,
    pub(super) provider: Arc<CryptoProvider>,
}

impl Default for Protocols {
    fn default() -> Self {
        Self { versions: vec![&TLS13, &TLS12], provider: Arc::new(provider()) }
    }
}

impl Protocols {
    /// Reads `tls-protocols`, `tls-ciphersuites` and `tls-ciphers`. What rustls lacks is left out. It is
    /// an error if nothing is left of a version that is allowed.
    pub(super) fn new(config: &Config) -> Result<Self, String> {
        let versions = versions(&config.text(key::TLS_PROTOCOLS))?;
        // Such a level refuses keys and signatures of peers, also in TLS 1.3.
        let ciphers = config.text(key::TLS_CIPHERS);
        if ciphers.rsplit_once("@SECLEVEL=").is_some_and(|(_, level)| !level.starts_with(['0', '1', '2'])) {
            return Err(
                "tls-ciphers: a @SECLEVEL above 2 is not supported: remove it, and let the authority \
                        sign only keys that are strong enough"
                    .into(),
            );
        }
        let (mut provider, mut chosen) = (provider(), Vec::new());
        let lists = [(&TLS13, key::TLS_CIPHERSUITES, &SUITES[..]), (&TLS12, key::TLS_CIPHERS, &CIPHERS[..])];
        for (_, directive, known) in lists.into_iter().filter(|(version, ..)| versions.contains(version)) {
            let name = directive.name;
            let selected = select(&config.text(directive), known);
            if selected.is_empty() {
                let names: Vec<&str> = known.iter().map(|(_, name)| *name).collect();
                return Err(format!("{name} allows none of {}", names.join(", ")));
            }
            chosen.extend(selected);
        }
        let find = |id| provider.cipher_suites.iter().find(|it| it.suite() == id).copied();
        provider.cipher_suites = chosen.into_iter().filter_map(find).collect::<Vec<SupportedCipherSuite>>();
        Ok(Self { versions, provider: Arc::new(provider) })
    }
}

fn versions(list: &str) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
    let mut versions = Vec::new();
    for word in list.split_whitespace() {
        match word.to_ascii_lowercase().as_str() {
            "tlsv1.2" => versions.push(&TLS12),
            "tlsv1.3" => versions.push(&TLS13),
            "tlsv1" | "tlsv1.1" => {}
            _ => return Err("tls-protocols takes TLSv1, TLSv1.1, TLSv1.2 and TLSv1.3".into()),
        }
    }
    match versions.is_empty() {
        true if list.trim().is_empty() => Ok(Protocols::default().versions),
        true => Err("tls-protocols must allow TLSv1.2 or TLSv1.3".into()),
        false => Ok(versions),
    }
}

/// Returns the suites that a list of OpenSSL selects, in its order. `!` bans suites, `-` removes them,
/// and `A+B` stands for those in both groups.
fn select(list: &str, known: &[(CipherSuite, &str)]) -> Vec<CipherSuite> {
    let (mut chosen, mut banned) = (Vec::new(), Vec::new());
    let list = if list.is_empty() { "ALL" } else { list };
    for word in list.split([':', ',', ' ']).filter_map(|word| word.split('@').next()) {
        let groups = word.trim_start_matches(['!', '-', '+']);
        let named = known.iter().filter(|(_, name)| groups.split('+').all(|group| is_in(name, group)));
        for (suite, _) in named {
            match word.as_bytes().first() {
                Some(b'!') => banned.push(*suite),
                Some(b'-') => chosen.retain(|it| it != suite),
                // `+` only changes the order.
                Some(b'+') => {}
                _ if chosen.contains(suite) => {}
                _ => chosen.push(*suite),
            }
        }
    }
    chosen.retain(|suite| !banned.contains(suite));
    chosen
}

/// Whether a word of OpenSSL names a suite, or a group that has it.
fn is_in(suite: &str, group: &str) -> bool {
    match group {
        "ALL" | "DEFAULT" | "HIGH" | "TLSv1.2" | "ECDH" | "ECDHE" | "EECDH" | "kECDHE" | "kEECDH" => true,
        "AES" | "AESGCM" => suite.contains("-AES"),
        "aRSA" => suite.contains("-RSA-"),
        "aECDSA" | "ECDSA" => suite.contains("-ECDSA-"),
        "AES128" | "AES256" | "CHACHA20" => suite.contains(group),
        name => name == suite,
    }
}
