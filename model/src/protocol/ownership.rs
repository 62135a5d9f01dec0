//! The owners of slots: claims in headers and UPDATE messages, and the role changes that follow
//! from them.

use std::collections::BTreeSet;

use crate::effect::{Effect, Stamp, To};
use crate::input::{Arrival, Dice, Receipt, Timer};
use crate::message::{Body, Header, Message};
use crate::protocol::shard_roles::Demotion;
use crate::protocol::step::{StepContext, mutation};
use crate::rules::Rules;
use crate::state::{NodeState, Peer};
use crate::types::address::Flags;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};

impl NodeState {
    /// Handles the claim of a node to the slots `claimed` at the config epoch `epoch`. The node
    /// gets the slots whose owner has a lower epoch, and those that no node claims. A master that
    /// loses its last slot follows the claiming node. Otherwise it deletes the keys of the slots
    /// that it loses.
    ///
    /// - **Source**: `clusterUpdateSlotsConfigWith` (7.0:1867)
    /// - **Switches**: `not_claiming`, `importing_ignores_claims`, `follow_if_all_slots_came`,
    ///   `follow_masters_master`, `lost_keys_stay_deleted`
    /// - **Worlds**: `gossip-same-slot-claimed`, `migration-stuck`, `hardened-import`,
    ///   `migration-lost-last-slot`, `failover-chain-behind`, `migration-stolen-crash-newer`
    /// - **Seeded faults**: `ClaimAtAnyEpoch` (S10), `RebindLosesSlot` (L2)
    pub(crate) fn claim(
        &mut self,
        sender: NodeId,
        epoch: Epoch,
        claimed: &SlotSet,
        arrival: Arrival<'_>,
        cx: &mut StepContext<'_>,
    ) {
        let rules = cx.config.rules;
        let Some(from) = self.index(&sender).filter(|_| sender != self.me) else { return };
        self.outbid(&sender, epoch, claimed, arrival, cx);
        let me = self.my_index();
        let current = if self.peers[me].is_master() {
            Some(me)
        } else {
            self.peers[me].master.and_then(|m| self.index(&m))
        };
        let replaces_me = self.is_replaced_by(&sender, cx);
        // A stale heartbeat of my master can be older than its last report in the stream.
        let is_reported = self.master_reports && self.peers[me].master == Some(sender);
        let mut lost_with_keys = Vec::new();
        let mut former = BTreeSet::new();
        let mut came_from_us = 0;
        let is_of_my_shard = rules.shard_follows_its_master && self.in_same_shard(&sender, &self.me);
        for slot in self.disputed(claimed, from, &rules) {
            let owner = self.owner_index(slot);
            if is_reported && owner == Some(from) {
                continue;
            }
            if !claimed.contains(slot) {
                if rules.not_claiming && owner == Some(from) {
                    self.set_not_claiming(slot, true);
                }
                self.open_slot_is_not_claimed(slot, sender, epoch, cx);
                continue;
            }
            if owner == Some(from) {
                self.set_not_claiming(slot, false);
                continue;
            }
            let is_pinned = self.yields_claim(slot, sender, cx.keys);
            if rules.importing_ignores_claims && self.importing.contains_key(&slot)
                || self.is_handed_over(slot, &sender, epoch)
                || !is_pinned && self.defends(slot, epoch)
            {
                continue;
            }
            let yields = owner == Some(me) && replaces_me;
            let older = owner.is_none_or(|o| {
                let known = self.peers[o].config_epoch;
                known < epoch || known == epoch && yields
            });
            if !(self.unclaimed(slot)
                || older
                || self.has_granted(slot)
                || mutation!(cx.config, ClaimAtAnyEpoch))
            {
                continue;
            }
            self.claim_moves(slot);
            if owner == Some(me)
                && !is_pinned
                && cx.keys.keys_in_slot(slot) > 0
                && !self.keeps_keys(slot, &sender)
            {
                lost_with_keys.push(slot);
            }
            former.extend(owner.map(|owner| self.peers[owner].id));
            // Its last owner may have left the slot, because it has become a replica.
            let last = owner.or_else(|| self.former_owners.get(&slot).and_then(|id| self.index(id)));
            came_from_us += usize::from(last.is_some() && last == current);
            self.del_slot(slot, cx);
            if !mutation!(cx.config, RebindLosesSlot) {
                self.bind(slot, from);
            }
            if rules.open_slots_follow_shards {
                self.open_slot_has_new_owner(slot, sender);
            } else if self.importing.contains_key(&slot) {
                // The import goes on from the new owner. If that is my master, the import is complete.
                let is_mine = self.peers[me].master == Some(sender);
                self.set_importing(slot, (!is_mine).then_some(sender));
            }
            if is_pinned {
                self.set_migrating(slot, None);
                self.copy_follows_claim(sender);
            }
            self.set_not_claiming(slot, false);
            self.save_fsync();
            self.todo.update_state = true;
        }
        former.retain(|id| self.peer(id).is_some_and(|p| p.slot_count == 0));
        if rules.replicas_know_open_slots {
            self.migrate_to_replacement(&former, sender);
        }
        if !rules.votes_wait_after_takeover {
            for id in former.iter().filter(|id| self.voted_about.remove(id)) {
                cx.out.push(Effect::Cancel(Timer::VoteExpires(*id)));
            }
        }
        if came_from_us > 0 && self.scratch.successor == Some(sender) && rules.stopped_master_stays_in_shard {
            self.replaced_by = (!mutation!(cx.config, ForgetsSuccessor)).then_some(sender);
        }
        let none_left = current.is_some_and(|c| self.peers[c].slot_count == 0);
        let all_came = || rules.follow_if_all_slots_came && claimed.len() == came_from_us;
        let above = self.master_above(cx).filter(|_| rules.follow_masters_master);
        let leads = || claimed.is_empty() && self.leads_my_empty_shard(&sender, epoch);
        if is_of_my_shard && none_left && self.myself().slot_count == 0 && (came_from_us > 0 || leads()) {
            // The new master goes on with the migrations of my shard, so they stay open here.
            self.follow(sender, cx);
            self.save_fsync();
            self.todo.update_state = true;
        } else if came_from_us > 0
            && none_left
            && let Some(master) =
                self.own_successor(cx).or((cx.config.allow_replica_migration || all_came()).then_some(sender))
            && self.may_follow(master)
        {
            self.turn_to(master, cx);
        } else if let Some(above) = above {
            self.turn_to(above, cx);
        } else {
            if came_from_us > 0 {
                self.own_slots_changed(cx);
            }
            lost_with_keys.into_iter().for_each(|slot| cx.out.push(Effect::DropKeys(slot)));
        }
    }

