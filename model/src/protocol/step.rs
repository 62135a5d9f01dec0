//! The one entry point: an input goes in, effects come out.

use crate::config::{Config, Keyspace};
use crate::effect::{Effect, Effects};
use crate::input::job::JobInput;
use crate::input::{Arrival, Delay, Input, Timer};
use crate::protocol::own_rule::is_for_own_rule;
use crate::state::{NodeState, Promise};

/// Whether a seeded fault is set. Without the feature `check` there are no seeded faults, and this
/// is always `false`.
macro_rules! mutation {
    ($config:expr, $mutation:ident) => {{
        #[cfg(feature = "check")]
        {
            $config.mutation == Some(crate::mutation::Mutation::$mutation)
        }
        #[cfg(not(feature = "check"))]
        {
            let _ = &$config;
            false
        }
    }};
}
pub(crate) use mutation;

/// What the rules use during one step, beside the state.
pub(crate) struct StepContext<'a> {
    pub(crate) config: &'a Config,
    pub(crate) keys: &'a dyn Keyspace,
    pub(crate) out: &'a mut Effects,
}

impl NodeState {
    /// Takes one input: changes this state, and appends to `out` what the shell is to do, in order.
    ///
    /// A step handles the input, and then does the work that a node does before it sleeps
    /// (cluster.c `clusterBeforeSleep`, 7.0:4246). [`Config::split_before_sleep`] makes this work
    /// an input of its own. A step emits at most one [`Effect::Persist`], ahead of its other
    /// effects, and each [`Effect::Job`] behind them.
    pub fn step(&mut self, config: &Config, input: Input, keys: &dyn Keyspace, out: &mut Effects) {
        self.begin_step(input, &mut StepContext { config, keys, out });
        self.end_step(out);
    }

    /// Takes a step up to the moment at which it is saved. It can still be taken back then.
    pub(super) fn begin_step(&mut self, input: Input, cx: &mut StepContext<'_>) {
        self.scratch.promise = Promise::default();
        self.scratch.jobs = Default::default();
        let input = self.note_origin(input);
        match self.own_rule.take_if(|_| is_for_own_rule(&input)) {
            Some(own) => self.step_by_own_rule(own, input, cx),
            None if self.own_rule.is_some() && input == Input::Job(JobInput::ProceedAll) => {
                self.proceed_by_own_rule(cx);
            }
            None => self.step_by_built_in_rules(input, cx),
        }
    }

    /// Appends the effects for jobs. They have waited in the state, so that a part of the step that is
    /// taken back loses them too.
    pub(crate) fn end_step(&mut self, out: &mut Effects) {
        self.scratch.is_from_master = false;
        out.0.extend(core::mem::take(&mut self.scratch.jobs).effects.into_iter().map(Effect::Job));
    }

    pub(crate) fn step_by_built_in_rules(&mut self, input: Input, cx: &mut StepContext<'_>) {
        match self.note_origin(input) {
            Input::Job(input) => self.step_of_jobs(input, cx),
            input => self.step_of_bus(input, cx.config, cx.keys, cx.out),
        }
    }

