//! Tests the cluster bus of a running node with bad input: wrong lengths, wrong fields, unknown
//! nodes, and nodes that use the name of another one. The node must keep its state and serve its
//! clients.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::support::peer::{Peer, connect, receive};
use crate::support::{TestClient, TestServer, field, info, wait_for};
use slotproof_model::wire::encode;
use slotproof_model::{
    Address, Body, Epoch, Flags, GossipEntry, Heartbeat, Message, NodeId, SLOTS, Slot, SlotSet,
};

/// Starts a node that owns all slots, and connects a client to it.
fn node(timeout: &str) -> (TestServer, u16, TestClient) {
    node_with(&["--cluster-node-timeout", timeout])
}

fn node_with(options: &[&str]) -> (TestServer, u16, TestClient) {
    let (node, bus) = TestServer::start_node(options);
    let mut client = node.client();
    assert_eq!(client.run("cluster addslotsrange 0 16383"), "+OK");
    wait_for("the start is over", || field(&mut client, "cluster info", "cluster_state") == "ok");
    assert_eq!(client.run("set k v"), "+OK");
    (node, bus, client)
}

/// Checks that the node has kept its state and serves clients.
fn is_well(client: &mut TestClient, known: &str) {
    assert_eq!(client.run("get k"), "\"v\"");
    assert_eq!(field(client, "cluster info", "cluster_known_nodes"), known);
    assert_eq!(field(client, "cluster info", "cluster_slots_assigned"), "16384");
    assert!(client.run("cluster nodes").contains("myself,master - 0 0 "), "{}", client.run("cluster nodes"));
}

fn is_closed(stream: &mut TcpStream) -> bool {
    match stream.read(&mut [0; 1]) {
        Ok(n) => n == 0,
        Err(e) => e.kind() == std::io::ErrorKind::ConnectionReset,
    }
}

fn gossip(seed: u128) -> GossipEntry {
    let address = Address { ip: "127.0.0.1".into(), port: 1, pport: 0, cport: 2 };
    GossipEntry {
        node: NodeId::from_seed(seed),
        address,
        flags: Flags::MASTER.with(Flags::NOADDR),
        ping_sent: 0,
        pong_received: 0,
    }
}

#[test]
fn frames_with_wrong_lengths_are_refused() {
    let (mut node, bus, mut client) = node("15000");
    let stranger = Peer::new(5);
    let ping = encode(&stranger.beat(Heartbeat::Ping));
    let claims = |length: u32| {
        let mut frame = ping.clone();
        frame[4..8].copy_from_slice(&length.to_be_bytes());
        frame
    };
    // Lengths below that of a header, or above that of any message, end the connection.
    for length in [0, 8, 2255, (64 << 20) + 1, 0x7fff_ffff, u32::MAX] {
        let mut stream = connect(bus);
        stream.write_all(&claims(length)).expect("sent");
        assert!(is_closed(&mut stream), "{length}");
        let line = node.wait_for("Bad message on the cluster bus");
        assert!(line.contains(&format!("a cluster bus message of {length} bytes")), "{line}");
    }
    for garbage in [&b"GET / HTTP/1.1\r\n\r\n"[..], b"*1\r\n$4\r\nPING\r\n", &[0xff; 5000]] {
        let mut stream = connect(bus);
        stream.write_all(garbage).expect("sent");
        assert!(is_closed(&mut stream));
        node.wait_for("Bad message on the cluster bus");
    }
    // A length above the number of sent bytes: the node waits for the rest, and reserves no memory
    // for it.
    let before = info(&mut client, "used_memory");
    let mut waiting: Vec<TcpStream> = (0..20).map(|_| connect(bus)).collect();
    for stream in &mut waiting {
        stream.write_all(&claims(64 << 20)).expect("sent");
        is_well(&mut client, "1");
    }
    wait_for("they are there", || client.run("info clients").contains("cluster_connections:20"));
    let each = info(&mut client, "used_memory").saturating_sub(before) / waiting.len();
    assert!(each < 64 << 10, "{each} bytes for each");
    // The rest contains a valid message, which must not be read as one.
    waiting[0].write_all(&ping).expect("sent");
    // Bytes after the end of a frame belong to the next frame.
    let mut stream = connect(bus);
    stream.write_all(&[&ping[..], b"RCmb", &ping[4..]].concat()).expect("sent");
    assert!(receive(&mut stream).is_some() && receive(&mut stream).is_some(), "two answers");
    is_well(&mut client, "1");
}

