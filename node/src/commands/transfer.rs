//! DUMP and RESTORE (cluster.c `dumpCommand`, `restoreCommand`).

use slotproof_model::key_slot;
use slotproof_model::migrate::SourceClaim;

use super::field_expiry::propagate_expiry;
use super::streams::producers;
use super::{Spec, text};
use crate::config::key;
use crate::data::{EventKind, Expiry, Hash, Typed, Value};
use crate::engine::{Call, Flag, Server};
use crate::observe::Level;
use crate::rdb::{
    dump as payload_of, dump_without_expiry, has_later_version, has_producers, lacking_type, restore_within,
    with_right_checksum,
};
use crate::resp::{OwnedArgs, parse_i64};

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("dump", 2, "readonly", "keyspace read slow", dump)
        .keys(1, 1, 1, "RO access")
        .tips("nondeterministic_output")
        .about("generic", "2.6.0", "Answers a key's value in serialized form."),
    Spec::new("restore", -4, "write denyoom", "keyspace write slow dangerous", restore)
        .keys(1, 1, 1, "OW update")
        .about("generic", "2.6.0", "Creates a key from its serialized value."),
    Spec::new("restore-asking", -4, "write denyoom asking", "keyspace write slow dangerous", restore)
        .keys(1, 1, 1, "OW update")
        .about(
            "server",
            "3.0.0",
            "Creates a key from its serialized value while its slot is being imported.",
        ),
];

fn dump(call: &mut Call<'_>) {
    let args = call.args;
    let compress = call.control.config.yes(key::RDBCOMPRESSION);
    let limits = call.data.encoding_limits;
    match call.data.read(&args[1]) {
        Some(value) => {
            let payload = payload_of(value, compress, &limits);
            call.reply.bulk(payload);
        }
        None => call.reply.null(),
    }
}

/// Checks the options, the key, the time and the payload in this order, as Redis does.
fn restore(call: &mut Call<'_>) {
    let args = call.args;
    if args.len() == 5 && args.is(4, "block") {
        return super::block::restore(call);
    }
    let (mut replace, mut absolute, mut idle, mut freq) = (false, false, None, None);
    let mut i = 4;
    while i < args.len() {
        if args.is(i, "replace") {
            replace = true;
        } else if args.is(i, "absttl") {
            absolute = true;
        } else if let Some(value) = args.get(i + 1)
            && (args.is(i, "idletime") && freq.is_none() || args.is(i, "freq") && idle.is_none())
        {
            let Some(n) = parse_i64(value) else {
                return call.reply.error(text::NOT_INT);
            };
            if args.is(i, "idletime") && n < 0 {
                return call.reply.error("Invalid IDLETIME value, must be >= 0");
            }
            if args.is(i, "freq") && !(0..=255).contains(&n) {
                return call.reply.error("Invalid FREQ value, must be >= 0 and <= 255");
            }
            if args.is(i, "idletime") {
                idle = Some(n);
            } else {
                freq = u8::try_from(n).ok();
            }
            i += 1;
        } else {
            return call.reply.error(text::SYNTAX);
        }
        i += 1;
    }
    // MIGRATE sends this form of the command. Its source deletes the key after the answer.
    let is_import = call.command.has(Flag::Asking);
    if is_import
        && let Some(claim) = SourceClaim::parse(&call.session().name)
        && let Some(cluster) = &call.control.cluster
        && let Some(text) = cluster.refusal_of_claim(claim, key_slot(&args[1]))
    {
        return call.reply.error(format!("-{text}"));
    }
    if is_import && let Some(text) = call.import_refusal() {
        return call.reply.error(text);
    }
    let (now, limits, most) = (call.data.now_ms, call.data.encoding_limits, call.control.limits.max_memory);
    let db = call.data.db();
    if !replace && db.use_or_expire(&args[1], now).is_some() {
        return call.reply.error("-BUSYKEY Target key name already exists.");
    }
    let ttl = match parse_i64(&args[2]) {
        None => return call.reply.error(text::NOT_INT),
        Some(..0) => return call.reply.error("Invalid TTL value, must be >= 0"),
        Some(ttl) => ttl,
    };
    let resealed = call.control.skips_checksums.then(|| with_right_checksum(&args[3]));
    let value = match restore_within(resealed.as_deref().unwrap_or(&args[3]), &limits, most) {
        Ok(value) => value,
        Err(e) => {
            call.control.log.line(Level::Verbose, &format!("RESTORE: integrity check failed: {e}"));
            return call.reply.error(match lacking_type(&args[3]) {
                Some(name) => format!("{e}: the payload has {name}, which this server does not know"),
                None => e.to_string(),
            });
        }
    };
    if has_producers((&value).into()) && producers::all_replicas_follow(call).is_err() {
        return call.reply.error(producers::OTHER_REPLICA);
    }
    let expiry = match ttl {
        0 => Expiry::Never,
        ttl if absolute => Expiry::At(ttl),
        ttl => Expiry::At(now.saturating_add(ttl)),
    };
    if let Some(is_new) = store(call, value, expiry, (replace, absolute)) {
        call.data.db().set_used(&args[1], idle, freq, now);
        call.with_cluster(|cluster, _| cluster.key_restored(key_slot(&args[1])));
        if is_import {
            return call.answer_import(&args[1], args[3].len(), is_new);
        }
    }
    call.reply.ok();
}

