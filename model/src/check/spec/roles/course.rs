//! All that the rest of the cluster can do during a job, and what the bus can say about it.
//!
//! A course has both outcomes of the job, and a bounded number of disturbances. Each moment of it has one true
//! [`Layout`]. Whatever a node can say in one of these moments may arrive later, in any order and any number of times.

use super::cluster::{Cluster, EPOCH, EPOCH_STEP, MASTERS, NAMES, S, SLOT, T, W};
use crate::compact::sort_by_key;

const MOVING: usize = SLOT.index();

/// How far the job has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Hash)]
pub(super) enum Phase {
    #[default]
    Copying,
    Proposed,
    Stayed,
    Moved,
    Taken,
}

/// A disturbance that changes the layout.
#[derive(Clone, Copy)]
enum Event {
    Promotion(usize),
    NewEpoch(usize),
    /// A slot goes to this master, by any protocol.
    Move(usize, usize),
}

/// A disturbance that the explored node takes part in. Its inputs may come in each phase.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Local {
    LostData,
    OtherJob,
    Ballots,
    Election,
    ManualFailover,
    Vote,
    Failure(usize),
    /// It marks this peer PFAIL.
    Suspicion(usize),
    /// Heartbeats of the nodes of this master's shard while they are replicas.
    Replicas(usize),
    /// The slots of its master, in the stream.
    Reports,
    /// Inputs that should be refused, or change nothing.
    Strays,
    Takeover,
    BumpEpoch,
}

/// What has happened when an input exists, beyond what its content says.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Moment {
    pub(super) phase: Phase,
    /// The explored node has been promoted.
    pub(super) after_promotion: bool,
    /// The explored node has acted on the outcome.
    pub(super) after_closing: bool,
    /// The slot has left the nodes that have got or kept it.
    pub(super) is_superseded: bool,
}

/// How a claim arrives.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Way {
    Heartbeat,
    Update,
    Report,
}

/// The role of a node, with the epoch and the slots of its shard.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Claim {
    pub(super) way: Way,
    pub(super) node: usize,
    pub(super) master: usize,
    pub(super) epoch: u64,
    pub(super) slots: Vec<u16>,
}

#[derive(Clone, Default)]
pub(super) struct Course {
    pub(super) locals: Vec<Local>,
    /// Each claim with the first moment at which it is true.
    pub(super) claims: Vec<(Claim, Moment)>,
    /// The disturbances in words.
    pub(super) words: Vec<String>,
}

#[derive(Clone, Copy)]
struct Layout<'a> {
    cluster: &'a Cluster,
    moment: Moment,
    masters: [usize; 7],
    epochs: [u64; 7],
    owners: [usize; 4],
    /// For each master, the node that has got a slot of it last.
    heirs: [Option<usize>; 7],
}

/// Returns all courses with at most `depth` disturbances, the simplest first.
pub(super) fn courses(cluster: &Cluster, depth: usize) -> Vec<Course> {
    let (epochs, owners) = (MASTERS.map(Cluster::first_epoch), cluster.owners());
    let first =
        Layout { cluster, moment: Moment::default(), masters: MASTERS, epochs, owners, heirs: [None; 7] };
    // A witness learns of a job only by a ballot.
    let given = Vec::from_iter((cluster.me == W).then_some(Local::Ballots));
    let mut starts = vec![Course {
        words: given.iter().map(|it| it.words()).collect(),
        locals: given,
        ..Course::default()
    }];
    for local in locals(cluster) {
        for mut course in starts.clone().into_iter().filter(|it| it.words.len() < depth) {
            course.locals.push(local);
            course.words.push(local.words());
            starts.push(course);
        }
    }
    if cluster.shape.has_suspect && depth > 0 {
        starts.retain(|course| course.locals.iter().any(|it| matches!(it, Local::Suspicion(_))));
    }
    let mut all: Vec<Course> = starts.into_iter().flat_map(|course| first.go_on(course, depth)).collect();
    sort_by_key(&mut all, |course| course.words.len());
    all
}

fn locals(cluster: &Cluster) -> Vec<Local> {
    use Local::{
        Ballots, Election, Failure, LostData, ManualFailover, OtherJob, Replicas, Reports, Strays, Vote,
    };
    if cluster.me == W {
        return vec![Strays, Vote];
    }
    let mut all = vec![LostData, Election, ManualFailover, Vote, Reports, Strays];
    if cluster.nodes().count() <= 5 {
        all.extend([Ballots, Replicas(S), Replicas(T)]);
    }
    all.extend((cluster.me == MASTERS[cluster.me]).then_some(OtherJob));
    all.extend(cluster.others().map(Failure));
    all.extend(cluster.others().filter(|_| cluster.shape.has_suspect).map(Local::Suspicion));
    all
}

