//! Explores one real node alone, against all that the others may send it, in all orders.
//!
//! `course.rs` derives what the rest of the cluster can do, and `inputs/` turns that into inputs. Each may come at
//! any time and any number of times, unless an assumption or the proved invariant excludes it. The power may fail
//! after each step, and the disk may be full in each.

mod cluster;
mod course;
mod duties;
mod inputs;
mod letter;
mod search;
mod steps;

use std::collections::BTreeSet;

use self::cluster::{Cluster, S, SHAPES, Shape, T, W};
use super::Broken;
use super::part::{BALLOTS, NODES};
use crate::mutation::Mutation;
use crate::protocol::own_rule::{OwnRule, within_specification};
use crate::state::own_rule::Attached;

/// The search of one role in one shape of the cluster.
#[derive(Clone, Copy, Debug)]
pub struct RoleSearch {
    node: usize,
    shape: &'static Shape,
    disturbances: u8,
}

/// A search in which each step has refined the specification.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RoleReport {
    /// The states of the node, with its disk and its keys.
    pub states: usize,
    /// The steps that have changed or sent something.
    pub steps: usize,
    /// The choices of disturbances, with their order and their phases of the job.
    pub courses: usize,
    /// The actions of the specification that the node has taken, as `part.action`.
    pub actions: BTreeSet<String>,
}

impl RoleSearch {
    /// Says where each search ends, beside its number of disturbances.
    pub const BOUNDS: &str = "two slots, which always move together; one ballot of each other node; one promotion; two own ballots or elections, \
        and one beside another disturbance; \
        a disk that is full for one step at a time; any number of power failures";

    /// The greatest number of disturbances in one run.
    pub const MOST_DISTURBANCES: u8 = 3;

    /// Returns all searches, with any one disturbance in a run.
    pub fn all() -> Vec<Self> {
        let of_shape = |shape: &'static Shape| {
            // A witness does not count voters.
            let has_witness = shape.nodes.len() == 5 && !shape.has_suspect;
            let roles = shape.nodes.iter().filter(move |node| **node < W || **node == W && has_witness);
            roles.map(move |&node| Self { node, shape, disturbances: 1 })
        };
        SHAPES.iter().flat_map(of_shape).collect()
    }

    /// Sets how many disturbances a run may have, up to [`Self::MOST_DISTURBANCES`]. A disturbance is a
    /// failover, a new epoch, another move, the calls of ballots, a start without data, or the like.
    #[must_use]
    pub fn with_disturbances(self, count: u8) -> Self {
        Self { disturbances: count.min(Self::MOST_DISTURBANCES), ..self }
    }

    /// Returns the actions of nodes in the specification, as `part.action`.
    pub fn all_actions() -> BTreeSet<String> {
        action_names([u64::MAX; 2])
    }

    /// Names the role.
    pub fn role(&self) -> &'static str {
        ["source", "source's replica", "target", "target's replica", "witness"][self.node]
    }

    /// Names the shape of the two shards.
    pub fn shape(&self) -> &'static str {
        self.shape.words
    }

    /// Runs the search, on a node with a seeded fault if one is given.
    ///
    /// # Errors
    /// A short run to a step that the specification does not allow, or to a state without an end.
    pub fn run(&self, fault: Option<Mutation>) -> Result<RoleReport, Broken> {
        search::run(&Cluster::new(*self, fault), self.disturbances.into())
    }

    /// Runs the search on a node that follows a rule of your own. Its inputs are those of [`Self::run`].
    ///
    /// A variant that gives up each job refines the specification too, so also look at
    /// [`RoleReport::actions`]. The specification assumes a complete copy of the keys, and has no other
    /// slots. Only worlds judge these, so [compare](crate::check::compare) the variant in worlds too.
    ///
    /// # Errors
    /// Like [`Self::run`]. Also if the rule does not begin the job, changes or makes up an input or a
    /// message of the bus, deletes keys or sets owners or epochs by itself, or breaks a condition of
    /// [`OwnRule`] that a single step shows.
    pub fn run_with_rule(&self, rule: impl OwnRule) -> Result<RoleReport, Broken> {
        self.run_attached(Attached::new(within_specification(rule)))
    }

    fn run_attached(&self, rule: Box<Attached>) -> Result<RoleReport, Broken> {
        let mut cluster = Cluster::new(*self, None);
        cluster.rule = Some(rule);
        let has_begun = cluster.first().job(&cluster.terms.job).is_some_and(|job| job.is_handover);
        if [S, T].contains(&self.node) && !has_begun {
            return Err(Broken { steps: Vec::new(), why: "The rule does not begin the hand-over.".into() });
        }
        search::run(&cluster, self.disturbances.into())
    }
}

fn action_names(bits: [u64; 2]) -> BTreeSet<String> {
    let names = [("ballots", &BALLOTS.spec), ("shards", &*NODES)].into_iter().zip(bits).flat_map(
        |((view, spec), bits)| {
            let taken =
                spec.actions.iter().enumerate().filter(move |(at, it)| it.is_of_node && bits >> at & 1 == 1);
            taken.map(move |(_, action)| format!("{view}.{}", action.name))
        },
    );
    names.collect()
}
