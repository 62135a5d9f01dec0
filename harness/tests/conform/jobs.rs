//! Tests what the conformance check finds in the records about jobs.

use std::path::Path;

use slotproof::lab::conform::{Difference, conform};
use slotproof_model::migration::{JobInput, JobName, Message};
use slotproof_model::{Config, Effects, NoKeys, NodeId, NodeState, Rules, SLOTS, Slot, SlotSet};
use slotproof_node::trace::{Event, JobEvent, TraceWriter};

/// Records that a node refuses the stream of a stranger, and replays these records after `change`.
fn replay(change: impl Fn(&mut Vec<JobEvent>)) -> Result<u64, Box<Difference>> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.trace");
    let config = Config { rules: Rules::hardened(), ..Config::default() };
    let mut state = NodeState::new(NodeId::from_seed(1), &config);
    let mut trace = TraceWriter::create(path.to_str().unwrap(), 0, 1000, &config, &state).unwrap();
    let (job, mut slots) = (JobName::parse(&[b'a'; 40]).unwrap(), SlotSet::new(SLOTS));
    slots.insert(Slot::new(5));
    let input = JobInput::Opened(Message::Establish { job, source: NodeId::from_seed(2), slots });
    let mut out = Effects::new();
    state.job_step(&config, input.clone(), &NoKeys, &mut out);
    let (effects, digest) = (postcard::to_vec(&out.0).unwrap(), state.digest());
    let step = JobEvent::Step { input, answers: Vec::new(), unsaved: None, effects, digest };
    let mut events = vec![step, JobEvent::Effects(state.take_job_effects())];
    change(&mut events);
    events.iter().for_each(|event| trace.job(event).unwrap());
    trace.write(Event::End).unwrap();
    trace.flush().unwrap();
    conform(&[path]).map(|report| report.steps)
}

#[test]
fn the_effects_of_a_job_must_be_those_of_the_model() {
    assert_eq!(replay(|_| {}).unwrap(), 1);
    let problem = |change: fn(&mut Vec<JobEvent>)| replay(change).unwrap_err().problem;
    assert!(problem(|events| drop(events.pop())).starts_with("the shell was told to take [Refuse("));
    assert_eq!(problem(|events| events[1] = JobEvent::Effects(Vec::new())), "the effects of jobs differ");
    assert!(problem(|events| drop(events.remove(0))).ends_with("that was not its turn"));
}

#[test]
fn a_trace_of_format_17_is_replayed() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conform/format-17.trace");
    assert_eq!(conform(&[path]).unwrap().steps, 3);
}
