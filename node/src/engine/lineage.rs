//! Gives events to the [lineage](slotproof_model::shard::Lineage), and says how far the data goes.

use slotproof_model::shard::{Event, FilePlace, Origin, Outcome, Own, Stream, file_report};
use slotproof_model::{FileReport, Progress};

use super::Server;
use crate::disk::boot_number;
use crate::persistence::StreamPosition;
use crate::shard::Backlog;
use crate::trace::{ShardEvent, Tracer};

impl Server<'_> {
    /// Records the decisions of the shard from now on. The lineage has made no step yet.
    pub(crate) fn trace_to(&mut self, trace: Tracer) {
        trace.shard(|| ShardEvent::Begins(self.control.replication.lineage.first));
        self.control.trace = trace;
    }

    /// Returns the numbers of the replication stream.
    pub(crate) fn stream(&self) -> Stream {
        let replication = &self.control.replication;
        match &replication.backlog {
            Some(backlog) => Stream::new(backlog.end(), Some(backlog.start()), 0),
            None => Stream::new(replication.position, None, self.data.changes()),
        }
    }

    /// Gives an event to the lineage, and does what that asks for.
    pub(crate) fn lineage_step(&mut self, event: Event) -> Outcome {
        match event {
            Event::Follows => {
                // A master without a stream and a file hands no writes over.
                self.note_own_writes();
                self.control.aof.set_role(false);
            }
            Event::Promoted(_) | Event::Succeeds(_) => {
                self.control.replication.lineage.changes = self.data.changes();
                self.control.aof.set_role(true);
            }
            Event::Joins { .. } => self.control.replication.lineage.changes = self.data.changes(),
            _ => {}
        }
        let before = self.stream();
        let (mut stream, replication) = (before, &mut self.control.replication);
        replication.lineage.own_writes.note(&replication.lineage.state, &before, &event);
        let outcome = match self.control.trace.is_on() {
            false => replication.lineage.state.step(&mut stream, event),
            true => replication.lineage.traced_step(&mut stream, event, &self.control.trace),
        };
        if stream != before {
            (replication.position, replication.backlog) =
                (stream.offset, stream.backlog_start.map(Backlog::new));
            replication.blocks = Default::default();
        }
        if !replication.lineage().lacks_write() {
            self.forget_unapplied();
        }
        match outcome {
            Outcome::DisconnectReplicas => self.disconnect_replicas(),
            Outcome::StreamBegins => self.propagate_to_replicas(true),
            _ => {}
        }
        outcome
    }

    /// Notes that the next bytes of this master's stream contain a write.
    pub(super) fn note_write(&mut self) {
        // A server without a stream saves the time of a step.
        if self.control.replication.backlog.is_some() {
            self.lineage_step(Event::Writes);
        }
    }

    /// Notes the place of the writes that clients have made since the last call. The stream must have them.
    pub(crate) fn note_own_writes(&mut self) {
        let (stream, changes, lineage) =
            (self.stream(), self.data.changes(), &mut self.control.replication.lineage);
        if std::mem::replace(&mut lineage.changes, changes) != changes {
            lineage.own_writes.note_write(&lineage.state, &stream);
        }
    }

    pub(crate) fn has_keys(&self) -> bool {
        self.data.dbs.iter().any(|db| !db.is_empty())
    }

    /// Returns the line that marks the place of the current data in a snapshot, if that place is known.
    pub(crate) fn mark(&self) -> Option<Vec<u8>> {
        self.control.replication.lineage().mark(&self.stream()).map(|(id, offset)| Origin::mark(id, offset))
    }

    /// Returns how far the data goes.
    pub(crate) fn progress(&self) -> Progress {
        self.control.replication.lineage().progress(&self.stream())
    }

    /// Returns what this node can promise about the files that it would load at a start.
    pub(crate) fn file_report(&self) -> FileReport {
        let aof = &self.control.aof;
        file_report(self.control.saves.progress, aof.is_on().then(|| aof.progress()), boot_number())
    }

    /// Returns what this node knows of its data, as long as it has not joined the cluster.
    pub(crate) fn own_data(&self, is_late: bool) -> Own {
        let (lineage, has_keys) = (self.control.replication.lineage(), self.has_keys());
        let loaded = lineage.loaded_progress(has_keys, self.control.aof.has_had_writes());
        Own::new(lineage.origin(has_keys), loaded, boot_number(), is_late)
    }

    /// Notes that the data of this server belongs to another shard than its new master.
    pub(crate) fn note_other_shard(&mut self) {
        if self.lineage_step(Event::JoinedShard) != Outcome::Refused
            && let Some(master) = &mut self.control.replication.master
        {
            master.down_since_ms = None;
        }
    }

    /// Continues the stream at the position that a loaded file names. A replica asks its master to
    /// continue there, and a master lets its replicas do so.
    pub(crate) fn resume_stream(&mut self, position: &StreamPosition) {
        let Ok(offset) = u64::try_from(position.offset) else { return };
        self.resume_with(Event::Loaded(FilePlace::Stream { id: position.id.clone(), offset }), position.db);
    }

    /// Handles that data is loaded after which the stream continues, with the database `db` selected.
    pub(crate) fn resume_with(&mut self, event: Event, db: usize) {
        if self.lineage_step(event) == Outcome::Refused {
            return;
        }
        let replication = &mut self.control.replication;
        match &mut replication.master {
            Some(master) => master.db = db,
            None => (replication.loaded_db, replication.alone_since_ms) = (db, self.data.now_ms),
        }
    }
}
