//! Eviction when memory is short.

use std::sync::Arc;

use slotproof_node::config::key;
use slotproof_node::data::{EncodingLimits, Expiry, Hash, Typed, Value};
use slotproof_node::engine::{Place, Server};
use slotproof_node::persistence::DumpStep;

use super::{Node, request};

fn limit_memory(server: &mut Server<'_>, most: usize) {
    server.control.config.put(key::MAXMEMORY, most.to_string().as_bytes());
    server.refresh();
}

#[test]
fn eviction_has_a_limit_while_garbage_is_pending() {
    const OOM: &str = "-OOM command not allowed when used memory > 'maxmemory'.";
    let mut node = Node::new(&[("maxmemory-eviction-tenacity", "100")]);
    let (client, mut server, mut hash) = (node.client, node.engine.server(), Hash::default());
    // A dump still needs this value when it is deleted. So the value is not freed yet.
    for n in 0..2000 {
        hash.set(n.to_string().as_bytes(), b"value", &EncodingLimits::default());
    }
    server.data.dbs[1].set(b"hash", hash.into_value(), Expiry::Never, 0);
    let _dump = server.start_dump(&[], Arc::default());
    server.data.dbs[1].delete(b"hash", 0, true);
    assert_eq!(server.control.garbage.pending(), 1);
    for i in 0..1000 {
        let key = format!("k{i}");
        server.keyspace().set(key.as_bytes(), Value::string(&[b'x'; 10_000]), Expiry::Never, 0);
    }
    // This command needs memory, and changes nothing.
    let try_to_write = |server: &mut Server<'_>| request(server, client, ["LPUSHX", "none", "v"]);
    let used = server.control.used_memory();
    limit_memory(&mut server, used - used / 20);
    assert_eq!(try_to_write(&mut server), ":0", "enough may be on its way");
    assert_eq!(server.keyspace().len(), 1000);
    let most = used / 2;
    limit_memory(&mut server, most);
    assert_eq!(try_to_write(&mut server), OOM, "nothing may go");
    server.data.now_ms += 7;
    assert_eq!(try_to_write(&mut server), OOM);
    assert_eq!(
        (server.control.stats.exceeded_since, server.control.stats.exceeded_ms),
        (Some(server.data.now_ms - 7), 0)
    );
    server.control.config.put(key::MAXMEMORY_POLICY, b"allkeys-random");
    server.refresh();
    assert_eq!(try_to_write(&mut server), ":0");
    assert_eq!((server.control.stats.exceeded_since, server.control.stats.exceeded_ms), (None, 7));
    // The limit may be exceeded by an eighth, and the command has taken some memory too.
    let used = server.control.used_memory();
    assert!(most < used && used < most + most / 7, "{most} {used}");
}

#[test]
fn large_values_do_not_outrun_the_eviction_of_small_keys() {
    // With this tenacity the time for a command is always over, on a machine of any speed.
    let mut node = Node::new(&[("maxmemory-policy", "allkeys-random"), ("maxmemory-eviction-tenacity", "0")]);
    let (client, mut server, large) = (node.client, node.engine.server(), "x".repeat(200_000));
    for n in 0..100_000 {
        server.keyspace().set(format!("k{n}").as_bytes(), Value::string(b"v"), Expiry::Never, 0);
    }
    let most = server.control.used_memory() * 3 / 4;
    limit_memory(&mut server, most);
    assert_eq!(request(&mut server, client, ["SET", "small", "v"]), "+OK");
    assert!(server.keyspace().len() > 99_900, "a lower limit is reached step by step");
    let before = server.control.used_memory();
    for n in 0..100 {
        assert_eq!(request(&mut server, client, ["SET", &format!("large{n}"), &large]), "+OK");
        assert!(server.control.used_memory() < before + 3 * large.len(), "after {n} values");
    }
}

/// Returns bytes that do not compress.
fn noise(len: usize, seed: u64) -> Vec<u8> {
    let mut state = seed * 2 + 1;
    let mut next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 56) as u8
    };
    (0..len).map(|_| next()).collect()
}

/// Returns a cache that is full with 4,000 keys of one slot, after `more` has added to them.
fn full_cache(more: impl FnOnce(&mut Server<'_>, Place)) -> Node {
    let mut node = Node::new(&[("maxmemory-policy", "allkeys-lru"), ("maxmemory-eviction-tenacity", "100")]);
    let (client, mut server) = (node.client, node.engine.server());
    more(&mut server, client);
    write_keys(&mut server, client, 0..4000);
    let used = server.control.used_memory();
    limit_memory(&mut server, used);
    node
}

fn write_keys(server: &mut Server<'_>, client: Place, numbers: std::ops::Range<u64>) {
    for n in numbers {
        let words = [b"SET".to_vec(), format!("{{tag}}{n}").into_bytes(), noise(1000, n)];
        assert_eq!(request(server, client, words), "+OK", "key {n}");
    }
}

#[test]
fn the_copies_of_a_snapshot_evict_no_keys() {
    for as_requests in [false, true] {
        let mut node = full_cache(|_, _| ());
        let (client, mut server) = (node.client, node.engine.server());
        let mut dump = match as_requests {
            true => server.start_dump_as_requests(),
            false => server.start_dump(&[], Arc::default()),
        };
        write_keys(&mut server, client, 0..4100);
        assert!(dump.copied() > 4_000_000, "each write has copied its key");
        let left = server.keyspace().len();
        assert!((3950..=4010).contains(&left), "{left} keys: only new ones take the place of old ones");
        while matches!(dump.go_on(&mut server.data.dbs), DumpStep::More(_)) {
            write_keys(&mut server, client, 4099..4100);
        }
        drop(dump);
        write_keys(&mut server, client, 4100..4200);
        assert!((3950..=4010).contains(&server.keyspace().len()), "the limit holds again");
    }
}

#[test]
fn flushed_keys_that_a_snapshot_keeps_evict_no_new_keys() {
    let mut node = full_cache(|_, _| ());
    let (client, mut server) = (node.client, node.engine.server());
    let dump = server.start_dump(&[], Arc::default());
    server.keyspace().clear(false);
    write_keys(&mut server, client, 0..3900);
    dump.end(&mut server.data.dbs);
    write_keys(&mut server, client, 3900..3901);
    assert_eq!(server.keyspace().len(), 3901);
}

#[test]
fn a_deleted_list_that_a_snapshot_shares_evicts_no_keys() {
    let mut node = full_cache(|server, client| {
        for n in 0..4000 {
            request(server, client, [b"RPUSH".to_vec(), b"list".to_vec(), noise(1000, n)]);
        }
    });
    let (client, mut server) = (node.client, node.engine.server());
    let _dump = server.start_dump(&[], Arc::default());
    assert!(server.keyspace().delete(b"list", 0, false));
    write_keys(&mut server, client, 4000..7000);
    assert_eq!(server.keyspace().len(), 7000, "the new keys have the room of the list");
}
