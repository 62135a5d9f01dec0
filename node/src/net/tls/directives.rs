//! Makes the TLS settings of a node from its directives (tls.c `tlsConfigure`).

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::ServerConfig;
use rustls::server::{NoServerSessionStorage, ServerSessionMemoryCache, StoresServerSessions};

use super::chain::{Authorities, Role};
use super::files::{self, Identity, Named};
use super::suites::Protocols;
use super::verify::{ClientCheck, ServerCheck};
use super::{Acceptor, Connector, Session};
use crate::config::{Config, Key, key};
use crate::observe::Log;

/// The greatest number of sessions that are kept for clients that connect again.
const MAX_SESSIONS: usize = 1 << 16;
/// The greatest number of warnings about the files that one reading logs.
const MAX_WARNINGS: usize = 32;

/// The certificates of a node, and its rules for peers. By default there are none. A connection keeps
/// the settings with which it began.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tls {
    clients: Option<Acceptor>,
    bus: Option<Acceptor>,
    outgoing: Option<Connector>,
}

impl Tls {
    /// Reads the files that the directives name, if TLS is used for anything. The log names each part of
    /// them that has no effect.
    pub(crate) fn load(config: &Config, log: &Log) -> Result<Self, String> {
        let dials = config.yes(key::TLS_CLUSTER) || config.yes(key::TLS_REPLICATION);
        if !dials && config.int(key::TLS_PORT) == 0 {
            return Ok(Self::default());
        }
        let server = identity(config, key::TLS_CERT_FILE, key::TLS_KEY_FILE)?;
        let server = server.ok_or("TLS needs tls-cert-file and tls-key-file")?;
        let client = identity(config, key::TLS_CLIENT_CERT_FILE, key::TLS_CLIENT_KEY_FILE)?;
        let protocols = Protocols::new(config)?;
        let asks = config.bytes(key::TLS_AUTH_CLIENTS);
        let trusted = match (path(config, key::TLS_CA_CERT_FILE), path(config, key::TLS_CA_CERT_DIR)) {
            (None, None) if dials || asks != b"no" => {
                let users = "tls-cluster, tls-replication and tls-auth-clients";
                return Err(format!("{users} need tls-ca-cert-file or tls-ca-cert-dir"));
            }
            (None, None) => None,
            (file, dir) => Some(files::authorities(file, dir)?),
        };
        let own = client.as_ref().unwrap_or(&server);

        let mut warnings = server.warnings.clone();
        warnings.extend(client.iter().flat_map(|it| it.warnings.clone()));
        if let Some(trusted) = trusted.as_ref().filter(|_| dials || asks != b"no") {
            // Peers have certificates like the node's own. If it cannot check those, it locks them out.
            let is_needed = dials || asks == b"yes";
            if is_needed {
                trusted.check_roots()?;
            }
            for (identity, role) in [(&server, Role::Server), (own, Role::Client)] {
                match identity.check(trusted, role) {
                    Err(it) if it.is_unsupported && is_needed => return Err(it.why),
                    Err(it) if it.is_unsupported || dials => warnings.push(it.why),
                    _ => {}
                }
            }
        }
        warnings.extend(trusted.iter().flat_map(|it| it.warnings.clone()));
        warnings.dedup();
        warnings.iter().take(MAX_WARNINGS).for_each(|warning| log.warning(&format!("WARNING: {warning}")));
        if warnings.len() > MAX_WARNINGS {
            log.warning(&format!(
                "WARNING: the files of TLS have {} more errors",
                warnings.len() - MAX_WARNINGS
            ));
        }

        let accept =
            |check, sessions| acceptor(config, &protocols, &server, trusted.as_deref(), check, sessions);
        let check = |is_required| trusted.clone().map(|trusted| ClientCheck { trusted, is_required });
        let for_clients = check(asks == b"yes").filter(|_| asks != b"no");
        let clients = accept(for_clients, sessions(config))?;
        // As in Redis, the bus asks for a certificate whatever `tls-auth-clients` says.
        let bus = check(true).map(|check| accept(Some(check), None));
        let outgoing = trusted.map(|it| Connector::with(&protocols, ServerCheck::Authority(it), Some(own)));
        Ok(Self { clients: Some(clients), bus: bus.transpose()?, outgoing: outgoing.transpose()? })
    }

