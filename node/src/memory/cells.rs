//! Memory for the smallest records. The system's allocator adds a word to each allocation and rounds
//! to two, which is a third of a counter. Cells of one size share a page, and have no header.
//!
//! Any thread may free a cell. A cell counts as memory in use, and the free rest of its page does not.

use std::alloc::{GlobalAlloc, Layout, System, handle_alloc_error};
use std::ptr::{NonNull, null_mut};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

/// The size of the largest cell.
pub(crate) const LARGEST: usize = 80;
/// Sizes and addresses of cells are multiples of this.
pub(crate) const STEP: usize = 8;
/// The address of a cell tells its page. The allocator's own header fits between two pages.
const PAGE: Layout = match Layout::from_size_align((1 << 14) - 16, 1 << 14) {
    Ok(layout) => layout,
    Err(_) => unreachable!(),
};

/// The start of a page. Only the holder of the lock for its size uses it.
#[repr(align(32))]
struct Page {
    previous: *mut Page,
    next: *mut Page,
    /// The cell that was freed last, or null. It holds the address of the one before.
    freed: *mut u8,
    in_use: u32,
    capacity: u32,
}

/// The list of the pages that have a free cell of one size.
struct Open(*mut Page);

// SAFETY: pages belong to no thread.
unsafe impl Send for Open {}

impl Open {
    fn lock(size: usize) -> MutexGuard<'static, Self> {
        static ALL: [Mutex<Open>; LARGEST / STEP] = [const { Mutex::new(Open(null_mut())) }; LARGEST / STEP];
        assert!(size.is_multiple_of(STEP));
        ALL[size / STEP - 1].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// # Safety
    /// The page must have cells of the size of this list, and must not be in it.
    unsafe fn add(&mut self, page: *mut Page) {
        // SAFETY: both pages are allocated, and their lock is held.
        unsafe {
            ((*page).previous, (*page).next) = (null_mut(), self.0);
            if let Some(first) = self.0.as_mut() {
                first.previous = page;
            }
        }
        self.0 = page;
    }

    /// # Safety
    /// The page must be in this list.
    unsafe fn remove(&mut self, page: *mut Page) {
        // SAFETY: the pages of the list are allocated, and their lock is held.
        unsafe {
            let Page { previous, next, .. } = *page;
            *previous.as_mut().map_or(&mut self.0, |previous| &mut previous.next) = next;
            if let Some(next) = next.as_mut() {
                next.previous = previous;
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

/// Returns an uninitialized cell. Panics if no cell has this size.
pub(crate) fn allocate(size: usize) -> NonNull<u8> {
    count(size as isize);
    let mut open = Open::lock(size);
    if open.0.is_null() {
        let capacity = ((PAGE.size() - size_of::<Page>()) / size) as u32;
        // SAFETY: the layout is large enough and aligned for the start of a page.
        unsafe {
            let page = System.alloc(PAGE).cast::<Page>();
            if page.is_null() {
                handle_alloc_error(PAGE);
            }
            page.write(Page {
                previous: null_mut(),
                next: null_mut(),
                freed: null_mut(),
                in_use: 0,
                capacity,
            });
            open.add(page);
        }
    }
    let page = open.0;
    // SAFETY: a page of the list has a free cell. If none was freed, those in use are its first ones.
    unsafe {
        let mut cell = (*page).freed;
        if cell.is_null() {
            cell = page.add(1).cast::<u8>().add((*page).in_use as usize * size);
        } else {
            (*page).freed = cell.cast::<*mut u8>().read();
        }
        (*page).in_use += 1;
        if (*page).in_use == (*page).capacity {
            open.remove(page);
        }
        NonNull::new_unchecked(cell)
    }
}

/// Frees a cell, and its page if that is empty and another one has room.
///
/// # Safety
/// [`allocate`] must have returned the cell for this size, and nothing may use it any more.
pub(crate) unsafe fn free(cell: NonNull<u8>, size: usize) {
    count(-(size as isize));
    let page = page_of(cell);
    let mut open = Open::lock(size);
    // SAFETY: the cell has kept its page allocated. A page is in the list unless it is full.
    unsafe {
        if (*page).in_use == (*page).capacity {
            open.add(page);
        }
        cell.cast::<*mut u8>().write((*page).freed);
        (*page).freed = cell.as_ptr();
        (*page).in_use -= 1;
        if (*page).in_use == 0 && !(open.0 == page && (*page).next.is_null()) {
            open.remove(page);
            drop(open);
            System.dealloc(page.cast(), PAGE);
        }
    }
}

/// Whether the content of a cell should move to a new one: its page has much room, and new cells come
/// from another page.
///
/// # Safety
/// [`allocate`] must have returned the cell for this size, and it must not be freed.
pub(crate) unsafe fn should_move(cell: NonNull<u8>, size: usize) -> bool {
    let (page, open) = (page_of(cell), Open::lock(size));
    // SAFETY: the cell keeps its page allocated, and the lock is held.
    page != open.0 && unsafe { (*page).in_use < (*page).capacity / 8 * 7 }
}

fn page_of(cell: NonNull<u8>) -> *mut Page {
    cell.as_ptr().map_addr(|address| address & !(PAGE.align() - 1)).cast()
}
