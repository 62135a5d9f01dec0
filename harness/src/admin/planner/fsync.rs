//! The directives that say when a node writes and syncs its append-only file.

use std::io;

use crate::admin::reshard::Peer;

/// The values of `appendfsync`, from the least durable one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fsync {
    No,
    Everysec,
    Always,
}

impl Fsync {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::No => "no",
            Self::Everysec => "everysec",
            Self::Always => "always",
        }
    }
}

/// When the append-only file of a node gets a write. The default stands for a node that does not tell.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Policy {
    pub(super) fsync: Option<Fsync>,
    /// Whether each write is on the disk before its reply.
    pub(super) always_syncs: bool,
}

impl Policy {
    /// # Errors
    /// When the connection fails.
    pub(super) fn read(peer: &mut Peer) -> io::Result<Self> {
        let value = peer.directive("appendfsync")?;
        let all = [Fsync::No, Fsync::Everysec, Fsync::Always];
        let fsync = all.into_iter().find(|it| value.as_deref() == Some(it.name()));
        let always_syncs = fsync == Some(Fsync::Always)
            && peer.directive("no-appendfsync-on-rewrite")?.as_deref() == Some("no");
        Ok(Self { fsync, always_syncs })
    }

    /// With `everysec`, Redis and Valkey reply before they write to the file while an fsync is slow.
    pub(super) fn may_be_everysec(self) -> bool {
        self.fsync.is_none_or(|it| it == Fsync::Everysec)
    }
}
