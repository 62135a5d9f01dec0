//! DEBUG has commands for tests of a server. They work only if `enable-debug-command` allows it
//! (debug.c).

use std::time::Duration;

use slotproof_model::shard::Event;

use crate::commands::{digest, wrong_subcommand};
use crate::config::key;
use crate::data::{Expiry, StrRef, ValueRef};
use crate::engine::{Blocked, Call, Spec, Waiting};
use crate::rdb;
use crate::resp::{Protocol, Reply, parse_f64, parse_i64};
use crate::shard::seed;
use crate::storage::ReloadRules;

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[Spec::new("debug", -2, "admin noscript loading stale", "admin slow dangerous", debug).about(
        "server",
        "1.0.0",
        "Helps with tests of the server, if enabled.",
    )];

fn debug(call: &mut Call<'_>) {
    let args = call.args;
    let allowed = match call.control.config.bytes(key::ENABLE_DEBUG_COMMAND) {
        b"yes" => true,
        b"local" => call.session().is_local(),
        _ => false,
    };
    if !allowed {
        return call.reply.error(
            "DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from \
             a local connection, otherwise you need to set this option in the configuration file, and then restart \
             the server.",
        );
    }
    let word = args[1].to_ascii_lowercase();
    match (word.as_slice(), args.len()) {
        (b"help", 2) => debug_help(call.reply),
        (b"aof-flush-sleep", 3) => {
            let micros = parse_i64(&args[2]).and_then(|n| u64::try_from(n).ok()).unwrap_or(0);
            call.control.aof.delay = Duration::from_micros(micros);
            call.reply.ok();
        }
        (b"sleep", 3) => sleep(call),
        (b"set-active-expire", 3) => {
            let is_on = parse_i64(&args[2]).unwrap_or(0) != 0;
            call.data.dbs.iter_mut().for_each(|db| db.expires_actively = is_on);
            call.reply.ok();
        }
        (b"set-disable-deny-scripts", 3) => {
            call.control.scripts.allow_all = parse_i64(&args[2]).unwrap_or(0) != 0;
            call.reply.ok();
        }
        (b"set-skip-checksum-validation", 3) => {
            call.control.skips_checksums = parse_i64(&args[2]).unwrap_or(0) != 0;
            call.reply.ok();
        }
        (b"pause-cron", 3) => {
            call.control.is_cron_paused = parse_i64(&args[2]).unwrap_or(0) != 0;
            call.reply.ok();
        }
        (b"drop-cluster-packet-filter", 3) => match parse_i64(&args[2]) {
            Some(kind) => {
                call.control.dropped_packets = u16::try_from(kind).ok();
                call.reply.ok();
            }
            None => call.reply.error("value is not an integer or out of range"),
        },
        (b"populate", 3..=5) => populate(call),
        (b"reload", _) => reload_from_disk(call),
        (b"loadaof", 2) => load_aof(call),
        (b"change-repl-id", 2) => {
            call.server().lineage_step(Event::Renamed(seed()));
            call.reply.ok();
        }
        (b"replicate", 3..) => {
            call.control.propagation.add_for_replicas(args.from(2));
            call.reply.ok();
        }
        (b"object", 3 | 4) => object(call),
        (b"listpack", 3) => listpack(call),
        (b"quicklist-packed-threshold", 3) => match crate::config::memory(&args[2]) {
            // The size of list nodes cannot be observed on this server, so this has no effect.
            Some(n) if n >> 32 == 0 => call.reply.ok(),
            _ => call.reply.error("argument must be a memory value bigger than 1 and smaller than 4gb"),
        },
        (b"digest", 2) => digest::all(call),
        (b"digest-value", _) => digest::values(call),
        (b"protocol", 3) => protocol(call.reply, &args[2]),
        (b"error", 3) => call.reply.error([b"-", &args[2]].concat()),
        (b"log", 3) => {
            call.control.log.warning(&format!("DEBUG LOG: {}", String::from_utf8_lossy(&args[2])));
            call.reply.ok();
        }
        _ => call.reply.error(wrong_subcommand(args)),
    }
}

