//! Tests of `slotproof plan fix` for each state in which an interrupted change can leave a cluster.
//! It must lose no key. `redis-cli --cluster fix` gets the same states, for comparison.
//!
//! Some states are left out. Before the first MEET of a `create` there is no cluster yet: each node
//! knows only itself, so no tool could find the others. `unfinished.rs` repeats such a `create`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::thread;

use crate::support::{LIMIT, PLAN_LIMIT, key_of, operate, slotproof, tool, with_rules_of_redis};
use slotproof::admin::manager::ranges;
use slotproof::admin::resp::{Connection, Value};
use slotproof::lab::client::Client;
use slotproof::lab::cluster::{Cluster, Node, Program, wait_for};
use slotproof::lab::proxy::{Pair, Proxy, Unit};
use slotproof::lab::tools::{Output, redis_cli, run};

/// Keys of slot 42, which the first of three masters owns. Clients write the first six before the
/// change begins.
static KEYS: LazyLock<Vec<String>> = LazyLock::new(|| (0..7).map(|n| key_of(42, n)).collect());

/// The number of states that are tested side by side. More would disturb the other tests.
const WORKERS: usize = 3;

/// The nodes before a change. `A`, `B` and `C` are the masters, `a` and `b` the other nodes.
#[derive(Clone, Copy, PartialEq)]
enum Start {
    /// Three nodes that have their slots and their config epochs, and have not met.
    Apart,
    /// Three masters.
    Masters,
    /// Three masters, and `a` without slots.
    Spare,
    /// Three masters, and the replicas of the first two.
    Replicas,
}

/// A state in which an interrupted change leaves a cluster.
struct Left {
    what: &'static str,
    start: Start,
    /// The steps that lead to the state ([`go_on`]).
    steps: &'static str,
    /// If `plan fix` must refuse: a part of its message, and the steps with which an operator then
    /// finishes the change.
    refusal: Option<(&'static str, &'static str)>,
    /// Replaces `refusal` on Redis, whose source still names a target that has been replaced.
    refusal_on_redis: Option<(&'static str, &'static str)>,
    /// The exit status of `redis-cli --cluster fix`, and the number of keys that clients do not
    /// find afterwards.
    redis_cli: (i32, usize),
    /// The number of keys that `redis-cli` loses if one reply to it is late. `None` if that makes
    /// no difference.
    late: Option<usize>,
}

/// A state that both tools repair. The states below name only what differs from it.
const REPAIRED: Left = Left {
    what: "",
    start: Start::Masters,
    steps: "",
    refusal: None,
    refusal_on_redis: None,
    redis_cli: (0, 0),
    late: None,
};

