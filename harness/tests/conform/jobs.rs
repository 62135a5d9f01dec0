//! Tests what the conformance check finds in the records about jobs.

use std::path::Path;

use slotproof::lab::conform::{Difference, conform};
use slotproof_model::migration::{JobEffect, JobInput, JobName, Message};
use slotproof_model::{
    Config, Effect, Effects, Input, NoKeys, NodeId, NodeState, Rules, SLOTS, Slot, SlotSet,
};
use slotproof_node::trace::{Entry, Event, Record, TraceReader, TraceWriter};

/// Records that a node refuses the stream of a stranger, and replays that step after `change` of its effects.
fn replay(change: fn(&mut Vec<Effect>)) -> Result<u64, Box<Difference>> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.trace");
    let config = Config { rules: Rules::hardened(), ..Config::default() };
    let mut state = NodeState::new(NodeId::from_seed(1), &config);
    let mut trace = TraceWriter::create(path.to_str().unwrap(), 0, 1000, &config, &state).unwrap();
    let (job, mut slots) = (JobName::parse(&[b'a'; 40]).unwrap(), SlotSet::new(SLOTS));
    slots.insert(Slot::new(5));
    let input = JobInput::Opened(Message::Establish { job, source: NodeId::from_seed(2), slots });
    let (input, mut out) = (Input::Job(input), Effects::new());
    state.step(&config, input.clone(), &NoKeys, &mut out);
    change(&mut out.0);
    trace.step(input, Vec::new(), None, &out.0, state.digest()).unwrap();
    trace.write(Event::End).unwrap();
    trace.flush().unwrap();
    conform(&[path]).map(|report| report.steps)
}

#[test]
fn the_effects_of_a_job_must_be_those_of_the_model() {
    assert_eq!(replay(|_| {}).unwrap(), 1);
    for change in [Vec::clear, |it: &mut Vec<Effect>| it[0] = Effect::Job(JobEffect::Refuse("no".into()))] {
        let difference = replay(change).unwrap_err();
        assert!(difference.problem.starts_with("effect 1 of Opened("), "{difference}");
        assert!(difference.model.is_some_and(|it| it.starts_with("Job(Refuse(")));
    }
}

/// These formats record the effects for jobs behind the other duties of their step.
#[test]
fn the_effects_of_a_job_are_compared_in_the_formats_up_to_21() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/3b75ccbe/traces/handover/a.trace");
    let (bytes, mut records) = (std::fs::read(path).unwrap(), Vec::new());
    let mut rest = &bytes[..];
    while let Some(length) = rest.first_chunk().map(|it| u32::from_le_bytes(*it) as usize) {
        records.push(rest.split_off(..8 + length).unwrap());
    }
    let mut reader = TraceReader::new(&bytes[..]).unwrap().1;
    let entries = Vec::from_iter(std::iter::from_fn(|| reader.next_entry()).map(Result::unwrap));
    let is_taken = |it: &Entry| matches!(it, Entry::Bus(Record { what: Event::JobEffects(_), .. }));
    let taken = Vec::from_iter((1..records.len()).filter(|at| is_taken(&entries[at - 1])));
    let (first, second) = (taken[0], taken[1]);
    let problem = |in_its_place: &[&[u8]]| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, [&records[..first], in_its_place, &records[first + 1..]].concat().concat())
            .unwrap();
        conform(&[file.path().into()]).unwrap_err().problem
    };
    assert!(problem(&[]).starts_with("the shell was told to take ["));
    assert!(problem(&[records[second]]).starts_with("the effects of jobs differ"));
    assert!(
        problem(&[records[first]; 2])
            .starts_with("the shell took effects of jobs, and that was not its turn")
    );
}

#[test]
fn a_trace_of_format_17_is_replayed() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conform/format-17.trace");
    assert_eq!(conform(&[path]).unwrap().steps, 3);
}
