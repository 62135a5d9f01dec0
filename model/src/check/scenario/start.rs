//! What a node and its disk contain at the start. Combinations that no node can have are refused.

use std::collections::BTreeMap;

use super::kinds::End;
use super::{Belief, ElectionSpec, FailoverPart, NodeSpec, ProcessCommand, Scenario, ScenarioError};

impl Scenario {
    /// Refuses a start that no real cluster can reach.
    pub(super) fn check_start(&self) -> Result<(), ScenarioError> {
        for node in &self.nodes {
            self.check_node(node).map_err(|e| e.about("node", &node.name))?;
            self.check_owners(node).map_err(|e| e.about("node", &node.name))?;
        }
        for key in &self.keys {
            self.check_key(key).map_err(|e| e.about("key", &key.name))?;
        }
        Ok(())
    }

    /// Refuses a node for which two nodes own the same slot: its table has one owner for each slot.
    fn check_owners(&self, node: &NodeSpec) -> Result<(), ScenarioError> {
        let mut owners: BTreeMap<u16, &str> = BTreeMap::new();
        for other in self.nodes.iter().filter(|other| other.name == node.name || node.does_know(other)) {
            for slot in node.belief_about(other).and_then(|b| b.slots.as_ref()).unwrap_or(&other.slots) {
                if let Some(first) = owners.insert(*slot, &other.name).filter(|first| *first != other.name) {
                    return Err(ScenarioError(format!(
                        "for it slot {slot} belongs to {first:?} and to {:?}. Give the slot to one of them. If both \
                         are to claim it, say in `believes` which slots the other one has for this node, or leave it \
                         out of `knows`",
                        other.name
                    )));
                }
            }
        }
        Ok(())
    }

    fn check_node(&self, node: &NodeSpec) -> Result<(), ScenarioError> {
        let wrong = |why: String| Err(ScenarioError(why));
        for name in node.voted_about.iter().chain(&node.blacklist) {
            self.position(name)?;
        }
        let knows = |name: &String| self.knows(node, name);
        if let Some(name) = node.blacklist.iter().find(|name| **name == node.name || knows(name)) {
            return wrong(format!("it knows {name:?}, which is in its `blacklist`: leave it out of `knows`"));
        }
        node.believes.iter().try_for_each(|belief| self.check_belief(node, belief))?;
        if let Some(election) = &node.election {
            self.check_election(node, election)
                .map_err(|ScenarioError(e)| ScenarioError(format!("`election`: {e}")))?;
        }
        if node.old_backup
            && self.streams.is_none()
            && !self.keys.iter().any(|key| key.unsaved_at.contains(&node.name))
        {
            return wrong("its `old_backup` lacks nothing: name the node in `unsaved_at` of a key".into());
        }
        self.check_slots_in_memory(node)?;
        self.check_role(node)?;
        is_possible(node)?;
        node.on_disk().map_or(Ok(()), |disk| self.check_disk(node, &disk))
    }

    fn knows(&self, node: &NodeSpec, name: &str) -> bool {
        self.nodes.iter().any(|other| other.name == name && node.does_know(other))
    }

