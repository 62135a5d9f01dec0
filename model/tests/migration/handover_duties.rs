//! What the nodes of a hand-over must do, where the specification only says that they may: they go on
//! without a time limit, copy lost keys again, and keep their tables right.

mod failovers;

use slotproof_model::migration::{
    Call, End, JobEffect, JobInput, JobName, JobTimer, Message, Notice, Outcome, Terms,
};
use slotproof_model::{Body, Effect, Epoch, Input, Reply, Rules, Slot};

use super::{A, B, C, Cluster, R, id, slots};

const MOVED: Outcome = Outcome::Moved(Epoch(4));

fn job() -> JobName {
    JobName::parse(&[b'f'; 40]).unwrap()
}

/// Slot 1 moves from A to B, whose replica is R.
fn terms() -> String {
    format!("{}/1-1/{}/{},{}/{}", job(), id(A), id(B), id(R), id(C))
}

/// Returns a cluster in which these nodes have started with an undecided record.
fn in_doubt(nodes: &[usize]) -> Cluster {
    let mut cluster = Cluster::new(Rules::hardened());
    for &node in nodes {
        let side = if node == A { "source" } else { "target" };
        cluster.nodes[node].load_handovers(&format!("{side}/0/-/-/0/{}", terms())).unwrap();
    }
    cluster
}

/// The slot has moved, and B has lost its key. It has asked A.
fn without_import() -> Cluster {
    let mut cluster = in_doubt(&[A, B]);
    cluster.learns(A, MOVED);
    cluster.learns(B, MOVED);
    assert_eq!(cluster.owner(B, 1), Some(A));
    cluster.job_step(B, JobInput::Repeat, None);
    cluster
}

