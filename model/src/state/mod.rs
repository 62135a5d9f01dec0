//! The state of one node, and the primitives that change it.
//!
//! The node table is sorted by name, and the slot table refers to it by position, so that equal
//! states are equal bit for bit. A world stores each state only once. Nothing that only a shell
//! needs (time stamps, connections) is here. Every primitive updates the digest ([`digest`]).
//!
//! `fields.rs` lists the fields, and says how to add one.

#[macro_use]
mod node_state;

pub(crate) mod digest;
mod failover;
mod fields;
pub(crate) mod jobs;
pub(crate) mod own_rule;
mod peer;
#[cfg(feature = "serde")]
mod raw;
mod saved;
mod shortcuts;
mod slots;
pub(crate) mod value;
pub(crate) mod views;

use std::collections::{BTreeMap, BTreeSet};

pub use failover::{Election, ManualFailover, Stage};
pub use fields::NodeState;
pub use peer::{Peer, Report};
pub use saved::{Saved, SavedNode};

use self::shortcuts::Shortcuts;
use crate::effect::{Effect, Effects};
use crate::input::{Dice, Timer};
use crate::types::address::Flags;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};

/// "No node" in the slot table.
pub(crate) const NO_OWNER: u16 = u16::MAX;

/// Whether a node is or was in the minority. After that it keeps the cluster state at fail for a
/// while.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Rejoin {
    /// It was not in the minority, or the wait after that is over.
    #[default]
    No,
    /// It is in the minority.
    InMinority,
    /// It waits for [`Timer::RejoinDelay`].
    Waiting,
}

/// Work put off until the node sleeps (cluster.c `todo_before_sleep`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Todo {
    /// nodes.conf is to be written.
    pub save: bool,
    /// nodes.conf is also to be made durable.
    pub fsync: bool,
    /// The cluster state is to be computed again.
    pub update_state: bool,
}

/// Values that are kept with the state, but are not part of it: the running digest, and notes of
/// the current step. Two states are equal whatever their scratches contain.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scratch {
    pub(crate) slots_digest: u64,
    pub(crate) shortcuts: Shortcuts,
    pub(crate) routes_changed: bool,
    pub(crate) promise: Promise,
    pub(crate) jobs: jobs::JobScratch,
    /// Whether this step ends with a heartbeat to all nodes about slots that I have taken.
    pub(crate) announces_slots: bool,
    /// Whether I have taken a config epoch without a vote in this step, or follow another master.
    pub(crate) has_news: bool,
    /// Whether the input of this step has come in the replication stream.
    pub(crate) is_from_master: bool,
    /// A replica of my shard that has become a master, as I have learned in this step.
    pub(crate) successor: Option<NodeId>,
    /// Whether the shell is a world that keeps no offsets. Replicas that are not outdated then count
    /// as having equal offsets above 0.
    pub(crate) has_no_offsets: bool,
}

/// What a step has promised without a command. It is noted so that the promise can be taken back.
#[derive(Clone, Debug, Default)]
pub(crate) struct Promise {
    /// My config epoch and current epoch, as they were before I took a greater config epoch.
    pub(crate) epochs: Option<(Epoch, Epoch)>,
    /// Slots that I kept by taking that epoch, each with the node that I imported it from.
    pub(crate) kept: Vec<(Slot, NodeId)>,
    /// The number of effects and the state, as they were before I asked for votes, voted or was
    /// elected.
    pub(crate) whole: Option<(usize, Box<NodeState>)>,
}

impl PartialEq for Scratch {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Scratch {}

impl core::hash::Hash for Scratch {
    fn hash<H: core::hash::Hasher>(&self, _: &mut H) {}
}

impl NodeState {
    /// My name.
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// My current epoch.
    pub fn current_epoch(&self) -> Epoch {
        self.current_epoch
    }

    /// The epoch of my last vote.
    pub fn last_vote_epoch(&self) -> Epoch {
        self.last_vote_epoch
    }

    /// Whether I see the cluster as ok.
    pub fn state_ok(&self) -> bool {
        self.state_ok
    }

    /// The number of masters with slots, as of the last count.
    pub fn size(&self) -> u32 {
        self.size
    }

    /// All nodes I know, myself and those in handshake included, sorted by name.
    pub fn peers(&self) -> &[Peer] {
        &self.peers
    }

    /// A node I know.
    pub fn peer(&self, id: &NodeId) -> Option<&Peer> {
        self.index(id).map(|i| &self.peers[i])
    }

    /// Myself.
    pub fn myself(&self) -> &Peer {
        &self.peers[self.my_index()]
    }

