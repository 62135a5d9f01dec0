//! The settings of a search, and the ways to start it.

use std::collections::HashSet;
use std::hash::Hash;
use std::io;
use std::ops::ControlFlow;

use super::batch::{Expand, expand_here, expand_in_threads};
use super::codec::Streams;
use super::journal::{Identity, Start};
use super::scratch::reading;
use super::search::{Search, Stop};
use super::spread::Peers;
use super::storage::Budget;
use super::{Division, Explorable, Mesh, Property, Report, Shortage, Spread, Storage, Travels};

pub(in crate::check) type OnProgress<'a> = Box<dyn FnMut(&Progress) -> ControlFlow<()> + 'a>;
type OnViolation<'a> = Box<dyn FnMut(&str, usize) + 'a>;

/// What a search may use. By default this is one thread, and no disk. All fields combine.
#[derive(Default)]
#[non_exhaustive]
pub struct Resources<'a> {
    /// The number of threads that expand states in this process. 0 counts as 1.
    pub threads: usize,
    /// What this process keeps on the disk.
    pub storage: Storage,
    /// The connections to the other processes that share the search.
    pub mesh: Option<&'a mut dyn Mesh>,
}

/// The result of a search with [`Resources`].
#[non_exhaustive]
pub struct Searched<M: Explorable> {
    /// What was found. Each process gets all of it.
    pub report: Report<M>,
    /// What some process has lacked, if this has stopped the search.
    pub shortage: Option<Shortage>,
    /// The work of each process.
    pub division: Division,
}

/// The settings of a run.
pub struct Explorer<'a, M: Explorable> {
    pub(super) model: &'a M,
    pub(super) properties: Vec<Property<M>>,
    pub(super) max_states: usize,
    pub(super) larger_bottoms: usize,
    pub(super) stop_at_violation: bool,
    pub(super) on_progress: OnProgress<'a>,
    pub(super) on_violation: OnViolation<'a>,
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
            max_states: usize::MAX,
            larger_bottoms: 16,
            stop_at_violation: false,
            on_progress: Box::new(|_| ControlFlow::Continue(())),
            on_violation: Box::new(|_, _| ()),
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

    /// Limits the number of stored states. A run that finds more is cut off by the bound `states`. Its
    /// checkpoint can go on under a greater limit.
    pub fn max_states(mut self, states: usize) -> Self {
        self.max_states = states;
        self
    }

    /// Sets how many bottom components with several states are reported with a path. The default is
    /// 16.
    pub fn larger_bottoms(mut self, examples: usize) -> Self {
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

    /// Explores the model in this thread.
    ///
    /// # Panics
    /// If the model breaks the contract of [`Explorable`].
    pub fn run(self) -> Report<M> {
        self.in_memory(1, expand_here).0
    }

    /// Explores the model with this number of threads (at least one). The report is the same as
    /// that of [`Explorer::run`].
    pub fn run_threads(self, threads: usize) -> Report<M>
    where
        M: Sync,
    {
        self.in_memory(threads, expand_in_threads).0
    }

    /// Explores the model in this thread, and collects the results of a projection of all states.
    /// With it, the states that two abstractions reach can be compared.
    pub fn project<P: Eq + Hash>(
        self,
        mut projection: impl FnMut(&M::State) -> P,
    ) -> (Report<M>, HashSet<P>) {
        let (report, search) = self.in_memory(1, expand_here);
        (report, (0..search.store.len() as u32).map(|number| projection(&search.state(number))).collect())
    }

    /// Without a disk and other processes, only a model that breaks its contract causes an error.
    fn in_memory(self, threads: usize, expand: Expand<M>) -> (Report<M>, Search<'a, M>) {
        let mut search = Search::new(self, threads, None);
        let report = search.explore(expand, &mut |_| Ok(())).and_then(|()| search.report());
        (report.unwrap_or_else(|e| panic!("{e}")), search)
    }

    pub(in crate::check) fn model(&self) -> &'a M {
        self.model
    }
}

impl<M: Explorable> Explorer<'_, M> {
    /// Explores the model together with the other processes. An error in one process is an error
    /// in all of them. Each gets the report, whose counts, results and lengths of paths are those of
    /// [`Explorer::run`].
    ///
    /// The limit of states, a violation or the callback for progress end the search only after a
    /// round. Bottom components with several states are not judged in a search that has ended early.
    ///
    /// # Errors
    /// If a process is lost, has another model or build, or cannot use its checkpoint.
    pub fn run_together(self, mesh: &mut dyn Mesh, settings: &Spread) -> io::Result<(Report<M>, Division)>
    where
        M: Travels,
    {
        let identity = self.model.world_digest().map(Identity::of_digest);
        self.run_with(&mut settings.with(mesh), identity).map(|it| (it.report, it.division))
    }
}

impl<M: Travels> Explorer<'_, M> {
    /// Explores the model with these resources. An error in place of the identity goes to the other
    /// processes too.
    pub(in crate::check) fn run_with(
        self,
        resources: &mut Resources<'_>,
        identity: io::Result<Identity>,
    ) -> io::Result<Searched<M>> {
        let start = if resources.storage.resume { Start::Resume } else { Start::Begin };
        self.run_from(start, resources, identity)
    }

    pub(super) fn run_from(
        self,
        start: Start,
        resources: &mut Resources<'_>,
        identity: io::Result<Identity>,
    ) -> io::Result<Searched<M>> {
        let Resources { threads, storage, mesh } = resources;
        let folder = storage.checkpoint.as_ref().map(|folder| match &mesh {
            Some(mesh) => folder.join(format!("process-{}", mesh.process())),
            None => folder.clone(),
        });
        let peers = mesh.as_mut().filter(|mesh| mesh.processes() > 1).map(|mesh| {
            let codec = Box::new(Streams::new(self.model, mesh.processes()));
            Peers::new(&mut **mesh, codec)
        });
        let (mut search, mut budget) = (Search::new(self, *threads, peers), Budget::new(storage));
        search.cache_bytes = storage.cache_bytes;
        let result = reading(|| {
            let mut checkpoint = search.start(start, folder.as_deref(), identity?, &mut budget)?;
            let resumed_at = storage.resume.then_some(search.complete_depth + 1);
            search.explore(expand_in_threads, &mut |search| {
                checkpoint.as_mut().filter(|it| it.is_due(search)).map_or(Ok(()), |it| it.save(search))?;
                if search.wish.is_none() {
                    search.wish = search.make_room(&mut budget).err().map(|why| Stop::of(&why));
                }
                Ok(())
            })?;
            checkpoint.as_mut().map_or(Ok(()), |it| it.save(&search))?;
            let report = search.report()?;
            let shortage = search.stopped.as_ref().and_then(|(_, why)| why.shortage());
            Ok(Searched { report, shortage, division: search.division(resumed_at)? })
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
