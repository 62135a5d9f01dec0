//! Hides passwords of the command line from the list of processes, which all users can read.
//!
//! The system shows the memory in which the process got its arguments, so they are overwritten there.
//! `std::env::args` reads that memory too. All code that needs the arguments calls [`arguments`] instead.

use std::ffi::OsString;
use std::ops::Range;
use std::sync::LazyLock;

/// Returns the command line as it was given, with the name of the program.
pub fn arguments() -> &'static [OsString] {
    static GIVEN: LazyLock<Vec<OsString>> = LazyLock::new(|| std::env::args_os().collect());
    &GIVEN
}

/// Overwrites parts of [`arguments`] with stars. Each part is the position of an argument, and a range
/// of its bytes. Call it before other threads start. It does nothing on an unknown system.
#[allow(unsafe_code)]
pub fn hide(parts: impl IntoIterator<Item = (usize, Range<usize>)>) {
    let given = arguments();
    for (position, part) in parts {
        let Some(len) = given.get(position).map(|it| it.len()) else { continue };
        let part = part.start..part.end.min(len);
        if let Some(start) = start_of(position).filter(|_| !part.is_empty()) {
            // SAFETY: `start` is the beginning of this argument, which has `len` writable bytes for the
            // whole life of the process. No reference points to them.
            unsafe { start.add(part.start).write_bytes(b'*', part.len()) };
        }
    }
}

/// Returns where an argument is in memory. The arguments follow each other, each with a zero byte.
#[cfg(target_os = "linux")]
fn start_of(position: usize) -> Option<*mut u8> {
    /// The place of `arg_start` among the fields after the name. `arg_end` follows it.
    const ARG_START: usize = 45;
    let status = std::fs::read("/proc/self/stat").ok()?;
    let status = String::from_utf8_lossy(&status);
    let mut fields = status.rsplit_once(") ")?.1.split(' ').skip(ARG_START).map(str::parse::<usize>);
    let (start, end) = (fields.next()?.ok()?, fields.next()?.ok()?);
    // They are counted from the end, because a loader that runs the program has its own name before them.
    let rest: usize = arguments().get(position..)?.iter().map(|it| it.len() + 1).sum();
    end.checked_sub(rest).filter(|at| *at >= start).map(std::ptr::with_exposed_provenance_mut)
}

#[cfg(target_vendor = "apple")]
#[allow(unsafe_code)]
fn start_of(position: usize) -> Option<*mut u8> {
    // SAFETY: the table has an entry for each argument.
    (position < arguments().len()).then(|| unsafe { (*(*libc::_NSGetArgv()).add(position)).cast() })
}

#[cfg(not(any(target_os = "linux", target_vendor = "apple")))]
fn start_of(_: usize) -> Option<*mut u8> {
    None
}
