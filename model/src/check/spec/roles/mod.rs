//! Explores one real node alone, against all that the others may send it, in all orders.
//!
//! `inputs.rs` lists the inputs. Each may come at any time and any number of times, unless that list or the
//! proved invariant excludes it. The power may fail after each step, and the disk may be full in each.

mod cluster;
mod duties;
mod inputs;
mod search;

use std::collections::BTreeSet;

use self::cluster::{Cluster, Q, R, S, T, W};
use super::Broken;
use super::part::{BALLOTS, SHARDS};
use crate::mutation::Mutation;

/// What a search adds to the inputs that each one has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Theme {
    Ballots,
    Heartbeats,
    Elections,
    Data,
    OtherJob,
}

/// The search of one role with one set of inputs.
#[derive(Clone, Copy, Debug)]
pub struct RoleSearch {
    node: usize,
    theme: Theme,
}

/// A search in which each step has refined the specification.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RoleReport {
    /// The states of the node, with its disk and its keys.
    pub states: usize,
    /// The steps that have changed or sent something.
    pub steps: usize,
    /// The steps that were checked, but lead beyond the bounds.
    pub beyond: usize,
    /// The actions of the specification that the node has taken, as `part.action`.
    pub actions: BTreeSet<String>,
}

impl RoleSearch {
    /// Says where each search ends.
    pub const BOUNDS: &str = "a chosen list of inputs, whose five sets are not combined; one moving slot; five or \
        seven voters in one order of names; one ballot of each other node and two own ones; two new own epochs; a \
        disk that is full for one step at a time; any number of power failures";

    /// Returns all searches.
    pub fn all() -> Vec<Self> {
        let themes: [(Theme, &[usize]); 5] = [
            (Theme::Data, &[S, R, T, Q]),
            (Theme::OtherJob, &[S, R, T, Q]),
            (Theme::Elections, &[R, Q]),
            (Theme::Heartbeats, &[S, R, T, Q]),
            (Theme::Ballots, &[W, S, R, T, Q]),
        ];
        themes
            .into_iter()
            .flat_map(|(theme, nodes)| nodes.iter().map(move |&node| Self { node, theme }))
            .collect()
    }

    /// Returns the actions of nodes in the specification, as `part.action`.
    pub fn all_actions() -> BTreeSet<String> {
        action_names([u64::MAX; 2])
    }

    /// Names the role.
    pub fn role(&self) -> &'static str {
        ["source", "source's replica", "target", "target's replica", "witness"][self.node]
    }

    /// Names what this search has beside streams, outcomes, time limits, a full disk and power failures.
    pub fn theme(&self) -> &'static str {
        match self.theme {
            Theme::Ballots => "ballots",
            Theme::Heartbeats => "heartbeats and failovers",
            Theme::Elections => "its election",
            Theme::Data => "two replicas, the last slot, a second copy",
            Theme::OtherJob => "other moves of its shard",
        }
    }

    /// Runs the search, on a node with a seeded fault if one is given.
    ///
    /// # Errors
    /// A shortest run to a step that the specification does not allow, or to a state without an end.
    pub fn run(&self, fault: Option<Mutation>) -> Result<RoleReport, Broken> {
        search::run(&Cluster::new(*self, fault))
    }
}

fn action_names(bits: [u64; 2]) -> BTreeSet<String> {
    let names = [&*BALLOTS, &*SHARDS].into_iter().zip(bits).flat_map(|(part, bits)| {
        let taken =
            part.spec.actions.iter().enumerate().filter(move |(at, it)| it.is_of_node && bits >> at & 1 == 1);
        taken.map(move |(_, action)| format!("{}.{}", part.name(), action.name))
    });
    names.collect()
}
