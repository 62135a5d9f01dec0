//! The data and the writes of Redis 7.2 to 8.8 and of Valkey 8 and 9.

/// The commands for data that Redis 7.0 does not have.
pub(crate) const COMMANDS: [&str; 12] = [
    "hexpire",
    "hexpireat",
    "hexpiretime",
    "hgetdel",
    "hgetex",
    "hpersist",
    "hpexpire",
    "hpexpireat",
    "hpexpiretime",
    "hpttl",
    "hsetex",
    "httl",
];
