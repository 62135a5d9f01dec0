//! Shards without a master: their nodes follow each other, or a dead master that the other masters
//! have forgotten. For example, a node has started from an old `nodes.conf`. The same holds for a
//! new master that has died while it got the keys of its first slots (H52).
//!
//! No election ends this, and only the replicas of the shard have its keys. So one of them must become
//! the master before any slot is assigned or closed.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::recipe::membership::Step;
use slotproof_model::shard::ReplicaData;
use slotproof_model::{Flags, NodeId, SlotSet};

use super::survey::{Member, Survey, set_of};
use super::{Way, counted};
use crate::admin::observe::Reading;
use crate::admin::{Error, Result, failed};

/// The greatest number of nodes in a chain of replicas. The rest of a longer chain is not read.
const LONGEST: usize = 16;

/// The end of a chain that begins with a replica, and in which each node follows the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// The last node follows no other node.
    Master(NodeId),
    /// The last nodes follow each other. This is the one with the lowest name.
    Circle(NodeId),
}

fn end(replica: NodeId, master_of: impl Fn(&NodeId) -> Option<NodeId>) -> End {
    let (mut chain, mut last) = (vec![replica], replica);
    while chain.len() < LONGEST {
        let Some(next) = master_of(&last) else { break };
        if let Some(first) = chain.iter().position(|id| *id == next) {
            return End::Circle(chain[first..].iter().copied().min().unwrap_or(next));
        }
        chain.push(next);
        last = next;
    }
    End::Master(last)
}

/// Returns the shards without a master. Each is a list of its replicas that answer.
pub(crate) fn find(survey: &Survey) -> Vec<Vec<NodeId>> {
    let mut shards: BTreeMap<NodeId, Vec<NodeId>> = BTreeMap::new();
    for replica in survey.members.iter().filter(|m| !m.is_master()) {
        match end(replica.id, |id| master_of(survey, id)) {
            End::Master(id) if !is_gone(survey, &id) && !is_empty_target(survey, &id) => {}
            End::Master(id) | End::Circle(id) => shards.entry(id).or_default().push(replica.id),
        }
    }
    shards.into_values().collect()
}

/// Returns the master of a replica. If the replica does not answer, another node tells it.
fn master_of(survey: &Survey, id: &NodeId) -> Option<NodeId> {
    match survey.member(id) {
        Some(member) => member.master.filter(|_| !member.is_master()),
        None => survey.members.iter().find_map(|m| m.seen(id))?.master,
    }
}

/// Whether a node has failed, and no master that answers knows it. Then no master votes for its
/// replicas.
fn is_gone(survey: &Survey, id: &NodeId) -> bool {
    let knows = |m: &Member| m.seen(id).is_some();
    let failed = Flags::PFAIL.with(Flags::FAIL);
    let suspects = |m: &Member| m.seen(id).is_some_and(|n| n.flags.any(failed));
    !survey.masters().any(knows) && survey.members.iter().any(suspects)
}

/// Whether a master that does not answer was getting its first slots, and has a replica. Under the rules of
/// Redis no replica replaces it. A master that was replaced has no slots either, but no node follows it.
pub(crate) fn is_empty_target(survey: &Survey, id: &NodeId) -> bool {
    let is_followed = survey.members.iter().any(|member| member.master == Some(*id));
    is_followed
        && survey.member(id).is_none()
        && survey.missed().any(|absent| absent.id == *id && !absent.has_slots)
}

/// Says which node each replica of a shard follows.
pub(crate) fn links(survey: &Survey, shard: &[NodeId]) -> String {
    let link = |id: &NodeId| {
        let master = master_of(survey, id)?;
        Some(format!("{} follows {}", survey.called(id), survey.called(&master)))
    };
    shard.iter().filter_map(link).collect::<Vec<_>>().join(", ")
}

