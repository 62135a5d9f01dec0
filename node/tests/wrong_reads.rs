//! A replica gives no nil for a key that exists (H94), and a master in a manual failover no old value (H95).
//! The nodes start from written tables, and hear on the bus only what a test tells them.

use std::io::Write;
use std::net::TcpStream;

use slotproof_model::wire::encode;
use slotproof_model::{Body, Epoch, Flags, Heartbeat, Message, NodeId, SlotSet, key_slot};

use crate::replaced_source::{master, myself, replica_of, start};
use crate::support::folder::Folder;
use crate::support::peer::{Peer, connect};
use crate::support::{TestClient, TestServer, field, free_port, info, wait_for};

fn bus_of(client: &mut TestClient) -> TcpStream {
    let port = client.run("CONFIG GET cluster-port").matches(char::is_numeric).collect::<String>();
    connect(port.parse().expect("a port"))
}

/// Returns the PING of a master at this port, which claims all slots at a great epoch.
fn claims_all(peer: &Peer, port: u16) -> Message {
    let mut ping = peer.beat(Heartbeat::Ping);
    let header = &mut ping.header;
    (header.address.port, header.slots) = (port, SlotSet::from_words(vec![u64::MAX; 256].into()));
    (header.current_epoch, header.config_epoch) = (Epoch(6), Epoch(6));
    ping
}

/// Starts a replica of the master at `port`, and returns a READONLY client too. Another master has slot 0.
fn replica(of: &Peer, port: u16) -> (TestServer, Folder, TestClient) {
    let (a, [b, r]) = (of.name, [2, 3].map(NodeId::from_seed));
    let (replica, files) = start(&[
        format!("{r} :0@0 myself,slave {a} 0 0 1 connected"),
        format!("{a} 127.0.0.1:{port}@{} master - 0 0 1 connected 1-16383", of.port()),
        master(b, 2, " 0"),
    ]);
    let mut reader = replica.client();
    assert_eq!(reader.run("READONLY"), "+OK");
    wait_for("the cluster is up", || reader.run("CLUSTER INFO").contains("cluster_state:ok"));
    (replica, files, reader)
}

/// Starts the master of [`replica`], with the key `k`.
fn source(name: NodeId) -> (TestServer, Folder, TestClient) {
    let ([b, r], port) = ([2, 3].map(NodeId::from_seed), free_port());
    let (source, files) =
        start(&[myself(name, 1, " 1-16383"), master(b, 2, " 0"), replica_of(name, r, port, port)]);
    let mut client = source.client();
    assert_eq!(client.run("CONFIG SET repl-diskless-sync-delay 0"), "+OK");
    wait_for("the source serves", || client.run("SET k v") == "+OK");
    (source, files, client)
}

#[test]
#[ignore = "slow"]
fn a_replica_redirects_for_a_slot_that_has_left_before_the_bus_names_its_owner() {
    let (a, b, slot) = (Peer::new(1), NodeId::from_seed(2), key_slot(b"k"));
    let ((source, _files, mut client), target) = (source(a.name), TestServer::start(&[]));
    let (_replica, _files, mut reader) = replica(&a, source.port);
    wait_for("the replica has the key", || reader.run("GET k") == "\"v\"");
    for step in [
        format!("CLUSTER SETSLOT {slot} MIGRATING {b}"),
        format!("MIGRATE 127.0.0.1 {} k 0 60000", target.port),
        format!("CLUSTER SETSLOT {slot} NODE {b}"),
        "SET mark 1".into(),
    ] {
        assert_eq!(client.run(&step), "+OK", "{step}");
    }
    wait_for("the replica has read all that", || reader.run("GET mark") == "\"1\"");
    assert_eq!(reader.run("GET k"), format!("-MOVED {slot} 127.0.0.1:{}", source.port));
}

