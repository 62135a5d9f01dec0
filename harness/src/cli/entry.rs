//! Arguments with which several commands reach a cluster.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use clap::Args;
use slotproof::admin::reshard::Access;
use slotproof::admin::resp::{Tls, TlsOptions};

use super::url::{FromUrls, take_urls};

static FROM_URLS: OnceLock<FromUrls> = OnceLock::new();

/// Returns the command line with `host:port` in place of each URL. [`Login::access`] adds the rest of
/// what the URLs say.
pub(crate) fn arguments() -> Result<Vec<OsString>, String> {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    let found = take_urls(&mut arguments)?;
    FROM_URLS.get_or_init(|| found);
    Ok(arguments)
}

/// The login and the certificates for all nodes.
#[derive(Args, Debug)]
pub(super) struct Login {
    /// Password for all nodes. By default it is taken from a URL, or from the environment variable
    /// VALKEYCLI_AUTH or REDISCLI_AUTH.
    #[arg(
        short = 'a',
        long = "auth",
        alias = "pass",
        value_name = "PASSWORD",
        global = true,
        allow_hyphen_values = true
    )]
    password: Option<String>,
    /// User that the password belongs to.
    #[arg(long, global = true)]
    user: Option<String>,
    /// Connect with TLS. An address rediss://host:port and each of the next options imply this.
    #[arg(long, global = true)]
    tls: bool,
    /// File of the authorities that sign the certificates of the nodes. By default those of the system
    /// are trusted, and a certificate must name its host.
    #[arg(long, value_name = "FILE", global = true)]
    cacert: Option<PathBuf>,
    /// Directory of such files, as `openssl rehash` names them.
    #[arg(long, value_name = "DIR", global = true)]
    cacertdir: Option<PathBuf>,
    /// Certificate that this tool shows to the nodes.
    #[arg(long, value_name = "FILE", global = true)]
    cert: Option<PathBuf>,
    /// Private key of that certificate.
    #[arg(long, value_name = "FILE", global = true)]
    key: Option<PathBuf>,
    /// Name of the server that the TLS handshake asks for.
    #[arg(long, value_name = "NAME", global = true)]
    sni: Option<String>,
    /// Accept any certificate of a node.
    #[arg(long, global = true)]
    insecure: bool,
}

impl Login {
    /// Returns the access data, with `patience` as the time limit for one reply. It also chooses
    /// whether this process connects with TLS.
    pub(super) fn access(&self, patience: Duration) -> io::Result<Access> {
        let urls = FROM_URLS.get_or_init(FromUrls::default);
        let files = [&self.cacert, &self.cacertdir, &self.cert, &self.key];
        let has_options = files.iter().any(|file| file.is_some()) || self.sni.is_some() || self.insecure;
        if self.tls || has_options || urls.tls == Some(true) {
            let mut options = TlsOptions::default();
            [options.cacert, options.cacertdir, options.cert, options.key] = files.map(Clone::clone);
            (options.sni, options.insecure) = (self.sni.clone(), self.insecure);
            Tls::set_for_process(Some(Tls::new(options)?));
        }
        let of_environment =
            || ["VALKEYCLI_AUTH", "REDISCLI_AUTH"].iter().find_map(|it| std::env::var(it).ok());
        let password = self.password.clone().or_else(|| urls.password.clone()).or_else(of_environment);
        Ok(Access { user: self.user.clone().or_else(|| urls.user.clone()), password, patience })
    }
}

/// The address of a node of the cluster, in one or two words.
#[derive(Args, Debug)]
pub(super) struct Entry {
    /// A node of the cluster: host:port, host port, or a URL such as rediss://user:password@host:port.
    #[arg(required = true, num_args = 1..=2, value_name = "HOST:PORT")]
    entry: Vec<String>,
}

impl Entry {
    /// Returns the address as `host:port`.
    pub(super) fn address(&self) -> String {
        self.entry.join(":")
    }
}
