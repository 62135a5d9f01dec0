//! Tests of `slotproof cluster fix`, and of repeating an interrupted reshard. Both must finish any
//! unfinished change of an operator, and lose no key.

mod further;

use std::io;
use std::ops::ControlFlow;

use crate::support::{
    Kinds, LIMIT, checked, done, key_of, mixed, operate, ours, refused, says, slotproof, started, theirs,
    tool,
};
use slotproof::admin::client::Access;
use slotproof::admin::manager::Move;
use slotproof::admin::reshard::{MoveStep, Operator};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::tools::run;
use slotproof_model::NodeId;

/// A slot that the first of three nodes owns.
const SLOT: u16 = 42;

fn formed(kinds: &Kinds) -> io::Result<Cluster> {
    let cluster = started(kinds)?;
    cluster.form(3)?;
    Ok(cluster)
}

fn name(text: &str) -> io::Result<NodeId> {
    text.parse().map_err(io::Error::other)
}

/// Writes keys of the slot to the node that owns it.
fn keys_at(node: &Node, n: usize) -> io::Result<Vec<String>> {
    let keys: Vec<String> = (0..n).map(|i| key_of(SLOT, i)).collect();
    for key in &keys {
        node.ask(&format!("SET {key} value-of-{key}"))?;
    }
    Ok(keys)
}

/// Writes a key to a node that imports its slot. No other node has this key.
fn stray(node: &Node, key: &str, value: &str) -> io::Result<()> {
    let mut connection = node.connect()?;
    connection.ask(&["ASKING"])?;
    connection.ask(&["SET", key, value]).map(drop)
}

/// Checks that the cluster has no problem, and that the node at position `at` holds all keys.
fn whole(cluster: &Cluster, keys: &[String], at: usize) -> io::Result<()> {
    checked(cluster, keys.len())?;
    for key in keys {
        assert_eq!(
            cluster.nodes[at].ask(&format!("GET {key}"))?.text(),
            Some(format!("value-of-{key}")),
            "{key}"
        );
    }
    for (i, node) in cluster.nodes.iter().enumerate() {
        let held = if i == at { keys.len() as i64 } else { 0 };
        let count = node.ask(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))?;
        assert_eq!(count, Value::Int(held), "at {}", node.address());
    }
    Ok(())
}

fn ask(node: &Node, line: &str) -> io::Result<()> {
    node.ask(line).map(drop)
}

