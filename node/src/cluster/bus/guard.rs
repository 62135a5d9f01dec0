//! Decides which frames of the bus reach the core of a node that has a password, or is in protected mode.
//!
//! - A connection that this node has opened is trusted. Its address comes from an operator, from
//!   nodes.conf or from a member.
//! - An accepted connection is trusted while it [proves](super::challenge) a key of this node.
//! - Any other frame needs the name of an *unproven member*: a peer that proves no key at the address at
//!   which this node has reached it. Redis, Valkey and earlier releases are such peers. If that address is
//!   localhost, the frame must come from there too.
//!
//! **So a stranger can't join, and can't speak in the name of a peer that proves a key.** Its frames wait
//! unread, because the proof or the answer of its sender may be on the way. To the protocol that is a slow
//! connection, which ends after the time of a handshake.
//!
//! Proofs and verdicts are renewed when the keys change. A peer with another password thus stays a member.

use std::collections::HashMap;

use slotproof_model::{
    Address, Body, Epoch, Flags, Header, Heartbeat, Message, NodeId, SLOTS, SlotSet, wire,
};

use super::challenge::{Exchange, MAX_KEYS, Nonce, Proof, new_nonce, prove, verify};
use super::channel::Channel;
use super::clocks::Millis;
use crate::cluster::Cluster;
use crate::config::key;
use crate::engine::{Control, is_localhost};

/// The least time between two warnings about refused connections.
const WARNING_GAP_MS: Millis = 10_000;
/// The least time for which a frame waits.
const MIN_WAIT_MS: Millis = 1000;
/// Where a frame has the name of its sender. Decoding would copy a published message.
const SENDER: std::ops::Range<usize> = 40..80;

/// What the node knows for all connections.
#[derive(Default)]
pub(crate) struct Guard {
    keys: Vec<Vec<u8>>,
    /// The unproven members, and whether each was reached at localhost.
    unproven: HashMap<NodeId, bool>,
    warned: Option<Millis>,
}

impl Guard {
    pub(crate) fn forget(&mut self, peer: &NodeId) {
        self.unproven.remove(peer);
    }
}

/// How far the challenge on one connection has come. Both ends keep this.
#[derive(Debug, Default)]
pub(crate) struct Standing {
    nonce: Option<Nonce>,
    /// The last proof that has arrived.
    proof: Option<Proof>,
    verdict: Option<bool>,
    /// The node that answers on an outbound connection.
    answerer: Option<NodeId>,
    /// Since when the next frame waits.
    waits_since: Option<Millis>,
}

impl Cluster {
    /// Whether the next frame of a connection has arrived, and may go to the core. It handles the frames
    /// of the challenge, also those behind a frame that waits.
    pub(super) fn lets_pass(&mut self, control: &Control, number: u64, channel: &Channel) -> bool {
        loop {
            let Some(link) = self.links.get(number) else { return false };
            let Some((is_exchange, sender)) = channel.peek(|it| (Exchange::is_in(it), sender_of(it))) else {
                return false;
            };
            if !is_exchange {
                if link.outbound || link.standing.verdict == Some(true) || !is_guarded(control, &link.from_ip)
                {
                    return self.set_waiting(number, false);
                }
                // A probe of an earlier release takes the first frame for its answer.
                if link.standing.nonce.is_none() && channel.peek(is_probe) == Some(true) {
                    channel.take(|_| ());
                    self.answer_probe_of_bus(number);
                    continue;
                }
                self.challenge(control, number);
                if sender.is_some_and(|id| self.may_speak_unproven(id, number)) {
                    return self.set_waiting(number, false);
                }
            }
            match channel.extract(Exchange::is_in) {
                Some(frame) => {
                    Exchange::decode(&frame).into_iter().for_each(|it| self.hear(control, number, it))
                }
                None => return self.set_waiting(number, true),
            }
        }
    }

