//! The operator of a round: it starts and cancels hand-overs with the commands of a node.

use std::fmt;
use std::io;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use slotproof_model::{SLOTS, Slot, key_slot};

use crate::admin::manager::ranges;
use crate::admin::resp::Connection;
use crate::lab::cluster::{Cluster, Seen};
use crate::lab::random::Random;
use crate::lab::torture::with_role;

/// Slots move in aligned blocks of this size, so that the ranges of the owners stay few.
const BLOCK: u16 = 256;
/// How long the operator waits for a reply, and between two attempts to start a job.
const REPLY_LIMIT: Duration = Duration::from_millis(500);
const RETRY: Duration = Duration::from_millis(20);

/// The hand-overs of a round. A, B and C are the three masters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Shape {
    /// From A to B.
    Single,
    /// From A to B. The operator cancels it when the fault begins.
    Cancelled,
    /// From A to B, and the same slots on to C as soon as B accepts the command.
    Chain,
    /// From A to B and from B to A, at the same time.
    Cross,
    /// From A to B, from B to C and from C to A, at the same time.
    Ring,
}

/// A master at the beginning of a round.
#[derive(Clone, Debug)]
struct Master {
    at: usize,
    address: String,
    id: String,
    /// A block of its slots, and a slot of it that does not move.
    block: RangeInclusive<u16>,
    anchor: u16,
}

/// The hand-overs of one round.
#[derive(Debug)]
pub(super) struct Moves {
    pub(super) shape: Shape,
    /// The source, the target and the slots of each job.
    jobs: Vec<(Master, Master, RangeInclusive<u16>)>,
    /// How many of them their sources have accepted.
    accepted: AtomicUsize,
}

impl Moves {
    /// Chooses a shape and its slots. A is the master with the most slots, so no master runs out of them.
    pub(super) fn draw(cluster: &Cluster, random: &mut Random) -> io::Result<Self> {
        let mut masters = Vec::new();
        for at in with_role(cluster, true)? {
            let node = &cluster.nodes[at];
            let id = node.id()?;
            let mut blocks = blocks_of(&node.view()?, &id);
            let count = blocks.len();
            if count >= 2 {
                let first = blocks.swap_remove(random.below(count as u64) as usize);
                let (block, anchor) = (first..=first + BLOCK - 1, blocks[0]);
                masters.push((count, Master { at, address: node.address(), id, block, anchor }));
            }
        }
        masters.sort_by_key(|(count, _)| std::cmp::Reverse(*count));
        let [(_, a), (_, b), (_, c)] = masters.as_slice() else {
            return Err(io::Error::other("there are not three masters with two blocks of slots"));
        };
        let (b, c) = if random.below(2) == 0 { (b, c) } else { (c, b) };
        let job = |from: &Master, to: &Master, of: &Master| (from.clone(), to.clone(), of.block.clone());
        let (shape, further) = match random.below(6) {
            0 | 1 => (Shape::Single, vec![]),
            2 => (Shape::Cancelled, vec![]),
            3 => (Shape::Chain, vec![job(b, c, a)]),
            4 => (Shape::Cross, vec![job(b, a, b)]),
            _ => (Shape::Ring, vec![job(b, c, b), job(c, a, c)]),
        };
        Ok(Self { shape, jobs: [vec![job(a, b, a)], further].concat(), accepted: AtomicUsize::new(0) })
    }

    pub(super) fn jobs(&self) -> u64 {
        self.jobs.len() as u64
    }

    /// Whether this slot is to move.
    pub(super) fn has(&self, slot: Slot) -> bool {
        self.jobs.iter().any(|(_, _, slots)| slots.contains(&u16::from(slot)))
    }

    /// Returns a key with this prefix in the slots of the first job.
    pub(super) fn key(&self, prefix: &str) -> String {
        let mut names = (0..u32::MAX).map(|n| format!("{prefix}:{n}"));
        names.find(|name| self.jobs[0].2.contains(&u16::from(key_slot(name.as_bytes())))).unwrap_or_default()
    }

    /// Returns the positions of the source and of the target of the first job.
    pub(super) fn masters(&self) -> [usize; 2] {
        [self.jobs[0].0.at, self.jobs[0].1.at]
    }

    /// Starts the jobs. A command that is refused is repeated until the fault is over.
    pub(super) fn start(&self, is_over: &AtomicBool) {
        for (source, target, slots) in &self.jobs {
            let (first, last) = (slots.start().to_string(), slots.end().to_string());
            let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &first, &last, "NODE", &target.id];
            while !is_over.load(Ordering::Relaxed) && !accepts(source, &words) {
                std::thread::sleep(RETRY);
            }
            self.accepted.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the sources of the jobs that have begun. It is right until the fault is over.
    pub(super) fn running(&self) -> Vec<u16> {
        self.jobs
            .iter()
            .take(self.accepted.load(Ordering::Relaxed))
            .map(|(source, ..)| source.at as u16)
            .collect()
    }

    /// Cancels the first job after this time, if the shape asks for that. It may be too late.
    pub(super) fn cancel(&self, after: Duration) {
        if self.shape == Shape::Cancelled {
            std::thread::sleep(after);
            accepts(&self.jobs[0].0, &["CLUSTER", "CANCELSLOTMIGRATIONS"]);
        }
    }

    /// Returns the slots, the source and the target of each job whose slots have moved. The master of a
    /// shard may have changed.
    pub(super) fn results(&self, cluster: &Cluster) -> io::Result<Vec<(RangeInclusive<u16>, u16, u16)>> {
        let view = cluster.nodes[0].view()?;
        let owner = |slot: u16| view.iter().position(|seen| slots_of(seen).contains(&slot));
        let is_at =
            |slots: &RangeInclusive<u16>, master: &Master| owner(*slots.start()) == owner(master.anchor);
        let has_moved = |&(n, (source, target, slots)): &(usize, &(Master, Master, _))| match n {
            // The slots may have moved on from there.
            0 => !is_at(slots, source),
            _ => is_at(slots, target),
        };
        let moved = self.jobs.iter().enumerate().filter(has_moved);
        Ok(moved
            .map(|(_, (source, target, slots))| (slots.clone(), source.at as u16, target.at as u16))
            .collect())
    }
}

impl fmt::Display for Moves {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.shape)?;
        self.jobs.iter().try_for_each(|(source, target, slots)| {
            write!(f, ", {}-{} from node {} to {}", slots.start(), slots.end(), source.at, target.at)
        })
    }
}

fn accepts(master: &Master, words: &[&str]) -> bool {
    Connection::open(&master.address, REPLY_LIMIT).and_then(|mut it| it.ask(words)).is_ok()
}

/// Returns the slots of a node, ascending.
pub(super) fn slots_of(seen: &Seen) -> Vec<u16> {
    let owned = seen.slots.iter().filter(|range| !range.starts_with('['));
    owned.flat_map(|range| ranges(range).unwrap_or_default()).collect()
}

/// Returns the first slot of each block that a node owns as a whole.
fn blocks_of(view: &[Seen], id: &str) -> Vec<u16> {
    let slots = view.iter().find(|seen| seen.id == id).map(slots_of).unwrap_or_default();
    let is_whole = |first: &u16| {
        slots
            .binary_search(first)
            .is_ok_and(|at| slots.get(at + usize::from(BLOCK) - 1) == Some(&(first + BLOCK - 1)))
    };
    (0..SLOTS).step_by(BLOCK.into()).filter(is_whole).collect()
}