    /// Whether the sender was my replica until this step, and has taken my place. I give way to it,
    /// although both have the same epoch.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `replaced_master_yields`
    /// - **Worlds**: `failover-equal-takeover`, `hardened-equal-takeover`
    pub(crate) fn is_replaced_by(&self, sender: &NodeId, cx: &StepContext<'_>) -> bool {
        let is_successor = self.is_master() && self.scratch.successor.as_ref() == Some(sender);
        cx.config.rules.replaced_master_yields && is_successor
    }

    /// Changes the target of my migrations from these nodes to the node that has replaced them: it
    /// has taken their last slots, or they follow it.
    pub(crate) fn migrate_to_replacement(&mut self, replaced: &BTreeSet<NodeId>, by: NodeId) {
        let open = self.migrating.iter().filter(|(_, to)| replaced.contains(to));
        for slot in open.map(|(&slot, _)| slot).collect::<Vec<_>>() {
            self.set_migrating(slot, Some(by).filter(|id| *id != self.me));
        }
    }

    /// Takes an even greater config epoch, because the source of slots that I have imported claims
    /// them at a greater epoch than mine. I had not heard of that epoch when I took the slots. This
    /// happens before the claim is handled, so I keep them. Each import permits it once, and only
    /// while the claim can be older than the import.
    ///
    /// A slot that I am passing on is defended while I have keys of it: its target takes it only after
    /// them, so the claim is an old one. Without keys I give way, because the claim may end the move.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `target_outbids_source`, `reopened_imports_are_defended`
    /// - **Worlds**: `migration-ring`, `hardened-source-rises`, `hardened-rises-and-reopened`,
    ///   `two-operators-fight`
    fn outbid(
        &mut self,
        source: &NodeId,
        epoch: Epoch,
        claimed: &SlotSet,
        arrival: Arrival<'_>,
        cx: &mut StepContext<'_>,
    ) {
        if self.recent_imports.is_empty() || epoch <= self.myself().config_epoch {
            return;
        }
        let from_it =
            self.recent_imports.iter().filter(|(slot, from)| *from == source && claimed.contains(**slot));
        let has_left = |slot: &Slot| {
            cx.config.rules.reopened_imports_are_defended
                && self.migrating.contains_key(slot)
                && cx.keys.keys_in_slot(*slot) == 0
        };
        let slots: Vec<Slot> = from_it.map(|(&slot, _)| slot).filter(|slot| !has_left(slot)).collect();
        for &slot in &slots {
            self.set_recent_import(slot, None);
        }
        if slots.is_empty() || arrival.receipt.import_is_old {
            return;
        }
        self.scratch.promise.kept = slots.into_iter().map(|slot| (slot, *source)).collect();
        self.current_epoch = self.current_epoch.max(epoch);
        if self.bump_epoch(cx.config) {
            self.broadcast_pong(arrival.dice, cx);
        }
    }

