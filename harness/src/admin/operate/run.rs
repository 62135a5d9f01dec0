//! The one way in which a command that changes a cluster begins: it claims the shards, and notes the
//! history of each node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use slotproof_model::NodeId;
use slotproof_model::recipe::outcome::{Goal, Intent};
use slotproof_model::recipe::sighting::Sightings;

use super::claim::Claim;
use crate::admin::client::{Access, Lookout};
use crate::admin::manager::placement::Seat;
use crate::admin::manager::sightings::{self, Addresses};
use crate::admin::manager::{Console, Survey, copies};
use crate::admin::{Result, failed};

/// One run of a command. [`change`](super::change) makes it, and judges it in the end.
#[derive(Default)]
pub(crate) struct Run {
    /// A sentence for each possible loss. Any of them prevents success.
    pub(crate) doubts: Vec<String>,
    /// A sentence for each check that could not be made. These prevent success too.
    pub(super) unchecked: BTreeSet<String>,
    /// The replicas that are known to lose nothing when they find their masters again.
    pub(super) spared: BTreeSet<NodeId>,
    pub(super) access: Access,
    claim: Claim,
    is_released: bool,
    lookout: Option<Arc<Lookout>>,
    pub(super) addresses: Addresses,
    /// What each node said when this run first asked it.
    pub(super) before: Sightings,
    pub(super) intent: Intent,
    /// The members as the surveys of this run have shown them.
    pub(super) seats: BTreeMap<NodeId, Seat>,
    /// Whether the command has printed the findings of an audit.
    pub(super) is_audited: bool,
    /// Masters that have got keys, as far as their slots and the goals do not show that.
    pub(crate) receivers: Vec<NodeId>,
}

impl Run {
    /// Claims these nodes, and notes the history of all members. A later call adds what is new.
    /// Another run may have changed the cluster until then, so the caller surveys it again.
    ///
    /// # Errors
    /// When another run changes one of the nodes, or a master stops answering.
    pub(crate) fn begin(
        &mut self,
        console: &mut dyn Console,
        survey: &Survey,
        claimed: &Addresses,
    ) -> Result<()> {
        self.access = survey.access.clone();
        self.seats.extend(survey.members.iter().map(|it| (it.id, it.seat())));
        let mut new = survey.addresses();
        new.extend(claimed.clone());
        self.addresses.extend(new.clone());
        new.retain(|id, _| !self.before.contains_key(id));
        let seen = sightings::take(&new, &self.access);
        if let Some(lost) = survey.masters().find(|m| new.contains_key(&m.id) && !seen.contains_key(&m.id)) {
            return Err(failed(format!(
                "{} has just stopped answering. Run this command again",
                lost.address()
            )));
        }
        let mut claimed = claimed.clone();
        claimed.retain(|id, _| seen.contains_key(id) || !new.contains_key(id));
        let has_waited = self.claim.extend(console, &claimed, &self.access)?;
        self.before.extend(seen);
        if has_waited {
            // The other run answers for what it has changed.
            self.before.extend(sightings::take(&new, &self.access));
        }
        self.intent.nodes.extend(claimed.into_keys());
        Ok(())
    }

    /// Like [`Self::begin`], for each node of the cluster. Such a run can move keys, with long time
    /// limits. So it also looks out for nodes that vanish.
    pub(crate) fn begin_with_all(&mut self, console: &mut dyn Console, survey: &Survey) -> Result<()> {
        let nodes =
            survey.members.iter().map(|it| (it.address(), [it.id, it.role().master.unwrap_or(it.id)]));
        self.lookout = Some(Lookout::start(nodes.collect(), &survey.access));
        self.begin(console, survey, &survey.addresses())
    }

    /// Keeps only the claim on the shards of these nodes, and fails if a replica there has keys that
    /// its master has lost: the command would wait until they are overwritten.
    pub(crate) fn narrow_to(
        &mut self,
        console: &mut dyn Console,
        survey: &Survey,
        nodes: &[NodeId],
    ) -> Result<()> {
        let shards = survey.shards_of(nodes);
        self.begin(console, survey, &shards)?;
        self.claim.retain(&shards);
        self.intent.nodes = shards.keys().copied().collect();
        copies::none_ahead(survey, &self.before, |id| shards.contains_key(id))?;
        self.warn_of_last_copies(console, survey);
        Ok(())
    }

    /// Gives the claim up before a question. Its answer may take hours, in which other runs can work.
    pub(super) fn release(&mut self) {
        (self.claim, self.is_released) = (Claim::default(), true);
    }

    /// Takes a released claim again, and returns what `look` sees then. It first claims all nodes,
    /// because targets that take slots at the same time can choose the same epoch.
    pub(super) fn reclaim(
        &mut self,
        console: &mut dyn Console,
        look: impl Fn() -> Result<Survey>,
    ) -> Result<Option<Survey>> {
        if !std::mem::take(&mut self.is_released) {
            return Ok(None);
        }
        let mut nodes = look()?.addresses();
        self.claim.extend(console, &nodes, &self.access)?;
        let now = look()?;
        nodes.retain(|id, _| self.intent.nodes.contains(id));
        self.claim.retain(&nodes);
        Ok(Some(now))
    }

    /// Names a replica that is about to lose the last copy of its keys, whatever this run does.
    pub(super) fn warn_of_last_copies(&self, console: &mut dyn Console, survey: &Survey) {
        if let Err(danger) = copies::none_ahead(survey, &self.before, |_| true) {
            console.warn(format_args!("Act now: {danger}."));
        }
    }

    /// Adds a goal without which the command fails.
    pub(crate) fn require(&mut self, goal: Goal) {
        self.intent.goals.push(goal);
    }
}