#[test]
fn every_field_of_a_message_wrong_in_turn() {
    let (mut node, bus, mut client) = node("15000");
    let peer = Peer::new(7);
    let (_theirs, mut mine) = peer.joins(&mut client, bus);
    let heartbeat = Body::Heartbeat {
        kind: Heartbeat::Ping,
        gossip: vec![gossip(7)],
        hostname: Some("host.example".into()),
    };
    let whole = encode(&peer.says(heartbeat));
    let entry = 2256;
    let extension = entry + 104;
    // Each field with its offset, its length, and whether the node refuses it if all bits are ones.
    let fields: [(&str, usize, usize, bool); 26] = [
        ("version", 8, 2, false),
        ("port", 10, 2, false),
        ("type", 12, 2, false),
        ("count", 14, 2, true),
        ("current epoch", 16, 8, false),
        ("config epoch", 24, 8, false),
        ("offset", 32, 8, false),
        ("sender", 40, 40, true),
        ("master", 2128, 40, true),
        ("ip", 2168, 46, true),
        ("extensions", 2214, 2, true),
        ("pport", 2246, 2, false),
        ("cport", 2248, 2, false),
        ("flags", 2250, 2, true),
        ("state", 2252, 1, false),
        ("mflags", 2253, 3, false),
        ("name in gossip", entry, 40, false),
        ("ping sent", entry + 40, 4, false),
        ("pong received", entry + 44, 4, false),
        ("ip in gossip", entry + 48, 46, false),
        ("port in gossip", entry + 94, 2, false),
        ("flags in gossip", entry + 98, 2, false),
        ("length of the extension", extension, 4, true),
        ("type of the extension", extension + 4, 2, false),
        ("hostname", extension + 8, 16, true),
        ("slots", 80, 2048, false),
    ];
    for (name, at, len, refused) in fields {
        for (fill, values) in [(0xff, "ones"), (0, "zeros"), (b'!', "marks")] {
            let mut frame = whole.clone();
            frame[at..at + len].fill(fill);
            if name == "slots" {
                // With a greater epoch the peer could take the slots, which is not what this tests.
                frame[24..32].fill(0);
            }
            let heard = peer.says_and_is_heard(&mut mine, &frame);
            assert!(heard, "the connection stays although {name} is all {values}");
            if refused && fill == 0xff {
                let line = node.wait_for("Bad packet on the cluster bus, dropped");
                assert!(line.len() < 300, "{line}");
            }
            assert_eq!(client.run("get k"), "\"v\"", "{name} of all {values}");
        }
    }
    is_well(&mut client, "2");
    assert!(client.run("cluster nodes").contains(peer.name.as_str()));
    // The node must be able to read the file that it has saved.
    let dir = node.dir.path().to_owned();
    let text = std::fs::read(dir.join("nodes.conf")).expect("nodes.conf");
    assert!(slotproof_model::nodes_conf::parse(&text).expect("it can be read").is_some());
}

#[test]
fn lengths_and_counts_within_a_message_that_lie() {
    let (mut node, bus, mut client) = node("15000");
    let peer = Peer::new(7);
    let (_theirs, mut mine) = peer.joins(&mut client, bus);
    let heartbeat = |hostname: Option<&str>| {
        encode(&peer.says(Body::Heartbeat {
            kind: Heartbeat::Ping,
            gossip: vec![gossip(8)],
            hostname: hostname.map(Into::into),
        }))
    };
    let plain = heartbeat(None);
    let named = heartbeat(Some("host.example"));
    let publish = encode(&peer.says(Body::Publish {
        sharded: false,
        channel: (*b"news").into(),
        message: (*b"hello").into(),
    }));
    let module = encode(&peer.says(Body::Module { id: [b'm'; 8], kind: 1, payload: (*b"payload").into() }));
    let fail = encode(&peer.says(Body::Fail(NodeId::from_seed(9))));
    let slots = SlotSet::new(SLOTS);
    let update = encode(&peer.says(Body::Update { node: peer.name, config_epoch: Epoch(1), slots }));
    let lie = |frame: &[u8], at: usize, bytes: &[u8]| {
        let mut frame = frame.to_vec();
        frame[at..at + bytes.len()].copy_from_slice(bytes);
        frame
    };
    let cut = |frame: &[u8], len: usize| {
        let mut frame = frame[..len].to_vec();
        frame[4..8].copy_from_slice(&(len as u32).to_be_bytes());
        frame
    };
    let extension = 2256 + 104;
    let lies = [
        lie(&plain, 14, &2u16.to_be_bytes()),
        lie(&plain, 14, &u16::MAX.to_be_bytes()),
        lie(&plain, 14, &0u16.to_be_bytes()),
        lie(&named, extension, &u32::MAX.to_be_bytes()),
        lie(&named, extension, &0x8000_0000u32.to_be_bytes()),
        lie(&named, extension, &32u32.to_be_bytes()),
        lie(&named, extension, &0u32.to_be_bytes()),
        lie(&named, extension, &9u32.to_be_bytes()),
        lie(&named, 2214, &2u16.to_be_bytes()),
        lie(&named, 2214, &u16::MAX.to_be_bytes()),
        lie(&publish, 2256, &u32::MAX.to_be_bytes()),
        lie(&publish, 2260, &u32::MAX.to_be_bytes()),
        lie(&publish, 2256, &3u32.to_be_bytes()),
        lie(&module, 2264, &u32::MAX.to_be_bytes()),
        cut(&plain, 2256),
        cut(&fail, 2256 + 39),
        cut(&update, 2256 + 8 + 40),
        cut(&publish, 2256 + 7),
    ];
    let before = info(&mut client, "used_memory");
    for frame in &lies {
        assert!(peer.says_and_is_heard(&mut mine, frame), "the connection stays");
        node.wait_for("Bad packet on the cluster bus, dropped");
    }
    let after = info(&mut client, "used_memory");
    assert!(after < before + (1 << 20), "{before} bytes became {after}");
    is_well(&mut client, "2");
}

