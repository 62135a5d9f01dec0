//! Tests of MIGRATE between real processes.

use std::io::{Read, Write};
use std::net::TcpListener;

use crate::support::peer::Peer;
use crate::support::{TestClient, TestServer, field, free_port, info, wait_for};
use slotproof_model::key_slot;

fn keys_go_over(source: &TestServer, target: &TestServer) {
    let (mut s, mut t) = (source.client(), target.client());
    let port = target.port.to_string();
    for i in 0..100 {
        s.run(&format!("SET k{i} {}", "value".repeat(i)));
    }
    s.run("EXPIRE k1 1000");
    s.run("SET n 12345");
    let migrate = |args: &str| format!("MIGRATE 127.0.0.1 {port} {args}");
    assert_eq!(s.run(&migrate("missing 0 60000")), "+NOKEY");
    assert_eq!(s.run(&migrate("n 0 60000 COPY")), "+OK");
    assert_eq!((s.run("EXISTS n"), t.run("GET n")), (":1".into(), "\"12345\"".into()));
    let busy = s.run(&migrate("n 0 60000"));
    assert_eq!(busy, "-ERR Target instance replied with error: BUSYKEY Target key name already exists.");
    assert_eq!(s.run("EXISTS n"), ":1");
    assert_eq!(s.run(&migrate("n 0 60000 REPLACE")), "+OK");
    assert_eq!(s.run("EXISTS n"), ":0");
    let keys: Vec<String> = (0..100).map(|i| format!("k{i}")).collect();
    let mut args: Vec<&[u8]> =
        vec![b"MIGRATE", b"127.0.0.1", port.as_bytes(), b"", b"0", b"5000", b"KEYS", b"missing"];
    args.extend(keys.iter().map(|k| k.as_bytes()));
    assert_eq!(s.run_args(&args), "+OK");
    assert_eq!((s.run("DBSIZE"), t.run("DBSIZE")), (":0".into(), ":101".into()));
    for (i, key) in keys.iter().enumerate() {
        assert_eq!(t.run(&format!("GET {key}")), format!("{:?}", "value".repeat(i)));
    }
    let ttl: i64 = t.run("TTL k1")[1..].parse().expect("a number");
    assert!((990..=1000).contains(&ttl));
    // The kept connection is used for another database.
    s.run("SET other 1");
    assert_eq!(s.run(&migrate("other 3 60000")), "+OK");
    assert_eq!((t.run("SELECT 3"), t.run("GET other")), ("+OK".into(), "\"1\"".into()));
    s.run("SET back 1");
    assert_eq!(s.run(&migrate("back 0 60000")), "+OK");
    assert_eq!((t.run("SELECT 0"), t.run("GET back")), ("+OK".into(), "\"1\"".into()));
}

#[test]
fn keys_migrate_between_two_of_our_servers() {
    keys_go_over(&TestServer::start(&[]), &TestServer::start(&[]));
}

#[test]
#[ignore = "needs redis-server"]
fn keys_migrate_to_and_from_redis() {
    keys_go_over(&TestServer::start(&[]), &TestServer::start_redis(&[]));
    keys_go_over(&TestServer::start_redis(&[]), &TestServer::start(&[]));
}

/// Reads a replica's stream up to this text.
pub(crate) fn read_up_to(replica: &mut TestClient, text: &str) {
    let mut seen = Vec::new();
    while !seen.ends_with(text.as_bytes()) {
        let mut byte = [0];
        replica.read_exact(&mut byte);
        seen.push(byte[0]);
    }
}

