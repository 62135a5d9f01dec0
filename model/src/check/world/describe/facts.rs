//! Describes a state as single facts in words. A story tells which of them a step has changed.

use std::collections::BTreeMap;
use std::fmt;

use crate::check::scenario::{former_place_of, node_id};
use crate::check::world::state::{Disk, Label, Life, OperatorPhase, Stage, WorldState};
use crate::check::world::{World, links};
use crate::protocol::election::Stage as ElectionStage;
use crate::protocol::manual_failover::ManualFailover;
use crate::state::{NodeState, Peer, Rejoin};
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};

/// What a fact is about. Facts are told in the order of these variants.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// A node's own entry in its table.
    Own,
    /// What the node has recorded of the node with this name.
    Peer(String),
    /// Something that always has a value, for example the current epoch of a node.
    Whole,
    /// Something that is true only for a while, for example that a slot is migrating.
    Condition,
}

/// A fact about a node, a key, a MIGRATE or an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// What it is about.
    pub topic: Topic,
    /// The name of the fact, for example `epoch`.
    pub name: String,
    /// The value in words.
    pub value: String,
}

/// All facts of a state, by the subject that they belong to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scene {
    /// For each subject (`A`, `key k`, `operator`) its facts, in the order in which they are told.
    pub subjects: Vec<(String, Vec<Fact>)>,
    /// The messages under way, each with its connection.
    pub messages: Vec<String>,
}

/// Collects the facts of one subject.
#[derive(Default)]
struct List(Vec<Fact>);

impl List {
    fn add(&mut self, topic: Topic, name: impl Into<String>, value: impl ToString) {
        self.0.push(Fact { topic, name: name.into(), value: value.to_string() });
    }

    fn condition(&mut self, name: impl Into<String>, value: impl ToString) {
        self.add(Topic::Condition, name, value);
    }
}

impl World {
    /// Returns the facts of a state.
    pub(crate) fn scene(&self, s: &WorldState) -> Scene {
        let mut subjects = Vec::new();
        for node in 0..self.shape.nodes {
            subjects.push((self.scenario.nodes[node].name.clone(), self.node_facts(s, node)));
        }
        for (key, spec) in self.scenario.keys.iter().enumerate() {
            subjects.push((format!("key {}", spec.name), self.key_facts(s, key)));
        }
        subjects.extend(self.facts_of_writes(s));
        for t in s.transfers.iter() {
            let subject =
                format!("MIGRATE of {} from {} to {}", self.key(t.key), self.name(t.from), self.name(t.to));
            let mut list = List::default();
            let stage = match t.stage {
                Stage::Sent => "the request is under way",
                Stage::Taken if t.unconfirmed => "executed, and not yet answered",
                Stage::Taken => "executed, the answer is under way",
                Stage::Refused => "refused, the answer is under way",
                Stage::Orphaned => "given up by the source, and the request may still arrive",
            };
            list.add(Topic::Whole, "", stage);
            subjects.push((subject, list.0));
        }
        for (i, operator) in s.operators[..self.shape.operators].iter().enumerate() {
            let mut list = List::default();
            match operator.phase {
                OperatorPhase::Stopped => list.condition("", "stops, since a command was refused"),
                OperatorPhase::Done => list.condition("", "done"),
                // The step itself says what happens to an operator.
                OperatorPhase::Works | OperatorPhase::Waits | OperatorPhase::Dead | OperatorPhase::Gone => {}
            }
            subjects.push((self.operator(i as u8), list.0));
        }
        Scene { subjects, messages: self.messages_under_way(s) }
    }

    /// Returns the facts of a state in which a run begins. They include what a disk says, where that
    /// differs from the node's memory.
    pub fn scene_at_start(&self, s: &WorldState) -> Scene {
        let mut scene = self.scene(s);
        for (node, spec) in self.scenario.nodes.iter().enumerate().filter(|_| self.shape.disks) {
            let facts = self.disk_facts(s, node);
            if !facts.is_empty() {
                scene.subjects.push((format!("{}'s disk", spec.name), facts));
            }
        }
        scene
    }

    fn disk_facts(&self, s: &WorldState, node: usize) -> Vec<Fact> {
        let mut list = List::default();
        if self.scenario.nodes[node].disk.is_some() {
            let config = &self.contents.configs[node];
            let memory = self.contents.facts(s.nodes[node].state).state.saved();
            let memory = NodeState::from_saved(&memory, config);
            let file = NodeState::from_saved(self.contents.saved.get(s.nodes[node].saved), config);
            list = self.saved_facts(&file);
            let same = self.saved_facts(&memory).0;
            list.0.retain(|fact| !same.contains(fact));
            for peer in memory.peers().iter().filter(|peer| file.peer(&peer.id).is_none()) {
                list.condition("", format!("does not know {}", self.named(&peer.id)));
            }
        }
        for (key, spec) in s.keys.iter().zip(&self.scenario.keys) {
            if !self.shape.streams && key.disk[node] == Label::None && key.memory[node] != Label::None {
                list.condition("", format!("no copy of {}", spec.name));
            }
        }
        list.0
    }

