//! Tests a node as a witness of a hand-over, whose source the test plays. A vote must outlive the
//! process, and only a known node gets one.

use std::io::Write;
use std::net::TcpStream;

use slotproof_model::migration::{Call, JobName, Outcome, Terms};
use slotproof_model::wire::{add_greeting, encode};
use slotproof_model::{Body, Epoch, Heartbeat, NodeId};

use crate::support::folder::Folder;
use crate::support::peer::{Peer, connect, receive};
use crate::support::{TestServer, free_port, wait_for};

const OPTIONS: &str =
    "--cluster-enabled yes --cluster-linearizable no --cluster-rules hardened --cluster-start-asks-peers no";
const MOVED: Outcome = Outcome::Moved(Epoch(7));

/// The files of the witness, and the source, which the witness knows from them.
struct Scene {
    folder: Folder,
    source: Peer,
    client_port: u16,
    terms: Box<Terms>,
}

impl Scene {
    fn new() -> Self {
        let (folder, source, client_port) = (Folder::empty(), Peer::new(1), free_port());
        let (me, name, bus) = (NodeId::from_seed(2), source.name, source.port());
        let peer = format!("{name} 127.0.0.1:{client_port}@{bus} master - 0 0 0 connected");
        let own = format!("{me} :0@0 myself,master - 0 0 1 connected 0-16383");
        folder.write("nodes.conf", format!("{peer}\n{own}\nvars currentEpoch 1 lastVoteEpoch 0\n"));
        let (job, target) = (NodeId::from_seed(3), NodeId::from_seed(4));
        let terms = Box::new(Terms::parse(&format!("{job}/5-9/{name}/{target}/{me}")).expect("terms"));
        Self { folder, source, client_port, terms }
    }

    /// Starts the witness, and returns it with the port of its bus.
    fn start(&self) -> (TestServer, u16) {
        let bus = free_port();
        (self.folder.start(&format!("{OPTIONS} --cluster-port {bus}")), bus)
    }

    /// Sends a message of the source, and returns the calls that arrive before the node has handled it.
    fn say(&self, stream: &mut TcpStream, body: Body) -> Vec<Call> {
        let frame = |body| {
            let mut message = self.source.says(body);
            message.header.address.port = self.client_port;
            let mut frame = encode(&message);
            add_greeting(&mut frame);
            frame
        };
        let ping = frame(self.source.beat(Heartbeat::Ping).body);
        stream.write_all(&[&ping[..], &frame(body), &ping].concat()).expect("sent");
        let (mut calls, mut pongs) = (Vec::new(), 0);
        while pongs < 2 {
            let message = receive(stream).expect("a message");
            pongs += usize::from(message.is_heartbeat(Heartbeat::Pong));
            calls.extend(Call::from_body(&message.body).map(|call| call.expect("a call")));
        }
        // The node asks about its record at any time.
        calls.retain(|call| !matches!(call, Call::Inquire { .. }));
        calls
    }

    fn job(&self) -> JobName {
        self.terms.job
    }

    fn accept(&self, ballot: u64) -> Body {
        Call::Accept { terms: self.terms.clone(), ballot, outcome: MOVED }.body()
    }

    fn prepare(&self, ballot: u64) -> Body {
        Call::Prepare { terms: self.terms.clone(), ballot }.body()
    }

    fn conf(&self) -> String {
        String::from_utf8(self.folder.read("nodes.conf")).expect("text")
    }

    /// Lets the witness vote for the move, and kills it.
    fn vote(&self) {
        let (_node, bus) = self.start();
        let answer = self.say(&mut connect(bus), self.accept(0));
        assert_eq!(answer, [Call::Accepted { job: self.job(), ballot: 0 }]);
    }
}

#[test]
fn a_vote_outlives_the_process_and_a_torn_file_until_it_is_not_needed() {
    let (scene, promise) =
        (Scene::new(), |job, ballot| Call::Promise { job, ballot, accepted: Some((0, MOVED)) });
    let job = scene.job();
    scene.vote();
    let (node, bus) = scene.start();
    assert_eq!(scene.say(&mut connect(bus), scene.prepare(256)), [promise(job, 256)]);
    drop(node);

    // A power failure may leave zeros in nodes.conf. Only the durable copy has the promise then.
    scene.folder.write("nodes.conf", vec![0; scene.conf().len()]);
    let (_node, bus) = scene.start();
    let mut stream = connect(bus);
    assert_eq!(scene.say(&mut stream, scene.accept(0)), [Call::Refused { job, ballot: 256 }]);
    assert_eq!(scene.say(&mut stream, scene.prepare(512)), [promise(job, 512)]);
    assert!(scene.conf().contains(" handovers "));

    scene.say(&mut stream, Call::Decided { job, outcome: MOVED }.body());
    let asks = |body: &Body| Call::from_body(body) == Some(Ok(Call::Inquire { job, outcome: Some(MOVED) }));
    assert!(std::iter::from_fn(|| receive(&mut stream)).any(|message| asks(&message.body)));
    scene.say(&mut stream, Call::Settled(job).body());
    wait_for("the record is gone", || scene.conf().ends_with(" lastVoteEpoch 0\n"));
}

#[test]
fn a_damaged_record_ends_the_start_and_the_file_stays() {
    let scene = Scene::new();
    scene.vote();
    let damaged = scene.conf().replace("/5-9/", "/5-x/");
    scene.folder.write("nodes.conf", &damaged);
    scene.folder.refuses(OPTIONS, "nodes.conf: the record of hand-over 1 is damaged");
    assert_eq!(scene.conf(), damaged);
}

#[test]
#[ignore = "needs redis-server"]
fn redis_reads_a_file_with_a_record() {
    let scene = Scene::new();
    scene.vote();
    let (path, bus) = (scene.folder.path("nodes.conf"), free_port().to_string());
    let path = path.to_str().expect("a name");
    let options = ["--cluster-enabled", "yes", "--cluster-config-file", path, "--cluster-port", &bus];
    let redis = TestServer::start_redis(&[&options[..], &["--bind", "127.0.0.1"]].concat());
    assert_eq!(redis.client().run("CLUSTER MYID"), format!("\"{}\"", NodeId::from_seed(2)));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_node_with_a_full_disk_gives_no_vote() {
    let scene = Scene::new();
    let (mut node, bus) = scene.start();
    let mut stream = connect(bus);
    node.limit_files(Some(0));
    for _ in 0..2 {
        assert_eq!(scene.say(&mut stream, scene.accept(0)), []);
    }
    node.limit_files(None);
    node.wait_for("The cluster config file is up to date again");
    let promise = Call::Promise { job: scene.job(), ballot: 256, accepted: None };
    assert_eq!(scene.say(&mut stream, scene.prepare(256)), [promise]);
}

#[test]
fn a_damaged_call_and_the_call_of_a_stranger_are_dropped() {
    let scene = Scene::new();
    let (mut node, bus) = scene.start();
    let Body::Module { id, kind, payload } = scene.accept(0) else { panic!("a module message") };
    let mut stream = connect(bus);
    for (kind, payload) in [(kind, &payload[..50]), (kind, &[0xff; 9]), (kind, &[]), (kind + 1, &payload)] {
        assert_eq!(scene.say(&mut stream, Body::Module { id, kind, payload: payload.into() }), []);
    }
    node.wait_for("a damaged or unknown call of a hand-over");
    drop(node);

    let (mut node, bus) = scene.start();
    connect(bus).write_all(&encode(&Peer::new(4).says(scene.accept(0)))).expect("sent");
    node.wait_for("a call of a hand-over from an unknown node");
    assert!(!scene.conf().contains("handovers"));
}
