//! Tests of replication between Slotproof servers.

use tempfile::TempDir;

use crate::aof::rewritten;
use crate::seed::seed_or;
use crate::support::{Dice, TestClient, TestServer, field, info, wait_for};

/// With these options a dump starts at once, and digests can be compared.
pub(crate) const QUICK: [&str; 4] = ["--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes"];

pub(crate) fn start(options: &[&str]) -> TestServer {
    TestServer::start(&[&QUICK, options].concat())
}

/// Makes a server a replica of another one.
pub(crate) fn follow(replica: &mut TestClient, master: &TestServer) {
    assert_eq!(replica.run(&format!("REPLICAOF 127.0.0.1 {}", master.port)), "+OK");
    wait_until_linked(replica);
}

pub(crate) fn wait_until_linked(replica: &mut TestClient) {
    wait_for("the link with the master is up", || {
        field(replica, "INFO replication", "master_link_status") == "up"
    });
}

/// Waits until a replica has all data of its master.
pub(crate) fn wait_until_equal(master: &mut TestClient, replica: &mut TestClient) {
    let offset = |client: &mut TestClient| field(client, "INFO replication", "master_repl_offset");
    wait_for("the offsets are equal", || offset(master) == offset(replica));
    wait_for("the digests are equal", || master.run("DEBUG DIGEST") == replica.run("DEBUG DIGEST"));
}

/// Waits until a replica has read all of its master's stream. It need not have repeated it.
pub(crate) fn wait_until_read(master: &mut TestClient, replica: &mut TestClient) {
    wait_for("the stream is read", || {
        field(replica, "INFO replication", "slave_read_repl_offset")
            == field(master, "INFO replication", "master_repl_offset")
    });
}

/// Makes random changes to keys of all types in several databases.
pub(crate) fn write_some(client: &mut TestClient, dice: &mut Dice, count: usize) {
    for _ in 0..count {
        let (key, n) = (dice.below(30), dice.below(1000));
        let line = match dice.below(36) {
            0 => format!("SELECT {}", dice.below(3)),
            1 => format!("SET s{key} value-{n} PX {}", 1 + dice.below(100_000)),
            2 => format!("APPEND s{key} more-{n}"),
            3 => format!("INCRBYFLOAT f{key} 0.{n}"),
            4 => format!("HSET h{key} field-{} {n}", n % 20),
            5 => format!("HINCRBYFLOAT h{key} sum 1.{n}"),
            6 => format!("RPUSH l{key} {n} text-{n}"),
            7 => format!("LPOP l{key}"),
            8 => format!("LMOVE l{key} l{} LEFT RIGHT", n % 30),
            9 => format!("SADD u{key} {n} member-{n}"),
            10 => format!("SPOP u{key} {}", 1 + n % 3),
            11 => format!("SUNIONSTORE u{key} u{} u{}", n % 30, n % 7),
            12 => format!("ZADD z{key} {n}.5 member-{}", n % 50),
            13 => format!("ZPOPMIN z{key}"),
            14 => format!("EXPIRE l{key} {}", 100 + n),
            15 => format!("PEXPIRE h{key} {}", 1 + n % 40),
            16 => format!("RENAME s{key} s{}", n % 30),
            17 => format!("COPY z{key} z{} REPLACE", n % 30),
            18 => format!("GETDEL s{key}"),
            19 => format!("SETRANGE s{key} {} x", n % 100),
            20 => format!("MOVE l{key} {}", n % 3),
            21 => "MULTI".to_owned(),
            22 => "EXEC".to_owned(),
            23 => format!("XADD x{key} MAXLEN ~ {} * field {n}", n % 200),
            24 => format!("XADD x{key} * field {n} other text-{n}"),
            25 => format!("XGROUP CREATE x{key} group 0 MKSTREAM"),
            26 => format!("XREADGROUP GROUP group c{} COUNT 3 STREAMS x{key} >", n % 3),
            27 => format!("XAUTOCLAIM x{key} group c{} 0 0 COUNT 2", n % 3),
            28 => format!("XTRIM x{key} MAXLEN {}", n % 20),
            29 => format!("PFADD p{key} {n} text-{n}"),
            30 => format!("PFCOUNT p{key}"),
            31 => format!("PFMERGE p{key} p{}", n % 30),
            32 => format!("GEOADD g{key} {n}e-1 {key}.{n} member-{}", n % 50),
            33 => format!("GEORADIUS g{key} 50 {key} 1000 km COUNT {} STORE z{}", 1 + n % 9, n % 30),
            _ => format!("DEL u{key} z{}", n % 30),
        };
        client.run(&line);
    }
    client.run("EXEC");
}

