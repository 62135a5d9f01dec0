//! A hash whose fields have all expired, before the cycle has deleted it.

use slotproof_node::data::Overdue;

use super::Node;

/// Each request gets the reply of a server that has never had the key.
#[test]
fn it_is_missing_for_each_command() {
    let requests = "EXISTS h; TYPE h; KEYS *; SCAN 0; RANDOMKEY; TTL h; TOUCH h; DUMP h; OBJECT ENCODING h; \
                    MEMORY USAGE h; GET h; HLEN h; DEL h; EXPIRE h 9; PERSIST h; RENAME h x; COPY h x; MOVE h 1; \
                    SET h v NX; SETNX h v; LPUSH h v; HSETNX h 1 v; HSETEX h XX FIELDS 1 a v; HDEL h 1";
    for (fields, overdue) in [(1, Overdue::Dropped), (100, Overdue::Dropped), (1, Overdue::Hidden)] {
        let pairs: String = (0..fields).map(|n| format!(" {n} v")).collect();
        for request in requests.split("; ") {
            let (mut node, mut empty) = (Node::new(&[]), Node::new(&[]));
            assert_eq!(node.run(&format!("HSETEX h PX 10 FIELDS {fields}{pairs}")), ":1");
            assert_eq!(node.run("EXPIRE h 1000"), ":1");
            node.engine.server().keyspace().set_overdue(overdue);
            node.engine.data.now_ms += 11;
            for line in [request, "TYPE h", "TTL h", "EXISTS x"] {
                assert_eq!(node.run(line), empty.run(line), "{line} after {request}, {fields} fields");
            }
        }
    }
}
