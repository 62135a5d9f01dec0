//! Tests that every copy of a master has its data, whatever commands the master runs.
//!
//! The copies have other clocks than the master, and other limits for their encodings. So a write fails
//! here if its propagated form depends on the time, on chance, or on the shape of a value in memory.

use std::collections::BTreeSet;
use std::sync::Arc;

use slotproof_node::data::{Keyspace, Overdue, Value, ValueRef};
use slotproof_node::engine::Place;
use slotproof_node::persistence::{Dump, DumpStep};
use slotproof_node::rdb::{crc64, dump, dump_libraries, verify};
use slotproof_node::storage::{LoadRules, LoadStep, RdbLoad};

use super::propagation::{members, parsed};
use super::{Node, request};
use crate::seed::seed_or;
use crate::support::free_port;
use crate::workload::{Request, Workload, words};

/// Limits with which values get their large encodings early.
const SMALL_LIMITS: [(&str, &str); 5] = [
    ("hash-max-listpack-entries", "2"),
    ("list-max-listpack-size", "2"),
    ("set-max-intset-entries", "2"),
    ("stream-node-max-entries", "3"),
    ("zset-max-listpack-entries", "2"),
];

/// The writes that a node refuses if a client sends them.
const ONLY_FROM_MASTERS: [&str; 3] = ["cluster|flushslot", "trimslots", "xidmprecord"];

/// The time at which a master begins, in milliseconds.
const START_MS: i64 = 4_000_000_000_000;

fn node(has_small_limits: bool, now_ms: i64) -> Node {
    let usual = [("databases", "2"), ("proto-max-bulk-len", "1mb"), ("save", "")];
    let mut node = Node::new(&[&usual[..], if has_small_limits { &SMALL_LIMITS[..] } else { &[] }].concat());
    node.engine.data.now_ms = now_ms;
    node
}

/// What a copy stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// It loads an RDB file, and then follows the stream of replication.
    Replica,
    /// It loads an append-only file whose base is an RDB file.
    FileWithPreamble,
    /// It loads an append-only file whose base consists of requests.
    FileOfRequests,
}

/// A server that repeats the writes of the master.
struct Follower {
    kind: Kind,
    node: Node,
    repeater: Place,
    /// The dump that the master is still writing, and its bytes so far.
    dump: Option<(Dump, Vec<u8>)>,
    /// The writes that it has not repeated yet.
    backlog: Vec<u8>,
}

impl Follower {
    fn new(kind: Kind, mut node: Node, master: &mut Node) -> Self {
        let mut server = master.engine.server();
        let dump = match kind {
            Kind::FileOfRequests => server.start_dump_as_requests(),
            Kind::Replica | Kind::FileWithPreamble => server.start_dump(&[], Arc::default()),
        };
        dump.limit_keys(1);
        server.control.propagation.select_again();
        let repeater = node.engine.server().register_repeater("master".into());
        Self { kind, node, repeater, dump: Some((dump, Vec::new())), backlog: Vec::new() }
    }

    /// Takes one more piece of the dump. After the last one it repeats the writes. Returns false if the
    /// master has ended the dump.
    fn go_on(&mut self, master: &mut Node) -> Result<bool, String> {
        if let Some((dump, bytes)) = &mut self.dump {
            match dump.go_on(&mut master.engine.data.dbs) {
                DumpStep::Lost => return Ok(false),
                DumpStep::More(piece) => {
                    bytes.extend(piece);
                    return Ok(true);
                }
                DumpStep::Done(piece) => bytes.extend(piece),
            }
            match self.kind {
                Kind::FileOfRequests => drop(self.backlog.splice(0..0, bytes.drain(..))),
                _ => load(&mut self.node, bytes, LoadRules { keeps_overdue: true, ..LoadRules::default() })?,
            }
            self.dump = None;
        }
        let (mut server, requests) = (self.node.engine.server(), parsed(&std::mem::take(&mut self.backlog)));
        let errors = server.control.stats.errors;
        server.while_repeating(|server| {
            requests.iter().try_for_each(|request| server.repeat(self.repeater, request.args()))
        })?;
        (server.control.stats.errors == errors).then_some(true).ok_or("a write of a transaction fails".into())
    }
}

