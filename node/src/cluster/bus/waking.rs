//! Drives [`Waking`]: after a standstill a master asks its peers before it confirms a write.

use slotproof_model::shard::{Waking, WakingVerdict};
use slotproof_model::{Heartbeat, Message};

use crate::cluster::Cluster;
use crate::engine::Server;

impl Cluster {
    /// Begins a turn of the bus. This comes before a message is read, which may be older than a standstill.
    pub(crate) fn begin_turn(&mut self, server: &mut Server<'_>) {
        if !server.control.note_bus_turn(Waking::longest_gap_ms(&self.config.rules, self.node_timeout)) {
            return;
        }
        // A command may have taken slots away during an earlier wait.
        let has_lost = self.verdict_on_waking().is_some_and(|verdict| verdict.drops_replies);
        self.waking = Waking::after_standstill(&self.core, &self.config.rules, |id| {
            self.links
                .outbound(id)
                .and_then(|number| self.links.get(number))
                .map_or(0, |link| link.unanswered)
        });
        server.settle_standstill(self.waking.is_some(), has_lost);
        if self.waking.is_some() {
            self.log
                .warning("I have stood still for longer than the node timeout. Writes wait for my peers.");
            self.tend_waking(server);
        }
    }

    /// Sends a PING to the peers whose answers are missing.
    pub(crate) fn tend_waking(&mut self, server: &mut Server<'_>) {
        self.judge_waking(server);
        for id in self.waking.as_ref().map(|it| it.unheard(&self.core)).unwrap_or_default() {
            if self.clocks.of(&id).ping_sent == 0 {
                self.ping(server, id);
            }
        }
    }

    /// Counts a message that has arrived on a connection, if it answers a PING.
    pub(crate) fn count_pong(&mut self, number: u64, message: &Message) {
        let (is_pong, header) = (message.is_heartbeat(Heartbeat::Pong), &message.header);
        let Some(link) = self.links.get_mut(number).filter(|link| is_pong && link.outbound) else { return };
        link.answered += u64::from(link.unanswered > 0);
        link.unanswered = link.unanswered.saturating_sub(1);
        if let Some(waking) = self.waking.as_mut().filter(|_| link.peer == Some(header.sender)) {
            waking.note_pong(header.sender);
        }
    }

    pub(crate) fn judge_waking(&mut self, server: &mut Server<'_>) {
        // During a script, the message that takes the slots may be waiting on its connection.
        if server.is_within_request() {
            return;
        }
        let Some(verdict) = self.verdict_on_waking() else { return };
        server.settle_standstill(verdict.holds_writes, verdict.drops_replies);
        if verdict.is_over {
            self.waking = None;
            self.log.notice("The wait after my stall has finished.");
        }
    }

    fn verdict_on_waking(&mut self) -> Option<WakingVerdict> {
        let now = self.now();
        Some(self.waking.as_mut()?.judge(&self.core, now, self.node_timeout))
    }
}