    fn step_of_bus(&mut self, input: Input, config: &Config, keys: &dyn Keyspace, out: &mut Effects) {
        let start = out.0.len();
        (self.scratch.successor, self.scratch.has_news) = (None, false);
        let mut cx = StepContext { config, keys, out };
        let sleeps = !config.split_before_sleep || matches!(input, Input::BeforeSleep);
        let was_stopped = self.successor().is_some();
        let was_held_back = self.is_held_back(config);
        let reported = self.report_that_may_change(&input, &config.rules);
        let jobs = self.jobs_before(&input);
        let without_copy = self.slots_without_copy(config);
        match input {
            Input::Start => self.start(&mut cx),
            Input::Receive { link, message, receipt, dice } => {
                self.receive(link, &message, Arrival { receipt: &receipt, dice }, &mut cx);
            }
            Input::LinkUp { peer, dice } => self.link_up(&peer, dice, &mut cx),
            Input::HeartbeatDue { to, dice } => self.heartbeat_due(&to, dice, &mut cx),
            Input::Timer(timer) => self.timer(timer, &mut cx),
            Input::Command { command, dice } => {
                let reply = self.command(command, dice, &mut cx);
                cx.out.push(Effect::Reply(reply));
            }
            Input::Reconfigured => self.reconfigured(config),
            Input::BeforeSleep => {}
            Input::Replicated { offset, outdated } => {
                self.myself_mut().offset = offset;
                self.outdated = outdated;
                self.stands_without_data &= outdated;
            }
            Input::ReplicaJoined => {
                self.own_slots_changed(&mut cx);
                self.view_has_new_reader();
            }
            Input::MasterSlots(told) if self.scratch.is_from_master => self.open_slots_of_full_sync(&told),
            Input::MasterSlots(told) => self.told_by_master(&told, &mut cx),
            Input::Publish { sharded: false, channel, message } => self.publish(&channel, &message, &mut cx),
            Input::Publish { sharded: true, channel, message } => {
                self.publish_to_shard(&channel, &message, &mut cx);
            }
            Input::Job(_) | Input::FromMaster(_) => unreachable!("the caller has unwrapped these"),
        }
        if was_stopped && self.successor().is_none() {
            // My slots may have changed while I reported nothing.
            self.own_slots_changed(&mut cx);
        }
        if reported.is_some_and(|before| !before.equals_but_for_epoch(&self.own_slots())) {
            self.own_slots_changed(&mut cx);
        }
        if !was_held_back && self.is_held_back(config) {
            cx.out.push(Effect::Log(crate::note::Note::NoCandidate { outdated: self.outdated }));
        }
        if sleeps {
            self.before_sleep(start, &mut cx);
        }
        if let Some(before) = jobs {
            self.jobs_after(before, start, &mut cx);
        }
        self.announce_changes(start, &mut cx);
        self.note_slots_without_copy(&without_copy, config);
        if core::mem::take(&mut self.scratch.routes_changed) {
            out.push(Effect::RoutesChanged);
        }
        #[cfg(feature = "check")]
        forget_effects(config, start, out);
    }

    /// Does the work that the step has put off. The state is saved before any message of the step
    /// leaves.
    ///
    /// - **Source**: `clusterBeforeSleep` (7.0:4246)
    /// - **Worlds**: `migration-power`, `hardened-power`
    pub(crate) fn before_sleep(&mut self, start: usize, cx: &mut StepContext<'_>) {
        self.follow_view(cx);
        self.go_on_with_manual_failover(cx);
        self.go_on_with_election(cx);
        self.apply_handovers(cx);
        self.look_for_orphan(cx);
        self.forget_old_vote();
        self.forget_slotless_failover();
        let todo = core::mem::take(&mut self.todo);
        if todo.update_state {
            self.update_cluster_state(cx);
        }
        if todo.save {
            cx.out.0.insert(start, Effect::Persist { fsync: todo.fsync });
        }
    }

    fn timer(&mut self, timer: Timer, cx: &mut StepContext<'_>) {
        match timer {
            Timer::PongOverdue(id) => self.pong_overdue(&id, cx),
            Timer::HandshakeExpires(id) => self.handshake_expires(&id, cx),
            Timer::ReportExpires { subject, reporter } => {
                if mutation!(cx.config, ReportsNeverExpire) {
                    self.age_report(&subject, &reporter);
                    self.arm(timer, Delay::ReportValidity, cx.out);
                } else {
                    self.remove_report(&subject, &reporter);
                }
            }
            Timer::BlacklistExpires(id) => {
                self.blacklist.remove(&id);
            }
            Timer::StartupDelay => {
                self.startup_hold = false;
                self.todo.update_state = true;
            }
            Timer::RejoinDelay => self.rejoin_delay_over(),
            Timer::ElectionDelay | Timer::ElectionTimeout | Timer::ElectionRetry => {
                self.election_timer(timer, cx);
            }
            Timer::AskForVotesAgain => self.ask_again(cx),
            Timer::ManualFailoverEnds => {
                cx.out.push(Effect::Log(crate::note::Note::ManualFailoverExpired));
                self.end_manual_failover(cx);
            }
            Timer::ReplicaMigration => self.adopt_orphan(cx),
            Timer::VoteExpires(master) => {
                self.voted_about.remove(&master);
            }
        }
    }