fn load(node: &mut Node, file: &[u8], rules: LoadRules) -> Result<(), String> {
    let mut server = node.engine.server();
    let mut load = RdbLoad::new(&server, rules);
    load.feed(file);
    loop {
        match load.go_on(&mut server).map_err(|bad| format!("{bad:?}"))? {
            LoadStep::More => {}
            LoadStep::Done => return Ok(()),
            step => return Err(format!("the load ends with {step:?}")),
        }
    }
}

/// Returns the first difference between the keys of two servers. Keys that have expired at `now_ms` do
/// not count. Unless it is `thorough`, it trusts the equality of values, for which zero has no sign.
fn compare(master: &Node, copy: &Node, now_ms: i64, thorough: bool) -> Result<(), String> {
    fn find<'a>(db: &'a Keyspace, key: &[u8], now_ms: i64) -> Option<(ValueRef<'a>, Option<i64>)> {
        db.get_even_expired(key).filter(|(_, expiry)| expiry.is_none_or(|when| when >= now_ms))
    }
    let shown = |found: Option<(ValueRef<'_>, Option<i64>)>| {
        found.map(|(value, expiry)| (value.type_name(), expiry, members(value)))
    };
    for (ours, theirs) in master.engine.data.dbs.iter().zip(&copy.engine.data.dbs) {
        for key in BTreeSet::from_iter(ours.iter().chain(theirs.iter()).map(|(key, ..)| key)) {
            let (ours, theirs) = (find(ours, key, now_ms), find(theirs, key, now_ms));
            if (thorough || ours != theirs) && shown(ours) != shown(theirs) {
                let key = key.escape_ascii();
                return Err(format!("the key {key} is\n{:?}\ninstead of\n{:?}", shown(theirs), shown(ours)));
            }
        }
    }
    Ok(())
}

/// A master with its copies.
struct Shard {
    master: Node,
    now_ms: i64,
    followers: Vec<Follower>,
    history: Vec<String>,
    /// The commands that have written something.
    effective: BTreeSet<String>,
}

impl Shard {
    /// Runs a request at the master. Each copy then repeats its writes, and must equal the master.
    fn run(&mut self, words: &Request) -> Result<(), String> {
        self.master.engine.data.now_ms = self.now_ms;
        let reply = request(&mut self.master.engine.server(), self.master.client, words);
        let text = Vec::from_iter(
            words.iter().take(20).map(|word| format!("{:.40}", word.escape_ascii().to_string())),
        );
        self.history.push(format!(
            "@{} {} -> {:.60}",
            self.now_ms - START_MS,
            text.join(" "),
            format!("{reply:?}")
        ));
        if reply.is_empty() {
            // The client waits, and a later write may serve it.
            self.master.client = self.master.engine.server().register("peer".into(), "local".into());
        }
        self.master.engine.data.now_ms = self.now_ms;
        let writes = self.master.engine.control.propagation.take();
        if !writes.is_empty() && !reply.starts_with('-') {
            self.effective.extend([text[0].clone(), text[..text.len().min(2)].join("|")]);
        }
        for mut follower in std::mem::take(&mut self.followers) {
            match follower.kind {
                Kind::Replica => follower.backlog.extend(writes.for_replicas().flatten()),
                _ => follower.backlog.extend(writes.for_file().flatten()),
            }
            let (kind, was_loading) = (follower.kind, follower.dump.is_some());
            if !follower.go_on(&mut self.master).map_err(|why| format!("{kind:?}: {why}"))? {
                continue;
            }
            if follower.dump.is_none() {
                compare(&self.master, &follower.node, i64::MIN, was_loading)
                    .map_err(|why| format!("{kind:?}: {why}"))?;
            }
            self.followers.push(follower);
        }
        Ok(())
    }

