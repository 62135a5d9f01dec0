//! A node's state, as it was read from a trace. Because it comes from outside, this module checks
//! everything that the rest of the crate relies on. Only then it becomes a [`NodeState`].

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};

use super::fields::RawState;
use super::{NO_OWNER, NodeState, Peer};
use crate::types::address::Flags;
use crate::types::slot::{SLOTS, Slot, SlotSet};

impl NodeState {
    /// Reads a state in the layout that this format of traces gives it, from format 15 on. The fields
    /// that later formats have added get their default values. `Deserialize` reads the current layout.
    ///
    /// # Errors
    /// If the state can't be read, or is not consistent.
    pub fn deserialize_format<'de, D: Deserializer<'de>, const FORMAT: u32>(
        from: D,
    ) -> Result<Self, D::Error> {
        struct Fields<const FORMAT: u32>;
        impl<'de, const FORMAT: u32> Visitor<'de> for Fields<FORMAT> {
            type Value = RawState;

            fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                write!(f, "a node state of format {FORMAT}")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, fields: A) -> Result<RawState, A::Error> {
                RawState::read::<A, FORMAT>(fields)
            }
        }
        let raw = from.deserialize_tuple(RawState::FIELDS, Fields::<FORMAT>)?;
        raw.try_into().map_err(D::Error::custom)
    }

    /// Reads a state that a world of this build has written. It is not checked, because a seeded
    /// fault may lead to a state that is not consistent.
    #[cfg(feature = "check")]
    pub(crate) fn deserialize_unchecked<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<std::sync::Arc<Self>, D::Error> {
        let mut state = RawState::deserialize(from)?.unchecked();
        state.rebuild_digest();
        Ok(state.into())
    }
}

pub(super) fn next_field<'de, A: SeqAccess<'de>, T: Deserialize<'de>>(fields: &mut A) -> Result<T, A::Error> {
    fields.next_element()?.ok_or_else(|| A::Error::custom("a node state that ends too early"))
}

impl TryFrom<RawState> for NodeState {
    type Error = String;

    fn try_from(raw: RawState) -> Result<Self, String> {
        let mut state = raw.unchecked();
        state.check()?;
        state.rebuild_digest();
        Ok(state)
    }
}

impl NodeState {
    fn check(&self) -> Result<(), String> {
        self.check_capacity()?;
        if !self.peers.is_sorted_by(|a, b| a.id < b.id) {
            return Err("a node state whose nodes are not sorted by name, each once".into());
        }
        if !self.peers.iter().any(|p| p.id == self.me) {
            return Err(format!("a node state without the node itself, {}", self.me));
        }
        for (i, peer) in self.peers.iter().enumerate() {
            self.check_peer(i as u16, peer).map_err(|e| format!("a node state in which {} {e}", peer.id))?;
        }
        let mine = |s: &Slot| self.owners.get(s.index()).and_then(|&o| self.peers.get(usize::from(o)));
        if self.recent_imports.keys().any(|s| mine(s).is_none_or(|p| p.id != self.me)) {
            return Err("a node state with a slot that was taken over and is not its own".into());
        }
        if self.former_owners.keys().any(|s| self.owners.get(s.index()) != Some(&NO_OWNER)) {
            return Err("a node state with a former owner of a slot that is not without an owner".into());
        }
        if !self.jobs.fits(self.owners.len()) {
            return Err("a node state with a migration of a slot that does not exist".into());
        }
        let owned: usize = self.peers.iter().map(|p| usize::from(p.slot_count)).sum();
        if owned != self.owners.iter().filter(|&&o| o != NO_OWNER).count() {
            return Err("a node state in which a slot's owner does not have the slot".into());
        }
        Ok(())
    }

    fn check_capacity(&self) -> Result<(), String> {
        if self.owners.is_empty() || self.owners.len() > usize::from(SLOTS) {
            return Err(format!("a node state of {} slots", self.owners.len()));
        }
        if self.peers.len() >= usize::from(NO_OWNER) {
            return Err(format!("a node state of {} nodes", self.peers.len()));
        }
        let mut open = self.migrating.keys().chain(self.importing.keys());
        if !self.fits(&self.not_claiming) || open.any(|s| s.index() >= self.owners.len()) {
            return Err("a node state with a slot beyond its last one".into());
        }
        Ok(())
    }

