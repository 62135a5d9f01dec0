//! Tests of the parts around the protocol core of a cluster node: its file, its bus, its directives
//! and its trace.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use crate::support::folder::Folder;
use crate::support::peer::{Peer, connect, receive};
use crate::support::{TestClient, TestServer, field, free_port, wait_for};
use slotproof_model::wire::encode;
use slotproof_model::{Body, Epoch, Flags, Heartbeat, Message, NodeId, SlotSet};
use slotproof_node::trace::{Event, TraceReader};

#[test]
fn a_bad_packet_is_dropped_and_a_bad_signature_closes() {
    let (node, bus) = TestServer::start_node(&[]);
    let mut client = node.client();
    let connect = || {
        let stream = TcpStream::connect(("127.0.0.1", bus)).expect("a bus");
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a timeout");
        stream
    };
    let frame = |signature: &[u8; 4], length: u32, kind: u16| {
        let mut bytes = vec![0u8; length as usize];
        bytes[..4].copy_from_slice(signature);
        bytes[4..8].copy_from_slice(&length.to_be_bytes());
        bytes[8..10].copy_from_slice(&1u16.to_be_bytes());
        bytes[12..14].copy_from_slice(&kind.to_be_bytes());
        bytes[40..80].fill(b'a');
        bytes
    };
    let received =
        |client: &mut TestClient| field(client, "cluster info", "cluster_stats_messages_ping_received");
    // A PING announces more gossip entries than it has, and arrives in pieces. The node counts and
    // drops it, and keeps the connection.
    let mut stream = connect();
    let mut ping = frame(b"RCmb", 2256, 0);
    ping[14..16].copy_from_slice(&999u16.to_be_bytes());
    for n in 1..=3 {
        for piece in ping.chunks(700) {
            stream.write_all(piece).expect("the connection is open");
        }
        wait_for("the packet is counted", || received(&mut client) == n.to_string());
    }
    // The node answers a well-formed PING of an unknown node.
    stream.write_all(&frame(b"RCmb", 2256, 0)).expect("the connection is open");
    let mut head = [0; 14];
    stream.read_exact(&mut head).expect("a PONG");
    assert_eq!((&head[..4], &head[12..]), (&b"RCmb"[..], &[0, 1][..]));
    for bytes in [frame(b"RCmc", 2256, 0), b"RCmb\0\0\x08\xcf".to_vec()] {
        let mut stream = connect();
        stream.write_all(&bytes).expect("sent");
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer);
        assert!(answer.is_empty(), "closed without a word");
    }
    assert_eq!(field(&mut client, "cluster info", "cluster_known_nodes"), "1");
}

