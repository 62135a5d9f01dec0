//! The consumers of a group, sorted by their names. A B-tree would be half empty.

use std::collections::VecDeque;
use std::sync::Arc;

use super::Consumer;

/// The most consumers of a page.
const PAGE: usize = 64;

type Named = (Arc<[u8]>, Consumer);

#[derive(Clone, Debug, Default, Eq)]
pub(super) struct Consumers {
    /// None is empty, or has spare room.
    pages: VecDeque<Vec<Named>>,
    len: usize,
}

impl PartialEq for Consumers {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Consumers {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Named> {
        let mut all = self.pages.iter().flatten();
        (0..self.len).map(move |_| all.next().unwrap_or_else(|| unreachable!("`len` counts them")))
    }

    /// Returns the same names, each with the consumer that `copy` makes of its own.
    pub(super) fn map(&self, copy: impl Fn(&Consumer) -> Consumer) -> Self {
        let named = |(name, consumer): &Named| (Arc::clone(name), copy(consumer));
        Self {
            pages: self.pages.iter().map(|page| page.iter().map(named).collect()).collect(),
            len: self.len,
        }
    }

    /// Returns the page of a name and its place, or as an error the place where it would be inserted.
    fn find(&self, name: &[u8]) -> (usize, Result<usize, usize>) {
        let page = self.pages.partition_point(|page| *page[0].0 <= *name).saturating_sub(1);
        (page, self.pages.get(page).map_or(Err(0), |all| all.binary_search_by(|it| (*it.0).cmp(name))))
    }

    pub(super) fn get(&self, name: &[u8]) -> Option<&Named> {
        let (page, Ok(at)) = self.find(name) else { return None };
        Some(&self.pages[page][at])
    }

    pub(super) fn get_mut(&mut self, name: &[u8]) -> Option<&mut Consumer> {
        let (page, Ok(at)) = self.find(name) else { return None };
        Some(&mut self.pages[page][at].1)
    }

    /// Adds a consumer. Returns false if there is one of this name.
    pub(super) fn insert(&mut self, name: Arc<[u8]>, consumer: Consumer) -> bool {
        let (page, Err(at)) = self.find(&name) else { return false };
        if self.pages.is_empty() {
            self.pages = [Vec::new()].into();
        }
        let all = &mut self.pages[page];
        all.reserve_exact(1);
        all.insert(at, (name, consumer));
        if all.len() > PAGE {
            let upper = all.split_off(PAGE / 2);
            all.shrink_to_fit();
            self.pages.insert(page + 1, upper);
        }
        self.len += 1;
        true
    }

    pub(super) fn remove(&mut self, name: &[u8]) -> Option<Consumer> {
        let (page, Ok(at)) = self.find(name) else { return None };
        Some(self.remove_at(page, at).1)
    }

    pub(super) fn pop_first(&mut self) -> Option<Named> {
        (self.len > 0).then(|| self.remove_at(0, 0))
    }

    fn remove_at(&mut self, page: usize, at: usize) -> Named {
        let removed = self.pages[page].remove(at);
        self.pages[page].shrink_to_fit();
        if self.pages[page].is_empty() {
            self.pages.remove(page);
            if self.pages.len() <= self.pages.capacity() / 4 {
                self.pages.shrink_to_fit();
            }
        }
        self.len -= 1;
        removed
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    crate::seeded::quickcheck! {
        fn they_behave_like_a_tree(steps: Vec<(bool, u8)>) -> bool {
            let (mut consumers, mut tree) = (Consumers::default(), BTreeSet::new());
            for (add, first) in steps {
                for n in (first..=255).take(9) {
                    match add {
                        true => assert_eq!(consumers.insert([n].into(), Consumer::default()), tree.insert(n)),
                        false => assert_eq!(consumers.remove(&[n]).is_some(), tree.remove(&n)),
                    }
                }
            }
            assert!(consumers.map(Consumer::clone).iter().map(|it| &it.0[0]).eq(&tree));
            std::iter::from_fn(|| consumers.pop_first()).map(|it| it.0[0]).eq(tree)
        }
    }
}
