//! Tests of the reserved bytes in the header of the bus, with peers whose part the test plays.

use std::io::{Read, Write};
use std::net::TcpStream;

use slotproof_model::wire::{
    FILE_REPORT, HEADER_LEN, add_greeting, decode, encode, file_report, frame_length, put_file_report,
    without_greeting,
};
use slotproof_model::{Address, Body, FileReport, Flags, GossipEntry, Heartbeat, NodeId, Progress};

use crate::support::TestServer;
use crate::support::peer::{Peer, connect};

const WRITTEN: Progress = Progress { history: 1_800_000_000_123, offset: 9 };
const REPORT: FileReport = FileReport { written: WRITTEN, durable: WRITTEN, boot: 7 };

/// A node and a peer that it knows.
struct Pair {
    node: TestServer,
    bus: u16,
    peer: Peer,
    /// The connection that the node has opened.
    theirs: TcpStream,
}

impl Pair {
    fn new() -> Self {
        let (node, bus) = TestServer::start_node(&["--cluster-node-timeout", "600000"]);
        let peer = Peer::new(1);
        let (theirs, _) = peer.joins(&mut node.client(), bus);
        Self { node, bus, peer, theirs }
    }

    fn ping(&self) -> Vec<u8> {
        encode(&self.peer.beat(Heartbeat::Ping))
    }

    fn ping_with(&self, report: &FileReport) -> Vec<u8> {
        let mut frame = self.ping();
        put_file_report(&mut frame, report);
        frame
    }

    /// Returns the report that the node keeps for the peer.
    fn kept(&self) -> FileReport {
        let reply = self.node.client().run(&format!("CLUSTER FILES {}", self.peer.name));
        reply.trim_matches('"').parse().expect("a report")
    }
}

fn next_frame(stream: &mut TcpStream) -> Vec<u8> {
    let mut frame = vec![0; 8];
    stream.read_exact(&mut frame).expect("a frame");
    frame.resize(frame_length(&frame, 1 << 20).expect("a frame").expect("its length"), 0);
    stream.read_exact(&mut frame[8..]).expect("a whole frame");
    frame
}

fn answer(stream: &mut TcpStream, ping: &[u8]) -> Vec<u8> {
    stream.write_all(ping).expect("sent");
    next_frame(stream)
}

fn greeting(mut frame: Vec<u8>) -> Vec<u8> {
    assert!(add_greeting(&mut frame));
    frame
}

fn is_untouched(frame: &[u8]) -> bool {
    frame[FILE_REPORT].iter().all(|byte| *byte == 0)
}

#[test]
fn another_server_gets_one_greeting_and_no_reserved_bytes() {
    let mut pair = Pair::new();
    let mut stream = connect(pair.bus);
    let [first, second] = [0; 2].map(|_| answer(&mut stream, &pair.ping()));
    assert!(is_untouched(&first) && is_untouched(&second));
    assert_eq!(*without_greeting(&first), encode(&decode(&first).expect("a message")));
    assert!(*without_greeting(&first) != first && *without_greeting(&second) == second);
    assert_eq!(pair.node.client().run("PUBLISH channel message"), ":0");
    assert!(is_untouched(&next_frame(&mut pair.theirs)));
}

#[test]
fn the_bytes_of_another_server_are_no_report() {
    let pair = Pair::new();
    let mut checksum = pair.ping();
    checksum[FILE_REPORT][..8].copy_from_slice(&[0x51, 0x07, 1, 2, 3, 4, 0, 6]);
    let mut random = pair.ping_with(&REPORT);
    random[FILE_REPORT][2..].fill(0xab);
    let mut of_valkey = pair.peer.beat(Heartbeat::Ping);
    of_valkey.header.flags = Flags::MASTER.with(Flags(1024));
    let mut of_valkey = encode(&of_valkey);
    put_file_report(&mut of_valkey, &REPORT);
    for first in [checksum, random, of_valkey, pair.ping()] {
        let mut stream = connect(pair.bus);
        // After the first frame, not even a perfect report counts.
        for frame in [&first, &pair.ping_with(&REPORT)] {
            assert!(is_untouched(&answer(&mut stream, frame)));
            assert_eq!(pair.kept(), FileReport::default());
        }
    }
}

#[test]
fn each_connection_shows_which_program_has_the_name() {
    let pair = Pair::new();
    // A node of 58f4022.
    assert!(file_report(&answer(&mut connect(pair.bus), &pair.ping_with(&REPORT))).is_some());
    assert_eq!(pair.kept(), REPORT);
    // A node that greets has no report in its first frames, and its last one still holds.
    let mut stream = connect(pair.bus);
    let published = Body::Publish { sharded: false, channel: Box::default(), message: Box::default() };
    let frames = [encode(&pair.peer.says(published)), greeting(pair.ping())].concat();
    assert!(file_report(&answer(&mut stream, &frames)).is_some());
    assert_eq!(pair.kept(), REPORT);
    let later = FileReport { boot: 8, ..REPORT };
    answer(&mut stream, &pair.ping_with(&later));
    assert_eq!(pair.kept(), later);
    assert_eq!(pair.node.client().run("CLUSTER NODES").matches("\\n").count(), 2, "a greeting names no node");
    // Another server.
    assert!(is_untouched(&answer(&mut connect(pair.bus), &pair.ping())));
    assert_eq!(pair.kept(), FileReport::default());
}

#[test]
fn a_report_of_a_later_version_is_refused_by_its_number() {
    let mut pair = Pair::new();
    let mut frame = greeting(pair.ping_with(&REPORT));
    frame[HEADER_LEN + 39] = b'2';
    answer(&mut connect(pair.bus), &frame);
    pair.node.wait_for("reports about its files in version 2, and this release reads up to version 1");
    assert_eq!(pair.kept(), FileReport::default());
}

#[test]
fn flags_of_later_servers_are_not_passed_on() {
    let pair = Pair::new();
    let third = Peer::new(2);
    let address = Address { ip: "127.0.0.1".into(), port: 1, pport: 0, cport: third.port() };
    let flags = Flags::MASTER.with(Flags(1024 | 2048));
    let entry = GossipEntry { node: third.name, address, flags, ping_sent: 0, pong_received: 0 };
    let ping = pair.peer.says(Body::Heartbeat { kind: Heartbeat::Ping, gossip: vec![entry], hostname: None });
    let mut stream = connect(pair.bus);
    let mut told: Vec<(NodeId, Flags)> = Vec::new();
    crate::support::wait_for("the node tells of the third one", || {
        if let Body::Heartbeat { gossip, .. } =
            decode(&answer(&mut stream, &encode(&ping))).expect("a PONG").body
        {
            told.extend(gossip.iter().map(|entry| (entry.node, entry.flags)).filter(|it| it.0 == third.name));
        }
        !told.is_empty()
    });
    assert_eq!(told, [(third.name, Flags::MASTER)]);
}
