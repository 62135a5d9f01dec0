//! The cluster of a round, and what its nodes show of a move.

use std::io;

use slotproof_model::SLOTS;

use super::Options;
use super::keys::MOVED_SLOTS;
use super::strike::Fault;
use crate::admin::manager::ranges;
use crate::admin::resp::{Connection, Value, info_field};
use crate::lab::cluster::{Cluster, Node, PATIENCE, Program, parse_view};
use crate::lab::torture::changes::confirm;
use crate::lab::torture::rounds::within;
use crate::lab::torture::{SHARDS, role};

/// The positions of the masters. No fault strikes the third one, and it has no replica.
pub(super) const SOURCE: usize = 0;
pub(super) const TARGET: usize = 1;
pub(super) const ENTRY: usize = 2;
const NODES: usize = 5;
/// The least duration of the snapshot of an atomic migration, so that a fault can strike within it.
const SNAPSHOT_MICROS: u32 = 100_000;

pub(super) fn replica_of(cluster: &Cluster, master: usize) -> &Node {
    &cluster.nodes[SHARDS + master]
}

/// Returns a cluster without nodes.
pub(super) fn configured(options: &Options, fault: Fault) -> io::Result<Cluster> {
    let key_delay = if fault == Fault::None { 0 } else { SNAPSHOT_MICROS / options.keys };
    let directives = [
        ["--cluster-node-timeout", &options.node_timeout.to_string()],
        ["--repl-diskless-sync-delay", "0"],
        ["--appendonly", if fault.restarts() { "yes" } else { "no" }],
        ["--rdb-key-save-delay", &key_delay.to_string()],
    ];
    Cluster::new(directives.as_flattened(), false)
}

/// Starts the nodes, and waits until both replicas can replace their masters. The seed chooses the
/// order of the config epochs.
pub(super) fn form(cluster: &mut Cluster, server: &Program, seed: u64) -> io::Result<()> {
    for at in 0..NODES {
        cluster.add(server)?;
        let node = &cluster.nodes[at];
        node.ask(&format!("CLUSTER SET-CONFIG-EPOCH {}", 1 + (seed + at as u64) % NODES as u64))?;
        if at < SHARDS {
            let [first, end] = [at, at + 1].map(|n| usize::from(SLOTS) * n / SHARDS);
            node.ask(&format!("CLUSTER ADDSLOTSRANGE {first} {}", end - 1))?;
        }
        for peer in &cluster.nodes[..at] {
            node.ask(&format!("CLUSTER MEET 127.0.0.1 {}", peer.port))?;
        }
    }
    let wait = |fact: &dyn Fn() -> io::Result<bool>| {
        within(PATIENCE, fact).then_some(()).ok_or_else(|| io::Error::other("the nodes form no cluster"))
    };
    for master in [SOURCE, TARGET] {
        let command = format!("CLUSTER REPLICATE {}", cluster.nodes[master].id()?);
        wait(&|| replica_of(cluster, master).ask(&command).map(|_| true))?;
    }
    let knows_replicas = |node: &Node| {
        let view = node.view()?;
        Ok(view.len() == NODES && view.iter().filter(|it| it.master == "-").count() == SHARDS)
    };
    wait(&|| Ok(is_settled(cluster)? && cluster.all(knows_replicas)?))?;
    // The target's stream begins with a write. The key `c` is in one of its slots.
    let mut target = cluster.nodes[TARGET].connect()?;
    target.ask(&["SET", "c", ""])?;
    target.ask(&["DEL", "c"])?;
    confirm(&mut target)
}

/// Whether all running nodes serve clients, each replica has its link, and all masters see the same
/// owners. A replica whose master is dead has no link, so a failover has ended then.
pub(super) fn is_settled(cluster: &Cluster) -> io::Result<bool> {
    let is_up = |node: &Node| Ok(node.info("cluster_state")? == "ok");
    if !cluster.all(is_up)? {
        return Ok(false);
    }
    let mut views = Vec::new();
    for node in cluster.live() {
        match role(node)? {
            (true, _) => views.push(node.owners()?),
            (false, true) => {}
            (false, false) => return Ok(false),
        }
    }
    Ok(views.iter().all(|view| *view == views[0]))
}

/// Whether no master has an open slot.
pub(super) fn is_closed(cluster: &Cluster) -> io::Result<bool> {
    cluster.all(|node| {
        let masters = node.view()?.into_iter().filter(|it| it.master == "-");
        Ok(masters.flat_map(|it| it.slots).all(|range| !range.starts_with('[')))
    })
}

/// Whether the process of a former master still answers, and is a replica.
pub(super) fn is_replaced(master: &mut Connection) -> bool {
    let info = master.ask(&["INFO", "replication"]).ok().and_then(|reply| reply.text());
    info.is_some_and(|info| info_field(&info, "role") == Some("slave"))
}

/// Returns the number of keys that a master stores. During an atomic migration Valkey hides keys
/// from INFO, and Redis hides them from COUNTKEYSINSLOT.
pub(super) fn stored_keys(master: &mut Connection) -> io::Result<u64> {
    (0..MOVED_SLOTS).for_each(|slot| master.push(&["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()]));
    master.push(&["INFO", "keyspace"]);
    master.flush()?;
    let count = |reply: &Value| if let Value::Int(keys) = reply { keys.unsigned_abs() } else { 0 };
    let in_slots: u64 = master.read_all(MOVED_SLOTS.into())?.iter().map(count).sum();
    let info = master.read()?.text().unwrap_or_default();
    let in_all = info_field(&info, "db0").and_then(|db| db.split(['=', ',']).nth(1)?.parse().ok());
    Ok(in_slots.max(in_all.unwrap_or(0)))
}

/// Returns how many of the moving slots the target claims.
pub(super) fn claimed_slots(target: &mut Connection) -> io::Result<u64> {
    let view = parse_view(&target.ask(&["CLUSTER", "NODES"])?.text().unwrap_or_default())?;
    let own = view.iter().filter(|it| it.flags.contains("myself")).flat_map(|it| &it.slots);
    let first = |range: &str| range.split('-').next()?.parse::<u16>().ok();
    let moved = own.filter(|range| first(range).is_some_and(|slot| slot < MOVED_SLOTS));
    Ok(moved.filter_map(|range| ranges(range)).flatten().count() as u64)
}
