//! Moves no further key while a former target is away that can take its shard back. A node of Valkey does that
//! with an open import (`docs/findings/old-target-returns`), and any node with an epoch that nobody has heard of.

use std::io;
use std::time::Instant;

use slotproof_model::recipe::{SlotMove, Wait};
use slotproof_model::{NodeId, Saved, Slot};

use crate::admin::reshard::confirm::RETRY_PAUSE;
use crate::admin::reshard::waits::pause;
use crate::admin::reshard::{Move, Observer, Operator};

/// The wait for a former target, in node timeouts.
const TIMEOUTS: u32 = 3;

impl Operator {
    /// Lets moves go on without former targets. The operator has said that absent masters stay away.
    pub(crate) fn give_up_absent_masters(&mut self) {
        self.guard.gives_up_absent = true;
    }

    /// Returns the targets that were replaced while they took a slot.
    fn replaced_claimants(&self) -> Vec<NodeId> {
        self.guard.claimants.iter().copied().filter(|id| self.replaced.contains_key(id)).collect()
    }

    /// Adds these targets to a recipe.
    pub(super) fn after_claims(&self, recipe: SlotMove, view: &Saved) -> SlotMove {
        self.replaced_claimants().into_iter().fold(recipe, |recipe, id| {
            match self.guard.unmodified.get(&id) {
                Some(Some(rules)) => recipe.after_claim(id, self.successor(id), view, rules),
                _ => recipe,
            }
        })
    }

    /// Tells the user of each such target that can take its shard back. This slot may be the last one.
    /// The others are dropped: the epoch of the election, which clears them, is gone once the successor takes another.
    pub(in crate::admin::reshard) fn note_rivals(&mut self, it: &Move) {
        let Some(&first) = self.replaced_claimants().first() else { return };
        let Ok((view, entry)) = self.ask_another(&first, |it| Ok((it.view()?.saved, it.address()))) else {
            return;
        };
        let waits = self.after_claims(SlotMove::new(it.from, it.to).guarded([]), &view).preparation();
        let is_rival = |id| waits.contains(&Wait::Demoted(id));
        self.guard.claimants.retain(|&id| !self.replaced.contains_key(&id) || is_rival(id));
        for node in view.nodes.iter().filter(|node| is_rival(node.id)) {
            self.guard.warn(format!(
                "{}:{} was replaced while it took a slot. If it starts again, it can take its shard back with \
                 old data. Unless it is a replica by now, keep it down, and run slotproof cluster del-node {entry} {}",
                node.address.ip, node.address.port, node.id
            ));
        }
    }

    /// Waits until the target knows a former master as a replica, or has forgotten it.
    pub(in crate::admin::reshard) fn wait_until_demoted(
        &mut self,
        former: NodeId,
        it: &Move,
        observer: Observer<'_>,
    ) -> io::Result<()> {
        let (begun, gives_up) = (Instant::now(), self.guard.gives_up_absent);
        let target = self.master(&it.to)?;
        let limit = target.node_timeout_or_usual().saturating_mul(TIMEOUTS);
        while let Some(node) =
            target.view()?.saved.nodes.iter().find(|n| n.id == former && n.master.is_none())
        {
            let risk = format!(
                "{}:{} may have been the target. If it starts again after the move, it can take its shard back with old data",
                node.address.ip, node.address.port
            );
            let removal = format!("slotproof cluster del-node {} {former}", target.address());
            if gives_up {
                self.guard.warn(format!("{risk}. Do not start it before {removal}"));
                break;
            }
            if begun.elapsed() >= limit {
                let advice = match target.view()?.saved.importing.contains_key(&Slot::new(it.slot)) {
                    true => "the slot stays open, and clients find all its keys. Start that node now, or",
                    false => "no further slot moves. Keep that node down, and",
                };
                return Err(io::Error::other(format!("{risk}. So {advice} run {removal}")));
            }
            pause(it, observer, RETRY_PAUSE)?;
        }
        Ok(())
    }
}
