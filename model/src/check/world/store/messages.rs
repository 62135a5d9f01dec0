//! The messages under way, as small numbers. They are sorted by link, and on a link by age.

use super::few::Few;
use crate::check::scenario::MAX_NODES;

/// All messages under way.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Messages {
    queued: Few<Item, 8>,
    /// For each node, the subjects of the FAILs that are on their way to it, as bits. It is used
    /// only with the option `fail_bits`.
    pub(crate) fails: [u8; MAX_NODES],
}

/// A message on a link.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub(crate) struct Item {
    pub(crate) link: u8,
    pub(crate) what: What,
    /// Whether it was merged with an equal message. Then it may be delivered twice.
    pub(crate) twice: bool,
}

/// The kind and the content of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum What {
    /// A header that has become stale.
    Parked(u32),
    /// A PONG that its sender broadcast on its own connections, by the number of its header. A
    /// stale header may be on its way, but a broadcast PONG certainly is. So no later message can
    /// arrive before it.
    Pong(u32),
    /// FAIL or UPDATE.
    Message(u32),
    /// The MEET or PING of a handshake, and the sender's placeholder for the connection.
    HandshakeRequest(u32, u8),
    /// The PONG that answers a MEET or PING of a handshake.
    Answer(u32, u8),
}

impl Default for What {
    fn default() -> Self {
        Self::Parked(0)
    }
}

impl Item {
    /// Returns whether it is a broadcast PONG.
    pub(crate) fn is_pong(self) -> bool {
        matches!(self.what, What::Pong(_))
    }

    /// Returns the message as one word. Its bits 20 to 31 are 0.
    #[inline]
    pub(crate) fn packed(self) -> u64 {
        let (kind, id, of) = match self.what {
            What::Parked(id) => (0, id, 0),
            What::Message(id) => (1, id, 0),
            What::HandshakeRequest(id, of) => (2, id, of),
            What::Answer(id, of) => (3, id, of),
            What::Pong(id) => (4, id, 0),
        };
        u64::from(id) << 32
            | kind << 17
            | u64::from(self.twice) << 16
            | u64::from(of) << 8
            | u64::from(self.link)
    }
}

impl core::ops::Deref for Messages {
    type Target = [Item];

    fn deref(&self) -> &[Item] {
        &self.queued
    }
}

/// In an encoding, this number and the position of a node stand in the place of a link. The FAILs
/// to the node follow.
const FAILS: u8 = 128;
const _: () = assert!(2 * MAX_NODES * MAX_NODES <= FAILS as usize, "no link has a number from FAILS on");

