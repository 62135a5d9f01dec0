//! Estimates the memory that keys take, with requests whose cost does not depend on the size of a
//! value.

use std::io;

use super::Peer;
use crate::admin::resp::Value;

/// The number of requests that are sent before their replies are read. The node serves its other
/// clients in between.
const BATCH: usize = 1000;
/// MEMORY USAGE of a Slotproof node walks through the value, and release b8132e00 copies it. It is
/// only sent for collections with at most this number of elements.
const FEW_ELEMENTS: u64 = 256;
/// It is also sent for strings up to this length, for which an expiry or a full slot matters.
const FEW_BYTES: u64 = 1024;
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

/// The words of a request before and after its key.
type Request = (&'static [&'static str], &'static [&'static str]);

const MEMORY_USAGE: Request = (&["MEMORY", "USAGE"], &[]);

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
    /// Returns at most `most` keys of each of these slots, in the order of the slots.
    pub(crate) fn list_keys(&mut self, slots: &[u16], most: usize) -> io::Result<Vec<Vec<Vec<u8>>>> {
        self.some_keys_of(slots, most)
    }

    /// Returns the size of each key at a server of Redis or Valkey.
    pub(crate) fn sizes_by_usage(&mut self, keys: &[Vec<u8>]) -> io::Result<Vec<Size>> {
        let replies = self.ask_each(keys.iter().map(|key| (MEMORY_USAGE, &key[..])))?;
        Ok(replies.iter().map(usage).collect())
    }

    /// Returns the size of each key at a Slotproof node.
    pub(crate) fn sizes_by_length(&mut self, keys: &[Vec<u8>]) -> io::Result<Vec<Size>> {
        let mut sizes = vec![Size::Unknown; keys.len()];
        let mut typed = Vec::new();
        for (n, kind) in self.types(keys)?.into_iter().enumerate() {
            match kind.as_deref() {
                Some("none") => sizes[n] = Size::Gone,
                kind => typed.extend(kind.and_then(requests_of).map(|requests| (n, requests))),
            }
        }
        let lengths = self.ask_each(typed.iter().map(|&(n, (length, _))| (length, &keys[n][..])))?;
        let mut further = Vec::new();
        for (&(n, (_, sample)), length) in typed.iter().zip(&lengths) {
            let Size::Bytes(length) = usage(length) else { continue };
            match sample {
                None if length <= FEW_BYTES => further.push((n, MEMORY_USAGE, None)),
                None => sizes[n] = Size::Bytes(length + keys[n].len() as u64 + OVERHEAD),
                Some(_) if length <= FEW_ELEMENTS => further.push((n, MEMORY_USAGE, None)),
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
        Ok(sizes)
    }

    /// Returns the type of each key, or `None` where the node refuses to answer.
    pub(crate) fn types(&mut self, keys: &[Vec<u8>]) -> io::Result<Vec<Option<String>>> {
        let request: Request = (&["TYPE"], &[]);
        Ok(self.ask_each(keys.iter().map(|key| (request, &key[..])))?.iter().map(Value::text).collect())
    }

    fn ask_each<'a>(&mut self, all: impl Iterator<Item = (Request, &'a [u8])>) -> io::Result<Vec<Value>> {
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
