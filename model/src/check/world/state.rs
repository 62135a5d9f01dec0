//! The state of a world, which consists of small numbers. The states of nodes and the messages are
//! stored once, and named by their numbers ([`super::store::contents`]).

mod bytes;
pub(super) mod departed;

use self::departed::Departed;
use core::ops::{Deref, DerefMut};

use super::super::scenario::{
    FaultKind, MAX_BUDGETS, MAX_CLIENTS, MAX_KEYS, MAX_NODES, MAX_OPERATORS, link_bit,
};
use super::ballots::Ballots;
use super::store::edit::{Edit, Next};
use super::store::few::Few;
use super::store::messages::Messages;
pub(crate) use crate::check::environment::scripts::OperatorPhase;

/// A world at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorldState {
    pub(crate) rest: Rest,
    pub(crate) messages: Messages,
}

/// A state of the world without the messages under way. The arrays have the greatest length that a
/// world may need. Places beyond its own nodes, keys, clients and operators are zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rest {
    pub(crate) nodes: [Cell; MAX_NODES],
    pub(crate) keys: [KeyCell; MAX_KEYS],
    /// For each client, the redirection that it has not yet followed.
    pub(crate) redirects: [Option<PendingRedirect>; MAX_CLIENTS],
    pub(crate) transfers: Few<TransferCell, 2>,
    pub(crate) operators: [OperatorCell; MAX_OPERATORS],
    /// What is left of each fault budget.
    pub(crate) budgets: [u8; MAX_BUDGETS],
    /// The nodes whose outgoing (`cut_out`) or incoming (`cut_in`) messages are all held up, as
    /// bits.
    pub(crate) cut_out: u8,
    pub(crate) cut_in: u8,
    /// Connections whose last PING or PONG is lost, as bits of [`link_bit`].
    pub(crate) lost_pings: u64,
    /// Ordered pairs of nodes between which messages are held up, as bits of [`link_bit`].
    pub(crate) cut_links: u64,
    /// The budgets whose partitions divide the nodes now, as bits.
    pub(crate) partitions: u16,
    pub(crate) wakings: [WakingCell; MAX_NODES],
    /// What S2 and S3 need to know of elections. It does not depend on what the nodes remember.
    pub(crate) ballots: [Ballots; MAX_NODES],
    /// The number of the streams and data files ([`super::store::data`]). It is 0 in a world without them.
    pub(crate) shards: u32,
    /// The number of the connections of jobs and the streams ([`super::store::traffic`]). It is 0 in a world
    /// with neither.
    pub(crate) traffic: u32,
    /// The number of the gates and the held replies ([`super::store::gates`]). It is 0 in an ordinary world.
    pub(crate) gates: u32,
    /// The schedule of this run ([`super::sample::schedule`]). It is 0 in a world without the option `schedules`.
    pub(crate) schedule: u8,
}

/// A node in a world.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cell {
    /// The number of the node's state.
    pub(crate) state: u32,
    /// The numbers of what is written to its `nodes.conf`, and of the part that is durable. Both
    /// are 0 in a world without restarts.
    pub(crate) saved: u32,
    pub(crate) synced: u32,
    pub(crate) life: Life,
    /// Peers that this node may suspect without cause after its own pause, until it hears from
    /// them.
    pub(crate) suspectable_after_pause: u8,
    pub(crate) disk: Disk,
    /// The faults that have marked this node, as bits of [`FaultKind::mark`].
    pub(crate) marks: u8,
}

/// The sets of a [`Waking`](crate::shard::Waking), as bits. Both are empty if the node has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WakingCell {
    pub(crate) heard: u8,
    pub(crate) replicas: u8,
}

/// A node that takes a step. The step depends only on these values and on its input.
#[derive(Clone, Copy)]
pub(crate) struct Actor {
    /// The position of the node.
    pub(crate) at: usize,
    /// The number of its state.
    pub(crate) state: u32,
    /// Its keys, as [`Rest::key_mask`] returns them.
    pub(crate) mask: u8,
}

/// Whether the disk of a node has room for its `nodes.conf`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Disk {
    #[default]
    Free,
    Full,
    /// The disk is full, and the node has failed to save its state. It saves the state when there
    /// is room.
    Behind,
}

/// Whether a node runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Life {
    #[default]
    Up,
    /// The node will resume.
    Paused,
    /// The node will be started again.
    Down,
    /// The node never starts again.
    Dead,
    /// The node will be started again, when the cluster has come to rest without it.
    Absent,
    /// A script has stopped the node, and only a script starts it again.
    Stopped,
}

impl Life {
    /// Whether the node is down, and does not start by itself.
    pub(crate) fn stays_down(self) -> bool {
        matches!(self, Self::Dead | Self::Stopped)
    }

    /// Whether the process of the node has ended.
    pub(crate) fn has_ended(self) -> bool {
        !matches!(self, Self::Up | Self::Paused)
    }
}

