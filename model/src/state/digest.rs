//! A 64-bit digest of a node's state, which is updated when the state changes.
//!
//! It is the xor of independent parts. There is one part for each fact about a slot, which is
//! updated at once. There is one for each entry of the node table, which is computed again only
//! after the entry has changed. The last part covers all other values. The digest shows whether a
//! replay differs from its trace. It is no protection against an attacker.

use crate::types::id::{NodeId, mix64};
use crate::types::slot::Slot;

use super::value::Digested;
use super::{Election, ManualFailover, NodeState, Peer};

/// The kinds of facts about a slot.
#[derive(Clone, Copy)]
pub(super) enum SlotFact {
    Owner = 1,
    NotClaiming,
    Migrating,
    Importing,
    RecentImport,
    FormerOwner,
}

/// The digest of one fact about a slot.
pub(super) fn slot_digest(fact: SlotFact, slot: Slot, node: Option<&NodeId>) -> u64 {
    let mut h = Hash::new(fact as u64);
    h.word(slot.index() as u64);
    if let Some(id) = node {
        h.id(id);
    }
    h.end()
}

/// The digest of one entry, remembered until the entry changes. It is not part of the state, so all
/// of them compare as equal.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PeerDigest(Option<u64>);

impl PeerDigest {
    pub(super) fn forget(&mut self) {
        self.0 = None;
    }
}

impl PartialEq for PeerDigest {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for PeerDigest {}

impl core::hash::Hash for PeerDigest {
    fn hash<H: core::hash::Hasher>(&self, _: &mut H) {}
}

impl NodeState {
    /// Returns the digest of this state. It only hashes the entries that have changed since the
    /// last call, and adds up those of the others. Its time does not depend on the number of slots.
    pub fn digest(&mut self) -> u64 {
        self.digest_of_format(u32::MAX)
    }

    /// Returns the digest that traces of this format record. It leaves out the fields that later
    /// formats have added.
    pub fn digest_of_format(&mut self, format: u32) -> u64 {
        if format <= 3 {
            return self.digest_of_format_3();
        }
        let (mut all, mut h) = self.common_digest(Some(self.master_reports));
        self.hash_failover(&mut h);
        // A field with its default value adds nothing.
        for (domain, field) in (64..).zip(self.added_fields()).filter(|(_, field)| field.since <= format) {
            let Some(value) = field.value else { continue };
            let mut part = Hash::new(domain);
            value.add_to(&mut part);
            all ^= part.end();
        }
        all ^ h.end()
    }

    /// Returns the digest that traces of format 3 record. It leaves out all state of failovers.
    pub(crate) fn digest_of_format_3(&mut self) -> u64 {
        let (tables, h) = self.common_digest(None);
        tables ^ h.end()
    }

    /// Returns the digest of the slots and the node table, and the unfinished hash of the other values
    /// that all formats have. Format 3 lacks the bit `master_reports`.
    fn common_digest(&mut self, master_reports: Option<bool>) -> (u64, Hash) {
        let mut all = self.scratch.slots_digest;
        for peer in &mut self.peers {
            let part = peer.digest.0.unwrap_or_else(|| peer_digest(peer));
            peer.digest.0 = Some(part);
            all ^= part;
        }
        let mut h = Hash::new(16);
        h.id(&self.me);
        for epoch in [self.current_epoch, self.last_vote_epoch] {
            h.word(epoch.0);
        }
        h.word(u64::from(self.size));
        let bits = [
            self.state_ok,
            self.started,
            self.startup_hold,
            self.rejoin == super::Rejoin::InMinority,
            self.rejoin == super::Rejoin::Waiting,
            self.todo.save,
            self.todo.fsync,
            self.todo.update_state,
        ];
        h.word(bits.iter().chain(&master_reports).fold(0, |w, &b| w << 1 | u64::from(b)));
        self.blacklist.add_to(&mut h);
        (all, h)
    }

    fn hash_failover(&self, h: &mut Hash) {
        let Election { stage, epoch, votes, rank, repeats } = &self.election;
        h.word(epoch.0);
        let bits = (*stage as u64) << 2 | u64::from(*repeats) << 1 | u64::from(self.outdated);
        h.word((votes.len() as u64) << 32 | u64::from(*rank) << 8 | bits);
        votes.iter().for_each(|id| h.id(id));
        let (part, of) = match self.manual {
            ManualFailover::None => (0, 0),
            ManualFailover::Asked => (1, 0),
            ManualFailover::CatchingUp(offset) => (2, offset),
            ManualFailover::Ready => (3, 0),
            ManualFailover::Stopped(replica) => {
                h.id(&replica);
                (4, 0)
            }
        };
        h.word(part);
        h.word(of);
        self.orphan.add_to(h);
        self.voted_for.add_to(h);
        self.voted_about.add_to(h);
        self.false_offsets.add_to(h);
    }

