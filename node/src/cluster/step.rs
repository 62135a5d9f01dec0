//! The steps of the core. Each one is saved and traced, and then its effects are executed in order.
//! The effects of jobs wait in a queue, because the shell first notes the jobs that the step has begun.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use slotproof_model::migration::{JobEffect, JobInput};
use slotproof_model::{Effect, Effects, Input, NodeState, Reply, shard};
use tokio::sync::Notify;

use super::recorded::Recorded;
use super::{Cluster, write_file};
use crate::engine::Server;
use crate::trace::TraceWriter;

/// The effects of jobs that the shell has not executed yet, oldest first.
#[derive(Debug, Default)]
pub(super) struct JobQueue {
    pub(super) effects: VecDeque<JobEffect>,
    /// Notified after each step of the jobs, and after any other step that has effects for them.
    pub(super) changed: Rc<Notify>,
}

impl Cluster {
    /// Handles one input of the jobs or the views.
    pub(super) fn job_input(&mut self, server: &mut Server<'_>, input: JobInput) -> Option<Reply> {
        self.job_queue.changed.notify_one();
        self.input(server, Input::Job(input), None)
    }

    /// Handles one input. `link` is the connection of the bus from which it came.
    pub(super) fn input(
        &mut self,
        server: &mut Server<'_>,
        input: Input,
        link: Option<u64>,
    ) -> Option<Reply> {
        let name = self.core.me();
        let was_moving = !self.core.handovers().is_empty() || !self.core.jobs().is_empty();
        let out = self.save_and_trace(server, input);
        self.pass_duty_on(server);
        server.control.saves.journals.covered = Some(self.core.covered_imports());
        if self.core.me() != name {
            server.lineage_step(shard::Event::Named(self.core.me()));
        }
        let saves = out.0.iter().any(|effect| matches!(effect, Effect::DropKeys(_)))
            && !server.control.commit.gate.has_view()
            && self.core.saves_before_drop(was_moving, !server.control.replication.replicas.is_empty());
        let mut reply = None;
        let execute = |server: &mut Server<'_>| {
            for effect in out.0 {
                if let Effect::Reply(r) = effect {
                    reply = Some(r);
                } else {
                    self.execute(server, effect, link);
                }
            }
        };
        if saves {
            server.saving_before(execute)
        } else {
            execute(server)
        }
        self.run_job_effects(server);
        reply
    }

    /// Sends a call or tends the views at once. Any other effect of a job joins the queue.
    pub(super) fn accept_job_effect(&mut self, server: &mut Server<'_>, effect: JobEffect) {
        match effect {
            JobEffect::Call { to, call } => self.send_call(to, call.body()),
            JobEffect::View(effect) => self.view_effect(server, effect),
            other => self.job_queue.effects.push_back(other),
        }
        self.job_queue.changed.notify_one();
    }

    /// Runs the step, writes nodes.conf if it asks for that, and returns its effects.
    fn save_and_trace(&mut self, server: &Server<'_>, input: Input) -> Effects {
        let (mut out, mut saving) = (Effects::new(), None);
        let Self { core, config, file, written, links, clocks, unsaved, tls_cluster, .. } = self;
        let save = |core: &NodeState, fsync: bool| {
            // An earlier save that failed may have had to be durable.
            let result =
                write_file(file, written, core, links, clocks, *tls_cluster, fsync || unsaved.is_some());
            saving.insert(result).clone()
        };
        if self.trace.is_on() {
            let keys = Recorded { keyspace: server.core_keys(), answers: RefCell::default() };
            core.step_and_save(config, input.clone(), &keys, &mut out, save);
            let (answers, digest) = (keys.answers.into_inner(), core.digest());
            let unsaved = saving.clone().and_then(Result::err);
            self.traced(|t| t.step(input, answers, unsaved, &out.0, digest));
            // If the node is killed later, its trace then explains at least its nodes.conf.
            if saving.is_some() {
                self.traced(TraceWriter::flush);
            }
        } else {
            core.step_and_save(config, input, &server.core_keys(), &mut out, save);
        }
        if let Some(result) = saving {
            self.was_saved(result);
        }
        out
    }
}
