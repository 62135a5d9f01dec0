//! Replies that wait for a replica. The world describes the replicas of a master, and
//! [`confirmation::decide`] says what happens to the reply, as it does in a real node.
//!
//! A replica with a budget of `pauses` can be *slow*. Its master waits for it until it is marked FAIL.
//! While it does not run, the time limit of each held reply may end. Any other replica answers in time if
//! it runs, and counts as marked FAIL at once if it does not. With streams each replica can be slow: the
//! time limit may also end while its stream does not flow. No reply waits for a replica that is marked.

use crate::check::environment::methods::*;
use crate::check::environment::scripts::Outcome;
use crate::check::explore::StepKind;
use crate::check::scenario::{FaultKind, Refusal, ScriptStep};
use crate::check::world::events::sink::Events;
use crate::check::world::shell::In;
use crate::check::world::state::departed::keys_of;
use crate::check::world::state::{Label, Life, OperatorPhase, Rest};
use crate::check::world::store::data::Entry;
use crate::check::world::{Move, World};
use crate::shard::confirmation::{self, Phase, Subject, Verdict};
use crate::types::slot::Slot;

/// A reply of a master, with the step that it relies on.
#[derive(Clone, Copy)]
pub(crate) enum Reply {
    /// The answer to RESTORE-ASKING of this key.
    Import(usize),
    /// ASK for this key.
    Ask(usize),
    /// A SETSLOT, which the master announces with this input for its replicas.
    SetSlot(Subject, In),
    /// MIGRATE of these keys, or the answer that none of them is left. Each key is a bit.
    Departure(u8),
}

/// What the end of a time limit does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum TimeLimit {
    /// The target of a MIGRATE answers, and the source hears it. With `repeats`, the operator does not
    /// take an error for a refusal, and sends the MIGRATE again.
    Import { transfer: u8, is_confirmed: bool, repeats: bool },
    /// The next command of this operator is refused. An operator that repeats it needs no step.
    SetSlot { operator: u8 },
    /// The source refuses the next request of this operator's MOVE.
    Departure { operator: u8 },
}

impl World {
    /// Returns what a master does with a reply.
    pub(crate) fn verdict(&self, s: &Rest, master: usize, reply: Reply, phase: Phase) -> Verdict {
        let subject = match reply {
            Reply::Import(_) => Subject::Import,
            Reply::Ask(_) => Subject::Ask,
            Reply::SetSlot(subject, _) => subject,
            Reply::Departure(_) => Subject::Departure,
        };
        let describe = |(replica, is_marked): (usize, bool)| {
            let is_fail = is_marked || !self.can_be_slow(replica) && !s.runs(replica);
            // A replica may have been paused after its acknowledgement, or before it.
            let has_answered = self.is_slow(s, replica) && phase != Phase::Overdue;
            let is_heard = s.runs(replica) || has_answered && s.nodes[replica].life == Life::Paused;
            (is_fail, is_heard && self.has_step(s, master, replica, reply))
        };
        self.held_reply(s, master, (subject, phase), describe)
    }

    /// Returns whether a replica has the step that a reply of its master relies on.
    fn has_step(&self, s: &Rest, master: usize, replica: usize, reply: Reply) -> bool {
        let state = s.nodes[replica].state;
        let follows = || self.contents.outline(state).replica_of.map(usize::from) == Some(master);
        match reply {
            Reply::Import(key) | Reply::Ask(key) if self.shape.streams => {
                self.has_acknowledged_key(s, master, replica, key)
            }
            Reply::SetSlot(_, told) if self.shape.streams => {
                self.has_acknowledged_slots(s, master, replica, told)
            }
            Reply::Import(key) | Reply::Ask(key) => s.keys[key].memory[replica] == s.keys[key].memory[master],
            Reply::SetSlot(_, announcement) => {
                follows() && !self.contents.step(s.actor(replica), announcement).changes(state)
            }
            Reply::Departure(keys) => {
                follows()
                    && keys_of(keys).all(|key| self.has_step(s, master, replica, Reply::Ask(key.into())))
            }
        }
    }

