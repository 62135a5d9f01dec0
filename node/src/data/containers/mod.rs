//! The structures that hold keys and members in memory.

pub(super) mod bytes;
pub(super) mod chunk;
pub(super) mod chunks;
pub(super) mod dict;
pub(crate) mod element;
pub(super) mod index;
pub(super) mod ints;
pub(crate) mod listpack;
mod long_index;
pub(super) mod ordered;
mod packed_vec;
pub(super) mod rank_list;
pub(super) mod rank_tree;
pub(crate) mod record;
pub(super) mod row;
mod short_index;
pub(super) mod slot_map;
mod tags;
