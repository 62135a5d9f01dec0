//! Lets a replica leave that cannot log in at its master. No synchronisation will ever show that the
//! master has its data, so other evidence has to.

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::Consent;
use slotproof_model::recipe::sighting::{is_ahead_of_master, last_copy};

use super::Survey;
use crate::admin::Result;
use crate::admin::client::Peer;

/// Returns [`Consent::Older`] in place of [`Consent::Spare`] if the leaver is such a replica, and
/// its copy is merely outdated.
pub(crate) fn consent(survey: &mut Survey, leaver: NodeId, given: Consent) -> Consent {
    let Some(master) = survey.member(&leaver).and_then(|it| it.role().master) else { return given };
    if given != Consent::Spare || survey.replicas_of(&leaver) > 0 {
        return given;
    }
    let nodes = survey.sight(&[leaver]);
    let is_older = last_copy(leaver, &nodes).is_some_and(|sign| !sign.forbids_removal())
        && nodes[&leaver].holding.keys.is_some()
        && survey.refused_login(leaver, master).is_some()
        && (!nodes.keys().any(|id| is_ahead_of_master(*id, &nodes))
            || has_only_copies(survey, leaver, master).unwrap_or(false));
    if is_older { Consent::Older } else { given }
}

/// Whether the master has each key of the replica, with an equal value.
fn has_only_copies(survey: &Survey, replica: NodeId, master: NodeId) -> Result<bool> {
    let open = |id| Peer::at(&survey.called(&id), &survey.access);
    let (mut replica, mut master) = (open(replica)?, open(master)?);
    replica.command(&["READONLY"])?;
    // SCAN leaves out the keys that Redis 8 hides.
    if replica.hidden_keys()? > 0 {
        return Ok(false);
    }
    for database in replica.used_databases()? {
        if !replica.in_database(database, |own| master.in_database(database, |it| it.has_all_keys_of(own)))? {
            return Ok(false);
        }
    }
    Ok(true)
}
