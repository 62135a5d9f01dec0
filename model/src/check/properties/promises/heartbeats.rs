//! S23: a node sends the messages that it owes, and they say what it knows.

use super::observed::{DOWN, master, other, others};
use super::{Kept, Observed, need};
use crate::effect::{Effect, Stamp, To};
use crate::input::{Input, Link};
use crate::message::{Body, Heartbeat, Message};
use crate::types::address::Flags;
use crate::types::id::NodeId;

pub(super) fn answers(s: &Observed<'_>) -> Kept {
    let Some(packet) = s.packet() else { return Ok(()) };
    let is_asked = matches!(packet.kind, Some(Heartbeat::Ping | Heartbeat::Meet)) && !s.is_from_second_node();
    let pongs = s.sent().filter(|(to, it)| *to == To::SameLink && it.is_heartbeat(Heartbeat::Pong)).count();
    need(pongs == usize::from(is_asked), "does not answer exactly the PINGs and MEETs with one PONG")?;
    if s.old.peer(&packet.header.sender).is_none() && is_asked {
        let is_extended = s.rules().shard_ids && s.rules().extensions_reach_strangers;
        let mut answers = s.sent().filter(|(to, _)| *to == To::SameLink);
        need(
            answers.all(|(_, it)| (extensions(it) > 0) == is_extended),
            "sends a stranger the wrong extensions",
        )?;
    }
    let Some((_, sender)) = s.heard() else { return Ok(()) };
    let is_answer = packet.kind == Some(Heartbeat::Pong) && packet.link == Link::Outbound(sender.id);
    let stamp = Effect::Stamp { node: sender.id, stamp: Stamp::PongReceived };
    need(is_answer == s.effects.contains(&stamp), "does not end its wait exactly when its PING is answered")?;
    for (at, entry) in packet.gossip.iter().enumerate().filter(|_| s.beat().is_some()) {
        let Some(peer) = other(s.old, entry.node).and(other(s.new, entry.node)) else { continue };
        let is_news = packet.receipt.pong_news.get(at) == Some(&true) && !entry.flags.any(Flags::HANDSHAKE);
        let stamp = Effect::Stamp { node: peer.id, stamp: Stamp::PongAdopted(entry.pong_received) };
        need(
            s.effects.contains(&stamp) == (is_news && !entry.flags.any(DOWN) && peer.reports.is_empty()),
            "does not take a PONG time from gossip exactly if it is news of a node that nobody suspects",
        )?;
    }
    let delivers = s.effects.iter().any(|it| matches!(it, Effect::Deliver { .. }));
    need(delivers == matches!(packet.body, Body::Publish { .. }), "does not deliver a published message")
}

pub(super) fn sends(s: &Observed<'_>) -> Kept {
    match *s.input {
        Input::HeartbeatDue { to, .. } => {
            let ping = s.sent().find(|(at, it)| *at == To::Outbound(to) && it.is_heartbeat(Heartbeat::Ping));
            let is_owed = other(s.old, to).is_some_and(|p| !p.no_address());
            need(ping.is_some() == is_owed, "does not ping exactly the peers that have an address")?;
            ping.map_or(Ok(()), |(_, ping)| is_true(s, ping, to))
        }
        Input::LinkUp { peer, .. } => {
            let Some((old, new)) = s.old.peer(&peer).zip(s.new.peer(&peer)) else { return Ok(()) };
            let meets = old.flags.any(Flags::MEET);
            need(
                !meets || !s.sends(peer, &|it| extensions(it) > 0),
                "sends extensions to a node that may not know them",
            )?;
            let kind = if meets { Heartbeat::Meet } else { Heartbeat::Ping };
            need(s.sends(peer, &|it| it.is_heartbeat(kind)), "begins a connection without its MEET or PING")?;
            need(
                new.flags.any(Flags::MEET) == (meets && !s.rules().meet_once),
                "repeats MEET against its rules",
            )
        }
        Input::Publish { sharded, .. } => others(s.old).try_for_each(|peer| {
            let shard = master(s.old).map_or(s.me(), |p| p.id);
            let is_owed = !sharded || peer.id == shard || peer.is_replica() && peer.master == Some(shard);
            let gets = s.sends(peer.id, &|it| matches!(it.body, Body::Publish { .. }));
            need(gets == is_owed, "sends a published message to the wrong nodes")
        }),
        _ => Ok(()),
    }
}

/// Counts the entries of a heartbeat that stand for extensions: two for a shard id, and one for each ban.
fn extensions(message: &Message) -> usize {
    let Body::Heartbeat { gossip, .. } = &message.body else { return 0 };
    gossip.iter().filter(|it| it.flags.any(Flags::HANDSHAKE)).count()
}

fn is_true(s: &Observed<'_>, message @ Message { header, body }: &Message, to: NodeId) -> Kept {
    let bans = if s.rules().forget_spreads { s.old.blacklist.len() } else { 0 };
    need(
        extensions(message) == 2 * usize::from(s.rules().shard_ids) + bans,
        "does not send its shard id and its bans",
    )?;
    let claimer = master(s.old).unwrap_or(s.old.myself());
    need(
        (header.sender, header.current_epoch) == (s.me(), s.old.current_epoch())
            && header.master == master(s.old).map(|p| p.id)
            && (header.config_epoch, &header.slots) == (claimer.config_epoch, &claimer.slots),
        "sends a header that differs from its role, epochs or slots",
    )?;
    let Body::Heartbeat { gossip, .. } = body else { return Ok(()) };
    for peer in s.old.peers() {
        let entries = Vec::from_iter(gossip.iter().filter(|it| it.node == peer.id && it.flags == peer.flags));
        let is_left_out = other(s.old, peer.id).is_none()
            || peer.no_address() && !(peer.flags.any(DOWN) && s.rules().peers_without_address_fail)
            || peer.id == to && !peer.is_pfail() && s.rules().gossip_excludes_receiver;
        need(
            entries.len() <= usize::from(!is_left_out),
            "names a node in its gossip that does not belong there",
        )?;
        need(
            is_left_out || !peer.is_pfail() || entries.len() == 1,
            "leaves a suspected node out of its gossip",
        )?;
    }
    Ok(())
}
