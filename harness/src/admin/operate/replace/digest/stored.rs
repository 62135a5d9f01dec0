//! Compares what clients can read of a key with a value from a file.

use std::borrow::Cow;

use slotproof_node::data::{Stream, StreamPart, ValueRef, unpack};

use super::{BYTES, ELEMENTS, Part, Reading, STREAM_FIELDS};
use crate::admin::resp::Value;

impl Reading {
    /// Whether the node does not have the key.
    pub(crate) fn is_missing(&self) -> bool {
        let mut missing = Self::default();
        missing.add(("type", "none"));
        self.facts == missing.facts
    }

    /// Whether the key has this value and this expiry. `now_ms` is the time of the node after the reading.
    /// A field of a hash that has expired by then may be missing.
    pub(crate) fn is_of(&self, value: ValueRef<'_>, expiry: Option<i64>, now_ms: i64) -> bool {
        let (needed, optional) = Self::of_stored(value, expiry, now_ms);
        !self.is_torn
            && needed.facts.is_subset(&self.facts)
            && self.facts.difference(&needed.facts).all(|fact| optional.facts.contains(fact))
    }

    /// Returns the hashes of all facts about a value that still hold at this time, in any order.
    pub(crate) fn lasting_facts(
        value: ValueRef<'_>,
        expiry: Option<i64>,
        at_ms: i64,
    ) -> impl Iterator<Item = u64> {
        Self::of_stored(value, expiry, at_ms).0.facts.into_iter()
    }

    /// Returns the facts that a reading must have, and those of expired fields.
    fn of_stored(value: ValueRef<'_>, expiry: Option<i64>, now_ms: i64) -> (Self, Self) {
        /// What HPEXPIRETIME answers for a field that is gone.
        const GONE: i64 = -2;
        let (mut needed, mut optional) = (Self::default(), Self::default());
        let kind = match value {
            ValueRef::Str(text) => {
                for (first, page) in pages(&text.bytes(), BYTES) {
                    needed.take(&Part::Bytes(first), &Value::Bulk(page.to_vec()));
                }
                "string"
            }
            ValueRef::List(list) => {
                let elements: Vec<Cow<'_, [u8]>> = list.elements().map(Cow::from).collect();
                pages(&elements, ELEMENTS).for_each(|(first, page)| needed.add(("elements", first, page)));
                "list"
            }
            ValueRef::Set(set) => {
                set.iter().for_each(|member| needed.add(("member", &*member)));
                "set"
            }
            ValueRef::Zset(zset) => {
                zset.members().for_each(|(member, score)| needed.add_score(&member, score));
                "zset"
            }
            ValueRef::Hash(hash) => {
                for (field, value) in hash.fields() {
                    let (field, value) = (&*field, &*value);
                    let at = hash.next_expiry().and_then(|_| hash.expiry(field)).flatten();
                    let facts = if at.is_some_and(|at| at <= now_ms) {
                        optional.add(("field expiry", field, GONE));
                        &mut optional
                    } else {
                        &mut needed
                    };
                    facts.add(("field", &[field, value][..]));
                    at.inspect(|at| facts.add(("field expiry", field, at)));
                }
                "hash"
            }
            ValueRef::Stream(stream) => {
                needed.add_stream(stream);
                "stream"
            }
        };
        needed.add(("type", kind));
        needed.add(("expiry", expiry.unwrap_or(-1)));
        (needed, optional)
    }

    fn add_stream(&mut self, stream: &Stream) {
        let (mut parts, mut group) = (stream.parts(), Vec::new());
        let mut add = |part: StreamPart<'_>| match part {
            StreamPart::Block { first, listpack } => {
                for entry in unpack(first, listpack) {
                    let fields: Vec<_> =
                        entry.fields().flat_map(|(name, value)| [name.bytes(), value.bytes()]).collect();
                    self.add(("entry", entry.id.to_text(), fields));
                }
            }
            StreamPart::Head { len, last_id, max_deleted, added, .. } => {
                let [last_id, max_deleted] = [last_id, max_deleted].map(|id| (None, Some(id.to_text())));
                let values = [(Some(len as i64), None), last_id, max_deleted, (Some(added), None)];
                STREAM_FIELDS
                    .iter()
                    .zip(values)
                    .for_each(|(name, (number, text))| self.add((name, number, text)));
            }
            StreamPart::Group { name, last_id, .. } => {
                self.add(("group", name, last_id.to_text()));
                group = name.to_vec();
            }
            StreamPart::Pending { id, consumer, .. } => self.add(("pending", &group, id.to_text(), consumer)),
            StreamPart::Consumers(_)
            | StreamPart::Consumer { .. }
            | StreamPart::Owned(_)
            | StreamPart::Producers(_) => {}
        };
        while parts.hand_over(&mut add) {}
    }
}

/// Returns the pages in which a client reads these items, with their positions. The last one is not full.
fn pages<T>(items: &[T], size: usize) -> impl Iterator<Item = (usize, &[T])> {
    (0..=items.len()).step_by(size).map(move |first| (first, &items[first..items.len().min(first + size)]))
}
