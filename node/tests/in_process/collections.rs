//! Tests that hold for all forms in which collections are stored.

use std::collections::BTreeSet;

use slotproof_node::data::{End, List, Overdue};
use slotproof_node::memory;

use super::Node;

/// Returns the bulk strings of a reply.
fn words(reply: &str) -> Vec<String> {
    reply.lines().filter(|line| !line.starts_with(['*', '$'])).map(String::from).collect()
}

#[test]
fn a_scan_misses_no_member_of_a_collection_that_is_stored_again() {
    for (add, scan) in [("SADD next #", "SSCAN"), ("HSET next # 1", "HSCAN"), ("ZADD next 1 #", "ZSCAN")] {
        let mut node = Node::new(&[]);
        let mut members: Vec<String> = (0..600).map(|n| format!("m{n}")).collect();
        let (mut cursor, mut met) = ("0".to_owned(), BTreeSet::new());
        while met.is_empty() || cursor != "0" {
            members.reverse();
            members.iter().for_each(|member| assert_eq!(node.run(&add.replace('#', member)), ":1"));
            assert_eq!(node.run("RENAME next k"), "+OK");
            let mut found = words(&node.run(&format!("{scan} k {cursor} COUNT 200")));
            cursor = found.remove(0);
            met.extend(found);
        }
        assert!(members.iter().all(|member| met.contains(member)), "{scan}");
    }
}

#[test]
fn numbers_keep_their_text() {
    let edges = (0..=64).flat_map(|bits| [1i128 << bits, (1 << bits) - 1]).flat_map(|n| [n, -n, -n - 1]);
    let others = ["-0", "+1", "01", "1.0", "-", "1e3"].map(String::from);
    let all = Vec::from_iter(edges.map(|n| n.to_string()).chain(others).collect::<BTreeSet<_>>());
    let mut node = Node::new(&[]);
    for some in all.chunks(50) {
        node.run("DEL h z s");
        node.run("SADD s text");
        for text in some {
            for request in ["HSET h # #", "ZADD z 0 #", "SADD s #", "SISMEMBER s #"] {
                assert_eq!(node.run(&request.replace('#', text)), ":1", "{request} {text}");
            }
            assert_eq!(words(&node.run(&format!("HGET h {text}"))), [text.as_str()]);
        }
        node.run("SREM s text");
        for request in ["HKEYS h", "ZRANGE z 0 -1", "SMEMBERS s"] {
            assert_eq!(words(&node.run(request)), some, "{request}");
        }
    }
    let mut list = List::default();
    all.iter().for_each(|text| list.push(End::Right, text));
    for left in (1..=all.len()).rev().step_by(7) {
        list.keep(0, left);
        assert!(list.elements().eq(all[..left].iter().map(String::as_bytes)));
        assert!(list.elements().rev().eq(all[..left].iter().rev()));
    }
}

#[test]
fn memory_usage_adds_up_to_the_growth() {
    let shapes = [
        ("SET @ #", "EXPIRE @ 999"),
        ("APPEND @ #", "EXPIRE @ 999"),
        ("RPUSH @ #", "LPOP @"),
        ("SADD @ #", "SREM @ #"),
        ("ZADD @ 1 #", "ZREM @ #"),
        ("HSET @ # 1", "HDEL @ #"),
        ("HSETEX @ EX 999 FIELDS 1 # 1", "HDEL @ #"),
        ("XADD @ * f #", "XGROUP CREATE @ # 0"),
    ];
    let mut node = Node::new(&[]);
    assert_eq!(node.run("CONFIG SET slowlog-log-slower-than -1 latency-tracking no"), "+OK");
    for (add, change) in shapes {
        let sizes = [(60, 1, 1), (400, 1, 9), (60, 2, 200), (12, 30, 70), (6, 150, 300)];
        for ((keys, size, width), slots) in sizes.map(|it| (it, 1)).into_iter().chain([((60, 1, 20), 60)]) {
            node.run("FLUSHALL");
            node.run("HSETEX first EX 999 FIELDS 1 f 1");
            node.run("EXPIRE first 999");
            // The first use of a command allocates its statistics.
            for request in [add, change, "MEMORY USAGE @"] {
                node.run(request);
            }
            let before = memory::balance();
            for (request, count) in [(add, size), (change, size - size / 4)] {
                if count == size && request == change && !change.starts_with("EXPIRE") {
                    continue;
                }
                let names = (0..keys).map(|key| format!("{{{}}}{key}", key % slots));
                for key in names.clone() {
                    for n in 0..count {
                        let reply =
                            node.run(&request.replace('@', &key).replace('#', &format!("{n:0width$}")));
                        assert!(!reply.starts_with('-'), "{reply}");
                    }
                }
                let mut sum = 0;
                for key in names {
                    sum += node.run(&format!("MEMORY USAGE {key}"))[1..].parse::<isize>().expect("a size");
                }
                let growth = memory::balance() - before;
                assert!((sum - growth).abs() < growth / 10, "{request}, {size} x {width}: {sum} of {growth}");
            }
        }
    }
}

#[test]
fn a_replica_draws_no_expired_field() {
    let mut node = Node::new(&[]);
    for n in 0..40 {
        node.run(&format!("HSET h stays{n} 1"));
        node.run(&format!("HSETEX h EX 10 FIELDS 1 goes{n} 1"));
    }
    node.engine.data.db().set_overdue(Overdue::Hidden);
    node.engine.data.now_ms += 20_000;
    for (count, len) in
        [("", 1), (" 0", 0), (" 20", 20), (" 30", 30), (" 99", 40), (" -20", 20), (" -99", 99)]
    {
        let drawn = words(&node.run(&format!("HRANDFIELD h{count}")));
        assert!(drawn.len() == len && drawn.iter().all(|field| field.starts_with("stays")), "{drawn:?}");
        assert!(count.contains('-') || BTreeSet::from_iter(drawn).len() == len);
    }
    assert_eq!(node.run("HLEN h"), ":40");
}
