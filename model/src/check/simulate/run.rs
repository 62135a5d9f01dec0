//! One run: the queue of events, and the steps of the core with their effects.
//!
//! Events are ordered by their time, and then by the order in which they were queued. Nothing else
//! decides the order, so a plan always gives an equal run.

use std::collections::BTreeMap;

use super::bus::{Connections, End, Packet};
use super::clients::{Attempt, Session};
use super::data::{Data, Followed, Report, Truth};
use super::host::{Positions, host};
use super::jobs::Pipes;
use super::judge::Judge;
use super::measure::Meter;
use super::node::{Life, Names, Node};
use super::operators::Progress;
use super::plan::Plan;
use super::settings::{MAX_FLYING_BYTES, MILLI, Micros, SECOND, Settings, SimulationError};
use super::setup::Setup;
use super::story::Chronicle;
use super::streams::Transit;
use crate::check::environment::methods::*;
use crate::check::environment::replication::Feed;
use crate::check::random::Random;
use crate::effect::{Effect, Effects, Reply};
use crate::input::{Delay, Input, Receipt, Timer};
use crate::pace::{CRON_MS, Millis};
use crate::types::id::NodeId;
use crate::vocabulary::own_slots::OwnSlots;

/// What the clocks of the nodes show at the start. A time stamp of 0 means never.
const CLOCK_START_MS: Millis = 1_000_000_000;

pub(super) enum Event {
    Cron(usize),
    /// A timer ends before the next cron.
    Timers(usize),
    /// A node closes a connection that it has refused.
    Close(End),
    Arrives {
        from: usize,
        to: usize,
        what: Cargo,
    },
    Client(Attempt),
    Operator(usize),
    Strikes(usize),
    Heals(usize),
    /// A process starts again that has ended itself, or asks its peers again whether it may join.
    Restarts(usize),
    Judge,
}

/// What travels between two nodes.
pub(super) enum Cargo {
    Bus(End, Packet),
    /// The next entry of the replication stream with this number, or with the slots of its master a full copy.
    Stream(u64, Option<Box<OwnSlots>>),
    /// The next item for one end of the connection of a job, or the close.
    Job {
        pipe: usize,
        side: usize,
        closes: bool,
    },
}

pub(super) struct Run<'a> {
    pub(super) setup: &'a Setup,
    pub(super) settings: &'a Settings,
    pub(super) plan: &'a Plan,
    pub(super) now: Micros,
    queue: BTreeMap<(Micros, u64), Box<Event>>,
    queued: u64,
    /// What a cut or a pause keeps from arriving, oldest first.
    pub(super) held: Vec<Event>,
    /// The positions of the faults of the plan that have struck, and have not ended.
    pub(super) active: Vec<usize>,
    pub(super) nodes: Vec<Node>,
    pub(super) names: Names,
    pub(super) connections: Connections,
    pub(super) positions: Positions,
    pub(super) pipes: Pipes,
    pub(super) feeds: Vec<Option<Feed<Followed>>>,
    pub(super) transits: Vec<Option<Transit>>,
    pub(super) truths: Vec<Truth>,
    pub(super) sessions: Vec<Session>,
    pub(super) operators: Vec<Progress>,
    pub(super) judge: Judge,
    pub(super) meter: Meter,
    pub(super) chronicle: Chronicle,
    /// The source of numbers for values and for replication streams.
    serial: u64,
}

impl<'a> Run<'a> {
    /// Does a run. With `sought` it keeps a chronicle, and ends when that property is violated.
    pub(super) fn complete(
        (setup, settings): (&'a Setup, &'a Settings),
        plan: &'a Plan,
        sought: Option<&str>,
    ) -> Result<Self, SimulationError> {
        let mut run = Self::new(setup, settings, plan, sought.is_some());
        while !run.judge.is_over && sought.is_none_or(|name| !run.judge.found.contains_key(name)) {
            let Some(((now, _), event)) = run.queue.pop_first() else { break };
            run.now = now;
            run.handle(*event);
            // The writes of clients wait behind the copy of a job.
            let events = (run.queue.len() + run.held.len()) * size_of::<Event>();
            if run.connections.flying_bytes + events as u64 > MAX_FLYING_BYTES {
                return Err(SimulationError(format!(
                    "more than {} MB of messages are under way in the run with the seed {}: simulate fewer nodes, \
                     clients, keys or faults, or shorter delays",
                    MAX_FLYING_BYTES >> 20,
                    plan.seed
                )));
            }
        }
        Ok(run)
    }

