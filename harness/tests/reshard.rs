//! Tests that move slots between Slotproof nodes while the operator stops after any step. The next
//! operator must finish the move, and no key may be lost.

mod recipe;

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read};
use std::ops::ControlFlow;
use std::process::{Command, Stdio};

use crate::hardened::replayed;
use crate::support::{checked, done, key_of, refused, slotproof, tool};
use slotproof::admin::client::Access;
use slotproof::admin::manager::{Move, ranges};
use slotproof::admin::reshard::{MoveStep, Operator, reshard};
use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, Process, signal};
use slotproof_model::NodeId;

const SLOT: u16 = 4242;
const GO_ON: ControlFlow<()> = ControlFlow::Continue(());

fn name(text: &str) -> io::Result<NodeId> {
    text.parse().map_err(io::Error::other)
}

/// Returns the values of the keys on one node.
fn values(node: &Node, keys: &[String]) -> io::Result<BTreeMap<String, Option<String>>> {
    keys.iter().map(|k| Ok((k.clone(), node.ask(&format!("GET {k}"))?.text()))).collect()
}

#[test]
fn an_operator_may_die_after_any_step_and_the_next_one_finishes() -> io::Result<()> {
    let cluster = Cluster::start(3, &slotproof(), &[], true)?;
    cluster.form(3)?;
    let ids = cluster.nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    let keys: Vec<String> = (0..3).map(|n| key_of(SLOT, n)).collect();
    let mut owner = 0;
    for key in &keys {
        cluster.nodes[owner].ask(&format!("SET {key} {key}"))?;
    }
    // With one key for each MIGRATE, a move has seven steps before the last one.
    for deaths in [vec![1], vec![2], vec![3], vec![4], vec![5], vec![6], vec![7], vec![1, 1, 2, 3, 1, 4]] {
        let target = (owner + 1) % 3;
        let planned = Move { slot: SLOT, from: name(&ids[owner])?, to: name(&ids[target])? };
        for (life, &steps) in deaths.iter().enumerate() {
            let mut left = steps;
            let mut stop = |_: &Move, step: MoveStep| {
                left -= usize::from(step != MoveStep::Waiting);
                if left == 0 { ControlFlow::Break(()) } else { GO_ON }
            };
            let mut operator = Operator::connect(&cluster.nodes[life % 3].address(), &Access::default())?;
            operator.batch = Some(1);
            let stopped = match life {
                0 => operator.move_slot(&planned, &mut 0, &mut stop)?.is_break(),
                _ => operator.resume(&mut stop)?.stopped,
            };
            assert!(stopped, "death {life} of {deaths:?}");
        }
        let mut operator = Operator::connect(&cluster.nodes[0].address(), &Access::default())?;
        operator.resume(&mut |_, _| GO_ON)?;
        assert_eq!(operator.open_slots()?, [], "after {deaths:?}");
        cluster.wait_settled()?;
        let count = |node: usize| cluster.nodes[node].ask(&format!("CLUSTER COUNTKEYSINSLOT {SLOT}"));
        assert_eq!(count(owner)?, Value::Int(0), "after {deaths:?}");
        assert_eq!(count(target)?, Value::Int(3), "after {deaths:?}");
        let expected: BTreeMap<_, _> = keys.iter().map(|k| (k.clone(), Some(k.clone()))).collect();
        assert_eq!(values(&cluster.nodes[target], &keys)?, expected, "after {deaths:?}");
        owner = target;
    }
    assert_eq!(replayed(cluster)?.violations, Vec::<String>::new());
    Ok(())
}