#[test]
#[ignore = "slow"]
fn a_replica_redirects_for_a_new_slot_until_its_stream_has_brought_it() {
    let a = Peer::new(1);
    let (source, _files, _) = source(a.name);
    let (_replica, _files, mut reader) = replica(&a, source.port);
    wait_for("the replica has the key", || reader.run("GET k") == "\"v\"");
    let mut bus = bus_of(&mut reader);
    bus.write_all(&encode(&claims_all(&a, source.port))).expect("sent");
    wait_for("it has heard the claim", || reader.run("CLUSTER NODES").contains(" 0-16383"));
    // This key has the slot 0.
    assert_eq!(reader.run("GET 3560"), format!("-MOVED 0 127.0.0.1:{}", source.port));
    assert_eq!(reader.run("GET k"), "\"v\"");
}

#[test]
#[ignore = "slow"]
fn a_replica_redirects_for_a_slot_that_migrates_to_a_node_that_it_does_not_know() {
    let (a, [b, r, new], slot) = (Peer::new(1), [2, 3, 4].map(NodeId::from_seed), key_slot(b"k"));
    let (open, port) = (format!(" 1-16383 [{slot}->-{new}]"), free_port());
    let (source, _files) = start(&[
        myself(a.name, 1, &open),
        master(b, 2, " 0"),
        master(new, 3, ""),
        replica_of(a.name, r, port, port),
    ]);
    let mut client = source.client();
    assert_eq!(client.run("CONFIG SET repl-diskless-sync-delay 0"), "+OK");
    wait_for("the source serves", || client.run("SET mark 1") == "+OK");
    let (_replica, _files, mut reader) = replica(&a, source.port);
    wait_for("the replica has its copy", || reader.run("GET mark") == "\"1\"");
    assert_eq!(reader.run("GET k"), format!("-MOVED {slot} 127.0.0.1:{}", source.port));
}

#[test]
fn a_replica_without_data_redirects() {
    let (a, port) = (Peer::new(1), free_port());
    let (_replica, _files, mut reader) = replica(&a, port);
    assert_eq!(reader.run("GET k"), format!("-MOVED {} 127.0.0.1:{port}", key_slot(b"k")));
}

#[test]
fn a_master_holds_reads_until_it_has_heard_of_its_successor() {
    let (a, successor, port) = (NodeId::from_seed(1), Peer::new(3), free_port());
    let (server, _files) =
        start(&[myself(a, 1, " 0-16383"), replica_of(a, successor.name, port, successor.port())]);
    let (mut operator, mut asks) = (server.client(), successor.says(Body::ManualFailoverStart));
    let (mut bus, _) = successor.listener.accept().expect("the node connects");
    let mut pong = successor.beat(Heartbeat::Pong);
    for header in [&mut asks.header, &mut pong.header] {
        (header.flags, header.master, header.address.port) = (Flags::REPLICA, Some(a), port);
    }
    wait_for("the master serves", || {
        bus.write_all(&encode(&pong)).expect("sent");
        operator.run("SET k old") == "+OK"
    });
    let mut bus = bus_of(&mut operator);
    bus.write_all(&encode(&asks)).expect("sent");
    assert!(crate::support::peer::receive(&mut bus).is_some_and(|answer| answer.header.paused));

    let requests = ["GET k", "EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 k", "MULTI\r\nGET k\r\nEXEC"];
    let [mut reads, mut calls, mut transacts] = requests.map(|request| {
        let mut client = server.client();
        client.send_raw(format!("{request}\r\n").as_bytes());
        client
    });
    wait_for("all reads wait", || info(&mut operator, "blocked_clients") == 3);
    assert_eq!(field(&mut operator, "INFO replication", "role"), "master");
    for request in ["PING", "DBSIZE", "CLUSTER NODES", "CLUSTER COUNTKEYSINSLOT 0", "CLIENT UNPAUSE"] {
        assert!(!operator.run(request).starts_with('-'), "{request}");
    }

    bus.write_all(&encode(&claims_all(&successor, port))).expect("sent");
    let [_, _, executed] = [(); 3].map(|()| transacts.reply());
    let moved = format!("-MOVED {} 127.0.0.1:{port}", key_slot(b"k"));
    assert_eq!([reads.reply(), calls.reply(), executed], [&*moved; 3]);
}
