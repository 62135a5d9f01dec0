//! Shares out the descriptors that the process may have open (server.c `adjustOpenFilesLimit`).
//!
//! Clients and the connections of known peers share `maxclients`. Other descriptors are reserved
//! for files, for the server itself, and for *strangers*: connections to the cluster bus on which
//! no known node has sent anything yet. So even if there are too many clients, peers can connect
//! and files can be written.

use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::config::{StartError, key};
use crate::engine::Control;
use crate::io_threads;
use crate::observe::Log;

/// Descriptors for listening sockets, the log, nodes.conf, traces and dumps (server.h
/// `CONFIG_MIN_RESERVED_FDS`).
const FOR_FILES: u64 = 32;

/// How many strangers may be connected to the cluster bus at once, if there are enough descriptors.
pub(crate) const MAX_STRANGERS: usize = 1024;

/// How many strangers may be connected in any case.
const MIN_STRANGERS: u64 = 32;

/// How many descriptors there are for each purpose.
#[derive(Debug, PartialEq, Eq)]
struct Shares {
    /// For clients and known peers.
    clients: u64,
    /// For strangers on the cluster bus.
    strangers: u64,
}

/// Shares out `limit` descriptors, of which `files` are not for connections. `clients` is the value
/// of `maxclients`. Returns `None` if there is no room for a single client.
fn share_out(limit: u64, files: u64, clients: u64, cluster: bool) -> Option<Shares> {
    let least = if cluster { MIN_STRANGERS } else { 0 };
    let clients = clients.min(limit.checked_sub(files + least)?);
    let rest = limit - files - clients;
    (clients > 0).then_some(Shares { clients, strangers: rest.min(MAX_STRANGERS as u64) })
}

/// Raises the limit of open files to `wanted`, as far as the hard limit allows. Returns the limit
/// before and after, and an error if it is lower than wanted.
fn raise_limit(wanted: u64) -> (u64, u64, Option<io::Error>) {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let old = current.unwrap_or(u64::MAX);
    if old >= wanted {
        return (old, old, None);
    }
    let best = wanted.min(maximum.unwrap_or(u64::MAX));
    let failed = setrlimit(Resource::Nofile, Rlimit { current: Some(best), maximum }).err();
    match failed {
        Some(e) => (old, old, Some(e.into())),
        None if best < wanted => (old, best, Some(io::ErrorKind::PermissionDenied.into())),
        None => (old, best, None),
    }
}

impl Control {
    /// Raises the limit of open files to what `maxclients` needs. If that is not possible, the
    /// error is the number of clients for which there is room.
    pub(crate) fn share_descriptors(&mut self) -> Result<(), u64> {
        let clients = u64::try_from(self.config.int(key::MAXCLIENTS)).unwrap_or(0);
        let cluster = self.cluster_enabled();
        let strangers = if cluster { MAX_STRANGERS as u64 } else { 0 };
        let io_threads = u64::try_from(self.config.int(key::IO_THREADS)).unwrap_or(1);
        let files = FOR_FILES + (io_threads - 1) * io_threads::DESCRIPTORS;
        let needed = clients + files + if cluster { MIN_STRANGERS } else { 0 };
        let (old, limit, why) = raise_limit(clients + files + strangers);
        if limit > old && limit >= needed {
            let text = format!(
                "Increased maximum number of open files to {limit} (it was originally set to {old})."
            );
            self.log.notice(&text);
        }
        let shares = share_out(limit, files, clients, cluster).ok_or(0u64)?;
        self.max_strangers = usize::try_from(shares.strangers).unwrap_or(MAX_STRANGERS);
        if shares.clients == clients {
            return Ok(());
        }
        let why = why.map_or(String::new(), |e| format!(" because of OS error: {e}"));
        self.log.warning(&format!(
            "You requested maxclients of {clients} requiring at least {needed} max file descriptors."
        ));
        self.log.warning(&format!("Server can't set maximum open files to {needed}{why}."));
        Err(shares.clients)
    }

    /// Shares out the descriptors at the start. If there is not enough room, `maxclients` is
    /// reduced.
    pub(crate) fn fit_clients(&mut self) -> Result<(), StartError> {
        let Err(clients) = self.share_descriptors() else { return Ok(()) };
        let limit = open_files_limit();
        if clients == 0 {
            return Err(StartError(format!(
                "Your current 'ulimit -n' of {limit} is not enough for the server to start. Please increase your open \
                 file limit. Exiting."
            )));
        }
        self.config.put(key::MAXCLIENTS, clients.to_string().as_bytes());
        self.log.warning(&format!(
            "Current maximum open files is {limit}. maxclients has been reduced to {clients} to compensate for low \
             ulimit. If you need higher maxclients increase 'ulimit -n'."
        ));
        Ok(())
    }
}

fn open_files_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Logs connections that could not be accepted: once, until one is accepted again.
#[derive(Debug, Default)]
pub(crate) struct AcceptErrors {
    logged: bool,
}

impl AcceptErrors {
    /// Handles that a connection could not be accepted, most likely because there are no
    /// descriptors left. Waits a moment, so that other connections can end.
    pub(crate) async fn failed(&mut self, log: &Log, what: &str, error: &io::Error) {
        if !std::mem::replace(&mut self.logged, true) {
            log.warning(&format!("{what}: {error}"));
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }

    /// Notes that a connection was accepted.
    pub(crate) fn accepted(&mut self) {
        self.logged = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_what_files_and_strangers_leave() {
        let shares = |limit, clients, cluster| {
            share_out(limit, FOR_FILES, clients, cluster).map(|s| (s.clients, s.strangers))
        };
        assert_eq!(shares(1 << 20, 10_000, true), Some((10_000, 1024)));
        assert_eq!(shares(1024, 10_000, false), Some((992, 0)), "as redis has it");
        assert_eq!(shares(1024, 10_000, true), Some((960, 32)));
        assert_eq!(shares(1024, 500, true), Some((500, 492)));
        assert_eq!(shares(65, 10_000, true), Some((1, 32)));
        for (limit, cluster) in [(64, true), (32, false), (0, false)] {
            assert_eq!(shares(limit, 10_000, cluster), None);
        }
    }
}
