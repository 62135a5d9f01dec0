//! The places of nodes that have lost their `nodes.conf`.

use std::ops::Range;

use slotproof_model::recipe::rebuild::{Duplicate, Holder, Obstacle, missing_shard, outbid, rebuild};
use slotproof_model::recipe::sighting::Sighting;
use slotproof_model::{NodeId, SLOTS, Slot, key_slot};

const THIRDS: [Range<u16>; 3] = [0..5461, 5461..10923, 10923..SLOTS];

/// Returns a node with its part of 300 keys, from a snapshot of this stream at this offset.
fn node(seed: u128, range: &Range<u16>, snapshot: Option<(&str, u64)>) -> Holder {
    let mut data = with_keys("k", 300, range);
    data.fork = snapshot.map(|(stream, offset)| (stream.into(), offset + 1));
    data.holding.position = Some((format!("own {seed}"), snapshot.map_or(0, |it| it.1)));
    Holder { id: NodeId::from_seed(seed), used_slots: data.slots.len(), data, epoch: 0, is_unwritten: true }
}

fn with_keys(prefix: &str, keys: usize, range: &Range<u16>) -> Sighting {
    let mut data = Sighting::default();
    for slot in (0..keys).map(|n| key_slot(format!("{prefix}{n}").as_bytes())) {
        if range.contains(&u16::from(slot)) {
            data.slots.insert(slot);
        }
    }
    data.holding.keys = Some(data.slots.len());
    data
}

fn three() -> Vec<Holder> {
    (0..).zip(&THIRDS).zip(["a", "b", "c"]).map(|((n, range), it)| node(n, range, Some((it, 50)))).collect()
}

#[test]
fn the_newest_snapshot_leads_and_each_slot_gets_one_owner() {
    let lone = [three(), vec![node(3, &THIRDS[0], Some(("a", 51)))]].concat();
    let plan = rebuild(&[], &lone, &[], false).expect("a plan");
    assert_eq!(plan.duplicates, [Duplicate { node: lone[0].id, master: lone[3].id, is_superseded: true }]);
    for slot in (0..SLOTS).map(Slot::new) {
        let owners = Vec::from_iter(plan.masters.iter().filter(|it| it.1.contains(slot)).map(|it| it.0));
        assert_eq!(owners.len(), 1);
        assert!(lone[1..].iter().all(|it| !it.data.slots.contains(slot) || it.id == owners[0]));
    }
    assert!(plan.masters.iter().all(|(_, slots)| slots.ranges().count() == 1));
}

#[test]
fn a_copy_with_writes_of_its_own_is_not_superseded() {
    let mut written = node(3, &THIRDS[0], Some(("a", 40)));
    (written.is_unwritten, written.data.holding.position) = (false, Some(("own".into(), 45)));
    let others = [None, Some(("a", 51)), Some(("other", 40))].map(|it| node(3, &THIRDS[0], it));
    for copy in others.into_iter().chain([written]) {
        let plan = rebuild(&three(), &[copy], &[], false).expect("a plan");
        assert!(matches!(plan.duplicates[..], [Duplicate { is_superseded: false, .. }]), "{plan:?}");
    }
}

#[test]
fn a_node_of_another_cluster_gets_no_place() {
    for foreign in [node(3, &(0..SLOTS), None), Holder { epoch: 1, ..node(3, &THIRDS[0], None) }] {
        assert!(matches!(rebuild(&three(), &[foreign], &[], true), Err(Obstacle::SharedSlots(..))));
    }
}

#[test]
fn a_missing_shard_needs_consent() {
    for n in 0..3 {
        let mut others = three();
        let one = vec![others.remove(n)];
        for lone in [one, others] {
            assert!(matches!(rebuild(&[], &lone, &[], false), Err(Obstacle::MissingShard(_))));
            assert!(rebuild(&[], &lone, &[], true).is_ok());
        }
    }
}

#[test]
fn numbered_keys_do_not_look_like_a_missing_shard() {
    for prefix in ["", "k", "key:", "user:"] {
        for keys in [10, 100, 300, 3000] {
            let shards = THIRDS.map(|range| {
                let data = with_keys(prefix, keys, &range);
                Holder { used_slots: data.slots.len(), data, ..node(0, &range, None) }
            });
            assert_eq!(missing_shard(&shards.each_ref()), None, "{keys} keys like {prefix}0");
        }
    }
}

#[test]
fn a_master_may_meet_its_successor_only_if_that_has_its_writes() {
    let loser = |offset, keys, needs_proof| {
        let mut successor = Holder { epoch: 7, ..node(3, &THIRDS[0], Some(("a", offset))) };
        successor.data.holding.keys = Some(keys);
        outbid(&[three(), vec![successor]].concat(), needs_proof).map(|[it, _]| it.id)
    };
    let first = Some(three()[0].id);
    assert_eq!([loser(50, 2, true), loser(49, 2, true), loser(49, 2, false)], [None, first, first]);
    assert_eq!([loser(49, 300, true), loser(49, 300, false)], [first, None]);
}
