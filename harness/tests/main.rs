//! Tests of the tool and of clusters of real processes. All modules are in one binary, so that it
//! is linked only once.

mod atomic;
mod audit;
mod bench;
mod browser;
mod client;
mod cluster;
mod conform;
mod failover;
mod foreign_input;
mod handover;
mod hardened;
mod installed;
mod limits;
mod mixed;
mod operate;
mod planned;
mod planned_repair;
mod prompt;
mod recycled;
mod redis_cli;
mod rejoin;
mod released;
mod repair;
mod replay;
mod replay_jobs;
mod replay_servers;
mod replicas;
mod reshard;
mod restored;
mod scripted;
mod streams;
mod support;
mod unfinished;
mod verdicts;
