//! Storage and speed: interned nodes and messages, and memoised steps. Nothing here changes which
//! states a world has.

pub(super) mod contents;
pub(super) mod data;
pub(super) mod direct;
pub(super) mod edit;
pub(super) mod few;
pub(super) mod memo;
pub(super) mod messages;
pub(super) mod nodes_conf;
pub(super) mod reads;
mod search;
pub(super) mod successors;
pub(super) mod tables;
pub(super) mod traffic;
pub(super) mod travel;