    /// Compares everything with the followers, and with a server that starts from a snapshot.
    fn finish(&mut self, mut restarted: Node) -> Result<(), String> {
        while self.followers.iter().any(|follower| follower.dump.is_some()) {
            self.run(&words("PING"))?;
        }
        let (mut dump, mut file) = (self.master.engine.server().start_dump(&[], Arc::default()), Vec::new());
        loop {
            match dump.go_on(&mut self.master.engine.data.dbs) {
                DumpStep::More(piece) => file.extend(piece),
                DumpStep::Done(piece) => break file.extend(piece),
                DumpStep::Lost => return Err("the snapshot is lost".into()),
            }
        }
        load(&mut restarted, &file, LoadRules::default())?;
        let functions = self.master.run("FUNCTION LIST WITHCODE");
        let followers = self.followers.iter_mut().map(|follower| &mut follower.node);
        for copy in followers.chain([&mut restarted]) {
            compare(&self.master, copy, self.now_ms, true)?;
            if copy.run("FUNCTION LIST WITHCODE") != functions {
                return Err("the functions differ".into());
            }
        }
        Ok(())
    }

    fn play(&mut self, workload: &mut Workload) -> Result<(), String> {
        const STEPS: usize = 200;
        let copy =
            |workload: &mut Workload| node(workload.dice.percent(50), workload.dice.of(&[1, 2 * START_MS]));
        self.followers.push(Follower::new(Kind::Replica, copy(workload), &mut self.master));
        workload.fill().iter().try_for_each(|request| self.run(request))?;
        for step in 0..STEPS {
            if step % 25 == 0 {
                let kind = workload.dice.of(&[Kind::Replica, Kind::FileWithPreamble, Kind::FileOfRequests]);
                // The first replica stays, and the oldest of the others makes room.
                if self.followers.len() > 2 && self.followers[1].dump.is_none() {
                    self.followers.remove(1);
                }
                self.followers.push(Follower::new(kind, copy(workload), &mut self.master));
            }
            self.now_ms += workload.dice.of(&[0, 0, 1, 1, 10, 60]);
            if workload.dice.percent(2) {
                self.master.engine.data.dbs[0].expire_cycle(self.now_ms, 2);
                self.run(&words("PING"))?;
            }
            if workload.dice.percent(5) {
                self.run(&words(workload.dice.of(&["SELECT 0", "SELECT 0", "SELECT 0", "SELECT 1"])))?;
            }
            workload.next_requests().iter().try_for_each(|request| self.run(request))?;
        }
        self.finish(node(workload.dice.percent(50), self.now_ms))
    }
}

/// Plays at least this number of rounds, with a new shard each. It goes on until each write command
/// of the table has written something.
fn play_rounds(seed: u64, least: usize) {
    const MOST: usize = 300;
    let (mut workload, mut effective, mut idle) = (Workload::new(seed), BTreeSet::new(), Vec::new());
    for round in 0..MOST {
        let mut master = node(round % 2 == 1, START_MS);
        master.engine.server().propagate_to_file(true);
        let mut shard =
            Shard { master, now_ms: START_MS, followers: Vec::new(), history: Vec::new(), effective };
        if let Err(why) = shard.play(&mut workload) {
            panic!("after\n{}\nSLOTPROOF_SEED={seed}, round {round}: {why}", shard.history.join("\n"));
        }
        effective = shard.effective;
        let is_idle = |name: &&str| !effective.contains(*name) && !ONLY_FROM_MASTERS.contains(name);
        idle = workload.write_commands().filter(is_idle).map(String::from).collect();
        if round + 1 >= least && idle.is_empty() {
            return;
        }
        workload.favoured.clone_from(&idle);
    }
    panic!("the workload needs useful arguments for {idle:?}");
}

