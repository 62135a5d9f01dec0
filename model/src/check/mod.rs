//! The model checker (cargo feature `check`). A node does not contain any of this code.

pub mod cards;
pub mod compare;
mod environment;
pub mod explore;
pub mod language;
pub mod limits;
pub mod meanings;
pub mod old_phrases;
pub mod properties;
pub mod questions;
mod random;
pub mod retrace;
pub mod scenario;
pub mod search;
pub mod simulate;
pub mod spec;
pub mod world;