/// Three slots with a key each move as a group. A step is reported for each of them. The operator
/// stops after each step, and the next one finishes all three.
#[test]
fn an_operator_may_die_after_any_step_of_a_group() -> io::Result<()> {
    let cluster = Cluster::start(3, &slotproof(), &[], false)?;
    cluster.form(3)?;
    let nodes = &cluster.nodes;
    let ids = nodes.iter().map(|node| name(&node.id()?)).collect::<io::Result<Vec<_>>>()?;
    let slots = [SLOT, SLOT + 1, SLOT + 2];
    let keys = slots.map(|slot| key_of(slot, 0));
    for key in &keys {
        nodes[0].ask(&format!("SET {key} {key}"))?;
    }
    let mut owner = 0;
    // IMPORTING, MIGRATING, each of the keys, NODE at the target, and NODE at the source.
    for steps in [1, 4, 7, 8, 9, 10, 13] {
        let target = 1 - owner;
        let mut seen = Vec::new();
        let mut operator = Operator::connect(&nodes[2].address(), &Access::default())?;
        let moved = operator.bring(&slots, None, ids[target], &mut |it, step| {
            if step != MoveStep::Waiting {
                seen.push((it.slot, step));
            }
            if seen.len() < steps { GO_ON } else { ControlFlow::Break(()) }
        })?;
        assert!(moved.stopped && moved.slots == 0, "after {steps}: {moved:?}");
        assert_eq!(seen[..3], slots.map(|slot| (slot, MoveStep::Importing)), "they are a group");

        let mut operator = Operator::connect(&nodes[2].address(), &Access::default())?;
        operator.resume(&mut |_, _| GO_ON)?;
        assert_eq!(operator.open_slots()?, [], "after {steps}");
        cluster.wait_settled()?;
        for (slot, key) in slots.iter().zip(&keys) {
            let left = nodes[owner].ask(&format!("CLUSTER COUNTKEYSINSLOT {slot}"))?;
            assert_eq!(left, Value::Int(0), "after {steps}");
            let found = nodes[target].ask(&format!("GET {key}"))?.text();
            assert_eq!(found.as_ref(), Some(key), "after {steps}");
        }
        owner = target;
    }
    Ok(())
}

#[test]
fn more_slots_than_a_group_has_move_with_their_keys() -> io::Result<()> {
    let cluster = Cluster::start(3, &slotproof(), &[], true)?;
    cluster.form(3)?;
    let slots: Vec<u16> = (100..250).collect();
    // Some slots have more keys than the first MIGRATE moves.
    let held = |slot: u16| if slot.is_multiple_of(10) { 25 } else { 0 };
    for &slot in slots.iter().filter(|slot| held(**slot) > 0) {
        let tag = key_of(slot, 0);
        let pairs: Vec<String> = (0..held(slot)).map(|n| format!("{{{tag}}}{n} {slot}")).collect();
        cluster.nodes[0].ask(&format!("MSET {}", pairs.join(" ")))?;
    }
    let to = cluster.nodes[1].id()?;
    let mut told = Vec::new();
    let moved =
        reshard(&cluster.nodes[2].address(), None, &to, &slots, |slot, keys| told.push((slot, keys)))?;
    assert_eq!((moved.slots, moved.keys), (150, 15 * 25));
    assert_eq!(told, slots.iter().map(|slot| (*slot, held(*slot))).collect::<Vec<_>>());
    cluster.wait_settled()?;
    assert!(cluster.nodes[2].owners()?.contains(&("100-249".into(), to)));
    assert_eq!(cluster.nodes[0].ask("DBSIZE")?, Value::Int(0));
    assert_eq!(cluster.nodes[1].ask("DBSIZE")?, Value::Int(15 * 25));
    assert_eq!(replayed(cluster)?.violations, Vec::<String>::new());
    Ok(())
}

