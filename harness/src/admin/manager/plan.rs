//! Computes which slots move where, like `redis-cli --cluster reshard` and `rebalance`. No node is
//! contacted.

use slotproof_model::{NodeId, SLOTS, Slot, SlotSet};

/// A slot that moves, or will move, from one master to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The slot.
    pub slot: u16,
    /// The name of the node that gives it away.
    pub from: NodeId,
    /// The name of the node that takes it.
    pub to: NodeId,
}

/// A number of slots that move from one node to another. Nodes are positions in the given list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The source.
    pub from: usize,
    /// The target.
    pub to: usize,
    /// The number of slots.
    pub slots: usize,
}

/// Takes `wanted` slots from the sources, in proportion to what they own, the lowest slots first.
/// Returns the position of the source with each slot. Returns fewer only if the sources own fewer.
pub(crate) fn portions(sources: &[&SlotSet], wanted: usize) -> Vec<(usize, u16)> {
    let total: usize = sources.iter().map(|s| s.len()).sum();
    let mut order: Vec<usize> = (0..sources.len()).collect();
    order.sort_by_key(|&i| std::cmp::Reverse(sources[i].len()));
    let wanted = wanted.min(total);
    // Like in redis-cli, the share of the largest source is rounded up, the others are rounded
    // down. Missing slots then come from sources that have more.
    let mut shares: Vec<usize> = order
        .iter()
        .enumerate()
        .map(|(rank, &i)| {
            let exact = wanted * sources[i].len();
            if rank == 0 { exact.div_ceil(total.max(1)) } else { exact / total.max(1) }
        })
        .collect();
    let mut missing = wanted.saturating_sub(shares.iter().sum());
    for (rank, &i) in order.iter().enumerate() {
        let more = missing.min(sources[i].len() - shares[rank]);
        shares[rank] += more;
        missing -= more;
    }
    let take = |(&i, &share): (&usize, &usize)| {
        sources[i].iter().take(share).map(move |slot| (i, u16::from(slot))).collect::<Vec<_>>()
    };
    let mut plan: Vec<_> = order.iter().zip(&shares).flat_map(take).collect();
    plan.truncate(wanted);
    plan
}

/// Returns the transfers after which each node owns its share by weight. Returns none if no node
/// differs from its share by more than `threshold` percent. Each node is given by its number of
/// slots and its weight.
pub(crate) fn balance(nodes: &[(usize, f64)], threshold: f64) -> Vec<Transfer> {
    let total: f64 = nodes.iter().map(|n| n.1).sum();
    if nodes.is_empty() || total <= 0.0 {
        return Vec::new();
    }
    let expected = |weight: f64| f64::from(SLOTS) / total * weight;
    let over = |&(slots, weight): &(usize, f64)| {
        let expected = expected(weight);
        let percent = if slots > 0 { (100.0 - 100.0 * expected / slots as f64).abs() } else { 100.0 };
        if slots > 0 { percent > threshold } else { expected > 1.0 }
    };
    if !nodes.iter().any(over) {
        return Vec::new();
    }
    let mut surplus: Vec<i64> = nodes.iter().map(|&(slots, w)| slots as i64 - expected(w) as i64).collect();
    // After rounding, some slots belong to no share. Nodes without a surplus get one more each.
    let mut rest: i64 = surplus.iter().sum();
    while rest > 0 {
        let before = rest;
        for (i, s) in surplus.iter_mut().enumerate() {
            if rest > 0 && *s <= 0 && nodes[i].1 > 0.0 {
                *s -= 1;
                rest -= 1;
            }
        }
        if rest == before {
            break;
        }
    }
    let mut order: Vec<usize> = (0..nodes.len()).collect();
    order.sort_by_key(|&i| surplus[i]);
    let (mut low, mut high) = (0, order.len() - 1);
    let mut plan = Vec::new();
    while low < high {
        let (to, from) = (order[low], order[high]);
        let slots = (-surplus[to]).min(surplus[from]).max(0);
        if slots > 0 {
            plan.push(Transfer { from, to, slots: slots as usize });
        }
        surplus[to] += slots;
        surplus[from] -= slots;
        low += usize::from(surplus[to] >= 0);
        high -= usize::from(surplus[from] <= 0);
    }
    plan
}

