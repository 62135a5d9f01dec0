//! A scenario describes a world at its start, what may go wrong in it, and which properties are
//! expected to hold. [`language`](super::language) reads it from TOML. The built-in scenarios are in
//! `model/scenarios`, and use the language that users write.

mod assumptions;
mod bounds;
mod classes;
mod clients;
mod consistency;
mod deviations;
mod directives;
mod epochs;
mod expect;
mod faults;
mod fields;
mod jobs;
mod key;
mod kinds;
mod linearizable;
mod node;
mod options;
mod promises;
pub(crate) mod reads;
mod script;
mod servers;
mod smaller;
mod start;
mod streams;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::questions::{NeverSpec, ReachSpec};
use crate::mutation::Mutation;
use crate::rules::Rules;
use crate::types::id::{NODE_ID_LEN, NodeId};
use crate::views::Mistake;

pub use assumptions::Assumption;
pub(crate) use bounds::MESSAGE_MILLIS;
pub use classes::{Class, Evidence};
pub(crate) use clients::{Client, Conduct};
pub use clients::{ClientSpec, Does, Follows};
pub use deviations::Deviation;
pub use directives::DirectiveSpec;
pub(super) use epochs::EPOCH_ORDER;
pub(crate) use expect::is_basic_property;
pub use expect::{Expect, basic_properties};
pub(crate) use faults::{Account, MAX_BUDGETS, link_bit};
pub use faults::{BudgetSpec, Budgets};
pub(super) use fields::{from_table, is_default};
pub use key::{Initially, KeySpec};
pub use kinds::Faults;
pub(crate) use kinds::{End, FaultKind, Incident, Suspicion};
pub use linearizable::{FirstViews, Instant};
pub use node::{Belief, DiskSpec, ElectionSpec, FailoverPart, NodeSpec};
pub use options::Options;
pub(crate) use script::{MoveKind, ProcessCommand, Refusal, ScriptStep};
pub use streams::{DataFiles, StreamSpec};

/// The built-in scenarios, ordered by family and name: the name and the text of each. `build.rs`
/// makes the list from the files in `scenarios/`.
pub const BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/built_in.rs"));

/// The greatest number of nodes in one world. Nodes, keys, clients and operators are limited,
/// because a state keeps them in small arrays.
pub const MAX_NODES: usize = 7;
/// The greatest number of keys: see [`MAX_NODES`].
pub(crate) const MAX_KEYS: usize = 4;
/// The greatest number of clients: see [`MAX_NODES`].
pub(crate) const MAX_CLIENTS: usize = 3;
/// The greatest number of operators: see [`MAX_NODES`].
pub(crate) const MAX_OPERATORS: usize = 3;

