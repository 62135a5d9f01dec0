//! What a rule from another crate can do to the jobs of atomic migrations.

use super::{Turn, save_first};
use crate::effect::job::JobEffect;
use crate::input::Input;
use crate::input::job::JobInput;
use crate::protocol::step::StepContext;
use crate::state::NodeState;
use crate::vocabulary::job::{Job, JobName, JobTimer, Stage};

const KEEPS_WAITING: &str = "does not end the wait of a job";

impl Turn<'_> {
    /// Puts a job into another stage of its role. The pause, the timers and the held slots follow, and
    /// nothing is sent.
    ///
    /// Returns `false`, and changes nothing, if there is no such job, the stage is one of the other
    /// server, or the job would forward writes without a snapshot.
    pub fn set_stage(&mut self, job: JobName, stage: Stage) -> bool {
        let Some(old) = self.state.job(&job).cloned() else { return false };
        let new = Job { stage, ..old.clone() };
        if stage.is_of_redis() != old.stage.is_of_redis() || new.forwards_writes() && !old.forwards_writes() {
            return false;
        }
        self.with_made_up_step(|state, cx| {
            state.change_jobs(cx, |state, _| {
                state.enter(&old, stage);
                state.routes_changed();
                for timer in [JobTimer::Pause, JobTimer::Retry] {
                    if new.runs(timer) && !old.runs(timer) {
                        state.emit(JobEffect::Arm { job, timer });
                    }
                }
            });
        });
        true
    }

    /// Starts a timer again that the rule has kept from the built-in rules. In a world it can fire for as
    /// long as it runs, and a real node fires it once for each start.
    pub(super) fn restart_timer(&mut self, input: &JobInput) {
        if let JobInput::Timer { job, timer } = *input
            && timer != JobTimer::Silence
            && !self.passed_to_jobs.contains(input)
            && self.state.job(&job).is_some_and(|job| job.runs(timer))
        {
            self.with_built_in_rules(|state, _| state.emit(JobEffect::Arm { job, timer }));
        }
    }

    /// Returns the condition about jobs that this step has broken. `waiting` is the job whose wait the
    /// input ends, as it was before the step.
    pub(super) fn breach_of_jobs(
        &self,
        input: Option<&JobInput>,
        waiting: Option<&Job>,
    ) -> Option<&'static str> {
        use JobInput::{Called, ConnectionLost, Loaded, Opened};
        let effects = &self.state.scratch.jobs.effects;
        let kept = input.filter(|input| !self.passed_to_jobs.contains(input));
        let is_made_up = |it: &JobInput| matches!(it, Called { .. }) && Some(it) != input;
        let answers = effects.iter().filter(|it| matches!(it, JobEffect::Accept(_) | JobEffect::Refuse(_)));
        let bound = || effects.iter().filter(|effect| !is_free(effect));
        let is_needed = |effect: &&JobEffect| !matches!(effect, JobEffect::Abort(_));
        if matches!(kept, Some(Called { .. } | ConnectionLost(_) | Loaded(_))) {
            Some("keeps a call, a lost connection or loaded data from the built-in rules")
        } else if self.passed_to_jobs.iter().any(is_made_up) {
            Some("gives the built-in rules a call that has not arrived")
        } else if kept.is_some() && waiting.is_some_and(|job| self.state.job(&job.name) == Some(job)) {
            Some(KEEPS_WAITING)
        } else if answers.count() != usize::from(matches!(input, Some(Opened(_)))) {
            Some("does not answer each new stream once, in the step that opens it")
        } else if !bound().filter(is_needed).eq(self.built_in_of_jobs.iter().filter(is_needed))
            || !bound().all(|effect| self.built_in_of_jobs.contains(effect))
        {
            Some("changes an effect for jobs that belongs to the built-in rules")
        } else {
            None
        }
    }
}

/// Returns whether a rule may add and remove an effect: a world does with it what a real node does.
pub(super) fn is_free(effect: &JobEffect) -> bool {
    matches!(effect, JobEffect::Send { .. } | JobEffect::DeleteKeys(_) | JobEffect::Refuse(_))
}

/// Returns the job whose wait an input ends.
pub(super) fn waiting(state: &NodeState, input: &JobInput) -> Option<Job> {
    let (JobInput::Proceed(job) | JobInput::Voters { job, .. }) = input else { return None };
    state.job(job).filter(|job| job.waits_for().is_some()).cloned()
}

impl NodeState {
    /// Returns a bound on the waits that can end one after another. Only a rule that leads a job in a
    /// circle reaches it.
    pub(crate) fn most_waits(&self) -> usize {
        16 * self.jobs().len()
    }

    /// Gives the end of each wait to the node's own rule. All its effects become one step.
    pub(crate) fn proceed_by_own_rule(&mut self, cx: &mut StepContext<'_>) {
        let start = cx.out.0.len();
        for _ in 0..self.most_waits() {
            let Some(job) = self.waiting_job() else { break };
            let Some(own) = self.own_rule.take() else { break };
            self.scratch.promise = Default::default();
            self.step_by_own_rule(own, Input::Job(JobInput::Proceed(job)), cx);
        }
        if self.waiting_job().is_some() {
            self.note_breach(KEEPS_WAITING);
        }
        let mut step = cx.out.0.split_off(start);
        save_first(&mut step, None);
        cx.out.0.append(&mut step);
    }

    /// Notes that the node's own rule has broken a condition.
    pub(crate) fn note_breach(&mut self, breach: &'static str) {
        if let Some(own) = &mut self.own_rule {
            own.kept.breach.get_or_insert(breach);
        }
    }
}
