//! Stops a move when its source or its target has restarted and may have lost writes. Roles and
//! slots do not show that, so the `run_id` is compared.

use std::collections::BTreeSet;

use slotproof_model::NodeId;
use slotproof_model::recipe::restart::may_go_on;

use super::Guard;
use crate::admin::client::Peer;
use crate::admin::manager::{Move, set_of};
use crate::admin::observe::Reading;
use crate::admin::reshard::Operator;
use crate::admin::{Result, failed};

/// The process of a master, and what depends on its memory.
#[derive(Debug, Default)]
pub(super) struct Process {
    run_id: String,
    is_durable: bool,
    /// Whether it has all data of an earlier process that this operator has seen.
    has_survived: bool,
    /// The slots of which it has got keys, and those of which it has given keys away.
    received: BTreeSet<u16>,
    given: BTreeSet<u16>,
}

impl Process {
    pub(super) fn read(master: &mut Peer, reading: &Reading) -> Result<Option<Self>> {
        let Some(run_id) = reading.field("run_id") else { return Ok(None) };
        Ok(Some(Self { run_id: run_id.into(), is_durable: reading.is_durable(master)?, ..Self::default() }))
    }

    /// Returns what a restart may have cost, as sentences that each begin with a full stop.
    fn harm(&self) -> String {
        let mut text = String::new();
        for (slots, harm) in [
            (&self.received, "It may lack moved keys, which their source has deleted"),
            (&self.given, "It may lack keys, or have old copies of moved ones"),
        ] {
            let range = |(first, last)| {
                if first == last { format!("[{first}]") } else { format!("[{first}-{last}]") }
            };
            let ranges = Vec::from_iter(set_of(slots.iter().copied()).ranges().map(range));
            if !ranges.is_empty() {
                text += &format!(". {harm}, in slots {}", ranges.join(","));
            }
        }
        text
    }
}

impl Guard {
    /// Notes that keys of a slot are about to move.
    pub(in crate::admin::reshard) fn note_batch(&mut self, it: &Move) {
        if let Some(source) = self.processes.get_mut(&it.from) {
            source.given.insert(it.slot);
        }
        if let Some(target) = self.processes.get_mut(&it.to) {
            target.received.insert(it.slot);
        }
    }

    pub(super) fn has_survived_restart(&self, master: &NodeId) -> bool {
        self.processes.get(master).is_some_and(|process| process.has_survived)
    }
}

impl Operator {
    /// Fails if one of these masters has restarted and may have lost writes. Each later call fails
    /// too, so a repeated step cannot pass.
    pub(in crate::admin::reshard) fn refuse_restarted(&mut self, masters: &[NodeId]) -> Result<()> {
        for id in masters {
            let Some((before, master)) = self.guard.processes.get_mut(id).zip(self.masters.get_mut(id))
            else {
                continue;
            };
            let Some(run_id) = master.run_id()?.filter(|now| *now != before.run_id) else { continue };
            if may_go_on(before.is_durable, Reading::of_info(master)?.is_durable(master)?) {
                before.run_id = run_id;
                before.has_survived = true;
                continue;
            }
            let mut text = format!(
                "{} has restarted, and has only the data of its files, so no further key was moved{}",
                master.address(),
                before.harm()
            );
            self.save_journal();
            if let Some(file) = self.guard.journal.as_ref().and_then(|journal| journal.file.as_ref()) {
                text +=
                    &format!(". {file:?} has a copy of the last batch, which slotproof cluster fix reads");
            }
            return Err(failed(text));
        }
        Ok(())
    }
}
