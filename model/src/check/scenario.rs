//! A scenario describes a world at its start, what may go wrong in it, and which properties are
//! expected to hold. It is written in TOML. The built-in scenarios are in `model/scenarios`, and
//! use the language that users write.

mod assumptions;
mod bounds;
mod built_in;
mod changed;
mod classes;
mod clients;
mod deviations;
mod directives;
mod epochs;
mod faults;
mod file;
mod jobs;
mod kinds;
mod node;
mod promises;
pub(crate) mod reads;
mod script;
mod servers;
mod smaller;
mod start;
mod streams;
mod write;

use std::collections::{BTreeMap, BTreeSet};

use serde::de::{Deserializer, Error, Unexpected, Visitor};
use serde::{Deserialize, Serialize};

use super::language;
use super::questions::{NeverSpec, ReachSpec};
use super::world::World;
use crate::mutation::Mutation;
use crate::rules::Rules;

pub use assumptions::Assumption;
pub(crate) use bounds::MESSAGE_MILLIS;
pub use built_in::BUILT_IN;
pub use classes::{Class, Evidence};
pub(crate) use clients::{Client, Conduct};
pub use clients::{ClientSpec, Does, Follows};
pub use deviations::Deviation;
pub use directives::DirectiveSpec;
pub(crate) use faults::{Account, link_bit};
pub use faults::{BudgetSpec, Budgets, MAX_BUDGETS};
pub use kinds::Faults;
pub(crate) use kinds::{End, FaultKind, Incident, Suspicion};
pub use node::{Belief, DiskSpec, ElectionSpec, FailoverPart, NodeSpec};
pub(crate) use script::ProcessCommand;
pub use script::{Refusal, ScriptStep};
pub use streams::{DataFiles, StreamSpec};
pub(super) use write::is_default;

/// The greatest number of nodes in one world. Nodes, keys, clients and operators are limited,
/// because a state keeps them in small arrays.
pub const MAX_NODES: usize = 7;
/// The greatest number of keys: see [`MAX_NODES`].
pub const MAX_KEYS: usize = 4;
/// The greatest number of clients: see [`MAX_NODES`].
pub const MAX_CLIENTS: usize = 3;
/// The greatest number of operators: see [`MAX_NODES`].
pub const MAX_OPERATORS: usize = 3;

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
    #[serde(default, serialize_with = "write::changes", skip_serializing_if = "is_default")]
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
    #[serde(default, serialize_with = "write::changes", skip_serializing_if = "is_default")]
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
}

/// A key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeySpec {
    /// The name of the key.
    pub name: String,
    /// The slot of the key.
    pub slot: u16,
    /// The node that has the latest copy of the key at the start.
    pub at: String,
    /// The node `at` does not own the slot of the key. If this is not said, such a start is refused,
    /// unless the slot is open.
    #[serde(default, skip_serializing_if = "is_default")]
    pub misplaced: bool,
    /// Whether the key exists at the start: `yes`, `no`, or `either` (both are explored).
    #[serde(default, skip_serializing_if = "is_default")]
    pub exists: Initially,
    /// Whether a replica has confirmed the last write of the key (`WAIT`). Then the
    /// property that only replication lag loses writes (S6m) never excuses its loss. Replicas of
    /// the node `at` confirm the write in any case.
    #[serde(default, skip_serializing_if = "is_default")]
    pub confirmed: bool,
    /// Nodes that have an old copy of the key: an earlier value, or one that has been deleted
    /// since.
    #[serde(default, skip_serializing_if = "is_default")]
    pub old_at: Vec<String>,
    /// Nodes whose data on disk does not contain the key yet. A restart of such a node loses it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unsaved_at: Vec<String>,
}

/// Whether a key exists at the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Initially {
    /// The key exists.
    #[default]
    Yes,
    /// The key does not exist.
    No,
    /// Both cases are explored, as two initial states.
    Either,
}

impl<'de> Deserialize<'de> for Initially {
    /// Reads `"yes"`, `"no"` or `"either"`. True and false stand for the first two.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Words;
        impl Visitor<'_> for Words {
            type Value = Initially;

            fn expecting(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str("\"yes\", \"no\" or \"either\"")
            }

            fn visit_bool<E: Error>(self, exists: bool) -> Result<Initially, E> {
                Ok(if exists { Initially::Yes } else { Initially::No })
            }

