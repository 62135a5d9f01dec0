//! Decides which losses a failover excuses. A replica that replaces its master may lack the last
//! writes of that master. A replaced master that cannot hear of it may answer with old values for a
//! moment.
//!
//! The time during which a node is a master is called its reign here. Within a reign the history of
//! a key must be linearizable, starting from any value. That first value must not be older than a
//! change that a replica had confirmed.

use std::collections::{BTreeMap, BTreeSet};

use super::{Operation, Verdict, Violation, ViolationKind, What, check_key};

/// The failovers that were observed during a history. Nodes are numbered as in [`Operation::node`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failovers {
    /// Masters that were replaced by a replica without their consent.
    pub replaced: BTreeSet<u16>,
    /// Replicas that became masters, each with a time at which it was still a replica.
    pub promotions: Vec<(u16, u64)>,
}

/// Losses after failovers that are excused, because replication is asynchronous.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Excused {
    /// The number of acknowledged writes and deletions that are lost.
    pub changes: usize,
    /// The number of reads that saw an old value at a replaced master.
    pub reads: usize,
}

impl Excused {
    /// Adds the losses of another part of the history.
    pub(crate) fn add(&mut self, other: Self) {
        self.changes += other.changes;
        self.reads += other.reads;
    }
}

/// The operations on one key that one node executed while it was a master.
struct Reign {
    operations: Vec<Operation>,
    begun_ns: u64,
}

impl Failovers {
    /// Checks a key whose history is not linearizable as a whole. `strict` holds the violations of
    /// that check.
    ///
    /// # Errors
    /// The violations, if failovers do not excuse them.
    pub(super) fn excuse(
        &self,
        operations: &[Operation],
        strict: &[Violation],
    ) -> Result<Excused, Vec<Violation>> {
        let answered = || operations.iter().filter(|o| o.end_ns.is_some());
        if !answered().any(|o| self.replaced.contains(&o.node)) {
            return Err(strict.to_vec());
        }
        let mut lost = BTreeSet::new();
        for reign in self.reigns(operations) {
            let Some(first) = first_value(&reign, operations) else { return Err(strict.to_vec()) };
            let Some(first) = first.number else { continue };
            // Changes that other nodes had acknowledged before this reign, and that its node did
            // not have.
            let missing =
                answered().filter(|o| o.end_ns < Some(reign.begun_ns) && number(o.what) > Some(first));
            for operation in missing.filter(|o| !reign.operations.contains(o)) {
                match operation.what {
                    What::Confirmed(n) => {
                        let kind = ViolationKind::LostConfirmed;
                        let (key, seen) = (operation.key, reign.operations[0]);
                        return Err(vec![Violation { key, kind, seen, at_least: n, at_most: n }]);
                    }
                    _ => drop(lost.insert(number(operation.what))),
                }
            }
        }
        let is_stale =
            |v: &&Violation| matches!(v.seen.what, What::Read(_)) && self.replaced.contains(&v.seen.node);
        Ok(Excused { changes: lost.len(), reads: strict.iter().filter(is_stale).count() })
    }

    /// Groups the operations by the reign in which they were executed. A change without a reply may
    /// belong to any reign, so it is added to all.
    fn reigns(&self, operations: &[Operation]) -> Vec<Reign> {
        let mut reigns: BTreeMap<(u16, usize), Vec<Operation>> = BTreeMap::new();
        for operation in operations.iter().filter(|o| o.end_ns.is_some()) {
            let is_earlier = |p: &&(u16, u64)| p.0 == operation.node && Some(p.1) < operation.end_ns;
            let reign = (operation.node, self.promotions.iter().filter(is_earlier).count());
            reigns.entry(reign).or_default().push(*operation);
        }
        let unanswered: Vec<Operation> = operations.iter().filter(|o| o.end_ns.is_none()).copied().collect();
        let reigns = reigns.into_values().map(|mut operations| {
            let begun_ns = operations[0].start_ns;
            operations.extend(&unanswered);
            Reign { operations, begun_ns }
        });
        reigns.collect()
    }
}

/// Returns the number of a change, or `None` for a read.
fn number(what: What) -> Option<u32> {
    match what {
        What::Write(number) | What::Delete { number, .. } | What::Confirmed(number) => Some(number),
        What::Read(_) | What::ReadForeign => None,
    }
}

/// The value of a key at the beginning of a reign.
#[derive(Clone, Copy)]
struct First {
    exists: bool,
    /// The newest change that may have left this value, or `None` if no operation has seen the
    /// value.
    number: Option<u32>,
}

/// Returns a value for the beginning of a reign from which its operations are linearizable, or
/// `None` if there is none.
fn first_value(reign: &Reign, all: &[Operation]) -> Option<First> {
    let own: Vec<u32> =
        reign.operations.iter().filter(|o| is_change(o)).filter_map(|o| number(o.what)).collect();
    let seen = reign.operations.iter().find_map(|o| match o.what {
        What::Read(Some(n)) if !own.contains(&n) => Some((n, o.end_ns)),
        _ => None,
    });
    let others = || all.iter().filter(|o| is_change(o) && !own.contains(&number(o.what).unwrap_or(0)));
    let candidates = match seen {
        // The value must have been written, and not later than it was seen.
        Some((n, end)) => {
            others().find(|o| o.what == What::Write(n) && Some(o.start_ns) < end)?;
            vec![First { exists: true, number: Some(n) }]
        }
        None => {
            let deletion =
                |o: &Operation| matches!(o.what, What::Delete { .. }).then(|| number(o.what)).flatten();
            let newest = others().filter_map(deletion).max().unwrap_or(0);
            let is_seen = reign.operations.iter().find(|o| is_change(o) || o.what == What::Read(None));
            let number = is_seen.filter(|o| o.what == What::Read(None)).map(|_| newest);
            vec![First { exists: false, number }, First { exists: true, number: None }]
        }
    };
    candidates.into_iter().find(|first| is_linearizable(reign, *first, &own))
}

