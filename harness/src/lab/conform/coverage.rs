//! Counts which rules of the protocol a run exercised.

use std::collections::BTreeMap;

use slotproof_model::{Body, Command, Effect, Effects, Heartbeat, Input, NodeState, Note, SetSlot, Timer};

/// The rules of the bus that can be recognised in a trace. See also [`super::SHARD_RULES`].
pub const RULES: [&str; 62] = [
    "handshake: a MEET was sent",
    "handshake: a stranger's MEET was taken in",
    "handshake: completed",
    "handshake: ran out of time",
    "handshake: a node has a new address",
    "heartbeat: a message had the name of its receiver",
    "heartbeat: a replica was ahead of its master",
    "heartbeat: a second node had a known name",
    "election: the master told of a false offset",
    "heartbeat: the epoch of a master went back",
    "heartbeat: PING",
    "heartbeat: PONG",
    "gossip: a node was learned",
    "gossip: a pong time was adopted",
    "failure: PFAIL set",
    "failure: PFAIL cleared",
    "failure: report noted",
    "failure: report ran out",
    "failure: FAIL by own count",
    "failure: FAIL by message",
    "failure: FAIL undone",
    "failure: a node was told of its own FAIL",
    "ownership: a slot was rebound by a claim",
    "ownership: a slot is no longer claimed",
    "ownership: an UPDATE was sent",
    "ownership: an UPDATE was received",
    "ownership: keys deleted with a lost slot",
    "ownership: followed the new owner of the last slot",
    "ownership: a source was outbid",
    "ownership: a master told its replicas of its slots",
    "ownership: a replica was told of its master's slots",
    "election: a replica was no candidate",
    "election: the delay began",
    "election: votes were asked for",
    "election: no majority in time",
    "election: won",
    "election: a vote was given",
    "election: a vote was denied",
    "election: a vote did not count",
    "manual failover: asked for",
    "manual failover: a master stopped all writes",
    "manual failover: the replica had all data",
    "manual failover: out of time",
    "replica migration: a replica moved",
    "epochs: own epoch raised",
    "epochs: another's epoch learned",
    "saving: a step could not be saved",
    "saving: saved later",
    "state: ok",
    "state: fail",
    "state: rejoin delay",
    "command: MEET",
    "command: ADDSLOTS",
    "command: DELSLOTS",
    "command: SETSLOT MIGRATING",
    "command: SETSLOT IMPORTING",
    "command: SETSLOT STABLE",
    "command: SETSLOT NODE",
    "command: FORGET",
    "command: SET-CONFIG-EPOCH",
    "command: BUMPEPOCH",
    "command: RESET",
];

/// How often each rule was exercised.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage(pub BTreeMap<&'static str, u64>);

/// Returns the rule that a log line of a node belongs to.
fn rule_of(note: &Note) -> &'static str {
    match note {
        Note::ElectionDelayed { .. } => "election: the delay began",
        Note::ElectionStarted(_) => "election: votes were asked for",
        Note::ElectionExpired(_) => "election: no majority in time",
        Note::ElectionWon(_) => "election: won",
        Note::Voted { .. } => "election: a vote was given",
        Note::VoteDenied { .. } => "election: a vote was denied",
        Note::ManualFailover { .. } | Note::TakesOver => "manual failover: asked for",
        Note::FailoverAsked(_) => "manual failover: a master stopped all writes",
        Note::CaughtUp => "manual failover: the replica had all data",
        Note::ManualFailoverExpired => "manual failover: out of time",
        Note::Migrates(_) => "replica migration: a replica moved",
        Note::VoteIgnored { .. } => "election: a vote did not count",
        Note::CalledFailed(_) => "failure: a node was told of its own FAIL",
        Note::AddressChanged(..) => "handshake: a node has a new address",
        Note::SecondNode(..) => "heartbeat: a second node had a known name",
        Note::FalseOffset(_) => "election: the master told of a false offset",
        Note::OwnName => "heartbeat: a message had the name of its receiver",
        Note::OffsetAhead { .. } => "heartbeat: a replica was ahead of its master",
        Note::EpochWentBack { .. } => "heartbeat: the epoch of a master went back",
        Note::NoCandidate { .. } => "election: a replica was no candidate",
    }
}

impl Coverage {
    /// Counts a rule once more.
    pub(crate) fn note(&mut self, rule: &'static str) {
        *self.0.entry(rule).or_default() += 1;
    }

    /// Adds the counts of another run.
    pub(crate) fn add(&mut self, other: &Self) {
        for (rule, n) in &other.0 {
            *self.0.entry(rule).or_default() += n;
        }
    }

    /// Returns the rules that were not exercised.
    pub fn missing(&self) -> impl Iterator<Item = &'static str> + '_ {
        RULES.into_iter().chain(super::SHARD_RULES.iter().copied()).filter(|r| !self.0.contains_key(r))
    }

