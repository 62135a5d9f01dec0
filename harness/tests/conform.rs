//! Tests what the conformance check finds, and where: a changed effect, a missing input, other
//! rules, a server that skips an fsync, and a damaged byte.

mod clocks;
mod gate;
mod jobs;
mod shard;

use std::path::{Path, PathBuf};

use slotproof::lab::conform::{Difference, conform};
use slotproof_model::migration::JobEffect;
use slotproof_model::{
    Address, Command, Config, Dice, Effect, Effects, Input, Link, NoKeys, NodeId, NodeState, Receipt, Timer,
    nodes_conf, wire,
};
use slotproof_node::trace::{Answer, Event, TraceWriter, frame_hash};

/// The fault that is put into a trace.
#[derive(Clone, Copy, PartialEq)]
enum Wrong {
    Nothing,
    AlteredEffect,
    DroppedInput,
    OtherRules,
    SkippedFsync,
}

/// Returns the inputs of a single node, which starts, takes slots and raises its epoch.
fn inputs() -> Vec<Input> {
    let command = |line: &str| {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        Input::Command { command: Command::parse(&words).unwrap(), dice: Dice::Roll(1) }
    };
    let peer = NodeId::from_seed(2);
    let me = NodeId::from_seed(1);
    vec![
        Input::Start,
        Input::Timer(Timer::StartupDelay),
        command("ADDSLOTSRANGE 0 99"),
        command("BUMPEPOCH"),
        command(&format!("SETSLOT 5 IMPORTING {me}")),
        command(&format!("FORGET {peer}")),
        command("SETSLOT 200 STABLE"),
    ]
}

/// Records that the server has done what a step asks for. Without `syncs` it leaves out each fsync.
/// A server that is not connected sends nothing.
fn carry_out(trace: &mut TraceWriter, out: &Effects, syncs: bool, is_connected: bool) {
    for effect in &out.0 {
        match effect {
            Effect::Persist { fsync } => {
                trace.write(Event::Written).unwrap();
                if *fsync && syncs {
                    trace.write(Event::Synced).unwrap();
                }
            }
            Effect::DropKeys(slot) => trace.write(Event::Dropped { slot: *slot, keys: 1 }).unwrap(),
            Effect::Send { .. } | Effect::Job(JobEffect::Call { .. }) if !is_connected => {
                trace.write(Event::Unsent).unwrap()
            }
            Effect::Send { message, .. } => {
                let frame = frame_hash(&wire::encode(message));
                trace.write(Event::Sent { link: 1, frame, stamps: Vec::new() }).unwrap();
            }
            _ => {}
        }
    }
}

fn record(path: &Path, wrong: Wrong) {
    let config = Config { announce: Address { port: 7000, ..Address::default() }, ..Config::default() };
    let mut state = NodeState::new(NodeId::from_seed(1), &config);
    let mut told = config.clone();
    told.rules.size_starts_at_one = true;
    told.rules.setslot_fsyncs = wrong == Wrong::OtherRules;
    let mut trace = TraceWriter::create(path.to_str().unwrap(), 0, 1000, &told, &state).unwrap();
    for (n, input) in inputs().into_iter().enumerate() {
        let mut out = Effects::new();
        state.step(&config, input.clone(), &NoKeys, &mut out);
        let digest = state.digest();
        if wrong == Wrong::DroppedInput && n == 2 {
            continue;
        }
        let mut effects = out.0.clone();
        if wrong == Wrong::AlteredEffect && n == 3 {
            effects.push(Effect::FlushAll);
        }
        let answers = if input == Input::Start { vec![Answer::Total(0)] } else { Vec::new() };
        trace.step(input, answers, None, &effects, digest).unwrap();
        carry_out(&mut trace, &out, !(wrong == Wrong::SkippedFsync && n == 3), true);
    }
    trace.write(Event::End).unwrap();
    trace.flush().unwrap();
}

fn replay(wrong: Wrong, damage: impl Fn(&Path)) -> Result<u64, Box<Difference>> {
    let dir = tempfile::tempdir().unwrap();
    let path: PathBuf = dir.path().join("a.trace");
    record(&path, wrong);
    damage(&path);
    conform(&[path]).map(|r| r.steps)
}

