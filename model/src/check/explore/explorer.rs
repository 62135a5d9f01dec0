//! The settings of a search, and its start.

use std::io;
use std::ops::ControlFlow;

use super::codec::Streams;
use super::journal::{Identity, Start};
use super::scratch::reading;
use super::search::{Search, Stop};
use super::spread::Peers;
use super::storage::Budget;
use super::{Explorable, Mesh, Property, Report, Storage, Travels};

pub(in crate::check) type OnProgress<'a> = Box<dyn FnMut(&Progress) -> ControlFlow<()> + 'a>;
type OnViolation<'a> = Box<dyn FnMut(&str, usize) + 'a>;
type Visitor<'a, S> = Box<dyn FnMut(&S) + 'a>;

/// What a search may use beside the memory of its process. By default it uses nothing else.
#[derive(Default)]
pub(in crate::check) struct Resources<'a> {
    pub(in crate::check) storage: Storage,
    /// The connections to the other processes that share the search.
    pub(in crate::check) mesh: Option<&'a mut dyn Mesh>,
}

/// The settings of a run of any model. A world has [`World::search`](crate::check::world::World::search).
pub struct Explorer<'a, M: Explorable> {
    pub(in crate::check) model: &'a M,
    pub(in crate::check) properties: Vec<Property<M>>,
    pub(super) threads: usize,
    pub(super) max_states: usize,
    pub(super) larger_bottoms: usize,
    pub(super) stop_at_violation: bool,
    pub(in crate::check) on_progress: OnProgress<'a>,
    pub(super) on_violation: OnViolation<'a>,
    pub(in crate::check) visitor: Option<Visitor<'a, M::State>>,
}

/// The progress of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The number of unique states so far.
    pub states: usize,
    /// The number of states that are not expanded yet.
    pub frontier: usize,
    /// The number of initial states and of steps so far.
    pub generated: u64,
    /// The level that is being expanded. Initial states are level 1.
    pub depth: usize,
}

impl<'a, M: Explorable> Explorer<'a, M> {
    /// Prepares a run without properties that explores everything.
    pub fn new(model: &'a M) -> Self {
        Explorer {
            model,
            properties: Vec::new(),
            threads: 1,
            max_states: usize::MAX,
            larger_bottoms: 16,
            stop_at_violation: false,
            on_progress: Box::new(|_| ControlFlow::Continue(())),
            on_violation: Box::new(|_, _| ()),
            visitor: None,
        }
    }

    /// Adds a property that the run judges.
    pub fn property(mut self, property: Property<M>) -> Self {
        self.properties.push(property);
        self
    }

    /// Adds several properties.
    pub fn properties(mut self, properties: impl IntoIterator<Item = Property<M>>) -> Self {
        self.properties.extend(properties);
        self
    }

    /// Sets the number of threads that expand states. 0 counts as 1. The report does not depend on it.
    pub fn threads(mut self, threads: usize) -> Self {
        self.threads = threads;
        self
    }

    /// Limits the number of stored states. A run that finds more is cut off by the bound `states`. Its
    /// checkpoint can go on under a greater limit.
    pub fn max_states(mut self, states: usize) -> Self {
        self.max_states = states;
        self
    }

    /// Sets how many bottom components with several states are reported with a path. The default is
    /// 16.
    pub(crate) fn larger_bottoms(mut self, examples: usize) -> Self {
        self.larger_bottoms = examples;
        self
    }

    /// Ends the run soon after the first violation. The bound `stopped` is then reported.
    pub fn stop_at_violation(mut self) -> Self {
        self.stop_at_violation = true;
        self
    }

    /// Sets a callback that is called after each batch of states. Batches grow with the run, from
    /// 256 to 8,192 states. If the callback returns a break, the run ends, and reports the bound
    /// `stopped`.
    pub fn on_progress(mut self, callback: impl FnMut(&Progress) -> ControlFlow<()> + 'a) -> Self {
        self.on_progress = Box::new(callback);
        self
    }

