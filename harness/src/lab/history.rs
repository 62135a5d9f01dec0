//! Checks what clients did and saw. No acknowledged write may be lost, and no deleted key may come
//! back. No read may return a value that is older than a known one, or that was not written yet.
//!
//! Each key has one writer, which numbers its changes (writes and deletions) 1, 2, 3 and so on. It
//! continues only after the last change was acknowledged, and stops after a change of unknown
//! outcome. So the state of a key is a number that only grows, and each read must see a number
//! within a known range.
//!
//! For such keys this check is equivalent to linearizability: a test compares it with the tester of
//! Stateright. After a failover a key may fall back to an older value, because replication is
//! asynchronous. `check` knows what a failover excuses.

mod failovers;

use std::collections::BTreeMap;
use std::fmt;

pub use self::failovers::Excused;
pub use self::failovers::Failovers;

/// One operation on one key. Refused operations are left out, because they were not executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The key's number.
    pub key: u32,
    /// What was done.
    pub what: What,
    /// When it was sent, in nanoseconds since the start of the history.
    pub start_ns: u64,
    /// When its reply arrived, or `None` without a reply.
    pub end_ns: Option<u64>,
    /// The node that executed it, as a position in a list that all clients share. Without a reply
    /// it has no meaning.
    pub node: u16,
}

/// What an operation did or saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// The write with this number.
    Write(u32),
    /// A deletion.
    Delete {
        /// Its number.
        number: u32,
        /// Whether the key existed, according to the reply.
        found: Option<bool>,
    },
    /// A read that saw the value with this number, or no value.
    Read(Option<u32>),
    /// A read that saw a value which no client wrote to this key.
    ReadForeign,
    /// A replica has confirmed the change with this number (WAIT).
    Confirmed(u32),
}

/// An observation that is impossible in a correct cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The key's number.
    pub key: u32,
    /// Its kind.
    pub kind: ViolationKind,
    /// The operation that shows it.
    pub seen: Operation,
    /// The smallest number that the key can have had at that time.
    pub at_least: u32,
    /// The greatest number that the key can have had at that time.
    pub at_most: u32,
}

/// Kinds of violations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ViolationKind {
    /// An acknowledged write is missing, or an older value is there.
    LostWrite,
    /// A key exists although its deletion was acknowledged.
    DeletedKeyBack,
    /// A value that was not written yet, or that belongs to another key.
    ForeignValue,
    /// A failover has lost a change that a replica had confirmed.
    LostConfirmed,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            ViolationKind::LostWrite => "acknowledged write lost",
            ViolationKind::DeletedKeyBack => "deleted key back",
            ViolationKind::ForeignValue => "value that no client wrote",
            ViolationKind::LostConfirmed => "a write that a replica had confirmed is lost",
        };
        let Operation { what, start_ns, end_ns, .. } = self.seen;
        let end_ms = end_ns.map_or("?".into(), |ns| (ns / 1_000_000).to_string());
        write!(
            f,
            "key {}: {kind}: {what:?} between {} and {end_ms} ms, when its number was {} to {}",
            self.key,
            start_ns / 1_000_000,
            self.at_least,
            self.at_most
        )
    }
}

/// The result of checking a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The number of keys.
    pub keys: usize,
    /// The number of acknowledged writes.
    pub writes: usize,
    /// The number of acknowledged deletions.
    pub deletions: usize,
    /// The number of reads that saw a possible value.
    pub reads: usize,
    /// The number of writes and deletions without a reply.
    pub unknown: usize,
    /// The number of writes and deletions that a replica had confirmed.
    pub confirmed: usize,
    /// Losses after failovers that are excused, because replication is asynchronous.
    pub excused: Excused,
    /// All observations that are impossible in a correct cluster.
    pub violations: Vec<Violation>,
}