const STATES: &[Left] = &[
    Left { what: "reshard, after IMPORTING", steps: "import", ..REPAIRED },
    Left { what: "reshard, after MIGRATING", steps: "import, migrate", ..REPAIRED },
    Left {
        what: "reshard, four of six keys moved",
        steps: "import, migrate, move 4",
        late: Some(2),
        ..REPAIRED
    },
    Left {
        what: "reshard, four of six keys moved, and a client wrote a new key",
        steps: "import, migrate, move 4, write 6 B",
        late: Some(2),
        ..REPAIRED
    },
    Left {
        what: "reshard, the reply to a MIGRATE was lost",
        steps: "import, migrate, move 4, copy 4",
        redis_cli: (1, 0),
        late: Some(1),
        ..REPAIRED
    },
    Left {
        what: "reshard, the reply to a MIGRATE was lost, and a client changed the key",
        steps: "import, migrate, move 4, copy 4, write 4 A",
        refusal: Some(("different values", "")),
        redis_cli: (1, 1),
        late: Some(2),
        ..REPAIRED
    },
    Left { what: "reshard, all keys moved", steps: "import, migrate, move 6", ..REPAIRED },
    Left {
        what: "reshard, after NODE at the target",
        steps: "import, migrate, move 6, B: CLUSTER SETSLOT 42 NODE B",
        ..REPAIRED
    },
    Left {
        what: "reshard, after NODE at the source",
        steps: "import, migrate, move 6, B: CLUSTER SETSLOT 42 NODE B, A: CLUSTER SETSLOT 42 NODE B",
        ..REPAIRED
    },
    Left {
        what: "reshard, given up at the source only",
        steps: "import, migrate, move 4, A: CLUSTER SETSLOT 42 STABLE",
        late: Some(2),
        ..REPAIRED
    },
    Left {
        what: "reshard, given up at the target only",
        steps: "import, migrate, move 4, B: CLUSTER SETSLOT 42 STABLE",
        late: Some(2),
        ..REPAIRED
    },
    Left {
        what: "reshard, given up at both nodes",
        steps: "import, migrate, move 4, A: CLUSTER SETSLOT 42 STABLE, B: CLUSTER SETSLOT 42 STABLE",
        redis_cli: (0, 4),
        ..REPAIRED
    },
    Left {
        what: "reshard, then FAILOVER of the source",
        start: Start::Replicas,
        steps: "import, migrate, move 4, failover a",
        late: Some(2),
        ..REPAIRED
    },
    Left {
        what: "reshard, then FAILOVER of the target",
        start: Start::Replicas,
        steps: "import, migrate, move 4, failover b",
        late: Some(2),
        ..REPAIRED
    },
    Left {
        what: "reshard, then FAILOVER TAKEOVER of the source",
        start: Start::Replicas,
        steps: "import, migrate, move 4, failover a TAKEOVER",
        late: Some(2),
        ..REPAIRED
    },
    Left {
        what: "reshard, then FAILOVER FORCE of the target",
        start: Start::Replicas,
        steps: "import, migrate, move 4, failover b FORCE",
        late: Some(2),
        ..REPAIRED
    },
    // In the next two states redis-cli does nothing, because the dead master does not answer.
    Left {
        what: "reshard, the source died, and its replica replaced it",
        start: Start::Replicas,
        steps: "import, migrate, move 4, stop A, elect a",
        redis_cli: (1, 4),
        ..REPAIRED
    },
    Left {
        what: "reshard, the target died, and its replica replaced it",
        start: Start::Replicas,
        steps: "import, migrate, move 4, stop B, elect b",
        refusal_on_redis: Some(("With --fix-with-unreachable-masters", "fix without the dead")),
        redis_cli: (1, 4),
        ..REPAIRED
    },
    Left {
        what: "failover, the master was stopped, and its replica has not replaced it",
        start: Start::Replicas,
        steps: "a: CONFIG SET cluster-replica-no-failover yes, stop A",
        refusal: Some(("a master with slots does not answer", "failover a TAKEOVER")),
        redis_cli: (1, 0),
        ..REPAIRED
    },
    // redis-cli offers to give the slots of the third node to the others, and `--cluster-yes` does
    // not answer this question.
    Left {
        what: "create, two of three nodes have met",
        start: Start::Apart,
        steps: "meet B A",
        refusal: Some(("it looks like an interrupted create", "meet C A")),
        redis_cli: (1, 0),
        ..REPAIRED
    },
    Left { what: "create or add-node, before REPLICATE", start: Start::Spare, ..REPAIRED },
    Left {
        what: "del-node, one node has forgotten it",
        start: Start::Spare,
        steps: "A: CLUSTER FORGET a",
        ..REPAIRED
    },
    Left {
        what: "del-node, two of three nodes have forgotten it",
        start: Start::Spare,
        steps: "A: CLUSTER FORGET a, B: CLUSTER FORGET a",
        ..REPAIRED
    },
    Left {
        what: "del-node, before RESET",
        start: Start::Spare,
        steps: "A: CLUSTER FORGET a, B: CLUSTER FORGET a, C: CLUSTER FORGET a",
        ..REPAIRED
    },
];