    /// Returns whether the offset that a replica has acknowledged to a master is past each entry about a
    /// key.
    fn has_acknowledged_key(&self, s: &Rest, master: usize, replica: usize, key: usize) -> bool {
        self.has_acknowledged(s, master, replica, |entry| {
            self.shards(s).last_write(entry.writes(), key).is_some()
        })
    }

    /// Returns whether the offset that a replica has acknowledged to a master is past this announcement.
    fn has_acknowledged_slots(&self, s: &Rest, master: usize, replica: usize, told: In) -> bool {
        self.data(s, master).announcement.map(In::MasterSlots) == Some(told)
            && self.has_acknowledged(s, master, replica, |entry| matches!(entry, Entry::Report(_)))
    }

    fn has_acknowledged(
        &self,
        s: &Rest,
        master: usize,
        replica: usize,
        counts: impl Fn(&Entry) -> bool,
    ) -> bool {
        self.source(s, replica) == Some(master)
            && self.entries_ahead(s, replica).is_some_and(|unread| !unread.iter().any(counts))
    }

    /// Returns whether a replica has a budget of pauses or a stream, or the world has partitions.
    pub(crate) fn can_be_slow(&self, replica: usize) -> bool {
        self.shape.streams
            || self.shape.partitions
            || self.accounts.iter().any(|it| it.kind == FaultKind::Pause && it.nodes >> replica & 1 == 1)
    }

    /// Returns whether a replica may keep its master waiting beyond the time limit now.
    fn is_slow(&self, s: &Rest, replica: usize) -> bool {
        let master = self.contents.outline(s.nodes[replica].state).replica_of;
        s.nodes[replica].life != Life::Up && self.can_be_slow(replica)
            || self.shape.streams && !self.stream_flows(s, replica)
            || master.is_some_and(|master| self.is_split(s, replica, master.into()))
    }

    /// Returns what the time limit does to a reply, if it can end now.
    fn at_time_limit(&self, s: &Rest, master: usize, reply: Reply) -> Option<Verdict> {
        let can_end = s.runs(master) && self.listed_replicas(s, master).any(|(it, _)| self.is_slow(s, it));
        can_end.then(|| self.verdict(s, master, reply, Phase::Overdue))
    }

    /// Returns whether the source of an operator's MOVE executes MIGRATE of a key now, or without a key,
    /// whether it says that none is left. Adds the step in which it refuses that.
    pub(super) fn lets_depart(
        &self,
        s: &Rest,
        who: usize,
        key: Option<usize>,
        steps: &mut Events<'_>,
    ) -> bool {
        let (scripts, line) = (&self.scripts[who], usize::from(s.operators[who].at));
        let Some(ScriptStep::Move { from, slot, .. }) = scripts.lines[line] else { return true };
        let (core, slot) = (self.core(s, from), Slot::new(slot));
        let (may_go, may_fail) = if core.confirms_departures(slot, &self.config(s, from).rules) {
            let all =
                (0..self.shape.keys).filter(|it| key.map_or(self.slot_of(s, *it) == slot, |key| key == *it));
            let reply = Reply::Departure(all.fold(0, |bits, key| bits | 1 << key));
            (self.may_reply(s, from, reply), self.may_refuse(s, from, reply))
        } else {
            let is_refused = key.is_none() && self.doubts_empty_list(s, from, slot);
            (!is_refused, is_refused)
        };
        if may_fail && scripts.refusal(line) != Refusal::Waits {
            let mut next = s.next();
            self.goes_to(&mut next, who, scripts.after(line, Outcome::Refused));
            steps.add(
                Move::TimeLimit(TimeLimit::Departure { operator: who as u8 }),
                StepKind::Fair,
                &mut next,
            );
        }
        may_go
    }

    /// Returns whether a replica refuses to say that a slot has no key. Without `[streams]` only the report
    /// of its master shows that it is connected, so it may always be connected to one that sends none.
    fn doubts_empty_list(&self, s: &Rest, node: usize, slot: Slot) -> bool {
        let Some(master) = self.contents.outline(s.nodes[node].state).replica_of else { return false };
        let has_stream = match self.shape.streams {
            true => self.online(s, node).is_some(),
            false => !self.contents.configs[usize::from(master)].rules.replicas_know_open_slots,
        };
        self.core(s, node).refusal_of_empty_list(slot, has_stream).is_some()
    }

