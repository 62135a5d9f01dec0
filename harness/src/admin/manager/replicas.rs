//! Finds what only replicas show: a last copy, a slot that is still open, and a login that fails.
//! `check`, `fix`, `audit` and `backup` share these judgements and their words.

use std::collections::BTreeSet;

use slotproof_model::NodeId;
use slotproof_model::recipe::LastCopy;
use slotproof_model::recipe::sighting::{is_ahead_of_master, last_copy, leader};

use super::{AGREEMENT, Console, Member, Survey, counted, not_explored, within};
use crate::admin::observe::{Link, Reading, login_obstacle};
use crate::admin::{Result, failed};

/// How to keep the keys of a [`Survivor`].
pub(crate) const RESCUE: &str = "If its master has restarted from a complete append-only file, wait until \
    the replica has synchronised. If the master answers and has lost keys, act before that: slotproof \
    cluster failover REPLICA --takeover keeps the replica's keys, and loses what only the master has. \
    If no master answers, do not reset the replica, and do not start the master without its data";

/// A replica that may hold the last copy of its keys.
pub(crate) struct Survivor {
    pub(crate) replica: NodeId,
    pub(crate) sign: LastCopy,
    /// A sentence without its full stop.
    pub(crate) text: String,
}

/// Returns the replicas that show keys, and that `del-node` would refuse to empty. Shards with
/// a replica that lacks its link are asked again, as a command asks them.
pub(crate) fn survivors<'a>(
    survey: &Survey,
    reading: impl Fn(&NodeId) -> Option<&'a Reading>,
) -> Vec<Survivor> {
    let suspect = |member: &Member| {
        let own = reading(&member.id)?;
        // If only this tool does not reach the master, a takeover would lose its writes.
        let is_linked =
            reading(&member.master?).map_or(own.link() == Some(Link::Up), |master| own.is_linked_to(master));
        // Beside such a master, the further keys of a replica were deleted or never acknowledged.
        let is_superseded = reading(&member.master?).is_some_and(Reading::has_each_acknowledged_write);
        (!is_linked && !is_superseded && own.keys()? > 0).then_some(member.id)
    };
    let suspects = Vec::from_iter(survey.members.iter().filter_map(suspect));
    let nodes = survey.sight(&suspects);
    let survivor = |replica: NodeId| {
        let sign = last_copy(replica, &nodes)?;
        let master = leader(replica, &nodes);
        let name = survey.called(&master);
        let why = match sign {
            LastCopy::NoMaster => "no master of its shard answers".into(),
            _ if !is_ahead_of_master(replica, &nodes) => return None,
            // A master that refuses INFO shows neither its keys nor its stream, and is no sign.
            _ if reading(&master)?.is_loading()? => format!("its master {name} is loading its data"),
            _ => format!(
                "its master {name} has {} and another history, as after a restart",
                nodes.get(&master)?.holding.keys?
            ),
        };
        let keys = counted(nodes[&replica].holding.keys?, "key");
        let text = format!("{} may hold the last copy of its {keys}: {why}", survey.called(&replica));
        Some(Survivor { replica, sign, text })
    };
    suspects.into_iter().filter_map(survivor).collect()
}

/// Returns why a replica certainly cannot log in at its master. Other checks report silent nodes.
pub(crate) fn refused_login(survey: &mut Survey, replica: NodeId, master: NodeId) -> Option<String> {
    let [replica, master] = survey.peers([replica, master]).ok()?;
    login_obstacle(replica, master).ok()?
}

/// Slots that are open at a replica and not at its master. A failover would open them for clients.
pub(crate) struct StaleMarks {
    pub(crate) replica: NodeId,
    master: NodeId,
    pub(crate) slots: BTreeSet<u16>,
    /// A sentence without its full stop.
    pub(crate) text: String,
}

pub(crate) fn stale_marks(survey: &Survey) -> Vec<StaleMarks> {
    let open =
        |node: &Member| BTreeSet::from_iter(node.migrating.keys().chain(node.importing.keys()).copied());
    let marks = |replica: &Member| {
        let master = survey.member(&replica.master?).filter(|master| master.is_master())?;
        let slots = &open(replica) - &open(master);
        let which = match (slots.first()?, slots.len() - 1) {
            (first, 0) => format!("slot {first} is"),
            (first, more) => format!("slot {first} and {more} more are"),
        };
        let text = format!("{which} open at the replica {} and not at its master", replica.address());
        Some(StaleMarks { replica: replica.id, master: master.id, slots, text })
    };
    survey.members.iter().filter(|member| !member.is_master()).filter_map(marks).collect()
}

/// Like [`stale_marks`], after replicas have had time to apply the last SETSLOT of their masters.
pub(crate) fn lasting_marks(survey: &Survey) -> Result<Vec<StaleMarks>> {
    let mut marks = stale_marks(survey);
    if !marks.is_empty() {
        within(AGREEMENT, || {
            marks = stale_marks(&survey.again()?);
            Ok(marks.is_empty())
        })?;
    }
    Ok(marks)
}

/// Closes the slots that are open only at replicas. A replica refuses SETSLOT, so its master gets
/// the command and passes it on. At the master it changes nothing.
///
/// # Errors
/// When a master refuses, or a slot stays open.
pub(crate) fn close_stale_marks(console: &mut dyn Console, survey: &mut Survey) -> Result<()> {
    for marks in lasting_marks(survey)? {
        console.step(format_args!("Sending CLUSTER SETSLOT STABLE, because {}.", marks.text));
        not_explored(console, "closing slots at a replica");
        for slot in marks.slots {
            survey.peer(&marks.master)?.command(&["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"])?;
        }
    }
    match lasting_marks(survey)?.first() {
        Some(marks) => {
            Err(failed(format!("{}. Run this command again when it has a link, or replace it", marks.text)))
        }
        None => Ok(()),
    }
}

/// Prints the slots that are open only at replicas, and returns whether there are any.
pub(super) fn report_marks(console: &mut dyn Console, survey: &Survey) -> Result<bool> {
    let all = lasting_marks(survey)?;
    all.iter().for_each(|marks| console.warn(format_args!("The {}.", marks.text)));
    Ok(!all.is_empty())
}

/// Prints the replicas that lack a link, cannot log in, or may hold a last copy. Returns the remedy
/// if that needs an operator. `fix` repairs none of it.
pub(super) fn report_links(console: &mut dyn Console, survey: &mut Survey) -> Option<&'static str> {
    let readings = survey.readings();
    let mut remedy = None;
    for (replica, master) in Vec::from_iter(survey.members.iter().filter_map(|it| Some((it.id, it.master?))))
    {
        let name = survey.called(&replica);
        match (readings.get(&replica).and_then(Reading::link), refused_login(survey, replica, master)) {
            // A replica whose SYNC is refused shows a transfer during each attempt.
            (Some(Link::Down | Link::Copying), Some(why)) => {
                console.problem(format_args!("The replica {name} cannot copy its master: {why}."));
                remedy = Some("Give each replica a masterauth and a masteruser that its master accepts");
            }
            (_, Some(why)) => console.warn(format_args!("The replica {name} cannot connect again: {why}.")),
            (Some(Link::Down), None) => {
                console.say(format_args!("The replica {name} has no link to its master at the moment."))
            }
            _ => {}
        }
    }
    for survivor in survivors(survey, |id| readings.get(id)) {
        console.warn(format_args!("The replica {}.", survivor.text));
        // A shard without a master fails the check anyway, and has its own remedy.
        if survivor.sign != LastCopy::NoMaster {
            remedy = Some(RESCUE);
        }
    }
    remedy
}