#[test]
fn strangers_are_answered_and_not_learned() {
    let (_node, bus, mut client) = node("1000");
    let stranger = Peer::new(5);
    let mut stream = connect(bus);
    let heartbeat = Body::Heartbeat { kind: Heartbeat::Ping, gossip: vec![gossip(6)], hostname: None };
    let mut greedy = stranger.says(heartbeat);
    (0..SLOTS).for_each(|s| {
        greedy.header.slots.insert(Slot::new(s));
    });
    greedy.header.config_epoch = Epoch(u64::MAX);
    greedy.header.current_epoch = Epoch(u64::MAX);
    let me = NodeId::parse(client.run("cluster myid").trim_matches('"').as_bytes()).expect("a name");
    let update =
        Body::Update { node: stranger.name, config_epoch: Epoch(9), slots: greedy.header.slots.clone() };
    for message in [
        greedy,
        stranger.says(update),
        stranger.says(Body::Fail(me)),
        stranger.says(Body::AuthAck),
        stranger.beat(Heartbeat::Pong),
    ] {
        assert!(stranger.says_and_is_heard(&mut stream, &encode(&message)));
    }
    is_well(&mut client, "1");
    assert_eq!(field(&mut client, "cluster info", "cluster_current_epoch"), "0");
    // Many unknown nodes send MEET. The node connects to each, finds no one there, and forgets
    // them.
    let meets: Vec<u8> = (0..300).flat_map(|n| encode(&Peer::nobody(n))).collect();
    let mut stream = connect(bus);
    stream.write_all(&meets).expect("sent");
    assert!((0..300).all(|_| receive(&mut stream).is_some()), "each is answered");
    assert_eq!(client.run("get k"), "\"v\"");
    wait_for("they are forgotten", || field(&mut client, "cluster info", "cluster_known_nodes") == "1");
    is_well(&mut client, "1");
}

impl Peer {
    /// Returns the MEET of a node that does not exist.
    fn nobody(n: u128) -> Message {
        let mut message = Self::new(1000 + n).beat(Heartbeat::Meet);
        // No process listens on port 1.
        message.header.address.cport = 1;
        message
    }
}

#[test]
fn a_stranger_that_does_not_read_its_answers_is_closed() {
    let (_node, bus, mut client) = node("15000");
    let before = info(&mut client, "used_memory");
    let pings = encode(&Peer::new(5).beat(Heartbeat::Ping)).repeat(1_000);
    let mut deaf: Vec<TcpStream> = (0..4).map(|_| connect(bus)).collect();
    for stream in &mut deaf {
        stream.set_write_timeout(Some(Duration::from_secs(30))).expect("a timeout");
        // The node stops reading these PINGs, whose answers would take about 100 MB.
        let ended = (0..50).any(|_| stream.write_all(&pings).is_err());
        assert!(ended, "it is closed");
        is_well(&mut client, "1");
    }
    let after = info(&mut client, "used_memory");
    assert!(after < before + (2 << 20), "{before} bytes became {after}");
}

