//! The claims that `cargo test` checks, each in a module of its own. They are one binary, so that
//! it is linked only once.

mod absence;
mod abstraction;
mod bad_input;
mod bad_input_seeds;
mod effects;
mod exchangeable;
mod failure_detection;
mod faults;
mod findings;
mod hazards;
mod language;
mod ledger;
mod mixed;
mod retrace;
mod rules;
mod tables;
mod walks;
