//! Tests of a master that has stood still for longer than the node timeout. The test plays the other voter.

use std::io::{ErrorKind, Write};
use std::net::TcpStream;
use std::time::Duration;

use slotproof_model::wire::encode;
use slotproof_model::{Epoch, Heartbeat, Message, Slot, key_slot};

use crate::support::peer::{Peer, receive};
use crate::support::{TestClient, TestServer, field, info, wait_for};

const SHORT: &str = "CONFIG SET cluster-node-timeout 300";

struct Pair {
    node: TestServer,
    admin: TestClient,
    pong: Message,
    /// The connection that the node has opened, and the one to the node.
    theirs: TcpStream,
    mine: TcpStream,
    _peer: Peer,
}

impl Pair {
    fn start(options: &[&str]) -> Self {
        let calm = ["--cluster-node-timeout", "600000", "--enable-debug-command", "yes"];
        let (node, bus) = TestServer::start_node(&[&calm, options].concat());
        let (mut admin, peer) = (node.client(), Peer::new(7));
        assert_eq!(admin.run("CLUSTER ADDSLOTSRANGE 1 16383"), "+OK");
        let (theirs, mut mine) = peer.joins(&mut admin, bus);
        let mut pong = peer.beat(Heartbeat::Pong);
        (pong.header.current_epoch, pong.header.config_epoch) = (Epoch(9), Epoch(9));
        pong.header.slots.insert(Slot::new(0));
        mine.write_all(&encode(&pong)).expect("sent");
        wait_for("the cluster is up", || field(&mut admin, "CLUSTER INFO", "cluster_state") == "ok");
        Self { node, admin, pong, theirs, mine, _peer: peer }
    }

    /// Lets the node write and then stand still. It suspects no peer, because no cron sees the short
    /// node timeout. Returns the client, which has not read the reply to EXEC.
    fn write_and_sleep(&self) -> TestClient {
        let mut client = self.node.client();
        assert_eq!(client.run("MULTI"), "+OK");
        for request in ["LPUSH k a", SHORT, "DEBUG SLEEP 0.4", "CONFIG SET cluster-node-timeout 600000"] {
            assert_eq!(client.run(request), "+QUEUED");
        }
        client.send(&[b"EXEC"]);
        client
    }

    fn await_ping(&mut self) {
        assert!(std::iter::from_fn(|| receive(&mut self.theirs)).any(|it| it.is_heartbeat(Heartbeat::Ping)));
    }

    /// Answers until no write waits. A node with files sends further PINGs, to report on them.
    fn answer(&mut self) {
        wait_for("writes go on", || {
            self.theirs.write_all(&encode(&self.pong)).expect("sent");
            info(&mut self.admin, "blocked_clients") == 0
        });
    }

    fn blocked(&mut self, request: &[&[u8]]) -> TestClient {
        let mut client = self.node.client();
        client.send(request);
        wait_for("the client waits", || info(&mut self.admin, "blocked_clients") == 1);
        client
    }

    /// Returns three clients that wait after a standstill: a write has run, has served the second client,
    /// and the write of the third has not run. The node has sent a new PING.
    fn held_clients(&mut self) -> [TestClient; 3] {
        let served = self.blocked(&[b"BLPOP", b"k", b"0"]);
        self.await_ping();
        let early = self.write_and_sleep();
        self.node.wait_for("I have stood still");
        let late = self.blocked(&[b"SET", b"k", b"new"]);
        let mut pongs = || field(&mut self.admin, "CLUSTER INFO", "cluster_stats_messages_pong_received");
        let all = (pongs().parse::<u32>().expect("a number") + 2).to_string();
        // One answers the old PING, and the other one answers none.
        for stream in [&mut self.theirs, &mut self.mine] {
            stream.write_all(&encode(&self.pong)).expect("sent");
        }
        wait_for("both PONGs are read", || pongs() == all);
        self.await_ping();
        assert_eq!(self.admin.run("EXISTS k"), ":0", "reads go on, and the write has not run");
        let clients = [early, served, late];
        for TestClient { stream, .. } in &clients {
            stream.set_nonblocking(true).expect("a socket");
            assert_eq!(stream.peek(&mut [0]).map_err(|e| e.kind()), Err(ErrorKind::WouldBlock));
            stream.set_nonblocking(false).expect("a socket");
        }
        clients
    }
}

#[test]
#[ignore = "slow"]
fn writes_go_on_when_a_majority_has_answered_a_new_ping() {
    let mut it = Pair::start(&[]);
    let [mut early, mut served, mut late] = it.held_clients();
    it.answer();
    assert!(early.reply().starts_with("[:1"));
    assert!(served.reply().ends_with("\"a\"]"));
    assert_eq!(late.reply(), "+OK");
}

#[test]
#[ignore = "slow"]
fn the_source_of_a_migrate_is_not_kept_waiting() {
    let mut it = Pair::start(&[]);
    assert_eq!(it.admin.run("SET value v"), "+OK");
    it.admin.send(&[b"DUMP", b"value"]);
    let value = it.admin.bulk().expect("a value");
    let import: [&[u8]; 4] = [b"RESTORE-ASKING", b"moved", b"0", &value];
    let _held = it.held_clients();
    assert!(it.admin.run_args(&import).starts_with("-TRYAGAIN "));
    it.answer();
    assert_eq!(it.admin.run("EXISTS moved"), ":0");
    assert_eq!(it.admin.run_args(&import), "+OK");
}

#[test]
#[ignore = "slow"]
fn no_write_is_confirmed_if_its_slot_was_lost() {
    let mut it = Pair::start(&["--appendonly", "yes"]);
    let [mut early, mut served, mut late] = it.held_clients();
    it.pong.header.slots.insert(key_slot(b"k"));
    it.answer();
    assert!(early.reply().starts_with("-INDOUBT ") && served.reply().starts_with("-INDOUBT "));
    assert!(late.reply().starts_with("-MOVED "));
}

#[test]
#[ignore = "slow"]
fn a_write_that_arrives_during_a_stop_is_refused_without_a_majority() {
    for options in [["--io-uring", "yes"], ["--io-uring", "no"], ["--io-threads", "3"]] {
        let mut it = Pair::start(&options);
        assert_eq!(it.admin.run(SHORT), "+OK");
        it.node.while_stopped(|| {
            it.admin.send(&[b"SET", b"k", b"new"]);
            it.mine.write_all(&encode(&it.pong)).expect("sent");
            // This is the length of the fault.
            std::thread::sleep(Duration::from_millis(400));
        });
        assert!(it.admin.reply().starts_with("-CLUSTERDOWN "), "{options:?}");
        assert_eq!(it.admin.run("DBSIZE"), ":0");
    }
}

#[test]
#[ignore = "slow"]
fn no_answer_is_needed_under_the_rules_of_redis_or_by_the_only_master() {
    assert!(Pair::start(&["--cluster-rules", "redis_7_0"]).write_and_sleep().reply().starts_with("[:1"));
    let mut it = Pair::start(&[]);
    let me = it.admin.run("CLUSTER MYID");
    // Taking the last slot of the other master does need its answer.
    let mut operator = it.blocked(&[b"CLUSTER", b"SETSLOT", b"0", b"NODE", me.trim_matches('"').as_bytes()]);
    it.answer();
    assert_eq!(operator.reply(), "+OK");
    assert!(it.write_and_sleep().reply().starts_with("[:1"));
    assert_eq!(it.admin.run("SET k new"), "+OK");
}
