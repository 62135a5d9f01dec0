//! Executes CLUSTER commands, or refuses them (cluster.c `clusterCommand`, 7.0).

use core::net::IpAddr;

use crate::effect::{Effect, Reply, Stamp};
use crate::input::{Delay, Dice, Timer};
use crate::protocol::step::{StepContext, mutation};
use crate::state::{NodeState, Peer};
use crate::types::address::{Address, Flags};
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};
use crate::vocabulary::command::{Command, SetSlot, SlotList};

/// The error text of a refused command, without `-ERR `.
type Refusal = Box<str>;

impl NodeState {
    pub(crate) fn command(&mut self, command: Command, dice: Dice, cx: &mut StepContext<'_>) -> Reply {
        if let Err(text) = self.handovers_allow(&command) {
            return Reply::Error(text);
        }
        if let Some(done) = self.command_in_view(&command, cx) {
            return done.map_or_else(Reply::Error, |()| Reply::Ok);
        }
        let done = match command {
            Command::Meet { ip, port, cport } => self.meet(&ip, port, cport, dice, cx),
            Command::AddSlots(list) => self.add_or_del_slots(&list, true, cx),
            Command::DelSlots(list) => self.add_or_del_slots(&list, false, cx),
            Command::FlushSlots => self.flush_slots(cx),
            Command::SetSlot { slots, action } => self.set_slots(&slots, &action, dice, cx),
            Command::BadSetSlot(text) => self.bad_set_slot(text),
            Command::Forget(node) => self.forget(&node, cx),
            Command::ReplicateNoOne => self.replicate_no_one(cx),
            Command::Replicate(node) => self.replicate(&node, cx),
            Command::BumpEpoch => {
                let word = if self.bump_epoch(cx.config) { "BUMPED" } else { "STILL" };
                return Reply::Status(format!("{word} {}", self.myself().config_epoch).into());
            }
            Command::SetConfigEpoch(n) => self.set_config_epoch(n),
            Command::Reset { hard } => self.reset(hard, dice, cx).map(|()| self.drop_handovers()),
            Command::Failover(how) => self.fail_over(how, cx),
            Command::SaveConfig => {
                self.save_fsync();
                Ok(())
            }
        };
        match done {
            Ok(()) => Reply::Ok,
            Err(text) => Reply::Error(text),
        }
    }

    /// CLUSTER MEET: begins a handshake with the node at an address, unless there is one with that
    /// address already.
    ///
    /// - **Source**: `clusterStartHandshake` (7.0:1596)
    /// - **Worlds**: `gossip-2`, `gossip-reset-blacklist`
    /// - **Seeded faults**: `IgnoreMeet` (L2)
    fn meet(
        &mut self,
        ip: &str,
        port: i64,
        cport: i64,
        dice: Dice,
        cx: &mut StepContext<'_>,
    ) -> Result<(), Refusal> {
        let number = |n: i64| u16::try_from(n).ok().filter(|&n| n != 0);
        let (Ok(addr), Some(port), Some(cport)) = (ip.parse::<IpAddr>(), number(port), number(cport)) else {
            return Err(format!("Invalid node address specified: {ip}:{port}").into());
        };
        let address = Address { ip: addr.to_string().into(), port, pport: 0, cport };
        let going_on = self.peers.iter().any(|p| {
            p.in_handshake()
                && p.address.ip == address.ip
                && p.address.port == port
                && p.address.cport == cport
        });
        if !going_on
            && self.peers.len() < crate::protocol::gossip::MAX_NODES
            && !mutation!(cx.config, IgnoreMeet)
        {
            self.start_handshake(address, Flags::MEET, dice, cx);
        }
        Ok(())
    }