/// A world as a user describes it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// The name of the world, such as `move-a-slot`.
    pub name: String,
    /// The part of the protocol that the world is about.
    pub family: Family,
    /// One sentence that says what the world is about.
    pub about: String,
    /// How many slots the cluster has.
    pub slots: u16,
    /// How many stale heartbeats may be on their way at once, in the whole world. 0 gives the
    /// smallest world. In the few worlds that were compared, values above 2 found nothing new. That
    /// is not proven for other worlds.
    pub stale_headers: u8,
    /// Greater values of `stale_headers` at which `slotproof check --all` explores the world too.
    /// They take too long for everyday tests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub also_with: Vec<u8>,
    /// The world takes too long for everyday tests: `slotproof check` explores it only with
    /// `--all`, or if it is named.
    #[serde(default, skip_serializing_if = "is_default")]
    pub long: bool,
    /// The rules of all nodes that have no `rules` of their own.
    #[serde(default = "redis_7_0")]
    pub rules: String,
    /// The nodes have the directive `cluster-linearizable yes`, which needs the hardened rules. Views choose the
    /// masters then, clients also read, and each reply waits for the gate. Such a world always has `[streams]`.
    #[serde(default, rename = "cluster-linearizable", skip_serializing_if = "is_default")]
    pub linearizable: bool,
    /// Switches that differ from the set of rules named in `rules`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub switches: BTreeMap<String, bool>,
    /// The nodes. The order of their names in the protocol is the order in which they are listed
    /// here.
    #[serde(rename = "node")]
    pub nodes: Vec<NodeSpec>,
    /// Groups of nodes that differ only in their names, slots and epochs. Worlds that become equal
    /// when such nodes change places are explored as one. In `slotproof explore` the names of these
    /// nodes may change from step to step. The key is for worlds without operators, clients and
    /// keys.
    #[serde(default, skip_serializing_if = "is_default")]
    pub symmetric: Vec<Vec<String>>,
    /// The keys whose copies are followed in the world.
    #[serde(default, rename = "key", skip_serializing_if = "is_default")]
    pub keys: Vec<KeySpec>,
    /// The number of clients that write and delete any key at any node at any moment.
    #[serde(default, skip_serializing_if = "is_default")]
    pub clients: usize,
    /// Clients that do only a part of what those of `clients` do.
    #[serde(default, rename = "client", skip_serializing_if = "is_default")]
    pub client_kinds: Vec<ClientSpec>,
    /// Operators, each with its script.
    #[serde(default, rename = "operator", skip_serializing_if = "is_default")]
    pub operators: Vec<OperatorSpec>,
    /// What may go wrong, and how often.
    #[serde(default, serialize_with = "fields::changes", skip_serializing_if = "is_default")]
    pub faults: Faults,
    /// With this table each replica has a replication stream with offsets, and each node has data files
    /// that lag behind its memory. Without it a replica gets all keys in one step, and each write is
    /// durable at once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub streams: Option<StreamSpec>,
    /// Directives in which some nodes differ from the others.
    #[serde(default, skip_serializing_if = "is_default")]
    pub directives: Vec<DirectiveSpec>,
    /// Abstractions and capacities.
    #[serde(default, serialize_with = "fields::changes", skip_serializing_if = "is_default")]
    pub options: Options,
    /// Nodes that operators remove with CLUSTER FORGET. The property that a removed node stays out
    /// (L7) requires that in the end no other node knows them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub forgotten: Vec<String>,
    /// The expected result of each property: `holds` or `violated`. A property is named by its
    /// short name (`S1`, `L2`). Properties that are not named are not checked. The name `promises`
    /// stands for the promises that each node makes, from S23 to S42.
    #[serde(default, skip_serializing_if = "is_default")]
    pub expect: BTreeMap<String, Expect>,
    /// Questions whether a state can be reached.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reach: Vec<ReachSpec>,
    /// States that must never be reached. These are checked together with the properties.
    #[serde(default, skip_serializing_if = "is_default")]
    pub never: Vec<NeverSpec>,
    /// Things that are meant never to happen in this world. `slotproof check` lists each command
    /// that is refused in every run, each operator that never finishes, each fault that never
    /// strikes, each client that never acts and each property that is never put to the test. It
    /// also says if nothing happens at all. The world is as expected only if all of this is named
    /// here.
    #[serde(default, skip_serializing_if = "is_default")]
    pub untried: BTreeSet<String>,
    /// A fault that is seeded into the protocol: one of its rules is broken on purpose.
    #[serde(default, skip_serializing_if = "is_default")]
    pub mutation: Option<Mutation>,
    /// A fault that is seeded into the rules of `cluster-linearizable`, such as `ConfirmsBeforeFile`. A wrong
    /// name lists them all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub mistake: Option<Mistake>,
}

fn redis_7_0() -> String {
    "redis_7_0".into()
}

/// The part of the protocol that a scenario is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Family {
    /// Membership, heartbeats, epochs, and the ownership of slots.
    Gossip,
    /// How nodes mark a node PFAIL and FAIL, and how it recovers.
    FailureDetection,
    /// SETSLOT, MIGRATE and redirections.
    SlotMigration,
    /// Elections, and who has the slots and the data of a failed master afterwards.
    Failover,
    /// The views and the gate of `cluster-linearizable`.
    Linearizable,
}

/// An operator.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OperatorSpec {
    /// The steps of the operator, one on each line. `slotproof explain script` lists their forms.
    pub script: Vec<String>,
    /// Scripts that the operator may begin when it returns after a crash. Each is an alternative to
    /// going on with the interrupted script.
    #[serde(default, skip_serializing_if = "is_default")]
    pub resume: Vec<Vec<String>>,
    /// Scripts with which the operator reacts to an event, such as a failover. Each begins with a
    /// `wait`. When its condition holds, the operator leaves the script that it works on, or in which
    /// a command was refused, and goes on here. It never goes back to an earlier script of this list,
    /// and does nothing once it has come to the end of a script.
    #[serde(default, skip_serializing_if = "is_default")]
    pub recover: Vec<Vec<String>>,
    /// Whether the operator may return and go on with the interrupted script.
    #[serde(default = "yes")]
    pub goes_on: bool,
    /// How often the operator may crash. It crashes between two steps.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deaths: u8,
}

fn yes() -> bool {
    true
}

/// A mistake in a scenario, as a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScenarioError(pub String);

