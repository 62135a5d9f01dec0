//! Says for each kind of step where it happens, and which messages arrive in it.

use super::in_flight::{InFlight, Queue};
use super::{Channel, Interaction, Participant, Transmission};
use crate::check::environment::methods::*;
use crate::check::explore::{PathStep, StepKind};
use crate::check::scenario::{FaultKind, Incident, ScriptStep};
use crate::check::world::describe::print::verb;
use crate::check::world::describe::views::tell_ack;
use crate::check::world::events::gate::GateStep;
use crate::check::world::events::held_replies::TimeLimit;
use crate::check::world::events::jobs::JobStep;
use crate::check::world::events::replication::FeedStep;
use crate::check::world::events::streams::DataStep;
use crate::check::world::links::source;
use crate::check::world::shell::In;
use crate::check::world::state::{Op, Stage};
use crate::check::world::store::messages::What;
use crate::check::world::{Move, World, WorldState};
use crate::route::RequestKind;

impl World {
    /// Describes a step, and takes the message that it delivers out of `in_flight`.
    pub(super) fn interaction(
        &self,
        s: &WorldState,
        step: &PathStep<Self>,
        in_flight: &mut InFlight,
    ) -> Interaction {
        let what = step.action.what;
        let acted = self.acted_in(s, &step.state, what);
        let between_nodes = self.delivered(s, what, in_flight).filter(|message| message.from != message.to);
        let mut interaction = between_nodes
            .map(Interaction::from)
            .or_else(|| self.command_and_reply(s, what))
            .unwrap_or_default();
        if interaction.at.is_none() {
            let actor = acted.first().map(|acted| Participant::Node(acted.actor.at));
            interaction.at = actor.or_else(|| self.place_without_input(s, what));
        }
        interaction.action = match what {
            Move::Restore { transfer } => {
                self.restore_error(s, s.transfers[usize::from(transfer)]).map(|why| format!("refused: {why}"))
            }
            Move::WrongName { .. }
            | Move::Fault(_)
            | Move::WrongResync { .. }
            | Move::Job(JobStep::Delivers { stalls: true, .. }) => Some(self.tell(s, what)),
            _ => interaction.messages.is_empty().then(|| self.tell(s, what)),
        };
        interaction.concerns_fault = step.kind == StepKind::Fault
            || matches!(what, Move::Fault(_) | Move::Restart { .. } | Move::OperatorReturns { .. });
        // A world may deliver an UPDATE within the step that sends it.
        for receiver in acted.iter().skip(1) {
            if let In::Message(id) = receiver.input {
                let label = self.tell_item(What::Message(id));
                let (from, to) = (acted[0].actor.at, receiver.actor.at);
                interaction.messages.push(Transmission::between_nodes(from, to, Channel::Bus, label));
            }
        }
        interaction
    }

