//! Claim: a replica shows no data after its master has dropped it, and a request that a client repeats after
//! its timeout has not run late.
//!
//! The worlds of the checker have no clocks, so these two small models count ticks. All clocks have one rate.

use slotproof_model::shard::commit::{Delay, LONGEST_HOLD_MS, ReadLease, Reading};
use slotproof_model::views::Watch;
use stateright::{Checker, Model, Property};

const NODE_TIMEOUT_MS: u64 = 15_000;
const NO_OLD_DATA: &str = "a dropped replica shows no data";
const TICK_MS: i64 = 150;
const LAST_MS: i64 = 9 * TICK_MS;
/// How often the master asks for a confirmation by itself, and how often the replica asks for a lease.
const EVENTS: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// The master does not wait for the confirmation of the marks before the request.
    GrantsAtOnce,
    /// The replica counts the lease from its arrival.
    CountsFromArrival,
    LastsTwiceAsLong,
}

/// A master and a member. Each message can be late for any time, and keeps its order.
struct Leases(Option<Fault>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Message {
    Mark,
    Confirmation,
    /// Both have the time at which the replica has asked.
    Request(i64),
    Grant(i64),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Shard {
    now_ms: i64,
    lease: ReadLease,
    to_replica: Vec<Message>,
    to_master: Vec<Message>,
    /// The time of each unconfirmed mark, with the request for a lease that waits for it.
    marks: Vec<(i64, Option<i64>)>,
    is_dropped: bool,
    writes: u8,
    requests: u8,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Tick,
    Write,
    Ask,
    MasterReads,
    ReplicaReads,
    Drop,
}

impl Shard {
    fn mark(&mut self, request: Option<i64>) {
        self.marks.push((self.now_ms, request));
        self.to_replica.push(Message::Mark);
    }

    fn shows_data(&self) -> bool {
        self.lease.reading(self.now_ms) == Reading::Runs
    }
}

impl Model for Leases {
    type State = Shard;
    type Action = Action;

    fn init_states(&self) -> Vec<Shard> {
        vec![Shard { now_ms: TICK_MS, ..Shard::default() }]
    }

    fn actions(&self, s: &Shard, actions: &mut Vec<Action>) {
        let is_late = |(at, _): &(i64, _)| s.now_ms.abs_diff(*at) > Watch::longest_lag_ms(NODE_TIMEOUT_MS);
        let possible = [
            (Action::Tick, s.now_ms < LAST_MS),
            (Action::Write, s.writes < EVENTS && !s.is_dropped),
            (Action::Ask, s.requests < EVENTS),
            (Action::MasterReads, !s.to_master.is_empty() && !s.is_dropped),
            (Action::ReplicaReads, !s.to_replica.is_empty()),
            (Action::Drop, s.marks.first().is_some_and(is_late) && !s.is_dropped),
        ];
        actions.extend(possible.into_iter().filter_map(|(action, may)| may.then_some(action)));
    }

    fn next_state(&self, before: &Shard, action: Action) -> Option<Shard> {
        let mut s = before.clone();
        match action {
            Action::Tick => s.now_ms += TICK_MS,
            Action::Write => {
                s.writes += 1;
                s.mark(None);
            }
            Action::Ask => {
                s.lease.asks(s.now_ms, true);
                s.requests += 1;
                s.to_master.push(Message::Request(s.lease.take_request()?));
            }
            Action::MasterReads => match s.to_master.remove(0) {
                Message::Request(at) if self.0 == Some(Fault::GrantsAtOnce) => {
                    s.to_replica.push(Message::Grant(at))
                }
                Message::Request(at) => s.mark(Some(at)),
                _ => s.to_replica.extend(s.marks.remove(0).1.map(Message::Grant)),
            },
            Action::ReplicaReads => match s.to_replica.remove(0) {
                Message::Grant(asked) => {
                    let from = if self.0 == Some(Fault::CountsFromArrival) { s.now_ms } else { asked };
                    let times = 1 + u64::from(self.0 == Some(Fault::LastsTwiceAsLong));
                    let until = from.saturating_add_unsigned(times * Watch::lease_ms(NODE_TIMEOUT_MS));
                    s.lease.take_grant(s.now_ms, from..until);
                }
                _ => s.to_master.push(Message::Confirmation),
            },
            Action::Drop => s.is_dropped = true,
        }
        Some(s)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(NO_OLD_DATA, |_, s: &Shard| !(s.is_dropped && s.shows_data())),
            Property::sometimes("a replica shows data", |_, s: &Shard| s.shows_data()),
            Property::sometimes("a replica is dropped", |_, s: &Shard| s.is_dropped),
        ]
    }
}

#[test]
#[ignore = "slow"]
fn a_lease_ends_before_its_replica_is_dropped() {
    let checker = Leases(None).checker().spawn_bfs().join();
    checker.assert_properties();
    assert_eq!(checker.unique_state_count(), 2_035_822);
    for fault in [Fault::GrantsAtOnce, Fault::CountsFromArrival, Fault::LastsTwiceAsLong] {
        let checker = Leases(Some(fault)).checker().spawn_bfs().join();
        assert!(checker.discovery(NO_OLD_DATA).is_some(), "{fault:?}");
    }
}

/// Returns the latest time at which a reply can leave, if its request arrives at 0 and is looked at in any
/// of the ticks. At each look the request may have to wait again.
fn latest_reply_ms(delay: Delay, looked_ms: i64, is_linearizable: bool) -> i64 {
    let later = |now_ms: i64| {
        let mut delay = delay;
        // A refused request has not run, so a client may repeat it at any time.
        (!delay.is_over(now_ms)).then(|| {
            delay.begin(now_ms, is_linearizable);
            latest_reply_ms(delay, now_ms, is_linearizable)
                .max(now_ms.saturating_add_unsigned(LONGEST_HOLD_MS))
        })
    };
    (looked_ms + TICK_MS..=LAST_MS).step_by(TICK_MS as usize).filter_map(later).max().unwrap_or(0)
}

#[test]
fn a_request_that_has_waited_is_answered_before_a_client_repeats_it() {
    const SHORTEST_TIMEOUT_MS: i64 = 2000;
    let latest = |is_linearizable| {
        let mut delay = Delay::default();
        delay.begin(0, is_linearizable);
        latest_reply_ms(delay, 0, is_linearizable)
    };
    assert!((1..SHORTEST_TIMEOUT_MS).contains(&latest(true)));
    assert!(latest(false) > SHORTEST_TIMEOUT_MS, "without the limit");
}
