//! Tests of CLIENT TRACKING. The unit `tracking` of `scripts/redis-suite` has more.

use crate::support::{TestClient, TestServer, info, play, wait_for};

/// Connects a client that speaks RESP3, and turns tracking on with these options.
fn tracker(server: &TestServer, options: &str) -> TestClient {
    let mut client = server.client();
    client.run("HELLO 3");
    assert_eq!(client.run(format!("CLIENT TRACKING ON {options}").trim_end()), "+OK");
    client
}

/// Returns the keys of each message that has come, without quotes. `(nil)` stands for all keys.
fn invalidated(client: &mut TestClient) -> String {
    client.send(&[b"PING"]);
    let messages = std::iter::repeat_with(|| client.reply()).take_while(|reply| reply != "+PONG");
    messages.map(|message| keys_of(&message)).collect::<Vec<_>>().join(" ")
}

fn keys_of(message: &str) -> String {
    let keys = message.strip_prefix("[\"invalidate\", ").and_then(|rest| rest.strip_suffix(']'));
    keys.unwrap_or_else(|| panic!("no invalidation: {message}")).replace('"', "")
}

#[test]
fn each_way_to_change_a_key_invalidates_it_once() {
    let server = TestServer::start(&["--enable-debug-command", "yes"]);
    let (mut reader, mut writer) = (tracker(&server, ""), server.client());
    for (before, change, expected) in [
        ("DEL k", "SET k 1", "[k]"),
        ("SET k 1", "INCR k", "[k]"),
        ("SET k 1", "APPEND k 1", "[k]"),
        ("SET k 1", "SETBIT k 0 1", "[k]"),
        ("SET k 1", "UNLINK k", "[k]"),
        ("SET k 1", "RENAME k other", "[k]"),
        ("SET k 1", "MOVE k 1", "[k]"),
        ("SET k 1", "EXPIRE k 1000", "[k]"),
        ("SET k 1", "EVAL return(redis.call('del','k')) 0", "[k]"),
        ("RPUSH k a b", "LPOP k", "[k]"),
        ("SADD k a b", "SPOP k", "[k]"),
        ("ZADD k 1 a", "ZINCRBY k 1 a", "[k]"),
        ("HSET k a 1 b 2", "HDEL k a", "[k]"),
        ("HSET k a 1 b 2", "HEXPIRE k 1000 FIELDS 1 a", "[k]"),
        ("XADD k 1-1 a b", "XDEL k 1-1", "[k]"),
        ("SET k 1", "FLUSHDB", "(nil)"),
        ("SET k 1", "FLUSHALL ASYNC", "(nil)"),
        ("SET k 1", "SWAPDB 0 1", "(nil)"),
        ("SET k 1", "DEBUG RELOAD", "(nil)"),
        ("SET k 1", "SET k 2 NX", ""),
        ("SET k 1", "SET other 1", ""),
    ] {
        writer.run("DEL k");
        writer.run(before);
        invalidated(&mut reader);
        reader.run("TYPE k");
        assert!(!writer.run(change).starts_with('-'), "{change}");
        assert_eq!(invalidated(&mut reader), expected, "{change}");
        writer.run("SET k again");
        assert_eq!(invalidated(&mut reader), if expected.is_empty() { "[k]" } else { "" }, "{change}");
    }
}

#[test]
fn expiry_and_eviction_invalidate_even_with_noloop() {
    let server = TestServer::start(&["--maxmemory-policy", "allkeys-random"]);
    let mut client = tracker(&server, "BCAST NOLOOP");
    assert_eq!(client.run("SET k v PX 1"), "+OK");
    assert_eq!(keys_of(&client.reply()), "[k]");
    assert_eq!(client.run("HSET h a 1 b 2"), ":2");
    client.run("HPEXPIRE h 20 FIELDS 1 a");
    assert_eq!(keys_of(&client.reply()), "[h]");
    assert_eq!(client.run("DEL h"), ":1");
    assert_eq!(client.run("SET large v"), "+OK");
    assert_eq!(server.client().run("CONFIG SET maxmemory 1"), "+OK");
    assert_eq!(keys_of(&client.reply()), "[large]");
}

#[test]
fn a_message_follows_the_reply_of_a_transaction() {
    let server = TestServer::start(&[]);
    let mut client = tracker(&server, "OPTIN");
    for request in ["GET a", "CLIENT CACHING YES", "MULTI", "GET b", "MSET a 1 b 1", "GET c"] {
        client.run(request);
    }
    assert_eq!(client.run("EXEC"), "[(nil), +OK, (nil)]");
    assert_eq!(invalidated(&mut client), "[b]");
    client.run("GET d");
    play(&server, "MSET c 1 d 1 -> +OK");
    assert_eq!(invalidated(&mut client), "[c]");
}

