//! Turns the frames and the connections of the bus into inputs of the core, and its messages into frames.

use slotproof_model::{Body, Input, Link, Message, NodeId, Receipt, To, wire};

use super::clocks::Millis;
use crate::cluster::{Cluster, handover, splits};
use crate::disk::note_sent;
use crate::engine::Server;
use crate::trace::{Event, frame_hash};

impl Cluster {
    pub(in crate::cluster) fn send(&mut self, to: To, mut message: Message, link: Option<u64>) {
        let number = match to {
            To::SameLink => link,
            To::Outbound(id) => self.links.outbound(&id),
        };
        let Some(number) = number.filter(|&n| self.links.get(n).is_some()) else {
            return self.traced(|t| t.write(Event::Unsent));
        };
        let mut stamps = Vec::new();
        let mut pings = false;
        if let Body::Heartbeat { kind, gossip, .. } = &mut message.body {
            for entry in gossip {
                self.clocks.of(&entry.node).fill_in(entry);
                stamps.push((entry.ping_sent, entry.pong_received));
            }
            pings = *kind == slotproof_model::Heartbeat::Ping;
            if let Some(link) =
                self.links.get_mut(number).filter(|_| *kind != slotproof_model::Heartbeat::Pong)
            {
                link.unanswered = link.unanswered.saturating_add(1);
            }
        }
        let mut bytes = wire::encode(&message);
        let frame = if self.trace.is_on() { frame_hash(&bytes) } else { 0 };
        note_sent(&bytes);
        self.add_report(number, &mut bytes);
        if !self.links.send(number, bytes, self.link_limit) {
            return self.traced(|t| t.write(Event::Unsent));
        }
        self.traced(|t| t.write(Event::Sent { link: number, frame, stamps }));
        if let Some(count) = self.statistics.sent.get_mut(usize::from(message.type_number())) {
            *count += 1;
        }
        if let (true, To::Outbound(id)) = (pings, to) {
            let now = self.now();
            self.clocks.at(id).await_pong(now);
        }
    }

    /// Handles a frame that has arrived. Returns whether its connection is still open.
    pub(in crate::cluster) fn frame(&mut self, server: &mut Server<'_>, number: u64, bytes: &[u8]) -> bool {
        self.begin_turn(server);
        if let Some(kind) = wire::packet_type(bytes)
            && let Some(count) = self.statistics.received.get_mut(usize::from(kind))
        {
            *count += 1;
        }
        let heard = self.hear_report(number, bytes);
        if server.control.dropped_packets.is_some()
            && server.control.dropped_packets == wire::packet_type(bytes)
        {
            return true;
        }
        let mut message = match wire::decode(bytes) {
            Ok(message) => message,
            Err(e) => {
                if !e.is_silent() {
                    self.log.warning(&format!("Bad packet on the cluster bus, dropped: {e}"));
                }
                return true;
            }
        };
        if let Some(piece) = splits::piece_in(&message.body) {
            let Some((at, _)) = self.receipt(number, &message) else { return false };
            if self.is_from(at, message.header.sender) {
                self.read_piece(server, message.header.sender, piece);
            }
            return self.links.get(number).is_some();
        }
        if let Some(call) = handover::call_in(&message) {
            let Some((at, _)) = self.receipt(number, &message) else { return false };
            self.receive_call(server, (number, at), (message.header.sender, bytes), call);
            return self.links.get(number).is_some();
        }
        wire::drop_foreign_flags(&mut message);
        if self.defers_failover(server, &message) {
            return true;
        }
        self.prepare_manual_failover(server, &message);
        // A vote must not elect a replica that has dropped its data since the last cron.
        if self.core.is_ahead_of_me(&message.header) || matches!(message.body, Body::AuthAck) {
            self.report_replication(server);
        }
        let Some((at, receipt)) = self.receipt(number, &message) else { return false };
        let speaker = self.core.speaker(at, &message.header.sender, &self.config.rules);
        let now = self.now();
        if let Some(id) = speaker {
            self.clocks.at(id).data_received = now;
        }
        if self.trace.is_on() {
            let (frame, from) = (frame_hash(&wire::without_greeting(bytes)), message.header.sender);
            self.traced(|t| t.write(Event::Received { link: number, from, frame }));
        }
        self.count_pong(number, &message);
        let dice = self.roll();
        self.input(
            server,
            Input::Receive { link: at, message: Box::new(message), receipt, dice },
            Some(number),
        );
        self.judge_waking(server);
        self.wake_asking_clients(server, number);
        let Some(link) = self.links.get(number) else { return false };
        // The core ties no connection of a second node to the name that it uses.
        if let Some(peer) = speaker.filter(|id| link.peer == Some(*id)) {
            self.keep_report(server, number, peer, heard);
        }
        true
    }

