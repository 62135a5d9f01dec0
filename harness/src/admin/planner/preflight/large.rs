//! Finds keys whose move blocks both masters for long. A master sends no heartbeat while it dumps or
//! restores a key, so its replica may replace it.

use std::time::Duration;

use super::context::{ByWay, Preflight, Transfer, bytes, key_name};
use crate::admin::manager::counted;
use crate::admin::planner::snapshot::Node;

/// The assumed speed of MIGRATE, in bytes of memory for each millisecond.
const BYTES_PER_MS: u64 = 50_000;
/// A key that blocks for at least this time is named.
const NOTICEABLE: Duration = Duration::from_millis(250);
/// The greatest number of keys of one source that are named.
const MAX_NAMED: usize = 3;

impl Preflight<'_> {
    pub(super) fn keys_are_small(&self, transfer: &Transfer<'_>, by_way: &mut ByWay) {
        let notes = &mut by_way.key_by_key;
        let Transfer { source, target, keys, node_timeout } = transfer;
        let (from, to) = (&source.address, &target.address);
        if keys.refused > 0 {
            let question = format!(
                "how large {} at {from} are, because it refuses to measure them (MEMORY USAGE, or TYPE and the \
                 commands for lengths). A large key can cost it its role",
                counted(keys.refused, "key")
            );
            by_way.atomic.unchecked.push(question.clone());
            notes.unchecked.push(question);
        }
        let time = |bytes: u64| Duration::from_millis(bytes / BYTES_PER_MS);
        // The speed is an estimate, so half of the node timeout is too long already.
        let too_long = node_timeout.map(|timeout| timeout / 2);
        let least = too_long.map_or(NOTICEABLE, |too_long| too_long.min(NOTICEABLE));
        let slow = &keys.large[..keys.large.partition_point(|(bytes, _)| time(*bytes) >= least)];
        let Some(longest) = slow.first().map(|(bytes, _)| time(*bytes)) else { return };
        let named = slow
            .iter()
            .take(MAX_NAMED)
            .map(|(size, key)| format!("{} (about {})", key_name(key), bytes(*size)));
        let mut names = named.collect::<Vec<_>>().join(", ");
        if slow.len() > MAX_NAMED {
            names += &format!(" and {} more", slow.len() - MAX_NAMED);
        }
        let found = format!("{from} has {}: {names}", counted(slow.len(), "large key"));
        by_way.atomic.warnings.push(format!(
            "{found}. A job sends the elements of a key in parts, but {from} may answer nothing while it deletes the key"
        ));
        let blocks = format!(
            "{found}. While the largest moves, {from} and {to} answer nothing for about {:.1} s",
            longest.as_secs_f64()
        );
        let Some(too_long) = too_long else {
            notes.warnings.push(blocks);
            let question = format!(
                "whether a large key costs {from} its role, because it does not report cluster-node-timeout"
            );
            return notes.unchecked.push(question);
        };
        let advice = format!(
            "Split or delete the key, or set cluster-node-timeout to {} or more at all nodes while the slots move",
            (longest.as_secs() + 1).saturating_mul(2000)
        );
        let is_replaceable =
            |master: &Node| self.snapshot.replica_of(&master.id).is_some_and(|n| !n.no_failover);
        if longest < too_long {
            notes.warnings.push(blocks);
        } else if is_replaceable(source) || is_replaceable(target) {
            notes
                .obstacles
                .push(format!("{blocks}. A replica may replace its master in this time. {advice}"));
        } else {
            notes.warnings.push(format!("{blocks}. The cluster may be down in this time. {advice}"));
        }
    }
}