    /// Computes the digest of the slots from the beginning, for a state that was read from outside.
    #[cfg(any(test, feature = "serde"))]
    pub(crate) fn rebuild_digest(&mut self) {
        let mut all = 0;
        for peer in &mut self.peers {
            peer.digest.forget();
            for slot in peer.slots.iter() {
                all ^= slot_digest(SlotFact::Owner, slot, Some(&peer.id));
            }
        }
        for slot in self.not_claiming.iter() {
            all ^= slot_digest(SlotFact::NotClaiming, slot, None);
        }
        for (&slot, id) in &self.migrating {
            all ^= slot_digest(SlotFact::Migrating, slot, Some(id));
        }
        for (&slot, id) in &self.importing {
            all ^= slot_digest(SlotFact::Importing, slot, Some(id));
        }
        for (&slot, id) in &self.recent_imports {
            all ^= slot_digest(SlotFact::RecentImport, slot, Some(id));
        }
        for (&slot, id) in &self.former_owners {
            all ^= slot_digest(SlotFact::FormerOwner, slot, Some(id));
        }
        self.scratch.slots_digest = all;
    }
}

fn peer_digest(p: &Peer) -> u64 {
    let mut h = Hash::new(32);
    h.id(&p.id);
    h.bytes(p.address.ip.as_bytes());
    h.word(u64::from(p.address.port) << 32 | u64::from(p.address.pport) << 16 | u64::from(p.address.cport));
    h.bytes(p.hostname.as_deref().unwrap_or("\0").as_bytes());
    h.word(u64::from(p.flags.0));
    match &p.master {
        Some(id) => h.id(id),
        None => h.word(0),
    }
    h.word(p.config_epoch.0);
    h.word(p.offset);
    h.word(u64::from(p.slot_count));
    for r in &p.reports {
        h.id(&r.reporter);
        h.word(u64::from(r.before_fail));
    }
    h.end()
}

/// A small streaming hash of words.
pub(crate) struct Hash(u64);

impl Hash {
    fn new(domain: u64) -> Self {
        Self(mix64(domain.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
    }

    pub(super) fn word(&mut self, w: u64) {
        self.0 = mix64(self.0.rotate_left(5) ^ w).wrapping_add(0x9e37_79b9_7f4a_7c15);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.word(bytes.len() as u64);
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.word(u64::from_le_bytes(word));
        }
    }

    pub(super) fn id(&mut self, id: &NodeId) {
        for chunk in id.as_bytes().as_chunks::<8>().0 {
            self.word(u64::from_le_bytes(*chunk));
        }
    }

    fn end(self) -> u64 {
        mix64(self.0)
    }
}

#[cfg(test)]
mod tests {
    use crate::state::{ManualFailover, Stage};
    use crate::{Config, Dice, Effects, Epoch, Flags, Input, NoKeys, NodeId, NodeState, Peer, Rejoin, Slot};

    fn state() -> (NodeState, NodeId) {
        let config = Config { slots: 8, ..Config::default() };
        let mut state = NodeState::new(NodeId::from_seed(1), &config);
        let other = NodeId::from_seed(2);
        state.insert_peer(Peer::new(other, crate::Address::default(), Flags::MASTER, 8));
        let at = state.index(&other).unwrap();
        state.bind(Slot::new(1), at);
        (state, other)
    }

