//! Keeps a slot open while a former target of Valkey is away. It would take the slot when it starts again,
//! and with it its whole shard (`docs/findings/old-target-returns`).

use std::io;
use std::time::Instant;

use slotproof_model::NodeId;

use crate::admin::reshard::confirm::RETRY_PAUSE;
use crate::admin::reshard::waits::pause;
use crate::admin::reshard::{Move, Observer, Operator};

/// The wait for a former target, in node timeouts.
const TIMEOUTS: u32 = 3;

impl Operator {
    /// Lets moves go on without former targets. The operator has said that absent masters stay away.
    pub(crate) fn give_up_absent_masters(&mut self) {
        self.guard.gives_up_absent = true;
    }

    /// Waits until the target knows a former master as a replica, or has forgotten it.
    pub(in crate::admin::reshard) fn wait_until_demoted(
        &mut self,
        former: NodeId,
        it: &Move,
        observer: Observer<'_>,
    ) -> io::Result<()> {
        let (begun, gives_up) = (Instant::now(), self.guard.gives_up_absent);
        let target = self.master(&it.to)?;
        let limit = target.node_timeout_or_usual().saturating_mul(TIMEOUTS);
        while let Some(node) =
            target.view()?.saved.nodes.iter().find(|n| n.id == former && n.master.is_none())
        {
            let risk = format!(
                "{}:{} may have been the target. If it starts again after the move, it can take its shard back with old data",
                node.address.ip, node.address.port
            );
            let removal = format!("slotproof cluster del-node {} {former}", target.address());
            if gives_up {
                self.guard.warn(format!("{risk}. Do not start it before {removal}"));
                break;
            }
            if begun.elapsed() >= limit {
                return Err(io::Error::other(format!(
                    "{risk}. So the slot stays open, and clients find all its keys. Start that node now, or run {removal}"
                )));
            }
            pause(it, observer, RETRY_PAUSE)?;
        }
        Ok(())
    }
}
