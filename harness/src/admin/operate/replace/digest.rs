//! Computes a digest of what clients can read of a key: its type, its elements, and when it and its
//! fields expire. The digest does not depend on the server or on the encoding of the value.
//!
//! Values are read in pages with the commands of clients, so no request blocks a node. DUMP would not
//! do: its result depends on the server, and decoding it here would repeat a fault of the node's decoder.

mod stored;

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::observe::scan::{page, strings};
use crate::admin::resp::Value;

/// The number of elements, and the number of bytes of a string, that one request reads.
const ELEMENTS: usize = 256;
const BYTES: usize = 64 << 10;
/// The number of keys that are read side by side.
const KEYS_AT_ONCE: usize = 128;
/// The bytes of a HyperLogLog in which each server caches its count.
const CACHED_COUNT: Range<usize> = 8..16;
/// The fields of XINFO STREAM that replication keeps equal.
const STREAM_FIELDS: [&str; 4] = ["length", "last-generated-id", "max-deleted-entry-id", "entries-added"];

/// A request for a part of a value.
#[derive(Debug)]
enum Part {
    Type,
    Expiry,
    /// The pages of a string, a list and a sorted set begin at a position.
    Bytes(usize),
    List(usize),
    Scores(usize),
    /// The pages of a set and a hash begin at a cursor.
    Set(String),
    Hash(String),
    FieldExpiry(Vec<Vec<u8>>),
    /// The pages of a stream and of the pending entries of a group begin at an id.
    Entries(String),
    Pending(Vec<u8>, String),
    Stream,
    Groups,
    /// A value of another type, for example that of a module.
    Dump,
}

impl Part {
    fn request(&self, key: &[u8]) -> Vec<Vec<u8>> {
        let with = |before: &[&str], after: &[&str]| -> Vec<Vec<u8>> {
            let bytes = |words: &[&str]| words.iter().map(|w| w.as_bytes().to_vec()).collect::<Vec<_>>();
            [bytes(before), vec![key.to_vec()], bytes(after)].concat()
        };
        let range = |name: &str, first: usize, count: usize, option: &[&str]| {
            let ends = [first.to_string(), (first + count - 1).to_string()];
            with(&[name], &[&[&*ends[0], &*ends[1]], option].concat())
        };
        let count = ELEMENTS.to_string();
        match self {
            Self::Type => with(&["TYPE"], &[]),
            Self::Expiry => with(&["PEXPIRETIME"], &[]),
            Self::Bytes(first) => range("GETRANGE", *first, BYTES, &[]),
            Self::List(first) => range("LRANGE", *first, ELEMENTS, &[]),
            Self::Scores(first) => range("ZRANGE", *first, ELEMENTS, &["WITHSCORES"]),
            Self::Set(cursor) => with(&["SSCAN"], &[cursor, "COUNT", &count]),
            Self::Hash(cursor) => with(&["HSCAN"], &[cursor, "COUNT", &count]),
            Self::FieldExpiry(fields) => {
                [with(&["HPEXPIRETIME"], &["FIELDS", &fields.len().to_string()]), fields.clone()].concat()
            }
            Self::Entries(first) => with(&["XRANGE"], &[first, "+", "COUNT", &count]),
            Self::Pending(group, first) => {
                let mut words = with(&["XPENDING"], &[first, "+", &count]);
                words.insert(2, group.clone());
                words
            }
            Self::Stream => with(&["XINFO", "STREAM"], &[]),
            Self::Groups => with(&["XINFO", "GROUPS"], &[]),
            Self::Dump => with(&["DUMP"], &[]),
        }
    }
}

/// A key that is being read.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    open: Vec<Part>,
    /// The hashes of its facts. This is a set, because a scan may return an element twice.
    facts: HashSet<u64>,
    /// Whether a reply has shown that the key has changed meanwhile.
    is_torn: bool,
}

