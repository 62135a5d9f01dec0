//! Tests of the recipes, as the scripts that they become.

use slotproof_model::NodeId;
use slotproof_model::recipe::{
    Attempt, Epochs, Holding, Keep, LastCopy, Masters, Method, Script, Settlement, SlotMove, Step, Trouble,
    split_at_recovery,
};

fn nodes() -> [NodeId; 3] {
    [1, 2, 3].map(NodeId::from_seed)
}

fn script(steps: &[Step], attempt: Attempt) -> Vec<String> {
    let name =
        |id: &NodeId| ["A", "B", "C"][nodes().iter().position(|it| it == id).expect("a node")].to_string();
    Script::new(0, &name, attempt).lines(steps)
}

fn masters() -> Masters {
    let mut masters = Masters::default();
    masters.running = nodes().into();
    masters
}

#[test]
fn a_move_has_the_order_of_redis_cli_and_waits_for_epochs() {
    let [a, b, c] = nodes();
    let mut recipe = SlotMove::new(a, b).with_others([c]);
    let mut expected = vec![
        "B: SETSLOT 0 IMPORTING A",
        "A: SETSLOT 0 MIGRATING B",
        "A -> B: MOVE 0",
        "wait A.up && B.up && B.current_epoch >= A.epoch && (B.epoch != A.epoch || B.epoch == 0)",
        "B: SETSLOT 0 NODE B",
        "A?: SETSLOT 0 NODE B",
        "C?: SETSLOT 0 NODE B",
    ];
    assert_eq!(script(&recipe.steps(), Attempt::First), expected);
    recipe.method = Method::RedisCli;
    expected.remove(3);
    assert_eq!(script(&recipe.steps(), Attempt::First), expected);
}

#[test]
fn a_claim_wins_if_the_target_knows_the_epoch_of_the_source_and_has_another() {
    for (source, target, current, wins) in
        [(7, 6, 7, true), (7, 6, 6, false), (7, 7, 7, false), (7, 8, 8, true), (0, 0, 0, true)]
    {
        assert_eq!(Epochs::new(source, target, current).claim_wins(), wins, "{source} {target} {current}");
    }
}

#[test]
fn a_move_that_has_stopped_halfway_is_finished_or_taken_back() {
    let ([a, b, c], mut trouble) = (nodes(), Trouble::default());
    (trouble.owners, trouble.holders) = (vec![a], vec![a]);
    (trouble.migrating, trouble.importing) = (vec![(a, b)], vec![(b, a)]);
    assert_eq!(trouble.keeper(|_| (0, 0)), Some(b));
    assert_eq!(trouble.usual(b, &masters()), SlotMove::new(a, b).with_others([c]).steps());
    // The target has no keys yet, but clients may write some there until the source has closed the slot.
    let back = ["B: SETSLOT 0 IMPORTING A", "A: SETSLOT 0 STABLE", "B -> A: MOVE 0", "B: SETSLOT 0 STABLE"];
    assert_eq!(script(&trouble.usual(a, &masters()), Attempt::Strict), back);
}

#[test]
fn a_slot_without_an_owner_gets_one_before_its_keys_move() {
    let ([a, b, _], mut trouble) = (nodes(), Trouble::default());
    trouble.holders = vec![a, b];
    assert_eq!(trouble.keeper(|id| (if *id == a { 3 } else { 1 }, 0)), Some(a));
    let steps = trouble.usual(a, &masters());
    let (first, then) = split_at_recovery(&steps);
    let expected = [
        "B: SETSLOT 0 IMPORTING A",
        "A: ADDSLOTS 0",
        "A: BUMPEPOCH",
        "B: SETSLOT 0 NODE A",
        "C: SETSLOT 0 NODE A",
    ];
    assert_eq!(script(first, Attempt::Strict), expected);
    assert_eq!(script(then, Attempt::Strict), ["B -> A: MOVE 0", "B: SETSLOT 0 STABLE"]);
}

#[test]
fn a_second_owner_gives_the_slot_up_after_its_keys_have_left() {
    let ([a, b, _], mut trouble, mut masters) = (nodes(), Trouble::default(), masters());
    (trouble.owners, trouble.holders, masters.strangers) = (vec![a, b], vec![a, b], vec![(b, a)]);
    let expected = ["B -> A: MOVE 0", "B: DELSLOTS 0", "A: BUMPEPOCH", "C: SETSLOT 0 NODE A"];
    assert_eq!(script(&trouble.usual(a, &masters), Attempt::Strict), expected);
}

#[test]
fn no_different_value_is_destroyed_without_an_option() {
    assert_eq!(Settlement::while_moving(false, false), Settlement::Leave);
    assert_eq!(Settlement::while_gathering(false, Keep::default()), Settlement::Leave);
    assert_eq!(Settlement::while_gathering(true, Keep::Misplaced), Settlement::DeleteAtSender);
}

#[test]
fn a_removal_empties_no_replica_that_may_have_the_last_copy() {
    use LastCopy::{FewerKeys, NoMaster, OtherHistory};
    let [a, b, c] = nodes();
    let node = |id, master, keys, is_linked| {
        let mut it = Holding::default();
        (it.master, it.keys, it.is_linked) = (master, keys, is_linked);
        (id, it)
    };
    let at = |history: &str, offset, (id, mut it): (NodeId, Holding)| {
        it.position = Some((history.into(), offset));
        (id, it)
    };
    let (full, few, empty) = (Some(2), Some(1), Some(0));
    let master = |keys| node(a, None, keys, false);
    let [linked, cut_off] = [true, false].map(|is_linked| move || node(b, Some(a), full, is_linked));
    let below = || node(c, Some(b), full, true);
    for (leaver, answering, lost) in [
        (b, vec![master(full), linked()], None),
        (b, vec![master(empty), linked()], None),
        (b, vec![master(full), cut_off()], Some((b, OtherHistory))),
        (b, vec![master(few), cut_off()], Some((b, FewerKeys))),
        (a, vec![master(empty), cut_off()], Some((b, FewerKeys))),
        (b, vec![master(None), cut_off()], Some((b, FewerKeys))),
        (b, vec![at("x", 5, master(few)), at("x", 5, cut_off())], None),
        (b, vec![at("x", 4, master(few)), at("x", 5, cut_off())], Some((b, FewerKeys))),
        (b, vec![at("y", 9, master(few)), at("x", 5, cut_off())], Some((b, FewerKeys))),
        (b, vec![linked()], Some((b, NoMaster))),
        (a, vec![cut_off()], Some((b, NoMaster))),
        (c, vec![cut_off()], None),
        (b, vec![cut_off(), node(c, Some(a), full, false)], Some((b, NoMaster))),
        (b, vec![node(b, Some(a), None, false)], Some((b, NoMaster))),
        (b, vec![node(b, Some(a), empty, false)], None),
        (c, vec![master(full), linked(), below()], None),
        (c, vec![master(empty), cut_off(), below()], Some((c, FewerKeys))),
        (b, vec![master(few), node(b, Some(a), few, false), below()], Some((c, FewerKeys))),
        (c, vec![linked(), below()], Some((c, NoMaster))),
        (c, vec![node(b, Some(c), full, true), below()], Some((b.max(c), NoMaster))),
    ] {
        let answering = answering.into_iter().collect();
        assert_eq!(LastCopy::lost_with(leaver, &answering), lost, "{leaver}: {answering:?}");
    }
}
