//! The rules that grant success to a command, and that spare a last copy.

use std::sync::Arc;

use slotproof_model::recipe::LastCopy;
use slotproof_model::recipe::membership::{Consent, Danger, Manner, Role, Step, leave};
use slotproof_model::recipe::outcome::{Cause, Goal, Intent, judge};
use slotproof_model::recipe::rebuild::order_of_copies;
use slotproof_model::recipe::sighting::{
    Sighting, Sightings, awaits_first_copy, had_none_ahead, hears_stranger, is_ahead_of_master,
    needs_comparison, should_take_over,
};
use slotproof_model::views::Stamp;
use slotproof_model::{NodeId, SLOTS, Slot, SlotSet};

/// Two masters, and a replica of the first one.
const A: u128 = 1;
const B: u128 = 2;
const R: u128 = 3;

type Event = fn(&mut Sightings);

fn id(n: u128) -> NodeId {
    NodeId::from_seed(n)
}

fn slots(range: std::ops::Range<u16>) -> SlotSet {
    let mut set = SlotSet::new(SLOTS);
    for slot in range {
        set.insert(Slot::new(slot));
    }
    set
}

fn at(nodes: &mut Sightings, n: u128) -> &mut Sighting {
    nodes.get_mut(&id(n)).expect("it answers")
}

fn after(events: &[Event]) -> Sightings {
    let all = [(A, "a", 0..1), (B, "b", 1..SLOTS), (R, "a", 0..0)];
    let mut nodes = Sightings::from_iter(all.clone().map(|(n, stream, owned)| {
        let mut it = Sighting::default();
        it.holding.master = (n == R).then_some(id(A));
        it.holding.is_linked = n == R;
        it.holding.keys = Some(5);
        it.holding.position = Some((stream.into(), 100));
        it.slots = slots(owned);
        it.view = all.clone().map(|(n, _, owned)| (id(n), Arc::new(slots(owned)))).into();
        it.run_id = Some("first".into());
        (id(n), it)
    }));
    events.iter().for_each(|event| event(&mut nodes));
    nodes
}

const NEW_STREAM: Event = |it| at(it, A).holding.position = Some(("new".into(), 0));
const UNLINKED: Event = |it| at(it, R).holding.is_linked = false;
const RESTART: Event = |it| {
    at(it, A).run_id = Some("second".into());
    NEW_STREAM(it);
    UNLINKED(it);
};
const EMPTY: Event = |it| at(it, A).holding.keys = Some(0);
const DELETION: Event = |it| at(it, A).holding.keys = Some(4);
const OLD_MASTER: Event = |it| {
    at(it, A).uptime_s = Some(3600);
    at(it, R).unlinked_s = Some(3);
    UNLINKED(it);
};
const DURABLE: Event = |it| at(it, A).is_durable = true;
const SILENT: Event = |it| drop(it.remove(&id(A)));
const FORK: Event = |it| at(it, A).fork = Some(("a".into(), 101));
const FORMER_REPLICA: Event = |it| at(it, B).fork = Some(("a".into(), 50));
const NEVER_LINKED: Event = |it| at(it, R).was_never_linked = true;
const EARLY_FORK: Event = |it| at(it, A).fork = Some(("a".into(), 100));
const FROM_SNAPSHOT: Event = |it| {
    NEVER_LINKED(it);
    at(it, R).is_from_snapshot = true;
    at(it, R).uptime_s = Some(1);
};
const ELECTION: Event = |it| at(it, R).vote_requests += 1;
const PROMOTION: Event = |it| {
    let replica = at(it, R);
    replica.holding.master = None;
    replica.holding.position = Some(("new".into(), 100));
    replica.fork = Some(("a".into(), 101));
    replica.slots = slots(0..1);
};
const DEMOTION: Event = |it| {
    at(it, A).holding.master = Some(id(R));
    at(it, A).slots = slots(0..0);
};
const LATE_WRITE: Event = |it| at(it, A).holding.position = Some(("a".into(), 101));
const DRAINED: Event = |it| {
    at(it, A).holding.master = Some(id(B));
    at(it, A).slots = slots(0..0);
    at(it, B).slots = slots(0..SLOTS);
};