impl Reading {
    fn add(&mut self, fact: impl Hash) {
        let mut hasher = DefaultHasher::new();
        fact.hash(&mut hasher);
        self.facts.insert(hasher.finish());
    }

    fn add_score(&mut self, member: &[u8], score: f64) {
        // Some servers turn -0 into 0.
        self.add(("score", member, (score + 0.0).to_bits()));
    }

    /// Adds the facts of a reply, and the parts that it leads to. Returns `None` if it is not valid.
    fn take(&mut self, part: &Part, reply: &Value) -> Option<()> {
        match (part, reply) {
            // A server without this command has no fields that expire.
            (Part::FieldExpiry(_), Value::Error(e)) if e.starts_with("ERR unknown command") => {}
            (_, Value::Error(e)) => {
                ["WRONGTYPE", "NOGROUP", "ERR no such key"].iter().find(|start| e.starts_with(**start))?;
                self.is_torn = true;
            }
            (Part::Type, Value::Status(kind)) => {
                self.add(("type", kind));
                self.open.extend(match kind.as_str() {
                    "none" => vec![],
                    "string" => vec![Part::Expiry, Part::Bytes(0)],
                    "list" => vec![Part::Expiry, Part::List(0)],
                    "zset" => vec![Part::Expiry, Part::Scores(0)],
                    "set" => vec![Part::Expiry, Part::Set("0".into())],
                    "hash" => vec![Part::Expiry, Part::Hash("0".into())],
                    "stream" => vec![Part::Expiry, Part::Stream, Part::Groups, Part::Entries("-".into())],
                    _ => vec![Part::Expiry, Part::Dump],
                });
            }
            (Part::Expiry, Value::Int(at)) => self.add(("expiry", at)),
            (Part::Bytes(first), Value::Bulk(bytes)) => {
                let mut bytes = bytes.clone();
                if *first == 0 && bytes.starts_with(b"HYLL") && bytes.len() > CACHED_COUNT.end {
                    bytes[CACHED_COUNT].fill(0);
                }
                self.open.extend((bytes.len() == BYTES).then_some(Part::Bytes(first + BYTES)));
                self.add(("bytes", first, bytes));
            }
            (Part::List(first), _) => {
                let elements = strings(reply)?;
                self.open.extend((elements.len() == ELEMENTS).then_some(Part::List(first + ELEMENTS)));
                self.add(("elements", first, elements));
            }
            (Part::Scores(first), _) => {
                let pairs = strings(reply)?;
                for pair in pairs.as_chunks::<2>().0 {
                    // Servers print a score in different ways.
                    let score: f64 = std::str::from_utf8(pair[1]).ok()?.parse().ok()?;
                    self.add_score(pair[0], score);
                }
                self.open.extend((pairs.len() == 2 * ELEMENTS).then_some(Part::Scores(first + ELEMENTS)));
            }
            (Part::Set(_), _) => {
                let (cursor, members) = page(reply)?;
                members.iter().for_each(|member| self.add(("member", member)));
                self.open.extend((cursor != "0").then_some(Part::Set(cursor)));
            }
            (Part::Hash(_), _) => {
                let (cursor, pairs) = page(reply)?;
                pairs.as_chunks::<2>().0.iter().for_each(|pair| self.add(("field", pair)));
                let fields: Vec<Vec<u8>> = pairs.iter().step_by(2).map(|field| field.to_vec()).collect();
                self.open.extend((!fields.is_empty()).then_some(Part::FieldExpiry(fields)));
                self.open.extend((cursor != "0").then_some(Part::Hash(cursor)));
            }
            (Part::FieldExpiry(fields), Value::Array(times)) => {
                for (field, time) in fields.iter().zip(times) {
                    match time {
                        Value::Int(-1) => {}
                        Value::Int(at) => self.add(("field expiry", field, at)),
                        _ => return None,
                    }
                }
            }
            (Part::Dump | Part::FieldExpiry(_), Value::Nil) => self.is_torn = true,
            // The last ten bytes are the version of the server and a checksum.
            (Part::Dump, Value::Bulk(dump)) => self.add(("dump", &dump[..dump.len().saturating_sub(10)])),
            (_, Value::Array(values)) => self.take_of_stream(part, values)?,
            _ => return None,
        }
        Some(())
    }

