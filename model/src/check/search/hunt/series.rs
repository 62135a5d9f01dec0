//! A series of random walks through a world. A walk takes only steps of the world,
//! and is judged by the properties that a search judges.

use super::landmarks::{Landmarks, Trail};
use super::order::Order;
use super::shorten;
use super::walk::Walker;
use crate::check::explore::{Counterexample, Finding, Outcome, Path, Property, Report};
use crate::check::random::Random;
use crate::check::scenario::Evidence;
use crate::check::world::{Judged, World, WorldState};

/// The number of steps after which a walk is given up.
const MAX_STEPS: usize = 400;
/// The numbers of node states and of landmarks that bound the memory of [`Walks`].
const MAX_NODE_STATES: usize = 25_000;
const MAX_LANDMARKS: usize = 20_000;
/// The number of states in which a story looks for its deciding step. Those of a large world are dear.
const MAX_SEARCHED: usize = 1_000;
/// The number of walks that try to recover from a state, if that search has no answer.
const PROBES: u64 = 16;

/// A series of walks. Later ones begin where earlier ones have met something new.
pub(super) struct Walks {
    walker: Walker,
    landmarks: Landmarks,
    /// The properties and questions of the world.
    properties: Vec<Property<World>>,
}

impl Walks {
    pub(super) fn new(mut world: World) -> Self {
        world.max_searched = MAX_SEARCHED;
        Self {
            properties: world.all_properties(),
            landmarks: Landmarks::default(),
            walker: Walker::new(world),
        }
    }

    /// Returns the number of states whose steps were computed.
    pub(super) fn visited(&self) -> usize {
        self.walker.visited.get()
    }

    /// Whether the series has used up its memory.
    pub(super) fn is_full(&self) -> bool {
        self.walker.world.contents.node_count() > MAX_NODE_STATES || self.landmarks.len() > MAX_LANDMARKS
    }

    /// Takes one walk, and returns the results for those `open` properties and questions that it
    /// decides. Their run is shortened as long as `may_go_on` allows it.
    pub(super) fn take_one(
        &mut self,
        mut random: Random,
        open: &[String],
        may_go_on: &mut dyn FnMut() -> bool,
    ) -> Vec<Judged> {
        let walker = &self.walker;
        let open =
            Vec::from_iter(self.properties.iter().filter(|it| open.iter().any(|name| name == it.name())));
        let (trail, start) = self.landmarks.choose_start(&walker.world, &mut random);
        let mut run = Counterexample { path: Path { start, steps: Vec::new() }, lasso: None };
        let steps_left = MAX_STEPS.saturating_sub(trail.len());
        let violated = walker.extend_run(&mut run, Order::drawn(random), steps_left, &open);
        self.landmarks.add_along(&walker.world, &trail, &run.path);
        let Some(violated) = violated else { return Vec::new() };

        let Some(mut path) = trail.to_path(&walker.world) else { return Vec::new() };
        path.steps.append(&mut run.path.steps);
        self.results(Counterexample { path, lasso: run.lasso }, violated, &open, may_go_on)
    }

    /// Imitates the run for `name` that a search of another world has found. That world differs only in its
    /// reductions. Returns the results for `name`, and for those other `open` names that the run decides.
    pub(super) fn imitate(
        &self,
        (other, report): (&World, &Report<World>),
        name: &str,
        open: &[String],
    ) -> Option<Vec<Judged>> {
        let open =
            Vec::from_iter(self.properties.iter().filter(|it| open.iter().any(|name| name == it.name())));
        let violated = open.iter().find(|it| it.name() == name)?;
        let run = self.walker.imitate(other, other.telling_counterexample(report, name)?, violated)?;
        Some(self.results(run, violated, &open, &mut || true))
    }

    /// Shortens a run, and returns the results for those `open` properties and questions that it decides.
    fn results(
        &self,
        run: Counterexample<World>,
        violated: &Property<World>,
        open: &[&Property<World>],
        may_go_on: &mut dyn FnMut() -> bool,
    ) -> Vec<Judged> {
        let walker = &self.walker;
        let run = walker.shorten(run, violated, may_go_on);
        let Some(path) = Trail::of(&walker.world, &run.path).to_path(&walker.world) else {
            return Vec::new();
        };
        let run = Counterexample { path, ..run };
        let is_decided = |other: &&&Property<World>| {
            other.name() == violated.name()
                || [**other, violated].iter().all(|it| walker.is_violated_at_rest(it, run.path.end()))
        };
        let mut results = results_of(&walker.world, &run, open.iter().filter(is_decided).map(|it| it.name()));
        for story in results.iter_mut().filter_map(|it| it.story.as_mut()) {
            let Some(property) = open.iter().find(|it| it.name() == story.property) else { continue };
            let deciding =
                walker.world.deciding_step(property.name(), &run.path, &|it| self.may_recover(it, property));
            story
                .events
                .iter_mut()
                .enumerate()
                .for_each(|(at, event)| event.is_deciding = Some(at) == deciding);
        }
        results
    }

    /// Returns whether one of a few walks without faults and requests ends where a property holds.
    fn may_recover(&self, from: &WorldState, property: &Property<World>) -> bool {
        (0..PROBES).any(|seed| {
            let mut run =
                Counterexample { path: Path { start: from.clone(), steps: Vec::new() }, lasso: None };
            self.walker.extend_run(&mut run, Order::fair(Random::new(seed, 0)), MAX_STEPS, &[property]);
            !self.walker.is_violated_at_rest(property, run.path.end())
        })
    }
}

/// Returns the results that a search would have for these names if it had found this run.
fn results_of<'a>(
    world: &World,
    run: &Counterexample<World>,
    names: impl Iterator<Item = &'a str>,
) -> Vec<Judged> {
    let whole = |path: &Path<World>| shorten::prefix(path, path.steps.len());
    let finding = |name: &str| Finding {
        name: name.into(),
        outcome: Outcome::Violated(Counterexample {
            path: whole(&run.path),
            lasso: run.lasso.as_ref().map(whole),
        }),
    };
    let report = Report::of(names.map(finding).collect());
    let mut results = world.judged(&report, Evidence::CutOff, world.excused_writes());
    results.retain(|it| it.story.is_some());
    results
}