/// Stores the value of a RESTORE with these options. Returns whether its key is new, or `None` if it has expired.
fn store(
    call: &mut Call<'_>,
    value: Value,
    expiry: Expiry,
    (replace, absolute): (bool, bool),
) -> Option<bool> {
    let (args, now, db) = (call.args, call.data.now_ms, call.data.db());
    if matches!(expiry, Expiry::At(when) if db.expires_at_once(when, now)) {
        if db.delete_replaced(&args[1], now) {
            db.note(EventKind::Generic, "del", &args[1]);
            call.propagate_instead([b"DEL", &args[1]]);
        }
        return None;
    }
    if has_producers((&value).into()) {
        producers::keep_from_other_servers(call);
    }
    let is_rewritten = propagate_for_all_servers(call, &value, expiry);
    let db = call.data.db();
    let is_new = !(replace && db.delete_replaced(&args[1], now));
    db.set(&args[1], value, expiry, now);
    db.note(EventKind::Generic, "restore", &args[1]);
    if let Expiry::At(when) = expiry
        && !absolute
        && !is_rewritten
    {
        let mut when_text = itoa::Buffer::new();
        let when = when_text.format(when).as_bytes();
        let request =
            args.slice(0, 2).iter().chain([when]).chain(args.from(3).iter()).chain([&b"ABSTTL"[..]]);
        call.propagate_instead(request);
    }
    Some(is_new)
}

/// A key that the call of a split has brought, and that this node can store.
pub(crate) struct Moved<'a> {
    key: &'a [u8],
    payload: &'a [u8],
    value: Value,
    expiry: Option<i64>,
}

/// Decodes such a key, or returns the error with which RESTORE would refuse it.
pub(crate) fn check_moved<'a>(
    server: &Server<'_>,
    key: &'a [u8],
    payload: &'a [u8],
    expiry: Option<i64>,
    replaces: bool,
) -> Result<Moved<'a>, Box<str>> {
    let control = &*server.control;
    if let Some(why) = server.refusal_of_moved_keys() {
        return Err(why.into());
    }
    if !replaces && server.data.dbs[0].exists(key, server.data.now_ms) {
        return Err("BUSYKEY Target key name already exists.".into());
    }
    let value = restore_within(payload, &server.data.encoding_limits, control.limits.max_memory);
    match value.map_err(|e| format!("ERR {e}"))? {
        value if has_producers((&value).into()) && !control.replicas_take_blocks() => {
            Err(format!("ERR {}", producers::OTHER_REPLICA).into())
        }
        value => Ok(Moved { key, payload, value, expiry }),
    }
}

/// Stores such keys. Replicas and files get a RESTORE for each.
pub(crate) fn store_moved(server: &mut Server<'_>, keys: Vec<Moved<'_>>) {
    let Some(command) = server.control.commands.find(b"restore") else { return };
    let writes = keys.into_iter().map(|Moved { key, payload, value, expiry }| {
        let when = expiry.map_or(0, |when| when.max(1)).to_string();
        let request = OwnedArgs::new([b"RESTORE", key, when.as_bytes(), payload, b"REPLACE", b"ABSTTL"]);
        (request, (value, expiry.map_or(Expiry::Never, Expiry::At)))
    });
    server.write_as(command, writes, |call, (value, expiry)| _ = store(call, value, expiry, (true, true)));
}

/// Propagates a restored value whose payload a replica of Redis or Valkey may not read. It gets a payload
/// of Redis 7.0 unless it has idempotent producers, and the expiry of a field gets a request of its own. Returns false if nothing is propagated.
fn propagate_for_all_servers(call: &mut Call<'_>, value: &Value, expiry: Expiry) -> bool {
    let args = call.args;
    let hash = Hash::of(value.into()).filter(|hash| hash.next_expiry().is_some());
    if !call.control.propagation.is_read() || hash.is_none() && !has_later_version(&args[3]) {
        return false;
    }
    let (compress, limits) = (call.control.config.yes(key::RDBCOMPRESSION), &call.data.encoding_limits);
    let payload = match hash {
        Some(hash) => dump_without_expiry(hash, compress, limits),
        None => payload_of(value, compress, limits),
    };
    let when = if let Expiry::At(when) = expiry { when } else { 0 }.to_string();
    let head = [&args[0], &args[1], when.as_bytes(), &payload];
    call.propagate_instead(head.into_iter().chain(args.from(4).iter()).chain([&b"ABSTTL"[..]]));
    for (field, when) in hash.into_iter().flat_map(Hash::expiring) {
        propagate_expiry(call, &args[1], &[field], Some(when));
    }
    true
}
