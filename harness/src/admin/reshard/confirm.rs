//! Waits for the replicas of a master to confirm a step of a move.
//!
//! A Slotproof master answers NOREPLICAS or TRYAGAIN if no replica confirms a step in time. Valkey
//! answers NOREPLICAS to SETSLOT. The step may have had an effect or not, so it is repeated. The
//! operator gives up when the cluster has had time to mark a dead replica as failed.

use std::time::{Duration, Instant};

use slotproof_model::{Flags, NodeId};

use super::waits::pause;
use super::{Observer, Operator};
use crate::admin::client::{Peer, short};
use crate::admin::manager::Move;
use crate::admin::observe::Reading;
use crate::admin::observe::route::TARGET_REPLIED;
use crate::admin::{Error, Result};

/// The time for which a step is repeated, in addition to three node timeouts.
const RETRY_MARGIN: Duration = Duration::from_secs(2);
/// The pause between two attempts. The source serves no client during a MIGRATE.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Whether an error reply says that a replica has not confirmed a step.
pub(super) fn lacks_replica(reply: &str) -> bool {
    let own = reply.strip_prefix(TARGET_REPLIED).unwrap_or(reply);
    matches!(own.split(' ').next(), Some("NOREPLICAS" | "TRYAGAIN"))
}

/// The time for which one step is repeated. It begins with the first refusal.
#[derive(Default)]
pub(super) struct Retries(Option<(Instant, Duration)>);

impl Retries {
    /// Allows another attempt after a replica of `master` has not confirmed `step`.
    ///
    /// # Errors
    /// When the time is over. The error quotes the last `reply`.
    pub(super) fn allow(&mut self, master: &mut Peer, step: &str, reply: &str) -> Result<()> {
        let (begun, limit) = *self.0.get_or_insert_with(|| {
            (Instant::now(), master.node_timeout_or_usual().saturating_mul(3).saturating_add(RETRY_MARGIN))
        });
        if begun.elapsed() < limit {
            return Ok(());
        }
        Err(Error::Unconfirmed(format!(
            "the replicas of {} have not confirmed {step} within {} s ({}). The step may have had an effect. \
             First let the replicas catch up, or remove one that cannot with slotproof cluster del-node",
            master.address(),
            limit.as_secs(),
            short(reply)
        )))
    }
}

impl Peer {
    /// Whether this master knows a replica of its own that is not marked as failed.
    fn has_live_replica(&mut self, id: &NodeId) -> Result<bool> {
        let nodes = self.view()?.saved.nodes;
        Ok(nodes.iter().any(|n| n.master == Some(*id) && !n.flags.any(Flags::FAIL)))
    }
}

impl Operator {
    /// Waits until a replica of a master has all that the master has written. A Slotproof master reports
    /// its slots in that stream. A Redis master does not, but it has sent the heartbeat with a new slot
    /// before it answers.
    ///
    /// # Errors
    /// When no replica confirms it, although the master has one that is not marked as failed.
    pub(super) fn wait_for_replica(&mut self, id: &NodeId, it: &Move, observer: Observer<'_>) -> Result<()> {
        let mut retries = Retries::default();
        loop {
            let has_failed_before = self.with_failed_replicas.contains(id);
            let master = self.master(id)?;
            let has_none = match Reading::take_sections(master, &["replication"])?.online_offsets() {
                Some(online) if online.is_empty() => true,
                Some(_) if !has_failed_before => false,
                _ => !master.has_live_replica(id)?,
            };
            if has_none {
                return Ok(());
            }
            if master.count(&["WAIT", "1", "1000"])? > 0 {
                // WAIT on a new connection succeeds even if no replica has the step.
                if master.has_earlier_writes {
                    self.wait_for_offset(id, "its writes", it, observer)?;
                    self.master(id)?.has_earlier_writes = false;
                }
                return Ok(());
            }
            if !master.has_live_replica(id)? {
                self.with_failed_replicas.insert(*id);
                return Ok(());
            }
            let step = if *id == it.from { "that the keys have left" } else { "the new owner of the slot" };
            retries.allow(master, step, "WAIT answers 0")?;
            pause(it, observer, RETRY_PAUSE)?;
        }
    }

    /// Waits until a replica of the target has all keys that the target has now. A refused MIGRATE
    /// leaves copies that no replica has confirmed. WAIT covers only the writes of its own
    /// connection, so the offsets are compared.
    ///
    /// # Errors
    /// As [`Self::wait_for_replica`].
    pub(super) fn wait_until_replicated(&mut self, it: &Move, observer: Observer<'_>) -> Result<()> {
        if !self.replicated.contains(&it.to) {
            self.wait_for_offset(&it.to, "the copies of keys", it, observer)?;
            self.replicated.insert(it.to);
        }
        Ok(())
    }

    /// Waits until a replica has reached the present offset of its master.
    fn wait_for_offset(&mut self, id: &NodeId, what: &str, it: &Move, observer: Observer<'_>) -> Result<()> {
        let master = self.master(id)?;
        let mut retries = Retries::default();
        let mut needed = None;
        loop {
            let reading = Reading::take_sections(master, &["replication"])?;
            let is_done = reading.online_offsets().is_some_and(|online| {
                needed = needed.or(reading.offset());
                online.is_empty() || needed.is_some() && online.iter().any(|offset| *offset >= needed)
            });
            if is_done || !master.has_live_replica(id)? {
                return Ok(());
            }
            retries.allow(master, what, "INFO replication shows no replica that has them")?;
            pause(it, observer, RETRY_PAUSE)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_code_of_an_error_says_that_a_replica_is_missing() {
        for (reply, expected) in [
            ("NOREPLICAS Not enough good replicas to write.", true),
            ("ERR Target instance replied with error: NOREPLICAS no replica has the key", true),
            ("TRYAGAIN", true),
            ("ERR unknown key NOREPLICAS", false),
            ("ERR Target instance replied with error: OOM command not allowed", false),
        ] {
            assert_eq!(lacks_replica(reply), expected, "{reply}");
        }
    }
}
