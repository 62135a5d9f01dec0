//! Tells when the writes up to some moment are durable, and hurries their fsync.

use std::time::Duration;

use crate::engine::Server;
use crate::persistence::appending::State;

/// The writes up to some moment.
#[derive(Debug)]
pub(crate) struct AofBarrier {
    group: u64,
}

impl Server<'_> {
    /// Returns the barrier behind all writes until now.
    pub(crate) fn aof_barrier(&mut self) -> AofBarrier {
        self.hand_over();
        AofBarrier { group: self.control.aof.last_group }
    }

    /// Returns whether the writes before a barrier are durable, and begins the fsync that they need, also
    /// with `appendfsync no`. An fsync that takes longer than `stall` is an error.
    pub(crate) fn reach_aof_barrier(
        &mut self,
        barrier: &AofBarrier,
        stall: Duration,
    ) -> Result<bool, String> {
        let aof = &self.control.aof;
        if let Some(why) = aof.failure() {
            return Err(why.to_owned());
        }
        if aof.state == State::Beginning && aof.stats.last_rewrite_failed && !aof.is_rewriting() {
            return Err("its first rewrite has failed".to_owned());
        }
        match aof.facts().durable() {
            Some(group) if group >= barrier.group => return Ok(true),
            Some(_) if aof.kept >= barrier.group => {}
            _ => return Ok(false),
        }
        match aof.syncing {
            None => self.start_fsync(),
            Some(since) if since.elapsed() > stall => return Err("the disk does not answer".to_owned()),
            Some(_) => {}
        }
        Ok(false)
    }
}