#[test]
fn the_table_has_a_limit_and_ends_with_its_last_client() {
    let server = TestServer::start(&["--tracking-table-max-keys", "3"]);
    let (mut client, mut observer) = (tracker(&server, ""), server.client());
    client.run("MGET a b c d e");
    let evicted = invalidated(&mut client);
    assert_eq!((evicted.split(' ').count(), info(&mut observer, "tracking_total_keys")), (2, 3));
    observer.run("MSET a 1 b 1 c 1 d 1 e 1");
    let rest = invalidated(&mut client);
    let mut all: Vec<&str> = evicted.split(' ').chain(rest.split(' ')).collect();
    all.sort_unstable();
    assert_eq!(all, ["[a]", "[b]", "[c]", "[d]", "[e]"]);
    client.run("GET a");
    assert_eq!(client.run("RESET"), "+RESET");
    assert_eq!(["tracking_clients", "tracking_total_keys"].map(|name| info(&mut observer, name)), [0, 0]);
    let prefixes: String = (0..1025).map(|n| format!(" PREFIX {n}:")).collect();
    let reply = client.run(&format!("CLIENT TRACKING ON BCAST{prefixes}"));
    assert_eq!(reply, "-ERR A client can track at most 1024 prefixes");
}

#[test]
fn a_replica_invalidates_at_a_full_synchronisation_and_for_its_stream() {
    let (master, replica) = (TestServer::start(&["--repl-diskless-sync-delay", "0"]), TestServer::start(&[]));
    play(&master, "SET k 1 -> +OK");
    for way in ["disabled", "swapdb"] {
        play(&replica, &format!("REPLICAOF NO ONE -> +OK\nCONFIG SET repl-diskless-load {way} -> +OK"));
        let (mut client, mut other) = (tracker(&replica, ""), replica.client());
        other.run("SET own 1");
        client.run("GET own");
        assert_eq!(other.run(&format!("REPLICAOF 127.0.0.1 {}", master.port)), "+OK");
        assert_eq!(keys_of(&client.reply()), "(nil)");
        wait_for("the link is up", || other.run("INFO replication").contains("master_link_status:up"));
        invalidated(&mut client);
        assert!(client.run("GET k").starts_with('"'));
        master.client().run("INCR k");
        assert_eq!(keys_of(&client.reply()), "[k]");
    }
}

#[test]
fn a_slot_that_leaves_invalidates_its_keys_and_its_missing_keys() {
    let ((old, bus), (new, _)) = (TestServer::start_node(&[]), TestServer::start_node(&[]));
    let (mut at_old, mut at_new) = (old.client(), new.client());
    at_old.run("CLUSTER ADDSLOTSRANGE 0 16383");
    at_new.run("CLUSTER SET-CONFIG-EPOCH 5");
    at_new.run(&format!("CLUSTER MEET 127.0.0.1 {} {bus}", old.port));
    wait_for("the slots are served", || at_old.run("SET a 1") == "+OK");
    wait_for("the slots are known", || at_new.run("CLUSTER NODES").contains("0-16383"));
    let (mut reader, mut listener) = (tracker(&old, ""), tracker(&old, "BCAST"));
    for key in ["a", "b", "c"] {
        reader.run(&format!("GET {key}"));
    }
    let name = at_new.run("CLUSTER MYID");
    for key in ["b", "a"] {
        let slot = at_new.run(&format!("CLUSTER KEYSLOT {key}"));
        assert_eq!(
            at_new.run(&format!("CLUSTER SETSLOT {} NODE {}", &slot[1..], name.trim_matches('"'))),
            "+OK"
        );
        assert_eq!(keys_of(&reader.reply()), format!("[{key}]"));
    }
    assert_eq!(keys_of(&listener.reply()), "(nil)");
    assert_eq!(invalidated(&mut reader), "");
}

#[test]
fn no_message_goes_into_a_replication_stream() {
    let server = TestServer::start(&["--repl-diskless-sync-delay", "0"]);
    let mut replica = server.client();
    replica.run("HELLO 3");
    let id = replica.run("CLIENT ID");
    let mut client = tracker(&server, &format!("BCAST REDIRECT {}", &id[1..]));
    replica.send(&[b"SYNC"]);
    wait_for("the dump is sent", || client.run("INFO replication").contains("state=online"));
    client.run("SET k v");
    let mut seen = Vec::new();
    while !seen.ends_with(b"SET\r\n") {
        seen.push(0);
        let last = seen.len() - 1;
        replica.read_exact(&mut seen[last..]);
    }
    assert!(!String::from_utf8_lossy(&seen).contains("invalidate"));
}

#[test]
fn a_broadcast_names_only_keys_to_which_the_user_has_a_right() {
    let server = TestServer::start(&[]);
    let (mut reader, mut admin) = (tracker(&server, "BCAST"), server.client());
    assert_eq!(admin.run("ACL SETUSER app on nopass +@all ~own:* (%R~shared:* +get)"), "+OK");
    assert_eq!(reader.run("AUTH app any"), "+OK");
    assert_eq!(invalidated(&mut reader), "(nil)");
    admin.run("MSET own:1 v secret v shared:1 v");
    assert_eq!(invalidated(&mut reader), "[own:1, shared:1]");
    admin.run("SET secret w");
    assert_eq!(invalidated(&mut reader), "");
    assert_eq!(admin.run("ACL SETUSER app clearselectors"), "+OK");
    assert_eq!(invalidated(&mut reader), "(nil)");
    admin.run("MSET own:1 w shared:1 w");
    assert_eq!(invalidated(&mut reader), "[own:1]");
}
