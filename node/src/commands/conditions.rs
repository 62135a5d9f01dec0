//! Writes that depend on the string of a key: the conditions of SET, DELEX of Redis 8.4, DELIFEQ of
//! Valkey 9, and MSETEX of both (t_string.c). They are propagated without their conditions, as
//! commands that Redis 7.0 has.

use xxhash_rust::xxh3::xxh3_64;

use super::collections::{Outcome, Refusal};
use super::strings::{ExpiryOption, as_string, propagate_set, store};
use super::{Spec, text};
use crate::data::{EventKind, Expiry, StrRef};
use crate::engine::Call;
use crate::resp::{Args, parse_i64};

/// The commands of this family.
pub(super) const SPECS: &[Spec] = &[
    Spec::new("delex", -2, "write fast", "write string fast", checked!(delex))
        .keys(1, 1, 1, "RW delete variable_flags")
        .about("string", "8.4.0", "Deletes a key, if asked only when its string meets a condition."),
    Spec::new("delifeq", 3, "write fast", "write string fast", checked!(delifeq))
        .keys(1, 1, 1, "RM delete")
        .about("string", "9.0.0", "Deletes a key if it has the given string."),
    Spec::new("digest", 2, "readonly fast", "read string fast", checked!(digest))
        .keys(1, 1, 1, "RO access")
        .about("string", "8.4.0", "Answers the XXH3 hash of a string."),
    Spec::new("msetex", -4, "write denyoom movablekeys", "write string slow", checked!(msetex))
        .counted(1, "OW update")
        .tips("request_policy:multi_shard response_policy:all_succeeded")
        .about("string", "8.4.0", "Stores several strings, if asked with a condition and an expiry."),
];

/// A condition for the string of a key: IFEQ, IFNE, IFDEQ or IFDNE.
#[derive(Clone, Copy)]
pub(super) struct Condition<'a> {
    is_equal: bool,
    /// Whether `text` is the digest of a string.
    is_digest: bool,
    text: &'a [u8],
}

impl<'a> Condition<'a> {
    /// Returns the condition at position `i`. It may repeat the one `before`, but no other one.
    pub(super) fn parse(args: Args<'a>, i: usize, before: Option<Self>) -> Option<Self> {
        let at = ["ifeq", "ifne", "ifdeq", "ifdne"].iter().position(|word| args.is(i, word))?;
        let (is_equal, is_digest) = (at.is_multiple_of(2), at >= 2);
        let fits = before.is_none_or(|it| (it.is_equal, it.is_digest) == (is_equal, is_digest));
        args.get(i + 1).filter(|_| fits).map(|text| Self { is_equal, is_digest, text })
    }

    /// Returns whether the condition holds for a string. A missing key is equal to nothing.
    pub(super) fn holds(self, found: Option<StrRef<'_>>) -> Result<bool, &'static str> {
        let is_equal = match found {
            None => false,
            Some(found) if !self.is_digest => *found.bytes() == *self.text,
            Some(_) if self.text.len() != 16 => return Err("must be exactly 16 hexadecimal characters"),
            Some(found) => digest_of(found).as_bytes().eq_ignore_ascii_case(self.text),
        };
        Ok(is_equal == self.is_equal)
    }
}

fn digest_of(string: StrRef<'_>) -> String {
    format!("{:016x}", xxh3_64(&string.bytes()))
}

fn digest(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    match as_string(call.data.read(&args[1]))? {
        Some(string) => call.reply.bulk(digest_of(string)),
        None => call.reply.null(),
    }
    Ok(())
}

/// Deletes the key of the request if it may, and answers whether it has.
fn delete_if(call: &mut Call<'_>, may: bool) {
    let (args, now, lazy) = (call.args, call.data.now_ms, call.control.limits.lazy_del);
    let is_deleted = may && call.data.db().delete(&args[1], now, lazy);
    if is_deleted {
        call.data.note(EventKind::Generic, "del", &args[1]);
        call.propagate_instead([b"DEL", &args[1]]);
    }
    call.reply.int(is_deleted.into());
}

fn delex(call: &mut Call<'_>) -> Outcome {
    let (args, now) = (call.args, call.data.now_ms);
    let may = match (args.len(), call.data.db().use_or_expire(&args[1], now)) {
        (2, _) | (4, None) => true,
        (4, found) => {
            let found =
                as_string(found).or(Err("Key should be of string type if conditions are specified"))?;
            let condition = Condition::parse(args, 2, None);
            condition.ok_or("Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")?.holds(found)?
        }
        _ => return Err("wrong number of arguments for 'delex' command".into()),
    };
    delete_if(call, may);
    Ok(())
}

fn delifeq(call: &mut Call<'_>) -> Outcome {
    let (args, now) = (call.args, call.data.now_ms);
    let found = as_string(call.data.db().use_or_expire(&args[1], now))?;
    let is_equal = found.is_some_and(|found| *found.bytes() == args[2]);
    delete_if(call, is_equal);
    Ok(())
}

/// Parses the options of MSETEX. Returns whether the keys must exist or be missing, and their expiry.
fn msetex_options(options: Args<'_>, now: i64) -> Result<(Option<bool>, Expiry), Refusal> {
    let (mut exist, mut keep, mut asked, mut i) = (None, false, None, 0);
    while i < options.len() {
        if options.is(i, "nx") && exist != Some(true) || options.is(i, "xx") && exist != Some(false) {
            exist = Some(options.is(i, "xx"));
        } else if options.is(i, "keepttl") && asked.is_none() {
            keep = true;
        } else {
            asked = Some(ExpiryOption::next(options, i, asked).filter(|_| !keep).ok_or(text::SYNTAX)?);
            i += 1;
        }
        i += 1;
    }
    let expiry = match asked {
        Some((unit, relative, time)) => Expiry::At(ExpiryOption::parse(unit, relative, time, now, "msetex")?),
        None if keep => Expiry::Keep,
        None => Expiry::Never,
    };
    Ok((exist, expiry))
}

fn msetex(call: &mut Call<'_>) -> Outcome {
    let (args, now) = (call.args, call.data.now_ms);
    let count = parse_i64(&args[1]).filter(|count| (1..=i32::MAX.into()).contains(count));
    let words = 2 * count.ok_or("invalid numkeys value")? as usize;
    if words > args.len() - 2 {
        return Err("wrong number of key-value pairs".into());
    }
    let (exist, expiry) = msetex_options(args.from(2 + words), now)?;
    let pairs = (2..2 + words).step_by(2).map(|i| (&args[i], &args[i + 1]));
    let db = call.data.db();
    let holds =
        exist.is_none_or(|exist| pairs.clone().all(|(key, _)| db.use_or_expire(key, now).is_some() == exist));
    for (key, value) in pairs.filter(|_| holds) {
        store(call.data.db(), key, value, expiry, now);
        propagate_set(call, key, value, expiry);
    }
    call.reply.int(holds.into());
    Ok(())
}
