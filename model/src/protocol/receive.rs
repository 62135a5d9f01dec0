//! Handles a received packet, in the order of cluster.c `clusterProcessPacket` (7.0:2120).

use crate::effect::{Effect, Stamp, To};
use crate::input::{Arrival, Delay, Dice, Link, Timer};
use crate::message::{Body, GossipEntry, Header, Heartbeat, Message};
use crate::note::Note;
use crate::protocol::extensions::Extensions;
use crate::protocol::gossip::MAX_NODES;
use crate::protocol::invitation::invited;
use crate::protocol::publish::is_light;
use crate::protocol::step::{StepContext, mutation};
use crate::rules::Rules;
use crate::state::{NodeState, Peer};
use crate::types::address::{Address, Flags};
use crate::types::id::NodeId;

/// The parts of a heartbeat that has just arrived.
struct Beat<'a> {
    kind: Heartbeat,
    header: &'a Header,
    gossip: &'a [GossipEntry],
    extensions: Extensions,
    hostname: &'a Option<Box<str>>,
    arrival: Arrival<'a>,
}

impl NodeState {
    pub(crate) fn receive(
        &mut self,
        link: Link,
        message: &Message,
        arrival: Arrival<'_>,
        cx: &mut StepContext<'_>,
    ) {
        let header = &message.header;
        if self.refuses_second_node(link, message, arrival, cx) {
            return;
        }
        let sender = self.sender_of(link, header, cx);
        if header.sender == self.me {
            cx.out.push(Effect::Log(Note::OwnName));
        }
        if let Some(id) = sender.filter(|_| !is_light(message, &cx.config.rules)) {
            let brings_slots = matches!(message.body, Body::Heartbeat { .. });
            self.note_lower_epoch(link, id, header, cx);
            self.header_of_known(&id, header, brings_slots, cx);
            self.refuse_offset_ahead(id, header, cx);
            self.master_stopped(&id, header);
        }
        match &message.body {
            Body::Heartbeat { kind, gossip, hostname } => {
                let (gossip, extensions) = Extensions::split(gossip);
                let beat = Beat { kind: *kind, header, gossip, extensions, hostname, arrival };
                self.heartbeat_arrived(link, sender, &beat, cx);
            }
            _ if sender.is_none() => {}
            Body::Fail(subject) => self.fail_message(sender, subject, cx),
            Body::Update { node, config_epoch, slots } => {
                self.update_message(node, *config_epoch, slots, arrival, cx);
            }
            Body::Publish { sharded, channel, message } => cx.out.push(Effect::Deliver {
                sharded: *sharded,
                channel: channel.clone(),
                message: message.clone(),
            }),
            Body::AuthRequest => {
                if let Some(candidate) = sender {
                    self.vote_asked(&candidate, header, cx);
                }
            }
            Body::AuthAck => {
                if let Some(voter) = sender {
                    self.vote_came(&voter, header, cx);
                }
            }
            Body::ManualFailoverStart => {
                if let Some(replica) = sender {
                    self.failover_asked(&replica, cx);
                }
            }
            // Of module messages and unknown types only the header is used.
            Body::Module { .. } | Body::Other(_) => {}
        }
    }

    /// Drops a message that has a known name, and comes on a new connection from another address,
    /// while the owner of the name still answers. A node has one connection to me, so this is a second
    /// node with a copy of its nodes.conf. It gets no answer, finds itself in the minority, and stops
    /// serving clients.
    ///
    /// The owner may have moved from a machine that could not close its connections. So I send it a
    /// PING, and let the other node connect again when the answer is due. Without an answer, the new
    /// address counts then.
    fn refuses_second_node(
        &mut self,
        link: Link,
        message: &Message,
        arrival: Arrival<'_>,
        cx: &mut StepContext<'_>,
    ) -> bool {
        let node = message.header.sender;
        let may_be = link == Link::Inbound(None) && arrival.receipt.name_is_in_use && node != self.me;
        let Some(owner) = self.peer(&node).filter(|_| may_be) else { return false };
        let second = sender_address(&message.header, arrival);
        if (&second.ip, second.cport) == (&owner.address.ip, owner.address.cport) {
            return false;
        }
        // Each connection begins with a PING. Other messages could flood the log.
        if matches!(message.body, Body::Heartbeat { kind: Heartbeat::Ping | Heartbeat::Meet, .. }) {
            cx.out.push(Effect::Log(Note::SecondNode(node, second)));
            self.heartbeat_due(&node, arrival.dice, cx);
            cx.out.push(Effect::Refuse);
        }
        true
    }

