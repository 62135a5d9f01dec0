//! Gives a master to a shard that [has none](crate::admin::manager::masterless).

use slotproof_model::recipe::membership::Consent;
use slotproof_model::{Flags, NodeId};

use super::destroy;
use crate::admin::manager::masterless::{Promotion, links, promotions};
use crate::admin::manager::{Console, JOINING, Survey, accepted, counted, within};
use crate::admin::{Result, failed};

impl Promotion {
    /// Sends the commands. All nodes must hear of the new master before one can follow it.
    ///
    /// # Errors
    /// When a node refuses, or does not hear of the new master.
    pub(super) fn carry_out(&self, survey: &mut Survey) -> Result<()> {
        let (takeover, slots, follow) = self.steps();
        destroy::send(survey, takeover, Consent::Older)?;
        self.await_news(survey)?;
        if let Some(line) = slots {
            survey
                .peer(&self.master)?
                .command(&Vec::from_iter(["CLUSTER"].into_iter().chain(line.split(' '))))?;
            self.await_news(survey)?;
        }
        follow.into_iter().try_for_each(|step| destroy::send(survey, step, Consent::Older))
    }

    fn await_news(&self, survey: &Survey) -> Result<()> {
        if within(JOINING, || Ok(is_known(&survey.again()?, &self.master)))? {
            return Ok(());
        }
        Err(failed(format!(
            "{} is a master, but not all nodes have heard of it",
            survey.called(&self.master)
        )))
    }
}

/// Whether all nodes that answer know this master with its slots.
fn is_known(survey: &Survey, master: &NodeId) -> bool {
    let Some(own) = survey.member(master).filter(|m| m.is_master()) else { return false };
    let mut seen = survey.members.iter().flat_map(|m| &m.view).filter(|n| n.id == *master);
    seen.all(|n| n.flags.any(Flags::MASTER) && *n.slots == own.slots)
}

/// Gives each of these shards a master again.
///
/// # Errors
/// When this is not accepted, or fails.
pub(super) fn promote(
    console: &mut dyn Console,
    survey: &mut Survey,
    shards: &[Vec<NodeId>],
    yes: bool,
) -> Result<()> {
    let chosen = promotions(survey, shards)?;
    for (shard, promotion) in shards.iter().zip(&chosen) {
        let (links, master) = (links(survey, shard), survey.called(&promotion.master));
        console.step(format_args!("Fixing a shard without a master: {links}."));
        let takes = match promotion.slots.len() {
            0 => String::new(),
            slots => format!(", and takes {} without an owner", counted(slots, "slot")),
        };
        console.say(format_args!("{master} has the newest data. It becomes the master{takes}."));
        let question =
            "The other nodes of the shard copy its data. Do you want that? (type 'yes' to accept): ";
        if !accepted(console, yes, question)? {
            return Err(failed("the shard stays without a master, and clients do not find its keys"));
        }
        promotion.carry_out(survey)?;
    }
    Ok(())
}