    fn check_belief(&self, node: &NodeSpec, belief: &Belief) -> Result<(), ScenarioError> {
        let wrong = |why: String| Err(ScenarioError(why));
        if belief.node == node.name {
            return wrong("`believes` is about other nodes. What the node itself is stands beside it".into());
        }
        let greatest = self.greatest_epoch();
        if let Some(epoch) = belief.epoch.filter(|epoch| *epoch > greatest) {
            return wrong(format!(
                "it believes that {:?} has epoch {epoch}, but no node has an epoch above {greatest}: \
                 lower it, or give some node the `current_epoch` {epoch}",
                belief.node
            ));
        }
        let reporters = || belief.reported_by.iter().chain(&belief.reported_before_fail);
        for name in reporters().chain(belief.replica_of.iter().filter(|n| !n.is_empty())) {
            self.position(name)?;
        }
        if reporters().any(|by| *by == belief.node || *by == node.name || !self.knows(node, by)) {
            return wrong(format!("`reported_by`: another node that it knows reports {:?}", belief.node));
        }
        if !belief.reported_before_fail.is_empty() && belief.flag.as_deref() != Some("fail") {
            return wrong(format!("`reported_before_fail`: {:?} is not FAIL for it (`flag`)", belief.node));
        }
        if belief.replica_of.as_ref().is_some_and(|m| *m == belief.node) {
            return wrong(format!("`replica_of`: {:?} does not follow itself", belief.node));
        }
        let about = &self.nodes[self.position(&belief.node)?];
        if belief.takes_replicas && node.master_seen_of(about).is_some() {
            return wrong(format!("`takes_replicas`: {:?} is no master", belief.node));
        }
        Ok(())
    }

    /// Checks what a node remembers of slots, beside their owners.
    fn check_slots_in_memory(&self, node: &NodeSpec) -> Result<(), ScenarioError> {
        let wrong = |why: String| Err(ScenarioError(why));
        let rules = self.rules_of(node.rules.as_deref())?;
        node.unclaimed.iter().try_for_each(|slot| self.slot(*slot))?;
        if !node.unclaimed.is_empty() && !rules.not_claiming {
            return wrong("`unclaimed`: its rule `not_claiming` is off, so it notes no such slots".into());
        }
        for (slot, source) in &node.recent_imports {
            self.slot(*slot)?;
            self.position(source)?;
            if !rules.target_outbids_source {
                let why = "its rule `target_outbids_source` is off: add `rules = \"hardened\"`";
                return wrong(format!("`recent_imports`: {why}"));
            }
            if !node.slots.contains(slot) {
                return wrong(format!("`recent_imports`: it does not own slot {slot}"));
            }
            if *source == node.name || !self.knows(node, source) {
                return wrong(format!("`recent_imports`: {source:?} is no other node that it knows"));
            }
        }
        for (slot, owner) in &node.former_owners {
            self.slot(*slot)?;
            self.position(owner)?;
            if !rules.former_owners_count {
                let why = "its rule `former_owners_count` is off: add `rules = \"hardened\"`";
                return wrong(format!("`former_owners`: {why}"));
            }
            if self.nodes.iter().any(|other| node.slots_seen_of(other).contains(slot)) {
                return wrong(format!("`former_owners`: slot {slot} has an owner for it"));
            }
        }
        Ok(())
    }

    /// Checks what only a master has, and what only a replica has.
    fn check_role(&self, node: &NodeSpec) -> Result<(), ScenarioError> {
        let wrong = |why: String| Err(ScenarioError(why));
        if let Some(replica) = &node.writes_stopped_for {
            let other = &self.nodes[self.position(replica)?];
            let is_its_replica = node.does_know(other) && node.master_seen_of(other) == Some(&node.name);
            if node.replica_of.is_some() || !is_its_replica {
                return wrong(format!(
                    "`writes_stopped_for`: only a master stops its writes, for a replica of its own, but \
                     {replica:?} does not follow it"
                ));
            }
        }
        let Some(master) = &node.replica_of else {
            let of_replicas = [
                ("outdated", node.outdated),
                ("has_report", node.has_report),
                ("manual_failover", node.manual_failover.is_some()),
            ];
            return match of_replicas.iter().find(|(_, is_set)| *is_set) {
                Some((key, _)) => wrong(format!("`{key}`: it is a master: give it `replica_of`")),
                None if node.just_started && node.back_from_minority => {
                    wrong("`back_from_minority`: it has just started, so it was not in a minority".into())
                }
                None => Ok(()),
            };
        };
        let Some(part) = node.manual_failover else { return Ok(()) };
        let is_failed = |b: &Belief| b.node == *master && b.flag.as_deref() == Some("fail");
        if node.election.is_none() && (part == FailoverPart::Ready || node.believes.iter().any(is_failed)) {
            return wrong("`manual_failover`: it asks for votes at once: give it an `election` too".into());
        }
        let master = &self.nodes[self.position(master)?];
        let has_stopped = master.writes_stopped_for.as_ref() == Some(&node.name);
        if part == FailoverPart::CatchingUp && !has_stopped && !master.down && !master.just_started {
            return wrong(format!(
                "`manual_failover`: its master has to stop all writes first: give {:?} \
                 `writes_stopped_for = {:?}`",
                master.name, node.name
            ));
        }
        Ok(())
    }

