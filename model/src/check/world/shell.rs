//! The shell of a node in a world. It makes the inputs of the protocol core and executes its
//! effects, as `node/src/cluster` does for a real node.

pub(super) mod executed;
pub(super) mod jobs;
mod promises;

use std::sync::Arc;

use self::executed::{Executed, Version};
use self::jobs::{ForJobs, Stepping};
use super::state::{Actor, FULL_DISK};
use super::store::contents::{Contents, Facts};
use super::verdict::ballots::{Ballot, ballot};
use crate::check::properties::{
    NodeStep, s4_epoch_monotone, s5_applies, s9_no_stale_owner_serve, s15_promise_kept,
};
use crate::check::scenario::{MAX_NODES, address_of};
use crate::config::{Config, Keyspace};
use crate::effect::{Effect, Effects, Reply, Stamp, To};
use crate::input::{Dice, Input, Link, Receipt, Timer};
use crate::message::{Body, GossipEntry, Header, Heartbeat, Message};
use crate::migration::{JobEffect, JobInput, JobTimer, Notice};
use crate::protocol::command::Command;
use crate::protocol::extensions::Extensions;
use crate::protocol::invitation::is_invitation;
use crate::protocol::publish::LIGHT_HEADER;
use crate::state::NodeState;
use crate::types::address::{Address, Flags};
use crate::types::id::{Epoch, NODE_ID_LEN, NodeId};
use crate::types::slot::{Slot, SlotSet};

/// Returns the protocol name of the node at a position. Names have the order of the positions.
pub(crate) fn node_id(position: usize) -> NodeId {
    let mut name = [b'0'; NODE_ID_LEN];
    let mut rest = position;
    for digit in name.iter_mut().rev() {
        *digit += (rest % 10) as u8;
        rest /= 10;
    }
    NodeId::parse(&name).expect("forty digits")
}

/// Returns the placeholder with this number: the name that the core gives to a node in handshake.
fn placeholder(n: u8) -> NodeId {
    NodeId::parse(format!("{}{n:04}", "h".repeat(36)).as_bytes()).expect("letters and digits")
}

pub(crate) fn placeholder_number(id: &NodeId) -> Option<u8> {
    id.as_str().strip_prefix(&"h".repeat(36))?.parse().ok()
}

pub(crate) fn position_of(id: &NodeId) -> Option<u8> {
    id.as_str().parse().ok()
}

pub(crate) fn by_ip(address: &Address) -> Option<u8> {
    address.ip.strip_prefix("10.0.0.")?.parse::<u8>().ok().map(|n| n - 1)
}

/// What the shell of a node holds beyond what the node's state implies. Usually that is nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Shell {
    /// What the effects have set, if it violates S16.
    pub(crate) differing: Option<Arc<Executed>>,
    /// The sources of recent imports that ended more than one node timeout ago, as bits.
    pub(crate) old_imports: u8,
    /// Whether the node is a replica that gets open slots from its master, and has not synchronised
    /// with that master yet.
    pub(crate) awaits_full_sync: bool,
    /// Whether such a replica has only followed a failover in its shard, and can try a partial one.
    pub(crate) may_continue: bool,
    /// The position whose address a replica dials, if its table has another one for its master.
    pub(crate) dials: Option<u8>,
    /// The imports in the data files of a node that starts, in a world with streams.
    pub(crate) imports: Vec<Notice>,
}

/// The header and the gossip of a heartbeat, without the fields that no receiver reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct HeaderContent {
    pub(crate) header: Header,
    /// Gossip entries of which each heartbeat contains one or none.
    pub(crate) picks: Vec<GossipEntry>,
    /// Gossip entries that each heartbeat contains: those of PFAIL nodes.
    pub(crate) always: Vec<GossipEntry>,
    pub(crate) extensions: Extensions,
}

/// The nodes that the gossip of a heartbeat names: the position of one of [`HeaderContent::picks`],
/// or with `gossip_sets` a set of them as bits. An `Option` would make each step larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Pick(pub(crate) u8);

impl Pick {
    /// The heartbeat names none of them.
    pub(crate) const NONE: Self = Self(u8::MAX);

