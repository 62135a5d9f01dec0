//! Keys of slots that a master neither owns nor imports, when it starts or is promoted.

use crate::effect::Effect;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::types::slot::Slot;

impl NodeState {
    /// Makes the slots of a master agree with its keys. It takes the slots of its keys that have no
    /// owner, without a new epoch. If another node owns such a slot, the master imports the slot from
    /// that node, or deletes the keys (`foreign_keys_are_deleted`).
    ///
    /// - **Source**: `verifyClusterConfigWithData` (7.0:4547)
    /// - **Switches**: `restart_opens_slots`, `foreign_keys_are_deleted`, `promotion_checks_keys`
    /// - **Worlds**: `migration-stolen-crash`, `hardened-old-data`, `redis-8-power-loss`,
    ///   `valkey-promotion-deletes`
    pub(crate) fn check_foreign_keys(&mut self, cx: &mut StepContext<'_>) {
        if !self.is_master() || cx.keys.total_keys() == 0 {
            return;
        }
        let me = self.my_index();
        for slot in (0..self.slot_count()).map(Slot::new) {
            let owner = self.owner_index(slot);
            if owner == Some(me)
                || self.importing.contains_key(&slot)
                || cx.keys.keys_in_slot(slot) == 0
                || !self.views_allow_taking(slot)
            {
                continue;
            }
            match owner {
                None => self.bind(slot, me),
                Some(_) if cx.config.rules.foreign_keys_are_deleted => cx.out.push(Effect::DropKeys(slot)),
                Some(other) => self.set_importing(slot, Some(self.peers[other].id)),
            }
            self.save_fsync();
        }
    }
}
