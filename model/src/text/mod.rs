//! The state of a node as text: the file `nodes.conf`, and the replies of CLUSTER NODES, SLOTS,
//! SHARDS and INFO.

pub(crate) mod fields;
pub(crate) mod node_line;
pub mod nodes_conf;
pub mod view;
pub(crate) mod words;
