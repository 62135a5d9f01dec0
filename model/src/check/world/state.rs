//! The state of a world, which consists of small numbers. The states of nodes and the messages are
//! stored once, and named by their numbers ([`super::store::contents`]).

pub(super) mod departed;

use self::departed::Departed;
use core::ops::{Deref, DerefMut};

use super::super::scenario::{
    FaultKind, MAX_BUDGETS, MAX_CLIENTS, MAX_KEYS, MAX_NODES, MAX_OPERATORS, link_bit,
};
use super::ballots::Ballots;
use super::store::edit::{Edit, Next};
use super::store::few::Few;
use super::store::messages::{Bytes, Messages, number};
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Op {
    Write,
    Delete,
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

    /// Returns the bytes of the state in a form that does not depend on the world.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        let shape = Shape {
            nodes: MAX_NODES,
            keys: MAX_KEYS,
            clients: MAX_CLIENTS,
            equal_clients: 0,
            operators: MAX_OPERATORS,
            disks: true,
            full_disks: true,
            marks: true,
            wakings: true,
            asks_epochs: true,
            faults: true,
            budgets: MAX_BUDGETS,
            lost_replies: 0,
            link_cuts: true,
            partitions: true,
            fails: true,
            pings: true,
            ballots: true,
            streams: true,
            jobs: true,
            aborts: true,
            stops: u8::MAX,
            schedules: true,
        };
        let mut bytes = Vec::with_capacity(128);
        self.rest.encode(shape, &mut bytes);
        self.messages.encode(&mut bytes);
        bytes
    }
}

impl Rest {
    /// Appends the bytes of this part. Equal parts have equal bytes.
    pub(crate) fn encode(&self, shape: Shape, out: &mut Vec<u8>) {
        let mut lives = 0u32;
        for cell in &self.nodes[..shape.nodes] {
            number(cell.state, out);
            if shape.disks {
                number(cell.saved, out);
                number(cell.synced, out);
            }
            lives = lives << 3 | cell.life as u32;
        }
        if shape.faults {
            number(lives, out);
            self.nodes[..shape.nodes].iter().for_each(|c| out.push(c.suspectable_after_pause));
            out.extend_from_slice(&self.budgets[..shape.budgets]);
            out.extend_from_slice(&[self.cut_out, self.cut_in]);
            if shape.link_cuts {
                out.extend_from_slice(&self.cut_links.to_le_bytes()[..LINK_BYTES]);
            }
        }
        if shape.partitions {
            out.extend_from_slice(&self.partitions.to_le_bytes());
        }
        if shape.full_disks {
            self.nodes[..shape.nodes].iter().for_each(|c| out.push(c.disk as u8));
        }
        if shape.marks {
            self.nodes[..shape.nodes].iter().for_each(|c| out.push(c.marks));
        }
        if shape.wakings {
            out.extend(self.wakings[..shape.nodes].iter().flat_map(|it| [it.heard, it.replicas]));
        }
        if shape.pings {
            out.extend_from_slice(&self.lost_pings.to_le_bytes()[..LINK_BYTES]);
        }
        if shape.ballots {
            for b in &self.ballots[..shape.nodes] {
                out.extend_from_slice(&[b.voted, b.backers, b.won]);
            }
        }
        if shape.streams {
            number(self.shards, out);
        }
        if shape.has_traffic() {
            number(self.traffic, out);
        }
        if shape.schedules {
            out.push(self.schedule);
        }
        for key in &self.keys[..shape.keys] {
            let pack = |labels: &[Label]| labels.iter().fold(0u16, |w, l| w << 2 | *l as u16);
            let bits = u16::from(key.confirmed) << 1 | u16::from(key.written);
            out.extend_from_slice(&(pack(&key.memory[..shape.nodes]) << 2 | bits).to_le_bytes());
            if shape.disks {
                out.extend_from_slice(&pack(&key.disk[..shape.nodes]).to_le_bytes());
            }
        }
        for redirect in &self.redirects[..shape.clients] {
            let bits = |r: PendingRedirect| {
                1 | r.to << 1 | r.key << 4 | u8::from(r.moved) << 6 | u8::from(r.legitimate) << 7
            };
            out.push(redirect.map_or(0, bits));
        }
        for op in &self.operators[..shape.operators] {
            let has_journal = u8::from(op.journal.is_some());
            let repeated = op.repeated | u8::from(op.departed.is_some()) << MAX_NODES;
            out.extend_from_slice(&[op.at, repeated, op.phase as u8 | has_journal << 3 | op.deaths << 4]);
            out.extend(op.journal.map(|it| it.at | it.key << 3 | (it.label as u8) << 5));
            op.departed.iter().for_each(|it| it.encode(out));
            if shape.asks_epochs {
                out.push(op.awaited.map_or(0, |it| it.of + 1));
                op.awaited.iter().for_each(|it| number(it.epoch, out));
            }
        }
        if shape.operators > 0 {
            out.push(self.transfers.len() as u8);
            for t in self.transfers.iter() {
                out.push(t.from | t.to << 3 | (t.stage as u8) << 6);
                out.push(
                    t.key
                        | (t.label as u8) << 2
                        | u8::from(t.replace) << 4
                        | t.operator.unwrap_or(NO_OPERATOR) << 5,
                );
                out.push(
                    u8::from(t.retried)
                        | u8::from(t.unconfirmed) << 1
                        | u8::from(t.has_replaced) << 2
                        | u8::from(t.claimed_epoch.is_some()) << 3,
                );
                out.extend(t.claimed_epoch);
            }
        }
    }

