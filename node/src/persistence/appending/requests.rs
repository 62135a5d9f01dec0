//! Writes the base of an append-only file as requests, for `aof-use-rdb-preamble no` (aof.c
//! `rewriteAppendOnlyFileRio`).

use std::borrow::Cow;

use crate::data::{EncodingLimits, Outline, StreamPart, ValuePart, ValueRef, unpack};
use crate::rdb;
use crate::resp::{Args, score_text, write_request, write_word};

/// A request adds at most this number of elements, as in Redis.
const ELEMENTS: usize = 64;
/// A request gets no further element when it has this number of bytes.
const MOST_BYTES: usize = 256 * 1024;
/// The last options of an XCLAIM that copies a part of a group. By the second FORCE, Slotproof also restores a
/// pending entry that was deleted, and the time of a consumer. Other servers ignore the repetition.
const COPY: [&[u8]; 3] = [b"JUSTID", b"FORCE", b"FORCE"];

/// Requests that create the keys of a data set.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    bytes: Vec<u8>,
    /// The database that the next key belongs to.
    db: Option<usize>,
    /// The value that is being written in parts.
    open: Option<Open>,
}

/// A value that is being written in parts, with its database and its expiry.
#[derive(Debug)]
struct Open {
    db: usize,
    value: Adding,
    expiry: Option<i64>,
}

/// A request that adds something to a value.
#[derive(Debug)]
struct Adding {
    command: &'static [u8],
    key: Vec<u8>,
    /// The words of the elements so far as RESP has them, and their number.
    encoded: Vec<u8>,
    words: usize,
    /// How many such words a full request has.
    most: usize,
    /// How many words belong to one element, and how many bytes the elements have.
    step: usize,
    bytes: usize,
    /// The last group of a stream.
    group: Vec<u8>,
}

impl Adding {
    fn new(key: &[u8], outline: Outline) -> Self {
        let (command, most): (&'static [u8], usize) = match outline {
            Outline::Str(_) => (b"APPEND", 1),
            Outline::List(_) => (b"RPUSH", ELEMENTS),
            Outline::Set(_) => (b"SADD", ELEMENTS),
            Outline::Hash(_) => (b"HMSET", 2 * ELEMENTS),
            Outline::Zset(_) => (b"ZADD", 2 * ELEMENTS),
            // Each part of a stream has requests of its own.
            Outline::Stream(_) => (b"XADD", 0),
        };
        let (key, step) = (key.to_vec(), (most / ELEMENTS).max(1));
        Self { command, key, encoded: Vec::new(), words: 0, most, step, bytes: 0, group: Vec::new() }
    }

    fn add(&mut self, part: ValuePart<'_>, out: &mut Vec<u8>) {
        match part {
            ValuePart::Bytes(word) | ValuePart::Member(word) => self.word(word, out),
            ValuePart::Elements(list) => list.elements().for_each(|element| self.word(&element, out)),
            ValuePart::Field(field, value) => {
                self.word(field, out);
                self.word(value, out);
            }
            ValuePart::Scored(member, score) => {
                self.word(score_text(score).as_bytes(), out);
                self.word(member, out);
            }
            ValuePart::Stream(part) => self.stream_part(part, out),
        }
    }

