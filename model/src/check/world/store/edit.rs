//! Describes what a step does to the messages under way, without knowing them.
//!
//! A step of a world changes two things that depend little on each other: the messages, and
//! everything else. So the change of the messages is described by itself, as an [`Edit`]. It is
//! computed once for all states that differ only in their messages, and then applied to the
//! messages of each.

use core::ops::{Deref, DerefMut};

use super::messages::{Item, Messages, What};
use crate::check::scenario::MAX_NODES;
use crate::check::world::links::{FORMER_LIFE, source, target};
use crate::check::world::state::Rest;

/// A world after a step without its messages, and the edit of the messages.
#[derive(Clone, Debug)]
pub(crate) struct Next {
    pub(crate) rest: Rest,
    pub(crate) edit: Edit,
    /// The fault budget that pays for the step.
    pub(crate) spent: Option<u8>,
}

impl Deref for Next {
    type Target = Rest;

    fn deref(&self) -> &Rest {
        &self.rest
    }
}

impl DerefMut for Next {
    fn deref_mut(&mut self) -> &mut Rest {
        &mut self.rest
    }
}

impl Next {
    /// Makes the step possible only if the messages meet this condition.
    pub(crate) fn only(&mut self, condition: Only) {
        self.edit.only.push(condition);
    }

    /// Removes messages before anything is sent.
    pub(crate) fn remove(&mut self, what: Removal) {
        self.edit.removals.push(what);
    }
}

/// The change that a step makes to the messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Edit {
    pub(crate) only: Vec<Only>,
    pub(crate) removals: Vec<Removal>,
    /// Headers that have become stale. Any set of them may be left behind, as far as the bound
    /// `stale_headers` of the scenario allows.
    pub(crate) stale: Vec<Item>,
    /// The messages that were sent. The flag says whether a message is merged with an equal last
    /// one on its link.
    pub(crate) sent: Vec<(Item, bool)>,
    /// The FAILs that were sent, as in [`Messages::fails`].
    pub(crate) fails: [u8; MAX_NODES],
}

/// A condition on the messages before the step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Only {
    /// No message is on this link.
    Free(u8),
    /// A message is on this link.
    Busy(u8),
    /// A message is on one of these links.
    EitherBusy([u8; 2]),
    /// The link (first number) has fewer messages than the second number.
    Shorter(u8, u8),
    /// No message is under way anywhere.
    Silence,
    /// Neither of these links has a message of the handshake with this placeholder.
    NoHandshake([u8; 2], u8),
}

impl Only {
    fn holds(self, messages: &Messages) -> bool {
        let free = |link: u8| messages.first(link).is_none();
        match self {
            Self::Free(link) => free(link),
            Self::Busy(link) => !free(link),
            Self::EitherBusy([a, b]) => !free(a) || !free(b),
            Self::Shorter(link, most) => messages.on_link(link).count() < usize::from(most),
            Self::Silence => messages.is_empty(),
            Self::NoHandshake(links, placeholder) => !messages.iter().any(|m| {
                let of =
                    matches!(m.what, What::HandshakeRequest(_, p) | What::Answer(_, p) if p == placeholder);
                of && links.contains(&m.link)
            }),
        }
    }
}

/// Messages that are removed in a step, before anything is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Removal {
    /// The first message of a link, because it has arrived.
    First(u8),
    /// Nothing is removed: the first message of a link arrives, and an equal one is still queued.
    /// That can happen only once.
    StaysOnce(u8),
    /// All messages of a link (first number) except for the first ones, whose number is second.
    Behind(u8, u8),
    /// The FAIL to a node (first number) about another (second number), if FAILs are kept as bits.
    Fail(u8, u8),
    /// Messages that a crash of this node removes. All links to the node are emptied. On each link
    /// from the node, any number of the first messages may still arrive.
    Crash(u8),
}

fn after_crash(messages: &Messages, node: usize) -> Vec<Messages> {
    let mut left = messages.clone();
    left.fails[node] = 0;
    left.retain(|m| {
        if let (true, What::HandshakeRequest(_, of)) = (source(m.link) == node, &mut m.what) {
            *of = FORMER_LIFE;
        }
        target(m.link) != node
    });
    let mut links: Vec<u8> = left.iter().map(|m| m.link).filter(|&link| source(link) == node).collect();
    links.dedup();
    let mut all = vec![left];
    for link in links {
        let shortened = |messages: Messages| {
            (0..=messages.on_link(link).count()).map(move |keep| {
                let mut shorter = messages.clone();
                shorter.truncate(link, keep);
                shorter
            })
        };
        all = all.into_iter().flat_map(shortened).collect();
    }
    all
}

/// The greatest numbers of messages that may be under way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    /// Stale headers in the whole world.
    pub(crate) parked: usize,
    /// Messages on each link.
    pub(crate) link: usize,
}

/// A bound of the world that a step has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Bound {
    /// The greatest epoch.
    Epoch,
    /// The messages on one link.
    Link,
    /// Requests of MIGRATE for whose answer the source no longer waits.
    AbandonedRequests,
    /// An UPDATE that is handled in the step that causes it would be answered. That is not
    /// supported.
    AnsweredUpdate,
    /// The greatest offset of a stream, or the number of writes.
    Offset,
    /// The length of a stream in a world with an atomic migration.
    Traffic,
}

