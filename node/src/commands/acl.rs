//! ACL and its subcommands (acl.c `aclCommand`).

use std::io::Read;
use std::rc::Rc;

use super::{Spec, help, text, wrong_subcommand};
use crate::acl::{BadRule, CATEGORIES, DEFAULT, Denial, Mistake, Selector, User, check_name};
use crate::engine::{Call, Close, Needs};
use crate::resp::{Reply, parse_i64};

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[Spec::new("acl", -2, "", "slow", acl_help)
    .about("server", "6.0.0", "Manages users and their permissions.")
    .subs(SUBS)];

const OPEN: &str = "noscript loading stale";
const ADMIN: &str = "admin noscript loading stale";
const DANGEROUS: &str = "admin slow dangerous";

#[rustfmt::skip]
const SUBS: &[Spec] = &[
    Spec::new("cat", -2, OPEN, "slow", cat).about("server", "6.0.0", "Lists the categories, or the commands of one."),
    Spec::new("deluser", -3, ADMIN, DANGEROUS, deluser)
        .tips("request_policy:all_nodes response_policy:all_succeeded")
        .about("server", "6.0.0", "Deletes users, and ends their connections."),
    Spec::new("dryrun", -4, ADMIN, DANGEROUS, dryrun).about("server", "7.0.0", "Tells whether a user may run a request."),
    Spec::new("genpass", -2, OPEN, "slow", genpass).about("server", "6.0.0", "Answers a random password."),
    Spec::new("getuser", 3, ADMIN, DANGEROUS, getuser).about("server", "6.0.0", "Describes a user."),
    Spec::new("help", 2, "loading stale", "slow", acl_help).about("server", "6.0.0", "Lists the subcommands."),
    Spec::new("list", 2, ADMIN, DANGEROUS, list).about("server", "6.0.0", "Answers all users as lines of a file."),
    Spec::new("load", 2, ADMIN, DANGEROUS, load).about("server", "6.0.0", "Replaces all users by those of the aclfile."),
    Spec::new("log", -2, ADMIN, DANGEROUS, log).about("server", "6.0.0", "Lists what was denied, or empties that list."),
    Spec::new("save", 2, ADMIN, DANGEROUS, save)
        .tips("request_policy:all_nodes response_policy:all_succeeded")
        .about("server", "6.0.0", "Writes all users to the aclfile."),
    Spec::new("setuser", -3, ADMIN, DANGEROUS, setuser)
        .tips("request_policy:all_nodes response_policy:all_succeeded")
        .about("server", "6.0.0", "Creates or changes a user."),
    Spec::new("users", 2, ADMIN, DANGEROUS, users).about("server", "6.0.0", "Answers the names of all users."),
    Spec::new("whoami", 2, OPEN, "slow", whoami).about("server", "6.0.0", "Answers the user of this client."),
];

const NO_FILE: &str = "This Redis instance is not configured to use an ACL file. Set aclfile, or keep users in \
                       the configuration file with ACL SETUSER and CONFIG REWRITE.";

fn acl_help(call: &mut Call<'_>) {
    help(call, "acl");
}

fn bulks<T: AsRef<[u8]>>(reply: &mut Reply, items: impl IntoIterator<Item = T>) {
    let items: Vec<T> = items.into_iter().collect();
    reply.array(items.len());
    items.into_iter().for_each(|item| reply.bulk(item));
}

fn whoami(call: &mut Call<'_>) {
    call.reply.bulk(call.control.clients[call.client].user_name());
}

fn users(call: &mut Call<'_>) {
    bulks(call.reply, call.control.access.users.keys());
}

fn list(call: &mut Call<'_>) {
    bulks(call.reply, call.control.access.users.values().map(|user| user.line()));
}

fn cat(call: &mut Call<'_>) {
    let args = call.args;
    match args.len() {
        2 => bulks(call.reply, CATEGORIES.split_ascii_whitespace()),
        3 => match call.control.access.catalog.members(&args[2].to_ascii_lowercase()) {
            Some(members) => bulks(call.reply, members),
            None => {
                call.reply.error([b"Unknown category '", &args[2][..args[2].len().min(128)], b"'"].concat())
            }
        },
        _ => call.reply.error(wrong_subcommand(args)),
    }
}

/// Applies all rules or none.
fn setuser(call: &mut Call<'_>) {
    let args = call.args;
    let (name, rules) = (&args[2], args.from(3).iter().collect::<Vec<_>>());
    if let Err(why) = check_name(name) {
        return call.reply.error(why);
    }
    let context = call.control.rule_context();
    let changed = match call.control.access.users.get(name) {
        Some(old) => old.with(&rules, context),
        None => User::new(name, context).with(&rules, context),
    };
    match changed {
        Ok(user) => {
            call.change_users(|users| users.insert(name.to_vec(), Rc::new(user)));
            call.reply.ok();
        }
        Err(BadRule { rule, mistake }) => {
            let (rule, why) = (String::from_utf8_lossy(&rule), mistake.text());
            call.reply.error(match mistake {
                Mistake::OpenSelector => format!("{why} starting at '{rule}'."),
                _ => format!("Error in ACL SETUSER modifier '{rule}': {why}"),
            });
        }
    }
}

fn deluser(call: &mut Call<'_>) {
    let names = call.args.from(2);
    if names.iter().any(|name| name == DEFAULT) {
        return call.reply.error("The 'default' user cannot be removed");
    }
    let deleted = call.change_users(|users| names.iter().filter_map(|name| users.remove(name)).count());
    call.reply.len(deleted);
}

