//! Explores a world under a few schedules, instead of all orders of its steps (option `schedules`).
//!
//! This is a bound, and no reduction: it leaves races out, and the verdict says so. Each step that the
//! nodes take by themselves has a *lane*, such as the calls from A to B or the timers of C. A schedule ranks
//! the lanes, and only the first lane that has a step moves. So a lane with a bad rank is as slow as it can
//! be. Faults and their ends, commands and the requests of clients are in no lane: they come between any
//! two steps. Every run under a schedule is a run of the whole world, so each counterexample is real. For a
//! loop this needs that no lane starves, so a step that can repeat without end keeps no other lane waiting.
//!
//! Fixed priorities come from Burckhardt and others, "A Randomized Scheduler with Probabilistic Guarantees
//! of Finding Bugs" (ASPLOS 2010). Here faults take the place of its changes of priority.

use crate::check::explore::StepKind;
use crate::check::scenario::Incident;
use crate::check::world::events::gate::GateStep;
use crate::check::world::events::jobs::JobStep;
use crate::check::world::events::replication::FeedStep;
use crate::check::world::events::sink::{Events, Sink};
use crate::check::world::events::streams::DataStep;
use crate::check::world::links::{source, target};
use crate::check::world::shell::position_of;
use crate::check::world::state::Rest;
use crate::check::world::{Doing, Move, World};
use crate::migration::JobInput;
use crate::types::id::mix64;

/// What moves in a lane, in the order of the first schedule.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    Message,
    Job,
    Stream,
    Call,
    Outcome,
    Heartbeat,
    Disk,
    Suspicion,
    Timer,
    Loss,
    Doubt,
    End,
    Snapshot,
    /// Only a walk gives the steps of scripts a lane.
    Script,
}

/// The steps of one class that one node takes because of another, or by itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lane {
    pub(crate) class: Class,
    node: u8,
    peer: u8,
}

/// The place of a lane in a schedule. The least one moves.
pub(crate) type Rank = (u64, u64, Lane);

/// The rank behind all others.
pub(crate) const LAST: Rank = (u64::MAX, u64::MAX, Lane::new(Class::Heartbeat, 0, 0));

impl Lane {
    const fn new(class: Class, node: u8, peer: u8) -> Self {
        Self { class, node, peer }
    }

    fn of_link(class: Class, link: u8) -> Self {
        Self::new(class, target(link) as u8, source(link) as u8)
    }

    /// Returns its place in a schedule, or `None` if the schedule does without it.
    pub(crate) fn rank(self, schedule: u8) -> Option<Rank> {
        if self.class == Class::End && schedule.is_multiple_of(2) {
            return Some(LAST);
        }
        let rank @ (_, own, _) = self.place_in(schedule.into());
        (!self.is_optional() || own & 1 == 1).then_some(rank)
    }

    /// Returns its place among all lanes. Schedule 0 keeps the order of the classes. The others shuffle
    /// the lanes: by their receivers, by their senders, by their classes, or one by one.
    pub(crate) fn place_in(self, schedule: u32) -> Rank {
        if schedule == 0 {
            return (0, 0, self);
        }
        let shuffled = |[a, b, c]: [u8; 3]| {
            mix64(u64::from(u32::from_le_bytes([a, b, c, 0])) | u64::from(schedule) << 24)
        };
        let own = shuffled([self.class as u8, self.node, self.peer]);
        let group = match schedule % 4 {
            1 => 0,
            2 => shuffled([u8::MAX, self.node, 0]),
            3 => shuffled([u8::MAX, self.peer, 0]),
            _ => shuffled([self.class as u8, u8::MAX, 0]),
        };
        (group, own, self)
    }

    /// Whether it has the steps of a script, or of a job that a script has begun.
    pub(crate) fn is_of_script(self) -> bool {
        matches!(self.class, Class::Script | Class::Job)
    }

    /// Whether its steps need not happen at all.
    fn is_optional(self) -> bool {
        matches!(self.class, Class::Outcome | Class::Loss | Class::Doubt | Class::Snapshot)
    }
}

impl Events<'_> {
    /// Returns whether a step need not be computed, because a schedule or a walk prefers one that was found.
    #[inline]
    pub(crate) fn is_outranked(&self, (what, kind): Doing) -> bool {
        let Sink::State(state) = &self.sink else { return false };
        if self.is_unwanted((what, kind)) {
            return true;
        }
        state.first.get().filter(|(.., lane)| !lane.is_optional()).is_some_and(|first| {
            let lane = self.world.lane_of(self.from, what, kind);
            lane.is_some_and(|lane| lane.rank(self.from.schedule).is_none_or(|rank| rank > first))
        })
    }
}

