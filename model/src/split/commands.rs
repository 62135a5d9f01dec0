//! What the commands of an operator wait for while slots are split: those of CLUSTER, and MIGRATE.

use super::table::{HOLD_TICKS, Host};
use super::{Call, Key, Keys, Message, Migration, Parcel, Remark, Splits};
use crate::state::NodeState;
use crate::types::slot::Slot;
use crate::vocabulary::command::{Command, SetSlot};

/// One call has at most this number of keys, and a further key only while their names have fewer bytes.
const MOST_KEYS: usize = 4096;
const MOST_BYTES: usize = 1 << 20;
/// A command that takes a slot waits for this number of ticks at most until its owner has heard of that.
const WISH_TICKS: u32 = 3;

/// What a MIGRATE to another linearizable shard has done.
#[derive(Clone, Copy, Debug, Default)]
pub struct Transfer {
    /// The number of its open call, and whether that has keys.
    call: Option<(u64, bool)>,
    /// How many of its calls have ended.
    pub ended_calls: u64,
    /// Whether the peer has taken a key.
    pub has_moved: bool,
}

impl Transfer {
    /// Whether keys of the MIGRATE are frozen, and move if the peer accepts them.
    pub fn has_sent_keys(&self) -> bool {
        self.call.is_some_and(|(_, has_keys)| has_keys)
    }
}

/// A MIGRATE to another linearizable shard.
#[derive(Clone, Copy, Debug)]
pub struct Order<'a> {
    /// That shard.
    pub to: u64,
    /// The slot of the keys.
    pub slot: Slot,
    /// The keys.
    pub keys: &'a [&'a [u8]],
    /// Whether it has the option REPLACE.
    pub replaces: bool,
}

impl Splits {
    /// Takes the next step of a MIGRATE. Returns whether it has ended, or the error of the peer. A MIGRATE of a shard
    /// without a role ends at once: such keys are no part of the slot, and are sent as any other write.
    pub fn migrate(
        &mut self,
        core: &NodeState,
        data: &dyn Keys,
        order: Order<'_>,
        transfer: &mut Transfer,
    ) -> Result<bool, Box<str>> {
        let Order { to, slot, keys, replaces } = order;
        if let Some((number, has_keys)) = transfer.call {
            let pinned = self.pinned.get(&slot);
            if pinned.is_some_and(|it| it.split.record.call.is_some() && it.split.record.sent == number) {
                return Ok(false);
            }
            if let Some((_, why)) = pinned.and_then(|it| it.refusal.as_ref()).filter(|it| it.0 == number) {
                return Err(why.clone());
            }
            transfer.call = None;
            transfer.ended_calls += 1;
            transfer.has_moved |= has_keys;
        }
        let (mut batch, mut bytes) = (Vec::<Key>::new(), 0);
        for key in keys.iter().filter(|key| data.has(key)).take(MOST_KEYS) {
            batch.extend((bytes < MOST_BYTES).then(|| Key::from(*key)));
            bytes += key.len();
        }
        if batch.is_empty() {
            return Ok(true);
        }
        if !self.peers.contains(&to) {
            return Err("ERR The shard of the target is forgotten, or is not linearizable any more".into());
        }
        let step = self.edit(core, slot, |pinned, peers| {
            let step = pinned.split.migrate(to, &batch, &Host::new(slot, data, peers));
            if let Migration::Sent | Migration::Offered = step {
                // The pin keeps the reason of a refusal.
                (pinned.replaces, pinned.hold) =
                    (replaces, u32::from(step == Migration::Offered) * HOLD_TICKS);
                transfer.call = Some((pinned.split.record.sent, step == Migration::Sent));
            }
            step
        });
        if step == Some(Migration::WantHome) {
            for peer in self.peers.clone() {
                self.post(Parcel { peer, slot, message: Message::WantHome, remark: Remark::None });
            }
        }
        let step = step.ok_or("ERR An atomic migration is moving this slot")?;
        Ok(step == Migration::NoKey)
    }

    /// Whether one of these keys is on its way to the home.
    pub fn freezes(&self, slot: Slot, keys: &[&[u8]]) -> bool {
        self.pinned.get(&slot).is_some_and(|it| keys.iter().any(|key| it.split.is_frozen(&Key::from(*key))))
    }

    /// Whether this master serves any key of a slot.
    pub fn has_role(&self, core: &NodeState, slot: Slot) -> bool {
        self.pinned.get(&slot).map_or(core.myself().slots.contains(slot), |it| it.split.record.role.is_some())
    }

