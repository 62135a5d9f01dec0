//! The commands that the tool sends to real nodes are those of the recipe that it has explored.

use std::io;
use std::net::TcpListener;
use std::sync::Mutex;

use crate::support::script::{Heard, bulk, scripted};
use crate::support::{LIMIT, PLAN_LIMIT, checked, done, key_of, slotproof, started, tool};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Program};
use slotproof::lab::tools::run;
use slotproof_model::check::scenario::Scenario;

/// Real nodes whose requests are recorded. The tool reaches each node through a scripted server.
struct Recorded {
    entry: String,
    heard: Heard,
    /// The name and the port of each node, in the order of the numbers in `heard`.
    nodes: Vec<(String, u16)>,
}

fn encoded(value: &Value) -> String {
    match value {
        Value::Status(text) => format!("+{text}\r\n"),
        Value::Error(text) => format!("-{text}\r\n"),
        Value::Int(n) => format!(":{n}\r\n"),
        Value::Bulk(bytes) => bulk(&String::from_utf8_lossy(bytes)),
        Value::Nil => "$-1\r\n".into(),
        Value::Array(all) => format!("*{}\r\n{}", all.len(), all.iter().map(encoded).collect::<String>()),
    }
}

impl Recorded {
    /// Records the nodes at these positions. Each of them names the servers of the others in CLUSTER
    /// NODES, and its real port for itself. So MIGRATE goes directly from node to node.
    fn new(cluster: &Cluster, positions: &[usize]) -> io::Result<Self> {
        let (heard, mut nodes, mut ports, mut listeners) = (Heard::default(), vec![], vec![], vec![]);
        for node in positions.iter().map(|at| &cluster.nodes[*at]) {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            ports.push((node.port, listener.local_addr()?.port()));
            nodes.push((node.id()?, node.port));
            listeners.push((listener, Mutex::new(node.connect()?)));
        }
        for ((listener, connection), number) in listeners.into_iter().zip('0'..) {
            let (ports, own) = (ports.clone(), listener.local_addr()?.port());
            scripted(listener, number, &heard, move |line, _| {
                // All clients of this server share one connection to the node.
                if line.starts_with("SUBSCRIBE") {
                    return "-NOPERM no\r\n".into();
                }
                let words: Vec<&str> = line.split(' ').collect();
                let reply = connection.lock().expect("unpoisoned").call(&words).expect("a reply");
                let Some(view) = reply.text().filter(|_| line == "CLUSTER NODES") else {
                    return encoded(&reply);
                };
                let others = ports.iter().filter(|(_, port)| *port != own);
                bulk(&others.fold(view, |view, (real, port)| {
                    view.replace(&format!(":{real}@"), &format!(":{port}@"))
                }))
            });
        }
        Ok(Self { entry: format!("127.0.0.1:{}", ports[0].1), heard, nodes })
    }

    /// Returns what was sent since the first SETSLOT, in the words of [`outline`]. A request that is
    /// repeated, for more keys or more slots or in a wait, counts once.
    fn sent(&self) -> Vec<String> {
        let heard = std::mem::take(&mut *self.heard.lock().expect("unpoisoned"));
        let name = |word: &str| {
            let found = self.nodes.iter().position(|(id, port)| id == word || port.to_string() == word);
            format!("node_{}", found.expect("a node"))
        };
        let mut lines = Vec::new();
        for request in heard.iter().skip_while(|request| !request.contains("SETSLOT")) {
            lines.push(match request.split(' ').collect::<Vec<_>>()[..] {
                [at, "CLUSTER", "SETSLOT" | "SETSLOTSRANGE", .., verb, node] => {
                    format!("node_{at}: {verb} {}", name(node))
                }
                [at, "MIGRATE", _, port, ..] => format!("node_{at} -> {}", name(port)),
                [_, "CLUSTER", "INFO"] => EPOCHS.into(),
                [at, "WAIT", ..] => format!("node_{at}: WAIT"),
                [at, "EXEC"] => format!("node_{at}: EXEC"),
                [_, "SUBSCRIBE", ..] => "barrier".into(),
                [_, "INFO" | "CONFIG" | "MULTI" | "DUMP" | "PTTL", ..]
                | [_, "CLUSTER", "NODES" | "GETKEYSINSLOT" | "COUNTKEYSINSLOT", ..] => continue,
                _ => panic!("no recipe has {request}"),
            });
        }
        lines.dedup();
        lines
    }
}

const EPOCHS: &str = "wait for epochs";

