//! A cluster in which the source and the target have a replica, and all nodes have data files.

use std::io;

use crate::admin::resp::info_field;
use crate::lab::cluster::{Cluster, Node, Program};

/// The positions of the source and of the target, each with that of its replica.
const SHARDS: [(usize, usize); 2] = [(0, 3), (1, 4)];

/// Starts the cluster, and waits until all nodes know both replicas.
pub(super) fn start(program: &Program, [option, value]: [&str; 2]) -> io::Result<Cluster> {
    let cluster = Cluster::start(5, program, &[option, value, "--repl-diskless-sync-delay", "0"], false)?;
    cluster.form(3)?;
    for (master, replica) in SHARDS {
        cluster.nodes[replica].ask(&format!("CLUSTER REPLICATE {}", cluster.nodes[master].id()?))?;
    }
    let knows =
        |node: &Node| Ok(node.view()?.iter().filter(|seen| seen.master != "-").count() == SHARDS.len());
    cluster.wait("all nodes know the replicas", |c| c.all(knows))?;
    wait_until_idle(&cluster)?;
    Ok(cluster)
}

/// Waits until each replica has as many keys as its master, and no node rewrites its file.
pub(super) fn wait_until_idle(cluster: &Cluster) -> io::Result<()> {
    let is_idle = |node: &Node| {
        let info = node.ask("INFO")?.text().unwrap_or_default();
        let busy = [
            ("aof_rewrite_in_progress", "1"),
            ("rdb_bgsave_in_progress", "1"),
            ("aof_rewrite_scheduled", "1"),
            ("master_link_status", "down"),
        ];
        Ok(busy.iter().all(|(name, value)| info_field(&info, name) != Some(value)))
    };
    cluster.wait("the replicas have all keys, and no file is rewritten", |c| {
        for (master, replica) in SHARDS {
            if c.nodes[master].ask("DBSIZE")? != c.nodes[replica].ask("DBSIZE")? {
                return Ok(false);
            }
        }
        c.all(is_idle)
    })
}