/// A key: whether it exists for clients, and its copies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyCell {
    pub(crate) written: bool,
    /// Whether a replica has confirmed the last write. It may not be lost then, even if the key
    /// has moved on and its new owner dies. A deletion at the target counts too while a replica of the source has the key.
    /// Only S6m needs this.
    pub(crate) confirmed: bool,
    pub(crate) memory: [Label; MAX_NODES],
    pub(crate) disk: [Label; MAX_NODES],
}

/// How current a copy of a key is.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
#[repr(u8)]
pub(crate) enum Label {
    #[default]
    None,
    Latest,
    Old,
    Foreign,
}

/// A client that was redirected, and has not yet followed. Whether it writes or deletes is decided
/// only when the request is served, because nothing depends on it before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PendingRedirect {
    pub(crate) to: u8,
    pub(crate) key: u8,
    /// The node that redirected the client was legitimate for the slot. Only for ASK.
    pub(crate) legitimate: bool,
    /// The client was redirected by MOVED, so it does not send ASKING.
    pub(crate) moved: bool,
}

/// An operation of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum Op {
    Write,
    Delete,
    /// Only a linearizable world has reads as steps.
    Read,
}

/// A MIGRATE of one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TransferCell {
    pub(crate) from: u8,
    pub(crate) to: u8,
    pub(crate) key: u8,
    pub(crate) label: Label,
    pub(crate) replace: bool,
    /// The config epoch at which the source has claimed the slot in its request.
    pub(crate) claimed_epoch: Option<u8>,
    /// The operator that waits for the answer, or `None` if no operator waits any more.
    pub(crate) operator: Option<u8>,
    /// It is the second attempt, on a new connection.
    pub(crate) retried: bool,
    /// The target has the key, and waits for a replica before it answers.
    pub(crate) unconfirmed: bool,
    /// The key has replaced another at the target. It is set only while a time limit can end the wait.
    pub(crate) has_replaced: bool,
    pub(crate) stage: Stage,
}

/// How far a MIGRATE has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Stage {
    /// The request is under way, and the source is blocked.
    #[default]
    Sent,
    /// The target has executed the request. The answer is under way, and the source is blocked.
    Taken,
    /// The target has refused the request. The answer is under way, and the source is blocked.
    Refused,
    /// The source has given up, but the request may still be executed.
    Orphaned,
}

/// How far an operator has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OperatorCell {
    /// The position of the next step in the operator's scripts; 0 for an operator that has ended.
    pub(crate) at: u8,
    pub(crate) phase: OperatorPhase,
    pub(crate) deaths: u8,
    /// The replicas that have executed its next command before their master, as bits.
    pub(crate) repeated: u8,
    pub(crate) journal: Option<Journal>,
    pub(crate) departed: Option<Departed>,
    /// The epoch for which the receiver of its next command waits.
    pub(crate) awaited: Option<AwaitedEpoch>,
}

/// The config epoch that the master `of` had when an operator came to its next command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AwaitedEpoch {
    pub(crate) of: u8,
    pub(crate) epoch: u32,
}

/// The key that an operator keeps until the replicas of the master `at` have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Journal {
    pub(crate) at: u8,
    pub(crate) key: u8,
    pub(crate) label: Label,
}

/// The sizes and features of a world on which the encoding of its states depends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    pub(crate) nodes: usize,
    pub(crate) keys: usize,
    pub(crate) clients: usize,
    /// The clients that are equal to the one before them, as bits.
    pub(crate) equal_clients: u8,
    pub(crate) operators: usize,
    pub(crate) disks: bool,
    /// Whether disks may become full.
    pub(crate) full_disks: bool,
    pub(crate) faults: bool,
    /// Whether a fault may mark nodes.
    pub(crate) marks: bool,
    /// Whether a node has the key `long_pauses`.
    pub(crate) wakings: bool,
    /// Whether a command of a script may wait for the epoch of another master.
    pub(crate) asks_epochs: bool,
    /// Whether FAILs on their way are kept as bits (option `fail_bits`).
    pub(crate) fails: bool,
    /// Whether PINGs may be lost.
    pub(crate) pings: bool,
    /// The number of fault budgets.
    pub(crate) budgets: usize,
    /// The budgets for lost replies, as bits.
    pub(crate) lost_replies: u16,
    /// Whether single links may be cut.
    pub(crate) link_cuts: bool,
    /// Whether the nodes may split into groups.
    pub(crate) partitions: bool,
    /// Whether votes are counted, for the properties of elections.
    pub(crate) ballots: bool,
    /// Whether nodes have streams and data files.
    pub(crate) streams: bool,
    /// Whether nodes have `cluster-linearizable`.
    pub(crate) views: bool,
    /// Whether a script starts or cancels an atomic migration.
    pub(crate) jobs: bool,
    /// Whether a job may crash its node, which needs no budget.
    pub(crate) aborts: bool,
    /// The nodes that a script may stop, as bits. That needs no budget either.
    pub(crate) stops: u8,
    /// Whether runs follow schedules.
    pub(crate) schedules: bool,
}

impl Shape {
    /// Whether replicas keep their connections, so that writes need a budget.
    pub(crate) fn has_traffic(self) -> bool {
        self.jobs || self.streams
    }

    /// Whether a step may depend on which other steps its state has.
    pub(crate) fn ranks_steps(self) -> bool {
        self.schedules || self.views
    }
}

