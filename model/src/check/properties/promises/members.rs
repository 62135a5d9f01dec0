//! S24: a node enters a table only by MEET or by the gossip of a member, and leaves it only by FORGET.

use super::observed::{DOWN, Packet, other, others};
use super::{Kept, Observed, need};
use crate::input::{Input, Link, Timer};
use crate::message::{GossipEntry, Heartbeat};
use crate::state::NodeState;
use crate::types::address::Flags;
use crate::types::id::NodeId;
use crate::vocabulary::command::Command;

pub(super) fn joining(s: &Observed<'_>) -> Kept {
    let introduces = |it: &GossipEntry| !it.flags.any(Flags::NOADDR) && !s.old.blacklist.contains(&it.node);
    for peer in others(s.new).filter(|p| s.old.peer(&p.id).is_none()) {
        let is_introduced = s.packet().is_some_and(|it| {
            let is_trusted =
                s.heard().is_some() || s.rules().meet_introduces_nodes && it.kind == Some(Heartbeat::Meet);
            is_trusted && it.gossip.iter().any(|entry| entry.node == peer.id && introduces(entry))
                || placeholder(s, &it).is_some() && it.header.sender == peer.id
        });
        need(is_introduced, "adds a node that neither a handshake nor a member has introduced")?;
    }
    let Some(packet) = s.packet() else { return Ok(()) };
    let is_stranger = s.old.peer(&packet.header.sender).is_none();
    let meets = is_stranger && packet.kind == Some(Heartbeat::Meet) && s.rules().meet_introduces_nodes;
    for entry in packet.gossip.iter().filter(|it| introduces(it) && (meets || s.beat().is_some())) {
        let is_learned = s.new.peer(&entry.node).is_some() || s.new.blacklist.contains(&entry.node);
        need(is_learned, "does not learn of a node from the gossip of a member")?;
    }
    need(!is_stranger || packet.kind.is_some() || s.old.peers() == s.new.peers(), "obeys a stranger")
}

/// Returns the node in handshake on whose connection a heartbeat arrives.
fn placeholder(s: &Observed<'_>, packet: &Packet<'_>) -> Option<NodeId> {
    let Link::Outbound(id) = packet.link else { return None };
    s.old.peer(&id).filter(|p| p.in_handshake() && packet.kind.is_some()).map(|p| p.id)
}

pub(super) fn handshakes(s: &Observed<'_>) -> Kept {
    let count = |state: &NodeState| state.peers().iter().filter(|p| p.in_handshake()).count();
    let is_owed = match (s.accepted(), s.packet()) {
        (Some(Command::Meet { ip, .. }), _) => {
            !s.old.peers().iter().any(|p| p.in_handshake() && p.address.ip == *ip)
        }
        (_, Some(it)) if s.old.peer(&it.header.sender).is_none() => {
            it.kind == Some(Heartbeat::Meet) || is_welcome_invitation(s, &it)
        }
        _ => false,
    };
    need(
        (count(s.new) > count(s.old)) == is_owed,
        "does not begin a handshake exactly after a MEET or a welcome invitation",
    )?;
    if let Some(packet) = s.packet()
        && let Some(id) = placeholder(s, &packet)
    {
        let is_member = s.new.peer(&packet.header.sender).is_some_and(|p| !p.in_handshake());
        need(s.new.peer(&id).is_none() && is_member, "does not complete a handshake that was answered")?;
    }
    let Input::Timer(Timer::HandshakeExpires(id)) = *s.input else { return Ok(()) };
    let Some(peer) = s.old.peer(&id).filter(|p| !p.no_address()) else { return Ok(()) };
    let rules = s.rules();
    if peer.in_handshake() {
        need(
            s.new.expired_handshakes.is_superset(&s.old.expired_handshakes),
            "forgets whom it has tried to meet",
        )?;
        return need(s.new.peer(&id).is_none(), "keeps a handshake that has expired");
    }
    let invites = match rules.one_sided_peers_get_meet {
        true => !peer.flags.any(DOWN),
        false => rules.reset_nodes_rejoin || rules.expired_handshakes_resume,
    };
    let has_invited = s.sends(id, &|it| it.is_heartbeat(Heartbeat::Meet) || it.is_heartbeat(Heartbeat::Ping));
    need(invites == has_invited, "does not invite a peer as its rules say")
}

/// Returns whether a stranger invites a node that has tried to meet it, or that is empty after a reset.
fn is_welcome_invitation(s: &Observed<'_>, Packet { header, gossip, .. }: &Packet<'_>) -> bool {
    let has_tried = s.old.expired_handshakes.iter().any(|(ip, _)| *ip == header.address.ip);
    let is_empty = s.old.peers().len() == 1
        && s.old.former_owners.is_empty()
        && s.old.myself().slot_count == 0
        && s.keys.total_keys() == 0;
    let is_from_voter = header.master.is_none() && !header.slots.is_empty();
    matches!(gossip, [entry] if entry.node == s.me() && entry.flags == Flags::MEET)
        && !s.old.blacklist.contains(&header.sender)
        && (has_tried || s.rules().reset_nodes_rejoin && is_empty && is_from_voter)
}

pub(super) fn leaving(s: &Observed<'_>) -> Kept {
    if matches!(s.accepted(), Some(Command::Reset { .. })) {
        return Ok(());
    }
    // An extension names a forgotten node in an entry with the flag `handshake` and without a role.
    let is_ban = |it: &&GossipEntry| {
        it.flags.any(Flags::HANDSHAKE) && !it.flags.any(Flags::MASTER.with(Flags::REPLICA))
    };
    let gossip = s.heard().filter(|_| s.rules().forget_spreads).map_or(&[][..], |(it, _)| it.gossip);
    for peer in others(s.old) {
        let is_told = gossip.iter().filter(is_ban).any(|it| it.node == peer.id)
            && s.new.myself().master != Some(peer.id);
        let is_ordered = s.accepted() == Some(&Command::Forget(Ok(peer.id)));
        if other(s.new, peer.id).is_some() {
            need(!(is_ordered || is_told && s.beat().is_some()), "keeps a node that it has to forget")?;
        } else {
            need(is_ordered || is_told, "forgets a node without a FORGET")?;
            need(s.new.blacklist.contains(&peer.id), "forgets a node, and does not ban it")?;
        }
    }
    let lasts = |id: &NodeId| s.new.blacklist.contains(id) != s.fires(Timer::BlacklistExpires(*id));
    need(s.old.blacklist.iter().all(lasts), "does not end a ban exactly when it expires")
}