fn debug_help(reply: &mut Reply) {
    const LINES: [&str; 21] = [
        "DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "AOF-FLUSH-SLEEP <microseconds>: delays each write to the append-only file.",
        "CHANGE-REPL-ID: gives the data set another replication id.",
        "DIGEST, DIGEST-VALUE <key> ...: equal data has equal digests.",
        "DROP-CLUSTER-PACKET-FILTER <type>: ignores messages of the cluster bus of this type; -1 for none.",
        "ERROR <text>: answers this error.",
        "LISTPACK <key>: describes a value that is stored as a listpack.",
        "LOADAOF: drops all keys and loads the append-only file.",
        "LOG <text>: writes to the log.",
        "OBJECT <key>: describes how a value is stored.",
        "PAUSE-CRON <0|1>: stops what the server does a few times a second, or goes on with it.",
        "POPULATE <count> [<prefix>] [<size>]: adds this number of strings.",
        "PROTOCOL <type>: answers an example of a type of RESP.",
        "QUICKLIST-PACKED-THRESHOLD <bytes>: is accepted, and changes nothing.",
        "RELOAD [MERGE] [NOFLUSH] [NOSAVE]: saves all keys and loads them again.",
        "REPLICATE <command> [<arg> ...]: tells the replicas this, as if it had run.",
        "SET-ACTIVE-EXPIRE <0|1>: lets keys expire that no command meets, or not.",
        "SET-DISABLE-DENY-SCRIPTS <0|1>: lets scripts run all commands, or not.",
        "SET-SKIP-CHECKSUM-VALIDATION <0|1>: lets RESTORE read payloads with a wrong checksum, or not.",
        "SLEEP <seconds>: stops the whole server for so long.",
        "HELP: lists this.",
    ];
    reply.array(LINES.len());
    LINES.iter().for_each(|line| reply.status(line));
}

fn sleep(call: &mut Call<'_>) {
    let args = call.args;
    match parse_f64(&args[2]).filter(|s| (0.0..=3600.0).contains(s)) {
        Some(seconds) => {
            // The whole server sleeps, which is the purpose of this command.
            std::thread::sleep(Duration::from_secs_f64(seconds));
            // For a script, time stands still.
            if !call.session().in_script {
                call.server().tick();
            }
            call.reply.ok();
        }
        None => call.reply.error("value is not a valid float"),
    }
}

/// Reloads the data set. Other clients get the error LOADING meanwhile, while redis-server lets
/// them wait.
fn reload_from_disk(call: &mut Call<'_>) {
    let args = call.args;
    let mut rules = ReloadRules { saves: true, flushes: true, merges: false };
    for i in 2..args.len() {
        match () {
            () if args.is(i, "merge") => rules.merges = true,
            () if args.is(i, "noflush") => rules.flushes = false,
            () if args.is(i, "nosave") => rules.saves = false,
            () => {
                let text = "DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.";
                return call.reply.error(text);
            }
        }
    }
    let session = call.session();
    if session.in_exec || session.repeats {
        return call.reply.error("DEBUG RELOAD is not possible inside a transaction");
    }
    let id = session.id;
    if call.server().reload(id, rules) {
        let why = Waiting::Disk { ignores_errors: false };
        call.session_mut().blocked = Some(Blocked { why, until_ms: None });
    } else {
        call.reply.error("-ERR");
    }
}

/// Reloads the append-only file. Other clients get the error LOADING meanwhile.
fn load_aof(call: &mut Call<'_>) {
    let session = call.session();
    if session.in_exec || session.repeats {
        return call.reply.error("DEBUG LOADAOF is not possible inside a transaction");
    }
    let id = session.id;
    if call.server().reload_aof(id) {
        let why = Waiting::Disk { ignores_errors: false };
        call.session_mut().blocked = Some(Blocked { why, until_ms: None });
    } else {
        call.reply.error("-ERR");
    }
}