#[test]
fn directives_of_the_cluster_work_at_once() {
    let (node, bus) = TestServer::start_node(&["--cluster-node-timeout", "500", "--trace", "t.trace"]);
    let mut client = node.client();
    let port = node.port;
    assert_eq!(client.run("cluster addslots 12182"), "+OK");
    assert_eq!(field(&mut client, "cluster info", "cluster_state"), "fail");
    assert_eq!(client.run("config set cluster-require-full-coverage no"), "+OK");
    wait_for("the start is over", || field(&mut client, "cluster info", "cluster_state") == "ok");
    assert_eq!(client.run("set foo bar"), "+OK");
    assert_eq!(client.run("get other"), "-CLUSTERDOWN Hash slot not served");
    assert_eq!(client.run("config set cluster-require-full-coverage yes"), "+OK");
    assert_eq!(field(&mut client, "cluster info", "cluster_state"), "fail");
    assert_eq!(client.run("get foo"), "-CLUSTERDOWN The cluster is down");
    assert_eq!(client.run("config set cluster-allow-reads-when-down yes"), "+OK");
    assert_eq!(client.run("get foo"), "\"bar\"");
    let text = "-CLUSTERDOWN The cluster is down and only accepts read commands";
    assert_eq!(client.run("set foo bar"), text);
    assert!(client.run("cluster nodes").contains(&format!(" :{port}@{bus} myself")));
    let set =
        "config set cluster-announce-ip 10.1.2.3 cluster-announce-port 1111 cluster-announce-bus-port 2222";
    assert_eq!(client.run(set), "+OK");
    assert_eq!(client.run("config set cluster-announce-hostname node.example"), "+OK");
    assert!(client.run("cluster nodes").contains(" 10.1.2.3:1111@2222,node.example myself"));
    for (name, why) in [
        (
            "cluster-announce-hostname a_b",
            "Hostnames may only contain alphanumeric characters, hyphens or dots",
        ),
        ("cluster-announce-ip a,b", "Addresses may only contain alphanumeric characters and -._:%"),
    ] {
        let argument = name.split(' ').next().unwrap_or_default();
        let error = format!("-ERR CONFIG SET failed (possibly related to argument '{argument}') - {why}");
        assert_eq!(client.run(&format!("config set {name}")), error);
    }
    assert_eq!(client.run("config set cluster-node-timeout 700"), "+OK");
    drop(client);
    let mut client = node.client();
    client.send(&[b"shutdown"]);
    assert!(client.is_closed());

    let mut child = node;
    assert!(child.child.wait().expect("it ends").success());
    let trace = std::fs::File::open(child.dir.path().join("t.trace")).expect("a trace");
    let (beginning, records) = TraceReader::new(trace).expect("a trace");
    assert_eq!(beginning.node_timeout_ms, 500);
    let events: Vec<Event> = records.map(|r| r.expect("whole").what).collect();
    assert_eq!(events.iter().filter(|e| matches!(e, Event::Config(_))).count(), 5);
    assert_eq!(events.iter().filter(|e| **e == Event::NodeTimeout(700)).count(), 1);
    assert_eq!(events.last(), Some(&Event::End));
}

#[test]
#[ignore = "slow"]
fn only_a_replica_with_the_rules_of_redis_takes_slots() {
    let refused = "-ERR Please use ADDSLOTS only with masters.";
    for (rules, answer, slots) in [("redis_7_0", "+OK", "5"), ("hardened", refused, "1")] {
        let (folder, master, me) = (Folder::empty(), Peer::new(7), "a".repeat(40));
        let (name, port) = (master.name, master.port());
        let table = format!(
            "{name} 127.0.0.1:{port}@{port} master - 0 0 1 connected 0\n\
             {me} :0@0 myself,slave {name} 0 0 1 connected 1\nvars currentEpoch 1 lastVoteEpoch 0\n"
        );
        folder.write("nodes.conf", table);
        let node = folder.start(&format!(
            "--cluster-enabled yes --cluster-linearizable no --cluster-port {} --cluster-rules {rules} --cluster-start-asks-peers no",
            free_port()
        ));
        let mut client = node.client();
        assert_eq!(client.run("CLUSTER ADDSLOTS 2"), answer);
        assert_eq!(client.run("CLUSTER ADDSLOTSRANGE 3 4"), answer);
        for action in [format!("NODE {me}"), format!("IMPORTING {name}")] {
            let reply = client.run(&format!("CLUSTER SETSLOT 5 {action}"));
            assert_eq!(reply, "-ERR Please use SETSLOT only with masters.");
        }
        assert_eq!(field(&mut client, "CLUSTER INFO", "cluster_slots_assigned"), slots);
    }
}