    /// Writes the requests for a part of a stream (aof.c `rewriteStreamObject`).
    fn stream_part(&mut self, part: StreamPart<'_>, out: &mut Vec<u8>) {
        let key = self.key.as_slice();
        let mut write = |words: &[&[u8]]| write_request(out, words.iter());
        match part {
            StreamPart::Block { first, listpack } => {
                for entry in unpack(first, listpack) {
                    let id = entry.id.to_text();
                    let fields: Vec<Cow<'_, [u8]>> =
                        entry.fields().flat_map(|(name, value)| [name.bytes(), value.bytes()]).collect();
                    let mut words: Vec<&[u8]> = vec![b"XADD", key, id.as_bytes()];
                    words.extend(fields.iter().map(|word| &**word));
                    write(&words);
                }
            }
            StreamPart::Head { len, last_id, max_deleted, added, .. } => {
                if len == 0 {
                    write(&[b"XADD", key, b"MAXLEN", b"0", b"0-1", b"x", b"y"]);
                }
                // No request sets a highest id that is lower than that of a deleted entry, but a second
                // one can lower it.
                let highest = last_id.max(max_deleted).to_text();
                let (added, deleted) = (added.to_string(), max_deleted.to_text());
                let (highest, added, deleted) = (highest.as_bytes(), added.as_bytes(), deleted.as_bytes());
                write(&[b"XSETID", key, highest, b"ENTRIESADDED", added, b"MAXDELETEDID", deleted]);
                if last_id < max_deleted {
                    write(&[b"XSETID", key, last_id.to_text().as_bytes()]);
                }
            }
            StreamPart::Group { name, last_id, entries_read, .. } => {
                let (id, read) = (last_id.to_text(), entries_read.unwrap_or(-1).to_string());
                let (id, read) = (id.as_bytes(), read.as_bytes());
                write(&[b"XGROUP", b"CREATE", key, name, id, b"ENTRIESREAD", read]);
                self.group = name.to_vec();
            }
            StreamPart::Pending { id, delivered_ms, count, consumer } => {
                let (id, time, count) = (id.to_text(), delivered_ms.to_string(), count.to_string());
                let (id, time, count) = (id.as_bytes(), time.as_bytes(), count.as_bytes());
                let head: [&[u8]; 6] = [b"XCLAIM", key, &self.group, consumer, b"0", id];
                write(&[&head[..], &[b"TIME", time, b"RETRYCOUNT", count], &COPY].concat());
            }
            // The XCLAIM of a released entry has created this consumer if it is needed.
            StreamPart::Consumer { name: [], seen_ms: 0, .. } => {}
            // Consumers may have nothing that is pending.
            StreamPart::Consumer { name, seen_ms, .. } => {
                write(&[b"XGROUP", b"CREATECONSUMER", key, &self.group, name]);
                let time = seen_ms.to_string();
                write(
                    &[&[b"XCLAIM", key, &self.group, name, b"0", b"TIME", time.as_bytes()][..], &COPY]
                        .concat(),
                );
            }
            StreamPart::Producers(Some(producers)) => {
                let window = producers.window();
                let [seconds, most] = [window.seconds, window.messages].map(|it| it.to_string());
                write(&[
                    b"XCFGSET",
                    key,
                    b"IDMP-DURATION",
                    seconds.as_bytes(),
                    b"IDMP-MAXSIZE",
                    most.as_bytes(),
                ]);
                for (producer, messages) in producers.iter() {
                    for (id, name) in messages {
                        write(&[b"XIDMPRECORD", key, producer, name, id.to_text().as_bytes()]);
                    }
                }
            }
            StreamPart::Consumers(_) | StreamPart::Owned(_) | StreamPart::Producers(None) => {}
        }
    }

    /// Adds a word. Writes the request if it is full, and begins another one.
    fn word(&mut self, word: &[u8], out: &mut Vec<u8>) {
        write_word(&mut self.encoded, word);
        (self.words, self.bytes) = (self.words + 1, self.bytes + word.len());
        let is_long = self.bytes >= MOST_BYTES && self.words.is_multiple_of(self.step);
        if self.words == self.most || is_long {
            self.finish(out);
        }
    }

    /// Writes the request, unless it adds nothing.
    fn finish(&mut self, out: &mut Vec<u8>) {
        if self.words > 0 {
            out.extend_from_slice(format!("*{}\r\n", self.words + 2).as_bytes());
            [self.command, &self.key].into_iter().for_each(|word| write_word(out, word));
            out.append(&mut self.encoded);
            (self.words, self.bytes) = (0, 0);
        }
    }
}

impl Requests {
    /// Begins a file. `stamp` is the time in seconds if the file has to begin with a time stamp.
    pub(crate) fn new(stamp: Option<i64>) -> Self {
        let bytes = stamp.map_or_else(Vec::new, |now| format!("#TS:{now}\r\n").into_bytes());
        Self { bytes, ..Self::default() }
    }

    /// Begins requests for a connection that has selected this database.
    pub(crate) fn in_database(db: usize) -> Self {
        Self { db: Some(db), ..Self::default() }
    }

    /// Adds a library of functions.
    pub(crate) fn library(&mut self, text: &[u8]) {
        write_request(&mut self.bytes, [&b"FUNCTION"[..], b"LOAD", text].iter());
    }

    /// Adds a request that is about no key.
    pub(crate) fn request(&mut self, request: Args<'_>) {
        write_request(&mut self.bytes, request.iter());
    }

    fn select(&mut self, db: usize) {
        if self.db != Some(db) {
            self.db = Some(db);
            write_request(&mut self.bytes, ["SELECT", &db.to_string()].iter());
        }
    }

