//! What the rules of the bus, routing and replication ask the records of hand-overs.

use crate::config::Config;
use crate::migration::Refusal;
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::state::jobs::Handover;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::command::{Command, Failover};
use crate::vocabulary::handover::Outcome;
use crate::vocabulary::job::{JobName, Role};

impl NodeState {
    /// Returns the slots for which this master holds all commands. The source holds them from the freeze or
    /// from a restart until it has given them up or knows that they stay, and the target until it has taken them.
    pub(crate) fn held_slots(&self, config: &Config) -> Vec<Slot> {
        let mut held = Vec::new();
        for record in self.handovers().iter().filter(|record| record.is_open() && self.is_master()) {
            let is_early = self.job(&record.terms.job).is_some_and(|job| job.may_give_up());
            let count = if mutation!(config, FreezesFirstSlotOnly) { 1 } else { usize::MAX };
            let slots = record.terms.slots.iter().take(count);
            match record.side {
                Some(Role::Source) if is_early || mutation!(config, FreezesNothing) => {}
                Some(Role::Source) => held.extend(slots.filter(|slot| self.myself().slots.contains(*slot))),
                _ => held.extend(slots),
            }
        }
        held
    }

    /// Returns the slots of which a hand-over may hide or delete keys at this replica, or has deleted them.
    pub(crate) fn handed_slots(&self) -> impl Iterator<Item = Slot> {
        let has_left = |record: &Handover| record.side == Some(Role::Source) && record.moved_at().is_some();
        let records = self.handovers().iter().filter(move |record| record.is_open() || has_left(record));
        records.flat_map(|record| record.terms.slots.iter())
    }

    /// Whether this node may begin a full synchronisation for a replica. It may not while it has an open
    /// record: the copy would lack the record, and its node could be elected without it.
    pub fn gives_full_copies(&self) -> bool {
        !self.handovers().iter().any(Handover::is_open)
    }

    /// Whether a node may begin to read my stream, after a full copy or from where it is. `None` is a server
    /// that has not told its name.
    ///
    /// An open record admits only the nodes of its terms. Of these only my own master gets a full copy. It
    /// needs that to start again, and has the record itself.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-restart-copies`
    /// - **Seeded faults**: `WithholdsCopyFromMaster` (L1)
    pub fn may_feed(&self, config: &Config, asker: Option<NodeId>, is_full: bool) -> bool {
        !self.withholds_data()
            && self.handovers().iter().filter(|record| record.is_open()).all(|record| {
                let (Some(asker), Some(side)) = (asker, record.side) else { return !is_full };
                let is_ours = record.terms.shard(side).contains(&asker);
                match Some(asker) == self.myself().master && !mutation!(config, WithholdsCopyFromMaster) {
                    true => is_ours || record.terms.members().all(|id| id != asker),
                    false => is_ours && !is_full,
                }
            })
    }

    /// Whether the keys of a slot that I lose to this node stay until my record releases them. An UPDATE can
    /// give the slot to a target that has not taken it.
    pub(crate) fn keeps_keys(&self, slot: Slot, claimer: &NodeId) -> bool {
        self.handovers().iter().any(|record| {
            record.is_open()
                && record.side == Some(Role::Source)
                && record.terms.slots.contains(slot)
                && record.terms.target.contains(claimer)
                && self.job(&record.terms.job).is_none_or(|job| !job.may_give_up())
        })
    }

    /// Whether my config epoch must not rise. Other nodes may have the slots of my export as mine, and the
    /// target claims them just above the epoch that I have told it.
    pub(crate) fn keeps_epoch(&self) -> bool {
        let is_open = |it: &Handover| it.is_in_doubt() || it.is_open() && self.is_master();
        self.handovers().iter().any(|record| record.side == Some(Role::Source) && is_open(record))
    }

    /// Whether I may become the replica of a node, whose full copy would replace my keys and close my records.
    /// With an open record, that node must have the record too, or have joined after its master had acted.
    /// Otherwise I stay in my shard, even if it has no slot left.
    pub(crate) fn may_follow(&self, master: NodeId) -> bool {
        // In a linearizable shard only the view gives me a master.
        self.shard_view().is_none() && self.records_allow_following(master)
    }

    pub(crate) fn records_allow_following(&self, master: NodeId) -> bool {
        self.scratch.successor == Some(master)
            || self.handovers().iter().filter(|record| record.is_open()).all(|record| {
                let Handover { terms, side, .. } = record;
                let has_slots =
                    || terms.slots.iter().all(|slot| self.owner(slot).is_some_and(|it| it.id == master));
                let is_later = |epoch| self.peer(&master).is_some_and(|it| it.config_epoch > epoch);
                match terms.source.contains(&master) {
                    true => {
                        *side == Some(Role::Source) || record.moved_at().is_some_and(is_later) && has_slots()
                    }
                    false => terms.target.contains(&master) || has_slots(),
                }
            })
    }

