//! Says what is wrong with one state by a built-in property of states.

mod data;
mod jobs;
mod views;

use std::collections::BTreeSet;

use super::World;
use super::state::{Life, Rest};
use super::tried::{PREMISES, is, set};
use crate::check::properties::{self as named, Cluster, Violation, sides};
use crate::check::scenario::{ProcessCommand, ScriptStep};

pub(super) use data::of_data;

/// A property over a whole cluster.
pub(crate) type OfCluster = fn(&Cluster<'_>) -> Violation;

/// What a complaint about L4 ends with if only the world forbids the next election.
const OUT_OF_ELECTIONS: &str = " (this world allows no further election: `more_elections` is spent)";

/// Properties that are judged in every state in which the world can come to rest.
pub(crate) const AT_REST: [(&str, OfCluster); 18] = [
    ("S1", named::s1_epoch_owner_unique),
    ("S6", named::s6_acked_key_reachable),
    ("S6m", named::s6_acked_key_reachable),
    ("S7", named::s7_key_on_one_side),
    ("S8", named::s8_no_resurrection),
    ("S11", named::s11_role_sanity),
    ("S12", named::s12_shard_one_primary),
    ("L1", named::l1_slot_owned),
    ("L2", named::l2_views_converge),
    ("L3", named::l3_epochs_distinct),
    ("L4", named::l4_failover_completes),
    ("L5", named::l5_migration_clears),
    ("L6", named::l6_fail_clears),
    ("L7", named::l7_forgotten_stays_out),
    ("L9", sides::l9_minority_stops),
    ("L10", sides::l10_failure_detected),
    ("L11", sides::l11_majority_serves),
    ("L12", sides::l12_roles_converge),
];

/// Properties that are judged in every state.
pub(crate) const ALWAYS: [(&str, OfCluster); 2] =
    [(FOREIGN, named::s13_no_foreign_merge), ("S14", named::s14_multi_key_atomic)];

/// The only property that is about several clusters. Each other property is about one.
const FOREIGN: &str = "S13";

/// Judges a property in each cluster by itself, or in all clusters together if it is about several.
fn of_each(all: &Cluster<'_>, name: &str, property: OfCluster) -> Violation {
    let names: BTreeSet<&str> = all.nodes.iter().map(|n| n.cluster).collect();
    if names.len() < 2 || name == FOREIGN {
        return property(all);
    }
    names.into_iter().find_map(|name| property(&all.only(name)))
}

/// Judges any nodes by the property of states with this name, exactly as the worlds are judged.
pub fn judge_nodes(all: &Cluster<'_>, name: &str) -> Violation {
    let (name, property) = AT_REST.iter().chain(&ALWAYS).find(|(n, _)| *n == name)?;
    of_each(all, name, *property)
}

impl World {
    /// Returns whether a property is judged only where the cluster can come to rest.
    pub fn is_asked_at_rest(name: &str) -> bool {
        AT_REST.iter().any(|(n, _)| *n == name) || of_data(name).is_some_and(|(_, is_at_rest, _)| is_at_rest)
    }

    /// Returns whether a state violates a property that is judged at rest, for the moment or for good.
    pub(crate) fn violates(&self, s: &Rest, name: &str) -> bool {
        if let Some((_, is_at_rest, property)) = of_data(name) {
            return is_at_rest && property(self, s).is_some();
        }
        let property = AT_REST.iter().find(|(n, _)| *n == name);
        property.is_some_and(|(name, property)| self.judge(s, name, *property).is_some())
    }

    /// Judges a state by a property.
    pub(crate) fn judge(&self, s: &Rest, name: &str, property: OfCluster) -> Violation {
        let found = self.with_cluster(s, |all| {
            if name != "L1" || s.nodes.iter().all(|cell| cell.life != Life::Stopped) {
                return self.of_sides(s, all, name, property);
            }
            // A script that hangs before its START must not be excused by its own STOP.
            let mut all = all.clone();
            for node in (0..self.shape.nodes).filter(|&node| self.awaits_start(s, node)) {
                let id = all.nodes[node].state.me();
                all.dead.retain(|dead| *dead != id);
            }
            self.of_sides(s, &all, name, property)
        });
        let found =
            found.or_else(|| (self.shape.jobs && name == "L5").then(|| self.left_by_jobs(s)).flatten());
        found.map(|text| if name == "L4" && self.lacks_election(s) { text + OUT_OF_ELECTIONS } else { text })
    }

    /// Judges a property at rest on the side of a partition that has the majority, or else on each side.
    /// The properties of [`sides`] always judge each side.
    fn of_sides(&self, s: &Rest, all: &Cluster<'_>, name: &str, property: OfCluster) -> Violation {
        if s.partitions == 0 || !Self::is_asked_at_rest(name) {
            return of_each(all, name, property);
        }
        let sides = self.sides(s, all);
        match sides.iter().find(|side| side.has_majority() && !sides::CODES.contains(&name)) {
            Some(side) => of_each(side, name, property),
            None => sides.iter().find_map(|side| of_each(side, name, property)),
        }
    }

    /// Returns the cluster as each side of a permanent partition has it: the other nodes have failed.
    fn sides<'a>(&self, s: &Rest, all: &Cluster<'a>) -> Vec<Cluster<'a>> {
        let nodes = 0..self.shape.nodes;
        let firsts = nodes.clone().filter(|&node| (0..node).all(|other| self.stays_split(s, node, other)));
        let side_of = |first: usize| {
            let mut side = all.clone();
            for node in nodes.clone().filter(|&node| self.stays_split(s, first, node)) {
                side.nodes[node].live = false;
                side.dead.push(all.nodes[node].state.me());
            }
            side
        };
        firsts.map(side_of).collect()
    }

    fn awaits_start(&self, s: &Rest, node: usize) -> bool {
        let mut lines = self.scripts.iter().flat_map(|it| it.steps());
        s.nodes[node].life == Life::Stopped
            && lines.any(|it| {
                matches!(*it, ScriptStep::Process { at, command } if at == node && command.is(ProcessCommand::Start))
            })
    }

    /// Notes whether a state puts a property of liveness to the test. It does so if it violates the
    /// property for the moment.
    pub(crate) fn test_liveness(&self, s: &Rest) {
        let open = PREMISES.iter().zip(&self.tried.tested).filter(|(_, tested)| !is(tested));
        for ((property, _), tested) in open {
            let may_test =
                *property != "L4" || s.partitions != 0 || s.nodes.iter().any(|cell| cell.life.stays_down());
            if may_test && self.violates(s, property) {
                set(tested);
            }
        }
    }
}
