//! CLUSTER MIGRATION IMPORT.

use slotproof_model::migration::{End, JobEffect, JobInput, JobTimer, Message, Notice};
use slotproof_model::{Body, Effects, Input, Reply, Rules, Timer};

use super::{A, B, C, Cluster, R, id, slots};

/// Starts to move slot 1 from A to B, and delivers the stream up to a message.
fn moving(until: Option<&Message>) -> Cluster {
    let mut cluster = Cluster::new(Rules::redis_8());
    assert!(matches!(cluster.command(B, "MIGRATION IMPORT 1 1"), Reply::Status(name) if name.len() == 40));
    cluster.deliver_until(until);
    cluster
}

fn told(cluster: &Cluster, at: usize) -> Vec<Option<End>> {
    let end = |notice| if let Notice::Task(task) = notice { task.end } else { panic!("{notice:?}") };
    cluster.notices(at).into_iter().map(end).collect()
}

#[test]
fn a_slot_moves_through_all_stages() {
    let mut cluster = moving(Some(&Message::SyncAccepted));
    for (next, source, target) in [
        (Message::RdbChannel, "wait-rdbchannel", "init-rdbchannel"),
        (Message::SnapshotEof, "send-stream", "accumulate-buffer"),
        (Message::Applied, "send-stream", "wait-stream-eof"),
        (Message::StreamEof, "stream-eof", "wait-stream-eof"),
    ] {
        cluster.deliver_until(Some(&next));
        assert_eq!((cluster.stages(A), cluster.stages(B)), (vec![source], vec![target]));
        assert_eq!(cluster.is_paused(A), source == "stream-eof");
    }
    cluster.deliver_until(None);
    cluster.on_job(A, JobInput::ConnectionLost);
    assert_eq!((cluster.owner(B, 1), cluster.is_paused(A)), (Some(B), true));
    cluster.ping(B, A);
    assert!(cluster.has(A, |effect| *effect == JobEffect::DeleteKeys(slots(&[1]))) && !cluster.is_paused(A));
    for at in [A, B] {
        assert_eq!(told(&cluster, at), [None, Some(End::Success)]);
    }
}

#[test]
fn a_late_claim_leaves_the_keys_at_the_source() {
    let mut cluster = moving(None);
    cluster.fire(A, JobTimer::Pause);
    assert_eq!((cluster.stages(A), cluster.is_paused(A)), (vec!["failed"], false));
    cluster.ping(B, A);
    assert_eq!(cluster.ends(A)[1], (End::Cancelled, "Cancelled due to slots configuration updated"));
    assert_eq!((cluster.owner(A, 1), cluster.has_key(A, 1)), (Some(B), true));
}

#[test]
fn only_some_versions_end_the_stream_after_the_time_limit() {
    for (name, owner) in [("redis_8_6_3", A), ("redis_8", B)] {
        let mut cluster = moving(Some(&Message::Applied));
        cluster.config.rules = Rules::named(name).unwrap();
        let (.., job, _) = cluster.stream.pop_front().unwrap();
        let (input, mut out) = (JobInput::Received { job, message: Message::Applied }, Effects::new());
        cluster.nodes[A].step(&cluster.config, Input::Job(input), &cluster.keys[A], &mut out);
        cluster.execute(A, &out, None);
        assert_eq!((cluster.stages(A), cluster.is_paused(A)), (vec!["handoff"], true));
        cluster.fire(A, JobTimer::Pause);
        cluster.deliver_until(None);
        assert_eq!((cluster.owner(B, 1), cluster.is_paused(A)), (Some(owner), false), "{name}");
    }
}

#[test]
fn a_failed_import_trims_and_asks_the_new_owner() {
    let mut cluster = moving(Some(&Message::Applied));
    cluster.command(C, "SETSLOT 1 NODE C");
    cluster.ping(C, B);
    assert_eq!(cluster.stages(B), ["wait-stream-eof"], "a new owner does not end an import");
    cluster.stream.clear();
    cluster.on_job(B, JobInput::ConnectionLost);
    assert_eq!((cluster.stages(B), cluster.has_key(B, 1)), (vec!["failed"], false));
    cluster.fire(B, JobTimer::Retry);
    assert_eq!(cluster.nodes[B].jobs()[0].peer, Some(id(C)));
    cluster.deliver_until(None);
    assert_eq!(told(&cluster, B), [None, Some(End::Failed), None, Some(End::Success)]);
}

