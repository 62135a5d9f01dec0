//! Tests that a replica confirms only what it keeps: after a write that it can't apply, and during
//! its shutdown.

use std::path::Path;

use super::{Connection, FakeMaster, ID, dump};
use crate::replication::{start, wait_until_linked};
use crate::support::{TestClient, TestServer, field, info, wait_for};

const GETACK: &str = "REPLCONF GETACK *";

impl Connection {
    /// Sends the words of each line as a request.
    fn write(&mut self, lines: &[&str]) {
        let word = |word: &str| format!("${}\r\n{word}\r\n", word.len());
        let request = |line: &&str| {
            format!("*{}\r\n{}", line.split(' ').count(), line.split(' ').map(word).collect::<String>())
        };
        self.send(lines.iter().map(request).collect::<String>().as_bytes());
    }

    /// Returns the greatest offset that is acknowledged until the connection ends.
    fn last_acknowledgement(mut self) -> usize {
        let offsets = std::iter::from_fn(|| self.request()).map(|ack| ack[2].parse().expect("an offset"));
        offsets.max().unwrap_or(0)
    }
}

/// Starts a server with its files in `dir`.
fn start_in(dir: &Path, options: &[&str]) -> TestServer {
    start(&[&["--dir", dir.to_str().expect("a path")], options].concat())
}

/// Makes a server the replica of a master without keys, whose stream begins at 100.
fn linked(server: &TestServer) -> (TestClient, FakeMaster, Connection) {
    let (mut replica, master) = (server.client(), FakeMaster::new());
    master.lead(&mut replica);
    let (mut connection, _) = master.accept();
    connection.send_dump(100, &dump(&[]));
    wait_until_linked(&mut replica);
    (replica, master, connection)
}

fn unapplied(replica: &mut TestClient) -> String {
    field(replica, "INFO replication", "slave_unapplied_write")
}

#[test]
fn a_replica_that_lacks_a_write_confirms_nothing_and_is_neither_promoted_nor_copied() {
    let cases: [(&[&str], &str); 5] = [
        (&["ARSET secret 0 v"], "ARSET: ERR unknown command 'ARSET'"),
        (&["SET k new IFLATER old"], "SET: ERR syntax error"),
        (&["MULTI", "SET a 1", "SET k new IFLATER old", "EXEC"], "SET: ERR syntax error"),
        (&["SELECT 99", "SELECT 0"], "SELECT: ERR DB index is out of range"),
        (&["\x1b[2J"], "?[2J: ERR unknown command '?[2J'"),
    ];
    for (writes, reason) in cases {
        let server = start(&[]);
        let (mut replica, master, mut connection) = linked(&server);
        connection.write(&[writes, &[GETACK, "SET last 1"]].concat());
        wait_for("the stream is repeated", || replica.run("GET last") == "\"1\"");
        assert_eq!(unapplied(&mut replica), reason);
        assert_eq!(info(&mut replica, "slave_priority"), 0);
        for request in ["REPLICAOF NO ONE", "PSYNC ? -1", "SYNC", &format!("PSYNC {ID} 1 FAILOVER")] {
            assert!(replica.run(request).contains("This replica lacks a write of its master"), "{request}");
        }
        assert_eq!(replica.run("CLIENT KILL TYPE master"), ":1");
        assert!(connection.last_acknowledgement() <= 100, "{reason}");

        let (mut connection, _) = master.accept();
        connection.send(b"+CONTINUE\r\n");
        connection.write(&[GETACK, "SET last 2"]);
        wait_for("the stream goes on", || replica.run("GET last") == "\"2\"");
        assert_eq!(unapplied(&mut replica), reason);
        assert_eq!(replica.run("CLIENT KILL TYPE master"), ":1");
        assert_eq!(connection.last_acknowledgement(), 0, "{reason}");
    }
}

#[test]
#[ignore = "slow"]
fn no_write_reaches_another_database_than_its_own() {
    let cases: [&[&str]; 4] = [
        &["SELECT 99"],
        &["SELECT x"],
        &["MULTI", "SELECT 99", "DEL k", "EXEC"],
        &["MULTI", "ARSET a 0 v", "SELECT 1", "EXEC"],
    ];
    for selects in cases {
        let server = start(&[]);
        let (mut replica, master, mut connection) = linked(&server);
        // The connection ends within a transaction, so the last SELECT does not count.
        connection.write(&[&["SET k 0"], selects, &["FLUSHDB", "SET k 1", "MULTI", "SELECT 0"]].concat());
        wait_for("the stream is read", || replica.run("CLIENT LIST TYPE master").contains(" multi=1 "));
        assert_eq!(replica.run("CLIENT KILL TYPE master"), ":1");
        let (mut connection, _) = master.accept();
        connection.send(b"+CONTINUE\r\n");
        connection.write(&["SET k 2", "SELECT 0", "SET last 1"]);
        wait_for("the stream goes on", || replica.run("GET last") == "\"1\"");
        assert_eq!(replica.run("GET k"), "\"0\"", "{selects:?}");
        assert_ne!(unapplied(&mut replica), "");
    }
}

#[test]
#[ignore = "slow"]
fn a_dump_may_select_a_database_that_the_replica_lacks() {
    let servers = [start(&[]), start(&[]), start(&["--databases", "1"])];
    let [mut master, mut middle, mut last] = servers.each_ref().map(TestServer::client);
    crate::replication::follow(&mut middle, &servers[0]);
    let replies = ["SET k 0", "SELECT 5", "SET k 5", "DEL k", "WAIT 1 0"].map(|line| master.run(line));
    assert_eq!(replies[4], ":1");
    crate::replication::follow(&mut last, &servers[1]);
    assert_eq!(master.run("SET k 5"), "+OK");
    wait_for("the write is refused", || unapplied(&mut last) == "SET: ERR this server has no database 5");
    assert_eq!(last.run("GET k"), "\"0\"");
}

