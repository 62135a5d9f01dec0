//! Heartbeats: what a node says about itself and about others.

use crate::config::Config;
use crate::effect::{Effect, Stamp, To};
use crate::input::{Dice, Receipt};
use crate::message::{Body, GossipEntry, Header, Heartbeat, Message};
use crate::protocol::manual_failover::ManualFailover;
use crate::protocol::step::{StepContext, mutation};
use crate::rules::Rules;
use crate::state::{NodeState, Peer};
use crate::types::address::Flags;
use crate::types::id::{NodeId, mix64};

/// The greatest number of nodes in a table. Further nodes are not learned. Redis has no such limit,
/// and recommends at most 1000 nodes.
pub(crate) const MAX_NODES: usize = 16_384;

impl NodeState {
    /// Returns the header of a message that I send now (cluster.c `clusterBuildMessageHdr`,
    /// 7.0:2834). A replica with a known master sends the slots and the config epoch of that
    /// master.
    pub fn header(&self, config: &Config) -> Header {
        let me = self.myself();
        let about = me.master.filter(|_| me.is_replica()).and_then(|m| self.peer(&m)).unwrap_or(me);
        Header {
            sender: self.me,
            current_epoch: self.current_epoch,
            config_epoch: about.config_epoch,
            offset: me.offset,
            slots: about.slots.clone(),
            master: me.master.filter(|_| me.is_replica()),
            address: config.announce.clone(),
            flags: me
                .flags
                .set(Flags::MASTER_FAILED, self.saw_master_fail.contains(&self.me))
                .set(Flags::REPLACED_SLOTLESS, self.replaced_slotless && me.is_master())
                .set(super::publish::LIGHT_HEADER, config.rules.publish_has_light_header),
            state_ok: self.state_ok,
            paused: self.is_master() && self.manual != ManualFailover::None,
            force_ack: false,
        }
    }

    /// The nodes that the random part of a gossip section may name, without regard to its receiver
    /// (cluster.c `clusterSendPing`, 7.0:2925). Redis also leaves out nodes without slots to which
    /// it has no connection at the moment.
    #[cfg(feature = "check")]
    pub(crate) fn gossip_candidates(&self, rules: &Rules) -> impl Iterator<Item = NodeId> {
        self.peers.iter().filter(|p| self.nodes_to_name() > 0 && may_gossip(p, rules)).map(|p| p.id)
    }

    /// Returns how many nodes gossip can name: all but the sender and the receiver. Like Redis, it
    /// also subtracts a receiver that the sender does not know yet. So a node that knows one other
    /// node names no node, whoever the receiver is.
    fn nodes_to_name(&self) -> usize {
        self.peers.len().saturating_sub(2)
    }

    /// The entries at the end of every gossip section. They name the nodes that I suspect.
    pub fn gossip_pfail(&self, rules: &Rules) -> impl Iterator<Item = GossipEntry> {
        self.scratch.shortcuts.suspects(&self.peers).filter(|p| p.owes_answers(rules)).map(entry)
    }

    /// The entry that names this node, if it is in the table.
    pub(crate) fn gossip_entry(&self, id: &NodeId) -> Option<GossipEntry> {
        self.peer(id).map(entry)
    }

    /// Builds a PING, PONG or MEET from the current state.
    pub(crate) fn heartbeat(
        &self,
        kind: Heartbeat,
        to: Option<NodeId>,
        dice: Dice,
        config: &Config,
    ) -> Box<Message> {
        let mut gossip = self.random_gossip(to, dice, config);
        gossip.extend(self.gossip_pfail(&config.rules));
        gossip.extend(self.extensions_for(to, &config.rules).entries());
        let body = Body::Heartbeat { kind, gossip, hostname: config.hostname.clone() };
        Box::new(Message { header: self.header(config), body })
    }