/// How a shard gets a master again.
#[derive(Clone, Debug)]
pub(crate) struct Promotion {
    /// The replica that becomes the master.
    pub(crate) master: NodeId,
    /// The slots that it takes. No node owns them.
    pub(crate) slots: SlotSet,
    /// The replicas that follow another node.
    others: Vec<NodeId>,
}

/// Chooses the new master of each shard, and its slots: those without an owner of which no other
/// shard has keys.
///
/// # Errors
/// When a node does not answer, or its answer is invalid.
pub(crate) fn promotions(survey: &mut Survey, shards: &[Vec<NodeId>]) -> Result<Vec<Promotion>> {
    let mut free: BTreeSet<u16> = survey.uncovered().iter().map(u16::from).collect();
    let asked: Vec<u16> = free.iter().copied().collect();
    let mut held = BTreeMap::new();
    for member in &mut survey.members {
        held.insert(member.id, member.peer.keys_in_slots(&asked)?);
    }
    let mut all = Vec::with_capacity(shards.len());
    for shard in shards {
        let master = newest(survey, shard)?;
        let follows = |id: &NodeId| *id == master || master_of(survey, id) == Some(master);
        let others = shard.iter().copied().filter(|id| !follows(id)).collect();
        let elsewhere =
            |slot: &u16| held.iter().any(|(id, slots)| !shard.contains(id) && slots.contains_key(slot));
        // A replica takes the slots that it has recorded for its master without being told.
        let recorded = |slot: &u16| survey.member(&master).is_some_and(|m| m.owner_of(*slot).is_some());
        let slots: Vec<u16> = free.iter().copied().filter(|s| !elsewhere(s) && !recorded(s)).collect();
        free.retain(|slot| slots.binary_search(slot).is_err());
        all.push(Promotion { master, slots: set_of(slots), others });
    }
    Ok(all)
}

/// Returns the replica with the newest data. Fails with a [`Error::Doubt`] if nothing shows which one that is.
pub(crate) fn newest(survey: &mut Survey, replicas: &[NodeId]) -> Result<NodeId> {
    let mut told = Vec::with_capacity(replicas.len());
    for id in replicas {
        let info = Reading::of_info(survey.peer(id)?)?;
        if info.number("slave_repl_offset").is_none() {
            let name = survey.called(id);
            return Err(failed(format!("{name} does not tell how new its data is, so no master is chosen")));
        }
        told.push((*id, info));
    }
    // DBSIZE of a replica of Redis 8.4 leaves out the slots that its master does not own, so INFO counts.
    let copies = told
        .iter()
        .map(|(id, info)| (*id, info.keys_so_far(), ReplicaData::from_fields(|name| info.field(name))));
    let chosen = ReplicaData::newest(copies.clone()).ok_or_else(|| failed("no replica answers"))?;
    let own = copies.clone().find(|(id, ..)| *id == chosen).and_then(|(.., data)| data);
    for (id, keys, data) in copies.filter(|(id, keys, _)| *id != chosen && *keys > 0) {
        if own.zip(data).is_some_and(|(own, its)| !own.is_known_to_follow(&its)) {
            let [chosen, rival] = [chosen, id].map(|id| survey.called(&id));
            return Err(Error::Doubt(format!(
                "no master is chosen, because no history shows whether {chosen} or {rival} has the later writes. The \
                 latter has {}.\nChoose one, and run this command again: slotproof cluster failover REPLICA --takeover \
                 --discard-last-copy",
                counted(keys, "key")
            )));
        }
    }
    Ok(chosen)
}

impl Promotion {
    /// Returns the takeover, the words after CLUSTER with which the new master then takes its slots,
    /// and the steps of the other replicas.
    pub(crate) fn steps(&self) -> (Step, Option<String>, Vec<Step>) {
        let bounds: String = self.slots.ranges().map(|(a, b)| format!(" {a} {b}")).collect();
        let slots = (!self.slots.is_empty()).then(|| format!("ADDSLOTSRANGE{bounds}"));
        let follow = self.others.iter().map(|id| Step::Replicate(*id, self.master)).collect();
        (Way::Takeover.step(self.master), slots, follow)
    }

