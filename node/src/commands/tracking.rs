//! The subcommands of CLIENT for caches in clients (networking.c `clientCommand`).

use super::text;
use crate::engine::{Call, Tracker, TrackingMode};
use crate::resp::parse_i64;

/// The most prefixes of one client. Each write is compared with all of them.
const MAX_PREFIXES: usize = 1024;

/// The options of CLIENT TRACKING.
#[derive(Default)]
struct Options<'a> {
    redirect: Option<u64>,
    prefixes: Vec<&'a [u8]>,
    broadcast: bool,
    opt_in: bool,
    opt_out: bool,
    no_loop: bool,
}

pub(super) fn tracking(call: &mut Call<'_>) {
    let (args, client) = (call.args, call.client);
    let mut options = Options::default();
    let mut words = args.from(3).iter();
    while let Some(word) = words.next() {
        match word.to_ascii_lowercase().as_slice() {
            b"bcast" => options.broadcast = true,
            b"optin" => options.opt_in = true,
            b"optout" => options.opt_out = true,
            b"noloop" => options.no_loop = true,
            b"prefix" => match words.next() {
                Some(prefix) => options.prefixes.push(prefix),
                None => return call.reply.error(text::SYNTAX),
            },
            b"redirect" => {
                let Some(id) = words.next() else { return call.reply.error(text::SYNTAX) };
                if options.redirect.is_some() {
                    return call.reply.error("A client can only redirect to a single other client");
                }
                let Some(id) = parse_i64(id) else { return call.reply.error(text::NOT_INT) };
                options.redirect =
                    u64::try_from(id).ok().filter(|id| call.control.clients.find(*id).is_some());
                if options.redirect.is_none() {
                    return call.reply.error("The client ID you want redirect to does not exist");
                }
            }
            _ => return call.reply.error(text::SYNTAX),
        }
    }
    match () {
        () if args.is(2, "off") => call.server().stop_tracking(client),
        () if args.is(2, "on") => match options.tracker(call.session().tracker.as_deref()) {
            Ok(tracker) => call.server().track(client, tracker),
            Err(why) => return call.reply.error(why),
        },
        () => return call.reply.error(text::SYNTAX),
    }
    call.reply.ok();
}

impl Options<'_> {
    /// Checks that the options fit each other, and those that the client has already.
    fn tracker(mut self, old: Option<&Tracker>) -> Result<Tracker, Vec<u8>> {
        use TrackingMode::{Broadcast, OptIn, OptOut, Reads};
        let switch = |what: &str| {
            let rest =
                "before disabling tracking for this client, and then re-enabling it with a different mode.";
            Err(format!("You can't switch {what} {rest}").into())
        };
        let before = old.map(|old| old.mode);
        if !self.broadcast && !self.prefixes.is_empty() {
            return Err("PREFIX option requires BCAST mode to be enabled".into());
        }
        if before.is_some_and(|mode| (mode == Broadcast) != self.broadcast) {
            return switch("BCAST mode on/off");
        }
        let mode = match (self.broadcast, self.opt_in, self.opt_out) {
            (true, false, false) => Broadcast,
            (true, ..) => return Err("OPTIN and OPTOUT are not compatible with BCAST".into()),
            (_, true, true) => return Err("You can't use both OPTIN and OPTOUT".into()),
            (_, true, _) => OptIn,
            (_, _, true) => OptOut,
            _ => Reads,
        };
        if matches!((before, mode), (Some(OptIn), OptOut) | (Some(OptOut), OptIn)) {
            return switch("OPTIN/OPTOUT mode");
        }
        let known: Vec<&[u8]> = old.iter().flat_map(|old| &old.prefixes).map(|prefix| &**prefix).collect();
        if known.len() + self.prefixes.len() > MAX_PREFIXES {
            return Err(format!("A client can track at most {MAX_PREFIXES} prefixes").into());
        }
        for (i, prefix) in self.prefixes.iter().enumerate() {
            check_overlap(prefix, &known, "an existing")?;
            check_overlap(prefix, &self.prefixes[i + 1..], "another provided")?;
        }
        if self.broadcast && self.prefixes.is_empty() {
            self.prefixes.push(b"");
        }
        let prefixes = self.prefixes.into_iter().map(Into::into).collect();
        Ok(Tracker { mode, redirect: self.redirect, no_loop: self.no_loop, prefixes, ..Tracker::default() })
    }
}

/// Refuses a prefix if a key could have both it and one of the others.
fn check_overlap(prefix: &[u8], others: &[&[u8]], which: &str) -> Result<(), Vec<u8>> {
    let Some(other) = others.iter().find(|other| other.starts_with(prefix) || prefix.starts_with(other))
    else {
        return Ok(());
    };
    let middle = format!("' overlaps with {which} prefix '");
    Err([b"Prefix '", prefix, middle.as_bytes(), other, b"'. Prefixes for a single client must not overlap."]
        .concat())
}

pub(super) fn caching(call: &mut Call<'_>) {
    let args = call.args;
    let Some(tracker) = &mut call.control.clients[call.client].tracker else {
        return call.reply.error(
            "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
        );
    };
    let (mode, word, name) = match () {
        () if args.is(2, "yes") => (TrackingMode::OptIn, "YES", "OPTIN"),
        () if args.is(2, "no") => (TrackingMode::OptOut, "NO", "OPTOUT"),
        () => return call.reply.error(text::SYNTAX),
    };
    if tracker.mode != mode {
        let why = format!("CLIENT CACHING {word} is only valid when tracking is enabled in {name} mode.");
        return call.reply.error(why);
    }
    tracker.is_excepted = true;
    call.reply.ok();
}

pub(super) fn getredir(call: &mut Call<'_>) {
    let id = call.session().redirect_id();
    call.reply.int(id);
}

pub(super) fn trackinginfo(call: &mut Call<'_>) {
    let (session, reply) = (&call.control.clients[call.client], &mut *call.reply);
    let flags = session.tracker.as_ref().map_or(vec!["off"], |tracker| {
        let is = |mode| tracker.mode == mode;
        let all = [
            ("on", true),
            ("bcast", is(TrackingMode::Broadcast)),
            ("optin", is(TrackingMode::OptIn)),
            ("caching-yes", is(TrackingMode::OptIn) && tracker.is_excepted),
            ("optout", is(TrackingMode::OptOut)),
            ("caching-no", is(TrackingMode::OptOut) && tracker.is_excepted),
            ("noloop", tracker.no_loop),
            ("broken_redirect", tracker.is_redirect_broken),
        ];
        all.into_iter().filter(|(_, on)| *on).map(|(flag, _)| flag).collect()
    });
    reply.map(3);
    reply.bulk("flags");
    reply.set(flags.len());
    flags.iter().for_each(|flag| reply.bulk(flag));
    reply.bulk("redirect");
    reply.int(session.redirect_id());
    reply.bulk("prefixes");
    let prefixes: Vec<_> = session.tracker.iter().flat_map(|tracker| &tracker.prefixes).collect();
    reply.array(prefixes.len());
    prefixes.iter().for_each(|prefix| reply.bulk(prefix));
}