#[test]
fn each_break_in_the_history_of_a_master_denies_success() {
    let cases: [(&[Event], &[Event], _); 24] = [
        (&[EARLY_FORK], &[NEW_STREAM, EARLY_FORK], None),
        (&[EARLY_FORK], &[NEW_STREAM, FORK], Some(Cause::Replaced)),
        (&[FORMER_REPLICA], &[FORMER_REPLICA], None),
        (&[PROMOTION], &[PROMOTION], Some(Cause::Replaced)),
        (&[RESTART], &[RESTART], None),
        (
            &[RESTART],
            &[RESTART, |it| at(it, R).holding.position = Some(("new".into(), 0))],
            Some(Cause::LeftBehind),
        ),
        (&[], &[RESTART, FORK], None),
        (&[], &[RESTART, EARLY_FORK], Some(Cause::Restarted)),
        (&[UNLINKED], &[RESTART, FORK], Some(Cause::Restarted)),
        (&[], &[LATE_WRITE], None),
        (&[], &[NEW_STREAM], None),
        (&[], &[SILENT], Some(Cause::Silent)),
        (&[], &[RESTART], Some(Cause::Restarted)),
        (&[DURABLE], &[RESTART, DURABLE], None),
        (&[DURABLE], &[RESTART], Some(Cause::Restarted)),
        (&[], &[RESTART, DURABLE], Some(Cause::Restarted)),
        (&[], &[PROMOTION], Some(Cause::Replaced)),
        (&[], &[PROMOTION, DEMOTION], None),
        (&[], &[PROMOTION, DEMOTION, LATE_WRITE], Some(Cause::Replaced)),
        (&[], &[PROMOTION, DEMOTION, NEW_STREAM, FORK], None),
        (&[], &[PROMOTION, DEMOTION, NEW_STREAM], Some(Cause::Replaced)),
        (&[], &[NEW_STREAM, FORK], Some(Cause::Replaced)),
        (&[], &[DRAINED], None),
        (&[], &[DRAINED, ELECTION], Some(Cause::Replaced)),
    ];
    for (n, (first, then, cause)) in cases.into_iter().enumerate() {
        let outcome = judge(&Intent::default(), &after(first), &after(then));
        assert_eq!(Vec::from_iter(outcome.breaks.iter().map(|it| it.cause)), cause.as_slice(), "case {n}");
        assert_eq!(outcome.is_done(), cause.is_none(), "case {n}");
    }
}

#[test]
fn a_member_that_serves_has_each_write_unless_its_shard_has_accepted_a_loss() {
    fn join(nodes: &mut Sightings, members: &[u128], shard: u64, number: u64) {
        members.iter().for_each(|n| at(nodes, *n).member_of = Some(Stamp { shard, number }));
    }
    const FIRST: Event = |it| join(it, &[A, R], 7, 2);
    const ELECTED: Event = |it| join(it, &[R], 7, 3);
    const TAKEOVER: Event = |it| join(it, &[R], 7, 1 << 48 | 1);
    let cases: [(&[Event], &[Event], _); 10] = [
        (&[FIRST], &[PROMOTION, ELECTED, SILENT], None),
        (&[FIRST], &[FIRST, RESTART, PROMOTION, ELECTED], None),
        (
            &[FIRST, RESTART],
            &[RESTART, FIRST, |it| at(it, R).holding.position = Some(("new".into(), 0))],
            None,
        ),
        (&[FIRST], &[FIRST, SILENT], Some(Cause::Silent)),
        (&[FIRST], &[FIRST, RESTART, |it| at(it, A).has_stopped = true], Some(Cause::Restarted)),
        (&[FIRST], &[FIRST, PROMOTION, TAKEOVER], Some(Cause::Replaced)),
        (&[FIRST], &[FIRST, RESTART, TAKEOVER], Some(Cause::Restarted)),
        (&[FIRST], &[PROMOTION, |it| join(it, &[R], 8, 3)], Some(Cause::Replaced)),
        (&[FIRST], &[PROMOTION, |it| join(it, &[R], 7, 1)], Some(Cause::Replaced)),
        (&[], &[PROMOTION, ELECTED], Some(Cause::Replaced)),
    ];
    for (n, (first, then, cause)) in cases.into_iter().enumerate() {
        let outcome = judge(&Intent::default(), &after(first), &after(then));
        assert_eq!(Vec::from_iter(outcome.breaks.iter().map(|it| it.cause)), cause.as_slice(), "case {n}");
    }
}

