//! Decides which changes of a round may be lost, and checks the history of the clients.
//!
//! | what happened | what it may cost |
//! |---|---|
//! | a master was replaced, or started again without its last writes | the changes that it executed, unless its replicas had confirmed them, or a running job has moved them |
//! | all nodes of a shard crashed with snapshots | the changes since the save that it executed or imported before |
//!
//! Each other change counts as confirmed, also if the master of its new shard was replaced.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use slotproof_model::{Slot, key_slot};

use crate::lab::history::{Failovers, Operation, Verdict, Violation, ViolationKind, What, check};
use crate::lab::load::key_name;

/// The events of a round that can cost changes. Nodes are numbered as in [`Operation::node`].
#[derive(Debug, Default)]
pub(super) struct Excuses {
    pub(super) failovers: Failovers,
    /// The nodes that started again with old files or none, each with a time at which it was down.
    pub(super) restarts: BTreeMap<u16, u64>,
    /// The nodes of each shard.
    pub(super) shards: Vec<Vec<u16>>,
    /// The moves that took place, in their order: the slots, the source and the target.
    pub(super) moved: Vec<(RangeInclusive<u16>, u16, u16)>,
    /// Those of them whose job ran when the fault began. They have carried each change of their source.
    pub(super) carried: Vec<(RangeInclusive<u16>, u16, u16)>,
}

impl Excuses {
    /// Whether a change may be lost that `node` has acknowledged at this time, and no replica.
    pub(super) fn may_lose(&self, slot: Slot, node: u16, end_ns: u64) -> bool {
        let has_failed = self.failovers.replaced.contains(&node)
            || self.restarts.get(&node).is_some_and(|down| end_ns < *down);
        has_failed && !self.is_carried(slot, node) || self.is_rolled_back(slot, node, end_ns)
    }

    fn is_carried(&self, slot: Slot, node: u16) -> bool {
        self.carried.iter().any(|(slots, source, _)| *source == node && slots.contains(&u16::from(slot)))
    }

    /// Whether all nodes have crashed afterwards in a shard that had this change.
    fn is_rolled_back(&self, slot: Slot, node: u16, end_ns: u64) -> bool {
        let moves = self.moved.iter().filter(|(slots, ..)| slots.contains(&u16::from(slot)));
        let later = moves.skip_while(|(_, source, _)| !self.shard(node).contains(source));
        let has_crashed = |member: u16| {
            // `None` is the least value, so one node that ran all the time is enough.
            self.shard(member).iter().map(|it| self.restarts.get(it)).min().flatten() > Some(&end_ns)
        };
        later
            .map(|(.., target)| *target)
            .chain([node])
            .any(|it| has_crashed(it) && !self.is_carried(slot, it))
    }

    fn shard(&self, node: u16) -> &[u16] {
        self.shards.iter().find(|nodes| nodes.contains(&node)).map_or(&[], Vec::as_slice)
    }

    /// Checks the history of one key. Its first value was saved by all nodes of its shard.
    pub(super) fn check(&self, history: &[Operation]) -> Verdict {
        let Some(first) = history.first() else { return Verdict::default() };
        let slot = key_slot(key_name(first.key).as_bytes());
        let mut failovers = self.failovers.clone();
        failovers.replaced.extend(self.restarts.keys());
        failovers.promotions.extend(self.restarts.clone());
        let mut operations = Vec::new();
        for &operation in history {
            let (node, confirmed) = (operation.node, |n| Operation { what: What::Confirmed(n), ..operation });
            match (operation.what, operation.end_ns) {
                (What::Confirmed(_), Some(_)) if self.is_rolled_back(slot, node, operation.start_ns) => {
                    continue;
                }
                (What::Write(number) | What::Delete { number, .. }, Some(end_ns)) => {
                    if number == 1 || !self.may_lose(slot, node, end_ns) {
                        operations.push(confirmed(number));
                    } else {
                        // In a chain, the shard that lost this change may have served no client.
                        failovers.replaced.insert(node);
                    }
                }
                _ => {}
            }
            operations.push(operation);
        }
        let lost = lost_at_end(&operations);
        let mut verdict = check(operations, &failovers);
        verdict.violations.extend(lost);
        verdict
    }

