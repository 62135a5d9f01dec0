//! Asks other masters for their epochs before a command
//! ([`slotproof_model::NodeState::masters_to_ask_before`]).

use slotproof_model::{Command, NodeId};

use crate::cluster::Cluster;
use crate::engine::{Place, PongNumber, Server};

impl Cluster {
    /// Returns whether a client's command has to wait for a PONG. It sends the PINGs that it has not
    /// sent for this command yet.
    pub(crate) fn awaits_epochs(
        &mut self,
        server: &mut Server<'_>,
        client: Place,
        command: &Command,
    ) -> bool {
        let mut waits = false;
        for id in self.core.masters_to_ask_before(command, &self.config.rules) {
            let awaited = match server.control.clients[client].awaited_pongs.get(&id) {
                Some(awaited) => *awaited,
                None => Some(self.ask_for_epoch(server, id)),
            };
            let awaited = awaited.filter(|pong| self.still_awaits(&id, *pong));
            server.control.clients[client].awaited_pongs.insert(id, awaited);
            waits |= awaited.is_some();
        }
        waits
    }

    /// Sends a PING, and returns which PONG will answer it.
    fn ask_for_epoch(&mut self, server: &mut Server<'_>, master: NodeId) -> PongNumber {
        self.ping(server, master);
        // Without a connection no PING has left, and the wait must still end.
        let now = self.now();
        self.clocks.at(master).await_pong(now);
        let number = self.links.outbound(&master).unwrap_or(0);
        (number, self.links.get(number).map_or(0, |link| link.answered + u64::from(link.unanswered)))
    }

    fn still_awaits(&mut self, master: &NodeId, pong: PongNumber) -> bool {
        if self.clocks.of(master).is_silent(self.now(), self.node_timeout) {
            return false;
        }
        let number = self.links.outbound(master).unwrap_or(0);
        let Some(link) = self.links.get_mut(number) else { return true };
        // An earlier PONG may be older than the last move. Each PONG on a later connection is new.
        let is_missing = link.answered == 0 || (number, link.answered) < pong;
        link.is_awaited |= is_missing;
        is_missing
    }

    /// Wakes the waiting clients after a message on a connection on which one of them awaits a PONG.
    pub(crate) fn wake_asking_clients(&mut self, server: &mut Server<'_>, number: u64) {
        if self.links.get_mut(number).is_some_and(|link| std::mem::take(&mut link.is_awaited)) {
            server.wake_postponed();
        }
    }
}