#[test]
fn a_refused_request_that_changes_no_data_is_confirmed() {
    let server = start(&[]);
    let (mut replica, _master, mut connection) = linked(&server);
    connection.write(&["CLUSTER SETSLOT 1 STABLE", GETACK]);
    while connection.request().expect("an acknowledgement")[2] == "100" {}
    assert_eq!(unapplied(&mut replica), "");
}

#[test]
fn a_lacking_write_outlasts_a_restart_until_a_dump_replaces_the_data() {
    for files in [["--save", "3600 1"], ["--appendonly", "yes"]] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut server = start_in(dir.path(), &files);
        let (mut replica, master, mut connection) = linked(&server);
        connection.write(&["ARSET k 0 v", "SET last 1"]);
        wait_for("the stream is repeated", || replica.run("GET last") == "\"1\"");
        replica.send(&[b"SHUTDOWN"]);
        assert!(server.child.wait().expect("it ends").success());

        let port = master.listener.local_addr().expect("an address").port().to_string();
        let server = start_in(dir.path(), &[&files[..], &["--replicaof", "127.0.0.1", &port]].concat());
        let mut replica = server.client();
        assert_eq!(replica.run("GET last"), "\"1\"");
        assert!(unapplied(&mut replica).starts_with("ARSET: "), "{files:?}");
        assert!(replica.run("REPLICAOF NO ONE").starts_with("-ERR This replica lacks"));
        let (mut connection, request) = master.accept();
        assert_eq!(request[1..], ["?", "-1"]);
        connection.send_dump(500, &dump(&["k"]));
        assert_eq!(connection.request().expect("an acknowledgement")[2], "500");
        assert_eq!(unapplied(&mut replica), "");
        wait_for("the record is removed", || !dir.path().join("dump.rdb.unapplied").exists());
    }
}

/// Each key takes a fifth of a second to save.
const SLOW_SAVES: [&str; 4] = ["--save", "3600 1", "--rdb-key-save-delay", "200000"];

#[test]
fn nothing_in_the_stream_changes_the_last_save() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut server = start_in(dir.path(), &SLOW_SAVES);
    let (mut replica, _master, mut connection) = linked(&server);
    connection.write(&["MSET a 1 b 1 c 1"]);
    wait_for("the stream is repeated", || replica.run("DBSIZE") == ":3");
    let saved = info(&mut replica, "slave_repl_offset");
    replica.send(&[b"SHUTDOWN"]);
    server.wait_for("Saving the final RDB snapshot");
    connection.write(&["SET late 1", GETACK, "FLUSHALL", GETACK]);
    assert!(connection.last_acknowledgement() <= saved);
    assert!(server.child.wait().expect("it ends").success());
    assert_eq!(start_in(dir.path(), &[]).client().run("DBSIZE"), ":3");
}

#[test]
fn a_dump_does_not_cancel_the_last_save() {
    for way in ["disabled", "swapdb"] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut server = start_in(dir.path(), &[&SLOW_SAVES[..], &["--repl-diskless-load", way]].concat());
        let (mut replica, master) = (server.client(), FakeMaster::new());
        assert_eq!(replica.run("MSET a 1 b 1 c 1"), "+OK");
        master.lead(&mut replica);
        let ((mut connection, _), file) = (master.accept(), dump(&["k"]));
        connection.send(format!("+FULLRESYNC {ID} 100\r\n${}\r\n", file.len()).as_bytes());
        server.wait_for("bytes from master");
        replica.send(&[b"SHUTDOWN"]);
        server.wait_for("Saving the final RDB snapshot");
        connection.send(&file);
        server.wait_for("ready to exit");
        assert!(server.child.wait().expect("it ends").success());
        assert_eq!(start_in(dir.path(), &[]).client().run("DBSIZE"), ":3", "{way}");
    }
}

#[test]
fn a_replica_that_ends_while_it_loads_a_dump_keeps_that_dump() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut server = start_in(dir.path(), &["--save", "3600 1", "--key-load-delay", "60000000"]);
    let (mut replica, master) = (server.client(), FakeMaster::new());
    master.lead(&mut replica);
    let (mut connection, _) = master.accept();
    connection.send_dump(100, &dump(&["a", "b"]));
    server.wait_for("Loading DB in memory");
    replica.send(&[b"SHUTDOWN"]);
    assert!(server.child.wait().expect("it ends").success());
    assert_eq!(start_in(dir.path(), &[]).client().run("DBSIZE"), ":2");
}

#[test]
fn a_shutdown_waits_until_the_append_only_file_has_the_dump() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut server = start_in(dir.path(), &["--appendonly", "yes", "--rdb-key-save-delay", "200000"]);
    let (mut replica, master) = (server.client(), FakeMaster::new());
    master.lead(&mut replica);
    let (mut connection, _) = master.accept();
    connection.send_dump(100, &dump(&["a", "b", "c"]));
    connection.write(&["SET d 1"]);
    wait_for("the stream is repeated", || replica.run("DBSIZE") == ":4");
    replica.send(&[b"SHUTDOWN"]);
    server.wait_for("ready to exit");
    assert!(server.child.wait().expect("it ends").success());
    assert_eq!(start_in(dir.path(), &["--appendonly", "yes"]).client().run("DBSIZE"), ":4");
}