    /// Returns the known node that sent a message. By the rules of Redis 7.0 it is the node that
    /// the connection belongs to, whatever name the header carries. If the connection belongs to
    /// none, it is the node with that name, and the connection belongs to it from then on. It is
    /// never this node itself, unlike in Redis: see the rule `own_heartbeat`.
    ///
    /// - **Source**: `getNodeFromLinkAndMsg` (7.0:2091)
    /// - **Switches**: `link_names_sender`
    /// - **Worlds**: `gossip-moved`, `hardened-moved`
    fn sender_of(&self, link: Link, header: &Header, cx: &mut StepContext<'_>) -> Option<NodeId> {
        let speaker = self.speaker(link, &header.sender, &cx.config.rules);
        if let (Link::Inbound(tied), Some(id)) = (link, speaker)
            && tied != Some(id)
        {
            cx.out.push(Effect::TieInbound(id));
        }
        speaker
    }

    /// Returns the known node that counts as the sender of a message on `link`, if there is one.
    /// `sender` is the name in the header of the message.
    pub fn speaker(&self, link: Link, sender: &NodeId, rules: &Rules) -> Option<NodeId> {
        let known = |id: &NodeId| self.peer(id).is_some_and(|p| !p.in_handshake() && *id != self.me);
        let tied = match link {
            _ if !rules.link_names_sender => None,
            Link::Outbound(peer) => Some(peer),
            Link::Inbound(tied) => tied,
        };
        tied.filter(known).or(Some(*sender).filter(known))
    }

    /// Takes epochs and the replication offset from the header of any message of a known sender.
    ///
    /// - **Source**: `clusterProcessPacket` (7.0:2221)
    /// - **Switches**: `replica_header_raises_epoch`, `any_message_raises_epoch`
    /// - **Worlds**: `migration-new-epoch`, `hardened-new-epoch`, `failover-old-master-dies`,
    ///   `failover-chain-valkey`
    /// - **Seeded faults**: `EpochGoesBack` (S4)
    fn header_of_known(
        &mut self,
        sender: &NodeId,
        header: &Header,
        brings_slots: bool,
        cx: &mut StepContext<'_>,
    ) {
        self.read_failed_master(sender, header, &cx.config.rules);
        self.current_epoch = self.current_epoch.max(header.current_epoch);
        let rules = &cx.config.rules;
        let believed = (rules.replica_header_raises_epoch || header.master.is_none())
            && (rules.any_message_raises_epoch || brings_slots);
        let Some(at) = self.index(sender) else { return };
        self.set_offset(at, header.offset);
        let peer = &self.peers[at];
        let newer = header.config_epoch > peer.config_epoch;
        let backwards = header.config_epoch < peer.config_epoch && mutation!(cx.config, EpochGoesBack);
        if believed && (newer || backwards) {
            self.peer_at(at).config_epoch = header.config_epoch;
            self.report_is_older(sender);
            self.yield_to_epoch(header.config_epoch, cx);
            self.save_fsync();
        }
    }

    /// Logs that a master with slots has a lower config epoch than before. On a connection that is
    /// not new this is normal, because a message on the other connection may have overtaken this one.
    fn note_lower_epoch(&self, link: Link, node: NodeId, header: &Header, cx: &mut StepContext<'_>) {
        let master = self.peer(&node).filter(|p| link == Link::Inbound(None) && p.is_voting());
        if let Some(known) = master.map(|p| p.config_epoch).filter(|known| *known > header.config_epoch) {
            cx.out.push(Effect::Log(Note::EpochWentBack { node, epoch: header.config_epoch, known }));
        }
    }

    /// Whether a header says that its sender is my replica, and has more of my data than I have
    /// written. The shell gives me my exact offset before such a message.
    pub fn is_ahead_of_me(&self, header: &Header) -> bool {
        self.is_master() && header.master == Some(self.me) && header.offset > self.myself().offset
    }

