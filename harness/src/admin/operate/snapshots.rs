//! Lets the nodes that have got keys save them, if they have only snapshots. Until then a restart, or
//! a copy of their files, lacks keys that the source has deleted.

use std::time::{Duration, Instant};

use slotproof_model::NodeId;
use slotproof_model::recipe::outcome::Goal;
use slotproof_model::recipe::sighting::{Sighting, Sightings, leader};

use super::Run;
use super::replace::follow::catch_up;
use crate::admin::client::Peer;
use crate::admin::client::info::refusal;
use crate::admin::manager::{AGREEMENT, Console, within};
use crate::admin::observe::Reading;
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

/// How long the masters may take for their snapshots, and then the replicas.
const SAVE_LIMIT: Duration = Duration::from_secs(3600);
/// How often BGSAVE may fail at a node that is not busy with another file.
const MAX_FAILURES: usize = 3;

impl Run {
    /// Waits for a snapshot of each such node. Returns whether any was asked for.
    ///
    /// # Errors
    /// When the snapshot of a master fails, or the operator stops the wait.
    pub(super) fn save_targets(&mut self, console: &mut dyn Console, after: &Sightings) -> Result<bool> {
        let targets = Vec::from_iter(after.iter().filter(|(id, now)| self.has_got_keys(**id, now)));
        let targets = Vec::from_iter(targets.into_iter().map(|(id, _)| *id));
        let replicas = after.iter().filter(|(_, it)| it.holding.is_linked).filter_map(|(id, it)| {
            Some((*id, Some(it.holding.master.filter(|master| targets.contains(master))?)))
        });
        // A master and its replica may share a machine, so they do not fork at the same time.
        let at_masters = self.save(console, targets.iter().map(|id| (*id, None)).collect())?;
        Ok(self.save(console, replicas.collect())? || at_masters)
    }

    fn has_got_keys(&self, id: NodeId, now: &Sighting) -> bool {
        let is_target = self.intent.goals.iter().any(|it| matches!(it, Goal::Owns(node, _) if *node == id));
        let has_new_slot = self.before.get(&leader(id, &self.before)).is_some_and(|then| {
            now.slots.iter().any(|slot| !then.slots.contains(slot) || then.open.contains(slot))
        });
        now.holding.master.is_none()
            && now.holding.keys > Some(0)
            && (is_target || self.receivers.contains(&id) || has_new_slot && self.intent.nodes.contains(&id))
    }

    /// Lets nodes save at the same time. A replica comes with its master.
    fn save(&mut self, console: &mut dyn Console, nodes: Vec<(NodeId, Option<NodeId>)>) -> Result<bool> {
        let (mut failures, mut refusals) = (Vec::new(), Vec::new());
        let mut fail = |console: &mut dyn Console, (id, master): (NodeId, Option<NodeId>), e: Error| {
            let text = format!(
                "{} has no snapshot with its new keys, so a restart can lose them ({e}). Send it BGSAVE",
                self.addresses[&id]
            );
            match (master, e) {
                // The snapshot of its master has the keys.
                (Some(_), _) => console.warn(format_args!("{text}.")),
                (None, Error::Doubt(_)) => refusals.push(format!("{text}.")),
                (None, _) => failures.push(text),
            }
        };
        let mut open = Vec::new();
        for node in nodes {
            match self.prepare(node) {
                Ok(snapshot) => open.extend(snapshot.map(|it| (node, it))),
                Err(e) => fail(console, node, e),
            }
        }
        let (has_asked, mut told) = (!open.is_empty(), Instant::now());
        within(SAVE_LIMIT, || {
            open.retain_mut(|(node, it)| it.advance().map_err(|e| fail(console, *node, e)) == Ok(false));
            if let Some((_, it)) = open.first().filter(|_| told.elapsed() >= AGREEMENT) {
                console.status(format_args!("{} saves a snapshot.", it.peer.address()));
                told = Instant::now();
            }
            Ok(open.is_empty() || console.stopped())
        })?;
        open.into_iter().for_each(|(node, _)| fail(console, node, failed("the wait for it was ended")));
        self.doubts.append(&mut refusals);
        match failures.is_empty() {
            true => Ok(has_asked),
            false => Err(failed(format!("the change is complete, but {}", failures.join(".\nAlso, ")))),
        }
    }

    /// Returns `None` for a node that does not rely on snapshots. A cache without files must not get
    /// one, because it would load the stale keys at its next start.
    fn prepare(&self, (id, master): (NodeId, Option<NodeId>)) -> Result<Option<Snapshot>> {
        let open = |id| Peer::at(&self.addresses[&id], &self.access);
        let mut peer = open(id)?;
        let relies = Reading::of_info(&mut peer)?.relies_on_snapshots(&mut peer)?;
        if !relies.ok_or_else(|| Error::Doubt("CONFIG GET does not show whether it saves any".into()))? {
            return Ok(None);
        }
        if let Some(master) = master {
            catch_up(&mut open(master)?, &mut peer, AGREEMENT)?;
        }
        Ok(Some(Snapshot { peer, begun_s: None, failures: 0 }))
    }
}

/// A snapshot that begins after the last key has arrived. One that is running already does not count.
struct Snapshot {
    peer: Peer,
    /// The node's clock before and after it has accepted BGSAVE, in seconds.
    begun_s: Option<[u64; 2]>,
    failures: usize,
}

impl Snapshot {
    /// Returns whether the snapshot is on the disk.
    fn advance(&mut self) -> Result<bool> {
        let clock_s = |reading: &Reading| reading.number("server_time_usec").map(|time| time / 1_000_000);
        let now = Reading::of_info(&mut self.peer)?;
        let saved_s = now.number("rdb_last_save_time").unwrap_or(0);
        let why = match self.begun_s {
            Some([_, after]) if saved_s > after => return Ok(true),
            Some(_) if now.is_saving() => return Ok(false),
            // A snapshot that was cancelled leaves the status as it was.
            Some([before, _]) if saved_s >= before && now.says("rdb_last_bgsave_status", "ok") => {
                return Ok(true);
            }
            Some(_) => "BGSAVE has failed, and its log says why".into(),
            None => match self.peer.call(&["BGSAVE"]) {
                Ok(Value::Status(_)) => {
                    let after = clock_s(&Reading::of_info(&mut self.peer)?);
                    self.begun_s = Some([clock_s(&now).unwrap_or(0), after.unwrap_or(u64::MAX)]);
                    return Ok(false);
                }
                Ok(reply) if reply.is_denied() || reply.is_unknown() => {
                    return Err(Error::Doubt(refusal(&reply)));
                }
                Ok(_) if now.is_saving() || now.says("module_fork_in_progress", "1") => return Ok(false),
                Ok(reply) => format!("BGSAVE: {}", refusal(&reply)),
                Err(e) => e.to_string(),
            },
        };
        (self.begun_s, self.failures) = (None, self.failures + 1);
        if self.failures < MAX_FAILURES { Ok(false) } else { Err(failed(why)) }
    }
}
