//! The errors that the state of the files and of replication gives a command. Requests, the commands of
//! scripts and those of imports share them.

use std::borrow::Cow;

use slotproof_model::shard::{Request, Service, Wait};

use super::{Command, Control, Flag, Place, Server};
use crate::config::key;
use crate::resp::Args;
use crate::shard::{Link, MOST_LENDERS, Replication};

/// The error of commands that need memory while it is short.
pub(super) const OOM: &str = "-OOM command not allowed when used memory > 'maxmemory'.";

/// The error of writes after a save has failed.
pub(super) const MISCONF: &str = "-MISCONF Redis is configured to save RDB snapshots, but it's currently \
                                  unable to persist to disk. Commands that may modify the data set are \
                                  disabled, because this instance is configured to report errors during \
                                  writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please \
                                  check the Redis logs for details about the RDB error.";

/// The error of commands that need the connection with the master.
pub(super) const MASTERDOWN: &str =
    "-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.";

/// The text of [`Service::NotReady`].
const NOT_READY: &str = "-ERR operation not permitted while I wait for the data of my replica";

/// The reply to commands that may not run yet.
pub(crate) const LOADING: &str = "-LOADING Redis is loading the dataset in memory";

impl Control {
    /// The error for a command that may not run because the append-only file cannot be written
    /// (server.c `writeCommandsDeniedByDiskError`).
    #[inline]
    pub(super) fn refused_by_aof(&self, client: Place, command: &Command) -> Option<String> {
        let has_no_file = self.aof.facts().refuses_writes(self.link().is_none(), self.aof.gathers());
        let why = self.aof.failure().or(has_no_file.then_some("it is not rewritten since the last dump"))?;
        let queued = || self.clients[client].multi.as_ref().is_some_and(|multi| multi.writes);
        let writes = command.has(Flag::Write) || command.has(Flag::IsExec) && queued();
        (writes || command.full_name == "ping")
            .then(|| format!("-MISCONF Errors writing to the AOF file: {why}"))
    }

    /// Whether writes are refused because the data cannot be saved.
    pub(super) fn fails_to_save(&self) -> bool {
        self.saves.failed && self.limits.stops_writes
    }

    /// Returns the error for a command that may not run while data is loaded, or `None` for an exception.
    pub(super) fn error_while_loading(&self, command: &Command, args: Args<'_>) -> Option<Cow<'static, str>> {
        let request = match command.full_name {
            "ping" => Request::Ping,
            "dbsize" => Request::DbSize,
            "cluster|myid" => Request::MyId,
            "cluster|saveconfig" => Request::SaveConfig,
            "psync" if args.len() > 2 => Request::Psync(&args[1], &args[2]),
            name if name.split('|').next() == Some("cluster") => Request::Cluster,
            _ => Request::Other,
        };
        let Replication { lender, stays_out, .. } = &self.replication;
        let wait = match lender {
            _ if self.loading.is_some_and(|loading| loading.is_alone) => &Wait::Alone,
            Some(lender) if lender.clients.len() < MOST_LENDERS => &lender.wait,
            _ => &Wait::Loading,
        };
        Some(match wait.serve(request) {
            Service::Run => return None,
            Service::ClusterDown => "-CLUSTERDOWN The cluster is down".into(),
            Service::NotReady => NOT_READY.into(),
            _ => stays_out.as_ref().map_or(LOADING.into(), |it| format!("-LOADING {}", it.reason).into()),
        })
    }

    /// Whether [`Server::replication_refusal`] may refuse commands of a client.
    #[inline]
    pub(super) fn is_restricted(&self, client: Place) -> bool {
        self.replication.master.is_some()
            || self.limits.min_replicas > 0
            || self.clients[client].replica.is_some()
    }

    /// Whether this server has lost its master, and does not serve old data.
    pub(super) fn is_stale(&self) -> bool {
        self.replication.master.as_ref().is_some_and(|master| master.link != Link::Connected)
            && !self.config.yes(key::REPLICA_SERVE_STALE_DATA)
    }
}

impl Server<'_> {
    /// Returns the error if replication does not allow a client's command now.
    pub(super) fn replication_refusal(&self, client: Place, command: &Command) -> Option<&'static str> {
        let control = &*self.control;
        let session = &control.clients[client];
        let queue = session.multi.as_ref().filter(|_| command.has(Flag::IsExec));
        let queued = |test: &dyn Fn(&Command) -> bool| {
            queue.is_some_and(|multi| multi.queue.iter().any(|(command, _)| test(command)))
        };
        let writes = |command: &Command| command.has(Flag::Write);
        if session.replica.is_some()
            && (command.takes_keys() || writes(command) || command.has(Flag::MayPropagate))
        {
            return Some("Replica can't interact with the keyspace");
        }
        if control.replication.master.is_none() {
            let lacks = control.least_replicas().refuses(control.good_replicas(self.data.now_ms));
            return (lacks && (writes(command) || queued(&writes)))
                .then_some("-NOREPLICAS Not enough good replicas to write.");
        }
        let is_read_only = control.config.yes(key::REPLICA_READ_ONLY) || control.commit.gate.has_view();
        if (writes(command) || queued(&writes)) && is_read_only {
            return Some("-READONLY You can't write against a read only replica.");
        }
        let needs_link = |command: &Command| !command.has(Flag::Stale);
        (control.is_stale() && (needs_link(command) || queued(&needs_link))).then_some(MASTERDOWN)
    }

    /// Returns why this master takes no keys from the call of a split, as an error with its code.
    pub(crate) fn refusal_of_moved_keys(&self) -> Option<&'static str> {
        let control = &*self.control;
        match () {
            () if !control.knows_blocks() => Some("ERR unknown command 'RESTORE'"),
            () if control.aof.failure().is_some() => Some("MISCONF Errors writing to the AOF file"),
            () if control.fails_to_save() => Some(&MISCONF[1..]),
            () if control.least_replicas().refuses(control.good_replicas(self.data.now_ms)) => {
                Some("NOREPLICAS Not enough good replicas to write.")
            }
            () => None,
        }
    }
}