#[test]
fn a_peer_that_claims_the_name_of_the_node_changes_nothing() {
    let (mut node, bus, mut client) = node("15000");
    let mut mirror = Peer::new(5);
    mirror.name = NodeId::parse(client.run("cluster myid").trim_matches('"').as_bytes()).expect("a name");
    // A node keeps the address at which another node reached it.
    let mut stream = connect(bus);
    let stranger = Peer::new(4);
    assert!(stranger.says_and_is_heard(&mut stream, &[]));
    let before = client.run("cluster nodes");
    for kind in [Heartbeat::Ping, Heartbeat::Meet, Heartbeat::Pong] {
        let mut message = mirror.beat(kind);
        message.header.config_epoch = Epoch(99);
        message.header.current_epoch = Epoch(99);
        message.header.flags = Flags::REPLICA;
        message.header.master = Some(NodeId::from_seed(3));
        assert!(mirror.says_and_is_heard(&mut stream, &encode(&message)));
    }
    // This is a vote of the node for itself.
    assert!(mirror.says_and_is_heard(&mut stream, &encode(&mirror.says(Body::AuthAck))));
    node.wait_for("A message has my own name as its sender, and changes nothing");
    assert_eq!(client.run("cluster nodes"), before);
    assert_eq!(field(&mut client, "cluster info", "cluster_current_epoch"), "0");
    is_well(&mut client, "1");
}

/// A known peer sends impossible claims. The log names the peer and the reason.
#[test]
fn lies_of_a_known_peer_are_refused_and_named() {
    let (mut node, bus, mut client) = node("15000");
    let peer = Peer::new(7);
    let (_theirs, mut mine) = peer.joins(&mut client, bus);
    let me = NodeId::parse(client.run("cluster myid").trim_matches('"').as_bytes()).expect("a name");
    let name = peer.name;
    // The node may take a new epoch after the first message, because both have the same one. The
    // second message must have a greater one still, in which the node has not voted yet.
    for (epoch, body, line) in [
        (1, Body::Fail(me), format!("The node {name} says that I have failed")),
        (9, Body::AuthRequest, format!("Failover auth denied to {name}: it is a master node")),
    ] {
        let mut message = peer.says(body);
        message.header.current_epoch = Epoch(epoch);
        assert!(peer.says_and_is_heard(&mut mine, &encode(&message)));
        node.wait_for(&line);
        is_well(&mut client, "2");
    }
    // An impossible replication offset, a vote that was not requested, and a request to replace a
    // master that is not the peer's own.
    let mut ahead = peer.beat(Heartbeat::Ping);
    ahead.header.offset = u64::MAX;
    for message in [ahead, peer.says(Body::AuthAck), peer.says(Body::ManualFailoverStart)] {
        assert!(peer.says_and_is_heard(&mut mine, &encode(&message)));
        assert!(client.run("cluster shards").contains(name.as_str()));
        assert_eq!(client.run("set k v"), "+OK", "writes go on");
        is_well(&mut client, "2");
    }
    // The peer calls itself a replica of the node, with more data than the node has written.
    let mut replica = peer.beat(Heartbeat::Ping);
    (replica.header.master, replica.header.offset) = (Some(me), 1_000_000);
    mine.write_all(&encode(&replica)).expect("sent");
    node.wait_for(&format!(
        "The replica {name} announces the offset 1000000, and I have written only 0 bytes"
    ));
    assert!(client.run("cluster nodes").contains(&format!("slave {me}")));
    assert!(!client.run("cluster slots").contains(name.as_str()), "no client is sent there");
}

#[test]
fn a_master_tells_its_replicas_of_a_false_offset() {
    let (master, bus, mut client) =
        node_with(&["--cluster-node-timeout", "15000", "--repl-diskless-sync-delay", "0"]);
    let name = client.run("cluster myid").trim_matches('"').to_owned();
    let liar = Peer::new(7);
    let (_theirs, mut mine) = liar.joins(&mut client, bus);
    let (mut replica, _) = TestServer::start_node(&["--cluster-node-timeout", "2000"]);
    let mut second = replica.client();
    assert_eq!(second.run(&format!("cluster meet 127.0.0.1 {} {bus}", master.port)), "+OK");
    wait_for("it knows both others", || second.run("cluster nodes").contains(liar.name.as_str()));
    assert_eq!(second.run(&format!("cluster replicate {name}")), "+OK");
    let mut ahead = liar.beat(Heartbeat::Ping);
    (ahead.header.master, ahead.header.offset) = (NodeId::parse(name.as_bytes()).ok(), 1_000_000);
    mine.write_all(&encode(&ahead)).expect("sent");
    replica.wait_for(&format!("The replica {} announces more data than our master has written", liar.name));
}