impl Layout<'_> {
    /// Returns all ways in which a course goes on from this moment.
    fn go_on(mut self, mut course: Course, depth: usize) -> Vec<Course> {
        self.speak(&mut course);
        self.dissolve_empty_shards();
        self.speak(&mut course);
        let mut all = match self.moment.phase {
            Phase::Copying => self.enter(Phase::Proposed).go_on(course.clone(), depth),
            // A run has one outcome, so only one of the two needs further disturbances.
            Phase::Proposed => [[Phase::Stayed, Phase::Moved], [Phase::Moved, Phase::Stayed]]
                .into_iter()
                .enumerate()
                .flat_map(|(repeated, [calm, disturbed])| {
                    let course = self.enter(calm).go_on(course.clone(), 0).remove(0);
                    self.enter(disturbed).go_on(course, depth).into_iter().skip(repeated)
                })
                .collect(),
            Phase::Moved => self.enter(Phase::Taken).go_on(course.clone(), depth),
            Phase::Stayed | Phase::Taken => vec![course.clone()],
        };
        for event in self.events().filter(|event| course.words.len() < depth && self.allows(*event)) {
            let mut course = course.clone();
            course.words.push(event.words(self.moment.phase));
            course.locals.extend(match event {
                Event::Promotion(node) if node == self.cluster.me => Some(Local::Takeover),
                Event::NewEpoch(node) if node == self.cluster.me => Some(Local::BumpEpoch),
                _ => None,
            });
            all.extend(self.after(event).go_on(course, depth));
        }
        all
    }

    fn events(&self) -> impl Iterator<Item = Event> {
        self.cluster.nodes().flat_map(|node| {
            let moves = (0..3).map(move |slot| Event::Move(slot, node));
            [Event::Promotion(node), Event::NewEpoch(node)].into_iter().chain(moves)
        })
    }

    /// The conditions about phases are those that the search checks of each role.
    fn allows(&self, event: Event) -> bool {
        let phase = self.moment.phase;
        let may_rise = |node: usize| {
            let keeps_epoch = MASTERS[node] == S && matches!(phase, Phase::Proposed | Phase::Moved);
            self.masters[node] == node && !keeps_epoch
        };
        match event {
            // A replica that is promoted without a record never confirms, so the slot stays.
            Event::Promotion(node) => {
                let master = self.masters[node];
                // A source without slots joins the target's shard, and can be elected there.
                let has_joined = phase == Phase::Taken && MASTERS[master] == T && node != self.cluster.me;
                let has_data = MASTERS[node] == MASTERS[master] || has_joined;
                phase > Phase::Proposed && master != node && self.owners.contains(&master) && has_data
            }
            Event::NewEpoch(node) => node != W && may_rise(node),
            // An import of the explored node is its other job.
            Event::Move(slot, node) => {
                may_rise(node)
                    && ![self.owners[slot], self.cluster.me].contains(&node)
                    && (slot != MOVING || self.has_acted())
            }
        }
    }

    fn has_acted(&self) -> bool {
        matches!(self.moment.phase, Phase::Stayed | Phase::Taken)
    }

    fn enter(mut self, phase: Phase) -> Self {
        let target = self.masters[T];
        self.moment.phase = phase;
        if phase == Phase::Moved {
            self.give(MOVING, target);
        } else if phase == Phase::Taken {
            self.epochs[target] = self.epochs[target].max(EPOCH);
            self.moment.after_closing |= target == self.cluster.me;
        }
        self
    }

    fn after(mut self, event: Event) -> Self {
        let (Event::Promotion(node) | Event::NewEpoch(node) | Event::Move(_, node)) = event;
        let me = self.cluster.me;
        // The first new epoch after the proposal collides with that of the move.
        let least = match self.moment.phase {
            Phase::Copying => 0,
            Phase::Proposed => EPOCH - EPOCH_STEP,
            _ => EPOCH,
        };
        self.epochs[node] = (self.epochs.into_iter().fold(least, u64::max) / EPOCH_STEP + 1) * EPOCH_STEP;
        match event {
            Event::Promotion(_) => {
                let old = self.masters[node];
                self.moment.after_promotion |= node == me;
                self.moment.is_superseded |= MASTERS[node] != MASTERS[old] && self.owners[MOVING] == old;
                self.replace(old, node);
            }
            Event::Move(MOVING, _) => {
                // A later job needs all nodes of its shards. Only after `stay` may a former master be away.
                let is_away =
                    self.moment.phase == Phase::Stayed && MASTERS[me] == me && self.masters[me] != me;
                self.moment.after_closing |=
                    [self.owners[MOVING], node].contains(&self.masters[me]) && !is_away;
                self.moment.is_superseded = true;
                self.give(MOVING, node);
            }
            Event::Move(slot, _) => self.give(slot, node),
            Event::NewEpoch(_) => {}
        }
        self
    }

    fn give(&mut self, slot: usize, to: usize) {
        self.heirs[self.owners[slot]] = Some(to);
        self.owners[slot] = to;
    }

    fn replace(&mut self, old: usize, new: usize) {
        self.masters.iter_mut().chain(&mut self.owners).filter(|it| **it == old).for_each(|it| *it = new);
    }

    /// Lets the nodes of a shard follow the master that has got its last slot. While records are open, only
    /// the source may follow the target.
    fn dissolve_empty_shards(&mut self) {
        for node in self.cluster.nodes().filter(|_| self.cluster.config.allow_replica_migration) {
            let Some(heir) = self.heirs[node].map(|heir| self.masters[heir]) else { continue };
            let may = self.has_acted() || self.moment.phase == Phase::Moved && heir == self.masters[T];
            if may && self.masters[node] == node && !self.owners.contains(&node) {
                self.replace(node, heir);
            }
        }
    }

    /// Adds all that can be said about the other nodes now.
    fn speak(&self, course: &mut Course) {
        let phase = self.moment.phase;
        for node in self.cluster.others() {
            let master = self.masters[node];
            let is_heard = master == node || course.locals.contains(&Local::Replicas(MASTERS[node]));
            let ways = [
                (Way::Heartbeat, is_heard),
                (Way::Update, master == node),
                (
                    Way::Report,
                    node == self.masters[self.cluster.me] && course.locals.contains(&Local::Reports),
                ),
            ];
            for (way, _) in ways.into_iter().filter(|(_, exists)| *exists) {
                // Nodes that know the outcome have the slot at the target before it claims it.
                let is_untaken = phase == Phase::Moved && way != Way::Update && master == node;
                let slots = (0..4).filter(|it| self.owners[*it] == master && !(*it == MOVING && is_untaken));
                let slots = slots.map(|slot| slot as u16).collect();
                let claim = Claim { way, node, master, epoch: self.epochs[master], slots };
                let is_earlier =
                    |it: Phase| it <= Phase::Proposed || (it == Phase::Stayed) == (phase == Phase::Stayed);
                if !course.claims.iter().any(|(known, since)| *known == claim && is_earlier(since.phase)) {
                    course.claims.push((claim, self.moment));
                }
            }
        }
    }
}

