//! Merges the traces of a cluster into one run, and replays it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use slotproof_model::check::meanings::{failure_in_words, property_in_words};
use slotproof_model::check::properties::{
    NodeStep, s4_epoch_monotone, s5_applies, s5_fail_quorum, s9_no_stale_owner_serve, voters_among,
};
use slotproof_model::migration::JobInput;
use slotproof_model::{Effect, Effects, Epoch, Input, NodeId, Note, Slot, SlotSet};
use slotproof_node::trace::{Entry, Event, Record, TraceError, TraceReader};

use super::deletion::Deletion;
use super::jobs::Jobs;
use super::{Coverage, Difference, Replay, Replayed, earlier, gate, open};

/// The result of replaying a run.
#[derive(Debug)]
pub struct Report {
    /// Traces replayed.
    pub traces: usize,
    /// Steps of the protocol that were replayed.
    pub steps: u64,
    /// Received frames that a node with a trace had sent.
    pub frames: u64,
    /// Received frames whose sending is in no trace: the sender has no trace, or its trace was cut
    /// off before.
    pub untraced: u64,
    /// Traces that end before their node did, because it was killed.
    pub cut_off: Vec<String>,
    /// The rules that the run exercised.
    pub coverage: Coverage,
    /// Violations of properties during the run, each with its place.
    pub violations: Vec<String>,
    /// Steps in which a node has counted the suspicion of a master that was replaced a moment before.
    /// They violate S5, but no node can avoid that (H53).
    pub unavoidable: Vec<String>,
    /// The duration of the replay.
    pub took: Duration,
}

/// A sender, and the hash of a frame.
type Frame = (NodeId, u64);

/// How many frames of each kind were sent and not yet received. Equal frames to different nodes can't
/// be told apart. So a node whose clock is behind may take the frame of another one, and the number is
/// negative until the sender's next frame of this kind.
type Sent = HashMap<Frame, i64, ahash::RandomState>;

/// The traces that have records left: the time of the next record, and the position of the trace.
type Queue = BTreeSet<(u64, usize)>;

const NEVER_SENT: &str = "a frame was received that its peer never sent";

/// A trace that is being merged.
struct TraceCursor {
    replay: Replay,
    reader: TraceReader<BufReader<File>>,
    /// The record that waits for its turn.
    next: Option<Record>,
    /// The record after `next`, if it had to be read early.
    ahead: Option<Result<Entry, TraceError>>,
    /// The time of the wall clock at which the stamps of the trace start, in microseconds.
    wall_us: u64,
    /// When each failure report was last refreshed, by subject and reporter.
    reported: HashMap<(NodeId, NodeId), u64>,
    validity_us: u64,
    /// How many keys of a slot have arrived (RESTORE), minus those that have left (MIGRATE).
    keys: BTreeMap<Slot, i64>,
    /// The slots that the node owned each time it took over from its master, with its new config
    /// epoch.
    taken_over: Vec<(Epoch, SlotSet)>,
    /// The deletions that no earlier record explains.
    unexplained: Vec<Deletion>,
    /// The frame that the last record has taken from those that were sent.
    received: Option<Frame>,
    last_us: u64,
    done: bool,
}

impl TraceCursor {
    fn open(path: &std::path::Path) -> Result<Self, Box<Difference>> {
        let (name, beginning, reader) = open(path).map_err(Box::new)?;
        let (wall_us, timeout) = (beginning.wall_us, beginning.node_timeout_ms);
        let mut lane = Self {
            replay: Replay::new(name, beginning),
            reader,
            next: None,
            ahead: None,
            wall_us,
            reported: HashMap::new(),
            validity_us: 0,
            keys: BTreeMap::new(),
            taken_over: Vec::new(),
            unexplained: Vec::new(),
            received: None,
            last_us: wall_us,
            done: false,
        };
        lane.timeout(timeout);
        lane.advance()?;
        Ok(lane)
    }

