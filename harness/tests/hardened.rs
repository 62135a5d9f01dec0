//! Tests of real nodes under `Rules::hardened()`, alone and together with nodes under the rules of
//! redis 7.0. Slots move again before gossip has spread the last move. They must stay where the
//! operator moved them, with their keys, and the nodes must do what the model does.

use std::io;

use crate::support::{key_of, slotproof, tool};
use slotproof::admin::resp::{Value, info_field};
use slotproof::lab::cluster::{Cluster, Node, Program};
use slotproof::lab::conform::{Report, conform};
use slotproof::lab::gate::{Passage, gates_before};
use slotproof_model::Rules;

const SLOT: u16 = 77;
const OTHER: u16 = 6000;
const KEYS: usize = 20;

/// Moves a slot with its keys to another node. `told` is the number of nodes that get the final
/// SETSLOT NODE, in the recommended order.
fn move_slot(
    cluster: &Cluster,
    ids: &[String],
    slot: u16,
    (from, to): (usize, usize),
    told: usize,
) -> io::Result<()> {
    let (source, target) = (&cluster.nodes[from], &cluster.nodes[to]);
    target.ask(&format!("CLUSTER SETSLOT {slot} IMPORTING {}", ids[from]))?;
    source.ask(&format!("CLUSTER SETSLOT {slot} MIGRATING {}", ids[to]))?;
    let (port, keys) = (target.port.to_string(), (0..KEYS).map(|n| key(slot, n)).collect::<Vec<_>>());
    let words = ["MIGRATE", "127.0.0.1", &port, "", "0", "5000", "KEYS"];
    let words: Vec<&str> = words.into_iter().chain(keys.iter().map(String::as_str)).collect();
    source.connect()?.ask(&words)?;
    for node in [target, source, &cluster.nodes[3 - from - to]].into_iter().take(told) {
        node.ask(&format!("CLUSTER SETSLOT {slot} NODE {}", ids[to]))?;
    }
    Ok(())
}

fn fill(cluster: &Cluster) -> io::Result<Vec<String>> {
    cluster.form(3)?;
    for (slot, home) in [(SLOT, 0), (OTHER, 1)] {
        for n in 0..KEYS {
            cluster.nodes[home].ask(&format!("SET {} v{n}", key(slot, n)))?;
        }
    }
    cluster.nodes.iter().map(Node::id).collect()
}

/// Stops the nodes and replays their traces.
pub(crate) fn replayed(mut cluster: Cluster) -> io::Result<Report> {
    for node in &mut cluster.nodes {
        assert!(node.terminate()?.success());
    }
    conform(&cluster.traces()?).map_err(|d| io::Error::other(d.to_string()))
}

fn key(slot: u16, n: usize) -> String {
    format!("{{{}}}:{n}", key_of(slot, 0))
}

/// Checks that all nodes agree on the owners of these slots, and that the owners have the keys.
fn at_home(cluster: &Cluster, homes: [(u16, usize); 2]) -> io::Result<()> {
    cluster.wait_settled()?;
    for (slot, home) in homes {
        for n in 0..KEYS {
            let found = cluster.nodes[home].ask(&format!("GET {}", key(slot, n)))?;
            assert_eq!(found.text(), Some(format!("v{n}")), "key {n} of slot {slot} at node {home}");
        }
    }
    Ok(())
}

fn started(program: &Program, rules: Option<&str>) -> io::Result<Cluster> {
    let mut options = vec!["--cluster-node-timeout", "5000"];
    options.extend(rules.iter().flat_map(|name| ["--cluster-rules", name]));
    Cluster::start(3, program, &options, rules.is_some())
}

/// A hardened node that takes slots without asking for epochs, so that a test can hold its bus meanwhile.
fn without_asking() -> Program {
    let rules = Rules { new_owners_ask_epochs: false, ..Rules::hardened() };
    let variant = serde_json::json!({ "rules": rules, "mutation": null });
    Program::Slotproof(tool().into(), vec!["variant-node".into(), variant.to_string()])
}

