//! Finds servers that copy a master and are no nodes of its cluster. A removed node does so when it
//! starts again with its `nodes.conf`. No view lists it, and only the master's INFO shows it.

use slotproof_model::NodeId;

use super::survey::is_address;
use super::{AGREEMENT, Member, Survey};
use crate::admin::client::{Access, short};
use crate::admin::observe::Reading;

/// The greatest number of followers of one master that are asked.
const MAX_ASKED: usize = 8;

/// A server outside the cluster that reads the stream of a master.
pub(crate) struct Follower {
    pub(crate) address: String,
    /// Whether it is known to be a node. Otherwise it may be a tool that copies the data.
    pub(crate) is_node: bool,
    /// A sentence without its full stop.
    pub(crate) text: String,
}

/// Returns the followers of a master with this reading.
pub(crate) fn find(survey: &Survey, master: NodeId, reading: &Reading) -> Vec<Follower> {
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
        Some(Follower { address, is_node: node.is_some(), text })
    };
    links.into_iter().take(MAX_ASKED).filter_map(follower).collect()
}