    /// Sets how long failure reports are valid: twice the node timeout. One second is added,
    /// because timers are checked only ten times a second and the machine may be busy.
    fn timeout(&mut self, ms: u64) {
        self.validity_us = ms.saturating_mul(2000).saturating_add(1_000_000);
    }

    /// Reads the next record. A received frame gets the hash that its sender has recorded.
    fn read(&mut self) -> Option<Result<Entry, TraceError>> {
        let mut entry = self.ahead.take().or_else(|| self.reader.next_entry())?;
        if self.replay.version <= earlier::BEFORE_GREETINGS
            && let Ok(Entry::Bus(Record { what: Event::Received { frame, .. }, .. })) = &mut entry
        {
            // If the trace ends before the step, the frame has had no effect.
            let step = self.reader.next_entry()?;
            let Ok(taken) = &step else { return Some(step) };
            *frame = earlier::hash_at_sender(taken).unwrap_or(*frame);
            self.ahead = Some(step);
        }
        Some(entry)
    }

    fn advance(&mut self) -> Result<(), Box<Difference>> {
        self.next = loop {
            match self.read() {
                Some(Ok(Entry::Bus(record))) => break Some(record),
                // No other trace depends on these, so they need not wait for their turn.
                Some(Ok(Entry::Shard(_, event))) => self.replay.take_shard(event)?,
                Some(Ok(_)) => return Err(self.replay.difference("a record of an unknown kind", None, None)),
                // A killed node may leave an incomplete last record.
                Some(Err(e)) if !self.reader.is_cut_off() => {
                    let mut d = self.replay.difference(e.problem.clone(), None, None);
                    d.record = e.record;
                    return Err(d);
                }
                None | Some(Err(_)) => break None,
            }
        };
        self.done = self.next.is_none();
        Ok(())
    }

    fn time(&self) -> u64 {
        self.next.as_ref().map_or(u64::MAX, |record| self.wall_us.saturating_add(record.at_us))
    }
}

/// Replays the merged traces of a cluster. Records are taken in the order of their time stamps, but
/// a frame is never received before it was sent.
pub fn conform(paths: &[PathBuf]) -> Result<Report, Box<Difference>> {
    let begun = Instant::now();
    let mut lanes = paths.iter().map(|p| TraceCursor::open(p)).collect::<Result<Vec<_>, _>>()?;
    let (mut sent, mut jobs) = (Sent::default(), Jobs::default());
    let mut report = Report {
        traces: lanes.len(),
        steps: 0,
        frames: 0,
        untraced: 0,
        cut_off: Vec::new(),
        coverage: Coverage::default(),
        violations: Vec::new(),
        unavoidable: Vec::new(),
        took: Duration::ZERO,
    };
    for state in lanes.iter().map(|lane| lane.replay.state()) {
        // A node may begin with outcomes from its nodes.conf.
        jobs.step(state, state, &mut report.coverage);
    }
    let mut unmatched = BTreeMap::new();
    let place = |lanes: &[TraceCursor], at: usize| lanes[at].next.is_some().then(|| (lanes[at].time(), at));
    let mut queue: Queue = (0..lanes.len()).filter_map(|at| place(&lanes, at)).collect();
    while let Some(at) = next_lane(&lanes, &queue, &sent)? {
        queue.remove(&(lanes[at].time(), at));
        if let Some(frame) = awaited(&lanes, at, &sent) {
            unmatched.insert(frame, lanes[at].replay.difference(NEVER_SENT, None, None));
        }
        take(&mut lanes, at, &mut sent, &mut jobs, &mut report)?;
        queue.extend(place(&lanes, at));
    }
    let is_missing =
        |frame: &Frame| sent.get(frame).is_some_and(|n| *n < 0) && sender_goes_on(&lanes, &frame.0);
    if let Some((_, difference)) = unmatched.into_iter().find(|(frame, _)| is_missing(frame)) {
        return Err(difference);
    }
    for lane in &lanes {
        let takeovers = || lanes.iter().flat_map(|lane| &lane.taken_over);
        let wrong = lane.unexplained.iter().filter(|it| !it.follows_from(&jobs, takeovers()));
        report.violations.extend(wrong.map(|it| format!("{}, {it}", lane.replay.name())));
        report.violations.extend(unmade_confirmation(&lanes, lane));
        report.steps += lane.replay.steps();
        report.coverage.add(&lane.replay.coverage);
        if !lane.replay.ended() {
            report.cut_off.push(lane.replay.name().to_string());
        }
    }
    if let Some(text) = epochs_of_owners(&lanes) {
        report.violations.push(format!("{}: {text}", failure_in_words("S1")));
    }
    report.took = begun.elapsed();
    Ok(report)
}

