//! The model checker (cargo feature `check`). A node does not contain any of this code.

pub mod cards;
pub mod compare;
mod environment;
pub mod explore;
pub mod hunt;
pub mod language;
pub mod limits;
#[doc(hidden)]
pub mod meanings;
#[doc(hidden)]
pub mod old_phrases;
pub mod properties;
pub mod questions;
mod random;
mod renamed;
pub mod retrace;
pub mod scenario;
pub mod simulate;
pub mod spec;
#[doc(hidden)]
pub mod views;
pub mod world;
