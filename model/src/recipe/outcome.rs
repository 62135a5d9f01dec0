//! Grants success to a command that has changed a cluster.
//!
//! **Success means that each goal is reached, and that each master with data has an unbroken
//! history.** Numbers of keys cannot show the latter while clients write. So [`judge`] compares the
//! processes and the replication streams before and after the command. In a linearizable shard the views
//! show it: whichever member serves at the end has each acknowledged write.

use std::collections::BTreeSet;

use super::LastCopy;
use super::sighting::{Sighting, Sightings, is_ahead_of_master, last_copy, leader, shard};
use crate::compact::Gather;
use crate::{NodeId, SLOTS, SlotSet};

/// A part of the state that a command is to make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Only the shard of this node owns these slots, and none of them is open.
    Owns(NodeId, SlotSet),
    /// The node is a master, and each master that knows it grants it its slots.
    Leads(NodeId),
    /// The first node is in the shard of the second.
    Follows(NodeId, NodeId),
    /// Each master with slots knows the node, and the node knows them.
    Joined(NodeId),
    /// No other node knows this one.
    Left(NodeId),
    /// Each slot has one owner and is not open, and no keys are left behind at a replica.
    InOrder,
}

/// What a command was to do.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Intent {
    /// The state that it was to make.
    pub goals: Vec<Goal>,
    /// The nodes of the shards that it has changed.
    pub nodes: BTreeSet<NodeId>,
    /// The masters that have held their writes for a failover, or whose last writes the operator
    /// has given up.
    pub retired: BTreeSet<NodeId>,
}

/// How the history of a master has broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It no longer answers.
    Silent,
    /// It has restarted, from files that need not have each write.
    Restarted,
    /// A replica has replaced it, and nothing shows that the replica had each write.
    Replaced,
    /// A replica had keys that no master was known to have.
    LeftBehind,
}

/// A master whose writes may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Break {
    /// The master.
    pub master: NodeId,
    /// What has happened to it.
    pub cause: Cause,
    /// The slots that it has had, or was to get.
    pub slots: SlotSet,
    /// The nodes of its shard that still have keys from before the break.
    pub copies: Vec<NodeId>,
}

/// The verdict on a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcome {
    /// The goals that are not reached.
    pub missed: Vec<Goal>,
    /// The masters whose writes may be missing.
    pub breaks: Vec<Break>,
    /// The masters with data that did not name their process at the start.
    pub unwatched: Vec<NodeId>,
}

impl Outcome {
    /// Whether the command has succeeded.
    pub fn is_done(&self) -> bool {
        self.missed.is_empty() && self.breaks.is_empty()
    }
}

/// Judges a command by what the nodes said before its first step and after its last one.
pub fn judge(intent: &Intent, before: &Sightings, after: &Sightings) -> Outcome {
    let change = Change { intent, before, after };
    let missed = intent.goals.iter().filter(|goal| !change.reaches(goal)).cloned().collect();
    let mut outcome = Outcome { missed, ..Outcome::default() };
    for (id, then) in before.iter().filter(|(id, then)| change.holds_data(**id, then)) {
        outcome.unwatched.extend(then.run_id.is_none().then_some(*id));
        outcome.breaks.extend(change.cause(*id, then).map(|cause| change.describe(*id, cause)));
    }
    // A repair must not leave a last copy at a replica. No command succeeds if one was overwritten.
    let is_repair = intent.goals.contains(&Goal::InOrder);
    let is_unsaved = |id: &&NodeId| {
        let is_overwritten = after.get(id).is_some_and(|now| now.stream() != before[id].stream());
        leader(**id, after) == leader(**id, before) && (is_repair || is_overwritten)
    };
    let unsaved = before.keys().filter(|id| is_ahead_of_master(**id, before)).filter(is_unsaved);
    let unsaved = unsaved.filter(|id| !change.keeps_writes_of(&before[id]));
    let orphans = after.keys().filter(|id| is_repair && last_copy(**id, after) == Some(LastCopy::NoMaster));
    for master in unsaved.chain(orphans).map(|id| leader(*id, after)) {
        if outcome.breaks.iter().all(|it| it.master != master) {
            outcome.breaks.push(change.describe(master, Cause::LeftBehind));
        }
    }
    outcome
}