    /// Leaves out what Redis and Valkey do not replicate: idle times, the counts of deliveries and of
    /// reads, and consumers without pending entries.
    fn take_of_stream(&mut self, part: &Part, values: &[Value]) -> Option<()> {
        let mut rows = values.iter().map(|row| if let Value::Array(row) = row { Some(row) } else { None });
        let next = || match values.last() {
            Some(Value::Array(row)) if values.len() == ELEMENTS => Some(format!("({}", row.first()?.text()?)),
            _ => None,
        };
        match part {
            Part::Stream => {
                for name in STREAM_FIELDS {
                    let value = field(values, name)?;
                    let number = if let Value::Int(number) = value { Some(number) } else { None };
                    self.add((name, number, value.text()));
                }
            }
            Part::Entries(_) => {
                for row in rows {
                    let [id, fields] = &row?[..] else { return None };
                    self.add(("entry", id.text()?, strings(fields)?));
                }
                self.open.extend(next().map(Part::Entries));
            }
            Part::Groups => rows.try_for_each(|row| {
                let Value::Bulk(name) = field(row?, "name")? else { return None };
                self.add(("group", name, field(row?, "last-delivered-id")?.text()?));
                self.open.push(Part::Pending(name.clone(), "-".into()));
                Some(())
            })?,
            Part::Pending(group, _) => {
                for row in rows {
                    let [id, Value::Bulk(consumer), ..] = &row?[..] else { return None };
                    self.add(("pending", group, id.text()?, consumer));
                }
                self.open.extend(next().map(|first| Part::Pending(group.clone(), first)));
            }
            _ => return None,
        }
        Some(())
    }
}

/// Returns the value that follows a name in a reply of XINFO.
fn field<'a>(pairs: &'a [Value], name: &str) -> Option<&'a Value> {
    pairs.as_chunks::<2>().0.iter().find(|pair| pair[0].text().as_deref() == Some(name)).map(|pair| &pair[1])
}

/// Returns the digest of each key. A missing key has one too. `None` means that the key has changed
/// while it was read, but not every change shows in this way.
///
/// # Errors
/// When the node does not answer, or refuses a request.
pub(super) fn digests(node: &mut Peer, keys: &[Vec<u8>]) -> Result<Vec<Option<u64>>> {
    let mut all = Vec::with_capacity(keys.len());
    for keys in keys.chunks(KEYS_AT_ONCE) {
        let readings = read_keys(node, keys)?;
        let sum = |it: &Reading| it.facts.iter().copied().fold(0, u64::wrapping_add);
        all.extend(readings.iter().map(|it| (!it.is_torn).then(|| sum(it))));
    }
    Ok(all)
}

/// Reads these keys side by side.
///
/// # Errors
/// As [`digests`].
pub(crate) fn read_keys(node: &mut Peer, keys: &[impl AsRef<[u8]>]) -> Result<Vec<Reading>> {
    let begin = |_| Reading { open: vec![Part::Type], facts: HashSet::new(), is_torn: false };
    let mut readings: Vec<Reading> = keys.iter().map(begin).collect();
    loop {
        let open = readings.iter_mut().enumerate();
        let parts: Vec<(usize, Part)> = open.filter_map(|(n, it)| Some((n, it.open.pop()?))).collect();
        if parts.is_empty() {
            return Ok(readings);
        }
        let requests: Vec<_> = parts.iter().map(|(n, part)| part.request(keys[*n].as_ref())).collect();
        for (((n, part), words), reply) in parts.iter().zip(&requests).zip(node.call_all(&requests)?) {
            readings[*n].take(part, &reply).ok_or_else(|| node.unexpected(words, &reply))?;
        }
    }
}