    /// Counts the rules that a step exercised.
    pub(crate) fn step(
        &mut self,
        input: &Input,
        out: &Effects,
        before: &NodeState,
        after: &NodeState,
        moved: bool,
    ) {
        for effect in &out.0 {
            match effect {
                Effect::Send { message, .. } => match &message.body {
                    Body::Heartbeat { kind: Heartbeat::Meet, .. } => self.note("handshake: a MEET was sent"),
                    Body::Heartbeat { kind: Heartbeat::Ping, .. } => self.note("heartbeat: PING"),
                    Body::Heartbeat { kind: Heartbeat::Pong, .. } => self.note("heartbeat: PONG"),
                    Body::Update { .. } => self.note("ownership: an UPDATE was sent"),
                    _ => {}
                },
                Effect::Rename { .. } => self.note("handshake: completed"),
                Effect::Stamp { stamp: slotproof_model::Stamp::PongAdopted(_), .. } => {
                    self.note("gossip: a pong time was adopted")
                }
                Effect::TellReplicas => self.note("ownership: a master told its replicas of its slots"),
                Effect::DropKeys(_) => self.note("ownership: keys deleted with a lost slot"),
                Effect::Replicate(Some(_)) => self.note("ownership: followed the new owner of the last slot"),
                Effect::StateChanged { ok: true } => self.note("state: ok"),
                Effect::StateChanged { ok: false } => self.note("state: fail"),
                Effect::Log(note) => self.note(rule_of(note)),
                Effect::Arm { timer: Timer::ReportExpires { .. }, .. } => self.note("failure: report noted"),
                _ => {}
            }
        }
        match input {
            Input::Command { command, .. } => self.command(command),
            Input::MasterSlots(_) => self.note("ownership: a replica was told of its master's slots"),
            Input::Timer(Timer::ReportExpires { .. }) => self.note("failure: report ran out"),
            Input::Timer(Timer::RejoinDelay) => self.note("state: rejoin delay"),
            Input::Timer(Timer::HandshakeExpires(_)) => self.note("handshake: ran out of time"),
            Input::Receive { message, .. } if matches!(message.body, Body::Update { .. }) => {
                self.note("ownership: an UPDATE was received");
            }
            _ => {}
        }
        if moved {
            self.changes(input, before, after);
        }
    }

    fn changes(&mut self, input: &Input, before: &NodeState, after: &NodeState) {
        let told_fail =
            matches!(input, Input::Receive { message, .. } if matches!(message.body, Body::Fail(_)));
        let received = matches!(input, Input::Receive { .. });
        let meet = matches!(input, Input::Receive { message, .. } if message.is_heartbeat(Heartbeat::Meet));
        for now in after.peers() {
            let Some(old) = before.peer(&now.id) else {
                match (now.in_handshake(), meet) {
                    (true, true) => self.note("handshake: a stranger's MEET was taken in"),
                    (false, _) if received => self.note("gossip: a node was learned"),
                    _ => {}
                }
                continue;
            };
            match (old.is_fail(), now.is_fail()) {
                (false, true) if told_fail => self.note("failure: FAIL by message"),
                (false, true) => self.note("failure: FAIL by own count"),
                (true, false) => self.note("failure: FAIL undone"),
                _ => {}
            }
            match (old.is_pfail(), now.is_pfail()) {
                (false, true) => self.note("failure: PFAIL set"),
                (true, false) if !now.is_fail() => self.note("failure: PFAIL cleared"),
                _ => {}
            }
            if now.config_epoch > old.config_epoch {
                let own = now.id == after.me();
                self.note(if own { "epochs: own epoch raised" } else { "epochs: another's epoch learned" });
            }
            if received && now.slots != old.slots {
                self.note("ownership: a slot was rebound by a claim");
            }
        }
        let own = |s: &NodeState| s.peer(&s.me()).map(|p| p.config_epoch);
        let kept = |slot| after.owner(slot).is_some_and(|p| p.id == after.me());
        let rose = received && own(after) > own(before);
        if rose && before.recent_imports().keys().any(|s| !after.recent_imports().contains_key(s) && kept(*s))
        {
            self.note("ownership: a source was outbid");
        }
        if after.not_claiming() != before.not_claiming() {
            self.note("ownership: a slot is no longer claimed");
        }
    }

    fn command(&mut self, command: &Command) {
        let rule = match command {
            Command::Meet { .. } => "command: MEET",
            Command::AddSlots(_) => "command: ADDSLOTS",
            Command::DelSlots(_) => "command: DELSLOTS",
            Command::SetSlot { action: SetSlot::Migrating(_), .. } => "command: SETSLOT MIGRATING",
            Command::SetSlot { action: SetSlot::Importing(_), .. } => "command: SETSLOT IMPORTING",
            Command::SetSlot { action: SetSlot::Stable, .. } => "command: SETSLOT STABLE",
            Command::SetSlot { action: SetSlot::Node(_), .. } => "command: SETSLOT NODE",
            Command::Forget(_) => "command: FORGET",
            Command::SetConfigEpoch(_) => "command: SET-CONFIG-EPOCH",
            Command::BumpEpoch => "command: BUMPEPOCH",
            Command::Reset { .. } => "command: RESET",
            _ => return,
        };
        self.note(rule);
    }
}
