//! The memory of a node, and what the node does when it is full.

use super::Reading;

/// The memory of a node, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Memory {
    /// What counts for `maxmemory`.
    pub(crate) used: u64,
    /// `maxmemory`, or else the memory of the machine. Some systems do not report that.
    pub(crate) limit: u64,
    /// Whether the limit is `maxmemory`.
    pub(crate) has_maxmemory: bool,
}

impl Memory {
    /// Whether the node stays within its limit with these further bytes.
    pub(crate) fn fits(self, more: u64) -> bool {
        self.used.saturating_add(more) <= self.limit
    }
}

impl Reading {
    pub(crate) fn memory(&self) -> Option<Memory> {
        let uncounted = self.number("mem_not_counted_for_evict").unwrap_or(0);
        let used = self.number("used_memory")?.saturating_sub(uncounted);
        let maxmemory = self.number("maxmemory")?;
        let machine = self.number("total_system_memory").filter(|total| *total > 0);
        let limit = if maxmemory > 0 { maxmemory } else { machine.unwrap_or(u64::MAX) };
        Some(Memory { used, limit, has_maxmemory: maxmemory > 0 })
    }

    /// Whether it evicts keys as a master when it is full.
    pub(crate) fn evicts(&self) -> Option<bool> {
        Some(self.number("maxmemory")? > 0 && !self.says("maxmemory_policy", "noeviction"))
    }

    /// Whether it is known to have a key that its policy lets it evict.
    pub(crate) fn has_keys_to_evict(&self) -> bool {
        let (Some(policy), Ok(info)) = (self.field("maxmemory_policy"), &self.info) else { return false };
        let mut databases = info.further_databases().chain([0]).filter_map(|n| info.field(&format!("db{n}")));
        databases.any(|keys| {
            let some_expire = keys.split(',').all(|part| part != "expires=0");
            policy.starts_with("allkeys") || policy.starts_with("volatile") && some_expire
        })
    }

    /// Whether the buffers of one busy client can make it evict keys.
    pub(crate) fn is_full_cache(&self) -> bool {
        const BUFFERS: u64 = 16 << 20;
        self.has_keys_to_evict() && self.memory().is_some_and(|it| it.has_maxmemory && !it.fits(BUFFERS))
    }

    /// Returns the number of keys that it has evicted since its start.
    pub(crate) fn evicted_keys(&self) -> Option<u64> {
        self.number("evicted_keys")
    }
}