    /// Records no offset for a replica that is ahead of me. It lies, or its data is of another
    /// history. So CLUSTER SLOTS sends no client there. My other replicas cannot know that the offset
    /// is false, so I tell them. Otherwise they would let this replica go first in an election.
    fn refuse_offset_ahead(&mut self, replica: NodeId, header: &Header, cx: &mut StepContext<'_>) {
        let own = self.myself().offset;
        if !self.is_ahead_of_me(header) {
            if self.is_master() && self.false_offsets.remove(&replica).is_some() {
                self.own_slots_changed(cx);
            }
            return;
        }
        if let Some(peer) = self.peer_mut(&replica) {
            peer.offset = 0;
        }
        cx.out.push(Effect::Log(Note::OffsetAhead { replica, offset: header.offset, own }));
        if !self.is_false_offset(&replica, header.offset) {
            self.false_offsets.insert(replica, header.offset);
            self.own_slots_changed(cx);
        }
    }

    /// Whether the master of my shard has refused this offset of a replica, or a lower one. That no
    /// longer counts once my own data has reached the refused offset.
    pub(crate) fn is_false_offset(&self, replica: &NodeId, offset: u64) -> bool {
        self.false_offsets
            .get(replica)
            .is_some_and(|&refused| self.myself().offset < refused && refused <= offset)
    }

    fn heartbeat_arrived(
        &mut self,
        link: Link,
        sender: Option<NodeId>,
        beat: &Beat<'_>,
        cx: &mut StepContext<'_>,
    ) {
        if beat.kind != Heartbeat::Pong {
            self.learn_own_ip(beat, cx);
            if sender.is_none() && beat.header.sender != self.me && self.counts_as_meet(beat, cx) {
                self.meet_from_stranger(beat, cx);
            }
            self.scratch.shortcuts.list_suspects(&self.peers);
            let message = self.heartbeat(Heartbeat::Pong, sender, beat.arrival.dice, cx.config);
            cx.out.push(Effect::Send { to: To::SameLink, message });
        }
        let mut peer = None;
        if let Link::Outbound(to) = link {
            match self.who_answers(to, sender, beat, cx) {
                Some(id) => peer = Some(id),
                None => return,
            }
        }
        if let Some(id) = sender {
            let nofailover = beat.header.flags.any(Flags::NOFAILOVER);
            if let Some(at) =
                self.index(&id).filter(|&at| self.peers[at].flags.any(Flags::NOFAILOVER) != nofailover)
            {
                let p = self.peer_at(at);
                p.flags = p.flags.set(Flags::NOFAILOVER, nofailover);
            }
            if beat.kind == Heartbeat::Ping && self.address_changed(&id, link, beat, cx) {
                self.save_update();
            }
        }
        if let (Heartbeat::Pong, Some(i)) = (beat.kind, peer.and_then(|p| self.index(&p))) {
            cx.out.push(Effect::Stamp { node: self.peers[i].id, stamp: Stamp::PongReceived });
            self.pong_clears_failure(i, beat.arrival.receipt.fail_expired, cx);
        }
        if let Some(id) = sender
            && self.claims_of_known(id, beat.header, beat.arrival, cx)
        {
            self.gossip(Some(id), beat.gossip, beat.arrival.receipt, cx);
            self.learn_hostname(&id, beat.hostname);
            self.read_extensions(&id, &beat.extensions, cx);
        }
        if let (Heartbeat::Pong, Some(id)) = (beat.kind, sender) {
            self.view_hears_pong(id);
        }
        if sender.is_none() && beat.header.sender == self.me {
            self.own_heartbeat(beat.header, cx);
        }
    }

    /// Takes the role in a heartbeat of my own, which a wrong address of a peer has led back to me. So
    /// an old one makes a replaced master a master again, without slots.
    ///
    /// - **Source**: `clusterProcessPacket` (7.0:2402)
    /// - **Switches**: `own_heartbeat_sets_role`, `demotion_ends_replication`
    /// - **Worlds**: `valkey-own-ping`
    fn own_heartbeat(&mut self, header: &Header, cx: &mut StepContext<'_>) {
        if !cx.config.rules.own_heartbeat_sets_role {
            return;
        }
        if header.master.is_none() {
            self.message_promotes(self.my_index(), cx);
        } else {
            self.sender_role(self.my_index(), header, cx);
        }
    }

