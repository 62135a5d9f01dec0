//! Records when or how often keys are used, for eviction (evict.c), OBJECT IDLETIME and OBJECT
//! FREQ.

use super::Keyspace;

/// How the 32 bits of a key record its use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) enum Usage {
    /// The Unix time of the last use, in seconds.
    #[default]
    Recent,
    /// The lowest 8 bits are a counter that grows with the logarithm of the number of uses. The
    /// other bits are the time in minutes when the counter was last updated (evict.c `LFULogIncr`,
    /// `LFUDecrAndReturn`).
    Frequent {
        /// `lfu-log-factor`.
        log_factor: u32,
        /// `lfu-decay-time`, in minutes; 0 for no decay.
        decay_minutes: u32,
    },
}

/// The use of a key as an RDB file stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UseNote {
    /// The number of seconds since the last use.
    IdleSeconds(u64),
    /// The counter of uses, on a logarithmic scale.
    Frequency(u8),
}

/// The counter of a new key with `Frequent`.
const FIRST_COUNT: u32 = 5;

impl Usage {
    pub(super) fn new_key(self, now: i64) -> u32 {
        match self {
            Self::Recent => seconds(now),
            Self::Frequent { .. } => minutes(now) << 8 | FIRST_COUNT,
        }
    }

    /// Returns the 32 bits of a key after another use.
    pub(super) fn used(self, before: u32, now: i64) -> u32 {
        match self {
            Self::Recent => seconds(now),
            Self::Frequent { log_factor, .. } => {
                let count = self.count(before, now);
                let base = f64::from(count.saturating_sub(FIRST_COUNT));
                let chance = 1.0 / (base * f64::from(log_factor) + 1.0);
                let drawn =
                    f64::from(ahash::RandomState::new().hash_one(before) as u32) / f64::from(u32::MAX);
                minutes(now) << 8 | (count + u32::from(count < 255 && drawn < chance))
            }
        }
    }

    /// Returns the counter of a key, reduced by the time that has passed.
    fn count(self, noted: u32, now: i64) -> u32 {
        let (since, count) = (minutes(now).wrapping_sub(noted >> 8) & 0xff_ffff, noted & 0xff);
        match self {
            Self::Frequent { decay_minutes: 1.., .. } if since > 1 << 23 => count,
            Self::Frequent { decay_minutes: decay @ 1.., .. } => count.saturating_sub(since / decay),
            _ => count,
        }
    }

    pub(super) fn note(self, noted: u32, now: i64) -> UseNote {
        match self {
            Self::Recent => UseNote::IdleSeconds(self.age(noted, now)),
            Self::Frequent { .. } => UseNote::Frequency(self.count(noted, now) as u8),
        }
    }

    /// Returns how long a key was not used, or how rarely it was used. Larger values are evicted
    /// first.
    pub(super) fn age(self, noted: u32, now: i64) -> u64 {
        match self {
            Self::Recent => seconds(now).saturating_sub(noted).into(),
            Self::Frequent { .. } => (255 - self.count(noted, now)).into(),
        }
    }
}

fn seconds(now: i64) -> u32 {
    (now / 1000) as u32
}

fn minutes(now: i64) -> u32 {
    (now / 60_000) as u32 & 0xff_ffff
}

impl Keyspace {
    /// Sets how the use of keys is recorded. The old records are not converted: each key gets a new
    /// one at its next use.
    pub(crate) fn set_usage(&mut self, usage: Usage) {
        self.usage = usage;
    }

    /// Returns the number of seconds since the last use of a key. This call does not count as a
    /// use.
    pub(crate) fn idle_seconds(&self, key: &[u8], now: i64) -> Option<u64> {
        self.record(key).filter(|r| !self.is_expired(r, now)).map(|r| Usage::Recent.age(r.used(), now))
    }

    /// Returns how often a key was used, on a logarithmic scale up to 255.
    pub(crate) fn frequency(&self, key: &[u8], now: i64) -> Option<u32> {
        self.record(key).filter(|r| !self.is_expired(r, now)).map(|r| self.usage.count(r.used(), now))
    }

    /// Sets the use of a key as RESTORE gives it: its idle time in seconds, or its counter. The
    /// value that does not fit the current [`Usage`] is ignored.
    pub(crate) fn set_used(&mut self, key: &[u8], idle_seconds: Option<i64>, count: Option<u8>, now: i64) {
        let used = match (self.usage, idle_seconds, count) {
            (Usage::Recent, Some(idle), _) => {
                seconds(now).saturating_sub(u32::try_from(idle).unwrap_or(u32::MAX))
            }
            (Usage::Frequent { .. }, _, Some(count)) => minutes(now) << 8 | u32::from(count),
            _ => return,
        };
        let slot = slotproof_model::key_slot(key);
        let hash = self.hasher.hash_one(key);
        if let Some(map) = self.slots.get_mut(slot.index())
            && let Some(at) = map.find(hash, key)
            && let Some(record) = map.record_mut(at)
        {
            record.set_used(used);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_grow_slowly_and_decay() {
        let usage = Usage::Frequent { log_factor: 10, decay_minutes: 1 };
        let mut noted = usage.new_key(0);
        for _ in 0..10_000 {
            noted = usage.used(noted, 0);
        }
        let count = usage.count(noted, 0);
        assert!((10..100).contains(&count), "{count}");
        assert_eq!(usage.count(noted, 5 * 60_000), count - 5);
        assert_eq!(usage.count(noted, 1000 * 60_000), 0);
    }
}