/// The target has another value of a key in the second of three slots. The tool reports it, and moves
/// the two other slots.
#[test]
fn a_key_with_two_values_does_not_hold_up_the_other_slots_of_its_group() -> io::Result<()> {
    let cluster = Cluster::start(3, &slotproof(), &[], false)?;
    cluster.form(3)?;
    let [source, target, other] = &cluster.nodes[..] else { panic!("there are three nodes") };
    let keys = [0, 1, 2].map(|slot| key_of(slot, 0));
    for key in &keys {
        source.ask(&format!("SET {key} v"))?;
    }
    target.ask(&format!("CLUSTER SETSLOT 1 IMPORTING {}", source.id()?))?;
    let mut asking = target.connect()?;
    asking.ask(&["ASKING"])?;
    asking.ask(&["SET", &keys[1], "another"])?;
    target.ask("CLUSTER SETSLOT 1 STABLE")?;

    let (entry, from, to) = (other.address(), source.id()?, target.id()?);
    // A plan would refuse the move, because the target has the key before.
    let words = ["reshard", &entry, "--from", &from, "--to", &to, "--slots", "3", "--yes", "--no-plan"];
    let out = refused(
        &[&words[..], &["--migration", "key-by-key"]].concat(),
        "moving slot 1: 1 of 1 keys are at both nodes with different values",
    );
    assert!(out.stderr.contains("2 of 3 slots are moved"), "{}", out.text());
    assert_eq!(values(source, &keys[1..2])?[&keys[1]].as_deref(), Some("v"), "nothing was replaced");
    for key in [&keys[0], &keys[2]] {
        assert_eq!(target.ask(&format!("GET {key}"))?.text().as_deref(), Some("v"));
    }
    let mut operator = Operator::connect(&entry, &Access::default())?;
    assert_eq!(operator.open_slots()?, [Move { slot: 1, from: name(&from)?, to: name(&to)? }]);
    done(&["fix", &entry, "--replace"])?;
    checked(&cluster, 3)?;
    assert_eq!(target.ask(&format!("GET {}", keys[1]))?.text().as_deref(), Some("v"));
    Ok(())
}