    /// Handles that the node at `i` may have replaced its former master `followed`. Slots that I
    /// have imported from that master are then kept from the new one too. The nodes that elected it
    /// had not heard of my claim (H01).
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `target_outbids_source`
    /// - **Worlds**: `failover-source`
    pub(crate) fn replaces_source(
        &mut self,
        i: usize,
        followed: Option<NodeId>,
        receipt: &Receipt,
        cx: &mut StepContext<'_>,
    ) {
        let Some(source) = followed.filter(|_| self.peers[i].is_master() && !receipt.import_is_old) else {
            return;
        };
        let node = self.peers[i].id;
        let from_it: Vec<Slot> =
            self.recent_imports.iter().filter(|(_, from)| **from == source).map(|(&slot, _)| slot).collect();
        if !from_it.is_empty() {
            cx.out.push(Effect::Stamp { node, stamp: Stamp::TookOver });
        }
        from_it.into_iter().for_each(|slot| self.set_recent_import(slot, Some(node)));
    }

    /// Sends an UPDATE to a node that claims a slot, if I know another owner with a greater epoch.
    /// The UPDATE is about one such owner only.
    ///
    /// - **Source**: `clusterProcessPacket` (7.0:2496), `clusterSendUpdate` (7.0:3179)
    /// - **Worlds**: `migration-ring`, `gossip-contend`
    pub(crate) fn answer_outdated_claim(
        &mut self,
        sender: NodeId,
        header: &Header,
        cx: &mut StepContext<'_>,
    ) {
        let Some(recorded) = self.peer(&sender).map(|p| &p.slots) else { return };
        let others = header.slots.iter_beyond(recorded).filter(|s| s.index() < self.owners.len());
        let mut owners = others.filter(|s| !self.unclaimed(*s)).filter_map(|s| self.owner(s));
        let owner = owners.find(|o| o.config_epoch > header.config_epoch);
        if let Some(owner) = owner.and_then(|owner| self.index(&owner.id)) {
            self.send_update(owner, sender, cx);
        }
    }

    /// Sends an UPDATE about its master to a replica, if this master has failed and the replica
    /// takes it for a node without slots. The reason can be an old heartbeat, from before the master
    /// replaced another one. Without its slots the replica does not ask for votes.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `replicas_learn_masters_slots`
    /// - **Worlds**: `failover-new-master-dies`, `hardened-new-master-dies`
    pub(crate) fn tell_masters_slots(&self, replica: NodeId, header: &Header, cx: &mut StepContext<'_>) {
        if !cx.config.rules.replicas_learn_masters_slots || !header.slots.is_empty() {
            return;
        }
        let Some(i) = self.peer(&replica).and_then(|p| p.master).and_then(|id| self.index(&id)) else {
            return;
        };
        let master = &self.peers[i];
        let has_slots = master.is_master() && master.slots.iter_beyond(&self.not_claiming).next().is_some();
        // The replica ignores an UPDATE that is older than what it knows.
        if has_slots && master.is_fail() && master.config_epoch >= header.config_epoch {
            self.send_update(i, replica, cx);
        }
    }