/// Starts a node that owns all slots. Also returns the port of its bus, a client, and a replica
/// whose part the test plays.
fn with_replica() -> (TestServer, u16, TestClient, TestClient) {
    // The dump takes some time, as it does on a busy machine.
    let options = [
        "--repl-diskless-sync-delay",
        "0",
        "--rdb-key-save-delay",
        "50000",
        "--cluster-node-timeout",
        "4000",
    ];
    let (server, bus) = TestServer::start_node(&options);
    let mut client = server.client();
    assert_eq!(client.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    wait_for("the cluster is up", || client.run("SET k v") == "+OK");
    let mut replica = server.played_replica();
    assert_eq!(client.run("SET sync 1"), "+OK");
    read_up_to(&mut replica, "sync\r\n$1\r\n1\r\n");
    (server, bus, client, replica)
}

/// Sends a step of a move, and lets the replica confirm it.
fn is_confirmed(server: &TestServer, replica: &mut TestClient, request: &str) {
    let (mut client, mut operator) = (server.client(), server.client());
    operator.send_raw(format!("{request}\r\n").as_bytes());
    read_up_to(replica, "GETACK");
    wait_for("the replica has confirmed it", || {
        catches_up(&mut client, replica);
        info(&mut client, "blocked_clients") == 0
    });
    assert_eq!(operator.reply(), "+OK");
}

/// Sends a request whose answer has to wait for the replica, and checks that it does. On a slow
/// machine the wait may end in an error, and the request is repeated.
fn waits_for_replica(server: &TestServer, replica: &mut TestClient, request: &[&[u8]], answer: &str) {
    let (mut client, mut waiting) = (server.client(), server.client());
    loop {
        waiting.send(request);
        read_up_to(replica, "GETACK\r\n$1\r\n*\r\n");
        // The answer and its line end are in the output buffer, and are not sent.
        let is_held = client.run("CLIENT LIST").contains(&format!(" obl={} ", answer.len() + 2));
        if is_held {
            catches_up(&mut client, replica);
        }
        match waiting.reply() {
            reply if is_held && reply == answer => return,
            reply => assert!(reply.starts_with("-NOREPLICAS ") || reply.starts_with("-TRYAGAIN "), "{reply}"),
        }
        catches_up(&mut client, replica);
    }
}

/// Lets a played replica acknowledge the whole stream, and returns when its master has read that.
pub(crate) fn catches_up(client: &mut TestClient, replica: &mut TestClient) {
    let offset = field(client, "INFO replication", "master_repl_offset");
    replica.send(&[b"REPLCONF", b"ACK", offset.as_bytes()]);
    wait_for("the offset is read", || client.run("INFO replication").contains(&format!(",offset={offset},")));
}

/// Lets `waiting` import a key with the value of `k`. `more` are further words of the request.
fn import(client: &mut TestClient, waiting: &mut TestClient, key: &str, more: &[&[u8]]) {
    client.send(&[b"DUMP", b"k"]);
    let value = client.bulk().expect("a value");
    waiting.send(&[&[b"RESTORE-ASKING", key.as_bytes(), b"0", &value[..]], more].concat());
}

#[test]
fn an_import_that_no_replica_confirms_fails_and_leaves_no_copy() {
    let (target, _, mut client, mut replica) = with_replica();
    let source = TestServer::start_node(&[]).0;
    let mut from = source.client();
    assert_eq!(from.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    wait_for("the source is up", || from.run("SET moved v") == "+OK");
    let migrate = format!("MIGRATE 127.0.0.1 {} moved 0 60000", target.port);
    for _ in 0..2 {
        let reply = from.run(&migrate);
        assert!(reply.starts_with("-ERR Target instance replied with error: NOREPLICAS "), "{reply}");
        assert_eq!((from.run("GET moved"), client.run("EXISTS moved")), ("\"v\"".into(), ":0".into()));
    }
    read_up_to(&mut replica, "DEL\r\n$5\r\nmoved\r\n");
    catches_up(&mut client, &mut replica);
    client.send(&[b"DUMP", b"k"]);
    let value = client.bulk().expect("a value");
    waits_for_replica(&target, &mut replica, &[b"RESTORE-ASKING", b"moved", b"0", &value], "+OK");
}

#[test]
fn a_replica_that_leaves_before_the_bus_has_named_it_is_awaited_for_the_node_timeout() {
    let (target, _) = TestServer::start_node(&["--cluster-node-timeout", "600000"]);
    let (mut client, mut waiting, mut replica) = (target.client(), target.client(), target.client());
    assert_eq!(client.run("CLUSTER ADDSLOTSRANGE 0 16383"), "+OK");
    wait_for("the cluster is up", || client.run("SET k v") == "+OK");
    assert_eq!(replica.run("REPLCONF listening-port 1"), "+OK");
    assert!(replica.run("PSYNC ? -1").starts_with("+FULLRESYNC "));
    drop(replica);
    wait_for("it has left", || field(&mut client, "INFO replication", "connected_slaves") == "0");
    import(&mut client, &mut waiting, "moved", &[]);
    assert!(waiting.reply().starts_with("-NOREPLICAS "));
    assert_eq!(client.run("CONFIG SET cluster-node-timeout 100"), "+OK");
    wait_for("it is forgotten", || {
        import(&mut client, &mut waiting, "moved", &[]);
        waiting.reply() == "+OK"
    });
}

#[test]
fn a_failed_import_deletes_no_value_that_the_source_lacks() {
    let (target, _, mut client, mut replica) = with_replica();
    let mut waiting = target.client();
    import(&mut client, &mut waiting, "changed", &[]);
    read_up_to(&mut replica, "changed\r\n");
    assert_eq!(client.run("SET changed new"), "+OK");
    assert!(waiting.reply().starts_with("-NOREPLICAS "));
    assert_eq!(client.run("GET changed"), "\"new\"");
    catches_up(&mut client, &mut replica);
    import(&mut client, &mut waiting, "sync", &[b"REPLACE"]);
    assert!(waiting.reply().starts_with("-NOREPLICAS "));
    assert_eq!(client.run("EXISTS sync"), ":1", "it was there before the import");
}

#[test]
fn an_import_whose_source_has_gone_leaves_no_copy() {
    let (target, _, mut client, mut replica) = with_replica();
    let mut waiting = target.client();
    import(&mut client, &mut waiting, "moved", &[]);
    read_up_to(&mut replica, "moved\r\n");
    drop(waiting);
    read_up_to(&mut replica, "DEL\r\n$5\r\nmoved\r\n");
    assert_eq!(client.run("EXISTS moved"), ":0");
}

#[test]
fn a_transaction_with_an_unconfirmed_import_gets_no_reply() {
    let (target, _, mut client, _replica) = with_replica();
    let mut waiting = target.client();
    assert_eq!(waiting.run("MULTI"), "+OK");
    import(&mut client, &mut waiting, "moved", &[]);
    assert_eq!(waiting.reply(), "+QUEUED");
    waiting.send(&[b"EXEC"]);
    assert!(waiting.is_closed());
}

#[test]
fn an_ask_that_no_replica_confirms_becomes_tryagain() {
    let (source, bus, mut client, mut replica) = with_replica();
    let target = Peer::new(7);
    let _connections = target.joins(&mut client, bus);
    let slot = u16::from(key_slot(b"k"));
    is_confirmed(&source, &mut replica, &format!("CLUSTER SETSLOT {slot} MIGRATING {}", target.name));
    client.send_raw(b"DEL k\r\nGET k\r\nGET sync\r\n");
    let replies = [(); 3].map(|()| client.reply());
    assert!(
        replies[0] == ":1" && replies[1].starts_with("-TRYAGAIN ") && replies[2] == "\"1\"",
        "{replies:?}"
    );
}

#[test]
fn a_slot_of_which_no_replica_knows_is_not_taken() {
    let (_server, _, mut client, mut replica) = with_replica();
    let name = client.run("CLUSTER MYID").trim_matches('"').to_owned();
    assert_eq!(client.run("CLUSTER DELSLOTS 7"), "+OK");
    let setslot = format!("CLUSTER SETSLOT 7 NODE {name}");
    assert!(client.run(&setslot).starts_with("-NOREPLICAS "));
    read_up_to(&mut replica, &format!("[7-<-{name}]"));
    // The next report takes the announcement back.
    read_up_to(&mut replica, " 0-6 8-16383\r\n");
    assert_eq!((client.run("MULTI"), client.run(&setslot)), ("+OK".into(), "+QUEUED".into()));
    assert!(client.run("EXEC").contains("has to wait for a replica"));
    let script = format!("return redis.call('CLUSTER', 'SETSLOT', 7, 'NODE', '{name}')");
    assert!(client.run_args(&[b"EVAL", script.as_bytes(), b"0"]).contains("has to wait for a replica"));
    assert!(client.run("CLUSTER NODES").contains(" 0-6 8-16383"));
}

#[test]
fn an_imported_key_is_confirmed_when_a_replica_has_it() {
    let (target, _, mut client, mut replica) = with_replica();
    client.send(&[b"DUMP", b"k"]);
    let value = client.bulk().expect("a value");
    let restore = [&b"RESTORE-ASKING"[..], b"moved", b"0", &value, b"REPLACE"];
    waits_for_replica(&target, &mut replica, &restore, "+OK");
    assert_eq!(client.run("GET moved"), "\"v\"");
}

/// After ASK the client may write the key at the target. If the replica of the source had an old
/// copy then, it would serve this copy as soon as it replaced the source.
#[test]
fn a_client_is_sent_on_when_a_replica_knows_that_the_key_is_gone() {
    let (source, bus, mut client, mut replica) = with_replica();
    let target = Peer::new(7);
    let _connections = target.joins(&mut client, bus);
    let slot = u16::from(key_slot(b"k"));
    is_confirmed(&source, &mut replica, &format!("CLUSTER SETSLOT {slot} MIGRATING {}", target.name));
    assert_eq!(client.run("DEL k"), ":1");
    // SETSLOT has asked the replica too.
    read_up_to(&mut replica, "DEL\r\n$1\r\nk\r\n");
    waits_for_replica(&source, &mut replica, &[b"GET", b"k"], &format!("-ASK {slot} 127.0.0.1:1"));
}

/// If the node failed when it has just taken a slot, a replica that does not know of this slot would
/// replace it without the slot.
#[test]
fn a_slot_is_taken_when_a_replica_knows_that_it_comes() {
    let (server, _, mut client, mut replica) = with_replica();
    let name = client.run("CLUSTER MYID").trim_matches('"').to_owned();
    let mut waiting = server.client();
    assert_eq!(client.run("CLUSTER DELSLOTS 7"), "+OK");
    // The server announces the slot again if another report follows, so the replica goes on reading.
    waiting.stream.set_nonblocking(true).expect("set");
    loop {
        waiting.send(&[b"CLUSTER", b"SETSLOT", b"7", b"NODE", name.as_bytes()]);
        read_up_to(&mut replica, &format!("[7-<-{name}]"));
        assert!(client.run("CLUSTER NODES").contains(" 0-6 8-16383"));
        wait_for("the answer", || {
            catches_up(&mut client, &mut replica);
            waiting.stream.peek(&mut [0]).is_ok()
        });
        match waiting.reply() {
            reply if reply == "+OK" => break,
            // The server waits for a short time only, and this machine is slow.
            reply => assert!(reply.starts_with("-NOREPLICAS "), "{reply}"),
        }
    }
    assert!(client.run("CLUSTER NODES").contains(" 0-16383"));
}

#[test]
fn migrate_authenticates_itself() {
    let (source, target) = (TestServer::start(&[]), TestServer::start(&["--requirepass", "secret"]));
    let mut s = source.client();
    s.run("SET k v");
    let migrate = |auth: &str| format!("MIGRATE 127.0.0.1 {} k 0 60000{auth}", target.port);
    assert!(s.run(&migrate("")).contains("NOAUTH"));
    assert!(s.run(&migrate(" AUTH wrong")).contains("WRONGPASS"));
    assert_eq!(s.run("EXISTS k"), ":1");
    assert_eq!(s.run(&migrate(" AUTH2 default secret")), "+OK");
    s.run("SET k v");
    assert_eq!(s.run(&migrate(" AUTH secret REPLACE")), "+OK");
    assert_eq!(s.run("EXISTS k"), ":0");
}

#[test]
fn migrate_reports_targets_that_fail() {
    let source = TestServer::start(&[]);
    let mut s = source.client();
    s.run("SET k v");
    let migrate = |port: u16| format!("MIGRATE 127.0.0.1 {port} k 0 100");
    assert_eq!(s.run(&migrate(free_port())), "-IOERR error or timeout connecting to the client");

    // This target accepts the connection and never answers. After the timeout there is no second
    // attempt.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = silent.local_addr().expect("an address").port();
    assert_eq!(s.run(&migrate(port)), "-IOERR error or timeout reading to target instance");
    assert!(silent.accept().is_ok());
    silent.set_nonblocking(true).expect("set");
    assert!(silent.accept().is_err(), "one attempt only");

    // This target closes the first connection, so there is a second attempt, which it answers.
    let target = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = target.local_addr().expect("an address").port();
    let server = std::thread::spawn(move || {
        drop(target.accept().expect("the first attempt"));
        let (mut second, _) = target.accept().expect("the second attempt");
        let mut buf = [0; 4096];
        assert!(second.read(&mut buf).expect("requests") > 0);
        second.write_all(b"+OK\r\n+OK\r\n").expect("replies");
        second
    });
    assert_eq!(s.run(&format!("MIGRATE 127.0.0.1 {port} k 0 5000")), "+OK");
    assert_eq!(s.run("EXISTS k"), ":0");
    drop(server.join());
}

#[test]
fn a_target_that_is_no_redis_gets_no_key() {
    let source = TestServer::start(&[]);
    let mut s = source.client();
    assert_eq!(s.run("MSET k v l w"), "+OK");
    // After the first line there are lines that would mean success, for each of the requests that
    // may be sent first.
    let long = format!("{}\r\n+OK\r\n+OK\r\n", "x".repeat(5000));
    let told = "x".repeat(512);
    let cases = [
        ("HTTP/1.0 400 Bad\r\n\r\n+OK\r\n+OK\r\n", "HTTP/1.0 400 Bad"),
        ("\r\n+OK\r\n+OK\r\n", ""),
        (":1\r\n+OK\r\n+OK\r\n", ":1"),
        ("+OK\r\nOK\r\n+OK\r\n+OK\r\n", "OK"),
        ("+OK\r\n+OK\r\n$2\r\n+OK\r\n", "$2"),
        (&long, &told),
    ];
    for (answer, text) in cases {
        let target = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = target.local_addr().expect("an address").port().to_string();
        let answer = answer.to_owned();
        let thread = std::thread::spawn(move || {
            let (mut stream, _) = target.accept().expect("a connection");
            let mut requests = [0; 4096];
            assert!(stream.read(&mut requests).expect("requests") > 0);
            stream.write_all(answer.as_bytes()).expect("the answer");
            // The source must close the connection and not keep it.
            while stream.read(&mut requests).is_ok_and(|n| n > 0) {}
        });
        let reply = s.run_args(&[
            b"MIGRATE",
            b"127.0.0.1",
            port.as_bytes(),
            b"",
            b"1",
            b"5000",
            b"AUTH",
            b"p",
            b"KEYS",
            b"k",
            b"l",
        ]);
        assert_eq!(reply, format!("-ERR Target instance replied with error: {text}"));
        assert_eq!(s.run("MGET k l"), "[\"v\", \"w\"]", "{text}");
        thread.join().expect("the connection ends");
    }
}

#[test]
fn a_target_that_answers_byte_by_byte_is_given_up_in_time() {
    let source = TestServer::start(&[]);
    let mut client = source.client();
    assert_eq!(client.run("SET k v"), "+OK");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("its address").port();
    // The target sends bytes more often than the timeout, but never ends its line.
    let target = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a connection");
        stream.set_read_timeout(Some(std::time::Duration::from_millis(20))).expect("a timeout");
        // The target reads the requests first. Then each read times out, until the connection ends.
        let mut requests = [0; 4096];
        while stream
            .read(&mut requests)
            .map_or_else(|e| e.kind() == std::io::ErrorKind::WouldBlock, |n| n > 0)
        {
            if stream.write_all(b"+").is_err() {
                break;
            }
        }
    });
    let reply = client.run(&format!("MIGRATE 127.0.0.1 {port} k 0 300"));
    assert_eq!(reply, "-IOERR error or timeout reading to target instance");
    assert_eq!(client.run("GET k"), "\"v\"");
    target.join().expect("it ends with the connection");
}
