//! The append-only file, which holds all writes as requests (aof.c).
//!
//! It has several parts in a directory of its own. A base holds the data set of one moment, and
//! incremental files hold the writes since then. The manifest names the parts.

mod files;
pub(crate) mod holes;
mod manifest;
mod reader;

pub(crate) use files::{AppendedFile, Directory, reason};
pub use manifest::{BadManifest, Manifest, Part};
pub use reader::{AofReader, Damage};
