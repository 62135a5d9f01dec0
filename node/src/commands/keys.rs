//! Commands for keys of any type (db.c, object.c).

use super::collections::{ScanOptions, scan_cursor};
use super::{Spec, help, text};
use crate::config::key;
use crate::data::{EventKind, Expiry, StrRef, ValueRef, glob_match, key_has_expired, pattern_slot};
use crate::engine::Call;
use crate::resp::parse_i64;

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("del", -2, "write", "keyspace write slow", del)
        .keys(1, -1, 1, "RM delete")
        .tips("request_policy:multi_shard response_policy:agg_sum")
        .about("generic", "1.0.0", "Deletes keys."),
    Spec::new("unlink", -2, "write fast", "keyspace write fast", unlink)
        .keys(1, -1, 1, "RM delete")
        .tips("request_policy:multi_shard response_policy:agg_sum")
        .about("generic", "4.0.0", "Deletes keys; large values are freed by another thread."),
    Spec::new("exists", -2, "readonly fast", "keyspace read fast", exists)
        .keys(1, -1, 1, "RO")
        .tips("request_policy:multi_shard response_policy:agg_sum")
        .about("generic", "1.0.0", "Counts which of the keys exist."),
    Spec::new("touch", -2, "readonly fast", "keyspace read fast", touch)
        .keys(1, -1, 1, "RO")
        .tips("request_policy:multi_shard response_policy:agg_sum")
        .about("generic", "3.2.1", "Counts which of the keys exist, and notes that they were used."),
    Spec::new("type", 2, "readonly fast", "keyspace read fast", type_of).keys(1, 1, 1, "RO").about(
        "generic",
        "1.0.0",
        "Answers the type of a key's value.",
    ),
    Spec::new("keys", 2, "readonly", "keyspace read slow dangerous", keys)
        .tips("request_policy:all_shards nondeterministic_output_order")
        .about("generic", "1.0.0", "Lists the keys that match a pattern."),
    Spec::new("scan", -2, "readonly", "keyspace read slow", scan)
        .tips("nondeterministic_output request_policy:special response_policy:special")
        .about("generic", "2.8.0", "Goes through the keys step by step."),
    Spec::new("randomkey", 1, "readonly", "keyspace read slow", randomkey)
        .tips("request_policy:all_shards response_policy:special nondeterministic_output")
        .about("generic", "1.0.0", "Answers some key."),
    Spec::new("rename", 3, "write", "keyspace write slow", rename)
        .keys(1, 2, 1, "RW access delete")
        .second(2, "OW update")
        .about("generic", "1.0.0", "Renames a key and replaces an existing key of that name."),
    Spec::new("renamenx", 3, "write fast", "keyspace write fast", renamenx)
        .keys(1, 2, 1, "RW access delete")
        .second(2, "OW insert")
        .about("generic", "1.0.0", "Renames a key, unless a key of that name exists."),
    Spec::new("copy", -3, "write denyoom", "keyspace write slow", copy)
        .keys(1, 2, 1, "RO access")
        .second(2, "OW update")
        .about("generic", "6.2.0", "Copies a value to another key."),
    Spec::new("move", 3, "write fast", "keyspace write fast", move_key)
        .keys(1, 1, 1, "RW access update")
        .about("generic", "1.0.0", "Moves a key to another database."),
    Spec::new("object", -2, "", "slow", object_help)
        .about("generic", "2.2.3", "Looks at how a value is stored.")
        .subs(OBJECT_SUBS),
];

