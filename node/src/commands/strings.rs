//! Strings (t_string.c).

use super::conditions::Condition;
use super::expire::{Unit, absolute, expire_at};
use super::{Spec, text};
use crate::data::{EventKind, Expiry, Keyspace, Str, StrRef, Value, ValueRef};
use crate::engine::Call;
use crate::resp::{Args, LongDouble, Reply, parse_i64};

/// The commands of this family.
pub(super) const SPECS: &[Spec] =
    &[
        Spec::new("get", 2, "readonly fast", "read string fast", get).keys(1, 1, 1, "RO access").about(
            "string",
            "1.0.0",
            "Answers the string of a key.",
        ),
        Spec::new("set", -3, "write denyoom", "write string slow", set)
            .keys(1, 1, 1, "RW access update variable_flags")
            .about("string", "1.0.0", "Stores a string, if asked with conditions and an expiry."),
        Spec::new("setnx", 3, "write denyoom fast", "write string fast", setnx)
            .keys(1, 1, 1, "OW insert")
            .about("string", "1.0.0", "Stores a string if the key is missing."),
        Spec::new("setex", 4, "write denyoom", "write string slow", setex).keys(1, 1, 1, "OW update").about(
            "string",
            "2.0.0",
            "Stores a string with an expiry in seconds.",
        ),
        Spec::new("psetex", 4, "write denyoom", "write string slow", psetex)
            .keys(1, 1, 1, "OW update")
            .about("string", "2.6.0", "Stores a string with an expiry in milliseconds."),
        Spec::new("getset", 3, "write denyoom fast", "write string fast", getset)
            .keys(1, 1, 1, "RW access update")
            .about("string", "1.0.0", "Stores a string and answers the one before."),
        Spec::new("getdel", 2, "write fast", "write string fast", getdel)
            .keys(1, 1, 1, "RW access delete")
            .about("string", "6.2.0", "Answers the string of a key and deletes the key."),
        Spec::new("getex", -2, "write fast", "write string fast", getex)
            .keys(1, 1, 1, "RW access update")
            .about("string", "6.2.0", "Answers the string of a key and changes its expiry."),
        Spec::new("strlen", 2, "readonly fast", "read string fast", strlen).keys(1, 1, 1, "RO").about(
            "string",
            "2.2.0",
            "Answers the length of a string.",
        ),
        Spec::new("incr", 2, "write denyoom fast", "write string fast", incr)
            .keys(1, 1, 1, "RW access update")
            .about("string", "1.0.0", "Adds one to a number."),
        Spec::new("decr", 2, "write denyoom fast", "write string fast", decr)
            .keys(1, 1, 1, "RW access update")
            .about("string", "1.0.0", "Takes one from a number."),
        Spec::new("incrby", 3, "write denyoom fast", "write string fast", incrby)
            .keys(1, 1, 1, "RW access update")
            .about("string", "1.0.0", "Adds to a number."),
        Spec::new("decrby", 3, "write denyoom fast", "write string fast", decrby)
            .keys(1, 1, 1, "RW access update")
            .about("string", "1.0.0", "Takes from a number."),
        Spec::new("append", 3, "write denyoom fast", "write string fast", append)
            .keys(1, 1, 1, "RW insert")
            .about("string", "2.0.0", "Adds to the end of a string."),
        Spec::new("mget", -2, "readonly fast", "read string fast", mget)
            .keys(1, -1, 1, "RO access")
            .tips("request_policy:multi_shard")
            .about("string", "1.0.0", "Answers the strings of several keys."),
        Spec::new("mset", -3, "write denyoom", "write string slow", mset)
            .keys(1, -1, 2, "OW update")
            .tips("request_policy:multi_shard response_policy:all_succeeded")
            .about("string", "1.0.1", "Stores several strings."),
        Spec::new("msetnx", -3, "write denyoom", "write string slow", msetnx)
            .keys(1, -1, 2, "OW insert")
            .about("string", "1.0.1", "Stores several strings if all keys are missing."),
        Spec::new("incrbyfloat", 3, "write denyoom fast", "write string fast", incrbyfloat)
            .keys(1, 1, 1, "RW access update")
            .about("string", "2.6.0", "Adds to a floating point number."),
        Spec::new("substr", 4, "readonly", "read string slow", getrange).keys(1, 1, 1, "RO access").about(
            "string",
            "1.0.0",
            "Answers a part of a string (GETRANGE by its old name).",
        ),
        Spec::new("getrange", 4, "readonly", "read string slow", getrange).keys(1, 1, 1, "RO access").about(
            "string",
            "2.4.0",
            "Answers a part of a string.",
        ),
        Spec::new("setrange", 4, "write denyoom", "write string slow", setrange)
            .keys(1, 1, 1, "RW update")
            .about("string", "2.2.0", "Overwrites a part of a string."),
    ];

