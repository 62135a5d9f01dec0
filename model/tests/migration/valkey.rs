//! CLUSTER MIGRATESLOTS.

use slotproof_model::migration::{End, JobEffect, JobInput, JobTimer, Message, Notice};
use slotproof_model::{Body, Effect, Epoch, Reply, Rules};

use super::{A, B, C, Cluster, R};

/// Starts to move slot 1 from A to B, and delivers the stream up to a message.
fn moving(until: Option<&Message>) -> Cluster {
    let mut cluster = Cluster::new(Rules::valkey_9_1());
    assert_eq!(cluster.command(A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE B"), Reply::Ok);
    cluster.deliver_until(until);
    cluster
}

fn aborts(cluster: &Cluster, at: usize) -> bool {
    cluster.has(at, |effect| matches!(effect, JobEffect::Abort(_)))
}

#[test]
fn a_slot_moves_through_all_stages() {
    let mut cluster = moving(Some(&Message::Established));
    for (next, source, target, is_paused) in [
        (Message::Established, "reading-establish-response", "waiting-for-ack", false),
        (Message::SnapshotEof, "replicating", "receiving-snapshot", false),
        (Message::RequestPause, "replicating", "waiting-for-paused", false),
        (Message::RequestFailover, "failover-paused", "failover-requested", true),
        (Message::FailoverGranted, "failover-granted", "failover-requested", true),
    ] {
        cluster.deliver_until(Some(&next));
        assert_eq!((cluster.stages(A), cluster.stages(B)), (vec![source], vec![target]));
        assert_eq!((cluster.is_paused(A), cluster.owner(B, 1)), (is_paused, Some(A)), "{next:?}");
    }
    let out = cluster.deliver_until(None);
    assert_eq!(out.0[0], Effect::Persist { fsync: true });
    assert_eq!(out.0.iter().filter(|effect| matches!(effect, Effect::Send { .. })).count(), 3);
    assert_eq!((cluster.owner(B, 1), cluster.nodes[B].myself().config_epoch), (Some(B), Epoch(4)));
    assert!(matches!(
        cluster.notices(B)[..],
        [Notice::Importing { .. }, Notice::Finished { success: true, .. }]
    ));

    cluster.on_job(A, JobInput::ConnectionLost);
    assert!(cluster.is_paused(A), "after the grant the pause needs no connection");
    cluster.ping(B, A);
    assert_eq!((cluster.ends(A), cluster.is_paused(A)), (vec![(End::Success, "")], false));
    assert!(cluster.has_key(B, 1) && !cluster.has_key(A, 1) && cluster.has_key(A, 0));
}

#[test]
fn after_the_grant_a_claim_of_any_epoch_wins() {
    for (until, owner) in [(Message::RequestFailover, A), (Message::FailoverGranted, C)] {
        let mut cluster = Cluster::new(Rules::valkey_9_1());
        cluster.command(A, "BUMPEPOCH");
        cluster.command(A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE B");
        cluster.deliver_until(Some(&until));
        cluster.command(C, "SETSLOT 1 NODE C");
        cluster.ping(C, A);
        assert_eq!((cluster.owner(A, 1), cluster.is_paused(A)), (Some(owner), owner == A));
    }
}

#[test]
fn a_grant_is_taken_after_the_pause_has_ended() {
    for cancels in [false, true] {
        let mut cluster = moving(Some(&Message::FailoverGranted));
        match cancels {
            true => assert_eq!(cluster.command(A, "CANCELSLOTMIGRATIONS"), Reply::Ok),
            false => cluster.fire(A, JobTimer::Pause),
        }
        cluster.deliver_until(None);
        assert_eq!(
            (cluster.is_paused(A), cluster.owner(A, 1), cluster.owner(B, 1)),
            (false, Some(A), Some(B))
        );
    }
}

#[test]
fn a_pause_that_has_ended_grants_nothing() {
    let mut cluster = moving(Some(&Message::RequestFailover));
    cluster.fire(A, JobTimer::Pause);
    cluster.deliver_until(None);
    cluster.on_job(B, JobInput::ConnectionLost);
    assert_eq!(cluster.ends(A), [(End::Failed, "Timed out before streaming completed")]);
    assert_eq!((cluster.owner(B, 1), cluster.has_key(B, 1)), (Some(A), false));
    assert!(matches!(cluster.notices(B)[1], Notice::Finished { success: false, .. }));
}

#[test]
fn the_pause_lasts_until_the_last_export_ends() {
    let mut cluster = Cluster::new(Rules::valkey_9_1());
    cluster.command(A, "MIGRATESLOTS SLOTSRANGE 0 0 NODE C SLOTSRANGE 1 1 NODE B");
    cluster.deliver_until(None);
    cluster.ping(B, A);
    assert!(cluster.is_paused(A) && !cluster.nodes[A].reads_imports());
    cluster.ping(C, A);
    assert_eq!((cluster.is_paused(A), cluster.ends(A)), (false, vec![(End::Success, ""); 2]));
}

#[test]
fn a_message_out_of_order_fails_the_job() {
    let mut cluster = moving(Some(&Message::SnapshotEof));
    cluster.on_job(B, |job| JobInput::Received { job, message: Message::FailoverGranted });
    assert_eq!(cluster.ends(B), [(End::Failed, "Unexpected state machine transition")]);
    assert_eq!((cluster.owner(B, 1), cluster.has_key(B, 1)), (Some(A), false));
}

#[test]
fn another_owner_ends_both_jobs() {
    let mut cluster = moving(Some(&Message::RequestPause));
    cluster.command(C, "SETSLOT 1 NODE C");
    cluster.ping(C, A);
    cluster.ping(C, B);
    assert_eq!(cluster.ends(A), [(End::Failed, "Slots are no longer owned by myself")]);
    assert_eq!(cluster.ends(B), [(End::Failed, "Slots are no longer owned by source node")]);
    assert!(!cluster.has_key(B, 1));
}

#[test]
fn a_failover_of_the_target_ends_the_import() {
    let mut cluster = moving(Some(&Message::RequestPause));
    cluster.job_step(R, JobInput::FromMaster(cluster.notices(B)[0].clone()), None);
    cluster.keys[R].0.insert(1);
    assert_eq!(cluster.stages(R), ["occurring-on-primary"]);
    assert_eq!(cluster.nodes[R].job_notices(), cluster.nodes[B].job_notices());

    cluster.command(R, "FAILOVER TAKEOVER");
    assert_eq!(cluster.ends(R), [(End::Failed, "A failover occurred during slot import")]);
    cluster.ping(R, B);
    assert_eq!((cluster.stages(B), cluster.has_key(B, 1)), (vec!["occurring-on-primary"], true));
    cluster.job_step(B, JobInput::FromMaster(cluster.notices(R)[0].clone()), None);
    assert!(cluster.stages(B).is_empty() && !cluster.has_key(R, 1));
}

#[test]
fn commands_are_refused_with_the_texts_of_valkey() {
    let mut cluster = moving(Some(&Message::RequestPause));
    for (at, line, text) in [
        (R, "MIGRATESLOTS SLOTSRANGE 2 2 NODE A", "Slot migration can only be used on primary nodes."),
        (A, "MIGRATESLOTS SLOTSRANGE 1 2 NODE B", "Requested slots span multiple shards"),
        (A, "MIGRATESLOTS SLOTSRANGE 2 2 NODE B", "Slots are not served by this node."),
        (A, "MIGRATESLOTS SLOTSRANGE 0 1 NODE B", "I am already migrating slot 1."),
        (A, "MIGRATESLOTS SLOTSRANGE 0 0 NODE A", "Target node can not be this node."),
        (A, "MIGRATESLOTS SLOTSRANGE 0 0 NODE B SLOTSRANGE 9 9 NODE C", "Invalid or out of range slot"),
        (B, "CANCELSLOTMIGRATIONS", "No migrations ongoing"),
        (A, "SETSLOT 0 STABLE", "Slot export in progress."),
        (B, "SETSLOT 2 STABLE", "Slot import in progress."),
    ] {
        let before = cluster.nodes[at].clone();
        assert_eq!(cluster.refusal(at, line), text);
        assert_eq!(cluster.nodes[at], before, "{line}");
    }
}

#[test]
fn a_key_in_the_slot_crashes_the_target_or_refuses_the_import() {
    for is_on in [true, false] {
        let mut cluster = Cluster::new(Rules::valkey_9_1());
        cluster.config.rules.import_assertions_abort = is_on;
        cluster.keys[B].0.insert(1);
        cluster.command(A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE B");
        cluster.deliver_until(None);
        assert_eq!(aborts(&cluster, B), is_on);
        assert!(cluster.has(B, |effect| matches!(effect, JobEffect::Refuse(_))) && cluster.has_key(B, 1));
    }
}

#[test]
fn an_import_that_ends_in_a_manual_failover_crashes_the_target() {
    let mut cluster = moving(Some(&Message::RequestPause));
    cluster.tell(R, B, Body::ManualFailoverStart);
    assert_eq!((cluster.stages(B), aborts(&cluster, B)), (vec!["waiting-for-paused"], false));
    cluster.on_job(B, JobInput::ConnectionLost);
    assert!(aborts(&cluster, B));
}