    fn is_none(self) -> bool {
        self == Self::NONE
    }
}

/// An input of a node, as a small key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum In {
    /// A heartbeat with this header.
    Header { header: u32, reply: bool, pick: Pick, expired: bool },
    /// FAIL or UPDATE.
    Message(u32),
    /// A FAIL about the node at this position; the sender does not matter.
    Fail(u8),
    /// The MEET or PING of a handshake, with the sender's placeholder.
    HandshakeRequest(u32, u8),
    /// The PONG on a placeholder's connection.
    Answer(u32, u8),
    /// A PONG with this header that another node sends on the connection to the node at this
    /// position.
    WrongName(u32, u8),
    /// The connection to a node in handshake has been opened.
    LinkUp(u8),
    /// A timer, by its position in [`Facts::timers`](super::store::contents::Facts::timers).
    Timer(u8),
    /// The PONG of the node at this position is overdue.
    Overdue(u8),
    /// The node at this position answers, and does not connect.
    Invite(u8),
    /// The command with this number.
    Command(u16),
    /// The command with this number, in the stream of the node's master.
    Repeats(u16),
    /// A full synchronisation with a master that has these slots.
    FullSync(u32),
    /// The node starts with this `nodes.conf`.
    Restart(u32),
    /// The work that the node does before its event loop sleeps.
    BeforeSleep,
    /// The node is a replica, and has all data of its master.
    HasAllData,
    /// The node's master has told it which slots it has.
    MasterSlots(u32),
    /// The stream of the node has this offset.
    Replicated { offset: u32, outdated: bool },
    /// A replica has begun to read the stream of the node.
    ReplicaJoined,
    /// A PING with this header, on a new connection from an address at which no node of the world is.
    SecondNode { header: u32, name_is_in_use: bool },
    /// The node is a replica, and has been without its master for too long.
    Outdated,
    /// It is time to send a PING to the node at this position. Of what the step sends, only messages
    /// beside that PING are queued.
    HeartbeatDue(u8),
    /// The input of jobs with this number.
    Job(u32),
}

/// The replication offset of a master that has stopped all writes, and of a replica that has all of
/// its data. Worlds without streams use no other offset but 0.
pub(crate) const ALL_DATA: u64 = 1;

impl In {
    /// Returns the input as one number, which is a key of the tables.
    pub(crate) fn packed(self) -> u64 {
        let (kind, id, of) = match self {
            Self::Header { header, reply, pick, expired } => {
                (0, header, u64::from(pick.0) | u64::from(reply) << 8 | u64::from(expired) << 9)
            }
            Self::Message(id) => (1, id, 0),
            Self::HandshakeRequest(id, of) => (2, id, of.into()),
            Self::Answer(id, of) => (3, id, of.into()),
            Self::LinkUp(of) => (4, 0, of.into()),
            Self::Timer(n) => (5, 0, n.into()),
            Self::Overdue(peer) => (6, 0, peer.into()),
            Self::Invite(peer) => (14, 0, peer.into()),
            Self::Command(n) => (7, 0, n.into()),
            Self::Repeats(n) => (60, 0, n.into()),
            Self::FullSync(id) => (61, id, 0),
            Self::Restart(saved) => (8, saved, 0),
            Self::BeforeSleep => (9, 0, 0),
            Self::WrongName(header, peer) => (10, header, peer.into()),
            Self::Fail(subject) => (11, 0, subject.into()),
            Self::HasAllData => (12, 0, 0),
            Self::MasterSlots(id) => (13, id, 0),
            Self::SecondNode { header, name_is_in_use } => (21, header, name_is_in_use.into()),
            Self::Outdated => (22, 0, 0),
            Self::HeartbeatDue(peer) => (23, 0, peer.into()),
            Self::Replicated { offset, outdated } => (30, offset, outdated.into()),
            Self::Job(id) => (70, id, 0),
            Self::ReplicaJoined => (31, 0, 0),
        };
        u64::from(id) << 32 | kind << 16 | of
    }

    /// Returns the number of the command, if this packed input is one.
    pub(crate) fn command_of(packed: u64) -> Option<u16> {
        let number = packed as u16;
        (packed == Self::Command(number).packed()).then_some(number)
    }
}