    /// Executes ADDSLOTS, DELSLOTS and their variants with ranges. If one slot is refused, none is
    /// changed. A node that adds a slot takes no new config epoch for it. A hardened replica adds none:
    /// its headers have the slots of its master, so no other node would hear of its own.
    ///
    /// - **Source**: `clusterCommand` (7.0:5360)
    /// - **Switches**: `replicas_refuse_slots`
    /// - **Worlds**: `gossip-create`, `gossip-same-slot`, `gossip-same-slot-keys`,
    ///   `hardened-replica-adds-slot`
    fn add_or_del_slots(
        &mut self,
        list: &SlotList,
        add: bool,
        cx: &mut StepContext<'_>,
    ) -> Result<(), Refusal> {
        let mut seen = SlotSet::new(self.slot_count());
        for &slot in &list.slots {
            if slot.index() >= self.owners.len() {
                return Err("Invalid or out of range slot".into());
            }
            match (add, self.owner_index(slot)) {
                (true, Some(_)) => return Err(format!("Slot {slot} is already busy").into()),
                (false, None) => return Err(format!("Slot {slot} is already unassigned").into()),
                _ if !seen.insert(slot) => return Err(format!("Slot {slot} specified multiple times").into()),
                _ => {}
            }
        }
        if let Some(text) = &list.then {
            return Err(text.clone());
        }
        if add && !self.may_own_slots(cx) {
            return Err("Please use ADDSLOTS only with masters.".into());
        }
        self.may_change_slots(cx)?;
        let me = self.my_index();
        for slot in seen.iter() {
            if self.importing.contains_key(&slot) {
                self.set_importing(slot, None);
            }
            if add {
                self.forget_missing_claim(slot, &cx.config.rules);
                self.bind(slot, me);
            } else {
                self.del_slot(slot, cx);
            }
        }
        self.copy_takes_own_slots();
        self.save_update();
        self.own_slots_changed(cx);
        Ok(())
    }

    pub(crate) fn may_own_slots(&self, cx: &StepContext<'_>) -> bool {
        !(self.myself().is_replica() && cx.config.rules.replicas_refuse_slots)
    }

    fn flush_slots(&mut self, cx: &mut StepContext<'_>) -> Result<(), Refusal> {
        if cx.keys.total_keys() > 0 {
            return Err("DB must be empty to perform CLUSTER FLUSHSLOTS.".into());
        }
        self.may_change_slots(cx)?;
        for slot in self.myself().slots.iter().collect::<Vec<_>>() {
            self.del_slot(slot, cx);
        }
        self.copy_takes_own_slots();
        self.save_update();
        self.own_slots_changed(cx);
        Ok(())
    }

    fn bad_set_slot(&self, text: Refusal) -> Result<(), Refusal> {
        Err(if self.is_master() { text } else { "Please use SETSLOT only with masters.".into() })
    }

    /// CLUSTER SETSLOT and SETSLOTSRANGE. If one slot is refused, none is changed.
    fn set_slots(
        &mut self,
        slots: &[Slot],
        action: &SetSlot,
        dice: Dice,
        cx: &mut StepContext<'_>,
    ) -> Result<(), Refusal> {
        let mut seen = SlotSet::new(self.slot_count());
        let undo = (slots.len() > 1).then(|| (self.clone(), cx.out.0.len()));
        let set = slots.iter().try_for_each(|&slot| {
            if slot.index() < self.owners.len() && !seen.insert(slot) {
                return Err(format!("Slot {slot} specified multiple times").into());
            }
            self.set_slot(slot, action, cx)
        });
        if let (Err(_), Some((before, effects))) = (&set, undo) {
            *self = before;
            cx.out.0.truncate(effects);
        }
        if core::mem::take(&mut self.scratch.announces_slots) {
            self.broadcast_pong(dice, cx);
        }
        set
    }

