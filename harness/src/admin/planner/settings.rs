//! Turns the settings of the nodes into the tables of a scenario.
//!
//! **A directive that a node does not report is not assumed.** Each world in which it can matter is
//! explored with its default and with the opposite value.

use slotproof_model::check::scenario::DirectiveSpec;

use crate::admin::manager::settings::{Directive, Settings};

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

/// Values for directives that are not known, other than their defaults.
#[derive(Clone, Debug, Default)]
pub(super) struct Guess {
    /// The directives with their values, as in a configuration file.
    pub(super) words: Vec<String>,
    /// The tables to append to the scenario.
    pub(super) tables: Vec<DirectiveSpec>,
}

impl Events {
    /// Whether a world with these events needs the opposite value too, if the real one is not known.
    fn depend_on(self, directive: Directive) -> bool {
        match directive {
            Directive::AllowReplicaMigration => self.changes_of_shard,
            Directive::RequireFullCoverage => self.uncovered_slots,
            Directive::ValidityFactor => self.elections_after_restarts,
            // A greater barrier keeps replicas in their shards, as `cluster-allow-replica-migration no` does.
            Directive::MigrationBarrier => false,
            // With the default, clients find fewer keys. Reads change nothing else.
            Directive::AllowReadsWhenDown => false,
            Directive::StartAsksPeers => self.restarts,
        }
    }
}

/// Returns the table that gives a directive this value at these nodes.
fn table(directive: Directive, nodes: &[&String], value: u64) -> DirectiveSpec {
    let mut table = DirectiveSpec::default();
    table.nodes = nodes.iter().copied().cloned().collect();
    match directive {
        Directive::AllowReplicaMigration => table.allow_replica_migration = Some(value != 0),
        Directive::RequireFullCoverage => table.require_full_coverage = Some(value != 0),
        Directive::ValidityFactor => table.replica_validity_factor = Some(value),
        Directive::MigrationBarrier => table.migration_barrier = Some(value),
        Directive::AllowReadsWhenDown => table.allow_reads_when_down = Some(value != 0),
        Directive::StartAsksPeers => table.start_asks_peers = Some(value != 0),
    }
    table
}

/// Returns the tables for the known directives of these nodes that differ from their defaults. Each node
/// is given by its name in the scenario.
pub(super) fn tables(nodes: &[(String, Settings)]) -> Vec<DirectiveSpec> {
    let mut all = Vec::new();
    for (name, settings) in nodes {
        all.extend(settings.changed().map(|(directive, value)| table(directive, &[name], value)));
    }
    all
}

/// Returns each combination of other values for the directives that are not known and can matter. All
/// nodes that have not reported a directive get the same value.
pub(super) fn guesses(nodes: &[(String, Settings)], events: Events) -> Vec<Guess> {
    let mut all = vec![Guess::default()];
    for directive in Directive::ALL.into_iter().filter(|it| events.depend_on(*it)) {
        let silent: Vec<&String> =
            nodes.iter().filter(|it| it.1.get(directive).is_none()).map(|it| &it.0).collect();
        if silent.is_empty() {
            continue;
        }
        let opposite = u64::from(directive.default_value() == 0);
        for mut guess in all.clone() {
            guess.words.push(directive.line(opposite));
            guess.tables.push(table(directive, &silent, opposite));
            all.push(guess);
        }
    }
    all.split_off(1)
}