    /// Whether the heartbeat of an unknown node is a MEET, or an invitation that I accept.
    fn counts_as_meet(&mut self, beat: &Beat<'_>, cx: &StepContext<'_>) -> bool {
        beat.kind == Heartbeat::Meet
            || invited(beat.kind, beat.gossip) == Some(self.me)
                && self.accepts_invitation(beat.header, &sender_address(beat.header, beat.arrival), cx)
    }

    /// Reads the role, the slots and the config epoch in a heartbeat of a known sender. Returns
    /// whether the rest of the heartbeat is read too.
    ///
    /// - **Source**: `clusterProcessPacket` (7.0:2402)
    /// - **Switches**: `old_headers_move_slots`, `update_answers_replicas`, `promotion_is_a_claim`
    /// - **Worlds**: `migration-stale-header`, `hardened-stale-header`, `failover-chain-valkey`,
    ///   `valkey-empty-shard`
    fn claims_of_known(
        &mut self,
        id: NodeId,
        header: &Header,
        arrival: Arrival<'_>,
        cx: &mut StepContext<'_>,
    ) -> bool {
        let Some(sender) = self.index(&id) else { return true };
        let followed = self.peers[sender].master;
        let is_promoted = self.peers[sender].is_replica() && header.master.is_none();
        if !self.sender_role(sender, header, cx) {
            return false;
        }
        self.replaces_source(sender, followed, arrival.receipt, cx);
        let p = &self.peers[sender];
        let recorded = if p.is_master() { Some(p) } else { p.master.and_then(|m| self.peer(&m)) };
        let dirty = recorded.is_some_and(|r| r.slots != header.slots)
            || is_promoted && cx.config.rules.promotion_is_a_claim;
        let is_master = p.is_master();
        let is_old = header.config_epoch < p.config_epoch && !cx.config.rules.old_headers_move_slots;
        if dirty && is_master && !is_old {
            self.claim(id, header.config_epoch, &header.slots, arrival, cx);
        }
        self.note_missing_claims(id, header, &cx.config.rules);
        if dirty && (is_master || cx.config.rules.update_answers_replicas) {
            self.answer_outdated_claim(id, header, cx);
        }
        if dirty {
            self.tell_masters_slots(id, header, cx);
        }
        if cx.config.rules.any_heartbeat_moves_replicas {
            self.leave_demoted_master(cx);
        }
        self.follow_slotless_failover(id, followed, header, cx);
        self.shorten_empty_chain(cx);
        self.break_empty_circle(cx);
        if header.config_epoch == self.myself().config_epoch
            && let Some(sender) = self.index(&id)
        {
            self.resolve_collision(sender, cx);
        }
        true
    }

    /// Takes over the address at which the sender has reached me. This happens on a MEET, or while
    /// I know no address of mine, unless one is configured.
    fn learn_own_ip(&mut self, beat: &Beat<'_>, cx: &StepContext<'_>) {
        let wanted = beat.kind == Heartbeat::Meet || self.myself().address.ip.is_empty();
        let ip = &beat.arrival.receipt.local_ip;
        if wanted && cx.config.announce.ip.is_empty() && self.myself().address.ip != *ip && !ip.is_empty() {
            self.myself_mut().address.ip.clone_from(ip);
            self.routes_changed();
            self.save();
        }
    }

    /// Begins a handshake with an unknown node that has sent a MEET. Its gossip can only refresh
    /// what I know, unless `meet_introduces_nodes` is on. Redis has no limit on the number of such nodes.
    ///
    /// - **Source**: `clusterProcessPacket` (7.0:2280)
    /// - **Switches**: `meet_introduces_nodes`
    /// - **Worlds**: `gossip-2`, `meet-from-centre`, `valkey-forgotten-returns`
    fn meet_from_stranger(&mut self, beat: &Beat<'_>, cx: &mut StepContext<'_>) {
        if self.peers.len() < MAX_NODES {
            self.start_handshake(
                sender_address(beat.header, beat.arrival),
                Flags::NONE,
                beat.arrival.dice,
                cx,
            );
            self.save();
        }
        let introducer = cx.config.rules.meet_introduces_nodes.then_some(beat.header.sender);
        self.gossip(introducer, beat.gossip, beat.arrival.receipt, cx);
    }