#[test]
fn a_manual_failover_cancels_the_job_and_delays_the_trim() {
    let mut cluster = moving(Some(&Message::Applied));
    cluster.tell(R, B, Body::ManualFailoverStart);
    assert_eq!(cluster.ends(B), [(End::Cancelled, "Cancelled due to manual failover")]);
    assert!(cluster.refusal(B, "SETSLOT 1 STABLE").starts_with("There is a pending trim job for slot 1."));
    cluster.command(B, "MIGRATION IMPORT 1 1");
    assert_eq!((cluster.stages(B), cluster.has_key(B, 1)), (vec!["none"], true));
    cluster.step(B, Input::Timer(Timer::ManualFailoverEnds));
    assert_eq!((cluster.stages(B), cluster.has_key(B, 1)), (vec!["syncslots-reply"], false));
}

#[test]
fn a_promoted_replica_trims_an_import_unless_it_has_heard_of_the_end() {
    for heard in [1, 2] {
        let mut cluster = moving(None);
        cluster.keys[R].0.insert(1);
        for notice in cluster.notices(B).into_iter().take(heard) {
            cluster.job_step(R, JobInput::FromMaster(notice), None);
        }
        cluster.command(R, "FAILOVER TAKEOVER");
        assert_eq!(cluster.has_key(R, 1), heard == 2);
    }
}

#[test]
fn commands_on_the_other_node_or_the_slots_cancel_the_job() {
    for (line, reason) in [("FORGET A", "node deleted"), ("DELSLOTS 1", "slots configuration updated")] {
        let mut cluster = moving(Some(&Message::Applied));
        assert_eq!(cluster.refusal(B, "ADDSLOTS 1"), "Slot 1 is already busy");
        assert_eq!(cluster.ends(B), []);
        assert_eq!(cluster.command(B, line), Reply::Ok);
        assert_eq!(cluster.ends(B), [(End::Cancelled, &*format!("Cancelled due to {reason}"))]);
        assert!(!cluster.has_key(B, 1));
    }
}

#[test]
fn commands_are_refused_with_the_texts_of_redis() {
    let mut cluster = moving(Some(&Message::Applied));
    for (at, line, text) in [
        (R, "MIGRATION IMPORT 0 0", "slot migration not allowed on replica."),
        (B, "MIGRATION IMPORT 0 1", "overlapping import exists for slot range: 0-1"),
        (C, "MIGRATION IMPORT 1 2", "slots belong to different source nodes"),
        (C, "MIGRATION IMPORT 3 3", "this node is already the owner of the slot range"),
        (B, "MIGRATION IMPORT 3 3", "another ASM task is already in progress"),
        (A, "SETSLOT 1 STABLE", "Slot 1 is currently in an active atomic slot migration."),
    ] {
        assert!(cluster.refusal(at, line).starts_with(text), "{line}");
    }
    assert_eq!(cluster.command(A, "SETSLOT 0 STABLE"), Reply::Ok);
    assert_eq!(cluster.command(C, "MIGRATION CANCEL ALL"), Reply::Status("0".into()));
    assert_eq!(cluster.command(A, "MIGRATION CANCEL ALL"), Reply::Status("1".into()));
}

#[test]
fn the_digest_has_the_slots_that_wait_for_a_trim() {
    let digests = [0, 1].map(|slot| {
        let mut cluster = Cluster::new(Rules::redis_8());
        cluster.command(B, &format!("MIGRATION IMPORT {slot} {slot}"));
        cluster.deliver_until(Some(&Message::Applied));
        cluster.tell(R, B, Body::ManualFailoverStart);
        cluster.nodes[B].digest()
    });
    assert_ne!(digests[0], digests[1]);
}
