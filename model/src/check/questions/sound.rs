//! Refuses conditions that cannot be answered correctly with the options of a world.

use super::condition::{Condition, Expr, Relation};
use super::names::Fact;
use crate::check::scenario::{Belief, FaultKind, NodeSpec, Scenario, ScenarioError};

/// Facts that depend on what a node thinks of all other nodes.
const SUMS: [Fact; 3] = [Fact::ClusterOk, Fact::Serves, Fact::Get];
/// Facts whose values change when exchangeable nodes (the key `symmetric`) change places.
const NUMBERS: [Fact; 6] =
    [Fact::Epoch, Fact::CurrentEpoch, Fact::LastVoteEpoch, Fact::SeenEpoch, Fact::Shard, Fact::SeenShard];
/// Facts that depend on which writes count as acknowledged.
const WRITES: [Fact; 3] = [Fact::Written, Fact::Copy, Fact::Get];
/// Facts that a dead node forgets if the option `keep_views_of_dead` is off.
const VIEWS: [Fact; 11] = [
    Fact::HasMember,
    Fact::Shard,
    Fact::HasJob,
    Fact::PausesWrites,
    Fact::Sees,
    Fact::Owner,
    Fact::Migrating,
    Fact::ClusterOk,
    Fact::Epoch,
    Fact::CurrentEpoch,
    Fact::LastVoteEpoch,
];

impl Expr {
    /// Whether this may read one of [`VIEWS`] at one of these nodes, which are bits.
    fn reads_view_of(&self, nodes: u8) -> bool {
        let any = |all: &[Self]| all.iter().any(|part| part.reads_view_of(nodes));
        match self {
            Self::Value(_) | Self::Variable(_) => false,
            Self::Fact(fact, two) => {
                let is_spared = matches!(two[0], Self::Value(node @ 0..8) if nodes >> node & 1 == 0);
                VIEWS.contains(fact) && !is_spared || any(&two[..])
            }
            Self::Not(one) | Self::Count(one) => one.reads_view_of(nodes),
            Self::If(three) => any(&three[..]),
            // The second part counts only if the first one is true.
            Self::And(two) => two[0].reads_view_of(nodes) || two[1].reads_view_of(nodes & !two[0].running()),
            Self::Or(two)
            | Self::Compare(_, two)
            | Self::Add(two)
            | Self::Subtract(two)
            | Self::Each(.., two) => any(&two[..]),
        }
    }

    /// Whether this uses the number of a shard id, which differs from state to state.
    fn counts_with_shard(&self) -> bool {
        let any = |all: &[Self]| all.iter().any(Self::counts_with_shard);
        match self {
            Self::Value(_) | Self::Variable(_) => false,
            Self::Fact(Fact::Shard | Fact::SeenShard, _) => true,
            Self::Compare(Relation::Equal | Relation::NotEqual, two) if two.iter().all(Self::is_shard) => {
                false
            }
            Self::Not(one) | Self::Count(one) => one.counts_with_shard(),
            Self::If(three) => any(&three[..]),
            Self::Fact(_, two)
            | Self::And(two)
            | Self::Or(two)
            | Self::Compare(_, two)
            | Self::Add(two)
            | Self::Subtract(two)
            | Self::Each(.., two) => any(&two[..]),
        }
    }

    /// Whether this is a shard id, or the 0 that stands for none.
    fn is_shard(&self) -> bool {
        match self {
            Self::Value(0) => true,
            Self::Fact(Fact::Shard | Fact::SeenShard, two) => !two[0].counts_with_shard(),
            Self::If(three) => !three[0].counts_with_shard() && three[1..].iter().all(Self::is_shard),
            _ => false,
        }
    }

    /// Returns nodes that run whenever this is true, as bits.
    fn running(&self) -> u8 {
        match self {
            Self::Fact(Fact::Up, two) => match two[0] {
                Self::Value(node @ 0..8) => 1 << node,
                _ => 0,
            },
            Self::And(two) => two[0].running() | two[1].running(),
            _ => 0,
        }
    }
}

