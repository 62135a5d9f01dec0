//! The cluster bus: its connections, its tasks, and the pace of its heartbeats.

mod challenge;
pub(super) mod channel;
pub(super) mod clocks;
pub(super) mod cron;
pub(super) mod during_script;
mod epoch_waits;
mod frames;
pub(super) mod guard;
pub(super) mod links;
pub(super) mod tasks;
mod waking;
