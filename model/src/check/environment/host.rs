//! What the environment asks of a world and of a simulation.

use core::fmt::Debug;
use core::hash::Hash;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::connections::Connection;
use super::replication::{Data, Detail, Feed};
use crate::config::Config;
use crate::shard::durability::Fsync;
use crate::state::{NodeState, Saved};
use crate::types::address::Address;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};

/// A value that can be a part of a world's state.
pub(crate) trait Stored: Clone + Debug + Eq + Hash + Serialize + DeserializeOwned {}

impl<T: Clone + Debug + Eq + Hash + Serialize + DeserializeOwned> Stored for T {}

/// The form in which a host keeps keys. The environment only moves these values.
pub(crate) trait Keys: Stored {
    /// The value of a key. The default is that of a key that does not exist.
    type Value: Stored + Copy + Default;
    /// A write or a deletion.
    type Change: Stored + Copy;
    /// All keys of a node, a file or a dump.
    type Image: Stored + Default;
    /// What a master tells the core of its replicas about slots.
    type Report: Stored;

    fn add(image: &mut Self::Image, change: Self::Change);

    /// Returns a change as a replica passes it on to replicas of its own.
    fn passed_on(change: Self::Change) -> Self::Change {
        change
    }
}

/// A world or a simulation. It stores the state, steps the cores, and chooses what happens next. Nodes and
/// keys are positions.
pub(crate) trait Host<K: Keys> {
    type State;

    fn detail(&self, s: &Self::State) -> Detail;

    fn has_histories(&self, s: &Self::State) -> bool {
        matches!(self.detail(s), Detail::Histories(_))
    }

    fn node_count(&self, s: &Self::State) -> usize;
    fn node_named(&self, s: &Self::State, id: &NodeId) -> Option<usize>;
    fn node_at(&self, s: &Self::State, address: &Address) -> Option<usize>;
    fn config<'a>(&'a self, s: &'a Self::State, node: usize) -> &'a Config;
    fn core<'a>(&'a self, s: &'a Self::State, node: usize) -> &'a NodeState;
    /// Returns the table of a node, or its `nodes.conf` if its process has ended.
    fn table(&self, s: &Self::State, node: usize) -> Saved;
    fn process(&self, s: &Self::State, node: usize) -> Process;
    /// Returns whether no cut lies between two nodes.
    fn is_open(&self, s: &Self::State, node: usize, peer: usize) -> bool;
    /// Returns whether an append-only file becomes durable in a step of its own.
    fn may_lose_power(&self, s: &Self::State, node: usize) -> bool;
    /// Returns the directive `appendfsync` of the nodes, if they have it.
    fn appendfsync(&self, s: &Self::State) -> Option<Fsync>;
    /// Returns whether an append-only file gets its writes in a step of its own, for which replies wait.
    fn buffers_writes(&self, _: &Self::State) -> bool {
        false
    }
    /// Returns the time of a history that begins now.
    fn time(&self, s: &Self::State) -> u64;

    fn key_count(&self, s: &Self::State) -> usize;
    fn slot_of(&self, s: &Self::State, key: usize) -> Slot;
    /// Returns the value of a key in the memory of a running node.
    fn value(&self, s: &Self::State, node: usize, key: usize) -> K::Value;
    /// Returns whether [`Data::keys`] has a key.
    fn has_keys(&self, s: &Self::State, node: usize) -> bool;
    /// Returns the keys that `new` has in some slots, and those that `old` has in the others.
    fn with_slots_of(&self, s: &Self::State, old: &K::Image, new: &K::Image, slots: &SlotSet) -> K::Image;
    /// Returns a new change. `is_acknowledged` says that a client relies on it.
    fn new_change(
        &self,
        s: &mut Self::State,
        key: usize,
        value: K::Value,
        is_acknowledged: bool,
    ) -> K::Change;
    /// Shows a change to the core and to the properties. Without histories, `is_saved` makes it durable.
    fn show_change(&self, s: &mut Self::State, node: usize, change: K::Change, is_saved: bool);
    /// Shows [`Data::keys`] to the core and to the properties.
    fn show_keys(&self, s: &mut Self::State, node: usize);

    /// Without histories: how many keys that the disk of a node lacks are in the memory of a peer.
    fn keys_ahead(&self, _: &Self::State, _node: usize, _peer: usize) -> usize {
        0
    }
    /// Without histories: how many keys the disk of a node lacks, if it has got an old backup.
    fn lost_by_backup(&self, _: &Self::State, _node: usize) -> Option<usize> {
        None
    }

    /// Only a host with histories has this part.
    fn data<'a>(&'a self, s: &'a Self::State, node: usize) -> &'a Data<K>;
    fn change_data<T>(&self, s: &mut Self::State, node: usize, change: impl FnOnce(&mut Data<K>) -> T) -> T;
    /// Returns the connection of each replica.
    fn feeds<'a>(&'a self, s: &'a Self::State) -> &'a [Option<Feed<K>>];
    fn change_feeds<T>(&self, s: &mut Self::State, change: impl FnOnce(&mut [Option<Feed<K>>]) -> T) -> T;
    fn connections<'a>(&'a self, s: &'a Self::State) -> &'a [Connection<K>];
    /// The host may reorder the connections afterwards, and remove those that both nodes have closed.
    fn change_connections(&self, s: &mut Self::State, change: impl FnOnce(&mut Vec<Connection<K>>));

    /// Notes that a history has begun at this time.
    fn history_begins(&self, _: &mut Self::State, _time: Option<u64>) {}
    /// Notes that the core of a node may have news of its data to hear.
    fn tell_core(&self, _: &mut Self::State, _node: usize) {}
}

/// The process of a node, as its peers meet it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Process {
    Runs,
    /// It is paused or blocked.
    Silent,
    /// It has begun, and has not joined the cluster.
    Starts,
    Ended,
}
