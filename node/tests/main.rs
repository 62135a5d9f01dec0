//! Tests of the server. Most of them start it as a process, and those of `in_process` run requests
//! without sockets. All modules are in one binary, so that it is linked only once.
#![allow(clippy::disallowed_methods, reason = "tests prepare and damage files")]

mod acl;
mod against_redis;
mod aof;
mod aof_failures;
mod backup;
mod bad_bus;
mod bad_files;
mod bad_requests;
mod blocking;
mod build_time;
mod bus_password;
mod cluster_replies;
mod cluster_shell;
mod command_docs;
mod corrections;
mod current_data;
mod default_files;
mod dialling;
mod divergence;
mod early_messages;
mod exhaustion;
mod file_modes;
mod full_disk;
mod geo;
mod grammar_against_redis;
mod handover_votes;
mod hostile_arguments;
mod housekeeping;
mod hyperloglog;
mod in_process;
mod io_threads;
mod kept_files;
mod long_scripts;
mod long_values;
mod memory;
mod migrate;
mod model_against_redis;
mod notifications;
mod own_rule;
mod payloads;
mod plain;
mod power;
mod pressure;
mod process;
mod process_list;
mod protection;
mod rdb_files;
mod released;
mod replaced_source;
mod replication;
mod replication_bad_input;
mod replication_settings;
mod replication_with_redis;
mod reserved_bytes;
mod rounds;
mod scripts;
#[path = "../../model/tests/seed.rs"]
mod seed;
mod server_commands;
mod shared_files;
mod shutdown_failover;
mod slot_moves;
mod standstill;
mod streams;
mod support;
mod system_calls;
mod todays_files;
mod tracking;
mod types_against_redis;
mod waitaof;
mod workload;
mod wrong_reads;

use slotproof_node::memory::Counting;

/// Counts the memory in use, which `maxmemory` needs.
#[global_allocator]
static ALLOCATOR: Counting = Counting;
mod tls;
