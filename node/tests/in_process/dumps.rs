//! Dumps of the data set.

use std::sync::Arc;

use slotproof_node::data::{EncodingLimits, Expiry, Hash, Typed};
use slotproof_node::persistence::DumpStep;

use super::Node;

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
        while let DumpStep::More(piece) = server.go_on_with_dump(&mut dump) {
            assert!(piece.len() < LARGE, "a piece of {} bytes", piece.len());
            pieces += 1;
        }
        assert!(pieces > 20 && dump.keys() == (1, 1), "{pieces} pieces");
    }
}