            fn visit_str<E: Error>(self, word: &str) -> Result<Initially, E> {
                match word {
                    "yes" => Ok(Initially::Yes),
                    "no" => Ok(Initially::No),
                    "either" => Ok(Initially::Either),
                    _ => Err(E::invalid_value(Unexpected::Str(word), &self)),
                }
            }
        }
        deserializer.deserialize_any(Words)
    }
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

/// Abstractions and capacities of a world.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// Each node opens a connection to each peer, so two nodes have two connections. With one
    /// connection some violations are not found, as a test shows.
    #[serde(skip)]
    pub two_links: bool,
    /// A stale heartbeat may arrive twice, because its sender may have queued two equal ones.
    #[serde(skip)]
    pub redeliver_stale: bool,
    /// Heartbeats are sent and queued like other messages, with at most this number on a
    /// connection. A test compares this with the usual form, in which a heartbeat has the sender's
    /// current header.
    #[serde(skip)]
    pub queues: Option<u8>,
    /// The greatest number of messages on their way on one connection. A search that reaches it is
    /// reported as cut off.
    pub link_capacity: u8,
    /// The greatest number of MIGRATE requests that their sources have given up, and that may still
    /// arrive. A search that needs more is reported as cut off.
    pub stray_capacity: u8,
    /// The greatest epoch. A search that reaches it is reported as cut off. Without the budget
    /// `more_elections`, so is a search in which elections without a winner have taken 8 epochs.
    pub epoch_capacity: u64,
    /// Heartbeats carry gossip about healthy nodes too, about one of them at a time. They always
    /// carry gossip about suspected nodes. A world in which a node is forgotten needs this gossip,
    /// because nothing else brings the node back.
    pub gossip: bool,
    /// The work that a node does before its event loop sleeps is a separate step. A test compares
    /// both values.
    #[serde(skip)]
    pub split_before_sleep: bool,
    /// The steps of nodes are remembered. If they are not, each one is computed again, and must be
    /// equal to the remembered one. A test compares both values.
    #[serde(skip)]
    pub memoize: bool,
    /// A pause, a partition or a crash ends within the node timeout, so no peer suspects the node. With
    /// `known_failures`, permanent failures and absences are still noticed.
    pub pauses_below_timeout: bool,
    /// Any other node may mark a node that is down FAIL at any moment, without suspicions and
    /// failure reports. The world is smaller, but more can happen in it than in reality. The option
    /// is for worlds that are not about failure detection.
    pub known_failures: bool,
    /// The first node that marks another one FAIL does so when no message is under way. In reality
    /// this takes the node timeout, and messages take less time. Only with `known_failures`.
    pub late_failures: bool,
    /// After an election without a majority, the replica asks again only when heartbeats bring no news.
    /// In reality it waits for two node timeouts, and each node hears each other one four times
    /// meanwhile. Without this option, a replica can lose any number of elections because one
    /// heartbeat is late, and the search is cut off.
    pub late_retries: bool,
    /// A node that has started hears all running peers within its first two seconds, in which it serves
    /// no client. Without this option, a master that was replaced may serve clients before it hears of it.
    pub early_answers: bool,
    /// Operators, clients and faults take a step only when the nodes have dealt with the last one: no
    /// message is under way, no heartbeat has news, and no election runs. A replica may still lack
    /// data, and a crash may be unnoticed. This leaves out all races with messages, so it is only for
    /// worlds that are too large otherwise.
    pub one_at_a_time: bool,
    /// A node fails permanently or becomes absent only if a majority of the masters with slots is left. Without a
    /// majority the cluster is down, whatever else happens, and a replica asks for votes without end.
    pub keep_majority: bool,
    /// Nodes forget the failure reports about a master with slots as soon as they mark it FAIL. A
    /// test compares both values.
    pub clear_reports: bool,
    /// Nodes keep failure reports that no later step can read. The world is smaller if they do not.
    /// A test compares both values.
    pub keep_unread_reports: bool,
    /// A node keeps an older state on its disk although it can never start from it, because no crash
    /// or power failure can strike it any more. The world is smaller if it does not. A test compares
    /// both values.
    pub keep_unread_disks: bool,
    /// A node that fails permanently keeps all that it knew. If it does not, it keeps only what
    /// properties read: its role, its slots and imports, and the epochs of its claim and of its
    /// election. The world is smaller then. A test compares both values.
    pub keep_views_of_dead: bool,
    /// The nodes that may be suspected. The default is all nodes. What nodes think of one node does
    /// not depend on what they think of another. So a world of failure detection may be explored
    /// for one node at a time, and a test compares both values. Only the cluster state depends on all
    /// nodes.
    pub suspicion_of: Option<Vec<String>>,
    /// A FAIL message is also sent to the node that it is about, as Redis does. That node ignores
    /// it, so the message may be left out. A test compares both values.
    pub fail_to_subject: bool,
    /// For each receiver and each failed node, one bit says that a FAIL message is on its way. The
    /// message has no order among other messages. It may be lost while any node is down, paused or
    /// partitioned. A test compares both values.
    pub fail_bits: bool,
    /// An UPDATE message arrives, or is lost, in the step that causes it, if no message is on its
    /// connection. A test compares both values.
    #[serde(skip)]
    pub update_at_once: bool,
    /// Votes, requests for votes and UPDATE messages with an outdated epoch stay on their way,
    /// although they change nothing at their receiver. A test compares both values.
    pub outdated_messages: bool,
    /// A heartbeat names any set of the nodes that gossip may choose, instead of one of them or
    /// none. A test compares both values.
    #[serde(skip)]
    pub gossip_sets: bool,
    /// After CLUSTER FORGET, gossip cannot bring the node back for a minute. When the minute is
    /// over, all messages that were sent before have arrived or are lost.
    pub blacklist_outlasts_messages: bool,
    /// The votes may be split again and again. Replicas that have split the votes may ask for new
    /// ones at the same moment again, if the delays of their rules allow it. Otherwise the election
    /// of the first one is over before the next one asks, because a message takes at most 100 ms.
    /// Without this option, chance separates their next requests. The option is for worlds in which
    /// all failures are known at the start.
    pub votes_split_again: bool,
    /// The directive `cluster-allow-replica-migration`.
    pub allow_replica_migration: bool,
    /// The directive `cluster-require-full-coverage`.
    pub require_full_coverage: bool,
    /// The directive `cluster-replica-validity-factor`. A world has no clock, so it matters only
    /// whether this is 0. With any other value, a replica that restarts is no candidate until it has
    /// the data of a running master.
    pub replica_validity_factor: u64,
    /// How many writes and deletions the clients may do in one run, all together, if a script starts an
    /// atomic migration. Each is an entry of the streams, so their number needs a bound. The default is 1.
    pub migration_writes: u8,
    /// Whether nodes may forget the records of hand-overs at any moment that the protocol allows. Otherwise
    /// they do so one after the other, when no message is under way and no heartbeat has news.
    pub early_tidy: bool,
    /// Whether the calls of a hand-over arrive in one fixed order of the nodes that can be reached, and so do
    /// routine heartbeats, which also wait for the jobs. Faults still strike at each step, and streams,
    /// votes and broadcasts keep all their orders. This leaves races out, and makes a world with five nodes
    /// small. Only with an atomic migration.
    pub one_order: bool,
    /// The number of schedules under which the world is explored, instead of all orders of its steps. A
    /// schedule fixes the order of all that the nodes do by themselves, and lets other links and nodes be slow
    /// than the next one does. Faults and their ends, commands and requests still come between any two steps.
    /// This leaves races out, and makes worlds with several faults small. With 0, all orders are tried.
    pub schedules: u8,
    /// Whether a schedule also decides when a fault ends and a node starts again. Every second schedule lets
    /// that wait until nothing else can happen. Otherwise a fault ends at any step. Only with `schedules`.
    pub scheduled_ends: bool,
    /// The greatest number of faults in one run, of all kinds together. Each kind keeps its own budget too.
    /// Repeated elections and lost replies of MIGRATE do not count. The default is no such limit.
    pub most_faults: Option<u8>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            two_links: true,
            redeliver_stale: true,
            queues: None,
            link_capacity: 6,
            stray_capacity: 1,
            epoch_capacity: 200,
            gossip: true,
            split_before_sleep: false,
            memoize: true,
            pauses_below_timeout: false,
            known_failures: false,
            late_failures: false,
            late_retries: false,
            early_answers: false,
            one_at_a_time: false,
            keep_majority: false,
            clear_reports: false,
            keep_unread_reports: true,
            keep_unread_disks: true,
            keep_views_of_dead: true,
            suspicion_of: None,
            fail_to_subject: true,
            fail_bits: false,
            update_at_once: false,
            outdated_messages: true,
            gossip_sets: false,
            blacklist_outlasts_messages: false,
            votes_split_again: false,
            allow_replica_migration: true,
            require_full_coverage: true,
            replica_validity_factor: 10,
            migration_writes: 1,
            early_tidy: false,
            one_order: false,
            schedules: 0,
            scheduled_ends: false,
            most_faults: None,
        }
    }
}

