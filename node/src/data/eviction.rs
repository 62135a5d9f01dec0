//! Eviction: chooses the best of several randomly drawn keys, as evict.c `evictionPoolPopulate`
//! does.

use slotproof_model::{Slot, key_slot};

use super::containers::record::{NEVER, Record};
use super::{Keyspace, random_below};

/// The rule that chooses among the drawn keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pick {
    /// The key that was unused for the longest time, or that was used least often.
    Unused,
    /// The key that expires first.
    SoonestExpiry,
    /// A random key.
    Random,
}

/// The rules for choosing keys to evict.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Draw {
    /// The rule that chooses among the drawn keys.
    pub(crate) pick: Pick,
    /// Whether only keys with an expiry are drawn.
    pub(crate) volatile: bool,
    /// The number of keys to draw.
    pub samples: usize,
}

/// Drawn keys that are not evicted yet. They compete with the keys of later draws, so that a few
/// draws find nearly the best of all keys.
#[derive(Debug, Default)]
pub(crate) struct Candidates {
    /// The candidates, the best one last.
    keys: Vec<Candidate>,
}

#[derive(Debug)]
struct Candidate {
    /// A key with a greater merit is evicted sooner.
    merit: u64,
    db: usize,
    key: Box<[u8]>,
}

/// The largest number of candidates.
const MOST: usize = 16;

/// The number of keys that are drawn together, so that the processor waits for the memory of all of
/// them at once.
const AT_ONCE: usize = 8;

impl Candidates {
    /// Returns the next key to evict, and the number of its database. Returns `None` if no key may
    /// be evicted.
    pub(crate) fn next(&mut self, dbs: &[Keyspace], draw: Draw, now: i64) -> Option<(usize, Box<[u8]>)> {
        if draw.pick == Pick::Random {
            self.keys.clear();
        }
        // The second round is needed if all candidates were used or deleted since they were drawn.
        // More are needed if draws find keys of held slots.
        let rounds = if dbs.iter().any(Keyspace::has_held_slots) { 64 } else { 2 };
        for _ in 0..rounds {
            for (number, db) in dbs.iter().enumerate().filter(|(_, db)| !db.is_empty()) {
                let samples = draw.samples.max(1);
                for first in (0..samples).step_by(AT_ONCE) {
                    let drawn = db.draw(draw, AT_ONCE.min(samples - first));
                    // Reads all drawn keys before it compares the first one.
                    let merits = drawn.map(|record| record.map(|r| db.merit(r, draw.pick, now)));
                    for (record, merit) in drawn.into_iter().zip(merits) {
                        if let (Some(record), Some(merit)) = (record, merit) {
                            self.offer(merit, number, record.key());
                        }
                    }
                }
            }
            while let Some(Candidate { merit, db, key }) = self.keys.pop() {
                let record = dbs.get(db).and_then(|db| db.record(&key));
                let still = |r: &Record| {
                    (!draw.volatile || r.expiry() != NEVER)
                        && (draw.pick == Pick::Random || dbs[db].merit(r, draw.pick, now) >= merit)
                };
                if record.is_some_and(still) && !dbs[db].moving.keeps(key_slot(&key)) {
                    return Some((db, key));
                }
            }
        }
        None
    }

    fn offer(&mut self, merit: u64, db: usize, key: &[u8]) {
        let mut at = self.keys.partition_point(|c| c.merit < merit);
        let is_full = self.keys.len() == MOST;
        let mut equals = self.keys[at..].iter().take_while(|c| c.merit == merit);
        // Copies of one key would crowd out the others.
        if is_full && at == 0 || equals.any(|c| c.db == db && *c.key == *key) {
            return;
        }
        if is_full {
            self.keys.remove(0);
            at -= 1;
        }
        self.keys.insert(at, Candidate { merit, db, key: key.into() });
    }
}