#[test]
fn a_replica_has_the_data_of_its_master() {
    let master = start(&[]);
    let mut ours = master.client();
    let seed = seed_or(15);
    let mut dice = Dice(seed);
    write_some(&mut ours, &mut dice, 500);
    for way in ["disabled", "on-empty-db", "swapdb"] {
        let server = start(&["--repl-diskless-load", way]);
        let mut replica = server.client();
        if way != "on-empty-db" {
            assert_eq!(replica.run("SET old data"), "+OK");
        }
        follow(&mut replica, &master);
        write_some(&mut ours, &mut dice, 500);
        wait_until_equal(&mut ours, &mut replica);
        assert_eq!(replica.run("GET old"), "(nil)");
    }
}

#[test]
fn replicas_take_one_dump_together() {
    for options in [&["--repl-diskless-sync-max-replicas", "2"][..], &["--repl-diskless-sync", "no"]] {
        let master = TestServer::start(&[&["--enable-debug-command", "yes"], options].concat());
        let mut ours = master.client();
        write_some(&mut ours, &mut Dice(3), 300);
        let servers = [start(&[]), start(&[])];
        let mut replicas = servers.each_ref().map(TestServer::client);
        for replica in &mut replicas {
            assert_eq!(replica.run(&format!("REPLICAOF 127.0.0.1 {}", master.port)), "+OK");
        }
        for replica in &mut replicas {
            wait_until_linked(replica);
            wait_until_equal(&mut ours, replica);
        }
        assert_eq!(info(&mut ours, "sync_full"), 2, "{options:?}");
        assert_eq!(info(&mut ours, "connected_slaves"), 2);
        assert!(!master.dir.path().join("temp-sync.rdb").exists());
    }
}

