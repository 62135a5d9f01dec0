//! The rest of a large hash, set or sorted set: the members that a snapshot has not handed over yet.
//!
//! A snapshot hands over the members from the last place down to the first. These are the places of
//! a `Dict`, or the ranks of a sorted set. Clients may change the collection meanwhile. Before a
//! member of the rest changes or goes, it is copied. So the snapshot gets all members as they were
//! when it began, and a write pays only for the members that it changes.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use ahash::RandomState;

use super::SnapshotSink;
use super::large::{Outline, ValuePart};
use crate::data::Element;
use crate::data::garbage::Garbage;
use crate::data::types::hash::Hash;
use crate::data::types::list::{End, List};
use crate::data::types::value::{Typed, Value, ValueRef};

/// What a collection needs for each member besides its content, approximately, in bytes.
const MEMBER: usize = 32;

/// The members of a collection that a snapshot has not handed over yet.
#[derive(Debug)]
pub(crate) struct Rest {
    /// The key that has the collection now.
    pub(crate) key: Box<[u8]>,
    outline: Outline,
    /// The members at the places below this number belong to the rest, except for `others`.
    left: usize,
    /// Members at such places that are new, or that have been copied.
    others: HashSet<Box<[u8]>, RandomState>,
    /// Copied members, each followed by its value or its score.
    copied: List,
    /// The expiry of those copied fields of a hash that have one.
    expiries: HashMap<Box<[u8]>, i64, RandomState>,
    /// The collection, if it was deleted, and its approximate size in bytes.
    deleted: Option<(Arc<Deleted>, usize)>,
    to: Arc<Mutex<dyn SnapshotSink>>,
}

/// A deleted collection that snapshots still need. When the last of them drops it, another thread
/// frees it.
#[derive(Debug)]
struct Deleted {
    /// Present until this is dropped.
    value: Option<Value>,
    /// About how many bytes it has.
    size: AtomicUsize,
    garbage: Arc<Garbage>,
}

impl Drop for Deleted {
    fn drop(&mut self) {
        if let Some(value) = self.value.take() {
            self.garbage.release(value, *self.size.get_mut());
        }
    }
}

/// Locks what only one thread at a time uses, so this never waits.
pub(crate) fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the members of a large collection at the places below `end`, the last one first. Such a
/// collection stores numbers as text.
pub(crate) fn members<'v>(value: ValueRef<'v>, end: usize) -> Box<dyn Iterator<Item = ValuePart<'v>> + 'v> {
    let places = (0..end).rev();
    let text = |element: Element<'v>| element.stored_text().expect("a table stores only texts");
    match value {
        ValueRef::Hash(hash) => {
            let fields = places.filter_map(move |place| hash.field_at(place));
            Box::new(fields.map(move |(field, value)| ValuePart::Field(text(field), text(value))))
        }
        ValueRef::Set(set) => Box::new(places.filter_map(move |place| match set.at(place)? {
            Cow::Borrowed(member) => Some(ValuePart::Member(member)),
            Cow::Owned(_) => None,
        })),
        ValueRef::Zset(zset) => {
            let members = zset.members_in(0, end, true);
            Box::new(members.map(move |(member, score)| ValuePart::Scored(text(member), score)))
        }
        ValueRef::Str(_) | ValueRef::List(_) | ValueRef::Stream(_) => Box::new(std::iter::empty()),
    }
}

impl Rest {
    /// Begins with a collection, of which nothing has been handed over.
    pub(crate) fn new(
        rests: &mut Rests,
        key: &[u8],
        outline: Outline,
        to: &Arc<Mutex<dyn SnapshotSink>>,
    ) -> Arc<Mutex<Self>> {
        let rest = Arc::new(Mutex::new(Self {
            key: key.into(),
            outline,
            left: outline.size(),
            others: HashSet::default(),
            copied: List::default(),
            expiries: HashMap::default(),
            deleted: None,
            to: Arc::clone(to),
        }));
        let others = rests.0.iter().filter(|rest| rest.strong_count() > 0).cloned();
        rests.0 = others.chain([Arc::downgrade(&rest)]).collect();
        rest
    }

    /// Returns about how many bytes are kept because clients have changed them.
    pub(crate) fn kept(&self) -> usize {
        self.copied.bytes() + self.deleted.as_ref().map_or(0, |(_, size)| *size)
    }

    /// Copies the expiry of a member that is about to leave a place, if the member will be copied.
    pub(crate) fn keep_expiry(&mut self, place: usize, member: &[u8], expiry: Option<i64>) {
        if let Some(when) = expiry.filter(|_| place < self.left && !self.others.contains(member)) {
            self.expiries.insert(member.into(), when);
        }
    }

    /// Notes that a member is about to leave a place. The members behind it move down by one place.
    pub(crate) fn leave(&mut self, place: usize, member: &[u8], value: &[u8]) {
        if place >= self.left {
            return;
        }
        self.left -= 1;
        if !self.others.remove(member) {
            self.copied.push(End::Right, member);
            self.copied.push(End::Right, value);
            lock(&self.to).note_kept((member.len() + value.len()) as isize);
        }
    }

