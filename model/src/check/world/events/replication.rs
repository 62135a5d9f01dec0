//! The steps of a replica: it connects, continues the stream or takes a full copy, repeats entries, and
//! loses its connection. It takes each step at any moment, so it may be behind or stall without a fault.

use super::jobs::JobStep;
use super::streams::DataStep;
use crate::check::environment::methods::*;
use crate::check::environment::replication::Detail;
use crate::check::environment::replication::sync::Psync;
use crate::check::explore::StepKind;
use crate::check::scenario::{FaultKind, former_place_of};
use crate::check::world::events::sink::Events;
use crate::check::world::shell::In;
use crate::check::world::shell::jobs::ForJobs;
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::data::Entry;
use crate::check::world::store::edit::Next;
use crate::check::world::{Doing, Move, World};
use crate::migration::JobInput;
use crate::protocol::manual_failover::ManualFailover;
use crate::views;

/// A step of a replica in a world with jobs and without `[streams]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum FeedStep {
    /// The replica executes the next entry.
    Repeats,
    /// It connects to this master, and takes a full copy.
    Syncs(u8),
    /// Its connection breaks.
    Breaks,
}

impl FeedStep {
    fn at(self, replica: usize) -> Move {
        Move::Job(JobStep::Feed { replica: replica as u8, step: self })
    }
}

