//! What a node must do in each state. The specification only says what it may do, and assumes the
//! shards as given.

use super::cluster::{MASTERS, S, SLOT, T, W, id};
use super::inputs::Now;
use crate::migration::{Handover, JobInput};

impl Now<'_> {
    /// Returns what the node fails to do. `knows_successor` says that it has heard of a failover in its
    /// shard since its start.
    pub(super) fn neglects(&self, knows_successor: bool) -> Option<&'static str> {
        let Self { cluster, node, history, .. } = *self;
        let shard = || cluster.nodes().filter(|it| self.is_of(MASTERS[*it])).map(id);
        let (master, is_open) = (node.myself().master, self.is_open());
        let has_left = master.is_some_and(|master| shard().all(|it| it != master));
        let has_acted = node.is_master() && !is_open && (history.past || self.record().is_some());
        let holds = || node.route_table(&cluster.config).holds(SLOT);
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
                knows_successor && node.myself().slot_count == 0 && (has_left || node.is_master()),
                "It has been replaced, and does not follow its successor.",
            ),
            (
                is_open && (self.is_of(T) && has_left || master == Some(id(W))),
                "It follows a node without the record, whose full copy would replace its keys.",
            ),
            (has_acted && holds(), "It holds the slot although the job is over."),
            (
                self.is_of(T) && is_open && node.is_master() && !holds(),
                "It sends clients back to a source that may have given the slot up.",
            ),
            (
                has_acted && self.is_of(T) && history.moves && !node.myself().slots.contains(SLOT),
                "The slot has moved to its shard, and it does not serve the slot.",
            ),
            (
                has_acted && self.has_keys && self.is_of(if history.moves { S } else { T }),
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
            self.cluster.give(&mut node, [JobInput::Overdue(job), JobInput::Repeat]);
            node.take_job_effects().is_empty() && node.record(job).is_some_and(|it| it.outcome.is_none())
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