    /// CLUSTER SETSLOT: marks a slot as migrating or importing, removes these marks, or gives the
    /// slot to a node.
    ///
    /// - **Source**: `clusterCommand` (7.0:5428)
    /// - **Switches**: `setslot_fsyncs`, `setslot_refuses_myself`
    /// - **Worlds**: `power-loss-after-takeover`, `hardened-power-loss-after-takeover`,
    ///   `abort-during-ask`, `valkey-last-slot`
    /// - **Seeded faults**: `DropKeysOnMigrating` (S6), `StableKeepsOpen` (L5)
    fn set_slot(&mut self, slot: Slot, action: &SetSlot, cx: &mut StepContext<'_>) -> Result<(), Refusal> {
        if !self.is_master() && !self.scratch.is_from_master {
            return Err("Please use SETSLOT only with masters.".into());
        }
        if slot.index() >= self.owners.len() {
            return Err("Invalid or out of range slot".into());
        }
        self.jobs_allow_setslot(slot)?;
        self.may_change_slots(cx)?;
        let mine = self.owner_index(slot) == Some(self.my_index());
        match action {
            SetSlot::Migrating(_) if !mine && self.is_master() => {
                return Err(format!("I'm not the owner of hash slot {slot}").into());
            }
            SetSlot::Importing(_) if mine => {
                return Err(format!("I'm already the owner of hash slot {slot}").into());
            }
            SetSlot::Migrating(Ok(node)) | SetSlot::Importing(Ok(node))
                if *node == self.me && cx.config.rules.setslot_refuses_myself =>
            {
                return Err("Target node is myself".into());
            }
            SetSlot::Migrating(node) => {
                let target = self.master_named(node, "I don't know about node")?;
                self.set_migrating(slot, Some(target));
                if !cx.config.rules.reopened_imports_are_defended {
                    self.set_recent_import(slot, None);
                }
                if mutation!(cx.config, DropKeysOnMigrating) && cx.keys.keys_in_slot(slot) > 0 {
                    cx.out.push(Effect::DropKeys(slot));
                }
            }
            SetSlot::Importing(node) => {
                let source = self.master_named(node, "I don't know about node")?;
                self.set_importing(slot, Some(source));
            }
            SetSlot::Stable if mutation!(cx.config, StableKeepsOpen) => {}
            SetSlot::Stable => {
                self.set_migrating(slot, None);
                self.set_importing(slot, None);
            }
            SetSlot::Node(node) => self.set_slot_node(slot, mine, node, cx)?,
        }
        self.save_update();
        // A node that only hears of a new owner hears of it again after a power failure.
        let is_told = !mine && matches!(action, SetSlot::Node(Ok(owner)) if *owner != self.me);
        // A linearizable shard has made its claim durable, and its marks only steer.
        if cx.config.rules.setslot_fsyncs && !is_told && self.shard_view().is_none() {
            self.todo.fsync = true;
        }
        self.own_slots_changed(cx);
        Ok(())
    }

    /// SETSLOT NODE: gives the slot to a node. If that is this node, and it has imported the slot,
    /// it takes a new config epoch and tells all nodes.
    ///
    /// - **Source**: `clusterCommand` (7.0:5428)
    /// - **Switches**: `setslot_bumps_only_if_importing`, `setslot_last_slot_follows`,
    ///   `target_outbids_source`
    /// - **Worlds**: `setslot-node-without-importing`, `hardened-without-importing`,
    ///   `failover-chain-stays`, `hardened-ring`
    /// - **Seeded faults**: `SetSlotNodeIgnoresKeys` (S6)
    fn set_slot_node(
        &mut self,
        slot: Slot,
        mine: bool,
        node: &Result<NodeId, Box<str>>,
        cx: &mut StepContext<'_>,
    ) -> Result<(), Refusal> {
        let rules = cx.config.rules;
        let node = self.master_named(node, "Unknown node")?;
        let to_me = node == self.me;
        let empty = cx.keys.keys_in_slot(slot) == 0;
        if mine && !to_me && !empty && !mutation!(cx.config, SetSlotNodeIgnoresKeys) {
            let text = "to a different node while I still hold keys for this hash slot.";
            return Err(format!("Can't assign hashslot {slot} {text}").into());
        }
        if empty {
            self.set_migrating(slot, None);
        }
        let source = self.importing.get(&slot).or(self.recent_imports.get(&slot)).copied();
        let owner = self.owner(slot).map(|o| o.id);
        let rivals = [source, owner];
        self.del_slot(slot, cx);
        if let Some(i) = self.index(&node) {
            self.bind(slot, i);
        }
        if mine != to_me {
            self.copy_follows_claim(node);
        }
        // A replica that repeats the command does for its shard what its master will do.
        let master = self.top_master(&self.me);
        let none_left = owner == Some(master) && self.peer(&master).is_some_and(|p| p.slot_count == 0);
        if none_left && cx.config.allow_replica_migration && rules.setslot_last_slot_follows {
            self.set_master(node, cx);
            self.save_fsync();
        }
        if self.myself().master == Some(node) && self.importing.contains_key(&slot) {
            self.set_importing(slot, None);
        }
        let importing = self.importing.contains_key(&slot);
        if to_me && rules.target_outbids_source {
            let known = rivals.iter().flatten().filter_map(|id| self.peer(id)).map(|p| p.config_epoch).max();
            self.current_epoch = self.current_epoch.max(known.unwrap_or_default());
        }
        if to_me && (importing || !rules.setslot_bumps_only_if_importing) {
            if !self.bump_epoch(cx.config) && rules.target_outbids_source {
                self.rise_above(&rivals);
            }
            self.set_importing(slot, None);
            self.scratch.announces_slots = true;
        }
        if to_me && rules.target_outbids_source {
            // Without an import, the slot comes from its owner.
            let source = source.or(owner.filter(|_| !mine));
            self.set_recent_import(slot, source);
            if let Some(node) = source.filter(|_| importing || !mine) {
                cx.out.push(Effect::Stamp { node, stamp: Stamp::TookOver });
            }
            // The former owner may have stopped claiming the slot. That does not concern the new
            // owner.
            self.set_not_claiming(slot, false);
        }
        Ok(())
    }

