//! The directives that say when a node writes and syncs its append-only file.

use std::io;

use crate::admin::reshard::Peer;

/// When the append-only file of a node gets a write. The default stands for a node that does not tell.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Policy {
    /// With `everysec`, Redis and Valkey reply before they write to the file while an fsync is slow.
    pub(super) avoids_everysec: bool,
    /// Whether each write is on the disk before its reply.
    pub(super) always_syncs: bool,
    pub(super) is_known: bool,
}

impl Policy {
    /// # Errors
    /// When the connection fails.
    pub(super) fn read(peer: &mut Peer) -> io::Result<Self> {
        let Some(when) = peer.directive("appendfsync")? else { return Ok(Self::default()) };
        let always_syncs =
            when == "always" && peer.directive("no-appendfsync-on-rewrite")?.as_deref() == Some("no");
        Ok(Self { avoids_everysec: when != "everysec", always_syncs, is_known: true })
    }
}
