//! Moves no further key while a former target is away that can take its shard back. A node of Valkey does that
//! with an open import (`docs/findings/old-target-returns`), and any node with an epoch that nobody has heard of.

use std::collections::BTreeMap;
use std::time::Instant;

use slotproof_model::recipe::{SlotMove, Wait};
use slotproof_model::{NodeId, Saved, SavedNode, Slot};

use super::{Claim, Guard};
use crate::admin::manager::Move;
use crate::admin::reshard::confirm::RETRY_PAUSE;
use crate::admin::reshard::waits::pause;
use crate::admin::reshard::{Observer, Operator};
use crate::admin::{Result, failed};

/// The wait for a former target, in node timeouts.
const TIMEOUTS: u32 = 3;

impl Operator {
    /// Lets moves go on without former targets. The operator has said that absent masters stay away.
    pub(crate) fn give_up_absent_masters(&mut self) {
        self.guard.gives_up_absent = true;
    }

    /// Tells later runs of a target whose step has failed while it took a slot. This run may be killed
    /// before it knows whether a replica replaces that target.
    pub(in crate::admin::reshard) fn save_claim(&mut self, it: &Move) {
        if !self.guard.claimants.contains(&it.to) || self.guard.claims.contains_key(&it.to) {
            return;
        }
        match Claim::save(it.to, it.slot, self.target_shard(it)) {
            Ok(claim) => drop(self.guard.claims.insert(it.to, claim)),
            Err(e) => self.guard.warn(format!(
                "No later run will know that the target has failed while it took slot {} ({}). Set XDG_STATE_HOME \
                 to a directory for that",
                it.slot,
                e.kind()
            )),
        }
    }

    /// Reads what earlier runs have saved about this cluster. `view` is that of the target.
    pub(super) fn recall_claims(&mut self, it: &Move, view: &Saved) -> Result<()> {
        if self.guard.recalled.is_some() {
            return Ok(());
        }
        let node = |id: &NodeId| view.nodes.iter().find(|node| node.id == *id);
        let mut recalled = BTreeMap::new();
        for claim in Claim::all() {
            let former = claim.target;
            let is_away = |node: &SavedNode| node.master.is_none() && !self.masters.contains_key(&former);
            if node(&former).is_some_and(is_away) {
                // Without a known successor, no epoch clears the former target.
                let successor = claim.replicas().iter().copied().find(|id| self.masters.contains_key(id));
                // Its successor most likely runs the same server.
                let alike = successor.unwrap_or(it.to);
                self.guards(&Move { slot: it.slot, from: alike, to: alike })?;
                let rules = self.guard.unmodified[&alike].or(self.guard.unmodified[&it.to]);
                self.guard.unmodified.insert(former, rules);
                recalled.insert(former, successor.unwrap_or(former));
                self.guard.claims.insert(former, claim);
            } else if node(&former).is_some() || claim.replicas().iter().any(|id| node(id).is_some()) {
                claim.discard();
            }
        }
        self.guard.recalled = Some(recalled);
        Ok(())
    }

    /// Returns the targets that were replaced while they took a slot, each with its successor.
    fn replaced_claimants(&self) -> Vec<(NodeId, NodeId)> {
        let own = self.guard.claimants.iter().filter(|id| self.replaced.contains_key(id));
        let recalled = self.guard.recalled.iter().flatten().map(|(&former, &successor)| (former, successor));
        own.map(|&id| (id, self.successor(id))).chain(recalled).collect()
    }

    /// Adds these targets to a recipe.
    pub(super) fn after_claims(&self, recipe: SlotMove, view: &Saved) -> SlotMove {
        self.replaced_claimants().into_iter().fold(recipe, |recipe, (id, successor)| {
            match self.guard.unmodified.get(&id) {
                Some(Some(rules)) => recipe.after_claim(id, successor, view, rules),
                _ => recipe,
            }
        })
    }

    /// Keeps only the files of those targets that can still take their shards back, or have not finished.
    pub(in crate::admin::reshard) fn settle_claims(&mut self, it: &Move) {
        self.note_rivals(it);
        let Guard { claims, claimants, recalled, .. } = &mut self.guard;
        let is_open = |id: &NodeId| claimants.contains(id) || recalled.iter().any(|all| all.contains_key(id));
        let (open, settled) = std::mem::take(claims).into_iter().partition(|(id, _)| is_open(id));
        *claims = open;
        BTreeMap::into_values(settled).for_each(Claim::discard);
    }

    /// Tells the user of each such target that can take its shard back. This slot may be the last one.
    /// The others are dropped: the epoch of the election, which clears them, is gone once the successor takes another.
    fn note_rivals(&mut self, it: &Move) {
        let Some(&(first, _)) = self.replaced_claimants().first() else { return };
        let Ok((view, entry)) = self.ask_another(&first, |it| Ok((it.view()?.saved, it.address()))) else {
            return;
        };
        let waits = self.after_claims(SlotMove::new(it.from, it.to).guarded([]), &view).preparation();
        let is_rival = |id| waits.contains(&Wait::Demoted(id));
        self.guard.claimants.retain(|&id| !self.replaced.contains_key(&id) || is_rival(id));
        self.guard.recalled.iter_mut().for_each(|all| all.retain(|&id, _| is_rival(id)));
        for node in view.nodes.iter().filter(|node| is_rival(node.id)) {
            let address = format!("{}:{}", node.address.ip, node.address.port);
            self.guard.warn(Claim::warning(node.id, &address, &entry));
        }
    }

    /// Waits until the target knows a former master as a replica, or has forgotten it.
    pub(in crate::admin::reshard) fn wait_until_demoted(
        &mut self,
        former: NodeId,
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<()> {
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
                self.guard.warn(format!("{risk}. Delete its nodes.conf, and run {removal}"));
                break;
            }
            if begun.elapsed() >= limit {
                let advice = match target.view()?.saved.importing.contains_key(&Slot::new(it.slot)) {
                    true => {
                        "the slot stays open, and clients find all its keys. Start that node now. Or delete its nodes.conf, and"
                    }
                    false => "no further slot moves. Delete the nodes.conf of that node, and",
                };
                return Err(failed(format!("{risk}. So {advice} run {removal}")));
            }
            pause(it, observer, RETRY_PAUSE)?;
        }
        Ok(())
    }
}