fn getuser(call: &mut Call<'_>) {
    let (args, reply) = (call.args, &mut *call.reply);
    let Some(user) = call.control.access.users.get(&args[2]) else { return reply.null() };
    let write_fields = |reply: &mut Reply, selector: &Selector| {
        for (name, rules) in selector.fields() {
            reply.bulk(name);
            reply.bulk(rules.join(&b' '));
        }
    };
    reply.map(3 + user.root.fields().len());
    reply.bulk("flags");
    reply.set(user.flags().len());
    user.flags().into_iter().for_each(|flag| reply.bulk(flag));
    reply.bulk("passwords");
    bulks(reply, &user.passwords.hashes);
    write_fields(reply, &user.root);
    reply.bulk("selectors");
    reply.array(user.selectors.len());
    for selector in &user.selectors {
        reply.map(selector.fields().len());
        write_fields(reply, selector);
    }
}

fn load(call: &mut Call<'_>) {
    match call.load_users() {
        None => call.reply.error(NO_FILE),
        Some(Err(why)) => call.reply.error(format!(
            "{why} WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
        )),
        Some(Ok(())) => {
            // Redis 7.0 ends the connections of all users but `default`, those of replicas too. Here
            // the others stay if their user does, as in Redis 8.
            if call.session().user_name() != DEFAULT {
                call.session_mut().close = Close::AfterReply;
            }
            call.reply.ok();
        }
    }
}

fn save(call: &mut Call<'_>) {
    match call.control.save_users() {
        None => call.reply.error(NO_FILE),
        Some(Ok(())) => call.reply.ok(),
        Some(Err(e)) => {
            call.control.log.warning(&format!("ACL SAVE failed: {e}"));
            call.reply.error(format!("There was an error trying to save the ACLs: {e}"));
        }
    }
}

fn genpass(call: &mut Call<'_>) {
    const MAX_BITS: usize = 4096;
    let args = call.args;
    let bits = match (args.len(), args.get(2).map(parse_i64)) {
        (4.., _) => return call.reply.error(wrong_subcommand(args)),
        (_, None) => 256,
        (_, Some(None)) => return call.reply.error(text::NOT_INT),
        (_, Some(Some(bits))) => usize::try_from(bits).unwrap_or(0),
    };
    if !(1..=MAX_BITS).contains(&bits) {
        return call.reply.error(format!(
            "ACL GENPASS argument must be the number of bits for the output password, a positive number up to \
             {MAX_BITS}"
        ));
    }
    let mut random = vec![0; bits.div_ceil(4)];
    match std::fs::File::open("/dev/urandom").and_then(|mut source| source.read_exact(&mut random)) {
        Ok(()) => call
            .reply
            .bulk(random.iter().map(|b| b"0123456789abcdef"[usize::from(b & 15)]).collect::<Vec<_>>()),
        Err(e) => call.reply.error(format!("can't read /dev/urandom: {e}")),
    }
}

fn log(call: &mut Call<'_>) {
    let (args, reply, entries) = (call.args, &mut *call.reply, &mut call.control.access.log.0);
    let count = match (args.len(), args.get(2).map(parse_i64)) {
        (4.., _) => return reply.error(wrong_subcommand(args)),
        (_, None) => 10,
        (_, Some(Some(count))) => usize::try_from(count).unwrap_or(0),
        _ if args.is(2, "reset") => {
            entries.clear();
            return reply.ok();
        }
        _ => return reply.error(text::NOT_INT),
    };
    reply.array(count.min(entries.len()));
    for entry in entries.iter().take(count) {
        let event = &entry.event;
        reply.map(7);
        reply.bulk("count");
        reply.int(entry.count);
        for (name, value) in [
            ("reason", event.reason.as_bytes()),
            ("context", event.context.as_bytes()),
            ("object", &event.object),
            ("username", &event.user),
        ] {
            reply.bulk(name);
            reply.bulk(value);
        }
        reply.bulk("age-seconds");
        reply.double((call.data.now_ms - entry.last_ms) as f64 / 1000.0);
        reply.bulk("client-info");
        reply.bulk(&entry.client);
    }
}

fn dryrun(call: &mut Call<'_>) {
    let (args, request) = (call.args, call.args.from(3));
    let Some(user) = call.control.access.users.get(&args[2]) else {
        return call.reply.error([b"User '", &args[2], b"' not found"].concat());
    };
    let Some(command) = call.control.commands.lookup(request) else {
        return call.reply.error([b"Command '", &request[0], b"' not found"].concat());
    };
    if !command.fits(request.len()) {
        return call.reply.error(format!("wrong number of arguments for '{}' command", command.full_name));
    }
    let (verb, object, kind) = match user.check(&Needs { command, args: request, db: call.session().db }) {
        Ok(()) => return call.reply.ok(),
        Err(Denial::Command) => ("run", command.full_name.as_bytes(), "command"),
        Err(Denial::Database) => ("access the database of", command.full_name.as_bytes(), "command"),
        Err(Denial::Key(at)) => ("access", &request[at], "key"),
        Err(Denial::Channel(at)) => ("access", &request[at], "channel"),
    };
    let start = format!("This user has no permissions to {verb} the '");
    call.reply.bulk([start.as_bytes(), object, b"' ", kind.as_bytes()].concat());
}