    /// Whether this replica has to learn an outcome before it may replace its master. It asks the voters
    /// at once, unless another node has begun to.
    ///
    /// - **Source**: none, no server has such a rule
    /// - **Switches**: `hands_over`
    /// - **Worlds**: `handover-source-dies`, `handover-target-dies`, `handover-source-failover`
    /// - **Seeded faults**: `StandsInDoubt` (S9)
    pub(crate) fn awaits_outcome(&mut self, cx: &mut StepContext<'_>) -> bool {
        if mutation!(cx.config, StandsInDoubt) {
            return false;
        }
        let unasked = self.handovers().iter().filter(|record| record.is_in_doubt() && record.promised == 0);
        for job in unasked.map(|record| record.terms.job).collect::<Vec<JobName>>() {
            self.lead(job, cx);
        }
        self.handovers().iter().any(Handover::is_in_doubt)
    }

    /// Returns the greatest epoch of the moves whose slots I would take if I were elected. A candidate
    /// claims its slots at this epoch, because voters may still have them at the source.
    pub(crate) fn epoch_of_handed_slots(&self) -> Epoch {
        let mine = self.handovers().iter().filter(|record| record.is_moving(Role::Target));
        mine.filter_map(Handover::moved_at).max().unwrap_or(Epoch::ZERO)
    }

    /// Whether a claim is one of the source's shard from before a move that I know of.
    pub(crate) fn is_handed_over(&self, slot: Slot, claimer: &NodeId, epoch: Epoch) -> bool {
        self.handovers().iter().any(|record| {
            matches!(record.outcome, Some(Outcome::Moved(decided)) if epoch < decided)
                && record.side.is_some()
                && record.terms.slots.contains(slot)
                && record.terms.source.contains(claimer)
        })
    }

    /// Returns a node of my shard that has become a master with slots during a hand-over of ours. The moving
    /// slots may be the last that I lose, and I must still follow that node.
    pub(crate) fn successor_in_handover(&self) -> Option<NodeId> {
        let ours =
            self.handovers().iter().filter(|record| record.is_open() && record.side == Some(Role::Source));
        let mut nodes = ours.flat_map(|record| record.terms.source.iter().skip(1).copied());
        nodes.find(|id| *id != self.me && self.peer(id).is_some_and(|peer| peer.is_voting()))
    }

    /// Whether one of these slots belongs to a hand-over on which I have not acted yet.
    pub(in crate::migration) fn is_handing_over(&self, slots: &SlotSet) -> bool {
        let mut open = self.handovers().iter().filter(|record| record.is_open());
        open.any(|record| record.terms.slots.iter().any(|slot| slots.contains(slot)))
    }

    /// Whether a job or a hand-over may still change the owner or the keys of a slot.
    pub(crate) fn is_moved_by_job(&self, slot: Slot) -> bool {
        self.jobs().iter().any(|job| job.slots.contains(slot))
            || self.jobs.to_trim.contains(&slot)
            || self.handovers().iter().any(|record| record.is_open() && record.terms.slots.contains(slot))
    }

    /// Refuses the commands that would change my slots or my role, or erase a vote, while a hand-over is
    /// being decided.
    pub(crate) fn handovers_allow(&self, command: &Command) -> Result<(), Refusal> {
        let is_busy = |it: &Handover| it.is_in_doubt() || it.is_open() && self.is_master();
        // A source without slots is a replica at once, and may have the only copy.
        let awaits_claim = |it: &Handover| it.is_open() && !self.has_heard_claim(it);
        let is_refused = match command {
            Command::Reset { .. } => {
                self.handovers().iter().any(|it| is_busy(it) || it.outcome.is_none() || awaits_claim(it))
            }
            Command::Replicate(_) | Command::ReplicateNoOne => self.handovers().iter().any(Handover::is_open),
            Command::AddSlots(_)
            | Command::DelSlots(_)
            | Command::FlushSlots
            | Command::SetSlot { .. }
            | Command::Failover(Failover::Takeover) => self.handovers().iter().any(is_busy),
            _ => false,
        };
        match is_refused {
            true => Err("A hand-over of slots is being decided. Try again in a moment".into()),
            false => Ok(()),
        }
    }

    /// Drops all records, at CLUSTER RESET.
    pub(crate) fn drop_handovers(&mut self) {
        self.jobs.handovers.clear();
    }
}
