//! The structures that hold keys and members in memory.

pub(super) mod chunk;
pub(super) mod dict;
pub(super) mod index;
pub(super) mod ints;
pub(crate) mod listpack;
mod packed_vec;
pub(super) mod rank_list;
mod rank_tree;
pub(super) mod record;
pub(super) mod row;
pub(super) mod slot_map;
mod tags;
