//! Tests that hold for all forms in which collections are stored.

use std::collections::BTreeSet;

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
