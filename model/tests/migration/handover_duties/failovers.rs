//! A hand-over beside a failover and another move. The roles reach these runs only with two disturbances.

use slotproof_model::{Dice, Effects, Heartbeat, Link, NodeState, Receipt, RequestKind, Route};

use super::*;

impl Cluster {
    fn claims(&mut self, from: usize, to: usize, epoch: u64, claimed: &[u16]) {
        self.step(to, self.claim(from, epoch, claimed));
    }

    fn claim(&self, from: usize, epoch: u64, claimed: &[u16]) -> Input {
        let mut header = self.nodes[from].header(&self.config);
        (header.master, header.config_epoch, header.slots) = (None, Epoch(epoch), slots(claimed));
        let body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
        let (link, message) =
            (Link::Inbound(Some(id(from))), slotproof_model::Message { header, body }.into());
        Input::Receive { link, message, receipt: Receipt::default(), dice: Dice::Least }
    }

    fn restart(&mut self, node: usize) -> Effects {
        let text = self.nodes[node].saved_handovers().unwrap();
        self.nodes[node] = NodeState::from_saved(&self.nodes[node].saved(), &self.config);
        self.nodes[node].load_handovers(&text).unwrap();
        self.step(node, Input::Start)
    }
}

fn with_replica_at_source() -> Cluster {
    let mut cluster = in_doubt(&[]);
    assert_eq!(cluster.command(R, "REPLICATE A"), Reply::Ok);
    cluster.ping(R, A);
    cluster
}

#[test]
fn a_former_master_remembers_its_successor_after_a_restart() {
    let mut cluster = with_replica_at_source();
    cluster.claims(R, A, 5, &[0]);
    cluster.restart(A);
    cluster.claims(C, A, 6, &[1, 3]);
    assert_eq!((cluster.nodes[A].myself().master, cluster.nodes[A].saved_handovers()), (Some(id(R)), None));
    assert!(cluster.nodes[A].load_handovers("successor/short").is_err());
}