#[test]
fn a_node_keeps_its_slots_and_epoch_over_a_restart() {
    let (mut node, bus) = TestServer::start_node(&[]);
    let mut client = node.client();
    for request in ["cluster set-config-epoch 4", "cluster addslotsrange 5 9", "cluster addslots 11"] {
        assert_eq!(client.run(request), "+OK");
    }
    let (me, other) = (client.run("cluster myid"), "b".repeat(40));
    assert_eq!(client.run("cluster bumpepoch"), "+STILL 4");
    node.child.kill().expect("killed");
    node.child.wait().expect("it ended");
    // The file gets another node, as after a MEET, and open slots.
    let file = node.dir.path().join("nodes.conf");
    let text = std::fs::read_to_string(&file).expect("nodes.conf");
    let text = text.replace(" 5-9 11\n", &format!(" 5-9 11 [7->-{other}] [12-<-{other}]\n"));
    let line = format!("{other} 127.0.0.1:1@1 master,fail - 0 0 6 connected 12\n");
    std::fs::write(&file, line + &text).expect("written");

    let port = node.port.to_string();
    let (again, bus) = (node.dir.path().to_owned(), bus.to_string());
    let dir = again.to_str().expect("a name");
    let options = ["--port", &port, "--cluster-enabled", "yes", "--cluster-port", &bus, "--dir", dir];
    let second = TestServer::start(&options);
    let mut client = TestClient::connect(node.port);
    assert_eq!(client.run("cluster myid"), me);
    let nodes = client.run("cluster nodes");
    assert!(nodes.contains(&format!(" 5-9 11 [7->-{other}] [12-<-{other}]\\n")), "{nodes}");
    assert!(nodes.contains(&format!("{other} 127.0.0.1:1@1 master,fail ")), "{nodes}");
    assert_eq!(field(&mut client, "cluster info", "cluster_current_epoch"), "6");
    drop(second);
}

/// A replica restarts and asks for a vote at once. Its master has noticed that the replica was
/// gone, and needs a new connection for the vote.
#[test]
fn a_vote_reaches_a_replica_that_has_just_restarted() {
    let (node, bus) = TestServer::start_node(&["--cluster-node-timeout", "15000"]);
    let mut client = node.client();
    assert_eq!(client.run("cluster addslotsrange 0 16383"), "+OK");
    let master = NodeId::parse(client.run("cluster myid").trim_matches('"').as_bytes()).expect("a name");
    // The port stays reserved while the peer is gone.
    let (name, port) = (NodeId::from_seed(7), free_port());
    let start_peer = || Peer { name, listener: TcpListener::bind(("127.0.0.1", port)).expect("its port") };
    let peer = start_peer();
    let connections = peer.joins(&mut client, bus);
    // A child process that another test is starting has such a copy.
    let _copy = cfg!(target_os = "linux").then(|| peer.listener.try_clone().expect("a copy"));
    peer.leaves();
    drop(connections);
    wait_for("the node has noticed that the peer is gone", || {
        let nodes = client.run("cluster nodes");
        nodes.split(name.as_str()).nth(1).is_some_and(|line| line.contains(" disconnected"))
    });

    let peer = start_peer();
    let as_replica = |mut message: Message| {
        let header = &mut message.header;
        (header.master, header.flags) = (Some(master), Flags::REPLICA);
        (header.current_epoch, header.force_ack) = (Epoch(9), true);
        // A replica claims the slots of its master.
        header.slots = SlotSet::from_words(vec![u64::MAX; 256].into());
        encode(&message)
    };
    let (ping, request) = (as_replica(peer.beat(Heartbeat::Ping)), as_replica(peer.says(Body::AuthRequest)));
    let mut mine = connect(bus);
    mine.write_all(&[ping, request].concat()).expect("sent");
    let (mut theirs, _) = peer.listener.accept().expect("the node connects again");
    theirs.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
    let votes = std::iter::from_fn(|| receive(&mut theirs)).any(|message| message.body == Body::AuthAck);
    assert!(votes, "the vote came");
}

#[test]
#[ignore = "slow"]
fn a_node_logs_that_a_peer_has_failed() {
    let [(mut first, bus), (mut second, _), (peer, _)] =
        [(); 3].map(|()| TestServer::start_node(&["--cluster-node-timeout", "1000"]));
    let name = peer.client().run("CLUSTER MYID").replace('"', "");
    assert_eq!(first.client().run("CLUSTER ADDSLOTSRANGE 0 99"), "+OK");
    assert_eq!(second.client().run("CLUSTER ADDSLOTSRANGE 100 16383"), "+OK");
    for node in [&second, &peer] {
        assert_eq!(node.client().run(&format!("CLUSTER MEET 127.0.0.1 {} {bus}", first.port)), "+OK");
    }
    for mut client in [first.client(), second.client()] {
        wait_for("the peer is known", || client.run("CLUSTER NODES").contains(&name));
    }
    drop(peer);
    for node in [&mut first, &mut second] {
        node.wait_for(&format!("Marking node {name} as failing"));
    }
}
