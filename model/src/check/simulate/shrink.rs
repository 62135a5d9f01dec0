//! Shrinks a run that violates a property: first the cluster, and then the plan. A smaller run counts
//! only if it violates that property too, so each story is a real run.

use serde::Serialize;

use super::plan::Plan;
use super::run::Run;
use super::settings::{Settings, SimulationError};
use super::setup::{Setup, Size};
use super::story::Line;
use crate::check::meanings::failure_in_words;

/// How many plans are drawn for each smaller cluster.
const SMALLER_PLANS: u64 = 30;
/// How many nodes all runs of one shrinking may have together, after that of the cluster.
const BUDGET_NODES: usize = 3_000;

/// What a run consists of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Parts {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of planned faults.
    pub faults: usize,
    /// The number of clients.
    pub clients: usize,
    /// The number of operators.
    pub operators: usize,
}

impl Parts {
    fn of(setup: &Setup, plan: &Plan) -> Self {
        let operators = plan.operators.iter().filter(|operator| !operator.is_absent).count();
        Self { nodes: setup.nodes(), faults: plan.faults.len(), clients: plan.clients.len(), operators }
    }
}

/// The story of a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Story {
    /// The run in which the violation was found.
    pub found_with: Parts,
    /// The run that is told.
    pub shrunk_to: Parts,
    /// What happens. The last line says what is wrong.
    pub lines: Vec<Line>,
}

pub(super) fn shrink(
    setup: &Setup,
    settings: &Settings,
    plan: &Plan,
    property: &str,
) -> Result<Story, SimulationError> {
    let story_of = |setup: &Setup, plan: &Plan| -> Result<Option<Vec<Line>>, SimulationError> {
        let run = Run::complete((setup, settings), plan, Some(property))?;
        let Some((at_us, text)) = run.judge.found.get(property).cloned() else { return Ok(None) };
        let end = Line { at_us, text: format!("{}: {text}", failure_in_words(property)) };
        Ok(Some(run.story(at_us).into_iter().chain([end]).collect()))
    };
    let mut smaller = None;
    'sizes: for small in smaller_clusters(setup).filter(|small| plan.experiment.obstacle(small).is_none()) {
        for seed in (0..SMALLER_PLANS).map(|offset| plan.seed.wrapping_add(offset)) {
            let drawn = Plan::draw(&small, settings, plan.experiment, seed)?;
            if story_of(&small, &drawn)?.is_some() {
                smaller = Some((small, drawn));
                break 'sizes;
            }
        }
    }
    let found_with = Parts::of(setup, plan);
    let (setup, mut plan) =
        smaller.as_ref().map_or((setup, plan.clone()), |(small, plan)| (small, plan.clone()));
    let mut lines = story_of(setup, &plan)?.expect("a plan always gives an equal run");
    let (mut runs_left, mut next) = (BUDGET_NODES / setup.nodes(), 0);
    let mut has_shrunk = false;
    while runs_left > 0 {
        let Some(candidate) = without_part(&plan, next) else {
            // A part that was needed may be needless now that others are gone.
            if !core::mem::take(&mut has_shrunk) {
                break;
            }
            next = 0;
            continue;
        };
        runs_left -= 1;
        match story_of(setup, &candidate)? {
            Some(shorter) => (plan, lines, has_shrunk) = (candidate, shorter, true),
            None => next += 1,
        }
    }
    Ok(Story { found_with, shrunk_to: Parts::of(setup, &plan), lines })
}

/// Returns regular clusters with 3, 5 and 9 masters, as far as they are smaller.
fn smaller_clusters(setup: &Setup) -> impl Iterator<Item = Setup> {
    let with = |masters: usize| {
        let size = setup.size.filter(|size| masters < size.masters())?;
        Setup::of_size(Size { nodes: masters * (size.replicas + 1), ..size }).ok()
    };
    [3, 5, 9].into_iter().filter_map(with)
}

/// Returns a plan without its part with this number, or `None` if it has fewer parts.
fn without_part(plan: &Plan, number: usize) -> Option<Plan> {
    enum Part {
        Loss,
        AllClients,
        Fault(usize),
        Operator(usize),
        Client(usize),
    }
    let operators = (0..plan.operators.len()).filter(|it| !plan.operators[*it].is_absent);
    let mut parts = ((plan.loss_ppm > 0).then_some(Part::Loss).into_iter())
        .chain((plan.clients.len() > 1).then_some(Part::AllClients))
        .chain((0..plan.faults.len()).rev().map(Part::Fault))
        .chain(operators.map(Part::Operator))
        .chain((0..plan.clients.len()).map(Part::Client));
    let mut plan = plan.clone();
    match parts.nth(number)? {
        Part::Loss => plan.loss_ppm = 0,
        Part::AllClients => plan.clients.clear(),
        Part::Fault(fault) => _ = plan.faults.remove(fault),
        Part::Operator(operator) => plan.operators[operator].is_absent = true,
        Part::Client(client) => drop(plan.clients.remove(client)),
    }
    // No figure is taken from such a run, so it need not wait for a write.
    plan.victims.clear();
    Some(plan)
}
