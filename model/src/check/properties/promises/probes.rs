//! The inputs with which S43 probes a node: the CLUSTER commands with each slot and peer, and messages that
//! differ in one way from what the node knows. The steps are judged, and the search does not go on from them.

use super::observed::{DOWN, master, others, slots};
use super::{Kept, need};
use crate::compact::Gather;
use crate::config::{Config, NoKeys};
use crate::effect::{Effect, Effects};
use crate::input::{Dice, Input, Link, Receipt, Timer};
use crate::message::{Body, GossipEntry, Header, Heartbeat, Message};
use crate::protocol::election::Validity;
use crate::protocol::extensions::Extensions;
use crate::state::{NodeState, Peer};
use crate::types::address::{Address, Flags};
use crate::types::id::{Epoch, NodeId};
use crate::types::shard_id::ShardId;
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::command::{Command, Failover, SetSlot, SlotList};
use crate::vocabulary::own_slots::OwnSlots;

/// No node of a world has this address.
const ELSEWHERE: &str = "10.0.0.8";

/// An input, and its words for a counterexample.
pub(crate) type Probe = (&'static str, Input);

/// Returns the probes for a node. No node of the world has the name `stranger`.
pub(crate) fn all(state: &NodeState, stranger: NodeId) -> Vec<Probe> {
    let mut all = Vec::from_iter(
        commands(state, stranger)
            .into_iter()
            .map(|command| ("the command", Input::Command { command, dice: Dice::Least })),
    );
    for sharded in [false, true] {
        all.push(("a published message", Input::Publish { sharded, channel: [].into(), message: [].into() }));
        all.push(("news of its data", Input::Replicated { offset: 1, outdated: sharded }));
    }
    all.extend(
        state.election.repeats.then_some(("the time to ask again", Input::Timer(Timer::AskForVotesAgain))),
    );
    for (roll, peer) in (0..).zip(others(state)) {
        all.push(("the time for a PING", Input::HeartbeatDue { to: peer.id, dice: Dice::Roll(roll) }));
        all.push(("an overdue PONG", Input::Timer(Timer::PongOverdue(peer.id))));
        all.push(("a peer that does not connect", Input::Timer(Timer::HandshakeExpires(peer.id))));
        if !peer.no_address() {
            Sender::new(state, peer).add_messages(stranger, &mut all);
        }
    }
    let unknown = unknown(state, stranger);
    let sender = Sender::new(state, &unknown);
    let invitation = entry(state.myself(), Flags::MEET);
    let introduction = entry(&unknown, Flags::MASTER);
    all.push(("a stranger's MEET", sender.sends(heartbeat(Heartbeat::Meet, vec![introduction]), |_| {})));
    let echo = Sender::new(state, state.myself())
        .sends(heartbeat(Heartbeat::Ping, Vec::new()), |it| it.master = None);
    all.push(("an old PING of its own", echo));
    for placeholder in state.peers().iter().filter(|p| p.in_handshake()) {
        all.push(("the end of a handshake", Input::Timer(Timer::HandshakeExpires(placeholder.id))));
        all.push(("a new connection", Input::LinkUp { peer: placeholder.id, dice: Dice::Least }));
        let answers = others(state).map(|p| {
            Sender::new(state, &Peer::new(p.id, unknown.address.clone(), p.flags, state.slot_count()))
                .answers(placeholder.id, false)
        });
        all.extend(answers.map(|it| ("the answer to a handshake", it)));
    }
    all.push(("a stranger's invitation", sender.sends(heartbeat(Heartbeat::Ping, vec![invitation]), |_| {})));
    all.extend(others(state).map(|p| ("a stranger's FAIL", sender.sends(Body::Fail(p.id), |_| {}))));
    all.extend(master(state).map(|master| ("a report of its master", report(state, master))));
    all
}

/// Returns settings without an address of the node, and the probes that need them.
pub(crate) fn with_other_settings(
    state: &NodeState,
    config: &Config,
    stranger: NodeId,
) -> (Config, [Probe; 2]) {
    let announce = Address { ip: "".into(), port: 1, ..config.announce.clone() };
    let config =
        Config { announce, hostname: Some("renamed".into()), replica_no_failover: true, ..config.clone() };
    let meet =
        Sender::new(state, others(state).find(|p| !p.no_address()).unwrap_or(&unknown(state, stranger)))
            .sends(heartbeat(Heartbeat::Meet, Vec::new()), |_| {});
    (config, [("new settings", Input::Reconfigured), ("a MEET at another address", meet)])
}

/// Judges that chance lets the gossip of a node name each healthy peer. A world assumes that it does.
pub(crate) fn gossip_names_all(state: &NodeState, config: &Config) -> Kept {
    const ROLLS: u128 = 64;
    let mut unnamed =
        Vec::from_iter(others(state).filter(|p| !p.flags.any(DOWN.with(Flags::NOADDR))).map(|p| p.id));
    let (Some(to), mut node) = (unnamed.pop(), state.clone()) else { return Ok(()) };
    let names_last = |roll| {
        let mut effects = Effects::new();
        node.step(config, Input::HeartbeatDue { to, dice: Dice::Roll(roll) }, &NoKeys, &mut effects);
        for effect in &effects.0 {
            if let Effect::Send { message, .. } = effect
                && let Body::Heartbeat { gossip, .. } = &message.body
            {
                unnamed.retain(|id| gossip.iter().all(|it| it.node != *id || it.flags.any(Flags::HANDSHAKE)));
            }
        }
        unnamed.is_empty()
    };
    need((0..ROLLS).any(names_last), "never names a healthy peer in its gossip")
}

/// Judges the age at which a replica's data is too old for an election. A world knows only fresh and outdated data.
pub(crate) fn data_ages_in_time() -> Kept {
    let defaults = Validity { factor: 10, node_timeout_ms: 15_000, ping_period_ms: 10_000 };
    // One node timeout passes until the failure is noticed.
    let limit_ms = 15_000 + 10 * 15_000 + 10_000;
    need(
        !defaults.is_outdated(limit_ms) && defaults.is_outdated(limit_ms + 1),
        "misjudges when its data is too old",
    )
}

fn commands(state: &NodeState, stranger: NodeId) -> Vec<Command> {
    let nodes = Vec::from_iter(others(state).map(|p| p.id).chain([state.me(), stranger]));
    let mut all =
        vec![Command::FlushSlots, Command::BumpEpoch, Command::SaveConfig, Command::SetConfigEpoch(9)];
    all.extend([Command::ReplicateNoOne, Command::Replicate(Err("nobody".into()))]);
    all.extend([Failover::Force, Failover::Takeover].map(Command::Failover));
    all.push(Command::Meet { ip: ELSEWHERE.into(), port: 7000, cport: 17_000 });
    for yes in [false, true] {
        all.extend([Command::Reset { hard: yes }, Command::Failover(Failover::Agreed { connected: yes })]);
    }
    let mut actions = vec![SetSlot::Stable];
    for &node in &nodes {
        all.extend([Command::Forget(Ok(node)), Command::Replicate(Ok(node))]);
        actions.extend([SetSlot::Migrating(Ok(node)), SetSlot::Importing(Ok(node)), SetSlot::Node(Ok(node))]);
    }
    // A replica refuses all of them for the same reason.
    actions.truncate(if state.myself().is_master() { actions.len() } else { 1 });
    let (first, beyond) = (Slot::new(0), Slot::new(state.slot_count()));
    for named in slots(state).map(|slot| vec![slot]).chain([vec![first, first], vec![first, beyond]]) {
        let list = SlotList { slots: named.clone(), then: None };
        all.extend([Command::AddSlots(list.clone()), Command::DelSlots(list)]);
        let tried = actions.iter().take(if named.len() == 1 { actions.len() } else { 4 });
        all.extend(tried.map(|action| Command::SetSlot { slots: named.clone(), action: action.clone() }));
    }
    all
}

fn unknown(state: &NodeState, id: NodeId) -> Peer {
    let address = Address { ip: ELSEWHERE.into(), ..state.myself().address.clone() };
    let mut peer = Peer::new(id, address, Flags::MASTER, state.slot_count());
    peer.slots.insert(Slot::new(0));
    peer
}

fn entry(peer: &Peer, flags: Flags) -> GossipEntry {
    GossipEntry { node: peer.id, address: peer.address.clone(), flags, ping_sent: 0, pong_received: 1 }
}

pub(super) fn heartbeat(kind: Heartbeat, gossip: Vec<GossipEntry>) -> Body {
    Body::Heartbeat { kind, gossip, hostname: None }
}

/// Returns a report in which a master has a new epoch, two open slots, and no faith in any offset.
fn report(state: &NodeState, master: &Peer) -> Input {
    let partner = others(state).find(|p| p.is_master() && p.id != master.id).map(|p| p.id);
    Input::MasterSlots(Box::new(OwnSlots {
        node: master.id,
        config_epoch: Epoch(state.current_epoch().0.saturating_add(1)),
        slots: master.slots.clone(),
        migrating: master.slots.iter().zip(partner).into_map(),
        importing: slots(state).filter(|slot| !master.slots.contains(*slot)).zip(partner).into_map(),
        false_offsets: others(state).map(|p| (p.id, 1)).into_map(),
    }))
}

/// A peer that is as the probed node has recorded it.
pub(super) struct Sender<'a> {
    state: &'a NodeState,
    header: Header,
}