/// Starts the nodes of a state.
fn formed(program: &Program, start: Start) -> io::Result<Cluster> {
    let options = ["--cluster-node-timeout", "2000", "--repl-diskless-sync-delay", "0"];
    let nodes = match start {
        Start::Apart | Start::Masters => 3,
        Start::Spare => 4,
        Start::Replicas => 5,
    };
    let cluster = Cluster::start(nodes, program, &options, false)?;
    if start == Start::Apart {
        let shares = ["0 5460", "5461 10922", "10923 16383"];
        for (epoch, (node, share)) in (1..).zip(cluster.nodes.iter().zip(shares)) {
            node.ask(&format!("CLUSTER ADDSLOTSRANGE {share}"))?;
            node.ask(&format!("CLUSTER SET-CONFIG-EPOCH {epoch}"))?;
        }
        return Ok(cluster);
    }
    cluster.form(3)?;
    if start == Start::Replicas {
        for (master, replica) in cluster.nodes.iter().zip(&cluster.nodes[3..]) {
            replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
        }
        // A master of Redis refuses its vote to a node that it does not know as a replica yet.
        cluster.wait("all nodes know the replicas", |c| {
            c.all(|n| Ok(n.view()?.iter().filter(|seen| seen.master != "-").count() == 2))
        })?;
        for replica in &cluster.nodes[3..] {
            wait_for("the replica has its data", || {
                let info = replica.ask("INFO replication")?.text().unwrap_or_default();
                Ok(info.contains("master_link_status:up"))
            })?;
        }
    }
    Ok(cluster)
}

fn position(letter: &str) -> Option<usize> {
    ["A", "B", "C", "a", "b"].iter().position(|l| *l == letter)
}

fn node<'a>(cluster: &'a Cluster, letter: &str) -> &'a Node {
    &cluster.nodes[position(letter).expect("a letter of a node")]
}

fn number(word: &str) -> usize {
    word.parse().expect("a number")
}

/// The keys that clients have written, with their last values.
type Written = BTreeMap<&'static str, &'static str>;

/// Takes steps of a change. There are commas between them. `A: COMMAND` sends a command to a node.
/// If its last word is the letter of a node, the node's id is sent.
fn go_on(cluster: &mut Cluster, steps: &str, written: &mut Written) -> io::Result<()> {
    for step in steps.split(", ").filter(|step| !step.is_empty()) {
        let words: Vec<&str> = step.split(' ').collect();
        match words[..] {
            ["import"] => send(cluster, "B", "CLUSTER SETSLOT 42 IMPORTING A")?,
            ["migrate"] => send(cluster, "A", "CLUSTER SETSLOT 42 MIGRATING B")?,
            ["move", n] => {
                for key in &KEYS[..number(n)] {
                    migrate(cluster, key, "")?;
                }
            }
            ["copy", n] => migrate(cluster, &KEYS[number(n)], "COPY")?,
            ["write", n, at] => write(node(cluster, at), number(n), "new", written)?,
            ["failover", replica, ref how @ ..] => {
                replicated(cluster)?;
                node(cluster, replica).ask(&format!("CLUSTER FAILOVER {}", how.join(" ")))?;
                leads(cluster, replica)?;
            }
            ["stop", master] => {
                replicated(cluster)?;
                cluster.nodes[position(master).expect("a letter of a node")].kill();
            }
            ["elect", replica] => {
                leads(cluster, replica)?;
                cluster.wait("all nodes know that the master failed", |c| {
                    let failed = |flags: &str| flags.split(',').any(|flag| flag == "fail");
                    c.all(|n| Ok(n.view()?.iter().any(|seen| failed(&seen.flags))))
                })?;
            }
            ["fix", "without", "the", "dead"] => {
                let entry = node(cluster, "A").address();
                operate(&["fix", &entry, "--yes", "--fix-with-unreachable-masters"], "")?.success()?;
            }
            ["meet", new, known] => {
                let (new, known) = (node(cluster, new), node(cluster, known));
                new.ask(&format!("CLUSTER MEET 127.0.0.1 {}", known.port))?;
                for node in [new, known] {
                    wait_for("a node knows the other one and its slots", || Ok(node.owners()?.len() > 1))?;
                }
            }
            _ => {
                let (at, line) = step.split_once(": ").expect("a node and its command");
                send(cluster, at, line)?;
            }
        }
    }
    Ok(())
}