/// Properties that can be judged by one node's step alone, as bits of [`Outcome::wrong`].
pub(crate) const WRONG: [(&str, u8); 3] = [("S4", 1), ("S9", 4), ("S15", 8)];
/// The bit of [`Outcome::wrong`] for steps that S5 has to judge, with the states of all nodes.
pub(crate) const S5_APPLIES: u8 = 2;
/// The bit that says that S10 has to judge this step, because it deletes the keys of a slot. A step
/// that violates S20 has it too.
pub(crate) const S10_APPLIES: u8 = 16;
/// Properties of elections, as bits. Whether a step violates them depends on all votes so far.
pub(crate) const OF_ELECTIONS: [(&str, u8); 2] = [("S2", 32), ("S3", 64)];

/// The bit that says that S16 has to judge the state after this step.
pub(crate) const S16_APPLIES: u8 = 128;
/// A step that breaks a promise has that bit too.
pub(crate) const BREAKS_PROMISE: u8 = S16_APPLIES;

/// The result of a node's step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) to: u32,
    /// Whether the new content has an epoch that is greater than the world allows.
    pub(crate) epoch_beyond: bool,
    pub(crate) persist: Option<bool>,
    /// The state had to be saved, but the disk is full.
    pub(crate) unsaved: bool,
    /// The messages that the step sent, in order. PINGs and PONGs that come and go at any time are
    /// steps of their own, and not listed. A broadcast PONG is listed, because later messages
    /// cannot overtake it.
    pub(crate) sent: Vec<Sent>,
    /// The slots whose keys are deleted, as bits.
    pub(crate) drops: u64,
    pub(crate) flushes: bool,
    /// The nodes that left the table, or whose connection is closed, as bits.
    pub(crate) closed: u8,
    /// The reason, if the node refused a command.
    pub(crate) refused: Option<Box<str>>,
    /// The violated properties of [`WRONG`], and the bits of properties that have to judge the step.
    pub(crate) wrong: u8,
    pub(crate) broken: promises::Broken,
    /// What the step did in an election.
    pub(crate) ballot: Option<Ballot>,
    /// The node was a master, and is a replica.
    pub(crate) demotes: bool,
    /// Present if the node is told which node it follows from now on, if any.
    pub(crate) replicates: Option<Option<u8>>,
    /// The data of the node belongs to another shard than its new master.
    pub(crate) joins_shard: bool,
    pub(crate) tells_replicas: bool,
    /// The step violates S20.
    pub(crate) is_unrefined: bool,
    /// What the shell has to do for jobs, after all other effects.
    pub(crate) jobs: Vec<JobEffect>,
}

/// A step of a node with all details, which the properties of steps read.
pub(crate) struct Taken {
    pub(crate) before: Arc<NodeState>,
    /// `None` for a restart from disk.
    pub(crate) input: Option<Input>,
    pub(crate) after: NodeState,
    pub(crate) effects: Effects,
    unsaved: bool,
    pub(crate) unrefined: Option<String>,
    asked_by: Option<(u8, u8)>,
    /// The shell before it executes the effects.
    shell: Executed,
}

impl Taken {
    /// Returns the step in the form that the properties take.
    pub(crate) fn as_step<'a>(&'a self, name: &'a str, config: &'a Config) -> NodeStep<'a> {
        let Self { before, input, after, effects, .. } = self;
        NodeStep { name, config, before, input: input.as_ref(), after, effects }
    }
}

/// A message that a step sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sent {
    Message {
        to: u8,
        id: u32,
    },
    HandshakeRequest {
        to: u8,
        id: u32,
        placeholder: u8,
    },
    Answer {
        to: u8,
        id: u32,
        placeholder: u8,
    },
    /// A PONG that answers no PING. It travels on the sender's own connection.
    Pong {
        to: u8,
        header: u32,
    },
}

/// The keys of a node, as bits.
struct Mask<'a> {
    slots: &'a [u16],
    mask: u8,
}

