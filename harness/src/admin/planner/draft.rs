//! Writes scenarios: a cast, the commands of an operator, and the possible faults. `slotproof
//! check` can read them like any other scenario file.

use std::fmt::Write;

use slotproof_model::NodeId;
use slotproof_model::check::language;

use super::cast::{Cast, Opened};
use super::server::RulesUsed;
use super::settings::{self, Events, Guess};

/// A key of the scenario.
#[derive(Clone, Debug)]
pub(super) struct Key {
    pub(super) name: &'static str,
    /// The number of its slot in the small world.
    pub(super) slot: usize,
    /// The node that has it.
    pub(super) at: String,
    /// Whether it exists at the start. Otherwise a client may create it.
    pub(super) exists: bool,
}

/// A scenario that is being put together.
#[derive(Clone, Debug)]
pub(super) struct Draft<'a> {
    pub(super) cast: &'a Cast<'a>,
    /// What it is about, as a sentence.
    pub(super) about: String,
    /// The number of outdated heartbeats that may be on their way (`stale_headers`).
    pub(super) d: u8,
    /// The number of clients. They write and delete any key at any node.
    pub(super) clients: usize,
    pub(super) keys: Vec<Key>,
    /// A slot that is open at the start, in addition to those of the real cluster.
    pub(super) opened: Option<Opened>,
    /// The commands of the operator. The operator may die and start again `deaths` times.
    pub(super) script: Vec<String>,
    pub(super) deaths: u8,
    /// The commands of the operator after a restart. If empty, `script` is repeated.
    pub(super) again: Vec<String>,
    /// The scripts with which the operator goes on after replicas have replaced masters.
    pub(super) recover: Vec<Vec<String>>,
    /// Lines of `[faults]`.
    pub(super) faults: Vec<String>,
    /// Lines of `[options]`.
    pub(super) options: Vec<&'static str>,
    /// The properties to check.
    pub(super) properties: Vec<&'static str>,
    /// A node that joins or leaves. Clients do not ask it, so S6 would be wrong: it asks all nodes.
    pub(super) outsider: Option<String>,
    /// Nodes that are to be forgotten.
    pub(super) forgotten: Vec<String>,
    /// Conditions that must not hold at the end, each with its name.
    pub(super) never: Vec<(&'static str, &'static str)>,
    /// Switches that are turned off at all nodes, because their events cannot happen during the change.
    pub(super) switched_off: Vec<&'static str>,
    /// A condition that some run must reach. Otherwise the world has not tried the change.
    pub(super) goal: Option<String>,
    /// Whether its commands can take the owner of a slot away, or all slots of a master.
    pub(super) unbinds_slots: bool,
    /// The rules for all nodes. `None` leaves each node its own rules.
    pub(super) rules: Option<&'static str>,
}

/// The name of the question whether a key is lost. A property only says that clients do not find
/// it.
pub(super) const DESTROYED: &str = "destroyed";
/// The name of the question whether clients miss a key at a node other than
/// [`Draft::outsider`].
pub(super) const MISSED: &str = "missed";

/// The name of the question whether [`Draft::goal`] is reached.
pub(super) const GOAL: &str = "the change is made";

/// The last line of a script that has only the first commands of a tool. The tool has not come to its
/// end, so it still reacts to a failover.
pub(super) const NOT_FINISHED: &str = "wait operator(1).done";

/// The option with which commands, requests and faults wait until no message is under way.
pub(super) const ONE_AT_A_TIME: &str = "one_at_a_time = true";

/// Options for worlds in which a node may be away for longer than the node timeout. They leave out how
/// its failure is detected, and messages that change nothing.
pub(super) const REPLACEMENT: [&str; 6] = [
    "known_failures = true",
    "late_failures = true",
    "late_retries = true",
    "clear_reports = true",
    "gossip = false",
    "outdated_messages = false",
];

impl<'a> Draft<'a> {
    pub(super) fn new(cast: &'a Cast<'a>, about: impl Into<String>) -> Self {
        Self {
            cast,
            about: about.into(),
            d: 0,
            clients: 0,
            keys: Vec::new(),
            opened: None,
            script: Vec::new(),
            deaths: 0,
            again: Vec::new(),
            recover: Vec::new(),
            faults: Vec::new(),
            options: Vec::new(),
            properties: Vec::new(),
            outsider: None,
            forgotten: Vec::new(),
            never: Vec::new(),
            switched_off: Vec::new(),
            goal: None,
            unbinds_slots: false,
            rules: None,
        }
    }

    /// Returns this scenario with a fault that ends within the node timeout. So no node is
    /// suspected, and no replica replaces a master.
    pub(super) fn with_short_fault(&self, kind: &str, times: u8) -> Self {
        let mut draft = self.without_suspicions();
        draft.faults.push(format!("{kind} = {times}"));
        draft
    }

    /// Returns this scenario without any node that is suspected.
    pub(super) fn without_suspicions(&self) -> Self {
        let mut draft = self.clone();
        let of_failures =
            |option: &str| ["known_failures", "late_failures"].iter().any(|o| option.starts_with(o));
        draft.options.retain(|option| !of_failures(option));
        draft.options.push("pauses_below_timeout = true");
        draft
    }

    /// Returns this scenario without the change: no command is sent, and each of these masters keeps a
    /// key. It shows what the faults do to the cluster in any case.
    pub(super) fn without_change(&self, masters: &[NodeId]) -> Self {
        let key = |(id, name): (&NodeId, &'static str)| {
            Some(Key { name, slot: self.cast.owned_by(id)?, at: self.cast.name(id), exists: true })
        };
        let keys = masters.iter().zip(["key", "other"]).filter_map(key).collect();
        Self { keys, opened: None, script: Vec::new(), goal: None, ..self.clone() }
    }

