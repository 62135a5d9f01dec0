//! Finds the nodes that act in a step of a world, and their inputs. Properties of steps judge these, and
//! the words of a step describe them.

use super::events::jobs::JobStep;
use super::events::replication::FeedStep;
use super::events::streams::DataStep;
use super::links::{is_reply, target};
use super::shell::{In, Outcome, Taken};
use super::state::{Actor, FULL_DISK, WorldState};
use super::store::messages::What;
use super::{Move, World};
use crate::check::scenario::ScriptStep;

/// A step of one node.
#[derive(Clone, Copy)]
pub(crate) struct Acted {
    pub(crate) actor: Actor,
    pub(crate) input: In,
}

impl World {
    /// Returns the node that acts in a step, with its input.
    pub(crate) fn acted(&self, s: &WorldState, to: &WorldState, what: Move) -> Option<Acted> {
        let first = |l: u8| s.messages.first(l).map(|i| i.what);
        let (at, input) = match what {
            Move::Heartbeat { from, to, reply, pick, expired } => {
                let header = self.contents.header(s.nodes[usize::from(from)].state);
                (usize::from(to), In::Header { header, reply, pick, expired })
            }
            Move::Parked { link, pick, expired, .. } => {
                let Some(What::Parked(header) | What::Pong(header)) = first(link) else { return None };
                (target(link), In::Header { header, reply: is_reply(link), pick, expired })
            }
            Move::Message { link, .. } => match first(link)? {
                What::Message(id) => (target(link), In::Message(id)),
                What::HandshakeRequest(id, of) => (target(link), In::HandshakeRequest(id, of)),
                What::Answer(id, of) => (target(link), In::Answer(id, of)),
                What::Parked(_) | What::Pong(_) => return None,
            },
            Move::Fail { node, subject, .. } => (usize::from(node), In::Fail(subject)),
            Move::Timer { node, timer } => (usize::from(node), In::Timer(timer)),
            Move::Invite { node, peer } => (usize::from(node), In::Invite(peer)),
            Move::Pfail { node, peer } => (usize::from(node), In::Overdue(peer)),
            Move::WrongName { node, peer, there } => {
                let header = self.contents.header(s.nodes[usize::from(there)].state);
                (usize::from(node), In::WrongName(header, peer))
            }
            Move::LinkUp { node, placeholder } => (usize::from(node), In::LinkUp(placeholder)),
            Move::BeforeSleep { node } => (usize::from(node), In::BeforeSleep),
            Move::ReplicaJoins { master } => (usize::from(master), In::ReplicaJoined),
            Move::HasAllData { node } => (usize::from(node), In::HasAllData),
            Move::Resync { node } => {
                let master = self.contents.outline(s.nodes[usize::from(node)].state).replica_of?;
                (usize::from(node), self.full_sync(s, node.into()).or_else(|| self.told_of_slots(s, master))?)
            }
            Move::Repeats { node, operator } => (usize::from(node), self.repetition(s, operator.into())),
            Move::Command { operator } => {
                let who = usize::from(operator);
                let step = usize::from(s.operators[who].at);
                match self.scripts[who].lines.get(step)? {
                    Some(ScriptStep::Command { at, .. }) => {
                        (*at, In::Command(self.command_number(who, step)))
                    }
                    _ => return None,
                }
            }
            Move::Data { node, .. } => (usize::from(node), self.input_of_data_step(s, node.into(), what)?),
            Move::Job(step) => self.input_of_job_step(s, step)?,
            Move::Fault(incident) => self.input_of_fault(s, incident)?,
            Move::Restart { node } => (usize::from(node), In::Restart(s.nodes[usize::from(node)].saved)),
            _ => return None,
        };
        let mask = match what {
            // The node handles its input with the keys that it has just loaded.
            Move::Job(JobStep::Feed { step: FeedStep::Syncs(master), .. }) => s.key_mask(master.into()),
            Move::Data { step: DataStep::DropsData | DataStep::LoadsDump, .. } => to.key_mask(at),
            Move::Restart { .. } if self.shape.jobs && self.shape.streams || self.shape.views => {
                let actor =
                    Actor { state: self.starting_content(s, at), ..self.before_start(s, at).actor(at) };
                return Some(Acted { actor, input });
            }
            Move::Restart { .. } if self.shape.jobs => s.mask_on_disk(at),
            Move::Restart { .. } => to.key_mask(at) | self.before_start(s, at).key_mask(at) & !FULL_DISK,
            _ => s.key_mask(at),
        };
        Some(Acted { actor: Actor { mask, ..s.actor(at) }, input })
    }

    /// Returns the steps of nodes that a step of the world contains. The first is the one of
    /// [`Self::acted`]. The others are those of nodes that handled an UPDATE in the same step. No
    /// other node changes.
    pub(crate) fn acted_in(&self, from: &WorldState, to: &WorldState, what: Move) -> Vec<Acted> {
        let Some(first) = self.acted(from, to, what) else { return Vec::new() };
        let mut all = vec![first];
        let updates = self.updates(&self.outcome(first).sent);
        for (there, id) in updates.filter(|(there, _)| *there != first.actor.at) {
            let acted = Acted { actor: from.actor(there), input: In::Message(id) };
            let after = to.nodes[there].state;
            if acted.actor.state != after && self.outcome(acted).to == after {
                all.push(acted);
            }
        }
        all
    }

    /// Returns the outcome of a node's step.
    pub(crate) fn outcome(&self, acted: Acted) -> &Outcome {
        self.contents.step(acted.actor, acted.input)
    }

    pub(super) fn retake(&self, acted: Acted) -> Taken {
        self.contents.take(acted.actor, acted.input)
    }
}