impl<'a> Sender<'a> {
    pub(super) fn new(state: &'a NodeState, peer: &Peer) -> Self {
        let claimer = peer.master.and_then(|id| state.peer(&id)).unwrap_or(peer);
        let header = Header {
            sender: peer.id,
            current_epoch: state.current_epoch(),
            config_epoch: claimer.config_epoch,
            offset: 0,
            slots: claimer.slots.clone(),
            master: peer.master,
            address: peer.address.clone(),
            flags: if peer.master.is_some() { Flags::REPLICA } else { Flags::MASTER },
            state_ok: true,
            paused: false,
            force_ack: false,
        };
        Self { state, header }
    }

    pub(super) fn sends(&self, body: Body, change: impl FnOnce(&mut Header)) -> Input {
        let mut header = self.header.clone();
        change(&mut header);
        received(Message { header, body })
    }

    /// Returns a PONG on the connection that the probed node has opened to `to`.
    fn answers(&self, to: NodeId, fail_expired: bool) -> Input {
        let message =
            Box::new(Message { header: self.header.clone(), body: heartbeat(Heartbeat::Pong, Vec::new()) });
        Input::Receive {
            link: Link::Outbound(to),
            message,
            receipt: Receipt { fail_expired, ..Receipt::default() },
            dice: Dice::Least,
        }
    }

