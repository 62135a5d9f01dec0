//! Replays one trace through the model.

use std::cell::RefCell;
use std::collections::VecDeque;

use slotproof_model::check::spec;
use slotproof_model::migration::{JobEffect, JobInput};
use slotproof_model::{
    Body, Config, Effect, Effects, Input, Keyspace, NodeId, NodeState, Slot, Timer, views, wire,
};
use slotproof_node::trace::{Answer, Beginning, Event, Record, ShardEvent, frame_hash};

use super::coverage::Coverage;
use super::gate::GateReplay;
use super::shard::{self, Mismatch, Shard};
use super::{Difference, earlier, format_3};

/// A trace that is being replayed, with the state of the node after the last record.
pub(crate) struct Replay {
    name: String,
    /// The format of the trace.
    pub(super) version: u32,
    /// The failure reports that the last step has added or renewed, by subject and reporter.
    pub(super) renewed: Vec<(NodeId, NodeId)>,
    config: Config,
    state: NodeState,
    /// The state before the last step that changed it.
    before: NodeState,
    digest: u64,
    record: u64,
    steps: u64,
    /// What the server must still do for the last step, in this order.
    duties: VecDeque<Duty>,
    /// A buffer for encoded effects, which is reused.
    encoded: Vec<u8>,
    /// A buffer for encoded frames, which is reused.
    frame: Vec<u8>,
    /// The hash of the received frame that the next step must handle.
    arrived: Option<u64>,
    /// Whether nodes.conf lacks changes, because writing it has failed.
    behind: bool,
    ended: bool,
    /// Present from the first record about the shard on. Formats before 17 have none.
    shard: Option<Shard>,
    /// The rules that the run exercised.
    pub coverage: Coverage,
}

/// Something that an effect tells the server to do.
enum Duty {
    Write,
    Sync,
    Send(Box<slotproof_model::Message>),
    Drop(Slot),
    /// Take these effects of jobs. Only the formats up to [`earlier::JOBS_APART`] record that.
    Jobs(Vec<JobEffect>),
}

/// What a trace says about the result of a step.
struct Told<'a> {
    answers: &'a [Answer],
    unsaved: Option<Box<str>>,
    effects: &'a [u8],
    digest: u64,
}

/// What one record of a trace contained.
pub enum Replayed {
    /// A step that did not change the state.
    Quiet,
    /// A step that changed the state, with its input and its effects.
    Step(Box<Input>, Effects),
    /// The node sent a frame with this hash.
    Sent(u64),
    /// A frame with this hash arrived from this node.
    Received(NodeId, u64),
    /// This number of keys was deleted, because the node lost their slot.
    Dropped(Slot, u64),
    /// This number of keys left the node by MIGRATE.
    Migrated(Slot, u64),
    /// A key of this slot arrived by RESTORE.
    Restored(Slot),
    /// A record that other traces do not depend on.
    Nothing,
}

impl Replay {
    /// Starts a replay before the first record.
    pub(crate) fn new(name: String, beginning: Beginning) -> Self {
        let mut state = beginning.state;
        let digest = state.digest_of_format(beginning.version);
        Self {
            name,
            renewed: Vec::new(),
            version: beginning.version,
            config: beginning.config,
            before: state.clone(),
            state,
            digest,
            record: 0,
            steps: 0,
            duties: VecDeque::new(),
            encoded: Vec::new(),
            frame: Vec::new(),
            arrived: None,
            behind: false,
            ended: false,
            shard: None,
            coverage: Coverage::default(),
        }
    }

    /// Returns the current state.
    pub(crate) fn state(&self) -> &NodeState {
        &self.state
    }

    /// The state before the last step that changed it.
    pub(crate) fn before(&self) -> &NodeState {
        &self.before
    }

    /// Returns the current configuration.
    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the name of the trace.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the number of steps so far.
    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the gate, if the format of the trace has its records.
    pub(super) fn gate(&self) -> Option<&GateReplay> {
        self.shard.as_ref().filter(|_| self.version > earlier::WITHOUT_GATE).map(|shard| &shard.gate)
    }

    /// Whether the trace contains the regular end of the node.
    pub(crate) fn ended(&self) -> bool {
        self.ended
    }

