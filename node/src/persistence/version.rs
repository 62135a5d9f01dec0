//! The version of what only Slotproof stores: `nodes.conf.durable`, `nodes.conf.reports`, and its
//! own fields in RDB files and annotations in append-only files (docs/reference/formats.md).
//!
//! A file without a number has version 1. Each number stands where Redis, and nodes that know of no
//! numbers, skip it.

use std::fmt;

/// The version that is written, and the latest one that is read.
pub(crate) const VERSION: u64 = 1;
/// The field of an RDB file that has the version.
pub(crate) const FIELD: &str = "slotproof-format";
/// How the line with the version begins, in all other files.
pub(crate) const LINE_START: &str = "#slotproof-format ";

/// A version that this program does not read, as the file names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LaterVersion(String);

impl fmt::Display for LaterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "it has Slotproof format version {}, and this release reads up to version {VERSION}. Use the release that \
             has written it, or a later one",
            self.0
        )
    }
}

impl std::error::Error for LaterVersion {}

/// Whether a field of an RDB file is one that only Slotproof writes. The version stands before it.
pub(crate) fn covers_field(name: &str) -> bool {
    name.starts_with("slotproof-")
}

/// Returns the line that names the version, without a line end.
pub(crate) fn line() -> String {
    format!("{LINE_START}{VERSION}")
}

/// Refuses a later version. Text that is no number names no version: a crash may have torn it.
pub(crate) fn check(number: &[u8]) -> Result<(), LaterVersion> {
    /// How many digits a message shows.
    const SHOWN: usize = 20;
    let digits = number.iter().take_while(|b| b.is_ascii_digit()).take(SHOWN);
    let digits: String = digits.map(|&b| char::from(b)).collect();
    match digits.parse::<u128>() {
        Ok(version) if version > VERSION.into() => Err(LaterVersion(digits)),
        _ => Ok(()),
    }
}

/// Refuses a text that begins with the line of a later version.
pub(crate) fn check_line(text: &[u8]) -> Result<(), LaterVersion> {
    text.strip_prefix(LINE_START.as_bytes()).map_or(Ok(()), check)
}