    pub(crate) fn start_handshake(
        &mut self,
        address: Address,
        extra: Flags,
        dice: Dice,
        cx: &mut StepContext<'_>,
    ) {
        let id = self.fresh_name(dice);
        self.insert_peer(Peer::new(id, address, Flags::HANDSHAKE.with(extra), cx.config.slots));
        self.arm(Timer::HandshakeExpires(id), Delay::Handshake, cx.out);
    }

    /// Finds out which node has sent a heartbeat on my own connection to `to`. If `to` is in
    /// handshake, it now gets its real name. If it is an established node and the header has
    /// another name, the recorded address of `to` was wrong. Returns the peer that the connection
    /// belongs to, or `None` if the packet is to be dropped.
    ///
    /// - **Source**: `clusterProcessPacket` (7.0:2314)
    /// - **Worlds**: `gossip-2`, `gossip-recycled`, `gossip-moved`
    /// - **Seeded faults**: `AcceptsForeignName` (S13)
    fn who_answers(
        &mut self,
        to: NodeId,
        sender: Option<NodeId>,
        beat: &Beat<'_>,
        cx: &mut StepContext<'_>,
    ) -> Option<NodeId> {
        let name = beat.header.sender;
        let i = self.index(&to)?;
        if !self.peers[i].in_handshake() {
            if name == to {
                return Some(to);
            }
            if mutation!(cx.config, AcceptsForeignName) {
                self.rename_peer(&to, name, cx.out);
                return Some(name);
            }
            let p = self.peer_at(i);
            p.flags = p.flags.with(Flags::NOADDR);
            p.address = Address::default();
            cx.out.push(Effect::Disconnect(to));
            self.routes_changed();
            self.save();
            self.lost_its_address(i, cx);
            return None;
        }
        if sender.is_some() || name == self.me {
            if let Some(id) = sender
                && self.address_changed(&id, Link::Outbound(to), beat, cx)
            {
                self.save_update();
            }
            self.remove_peer(&to, cx.out);
            return None;
        }
        self.rename_peer(&to, name, cx.out);
        let role = Flags(beat.header.flags.0 & Flags::MASTER.with(Flags::REPLICA).0);
        let p = self.peer_mut(&name)?;
        p.flags = p.flags.without(Flags::HANDSHAKE.with(Flags::MEET)).with(role);
        self.save();
        Some(name)
    }

    /// Takes over the new address of a known node, if it speaks from another address than the
    /// recorded one. Returns whether the address has changed.
    ///
    /// - **Source**: `nodeUpdateAddressIfNeeded` (7.0:1796)
    /// - **Worlds**: `gossip-moved`, `hardened-moved`
    fn address_changed(
        &mut self,
        id: &NodeId,
        link: Link,
        beat: &Beat<'_>,
        cx: &mut StepContext<'_>,
    ) -> bool {
        let address = sender_address(beat.header, beat.arrival);
        let Some(i) = self.index(id).filter(|_| link != Link::Outbound(*id)) else { return false };
        if self.peers[i].address == address {
            return false;
        }
        cx.out.push(Effect::Log(Note::AddressChanged(*id, address.clone())));
        let p = self.peer_at(i);
        p.address = address;
        p.flags = p.flags.without(Flags::NOADDR);
        cx.out.push(Effect::Disconnect(*id));
        self.routes_changed();
        if self.myself().is_replica() && self.myself().master == Some(*id) {
            cx.out.push(Effect::Replicate(Some(*id)));
        }
        true
    }

    /// Takes over the hostname in a packet. A packet without a hostname clears the recorded one.
    fn learn_hostname(&mut self, id: &NodeId, hostname: &Option<Box<str>>) {
        if self.peer(id).is_some_and(|p| p.hostname != *hostname) {
            if let Some(p) = self.peer_mut(id) {
                p.hostname.clone_from(hostname);
            }
            self.routes_changed();
        }
    }
}

/// Returns the address of the sender: the announced one, or else that of the connection.
fn sender_address(header: &Header, arrival: Arrival<'_>) -> Address {
    let announced = &header.address;
    let ip = if announced.ip.is_empty() { &arrival.receipt.from_ip } else { &announced.ip };
    Address { ip: ip.clone(), ..announced.clone() }
}
