//! Which versions and types of values this server reads, and the names of those that it lacks.
//!
//! Redis and Valkey share the versions up to 11. After that, equal numbers of types mean different
//! things, so the version decides: 12 to 79 is Redis, and 80 or more is Valkey.

use super::read::Reader;
use super::{RDB_VERSION, kind, opcode};
use crate::data::EncodingLimits;

/// The version of Valkey 9.
pub(super) const VALKEY_9: u16 = 80;

/// Whether data of this RDB version can be read: up to Redis 8.8, and Valkey 9.0 and 9.1.
pub(super) const fn is_readable(version: u16) -> bool {
    matches!(version, 1..=14 | VALKEY_9)
}

/// The form of data for which version 10 has none: hashes with expiring fields, and streams with
/// idempotent producers. Neither server reads that of the other one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    /// Version 12, which Redis reads since 7.4.
    #[default]
    Redis,
    /// Version 80, which Valkey reads since 9.0.
    Valkey,
    /// Version 13, which Redis reads since 8.6. It alone has idempotent producers.
    Redis8,
}

impl Dialect {
    /// Returns the version of data that needs this form.
    pub(super) fn version(self) -> u16 {
        match self {
            Self::Redis => 12,
            Self::Redis8 => 13,
            Self::Valkey => VALKEY_9,
        }
    }
}

/// Returns the first bytes of a file. `dialect` is present if version 10 has no form for its data.
pub(super) fn header(dialect: Option<Dialect>) -> Vec<u8> {
    match dialect.map_or(RDB_VERSION, Dialect::version) {
        VALKEY_9 => format!("VALKEY{VALKEY_9:03}").into_bytes(),
        version => format!("REDIS{version:04}").into_bytes(),
    }
}

/// Stands for the name of a type that no known server has.
pub(super) const UNKNOWN: &str = "a value of an unknown type";

/// Returns the name of a type of values if this server lacks it.
pub(super) fn lacking(form: u8, version: u16) -> Option<&'static str> {
    Some(match (form, version == VALKEY_9) {
        (kind::MODULE_OLD | kind::MODULE, _) => "a value of a module",
        (0..=kind::STREAM_LISTPACKS_3, _) | (kind::HASH_OF_VALKEY, true) => return None,
        (kind::HASH_METADATA..=kind::STREAM_LISTPACKS_5, false) => return None,
        (22 | 23, false) => "a hash of a release candidate of Redis 7.4",
        (kind::ARRAY, false) => "an array",
        (opcode::KEY_METADATA, false) => "a key with metadata of a module",
        _ => UNKNOWN,
    })
}

/// Describes a type that this server lacks. `value` are the first bytes of a value of this type.
pub(super) fn describe(name: &str, form: u8, value: &[u8]) -> String {
    /// The id of a module's type has nine characters of six bits each, and ten bits for its version.
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let limits = EncodingLimits::default();
    let id = Reader::new(value, &limits, 0).plain_length();
    match id.filter(|id| matches!(form, kind::MODULE_OLD | kind::MODULE | opcode::MODULE) && id >> 10 > 0) {
        Some(id) => {
            let letter = |i: u64| char::from(LETTERS[(id >> (58 - 6 * i) & 63) as usize]);
            format!("{name} (type '{}')", (0..9).map(letter).collect::<String>())
        }
        None => format!("{name} (type {form})"),
    }
}
