//! What the type of a field has to provide: its part of the digest, and its value after nodes have
//! changed places. Options, pairs, sets and maps get both from their parts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use super::digest::Hash;
use crate::types::id::{Epoch, NodeId};
use crate::types::shard_id::ShardId;
use crate::types::slot::Slot;

/// A field that the released formats of traces do not have.
pub(crate) struct Added<'a> {
    #[cfg(feature = "check")]
    pub(crate) name: &'static str,
    /// The first format that stores it.
    pub(crate) since: u32,
    /// Its value, or `None` if that is the default.
    pub(crate) value: Option<&'a dyn Digested>,
}

/// A value that is part of the digest. [`core::hash::Hash`] cannot serve here, because what it
/// writes may differ between machines and between versions of Rust.
pub(crate) trait Digested: Debug {
    /// Adds the value to a hash.
    fn add_to(&self, h: &mut Hash);
}

macro_rules! digested_as_word {
    ($($type:ty: $word:expr),*) => {$(
        impl Digested for $type {
            fn add_to(&self, h: &mut Hash) {
                let word: fn(Self) -> u64 = $word;
                h.word(word(*self));
            }
        }
    )*};
}

digested_as_word!(bool: u64::from, u8: u64::from, u16: u64::from, u32: u64::from, u64: u64::from);
digested_as_word!(Epoch: |epoch| epoch.0, Slot: |slot| slot.index() as u64);

impl Digested for NodeId {
    fn add_to(&self, h: &mut Hash) {
        h.id(self);
    }
}

impl Digested for ShardId {
    fn add_to(&self, h: &mut Hash) {
        ((self.founder, self.drawn_by), self.number).add_to(h);
    }
}

impl Digested for Box<str> {
    fn add_to(&self, h: &mut Hash) {
        h.word(self.len() as u64);
        self.bytes().for_each(|byte| byte.add_to(h));
    }
}

impl<T: Digested> Digested for Option<T> {
    fn add_to(&self, h: &mut Hash) {
        self.is_some().add_to(h);
        self.iter().for_each(|value| value.add_to(h));
    }
}

impl<A: Digested, B: Digested> Digested for (A, B) {
    fn add_to(&self, h: &mut Hash) {
        self.0.add_to(h);
        self.1.add_to(h);
    }
}

impl<T: Digested> Digested for BTreeSet<T> {
    fn add_to(&self, h: &mut Hash) {
        self.iter().for_each(|value| value.add_to(h));
    }
}

impl<K: Digested, V: Digested> Digested for BTreeMap<K, V> {
    fn add_to(&self, h: &mut Hash) {
        for (key, value) in self {
            key.add_to(h);
            value.add_to(h);
        }
    }
}

#[cfg(feature = "check")]
pub(crate) use renaming::{Renamed, Renaming};

#[cfg(feature = "check")]
mod renaming {
    use std::collections::{BTreeMap, BTreeSet};

    use crate::compact::Gather;
    use crate::state::{Election, ManualFailover, Peer, Rejoin, Report, Todo};
    use crate::types::address::Address;
    use crate::types::id::{Epoch, NodeId};
    use crate::types::shard_id::ShardId;
    use crate::types::slot::{Slot, SlotSet};

    /// One way in which nodes change places. Names, addresses, slots and config epochs move with
    /// them.
    pub(crate) trait Renaming {
        fn name(&self, id: NodeId) -> NodeId;
        fn address(&self, address: &Address) -> Address;
        fn slot(&self, slot: Slot) -> Slot;
        fn slots(&self, slots: &SlotSet) -> SlotSet;
        fn config_epoch(&self, epoch: Epoch) -> Epoch;
    }

    /// A value that a [`Renaming`] can be applied to. [`Epoch`] is none on purpose: a config epoch
    /// moves with its node, and other epochs do not.
    pub(crate) trait Renamed {
        /// Returns the value after the nodes have changed places.
        fn renamed(&self, by: &dyn Renaming) -> Self;
    }

    macro_rules! names_no_node {
        ($($type:ty),*) => {$(
            impl Renamed for $type {
                fn renamed(&self, _: &dyn Renaming) -> Self {
                    *self
                }
            }
        )*};
    }

    names_no_node!(bool, u8, u16, u32, u64, Rejoin, Todo);

    impl Renamed for NodeId {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            by.name(*self)
        }
    }

    impl Renamed for ShardId {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            Self { founder: by.name(self.founder), drawn_by: by.name(self.drawn_by), number: self.number }
        }
    }

    impl Renamed for Slot {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            by.slot(*self)
        }
    }

    impl Renamed for SlotSet {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            by.slots(self)
        }
    }

    impl<T: Renamed> Renamed for Option<T> {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            self.as_ref().map(|value| value.renamed(by))
        }
    }

    impl<A: Renamed, B: Renamed> Renamed for (A, B) {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            (self.0.renamed(by), self.1.renamed(by))
        }
    }

    impl<T: Renamed + Ord> Renamed for BTreeSet<T> {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            self.iter().map(|value| value.renamed(by)).into_set()
        }
    }

    impl<K: Renamed + Ord, V: Renamed> Renamed for BTreeMap<K, V> {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            self.iter().map(|(key, value)| (key.renamed(by), value.renamed(by))).into_map()
        }
    }

    impl Renamed for Vec<Peer> {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            let mut peers: Self = self.iter().map(|peer| peer.renamed(by)).collect();
            peers.sort_unstable_by_key(|peer| peer.id);
            peers
        }
    }

    impl Renamed for Peer {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            let report = |r: &Report| Report { reporter: by.name(r.reporter), before_fail: r.before_fail };
            let mut reports: Vec<Report> = self.reports.iter().map(report).collect();
            reports.sort_unstable();
            Self {
                id: by.name(self.id),
                address: by.address(&self.address),
                hostname: self.hostname.clone(),
                flags: self.flags,
                master: self.master.renamed(by),
                config_epoch: by.config_epoch(self.config_epoch),
                offset: self.offset,
                slots: by.slots(&self.slots),
                slot_count: self.slot_count,
                reports,
                digest: Default::default(),
            }
        }
    }

    impl Renamed for Election {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            let mut votes: Vec<NodeId> = self.votes.iter().map(|id| by.name(*id)).collect();
            votes.sort_unstable();
            Self { stage: self.stage, epoch: self.epoch, votes, rank: self.rank, repeats: self.repeats }
        }
    }

    impl Renamed for ManualFailover {
        fn renamed(&self, by: &dyn Renaming) -> Self {
            match *self {
                Self::Stopped(replica) => Self::Stopped(by.name(replica)),
                Self::None | Self::Asked | Self::CatchingUp(_) | Self::Ready => *self,
            }
        }
    }
}
