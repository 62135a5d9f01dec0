//! Which writes an append-only file confirms, for `appendfsync` and for WAITAOF.
//!
//! Writes go to the file in *groups*, which have rising numbers. A write is *durable* if it survives a
//! power failure, with all writes before it.

use std::collections::VecDeque;

/// A replica remembers this number of offsets that are not durable yet.
const MAX_PENDING: usize = 256;

/// When the append-only file is made durable: a value of `appendfsync`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fsync {
    /// Before a write is acknowledged.
    Always,
    /// Each second.
    #[default]
    EverySecond,
    /// When the system decides to write to the disk.
    Never,
}

impl Fsync {
    /// Returns what a server does. Without a `directive` a master syncs before it answers, so a power failure
    /// takes no acknowledged write back. A replica acknowledges no write to clients.
    pub fn of(directive: Option<Self>, is_master: bool) -> Self {
        directive.unwrap_or(if is_master { Self::Always } else { Self::EverySecond })
    }
}

/// For how long the data files have each write that a node acknowledges. The node stores this before it
/// relies on it, so that the next start knows whether a replica may have more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Promise {
    /// A crash may lose writes.
    #[default]
    Nothing,
    /// Until the machine starts again. It has this boot number now.
    UntilReboot(u32),
    /// Each write is durable before its reply, or the node has ended after its last save.
    Always,
}

impl Promise {
    /// Returns the promise of a running node. Its `boot` number is 0 if the system has none.
    pub fn of(log: &Log, syncs_each_write: bool, boot: u32) -> Self {
        match log.durable() {
            Some(group) if syncs_each_write && group >= log.written => Self::Always,
            Some(_) if boot != 0 => Self::UntilReboot(boot),
            _ => Self::Nothing,
        }
    }

    /// Whether the files have each acknowledged write at a start. A file that ends within a write may
    /// have lost earlier ones too, whatever the boot number says, unless these were durable.
    pub fn holds(self, boot: u32, is_cut: bool) -> bool {
        self == Self::Always || self == Self::UntilReboot(boot) && !is_cut
    }
}

/// What a server knows of its append-only file. By default that is switched off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Log {
    /// Whether it is switched on.
    pub is_on: bool,
    /// Whether the manifest names the file that gets the writes. That needs a first rewrite.
    pub is_listed: bool,
    /// Whether an fsync has failed, and no rewrite has replaced that file.
    pub may_lack_writes: bool,
    /// Whether `appendfsync` is `always`.
    pub syncs_always: bool,
    /// The last group that is written as `appendfsync` asks.
    pub written: u64,
    /// The last group that an fsync has reached.
    pub synced: u64,
    /// The last group before the dump of a master, until a rewrite has made that dump durable.
    pub before_dump: Option<u64>,
    /// Whether the last attempt to write it has failed.
    pub is_failing: bool,
}

impl Log {
    /// Whether a start would load all that is written.
    #[inline]
    pub fn is_whole(&self) -> bool {
        self.is_listed && !self.may_lack_writes
    }

    /// Returns the last durable group.
    #[inline]
    pub fn durable(&self) -> Option<u64> {
        self.is_whole().then_some(self.synced)
    }

    /// Returns the last group whose replies may leave.
    #[inline]
    pub fn acknowledged(&self) -> u64 {
        self.held_after().unwrap_or(self.written)
    }

    /// Whether a reply that shows a write waits for it like the reply to that write. Otherwise a client could
    /// read a value that a power failure takes back. A full disk must not stop reads.
    #[inline]
    pub fn holds_reads(&self) -> bool {
        self.syncs_always && self.is_listed && !self.is_failing
    }

    /// Whether a server refuses writes, because their replies would wait and no file would get them.
    #[inline]
    pub fn refuses_writes(&self, is_master: bool, has_file: bool) -> bool {
        self.held_after().is_some() && is_master && !has_file
    }

    /// Whether the waiting replies must never leave if a dump replaces the data now. No file will have
    /// their writes.
    pub fn dump_drops_replies(&self) -> bool {
        self.held_after().is_some()
    }

    /// Returns the group after which `always` acknowledges nothing, because a start would still load the
    /// files from before a dump.
    #[inline]
    fn held_after(&self) -> Option<u64> {
        self.before_dump.filter(|_| self.syncs_always && self.is_on)
    }
}

/// The servers that have the writes of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Copies {
    /// Whether the append-only file of the master is among them.
    pub local: bool,
    /// The number of replicas.
    pub replicas: i64,
}

impl Copies {
    /// Counts for WAIT. Each replica that is online has acknowledged one of the offsets in `replicas`.
    pub fn in_memory(offset: i64, replicas: impl Iterator<Item = i64>) -> Self {
        Self { local: false, replicas: replicas.filter(|reached| *reached >= offset).count() as i64 }
    }

    /// Counts for WAITAOF. The last write of the client is in `group`, and ends at `offset` of the stream.
    /// `replicas` has the [`DurableOffset::reached`] of each replica that is online.
    pub fn on_disk(log: &Log, group: u64, offset: i64, replicas: impl Iterator<Item = Option<i64>>) -> Self {
        Self { local: log.durable() >= Some(group), ..Self::in_memory(offset, replicas.flatten()) }
    }