/// The expected result of a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Expect {
    /// The property holds in the whole state space.
    Holds,
    /// The property is violated.
    Violated,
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

/// The names of the properties that a world can judge, up to S19 and L8. [`MEANINGS`](super::meanings::MEANINGS) has all.
pub const PROPERTIES: [&str; 28] = [
    "S1", "S2", "S3", "S4", "S5", "S6", "S6m", "S7", "S8", "S9", "S10", "S11", "S12", "S13", "S14", "S15",
    "S16", "S17", "S18", "S19", "L1", "L2", "L3", "L4", "L5", "L6", "L7", "L8",
];

impl Scenario {
    /// Reads a scenario, and checks that it describes a world: all nodes, slots and other things
    /// that it names exist, and they can be together.
    pub fn parse(text: &str) -> Result<Self, ScenarioError> {
        let wrong = |e: toml::de::Error| ScenarioError(language::mistake(text, &e));
        let file = file::File::read(text)?;
        let own: toml::Table = file.to()?;
        let like = own.get("like").map(ToString::to_string);
        let located = |e: ScenarioError| match (language::line_of(text, &e.0), &like) {
            (Some(line), _) => ScenarioError(format!("line {line}: {e}")),
            (None, Some(like)) => ScenarioError(format!(
                "{}\nThis part comes from {like} (`like`). A table [[node]] in this file replaces all nodes of that \
                 world",
                e.0.trim_end()
            )),
            (None, None) => e,
        };
        let mut scenario: Self = match own.get("like") {
            None => file.to()?,
            Some(_) => {
                Self::whole(own, 0).and_then(|t| file::from_table(&t).map_err(wrong)).map_err(located)?
            }
        };
        file.complete(&mut scenario);
        scenario.validate().map_err(located)?;
        Ok(scenario)
    }

