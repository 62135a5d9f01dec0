//! Tests of who may speak on the bus of a node that has a password, or is in protected mode.

use std::io::{Read, Write};
use std::net::TcpStream;

use slotproof_model::wire::{self, HEADER_LEN, encode};
use slotproof_model::{Address, Body, Heartbeat, Message, NodeId};

use crate::support::peer::{self, Peer};
use crate::support::{TestClient, TestServer, field, wait_for};

const REFUSED: &str = "Refused a node at";
const UNPROVEN: &str = "It is a member";

struct Node {
    server: TestServer,
    bus: u16,
    client: TestClient,
    name: NodeId,
}

impl Node {
    /// Starts a node with options that spaces separate, and sends it a request that logs in.
    fn start(options: &str, login: &str) -> Self {
        let options = format!("--cluster-node-timeout 60000 {options}");
        let (server, bus) = TestServer::start_node(&Vec::from_iter(options.split_whitespace()));
        let mut client = server.client();
        assert!(client.run(login).starts_with('+'));
        client.send(&[b"CLUSTER", b"MYID"]);
        let name = NodeId::parse(&client.bulk().expect("a name")).expect("a name");
        Self { server, bus, client, name }
    }

    fn with(password: &str) -> Self {
        Self::start(&format!("--requirepass {password}"), &format!("AUTH {password}"))
    }

    fn meet(&mut self, other: &Self) {
        let request = format!("CLUSTER MEET 127.0.0.1 {} {}", other.server.port, other.bus);
        assert_eq!(self.client.run(&request), "+OK");
    }

    /// Lets the node give up on a stranger after a second.
    fn lose_patience(&mut self) {
        assert_eq!(self.client.run("CONFIG SET cluster-node-timeout 1000"), "+OK");
    }

    fn knows(&mut self, name: NodeId) -> bool {
        self.client.run("CLUSTER NODES").contains(name.as_str())
    }

    fn count(&mut self, name: &str) -> u64 {
        let text = self.client.run("CLUSTER INFO");
        let name = format!("cluster_stats_messages_{name}");
        if text.contains(&name) {
            field(&mut self.client, "CLUSTER INFO", &name).parse().expect("a number")
        } else {
            0
        }
    }
}

/// Waits until two nodes know each other, and each has got a message that the other one publishes now.
fn await_exchange(a: &mut Node, b: &mut Node) {
    wait_for("they know each other", || a.knows(b.name) && b.knows(a.name));
    let before = [a.count("publish_received"), b.count("publish_received")];
    wait_for("each hears the other", || {
        a.client.run("PUBLISH news a");
        b.client.run("PUBLISH news b");
        a.count("publish_received") > before[0] && b.count("publish_received") > before[1]
    });
}

/// Sends messages, and checks that the node closes the connection after nothing but a challenge.
fn assert_refused(node: &mut Node, messages: &[Message]) {
    node.lose_patience();
    let (mut stream, mut answer) = (peer::connect(node.bus), Vec::new());
    messages.iter().for_each(|it| stream.write_all(&encode(it)).expect("sent"));
    stream.read_to_end(&mut answer).expect("the node closes the connection");
    assert_eq!(answer.len(), HEADER_LEN, "one challenge");
    assert!(wire::decode(&answer).is_err(), "no message of the core");
}

fn publish(peer: &Peer) -> Message {
    peer.says(Body::Publish { sharded: false, channel: (*b"news").into(), message: (*b"x").into() })
}

#[test]
fn nodes_with_a_common_password_join_by_one_meet() {
    let replica = "--user default off --user admin on >own +@all &* --user repl on >shared +psync";
    let (mut a, mut b) = (Node::with("shared"), Node::with("shared"));
    let mut c = Node::start("--requirepass other --masterauth shared", "AUTH other");
    let mut d = Node::start(replica, "AUTH admin own");
    for node in [&mut b, &mut c, &mut d] {
        node.meet(&a);
        await_exchange(node, &mut a);
    }
    assert!(!a.server.log.try_iter().any(|line| line.contains(UNPROVEN)));
}

#[test]
#[ignore = "slow"]
fn a_node_without_the_password_does_not_join() {
    let member = || Node::start("--requirepass shared --user app on >app +@all -@admin ~*", "AUTH shared");
    for mut stranger in [Node::start("", "PING"), Node::with("wrong"), Node::with("app")] {
        let mut member = member();
        member.lose_patience();
        stranger.meet(&member);
        member.server.wait_for(REFUSED);
        assert_eq!(field(&mut member.client, "CLUSTER INFO", "cluster_known_nodes"), "1");
        assert_eq!(member.count("received"), 0);
        assert!(!stranger.knows(member.name));
    }
}

#[test]
fn nodes_without_a_common_password_join_if_both_get_a_meet() {
    let (mut a, mut b) = (Node::with("one"), Node::with("another"));
    a.meet(&b);
    b.meet(&a);
    await_exchange(&mut a, &mut b);
}