#[test]
fn a_master_whose_epoch_went_back_is_named() {
    let (mut node, bus, mut client) = node("15000");
    assert_eq!(client.run("cluster delslots 0"), "+OK");
    let peer = Peer::new(7);
    let (_theirs, mut mine) = peer.joins(&mut client, bus);
    let mut claim = peer.beat(Heartbeat::Ping);
    claim.header.slots.insert(Slot::new(0));
    (claim.header.current_epoch, claim.header.config_epoch) = (Epoch(9), Epoch(9));
    assert!(peer.says_and_is_heard(&mut mine, &encode(&claim)));
    claim.header.config_epoch = Epoch(4);
    assert!(peer.says_and_is_heard(&mut connect(bus), &encode(&claim)));
    node.wait_for(&format!("The node {} announces the config epoch 4, and had 9 before", peer.name));
}

#[test]
fn a_known_name_counts_at_another_address_only_if_its_owner_is_silent() {
    let (mut node, bus, mut client) = node("4000");
    let (other, other_bus) = TestServer::start_node(&["--cluster-node-timeout", "4000"]);
    let name = other.client().run("cluster myid").trim_matches('"').to_owned();
    assert_eq!(client.run(&format!("cluster meet 127.0.0.1 {} {other_bus}", other.port)), "+OK");
    wait_for("both connections are open", || client.run("cluster links").matches(&name).count() == 2);
    // A process at another address uses the name of the other node, and claims all slots.
    let mut second = Peer::new(5);
    second.name = NodeId::parse(name.as_bytes()).expect("a name");
    let mut greedy = second.beat(Heartbeat::Ping);
    (0..SLOTS).for_each(|slot| {
        greedy.header.slots.insert(Slot::new(slot));
    });
    (greedy.header.current_epoch, greedy.header.config_epoch) = (Epoch(9), Epoch(9));
    let mut stream = connect(bus);
    stream.write_all(&encode(&greedy)).expect("sent");
    node.wait_for(&format!("A node at 127.0.0.1:1 uses the name {name}, whose owner still answers"));
    assert!(
        client.run("cluster nodes").contains(&format!("{name} 127.0.0.1:{}@{other_bus} master", other.port))
    );
    is_well(&mut client, "2");
    // The owner vanishes without closing its connections, as with a machine that loses power.
    kill_process(Pid::from_child(&other.child), Signal::STOP).expect("it stops");
    // Like a real node, the second one sends another PING only when its connection was closed.
    while receive(&mut stream).is_none() {
        let has_ended = stream.read(&mut [0]).is_ok_and(|len| len == 0);
        assert!(has_ended, "a refused connection is closed");
        stream = connect(bus);
        stream.write_all(&encode(&second.beat(Heartbeat::Ping))).expect("sent");
    }
    assert!(client.run("cluster nodes").contains(&format!("{name} 127.0.0.1:1@{}", second.port())));
    is_well(&mut client, "2");
}

/// The node writes nodes.conf for each MEET, which takes time.
#[test]
fn clients_are_served_between_the_meets_of_a_flood() {
    const MEETS: usize = 30;
    // If another thread reads the request, the system decides how soon that thread runs.
    let (node, bus, mut client) = node_with(&["--cluster-node-timeout", "15000", "--io-threads", "1"]);
    let mut strangers: Vec<(Peer, TcpStream)> =
        (0..MEETS).map(|i| (Peer::new(i as u128 + 1), connect(bus))).collect();
    (0..100).for_each(|_| assert_eq!(client.run("PING"), "+PONG"));
    // All messages arrive while the node is stopped.
    let process = Pid::from_child(&node.child);
    kill_process(process, Signal::STOP).expect("it stops");
    for (peer, stream) in &mut strangers {
        stream.write_all(&encode(&peer.beat(Heartbeat::Meet))).expect("sent");
    }
    client.send(&[b"CLUSTER", b"INFO"]);
    kill_process(process, Signal::CONT).expect("it goes on");
    let reply = client.reply();
    let known = reply.split("cluster_known_nodes:").nth(1).and_then(|rest| rest.split('\\').next());
    let known: usize = known.and_then(|n| n.parse().ok()).expect("a number");
    assert!(known < MEETS / 2, "{known} nodes were added before the client was served");
    wait_for("all are known", || {
        field(&mut client, "cluster info", "cluster_known_nodes") == (MEETS + 1).to_string()
    });
}