    /// The recorded owner of a slot.
    pub fn owner(&self, slot: Slot) -> Option<&Peer> {
        self.owner_index(slot).map(|i| &self.peers[i])
    }

    /// The number of slots of this cluster.
    pub fn slot_count(&self) -> u16 {
        self.owners.len() as u16
    }

    /// Slots whose owner has stopped claiming them.
    pub fn not_claiming(&self) -> &SlotSet {
        &self.not_claiming
    }

    /// The slots that I give away, each with its target.
    pub fn migrating(&self) -> &BTreeMap<Slot, NodeId> {
        &self.migrating
    }

    /// The slots that I import, each with its source.
    pub fn importing(&self) -> &BTreeMap<Slot, NodeId> {
        &self.importing
    }

    /// My slots that I have imported, each with its source. The rule
    /// [`crate::Rules::target_outbids_source`] needs them.
    pub fn recent_imports(&self) -> &BTreeMap<Slot, NodeId> {
        &self.recent_imports
    }

    /// Slots without an owner, each with the master that has left it. The rule
    /// [`crate::Rules::former_owners_count`] needs them.
    pub fn former_owners(&self) -> &BTreeMap<Slot, NodeId> {
        &self.former_owners
    }

    /// Forgotten nodes that are not learned again for now.
    pub fn blacklist(&self) -> &BTreeSet<NodeId> {
        &self.blacklist
    }

    /// Work that waits for the next [`crate::Input::BeforeSleep`]. There is none, unless
    /// [`Config::split_before_sleep`](crate::Config::split_before_sleep) is set.
    pub fn todo(&self) -> Todo {
        self.todo
    }

    /// The timers that are armed in this state, except for [`Timer::PongOverdue`], which depends on
    /// the shell's stamps.
    pub fn armed_timers(&self) -> impl Iterator<Item = Timer> + '_ {
        let handshakes =
            self.peers.iter().filter(|p| p.in_handshake()).map(|p| Timer::HandshakeExpires(p.id));
        let reports = self.peers.iter().flat_map(|p| {
            p.reports.iter().map(|r| Timer::ReportExpires { subject: p.id, reporter: r.reporter })
        });
        handshakes
            .chain(reports)
            .chain(self.blacklist.iter().map(|&id| Timer::BlacklistExpires(id)))
            .chain(self.startup_hold.then_some(Timer::StartupDelay))
            .chain((self.rejoin == Rejoin::Waiting).then_some(Timer::RejoinDelay))
            .chain(self.election.stage.ends_by())
            .chain(self.election.repeats.then_some(Timer::AskForVotesAgain))
            .chain((self.manual != ManualFailover::None).then_some(Timer::ManualFailoverEnds))
            .chain(self.orphan.map(|_| Timer::ReplicaMigration))
            .chain(self.voted_about.iter().map(|&id| Timer::VoteExpires(id)))
    }

    /// Forgets how much data each node has.
    #[cfg(feature = "check")]
    pub(crate) fn forget_offsets(&mut self) {
        self.false_offsets.clear();
        for i in 0..self.peers.len() {
            if self.peers[i].offset != 0 {
                self.peer_at(i).offset = 0;
            }
        }
    }

    pub(crate) fn index(&self, id: &NodeId) -> Option<usize> {
        match self.scratch.shortcuts.guess(id) {
            Some(at) if self.peers.get(at).is_some_and(|p| p.id.cmp(id).is_eq()) => Some(at),
            _ => self.peers.binary_search_by(|p| p.id.cmp(id)).ok(),
        }
    }

    pub(crate) fn my_index(&self) -> usize {
        self.index(&self.me).expect("a node is in its own table")
    }

    /// Returns the entry at `i`, so that it can be changed. Its digest is computed again when it is
    /// needed.
    pub(crate) fn peer_at(&mut self, i: usize) -> &mut Peer {
        self.scratch.shortcuts.entry_changes();
        self.peers[i].digest.forget();
        &mut self.peers[i]
    }

    /// Sets the offset of the entry at `i`. No shortcut depends on it.
    pub(crate) fn set_offset(&mut self, i: usize, offset: u64) {
        self.peers[i].digest.forget();
        self.peers[i].offset = offset;
    }

    /// Returns the failure reports of the entry at `i`, so that they can be changed. No shortcut
    /// depends on them.
    pub(crate) fn reports_at(&mut self, i: usize) -> &mut Vec<Report> {
        self.peers[i].digest.forget();
        &mut self.peers[i].reports
    }

    /// Returns the entry of `id`, so that it can be changed.
    pub(crate) fn peer_mut(&mut self, id: &NodeId) -> Option<&mut Peer> {
        let i = self.index(id)?;
        Some(self.peer_at(i))
    }