#[test]
fn a_run_as_it_was_conforms() {
    assert_eq!(replay(Wrong::Nothing, |_| {}).unwrap(), 7);
}

#[test]
fn an_altered_effect_is_named_at_its_step() {
    let d = replay(Wrong::AlteredEffect, |_| {}).unwrap_err();
    assert_eq!(d.step, 4, "{d}");
    assert!(d.problem.contains("effect") && d.trace_says.as_deref() == Some("FlushAll"), "{d}");
}

#[test]
fn a_dropped_input_is_noticed_at_the_next_step() {
    let d = replay(Wrong::DroppedInput, |_| {}).unwrap_err();
    assert_eq!(d.step, 3, "{d}");
}

#[test]
fn a_trace_made_under_other_rules_differs_where_they_do() {
    let d = replay(Wrong::OtherRules, |_| {}).unwrap_err();
    assert_eq!(d.step, 7, "SETSLOT asks for fsync by the rules that the trace claims: {d}");
    assert!(d.model.as_deref().is_some_and(|m| m.contains("fsync: true")), "{d}");
}

#[test]
fn a_shell_that_skips_an_fsync_is_named() {
    let d = replay(Wrong::SkippedFsync, |_| {}).unwrap_err();
    assert_eq!(d.step, 4, "{d}");
    assert!(d.problem.contains("fsync"), "{d}");
}

#[test]
fn a_damaged_byte_is_named_at_its_record() {
    let flip = |path: &Path| {
        let mut bytes = std::fs::read(path).unwrap();
        let at = bytes.len() - 3;
        bytes[at] ^= 1;
        std::fs::write(path, bytes).unwrap();
    };
    let d = replay(Wrong::Nothing, flip).unwrap_err();
    assert!(d.problem.contains("damaged"), "{d}");
    assert!(d.record > 7, "{d}");
}

/// Returns a node of a cluster with the voters 1 to 3, the replica 4 of the first, and the master 5
/// without slots.
fn member(me: u128, config: &Config) -> NodeState {
    let (id, first) = (NodeId::from_seed, NodeId::from_seed(1));
    let line = |(n, rest): (u128, &str)| {
        let myself = if n == me { "myself," } else { "" };
        format!("{} 10.0.0.{n}:1@2 {myself}{rest}\n", id(n))
    };
    let replica = format!("slave {first} 0 0 1 connected");
    let roles = [
        "master - 0 0 1 connected 0",
        "master - 0 0 2 connected 1",
        "master - 0 0 3 connected 2-16383",
        &replica,
        "master - 0 0 0 connected",
    ];
    let text = (1..).zip(roles).map(line).collect::<String>() + "vars currentEpoch 3 lastVoteEpoch 0\n";
    NodeState::from_saved(&nodes_conf::parse(text.as_bytes()).unwrap().unwrap().saved, config)
}

