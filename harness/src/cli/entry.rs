//! Arguments with which several commands reach a cluster.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use clap::Args;
use slotproof::admin::client::{Access, Tls, TlsOptions};
use slotproof::admin::manager::SavedViews;
use slotproof::admin::resp::split_address;

use super::help::CONNECTION;
use super::url::{FromUrls, take_urls};

static FROM_URLS: OnceLock<FromUrls> = OnceLock::new();

/// Returns the command line with `host:port` in place of each URL. [`Login::access`] adds the rest of
/// what the URLs say.
pub(crate) fn arguments() -> Result<Vec<OsString>, String> {
    let mut arguments = slotproof_node::process_list::arguments().to_vec();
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
        help_heading = CONNECTION,
        allow_hyphen_values = true
    )]
    password: Option<String>,
    /// User that the password belongs to.
    #[arg(long, global = true, help_heading = CONNECTION)]
    user: Option<String>,
    /// Connect with TLS. An address rediss://host:port and each of the next options imply this.
    #[arg(long, global = true, help_heading = CONNECTION)]
    tls: bool,
    /// File of the authorities that sign the certificates of the nodes. By default those of the system
    /// are trusted, and a certificate must name its host.
    #[arg(long, value_name = "FILE", global = true, help_heading = CONNECTION)]
    cacert: Option<PathBuf>,
    /// Directory of such files, as `openssl rehash` names them.
    #[arg(long, value_name = "DIR", global = true, help_heading = CONNECTION)]
    cacertdir: Option<PathBuf>,
    /// Certificate that this tool shows to the nodes.
    #[arg(long, value_name = "FILE", global = true, help_heading = CONNECTION)]
    cert: Option<PathBuf>,
    /// Private key of that certificate.
    #[arg(long, value_name = "FILE", global = true, help_heading = CONNECTION)]
    key: Option<PathBuf>,
    /// Name of the server that the TLS handshake asks for.
    #[arg(long, value_name = "NAME", global = true, help_heading = CONNECTION)]
    sni: Option<String>,
    /// Accept any certificate of a node.
    #[arg(long, global = true, help_heading = CONNECTION)]
    insecure: bool,
}

impl Login {
    /// Returns the options that stand for the URLs and for a password, in a command that is printed.
    pub(super) fn implied(&self) -> Vec<String> {
        let urls = FROM_URLS.get_or_init(FromUrls::default);
        let mut words = Vec::from_iter((urls.tls == Some(true) && !self.tls).then_some("--tls"));
        words.extend(urls.user.iter().filter(|_| self.user.is_none()).flat_map(|user| ["--user", user]));
        if self.password.is_some() || urls.password.is_some() {
            words.extend(["-a", "PASSWORD"]);
        }
        words.into_iter().map(String::from).collect()
    }

    /// Returns the access data, with `patience` as the time limit for one reply.
    pub(super) fn access(&self, patience: Duration) -> io::Result<Access> {
        let urls = FROM_URLS.get_or_init(FromUrls::default);
        let files = [&self.cacert, &self.cacertdir, &self.cert, &self.key];
        let has_options = files.iter().any(|file| file.is_some()) || self.sni.is_some() || self.insecure;
        let mut tls = None;
        if self.tls || has_options || urls.tls == Some(true) {
            let mut options = TlsOptions::default();
            [options.cacert, options.cacertdir, options.cert, options.key] = files.map(Clone::clone);
            (options.sni, options.insecure) = (self.sni.clone(), self.insecure);
            tls = Some(Tls::new(options)?);
        }
        let of_environment =
            || ["VALKEYCLI_AUTH", "REDISCLI_AUTH"].iter().find_map(|it| std::env::var(it).ok());
        let password = self.password.clone().or_else(|| urls.password.clone()).or_else(of_environment);
        Ok(Access {
            user: self.user.clone().or_else(|| urls.user.clone()),
            password,
            patience,
            tls,
            ..Access::default()
        })
    }
}

/// The address of a node of the cluster, in one or two words.
#[derive(Args, Debug)]
pub(super) struct Entry {
    /// A node of the cluster: host:port, host port, or a URL such as rediss://user:password@host:port.
    #[arg(required = true, num_args = 1..=2, value_name = "HOST:PORT")]
    entry: Vec<String>,
}

// A script can pass `--yes` to each command that changes a cluster.
#[derive(Args, Debug)]
pub(super) struct NoQuestion {
    /// Has no effect, because no question is asked.
    #[arg(long = "yes", alias = "cluster-yes", hide = true)]
    _yes: bool,
}

impl Entry {
    /// Returns the address as `host:port`.
    pub(super) fn address(&self) -> String {
        self.entry.join(":")
    }
}

/// Splits the words of `fix` into the first address and the further ones. A port may be a word of its own.
pub(super) fn first_and_others(words: &[String]) -> (String, Vec<String>) {
    let is_port = |word: &String| word.bytes().all(|byte| byte.is_ascii_digit());
    let mut addresses = words.chunk_by(|_, next| is_port(next)).map(|parts| parts.join(":"));
    (addresses.next().unwrap_or_default(), addresses.collect())
}

// The saved views that stand in for a cluster. (A doc comment would replace the text of the commands.)
#[derive(Args, Debug)]
pub(super) struct Files {
    /// Connect to no node, and read saved CLUSTER NODES or nodes.conf of one or several nodes from this
    /// file or folder, or from standard input with -. May be given several times. An audit also takes
    /// the output of --cluster check.
    #[arg(long, value_name = "FILE", global = true)]
    file: Vec<PathBuf>,
}

impl Files {
    /// Like [`Self::read`], for the words of a command that names no node beside files. A shell makes
    /// such words of `--file *.conf`.
    pub(super) fn read_with(&self, words: &[String]) -> io::Result<Option<SavedViews>> {
        if self.file.is_empty() {
            return self.read(words.first().filter(|it| Path::new(it).is_file()).unwrap_or(&words.join(":")));
        }
        if let Some(node) = words.iter().find(|it| split_address(it).is_some() && !Path::new(it).exists()) {
            return Err(io::Error::other(format!(
                "name the node {node}, or saved views with --file, but not both"
            )));
        }
        Self { file: self.file.iter().cloned().chain(words.iter().map(PathBuf::from)).collect() }.read("")
    }

    /// Reads the files. Returns `None` if there are none, so that the node at `entry` is to be asked.
    pub(super) fn read(&self, entry: &str) -> io::Result<Option<SavedViews>> {
        if entry.is_empty() && self.file.is_empty() {
            return Err(io::Error::other("name a node as HOST:PORT, or saved views with --file"));
        }
        if split_address(entry).is_none() && Path::new(entry).is_file() {
            return Err(io::Error::other(format!("{entry:?} is not an address: write --file before it")));
        }
        let mut views = SavedViews::default();
        for path in &self.file {
            views.add_file(if path == Path::new("-") { Path::new("/dev/stdin") } else { path })?;
        }
        Ok((!self.file.is_empty()).then_some(views))
    }
}