#[test]
fn clients_see_roles_offsets_and_refusals() {
    let (master, server) =
        (start(&[]), start(&["--replica-announce-ip", "10.1.2.3", "--replica-announce-port", "77"]));
    let (mut ours, mut replica) = (master.client(), server.client());
    let mut subscriber = server.client();
    assert_eq!(subscriber.run("SUBSCRIBE news __keyevent@0__:set"), "[\"subscribe\", \"news\", :1]");
    subscriber.reply();
    assert_eq!(replica.run("CONFIG SET notify-keyspace-events KEA"), "+OK");
    follow(&mut replica, &master);

    assert_eq!(ours.run("SET k v"), "+OK");
    assert_eq!(ours.run("WAIT 1 0"), ":1");
    assert_eq!(replica.run("GET k"), "\"v\"");
    assert_eq!(ours.run("WAIT 2 10"), ":1", "there is no second one");
    let script = "EVAL redis.call('incr','waited')redis.call('del','waited')return(redis.call('wait',1,0)) 0";
    assert_eq!(ours.run(script), ":0", "no replica can have the writes of a running script");
    assert_eq!(replica.run("SET k w"), "-READONLY You can't write against a read only replica.");
    assert!(replica.run("WAIT 0 0").starts_with("-ERR WAIT cannot be used with replica instances."));
    assert_eq!(ours.run("PUBLISH news today"), ":0");
    assert_eq!(subscriber.reply(), "[\"message\", \"__keyevent@0__:set\", \"k\"]");
    assert_eq!(subscriber.reply(), "[\"message\", \"news\", \"today\"]");

    wait_until_equal(&mut ours, &mut replica);
    let role = replica.run("ROLE");
    assert!(
        role.starts_with(&format!("[\"slave\", \"127.0.0.1\", :{}, \"connected\", :", master.port)),
        "{role}"
    );
    let role = ours.run("ROLE");
    assert!(role.starts_with("[\"master\", :") && role.contains("[[\"10.1.2.3\", \"77\", \""), "{role}");
    let line = field(&mut ours, "INFO replication", "slave0");
    assert_eq!(line, "ip=10.1.2.3");
    assert!(ours.run("CLIENT LIST TYPE replica").contains(" flags=S "));
    assert!(replica.run("CLIENT LIST TYPE master").contains(" flags=M "));
    assert_eq!(
        replica.run("CONFIG GET replicaof"),
        format!("[\"replicaof\", \"127.0.0.1 {}\"]", master.port)
    );
    for (name, value) in [
        ("role", "slave"),
        ("master_sync_in_progress", "0"),
        ("slave_read_only", "1"),
        ("slave_priority", "100"),
    ] {
        assert_eq!(field(&mut replica, "INFO replication", name), value, "{name}");
    }
    assert_eq!(
        replica.run(&format!("REPLICAOF 127.0.0.1 {}", master.port)),
        "+OK Already connected to specified master"
    );

    // A blocked client gets an error when its server stops being a master.
    assert_eq!(replica.run("REPLICAOF NO ONE"), "+OK");
    let mut waits = server.client();
    waits.send(&[b"BLPOP", b"list", b"0"]);
    wait_for("a client waits", || info(&mut replica, "blocked_clients") == 1);
    assert_eq!(replica.run(&format!("REPLICAOF 127.0.0.1 {}", master.port)), "+OK");
    assert!(waits.reply().starts_with("-UNBLOCKED force unblock from blocking operation"));
    assert!(waits.is_closed());
}

#[test]
fn a_replica_goes_on_where_it_was() {
    let (master, server) = (start(&[]), start(&[]));
    let (mut ours, mut replica) = (master.client(), server.client());
    follow(&mut replica, &master);
    let mut dice = Dice(8);
    for round in 1..=5 {
        write_some(&mut ours, &mut dice, 100);
        // The master or the replica closes the connection, at any point of the stream.
        let killed = match round % 2 {
            0 => ours.run("CLIENT KILL TYPE replica"),
            _ => replica.run("CLIENT KILL TYPE master"),
        };
        assert_eq!(killed, ":1");
        write_some(&mut ours, &mut dice, 100);
        wait_for("the replica goes on", || info(&mut ours, "sync_partial_ok") == round);
        wait_until_equal(&mut ours, &mut replica);
    }
    assert_eq!((info(&mut ours, "sync_full"), info(&mut replica, "sync_full")), (1, 0));
}

#[test]
fn a_backlog_that_is_too_small_makes_a_replica_begin_again() {
    let (master, mut server) = (start(&["--repl-backlog-size", "16kb"]), start(&[]));
    let (mut ours, mut replica) = (master.client(), server.client());
    follow(&mut replica, &master);
    assert_eq!(ours.run("SET k v"), "+OK");
    wait_until_equal(&mut ours, &mut replica);
    // No server listens on that port.
    assert_eq!(replica.run("REPLICAOF 127.0.0.1 1"), "+OK");
    wait_for("the replica has gone", || info(&mut ours, "connected_slaves") == 0);
    let value = "x".repeat(1000);
    (0..100).for_each(|i| assert_eq!(ours.run(&format!("SET {i} {value}")), "+OK"));
    assert_eq!(replica.run("GET k"), "\"v\"", "old data is served");
    follow(&mut replica, &master);
    wait_until_equal(&mut ours, &mut replica);
    assert_eq!((info(&mut ours, "sync_full"), info(&mut ours, "sync_partial_err")), (2, 2));
    server.wait_for("Full resync from master");
}

