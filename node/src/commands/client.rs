//! CLIENT and its subcommands (networking.c `clientCommand`).

use super::connection::{BAD_NAME, valid_name};
use super::tracking::{caching, getredir, tracking, trackinginfo};
use super::{Spec, help, text};
use crate::engine::{Call, Close, Pause, ReplyMode, Session, Unblocked};
use crate::resp::parse_i64;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[Spec::new("client", -2, "", "slow", client_help)
    .about("connection", "2.4.0", "Lists clients and sets up this connection.")
    .subs(CLIENT_SUBS)];

const CLIENT_SUBS: &[Spec] =
    &[
        Spec::new("getname", 2, "noscript loading stale", "slow connection", getname).about(
            "connection",
            "2.6.9",
            "Answers the name of this client.",
        ),
        Spec::new("help", 2, "loading stale", "slow connection", client_help).about(
            "connection",
            "5.0.0",
            "Lists the subcommands.",
        ),
        Spec::new("id", 2, "noscript loading stale", "slow connection", id).about(
            "connection",
            "5.0.0",
            "Answers the id of this client.",
        ),
        Spec::new("info", 2, "noscript loading stale", "slow connection", info)
            .tips("nondeterministic_output")
            .about("connection", "6.2.0", "Describes this client."),
        Spec::new("kill", -3, "admin noscript loading stale", "admin slow dangerous connection", kill).about(
            "connection",
            "2.4.0",
            "Ends connections.",
        ),
        Spec::new("list", -2, "admin noscript loading stale", "admin slow dangerous connection", list)
            .tips("nondeterministic_output")
            .about("connection", "2.4.0", "Describes all clients, or those selected."),
        Spec::new("no-evict", 3, "admin noscript loading stale", "admin slow dangerous connection", no_evict)
            .about("connection", "7.0.0", "Keeps this client from being evicted."),
        Spec::new("caching", 3, "noscript loading stale", "slow connection", caching).about(
            "connection",
            "6.0.0",
            "Says whether the keys of the next command are tracked.",
        ),
        Spec::new("getredir", 2, "noscript loading stale", "slow connection", getredir).about(
            "connection",
            "6.0.0",
            "Answers which client gets the invalidations of this one.",
        ),
        Spec::new("pause", -3, "admin noscript loading stale", "admin slow dangerous connection", pause)
            .about("connection", "2.9.50", "<milliseconds> [WRITE|ALL]: lets commands wait."),
        Spec::new("trackinginfo", 2, "noscript loading stale", "slow connection", trackinginfo).about(
            "connection",
            "6.2.0",
            "Describes the tracking of this client.",
        ),
        Spec::new("unblock", -3, "admin noscript loading stale", "admin slow dangerous connection", unblock)
            .about("connection", "5.0.0", "<id> [TIMEOUT|ERROR]: ends the waiting of a client."),
        Spec::new("unpause", 2, "admin noscript loading stale", "admin slow dangerous connection", unpause)
            .about("connection", "6.2.0", "Ends a pause."),
        Spec::new("reply", 3, "noscript loading stale", "slow connection", reply).about(
            "connection",
            "3.2.0",
            "Turns replies on or off, or skips one.",
        ),
        Spec::new("no-touch", 3, "noscript loading stale", "slow connection", no_touch).about(
            "connection",
            "7.2.0",
            "Keeps the commands of this client from counting as use of keys.",
        ),
        Spec::new("setinfo", 4, "noscript loading stale", "slow connection", setinfo)
            .tips("request_policy:all_nodes response_policy:all_succeeded")
            .about("connection", "7.2.0", "Notes the name or the version of this client's library."),
        Spec::new("setname", 3, "noscript loading stale", "slow connection", setname)
            .tips("request_policy:all_nodes response_policy:all_succeeded")
            .about("connection", "2.6.9", "Names this client."),
        Spec::new("tracking", -3, "noscript loading stale", "slow connection", tracking).about(
            "connection",
            "6.0.0",
            "Turns on or off the invalidation of keys that this client caches.",
        ),
    ];

fn client_help(call: &mut Call<'_>) {
    help(call, "client");
}

fn id(call: &mut Call<'_>) {
    let id = call.session().id;
    call.reply.int(id as i64);
}

fn getname(call: &mut Call<'_>) {
    match &call.control.clients[call.client].name[..] {
        [] => call.reply.null(),
        name => call.reply.bulk(name),
    }
}

fn setname(call: &mut Call<'_>) {
    let args = call.args;
    if !valid_name(&args[2]) {
        return call.reply.error(BAD_NAME);
    }
    call.session_mut().name = args[2].to_vec();
    call.reply.ok();
}

/// The largest length in bytes of the name and of the version of a client library. Clients send
/// both with each connection.
const MAX_LIBRARY: usize = 1024;

