//! The part of a node's shell that gives inputs to its jobs. The node never has to wait for itself:
//! a snapshot, a drained buffer and the end of a turn are part of the step that causes them.

use crate::check::world::node_id;
use crate::config::{Config, Keyspace};
use crate::effect::{Effect, Effects};
use crate::migration::{JobEffect, JobInput, JobName, JobTimer, Message, Notice, Wait};
use crate::state::NodeState;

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
}

/// Saves the state of a node, or notes that it could not.
pub(super) fn save(is_disk_full: bool, unsaved: &mut bool) -> Result<(), Box<str>> {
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

    /// Loads the append-only file of a process that has ended in the state `before`. The file has the
    /// imports of Valkey. Redis writes no task into it.
    pub(super) fn load_files(&mut self, before: &NodeState) {
        let mut notices = before.job_notices();
        notices.retain(|notice| matches!(notice, Notice::Importing { .. }));
        if !notices.is_empty() {
            self.give(JobInput::Loaded(notices));
        }
    }

    /// Lets all jobs go on that wait for the node itself, and collects the effects of the last step.
    pub(super) fn finish(&mut self) {
        self.job_effects.append(&mut self.node.take_job_effects());
        if let Some(job) = self.node.jobs().iter().find(|job| job.waits_for() == Some(Wait::Voters)) {
            let able = (0..self.configs.len()).filter(|&node| self.configs[node].rules.hands_over);
            self.give(JobInput::Voters { job: job.name, able: able.map(node_id).collect() });
        }
        if self.is_disk_full {
            while let Some(job) = self.node.waiting_job() {
                let before = self.node.job(&job).cloned();
                self.give(JobInput::Proceed(job));
                if self.node.job(&job) == before.as_ref() {
                    break;
                }
            }
        } else if self.node.jobs().iter().any(|job| job.waits_for().is_some()) {
            self.node.proceed_promptly(self.config, self.keys, self.effects);
            self.job_effects.append(&mut self.node.take_job_effects());
        }
    }

    fn give(&mut self, input: JobInput) {
        if self.is_disk_full {
            let fails = |_: &NodeState, _| save(true, &mut self.unsaved);
            self.node.job_step_and_save(self.config, input, self.keys, self.effects, fails);
            self.effects.0.retain(|effect| !matches!(effect, Effect::Persist { .. }));
        } else {
            self.node.job_step(self.config, input, self.keys, self.effects);
        }
        self.job_effects.append(&mut self.node.take_job_effects());
    }
}