#[test]
fn a_break_names_the_moved_slots_and_the_copy() {
    let mut intent = Intent::default();
    intent.goals.push(Goal::Owns(id(A), slots(1..3)));
    let broken = judge(&intent, &after(&[]), &after(&[RESTART])).breaks.remove(0);
    assert_eq!((broken.master, broken.slots, broken.copies), (id(A), slots(0..3), vec![id(R)]));
}

#[test]
fn each_goal_can_be_missed() {
    let open: Event = |it| at(it, B).open = slots(0..1);
    let forgotten: Event = |it| it.values_mut().for_each(|node| drop(node.view.remove(&id(R))));
    let heard: Event = |it| drop([B, R].map(|n| at(it, n).view.insert(id(R), Arc::new(slots(0..1)))));
    let cases: [(_, &[Event], &[Event]); 8] = [
        (Goal::Owns(id(B), slots(0..1)), &[DRAINED], &[]),
        (Goal::Owns(id(B), slots(0..1)), &[DRAINED], &[DRAINED, open]),
        (Goal::Leads(id(R)), &[PROMOTION, DEMOTION, heard], &[PROMOTION, DEMOTION]),
        (Goal::Follows(id(A), id(B)), &[DRAINED], &[]),
        (Goal::Joined(id(R)), &[], &[forgotten]),
        (Goal::Left(id(R)), &[forgotten], &[]),
        (Goal::InOrder, &[], &[open]),
        (Goal::InOrder, &[], &[PROMOTION]),
    ];
    for (goal, reached, missed) in cases {
        let mut intent = Intent::default();
        intent.goals.push(goal);
        assert!(judge(&intent, &after(&[]), &after(reached)).is_done(), "{intent:?}");
        assert_eq!(judge(&intent, &after(&[]), &after(missed)).missed, intent.goals);
    }
}

#[test]
fn a_repair_leaves_no_keys_at_the_replica_of_a_dead_master() {
    let mut intent = Intent::default();
    intent.goals.push(Goal::InOrder);
    let nodes = after(&[DRAINED, SILENT]);
    let broken = judge(&intent, &nodes, &nodes).breaks.remove(0);
    assert_eq!((broken.cause, broken.copies), (Cause::LeftBehind, vec![id(R)]));
}

#[test]
fn a_possible_last_copy_is_neither_emptied_nor_awaited() {
    let cases: [(&[Event], _, _); 18] = [
        (&[RESTART, FROM_SNAPSHOT], Some(LastCopy::OtherHistory), true),
        (&[RESTART, FROM_SNAPSHOT, OLD_MASTER], Some(LastCopy::OtherHistory), false),
        (&[RESTART, FROM_SNAPSHOT, OLD_MASTER, EARLY_FORK], Some(LastCopy::OtherHistory), true),
        (
            &[RESTART, FROM_SNAPSHOT, DELETION, |it| at(it, A).vote_requests = 1],
            Some(LastCopy::FewerKeys),
            false,
        ),
        (&[NEW_STREAM, OLD_MASTER], Some(LastCopy::OtherHistory), false),
        (&[NEW_STREAM, OLD_MASTER, DELETION], Some(LastCopy::FewerKeys), false),
        (&[NEW_STREAM, OLD_MASTER, EMPTY], Some(LastCopy::FewerKeys), true),
        (&[RESTART, DELETION], Some(LastCopy::FewerKeys), true),
        (&[], None, false),
        (&[UNLINKED], None, false),
        (&[SILENT], Some(LastCopy::NoMaster), false),
        (&[RESTART], Some(LastCopy::OtherHistory), true),
        (&[RESTART, EMPTY], Some(LastCopy::FewerKeys), true),
        (&[RESTART, FORK], None, false),
        (&[RESTART, DURABLE], Some(LastCopy::OtherHistory), false),
        (&[RESTART, DURABLE, EMPTY], Some(LastCopy::FewerKeys), true),
        (&[RESTART, NEVER_LINKED], Some(LastCopy::OtherHistory), false),
        (&[RESTART, NEVER_LINKED, EMPTY], Some(LastCopy::FewerKeys), true),
    ];
    for (n, (events, sign, is_ahead)) in cases.into_iter().enumerate() {
        let nodes = after(events);
        assert_eq!(is_ahead_of_master(id(R), &nodes), is_ahead, "case {n}");
        for step in [Step::Reset(id(R)), Step::Replicate(id(R), id(B))] {
            assert_eq!(step.danger(&nodes, Consent::Spare), sign.map(Danger::Empties), "case {n}");
            assert_eq!(step.danger(&nodes, Consent::Last), None);
        }
    }
    assert_eq!(Step::Reset(id(R)).danger(&after(&[PROMOTION]), Consent::Last), Some(Danger::Changed));
}