    /// Whether the wait of a client ends that has asked for `local` and `replicas`.
    pub fn suffice(self, local: bool, replicas: i64) -> bool {
        (self.local || !local) && self.replicas >= replicas
    }
}

/// How much of the stream of one connection with a master is durable at a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "check", derive(serde::Serialize, serde::Deserialize))]
pub struct DurableOffset {
    /// Groups, each with an offset that is durable with it.
    pending: VecDeque<(u64, i64)>,
    reached: Option<i64>,
}

impl DurableOffset {
    /// Notes that the writes up to an offset are in the groups up to `last`. Returns whether the durable
    /// offset has changed.
    pub fn advance(&mut self, log: &Log, last: u64, offset: i64) -> bool {
        self.advance_to(log.durable(), last, offset)
    }

    /// Like [`Self::advance`], with the last group that counts.
    pub(crate) fn advance_to(&mut self, durable: Option<u64>, last: u64, offset: i64) -> bool {
        let before = self.reached;
        if self.pending.back().is_some_and(|(group, _)| *group == last) {
            self.pending.pop_back();
        } else if self.pending.len() == MAX_PENDING {
            // A forgotten offset is reported with the next one.
            self.pending = self.pending.iter().copied().skip(1).step_by(2).collect();
        }
        self.pending.push_back((last, offset));
        let count = self.pending.partition_point(|(group, _)| Some(*group) <= durable);
        let latest = self.pending.drain(..count).next_back().map(|(_, offset)| offset);
        self.reached = durable.and(latest.or(before));
        self.reached != before
    }

    /// Returns the offset that the replica may report as durable.
    pub fn reached(&self) -> Option<i64> {
        self.reached
    }
}

/// A node writes a *guard* at least once in this number of bytes of short requests, and before each long
/// one. A guard is an annotation that says how much of the file is durable.
pub const GUARD_DISTANCE: usize = 2048;

/// What follows a *hole* in the last file: a sector that has zeros in place of what was written.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Hole {
    /// Whether a later guard says that the place of the hole was durable.
    pub was_durable: bool,
    /// The bytes from the first to the last request that follow both the hole and the last guard.
    pub unguarded: u64,
}

impl Hole {
    /// Whether a start may set the file aside from the hole on, because a power failure explains it.
    /// Otherwise the disk has lost durable data, or another server has written on and may have confirmed it.
    pub fn may_be_cut(&self) -> bool {
        !self.was_durable && self.unguarded <= 2 * GUARD_DISTANCE as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(synced: u64) -> Log {
        Log { is_on: true, is_listed: true, written: synced + 1, synced, ..Log::default() }
    }

    #[test]
    fn only_a_whole_file_is_a_copy() {
        let count = |log, group| Copies::on_disk(&log, group, 7, [None, Some(6), Some(7)].into_iter());
        assert!(count(log(3), 3).suffice(true, 1) && !count(log(3), 3).suffice(true, 2));
        assert!(count(log(3), 4).suffice(false, 1) && !count(log(3), 4).suffice(true, 1));
        assert!(!count(Log { is_listed: false, ..log(3) }, 0).local);
        assert!(!count(Log { may_lack_writes: true, ..log(3) }, 0).local);
    }

    #[test]
    fn only_durable_files_keep_their_promise_through_a_power_failure() {
        let kept = |promise: Promise| {
            [(7, false), (7, true), (8, false)].map(|(boot, cut)| promise.holds(boot, cut))
        };
        let synced = Log { written: 3, ..log(3) };
        assert_eq!(kept(Promise::of(&synced, true, 7)), [true; 3]);
        assert_eq!(kept(Promise::of(&synced, false, 7)), [true, false, false]);
        assert_eq!(
            kept(Promise::of(&log(3), true, 7)),
            [true, false, false],
            "a new master before its fsync"
        );
        assert_eq!(kept(Promise::of(&Log { is_listed: false, ..synced }, true, 7)), [false; 3]);
        assert!(!Promise::of(&synced, false, 0).holds(0, false));
    }

    #[test]
    fn after_a_dump_only_always_holds_replies() {
        for (syncs_always, is_on, holds) in [(true, true, true), (true, false, false), (false, true, false)] {
            let log = Log { syncs_always, is_on, before_dump: Some(1), ..log(3) };
            assert_eq!(log.acknowledged(), if holds { 1 } else { 4 });
            assert_eq!([log.dump_drops_replies(), log.refuses_writes(true, false)], [holds; 2]);
            assert!(!log.refuses_writes(true, true) && !log.refuses_writes(false, false));
        }
    }

    #[test]
    fn a_replica_reports_no_offset_before_its_group_is_durable() {
        let mut offset = DurableOffset::default();
        (1..=1000).for_each(|group| assert!(!offset.advance(&log(0), group, group as i64 * 10)));
        assert!(offset.pending.len() <= MAX_PENDING);
        for synced in 1..=1000 {
            offset.advance(&log(synced), 1000, 10_000);
            assert!(offset.reached() <= Some(synced as i64 * 10));
        }
        assert_eq!(offset.reached(), Some(10_000));
        assert!(offset.advance(&Log::default(), 1000, 10_000) && offset.reached().is_none());
    }
}