/// Describes a confirmation that a master has heard, and that the complete traces of its sender lack.
fn unmade_confirmation(lanes: &[TraceCursor], master: &TraceCursor) -> Option<String> {
    let is_unmade = |heard: &&(NodeId, _)| {
        let mut lives = lanes.iter().filter(|it| it.replay.state().me() == heard.0);
        sender_goes_on(lanes, &heard.0)
            && lives.all(|it| it.replay.gate().is_some_and(|it| !it.made.contains(*heard)))
    };
    let (node, confirmation) = master.replay.gate()?.heard.iter().find(is_unmade)?;
    let (name, node, offset) = (master.replay.name(), node.short(), confirmation.offset);
    Some(format!(
        "{name}: the gate has counted a confirmation of offset {offset}, which node {node} never made"
    ))
}

/// Returns the trace whose next record is the earliest. Traces that wait for a frame are left out. If
/// all of them wait, one goes on whose frame was sent before, and may have been taken by another node.
fn next_lane(lanes: &[TraceCursor], queue: &Queue, sent: &Sent) -> Result<Option<usize>, Box<Difference>> {
    let earliest = |may_go_on: &dyn Fn(Option<Frame>) -> bool| {
        queue.iter().map(|&(_, at)| at).find(|&at| may_go_on(awaited(lanes, at, sent)))
    };
    let was_sent = |frame: Option<Frame>| frame.is_some_and(|frame| sent.contains_key(&frame));
    if let Some(next) = earliest(&|frame| frame.is_none()).or_else(|| earliest(&was_sent)) {
        return Ok(Some(next));
    }
    earliest(&|_| true).map_or(Ok(None), |stuck| Err(lanes[stuck].replay.difference(NEVER_SENT, None, None)))
}

/// Returns the frame that a trace receives next, if its sender has yet to send it.
fn awaited(lanes: &[TraceCursor], at: usize, sent: &Sent) -> Option<Frame> {
    let Some(Record { what: Event::Received { from, frame, .. }, .. }) = lanes[at].next else {
        return None;
    };
    let is_there = sent.get(&(from, frame)).is_some_and(|n| *n > 0);
    (!is_there && sender_goes_on(lanes, &from)).then_some((from, frame))
}

/// Whether the traces of this sender are complete or have records left, so that every frame it sent
/// must be in them.
fn sender_goes_on(lanes: &[TraceCursor], sender: &NodeId) -> bool {
    let of: Vec<&TraceCursor> = lanes.iter().filter(|l| l.replay.state().me() == *sender).collect();
    !of.is_empty() && of.iter().all(|l| !l.done || l.replay.ended())
}

