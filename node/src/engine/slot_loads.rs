//! Counts what commands cost for each slot, while `cluster-slot-stats-enabled` asks for that.

use std::time::Duration;

use slotproof_model::{SLOTS, Slot, key_slot};

use super::Command;
use crate::resp::Args;

/// What the commands of one slot have cost.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Load {
    pub(crate) time: Duration,
    pub(crate) input_bytes: usize,
    pub(crate) output_bytes: usize,
}

/// The load of each slot. It is empty while nothing is counted.
#[derive(Debug, Default)]
pub(crate) struct SlotLoads(Vec<Load>);

impl SlotLoads {
    pub(crate) fn is_on(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn switch(&mut self, on: bool) {
        self.0.resize(if on { SLOTS.into() } else { 0 }, Load::default());
        self.0.shrink_to_fit();
    }

    pub(crate) fn of(&self, slot: Slot) -> Load {
        self.0.get(slot.index()).copied().unwrap_or_default()
    }

    /// Sets the loads of the chosen slots to zero.
    pub(crate) fn reset(&mut self, is_chosen: impl Fn(Slot) -> bool) {
        for (_, load) in (0..SLOTS).zip(&mut self.0).filter(|(slot, _)| is_chosen(Slot::new(*slot))) {
            *load = Load::default();
        }
    }

    /// Counts a request that has its reply, for the slot of its first key.
    pub(super) fn add(&mut self, command: &Command, args: Args<'_>, time: Duration, output_bytes: usize) {
        if self.is_on()
            && let Some(key) = command.keys(args).next()
        {
            // A length has a mark before its digits, and a line end after them.
            let head = |len: usize| len.max(1).ilog10() as usize + 4;
            let load = &mut self.0[key_slot(key).index()];
            load.time += time;
            load.input_bytes +=
                head(args.len()) + args.iter().map(|arg| head(arg.len()) + arg.len() + 2).sum::<usize>();
            load.output_bytes += output_bytes;
        }
    }
}
