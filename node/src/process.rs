//! The process among others: the background, the pid file, and the supervisor.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use rustix::process::{Signal, getpid, kill_process, setsid};

use crate::config::{Config, key, secrets_in_options};
use crate::observe::Log;
use crate::process_list;

/// The environment variable that marks the background process of `daemonize yes`.
const DAEMON_MARK: &str = "SLOTPROOF_DAEMON";

/// Hides the passwords among the options from the list of processes.
pub(crate) fn hide_passwords() {
    let words = Vec::from_iter(process_list::arguments().iter().map(|it| it.as_encoded_bytes()));
    process_list::hide(secrets_in_options(&words));
}

/// The program that has started this process and waits until it is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Supervisor {
    Systemd,
    Upstart,
}

impl Supervisor {
    /// Returns the supervisor that `supervised` allows, if the environment shows that it is there.
    pub(crate) fn find(config: &Config) -> Option<Self> {
        let wanted = config.bytes(key::SUPERVISED);
        let is = |name: &[u8], variable| {
            (wanted == name || wanted == b"auto") && std::env::var_os(variable).is_some()
        };
        match () {
            () if is(b"upstart", "UPSTART_JOB") => Some(Self::Upstart),
            () if is(b"systemd", "NOTIFY_SOCKET") => Some(Self::Systemd),
            () => None,
        }
    }

    /// Reports that clients are served.
    pub(crate) fn report_ready(self, log: &Log) {
        let sent = match self {
            Self::Systemd => notify_systemd(b"STATUS=Ready to accept connections\nREADY=1\n"),
            // Upstart waits until the process has stopped itself, and then continues it.
            Self::Upstart => kill_process(getpid(), Signal::STOP).map_err(Into::into),
        };
        if let Err(e) = sent {
            log.warning(&format!("Can't notify the supervisor: {e}"));
        }
    }
}

#[cfg(not(target_os = "linux"))]
fn notify_systemd(_: &[u8]) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(target_os = "linux")]
fn notify_systemd(message: &[u8]) -> io::Result<()> {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};
    let path = std::env::var_os("NOTIFY_SOCKET").unwrap_or_default();
    let address = match path.as_encoded_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(&path),
    };
    UnixDatagram::unbound()?.send_to_addr(message, &address?).map(drop)
}

/// Whether the server runs in the background. A supervisor watches the process that it has started, so
/// it overrides `daemonize`.
fn is_daemon(config: &Config) -> bool {
    config.yes(key::DAEMONIZE) && Supervisor::find(config).is_none()
}

/// Whether this process has to start the server in the background, and then end.
pub(crate) fn starts_daemon(config: &Config) -> bool {
    is_daemon(config) && std::env::var_os(DAEMON_MARK).is_none()
}

/// Starts this program again in a session of its own, which has no terminal, and does not wait for it.
#[allow(unsafe_code)]
pub(crate) fn start_daemon(stdin: &[u8]) -> io::Result<()> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(process_list::arguments().iter().skip(1)).env(DAEMON_MARK, "1");
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    // The session begins before `spawn` returns, so a terminal that closes at once ends nothing.
    // SAFETY: the closure makes one system call that is async-signal-safe, and allocates nothing.
    unsafe { command.pre_exec(|| setsid().map(drop).map_err(Into::into)) };
    match command.spawn()?.stdin.take() {
        Some(mut pipe) => pipe.write_all(stdin),
        None => Ok(()),
    }
}

/// Writes the pid file, if the server has one. Returns its absolute path, because CONFIG SET may change
/// the working directory.
#[allow(clippy::disallowed_methods, reason = "no start reads the pid file")]
pub(crate) fn write_pidfile(config: &Config, log: &Log) -> Option<PathBuf> {
    let path = match config.text(key::PIDFILE).into_owned() {
        path if !path.is_empty() => path,
        _ if is_daemon(config) => "/var/run/redis.pid".to_owned(),
        _ => return None,
    };
    match std::fs::write(&path, format!("{}\n", std::process::id())) {
        Ok(()) => Some(std::path::absolute(&path).unwrap_or_else(|_| path.into())),
        Err(e) => {
            log.warning(&format!("Failed to write the pid file {path}: {e}"));
            None
        }
    }
}
