//! Searches of a world that use the disk.

use super::tables::{Content, Kind};
use crate::check::explore::{Explorer, Identity, Report, Shortage, Storage, StorageError, Tables};
use crate::check::world::World;

impl World {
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
        if storage.checkpoint.is_some() && search.model().own.has_rule() {
            return Err(StorageError("a world with a rule of another crate has no checkpoints".into()));
        }
        search.run_stored(threads, storage)
    }
}

impl Tables for World {
    fn identity(&self) -> Identity {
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

    fn lens(&self) -> Vec<usize> {
        Kind::ALL.map(|kind| self.table_len(kind)).into()
    }

    fn entry(&self, table: usize, number: u32) -> postcard::Result<Vec<u8>> {
        postcard::to_stdvec(&self.content(Kind::ALL[table], number))
    }

    fn add_entry(&self, table: usize, bytes: &[u8]) -> Option<u32> {
        let content: Content = postcard::from_bytes(bytes).ok()?;
        (Kind::ALL.get(table) == Some(&content.kind())).then(|| self.add_content(content))
    }

    fn notes(&self) -> postcard::Result<Vec<u8>> {
        postcard::to_stdvec(&World::notes(self))
    }

    fn add_notes(&self, bytes: &[u8]) -> Option<()> {
        postcard::from_bytes(bytes).ok().map(|notes| World::add_notes(self, notes))
    }
}
