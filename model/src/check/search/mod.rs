//! How a [`World`] is explored. [`World::search`] starts each search, whatever it uses: threads, the disk,
//! other processes, the partial-order reduction or sets of states.
//!
//! ```
//! use std::time::Duration;
//!
//! use slotproof_model::check::scenario::Scenario;
//! use slotproof_model::check::world::World;
//!
//! let world = World::new(Scenario::built_in("abort-during-ask")?)?;
//! let report = world.search().threads(2).max_time(Duration::from_secs(600)).run()?;
//! assert!(world.findings(&report).violation("S6").is_some());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A [`Hunt`] is no search: it takes random walks in worlds of its own, beside a search or after it.

mod hunt;
mod partial_order;
mod sets;
mod travel;

use std::ops::ControlFlow;
use std::time::{Duration, Instant};
use std::{fmt, io};

use super::explore::{Explorer, Mesh, Progress, Property, Report, Resources, Storage};
use super::world::{Findings, World, WorldState};

pub use hunt::Hunt;
pub use sets::Unfinished;

impl World {
    /// Prepares a search that judges the properties and questions of this world. By default it explores all
    /// states one by one, in one thread and in memory.
    ///
    /// A world remembers what its runs have tried, so give each search whose [`World::findings`] you need a
    /// world of its own.
    pub fn search(&self) -> Search<'_> {
        let explorer = Explorer::new(self).properties(self.all_properties());
        Search {
            explorer: explorer.properties(self.properties_with_elections_left()),
            resources: Resources::default(),
            strategy: Strategy::States,
            max_time: None,
        }
    }

    /// Returns the findings of a [search](World::search) that is cut off at `max_states` states. It judges
    /// the unlisted properties and those of reads too.
    pub fn check(&self, max_states: usize) -> Findings {
        let search = self.search().properties(self.unlisted_properties()).properties(self.read_properties());
        self.findings(&search.max_states(max_states).run().expect("no disk and no other process can fail"))
    }
}

/// The settings of a search of a world.
///
/// It is not generic, so the explorer is compiled for worlds once, and not again in each crate that
/// searches one.
#[must_use = "a search does nothing until `run` is called"]
pub struct Search<'a> {
    explorer: Explorer<'a, World>,
    resources: Resources<'a>,
    strategy: Strategy,
    max_time: Option<Duration>,
}

/// How a search finds the states of a world. All strategies give the same verdicts, unless a property of
/// your own reads the messages under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Strategy {
    /// Explores each state, level by level. Each counterexample is a shortest one.
    States,
    /// Explores the messages that change nothing in one order only. Each property must hold for a step that
    /// changes nothing but the messages. [`Report::reduction`] says whether the world allows the reduction.
    ///
    /// The counts are those of the last pass, and bottom components come without paths. Each counterexample
    /// is a run of the world itself, but may not be the shortest.
    PartialOrder,
    /// A seeded mistake, for the test of [`Strategy::PartialOrder`]: a message counts as inert if it changes
    /// nothing now. The verdicts are then worthless.
    #[doc(hidden)]
    PartialOrderWithoutFutures,
    /// Stores sets of states in decision diagrams, and finds the states and bounds of [`Strategy::States`].
    /// It has no partial result, and ignores the limit of states and [`Search::stop_at_violation`].
    ///
    /// Counterexamples may not be the shortest, and bottom components come without paths. The report has 0
    /// for its depths and for `generated`. In the progress, `generated` measures the work.
    Sets {
        /// The memory that the sets may use, as the search estimates it.
        max_bytes: usize,
    },
}

/// Why a search has no report.
#[derive(Debug)]
#[non_exhaustive]
pub enum SearchError {
    /// These settings do not combine.
    Conflict(&'static str),
    /// A checkpoint is refused or cannot be written, states on the disk cannot be read, or another process
    /// is lost or has another world or build.
    Io(io::Error),
    /// A search of sets has not come to its end.
    Sets(Unfinished),
}

impl<'a> Search<'a> {
    /// Judges these properties too.
    pub fn properties(self, properties: impl IntoIterator<Item = Property<World>>) -> Self {
        Self { explorer: self.explorer.properties(properties), ..self }
    }

    /// Judges these properties in place of all others.
    pub fn only(mut self, properties: impl IntoIterator<Item = Property<World>>) -> Self {
        self.explorer.properties.clear();
        self.properties(properties)
    }