    /// Describes a difference at the current record. It names the release that wrote an earlier format.
    pub(crate) fn difference(
        &self,
        problem: impl Into<String>,
        model: Option<String>,
        trace: Option<String>,
    ) -> Box<Difference> {
        let has_job = |node: &NodeState| !node.jobs().is_empty() || !node.handovers().is_empty();
        let is_in_handover = self.config.rules.hands_over && (has_job(&self.before) || has_job(&self.state));
        let problem = earlier::explained(problem.into(), self.version, is_in_handover);
        Box::new(Difference {
            trace: self.name.clone(),
            record: self.record,
            step: self.steps,
            problem,
            model,
            trace_says: trace,
        })
    }

    /// Replays the next record, if it is one about the shard.
    pub(crate) fn take_shard(&mut self, event: ShardEvent) -> Result<(), Box<Difference>> {
        self.record += 1;
        let rule = match (&mut self.shard, event) {
            _ if self.ended => Err(shard::problem("a record behind the end")),
            (Some(shard), event) => shard.take(event, &self.config, &self.state, !self.behind),
            (None, ShardEvent::Begins(seed)) => {
                self.shard = Some(Shard::new(seed, &self.state));
                Ok(None)
            }
            (None, _) => Err(shard::problem("the first record about the shard is missing")),
        };
        if let Some(rule) = rule.map_err(|it| self.mismatch(it))? {
            self.coverage.note(rule);
        }
        Ok(())
    }

    fn mismatch(&self, (problem, model, trace): Mismatch) -> Box<Difference> {
        self.difference(problem, model, trace)
    }

    /// Replays the next record, unless it is one about the shard.
    pub(crate) fn take(&mut self, record: Record) -> Result<Replayed, Box<Difference>> {
        self.record += 1;
        if self.ended {
            return Err(self.difference("a record behind the end", None, Some(format!("{:?}", record.what))));
        }
        match record.what {
            Event::Step { input, answers, unsaved, effects, digest } => {
                self.take_step(input, Told { answers: &answers, unsaved, effects: &effects, digest })
            }
            Event::Sent { frame, stamps, .. } => match self.duty()? {
                Some(Duty::Send(message)) => self.sent(*message, frame, &stamps),
                _ => {
                    Err(self.difference("the shell sent a message that the core did not ask for", None, None))
                }
            },
            Event::Unsent => match self.duty()? {
                Some(Duty::Send(_)) => Ok(Replayed::Nothing),
                Some(Duty::Write) if self.version == format_3::VERSION => {
                    self.duties.retain(|duty| !matches!(duty, Duty::Sync));
                    Ok(Replayed::Nothing)
                }
                _ => Err(self.difference(
                    "the shell did not send a message, but the core asked for none",
                    None,
                    None,
                )),
            },
            Event::Written => match self.duty()? {
                Some(Duty::Write) => Ok(Replayed::Nothing),
                _ => {
                    Err(self.difference("the shell wrote nodes.conf, and that was not its turn", None, None))
                }
            },
            Event::SavedLate => {
                self.nothing_left()?;
                if !std::mem::take(&mut self.behind) {
                    let problem = "the shell made up for a failed write of nodes.conf, and none had failed";
                    return Err(self.difference(problem, None, None));
                }
                self.coverage.note("saving: saved later");
                Ok(Replayed::Nothing)
            }
            Event::Synced => match self.duty()? {
                Some(Duty::Sync) => Ok(Replayed::Nothing),
                _ => Err(self.difference(
                    "the shell made nodes.conf durable, and that was not its turn",
                    None,
                    None,
                )),
            },
            Event::Dropped { slot, keys } => match self.duty()? {
                Some(Duty::Drop(s)) if s == slot => Ok(Replayed::Dropped(slot, keys)),
                _ => Err(self.difference(
                    format!("the shell deleted the keys of slot {slot}, and that was not its turn"),
                    None,
                    None,
                )),
            },
            Event::Received { from, frame, .. } => {
                self.nothing_left()?;
                self.arrived = Some(frame);
                Ok(Replayed::Received(from, frame))
            }
            Event::Migrated { slot, keys } => self.nothing_left().map(|()| Replayed::Migrated(slot, keys)),
            Event::Restored { slot } => self.nothing_left().map(|()| Replayed::Restored(slot)),
            Event::Config(config) => {
                self.nothing_left()?;
                if config.slots != self.config.slots {
                    return Err(self.difference("the number of slots changes", None, None));
                }
                self.config = *config;
                Ok(Replayed::Nothing)
            }
            Event::JobEffects(taken) => self.job_effects_taken(&taken).map(|()| Replayed::Nothing),
            Event::NodeTimeout(_) => Ok(Replayed::Nothing),
            Event::End => {
                self.nothing_left()?;
                self.ended = true;
                Ok(Replayed::Nothing)
            }
        }
    }

