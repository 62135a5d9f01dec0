//! Any bytes that RESTORE may get as a block of keys.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use slotproof_model::key_slot;
use slotproof_node::commands;
use slotproof_node::config::Config;
use slotproof_node::data::{EncodingLimits, Value};
use slotproof_node::engine::{Engine, Place};
use slotproof_node::observe::{Level, Log};
use slotproof_node::rdb::{Item, RdbReader, dump, restore};
use slotproof_node::resp::OwnedArgs;

/// The first byte of a block that has entries of a stream.
const ENTRIES: u8 = 200;

type Keys = BTreeMap<Vec<u8>, (Value, Option<i64>)>;

thread_local! {
    /// A server without keys, and a client of it. A new one would take much longer than a block.
    static SERVER: RefCell<(Engine, Place)> = {
        let log = Log::open("/dev/null", Level::Warning).expect("a log");
        let mut engine = Engine::new(Config::default(), Rc::new(log), commands::table());
        let client = engine.server().register_repeater("blocks".into());
        RefCell::new((engine, client))
    };
}

/// Sends the bytes as a block of the slot of `k`, and checks that:
///
/// - A block that is refused stores no key.
/// - One with entries gives a stream that can be dumped and restored.
/// - Any other has the keys that the same bytes have in an RDB file, and all of them are in that slot.
///
/// Returns whether the block was taken.
///
/// # Panics
/// If one of these does not hold.
pub(super) fn block(data: &[u8]) -> bool {
    let (result, stored) = SERVER.with_borrow_mut(|(engine, client)| {
        let (request, mut server) =
            (OwnedArgs::new([&b"RESTORE"[..], b"k", b"0", data, b"BLOCK"]), engine.server());
        let result = server.while_repeating(|server| server.repeat(*client, request.args()));
        let all =
            server.keyspace().iter().map(|(key, value, expiry)| (key.to_vec(), (value.to_value(), expiry)));
        let stored: Keys = all.collect();
        server.keyspace().drop_slot(key_slot(b"k"));
        assert!(server.keyspace().is_empty(), "a key is in another slot");
        (result, stored)
    });
    if result.is_ok() && data[0] == ENTRIES {
        let (limits, (stream, _)) = (EncodingLimits::default(), &stored[&b"k"[..]]);
        assert_eq!((stream.type_name(), stored.len()), ("stream", 1));
        assert_eq!(restore(&dump(stream, false, &limits), &limits).as_ref(), Ok(stream));
        return true;
    }
    assert_eq!(stored, if result.is_ok() { in_file(data) } else { Keys::new() }, "{result:?}");
    result.is_ok()
}

fn in_file(entries: &[u8]) -> Keys {
    let (mut reader, mut keys) = (RdbReader::new(EncodingLimits::default(), false), Keys::new());
    reader.feed(&[b"REDIS0012", entries, b"\xff\0\0\0\0\0\0\0\0"].concat());
    loop {
        match reader.read_item().expect("a file with a block is valid").expect("it is whole") {
            // The greatest time stands for no expiry in a keyspace.
            Item::Key { key, value, expiry, .. } => {
                drop(keys.insert(key, (value, expiry.map(|it| it.min(i64::MAX - 1)))))
            }
            Item::End => return keys,
            item => assert_eq!(item, Item::Slice),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::block;

    #[test]
    fn a_block_has_only_keys_of_one_slot_and_a_limited_size() {
        let (first, other) = (&b"\0\x01k\x01v"[..], b"\xfc\x01\0\0\0\0\0\0\x01\0\x04{k}2\xc0\x07");
        assert!(block(&[first, other].concat()));
        assert!(
            !block(&[first, b"\0\x01l\x01v"].concat())
                && !block(&[first, b"\xfe\x01"].concat())
                && !block(b"")
        );
        assert!(block(include_bytes!("../../fuzz/seeds/payloads/entries")));
        assert_eq!([26_214, 26_215].map(|keys| block(&first.repeat(keys))), [true, false]);
    }
}