impl Keyspace for Mask<'_> {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        let here = |k: usize| self.mask >> k & 1 == 1 && self.slots[k] == u16::from(slot);
        (0..self.slots.len()).filter(|&k| here(k)).count() as u64
    }

    fn total_keys(&self) -> u64 {
        self.mask.count_ones().into()
    }
}

impl Contents {
    /// Returns a content for which the import from this source is older than the node timeout.
    pub(crate) fn with_old_import(&self, id: u32, source: usize) -> u32 {
        let Facts { state, shell, .. } = self.facts(id);
        self.intern_with(
            NodeState::clone(state),
            Shell { old_imports: shell.old_imports | 1 << source, ..shell.clone() },
        )
    }

    /// Returns [`Receipt::import_is_old`] for a message. If a replica has replaced its master, an import
    /// from that master counts as one from the replica.
    fn import_is_old(&self, at: usize, state: u32, link: Link, message: &Message) -> bool {
        let facts = self.facts(state);
        let speaker = facts.state.speaker(link, &message.header.sender, &self.configs[at].rules);
        let claimer = message.tells_slots_of(speaker);
        let master = claimer.and_then(|id| facts.state.peer(&id)?.master);
        [claimer, master].iter().flatten().all(|id| facts.fresh_imports() & bit(id) == 0)
    }

    /// Returns whether a heartbeat's pick names the candidate at this position.
    pub(crate) fn is_picked(&self, pick: Pick, candidate: usize) -> bool {
        if self.gossip_sets {
            !pick.is_none() && pick.0 >> candidate & 1 == 1
        } else {
            usize::from(pick.0) == candidate
        }
    }

    /// Takes the step with the protocol core.
    pub(crate) fn take(&self, actor: Actor, key: In) -> Taken {
        self.take_input(actor, key, self.input(actor, key), &self.configs[actor.at])
    }

    fn take_input(&self, Actor { at, state, mask }: Actor, key: In, input: Input, config: &Config) -> Taken {
        let keys = Mask { slots: &self.key_slots, mask: mask & !FULL_DISK };
        let before = Arc::clone(&self.facts(state).state);
        let mut after = match key {
            In::Restart(saved) => {
                let mut started = self.saved.get(saved).load(config);
                started.outdated = self.starts_outdated[at] && started.myself().is_replica();
                started.own_rule = before.own_rule.as_ref().map(|own| own.restarted());
                started
            }
            _ => NodeState::clone(&before),
        };
        // Stored states are equal whatever their scratch says, so the step must not depend on it.
        after.scratch.routes_changed = false;
        after.scratch.has_no_offsets = !self.streams;
        let mut shell = match (key, &self.facts(state).shell.differing) {
            (In::Restart(_), _) => Executed::at_start(&after),
            (_, Some(differing)) => Executed::clone(differing),
            (_, None) => Executed::implied_by(&before),
        };
        shell.begin_step(&before, &input);
        let mut effects = Effects::new();
        let is_disk_full = mask & FULL_DISK != 0;
        let must_save = matches!(input, Input::Start | Input::Command { command: Command::SaveConfig, .. });
        let skips_save = is_disk_full && self.best_effort_saves[at] && !must_save;
        let mut step = Stepping {
            node: &mut after,
            config,
            configs: &self.configs,
            keys: &keys,
            effects: &mut effects,
            is_disk_full: is_disk_full && !skips_save,
            unsaved: false,
            unrefined: None,
        };
        if let In::Restart(_) = key {
            step.load_files(if self.streams {
                self.facts(state).shell.imports.clone()
            } else {
                before.job_notices()
            });
        }
        step.give(match key {
            In::Repeats(_) | In::FullSync(_) => Input::FromMaster(Box::new(input.clone())),
            _ => input.clone(),
        });
        if let In::Job(id) = key
            && let ForJobs::Stall(job) = *self.job_inputs.get(id)
        {
            step.give(Input::Job(JobInput::Timer { job, timer: JobTimer::Pause }));
        }
        if !self.streams {
            step.finish();
        }
        let Stepping { mut unsaved, unrefined, .. } = step;
        if skips_save {
            unsaved = effects.0.extract_if(.., |it| matches!(it, Effect::Persist { .. })).count() > 0;
        }
        let asked_by = match (&input, key) {
            (Input::Receive { message, .. }, In::HandshakeRequest(_, of)) => {
                position_of(&message.header.sender).map(|from| (from, of))
            }
            _ => None,
        };
        let input = (!matches!(key, In::Restart(_))).then_some(input);
        Taken { before, input, after, effects, unsaved, unrefined, asked_by, shell }
    }