    /// Returns the entries of the random part of a gossip section: up to max(3, N/10) of N nodes.
    /// It makes at most three times as many random picks.
    ///
    /// - **Source**: `clusterSendPing` (7.0:2925)
    /// - **Switches**: `gossip_excludes_receiver`
    /// - **Worlds**: `gossip-forget-late`, `gossip-2-newer`
    fn random_gossip(&self, to: Option<NodeId>, dice: Dice, config: &Config) -> Vec<GossipEntry> {
        let Dice::Roll(bits) = dice else { return Vec::new() };
        let seed = (bits as u64) ^ mix64((bits >> 64) as u64);
        let nodes = self.peers.len();
        let mut fresh = self.nodes_to_name();
        let wanted = (nodes / 10).max(3).min(fresh);
        let mut taken: Vec<usize> = Vec::with_capacity(wanted);
        let draw = |n: usize| {
            let random = seed.wrapping_add((n as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
            (mix64(random) % nodes as u64) as usize
        };
        self.scratch.shortcuts.preload_drawn(&self.peers, (1..=wanted + wanted / 16).map(draw));
        for i in (1..=3 * wanted).map(draw) {
            if fresh == 0 || taken.len() == wanted {
                break;
            }
            let p = &self.peers[i];
            let skipped = config.rules.gossip_excludes_receiver && to == Some(p.id);
            if p.id == self.me || p.is_pfail() || skipped {
                continue;
            }
            if !may_gossip(p, &config.rules) {
                fresh -= 1;
                continue;
            }
            if !taken.contains(&i) {
                taken.push(i);
                fresh -= 1;
            }
        }
        // Room for a few further entries saves a copy of the section.
        let mut entries = Vec::with_capacity(taken.len() + 4);
        entries.extend(taken.into_iter().map(|i| entry(&self.peers[i])));
        entries
    }

    /// Sends the first message on my new connection to a peer: a MEET if the peer is to learn of
    /// me, else a PING.
    ///
    /// - **Source**: `clusterLinkConnectHandler` (7.0:2673)
    /// - **Switches**: `meet_once`
    /// - **Worlds**: `gossip-2-reset`, `hardened-meet`, `mixed-meet-first`
    pub(crate) fn link_up(&mut self, peer: &NodeId, dice: Dice, cx: &mut StepContext<'_>) {
        let Some(i) = self.index(peer).filter(|&i| self.peers[i].id != self.me) else { return };
        let meet = self.peers[i].flags.any(Flags::MEET);
        let kind = if meet { Heartbeat::Meet } else { Heartbeat::Ping };
        let message = self.heartbeat(kind, Some(*peer), dice, cx.config);
        cx.out.push(Effect::Send { to: To::Outbound(*peer), message });
        if meet && cx.config.rules.meet_once {
            let p = self.peer_at(i);
            p.flags = p.flags.without(Flags::MEET);
        }
    }

    /// Sends a PING to a peer, because its turn has come. A node in handshake gets none: it only
    /// gets the first message on a connection.
    pub(crate) fn heartbeat_due(&mut self, to: &NodeId, dice: Dice, cx: &mut StepContext<'_>) {
        let exempt = Flags::MYSELF.with(Flags::HANDSHAKE).with(Flags::NOADDR);
        if self.peer(to).is_some_and(|p| !p.flags.any(exempt)) {
            self.scratch.shortcuts.list_suspects(&self.peers);
            let message = self.heartbeat(Heartbeat::Ping, Some(*to), dice, cx.config);
            cx.out.push(Effect::Send { to: To::Outbound(*to), message });
            self.ask_again_to_stop_writes(to, cx);
        }
    }

    /// Sends a PONG that answers no PING to every node with a connection (cluster.c
    /// `clusterBroadcastPong`).
    pub(crate) fn broadcast_pong(&self, dice: Dice, cx: &mut StepContext<'_>) {
        let others = self.peers.iter().filter(|p| p.id != self.me && !p.in_handshake());
        for (n, p) in others.enumerate() {
            let dice = match dice {
                Dice::Roll(bits) => Dice::Roll(bits.wrapping_add(n as u128)),
                Dice::Least => Dice::Least,
            };
            let message = self.heartbeat(Heartbeat::Pong, Some(p.id), dice, cx.config);
            cx.out.push(Effect::Send { to: To::Outbound(p.id), message });
        }
    }

    /// Reads what a heartbeat says about other nodes (cluster.c `clusterProcessGossipSection`,
    /// 7.0:1653). `sender` is `None` for an unknown node, from which only PONG times and addresses
    /// are accepted.
    pub(crate) fn gossip(
        &mut self,
        sender: Option<NodeId>,
        entries: &[GossipEntry],
        receipt: &Receipt,
        cx: &mut StepContext<'_>,
    ) {
        self.scratch.shortcuts.preload_named(&self.peers, entries);
        let mut counted = self.reporter(sender, &cx.config.rules);
        for (n, e) in entries.iter().enumerate() {
            let news = receipt.pong_news.get(n).copied().unwrap_or(false);
            match self.index(&e.node) {
                Some(i) => self.gossip_of_known(i, e, (sender, counted), news, cx),
                None => {
                    self.gossip_of_unknown(e, sender, cx);
                    counted = self.reporter(sender, &cx.config.rules);
                }
            }
        }
    }

    /// Returns the sender of a heartbeat, if its failure reports count.
    fn reporter(&self, sender: Option<NodeId>, rules: &Rules) -> Option<NodeId> {
        let master = sender.and_then(|s| self.peer(&s)).filter(|s| s.is_master());
        master.filter(|s| rules.slotless_masters_report || s.is_voting()).map(|s| s.id)
    }

    /// Reads what a heartbeat says about a node that I know: a failure report, a time at which it
    /// answered, or a new address.
    ///
    /// - **Source**: `clusterProcessGossipSection` (7.0:1653)
    /// - **Switches**: `gossip_ignores_myself`, `slotless_masters_report`, `any_gossip_recounts`
    /// - **Worlds**: `fd-slotless`, `hardened-slotless`, `gossip-2-newer`, `valkey-fd-3-pause`
    /// - **Seeded faults**: `ReplicasReport` (S31)
    fn gossip_of_known(
        &mut self,
        i: usize,
        e: &GossipEntry,
        (sender, counted): (Option<NodeId>, Option<NodeId>),
        news: bool,
        cx: &mut StepContext<'_>,
    ) {
        let down = Flags::PFAIL.with(Flags::FAIL);
        let rules = cx.config.rules;
        let myself = e.node == self.me;
        let counted = counted.or(sender.filter(|_| mutation!(cx.config, ReplicasReport)));
        if myself && rules.gossip_ignores_myself {
            return;
        }
        if let Some(reporter) = counted.or(sender.filter(|_| rules.any_gossip_recounts)).filter(|_| !myself) {
            if e.flags.any(down) && counted.is_some() {
                self.add_report(i, reporter, cx);
            } else if e.flags.any(down) {
                self.mark_failing_if_needed(i, cx);
            } else if !self.peers[i].reports.is_empty() && self.remove_report(&e.node, &reporter) {
                cx.out.push(Effect::Cancel(crate::input::Timer::ReportExpires { subject: e.node, reporter }));
            }
        }
        let p = &self.peers[i];
        if !e.flags.any(down) && news && p.reports.is_empty() {
            cx.out.push(Effect::Stamp { node: e.node, stamp: Stamp::PongAdopted(e.pong_received) });
        }
        let a = &e.address;
        let moved = || p.address.ip != a.ip || p.address.port != a.port || p.address.cport != a.cport;
        if p.flags.any(down) && !e.flags.any(down.with(Flags::NOADDR)) && moved() {
            cx.out.push(Effect::Disconnect(e.node));
            let p = self.peer_at(i);
            p.address = a.clone();
            p.flags = p.flags.without(Flags::NOADDR);
            self.routes_changed();
        }
    }

    /// Adds a node that I do not know to the table, if a known node names it. The entry takes over
    /// the flags in the gossip, except *myself*, *handshake* and *meet*.
    ///
    /// - **Source**: `clusterProcessGossipSection` (7.0:1653)
    /// - **Worlds**: `gossip-3-chain`, `gossip-forget-late`, `gossip-recycled`
    /// - **Seeded faults**: `GossipMeetsUnknown` (S13)
    fn gossip_of_unknown(&mut self, e: &GossipEntry, sender: Option<NodeId>, cx: &mut StepContext<'_>) {
        let refused = e.flags.any(Flags::NOADDR) || self.blacklist.contains(&e.node);
        if sender.is_none() || refused || self.peers.len() >= MAX_NODES {
            return;
        }
        if mutation!(cx.config, GossipMeetsUnknown) {
            if !self.peers.iter().any(|p| p.in_handshake() && p.address == e.address) {
                self.start_handshake(e.address.clone(), Flags::MEET, Dice::Least, cx);
            }
            return;
        }
        let flags = e.flags.without(Flags::MYSELF.with(Flags::HANDSHAKE).with(Flags::MEET));
        self.insert_peer(Peer::new(e.node, e.address.clone(), flags, cx.config.slots));
    }
}

/// Whether the random part of a gossip section may name a peer. Of a peer without an address there
/// is nothing to tell, except that it has failed.
fn may_gossip(p: &Peer, rules: &Rules) -> bool {
    p.owes_answers(rules) && !p.is_pfail() && (!p.no_address() || p.is_fail())
}

fn entry(p: &Peer) -> GossipEntry {
    GossipEntry { node: p.id, address: p.address.clone(), flags: p.flags, ping_sent: 0, pong_received: 0 }
}
