//! Checks that the nodes clear up after their jobs, without an operator.

use std::collections::BTreeMap;
use std::io;

use slotproof_model::key_slot;

use super::moves::slots_of;
use crate::admin::resp::Value;
use crate::lab::cluster::{Cluster, Node, wait_for};
use crate::lab::torture::repair::{healed, masters_and_replicas};

/// Waits until the cluster is up, and each master has this number of replicas. Returns the nodes of each
/// shard.
pub(super) fn shards_are_whole(cluster: &Cluster, replicas: usize) -> io::Result<Vec<Vec<u16>>> {
    healed(cluster)?;
    let mut shards = Vec::new();
    wait_for("each shard has all its replicas", || {
        shards = masters_and_replicas(cluster)?;
        let whole = shards.iter().filter(|(_, of)| of.len() == replicas).count();
        Ok(whole * (1 + replicas) == cluster.nodes.len())
    })?;
    let nodes =
        |(master, of): (usize, Vec<usize>)| [master].into_iter().chain(of).map(|at| at as u16).collect();
    Ok(shards.into_iter().map(nodes).collect())
}

/// Waits until no node has a job that has not ended, or a record of a hand-over in its nodes.conf.
pub(super) fn no_job_is_open(cluster: &Cluster) -> io::Result<()> {
    let has_no_record = |node: &Node| {
        let conf = std::fs::read_to_string(node.dir.join("nodes.conf"))?;
        if let Some((_, records)) = conf.split_once(" handovers ") {
            return Err(io::Error::other(format!("{} has the records {records}", node.address())));
        }
        Ok(true)
    };
    let has_no_job = |node: &Node| {
        for job in list(node.ask("CLUSTER GETSLOTMIGRATIONS")?) {
            let fields: Vec<String> = list(job).iter().map(|it| it.text().unwrap_or_default()).collect();
            let state = fields.chunks(2).find(|pair| pair[0] == "state").and_then(|pair| pair.get(1));
            if !state.is_some_and(|state| ["success", "failed", "cancelled"].contains(&state.as_str())) {
                return Err(io::Error::other(format!("{} has the job {}", node.address(), fields.join(" "))));
            }
        }
        Ok(true)
    };
    wait_for("every job has ended, and its records are forgotten", || {
        cluster.all(has_no_job)?;
        cluster.live().try_for_each(save_for_records)?;
        cluster.all(has_no_record)
    })
}

/// Begins the snapshot for which the closed records of a source or a target may wait some minutes.
fn save_for_records(node: &Node) -> io::Result<()> {
    let conf = std::fs::read_to_string(node.dir.join("nodes.conf"))?;
    if conf.contains("source/") || conf.contains("target/") {
        let info = node.ask("INFO cluster")?.text().unwrap_or_default();
        if info.contains("handover_files:snapshot") && info.contains("handover_open_records:0") {
            // A node that is saving refuses.
            node.connect()?.call(&["BGSAVE"])?;
        }
    }
    Ok(())
}

/// Waits until each node has only keys of the slots of its shard, and each replica has the keys of its
/// master. No client may write meanwhile.
pub(super) fn no_copy_stays(cluster: &Cluster) -> io::Result<()> {
    wait_for("every key is in one shard, at all of its nodes", || {
        let mut of_shard = BTreeMap::new();
        for node in &cluster.nodes {
            let wrong = |text: String| Err(io::Error::other(format!("{} {text}", node.address())));
            let view = node.view()?;
            let me = view.iter().find(|seen| seen.flags.contains("myself"));
            let master = me.and_then(|me| view.iter().find(|seen| seen.id == me.master)).or(me);
            let Some(master) = master else { return wrong("does not list itself".into()) };
            let slots = slots_of(master);
            let mut keys: Vec<String> = list(node.ask("KEYS *")?).iter().filter_map(Value::text).collect();
            keys.sort_unstable();
            let is_foreign = |key: &&String| slots.binary_search(&key_slot(key.as_bytes()).into()).is_err();
            if let Some(key) = keys.iter().find(is_foreign) {
                return wrong(format!(
                    "has {key}, whose slot {} it does not serve",
                    key_slot(key.as_bytes())
                ));
            }
            if node.ask("DBSIZE")? != Value::Int(keys.len() as i64) {
                return wrong("has keys that it does not list".into());
            }
            if of_shard.insert(master.id.clone(), keys.clone()).is_some_and(|other| other != keys) {
                return wrong("has other keys than another node of its shard".into());
            }
        }
        Ok(true)
    })
}

fn list(value: Value) -> Vec<Value> {
    if let Value::Array(items) = value { items } else { Vec::new() }
}
