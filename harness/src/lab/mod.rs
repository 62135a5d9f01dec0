//! The laboratory: it runs real nodes as local processes, puts load and faults on them, and compares
//! what they do with the model.

pub mod bench;
pub mod client;
pub mod cluster;
pub mod conform;
pub mod dataset;
pub mod demo;
pub mod gate;
pub mod history;
mod launcher;
pub mod load;
pub mod ports;
pub mod proxy;
pub mod random;
pub mod replay;
pub mod roles;
pub mod solver;
pub mod takeover;
pub mod timings;
pub mod tools;
pub mod torture;
mod watchdog;