    /// Returns the message that one node gets from another in a step.
    fn delivered(&self, s: &WorldState, what: Move, in_flight: &mut InFlight) -> Option<Transmission> {
        let at_once = |from: u8, to: u8, channel, label: &str| {
            Some(Transmission::between_nodes(from.into(), to.into(), channel, label))
        };
        let facts = |node: u8| self.contents.facts(s.nodes[usize::from(node)].state);
        match what {
            Move::Heartbeat { from, to, reply, pick, .. } => {
                let kind = if reply { "PONG" } else { "PING" };
                at_once(
                    from,
                    to,
                    Channel::Bus,
                    &format!("{kind}{}", self.tell_gossip(facts(from).header, pick)),
                )
            }
            Move::Parked { link, stays, pick, .. } => {
                let mut message = in_flight.deliver(Queue::Link(link), stays)?;
                if let What::Parked(header) | What::Pong(header) = s.messages.first(link)?.what {
                    message.label += &self.tell_gossip(header, pick);
                }
                Some(message)
            }
            Move::Message { link, stays } => in_flight.deliver(Queue::Link(link), stays),
            Move::Fail { node, subject, stays } => {
                in_flight.deliver(Queue::Fail { to: node, subject }, stays)
            }
            Move::WrongName { node, there, .. } => at_once(there, node, Channel::Bus, "PONG"),
            Move::Restore { transfer } | Move::Answer { transfer } => {
                in_flight.deliver(Queue::of_transfer(s.transfers[usize::from(transfer)]), false)
            }
            Move::Fault(Incident { kind: FaultKind::RefusedMigrate, peer, .. }) => {
                let transfer = s.transfers.iter().find(|it| it.from == peer && it.stage == Stage::Sent)?;
                in_flight.deliver(Queue::of_transfer(*transfer), false)
            }
            Move::Resync { node } => {
                at_once(facts(node).replica_of?, node, Channel::Data, "copy of all data")
            }
            Move::WrongResync { node, there: from }
            | Move::Data { node, step: DataStep::Copies(from) }
            | Move::Job(JobStep::Feed { replica: node, step: FeedStep::Syncs(from) }) => {
                at_once(from, node, Channel::Data, "full copy")
            }
            Move::Data { node, step: DataStep::BeginsDump(master) } => {
                at_once(node, master, Channel::Data, "PSYNC: needs a full copy")
            }
            Move::Data { node, step: DataStep::Continues(master) } => {
                at_once(node, master, Channel::Data, "PSYNC: continues its stream")
            }
            Move::Data { node, step: DataStep::DropsData } => {
                in_flight.deliver(Queue::Dump { replica: node.into() }, false)
            }
            Move::Data { node: replica, step: DataStep::Repeats }
            | Move::Job(JobStep::Feed { replica, step: FeedStep::Repeats }) => {
                in_flight.deliver(Queue::Stream { replica: replica.into() }, false)
            }
            Move::Job(JobStep::Delivers { connection, end, .. }) => {
                let connection = usize::from(connection);
                let open = &self.traffic(s).connections[connection];
                in_flight.deliver(
                    Queue::Job { job: open.job, to: open.ends[usize::from(end)].node, connection },
                    false,
                )
            }
            Move::Gate { node, step: GateStep::Hears(from) } => {
                let repeated = || {
                    at_once(from, node, Channel::Data, &tell_ack(self.next_ack(s, from.into(), node.into())?))
                };
                in_flight.deliver(Queue::Ack { from, to: node }, false).or_else(repeated)
            }
            Move::Job(JobStep::ArrivesLate(call)) => in_flight.deliver(Queue::Call(call), false),
            Move::Job(JobStep::Gets(call)) if self.traffic(s).late_call == Some(call) => {
                self.transmission_of_call(call)
            }
            Move::Job(JobStep::Gets(call)) => {
                in_flight.deliver(Queue::Call(call), false).or_else(|| self.transmission_of_call(call))
            }
            _ => None,
        }
    }

    /// Returns the command of a client or an operator. An operator's reply is shown only if it is an error.
    fn command_and_reply(&self, s: &WorldState, what: Move) -> Option<Interaction> {
        let write = RequestKind { write: true, ..RequestKind::default() };
        match what {
            Move::Command { operator } => {
                let ScriptStep::Command { at, input, text, .. } = self.script_step(s, operator)? else {
                    return None;
                };
                let family = ScriptStep::family(input);
                let refusal = self.acted(s, s, what).and_then(|acted| self.outcome(acted).refused.clone());
                let refusal = refusal.map(|why| format!("refused: {why}"));
                Some(command(self.lane_of_operator(operator), *at, format!("{family}{text}"), refusal))
            }
            Move::Migrate { operator, key: Some(key) } => {
                let ScriptStep::Move { from, to, .. } = self.script_step(s, operator)? else { return None };
                let route = self.route(s, *from, key.into(), RequestKind { migrate: true, ..write });
                let label = format!("MIGRATE {} to {}", self.key(key), self.name(*to as u8));
                Some(command(
                    self.lane_of_operator(operator),
                    *from,
                    label,
                    self.error(s, *from as u8, route),
                ))
            }
            Move::Journal { operator, restores_at: Some(node) } => {
                let key = self.key(s.operators[usize::from(operator)].journal?.key);
                let label = format!("RESTORE {key} from the journal, if it is missing");
                Some(command(self.lane_of_operator(operator), node.into(), label, None))
            }
            Move::Gate { node, step: GateStep::Answers(request) } => {
                let reply = self.held_request(s, node, request)?;
                let label = format!("reply {request}: {}", self.tell_value(reply.result));
                let (from, to) = (Participant::Node(node.into()), self.lane_of_client(reply.client));
                Some(Interaction::from(Transmission::new(from, to, Channel::Reply, label)))
            }
            Move::Client { client, op, key, node } => self.client_request(s, client, (node, key, write), op),
            Move::FollowsRedirect { client, .. } | Move::RedirectedAgain { client } => {
                let op = if let Move::FollowsRedirect { op, .. } = what { op } else { None };
                let redirect = s.redirects[usize::from(client)]?;
                let kind = RequestKind { asking: !redirect.moved, ..write };
                self.client_request(s, client, (redirect.to, redirect.key, kind), op)
            }
            _ => None,
        }
    }

