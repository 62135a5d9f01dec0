//! Memory for small records. The system's allocator adds a word to each allocation and rounds
//! to two, which is a third of a counter. Cells of one size share a page, and have no header.
//!
//! If a size has many pages, each of them serves one *group* of neighbouring slots. So slots that leave free whole
//! pages, and a walk through the slots stays within few pages. Each group has a page that is partly empty, so the
//! number of groups follows the number of pages.
//!
//! Any thread may free a cell. A cell counts as memory in use, and the free rest of its page does not.

use std::ptr::{NonNull, null_mut};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use slotproof_model::{SLOTS, Slot};

use super::pages::{self, PAGE};

/// The size of the largest cell.
pub(crate) const LARGEST: usize = 256;
/// Sizes and addresses of cells are multiples of this.
pub(crate) const STEP: usize = 8;
/// The greatest number of groups.
const GROUPS: usize = 64;
/// The groups are joined in pairs below this number of pages for each, and are split at four times as many.
const LEAST_PAGES: usize = 8;

/// The start of a page. Only the holder of the lock for its size uses it.
#[repr(align(32))]
struct Page {
    previous: *mut Page,
    next: *mut Page,
    /// The cell that was freed last, or null. It holds the address of the one before.
    freed: *mut u8,
    in_use: u16,
    capacity: u16,
    /// The slot of its first cell, which decides its group.
    slot: Slot,
}

/// The pages of one size.
struct Pages {
    /// For each group, the list of the pages that have a free cell.
    open: [*mut Page; GROUPS],
    groups: usize,
    count: usize,
}

// SAFETY: pages belong to no thread.
unsafe impl Send for Pages {}

impl Pages {
    fn lock(size: usize) -> MutexGuard<'static, Self> {
        static ALL: [Mutex<Pages>; LARGEST / STEP] =
            [const { Mutex::new(Pages { open: [null_mut(); GROUPS], groups: 1, count: 0 }) }; LARGEST / STEP];
        assert!(size.is_multiple_of(STEP));
        ALL[size / STEP - 1].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the first open page of the group that has this slot.
    fn first(&mut self, slot: Slot) -> &mut *mut Page {
        &mut self.open[slot.index() * self.groups / usize::from(SLOTS)]
    }

    /// # Safety
    /// The page must have cells of this size, and must not be in a list.
    unsafe fn add(&mut self, page: *mut Page) {
        // SAFETY: both pages are allocated, and their lock is held.
        unsafe {
            let first = self.first((*page).slot);
            ((*page).previous, (*page).next) = (null_mut(), *first);
            if let Some(first) = first.as_mut() {
                first.previous = page;
            }
            *first = page;
        }
    }

    /// # Safety
    /// The page must be in a list of this size.
    unsafe fn remove(&mut self, page: *mut Page) {
        // SAFETY: the pages of the list are allocated, and their lock is held.
        unsafe {
            let Page { previous, next, slot, .. } = *page;
            *previous.as_mut().map_or(self.first(slot), |previous| &mut previous.next) = next;
            if let Some(next) = next.as_mut() {
                next.previous = previous;
            }
        }
    }

    /// Notes the number of pages, and fits the number of groups to it.
    fn set_count(&mut self, count: usize) {
        self.count = count;
        self.groups = match self.groups {
            groups @ ..GROUPS if count >= 4 * LEAST_PAGES * groups => 2 * groups,
            groups @ 2.. if count < LEAST_PAGES * groups => groups / 2,
            _ => return,
        };
        for mut page in std::mem::replace(&mut self.open, [null_mut(); GROUPS]) {
            while !page.is_null() {
                // SAFETY: the page was in one of the old lists, which are not used any more.
                unsafe {
                    let next = (*page).next;
                    self.add(std::mem::replace(&mut page, next));
                }
            }
        }
    }
}

/// Counts cells only in a program that counts its other memory.
fn count(change: isize) {
    static IS_COUNTING: LazyLock<bool> = LazyLock::new(|| {
        let before = std::hint::black_box(super::balance as fn() -> isize)();
        let _probe = std::hint::black_box(Box::new(0u8));
        super::balance() != before
    });
    if *IS_COUNTING {
        super::count(change);
    }
}

