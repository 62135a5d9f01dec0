//! Finds out where the slots of a job are. The state of a job does not tell it: a node forgets its
//! jobs when it loads data, and a replica may replace either side at any moment. So the views of all
//! nodes decide.

use std::time::{Duration, Instant};

use slotproof_model::{Flags, NodeId, SlotSet};

use crate::admin::manager::jobs::{called, shown};
use crate::admin::manager::shell::quote;
use crate::admin::manager::{Console, Member, Survey};
use crate::admin::{Error, Result, failed};

/// How long nodes may take to learn of a new owner, and the pause between two surveys.
const NEWS_LIMIT: Duration = Duration::from_secs(15);
const NEWS_PAUSE: Duration = Duration::from_millis(100);
/// The node timeout of a cluster that does not tell its own.
const USUAL_NODE_TIMEOUT: Duration = Duration::from_secs(15);

/// Slots that move from one shard to another.
pub(super) struct Transfer {
    pub(super) slots: SlotSet,
    /// The nodes of both shards at the start, each beginning with its master.
    source: Vec<NodeId>,
    target: Vec<NodeId>,
}

/// Where all nodes that answer see the slots of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// At the source. Holds the masters that both shards have by now.
    Source { from: NodeId, to: NodeId },
    /// At this master of the target's shard.
    Target(NodeId),
}

/// Why the place of the slots is not known.
enum Unsettled {
    /// Nodes have different views. They may agree in a moment.
    Views(String),
    /// This master does not answer, and no replica has replaced it yet.
    Silent(NodeId),
    /// Waiting does not help.
    ForGood(String),
}

impl Transfer {
    pub(super) fn new(survey: &Survey, from: NodeId, to: NodeId, slots: SlotSet) -> Self {
        let shard = |master: NodeId| {
            let replicas = survey.members.iter().filter(|m| m.master == Some(master)).map(|m| m.id);
            [master].into_iter().chain(replicas).collect()
        };
        Self { slots, source: shard(from), target: shard(to) }
    }

    /// Waits until all nodes that answer agree on the owner of the slots. `survey` is taken again
    /// meanwhile, and at once unless `is_fresh`.
    ///
    /// # Errors
    /// When they do not agree in time, or the operator stops the wait.
    pub(super) fn settle(
        &self,
        console: &mut dyn Console,
        survey: &mut Survey,
        mut is_fresh: bool,
    ) -> Result<Place> {
        let (started, mut limit, mut told) = (Instant::now(), None, None);
        loop {
            if !std::mem::take(&mut is_fresh) {
                *survey = survey_again(survey)?;
            }
            let (why, is_final) = match self.place(survey) {
                Ok(place) => return Ok(place),
                Err(Unsettled::Views(why)) => (why, false),
                Err(Unsettled::ForGood(why)) => (why, true),
                Err(Unsettled::Silent(id)) => {
                    let address = called(survey, &id);
                    if told.replace(id) != Some(id) {
                        console.warn(format_args!(
                            "{address} does not answer. Waiting until its replica has replaced it, or until it runs again."
                        ));
                    }
                    (format!("{address} does not answer, and no replica has replaced it"), false)
                }
            };
            // A failover takes the node timeout, and an election. There may be a second election.
            let limit = *limit.get_or_insert_with(|| node_timeout(survey).saturating_mul(4) + NEWS_LIMIT);
            // After a request to stop, the nodes still get the time that news usually take.
            let is_stopped = console.stopped() && (told.is_some() || started.elapsed() >= NEWS_LIMIT);
            if is_final || is_stopped || started.elapsed() >= limit {
                let text = format!(
                    "{why}. slotproof cluster check {} shows who owns the {}",
                    quote(&survey.entry),
                    shown(&self.slots)
                );
                return Err(match is_stopped {
                    true => Error::Interrupted(format!("stopped: {text}")),
                    false => failed(text),
                });
            }
            std::thread::park_timeout(NEWS_PAUSE);
        }
    }

    fn place(&self, survey: &Survey) -> Result<Place, Unsettled> {
        let owns_all = |slots: &SlotSet| self.slots.iter_beyond(slots).next().is_none();
        let Some(owner) = survey.masters().find(|m| owns_all(&m.slots)) else {
            leader(survey, &self.source).and(leader(survey, &self.target))?;
            return Err(Unsettled::Views("no master claims all slots of the job".into()));
        };
        let agrees = |m: &&Member| m.seen(&owner.id).is_some_and(|seen| owns_all(&seen.slots));
        if let Some(other) = survey.members.iter().find(|m| !agrees(m)) {
            let (other, owner) = (other.address(), owner.address());
            return Err(Unsettled::Views(format!(
                "{other} does not see that {owner} owns the slots of the job"
            )));
        }
        if self.target.contains(&owner.id) {
            return Ok(Place::Target(owner.id));
        }
        if !self.source.contains(&owner.id) {
            return Err(Unsettled::ForGood(format!("{} has got the slots of the job", owner.address())));
        }
        let target = leader(survey, &self.target)?;
        if !owner.seen(&target.id).is_some_and(|seen| seen.flags.any(Flags::MASTER)) {
            let (owner, target) = (owner.address(), target.address());
            return Err(Unsettled::Views(format!("{owner} does not hear that {target} is a master")));
        }
        Ok(Place::Source { from: owner.id, to: target.id })
    }
}

/// Returns the master among the nodes of a shard.
fn leader<'a>(survey: &'a Survey, shard: &[NodeId]) -> Result<&'a Member, Unsettled> {
    let members: Vec<&Member> = shard.iter().filter_map(|id| survey.member(id)).collect();
    let silent = shard.iter().find(|id| survey.member(id).is_none());
    let name = called(survey, &shard[0]);
    match (&members.iter().filter(|m| m.is_master()).collect::<Vec<_>>()[..], silent) {
        ([master], _) => Ok(master),
        ([], _) if members.is_empty() => {
            Err(Unsettled::ForGood(format!("{name} does not answer, and has no replica that does")))
        }
        ([], Some(silent)) => Err(Unsettled::Silent(*silent)),
        _ => Err(Unsettled::Views(format!("the shard of {name} does not have exactly one master"))),
    }
}

/// Surveys the cluster again, through another node if the first one has ended.
fn survey_again(survey: &Survey) -> Result<Survey> {
    survey.again().or_else(|e| {
        let others = survey.members.iter().skip(1);
        others.map(|m| Survey::take(&m.address(), &survey.access)).find(Result::is_ok).unwrap_or(Err(e))
    })
}

/// Returns the node timeout of the cluster.
pub(super) fn node_timeout(survey: &mut Survey) -> Duration {
    let told = survey.members.first_mut().and_then(|m| m.peer.directive("cluster-node-timeout").ok()?);
    told.and_then(|ms| ms.parse::<u32>().ok())
        .map_or(USUAL_NODE_TIMEOUT, |ms| Duration::from_millis(ms.into()))
}
