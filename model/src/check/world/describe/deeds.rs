//! Describes a step by what it means for the nodes, with positions and names. This is enough to
//! make the same happen between real nodes.

use crate::check::environment::methods::*;
use crate::check::properties::Copy;
use crate::check::scenario::{FaultKind, Incident, ProcessCommand, ScriptStep, node_id};
use crate::check::world::cluster::copy;
use crate::check::world::events::faults::OVER;
use crate::check::world::events::held_replies::TimeLimit;
use crate::check::world::links::{is_reply, source, target};
use crate::check::world::shell::{In, Pick};
use crate::check::world::state::departed::CopyStep;
use crate::check::world::state::{Life, Op, Stage, TransferCell, WorldState};
use crate::check::world::store::messages::{Item, What};
use crate::check::world::{Move, Step, World};
use crate::input::Timer;
use crate::message::{Body, Message};
use crate::route::{RequestKind, Route};
use crate::state::Saved;

/// A message under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Letter {
    /// The node that sent it.
    pub from: usize,
    /// The node that is to receive it.
    pub to: usize,
    /// Whether it travels as an answer, on the connection that its receiver opened.
    pub reply: bool,
    /// Whether it is a heartbeat that was sent only because time has passed. Other messages follow
    /// from steps.
    pub is_routine: bool,
    /// The number of the message type, as on the wire.
    pub kind: u16,
    /// The node that a FAIL or an UPDATE is about.
    pub about: Option<usize>,
}

/// What happens in a step. Nodes and keys are positions in the scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are named like what they are")]
pub enum Deed {
    /// A heartbeat arrives that its sender sends now. `gossip` are the nodes that it names.
    Hears { from: usize, to: usize, reply: bool, gossip: Vec<usize> },
    /// A message arrives that was under way. With `stays`, an equal message follows.
    Receives { letter: Letter, gossip: Vec<usize>, stays: bool },
    /// Messages from one node to another are lost, except for the first `keep` of them.
    Loses { from: usize, to: usize, reply: bool, keep: usize },
    /// A node connects to one that it does not know yet.
    Connects { node: usize, to: usize },
    /// A timer runs out.
    Timer { node: usize, timer: Timer },
    /// A node suspects another.
    Suspects { node: usize, peer: usize },
    /// A replica has all data of a master that has stopped all writes.
    HasAllData { node: usize },
    /// An operator's command, in the words of the script, and the reason if the node refuses it.
    Command { at: usize, text: String, refused: Option<String> },
    /// The source of a MIGRATE sends a key, or refuses the command.
    Migrates { from: usize, to: usize, key: usize, replace: bool, is_refused: bool },
    /// The target of a MIGRATE executes the request. With `is_late`, the source has given up
    /// before.
    Restores { from: usize, to: usize, key: usize, is_late: bool },
    /// The source of a MIGRATE receives the answer.
    Answered { from: usize, to: usize, key: usize },
    /// The source of a MIGRATE receives no answer in time, or its connection breaks.
    BreaksOff { from: usize, to: usize, key: usize, timed_out: bool },
    /// A node serves a client that changes a key.
    Changes { at: usize, key: usize, writes: bool, asking: bool },
    /// A client wants to change a key. The node redirects it, or `to` is `None` and it gets no
    /// answer.
    SentOn { at: usize, key: usize, asking: bool, to: Option<usize> },
    /// A node crashes. With `for_good`, it never starts again.
    Crashes { node: usize, power: bool, for_good: bool },
    /// A node starts with this content of its `nodes.conf`.
    Starts { node: usize, saved: Box<Saved> },
    /// The disk of a node is full, or has room again.
    Disk { node: usize, full: bool },
    /// A node is paused, or resumes.
    Pause { node: usize, goes_on: bool },
    /// The connection that a node opened to another breaks.
    Breaks { from: usize, to: usize },
    /// The PING of one node to another is lost, or its PONG.
    LosesPing { from: usize, to: usize },
    /// A node that looks for `peer` receives a PONG of the node `there`.
    WrongName { node: usize, peer: usize, there: usize },
    /// A replica copies the data of its master.
    Copies { node: usize },
    /// A FAIL about a node arrives; the sender does not matter.
    ToldFail { node: usize, subject: usize },
    /// No node notices anything at this moment.
    Nothing,
}

pub(super) const NO_NEW_ADDRESS: &str = "a live replay cannot give a node a new address";

