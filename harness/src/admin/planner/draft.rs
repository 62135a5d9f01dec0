//! Builds scenarios from a cast, the commands of an operator, and the possible faults.

use slotproof_model::NodeId;
use slotproof_model::check::questions::{NeverExpect, NeverSpec, ReachSpec, YesNo};
use slotproof_model::check::scenario::{
    Budgets, Expect, Family, Faults, Initially, KeySpec, OperatorSpec, Options, Scenario,
};
use slotproof_model::check::world::World;

use super::cast::{Cast, Opened};
use super::linearizable;
use super::rules_used::RulesUsed;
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
    pub(super) faults: Faults,
    /// The options, except `epoch_capacity`, which follows from the cast.
    pub(super) options: Options,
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
    /// Whether the nodes follow the rules of linearizable shards.
    pub(super) has_views: bool,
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

/// A kind of fault, as the place of its budgets.
pub(super) type FaultKind = fn(&mut Faults) -> &mut Budgets;

/// Returns the options for worlds in which a node may be away for longer than the node timeout. They
/// leave out how its failure is detected, and messages that change nothing.
pub(super) fn replacement_options() -> Options {
    Options {
        known_failures: true,
        late_failures: true,
        late_retries: true,
        clear_reports: true,
        gossip: false,
        outdated_messages: false,
        ..Options::default()
    }
}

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
            faults: Faults::default(),
            options: Options::default(),
            properties: Vec::new(),
            outsider: None,
            forgotten: Vec::new(),
            never: Vec::new(),
            switched_off: Vec::new(),
            goal: None,
            unbinds_slots: false,
            rules: None,
            has_views: false,
        }
    }

    /// Returns this scenario with a fault that ends within the node timeout. So no node is
    /// suspected, and no replica replaces a master.
    pub(super) fn with_short_fault(&self, kind: FaultKind, times: u8) -> Self {
        let mut draft = self.without_suspicions();
        *kind(&mut draft.faults) = times.into();
        draft
    }

    /// Returns this scenario under the rules of linearizable shards, if each of its nodes has them. The nodes of a
    /// world found their views before it begins, which they cannot while one is down or they disagree.
    pub(super) fn with_views(&self) -> Option<Self> {
        let draft = Self { has_views: true, ..self.clone() };
        (self.cast.nodes.iter().all(|it| it.has_views()) && World::new(draft.scenario()).is_ok())
            .then_some(draft)
    }

    /// Returns this scenario without any node that is suspected.
    pub(super) fn without_suspicions(&self) -> Self {
        let mut draft = self.clone();
        draft.options.known_failures = false;
        draft.options.late_failures = false;
        draft.options.pauses_below_timeout = true;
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
        let Faults { crashes, absences, power_failures, .. } = &self.faults;
        let has_replicas = nodes.iter().any(|n| !n.is_master());
        let has_failures = self.options.known_failures || nodes.iter().any(|n| n.is_down);
        let restarts = has_replicas && [crashes, absences, power_failures].iter().any(|it| !it.0.is_empty());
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

    /// Returns the scenario. It is validated when it is explored.
    pub(super) fn scenario(&self) -> Scenario {
        let goal = |state: &String| ReachSpec {
            name: Some(GOAL.into()),
            state: state.clone(),
            at_rest: false,
            expect: Some(YesNo::Yes),
        };
        let scenario = Scenario {
            name: "plan".into(),
            family: Family::SlotMigration,
            about: self.about.clone(),
            slots: self.cast.classes.len().max(1) as u16,
            stale_headers: self.d,
            rules: self.rules.map_or_else(|| self.cast.usual_rules(), String::from),
            switches: self.switched_off.iter().map(|name| (name.to_string(), false)).collect(),
            nodes: self.cast.specs(self.rules, self.opened.as_ref()),
            directives: settings::tables(&self.cast.running()),
            keys: self.keys.iter().map(|key| self.key(key)).collect(),
            clients: self.clients,
            operators: Vec::from_iter(self.operator()),
            faults: self.faults.clone(),
            options: Options { epoch_capacity: self.cast.epoch_capacity(), ..self.options.clone() },
            forgotten: self.forgotten.clone(),
            expect: self.properties.iter().map(|name| (name.to_string(), Expect::Holds)).collect(),
            reach: self.goal.iter().map(goal).collect(),
            never: self.bad_ends(),
            untried: self.untried().iter().map(ToString::to_string).collect(),
            also_with: Vec::new(),
            long: false,
            symmetric: Vec::new(),
            client_kinds: Vec::new(),
            streams: None,
            mutation: None,
            linearizable: false,
            mistake: None,
        };
        if self.has_views { linearizable::with_views(scenario, self.cast) } else { scenario }
    }

    fn key(&self, key: &Key) -> KeySpec {
        KeySpec {
            name: key.name.into(),
            slot: key.slot as u16,
            at: key.at.clone(),
            misplaced: key.exists && !self.cast.owns(&key.at, key.slot),
            exists: if key.exists { Initially::Yes } else { Initially::No },
            // The replicas have had time to receive a key that exists at the start. So its loss is never
            // excused as a write that was not replicated yet, also not if the key has just moved (H47).
            confirmed: key.exists,
            old_at: Vec::new(),
            unsaved_at: Vec::new(),
        }
    }

    fn operator(&self) -> Option<OperatorSpec> {
        let again = if self.again.is_empty() { &self.script } else { &self.again };
        (!self.script.is_empty()).then(|| OperatorSpec {
            script: self.script.clone(),
            resume: Vec::from_iter((self.deaths > 0).then(|| again.clone())),
            recover: self.recover.clone(),
            goes_on: self.deaths == 0,
            deaths: self.deaths,
        })
    }

    /// Returns the states in which no run may come to rest.
    fn bad_ends(&self) -> Vec<NeverSpec> {
        let mut all = Vec::new();
        let mut add = |name, state| {
            all.push(NeverSpec { name: Some(name), state, at_rest: true, expect: NeverExpect::default() })
        };
        for (n, Key { name: k, .. }) in self.keys.iter().enumerate() {
            let name = if n == 0 { DESTROYED.into() } else { format!("{DESTROYED} {k}") };
            add(name, format!("{k}.written && !nodes.exists(n, n.up && n.copy({k}) == 'latest')"));
        }
        if let Some(outsider) = &self.outsider {
            for Key { name: k, .. } in &self.keys {
                let misses = format!("n.up && n != {outsider} && n.get({k}) != 'latest'");
                add(format!("{MISSED} {k}"), format!("{k}.written && nodes.exists(n, {misses})"));
            }
        }
        self.never.iter().for_each(|&(name, state)| add(name.into(), state.into()));
        all
    }

    /// Returns what is meant never to happen, because the scripts have only the first commands.
    fn untried(&self) -> &[&str] {
        let is_part = |script: &Vec<String>| script.last().is_some_and(|line| line == NOT_FINISHED);
        match (is_part(&self.script), self.recover.iter().all(is_part)) {
            (false, _) => &[],
            (true, false) => &[NOT_FINISHED],
            (true, true) => &[NOT_FINISHED, "operator 1"],
        }
    }
}
