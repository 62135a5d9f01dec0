//! Measures the memory that keys take. Each element of a value counts, because one long field can
//! outweigh all others. The work of each pipeline has a limit, so that no client waits for long.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::resp::Value;

/// The number of requests that are sent before their replies are read. The node serves its other
/// clients in between.
const BATCH: usize = 1000;
/// MEMORY USAGE of a Slotproof node walks through the value, and release b8132e00 copies it. A whole
/// batch has only collections with at most this number of elements.
const FEW_ELEMENTS: u64 = 256;
/// It is also sent for strings up to this length, for which an expiry or a full slot matters.
const FEW_BYTES: u64 = 1024;
/// The greatest number of elements that a node walks through for one key.
const MAX_ELEMENTS: u64 = 1_000_000;
/// The estimated bytes of the values that a node walks through for one pipeline.
const WALKED_BYTES: u64 = 4 << 20;
/// The number of elements from which the size of a larger collection is estimated.
const SAMPLES: u64 = 8;
/// The bytes that a key or an element takes in addition to its text.
const OVERHEAD: u64 = 40;

/// The size of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Size {
    Bytes(u64),
    /// The key does not exist any more.
    Gone,
    /// The node has refused to answer.
    Unknown,
}

/// Keys that get a MIGRATE of their own, because many of them would block the source for long.
/// Clones share the set, so that the checks between two slots can renew that of a running operator.
#[derive(Clone, Debug, Default)]
pub(crate) struct LargeKeys(Arc<Mutex<BTreeSet<Vec<u8>>>>);

impl LargeKeys {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeSet<Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What the checks before a move have found out.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checked {
    /// Whether the targets held no keys of the slots that move.
    pub(crate) targets_were_empty: bool,
    pub(crate) large_keys: LargeKeys,
    /// Whether only some keys were measured. The others are, before their slots open.
    pub(crate) is_sample: bool,
    /// The number of keys that move, and their estimated bytes if the sources have measured them.
    pub(crate) keys: usize,
    pub(crate) bytes: Option<u64>,
}

/// The words of a request before and after its key.
type Request = (&'static [&'static str], &'static [&'static str]);

const MEMORY_USAGE: Request = (&["MEMORY", "USAGE"], &[]);
/// Redis and Valkey look at five elements unless they are told otherwise. A value that takes at most
/// [`FEW_BYTES`] has fewer elements than the first of these requests covers.
const BRIEF_USAGE: Request = (MEMORY_USAGE.0, &["SAMPLES", "128"]);
const WHOLE_USAGE: Request = (MEMORY_USAGE.0, &["SAMPLES", "1000000"]);

/// Returns the request for the length of a type, and the request for [`SAMPLES`] of its elements.
fn requests_of(kind: &str) -> Option<(Request, Option<Request>)> {
    Some(match kind {
        "string" => ((&["STRLEN"], &[]), None),
        "list" => ((&["LLEN"], &[]), Some((&["LRANGE"], &["0", "7"]))),
        "set" => ((&["SCARD"], &[]), Some((&["SRANDMEMBER"], &["-8"]))),
        "hash" => ((&["HLEN"], &[]), Some((&["HRANDFIELD"], &["-8", "WITHVALUES"]))),
        "zset" => ((&["ZCARD"], &[]), Some((&["ZRANGE"], &["0", "7", "WITHSCORES"]))),
        "stream" => ((&["XLEN"], &[]), Some((&["XRANGE"], &["-", "+", "COUNT", "8"]))),
        _ => return None,
    })
}