fn send(cluster: &Cluster, at: &str, line: &str) -> io::Result<()> {
    let mut words: Vec<String> = line.split(' ').map(str::to_string).collect();
    if let Some(last) = words.last_mut().filter(|word| position(word).is_some()) {
        *last = node(cluster, last).id()?;
    }
    node(cluster, at).ask(&words.join(" ")).map(drop)
}

/// Moves a key from the first node to the second, or copies it.
fn migrate(cluster: &Cluster, key: &str, option: &str) -> io::Result<()> {
    let port = cluster.nodes[1].port;
    cluster.nodes[0].ask(&format!("MIGRATE 127.0.0.1 {port} {key} 0 5000 {option}")).map(drop)
}

/// Writes a key as a client does that was sent to this node by ASK.
fn write(node: &Node, n: usize, value: &'static str, written: &mut Written) -> io::Result<()> {
    let mut client = node.connect()?;
    client.ask(&["ASKING"])?;
    client.ask(&["SET", &KEYS[n], value])?;
    written.insert(&KEYS[n], value);
    Ok(())
}

/// Waits until the replicas have all keys of their masters. Masters that do not run are left out.
fn replicated(cluster: &Cluster) -> io::Result<()> {
    for (master, replica) in cluster.nodes.iter().zip(&cluster.nodes[3..]) {
        let Ok(keys) = master.ask("DBSIZE") else { continue };
        wait_for("a replica has all keys", || Ok(replica.ask("DBSIZE")? == keys))?;
    }
    Ok(())
}

/// Waits until all nodes know that a replica has become a master.
fn leads(cluster: &Cluster, replica: &str) -> io::Result<()> {
    let id = node(cluster, replica).id()?;
    cluster.wait("the replica replaces its master", |c| {
        c.all(|n| Ok(n.view()?.iter().any(|seen| seen.id == id && seen.flags.contains("master"))))
    })
}

/// A tool that repairs the cluster of the node at this address.
type Fix = fn(&str) -> io::Result<Output>;

fn plan_fix(entry: &str) -> io::Result<Output> {
    plan(entry, &["--yes", "--accept-misplaced", "--max-time", PLAN_LIMIT])
}

fn redis_cli_fix(entry: &str) -> io::Result<Output> {
    redis_cli(&["--cluster", "fix", entry, "--cluster-yes"], "", LIMIT)
}

/// Leaves a cluster in a state, and runs a tool on it. Returns the output of the tool, and the
/// number of keys that clients do not find afterwards with their last values.
fn repaired(program: &Program, left: &Left, fix: Fix, late: bool) -> io::Result<(Output, usize)> {
    let mut cluster = formed(program, left.start)?;
    let mut written = Written::new();
    if left.start != Start::Apart {
        for n in 0..6 {
            write(&cluster.nodes[0], n, "old", &mut written)?;
        }
    }
    go_on(&mut cluster, left.steps, &mut written)?;
    let _relays = if late { delay_one_reply(&cluster)? } else { Vec::new() };
    let knows_others = |node: &&Node| node.view().is_ok_and(|view| view.len() > 1);
    let entry = cluster.nodes[..3].iter().rev().find(knows_others).map(Node::address);
    let entry = entry.ok_or_else(|| io::Error::other("no master knows other nodes"))?;
    let out = fix(&entry)?;
    let then = left.refusal.map_or("", |(_, then)| then);
    go_on(&mut cluster, then, &mut written)?;
    if out.status.success() || !then.is_empty() {
        cluster.wait_settled().map_err(|e| io::Error::other(format!("{e}, after {}", out.text())))?;
    }
    let mut client = Client::new(&[entry])?;
    let mut lost = 0;
    for (&key, &value) in &written {
        let found = client.call(key.as_bytes(), &["GET", key]).done().ok().and_then(|reply| reply.text());
        lost += usize::from(found.as_deref() != Some(value));
    }
    Ok((out, lost))
}

