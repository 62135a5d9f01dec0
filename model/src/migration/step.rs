//! Gives each input of the jobs to the protocol and the role that it concerns.

use super::handover;
use super::shared::{Event, Refusal};
use crate::config::{Config, Keyspace};
use crate::effect::job::JobEffect;
use crate::effect::{Effect, Effects, Reply};
use crate::input::job::{JobCommand, JobInput};
use crate::input::{Dice, view};
use crate::protocol::step::{StepContext, mutation};
use crate::state::NodeState;
use crate::vocabulary::job::{JobName, Role, Stage};
use crate::vocabulary::stream::{Message, Notice};

impl NodeState {
    pub(crate) fn step_of_jobs(&mut self, input: JobInput, cx: &mut StepContext<'_>) {
        if input != JobInput::ProceedAll || self.waiting_job().is_some() {
            self.change_jobs(cx, |node, cx| node.job_input(input, cx));
        }
    }

    /// Fails a job whose step could not be saved, if it still may fail.
    pub(crate) fn fail_unsaved_job(&mut self, name: JobName, why: &str, cx: &mut StepContext<'_>) {
        if let Some(job) = self.job(&name).filter(|it| it.role != Role::Tracking).cloned() {
            self.change_jobs(cx, |node, cx| node.fail_job(&job, why, cx));
        }
    }

    /// Returns what a full copy of my data says about jobs.
    pub fn job_notices(&self) -> Vec<Notice> {
        let of_jobs = self.jobs().iter().filter_map(|job| match job.stage {
            Stage::Waiting | Stage::Failed => None,
            stage if stage.is_of_redis() => Some(job.task(None)),
            _ if job.role == Role::Source => None,
            _ => Some(Notice::Importing { job: job.name, slots: job.slots.clone() }),
        });
        let of_master = self.jobs.of_master.iter().filter(|task| task.end.is_none());
        of_jobs.chain(of_master.cloned().map(Notice::Task)).collect()
    }