fn take(
    lanes: &mut [TraceCursor],
    at: usize,
    sent: &mut Sent,
    jobs: &mut Jobs,
    report: &mut Report,
) -> Result<(), Box<Difference>> {
    let lane = &mut lanes[at];
    let now = lane.time();
    let Some(record) = lane.next.take() else { return Ok(()) };
    lane.last_us = now;
    let received = lane.received.take();
    if let (Some(call), Event::Step { input: Input::Job(JobInput::Called { .. }), .. }) =
        (received, &record.what)
    {
        // A call that was sent once may arrive any number of times.
        *sent.entry(call).or_default() += 1;
    }
    if let Event::NodeTimeout(ms) = &record.what {
        lane.timeout(*ms);
    }
    let replayed = lane.replay.take(record)?;
    // A step that only renews a report changes no state.
    lane.reported.extend(lane.replay.renewed.drain(..).map(|report| (report, now)));
    match replayed {
        Replayed::Step(input, out) if matches!(*input, Input::Job(_)) => {
            if let Some(text) = s4_epoch_monotone(&node_step(lane, &input, &out)) {
                let (name, step) = (lane.replay.name(), lane.replay.steps());
                report.violations.push(format!("{name}, step {step}: {}: {text}", failure_in_words("S4")));
            }
            look_at_jobs(lane, jobs, report);
        }
        Replayed::Step(input, out) => {
            let asks = s5_applies(&node_step(&lanes[at], &input, &out));
            let voters = if asks { voters(lanes, at, now) } else { BTreeSet::new() };
            let known = as_far_as_known(lanes, at, &voters);
            let lane = &mut lanes[at];
            if let Some(text) = judge(lane, &voters, &input, &out, now) {
                let is_unavoidable = known != voters && judge(lane, &known, &input, &out, now).is_none();
                let list = if is_unavoidable { &mut report.unavoidable } else { &mut report.violations };
                list.push(format!("{}, step {}: {text}", lane.replay.name(), lane.replay.steps()));
            }
            let takes_over = |e: &Effect| matches!(e, Effect::Log(Note::ElectionWon(_) | Note::TakesOver));
            if out.0.iter().any(takes_over) {
                let me = lane.replay.state().myself();
                lane.taken_over.push((me.config_epoch, me.slots.clone()));
            }
            look_at_jobs(lane, jobs, report);
        }
        Replayed::Sent(frame) => *sent.entry((lane.replay.state().me(), frame)).or_default() += 1,
        Replayed::Received(from, frame) => match sent.get_mut(&(from, frame)) {
            Some(n) if *n > 0 || sender_goes_on(lanes, &from) => {
                lanes[at].received = (*n > 0).then_some((from, frame));
                *n -= 1;
                report.frames += 1;
            }
            _ => report.untraced += 1,
        },
        Replayed::Restored(slot) => *lane.keys.entry(slot).or_default() += 1,
        Replayed::Migrated(slot, keys) => {
            *lane.keys.entry(slot).or_default() -= i64::try_from(keys).unwrap_or(i64::MAX)
        }
        Replayed::Dropped(slot, keys) => {
            let epoch = lane.replay.state().myself().config_epoch;
            let is_sent = jobs.allows_drop(lanes[at].replay.state(), slot);
            if keys > 0
                && !is_sent
                && !handed_over(lanes, slot, keys, now)
                && !was_replaced(lanes, slot, epoch)
            {
                let deletion = Deletion::new(&lanes[at].replay, slot, keys);
                lanes[at].unexplained.push(deletion);
            }
        }
        Replayed::Quiet | Replayed::Nothing => {}
    }
    lanes[at].advance()
}

/// Ends the examination of a step that has changed the state.
fn look_at_jobs(lane: &mut TraceCursor, jobs: &mut Jobs, report: &mut Report) {
    let replay = &mut lane.replay;
    let me = replay.state().myself();
    if replay.state().shard_view().is_some() && me.is_master() && !replay.before().myself().is_master() {
        lane.taken_over.push((me.config_epoch, me.slots.clone()));
    }
    if let Some(text) = jobs.step(replay.before(), replay.state(), &mut report.coverage) {
        report.violations.push(format!("{}, step {}: {text}", replay.name(), replay.steps()));
    }
    replay.looked();
}

/// Returns for each node the trace that shows its state at this time. A restarted node has several
/// traces: the latest one that has begun counts, even if the node has ended.
fn lives(lanes: &[TraceCursor], now: u64) -> Vec<&TraceCursor> {
    let mut lives: BTreeMap<NodeId, &TraceCursor> = BTreeMap::new();
    for lane in lanes.iter().filter(|lane| lane.wall_us <= now) {
        let life = lives.entry(lane.replay.state().me()).or_insert(lane);
        if life.wall_us < lane.wall_us {
            *life = lane;
        }
    }
    lives.into_values().collect()
}