    /// Whether a connection without a proof may use this name.
    fn may_speak_unproven(&self, name: NodeId, number: u64) -> bool {
        // Two nodes without a common key would both wait in their handshakes, although each has got
        // CLUSTER MEET. So the name in a challenge counts, unless it is that of a member.
        let being_met = || {
            let is_new = |id: &NodeId| self.core.peer(id).is_some_and(|peer| peer.in_handshake());
            let (_, link) = self.links.iter().find(|(_, it)| {
                (it.standing.verdict, it.standing.answerer) == (Some(false), Some(name))
                    && it.peer.as_ref().is_some_and(is_new)
            })?;
            self.core.peer(&name).is_none().then(|| is_local(&link.from_ip))
        };
        let was_local = self.guard.unproven.get(&name).copied().or_else(being_met);
        was_local.zip(self.links.get(number)).is_some_and(|(was, link)| !was || is_local(&link.from_ip))
    }

    /// Notes whether a frame waits. Returns whether it passes.
    fn set_waiting(&mut self, number: u64, waits: bool) -> bool {
        let now = waits.then(|| self.now());
        let Some(link) = self.links.get_mut(number) else { return false };
        link.standing.waits_since = now.map(|now| link.standing.waits_since.unwrap_or(now));
        !waits
    }

    fn send_exchange(&mut self, number: u64, exchange: &Exchange) {
        self.links.send(number, exchange.encode(), usize::MAX);
    }

    fn challenge(&mut self, control: &Control, number: u64) {
        let Some(link) = self.links.get_mut(number).filter(|it| it.standing.nonce.is_none()) else { return };
        let Some(nonce) = new_nonce() else { return };
        link.standing.nonce = Some(nonce);
        self.send_exchange(number, &Exchange::Challenge { from: self.core.me(), nonce });
        self.follow_keys(control);
    }

    fn hear(&mut self, control: &Control, number: u64, exchange: Exchange) {
        let Some(link) = self.links.get_mut(number) else { return };
        let standing = &mut link.standing;
        match exchange {
            Exchange::Challenge { from, nonce } if link.outbound && standing.nonce.is_none() => {
                (standing.nonce, standing.answerer) = (Some(nonce), Some(from));
                if !self.follow_keys(control) {
                    self.renew(number);
                }
            }
            Exchange::Proof(proof) if !link.outbound => {
                standing.proof = Some(proof);
                self.renew(number);
            }
            Exchange::Verdict(is_right) if link.outbound => {
                standing.verdict = Some(is_right);
                self.classify_peer(control, number);
            }
            _ => {}
        }
    }

    /// Sends what the present keys yield for a connection: a proof, or a verdict that has changed.
    fn renew(&mut self, number: u64) {
        let Some(link) = self.links.get_mut(number) else { return };
        let (keys, standing) = (&self.guard.keys, &mut link.standing);
        let Some(nonce) = &standing.nonce else { return };
        if link.outbound {
            let proof = Exchange::Proof(prove(keys, nonce));
            self.send_exchange(number, &proof);
        } else if let Some(is_right) = standing.proof.as_ref().map(|proof| verify(keys, nonce, proof))
            && standing.verdict.replace(is_right) != Some(is_right)
        {
            link.channel.wake();
            self.send_exchange(number, &Exchange::Verdict(is_right));
        }
    }

    /// Reads the keys. If they have changed, it renews all connections, and returns true.
    fn follow_keys(&mut self, control: &Control) -> bool {
        let keys = control.keys_of_bus(MAX_KEYS);
        let has_changed = keys != self.guard.keys;
        if has_changed {
            self.guard.keys = keys;
            self.links.open_channels().into_iter().for_each(|(number, _)| self.renew(number));
        }
        has_changed
    }

    /// Learns from a frame that the core has handled. It may have ended a handshake.
    pub(super) fn note_sender(&mut self, control: &Control, number: u64, frame: &[u8]) {
        if let Some(link) = self.links.get_mut(number).filter(|it| it.outbound) {
            link.standing.answerer = sender_of(frame);
            self.classify_peer(control, number);
        }
    }

