//! Checks that the keys fit into the memory of the target and of its replicas.

use std::io;

use slotproof_model::NodeId;

use super::answer::{Lack, Reason, Weight};
use super::context::{Check, Transfer, bytes};
use super::keys::{BRIEF, Budget, Keys};
use super::nodes::Node;
use crate::admin::manager::Survey;
use crate::admin::manager::info::Info;
use crate::admin::reshard::{Peer, short};

/// Sizes are estimates, and the tables of the target grow too. So this part is added: a tenth.
const MARGIN: u64 = 10;
/// A batch that takes more memory has a large key, and says nothing about the next batch.
const MAX_BATCH: u64 = 16 << 20;

impl Check<'_> {
    /// Checks the target of these transfers.
    pub(super) fn target_has_room(&mut self, incoming: &[Transfer<'_>]) {
        let Some(first) = incoming.iter().find(|it| it.keys.count > 0) else { return };
        let sum = incoming
            .iter()
            .try_fold(0u64, |sum, it| Some(sum.saturating_add(size(&it.keys, &it.source.info)?)));
        let needed = sum.map(|sum| sum.saturating_add(sum / MARGIN));
        let is_measured = incoming.iter().all(|it| it.keys.bytes().is_some());
        for node in self.nodes.shard(first.target.id) {
            self.has_room(node, needed, is_measured);
        }
    }

    pub(super) fn has_room(&mut self, node: &Node, needed: Option<u64>, is_measured: bool) {
        let name = node.name();
        let (Some(needed), Some(used), Some(maxmemory)) =
            (needed, node.info.counted_memory(), node.info.number("maxmemory"))
        else {
            let question =
                format!("whether the keys fit into maxmemory of {name}, because INFO memory is missing");
            return self.answer.doubt(Lack::Room, node.id, question);
        };
        let policy = node.info.field("maxmemory_policy").unwrap_or("an unknown policy");
        let (limit, what, effect, advice) = if maxmemory > 0 {
            let effect = match (node.is_master(), policy == "noeviction") {
                (true, true) => "refuse the keys and the writes of clients".to_string(),
                (true, false) => format!("evict keys ({})", short(policy)),
                (false, true) => "refuse writes when it replaces its master".to_string(),
                (false, false) => {
                    format!("evict keys ({}), at the latest when it replaces its master", short(policy))
                }
            };
            (maxmemory, "maxmemory", effect, "Raise maxmemory there")
        } else {
            // A node without maxmemory evicts nothing. Some systems do not report their memory.
            let Some(total @ 1..) = node.info.number("total_system_memory") else { return };
            (total, "the memory of its machine", "run out of memory".to_string(), "Add memory there")
        };
        if needed == 0 && used > limit {
            let (used, limit) = (bytes(used), bytes(limit));
            let text = format!("{name} uses {used} of {limit} ({what}). It would {effect}. {advice}");
            self.answer.refuse(Lack::Room, node.id, text);
        } else if used.saturating_add(needed) > limit {
            let (amount, verb, measure) = match is_measured {
                true => ("about", "would", ""),
                false => ("up to", "could", "allow MEMORY USAGE at the sources, "),
            };
            self.answer.refuse(Lack::Room, node.id, format!(
                "the keys need {amount} {}, and {name} has {} free of {} ({what}). It {verb} {effect}. {advice}, {measure}or \
                 move fewer slots",
                bytes(needed),
                bytes(limit.saturating_sub(used)),
                bytes(limit)
            ));
        }
    }
}

/// Whether a node is known to have room for this number of bytes.
pub(super) fn has_free(node: &Info, needed: u64) -> bool {
    let limit = match node.number("maxmemory") {
        Some(0) => node.number("total_system_memory").filter(|total| *total > 0).or(Some(u64::MAX)),
        other => other,
    };
    let needed = needed.saturating_add(needed / MARGIN);
    node.counted_memory().zip(limit).is_some_and(|(used, limit)| used.saturating_add(needed) <= limit)
}

/// Whether a master evicts keys when it is full.
pub(crate) fn may_evict(node: &Info) -> bool {
    node.number("maxmemory").is_some_and(|limit| limit > 0)
        && node.field("maxmemory_policy") != Some("noeviction")
}

/// Whether a node is known to have room for the keys that `holder` has of a slot.
///
/// # Errors
/// When the holder does not answer.
pub(crate) fn slot_fits(node: &Info, holder: &mut Peer, slot: u16) -> io::Result<bool> {
    let own = Info::read(holder)?;
    let is_slotproof = own.field("slotproof_version").is_some();
    let keys = Keys::examine(holder, is_slotproof, &[slot], &mut Budget::new(1, BRIEF))?;
    Ok(size(&keys, &own).is_some_and(|needed| needed == 0 || has_free(node, needed)))
}

/// Returns the bytes of some keys. If their holder does not measure them, they take at most all of its memory.
fn size(keys: &Keys, holder: &Info) -> Option<u64> {
    keys.bytes().or_else(|| holder.number("used_memory"))
}

/// Follows the memory of the nodes with `maxmemory` while keys arrive. The source's estimate can be several
/// times too low for a target with another program or other encodings.
#[derive(Debug, Default)]
pub(crate) struct Filling {
    /// Each node, with the memory that it used last.
    used: Vec<(NodeId, u64)>,
}

impl Filling {
    pub(super) fn of<'a>(nodes: impl Iterator<Item = &'a Node>) -> Self {
        let limited = nodes.filter(|node| !node.says("maxmemory", "0"));
        Self { used: limited.filter_map(|node| Some((node.id, node.info.counted_memory()?))).collect() }
    }

    /// Measures the nodes after a batch of keys. Returns an obstacle if the next batch may not fit. A node that
    /// does not answer is left to the recipe of the move, and to the next check.
    pub(crate) fn measure(&mut self, survey: &mut Survey) -> Option<Reason> {
        let mut full = None;
        self.used.retain_mut(|(node, before)| {
            let Ok(Ok(info)) = survey.peer(node).and_then(|peer| Info::ask(peer, &["INFO", "memory"])) else {
                return false;
            };
            let (Some(used), Some(limit @ 1..)) = (info.counted_memory(), info.number("maxmemory")) else {
                return false;
            };
            let growth = used.saturating_sub(std::mem::replace(before, used));
            // The next batch can have twice as many keys. A node that evicts stays just below its limit.
            let next = growth.min(MAX_BATCH).saturating_mul(3).max(limit / 100);
            if used.saturating_add(next) > limit {
                let (name, used, limit) = (survey.called(node), bytes(used), bytes(limit));
                let text = format!("{name} uses {used} of {limit} (maxmemory), and further keys may not fit. Raise maxmemory there");
                full = Some(Reason { weight: Weight::Obstacle, lack: Lack::Room, node: *node, text });
            }
            true
        });
        full
    }
}
