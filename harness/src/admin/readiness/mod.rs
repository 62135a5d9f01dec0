//! Answers one question for audits, plans and changes: can this node serve these keys to these clients as
//! their owner does now?
//!
//! **No check changes data, and none blocks a node for a time that grows with its data.** A request
//! that a node refuses makes the result unknown, or becomes a condition that the verdict names.

mod answer;
mod clients;
mod context;
mod formats;
mod keys;
mod large;
mod moves;
mod needs;
mod nodes;
mod obstacle;
mod prospect;
mod reach;
pub(crate) mod replacement;
mod replicas;
mod room;
mod shard;
mod successor;
mod users;
mod writes;

pub(crate) use answer::refuse_because;
pub(crate) use context::key_name;
pub(crate) use keys::{BRIEF, THOROUGH};
pub(crate) use moves::{NextMove, of_moves, of_next_move, of_pairs};
pub(crate) use needs::Needs;
pub(crate) use obstacle::obstacle_to_jobs;
pub(crate) use prospect::after_steps;
pub(crate) use room::{Filling, Receiver};
pub(crate) use shard::of_shards;
pub(crate) use successor::{of_replacement, of_successor};