    /// Notes whether the peer of an outbound connection is an unproven member, as soon as that is known.
    fn classify_peer(&mut self, control: &Control, number: u64) {
        let Some(link) = self.links.get(number) else { return };
        let Some(peer) = link.peer.filter(|id| link.standing.answerer == Some(*id)) else { return };
        match (link.standing.nonce, link.standing.verdict) {
            (Some(_), None) => {}
            (Some(_), Some(true)) => self.guard.forget(&peer),
            _ if self.guard.unproven.insert(peer, is_local(&link.from_ip)).is_none() => {
                if control.needs_login() {
                    self.log.warning(&format!(
                        "Node {peer} at {} proves no password of mine on the cluster bus. It is a member, so I \
                         accept messages with its name without a proof.",
                        link.from_ip
                    ));
                }
                self.waiting().for_each(|(_, _, channel)| channel.wake());
            }
            _ => {}
        }
    }

    /// Returns the connections on which a frame waits, and since when.
    fn waiting(&self) -> impl Iterator<Item = (u64, Millis, &Channel)> {
        self.links.iter().filter_map(|(number, it)| Some((number, it.standing.waits_since?, &*it.channel)))
    }

    /// Runs in each cron: follows the passwords, and closes connections that have waited in vain.
    pub(super) fn tend_guard(&mut self, control: &Control) {
        self.follow_keys(control);
        // The password or protected mode may be gone.
        self.waiting().for_each(|(_, _, channel)| channel.wake());
        let (now, limit) = (self.now(), self.node_timeout.max(MIN_WAIT_MS));
        let overdue = self.waiting().filter(|(_, since, _)| now - since > limit);
        for number in Vec::from_iter(overdue.map(|(number, ..)| number)) {
            self.warn_if_refused(control, number);
            self.links.close(number);
        }
    }

    /// Logs why a connection that ends was ignored. Its peer may give up before this node does.
    pub(super) fn warn_if_refused(&mut self, control: &Control, number: u64) {
        let (now, Some(link)) = (self.now(), self.links.get(number)) else { return };
        if link.standing.waits_since.is_none_or(|since| now - since < MIN_WAIT_MS / 2)
            || self.guard.warned.is_some_and(|then| now - then < WARNING_GAP_MS)
        {
            return;
        }
        self.guard.warned = Some(now);
        let (why, remedy) = match control.needs_login() {
            true => ("it proves no password of mine", "give both nodes the same password"),
            false => ("I am in protected mode and have no password", "give both nodes a password"),
        };
        self.log.warning(&format!(
            "Refused a node at {} on the cluster bus: {why}. To let it in, {remedy}, or send me CLUSTER MEET \
             with its address.",
            link.from_ip
        ));
    }

    /// Tells the name of this node and that of its master, and nothing else. A node without the right login
    /// needs them to notice a copy of itself, or a master that was replaced.
    fn answer_probe_of_bus(&mut self, number: u64) {
        let master = self.core.header(&self.config).master;
        let header = Header {
            sender: self.core.me(),
            current_epoch: Epoch::ZERO,
            config_epoch: Epoch::ZERO,
            offset: 0,
            slots: SlotSet::new(SLOTS),
            master,
            address: Address::default(),
            flags: if master.is_some() { Flags::REPLICA } else { Flags::MASTER },
            state_ok: false,
            paused: false,
            force_ack: false,
        };
        let body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
        self.links.send(number, wire::encode(&Message { header, body }), usize::MAX);
    }
}

/// Whether a client at this address would be refused without a password.
fn is_guarded(control: &Control, ip: &str) -> bool {
    control.needs_login() || control.config.yes(key::PROTECTED_MODE) && !is_local(ip)
}

fn is_local(ip: &str) -> bool {
    ip.parse().is_ok_and(is_localhost)
}

fn sender_of(frame: &[u8]) -> Option<NodeId> {
    NodeId::parse(frame.get(SENDER)?).ok()
}

/// Whether a frame is the question of [`crate::net::probe`]: a PING from no address.
fn is_probe(frame: &[u8]) -> bool {
    let is_ping = |body: &Body| matches!(body, Body::Heartbeat { kind: Heartbeat::Ping, .. });
    frame.len() == wire::HEADER_LEN
        && wire::decode(frame).is_ok_and(|it| is_ping(&it.body) && it.header.address == Address::default())
}
