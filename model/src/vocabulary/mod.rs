//! The values that inputs, effects and the state of a node are made of. They are data: the rules about
//! them stand in `protocol`, `migration` and `views`, which also have their text.
//!
//! Traces store these types by position. So a new variant goes last, and a new field needs a new format.

pub(crate) mod ballot;
pub(crate) mod command;
pub(crate) mod handover;
pub(crate) mod job;
pub(crate) mod own_slots;
pub(crate) mod stream;
pub(crate) mod view;
pub(crate) mod view_call;
