//! The splits of all slots of a shard.
//!
//! A slot is *pinned* while the data has its role. The role in any other slot follows the claim in nodes.conf:
//! the shard is the sole owner, or has none. So a claim may change only under a committed pin, and a pin goes
//! only after the commit of a claim that agrees with it.
//!
//! Changes are committed in *batches*. A message that [awaits its commit](Split::awaits_commit) leaves when the
//! shell reports its batch.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Call, Message, Record, Records, Role, Shard, Split, Steering};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

/// The name of a key.
pub type Key = Box<[u8]>;

/// For this number of ticks a pin stays for a command or a founder that may need it.
pub(super) const HOLD_TICKS: u32 = 5;
/// The greatest number of ticks between two repetitions of a message, or of a refused offer.
const LONGEST_PAUSE: u32 = 8;
/// Further messages are dropped while this number waits for the gate.
const MOST_HELD: usize = 1 << 20;
/// Each TAKEOVER raises a shard's numbers from this bit on, above all that it may have forgotten.
const TAKEOVER_BIT: u32 = 40;

/// What the splits ask about the keys. One that has expired counts until it is deleted.
pub trait Keys {
    /// Whether the data has this key.
    fn has(&self, key: &[u8]) -> bool;
    /// Whether it has a key of this slot.
    fn has_any(&self, slot: Slot) -> bool;
}

/// What travels beside a message. Only progress depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Remark {
    /// Nothing.
    #[default]
    None,
    /// A question and its answer have the id of the client that waits.
    Asker(u64),
    /// The MIGRATE of this call has the option REPLACE.
    Replaces,
    /// The sender claims the slot or is about to, and is no source that has sent it away.
    Keeps,
    /// Why a call was refused, as an error with its code.
    Refusal(Box<str>),
}

/// A message between this shard and a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parcel {
    /// The other shard.
    pub peer: u64,
    /// The slot that it is about.
    pub slot: Slot,
    /// The message.
    pub message: Message<u64, Key>,
    /// Its remark.
    pub remark: Remark,
}

/// What the shell has to do after the steps of a turn, before any request runs.
#[derive(Debug, Default)]
#[must_use]
pub struct Changes {
    /// It writes these into its stream, in one transaction with the keys that it has stored or deleted.
    pub records: Option<Records>,
    /// Another shard may create keys of these slots now. Clients that watch or cache a missing key hear of that.
    pub left: Vec<Slot>,
    /// The slots that may have lost keys with a forgotten shard.
    pub lost: Vec<Slot>,
}

#[derive(Clone, Debug)]
pub(super) struct Pinned {
    pub(super) split: Split<u64, Key>,
    /// The batch that has the pin.
    pub(super) since: u64,
    /// The ticks since its last call or round began.
    pub(super) age: u32,
    /// The ticks for which the pin stays in any case.
    pub(super) hold: u32,
    /// The ticks until a refused call is made again, and the next such pause.
    pub(super) pause: (u32, u32),
    /// The ticks for which a command that takes the slot still waits for the offer of its owner, once that was asked.
    pub(super) wish: Option<u32>,
    /// Whether ADDSLOTS has claimed the slot, and the shard has had no role since.
    pub(super) is_added: bool,
    /// Whether the keys of the open call replace those of the peer.
    pub(super) replaces: bool,
    /// The number of the last refused call, and the peer's reason.
    pub(super) refusal: Option<(u64, Box<str>)>,
}

/// The splits of a shard, as one of its nodes has them. Only the master takes steps.
#[derive(Clone, Debug, Default)]
pub struct Splits {
    pub(super) shard: u64,
    pub(super) pinned: BTreeMap<Slot, Pinned>,
    /// The numbers of slots that were pinned before.
    pub(super) numbers: BTreeMap<Slot, Record<u64, Key>>,

    // A node loses the other fields with its role.
    pub(super) peers: Vec<u64>,
    forgotten: Vec<u64>,
    may_found: bool,
    /// The last batch that is closed, the last that is committed, and the last in which the claims may have changed.
    closed: u64,
    pub(super) committed: u64,
    steered: u64,
    /// Whether something waits for the open batch.
    is_awaited: bool,
    pub(super) unwritten: BTreeSet<Slot>,
    left: Vec<Slot>,
    lost: Vec<Slot>,
    /// The messages that wait, each with its batch, and those that may leave.
    held: VecDeque<(u64, Parcel)>,
    ready: Vec<Parcel>,
}

