//! Examines what only replicas show: a last copy, a slot that is still open, a write that one could not
//! apply, and a server that copies a master from outside the cluster.

use std::collections::BTreeSet;

use slotproof_model::NodeId;
use slotproof_model::recipe::LastCopy;
use slotproof_model::recipe::sighting::{is_ahead_of_master, last_copy, leader};

use super::{Finding, Kind, Weight};
use crate::admin::Result;
use crate::admin::client::{Access, short};
use crate::admin::manager::jobs::called;
use crate::admin::manager::{AGREEMENT, Member, Survey, counted, is_address, within};
use crate::admin::observe::{Link, Reading};

/// The greatest number of followers of one master that are asked.
const MAX_ASKED: usize = 8;

/// Returns the replicas that show keys, and that `del-node` would refuse to empty. It needs the readings.
/// Shards with a replica that lacks its link are asked again, as a command asks them.
pub(crate) fn last_copies(survey: &Survey) -> Vec<Finding> {
    let reading = |id: &NodeId| survey.reading(id);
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
        let kind = match sign {
            LastCopy::NoMaster => Kind::CopyWithoutMaster,
            LastCopy::FewerKeys => Kind::CopyAtStake,
            _ => Kind::LastCopy,
        };
        Some(Finding::new(kind, &[replica], text))
    };
    suspects.into_iter().filter_map(survivor).collect()
}

/// Returns the slots that are open at a replica and not at its master, with that master.
pub(crate) fn stale_slots(survey: &Survey, replica: &Member) -> Option<(NodeId, BTreeSet<u16>)> {
    let master = survey.member(&replica.master?).filter(|it| it.is_master() && !replica.is_master())?;
    Some((master.id, &BTreeSet::from_iter(replica.marks()) - &master.marks().collect()))
}

/// Returns a finding for each replica with such slots.
pub(crate) fn stale_marks(survey: &Survey) -> Vec<Finding> {
    let marks = |replica: &Member| {
        let (_, slots) = stale_slots(survey, replica)?;
        let which = match (slots.first()?, slots.len() - 1) {
            (first, 0) => format!("slot {first} is"),
            (first, more) => format!("slot {first} and {more} more are"),
        };
        let text = format!("{which} open at the replica {} and not at its master", replica.address());
        Some(Finding { slot: slots.first().copied(), ..Finding::new(Kind::StaleMark, &[replica.id], text) })
    };
    survey.members.iter().filter_map(marks).collect()
}

/// Returns a later survey, if replicas still have such slots after they have had time to apply the last
/// SETSLOT of their masters.
pub(crate) fn with_lasting_marks(survey: &Survey) -> Result<Option<Survey>> {
    let mut last = None;
    if !stale_marks(survey).is_empty() {
        within(AGREEMENT, || {
            last = Some(survey.again()?).filter(|now| !stale_marks(now).is_empty());
            Ok(last.is_none())
        })?;
    }
    Ok(last)
}

/// Returns a finding if the reading of a replica shows a write that it could not apply.
pub(crate) fn lacks_write(survey: &Survey, replica: &Member) -> Option<Finding> {
    let (reading, id, address) = (replica.reading()?, replica.role().master, replica.address());
    let master = id.map_or("?".into(), |id| called(survey, &id));
    let text = match reading.unapplied_write() {
        Some(write) => format!(
            "The replica {address} could not apply a write of its master {master} ({write}). It confirms nothing \
             and cannot be promoted, so it does not keep the keys of that master"
        ),
        // Between servers of one kind, the requests of a move cause such errors too.
        None if survey.member(&id?)?.reading()?.is_slotproof() => format!(
            "The replica {address} has refused {} of its masters (unexpected_error_replies), so it may lack \
             writes of {master}. It still confirms writes, and can be elected. If it has taken a dump since the \
             last such error in its log, send it CONFIG RESETSTAT",
            counted(reading.discarded_writes()? as usize, "request")
        ),
        None => return None,
    };
    Some(Finding::new(Kind::ReplicaLacksWrite, &[replica.id], text))
}

/// Returns the servers that copy a master with this reading, and are no nodes of its cluster. A removed node
/// does so when it starts again with its `nodes.conf`. No view lists it, and only the master's INFO shows it.
pub(crate) fn followers(survey: &Survey, master: NodeId, reading: &Reading) -> Vec<Finding> {
    let mut links = reading.replica_addresses();
    // Behind a proxy or NAT, a replica has another address here than in the views. So count first.
    if links.len() <= survey.replicas_of(&master) {
        return Vec::new();
    }
    let absent = survey.absent.iter().map(|node| node.address.clone());
    let known = Vec::from_iter(survey.members.iter().map(Member::address).chain(absent));
    links.retain(|link| !known.iter().any(|address| is_address(link, address)));
    // A follower can announce any address, so it must not get the operator's password.
    let access = Access { patience: survey.access.patience.min(AGREEMENT), ..survey.access.anonymous() };
    let name = survey.called(&master);
    let follower = |link: String| {
        let node = Member::at(&link, &access).ok();
        if node.as_ref().is_some_and(|node| {
            node.master != Some(master) || survey.members.iter().any(|it| it.seen(&node.id).is_some())
        }) {
            return None;
        }
        let address = short(&link);
        let text = match &node {
            Some(node) => {
                format!("{address} ({}) copies {name}, although the cluster has forgotten it", node.id)
            }
            None => format!("{address} copies {name}, and may be a node that the cluster has forgotten"),
        };
        // Another server may be a tool that copies the data.
        let (kind, weight) = match node {
            Some(_) => (Kind::ForgottenReplica, Weight::Obstacle),
            None => (Kind::UnknownFollower, Weight::LeftOut),
        };
        Some(Finding { weight, nodes: vec![address], ..Finding::new(kind, &[], text) })
    };
    links.into_iter().take(MAX_ASKED).filter_map(follower).collect()
}
