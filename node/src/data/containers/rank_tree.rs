//! The order of a large sorted set, or of the expiries of a hash: a B+ tree whose branches count
//! their items.
//!
//! An item holds its score, so a search reads a member only if scores are equal. The caller finds a
//! rank with [`RankTree::partition_point`], and changes go by rank.

use crate::memory::defrag::{self, Defrag};
use crate::memory::{of_array, prefetch_all};

/// The most items of a leaf, and the most children of a branch. Unit tests get deep trees from few
/// items.
const WIDTH: usize = if cfg!(test) { 8 } else { 48 };
/// Only the root may be narrower than this.
const LEAST: usize = WIDTH / 4;

/// The score of a member, and the place where the member is stored.
#[derive(Clone, Copy, Debug, PartialEq)]
#[repr(C, packed(4))]
pub(crate) struct Item<S: Copy> {
    pub(crate) score: S,
    pub(crate) place: u32,
}

/// A sequence of less than 2^32 items. All leaves have equal depth.
#[derive(Clone, Debug)]
pub(crate) enum RankTree<S: Copy> {
    Leaf(Vec<Item<S>>),
    Branch(Vec<Child<S>>),
}

/// A subtree that is not empty, with its first item and the number of its items.
#[derive(Clone, Debug)]
pub(crate) struct Child<S: Copy> {
    first: Item<S>,
    len: u32,
    tree: RankTree<S>,
}

impl<S: Copy> Default for RankTree<S> {
    fn default() -> Self {
        Self::Leaf(Vec::new())
    }
}

impl<S: Copy> RankTree<S> {
    /// Returns the number of items, from the first on, for which `ahead` holds. It must hold for no item
    /// after them.
    pub(crate) fn partition_point(&self, mut ahead: impl FnMut(Item<S>) -> bool) -> usize {
        let (mut tree, mut rank) = (self, 0);
        loop {
            match tree {
                Self::Leaf(items) => {
                    prefetch_all(&items[..]);
                    return rank + items.partition_point(|item| ahead(*item));
                }
                Self::Branch(children) => {
                    prefetch_all(&children[..]);
                    let i = children[1..].partition_point(|child| ahead(child.first));
                    rank += count(&children[..i]);
                    tree = &children[i].tree;
                }
            }
        }
    }

    /// Returns the items from a rank on, upwards or downwards.
    pub(crate) fn walk(&self, mut rank: usize, down: bool) -> impl Iterator<Item = Item<S>> {
        let (mut leaf, mut i): (&[Item<S>], usize) = (&[], 0);
        let step = if down { -1 } else { 1 };
        std::iter::from_fn(move || {
            if i >= leaf.len() {
                (leaf, i) = self.leaf(rank);
            }
            let item = *leaf.get(i)?;
            (rank, i) = (rank.wrapping_add_signed(step), i.wrapping_add_signed(step));
            Some(item)
        })
    }

    /// Returns the leaf of a rank, and the position in it. A rank beyond the end is beyond its leaf.
    fn leaf(&self, rank: usize) -> (&[Item<S>], usize) {
        match self {
            Self::Leaf(items) => (items, rank),
            Self::Branch(children) => {
                let (i, rank) = locate(children, rank);
                children[i].tree.leaf(rank)
            }
        }
    }

    /// Inserts an item, so that it has this rank.
    pub(crate) fn insert(&mut self, rank: usize, item: Item<S>) {
        self.edit(rank, |items, i| {
            if items.len() == items.capacity() {
                items.reserve_exact(LEAST);
            }
            items.insert(i, item);
        });
    }

    /// Changes the place in the item with this rank.
    pub(crate) fn relocate(&mut self, rank: usize, place: u32) {
        self.edit(rank, |items, i| items[i].place = place);
    }

    /// Gives the item with this rank another score if that surely keeps its rank, and else removes it.
    /// Returns whether it has stayed.
    pub(crate) fn rescore_or_remove(&mut self, rank: usize, score: S) -> bool
    where
        S: PartialOrd,
    {
        let mut stays = false;
        self.edit(rank, |items, i| {
            let of = |i: usize| items.get(i).map(|item| item.score);
            stays =
                of(i.wrapping_sub(1)).is_some_and(|it| it < score) && of(i + 1).is_some_and(|it| score < it);
            if stays {
                items[i].score = score;
            } else {
                items.remove(i);
            }
        });
        stays
    }

    /// Removes `count` items from a rank on. All of them must exist.
    pub(crate) fn remove(&mut self, rank: usize, mut count: usize) {
        while count > 0 {
            self.edit(rank, |items, i| {
                assert!(i < items.len(), "the rank exists");
                count -= items.drain(i..items.len().min(i + count)).len();
                if items.capacity() > items.len() + 2 * LEAST {
                    items.shrink_to_fit();
                }
            });
        }
    }

    /// Changes the place in each item.
    pub(crate) fn renumber(&mut self, new_place: &impl Fn(u32) -> u32) {
        match self {
            Self::Leaf(items) => items.iter_mut().for_each(|item| item.place = new_place(item.place)),
            Self::Branch(children) => children.iter_mut().for_each(|child| {
                child.tree.renumber(new_place);
                child.first = child.tree.first();
            }),
        }
    }

    /// Calls `change` with the leaf of a rank and the position in it, and then balances the tree.
    /// `change` may add one item at most.
    fn edit(&mut self, rank: usize, change: impl FnOnce(&mut Vec<Item<S>>, usize)) {
        self.edit_below(rank, change);
        if self.width() > WIDTH {
            let upper = self.split();
            *self = Self::Branch(vec![Child::new(std::mem::take(self)), Child::new(upper)]);
        } else if let Self::Branch(children) = self
            && let [only] = &mut children[..]
        {
            *self = std::mem::take(&mut only.tree);
        }
    }

