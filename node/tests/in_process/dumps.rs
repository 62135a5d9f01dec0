//! Dumps of the data set.

use std::sync::Arc;

use slotproof_node::data::{EncodingLimits, Expiry, Hash, Typed};
use slotproof_node::persistence::DumpStep;
use slotproof_node::rdb::{Item, RdbReader};

use super::Node;
use crate::support::Dice;

#[test]
fn a_large_value_is_written_in_small_pieces() {
    /// A piece has fewer bytes than this.
    const LARGE: usize = 128 * 1024;
    let mut node = Node::new(&[]);
    let (mut server, mut hash) = (node.engine.server(), Hash::default());
    for n in 0..200_000 {
        hash.set(n.to_string().as_bytes(), b"some value", &EncodingLimits::default());
    }
    server.keyspace().set(b"hash", hash.into_value(), Expiry::Never, 0);
    for as_rdb in [true, false] {
        let mut dump = match as_rdb {
            true => server.start_dump(&[], Arc::default()),
            false => server.start_dump_as_requests(),
        };
        let mut pieces = 0;
        while let DumpStep::More(piece) = dump.go_on(&mut server.data.dbs) {
            assert!(piece.len() < LARGE, "a piece of {} bytes", piece.len());
            pieces += 1;
        }
        assert!(pieces > 20 && dump.keys() == (1, 1), "{pieces} pieces");
    }
}

#[test]
fn a_dump_has_the_expiry_that_fields_had_when_it_began() {
    const FIELDS: usize = 20_000;
    let mut node = Node::new(&[]);
    for n in 0..FIELDS {
        let expiry = if n % 2 == 0 { format!("PXAT {}", 9_999_999_000_000 + n) } else { "KEEPTTL".into() };
        assert_eq!(node.run(&format!("HSETEX h {expiry} FIELDS 1 {n} value")), ":1");
    }
    let before = node.engine.data.dbs[0].get_even_expired(b"h").expect("the hash").0.to_value();
    let mut dump = node.engine.server().start_dump(&[], Arc::default());
    let (mut reader, mut dice) = (RdbReader::new(EncodingLimits::default(), true), Dice(1));
    let writes = [
        "HPERSIST h FIELDS 1 #",
        "HEXPIRE h 1000 FIELDS 1 #",
        "HSET h # new",
        "HDEL h #",
        "HPEXPIRE h 1 FIELDS 1 #",
    ];
    loop {
        for _ in 0..200 {
            assert!(
                !node.run(&dice.of(&writes).replace('#', &dice.below(FIELDS).to_string())).starts_with('-')
            );
        }
        node.engine.data.now_ms += 2;
        node.run("HRANDFIELD h");
        match dump.go_on(&mut node.engine.data.dbs) {
            DumpStep::More(piece) => reader.feed(&piece),
            DumpStep::Done(piece) => break reader.feed(&piece),
            DumpStep::Lost => panic!("the dump is lost"),
        }
    }
    let mut items = std::iter::from_fn(|| reader.read_item().expect("a good file"));
    assert!(items.any(|item| matches!(item, Item::Key { value, .. } if value == before)));
}