    /// Whether the shard may create keys of a slot until an offer has its answer. A GETKEYSINSLOT that finds no
    /// key waits briefly for that, because a tool gives the slot away after it.
    pub fn is_offering(&self, slot: Slot) -> bool {
        self.pinned.get(&slot).is_some_and(|it| matches!(it.split.record.call, Some((_, Call::Home))))
    }

    /// Returns a slot for which the shard must not end: a peer relies on it, or it has keys and no claim.
    pub fn open_slot(&self, core: &NodeState, keys: &dyn Keys) -> Option<Slot> {
        let is_open = |slot: Slot, record: &super::Record<u64, Key>| {
            let is_unclaimed = record.role.is_some() && !core.myself().slots.contains(slot);
            record.peer().is_some() || record.call.is_some() || is_unclaimed && keys.has_any(slot)
        };
        let open = self.pinned.iter().find(|(slot, it)| is_open(**slot, &it.split.record));
        open.map(|(slot, _)| *slot).filter(|_| core.is_master())
    }

    /// Pins the slots whose claim a command changes.
    pub fn prepare(&mut self, core: &NodeState, command: &Command) {
        for slot in core.slots_to_pin(command) {
            if self.pinned.contains_key(&slot) || !core.may_change_claim(self.pin(slot)) {
                let owner = self.edit(core, slot, |pinned, _| {
                    pinned.hold = pinned.hold.max(HOLD_TICKS);
                    // The owner would defend the slot against the new claim, unless it has a pin.
                    let asks = pinned.split.record.role.is_none() && pinned.wish.is_none();
                    let owner = pinned.split.steering.owner.filter(|_| asks && !pinned.split.claims());
                    owner.inspect(|_| pinned.wish = Some(WISH_TICKS))
                });
                if let Some(peer) = owner.flatten() {
                    self.post(Parcel { peer, slot, message: Message::WantHome, remark: Remark::Keeps });
                }
            }
        }
    }

    /// Lets the pins of a command go, which has run.
    pub fn release(&mut self, command: &Command) {
        let named = match command {
            Command::AddSlots(list) | Command::DelSlots(list) => &list.slots,
            Command::SetSlot { slots, action: SetSlot::Node(_) } => slots,
            _ => return,
        };
        for slot in named {
            let Some(pinned) = self.pinned.get_mut(slot) else { continue };
            (pinned.hold, pinned.wish) = (0, None);
            pinned.is_added = matches!(command, Command::AddSlots(_)) && pinned.split.record.role.is_none();
        }
    }

    /// Whether a command would be refused now, or leave a slot open, and time alone may change that. The shell lets
    /// it wait for a limited time.
    pub fn delays(&self, core: &NodeState, keys: &dyn Keys, command: &Command) -> bool {
        let is_calling = |slot: &Slot| self.pinned.get(slot).is_some_and(|it| it.split.record.call.is_some());
        let is_early = |slot: &Slot| {
            let awaits_owner = self.pinned.get(slot).is_some_and(|it| it.wish > Some(0));
            awaits_owner || !core.may_change_claim(self.pin(*slot)) && !core.is_moved_by_job(*slot)
        };
        let waits = match command {
            Command::SetSlot { slots, action: SetSlot::Node(_) } => slots.iter().any(is_calling),
            Command::Reset { .. } | Command::Replicate(_) => self.open_slot(core, keys).is_some(),
            _ => false,
        };
        waits
            || core.slots_to_pin(command).iter().any(is_early)
            || core.unfit_for_move(command).is_some_and(|node| core.expects_view_of(node))
    }

    /// Returns the error of a command that would end a split with a loss.
    pub fn refusal(&self, core: &NodeState, keys: &dyn Keys, command: &Command) -> Option<String> {
        let (slot, who) = match command {
            Command::Reset { .. } | Command::Replicate(_) => (self.open_slot(core, keys)?, "this node"),
            Command::Forget(Ok(node)) => {
                let is_running = core.peer(node).is_some_and(|it| !it.is_pfail() && !it.is_fail());
                let shard = core.linearizable_shard_of(*node).filter(|it| core.known_members(*it) == [*node]);
                let shared =
                    self.pinned.iter().find(|(_, it)| shard.is_some() && it.split.record.peer() == shard);
                (*shared.filter(|_| is_running && core.is_master())?.0, "that node")
            }
            _ => return None,
        };
        Some(format!(
            "Slot {slot} is split between {who} and another shard. Finish the move, or run `slotproof cluster fix`"
        ))
    }
}