    fn job_effects_taken(&mut self, taken: &[JobEffect]) -> Result<(), Box<Difference>> {
        let trace = Some(format!("{taken:?}"));
        match self.duties.pop_front() {
            Some(Duty::Jobs(asked)) if asked == taken => Ok(()),
            Some(Duty::Jobs(asked)) => {
                Err(self.difference("the effects of jobs differ", Some(format!("{asked:?}")), trace))
            }
            _ => {
                Err(self.difference("the shell took effects of jobs, and that was not its turn", None, trace))
            }
        }
    }

    fn duty(&mut self) -> Result<Option<Duty>, Box<Difference>> {
        Ok(self.duties.pop_front())
    }

    /// Checks that the server has done everything that the last step told it to do.
    fn nothing_left(&self) -> Result<(), Box<Difference>> {
        match self.duties.front() {
            None => Ok(()),
            Some(duty) => {
                let text = match duty {
                    Duty::Write => "write nodes.conf".to_string(),
                    Duty::Sync => "make nodes.conf durable (fsync)".to_string(),
                    Duty::Send(m) => format!("send {:?}", m.body),
                    Duty::Drop(slot) => format!("delete the keys of slot {slot}"),
                    Duty::Jobs(effects) => format!("take {effects:?}"),
                };
                Err(self.difference(format!("the shell was told to {text}, and did not"), None, None))
            }
        }
    }

    fn take_step(&mut self, input: Input, told: Told<'_>) -> Result<Replayed, Box<Difference>> {
        self.nothing_left()?;
        self.steps += 1;
        let is_of_bus = !matches!(input, Input::Job(_));
        if let Some(shard) = self.shard.as_mut().filter(|_| is_of_bus) {
            shard.before_step(&input, &self.state).map_err(|it| self.mismatch(it))?;
        }
        self.take_frame(&input)?;
        let (out, moved) = self.step(&input, told)?;
        self.coverage.job_effects(&out);
        if is_of_bus {
            self.coverage.step(&input, &out, &self.before, &self.state, moved);
        }
        let report = |effect: &Effect| match effect {
            Effect::Arm { timer: Timer::ReportExpires { subject, reporter }, .. } => {
                Some((*subject, *reporter))
            }
            _ => None,
        };
        self.renewed = out.0.iter().filter_map(report).collect();
        Ok(if moved { Replayed::Step(Box::new(input), out) } else { Replayed::Quiet })
    }

    /// Checks that a step takes the frame that has arrived, and no frame otherwise.
    fn take_frame(&mut self, input: &Input) -> Result<(), Box<Difference>> {
        let is_call =
            matches!(input, Input::Job(JobInput::Called { .. } | JobInput::View(views::Input::Called(..))));
        let problem = match (self.arrived.take(), input) {
            (Some(frame), Input::Receive { message, .. }) => {
                // A frame of another program may contain fields that a message does not keep, so a
                // different hash is no error.
                if hash_of(message, &mut self.frame) != frame {
                    self.coverage.note("frame that this codec would write otherwise");
                }
                return Ok(());
            }
            (Some(_), _) if !is_call => "a frame arrived, and the step takes something else",
            (None, Input::Receive { .. }) => "the step takes a message that did not arrive",
            (None, _) if is_call => "the step takes a call that did not arrive",
            _ => return Ok(()),
        };
        Err(self.difference(problem, None, Some(format!("{input:?}"))))
    }