    /// Executes the effects of a step. Also returns the shell, if it differs from what the new state implies.
    fn execute_all(&self, taken: &Taken, config: &Config) -> (Outcome, Option<Arc<Executed>>) {
        let step = taken.as_step("", config);
        let violated = [s4_epoch_monotone(&step), s9_no_stale_owner_serve(&step), s15_promise_kept(&step)];
        let to_judge = if s5_applies(&step) { S5_APPLIES } else { 0 };
        let mut outcome = Outcome {
            to: 0,
            epoch_beyond: false,
            persist: None,
            unsaved: taken.unsaved,
            sent: Vec::new(),
            drops: 0,
            flushes: false,
            closed: 0,
            replicates: None,
            joins_shard: false,
            tells_replicas: false,
            is_unrefined: taken.unrefined.is_some(),
            jobs: taken.effects.of_jobs().cloned().collect(),
            refused: None,
            wrong: WRONG
                .iter()
                .zip(&violated)
                .fold(to_judge, |w, ((_, bit), v)| if v.is_some() { w | bit } else { w }),
            broken: Vec::new(),
            ballot: ballot(taken),
            demotes: taken.before.is_master() && !taken.after.is_master(),
        };
        let mut shell = taken.shell.clone();
        for effect in &taken.effects.0 {
            self.execute(effect, taken, &mut shell, &mut outcome);
        }
        if outcome.is_unrefined {
            outcome.wrong |= S10_APPLIES;
        }
        let differing = shell.end_step(&taken.after, config).map(Arc::new);
        if differing.is_some() {
            outcome.wrong |= S16_APPLIES;
        }
        (outcome, differing)
    }

    pub(crate) fn compute(&self, actor: Actor, key: In) -> Outcome {
        let (taken, config) = (self.take(actor, key), &self.configs[actor.at]);
        let (mut outcome, differing) = self.execute_all(&taken, config);
        outcome.broken = self.broken_promises(&self.promises, actor, key, &taken, config);
        if !outcome.broken.is_empty() {
            outcome.wrong |= BREAKS_PROMISE;
        }
        let old_imports =
            self.facts(actor.state).shell.old_imports & sources(&taken.after) & !stamped(&taken.effects);
        let replicates_setslot = |node: usize| self.configs[node].rules.setslot_is_replicated;
        let awaits_full_sync = match outcome.replicates {
            Some(master) => {
                replicates_setslot(actor.at) && master.is_some_and(|m| replicates_setslot(m.into()))
            }
            None => self.facts(actor.state).shell.awaits_full_sync && !matches!(key, In::FullSync(_)),
        };
        let before = &self.facts(actor.state).shell;
        let may_continue = awaits_full_sync
            && (before.may_continue || !before.awaits_full_sync)
            && !outcome.joins_shard
            && !matches!(key, In::Restart(_));
        let mut dials = None;
        if self.keeps_dialling[actor.at] && outcome.replicates.is_none() && !matches!(key, In::Restart(_)) {
            let recorded = |it: &NodeState| by_ip(&it.peer(&it.myself().master?)?.address);
            let now = recorded(&taken.after);
            dials = before
                .dials
                .or(recorded(&self.facts(actor.state).state))
                .filter(|it| now.is_some_and(|now| now != *it));
        }
        outcome.to = self.intern_with(
            taken.after,
            Shell { differing, old_imports, awaits_full_sync, may_continue, dials, imports: Vec::new() },
        );
        outcome.epoch_beyond = self.facts(outcome.to).epoch_beyond;
        outcome
    }