/// The shard as the rules of one slot see it.
pub(super) struct Host<'a> {
    pub(super) slot: Slot,
    pub(super) keys: &'a dyn Keys,
    pub(super) peers: &'a [u64],
    pub(super) has_room: &'a dyn Fn() -> bool,
    pub(super) may_have_lost_steps: bool,
}

impl<'a> Host<'a> {
    pub(super) fn new(slot: Slot, keys: &'a dyn Keys, peers: &'a [u64]) -> Self {
        Self { slot, keys, peers, has_room: &|| true, may_have_lost_steps: false }
    }
}

impl Shard<u64, Key> for Host<'_> {
    fn has(&self, key: &Key) -> bool {
        self.keys.has(key)
    }

    fn is_empty(&self) -> bool {
        !self.keys.has_any(self.slot)
    }

    fn has_room(&self) -> bool {
        (self.has_room)()
    }

    fn peers(&self) -> &[u64] {
        self.peers
    }

    fn may_have_lost_steps(&self) -> bool {
        self.may_have_lost_steps
    }
}

impl Pinned {
    pub(super) fn new(me: u64, record: Record<u64, Key>, since: u64) -> Self {
        let split = Split::new(me, record, Steering { owner: None, mark: None });
        // An open call is repeated at the next tick.
        Self {
            split,
            since,
            age: 1,
            hold: 0,
            pause: (0, 1),
            wish: None,
            is_added: false,
            replaces: false,
            refusal: None,
        }
    }

    pub(super) fn steer(&mut self, steering: Steering<u64>) {
        let before = self.split.steering();
        if steering != before {
            self.pause = (0, 1);
            self.split.steer(steering);
        }
    }

    /// Notes a refusal. The next call that needs no request comes later each time.
    pub(super) fn note_refusal(&mut self, why: Box<str>) {
        self.refusal = Some((self.split.record.sent, why));
        self.pause = (self.pause.1, LONGEST_PAUSE.min(2 * self.pause.1));
    }
}

/// The turns of a master. The shell begins each with [`Self::look`], and ends it with [`Self::advance`] and
/// [`Self::take_changes`]. It takes one only while it may add to its stream.
impl Splits {
    pub(super) fn of(shard: u64) -> Self {
        Self { shard, ..Self::default() }
    }

    /// Returns the name of this shard, if this node may take steps. A node that `is_foreign` runs another server.
    pub fn look(&mut self, core: &NodeState, is_foreign: &dyn Fn(&NodeId) -> bool) -> Option<u64> {
        core.led_shard().filter(|shard| *shard == self.shard)?;
        let peers = core.other_shards();
        if peers != self.peers {
            // A round may be waiting only for a shard that has gone.
            self.pinned.values_mut().for_each(|it| it.split.founding = None);
            self.peers = peers;
        }
        self.forgotten = core.forgotten_shards(is_foreign);
        self.may_found = core.has_heard_of_all_shards(is_foreign);
        Some(self.shard)
    }

    /// Notes that the claims of this master may have changed.
    pub fn note_new_routes(&mut self) {
        self.steered = self.batch();
    }

    pub(super) fn batch(&self) -> u64 {
        self.closed + 1
    }

    /// Returns what the table of slots and the marks say.
    pub(super) fn steering(&self, core: &NodeState, slot: Slot) -> Steering<u64> {
        let me = self.shard;
        let other = |node: &NodeId| core.linearizable_shard_of(*node).filter(|shard| *shard != me);
        match core.myself().slots.contains(slot) {
            true => Steering { owner: Some(me), mark: core.migrating().get(&slot).and_then(other) },
            false => Steering {
                owner: core.owner(slot).and_then(|owner| other(&owner.id)),
                // No rule reads the source of an import.
                mark: core.importing().get(&slot).map(|source| other(source).unwrap_or(me)),
            },
        }
    }

    /// Returns the pin that a slot without one would get, unless a job is moving it.
    pub(super) fn unpinned(&self, core: &NodeState, slot: Slot) -> Option<Pinned> {
        let role = core.myself().slots.contains(slot).then_some(Role::Sole);
        let record = Record { role, ..self.numbers.get(&slot).cloned().unwrap_or_default() };
        let sent = record.sent.max(self.least_number(core));
        (!core.is_moved_by_job(slot))
            .then(|| Pinned::new(self.shard, Record { sent, ..record }, self.batch()))
    }

    fn least_number(&self, core: &NodeState) -> u64 {
        core.takeovers_of(self.shard) << TAKEOVER_BIT
    }

