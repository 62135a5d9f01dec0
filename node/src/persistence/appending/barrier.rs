//! Tells when the writes up to some moment are durable, and hurries their fsync.

use std::sync::Arc;
use std::time::Duration;

use super::{Server, State};
use crate::persistence::aof::AppendedFile;

/// The writes up to some moment.
#[derive(Debug)]
pub(crate) struct AofBarrier {
    group: u64,
    /// Present as soon as they are written: the file, and a length that includes them.
    end: Option<(Arc<AppendedFile>, u64)>,
}

impl Server<'_> {
    /// Returns the barrier behind all writes until now.
    pub(crate) fn aof_barrier(&mut self) -> AofBarrier {
        self.hand_over();
        AofBarrier { group: self.control.aof.last_group, end: None }
    }

    /// Returns whether the writes before a barrier are durable, and begins the fsync that they need, also
    /// with `appendfsync no`. An fsync that takes longer than `stall` is an error.
    pub(crate) fn reach_aof_barrier(
        &mut self,
        barrier: &mut AofBarrier,
        stall: Duration,
    ) -> Result<bool, String> {
        let aof = &self.control.aof;
        if let Some(why) = aof.failure() {
            return Err(why.to_owned());
        }
        if aof.state == State::Beginning && aof.stats.last_rewrite_failed && !aof.is_rewriting() {
            return Err("its first rewrite has failed".to_owned());
        }
        let is_written = aof.state == State::On && aof.kept >= barrier.group;
        let Some(target) = aof.target.as_ref().filter(|_| is_written) else { return Ok(false) };
        let (file, len) = barrier.end.get_or_insert_with(|| (Arc::clone(&target.file), target.len));
        // A file is made durable before the next one begins.
        if !Arc::ptr_eq(file, &target.file) || target.synced >= *len {
            return Ok(true);
        }
        match aof.syncing {
            None => self.start_fsync(),
            Some(since) if since.elapsed() > stall => return Err("the disk does not answer".to_owned()),
            Some(_) => {}
        }
        Ok(false)
    }
}
