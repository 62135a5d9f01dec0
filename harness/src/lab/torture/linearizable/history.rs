//! What the clients have done with one object, and the judgement of `porcupine-rs`.

use std::collections::VecDeque;
use std::time::Duration;

use porcupine_rs::{CheckResult, Model, Operation, check_operations_info_timeout};

/// A history whose check takes longer counts as a failure, because nothing is known of it.
const CHECK_LIMIT: Duration = Duration::from_secs(60);

/// What a request does. All written values are different.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Returns the value of a register or a counter.
    Get,
    /// Writes a value that may expire or not, and returns nothing.
    Set { value: i64, expires: bool },
    /// Writes a value or deletes it, and returns the old one.
    Swap(Option<i64>),
    /// Adds one to a counter, and returns it.
    Increment,
    /// Appends to a queue, and returns its length.
    Push(i64),
    /// Takes the first element of a queue.
    Pop,
    /// Returns the length of a queue.
    Length,
}

/// One request. The times are in microseconds.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) action: Action,
    pub(super) called: i64,
    /// When the reply came, and its value. Without one the request may take effect at any later time.
    pub(super) reply: Option<(i64, Option<i64>)>,
    /// The port that it was sent to.
    pub(super) port: u16,
    /// Whether it is an attempt that has timed out at a running node, and was repeated.
    pub(super) is_surplus: bool,
}

/// The sequential specification of registers, counters and queues.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Object {
    value: Option<i64>,
    /// Such a value may vanish at any time, and then stays away.
    expires: bool,
    queue: VecDeque<i64>,
}

impl Model for Object {
    type State = Self;
    type Op = (Action, Option<Option<i64>>);
    type Metadata = ();

    fn init() -> Self {
        Self::default()
    }

    fn step(state: &Self, (action, reply): &Self::Op) -> (bool, Self) {
        let mut next = state.clone();
        if next.expires && *reply == Some(None) {
            (next.value, next.expires) = (None, false);
        }
        let expected = match *action {
            Action::Get => next.value,
            Action::Set { value, expires } => {
                (next.value, next.expires) = (Some(value), expires);
                None
            }
            Action::Swap(value) => {
                next.expires = false;
                std::mem::replace(&mut next.value, value)
            }
            Action::Increment => Some(*next.value.insert(state.value.unwrap_or(0) + 1)),
            Action::Push(value) => {
                next.queue.push_back(value);
                Some(next.queue.len() as i64)
            }
            Action::Pop => next.queue.pop_front(),
            Action::Length => Some(next.queue.len() as i64),
        };
        (reply.is_none_or(|reply| reply == expected), next)
    }
}

/// Returns why the history of an object is not known to be linearizable.
pub(super) fn judge(history: &[Entry]) -> Option<String> {
    let operation = |entry: &Entry| Operation::<Object> {
        client_id: None,
        call_time: entry.called,
        return_time: entry.reply.map_or(i64::MAX, |(at, _)| at),
        op: (entry.action, entry.reply.map(|(_, value)| value)),
        metadata: None,
    };
    let operations: Vec<_> = history.iter().map(operation).collect();
    match porcupine_rs::check_operations_timeout(&operations, CHECK_LIMIT) {
        CheckResult::Ok => None,
        CheckResult::Unknown => Some(format!("its {} requests could not be checked in time", history.len())),
        CheckResult::Illegal => {
            Some(format!("no order explains its {} requests{}", history.len(), culprit(history, &operations)))
        }
    }
}

/// Whether a legal history needs a surplus attempt, so that a write has run twice.
pub(super) fn has_double_write(history: &[Entry]) -> bool {
    let calls = Vec::from_iter(history.iter().filter(|entry| !entry.is_surplus).cloned());
    calls.len() < history.len() && judge(&calls).is_some()
}

/// Describes the first reply that the longest legal order leaves out.
fn culprit(history: &[Entry], operations: &[Operation<Object>]) -> String {
    let (_, info) = check_operations_info_timeout(operations, CHECK_LIMIT);
    let longest = info.partial_linearizations.iter().flatten().max_by_key(|order| order.len());
    let ordered: std::collections::BTreeSet<usize> = longest.into_iter().flatten().copied().collect();
    let left = history.iter().enumerate().filter(|(at, _)| !ordered.contains(at));
    let first = left.filter_map(|(_, entry)| Some((entry.reply?, entry))).min_by_key(|(reply, _)| *reply);
    first.map_or(String::new(), |((at, value), Entry { action, port, .. })| {
        format!(": {action:?} at port {port} was answered with {value:?} after {} ms", at / 1000)
    })
}

#[cfg(test)]
mod tests {
    use super::Action::*;
    use super::*;

    /// Judges requests that follow each other.
    fn is_legal(requests: &[(Action, Option<Option<i64>>)]) -> bool {
        let entry = |(at, (action, reply)): (i64, &(Action, Option<Option<i64>>))| Entry {
            action: *action,
            called: 2 * at,
            reply: reply.map(|value| (2 * at + 1, value)),
            port: 1,
            is_surplus: false,
        };
        judge(&(0..).zip(requests).map(entry).collect::<Vec<_>>()).is_none()
    }

    #[test]
    fn a_repeated_write_counts_as_double_only_if_both_attempts_have_run() {
        let first = Entry { action: Increment, called: 0, reply: None, port: 1, is_surplus: true };
        let second = |count| Entry { reply: Some((1, Some(count))), is_surplus: false, ..first };
        assert_eq!([1, 2].map(|count| has_double_write(&[first.clone(), second(count)])), [false, true]);
    }

    #[test]
    fn a_lost_write_an_old_read_and_a_revived_key_are_illegal() {
        let (set, lease) = (Set { value: 1, expires: false }, Set { value: 1, expires: true });
        let (one, nothing) = (Some(Some(1)), Some(None));
        assert!(is_legal(&[(lease, nothing), (Get, one), (Get, nothing)]));
        assert!(is_legal(&[(Increment, None), (Get, nothing), (Get, one)]), "a write in doubt may come late");
        assert!(!is_legal(&[(Increment, None), (Get, one), (Get, nothing)]));
        assert!(!is_legal(&[(lease, nothing), (Get, nothing), (Get, one)]));
        assert!(!is_legal(&[(set, nothing), (Get, nothing)]));
        assert!(!is_legal(&[(Increment, one), (Increment, one)]));
        assert!(!is_legal(&[(Push(1), one), (Pop, one), (Pop, one)]));
        assert!(!is_legal(&[(Push(1), one), (Pop, nothing)]));
    }
}
