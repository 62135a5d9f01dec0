//! A shard that may lack an acknowledged write stops, says why, and is started again by TAKEOVER.

use std::io;

use slotproof::lab::cluster::PATIENCE;
use slotproof::lab::tools::run;
use slotproof_model::views::Mistake;

use super::*;
use crate::foreign_input;

/// Checks that a client, the log and the audit get this reason.
fn says_why(rig: &Rig, at: usize, name: &str, words: &str) -> io::Result<()> {
    shows(rig, at, "view_stop", name)?;
    wait_for("clients hear why", || Ok(error_of(rig, at, &format!("GET {}", key())).contains(words)))?;
    assert!(rig.node(at).log()?.contains(words));
    let (status, text) = foreign_input::run(&["audit", &rig.node(at).address()]);
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    let has_all = ["shard-stopped", words, "--takeover"].iter().all(|it| text.contains(it));
    assert!(status != 0 && has_all && !text.contains("refused-request"), "{text}");
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_sole_member_that_may_have_lost_power_stops() -> io::Result<()> {
    // A system without a boot id shows 0, which matches nothing.
    for boot_ids in [[1, 2], [0, 0]] {
        let mut rig = start()?;
        rig.process(3).kill();
        has_members(&rig, &[0])?;
        rig.set_boot_id(0, boot_ids[0]);
        rig.process(0).terminate()?;
        rig.process(0).restart()?;
        insist(&rig, &["SET", &key(), "1"])?;
        rig.set_boot_id(0, boot_ids[1]);
        rig.process(0).restart()?;
        says_why(&rig, 0, "no-member", "each of its copies may lack acknowledged writes")?;
        rig.process(3).restart()?;
        shows(&rig, 3, "view_stop", "no-member")?;
        assert!(error_of(&rig, 3, "CLUSTER FAILOVER FORCE").contains("no member"));
        crate::support::done(&["failover", &rig.node(0).address(), "--takeover"])?;
        assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"));
        has_members(&rig, &[0, 3])?;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn a_shard_waits_for_its_sole_member() -> io::Result<()> {
    let mut rig = start()?;
    rig.process(3).kill();
    insist(&rig, &["SET", &key(), "1"])?;
    // Otherwise the replica may still count itself as a member, and names the other cause of this stop.
    let (conf, sole_voter) = (rig.node(1).dir.join("nodes.conf"), format!("/{}=0", rig.network.name(0)));
    wait_for("a peer knows the new view", || Ok(std::fs::read_to_string(&conf)?.contains(&sole_voter)))?;
    rig.process(0).kill();
    rig.process(3).restart()?;
    says_why(&rig, 3, "member-down", "has all its acknowledged writes. Start that node")?;
    rig.process(0).restart()?;
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"));
    rig.wait_ready()
}

#[test]
#[ignore = "slow"]
fn a_master_without_a_quorum_says_so() -> io::Result<()> {
    let mut rig = start()?;
    [1, 2, 3, 4].into_iter().for_each(|at| rig.process(at).kill());
    says_why(&rig, 0, "no-quorum", "most other nodes are out of reach")
}

#[test]
#[ignore = "slow"]
fn a_restored_disk_of_a_former_sole_member_serves_no_old_data() -> io::Result<()> {
    let (mut rig, key) = (start()?, key());
    rig.process(3).kill();
    insist(&rig, &["SET", &key, "old"])?;
    let (own, saved) =
        (rig.node(0).dir.display().to_string(), rig.cluster.dir().join("saved").display().to_string());
    run("cp", &["-a", &own, &saved], "", PATIENCE)?.success()?;
    rig.process(3).restart()?;
    has_members(&rig, &[0, 3])?;
    rig.process(0).kill();
    insist(&rig, &["SET", &key, "new"])?;
    std::fs::remove_dir_all(&own)?;
    std::fs::rename(&saved, &own)?;
    rig.process(0).restart()?;
    wait_for("the restored node stays out, or follows", || {
        let answer = rig.node(0).ask(&format!("GET {key}"));
        assert!(answer.is_err(), "{answer:?}");
        Ok(rig.node(0).log()?.contains("stay out") || rig.is_ready(rig.node(0)).unwrap_or(false))
    })?;
    assert_eq!(insist(&rig, &["GET", &key])?, bulk("new"));
    Ok(())
}

/// Returns the slots of a replica that takes over after slot 0 has left its shard without its knowledge.
fn slots_after_takeover(mistake: Option<Mistake>) -> io::Result<Vec<String>> {
    let mut rig = Rig::start(tool(), Shape { mistake, ..Shape::default() })?;
    rig.process(3).kill();
    rig.node(0).ask("CLUSTER DELSLOTS 0")?;
    wait_for("another master takes the slot", || {
        _ = rig.node(1).ask("CLUSTER DELSLOTS 0");
        rig.node(1).ask("CLUSTER ADDSLOTS 0").map(|_| true)
    })?;
    rig.process(0).kill();
    rig.process(3).restart()?;
    shows(&rig, 3, "view_stop", "member-down")?;
    rig.node(3).ask("CLUSTER FAILOVER TAKEOVER")?;
    has_members(&rig, &[3])?;
    Ok(rig.node(3).view()?.into_iter().find(|it| it.flags.contains("myself")).unwrap().slots)
}

#[test]
#[ignore = "slow"]
fn takeover_takes_no_slot_that_has_moved_away() -> io::Result<()> {
    assert_eq!(slots_after_takeover(None)?, ["1-5460"]);
    assert_eq!(slots_after_takeover(Some(Mistake::TakeoverKeepsMovedSlots))?, ["0-5460"]);
    Ok(())
}

/// The replica starts from files that it had before the hand-over.
#[test]
#[ignore = "slow"]
fn takeover_takes_no_slot_that_a_handover_has_moved() -> io::Result<()> {
    let mut rig = start()?;
    rig.process(3).terminate()?;
    let (own, saved) =
        (rig.node(3).dir.display().to_string(), rig.cluster.dir().join("saved").display().to_string());
    run("cp", &["-a", &own, &saved], "", PATIENCE)?.success()?;
    rig.process(3).restart()?;
    rig.wait_ready()?;
    let (source, target) = (rig.node(0).address(), rig.network.name(1));
    crate::support::done(&["reshard", &source, "--to", &target, "--ranges", "0-0", "--yes"])?;
    insist(&rig, &["SET", &key(), "moved"])?;
    [0, 3].into_iter().for_each(|at| rig.process(at).kill());
    std::fs::remove_dir_all(&own)?;
    std::fs::rename(&saved, &own)?;
    rig.process(3).restart()?;
    wait_for("the replica takes over", || rig.node(3).ask("CLUSTER FAILOVER TAKEOVER").map(|_| true))?;
    has_members(&rig, &[3])?;
    assert_eq!(rig.shard_of(0, 3)?[0], 1);
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("moved"));
    Ok(())
}

#[test]
#[ignore = "slow"]
fn other_shards_say_why_a_whole_shard_is_down() -> io::Result<()> {
    let mut rig = start()?;
    [0, 3].into_iter().for_each(|at| rig.process(at).kill());
    says_why(&rig, 1, "member-down", "Start that node")
}

#[test]
#[ignore = "slow"]
fn the_tool_lets_no_empty_master_take_over_from_a_replica_with_keys() -> io::Result<()> {
    let mut rig = start()?;
    insist(&rig, &["SET", &key(), "1"])?;
    rig.network.isolate(&[0, 3]);
    rig.cut_power(3, None)?;
    rig.lose_disk(0, false)?;
    rig.network.heal(true);
    [0, 3].into_iter().try_for_each(|at| rig.process(at).restart())?;
    [0, 3].into_iter().try_for_each(|at| shows(&rig, at, "view_stop", "no-member"))?;
    crate::support::refused(&["failover", &rig.node(0).address(), "--takeover"], "--discard-last-copy");
    crate::support::done(&["failover", &rig.node(3).address(), "--takeover"])?;
    assert_eq!(insist(&rig, &["GET", &key()])?, bulk("1"));
    Ok(())
}
