//! Tests `slotproof cluster reshard` on nodes that have only snapshots, with the default save points.

use std::io;

use slotproof::admin::resp::Value;
use slotproof::lab::cluster::{Cluster, Node, wait_for};
use slotproof::lab::history;
use slotproof::lab::load::{Load, Plan};

use super::{masters, moving};
use crate::support::{done, ours, says, slotproof};

/// The launcher of the tests turns snapshots off, so the default of `save` is given again.
const OPTIONS: [&str; 6] =
    ["--save", "3600 1 300 100 60 10000", "--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes"];

#[test]
fn a_reshard_under_load_keeps_all_data_at_masters_and_replicas() -> io::Result<()> {
    let cluster = Cluster::start(5, &slotproof(), &OPTIONS, false)?;
    cluster.form(3)?;
    let shards = [0, 1].map(|n| (&cluster.nodes[n], &cluster.nodes[n + 3]));
    for (master, replica) in shards {
        replica.ask(&format!("CLUSTER REPLICATE {}", master.id()?))?;
    }
    cluster.wait("the replicas are known and in sync", |c| {
        c.all(|n| {
            let is_linked =
                n.ask("INFO replication")?.text().is_some_and(|it| !it.contains("link_status:down"));
            Ok(is_linked && n.view()?.iter().filter(|seen| seen.flags.contains("slave")).count() == 2)
        })
    })?;
    let (nodes, seed): (Vec<String>, _) = (cluster.nodes.iter().map(Node::address).collect(), 7);
    let plan = Plan { keys: 3000, clients: 2, value_bytes: 50, hot: Vec::new(), confirm_one_of: 0, seed };
    let load = Load::new(plan, nodes.clone());
    let (mut operations, running) = (load.fill()?.operations, load.start()?);
    for (from, to) in [(&nodes[0], &nodes[1]), (&nodes[1], &nodes[0])] {
        let out = done(&["reshard", from, "--from", from, "--to", to, "--slots", "3000", "--yes"])?;
        says(
            &out,
            &["[OK] SAFE against one crash", "\nProved of", &format!("{to} owns the 3000 slots [0-2999]")],
        );
        assert!(!out.stdout.contains("Moving slot "), "{}", out.text());
        cluster.wait("all records are closed", |c| {
            c.all(|n| Ok(n.ask("INFO cluster")?.text().is_some_and(|it| it.contains("open_records:0"))))
        })?;
        let before = running.operations();
        wait_for("clients use the new owner", || Ok(running.operations() > before + 200))?;
    }
    let record = running.finish()?;
    assert!(
        record.refused == 0 && record.detours.moved > 0 && record.detours.asked == 0,
        "{:?}",
        record.refusal
    );
    operations.extend(record.operations.into_iter().chain(load.read_all()?.operations));
    assert_eq!(history::check(operations, &history::Failovers::default()).violations, [], "seed {seed}");
    for (master, replica) in shards {
        wait_for("the replica has equal data", || {
            Ok(master.ask("DEBUG DIGEST")? == replica.ask("DEBUG DIGEST")?)
        })?;
    }
    done(&["check", &nodes[0], "--search-multiple-owners"]).map(drop)
}

#[test]
fn a_target_that_crashes_before_its_next_snapshot_has_the_moved_keys() -> io::Result<()> {
    let (mut cluster, from, to) = masters(&ours())?;
    for n in 2..60 {
        cluster.nodes[0].ask(&format!("SET {{{}}}{n} value", super::key_of(n % 2, 0)))?;
    }
    let target = &mut cluster.nodes[1];
    target.connect()?.ask(&["CONFIG", "SET", "save", "3600 1", "rdb-key-save-delay", "600000000"])?;
    target.ask("ACL SETUSER default -bgsave")?;
    crate::support::in_doubt(&moving(&from, &to, &[]), "has no snapshot with its new keys")?;
    target.kill();
    target.restart()?;
    wait_for("the target has its keys", || Ok(target.ask("DBSIZE").is_ok_and(|keys| keys == Value::Int(60))))
}