    /// Returns whether a reply may leave that is due now, at once or at its time limit. An ASK that is
    /// refused changes nothing, so it needs no step.
    pub(crate) fn may_reply(&self, s: &Rest, master: usize, reply: Reply) -> bool {
        self.verdict(s, master, reply, Phase::Due) == Verdict::Send
            || self.at_time_limit(s, master, reply) == Some(Verdict::Send)
    }

    /// Returns whether the time limit can end a reply with an error now.
    pub(crate) fn may_refuse(&self, s: &Rest, master: usize, reply: Reply) -> bool {
        self.at_time_limit(s, master, reply) == Some(Verdict::Refuse)
    }

    /// Finds the steps in which the time limit ends for the held answer of the MIGRATE with this number.
    pub(crate) fn import_is_overdue(&self, s: &Rest, n: usize, steps: &mut Events<'_>) {
        let t = s.transfers[n];
        let (to, key) = (usize::from(t.to), usize::from(t.key));
        let mut add = |next, is_confirmed, repeats| {
            let what = Move::TimeLimit(TimeLimit::Import { transfer: n as u8, is_confirmed, repeats });
            self.finish_step(next, &[], &[], (what, StepKind::Fair), steps);
        };
        match self.at_time_limit(s, to, Reply::Import(key)) {
            Some(Verdict::Send) if self.import_verdict(s, t) != Verdict::Send => {
                add(self.answered(s, n, true), true, false);
            }
            Some(Verdict::Refuse) => {
                let mut next = self.answered(s, n, false);
                if confirmation::takes_back(t.has_replaced, s.keys[key].memory[to] != t.label) {
                    self.put(&mut next, to, key, Label::None);
                }
                if let Some(who) = t.operator.map(usize::from).filter(|_| self.may_write(s)) {
                    let mut again = next.clone();
                    // Each attempt makes a stream longer, so the budget of writes pays for it.
                    if self.shape.streams {
                        self.pay_for_write(&mut again, key, false);
                    }
                    again.operators[who] = s.operators[who];
                    again.operators[who].phase = OperatorPhase::Works;
                    add(again, false, true);
                }
                add(next, false, false);
            }
            _ => {}
        }
    }

    /// Describes the end of a time limit. `s` is the state before it.
    pub(crate) fn tell_time_limit(&self, s: &Rest, limit: TimeLimit) -> String {
        match limit {
            TimeLimit::Import { transfer, is_confirmed, repeats } => {
                let t = s.transfers[usize::from(transfer)];
                let (from, to, key) = (self.name(t.from), self.name(t.to), self.key(t.key));
                let answer = if is_confirmed { "OK" } else { "NOREPLICAS" };
                let again = if repeats { "; the operator will try again" } else { "" };
                format!("no replica of {to} confirms {key} in time, and {from} hears {answer}{again}")
            }
            TimeLimit::SetSlot { operator } => {
                if let Some((master, text)) = self.replicated_setslot(s, operator.into()) {
                    let master = self.name(master as u8);
                    return format!(
                        "a replica of {master} does not acknowledge CLUSTER {text} in time -> refused: NOREPLICAS"
                    );
                }
                let told = self.told_before(s, operator.into());
                let master = told.map_or("?", |(at, ..)| self.name(at as u8));
                let what = if matches!(told, Some((_, Subject::Departure, _))) { "open" } else { "new" };
                format!("no replica of {master} confirms its {what} slot in time -> refused: NOREPLICAS")
            }
            TimeLimit::Departure { operator } => {
                let who = usize::from(operator);
                let line = &self.scripts[who].lines[usize::from(s.operators[who].at)];
                let Some(ScriptStep::Move { from, .. }) = *line else { return String::new() };
                let source = self.name(from as u8);
                match self.core(s, from).is_master() {
                    true => {
                        format!("no replica of {source} confirms its keys in time -> refused: NOREPLICAS")
                    }
                    false => format!("operator at {source}: GETKEYSINSLOT -> refused: it was replaced"),
                }
            }
        }
    }
}