    pub(crate) fn myself_mut(&mut self) -> &mut Peer {
        let i = self.my_index();
        self.peer_at(i)
    }

    pub(crate) fn is_master(&self) -> bool {
        self.myself().is_master()
    }

    pub(crate) fn save(&mut self) {
        self.todo.save = true;
    }

    pub(crate) fn save_fsync(&mut self) {
        self.todo.save = true;
        self.todo.fsync = true;
    }

    pub(crate) fn save_update(&mut self) {
        self.todo.save = true;
        self.todo.update_state = true;
    }

    pub(crate) fn routes_changed(&mut self) {
        self.scratch.routes_changed = true;
    }

    /// Adds a node to the table (cluster.c `clusterAddNode`). Nothing happens if the table has a
    /// node with this name already.
    pub(crate) fn insert_peer(&mut self, peer: Peer) {
        let Err(at) = self.peers.binary_search_by(|p| p.id.cmp(&peer.id)) else { return };
        for owner in &mut self.owners {
            if *owner != NO_OWNER && usize::from(*owner) >= at {
                *owner += 1;
            }
        }
        self.peers.insert(at, peer);
        self.scratch.shortcuts = Shortcuts::of(&self.peers);
        self.routes_changed();
    }

    /// Removes a node from the table (cluster.c `clusterDelNode`, 7.0:1200). Its slots lose their
    /// owner, and its replicas lose their master. Open slots that name it are closed, and its
    /// failure reports are removed. The shell closes its connections.
    pub(crate) fn remove_peer(&mut self, id: &NodeId, out: &mut Effects) {
        let Some(at) = self.index(id) else { return };
        let open = |map: &BTreeMap<Slot, NodeId>| -> Vec<Slot> {
            map.iter().filter(|(_, n)| *n == id).map(|(&s, _)| s).collect()
        };
        self.replaced_by.take_if(|successor| successor == id);
        self.resetting.remove(id);
        for slot in open(&self.migrating) {
            self.set_migrating(slot, None);
        }
        for slot in open(&self.importing) {
            self.set_importing(slot, None);
        }
        for slot in open(&self.recent_imports) {
            self.set_recent_import(slot, None);
        }
        for slot in self.peers[at].slots.iter().collect::<Vec<_>>() {
            self.unbind(slot);
        }
        for report in &self.peers[at].reports {
            out.push(Effect::Cancel(Timer::ReportExpires { subject: *id, reporter: report.reporter }));
        }
        for i in 0..self.peers.len() {
            if self.peers[i].reports.iter().any(|r| r.reporter == *id) {
                self.peer_at(i).reports.retain(|r| r.reporter != *id);
                let subject = self.peers[i].id;
                out.push(Effect::Cancel(Timer::ReportExpires { subject, reporter: *id }));
            }
            if self.peers[i].master == Some(*id) {
                self.peer_at(i).master = None;
            }
        }
        if self.peers[at].in_handshake() {
            out.push(Effect::Cancel(Timer::HandshakeExpires(*id)));
        }
        self.false_offsets.remove(id);
        self.saw_master_fail.remove(id);
        self.shards.remove(id);
        if self.voted_about.remove(id) {
            out.push(Effect::Cancel(Timer::VoteExpires(*id)));
        }
        if self.manual == ManualFailover::Stopped(*id) {
            self.manual = ManualFailover::None;
            out.push(Effect::StopWrites(false));
            out.push(Effect::Cancel(Timer::ManualFailoverEnds));
        }
        self.peers.remove(at);
        self.scratch.shortcuts = Shortcuts::of(&self.peers);
        for owner in &mut self.owners {
            if *owner != NO_OWNER && usize::from(*owner) > at {
                *owner -= 1;
            }
        }
        out.push(Effect::Removed(*id));
        self.routes_changed();
    }