    /// Sends an UPDATE with the slots of the node at `owner` to the node `to`.
    pub(crate) fn send_update(&self, owner: usize, to: NodeId, cx: &mut StepContext<'_>) {
        let owner = &self.peers[owner];
        let mut slots = owner.slots.clone();
        for slot in self.not_claiming.iter() {
            slots.remove(slot);
        }
        let body = Body::Update { node: owner.id, config_epoch: owner.config_epoch, slots };
        let message = Box::new(Message { header: self.header(cx.config), body });
        cx.out.push(Effect::Send { to: To::Outbound(to), message });
    }

    /// Handles an UPDATE about a node. It is ignored unless its epoch is greater than the recorded
    /// config epoch. For a failed master of mine an equal epoch can be enough, see the rule
    /// `tell_masters_slots`. An UPDATE does not raise my current epoch.
    ///
    /// - **Source**: `clusterProcessPacket` (7.0:2604)
    /// - **Switches**: `replicas_learn_masters_slots`
    /// - **Worlds**: `migration-ring`, `gossip-contend`, `hardened-new-master-dies`
    /// - **Seeded faults**: `IgnoreUpdates` (L2)
    pub(crate) fn update_message(
        &mut self,
        node: &NodeId,
        epoch: Epoch,
        slots: &SlotSet,
        arrival: Arrival<'_>,
        cx: &mut StepContext<'_>,
    ) {
        let Some(i) = self.index(node) else { return };
        if !self.is_news(&self.peers[i], epoch, &cx.config.rules) || mutation!(cx.config, IgnoreUpdates) {
            return;
        }
        if *node == self.me && !self.is_master() && self.shard_view().is_some() {
            return;
        }
        if self.peers[i].is_replica() {
            let followed = self.peers[i].master;
            self.set_node_as_master(i);
            self.replaces_source(i, followed, arrival.receipt, cx);
        }
        if *node == self.me {
            self.promises_epoch();
        }
        self.peer_at(i).config_epoch = epoch;
        self.report_is_older(node);
        self.save_fsync();
        self.claim(*node, epoch, slots, arrival, cx);
    }

    /// Whether an UPDATE at this epoch tells me something about a node. An old heartbeat can make me
    /// believe that my master is a replica, and ADDSLOTS gives it slots. Neither changes its epoch. If the
    /// master has failed, no heartbeat of its own corrects this. So an UPDATE at the recorded epoch counts
    /// then.
    pub(crate) fn is_news(&self, known: &Peer, epoch: Epoch, rules: &Rules) -> bool {
        let is_misjudged = rules.replicas_learn_masters_slots
            && self.myself().master == Some(known.id)
            && (known.is_replica() || rules.slotless_claims_are_checked && known.slot_count == 0)
            && known.is_fail();
        epoch > known.config_epoch || is_misjudged && epoch == known.config_epoch
    }

    /// Takes a slot from its owner. With `del_slot_clears_not_claiming` it also forgets whether
    /// that owner had stopped claiming the slot.
    ///
    /// - **Source**: `clusterDelSlot` (7.0:4377)
    /// - **Switches**: `del_slot_clears_not_claiming`
    /// - **Worlds**: `restart-reshard`, `restart-reshard-newer`
    /// - **Seeded faults**: `SlotStaysUnclaimed` (S10)
    pub(crate) fn del_slot(&mut self, slot: Slot, cx: &StepContext<'_>) {
        self.unbind(slot);
        self.forget_missing_claim(slot, &cx.config.rules);
        if cx.config.rules.del_slot_clears_not_claiming {
            self.set_not_claiming(slot, false);
        }
        if mutation!(cx.config, SlotStaysUnclaimed) {
            self.set_not_claiming(slot, true);
        }
    }

    /// Notes that a master has left these slots without an owner, because it was forgotten or has
    /// become a replica. There is another voter then: this master, or the new owner. I do not know
    /// the new owner yet. If this master was mine, I follow the new owner when it claims the slots.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `former_owners_count`
    /// - **Worlds**: `failover-forgotten-voter`, `hardened-forgotten-voter`,
    ///   `failover-demoted-voter`, `hardened-demoted-voter`, `hardened-old-master-dies`
    pub(crate) fn has_left_slots(&mut self, master: &NodeId, slots: &[Slot], cx: &StepContext<'_>) {
        if cx.config.rules.former_owners_count {
            slots.iter().for_each(|&slot| self.set_former_owner(slot, Some(*master)));
        }
    }