    /// Adds a key.
    pub(crate) fn key(&mut self, db: usize, key: &[u8], value: ValueRef<'_>, expiry: Option<i64>) {
        // Whole requests may stand between the parts of another value.
        let open = self.open.take();
        self.start_value(db, key, Outline::of(value), expiry);
        match value {
            ValueRef::Str(text) => write_request(&mut self.bytes, [b"SET", key, &*text.bytes()].iter()),
            ValueRef::List(list) => self.add_part(ValuePart::Elements(list)),
            ValueRef::Set(set) => set.iter().for_each(|member| self.add_part(ValuePart::Member(&member))),
            ValueRef::Hash(hash) => {
                hash.iter_with_expiry().for_each(|(field, value, when)| self.add_field(&field, &value, when));
            }
            ValueRef::Zset(zset) => {
                zset.members().for_each(|(member, score)| self.add_part(ValuePart::Scored(&member, score)));
            }
            ValueRef::Stream(stream) => {
                let mut parts = stream.parts();
                while parts.hand_over(&mut |part| self.add_part(ValuePart::Stream(part))) {}
            }
        }
        self.end_value();
        self.open = open;
    }

    /// Adds a new key of database 0, in one request if Redis 7.0 has one for it.
    pub(crate) fn whole_key(
        &mut self,
        key: &[u8],
        value: ValueRef<'_>,
        expiry: Option<i64>,
        limits: &EncodingLimits,
    ) {
        self.in_one_request(key, value, expiry, limits, false);
    }

    /// Like [`Self::whole_key`], for a key that may exist.
    pub(crate) fn replaced_key(
        &mut self,
        key: &[u8],
        value: ValueRef<'_>,
        expiry: Option<i64>,
        limits: &EncodingLimits,
    ) {
        self.in_one_request(key, value, expiry, limits, true);
    }

    fn in_one_request(
        &mut self,
        key: &[u8],
        value: ValueRef<'_>,
        expiry: Option<i64>,
        limits: &EncodingLimits,
        replaces: bool,
    ) {
        let mut digits = itoa::Buffer::new();
        // Both commands take only a positive time, and RESTORE takes 0 for none.
        let time = digits.format(expiry.map_or(0, |when| when.max(1))).as_bytes();
        match (value, expiry) {
            (ValueRef::Str(text), None) => {
                write_request(&mut self.bytes, [b"SET", key, &text.bytes()].iter())
            }
            (ValueRef::Str(text), Some(_)) => {
                write_request(&mut self.bytes, [b"SET", key, &text.bytes(), b"PXAT", time].iter());
            }
            _ if rdb::has_expiring_fields(value) => {
                if replaces {
                    write_request(&mut self.bytes, [b"DEL", key].iter());
                }
                self.key(0, key, value, expiry);
            }
            _ => {
                let payload = rdb::dump(value, false, limits);
                let words = [b"RESTORE", key, time, &payload, b"ABSTTL", b"REPLACE"];
                write_request(&mut self.bytes, words[..5 + usize::from(replaces)].iter());
            }
        }
    }

    /// Adds a key whose value follows in parts.
    pub(crate) fn start_value(&mut self, db: usize, key: &[u8], outline: Outline, expiry: Option<i64>) {
        self.select(db);
        self.open = Some(Open { db, value: Adding::new(key, outline), expiry });
    }

    /// Adds the next part of the value.
    pub(crate) fn add_part(&mut self, part: ValuePart<'_>) {
        if let Some(mut open) = self.open.take() {
            self.select(open.db);
            open.value.add(part, &mut self.bytes);
            self.open = Some(open);
        }
    }

    /// Adds the next field of the hash. Redis and Valkey both have the request for its expiry.
    pub(crate) fn add_field(&mut self, field: &[u8], value: &[u8], expiry: Option<i64>) {
        self.add_part(ValuePart::Field(field, value));
        if let (Some(when), Some(open)) = (expiry, &mut self.open) {
            open.value.finish(&mut self.bytes);
            let (key, when) = (open.value.key.as_slice(), when.to_string());
            write_request(
                &mut self.bytes,
                [b"HPEXPIREAT", key, when.as_bytes(), b"FIELDS", b"1", field].iter(),
            );
        }
    }

    /// Notes that the value is complete.
    pub(crate) fn end_value(&mut self) {
        let Some(Open { db, mut value, expiry }) = self.open.take() else { return };
        self.select(db);
        value.finish(&mut self.bytes);
        if let Some(when) = expiry {
            let when = when.to_string();
            write_request(&mut self.bytes, [b"PEXPIREAT", &value.key[..], when.as_bytes()].iter());
        }
    }