#[test]
fn a_replaced_source_announces_nothing() {
    let mut cluster = with_replica_at_source();
    cluster.command(A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE C");
    cluster.deliver_until(Some(&Message::HandOver));
    cluster.claims(R, A, 5, &[0]);
    assert_eq!(cluster.ends(A), [(End::Failed, &*format!("Replica {} has become a master", id(R)))]);
}

#[test]
fn a_target_without_its_import_does_not_follow_the_source() {
    let mut cluster = without_import();
    cluster.claims(A, B, 3, &[0, 1, 2]);
    assert_eq!((cluster.owner(B, 2), cluster.nodes[B].myself().master), (Some(A), None));
}

#[test]
fn a_target_follows_a_successor_that_has_only_the_moved_slot() {
    let mut cluster = in_doubt(&[B]);
    cluster.claims(C, B, 6, &[2, 3]);
    cluster.claims(R, B, 5, &[1]);
    assert_eq!(cluster.nodes[B].myself().master, Some(id(R)));
}

#[test]
fn only_the_epoch_of_the_slots_owner_ends_a_move() {
    let mut cluster = in_doubt(&[A]);
    cluster.learns(A, MOVED);
    cluster.call(R, A, Call::Settled(job()));
    cluster.claims(R, A, 5, &[2]);
    assert!(cluster.nodes[A].handovers()[0].is_open());
    cluster.claims(R, A, 5, &[1, 2]);
    assert!(!cluster.nodes[A].handovers()[0].is_open());
}

#[test]
fn a_source_without_slots_keeps_its_copy_apart_until_the_claim() {
    let mut cluster = in_doubt(&[A]);
    cluster.claims(B, A, 3, &[0, 2]);
    cluster.learns(A, MOVED);
    assert!(cluster.restart(A).0.contains(&Effect::JoinedShard));
    assert!(cluster.refusal(A, "RESET").starts_with("A hand-over"));
    cluster.claims(B, A, 4, &[0, 1, 2]);
    assert_eq!(cluster.command(A, "RESET"), Reply::Ok);
}

#[test]
fn a_full_disk_leaves_no_export_at_a_replaced_source() {
    let mut cluster = with_replica_at_source();
    cluster.command(A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE C");
    cluster.deliver_until(None);
    cluster.tell(C, A, Body::Fail(id(R)));
    let (claim, source) = (cluster.claim(R, 5, &[0, 1]), &mut cluster.nodes[A]);
    assert_eq!(source.jobs().len(), 1);
    source.step_and_save(&cluster.config, claim, &cluster.keys[A], &mut Effects::new(), |_, _| {
        Err("full".into())
    });
    assert!(source.myself().is_replica() && source.jobs().is_empty());
}

#[test]
fn a_replica_that_is_promoted_in_another_shard_is_no_successor() {
    let mut cluster = in_doubt(&[B]);
    cluster.learns(B, Outcome::Stayed);
    assert_eq!(cluster.command(R, "REPLICATE C"), Reply::Ok);
    cluster.ping(R, B);
    cluster.claims(R, B, 5, &[3]);
    cluster.claims(A, B, 6, &[0, 1, 2]);
    assert_eq!(cluster.nodes[B].myself().master, Some(id(A)));
}

#[test]
fn a_target_that_was_replaced_has_the_slot_at_its_successor() {
    let mut cluster = without_import();
    cluster.claims(R, B, 5, &[2]);
    cluster.job_step(B, JobInput::FromMaster(Notice::Settled { job: job(), outcome: MOVED }), None);
    assert_eq!(cluster.owner(B, 1), Some(R));
}

#[test]
fn a_late_heartbeat_of_its_successor_leaves_nothing_in_the_file_of_a_replica() {
    let mut cluster = with_replica_at_source();
    cluster.claims(R, A, 5, &[0, 1]);
    cluster.ping(R, A);
    cluster.claims(R, A, 5, &[0, 1]);
    assert_eq!((cluster.nodes[A].myself().master, cluster.nodes[A].saved_handovers()), (Some(id(R)), None));
}

#[test]
fn a_target_saves_a_successor_without_slots_and_keeps_its_data_when_it_follows() {
    let mut cluster = in_doubt(&[B]);
    let out = cluster.step(B, cluster.claim(R, 5, &[]));
    assert!(out.0.contains(&Effect::Persist { fsync: true }));
    let out = cluster.job_step(B, JobInput::Repeat, None);
    assert!(!out.0.contains(&Effect::Persist { fsync: true }), "it is saved once");
    cluster.restart(B);
    cluster.claims(C, B, 6, &[2, 3]);
    let out = cluster.step(B, cluster.claim(R, 5, &[1]));
    assert_eq!(cluster.nodes[B].myself().master, Some(id(R)));
    assert!(!out.0.contains(&Effect::JoinedShard));
}

#[test]
fn a_successor_is_saved_although_its_epoch_is_no_news() {
    let mut cluster = in_doubt(&[B]);
    let mut as_replica = cluster.claim(R, 5, &[]);
    if let Input::Receive { message, .. } = &mut as_replica {
        message.header.master = Some(id(B));
    }
    cluster.step(B, as_replica);
    assert!(cluster.step(B, cluster.claim(R, 5, &[])).0.contains(&Effect::Persist { fsync: true }));
}

#[test]
fn a_successor_from_before_a_job_is_not_followed_without_its_record() {
    let mut cluster = with_replica_at_source();
    cluster.claims(R, A, 5, &[0]);
    cluster.command(A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE C");
    cluster.flow();
    assert_eq!(cluster.nodes[A].myself().master, Some(id(C)));
}

#[test]
fn a_promoted_replica_without_the_keys_does_not_claim_their_slot() {
    let mut cluster = in_doubt(&[R]);
    cluster.learns(R, MOVED);
    cluster.claims(B, R, 4, &[1, 2]);
    assert_eq!(cluster.command(R, "FAILOVER TAKEOVER"), Reply::Ok);
    assert_eq!([1, 2].map(|slot| cluster.owner(R, slot)), [None, Some(R)]);
}

#[test]
fn a_slot_at_a_third_node_ends_a_move_once_its_epoch_is_announced() {
    let mut cluster = in_doubt(&[A]);
    cluster.learns(A, MOVED);
    cluster.call(B, A, Call::Settled(job()));
    cluster.claims(C, A, 3, &[1, 3]);
    assert_eq!((cluster.owner(A, 1), cluster.nodes[A].handovers()[0].is_open()), (Some(C), true));
    cluster.claims(B, A, 4, &[2]);
    assert!(!cluster.nodes[A].handovers()[0].is_open());
}

#[test]
fn a_proposal_that_a_heartbeat_allows_does_not_leave_unsaved() {
    for is_full in [false, true] {
        let mut cluster = in_doubt(&[A]);
        cluster.learns(A, MOVED);
        cluster.call(B, A, Call::Settled(job()));
        cluster.command(C, "MIGRATESLOTS SLOTSRANGE 3 3 NODE A");
        cluster.flow();
        let (claim, target) = (cluster.claim(B, 4, &[1, 2]), &mut cluster.nodes[A]);
        let saved = if is_full { Err("full".into()) } else { Ok(()) };
        let mut out = Effects::new();
        target.step_and_save(&cluster.config, claim, &cluster.keys[A], &mut out, |_, _| saved);
        let proposes = |it: &JobEffect| matches!(it, JobEffect::Call { call: Call::Accept { .. }, .. });
        assert_eq!(out.of_jobs().any(proposes), !is_full);
    }
}

#[test]
fn the_routes_change_when_a_source_closes_its_record() {
    let mut cluster = in_doubt(&[A]);
    cluster.learns(A, MOVED);
    cluster.claims(B, A, 4, &[1, 2]);
    let out = cluster.job_step(A, JobInput::Called { from: id(B), call: Call::Settled(job()) }, None);
    assert!(out.0.contains(&Effect::RoutesChanged));
}

#[test]
fn clients_are_sent_to_a_successor_before_its_claim_unless_the_cluster_is_down() {
    let (mut cluster, slot) = (in_doubt(&[]), Slot::new(2));
    let route = |it: &Cluster| {
        it.nodes[C].route_table(&it.config).route(RequestKind::default(), [slot], |slot| *slot, |_| false)
    };
    cluster.claims(R, B, 5, &[2]);
    cluster.ping(B, C);
    assert_eq!((cluster.owner(C, 2), route(&cluster)), (None, Route::Moved(slot, id(R))));
    cluster.tell(B, C, Body::Fail(id(A)));
    assert_eq!(route(&cluster), Route::SlotNotServed);
}