    /// Checks a scenario that a program has built or changed, as [`Self::parse`] checks that of a file.
    pub fn validate(&self) -> Result<(), ScenarioError> {
        self.check().and_then(|()| World::new(self.clone())).map(drop)
    }

    /// Merges a file into the built-in scenario that it names as `like`. Tables are merged key by
    /// key; any other value replaces the old one.
    fn whole(mut own: toml::Table, depth: usize) -> Result<toml::Table, ScenarioError> {
        let Some(like) = own.remove("like") else { return Ok(own) };
        let Some(name) = like.as_str() else {
            return Err(ScenarioError("`like` is text: the name of a built-in world".into()));
        };
        if depth > BUILT_IN.len() {
            return Err(ScenarioError(format!("like = {name:?} leads back to itself")));
        }
        let text = Self::built_in_text(name)
            .map_err(|e| ScenarioError(format!("`like` is the name of a built-in world: {e}")))?;
        let mut whole = Self::whole(file::File::read(text)?.to()?, depth + 1)?;
        // These keys describe the other scenario only: its further bounds, its duration and its
        // questions.
        for key in ["also_with", "long", "reach", "never"] {
            whole.remove(key);
        }
        // S6 and S6m can't be judged in one world, so one of them replaces the other.
        let own_expects = |name: &str| own.get("expect").is_some_and(|expect| expect.get(name).is_some());
        for (new, old) in [("S6", "S6m"), ("S6m", "S6")] {
            if own_expects(new)
                && let Some(toml::Value::Table(expect)) = whole.get_mut("expect")
            {
                expect.remove(old);
            }
        }
        lay_over(&mut whole, own);
        Ok(whole)
    }

