//! Small clusters for the tests of atomic migrations, and a relay that stops a stream at a word.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};

use tempfile::TempDir;

use crate::support::{TestClient, TestServer, field, free_port, slotproof, wait_for};

/// The slot of the tag `{a}`, which the tests move, and that of `{b}`, which stays.
pub(super) const A: u16 = 15495;
pub(super) const JOB: &str = "0123456789012345678901234567890123456789";
const NO_WORD: &str = "no stream has this text";

/// A cluster node that can be started again.
pub(crate) struct Node {
    pub(crate) server: TestServer,
    pub(crate) id: String,
    pub(crate) dir: TempDir,
    pub(super) bus: u16,
    program: std::ffi::OsString,
    options: Vec<String>,
}

impl Node {
    /// Starts a node with the ordinary rules, unless the options say otherwise.
    pub(crate) fn start(options: &str) -> Self {
        Self::start_as(slotproof().get_program().into(), &format!("--cluster-linearizable no {options}"))
    }

    pub(super) fn valkey(options: &str) -> Self {
        Self::start_as(std::env::var_os("SLOTPROOF_VALKEY").expect("SLOTPROOF_VALKEY names Valkey"), options)
    }

    pub(super) fn start_as(program: std::ffi::OsString, options: &str) -> Self {
        let (port, bus, dir) = (free_port(), free_port(), TempDir::new().expect("a directory"));
        let options = format!(
            "--port {port} --bind 127.0.0.1 --cluster-enabled yes --cluster-port {bus} --dir {} \
             --cluster-node-timeout 60000 --repl-diskless-sync-delay 0 --enable-debug-command yes \
             --cluster-allow-replica-migration no {options}",
            dir.path().display()
        );
        let options: Vec<String> = options.split_whitespace().map(String::from).collect();
        let server = spawn(&program, &options, port);
        let id = server.client().run("CLUSTER MYID").trim_matches('"').to_owned();
        Self { server, id, dir, bus, program, options }
    }

    /// Kills the process and starts another one on its files.
    pub(crate) fn restart(&mut self) {
        self.kill();
        self.server = spawn(&self.program, &self.options, self.server.port);
    }

    /// Starts a process on the files of a killed one, and returns when its log has this text.
    pub(super) fn start_until(&mut self, text: &str) {
        let command = command(&self.program, &self.options);
        self.server = TestServer::spawn_to(command, self.server.port, text).expect("it runs");
    }

    /// Starts a process on the files of a killed one, and returns its log when it has failed.
    pub(super) fn fails_to_start(&self) -> String {
        let ended = Command::new(&self.program).args(&self.options).output().expect("started");
        assert_eq!(ended.status.code(), Some(1));
        String::from_utf8_lossy(&ended.stdout).into_owned()
    }

    pub(crate) fn kill(&mut self) {
        self.server.child.kill().expect("killed");
        self.server.child.wait().expect("ended");
    }

    /// Drops the calls of hand-overs at this node, so that it gives no vote, or lets them pass again.
    pub(crate) fn drop_calls(&self, drops: bool) {
        self.ok(&format!("DEBUG DROP-CLUSTER-PACKET-FILTER {}", if drops { 9 } else { -1 }));
    }

    /// Waits until the node serves clients and has no record.
    pub(crate) fn has_settled(&self) {
        self.shows("INFO cluster", "handover_records:0");
        self.shows("CLUSTER INFO", "cluster_state:ok");
    }

    /// Sends one request on a new connection.
    pub(crate) fn run(&self, request: &str) -> String {
        self.client().run(request)
    }

    pub(crate) fn client(&self) -> TestClient {
        self.server.client()
    }

    pub(crate) fn ok(&self, request: &str) {
        assert_eq!(self.run(request), "+OK", "{request}");
    }

    /// Waits until the reply to a request contains a text, and returns the reply.
    pub(crate) fn shows(&self, request: &str, text: &str) -> String {
        let (mut client, mut reply) = (self.client(), String::new());
        wait_for(&format!("{request} shows {text}"), || {
            // The nodes need the processor more.
            std::thread::sleep(std::time::Duration::from_millis(2));
            reply = client.run(request);
            reply.contains(text)
        });
        reply
    }

    pub(crate) fn has_in_slot(&self, keys: usize) {
        let request = format!("CLUSTER COUNTKEYSINSLOT {A}");
        wait_for(&format!("the slot has {keys} keys"), || self.run(&request) == format!(":{keys}"));
    }

    pub(crate) fn meet(&self, other: &Self) {
        self.ok(&format!("CLUSTER MEET 127.0.0.1 {} {}", other.server.port, other.bus));
        self.shows("CLUSTER NODES", &other.id);
        other.shows("CLUSTER NODES", &self.id);
    }

