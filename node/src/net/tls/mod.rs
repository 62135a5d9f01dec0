//! TLS for a node and for the operator's tool, with rustls.
//!
//! A `Session` encrypts one connection, and has no socket of its own. So tasks, blocked threads and
//! the code that runs during a script all use it. Its handshake is part of its first read or write.

mod certificate;
mod chain;
mod directives;
mod errors;
mod files;
mod names;
mod pem;
mod session;
mod suites;
mod verify;

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection};

pub(crate) use directives::Tls;
pub use errors::is_alert;
pub(crate) use errors::is_tls_error;
pub(crate) use errors::log_failure;
use files::Identity;
pub use files::judge_files;
pub(crate) use session::Session;
use suites::Protocols;
use verify::ServerCheck;

/// How long the handshake of a connection may take.
pub(crate) const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);

/// The TLS options of a client, as `redis-cli` has them.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ClientOptions {
    /// A file with the authorities that sign the certificates of servers.
    pub cacert: Option<PathBuf>,
    /// A directory of such files, with the names that `openssl rehash` gives them.
    pub cacertdir: Option<PathBuf>,
    /// The certificate of the client.
    pub cert: Option<PathBuf>,
    /// The private key of that certificate. By default it is in the file of the certificate.
    pub key: Option<PathBuf>,
    /// The name that is sent to servers, in place of their host.
    pub sni: Option<String>,
    /// Whether any certificate of a server is accepted.
    pub insecure: bool,
}

/// The settings with which TLS connections are opened.
#[derive(Clone, Debug)]
pub struct Connector {
    config: Arc<ClientConfig>,
    name: Option<ServerName<'static>>,
    /// The file of the certificate that is shown to servers.
    own_file: Option<Arc<str>>,
}

// The trait objects of rustls hide that their shared state is behind locks.
impl UnwindSafe for Connector {}
impl RefUnwindSafe for Connector {}

impl Connector {
    /// Reads the files that the options name. Without `cacert` and `cacertdir`, the authorities of
    /// the system are trusted. They sign for anyone, so the name of a server is checked then too.
    ///
    /// # Errors
    /// When a file cannot be used. The text names the option and the file.
    pub fn new(options: &ClientOptions) -> Result<Self, String> {
        let identity = match (&options.cert, &options.key) {
            (Some(cert), Some(key)) => Some(Identity::read(("--cert", cert), ("--key", key))?),
            (Some(cert), None) => Some(Identity::read(("--cert", cert), ("--cert without --key", cert))?),
            (None, Some(_)) => return Err("--key needs --cert".into()),
            (None, None) => None,
        };
        let check = match (options.cacert.as_deref(), options.cacertdir.as_deref()) {
            _ if options.insecure => ServerCheck::Nothing,
            (None, None) => ServerCheck::AuthorityAndName(files::authorities_of_system()?),
            (file, dir) => ServerCheck::Authority(files::authorities(
                file.map(|file| ("--cacert", file)),
                dir.map(|dir| ("--cacertdir", dir)),
            )?),
        };
        let name = options.sni.clone().map(ServerName::try_from).transpose();
        let name = name.map_err(|_| "--sni is not a host name".to_owned())?;
        Ok(Self { name, ..Self::with(&Protocols::default(), check, identity.as_ref())? })
    }

    fn with(protocols: &Protocols, check: ServerCheck, identity: Option<&Identity>) -> Result<Self, String> {
        let resolver = identity.map(|it| it.resolver(check.trusted()));
        let builder = ClientConfig::builder_with_provider(Arc::clone(&protocols.provider))
            .with_protocol_versions(&protocols.versions)
            .map_err(|e| e.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(check));
        let mut config = match resolver {
            Some(resolver) => builder.with_client_cert_resolver(resolver),
            None => builder.with_no_client_auth(),
        };
        // Each connection sees the certificate that its server has now.
        config.resumption = Resumption::disabled();
        Ok(Self { config: Arc::new(config), name: None, own_file: identity.map(Identity::file) })
    }

    /// Returns the session of a new connection to `host`.
    pub(crate) fn session(&self, host: &str) -> io::Result<Box<Session>> {
        let name = self.name.clone().or_else(|| ServerName::try_from(host.to_owned()).ok());
        let name = name.unwrap_or_else(|| IpAddr::from(Ipv4Addr::UNSPECIFIED).into());
        let connection = ClientConnection::new(Arc::clone(&self.config), name).map_err(io::Error::other)?;
        Ok(Session::new(connection.into(), self.own_file.clone()))
    }
}

/// The settings with which TLS connections are accepted.
#[derive(Clone, Debug)]
struct Acceptor {
    config: Arc<ServerConfig>,
    own_file: Arc<str>,
}

impl Acceptor {
    fn session(&self) -> io::Result<Box<Session>> {
        let connection = ServerConnection::new(Arc::clone(&self.config)).map_err(io::Error::other)?;
        Ok(Session::new(connection.into(), Some(Arc::clone(&self.own_file))))
    }
}