    /// Records that a node is a master (cluster.c `clusterSetNodeAsMaster`, 7.0:1840).
    pub(crate) fn set_node_as_master(&mut self, i: usize) {
        if self.peers[i].is_master() {
            return;
        }
        let (id, me) = (self.peers[i].id, self.me);
        let left = self.peer_at(i).master.take();
        if left.is_some_and(|left| left == me || self.myself().master == Some(left)) {
            self.scratch.successor = Some(id);
        }
        let peer = self.peer_at(i);
        peer.flags = peer.flags.without(Flags::REPLICA).with(Flags::MASTER);
        if left.is_some() {
            if id != me {
                peer.flags = peer.flags.with(Flags::MIGRATE_TO);
            }
            self.master_reports &= id != me;
            self.left_open.retain(|_| id != me);
            self.left_master(left);
        }
        self.routes_changed();
        self.save_update();
    }

    /// Makes this node a replica of `master`. Nothing happens if that is the node itself, or if it
    /// owns slots. Redis would end the process then. An open hand-over can forbid it too.
    ///
    /// - **Source**: `clusterSetMaster` (7.0:4602)
    /// - **Switches**: `new_replicas_announce`, `old_votes_count`
    /// - **Worlds**: `failover-there-and-back`, `hardened-there-and-back`, `migration-last-slot`
    pub(crate) fn set_master(&mut self, master: NodeId, cx: &mut StepContext<'_>) {
        if master != self.me && self.myself().slot_count == 0 && self.may_follow(master) {
            self.leave_slots_open(&master, &cx.config.rules);
            self.close_all_slots();
            self.follow(master, cx);
        }
    }

    /// Makes this node, which has no slots, a replica of another node. Its open slots stay open.
    pub(crate) fn follow(&mut self, master: NodeId, cx: &mut StepContext<'_>) {
        if self.is_master() {
            let me = self.myself_mut();
            me.flags = me.flags.without(Flags::MASTER.with(Flags::MIGRATE_TO)).with(Flags::REPLICA);
        }
        let left = self.myself_mut().master.replace(master);
        self.replaced_by = None;
        self.master_reports &= left == Some(master);
        self.false_offsets.retain(|_, _| left == Some(master));
        self.end_manual_failover(cx);
        self.leave_election(cx);
        self.left_master(left.filter(|m| *m != master));
        self.joined_master(&master);
        self.routes_changed();
        cx.out.push(Effect::Replicate(Some(master)));
        if left != Some(master) {
            self.wait_for_data_of(master, cx);
        }
        let me = self.me;
        self.update_shard_id(&me, self.shard_of(&master), &cx.config.rules);
        self.scratch.has_news = true;
        if cx.config.rules.new_replicas_announce {
            self.broadcast_pong(Dice::Least, cx);
        }
    }

    /// Notes that my data is not that of my new master, unless this master has just been promoted in
    /// my own shard. I do not ask for votes then, until I have its data. Valkey only announces the
    /// offset 0 meanwhile.
    ///
    /// - **Source**: none, Redis 7.0 has no such rule
    /// - **Switches**: `new_shard_needs_data`, `new_shard_resets_offset`
    /// - **Worlds**: `failover-other-shard`, `hardened-other-shard`, `valkey-other-shard`
    pub(crate) fn wait_for_data_of(&mut self, master: NodeId, cx: &mut StepContext<'_>) {
        let rules = &cx.config.rules;
        let stays = match rules.shard_ids {
            true => self.in_same_shard(&self.me, &master),
            false => self.scratch.successor == Some(master),
        };
        if (rules.new_shard_needs_data || rules.new_shard_resets_offset) && !stays {
            self.stands_without_data =
                !rules.new_shard_needs_data && (!self.outdated || self.stands_without_data);
            self.outdated = true;
            self.myself_mut().offset = 0;
            cx.out.push(Effect::JoinedShard);
        }
    }

