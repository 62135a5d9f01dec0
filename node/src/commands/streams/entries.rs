//! The entries of streams: XADD, XDEL, XLEN, XRANGE, XREVRANGE, XSETID and XTRIM.

use super::ids::{NewId, id, ids, new_id, range_end, range_start};
use super::producers::Idempotent;
use super::references::{References, acknowledge_everywhere};
use super::reply_entries;
use crate::commands::collections::{Outcome, Refusal, int};
use crate::commands::text;
use crate::data::{Entries, EventKind, Keep, Stream, StreamId};
use crate::engine::Call;

/// A propagated XDEL names at most this number of entries.
const IDS_IN_REQUEST: usize = 1024;

/// How a request removes the oldest entries.
#[derive(Clone, Copy)]
struct Trim {
    keep: Keep,
    /// The position of the number or the id that says which entries are kept.
    at: usize,
    /// Whether old entries that share a block with newer ones stay (`~`).
    is_rough: bool,
    /// The largest number of entries to remove, or 0 for any number.
    limit: usize,
}

impl Trim {
    /// Returns the number of removed entries.
    fn run(&self, entries: &mut Entries) -> usize {
        entries.trim(self.keep, self.is_rough, self.limit)
    }

    /// Returns the words that a repeated request has instead of its own, with their positions. With
    /// them it keeps exactly the entries that are left.
    fn exact(&self, left: &Entries) -> Vec<(usize, String)> {
        if !self.is_rough {
            return Vec::new();
        }
        let limit = match self.keep {
            Keep::Newest(_) => left.len().to_string(),
            Keep::From(_) => left.lowest().to_text(),
        };
        vec![(self.at - 1, "=".to_owned()), (self.at, limit)]
    }
}

/// The options of XADD and XTRIM.
struct Options {
    trim: Option<Trim>,
    /// Whether XADD may not create the stream (NOMKSTREAM).
    needs_stream: bool,
    id: NewId,
    references: Option<References>,
    idempotent: Option<Idempotent>,
}

/// Parses a number that must not be negative. `text` is the error for a negative one.
fn natural(arg: &[u8], text: &'static str) -> Result<usize, Refusal> {
    usize::try_from(int(arg)?).map_err(|_| text.into())
}

impl Options {
    /// Parses the options of XADD (`adds`) or XTRIM, which begin at the third argument. Returns the
    /// position of the id in XADD (t_stream.c `streamParseAddOrTrimArgsOrReply`).
    fn parse(call: &Call<'_>, adds: bool) -> Result<(Self, usize), Refusal> {
        let args = call.args;
        let mut options =
            Self { trim: None, needs_stream: false, id: NewId::Any, references: None, idempotent: None };
        let (mut limit, mut i) = (None, 2);
        while i < args.len() {
            let (by_len, has_more) = (args.is(i, "maxlen"), i + 1 < args.len());
            if has_more && (by_len || args.is(i, "minid")) {
                if options.trim.is_some() {
                    return Err(
                        "syntax error, MAXLEN and MINID options at the same time are not compatible".into()
                    );
                }
                let has_operator = i + 2 < args.len() && matches!(&args[i + 1], b"~" | b"=");
                let is_rough = has_operator && &args[i + 1] == b"~";
                i += if has_operator { 2 } else { 1 };
                let keep = match by_len {
                    true => Keep::Newest(natural(&args[i], "The MAXLEN argument must be >= 0.")?),
                    false => Keep::From(id(&args[i])?),
                };
                options.trim = Some(Trim { keep, at: i, is_rough, limit: 0 });
            } else if has_more && args.is(i, "limit") {
                i += 1;
                limit = Some(natural(&args[i], "The LIMIT argument must be >= 0.")?);
            } else if let Some(option) = References::parse(args, i).filter(|_| options.references.is_none()) {
                options.references = Some(option);
            } else if adds && let Some(parsed) = Idempotent::parse(args, i) {
                if options.idempotent.is_some() {
                    return Err("syntax error, IDMP/IDMPAUTO specified multiple times".into());
                }
                (options.idempotent, i) = parsed.map(|(option, last)| (Some(option), last))?;
            } else if adds && args.is(i, "nomkstream") {
                options.needs_stream = true;
            } else if adds {
                options.id = new_id(&args[i])?;
                if options.idempotent.is_some() && options.id != NewId::Any && !call.session().repeats {
                    return Err("syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs".into());
                }
                break;
            } else {
                return Err(text::SYNTAX.into());
            }
            i += 1;
        }
        if options.trim.is_none() {
            if limit.is_some_and(|limit| limit > 0) {
                return Err(
                    "syntax error, LIMIT cannot be used without specifying a trimming strategy".into()
                );
            }
            if !adds {
                return Err("syntax error, XTRIM must be called with a trimming strategy".into());
            }
        }
        let limit = options.limit(call, limit)?;
        if let Some(trim) = &mut options.trim {
            trim.limit = limit;
        }
        Ok((options, i))
    }

