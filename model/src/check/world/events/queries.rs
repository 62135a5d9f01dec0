//! What the steps of calls ask the nodes. Many states of a node give the same answer, and a search of sets takes
//! a step once for all of them.

use crate::check::scenario::node_id;
use crate::check::world::World;
use crate::check::world::shell::jobs::ForJobs;
use crate::check::world::shell::{In, position_of};
use crate::check::world::state::{Actor, Rest};
use crate::check::world::store::reads::{Asks, Query};
use crate::check::world::store::traffic::Given;
use crate::migration::{Call, JobEffect, JobInput};
use crate::views;

/// All that a step learns from a query.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Answer<'w> {
    Is(bool),
    Calls(&'w [Given]),
}

impl World {
    /// Returns whether an input would change its node.
    pub(super) fn is_news(&self, s: &Rest, given: Given) -> bool {
        self.ask(s, Asks::IsNews, given) == Answer::Is(true)
    }

    /// Returns whether a call only tells its receiver that a member has settled a record which it has closed.
    pub(super) fn only_tidies(&self, s: &Rest, call: Given) -> bool {
        self.ask(s, Asks::OnlyTidies, call) == Answer::Is(true)
    }

    /// Returns the calls that a node sends when it gets an input.
    pub(super) fn calls_after(&self, s: &Rest, given: Given) -> &[Given] {
        match self.ask(s, Asks::Calls, given) {
            Answer::Calls(calls) => calls,
            Answer::Is(_) => &[],
        }
    }

    #[inline]
    fn ask(&self, s: &Rest, asks: Asks, given: Given) -> Answer<'_> {
        let Actor { state, mask, .. } = s.actor(given.node.into());
        let query = Query { asks, given, mask };
        self.contents.watch.note_only_answer(state, query, || self.answer(state, query))
    }

    /// Returns the answer of a content. It reads no other one.
    #[inline]
    pub(crate) fn answer(&self, state: u32, Query { asks, given, mask }: Query) -> Answer<'_> {
        let (contents, at) = (&self.contents, usize::from(given.node));
        let step = || contents.step_number(Actor { at, state, mask }, In::Job(given.input()));
        match asks {
            Asks::IsNews => Answer::Is(contents.outcome(step()).to != state),
            Asks::OnlyTidies => Answer::Is(match contents.job_inputs.get(given.input()) {
                ForJobs::Input(JobInput::Called { call: Call::Settled(job), .. }) => contents
                    .facts(state)
                    .state
                    .handovers()
                    .iter()
                    .any(|it| it.terms().job == *job && !it.is_open()),
                _ => false,
            }),
            Asks::Calls => Answer::Calls(contents.calls.answer(step(), |&step| {
                let calls = contents.outcome(step).jobs.iter().filter_map(|effect| self.call_in(at, effect));
                calls.collect()
            })),
        }
    }

    /// Returns the call that an effect of a node sends.
    pub(super) fn call_in(&self, from: usize, effect: &JobEffect) -> Option<Given> {
        match effect {
            JobEffect::Call { to, call } => self.call_to(from, to, call),
            JobEffect::View(views::Effect::Call(to, call)) => self.call_about_view(from, to, call),
            _ => None,
        }
    }

    pub(super) fn call_to(&self, from: usize, to: &crate::NodeId, call: &Call) -> Option<Given> {
        let to = position_of(to).map(usize::from).filter(|&to| to != from)?;
        Some(self.given(to, JobInput::Called { from: node_id(from), call: call.clone() }))
    }
}