    /// Returns the rules that each running server of the scenario gets.
    pub(super) fn rules_used(&self) -> Vec<RulesUsed> {
        let running = self.cast.nodes.iter().zip(&self.cast.settings).filter(|(n, _)| !n.is_down);
        running.map(|(n, settings)| n.server.judged_with(*settings)).collect()
    }

    /// Returns the other values that this scenario needs for directives that are not known.
    pub(super) fn guesses(&self) -> Vec<Guess> {
        let nodes = &self.cast.nodes;
        let may =
            |kinds: &[&str]| self.faults.iter().any(|line| kinds.iter().any(|kind| line.starts_with(kind)));
        let has_replicas = nodes.iter().any(|n| !n.is_master());
        let has_failures = self.options.contains(&REPLACEMENT[0]) || nodes.iter().any(|n| n.is_down);
        let restarts = has_replicas && may(&["crashes", "absences", "power_failures"]);
        let has_last_slot = nodes.iter().any(|n| n.is_master() && self.cast.owned_by(&n.id).is_none());
        let has_siblings = nodes
            .iter()
            .any(|a| !a.is_master() && nodes.iter().any(|b| a.id != b.id && a.master == b.master));
        let unbinds = self.unbinds_slots || has_last_slot;
        let events = Events {
            changes_of_shard: unbinds || has_siblings || restarts && has_failures,
            uncovered_slots: unbinds || has_failures,
            restarts,
            elections_after_restarts: restarts && has_failures,
        };
        settings::guesses(&self.cast.running(), events)
    }

    /// Returns the text of the scenario file.
    pub(super) fn toml(&self) -> String {
        let mut text = String::new();
        let _ = writeln!(text, "version = {}", language::VERSION);
        let _ = writeln!(text, "name = \"plan\"\nfamily = \"slot-migration\"\nabout = {:?}", self.about);
        let slots = self.cast.classes.len().max(1);
        let _ = writeln!(text, "slots = {slots}\nstale_headers = {}\nclients = {}", self.d, self.clients);
        let _ =
            writeln!(text, "rules = {:?}", self.rules.map_or_else(|| self.cast.usual_rules(), String::from));
        let is_part = |script: &Vec<String>| script.last().is_some_and(|line| line == NOT_FINISHED);
        if is_part(&self.script) {
            let never_ends = self.recover.iter().all(is_part).then_some("operator 1");
            let _ = writeln!(
                text,
                "untried = {:?}",
                [NOT_FINISHED].into_iter().chain(never_ends).collect::<Vec<_>>()
            );
        }
        if !self.forgotten.is_empty() {
            let _ = writeln!(text, "forgotten = {:?}", self.forgotten);
        }
        for switch in &self.switched_off {
            let _ = writeln!(text, "switches.{switch} = false");
        }
        text += &self.cast.tables(self.rules, self.opened.as_ref());
        text += &settings::tables(&self.cast.running());
        for Key { name, slot, at, exists } in &self.keys {
            let _ = writeln!(text, "[[key]]\nname = \"{name}\"\nslot = {slot}\nat = \"{at}\"");
            // The replicas have had time to receive a key that exists at the start. So its loss is never
            // excused as a write that was not replicated yet, also not if the key has just moved (H47).
            let _ = match exists {
                true => writeln!(text, "exists = \"yes\"\nconfirmed = true"),
                false => writeln!(text, "exists = \"no\""),
            };
            if *exists && !self.cast.owns(at, *slot) {
                let _ = writeln!(text, "misplaced = true");
            }
        }
        if !self.script.is_empty() {
            let _ = writeln!(text, "[[operator]]\nscript = {:?}", self.script);
            if self.deaths > 0 {
                let again = if self.again.is_empty() { &self.script } else { &self.again };
                let _ = writeln!(text, "deaths = {}\ngoes_on = false\nresume = [{again:?}]", self.deaths);
            }
            if !self.recover.is_empty() {
                let _ = writeln!(text, "recover = {:?}", self.recover);
            }
        }
        for (key, question) in (0..).zip(&self.keys) {
            let name =
                if key == 0 { DESTROYED.to_string() } else { format!("{DESTROYED} {}", question.name) };
            let k = question.name;
            let _ = writeln!(
                text,
                "[[never]]\nname = \"{name}\"\nat_rest = true\n\
                 state = \"{k}.written && !nodes.exists(n, n.up && n.copy({k}) == 'latest')\""
            );
        }
        for (outsider, key) in
            self.outsider.iter().flat_map(|node| self.keys.iter().map(move |key| (node, key)))
        {
            let k = key.name;
            let _ = writeln!(
                text,
                "[[never]]\nname = \"{MISSED} {k}\"\nat_rest = true\n\
                 state = \"{k}.written && nodes.exists(n, n.up && n != {outsider} && n.get({k}) != 'latest')\""
            );
        }
        for (name, state) in &self.never {
            let _ = writeln!(text, "[[never]]\nname = \"{name}\"\nat_rest = true\nstate = \"{state}\"");
        }
        if let Some(goal) = &self.goal {
            let _ = writeln!(text, "[[reach]]\nname = \"{GOAL}\"\nstate = \"{goal}\"\nexpect = \"yes\"");
        }
        if !self.faults.is_empty() {
            let _ = writeln!(text, "[faults]\n{}", self.faults.join("\n"));
        }
        let _ = writeln!(text, "[options]\nepoch_capacity = {}", self.cast.epoch_capacity());
        self.options.iter().for_each(|line| text += &format!("{line}\n"));
        text += "[expect]\n";
        self.properties.iter().for_each(|name| text += &format!("{name} = \"holds\"\n"));
        text
    }
}