#[test]
fn only_a_replica_that_has_had_the_keys_takes_over() {
    let danger =
        |events: &[Event]| Step::Failover(id(R), Manner::Takeover).danger(&after(events), Consent::Spare);
    assert_eq!(danger(&[RESTART, |it| at(it, A).holding.keys = Some(9)]), None);
    assert_eq!(danger(&[NEW_STREAM, |it| at(it, R).holding.keys = Some(0)]), Some(Danger::Overwrites(id(A))));
    let no_keys: Event = |it| at(it, R).holding.keys = Some(0);
    assert_eq!(danger(&[SILENT, UNLINKED, NEVER_LINKED, no_keys]), Some(Danger::Overwrites(id(A))));
    assert_eq!(danger(&[SILENT, UNLINKED, NEVER_LINKED]), None);
    assert_eq!(danger(&[SILENT, UNLINKED, no_keys]), None);
}

#[test]
fn a_master_leaves_after_its_replica_and_is_reset_last() {
    let [a, b, r] = [A, B, R].map(id);
    let roles =
        [(a, None), (b, None), (r, Some(a))].map(|(id, master)| Role { id, master, has_slots: id == b });
    let steps = vec![Step::Replicate(r, b), Step::Forget(b, a), Step::Forget(r, a), Step::Reset(a)];
    assert_eq!(leave(a, &roles), Some(steps));
    assert_eq!(leave(a, &[roles[0], roles[2]]), None);
}

#[test]
fn a_copy_of_another_shard_is_no_last_copy() {
    for (stream, is_ahead) in [("b", false), ("older", true)] {
        let mut nodes = after(&[UNLINKED, EMPTY]);
        at(&mut nodes, R).holding.position = Some((stream.into(), 100));
        assert_eq!(is_ahead_of_master(id(R), &nodes), is_ahead, "{stream}");
    }
}

#[test]
fn only_the_newer_of_two_replicas_is_named_and_promoted() {
    let mut nodes = after(&[RESTART, EMPTY]);
    let mut stale = after(&[UNLINKED, FROM_SNAPSHOT])[&id(R)].clone();
    stale.holding.position = Some(("a".into(), 50));
    nodes.insert(id(4), stale);
    assert_eq!([R, 4].map(|n| is_ahead_of_master(id(n), &nodes)), [true, false]);
    let dangers = [R, 4].map(|n| Step::Failover(id(n), Manner::Takeover).danger(&nodes, Consent::Spare));
    assert_eq!(dangers, [None, Some(Danger::Overwrites(id(R)))]);
}

#[test]
fn two_heartbeats_that_no_member_has_sent_show_a_stranger() {
    assert_eq!([9, 11, 12].map(|received| hears_stranger(10, received)), [false, false, true]);
}

#[test]
fn a_replica_behind_a_master_that_has_joined_another_shard_awaits_its_copy() {
    let joins: Event = |it| {
        at(it, A).holding.master = Some(id(B));
        at(it, A).was_never_linked = true;
    };
    assert!(awaits_first_copy(id(R), &after(&[joins])));
    assert!(is_ahead_of_master(id(R), &after(&[joins, |it| at(it, B).holding.keys = Some(0)])));
}

/// Both nodes have started from append-only files, and the replica has 22 keys and no link.
fn restarted_shard(keys_of_master: usize, process_of_master: &str) -> Sightings {
    let node = |master: Option<NodeId>, keys, process: &str| {
        let mut it = Sighting::default();
        (it.holding.master, it.holding.keys) = (master, Some(keys));
        it.holding.position = Some((process.into(), 0));
        (it.run_id, it.is_durable, it.was_never_linked) = (Some(process.into()), true, master.is_some());
        it
    };
    Sightings::from([
        (id(A), node(None, keys_of_master, process_of_master)),
        (id(R), node(Some(id(A)), 22, "replica")),
    ])
}