#[test]
fn siblings_go_on_with_a_promoted_replica() {
    // A PING of the old master after the promotion would not be in the stream of the new one. Its
    // receiver would then need a full synchronization.
    let no_pings = ["--repl-ping-replica-period", "3600"];
    let servers = [0; 4].map(|_| start(&no_pings));
    let mut clients = servers.each_ref().map(TestServer::client);
    let [first, second, third, fourth] = &mut clients;
    follow(second, &servers[0]);
    follow(third, &servers[0]);
    // The fourth server replicates a replica, and gets the same stream.
    follow(fourth, &servers[2]);
    let mut dice = Dice(5);
    write_some(first, &mut dice, 300);
    // Neither would the deletion of a key that expires after the promotion.
    assert_eq!(first.run("DEBUG SET-ACTIVE-EXPIRE 0"), "+OK");
    for replica in [&mut *second, &mut *third, &mut *fourth] {
        wait_until_equal(first, replica);
    }
    let old = field(first, "INFO replication", "master_replid");
    assert_eq!(field(fourth, "INFO replication", "master_replid"), old);

    assert_eq!(second.run("REPLICAOF NO ONE"), "+OK");
    assert_eq!(field(second, "INFO replication", "master_replid2"), old);
    follow(third, &servers[1]);
    follow(first, &servers[1]);
    write_some(second, &mut dice, 300);
    wait_until_linked(fourth);
    for replica in [&mut *first, &mut *third, &mut *fourth] {
        wait_until_equal(second, replica);
    }
    let new = field(second, "INFO replication", "master_replid");
    assert_ne!(new, old);
    for client in [&mut *first, &mut *third, &mut *fourth] {
        assert_eq!(field(client, "INFO replication", "master_replid"), new);
        assert_eq!(field(client, "INFO replication", "master_replid2"), old);
    }
    let counts = clients.each_mut().map(|client| info(client, "sync_full"));
    assert_eq!(counts, [2, 0, 1, 0], "nobody had to begin again");
}

#[test]
fn a_master_and_its_replica_change_roles() {
    let (master, server) = (start(&[]), start(&[]));
    let (mut ours, mut replica) = (master.client(), server.client());
    assert_eq!(ours.run("FAILOVER"), "-ERR FAILOVER requires connected replicas.");
    follow(&mut replica, &master);
    assert_eq!(replica.run("FAILOVER"), "-ERR FAILOVER is not valid when server is a replica.");
    for (line, reply) in [
        ("FAILOVER ABORT", "-ERR No failover in progress."),
        ("FAILOVER TO 127.0.0.1 1", "-ERR FAILOVER target HOST and PORT is not a replica."),
        ("FAILOVER TIMEOUT 0", "-ERR FAILOVER timeout must be greater than 0"),
        ("FAILOVER FORCE", "-ERR FAILOVER with force option requires both a timeout and target HOST and IP."),
        ("FAILOVER NOW", "-ERR syntax error"),
    ] {
        assert_eq!(ours.run(line), reply, "{line}");
    }
    write_some(&mut ours, &mut Dice(9), 200);
    assert_eq!(ours.run(&format!("FAILOVER TO 127.0.0.1 {} TIMEOUT 20000", server.port)), "+OK");
    // The write waits until the failover ends. Then this server is a replica, and refuses it.
    let mut writer = master.client();
    assert_eq!(writer.run("SET late 1"), "-READONLY You can't write against a read only replica.");
    wait_until_linked(&mut ours);
    assert_eq!(field(&mut replica, "INFO replication", "role"), "master");
    assert_eq!(field(&mut ours, "INFO replication", "master_failover_state"), "no-failover");
    assert_eq!(replica.run("SET after 1"), "+OK");
    wait_until_equal(&mut replica, &mut ours);
    assert_eq!((info(&mut replica, "sync_full"), info(&mut replica, "sync_partial_ok")), (0, 1));
}