fn setinfo(call: &mut Call<'_>) {
    let args = call.args;
    let attribute = match () {
        () if args.is(2, "lib-name") => 0,
        () if args.is(2, "lib-ver") => 1,
        () => {
            return call.reply.error(format!("Unrecognized option '{}'", String::from_utf8_lossy(&args[2])));
        }
    };
    if !valid_name(&args[3]) {
        let name = ["lib-name", "lib-ver"][attribute];
        return call.reply.error(format!("{name} cannot contain spaces, newlines or special characters."));
    }
    if args[3].len() > MAX_LIBRARY {
        let name = ["lib-name", "lib-ver"][attribute];
        return call.reply.error(format!("{name} is longer than {MAX_LIBRARY} bytes."));
    }
    call.session_mut().library[attribute] = args[3].to_vec();
    call.reply.ok();
}

fn info(call: &mut Call<'_>) {
    let now = call.data.now_ms;
    let line = call.session().describe(now) + "\n";
    call.reply.verbatim(line);
}

fn no_evict(call: &mut Call<'_>) {
    let args = call.args;
    match () {
        () if args.is(2, "on") => call.session_mut().no_evict = true,
        () if args.is(2, "off") => call.session_mut().no_evict = false,
        () => return call.reply.error(text::SYNTAX),
    }
    call.reply.ok();
}

fn no_touch(call: &mut Call<'_>) {
    let args = call.args;
    match () {
        () if args.is(2, "on") => call.session_mut().no_touch = true,
        () if args.is(2, "off") => call.session_mut().no_touch = false,
        () => return call.reply.error(text::SYNTAX),
    }
    call.reply.ok();
}

fn reply(call: &mut Call<'_>) {
    let args = call.args;
    match () {
        () if args.is(2, "on") => {
            call.session_mut().reply_mode = ReplyMode::On;
            call.reply.ok();
        }
        () if args.is(2, "off") => call.session_mut().reply_mode = ReplyMode::Off,
        () if args.is(2, "skip") => {
            if call.session().reply_mode != ReplyMode::Off {
                call.session_mut().reply_mode = ReplyMode::SkipNext;
            }
        }
        () => call.reply.error(text::SYNTAX),
    }
}

fn pause(call: &mut Call<'_>) {
    let args = call.args;
    let all = match args.len() {
        3 => true,
        4 if args.is(3, "all") => true,
        4 if args.is(3, "write") => false,
        4 => return call.reply.error("CLIENT PAUSE mode must be WRITE or ALL"),
        _ => return call.reply.error(text::SYNTAX),
    };
    let ms = match parse_i64(&args[2]) {
        None => return call.reply.error("timeout is not an integer or out of range"),
        Some(..0) => return call.reply.error("timeout is negative"),
        Some(ms) => ms,
    };
    let Some(until_ms) = call.data.now_ms.checked_add(ms) else {
        return call.reply.error("timeout is out of range");
    };
    // A new pause can only make the current one longer and stricter.
    let old = call.server().paused();
    call.control.views.operator_pauses_until_ms = until_ms.max(call.control.views.operator_pauses_until_ms);
    call.server().set_pause(Some(Pause {
        until_ms: old.map_or(until_ms, |old| old.until_ms.max(until_ms)),
        all: all || old.is_some_and(|old| old.all),
    }));
    call.reply.ok();
}

fn unpause(call: &mut Call<'_>) {
    call.control.views.operator_pauses_until_ms = 0;
    call.server().end_pause();
    call.reply.ok();
}

fn unblock(call: &mut Call<'_>) {
    let args = call.args;
    let with_error = match args.len() {
        3 => false,
        4 if args.is(3, "timeout") => false,
        4 if args.is(3, "error") => true,
        4 => return call.reply.error("CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
        _ => return call.reply.error(text::SYNTAX),
    };
    let Some(id) = parse_i64(&args[2]) else { return call.reply.error(text::NOT_INT) };
    let why = match with_error {
        true => Unblocked::Refused("-UNBLOCKED client unblocked via CLIENT UNBLOCK"),
        false => Unblocked::TimedOut,
    };
    let other = u64::try_from(id).ok().and_then(|id| call.control.clients.find(id));
    let done = other.is_some_and(|other| call.server().unblock(other, why));
    call.reply.int(i64::from(done));
}

/// The type of a client, as in Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Normal,
    PubSub,
    /// A client that receives the replication stream or a dump.
    Replica,
    /// The connection that carries the writes of the master.
    Master,
}

impl Kind {
    fn of(session: &Session) -> Self {
        match () {
            () if session.replica.is_some() => Self::Replica,
            () if session.repeats => Self::Master,
            () if session.subscriptions.is_empty() => Self::Normal,
            () => Self::PubSub,
        }
    }
}