    fn check_peer(&self, position: u16, peer: &Peer) -> Result<(), &'static str> {
        if !self.fits(&peer.slots) {
            return Err("has a slot beyond the last one");
        }
        if peer.slots.iter().any(|s| self.owners[s.index()] != position) {
            return Err("has a slot of which it is not the owner");
        }
        if usize::from(peer.slot_count) != peer.slots.len() {
            return Err("has another number of slots than it says");
        }
        if peer.flags.any(Flags::MYSELF) != (peer.id == self.me) {
            return Err("has the flag myself wrong");
        }
        if peer.master == Some(peer.id) {
            return Err("follows itself");
        }
        if peer.id == self.me && peer.is_master() && peer.is_replica() {
            return Err("has two roles");
        }
        if !peer.reports.is_sorted_by(|a, b| a.reporter < b.reporter) {
            return Err("has failure reports that are not sorted by reporter, each once");
        }
        Ok(())
    }

    /// Whether a set has the capacity of this cluster, and nothing beyond its last slot.
    fn fits(&self, set: &SlotSet) -> bool {
        let slots = self.owners.len();
        set.words().len() == slots.div_ceil(64) && set.iter().last().is_none_or(|s| s.index() < slots)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Address, Config, Epoch, Keyspace, NodeId, Report};

    const SLOT_COUNT: u16 = 70;

    fn id(n: u8) -> NodeId {
        NodeId::parse(&[b'a' + n; 40]).expect("a name")
    }

    /// The state of node 1 of three, with values in most fields.
    fn state() -> NodeState {
        let config = Config { slots: SLOT_COUNT, ..Config::default() };
        let mut state = NodeState::new(id(1), &config);
        for n in [0, 2] {
            state.insert_peer(Peer::new(id(n), Address::default(), Flags::MASTER, SLOT_COUNT));
        }
        for (slot, owner) in [(0, 0), (1, 1), (2, 1), (69, 2)] {
            state.bind(Slot::new(slot), owner);
        }
        state.set_not_claiming(Slot::new(69), true);
        state.set_migrating(Slot::new(1), Some(id(0)));
        state.set_importing(Slot::new(0), Some(id(0)));
        state.set_recent_import(Slot::new(2), Some(id(2)));
        state.set_former_owner(Slot::new(3), Some(id(2)));
        state.blacklist.insert(id(9));
        let reports = [0, 1].map(|n| Report { reporter: id(n), before_fail: n == 0 });
        state.peer_mut(&id(2)).expect("known").reports = reports.into();
        state.current_epoch = Epoch(5);
        state
    }

    fn bytes(state: &NodeState) -> Vec<u8> {
        postcard::to_vec(state).expect("a state can be written")
    }

    fn read(bytes: &[u8]) -> Result<NodeState, impl core::error::Error + use<>> {
        postcard::from_bytes(bytes)
    }

    #[test]
    fn a_state_round_trips_with_its_digest() {
        let mut state = state();
        let mut again = read(&bytes(&state)).expect("consistent");
        assert_eq!(again, state);
        assert_eq!(again.digest(), state.digest());
        // Equal changes keep the two digests equal.
        for s in [&mut state, &mut again] {
            s.unbind(Slot::new(69));
            s.set_migrating(Slot::new(2), Some(id(2)));
            s.unbind(Slot::new(2));
        }
        assert_eq!(again.digest(), state.digest());
    }

    #[test]
    fn an_earlier_format_is_read_without_the_fields_of_later_ones() {
        let state = state();
        let bytes = bytes(&state);
        let read =
            |bytes| NodeState::deserialize_format::<_, 15>(&mut postcard::Deserializer::from_bytes(bytes));
        let mut old = read(&bytes).expect("consistent");
        assert_eq!(old, state);
        assert_eq!(old.digest_of_format(15), old.digest());
        assert!(read(&bytes[..bytes.len() / 2]).is_err());
    }

    type Change = fn(&mut NodeState);

    #[test]
    fn every_inconsistency_is_named() {
        let wrong: [(&str, Change); 19] = [
            ("a node state of 0 slots", |s| s.owners = Box::new([])),
            ("a node state of 16385 slots", |s| s.owners = vec![NO_OWNER; 16385].into()),
            ("a slot beyond its last one", |s| s.not_claiming = SlotSet::new(64)),
            ("a slot beyond its last one", |s| {
                s.not_claiming.insert(Slot::new(70));
            }),
            ("a slot beyond its last one", |s| {
                s.migrating.insert(Slot::new(70), id(0));
            }),
            ("a slot beyond its last one", |s| {
                s.importing.insert(Slot::new(70), id(0));
            }),
            ("taken over and is not its own", |s| {
                s.recent_imports.insert(Slot::new(0), id(0));
            }),
            ("taken over and is not its own", |s| {
                s.recent_imports.insert(Slot::new(70), id(0));
            }),
            ("a former owner of a slot", |s| {
                s.former_owners.insert(Slot::new(1), id(0));
            }),
            ("not sorted by name", |s| s.peers.swap(0, 2)),
            ("not sorted by name", |s| s.peers[0].id = id(1)),
            ("without the node itself", |s| s.me = id(7)),
            ("is not the owner", |s| s.owners[1] = 2),
            ("does not have the slot", |s| s.owners[5] = 9),
            ("another number of slots", |s| s.peers[0].slot_count = 2),
            ("the flag myself wrong", |s| s.peers[0].flags = Flags::MYSELF),
            ("follows itself", |s| s.peers[0].master = Some(id(0))),
            ("has two roles", |s| s.peers[1].flags = Flags(3).with(Flags::MYSELF)),
            ("not sorted by reporter", |s| s.peers[2].reports.swap(0, 1)),
        ];
        for (says, change) in wrong {
            let mut bad = state();
            change(&mut bad);
            assert!(read(&bytes(&bad)).is_err(), "{says}");
            let error = bad.check().expect_err(says);
            assert!(error.contains(says), "{error}");
        }
    }

    #[test]
    fn any_byte_may_be_wrong() {
        struct Some;
        impl Keyspace for Some {
            fn keys_in_slot(&self, _: Slot) -> u64 {
                1
            }

            fn total_keys(&self) -> u64 {
                1
            }
        }
        let config = Config { slots: SLOT_COUNT, ..Config::default() };
        let whole = bytes(&state());
        for n in 0..whole.len() {
            assert!(read(&whole[..n]).is_err());
            for value in [0, 1, 2, 0x7f, 0x80, 0xff, whole[n] ^ 1] {
                let mut bytes = whole.clone();
                bytes[n] = value;
                if let Ok(mut read) = read(&bytes) {
                    let command = crate::Command::Reset { hard: true };
                    let input = crate::Input::Command { command, dice: crate::Dice::Roll(1) };
                    read.step(&config, input, &Some, &mut crate::Effects::new());
                    read.digest();
                }
            }
        }
    }
}
