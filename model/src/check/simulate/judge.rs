//! Judges a run by the functions of [`crate::check::properties`], and decides when it is over.
//!
//! A copy of a large state for each step would cost more than the step. So the properties of steps compare
//! a state with the one that was last saved, whenever a step saves it. Each change that they are about asks
//! for that: of an epoch, of a slot, or of FAIL.

use std::collections::{BTreeMap, BTreeSet};

use super::faults::Kind;
use super::host::host;
use super::run::{Event, Run};
use super::settings::{Micros, SECOND};
use crate::check::environment::methods::*;
use crate::check::properties::{self as named, Cluster, KeyView, NodeStep, NodeView, Violation};
use crate::check::world::{World, judge_nodes};
use crate::effect::{Effect, Effects, Stamp};
use crate::input::{Input, Receipt, Timer};
use crate::message::{Body, GossipEntry, Message};
use crate::note::Note;
use crate::types::address::Flags;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::Slot;

/// The properties that are checked if no world names any.
pub(super) const OF_ANY_CLUSTER: [&str; 19] = [
    "S1", "S2", "S3", "S4", "S5", "S6m", "S7", "S8", "S9", "S10", "S11", "S12", "S15", "L1", "L2", "L3",
    "L4", "L5", "L6",
];

/// Whether a simulation can check a property. The others are about files and offsets of the data.
pub(super) fn is_judged(name: &str) -> bool {
    OF_ANY_CLUSTER.contains(&name) || ["S6", "S13", "S14", "L7"].contains(&name)
}

#[derive(Default)]
pub(super) struct Judge {
    /// The first violation of each property, with its time.
    pub(super) found: BTreeMap<String, (Micros, String)>,
    pub(super) is_over: bool,
    /// Whether the run has ended while the cluster was still changing.
    pub(super) is_restless: bool,
    /// Whether a saved state or a key has changed since the properties of all moments were judged.
    pub(super) has_news: bool,
    /// It is in the future while keys are being copied.
    last_change: Micros,
    /// The longest time that one copy or one line of a script has taken.
    longest_work: Micros,
    /// For how long the cluster had been at rest when it was last judged.
    judged_after: Micros,
    voters: Option<BTreeSet<NodeId>>,
    /// The candidate for which each node has voted in each epoch.
    votes: BTreeMap<(Epoch, usize), NodeId>,
    won: BTreeSet<Epoch>,
}

impl Judge {
    pub(super) fn note_change(&mut self, now: Micros) {
        (self.last_change, self.judged_after, self.has_news) = (self.last_change.max(now), 0, true);
    }

    /// Notes work that takes this time and saves nothing meanwhile, such as the copy of a job. The
    /// cluster is not at rest before its end.
    pub(super) fn note_work(&mut self, now: Micros, time: Micros) {
        self.longest_work = self.longest_work.max(time);
        self.note_change(now + time);
    }
}

/// Returns as much of an input as the properties of steps read: the failure reports in it, and whether
/// it is a FAIL message or the end of a report.
pub(super) fn what_is_judged(input: &Input) -> Input {
    let is_report = |entry: &&GossipEntry| entry.flags.any(Flags::PFAIL.with(Flags::FAIL));
    match input {
        Input::Timer(_) => input.clone(),
        Input::Receive { link, message, dice, .. } => {
            let body = match &message.body {
                Body::Fail(_) => message.body.clone(),
                Body::Heartbeat { kind, gossip, .. } if gossip.iter().any(|entry| is_report(&entry)) => {
                    Body::Heartbeat {
                        kind: *kind,
                        gossip: gossip.iter().filter(is_report).cloned().collect(),
                        hostname: None,
                    }
                }
                _ => return Input::BeforeSleep,
            };
            let message = Box::new(Message { header: message.header.clone(), body });
            Input::Receive { link: *link, message, receipt: Receipt::default(), dice: *dice }
        }
        _ => Input::BeforeSleep,
    }
}

