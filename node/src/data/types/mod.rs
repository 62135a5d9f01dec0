//! The types of values that clients see.

pub(super) mod hash;
pub(super) mod list;
pub(super) mod set;
pub(super) mod stream;
pub(super) mod value;
pub(super) mod zset;
