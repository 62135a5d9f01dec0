//! The data of applications, for tests and benchmarks: each type, expiries, hashes of uneven size, a few
//! large keys, and one crowded hash tag.
//!
//! An entry follows from its number alone, so a million keys can be compared without a stored copy.

use std::io;

use super::client::{Client, Request};
use super::random::Random;
use crate::admin::resp::Value;

/// The hash tag of one key in twenty, as a job queue has it. Its slot is 0, which a reshard moves first.
pub const CROWDED_TAG: &str = "3560";
/// The expiry of each key that has one, in milliseconds since 1970. It lies in the year 2100.
const EXPIRY: i64 = 4_102_444_800_000;
/// MIGRATE sends the time that remains, so each move shifts an expiry by its own duration.
const MAX_EXPIRY_SHIFT: u64 = 600_000;
/// The greatest number of elements that one request adds.
const ELEMENTS_IN_REQUEST: usize = 500;
/// The number of entries whose requests are in memory at once.
const ENTRIES_IN_BATCH: usize = 1000;
/// The consumer group of each stream. Its one consumer has read the first entry, and not confirmed it.
const GROUP: &str = "workers";

/// The words of a request.
pub type Words = Vec<Vec<u8>>;

/// The type of a value. Servers store numbers in their own way, so these are kinds too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kind {
    /// A text.
    String,
    /// A string that is a number.
    Counter,
    /// A hash.
    Hash,
    /// A list.
    List,
    /// A set of texts.
    Set,
    /// A set that has only numbers, which servers store in a form of its own.
    SetOfNumbers,
    /// A sorted set.
    SortedSet,
    /// A stream.
    Stream,
}

impl Kind {
    /// All kinds.
    pub const ALL: &[Self] = &[
        Self::String,
        Self::Counter,
        Self::Hash,
        Self::List,
        Self::Set,
        Self::SetOfNumbers,
        Self::SortedSet,
        Self::Stream,
    ];
}

/// A key with its whole value. The content follows from the fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// The name of the key.
    pub key: String,
    /// The type of its value.
    pub kind: Kind,
    /// The number of fields, members or items, at least one. A string is as long as all of them together.
    pub elements: usize,
    /// Whether it has an expiry.
    pub expires: bool,
}

impl Entry {
    /// Describes a key whose value has this number of elements.
    pub fn new(key: String, kind: Kind, elements: usize, expires: bool) -> Self {
        Self { key, kind, elements: elements.max(1), expires }
    }

    /// Returns the requests that create the key, which must not exist.
    pub fn writes(&self) -> Vec<Words> {
        let elements = self.content();
        let in_parts = |command: &str| -> Vec<Words> {
            let parts = elements.chunks(ELEMENTS_IN_REQUEST);
            parts.map(|part| [self.request(command), part.concat()].concat()).collect()
        };
        let mut requests = match self.kind {
            Kind::String | Kind::Counter => in_parts("SET KEY"),
            Kind::Hash => in_parts("HSET KEY"),
            Kind::List => in_parts("RPUSH KEY"),
            Kind::Set | Kind::SetOfNumbers => in_parts("SADD KEY"),
            Kind::SortedSet => in_parts("ZADD KEY"),
            Kind::Stream => {
                let added = elements.iter().map(|it| [self.request("XADD KEY"), it.clone()].concat());
                let group = [
                    self.request(&format!("XGROUP CREATE KEY {GROUP} 0")),
                    self.request(&format!("XREADGROUP GROUP {GROUP} first COUNT 1 STREAMS KEY >")),
                ];
                added.chain(group).collect()
            }
        };
        if self.expires {
            requests.push(self.request(&format!("PEXPIREAT KEY {EXPIRY}")));
        }
        requests
    }

    /// Returns the requests that read the expiry and the whole value, for [`Self::difference`].
    pub fn reads(&self) -> Vec<Words> {
        let pending = format!("XPENDING KEY {GROUP}");
        let lines: &[&str] = match self.kind {
            Kind::String | Kind::Counter => &["GET KEY"],
            Kind::Hash => &["HGETALL KEY"],
            Kind::List => &["LRANGE KEY 0 -1"],
            Kind::Set | Kind::SetOfNumbers => &["SMEMBERS KEY"],
            Kind::SortedSet => &["ZRANGE KEY 0 -1 WITHSCORES"],
            Kind::Stream => &["XRANGE KEY - +", &pending, "XINFO GROUPS KEY"],
        };
        ["PEXPIRETIME KEY"].iter().chain(lines).map(|line| self.request(line)).collect()
    }

    /// Says how the replies to [`Self::reads`] differ from this entry. They may be error replies.
    pub fn difference(&self, replies: &[Value]) -> Option<Difference> {
        let (expiry, value, rest) = match replies {
            [Value::Int(-2), ..] => return Some(Difference::Missing),
            [Value::Int(expiry), value, rest @ ..] => (*expiry, value, rest),
            _ => return Some(Difference::Value),
        };
        let mut wanted = self.content();
        let mut found: Vec<Words> = strings(value).chunks(wanted[0].len()).map(<[_]>::to_vec).collect();
        match self.kind {
            Kind::Hash | Kind::Set | Kind::SetOfNumbers => {
                wanted.sort();
                found.sort();
            }
            Kind::SortedSet => found.iter_mut().for_each(|member_and_score| member_and_score.reverse()),
            _ => {}
        }
        // The servers count `entries-read` and `lag` in different ways, so only strings are compared.
        let delivered = self.request("last-delivered-id 1-1");
        let has_group = matches!(rest, [pending, groups]
            if strings(pending) == self.request("1-1 1-1 first 1")
                && strings(groups).windows(2).any(|field| field == delivered));
        if found != wanted || self.kind == Kind::Stream && !has_group {
            return Some(Difference::Value);
        }
        let has_expiry =
            if self.expires { expiry.abs_diff(EXPIRY) <= MAX_EXPIRY_SHIFT } else { expiry == -1 };
        (!has_expiry).then_some(Difference::Expiry)
    }