/// Adds strings under keys that do not exist yet.
fn populate(call: &mut Call<'_>) {
    /// The largest number that is accepted. A test with a larger one has a mistake.
    const MOST: u64 = 1 << 32;
    let args = call.args;
    let number = |i: usize| match args.get(i) {
        None => Some(0),
        Some(word) => parse_i64(word).and_then(|n| u64::try_from(n).ok()).filter(|&n| n <= MOST),
    };
    let (Some(count), Some(size)) = (number(2), number(4)) else {
        return call.reply.error("value is out of range, must be positive");
    };
    let (now, prefix) = (call.data.now_ms, args.get(3).unwrap_or(b"key"));
    for i in 0..count {
        let key = [prefix, format!(":{i}").as_bytes()].concat();
        let db = call.data.db();
        if !db.exists(&key, now) {
            let mut value = format!("value:{i}").into_bytes();
            if size > 0 {
                value.resize(size as usize, 0);
            }
            db.set_string(&key, &value, Expiry::Never, now);
        }
    }
    call.reply.ok();
}

const NO_KEY: &str = "no such key";

fn object(call: &mut Call<'_>) {
    let args = call.args;
    let now = call.data.now_ms;
    let db = &call.data.dbs[call.data.selected];
    let Some((value, _)) = db.get_even_expired(&args[2]) else { return call.reply.error(NO_KEY) };
    let length = rdb::dump(value, true, &call.data.encoding_limits).len();
    let idle = db.idle_seconds(&args[2], now).unwrap_or(0);
    // A payload consists of one byte for the type, the value, two bytes for the version and eight
    // for the checksum.
    let length = length.saturating_sub(11);
    call.reply.status(&format!(
        "Value at:{:p} refcount:1 encoding:{} serializedlength:{length} lru:{} lru_seconds_idle:{idle}",
        address(value),
        value.encoding(),
        (now / 1000).wrapping_sub(idle as i64) & 0xff_ffff,
    ));
}

/// Returns the address of a value. An integer has no address of its own.
fn address(value: ValueRef<'_>) -> *const u8 {
    match value {
        ValueRef::Str(StrRef::Int(_)) => std::ptr::null(),
        ValueRef::Str(StrRef::Fixed(bytes) | StrRef::Grown(bytes)) => bytes.as_ptr(),
        ValueRef::Hash(v) => std::ptr::from_ref(v).cast(),
        ValueRef::List(v) => std::ptr::from_ref(v).cast(),
        ValueRef::Set(v) => std::ptr::from_ref(v).cast(),
        ValueRef::Zset(v) => std::ptr::from_ref(v).cast(),
        ValueRef::Stream(v) => std::ptr::from_ref(v).cast(),
    }
}

fn listpack(call: &mut Call<'_>) {
    let args = call.args;
    let now = call.data.now_ms;
    match call.data.db().get_unexpired(&args[2], now) {
        None => call.reply.error(NO_KEY),
        Some(value) if value.encoding() == "listpack" => {
            call.reply.status("Listpack structure: see OBJECT ENCODING and DUMP");
        }
        Some(_) => call.reply.error("Not a listpack encoded object."),
    }
}

fn protocol(reply: &mut Reply, kind: &[u8]) {
    let new = reply.protocol == Protocol::Resp3;
    match kind.to_ascii_lowercase().as_slice() {
        b"string" => reply.bulk("Hello World"),
        b"integer" => reply.int(12345),
        b"double" => reply.double(3141.0 / 1000.0),
        b"null" => reply.null(),
        b"array" => {
            reply.array(3);
            (0..3).for_each(|i| reply.int(i));
        }
        b"set" => {
            reply.set(3);
            (0..3).for_each(|i| reply.int(i));
        }
        b"map" => {
            reply.map(3);
            (0..3).for_each(|i| {
                reply.int(i);
                reply.boolean(i == 1);
            });
        }
        b"attrib" => {
            if new {
                reply.raw(b"|1\r\n$14\r\nkey-popularity\r\n*2\r\n$7\r\nkey:123\r\n:90\r\n");
            }
            reply.bulk("Some real reply following the attribute");
        }
        b"push" if !new => reply.error("RESP2 is not supported by this command"),
        b"push" => {
            reply.push(2);
            reply.bulk("server-cpu-usage");
            reply.int(42);
            // A client that ignores push messages waits for a normal reply.
            reply.bulk("Some real reply following the push reply");
        }
        b"true" => reply.boolean(true),
        b"false" => reply.boolean(false),
        b"verbatim" => reply.verbatim("This is a verbatim\nstring"),
        b"bignum" => reply.big_number(b"1234567999999999999999999999999999999"),
        _ => reply.error("Wrong protocol type name. Please use one of the following: string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false"),
    }
}