#[test]
fn keys_expire_where_the_master_says_so() {
    let (master, server) = (start(&[]), start(&[]));
    let (mut ours, mut replica) = (master.client(), server.client());
    follow(&mut replica, &master);
    assert_eq!(ours.run("DEBUG SET-ACTIVE-EXPIRE 0"), "+OK");
    assert_eq!(ours.run("SET k v PX 1"), "+OK");
    assert_eq!(ours.run("SET l v"), "+OK");
    wait_for("the replica has both", || replica.run("DBSIZE") == ":2");
    wait_for("the key is hidden", || replica.run("GET k") == "(nil)");
    assert_eq!(replica.run("DBSIZE"), ":2", "the master has not dropped it yet");
    assert_eq!(ours.run("GET k"), "(nil)");
    wait_for("the key is gone", || replica.run("DBSIZE") == ":1");
    assert_eq!(info(&mut replica, "expired_keys"), 0);
}

#[test]
fn writes_need_replicas_and_replicas_need_a_master_if_configured() {
    let master = start(&["--min-replicas-to-write", "1"]);
    let server = start(&["--replica-serve-stale-data", "no"]);
    let (mut ours, mut replica) = (master.client(), server.client());
    const NONE: &str = "-NOREPLICAS Not enough good replicas to write.";
    assert_eq!((ours.run("SET k v").as_str(), ours.run("GET k").as_str()), (NONE, "(nil)"));
    follow(&mut replica, &master);
    assert_eq!(ours.run("SET k v"), "+OK");
    assert_eq!(info(&mut ours, "min_slaves_good_slaves"), 1);
    wait_until_equal(&mut ours, &mut replica);
    assert_eq!(replica.run("REPLICAOF 127.0.0.1 1"), "+OK");
    assert_eq!(
        replica.run("GET k"),
        "-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
    );
    assert_eq!(
        replica.run("PING"),
        "-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
    );
    wait_for("the master is alone", || ours.run("SET k v") == NONE);
    assert_eq!(replica.run("REPLICAOF NO ONE"), "+OK");
    assert_eq!(replica.run("GET k"), "\"v\"");
}

#[test]
fn a_replica_logs_in() {
    let master = start(&["--requirepass", "secret"]);
    let mut server = start(&["--masterauth", "wrong", "--replicaof", "127.0.0.1", &master.port.to_string()]);
    server.wait_for("Unable to AUTH to MASTER: -WRONGPASS");
    let mut replica = server.client();
    assert_eq!(replica.run("CONFIG SET masterauth secret"), "+OK");
    wait_until_linked(&mut replica);
}

#[test]
fn a_slow_replica_is_let_go_and_the_memory_comes_back() {
    let master =
        start(&["--repl-backlog-size", "1mb", "--client-output-buffer-limit", "replica", "4mb", "0", "0"]);
    let mut ours = master.client();
    // The replica acknowledges the dump, and reads nothing.
    let _slow = master.played_replica();
    let value = vec![b'x'; 100_000];
    wait_for("it is let go", || {
        assert_eq!(ours.run_args(&[b"SET", b"k", &value]), "+OK");
        info(&mut ours, "connected_slaves") == 0
    });
    assert_eq!(info(&mut ours, "client_output_buffer_limit_disconnections"), 1);
    wait_for("the backlog has its size again", || {
        assert_eq!(ours.run("SET k v"), "+OK");
        info(&mut ours, "mem_total_replication_buffers") < 1_200_000
    });
}

/// Starts a server whose files stay when it ends.
fn start_in(dir: &TempDir, options: &[&str]) -> TestServer {
    let place = dir.path().to_string_lossy().into_owned();
    start(&[&["--dir", &place], options].concat())
}

/// Shuts a server down, which saves its data first.
fn shut_down(mut server: TestServer) -> u16 {
    server.client().send(&[b"SHUTDOWN", b"SAVE"]);
    assert!(server.child.wait().expect("it ends").success());
    server.port
}