    fn request(&self, line: &str) -> Words {
        line.split(' ').map(|word| if word == "KEY" { self.key.as_str() } else { word }.into()).collect()
    }

    /// Returns the words that add each element.
    fn content(&self) -> Vec<Words> {
        let seed = self.key.bytes().fold(0_u64, |sum, byte| sum.wrapping_mul(131).wrapping_add(byte.into()));
        let mut random = Random::new(seed);
        let mut noise = |bytes: usize| {
            let mut all = Vec::with_capacity(bytes);
            while all.len() < bytes {
                all.extend_from_slice(&random.bits().to_le_bytes());
            }
            all
        };
        let count = if matches!(self.kind, Kind::String | Kind::Counter) { 1 } else { self.elements };
        let element = |at: usize| match self.kind {
            Kind::String => vec![noise(24 * self.elements)],
            Kind::Counter | Kind::SetOfNumbers => vec![(seed % 100_000 + at as u64).to_string().into()],
            // A sample of a few fields misses the long ones.
            Kind::Hash => vec![format!("field:{at}").into(), noise(if at % 100 == 99 { 4096 } else { 16 })],
            Kind::List | Kind::Set => vec![noise(24)],
            Kind::SortedSet => vec![format!("{at}.5").into(), noise(16)],
            Kind::Stream => vec![format!("{}-1", at + 1).into(), "event".into(), noise(24)],
        };
        (0..count).map(element).collect()
    }
}

/// How a stored key differs from its [`Entry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    /// The key does not exist.
    Missing,
    /// The key has another value.
    Value,
    /// The key has another expiry.
    Expiry,
}

/// Returns the strings of a reply, from all of its levels.
fn strings(reply: &Value) -> Words {
    match reply {
        Value::Bulk(bytes) => vec![bytes.clone()],
        Value::Array(parts) => parts.iter().flat_map(strings).collect(),
        _ => Vec::new(),
    }
}

/// The data set with this number of keys.
#[derive(Clone, Copy, Debug)]
pub struct DataSet(pub usize);

impl DataSet {
    /// The first entries are one large key of each kind, with a tenth as many elements as there are keys,
    /// and at least 1,000. Half of the others are strings.
    pub(crate) fn entry(self, number: usize) -> Entry {
        if let Some(kind) = Kind::ALL.get(number) {
            let tag = if number.is_multiple_of(2) { CROWDED_TAG.into() } else { number.to_string() };
            return Entry::new(format!("large:{{{tag}}}:{number}"), *kind, (self.0 / 10).max(1000), false);
        }
        let mut random = Random::new(number as u64);
        let (name, kind) = match random.below(100) {
            0..50 => ("page", Kind::String),
            50..60 => ("count", Kind::Counter),
            60..80 => ("user", Kind::Hash),
            80..86 => ("feed", Kind::List),
            86..90 => ("tags", Kind::Set),
            90..93 => ("friends", Kind::SetOfNumbers),
            93..98 => ("ranking", Kind::SortedSet),
            _ => ("events", Kind::Stream),
        };
        let most = if kind == Kind::Hash && random.below(50) == 0 { 300 } else { 8 };
        let key = match random.below(20) {
            0 => format!("{name}:{{{CROWDED_TAG}}}:{number}"),
            _ => format!("{name}:{number}"),
        };
        Entry::new(key, kind, 1 + random.below(most) as usize, random.below(3) == 0)
    }

    /// Writes all keys. No slot may move meanwhile.
    pub fn write(self, client: &mut Client) -> io::Result<()> {
        self.batches(0..self.0)
            .try_for_each(|batch| client.pipeline(&routed(&batch, Entry::writes)).map(drop))
    }

    /// Reads all keys, and fails for the first that differs. No slot may move meanwhile.
    pub fn verify(self, client: &mut Client) -> io::Result<()> {
        self.verify_some(client, 0..self.0)
    }

    /// Like [`Self::verify`], for the entries with these numbers.
    pub(crate) fn verify_some(
        self,
        client: &mut Client,
        numbers: impl Iterator<Item = usize>,
    ) -> io::Result<()> {
        for batch in self.batches(numbers) {
            let mut replies = client.pipeline(&routed(&batch, Entry::reads))?.into_iter();
            for entry in batch {
                let own = Vec::from_iter(replies.by_ref().take(entry.reads().len()));
                if let Some(difference) = entry.difference(&own) {
                    return Err(io::Error::other(format!("the key {} differs: {difference:?}", entry.key)));
                }
            }
        }
        Ok(())
    }

    fn batches(self, mut numbers: impl Iterator<Item = usize>) -> impl Iterator<Item = Vec<Entry>> {
        let batch = move || Vec::from_iter(numbers.by_ref().take(ENTRIES_IN_BATCH).map(|it| self.entry(it)));
        std::iter::repeat_with(batch).take_while(|batch| !batch.is_empty())
    }
}

fn routed(entries: &[Entry], requests: fn(&Entry) -> Vec<Words>) -> Vec<Request> {
    let mut all = Vec::new();
    for entry in entries {
        all.extend(requests(entry).into_iter().map(|words| (entry.key.clone().into_bytes(), words)));
    }
    all
}