    /// Executes an effect. What it does to keys, disks and links goes into the outcome, which
    /// `World::land` applies.
    fn execute(&self, effect: &Effect, taken: &Taken, shell: &mut Executed, outcome: &mut Outcome) {
        match effect {
            Effect::Persist { fsync } => outcome.persist = outcome.persist.max(Some(*fsync)),
            Effect::Send { to, message } => {
                outcome.sent.extend(self.sent(&taken.after, *to, message, taken.asked_by));
            }
            // Both close a connection. A world opens it again at once.
            Effect::Disconnect(id) | Effect::TieInbound(id) => outcome.closed |= bit(id),
            // The refused connection is a new one, and no message of a world waits on it.
            Effect::Refuse => {}
            Effect::Rename { from, to } => shell.rename(*from, *to),
            Effect::Removed(id) => {
                outcome.closed |= bit(id);
                shell.peers.remove(id);
                shell.master.take_if(|master| master == id);
            }
            Effect::Arm { timer, .. } => drop(shell.timers.insert(*timer)),
            Effect::Cancel(timer) => drop(shell.timers.remove(timer)),
            Effect::Stamp { node, stamp: Stamp::Failed } => drop(shell.failed.insert(*node)),
            Effect::Stamp { node, stamp: Stamp::TookOver } => {
                let imports = taken.after.recent_imports().iter().filter(|(_, source)| *source == node);
                shell.imports.extend(imports.map(|(&slot, &source)| (slot, source)));
            }
            // These stamps say when a PING is due or overdue. A world lets both happen at any moment.
            Effect::Stamp { stamp: Stamp::PongReceived | Stamp::PongAdopted(_), .. } => {}
            Effect::DropKeys(slot) => {
                outcome.drops |= 1 << slot.index();
                outcome.wrong |= S10_APPLIES;
            }
            Effect::FlushAll => outcome.flushes = true,
            Effect::Replicate(master) => {
                shell.master = *master;
                outcome.replicates = Some(master.as_ref().and_then(position_of));
            }
            Effect::JoinedShard => (shell.outdated, outcome.joins_shard) = (true, true),
            Effect::RoutesChanged => shell.routes = Version::Current,
            Effect::TellReplicas => (shell.told, outcome.tells_replicas) = (Version::Current, true),
            Effect::StopWrites(stop) => shell.writes_stopped = *stop,
            Effect::StateChanged { ok } => shell.state_ok = *ok,
            Effect::Reply(Reply::Error(text)) => outcome.refused = Some(text.clone()),
            Effect::Job(JobEffect::PauseWrites(pauses)) => shell.writes_paused = *pauses,
            Effect::Job(JobEffect::DeleteKeys(_)) => outcome.wrong |= S10_APPLIES,
            // The environment executes these, from `Outcome::jobs`.
            Effect::Job(_) => {}
            // A world has no log and no subscribers, and its operators read only refusals.
            Effect::Log(_) | Effect::Deliver { .. } | Effect::Reply(Reply::Ok | Reply::Status(_)) => {}
        }
    }

    fn sent(&self, node: &NodeState, to: To, message: &Message, asked_by: Option<(u8, u8)>) -> Option<Sent> {
        if let (To::Outbound(id), Body::Heartbeat { kind: Heartbeat::Pong, .. }) = (to, &message.body) {
            let content = self.header_content(node, message.header.clone());
            return Some(Sent::Pong { to: position_of(&id)?, header: self.headers.id(content) });
        }
        let beat = matches!(message.body, Body::Heartbeat { .. });
        let is_meet = message.is_heartbeat(Heartbeat::Meet);
        let (whole, mut message) = (&message.header, message.clone());
        message.header.flags = Flags(message.header.flags.0 & Flags::MASTER.with(Flags::REPLICA).0);
        message.header.state_ok = false;
        // A replica reads the offset of its paused master from any message. With the offset 0 it would
        // replace the master before it has read its stream.
        if message.header.paused && !self.streams {
            message.header.offset = ALL_DATA;
        }
        if !beat {
            // Of the header of other messages, receivers read only the epochs; of a request for
            // votes, also the slots.
            if !matches!(message.body, Body::AuthRequest) {
                message.header.slots = SlotSet::new(node.slot_count());
            }
            let is_published = matches!(message.body, Body::Publish { .. });
            message.header.flags =
                Flags::NONE.set(LIGHT_HEADER, is_published && whole.flags.any(LIGHT_HEADER));
        }
        message.header.flags =
            message.header.flags.set(Flags::MASTER_FAILED, whole.flags.any(Flags::MASTER_FAILED));
        if node.own_rule.is_some() {
            // An own rule may read any field.
            message.header = whole.clone();
        }
        match to {
            To::SameLink => {
                let (to, placeholder) = asked_by?;
                Some(Sent::Answer { to, id: self.messages.id(message), placeholder })
            }
            To::Outbound(id) => match (placeholder_number(&id), position_of(&id)) {
                (Some(placeholder), _) => {
                    let to = by_ip(&node.peer(&id)?.address)?;
                    Some(Sent::HandshakeRequest { to, id: self.messages.id(message), placeholder })
                }
                (None, Some(to)) if !beat || is_meet || is_invitation(&message) => {
                    Some(Sent::Message { to, id: self.messages.id(message) })
                }
                _ => None,
            },
        }
    }

