//! Describes the steps and the states of a linearizable world in words.

use super::facts::{Fact, Topic};
use super::print::verb;
use crate::check::environment::methods::*;
use crate::check::world::World;
use crate::check::world::events::gate::GateStep;
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::gates::{Held, Seen};
use crate::types::id::NodeId;
use crate::views::{Call, Confirmation, Input, Resignation, Stamp, Ticket, View, follows_loss};
use crate::vocabulary::ballot::ROUND;

impl World {
    /// Describes a step of a node's gate. `s` is the state before it.
    pub(crate) fn tell_gate_step(&self, s: &Rest, node: u8, step: GateStep) -> String {
        let name = self.name(node);
        match step {
            GateStep::Answers(request) => {
                let reply = self.held_request(s, node, request);
                format!("{name} answers {}", reply.map_or("?".into(), |it| self.tell_request(it)))
            }
            GateStep::Marks => format!("{name} writes a mark"),
            GateStep::Hears(from) => {
                let ack = self.next_ack(s, from.into(), node.into());
                format!("{name} hears {} from {}", ack.map_or("?".into(), tell_ack), self.name(from))
            }
        }
    }

    pub(crate) fn held_request(&self, s: &Rest, node: u8, request: u8) -> Option<&Held> {
        self.keeper(s, node.into()).held.iter().find(|it| it.request == request)
    }

    /// Names a request, like `request 2 (GET k)`.
    pub(crate) fn tell_request(&self, reply: &Held) -> String {
        format!("request {} ({} {})", reply.request, verb(reply.op), self.key(reply.key))
    }

    /// Names a value by the requests that have written it.
    pub(crate) fn tell_value(&self, seen: Seen) -> String {
        let requests = Vec::from_iter((1..Seen::BITS).filter(|n| seen >> n & 1 == 1).map(|n| n.to_string()));
        match (seen & 1 == 1, requests.len()) {
            (false, 0) => "no value".into(),
            (true, 0) => "the first value".into(),
            (_, count) => {
                format!("the value of request{} {}", if count > 1 { "s" } else { "" }, requests.join("+"))
            }
        }
    }

    /// Describes that a node gets an input of its views.
    pub(super) fn tell_view_input(&self, node: usize, input: &Input, is_late: bool) -> String {
        let what = match input {
            Input::Called(from, call) => {
                let late = if is_late { "the late call " } else { "" };
                format!("hears {late}{} from {}", self.tell_view_call(call), self.named(from))
            }
            Input::Stand(plan, _) => {
                let list = |word: &str, ids: &[NodeId]| {
                    (!ids.is_empty()).then(|| format!("{word} {}", self.joined_names(ids.iter().copied())))
                };
                let aims = [
                    list("drop", &plan.drops),
                    list("add", &plan.adds),
                    plan.is_last.then(|| "end the views".into()),
                ];
                let aims = Vec::from_iter(aims.into_iter().flatten()).join(" and to ");
                format!("leads a ballot{}{aims}", if aims.is_empty() { "" } else { " to " })
            }
            Input::CaughtUp(member, _) => format!("finds that {} has caught up", self.named(&member.node)),
            Input::Impatient => "stops waiting for the copies that its ballot was to add".into(),
            Input::Tend(_) => "asks for a first view, or repeats its calls".into(),
            Input::Named(_) => "names its copy".into(),
            Input::Boot(Some(0)) => "notes that its next start loses its copy".into(),
            Input::Boot(Some(_)) => "saves its boot id".into(),
            Input::Boot(None) => "removes its boot id".into(),
            Input::Reaches(_) => "tells how far its data goes".into(),
            Input::Resigns(Some(Resignation::Files)) => "resigns, because it cannot write its files".into(),
            Input::Resigns(Some(_)) => "asks for a view without itself".into(),
            Input::Resigns(None) => "takes its resignation back".into(),
            Input::Resets(true) => "asks for views in which it is no member and no voter".into(),
            Input::Resets(false) => "gives its RESET up".into(),
            Input::AsksForOwners(true) => "asks the other nodes before a TAKEOVER".into(),
            Input::AsksForOwners(false) => "gives its TAKEOVER up".into(),
            Input::Passed(Ticket::Terms(_)) => {
                "finds that the terms of its hand-over have passed the gate".into()
            }
            Input::Passed(Ticket::Outbid) => {
                "finds that it is still the master, and may take a greater epoch".into()
            }
            Input::Moves(Some(peer)) => format!("lets a move with {} wait for a last view", self.named(peer)),
            Input::KeepsFiles => "takes its old files on purpose".into(),
            Input::Moves(None) => "has no move that waits".into(),
            Input::AcceptsLoss(heir) => {
                format!("leads a ballot to go on with the data of {}", self.named(&heir.node))
            }
            Input::Auto
            | Input::ClearsLosses
            | Input::Wanted(_)
            | Input::Started(_)
            | Input::DumpArrives
            | Input::Loaded { .. } => {
                format!("gets {input:?}")
            }
        };
        format!("{} {what}", self.name(node as u8))
    }