/// Returns the masters that own slots. Nodes with a trace are judged by the states of all traces,
/// other nodes by what the current node has recorded. A master that was replaced without knowing it
/// does not count.
fn voters(lanes: &[TraceCursor], at: usize, now: u64) -> BTreeSet<NodeId> {
    let lives = lives(lanes, now);
    let traced: BTreeSet<NodeId> = lives.iter().map(|l| l.replay.state().me()).collect();
    let others = lanes[at].replay.state().peers().iter().filter(|p| !traced.contains(&p.id));
    let others = others.filter(|p| p.is_voting()).map(|p| p.id);
    // During a hand-over no running node may claim a slot. A dead former owner must not count for that.
    let is_gone = |lane: &TraceCursor| {
        let me = lane.replay.state().myself();
        lane.done && me.slots.iter().all(|slot| was_replaced(lanes, slot, me.config_epoch))
    };
    let states: Vec<_> = lives.iter().filter(|lane| !is_gone(lane)).map(|lane| lane.replay.state()).collect();
    voters_among(states.iter().copied()).into_iter().chain(others).collect()
}

/// Returns the voters, with the former master in the place of each replica that has taken over
/// without the current node having heard of it. The number of voters stays the true one.
fn as_far_as_known(lanes: &[TraceCursor], at: usize, voters: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let view = lanes[at].replay.state();
    let mut known = voters.clone();
    for voter in voters.iter().filter(|id| view.peer(id).is_none_or(|peer| !peer.is_voting())) {
        let lives = lanes.iter().filter(|lane| lane.replay.state().me() == *voter);
        let last = lives.flat_map(|lane| &lane.taken_over).max_by_key(|(epoch, _)| *epoch);
        let former = last.and_then(|(_, slots)| view.owner(slots.iter().next()?));
        if former.is_some_and(|former| known.insert(former.id)) {
            known.remove(voter);
        }
    }
    known
}

/// Returns the step that a trace has just replayed, in the form that the properties need.
fn node_step<'a>(lane: &'a TraceCursor, input: &'a Input, out: &'a Effects) -> NodeStep<'a> {
    NodeStep {
        name: lane.replay.name(),
        config: lane.replay.config(),
        before: lane.replay.before(),
        input: Some(input),
        after: lane.replay.state(),
        effects: out,
    }
}

/// Checks S4, S5 and S9 for a step, and returns the first violation.
fn judge(
    lane: &mut TraceCursor,
    voters: &BTreeSet<NodeId>,
    input: &Input,
    out: &Effects,
    now: u64,
) -> Option<String> {
    for peer in lane.replay.state().peers() {
        for r in &peer.reports {
            lane.reported.entry((peer.id, r.reporter)).or_insert(now);
        }
    }
    let step = node_step(lane, input, out);
    let expired = |subject: &NodeId, reporter: &NodeId| {
        let since = lane.reported.get(&(*subject, *reporter)).map_or(0, |t| now.saturating_sub(*t));
        since > lane.validity_us
    };
    s4_epoch_monotone(&step)
        .map(|t| format!("{}: {t}", failure_in_words("S4")))
        .or_else(|| {
            s5_fail_quorum(&step, voters, expired).map(|t| format!("{}: {t}", failure_in_words("S5")))
        })
        .or_else(|| s9_no_stale_owner_serve(&step).map(|t| format!("{}: {t}", failure_in_words("S9"))))
}

/// Checks S10 by counting keys: whether the owner of the slot has received at least `keys` keys of
/// it, in all its lives. If several nodes claim the slot, the one with the greatest config epoch is
/// the owner.
fn handed_over(lanes: &[TraceCursor], slot: Slot, keys: u64, now: u64) -> bool {
    let owns =
        |l: &&&TraceCursor| l.replay.state().owner(slot).is_some_and(|p| p.id == l.replay.state().me());
    let lives = lives(lanes, now);
    let owner = lives.iter().filter(owns).max_by_key(|l| l.replay.state().myself().config_epoch);
    owner.is_some_and(|owner| {
        let of_owner = lanes.iter().filter(|l| l.replay.state().me() == owner.replay.state().me());
        let given: i64 = of_owner.filter_map(|l| l.keys.get(&slot)).sum();
        given >= i64::try_from(keys).unwrap_or(i64::MAX)
    })
}