fn begun() -> Cluster {
    let mut cluster = in_doubt(&[]);
    assert_eq!(cluster.command(A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE B"), Reply::Ok);
    cluster
}

impl Cluster {
    fn call(&mut self, from: usize, to: usize, call: Call) {
        let out = self.job_step(to, JobInput::Called { from: id(from), call }, None);
        if out.0.iter().any(|effect| matches!(effect, Effect::Send { .. })) {
            (0..4).filter(|other| *other != to).for_each(|other| self.ping(to, other));
        }
    }

    fn learns(&mut self, node: usize, outcome: Outcome) {
        self.call(C, node, Call::Decided { job: job(), outcome });
    }

    /// Delivers all that the nodes send by themselves. No timer ends, and no call is repeated.
    fn flow(&mut self) {
        loop {
            self.deliver_until(None);
            let is_sent = |(_, it): &(usize, JobEffect)| {
                matches!(it, JobEffect::Call { .. } | JobEffect::TellReplicas(_))
            };
            let Some(next) = self.log.iter().position(is_sent) else { return };
            match self.log.remove(next) {
                (from, JobEffect::Call { to, call }) => {
                    self.call(from, (0..4).find(|it| id(*it) == to).unwrap(), call)
                }
                (B, JobEffect::TellReplicas(notice)) => {
                    drop(self.job_step(R, JobInput::FromMaster(notice), None))
                }
                _ => {}
            }
        }
    }

    fn has_called(&self, node: usize, wanted: impl Fn(&Call) -> bool) -> bool {
        self.has(node, |effect| matches!(effect, JobEffect::Call { call, .. } if wanted(call)))
    }
}

#[test]
fn a_move_needs_no_timer() {
    let mut cluster = begun();
    cluster.deliver_until(None);
    assert!(matches!(
        cluster.notices(B)[..],
        [Notice::Importing { .. }, Notice::Copied(_), Notice::Handover(_)]
    ));
    cluster.flow();
    assert_eq!([A, B, R].map(|node| cluster.ends(node)), [[(End::Success, "")]; 3]);
    assert_eq!([A, B, C, R].map(|node| cluster.owner(node, 1)), [Some(B); 4]);
    assert_eq!([A, B].map(|node| cluster.has_key(node, 1)), [false, true]);
    assert!(cluster.has(B, |it| matches!(it, JobEffect::Send { message: Message::Decided(MOVED), .. })));
    assert_eq!(cluster.nodes[B].recent_imports().get(&Slot::new(1)), Some(&id(A)));
    cluster.step(B, Input::ReplicaJoined);
    assert!(matches!(cluster.notices(B)[..], [Notice::Settled { outcome: MOVED, .. }]));
}

#[test]
fn a_cancel_in_the_freeze_asks_the_voters_at_once() {
    let mut cluster = begun();
    cluster.deliver_until(None);
    cluster.command(A, "CANCELSLOTMIGRATIONS");
    cluster.flow();
    assert_eq!((cluster.ends(A), cluster.owner(A, 1)), (vec![(End::Cancelled, "")], Some(A)));
    assert_eq!(cluster.ends(B)[0].1, format!("Replica {} has not confirmed the hand-over in time", id(R)));
}

#[test]
fn an_import_goes_on_when_the_own_export_has_ended() {
    let mut cluster = in_doubt(&[A]);
    cluster.command(C, "MIGRATESLOTS SLOTSRANGE 3 3 NODE A");
    cluster.flow();
    assert_eq!(cluster.stages(A), ["waiting-for-replicas"]);
    cluster.learns(A, Outcome::Stayed);
    assert_eq!(cluster.stages(A), ["deciding"]);
    assert_eq!(cluster.notices(A), [Notice::Settled { job: job(), outcome: Outcome::Stayed }]);
}

#[test]
fn a_target_without_the_keys_gets_them_again() {
    let mut cluster = without_import();
    cluster.flow();
    assert_eq!((cluster.owner(B, 1), cluster.has_key(B, 1)), (Some(B), true));
    assert!(cluster.nodes.iter().all(|node| node.jobs().is_empty()));
}

#[test]
fn it_takes_the_slot_if_the_source_has_no_key_either() {
    let mut cluster = without_import();
    cluster.keys[A].0.clear();
    cluster.flow();
    assert_eq!(cluster.owner(B, 1), Some(B));
}

#[test]
fn a_second_copy_whose_keys_have_expired_is_not_asked_for_again() {
    let mut cluster = without_import();
    cluster.call(B, A, Call::Lacks(job()));
    cluster.keys[A].0.clear();
    cluster.deliver_until(None);
    assert_eq!(cluster.owner(B, 1), Some(B));
}

#[test]
fn force_ends_a_second_copy_on_both_sides() {
    let mut cluster = without_import();
    cluster.call(B, A, Call::Lacks(job()));
    cluster.deliver_until(Some(&Message::SnapshotEof));
    assert_eq!(cluster.command(B, "CANCELSLOTMIGRATIONS FORCE"), Reply::Ok);
    assert_eq!((cluster.owner(B, 1), cluster.has_key(B, 1)), (Some(B), false));
    cluster.ping(B, A);
    cluster.call(B, A, Call::Settled(job()));
    assert!(cluster.nodes.iter().all(|node| node.jobs().is_empty()));
}

#[test]
fn gone_is_not_taken_for_settled() {
    let mut cluster = in_doubt(&[]);
    let record = format!("target/0/-/moved2/0/{}/1-1/{},{}/{},{}/", job(), id(A), id(C), id(B), id(R));
    cluster.nodes[B].load_handovers(&record).unwrap();
    cluster.call(A, B, Call::Gone(job()));
    cluster.command(R, "FAILOVER TAKEOVER");
    cluster.ping(R, B);
    cluster.job_step(B, JobInput::Loaded(Vec::new()), None);
    cluster.job_step(B, JobInput::Tidy, None);
    assert!(cluster.nodes[B].handovers().iter().map(|it| it.is_open()).eq([false]));
}

#[test]
fn a_replica_confirms_terms_that_come_without_other_notices() {
    let mut cluster = in_doubt(&[]);
    cluster.job_step(R, JobInput::FromMaster(Notice::Handover(Terms::parse(&terms()).unwrap().into())), None);
    assert!(cluster.has_called(R, |call| *call == Call::Confirmed(job())));
    cluster.tell(C, R, Body::Fail(id(B)));
    assert!(cluster.has_called(R, |call| matches!(call, Call::Prepare { .. })));
}

#[test]
fn an_inquiry_and_a_notice_bring_the_outcome_with_its_epoch() {
    let inquiry = JobInput::Called { from: id(A), call: Call::Inquire { job: job(), outcome: Some(MOVED) } };
    for input in [inquiry, JobInput::FromMaster(Notice::Settled { job: job(), outcome: MOVED })] {
        let mut cluster = in_doubt(&[R]);
        cluster.job_step(R, input, None);
        assert_eq!((cluster.owner(R, 1), cluster.nodes[R].current_epoch()), (Some(B), Epoch(4)));
    }
}

#[test]
fn an_election_below_the_epoch_of_the_move_begins_again() {
    let mut cluster = in_doubt(&[]);
    cluster.command(R, "FAILOVER FORCE");
    cluster.nodes[R].load_handovers(&format!("target/0/-/-/0/{}", terms())).unwrap();
    cluster.learns(R, MOVED);
    assert_eq!(cluster.nodes[R].election().epoch, Epoch(5));
}

#[test]
fn the_slot_leaves_a_source_of_any_epoch_and_stays_at_a_later_owner() {
    let update = |node, of: &[u16]| Body::Update { node: id(node), config_epoch: Epoch(9), slots: slots(of) };
    let mut cluster = in_doubt(&[B, R]);
    cluster.tell(C, R, update(A, &[0, 1]));
    cluster.learns(R, MOVED);
    assert_eq!(cluster.owner(R, 1), Some(B));
    cluster.keys[B].0.insert(1);
    cluster.tell(A, B, update(C, &[1, 3]));
    cluster.learns(B, MOVED);
    assert_eq!(cluster.owner(B, 1), Some(C));
}

#[test]
fn the_source_keeps_a_moved_slot_only_if_the_whole_target_is_forgotten() {
    for (forgotten, owner) in [(&["B"][..], None), (&["B", "R"], Some(A))] {
        let mut cluster = in_doubt(&[A]);
        forgotten
            .iter()
            .for_each(|node| assert_eq!(cluster.command(A, &format!("FORGET {node}")), Reply::Ok));
        let call = Call::Decided { job: job(), outcome: MOVED };
        let out = cluster.job_step(A, JobInput::Called { from: id(C), call }, None);
        assert_eq!((cluster.owner(A, 1), cluster.has_key(A, 1)), (owner, true));
        assert_eq!(out.0.contains(&Effect::TellReplicas), owner.is_none());
    }
}

#[test]
fn a_target_without_slots_counts_as_a_voter_at_once() {
    let mut cluster = in_doubt(&[B]);
    cluster.keys[B].0.insert(1);
    cluster.tell(A, B, Body::Update { node: id(C), config_epoch: Epoch(9), slots: slots(&[2, 3]) });
    assert_eq!((cluster.nodes[B].myself().master, cluster.nodes[B].size()), (None, 2));
    cluster.learns(B, MOVED);
    assert_eq!(cluster.nodes[B].size(), 3);
}

#[test]
fn the_digest_has_the_outcome_and_a_reset_drops_the_record() {
    let digests = ["stayed", "moved4"].map(|outcome| {
        let mut cluster = in_doubt(&[]);
        cluster.nodes[C].load_handovers(&format!("-/0/-/{outcome}/1/{}", terms())).unwrap();
        let digest = cluster.nodes[C].digest();
        assert_eq!((cluster.command(C, "RESET"), cluster.nodes[C].saved_handovers()), (Reply::Ok, None));
        digest
    });
    assert_ne!(digests[0], digests[1]);
}

#[test]
fn a_replica_that_fails_during_the_copy_ends_the_job_at_the_next_stage() {
    let (export, import) = ((B, "2 2 NODE A"), (A, "1 1 NODE B"));
    for ((source, words), before, stage) in [
        (export, Message::Offered, "reading-establish-response"),
        (export, Message::RequestPause, "waiting-for-voters"),
        (import, Message::HandOver, "waiting-for-ack"),
        (import, Message::SnapshotEof, "catching-up"),
        (import, Message::RequestPause, "waiting-for-paused"),
    ] {
        let mut cluster = in_doubt(&[]);
        cluster.command(source, &format!("MIGRATESLOTS SLOTSRANGE {words}"));
        cluster.deliver_until(Some(&before));
        cluster.tell(C, B, Body::Fail(id(R)));
        cluster.deliver_until(None);
        assert!(cluster.ends(B)[0].1.starts_with(&format!("Replica {} is down", id(R))));
        assert!(cluster.has(B, |it| matches!(it, JobEffect::Ended { job, .. } if job.stage.name() == stage)));
    }
}

#[test]
fn a_job_ends_if_the_shard_is_not_that_of_its_terms() {
    for (source, words, before, stage) in [
        (B, "2 2 NODE A", None, "waiting-to-freeze"),
        (A, "1 1 NODE B", Some(&Message::RequestPause), "waiting-for-paused"),
        (A, "1 1 NODE B", None, "waiting-for-replicas"),
    ] {
        let mut cluster = in_doubt(&[]);
        cluster.command(source, &format!("MIGRATESLOTS SLOTSRANGE {words}"));
        cluster.deliver_until(before);
        cluster.command(R, "REPLICATE C");
        cluster.ping(R, B);
        cluster.on_job(B, |job| JobInput::Called { from: id(R), call: Call::Confirmed(job) });
        cluster.deliver_until(None);
        assert!(cluster.ends(B)[0].1.starts_with("The replicas of this node have changed"));
        assert!(cluster.has(B, |it| matches!(it, JobEffect::Ended { job, .. } if job.stage.name() == stage)));
    }
}

#[test]
fn a_second_copy_has_another_name_than_its_job() {
    for first in ["0", "1", "f"] {
        let (mut cluster, terms) = (in_doubt(&[]), terms().replacen('f', first, 1));
        let job = Terms::parse(&terms).unwrap().job;
        cluster.nodes[A].load_handovers(&format!("source/0/-/-/0/{terms}")).unwrap();
        cluster.call(C, A, Call::Decided { job, outcome: MOVED });
        cluster.call(B, A, Call::Lacks(job));
        assert_ne!(cluster.nodes[A].jobs()[0].name, job);
    }
}

#[test]
fn the_digest_has_the_name_of_a_record() {
    let digests = [terms(), terms().replacen('f', "e", 1)].map(|terms| {
        let mut cluster = in_doubt(&[]);
        cluster.nodes[C].load_handovers(&format!("-/0/-/-/0/{terms}")).unwrap();
        cluster.nodes[C].digest()
    });
    assert_ne!(digests[0], digests[1]);
}

#[test]
fn a_repeated_job_has_another_name_and_leaves_another_digest() {
    let mut cluster = in_doubt(&[]);
    let [first, second] = [(); 2].map(|()| {
        cluster.command(A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE B");
        let name = cluster.nodes[A].jobs()[0].name;
        cluster.command(A, "CANCELSLOTMIGRATIONS");
        (name, cluster.nodes[A].digest())
    });
    assert_ne!(first.0, second.0);
    assert_ne!(first.1, second.1);
}

#[test]
fn a_source_forwards_writes_and_can_time_out_only_before_the_freeze() {
    let mut cluster = begun();
    for (next, forwards, times_out) in [(Some(Message::SnapshotEof), true, true), (None, false, false)] {
        cluster.deliver_until(next.as_ref());
        let job = &cluster.nodes[A].jobs()[0];
        assert_eq!((job.forwards_writes(), job.runs(JobTimer::Silence)), (forwards, times_out), "{job:?}");
    }
}

#[test]
fn a_source_forwards_no_write_before_the_target_has_agreed() {
    let cluster = begun();
    assert_eq!(cluster.stages(A), ["reading-establish-response"]);
    assert!(!cluster.nodes[A].jobs()[0].forwards_writes());
}