impl Messages {
    /// Appends the bytes of the messages. Equal messages have equal bytes.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        for (to, &subjects) in (FAILS..).zip(&self.fails).filter(|(_, subjects)| **subjects != 0) {
            out.extend([to, subjects]);
        }
        for item in self.iter() {
            let (kind, id, of) = match item.what {
                What::Parked(id) => (0, id, None),
                What::Message(id) => (1, id, None),
                What::HandshakeRequest(id, of) => (2, id, Some(of)),
                What::Answer(id, of) => (3, id, Some(of)),
                What::Pong(id) => (4, id, None),
            };
            out.push(item.link);
            out.push(kind | u8::from(item.twice) << 3);
            number(id, out);
            if let Some(of) = of {
                out.push(of);
            }
        }
    }

    /// Reads what [`Self::encode`] has written.
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        let mut all = Self::default();
        let mut r = Bytes(bytes);
        while !r.0.is_empty() {
            let (link, kind) = (r.byte(), r.byte());
            if link >= FAILS {
                all.fails[usize::from(link - FAILS)] = kind;
                continue;
            }
            let id = r.number();
            let what = match kind & 7 {
                0 => What::Parked(id),
                1 => What::Message(id),
                2 => What::HandshakeRequest(id, r.byte()),
                3 => What::Answer(id, r.byte()),
                _ => What::Pong(id),
            };
            all.queued.push(Item { link, what, twice: kind & 8 != 0 });
        }
        all
    }

    /// Returns the receiver and the subject of each FAIL that is kept as a bit.
    pub(crate) fn fail_bits(&self) -> impl Iterator<Item = (u8, u8)> {
        (0..).zip(&self.fails).flat_map(|(to, subjects)| {
            let subjects = (0..MAX_NODES as u8).filter(move |subject| subjects >> subject & 1 == 1);
            subjects.map(move |subject| (to, subject))
        })
    }

    /// Returns the messages on a link, the oldest first.
    pub(crate) fn on_link(&self, link: u8) -> impl Iterator<Item = &Item> {
        self.iter().filter(move |m| m.link == link)
    }

    /// Returns the next message of each link.
    pub(crate) fn firsts(&self) -> impl Iterator<Item = &Item> {
        let next = |&(n, item): &(usize, &Item)| n == 0 || self[n - 1].link != item.link;
        self.iter().enumerate().filter(next).map(|(_, item)| item)
    }

    /// Returns the next message of a link.
    pub(crate) fn first(&self, link: u8) -> Option<&Item> {
        self.iter().find(|m| m.link == link)
    }

    /// Returns the number of stale headers.
    pub(crate) fn parked(&self) -> usize {
        self.iter().filter(|m| matches!(m.what, What::Parked(_))).count()
    }

    /// Adds a message behind the others on its link.
    pub(crate) fn push(&mut self, item: Item) {
        let at = self.iter().position(|m| m.link > item.link).unwrap_or(self.len());
        self.queued.insert(at, item);
    }

    /// Adds a message to its link. With `melts`, it is merged with an equal last message of the
    /// link, which may then be delivered twice.
    pub(crate) fn coalesce(&mut self, item: Item, melts: bool) {
        match self.queued.iter_mut().rfind(|m| m.link == item.link) {
            Some(last) if melts && last.what == item.what => last.twice = true,
            _ => self.push(item),
        }
    }

    /// Removes the first message of a link.
    pub(crate) fn pop(&mut self, link: u8) {
        if let Some(at) = self.iter().position(|m| m.link == link) {
            self.queued.remove(at);
        }
    }

    /// Marks the first message of a link as delivered once: it cannot be delivered twice any more.
    pub(crate) fn stay_once(&mut self, link: u8) {
        if let Some(first) = self.queued.iter_mut().find(|m| m.link == link) {
            first.twice = false;
        }
    }

    /// Removes the messages of a link except for the first `keep`.
    pub(crate) fn truncate(&mut self, link: u8, keep: usize) {
        let mut seen = 0;
        self.queued.retain(|m| {
            seen += usize::from(m.link == link);
            m.link != link || seen <= keep
        });
    }

    /// Keeps the messages for which `keep` returns true. `keep` may change them.
    pub(crate) fn retain(&mut self, keep: impl FnMut(&mut Item) -> bool) {
        self.queued.retain(keep);
    }
}

/// Appends a number, with seven bits in each byte. The high bit is set in all bytes but the last.
#[inline]
pub(crate) fn number(mut n: u32, out: &mut Vec<u8>) {
    while n >= 128 {
        out.push(n as u8 | 128);
        n >>= 7;
    }
    out.push(n as u8);
}

/// Reads what [`Messages::encode`] and [`crate::check::world::state::Rest::encode`] have written.
pub(crate) struct Bytes<'a>(pub(crate) &'a [u8]);

impl Bytes<'_> {
    #[inline]
    pub(crate) fn byte(&mut self) -> u8 {
        let (first, rest) = self.0.split_first().expect("a whole state");
        self.0 = rest;
        *first
    }

    pub(crate) fn short(&mut self) -> u16 {
        u16::from_le_bytes([self.byte(), self.byte()])
    }

    /// Reads what [`number`] has written.
    #[inline]
    pub(crate) fn number(&mut self) -> u32 {
        let mut n = 0;
        for shift in (0..).step_by(7) {
            let b = self.byte();
            n |= u32::from(b & 127) << shift;
            if b < 128 {
                break;
            }
        }
        n
    }
}