    /// Takes a step, and compares its result. Returns its effects, and whether it has changed the state.
    fn step(&mut self, input: &Input, told: Told<'_>) -> Result<(Effects, bool), Box<Difference>> {
        let Told { answers, unsaved, effects, digest } = told;
        let keys = Recorded { answers, next: RefCell::new(Asked { at: 0, other: None }) };
        let mut out = Effects::new();
        let cause = spec::Cause::Input(input);
        let before = cause.may_concern(&self.state, &self.config).then(|| self.state.clone());
        let mut tried = false;
        let save = |_: &NodeState, _| {
            tried = true;
            unsaved.clone().map_or(Ok(()), Err)
        };
        self.state.step_and_save(&self.config, input.clone(), &keys, &mut out, save);
        if self.version == format_3::VERSION {
            format_3::as_recorded(&self.config, input, &mut out);
        }
        if unsaved.is_some() && !tried {
            return Err(self.difference(
                "the shell failed to save a step that saves nothing",
                None,
                unsaved.map(Into::into),
            ));
        }
        if tried {
            self.behind = unsaved.is_some();
            if self.behind {
                self.coverage.note("saving: a step could not be saved");
            }
        }
        let asked = keys.next.into_inner();
        if let Some((asked, told)) = asked.other {
            return Err(self.difference(
                "the model asks the keyspace something else",
                Some(asked),
                Some(told),
            ));
        }
        if asked.at != answers.len() {
            let told = format!("{:?}", &answers[asked.at..]);
            return Err(self.difference("the model asks the keyspace less", None, Some(told)));
        }
        let apart = if self.version <= earlier::JOBS_APART { out.of_jobs().count() } else { 0 };
        let (recorded, apart) = out.0.split_at(out.0.len() - apart);
        self.encoded.clear();
        postcard::to_extend(recorded, &mut self.encoded)
            .map_err(|e| self.difference(e.to_string(), None, None))?;
        if self.encoded != effects {
            return Err(self.other_effects(recorded, effects, input));
        }
        let now = self.state.digest_of_format(self.version);
        if now != digest {
            let (model, trace) =
                (format!("digest {now:016x}, {:?}", self.state), format!("digest {digest:016x}"));
            return Err(self.difference(
                format!("the state after {} differs", brief(input)),
                Some(model),
                Some(trace),
            ));
        }
        self.note_duties(recorded);
        if !apart.is_empty() {
            self.duties.push_back(Duty::Jobs(out.of_jobs().cloned().collect()));
            self.note_duties(apart);
        }
        if let Some(before) = before {
            let with_keys: Vec<Slot> = answers
                .iter()
                .filter_map(|it| if let Answer::InSlot(slot, 1..) = it { Some(*slot) } else { None })
                .collect();
            let step = spec::RealStep::new(&self.config, cause, [&before, &self.state], &out.0);
            spec::check_step(&step, &with_keys).map_err(|why| {
                let problem = "the step leaves the specification of the hand-over (S20)";
                self.difference(problem, Some(why.replace('\n', " ")), Some(brief(input)))
            })?;
            if before.handovers() != self.state.handovers() {
                self.coverage.note("hand-over: a change of a record refined the specification");
            }
        }
        let moved = now != self.digest;
        self.digest = now;
        Ok((out, moved))
    }

    fn note_duties(&mut self, effects: &[Effect]) {
        let call = |body| {
            Duty::Send(Box::new(slotproof_model::Message { header: self.state.header(&self.config), body }))
        };
        for effect in effects {
            self.duties.push_back(match effect {
                Effect::Persist { .. } => Duty::Write,
                Effect::Send { message, .. } => Duty::Send(message.clone()),
                Effect::DropKeys(slot) => Duty::Drop(*slot),
                Effect::Job(JobEffect::Call { call: it, .. }) => call(it.body()),
                Effect::Job(JobEffect::View(views::Effect::Call(_, it))) => call(it.body()),
                _ => continue,
            });
            if *effect == (Effect::Persist { fsync: true }) {
                self.duties.push_back(Duty::Sync);
            }
        }
    }