#[test]
fn a_takeover_is_the_second_choice_if_deletions_explain_the_difference() {
    let is_first = |keys, change: fn(&mut Sighting)| {
        let mut nodes = restarted_shard(keys, "first");
        change(at(&mut nodes, R));
        assert!(is_ahead_of_master(id(R), &nodes));
        should_take_over(id(R), &nodes)
    };
    assert_eq!([0, 11, 12, 21].map(|keys| is_first(keys, |_| ())), [true, true, false, false]);
    assert!(is_first(21, |it| it.is_from_snapshot = true));
    assert!(is_first(21, |it| it.was_never_linked = false));
    assert!(!should_take_over(id(R), &restarted_shard(22, "first")));
}

#[test]
fn only_the_expiry_of_keys_that_the_replica_can_have_explains_fewer_keys() {
    let is_ahead = |keys, expired, volatile, change: fn(&mut Sighting)| {
        let mut nodes = restarted_shard(keys, "first");
        (at(&mut nodes, A).expired_keys, at(&mut nodes, R).volatile_keys) = (expired, volatile);
        change(at(&mut nodes, R));
        is_ahead_of_master(id(R), &nodes)
    };
    assert!(!is_ahead(19, 3, 3, |_| ()));
    assert!(!is_ahead(0, 22, 22, |_| ()));
    assert!(is_ahead(19, 2, 22, |_| ()));
    assert!(is_ahead(19, 4, 2, |_| ()));
    assert!(is_ahead(19, 46, 22, |_| ()));
    assert!(is_ahead(19, 3, 3, |it| it.is_from_snapshot = true));
    assert!(is_ahead(19, 3, 3, |it| it.was_never_linked = false));
}

#[test]
fn as_many_keys_do_not_show_that_a_restarted_master_has_each_write() {
    let is_needed = |node, change: fn(&mut Sighting)| {
        let mut nodes = restarted_shard(22, "first");
        at(&mut nodes, A).is_durable = false;
        change(at(&mut nodes, node));
        assert!(!is_ahead_of_master(id(R), &nodes));
        needs_comparison(id(R), &nodes)
    };
    assert!(is_needed(A, |_| ()));
    assert!(is_needed(A, |it| it.uptime_s = Some(1000)));
    assert!(!is_needed(A, |it| it.is_durable = true));
    assert!(!is_needed(A, |it| it.vote_requests = 1));
    assert!(!is_needed(R, |it| it.holding.is_linked = true));
    assert!(!is_needed(R, |it| it.holding.keys = Some(0)));
}

#[test]
fn only_offsets_of_one_stream_order_two_copies() {
    assert_eq!(order_of_copies(("abcd", 9), ("ab", 7)), Some(std::cmp::Ordering::Greater));
    assert_eq!(order_of_copies(("abcd", 9), ("ac", 7)), None);
    assert_eq!(order_of_copies(("abcd", 9), ("abcd", 0)), None);
}

#[test]
fn only_the_histories_of_one_node_order_the_files_of_a_server() {
    use slotproof_model::shard::is_earlier_history;
    let (early, late, of_another) = ("510700000000001aaaaa", "510700000000002aaaaa", "510700000000002bbbbb");
    assert!(is_earlier_history(early, late));
    for (first, second) in [(late, early), (late, late), (early, of_another), (&"0".repeat(40), late)] {
        assert!(!is_earlier_history(first, second), "{first} {second}");
    }
}

#[test]
fn only_the_same_processes_make_fewer_keys_harmless() {
    let shard = restarted_shard;
    let now = shard(19, "first");
    assert!(is_ahead_of_master(id(R), &now));
    assert!(had_none_ahead(&shard(22, "first"), &now));
    assert!(!had_none_ahead(&shard(21, "first"), &now));
    assert!(!had_none_ahead(&shard(22, "first"), &shard(19, "second")));
    for unseen in [A, R] {
        let mut before = shard(22, "first");
        at(&mut before, unseen).holding.keys = None;
        assert!(!had_none_ahead(&before, &now));
        before.remove(&id(unseen));
        assert!(!had_none_ahead(&before, &now));
    }
}
