//! Checks that the keys fit into the memory of the target and of its replicas.

use super::context::{Preflight, Transfer, bytes};
use crate::admin::planner::snapshot::Node;
use crate::admin::reshard::short;

/// Sizes are estimates, and the tables of the target grow too. So this part is added: a tenth.
const MARGIN: u64 = 10;

impl Preflight<'_> {
    /// Checks the target of these transfers.
    pub(super) fn target_has_room(&mut self, incoming: &[Transfer<'_>]) {
        let Some(first) = incoming.iter().find(|it| it.keys.count > 0) else { return };
        // The keys of a source that does not measure them take at most all of its memory.
        let size = |it: &Transfer<'_>| it.keys.bytes().or_else(|| self.number(it.source, "used_memory"));
        let sum = incoming.iter().try_fold(0u64, |sum, it| Some(sum.saturating_add(size(it)?)));
        let needed = sum.map(|sum| sum.saturating_add(sum / MARGIN));
        let is_measured = incoming.iter().all(|it| it.keys.bytes().is_some());
        for node in [first.target].into_iter().chain(self.snapshot.replicas_of(&first.target.id)) {
            self.has_room(node, needed, is_measured);
        }
    }

    pub(super) fn has_room(&mut self, node: &Node, needed: Option<u64>, is_measured: bool) {
        let name =
            if node.is_master() { node.address.clone() } else { format!("the replica {}", node.address) };
        let (Some(needed), Some(used), Some(maxmemory)) =
            (needed, self.number(node, "used_memory"), self.number(node, "maxmemory"))
        else {
            let question =
                format!("whether the keys fit into maxmemory of {name}, because INFO memory is missing");
            return self.notes.unchecked.push(question);
        };
        let policy = self.facts.field(&node.id, "maxmemory_policy").unwrap_or("an unknown policy");
        let (limit, used, what, effect, advice) = if maxmemory > 0 {
            let effect = match (node.is_master(), policy == "noeviction") {
                (true, true) => "refuse the keys and the writes of clients".to_string(),
                (true, false) => format!("evict keys ({})", short(policy)),
                (false, true) => "refuse writes when it replaces its master".to_string(),
                (false, false) => {
                    format!("evict keys ({}), at the latest when it replaces its master", short(policy))
                }
            };
            let counted = used.saturating_sub(self.number(node, "mem_not_counted_for_evict").unwrap_or(0));
            (maxmemory, counted, "maxmemory", effect, "Raise maxmemory there")
        } else {
            // A node without maxmemory evicts nothing. Some systems do not report their memory.
            let Some(total @ 1..) = self.number(node, "total_system_memory") else { return };
            (total, used, "the memory of its machine", "run out of memory".to_string(), "Add memory there")
        };
        if used.saturating_add(needed) > limit {
            let (amount, verb, measure) = match is_measured {
                true => ("about", "would", ""),
                false => ("up to", "could", "allow MEMORY USAGE at the sources, "),
            };
            self.notes.obstacles.push(format!(
                "the keys need {amount} {}, and {name} has {} free of {} ({what}). It {verb} {effect}. {advice}, {measure}or \
                 move fewer slots",
                bytes(needed),
                bytes(limit.saturating_sub(used)),
                bytes(limit)
            ));
        }
    }
}