/// Whether a replica has taken a slot over from the node that owned it at this epoch. The keys of
/// that node are outdated then, and may be deleted.
fn was_replaced(lanes: &[TraceCursor], slot: Slot, epoch: Epoch) -> bool {
    let mut takeovers = lanes.iter().flat_map(|lane| &lane.taken_over);
    takeovers.any(|(won, slots)| *won > epoch && slots.contains(slot))
}

/// Checks S1 at the end of the run: no two nodes own a slot at the same config epoch. Of a
/// restarted node only the last trace counts.
fn epochs_of_owners(lanes: &[TraceCursor]) -> Option<String> {
    let mut last: BTreeMap<NodeId, &TraceCursor> = BTreeMap::new();
    for lane in lanes.iter().filter(|l| l.replay.ended()) {
        let id = lane.replay.state().me();
        if last.get(&id).is_none_or(|l| l.last_us < lane.last_us) {
            last.insert(id, lane);
        }
    }
    let mut seen: BTreeMap<(u64, Slot), &str> = BTreeMap::new();
    for lane in last.values() {
        let me = lane.replay.state().myself();
        for slot in me.slots.iter() {
            if let Some(other) = seen.insert((me.config_epoch.0, slot), lane.replay.name()) {
                return Some(format!(
                    "{other} and {} both own slot {slot} at epoch {}",
                    lane.replay.name(),
                    me.config_epoch
                ));
            }
        }
    }
    None
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "The model repeated {} steps from {} traces of nodes in {:.2} s, with the same result in each.",
            self.steps,
            self.traces,
            self.took.as_secs_f64()
        )?;
        writeln!(
            f,
            "{} received messages match their sender's trace; for {} the sender's trace is missing or ends early.",
            self.frames, self.untraced
        )?;
        if let Some(count) = self.coverage.0.get(gate::LEFT) {
            writeln!(
                f,
                "Linearizable masters sent held replies {count} times, and each time their members had confirmed them."
            )?;
        }
        if !self.cut_off.is_empty() {
            writeln!(
                f,
                "{} of the traces stopped early, as happens when a node is killed.",
                self.cut_off.len()
            )?;
        }
        if self.violations.is_empty() {
            let but = if self.unavoidable.is_empty() { "." } else { ", except:" };
            writeln!(
                f,
                "The checks of slot owners, epochs, failure detection and deleted keys found no violation{but}"
            )?;
        }
        for v in &self.violations {
            writeln!(f, "VIOLATED: {v}")?;
        }
        for text in &self.unavoidable {
            writeln!(
                f,
                "a node counted a master that had just been replaced, which is unavoidable (H53): {text}"
            )?;
        }
        writeln!(f, "rules exercised:")?;
        for (rule, n) in &self.coverage.0 {
            writeln!(f, "  {n:>9}  {rule}")?;
        }
        let missing: Vec<&str> = self.coverage.missing().collect();
        writeln!(
            f,
            "rules not exercised: {}",
            if missing.is_empty() { "none".into() } else { missing.join("; ") }
        )?;
        if !self.cut_off.is_empty() {
            writeln!(f, "traces that stopped early: {}", self.cut_off.join(", "))?;
        }
        writeln!(f, "properties checked:")?;
        for code in ["S1", "S4", "S5", "S9"] {
            writeln!(f, "  {}", property_in_words(code))?;
        }
        writeln!(f, "  {}, judged by counts of keys", property_in_words("S10"))?;
        writeln!(f, "speed: {:.0} steps/s", self.steps as f64 / self.took.as_secs_f64().max(1e-9))
    }
}
