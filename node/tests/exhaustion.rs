//! Tests with too few resources: file descriptors, and disk space for nodes.conf. The server may
//! refuse service, but must not end.

use std::path::PathBuf;

use rustix::process::{Pid, Resource, Signal, kill_process};

use crate::support::{TestClient, TestServer, field, info, wait_for, with_files};
use slotproof_node::trace::{Event, TraceReader};

#[test]
fn a_crowd_of_clients_leaves_descriptors_for_files_and_peers() {
    const FILES: u32 = 128;
    /// The number of clients that remain: the server keeps 32 files for itself, and 32 for
    /// connections from unknown nodes on the bus.
    const CLIENTS: usize = 64;
    let (mut node, bus) = TestServer::start_node_with_files(FILES, &[]);
    let mut first = node.client();
    assert_eq!(first.run("config get maxclients"), format!("[\"maxclients\", \"{CLIENTS}\"]"));

    let mut crowd: Vec<TestClient> = (0..100).map(|_| node.client()).collect();
    wait_for("all are accepted or refused", || info(&mut first, "rejected_connections") == 101 - CLIENTS);
    assert_eq!(info(&mut first, "connected_clients"), CLIENTS);
    let mut last = crowd.pop().expect("100 of them");
    assert_eq!(last.reply(), "-ERR max number of clients + cluster connections reached");
    assert!(last.is_closed());

    // nodes.conf can be written, even if unknown nodes use the bus.
    assert_eq!(first.run("cluster addslots 1"), "+OK");
    // The connections arrive while the node is stopped, so that it meets all of them at once.
    let process = Pid::from_child(&node.child);
    kill_process(process, Signal::STOP).expect("it stops");
    let mut strangers: Vec<TestClient> = (0..60).map(|_| TestClient::connect(bus)).collect();
    kill_process(process, Signal::CONT).expect("it goes on");
    assert!(strangers[0].is_closed(), "the oldest of too many strangers is let go");
    assert_eq!(first.run("cluster addslots 2"), "+OK");
    let file = std::fs::read_to_string(node.dir.path().join("nodes.conf")).expect("nodes.conf");
    assert!(file.contains(" connected 1-2\n"), "{file}");

    // A peer can still join.
    let (peer, _) = TestServer::start_node(&[]);
    let meet = format!("cluster meet 127.0.0.1 {} {bus}", node.port);
    assert_eq!(peer.client().run(&meet), "+OK");
    wait_for("both know each other", || {
        let known = |client: &mut TestClient| {
            let nodes = client.run("cluster nodes");
            nodes.matches(" connected").count() == 2 && !nodes.contains("handshake")
        };
        known(&mut first) && known(&mut peer.client())
    });

    drop(crowd);
    wait_for("the crowd is gone", || info(&mut first, "connected_clients") == 1);
    assert_eq!(node.client().run("PING"), "+PONG");
    node.child.kill().expect("killed");
    let log: String = node.log.iter().collect();
    assert!(!log.contains("Too many open files"), "{log}");
}

#[test]
fn maxclients_follows_the_limit_of_open_files() {
    let (node, _) = TestServer::start_node_with_files(200, &["--maxclients", "20"]);
    let mut client = node.client();
    let most = 200 - 64;
    let error = format!(
        "-ERR CONFIG SET failed (possibly related to argument 'maxclients') - The operating system is not able to \
         handle the specified number of clients, try with {most}"
    );
    assert_eq!(client.run("config set maxclients 5000"), error);
    assert_eq!(client.run("config get maxclients"), "[\"maxclients\", \"20\"]");
    assert_eq!(client.run(&format!("config set maxclients {most}")), "+OK");

    let out = with_files(32).args(["--port", "0"]).output().expect("it ran");
    let said = String::from_utf8_lossy(&out.stdout);
    assert_eq!(out.status.code(), Some(1), "{said}");
    assert!(said.contains("Your current 'ulimit -n' of 32 is not enough for the server to start."), "{said}");
}

/// Another process may use up all descriptors. The node then continues with its open connections,
/// and accepts new ones later.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_node_without_descriptors_waits_until_some_are_free() {
    let (mut node, _) = TestServer::start_node(&[]);
    let mut client = node.client();
    assert_eq!(client.run("PING"), "+PONG");
    let usual = node.limit(Resource::Nofile, Some(0));

    let mut late = node.client();
    node.wait_for("Accepting client connection: Too many open files");
    let refusal = "-ERR error saving the cluster node config: Too many open files";
    assert_eq!(client.run("cluster addslots 1"), refusal);
    node.wait_for("Can't update cluster config file: Too many open files");

    node.limit(Resource::Nofile, usual);
    assert_eq!(late.run("PING"), "+PONG");
    node.wait_for("The cluster config file is up to date again.");
    assert_eq!(client.run("cluster addslots 1"), "+OK");
}