    fn add_messages(&self, stranger: NodeId, all: &mut Vec<Probe>) {
        let (state, sender) = (self.state, self.header.sender);
        let next = Epoch(state.current_epoch().0.saturating_add(1));
        let ping = || heartbeat(Heartbeat::Ping, Vec::new());
        let renamed =
            Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: Some("renamed".into()) };
        let publish = Body::Publish { sharded: false, channel: [].into(), message: [].into() };
        let claims = |epoch: Epoch, slots: &SlotSet| {
            self.sends(ping(), |it| {
                (it.master, it.flags, it.slots) = (None, Flags::MASTER, slots.clone());
                (it.config_epoch, it.current_epoch) = (epoch, it.current_epoch.max(epoch));
            })
        };
        let shard = Some(ShardId::first(stranger, stranger));
        let forgotten = others(state).map(|p| p.id).filter(|id| *id != sender).take(1).collect();
        let extended = heartbeat(Heartbeat::Ping, Extensions { shard, forgotten }.entries().collect());
        let none = SlotSet::new(state.slot_count());
        for slot in slots(state) {
            let mut more =
                if self.header.master.is_some() { none.clone() } else { self.header.slots.clone() };
            if more.insert(slot) {
                all.push(("a claim to one more slot", claims(next, &more)));
            }
        }
        let newcomer = entry(&unknown(state, stranger), Flags::MASTER);
        all.extend([
            (
                "a PING with new settings",
                self.sends(renamed, |it| {
                    it.flags = it.flags.with(Flags::NOFAILOVER).with(Flags::MASTER_FAILED)
                }),
            ),
            ("a PING from a new address", self.sends(ping(), |it| it.address.ip = ELSEWHERE.into())),
            ("a PING with a greater offset", self.sends(ping(), |it| it.offset = state.myself().offset + 1)),
            ("gossip about a new node", self.sends(heartbeat(Heartbeat::Ping, vec![newcomer]), |_| {})),
            ("a claim to no slot", claims(next, &none)),
            ("a claim with the current epoch", claims(state.current_epoch(), &self.header.slots)),
            ("a PING without slots", self.sends(ping(), |it| it.slots = none.clone())),
            ("a PING with a ban and a new shard id", self.sends(extended, |_| {})),
            (
                "a PING with the news of a failover",
                self.sends(ping(), |it| {
                    (it.master, it.flags) = (None, Flags::MASTER.with(Flags::REPLACED_SLOTLESS))
                }),
            ),
            ("a PONG", self.answers(sender, false)),
            ("a late PONG", self.answers(sender, true)),
            ("a published message", self.sends(publish, |_| {})),
            ("an MFSTART", self.sends(Body::ManualFailoverStart, |_| {})),
        ]);
        for epoch in [Epoch(state.current_epoch().0.saturating_sub(1)), state.current_epoch(), next] {
            all.push(("a vote", self.sends(Body::AuthAck, |it| it.current_epoch = epoch)));
            all.push(("a request for a vote", self.sends(Body::AuthRequest, |it| it.current_epoch = epoch)));
        }
        for config_epoch in [Epoch::ZERO, self.header.config_epoch] {
            let forced = |it: &mut Header| {
                (it.current_epoch, it.config_epoch, it.force_ack) = (next, config_epoch, true)
            };
            all.push(("a forced request for a vote", self.sends(Body::AuthRequest, forced)));
        }
        for third in others(state).chain([state.myself()]).filter(|p| p.id != sender) {
            let moved =
                GossipEntry { address: unknown(state, stranger).address, ..entry(third, Flags::MASTER) };
            let slots = third.master.and_then(|id| state.peer(&id)).unwrap_or(third).slots.clone();
            let follows = |it: &mut Header| (it.master, it.flags) = (Some(third.id), Flags::REPLICA);
            all.extend([
                ("a FAIL", self.sends(Body::Fail(third.id), |_| {})),
                (
                    "a failure report",
                    self.sends(heartbeat(Heartbeat::Ping, vec![entry(third, Flags::PFAIL)]), |_| {}),
                ),
                ("gossip with a new address", self.sends(heartbeat(Heartbeat::Ping, vec![moved]), |_| {})),
                ("a PING with a new master", self.sends(ping(), follows)),
            ]);
            if third.id != state.me() || third.is_master() {
                all.push((
                    "an UPDATE",
                    self.sends(Body::Update { node: third.id, config_epoch: next, slots }, |_| {}),
                ));
            }
            for config_epoch in [third.config_epoch, next].into_iter().filter(|_| third.id != state.me()) {
                let update =
                    Body::Update { node: third.id, config_epoch, slots: state.myself().slots.clone() };
                all.push(("an UPDATE that takes its slots", self.sends(update, |_| {})));
            }
            if third.is_voting() {
                all.push(("a claim with an equal epoch", claims(third.config_epoch, &third.slots)));
                all.push(("a claim with a new epoch", claims(next, &third.slots)));
            }
        }
    }
}

fn received(message: Message) -> Input {
    let receipt = Receipt {
        from_ip: "10.0.0.9".into(),
        local_ip: "10.0.0.10".into(),
        pong_news: vec![true],
        ..Receipt::default()
    };
    Input::Receive { link: Link::Inbound(None), message: Box::new(message), receipt, dice: Dice::Least }
}