    /// Changes the jobs within a step, and does all that follows from the change.
    pub(crate) fn change_jobs(
        &mut self,
        cx: &mut StepContext<'_>,
        change: impl FnOnce(&mut Self, &mut StepContext<'_>),
    ) {
        let start = cx.out.0.len();
        let (was_paused, was_master, before) =
            (self.jobs_pause_writes(), self.is_master(), self.before_job_step());
        (self.scratch.successor, self.scratch.has_news) = (None, false);
        let without_copy = self.slots_without_copy(cx.config);
        change(self, cx);
        self.trim_and_start(cx);
        self.before_sleep(start, cx);
        // The outcome of a hand-over can change my role, which concerns my other jobs.
        match self.is_master() == was_master {
            true => self.report_pause(was_paused),
            false => self.jobs_after(before, start, cx),
        }
        self.announce_changes(start, cx);
        self.note_slots_without_copy(&without_copy, cx.config);
        if core::mem::take(&mut self.scratch.routes_changed) {
            cx.out.push(Effect::RoutesChanged);
        }
    }

    pub(crate) fn waiting_job(&self) -> Option<JobName> {
        self.jobs().iter().find(|job| job.waits_for().is_some()).map(|job| job.name)
    }

    fn proceed_with_all(&mut self, cx: &mut StepContext<'_>) {
        self.trim_and_start(cx);
        while let Some(name) = self.waiting_job() {
            self.job_event(name, Event::Proceed, cx);
        }
    }

    fn job_input(&mut self, input: JobInput, cx: &mut StepContext<'_>) {
        match input {
            JobInput::Command { command, dice } => {
                let reply = self.job_command(command, dice, cx).unwrap_or_else(Reply::Error);
                cx.out.push(Effect::Reply(reply));
            }
            JobInput::Opened(message) => {
                if let Err(text) = self.stream_opened(message, cx) {
                    self.emit(JobEffect::Refuse(text));
                }
            }
            JobInput::Received { job, message } => self.job_event(job, Event::Received(message), cx),
            JobInput::Proceed(job) => self.job_event(job, Event::Proceed, cx),
            JobInput::ProceedAll => self.proceed_with_all(cx),
            JobInput::ConnectionLost(job) => self.job_event(job, Event::ConnectionLost, cx),
            JobInput::DataRefused(job) => self.job_event(job, Event::DataRefused, cx),
            JobInput::Timer { job, timer } => self.job_event(job, Event::Timer(timer), cx),
            JobInput::FromMaster(Notice::Handover(terms)) if mutation!(cx.config, MasterReadsTerms) => {
                self.read_terms(&terms, cx)
            }
            // A master that confirmed the terms would let the slots move without its own writes.
            JobInput::FromMaster(_) if self.is_master() => {}
            JobInput::FromMaster(notice) => self.notice(notice, cx),
            JobInput::Loaded(notices) => {
                self.fail_imports("Full resynchronization occurred", cx);
                self.master_has_no_task();
                if self.started {
                    self.data_is_settled();
                }
                self.jobs.to_trim.clear();
                for notice in notices {
                    match notice {
                        Notice::Importing { job, slots } if cx.config.rules.exports_slots => {
                            self.load_import(job, &slots)
                        }
                        Notice::Handover(_)
                        | Notice::Settled { .. }
                        | Notice::Copied(_)
                        | Notice::View { .. } => {}
                        notice => self.notice(notice, cx),
                    }
                }
            }
            JobInput::Voters { job, able } => self.handover_event(job, handover::Event::Voters(&able), cx),
            JobInput::Called { from, call } => self.called(from, call, cx),
            JobInput::Overdue(job) => self.overdue(job, cx),
            JobInput::Repeat => self.recorded_jobs().into_iter().for_each(|job| self.send_requests(job)),
            JobInput::Tidy => self.recorded_jobs().into_iter().for_each(|job| self.tidy(job, cx)),
            JobInput::TidyUp(job) => self.tidy(job, cx),
            JobInput::View(input) => self.view_input(input, cx),
            JobInput::Flushed => {
                // The keys are gone already, so a trim has nothing to do.
                self.cancel_task("FLUSHALL");
                self.jobs.to_trim.clear();
                for job in self.jobs().to_vec() {
                    self.fail_job(&job, "Data was flushed", cx);
                }
            }
        }
    }

    /// Returns an input if the start of a job has to wait for a last view. The shell gives it at each cron, for a
    /// limited time. A job that is refused anyway ends no guarantee.
    pub fn view_input_before_job(
        &self,
        start: &JobInput,
        config: &Config,
        keys: &dyn Keyspace,
    ) -> Option<view::Input> {
        let plain = || Self { views: None, ..self.clone() };
        let cx = &mut StepContext { config, keys, out: &mut Effects::new() };
        match start {
            JobInput::Command { command: command @ JobCommand::MigrateSlots(exports), dice } => {
                let input = exports.iter().find_map(|it| self.view_input_before_move(it.target));
                input.filter(|_| plain().job_command(command.clone(), *dice, cx).is_ok())
            }
            JobInput::Opened(message @ Message::Establish { source, .. }) => {
                let input = self.view_input_before_move(*source);
                input.filter(|_| plain().stream_opened(message.clone(), cx).is_ok())
            }
            _ => None,
        }
    }

    fn job_command(
        &mut self,
        command: JobCommand,
        dice: Dice,
        cx: &mut StepContext<'_>,
    ) -> Result<Reply, Refusal> {
        let rules = &cx.config.rules;
        match command {
            JobCommand::MigrateSlots(exports) if rules.exports_slots => {
                self.migrate_slots(&exports, dice, cx)?
            }
            JobCommand::CancelSlotMigrations if rules.exports_slots => self.cancel_exports(cx)?,
            JobCommand::DecideAlone if rules.hands_over => self.decide_alone(cx)?,
            JobCommand::Import(slots) if rules.imports_slots => {
                return Ok(Reply::Status(self.start_import(&slots, dice)?.as_str().into()));
            }
            JobCommand::Cancel(name) if rules.imports_slots => {
                let is_meant = self.task().is_some_and(|job| name.is_none_or(|name| name == job.name));
                if is_meant {
                    self.cancel_task("user request");
                }
                return Ok(Reply::Status(u8::from(is_meant).to_string().into()));
            }
            other => return Err(format!("unknown subcommand '{}'. Try CLUSTER HELP.", other.name()).into()),
        }
        Ok(Reply::Ok)
    }

    fn stream_opened(&mut self, message: Message, cx: &mut StepContext<'_>) -> Result<(), Refusal> {
        let rules = &cx.config.rules;
        match message {
            Message::Establish { job, source, slots } if rules.exports_slots => {
                self.establish(job, source, &slots, cx)
            }
            Message::Sync { job, target, slots } if rules.imports_slots => self.sync(job, target, &slots),
            _ => Err("syntax error".into()),
        }
    }

    fn notice(&mut self, notice: Notice, cx: &mut StepContext<'_>) {
        let rules = &cx.config.rules;
        match notice {
            Notice::Importing { job, slots } if rules.exports_slots => self.track_import(job, &slots, cx),
            Notice::Finished { job, success } => self.finish_tracking(job, success),
            Notice::Task(task) if rules.imports_slots => self.track_task(task),
            Notice::Handover(terms) if rules.hands_over => self.read_terms(&terms, cx),
            Notice::Copied(job) => {
                self.handover_event(job, handover::Event::Received(Message::SnapshotEof), cx)
            }
            Notice::Settled { job, outcome } => self.master_settled(job, outcome, cx),
            Notice::View { view, slots } if rules.hands_over => self.read_view(*view, &slots, cx),
            Notice::Importing { .. } | Notice::Task(_) | Notice::Handover(_) | Notice::View { .. } => {}
        }
    }

    fn job_event(&mut self, name: JobName, event: Event, cx: &mut StepContext<'_>) {
        let Some(job) = self.job(&name).cloned() else { return };
        match (&event, job.stage.is_of_redis(), job.role) {
            (Event::Timer(timer), ..) if !job.runs(*timer) => {}
            // A replica has no connection of its own for the job.
            (Event::Received(_) | Event::DataRefused, _, Role::Tracking) => {}
            _ if job.follows_handover(cx.config) => self.handover_event(name, event.into(), cx),
            (Event::Received(message), ..) if job.becomes_handover(message, cx.config) => {
                self.begin_handover(name, cx)
            }
            (_, _, Role::Tracking) => {}
            (_, false, Role::Source) => self.export_event(&job, event),
            (_, false, Role::Target) => self.import_event(&job, event, cx),
            (_, true, Role::Source) => self.source_event(&job, event, cx),
            (_, true, Role::Target) => self.target_event(&job, event, cx),
        }
    }
}
