//! Runs work that waits for other machines in parallel, and for a limited time.

use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// The greatest number of threads.
const THREADS: usize = 512;

/// Runs `work` on each item and returns the results in the order of the items.
///
/// `None` stands for work that has not ended within `limit`. Its thread goes on, and its result is
/// dropped.
pub(crate) fn side_by_side<T: Send + 'static, R: Send + 'static>(
    items: Vec<T>,
    limit: Duration,
    work: impl Fn(T) -> R + Send + Sync + 'static,
) -> Vec<Option<R>> {
    let mut results: Vec<Option<R>> = items.iter().map(|_| None).collect();
    let threads = items.len().min(THREADS);
    let queue = Arc::new(Mutex::new(items.into_iter().enumerate()));
    let work = Arc::new(work);
    let (sender, receiver) = mpsc::channel();
    for _ in 0..threads {
        let (queue, work, sender) = (Arc::clone(&queue), Arc::clone(&work), sender.clone());
        let next = move || queue.lock().ok().and_then(|mut queue| queue.next());
        // If the system allows no more threads, the others do the work.
        let _ = thread::Builder::new().spawn(move || {
            while let Some((i, item)) = next() {
                if sender.send((i, work(item))).is_err() {
                    return;
                }
            }
        });
    }
    drop(sender);
    let until = Instant::now() + limit;
    while let Ok((i, result)) = receiver.recv_timeout(until.saturating_duration_since(Instant::now())) {
        results[i] = Some(result);
    }
    results
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_their_order_and_work_that_hangs_has_none() {
        let (hold, held) = mpsc::channel::<()>();
        let held = Mutex::new(held);
        let results = side_by_side(vec![1, 2, 3], Duration::from_millis(300), move |n| {
            if n == 2 {
                let _ = held.lock().map(|h| h.recv());
            }
            n * 10
        });
        drop(hold);
        assert_eq!(results, [Some(10), None, Some(30)]);
        assert_eq!(side_by_side(Vec::<u8>::new(), Duration::ZERO, |n| n), []);
    }
}