    /// Returns where a message has arrived, and what the clocks say about it. Returns `None` if its
    /// connection is closed.
    pub(super) fn receipt(&self, number: u64, message: &Message) -> Option<(Link, Receipt)> {
        let now = self.now();
        let link = self.links.get(number)?;
        let at = match (link.outbound, link.peer) {
            (true, Some(id)) => Link::Outbound(id),
            (_, peer) => Link::Inbound(peer),
        };
        let speaker = self.core.speaker(at, &message.header.sender, &self.config.rules);
        let pong_news = match &message.body {
            Body::Heartbeat { gossip, .. } => {
                gossip.iter().map(|e| self.clocks.of(&e.node).pong_is_news(e, now)).collect()
            }
            _ => Vec::new(),
        };
        let claimer = message.tells_slots_of(speaker);
        let its_master = claimer.and_then(|id| self.core.peer(&id)?.master);
        let clock = |id: Option<NodeId>| id.map(|id| self.clocks.of(&id)).unwrap_or_default();
        let receipt = Receipt {
            from_ip: link.from_ip.clone(),
            local_ip: link.local_ip.clone(),
            fail_expired: clock(speaker).fail_expired(now, self.node_timeout),
            import_is_old: clock(claimer).import_is_old(&clock(its_master), now, self.node_timeout),
            name_is_in_use: self.is_in_use(&message.header.sender, now),
            pong_news,
        };
        Some((at, receipt))
    }

    /// Whether both connections with a node are open, and it answers.
    fn is_in_use(&self, id: &NodeId, now: Millis) -> bool {
        let answers = self.clocks.of(id).answers(now, self.node_timeout);
        answers && self.links.inbound(id).is_some() && self.links.outbound(id).is_some()
    }

    /// Handles that a connection to a peer has been established.
    pub(in crate::cluster) fn link_up(&mut self, server: &mut Server<'_>, number: u64) {
        let Some(peer) = self.links.get(number).and_then(|l| l.peer) else { return };
        let dice = self.roll();
        self.input(server, Input::LinkUp { peer, dice }, Some(number));
    }

    /// Handles that a connection could not be opened, so no PING will be answered on it.
    pub(in crate::cluster) fn connect_failed(&mut self, number: u64, begun: bool) {
        let now = self.now();
        if self.config.rules.failed_connection_counts(begun)
            && let Some(peer) = self.links.get(number).and_then(|l| l.peer)
            && self.core.peer(&peer).is_some()
        {
            self.clocks.at(peer).await_pong(now);
        }
        self.links.close(number);
    }

    /// Whether a connection to a peer has to be opened.
    pub(in crate::cluster) fn lacks_link(&self, p: &slotproof_model::Peer) -> bool {
        p.id != self.core.me()
            && !p.no_address()
            && p.address.cport != 0
            && self.links.outbound(&p.id).is_none()
    }

    /// Returns the peers to which a connection has to be opened.
    pub(in crate::cluster) fn unlinked(&self) -> Vec<NodeId> {
        self.core.peers().iter().filter(|p| self.lacks_link(p)).map(|p| p.id).collect()
    }
}