    /// Forgets the state before the last step. The caller calls this after it has examined a step
    /// that changed the state.
    pub(crate) fn looked(&mut self) {
        self.before.clone_from(&self.state);
    }

    fn other_effects(&self, out: &[Effect], effects: &[u8], input: &Input) -> Box<Difference> {
        let after = brief(input);
        match postcard::from_bytes::<Vec<Effect>>(effects) {
            Err(e) => self.difference(format!("the effects of {after} can't be read: {e}"), None, None),
            Ok(theirs) => {
                let at =
                    out.iter().zip(&theirs).position(|(a, b)| a != b).unwrap_or(out.len().min(theirs.len()));
                let show =
                    |list: &[Effect]| list.get(at).map_or("nothing more".to_string(), |e| format!("{e:?}"));
                let problem = format!("effect {} of {after} differs", at + 1);
                self.difference(problem, Some(show(out)), Some(show(&theirs)))
            }
        }
    }

    /// Checks that a sent frame encodes the message of its effect, with the time stamps that the
    /// server filled in.
    fn sent(
        &mut self,
        mut message: slotproof_model::Message,
        frame: u64,
        stamps: &[(u32, u32)],
    ) -> Result<Replayed, Box<Difference>> {
        if let Body::Heartbeat { gossip, .. } = &mut message.body {
            if gossip.len() != stamps.len() {
                return Err(self.difference(
                    "a frame with another number of gossip entries than its message",
                    None,
                    None,
                ));
            }
            for (entry, (ping, pong)) in gossip.iter_mut().zip(stamps) {
                entry.ping_sent = *ping;
                entry.pong_received = *pong;
            }
        }
        let told = hash_of(&message, &mut self.frame);
        if told != frame {
            let (model, trace) = (format!("{told:016x} for {message:?}"), format!("{frame:016x}"));
            return Err(self.difference(
                "the shell sent other bytes than it was told",
                Some(model),
                Some(trace),
            ));
        }
        Ok(Replayed::Sent(frame))
    }
}

/// Returns the hash of a message's frame. `frame` is a buffer that is overwritten.
fn hash_of(message: &slotproof_model::Message, frame: &mut Vec<u8>) -> u64 {
    frame.clear();
    wire::encode_into(message, frame);
    frame_hash(frame)
}

/// Describes an input in a few words.
fn brief(input: &Input) -> String {
    match input {
        Input::Receive { message, .. } => {
            let kind = match &message.body {
                Body::Heartbeat { kind, .. } => format!("{kind:?}"),
                other => format!("{other:?}"),
            };
            format!("a message ({kind}) from {}", message.header.sender.short())
        }
        Input::Job(input) => format!("{input:?}"),
        other => format!("{other:?}"),
    }
}

/// A keyspace that answers with the recorded answers of the real one.
struct Recorded<'a> {
    answers: &'a [Answer],
    next: RefCell<Asked>,
}

struct Asked {
    at: usize,
    /// The first question of the model that differs from the trace, and what the trace has in its
    /// place.
    other: Option<(String, String)>,
}

impl Recorded<'_> {
    fn next(&self, asked: &str, fits: impl Fn(Answer) -> Option<u64>) -> u64 {
        let mut next = self.next.borrow_mut();
        let told = self.answers.get(next.at).copied();
        next.at += 1;
        told.and_then(fits).unwrap_or_else(|| {
            let _ = next.other.get_or_insert_with(|| (asked.to_string(), format!("{told:?}")));
            0
        })
    }
}

impl Keyspace for Recorded<'_> {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        self.next(&format!("keys in slot {slot}"), |a| match a {
            Answer::InSlot(s, n) if s == slot => Some(n),
            _ => None,
        })
    }

    fn total_keys(&self) -> u64 {
        self.next("all keys", |a| match a {
            Answer::Total(n) => Some(n),
            Answer::InSlot(..) | Answer::Pin(..) => None,
        })
    }

    fn pin(&self, slot: Slot) -> Option<slotproof_model::Pin> {
        let mut next = self.next.borrow_mut();
        let &Answer::Pin(asked, pin) = self.answers.get(next.at)? else { return None };
        next.at += usize::from(asked == slot);
        (asked == slot).then_some(pin)
    }
}
