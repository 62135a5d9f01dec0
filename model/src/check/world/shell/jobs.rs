//! The part of a node's shell that gives inputs to its jobs. Without `[streams]` a node never waits for
//! itself: a snapshot, a drained buffer and the end of a turn are part of the step that causes them.

use crate::check::environment::replication::imports_of;
use crate::check::environment::replication::waits::voters;
use crate::check::spec::{Cause, RealStep, check_step};
use crate::check::world::node_id;
use crate::config::{Config, Keyspace};
use crate::effect::Effects;
use crate::input::Input;
use crate::migration::{JobEffect, JobInput, JobName, JobTimer, Message, Notice, Wait};
use crate::state::NodeState;
use crate::types::slot::Slot;

/// What the jobs of a node handle in one step of a world.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum ForJobs {
    Input(JobInput),
    /// [`Message::Applied`] arrives, and the process stalls until the time of the pause is over.
    Stall(JobName),
}

/// A node in one step, with all that the step has emitted so far.
pub(super) struct Stepping<'a> {
    pub(super) node: &'a mut NodeState,
    pub(super) config: &'a Config,
    /// The configurations of all nodes of the world.
    pub(super) configs: &'a [Config],
    pub(super) keys: &'a dyn Keyspace,
    pub(super) effects: &'a mut Effects,
    pub(super) job_effects: &'a mut Vec<JobEffect>,
    pub(super) is_disk_full: bool,
    /// Whether its state had to be saved, and the disk was full.
    pub(super) unsaved: bool,
    /// What the step does against the specification of the hand-over (S20).
    pub(super) unrefined: Option<String>,
}

/// Saves the state of a node, or notes that it could not.
fn save(is_disk_full: bool, unsaved: &mut bool) -> Result<(), Box<str>> {
    *unsaved = is_disk_full;
    if is_disk_full { Err("the disk is full".into()) } else { Ok(()) }
}

impl Stepping<'_> {
    pub(super) fn handle(&mut self, input: &ForJobs) {
        match input {
            ForJobs::Input(input) => self.give(input.clone()),
            &ForJobs::Stall(job) => {
                self.give(JobInput::Received { job, message: Message::Applied });
                self.give(JobInput::Timer { job, timer: JobTimer::Pause });
            }
        }
    }

    /// Loads the data files of a node whose jobs had these notices.
    pub(super) fn load_files(&mut self, notices: Vec<Notice>) {
        let notices = imports_of(notices);
        if !notices.is_empty() {
            self.give(JobInput::Loaded(notices));
        }
    }

    /// Lets all jobs go on that wait for the node itself.
    pub(super) fn finish(&mut self) {
        if let Some(job) = self.node.jobs().iter().find(|job| job.waits_for() == Some(Wait::Voters)) {
            self.give(voters(job, (0..).map(node_id).zip(self.configs)));
        }
        if self.is_disk_full {
            for _ in 0..self.node.most_waits() {
                let Some(job) = self.node.waiting_job() else { break };
                let before = self.node.job(&job).cloned();
                self.give(JobInput::Proceed(job));
                if self.node.job(&job) == before.as_ref() {
                    break;
                }
            }
        } else if self.node.jobs().iter().any(|job| job.waits_for().is_some()) {
            self.checked(Cause::Waits, |it| it.node.proceed_promptly(it.config, it.keys, it.effects));
        }
    }

    pub(super) fn give_to_bus(&mut self, input: &Input) {
        self.checked(Cause::Bus(input), |it| {
            // The stream of a master has its own entry point, which cannot fail to save.
            let has_entry = it.config.rules.setslot_is_replicated && !it.is_disk_full;
            if has_entry && std::mem::take(&mut it.node.scratch.is_from_master) {
                return it.node.step_from_master(it.config, input.clone(), it.keys, it.effects);
            }
            let save = |_: &NodeState, _| save(it.is_disk_full, &mut it.unsaved);
            it.node.step_and_save(it.config, input.clone(), it.keys, it.effects, save);
        });
    }

    fn give(&mut self, input: JobInput) {
        self.checked(Cause::Job(&input), |it| match it.is_disk_full {
            true => {
                let fails = |_: &NodeState, _| save(true, &mut it.unsaved);
                it.node.job_step_and_save(it.config, input.clone(), it.keys, it.effects, fails);
            }
            false => it.node.job_step(it.config, input.clone(), it.keys, it.effects),
        });
    }

    /// Takes one step of the core, collects its effects for jobs, and checks it against the specification.
    fn checked(&mut self, cause: Cause<'_>, step: impl FnOnce(&mut Self)) {
        let before = cause.may_concern(self.node, self.config).then(|| self.node.clone());
        let start = self.effects.0.len();
        step(self);
        let mut job_effects = self.node.take_job_effects();
        if let Some(before) = before.filter(|_| self.unrefined.is_none()) {
            let slots = (0..before.slot_count()).map(Slot::new);
            let with_keys: Vec<Slot> = slots.filter(|slot| self.keys.keys_in_slot(*slot) > 0).collect();
            let step = RealStep::new(
                self.config,
                cause,
                [&before, self.node],
                &self.effects.0[start..],
                &job_effects,
            );
            self.unrefined = check_step(&step, &with_keys).err();
        }
        self.job_effects.append(&mut job_effects);
    }
}
