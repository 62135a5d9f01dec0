//! Replays the records about the shard through [`slotproof_model::shard`].
//!
//! The lineage and the inquiry are carried from record to record, and never taken from the trace. The
//! records are also compared with the state of the bus: its role, its replicas and its offset.

use std::fmt::Debug;

use slotproof_model::shard::confirmation::{self, Listing, Replica, Verdict, Wait};
use slotproof_model::shard::{
    Event, Inquiry, InquiryEvent, Lineage, NameCheck, Outcome, Seed, Stream, check_name, ends_wait,
};
use slotproof_model::{Admission, Config, Input, NodeState};
use slotproof_node::trace::ShardEvent;

use super::gate::{self, GateReplay, Known};

/// The rules of the shard that can be recognised in a trace.
pub const SHARD_RULES: &[&str] = &[
    "lineage: a file named its place",
    "lineage: a node joined",
    "lineage: a master wrote",
    "lineage: a replica repeated a write",
    "lineage: a replica could not apply a write",
    "lineage: a node followed a master",
    "lineage: a replica was promoted",
    "lineage: a master copied its replica",
    "lineage: a replica told how far its data goes",
    "sync: a replica asked for the stream",
    "sync: a master continued a stream",
    "sync: a master refused to continue a stream",
    "sync: a replica continued its stream",
    "sync: a replica loaded a dump",
    "sync: a replica saved its data before a dump",
    "name: the master was accepted",
    "name: the master was refused",
    "admission: peers were asked",
    "admission: the node may join",
    "admission: the node stayed out",
    "admission: the node had to copy its replica",
    "admission: an operator ended the wait",
    "held reply: sent without a replica",
    "held reply: confirmed by a replica",
    "held reply: not sent",
    gate::LEFT,
    gate::GIVEN_UP,
    gate::DEPOSED,
    gate::CONFIRMED,
];

/// No stream gets this long. The limit keeps the sums of the model from overflowing.
const MAX_OFFSET: u64 = 1 << 63;

/// How a record differs: the problem, and perhaps what the model and the trace say.
pub(super) type Mismatch = (String, Option<String>, Option<String>);

/// The rule that a record has exercised, if it counts for one.
pub(super) type Replayed = Result<Option<&'static str>, Mismatch>;

/// The state of the shard's protocol in one node.
pub(super) struct Shard {
    lineage: Lineage,
    /// The stream after the last record that has one.
    stream: Stream,
    inquiry: Inquiry,
    /// Whether the last decision, or an operator, lets the node join.
    may_join: bool,
    has_joined: bool,
    is_replica: bool,
    /// The input that the next step of the bus must have.
    standing: Option<Input>,
    pub(super) gate: GateReplay,
}

impl Shard {
    pub(super) fn new(seed: Seed, state: &NodeState) -> Self {
        Self {
            lineage: Lineage::new(seed),
            stream: Stream::default(),
            inquiry: Inquiry::new(state.saved()),
            may_join: false,
            has_joined: false,
            is_replica: false,
            standing: None,
            gate: GateReplay::default(),
        }
    }

    /// Checks the input of a step of the bus. `state` is that before the step.
    pub(super) fn before_step(&mut self, input: &Input, state: &NodeState) -> Result<(), Mismatch> {
        require(self.has_joined || *input != Input::Start, "the bus starts before the node has joined")?;
        let is_replica = state.myself().is_replica() && state.myself().master.is_some();
        if self.has_joined {
            same("whether the node follows a master", &is_replica, &self.is_replica)?;
        }
        let reported = Some(input).filter(|input| matches!(input, Input::Replicated { .. }));
        same("what the node tells the bus of its data", &self.standing.take().as_ref(), &reported)
    }