/// Waits until all nodes name the same owner of slot 42. A reply that comes after this is late.
fn wait_for_news(addresses: &[String]) -> io::Result<()> {
    let owner = |address: &String| {
        let text = Connection::open(address, LIMIT)?.ask(&["CLUSTER", "NODES"])?.text().unwrap_or_default();
        let owns = |line: &&str| line.split(' ').skip(8).filter_map(ranges).any(|slots| slots.contains(&42));
        let line = text.lines().find(owns).unwrap_or_default();
        Ok(line.split(' ').next().map(String::from))
    };
    wait_for("all nodes hear of the new owner", || {
        Ok(addresses.iter().map(owner).collect::<io::Result<BTreeSet<_>>>()?.len() == 1)
    })
}

/// Delays one reply to the tool: that to the first command which gives a slot to another owner. For
/// this, each node gets a relay in front of its port for clients, and announces the relay's port.
fn delay_one_reply(cluster: &Cluster) -> io::Result<Vec<Proxy>> {
    let delayed = Arc::new(AtomicBool::new(false));
    let nodes: Arc<[String]> = cluster.nodes.iter().map(Node::address).collect();
    let mut relays = Vec::new();
    for node in &cluster.nodes {
        let (to, delayed, nodes) = (node.port, Arc::clone(&delayed), Arc::clone(&nodes));
        let proxy = Proxy::listen()?.serve(move |client| relay(client, to, delayed.clone(), nodes.clone()));
        node.ask(&format!("CONFIG SET cluster-announce-port {}", proxy.port()))?;
        relays.push(proxy);
    }
    cluster.wait("all nodes know the relays", |c| {
        let is_relay = |address: &str| relays.iter().any(|it| address.contains(&format!(":{}@", it.port())));
        c.all(|n| Ok(n.view()?.iter().all(|seen| is_relay(&seen.address))))
    })?;
    Ok(relays)
}

/// Forwards a connection to the node at port `to`.
fn relay(client: TcpStream, to: u16, delayed: Arc<AtomicBool>, nodes: Arc<[String]>) {
    let Ok(pair) = Pair::new(client, to) else { return };
    let is_next = AtomicBool::new(false);
    pair.forward(Unit::Bytes, move |part| {
        let has = |word: &[u8]| part.bytes.windows(word.len()).any(|bytes| bytes == word);
        if !part.is_inward {
            if is_next.swap(false, Ordering::Relaxed) {
                // If they never agree, the number of lost keys shows it.
                drop(wait_for_news(&nodes));
            }
        // redis-cli assigns a slot in a transaction.
        } else if (has(b"\r\nEXEC\r\n") || has(b"\r\nNODE\r\n")) && !delayed.swap(true, Ordering::Relaxed) {
            is_next.store(true, Ordering::Relaxed);
        }
        part.pass()
    });
}

/// Runs a test for several states side by side, and reports all failures.
fn each<'a>(states: impl Iterator<Item = &'a Left>, test: impl Fn(&Left) -> io::Result<()> + Sync) {
    // The tests of this file take turns. Too many nodes at a time would suspect each other.
    let turn = std::env::current_exe().and_then(std::fs::File::open).expect("this program");
    turn.lock().expect("a lock");
    let (states, next) = (states.collect::<Vec<_>>(), AtomicUsize::new(0));
    let failures = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..WORKERS {
            scope.spawn(|| {
                while let Some(left) = states.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if let Err(e) = test(left) {
                        let failure = format!("{}: {e}", left.what);
                        failures.lock().unwrap_or_else(PoisonError::into_inner).push(failure);
                    }
                }
            });
        }
    });
    let failures = failures.into_inner().unwrap_or_else(PoisonError::into_inner);
    assert!(failures.is_empty(), "{} states:\n{}", failures.len(), failures.join("\n\n"));
}

/// Returns an error with the output of a tool, unless the result is the expected one.
fn expect(is_expected: bool, out: &Output, lost: usize) -> io::Result<()> {
    if is_expected {
        return Ok(());
    }
    Err(io::Error::other(format!("clients do not find {lost} keys after {}", out.text())))
}

fn planned<'a>(program: &Program, states: impl Iterator<Item = &'a Left>) {
    each(states, |left| {
        let of_redis = left.refusal_on_redis.filter(|_| matches!(program, Program::Redis));
        let left = &Left { refusal: of_redis.or(left.refusal), ..*left };
        let (out, lost) = repaired(program, left, plan_fix, false)?;
        let is_expected = match left.refusal {
            None => out.status.success(),
            Some((text, _)) => !out.status.success() && out.text().contains(text),
        };
        expect(is_expected && lost == 0, &out, lost)
    });
}