    /// Returns what a `nodes.conf` contains.
    fn saved_facts(&self, state: &NodeState) -> List {
        let mut list = List::default();
        self.table_facts(state, &mut list);
        self.open_slots(state, &mut list);
        list.add(Topic::Whole, "last vote in epoch", state.last_vote_epoch());
        let mut unowned = SlotSet::new(state.slot_count());
        for slot in (0..state.slot_count()).map(Slot::new).filter(|slot| state.owner(*slot).is_none()) {
            unowned.insert(slot);
        }
        list.add(Topic::Whole, "slots without an owner", slots(&unowned));
        list
    }

    fn messages_under_way(&self, s: &WorldState) -> Vec<String> {
        let mut all = Vec::new();
        for (to, subject) in s.messages.fail_bits() {
            all.push(format!("on its way to {}: FAIL about {}", self.name(to), self.name(subject)));
        }
        for item in s.messages.iter() {
            all.push(format!("on {}: {}", self.connection_of(item.link), self.tell_item(item.what)));
        }
        all.extend(self.traffic_under_way(s));
        all
    }

    /// Names the connection that a link belongs to by the node that opened it. For an answer it
    /// also says the direction.
    pub(crate) fn connection_of(&self, link: u8) -> String {
        let (from, to) = self.ends(link);
        if links::is_reply(link) {
            format!("{to}'s connection to {from}, back to {to}")
        } else {
            format!("{from}'s connection to {to}")
        }
    }

    fn node_facts(&self, s: &WorldState, node: usize) -> Vec<Fact> {
        let cell = s.nodes[node];
        let state = &self.contents.facts(cell.state).state;
        let mut list = List::default();
        self.table_facts(state, &mut list);
        list.add(Topic::Whole, "cluster state", if state.state_ok() { "ok" } else { "fail" });
        list.add(Topic::Whole, "unclaimed slots", slots(state.not_claiming()));

        let election = state.election();
        list.add(
            Topic::Whole,
            "election",
            match election.stage {
                ElectionStage::None => "none".to_string(),
                ElectionStage::Delayed => "delayed".to_string(),
                ElectionStage::Due => "due".to_string(),
                ElectionStage::Asking => format!("asking in epoch {}", election.epoch),
                ElectionStage::Over => format!("timed out in epoch {}", election.epoch),
            },
        );
        list.add(Topic::Whole, "votes of", self.names(election.votes.iter()));

        if state.peers().iter().any(|p| p.in_handshake()) {
            list.condition("", "in handshake with a node");
        }
        for &(peer, there) in &self.contents.facts(cell.state).wrong_addresses {
            if usize::from(there) == former_place_of(peer.into()) {
                list.condition("", format!("has an old address of {}", self.name(peer)));
                continue;
            }
            let there =
                if usize::from(there) < self.shape.nodes { self.name(there) } else { "a second node" };
            list.condition(format!("looks for {} at the address of", self.name(peer)), there);
        }
        if self.contents.facts(cell.state).dials.is_some() {
            list.condition("", "dials its master at another address than its table has");
        }
        for peer in state.peers().iter().filter(|p| p.no_address()) {
            list.condition("", format!("lacks the address of {}", self.named(&peer.id)));
        }
        match cell.life {
            Life::Up => {}
            Life::Paused => list.condition("", "paused"),
            Life::Down | Life::Absent => list.condition("", "down"),
            Life::Stopped => list.condition("", "stopped"),
            Life::Dead => list.condition("", "failed permanently"),
        }
        match cell.disk {
            Disk::Free => {}
            Disk::Full => list.condition("disk", "full"),
            Disk::Behind => list.condition("disk", "full, and the state is not saved"),
        }
        self.open_slots(state, &mut list);
        for (slot, from) in state.recent_imports() {
            list.condition(format!("has recently imported slot {slot} from"), self.named(from));
        }
        for (slot, owner) in state.former_owners() {
            list.condition(format!("remembers the last owner of slot {slot}:"), self.named(owner));
        }
        match state.manual_failover() {
            ManualFailover::None => {}
            ManualFailover::Stopped(id) => list.condition("writes stopped for", self.named(&id)),
            ManualFailover::Asked => list.condition("manual failover", "master asked to stop writes"),
            ManualFailover::CatchingUp(_) => list.condition("manual failover", "catching up"),
            ManualFailover::Ready => list.condition("manual failover", "ready"),
        }
        if state.is_outdated() {
            list.condition("", "with data that is too old, or of another shard");
        }
        match state.rejoin {
            Rejoin::No => {}
            Rejoin::InMinority => list.condition("", "in a minority"),
            Rejoin::Waiting => list.condition("", "waiting before its cluster state is ok"),
        }
        if let Some(memory) = state.own_rule.as_ref().and_then(|own| own.kept.memory.as_deref()) {
            list.condition("rule's memory", self.with_names(memory));
        }
        if self.contents.configs[node].rules.shard_ids {
            self.shard_facts(state, &mut list);
        }
        if self.contents.facts(cell.state).shell.awaits_full_sync {
            list.condition("", "waiting for the data of its master");
        }
        // Saved counterexamples are compared with these words, and those of releases lack the last two.
        let untold =
            ["shards", "shard_draws", "jobs", "views", "comparison", "auto", "replaced_by", "left_open"];
        for field in state.added_fields().filter(|field| !untold.contains(&field.name)) {
            if let Some(value) = field.value {
                list.condition(field.name.replace('_', " "), self.with_names(value));
            }
        }
        list.0.extend(self.data_facts(s, node));
        list.0.extend(self.job_facts(s, node));
        list.0.extend(self.view_facts_of(s, node));
        list.0
    }

