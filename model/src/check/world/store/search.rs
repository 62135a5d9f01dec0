//! Searches of a world that use the disk or other processes.

use std::io;

use crate::check::explore::{
    Explorer, Identity, Report, Resources, Searched, Shortage, Storage, StorageError, Travels,
};
use crate::check::world::World;

impl World {
    /// Runs a search with any threads, disk and other processes. Counts, results and the lengths of paths
    /// are those of [`World::explored`].
    ///
    /// # Errors
    /// Those of [`World::explored_with`] and [`Explorer::run_together`].
    pub fn searched(search: Explorer<'_, Self>, mut resources: Resources<'_>) -> io::Result<Searched<Self>> {
        let identity = search.model().identity_with(&resources);
        search.run_with(&mut resources, identity)
    }

    /// Is like [`World::explored`], for a search that writes checkpoints or moves states to the disk.
    /// The report is the same. If it says that the search has stopped, a [`Shortage`] may say why.
    ///
    /// A world that resumes a search must not have been explored before.
    ///
    /// # Errors
    /// If a checkpoint is refused or cannot be written, or if states on the disk cannot be read. A
    /// world with an [`Extension`](crate::check::world::Extension) of the rules has no checkpoints.
    pub fn explored_with(
        search: Explorer<'_, Self>,
        threads: usize,
        storage: &Storage,
    ) -> Result<(Report<Self>, Option<Shortage>), StorageError> {
        let searched = Self::searched(search, Resources { threads, storage: storage.clone(), mesh: None });
        searched.map(|it| (it.report, it.shortage)).map_err(|e| StorageError(e.to_string()))
    }

    /// Returns the identity of the world, if its states can go where these resources take them.
    pub(in crate::check) fn identity_with(&self, resources: &Resources<'_>) -> io::Result<Identity> {
        if resources.mesh.is_some() {
            self.world_digest()?;
        }
        if resources.storage.checkpoint.is_some() && self.own.has_rule() {
            return Err(io::Error::other("a world with a rule of another crate has no checkpoints"));
        }
        Ok(self.identity())
    }

    pub(in crate::check::world) fn identity(&self) -> Identity {
        let left_out = match self.left_out.as_slice() {
            [] => "all steps".into(),
            texts => format!("no steps with the texts {texts:?}"),
        };
        Identity {
            name: format!("{} under the rules {}", self.scenario.name, self.scenario.rules),
            model: format!("{:?}", self.scenario),
            options: vec![left_out],
        }
    }
}