    /// Starts the node, after nodes.conf and the data set have been loaded.
    fn start(&mut self, cx: &mut StepContext<'_>) {
        for p in self.peers.iter().filter(|p| p.is_fail()) {
            cx.out.push(Effect::Stamp { node: p.id, stamp: crate::effect::Stamp::Failed });
        }
        if !self.may_own_slots(cx) {
            // The file was written under other rules.
            for slot in self.myself().slots.iter().collect::<Vec<_>>() {
                self.del_slot(slot, cx);
                self.save();
            }
        }
        if cx.config.rules.restart_opens_slots {
            self.check_foreign_keys(cx);
        }
        if let Some(master) = self.myself().master
            && !self.is_master()
        {
            cx.out.push(Effect::Replicate(Some(master)));
        }
        self.todo.update_state = true;
        self.routes_changed();
    }

    /// Takes over a changed configuration: my announced address, my hostname, and the flag
    /// NOFAILOVER. The routes and the cluster state are computed again.
    fn reconfigured(&mut self, config: &Config) {
        let mut address = config.announce.clone();
        if address.ip.is_empty() {
            address.ip = self.myself().address.ip.clone();
        }
        let me = self.myself_mut();
        me.address = address;
        me.hostname.clone_from(&config.hostname);
        me.flags = me.flags.set(crate::types::address::Flags::NOFAILOVER, config.replica_no_failover);
        self.routes_changed();
        self.save_update();
    }

    pub(crate) fn arm(&self, timer: Timer, delay: Delay, out: &mut Effects) {
        out.push(Effect::Arm { timer, delay });
    }
}

/// A step emits an effect for each change that its shell has to act on. Worlds execute these effects,
/// and compare the result with the state (S16). The seeded faults leave one kind of effect out.
///
/// - **Source**: none, Redis changes its state and acts on it in the same place
/// - **Worlds**: `failover-plain`, `hardened-target`
/// - **Seeded faults**: `ForgetsToStopWrites` (S16), `ForgetsToResumeWrites` (S16), `ForgetsToArm` (S16),
///   `ForgetsToCancel` (S16), `ForgetsToTellReplicas` (S16), `ForgetsRoutes` (S16),
///   `ForgetsToReplicate` (S16), `ForgetsNewShard` (S16), `ForgetsImportTime` (S16),
///   `ForgetsToAnswer` (S23), `ForgetsToDisconnect` (S25)
#[cfg(feature = "check")]
fn forget_effects(config: &Config, start: usize, out: &mut Effects) {
    if let Some(mutation) = config.mutation {
        let step = out.0.split_off(start);
        out.0.extend(step.into_iter().filter(|effect| !is_forgotten(mutation, effect)));
    }
}

/// Whether a seeded fault leaves this effect out of each step.
#[cfg(feature = "check")]
fn is_forgotten(mutation: crate::mutation::Mutation, effect: &Effect) -> bool {
    use crate::effect::{Stamp, To};
    use crate::mutation::Mutation;
    matches!(
        (mutation, effect),
        (Mutation::ForgetsToStopWrites, Effect::StopWrites(true))
            | (Mutation::ForgetsToResumeWrites, Effect::StopWrites(false))
            | (Mutation::ForgetsToArm, Effect::Arm { timer: Timer::ElectionDelay, .. })
            | (Mutation::ForgetsToCancel, Effect::Cancel(Timer::ManualFailoverEnds))
            | (Mutation::ForgetsToTellReplicas, Effect::TellReplicas)
            | (Mutation::ForgetsToAnswer, Effect::Send { to: To::SameLink, .. })
            | (Mutation::ForgetsToDisconnect, Effect::Disconnect(_))
            | (Mutation::ForgetsRoutes, Effect::RoutesChanged)
            | (Mutation::ForgetsToReplicate, Effect::Replicate(_))
            | (Mutation::ForgetsNewShard, Effect::JoinedShard)
            | (Mutation::ForgetsImportTime, Effect::Stamp { stamp: Stamp::TookOver, .. })
    )
}