/// Parses the type of a client. Writes an error and returns `None` if it is unknown.
fn known_type(call: &mut Call<'_>, word: &[u8]) -> Option<Kind> {
    let is = |name: &[u8]| name.eq_ignore_ascii_case(word);
    match () {
        () if is(b"normal") => Some(Kind::Normal),
        () if is(b"pubsub") => Some(Kind::PubSub),
        () if is(b"replica") || is(b"slave") => Some(Kind::Replica),
        () if is(b"master") => Some(Kind::Master),
        () => {
            let word = String::from_utf8_lossy(word);
            call.reply.error(format!("Unknown client type '{word}'"));
            None
        }
    }
}

fn list(call: &mut Call<'_>) {
    let args = call.args;
    let mut ids = None;
    let mut kind = None;
    match args.len() {
        2 => {}
        4 if args.is(2, "type") => match known_type(call, &args[3]) {
            Some(wanted) => kind = Some(wanted),
            None => return,
        },
        4.. if args.is(2, "id") => {
            let wanted: Option<Vec<u64>> = args
                .from(3)
                .iter()
                // No client has a negative id, and none has the id 0.
                .map(|id| parse_i64(id).map(|n| u64::try_from(n).unwrap_or(0)))
                .collect();
            match wanted {
                Some(wanted) => ids = Some(wanted),
                None => return call.reply.error("Invalid client ID"),
            }
        }
        _ => return call.reply.error(text::SYNTAX),
    }
    let now = call.data.now_ms;
    let mut lines = String::new();
    for other in call.control.clients.iter() {
        if ids.as_ref().is_none_or(|ids| ids.contains(&other.id))
            && kind.is_none_or(|kind| kind == Kind::of(other))
        {
            lines.push_str(&other.describe(now));
            lines.push('\n');
        }
    }
    call.reply.verbatim(lines);
}

/// The conditions of CLIENT KILL.
#[derive(Default)]
struct Filter<'a> {
    id: Option<u64>,
    peer: Option<&'a [u8]>,
    local: Option<&'a [u8]>,
    user: Option<&'a [u8]>,
    kind: Option<Kind>,
    /// The latest time at which a client has connected, as Unix time in milliseconds.
    created_ms: Option<i64>,
    skip_me: bool,
}

impl Filter<'_> {
    fn selects(&self, session: &Session, me: bool) -> bool {
        !(me && self.skip_me)
            && self.kind.is_none_or(|kind| kind == Kind::of(session))
            && self.created_ms.is_none_or(|latest| session.created_ms <= latest)
            && self.id.is_none_or(|id| id == session.id)
            && self.user.is_none_or(|name| session.user.as_ref().is_some_and(|user| user.name == name))
            && self.peer.is_none_or(|a| a == session.peer.as_bytes())
            && self.local.is_none_or(|a| a == session.local.as_bytes())
    }
}

fn kill(call: &mut Call<'_>) {
    let args = call.args;
    let mut filter = Filter { skip_me: true, ..Filter::default() };
    let old_form = args.len() == 3;
    if old_form {
        filter.peer = args.get(2);
        filter.skip_me = false;
    } else {
        if !args.len().is_multiple_of(2) {
            return call.reply.error(text::SYNTAX);
        }
        for i in (2..args.len()).step_by(2) {
            let value = &args[i + 1];
            if args.is(i, "id") {
                match parse_i64(value).and_then(|n| u64::try_from(n).ok()).filter(|&n| n > 0) {
                    Some(id) => filter.id = Some(id),
                    None => return call.reply.error("client-id should be greater than 0"),
                }
            } else if args.is(i, "maxage") {
                match parse_i64(value) {
                    Some(age @ 1..) => filter.created_ms = Some(call.data.now_ms - age.saturating_mul(1000)),
                    Some(_) => return call.reply.error("maxage should be greater than 0"),
                    None => return call.reply.error("maxage is not an integer or out of range"),
                }
            } else if args.is(i, "addr") {
                filter.peer = args.get(i + 1);
            } else if args.is(i, "laddr") {
                filter.local = args.get(i + 1);
            } else if args.is(i, "type") {
                match known_type(call, value) {
                    Some(kind) => filter.kind = Some(kind),
                    None => return,
                }
            } else if args.is(i, "user") {
                filter.user = args.get(i + 1);
                if !call.control.access.users.contains_key(value) {
                    let user = String::from_utf8_lossy(value);
                    return call.reply.error(format!("No such user '{user}'"));
                }
            } else if args.is(i, "skipme") && args.is(i + 1, "yes") {
                filter.skip_me = true;
            } else if args.is(i, "skipme") && args.is(i + 1, "no") {
                filter.skip_me = false;
            } else {
                return call.reply.error(text::SYNTAX);
            }
        }
    }
    let mut killed = 0;
    for place in call.control.clients.places() {
        let (me, session) = (place == call.client, &mut call.control.clients[place]);
        if filter.selects(session, me) {
            killed += 1;
            match me {
                true => session.close = Close::AfterReply,
                false => session.kill(),
            }
        }
    }
    match (old_form, killed) {
        (true, 0) => call.reply.error("No such client"),
        (true, _) => call.reply.ok(),
        (false, n) => call.reply.int(n),
    }
}
