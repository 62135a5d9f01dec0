//! Introduces nodes that do not know each other.

use std::net::{IpAddr, ToSocketAddrs};

use slotproof_model::NodeId;

use super::{Console, JOINING, Survey, within};
use crate::admin::client::Peer;
use crate::admin::observe::Reading;
use crate::admin::observe::route::BUS_OFFSET;
use crate::admin::{Result, failed};

/// Introduces nodes that do not know each other, and waits until they do.
pub(crate) fn introduce(console: &mut dyn Console, survey: &mut Survey) -> Result<()> {
    for (who, whom) in &Vec::from_iter(survey.strangers().map(|(who, whom)| (who.id, whom.id))) {
        let address = survey.called(whom);
        console.step(format_args!(
            "Send CLUSTER MEET to node {}: it does not know {address}.",
            survey.called(who)
        ));
        meet(survey, who, whom)?;
    }
    let known = within(JOINING, || Ok(survey.again()?.strangers().next().is_none()))?;
    if known { Ok(()) } else { Err(failed("nodes met and still do not know each other")) }
}

/// Sends CLUSTER MEET to one member of a survey, with the address of another. If that one may refuse the
/// first, it gets CLUSTER MEET too.
pub(crate) fn meet(survey: &mut Survey, at: &NodeId, other: &NodeId) -> Result<()> {
    send_meet(survey, at, other)?;
    let is_known = survey.member(other).is_some_and(|it| it.seen(at).is_some());
    if !is_known && survey.access.password.is_some() && survey.peer(other)?.may_refuse_meet()? {
        send_meet(survey, other, at)?;
    }
    Ok(())
}

fn send_meet(survey: &mut Survey, at: &NodeId, other: &NodeId) -> Result<()> {
    let (ip, port) = survey.peer(other)?.for_meet()?;
    let bus = bus_port(survey, other);
    survey.peer(at)?.command(&["CLUSTER", "MEET", &ip, &port.to_string(), &bus.to_string()])
}

impl Peer {
    /// Whether this node, which has a password, may be a Slotproof node. It then ignores the MEET of a node
    /// that can't prove the password, such as Redis or Valkey, unless it gets CLUSTER MEET itself.
    pub(crate) fn may_refuse_meet(&mut self) -> Result<bool> {
        let reading = Reading::take_sections(self, &["server"])?;
        Ok(reading.is_slotproof() || reading.field("redis_version").is_none())
    }

    /// Like [`Self::for_nodes`], with an IP address in any case, because CLUSTER MEET takes no name.
    pub(crate) fn for_meet(&mut self) -> Result<(String, u16)> {
        let (host, port) = self.for_nodes()?;
        Ok((self.numeric(&host)?, port))
    }

    /// Returns an IP address for the host that the node announces. The address of this connection is
    /// preferred, and stands in for a name that cannot be resolved here.
    pub(super) fn numeric(&mut self, host: &str) -> Result<String> {
        if host.parse::<IpAddr>().is_ok() {
            return Ok(host.into());
        }
        let connected = self.ip()?;
        let resolved = (host, self.port).to_socket_addrs().into_iter().flatten();
        let resolved: Vec<String> = resolved.map(|address| address.ip().to_string()).collect();
        Ok(resolved.first().filter(|_| !resolved.contains(&connected)).cloned().unwrap_or(connected))
    }
}

/// Returns the bus port that a node announces, or its client port + 10000.
pub(crate) fn bus_port(survey: &Survey, id: &NodeId) -> u16 {
    let member = survey.member(id);
    let own = member.and_then(|m| m.view.iter().find(|n| n.id == *id));
    own.map(|n| n.address.cport)
        .filter(|&p| p != 0)
        .unwrap_or_else(|| member.map_or(0, |m| m.peer.port.saturating_add(BUS_OFFSET)))
}