/// Checks a history during which replicas may have replaced their masters. The operations may come in
/// any order. If a key is not linearizable as a whole, each time between failovers is checked separately.
pub fn check(mut operations: Vec<Operation>, failovers: &Failovers) -> Verdict {
    operations.sort_unstable_by_key(|o| (o.key, o.start_ns));
    let mut verdict = Verdict::default();
    for of_key in operations.chunk_by(|a, b| a.key == b.key) {
        verdict.keys += 1;
        let earlier = verdict.violations.len();
        check_key(of_key, &mut verdict);
        let strict = verdict.violations.split_off(earlier);
        if strict.is_empty() {
            continue;
        }
        match failovers.excuse(of_key, &strict) {
            Ok(excused) => verdict.excused.add(excused),
            Err(violations) => verdict.violations.extend(violations),
        }
    }
    verdict
}

/// A write or deletion of one key.
#[derive(Clone, Copy)]
struct Change {
    exists: bool,
    start_ns: u64,
    end_ns: Option<u64>,
}

/// Checks the operations of one key, which are sorted by their start.
fn check_key(operations: &[Operation], verdict: &mut Verdict) {
    // Number 0 stands for the key before its first write.
    let mut changes = vec![Change { exists: false, start_ns: 0, end_ns: Some(0) }];
    // For the end of each read, the greatest number that was seen up to then.
    let mut known: BTreeMap<u64, u32> = BTreeMap::new();
    for operation in operations {
        let (number, exists) = match operation.what {
            What::Write(number) => (number, true),
            What::Delete { number, .. } => (number, false),
            What::Confirmed(_) => {
                verdict.confirmed += 1;
                continue;
            }
            What::Read(_) | What::ReadForeign => continue,
        };
        assert_eq!(number as usize, changes.len(), "a writer numbers its changes one after the other");
        assert!(
            changes.last().is_some_and(|c| c.end_ns.is_some()),
            "a change of unknown outcome is a key's last"
        );
        changes.push(Change { exists, start_ns: operation.start_ns, end_ns: operation.end_ns });
        match (operation.end_ns, exists) {
            (None, _) => verdict.unknown += 1,
            (Some(_), true) => verdict.writes += 1,
            (Some(_), false) => verdict.deletions += 1,
        }
    }
    for operation in operations {
        let acknowledged = changes.partition_point(|c| c.end_ns.is_some_and(|end| end < operation.start_ns));
        let read_before = known.range(..operation.start_ns).next_back().map_or(0, |(_, &n)| n);
        // Change 0 is acknowledged from the beginning, so there is always one.
        let at_least = read_before.max(acknowledged.saturating_sub(1) as u32);
        let until = operation.end_ns.unwrap_or(u64::MAX);
        let at_most = changes.partition_point(|c| c.start_ns <= until).saturating_sub(1) as u32;
        let range = at_least as usize..=(at_most.max(at_least)) as usize;
        let mut report = |kind| {
            verdict.violations.push(Violation {
                key: operation.key,
                kind,
                seen: *operation,
                at_least,
                at_most,
            });
        };
        let seen = match operation.what {
            What::Write(_) | What::Confirmed(_) => continue,
            What::Delete { number, found } => {
                // Only this writer changes the key, so the change before this one decides.
                let existed = changes[number as usize - 1].exists;
                match found {
                    Some(found) if found != existed && existed => report(ViolationKind::LostWrite),
                    Some(found) if found != existed => report(ViolationKind::DeletedKeyBack),
                    _ => {}
                }
                continue;
            }
            What::Read(None) => match range.clone().find(|&n| !changes[n].exists) {
                Some(n) => n as u32,
                None => {
                    report(ViolationKind::LostWrite);
                    continue;
                }
            },
            What::Read(Some(n)) if range.contains(&(n as usize)) && changes[n as usize].exists => n,
            What::Read(Some(n)) if n < at_least && changes[n as usize].exists => {
                let deleted = changes[n as usize + 1..=at_least as usize].iter().any(|c| !c.exists);
                report(if deleted { ViolationKind::DeletedKeyBack } else { ViolationKind::LostWrite });
                continue;
            }
            What::Read(Some(_)) | What::ReadForeign => {
                report(ViolationKind::ForeignValue);
                continue;
            }
        };
        verdict.reads += 1;
        if let Some(end) = operation.end_ns {
            note(&mut known, end, seen);
        }
    }
}

