//! What a node must do in each state. The specification only says what it may do, and assumes the
//! shards as given.

use super::cluster::{EPOCH, MASTERS, MOVING_SLOTS, S, SLOT, T, W};
use super::letter::Now;
use crate::migration::{Handover, JobInput};

impl Now<'_> {
    /// Returns what the node fails to do.
    pub(super) fn neglects(&self) -> Option<&'static str> {
        let Self { cluster, node, history, .. } = *self;
        let id = |it| cluster.id(it);
        let shard = || cluster.shard().map(id);
        // After the move, a node of the source's shard may be a master in that of the target.
        let is_replaced = MASTERS[cluster.me] == cluster.me
            && !(self.is_of(S) && history.moves && history.is_superseded)
            && shard().skip(1).any(|it| node.peer(&it).is_some_and(|it| it.is_voting()));
        let (master, is_open) = (node.myself().master, self.is_open());
        let has_left = self.has_left();
        let has_acted = node.is_master() && !is_open && (history.past || self.record().is_some());
        let is_final = has_acted && !history.is_superseded;
        let held = || {
            let routes = node.route_table(&cluster.config);
            MOVING_SLOTS.map(|slot| routes.holds(slot))
        };
        let feeds_others = || {
            node.may_feed(&cluster.config, Some(id(W)), false)
                || shard().any(|it| Some(it) != master && node.may_feed(&cluster.config, Some(it), true))
        };
        let is_alone = node.handovers().len() == 1;
        let miscounts =
            |it: &Handover| !it.heard.contains(&node.me()) || it.heard.len() >= it.terms.majority();
        let failures = [
            (
                self.record().is_some_and(|it| it.lead.is_some() && miscounts(it)),
                "It waits for more than a majority.",
            ),
            (
                self.record().and_then(Handover::moved_at).is_some_and(|epoch| epoch.0 != EPOCH),
                "It records the move at another epoch than the one that was decided.",
            ),
            (self.waits_in_silence(), "The outcome is overdue, and it asks no voter."),
            (
                master.is_some() && !has_left && !node.may_feed(&cluster.config, master, true),
                "It refuses a full copy to its own master, which cannot start without one.",
            ),
            (
                is_open && !has_left && feeds_others(),
                "It gives its data to a node that would lack the open record.",
            ),
            (
                is_alone && !shard().all(|it| node.may_feed(&cluster.config, Some(it), false)),
                "It does not let a node of its shard continue the stream.",
            ),
            (
                is_replaced && node.myself().slot_count == 0 && (has_left || node.is_master()),
                "It has been replaced, and does not follow its successor.",
            ),
            (
                is_open && (self.is_of(T) && has_left || master == Some(id(W))) && !history.is_superseded,
                "It follows a node without the record, whose full copy would replace its keys.",
            ),
            (
                is_open && has_left && self.is_of(S) && !history.is_superseded && !node.outdated,
                "It takes its old keys for data of its new shard.",
            ),
            (has_acted && held().contains(&true), "It holds the slot although the job is over."),
            (
                self.is_of(T) && is_open && node.is_master() && held().contains(&false),
                "It sends clients back to a source that may have given the slot up.",
            ),
            (
                is_final
                    && !is_replaced
                    && self.is_of(T)
                    && history.moves
                    && !MOVING_SLOTS.iter().all(|slot| node.myself().slots.contains(*slot)),
                "The slot has moved to its shard, and it does not serve the slot.",
            ),
            (
                is_final && self.has_keys && self.is_of(if history.moves { S } else { T }),
                "It keeps keys of a slot that its shard does not have.",
            ),
            (
                self.may_be_ahead(shard()) && self.begins_later_job(),
                "It begins a later job for the slot, and a node of its shard may still act on this one.",
            ),
        ];
        failures.into_iter().find_map(|(fails, words)| fails.then_some(words))
    }

    fn waits_in_silence(&self) -> bool {
        let job = self.cluster.terms.job;
        self.record().is_some_and(|record| record.outcome.is_none()) && {
            let mut node = self.node.clone();
            let out = self.cluster.give(&mut node, [JobInput::Overdue(job), JobInput::Repeat]);
            out.of_jobs().next().is_none() && node.record(job).is_some_and(|it| it.outcome.is_none())
        }
    }

    /// Whether the node is a master that has not acted on the job, or has a former master that may not have.
    fn may_be_ahead(&self, mut shard: impl Iterator<Item = crate::NodeId>) -> bool {
        let is_away = |id| id != self.node.me() && self.node.peer(&id).is_some_and(|peer| peer.is_master());
        self.node.is_master()
            && (self.is_open() || self.record().and_then(Handover::moved_at).is_some() && shard.any(is_away))
    }

    fn begins_later_job(&self) -> bool {
        let mut node = self.node.clone();
        if node.jobs().is_empty() {
            self.cluster.export(&mut node, SLOT.into(), W);
            self.cluster.import(
                &mut node,
                self.cluster.other,
                SLOT.into(),
                if self.is_of(S) { T } else { S },
            );
        }
        node.jobs().len() > self.node.jobs().len()
    }
}
