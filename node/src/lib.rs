//! A Redis Cluster node, built around the protocol in `slotproof-model`.
//!
//! Requests arrive through `clients`, and [`resp`] parses them. The [`engine`] runs the
//! [`commands`] on the [`data`], one at a time. It holds the state in [`persistence`] and [`shard`], and
//! [`storage`] and [`replication`] drive it. The cluster is connected to it through [`engine::ClusterHook`].
#![deny(unsafe_code)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests prepare and damage files"))]

mod acl;
mod clients;
mod cluster;
pub mod commands;
pub mod config;
mod cron;
pub mod data;
mod disk;
pub mod engine;
mod io_threads;
mod lua;
pub mod memory;
pub mod net;
pub mod observe;
pub mod offline;
pub mod persistence;
mod place;
mod process;
pub mod process_list;
pub mod rdb;
pub mod replication;
pub mod resp;
mod run;
#[cfg(test)]
mod seeded;
pub mod shard;
mod shutdown;
pub mod storage;
pub mod trace;

/// Runs a node until it ends. `args` are the command-line arguments without the program's name.
pub fn run(args: &[String]) -> std::process::ExitCode {
    run_variant(args, |_| ())
}

/// Runs a node with a variant of the protocol that no directive can choose, such as other switches
/// of its rules. `adjust` changes the settings of the core each time that they are read from the directives.
pub fn run_variant(
    args: &[String],
    adjust: impl Fn(&mut slotproof_model::Config) + 'static,
) -> std::process::ExitCode {
    run::run_with(args, Box::new(|shared| cluster::start(shared, Box::new(adjust), |_| ())))
}

/// Runs a node that follows a rule of your own. `slotproof conform` does not know the rule, so it
/// reports each step of a trace that the rule has changed as a difference.
pub fn run_with_rule(args: &[String], rule: impl slotproof_model::OwnRule) -> std::process::ExitCode {
    let follow = |core: &mut slotproof_model::NodeState| core.follow_own_rule(rule);
    run::run_with(args, Box::new(|shared| cluster::start(shared, Box::new(|_| ()), follow)))
}

/// Runs a node whose core `prepare` has changed before its first input. The tests seed faults with it.
#[doc(hidden)]
pub fn run_prepared(
    args: &[String],
    prepare: impl FnOnce(&mut slotproof_model::NodeState) + 'static,
) -> std::process::ExitCode {
    run::run_with(args, Box::new(|shared| cluster::start(shared, Box::new(|_| ()), prepare)))
}

/// The version of Valkey whose data and libraries a node takes.
const VALKEY_VERSION: &str = "9.0.0";