const OBJECT_SUBS: &[Spec] = &[
    Spec::new("encoding", 3, "readonly", "keyspace read slow", encoding)
        .keys(2, 2, 1, "RO")
        .tips("nondeterministic_output")
        .about("generic", "2.2.3", "Answers how a value is stored."),
    Spec::new("help", 2, "loading stale", "keyspace slow", object_help).about(
        "generic",
        "6.2.0",
        "Lists the subcommands.",
    ),
    Spec::new("freq", 3, "readonly", "keyspace read slow", freq)
        .keys(2, 2, 1, "RO")
        .tips("nondeterministic_output")
        .about("generic", "4.0.0", "Answers how often a value was used, on a logarithmic scale."),
    Spec::new("idletime", 3, "readonly", "keyspace read slow", idletime)
        .keys(2, 2, 1, "RO")
        .tips("nondeterministic_output")
        .about("generic", "2.2.3", "Answers for how many seconds a value was not used."),
    Spec::new("refcount", 3, "readonly", "keyspace read slow", refcount)
        .keys(2, 2, 1, "RO")
        .tips("nondeterministic_output")
        .about("generic", "2.2.3", "Answers how many references a value has."),
];

fn del(call: &mut Call<'_>) {
    delete(call, call.control.limits.lazy_del);
}

fn unlink(call: &mut Call<'_>) {
    delete(call, true);
}

fn delete(call: &mut Call<'_>, lazy: bool) {
    let args = call.args;
    let now = call.data.now_ms;
    let db = call.data.db();
    let mut deleted = 0;
    for key in args.from(1).iter() {
        if db.delete(key, now, lazy) {
            db.note(EventKind::Generic, "del", key);
            deleted += 1;
        }
    }
    call.reply.len(deleted);
}

fn exists(call: &mut Call<'_>) {
    let args = call.args;
    let found = args.from(1).iter().filter(|key| call.data.read_without_use(key).is_some()).count();
    call.reply.len(found);
}

fn touch(call: &mut Call<'_>) {
    let args = call.args;
    let found = args.from(1).iter().filter(|key| call.data.read(key).is_some()).count();
    call.reply.len(found);
}

fn type_of(call: &mut Call<'_>) {
    let args = call.args;
    call.reply.status(call.data.read_without_use(&args[1]).map_or("none", ValueRef::type_name));
}

fn keys(call: &mut Call<'_>) {
    let args = call.args;
    let (now, pattern) = (call.data.now_ms, &args[1]);
    let all = pattern == b"*";
    let deletes_expired = call.control.commit.gate.deletes_expired();
    let (mark, mut found, mut expired) = (call.reply.mark(), 0, Vec::new());
    let keys = call.data.db().iter_in(pattern_slot(pattern));
    for (key, value, expiry) in keys.filter(|(key, ..)| all || glob_match(pattern, key)) {
        if !key_has_expired(value, expiry, now) {
            call.reply.bulk(key);
            found += 1;
        } else if deletes_expired {
            expired.push(key.to_vec());
        }
    }
    for key in delete_expired(call, expired) {
        call.reply.bulk(key);
        found += 1;
    }
    call.reply.in_front(mark, |reply| reply.array(found));
}

/// Deletes keys that have expired, and returns those that a reply must still show. A linearizable
/// master shows the keys that it may not delete now, because its successor may have a slower clock.
fn delete_expired(call: &mut Call<'_>, mut keys: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    let (now, shows_undeleted) = (call.data.now_ms, call.control.commit.gate.deletes_expired());
    let db = call.data.db();
    keys.retain(|key| {
        db.get_or_expire(key, now);
        shows_undeleted && db.get_even_expired(key).is_some()
    });
    keys
}

