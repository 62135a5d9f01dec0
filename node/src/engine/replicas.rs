//! The clients that are replicas, and how far they are.

use std::net::SocketAddr;

use slotproof_model::shard::commit::LeastReplicas;

use super::{Control, Place, Server, Session};
use crate::config::key;
use crate::shard::Replica;

impl Session {
    /// Returns the address and the port at which a replica serves clients. The port is 0 if the
    /// replica has not reported it.
    pub(crate) fn replica_address(&self) -> (String, u16) {
        let ip = match &self.handshake.ip[..] {
            "" => self
                .peer
                .parse()
                .map_or(String::new(), |peer: SocketAddr| peer.ip().to_canonical().to_string()),
            ip => ip.to_owned(),
        };
        (ip, self.handshake.port)
    }

    /// Returns the name of a replica in the log.
    pub(crate) fn replica_name(&self) -> String {
        match self.replica_address() {
            (ip, 0) => format!("{ip}:<unknown-replica-port>"),
            (ip, port) if ip.contains(':') => format!("[{ip}]:{port}"),
            (ip, port) => format!("{ip}:{port}"),
        }
    }
}

impl Control {
    /// The sessions of all replicas, in the order in which they came.
    pub(crate) fn replicas(&self) -> impl Iterator<Item = (&Session, &Replica)> {
        let sessions = self.replication.replicas.iter().map(|&place| &self.clients[place]);
        sessions.filter_map(|session| Some((session, session.replica.as_deref()?)))
    }

    /// Whether a replica reads the stream, but so slowly that an import should wait for it. Otherwise
    /// its buffer would overflow.
    pub(super) fn replica_falls_behind(&self, now_ms: i64) -> bool {
        const MOST_BYTES: usize = 4 << 20;
        const STALLED_MS: i64 = 1000;
        self.replicas().any(|(_, replica)| {
            replica.is_online()
                && now_ms - replica.taken_ms < STALLED_MS
                && self.replication.waiting_for(replica) > MOST_BYTES.min(self.most_for_replicas() / 2)
        })
    }

    /// Returns how many replicas are not too far behind (`min-replicas-max-lag`), or `None` if no
    /// number is required.
    pub(crate) fn good_replicas(&self, now_ms: i64) -> Option<i64> {
        let silence = |replica: &Replica| now_ms / 1000 - replica.heard_ms / 1000;
        let gate = &self.commit.gate;
        let counts =
            |session: &Session| !gate.holds_output() || session.node.is_some_and(|id| gate.has_member(id));
        let replicas = self.replicas().filter(|(session, _)| counts(session));
        self.least_replicas().good(replicas.map(|(_, it)| (it.progress(), silence(it))))
    }

    pub(super) fn least_replicas(&self) -> LeastReplicas {
        let (count, max_lag_s) = (self.limits.min_replicas, self.config.int(key::MIN_REPLICAS_MAX_LAG));
        LeastReplicas { count, max_lag_s }
    }
}

impl Server<'_> {
    /// Forgets a client that was a replica.
    pub(super) fn forget_replica(&mut self, client: Place) {
        self.forget_answer(client);
        let session = &mut self.control.clients[client];
        let Some(replica) = session.replica.take() else { return };
        let name = session.replica_name();
        session.node.into_iter().for_each(|node| self.control.forget_reader(node));
        let replication = &mut self.control.replication;
        replication.replicas.retain(|&other| other != client);
        if replication.replicas.is_empty() {
            replication.alone_since_ms = self.data.now_ms;
        }
        if let Some(dump) = &replication.dump {
            dump.wake.notify_one();
        }
        if !replica.only_dump {
            self.control.log.notice(&format!("Connection with replica {name} lost."));
        }
        self.trim_backlog();
        self.send_answers();
    }

    /// Ends the connections of all replicas. They connect again, and learn what has changed.
    pub(super) fn disconnect_replicas(&mut self) {
        for i in 0..self.control.replication.replicas.len() {
            let client = self.control.replication.replicas[i];
            self.control.clients[client].kill();
        }
    }
}
