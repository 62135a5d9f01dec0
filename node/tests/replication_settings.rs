//! Tests of directives that say how a master and its replicas treat each other.

use rustix::process::{Pid, Signal, kill_process};

use crate::replication::{follow, start, wait_until_equal, wait_until_read};
use crate::support::folder::Folder;
use crate::support::{TestServer, field, files_in, free_port, info, play, wait_for};

#[test]
fn dumps_for_replicas_leave_no_files_if_nobody_needs_them() {
    let master = start(&["--repl-diskless-sync", "no"]);
    assert_eq!(master.client().run("SET k v"), "+OK");
    for (delete, left) in [("no", &["dump.rdb"][..]), ("yes", &[])] {
        let replica = start(&["--rdb-del-sync-files", delete]);
        follow(&mut replica.client(), &master);
        wait_for("only the files that are needed are left", || files_in(replica.dir.path()) == left);
        assert_eq!(replica.client().run("GET k"), "\"v\"");
    }
    wait_for("the master keeps no dump", || files_in(master.dir.path()).is_empty());
}

#[test]
fn a_replica_that_may_be_written_has_keys_of_its_own() {
    let (master, server) = (start(&[]), start(&["--replica-read-only", "no"]));
    let (mut ours, mut replica) = (master.client(), server.client());
    follow(&mut replica, &master);
    assert_eq!(replica.run("SET own 1"), "+OK");
    assert_eq!(ours.run("SET k v"), "+OK");
    wait_for("the write of the master arrives", || replica.run("GET k") == "\"v\"");
    assert_eq!((replica.run("GET own").as_str(), ours.run("GET own").as_str()), ("\"1\"", "(nil)"));
    // The master says nothing about this key, so the replica deletes it itself.
    assert_eq!(replica.run("SET own 2 PX 1"), "+OK");
    wait_for("it expires", || replica.run("DBSIZE") == ":1");
    // A key expires in each millisecond, so one does in the millisecond of a cron.
    let now = std::time::UNIX_EPOCH.elapsed().expect("a time").as_millis();
    for when in now + 200..now + 500 {
        assert_eq!(replica.run(&format!("SET own{when} 1 PXAT {when}")), "+OK");
    }
    wait_for("they all expire", || replica.run("DBSIZE") == ":1");
    for line in ["MULTI", "SET own 1 PX 200", "COPY own copied DB 1", "MOVE own 2", "SWAPDB 2 3"] {
        replica.run(line);
    }
    assert_eq!(replica.run("EXEC").matches(":1").count(), 2);
    wait_for("they expire in other databases", || replica.run("INFO keyspace").matches("keys=").count() == 1);
}

#[test]
fn the_backlog_is_freed_if_no_replica_comes_back() {
    let (master, replica) = (start(&["--repl-backlog-ttl", "1"]), start(&[]));
    let mut ours = master.client();
    follow(&mut replica.client(), &master);
    let id = field(&mut ours, "INFO replication", "master_replid");
    assert_eq!(info(&mut ours, "repl_backlog_active"), 1);
    drop(replica);
    wait_for("the backlog is freed", || info(&mut ours, "repl_backlog_active") == 0);
    assert_ne!(field(&mut ours, "INFO replication", "master_replid"), id, "nobody can continue");
}

#[test]
fn a_replica_that_stops_answering_does_not_count_and_is_let_go() {
    let options = ["--min-replicas-to-write", "1", "--min-replicas-max-lag", "1"];
    let (mut master, server) = (start(&options), start(&[]));
    let mut ours = master.client();
    follow(&mut server.client(), &master);
    wait_for("the replica counts", || ours.run("SET k v") == "+OK");
    kill_process(Pid::from_child(&server.child), Signal::STOP).expect("stopped");
    wait_for("it does not count", || ours.run("SET k v").starts_with("-NOREPLICAS"));
    assert_eq!(ours.run("CONFIG SET repl-timeout 1"), "+OK");
    master.wait_for("Disconnecting timedout replica (streaming sync)");
}

#[test]
fn a_master_ends_when_its_replicas_have_everything() {
    let (mut master, server) = (start(&["--shutdown-timeout", "1000"]), start(&[]));
    let (mut ours, mut operator, mut replica) = (master.client(), master.client(), server.client());
    follow(&mut replica, &master);
    assert_eq!(ours.run("SET k old"), "+OK");
    wait_until_equal(&mut ours, &mut replica);
    let pid = Pid::from_child(&server.child);
    kill_process(pid, Signal::STOP).expect("stopped");
    assert_eq!(ours.run("SET k new"), "+OK");
    operator.send(&[b"SHUTDOWN"]);
    wait_for("it waits", || !field(&mut ours, "INFO server", "shutdown_in_milliseconds").is_empty());
    assert!((1..=1_000_000).contains(&info(&mut ours, "shutdown_in_milliseconds")));
    kill_process(pid, Signal::CONT).expect("continued");
    master.wait_for("1 of 1 replicas are in sync when shutting down.");
    assert!(master.child.wait().expect("it ends").success());
    assert_eq!(replica.run("GET k"), "\"new\"");
}

#[test]
fn a_paused_replica_reads_the_stream_and_changes_nothing() {
    let (master, server) = (start(&[]), start(&[]));
    let (mut ours, mut replica) = (master.client(), server.client());
    follow(&mut replica, &master);
    assert_eq!(replica.run("CLIENT PAUSE 1000000 WRITE"), "+OK");
    assert_eq!(ours.run("SET k v"), "+OK");
    wait_until_read(&mut ours, &mut replica);
    assert_eq!(replica.run("GET k"), "(nil)");
    assert_eq!(replica.run("CLIENT UNPAUSE"), "+OK");
    wait_until_equal(&mut ours, &mut replica);
    assert_eq!(replica.run("GET k"), "\"v\"");
}

#[test]
fn expired_keys_stay_during_a_pause() {
    let server = start(&[]);
    let mut client = server.client();
    for line in ["MULTI", "SET k v PX 1", "CLIENT PAUSE 1000000 WRITE"] {
        client.run(line);
    }
    assert_eq!(client.run("EXEC"), "[+OK, +OK]");
    wait_for("the key has expired", || client.run("GET k") == "(nil)");
    assert_eq!((client.run("DBSIZE").as_str(), info(&mut client, "expired_keys")), (":1", 0));
    assert_eq!(client.run("CLIENT UNPAUSE"), "+OK");
    assert_eq!((client.run("GET k").as_str(), client.run("DBSIZE").as_str()), ("(nil)", ":0"));
}

#[test]
#[ignore = "slow"]
fn a_replica_in_a_cluster_answers_writes_with_loading_until_it_can_redirect() {
    let (folder, me, master) = (Folder::empty(), "a".repeat(40), "b".repeat(40));
    play(&folder.start("--enable-debug-command yes"), "DEBUG POPULATE 10000 -> +OK\nSAVE -> +OK");
    let (bus, silent) = (free_port().to_string(), free_port());
    let nodes = format!(
        "{me} :0@0 myself,slave {master} 0 0 1 connected\n\
         {master} 127.0.0.1:{silent}@{silent} master - 0 0 1 connected 0-16383\n\
         vars currentEpoch 1 lastVoteEpoch 0\n"
    );
    folder.write("nodes.conf", nodes);
    let options = ["--cluster-enabled", "yes", "--cluster-port", &bus, "--key-load-delay", "20000"];
    let replica = TestServer::start_loading(&[&options[..], &["--dir", folder.name()]].concat());
    let reply = replica.client().run("SET k v");
    assert!(reply.starts_with("-LOADING"), "{reply}");
}
