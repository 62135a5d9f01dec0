//! What a reader finds in an RDB file, or why it cannot go on.

use crate::data::{UseNote, Value};
use std::fmt;

/// An item of a file.
#[derive(Debug, PartialEq)]
pub enum Item {
    /// A field about the file.
    Field {
        /// The name of the field.
        name: Vec<u8>,
        /// The value of the field.
        value: Vec<u8>,
    },
    /// The number of keys that follow for a database.
    Sizes {
        /// The number of the database.
        db: usize,
        /// The number of keys.
        keys: u64,
        /// The number of keys that have an expiry.
        expires: u64,
    },
    /// A key with its value.
    Key {
        /// The number of the database of the key.
        db: usize,
        /// The name of the key.
        key: Vec<u8>,
        /// The value of the key.
        value: Value,
        /// When the key expires, as Unix time in milliseconds.
        expiry: Option<i64>,
        /// The last use of the key, if the file contains it.
        used: Option<UseNote>,
    },
    /// A library of functions.
    Library {
        /// The text of the library.
        text: Vec<u8>,
    },
    /// A slice of a large value. The item with its key follows when the value is complete.
    Slice,
    /// A key whose value is a collection without elements. Old versions of Redis could write such
    /// keys.
    Empty {
        /// The name of the key.
        key: Vec<u8>,
    },
    /// The end of the file. Its checksum is correct.
    End,
}

/// The error of a file that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadFile {
    /// The offset in bytes where the bad entry begins, or the bad slice of a large value.
    pub offset: u64,
    /// The reason.
    pub why: String,
}

impl fmt::Display for BadFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at offset {}", self.why, self.offset)
    }
}

impl std::error::Error for BadFile {}
