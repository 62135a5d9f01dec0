//! The steps of the core. Each one is saved and traced, and then its effects are executed in order.
//! The effects of jobs wait in a queue, because a step of the bus can't reach the streams.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use slotproof_model::migration::{JobEffect, JobInput};
use slotproof_model::{Config, Effect, Effects, Input, Keyspace, NodeState, Reply, shard};
use tokio::sync::Notify;

use super::recorded::Recorded;
use super::{Cluster, write_file};
use crate::engine::Server;
use crate::trace::{JobEvent, TraceWriter};

/// The effects of jobs that the shell has not executed yet, oldest first.
#[derive(Debug, Default)]
pub(super) struct JobQueue {
    pub(super) effects: VecDeque<JobEffect>,
    /// Notified after each step of the jobs, and after an ordinary step that has added effects.
    pub(super) changed: Rc<Notify>,
}

/// An input of either kind.
#[derive(Clone)]
enum Step {
    Bus(Input),
    Job(JobInput),
}

impl Step {
    fn run(
        self,
        core: &mut NodeState,
        config: &Config,
        keys: &dyn Keyspace,
        out: &mut Effects,
        save: impl FnOnce(&NodeState, bool) -> Result<(), Box<str>>,
    ) {
        match self {
            Self::Bus(input) => core.step_and_save(config, input, keys, out, save),
            Self::Job(input) => core.job_step_and_save(config, input, keys, out, save),
        }
    }
}

impl Cluster {
    /// Handles one input of the bus. `link` is the connection from which it came.
    pub(super) fn input(
        &mut self,
        server: &mut Server<'_>,
        input: Input,
        link: Option<u64>,
    ) -> Option<Reply> {
        self.step(server, Step::Bus(input), link)
    }

    /// Handles one input of the jobs. Its [`JobEffect`]s are in [`Cluster::job_queue`] afterwards.
    pub(super) fn job_input(&mut self, server: &mut Server<'_>, input: JobInput) -> Option<Reply> {
        self.job_queue.changed.notify_one();
        self.step(server, Step::Job(input), None)
    }

    fn step(&mut self, server: &mut Server<'_>, step: Step, link: Option<u64>) -> Option<Reply> {
        let name = self.core.me();
        let out = self.save_and_trace(server, step);
        let of_jobs = self.core.take_job_effects();
        self.pass_duty_on(server);
        server.control.saves.journals.covered = Some(self.core.covered_imports());
        if self.core.me() != name {
            server.lineage_step(shard::Event::Named(self.core.me()));
        }
        let mut reply = None;
        for effect in out.0 {
            if let Effect::Reply(r) = effect {
                reply = Some(r);
            } else {
                self.execute(server, effect, link);
            }
        }
        if !of_jobs.is_empty() {
            self.traced(|t| t.job(&JobEvent::Effects(of_jobs.clone())));
            for effect in of_jobs {
                match effect {
                    JobEffect::Call { to, call } => self.send_call(to, call.body()),
                    JobEffect::View(effect) => self.view_effect(server, effect),
                    other => self.job_queue.effects.push_back(other),
                }
            }
            self.job_queue.changed.notify_one();
        }
        self.run_job_effects(server);
        reply
    }

    /// Runs the step, writes nodes.conf if it asks for that, and returns its ordinary effects.
    fn save_and_trace(&mut self, server: &Server<'_>, step: Step) -> Effects {
        let (mut out, mut saving) = (Effects::new(), None);
        let Self { core, config, file, written, links, clocks, unsaved, tls_cluster, .. } = self;
        let save = |core: &NodeState, fsync: bool| {
            // An earlier save that failed may have had to be durable.
            let result =
                write_file(file, written, core, links, clocks, *tls_cluster, fsync || unsaved.is_some());
            saving.insert(result).clone()
        };
        if self.trace.is_on() {
            let keys = Recorded { keyspace: &server.data.dbs[0], answers: RefCell::default() };
            step.clone().run(core, config, &keys, &mut out, save);
            let (answers, digest) = (keys.answers.into_inner(), core.digest());
            let unsaved = saving.clone().and_then(Result::err);
            self.traced(|t| match step {
                Step::Bus(input) => t.step(input, answers, unsaved, &out.0, digest),
                Step::Job(input) => {
                    let effects = postcard::to_vec(&out.0).map_err(std::io::Error::other)?;
                    t.job(&JobEvent::Step { input, answers, unsaved, effects, digest })
                }
            });
            // If the node is killed later, its trace then explains at least its nodes.conf.
            if saving.is_some() {
                self.traced(TraceWriter::flush);
            }
        } else {
            step.run(core, config, &server.data.dbs[0], &mut out, save);
        }
        if let Some(result) = saving {
            self.was_saved(result);
        }
        out
    }
}
