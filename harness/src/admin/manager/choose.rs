//! Decides which slots `reshard` and `rebalance` move. No node is contacted here.

use std::collections::BTreeMap;

use slotproof_model::{NodeId, SLOTS, SlotSet};

use super::Move;
use super::plan::{Transfer, balance, portions, take_lowest};
use super::survey::{Member, Survey, set_of};
use crate::admin::{Result, failed};

/// The slots to move. A missing part is asked for.
#[derive(Clone, Debug, Default)]
pub struct Reshard {
    /// The sources (names or addresses, with commas between them), or `all`.
    pub from: Option<String>,
    /// The name or address of the target.
    pub to: Option<String>,
    /// The number of slots.
    pub slots: Option<usize>,
}

/// How to distribute the slots among the masters.
#[derive(Clone, Debug)]
pub struct Rebalance {
    /// Weights of masters, by name or address. Other masters have the weight 1.
    pub weights: Vec<(String, f64)>,
    /// Whether masters without slots get some, too.
    pub use_empty_masters: bool,
    /// The greatest difference from its share that a node may have, in percent.
    pub threshold: f64,
    /// Whether the moves are only printed.
    pub simulate: bool,
}

impl Reshard {
    /// Returns the moves. Nothing may be missing in `self`.
    ///
    /// # Errors
    /// When something is missing, or a node is no master.
    pub(crate) fn moves(&self, survey: &Survey) -> Result<Vec<Move>> {
        let (Some(from), Some(to), Some(slots)) = (&self.from, &self.to, self.slots) else {
            return Err(failed("--from, --to and --slots say what is to move"));
        };
        let slots = number(slots)?;
        let to = master(survey, to).ok_or_else(|| failed(unknown(to)))?;
        let moves = taken(survey, &sources(survey, from, to)?, to, slots);
        if moves.is_empty() { Err(failed("the source nodes have no slots")) } else { Ok(moves) }
    }
}

/// Checks that this number of slots can be moved.
pub(crate) fn number(slots: usize) -> Result<usize> {
    if slots == 0 || slots > usize::from(SLOTS) {
        return Err(failed(format!("cannot move {slots} slots: choose a number from 1 to {SLOTS}")));
    }
    Ok(slots)
}

/// Returns the master with this name or address.
pub(crate) fn master(survey: &Survey, name: &str) -> Option<NodeId> {
    survey.find(name).filter(|m| m.is_master()).map(|m| m.id)
}

/// Returns the error message for a name that belongs to no master.
pub(crate) fn unknown(name: &str) -> String {
    format!("*** The specified node ({name}) is not known or not a master, please retry.")
}

/// Returns all masters that can give slots to `to`.
pub(crate) fn all_sources(survey: &Survey, to: NodeId) -> Vec<NodeId> {
    survey.masters().filter(|m| m.id != to && !m.slots.is_empty()).map(|m| m.id).collect()
}

/// Returns the sources from a list with commas between the names, or from `all`.
pub(crate) fn sources(survey: &Survey, given: &str, to: NodeId) -> Result<Vec<NodeId>> {
    let mut chosen: Vec<NodeId> = Vec::new();
    for name in given.split(',') {
        if name == "all" {
            return Ok(all_sources(survey, to));
        }
        let id = master(survey, name).ok_or_else(|| failed(unknown(name)))?;
        if id == to {
            return Err(failed("*** It is not possible to use the target node as source node."));
        }
        if !chosen.contains(&id) {
            chosen.push(id);
        }
    }
    Ok(chosen)
}

/// Returns the moves that take this number of slots from the sources, in proportion to what each
/// owns.
pub(crate) fn taken(survey: &Survey, from: &[NodeId], to: NodeId, slots: usize) -> Vec<Move> {
    let masters: Vec<&Member> = from.iter().filter_map(|id| survey.member(id)).collect();
    let sets: Vec<&SlotSet> = masters.iter().map(|m| &m.slots).collect();
    let portions = portions(&sets, slots).into_iter();
    portions.map(|(i, slot)| Move { slot, from: masters[i].id, to }).collect()
}

/// Returns the set of these slots, or an error if one of the numbers is too great.
pub(crate) fn existing(slots: &[u16]) -> Result<SlotSet> {
    match slots.iter().find(|slot| **slot >= SLOTS) {
        Some(slot) => Err(failed(format!("there is no slot {slot}: the last one is {}", SLOTS - 1))),
        None => Ok(set_of(slots.iter().copied())),
    }
}

/// Returns the moves that bring these slots to `to`, from whichever other masters own them.
pub(crate) fn gathered(survey: &Survey, slots: &SlotSet, to: NodeId) -> Vec<Move> {
    let mut moves = Vec::new();
    for source in survey.masters().filter(|m| m.id != to) {
        let given = source.slots.iter().filter(|slot| slots.contains(*slot));
        moves.extend(given.map(|slot| Move { slot: slot.into(), from: source.id, to }));
    }
    moves.sort_by_key(|it| it.slot);
    moves
}

/// The masters among which the slots are distributed, and the number of slots that must move
/// between them.
pub(crate) struct Shares<'a> {
    pub(crate) involved: Vec<&'a Member>,
    pub(crate) total: f64,
    pub(crate) transfers: Vec<Transfer>,
}

impl Rebalance {
    /// Computes how many slots each master gives to which other master.
    ///
    /// # Errors
    /// When a weight is wrong, or belongs to no master.
    pub(crate) fn shares<'a>(&self, survey: &'a Survey) -> Result<Shares<'a>> {
        let mut weights: BTreeMap<NodeId, f64> = BTreeMap::new();
        for (name, weight) in &self.weights {
            let node =
                master(survey, name).ok_or_else(|| failed(format!("*** No such master node {name}")))?;
            if !weight.is_finite() || *weight < 0.0 {
                return Err(failed(format!("the weight of {name} is {weight}, but must be 0 or more")));
            }
            weights.insert(node, *weight);
        }
        let involved: Vec<&Member> =
            survey.masters().filter(|m| self.use_empty_masters || !m.slots.is_empty()).collect();
        let nodes: Vec<(usize, f64)> =
            involved.iter().map(|m| (m.slots.len(), weights.get(&m.id).copied().unwrap_or(1.0))).collect();
        let total: f64 = nodes.iter().map(|n| n.1).sum();
        if total <= 0.0 {
            return Err(failed("no node has a weight above 0, so no node could own the slots"));
        }
        Ok(Shares { transfers: balance(&nodes, self.threshold), involved, total })
    }

    /// Returns the moves of single slots.
    ///
    /// # Errors
    /// As [`Self::shares`]. Also when each master has its share already.
    pub(crate) fn moves(&self, survey: &Survey) -> Result<Vec<Move>> {
        let moves = self.shares(survey)?.moves();
        if moves.is_empty() {
            Err(failed("no slot has to move: each master has its share"))
        } else {
            Ok(moves)
        }
    }
}

impl Shares<'_> {
    /// Returns the moves of single slots.
    pub(crate) fn moves(&self) -> Vec<Move> {
        let mut sets: Vec<SlotSet> = self.involved.iter().map(|m| m.slots.clone()).collect();
        let mut moves = Vec::new();
        for t in &self.transfers {
            let (from, to) = (self.involved[t.from].id, self.involved[t.to].id);
            let slots = take_lowest(&mut sets[t.from], t.slots);
            moves.extend(slots.into_iter().map(|slot| Move { slot, from, to }));
        }
        moves
    }
}