/// Records that `number` was seen at the time `end`. The values of the map grow with its keys.
fn note(known: &mut BTreeMap<u64, u32>, end: u64, number: u32) {
    if known.range(..=end).next_back().is_some_and(|(_, &n)| n >= number) {
        return;
    }
    let outdone: Vec<u64> = known.range(end..).take_while(|&(_, &n)| n <= number).map(|(&e, _)| e).collect();
    for e in outdone {
        known.remove(&e);
    }
    known.insert(end, number);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::random::Random;

    fn op(what: What, start_ns: u64, end_ns: u64) -> Operation {
        Operation { key: 0, what, start_ns, end_ns: Some(end_ns), node: 0 }
    }

    fn lost(what: What, start_ns: u64) -> Operation {
        Operation { key: 0, what, start_ns, end_ns: None, node: 0 }
    }

    fn delete(number: u32, found: bool) -> What {
        What::Delete { number, found: Some(found) }
    }

    fn kinds(operations: &[Operation]) -> Vec<ViolationKind> {
        check(operations.to_vec(), &Failovers::default()).violations.iter().map(|v| v.kind).collect()
    }

    use ViolationKind::{DeletedKeyBack, ForeignValue, LostWrite};
    use What::{Read, Write};

    #[test]
    fn a_history_without_fault() {
        let operations = [
            op(Read(None), 0, 1),
            op(Write(1), 2, 6),
            op(Read(None), 3, 4),
            op(Read(Some(1)), 3, 5),
            op(Read(Some(1)), 7, 8),
            op(delete(2, true), 9, 12),
            op(Read(Some(1)), 10, 11),
            op(Read(None), 13, 14),
            op(delete(3, false), 15, 16),
            op(Write(4), 17, 18),
            lost(Write(5), 19),
            op(Read(Some(4)), 20, 21),
            op(Read(Some(5)), 22, 23),
            op(Read(Some(5)), 24, 25),
        ];
        let verdict = check(operations.to_vec(), &Failovers::default());
        assert_eq!(verdict.violations, []);
        assert_eq!((verdict.keys, verdict.writes, verdict.deletions), (1, 2, 2));
        assert_eq!((verdict.reads, verdict.unknown), (9, 1));
    }

    #[test]
    fn a_lost_write_is_found() {
        assert_eq!(kinds(&[op(Write(1), 0, 1), op(Read(None), 2, 3)]), [LostWrite]);
        assert_eq!(kinds(&[op(Write(1), 0, 1), op(Write(2), 2, 3), op(Read(Some(1)), 4, 5)]), [LostWrite]);
        assert_eq!(kinds(&[op(Write(1), 0, 1), op(delete(2, false), 2, 3)]), [LostWrite]);
    }

    #[test]
    fn a_key_that_comes_back_is_found() {
        let written = [op(Write(1), 0, 1), op(delete(2, true), 2, 3)];
        assert_eq!(kinds(&[written[0], written[1], op(Read(Some(1)), 4, 5)]), [DeletedKeyBack]);
        assert_eq!(kinds(&[written[0], written[1], op(delete(3, true), 4, 5)]), [DeletedKeyBack]);
    }

    #[test]
    fn a_value_that_nobody_wrote_is_found() {
        assert_eq!(kinds(&[op(Read(Some(1)), 0, 1), op(Write(1), 2, 3)]), [ForeignValue]);
        assert_eq!(kinds(&[op(What::ReadForeign, 0, 1)]), [ForeignValue]);
        assert_eq!(kinds(&[op(Read(Some(7)), 0, 1)]), [ForeignValue]);
        assert_eq!(kinds(&[op(delete(1, false), 0, 1), op(Read(Some(1)), 2, 3)]), [ForeignValue]);
    }

    #[test]
    fn reads_do_not_go_back() {
        // While the write is under way, each read is possible alone, but not the new value before
        // the old one.
        let write = op(Write(1), 0, 10);
        assert_eq!(kinds(&[write, op(Read(Some(1)), 1, 2), op(Read(None), 3, 4)]), [LostWrite]);
        assert_eq!(kinds(&[write, op(Read(None), 1, 2), op(Read(Some(1)), 3, 4)]), []);
        assert_eq!(kinds(&[write, op(Read(Some(1)), 1, 4), op(Read(None), 3, 5)]), []);
        // If a read has seen a write of unknown outcome, later reads must see it too.
        assert_eq!(kinds(&[lost(Write(1), 0), op(Read(Some(1)), 1, 2), op(Read(None), 3, 4)]), [LostWrite]);
        assert_eq!(kinds(&[lost(Write(1), 0), op(Read(None), 1, 2), op(Read(Some(1)), 3, 4)]), []);
    }
    /// Returns a random history of one writer and two readers. The register answers with its number
    /// at a random moment of each operation, or with an older number.
    fn random_history(random: &mut Random) -> Vec<Operation> {
        let mut free_at = [1; 3];
        let (mut written, mut operations) = (0, Vec::new());
        for _ in 0..7 {
            let client = random.below(3) as usize;
            let start = free_at[client] + random.below(6);
            let end = start + 1 + random.below(12);
            free_at[client] = end + 1;
            let what = if client == 0 {
                written += 1;
                Write(written)
            } else {
                Read(Some(random.below(4) as u32).filter(|n| *n > 0))
            };
            // Equal times would leave the order open, so the times of all clients differ.
            operations.push(Operation {
                node: client as u16,
                ..op(what, 3 * start + client as u64, 3 * end + client as u64)
            });
        }
        operations
    }

    /// Whether Stateright finds an order of these operations that a register allows.
    fn is_linearizable(operations: &[Operation]) -> bool {
        use stateright::semantics::register::{Register, RegisterOp, RegisterRet};
        use stateright::semantics::{ConsistencyTester, LinearizabilityTester};

        let mut events: Vec<(u64, bool, &Operation)> = operations
            .iter()
            .flat_map(|o| [(o.start_ns, false, o), (o.end_ns.unwrap_or(u64::MAX), true, o)])
            .collect();
        events.sort_by_key(|(at, ..)| *at);
        let mut tester = LinearizabilityTester::new(Register(0));
        for (_, ends, o) in events {
            let (asked, answered) = match o.what {
                Write(n) => (RegisterOp::Write(n), RegisterRet::WriteOk),
                Read(seen) => (RegisterOp::Read, RegisterRet::ReadOk(seen.unwrap_or(0))),
                _ => unreachable!("the history has writes and reads"),
            };
            let noted =
                if ends { tester.on_return(o.node, answered) } else { tester.on_invoke(o.node, asked) };
            noted.expect("a client does one thing at a time");
        }
        tester.is_consistent()
    }

    #[test]
    #[ignore = "slow"]
    fn the_verdict_is_that_of_a_linearizability_tester() {
        const SEED: u64 = 1;
        let mut random = Random::new(SEED);
        let mut found = [0, 0];
        for round in 0..20_000 {
            let history = random_history(&mut random);
            let linearizable = is_linearizable(&history);
            assert_eq!(
                check(history.clone(), &Failovers::default()).violations.is_empty(),
                linearizable,
                "seed {SEED}, round {round}: {history:?}"
            );
            found[usize::from(linearizable)] += 1;
        }
        assert!(found.iter().all(|n| *n > 1000), "both verdicts occur: {found:?}");
    }
}