    /// Pins a slot and takes a step in it. Returns `None` for a slot that a job is moving.
    pub(super) fn edit<T>(
        &mut self,
        core: &NodeState,
        slot: Slot,
        step: impl FnOnce(&mut Pinned, &[u64]) -> T,
    ) -> Option<T> {
        if !self.pinned.contains_key(&slot) {
            self.pinned.insert(slot, self.unpinned(core, slot)?);
            self.numbers.remove(&slot);
            self.unwritten.insert(slot);
        }
        let (steering, least) = (self.steering(core, slot), self.least_number(core));
        let pinned = self.pinned.get_mut(&slot)?;
        pinned.steer(steering);
        let outline = |it: &Record<u64, Key>| (it.role, it.sent, it.call.is_some(), it.seen.clone());
        let before = outline(&pinned.split.record);
        if pinned.split.record.call.is_none() && pinned.split.founding.is_none() {
            pinned.split.record.sent = before.1.max(least);
        }
        let result = step(pinned, &self.peers);
        let after = outline(&pinned.split.record);
        pinned.is_added &= after.0.is_none();
        let creates_keys = |role| matches!(role, Some(Role::Sole | Role::Home(_)));
        if creates_keys(before.0) && !creates_keys(after.0) {
            self.left.push(slot);
        }
        if after.1 != before.1 {
            pinned.age = 0;
            self.post_unanswered(slot);
        }
        if after != before {
            self.unwritten.insert(slot);
        }
        Some(result)
    }

    fn post_unanswered(&mut self, slot: Slot) {
        let Some(pinned) = self.pinned.get(&slot) else { return };
        let parcel = |peer: &u64| {
            let message = pinned.split.unanswered(*peer)?;
            let remark = match message {
                Message::Call { call: Call::Keys(_), .. } if pinned.replaces => Remark::Replaces,
                Message::Inquiry { .. } if pinned.split.steering.mark.is_none() => Remark::Keeps,
                _ => Remark::None,
            };
            Some(Parcel { peer: *peer, slot, message, remark })
        };
        Vec::from_iter(self.peers.iter().filter_map(parcel)).into_iter().for_each(|parcel| self.post(parcel));
    }

    pub(super) fn post(&mut self, parcel: Parcel) {
        if self.pinned.get(&parcel.slot).is_none_or(|it| it.split.awaits_commit(&parcel.message)) {
            self.held.extend((self.held.len() < MOST_HELD).then_some((self.batch(), parcel)));
            self.is_awaited = true;
        } else {
            self.ready.push(parcel);
        }
    }

    /// Whether a slot that ADDSLOTS has claimed is not served yet. Scripts wait for the state ok before they write.
    pub fn awaits_founding(&self, core: &NodeState) -> bool {
        self.pinned.iter().any(|(slot, it)| it.is_added && core.myself().slots.contains(*slot))
    }

    /// Returns the further lines of CLUSTER INFO, while a slot is pinned.
    pub fn info(&self, core: &NodeState) -> String {
        let awaited = |(slot, pinned): (&Slot, &Pinned)| {
            let is_silent =
                |peer: &&u64| pinned.age >= LONGEST_PAUSE && pinned.split.unanswered(**peer).is_some();
            let node = core.master_of_shard(*self.peers.iter().find(is_silent)?)?;
            Some(format!("cluster_split_waits_for:the answer of node {node} about slot {slot}\r\n"))
        };
        match self.pinned.len() {
            0 => String::new(),
            count => {
                format!("cluster_split_slots:{count}\r\n")
                    + &self.pinned.iter().find_map(awaited).unwrap_or_default()
            }
        }
    }

    /// Lets time pass, and repeats the messages without an answer. The shell calls it about ten times a second.
    pub fn tick(&mut self, core: &NodeState) {
        // While the gate is shut, repetitions would only pile up behind it.
        let is_stuck = self.held.front().is_some_and(|(batch, _)| *batch < self.closed);
        let mut due = Vec::new();
        for (slot, pinned) in &mut self.pinned {
            pinned.age = pinned.age.saturating_add(1);
            (pinned.hold, pinned.pause.0) = (pinned.hold.saturating_sub(1), pinned.pause.0.saturating_sub(1));
            pinned.wish = pinned.wish.map(|ticks| ticks.saturating_sub(1));
            let is_due = [2, 4].contains(&pinned.age) || pinned.age.is_multiple_of(LONGEST_PAUSE);
            due.extend((is_due && !is_stuck).then_some((*slot, pinned.split.record.peer())));
        }
        for (slot, peer) in due {
            self.post_unanswered(slot);
            if let Some(peer) = peer
                && self.may_have_lost_steps(core, peer)
            {
                // A peer that has lost its role says DONE to this.
                self.post(Parcel {
                    peer,
                    slot,
                    message: Message::Question(Vec::new()),
                    remark: Remark::None,
                });
            }
        }
    }

