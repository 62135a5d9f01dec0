//! Pages for [cells](super::cells). They come from the system in large pieces, and go back one by one, so an
//! empty page needs no free neighbour to be of use elsewhere.

use std::alloc::{Layout, handle_alloc_error};
use std::ptr::{NonNull, null_mut};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The size of a page in bytes. Its address is a multiple of it.
pub(super) const PAGE: usize = 16 * 1024;
/// How many pages are mapped at once. One takes memory only when it is written.
const MAPPED: usize = 256;
/// How many free pages keep their memory.
const KEPT: usize = 16;

struct Pool {
    /// Free pages that have memory, and their number.
    kept: [*mut u8; KEPT],
    kept_len: usize,
    /// Free pages without memory. The next one is the last.
    blank: Vec<NonNull<u8>>,
}

// SAFETY: free pages belong to no thread.
unsafe impl Send for Pool {}

impl Pool {
    fn lock() -> MutexGuard<'static, Self> {
        static POOL: Mutex<Pool> =
            Mutex::new(Pool { kept: [null_mut(); KEPT], kept_len: 0, blank: Vec::new() });
        POOL.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The list belongs to no thread either, so it does not count as memory in use.
    fn add_blank(&mut self, pages: impl Iterator<Item = NonNull<u8>>) {
        let before = super::balance();
        self.blank.extend(pages);
        super::count(before.wrapping_sub(std::hint::black_box(super::balance as fn() -> isize)()));
    }

    fn map(&mut self) {
        let (access, kind) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANON);
        // SAFETY: a new mapping changes no memory that is in use.
        let start = unsafe { libc::mmap(null_mut(), (MAPPED + 1) * PAGE, access, kind, -1, 0) };
        let Some(start) = NonNull::new(start.cast::<u8>()).filter(|_| start != libc::MAP_FAILED) else {
            handle_alloc_error(Layout::new::<[u8; PAGE]>())
        };
        let skipped = start.addr().get().wrapping_neg() % PAGE;
        // SAFETY: the mapping has one page more than these, so they lie within it.
        self.add_blank((0..MAPPED).rev().map(|n| unsafe { start.add(skipped + n * PAGE) }));
    }
}

/// Returns a page with any content.
pub(super) fn take() -> NonNull<u8> {
    let mut pool = Pool::lock();
    if let Some(last) = pool.kept_len.checked_sub(1)
        && let Some(page) = NonNull::new(pool.kept[last])
    {
        pool.kept_len = last;
        return page;
    }
    loop {
        match pool.blank.pop() {
            Some(page) => return page,
            None => pool.map(),
        }
    }
}

/// Frees a page.
///
/// # Safety
/// [`take`] must have returned it, and nothing may use it any more.
pub(super) unsafe fn give_back(page: NonNull<u8>) {
    let mut pool = Pool::lock();
    let len = pool.kept_len;
    if len < KEPT {
        (pool.kept[len], pool.kept_len) = (page.as_ptr(), len + 1);
        return;
    }
    drop(pool);
    // A system with larger pages would discard the neighbours too.
    if PAGE.is_multiple_of(super::page_size()) {
        // SAFETY: these are whole pages of the system, and their content is not needed.
        unsafe { libc::madvise(page.as_ptr().cast(), PAGE, libc::MADV_DONTNEED) };
    }
    Pool::lock().add_blank(std::iter::once(page));
}