impl Keyspace {
    /// Returns the merit of a key: a key with a greater merit is evicted sooner.
    fn merit(&self, record: &Record, pick: Pick, now: i64) -> u64 {
        match pick {
            Pick::Unused => self.usage.age(record.used(), now),
            Pick::SoonestExpiry => u64::MAX - record.expiry().unsigned_abs(),
            Pick::Random => super::random(),
        }
    }

    /// Draws `count` random keys, at most [`AT_ONCE`]. Each key has an equal chance. With
    /// `volatile` this holds for the choice of the slot, but not for the choice within it.
    fn draw(&self, draw: Draw, count: usize) -> [Option<&Record>; AT_ONCE] {
        let census = if draw.volatile { &self.volatile } else { &self.census };
        let mut places = [None; AT_ONCE];
        for place in &mut places[..count] {
            *place = census.find(random_below(census.total()));
        }
        // No step of this loop needs memory that the loop has just requested.
        places.map(|place| {
            let (slot, nth) = place.filter(|(slot, _)| !self.moving.keeps(*slot))?;
            match draw.volatile {
                true => self.draw_volatile(slot, draw.pick),
                false => self.slots[slot.index()].record(nth as u32),
            }
        })
    }

    /// Returns a key with an expiry from a slot that contains one.
    fn draw_volatile(&self, slot: Slot, pick: Pick) -> Option<&Record> {
        /// The number of places to try before the key that expires next is taken instead.
        const TRIES: usize = 16;
        let map = &self.slots[slot.index()];
        let next_to_expire = || map.record(map.next_to_expire()?.1);
        if pick == Pick::SoonestExpiry {
            return next_to_expire();
        }
        let first = random_below(map.len());
        let place = |i: usize| map.record(((first + i) % map.len()) as u32);
        let tried = (0..TRIES.min(map.len())).filter_map(place).find(|r| r.expiry() != NEVER);
        tried.or_else(next_to_expire)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Expiry, Value};
    use super::*;

    fn next(dbs: &[Keyspace], volatile: bool, now: i64) -> Option<Box<[u8]>> {
        let draw = Draw { pick: Pick::Unused, volatile, samples: 64 };
        Candidates::default().next(dbs, draw, now).map(|(_, key)| key)
    }

    #[test]
    fn idle_keys_are_evicted_first() {
        let mut dbs = [Keyspace::new(), Keyspace::new()];
        dbs[0].set(b"old", Value::string(b"v"), Expiry::Never, 1_000_000);
        dbs[0].set(b"new", Value::string(b"v"), Expiry::At(1 << 40), 2_000_000);
        assert_eq!(dbs[0].idle_seconds(b"old", 2_000_000), Some(1000));
        assert_eq!(dbs[0].idle_seconds(b"old", 2_000_000), Some(1000), "looking is no use");
        assert_eq!(next(&dbs, false, 2_000_000).as_deref(), Some(&b"old"[..]));
        assert_eq!(next(&dbs, true, 2_000_000).as_deref(), Some(&b"new"[..]), "the only one with an expiry");
        assert!(dbs[0].use_or_expire(b"old", 2_500_000).is_some());
        assert_eq!(next(&dbs, false, 3_000_000).as_deref(), Some(&b"new"[..]), "it is idle for longer");
    }

    #[test]
    fn a_candidate_that_is_used_or_deleted_meanwhile_is_not_evicted() {
        let mut dbs = [Keyspace::new()];
        (0..100u8).for_each(|i| dbs[0].set(&[i], Value::string(b"v"), Expiry::Never, i64::from(i) * 1000));
        let draw = Draw { pick: Pick::Unused, volatile: false, samples: 2000 };
        let mut candidates = Candidates::default();
        let mut next = |dbs: &[Keyspace], samples| {
            candidates.next(dbs, Draw { samples, ..draw }, 200_000).map(|(_, key)| key[0])
        };
        assert_eq!(next(&dbs, 2000), Some(0));
        dbs[0].delete(&[0], 200_000, false);
        assert!(dbs[0].use_or_expire(&[1], 200_000).is_some());
        assert_eq!(next(&dbs, 1), Some(2));
    }
}