    /// Reads what [`Self::encode`] has written.
    pub(crate) fn decode(bytes: &[u8], shape: Shape) -> Self {
        let mut state = Self::default();
        let mut r = Bytes(bytes);
        for cell in &mut state.nodes[..shape.nodes] {
            cell.state = r.number();
            if shape.disks {
                cell.saved = r.number();
                cell.synced = r.number();
            }
        }
        if shape.faults {
            let lives = r.number();
            for (i, cell) in state.nodes[..shape.nodes].iter_mut().enumerate() {
                cell.life = [Life::Up, Life::Paused, Life::Down, Life::Dead, Life::Absent, Life::Stopped]
                    [(lives >> (3 * (shape.nodes - 1 - i)) & 7) as usize];
                cell.suspectable_after_pause = r.byte();
            }
            state.budgets[..shape.budgets].iter_mut().for_each(|b| *b = r.byte());
            state.cut_out = r.byte();
            state.cut_in = r.byte();
            if shape.link_cuts {
                state.cut_links = pairs_of_nodes(&mut r);
            }
        }
        if shape.partitions {
            state.partitions = r.short();
        }
        if shape.full_disks {
            for cell in &mut state.nodes[..shape.nodes] {
                cell.disk = [Disk::Free, Disk::Full, Disk::Behind][usize::from(r.byte())];
            }
        }
        if shape.marks {
            state.nodes[..shape.nodes].iter_mut().for_each(|c| c.marks = r.byte());
        }
        if shape.wakings {
            state.wakings[..shape.nodes].fill_with(|| WakingCell { heard: r.byte(), replicas: r.byte() });
        }
        if shape.pings {
            state.lost_pings = pairs_of_nodes(&mut r);
        }
        if shape.ballots {
            for b in &mut state.ballots[..shape.nodes] {
                *b = Ballots { voted: r.byte(), backers: r.byte(), won: r.byte() };
            }
        }
        if shape.streams {
            state.shards = r.number();
        }
        if shape.has_traffic() {
            state.traffic = r.number();
        }
        if shape.schedules {
            state.schedule = r.byte();
        }
        const LABELS: [Label; 4] = [Label::None, Label::Latest, Label::Old, Label::Foreign];
        let unpack = |packed: u16, labels: &mut [Label]| {
            let n = labels.len();
            for (i, l) in labels.iter_mut().enumerate() {
                *l = LABELS[usize::from(packed >> (2 * (n - 1 - i)) & 3)];
            }
        };
        for key in &mut state.keys[..shape.keys] {
            let memory = r.short();
            key.written = memory & 1 == 1;
            key.confirmed = memory >> 1 & 1 == 1;
            unpack(memory >> 2, &mut key.memory[..shape.nodes]);
            if shape.disks {
                unpack(r.short(), &mut key.disk[..shape.nodes]);
            }
        }
        for redirect in &mut state.redirects[..shape.clients] {
            let b = r.byte();
            let (legitimate, moved) = (b >> 7 == 1, b >> 6 & 1 == 1);
            *redirect = (b & 1 == 1).then_some(PendingRedirect {
                to: b >> 1 & 7,
                key: b >> 4 & 3,
                legitimate,
                moved,
            });
        }
        for op in &mut state.operators[..shape.operators] {
            op.at = r.byte();
            let repeated = r.byte();
            op.repeated = repeated & !(1 << MAX_NODES);
            let b = r.byte();
            op.phase = [
                OperatorPhase::Works,
                OperatorPhase::Waits,
                OperatorPhase::Dead,
                OperatorPhase::Gone,
                OperatorPhase::Stopped,
                OperatorPhase::Done,
            ][usize::from(b & 7)];
            op.deaths = b >> 4;
            let journal = |b: u8| Journal { at: b & 7, key: b >> 3 & 3, label: LABELS[usize::from(b >> 5)] };
            op.journal = (b & 8 != 0).then(|| journal(r.byte()));
            op.departed = (repeated >> MAX_NODES == 1).then(|| Departed::decode(|| r.byte()));
            if shape.asks_epochs {
                op.awaited = r.byte().checked_sub(1).map(|of| AwaitedEpoch { of, epoch: r.number() });
            }
        }
        if shape.operators > 0 {
            for _ in 0..r.byte() {
                let (a, b, flags) = (r.byte(), r.byte(), r.byte());
                state.transfers.push(TransferCell {
                    from: a & 7,
                    to: a >> 3 & 7,
                    stage: [Stage::Sent, Stage::Taken, Stage::Refused, Stage::Orphaned][usize::from(a >> 6)],
                    key: b & 3,
                    label: LABELS[usize::from(b >> 2 & 3)],
                    replace: b >> 4 & 1 == 1,
                    operator: Some(b >> 5).filter(|o| *o != NO_OPERATOR),
                    retried: flags & 1 == 1,
                    unconfirmed: flags & 2 == 2,
                    has_replaced: flags & 4 == 4,
                    claimed_epoch: (flags & 8 == 8).then(|| r.byte()),
                });
            }
        }
        state
    }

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

/// Stands for no operator in the three bits that an encoded MIGRATE has for it.
const NO_OPERATOR: u8 = 7;
const _: () = assert!(MAX_OPERATORS <= NO_OPERATOR as usize, "no operator has the number NO_OPERATOR");

/// The number of bytes that a set of ordered pairs of nodes takes.
const LINK_BYTES: usize = (MAX_NODES * MAX_NODES).div_ceil(8);

fn pairs_of_nodes(r: &mut Bytes<'_>) -> u64 {
    let mut bytes = [0; 8];
    bytes[..LINK_BYTES].iter_mut().for_each(|b| *b = r.byte());
    u64::from_le_bytes(bytes)
}

/// Writes all bytes in one call, so that the hasher gets one slice.
impl core::hash::Hash for WorldState {
    fn hash<H: core::hash::Hasher>(&self, hasher: &mut H) {
        hasher.write(&self.bytes());
    }
}
