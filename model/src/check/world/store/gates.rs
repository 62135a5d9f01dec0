//! What the servers of a linearizable world keep around their cores, and what clients have been told. A state
//! names all of it by one number.
//!
//! Each request is numbered, and a value is the set of the writes that have made it. So each reply shows the whole
//! history of its key, as if each write appended to a list.

use serde::{Deserialize, Serialize};

use crate::check::explore::{Interner, Mix};
use crate::check::scenario::{FirstViews, MAX_KEYS, MAX_NODES};
use crate::check::spec::Proof;
use crate::check::world::World;
use crate::check::world::state::{Op, Rest};
use crate::shard::commit::Requirement;
use crate::views::{self, Confirmation, Confirmer, Gate, Ticket};

/// The writes that have made a value, as bits by the numbers of their requests. The bit 0 is the value at the start.
pub(crate) type Seen = u16;

/// Whether `long` begins with all writes of `short`, and has no other one between them.
pub(crate) fn is_prefix(short: Seen, long: Seen) -> bool {
    long & Seen::MAX.unbounded_shr(short.leading_zeros()) == short
}

/// A reply that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Held {
    pub(crate) request: u8,
    pub(crate) client: u8,
    pub(crate) op: Op,
    pub(crate) key: u8,
    pub(crate) needs: Requirement,
    pub(crate) result: Seen,
    pub(crate) exists: bool,
    /// What had been answered when it was executed.
    pub(crate) floor: Seen,
}

/// The part of a server that drives its gate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Keeper {
    pub(crate) gate: Gate,
    pub(crate) confirmer: Confirmer,
    /// The confirmations on their way to this node, each with its sender. They are sorted by sender, and then by age.
    pub(crate) acks: Vec<(u8, Confirmation)>,
    pub(crate) held: Vec<Held>,
    /// What the core awaits, each with its mark.
    pub(crate) tickets: Vec<(u64, Ticket)>,
    /// The input that takes back what a waiting command has asked for.
    pub(crate) withdrawal: Option<views::Input>,
    /// The name beside the append-only file.
    pub(crate) filed_name: u64,
    /// Whether the node is down, and that file ends within a write.
    pub(crate) is_cut: bool,
    /// How often it has lost its data or the name of it, and how often it has begun a first view. These give
    /// the names that a real node draws.
    pub(crate) losses: u8,
    pub(crate) foundings: u8,
}

/// What has gone wrong in a run. The next steps would hide it, so a state keeps it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Wrongs {
    /// The first reply that is not linearizable, with its node and what had been answered before it.
    pub(crate) reply: Option<(u8, Held, Seen)>,
    /// A node that has changed its views without an fsync.
    pub(crate) unsaved: Option<u8>,
    /// A node whose step is no action of the specification, and why not.
    pub(crate) unrefined: Option<(u8, String)>,
    /// A node that has gone on after a loss, and why it must not.
    pub(crate) loss: Option<(u8, String)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Gates {
    /// The number of each node's [`Keeper`].
    pub(super) keepers: [u32; MAX_NODES],
    /// The number of the state of the specification, while steps are compared with it.
    pub(crate) proof: Option<u32>,
    /// For each key, the longest history that a reply has shown, and whether the key existed in it.
    pub(crate) answered: [(Seen, bool); MAX_KEYS],
    pub(crate) wrongs: Wrongs,
    /// Present while the nodes take the steps that lead to this start of the world.
    pub(crate) leads_to: Option<FirstViews>,
}

/// Each different value that a search has met, with its number. The number 0 stands for the default.
pub(crate) struct GateStore {
    pub(super) gates: Interner<Gates, Mix>,
    pub(super) keepers: Interner<Keeper, Mix>,
    pub(crate) proofs: Interner<Proof, Mix>,
}

impl GateStore {
    pub(crate) fn new() -> Self {
        let store = Self { gates: Interner::new(), keepers: Interner::new(), proofs: Interner::new() };
        store.keepers.id(Keeper::default());
        store.gates.id(Gates::default());
        store
    }
}

impl World {
    pub(crate) fn gates(&self, s: &Rest) -> &Gates {
        self.gate_store.gates.get(s.gates)
    }

    pub(crate) fn keeper(&self, s: &Rest, node: usize) -> &Keeper {
        self.gate_store.keepers.get(self.gates(s).keepers[node])
    }

    pub(crate) fn change_gates(&self, s: &mut Rest, change: impl FnOnce(&mut Gates)) {
        let mut gates = self.gates(s).clone();
        change(&mut gates);
        s.gates = self.gate_store.gates.id(gates);
    }

    pub(crate) fn change_keeper<T>(
        &self,
        s: &mut Rest,
        node: usize,
        change: impl FnOnce(&mut Keeper) -> T,
    ) -> T {
        let mut keeper = self.keeper(s, node).clone();
        let result = change(&mut keeper);
        if keeper != *self.keeper(s, node) {
            self.change_gates(s, |gates| gates.keepers[node] = self.gate_store.keepers.id(keeper));
        }
        result
    }

    /// Returns the name that the present data of a node has or gets. No other data ever has it.
    pub(crate) fn name_of_data(&self, s: &Rest, node: usize) -> u64 {
        (1 + node + self.shape.nodes * usize::from(self.keeper(s, node).losses)) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_has_no_gap() {
        assert!(is_prefix(0, 0b110) && is_prefix(0b101, 0b101) && is_prefix(0b101, 0b1101));
        assert!(!is_prefix(0b101, 0b111) && !is_prefix(0b11, 0b1) && !is_prefix(0b1, 0));
    }
}