    /// Sets a callback that is called when a violation is met. It gets the name of the property and
    /// the number of steps to the violation. Only a bottom component of several states is judged at
    /// the end, without this callback.
    pub fn on_violation(mut self, callback: impl FnMut(&str, usize) + 'a) -> Self {
        self.on_violation = Box::new(callback);
        self
    }

    /// Sets a callback that gets each stored state once, at the end of the run.
    pub fn visitor(mut self, callback: impl FnMut(&M::State) + 'a) -> Self {
        self.visitor = Some(Box::new(callback));
        self
    }

    /// Explores the model in the memory of this process.
    ///
    /// # Panics
    /// If the model breaks the contract of [`Explorable`].
    pub fn run(self) -> Report<M> {
        let mut search = Search::new(self, None);
        let report = search.explore(&mut |_| Ok(())).and_then(|()| search.report(None));
        report.unwrap_or_else(|e| panic!("{e}"))
    }
}

impl<M: Travels> Explorer<'_, M> {
    /// Explores the model together with the other processes. An error in one process is an error
    /// in all of them. Each gets the report, whose counts, results and lengths of paths are those of
    /// [`Explorer::run`].
    ///
    /// The limit of states, a violation or the callback for progress end the search only after a
    /// round. Bottom components with several states are not judged in a search that has ended early.
    ///
    /// # Errors
    /// If a process is lost, or has another model or build.
    pub fn run_together(self, mesh: &mut dyn Mesh) -> io::Result<Report<M>> {
        let identity = self.model.world_digest().map(Identity::of_digest);
        self.run_with(&mut Resources { storage: Storage::default(), mesh: Some(mesh) }, identity)
    }

    /// Explores the model with these resources. An error in place of the identity goes to the other
    /// processes too.
    pub(in crate::check) fn run_with(
        self,
        resources: &mut Resources<'_>,
        identity: io::Result<Identity>,
    ) -> io::Result<Report<M>> {
        let start = if resources.storage.resume { Start::Resume } else { Start::Begin };
        self.run_from(start, resources, identity)
    }

    pub(super) fn run_from(
        self,
        start: Start,
        resources: &mut Resources<'_>,
        identity: io::Result<Identity>,
    ) -> io::Result<Report<M>> {
        let Resources { storage, mesh } = resources;
        let folder = storage.checkpoint.as_ref().map(|folder| match &mesh {
            Some(mesh) => folder.join(format!("process-{}", mesh.process())),
            None => folder.clone(),
        });
        let peers = mesh.as_mut().filter(|mesh| mesh.processes() > 1).map(|mesh| {
            let codec = Box::new(Streams::new(self.model, mesh.processes()));
            Peers::new(&mut **mesh, codec)
        });
        let (mut search, mut budget) = (Search::new(self, peers), Budget::new(storage));
        search.cache_bytes = storage.cache_bytes;
        let result = reading(|| {
            let mut checkpoint = search.start(start, folder.as_deref(), identity?, &mut budget)?;
            let resumed_at = storage.resume.then_some(search.complete_depth + 1);
            search.explore(&mut |search| {
                checkpoint.as_mut().filter(|it| it.is_due(search)).map_or(Ok(()), |it| it.save(search))?;
                if search.wish.is_none() {
                    search.wish = search.make_room(&mut budget).err().map(|why| Stop::of(&why));
                }
                Ok(())
            })?;
            checkpoint.as_mut().map_or(Ok(()), |it| it.save(&search))?;
            search.report(resumed_at)
        });
        let folder = budget.folder.display();
        let result = result
            .unwrap_or_else(|e| Err(io::Error::other(format!("the states in {folder} cannot be read: {e}"))));
        if let (Err(error), Some(peers)) = (&result, &mut search.peers) {
            peers.post.fail(error);
        }
        result
    }
}