    /// Replays a record. `state` is that of the bus, and `is_saved` says whether nodes.conf has it.
    pub(super) fn take(
        &mut self,
        event: ShardEvent,
        config: &Config,
        state: &NodeState,
        is_saved: bool,
    ) -> Replayed {
        match event {
            ShardEvent::Gate(event) => {
                self.gate.take(event, Known { core: state, is_saved, offset: self.stream.offset })
            }
            ShardEvent::Step { stream, event, outcome, after } => {
                let (what, rule) = (format!("the result of {event:?}"), rule_of(&event));
                let mine = self.step(stream, event, state)?;
                same(&what, &(mine, self.stream, &self.lineage), &(outcome, after.0, &after.1))?;
                Ok(rule.filter(|_| outcome != Outcome::Refused))
            }
            ShardEvent::Write { stream, event } => {
                require(matches!(event, Event::Writes | Event::Repeats(_)), "a step lacks its result")?;
                let rule = rule_of(&event);
                self.step(stream, event, state).map(|_| rule)
            }
            ShardEvent::Request { offset, id, from } => {
                self.reach(offset)?;
                same("the request for the stream", &self.lineage.request(offset), &(&id, from))?;
                Ok(Some("sync: a replica asked for the stream"))
            }
            ShardEvent::Continuation { stream, id, from, result } => {
                self.advance(stream)?;
                same("whether the node gives its data", &self.lineage.sync_refusal(), &None)?;
                same("the answer to PSYNC", &self.lineage.continuation(&stream, &id, from), &result)?;
                Ok(Some(match result {
                    Ok(_) => "sync: a master continued a stream",
                    Err(_) => "sync: a master refused to continue a stream",
                }))
            }
            ShardEvent::BeforeDump { offset, has_keys, start, saves } => {
                self.reach(offset)?;
                let mine = self.lineage.saves_before_dump(offset, has_keys, &start);
                same("whether the data is saved before the dump", &mine, &saves)?;
                Ok(saves.then_some("sync: a replica saved its data before a dump"))
            }
            ShardEvent::Standing { offset, validity, silent_ms } => {
                self.reach(offset)?;
                let offset = self.lineage.announced_offset(offset);
                let outdated = self.lineage.is_outdated(validity, silent_ms)
                    || self.lineage.waits_for_link(state, &config.rules);
                self.standing = Some(Input::Replicated { offset, outdated });
                Ok(self.is_replica.then_some("lineage: a replica told how far its data goes"))
            }
            ShardEvent::Name { wanted, reply, bus, check } => {
                same("the check of the master's name", &check_name(wanted, reply, bus), &check)?;
                Ok(Some(match check {
                    NameCheck::Accept => "name: the master was accepted",
                    _ => "name: the master was refused",
                }))
            }
            ShardEvent::Inquiry { event, asks } => {
                let is_answer = matches!(event, InquiryEvent::Contacts(_));
                same("whom the node asks", &self.inquiry.step(&config.rules, event), &asks)?;
                Ok(is_answer.then_some("admission: peers were asked"))
            }
            ShardEvent::Admission { own, decision } => {
                // The trace does not say whether the node has keys.
                let origins = [true, false].map(|has_keys| self.lineage.origin(has_keys));
                if !origins.contains(&own.origin) {
                    same("where the data comes from", &origins[0], &own.origin)?;
                }
                same("the decision to join", &self.inquiry.decide(&config.rules, &own), &decision)?;
                let has_view = state.shard_view().is_some();
                self.may_join = decision.admission == Admission::Join
                    || has_view && slotproof_model::views::joins_at_once(&decision.admission).is_some();
                Ok(Some(match decision.admission {
                    Admission::Join => "admission: the node may join",
                    Admission::Copy(_) => "admission: the node had to copy its replica",
                    Admission::Wait(_) => "admission: the node stayed out",
                }))
            }
            ShardEvent::Operator(words) => {
                self.may_join = ends_wait(&words.iter().map(Vec::as_slice).collect::<Vec<_>>());
                require(self.may_join, "the node ends its wait for a command that changes nothing")?;
                Ok(Some("admission: an operator ended the wait"))
            }
            ShardEvent::Reply { wait, verdict } => self.reply(&wait, verdict, config, state),
            _ => Err(problem("a record about the shard that does not belong here")),
        }
    }

