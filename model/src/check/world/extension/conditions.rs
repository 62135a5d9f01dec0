//! Checks the conditions of [`OwnRule`](crate::OwnRule) that one call of the rule cannot show. A
//! world computes each step of a node only once, so the further calls cost little.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::check::properties::{Cluster, Violation};
use crate::effect::{Effect, Effects, To};
use crate::input::{Input, Link, Timer};
use crate::message::{Body, Heartbeat};
use crate::migration::{JobEffect, JobInput, JobTimer};
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::state::own_rule::{Around, Kept, Stepper};

/// A rule as a world runs it.
pub(super) struct Checked {
    rule: Arc<dyn Stepper>,
    /// Whether the world takes the steps of jobs.
    has_jobs: bool,
    has_acted: AtomicBool,
}

/// The state, the memory and the effects after a step.
type After = (NodeState, Kept, Effects);

impl Checked {
    pub(super) fn new(rule: Arc<dyn Stepper>, has_jobs: bool) -> Self {
        Self { rule, has_jobs, has_acted: AtomicBool::new(false) }
    }

    /// Returns whether some step had another result than under the built-in rules alone.
    pub(super) fn has_acted(&self) -> bool {
        self.has_acted.load(Ordering::Relaxed)
    }
}

impl Stepper for Checked {
    fn step(&self, state: &mut NodeState, kept: &mut Kept, input: Input, around: Around<'_>) -> Effects {
        let by_rule = |input: &Input| -> After {
            let (mut state, mut kept) = (state.clone(), kept.clone());
            let out = self.rule.step(&mut state, &mut kept, input.clone(), around);
            (state, kept, out)
        };
        let built_in = |input: &Input| -> After {
            let (mut state, mut out) = (state.clone(), Effects::new());
            let Around { config, keys } = around;
            state.step_by_built_in_rules(input.clone(), &mut StepContext { config, keys, out: &mut out });
            state.end_step(&mut out);
            (state, kept.clone(), out)
        };
        let (own, plain) = (by_rule(&input), built_in(&input));
        if own != plain {
            self.has_acted.store(true, Ordering::Relaxed);
        }
        // A world delivers a broadcast PONG as a PING, and silence as a lost connection.
        let tells_apart = |twin: Input| agree(&plain, &built_in(&twin)) && !agree(&own, &by_rule(&twin));
        // A world takes this step only if a request would help.
        let asks_again = input == Input::Timer(Timer::AskForVotesAgain);
        // A world takes these steps only if they change the node.
        let is_skipped = matches!(input, Input::Job(JobInput::Called { .. } | JobInput::Overdue(_)))
            && own.0 == *state
            && own.1 == *kept;
        let has_effects = own.2.0.iter().any(|it| !matches!(it, Effect::Log(_)));
        let breach = if own != by_rule(&input) {
            Some("has two results for one input, so it depends on more than its arguments")
        } else if as_pong(&input).is_some_and(tells_apart) {
            Some("treats a PING and a PONG on an inbound connection differently")
        } else if asks_again && !agree_apart_from(&own, &plain, is_request_for_votes) {
            Some("does more than to change requests for votes when they are repeated")
        } else if as_silence(&input, state).is_some_and(tells_apart) {
            Some("treats a lost connection and the timer `Silence` of a job differently")
        } else if !self.has_jobs && (own.2.of_jobs().next().is_some() || !own.0.jobs().is_empty()) {
            Some("uses jobs, and no script has an atomic migration")
        } else if is_skipped && has_effects && !agree(&own, &plain) {
            Some("has effects of its own at a call or a time limit that changes nothing in the node")
        } else {
            None
        };
        let out;
        (*state, *kept, out) = own;
        kept.breach = kept.breach.or(breach);
        out
    }
}

/// Returns the input with a PONG in place of a PING on an inbound connection.
fn as_pong(input: &Input) -> Option<Input> {
    let mut pong = input.clone();
    let Input::Receive { link: Link::Inbound(_), message, .. } = &mut pong else { return None };
    let Body::Heartbeat { kind: kind @ Heartbeat::Ping, .. } = &mut message.body else { return None };
    *kind = Heartbeat::Pong;
    Some(pong)
}

/// Returns the timer `Silence` in place of a lost connection, if that timer runs.
fn as_silence(input: &Input, state: &NodeState) -> Option<Input> {
    let Input::Job(JobInput::ConnectionLost(job)) = *input else { return None };
    let timer = JobTimer::Silence;
    state.job(&job)?.runs(timer).then_some(Input::Job(JobInput::Timer { job, timer }))
}

fn is_request_for_votes(effect: &Effect) -> bool {
    matches!(effect, Effect::Send { message, .. } if message.body == Body::AuthRequest)
}

/// Returns whether two steps differ at most in the answer to a PING, and in what they log.
fn agree(a: &After, b: &After) -> bool {
    agree_apart_from(a, b, |effect| matches!(effect, Effect::Send { to: To::SameLink, .. }))
}

fn agree_apart_from(a: &After, b: &After, is_exempt: fn(&Effect) -> bool) -> bool {
    let is_note = |effect: &Effect| matches!(effect, Effect::Log(_) | Effect::Job(JobEffect::Ended { .. }));
    let counts = |effect: &&Effect| !is_exempt(effect) && !is_note(effect);
    (&a.0, &a.1) == (&b.0, &b.1) && a.2.0.iter().filter(counts).eq(b.2.0.iter().filter(counts))
}

/// The property [`Extension::CONDITIONS`](super::Extension::CONDITIONS).
pub(super) fn are_kept(cluster: &Cluster<'_>) -> Violation {
    cluster.nodes.iter().find_map(|node| {
        let breach = node.state.own_rule.as_ref()?.kept.breach?;
        Some(format!("at {}, the rule {breach}; this world does not stand for real nodes then", node.name))
    })
}