/// Writes a string.
fn reply_str(reply: &mut Reply, s: StrRef<'_>) {
    match s {
        StrRef::Int(n) => reply.bulk_int(n),
        StrRef::Fixed(b) | StrRef::Grown(b) => reply.bulk(b),
    }
}

/// Returns the string in a value, or an error if the value has another type.
pub(super) fn as_string(value: Option<ValueRef<'_>>) -> Result<Option<StrRef<'_>>, &'static str> {
    match value {
        None => Ok(None),
        Some(ValueRef::Str(s)) => Ok(Some(s)),
        Some(_) => Err(text::WRONG_TYPE),
    }
}

/// Writes the string of a key, or null. Returns false if it wrote an error instead.
fn reply_get(call: &mut Call<'_>, key: &[u8]) -> bool {
    match as_string(call.data.read(key)) {
        Ok(Some(s)) => reply_str(call.reply, s),
        Ok(None) => call.reply.null(),
        Err(e) => {
            call.reply.error(e);
            return false;
        }
    }
    true
}

fn get(call: &mut Call<'_>) {
    let args = call.args;
    match as_string(call.data.read(&args[1])) {
        Ok(Some(StrRef::Fixed(b) | StrRef::Grown(b))) => {
            call.control.reply_string(call.client, call.reply, b)
        }
        Ok(Some(StrRef::Int(n))) => call.reply.bulk_int(n),
        Ok(None) => call.reply.null(),
        Err(e) => call.reply.error(e),
    }
}

/// An expiry that a client gives in a command.
pub(super) struct ExpiryOption {
    time: i64,
    unit: Unit,
    relative: bool,
}

impl ExpiryOption {
    /// Returns the option at `i` if it is EX, PX, EXAT or PXAT and a time follows.
    fn option(args: Args<'_>, i: usize) -> Option<(Unit, bool, &[u8])> {
        let (unit, relative) = match () {
            () if args.is(i, "ex") => (Unit::Seconds, true),
            () if args.is(i, "px") => (Unit::Millis, true),
            () if args.is(i, "exat") => (Unit::Seconds, false),
            () if args.is(i, "pxat") => (Unit::Millis, false),
            () => return None,
        };
        args.get(i + 1).map(|time| (unit, relative, time))
    }

    /// Like [`ExpiryOption::option`]. `before` is an earlier option of the request. An option may
    /// be repeated, and the last one counts. Returns `None` if the two options are different.
    pub(super) fn next<'a>(
        args: Args<'a>,
        i: usize,
        before: Option<(Unit, bool, &[u8])>,
    ) -> Option<(Unit, bool, &'a [u8])> {
        let option = Self::option(args, i)?;
        let goes_with = before.is_none_or(|(unit, relative, _)| (unit, relative) == (option.0, option.1));
        goes_with.then_some(option)
    }

    /// Parses a time, which must be positive and must not overflow.
    pub(super) fn parse(
        unit: Unit,
        relative: bool,
        time: &[u8],
        now: i64,
        name: &str,
    ) -> Result<i64, String> {
        let time = parse_i64(time).ok_or(text::NOT_INT)?;
        let asked = Self { time, unit, relative };
        asked.when(now).ok_or_else(|| format!("invalid expire time in '{name}' command"))
    }

    fn when(&self, now: i64) -> Option<i64> {
        if self.time <= 0 {
            return None;
        }
        absolute(self.time, self.unit, if self.relative { now } else { 0 })
    }
}