/// A directory with the name of the temporary nodes.conf. It makes saving fail, even for the user
/// root.
struct Obstacle(PathBuf);

impl Obstacle {
    fn new(node: &TestServer) -> Self {
        let path = node.dir.path().join(format!("nodes.conf.tmp-{}", node.child.id()));
        std::fs::create_dir(&path).expect("a directory");
        Self(path)
    }

    fn remove(self) {
        std::fs::remove_dir(self.0).expect("removed");
    }
}

#[test]
fn a_node_that_cannot_save_serves_on_and_promises_nothing() {
    let (mut node, bus) = TestServer::start_node(&["--trace", "t.trace"]);
    let mut client = node.client();
    let file = node.dir.path().join("nodes.conf");
    let saved = || std::fs::read_to_string(&file).expect("nodes.conf");
    assert_eq!(client.run("config set cluster-require-full-coverage no"), "+OK");
    assert_eq!(client.run("cluster addslots 12182"), "+OK");
    wait_for("the start is over", || field(&mut client, "cluster info", "cluster_state") == "ok");
    let before = saved();
    assert!(before.contains(" connected 12182\n"), "{before}");

    let status = "cluster_config_last_write_status";
    assert_eq!(field(&mut client, "info", status), "ok");
    let obstacle = Obstacle::new(&node);
    let refusal = "-ERR error saving the cluster node config: Is a directory";
    for command in
        ["addslots 2", "saveconfig", "delslots 12182", "bumpepoch", "reset hard", "set-config-epoch 7"]
    {
        assert_eq!(client.run(&format!("cluster {command}")), refusal, "{command}");
    }
    assert_eq!(field(&mut client, "info", status), "err");
    node.wait_for("Can't update cluster config file: Is a directory");
    assert_eq!(client.run("set foo bar"), "+OK");
    assert_eq!(node.client().run("get foo"), "\"bar\"");
    let nodes = client.run("cluster nodes");
    assert!(nodes.contains(" 0 connected 12182\\n"), "nothing changed: {nodes}");
    assert_eq!(saved(), before, "the old content is whole");

    obstacle.remove();
    let line = node.log.recv().expect("the log");
    assert!(
        line.contains("The cluster config file is up to date again."),
        "nothing was said in between: {line}"
    );
    assert_eq!(field(&mut client, "info", status), "ok");
    assert_eq!(client.run("cluster addslots 2"), "+OK");
    assert_eq!(client.run("cluster bumpepoch"), "+BUMPED 1");
    node.child.kill().expect("killed");
    node.child.wait().expect("it ended");

    let trace = std::fs::File::open(node.dir.path().join("t.trace")).expect("a trace");
    let (_, records) = TraceReader::new(trace).expect("a trace");
    let events: Vec<Event> = records.map_while(Result::ok).map(|r| r.what).collect();
    let unsaved =
        |e: &&Event| matches!(e, Event::Step { unsaved: Some(why), .. } if **why == *"Is a directory");
    assert_eq!(events.iter().filter(unsaved).count(), 6);

    let (dir, port, bus) =
        (node.dir.path().to_str().expect("a name"), node.port.to_string(), bus.to_string());
    let options = ["--port", &port, "--cluster-enabled", "yes", "--cluster-port", &bus, "--dir", dir];
    let _again = TestServer::start(&options);
    let nodes = TestClient::connect(node.port).run("cluster nodes");
    assert!(nodes.contains(" 1 connected 2 12182\\n"), "a restart knows what was promised: {nodes}");
}

#[test]
fn a_node_that_cannot_save_its_name_does_not_start() {
    let dir = tempfile::tempdir().expect("a directory");
    // The name has the largest possible length, so the longer names of the files beside it are
    // invalid.
    let name = "n".repeat(255);
    let out = std::process::Command::new(env!("CARGO_BIN_EXE_slotproof-node"))
        .args([
            "--port",
            "0",
            "--cluster-port",
            "1",
            "--cluster-enabled",
            "yes",
            "--cluster-config-file",
            &name,
        ])
        .current_dir(dir.path())
        .output()
        .expect("it ran");
    let said = String::from_utf8_lossy(&out.stdout);
    assert_eq!(out.status.code(), Some(1), "{said}");
    assert!(said.contains(" can't be used: File name too long"), "{said}");
}