    /// Returns the largest number of entries to remove. `given` is the option LIMIT.
    fn limit(&self, call: &Call<'_>, given: Option<usize>) -> Result<usize, Refusal> {
        let is_rough = self.trim.is_some_and(|trim| trim.is_rough);
        Ok(match given {
            // The request says exactly what was removed elsewhere.
            _ if call.session().repeats => 0,
            Some(_) if !is_rough => {
                return Err("syntax error, LIMIT cannot be used without the special ~ option".into());
            }
            Some(limit) => limit,
            None if !is_rough => 0,
            None => match call.data.encoding_limits.stream_entries {
                0 => 10_000,
                in_block => in_block.saturating_mul(100).min(1_000_000),
            },
        })
    }
}

/// Propagates the request with some other words. Each has its position.
fn propagate(call: &mut Call<'_>, words: &[(usize, String)]) {
    if !words.is_empty() {
        let args = call.args;
        let request = args.iter().enumerate().map(|(i, arg)| {
            let new = words.iter().find(|(at, _)| *at == i);
            new.map_or(arg, |(_, word)| word.as_bytes())
        });
        call.propagate_instead(request);
    }
}

/// Trims the stream of a request that has an option of Redis 8, and propagates that without the option
/// where it can. Returns the number of removed entries.
fn trim_with_references(call: &mut Call<'_>, options: &Options) -> Result<usize, Refusal> {
    let (args, references) = (call.args, options.references.unwrap_or_default());
    let repeats = call.session().repeats;
    let (key, propagation) = (&args[1], &mut call.control.propagation);
    let (Some(stream), Some(trim)) = (call.data.change_silently::<Stream>(key)?, options.trim) else {
        return Ok(0);
    };
    let only_blocks = trim.is_rough && references == References::Keep;
    let gone =
        stream.entries.trimmable(trim.keep, only_blocks, trim.limit, |id| references.allow(stream, id));
    let Some(last) = gone.last() else { return Ok(0) };
    // ACKED can leave older entries. Redis 8.2 does not count the others as deleted then, but no request of
    // Valkey or Redis 7 does that. So only a repeated request follows Redis.
    let has_older = stream.entries.range(StreamId::MIN, *last).count() > gone.len();
    if has_older && !repeats {
        for ids in gone.chunks(IDS_IN_REQUEST) {
            let words = ids.iter().map(|id| id.to_text().into_bytes());
            propagation.instead([b"XDEL".to_vec(), key.to_vec()].into_iter().chain(words));
        }
        return Ok(gone.iter().filter(|id| stream.entries.delete(**id)).count());
    }
    stream.entries.trim_these(&gone);
    for id in gone.iter().filter(|_| references == References::Delete) {
        acknowledge_everywhere(stream, key, *id, propagation);
    }
    match last.successor().filter(|_| has_older) {
        Some(next) => propagation.instead([b"XTRIM", key, b"MINID", next.to_text().as_bytes(), b"ACKED"]),
        None if has_older => propagation.instead([b"XTRIM", key, b"MAXLEN", b"0", b"ACKED"]),
        None => propagation.instead([b"XTRIM", key, b"MAXLEN", stream.entries.len().to_string().as_bytes()]),
    }
    Ok(gone.len())
}

pub(super) fn xadd(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (options, at) = Options::parse(call, true)?;
    let (key, fields) = (&args[1], args.from(at + 1));
    if fields.is_empty() || !fields.len().is_multiple_of(2) {
        return Err("wrong number of arguments for 'xadd' command".into());
    }
    if options.id == NewId::Exactly(StreamId::MIN) {
        return Err("The ID specified in XADD must be greater than 0-0".into());
    }
    let message = options.idempotent.map(|option| option.message(args, fields));
    if let Some(message) = message.as_ref().filter(|_| options.id == NewId::Any) {
        // Redis propagates a message without an id only if it has recognised a duplicate.
        if call.session().repeats {
            call.reply.null();
            return Ok(());
        }
        if let Some(id) = message.duplicate(call)? {
            call.reply.bulk(id.to_text());
            return Ok(());
        }
    }
    let last = match call.data.find_to_change::<Stream>(key)? {
        Some(stream) => stream.entries.last_id(),
        None if options.needs_stream => {
            call.reply.null();
            return Ok(());
        }
        None => StreamId::MIN,
    };
    let id = options.id.after(last, call.data.now_ms)?;
    if !Entries::can_store(fields.iter().map(<[u8]>::len).sum()) {
        return Err("Elements are too large to be stored".into());
    }
    let limits = call.data.encoding_limits;
    let entries = &mut call.data.change_or_new::<Stream>(key)?.entries;
    entries.append(id, fields, &limits);
    let text = id.to_text();
    call.reply.bulk(&text);
    let removed = if options.references.is_some() || message.is_some() {
        call.propagate_instead([b"XADD", key, text.as_bytes()].into_iter().chain(fields.iter()));
        if let Some(message) = message {
            message.record(call, id, call.control.config.idempotence_window())?;
        }
        trim_with_references(call, &options)?
    } else {
        let removed = options.trim.map_or(0, |trim| trim.run(entries));
        let mut words = options.trim.map_or_else(Vec::new, |trim| trim.exact(entries));
        if !matches!(options.id, NewId::Exactly(_)) {
            words.push((at, text));
        }
        propagate(call, &words);
        removed
    };
    call.data.note(EventKind::Stream, "xadd", key);
    if removed > 0 {
        call.data.note(EventKind::Stream, "xtrim", key);
    }
    call.data.db().note_ready(key);
    Ok(())
}

