//! Follows the messages in flight along a run. A state does not record when a message was sent, so
//! each state is compared with the one before it.

use super::{Channel, Participant, SentAt, Transmission};
use crate::check::explore::PathStep;
use crate::check::world::events::jobs::JobStep;
use crate::check::world::events::replication::FeedStep;
use crate::check::world::links::{is_reply, source, target};
use crate::check::world::shell::position_of;
use crate::check::world::state::{Stage, TransferCell};
use crate::check::world::store::messages::{Item, What};
use crate::check::world::store::traffic::Given;
use crate::check::world::{Move, World, WorldState};
use crate::migration::JobName;

/// A place in which messages wait. They leave it in the order in which they came.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Queue {
    Link(u8),
    /// FAIL messages under the option `fail_bits`, which forgets their sender.
    Fail {
        to: u8,
        subject: u8,
    },
    Restore {
        from: u8,
        to: u8,
        key: u8,
        is_given_up: bool,
    },
    Answer {
        from: u8,
        to: u8,
        key: u8,
    },
    Job {
        job: JobName,
        to: usize,
        connection: usize,
    },
    Call(Given),
    Ack {
        from: u8,
        to: u8,
    },
    Stream {
        replica: usize,
    },
    Dump {
        replica: usize,
    },
}

impl Queue {
    pub(super) fn of_transfer(transfer: TransferCell) -> Self {
        let TransferCell { from, to, key, stage, .. } = transfer;
        match stage {
            Stage::Sent | Stage::Orphaned => {
                Self::Restore { from, to, key, is_given_up: stage != Stage::Sent }
            }
            Stage::Taken | Stage::Refused => Self::Answer { from, to, key },
        }
    }

    /// Returns the queue without what can change while a message waits in it.
    fn lasting(self) -> Self {
        match self {
            Self::Restore { from, to, key, .. } => Self::Restore { from, to, key, is_given_up: false },
            Self::Job { job, to, .. } => Self::Job { job, to, connection: 0 },
            other => other,
        }
    }
}

struct Waiting {
    queue: Queue,
    message: Transmission,
    is_stale_heartbeat: bool,
}

/// The messages that are in flight in one state, each with the step that sent it.
pub(super) struct InFlight(Vec<Waiting>);

impl InFlight {
    pub(super) fn at_start(world: &World, start: &WorldState) -> Self {
        let mut all = world.waiting(start);
        all.iter_mut().for_each(|waiting| waiting.message.sent = SentAt::Before(1));
        Self(all)
    }

    /// Takes the oldest message of a queue. With `stays`, a copy of it remains in flight.
    pub(super) fn deliver(&mut self, queue: Queue, stays: bool) -> Option<Transmission> {
        let oldest = self.0.iter().position(|waiting| waiting.queue == queue)?;
        Some(if stays { self.0[oldest].message.clone() } else { self.0.remove(oldest).message })
    }

    /// Goes on to the state after a step, and returns the messages that the step has lost.
    pub(super) fn advance(
        &mut self,
        world: &World,
        number: usize,
        step: &PathStep<World>,
        actor: Option<&Participant>,
    ) -> Vec<Transmission> {
        let what = step.action.what;
        let mut gone = std::mem::replace(&mut self.0, world.waiting(&step.state));
        for Waiting { queue, message, is_stale_heartbeat } in &mut self.0 {
            let is_same =
                |old: &Waiting| old.queue.lasting() == queue.lasting() && old.message.label == message.label;
            if let Some(old) = gone.iter().position(is_same) {
                *message = gone.remove(old).message;
                continue;
            }
            let was_sent_before = *is_stale_heartbeat && !matches!(what, Move::SendHeader { .. });
            message.sent = if was_sent_before { SentAt::Before(number) } else { SentAt::In(number) };
            // With `known_failures` a crash itself causes the FAILs, and then no node has sent them.
            if let (Queue::Fail { subject, .. }, Some(Participant::Node(sender))) = (*queue, actor)
                && *sender != usize::from(subject)
            {
                message.from = Participant::Node(*sender);
            }
        }
        // In other steps a reduction removes messages that would change nothing. They are not lost.
        gone.retain(|old| {
            loses_messages(what) && !old.is_stale_heartbeat && old.message.from != old.message.to
        });
        gone.into_iter().map(|old| Transmission { is_lost: true, ..old.message }).collect()
    }
}

