//! Decides which step a walk takes next.
//!
//! Uniform choices would spend all faults in the first steps, and would never let one link be slow for
//! long. So each walk draws its own budgets and rates, and a schedule that ranks the lanes.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, Hash};

use crate::check::explore::{Mix, StepKind};
use crate::check::random::Random;
use crate::check::world::sample::schedule::{Lane, Rank};
use crate::check::world::{Doing, Move, World, WorldState};
use crate::types::id::mix64;

/// Returns a hash that is equal in all runs of the program.
pub(super) fn digest(value: impl Hash) -> u64 {
    mix64(BuildHasherDefault::<Mix>::default().hash_one(value))
}

/// The kinds of steps that need not happen.
#[derive(Clone, Copy)]
enum Optional {
    Fault,
    Request,
    Other,
}

impl Optional {
    fn of(what: Move, kind: StepKind) -> Option<Self> {
        match (kind, what) {
            (StepKind::Fair, _) => None,
            (StepKind::Fault, _) => Some(Self::Fault),
            (_, Move::Client { .. } | Move::FollowsRedirect { .. } | Move::RedirectedAgain { .. }) => {
                Some(Self::Request)
            }
            _ => Some(Self::Other),
        }
    }
}

/// How many optional steps of one kind a walk takes, and how soon.
#[derive(Clone, Copy, Default)]
struct Budget {
    left: u64,
    /// The mean number of steps between two of them.
    distance: u64,
    is_due: bool,
}

/// The place of a step in the order. The least one is taken.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    Due,
    Fair {
        demotion: usize,
        is_behind_scripts: bool,
        is_slow_heartbeat: bool,
        rank: Rank,
    },
    /// The step is taken only when nothing has to happen.
    NotDue,
}

/// The choices of one walk. The default takes only fair steps, and lets messages arrive first.
#[derive(Default)]
pub(super) struct Order {
    random: Random,
    budgets: [Budget; 3],
    schedule: u32,
    /// The mean number of steps after which the schedule changes. With 0 it stays.
    schedule_lasts: u64,
    /// Whether scripts and their migrations are faster than the bus.
    scripts_lead: bool,
    /// Whether routine heartbeats are slower than all else.
    heartbeats_lag: bool,
    /// The mean distance of the steps that may leave stale messages behind. With 0 there is none.
    stale_distance: u64,
    leaves_stale: bool,
    /// Decides among steps of equal priority.
    lot: u64,
    /// When each lane has last led to nothing new. Such a lane could starve the others.
    demotions: BTreeMap<Lane, usize>,
}

impl Order {
    pub(super) fn drawn(mut random: Random) -> Self {
        let mut draw = |values: &[u64]| values[random.index(values.len())];
        let budgets = [[0, 1, 2, 8], [0, 1, 2, 4], [0, 0, 0, 4]].map(|sizes| Budget {
            left: draw(&sizes),
            distance: draw(&[1, 3, 10, 30]),
            is_due: false,
        });
        Self {
            budgets,
            schedule_lasts: draw(&[0, 1, 8, 30]),
            scripts_lead: draw(&[0, 1]) == 1,
            heartbeats_lag: draw(&[0, 1, 2]) == 1,
            stale_distance: draw(&[0, 1, 3, 10]),
            schedule: random.below(1 << 32) as u32,
            random,
            ..Self::default()
        }
    }

    /// Draws an order that takes only fair steps.
    pub(super) fn fair(random: Random) -> Self {
        Self { budgets: Default::default(), stale_distance: 0, ..Self::drawn(random) }
    }

    /// Makes the random choices of the next step.
    pub(super) fn roll(&mut self) {
        let mut happens = |distance: u64| distance > 0 && self.random.below(distance) == 0;
        for budget in &mut self.budgets {
            budget.is_due = happens(budget.distance);
        }
        self.leaves_stale = happens(self.stale_distance);
        if happens(self.schedule_lasts) {
            self.schedule = self.random.below(1 << 32) as u32;
        }
        self.lot = self.random.below(u64::MAX);
    }

    /// Returns the priority of a step, or `None` if the walk does not take it.
    pub(super) fn priority_of(
        &self,
        world: &World,
        from: &WorldState,
        (what, kind): Doing,
    ) -> Option<Priority> {
        Some(match Optional::of(what, kind).map(|it| self.budgets[it as usize]) {
            Some(Budget { left: 0, .. }) => return None,
            Some(Budget { is_due: true, .. }) => Priority::Due,
            Some(_) => Priority::NotDue,
            None => {
                let lane = world.lane_in_walk(from, what);
                Priority::Fair {
                    demotion: self.demotions.get(&lane).copied().unwrap_or(0),
                    is_behind_scripts: self.scripts_lead && !lane.is_of_script(),
                    is_slow_heartbeat: self.heartbeats_lag && matches!(what, Move::Heartbeat { .. }),
                    rank: lane.place_in(self.schedule),
                }
            }
        })
    }

    /// Orders steps of equal priority. Those with an equal `what` differ in the messages that they leave.
    pub(super) fn lot_of(&self, what: Move, to: &WorldState) -> (u64, u64) {
        let variant =
            if self.leaves_stale { digest((self.lot, &to.messages[..])) } else { to.messages.len() as u64 };
        (digest((self.lot, what)), variant)
    }

    /// Lets the budgets pay for a step that was taken.
    pub(super) fn pay_for(&mut self, what: Move, kind: StepKind) {
        if let Some(optional) = Optional::of(what, kind) {
            self.budgets[optional as usize].left -= 1;
        }
    }

    /// Puts a lane behind all others.
    pub(super) fn demote(&mut self, lane: Lane) {
        let last = self.demotions.values().max().copied().unwrap_or(0);
        self.demotions.insert(lane, last + 1);
    }
}
