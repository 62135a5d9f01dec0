//! Finds out how far the replacement of a node has come. The roles of the two nodes show this, so a
//! replacement needs no record of its own and can go on after any interruption.

use slotproof_model::{Flags, NodeId};

use crate::admin::client::{Access, Peer};
use crate::admin::findings::{Findings, Kind};
use crate::admin::manager::shell::quote;
use crate::admin::manager::{AGREEMENT, JOINING, Member, Newcomer, Survey, jobs, within};
use crate::admin::observe::Reading;
use crate::admin::{Result, failed};

/// The next step of a replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The new node is not part of the cluster.
    Join,
    /// The new node has joined, and is not a replica yet.
    Replicate,
    /// The new node is a replica of the old one.
    Promote,
    /// Both nodes are replicas of one master.
    Compare,
    /// The new node has the place of the old one, which is still part of the cluster.
    Remove,
}

/// A replacement that is not finished.
#[derive(Debug)]
pub(crate) struct Replacement {
    /// The cluster of the old node. The new node is its last member if it has not joined yet.
    pub(crate) survey: Survey,
    pub(crate) old: NodeId,
    pub(crate) new: NodeId,
    /// The master that has the data of the shard. `None` if the old node is a master without slots.
    pub(crate) source: Option<NodeId>,
    pub(crate) stage: Stage,
}

impl Replacement {
    /// Surveys the nodes at `old` and `new` (`host:port`). Returns `None` if the old node has left, and
    /// the new one is part of a cluster.
    ///
    /// # Errors
    /// When a node does not answer, the cluster is not in order, or the new node has another place.
    pub(crate) fn find(old: &str, new: &str, access: &Access) -> Result<Option<Self>> {
        let leaver = Member::at(old, access).map_err(|e| {
            failed(format!(
                "{e}\nThe old node must answer. If it has failed permanently, use slotproof cluster \
                 add-node and del-node"
            ))
        })?;
        let mut newcomer = Newcomer::ask(Peer::at(new, access)?)?;
        if leaver.id == newcomer.id {
            return Err(failed(format!("{old} and {new} are the same node")));
        }
        if leaver.view.len() == 1 && leaver.slots.is_empty() {
            let has_place = !newcomer.is_fresh() && newcomer.view.iter().all(|n| n.id != leaver.id);
            return if has_place { Ok(None) } else { Err(failed(format!("{old} is not part of a cluster"))) };
        }
        let is_of_cluster = |id: NodeId| id == newcomer.id || leaver.seen(&id).is_some();
        let is_known = leaver.seen(&newcomer.id).is_some();
        let mut others = newcomer.view.iter().filter(|n| !n.flags.any(Flags::HANDSHAKE));
        let is_empty = others.all(|n| is_of_cluster(n.id)) && newcomer.me.slots.is_empty();
        if !is_known && !is_empty {
            return Err(newcomer.is_not_empty(""));
        }
        let mut survey = settled(old, (leaver.id, newcomer.id), !newcomer.is_fresh(), access)?;
        jobs::none_under_way(&mut survey)?;
        let (old, joined) = (leaver.id, survey.member(&newcomer.id).is_some());
        if !joined {
            survey.members.push(Member::at(new, access)?);
        }
        let (source, stage) = stage(&survey, old, newcomer.id, joined)?;
        if matches!(stage, Stage::Join | Stage::Replicate) && !newcomer.is_empty()? {
            return Err(newcomer.is_not_empty(""));
        }
        if Reading::take(survey.peer(&old)?)?.insists_on_view()
            && Reading::take(survey.peer(&newcomer.id)?)?.lacks_linearizable()
        {
            return Err(failed(format!(
                "{new} lacks cluster-linearizable, so it could not replace a master that has the value yes"
            )));
        }
        Ok(Some(Self { survey, old, new: newcomer.id, source, stage }))
    }

    /// Whether the new node has to become a master by a failover.
    pub(crate) fn needs_failover(&self) -> bool {
        self.source == Some(self.old)
    }
}

/// Surveys the cluster until it is in order. Nodes may have forgotten the old node already. If the new
/// node has met the cluster, the others get time to learn of it.
fn settled(entry: &str, (old, new): (NodeId, NodeId), has_met: bool, access: &Access) -> Result<Survey> {
    let mut last = None;
    let mut is_good = |waits_for_new: bool| {
        let survey = Survey::take(entry, access)?;
        survey.all_answer()?;
        let mut found = Findings::of_slots(&survey);
        found.all.retain(|it| it.kind != Kind::Stranger || it.ids[1] != old);
        let is_joining = has_met && survey.member(&new).is_none()
            || found.of(Kind::Stranger).any(|it| it.ids.contains(&new));
        let good = found.is_good();
        last = good.then_some(survey);
        Ok(if waits_for_new { !is_joining } else { good })
    };
    if has_met {
        within(JOINING, || is_good(true))?;
    }
    within(AGREEMENT, || is_good(false))?;
    last.ok_or_else(|| {
        failed(format!("the cluster is not in order. First: slotproof cluster fix {}", quote(entry)))
    })
}

/// Returns the master that has the data, and the next step.
fn stage(survey: &Survey, old: NodeId, new: NodeId, joined: bool) -> Result<(Option<NodeId>, Stage)> {
    let member = |id| survey.member(&id).ok_or_else(|| failed(format!("{id} does not answer")));
    let (old, new) = (member(old)?, member(new)?);
    let source = old.master.or((!old.slots.is_empty()).then_some(old.id));
    let stage = match (new.master, source) {
        _ if !joined => Stage::Join,
        (None, Some(source)) if source == new.id => Stage::Remove,
        (Some(master), Some(source)) if master == source && source == old.id => Stage::Promote,
        (Some(master), Some(source)) if master == source => Stage::Compare,
        (None, None) if new.slots.is_empty() => Stage::Remove,
        (None, Some(_)) if new.slots.is_empty() && survey.replicas_of(&new.id) == 0 => Stage::Replicate,
        (master, _) => {
            let place = master.map_or("the master of another shard".into(), |master| {
                format!("a replica of {}", survey.called(&master))
            });
            return Err(failed(format!(
                "{} is part of this cluster already, as {place}. Name an empty node, or a replica in the shard of {}",
                new.address(),
                old.address()
            )));
        }
    };
    Ok((source, stage))
}