    fn check(&self) -> Result<(), ScenarioError> {
        let wrong = |text: String| Err(ScenarioError(text));
        let bounded = [
            ("nodes", self.nodes.len(), MAX_NODES),
            ("keys", self.keys.len(), MAX_KEYS),
            ("operators", self.operators.len(), MAX_OPERATORS),
        ];
        for (what, count, most) in bounded {
            if count > most {
                return wrong(format!("{count} {what}: at most {most}"));
            }
        }
        if self.nodes.is_empty() {
            return wrong("there is no node: add a table [[node]]".into());
        }
        if self.slots == 0 || self.slots > 64 {
            return wrong(format!("`slots = {}`: a world has 1 to 64 slots", self.slots));
        }
        let cuts = [&self.faults.cuts_in, &self.faults.cuts_out, &self.faults.link_cuts];
        let has_long_pauses = !self.faults.pauses.is_empty() && !self.options.pauses_below_timeout;
        if self.options.known_failures && (has_long_pauses || cuts.iter().any(|budget| !budget.is_empty())) {
            return wrong(
                "the option `known_failures` is for nodes that are down, so it wants no partitions, and pauses \
                 only with `pauses_below_timeout = true`"
                    .into(),
            );
        }
        if self.options.late_failures && !self.options.known_failures {
            return wrong("the option `late_failures` wants `known_failures = true`".into());
        }
        let recycled = self.nodes.iter().flat_map(|n| &n.believes).any(|b| b.address_of.is_some());
        let broken = !self.faults.resets.is_empty() || !self.faults.lost_pings.is_empty();
        if self.options.fail_bits && (broken || recycled || !self.operators.is_empty()) {
            return wrong(
                "the option `fail_bits` wants no resets, no lost_pings, no address_of and no operators"
                    .into(),
            );
        }
        let clusters: BTreeSet<&str> = self.nodes.iter().map(|n| n.cluster.as_str()).collect();
        if clusters.len() > 1 && !self.keys.is_empty() {
            return wrong(
                "a world with several clusters (`cluster`) can have no keys: remove `[[key]]`".into(),
            );
        }
        let names: BTreeSet<&str> = self.nodes.iter().map(|n| n.name.as_str()).collect();
        if let Some(name) = twice(self.nodes.iter().map(|n| &n.name)) {
            return wrong(format!("two nodes have the same name, {name:?}"));
        }
        let plain = |name: &&&str| name.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
        if let Some(name) = names.iter().find(|name| name.is_empty() || !plain(name)) {
            return wrong(format!("node {name:?}: a name has letters, digits, `-`, `_` and `.` only"));
        }
        if let Some(name) = twice(self.keys.iter().map(|k| &k.name)) {
            return wrong(format!("two keys have the same name, {name:?}"));
        }
        self.rules_of(None)?;
        for node in &self.nodes {
            self.rules_of(node.rules.as_deref())?;
            let named = node.knows.iter().flatten().chain(node.replica_of.iter());
            let open = node.migrating.iter().chain(&node.importing);
            let beliefs = node.believes.iter().flat_map(|b| std::iter::once(&b.node).chain(&b.address_of));
            for name in named.chain(open.clone().map(|(_, n)| n)).chain(beliefs) {
                self.position(name)?;
            }
            if node.replica_of.as_ref() == Some(&node.name) {
                return wrong(format!("node {:?}: `replica_of` names the node itself", node.name));
            }
            if node.replica_of.is_some() && !node.slots.is_empty() {
                return wrong(format!("node {:?} is a replica (replica_of), so it owns no slots", node.name));
            }
            let believed = node.believes.iter().filter_map(|b| b.slots.as_ref()).flatten();
            for slot in node.slots.iter().chain(open.map(|(s, _)| s)).chain(believed) {
                self.slot(*slot).map_err(|e| e.about("node", &node.name))?;
            }
        }
        for key in &self.keys {
            self.position(&key.at)?;
            self.slot(key.slot).map_err(|e| e.about("key", &key.name))?;
        }
        self.check_start()?;
        self.check_split_votes()?;
        self.check_directives()?;
        self.check_streams()?;
        self.check_jobs()?;
        self.forgotten.iter().try_for_each(|n| self.position(n).map(drop))?;
        self.all_clients()?;
        let (mut forgets, mut replicates) = (!self.forgotten.is_empty(), false);
        for operator in &self.operators {
            if operator.script.is_empty() {
                return wrong("`script` is empty, so the operator would do nothing".into());
            }
            for script in &operator.recover {
                if !matches!(self.script(script)?.first(), Some(ScriptStep::Wait(_))) {
                    return wrong("each script of `recover` begins with `wait CONDITION`".into());
                }
            }
            for script in std::iter::once(&operator.script).chain(&operator.resume).chain(&operator.recover) {
                let steps = self.script(script)?;
                forgets |= steps.iter().any(ScriptStep::forgets);
                replicates |= steps.iter().any(ScriptStep::replicates);
            }
        }
        self.check_starts()?;
        // Some budgets depend on the scripts, so a mistake in a line comes first.
        self.accounts()?;
        if !self.faults.nodes.is_empty() && self.faults.kinds().all(|(_, all)| all.0.is_empty()) {
            return wrong(
                "`nodes` of [faults] says where faults strike, but there is none: add one, like `crashes = 1`"
                    .into(),
            );
        }
        if forgets && !self.options.gossip {
            return wrong(
                "`gossip = false` wants no FORGET and no `forgotten`: only gossip brings a forgotten node \
                 back, so the world would say that it stays out. Remove `gossip = false` from [options]"
                    .into(),
            );
        }
        let questions = self.questions()?;
        if self.expect.is_empty() && questions.is_empty() {
            return wrong("the key `expect` is missing: the table [expect] names properties, and [[reach]] or [[never]] ask questions".into());
        }
        if self.expect.contains_key("S6") && self.expect.contains_key("S6m") {
            return wrong(
                "expect: S6 and \"S6m\" can't be judged in one world: with S6m, writes are excused that a \
                 replica did not have yet"
                    .into(),
            );
        }
        self.expect.keys().try_for_each(|name| self.can_be_judged(name, replicates))
    }

