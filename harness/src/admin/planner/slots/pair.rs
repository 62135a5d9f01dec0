//! The slots that one master gives to another, and their world without a fault.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use slotproof_model::{NodeId, Slot, SlotSet};

use super::script::Commands;
use crate::admin::manager::{Move, set_of};
use crate::admin::planner::cast::{Cast, LEFT_OUT};
use crate::admin::planner::draft::{Draft, Key};
use crate::admin::planner::part::Way;
use crate::admin::planner::snapshot::Snapshot;

/// Slots that move from one master to another.
#[derive(Clone, Debug)]
pub(in crate::admin::planner) struct Pair {
    pub(in crate::admin::planner) from: NodeId,
    pub(in crate::admin::planner) to: NodeId,
    pub(in crate::admin::planner) slots: SlotSet,
    /// The slots that the source has given to other targets before, if this one is its last target.
    pub(super) given_before: SlotSet,
    /// Whether the nodes of its worlds stand in the order of their roles. A test compares both ways.
    pub(in crate::admin::planner) by_role: bool,
    /// Whether several slots move to the target.
    pub(super) with_others: bool,
    /// All masters that give or take slots in the whole change.
    pub(super) masters: Rc<BTreeSet<NodeId>>,
}

/// The mark of the slot that moves.
const MOVES: u8 = 1;

/// The properties that are checked in each world.
const PROPERTIES: [&str; 5] = ["L1", "L2", "L5", "S7", "S8"];

/// Groups moves by their pairs of masters.
pub(in crate::admin::planner) fn pairs(moves: &[Move]) -> Vec<Pair> {
    let mut slots: BTreeMap<(NodeId, NodeId), Vec<u16>> = BTreeMap::new();
    moves.iter().for_each(|it| slots.entry((it.from, it.to)).or_default().push(it.slot));
    let mut received: BTreeMap<NodeId, usize> = BTreeMap::new();
    moves.iter().for_each(|it| *received.entry(it.to).or_default() += 1);
    let several = |to: NodeId| received.get(&to).is_some_and(|slots| *slots > 1);
    let masters: Rc<BTreeSet<NodeId>> = Rc::new(moves.iter().flat_map(|it| [it.from, it.to]).collect());
    let last: BTreeMap<NodeId, NodeId> = moves.iter().map(|it| (it.from, it.to)).collect();
    let given_before = |from: NodeId, to: NodeId| match last.get(&from) == Some(&to) {
        true => set_of(moves.iter().filter(|it| it.from == from && it.to != to).map(|it| it.slot)),
        false => set_of([]),
    };
    let pair = |((from, to), slots)| Pair {
        given_before: given_before(from, to),
        from,
        to,
        slots: set_of(slots),
        by_role: true,
        with_others: several(to),
        masters: Rc::clone(&masters),
    };
    slots.into_iter().map(pair).collect()
}

impl Pair {
    pub(super) fn cast<'a>(&self, snapshot: &'a Snapshot, ids: &[NodeId]) -> Cast<'a> {
        let mark = |slot| match Slot::new(slot) {
            slot if self.slots.contains(slot) => MOVES,
            slot if self.given_before.contains(slot) => LEFT_OUT,
            _ => 0,
        };
        let rises = |id: &NodeId| *id == self.to || snapshot.node(id).is_some_and(|n| !n.is_master());
        let rising: Vec<NodeId> = ids.iter().copied().filter(rises).collect();
        if self.by_role {
            Cast::by_role(snapshot, ids, &rising, mark)
        } else {
            Cast::new(snapshot, ids, mark)
        }
    }

    pub(super) fn commands<'a>(&self, cast: &'a Cast<'a>) -> Commands<'a> {
        Commands { cast, slot: cast.marked(MOVES).unwrap_or(0), from: self.from, to: self.to }
    }

    pub(super) fn draft<'a>(&self, cast: &'a Cast<'a>, way: &Way) -> Draft<'a> {
        let commands = self.commands(cast);
        Draft {
            clients: 1,
            keys: vec![Key { name: "key", slot: commands.slot, at: cast.name(&self.from), exists: true }],
            script: commands.all(way, false),
            again: commands.all(way, true),
            properties: ["S6"].into_iter().chain(PROPERTIES).collect(),
            goal: way.atomic.map(|_| commands.has_moved()),
            rules: way.rules,
            ..Draft::new(cast, "A slot moves, as slotproof plan was asked.")
        }
    }
}
