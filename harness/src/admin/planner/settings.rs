//! The directives of a node that the protocol reads, and their tables in a scenario.
//!
//! **A directive that a node does not report is not assumed.** Each world in which it can matter is
//! explored with its default and with the opposite value.

use slotproof_model::Rules;
use slotproof_model::check::scenario::DirectiveSpec;

use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::resp::Value;

/// The events in which a directive can decide a step. A world has some of them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Events {
    /// A node loses its last slot or hears that its master has, or a master has several replicas.
    pub(super) changes_of_shard: bool,
    /// A slot has no owner for some node, or an owner that has failed.
    pub(super) uncovered_slots: bool,
    /// A node starts again in a shard that has a replica.
    pub(super) restarts: bool,
    /// A replica may be elected after it has started again.
    pub(super) elections_after_restarts: bool,
}

/// A directive that the protocol reads. A world has it as a number: 0 is `no`, and 1 is `yes`.
struct Directive {
    name: &'static str,
    /// Gives it a value in a scenario.
    set: fn(&mut DirectiveSpec, u64),
    is_number: bool,
    default: u64,
    /// Whether a world with these events needs the opposite value too, if the real one is not known.
    matters: fn(Events) -> bool,
}

const DIRECTIVES: [Directive; 6] = [
    Directive {
        name: "cluster-allow-replica-migration",
        set: |table, value| table.allow_replica_migration = Some(value != 0),
        is_number: false,
        default: 1,
        matters: |events| events.changes_of_shard,
    },
    Directive {
        name: "cluster-require-full-coverage",
        set: |table, value| table.require_full_coverage = Some(value != 0),
        is_number: false,
        default: 1,
        matters: |events| events.uncovered_slots,
    },
    Directive {
        name: "cluster-replica-validity-factor",
        set: |table, value| table.replica_validity_factor = Some(value),
        is_number: true,
        default: 10,
        matters: |events| events.elections_after_restarts,
    },
    // A greater barrier keeps replicas in their shards, as `cluster-allow-replica-migration no` does.
    Directive {
        name: "cluster-migration-barrier",
        set: |table, value| table.migration_barrier = Some(value),
        is_number: true,
        default: 1,
        matters: |_| false,
    },
    // With the default, clients find fewer keys. Reads change nothing else.
    Directive {
        name: "cluster-allow-reads-when-down",
        set: |table, value| table.allow_reads_when_down = Some(value != 0),
        is_number: false,
        default: 0,
        matters: |_| false,
    },
    Directive {
        name: "cluster-start-asks-peers",
        set: |table, value| table.start_asks_peers = Some(value != 0),
        is_number: false,
        default: 1,
        matters: |events| events.restarts,
    },
];

/// Positions in [`DIRECTIVES`].
const VALIDITY_FACTOR: usize = 2;
const BARRIER: usize = 3;
const START_ASKS_PEERS: usize = 5;

/// No world has so many replicas of one master that a greater barrier would differ from this one.
const MAX_BARRIER: u64 = 7;

/// The values of [`DIRECTIVES`] at one node. `None` is a value that is not known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Settings([Option<u64>; DIRECTIVES.len()]);

/// Values for directives that are not known, other than their defaults.
#[derive(Clone, Debug, Default)]
pub(super) struct Guess {
    /// The directives with their values, as in a configuration file.
    pub(super) words: Vec<String>,
    /// The tables to append to the scenario.
    pub(super) tables: Vec<DirectiveSpec>,
}

impl Settings {
    /// Asks a node. A directive that the node does not have has the value that this server behaves like.
    ///
    /// # Errors
    /// When the connection fails.
    pub(super) fn read(peer: &mut Peer) -> Result<Self> {
        let requests: Vec<_> = DIRECTIVES.iter().map(|it| vec!["CONFIG", "GET", it.name]).collect();
        let replies = peer.call_all(&requests)?;
        let mut settings = Self::default();
        for (n, reply) in replies.iter().enumerate().take(DIRECTIVES.len()) {
            match reply {
                Value::Array(pair) if pair.is_empty() => {
                    settings.0[n] = Some(if n == START_ASKS_PEERS { 0 } else { DIRECTIVES[n].default });
                }
                Value::Array(pair) => {
                    let text = pair.get(1).and_then(Value::text).unwrap_or_default();
                    settings.set(DIRECTIVES[n].name, &text);
                }
                _ => {}
            }
        }
        Ok(settings)
    }

