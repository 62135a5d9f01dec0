//! How far the data goes, in memory and in the files from which this server would start.

use slotproof_model::{FileReport, Progress};

use super::Replication;
use crate::engine::Server;
use crate::persistence::aof::boot_number;
use crate::replication::{Origin, progress};

impl Replication {
    /// Whether this is a master that adds its writes to a stream.
    fn writes_stream(&self) -> bool {
        self.master.is_none() && self.backlog.is_some()
    }
}

impl Server<'_> {
    /// Returns the place that a file with the current data names: a replication id and an offset.
    ///
    /// A master without replicas has no stream whose offset could grow, so it counts its changes. No
    /// replica ever sees that history, because a stream begins with a new id.
    pub(crate) fn place_for_files(&self) -> Option<(&str, u64)> {
        let replication = &self.control.replication;
        let (id, offset) = replication.place()?;
        let counts = replication.master.is_none() && replication.backlog.is_none();
        let changes = if counts && !replication.history.is_first() { self.data.changes() } else { 0 };
        Some((id, offset.saturating_add(changes)))
    }

    /// Returns a value that all data with the last write reaches, and no data without it. The stream of
    /// a master also grows by PINGs, which must not make a file or a replica seem old.
    pub(crate) fn progress(&mut self) -> Progress {
        let now = self.place_for_files().and_then(|(id, offset)| progress(id, offset)).unwrap_or_default();
        let replication = &mut self.control.replication;
        replication.progress = if replication.writes_stream() { replication.progress.min(now) } else { now };
        replication.progress
    }

    /// Notes that the next bytes of this master's stream contain a write.
    pub(crate) fn note_write(&mut self) {
        let replication = &mut self.control.replication;
        if replication.writes_stream() {
            let history = replication.history.time().unwrap_or(0);
            replication.progress = Progress { history, offset: replication.position() + 1 };
        }
    }

    /// Returns what this node can promise about the files that it would load at a start.
    pub(crate) fn file_report(&mut self) -> FileReport {
        // A replica that is promoted goes on from the value that it has now.
        self.progress();
        let (aof, saved) = (&self.control.aof, self.control.saves.progress);
        let (written, durable) = if aof.is_on() { aof.progress() } else { (saved, saved) };
        match written.history {
            0 => FileReport::default(),
            _ => FileReport { written, durable: durable.min(written), boot: boot_number() },
        }
    }

    /// Returns how far the data goes, as long as this node has not joined the cluster. `None` means that
    /// its files do not say that.
    pub(crate) fn loaded_progress(&self) -> Option<Progress> {
        match self.origin() {
            // All keys were deleted, and a power failure has cost the file its last mark.
            Origin::Empty if self.control.aof.has_had_writes() => None,
            origin => origin.progress(),
        }
    }

    /// Notes that the data comes from the files of this node, and no other data has replaced it yet.
    pub(crate) fn note_loaded(&mut self) {
        let loaded = self.loaded_progress().unwrap_or_default();
        let is_appended = self.control.aof.is_on();
        self.control.note_loaded_snapshot(if is_appended { Progress::default() } else { loaded });
        if is_appended {
            self.control.aof.note_loaded(loaded);
        }
    }
}
