//! Notes that SHUTDOWN or a signal asks for the end of the server, or that it goes on after all.

use super::{Blocked, Control, Server, Waiting};
use crate::config::Key;

/// How the server is to end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShutdownRules {
    /// The data is saved, also without save points.
    pub(crate) save: bool,
    /// The data is not saved.
    pub(crate) nosave: bool,
    /// The server does not wait for its replicas.
    pub(crate) now: bool,
    /// The server ends although the data cannot be saved.
    pub(crate) force: bool,
}

impl ShutdownRules {
    /// Reads an option of SHUTDOWN or `shutdown-on-sigterm`. Returns false if there is no such
    /// option.
    pub(crate) fn add(&mut self, word: &[u8]) -> bool {
        let rule = match word.to_ascii_lowercase().as_slice() {
            b"save" => &mut self.save,
            b"nosave" => &mut self.nosave,
            b"now" => &mut self.now,
            b"force" => &mut self.force,
            _ => return false,
        };
        *rule = true;
        true
    }
}

/// The options of a shutdown that concern the cluster. Valkey has them, and Redis does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterShutdown {
    /// A master lets a replica take over first.
    pub(crate) failover: bool,
    /// A node that still owns slots does not end, unless it is forced to.
    pub(crate) safe: bool,
}

impl ClusterShutdown {
    /// Reads an option. Returns false if there is no such option.
    pub(crate) fn add(&mut self, word: &[u8]) -> bool {
        let (failover, safe) = (word.eq_ignore_ascii_case(b"failover"), word.eq_ignore_ascii_case(b"safe"));
        self.failover |= failover;
        self.safe |= safe;
        failover || safe
    }
}

impl Control {
    /// Asks for the end of the server.
    pub(crate) fn shut_down(&mut self, rules: ShutdownRules) {
        self.shut_down_node(rules, ClusterShutdown::default());
    }

    /// Asks for the end of the server, with options for the cluster.
    pub(crate) fn shut_down_node(&mut self, rules: ShutdownRules, cluster: ClusterShutdown) {
        (self.shutdown, self.cluster_shutdown) = (Some(rules), cluster);
        self.stop.notify_one();
    }

    /// Whether the server is asked to end. A replica takes nothing from its master meanwhile.
    pub(crate) fn is_ending(&self) -> bool {
        self.shutdown.is_some() || self.stopping
    }

    /// Ends the server because of a signal. `rules` is the directive that says how it ends.
    pub(crate) fn shut_down_by_signal(&mut self, signal: &str, rules: Key<[u8]>) {
        self.log.warning(&match self.loading {
            Some(_) => "Received shutdown signal during loading, scheduling shutdown.".to_owned(),
            None => format!("Received {signal} scheduling shutdown..."),
        });
        let (mut read, mut cluster) = (ShutdownRules::default(), ClusterShutdown::default());
        self.config.bytes(rules).split(|&b| b == b' ').for_each(|word| {
            read.add(word);
            cluster.add(word);
        });
        self.shut_down_node(read, cluster);
    }
}

impl Server<'_> {
    /// Handles SHUTDOWN ABORT, which keeps the server running. Returns false if the server was not
    /// about to end.
    pub(crate) fn abort_shutdown(&mut self) -> bool {
        let was_asked = self.control.shutdown.is_some();
        if was_asked {
            self.go_on_after_shutdown();
            self.control.log.notice("Shutdown manually aborted.");
        }
        was_asked
    }

    /// Cancels the end of the server, and answers the clients that wait for it.
    pub(crate) fn go_on_after_shutdown(&mut self) {
        (self.control.shutdown, self.control.stopping) = (None, false);
        let waits = |blocked: &Blocked| matches!(blocked.why, Waiting::Shutdown);
        let all = self.control.clients.iter();
        let waiting: Vec<u64> = all
            .filter(|session| session.blocked.as_ref().is_some_and(waits))
            .map(|session| session.id)
            .collect();
        for id in waiting {
            self.answer_waiting(id, Err("Errors trying to SHUTDOWN. Check logs."));
        }
        // Requests that came meanwhile run now.
        self.control.clients.iter().for_each(|session| session.outbox.wake.notify_one());
    }
}