    /// Makes this node a replica of `master`, and waits until the `other` master knows it too.
    pub(crate) fn follow(&self, master: &Self, other: &Self) {
        self.meet(master);
        self.meet(other);
        self.ok(&format!("CLUSTER REPLICATE {}", master.id));
        self.shows("INFO replication", "master_link_status:up");
        master.shows("INFO replication", "state=online");
        for node in [master, other] {
            // A new connection brings a heartbeat at once.
            self.ok(&format!("CLUSTER MEET 127.0.0.1 {} {}", node.server.port, node.bus));
            node.shows(&format!("CLUSTER REPLICAS {}", master.id), &self.id);
        }
        self.shows("CLUSTER INFO", "cluster_state:ok");
    }

    /// Starts to move the slot of `{a}`.
    pub(crate) fn migrate(&self, to: &Self) {
        self.ok(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE {A} {A} NODE {}", to.id));
    }

    /// Waits until the newest job has ended. Returns its state, its protocol and its message.
    pub(crate) fn outcome(&self) -> [String; 3] {
        let mut found = [const { String::new() }; 3];
        wait_for("the job has ended", || {
            std::thread::sleep(std::time::Duration::from_millis(2));
            let jobs = self.run("CLUSTER GETSLOTMIGRATIONS");
            let newest = jobs.split("], [").next().unwrap_or_default();
            found = ["state", "protocol", "message"].map(|name| {
                let rest = newest.split_once(&format!("\"{name}\", \"")).map_or("", |(_, rest)| rest);
                rest.split('"').next().unwrap_or_default().to_owned()
            });
            ["success", "failed", "cancelled"].contains(&&*found[0])
        });
        found
    }

    pub(super) fn succeeds(&self, protocol: &str) {
        assert_eq!(self.outcome(), ["success", protocol, ""]);
    }

    pub(super) fn fails(&self, why: &str) {
        let [state, _, message] = self.outcome();
        assert!(state == "failed" && message.contains(why), "{state}: {message}");
    }

    pub(super) fn moved(&self) -> String {
        format!("-MOVED {A} 127.0.0.1:{}", self.server.port)
    }

    /// Opens an import at this node, whose source the test plays in Valkey's protocol.
    pub(super) fn played_source(&self, source: &Self, job: &str) -> TestClient {
        let mut stream = self.client();
        let request =
            format!("CLUSTER SYNCSLOTS ESTABLISH SOURCE {} NAME {job} SLOTSRANGE {A} {A}", source.id);
        assert_eq!(stream.run(&request), "+OK handover");
        say(&mut stream, "CLUSTER SYNCSLOTS ACK");
        stream
    }
}

/// An option like `SLOTPROOF_NAME=value` sets a variable of the environment.
fn spawn(program: &std::ffi::OsStr, options: &[String], port: u16) -> TestServer {
    TestServer::spawn(command(program, options), port)
}

fn command(program: &std::ffi::OsStr, options: &[String]) -> Command {
    let mut command = Command::new(program);
    let (variables, options): (Vec<_>, Vec<_>) = options.iter().partition(|it| it.starts_with("SLOTPROOF_"));
    command.envs(variables.iter().filter_map(|it| it.split_once('=')));
    command.args(["--save", "", "--appendonly", "no"]).args(options);
    command
}

/// Sends a request without waiting for a reply.
pub(super) fn say(client: &mut TestClient, line: &str) {
    client.send(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
}

/// Forms a cluster in which the target has only slot 0.
pub(crate) fn pair(source: Node, target: Node) -> (Node, Node) {
    source.ok("CLUSTER SET-CONFIG-EPOCH 1");
    target.ok("CLUSTER SET-CONFIG-EPOCH 2");
    source.ok("CLUSTER ADDSLOTSRANGE 1 16383");
    target.ok("CLUSTER ADDSLOTS 0");
    source.meet(&target);
    for node in [&source, &target] {
        node.shows("CLUSTER INFO", "cluster_state:ok");
    }
    (source, target)
}

/// Waits until this number of clients waits at a node.
pub(super) fn blocked(node: &Node, clients: usize) {
    let mut client = node.client();
    wait_for("the clients wait", || {
        field(&mut client, "INFO clients", "blocked_clients") == clients.to_string()
    });
}

/// Carries the connections to a target, which announces the port of the relay. It can stop the first
/// stream of a job.
pub(crate) struct Relay {
    stopped: Receiver<()>,
    next: Sender<&'static str>,
}

impl Relay {
    /// Starts a source and a target. The stream stops before it brings `word`.
    pub(crate) fn between(source: &str, target: &str, word: &'static str) -> (Node, Node, Self) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("its address").port();
        let target = Node::start(&format!("--cluster-announce-port {port} {target}"));
        let (real, (stop, stopped), (next, words)) = (target.server.port, channel(), channel());
        let gate = Arc::new(Mutex::new(Some(Gate { word, stop, words })));
        std::thread::spawn(move || {
            for from in listener.incoming().map_while(Result::ok) {
                let gate = Arc::clone(&gate);
                std::thread::spawn(move || carry(from, real, &gate));
            }
        });
        let (source, target) = pair(Node::start(source), target);
        (source, target, Self { stopped, next })
    }

    pub(super) fn has_stopped(&self) {
        self.stopped.recv_timeout(std::time::Duration::from_secs(60)).expect("the stream reaches the word");
    }

    /// Calls `work` when the stream has stopped or its job has failed, and lets the stream go on up to a word.
    pub(crate) fn interrupt(&self, source: &Node, until: Option<&'static str>, work: impl FnOnce()) {
        wait_for("the stream has stopped", || {
            self.stopped.try_recv().is_ok() || source.run("CLUSTER GETSLOTMIGRATIONS").contains("failed")
        });
        work();
        let _ = self.next.send(until.unwrap_or(NO_WORD));
    }

    pub(super) fn go_on(&self) {
        self.go_on_until(NO_WORD);
    }

    pub(super) fn go_on_until(&self, word: &'static str) {
        self.next.send(word).expect("the relay runs");
    }
}

/// The end of a [`Relay`] that the stream has.
struct Gate {
    word: &'static str,
    stop: Sender<()>,
    words: Receiver<&'static str>,
}

fn carry(mut from: TcpStream, port: u16, unused: &Mutex<Option<Gate>>) -> Option<()> {
    let mut to = TcpStream::connect(("127.0.0.1", port)).ok()?;
    from.set_nodelay(true).and(to.set_nodelay(true)).ok()?;
    let (mut answers, mut back) = (to.try_clone().ok()?, from.try_clone().ok()?);
    std::thread::spawn(move || {
        let _ = std::io::copy(&mut answers, &mut back);
        back.shutdown(Shutdown::Both)
    });
    let (mut seen, mut piece, mut gate) = (Vec::new(), vec![0; 1 << 16], None);
    while let Ok(len @ 1..) = from.read(&mut piece) {
        seen.drain(..seen.len().saturating_sub(32));
        seen.extend_from_slice(&piece[..len]);
        let has = |word: &str| memchr::memmem::find(&seen, word.as_bytes()).is_some();
        if gate.is_none() && has("ESTABLISH") {
            gate = unused.lock().ok()?.take();
        }
        if let Some(gate) = gate.as_mut().filter(|gate| has(gate.word)) {
            let _ = gate.stop.send(());
            let Ok(next) = gate.words.recv() else { break };
            gate.word = next;
        }
        to.write_all(&piece[..len]).ok()?;
    }
    to.shutdown(Shutdown::Both).ok()
}

/// Starts a replica for each of two masters. All four nodes know each other.
pub(super) fn replicas_of(source: &Node, target: &Node) -> [Node; 2] {
    let replicas = [Node::start(""), Node::start("")];
    replicas[0].meet(&replicas[1]);
    replicas[0].follow(source, target);
    replicas[1].follow(target, source);
    replicas
}

/// Keys of all types in the slot of `{a}`.
pub(super) const KEYS: [&str; 9] =
    ["{a}s", "{a}n", "{a}t", "{a}l", "{a}set", "{a}h", "{a}z", "{a}x", "{a}hll"];

pub(super) fn fill(node: &Node) {
    let mut client = node.client();
    for request in [
        "SET {a}s text",
        "SET {a}n 7",
        "SET {a}t v PXAT 99999999999999",
        "RPUSH {a}l 1 2 3",
        "PEXPIREAT {a}l 99999999999998",
        "SADD {a}set 1 b",
        "HSET {a}h f v",
        "ZADD {a}z 1.5 m inf n",
        "XADD {a}x 1-1 f v",
        "XGROUP CREATE {a}x g 0",
        "XREADGROUP GROUP g c STREAMS {a}x >",
        "PFADD {a}hll e",
        "SET {b}stays 1",
    ] {
        assert!(!client.run(request).starts_with('-'), "{request}");
    }
}

/// Returns what a node serves of the keys of [`fill`].
pub(super) fn content(node: &Node) -> Vec<String> {
    let mut client = node.client();
    client.run("READONLY");
    let reads = [
        "MGET {a}s {a}n {a}t",
        "PEXPIRETIME {a}t",
        "PEXPIRETIME {a}l",
        "LRANGE {a}l 0 -1",
        "SMISMEMBER {a}set 1 b c",
        "HGETALL {a}h",
        "ZRANGE {a}z 0 -1 WITHSCORES",
        "XRANGE {a}x - +",
        "XPENDING {a}x g",
        "PFCOUNT {a}hll",
    ];
    reads.map(|request| client.run(request)).into()
}