    fn new(setup: &'a Setup, settings: &'a Settings, plan: &'a Plan, tells: bool) -> Self {
        let mut names = Names::new();
        for member in &setup.members {
            names.number(&member.id);
        }
        let node = |(at, member): (usize, &super::setup::Member)| {
            let shard = member.own().master.map_or(at, |master| names.number(&master));
            let shard = if shard < setup.nodes() { shard } else { at };
            Node::new(
                member,
                Data::new(&plan.keys, at, &member.config),
                shard,
                Random::new(plan.seed, at as u64),
            )
        };
        let mut run = Self {
            nodes: setup.members.iter().enumerate().map(node).collect(),
            setup,
            settings,
            plan,
            now: 0,
            queue: BTreeMap::new(),
            queued: 0,
            held: Vec::new(),
            active: Vec::new(),
            names,
            connections: Connections::new(setup),
            positions: setup.positions(),
            pipes: Pipes::default(),
            feeds: vec![None; setup.nodes()],
            transits: vec![None; setup.nodes()],
            truths: plan.keys.iter().map(Truth::new).collect(),
            sessions: Vec::new(),
            operators: Vec::new(),
            judge: Judge::default(),
            meter: Meter::default(),
            chronicle: Chronicle::new(tells),
            serial: Data::FIRST_VERSION,
        };
        for at in 0..setup.nodes() {
            let node = &mut run.nodes[at];
            node.crons = node.random.below(10);
            let phase = node.random.below(CRON_MS * MILLI);
            run.later(phase, Event::Cron(at));
            for (timer, delay) in run.nodes[at].first_timers() {
                run.arm(at, timer, delay);
            }
            run.begin_connections(at);
        }
        run.begin_streams();
        run.begin_faults();
        run.begin_clients();
        run.begin_operators();
        run.begin_judging();
        run
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Cron(at) => {
                self.later(CRON_MS * MILLI, Event::Cron(at));
                if self.nodes[at].runs() {
                    self.cron(at);
                }
            }
            Event::Timers(at) if self.nodes[at].runs() => {
                self.report_replication(at);
                self.fire_timers(at);
            }
            Event::Timers(_) => {}
            Event::Close(end) => self.close(end),
            Event::Arrives { from, to, .. }
                if self.nodes[to].life == Life::Paused || self.is_cut(from, to) =>
            {
                self.held.push(event);
            }
            Event::Arrives { what: Cargo::Bus(end, packet), .. } => self.packet_arrives(end, packet),
            Event::Arrives { to, what: Cargo::Stream(stream, slots), .. } => {
                self.entry_arrives(to, stream, slots);
            }
            Event::Arrives { what: Cargo::Job { pipe, side, closes }, .. } => {
                self.item_arrives(pipe, side, closes)
            }
            Event::Client(attempt) => self.attempt(attempt),
            Event::Operator(operator) => self.operate(operator),
            Event::Strikes(fault) => self.strike(fault),
            Event::Heals(fault) => {
                self.heal(fault);
                core::mem::take(&mut self.held).into_iter().for_each(|event| self.handle(event));
            }
            Event::Restarts(at) => self.restart(at),
            Event::Judge => self.judge_rest(),
        }
        self.judge_moment();
    }

    pub(super) fn later(&mut self, wait: Micros, event: Event) {
        self.queued += 1;
        self.queue.insert((self.now + wait, self.queued), Box::new(event));
    }

    pub(super) fn clock(&self) -> Millis {
        CLOCK_START_MS + self.now / MILLI
    }

    pub(super) fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    /// Returns the position of the node that has this name now.
    pub(super) fn position(&self, id: &NodeId) -> Option<usize> {
        host().node_named(self, id)
    }

    /// Draws how long it takes until a packet that `from` sends now has arrived.
    pub(super) fn travel_time(&mut self, from: usize, to: usize) -> Micros {
        let is_near = self.setup.members[from].zone == self.setup.members[to].zone;
        let least = if is_near { self.settings.delay_us } else { self.settings.zone_delay_us };
        let node = &mut self.nodes[from];
        let mut time = node.busy_until.saturating_sub(self.now) + least + node.random.below(least / 2 + 1);
        let mut repeat_after = 200 * MILLI;
        while self.plan.loss_ppm > 0 && node.random.below(1_000_000) < self.plan.loss_ppm {
            time += repeat_after;
            repeat_after = (2 * repeat_after).min(120 * SECOND);
        }
        time
    }

    /// Sends something behind what arrives at `not_before`. Returns when it arrives.
    pub(super) fn ship(&mut self, (from, to): (usize, usize), not_before: Micros, what: Cargo) -> Micros {
        let arrival = not_before.max(self.now + self.travel_time(from, to));
        self.later(arrival - self.now, Event::Arrives { from, to, what });
        arrival
    }

    pub(super) fn input(&mut self, at: usize, input: Input) -> Option<Reply> {
        self.step(at, input, None)
    }

    /// Lets a node take a step, judges it, and executes its effects. The input has come from `origin`.
    pub(super) fn step(&mut self, at: usize, input: Input, origin: Option<End>) -> Option<Reply> {
        let (judged, mut out) = (super::judge::what_is_judged(&input), Effects::new());
        let Node { core, config, data, .. } = &mut self.nodes[at];
        core.step(config, input, data, &mut out);
        self.meter.steps += 1;
        self.observe(at, &out);
        self.judge_step(at, Some(&judged), &out);
        let (reply, of_jobs) = (out.reply().cloned(), out.of_jobs().cloned().collect());
        out.0.into_iter().for_each(|effect| self.execute(at, effect, origin));
        self.execute_for_jobs(at, of_jobs);
        reply
    }

    fn execute(&mut self, at: usize, effect: Effect, origin: Option<End>) {
        let clock = self.clock();
        let node = &mut self.nodes[at];
        match effect {
            Effect::Persist { fsync } => {
                node.written.clone_from(&node.core);
                node.older = None;
                if fsync {
                    node.durable.iter_mut().for_each(|durable| durable.clone_from(&node.core));
                    node.busy_until = self.now + self.settings.fsync_us;
                }
                self.judge.note_change(self.now);
            }
            Effect::Send { to, message } => self.send(at, to, message, origin),
            Effect::Disconnect(id) => self.disconnect(at, &id),
            Effect::Refuse => {
                let wait = Receipt::answer_millis(self.settings.node_timeout_ms) * MILLI;
                origin.into_iter().for_each(|end| self.later(wait, Event::Close(end)));
            }
            Effect::TieInbound(id) => origin.into_iter().for_each(|end| self.tie(end, &id)),
            Effect::Rename { from, to } => self.rename(at, &from, &to),
            Effect::Removed(id) => self.forget(at, &id),
            Effect::Arm { timer, delay } => self.arm(at, timer, delay),
            Effect::Cancel(timer) => node.timers.cancel(timer),
            Effect::Stamp { node: id, stamp } => {
                node.contact_mut(self.names.number(&id)).clock.stamp(stamp, clock)
            }
            Effect::DropKeys(slot) => self.drop_keys(at, slot),
            Effect::FlushAll => self.delete_keys(at, |_| true, true),
            Effect::Replicate(master) => self.follow(at, master),
            Effect::JoinedShard => drop(host().drive(self, at, crate::shard::Event::JoinedShard)),
            Effect::RoutesChanged => (node.routes, node.table_changed) = (Default::default(), true),
            Effect::TellReplicas => {
                let slots = Box::new(node.core.own_slots());
                self.propagate(at, Report::Slots(slots));
            }
            Effect::StopWrites(stop) => node.writes_stopped = stop,
            // These are executed together, because an assertion that fails ends them all.
            Effect::Job(_) => {}
            Effect::Log(_) | Effect::StateChanged { .. } | Effect::Deliver { .. } | Effect::Reply(_) => {}
        }
    }

    fn arm(&mut self, at: usize, timer: Timer, delay: Delay) {
        let clock = self.clock();
        let node = &mut self.nodes[at];
        let wait = delay.millis(self.settings.node_timeout_ms) + node.random.below(delay.spread_millis());
        node.timers.arm(timer, clock + wait, delay);
        if wait < CRON_MS {
            self.later(wait * MILLI, Event::Timers(at));
        }
    }

    pub(super) fn fire_timers(&mut self, at: usize) {
        let clock = self.clock();
        for timer in self.nodes[at].timers.due(clock) {
            if self.nodes[at].timers.take(timer, clock) {
                self.input(at, Input::Timer(timer));
            }
        }
    }
}
