//! The front end of the checker: it explores worlds, and shows verdicts and counterexamples.

pub mod browse;
pub mod check;
pub mod picture;
pub mod simulate;
