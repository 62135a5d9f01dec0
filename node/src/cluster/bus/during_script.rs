//! Keeps the bus alive while a script occupies the thread, so that the node is not taken for dead.
//!
//! The node accepts connections, answers and sends heartbeats, votes, and notices silent peers. It
//! opens no connection and fires no timer until the script ends.
//!
//! **No message changes the data or the replication stream in the middle of a script.** Such a
//! message waits on its connection, together with those behind it. To the protocol this is a slow
//! connection. A call about a hand-over, a view or a split is dropped instead, because its sender repeats it.

use std::rc::Rc;

use slotproof_model::migration::JobEffect;
use slotproof_model::{Body, Effect, Effects, Input, views, wire};

use super::channel::Channel;
use super::tasks::{self as bus, Node};
use crate::cluster::handover::is_call;
use crate::cluster::{Cluster, Pacing};
use crate::engine::{Server, Shared};
use crate::net::{PortListener, accept_now};

/// How many connections are accepted on a socket in one turn.
const MOST_ACCEPTED: usize = 64;
/// How many times a connection is read, or a frame of it is handled, in one turn.
const MOST_STEPS: usize = 128;

/// What a message would do to a running script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Disturbance {
    None,
    /// It would stop writes, or add to the replication stream.
    Stream,
    /// It would delete keys, or make the node follow another master.
    Data,
}

impl Disturbance {
    fn of(effect: &Effect) -> Self {
        match effect {
            Effect::DropKeys(_) | Effect::FlushAll | Effect::Replicate(_) | Effect::JoinedShard => Self::Data,
            Effect::TellReplicas | Effect::StopWrites(_) => Self::Stream,
            Effect::Job(
                JobEffect::Call { .. } | JobEffect::View(views::Effect::Call(..) | views::Effect::Log(_)),
            ) => Self::None,
            // The keys of a job are those of other slots than the script's.
            Effect::Job(_) => Self::Stream,
            Effect::Persist { .. }
            | Effect::Send { .. }
            | Effect::Disconnect(_)
            | Effect::Refuse
            | Effect::TieInbound(_)
            | Effect::Rename { .. }
            | Effect::Removed(_)
            | Effect::Arm { .. }
            | Effect::Cancel(_)
            | Effect::Stamp { .. }
            | Effect::Log(_)
            | Effect::RoutesChanged
            | Effect::StateChanged { .. }
            | Effect::Deliver { .. }
            | Effect::Reply(_) => Self::None,
        }
    }
}

/// Serves all connections of the bus once. Returns false if a message waits that deletes data of
/// this node.
pub(crate) fn serve(
    shared: &Shared,
    node: &Node,
    listeners: &[Rc<PortListener>],
    server: &mut Server<'_>,
) -> bool {
    for listener in listeners {
        for _ in 0..MOST_ACCEPTED {
            let Ok((stream, Some(peer))) = accept_now(&**listener) else { break };
            bus::welcome(shared, node, server.control, stream, peer);
        }
    }
    let channels = node.borrow().links.open_channels();
    let mut worst = Disturbance::None;
    for (number, channel) in &channels {
        match read_frames(shared, node, server, *number, channel) {
            Some(waits) => worst = worst.max(waits),
            None => node.borrow_mut().links.close(*number),
        }
    }
    let mut cluster = node.borrow_mut();
    cluster.watch_peers(server, Pacing::DuringScript);
    for (number, channel) in &channels {
        if cluster.links.get(*number).is_some() && channel.write_now().is_err() {
            cluster.links.close(*number);
        }
    }
    worst != Disturbance::Data
}

/// Handles the frames of a connection up to one that has to wait, and returns why that one waits.
/// Returns `None` if the connection has to end.
fn read_frames(
    shared: &Shared,
    node: &Node,
    server: &mut Server<'_>,
    number: u64,
    channel: &Channel,
) -> Option<Disturbance> {
    for _ in 0..MOST_STEPS {
        node.borrow().links.get(number)?;
        let passes = node.borrow_mut().lets_pass(server.control, number, channel);
        channel.next_length().ok()?;
        if passes && channel.peek(is_call) == Some(true) {
            channel.take(|_| ());
            continue;
        }
        let disturbance = || channel.peek(|frame| node.borrow().disturbance(server, number, frame));
        match passes.then(disturbance).flatten() {
            Some(Disturbance::None) => {
                bus::handle_frame(shared, node, server, number, channel).then_some(())?
            }
            Some(waits) => return Some(waits),
            None => {
                let unread = channel.compact();
                node.borrow().links.may_hold(number, unread).then_some(())?;
                if !channel.read_now().ok()? {
                    break;
                }
            }
        }
    }
    Some(Disturbance::None)
}

impl Cluster {
    /// Tries a frame on a copy of the core, and returns what it would do to a running script.
    fn disturbance(&self, server: &Server<'_>, number: u64, frame: &[u8]) -> Disturbance {
        let Ok(message) = wire::decode(frame) else { return Disturbance::None };
        // The shell hands the writes so far to the replicas before the core sees this message.
        if matches!(message.body, Body::ManualFailoverStart) {
            return Disturbance::Stream;
        }
        let Some((link, receipt)) = self.receipt(number, &message) else { return Disturbance::None };
        let input = Input::Receive { link, message: Box::new(message), receipt, dice: self.roll() };
        let mut out = Effects::new();
        let mut core = self.core.clone();
        core.step(&self.config, input, &server.core_keys(), &mut out);
        out.0.iter().map(Disturbance::of).max().unwrap_or(Disturbance::None)
    }
}
