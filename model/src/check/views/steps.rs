//! What can happen in a state.

use super::cores::{Given, SLOT};
use super::shell::Run;
use super::state::{Content, Item, Letter, Stall};
use super::worlds::{Counts, Kind};
use crate::input::{Dice, Input, Timer};
use crate::migration::{Export, Job, JobCommand, JobInput, JobName, Wait};
use crate::types::slot::SlotSet;
use crate::views::{self, Member, Plan, Watch};
use crate::vocabulary::command::{Command, Failover};

/// What a restart costs the files of a node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Loss {
    None,
    /// The writes without fsync, and the boot id changes.
    Power,
    /// These writes, with the same boot id. The start finds the beginning of one.
    Torn,
    /// These writes, and nothing shows it.
    Silent,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    Answer(usize, usize),
    Mark(usize),
    Pass(usize),
    Name(usize),
    SaveBootId(usize, views::Input),
    Report(usize, usize),
    Proceed(usize, JobName),
    File(usize),
    Continue(usize, usize),
    Dump(usize, usize),
    Receive(usize, usize),
    HearAck(usize),
    Deliver(Letter),
    // The steps that need not happen:
    Request(usize, bool),
    Stand(usize, Plan),
    CaughtUp(usize, Member, i64),
    Impatient(usize),
    Restart(usize, Loss),
    Overflow(usize, usize),
    Stall(usize, Stall),
    Heal(usize, Stall),
    Move(usize, usize),
    Overdue(usize, JobName),
    Heartbeats(usize),
    Tend(usize),
    Force(usize),
    Failover(usize),
}

