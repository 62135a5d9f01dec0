//! Returns the free pages of glibc's heap to the system, in short steps.
//!
//! `malloc_trim` does that in one go, for up to 0.3 s for each GB, and no thread can use the heap
//! meanwhile. So this allocates the gaps, from large to small, discards their pages, and frees them again.

use std::ffi::c_void;
use std::ops::Range;
use std::ptr::NonNull;

/// The most bytes that one step discards.
const LARGEST_PIECE: usize = 1 << 20;
/// `malloc_trim` is quick in a process with at most this many resident bytes.
const SMALL_PROCESS: usize = 32 << 20;

/// One pass over the gaps of the heap.
pub(crate) struct Release {
    /// The addresses of the heap when the pass began. A piece from elsewhere shows that no gap fits.
    heap: Range<usize>,
    /// The size of the next piece, in bytes.
    size: usize,
    /// The piece that was taken last. Each piece begins with the address of the one before.
    taken: Option<NonNull<c_void>>,
}

impl Release {
    pub(crate) fn begin() -> Self {
        let heap = heap().unwrap_or_default();
        Self { size: if heap.is_empty() { 0 } else { LARGEST_PIECE }, heap, taken: None }
    }

    /// Takes or frees one piece. Returns false at the end.
    pub(crate) fn step(&mut self) -> bool {
        if self.size > super::page_size() * 3 / 2 {
            self.take();
        } else if !self.free() {
            if self.heap.is_empty() || super::resident().anonymous <= SMALL_PROCESS {
                // This also reaches the smallest gaps, and the heaps of other threads.
                // SAFETY: any thread may call this function at any time.
                unsafe { libc::malloc_trim(0) };
            }
            return false;
        }
        true
    }

    fn take(&mut self) {
        let page = super::page_size();
        // SAFETY: a piece in the heap is not null. It is aligned for an address and is used only here.
        // The discarded pages lie within it, behind that address.
        unsafe {
            let piece = libc::malloc(self.size);
            if piece.addr() < self.heap.start || piece.addr() + self.size > self.heap.end {
                libc::free(piece);
                // With small steps one piece covers most of a gap. Each piece keeps one page.
                self.size -= self.size / 8;
                return;
            }
            piece.cast::<Option<NonNull<c_void>>>().write(self.taken);
            self.taken = NonNull::new(piece);
            let start = (piece.addr() + size_of::<usize>()).next_multiple_of(page);
            let len = (piece.addr() + self.size - start) / page * page;
            libc::madvise(piece.with_addr(start), len, libc::MADV_DONTNEED);
        }
    }

    /// Frees a piece. Returns false if there is none.
    fn free(&mut self) -> bool {
        let Some(piece) = self.taken else { return false };
        // SAFETY: `take` has allocated the piece and written its first word.
        unsafe {
            self.taken = piece.cast().read();
            libc::free(piece.as_ptr());
        }
        true
    }
}

impl Drop for Release {
    fn drop(&mut self) {
        while self.free() {}
    }
}

/// Returns the addresses of the main heap, if this thread allocates there.
fn heap() -> Option<Range<usize>> {
    /// The position of `start_brk` among the fields that follow the name of the program.
    const START: usize = 44;
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let start = stat.rsplit_once(") ")?.1.split(' ').nth(START)?.parse().ok().filter(|start| *start > 0)?;
    // This is too large for the cache, which may hold memory of other threads.
    let probe = std::hint::black_box(Vec::<u8>::with_capacity(2048));
    // SAFETY: with 0 the function changes nothing.
    let end = unsafe { libc::sbrk(0) }.addr();
    Some(start..end).filter(|heap| end != usize::MAX && heap.contains(&probe.as_ptr().addr()))
}