impl World {
    /// Returns what a step means for the nodes. In a world with an atomic migration, ask
    /// [`World::job_deed`] first.
    pub fn deed(&self, s: &WorldState, step: &Step) -> Deed {
        let n = usize::from;
        let transfer = |t: u8| s.transfers[n(t)];
        let ends = |t: TransferCell| (n(t.from), n(t.to), n(t.key));
        match step.what {
            Move::Heartbeat { from, to, reply, pick, .. } => {
                let header = self.contents.facts(s.nodes[n(from)].state).header;
                Deed::Hears { from: n(from), to: n(to), reply, gossip: self.gossip(header, pick) }
            }
            Move::Parked { link, stays, pick, .. } => match s.messages.first(link) {
                Some(item) => {
                    let gossip = match item.what {
                        What::Parked(header) | What::Pong(header) => self.gossip(header, pick),
                        _ => Vec::new(),
                    };
                    Deed::Receives { letter: self.letter(*item), gossip, stays }
                }
                None => Deed::Nothing,
            },
            Move::Message { link, stays } => s.messages.first(link).map_or(Deed::Nothing, |item| {
                Deed::Receives { letter: self.letter(*item), gossip: Vec::new(), stays }
            }),
            Move::Lose { link, keep } => {
                Deed::Loses { from: source(link), to: target(link), reply: is_reply(link), keep: n(keep) }
            }
            Move::LinkUp { node, placeholder } => {
                let handshakes = &self.contents.facts(s.nodes[n(node)].state).handshakes;
                let to = handshakes.iter().find(|(number, _)| *number == placeholder);
                to.map_or(Deed::Nothing, |(_, to)| Deed::Connects { node: n(node), to: n(*to) })
            }
            Move::Timer { node, timer } => {
                let timers = &self.contents.facts(s.nodes[n(node)].state).timers;
                Deed::Timer { node: n(node), timer: timers[n(timer)] }
            }
            Move::Invite { node, peer } => {
                Deed::Timer { node: n(node), timer: Timer::HandshakeExpires(node_id(n(peer))) }
            }
            Move::Pfail { node, peer } => Deed::Suspects { node: n(node), peer: n(peer) },
            Move::HasAllData { node } => Deed::HasAllData { node: n(node) },
            Move::Command { operator } => self.command(s, operator),
            Move::Migrate { operator, key } => {
                let script = &self.scripts[n(operator)].lines;
                match (&script[n(s.operators[n(operator)].at)], key) {
                    (Some(ScriptStep::Move { from, to, replace, .. }), Some(key)) => {
                        let kind = RequestKind { write: true, migrate: true, ..RequestKind::default() };
                        let is_refused = self.route(s, *from, n(key), kind) != Route::Serve;
                        Deed::Migrates { from: *from, to: *to, key: n(key), replace: *replace, is_refused }
                    }
                    _ => Deed::Nothing,
                }
            }
            Move::Restore { transfer: t } => {
                let (from, to, key) = ends(transfer(t));
                Deed::Restores { from, to, key, is_late: transfer(t).stage == Stage::Orphaned }
            }
            Move::TimeLimit(TimeLimit::SetSlot { operator }) => match self.command(s, operator) {
                Deed::Command { at, text, .. } => {
                    Deed::Command { at, text, refused: Some("NOREPLICAS".into()) }
                }
                other => other,
            },
            Move::Answer { transfer: t } | Move::TimeLimit(TimeLimit::Import { transfer: t, .. }) => {
                let (from, to, key) = ends(transfer(t));
                Deed::Answered { from, to, key }
            }
            Move::BreaksOff { transfer: t, timed_out } => {
                let (from, to, key) = ends(transfer(t));
                Deed::BreaksOff { from, to, key, timed_out }
            }
            Move::Client { op, key, node, .. } => self.request(s, n(node), n(key), op, false),
            Move::FollowsRedirect { client, op } => self.request_again(s, client, op),
            Move::RedirectedAgain { client } => self.request_again(s, client, None),
            Move::Fault(incident) => deed_of_fault(incident).unwrap_or(Deed::Nothing),
            Move::Restart { node } => {
                let saved = Saved::clone(self.contents.saved.get(s.nodes[n(node)].saved));
                Deed::Starts { node: n(node), saved: Box::new(saved) }
            }
            Move::WrongName { node, peer, there } => {
                Deed::WrongName { node: n(node), peer: n(peer), there: n(there) }
            }
            Move::Resync { node } | Move::WrongResync { node, .. } | Move::Repeats { node, .. } => {
                Deed::Copies { node: n(node) }
            }
            Move::Fail { node, subject, .. } => Deed::ToldFail { node: n(node), subject: n(subject) },
            Move::Process { node, command, .. }
                if command.is(ProcessCommand::Stop) && !self.is_down(s, n(node)) =>
            {
                Deed::Crashes { node: n(node), power: false, for_good: false }
            }
            Move::SendHeader { .. }
            | Move::TimeLimit(TimeLimit::Departure { .. })
            | Move::Process { .. }
            | Move::Data { .. }
            | Move::Gate { .. }
            | Move::Job(_)
            | Move::BeforeSleep { .. }
            | Move::ReplicaJoins { .. }
            | Move::WaitIsOver { .. }
            | Move::Journal { .. }
            | Move::OldCopy { .. }
            | Move::OperatorDies { .. }
            | Move::OperatorReturns { .. }
            | Move::OperatorRecovers { .. }
            | Move::WriteBack { .. }
            | Move::LoseFail { .. } => Deed::Nothing,
        }
    }