    #[test]
    fn every_field_moves_the_digest() {
        type Change = fn(&mut NodeState, NodeId);
        let changes: &[(&str, Change)] = &[
            ("me", |s, o| s.me = o),
            ("current_epoch", |s, _| s.current_epoch = Epoch(9)),
            ("last_vote_epoch", |s, _| s.last_vote_epoch = Epoch(9)),
            ("state_ok", |s, _| s.state_ok = true),
            ("size", |s, _| s.size = 7),
            ("started", |s, _| s.started = true),
            ("startup_hold", |s, _| s.startup_hold = true),
            ("in minority", |s, _| s.rejoin = Rejoin::InMinority),
            ("waiting", |s, _| s.rejoin = Rejoin::Waiting),
            ("todo.save", |s, _| s.todo.save = true),
            ("todo.fsync", |s, _| s.todo.fsync = true),
            ("todo.update_state", |s, _| s.todo.update_state = true),
            ("blacklist", |s, o| s.blacklist.extend([o])),
            ("election.stage", |s, _| s.election.stage = Stage::Asking),
            ("election.epoch", |s, _| s.election.epoch = Epoch(9)),
            ("election.votes", |s, o| s.election.votes = vec![o]),
            ("election.rank", |s, _| s.election.rank = 1),
            ("election.repeats", |s, _| s.election.repeats = true),
            ("manual, asked", |s, _| s.manual = ManualFailover::Asked),
            ("manual, offset", |s, _| s.manual = ManualFailover::CatchingUp(7)),
            ("manual, ready", |s, _| s.manual = ManualFailover::Ready),
            ("manual, stopped", |s, o| s.manual = ManualFailover::Stopped(o)),
            ("orphan", |s, o| s.orphan = Some(o)),
            ("outdated", |s, _| s.outdated = true),
            ("master_reports", |s, _| s.master_reports = true),
            ("voted_about", |s, o| s.voted_about.extend([o, NodeId::from_seed(7)])),
            ("voted_for", |s, o| s.voted_for = Some(o)),
            ("unbind", |s, _| assert!(s.unbind(Slot::new(1)))),
            ("bind", |s, _| {
                let me = s.my_index();
                s.bind(Slot::new(2), me);
            }),
            ("not claiming", |s, _| s.set_not_claiming(Slot::new(1), true)),
            ("migrating", |s, o| s.set_migrating(Slot::new(3), Some(o))),
            ("importing", |s, o| s.set_importing(Slot::new(3), Some(o))),
            ("recent_imports", |s, o| s.set_recent_import(Slot::new(3), Some(o))),
            ("former_owners", |s, o| s.set_former_owner(Slot::new(3), Some(o))),
            ("peer", |s, _| {
                s.insert_peer(Peer::new(NodeId::from_seed(3), crate::Address::default(), Flags::NONE, 8));
            }),
            ("ip", |s, o| s.peer_mut(&o).unwrap().address.ip = "::1".into()),
            ("port", |s, o| s.peer_mut(&o).unwrap().address.port = 1),
            ("pport", |s, o| s.peer_mut(&o).unwrap().address.pport = 1),
            ("cport", |s, o| s.peer_mut(&o).unwrap().address.cport = 1),
            ("hostname", |s, o| s.peer_mut(&o).unwrap().hostname = Some("h".into())),
            ("flags", |s, o| s.peer_mut(&o).unwrap().flags = Flags::REPLICA),
            ("master", |s, o| s.peer_mut(&o).unwrap().master = Some(o)),
            ("config_epoch", |s, o| s.peer_mut(&o).unwrap().config_epoch = Epoch(3)),
            ("offset", |s, o| s.peer_mut(&o).unwrap().offset = 3),
            ("report", |s, o| {
                let reports = &mut s.peer_mut(&o).unwrap().reports;
                reports.push(crate::Report { reporter: o, before_fail: false });
            }),
        ];
        let mut seen = vec![state().0.digest()];
        for (name, change) in changes {
            let (mut s, other) = state();
            s.digest();
            change(&mut s, other);
            let digest = s.digest();
            assert!(!seen.contains(&digest), "{name} does not move the digest, or as another change does");
            seen.push(digest);
            s.rebuild_digest();
            assert_eq!(s.digest(), digest, "{name}: the remembered digest differs from the computed one");
        }
    }

    #[test]
    fn a_report_s_age_moves_the_digest_and_undoing_restores_it() {
        let (mut s, other) = state();
        let before = s.digest();
        s.set_migrating(Slot::new(3), Some(other));
        s.set_migrating(Slot::new(3), None);
        s.peer_mut(&other).unwrap().reports.push(crate::Report { reporter: other, before_fail: false });
        let young = s.digest();
        s.peer_mut(&other).unwrap().reports[0].before_fail = true;
        assert_ne!(s.digest(), young);
        s.peer_mut(&other).unwrap().reports.clear();
        assert_eq!(s.digest(), before);
    }

    #[test]
    fn the_digest_follows_a_run() {
        let (mut s, other) = state();
        let config = Config { slots: 8, ..Config::default() };
        let mut out = Effects::new();
        s.step(&config, Input::Start, &NoKeys, &mut out);
        for peer in [other, NodeId::from_seed(5)] {
            s.step(&config, Input::HeartbeatDue { to: peer, dice: Dice::Roll(7) }, &NoKeys, &mut out);
        }
        let kept = s.digest();
        s.rebuild_digest();
        assert_eq!(kept, s.digest());
    }
}