    fn input(&self, Actor { at, state, .. }: Actor, key: In) -> Input {
        let receive = |link: Link, message: Message, expired: bool| {
            let from = position_of(&message.header.sender).map_or(0, usize::from);
            let receipt = Receipt {
                from_ip: address_of(from).0.into(),
                local_ip: address_of(at).0.into(),
                fail_expired: expired,
                import_is_old: self.import_is_old(at, state, link, &message),
                // Only a message on a new connection reads this.
                name_is_in_use: false,
                pong_news: Vec::new(),
            };
            Input::Receive { link, message: Box::new(message), receipt, dice: Dice::Least }
        };
        match key {
            In::Header { header, reply, pick, expired } => {
                let content = self.headers.get(header);
                let sender = content.header.sender;
                let picked = content.picks.iter().enumerate().filter(|(n, _)| self.is_picked(pick, *n));
                let mut gossip: Vec<GossipEntry> = picked.map(|(_, entry)| entry.clone()).collect();
                gossip.extend(content.always.iter().cloned());
                gossip.extend(content.extensions.entries());
                let kind = if reply { Heartbeat::Pong } else { Heartbeat::Ping };
                let body = Body::Heartbeat { kind, gossip, hostname: None };
                let link = if reply { Link::Outbound(sender) } else { Link::Inbound(Some(sender)) };
                receive(link, Message { header: content.header.clone(), body }, expired)
            }
            In::Message(id) | In::HandshakeRequest(id, _) => {
                let message = self.messages.get(id).clone();
                receive(Link::Inbound(Some(message.header.sender)), message, true)
            }
            In::Fail(subject) => {
                // The sender is any node that the receiver knows. Its epochs are zero, so they
                // teach nothing.
                let node = &self.facts(state).state;
                let known = node.peers().iter().find(|p| p.id != node.me() && !p.in_handshake());
                let mut header = self.headers.get(self.facts(state).header).header.clone();
                header.sender = known.map_or(node.me(), |p| p.id);
                (header.current_epoch, header.config_epoch) = (Epoch::ZERO, Epoch::ZERO);
                header.flags =
                    header.flags.set(Flags::MASTER_FAILED, node.saw_master_fail.contains(&header.sender));
                let message = Message { header, body: Body::Fail(node_id(subject.into())) };
                receive(Link::Inbound(Some(message.header.sender)), message, true)
            }
            In::Answer(id, of) => {
                receive(Link::Outbound(placeholder(of)), self.messages.get(id).clone(), true)
            }
            In::WrongName(header, peer) => {
                let header = self.headers.get(header).header.clone();
                let body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
                receive(Link::Outbound(node_id(peer.into())), Message { header, body }, true)
            }
            In::LinkUp(of) => Input::LinkUp { peer: placeholder(of), dice: Dice::Least },
            In::Timer(n) => Input::Timer(self.facts(state).timers[usize::from(n)]),
            In::Invite(peer) => Input::Timer(Timer::HandshakeExpires(node_id(peer.into()))),
            In::Overdue(peer) => Input::Timer(Timer::PongOverdue(node_id(peer.into()))),
            In::Command(n) | In::Repeats(n) => self.commands[usize::from(n)].clone(),
            In::Restart(_) => Input::Start,
            In::BeforeSleep => Input::BeforeSleep,
            In::Job(id) => self.job_inputs.get(id).first_input(),
            In::ReplicaJoined => Input::ReplicaJoined,
            In::SecondNode { header, name_is_in_use } => {
                let mut header = self.headers.get(header).header.clone();
                header.address.ip = address_of(MAX_NODES).0.into();
                let body = Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None };
                let mut input = receive(Link::Inbound(None), Message { header, body }, true);
                if let Input::Receive { receipt, .. } = &mut input {
                    receipt.name_is_in_use = name_is_in_use;
                }
                input
            }
            In::Outdated => {
                Input::Replicated { offset: self.facts(state).state.myself().offset, outdated: true }
            }
            In::HeartbeatDue(peer) => Input::HeartbeatDue { to: node_id(peer.into()), dice: Dice::Least },
            In::MasterSlots(id) | In::FullSync(id) => {
                Input::MasterSlots(Box::new(self.own_slots.get(id).clone()))
            }
            In::HasAllData => Input::Replicated { offset: ALL_DATA, outdated: false },
            In::Replicated { offset, outdated } => Input::Replicated { offset: offset.into(), outdated },
        }
    }

    /// Returns what a heartbeat of this node with this header can carry.
    pub(crate) fn header_content(&self, state: &NodeState, mut header: Header) -> HeaderContent {
        let rules = &self.configs[position_of(&state.me()).map_or(0, usize::from)].rules;
        let candidates = state.gossip_candidates(rules).filter(|_| self.gossip);
        if state.own_rule.is_none() {
            let of_failovers = Flags::NOFAILOVER.with(Flags::MASTER_FAILED).with(Flags::REPLACED_SLOTLESS);
            header.flags = Flags(header.flags.0 & Flags::MASTER.with(Flags::REPLICA).with(of_failovers).0);
            header.state_ok = false;
        }
        header.offset = match (self.streams, header.paused) {
            (false, true) => ALL_DATA,
            // No node reads the offset of a master that has not stopped its writes.
            (true, is_paused) if is_paused || header.master.is_some() => header.offset,
            _ => 0,
        };
        HeaderContent {
            header,
            picks: candidates.filter_map(|id| state.gossip_entry(&id)).collect(),
            always: state.gossip_pfail(rules).collect(),
            // A world has one header for all receivers, so only a node without peers knows none of them.
            extensions: state.extensions(state.peers().len() > 1, rules),
        }
    }
}

