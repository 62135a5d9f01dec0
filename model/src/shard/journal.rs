//! When the journal of an import completes a snapshot.
//!
//! A node with snapshots does not save all its keys for a hand-over. It writes a *journal*, which has the
//! moving slots as they are at the freeze. A start loads the snapshot, and then each journal that the snapshot
//! [lacks](is_lacking). Such data was never the data at one offset, so no stream continues behind it
//! ([`super::Event::LoadsJournal`]). Each snapshot says which imports it [covers](Covered), so a start notices
//! a journal that is [missing](Known::missing).

use super::lineage::{Lineage, Stream};
use super::origin::{Origin, progress};
use crate::state::NodeState;
use crate::state::jobs::Handover;
use crate::types::files::Progress;
use crate::types::id::Epoch;
use crate::types::slot::SlotSet;
use crate::vocabulary::handover::Outcome;
use crate::vocabulary::job::{JobName, Role};
use crate::vocabulary::stream::Notice;

impl NodeState {
    /// Returns the imports whose journals a start may load, in the order of their moves.
    pub fn journalled_imports(&self) -> Vec<(JobName, SlotSet)> {
        let imports = self.handovers().iter().filter(|it| it.side() == Some(Role::Target));
        let mut records = Vec::from_iter(imports.filter(|it| it.outcome() != Some(Outcome::Stayed)));
        records.sort_by_key(|it| match it.outcome() {
            Some(Outcome::Moved(epoch)) => (it.is_open(), epoch.0),
            _ => (it.is_open(), u64::MAX),
        });
        records.iter().map(|it| (it.terms().job, it.terms().slots.clone())).collect()
    }

    /// Returns what a start with this state knows of the journals that it finds.
    pub fn known_journals(&self) -> Known {
        let jobs = self.handovers().iter().map(|it| it.terms().job).collect();
        let master = self.myself().master.unwrap_or(self.myself().id);
        let is_served = |slot| self.owner(slot).is_some_and(|it| it.id == master);
        let arrival = |it: &Handover| {
            // Only a target whose whole shard has the import in its files proposes the move.
            let epoch = it.outcome().or(it.accepted())?.epoch()?;
            let is_needed = it.is_open() || it.terms().slots.iter().any(is_served);
            is_needed.then(|| Arrival { job: it.terms().job, epoch, is_open: it.is_open() })
        };
        let imports = self.handovers().iter().filter(|it| it.side() == Some(Role::Target));
        Known { jobs, has_peers: self.peers().len() > 1, arrivals: imports.filter_map(arrival).collect() }
    }

    /// Returns the imports that a snapshot covers if it begins now.
    pub fn covered_imports(&self) -> Covered {
        let moves = self.handovers().iter().filter_map(Handover::moved_at);
        let frozen = self.handovers().iter().filter(|it| it.side() == Some(Role::Target) && it.is_open());
        Covered {
            epoch: moves.fold(self.current_epoch, Epoch::max),
            jobs: frozen.map(|it| it.terms().job).collect(),
        }
    }

    /// Whether a running node still needs the journal of a job, unless a snapshot [replaces](is_replaced) it.
    pub fn needs_journal(&self, job: &JobName) -> bool {
        self.job(job).is_some() || self.handovers().iter().any(|it| it.terms().job == *job)
    }

    /// Whether a slot that has left by a hand-over comes back without one. The node then needs a snapshot
    /// at once, because a start could not tell the old keys in its files from the returned ones.
    pub fn has_returning_slot(&self) -> bool {
        self.handovers().iter().any(|it| self.returns_key_by_key(it))
    }

    fn returns_key_by_key(&self, left: &Handover) -> bool {
        let (Some(Role::Source), Some(Outcome::Moved(at)), false) =
            (left.side(), left.outcome(), left.is_open())
        else {
            return false;
        };
        let master = self.myself().master.unwrap_or(self.myself().id);
        let is_later = |it: &&Handover| match it.outcome() {
            Some(Outcome::Moved(epoch)) => epoch > at,
            outcome => outcome.is_none(),
        };
        let later = Vec::from_iter(self.handovers().iter().filter(is_later));
        left.terms().slots.iter().any(|slot| {
            self.importing().contains_key(&slot)
                || self.owner(slot).is_some_and(|it| it.id == master && it.config_epoch > at)
                    && !later.iter().any(|it| it.terms().slots.contains(slot))
        })
    }
}

/// What a start knows of journals from its nodes.conf. The default is that of a server without one.
#[derive(Clone, Debug, Default)]
pub struct Known {
    jobs: Vec<JobName>,
    has_peers: bool,
    arrivals: Vec<Arrival>,
}

