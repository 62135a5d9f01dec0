//! Tests that the verdict on a hand-over does not depend on the clocks of its nodes.

use std::cell::RefCell;

use slotproof::lab::conform::conform;
use slotproof_model::migration::{Call, JobInput, JobName, Outcome};
use slotproof_model::{
    Config, Dice, Effect, Effects, Epoch, Input, Keyspace, Link, NodeId, Receipt, Rules, Slot, wire,
};
use slotproof_node::trace::{Answer, Event, TraceWriter, frame_hash};

use super::{carry_out, member};

const HOUR_US: u64 = 3_600_000_000;

/// Has one key in each slot, and notes its answers.
#[derive(Default)]
struct Keys(RefCell<Vec<Answer>>);

impl Keyspace for Keys {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        self.0.borrow_mut().push(Answer::InSlot(slot, 1));
        1
    }

    fn total_keys(&self) -> u64 {
        self.0.borrow_mut().push(Answer::Total(1));
        1
    }
}

/// Node 3 hands slot 5 over to node 2, and deletes its key when it hears a claim at epoch 4. By its trace,
/// the target was killed once, and learns `outcome`. Returns the violations.
fn violations(outcome: Outcome, target_begins_us: u64) -> Vec<String> {
    let (dir, id) = (tempfile::tempdir().unwrap(), NodeId::from_seed);
    let config = Config { rules: Rules::hardened(), ..Config::default() };
    let job = JobName::parse(&[b'a'; 40]).unwrap();
    let begin = |me: u128, side: &str, begins_us: u64| {
        let mut state = member(me, &config);
        // The record of the source only votes. An open one would keep the key until the target has settled.
        let acts = if side == "source" { "-" } else { side };
        state.load_handovers(&format!("{acts}/0/-/-/0/{job}/5-5/{}/{}/{}", id(3), id(2), id(1))).unwrap();
        let path = dir.path().join(side);
        (TraceWriter::create(path.to_str().unwrap(), begins_us, 1000, &config, &state).unwrap(), state)
    };
    let target_learns = |outcome| {
        let (mut trace, mut state) = begin(2, "target", target_begins_us);
        let input = Input::Job(JobInput::Called { from: id(1), call: Call::Decided { job, outcome } });
        let (keys, mut out) = (Keys::default(), Effects::new());
        state.step(&config, input.clone(), &keys, &mut out);
        trace.write(Event::Received { link: 1, from: id(1), frame: 0 }).unwrap();
        trace.step(input, keys.0.take(), None, &out.0, state.digest()).unwrap();
        carry_out(&mut trace, &out, true, false);
        trace.flush().unwrap();
        out.0
            .into_iter()
            .find_map(|it| if let Effect::Send { message, .. } = it { Some(message) } else { None })
    };
    let message = target_learns(Outcome::Moved(Epoch(4))).expect("a claim");
    target_learns(outcome);

    let (mut trace, mut state) = begin(3, "source", HOUR_US);
    trace
        .write(Event::Received { link: 1, from: id(2), frame: frame_hash(&wire::encode(&message)) })
        .unwrap();
    let (link, receipt) = (Link::Inbound(Some(id(2))), Receipt::default());
    let input = Input::Receive { link, message, receipt, dice: Dice::Least };
    let (keys, mut out) = (Keys::default(), Effects::new());
    state.step(&config, input.clone(), &keys, &mut out);
    assert!(out.0.contains(&Effect::DropKeys(Slot::new(5))), "{out:?}");
    trace.step(input, keys.0.take(), None, &out.0, state.digest()).unwrap();
    carry_out(&mut trace, &out, true, false);
    trace.flush().unwrap();
    // Without this trace, which is cut off, the merge would wait for the frames of the target.
    let killed = dir.path().join("killed");
    TraceWriter::create(killed.to_str().unwrap(), 0, 1000, &config, &member(2, &config)).unwrap();
    conform(&["source", "target", "killed"].map(|side| dir.path().join(side))).unwrap().violations
}

#[test]
fn a_claim_may_seem_earlier_than_its_decision() {
    for begins_us in [0, 2 * HOUR_US] {
        assert_eq!(violations(Outcome::Moved(Epoch(4)), begins_us), [""; 0]);
    }
}

#[test]
fn a_deletion_for_a_claim_that_was_not_decided_violates_s10() {
    for outcome in [Outcome::Stayed, Outcome::Moved(Epoch(5))] {
        let expected = "source, step 1: the property that a former owner deletes only moved keys (S10) is violated: \
        1 keys of slot 5 are deleted, and its owner did not get them";
        assert_eq!(violations(outcome, 2 * HOUR_US), [expected]);
    }
}
