//! The library behind the `slotproof` tool. It has three parts, and each uses only those before it:
//! [`report`] explores worlds, [`admin`] operates a live cluster, and [`lab`] tests real nodes.

pub mod admin;
pub mod input;
pub mod lab;
pub mod report;
pub mod text;

// The manual names these modules without `admin`.
pub use admin::{audit, manager, planner};