#[test]
fn no_message_counts_in_the_name_of_a_member_that_proves_the_password() {
    let (mut a, mut b) = (Node::with("shared"), Node::with("shared"));
    b.meet(&a);
    wait_for("they know each other", || a.knows(b.name) && b.knows(a.name));
    let copy = Peer { name: b.name, ..Peer::new(1) };
    assert_refused(&mut a, &[publish(&copy), copy.beat(Heartbeat::Ping)]);
    assert_eq!(a.count("publish_received"), 0);
}

#[test]
fn a_node_whose_default_user_is_off_refuses_strangers() {
    let mut member = Node::start("", "ACL SETUSER default off");
    assert_refused(&mut member, &[Peer::new(1).beat(Heartbeat::Meet)]);
}

#[test]
fn a_peer_that_proves_nothing_joins_by_a_meet_at_the_member_until_it_is_forgotten() {
    let (mut member, old) = (Node::with("shared"), Peer::new(1));
    // This MEET waits, and is answered when the operator has sent the other one.
    let mut early = peer::connect(member.bus);
    early.write_all(&encode(&old.beat(Heartbeat::Meet))).expect("sent");
    early.read_exact(&mut [0; HEADER_LEN]).expect("a challenge");
    let _links = old.joins(&mut member.client, member.bus);
    assert_eq!(peer::receive(&mut early).expect("a PONG").header.sender, member.name);
    member.server.wait_for(UNPROVEN);
    assert_eq!(member.client.run(&format!("CLUSTER FORGET {}", old.name)), "+OK");
    assert_refused(&mut member, &[old.beat(Heartbeat::Meet)]);
}

#[test]
#[ignore = "slow"]
fn a_cluster_goes_on_while_its_password_is_set_changed_and_removed_node_by_node() {
    let (mut a, mut b) = (Node::start("", "PING"), Node::start("", "PING"));
    b.meet(&a);
    await_exchange(&mut a, &mut b);
    for password in ["first", "second", ""] {
        let request = ["CONFIG", "SET", "requirepass", password].map(str::as_bytes);
        assert_eq!(a.client.run_args(&request), "+OK");
        if password == "second" {
            b.server.wait_for(UNPROVEN);
        }
        await_exchange(&mut a, &mut b);
        assert_eq!(b.client.run_args(&request), "+OK");
        await_exchange(&mut a, &mut b);
        if !password.is_empty() {
            // The name of `b` is protected again as soon as both have the same password.
            let copy = Peer { name: b.name, ..Peer::new(1) };
            wait_for("the name is protected", || {
                let before = a.count("auth-ack_received");
                let mut stream = peer::connect(a.bus);
                stream.write_all(&encode(&copy.says(Body::AuthAck))).expect("sent");
                stream.read_exact(&mut [0; HEADER_LEN]).expect("a challenge");
                stream.shutdown(std::net::Shutdown::Write).expect("closed");
                let _ = stream.read_to_end(&mut Vec::new());
                a.count("auth-ack_received") == before
            });
            b.server.log.try_iter().for_each(drop);
        }
    }
}

#[test]
fn a_probe_gets_the_name_and_nothing_else() {
    let mut member = Node::with("shared");
    assert_eq!(member.client.run("CLUSTER ADDSLOTS 1"), "+OK");
    let mut probe = Peer::new(1).beat(Heartbeat::Ping);
    probe.header.address = Address::default();
    let mut stream = peer::connect(member.bus);
    stream.write_all(&encode(&probe)).expect("sent");
    let header = peer::receive(&mut stream).expect("a PONG").header;
    assert_eq!((header.sender, header.master, header.slots.is_empty()), (member.name, None, true));
    assert_eq!(member.count("received"), 0);
}

/// Connects to a bus from an address that is not localhost for protected mode.
fn connect_from_afar(bus: u16) -> TcpStream {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).expect("a socket");
    let at = |ip: [u8; 4], port| std::net::SocketAddr::from((ip, port)).into();
    socket.bind(&at([127, 0, 0, 2], 0)).expect("an address");
    socket.connect(&at([127, 0, 0, 1], bus)).expect("a bus");
    socket.into()
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn protected_mode_covers_the_bus() {
    let (mut member, mut local) = (Node::start("", "PING"), Node::start("", "PING"));
    member.meet(&local);
    wait_for("they know each other", || member.knows(local.name) && local.knows(member.name));
    let (far, copy) = (Peer::new(1), Peer { name: local.name, ..Peer::new(2) });
    let [mut stream, _other] = [far.beat(Heartbeat::Meet), publish(&copy)].map(|message| {
        let mut stream = connect_from_afar(member.bus);
        stream.write_all(&encode(&message)).expect("sent");
        stream.read_exact(&mut [0; HEADER_LEN]).expect("a challenge");
        stream
    });
    assert_eq!((member.count("meet_received"), member.count("publish_received")), (0, 0));
    assert_eq!(member.client.run("CONFIG SET protected-mode no"), "+OK");
    assert_eq!(peer::receive(&mut stream).expect("a PONG").header.sender, member.name);
}