    /// Returns the commands in their order: the node that receives each, and its words after
    /// CLUSTER.
    pub(crate) fn commands(&self) -> Vec<(NodeId, String)> {
        let (takeover, slots, follow) = self.steps();
        let spelled = |step: Step| Some((step.nodes()[0], step.command(self.master.as_str())?));
        let first = [spelled(takeover), slots.map(|words| (self.master, words))];
        first.into_iter().chain(follow.into_iter().map(spelled)).flatten().collect()
    }
}

/// Checks that no replica has keys of these slots. They have no owner, and no master has keys of
/// them. If an empty master got such a slot, the keys of the replica would be lost.
///
/// # Errors
/// When a replica has keys. The message says what to do. Also when a replica does not answer.
pub(crate) fn not_at_replicas(survey: &mut Survey, slots: &SlotSet) -> Result<()> {
    let asked: Vec<u16> = slots.iter().map(u16::from).collect();
    let mut found = Vec::new();
    for replica in survey.members.iter_mut().filter(|m| !m.is_master()) {
        let held = replica.peer.keys_in_slots(&asked)?.len();
        if held > 0 {
            found.push(format!("{} has keys of {}", replica.address(), counted(held, "slot")));
        }
    }
    if !asked.is_empty() {
        found.extend(hidden_at_replicas(survey)?);
    }
    if found.is_empty() {
        return Ok(());
    }
    Err(failed(format!(
        "only replicas have keys of some slots without an owner: {}. No master gets these slots, because the keys would be lost. \
         Let the replica with the newest data be the master: slotproof cluster failover REPLICA --takeover. Then run this command \
         again. To give up the keys, stop the replicas first",
        found.join(", ")
    )))
}

/// Describes the replicas that hide more keys than their masters. No command shows the slots of these
/// keys, so they may be of any slot without an owner.
fn hidden_at_replicas(survey: &mut Survey) -> Result<Vec<String>> {
    let mut hidden = BTreeMap::new();
    for member in &mut survey.members {
        hidden.insert(member.id, member.peer.hidden_keys()?);
    }
    let beyond_master = |replica: &Member| {
        let of_master = replica.master.and_then(|id| hidden.get(&id)).copied().unwrap_or(0);
        let keys = hidden.get(&replica.id)?.checked_sub(of_master).filter(|keys| *keys > 0)?;
        Some(format!("{} hides {} that may be of such slots", replica.address(), counted(keys, "key")))
    };
    Ok(survey.members.iter().filter(|m| !m.is_master()).filter_map(beyond_master).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(n: usize) -> NodeId {
        format!("{n:040x}").parse().expect("a name")
    }

    #[test]
    fn replicas_lead_to_a_master_or_to_a_circle() {
        // Each pair is a replica and its master.
        let ends = |links: &[(usize, usize)], from: usize| {
            let master_of =
                |at: &NodeId| links.iter().find(|(replica, _)| id(*replica) == *at).map(|(_, m)| id(*m));
            end(id(from), master_of)
        };
        assert_eq!(ends(&[(2, 1)], 2), End::Master(id(1)));
        assert_eq!(ends(&[(3, 2), (2, 1)], 3), End::Master(id(1)));
        assert_eq!(ends(&[(1, 1)], 1), End::Circle(id(1)));
        let circle = [(1, 2), (2, 1), (3, 2), (4, 3)];
        assert!((1..=4).all(|from| ends(&circle, from) == End::Circle(id(1))));
        // A longer chain is not read to its end.
        let long: Vec<(usize, usize)> = (0..1000).map(|n| (n, n + 1)).collect();
        assert_eq!(ends(&long, 0), End::Master(id(LONGEST - 1)));
    }
}