    /// Like [`Self::edit`], but this node may become too wide or too narrow. Returns by how much the
    /// number of items has grown.
    fn edit_below(&mut self, rank: usize, change: impl FnOnce(&mut Vec<Item<S>>, usize)) -> i32 {
        let children = match self {
            Self::Leaf(items) => {
                let before = items.len() as i32;
                change(items, rank);
                return items.len() as i32 - before;
            }
            Self::Branch(children) => children,
        };
        let (i, rank) = locate(children, rank);
        let child = &mut children[i];
        let growth = child.tree.edit_below(rank, change);
        if (LEAST..=WIDTH).contains(&child.tree.width()) {
            (child.first, child.len) = (child.tree.first(), child.len.wrapping_add_signed(growth));
        } else {
            rebalance(children, i);
        }
        growth
    }

    /// Returns the first item, unless the tree is empty.
    #[inline]
    pub(crate) fn lowest(&self) -> Option<Item<S>> {
        (self.width() > 0).then(|| self.first())
    }

    /// Returns the memory that the tree has allocated, in bytes.
    pub(crate) fn memory(&self) -> usize {
        match self {
            Self::Leaf(items) => of_array::<Item<S>>(items.capacity()),
            Self::Branch(children) => {
                let below: usize = children.iter().map(|child| child.tree.memory()).sum();
                of_array::<Child<S>>(children.capacity()) + below
            }
        }
    }

    fn width(&self) -> usize {
        match self {
            Self::Leaf(items) => items.len(),
            Self::Branch(children) => children.len(),
        }
    }

    fn first(&self) -> Item<S> {
        match self {
            Self::Leaf(items) => items[0],
            Self::Branch(children) => children[0].first,
        }
    }

    /// Removes the upper half of a node, and returns it.
    fn split(&mut self) -> Self {
        fn upper_half<T>(all: &mut Vec<T>) -> Vec<T> {
            let upper = all.split_off(all.len() / 2);
            // With rising scores the lower half never grows again.
            all.shrink_to_fit();
            upper
        }
        match self {
            Self::Leaf(items) => Self::Leaf(upper_half(items)),
            Self::Branch(children) => Self::Branch(upper_half(children)),
        }
    }

    fn append(&mut self, next: Self) {
        match (self, next) {
            (Self::Leaf(items), Self::Leaf(next)) => items.extend(next),
            (Self::Branch(children), Self::Branch(next)) => children.extend(next),
            _ => unreachable!("all leaves have equal depth"),
        }
    }
}

impl<S: Copy> Child<S> {
    fn new(tree: RankTree<S>) -> Self {
        let len = match &tree {
            RankTree::Leaf(items) => items.len(),
            RankTree::Branch(children) => count(children),
        };
        Self { first: tree.first(), len: len as u32, tree }
    }
}

/// Joins a child that is too narrow with a neighbour, and splits one that is too wide.
fn rebalance<S: Copy>(children: &mut Vec<Child<S>>, mut i: usize) {
    if children[i].tree.width() < LEAST {
        i = i.saturating_sub(1);
        let next = children.remove(i + 1);
        children[i].tree.append(next.tree);
    }
    let mut tree = std::mem::take(&mut children[i].tree);
    if tree.width() > WIDTH {
        children.insert(i + 1, Child::new(tree.split()));
    }
    children[i] = Child::new(tree);
}

fn count<S: Copy>(children: &[Child<S>]) -> usize {
    children.iter().map(|child| child.len as usize).sum()
}

/// Returns the child that has a rank, and the rank within it. The last child has all ranks beyond the end.
fn locate<S: Copy>(children: &[Child<S>], mut rank: usize) -> (usize, usize) {
    let mut i = 0;
    while i + 1 < children.len() && rank >= children[i].len as usize {
        rank -= children[i].len as usize;
        i += 1;
    }
    (i, rank)
}

#[cfg(test)]
impl RankTree<f64> {
    /// Checks the widths, the counts and the first items of all nodes. Returns the depth.
    pub(crate) fn check(&self) -> usize {
        assert!(self.width() <= WIDTH);
        let Self::Branch(children) = self else { return 0 };
        assert!(children.len() >= 2);
        for Child { first, len, tree } in children {
            assert!(tree.width() >= LEAST);
            assert_eq!((*first, *len as usize), (tree.first(), tree.partition_point(|_| true)));
        }
        let depths: Vec<_> = children.iter().map(|child| child.tree.check()).collect();
        assert!(depths.iter().all(|depth| *depth == depths[0]));
        depths[0] + 1
    }
}

impl<S: Copy> Defrag for RankTree<S> {
    fn defrag(&mut self, part: usize) -> bool {
        // No leaf is shorter than `LEAST`. A node moves with the first part whose rank it contains.
        let (mut tree, mut rank) = (self, part * LEAST);
        loop {
            match tree {
                Self::Leaf(items) => {
                    if rank < LEAST {
                        defrag::vec(items);
                    }
                    return rank < items.len();
                }
                Self::Branch(children) => {
                    if rank < LEAST {
                        defrag::vec(children);
                    }
                    let mut children = children.iter_mut();
                    tree = loop {
                        let Some(child) = children.next() else { return false };
                        match rank.checked_sub(child.len as usize) {
                            Some(rest) => rank = rest,
                            None => break &mut child.tree,
                        }
                    };
                }
            }
        }
    }
}