    /// Chooses how the states are found.
    pub fn strategy(self, strategy: Strategy) -> Self {
        Self { strategy, ..self }
    }

    /// Sets the number of threads that expand states. 0 counts as 1. The report does not depend on it.
    pub fn threads(self, threads: usize) -> Self {
        Self { explorer: self.explorer.threads(threads), ..self }
    }

    /// Lets the search write checkpoints, resume one, or move states to the disk. If that is not enough,
    /// the search stops, and [`Report::shortage`] says why.
    ///
    /// A world that resumes a search must not have been explored before. A world with a rule of another
    /// crate has no checkpoints.
    pub fn storage(mut self, storage: Storage) -> Self {
        self.resources.storage = storage;
        self
    }

    /// Shares the search with other processes, as [`Explorer::run_together`] describes.
    pub fn mesh(mut self, mesh: &'a mut dyn Mesh) -> Self {
        self.resources.mesh = Some(mesh);
        self
    }

    /// Cuts the search off when it finds more than this number of states.
    pub fn max_states(self, states: usize) -> Self {
        Self { explorer: self.explorer.max_states(states), ..self }
    }

    /// Stops the search soon after it has run for this time.
    pub fn max_time(self, time: Duration) -> Self {
        Self { max_time: Some(time), ..self }
    }

    /// Stops the search soon after the first violation.
    pub fn stop_at_violation(self) -> Self {
        Self { explorer: self.explorer.stop_at_violation(), ..self }
    }

    /// Sets a callback that can stop the search, as in [`Explorer::on_progress`].
    pub fn on_progress(self, callback: impl FnMut(&Progress) -> ControlFlow<()> + 'a) -> Self {
        Self { explorer: self.explorer.on_progress(callback), ..self }
    }

    /// Sets a callback that gets the name of each violated property and the number of steps to the
    /// violation, as in [`Explorer::on_violation`].
    pub fn on_violation(self, callback: impl FnMut(&str, usize) + 'a) -> Self {
        Self { explorer: self.explorer.on_violation(callback), ..self }
    }

    /// Sets a callback that gets each state of this process once, at the end of the search. It needs
    /// [`Strategy::States`].
    pub fn visitor(self, callback: impl FnMut(&WorldState) + 'a) -> Self {
        Self { explorer: self.explorer.visitor(callback), ..self }
    }

    /// Runs the search. [`World::findings`] turns its report into verdicts.
    ///
    /// # Errors
    /// See [`SearchError`]. A search of [`Strategy::States`] in the memory of one process has none.
    pub fn run(self) -> Result<Report<World>, SearchError> {
        if let Some(conflict) = self.conflict() {
            return Err(SearchError::Conflict(conflict));
        }
        let Self { mut explorer, mut resources, strategy, max_time } = self;
        if let Some(time) = max_time {
            let (begun, mut callback) = (Instant::now(), explorer.on_progress);
            explorer.on_progress = Box::new(move |at| {
                callback(at)?;
                if begun.elapsed() < time { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
        }
        match strategy {
            Strategy::States => {
                let identity = explorer.model.identity_with(&resources);
                explorer.run_with(&mut resources, identity).map_err(SearchError::Io)
            }
            Strategy::PartialOrder | Strategy::PartialOrderWithoutFutures => {
                let ignores_the_future = strategy == Strategy::PartialOrderWithoutFutures;
                partial_order::run(explorer, resources, ignores_the_future).map_err(SearchError::Io)
            }
            Strategy::Sets { max_bytes } => sets::run(explorer, max_bytes).map_err(SearchError::Sets),
        }
    }

    /// Names a setting that the strategy would otherwise ignore, although the caller relies on it.
    fn conflict(&self) -> Option<&'static str> {
        let Resources { storage, mesh } = &self.resources;
        match self.strategy {
            Strategy::States => None,
            _ if self.explorer.visitor.is_some() => Some("a visitor needs a search that stores each state"),
            Strategy::Sets { .. } if mesh.is_some() || storage.checkpoint.is_some() || storage.resume => {
                Some("a search of sets has no checkpoints and no other processes")
            }
            _ => None,
        }
    }
}

impl fmt::Display for SearchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflict(why) => f.write_str(why),
            Self::Io(error) => error.fmt(f),
            Self::Sets(why) => why.fmt(f),
        }
    }
}

impl std::error::Error for SearchError {}
