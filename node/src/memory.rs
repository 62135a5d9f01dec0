//! An allocator that counts how much memory is in use.
//!
//! A program chooses its allocator, not this library. A program that runs a server declares this
//! one:
//!
//! ```
//! use slotproof_node::memory::Counting;
//!
//! #[global_allocator]
//! static ALLOCATOR: Counting = Counting;
//! # fn main() {}
//! ```
//!
//! Each thread has its own counter, so that threads never wait for each other. One thread runs
//! commands. The other threads report to it how much they have allocated and freed.

#![allow(unsafe_code)]

pub(crate) mod cells;
pub(crate) mod defrag;
mod pages;
#[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), path = "memory/no_release.rs")]
pub(crate) mod release;

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::{Arc, Once};

thread_local! {
    static USED: Cell<isize> = const { Cell::new(0) };
}

/// The allocator of the tests of this crate.
#[cfg(test)]
#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The system's allocator, with a counter for the bytes in use. With another allocator all numbers
/// here are zero, and `maxmemory` has no effect.
#[derive(Debug)]
pub struct Counting;

/// Returns how many bytes the system's allocator takes for an allocation of `size` bytes: one word
/// more, rounded up to a multiple of two words, and at least four words.
pub(crate) const fn taken(size: usize) -> usize {
    let size = (size + 8 + 15) & !15;
    if size < 32 { 32 } else { size }
}

/// Returns the memory of an array with room for `capacity` elements. An empty one has no allocation.
pub(crate) const fn of_array<T>(capacity: usize) -> usize {
    if capacity == 0 { 0 } else { taken(capacity * size_of::<T>()) }
}

/// Returns the memory that a shared list takes, without what its elements refer to.
pub(crate) fn of_shared<T>(list: &Arc<Vec<T>>) -> usize {
    let counters = 2 * size_of::<usize>();
    taken(counters + size_of::<Vec<T>>()) + taken(list.capacity() * size_of::<T>())
}

/// Gives a stored buffer room for `len` bytes. If it must grow, it also gets an eighth of its old
/// length, and at most 1 MiB. A `Vec` would double.
pub(crate) fn make_room(bytes: &mut Vec<u8>, len: usize) {
    if bytes.capacity() < len {
        bytes.reserve_exact(len - bytes.len() + (bytes.len() / 8).min(1 << 20));
    }
}

fn count(change: isize) {
    // A thread that is ending has no counter any more, and does not need one.
    let _ = USED.try_with(|used| used.set(used.get().wrapping_add(change)));
}

// SAFETY: every call goes to the system's allocator with the arguments as they came, and its
// results go back as they are. Counting touches a thread-local integer without a destructor: it
// allocates nothing and does not unwind.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the contract of `alloc`.
        let memory = unsafe { System.alloc(layout) };
        if !memory.is_null() {
            count(taken(layout.size()) as isize);
        }
        memory
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the contract of `alloc_zeroed`.
        let memory = unsafe { System.alloc_zeroed(layout) };
        if !memory.is_null() {
            count(taken(layout.size()) as isize);
        }
        memory
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        count(-(taken(layout.size()) as isize));
        // SAFETY: the caller keeps the contract of `dealloc`; `memory` came from `System`.
        unsafe { System.dealloc(memory, layout) }
    }

    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller keeps the contract of `realloc`; `memory` came from `System`.
        let moved = unsafe { System.realloc(memory, layout, size) };
        if !moved.is_null() {
            count(taken(size) as isize - taken(layout.size()) as isize);
        }
        moved
    }
}

/// Makes the system's allocator join freed pieces of memory at once. By default it sets small
/// pieces aside and joins all of them later in one go. After another thread has freed a large
/// value, this thread would wait for that: 60 ms for a hash of a million fields.
pub(crate) fn join_at_once() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        unsafe extern "C" {
            fn mallopt(param: i32, value: i32) -> i32;
        }
        /// The size up to which pieces are put aside, in bytes (`malloc.h`).
        const M_MXFAST: i32 = 1;
        // SAFETY: this is the function of glibc, and any thread may call it at any time.
        unsafe { mallopt(M_MXFAST, 0) };
    }
}

/// Lets the allocator keep up to 32 MiB at the end of its heap. Otherwise it returns long buffers to the
/// system, and the next ones take a fault for each page. glibc keeps twice the largest mapping that was freed.
pub(crate) fn expect_long_buffers() {
    static DONE: Once = Once::new();
    DONE.call_once(|| {
        let mut untouched = Vec::<u8>::new();
        let _ = untouched.try_reserve_exact(16 << 20);
        std::hint::black_box(untouched);
    });
}

/// Asks the processor to load the byte at an address into its cache, and does not wait for it. Any
/// address is allowed.
#[inline(always)]
pub(crate) fn prefetch<T>(address: *const T) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: every such processor has the instruction. It changes no memory, and never faults.
    unsafe {
        std::arch::x86_64::_mm_prefetch(address.cast(), std::arch::x86_64::_MM_HINT_T0);
    }
    #[cfg(target_arch = "aarch64")]
    // SAFETY: every such processor has the instruction. It changes no memory, and never faults.
    unsafe {
        std::arch::asm!("prfm pldl1keep, [{}]", in(reg) address, options(nostack, readonly, preserves_flags));
    }
    let _ = address;
}

/// Does [`prefetch`] for each line of the cache that a value covers.
#[inline]
pub(crate) fn prefetch_all<T: ?Sized>(value: &T) {
    const LINE: usize = 64;
    let start = std::ptr::from_ref(value).cast::<u8>();
    let lines = (start.addr() % LINE + size_of_val(value)).div_ceil(LINE);
    (0..lines).for_each(|line| prefetch(start.wrapping_add(line * LINE)));
}

/// The memory that the system provides for this process, in bytes.
pub(crate) struct Resident {
    pub(crate) all: usize,
    /// The part that belongs to no file, so without the program's code.
    pub(crate) anonymous: usize,
}

/// Asks the system for the resident memory. It is 0 without `/proc`.
pub(crate) fn resident() -> Resident {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let [all, of_files] = [1, 2].map(|at| {
        statm.split(' ').nth(at).and_then(|pages| pages.parse::<usize>().ok()).unwrap_or(0) * page_size()
    });
    Resident { all, anonymous: all.saturating_sub(of_files) }
}

fn page_size() -> usize {
    // SAFETY: the function only reads a value.
    usize::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).unwrap_or(4096)
}

/// Returns the memory that this thread has in use, in bytes.
pub fn used() -> usize {
    usize::try_from(USED.get()).unwrap_or(0)
}

/// Returns the bytes that this thread has allocated, minus the bytes that it has freed. The result
/// is negative if it has freed more memory of other threads.
pub fn balance() -> isize {
    USED.get()
}

/// Notes that another thread has freed this number of bytes, which this thread had allocated.
pub(crate) fn freed_elsewhere(bytes: isize) {
    count(-bytes);
}

#[cfg(test)]
mod tests {
    use super::used;

    #[test]
    fn memory_is_counted_until_it_is_freed() {
        let before = used();
        let mut bytes = vec![1u8; 1 << 20];
        assert!(used() - before >= 1 << 20);
        bytes.extend(std::iter::repeat_n(2, 1 << 20));
        assert!(used() - before >= 2 << 20);
        drop(bytes);
        assert_eq!(used(), before);
    }
}
