//! CLUSTER FAILOVER, as the old master sees it.

use slotproof_node::config::key;
use slotproof_node::data::{Expiry, Value};
use slotproof_node::replication::Repeater;

use super::{Node, request};

/// The replica takes over at the end of the stream. This server can continue there only if it has
/// written nothing more.
#[test]
fn the_stream_does_not_grow_while_a_replica_takes_over() {
    for is_replaced in [true, false] {
        let mut node = Node::new(&[]);
        let (client, mut server) = (node.client, node.engine.server());
        let other = server.register("other".into(), "local".into());
        // A server that has followed a master keeps the stream.
        server.follow(Some(("127.0.0.1".into(), 2)));
        assert!(Repeater::begin(&mut server, 0).is_some());
        server.follow(None);
        for key in [b"a", b"b"] {
            server.keyspace().set(key, Value::string(b"v"), Expiry::At(1), 0);
        }
        let end = server.control.replication_offset();
        server.hold_writes(true);
        // A client reads an expired key, another one calls WAIT, and memory is short.
        assert!(server.keyspace().use_or_expire(b"a", 2).is_none());
        assert_eq!(request(&mut server, client, ["WAIT", "1", "0"]), "");
        server.control.config.put(key::MAXMEMORY, b"1");
        server.control.config.put(key::MAXMEMORY_POLICY, b"allkeys-random");
        server.refresh();
        assert_eq!(request(&mut server, other, ["SET", "c", "v"]), "", "it waits, and is not refused");
        server.hand_over();
        assert_eq!((server.control.replication_offset(), server.keyspace().len()), (end, 2));
        server.hold_writes(false);
        if is_replaced {
            server.follow(Some(("127.0.0.1".into(), 1)));
            assert_eq!(server.control.replication_offset(), end);
        } else {
            assert!(server.keyspace().use_or_expire(b"a", 2).is_none());
            server.hand_over();
            assert!(server.control.replication_offset() > end);
            assert_eq!(server.keyspace().len(), 1);
        }
    }
}