/// Returns a line of a script without its slot.
fn outline(line: &str) -> String {
    match line.replace('?', "").split(' ').collect::<Vec<_>>()[..] {
        [at, "SETSLOT", _, verb, node] => format!("{at} {verb} {node}"),
        [from, "->", to, "MOVE", _] => format!("{from} -> {}", to.trim_end_matches(':')),
        ["wait", ..] if line.contains(".current_epoch >=") => EPOCHS.into(),
        _ => panic!("an unknown line: {line}"),
    }
}

/// The source and the target have replicas. A world names the source, the target and the third master in
/// this order, or in the order of their names. Here both orders are equal.
fn a_reshard_follows_its_plan(program: &Program) -> io::Result<()> {
    let cluster = started(&vec![program.clone(); 5])?;
    cluster.form(3)?;
    let mut masters = [0, 1, 2];
    masters.sort_by_key(|at| cluster.nodes[*at].id().expect("a name"));
    let [source, target, _] = masters.map(|at| &cluster.nodes[at]);
    for (master, replica) in [source, target].into_iter().zip(&cluster.nodes[3..]) {
        master.ask("CONFIG SET repl-diskless-sync-delay 0")?;
        replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
        cluster.wait("the replica follows", |_| {
            Ok(master.ask("INFO replication")?.text().is_some_and(|text| text.contains("state=online")))
        })?;
    }
    let first = (16384 * masters[0] / 3) as u16;
    for slot in first..first + 4 {
        source.ask(&format!("SET {} v", key_of(slot, 0)))?;
    }
    let recorded = Recorded::new(&cluster, &[masters[0], masters[1], masters[2], 3, 4])?;
    let (from, to, worlds) = (source.id()?, target.id()?, tempfile::tempdir()?);
    // One slot moves alone, and three move as a group.
    for slots in ["1", "3"] {
        let change = ["--from", &from, "--to", &to, "--slots", slots, "--migration", "key-by-key"];
        let dir = worlds.path().to_string_lossy();
        let options = ["--crashes", "0", "--max-time", PLAN_LIMIT, "--worlds", &dir, "--verbose"];
        let words = [&["plan", &recorded.entry, "reshard"], &change[..], &options].concat();
        let plan = run(&tool().to_string_lossy(), &words, "", LIMIT)?.success()?;
        let world = std::fs::read_to_string(worlds.path().join("plan-1.toml"))?;
        let world = Scenario::parse(&world).map_err(io::Error::other)?;
        let explored: Vec<String> = world.operators[0].script.iter().map(|line| outline(line)).collect();
        assert_eq!((explored.len(), recorded.sent()), (7, vec![]), "{explored:?}");

        // The recording servers refuse the subscription of the barrier.
        let words = ["reshard", &recorded.entry, "--yes", "--accept-crashes", "--accept-risk", "unchecked"];
        done(&[&words, &change[..]].concat())?;
        let mut sent = recorded.sent();
        assert_eq!(sent.pop().as_deref(), Some(EPOCHS), "the verdict reads CLUSTER INFO of each node");
        if matches!(program, Program::Redis) {
            // A guarded move takes one slot after the other. Its journal is in the worlds with a replica.
            // The first transaction only reads the batch.
            let exec = ["node_0: EXEC".to_string()];
            let one = [&explored[..2], &exec, &explored[2..3], &exec, &explored[3..]].concat();
            assert_eq!(sent.pop().as_deref(), Some("barrier"));
            assert_eq!(sent, vec![one; slots.parse().expect("a number")].concat());
            assert!(plan.stdout.contains("waits for agreement"), "{}", plan.text());
            continue;
        }
        // The plan names the two steps that its worlds do not have.
        assert_eq!([sent.remove(3), sent.remove(5)], ["node_0: WAIT", "node_1: WAIT"], "{sent:?}");
        let not_tried = plan.stdout.split_once("\nNot tried:\n");
        assert!(
            not_tried.is_some_and(|(_, list)| list.contains("wait for a replica (WAIT")),
            "{}",
            plan.text()
        );
        assert_eq!(sent, explored, "{slots} slots");
    }
    assert_eq!(target.ask("DBSIZE")?, Value::Int(4));
    checked(&cluster, 4)
}

#[test]
#[ignore = "slow"]
fn a_reshard_sends_the_commands_that_its_plan_has_explored() -> io::Result<()> {
    a_reshard_follows_its_plan(&slotproof())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_reshard_of_redis_sends_the_commands_that_its_plan_has_explored() -> io::Result<()> {
    a_reshard_follows_its_plan(&Program::Redis)
}