    /// Checks a node as its `nodes.conf` describes it.
    fn check_disk(&self, node: &NodeSpec, disk: &NodeSpec) -> Result<(), ScenarioError> {
        let wrong = |why: &str| Err(ScenarioError(format!("`disk`: {why}")));
        is_possible(disk).map_err(|ScenarioError(e)| ScenarioError(format!("`disk`: {e}")))?;
        let open = || disk.migrating.iter().chain(&disk.importing);
        let believed = disk.believes.iter().filter_map(|belief| belief.slots.as_ref()).flatten();
        for slot in disk.slots.iter().chain(open().map(|(slot, _)| slot)).chain(believed) {
            self.slot(*slot)?;
        }
        let named = disk.knows.iter().flatten().chain(&disk.replica_of).chain(open().map(|(_, name)| name));
        let believed = disk.believes.iter().flat_map(|b| std::iter::once(&b.node).chain(&b.address_of));
        for name in named.chain(believed) {
            self.position(name)?;
        }
        disk.believes.iter().try_for_each(|belief| self.check_belief(disk, belief))?;
        if disk.replica_of.is_some() && !disk.slots.is_empty() {
            return wrong("the node is a replica in the file, so it owns no slots there");
        }
        if disk.epoch > node.epoch || disk.last_vote_epoch > node.last_vote_epoch {
            return wrong("the file is older than the memory, so its epochs are not greater");
        }
        if !self.restarts() {
            return wrong("a restart reads it: give the world `crashes` or `power_failures`");
        }
        Ok(())
    }

    /// Returns the greatest epoch that some node has, or has heard of.
    fn greatest_epoch(&self) -> u64 {
        let of = |n: &NodeSpec| n.epoch.max(n.last_vote_epoch).max(n.current_epoch.unwrap_or(0));
        self.nodes.iter().map(of).max().unwrap_or(0)
    }

    fn check_election(&self, node: &NodeSpec, election: &ElectionSpec) -> Result<(), ScenarioError> {
        let wrong = |why: String| Err(ScenarioError(why));
        let epoch = election.epoch;
        if node.replica_of.is_none() {
            return wrong("only a replica asks for votes: give it `replica_of`".into());
        }
        if node.current_epoch.is_none_or(|current| current < epoch) {
            return wrong(format!(
                "a replica raises its `current_epoch` when it asks for votes: give it {epoch} or more"
            ));
        }
        for name in &election.votes {
            let voter = &self.nodes[self.position(name)?];
            if voter.replica_of.is_some() || voter.last_vote_epoch < epoch {
                return wrong(format!(
                    "{name:?} has voted in epoch {epoch}: it is a master, and its `last_vote_epoch` is {epoch} or more"
                ));
            }
        }
        Ok(())
    }