    /// Refuses a property that this world has nothing to judge with. Such a property would always
    /// hold. `replicates` says whether an operator makes a replica.
    pub(super) fn can_be_judged(&self, property: &str, replicates: bool) -> Result<(), ScenarioError> {
        let known = || PROPERTIES.into_iter().chain(reads::OF_READS).chain(promises::codes());
        if !known().any(|it| it == property) {
            let names = Vec::from_iter(known()).join(", ");
            return Err(ScenarioError(format!(
                "expect: no property {property:?} can be judged; there are {names}"
            )));
        }
        let one_slot = |k: &KeySpec| self.keys.iter().filter(|other| other.slot == k.slot).count() > 1;
        let missing = match property {
            "S6" | "S6m" | "S7" | "S8" | "S10" if self.keys.is_empty() => "a key: add a table [[key]]",
            "S11" if replicates => return Ok(()),
            "S2" | "S3" | "S11" | "S12" | "L4" if self.nodes.iter().all(|n| n.replica_of.is_none()) => {
                "a replica: give a node the key `replica_of`"
            }
            "S15" if !self.restarts() => "a restart: give the world `crashes` or `power_failures`",
            "S14" if !self.keys.iter().any(one_slot) => "two keys of one slot",
            "S13" if self.nodes.iter().all(|n| n.cluster == self.nodes[0].cluster) => {
                "nodes of two clusters: give them the key `cluster`"
            }
            "S18" | "L8" if self.given_faults().any(|kind| kind == FaultKind::PermanentPartition) => {
                "partitions that heal: use `partitions` in place of `permanent_partitions`"
            }
            "L7" if self.forgotten.is_empty() => "a node to be forgotten: the key `forgotten` names it",
            _ => match self
                .lacks_for_streams(property)
                .or_else(|| self.lacks_for_reads(property))
                .or_else(|| self.lacks_for_promise(property))
            {
                Some(missing) => missing,
                None => return Ok(()),
            },
        };
        Err(ScenarioError(format!(
            "expect: {property:?} is about something that this world lacks, {missing}"
        )))
    }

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

/// Returns the first name that occurs a second time.
fn twice<'a>(names: impl IntoIterator<Item = &'a String>) -> Option<&'a String> {
    let mut seen = BTreeSet::new();
    names.into_iter().find(|name| !seen.insert(*name))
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

fn lay_over(below: &mut toml::Table, above: toml::Table) {
    for (key, value) in above {
        match (below.get_mut(&key), value) {
            (Some(toml::Value::Table(old)), toml::Value::Table(new)) => lay_over(old, new),
            (_, value) => drop(below.insert(key, value)),
        }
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
