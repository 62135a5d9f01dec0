//! The hash of a key. Any thread can compute it, without the data set.
//!
//! A request needs the slot of its key for the prefetch, for the route and for each look-up. It computes that
//! once, and then [lends](HashedKey::lend) it to the others.

use std::cell::Cell;
use std::sync::LazyLock;

use ahash::RandomState;
use slotproof_model::{Slot, key_slot};

/// The hash function of the keys in all databases. It has random keys, so that no client can choose
/// keys with equal hashes.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

thread_local! {
    /// The key that is lent. It is borrowed meanwhile, so any bytes at its place are that key.
    static LENT: Cell<(KeyPlace, HashedKey)> =
        const { Cell::new((KeyPlace::NOWHERE, HashedKey { slot: 0, hash: 0 })) };
}

/// Returns a copy of the hash function.
pub(super) fn hasher() -> RandomState {
    RandomState::clone(&HASHER)
}

/// The address and the length of a key in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct KeyPlace(usize, usize);

impl KeyPlace {
    const NOWHERE: Self = Self(0, 0);

    #[inline]
    fn of(key: &[u8]) -> Self {
        Self(key.as_ptr().addr(), key.len())
    }
}

/// The slot and the hash of a key, by which the data set finds it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HashedKey {
    pub(super) slot: usize,
    pub(super) hash: u64,
}

impl HashedKey {
    /// Hashes a key.
    pub(crate) fn new(key: &[u8]) -> Self {
        Self::with(&HASHER, key)
    }

    /// Hashes a key with a copy of the hash function, unless it is lent.
    #[inline]
    pub(super) fn with(hasher: &RandomState, key: &[u8]) -> Self {
        match LENT.get() {
            (place, hashed) if place == KeyPlace::of(key) => hashed,
            _ => Self::compute(hasher, key),
        }
    }

    fn compute(hasher: &RandomState, key: &[u8]) -> Self {
        Self { slot: key_slot(key).index(), hash: hasher.hash_one(key) }
    }

    #[inline]
    pub(crate) fn slot(self) -> Slot {
        Slot::new(self.slot as u16)
    }

    /// Lets each look-up of `key` use this value, which must be that of the key, until the result is dropped.
    #[inline]
    pub(crate) fn lend(self, key: &[u8]) -> Lent<'_> {
        debug_assert_eq!(self, Self::compute(&HASHER, key));
        LENT.set((KeyPlace::of(key), self));
        Lent { _key: key }
    }
}

/// A key whose slot and hash are known. If another one is lent meanwhile, they are computed again afterwards.
pub(crate) struct Lent<'k> {
    _key: &'k [u8],
}

impl Drop for Lent<'_> {
    #[inline]
    fn drop(&mut self) {
        LENT.set((KeyPlace::NOWHERE, HashedKey::default()));
    }
}

/// Returns the slot of a key. That of a lent key is not computed again.
#[inline]
pub(crate) fn slot_of(key: &[u8]) -> Slot {
    match LENT.get() {
        (place, hashed) if place == KeyPlace::of(key) => hashed.slot(),
        _ => key_slot(key),
    }
}

/// A copy of a short key with its hash. A round makes it for the prefetch, before the request reaches its buffer.
pub(crate) struct KnownKey {
    bytes: [u8; 64],
    len: usize,
    hashed: HashedKey,
}

impl KnownKey {
    pub(crate) const NONE: Self =
        Self { bytes: [0; 64], len: usize::MAX, hashed: HashedKey { slot: 0, hash: 0 } };

    /// Hashes a key, and keeps it if it is short.
    pub(crate) fn replace(&mut self, key: &[u8]) -> HashedKey {
        let hashed = HashedKey::compute(&HASHER, key);
        if let Some(bytes) = self.bytes.get_mut(..key.len()) {
            bytes.copy_from_slice(key);
            (self.len, self.hashed) = (key.len(), hashed);
        }
        hashed
    }

    #[inline]
    fn is(&self, key: &[u8]) -> bool {
        self.bytes.get(..self.len) == Some(key)
    }
}

/// The keys of the next requests in a buffer. It must not be used after the buffer has changed.
pub(crate) struct KeysAhead {
    keys: [(KeyPlace, HashedKey); Self::MOST],
    next: usize,
    len: usize,
}

impl KeysAhead {
    pub(super) const MOST: usize = 64;

    pub(crate) fn new() -> Self {
        Self { keys: [(KeyPlace::NOWHERE, HashedKey::default()); Self::MOST], next: 0, len: 0 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.next == self.len
    }

    /// Replaces the keys by the first ones of these, and returns them. The first one may be `known`.
    #[inline]
    pub(crate) fn fill<'k>(
        &mut self,
        keys: impl Iterator<Item = &'k [u8]>,
        known: &KnownKey,
    ) -> impl Iterator<Item = HashedKey> {
        let hasher = &*HASHER;
        (self.next, self.len) = (0, 0);
        for (place, key) in self.keys.iter_mut().zip(keys) {
            let is_known = self.len == 0 && known.is(key);
            *place =
                (KeyPlace::of(key), if is_known { known.hashed } else { HashedKey::compute(hasher, key) });
            self.len += 1;
        }
        self.keys[..self.len].iter().map(|(_, hashed)| *hashed)
    }

    /// Passes on to the next request. Its first argument is lent if that is the expected key.
    #[inline]
    pub(crate) fn lend<'k>(&mut self, argument: Option<&'k [u8]>) -> Option<Lent<'k>> {
        let (place, hashed) = *self.keys[..self.len].get(self.next)?;
        self.next += 1;
        argument.filter(|key| KeyPlace::of(key) == place).map(|key| hashed.lend(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_equal_key_gets_the_hash_of_a_known_one() {
        let (mut known, keys) =
            (KnownKey::NONE, [&b""[..], b"foo", b"fo", b"foo\0", &[7; 64], &[7; 65], b"bar"]);
        for next in keys {
            for key in keys {
                assert!(KeysAhead::new().fill([key].into_iter(), &known).eq([HashedKey::new(key)]));
            }
            assert_eq!(known.replace(next), HashedKey::new(next));
            assert_eq!(known.is(next), next.len() <= 64);
        }
    }

    #[test]
    fn only_the_lent_bytes_have_the_lent_slot() {
        let (mut buffer, mut ahead) = (*b"foobar", KeysAhead::new());
        assert_eq!(ahead.fill([&buffer[..3], &buffer[3..]].into_iter(), &KnownKey::NONE).count(), 2);
        let lent = ahead.lend(Some(&buffer[..3]));
        assert!(lent.is_some());
        for key in [&buffer[..3], &buffer[..2], &buffer[3..], b"foo"] {
            assert_eq!((slot_of(key), HashedKey::new(key).slot()), (key_slot(key), key_slot(key)));
        }
        drop(lent);
        assert!(ahead.lend(Some(&buffer[4..])).is_none() && ahead.is_empty());
        buffer[0] = b'z';
        assert_eq!(slot_of(&buffer[..3]), key_slot(b"zoo"));
    }
}
