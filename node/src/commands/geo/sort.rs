//! Sorts the first items of a list (pqsort.c).
//!
//! COUNT can leave out some of several members at one distance. To leave out those that Redis
//! leaves out, this is the algorithm of Redis: the quicksort of Bentley and McIlroy ("Engineering a
//! sort function", 1993), without the parts in which no wanted item can be.

use std::cmp::Ordering;

/// Sorts items so that the first `wanted` of them are right. The others have no order.
pub(super) fn sort_first<T>(items: &mut [T], wanted: usize, compare: impl Fn(&T, &T) -> Ordering) {
    /// Shorter parts are not divided.
    const SHORT: usize = 7;
    /// Parts are not divided more often. Only items that were chosen to slow down this algorithm
    /// would need that.
    const MOST_DIVISIONS: usize = 100;
    let mut parts = vec![(0, items.len(), 0)];
    while let Some((from, to, divisions)) = parts.pop() {
        let part = &mut items[from..to];
        if from >= wanted {
            continue;
        }
        if part.len() < SHORT || divisions == MOST_DIVISIONS {
            part.sort_by(&compare);
            continue;
        }
        let (lower, higher) = divide(part, &compare);
        parts.extend([(from, from + lower, divisions + 1), (to - higher, to, divisions + 1)]);
    }
}

/// Chooses an item, and moves lower ones to the front and higher ones to the end. Returns how many
/// of both there are.
fn divide<T>(items: &mut [T], compare: &impl Fn(&T, &T) -> Ordering) -> (usize, usize) {
    let last = items.len() - 1;
    items.swap(0, pivot(items, compare));
    // Until all items are compared, those that equal the first one gather at both ends.
    let (mut equal_low, mut equal_high) = (1, last);
    let (mut low, mut high) = (1, last);
    loop {
        while low <= high {
            match compare(&items[low], &items[0]) {
                Ordering::Greater => break,
                Ordering::Equal => {
                    items.swap(equal_low, low);
                    equal_low += 1;
                }
                Ordering::Less => {}
            }
            low += 1;
        }
        while low <= high {
            match compare(&items[high], &items[0]) {
                Ordering::Less => break,
                Ordering::Equal => {
                    items.swap(equal_high, high);
                    equal_high -= 1;
                }
                Ordering::Greater => {}
            }
            high -= 1;
        }
        if low > high {
            break;
        }
        items.swap(low, high);
        low += 1;
        high -= 1;
    }
    let (lower, higher) = (low - equal_low, equal_high - high);
    // The equal items change places with as many of the others, and are then in the middle.
    let moved = equal_low.min(lower);
    (0..moved).for_each(|i| items.swap(i, low - moved + i));
    let moved = higher.min(last - equal_high);
    (0..moved).for_each(|i| items.swap(low + i, last + 1 - moved + i));
    (lower, higher)
}

/// Returns the place of an item that is near the middle of the order: the median of three, or of
/// three medians.
fn pivot<T>(items: &[T], compare: &impl Fn(&T, &T) -> Ordering) -> usize {
    let is_lower = |a: usize, b: usize| compare(&items[a], &items[b]).is_lt();
    let median = |a, b, c| match (is_lower(a, b), is_lower(a, c)) {
        (true, _) if is_lower(b, c) => b,
        (true, true) => c,
        (true, false) => a,
        (false, _) if is_lower(c, b) => b,
        (false, true) => a,
        (false, false) => c,
    };
    let (middle, last) = (items.len() / 2, items.len() - 1);
    match items.len() {
        0..=7 => middle,
        8..=40 => median(0, middle, last),
        len => {
            let step = len / 8;
            median(
                median(0, step, 2 * step),
                median(middle - step, middle, middle + step),
                median(last - 2 * step, last - step, last),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::seeded::quickcheck! {
        fn the_first_items_are_right(items: Vec<u8>, many: bool, wanted: usize) -> bool {
            // Few different keys, and enough items to divide them several times.
            let keys = items.iter().cycle().take(if many { 20 * items.len() } else { items.len() });
            let mut items: Vec<_> = keys.enumerate().map(|(i, key)| (key % 16, i)).collect();
            let wanted = wanted % (items.len() + 1);
            let mut sorted = items.clone();
            sorted.sort();
            sort_first(&mut items, wanted, |a, b| a.0.cmp(&b.0));
            let keys_are_right = items.iter().zip(&sorted).take(wanted).all(|(a, b)| a.0 == b.0);
            items.sort();
            keys_are_right && items == sorted
        }
    }
}