/// Only states in which `redis-cli` can lose keys.
#[test]
#[ignore = "slow"]
fn a_planned_repair_loses_no_key() {
    planned(&slotproof(), STATES.iter().filter(|left| left.start == Start::Masters && left.late.is_some()));
}

#[test]
#[ignore = "long: 200 s"]
fn a_planned_repair_loses_no_key_in_any_state() {
    planned(&slotproof(), STATES.iter());
}

#[test]
#[ignore = "long: 70 s, needs redis-server 7.0"]
fn a_planned_repair_of_redis_loses_no_key() {
    planned(&Program::Redis, STATES.iter());
}

/// A master with slots is introduced again. This is no state of `del-node`, which refuses to delete
/// such a master.
#[test]
#[ignore = "slow"]
fn a_planned_repair_introduces_a_forgotten_master() -> io::Result<()> {
    let left = Left { steps: "A: CLUSTER FORGET C", ..REPAIRED };
    let (out, lost) = repaired(&slotproof(), &left, plan_fix, false)?;
    expect(out.status.success() && lost == 0, &out, lost)
}

/// The source gives the slot away, and the target does not take it. Each of them then names the
/// other one as the owner.
#[test]
fn a_planned_repair_gives_a_slot_an_owner() -> io::Result<()> {
    let steps = "import, migrate, move 6, B: CLUSTER SETSLOT 42 STABLE, A: CLUSTER SETSLOT 42 NODE B";
    let (out, lost) = repaired(&slotproof(), &Left { steps, ..REPAIRED }, plan_fix, false)?;
    expect(out.status.success() && lost == 0, &out, lost)
}

/// The plan shows only the introduction, and has not seen the slot.
#[test]
#[ignore = "slow"]
fn a_planned_repair_evicts_nothing_after_an_introduction() -> io::Result<()> {
    let (mut cluster, mut written) = (formed(&slotproof(), Start::Masters)?, Written::new());
    (0..6).try_for_each(|n| write(&cluster.nodes[0], n, "old", &mut written))?;
    go_on(&mut cluster, "import", &mut written)?;
    let (owner, mut holder) = (&cluster.nodes[0], cluster.nodes[1].connect()?);
    holder.ask(&["ASKING"])?;
    holder.ask(&["SETRANGE", &KEYS[6], "20000000", "x"])?;
    let info = owner.ask("INFO memory")?.text().unwrap_or_default();
    let used = info.lines().find_map(|line| line.strip_prefix("used_memory:")?.parse::<u64>().ok());
    let limit = used.expect("a number") + 5_000_000;
    owner.ask(&format!("CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru"))?;
    cluster.nodes[1].ask(&format!("CLUSTER FORGET {}", cluster.nodes[2].id()?))?;
    let out = plan_fix(&owner.address())?;
    assert!(out.status.code() == Some(2) && out.stderr.contains("would evict keys"), "{}", out.text());
    assert!(out.stdout.contains("cluster meet"), "{}", out.text());
    assert_eq!(owner.ask("DBSIZE")?, Value::Int(6));
    Ok(())
}

/// Returns a cluster in which one of six keys has moved, and the address of its source.
fn half_moved() -> io::Result<(Cluster, String)> {
    let (mut cluster, mut written) = (formed(&slotproof(), Start::Masters)?, Written::new());
    (0..6).try_for_each(|n| write(&cluster.nodes[0], n, "old", &mut written))?;
    go_on(&mut cluster, "import, migrate, move 1", &mut written)?;
    let entry = cluster.nodes[0].address();
    Ok((cluster, entry))
}

fn plan(entry: &str, options: &[&str]) -> io::Result<Output> {
    run(&tool().to_string_lossy(), &[&["plan", entry, "fix"], options].concat(), "", LIMIT)
}