#[test]
fn what_cannot_be_finished_is_said() -> io::Result<()> {
    let cluster = Cluster::start(3, &slotproof(), &[], false)?;
    cluster.form(3)?;
    let ids = cluster.nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
    let entry = cluster.nodes[0].address();
    let failure = |from, to| reshard(&entry, from, to, &[SLOT], |_, _| {}).unwrap_err().to_string();
    assert_eq!(failure(None, "nobody"), "nobody is not a master that can be reached");
    // An earlier operator left an import from a node that never owned the slot. It is refused, and
    // the mark is removed.
    cluster.nodes[1].ask(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", ids[2]))?;
    let text = failure(None, &ids[1]);
    assert_eq!(text, format!("moving slot {SLOT}: neither {} nor {} owns it", ids[2], ids[1]));
    let mut operator = Operator::connect(&entry, &Access::default())?;
    assert_eq!(operator.open_slots()?, []);
    // The marks of two masters say different things about one slot.
    cluster.nodes[0].ask(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", ids[1]))?;
    cluster.nodes[2].ask(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {}", ids[0]))?;
    assert_eq!(failure(None, &ids[1]), format!("slot {SLOT} is open in more than one way"));
    Ok(())
}

#[test]
fn a_copy_that_a_lost_answer_left_behind_is_replaced() -> io::Result<()> {
    let cluster = Cluster::start(3, &slotproof(), &[], false)?;
    cluster.form(3)?;
    let (from, to) = (cluster.nodes[0].id()?, cluster.nodes[1].id()?);
    let (key, port) = (key_of(SLOT, 0), cluster.nodes[1].port);
    cluster.nodes[0].ask(&format!("SET {key} old"))?;
    cluster.nodes[1].ask(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {from}"))?;
    cluster.nodes[0].ask(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {to}"))?;
    cluster.nodes[0].ask(&format!("MIGRATE 127.0.0.1 {port} {key} 0 5000 COPY"))?;
    cluster.nodes[0].ask(&format!("SET {key} new"))?;
    // An operator that may not replace keys describes both copies, and leaves them.
    let mut operator = Operator::connect(&cluster.nodes[2].address(), &Access::default())?;
    let text = operator.resume(&mut |_, _| GO_ON).unwrap_err().to_string();
    for part in
        ["holds a string of 3 bytes (\"new\")", "holds a string of 3 bytes (\"old\")", "Nothing was replaced"]
    {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
    assert_eq!(values(&cluster.nodes[0], std::slice::from_ref(&key))?[&key].as_deref(), Some("new"));
    let moved = reshard(&cluster.nodes[2].address(), None, &to, &[], |_, _| {})?;
    assert_eq!((moved.resumed, moved.slots, moved.keys), (1, 0, 1));
    cluster.wait_settled()?;
    assert_eq!(cluster.nodes[1].ask(&format!("GET {key}"))?.text().as_deref(), Some("new"));
    Ok(())
}

#[test]
fn ranges_are_read() {
    assert_eq!(ranges("0-2,16383"), Some(vec![0, 1, 2, 16383]));
    for wrong in ["", "3-2", "16384", "1-", "a", "1,,2"] {
        assert_eq!(ranges(wrong), None, "{wrong:?}");
    }
}

#[test]
fn a_copy_that_is_equal_is_replaced_without_leave() -> io::Result<()> {
    let cluster = Cluster::start(3, &slotproof(), &[], false)?;
    cluster.form(3)?;
    let (from, to) = (cluster.nodes[0].id()?, cluster.nodes[1].id()?);
    let keys: Vec<String> = (0..3).map(|n| key_of(SLOT, n)).collect();
    for key in &keys {
        cluster.nodes[0].ask(&format!("SET {key} {key}"))?;
    }
    cluster.nodes[1].ask(&format!("CLUSTER SETSLOT {SLOT} IMPORTING {from}"))?;
    cluster.nodes[0].ask(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {to}"))?;
    let port = cluster.nodes[1].port;
    cluster.nodes[0].ask(&format!("MIGRATE 127.0.0.1 {port} {} 0 5000 COPY", keys[1]))?;
    let mut operator = Operator::connect(&cluster.nodes[2].address(), &Access::default())?;
    let mut copies = Vec::new();
    let mut told = |_: &Move, step| {
        if let MoveStep::Copies(..) = step {
            copies.push(step);
        }
        GO_ON
    };
    let moved = operator.resume(&mut told)?;
    assert_eq!((moved.resumed, moved.keys, copies), (1, 3, vec![MoveStep::Copies(1, Vec::new())]));
    let expected: BTreeMap<_, _> = keys.iter().map(|k| (k.clone(), Some(k.clone()))).collect();
    assert_eq!(values(&cluster.nodes[1], &keys)?, expected);
    Ok(())
}

/// The target of a reshard ends, and its replica does not replace it for half a minute.
#[test]
fn ctrl_c_ends_a_wait_for_a_replica() -> io::Result<()> {
    let options = ["--cluster-node-timeout", "30000", "--repl-diskless-sync-delay", "0"];
    let mut cluster = Cluster::start(4, &slotproof(), &options, false)?;
    cluster.form(3)?;
    let (entry, from, to) = (cluster.nodes[2].address(), cluster.nodes[0].id()?, cluster.nodes[1].id()?);
    cluster.nodes[3].ask(&format!("CLUSTER REPLICATE {to}"))?;
    cluster.wait("all nodes know the replica", |c| {
        c.all(|node| Ok(node.view()?.iter().any(|seen| seen.flags.contains("slave"))))
    })?;
    // The target takes no slot before its replica can confirm that.
    cluster.wait("the replica has the data", |c| {
        Ok(c.nodes[3].ask("INFO replication")?.text().is_some_and(|it| it.contains("master_link_status:up")))
    })?;
    let words = ["cluster", "--verbose", "reshard", &entry, "--from", &from, "--to", &to, "--slots", "5000"];
    let mut command = Command::new(tool());
    command.args(words).args(["--yes", "--no-plan", "--migration", "key-by-key"]).stdin(Stdio::null());
    let mut child = Process(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?);
    let mut lines = BufReader::new(child.0.stdout.take().expect("piped")).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.starts_with("Moving slot")), "a slot is done");
    let target = cluster.nodes[1].address();
    cluster.nodes[1].kill();
    assert!(lines.any(|line| line.contains("Waiting until its replica has replaced it")), "it waits");
    signal(child.0.id(), "INT")?;
    let mut said = String::new();
    child.0.stderr.take().expect("piped").read_to_string(&mut said)?;
    assert_eq!(child.0.wait()?.code(), Some(130), "{said}");
    assert!(said.contains(&format!("not done, and {target} does not answer")), "{said}");
    Ok(())
}
