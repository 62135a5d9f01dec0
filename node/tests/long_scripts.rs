//! Tests of a cluster node whose thread is occupied by a script.

use std::io::Write;
use std::net::TcpStream;

use slotproof_model::wire::encode;
use slotproof_model::{Body, Epoch, Heartbeat, Message, key_slot};

use crate::support::peer::{Peer, connect, receive};
use crate::support::{TestClient, TestServer, field, wait_for};

/// A script that writes, tells subscribers that it runs, and ends when the node has received more
/// PINGs than its argument says.
const UNTIL_PINGED: &str = "redis.call('SET', KEYS[1], 'written') redis.call('PUBLISH', 'c', 'runs')
    repeat local info = redis.call('CLUSTER', 'INFO')
    until (tonumber(info:match('ping_received:(%d+)')) or 0) > tonumber(ARGV[1])
    return redis.call('DBSIZE')";

/// A node with all slots, which runs [`UNTIL_PINGED`] for `client`.
struct Occupied {
    node: TestServer,
    bus: u16,
    client: TestClient,
    peer: Peer,
    /// The connection that the node has opened to the peer.
    _theirs: TcpStream,
    mine: TcpStream,
}

impl Occupied {
    /// The script ends after `pings` PINGs. It never takes long enough for other clients to be served.
    fn until(pings: u32) -> Self {
        let (node, bus) = TestServer::start_node(&["--busy-reply-threshold", "600000"]);
        let (mut client, peer) = (node.client(), Peer::new(7));
        assert_eq!(client.run("cluster addslotsrange 0 16383"), "+OK");
        let (mut theirs, mine) = peer.joins(&mut client, bus);
        wait_for("the cluster is up", || field(&mut client, "cluster info", "cluster_state") == "ok");
        client.send(&[b"EVAL", UNTIL_PINGED.as_bytes(), b"1", b"k", (pings - 1).to_string().as_bytes()]);
        let is_published = |message: Message| matches!(message.body, Body::Publish { .. });
        assert!(std::iter::from_fn(|| receive(&mut theirs)).any(is_published), "it sends during a script");
        Self { node, bus, client, peer, _theirs: theirs, mine }
    }
}

#[test]
fn a_node_answers_the_bus_during_a_script() {
    let mut it = Occupied::until(3);
    assert!(it.peer.says_and_is_heard(&mut it.mine, &[]));
    let mut new = connect(it.bus);
    assert!(it.peer.says_and_is_heard(&mut new, &[]), "it accepts connections too");
    assert!(it.peer.says_and_is_heard(&mut new, &[]));
    assert_eq!(it.client.reply(), ":1");
    assert_eq!(it.client.run("STRLEN k"), ":7");
}

#[test]
fn a_script_is_in_doubt_if_its_slot_was_lost_meanwhile() {
    let mut it = Occupied::until(1);
    let mut claim = it.peer.beat(Heartbeat::Pong);
    (claim.header.current_epoch, claim.header.config_epoch) = (Epoch(9), Epoch(9));
    claim.header.slots.insert(key_slot(b"k"));
    it.mine.write_all(&encode(&claim)).expect("sent");
    // The claim waits, so the script is ended on another connection.
    assert!(Peer::new(8).says_and_is_heard(&mut connect(it.bus), &[]));
    assert!(it.client.reply().starts_with("-INDOUBT "));
    it.node.wait_for("lost slots or the majority during a script");
    let mut other = it.node.client();
    wait_for("the claim is handled", || other.run("GET k").starts_with("-MOVED "));
    assert_eq!(other.run("DBSIZE"), ":0");
}