fn set(call: &mut Call<'_>) {
    let args = call.args;
    let (mut nx, mut xx, mut get, mut keep, mut asked) = (false, false, false, false, None);
    let (mut condition, mut i) = (None, 3);
    while i < args.len() {
        if args.is(i, "nx") && !xx && condition.is_none() {
            nx = true;
        } else if args.is(i, "xx") && !nx {
            xx = true;
        } else if args.is(i, "get") {
            get = true;
        } else if args.is(i, "keepttl") && asked.is_none() {
            keep = true;
        } else if let Some(option) = ExpiryOption::next(args, i, asked).filter(|_| !keep) {
            asked = Some(option);
            i += 1;
        } else if let Some(option) = Condition::parse(args, i, condition).filter(|_| !nx) {
            condition = Some(option);
            i += 1;
        } else {
            return call.reply.error(text::SYNTAX);
        }
        i += 1;
    }
    let now = call.data.now_ms;
    let expiry = match asked {
        None if keep => Expiry::Keep,
        None => Expiry::Never,
        Some((unit, relative, time)) => match ExpiryOption::parse(unit, relative, time, now, "set") {
            Ok(when) => Expiry::At(when),
            Err(e) => return call.reply.error(e),
        },
    };
    let holds = condition.map(|it| it.holds(as_string(call.data.db().use_or_expire(&args[1], now))?));
    if let Some(Err(e)) = holds {
        return call.reply.error(e);
    }
    if get && !reply_get(call, &args[1]) {
        return;
    }
    let db = call.data.db();
    if holds == Some(Ok(false)) || (nx || xx) && db.use_or_expire(&args[1], now).is_some() != xx {
        if !get {
            call.reply.null();
        }
        return;
    }
    call.store_argument(&args[1], &args[2], expiry);
    note_stored(call.data.db(), &args[1], expiry);
    if condition.is_some() || matches!(expiry, Expiry::At(_)) {
        propagate_set(call, &args[1], &args[2], expiry);
    }
    if !get {
        call.reply.ok();
    }
}

/// Propagates a string without conditions, and with its expiry as an absolute time.
pub(super) fn propagate_set(call: &mut Call<'_>, key: &[u8], value: &[u8], expiry: Expiry) {
    match expiry {
        Expiry::Never => call.propagate_instead([b"SET", key, value]),
        Expiry::Keep => call.propagate_instead([b"SET", key, value, b"KEEPTTL"]),
        Expiry::At(when) => {
            call.propagate_instead([
                b"SET",
                key,
                value,
                b"PXAT",
                itoa::Buffer::new().format(when).as_bytes(),
            ]);
        }
    }
}

/// Stores a string.
pub(super) fn store(db: &mut Keyspace, key: &[u8], value: &[u8], expiry: Expiry, now: i64) {
    db.set_string(key, value, expiry, now);
    note_stored(db, key, expiry);
}

/// Notes the keyspace events of a string that was stored.
fn note_stored(db: &mut Keyspace, key: &[u8], expiry: Expiry) {
    db.note(EventKind::String, "set", key);
    if matches!(expiry, Expiry::At(_)) {
        db.note(EventKind::Generic, "expire", key);
    }
}

fn setnx(call: &mut Call<'_>) {
    let args = call.args;
    let now = call.data.now_ms;
    let db = call.data.db();
    let missing = db.use_or_expire(&args[1], now).is_none();
    if missing {
        store(db, &args[1], &args[2], Expiry::Never, now);
    }
    call.reply.int(i64::from(missing));
}

fn setex(call: &mut Call<'_>) {
    set_with_expiry(call, Unit::Seconds, "setex");
}

fn psetex(call: &mut Call<'_>) {
    set_with_expiry(call, Unit::Millis, "psetex");
}

fn set_with_expiry(call: &mut Call<'_>, unit: Unit, name: &str) {
    let args = call.args;
    let now = call.data.now_ms;
    match ExpiryOption::parse(unit, true, &args[2], now, name) {
        Ok(when) => {
            call.store_argument(&args[1], &args[3], Expiry::At(when));
            note_stored(call.data.db(), &args[1], Expiry::At(when));
            propagate_set(call, &args[1], &args[3], Expiry::At(when));
            call.reply.ok();
        }
        Err(e) => call.reply.error(e),
    }
}

fn getset(call: &mut Call<'_>) {
    let args = call.args;
    if !reply_get(call, &args[1]) {
        return;
    }
    let now = call.data.now_ms;
    store(call.data.db(), &args[1], &args[2], Expiry::Never, now);
    call.propagate_instead([b"SET", &args[1], &args[2]]);
}

fn getdel(call: &mut Call<'_>) {
    let args = call.args;
    if reply_get(call, &args[1]) {
        let now = call.data.now_ms;
        let db = call.data.db();
        if db.remove(&args[1], now).is_some() {
            db.note(EventKind::Generic, "del", &args[1]);
            call.propagate_instead([b"DEL", &args[1]]);
        }
    }
}

