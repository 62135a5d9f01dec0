//! Commands that concern the connection itself.

use super::{Spec, text};
use crate::engine::{Call, Close};
use crate::resp::{Protocol, parse_i64};

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[
        Spec::new("ping", -1, "fast", "fast connection", ping)
            .tips("request_policy:all_shards response_policy:all_succeeded")
            .about("connection", "1.0.0", "Answers PONG, or the argument."),
        Spec::new("echo", 2, "loading stale fast", "fast connection", echo).about(
            "connection",
            "1.0.0",
            "Answers the argument.",
        ),
        Spec::new("hello", -1, "noscript loading stale fast no_auth allow_busy", "fast connection", hello)
            .about(
                "connection",
                "6.0.0",
                "Chooses the version of the protocol; may authenticate and name the client.",
            ),
        Spec::new("auth", -2, "noscript loading stale fast no_auth allow_busy", "fast connection", auth)
            .about("connection", "1.0.0", "Authenticates the client."),
        Spec::new("reset", 1, "noscript loading stale fast no_auth allow_busy", "fast connection", reset)
            .about("connection", "6.2.0", "Resets the connection to its initial state."),
        Spec::new("quit", -1, "noscript loading stale fast no_auth allow_busy", "fast connection", quit)
            .about("connection", "1.0.0", "Closes the connection."),
        Spec::new("select", 2, "loading stale fast", "fast connection", select).about(
            "connection",
            "1.0.0",
            "Selects a database.",
        ),
    ];

fn ping(call: &mut Call<'_>) {
    let args = call.args;
    if let Some(Err(why)) = call.repeat_records() {
        return call.reply.error(why);
    }
    match args.len() {
        1 | 2 if super::pubsub::ping(call, args.get(1).unwrap_or_default()) => {}
        1 => call.reply.status("PONG"),
        2 => call.reply.bulk(&args[1]),
        _ => call.reply.error("wrong number of arguments for 'ping' command"),
    }
}

fn echo(call: &mut Call<'_>) {
    let args = call.args;
    call.reply.bulk(&args[1]);
}

/// Runs HELLO. All options are checked before anything changes (networking.c `helloCommand`).
fn hello(call: &mut Call<'_>) {
    let args = call.args;
    let mut protocol = call.reply.protocol;
    if let Some(version) = args.get(1) {
        protocol = match parse_i64(version) {
            Some(2) => Protocol::Resp2,
            Some(3) => Protocol::Resp3,
            Some(_) => return call.reply.error("-NOPROTO unsupported protocol version"),
            None => return call.reply.error("Protocol version is not an integer or out of range"),
        };
    }
    let (mut name, mut login) = (None, None);
    let mut rest = args.from(2);
    while let Some(option) = rest.get(0) {
        match (rest.get(1), rest.get(2)) {
            (Some(user), Some(password)) if rest.is(0, "auth") => {
                login = Some((user, password));
                rest = rest.from(3);
            }
            (Some(wanted), _) if rest.is(0, "setname") => {
                if !valid_name(wanted) {
                    return call.reply.error(BAD_NAME);
                }
                name = Some(wanted);
                rest = rest.from(2);
            }
            _ => {
                let option = String::from_utf8_lossy(option);
                return call.reply.error(format!("Syntax error in HELLO option '{option}'"));
            }
        }
    }
    // A request with a wrong option must not change the user.
    if login.is_some_and(|(user, password)| !authenticate(call, Some(user), password)) {
        return;
    }
    if !call.session().authenticated {
        return call.reply.error(
            "-NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH \
             <user> <pass> option can be used to authenticate the client and select the RESP protocol version at \
             the same time",
        );
    }
    if let Some(name) = name {
        call.session_mut().name = name.to_vec();
    }
    let id = call.session().id;
    let reply = &mut *call.reply;
    reply.protocol = protocol;
    reply.map(7);
    reply.bulk("server");
    reply.bulk("redis");
    reply.bulk("version");
    reply.bulk(crate::engine::REDIS_VERSION);
    reply.bulk("proto");
    reply.int(if protocol == Protocol::Resp3 { 3 } else { 2 });
    reply.bulk("id");
    reply.int(id as i64);
    reply.bulk("mode");
    reply.bulk(if call.control.cluster_enabled() { "cluster" } else { "standalone" });
    reply.bulk("role");
    reply.bulk(if call.control.master().is_some() { "replica" } else { "master" });
    reply.bulk("modules");
    reply.array(0);
}

pub(super) const BAD_NAME: &str = "Client names cannot contain spaces, newlines or special characters.";

/// Returns whether a client may have this name.
pub(super) fn valid_name(name: &[u8]) -> bool {
    name.iter().all(|b| (b'!'..=b'~').contains(b))
}

fn auth(call: &mut Call<'_>) {
    let args = call.args;
    let authenticated = match args.len() {
        2 if !call.control.limits.password => {
            return call.reply.error(
                "AUTH <password> called without any password configured for the default user. Are you sure your \
                 configuration is correct?",
            );
        }
        2 => authenticate(call, None, &args[1]),
        3 => authenticate(call, Some(&args[1]), &args[2]),
        _ => return call.reply.error(text::SYNTAX),
    };
    if authenticated {
        call.reply.ok();
    }
}

/// Logs the client in. Writes an error if the user or the password is wrong.
fn authenticate(call: &mut Call<'_>, user: Option<&[u8]>, password: &[u8]) -> bool {
    if call.log_in(user.unwrap_or(crate::acl::DEFAULT), password) {
        return true;
    }
    call.reply.error("-WRONGPASS invalid username-password pair or user is disabled.");
    false
}

fn reset(call: &mut Call<'_>) {
    call.forget();
    call.session_mut().reset(false);
    call.control.access.log_out(&mut call.control.clients[call.client]);
    call.reply.protocol = Protocol::Resp2;
    call.reply.status("RESET");
}

fn quit(call: &mut Call<'_>) {
    call.reply.ok();
    call.session_mut().close = Close::AfterReply;
}

fn select(call: &mut Call<'_>) {
    let args = call.args;
    match parse_i64(&args[1]) {
        None => call.reply.error(text::NOT_INT),
        Some(n) if i32::try_from(n).is_err() => call.reply.error(text::NOT_I32),
        Some(n) if n != 0 && call.control.cluster_enabled() => {
            call.reply.error("SELECT is not allowed in cluster mode");
        }
        Some(n) => match usize::try_from(n).ok().filter(|&n| n < call.data.dbs.len()) {
            Some(n) => {
                call.session_mut().db = n;
                call.reply.ok();
            }
            None => call.reply.error("DB index is out of range"),
        },
    }
}