impl World {
    /// Returns the lane of a fair step in a random walk, which has to order all such steps.
    pub(crate) fn lane_in_walk(&self, s: &Rest, what: Move) -> Lane {
        self.lane_of(s, what, StepKind::Fair).unwrap_or(match what {
            Move::Restart { node } | Move::Fault(Incident { node, .. }) => Lane::new(Class::End, node, node),
            Move::Command { operator } | Move::Process { operator, .. } | Move::Migrate { operator, .. } => {
                Lane::new(Class::Script, operator, operator)
            }
            _ => Lane::new(Class::Script, 0, 0),
        })
    }

    /// Returns the lane of a step, or `None` if it may come at any moment.
    pub(crate) fn lane_of(&self, s: &Rest, what: Move, kind: StepKind) -> Option<Lane> {
        match (kind, what) {
            (StepKind::Neither, Move::Lose { link, .. }) => Some(Lane::of_link(Class::Loss, link)),
            (StepKind::Neither, Move::Job(step @ JobStep::Gets(_))) => {
                self.lane_of_job(s, step).map(|lane| Lane { class: Class::Outcome, ..lane })
            }
            (StepKind::Neither, Move::Job(step @ JobStep::IsLost(_))) => {
                self.lane_of_job(s, step).map(|lane| Lane { class: Class::Loss, ..lane })
            }
            // A job has its own snapshots. Further ones at any moment would leave no room for faults.
            (StepKind::Neither, Move::Data { node, step: DataStep::Saves }) if self.shape.jobs => {
                Some(Lane::new(Class::Snapshot, node, node))
            }
            (StepKind::Neither, Move::Pfail { node, peer }) => Some(Lane::new(Class::Doubt, node, peer)),
            (StepKind::Fair, Move::Restart { node } | Move::Fault(Incident { node, .. })) => {
                self.scenario.options.scheduled_ends.then_some(Lane::new(Class::End, node, node))
            }
            // An operator causes this input, at any moment.
            (StepKind::Fair, _)
                if self.shape.views
                    && self.view_input_of(what).is_some_and(|it| it.withdrawal().is_some()) =>
            {
                None
            }
            (StepKind::Fair, Move::Job(step)) => self.lane_of_job(s, step),
            (StepKind::Fair, Move::Heartbeat { from, to, .. }) => Some(Lane::new(Class::Heartbeat, to, from)),
            (StepKind::Fair, Move::Parked { link, .. } | Move::Message { link, .. }) => {
                Some(Lane::of_link(Class::Message, link))
            }
            (StepKind::Fair, Move::Fail { node, subject: peer, .. } | Move::Pfail { node, peer }) => {
                Some(Lane::new(Class::Suspicion, node, peer))
            }
            (StepKind::Fair, Move::Timer { node, .. } | Move::BeforeSleep { node }) => {
                Some(Lane::new(Class::Timer, node, node))
            }
            (StepKind::Fair, Move::WriteBack { node }) => Some(Lane::new(Class::Disk, node, node)),
            (
                StepKind::Fair,
                Move::Data { node, step: DataStep::Saves | DataStep::Writes | DataStep::Syncs },
            ) if self.shape.jobs || self.shape.views => Some(Lane::new(Class::Disk, node, node)),
            (StepKind::Fair, Move::Gate { node, step: GateStep::Hears(peer) }) => {
                Some(Lane::new(Class::Stream, node, peer))
            }
            (StepKind::Fair, Move::Gate { node, .. }) => Some(Lane::new(Class::Stream, node, node)),
            (StepKind::Fair, Move::Resync { node } | Move::HasAllData { node } | Move::Data { node, .. }) => {
                Some(Lane::new(Class::Stream, node, node))
            }
            _ => None,
        }
    }

    fn lane_of_job(&self, s: &Rest, step: JobStep) -> Option<Lane> {
        match step {
            JobStep::Delivers { connection, end, .. } | JobStep::HearsClose { connection, end } => {
                let ends = &self.traffic(s).connections[usize::from(connection)].ends;
                Some(Lane::new(
                    Class::Job,
                    ends[usize::from(end)].node as u8,
                    ends[usize::from(1 - end)].node as u8,
                ))
            }
            JobStep::PauseEnds { node, .. } | JobStep::Retries { node, .. } => {
                Some(Lane::new(Class::Timer, node, node))
            }
            JobStep::Feed { replica, step: FeedStep::Repeats | FeedStep::Syncs(_) } => {
                Some(Lane::new(Class::Stream, replica, replica))
            }
            JobStep::Gets(given) | JobStep::IsLost(given) => {
                Some(match self.contents.job_inputs.get(given.input()).input().and_then(JobInput::caller) {
                    Some(from) => Lane::new(Class::Call, given.node, position_of(&from)?),
                    None => Lane::new(Class::Timer, given.node, given.node),
                })
            }
            JobStep::Feed { step: FeedStep::Breaks, .. }
            | JobStep::Breaks { .. }
            | JobStep::IsHeldUp(_)
            | JobStep::ArrivesLate(_) => None,
        }
    }
}
