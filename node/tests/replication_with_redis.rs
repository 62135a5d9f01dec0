//! Tests of replication between Slotproof and redis-server, in both directions.

use crate::replication::{QUICK, follow, start, wait_until_equal, wait_until_linked, write_some};
use crate::support::{Dice, TestClient, TestServer, field, info, wait_for};

fn start_redis(options: &[&str]) -> TestServer {
    TestServer::start_redis(&[&QUICK, options].concat())
}

/// Starts both combinations of Slotproof and redis-server, the master first.
fn pairs(master: &[&str], replica: &[&str]) -> [(TestServer, TestServer); 2] {
    [(start(master), start_redis(replica)), (start_redis(master), start(replica))]
}

/// Writes keys of all types, some of which expire meanwhile.
fn write(client: &mut TestClient, dice: &mut Dice) {
    write_some(client, dice, 2000);
}

#[test]
#[ignore = "needs redis-server"]
fn digests_are_those_of_redis() {
    let (ours, theirs) = (start(&[]), start_redis(&[]));
    let (mut ours, mut theirs) = (ours.client(), theirs.client());
    for line in [
        "SET s text",
        "SET n 12345",
        "SET e 1 PX 10000000",
        "RPUSH l 1 two 3",
        "SADD i 1 2 3",
        "SADD u a b 7",
        "ZADD z 1 a 2.5 b inf c -0.1 d 1e300 e",
        "HSET h a 1 b two",
        "SELECT 3",
        "SET s text",
        "SET long 0123456789012345678901234567890123456789012345678901234567890123456789",
    ] {
        assert_eq!(ours.run(line), theirs.run(line), "{line}");
        assert_eq!(ours.run("DEBUG DIGEST"), theirs.run("DEBUG DIGEST"), "after {line}");
    }
    for db in [0, 3] {
        let lines = [format!("SELECT {db}"), "DEBUG DIGEST-VALUE s n e l i u z h none".into()];
        lines.iter().for_each(|line| assert_eq!(ours.run(line), theirs.run(line), "{line}"));
    }
}

#[test]
#[ignore = "long: 15 s, needs redis-server"]
fn dumps_are_sent_and_loaded_in_every_way() {
    let mut dice = Dice(21);
    for diskless in ["yes", "no"] {
        for way in ["disabled", "on-empty-db", "swapdb"] {
            for (master, replica) in
                pairs(&["--repl-diskless-sync", diskless], &["--repl-diskless-load", way])
            {
                let (mut first, mut second) = (master.client(), replica.client());
                write(&mut first, &mut dice);
                follow(&mut second, &master);
                write(&mut first, &mut dice);
                wait_until_equal(&mut first, &mut second);
            }
        }
    }
}

#[test]
#[ignore = "long: 15 s, needs redis-server"]
fn replicas_continue_after_disconnections_and_changes_of_roles() {
    let mut dice = Dice(34);
    // If the stream had a PING that the replica misses before its promotion, a full synchronization
    // would follow.
    let no_pings = ["--repl-ping-replica-period", "3600"];
    for (master, replica) in pairs(&no_pings, &no_pings) {
        let (mut first, mut second) = (master.client(), replica.client());
        write(&mut first, &mut dice);
        follow(&mut second, &master);
        for round in 1..=6 {
            write(&mut first, &mut dice);
            match round % 2 {
                0 => first.run("CLIENT KILL TYPE replica"),
                _ => second.run("CLIENT KILL TYPE master"),
            };
            write(&mut first, &mut dice);
            wait_for("the replica goes on", || info(&mut first, "sync_partial_ok") == round);
            wait_until_equal(&mut first, &mut second);
        }
        // A key that expires now would be one more write, which the replica could miss.
        assert_eq!(first.run("DEBUG SET-ACTIVE-EXPIRE 0"), "+OK");
        let offset = |client: &mut TestClient| field(client, "INFO replication", "master_repl_offset");
        wait_for("the offsets are equal", || offset(&mut first) == offset(&mut second));
        // The replica is promoted, and its former master becomes its replica.
        assert_eq!(second.run("REPLICAOF NO ONE"), "+OK");
        follow(&mut first, &replica);
        write(&mut second, &mut dice);
        wait_until_equal(&mut second, &mut first);
        assert_eq!((info(&mut second, "sync_full"), info(&mut second, "sync_partial_ok")), (0, 1));
        // The servers exchange roles by FAILOVER.
        assert_eq!(second.run("FAILOVER TIMEOUT 20000"), "+OK");
        wait_until_linked(&mut second);
        assert_eq!(field(&mut first, "INFO replication", "role"), "master");
        write(&mut first, &mut dice);
        wait_until_equal(&mut first, &mut second);
        assert_eq!(info(&mut second, "sync_full"), 0);
    }
}

#[test]
#[ignore = "needs redis-server"]
fn chains_of_both_kinds_of_servers_replicate() {
    let mut dice = Dice(55);
    let servers = [start_redis(&[]), start(&[]), start_redis(&[]), start(&[])];
    let mut clients = servers.each_ref().map(TestServer::client);
    write(&mut clients[0], &mut dice);
    for i in 1..4 {
        clients[0].run("SELECT 2");
        clients[0].run("SET selected 2");
        follow(&mut clients[i], &servers[i - 1]);
        // The new replica does not see the SELECT.
        clients[0].run("SET behind 2");
    }
    write(&mut clients[0], &mut dice);
    let [first, rest @ ..] = &mut clients;
    rest.iter_mut().for_each(|replica| wait_until_equal(first, replica));
    assert_eq!(first.run("PUBLISH channel message"), ":0");
    // Each server is promoted in turn. The replicas after it continue.
    for i in 1..3 {
        assert_eq!(clients[i].run("REPLICAOF NO ONE"), "+OK");
        write(&mut clients[i], &mut dice);
        let [_, new, rest @ ..] = &mut clients[i - 1..] else { panic!("two at least") };
        rest.iter_mut().for_each(|replica| wait_until_equal(new, replica));
    }
    assert_eq!(clients.each_mut().map(|client| info(client, "sync_full")), [1, 1, 1, 0]);
}

#[test]
#[ignore = "needs redis-server"]
fn redis_waits_for_our_acknowledgements_and_we_for_those_of_redis() {
    for (master, replica) in pairs(&["--min-replicas-to-write", "1"], &[]) {
        let (mut first, mut second) = (master.client(), replica.client());
        follow(&mut second, &master);
        wait_for("the replica counts", || first.run("SET k v") == "+OK");
        assert_eq!(first.run("WAIT 1 0"), ":1");
        assert_eq!(second.run("GET k"), "\"v\"");
        assert_eq!(first.run("SET k w PX 100"), "+OK");
        assert_eq!(first.run("WAIT 1 0"), ":1");
        wait_for("the key has expired", || second.run("DBSIZE") == ":0");
    }
}
