//! What a simulated node does ten times a second. [`crate::pace`] decides what is due, as it does for a
//! real node. This cron only skips the peers for which nothing can be due yet.

use super::run::Run;
use crate::input::{Input, Timer};
use crate::pace::{self, LinkAge, Millis};
use crate::shard::Waking;
use crate::types::id::NodeId;

impl Run<'_> {
    pub(super) fn cron(&mut self, at: usize) {
        self.tend_stream(at);
        self.report_replication(at);
        self.fire_timers(at);
        self.tend_jobs(at);
        self.tend_waking(at);
        let (clock, node) = (self.clock(), &mut self.nodes[at]);
        node.crons += 1;
        if node.crons.is_multiple_of(10) {
            self.ping_one_at_random(at);
        }
        let node = &mut self.nodes[at];
        if core::mem::take(&mut node.table_changed) {
            for position in 0..node.core.peers().len() {
                node.watch(self.names.number(&node.core.peers()[position].id));
            }
        }
        let due: Vec<usize> =
            (0..node.idle_until.len()).filter(|name| node.idle_until[*name] <= clock).collect();
        for name in due {
            self.nodes[at].idle_until[name] = self.watch_peer(at, name);
        }
        let node = &self.nodes[at];
        if let Some(partner) = node.core.failover_partner(&node.config.rules) {
            self.ping(at, partner);
        }
    }

    /// Handles that a node runs again after a pause of this length.
    pub(super) fn wake(&mut self, at: usize, pause: Millis) {
        let node = &mut self.nodes[at];
        let longest = Waking::longest_gap_ms(&node.config.rules, self.settings.node_timeout_ms);
        if longest.is_some_and(|longest| pause > longest) {
            node.waking = Waking::after_standstill(&node.core, &node.config.rules, |id| {
                let outbound = node.contact(self.names.number(id)).outbound;
                outbound.and_then(|id| self.connections.get(id)).map_or(0, |it| it.unanswered)
            });
            self.tend_waking(at);
        }
    }

    fn tend_waking(&mut self, at: usize) {
        self.judge_waking(at);
        let node = &self.nodes[at];
        for id in node.waking.as_ref().map(|it| it.unheard(&node.core)).unwrap_or_default() {
            if self.nodes[at].contact(self.names.number(&id)).clock.ping_sent == 0 {
                self.ping(at, id);
            }
        }
    }

    pub(super) fn judge_waking(&mut self, at: usize) {
        let (clock, node) = (self.clock(), &mut self.nodes[at]);
        node.waking.take_if(|it| it.judge(&node.core, clock, self.settings.node_timeout_ms).is_over);
    }

    fn ping_one_at_random(&mut self, at: usize) {
        let (node, mut drawn) = (&mut self.nodes[at], Vec::new());
        for _ in 0..pace::DRAWN {
            let peer = &node.core.peers()[node.random.index(node.core.peers().len())];
            if peer.id != node.core.me() && !peer.in_handshake() && !peer.no_address() {
                let contact = node.contact(self.names.number(&peer.id));
                drawn.push((peer.id, contact.clock, contact.outbound.is_some()));
            }
        }
        if let Some(to) = pace::oldest(drawn) {
            self.ping(at, to);
        }
    }

    /// Does what is due for a peer. Returns when the cron has to look at it again.
    fn watch_peer(&mut self, at: usize, name: usize) -> Millis {
        let (id, clock, timeout) = (self.names.id(name), self.clock(), self.settings.node_timeout_ms);
        let (core, rules) = (&self.nodes[at].core, self.nodes[at].config.rules);
        let Some(peer) = core.peer(&id).filter(|peer| peer.id != core.me()) else { return Millis::MAX };
        let (owes_answers, has_no_address) = (peer.owes_answers(&rules), peer.no_address());
        let is_suspected = peer.is_pfail() || peer.is_fail();
        let outbound = self.nodes[at].contact(name).outbound.and_then(|id| self.connections.get(id));
        if outbound.is_some_and(|it| !it.is_established && clock - it.opened > timeout) {
            self.connect_failed(at, name);
        }
        self.connect(at, name);
        if !owes_answers {
            return 0;
        }
        let contact = self.nodes[at].contact_mut(name);
        if has_no_address {
            contact.clock.await_pong(clock);
        }
        let outbound = contact.outbound.and_then(|id| self.connections.get(id));
        let is_healthy = outbound.as_ref().is_some_and(|it| it.is_established) && contact.inbound.is_some();
        let link = outbound.map(|it| LinkAge { opened: it.opened });
        let is_one_sided =
            rules.sends_invitations() && !is_suspected && link.is_some() && contact.inbound.is_none();
        let is_invited = contact.clock.watch_one_sided(is_one_sided, clock, timeout);
        let due = pace::due(contact.clock, link, clock, timeout, &rules);
        if is_healthy && !due.ping && contact.clock.ping_sent == 0 {
            return pace::idle_until(contact.clock, timeout);
        }
        if due.drop_link {
            self.disconnect(at, &id);
        }
        if due.ping {
            self.ping(at, id);
        }
        if due.overdue && !is_suspected {
            self.suspect(at, id);
        }
        if is_invited {
            self.input(at, Input::Timer(Timer::HandshakeExpires(id)));
        }
        0
    }

    pub(super) fn suspect(&mut self, at: usize, id: NodeId) {
        self.input(at, Input::Timer(Timer::PongOverdue(id)));
        let node = &self.nodes[at];
        let receivers: Vec<NodeId> = node.core.told_of_suspicion(&node.config.rules).collect();
        receivers.into_iter().for_each(|to| self.ping(at, to));
    }

    pub(super) fn ping(&mut self, at: usize, to: NodeId) {
        let dice = self.nodes[at].random.dice();
        self.input(at, Input::HeartbeatDue { to, dice });
    }
}