    /// Adds the shard ids that a node has recorded. A shard is named after the node for which its id
    /// was drawn.
    fn shard_facts(&self, state: &NodeState, list: &mut List) {
        for peer in state.peers().iter().filter(|p| !p.in_handshake()) {
            let id = state.shard_of(&peer.id);
            let topic = if peer.id == state.me() { Topic::Own } else { Topic::Peer(self.named(&peer.id)) };
            let founder = self.named(&id.founder);
            let name = match (id.drawn_by == id.founder, id.number) {
                (true, 0) => founder,
                (true, resets) => format!("{founder}#{}", resets + 1),
                (false, _) => format!("{founder} (an id drawn by {})", self.named(&id.drawn_by)),
            };
            list.add(topic, "shard", name);
        }
    }

    /// Writes a value with the names that the scenario gives to the nodes.
    fn with_names(&self, value: &dyn fmt::Debug) -> String {
        self.with_names_in(&format!("{value:-?}"))
    }

    /// Replaces the protocol names of nodes in a text by their names in the scenario.
    pub(crate) fn with_names_in(&self, text: &str) -> String {
        let ids = (0..self.shape.nodes).map(node_id);
        ids.fold(text.into(), |text: String, id| text.replace(id.as_str(), &self.named(&id)))
    }

    /// Adds what a node has recorded of itself and of others, and its current epoch.
    fn table_facts(&self, state: &NodeState, list: &mut List) {
        for peer in state.peers().iter().filter(|p| p.id == state.me()) {
            self.peer_facts(Topic::Own, peer, list);
        }
        for peer in state.peers().iter().filter(|p| p.id != state.me() && !p.in_handshake()) {
            self.peer_facts(Topic::Peer(self.named(&peer.id)), peer, list);
        }
        list.add(Topic::Whole, "current epoch", state.current_epoch());
    }

    fn open_slots(&self, state: &NodeState, list: &mut List) {
        for (slot, to) in state.migrating() {
            list.condition(format!("migrates slot {slot} to"), self.named(to));
        }
        for (slot, from) in state.importing() {
            list.condition(format!("imports slot {slot} from"), self.named(from));
        }
    }

    fn peer_facts(&self, topic: Topic, peer: &Peer, list: &mut List) {
        let role = match peer.master.filter(|_| peer.is_replica()) {
            Some(master) => format!("replica of {}", self.named(&master)),
            None if peer.is_replica() => "replica".to_string(),
            None => "master".to_string(),
        };
        list.add(topic.clone(), "role", role);
        list.add(topic.clone(), "epoch", peer.config_epoch);
        list.add(topic.clone(), "slots", slots(&peer.slots));
        let down = match (peer.is_fail(), peer.is_pfail()) {
            (true, _) => "FAIL",
            (_, true) => "PFAIL",
            _ => "up",
        };
        list.add(topic.clone(), "status", down);
        list.add(topic, "failure reports", self.names(peer.reports.iter().map(|r| &r.reporter)));
    }

