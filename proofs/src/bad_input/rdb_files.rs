//! Any bytes as a file with a data set, which comes from a disk or from a master.

use slotproof_node::data::{EncodingLimits, Value};
use slotproof_node::rdb::{BadFile, Dialect, Item, RdbFile, RdbReader};

use super::held;

/// The most bytes of memory that one byte of a file may take (see `payloads.rs`).
const MOST_FOLDED: usize = 3_000;

/// The items that were read, and the error that ended the reading, if there was one.
type Read = (Vec<Item>, Option<BadFile>);

fn read(file: &[u8], piece: usize) -> Read {
    let mut reader = RdbReader::new(EncodingLimits::default(), true);
    let mut items = Vec::new();
    for piece in file.chunks(piece) {
        reader.feed(piece);
        loop {
            match reader.read_item() {
                Ok(Some(item)) => items.push(item),
                Ok(None) => break,
                Err(bad) => return (items, Some(bad)),
            }
        }
    }
    assert_eq!(reader.offset() as usize + reader.rest().len(), file.len());
    (items, None)
}

/// Reads the bytes as a file, and checks that:
///
/// - The file is accepted, or refused with a short error that says where the mistake is.
/// - The memory that it takes is limited by the size of the file.
/// - The result does not depend on the pieces in which the file arrives.
/// - The keys stay equal when they are written and read again.
///
/// # Panics
/// If one of these does not hold.
pub fn rdb_files(data: &[u8]) {
    let (whole, more) = held(|| read(data, data.len().max(1)));
    assert!(more <= MOST_FOLDED * (data.len() + 10), "{more} bytes of {}", data.len());
    let (items, refused) = &whole;
    if let Some(bad) = refused {
        let text = bad.to_string();
        assert!(text.len() < 200 && !text.contains('\n'), "{text}");
        assert!(bad.offset as usize <= data.len());
    }
    for piece in [1, 13, 500] {
        assert!(read(data, piece) == whole, "in pieces of {piece}");
    }
    let has_producers = |it: &Item| matches!(it, Item::Key { value: Value::Stream(stream), .. } if stream.producers().is_some());
    let dialect = items.iter().any(has_producers).then_some(Dialect::Redis8);
    let mut file = RdbFile::in_dialect(dialect, true, true, EncodingLimits::default());
    let keys = items.iter().filter(|item| matches!(item, Item::Key { .. }));
    for item in keys.clone() {
        if let Item::Key { db, key, value, expiry, used } = item {
            file.key(*db, key, value.into(), *expiry, *used);
        }
    }
    file.finish();
    let (again, refused) = read(&file.take(), usize::MAX);
    assert_eq!(refused, None);
    assert!(again.iter().filter(|item| matches!(item, Item::Key { .. })).eq(keys));
    assert_eq!(again.last(), Some(&Item::End));
}
