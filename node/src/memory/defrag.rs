//! Moves allocations, so that free memory joins to whole pages.
//!
//! After many deletions nearly each page still holds something. The allocator of glibc puts a copy
//! into the smallest gap that fits, and the old place joins the two gaps beside it. So each pass over
//! all data leaves fewer and larger gaps. A move changes no capacity, and so not the memory in use.

use std::cell::Cell;
use std::collections::VecDeque;
use std::hint::black_box;
use std::mem::MaybeUninit;
use std::sync::Arc;

/// A larger allocation stays, because it shares few of its pages. In bytes.
pub(crate) const LARGEST: usize = 64 * 1024;

thread_local! {
    static MOVED: Cell<u64> = const { Cell::new(0) };
}

/// Counts the new place of an allocation.
pub(crate) fn counted<T>(new: T) -> T {
    MOVED.set(MOVED.get() + 1);
    new
}

/// Returns how many allocations this thread has moved since the last call.
pub(crate) fn take_moved() -> u64 {
    MOVED.take()
}

/// Data that can move its allocations, a few at a time.
pub(crate) trait Defrag {
    /// Moves the part with this number, if it exists. Returns whether further parts may follow.
    /// The data may change between two calls. Then an allocation moves twice or stays.
    fn defrag(&mut self, part: usize) -> bool;
}

impl<T: Defrag> Defrag for Box<T> {
    fn defrag(&mut self, part: usize) -> bool {
        if part == 0 {
            boxed(self);
        }
        (**self).defrag(part)
    }
}

impl<T: Defrag> Defrag for Option<T> {
    fn defrag(&mut self, part: usize) -> bool {
        self.as_mut().is_some_and(|it| it.defrag(part))
    }
}

/// Runs `allocate`, which takes `size` bytes, past the allocator's cache for that size. The cache is full
/// afterwards. Otherwise the place that is freed next would go there, and the next copy would take it.
pub(crate) fn in_gap<T>(size: usize, allocate: impl FnOnce() -> T) -> T {
    const LARGEST_CACHED: usize = 1032;
    /// glibc 2.36 keeps this number of places of each size.
    const CACHED: usize = 7;
    /// This also fills a larger cache, and small values end up closer together.
    const PLACES: usize = 16;
    if size > LARGEST_CACHED {
        return counted(allocate());
    }
    // New places cannot always refill the cache: a gap that is too small to split has another size.
    let place = |()| Vec::<u8>::with_capacity(size);
    let cached = black_box([(); CACHED].map(place));
    let new = black_box(allocate());
    drop(cached);
    black_box([(); PLACES].map(place));
    counted(new)
}

/// Replaces the owner of one allocation of `size` bytes by a copy.
pub(crate) fn with<T>(owner: &mut T, size: usize, copy: impl FnOnce(&mut T) -> T) {
    if (1..=LARGEST).contains(&size) {
        *owner = in_gap(size, || copy(owner));
    }
}

/// Moves a box, but not what its content refers to. The following functions are shallow too.
pub(crate) fn boxed<T>(owner: &mut Box<T>) {
    let mut new = in_gap(size_of::<T>(), Box::<T>::new_uninit);
    // SAFETY: the content moves to the new box, and the old one is freed without dropping it. Nothing
    // can panic while both have it.
    unsafe {
        new.write(std::ptr::read(&**owner));
        let old = std::mem::replace(owner, new.assume_init());
        drop(Box::from_raw(Box::into_raw(old).cast::<MaybeUninit<T>>()));
    }
}

pub(crate) fn bytes(owner: &mut Box<[u8]>) {
    with(owner, owner.len(), |old| old.clone());
}

pub(crate) fn vec<T>(owner: &mut Vec<T>) {
    with(owner, owner.capacity() * size_of::<T>(), |old| {
        let mut new = Vec::with_capacity(old.capacity());
        new.append(old);
        new
    });
}

pub(crate) fn deque<T>(owner: &mut VecDeque<T>) {
    with(owner, owner.capacity() * size_of::<T>(), |old| {
        let mut new = VecDeque::with_capacity(old.capacity());
        new.append(old);
        new
    });
}

/// Moves a list, unless it has another owner.
pub(crate) fn shared<T>(owner: &mut Arc<Vec<T>>) {
    if let Some(mut list) = Arc::get_mut(owner).map(std::mem::take) {
        vec(&mut list);
        with(owner, size_of::<([usize; 2], Vec<T>)>(), |_| Arc::new(list));
    }
}