impl Run<'_> {
    pub(super) fn begin_judging(&mut self) {
        for at in 0..self.nodes.len() {
            let (candidate, election) = (self.nodes[at].core.me(), self.nodes[at].core.election().clone());
            for voter in election.votes.iter().filter_map(|id| self.position(id)).collect::<Vec<_>>() {
                self.judge.votes.insert((election.epoch, voter), candidate);
            }
        }
        self.judge.note_change(self.plan.begin);
        self.later(self.plan.begin + SECOND, Event::Judge);
    }

    pub(super) fn violate(&mut self, property: &str, violation: Violation) {
        if let Some(text) = violation.filter(|_| self.is_open(property)) {
            let text = self.with_names(&text);
            self.judge.found.insert(property.to_owned(), (self.now, text));
        }
    }

    /// Whether a property is checked, and has held so far.
    fn is_open(&self, property: &str) -> bool {
        self.setup.properties.contains_key(property) && !self.judge.found.contains_key(property)
    }

    /// Returns the masters with slots, as they were before the current step.
    pub(super) fn voters(&mut self) -> &BTreeSet<NodeId> {
        self.judge
            .voters
            .get_or_insert_with(|| named::voters_among(self.nodes.iter().map(|node| &node.written)))
    }

    /// Judges a step whose effects have not been executed. A restart has no input.
    pub(super) fn judge_step(&mut self, at: usize, input: Option<&Input>, effects: &Effects) {
        for effect in &effects.0 {
            match *effect {
                Effect::Log(Note::Voted { candidate, epoch }) => self.judge_vote(at, candidate, epoch),
                Effect::Log(Note::ElectionWon(epoch)) => self.judge_victory(at, epoch),
                _ => {}
            }
        }
        let node = &mut self.nodes[at];
        let mut counts = match input {
            Some(Input::Timer(Timer::ReportExpires { subject, reporter })) => node
                .core
                .peer(subject)
                .is_some_and(|peer| peer.reports.iter().any(|it| it.reporter == *reporter)),
            _ => false,
        };
        if input.is_some()
            && !counts
            && !effects.0.iter().any(|effect| matches!(effect, Effect::Persist { .. }))
        {
            return;
        }
        for effect in &effects.0 {
            if let Effect::Stamp { node: id, stamp: Stamp::Failed } = effect
                && let (Some(before), Some(after)) = (node.written.peer_mut(id), node.core.peer(id))
            {
                // Reports are not saved. The step has counted those that are there now.
                before.reports.clone_from(&after.reports);
                counts = true;
            }
        }
        let voters = if counts && self.is_open("S5") { Some(self.voters().clone()) } else { None };
        let node = &self.nodes[at];
        let (before, after) = (&node.written, &node.core);
        let step = NodeStep { name: self.name(at), config: &node.config, before, input, after, effects };
        let verdicts = [
            ("S4", named::s4_epoch_monotone(&step)),
            ("S5", voters.and_then(|voters| named::s5_fail_quorum(&step, &voters, |_, _| false))),
            ("S9", named::s9_no_stale_owner_serve(&step)),
            ("S15", named::s15_promise_kept(&step)),
        ];
        let (old, new) = (before.myself(), after.myself());
        let has_new_claim = (old.id, old.flags, old.config_epoch, &old.slots)
            != (new.id, new.flags, new.config_epoch, &new.slots);
        let replaced =
            node.data.history.master.filter(|_| input.is_some() && old.is_replica() && new.is_voting());
        verdicts.into_iter().for_each(|(property, violation)| self.violate(property, violation));
        if has_new_claim {
            self.judge.voters = None;
        }
        if let Some(master) = replaced {
            self.excuse_lag(at, master);
        }
    }

    /// S2: a node votes for one candidate in an epoch.
    fn judge_vote(&mut self, at: usize, candidate: NodeId, epoch: Epoch) {
        let other = self.judge.votes.insert((epoch, at), candidate).filter(|other| *other != candidate);
        let name = self.name(at);
        self.violate(
            "S2",
            other.map(|other| format!("{name} votes for {other} and for {candidate} in epoch {epoch}")),
        );
    }

    /// S3: an epoch has one winner, which has the votes of a majority.
    fn judge_victory(&mut self, at: usize, epoch: Epoch) {
        let (winner, voters) = (self.nodes[at].core.me(), self.voters().len());
        let votes =
            self.judge.votes.range((epoch, 0)..=(epoch, usize::MAX)).filter(|(_, it)| **it == winner).count();
        let is_second = !self.judge.won.insert(epoch);
        let place = if is_second { ", which has a winner already," } else { "" };
        let text = format!(
            "{winner} wins the election of epoch {epoch}{place} with the votes of {votes} of {voters} masters"
        );
        self.violate("S3", (is_second || votes <= voters / 2).then_some(text));
    }

    /// Judges S10 after a node has deleted the keys of a slot.
    pub(super) fn judge_deletion(&mut self, at: usize, slot: Slot, mut keys: Vec<KeyView>) {
        // A source deletes its keys when it hears of the move. The target may be down by then.
        for key in keys.iter_mut().filter(|key| key.slot == slot && !self.pipes.all.is_empty()) {
            let has_it = |node: usize| node != at && key.copies[node] == Some(named::Copy::Latest);
            key.written &= !host().owner_keeps(self, slot, &|node| !self.nodes[node].is_dead, &has_it);
        }
        let (node, effects) = (&self.nodes[at], &Effects(vec![Effect::DropKeys(slot)]));
        let state = &node.core;
        let step = NodeStep {
            name: self.name(at),
            config: &node.config,
            before: state,
            input: None,
            after: state,
            effects,
        };
        let after = self.cluster();
        let violation =
            named::s10_delete_only_if_handed_over(&step, &Cluster { keys, ..after.clone() }, &after, at);
        self.violate("S10", violation);
    }

    /// Judges the properties of all moments, which only worlds have.
    pub(super) fn judge_moment(&mut self) {
        let Some(world) = &self.setup.world else { return };
        if core::mem::take(&mut self.judge.has_news) {
            for property in ["S13", "S14"] {
                let violation = self.is_open(property).then(|| judge_nodes(&self.cluster(), property));
                self.violate(property, violation.flatten());
            }
        }
        for question in world.never.iter().filter(|question| !question.at_rest) {
            let is_met = self.is_open(&question.name) && question.state.holds(self);
            self.violate(&question.name, is_met.then(|| format!("{} is true", question.state.text)));
        }
    }

    /// Runs each second. The run ends when the properties at rest hold after all faults and scripts. A
    /// violation counts only when nothing has been saved or copied for longer than any timer runs.
    pub(super) fn judge_rest(&mut self) {
        self.later(SECOND, Event::Judge);
        let timeout = self.settings.node_timeout();
        let patience = 8 * timeout + 70 * SECOND;
        let ends = self.plan.faults.iter().map(|fault| match fault.kind {
            Kind::Reset(..) | Kind::EarlyPfail(..) | Kind::LostReply(..) => fault.at,
            _ => fault.at + fault.lasts,
        });
        let clients =
            self.plan.clients.iter().map(|client| client.until).filter(|until| *until != Micros::MAX);
        let last_cause =
            ends.chain(clients).chain(self.operators.iter().map(|it| it.moved_at)).max().unwrap_or(0);
        let (since_cause, at_rest) =
            (self.now.saturating_sub(last_cause), self.now.saturating_sub(self.judge.last_change));
        let is_late = since_cause > 4 * (patience + self.judge.longest_work);
        if since_cause == 0 || !is_late && at_rest < (2 * self.judge.judged_after).clamp(SECOND, patience) {
            return;
        }
        let waits = (0..self.operators.len()).any(|who| self.is_busy(who));
        let is_final = at_rest >= patience;
        // A world may start with a failure that no node has noticed, and a last claim may still be on its way.
        let is_early = self.setup.world.is_some() && at_rest < 2 * timeout + 6 * SECOND;
        if is_late && !is_final {
            (self.judge.is_over, self.judge.is_restless) = (true, true);
        } else if is_final || !waits && !is_early && self.meter.first_writes.len() == self.plan.victims.len()
        {
            self.judge.judged_after = at_rest;
            let violations = self.violations_at_rest();
            self.judge.is_over = is_final || violations.is_empty();
            for (property, text) in violations.into_iter().filter(|_| is_final) {
                self.violate(&property, Some(text));
            }
        }
    }

    fn violations_at_rest(&mut self) -> Vec<(String, String)> {
        let cluster = self.cluster();
        let names =
            self.setup.properties.keys().filter(|name| World::is_asked_at_rest(name) && self.is_open(name));
        let mut found: Vec<_> =
            names.filter_map(|name| Some((name.clone(), judge_nodes(&cluster, name)?))).collect();
        for question in self.setup.world.iter().flat_map(|world| &world.never) {
            if question.at_rest && question.state.holds(self) {
                found.push((question.name.clone(), format!("{} is true", question.state.text)));
            }
        }
        found
    }

    /// Returns the cluster as the properties read it.
    pub(super) fn cluster(&self) -> Cluster<'_> {
        let nodes = self.nodes.iter().zip(&self.setup.members).map(|(node, member)| NodeView {
            name: &member.name,
            cluster: &member.cluster,
            shard: self.name(node.shard),
            state: &node.core,
            routes: node.routes(),
            live: node.runs(),
        });
        let dead = self.nodes.iter().filter(|node| node.is_dead).map(|node| node.core.me()).collect();
        let forgotten = self.setup.world.as_ref().map(|world| world.forgotten.clone()).unwrap_or_default();
        Cluster { nodes: nodes.collect(), keys: self.key_views(), dead, forgotten }
    }

    pub(super) fn key_views(&self) -> Vec<KeyView> {
        let view = |(key, (spec, truth)): (usize, (&KeyView, &super::data::Truth))| KeyView {
            name: spec.name.clone(),
            slot: spec.slot,
            written: truth.0.is_some(),
            copies: self
                .nodes
                .iter()
                .map(|node| node.data.keys.get(&key).map(|value| truth.label(value)))
                .collect(),
        };
        self.plan.keys.iter().zip(&self.truths).enumerate().map(view).collect()
    }
}