/// The first node takes the epoch 4 unheard. It has no part in the move, but could be an earlier owner.
#[test]
fn a_new_owner_waits_for_the_epoch_of_each_master() -> io::Result<()> {
    for is_transaction in [false, true] {
        let mut cluster = Cluster::start(3, &slotproof(), &["--cluster-node-timeout", "60000"], false)?;
        let ids = fill(&cluster)?;
        let gates = gates_before(&mut cluster)?;
        gates.iter().for_each(|gate| gate.set(Passage::Held));
        cluster.nodes[0].ask("CLUSTER BUMPEPOCH")?;
        move_slot(&cluster, &ids, OTHER, (1, 2), 0)?;
        let mut operator = cluster.nodes[2].connect()?;
        let take = ["CLUSTER", "SETSLOT", &OTHER.to_string(), "NODE", &ids[2]];
        let requests: &[&[&str]] = if is_transaction { &[&["MULTI"], &take, &["EXEC"]] } else { &[&take] };
        requests.iter().for_each(|words| operator.push(words));
        operator.flush()?;
        cluster.wait("the command waits", |c| {
            let clients = c.nodes[2].ask("INFO clients")?.text().unwrap_or_default();
            Ok(info_field(&clients, "blocked_clients") == Some("1"))
        })?;
        gates.iter().for_each(|gate| gate.set(Passage::Open));
        operator.read_all(requests.len())?.into_iter().try_for_each(|reply| reply.ok().map(drop))?;
        assert_eq!(cluster.nodes[2].info("cluster_my_epoch")?, "5");
        cluster.nodes[1].ask(&format!("CLUSTER SETSLOT {OTHER} NODE {}", ids[2]))?;
        at_home(&cluster, [(SLOT, 0), (OTHER, 2)])?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_new_owner_does_not_wait_for_a_master_that_has_failed() -> io::Result<()> {
    let mut cluster = Cluster::start(3, &slotproof(), &["--cluster-node-timeout", "1000"], false)?;
    let ids = fill(&cluster)?;
    move_slot(&cluster, &ids, OTHER, (1, 2), 0)?;
    cluster.nodes[0].kill();
    cluster.nodes[2].ask(&format!("CLUSTER SETSLOT {OTHER} NODE {}", ids[2]))?;
    cluster.wait("the source knows the new owner", |c| Ok(c.nodes[1].owners()? == c.nodes[2].owners()?))
}

#[test]
#[ignore = "slow"]
fn slots_go_on_at_once_between_hardened_nodes() -> io::Result<()> {
    let cluster = started(&slotproof(), Some("hardened"))?;
    let shown = cluster.nodes[0].ask("CONFIG GET cluster-rules")?;
    assert_eq!(shown, Value::Array(["cluster-rules", "hardened"].map(|s| Value::Bulk(s.into())).to_vec()));
    let ids = fill(&cluster)?;
    // Moves a slot back and forth. Then both slots move around in a ring, one directly after the
    // other.
    for _ in 0..5 {
        for way in [(0, 1), (1, 0)] {
            move_slot(&cluster, &ids, SLOT, way, 3)?;
        }
    }
    at_home(&cluster, [(SLOT, 0), (OTHER, 1)])?;
    for turn in 0..6 {
        let (first, second) = (turn % 3, (turn + 1) % 3);
        move_slot(&cluster, &ids, SLOT, (first, second), 3)?;
        move_slot(&cluster, &ids, OTHER, (second, (turn + 2) % 3), 3)?;
    }
    at_home(&cluster, [(SLOT, 0), (OTHER, 1)])?;
    assert_eq!(replayed(cluster)?.violations, Vec::<String>::new());
    Ok(())
}

/// Runs the world `migration-ring` with real nodes. The messages of the nodes on the bus are
/// delayed. So the second node gives a slot to the third one at an epoch that the third has not
/// learned yet. Returns the number of keys that the third node has in the end, and the result of
/// the replay if `rules` are given.
fn ring(program: &Program, rules: Option<&str>) -> io::Result<(i64, Option<Report>)> {
    let mut cluster = started(program, rules)?;
    let ids = fill(&cluster)?;
    let gates = gates_before(&mut cluster)?;
    gates.iter().for_each(|gate| gate.set(Passage::Held));
    move_slot(&cluster, &ids, SLOT, (0, 1), 2)?;
    move_slot(&cluster, &ids, OTHER, (1, 2), 1)?;
    gates.iter().for_each(|gate| gate.set(Passage::Open));
    cluster.wait("the third has heard of the epoch of the second, which is 4", |c| {
        Ok(c.nodes[2].view()?.iter().any(|n| n.id == ids[1] && n.epoch == 4))
    })?;
    cluster.nodes[1].ask(&format!("CLUSTER SETSLOT {OTHER} NODE {}", ids[2]))?;
    let Value::Int(keys) = cluster.nodes[2].ask(&format!("CLUSTER COUNTKEYSINSLOT {OTHER}"))? else {
        panic!("no number")
    };
    if keys > 0 {
        at_home(&cluster, [(SLOT, 1), (OTHER, 2)])?;
    }
    Ok((keys, rules.map(|_| replayed(cluster)).transpose()?))
}

#[test]
#[ignore = "slow"]
fn a_hardened_target_outbids_its_source_and_another_loses_the_keys() -> io::Result<()> {
    let (keys, report) = ring(&without_asking(), Some("hardened"))?;
    assert_eq!(keys, KEYS as i64);
    let report = report.expect("there are rules");
    assert_eq!(report.violations, Vec::<String>::new());
    assert_eq!(report.coverage.0.get("ownership: a source was outbid"), Some(&1));
    let (keys, report) = ring(&slotproof(), Some("redis_7_0"))?;
    assert_eq!(keys, 0, "the hazard is there by the rules of redis");
    let violated = report.expect("there are rules").violations;
    assert!(
        violated.iter().any(|v| v.contains("(S10) is violated: 20 keys of slot 6000 are deleted")),
        "{violated:?}"
    );
    Ok(())
}

/// A slot moves away and back, and is opened again. The third node has the greatest epoch.
#[test]
#[ignore = "slow"]
fn a_slot_that_is_opened_again_survives_a_late_claim() -> io::Result<()> {
    let mut cluster = started(&without_asking(), Some("hardened"))?;
    let ids = fill(&cluster)?;
    move_slot(&cluster, &ids, SLOT, (0, 2), 3)?;
    cluster.wait_settled()?;
    let gates = gates_before(&mut cluster)?;
    gates.iter().for_each(|gate| gate.set(Passage::Held));
    move_slot(&cluster, &ids, SLOT, (2, 1), 2)?;
    move_slot(&cluster, &ids, SLOT, (1, 2), 2)?;
    cluster.nodes[2].ask(&format!("CLUSTER SETSLOT {SLOT} MIGRATING {}", ids[1]))?;
    gates.iter().for_each(|gate| gate.set(Passage::Open));
    cluster.wait("the third has outbid the epoch 4 of the second", |c| {
        Ok(c.nodes[2].view()?.iter().any(|n| n.id == ids[2] && n.epoch == 5))
    })?;
    cluster.nodes[2].ask(&format!("CLUSTER SETSLOT {SLOT} STABLE"))?;
    at_home(&cluster, [(SLOT, 2), (OTHER, 1)])?;
    assert_eq!(replayed(cluster)?.violations, Vec::<String>::new());
    Ok(())
}

/// A node does not remember an import forever. A target that was paused, while its slot was given
/// back to the source, loses the slot.
#[test]
#[ignore = "slow"]
fn a_target_that_slept_takes_nothing_back() -> io::Result<()> {
    let cluster = Cluster::start(
        3,
        &slotproof(),
        &["--cluster-node-timeout", "1000", "--cluster-rules", "hardened"],
        true,
    )?;
    let ids = fill(&cluster)?;
    move_slot(&cluster, &ids, OTHER, (1, 2), 3)?;
    at_home(&cluster, [(SLOT, 0), (OTHER, 2)])?;
    cluster.nodes[2].pause()?;
    let taken = slotproof::lab::cluster::wait_for("it is FAIL for both", || {
        cluster.nodes[..2].iter().try_fold(true, |all, n| {
            let seen = n.view()?.into_iter().find(|s| s.id == ids[2]);
            Ok(all && seen.is_some_and(|s| s.flags.split(',').any(|f| f == "fail")))
        })
    })
    .and_then(|()| {
        cluster.nodes[1].ask(&format!("CLUSTER SETSLOT {OTHER} NODE {}", ids[1]))?;
        cluster.nodes[1].ask("CLUSTER BUMPEPOCH")?;
        cluster.nodes[0].ask(&format!("CLUSTER SETSLOT {OTHER} NODE {}", ids[1]))
    });
    cluster.nodes[2].resume()?;
    taken?;
    cluster.wait_settled()?;
    for other in [0, 2] {
        let moved = cluster.nodes[other].ask(&format!("GET {}", key(OTHER, 0))).unwrap_err().to_string();
        assert_eq!(moved, format!("MOVED {OTHER} {}", cluster.nodes[1].address()));
    }
    Ok(())
}

#[test]
#[ignore = "needs redis-server 7.0"]
fn a_target_of_redis_loses_the_keys() -> io::Result<()> {
    assert_eq!(ring(&Program::Redis, None)?.0, 0);
    Ok(())
}