fn loses_messages(what: Move) -> bool {
    matches!(
        what,
        Move::Fault(_)
            | Move::Process { .. }
            | Move::Lose { .. }
            | Move::LoseFail { .. }
            | Move::BreaksOff { .. }
            | Move::Job(
                JobStep::Breaks { .. }
                    | JobStep::HearsClose { .. }
                    | JobStep::IsLost(_)
                    | JobStep::Feed { step: FeedStep::Breaks, .. }
            )
    )
}

impl World {
    /// Returns all messages in flight, the older ones of a queue first. A message without a known
    /// sender comes from its receiver.
    fn waiting(&self, s: &WorldState) -> Vec<Waiting> {
        let mut all: Vec<Waiting> = s.messages.iter().map(|item| self.waiting_on_link(*item)).collect();
        let mut add = |queue, message| all.push(Waiting { queue, message, is_stale_heartbeat: false });
        let data = |from, to, label: &str| Transmission::between_nodes(from, to, Channel::Data, label);
        for (to, subject) in s.messages.fail_bits() {
            let label = format!("FAIL about {}", self.name(subject));
            add(
                Queue::Fail { to, subject },
                Transmission::between_nodes(to.into(), to.into(), Channel::Bus, label),
            );
        }
        let given_up = s.transfers.iter().filter(|transfer| transfer.stage == Stage::Orphaned);
        let awaited = s.transfers.iter().filter(|transfer| transfer.stage != Stage::Orphaned);
        for transfer in given_up.chain(awaited) {
            let (from, to) = (transfer.from.into(), transfer.to.into());
            let message = match transfer.stage {
                Stage::Sent | Stage::Orphaned => {
                    data(from, to, &format!("RESTORE-ASKING {}", self.key(transfer.key)))
                }
                Stage::Taken if transfer.unconfirmed => continue,
                Stage::Taken => data(to, from, "OK"),
                Stage::Refused => data(to, from, "error"),
            };
            add(Queue::of_transfer(*transfer), message);
        }
        let traffic = self.traffic(s);
        for (position, connection) in traffic.connections.iter().enumerate() {
            let [opener, acceptor] = &connection.ends;
            for (from, to) in [(opener, acceptor), (acceptor, opener)] {
                for item in &to.inbox {
                    let queue = Queue::Job { job: connection.job, to: to.node, connection: position };
                    add(queue, data(from.node, to.node, &self.tell_job_item(&item.described())));
                }
            }
        }
        for call in traffic.late_call.into_iter().chain(traffic.calls.iter().map(|(_, call)| *call)) {
            if let Some(message) = self.transmission_of_call(call) {
                add(Queue::Call(call), message);
            }
        }
        for (from, to, ack) in self.acks_under_way(s) {
            add(Queue::Ack { from, to }, data(from.into(), to.into(), &ack));
        }
        for (replica, feed) in traffic.feeds.iter().enumerate() {
            let Some(feed) = feed else { continue };
            if self.shape.streams
                && self.data(s, replica).dump.is_some()
                && !self.data(s, replica).is_loading()
            {
                add(Queue::Dump { replica }, data(feed.source, replica, "full copy"));
            }
            for entry in &feed.unread {
                add(
                    Queue::Stream { replica },
                    data(feed.source, replica, &self.tell_stream_entry(s, Some(entry))),
                );
            }
        }
        all
    }

    fn waiting_on_link(&self, item: Item) -> Waiting {
        let label = match item.what {
            What::Parked(id) => {
                let header = &self.contents.headers.get(id).header;
                let kind = if is_reply(item.link) { "PONG" } else { "PING" };
                format!("stale {kind} (epoch {}, slots {:?})", header.config_epoch, header.slots)
            }
            other => self.tell_item(other),
        };
        Waiting {
            queue: Queue::Link(item.link),
            message: Transmission::between_nodes(source(item.link), target(item.link), Channel::Bus, label),
            is_stale_heartbeat: matches!(item.what, What::Parked(_)),
        }
    }

    /// Returns the message of an input, if the input is a call.
    pub(super) fn transmission_of_call(&self, given: Given) -> Option<Transmission> {
        let input = self.contents.job_inputs.get(given.input()).input()?;
        let from = position_of(&input.caller()?)?.into();
        Some(Transmission::between_nodes(from, given.node.into(), Channel::Bus, self.call_in_words(input)?))
    }
}
