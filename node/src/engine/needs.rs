//! What a request uses: its keys with their flags, its channels and its databases. Rights depend on
//! this.

use std::collections::BTreeSet;

use super::{Command, Flag};
use crate::acl::{Channel, Databases, KeyUse, Request};
use crate::resp::{Args, parse_i64};

/// The options with which SET reads the old string.
const READS: [&str; 5] = ["get", "ifeq", "ifne", "ifdeq", "ifdne"];

impl Command {
    /// Returns the key flags of the key at a position of a request.
    pub(crate) fn key_flags(&self, request: Args<'_>, position: usize) -> &'static str {
        let spec = self.spec;
        match self.full_name {
            // SET reads the key only with the option GET.
            "set" if (3..request.len()).any(|i| READS.iter().any(|word| request.is(i, word))) => {
                "RW access update"
            }
            "delex" if request.len() > 2 => "RW access delete",
            "delex" => "RM delete",
            "set" => "OW update",
            "bitfield" if bitfield_reads(request) => "RO access",
            "bitfield" => "RW access update",
            "sort" | "georadius" | "georadiusbymember" if position > 1 => "OW update",
            _ if spec.second.0 > 0 && position >= spec.second.0 as usize => spec.second.1,
            _ if spec.counted.0 > 0 && position > spec.counted.0 as usize => spec.counted.1,
            _ => spec.key_flags,
        }
    }

    /// Whether it has keys that are not shard channels.
    pub(super) fn takes_real_keys(&self) -> bool {
        self.takes_keys() && !self.has(Flag::IsShardPubSub)
    }
}

/// Returns whether a BITFIELD request only has GET operations (db.c `bitfieldGetKeys`).
fn bitfield_reads(request: Args<'_>) -> bool {
    let mut i = 2;
    while i < request.len() {
        let rest = request.len() - i - 1;
        i += match () {
            () if request.is(i, "get") && rest >= 2 => 3,
            () if request.is(i, "overflow") && rest >= 1 => 2,
            () => return false,
        };
    }
    true
}

/// A request of a client that has selected the database `db`.
pub(crate) struct Needs<'a> {
    pub(crate) command: &'static Command,
    pub(crate) args: Args<'a>,
    pub(crate) db: usize,
}

impl Request for Needs<'_> {
    fn args(&self) -> Args<'_> {
        self.args
    }

    fn command(&self) -> Option<usize> {
        (!self.command.has(Flag::NoAuth)).then_some(self.command.id)
    }

    fn keys(&self) -> Option<impl Iterator<Item = (usize, KeyUse)>> {
        let (command, args) = (self.command, self.args);
        // The search for these keys ends at an option that it does not know.
        if command.has(Flag::ReadsStreams) && command.key_positions(args).next().is_none() {
            return None;
        }
        let positions =
            command.key_positions(args).filter(move |&at| at < args.len() && command.takes_real_keys());
        Some(positions.map(move |at| {
            let mut used = KeyUse::default();
            for flag in command.key_flags(args, at).split(' ') {
                used.reads |= flag == "access";
                used.writes |= matches!(flag, "insert" | "update" | "delete");
            }
            (at, used)
        }))
    }

    fn channels(&self) -> impl Iterator<Item = (usize, Channel<'_>)> {
        let (count, are_patterns) = match self.command.full_name {
            "publish" | "spublish" => (1, false),
            "subscribe" | "ssubscribe" => (self.args.len(), false),
            "psubscribe" => (self.args.len(), true),
            _ => (0, false),
        };
        let names = self.args.iter().enumerate().skip(1).take(count);
        names.map(move |(at, name)| {
            (at, if are_patterns { Channel::Pattern(name) } else { Channel::Name(name) })
        })
    }

    fn databases(&self) -> Databases {
        let (command, args) = (self.command, self.args);
        let named: Vec<usize> = match command.full_name {
            "flushall" | "cluster|migrateslots" | "cluster|cancelslotmigrations" => {
                return Databases::All;
            }
            "select" => vec![1],
            "swapdb" => vec![1, 2],
            "move" => vec![2],
            "copy" => (4..args.len()).filter(|&at| args.is(at - 1, "db")).collect(),
            _ => Vec::new(),
        };
        // A command refuses an argument that is no number.
        let mut used: BTreeSet<i64> = named.into_iter().filter_map(|at| parse_i64(args.get(at)?)).collect();
        let uses_data = command.spec.acl.split(' ').any(|it| matches!(it, "keyspace" | "read" | "write"));
        if uses_data || command.takes_real_keys() {
            used.insert(self.db as i64);
        }
        Databases::Only(used)
    }
}
