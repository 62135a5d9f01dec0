//! Storage and speed: interned nodes and messages, and memoised steps of nodes. Nothing here changes which
//! states a world has.

pub(super) mod contents;
pub(super) mod data;
pub(in crate::check) mod edit;
pub(super) mod few;
pub(super) mod gates;
pub(in crate::check) mod memo;
pub(in crate::check) mod messages;
pub(super) mod nodes_conf;
pub(in crate::check) mod parts;
pub(in crate::check) mod reads;
pub(in crate::check) mod tables;
pub(super) mod traffic;