    /// Makes a step of the lineage.
    fn step(&mut self, stream: Stream, event: Event, state: &NodeState) -> Result<Outcome, Mismatch> {
        self.advance(stream)?;
        match &event {
            Event::Named(name) => same("the name that signs new ids", &state.me(), name)?,
            Event::Joins { .. } => {
                require(self.may_join, "the node joins, and no decision has admitted it")?;
                self.has_joined = true;
            }
            Event::Follows | Event::Promoted(_) | Event::Succeeds(_) => {
                self.is_replica = event == Event::Follows;
                same("whether the node follows a master", &state.myself().is_replica(), &self.is_replica)?;
            }
            _ => {}
        }
        Ok(self.lineage.step(&mut self.stream, event))
    }

    fn reply(&self, wait: &Wait, verdict: Verdict, config: &Config, state: &NodeState) -> Replayed {
        let listings = |replicas: &[Replica]| -> Vec<Listing> {
            replicas.iter().map(|it| it.listing).filter(|it| *it != Listing::Unlisted).collect()
        };
        let listed = listings(&Replica::all(&state.listed_replicas(), &[]));
        same("the list of replicas of a held reply", &listed, &listings(&wait.replicas))?;
        require(self.is_replica || !wait.is_replica, "a master decides over a reply as a replica")?;
        same("the verdict on a held reply", &confirmation::decide(config, wait), &verdict)?;
        let is_confirmed = wait.replicas.iter().any(|it| it.acknowledged == confirmation::Acknowledged::Yes);
        Ok(Some(match verdict {
            Verdict::Send if is_confirmed => "held reply: confirmed by a replica",
            Verdict::Send => "held reply: sent without a replica",
            _ => "held reply: not sent",
        }))
    }

    /// Takes the numbers of the stream. Between two steps the shell may only raise them.
    fn advance(&mut self, stream: Stream) -> Result<(), Mismatch> {
        self.reach(stream.offset)?;
        let (before, now) = (self.stream.backlog_start, stream.backlog_start);
        if before.is_some() != now.is_some() || now < before {
            same("the start of the backlog", &before, &now)?;
        }
        self.stream = stream;
        Ok(())
    }

    /// Takes the offset of the stream, which grows only while there is a backlog.
    fn reach(&mut self, offset: u64) -> Result<(), Mismatch> {
        require(offset < MAX_OFFSET, "the offset of the stream is too great")?;
        if offset < self.stream.offset || self.stream.backlog_start.is_none() {
            same("the offset of the stream", &self.stream.offset, &offset)?;
        }
        self.stream.offset = offset;
        Ok(())
    }
}

fn rule_of(event: &Event) -> Option<&'static str> {
    Some(match event {
        Event::Loaded(_) => "lineage: a file named its place",
        Event::Joins { .. } => "lineage: a node joined",
        Event::Writes => "lineage: a master wrote",
        Event::Repeats(_) => "lineage: a replica repeated a write",
        Event::WriteFailed => "lineage: a replica could not apply a write",
        Event::Follows => "lineage: a node followed a master",
        Event::Promoted(_) | Event::Succeeds(_) => "lineage: a replica was promoted",
        Event::CopiedReplica { .. } => "lineage: a master copied its replica",
        Event::Continues(_) => "sync: a replica continued its stream",
        Event::DumpLoaded { .. } => "sync: a replica loaded a dump",
        _ => return None,
    })
}

pub(super) fn problem(text: &str) -> Mismatch {
    (text.to_owned(), None, None)
}

pub(super) fn require(fact: bool, otherwise: &str) -> Result<(), Mismatch> {
    if fact { Ok(()) } else { Err(problem(otherwise)) }
}

pub(super) fn same<T: PartialEq + Debug>(what: &str, model: &T, trace: &T) -> Result<(), Mismatch> {
    if model == trace {
        return Ok(());
    }
    Err((format!("{what} differs"), Some(format!("{model:?}")), Some(format!("{trace:?}"))))
}