    pub(super) fn may_have_lost_steps(&self, core: &NodeState, peer: u64) -> bool {
        core.takeovers_of(self.shard) > 0 || core.takeovers_of(peer) > 0
    }

    /// Makes the calls that need no request, and removes the pins that are not needed any more.
    pub fn advance(&mut self, core: &NodeState, keys: &dyn Keys) {
        let marked = core.migrating().keys().chain(core.importing().keys());
        let (may_found, forgotten) = (self.may_found, self.forgotten.clone());
        for slot in BTreeSet::from_iter(marked.chain(self.pinned.keys()).copied()) {
            let has_lost_keys = self.edit(core, slot, |pinned, peers| {
                let has_lost_keys = pinned.forget_lost_shards(core, &forgotten);
                // A source that has sent all keys claims the slot only for a moment.
                let is_drained = pinned.split.steering.mark.is_some() && pinned.age < 2;
                let waits = pinned.split.record.role.is_none() && (is_drained || !may_found);
                if pinned.pause.0 == 0 && !waits {
                    pinned.split.advance(&Host::new(slot, keys, peers));
                }
                has_lost_keys
            });
            self.lost.extend((has_lost_keys == Some(true)).then_some(slot));
            self.unpin_if_settled(core, slot);
        }
    }

    fn unpin_if_settled(&mut self, core: &NodeState, slot: Slot) {
        let Some(pinned) = self.pinned.get(&slot) else { return };
        let is_marked = core.migrating().contains_key(&slot) || core.importing().contains_key(&slot);
        let record = &pinned.split.record;
        let agrees = record.role == core.myself().slots.contains(slot).then_some(Role::Sole);
        let needed = pinned.since.max(self.steered);
        self.is_awaited |= pinned.since == self.batch();
        if !agrees || is_marked || record.call.is_some() || pinned.hold > 0 {
            return;
        }
        self.is_awaited |= needed == self.batch();
        if needed <= self.committed
            && let Some(pinned) = self.pinned.remove(&slot)
        {
            self.keep_numbers(slot, pinned.split.record);
            self.unwritten.insert(slot);
        }
    }

    /// Returns what the steps since the last call have changed.
    pub fn take_changes(&mut self) -> Changes {
        let unwritten = core::mem::take(&mut self.unwritten);
        let (left, lost) = (core::mem::take(&mut self.left), core::mem::take(&mut self.lost));
        Changes { records: self.records_of(unwritten.into_iter()), left, lost }
    }

    /// Closes the open batch if something waits for it, and returns its number. The shell then asks its gate for a
    /// mark behind all changes, and behind the claims of this master.
    pub fn close_batch(&mut self) -> Option<u64> {
        core::mem::take(&mut self.is_awaited).then(|| {
            self.closed += 1;
            self.closed
        })
    }

    /// Notes that the mark of a batch has passed the gate.
    pub fn commit(&mut self, batch: u64) {
        self.committed = batch;
        while let Some((_, parcel)) = self.held.pop_front_if(|(needed, _)| *needed <= batch) {
            self.ready.push(parcel);
        }
    }

    /// Returns the messages that may leave.
    pub fn take_parcels(&mut self) -> Vec<Parcel> {
        core::mem::take(&mut self.ready)
    }
}

impl Pinned {
    /// Gives up the shards that have ended or were forgotten. Returns whether that can lose keys.
    fn forget_lost_shards(&mut self, core: &NodeState, forgotten: &[u64]) -> bool {
        let record = &self.split.record;
        let open = [record.peer(), record.call.as_ref().map(|(to, _)| *to)];
        let ended = Vec::from_iter(record.seen.keys().copied().filter(|shard| core.has_ended(*shard)));
        let mut has_lost_keys = false;
        for shard in open.into_iter().flatten().chain(ended) {
            // A shard takes its last view only without a split.
            let is_forgotten = forgotten.contains(&shard);
            if is_forgotten || core.has_ended(shard) {
                has_lost_keys |= self.split.forget(shard) && is_forgotten;
            }
        }
        has_lost_keys
    }
}
