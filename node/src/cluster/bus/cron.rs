//! What a cluster node does because time has passed: heartbeats, overdue pongs, and timers.

use std::time::Duration;

use slotproof_model::pace::{self, LinkAge};
use slotproof_model::{Input, NodeId, Timer};

use crate::cluster::{Cluster, roll};
use crate::engine::Server;
use crate::trace::{Event, TraceWriter};

/// The occasion on which peers are watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pacing {
    Cron,
    /// A script runs. A stuck connection stays open, because no other one can be opened.
    DuringScript,
}

impl Cluster {
    /// Runs ten times a second: fires timers, sends heartbeats that are due, and notices overdue
    /// pongs.
    pub(crate) fn cron(&mut self, server: &mut Server<'_>) {
        let now = self.now();
        self.crons += 1;
        self.links.close_due(now);
        self.tend_guard(server.control);
        self.report_replication(server);
        self.report_joined(server);
        // The master may have moved to another address.
        server.follow(self.master_address());
        self.fire_timers(server);
        self.tend_records(server);
        let me = self.core.me();
        let pinged = |p: &&slotproof_model::Peer| p.id != me && !p.in_handshake() && !p.no_address();
        if self.crons.is_multiple_of(10) {
            let table = self.core.peers();
            let draws = (0..pace::DRAWN).filter_map(|_| table.get((roll() % table.len() as u128) as usize));
            let drawn: Vec<_> = draws
                .filter(pinged)
                .map(|p| (p.id, self.clocks.of(&p.id), self.links.outbound(&p.id).is_some()))
                .collect();
            if let Some(to) = pace::oldest(drawn) {
                self.ping(server, to);
            }
        }
        self.watch_peers(server, Pacing::Cron);
        self.watch_one_sided(server);
        self.report_files(server);
        if self.file.is_behind() && self.unsaved.is_none() {
            self.written = None;
            self.file.catch_up();
            // If this fails, the durable copy still has the state, and the next cron tries again.
            let _ = self.write_file(false);
        }
        if self.crons.is_multiple_of(10) {
            if self.unsaved.is_some() {
                self.save_again();
                if self.unsaved.is_none() {
                    self.traced(|t| t.write(Event::SavedLate));
                }
            }
            self.traced(TraceWriter::flush);
        }
    }

    /// Sends the heartbeats that are due, and notices overdue pongs.
    pub(crate) fn watch_peers(&mut self, server: &mut Server<'_>, pacing: Pacing) {
        self.begin_turn(server);
        self.tend_waking(server);
        let now = self.now();
        let watched = self.core.peers().iter().filter(|p| p.owes_answers(&self.config.rules));
        let peers: Vec<(NodeId, bool)> = watched.map(|p| (p.id, p.no_address())).collect();
        let partner = self.core.failover_partner(&self.config.rules).filter(|_| pacing == Pacing::Cron);
        for (id, has_no_address) in peers {
            // During a script a missing connection is not opened, so no attempt can fail.
            let is_linked = || {
                self.links.outbound(&id).and_then(|n| self.links.get(n)).is_some_and(|l| l.channel.is_open())
            };
            if has_no_address || pacing == Pacing::DuringScript && !is_linked() {
                self.clocks.at(id).await_pong(now);
            }
            let link = self
                .links
                .outbound(&id)
                .and_then(|n| self.links.get(n))
                .map(|l| LinkAge { opened: l.opened });
            let due = pace::due(self.clocks.of(&id), link, now, self.node_timeout, &self.config.rules);
            if due.drop_link
                && pacing == Pacing::Cron
                && let Some(number) = self.links.outbound(&id)
            {
                self.links.close(number);
            }
            if due.ping || partner == Some(id) {
                self.ping(server, id);
            }
            let suspected = self.core.peer(&id).is_none_or(|p| p.is_pfail() || p.is_fail());
            if due.overdue && !suspected {
                self.input(server, Input::Timer(Timer::PongOverdue(id)), None);
                let receivers: Vec<NodeId> = self.core.told_of_suspicion(&self.config.rules).collect();
                receivers.into_iter().for_each(|id| self.ping(server, id));
            }
        }
    }

    /// Tells the core of each peer that has answered for the time of a handshake, and has not
    /// connected to this node. Such a peer may not know this node.
    fn watch_one_sided(&mut self, server: &mut Server<'_>) {
        if !self.config.rules.sends_invitations() {
            return;
        }
        let (now, me) = (self.now(), self.core.me());
        let mut overdue = Vec::new();
        for peer in self.core.peers().iter().filter(|p| p.id != me && !p.in_handshake()) {
            let answers = !peer.is_pfail() && !peer.is_fail() && self.links.outbound(&peer.id).is_some();
            let is_one_sided = answers && self.links.inbound(&peer.id).is_none();
            if self.clocks.at(peer.id).watch_one_sided(is_one_sided, now, self.node_timeout) {
                overdue.push(peer.id);
            }
        }
        for id in overdue {
            self.input(server, Input::Timer(Timer::HandshakeExpires(id)), None);
        }
    }

    /// Fires the timers whose time has come.
    pub(crate) fn fire_timers(&mut self, server: &mut Server<'_>) {
        let now = self.now();
        for timer in self.timers.due(now) {
            // An earlier timer may have cancelled this one, or armed it again.
            if self.timers.take(timer, now) {
                self.input(server, Input::Timer(timer), None);
            }
        }
    }

    /// Returns how long it takes until the next timer ends.
    pub(crate) fn next_timer(&self) -> Option<Duration> {
        self.timers.first_end().map(|end| Duration::from_millis(end.saturating_sub(self.now())))
    }
}
