//! Divides a batch of states into tasks, and lets threads work on them.
//!
//! A thread remembers much about the first part of each state that it expands. So states with the
//! same first part are in one task, and nearly always go to the same thread.

use std::ops::Range;
use std::panic::resume_unwind;
use std::sync::{Mutex, PoisonError};
use std::thread;

use super::Explorable;
use super::expand::{Context, Expanded};
use super::parts::Pair;
use super::store::Store;

/// The number of shares that the first parts are divided into ([`Pair::share`]).
const SHARES: usize = 64;
/// The greatest number of states in a task.
const TASK: usize = 256;

/// States with their numbers, in ascending order.
pub(super) type Task = Vec<(u32, Pair)>;

/// States that are expanded together. They are copies, so the store may change meanwhile.
pub(super) struct Batch {
    /// The tasks, in the order of their shares.
    pub(super) tasks: Vec<Task>,
    /// For each state in the order of the numbers: its task, and its position there.
    pub(super) places: Vec<(usize, usize)>,
}

impl Batch {
    pub(super) fn new(store: &Store, numbers: Range<u32>) -> Self {
        let mut shares = vec![Task::new(); SHARES];
        for number in numbers.clone() {
            let state = store.get(number);
            shares[state.share(SHARES)].push((number, state));
        }
        let tasks: Vec<Task> = shares.iter().flat_map(|share| share.chunks(TASK)).map(Task::from).collect();
        let mut places = vec![(0, 0); numbers.len()];
        for (task, states) in tasks.iter().enumerate() {
            for (at, (number, _)) in states.iter().enumerate() {
                places[(number - numbers.start) as usize] = (task, at);
            }
        }
        Batch { tasks, places }
    }
}

/// Expands tasks with one thread for each of the memories, and returns the result of each task. The
/// calling thread first runs the function that is the last argument.
pub(super) fn expand<M: Explorable>(
    context: Context<'_, M>,
    tasks: &[Task],
    memories: &mut [M::Memory],
    first: &mut dyn FnMut(),
) -> Vec<Expanded> {
    let threads = memories.len().min(tasks.len()).max(1);
    if threads == 1 {
        first();
        return tasks.iter().map(|task| context.expand(task, &mut memories[0])).collect();
    }
    let start = |thread: usize| tasks.len() * thread / threads;
    let queues: Vec<_> = (0..threads).map(|thread| Mutex::new(start(thread)..start(thread + 1))).collect();
    let queue = |thread: usize| queues[thread % threads].lock().unwrap_or_else(PoisonError::into_inner);
    // A thread that has no task left helps the others. It takes their last tasks, so that it gets
    // the same shares in each batch.
    let next = |thread: usize| {
        let own = queue(thread).next();
        own.or_else(|| (1..threads).find_map(|other| queue(thread + other).next_back()))
    };
    let work = &|(thread, memory): (usize, &mut M::Memory)| -> Vec<(usize, Expanded)> {
        std::iter::from_fn(|| next(thread)).map(|task| (task, context.expand(&tasks[task], memory))).collect()
    };
    let mut done = thread::scope(|scope| {
        let mut memories = memories.iter_mut().enumerate().take(threads);
        let own = memories.next();
        let others: Vec<_> = memories.map(|other| scope.spawn(move || work(other))).collect();
        first();
        let mut done = own.map_or(Vec::new(), work);
        for other in others {
            done.extend(other.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
        done
    });
    done.sort_unstable_by_key(|&(task, _)| task);
    done.into_iter().map(|(_, expanded)| expanded).collect()
}
