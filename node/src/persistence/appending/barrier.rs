//! Tells when the writes up to some moment are durable, and hurries their fsync.

use std::sync::Arc;

use super::{Fsync, Server, State};
use crate::persistence::aof::AppendedFile;

/// The writes up to some moment.
#[derive(Debug)]
pub(crate) struct Barrier {
    group: u64,
    /// Present as soon as they are written: the file, and a length that includes them.
    end: Option<(Arc<AppendedFile>, u64)>,
}

impl Server<'_> {
    /// Returns the barrier behind all writes until now.
    pub(crate) fn aof_barrier(&mut self) -> Barrier {
        self.hand_over();
        Barrier { group: self.control.aof.last_group, end: None }
    }

    /// Returns whether the writes before a barrier are durable, and begins the fsync that they need.
    /// With `appendfsync no` they only have to be written. Without the file nothing is needed.
    pub(crate) fn reach_barrier(&mut self, barrier: &mut Barrier) -> bool {
        let aof = &self.control.aof;
        let is_written = aof.state == State::On && aof.failure().is_none() && aof.kept >= barrier.group;
        let Some(target) = aof.target.as_ref().filter(|_| is_written) else { return !aof.is_on() };
        let (file, len) = barrier.end.get_or_insert_with(|| (Arc::clone(&target.file), target.len));
        // A file is made durable before the next one begins.
        if aof.fsync == Fsync::Never || !Arc::ptr_eq(file, &target.file) || target.synced >= *len {
            return true;
        }
        if aof.syncing.is_none() {
            self.start_fsync();
        }
        false
    }
}