impl Deref for WorldState {
    type Target = Rest;

    fn deref(&self) -> &Rest {
        &self.rest
    }
}

impl DerefMut for WorldState {
    fn deref_mut(&mut self) -> &mut Rest {
        &mut self.rest
    }
}

impl WorldState {
    /// Returns this state with empty links. Properties and questions read nothing else.
    pub fn without_messages(&self) -> Self {
        Self { rest: self.rest.clone(), messages: Messages::default() }
    }
}

impl Rest {
    /// Returns a copy for a step to change.
    pub(crate) fn next(&self) -> Next {
        Next { rest: self.clone(), edit: Edit::default(), spent: None }
    }

    /// Brings states that no later step can distinguish to the same form. The redirections of equal
    /// clients are sorted, and a fault budget that can no longer be spent is emptied.
    pub(crate) fn tidy(&mut self, shape: Shape) {
        let mut first = 0;
        for next in 1..=shape.clients {
            if next == shape.clients || shape.equal_clients >> next & 1 == 0 {
                self.redirects[first..next].sort_unstable();
                first = next;
            }
        }
        let busy = self.operators[..shape.operators].iter().any(|o| o.phase.is_busy());
        if !busy && self.transfers.iter().all(|t| t.stage == Stage::Orphaned) {
            let lost = self.budgets.iter_mut().enumerate().filter(|(n, _)| shape.lost_replies >> n & 1 == 1);
            lost.for_each(|(_, left)| *left = 0);
        }
    }

    /// Returns whether a fault of this kind has marked a node.
    pub(crate) fn has_mark(&self, kind: FaultKind, node: usize) -> bool {
        self.nodes[node].marks & kind.mark() != 0
    }

    pub(crate) fn set_mark(&mut self, kind: FaultKind, node: usize, is_set: bool) {
        let marks = &mut self.nodes[node].marks;
        *marks = if is_set { *marks | kind.mark() } else { *marks & !kind.mark() };
    }

    /// Returns whether the last PING from one node to another is lost, or its PONG.
    pub(crate) fn ping_lost(&self, from: usize, to: usize) -> bool {
        self.lost_pings & link_bit(from, to) != 0
    }

    pub(crate) fn set_ping_lost(&mut self, from: usize, to: usize, lost: bool) {
        let bit = link_bit(from, to);
        self.lost_pings = if lost { self.lost_pings | bit } else { self.lost_pings & !bit };
    }

    /// Forgets the lost PINGs of a node's connections, because these connections are closed.
    pub(crate) fn forget_pings(&mut self, node: usize) {
        for other in 0..MAX_NODES {
            self.set_ping_lost(node, other, false);
            self.set_ping_lost(other, node, false);
        }
    }

    /// Returns whether a node waits for the answer of a MIGRATE.
    pub(crate) fn blocked(&self, node: usize) -> bool {
        self.transfers.iter().any(|t| usize::from(t.from) == node && t.stage != Stage::Orphaned)
    }

    /// Returns the copies of a key that operators keep in their journals.
    pub(crate) fn journalled(&mut self, key: usize) -> impl Iterator<Item = &mut Label> {
        let journals = self.operators.iter_mut().filter_map(|it| it.journal.as_mut());
        journals.filter(move |it| usize::from(it.key) == key).map(|it| &mut it.label)
    }

    pub(crate) fn departed(&mut self) -> impl Iterator<Item = &mut Departed> {
        self.operators.iter_mut().filter_map(|it| it.departed.as_mut())
    }

    /// Returns the number of MIGRATE requests that their sources have given up.
    pub(crate) fn stray_requests(&self) -> usize {
        self.transfers.iter().filter(|t| t.stage == Stage::Orphaned).count()
    }

    /// Returns whether a node can take steps.
    pub(crate) fn runs(&self, node: usize) -> bool {
        self.nodes[node].life == Life::Up && !self.blocked(node)
    }

    /// Returns what a step of this node depends on.
    pub(crate) fn actor(&self, node: usize) -> Actor {
        Actor { at: node, state: self.nodes[node].state, mask: self.key_mask(node) }
    }

    /// Returns the keys in a node's memory as bits, with [`FULL_DISK`] if its disk is full.
    pub(crate) fn key_mask(&self, node: usize) -> u8 {
        let full = if self.nodes[node].disk == Disk::Free { 0 } else { FULL_DISK };
        let here = |key: &KeyCell| u8::from(key.memory[node] != Label::None);
        self.keys.iter().enumerate().fold(full, |m, (k, key)| m | here(key) << k)
    }

    /// Returns the keys on a node's disk as bits.
    pub(crate) fn mask_on_disk(&self, node: usize) -> u8 {
        self.keys.iter().enumerate().fold(0, |m, (k, key)| m | u8::from(key.disk[node] != Label::None) << k)
    }
}

/// The bit above those of the keys. It says that the node's disk is full.
pub(crate) const FULL_DISK: u8 = 1 << 7;
const _: () = assert!(MAX_KEYS < 8, "a mask has room for the keys and for FULL_DISK");
