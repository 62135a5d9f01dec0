//! Tells whether a power failure may have happened, and records what would survive one, for tests that
//! simulate it.
//!
//! `SLOTPROOF_DURABLE` in the environment names a file, which gets a line after each fsync. A test
//! ends the process, and then removes all data that no line names as durable.

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;
use std::sync::LazyLock;

static RECORD: LazyLock<Option<OsString>> = LazyLock::new(|| std::env::var_os("SLOTPROOF_DURABLE"));

/// Returns a number that changes with each start of the machine. It is 0 if the system has none, and if
/// a test simulates power failures.
pub(crate) fn boot_number() -> u32 {
    static NUMBER: LazyLock<Option<u32>> = LazyLock::new(|| {
        let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        u32::from_str_radix(id.get(..8)?, 16).ok().filter(|_| RECORD.is_none())
    });
    NUMBER.unwrap_or(0)
}

/// The part of a file that is durable.
#[derive(Clone, Copy, Debug)]
pub(super) enum What<'a> {
    /// This number of bytes from its start: the file has just been opened.
    Opened(u64),
    /// At least this number of bytes from its start.
    Length(u64),
    /// All of it; it is small and is replaced as a whole.
    Content(&'a [u8]),
}

/// Records the part of a file that is durable now.
#[allow(clippy::disallowed_methods, reason = "only tests read the record")]
pub(super) fn note(path: &Path, what: What<'_>) {
    let Some(record) = &*RECORD else { return };
    let name = path.file_name().unwrap_or_default().as_encoded_bytes().escape_ascii();
    let line = match what {
        What::Opened(bytes) => format!("opened {name} {bytes}"),
        What::Length(bytes) => format!("length {name} {bytes}"),
        What::Content(bytes) => format!("content {name} {}", bytes.escape_ascii()),
    };
    // The process may be killed while it writes this, so a whole line ends with a semicolon.
    let line = format!("\n{line};");
    // If this fails, the test misses a line and fails too.
    let _ = OpenOptions::new()
        .create(true)
        .append(true)
        .open(record)
        .and_then(|mut file| file.write_all(line.as_bytes()));
}
