//! What members keep through restarts: with cut files, with a master that syncs, and without files.

use std::io;

use slotproof::lab::torture::linearizable::Traffic;

use super::*;

fn start_with(options: &'static [&'static str]) -> io::Result<Rig> {
    Rig::start(tool(), Shape { options, ..Shape::default() })
}

fn restart(rig: &mut Rig, nodes: &[usize]) -> io::Result<()> {
    nodes.iter().for_each(|at| rig.process(*at).kill());
    nodes.iter().try_for_each(|at| rig.process(*at).restart())
}

/// Counts to 2, and kills both members. The file of one keeps only `rest` bytes of the second write, and the
/// boot id stays. Returns what the shard answers then.
fn value_after_cut(cut: usize, rest: u64) -> io::Result<Value> {
    let mut rig = Rig::start(tool(), Shape { node_timeout_ms: 10_000, ..Shape::default() })?;
    rig.node(0).ask(&format!("INCR {}", key()))?;
    let kept = rig.written(cut)?;
    // No heartbeat may tell a peer how far the files go.
    rig.network.block_only(Traffic::Bus, &[0, 3], &[0, 1, 2, 3, 4, 5]);
    rig.network.block_only(Traffic::Bus, &[1, 2, 4, 5], &[0, 3]);
    rig.node(0).ask(&format!("INCR {}", key()))?;
    [0, 3].into_iter().for_each(|at| rig.process(at).kill());
    rig.cut_file(cut, kept + rest)?;
    rig.network.heal(true);
    restart(&mut rig, &[3, 0])?;
    let value = insist(&rig, &["GET", &key()])?;
    rig.wait_ready().map(|()| value)
}

#[test]
#[ignore = "slow"]
fn the_member_with_the_longer_file_goes_on() -> io::Result<()> {
    for (cut, rest) in [(3, 0), (3, 5), (0, 0), (0, 5)] {
        assert_eq!(value_after_cut(cut, rest)?, bulk("2"), "node {cut} keeps {rest} bytes");
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_restarted_replica_waits_for_the_member_that_may_have_more() -> io::Result<()> {
    let mut rig = start_with(&["--appendfsync", "auto"])?;
    insist(&rig, &["SET", &key(), "1"])?;
    rig.network.isolate(&[0, 3]);
    rig.process(0).kill();
    restart(&mut rig, &[3])?;
    rig.network.heal(true);
    shows(&rig, 3, "view_stop", "member-down")?;
    assert!(error_of(&rig, 3, "CLUSTER FAILOVER FORCE").contains("may have later writes"));
    rig.process(0).restart()?;
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"));
    rig.wait_ready()
}

#[test]
#[ignore = "slow"]
fn a_sole_member_without_fsync_stops_if_its_file_is_cut() -> io::Result<()> {
    let mut rig = start()?;
    rig.process(3).kill();
    insist(&rig, &["SET", &key(), "1"])?;
    rig.process(0).kill();
    rig.cut_file(0, rig.written(0)? - 3)?;
    rig.process(0).restart()?;
    shows(&rig, 0, "view_stop", "no-member")
}

#[test]
#[ignore = "slow"]
fn a_failover_between_two_power_failures_loses_nothing_by_default() -> io::Result<()> {
    // A failover in between would make this test cut a file that has had its fsync.
    let mut rig = start_with(&["--appendfsync", "auto", "--cluster-node-timeout", "30000"])?;
    for (master, replica, count) in [(0, 3, "1"), (3, 0, "2")] {
        let kept = rig.written(replica)?;
        rig.node(master).ask(&format!("INCR {}", key()))?;
        rig.network.isolate(&[0, 3]);
        rig.cut_power(replica, Some(kept))?;
        rig.cut_power(master, None)?;
        rig.network.heal(true);
        restart(&mut rig, &[replica, master])?;
        assert_eq!(insist(&rig, &["GET", &key()])?, bulk(count));
        rig.wait_ready()?;
        crate::support::done(&["failover", &rig.node(replica).address()])?;
        has_members(&rig, &[replica, master])?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn members_without_files_lose_nothing_while_one_runs_and_stop_after_that() -> io::Result<()> {
    let mut rig = start_with(&["--appendonly", "no"])?;
    insist(&rig, &["SET", &key(), "1"])?;
    rig.node(0).ask("SAVE")?;
    insist(&rig, &["SET", &key(), "2"])?;
    restart(&mut rig, &[0])?;
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("2"));
    has_members(&rig, &[3, 0])?;
    assert!(!rig.node(3).dir.join("appendonlydir").exists());
    rig.network.isolate(&[0, 3]);
    restart(&mut rig, &[0, 3])?;
    rig.network.heal(true);
    shows(&rig, 3, "view_stop", "no-member")
}

#[test]
#[ignore = "slow"]
fn a_member_keeps_its_copy_while_its_files_change_their_kind() -> io::Result<()> {
    let mut rig = start_with(&["--appendonly", "no", "--save", "3600 1"])?;
    rig.process(3).kill();
    let mut count = 0;
    let mut counts_on = |rig: &Rig| {
        count += 1;
        let (member, key) = (count.to_string(), key());
        insist(rig, &["SADD", &key, &member])?;
        insist(rig, &["SCARD", &key]).map(|it| assert_eq!(it, Value::Int(count)))
    };
    counts_on(&rig)?;
    rig.process(0).terminate()?;
    rig.process(0).restart()?;
    counts_on(&rig)?;

    let has_name = |rig: &Rig| Ok(rig.node(0).dir.join("appendonlydir/appendonly.aof.copy").exists());
    for value in ["yes", "no", "yes"] {
        rig.node(0).ask(&format!("CONFIG SET appendonly {value}"))?;
        counts_on(&rig)?;
        wait_for("only a file that is on has the name", || has_name(&rig).map(|it| it == (value == "yes")))?;
    }
    counts_on(&rig)?;
    // This start turns the append-only file off again. No file has the next write.
    rig.process(0).terminate()?;
    rig.process(0).restart()?;
    counts_on(&rig)?;
    assert!(!has_name(&rig)?);
    restart(&mut rig, &[0])?;
    shows(&rig, 0, "view_stop", "no-member")
}
