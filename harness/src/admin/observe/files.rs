//! What the files of a node keep if it restarts.

use std::time::Duration;

use super::Reading;
use crate::admin::Result;
use crate::admin::client::Peer;

/// The values of `appendfsync`, from the least durable one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fsync {
    No,
    Everysec,
    Always,
}

impl Fsync {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::No => "no",
            Self::Everysec => "everysec",
            Self::Always => "always",
        }
    }
}

/// When the append-only file of a node gets a write. The default stands for a node that does not tell.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Policy {
    pub(crate) fsync: Option<Fsync>,
    /// Whether each write is on the disk before its reply.
    pub(crate) always_syncs: bool,
}

impl Policy {
    /// # Errors
    /// When the connection fails.
    pub(crate) fn read(peer: &mut Peer) -> Result<Self> {
        let value = peer.directive("appendfsync")?;
        let all = [Fsync::No, Fsync::Everysec, Fsync::Always];
        // With `auto`, a Slotproof node syncs each write that it acknowledges as a master.
        let value = value.as_deref().map(|it| if it == "auto" { "always" } else { it });
        let fsync = all.into_iter().find(|it| value == Some(it.name()));
        let always_syncs = fsync == Some(Fsync::Always)
            && peer.directive("no-appendfsync-on-rewrite")?.as_deref() == Some("no");
        Ok(Self { fsync, always_syncs })
    }

    /// With `everysec`, Redis and Valkey reply before they write to the file while an fsync is slow.
    pub(crate) fn may_be_everysec(self) -> bool {
        self.fsync.is_none_or(|it| it == Fsync::Everysec)
    }
}

impl Reading {
    /// Whether the node has `appendonly yes`.
    pub(crate) fn has_aof(&self) -> Option<bool> {
        Some(self.field("aof_enabled")? == "1")
    }

    /// Whether the append-only file awaits a rewrite. After `CONFIG SET appendonly yes` or a full
    /// synchronisation it lacks the keys until then, and INFO does not tell that from another rewrite.
    pub(crate) fn awaits_rewrite(&self) -> bool {
        self.has_aof() == Some(true) && (self.is_rewriting() || self.says("aof_last_bgrewrite_status", "err"))
    }

    /// Whether a rewrite of the append-only file is known to run, or to be scheduled.
    pub(crate) fn is_rewriting(&self) -> bool {
        self.says("aof_rewrite_in_progress", "1") || self.says("aof_rewrite_scheduled", "1")
    }

    /// Whether the node is known to write all its data to a file at the moment.
    pub(crate) fn is_saving(&self) -> bool {
        self.says("rdb_bgsave_in_progress", "1") || self.says("aof_rewrite_in_progress", "1")
    }

    /// Whether the node has save points and no append-only file.
    ///
    /// # Errors
    /// When the connection fails.
    pub(crate) fn relies_on_snapshots(&self, peer: &mut Peer) -> Result<Option<bool>> {
        if self.has_aof() == Some(true) {
            return Ok(Some(false));
        }
        let told = peer.directive("save")?.map(|points| !points.is_empty());
        Ok(told.or_else(|| Some(self.field("handover_files")? == "snapshot")))
    }

    /// Returns the time since the node has finished its last snapshot.
    pub(crate) fn since_save(&self) -> Option<Duration> {
        let now = Duration::from_micros(self.number("server_time_usec")?);
        Some(now.saturating_sub(Duration::from_secs(self.number("rdb_last_save_time")?)))
    }

    /// Whether the node is known to have each confirmed write after a restart. It is asked for its
    /// [`Policy`] if that decides.
    ///
    /// # Errors
    /// When the connection fails.
    pub(crate) fn is_durable(&self, peer: &mut Peer) -> Result<bool> {
        Ok(self.has_aof() == Some(true) && !self.awaits_rewrite() && Policy::read(peer)?.always_syncs)
    }
}
