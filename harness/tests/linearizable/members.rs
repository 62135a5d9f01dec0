//! Who is a member after restarts, lost hosts and partial partitions.

use std::io;

use slotproof::lab::torture::linearizable::{SHARDS, Traffic, first_slot};
use slotproof_model::views::Mistake;

use super::*;

fn serves_all(rig: &Rig, value: &str) -> io::Result<()> {
    (0..SHARDS).try_for_each(|shard| insist(rig, &["SET", &tag_of(first_slot(shard)), value]).map(drop))
}

#[test]
#[ignore = "slow"]
fn six_nodes_survive_each_kind_of_host_and_all_replicas() -> io::Result<()> {
    let mut rig = start()?;
    // Each node is given by its shard, and by its place there.
    for lost in [&[(0, 0), (1, 0)][..], &[(2, 0), (0, 1)], &[(1, 1), (2, 1)], &[(0, 1), (1, 1), (2, 1)]] {
        let node = |(shard, place): &(usize, usize)| Ok(rig.shard_of(first_slot(*shard), 0)?[*place]);
        let nodes = lost.iter().map(node).collect::<io::Result<Vec<_>>>()?;
        nodes.iter().for_each(|at| rig.process(*at).kill());
        serves_all(&rig, "lost")?;
        nodes.iter().try_for_each(|at| rig.process(*at).restart())?;
        rig.wait_ready()?;
        wait_for("each shard is whole", || {
            Ok((0..SHARDS).all(|it| rig.shard_of(first_slot(it), 0).is_ok_and(|it| it.len() == 2)))
        })?;
        rig.wait_ready()?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn the_masters_alone_are_a_quorum_and_drop_dead_voters() -> io::Result<()> {
    let mut rig = Rig::start(tool(), Shape { replicas: 2, node_timeout_ms: 4000, ..Shape::default() })?;
    (0..SHARDS).try_for_each(|at| shows(&rig, at, "view_votes", "2,2,2,1,1,1,1,1,1"))?;
    (4..9).for_each(|at| rig.process(at).kill());
    serves_all(&rig, "lost")?;
    shows(&rig, 0, "view_votes", "1,1,1,1")?;
    crate::support::done(&["failover", &rig.node(3).address()])?;
    rig.process(3).kill();
    serves_all(&rig, "lost again")
}

#[test]
#[ignore = "slow"]
fn a_shutdown_promotes_no_replica_that_forbids_it() -> io::Result<()> {
    let mut rig = start_patient()?;
    rig.node(0).ask(&format!("SET {} 1", key()))?;
    rig.node(3).ask("CONFIG SET cluster-replica-no-failover yes")?;
    wait_for("the master knows", || {
        Ok(rig.node(0).view()?.iter().any(|it| it.flags.contains("nofailover")))
    })?;
    rig.process(0).terminate()?;
    rig.process(0).restart()?;
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"));
    has_members(&rig, &[0, 3])?;
    assert!(!rig.node(0).log()?.contains("auto failover"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_master_that_only_its_replica_reaches_is_replaced() -> io::Result<()> {
    let rig = start()?;
    rig.network.block(&[0], &[1, 2, 4, 5]);
    rig.network.block(&[1, 2, 4, 5], &[0]);
    has_members(&rig, &[3])?;
    insist(&rig, &["SET", &key(), "1"]).map(drop)
}

/// Each round of a flapping shard takes two views, and less than two node timeouts.
#[test]
#[ignore = "long: 10 s"]
fn a_partial_partition_does_not_make_views_flap() -> io::Result<()> {
    for (traffic, from, to) in
        [(Traffic::Bus, 0, 3), (Traffic::Bus, 3, 0), (Traffic::Data, 0, 3), (Traffic::Data, 3, 0)]
    {
        let rig = start()?;
        let number = |at: usize| rig.node(at).info("cluster_view").map(|it| it.parse::<u64>().unwrap());
        let first = number(0)?;
        rig.network.block_only(traffic, &[from], &[to]);
        let uptime = || {
            Ok::<_, io::Error>(rig.node(1).ask("TIME")?).map(|it| match it {
                Value::Array(parts) => parts[0].text().unwrap().parse::<u64>().unwrap(),
                other => panic!("{other:?}"),
            })
        };
        let end = uptime()? + 12;
        wait_for("the partition has lasted", || {
            Ok(insist(&rig, &["SET", &key(), "1"]).is_ok() && uptime()? >= end)
        })?;
        assert!(
            number(0)?.max(number(3)?) <= first + 3,
            "{traffic:?} from {from}: {}",
            rig.explain(io::Error::other(""))
        );
        rig.network.heal(true);
        rig.wait_ready()?;
    }
    Ok(())
}

/// Returns the master after the first one has crashed and started at once.
fn master_after_restart(mistake: Option<Mistake>) -> io::Result<usize> {
    let mut rig = Rig::start(tool(), Shape { mistake, node_timeout_ms: 10_000, ..Shape::default() })?;
    rig.node(0).ask(&format!("SET {} 1", key()))?;
    rig.process(0).restart()?;
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"));
    rig.wait_ready()?;
    Ok(rig.shard_of(0, 1)?[0])
}

/// It would else drop its replica for a dump, and its next crash would stop the shard.
#[test]
#[ignore = "slow"]
fn a_restarted_master_gives_way_to_its_replica() -> io::Result<()> {
    assert_eq!(
        (master_after_restart(None)?, master_after_restart(Some(Mistake::RestartedMasterStays))?),
        (3, 0)
    );
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_master_that_cannot_write_its_file_gives_way() -> io::Result<()> {
    let rig = start()?;
    rig.node(0).fill_disk()?;
    insist(&rig, &["SET", &key(), "1"])?;
    has_members(&rig, &[3])?;
    wait_for("the former master redirects", || {
        Ok(error_of(&rig, 0, &format!("GET {}", key())).contains("MOVED"))
    })?;
    rig.node(0).free_disk()?;
    rig.wait_ready()
}

#[test]
#[ignore = "slow"]
fn the_last_member_does_not_leave_and_a_replica_with_a_quorum_does() -> io::Result<()> {
    let mut rig = start()?;
    let replicate = format!("CLUSTER REPLICATE {}", rig.network.name(1));
    rig.node(0).ask(&format!("SET {} 1", key()))?;
    rig.network.isolate(&[3]);
    rig.process(0).kill();
    for line in [&replicate, "CLUSTER RESET"] {
        assert!(error_of(&rig, 3, line).contains("may have the last copy"));
    }
    rig.network.heal(true);
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"));
    rig.node(5).ask(&replicate)?;
    has_members(&rig, &[2])?;
    has_members(&rig, &[1, 4, 5])
}

/// The last nodes are members of their shard when most of its voters have gone.
#[test]
#[ignore = "slow"]
fn all_nodes_can_be_reset_one_by_one() -> io::Result<()> {
    for way in ["HARD", "SOFT"] {
        let rig = start()?;
        insist(&rig, &["SET", &key(), "1"])?;
        rig.node(4).ask("CONFIG SET cluster-replica-no-failover yes")?;
        for at in [1, 4, 2, 5, 3, 0] {
            // A replica refuses this.
            let _ = rig.node(at).ask("FLUSHALL");
            rig.node(at).ask(&format!("CLUSTER RESET {way}"))?;
            assert_eq!(rig.node(at).info("cluster_known_nodes")?, "1");
        }
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_stopped_master_runs_what_uses_no_data_and_says_why_it_does_not_flush() -> io::Result<()> {
    let mut rig = start()?;
    insist(&rig, &["SET", &key(), "1"])?;
    rig.network.isolate(&[0]);
    rig.process(3).kill();
    shows(&rig, 0, "view_stop", "no-quorum")?;
    rig.node(0).ask("DEBUG SLEEP 0")?;
    for line in ["DEBUG DIGEST", "FLUSHALL"] {
        assert!(error_of(&rig, 0, line).contains("CLUSTERDOWN This shard has stopped"), "{line}");
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_spare_replica_leaves_its_view_for_a_master_without_replicas() -> io::Result<()> {
    let mut rig = start()?;
    rig.node(0).ask(&format!("SET {} 1", key()))?;
    rig.node(5).ask(&format!("CLUSTER REPLICATE {}", rig.network.name(1)))?;
    has_members(&rig, &[1, 4, 5])?;
    rig.process(3).kill();
    let has = |master: usize, replica: usize| {
        Ok::<_, io::Error>(
            rig.node(master).info("cluster_view_members")?.contains(&rig.network.name(replica)),
        )
    };
    let has_moved = |spare| Ok::<_, io::Error>(!has(1, spare)? && (has(0, spare)? || has(2, spare)?));
    wait_for("one replica has moved", || Ok(has_moved(4)? != has_moved(5)?)).map_err(|e| rig.explain(e))?;
    assert!(has(1, 4)? || has(1, 5)?);
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"));
    Ok(())
}