/// Returns an uninitialized cell for a key of this slot. Panics if no cell has this size.
pub(crate) fn allocate(size: usize, slot: Slot) -> NonNull<u8> {
    count(size as isize);
    let mut all = Pages::lock(size);
    let mut page = *all.first(slot);
    if page.is_null() {
        let (capacity, count) = (((PAGE - size_of::<Page>()) / size) as u16, all.count + 1);
        all.set_count(count);
        page = pages::take().cast().as_ptr();
        // SAFETY: the page is not in use, and it is large enough and aligned for its start.
        unsafe {
            let none = null_mut();
            page.write(Page { previous: none, next: none, freed: null_mut(), in_use: 0, capacity, slot });
            all.add(page);
        }
    }
    // SAFETY: a page of a list has a free cell. If none was freed, those in use are its first ones.
    unsafe {
        let mut cell = (*page).freed;
        if cell.is_null() {
            cell = page.add(1).cast::<u8>().add(usize::from((*page).in_use) * size);
        } else {
            (*page).freed = cell.cast::<*mut u8>().read();
        }
        (*page).in_use += 1;
        if (*page).in_use == (*page).capacity {
            all.remove(page);
        }
        NonNull::new_unchecked(cell)
    }
}

/// Frees a cell, and its page if that is empty.
///
/// # Safety
/// [`allocate`] must have returned the cell for this size, and nothing may use it any more.
pub(crate) unsafe fn free(cell: NonNull<u8>, size: usize) {
    count(-(size as isize));
    let page = page_of(cell);
    let mut all = Pages::lock(size);
    // SAFETY: the cell has kept its page allocated. A page is in a list unless it is full.
    unsafe {
        if (*page).in_use == (*page).capacity {
            all.add(page);
        }
        cell.cast::<*mut u8>().write((*page).freed);
        (*page).freed = cell.as_ptr();
        (*page).in_use -= 1;
        if (*page).in_use == 0 {
            let count = all.count - 1;
            all.remove(page);
            all.set_count(count);
            drop(all);
            pages::give_back(NonNull::new_unchecked(page.cast()));
        }
    }
}

/// Whether the content of a cell should move to a new one: its page has much room, and new cells come
/// from another page.
///
/// # Safety
/// [`allocate`] must have returned the cell for this size, and it must not be freed.
pub(crate) unsafe fn should_move(cell: NonNull<u8>, size: usize) -> bool {
    let (page, _all) = (page_of(cell), Pages::lock(size));
    // SAFETY: the cell keeps its page allocated, and the lock is held. A page with room is in a list.
    unsafe { (*page).in_use < (*page).capacity / 8 * 7 && !(*page).previous.is_null() }
}

fn page_of(cell: NonNull<u8>) -> *mut Page {
    cell.as_ptr().map_addr(|address| address & !(PAGE - 1)).cast()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn most_pages_of_many_cells_serve_one_half_of_the_slots() {
        /// No record has this size, so no other test uses its pages.
        const SIZE: usize = STEP;
        let slots = (0..600_000).map(|n: u32| Slot::new((n.wrapping_mul(7919) % u32::from(SLOTS)) as u16));
        let cells = Vec::from_iter(slots.map(|slot| (allocate(SIZE, slot), slot)));
        let mut halves = BTreeMap::<_, u8>::new();
        for (cell, slot) in &cells {
            *halves.entry(page_of(*cell)).or_default() |= 1 << (2 * slot.index() / usize::from(SLOTS));
        }
        let shared = halves.values().filter(|halves| **halves == 3).count();
        // Only the pages from before the first split serve all slots.
        assert_eq!((shared, Pages::lock(SIZE).groups), (4 * LEAST_PAGES - 1, 16));
        assert!(halves.len() <= cells.len() * SIZE / PAGE + 2 * 16, "{}", halves.len());
        // SAFETY: each cell was allocated above, and is freed once.
        cells.into_iter().for_each(|(cell, _)| unsafe { free(cell, SIZE) });
        let all = Pages::lock(SIZE);
        assert_eq!((all.count, all.groups, all.open), (0, 1, [null_mut(); GROUPS]));
    }
}