#[test]
fn a_killed_master_follows_its_successor_from_its_last_snapshot() {
    for writes_again in [false, true] {
        let dir = TempDir::new().expect("a directory");
        let (master, successor) = (start_in(&dir, &[]), start(&[]));
        let (mut old, mut new) = (master.client(), successor.client());
        follow(&mut new, &master);
        for request in ["SELECT 2", "SET saved 1", "SAVE", "SET unsaved 1"] {
            assert_eq!(old.run(request), "+OK");
        }
        wait_until_equal(&mut old, &mut new);
        drop(master);
        for request in ["REPLICAOF NO ONE", "SET later 1"] {
            assert_eq!(new.run(request), "+OK");
        }
        let master = start_in(&dir, &[]);
        let mut old = master.client();
        if writes_again {
            assert_eq!(old.run("SET apart 1"), "+OK");
        }
        follow(&mut old, &successor);
        wait_until_equal(&mut new, &mut old);
        assert_eq!(info(&mut new, "sync_full"), usize::from(writes_again));
    }
}

#[test]
fn a_restart_costs_no_full_synchronisation() {
    let dirs = [0; 2].map(|_| TempDir::new().expect("a directory"));
    let (master, replica) = (start_in(&dirs[0], &[]), start_in(&dirs[1], &[]));
    let (mut ours, mut theirs) = (master.client(), replica.client());
    let mut dice = Dice(13);
    write_some(&mut ours, &mut dice, 200);
    follow(&mut theirs, &master);
    write_some(&mut ours, &mut dice, 200);
    wait_until_equal(&mut ours, &mut theirs);

    // The replica restarts, and continues where it stopped.
    shut_down(replica);
    write_some(&mut ours, &mut dice, 200);
    let port = master.port.to_string();
    let replica = start_in(&dirs[1], &["--replicaof", "127.0.0.1", &port]);
    let mut theirs = replica.client();
    wait_until_linked(&mut theirs);
    wait_until_equal(&mut ours, &mut theirs);
    assert_eq!((info(&mut ours, "sync_full"), info(&mut ours, "sync_partial_ok")), (1, 1));

    // The master restarts. A key expires while it is down.
    assert_eq!(ours.run("SET short 1 PX 1"), "+OK");
    shut_down(master);
    let master = start_in(&dirs[0], &[]);
    let mut ours = master.client();
    follow(&mut theirs, &master);
    write_some(&mut ours, &mut dice, 200);
    wait_until_equal(&mut ours, &mut theirs);
    assert_eq!(theirs.run("EXISTS short"), ":0");
    assert_eq!((info(&mut ours, "sync_full"), info(&mut ours, "sync_partial_ok")), (0, 1));
}

#[test]
fn the_append_only_file_of_a_replica_has_the_data_of_its_master() {
    let (master, dir) = (start(&[]), TempDir::new().expect("a directory"));
    let replica = start_in(&dir, &["--appendonly", "yes"]);
    let (mut ours, mut theirs) = (master.client(), replica.client());
    assert_eq!(theirs.run("SET old 1"), "+OK");
    let mut dice = Dice(77);
    write_some(&mut ours, &mut dice, 200);
    follow(&mut theirs, &master);
    write_some(&mut ours, &mut dice, 200);
    wait_until_equal(&mut ours, &mut theirs);
    rewritten(&mut theirs);
    assert_eq!(ours.run("SET last 1"), "+OK");
    wait_until_equal(&mut ours, &mut theirs);
    shut_down(replica);
    let replica = start_in(&dir, &["--appendonly", "yes"]);
    let mut theirs = replica.client();
    // A key may expire meanwhile, and each server deletes it in its own time.
    wait_for("the digests are equal", || theirs.run("DEBUG DIGEST") == ours.run("DEBUG DIGEST"));
}

#[test]
fn a_file_that_is_loaded_again_does_not_concern_replicas() {
    let (master, replica) = (start(&["--appendonly", "yes"]), start(&[]));
    let (mut first, mut second) = (master.client(), replica.client());
    follow(&mut second, &master);
    assert_eq!(first.run("RPUSH l 1"), ":1");
    assert_eq!(first.run("DEBUG LOADAOF"), "+OK");
    assert_eq!(first.run("RPUSH l 2"), ":2");
    wait_until_equal(&mut first, &mut second);
}
