//! S25: a node records the address from which a peer speaks, and trusts no address at which another one answers.

use super::observed::{DOWN, other};
use super::{Kept, Observed, need};
use crate::effect::Effect;
use crate::input::{Input, Link};
use crate::message::{Body, Heartbeat};
use crate::types::address::Flags;

pub(super) fn of_peers(s: &Observed<'_>) -> Kept {
    if let Some(packet) = s.packet().filter(|_| s.is_from_second_node()) {
        let is_refused = packet.kind != Some(Heartbeat::Ping) || s.effects.contains(&Effect::Refuse);
        need(is_refused && s.old.peers() == s.new.peers(), "believes a second node with the name of a peer")?;
        let owner = other(s.old, packet.header.sender).filter(|p| !p.no_address());
        return need(owner.is_none_or(|p| s.sends(p.id, &|_| true)), "does not ask whether a peer has moved");
    }
    if let Some(peer) = s.displaced().and_then(|id| s.new.peer(&id)) {
        need(
            peer.no_address() && peer.address.ip.is_empty(),
            "keeps an address at which another node answers",
        )?;
    }
    let Some((packet, old)) = s.beat() else { return Ok(()) };
    let (Some(new), Body::Heartbeat { hostname, .. }) = (s.new.peer(&old.id), packet.body) else {
        return Ok(());
    };
    let is_tied = s.effects.contains(&Effect::TieInbound(old.id));
    need(
        is_tied == (packet.link == Link::Inbound(None)),
        "does not tie exactly a new connection to its sender",
    )?;
    let has_address = new.address == packet.header.address && !new.no_address();
    need(has_address || packet.kind != Some(Heartbeat::Ping), "does not record the address in a PING")?;
    need(
        new.hostname == *hostname
            && new.flags.any(Flags::NOFAILOVER) == packet.header.flags.any(Flags::NOFAILOVER),
        "does not record the hostname and the flag `nofailover` of a peer",
    )?;
    for entry in packet.gossip.iter().filter(|it| !it.flags.any(DOWN.with(Flags::NOADDR))) {
        let suspect = other(s.new, entry.node).filter(|p| p.flags.any(DOWN));
        let is_found = suspect.is_none_or(|p| p.address == entry.address && !p.no_address());
        need(is_found, "does not look for a suspected node where a peer reaches it")?;
    }
    Ok(())
}

pub(super) fn changes(s: &Observed<'_>) -> Kept {
    for (old, new) in s.pairs().filter(|(old, new)| old.address != new.address) {
        let packet = s.packet().ok_or("changes an address without a message")?;
        let speaks = packet.header.sender == old.id && packet.header.address == new.address;
        let is_found =
            old.flags.any(DOWN) && packet.gossip.iter().any(|it| it.node == old.id && !it.flags.any(DOWN));
        need(speaks || is_found || s.displaced() == Some(old.id), "changes an address without a cause")?;
        need(s.effects.contains(&Effect::Disconnect(old.id)), "keeps its connection to an old address")?;
        let is_my_master = speaks && s.old.myself().master == Some(old.id);
        need(
            !is_my_master || s.effects.contains(&Effect::Replicate(Some(old.id))),
            "replicates from an old address",
        )?;
    }
    Ok(())
}

pub(super) fn own(s: &Observed<'_>) -> Kept {
    let (old, new, config) = (s.old.myself(), s.new.myself(), s.config);
    let is_reconfigured = matches!(s.input, Input::Reconfigured);
    let ip = match s.packet() {
        Some(it) if it.kind == Some(Heartbeat::Meet) && config.announce.ip.is_empty() => &it.receipt.local_ip,
        _ if is_reconfigured && !config.announce.ip.is_empty() => &config.announce.ip,
        _ => &old.address.ip,
    };
    need(new.address.ip == *ip, "takes its own address neither from its settings nor from a MEET")?;
    let has_settings = (new.address.port, &new.hostname, new.flags.any(Flags::NOFAILOVER))
        == (config.announce.port, &config.hostname, config.replica_no_failover);
    need(has_settings || !is_reconfigured, "ignores new settings")
}