/// An import whose slots the shard serves, or may be about to serve.
#[derive(Clone, Debug)]
struct Arrival {
    job: JobName,
    /// The epoch of the move.
    epoch: Epoch,
    /// Whether its record is open.
    is_open: bool,
}

/// The imports of which a snapshot has all keys and writes. The default covers none, like no snapshot at all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Covered {
    /// It has each move up to this epoch. A move gets its epoch after its last write.
    epoch: Epoch,
    /// It also has these imports, whose last write had arrived.
    jobs: Vec<JobName>,
}

impl Covered {
    /// The field of an RDB file that has this.
    pub const FIELD: &'static str = "slotproof-covers";

    /// Returns the value of that field: the epoch, and the names of the jobs.
    pub fn text(&self) -> String {
        self.jobs.iter().fold(self.epoch.to_string(), |text, job| text + " " + job.as_str())
    }

    /// Reads the value of that field.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let mut words = core::str::from_utf8(text).ok()?.split(' ');
        let epoch = Epoch(words.next()?.parse().ok()?);
        Some(Self { epoch, jobs: words.map(|job| JobName::parse(job.as_bytes())).collect::<Option<_>>()? })
    }
}

impl Known {
    /// Whether the start may load and remove journals. Without its cluster it leaves them in place, for a
    /// start that has the records.
    pub fn has_cluster(&self) -> bool {
        self.has_peers || !self.jobs.is_empty()
    }

    /// Whether the start has to keep a copy of a journal for the operator. Only a record says whether the
    /// slots have moved, and nodes.conf may be older than the move.
    pub fn is_orphan(&self, job: &JobName) -> bool {
        !self.jobs.contains(job)
    }

    /// Returns an import whose keys are neither in the loaded snapshot nor in a journal. The snapshot has these
    /// open `imports`. If it does not say what it has `covered`, nothing counts as missing.
    pub fn missing(
        &self,
        covered: Option<&Covered>,
        imports: &[Notice],
        has_journal: impl Fn(&JobName) -> bool,
    ) -> Option<JobName> {
        let covered = covered?;
        let is_lacking = |it: &&Arrival| it.epoch > covered.epoch && !covered.jobs.contains(&it.job);
        // With an open record and no part of the import, a node asks for a second copy.
        let is_trusted = |it: &&Arrival| !it.is_open || is_open(it.job, imports);
        self.arrivals
            .iter()
            .filter(is_lacking)
            .filter(is_trusted)
            .map(|it| it.job)
            .find(|job| !has_journal(job))
    }
}

impl Lineage {
    /// Returns the place that a journal names if it ends now. `snapshot` is how far the saved data goes.
    ///
    /// `None` means that the import needs a whole snapshot, because a start could not tell that the saved
    /// one is older.
    pub fn journal_end(&self, stream: &Stream, snapshot: Progress) -> Option<Progress> {
        let now = self.mark(stream).and_then(|(id, offset)| progress(id, offset));
        now.filter(|now| snapshot.history <= now.history)
    }
}

/// Whether loaded data needs the journal of a job. The data comes from `origin` and has these open imports.
/// Later data must not get the journal, which would undo the writes since the move.
///
/// `end` is absent for a journal of version 1, which only completes a snapshot with the open import.
pub fn is_lacking(job: JobName, end: Option<Progress>, origin: &Origin, imports: &[Notice]) -> bool {
    is_open(job, imports) || end.is_some_and(|end| origin.progress().unwrap_or_default() <= end)
}

/// Whether a new snapshot with these open imports replaces the journal of a job. The snapshot has the data of
/// this running node, or that of its master.
pub fn is_replaced(job: JobName, imports: &[Notice]) -> bool {
    !is_open(job, imports)
}

/// Notes in the open imports of loaded data that the keys of these slots are those of a journal. An earlier
/// import loses the slots, so that its end does not delete their keys.
pub fn reopen(job: JobName, slots: &SlotSet, imports: &mut Vec<Notice>) {
    imports.retain_mut(|notice| {
        let Notice::Importing { slots: earlier, .. } = notice else { return true };
        for slot in Vec::from_iter(earlier.iter().filter(|slot| slots.contains(*slot))) {
            earlier.remove(slot);
        }
        !earlier.is_empty()
    });
    Notice::Importing { job, slots: slots.clone() }.load_into(imports);
}

fn is_open(name: JobName, imports: &[Notice]) -> bool {
    imports.iter().any(|it| matches!(it, Notice::Importing { job, .. } if *job == name))
}
