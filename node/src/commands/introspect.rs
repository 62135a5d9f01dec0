//! COMMAND shows the tables of commands (server.c `commandCommand`).

use super::arguments::{self, Docs};
use super::{Command, Spec, by_name, help, text};
use crate::data::glob_match;
use crate::engine::{Call, Flag};
use crate::resp::{Args, Reply};

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[Spec::new("command", -1, "loading stale", "slow connection", all)
    .tips("nondeterministic_output_order")
    .about("server", "2.8.13", "Describes commands.")
    .subs(COMMAND_SUBS)];

const COMMAND_SUBS: &[Spec] = &[
    Spec::new("count", 2, "loading stale", "slow connection", count).about(
        "server",
        "2.8.13",
        "Counts the commands.",
    ),
    Spec::new("docs", -2, "loading stale", "slow connection", docs)
        .tips("nondeterministic_output_order")
        .about("server", "7.0.0", "Documents commands."),
    Spec::new("getkeys", -3, "loading stale", "slow connection", getkeys).about(
        "server",
        "2.8.13",
        "Picks the keys out of a request.",
    ),
    Spec::new("getkeysandflags", -3, "loading stale", "slow connection", getkeysandflags).about(
        "server",
        "7.0.0",
        "Picks the keys out of a request, and what is done with them.",
    ),
    Spec::new("help", 2, "loading stale", "slow connection", command_help).about(
        "server",
        "5.0.0",
        "Lists the subcommands.",
    ),
    Spec::new("info", -2, "loading stale", "slow connection", info)
        .tips("nondeterministic_output_order")
        .about("server", "2.8.13", "Describes some commands."),
    Spec::new("list", -2, "loading stale", "slow connection", list)
        .tips("nondeterministic_output_order")
        .about("server", "7.0.0", "Lists the names of commands."),
];

/// Returns all commands, sorted by name.
pub(super) fn sorted() -> Vec<&'static Command> {
    let mut all: Vec<_> = by_name().values().collect();
    all.sort_unstable_by_key(|c| c.full_name);
    all
}

/// Returns all commands, sorted by name, each followed by its subcommands.
pub(super) fn everything() -> impl Iterator<Item = &'static Command> {
    with_subs(sorted())
}

