//! Tells Linux how to share the cores while a dump keeps two threads busy.
//!
//! A thread that wakes on a busy core waits for the end of the running time slice, which takes more than a
//! millisecond by default. Since Linux 6.12 a thread can ask for shorter slices. Earlier versions ignore that.

use std::cell::Cell;

/// The shortest time slice that Linux gives, in nanoseconds.
const SHORT_NS: u64 = 100_000;
/// By how much a helper is nicer than the thread that serves clients. That one then weighs three times as much.
const NICER: i32 = 5;

thread_local! {
    static DUMPS: Cell<usize> = const { Cell::new(0) };
}

/// Lets the calling thread give way to those that serve clients, for the rest of its life.
pub(super) fn become_helper() {
    ask_for(SHORT_NS, NICER);
}

/// Gives the thread that creates it short time slices, for as long as one of these exists.
#[derive(Debug)]
pub(super) struct ShortSlices(());

impl ShortSlices {
    pub(super) fn new() -> Self {
        if DUMPS.replace(DUMPS.get() + 1) == 0 {
            ask_for(SHORT_NS, 0);
        }
        Self(())
    }
}

impl Drop for ShortSlices {
    fn drop(&mut self) {
        if DUMPS.replace(DUMPS.get().saturating_sub(1)) == 1 {
            ask_for(0, 0);
        }
    }
}

/// Sets the time slice of this thread, where 0 is the default, unless an operator has chosen a scheduling policy.
/// A failure changes nothing.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn ask_for(slice_ns: u64, nicer: i32) {
    /// `struct sched_attr` in its first version.
    #[derive(Default)]
    #[repr(C)]
    struct Attributes {
        size: u32,
        policy: u32,
        flags: u64,
        nice: i32,
        priority: u32,
        runtime: u64,
        deadline: u64,
        period: u64,
    }
    let (mut own, size) = (Attributes::default(), size_of::<Attributes>() as u32);
    // SAFETY: both calls use only this many bytes at the address, and concern only this thread.
    unsafe {
        if libc::syscall(libc::SYS_sched_getattr, 0, &raw mut own, size, 0) == 0 && own.policy == 0 {
            (own.size, own.runtime, own.nice) = (size, slice_ns, (own.nice + nicer).min(19));
            libc::syscall(libc::SYS_sched_setattr, 0, &raw const own, 0);
        }
    }
}

#[cfg(not(target_os = "linux"))]
fn ask_for(_: u64, _: i32) {}
