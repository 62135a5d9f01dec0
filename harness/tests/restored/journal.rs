//! Tests of `fix` beside a master that has lost the journal of an import.

use std::io;

use super::{MOVED, all_have, created_with, logs, replica_of_first, wait_for_replica};
use crate::support::{done, key_of, operate, slotproof};
use slotproof::lab::cluster::{Cluster, Node};

/// Moves the slots with keys to the second master and back. The first one has them only in a journal then.
fn after_import(nodes: usize) -> io::Result<Cluster> {
    let options = ["--cluster-node-timeout", "60000", "--save", "3600 1"];
    let cluster = created_with(&options, &vec![slotproof(); nodes])?;
    // With so many keys that stay, the import begins no save.
    let keys = String::from_iter((0..2000).map(|n| format!(" {} v", key_of(1000, n))));
    cluster.nodes[0].ask(&format!("MSET{keys}"))?;
    for replica in 3..nodes {
        wait_for_replica(&cluster, replica)?;
    }
    // The tool would let the target save a snapshot.
    for (from, to) in [(0, 1), (1, 0)] {
        cluster.nodes.iter().try_for_each(|node| node.ask("SAVE").map(drop))?;
        let (last, target) = (2 * MOVED - 1, cluster.nodes[to].id()?);
        cluster.nodes[from].ask(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE 0 {last} NODE {target}"))?;
        cluster.wait("the slots have moved", |c| {
            let is_settled = |node: &Node| Ok(info(node, "cluster")?.contains("handover_open_records:0"));
            Ok(c.nodes[to].ask(&format!("GET {}", key_of(0, 0))).is_ok() && c.all(is_settled)?)
        })?;
    }
    Ok(cluster)
}

fn info(node: &Node, section: &str) -> io::Result<String> {
    Ok(node.ask(&format!("INFO {section}"))?.text().unwrap_or_default())
}

fn lose_journal(node: &mut Node) -> io::Result<()> {
    node.kill();
    let paths =
        std::fs::read_dir(&node.dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    let journal = paths.iter().find(|path| path.to_string_lossy().contains("dump.rdb.import-"));
    std::fs::remove_file(journal.ok_or_else(|| io::Error::other("the node has no journal"))?)
}

fn start_first(cluster: &mut Cluster) -> io::Result<()> {
    cluster.nodes[0].restart()?;
    logs(cluster, 0, "(slots 0-99) is missing")
}

#[test]
#[ignore = "slow"]
fn fix_names_the_slots_that_have_lost_their_keys() -> io::Result<()> {
    let mut cluster = after_import(3)?;
    lose_journal(&mut cluster.nodes[0])?;
    start_first(&mut cluster)?;
    let fix = ["fix", &cluster.nodes[1].address(), "--yes", "--accept-old-files"];
    crate::support::refused(&fix[..3], "add --accept-old-files");
    let out = operate(&fix, "")?;
    assert!(out.status.code() == Some(3) && out.stderr.contains("(slots 0-99)"), "{}", out.text());
    logs(&cluster, 0, "I join the cluster without the keys")?;
    cluster.wait("a snapshot has the loss", |c| {
        let info = info(&c.nodes[0], "persistence")?;
        Ok(!info.contains("rdb_saves:0") && info.contains("rdb_bgsave_in_progress:0"))
    })?;
    cluster.nodes[0].kill();
    cluster.nodes[0].restart()?;
    cluster.wait_settled()
}

#[test]
#[ignore = "slow"]
fn fix_spares_a_crashed_replica_that_has_the_journal() -> io::Result<()> {
    let mut cluster = after_import(6)?;
    let replica = replica_of_first(&cluster)?;
    cluster.nodes[replica].kill();
    lose_journal(&mut cluster.nodes[0])?;
    cluster.nodes[replica].restart()?;
    start_first(&mut cluster)?;
    let (entry, replica) = (cluster.nodes[1].address(), cluster.nodes[replica].address());
    let out = operate(&["fix", &entry, "--yes"], "")?;
    let advice = format!("slotproof cluster failover {replica} --takeover");
    assert!(out.status.code() == Some(1) && out.stderr.contains(&advice), "{}", out.text());
    let out = operate(&["failover", &replica, "--takeover"], "")?;
    assert!(matches!(out.status.code(), Some(0 | 3)), "{}", out.text());
    wait_for_replica(&cluster, 0)?;
    cluster.wait_settled()?;
    all_have(&cluster, "old")
}

#[test]
#[ignore = "slow"]
fn a_replica_without_its_journal_is_not_promoted_before_it_has_copied_its_master() -> io::Result<()> {
    let mut cluster = after_import(6)?;
    let replica = replica_of_first(&cluster)?;
    lose_journal(&mut cluster.nodes[replica])?;
    cluster.nodes[0].kill();
    cluster.nodes[replica].restart()?;
    logs(&cluster, replica, "I am not promoted")?;
    let refusal = cluster.nodes[replica].ask("CLUSTER FAILOVER TAKEOVER").unwrap_err().to_string();
    assert!(refusal.contains("missing journal"), "{refusal}");
    cluster.nodes[0].restart()?;
    wait_for_replica(&cluster, replica)?;
    done(&["failover", &cluster.nodes[replica].address()])?;
    all_have(&cluster, "old")
}