    /// Returns a client's write and its reply. Without `op` the node does not execute the write.
    fn client_request(
        &self,
        s: &WorldState,
        client: u8,
        (node, key, kind): (u8, u8, RequestKind),
        op: Option<Op>,
    ) -> Option<Interaction> {
        let reply = match op {
            Some(_) => (!self.shape.views).then(|| "acknowledged".into()),
            None if s.runs(node.into()) => {
                Some(self.error(s, node, self.route(s, node.into(), key.into(), kind))?)
            }
            None => return None,
        };
        let asking = if kind.asking { "ASKING, " } else { "" };
        let label = format!("{asking}{} {}", op.map_or("write", verb), self.key(key));
        Some(command(self.lane_of_client(client), node.into(), label, reply))
    }

    /// Returns where a step happens in which no node handles an input.
    fn place_without_input(&self, s: &WorldState, what: Move) -> Option<Participant> {
        let node = match what {
            Move::WaitIsOver { operator }
            | Move::Journal { operator, .. }
            | Move::OldCopy { operator, .. }
            | Move::Migrate { operator, .. }
            | Move::OperatorDies { operator, .. }
            | Move::OperatorReturns { operator, .. }
            | Move::OperatorRecovers { operator, .. }
            | Move::TimeLimit(TimeLimit::SetSlot { operator } | TimeLimit::Departure { operator }) => {
                return Some(self.lane_of_operator(operator));
            }
            Move::Client { client, .. }
            | Move::FollowsRedirect { client, .. }
            | Move::RedirectedAgain { client } => {
                return Some(self.lane_of_client(client));
            }
            Move::Job(JobStep::IsHeldUp(call) | JobStep::IsLost(call)) => {
                return Some(self.transmission_of_call(call)?.from);
            }
            Move::SendHeader { link } | Move::Lose { link, .. } => source(link),
            Move::Answer { transfer }
            | Move::BreaksOff { transfer, .. }
            | Move::TimeLimit(TimeLimit::Import { transfer, .. }) => {
                s.transfers[usize::from(transfer)].from.into()
            }
            Move::Fault(incident) => incident.node.into(),
            Move::WriteBack { node }
            | Move::Process { node, .. }
            | Move::LoseFail { node, .. }
            | Move::Data { node, .. }
            | Move::Gate { node, .. }
            | Move::Job(JobStep::Feed { replica: node, .. }) => node.into(),
            Move::Job(JobStep::Breaks { connection }) => {
                self.traffic(s).connections[usize::from(connection)].ends[0].node
            }
            _ => return None,
        };
        Some(Participant::Node(node))
    }

    fn lane_of_operator(&self, operator: u8) -> Participant {
        Participant::Operator(self.operator(operator))
    }

    fn lane_of_client(&self, client: u8) -> Participant {
        Participant::Client(match &self.clients[..] {
            [_] => "client".into(),
            [first, others @ ..] if others.iter().all(|other| other == first) => "clients".into(),
            _ => format!("client {}", client + 1),
        })
    }
}

fn command(sender: Participant, node: usize, label: String, reply: Option<String>) -> Interaction {
    let node = Participant::Node(node);
    let mut interaction =
        Interaction::from(Transmission::new(sender.clone(), node.clone(), Channel::Command, label));
    interaction.messages.extend(reply.map(|reply| Transmission::new(node, sender, Channel::Reply, reply)));
    interaction
}
