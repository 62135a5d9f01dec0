//! What the expansion of states has found, in a form that processes add up and a checkpoint keeps.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Where a state is stored. The smallest place is one of the nearest to the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Place {
    /// Initial states are level 1.
    pub(super) level: usize,
    pub(super) process: usize,
    pub(super) number: u32,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Found {
    pub(super) generated: u64,
    /// The capacities of the model that were reached.
    pub(super) bounds: BTreeSet<Cow<'static, str>>,
    /// For each property, the nearest state that violates it. If a step from there does, its index follows.
    pub(super) failures: Vec<Option<(Place, Option<usize>)>>,
    pub(super) quiescent_not_bottom: Option<Place>,
}

/// The numbers of one process after a batch, or their sum.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Tally {
    pub(super) states: usize,
    /// The states that are not expanded, and those of them that belong to the current level.
    pub(super) frontier: usize,
    pub(super) left_in_level: usize,
    /// Whether a state is missing, because no further one may be stored.
    pub(super) is_full: bool,
    pub(super) found: Found,
}

impl Tally {
    pub(super) fn add(mut self, other: Self) -> Self {
        self.states += other.states;
        self.frontier += other.frontier;
        self.left_in_level += other.left_in_level;
        self.is_full |= other.is_full;
        let (own, other) = (&mut self.found, other.found);
        own.generated += other.generated;
        own.bounds.extend(other.bounds);
        own.failures.iter_mut().zip(other.failures).for_each(|(own, other)| keep_nearest(own, other));
        keep_nearest(&mut own.quiescent_not_bottom, other.quiescent_not_bottom);
        self
    }
}

pub(super) fn keep_nearest<T: Ord>(own: &mut Option<T>, other: Option<T>) {
    *own = own.take().into_iter().chain(other).min();
}