    /// CLUSTER FORGET: removes a node from the table. For a minute the node is not learned again.
    ///
    /// - **Source**: `clusterCommand` (7.0:5692)
    /// - **Switches**: `forget_tolerates_blacklisted`
    /// - **Worlds**: `gossip-forget`, `gossip-forget-twice`, `gossip-forget-missed`
    /// - **Seeded faults**: `ForgetsTheBlacklist` (L7)
    fn forget(&mut self, node: &Result<NodeId, Box<str>>, cx: &mut StepContext<'_>) -> Result<(), Refusal> {
        let blacklisted = node.as_ref().is_ok_and(|id| self.blacklist.contains(id));
        let id = match self.named(node, "Unknown node") {
            Err(_) if blacklisted && cx.config.rules.forget_tolerates_blacklisted => return Ok(()),
            found => found?,
        };
        if id == self.me {
            return Err("I tried hard but I can't forget myself...".into());
        }
        if self.myself().is_replica() && self.myself().master == Some(id) {
            return Err("Can't forget my master!".into());
        }
        if !mutation!(cx.config, ForgetsTheBlacklist) {
            self.blacklist.insert(id);
            self.arm(Timer::BlacklistExpires(id), Delay::Blacklist, cx.out);
        }
        self.expired_handshakes.clear();
        // A master that is FAIL has no vote any more.
        let voter = self.peer(&id).filter(|peer| !peer.is_fail());
        let slots: Vec<Slot> = voter.map_or(Vec::new(), |peer| peer.slots.iter().collect());
        self.forget_peer(&id, cx);
        self.has_left_slots(&id, &slots, cx);
        Ok(())
    }

    /// Removes a forgotten node and its slots from the table.
    pub(crate) fn forget_peer(&mut self, id: &NodeId, cx: &mut StepContext<'_>) {
        for slot in self.peer(id).map_or(Vec::new(), |peer| peer.slots.iter().collect()) {
            if cx.config.rules.del_slot_clears_not_claiming {
                self.set_not_claiming(slot, false);
            }
        }
        self.remove_peer(id, cx.out);
        self.save_update();
    }

    /// CLUSTER REPLICATE: makes this node a replica. It must be empty, and take the other node for a
    /// master. With Valkey's `NO ONE` a replica deletes its keys, and becomes a master in a new shard.
    ///
    /// - **Source**: `clusterCommand` (7.0:5710)
    /// - **Switches**: `replicate_skips_own_master`, `replicate_no_one`
    /// - **Worlds**: `replicate-chain`, `valkey-circle`, `valkey-no-one`
    fn replicate(
        &mut self,
        node: &Result<NodeId, Box<str>>,
        cx: &mut StepContext<'_>,
    ) -> Result<(), Refusal> {
        let id = self.named(node, "Unknown node")?;
        if id == self.me {
            return Err("Can't replicate myself".into());
        }
        if self.peer(&id).is_some_and(Peer::is_replica) {
            return Err("I can only replicate a master, not a replica.".into());
        }
        if self.myself().slot_count > 0 || (self.is_master() && cx.keys.total_keys() > 0) {
            return Err("To set a master the node must be empty and without assigned slots.".into());
        }
        if cx.config.rules.replicate_skips_own_master && self.myself().master == Some(id) {
            return Ok(());
        }
        let is_empty = self.peer(&id).is_some_and(|p| p.slot_count == 0);
        self.has_left_master |= cx.config.rules.empty_circles_break && is_empty && !self.is_master();
        self.set_master(id, cx);
        self.save_update();
        Ok(())
    }

