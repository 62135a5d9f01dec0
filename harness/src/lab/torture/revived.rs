//! Excuses deleted keys that come back because the source of a move has died while its replica stood
//! still, or because its target has died within MIGRATE.
//!
//! MIGRATE copies a key first, and deletes it second. A replica that has missed the deletion takes over
//! with a second copy. A client then deletes only one of the two, and the other one comes back. No rule
//! prevents this while keys move one by one. A lost write is not excused.

use std::collections::BTreeSet;

use crate::lab::history::{Failovers, Operation, Violation, What, check};

/// Returns the `moving` keys that a node still had when its last change deleted them. If the target of a MIGRATE
/// dies before it answers, the source keeps such a key, and the target's replica can have it too.
pub(super) fn last_deleted_at(node: u16, operations: &[Operation], moving: &[u32]) -> Vec<u32> {
    let changes = |o: &&Operation| o.node == node && matches!(o.what, What::Write(_) | What::Delete { .. });
    let last = |key| operations.iter().filter(|o| o.key == key).filter(changes).max_by_key(|o| o.start_ns);
    let deletes = |o: &Operation| matches!(o.what, What::Delete { found: Some(true), .. });
    moving.iter().copied().filter(|key| last(*key).is_some_and(deletes)).collect()
}

/// Removes from a history what shows that one of the `moving` keys exists after its deletion. Returns the
/// number of keys that the failovers alone do not excuse.
pub(super) fn excuse(operations: &mut Vec<Operation>, moving: &[u32], failovers: &Failovers) -> usize {
    let moving: BTreeSet<u32> = moving.iter().copied().collect();
    let of = |keys: &BTreeSet<u32>| operations.iter().filter(|o| keys.contains(&o.key)).copied().collect();
    let unexcused = check(of(&moving), failovers).violations.iter().map(|v| v.key).collect();
    let history: Vec<Operation> = of(&unexcused);
    let deletions: BTreeSet<(u32, u32)> = history
        .iter()
        .filter_map(|o| if let What::Delete { number, .. } = o.what { Some((o.key, number)) } else { None })
        .collect();
    let is_revival = |v: &Violation| {
        let exists = match v.seen.what {
            What::Read(Some(number)) => number < v.at_least,
            What::Delete { found, .. } => found == Some(true),
            _ => false,
        };
        exists && deletions.contains(&(v.key, v.at_least))
    };
    let revivals: Vec<Operation> = check(history, &Failovers::default())
        .violations
        .into_iter()
        .filter(is_revival)
        .map(|v| v.seen)
        .collect();
    let keys: BTreeSet<u32> = revivals.iter().map(|o| o.key).collect();
    operations.retain_mut(|operation| {
        let is_flagged = keys.contains(&operation.key) && revivals.contains(operation);
        match &mut operation.what {
            What::Delete { found, .. } if is_flagged => *found = None,
            _ => return !is_flagged,
        }
        true
    });
    keys.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use What::{Delete, Read, Write};

    /// Returns the number of excused keys, and the number of violations that are left.
    fn judged(key: u32, answers: &[What]) -> (usize, usize) {
        let operation = |(at, what): (u64, &What)| Operation {
            key,
            what: *what,
            start_ns: 10 * at + 1,
            end_ns: Some(10 * at + 5),
            node: 0,
        };
        let mut history = (0..).zip(answers).map(operation).collect();
        let excused = excuse(&mut history, &[1], &Failovers::default());
        (excused, check(history, &Failovers::default()).violations.len())
    }

    #[test]
    fn the_death_of_a_target_excuses_only_deletions_at_the_source() {
        let deletion = Delete { number: 2, found: Some(true) };
        let history = [(1, deletion, 0, 1), (2, deletion, 1, 1), (3, deletion, 0, 1), (3, Write(3), 0, 2)]
            .map(|(key, what, node, start_ns)| Operation { key, what, start_ns, end_ns: Some(9), node });
        assert_eq!(last_deleted_at(0, &history, &[1, 2, 3]), [1]);
    }

    #[test]
    fn only_a_deleted_key_of_a_moving_slot_is_excused() {
        let deletion = |number| Delete { number, found: Some(true) };
        let revived = [Write(1), deletion(2), Read(Some(1)), deletion(3)];
        assert_eq!(judged(1, &revived), (1, 0));
        assert_eq!(judged(2, &revived), (0, 2), "its slot does not move");
        assert_eq!(judged(1, &[Write(1), deletion(2), Write(3), Read(Some(1))]), (0, 1), "a write is lost");
        assert_eq!(judged(1, &[Write(1), Read(None)]), (0, 1));
        assert_eq!(judged(1, &[Write(1), deletion(2), Read(Some(9))]), (0, 1), "no client wrote this");
    }
}