#[test]
#[ignore = "slow"]
fn the_plan_gives_a_slot_the_owner_that_cluster_fix_gives_it() -> io::Result<()> {
    let (cluster, entry) = half_moved()?;
    let (target, printed) = (&cluster.nodes[1], plan(&entry, &["--max-time", PLAN_LIMIT])?.stdout);
    let claim = format!("-p {} cluster SETSLOT 42 NODE {}", target.port, target.id()?);
    assert!(printed.contains(&claim) && !printed.contains("[WARNING]"), "{printed}");
    cluster_fix(&entry)?.success()?;
    assert_eq!(target.ask("DBSIZE")?, Value::Int(6));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_plan_names_each_range_of_open_slots() -> io::Result<()> {
    let cluster = formed(&slotproof(), Start::Masters)?;
    let (owner, target) = (&cluster.nodes[0], &cluster.nodes[1]);
    for slot in [1, 3, 5, 7, 9] {
        target.ask(&format!("CLUSTER SETSLOT {slot} IMPORTING {}", owner.id()?))?;
    }
    let printed = plan(&owner.address(), &["--max-time", PLAN_LIMIT])?.stdout;
    assert!(printed.contains("5 slots, [1],[3],[5],[7],[9]: "), "{printed}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_repair_that_was_not_explored_is_printed_and_not_sent() -> io::Result<()> {
    let (cluster, entry) = half_moved()?;
    let out = plan(&entry, &["--max-time", "1ms", "--yes"])?;
    assert!(out.stdout.contains("[WARNING] The repair of slot 42"), "{}", out.text());
    assert!(out.status.code() == Some(2) && out.stderr.contains("It was not sent"), "{}", out.text());
    assert_eq!(cluster.nodes[0].ask("DBSIZE")?, Value::Int(5));
    Ok(())
}

fn cluster_fix(entry: &str) -> io::Result<Output> {
    operate(&["fix", entry, "--yes"], "")
}

/// With the rules of Redis, the target still takes the dead source for the owner of the slot. It
/// considers the cluster down, and moves no keys.
fn a_move_without_its_source_is_repaired(program: &Program) -> io::Result<()> {
    let steps = "import, migrate, move 4, stop A, elect a";
    let left = Left { start: Start::Replicas, steps, ..REPAIRED };
    let (out, lost) = repaired(program, &left, cluster_fix, false)?;
    let ends = out.text().contains("slotproof: a node does not answer: ");
    expect(ends && lost == 0, &out, lost)
}

#[test]
#[ignore = "slow"]
fn cluster_fix_repairs_a_move_without_its_source() -> io::Result<()> {
    a_move_without_its_source_is_repaired(&with_rules_of_redis())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn cluster_fix_repairs_a_move_of_redis_without_its_source() -> io::Result<()> {
    a_move_without_its_source_is_repaired(&Program::Redis)
}

#[test]
#[ignore = "long: 200 s, needs redis-cli 7.0 and redis-server 7.0"]
fn redis_cli_loses_keys_in_some_states() {
    each(STATES.iter(), |left| {
        let (out, lost) = repaired(&Program::Redis, left, redis_cli_fix, false)?;
        let (status, usual) = left.redis_cli;
        let is_usual = out.status.code() == Some(status) && lost == usual;
        // Rarely a heartbeat arrives between two commands, as if a reply were late.
        expect(is_usual || Some(lost) == left.late, &out, lost)
    });
}

/// `redis-cli` gives a slot to its new owner before it moves the keys that the old owner still has.
/// If the old owner hears of this before the next command arrives, it deletes these keys.
/// `plan fix` gets the same delay, and must lose no key.
#[test]
#[ignore = "long: 50 s, needs redis-cli 7.0 and redis-server 7.0"]
fn a_late_reply_makes_redis_cli_lose_keys() {
    each(STATES.iter().filter(|left| left.late.is_some()), |left| {
        let (out, lost) = repaired(&Program::Redis, left, redis_cli_fix, true)?;
        expect(Some(lost) == left.late, &out, lost)?;
        let (out, lost) = repaired(&Program::Redis, left, plan_fix, true)?;
        expect(lost == 0, &out, lost)
    });
}