    /// Gives a node in handshake its real name (cluster.c `clusterRenameNode`). Nothing happens if
    /// another node has that name. What an operator has set for the placeholder now holds for the
    /// real name. Failure reports about the placeholder are dropped, because no correct node sends
    /// any.
    pub(crate) fn rename_peer(&mut self, from: &NodeId, to: NodeId, out: &mut Effects) {
        let Some(at) = self.index(from).filter(|_| self.index(&to).is_none()) else { return };
        let slots: Vec<Slot> = self.peers[at].slots.iter().collect();
        for &slot in &slots {
            self.unbind(slot);
        }
        let mut peer = self.peers.remove(at);
        for owner in &mut self.owners {
            if *owner != NO_OWNER && usize::from(*owner) > at {
                *owner -= 1;
            }
        }
        for report in core::mem::take(&mut peer.reports) {
            out.push(Effect::Cancel(Timer::ReportExpires { subject: *from, reporter: report.reporter }));
        }
        let flags = peer.flags;
        peer.id = to;
        peer.digest.forget();
        self.insert_peer(peer);
        let now = self.index(&to).expect("just inserted");
        slots.iter().for_each(|&slot| self.bind(slot, now));
        self.peer_at(now).flags = flags;
        let named = |map: &BTreeMap<Slot, NodeId>| -> Vec<Slot> {
            map.iter().filter(|(_, n)| *n == from).map(|(&s, _)| s).collect()
        };
        for slot in named(&self.migrating) {
            self.set_migrating(slot, Some(to));
        }
        for slot in named(&self.importing) {
            self.set_importing(slot, Some(to));
        }
        for slot in named(&self.recent_imports) {
            self.set_recent_import(slot, Some(to));
        }
        for i in 0..self.peers.len() {
            if self.peers[i].master == Some(*from) {
                self.peer_at(i).master = Some(to);
            }
        }
        out.push(Effect::Cancel(Timer::HandshakeExpires(*from)));
        out.push(Effect::Rename { from: *from, to });
    }

    /// Returns a name that no node in the table has. It is random, or the smallest free name of the
    /// reserved range.
    pub(crate) fn fresh_name(&self, dice: Dice) -> NodeId {
        match dice {
            Dice::Roll(bits) => (0u128..)
                .map(|n| NodeId::from_seed(bits.wrapping_add(n)))
                .find(|id| self.index(id).is_none())
                .expect("a table has fewer than 2^128 nodes"),
            Dice::Least => (0..10_000u16)
                .map(|n| {
                    let mut name = [b'h'; 40];
                    let mut rest = n;
                    for b in name[36..].iter_mut().rev() {
                        *b = b'0' + (rest % 10) as u8;
                        rest /= 10;
                    }
                    NodeId::parse(&name).expect("letters and digits")
                })
                .find(|id| self.index(id).is_none())
                .expect("fewer than 10,000 placeholders"),
        }
    }

    /// Whether the node `id` has at least one replica in my table.
    pub(crate) fn has_replica(&self, id: &NodeId) -> bool {
        self.peers.iter().any(|p| p.is_replica() && p.master == Some(*id))
    }

    /// Clears MIGRATE_TO of a master that has just lost its last replica (cluster.c
    /// `clusterNodeRemoveSlave`).
    pub(crate) fn left_master(&mut self, master: Option<NodeId>) {
        if let Some(m) = master
            && !self.has_replica(&m)
            && let Some(p) = self.peer_mut(&m)
        {
            p.flags = p.flags.without(Flags::MIGRATE_TO);
        }
    }

    /// Sets MIGRATE_TO of a master that has just got a replica (cluster.c `clusterNodeAddSlave`).
    pub(crate) fn joined_master(&mut self, master: &NodeId) {
        if let Some(p) = self.peer_mut(master) {
            p.flags = p.flags.with(Flags::MIGRATE_TO);
        }
    }
}

#[cfg(feature = "check")]
impl NodeState {
    /// Returns this state without reports about masters with slots that are FAIL. It serves to
    /// compare worlds with and without such reports.
    pub fn without_reports_of_failed(&self) -> Self {
        let mut bare = self.clone();
        for p in bare.peers.iter_mut().filter(|p| p.is_fail() && p.is_voting()) {
            p.reports.clear();
        }
        bare
    }

    /// Returns this state without reports about nodes that are neither PFAIL nor FAIL. No step
    /// reads them before that changes.
    pub fn without_reports_of_unsuspected(&self) -> Self {
        let mut bare = self.clone();
        for p in bare.peers.iter_mut().filter(|p| !p.is_pfail() && !p.is_fail()) {
            p.reports.clear();
        }
        bare
    }

    /// Replaces the failure reports about a node by reports of these nodes.
    pub(crate) fn hold_reports(&mut self, about: &NodeId, reporters: BTreeSet<NodeId>) {
        if let Some(peer) = self.peer_mut(about) {
            peer.reports =
                reporters.into_iter().map(|reporter| Report { reporter, before_fail: false }).collect();
        }
    }

    /// Forgets the reports about each node for which `about` returns `true`.
    pub(crate) fn forget_reports(&mut self, about: impl Fn(&NodeId) -> bool) {
        self.peers.iter_mut().filter(|p| about(&p.id)).for_each(|p| p.reports.clear());
    }
}