    pub(crate) fn tell_view_call(&self, call: &Call) -> String {
        match call {
            Call::Status { status, .. } if status.resigns.is_some() => "a STATUS that resigns".into(),
            Call::Status { .. } => "STATUS".into(),
            Call::Chosen(view) => format!("CHOSEN ({})", self.tell_view(view)),
            Call::Prepare { ballot, .. } => format!("PREPARE ({})", tell_ballot(*ballot)),
            Call::Promise { ballot, accepted: None, .. } => format!("PROMISE ({})", tell_ballot(*ballot)),
            Call::Promise { ballot, accepted: Some((_, view)), .. } => {
                format!("PROMISE ({}, has voted: {})", tell_ballot(*ballot), self.tell_view(view))
            }
            Call::Accept { ballot, next, .. } => {
                format!("ACCEPT ({}: {})", tell_ballot(*ballot), self.tell_view(next))
            }
            Call::Accepted { ballot, .. } => format!("ACCEPTED ({})", tell_ballot(*ballot)),
            Call::Refused { ballot, .. } => format!("REFUSED ({})", tell_ballot(*ballot)),
            Call::Founds { .. } => "FOUNDS".into(),
            Call::Consents(_) => "CONSENTS".into(),
            Call::Withdrawn(_) => "WITHDRAWN".into(),
            Call::AskOwners(_) => "ASK-OWNERS".into(),
            Call::Owners { .. } => "OWNERS".into(),
            Call::AskReach => "ASK-REACH".into(),
            Call::Reach(report) if report.offer.is_some() => "an offer of data".into(),
            Call::Reach(_) => "REACH".into(),
            Call::Moves => "MOVES".into(),
            Call::Resets => "RESETS".into(),
        }
    }

    /// Names a view with its members, the master first. A TAKEOVER gives it a huge number.
    fn tell_view(&self, view: &View) -> String {
        let members = self.joined_names(view.members().map(|member| member.node));
        let last = if view.is_last { "last " } else { "" };
        format!("{last}{} of {members}", tell_number(view.stamp().number))
    }

    fn joined_names(&self, ids: impl Iterator<Item = NodeId>) -> String {
        Vec::from_iter(ids.map(|id| self.named(&id))).join("+")
    }

    /// Returns the facts about the view and the gate of a node.
    pub(super) fn view_facts_of(&self, s: &Rest, node: usize) -> Vec<Fact> {
        if !self.shape.views || s.nodes[node].life == Life::Dead {
            return Vec::new();
        }
        let (core, mut facts) = (self.core(s, node), Vec::new());
        let mut add = |topic, name: &str, value: String| facts.push(Fact { topic, name: name.into(), value });
        add(Topic::Whole, "knows", core.shard_view().map_or("no view".into(), |view| self.tell_view(view)));
        let copy = match core.name_of_copy() {
            0 => "unnamed".into(),
            name => name.to_string(),
        };
        add(Topic::Whole, "copy", copy);
        if core.is_member() {
            add(Topic::Condition, "", "a member".into());
        }
        for vote in core.votes().filter(|it| it.promised > 0) {
            let accepted = vote.accepted.map(|(_, view)| format!(", voted for {}", self.tell_view(view)));
            let value = format!("promised {}{}", tell_ballot(vote.promised), accepted.unwrap_or_default());
            add(Topic::Condition, &format!("after {}", self.tell_view(vote.view)), value);
        }
        if let Some(stop) = core.stop() {
            add(Topic::Condition, "stopped by", stop.name().into());
        }
        for reply in &self.keeper(s, node).held {
            add(Topic::Condition, "", format!("holding the reply to {}", self.tell_request(reply)));
        }
        facts
    }

    /// Returns the fact that says what clients have been told of a key.
    pub(super) fn answered_fact(&self, s: &Rest, key: usize) -> Option<Fact> {
        let value = self.shape.views.then(|| self.tell_value(self.gates(s).answered[key].0))?;
        Some(Fact { topic: Topic::Whole, name: "answered".into(), value })
    }

    /// Returns each confirmation on its way, with its sender and its receiver.
    pub(crate) fn acks_under_way(&self, s: &Rest) -> Vec<(u8, u8, String)> {
        let of_node = |to: usize| {
            self.keeper(s, to).acks.iter().map(move |(from, it)| (*from, to as u8, tell_ack(*it)))
        };
        (0..self.shape.nodes).flat_map(of_node).collect()
    }
}

pub(crate) fn tell_ack(confirmation: Confirmation) -> String {
    format!("ACK (offset {}, {})", confirmation.offset, tell_number(confirmation.view.number))
}

fn tell_number(number: u64) -> String {
    match u32::try_from(number) {
        Ok(number) => format!("view {number}"),
        Err(_) if follows_loss(Stamp { shard: 0, number }) => format!("view {} after a loss", number as u32),
        Err(_) => format!("view {} after a TAKEOVER", number as u32),
    }
}

/// Shows a ballot as its round and the position of its leader among the voters.
fn tell_ballot(ballot: u64) -> String {
    format!("ballot {}.{}", ballot / ROUND, ballot % ROUND)
}