impl Facts {
    /// Returns the sources of imports that ended less than one node timeout ago, as bits.
    pub(crate) fn fresh_imports(&self) -> u8 {
        let stamped = match &self.shell.differing {
            Some(shell) => shell.imports.iter().fold(0, |all, (_, source)| all | bit(source)),
            None => sources(&self.state),
        };
        stamped & !self.shell.old_imports
    }
}

/// Returns the bit of a node, or 0 if it has no position.
fn bit(id: &NodeId) -> u8 {
    position_of(id).map_or(0, |i| 1 << i)
}

/// Returns the sources of a node's recent imports, as bits.
fn sources(state: &NodeState) -> u8 {
    state.recent_imports().values().fold(0, |all, source| all | bit(source))
}

/// Returns the nodes from which an import has just ended, as bits.
fn stamped(effects: &Effects) -> u8 {
    effects.0.iter().fold(0, |all, effect| match effect {
        Effect::Stamp { node, stamp: Stamp::TookOver } => all | bit(node),
        _ => all,
    })
}

impl Outcome {
    /// Returns whether an assertion fails in the step. The process then ends, and nothing else happens.
    pub(crate) fn aborts(&self) -> bool {
        self.jobs.iter().any(|effect| matches!(effect, JobEffect::Abort(_)))
    }

    /// Returns whether the step changes the node, its keys or its connections, or sends a message.
    /// A step that breaks a promise by doing nothing counts too, or no search would take it.
    pub(crate) fn changes(&self, from: u32) -> bool {
        self.to != from
            || !self.sent.is_empty()
            || self.drops != 0
            || self.closed != 0
            || !self.jobs.is_empty()
            || !self.broken.is_empty()
    }
}