fn scan(call: &mut Call<'_>) {
    let args = call.args;
    let parsed = scan_cursor(args, 1).and_then(|cursor| Ok((cursor, ScanOptions::parse(args, 2, "scan")?)));
    let (cursor, options) = match parsed {
        Ok(parsed) => parsed,
        Err(refusal) => return call.reply.error(refusal.text()),
    };
    let now = call.data.now_ms;
    let (mut found, mut expired): (Vec<Vec<u8>>, Vec<Vec<u8>>) = (Vec::new(), Vec::new());
    let only = options.pattern.and_then(pattern_slot);
    let next = call.data.db().scan_in(only, cursor, options.count, |key, value, expiry| {
        let wanted = options.matches(key)
            && options.kind.is_none_or(|k| k.eq_ignore_ascii_case(value.type_name().as_bytes()));
        if wanted {
            let list = if key_has_expired(value, expiry, now) { &mut expired } else { &mut found };
            list.push(key.to_vec());
        }
    });
    found.extend(delete_expired(call, expired));
    let reply = &mut *call.reply;
    reply.array(2);
    reply.bulk(next.to_string());
    reply.array(found.len());
    for key in found {
        reply.bulk(key);
    }
}

fn randomkey(call: &mut Call<'_>) {
    /// How many expired keys that may not be deleted are drawn, before all keys are searched.
    const TRIES: u64 = 100;
    let (now, mut undeleted) = (call.data.now_ms, 0);
    // An expired key is deleted, and another one is tried.
    while undeleted < TRIES {
        let random = ahash::RandomState::new().hash_one(now);
        let db = call.data.db();
        let Some(key) = db.some_key(random).map(<[u8]>::to_vec) else {
            return call.reply.null();
        };
        if db.use_or_expire(&key, now).is_some() {
            return call.reply.bulk(key);
        }
        undeleted += u64::from(db.get_even_expired(&key).is_some());
        if let Some(key) = delete_expired(call, vec![key]).pop() {
            return call.reply.bulk(key);
        }
    }
    match call.data.db().iter_in(None).find(|(_, value, expiry)| !key_has_expired(*value, *expiry, now)) {
        Some((key, ..)) => call.reply.bulk(key),
        None => call.reply.null(),
    }
}

fn encoding(call: &mut Call<'_>) {
    let args = call.args;
    let now = call.data.now_ms;
    match call.data.db().get_unexpired(&args[2], now) {
        Some(value) => call.reply.bulk(value.encoding()),
        None => call.reply.null(),
    }
}

fn refcount(call: &mut Call<'_>) {
    let args = call.args;
    let now = call.data.now_ms;
    match call.data.db().get_unexpired(&args[2], now) {
        // Redis shares small integers between all keys, and shows this reference count for them.
        Some(ValueRef::Str(StrRef::Int(0..=9999))) => call.reply.int(i32::MAX.into()),
        Some(_) => call.reply.int(1),
        None => call.reply.null(),
    }
}

/// Returns whether the use of keys is recorded as counters.
fn counts_use(call: &Call<'_>) -> bool {
    call.control.config.bytes(key::MAXMEMORY_POLICY).ends_with(b"lfu")
}

fn freq(call: &mut Call<'_>) {
    let args = call.args;
    let now = call.data.now_ms;
    match call.data.db().frequency(&args[2], now) {
        None => call.reply.null(),
        Some(_) if !counts_use(call) => call.reply.error(
            "An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching \
             between policies at runtime LRU and LFU data will take some time to adjust.",
        ),
        Some(n) => call.reply.int(n.into()),
    }
}

fn idletime(call: &mut Call<'_>) {
    let args = call.args;
    let now = call.data.now_ms;
    match call.data.db().idle_seconds(&args[2], now) {
        None => call.reply.null(),
        Some(_) if counts_use(call) => call.reply.error(
            "An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching between \
             policies at runtime LRU and LFU data will take some time to adjust.",
        ),
        Some(seconds) => call.reply.int(i64::try_from(seconds).unwrap_or(i64::MAX)),
    }
}

fn rename(call: &mut Call<'_>) {
    if rename_key(call, true).is_some() {
        call.reply.ok();
    }
}

fn renamenx(call: &mut Call<'_>) {
    if let Some(renamed) = rename_key(call, false) {
        call.reply.int(i64::from(renamed));
    }
}