#[test]
#[ignore = "slow"]
fn replicas_and_files_equal_their_master_after_each_command() {
    play_rounds(seed_or(1), 10);
}

#[test]
#[ignore = "long: 110 s"]
fn replicas_and_files_equal_their_master_in_many_rounds() {
    play_rounds(seed_or(2), 200);
}

#[test]
fn a_reader_does_not_change_a_hyperloglog_at_a_replica() {
    let mut node = Node::new(&[]);
    node.run("PFADD h a b");
    let before = node.run("GET h");
    assert_eq!(node.run(&format!("REPLICAOF 127.0.0.1 {}", free_port())), "+OK");
    assert_eq!(node.run("PFCOUNT h"), ":2");
    assert_eq!(node.run("GET h"), before);
}

#[test]
fn no_pattern_lists_an_expired_key() {
    for pattern in ["*", "**", "?*", "[a-z{]*", "{a}*"] {
        let mut node = node(false, 1000);
        node.run("SET {a}old v PX 10");
        node.run("SET {a}new v");
        node.engine.data.now_ms = 2000;
        let only_new = "*1\r\n$6\r\n{a}new";
        assert_eq!(node.run(&format!("KEYS {pattern}")), only_new);
        assert_eq!(
            node.run(&format!("SCAN 0 MATCH {pattern} COUNT 100")),
            format!("*2\r\n$1\r\n0\r\n{only_new}")
        );
    }
}

#[test]
fn a_replica_draws_no_expired_key() {
    let mut node = node(false, 1000);
    (0..2000).for_each(|n| drop(node.run(&format!("SET old{n} v PX 10"))));
    node.run("SET new v PX 2000");
    node.engine.data.dbs[0].set_overdue(Overdue::Hidden);
    node.engine.data.now_ms = 2000;
    assert_eq!(node.run("RANDOMKEY"), "$3\r\nnew");
    node.engine.data.now_ms = 4000;
    assert_eq!(node.run("RANDOMKEY"), "$-1");
    assert_eq!(node.run("DBSIZE"), ":2001");
}

/// A script can write more than a client may queue, and its writes form one transaction.
#[test]
#[ignore = "slow"]
fn only_a_client_has_a_limit_for_its_transaction() {
    let (mut node, value) = (Node::new(&[]), vec![b'v'; 16 << 20]);
    let repeater = node.engine.server().register_repeater("file".into());
    for (client, exists) in [(node.client, ":0"), (repeater, ":1")] {
        let mut server = node.engine.server();
        request(&mut server, client, ["MULTI"]);
        (0..65).for_each(|_| drop(request(&mut server, client, [&b"SET"[..], b"k", &value])));
        request(&mut server, client, ["EXEC"]);
        assert_eq!(node.run("EXISTS k"), exists);
    }
}

#[test]
fn a_payload_of_a_later_server_is_propagated_in_the_version_of_redis_7() {
    let mut node = Node::new(&[]);
    node.engine.server().propagate_to_file(true);
    let library = b"#!lua name=l\nredis.register_function('f', function() end)";
    let payloads = [
        ("RESTORE k 0", dump(&Value::string(b"text"), false, &node.engine.data.encoding_limits)),
        ("FUNCTION RESTORE", dump_libraries([&library[..]].into_iter(), false)),
    ];
    for (head, payload) in payloads {
        for version in [11, 12, 80] {
            let mut later = [verify(&payload).expect("a payload"), &[version, 0]].concat();
            later.extend(crc64(0, &later).to_le_bytes());
            let words = [words(head), vec![later, "REPLACE".into()]].concat();
            assert_eq!(request(&mut node.engine.server(), node.client, &words), "+OK");
            let writes = node.engine.control.propagation.take();
            let sent = parsed(&Vec::from_iter(writes.for_file().flatten().copied()));
            assert_eq!(sent.last().expect("a write").args()[words.len() - 2], payload, "{head}, {version}");
        }
    }
}
