//! Finds a cluster at rest, and notices whether keys have moved between its masters since then.
//!
//! A move that is still under way leaves an open slot or a job. A finished one changes the owners, and a
//! move there and back raises a config epoch. Keys that have moved without their slot show in the
//! statistics of RESTORE-ASKING.

use std::collections::BTreeMap;

use slotproof_model::{NodeId, SlotSet};

use crate::admin::client::Access;
use crate::admin::findings::{Kind, wait_for_agreement};
use crate::admin::manager::shell::quote;
use crate::admin::manager::{Survey, jobs};
use crate::admin::observe::Reading;
use crate::admin::{Result, failed};

/// The masters that own slots.
pub(super) struct Layout(BTreeMap<NodeId, Owner>);

struct Owner {
    slots: SlotSet,
    epoch: u64,
    imports: Option<String>,
}

impl Layout {
    /// Surveys a cluster in which each slot has one owner, and none is moving.
    pub(super) fn at_rest(entry: &str, access: &Access) -> Result<(Survey, Self)> {
        let (mut survey, found) = wait_for_agreement(entry, access)?;
        if let Some(absent) = survey.missed().next() {
            return Err(failed(format!("a master does not answer: {}", absent.why)));
        }
        let entry = quote(entry);
        if let Some(slot) = found.of(Kind::OpenSlot).find_map(|it| it.slot) {
            return Err(failed(format!(
                "slot {slot} is being moved. Wait for the end of the move, or finish it: slotproof cluster fix {entry}"
            )));
        }
        jobs::certainly_none(&mut survey)?;
        if !found.is_good() {
            return Err(failed(format!(
                "the nodes do not agree on one owner for each slot. slotproof cluster check {entry} shows why. \
                 New nodes need slotproof cluster create first"
            )));
        }
        let mut owners = BTreeMap::new();
        for master in survey.members.iter_mut().filter(|m| m.is_master() && !m.slots.is_empty()) {
            let counters =
                Reading::take_sections(&mut master.peer, &["commandstats"])?.required(&master.peer)?;
            let imports = counters.field("cmdstat_restore-asking").map(str::to_owned);
            owners.insert(master.id, Owner { slots: master.slots.clone(), epoch: master.epoch, imports });
        }
        Ok((survey, Self(owners)))
    }

    /// Returns an error if the cluster of the first survey has changed.
    pub(super) fn is_unchanged(&self, first: &Survey) -> Result<()> {
        let (_, now) = Self::at_rest(&first.entry, &first.access)?;
        for (id, before) in &self.0 {
            let change = match now.0.get(id) {
                None => "has lost its slots",
                Some(it) if it.slots != before.slots => "has other slots",
                Some(it) if it.epoch != before.epoch => "has a new config epoch",
                Some(it) if it.imports != before.imports => "has got keys by MIGRATE",
                Some(_) => continue,
            };
            return Err(failed(format!(
                "keys may have moved meanwhile, because {} {change}",
                first.called(id)
            )));
        }
        Ok(())
    }
}