    /// Notes that a member has got a place. The members behind it have moved up by one place.
    pub(crate) fn enter(&mut self, place: usize, member: &[u8]) {
        if place < self.left {
            self.left += 1;
            self.others.insert(member.into());
        }
    }

    /// Notes that a member is about to leave a place, and that the member `taker` moves there from
    /// the last place.
    pub(crate) fn swap(&mut self, place: usize, member: &[u8], value: &[u8], last: usize, taker: &[u8]) {
        self.leave(place, member, value);
        // If all places belong to the rest, `taker` does too, and there is one place less.
        if last > self.left {
            self.enter(place, taker);
        }
    }

    /// Hands over some members, first those that have been copied. `find` returns the collection of
    /// a key. Returns whether more members are left, or `None` if the collection is missing.
    pub(crate) fn hand_over<'v>(
        &mut self,
        find: impl FnOnce(&[u8]) -> Option<ValueRef<'v>>,
        to: &mut dyn SnapshotSink,
    ) -> Option<bool> {
        /// The members of one call are counted for about this number of bytes.
        const AT_ONCE: usize = 8 * 1024;
        let mut size = 0;
        while size < AT_ONCE
            && let (Some(member), Some(value)) = (self.copied.pop(End::Left), self.copied.pop(End::Left))
        {
            let part = self.outline.part(&member, &value);
            to.note_kept(-(part.size() as isize));
            add_part(to, part, self.expiries.remove(part.member()));
            size += part.size() + MEMBER;
        }
        if size < AT_ONCE && self.left > 0 {
            let deleted = self.deleted.clone();
            let value = match &deleted {
                Some((deleted, _)) => deleted.value.as_ref().map(ValueRef::from),
                None => find(&self.key),
            };
            let mut members = members(value?, self.left);
            let expiring = Hash::of(value?).filter(|hash| hash.next_expiry().is_some());
            while size < AT_ONCE && self.left > 0 {
                let part = members.next()?;
                self.left -= 1;
                if !self.others.remove(part.member()) {
                    add_part(to, part, expiring.and_then(|hash| hash.expiry(part.member())?));
                }
                size += part.size() + MEMBER;
            }
        }
        if self.left == 0
            && let Some((_, size)) = self.deleted.take()
        {
            to.note_kept(-(size as isize));
        }
        Some(self.left > 0 || !self.copied.is_empty())
    }
}

fn add_part(to: &mut dyn SnapshotSink, part: ValuePart<'_>, expiry: Option<i64>) {
    match (part, expiry) {
        (ValuePart::Field(field, value), Some(when)) => to.add_expiring_field(field, value, when),
        _ => to.add_part(part),
    }
}

/// The rests of a collection, one for each snapshot that hands it over.
#[derive(Debug, Default)]
pub(crate) struct Rests(Box<[Weak<Mutex<Rest>>]>);

/// No snapshot hands over a copy.
impl Clone for Rests {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl Rests {
    /// Returns whether no snapshot hands over the collection.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.iter().all(|rest| rest.strong_count() == 0)
    }

    /// Calls `f` for each rest.
    pub(crate) fn each(&mut self, mut f: impl FnMut(&mut Rest)) {
        if !self.0.is_empty() {
            let mut rests = std::mem::take(&mut self.0).into_vec();
            rests.retain(|rest| rest.upgrade().inspect(|rest| f(&mut lock(rest))).is_some());
            self.0 = rests.into();
        }
    }
}

/// Leaves a deleted collection to the snapshots that have not handed over all of it. Returns the
/// value if there are none.
pub(crate) fn leave_to_snapshots(mut value: Value, garbage: &Arc<Garbage>) -> Option<Value> {
    /// The size of the collection is estimated from this number of members.
    const MEASURED: usize = 16;
    let rests = value.rests().map(std::mem::take).unwrap_or_default();
    let mut needed: Vec<Arc<Mutex<Rest>>> = rests.0.iter().filter_map(Weak::upgrade).collect();
    needed.retain(|rest| lock(rest).left > 0);
    if needed.is_empty() {
        return Some(value);
    }
    garbage.hold();
    let deleted =
        Arc::new(Deleted { value: Some(value), size: AtomicUsize::new(0), garbage: Arc::clone(garbage) });
    for rest in needed {
        let mut rest = lock(&rest);
        let some = deleted.value.iter().flat_map(|value| members(value.into(), rest.left).take(MEASURED));
        let measured: usize = some.map(|part| part.size() + MEMBER).sum();
        let size = measured / rest.left.min(MEASURED) * rest.left;
        deleted.size.fetch_max(size, Ordering::Relaxed);
        lock(&rest.to).note_kept(size as isize);
        rest.deleted = Some((Arc::clone(&deleted), size));
    }
    None
}
