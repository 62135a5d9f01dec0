//! The basic types: node names, epochs, addresses, flags, slots and sets of slots.

pub(crate) mod address;
pub(crate) mod files;
pub(crate) mod id;
pub(crate) mod key_slot;
pub(crate) mod shard_id;
pub(crate) mod slot;