impl Condition {
    fn reads(&self, facts: &[Fact]) -> bool {
        self.mentions.facts.iter().any(|fact| facts.contains(fact))
    }

    /// Returns whether the result depends on which writes count as acknowledged. In a world with S6m,
    /// a write whose loss is excused does not count from then on.
    pub(crate) fn reads_writes(&self) -> bool {
        self.reads(&WRITES)
    }

    /// Returns an event that the condition asks about, and that the scenario has no fault for.
    pub(crate) fn impossible_fault(&self, scenario: &Scenario) -> Option<&'static str> {
        let faults = &scenario.faults;
        let may_be_down = scenario.ends_nodes() || scenario.nodes.iter().any(|n| n.down);
        let is_suspicion = |belief: &Belief| belief.flag.is_some();
        let suspects = |node: &NodeSpec| node.mutation.is_some() || node.believes.iter().any(is_suspicion);
        let may_suspect = may_be_down
            || scenario.given_faults().any(|kind| kind != FaultKind::RefusedMigrate)
            || scenario.mutation.is_some()
            || scenario.nodes.iter().any(suspects);
        let events: [(&[Fact], bool, &str); 4] = [
            (&[Fact::Down], may_be_down, "a node that is down"),
            (&[Fact::Paused], !faults.pauses.is_empty(), "a node that is paused"),
            (&[Fact::DiskFull], !faults.full_disks.is_empty(), "a full disk"),
            (&[Fact::SeenPfail, Fact::SeenFail], may_suspect, "a node that is suspected"),
        ];
        events.into_iter().find(|(facts, may, _)| !may && self.reads(facts)).map(|(.., event)| event)
    }

    /// Refuses a condition that reads something which the options of the scenario leave out.
    pub(crate) fn is_sound_in(&self, scenario: &Scenario) -> Result<(), ScenarioError> {
        let options = &scenario.options;
        let wrong = |why: String| Err(ScenarioError(format!("condition `{}`: {why}", self.text)));
        if let Some(names) = &options.suspicion_of {
            let left_out = self.mentions.suspected & !scenario.nodes_as_bits(names)? != 0;
            if left_out || self.reads(&SUMS) {
                return wrong(format!(
                    "the option `suspicion_of` leaves out what nodes think of others than {}",
                    names.join(", ")
                ));
            }
        }
        let deaths = scenario
            .accounts()?
            .into_iter()
            .filter(|(account, _)| account.kind.at_each_node() == FaultKind::Death);
        let mortal = deaths.fold(0, |all, (account, _)| all | account.nodes);
        if !options.keep_views_of_dead && self.root.reads_view_of(mortal) {
            return wrong(
                "with `keep_views_of_dead = false` only the roles, claims and keys of nodes that may fail permanently can be read, \
                 unless the condition begins with `A.up &&`"
                    .into(),
            );
        }
        if self.root.counts_with_shard() {
            return wrong(
                "a shard id can only be compared with another one or with 0, by `==` or `!=`".into(),
            );
        }
        for (n, node) in scenario.nodes.iter().enumerate() {
            if self.mentions.shards_at >> n.min(7) & 1 == 1
                && !scenario.rules_of(node.rules.as_deref())?.shard_ids
            {
                return wrong(format!(
                    "the rules of {} have no shard ids; valkey_9_1 and redis_8 have them",
                    node.name
                ));
            }
        }
        if options.known_failures && self.reads(&[Fact::SeenPfail]) {
            return wrong("with the option `known_failures` no node is ever PFAIL; ask for `fail`".into());
        }
        Ok(())
    }

    /// Returns whether the result of the condition stays the same when nodes of the key `symmetric`
    /// change places.
    pub(crate) fn is_symmetric_in(&self, scenario: &Scenario) -> bool {
        let exchangeable: Vec<String> = scenario.symmetric.iter().flatten().cloned().collect();
        let named = scenario.nodes_as_bits(&exchangeable).unwrap_or(u8::MAX) & self.mentions.nodes != 0;
        !named && !self.mentions.slot && !self.reads(&NUMBERS)
    }
}