    fn replicate_no_one(&mut self, cx: &mut StepContext<'_>) -> Result<(), Refusal> {
        if !cx.config.rules.replicate_no_one {
            return Err("wrong number of arguments for 'cluster|replicate' command".into());
        }
        if self.is_master() {
            return Ok(());
        }
        self.become_empty_master(cx);
        self.end_manual_failover(cx);
        self.close_all_slots();
        if cx.config.rules.shard_ids {
            self.draw_shard_id();
        }
        self.scratch.has_news = true;
        self.routes_changed();
        self.save_update();
        Ok(())
    }

    fn become_empty_master(&mut self, cx: &mut StepContext<'_>) {
        let me = self.my_index();
        self.set_node_as_master(me);
        cx.out.push(Effect::Replicate(None));
        cx.out.push(Effect::FlushAll);
    }

    /// CLUSTER SET-CONFIG-EPOCH: gives a config epoch to a new node, before it meets others.
    ///
    /// - **Source**: `clusterCommand` (7.0:5839)
    /// - **Worlds**: `gossip-create`
    fn set_config_epoch(&mut self, n: i64) -> Result<(), Refusal> {
        let epoch = u64::try_from(n).map_err(|_| format!("Invalid config epoch specified: {n}"))?;
        if self.peers.len() > 1 {
            return Err(
                "The user can assign a config epoch only when the node does not know any other node.".into(),
            );
        }
        if self.myself().config_epoch != Epoch::ZERO {
            return Err("Node config epoch is already non-zero".into());
        }
        self.myself_mut().config_epoch = Epoch(epoch);
        self.current_epoch = self.current_epoch.max(Epoch(epoch));
        self.save_update();
        Ok(())
    }

    /// CLUSTER RESET: makes this node leave its cluster. With HARD it also gets a new name, and its
    /// epochs become 0.
    ///
    /// - **Source**: `clusterReset` (7.0:727)
    /// - **Switches**: `reset_clears_blacklist`
    /// - **Worlds**: `gossip-reset-soft`, `gossip-reset-hard`, `gossip-reset-blacklist`
    /// - **Seeded faults**: `HardResetKeepsName` (S4)
    fn reset(&mut self, hard: bool, dice: Dice, cx: &mut StepContext<'_>) -> Result<(), Refusal> {
        if self.is_master() && cx.keys.total_keys() > 0 {
            return Err("CLUSTER RESET can't be called with master nodes containing keys".into());
        }
        let was_replica = self.has_left_master || !self.is_master();
        self.has_left_master = was_replica && !hard && cx.config.rules.reset_nodes_rejoin;
        if !self.is_master() {
            self.become_empty_master(cx);
        }
        self.end_manual_failover(cx);
        self.close_all_slots();
        self.expired_handshakes.clear();
        for slot in (0..self.slot_count()).map(Slot::new) {
            self.del_slot(slot, cx);
        }
        for id in self.peers.iter().map(|p| p.id).filter(|id| *id != self.me).collect::<Vec<_>>() {
            self.remove_peer(&id, cx.out);
        }
        for slot in self.former_owners.keys().copied().collect::<Vec<_>>() {
            self.set_former_owner(slot, None);
        }
        if hard {
            let keeps_name = mutation!(cx.config, HardResetKeepsName);
            let name = if keeps_name { self.me } else { self.fresh_name(dice) };
            self.me = name;
            let me = self.peer_at(0);
            me.id = name;
            me.config_epoch = Epoch::ZERO;
            self.current_epoch = Epoch::ZERO;
            self.last_vote_epoch = Epoch::ZERO;
        }
        self.reset_shard_id(hard, &cx.config.rules);
        if cx.config.rules.reset_clears_blacklist {
            for id in core::mem::take(&mut self.blacklist) {
                cx.out.push(Effect::Cancel(Timer::BlacklistExpires(id)));
            }
        }
        self.routes_changed();
        self.save_fsync();
        self.todo.update_state = true;
        Ok(())
    }

    fn named(&self, node: &Result<NodeId, Box<str>>, unknown: &str) -> Result<NodeId, Refusal> {
        match node {
            Ok(id) if self.index(id).is_some() => Ok(*id),
            Ok(id) => Err(format!("{unknown} {id}").into()),
            Err(text) => Err(format!("{unknown} {text}").into()),
        }
    }

    fn master_named(&self, node: &Result<NodeId, Box<str>>, unknown: &str) -> Result<NodeId, Refusal> {
        let id = self.named(node, unknown)?;
        match self.peer(&id) {
            Some(p) if p.is_replica() => Err("Target node is not a master".into()),
            _ => Ok(id),
        }
    }
}
