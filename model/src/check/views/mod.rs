//! The worlds of linearizable shards. `docs/design/views.md` says what they cover.
//!
//! Each node has the real [`NodeState`](crate::NodeState), [`Gate`](crate::views::Gate) and
//! [`Confirmer`](crate::views::Confirmer). Executing a request and answering it are two steps, and so are
//! sending an acknowledgement and hearing it. Each reply is judged, and no loss is excused.
//!
//! | file | what it holds |
//! |---|---|
//! | `worlds.rs`, `table.rs` | the clusters, and the limits of their runs |
//! | `state.rs`, `cores.rs` | a state, and the steps of a core |
//! | `shell.rs`, `data.rs` | what a server does around its core: effects, streams, files and replies |
//! | `steps.rs` | what can happen in a state |
//! | `rest.rs` | whether a cluster serves again when the faults end |
//! | `refine.rs` | whether each step is a sequence of actions of `views.spec` |
//! | `search.rs` | Stateright's search, and random runs |

mod cores;
mod data;
mod refine;
mod rest;
mod search;
mod shell;
mod state;
mod steps;
mod table;
#[cfg(test)]
mod tests;
mod worlds;

pub use search::Explored;
pub use worlds::ViewWorld;