fn is_change(operation: &Operation) -> bool {
    matches!(operation.what, What::Write(_) | What::Delete { .. })
}

/// Whether the operations of a reign are linearizable if the key starts with this value. The value
/// is renumbered as change 1, and the changes of the reign follow.
fn is_linearizable(reign: &Reign, first: First, own: &[u32]) -> bool {
    let renumbered = |n: u32| own.iter().position(|o| *o == n).map(|at| at as u32 + 2);
    let beginning = if first.exists { What::Write(1) } else { What::Delete { number: 1, found: None } };
    let mut operations = vec![Operation { key: 0, what: beginning, start_ns: 0, end_ns: Some(0), node: 0 }];
    for operation in &reign.operations {
        let what = match operation.what {
            What::Write(n) => What::Write(renumbered(n).unwrap_or(0)),
            What::Delete { number, found } => What::Delete { number: renumbered(number).unwrap_or(0), found },
            What::Read(Some(n)) if first.number == Some(n) => What::Read(Some(1)),
            What::Read(Some(n)) => renumbered(n).map_or(What::ReadForeign, |n| What::Read(Some(n))),
            other => other,
        };
        operations.push(Operation { what, ..*operation });
    }
    let mut verdict = Verdict::default();
    check_key(&operations, &mut verdict);
    verdict.violations.is_empty()
}

#[cfg(test)]
mod tests {
    use super::super::check;
    use super::*;

    use What::{Confirmed, Read, Write};

    /// Returns a history from the answers of nodes. The operations follow each other in time.
    fn history(answers: &[(u16, What)]) -> Vec<Operation> {
        let operation = |(at, (node, what)): (u64, &(u16, What))| Operation {
            key: 0,
            what: *what,
            start_ns: 10 * at + 1,
            end_ns: Some(10 * at + 5),
            node: *node,
        };
        (0..).zip(answers).map(operation).collect()
    }

    /// Returns the verdict if node 1 has replaced node 0.
    fn judged(answers: &[(u16, What)]) -> Verdict {
        let failovers = Failovers { replaced: [0].into(), promotions: vec![(1, 0)] };
        check(history(answers), &failovers)
    }

    fn kinds(verdict: &Verdict) -> Vec<ViolationKind> {
        verdict.violations.iter().map(|v| v.kind).collect()
    }

    #[test]
    fn a_failover_excuses_writes_that_no_replica_had_confirmed() {
        let answers = [(0, Write(1)), (0, Confirmed(1)), (0, Write(2)), (0, Write(3)), (1, Read(Some(1)))];
        let verdict = judged(&answers);
        assert_eq!(verdict.violations, []);
        assert_eq!((verdict.confirmed, verdict.excused), (1, Excused { changes: 2, reads: 0 }));
        assert_eq!(kinds(&check(history(&answers), &Failovers::default())), [ViolationKind::LostWrite]);
    }

    #[test]
    fn a_confirmed_write_is_never_excused() {
        let answers = [(0, Write(1)), (0, Write(2)), (0, Confirmed(2)), (1, Read(Some(1)))];
        assert_eq!(kinds(&judged(&answers)), [ViolationKind::LostConfirmed]);
        let nothing = [(0, Write(1)), (0, Confirmed(1)), (1, Read(None))];
        assert_eq!(kinds(&judged(&nothing)), [ViolationKind::LostConfirmed]);
    }

    #[test]
    fn a_stale_read_between_failovers_is_found() {
        // Node 1 begins with an old value, which is excused. But it must not return this value
        // after a newer one.
        let answers = [(0, Write(1)), (0, Write(2)), (1, Read(Some(1))), (1, Write(3)), (1, Read(Some(1)))];
        assert_eq!(judged(&answers[..4]).violations, []);
        assert!(kinds(&judged(&answers)).contains(&ViolationKind::LostWrite));
        // The first value of a reign must not change without a write.
        let answers = [(0, Write(1)), (0, Write(2)), (1, Read(Some(1))), (1, Read(Some(2)))];
        assert!(!judged(&answers).violations.is_empty());
    }

    #[test]
    fn a_master_that_was_replaced_may_answer_with_old_values() {
        let answers =
            [(0, Write(1)), (0, Confirmed(1)), (1, Write(2)), (0, Read(Some(1))), (1, Read(Some(2)))];
        let verdict = judged(&answers);
        assert_eq!(verdict.violations, []);
        assert_eq!(verdict.excused, Excused { changes: 0, reads: 1 });
        // The new master has no such excuse.
        let answers = answers.map(|(node, what)| (1 - node, what));
        let failovers = Failovers { replaced: [3].into(), ..Failovers::default() };
        assert_eq!(kinds(&check(history(&answers), &failovers)), [ViolationKind::LostWrite]);
    }

    #[test]
    fn a_node_that_becomes_master_again_is_judged_as_one() {
        let answers =
            [(0, Write(1)), (1, Write(2)), (1, Confirmed(2)), (0, Read(Some(2))), (1, Read(Some(1)))];
        let failovers = Failovers { replaced: [0, 1].into(), promotions: vec![(1, 6), (0, 28)] };
        assert_eq!(check(history(&answers[..4]), &failovers).violations, []);
        assert!(!check(history(&answers), &failovers).violations.is_empty());
    }
}