    /// Reads the role of the sender from a header. Returns `false` if the rest of the packet is dropped.
    ///
    /// - **Source**: `clusterProcessPacket` (7.0:2402)
    /// - **Switches**: `demotion_unbinds_slots`, `replicas_know_open_slots`
    /// - **Worlds**: `failover-chain`, `failover-chain-kept`, `failover-replica-with-slots`,
    ///   `hardened-moved-key`
    pub(crate) fn sender_role(&mut self, sender: usize, header: &Header, cx: &mut StepContext<'_>) -> bool {
        let Some(master) = header.master else {
            self.set_node_as_master(sender);
            return true;
        };
        let id = self.peers[sender].id;
        let was_master = self.peers[sender].is_master();
        if was_master {
            let demotion = self.demotion(sender, header, cx);
            if demotion == Demotion::Stale {
                return false;
            }
            if demotion == Demotion::Leaves && cx.config.rules.demotion_unbinds_slots {
                let slots: Vec<Slot> = self.peers[sender].slots.iter().collect();
                slots.iter().for_each(|&slot| self.del_slot(slot, cx));
                self.has_left_slots(&id, &slots, cx);
            }
            let peer = self.peer_at(sender);
            peer.flags = peer.flags.without(Flags::MASTER.with(Flags::MIGRATE_TO)).with(Flags::REPLICA);
            self.routes_changed();
            self.save_update();
        }
        // The header changes nothing if the sender names itself as its master, or a node that I do
        // not know.
        if master != id && self.index(&master).is_some() && self.peers[sender].master != Some(master) {
            let left = self.peer_at(sender).master.replace(master);
            self.left_master(left);
            self.joined_master(&master);
            self.routes_changed();
            self.save();
            // The slots that the sender has left may have another successor now, or none.
            self.todo.update_state |=
                cx.config.rules.successors_cover_slots && !self.former_owners.is_empty();
            // This can be heard before the claim of the new master.
            if was_master && cx.config.rules.replicas_know_open_slots {
                self.migrate_to_replacement(&BTreeSet::from([id]), master);
            }
            self.leave_sub_replica(cx);
            self.update_shard_id(&id, self.shard_of(&master), &cx.config.rules);
        }
        true
    }

    /// The slots that a claim can change, ascending. These are slots that are either claimed or
    /// recorded, but not both. Slots that the owner had stopped claiming, and claims again, are
    /// among them too, and under the rules of Valkey the open slots. The function works on whole words, so a heartbeat without news costs little.
    fn disputed(&self, claimed: &SlotSet, from: usize, rules: &Rules) -> Vec<Slot> {
        let (recorded, unclaimed) = (self.peers[from].slots.words(), self.not_claiming.words());
        let words = claimed.words().iter().zip(recorded).zip(unclaimed);
        let disputed = words.map(|((c, r), u)| (c ^ r) | (c & r & u)).collect();
        let mut slots = SlotSet::from_words(disputed);
        if rules.open_slots_follow_shards || rules.importer_takes_unclaimed_slot {
            for &open in self.migrating.keys().chain(self.importing.keys()) {
                slots.insert(open);
            }
        }
        slots.iter().filter(|s| s.index() < self.owners.len()).collect()
    }

    /// Follows my master's master, if my master has become a replica. Otherwise a stale heartbeat of
    /// the former master could keep this replica with it.
    ///
    /// - **Source**: none, Redis does so only in a claim to slots
    /// - **Switches**: `any_heartbeat_moves_replicas`
    /// - **Worlds**: `failover-late-heartbeat`, `hardened-late-heartbeat`, `failover-dead-master`,
    ///   `hardened-dead-master`, `failover-chain`
    pub(crate) fn leave_demoted_master(&mut self, cx: &mut StepContext<'_>) {
        if let Some(above) = self.master_above(cx) {
            self.turn_to(above, cx);
        }
    }

    /// Follows another master because of messages from other nodes, not because of a command.
    pub(crate) fn turn_to(&mut self, master: NodeId, cx: &mut StepContext<'_>) {
        self.set_master(master, cx);
        self.save_fsync();
        self.todo.update_state = true;
    }

    /// Returns my master's master, if it has one that I am to follow. An old heartbeat can say that
    /// my master still follows its predecessor, which may have failed. So under
    /// `any_heartbeat_moves_replicas` I follow only a master with slots.
    fn master_above(&self, cx: &StepContext<'_>) -> Option<NodeId> {
        let me = self.myself();
        let master = self.peer(&me.master.filter(|_| me.is_replica())?)?;
        let above = self.peer(&master.master.filter(|id| master.is_replica() && *id != self.me)?)?;
        (above.is_voting() || !cx.config.rules.any_heartbeat_moves_replicas)
            .then_some(above.id)
            .filter(|id| self.may_follow(*id))
    }
}

#[cfg(test)]
mod tests;