    /// Returns a change of one key that a source's shard has acknowledged after its target's shard had served it.
    pub(super) fn second_writer(&self, history: &[Operation]) -> Option<Operation> {
        let slot = key_slot(key_name(history.first()?.key).as_bytes());
        let of = |node: u16| {
            history.iter().filter(move |it| it.end_ns.is_some() && self.shard(node).contains(&it.node))
        };
        self.moved.iter().filter(|(slots, ..)| slots.contains(&u16::from(slot))).find_map(
            |(_, source, target)| {
                let taken_ns = of(*target).filter_map(|it| it.end_ns).min()?;
                of(*source).copied().find(|it| {
                    it.start_ns > taken_ns && matches!(it.what, What::Write(_) | What::Delete { .. })
                })
            },
        )
    }
}

/// The last read comes after all faults. So it sees each confirmed change, whichever master has executed it.
fn lost_at_end(operations: &[Operation]) -> Option<Violation> {
    let answered = || operations.iter().filter(|it| it.end_ns.is_some());
    let at_least =
        answered().filter_map(|it| if let What::Confirmed(n) = it.what { Some(n) } else { None }).max()?;
    let seen = *answered().max_by_key(|it| it.start_ns)?;
    let is_lost = match seen.what {
        What::Read(Some(number)) => number < at_least,
        What::Read(None) => {
            !operations.iter().any(|it| matches!(it.what, What::Delete { number, .. } if number >= at_least))
        }
        _ => false,
    };
    is_lost.then_some(Violation {
        key: seen.key,
        kind: ViolationKind::LostConfirmed,
        seen,
        at_least,
        at_most: at_least,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    use What::{Confirmed, Read, Write};

    /// Whether a read may see this value, after `writer` has executed change 2 and these nodes have
    /// crashed. The key has moved from the nodes 0 and 1 to the nodes 2 and 3.
    fn allows(writer: u16, is_confirmed: bool, crashed: &[u16], down_ns: u64, seen: Option<u32>) -> bool {
        let excuses = after_crash(crashed, down_ns);

        let mut history = vec![at(10, 0, Write(1)), at(20, writer, Write(2)), at(50, 2, Read(seen))];
        history.extend(is_confirmed.then(|| at(30, writer, Confirmed(2))));
        excuses.check(&history).violations.is_empty()
    }

    fn after_crash(crashed: &[u16], down_ns: u64) -> Excuses {
        Excuses {
            restarts: crashed.iter().map(|node| (*node, down_ns)).collect(),
            shards: vec![vec![0, 1], vec![2, 3]],
            moved: vec![(0..=16383, 0, 2)],
            carried: vec![(0..=16383, 0, 2)],
            ..Excuses::default()
        }
    }

    fn at(start_ns: u64, node: u16, what: What) -> Operation {
        Operation { key: 0, what, start_ns, end_ns: Some(start_ns + 1), node }
    }

    #[test]
    fn a_crash_of_the_source_excuses_nothing_that_has_moved() {
        assert!(!allows(0, false, &[0], 40, Some(1)) && !allows(0, false, &[0, 1], 40, Some(1)));
    }

    #[test]
    fn no_crash_excuses_two_shards_that_serve_a_key() {
        let history =
            [at(10, 0, Write(1)), at(30, 2, Read(Some(1))), at(40, 0, Write(2)), at(50, 2, Read(Some(1)))];
        let excuses = after_crash(&[0], 20);
        assert_eq!(excuses.second_writer(&history), Some(history[2]));
        assert_eq!(excuses.second_writer(&history[..2]), None);
        assert!(!excuses.check(&history).violations.is_empty());
    }

    #[test]
    fn a_crash_costs_only_what_no_file_and_no_running_node_had() {
        assert!(allows(0, true, &[2, 3], 40, Some(1)), "the target's shard goes back to its snapshot");
        assert!(!allows(0, true, &[0, 1, 2, 3], 40, None), "the saved value stays");
        assert!(!allows(0, false, &[2, 3], 15, Some(1)), "the crash came before the change");
        assert!(!allows(0, false, &[2], 40, Some(1)), "the target's replica had all imported changes");
        assert!(!allows(2, false, &[0, 1], 40, Some(1)), "the source's shard never had the change");
        assert!(allows(2, false, &[2], 40, Some(1)), "only the master had the change");
        assert!(!allows(2, true, &[2], 40, Some(1)), "its replica had confirmed the change");
    }
}