    /// Returns the session of a client that has connected to `tls-port`.
    pub(crate) fn accept_client(&self) -> io::Result<Box<Session>> {
        self.clients.as_ref().ok_or_else(not_configured)?.session()
    }

    /// Returns the session of a peer that has connected to the bus.
    pub(crate) fn accept_peer(&self) -> io::Result<Box<Session>> {
        self.bus.as_ref().ok_or_else(not_configured)?.session()
    }

    /// Returns the session of a connection to another server.
    pub(crate) fn connect(&self, host: &str) -> io::Result<Box<Session>> {
        self.outgoing.as_ref().ok_or_else(not_configured)?.session(host)
    }
}

fn not_configured() -> io::Error {
    io::Error::other("TLS is not configured")
}

fn path(config: &Config, directive: Key<[u8]>) -> Option<Named<'_>> {
    let (name, bytes) = (directive.name, config.bytes(directive));
    (!bytes.is_empty()).then(|| (name, Path::new(OsStr::from_bytes(bytes))))
}

fn identity(config: &Config, certificate: Key<[u8]>, key: Key<[u8]>) -> Result<Option<Identity>, String> {
    let names = [certificate.name, key.name];
    match (path(config, certificate), path(config, key)) {
        (Some(certificate), Some(key)) => Identity::read(certificate, key).map(Some),
        (Some(_), None) => Err(format!("{} needs {}", names[0], names[1])),
        (None, _) => Ok(None),
    }
}

fn acceptor(
    config: &Config,
    protocols: &Protocols,
    identity: &Identity,
    trusted: Option<&Authorities>,
    check: Option<ClientCheck>,
    sessions: Option<Sessions>,
) -> Result<Acceptor, String> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(&protocols.provider))
        .with_protocol_versions(&protocols.versions)
        .map_err(|e| e.to_string())?;
    let builder = match check {
        Some(check) => builder.with_client_cert_verifier(Arc::new(check)),
        None => builder.with_no_client_auth(),
    };
    let mut server = builder.with_cert_resolver(identity.resolver(trusted));
    server.ignore_client_order = config.yes(key::TLS_PREFER_SERVER_CIPHERS);
    server.send_tls13_tickets = usize::from(sessions.is_some());
    server.session_storage = match sessions {
        Some(sessions) => Arc::new(sessions),
        None => Arc::new(NoServerSessionStorage {}),
    };
    Ok(Acceptor { config: Arc::new(server), own_file: identity.file() })
}

fn sessions(config: &Config) -> Option<Sessions> {
    let size = usize::try_from(config.int(key::TLS_SESSION_CACHE_SIZE)).ok().filter(|size| *size > 0);
    config.yes(key::TLS_SESSION_CACHING).then(|| Sessions {
        cache: ServerSessionMemoryCache::new(size.unwrap_or(MAX_SESSIONS).min(MAX_SESSIONS)),
        begun: Instant::now(),
        lifetime: Duration::from_secs(config.int(key::TLS_SESSION_CACHE_TIMEOUT).unsigned_abs()),
    })
}

/// Sessions that clients may resume. Each is stored with the second in which it ends.
#[derive(Debug)]
struct Sessions {
    cache: Arc<ServerSessionMemoryCache>,
    begun: Instant,
    lifetime: Duration,
}

impl Sessions {
    fn if_current(&self, stored: &[u8]) -> Option<Vec<u8>> {
        let (end, session) = stored.split_first_chunk()?;
        (self.begun.elapsed().as_secs() < u64::from_be_bytes(*end)).then(|| session.to_vec())
    }
}

impl StoresServerSessions for Sessions {
    fn put(&self, key: Vec<u8>, session: Vec<u8>) -> bool {
        let end = (self.begun.elapsed() + self.lifetime).as_secs();
        self.cache.put(key, [&end.to_be_bytes()[..], &session].concat())
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.if_current(&self.cache.get(key)?)
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.if_current(&self.cache.take(key)?)
    }

    fn can_cache(&self) -> bool {
        true
    }
}