    /// Returns whether a value is being written in parts.
    pub(crate) fn is_within_value(&self) -> bool {
        self.open.is_some()
    }

    /// How many bytes are ready.
    pub(crate) fn ready(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the memory of its buffer, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.bytes.capacity()
    }

    /// Takes out what is ready.
    pub(crate) fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::{EncodingLimits, End, Group, List, StrRef, Stream, StreamId, Typed};
    use crate::resp::OwnedArgs;

    /// Returns requests whose words have blanks between them.
    fn written(lines: &[&str]) -> Vec<u8> {
        let mut out = Vec::new();
        for line in lines {
            write_request(&mut out, line.split(' ').collect::<Vec<_>>().iter());
        }
        out
    }

    #[test]
    fn a_long_list_takes_several_requests() {
        let mut list = List::default();
        (0..ELEMENTS + 1).for_each(|i| list.push(End::Right, i.to_string().as_bytes()));
        let mut file = Requests::new(Some(7));
        file.library(b"#!lua name=a\n");
        file.key(3, b"l", (&list.into_value()).into(), Some(9));
        file.key(3, b"s", ValueRef::Str(StrRef::Int(-5)), None);
        let text = String::from_utf8(file.take()).expect("text");
        assert!(text.starts_with(
            "#TS:7\r\n*3\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$13\r\n#!lua name=a\n\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n*66\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n$1\r\n0\r\n"
        ));
        let end = "*3\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n$2\r\n64\r\n*3\r\n$9\r\nPEXPIREAT\r\n$1\r\nl\r\n$1\r\n9\r\n\
                   *3\r\n$3\r\nSET\r\n$1\r\ns\r\n$2\r\n-5\r\n";
        assert!(text.ends_with(end), "{text}");
    }

    #[test]
    fn a_value_in_parts_may_be_interrupted() {
        let mut file = Requests::default();
        file.start_value(1, b"s", Outline::Str(3), Some(9));
        file.add_part(ValuePart::Bytes(b"ab"));
        file.key(2, b"n", ValueRef::Str(StrRef::Int(5)), None);
        file.add_part(ValuePart::Bytes(b"c"));
        file.end_value();
        let wanted = written(&[
            "SELECT 1",
            "APPEND s ab",
            "SELECT 2",
            "SET n 5",
            "SELECT 1",
            "APPEND s c",
            "PEXPIREAT s 9",
        ]);
        assert_eq!(String::from_utf8(file.take()), String::from_utf8(wanted));
    }

    #[test]
    fn a_stream_is_repeated_with_its_counters_and_groups() {
        let (mut stream, limits) = (Stream::default(), EncodingLimits::default());
        let id = |seq| StreamId { ms: 1, seq };
        for seq in 1..4 {
            stream.entries.append(id(seq), OwnedArgs::new(["f", "7"]).args(), &limits);
        }
        stream.entries.delete(id(3));
        stream.add_group(b"g", Group::new(id(2), None));
        let (_, group) = stream.group_mut(b"g").expect("the group");
        group.add_consumer(b"c", 5);
        group.assign(id(1), b"c", 8, 2);
        let mut empty = Stream::default();
        empty.entries.set_last_id(id(1), Some(4), Some(id(2)));
        let mut file = Requests::default();
        file.key(0, b"s", (&stream.into_value()).into(), Some(9));
        file.key(0, b"e", (&empty.into_value()).into(), None);
        let wanted = written(&[
            "SELECT 0",
            "XADD s 1-1 f 7",
            "XADD s 1-2 f 7",
            "XSETID s 1-3 ENTRIESADDED 3 MAXDELETEDID 1-3",
            "XGROUP CREATE s g 1-2 ENTRIESREAD -1",
            "XCLAIM s g c 0 1-1 TIME 8 RETRYCOUNT 2 JUSTID FORCE FORCE",
            "XGROUP CREATECONSUMER s g c",
            "XCLAIM s g c 0 TIME 5 JUSTID FORCE FORCE",
            "PEXPIREAT s 9",
            "XADD e MAXLEN 0 0-1 x y",
            "XSETID e 1-2 ENTRIESADDED 4 MAXDELETEDID 1-2",
            "XSETID e 1-1",
        ]);
        assert_eq!(String::from_utf8(file.take()), String::from_utf8(wanted));
    }
}
