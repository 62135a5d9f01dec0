//! What a shard commits about a slot. Its stream and its dumps carry this beside the keys.

use std::collections::BTreeMap;

/// A shard's role in a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Role<S> {
    /// It is the home, and has no guest.
    Sole,
    /// It is the home, and this guest may have keys.
    Home(S),
    /// It serves only the keys that it has, and sends them to this home.
    Guest(S),
}

/// What one shard asks of another. A refused call changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Call<K> {
    /// The home offers its role, and becomes the guest.
    Home,
    /// The guest sends these keys, and then deletes them. The shell adds their values.
    Keys(Vec<K>),
    /// The guest has no keys, and gives up its role.
    Done,
}

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Verdict {
    /// The number that the caller gave the call.
    pub number: u64,
    /// Whether the call has taken effect.
    pub is_accepted: bool,
}

/// The state that survives a restart and a failover.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Record<S: Ord, K> {
    /// A shard without a role serves no key.
    pub role: Option<Role<S>>,
    /// The number of the shard's last call or inquiry.
    pub sent: u64,
    /// The call with that number and its receiver, until the answer arrives.
    pub call: Option<(S, Call<K>)>,
    /// The verdict on the last call of each peer. It outlives the split, because duplicates do.
    pub seen: BTreeMap<S, Verdict>,
}

impl<S: Ord, K> Default for Record<S, K> {
    fn default() -> Self {
        Self { role: None, sent: 0, call: None, seen: BTreeMap::new() }
    }
}

impl<S: Copy + Ord, K> Record<S, K> {
    /// Returns the other shard of the split.
    pub fn peer(&self) -> Option<S> {
        match self.role? {
            Role::Sole => None,
            Role::Home(peer) | Role::Guest(peer) => Some(peer),
        }
    }
}