fn with_subs(commands: Vec<&'static Command>) -> impl Iterator<Item = &'static Command> {
    commands.into_iter().flat_map(|c| std::iter::once(c).chain(subs_of(c)))
}

pub(super) fn subs_of(command: &'static Command) -> Vec<&'static Command> {
    let mut all: Vec<_> = command.subs.values().collect();
    all.sort_unstable_by_key(|c| c.full_name);
    all
}

fn all(call: &mut Call<'_>) {
    let all = call.control.commands.sorted();
    call.reply.array(all.len());
    all.into_iter().for_each(|command| describe(call.reply, command));
}

fn count(call: &mut Call<'_>) {
    call.reply.len(call.control.commands.sorted().len());
}

fn command_help(call: &mut Call<'_>) {
    help(call, "command");
}

fn info(call: &mut Call<'_>) {
    let args = call.args;
    if args.len() == 2 {
        return all(call);
    }
    call.reply.array(args.len() - 2);
    for name in args.from(2).iter() {
        match call.control.commands.named(name) {
            Some(command) => describe(call.reply, command),
            None => call.reply.null(),
        }
    }
}

fn words(list: &'static str) -> impl Iterator<Item = &'static str> + Clone {
    list.split(' ').filter(|w| !w.is_empty())
}

fn describe(reply: &mut Reply, command: &'static Command) {
    let spec = command.spec;
    let (first, last, step) = spec.keys;
    reply.array(10);
    reply.bulk(command.full_name);
    reply.int(spec.arity.into());
    reply.set(words(spec.flags).count());
    words(spec.flags).for_each(|flag| reply.status(flag));
    reply.int(first.into());
    reply.int(last.into());
    reply.int(step.into());
    reply.set(words(spec.acl).count());
    words(spec.acl).for_each(|category| reply.status(&format!("@{category}")));
    reply.set(words(spec.tips).count());
    words(spec.tips).for_each(|tip| reply.bulk(tip));
    key_specs(reply, command);
    let subs = subs_of(command);
    if subs.is_empty() {
        return reply.set(0);
    }
    reply.array(subs.len());
    subs.into_iter().for_each(|sub| describe(reply, sub));
}

/// Writes where the keys of a command are, in the format of Redis 7: where to begin the search, and
/// how to find the keys from there.
fn key_specs(reply: &mut Reply, command: &'static Command) {
    let spec = command.spec;
    let (first, last, step) = spec.keys;
    let (second, second_flags) = spec.second;
    let (counted, counted_flags) = spec.counted;
    let by_word = command.has(Flag::IsMigrate) || command.has(Flag::ReadsStreams);
    let targets = if command.has(Flag::IsRadius) { &["STORE", "STOREDIST"][..] } else { &[] };
    let ranges = usize::from(first > 0) + usize::from(second > 0) + usize::from(counted > 0);
    reply.set(ranges + usize::from(by_word) + targets.len() + spec.elsewhere.len());
    // The last position counts from the first one, unless it is negative.
    let last_of = |from: i32| if last < 0 { last } else { last - from };
    if first > 0 {
        key_spec_head(reply, words(spec.key_flags), "index");
        reply.map(1);
        reply.bulk("index");
        reply.int(first.into());
        key_range(reply, if second > 0 { 0 } else { last_of(first) }, step, 0);
    }
    if second > 0 {
        key_spec_head(reply, words(second_flags), "index");
        reply.map(1);
        reply.bulk("index");
        reply.int(second.into());
        key_range(reply, last_of(second), step, 0);
    }
    if counted > 0 {
        key_spec_head(reply, words(counted_flags), "index");
        reply.map(1);
        reply.bulk("index");
        reply.int(counted.into());
        reply.bulk("find_keys");
        reply.map(2);
        reply.bulk("type");
        reply.bulk("keynum");
        reply.bulk("spec");
        reply.map(3);
        for (name, value) in [("keynumidx", 0), ("firstkey", 1), ("keystep", command.counted_step() as i64)] {
            reply.bulk(name);
            reply.int(value);
        }
    }
    for flags in spec.elsewhere {
        key_spec_head(reply, words(flags), "unknown");
        reply.map(0);
        reply.bulk("find_keys");
        reply.map(2);
        reply.bulk("type");
        reply.bulk("unknown");
        reply.bulk("spec");
        reply.map(0);
    }
    if command.has(Flag::IsMigrate) {
        // The keys of MIGRATE can also follow the word KEYS. The search for it begins at the second
        // last argument and goes backwards.
        key_spec_head(reply, words(spec.key_flags).chain(["incomplete"]), "keyword");
        keyword(reply, "KEYS", -2);
        key_range(reply, -1, 1, 0);
    } else if by_word {
        // The keys of XREAD and XREADGROUP are the first half of the arguments behind STREAMS. The
        // shortest request has two of them.
        key_spec_head(reply, words(spec.key_flags), "keyword");
        keyword(reply, "STREAMS", spec.arity.abs() - 3);
        key_range(reply, -1, 1, 2);
    }
    for target in targets {
        key_spec_head(reply, words("OW update"), "keyword");
        keyword(reply, target, spec.arity.abs());
        key_range(reply, 0, 1, 0);
    }
}

/// Writes the word that keys follow, and where the search for it begins.
fn keyword(reply: &mut Reply, word: &str, from: i32) {
    reply.map(2);
    reply.bulk("keyword");
    reply.bulk(word);
    reply.bulk("startfrom");
    reply.int(from.into());
}

fn key_spec_head(reply: &mut Reply, flags: impl Iterator<Item = &'static str> + Clone, kind: &str) {
    reply.map(3);
    reply.bulk("flags");
    reply.set(flags.clone().count());
    flags.for_each(|flag| reply.status(flag));
    reply.bulk("begin_search");
    reply.map(2);
    reply.bulk("type");
    reply.bulk(kind);
    reply.bulk("spec");
}

/// Writes which of the following arguments are keys. With a `limit` of 2 it is only the first half.
fn key_range(reply: &mut Reply, last: i32, step: i32, limit: i64) {
    reply.bulk("find_keys");
    reply.map(2);
    reply.bulk("type");
    reply.bulk("range");
    reply.bulk("spec");
    reply.map(3);
    reply.bulk("lastkey");
    reply.int(last.into());
    reply.bulk("keystep");
    reply.int(step.into());
    reply.bulk("limit");
    reply.int(limit);
}

fn docs(call: &mut Call<'_>) {
    let args = call.args;
    let asked: Vec<&'static Command> = match args.len() {
        2 => call.control.commands.sorted(),
        _ => args.from(2).iter().filter_map(|name| call.control.commands.named(name)).collect(),
    };
    call.reply.map(asked.len());
    asked.into_iter().for_each(|command| document(call.reply, command));
}

fn document(reply: &mut Reply, command: &'static Command) {
    let subs = subs_of(command);
    let docs = arguments::docs(command.full_name);
    reply.bulk(command.full_name);
    reply.map(3 + docs.map_or(0, Docs::fields) + usize::from(!subs.is_empty()));
    reply.bulk("summary");
    reply.bulk(command.spec.summary);
    reply.bulk("since");
    reply.bulk(command.spec.since);
    reply.bulk("group");
    reply.bulk(command.spec.group);
    if let Some(docs) = docs {
        docs.reply_flags(reply);
        docs.reply_arguments(reply);
    }
    if !subs.is_empty() {
        reply.bulk("subcommands");
        reply.map(subs.len());
        subs.into_iter().for_each(|sub| document(reply, sub));
    }
}

fn getkeys(call: &mut Call<'_>) {
    let args = call.args;
    reply_keys(call, args.from(2), false);
}

fn getkeysandflags(call: &mut Call<'_>) {
    let args = call.args;
    reply_keys(call, args.from(2), true);
}

fn reply_keys(call: &mut Call<'_>, request: Args<'_>, with_flags: bool) {
    let Some(command) = call.control.commands.lookup(request) else {
        return call.reply.error("Invalid command specified");
    };
    if !command.takes_keys() || command.spec.key_flags == "not_key" {
        return call.reply.error("The command has no key arguments");
    }
    if !command.fits(request.len()) {
        return call.reply.error("Invalid number of arguments specified for command");
    }
    let keys: Vec<usize> = command.key_positions(request).collect();
    let lacks_any = keys.is_empty() && words(command.spec.flags).all(|flag| flag != "no_mandatory_keys");
    // PFMERGE may have no source, but then this is an error.
    if lacks_any || command.spec.second.0 as usize >= request.len() {
        return call.reply.error("Invalid arguments specified for command");
    }
    call.reply.array(keys.len());
    for key in keys {
        let flags = command.key_flags(request, key);
        if with_flags {
            call.reply.array(2);
        }
        call.reply.bulk(&request[key]);
        if with_flags {
            call.reply.set(words(flags).count());
            words(flags).for_each(|flag| call.reply.status(flag));
        }
    }
}

fn list(call: &mut Call<'_>) {
    let args = call.args;
    let everything = || with_subs(call.control.commands.sorted());
    let names: Vec<&str> = match args.len() {
        2 => everything().map(|c| c.full_name).collect(),
        5 if args.is(2, "filterby") && args.is(3, "module") => Vec::new(),
        5 if args.is(2, "filterby") && args.is(3, "aclcat") => {
            everything().filter(|c| words(c.spec.acl).any(|w| args.is(4, w))).map(|c| c.full_name).collect()
        }
        5 if args.is(2, "filterby") && args.is(3, "pattern") => {
            let pattern = args[4].to_ascii_lowercase();
            everything().map(|c| c.full_name).filter(|name| glob_match(&pattern, name.as_bytes())).collect()
        }
        _ => return call.reply.error(text::SYNTAX),
    };
    call.reply.array(names.len());
    names.into_iter().for_each(|name| call.reply.bulk(name));
}