pub(super) fn xtrim(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let (options, _) = Options::parse(call, false)?;
    let (mut removed, mut words) = (0, Vec::new());
    if options.references.is_some() {
        removed = trim_with_references(call, &options)?;
    } else if let Some(stream) = call.data.change_silently::<Stream>(&args[1])?
        && let Some(trim) = options.trim
    {
        removed = trim.run(&mut stream.entries);
        words = trim.exact(&stream.entries);
    }
    if removed > 0 {
        propagate(call, &words);
        call.data.db().changed(&args[1]);
        call.data.note(EventKind::Stream, "xtrim", &args[1]);
    }
    call.reply.len(removed);
    Ok(())
}

pub(super) fn xdel(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let mut deleted = 0;
    if let Some(stream) = call.data.change_silently::<Stream>(&args[1])? {
        deleted = ids(args.from(2))?.into_iter().filter(|id| stream.entries.delete(*id)).count();
    }
    if deleted > 0 {
        call.data.db().changed(&args[1]);
        call.data.note(EventKind::Stream, "xdel", &args[1]);
    }
    call.reply.len(deleted);
    Ok(())
}

pub(super) fn xlen(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let stream = call.data.find::<Stream>(&args[1])?;
    call.reply.len(stream.map_or(0, |stream| stream.entries.len()));
    Ok(())
}

pub(super) fn xrange(call: &mut Call<'_>) -> Outcome {
    range(call, false)
}

pub(super) fn xrevrange(call: &mut Call<'_>) -> Outcome {
    range(call, true)
}

fn range(call: &mut Call<'_>, back: bool) -> Outcome {
    let args = call.args;
    let (first, last) = if back { (3, 2) } else { (2, 3) };
    let (start, end) = (range_start(&args[first])?, range_end(&args[last])?);
    let mut count = usize::MAX;
    for i in (4..args.len()).step_by(2) {
        let number = args.get(i + 1).filter(|_| args.is(i, "count")).ok_or(text::SYNTAX)?;
        count = usize::try_from(int(number)?).unwrap_or(0);
    }
    match call.data.find::<Stream>(&args[1])? {
        None => call.reply.array(0),
        Some(_) if count == 0 => call.reply.null_array(),
        Some(stream) if back => reply_entries(call.reply, stream.entries.range_back(start, end).take(count)),
        Some(stream) => reply_entries(call.reply, stream.entries.range(start, end).take(count)),
    }
    Ok(())
}

pub(super) fn xsetid(call: &mut Call<'_>) -> Outcome {
    let (args, repeats) = (call.args, call.session().repeats);
    let (last_id, mut added, mut max_deleted) = (id(&args[2])?, None, None);
    for i in (3..args.len()).step_by(2) {
        let value = args.get(i + 1).ok_or(text::SYNTAX)?;
        if args.is(i, "entriesadded") {
            let count = int(value)?;
            if count < 0 {
                return Err("entries_added must be positive".into());
            }
            added = Some(count);
        } else if args.is(i, "maxdeletedid") {
            let deleted = id(value)?;
            // A base file of Redis can have such a request, because XSETID can lower the highest id.
            if last_id < deleted && !repeats {
                return Err(
                    "The ID specified in XSETID is smaller than the provided max_deleted_entry_id".into()
                );
            }
            max_deleted = Some(deleted).filter(|id| *id != StreamId::MIN);
        } else {
            return Err(text::SYNTAX.into());
        }
    }
    let Some(stream) = call.data.change_silently::<Stream>(&args[1])? else {
        return Err("no such key".into());
    };
    let entries = &mut stream.entries;
    // A new entry could get the id of a deleted one. Redis 7.0 and older files may ask for that.
    if last_id < entries.max_deleted() && !repeats {
        return Err("The ID specified in XSETID is smaller than current max_deleted_entry_id".into());
    }
    if entries.last().is_some_and(|last| last_id < last.id) {
        return Err("The ID specified in XSETID is smaller than the target stream top item".into());
    }
    if added.is_some_and(|added| added < entries.len() as i64) {
        return Err("The entries_added specified in XSETID is smaller than the target stream length".into());
    }
    entries.set_last_id(last_id, added, max_deleted);
    call.data.db().count_change();
    call.data.note(EventKind::Stream, "xsetid", &args[1]);
    call.reply.ok();
    Ok(())
}