fn getex(call: &mut Call<'_>) {
    let args = call.args;
    let now = call.data.now_ms;
    let (mut persist, mut asked) = (false, None);
    let mut i = 2;
    while i < args.len() {
        if args.is(i, "persist") && asked.is_none() {
            persist = true;
        } else if let Some(option) = ExpiryOption::next(args, i, asked).filter(|_| !persist) {
            asked = Some(option);
            i += 1;
        } else {
            return call.reply.error(text::SYNTAX);
        }
        i += 1;
    }
    let found = match as_string(call.data.read(&args[1])) {
        Ok(Some(found)) => found,
        Ok(None) => return call.reply.null(),
        Err(e) => return call.reply.error(e),
    };
    // The time is checked only if the string exists.
    let expiry = match asked {
        Some((unit, relative, time)) => match ExpiryOption::parse(unit, relative, time, now, "getex") {
            Ok(when) => Some(Expiry::At(when)),
            Err(e) => return call.reply.error(e),
        },
        None => persist.then_some(Expiry::Never),
    };
    reply_str(call.reply, found);
    let db = call.data.db();
    let Some(old) = db.expiry(&args[1], now) else { return };
    match expiry {
        Some(Expiry::At(when)) => expire_at(call, &args[1], when),
        Some(_) if old.is_some() => {
            db.set_expiry(&args[1], None, now);
            db.note(EventKind::Generic, "persist", &args[1]);
            call.propagate_instead([b"PERSIST", &args[1]]);
        }
        Some(_) | None => {}
    }
}

fn strlen(call: &mut Call<'_>) {
    let args = call.args;
    match as_string(call.data.read(&args[1])) {
        Ok(found) => call.reply.len(found.map_or(0, StrRef::len)),
        Err(e) => call.reply.error(e),
    }
}

fn incr(call: &mut Call<'_>) {
    let args = call.args;
    add(call, &args[1], 1);
}

fn decr(call: &mut Call<'_>) {
    let args = call.args;
    add(call, &args[1], -1);
}

fn incrby(call: &mut Call<'_>) {
    let args = call.args;
    match parse_i64(&args[2]) {
        Some(n) => add(call, &args[1], n),
        None => call.reply.error(text::NOT_INT),
    }
}

fn decrby(call: &mut Call<'_>) {
    let args = call.args;
    match parse_i64(&args[2]) {
        Some(i64::MIN) => call.reply.error("decrement would overflow"),
        Some(n) => add(call, &args[1], -n),
        None => call.reply.error(text::NOT_INT),
    }
}

fn add(call: &mut Call<'_>, key: &[u8], n: i64) {
    let now = call.data.now_ms;
    let db = call.data.db();
    let old = match as_string(db.use_or_expire(key, now)) {
        Ok(None) => 0,
        Ok(Some(s)) => match s.as_int() {
            Some(old) => old,
            None => return call.reply.error(text::NOT_INT),
        },
        Err(e) => return call.reply.error(e),
    };
    let Some(sum) = old.checked_add(n) else {
        return call.reply.error("increment or decrement would overflow");
    };
    replace(db, key, Str::Int(sum), now);
    db.note(EventKind::String, "incrby", key);
    call.reply.int(sum);
}

/// Replaces the string of a key. The expiry stays.
fn replace(db: &mut Keyspace, key: &[u8], string: Str, now: i64) {
    db.set(key, Value::Str(string), Expiry::Keep, now);
}

fn incrbyfloat(call: &mut Call<'_>) {
    let args = call.args;
    const NOT_FLOAT: &str = "value is not a valid float";
    let now = call.data.now_ms;
    let db = call.data.db();
    let old = match as_string(db.use_or_expire(&args[1], now)) {
        Ok(None) => Some(LongDouble::ZERO),
        Ok(Some(s)) => LongDouble::parse(&s.bytes()),
        Err(e) => return call.reply.error(e),
    };
    let (Some(old), Some(step)) = (old, LongDouble::parse(&args[2])) else {
        return call.reply.error(NOT_FLOAT);
    };
    let sum = old + step;
    if !sum.is_finite() {
        return call.reply.error("increment would produce NaN or Infinity");
    }
    let sum = sum.to_text();
    replace(db, &args[1], Str::Fixed(sum.as_bytes().into()), now);
    db.note(EventKind::String, "incrbyfloat", &args[1]);
    call.propagate_instead([b"SET", &args[1], sum.as_bytes(), b"KEEPTTL"]);
    call.reply.bulk(sum);
}

const TOO_LONG: &str = "string exceeds maximum allowed size (proto-max-bulk-len)";

