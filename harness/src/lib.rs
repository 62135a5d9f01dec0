//! The library behind the `slotproof` tool. It runs scenarios and clusters of real nodes, replays
//! traces and prints reports.

pub mod audit;
pub mod bench;
pub mod browse;
pub mod check;
pub mod client;
pub mod cluster;
pub mod conform;
pub mod demo;
pub mod gate;
pub mod history;
pub mod input;
pub mod load;
pub mod manager;
pub mod picture;
pub mod planner;
pub mod ports;
pub mod random;
pub mod replay;
pub mod reshard;
pub mod resp;
pub mod roles;
pub mod takeover;
pub mod text;
pub mod tools;
pub mod torture;
mod watchdog;