impl World {
    /// Finds the next step of a running node as a replica.
    pub(crate) fn replica_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let dump = self.shape.streams.then(|| self.data(s, node).dump.as_ref()).flatten();
        let fair = |step: DataStep| (step.at(node), StepKind::Fair);
        match (dump, &self.feeds(s)[node]) {
            (Some(dump), _) if dump.is_loading => {
                let mut next = s.next();
                self.load_dump(&mut next, node);
                self.acknowledge(&mut next, node);
                self.end_data_step(next, node, fair(DataStep::LoadsDump), steps);
            }
            (_, None) => self.connects(s, node, steps),
            (None, Some(feed)) if feed.unread.is_empty() && !self.shape.streams => {
                self.reads_slots(s.next(), node, steps);
                self.catches_up(s, node, steps);
            }
            // What a node has sent still arrives while it is paused, or waits for a MIGRATE.
            (_, Some(feed)) if !self.open_both(s, node, feed.source) => {}
            (Some(_), Some(_)) if !self.core(s, node).may_load_dump(self.config(s, node)) => {}
            (Some(_), Some(_)) => {
                let mut next = s.next();
                self.drop_data(&mut next, node);
                self.end_data_step(next, node, fair(DataStep::DropsData), steps);
            }
            (None, Some(_)) => {
                let what =
                    if self.shape.streams { DataStep::Repeats.at(node) } else { FeedStep::Repeats.at(node) };
                let mut next = s.next();
                if !steps.is_outranked((what, StepKind::Fair)) && self.repeat_and_confirm(&mut next, node) {
                    self.end_data_step(next, node, (what, StepKind::Fair), steps);
                }
            }
        }
    }

    fn connects(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let Some(master) = self.contents.outline(s.nodes[node].state).replica_of.map(usize::from) else {
            return;
        };
        let is_told = !self.shape.streams || self.data(s, node).master == Some(master);
        let (source, mut next) = (self.source_of_data(s, node).filter(|_| is_told), s.next());
        let answer = source.and_then(|source| self.connect(&mut next, node, source.into()));
        let what = match (self.detail(s), source.zip(answer)) {
            (Detail::Copies, _) => {
                self.reads_slots(next, node, steps);
                return self.catches_up(s, node, steps);
            }
            (Detail::Queues, None) if s.nodes[master].life.has_ended() => {
                return self.catches_up(s, node, steps);
            }
            (_, None) => return,
            (Detail::Queues, Some((source, _))) => {
                if self.contents.configs[node].rules.setslot_is_replicated {
                    let open_slots = In::FullSync(self.contents.own_slots_of(s.nodes[master].state));
                    let outcome = self.contents.step(next.actor(node), open_slots);
                    self.land(&mut next, node, outcome);
                }
                FeedStep::Syncs(source).at(node)
            }
            (_, Some((source, Psync::Continues))) => DataStep::Continues(source).at(node),
            (_, Some((source, Psync::Full))) => DataStep::BeginsDump(source).at(node),
        };
        self.acknowledge(&mut next, node);
        self.end_data_step(next, node, (what, StepKind::Fair), steps);
    }

    /// Adds the step in which a replica that has all data of its source hears of its slots. Without
    /// offsets, no stream has these reports.
    fn reads_slots(&self, mut next: Next, node: usize, steps: &mut Events<'_>) {
        let (s, at) = (steps.from, node as u8);
        let Some(source) = self.source_of_data(s, node) else { return };
        if self.contents.outline(s.nodes[node].state).replica_of != Some(source) {
            return steps.add(Move::WrongResync { node: at, there: source }, StepKind::Fair, &mut next);
        }
        self.skip_sent_setslots(&mut next, node, source.into());
        let doing = (Move::Resync { node: at }, StepKind::Fair);
        match self.full_sync(s, node).or_else(|| self.told_of_slots(s, source)) {
            Some(told) => self.take_step(next, node, told, doing, steps),
            None => steps.add(doing.0, doing.1, &mut next),
        }
    }

    /// Returns the running node from which a replica accepts data now.
    pub(crate) fn source_of_data(&self, s: &Rest, node: usize) -> Option<u8> {
        let outline = self.contents.outline(s.nodes[node].state);
        let master = outline.replica_of.filter(|master| outline.without_address >> master & 1 == 0)?;
        let is_reached = |peer: usize| s.runs(peer) && !self.is_split(s, node, peer);
        let Some(there) = outline.dialled_place(master).filter(|&there| there != master) else {
            return is_reached(master.into()).then_some(master);
        };
        let takes_any =
            self.core(s, node).required_name_of_master(&self.contents.configs[node].rules).is_none();
        let other = usize::from(there);
        (takes_any && other != node && other < self.shape.nodes && is_reached(other)).then_some(there)
    }

    /// Finds the step in which a replica that waits for all data of its master has them.
    fn catches_up(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let facts = self.contents.facts(s.nodes[node].state);
        let waits = matches!(facts.manual, ManualFailover::CatchingUp(_))
            || facts.state.is_outdated() && facts.replica_of.is_some_and(|m| s.runs(usize::from(m)));
        let has_left = |master: u8| facts.dialled_place(master) == Some(former_place_of(master.into()) as u8);
        if waits
            && facts.replica_of.is_some_and(|master| !has_left(master) && self.has_all_data(s, node, master))
        {
            let doing = (Move::HasAllData { node: node as u8 }, StepKind::Fair);
            self.take_step(s.next(), node, In::HasAllData, doing, steps);
        }
    }

    /// Returns whether a replica has the keys of a master, and what its stream says of slots.
    pub(super) fn has_all_data(&self, s: &Rest, node: usize, master: u8) -> bool {
        let state = s.nodes[node].state;
        self.told_of_slots(s, master)
            .is_none_or(|told| !self.contents.step(s.actor(node), told).changes(state))
            && !self.contents.facts(state).shell.awaits_full_sync
            && !self.lacks_setslot(s, node)
            && s.keys.iter().all(|k| k.memory[node] == k.memory[usize::from(master)])
    }

    /// Returns what a master tells its replicas of its slots, if its rules say so. If an operator is
    /// about to give it slots or to open some, these are included. A real master that has stopped all writes does
    /// not report a slot that it loses then. Here its replica hears of the loss.
    pub(crate) fn told_of_slots(&self, s: &Rest, master: u8) -> Option<In> {
        let master = usize::from(master);
        if !self.contents.configs[master].rules.replicas_know_open_slots {
            return None;
        }
        let mut before_commands = (0..self.shape.operators).filter_map(|who| self.told_before(s, who));
        let before = before_commands.find(|(at, ..)| *at == master).map(|(.., told)| told);
        Some(before.unwrap_or_else(|| In::MasterSlots(self.contents.own_slots_of(s.nodes[master].state))))
    }

    /// Returns the entries that a replica has not repeated yet, if its synchronisation is over.
    pub(crate) fn entries_ahead<'a>(&'a self, s: &'a Rest, node: usize) -> Option<&'a [Entry]> {
        self.online(s, node).map(|feed| &feed.unread[..])
    }

    /// Returns whether a replica is connected, and no cut holds its stream up.
    pub(crate) fn stream_flows(&self, s: &Rest, node: usize) -> bool {
        self.online(s, node).is_some_and(|feed| self.open_both(s, node, feed.source))
    }

    /// Finds the steps in which the connection of a replica ends or a backlog overflows.
    pub(crate) fn stream_faults(&self, s: &Rest, steps: &mut Events<'_>) {
        for node in 0..self.shape.nodes {
            self.overflows(s, node, steps);
            let Some(source) = self.source(s, node) else { continue };
            let is_paused = [node, source].iter().any(|&end| s.nodes[end].life == Life::Paused);
            let is_silent = is_paused || !self.open_both(s, node, source);
            let late = (self.shape.streams && is_silent && !self.scenario.options.pauses_below_timeout)
                .then(|| (s.next(), (DataStep::TimesOut.at(node), StepKind::Neither)));
            let lost = match self.shape.streams {
                true => (Move::Fault(FaultKind::StreamLoss.on(node, source)), StepKind::Fault),
                false => (FeedStep::Breaks.at(node), StepKind::Fault),
            };
            let paid = self.spend_on_link(s, FaultKind::StreamLoss, node, source).map(|next| (next, lost));
            for (mut next, doing) in paid.chain(late) {
                self.link_down(&mut next, node);
                self.end_data_step(next, node, doing, steps);
            }
        }
    }

    /// Drops the entries of a backlog that no connected replica needs. This is a step only if another
    /// replica cannot continue afterwards.
    fn overflows(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        for mut next in self.spend_on_node(s, FaultKind::BacklogOverflow, node).filter(|_| s.runs(node)) {
            let feeds = self.feeds(s).iter().flatten().filter(|feed| feed.source == node);
            let needed = feeds.map(|feed| feed.unread.len()).max().unwrap_or(0);
            self.change_data(&mut next, node, |data| data.shorten_backlog(needed));
            let all = (0..self.shape.nodes).map(|other| self.data(s, other));
            let mut replicas =
                all.filter(|it| it.master == Some(node) && it.may_continue(self.data(s, node)));
            if replicas.any(|it| !it.may_continue(self.data(&next, node))) {
                steps.add(Move::Fault(FaultKind::BacklogOverflow.at(node)), StepKind::Fault, &mut next);
            }
        }
    }

    /// Returns the input that the core of a node handles in a step of its data. Properties of steps judge it.
    pub(crate) fn input_of_data_step(&self, s: &Rest, node: usize, what: Move) -> Option<In> {
        let input = match what {
            Move::Data { step: DataStep::TellsCore, .. } => return self.news_for_core(s, node),
            Move::Data { step: DataStep::Repeats, .. }
            | Move::Job(JobStep::Feed { step: FeedStep::Repeats, .. }) => {
                match self.entries_ahead(s, node)?.first()? {
                    Entry::Report(report) => return Some(In::MasterSlots(*report)),
                    Entry::Notice(notice) => JobInput::FromMaster(notice.clone()),
                    Entry::Change(_) | Entry::Trim(_) | Entry::Mark(_) => return None,
                }
            }
            Move::Job(JobStep::Feed { step: FeedStep::Syncs(source), .. }) => {
                JobInput::Loaded(self.core(s, source.into()).job_notices())
            }
            Move::Data { step: DataStep::DropsData, .. }
                if self.shape.views && self.keeper(s, node).gate.has_name() =>
            {
                JobInput::View(views::Input::DumpArrives)
            }
            Move::Data { step: DataStep::LoadsDump, .. } if self.shape.jobs || self.shape.views => {
                JobInput::Loaded(self.data(s, node).dump.as_ref()?.notices.clone())
            }
            _ => return None,
        };
        Some(In::Job(self.contents.job_inputs.id(ForJobs::Input(input))))
    }

    /// Ends a step that has changed the data of a node, and with it perhaps its header.
    fn end_data_step(&self, mut next: Next, node: usize, doing: Doing, steps: &mut Events<'_>) {
        if self.shape.streams && self.online(&next, node).is_some() {
            self.tried.property_tested("S17");
        }
        if let Some(input) = self.input_of_data_step(steps.from, node, doing.0) {
            let outcome = self.contents.step(next.actor(node), input);
            return self.apply(next, node, outcome, doing, steps);
        }
        self.tell_core(&mut next, node);
        self.finish_step(next, &[node], &[], doing, steps);
    }
}