impl Run<'_> {
    /// Returns the steps that happen by themselves, each with its kind.
    pub(super) fn due_steps(&self) -> Vec<(Kind, Step)> {
        let (s, mut due) = (&self.s, Vec::new());
        for (n, node) in s.nodes.iter().enumerate().filter(|(n, _)| s.runs(*n)) {
            let mut add = |is_due: bool, kind, step| due.extend(is_due.then_some((kind, step)));
            let (core, has_files) = (&node.core, !s.has_stall(n, Stall::Files));
            add(node.gate.is_due(), Kind::Marks, Step::Mark(n));
            add(
                node.tickets.first().is_some_and(|it| it.0 <= node.gate.passed().0),
                Kind::Marks,
                Step::Pass(n),
            );
            let lacks_fsync = node.syncs_each_write(self.setting.world.syncs) && node.synced < node.written;
            add(has_files && (!node.has_filed_all() || lacks_fsync), Kind::Files, Step::File(n));
            add(
                has_files && core.wants_views() && !core.has_named_copy() && !node.is_rewriting,
                Kind::Names,
                Step::Name(n),
            );
            if let Some(input) = Watch::boot_change(core, &self.facts(node, &[])) {
                add(has_files, Kind::Names, Step::SaveBootId(n, input));
            }
            // With a bus the real calls do this.
            for (m, other) in s.nodes.iter().enumerate().filter(|_| core.is_unproven() && !self.has_bus) {
                let is_asked =
                    other.core.shard_view().is_some_and(|it| core.lacks_report(other.core.me(), it));
                add(is_asked && s.are_connected(n, m), Kind::Calls, Step::Report(m, n));
            }
            let is_over = |job: &Job| match job.waits_for() {
                Some(Wait::Durable | Wait::CaughtUp) => node.has_filed_all(),
                wait => wait.is_some(),
            };
            core.jobs().iter().for_each(|job| add(is_over(job), Kind::Jobs, Step::Proceed(n, job.name)));
            let reaches = |master: usize| s.are_connected(n, master) && !s.has_stall(n, Stall::Stream);
            match (node.reads, self.source_of(n)) {
                (Some(m), _) => {
                    add(reaches(m) && node.offset() < s.nodes[m].offset(), Kind::Streams, Step::Receive(n, m))
                }
                (None, Some((m, true))) => {
                    add(reaches(m) && self.may_feed(m, n, false), Kind::Links, Step::Continue(n, m))
                }
                (None, Some((m, false))) => {
                    add(reaches(m) && self.may_feed(m, n, true), Kind::Links, Step::Dump(n, m))
                }
                (None, None) => {}
            }
            add(node.acks.first().is_some_and(|(master, _)| reaches(*master)), Kind::Acks, Step::HearAck(n));
        }
        for (at, letter) in s.letters.iter().enumerate().filter(|(_, it)| s.runs(it.to)) {
            let is_cut = [letter.from, letter.to].into_iter().any(|n| s.has_stall(n, Stall::Network));
            let is_first =
                || s.letters[..at].last().is_none_or(|it| (it.from, it.to) != (letter.from, letter.to));
            match letter.content {
                Content::Bus(_) if !is_cut => due.push((Kind::Calls, Step::Deliver(letter.clone()))),
                Content::Job(..) if !is_cut && is_first() => {
                    due.push((Kind::Jobs, Step::Deliver(letter.clone())))
                }
                _ => {}
            }
        }
        due
    }

    /// Returns a reply that may leave. It does so at once, because a later one would demand less of all others.
    pub(super) fn due_reply(&self) -> Option<Step> {
        self.s.nodes.iter().enumerate().find_map(|(n, node)| Some(Step::Answer(n, self.free_reply(node)?)))
    }

    /// Returns what clients, operators, clocks and faults may do.
    pub(super) fn free_steps(&self) -> Vec<Step> {
        let (s, world, mut free) = (&self.s, &self.setting.world, Vec::new());
        let has = |count: fn(&Counts) -> u8| count(&s.used) < count(&world.limits);
        for (n, node) in s.nodes.iter().enumerate().filter(|(n, _)| s.runs(*n)) {
            let mut add = |is_possible: bool, step| free.extend(is_possible.then_some(step));
            let (core, has_data) = (&node.core, world.has_data(n));
            for is_write in [true, false] {
                add(node.serves && node.gate.has_view() && has(|it| it.requests), Step::Request(n, is_write));
            }
            for plan in if has_data && has(|it| it.ballots) { self.plans_of(n) } else { Vec::new() } {
                add(true, Step::Stand(n, plan));
            }
            for id in core.awaited_copies() {
                if let Some(it) = node.gate.confirmation_of(id) {
                    add(true, Step::CaughtUp(n, Member { node: *id, copy: it.copy }, it.offset));
                }
            }
            add(!core.awaited_copies().is_empty(), Step::Impatient(n));
            add(has(|it| it.crashes), Step::Restart(n, Loss::None));
            add(has_data && has(|it| it.power_failures), Step::Restart(n, Loss::Power));
            if has_data && has(|it| it.cuts) {
                // Nothing can show such a loss to a node that is the only member, or has proposed that.
                let is_shared = core.shard_view().is_some_and(|it| it.members().count() > 1);
                add(is_shared && !core.is_choosing_view(), Step::Restart(n, Loss::Silent));
                add(true, Step::Restart(n, Loss::Torn));
            }
            if let Some((m, true)) = self.source_of(n).filter(|_| has(|it| it.dumps)) {
                add(s.are_connected(n, m) && self.may_feed(m, n, true), Step::Overflow(n, m));
            }
            for stall in world.stalls.iter().copied() {
                let matters = match stall {
                    Stall::Stream => has_data && !core.is_master(),
                    Stall::Files => has_data,
                    Stall::Network | Stall::Process => true,
                };
                add(matters && has(|it| it.stalls) && !s.has_stall(n, stall), Step::Stall(n, stall));
                add(s.has_stall(n, stall), Step::Heal(n, stall));
            }
            let targets =
                core.peers().iter().filter(|it| it.is_master()).filter_map(|it| self.position(it.id));
            for to in targets.filter(|to| *to != n && world.has_data(*to)) {
                add(node.serves && core.jobs().is_empty() && has(|it| it.moves), Step::Move(n, to));
            }
            for record in core.handovers().iter().filter(|it| it.is_in_doubt()) {
                add(has(|it| it.timeouts), Step::Overdue(n, record.terms().job));
            }
            add(has_data && has(|it| it.heartbeats), Step::Heartbeats(n));
            add(has_data && core.is_master() && has(|it| it.attempts), Step::Tend(n));
            add(has_data && !core.is_master() && has(|it| it.elections), Step::Force(n));
            add(has_data && !core.is_master() && has(|it| it.failovers), Step::Failover(n));
        }
        free
    }

    /// Returns the plans with which a node may stand: it drops one member, or keeps all and adds its readers.
    fn plans_of(&self, n: usize) -> Vec<Plan> {
        let core = &self.s.nodes[n].core;
        let is_lax = self.setting.cores.mistake == Some(views::Mistake::OutsiderStands);
        let Some(view) = core.shard_view().filter(|_| core.is_member() || is_lax) else { return Vec::new() };
        let others = view.members().map(|member| member.node).filter(|id| *id != core.me());
        let mut plans = Vec::from_iter(others.map(|id| Plan { drops: vec![id], ..Plan::default() }));
        let readers = self.s.nodes.iter().filter(|it| it.reads == Some(n)).map(|it| it.core.me());
        let adds: Vec<_> = readers.filter(|id| !view.names(*id)).collect();
        plans.push(Plan { adds, ..Plan::default() });
        plans
    }

    pub(super) fn take(&mut self, step: Step) {
        let used = &mut self.s.used;
        match step {
            Step::Answer(n, at) => self.answer(n, at),
            Step::Mark(n) => self.write_mark(n),
            Step::Pass(n) => {
                let (_, ticket) = self.s.node(n).tickets.remove(0);
                self.give_view(n, views::Input::Passed(ticket));
            }
            Step::Name(n) => {
                let node = self.s.node(n);
                node.synced = node.written;
                self.give_view(n, views::Input::Named(self.s.name_of_data(n)));
            }
            Step::SaveBootId(n, input) => self.give_view(n, input),
            Step::Report(from, to) => {
                let node = &self.s.nodes[from];
                let call = views::Call::Reach(node.core.report(Some(node.reach())));
                self.give_view(to, views::Input::Called(self.setting.ids[from], call));
            }
            Step::Proceed(n, job) => {
                if self.s.nodes[n].core.job(&job).and_then(Job::waits_for) == Some(Wait::Durable) {
                    let node = self.s.node(n);
                    node.synced = node.written;
                }
                self.give_job(n, JobInput::Proceed(job));
            }
            Step::File(n) => self.write_file(n),
            Step::Continue(n, master) => self.read_stream_of(n, master),
            Step::Dump(n, master) => self.load_dump(n, master),
            Step::Receive(n, master) => self.receive(n, master),
            Step::HearAck(n) => {
                let (master, confirmation) = self.s.node(n).acks.remove(0);
                self.s.node(master).gate.hear(self.setting.ids[n], confirmation);
                self.pass_on(master);
            }
            Step::Deliver(letter) => {
                let at = self.s.letters.iter().position(|it| *it == letter);
                at.into_iter().for_each(|at| drop(self.s.letters.remove(at)));
                self.deliver(letter);
            }
            Step::Request(n, is_write) => {
                used.requests += 1;
                self.request(n, self.s.used.requests - 1, is_write);
            }
            Step::Stand(n, plan) => {
                used.ballots += 1;
                self.give_from_watch(n, views::Input::Stand(plan, self.s.nodes[n].offset()));
            }
            Step::CaughtUp(n, member, offset) => self.give_view(n, views::Input::CaughtUp(member, offset)),
            Step::Impatient(n) => self.give_view(n, views::Input::Impatient),
            Step::Restart(n, loss) => {
                *match loss {
                    Loss::None => &mut used.crashes,
                    Loss::Power => &mut used.power_failures,
                    Loss::Torn | Loss::Silent => &mut used.cuts,
                } += 1;
                self.restart(n, loss);
            }
            Step::Overflow(n, master) => {
                used.dumps += 1;
                self.load_dump(n, master);
            }
            Step::Stall(n, stall) => {
                used.stalls += 1;
                self.stall(n, stall);
            }
            Step::Heal(n, stall) => self.s.stalls.retain(|it| *it != (n, stall)),
            Step::Move(n, to) => {
                used.moves += 1;
                let mut slots = SlotSet::new(self.setting.cores.config.slots);
                slots.insert(SLOT);
                let command = JobCommand::MigrateSlots(vec![Export::new(slots, self.setting.ids[to])]);
                self.give_job(n, JobInput::Command { command, dice: Dice::Roll(self.s.used.moves.into()) });
            }
            Step::Overdue(n, job) => {
                used.timeouts += 1;
                self.give_job(n, JobInput::Overdue(job));
            }
            Step::Heartbeats(n) => {
                used.heartbeats += 1;
                self.send_heartbeats(n);
            }
            Step::Tend(n) => {
                used.attempts += 1;
                self.give_view(n, views::Input::Tend(100 + u64::from(self.s.used.attempts)));
            }
            Step::Force(n) => {
                used.elections += 1;
                self.give_input(
                    n,
                    Input::Command { command: Command::Failover(Failover::Force), dice: Dice::Least },
                );
                self.give_input(n, Input::Timer(Timer::ElectionDelay));
            }
            Step::Failover(n) => {
                used.failovers += 1;
                // Its request is the one message of the bus that matters here.
                let had_bus = core::mem::replace(&mut self.has_bus, true);
                let command = Command::Failover(Failover::Agreed { connected: true });
                self.give_input(n, Input::Command { command, dice: Dice::Least });
                self.has_bus = had_bus;
            }
        }
        self.drop_old_calls();
        self.judge_copies();
    }

    pub(super) fn stall(&mut self, n: usize, stall: Stall) {
        self.s.stalls.push((n, stall));
        self.s.stalls.sort();
        if stall == Stall::Process {
            self.end_process(n);
            self.s.letters.retain(|letter| letter.to != n);
        }
    }

    pub(super) fn send_heartbeats(&mut self, n: usize) {
        for to in &self.setting.ids {
            self.give_input(n, Input::HeartbeatDue { to: *to, dice: Dice::Least });
        }
    }

    /// Describes a step that is possible in this state.
    pub(super) fn words(&self, step: &Step) -> String {
        let name = |n: &usize| self.setting.world.name_of(*n);
        let names = |ids: &[_]| {
            Vec::from_iter(ids.iter().filter_map(|id| Some(name(&self.position(*id)?)))).join(", ")
        };
        match step {
            Step::Answer(n, at) => {
                let held = &self.s.nodes[*n].held[*at];
                format!("{} answers request {} with the writes {:x}", name(n), held.request + 2, held.result)
            }
            Step::Mark(n) => format!("{} writes a mark", name(n)),
            Step::Pass(n) => format!("the core of {} hears that its mark has passed", name(n)),
            Step::Name(n) => format!("{} names its copy", name(n)),
            Step::SaveBootId(n, _) => format!("{} saves or removes its boot id", name(n)),
            Step::Report(m, n) => format!("{} tells {} how far its data goes", name(m), name(n)),
            Step::Proceed(n, _) => format!("the hand-over goes on at {}", name(n)),
            Step::File(n) => format!("{} writes its file", name(n)),
            Step::Continue(n, m) => format!("{} continues the stream of {}", name(n), name(m)),
            Step::Dump(n, m) | Step::Overflow(n, m) => format!("{} loads a dump of {}", name(n), name(m)),
            Step::Receive(n, m) => format!("{} reads more of the stream of {}", name(n), name(m)),
            Step::HearAck(n) => format!("an acknowledgement of {} arrives", name(n)),
            Step::Deliver(Letter { from, to, content }) => {
                format!("{} gets {} from {}", name(to), kind_of(content), name(from))
            }
            Step::Request(n, is_write) => {
                let kind = if *is_write { "write" } else { "read" };
                format!("{} executes request {}, a {kind}", name(n), self.s.used.requests + 2)
            }
            Step::Stand(n, Plan { drops, adds, .. }) => {
                format!("{} stands, to drop [{}] and add [{}]", name(n), names(drops), names(adds))
            }
            Step::CaughtUp(n, it, _) => {
                format!("{} looks whether {} has caught up", name(n), names(&[it.node]))
            }
            Step::Impatient(n) => format!("{} waits for no further copy", name(n)),
            Step::Restart(n, Loss::None) => format!("{} crashes and starts", name(n)),
            Step::Restart(n, Loss::Torn) => format!("{} crashes, and starts from a cut file", name(n)),
            Step::Restart(n, Loss::Silent) => {
                format!("{} crashes, and starts without its last writes", name(n))
            }
            Step::Restart(n, Loss::Power) => format!("{} loses its power and starts", name(n)),
            Step::Stall(n, Stall::Process) => format!("{} fails permanently", name(n)),
            Step::Stall(n, stall) => format!("{stall:?} of {} stalls", name(n)),
            Step::Heal(n, stall) => format!("{stall:?} of {} works again", name(n)),
            Step::Move(n, to) => format!("{} is told to move the slot to {}", name(n), name(to)),
            Step::Overdue(n, _) => format!("the hand-over is overdue at {}", name(n)),
            Step::Heartbeats(n) => format!("{} sends heartbeats", name(n)),
            Step::Tend(n) => format!("{} asks for a first view", name(n)),
            Step::Force(n) => format!("{} gets CLUSTER FAILOVER FORCE", name(n)),
            Step::Failover(n) => format!("{} gets CLUSTER FAILOVER", name(n)),
        }
    }
}

/// Returns the name of a message without its fields.
fn kind_of(content: &Content) -> String {
    let text = match content {
        Content::Job(_, Item::Message(message)) => format!("{message:?}"),
        Content::Job(_, Item::Put(_)) => return "the key".into(),
        Content::Job(_, Item::End) => return "the end of the job's connection".into(),
        Content::Bus(given) => match &**given {
            Given::Input(Input::Job(JobInput::View(views::Input::Called(_, call)))) => format!("{call:?}"),
            Given::Input(Input::Job(JobInput::Called { call, .. })) => format!("{call:?}"),
            Given::Input(Input::Receive { message, .. }) => format!("{:?}", message.body),
            other => format!("{other:?}"),
        },
    };
    text.chars().take_while(char::is_ascii_alphabetic).collect::<String>().to_uppercase()
}
