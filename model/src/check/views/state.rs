//! A state of a world.

use std::sync::Arc;

use super::cores::{Given, Shared};
use super::refine::Proof;
use super::worlds::{Counts, Syncs};
use crate::migration::{JobName, Message, Notice};
use crate::shard::commit::Requirement;
use crate::shard::durability::Log;
use crate::state::NodeState;
use crate::types::files::Progress;
use crate::views::{Confirmation, Confirmer, Gate, Ticket};

/// The value of the key: the numbers of its writes, each in four bits. Each reply shows it whole.
pub(super) type List = u64;

pub(super) fn is_prefix(short: List, long: List) -> bool {
    (0..16).any(|writes| long >> (4 * writes) == short)
}

/// A part of a stream.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) enum Entry {
    /// This request appends to the list.
    Write(u8),
    /// The key is imported or deleted.
    Put(List),
    /// A mark, with a bit for each read that it is written for.
    Mark(u16),
    Notice(Shared<Notice>),
}

impl Entry {
    /// Whether it is a group of the append-only file.
    fn is_for_files(&self) -> bool {
        match self {
            Self::Write(_) | Self::Put(_) => true,
            Self::Mark(_) => false,
            Self::Notice(notice) => notice.is_for_files(),
        }
    }
}

pub(super) fn value_of(stream: &[Entry]) -> List {
    stream.iter().fold(0, |list, entry| match entry {
        Entry::Write(request) => list << 4 | List::from(request + 2),
        Entry::Put(value) => *value,
        _ => list,
    })
}

/// A reply that waits.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) struct Held {
    pub(super) request: u8,
    pub(super) needs: Requirement,
    pub(super) result: List,
    /// The longest list that had been answered when it was executed.
    pub(super) floor: List,
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) struct Node {
    pub(super) core: Shared<NodeState>,
    pub(super) serves: bool,
    pub(super) gate: Gate,
    /// How often it has lost its data or the name of it. This gives its next name.
    pub(super) losses: u8,
    pub(super) boot: u32,
    /// All that has made its data. A stream continues only within one history.
    pub(super) stream: Vec<Entry>,
    pub(super) history: u8,
    /// The last groups that are written and that have had their fsync.
    pub(super) written: u64,
    pub(super) synced: u64,
    /// Whether its files lack the dump that it has loaded.
    pub(super) is_rewriting: bool,
    /// Whether its file gets writes. One that gets none stays, with its name.
    pub(super) has_file: bool,
    pub(super) held: Vec<Held>,
    /// The reads that wait for the next mark.
    pub(super) unmarked: u16,
    pub(super) tickets: Vec<(u64, Ticket)>,
    /// The node whose stream it reads.
    pub(super) reads: Option<usize>,
    pub(super) confirmer: Confirmer,
    /// Its acknowledgements on their way, each with its receiver.
    pub(super) acks: Vec<(usize, Confirmation)>,
    /// The connections of its jobs, each with the other node.
    pub(super) connections: Vec<(JobName, usize)>,
}

impl Node {
    pub(super) fn new(core: NodeState, stream: Vec<Entry>) -> Self {
        let groups = stream.len() as u64;
        Self {
            core: Shared::new(core),
            serves: false,
            gate: Gate::default(),
            losses: 0,
            boot: 1,
            stream,
            history: 0,
            written: groups,
            synced: groups,
            is_rewriting: false,
            has_file: true,
            held: Vec::new(),
            unmarked: 0,
            tickets: Vec::new(),
            reads: None,
            confirmer: Confirmer::default(),
            acks: Vec::new(),
            connections: Vec::new(),
        }
    }

    pub(super) fn value(&self) -> List {
        value_of(&self.stream)
    }

    pub(super) fn offset(&self) -> i64 {
        self.stream.len() as i64
    }

    pub(super) fn last_group(&self) -> u64 {
        self.stream.iter().filter(|entry| entry.is_for_files()).count() as u64
    }

    pub(super) fn has_filed_all(&self) -> bool {
        !self.has_file || !self.is_rewriting && self.written == self.last_group()
    }

    pub(super) fn reach(&self) -> Progress {
        Progress { history: 0, offset: self.last_group() }
    }

    pub(super) fn syncs_each_write(&self, syncs: Syncs) -> bool {
        syncs == Syncs::All || syncs == Syncs::Masters && self.core.is_master()
    }

    /// Returns what a start loads if the files have this many groups.
    pub(super) fn stream_of(&self, groups: u64) -> &[Entry] {
        let mut filed = self.stream.iter().enumerate().filter(|(_, entry)| entry.is_for_files());
        let end = filed.nth(groups as usize).map_or(self.stream.len(), |(at, _)| at);
        &self.stream[..if self.is_rewriting { 0 } else { end }]
    }

    /// Returns the last group that its copy keeps for as long as it has its name.
    pub(super) fn kept(&self) -> u64 {
        match self.core.has_boot_id() {
            _ if self.core.is_volatile() && !self.has_file => self.last_group(),
            true => self.written,
            false => self.synced,
        }
    }

    pub(super) fn log(&self, syncs: Syncs) -> Log {
        let (syncs_always, is_on) = (self.syncs_each_write(syncs), self.has_file);
        let (written, synced, before_dump) = (self.written, self.synced, self.is_rewriting.then_some(0));
        Log { is_on, is_listed: is_on, syncs_always, written, synced, before_dump, ..Log::default() }
    }
}

/// What travels on the connection of a job.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) enum Item {
    Message(Message),
    Put(List),
    End,
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) enum Content {
    /// A call or a message of the bus. It can overtake others.
    Bus(Shared<Given>),
    Job(JobName, Item),
}

/// Something on its way. It can be late by any time, and so it can be lost.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) struct Letter {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) content: Content,
}

/// What can stand still at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Stall {
    /// All its connections with other nodes. Clients still reach it.
    Network,
    /// The stream that it reads, and its acknowledgements.
    Stream,
    Files,
    /// It has failed permanently.
    Process,
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) struct State {
    pub(super) nodes: Vec<Arc<Node>>,
    pub(super) letters: Vec<Letter>,
    pub(super) stalls: Vec<(usize, Stall)>,
    pub(super) used: Counts,
    /// The longest list that has been answered.
    pub(super) longest: List,
    pub(super) proof: Option<Proof>,
    /// The first property that the run has violated.
    pub(super) wrong: Option<String>,
}

impl State {
    pub(super) fn node(&mut self, n: usize) -> &mut Node {
        Arc::make_mut(&mut self.nodes[n])
    }

    pub(super) fn has_stall(&self, n: usize, stall: Stall) -> bool {
        self.stalls.contains(&(n, stall))
    }

    pub(super) fn runs(&self, n: usize) -> bool {
        !self.has_stall(n, Stall::Process)
    }

    pub(super) fn are_connected(&self, a: usize, b: usize) -> bool {
        [a, b].into_iter().all(|n| self.runs(n) && !self.has_stall(n, Stall::Network))
    }

    /// Returns the name that the present data of a node has or gets. No other data ever has it.
    pub(super) fn name_of_data(&self, n: usize) -> u64 {
        (1 + n + self.nodes.len() * usize::from(self.nodes[n].losses)) as u64
    }

    pub(super) fn fail(&mut self, why: impl Into<String>) {
        self.wrong.get_or_insert_with(|| why.into());
    }
}
