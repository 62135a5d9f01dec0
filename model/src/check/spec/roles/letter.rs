//! One input of the explored node, and when it may come.

use super::cluster::{Cluster, MASTERS, S};
use super::course::{Local, Moment, Phase};
use crate::check::spec::refine::History;
use crate::input::Input;
use crate::migration::{Handover, Job};
use crate::state::NodeState;

#[derive(Clone, Debug)]
pub(super) enum Given {
    Input(Input),
    /// The other job runs up to its decisive step.
    OtherJob,
    Save,
    Restart(Files),
}

/// What the data files have at a restart.
#[derive(Clone, Copy, Debug)]
pub(super) enum Files {
    Current,
    Old,
    None,
}

pub(super) struct Letter {
    pub(super) words: String,
    pub(super) given: Given,
    /// The disturbance that it belongs to.
    pub(super) local: Option<Local>,
    pub(super) moment: Moment,
    /// Whether the node has keys of the slot when it gets the input, if the shell has changed that.
    pub(super) keys: Option<bool>,
    when: Box<dyn Fn(&Now<'_>) -> bool>,
}

impl Letter {
    pub(super) fn new(words: String, given: Given, local: Option<Local>) -> Self {
        Self { words, given, local, moment: Moment::default(), keys: None, when: Box::new(|_| true) }
    }

    /// Restricts the input by a promise of the shell, an assumption of the theorem, or a bound.
    pub(super) fn only(&mut self, when: impl Fn(&Now<'_>) -> bool + 'static) -> &mut Self {
        self.when = Box::new(when);
        self
    }

    /// Adds the facts of the specification that hold when this input exists.
    pub(super) fn imply(&self, history: &mut History) {
        let phase = self.moment.phase;
        history.stays |= phase == Phase::Stayed;
        history.moves |= phase >= Phase::Moved;
        history.acted |= phase == Phase::Taken;
        history.is_superseded |= self.moment.is_superseded;
    }
}

/// The explored node between two steps.
pub(super) struct Now<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) node: &'a NodeState,
    pub(super) has_keys: bool,
    pub(super) was_promoted: bool,
    pub(super) history: History,
}

impl Now<'_> {
    pub(super) fn admits(&self, letter: &Letter) -> bool {
        let Moment { phase, after_promotion, after_closing, .. } = letter.moment;
        !(phase == Phase::Proposed && self.is_early())
            && (!after_promotion || self.was_promoted)
            && (!after_closing || !self.is_open() && self.job().is_none())
            && (letter.when)(self)
    }

    pub(super) fn job(&self) -> Option<&Job> {
        self.node.job(&self.cluster.terms.job)
    }

    pub(super) fn record(&self) -> Option<&Handover> {
        self.node.record(self.cluster.terms.job).filter(|record| record.side.is_some())
    }

    pub(super) fn is_early(&self) -> bool {
        self.job().is_some_and(Job::may_give_up)
    }

    pub(super) fn is_open(&self) -> bool {
        self.record().is_some_and(Handover::is_open)
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.record().is_some_and(|record| record.outcome.is_none())
    }

    pub(super) fn is_of(&self, master: usize) -> bool {
        MASTERS[self.cluster.me] == master
    }

    /// Whether it is a replica of a node of another shard.
    pub(super) fn has_left(&self) -> bool {
        self.node
            .myself()
            .master
            .is_some_and(|master| self.cluster.shard().all(|it| self.cluster.id(it) != master))
    }

    /// Whether it is a replica whose stream may still have notices of the job.
    pub(super) fn reads_stream(&self) -> bool {
        !self.node.is_master() && !self.history.past
    }

    /// Whether it is a master, or its data is not behind its record.
    pub(super) fn has_caught_up(&self) -> bool {
        let has_old_keys = self.is_of(S) && self.history.moves && self.has_keys;
        self.node.is_master()
            || self.record().is_none()
            || self.is_open()
            || self.node.jobs().is_empty() && !has_old_keys
    }
}
