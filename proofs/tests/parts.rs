//! Divides a comparison of many worlds into several long tests, so that each fits into a share of
//! `scripts/test-ignored`.

use std::cmp::Reverse;

use slotproof_proofs::Row;

/// Makes a module of ignored tests. Each calls the function of that name with one [`Part`].
macro_rules! in_parts {
    ($function:ident, $reason:tt, [$($part:ident),*]) => {
        mod $function {
            #[allow(non_camel_case_types)]
            enum Index { $($part,)* Count }
            $(#[test]
            #[ignore = $reason]
            fn $part() {
                super::$function(crate::parts::Part { index: Index::$part as usize, count: Index::Count as usize });
            })*
        }
    };
}
pub(crate) use in_parts;

#[derive(Clone, Copy)]
pub(crate) struct Part {
    pub(crate) index: usize,
    pub(crate) count: usize,
}

impl Part {
    pub(crate) const WHOLE: Self = Self { index: 0, count: 1 };

    /// Returns the items of this part. All parts have about equal costs, and none is empty.
    pub(crate) fn of<T>(self, items: impl IntoIterator<Item = T>, cost: impl Fn(&T) -> usize) -> Vec<T> {
        let mut items = Vec::from_iter(items);
        items.sort_by_key(|item| Reverse(cost(item)));
        let mut costs = vec![0; self.count];
        items.retain(|item| {
            let least = (0..self.count).min_by_key(|&part| costs[part]).expect("a part");
            costs[least] += cost(item);
            least == self.index
        });
        assert!(!items.is_empty(), "this part would test nothing");
        items
    }

    pub(crate) fn of_rows<'a>(self, rows: impl Iterator<Item = &'a Row>) -> Vec<&'a Row> {
        self.of(rows, |row| cost(row))
    }
}

/// Returns the states of a world, weighted by the time that each of them takes.
pub(crate) fn cost(row: &Row) -> usize {
    row.2 * if ["handover", "views"].iter().any(|it| row.0.starts_with(it)) { 10 } else { 1 }
}

#[test]
fn each_item_is_in_one_part() {
    let parts = [0, 1, 2].map(|index| Part { index, count: 3 }.of([1, 9, 4, 5, 3, 6], |cost| *cost));
    assert_eq!(parts, [vec![9, 1], vec![6, 3], vec![5, 4]]);
}