    /// Returns why real nodes cannot be made to take a step, if no [`Deed`] describes it.
    pub fn cannot_replay(&self, step: &Step) -> Option<String> {
        // The nodes would exchange data by themselves in each step, also where the story has none of that.
        if self.shape.views {
            return Some(
                "a live replay cannot hold back the marks and ballots of `cluster-linearizable`".into(),
            );
        }
        if self.shape.streams {
            return Some(
                "a live replay cannot hold back the streams and files of a world with [streams]".into(),
            );
        }
        if matches!(step.what, Move::Parked { link, .. } if source(link) == target(link)) {
            return Some("a live replay cannot hold back a PING of a node to itself".into());
        }
        if self.contents.votes_leave_early.contains(&true) || self.contents.best_effort_saves.contains(&true)
        {
            return Some(
                "a live replay cannot bring about `votes_leave_early` or `best_effort_saves`".into(),
            );
        }
        if matches!(step.what, Move::Process { command: ProcessCommand::StartAtNewAddress, .. }) {
            return Some(NO_NEW_ADDRESS.into());
        }
        if matches!(step.what, Move::Journal { restores_at: Some(_), .. }) {
            return Some("a live replay cannot restore a key from a journal".into());
        }
        if matches!(step.what, Move::OldCopy { step: CopyStep::Deletes { .. }, .. }) {
            return Some("a live replay cannot delete an old copy".into());
        }
        let Move::Fault(incident) = step.what else { return None };
        let why = || format!("a live replay cannot bring about the fault `{}`", incident.kind.key());
        deed_of_fault(incident).is_none().then(why)
    }

    /// Returns the messages under way, in order on each connection.
    pub fn letters(&self, s: &WorldState) -> Vec<Letter> {
        s.messages.iter().map(|item| self.letter(*item)).collect()
    }

    /// Returns the letters that [are routine](Letter::is_routine), each with a number that is equal for
    /// heartbeats with equal contents.
    pub fn old_heartbeats(&self, s: &WorldState) -> Vec<(Letter, u32)> {
        let old = |item: &Item| match item.what {
            What::Parked(header) => Some((self.letter(*item), header)),
            _ => None,
        };
        s.messages.iter().filter_map(old).collect()
    }

    /// Returns whether a partition separates two nodes.
    pub fn separates(&self, s: &WorldState, a: usize, b: usize) -> bool {
        self.is_split(s, a, b)
    }

    /// Returns the copy of a key at each node.
    pub fn copies(&self, s: &WorldState, key: usize) -> Vec<Option<Copy>> {
        s.keys[key].memory[..self.shape.nodes].iter().map(|label| copy(*label)).collect()
    }

    /// Returns whether a key exists for clients: the last acknowledged change was a write.
    pub fn is_written(&self, s: &WorldState, key: usize) -> bool {
        s.keys[key].written
    }

    /// Returns whether a node is down, for a while or for good.
    pub fn is_down(&self, s: &WorldState, node: usize) -> bool {
        s.nodes[node].life.has_ended()
    }

    /// Returns the `nodes.conf` with which a node will be started, if it is down and not for good.
    pub fn next_start(&self, s: &WorldState, node: usize) -> Option<Saved> {
        let cell = s.nodes[node];
        matches!(cell.life, Life::Down | Life::Absent | Life::Stopped)
            .then(|| Saved::clone(self.contents.saved.get(cell.saved)))
    }

    /// Returns whether a node runs with a state that it could not save, because its disk is full.
    pub fn is_unsaved(&self, s: &WorldState, node: usize) -> bool {
        s.nodes[node].disk == crate::check::world::state::Disk::Behind
    }

    /// Returns whether a node replicates another one. Where S16 is violated, a master may do so.
    pub fn replicates(&self, s: &WorldState, node: usize) -> bool {
        let facts = self.contents.facts(s.nodes[node].state);
        facts.shell.differing.as_ref().map_or(facts.replica_of.is_some(), |shell| shell.master.is_some())
    }

    /// Returns whether a node asks for votes without a delay, as soon as it may stand for election.
    pub fn asks_at_once(&self, s: &WorldState, node: usize) -> bool {
        self.contents.facts(s.nodes[node].state).state.is_best_candidate(&self.contents.configs[node].rules)
    }