impl Peer {
    /// Returns the size of each key at a server of Redis or Valkey.
    pub(crate) fn sizes_by_usage(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Size>> {
        let mut sizes = self.estimate_sizes(keys)?;
        let sampled = sizes.iter().enumerate().filter_map(|(n, size)| match *size {
            Size::Bytes(bytes) if bytes > FEW_BYTES => Some((n, bytes)),
            _ => None,
        });
        self.walk(keys, &Vec::from_iter(sampled), &mut sizes).map(|()| sizes)
    }

    /// Like [`Self::sizes_by_usage`] in one round trip, from a sample of each larger collection.
    pub(crate) fn estimate_sizes(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Size>> {
        Ok(self.ask_each(keys.iter().map(|key| (BRIEF_USAGE, &key[..])))?.iter().map(usage).collect())
    }

    /// Measures the keys at some positions, each of which comes with its estimated bytes.
    fn walk(&mut self, keys: &[Vec<u8>], mut rest: &[(usize, u64)], sizes: &mut [Size]) -> Result<()> {
        while !rest.is_empty() {
            let mut sum = 0u64;
            let fitting = rest.iter().take_while(|(_, bytes)| {
                sum = sum.saturating_add(*bytes);
                sum <= WALKED_BYTES
            });
            let (now, later) = rest.split_at(fitting.count().max(1));
            let replies = self.ask_each(now.iter().map(|&(n, _)| (WHOLE_USAGE, &keys[n][..])))?;
            now.iter().zip(&replies).for_each(|(&(n, _), reply)| sizes[n] = usage(reply));
            rest = later;
        }
        Ok(())
    }

    /// Returns the size of each key at a Slotproof node.
    pub(crate) fn sizes_by_length(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Size>> {
        let mut sizes = vec![Size::Unknown; keys.len()];
        let mut typed = Vec::new();
        for (n, kind) in self.types(keys)?.into_iter().enumerate() {
            match kind.as_deref() {
                Some("none") => sizes[n] = Size::Gone,
                kind => typed.extend(kind.and_then(requests_of).map(|requests| (n, requests))),
            }
        }
        let lengths = self.ask_each(typed.iter().map(|&(n, (length, _))| (length, &keys[n][..])))?;
        let (mut further, mut long) = (Vec::new(), Vec::new());
        for (&(n, (_, sample)), length) in typed.iter().zip(&lengths) {
            sizes[n] = usage(length);
            let Size::Bytes(length) = sizes[n] else { continue };
            match sample {
                None if length <= FEW_BYTES => further.push((n, MEMORY_USAGE, None)),
                None => sizes[n] = Size::Bytes(length + keys[n].len() as u64 + OVERHEAD),
                Some(_) if length <= FEW_ELEMENTS => further.push((n, MEMORY_USAGE, None)),
                Some(_) if length <= MAX_ELEMENTS => long.push((n, length * OVERHEAD)),
                Some(sample) => further.push((n, sample, Some(length))),
            }
        }
        let replies = self.ask_each(further.iter().map(|&(n, request, _)| (request, &keys[n][..])))?;
        for (&(n, _, length), reply) in further.iter().zip(&replies) {
            sizes[n] = match (length, reply) {
                (None, _) => usage(reply),
                (Some(length), Value::Array(_)) => {
                    Size::Bytes(length.saturating_mul(text_bytes(reply) / SAMPLES + OVERHEAD))
                }
                (Some(_), _) => Size::Unknown,
            };
        }
        self.walk(keys, &long, &mut sizes).map(|()| sizes)
    }

    /// Returns the type of each key, or `None` where the node refuses to answer.
    pub(crate) fn types(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Option<String>>> {
        let request: Request = (&["TYPE"], &[]);
        Ok(self.ask_each(keys.iter().map(|key| (request, &key[..])))?.iter().map(Value::text).collect())
    }

    fn ask_each<'a>(&mut self, all: impl Iterator<Item = (Request, &'a [u8])>) -> Result<Vec<Value>> {
        let bytes = |words: &'static [&'static str]| words.iter().map(|word| word.as_bytes());
        let requests: Vec<Vec<&[u8]>> = all
            .map(|((before, after), key)| bytes(before).chain([key]).chain(bytes(after)).collect())
            .collect();
        let mut replies = Vec::with_capacity(requests.len());
        for batch in requests.chunks(BATCH) {
            let plain = self.call_all(batch)?;
            if plain.iter().any(|reply| matches!(reply, Value::Error(e) if e.starts_with("MOVED "))) {
                // A node that imports a slot shows its keys only after ASKING.
                let asking = batch.iter().flat_map(|words| [vec![&b"ASKING"[..]], words.clone()]);
                replies.extend(self.call_all(&Vec::from_iter(asking))?.into_iter().skip(1).step_by(2));
            } else {
                replies.extend(plain);
            }
        }
        Ok(replies)
    }
}

fn usage(reply: &Value) -> Size {
    match reply {
        Value::Int(n) => u64::try_from(*n).map_or(Size::Unknown, Size::Bytes),
        Value::Nil => Size::Gone,
        // A client has just deleted the key in an open slot, or has replaced it.
        Value::Error(e) if e.starts_with("ASK ") || e.starts_with("WRONGTYPE ") => Size::Gone,
        _ => Size::Unknown,
    }
}

/// Returns the length of all texts in a reply.
fn text_bytes(reply: &Value) -> u64 {
    match reply {
        Value::Bulk(text) => text.len() as u64,
        Value::Array(values) => values.iter().map(text_bytes).sum(),
        _ => 0,
    }
}
