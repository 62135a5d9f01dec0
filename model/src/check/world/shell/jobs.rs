//! The part of a node's shell that gives inputs to its jobs. Without `[streams]` a node never waits for
//! itself: a snapshot, a drained buffer and the end of a turn are part of the step that causes them.

use crate::check::environment::replication::imports_of;
use crate::check::environment::replication::waits::voters;
use crate::check::scenario::node_id;
use crate::check::spec::{Cause, RealStep, check_step};
use crate::config::{Config, Keyspace};
use crate::effect::Effects;
use crate::input::Input;
use crate::migration::{JobInput, JobName, Message, Notice, Wait};
use crate::state::NodeState;
use crate::types::slot::Slot;
use crate::views;

/// What the jobs of a node handle in one step of a world.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum ForJobs {
    Input(JobInput),
    /// [`Message::Applied`] arrives, and the process stalls until the time of the pause is over.
    Stall(JobName),
    /// The node has made its file durable, and removes its boot id before it gets this input.
    AfterFsync(JobInput),
}

impl ForJobs {
    /// Returns the input that the step is about, unless the node stalls in it.
    pub(crate) fn input(&self) -> Option<&JobInput> {
        match self {
            Self::Input(input) | Self::AfterFsync(input) => Some(input),
            Self::Stall(_) => None,
        }
    }

    /// Returns the input with which the step begins.
    pub(super) fn first_input(&self) -> Input {
        Input::Job(match *self {
            Self::Input(ref input) | Self::AfterFsync(ref input) => input.clone(),
            Self::Stall(job) => JobInput::Received { job, message: Message::Applied },
        })
    }
}

impl JobInput {
    /// Returns the sender, if this is a call of a hand-over or about views.
    pub(crate) fn caller(&self) -> Option<crate::NodeId> {
        match self {
            Self::Called { from, .. } | Self::View(views::Input::Called(from, _)) => Some(*from),
            _ => None,
        }
    }
}

/// A node in one step, with all that the step has emitted so far.
pub(super) struct Stepping<'a> {
    pub(super) node: &'a mut NodeState,
    pub(super) config: &'a Config,
    /// The configurations of all nodes of the world.
    pub(super) configs: &'a [Config],
    pub(super) keys: &'a dyn Keyspace,
    pub(super) effects: &'a mut Effects,
    pub(super) is_disk_full: bool,
    /// Whether its state had to be saved, and the disk was full.
    pub(super) unsaved: bool,
    /// What the step does against the specification of the hand-over (S20).
    pub(super) unrefined: Option<String>,
}

impl Stepping<'_> {
    /// Loads the data files of a node whose jobs had these notices.
    pub(super) fn load_files(&mut self, notices: Vec<Notice>) {
        let notices = imports_of(notices);
        if !notices.is_empty() {
            self.give(Input::Job(JobInput::Loaded(notices)));
        }
    }

    /// Lets all jobs go on that wait for the node itself.
    pub(super) fn finish(&mut self) {
        if let Some(job) = self.node.jobs().iter().find(|job| job.waits_for() == Some(Wait::Voters)) {
            self.give(Input::Job(voters(job, (0..).map(node_id).zip(self.configs))));
        }
        if self.is_disk_full {
            for _ in 0..self.node.most_waits() {
                let Some(job) = self.node.waiting_job() else { break };
                let before = self.node.job(&job).cloned();
                self.give(Input::Job(JobInput::Proceed(job)));
                if self.node.job(&job) == before.as_ref() {
                    break;
                }
            }
        } else if self.node.jobs().iter().any(|job| job.waits_for().is_some()) {
            self.give(Input::Job(JobInput::ProceedAll));
        }
    }

    pub(super) fn give_view(&mut self, input: views::Input) {
        self.give(Input::Job(JobInput::View(input)));
    }

    /// Takes one step of the core, and checks it against the specification.
    pub(super) fn give(&mut self, input: Input) {
        let is_checked = self.unrefined.is_none() && Cause::Input(&input).may_concern(self.node, self.config);
        let before = is_checked.then(|| (self.node.clone(), input.clone()));
        let start = self.effects.0.len();
        if self.is_disk_full {
            self.node.step_and_save(self.config, input, self.keys, self.effects, |_, _| {
                self.unsaved = true;
                Err("the disk is full".into())
            });
        } else {
            self.node.step(self.config, input, self.keys, self.effects);
        }
        if let Some((before, input)) = before {
            let slots = (0..before.slot_count()).map(Slot::new);
            let with_keys: Vec<Slot> = slots.filter(|slot| self.keys.keys_in_slot(*slot) > 0).collect();
            let step = RealStep::new(
                self.config,
                Cause::Input(&input),
                [&before, self.node],
                &self.effects.0[start..],
            );
            self.unrefined = check_step(&step, &with_keys).err();
        }
    }
}
