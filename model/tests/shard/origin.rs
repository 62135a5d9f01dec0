//! Which of two copies of the data is newer.

use slotproof_model::Progress;
use slotproof_model::shard::{Origin, ReplicaData, Start};

const ME: &str = "abcdef";

/// Returns INFO of a replica whose history has branched from `second` at the offset `branch`.
fn info(id: &str, second: &str, branch: i64, write: u64) -> String {
    format!(
        "master_replid:{id}\r\nmaster_replid2:{second}\r\nsecond_repl_offset:{branch}\r\n\
         slave_repl_offset:900\r\nslave_last_write_offset:{write}\r\ndb0:keys=1\r\n"
    )
}

fn id(time: u64, name: &str) -> String {
    format!("5107{time:011x}{name}{}", "c".repeat(20))
}

fn newer_data(origin: &Origin, info: &str) -> Option<Progress> {
    origin.newer_data(ME, &ReplicaData::from_info(info)?)
}

fn is_behind(origin: &Origin, info: &str) -> bool {
    newer_data(origin, info).is_some()
}

#[test]
fn a_replica_with_all_loaded_writes_and_more_is_newer() {
    let (mine, other) = ("a".repeat(40), "b".repeat(40));
    let origin = Origin::parse(&Origin::mark(&mine, 100)).expect("a mark");
    assert!(is_behind(&origin, &info(&mine, &other, -1, 101)));
    assert!(!is_behind(&origin, &info(&mine, &other, -1, 100)), "only PINGs have followed");
    assert!(!is_behind(&origin, &info(&other, &other, 500, 800)), "another history");
    assert!(is_behind(&origin, &info(&other, &mine, 101, 800)));
    assert!(!is_behind(&origin, &info(&other, &mine, 100, 800)), "it has left the history too early");
    assert!(!is_behind(&Origin::Unknown, &info(&mine, &other, -1, 101)));
    assert!(is_behind(&Origin::Empty, &info(&other, &other, -1, 0)));
    let of_redis = |offset: u64| format!("master_replid:{mine}\r\nslave_repl_offset:{offset}\r\n");
    assert!(is_behind(&origin, &of_redis(101)) && !is_behind(&origin, &of_redis(100)));
    assert!(!is_behind(&Origin::Empty, &of_redis(1)), "it has no keys");
    let with_data = |id: &str| format!("slave_data_replid:{id}\r\n{}", info(&other, &other, -1, 101));
    assert!(is_behind(&origin, &with_data(&mine[..20])), "it has started from an append-only file");
    assert!(!is_behind(&Origin::Empty, &with_data("none")), "its keys are those of another shard");
    for wrong in ["#AT:", "#AT::1", "#AT:aaaaaaaaaaaa:x", "#TS:1"] {
        assert_eq!(Origin::parse(wrong.as_bytes()), None, "{wrong}");
    }
}

#[test]
fn a_replica_that_has_followed_a_later_life_of_its_master_is_newer() {
    let origin = Origin::parse(&Origin::mark(&id(50, "12345"), 100)).expect("a mark");
    let found = |id: &str, write| newer_data(&origin, &info(id, &"0".repeat(40), -1, write));
    assert_eq!(found(&id(49, "abcde"), 800), None, "it has missed the history of the files");
    assert_eq!(found(&id(51, "12345"), 800), None, "it has followed another master");
    let newer = [found(&id(50, "12345"), 800), found(&id(51, "abcde"), 0), found(&id(51, "abcde"), 1)];
    assert!(newer[0].is_some() && newer.is_sorted_by(|a, b| a < b), "{newer:?}");
}

#[test]
fn a_late_replica_learns_whether_its_master_has_started_without_its_writes() {
    let lacks = |origin: &Origin, time: u64, offset: u64| {
        let text = Start { id: id(60, "abcde"), origin: origin.clone() }.text();
        let replica = ReplicaData { id: &id(time, "abcde"), offset, second: None, has_keys: true };
        Start::parse(&text).is_some_and(|start| start.lacks(&replica))
    };
    let file = Origin::At { id: id(50, "abcde"), offset: 100 };
    assert!(lacks(&file, 50, 101) && lacks(&file, 55, 0) && lacks(&Origin::Empty, 50, 0));
    assert!(!lacks(&file, 50, 100) && !lacks(&file, 49, 800) && !lacks(&Origin::Unknown, 50, 101));
    assert!(!lacks(&file, 60, 800) && !lacks(&Origin::Empty, 61, 800), "it has followed this master since");
}

#[test]
fn a_shard_without_a_master_gets_the_replica_with_the_latest_write() {
    let (early, late) = (id(50, "abcde"), id(51, "12345"));
    let at = |id, offset| Some(ReplicaData { id, offset, second: None, has_keys: true });
    let newest = |a, b, keys| ReplicaData::newest([('a', keys, a), ('b', 5, b)]);
    assert_eq!(newest(at(&early, 101), at(&early, 100), 1), Some('a'));
    assert_eq!(newest(at(&late, 10), at(&early, 100), 1), Some('a'), "offsets of two histories say nothing");
    assert_eq!(newest(at(&late, 10), at(&early, 100), 0), Some('b'), "it has no keys");
    assert_eq!(newest(None, at(&early, 0), 9), Some('b'), "its keys are those of another shard");
}

#[test]
fn random_ids_do_not_show_which_replica_is_the_later_one() {
    let (early, late, one, other) = (id(50, "abcde"), id(51, "12345"), "e".repeat(40), "f".repeat(40));
    let at = |id, offset| ReplicaData { id, offset, second: None, has_keys: true };
    assert!(at(&late, 100).is_known_to_follow(&at(&early, 100)));
    assert!(!at(&late, 10).is_known_to_follow(&at(&early, 100)));
    assert!(!at(&early, 100).is_known_to_follow(&at(&late, 10)));
    assert!(at(&one, 10).is_known_to_follow(&at(&one, 10)));
    assert!(!at(&one, 9).is_known_to_follow(&at(&one, 10)));
    assert!(!at(&one, 99).is_known_to_follow(&at(&other, 10)));
    let branched = ReplicaData { second: Some((&other, 11)), ..at(&one, 99) };
    assert_eq!([10, 11].map(|offset| branched.is_known_to_follow(&at(&other, offset))), [true, false]);
}