/// Removes the lowest `n` slots from a set, and returns them.
pub(super) fn take_lowest(set: &mut SlotSet, n: usize) -> Vec<u16> {
    let lowest: Vec<Slot> = set.iter().take(n).collect();
    for &slot in &lowest {
        set.remove(slot);
    }
    lowest.into_iter().map(u16::from).collect()
}

/// Returns the slots of a list of ranges such as `0-99,5461-5560,7000`, or `None` if the text is
/// invalid.
pub fn ranges(text: &str) -> Option<Vec<u16>> {
    let mut slots = Vec::new();
    for range in text.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let (first, last): (u16, u16) = (first.parse().ok()?, last.parse().ok()?);
        if first > last || last >= SLOTS {
            return None;
        }
        slots.extend(first..=last);
    }
    Some(slots)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(first: u16, last: u16) -> SlotSet {
        crate::admin::manager::survey::set_of(first..=last)
    }

    #[test]
    fn portions_are_in_proportion_and_complete() {
        let sets = [set(0, 9), set(100, 129), set(200, 219)];
        let sources: Vec<&SlotSet> = sets.iter().collect();
        for wanted in [0, 1, 2, 6, 7, 30, 59, 60, 1000] {
            let plan = portions(&sources, wanted);
            assert_eq!(plan.len(), wanted.min(60), "{wanted}");
            let mut slots: Vec<u16> = plan.iter().map(|p| p.1).collect();
            slots.sort_unstable();
            slots.dedup();
            assert_eq!(slots.len(), plan.len(), "no slot twice");
            assert!(plan.iter().all(|&(i, s)| sets[i].contains(Slot::new(s))));
        }
        let plan = portions(&sources, 6);
        let of = |i| plan.iter().filter(|p| p.0 == i).map(|p| p.1).collect::<Vec<_>>();
        assert_eq!((of(0), of(1), of(2)), (vec![0], vec![100, 101, 102], vec![200, 201]));
        assert_eq!(portions(&[], 5), []);
        assert_eq!(portions(&[&SlotSet::new(SLOTS)], 5), []);
    }

    fn after(nodes: &[(usize, f64)], plan: &[Transfer]) -> Vec<usize> {
        let mut slots: Vec<usize> = nodes.iter().map(|n| n.0).collect();
        for t in plan {
            slots[t.from] -= t.slots;
            slots[t.to] += t.slots;
        }
        slots
    }

    #[test]
    fn a_balance_fits_the_weights() {
        let even = [(5461, 1.0), (5462, 1.0), (5461, 1.0)];
        assert_eq!(balance(&even, 2.0), []);
        let empty = [(5461, 1.0), (5462, 1.0), (5461, 1.0), (0, 1.0)];
        assert_eq!(after(&empty, &balance(&empty, 2.0)), [4096; 4]);
        let light = [(5461, 0.0), (5462, 1.0), (5461, 1.0)];
        assert_eq!(after(&light, &balance(&light, 2.0)), [0, 8192, 8192]);
        let heavy = [(5461, 1.0), (5462, 2.0), (5461, 1.0)];
        assert_eq!(after(&heavy, &balance(&heavy, 2.0)), [4096, 8192, 4096]);
        let close = [(5500, 1.0), (5442, 1.0), (5442, 1.0)];
        assert_eq!(balance(&close, 2.0), []);
        assert_ne!(balance(&close, 0.5), []);
        assert_eq!(balance(&[], 2.0), []);
        assert_eq!(balance(&[(16384, 0.0)], 2.0), []);
    }
}