fn append(call: &mut Call<'_>) {
    let args = call.args;
    let (now, most) = (call.data.now_ms, call.max_string());
    let db = call.data.db();
    match as_string(db.use_or_expire(&args[1], now)).map(|found| found.map(StrRef::len)) {
        Err(e) => call.reply.error(e),
        Ok(None) => {
            db.set_string(&args[1], &args[2], Expiry::Never, now);
            db.note(EventKind::String, "append", &args[1]);
            call.reply.len(args[2].len());
        }
        Ok(Some(len)) if (len + args[2].len()) as i64 > most => call.reply.error(TOO_LONG),
        Ok(Some(len)) => {
            if let Some(Value::Str(s)) = db.get_mut(&args[1], now) {
                s.grow(len + args[2].len()).extend_from_slice(&args[2]);
            }
            db.note(EventKind::String, "append", &args[1]);
            call.reply.len(len + args[2].len());
        }
    }
}

fn mget(call: &mut Call<'_>) {
    let args = call.args;
    call.reply.array(args.len() - 1);
    for key in args.from(1).iter() {
        // A value of another type counts as missing here.
        match as_string(call.data.read(key)).unwrap_or(None) {
            Some(s) => reply_str(call.reply, s),
            None => call.reply.null(),
        }
    }
}

/// Returns the keys and values of MSET and MSETNX. Writes an error and returns `None` if a value is
/// missing.
fn pairs<'a>(reply: &mut Reply, args: Args<'a>, name: &str) -> Option<Vec<(&'a [u8], &'a [u8])>> {
    if args.len().is_multiple_of(2) {
        reply.error(format!("wrong number of arguments for '{name}' command"));
        return None;
    }
    let all = args.from(1);
    Some(all.iter().step_by(2).zip(all.from(1).iter().step_by(2)).collect())
}

fn mset(call: &mut Call<'_>) {
    let args = call.args;
    let Some(pairs) = pairs(call.reply, args, "mset") else { return };
    let now = call.data.now_ms;
    let db = call.data.db();
    for (key, value) in pairs {
        store(db, key, value, Expiry::Never, now);
    }
    call.reply.ok();
}

fn msetnx(call: &mut Call<'_>) {
    let args = call.args;
    let Some(pairs) = pairs(call.reply, args, "msetnx") else { return };
    let now = call.data.now_ms;
    let db = call.data.db();
    if pairs.iter().any(|(key, _)| db.use_or_expire(key, now).is_some()) {
        return call.reply.int(0);
    }
    for (key, value) in pairs {
        store(db, key, value, Expiry::Never, now);
    }
    call.reply.int(1);
}

fn getrange(call: &mut Call<'_>) {
    let args = call.args;
    let (Some(start), Some(end)) = (parse_i64(&args[2]), parse_i64(&args[3])) else {
        return call.reply.error(text::NOT_INT);
    };
    match as_string(call.data.read(&args[1])) {
        Ok(Some(s)) => {
            let bytes = s.bytes();
            call.reply.bulk(part(&bytes, start, end));
        }
        Ok(None) => call.reply.bulk(b""),
        Err(e) => call.reply.error(e),
    }
}

/// Returns the bytes from `start` to `end`, both included. Negative indexes count from the end.
fn part(bytes: &[u8], start: i64, end: i64) -> &[u8] {
    let len = bytes.len() as i64;
    if start < 0 && end < 0 && start > end {
        return b"";
    }
    let from_end = |i: i64| if i < 0 { (len + i).max(0) } else { i };
    let (start, end) = (from_end(start), from_end(end).min(len - 1));
    if start > end || len == 0 {
        return b"";
    }
    &bytes[start as usize..=end as usize]
}

fn setrange(call: &mut Call<'_>) {
    let args = call.args;
    let Some(offset) = parse_i64(&args[2]) else {
        return call.reply.error(text::NOT_INT);
    };
    let Ok(offset) = usize::try_from(offset) else {
        return call.reply.error("offset is out of range");
    };
    let (now, most) = (call.data.now_ms, call.max_string());
    let (key, bytes) = (&args[1], &args[3]);
    let db = call.data.db();
    let old = match as_string(db.use_or_expire(key, now)) {
        Ok(found) => found.map(StrRef::len),
        Err(e) => return call.reply.error(e),
    };
    if bytes.is_empty() {
        return call.reply.len(old.unwrap_or(0));
    }
    let end = offset.saturating_add(bytes.len());
    if end as u64 > most as u64 {
        return call.reply.error(TOO_LONG);
    }
    if old.is_none() {
        db.set(key, Value::Str(Str::Grown(Vec::new())), Expiry::Never, now);
    }
    if let Some(Value::Str(s)) = db.get_mut(key, now) {
        let string = s.grow(end);
        if string.len() < end {
            string.resize(end, 0);
        }
        string[offset..end].copy_from_slice(bytes);
        call.reply.len(string.len());
    }
    db.note(EventKind::String, "setrange", key);
}