impl Event {
    fn words(self, phase: Phase) -> String {
        let what = match self {
            Self::Promotion(node) => format!("{} is promoted", NAMES[node]),
            Self::NewEpoch(node) => format!("{} takes a new epoch", NAMES[node]),
            Self::Move(MOVING, node) => format!("the slots of the job go to {}", NAMES[node]),
            Self::Move(slot, node) => format!("slot {slot} goes to {}", NAMES[node]),
        };
        let when = match phase {
            Phase::Copying => "during the copy",
            Phase::Proposed => "during the decision",
            Phase::Stayed => "when the job is undone",
            Phase::Moved => "when the move is decided",
            Phase::Taken => "after the move",
        };
        format!("{what} {when}")
    }
}

impl Local {
    fn words(self) -> String {
        let words = match self {
            Self::LostData => "a start without data",
            Self::OtherJob => "another job",
            Self::Ballots => "the calls of ballots",
            Self::Election => "its election",
            Self::ManualFailover | Self::Takeover => "a manual failover",
            Self::Vote => "a request for its vote",
            Self::Failure(node) => return format!("a failure of {}", NAMES[node]),
            Self::Suspicion(node) => return format!("a suspicion of {}", NAMES[node]),
            Self::Replicas(master) => {
                return format!("heartbeats of replicas in the shard of {}", NAMES[master]);
            }
            Self::Reports => "reports of its master",
            Self::Strays | Self::BumpEpoch => "stray commands and messages",
        };
        words.into()
    }
}
