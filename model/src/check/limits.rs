//! The limits on what the checker reads. Input beyond one of them is refused before any other work.
//! `docs/reference/limits.md` lists them.

/// The greatest size of a scenario file, in bytes.
pub const MAX_WORLD_BYTES: usize = 1 << 20;
/// The greatest size of a text in a scenario, and so of a condition, in bytes.
pub const MAX_TEXT_BYTES: usize = 8 << 10;
/// The greatest number of entries in a list or a table of a scenario.
pub const MAX_LIST_ENTRIES: usize = 1_000;
/// The greatest depth of a condition. Each `.name`, comparison or sum is one level above its parts.
pub const MAX_CONDITION_DEPTH: usize = 200;

/// The greatest size of a file with counterexamples, in bytes.
pub const MAX_COUNTEREXAMPLE_BYTES: usize = 64 << 20;
/// The greatest size of a line in such a file, in bytes.
pub const MAX_LINE_BYTES: usize = 32 << 10;
/// The greatest number of counterexamples in one file.
pub const MAX_COUNTEREXAMPLES: usize = 5_000;
/// The greatest number of steps in one counterexample.
pub const MAX_STEPS: usize = 2_000;
