//! The data that commands work on: the databases, one of which is selected, and the time.
//!
//! A command that reads a key calls [`Data::read`], [`Data::find`] or a similar function (db.c
//! `lookupKey`). These look-ups count as hits or misses. A command that is about to change a key
//! calls [`Data::find_to_change`], which counts as neither.

use crate::data::{Change, EncodingLimits, EventKind, Expiry, Keyspace, Typed, ValueRef, WrongType, typed};

/// The databases and what commands need to work on them.
///
/// All of it can move to another thread.
#[derive(Debug, Default)]
pub struct Data {
    /// The databases; a cluster node uses the first only.
    pub dbs: Vec<Keyspace>,
    /// The number of the database that the running command works on.
    pub selected: usize,
    /// Unix time in milliseconds, as of the current batch of requests.
    pub now_ms: i64,
    /// The limits up to which collections keep their compact forms.
    pub encoding_limits: EncodingLimits,
    /// How many keys reading commands have found.
    pub hits: u64,
    /// How many keys reading commands have not found.
    pub misses: u64,
    /// How many changes there have been outside of the databases: those of functions.
    pub other_changes: u64,
}

const _: () = {
    const fn may_change_threads<T: Send>() {}
    may_change_threads::<Data>();
};

impl Data {
    /// The selected database.
    pub fn db(&mut self) -> &mut Keyspace {
        &mut self.dbs[self.selected]
    }

    /// Reads the value of a key, and records the use.
    pub fn read(&mut self, key: &[u8]) -> Option<ValueRef<'_>> {
        self.note_miss(key);
        let found = self.dbs[self.selected].use_or_expire(key, self.now_ms);
        self.hits += u64::from(found.is_some());
        self.misses += u64::from(found.is_none());
        found
    }

    /// Reads the value of a key like [`Data::read`], but does not record a use.
    pub(crate) fn read_without_use(&mut self, key: &[u8]) -> Option<ValueRef<'_>> {
        self.note_miss(key);
        let found = self.dbs[self.selected].get_or_expire(key, self.now_ms);
        self.hits += u64::from(found.is_some());
        self.misses += u64::from(found.is_none());
        found
    }

    /// Notes an event if the key is missing. This second look-up happens only if such events are
    /// published.
    fn note_miss(&mut self, key: &[u8]) {
        let db = &mut self.dbs[self.selected];
        if db.notes(EventKind::Miss) && db.get_or_expire(key, self.now_ms).is_none() {
            db.note(EventKind::Miss, "keymiss", key);
        }
    }

    /// Reads a value that must be of type `T`.
    pub(crate) fn find<T: Typed>(&mut self, key: &[u8]) -> Result<Option<&T>, WrongType> {
        typed(self.read(key))
    }

    /// Reads several values, which must all be of type `T`.
    pub(crate) fn find_all<'k, T: Typed>(
        &mut self,
        keys: impl Iterator<Item = &'k [u8]> + Clone,
    ) -> Result<Vec<Option<&T>>, WrongType> {
        for key in keys.clone() {
            self.find::<T>(key)?;
        }
        let db = &self.dbs[self.selected];
        Ok(keys.map(|key| db.get_unexpired(key, self.now_ms).and_then(T::of)).collect())
    }

    /// Finds a value that the command may change.
    pub(crate) fn find_to_change<T: Typed>(&mut self, key: &[u8]) -> Result<Option<&T>, WrongType> {
        let now = self.now_ms;
        self.db().typed(key, now)
    }

    /// Finds a value that the caller changes now. A value of another type is not touched.
    pub(crate) fn change<T: Typed>(&mut self, key: &[u8]) -> Result<Option<&mut T>, WrongType> {
        let now = self.now_ms;
        self.db().change(key, Change::Existing, now)
    }

    /// Finds a value like [`Data::change`], but does not notify the clients that watch the key. If
    /// the caller changes the value, it calls [`Keyspace::changed`] or [`Keyspace::count_change`].
    pub(crate) fn change_silently<T: Typed>(&mut self, key: &[u8]) -> Result<Option<&mut T>, WrongType> {
        let now = self.now_ms;
        self.db().change(key, Change::Silently, now)
    }

    /// Finds a value like [`Data::change`]. A missing key gets an empty value, to which the caller
    /// adds something.
    pub(crate) fn change_or_new<T: Typed>(&mut self, key: &[u8]) -> Result<&mut T, WrongType> {
        let now = self.now_ms;
        self.db().change(key, Change::OrNew, now)?.ok_or(WrongType)
    }

    /// Removes a key whose last member has gone.
    pub(crate) fn drop_if_empty(&mut self, key: &[u8]) {
        let (now, db) = (self.now_ms, &mut self.dbs[self.selected]);
        if db.get_unexpired(key, now).is_some_and(ValueRef::has_no_elements) {
            db.remove(key, now);
            db.note(EventKind::Generic, "del", key);
        }
    }

    /// Stores a result under a key and replaces its old value. An empty result removes the key.
    /// `event` is the keyspace event of the command.
    pub(crate) fn store(&mut self, key: &[u8], value: impl Typed, event: (EventKind, &'static str)) {
        let (now, db) = (self.now_ms, &mut self.dbs[self.selected]);
        let value = value.into_value();
        if !ValueRef::from(&value).has_no_elements() {
            db.set(key, value, Expiry::Never, now);
            db.note(event.0, event.1, key);
        } else if db.delete_replaced(key, now) {
            db.note(EventKind::Generic, "del", key);
        }
    }

    /// Notes a keyspace event of a key.
    pub(crate) fn note(&mut self, kind: EventKind, event: &'static str, key: &[u8]) {
        self.db().note(kind, event, key);
    }

    /// How many changes there have been in the whole data set.
    pub(crate) fn changes(&self) -> u64 {
        self.other_changes + self.dbs.iter().map(Keyspace::changes).sum::<u64>()
    }
}
