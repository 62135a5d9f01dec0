//! The last writes of a master, which the replica that replaces it may lack.
//!
//! The former master takes a dump of its successor, which would destroy the only copy of these writes. So it
//! first saves its data, unless the dump shows that the successor has them.

use super::keeping::Fate;
use super::lineage::{Event, Lineage, Stream};
use super::origin::{Origin, Start, progress};
use crate::NodeState;
use crate::protocol::step::mutation;
use crate::types::files::Progress;

/// How far the data goes that a node has served as a master. It is empty once the node has the data of
/// another master.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct OwnWrites(Option<Progress>);

impl OwnWrites {
    /// Notes that a client has changed the data, and that `stream` has the change. An expiry does not count,
    /// because the successor deletes that key too.
    pub fn note_write(&mut self, lineage: &Lineage, stream: &Stream) {
        if lineage.following.is_none() {
            self.0 = lineage.mark(stream).and_then(|(id, offset)| progress(id, offset));
        }
    }

    /// Notes an event, before `lineage` takes it.
    pub fn note(&mut self, lineage: &Lineage, stream: &Stream, event: &Event) {
        match event {
            // A former master can restart as a replica before it has got the dump.
            Event::Joins { has_keys, .. } => {
                let origin = lineage.origin(*has_keys);
                let was_master = lineage.following.is_none() || lineage.history.is_own(origin.id());
                self.0 = origin.progress().filter(|_| was_master);
            }
            Event::Promoted(_) | Event::Succeeds(_) => {
                self.0 = lineage.place(stream.offset).and_then(|(id, offset)| progress(id, offset));
            }
            Event::LinkUp | Event::DataDropped | Event::JoinedShard => self.0 = None,
            _ => {}
        }
    }

    /// Whether the node has been a master since it last took the data of another one.
    pub fn was_master(self) -> bool {
        self.0.is_some()
    }

    /// Decides whether a replica saves its data before it takes a dump. If so, it returns what happens to the
    /// file of an earlier such save. `offset` is that of its stream. `start` is what the dump says of its master.
    ///
    /// Each failover can cost writes, so these saves do not pile up until they prevent a synchronisation.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Worlds**: `shard-lossy-failover`, `shard-restart-after-promotion`
    /// - **Seeded faults**: `OverwritesOwnWrites` (S19)
    pub fn before_dump(
        self,
        lineage: &Lineage,
        offset: u64,
        has_keys: bool,
        start: Option<&Start>,
    ) -> Option<Fate> {
        let Some(last) = self.0 else {
            return lineage.saves_before_dump(offset, has_keys, start?).then_some(Fate::Keep);
        };
        let is_safe = !has_keys || start.is_some_and(|start| has_write(&start.origin, last, lineage));
        (!is_safe && !mutation!(lineage, OverwritesOwnWrites)).then_some(Fate::KeepLatest)
    }
}

impl NodeState {
    /// Whether this master saves its data before it drops the keys of the slots that it has lost in the last
    /// step. It does so if its replica has replaced it, or may have. `was_moving` says that it had a job or a
    /// hand-over before that step, which ends with such a loss.
    pub fn saves_before_drop(&self, was_moving: bool, has_linked_replica: bool) -> bool {
        let has_replica = self.peers.iter().any(|peer| peer.master == Some(self.me));
        self.is_master() && (self.replaced_by.is_some() || has_replica && !has_linked_replica && !was_moving)
    }
}

/// Whether data at `origin` has the write `last` of a former master. A later history shows that only if this
/// master has begun it, because that of another node may have branched before the write.
fn has_write(origin: &Origin, last: Progress, master: &Lineage) -> bool {
    origin.progress().is_some_and(|reached| {
        reached >= last && (reached.history == last.history || master.history.is_own(origin.id()))
    })
}