    fn names<'a>(&self, ids: impl Iterator<Item = &'a NodeId>) -> String {
        let names: Vec<String> = ids.map(|id| self.named(id)).collect();
        if names.is_empty() { "none".into() } else { names.join(" and ") }
    }

    fn key_facts(&self, s: &WorldState, key: usize) -> Vec<Fact> {
        let cell = &s.keys[key];
        let mut list = List::default();
        list.add(Topic::Whole, "slot", self.scenario.keys[key].slot);
        list.add(Topic::Whole, "", if cell.written { "written" } else { "not written" });
        list.0.extend(self.answered_fact(s, key));
        for (node, label) in cell.memory[..self.shape.nodes].iter().enumerate() {
            let copy = match label {
                Label::None => "no copy",
                Label::Latest => "latest value",
                Label::Old => "old value",
                Label::Foreign => "value of a node that does not own the slot",
            };
            list.add(Topic::Whole, format!("at {}", self.scenario.nodes[node].name), copy);
        }
        list.0
    }
}

fn slots(set: &SlotSet) -> String {
    let text = format!("{set:?}");
    match text.trim_matches(['{', '}']) {
        "" => "none".into(),
        ranges => ranges.into(),
    }
}

/// A fact that a step has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// What the fact is about.
    pub topic: Topic,
    /// The name of the fact.
    pub name: String,
    /// The value before the step, or `None` if there was no such fact.
    pub before: Option<String>,
    /// The value after the step, or `None` if there is no such fact any more.
    pub after: Option<String>,
}

impl Topic {
    /// Puts the node that a fact is about before its name.
    fn named(&self, name: &str) -> String {
        match self {
            Self::Peer(peer) => format!("{peer}'s {name} "),
            _ if name.is_empty() => String::new(),
            _ => format!("{name} "),
        }
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.topic, self.name.as_str()) {
            (Topic::Own, "role") => f.write_str(&self.value),
            _ => write!(f, "{}{}", self.topic.named(&self.name), self.value),
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.topic.named(&self.name);
        match (&self.before, &self.after) {
            (Some(before), Some(after)) => write!(f, "{name}{before} -> {after}"),
            (None, Some(after)) => write!(f, "{name}{after}"),
            (before, None) => write!(f, "no longer {name}{}", before.as_deref().unwrap_or_default()),
        }
    }
}

impl Scene {
    /// Compares two states. Returns the changes of each subject, and the new messages.
    pub(crate) fn changes(&self, after: &Self) -> (Vec<(String, Vec<Change>)>, Vec<String>) {
        let nothing = Vec::new();
        let mut all = Vec::new();
        for (subject, new) in &after.subjects {
            let old = self.subjects.iter().find(|(name, _)| name == subject).map_or(&nothing, |(_, old)| old);
            let changes = changed(old, new);
            if !changes.is_empty() {
                all.push((subject.clone(), changes));
            }
        }
        let mut known: BTreeMap<&String, usize> = BTreeMap::new();
        self.messages.iter().for_each(|m| *known.entry(m).or_default() += 1);
        let is_new = |message: &&String| match known.get_mut(*message) {
            Some(left) if *left > 0 => {
                *left -= 1;
                false
            }
            _ => true,
        };
        (all, after.messages.iter().filter(is_new).cloned().collect())
    }
}

fn changed(old: &[Fact], new: &[Fact]) -> Vec<Change> {
    // Two conditions without a name are the same fact only if their words are equal.
    let is_same = |a: &Fact, b: &Fact| {
        let has_name = a.topic != Topic::Condition || !a.name.is_empty();
        a.topic == b.topic && a.name == b.name && (has_name || a.value == b.value)
    };
    let find = |facts: &[Fact], like: &Fact| {
        facts.iter().find(|fact| is_same(fact, like)).map(|fact| fact.value.clone())
    };
    let knows = |peer: &String, is_new: bool| {
        let (before, after) = if is_new { (None, Some(peer.clone())) } else { (Some(peer.clone()), None) };
        Change { topic: Topic::Condition, name: "knows".into(), before, after }
    };
    let mut all = Vec::new();
    for fact in new {
        let before = find(old, fact);
        if before.as_ref() == Some(&fact.value) {
            continue;
        }
        if let (None, Topic::Peer(peer), "role") = (&before, &fact.topic, fact.name.as_str()) {
            all.push(knows(peer, true));
        }
        let is_usual = matches!(
            (fact.name.as_str(), fact.value.as_str()),
            (_, "up" | "none" | "master") | ("epoch", "0")
        );
        if before.is_some() || !is_usual {
            let after = Some(fact.value.clone());
            all.push(Change { topic: fact.topic.clone(), name: fact.name.clone(), before, after });
        }
    }
    for fact in old.iter().filter(|fact| find(new, fact).is_none()) {
        match &fact.topic {
            Topic::Peer(peer) if fact.name == "role" => all.push(knows(peer, false)),
            Topic::Condition => {
                let before = Some(fact.value.clone());
                all.push(Change { topic: Topic::Condition, name: fact.name.clone(), before, after: None });
            }
            _ => {}
        }
    }
    all
}