/// Leaves a slot open in each possible way, on a cluster of these nodes. `fix` must repair each.
fn open_slots(kinds: &Kinds) -> io::Result<()> {
    let cluster = formed(kinds)?;
    let nodes = &cluster.nodes;
    let ids = nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    let entry = nodes[2].address();
    let keys = keys_at(&nodes[0], 5)?;
    let migrating = format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", ids[1]);
    let importing = format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", ids[0]);
    let migrate = |key: &str| ask(&nodes[0], &format!("MIGRATE 127.0.0.1 {} {key} 0 5000", nodes[1].port));

    // Only the source has a mark for the slot. No key has moved, and `fix` moves none.
    ask(&nodes[0], &migrating)?;
    let out = refused(&["check", &entry], "is not in order");
    let (first, second) = (nodes[0].address(), nodes[1].address());
    says(
        &out,
        &[
            &format!("[WARNING] Node {first} has slots in migrating state {SLOT}."),
            &format!("[WARNING] The following slots are open: {SLOT}."),
            &format!(
                "slot {SLOT}: {first} is giving it to {second}, which does not import it. No key has moved."
            ),
        ],
    );
    let out = done(&["fix", &entry])?;
    says(&out, &[&format!(">>> Fixing open slot {SLOT}"), &format!("Set as migrating in: {first}")]);
    whole(&cluster, &keys, 0)?;

    // Only the target has a mark for the slot.
    ask(&nodes[1], &importing)?;
    let out = refused(&["check", &entry], "is not in order");
    says(&out, &[&format!("{second} is importing it from its owner {first}, which does not give it away")]);
    done(&["fix", &entry])?;
    whole(&cluster, &keys, 0)?;

    // Only the target still has a mark, and it already has keys. They go back to the owner.
    ask(&nodes[1], &importing)?;
    ask(&nodes[0], &migrating)?;
    migrate(&keys[0])?;
    migrate(&keys[3])?;
    ask(&nodes[0], &format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    let out = done(&["fix", &entry])?;
    says(&out, &[&format!(">>> Moving all the 2 keys of slot {SLOT} from {second} to its owner {first}")]);
    whole(&cluster, &keys, 0)?;

    // Only the source still has a mark, and a target without one has keys.
    ask(&nodes[1], &importing)?;
    ask(&nodes[0], &migrating)?;
    migrate(&keys[1])?;
    ask(&nodes[1], &format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    done(&["fix", &entry])?;
    whole(&cluster, &keys, 0)?;

    // A third node imports the slot too, and has a key that no other node has.
    ask(&nodes[1], &importing)?;
    ask(&nodes[2], &importing)?;
    ask(&nodes[0], &migrating)?;
    migrate(&keys[2])?;
    let extra = key_of(SLOT, 5);
    stray(&nodes[2], &extra, &format!("value-of-{extra}"))?;
    let out = refused(&["check", &entry], "is not in order");
    says(&out, &["this is not a single interrupted move"]);
    refused(
        &["reshard", &entry, "--from", &ids[0], "--to", &ids[1], "--slots", "1", "--yes"],
        "*** Please fix your cluster problems",
    );
    done(&["fix", &entry])?;
    let mut keys = keys;
    keys.push(extra);
    whole(&cluster, &keys, 0)?;

    // Both nodes have their marks, and some keys have moved. `fix` finishes the move.
    ask(&nodes[1], &importing)?;
    ask(&nodes[0], &migrating)?;
    migrate(&keys[4])?;
    let out = refused(&["check", &entry], "is not in order");
    says(&out, &["stopped halfway: 5 keys are at the source, 1 at the target"]);
    done(&["fix", &entry])?;
    whole(&cluster, &keys, 1)
}

#[test]
#[ignore = "slow"]
fn open_slots_are_finished_or_closed() -> io::Result<()> {
    open_slots(&ours())
}

#[test]
#[ignore = "long: 15 s, needs redis-server 7.0"]
fn open_slots_of_redis_are_finished_or_closed() -> io::Result<()> {
    open_slots(&theirs())?;
    open_slots(&mixed())
}

/// Leaves slots without an owner: without keys, with keys on one node, and with keys on several.
fn uncovered_slots(kinds: &Kinds) -> io::Result<()> {
    let cluster = formed(kinds)?;
    let nodes = &cluster.nodes;
    let first = nodes[0].id()?;
    let entry = nodes[1].address();
    let empty = SLOT + 1;
    let nobody = |slots: &str| nodes.iter().try_for_each(|n| ask(n, &format!("CLUSTER DELSLOTS {slots}")));
    // While gossip is under way, a node may still learn an outdated claim.
    let gone = |slots: &[u16]| {
        cluster.wait("nobody owns them", |c| {
            let owned = |n: &Node, s: &u16| {
                let has =
                    |r: &String| slotproof::admin::manager::ranges(r).is_some_and(|all| all.contains(s));
                Ok::<_, io::Error>(n.owners()?.iter().any(|(r, _)| has(r)))
            };
            let mut all = true;
            for node in &c.nodes {
                for slot in slots {
                    if owned(node, slot)? {
                        // Meanwhile the node may have learned that the slot has no owner. Then this
                        // command fails.
                        let _ = node.ask(&format!("CLUSTER DELSLOTS {slot}"));
                        all = false;
                    }
                }
            }
            Ok(all)
        })
    };
    nobody(&empty.to_string())?;
    gone(&[empty])?;
    let out = refused(&["check", &entry], "is not in order");
    says(&out, &["[ERR] Not all 16384 slots are covered by nodes."]);
    let out = operate(&["fix", &entry], "no\n")?;
    assert_eq!(out.status.code(), Some(1), "{}", out.text());
    let out = operate(&["fix", &entry], "yes\n")?.success()?;
    says(
        &out,
        &[
            "The following uncovered slots have no keys across the cluster:\n[43]\n",
            "Fix these slots by covering with a random node? (type 'yes' to accept): ",
            ">>> Covering slot 43 with ",
            "[WARNING] If the cluster has forgotten a master of these slots",
            "no forgotten master still has keys of a slot without an owner",
        ],
    );
    checked(&cluster, 0)?;

    let mut keys = keys_at(&nodes[0], 3)?;
    nobody(&SLOT.to_string())?;
    gone(&[SLOT])?;
    let out = done(&["fix", &entry, "--yes"])?;
    says(&out, &["The following uncovered slots have keys in just one node:\n[42]\n"]);
    whole(&cluster, &keys, 0)?;

    ask(&nodes[2], &format!("CLUSTER SETSLOT {SLOT} IMPORTING {first}"))?;
    let extra = key_of(SLOT, 3);
    stray(&nodes[2], &extra, &format!("value-of-{extra}"))?;
    keys.push(extra);
    ask(&nodes[2], &format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    nobody(&SLOT.to_string())?;
    gone(&[SLOT])?;
    let out = done(&["fix", &entry, "--yes"])?;
    says(&out, &["The following uncovered slots have keys in multiple nodes:\n[42]\n"]);
    whole(&cluster, &keys, 0)
}

#[test]
#[ignore = "slow"]
fn slots_of_nobody_get_an_owner_and_their_keys_meet() -> io::Result<()> {
    uncovered_slots(&ours())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn slots_of_nobody_in_redis_get_an_owner_and_their_keys_meet() -> io::Result<()> {
    uncovered_slots(&theirs())?;
    uncovered_slots(&mixed())
}

/// Moves the slot from one node to another, one key for each MIGRATE, and stops after `steps`
/// steps.
fn stop_after(cluster: &Cluster, from: usize, to: usize, steps: usize) -> io::Result<()> {
    let it =
        Move { slot: SLOT, from: name(&cluster.nodes[from].id()?)?, to: name(&cluster.nodes[to].id()?)? };
    let mut operator = Operator::connect(&cluster.nodes[0].address(), &Access::default())?;
    operator.batch = Some(1);
    let mut left = steps;
    let stopped = operator.move_slot(&it, &mut 0, &mut |_, step| {
        left -= usize::from(step != MoveStep::Waiting);
        if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    assert!(stopped.is_break(), "it had fewer steps than {steps}");
    Ok(())
}

/// The steps of a move: IMPORTING, MIGRATING, two keys, and NODE three times.
const STEPS: usize = 7;

fn interrupted(kinds: &Kinds) -> io::Result<()> {
    let cluster = formed(kinds)?;
    let nodes = &cluster.nodes;
    let ids = nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    let keys = keys_at(&nodes[0], 2)?;
    let mut owner = 0;
    for steps in 1..=STEPS {
        for again in [false, true] {
            let target = (owner + 1) % 3;
            stop_after(&cluster, owner, target, steps)?;
            let entry = nodes[(steps + usize::from(again)) % 3].address();
            if steps < STEPS - 1 && steps > 1 {
                let out = refused(&["check", &entry], "is not in order");
                says(&out, &[&format!("slot {SLOT}: a move from {}", nodes[owner].address())]);
            }
            let ends = if again {
                // This finishes the open slot, and moves one more.
                let words = ["reshard", &entry, "--from", &ids[owner], "--to", &ids[target], "--slots", "1"];
                let out = done(&[&words[..], &["--yes"]].concat())?;
                if steps < STEPS - 1 {
                    says(&out, &[">>> 1 open slots must be finished before resharding."]);
                }
                target
            } else {
                done(&["fix", &entry])?;
                // If only the first step was done, `fix` moves nothing.
                if steps == 1 { owner } else { target }
            };
            whole(&cluster, &keys, ends)
                .map_err(|e| io::Error::other(format!("{steps} steps, {again}: {e}")))?;
            owner = ends;
        }
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_move_stopped_at_any_step_is_finished_by_fix_and_by_another_reshard() -> io::Result<()> {
    interrupted(&ours())
}

#[test]
#[ignore = "long: 20 s, needs redis-server 7.0"]
fn a_move_of_redis_stopped_at_any_step_is_finished_by_fix_and_by_another_reshard() -> io::Result<()> {
    interrupted(&theirs())?;
    interrupted(&mixed())
}

/// Leaves a key on both nodes, as after a lost reply to MIGRATE, and then with different values.
fn copies(kinds: &Kinds) -> io::Result<()> {
    let cluster = formed(kinds)?;
    let nodes = &cluster.nodes;
    let ids = nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    let entry = nodes[2].address();
    let keys = keys_at(&nodes[0], 3)?;
    let open = || {
        ask(&nodes[1], &format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", ids[0]))?;
        ask(&nodes[0], &format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", ids[1]))
    };
    open()?;
    ask(&nodes[0], &format!("MIGRATE 127.0.0.1 {} {} 0 5000 COPY", nodes[1].port, keys[0]))?;
    let out = done(&["fix", &entry])?;
    let (first, second) = (nodes[0].address(), nodes[1].address());
    says(
        &out,
        &[&format!("1 keys are at {first} and at {second} with equal values; one copy of each stays.")],
    );
    whole(&cluster, &keys, 1)?;
    done(&["reshard", &entry, "--from", &ids[1], "--to", &ids[0], "--slots", "1", "--yes"])?;
    whole(&cluster, &keys, 0)?;

    open()?;
    stray(&nodes[1], &keys[1], "another")?;
    let words = ["fix", &entry, "--pipeline", "2"];
    let out = refused(&words, "are at both nodes with different values");
    for part in [
        &format!("{second} holds a string of 7 bytes (\"another\")"),
        "Nothing was replaced",
        "With --replace",
    ] {
        assert!(out.stderr.contains(part), "no {part:?} in {}", out.text());
    }
    let held = nodes[0].ask(&format!("GET {}", keys[1]))?.text();
    assert_eq!(held, Some(format!("value-of-{}", keys[1])), "it is where it was");
    let out = done(&[&words[..], &["--replace"]].concat())?;
    says(&out, &["(\"another\"). The value that clients get stays."]);
    whole(&cluster, &keys, 1)?;

    // This repeats the test with a node that imports a slot which its owner does not migrate.
    ask(&nodes[2], &format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", ids[1]))?;
    stray(&nodes[2], &keys[2], "astray")?;
    refused(&["fix", &entry], "Nothing was replaced");
    done(&["fix", &entry, "--replace"])?;
    whole(&cluster, &keys, 1)
}

#[test]
#[ignore = "slow"]
fn copies_are_compared_before_one_is_destroyed() -> io::Result<()> {
    copies(&ours())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn copies_in_redis_are_compared_before_one_is_destroyed() -> io::Result<()> {
    copies(&theirs())?;
    copies(&mixed())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn values_of_every_type_are_compared() -> io::Result<()> {
    let cluster = formed(&theirs())?;
    let nodes = &cluster.nodes;
    let ids = nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    let kinds =
        ["RPUSH K a b c", "SADD K a b 3", "HSET K f v g w", "ZADD K 1 a 2.5 b", "XADD K 1-1 f v", "SET K v"];
    let keys: Vec<String> = (0..kinds.len()).map(|i| key_of(SLOT, i)).collect();
    for (line, key) in kinds.iter().zip(&keys) {
        ask(&nodes[0], &line.replace('K', key))?;
    }
    let other = ["RPUSH K x", "SADD K x", "HSET K x x", "ZADD K 9 x", "XADD K 9-9 x x", "APPEND K x"];
    for (i, key) in keys.iter().enumerate() {
        ask(&nodes[1], &format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", ids[0]))?;
        ask(&nodes[0], &format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", ids[1]))?;
        // MIGRATE COPY leaves equal copies on both nodes. Then the copy on the target is changed.
        ask(&nodes[0], &format!("MIGRATE 127.0.0.1 {} {key} 0 5000 COPY", nodes[1].port))?;
        let mut target = nodes[1].connect()?;
        let mut asking = |line: &str| {
            target.ask(&["ASKING"])?;
            target.ask(&line.split(' ').collect::<Vec<_>>()).map(drop)
        };
        asking(&other[i].replace('K', key))?;
        refused(&["fix", &nodes[2].address()], "Nothing was replaced");
        let undo =
            ["RPOP K", "SREM K x", "HDEL K x", "ZREM K x", "XDEL K 9-9", "SET K v"][i].replace('K', key);
        asking(&undo)?;
        // A stream remembers its last entry after deleting it, so its copies still differ.
        let words = ["fix", &nodes[2].address(), "--replace"];
        done(if i == 4 { &words[..] } else { &words[..2] })?;
        checked(&cluster, keys.len())?;
        let back =
            ["reshard", &nodes[2].address(), "--from", &ids[1], "--to", &ids[0], "--slots", "1", "--yes"];
        done(&back)?;
    }
    Ok(())
}

#[test]
fn masters_that_do_not_answer_are_not_robbed_without_leave() -> io::Result<()> {
    let mut cluster = started(&ours())?;
    cluster.form_up_to(&[8000, 16000, 16384])?;
    let entry = cluster.nodes[0].address();
    let gone = cluster.nodes[2].address();
    cluster.nodes[2].kill();
    refused(&["check", &entry], &format!("{gone}: cannot connect"));
    refused(&["reshard", &entry], "*** Please fix your cluster problems before resharding");
    refused(&["fix", &entry, "--yes"], "--fix-with-unreachable-masters");
    let out = done(&["fix", &entry, "--yes", "--fix-with-unreachable-masters"])?;
    says(&out, &["The following uncovered slots have no keys across the cluster:\n[16000-16383]\n"]);
    let lost = cluster.nodes[0].view()?.into_iter().find(|n| n.address.starts_with(&gone)).map(|n| n.id);
    done(&["del-node", &entry, &lost.unwrap_or_default()])?;
    checked(&cluster, 0)
}

/// A master is dead, and its replica may not replace it by itself. Only the replica has the keys.
#[test]
#[ignore = "slow"]
fn no_master_gets_slots_of_which_only_a_replica_has_keys() -> io::Result<()> {
    let mut cluster = started(&[slotproof(), slotproof(), slotproof(), slotproof()])?;
    cluster.form_up_to(&[100, 8000, 16384])?;
    let replica = &cluster.nodes[3];
    ask(replica, &format!("CLUSTER REPLICATE {}", cluster.nodes[0].id()?))?;
    ask(replica, "CONFIG SET cluster-replica-no-failover yes")?;
    let keys = keys_at(&cluster.nodes[0], 3)?;
    cluster.wait("the replica has the keys", |c| Ok(c.nodes[3].ask("DBSIZE")? == Value::Int(3)))?;
    cluster.nodes[0].kill();
    let (entry, replica) = (cluster.nodes[1].address(), cluster.nodes[3].address());
    let fix = ["fix", &entry, "--yes", "--fix-with-unreachable-masters"];
    refused(&fix, &format!("{replica} has keys of 1 slot. No master gets these slots"));
    done(&["failover", &replica, "--takeover"])?;
    done(&fix)?;
    cluster.wait_settled()?;
    for key in &keys {
        assert_eq!(cluster.nodes[3].ask(&format!("GET {key}"))?.text(), Some(format!("value-of-{key}")));
    }
    Ok(())
}

/// H52: a new master dies while it gets the keys of its first slot. Only its replica has one of them.
fn keys_of_a_dead_new_master_come_back(program: &Program) -> io::Result<()> {
    let mut cluster = started(&vec![program.clone(); 5])?;
    cluster.form_up_to(&[100, 8000, 16384])?;
    let [source, target, replica] = [0, 3, 4].map(|n| &cluster.nodes[n]);
    ask(target, "CONFIG SET repl-diskless-sync-delay 0")?;
    ask(replica, &format!("CLUSTER REPLICATE {}", target.id()?))?;
    let keys = keys_at(source, 3)?;
    ask(target, &format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", source.id()?))?;
    ask(source, &format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", target.id()?))?;
    ask(source, &format!("MIGRATE 127.0.0.1 {} {} 0 60000", target.port, keys[0]))?;
    cluster.wait("the replica has the key", |c| Ok(c.nodes[4].ask("DBSIZE").ok() == Some(Value::Int(1))))?;
    cluster.wait_settled()?;
    cluster.nodes[3].kill();
    let (entry, replica) = (cluster.nodes[1].address(), cluster.nodes[4].address());
    let why = format!("{replica} does not replace {}: no replica is elected", cluster.nodes[3].address());
    says(&refused(&["info", &entry], "does not answer"), &[&why]);
    let out = refused(&["fix", &entry, "--yes"], "--fix-with-unreachable-masters");
    says(&out, &["[ERR] A shard has no master", "Keys that have moved are only there, and at its replicas"]);
    let plan = run(&tool().to_string_lossy(), &["plan", &entry, "fix", "--yes"], "", LIMIT)?;
    assert!(plan.text().contains("keys were moving to a master that does not answer"), "{}", plan.text());
    let out = done(&["fix", &entry, "--yes", "--fix-with-unreachable-masters"])?;
    says(&out, &[&format!("{replica} has the newest data. It becomes the master.")]);
    for key in &keys {
        assert_eq!(cluster.nodes[0].ask(&format!("GET {key}"))?.text(), Some(format!("value-of-{key}")));
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn fix_takes_keys_from_the_replica_of_a_dead_new_master() -> io::Result<()> {
    keys_of_a_dead_new_master_come_back(&crate::support::with_rules_of_redis())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn fix_takes_keys_from_the_replica_of_a_dead_new_redis_server() -> io::Result<()> {
    keys_of_a_dead_new_master_come_back(&Program::Redis)
}

#[test]
#[ignore = "slow"]
fn nodes_that_forgot_each_other_meet_again() -> io::Result<()> {
    let cluster = formed(&ours())?;
    let ids = cluster.nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    ask(&cluster.nodes[0], &format!("CLUSTER FORGET {}", ids[2]))?;
    let entry = cluster.nodes[1].address();
    let (first, third) = (cluster.nodes[0].address(), cluster.nodes[2].address());
    let out = refused(&["check", &entry], "is not in order");
    says(&out, &["[ERR] Nodes don't agree about configuration!", &format!("{first} does not know {third}.")]);
    let out = done(&["fix", &entry])?;
    says(&out, &[&format!(">>> Send CLUSTER MEET to node {first}: it does not know {third}.")]);
    checked(&cluster, 0)
}

#[test]
#[ignore = "slow"]
fn a_master_that_the_entry_has_forgotten_keeps_its_slots() -> io::Result<()> {
    let cluster = formed(&ours())?;
    let keys = keys_at(&cluster.nodes[0], 3)?;
    ask(&cluster.nodes[1], &format!("CLUSTER FORGET {}", cluster.nodes[0].id()?))?;
    done(&["fix", &cluster.nodes[1].address(), "--yes"])?;
    whole(&cluster, &keys, 0)
}

/// Moves a slot back and forth faster than nodes learn each other's epochs.
fn to_and_fro(kinds: &Kinds) -> io::Result<()> {
    let cluster = formed(kinds)?;
    let ids = cluster.nodes.iter().map(|n| name(&n.id()?)).collect::<io::Result<Vec<_>>>()?;
    let keys = keys_at(&cluster.nodes[0], 3)?;
    let mut operator = Operator::connect(&cluster.nodes[0].address(), &Access::default())?;
    let mut owner = 0;
    for _ in 0..40 {
        let target = 1 - owner;
        let it = Move { slot: SLOT, from: ids[owner], to: ids[target] };
        let ended = operator.move_slot(&it, &mut 0, &mut |_, _| ControlFlow::Continue(()))?;
        assert!(ended.is_continue());
        owner = target;
    }
    cluster.wait_settled()?;
    whole(&cluster, &keys, owner)
}

#[test]
fn a_slot_may_go_to_and_fro_faster_than_gossip() -> io::Result<()> {
    to_and_fro(&ours())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_slot_of_redis_may_go_to_and_fro_faster_than_gossip() -> io::Result<()> {
    to_and_fro(&theirs())?;
    to_and_fro(&mixed())
}

/// Two nodes that forgot each other both own a slot, with keys. When they meet again, one of them
/// would delete its keys.
#[test]
#[ignore = "slow"]
fn of_several_owners_one_gets_all_keys_before_they_meet() -> io::Result<()> {
    let cluster = started(&ours())?;
    // Each slot of the first two nodes needs a durable command below. All of them must finish
    // within a minute, because then forgotten nodes may come back.
    cluster.form_up_to(&[100, 200, 16384])?;
    let nodes = &cluster.nodes;
    let ids = nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    let entry = nodes[2].address();
    let mut keys = keys_at(&nodes[0], 2)?;
    ask(&nodes[0], &format!("CLUSTER FORGET {}", ids[1]))?;
    ask(&nodes[1], &format!("CLUSTER FORGET {}", ids[0]))?;
    // For the second node, the slots of the first one have no owner now.
    ask(&nodes[1], &format!("CLUSTER ADDSLOTS {SLOT}"))?;
    for slot in (0..SLOT).chain(SLOT + 1..100) {
        ask(&nodes[1], &format!("CLUSTER SETSLOT {slot} NODE {}", ids[2]))?;
    }
    for slot in 100..200 {
        ask(&nodes[0], &format!("CLUSTER SETSLOT {slot} NODE {}", ids[2]))?;
    }
    cluster.wait("both are up", |c| {
        c.all(|n| Ok(n.info("cluster_slots_assigned")? == "16384" && n.info("cluster_state")? == "ok"))
    })?;
    let extra = key_of(SLOT, 2);
    ask(&nodes[1], &format!("SET {extra} value-of-{extra}"))?;
    keys.push(extra);
    let out = refused(&["check", &entry, "--search-multiple-owners"], "is not in order");
    says(&out, &[&format!("[WARNING] Slot {SLOT} has 2 owners:")]);
    refused(&["fix", &entry], "Use --search-multiple-owners");
    let out = done(&["fix", &entry, "--search-multiple-owners"])?;
    says(&out, &[&format!(">>> Fixing multiple owners for slot {SLOT}...")]);
    whole(&cluster, &keys, 0)
}

/// Leaves keys of a slot on a node that does not own it, as after a cancelled import.
fn left_behind(at: &Node, owner: &Node, keys: &[(&str, &str)]) -> io::Result<()> {
    ask(at, &format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", owner.id()?))?;
    keys.iter().try_for_each(|(key, value)| stray(at, key, value))?;
    ask(at, &format!("CLUSTER SETSLOT {SLOT} STABLE"))
}

/// Leaves keys on a node that does not own their slot: keys that only this node has, equal copies,
/// and different ones.
fn misplaced(kinds: &Kinds) -> io::Result<()> {
    let cluster = formed(kinds)?;
    let nodes = &cluster.nodes;
    let (entry, holder, owner) = (nodes[1].address(), nodes[2].address(), nodes[0].address());
    let mut keys = keys_at(&nodes[0], 3)?;
    let (equal, different, lonely) = (keys[0].clone(), keys[1].clone(), key_of(SLOT, 3));
    let value = |key: &str| format!("value-of-{key}");
    ask(&nodes[0], &format!("EXPIRE {equal} 10000"))?;
    left_behind(
        &nodes[2],
        &nodes[0],
        &[(&equal, &value(&equal)), (&different, "another"), (&lonely, &value(&lonely))],
    )?;
    keys.push(lonely.clone());

    let warning = format!(
        "[WARNING] {holder} holds 3 keys that no client finds: it does not own their slots [{SLOT}]."
    );
    says(&refused(&["check", &entry], "is not in order"), &[&warning]);
    let out = operate(&["fix", &entry], "no\n")?;
    assert_eq!(out.status.code(), Some(1), "{}", out.text());
    assert!(out.stderr.contains("not brought to the owners of their slots: 3 keys"), "{}", out.text());

    refused(&["fix", &entry, "--yes"], "add --accept-misplaced");
    assert_eq!(nodes[0].ask(&format!("GET {lonely}"))?, Value::Nil);

    // Moves one key at a time, so that a key which stays is found again and again.
    let out =
        refused(&["fix", &entry, "--yes", "--accept-misplaced", "--pipeline", "1"], "Nothing was replaced");
    let values = format!(
        "key \"{different}\": {holder} holds a string of 7 bytes (\"another\"), {owner} holds a string"
    );
    assert!(out.stderr.contains(&values), "no {values:?} in {}", out.text());
    assert_eq!(nodes[0].ask(&format!("GET {different}"))?.text(), Some(value(&different)));
    assert_eq!(nodes[0].ask(&format!("GET {lonely}"))?.text(), Some(value(&lonely)));
    assert_eq!(nodes[2].ask(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"))?, Value::Int(1));
    // The owner's copy has an expiry and the other copy has none, so it was not replaced.
    assert!(matches!(nodes[0].ask(&format!("TTL {equal}"))?, Value::Int(1..)), "{equal} was replaced");

    let out = done(&["fix", &entry, "--yes", "--accept-misplaced", "--replace"])?;
    says(&out, &["The value that clients get stays."]);
    whole(&cluster, &keys, 0)?;

    left_behind(&nodes[1], &nodes[0], &[(&different, "another")])?;
    let out = done(&["fix", &entry, "--yes", "--take-misplaced"])?;
    says(&out, &["The value that clients did not get stays."]);
    assert_eq!(nodes[0].ask(&format!("GET {different}"))?.text(), Some("another".into()));
    checked(&cluster, keys.len())
}

#[test]
#[ignore = "slow"]
fn misplaced_keys_come_home_and_replace_nothing_by_themselves() -> io::Result<()> {
    misplaced(&ours())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn misplaced_keys_of_redis_come_home_and_replace_nothing_by_themselves() -> io::Result<()> {
    misplaced(&theirs())?;
    misplaced(&mixed())
}
