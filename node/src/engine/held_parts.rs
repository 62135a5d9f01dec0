//! Where the replies and messages are in a client's unsent output, so that errors can take their place.
//!
//! All positions count from the first byte that the client was ever sent.

use std::collections::VecDeque;
use std::ops::Range;

use slotproof_model::shard::commit::Impact;

/// The error in place of a reply, if the request or one beside it has had an effect. No client repeats it.
pub(super) const IN_DOUBT: &str =
    "-INDOUBT This request could not be confirmed. It may or may not take effect";
/// The error in place of replies to requests that have had no effect.
const UNCONFIRMED: &str = "-TRYAGAIN This reply could not be confirmed. The request has had no effect";

/// Bytes of the output, and the error that replaces them. Without an error they are dropped.
pub(super) type Replacement = (Range<u64>, Option<&'static str>);

/// The parts of an output that show data or acknowledge something, in their order.
#[derive(Debug, Default)]
pub(super) struct HeldParts(VecDeque<Part>);

#[derive(Debug)]
struct Part {
    bytes: Range<u64>,
    /// What its request has done. Messages have no request.
    impact: Option<Impact>,
}

impl HeldParts {
    #[inline]
    pub(super) fn add_reply(&mut self, bytes: Range<u64>, impact: Impact) {
        self.0.push_back(Part { bytes, impact: Some(impact) });
    }

    pub(super) fn add_message(&mut self, bytes: Range<u64>) {
        match self.0.back_mut().filter(|last| last.impact.is_none() && last.bytes.end == bytes.start) {
            Some(last) => last.bytes.end = bytes.end,
            None => self.0.push_back(Part { bytes, impact: None }),
        }
    }

    /// Forgets the parts that end before a position.
    #[inline]
    pub(super) fn forget_before(&mut self, position: u64) {
        if self.0.back().is_some_and(|last| last.bytes.end <= position) {
            return self.0.clear();
        }
        self.0.drain(..self.0.partition_point(|part| part.bytes.end <= position));
    }

    /// Returns the first position from `from` on at which a reply begins.
    pub(super) fn first_reply(&self, from: u64) -> Option<u64> {
        self.behind(from).find(|part| part.impact.is_some()).map(|part| part.bytes.start)
    }

    /// Returns the greatest impact of the replies from a position on.
    pub(super) fn impact(&self, from: u64) -> Option<Impact> {
        self.behind(from).filter_map(|part| part.impact).max()
    }

    pub(super) fn has_message(&self, from: u64) -> bool {
        self.behind(from).any(|part| part.impact.is_none())
    }

    /// Removes the parts from a position on, and returns what replaces them. A read beside a write is in
    /// doubt too, because go-redis repeats a whole pipeline whose first reply is TRYAGAIN.
    pub(super) fn give_up(&mut self, from: u64, least: Impact) -> Vec<Replacement> {
        let error =
            if self.impact(from).max(Some(least)) > Some(Impact::None) { IN_DOUBT } else { UNCONFIRMED };
        let replace = |part: &Part| (part.bytes.start.max(from)..part.bytes.end, part.impact.map(|_| error));
        let replacements = self.behind(from).map(replace).collect();
        self.0.truncate(self.0.partition_point(|part| part.bytes.start < from));
        replacements
    }

    /// A reply that has begun before the position does not count, because it must be sent whole.
    fn behind(&self, from: u64) -> impl Iterator<Item = &Part> {
        let rest = self.0.range(self.0.partition_point(|part| part.bytes.end <= from)..);
        rest.filter(move |part| part.impact.is_none() || part.bytes.start >= from)
    }

    pub(super) fn positions(&mut self) -> impl Iterator<Item = &mut u64> {
        self.0.iter_mut().flat_map(|part| [&mut part.bytes.start, &mut part.bytes.end])
    }

    /// Frees the memory of a long list that has become empty.
    pub(super) fn release_spare(&mut self) {
        const KEPT: usize = 16;
        if self.0.is_empty() {
            self.0.shrink_to(KEPT);
        }
    }

    /// Returns its memory in bytes.
    pub(super) fn memory(&self) -> usize {
        self.0.capacity() * size_of::<Part>()
    }
}
