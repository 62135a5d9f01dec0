//! Shares the cores with clients while a dump is written, or while a replica loads one.
//!
//! A thread that wakes on a busy core waits for the end of the running time slice, which takes more than a
//! millisecond by default. Since Linux 6.12 a thread can ask for shorter slices. Earlier versions ignore that.
//! The kernel may notice the end of a slice only at its next tick, so threads that serve no client also yield.

use std::cell::Cell;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// The shortest time slice that Linux gives, in nanoseconds.
const SHORT_NS: u64 = 100_000;
/// By how much a helper is nicer than the thread that serves clients. That one then weighs three times as much.
const NICER: i32 = 5;

thread_local! {
    static DUMPS: Cell<usize> = const { Cell::new(0) };
}

/// Lets a dump rest while clients are served, on a machine whose cores its two threads would fill. The kernel and
/// the clients there would otherwise wait for a core.
#[derive(Debug)]
pub(super) struct Rests {
    has_few_cores: bool,
    /// The short turns that have followed each other without a rest.
    turns: u32,
    /// The number of commands at the last rest.
    commands: u64,
    is_resting: bool,
}

impl Rests {
    pub(super) fn new() -> Self {
        static HAS_FEW_CORES: LazyLock<bool> =
            LazyLock::new(|| std::thread::available_parallelism().is_ok_and(|cores| cores.get() <= 2));
        Self { has_few_cores: *HAS_FEW_CORES, turns: 0, commands: 0, is_resting: false }
    }

    /// Notes a turn. Returns whether it is the first one after a rest.
    pub(super) fn begin_turn(&mut self, is_short: bool) -> bool {
        // A server that is busy with clients leaves the dump only a third of its time anyway.
        self.turns = if is_short || self.is_resting { self.turns + 1 } else { 0 };
        std::mem::take(&mut self.is_resting)
    }

    /// Returns the rest that is due, when the server has run this number of commands.
    pub(super) fn due(&mut self, commands: u64) -> Duration {
        const TURNS: u32 = 12;
        /// The timer rounds this up to about a millisecond.
        const REST: Duration = Duration::from_micros(100);
        if self.turns >= TURNS {
            self.is_resting =
                std::mem::replace(&mut self.commands, commands) != commands && self.has_few_cores;
            self.turns = 0;
        }
        if self.is_resting { REST } else { Duration::ZERO }
    }
}

/// Lets the thread that creates it give way to others while it works on a dump.
#[derive(Debug)]
pub(crate) struct Yielding {
    _slices: ShortSlices,
    yielded: Instant,
}

impl Yielding {
    pub(crate) fn new() -> Self {
        Self { _slices: ShortSlices::new(), yielded: Instant::now() }
    }

    /// Also lowers the priority of this thread, for the rest of its life.
    pub(super) fn as_helper() -> Self {
        ask_for(SHORT_NS, NICER);
        Self::new()
    }

    /// Lets a thread run that waits for this core, if that is due.
    pub(crate) fn give_way(&mut self) {
        // A yield gives up at most one slice. So this thread keeps most of its share of a busy core.
        const BETWEEN: Duration = Duration::from_nanos(2 * SHORT_NS);
        if self.yielded.elapsed() >= BETWEEN {
            std::thread::yield_now();
            self.yielded = Instant::now();
        }
    }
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
///
/// A filter of system calls may kill the process for this request, as that of Debian's unit for redis-server
/// does. No call shows what a filter allows, so a thread that has one asks for nothing.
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
    if is_filtered() {
        return;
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

/// Whether this thread may have a filter of system calls.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn is_filtered() -> bool {
    // SAFETY: this request has no arguments, and only returns a number.
    unsafe { libc::prctl(libc::PR_GET_SECCOMP) != 0 }
}

#[cfg(not(target_os = "linux"))]
fn ask_for(_: u64, _: i32) {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_dump_beside_a_few_commands_on_few_cores_rests() {
        let rests_in_120_turns = |has_few_cores, is_short, commands_in_turn: u64| {
            let mut rests = Rests { has_few_cores, ..Rests::new() };
            let rests_after = |turn: &u64| {
                rests.begin_turn(is_short);
                !rests.due(turn * commands_in_turn).is_zero()
            };
            (1..=120).filter(rests_after).count()
        };
        assert_eq!(rests_in_120_turns(true, true, 1), 10);
        assert_eq!(rests_in_120_turns(true, true, 0), 0, "no client");
        assert_eq!(rests_in_120_turns(true, false, 1), 0, "a busy server");
        assert_eq!(rests_in_120_turns(false, true, 1), 0, "many cores");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn only_a_helper_lowers_its_priority() {
        let niceness = || {
            let status = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
            status.rsplit_once(") ").unwrap().1.split(' ').nth(16).unwrap().parse::<i32>().unwrap()
        };
        let own = niceness();
        let in_thread = |start: fn() -> Yielding| {
            let work = move || {
                start().give_way();
                niceness()
            };
            std::thread::spawn(work).join().unwrap()
        };
        assert_eq!(in_thread(Yielding::as_helper), if is_filtered() { own } else { (own + NICER).min(19) });
        assert_eq!(in_thread(Yielding::new), own, "a replica serves clients after its load");
        assert_eq!(niceness(), own);
    }
}