struct Change<'a> {
    intent: &'a Intent,
    before: &'a Sightings,
    after: &'a Sightings,
}

impl Change<'_> {
    fn reaches(&self, goal: &Goal) -> bool {
        let after = self.after;
        let masters = || after.iter().filter(|(_, it)| it.is_master());
        match goal {
            Goal::Owns(node, slots) => {
                let heirs = BTreeSet::from_iter(shard(*node, self.before).chain(shard(*node, after)));
                let owners = Vec::from_iter(masters().filter(|(_, it)| overlap(&it.slots, slots)));
                matches!(owners[..], [(id, it)] if heirs.contains(id) && includes(&it.slots, slots))
                    && masters().all(|(_, it)| !overlap(&it.open, slots))
            }
            // The votes of an old election promote a replica only in its own view.
            Goal::Leads(node) => after.get(node).is_some_and(|own| {
                let mut granted = masters().filter_map(|(_, it)| it.view.get(node));
                own.is_master() && granted.all(|slots| includes(slots, &own.slots))
            }),
            Goal::Follows(node, master) => leader(*node, after) == leader(*master, after),
            Goal::Joined(node) => after.get(node).is_some_and(|own| {
                let mut owners = masters().filter(|(_, it)| !it.slots.is_empty());
                owners.all(|(id, it)| it.view.contains_key(node) && own.view.contains_key(id))
            }),
            Goal::Left(node) => self.has_left(*node),
            Goal::InOrder => {
                let owned = Vec::from_iter(masters().flat_map(|(_, it)| it.slots.iter()));
                [owned.len(), owned.iter().into_set().len()] == [usize::from(SLOTS); 2]
                    && masters().all(|(_, it)| it.open.is_empty())
            }
        }
    }

    fn has_left(&self, node: NodeId) -> bool {
        self.after.iter().all(|(id, it)| *id == node || !it.view.contains_key(&node))
    }

    /// Returns the slots that a node has had or imported as a master, or was to get.
    fn slots_of(&self, id: NodeId) -> SlotSet {
        let seen = [self.before, self.after].into_iter().filter_map(|nodes| nodes.get(&id));
        let had = seen.filter(|it| it.is_master()).flat_map(|it| [&it.slots, &it.open]);
        let wanted = self.intent.goals.iter().filter_map(|goal| match goal {
            Goal::Owns(node, slots) if *node == id => Some(slots),
            Goal::Leads(node) if *node == id => Some(&self.before.get(&leader(id, self.before))?.slots),
            _ => None,
        });
        let mut all = SlotSet::new(SLOTS);
        for slot in had.chain(wanted).flat_map(SlotSet::iter) {
            all.insert(slot);
        }
        all
    }

    fn holds_data(&self, id: NodeId, then: &Sighting) -> bool {
        // Another run may replace and remove the master of another shard, and answers for that.
        let is_removed = !self.intent.nodes.contains(&id) && self.after.len() > 1 && self.has_left(id);
        let has_keys = then.is_master() && then.holding.keys > Some(0);
        !is_removed && (has_keys || !self.slots_of(id).is_empty())
    }

    /// Whether a node was a member of a shard that serves now, and has accepted no loss since.
    fn keeps_writes_of(&self, then: &Sighting) -> bool {
        let Some(earlier) = then.member_of else { return false };
        let members =
            self.after.values().filter_map(|it| Some((it.member_of?, it.is_master() && !it.has_stopped)));
        // A master that a TAKEOVER has replaced may not know that yet.
        let latest = members.filter(|(view, _)| view.shard == earlier.shard).max();
        latest.is_some_and(|(view, serves)| serves && view.keeps_writes_of(earlier))
    }

    fn cause(&self, id: NodeId, then: &Sighting) -> Option<Cause> {
        if self.keeps_writes_of(then) {
            return None;
        }
        let now = self.after.get(&id).filter(|now| now.run_id.is_some() || then.run_id.is_none());
        let Some(now) = now else { return Some(Cause::Silent) };
        if then.run_id.is_some() && now.run_id != then.run_id {
            // A master that restarts during a failover forgets that it holds its writes (H51).
            let kept_role = then.is_master() && now.is_master() && !self.had_election(id);
            let is_whole = then.is_durable && now.is_durable || self.has_restarted_cleanly(id, then, now);
            return (!(kept_role && is_whole)).then_some(Cause::Restarted);
        }
        let is_promoted = self.intent.goals.contains(&Goal::Leads(id));
        if !then.is_master() || is_promoted || self.intent.retired.contains(&id) {
            return None;
        }
        // A replica that was reset has such a stream too. It has no slots, unless it has joined
        // again as the master of another shard.
        let had_left =
            |it: &Sighting| it.is_master() && it.descends_from(then) && !overlap(&it.slots, &then.slots);
        let heir = self
            .after
            .iter()
            .filter(|(other, _)| **other != id && !self.before.get(other).is_some_and(had_left))
            .find(|(_, it)| !it.slots.is_empty() && it.descends_from(then));
        let is_whole = match heir {
            // A partial synchronisation succeeds only if the old master has no further write.
            Some((_, heir)) => !now.is_master() && (heir.continues(now) || now.fork == heir.fork),
            // A first replica changes the ID too, and so does a Slotproof master that joins after its
            // start. Only a promotion leaves a new fork.
            None if now.is_master() => {
                now.stream() == then.stream() || now.fork.is_none() || now.fork == then.fork
            }
            // A master that has given away its last slot follows a node of another shard.
            None => leader(leader(id, self.after), self.before) != id && !self.had_election(id),
        };
        (!is_whole).then_some(Cause::Replaced)
    }

    /// Whether a master has started from a snapshot with all that its replicas have received, as after
    /// SIGTERM. A late replica could hide a loss, so this does not count where the command has worked.
    fn has_restarted_cleanly(&self, id: NodeId, then: &Sighting, now: &Sighting) -> bool {
        let agrees = |replica: NodeId| {
            let first = &self.before[&replica];
            self.after.get(&replica).is_some_and(|last| {
                first.holding.is_linked
                    && first.run_id == last.run_id
                    && (now.continues(last) || last.fork == now.fork)
            })
        };
        let mut replicas = shard(id, self.before).filter(|other| *other != id).peekable();
        !self.intent.nodes.contains(&id)
            && now.continues(then)
            && replicas.peek().is_some()
            && replicas.all(agrees)
    }

    /// Whether another node of a master's shard has asked for votes.
    fn had_election(&self, master: NodeId) -> bool {
        let mut replicas = shard(master, self.before).filter(|id| *id != master);
        replicas
            .any(|id| self.after.get(&id).is_some_and(|it| it.vote_requests > self.before[&id].vote_requests))
    }

    fn describe(&self, master: NodeId, cause: Cause) -> Break {
        let has_copy = |id: &NodeId| {
            let then = &self.before[id];
            self.after.get(id).is_some_and(|now| {
                let has_data = now.holding.keys > Some(0) || !now.slots.is_empty();
                has_data && (now.stream() == then.stream() || now.descends_from(then))
            })
        };
        let others = shard(master, self.before).filter(|id| *id != master);
        Break { master, cause, slots: self.slots_of(master), copies: others.filter(has_copy).collect() }
    }
}

fn overlap(one: &SlotSet, other: &SlotSet) -> bool {
    one.words().iter().zip(other.words()).any(|(a, b)| a & b != 0)
}

fn includes(all: &SlotSet, some: &SlotSet) -> bool {
    some.iter_beyond(all).next().is_none()
}
