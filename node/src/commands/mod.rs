//! The commands. Each family of commands has a file with a table of names, arities, flags and keys.
//! All replies of COMMAND come from these tables. The values are those of Redis 7.0.

#[macro_use]
mod collections;
mod acl;
mod append_only;
mod arguments;
mod bitfield;
mod bits;
mod block;
mod blocking;
mod client;
mod cluster;
mod conditions;
mod config;
mod connection;
mod debug;
mod digest;
mod expire;
mod field_expiry;
mod functions;
mod geo;
mod hashes;
mod hyperloglog;
#[macro_use]
mod info;
mod introspect;
mod keys;
mod latency;
mod lcs;
mod lists;
mod memory;
pub mod migrate;
mod monitor;
mod of_masters;
mod pubsub;
mod replication;
mod saves;
mod scripting;
mod server;
mod set_algebra;
mod sets;
mod slot_stats;
mod slowlog;
mod sort;
mod sorted_sets;
mod streams;
mod strings;
mod tracking;
mod transaction;
pub(crate) mod transfer;

use std::sync::OnceLock;

use crate::engine::{Call, Commands, Table};
use crate::resp::Args;

pub use crate::engine::{Command, Spec};

/// Returns all commands by name, in lower case.
///
/// The tables of the families are constants, and only this function uses them. If they were static
/// items, the compiler would generate the code of all commands for the unit tests too.
fn by_name() -> &'static Table {
    static TABLE: OnceLock<Table> = OnceLock::new();
    TABLE.get_or_init(|| {
        [
            acl::SPECS,
            append_only::SPECS,
            bitfield::SPECS,
            bits::SPECS,
            blocking::SPECS,
            client::SPECS,
            cluster::SPECS,
            conditions::SPECS,
            config::SPECS,
            connection::SPECS,
            debug::SPECS,
            expire::SPECS,
            field_expiry::SPECS,
            functions::SPECS,
            geo::SPECS,
            hashes::SPECS,
            hyperloglog::SPECS,
            info::SPECS,
            introspect::SPECS,
            keys::SPECS,
            latency::SPECS,
            lcs::SPECS,
            memory::SPECS,
            lists::SPECS,
            migrate::SPECS,
            monitor::SPECS,
            of_masters::SPECS,
            pubsub::SPECS,
            replication::SPECS,
            saves::SPECS,
            scripting::SPECS,
            server::SPECS,
            slowlog::SPECS,
            set_algebra::SPECS,
            sets::SPECS,
            sort::SPECS,
            sorted_sets::SPECS,
            sorted_sets::RANGE_SPECS,
            sorted_sets::ALGEBRA_SPECS,
            streams::SPECS,
            strings::SPECS,
            transaction::SPECS,
            transfer::SPECS,
        ]
        .into_iter()
        .flatten()
        .map(|spec| (spec.name.as_bytes(), Command::new(spec)))
        .collect()
    })
}

/// Returns all commands by name. Each of them contains its subcommands.
pub fn all() -> Vec<&'static Command> {
    introspect::sorted()
}

/// Returns all commands under their original names.
pub fn table() -> Commands {
    Commands::new(by_name())
}

/// Error texts that many commands share.
pub(crate) mod text {
    pub(crate) const SYNTAX: &str = "syntax error";
    pub(crate) const NOT_INT: &str = "value is not an integer or out of range";
    pub(crate) const NOT_I32: &str = "value is out of range, value must between -2147483648 and 2147483647";
    pub(crate) const WRONG_TYPE: &str = "-WRONGTYPE Operation against a key holding the wrong kind of value";
    pub(crate) const NO_CLUSTER: &str = "This instance has cluster support disabled";
}

/// Returns the error of Redis for an unknown subcommand, or one with a wrong number of arguments.
pub(crate) fn wrong_subcommand(args: Args<'_>) -> Vec<u8> {
    let word = &args[1][..args[1].len().min(128)];
    let name = args[0].to_ascii_uppercase();
    [b"unknown subcommand or wrong number of arguments for '", word, b"'. Try ", &name, b" HELP."].concat()
}

/// Answers a HELP subcommand from the table of commands. The text contains the name that the client
/// used.
pub(crate) fn help(call: &mut Call<'_>, container: &str) {
    let args = call.args;
    let Some(command) = by_name().get(container.as_bytes()) else { return };
    let upper = String::from_utf8_lossy(&args[0]).to_ascii_uppercase();
    let mut subs: Vec<&Command> = command.subs.values().filter(|s| !s.full_name.ends_with("|help")).collect();
    subs.sort_unstable_by_key(|s| s.full_name);
    let reply = &mut *call.reply;
    reply.array(subs.len() * 2 + 3);
    reply.status(&format!("{upper} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
    for sub in subs {
        reply.status(&sub.spec.name.to_ascii_uppercase());
        reply.status(&format!("    {}", sub.spec.summary));
    }
    reply.status("HELP");
    reply.status("    Prints this help.");
}