/// The replica takes over. Later the second master, which has not heard of that, marks the third one FAIL
/// by its own suspicion and a report. Returns the numbers of violations and of unavoidable steps.
fn fail_by_report_of(reporter: u128) -> (usize, usize) {
    let (dir, config, id) = (tempfile::tempdir().unwrap(), Config::default(), NodeId::from_seed);
    let mut paths = Vec::new();
    // Each trace begins an hour after the one before. It returns the effects of its last step.
    let mut run = |me: u128, inputs: Vec<Input>| {
        let (mut state, mut out) = (member(me, &config), Effects::new());
        let path = dir.path().join(format!("{me}.trace"));
        let begins_us = 3_600_000_000 * paths.len() as u64;
        let mut trace =
            TraceWriter::create(path.to_str().unwrap(), begins_us, 1000, &config, &state).unwrap();
        for input in inputs {
            if let Input::Receive { message, .. } = &input {
                let (from, frame) = (message.header.sender, frame_hash(&wire::encode(message)));
                trace.write(Event::Received { link: 1, from, frame }).unwrap();
            }
            out = Effects::new();
            state.step(&config, input.clone(), &NoKeys, &mut out);
            trace.step(input, Vec::new(), None, &out.0, state.digest()).unwrap();
            carry_out(&mut trace, &out, true, false);
        }
        trace.flush().unwrap();
        paths.push(path);
        out
    };
    let command = Command::parse(&[&b"FAILOVER"[..], b"TAKEOVER"]).unwrap();
    run(4, vec![Input::Command { command, dice: Dice::Least }]);
    let suspects = Input::Timer(Timer::PongOverdue(id(3)));
    let sent = run(reporter, vec![suspects.clone(), Input::HeartbeatDue { to: id(2), dice: Dice::Least }]);
    let message = sent.0.into_iter().find_map(|effect| match effect {
        Effect::Send { message, .. } => Some(message),
        _ => None,
    });
    if reporter != 1 {
        run(1, Vec::new());
    }
    let (link, receipt) = (Link::Inbound(None), Receipt::default());
    run(2, vec![suspects, Input::Receive { link, message: message.unwrap(), receipt, dice: Dice::Least }]);
    let report = conform(&paths).unwrap();
    (report.violations.len(), report.unavoidable.len())
}

/// H53, and H38 of the rules of Redis.
#[test]
fn only_the_report_of_a_replaced_voter_is_unavoidable() {
    assert_eq!(fail_by_report_of(1), (0, 1));
    assert_eq!(fail_by_report_of(5), (1, 0));
}

/// The first node sends a PING to the second, gets its PONG, and sends an equal PING to the third. That
/// one records it `times` times, and its clock is far behind. Returns the number of matched frames.
fn equal_pings(times: usize) -> Result<u64, Box<Difference>> {
    let (dir, config, id) = (tempfile::tempdir().unwrap(), Config::default(), NodeId::from_seed);
    let paths = [1, 2, 3].map(|me| dir.path().join(format!("{me}.trace")));
    let mut nodes = [(1, 1), (2, 2), (3, 0)].map(|(me, hours): (u128, u64)| {
        let (state, path) = (member(me, &config), paths[me as usize - 1].to_str().unwrap());
        (TraceWriter::create(path, 3_600_000_000 * hours, 1000, &config, &state).unwrap(), state)
    });
    let mut step = |at: usize, input: Input| {
        let ((trace, state), mut out) = (&mut nodes[at - 1], Effects::new());
        if let Input::Receive { message, .. } = &input {
            let (from, frame) = (message.header.sender, frame_hash(&wire::encode(message)));
            trace.write(Event::Received { link: 1, from, frame }).unwrap();
        }
        state.step(&config, input.clone(), &NoKeys, &mut out);
        trace.step(input, Vec::new(), None, &out.0, state.digest()).unwrap();
        carry_out(trace, &out, true, true);
        out.0.into_iter().find_map(|effect| match effect {
            Effect::Send { message, .. } => Some(message),
            _ => None,
        })
    };
    let ping = |to: u128| Input::HeartbeatDue { to: id(to), dice: Dice::Least };
    let receive =
        |link, message| Input::Receive { link, message, receipt: Receipt::default(), dice: Dice::Least };
    let first = step(1, ping(2)).unwrap();
    let pong = step(2, receive(Link::Inbound(None), first.clone())).unwrap();
    step(1, receive(Link::Outbound(id(2)), pong));
    assert_eq!(step(1, ping(3)).unwrap(), first);
    for _ in 0..times {
        step(3, receive(Link::Inbound(None), first.clone()));
    }
    for (trace, _) in &mut nodes {
        trace.write(Event::End).unwrap();
        trace.flush().unwrap();
    }
    conform(&paths).map(|report| report.frames)
}

#[test]
fn equal_frames_to_two_nodes_are_matched_although_the_clocks_differ() {
    assert_eq!(equal_pings(1).unwrap(), 3);
}

#[test]
fn a_frame_that_arrives_more_often_than_it_was_sent_is_named() {
    let d = equal_pings(2).unwrap_err();
    assert!(d.problem.contains("never sent"), "{d}");
}