impl ScenarioError {
    /// Puts the name of the thing that the mistake is about in front of the message. This name is
    /// then used to find the line of the file.
    fn about(self, what: &str, name: &str) -> Self {
        Self(format!("{what} {name:?}: {}", self.0))
    }
}

impl core::fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(&self.0)
    }
}

impl core::error::Error for ScenarioError {}

impl Scenario {
    fn slot(&self, slot: u16) -> Result<(), ScenarioError> {
        if slot < self.slots {
            Ok(())
        } else {
            Err(ScenarioError(format!("there is no slot {slot}: the slots are 0 to {}", self.slots - 1)))
        }
    }

    /// Returns the shard of the node at a position, which has the name of its master at the start.
    pub fn shard_of(&self, position: usize) -> &str {
        let node = &self.nodes[position];
        node.replica_of.as_ref().unwrap_or(&node.name)
    }

    /// Returns the position of the node with this name.
    pub fn position(&self, name: &str) -> Result<usize, ScenarioError> {
        self.nodes.iter().position(|n| n.name == name).ok_or_else(|| {
            let names: Vec<&str> = self.nodes.iter().map(|n| n.name.as_str()).collect();
            ScenarioError(format!("no node {name:?}; there are {}", names.join(", ")))
        })
    }

    /// Returns the rules of the nodes in words, as counterexamples show them.
    pub fn rules_in_words(&self) -> String {
        let switches =
            self.switches.iter().map(|(name, on)| format!("{name} {}", if *on { "on" } else { "off" }));
        let own = self.nodes.iter().filter_map(|n| Some(format!("{} of {}", n.rules.as_ref()?, n.name)));
        std::iter::once(self.rules.clone()).chain(switches).chain(own).collect::<Vec<_>>().join(", ")
    }

    /// Returns the rules with this name, or those of the scenario if there is no name. The switches
    /// of the scenario are applied to them.
    pub fn rules_of(&self, name: Option<&str>) -> Result<Rules, ScenarioError> {
        let name = name.unwrap_or(&self.rules);
        let mut rules = Rules::named(name).ok_or_else(|| {
            let sets = Rules::SETS.join(", ");
            ScenarioError(format!("no rules {name:?}; there are {sets}, and releases such as valkey_8_0_2"))
        })?;
        for (name, on) in &self.switches {
            let Some(switch) = Rules::switch(name) else {
                let mut known: Vec<&str> = Rules::SWITCHES.iter().map(|switch| switch.name).collect();
                known.sort_unstable();
                let near = nearest(name, known.iter().copied());
                return Err(ScenarioError(format!(
                    "no switch {name:?}{near}; there are {}",
                    known.join(", ")
                )));
            };
            switch.set(&mut rules, *on);
        }
        Ok(rules)
    }
}

/// Returns the most similar of several names as a question that follows a message. The text is
/// empty if no name is similar.
pub(crate) fn nearest<'a>(word: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    // The distance takes time for each pair of letters, and no name is this long.
    if word.len() > 128 {
        return String::new();
    }
    let distance = |name: &str| strsim::damerau_levenshtein(&word.to_lowercase(), &name.to_lowercase());
    let best = names.into_iter().map(|name| (distance(name), name)).min();
    // Any two names of one letter differ in one letter only, and are not similar.
    let most = (1 + word.len() / 4).min(word.len().saturating_sub(1));
    // A name that differs in more than one letter begins in the same way, or it is another word.
    let first = |text: &str| text.chars().next().map(|c| c.to_ascii_lowercase());
    let is_similar = |distance: usize, name: &str| distance <= 1 || first(name) == first(word);
    match best {
        Some((distance, name)) if distance <= most && is_similar(distance, name) => {
            format!(" (did you mean {name:?}?)")
        }
        _ => String::new(),
    }
}

/// Returns the position whose address stands for those that a node has left. [`MAX_NODES`] is that of a second node.
pub(crate) fn former_place_of(position: usize) -> usize {
    MAX_NODES + 1 + position
}

/// Returns the address of the node at a position: IP and port.
pub(crate) fn address_of(position: usize) -> (String, u16) {
    (format!("10.0.0.{}", position + 1), 7000)
}

/// Returns the protocol name of the node at a position. Names have the order of the positions.
pub(crate) fn node_id(position: usize) -> NodeId {
    let mut name = [b'0'; NODE_ID_LEN];
    let mut rest = position;
    for digit in name.iter_mut().rev() {
        *digit += (rest % 10) as u8;
        rest /= 10;
    }
    NodeId::parse(&name).expect("forty digits")
}