    /// Returns the settings of a node whose configuration names none of the directives.
    #[cfg(test)]
    pub(super) fn defaults() -> Self {
        Self(DIRECTIVES.map(|it| Some(it.default)))
    }

    /// Sets a directive from its text. Values that no world can tell apart become equal.
    pub(super) fn set(&mut self, name: &str, text: &str) {
        let Some(n) = DIRECTIVES.iter().position(|it| it.name == name) else { return };
        self.0[n] = match (DIRECTIVES[n].is_number, text) {
            (false, "yes") => Some(1),
            (false, "no") => Some(0),
            (false, _) => None,
            (true, _) => text.parse().ok().map(|value: u64| match n {
                VALIDITY_FACTOR if value > 0 => DIRECTIVES[n].default,
                BARRIER => value.clamp(1, MAX_BARRIER),
                _ => value,
            }),
        };
    }

    /// Returns these settings without a directive that has no effect under the rules of the node.
    pub(super) fn under(mut self, rules: &Rules) -> Self {
        if !rules.start_asks_peers {
            self.0[START_ASKS_PEERS] = Some(DIRECTIVES[START_ASKS_PEERS].default);
        }
        self
    }

    /// Whether `cluster-start-asks-peers` is known to be on.
    pub(super) fn start_asks_peers(self) -> bool {
        self.0[START_ASKS_PEERS] == Some(1)
    }

    /// Returns the names of the directives that are not known.
    pub(super) fn unknown(self) -> impl Iterator<Item = &'static str> {
        DIRECTIVES.iter().zip(self.0).filter(|(_, value)| value.is_none()).map(|(it, _)| it.name)
    }

    /// Returns the directives that differ from their defaults, as in a configuration file.
    pub(super) fn changed(self) -> impl Iterator<Item = String> {
        let all = DIRECTIVES.iter().zip(self.0);
        all.filter_map(|(it, value)| Some(it.line(value.filter(|value| *value != it.default)?)))
    }
}

impl Directive {
    fn line(&self, value: u64) -> String {
        match self.is_number {
            true => format!("{} {value}", self.name),
            false => format!("{} {}", self.name, if value == 0 { "no" } else { "yes" }),
        }
    }

    fn table(&self, nodes: &[&String], value: u64) -> DirectiveSpec {
        let mut table = DirectiveSpec::default();
        table.nodes = nodes.iter().copied().cloned().collect();
        (self.set)(&mut table, value);
        table
    }
}

/// Returns the tables for the known directives of these nodes that differ from their defaults. Each node
/// is given by its name in the scenario.
pub(super) fn tables(nodes: &[(String, Settings)]) -> Vec<DirectiveSpec> {
    let mut all = Vec::new();
    for (name, settings) in nodes {
        for (directive, value) in DIRECTIVES.iter().zip(settings.0) {
            if let Some(value) = value.filter(|value| *value != directive.default) {
                all.push(directive.table(&[name], value));
            }
        }
    }
    all
}

/// Returns each combination of other values for the directives that are not known and can matter. All
/// nodes that have not reported a directive get the same value.
pub(super) fn guesses(nodes: &[(String, Settings)], events: Events) -> Vec<Guess> {
    let mut all = vec![Guess::default()];
    for (n, directive) in DIRECTIVES.iter().enumerate().filter(|(_, it)| (it.matters)(events)) {
        let silent: Vec<&String> = nodes.iter().filter(|it| it.1.0[n].is_none()).map(|it| &it.0).collect();
        if silent.is_empty() {
            continue;
        }
        let opposite = u64::from(directive.default == 0);
        for mut guess in all.clone() {
            guess.words.push(directive.line(opposite));
            guess.tables.push(directive.table(&silent, opposite));
            all.push(guess);
        }
    }
    all.split_off(1)
}