impl Bound {
    /// Returns the name under which the bound is reported.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Epoch => "epoch",
            Self::Link => "link capacity",
            Self::Traffic => "length of a stream",
            Self::Offset => "offset capacity",
            Self::AbandonedRequests => "requests astray",
            Self::AnsweredUpdate => "an answer to an UPDATE that is settled at once",
        }
    }
}

/// The messages after a step, or the bound that forbids the step.
pub(crate) type After = Result<Messages, Bound>;

impl Edit {
    /// Returns whether the edit changes nothing and has no conditions.
    pub(crate) fn is_nothing(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the part of the edit that concerns the messages from one node to another. FAILs that are bits count
    /// as messages from their receiver. The edit must have no [`Only::EitherBusy`].
    ///
    /// The results of all parts, in each combination, are those of the edit, apart from the limit on stale headers.
    pub(crate) fn between(&self, from: usize, to: usize) -> Self {
        let is_here = |link: u8| (source(link), target(link)) == (from, to);
        let has_fails = |node: usize| (node, node) == (from, to);
        let only = self.only.iter().filter(|condition| match **condition {
            Only::Free(link) | Only::Busy(link) | Only::Shorter(link, _) => is_here(link),
            Only::NoHandshake(links, _) => links.into_iter().any(is_here),
            Only::Silence => true,
            Only::EitherBusy(_) => false,
        });
        let removals = self.removals.iter().filter(|removal| match **removal {
            Removal::First(link) | Removal::StaysOnce(link) | Removal::Behind(link, _) => is_here(link),
            Removal::Fail(node, _) => has_fails(node.into()),
            Removal::Crash(node) => [from, to].contains(&node.into()),
        });
        Self {
            only: only.copied().collect(),
            removals: removals.copied().collect(),
            stale: self.stale.iter().filter(|item| is_here(item.link)).copied().collect(),
            sent: self.sent.iter().filter(|(item, _)| is_here(item.link)).copied().collect(),
            fails: core::array::from_fn(|node| if has_fails(node) { self.fails[node] } else { 0 }),
        }
    }

    /// Returns edits without [`Only::EitherBusy`] that together have the results of this one.
    pub(crate) fn alternatives(&self) -> Vec<Self> {
        for (at, condition) in self.only.iter().enumerate() {
            if let Only::EitherBusy(links) = *condition {
                let with = |link| {
                    let mut edit = self.clone();
                    edit.only[at] = Only::Busy(link);
                    edit.alternatives()
                };
                return links.into_iter().flat_map(with).collect();
            }
        }
        vec![self.clone()]
    }

    /// Passes on all results that the edit of these messages may have. There is none if the step is not
    /// possible.
    pub(crate) fn apply(&self, messages: &Messages, room: Room, visit: &mut dyn FnMut(After)) {
        if self.only.iter().all(|condition| condition.holds(messages)) {
            self.remove(&self.removals, messages.clone(), room, visit);
        }
    }

    fn remove(
        &self,
        mut removals: &[Removal],
        mut messages: Messages,
        room: Room,
        visit: &mut dyn FnMut(After),
    ) {
        while let Some(&removal) = removals.split_off_first() {
            match removal {
                Removal::First(link) => messages.pop(link),
                Removal::StaysOnce(link) => messages.stay_once(link),
                Removal::Behind(link, keep) => messages.truncate(link, keep.into()),
                Removal::Fail(to, subject) => messages.fails[usize::from(to)] &= !(1 << subject),
                Removal::Crash(node) => {
                    let all = after_crash(&messages, node.into());
                    return all.into_iter().for_each(|left| self.remove(removals, left, room, visit));
                }
            }
        }
        messages.fails.iter_mut().zip(self.fails).for_each(|(fails, sent)| *fails |= sent);
        self.leave_behind(&messages, room, visit);
    }

    /// Queues the messages that were sent. Ahead of them, stale headers may be left behind on any
    /// set of links.
    fn leave_behind(&self, messages: &Messages, room: Room, visit: &mut dyn FnMut(After)) {
        if !self.has_room(messages, room) {
            return visit(Err(Bound::Link));
        }
        let again = |item: &Item| messages.on_link(item.link).last().is_some_and(|m| m.what == item.what);
        let space = room.parked.saturating_sub(messages.parked());
        let stale: Vec<Item> = self.stale.iter().filter(|item| space > 0 && !again(item)).copied().collect();
        for set in (0u32..1 << stale.len()).filter(|set| set.count_ones() as usize <= space) {
            let mut to = messages.clone();
            (0..).zip(&stale).filter(|(n, _)| set >> n & 1 == 1).for_each(|(_, item)| to.push(*item));
            self.sent.iter().for_each(|(item, melts)| to.coalesce(*item, *melts));
            visit(Ok(to));
        }
    }

    fn has_room(&self, messages: &Messages, room: Room) -> bool {
        self.sent.iter().enumerate().all(|(n, (item, _))| {
            // With the option `queues` a header is sent like any message. [`Only::Shorter`] has
            // checked its room.
            if matches!(item.what, What::Parked(_)) {
                return true;
            }
            let ahead = self.sent[..n].iter().filter(|(other, _)| other.link == item.link).count();
            messages.on_link(item.link).count() + ahead < room.link
        })
    }
}