    /// Returns whether a node that runs has work left which a real one does in its next cron, without any
    /// input. The model does it with the next input. For example, FORGET has lowered the majority to the
    /// votes that a candidate has.
    pub fn has_work_left(&self, s: &WorldState, node: usize) -> bool {
        s.runs(node) && self.contents.step(s.actor(node), In::BeforeSleep).changes(s.nodes[node].state)
    }

    /// Returns whether a node is blocked, because it waits for the answer of a MIGRATE.
    pub fn is_blocked(&self, s: &WorldState, node: usize) -> bool {
        s.transfers.iter().any(|t| usize::from(t.from) == node && t.stage != Stage::Orphaned)
    }

    fn letter(&self, item: Item) -> Letter {
        let (from, to, reply) = (source(item.link), target(item.link), is_reply(item.link));
        let heartbeat = |kind: u16, is_routine| Letter { from, to, reply, is_routine, kind, about: None };
        match item.what {
            What::Parked(_) => heartbeat(u16::from(reply), true),
            What::Pong(_) => heartbeat(1, false),
            What::Message(id) | What::HandshakeRequest(id, _) | What::Answer(id, _) => {
                let message: &Message = self.contents.messages.get(id);
                let about = match &message.body {
                    Body::Fail(node) | Body::Update { node, .. } => self.position_of(node),
                    _ => None,
                };
                Letter { from, to, reply, is_routine: false, kind: message.type_number(), about }
            }
        }
    }

    fn position_of(&self, id: &crate::NodeId) -> Option<usize> {
        (0..self.shape.nodes).find(|&n| node_id(n) == *id)
    }

    /// Returns the nodes that a heartbeat names in its gossip.
    fn gossip(&self, header: u32, pick: Pick) -> Vec<usize> {
        let content = self.contents.headers.get(header);
        let picked = content.picks.iter().enumerate().filter(|(n, _)| self.contents.is_picked(pick, *n));
        picked.filter_map(|(_, entry)| self.position_of(&entry.node)).collect()
    }

    fn command(&self, s: &WorldState, operator: u8) -> Deed {
        let who = usize::from(operator);
        let Some(ScriptStep::Command { at, text, .. }) =
            &self.scripts[who].lines[usize::from(s.operators[who].at)]
        else {
            return Deed::Nothing;
        };
        let acted = self.acted(s, s, Move::Command { operator });
        let refused = acted.and_then(|acted| self.outcome(acted).refused.clone()).map(String::from);
        Deed::Command { at: *at, text: text.clone(), refused }
    }

    fn request(&self, s: &WorldState, at: usize, key: usize, op: Option<Op>, asking: bool) -> Deed {
        if let Some(op) = op {
            return Deed::Changes { at, key, writes: op == Op::Write, asking };
        }
        let kind = RequestKind { write: true, asking, ..RequestKind::default() };
        let to = match self.route(s, at, key, kind) {
            Route::Ask(_, to) | Route::Moved(_, to) => self.position_of(&to),
            _ => None,
        };
        Deed::SentOn { at, key, asking, to: to.filter(|_| s.runs(at)) }
    }

    fn request_again(&self, s: &WorldState, client: u8, op: Option<Op>) -> Deed {
        let Some(redirect) = s.redirects[usize::from(client)] else { return Deed::Nothing };
        self.request(s, redirect.to.into(), redirect.key.into(), op, !redirect.moved)
    }

    /// Returns whether a heartbeat that one node sends to another now would change anything there.
    /// It is sent on the sender's own connection.
    pub fn would_tell(&self, s: &WorldState, from: usize, to: usize) -> bool {
        let header = self.contents.facts(s.nodes[from].state).header;
        !self.contents.beats(s.actor(to), header, false, from).is_empty()
    }
}

/// Returns what the step of a fault means for the nodes, if a live replay can bring it about.
pub(super) fn deed_of_fault(Incident { kind, event, node, peer }: Incident) -> Option<Deed> {
    let (node, peer, is_over) = (usize::from(node), usize::from(peer), event == OVER);
    Some(match kind {
        FaultKind::Crash | FaultKind::Power | FaultKind::Absence | FaultKind::Death => {
            Deed::Crashes { node, power: kind == FaultKind::Power, for_good: kind == FaultKind::Death }
        }
        FaultKind::FullDisk => Deed::Disk { node, full: !is_over },
        FaultKind::Pause => Deed::Pause { node, goes_on: is_over },
        FaultKind::LostPing if !is_over => Deed::LosesPing { from: node, to: peer },
        FaultKind::LostPing | FaultKind::Reset => Deed::Breaks { from: node, to: peer },
        // A replay delivers each message itself, so it needs no cut.
        FaultKind::CutOut | FaultKind::CutIn | FaultKind::LinkCut | FaultKind::Partition => Deed::Nothing,
        _ => return None,
    })
}
