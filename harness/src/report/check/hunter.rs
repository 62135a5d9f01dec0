//! Gives a hunt its turns while a search grows, and decides when its results end the search.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use slotproof_model::check::explore::{Progress, Report};
use slotproof_model::check::questions::Asks;
use slotproof_model::check::scenario::{Expect, ScenarioError};
use slotproof_model::check::search::Hunt;
use slotproof_model::check::world::{Findings, World};

use super::limits::{Limit, Limits};
use super::watch::Watch;
use super::{News, memory};

/// A search counts as large if this number of states wait to be expanded. That tells an exploding search
/// from a long one better than the number of stored states does.
const LARGE: usize = 20_000;
/// The hunt may visit one state for this number of further waiting ones.
const SHARE: usize = 2;
/// Beside a search of sets, it may visit one further state for this much work of that search.
const SHARE_BESIDE_SETS: usize = 32;
/// The number of visited states at which the hunt ends.
const MAX_VISITED: usize = 1_000_000;
/// The number of waiting states from which a search ends if it could only find shorter runs.
const TOO_LARGE: usize = 200_000;
/// The hunt runs only while this much of a limit on memory is free, so that the search never lacks any.
const FREE_BYTES: u64 = 512 << 20;

/// The hunt beside one search.
pub(super) struct Hunter<'a> {
    hunt: Hunt,
    limits: &'a Limits,
    /// What the world asks about, and has no run for yet.
    open: BTreeSet<String>,
    /// Whether a run for one of them would not be as expected.
    forbids_a_run: bool,
    has_violation: bool,
}

impl<'a> Hunter<'a> {
    pub(super) fn new(world: &World, without: &[String], limits: &'a Limits) -> Result<Self, ScenarioError> {
        let properties = world.scenario().expect.iter().map(|(name, it)| (name, *it == Expect::Holds));
        let mut asked =
            properties.chain(world.questions().iter().map(|it| (&it.name, it.expected == Some(false))));
        Ok(Self {
            hunt: Hunt::new(world.scenario(), without)?,
            limits,
            open: asked.clone().map(|(name, _)| name.clone()).collect(),
            forbids_a_run: asked.any(|(_, is_forbidden)| is_forbidden),
            has_violation: false,
        })
    }

    /// Notes that the search has found a run.
    pub(super) fn note_run(&mut self, name: &str) {
        self.hunt.skip(name);
        self.open.remove(name);
    }

    /// Lets the hunt catch up with the search, and says whether the search goes on.
    pub(super) fn take_turn(
        &mut self,
        at: &Progress,
        watch: &Watch<'_, impl FnMut(News<'_>)>,
    ) -> ControlFlow<()> {
        self.catch_up(at.frontier.saturating_sub(LARGE) / SHARE, at.frontier >= TOO_LARGE, at, watch)
    }

    /// Is like [`Self::take_turn`], for a search of sets. The hunt gets most of its time early.
    pub(super) fn take_turn_beside_sets(
        &mut self,
        at: &Progress,
        watch: &Watch<'_, impl FnMut(News<'_>)>,
    ) -> ControlFlow<()> {
        let work = at.generated.try_into().unwrap_or(usize::MAX);
        self.catch_up((work / SHARE).min(TOO_LARGE / SHARE) + work / SHARE_BESIDE_SETS, true, at, watch)
    }

    /// Lets the hunt visit states until it has this share.
    fn catch_up(
        &mut self,
        share: usize,
        is_too_large: bool,
        at: &Progress,
        watch: &Watch<'_, impl FnMut(News<'_>)>,
    ) -> ControlFlow<()> {
        let limits = self.limits;
        let has_room = || limits.memory.is_none_or(|most| memory("VmRSS:") + FREE_BYTES <= most);
        let share = share.min(MAX_VISITED);
        let mut flow = ControlFlow::Continue(());
        while !self.open.is_empty() && flow.is_continue() {
            let found = self.hunt.advance(share, &mut || {
                if flow.is_continue() {
                    flow = watch.progress(at);
                }
                flow.is_continue() && has_room()
            });
            for result in found {
                self.open.remove(&result.name);
                // An expected run must not end the search before a shorter one that is not expected.
                self.has_violation |=
                    !result.is_expected || result.asks != Some(Asks::Reach) && !self.forbids_a_run;
                watch.violation(&result.name, result.steps.unwrap_or(0));
            }
            if self.has_violation && limits.first_violation {
                return watch.stop(Limit::FirstViolation);
            }
            if found.is_empty() {
                break;
            }
        }
        if self.open.is_empty() || share == MAX_VISITED || !has_room() {
            self.hunt.free_memory();
        }
        // The exit status is certain only if some result is not as expected.
        if self.open.is_empty() && self.forbids_a_run && is_too_large {
            return watch.stop(Limit::Answered);
        }
        flow
    }

    /// Replaces the runs of a reduced search by runs of the hunt's world, or returns false. `first` are the
    /// findings of an unfinished search of that world.
    pub(super) fn adopt(
        &self,
        search: (&World, &Report<World>),
        findings: &mut Findings,
        first: &Findings,
    ) -> bool {
        self.hunt.adopt(search, findings, &first.results)
    }

    /// Adds the runs of the hunt to the findings of the search, and returns their names.
    pub(super) fn add_to(self, findings: &mut Findings) -> Vec<String> {
        self.hunt.add_to(findings)
    }
}