    fn check_key(&self, key: &super::KeySpec) -> Result<(), ScenarioError> {
        let wrong = |why: String| Err(ScenarioError(why));
        key.old_at.iter().chain(&key.unsaved_at).try_for_each(|name| self.position(name).map(drop))?;
        if key.old_at.contains(&key.at) && key.exists != super::Initially::No {
            return wrong(format!(
                "{:?} has its latest copy (`at`), so it has no old one (`old_at`)",
                key.at
            ));
        }
        let at = &self.nodes[self.position(&key.at)?];
        if let Some(master) = at.replica_of.as_ref().filter(|_| key.exists != super::Initially::No) {
            return wrong(format!(
                "its latest copy can't be at a replica only: with `at = {master:?}`, {:?} has the key too",
                key.at
            ));
        }
        let mut open = self.nodes.iter().flat_map(|n| n.migrating.iter().chain(&n.importing));
        let is_open = open.any(|(slot, _)| *slot == key.slot);
        let is_wanted = is_open || key.misplaced || key.exists == super::Initially::No;
        let owner = self.nodes.iter().find(|n| n.slots.contains(&key.slot));
        if let Some(owner) = owner.filter(|_| !is_wanted && !at.slots.contains(&key.slot)) {
            return wrong(format!(
                "it is at {:?}, but slot {} belongs to {:?}. Put it there, or add `misplaced = true` if this is \
                 what you ask about",
                key.at, key.slot, owner.name
            ));
        }
        if !key.unsaved_at.is_empty() && !self.restarts() {
            return wrong(
                "`unsaved_at` matters for a restart: give the world `crashes` or `power_failures`".into(),
            );
        }
        Ok(())
    }

    /// Whether a node may start again.
    pub(crate) fn restarts(&self) -> bool {
        self.given_faults().any(|kind| kind.row().end == Some(End::Restarts))
            || self.nodes_told_to(ProcessCommand::Start) != 0
    }

    /// Returns why no run tries something, if the reason is that a slot has no owner at the start.
    /// `untried` is a name that [`World::untried`](crate::check::world::World::untried) returns.
    pub fn slot_without_owner(&self, untried: &str) -> Option<String> {
        let has_no_owner = |slot: &u16| self.nodes.iter().all(|n| !n.slots.contains(slot));
        if let Some((_, slot)) = untried.split_once(": MOVE ") {
            let slot = slot.parse::<u16>().ok().filter(has_no_owner)?;
            return Some(format!("no node owns slot {slot} at the start"));
        }
        let client = untried.strip_prefix("client ")?.parse::<usize>().ok()?.checked_sub(1)?;
        if (0..self.nodes.len()).all(|node| self.requires_full_coverage(node)) {
            let slot = (0..self.slots).find(has_no_owner)?;
            return Some(format!(
                "no node owns slot {slot} at the start, and nodes refuse requests until all slots have one"
            ));
        }
        let keys = self.all_clients().ok()?.get(client)?.keys;
        let changed = || self.keys.iter().enumerate().filter(|(k, _)| keys >> k & 1 == 1);
        let (_, key) = changed().next().filter(|_| changed().all(|(_, key)| has_no_owner(&key.slot)))?;
        Some(format!("no node owns slot {} of {:?} at the start", key.slot, key.name))
    }
}

/// Refuses a state that no node can have, neither in memory nor on disk.
fn is_possible(node: &NodeSpec) -> Result<(), ScenarioError> {
    let wrong = |why: String| Err(ScenarioError(why));
    if let Some(current) = node.current_epoch.filter(|current| *current < node.epoch) {
        return wrong(format!("`current_epoch = {current}` is below its own `epoch`, which can't be"));
    }
    let known = node.current_epoch.unwrap_or(u64::MAX);
    if node.last_vote_epoch > known {
        return wrong(format!("`last_vote_epoch` is greater than `current_epoch = {known}`, which can't be"));
    }
    // A replica repeats the open slots of its master.
    let owns = |slot: &u16| node.replica_of.is_some() || node.slots.contains(slot);
    if let Some((slot, _)) = node.migrating.iter().find(|(slot, _)| !owns(slot)) {
        return wrong(format!("it can't give away slot {slot}, which it does not own (`migrating`)"));
    }
    if let Some((slot, _)) = node.importing.iter().find(|(slot, _)| node.slots.contains(slot)) {
        return wrong(format!("it can't take over slot {slot}, which it owns (`importing`)"));
    }
    Ok(())
}