/// Renames a key. Returns whether it was renamed, or `None` if an error was written.
fn rename_key(call: &mut Call<'_>, replace: bool) -> Option<bool> {
    let args = call.args;
    let now = call.data.now_ms;
    let (from, to) = (&args[1], &args[2]);
    let db = call.data.db();
    let Some(expiry) = db.expiry(from, now) else {
        call.reply.error("no such key");
        return None;
    };
    if from == to {
        return Some(replace);
    }
    if !replace && db.exists(to, now) {
        return Some(false);
    }
    if db.rename(from, to, expiry.map_or(Expiry::Never, Expiry::At), now) {
        db.note(EventKind::Generic, "rename_from", from);
        db.note(EventKind::Generic, "rename_to", to);
    }
    Some(true)
}

/// Parses the number of a database. Writes an error and returns `None` if it does not exist.
fn database(call: &mut Call<'_>, word: &[u8]) -> Option<usize> {
    // A cluster node has only one database, but still accepts all configured numbers here.
    let all = call.control.config.int(key::DATABASES);
    let (error, found) = match parse_i64(word) {
        None => (text::NOT_INT, None),
        Some(n) if i32::try_from(n).is_err() => (text::NOT_I32, None),
        Some(n) => ("DB index is out of range", usize::try_from(n).ok().filter(|_| n < all)),
    };
    if found.is_none() {
        call.reply.error(error);
    }
    found
}

fn copy(call: &mut Call<'_>) {
    let args = call.args;
    let (mut target, mut replace) = (call.session().db, false);
    let mut i = 3;
    while i < args.len() {
        if args.is(i, "replace") {
            replace = true;
        } else if args.is(i, "db") && i + 1 < args.len() {
            match database(call, &args[i + 1]) {
                Some(db) => target = db,
                None => return,
            }
            i += 1;
        } else {
            return call.reply.error(text::SYNTAX);
        }
        i += 1;
    }
    if call.control.cluster_enabled() && target > 0 {
        return call.reply.error("Copying to another database is not allowed in cluster mode");
    }
    let (now, from, to) = (call.data.now_ms, &args[1], &args[2]);
    if target == call.session().db && from == to {
        return call.reply.error("source and destination objects are the same");
    }
    if call.data.read(from).is_none() {
        return call.reply.int(0);
    }
    let source = call.data.db();
    let Some(expiry) = source.expiry(from, now) else { return call.reply.int(0) };
    let Some(value) = source.get_unexpired(from, now).map(ValueRef::to_value) else {
        return call.reply.int(0);
    };
    let target = &mut call.data.dbs[target];
    if !replace && target.exists(to, now) {
        return call.reply.int(0);
    }
    target.delete_replaced(to, now);
    target.set(to, value, expiry.map_or(Expiry::Never, Expiry::At), now);
    target.note(EventKind::Generic, "copy_to", to);
    call.reply.int(1);
}

fn move_key(call: &mut Call<'_>) {
    let args = call.args;
    if call.control.cluster_enabled() {
        return call.reply.error("MOVE is not allowed in cluster mode");
    }
    let Some(target) = database(call, &args[2]) else { return };
    if target == call.session().db {
        return call.reply.error("source and destination objects are the same");
    }
    let (now, key) = (call.data.now_ms, &args[1]);
    let Some(expiry) = call.data.db().expiry(key, now) else { return call.reply.int(0) };
    if call.data.dbs[target].exists(key, now) {
        return call.reply.int(0);
    }
    if let Some(value) = call.data.db().remove(key, now) {
        call.data.dbs[target].set(key, value, expiry.map_or(Expiry::Never, Expiry::At), now);
        // Publishes the events of both databases in the order in which they happened.
        call.server().publish_events();
        call.data.db().note(EventKind::Generic, "move_from", key);
        call.server().publish_events();
        call.data.dbs[target].note(EventKind::Generic, "move_to", key);
    }
    call.reply.int(1);
}

fn object_help(call: &mut Call<'_>) {
    help(call, "object");
}
