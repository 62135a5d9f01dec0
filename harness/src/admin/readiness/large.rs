//! Finds keys whose move blocks both masters for long. A master sends no heartbeat while it dumps or
//! restores a key, so its replica may replace it.

use std::time::Duration;

use super::context::{Check, Transfer, key_name};
use super::nodes::Node;
use crate::admin::findings::Kind;
use crate::admin::manager::{bytes, counted};

/// The assumed speed of MIGRATE, in bytes of memory for each millisecond.
const BYTES_PER_MS: u64 = 50_000;
/// A key that blocks for at least this time is named.
const NOTICEABLE: Duration = Duration::from_millis(250);
/// The greatest number of keys of one source that are named.
const MAX_NAMED: usize = 3;

impl Transfer<'_> {
    /// Whether the sample leaves so much of the source's memory unexplained that a key in it could
    /// block the source for a quarter of the node timeout.
    pub(super) fn may_hide_large_key(&self) -> bool {
        let (reading, average) = (&self.source.reading, self.keys.average().unwrap_or(0));
        let explained = average.saturating_mul(reading.keys().unwrap_or(0) as u64);
        let rest = reading.number("used_memory").unwrap_or(u64::MAX).saturating_sub(explained);
        Duration::from_millis(rest / BYTES_PER_MS) >= self.node_timeout.map_or(NOTICEABLE, |it| it / 4)
    }
}

impl Check<'_> {
    pub(super) fn keys_are_small(&mut self, transfer: &Transfer<'_>) {
        let Transfer { source, target, keys, node_timeout } = transfer;
        let (from, to) = (&source.address, &target.address);
        if keys.refused > 0 {
            let question = format!(
                "how large {} at {from} are, because it refuses to measure them (MEMORY USAGE, or TYPE and \
                 the commands for lengths). A large key can block it until a replica replaces it",
                counted(keys.refused, "key")
            );
            self.answer.doubt(Kind::Room, source.id, question);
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
        self.answer.warn(Kind::SlowDeletion, source.id, format!(
            "{found}. A job sends the elements of a key in parts, but {from} may answer nothing while it deletes the key"
        ));
        let blocks = format!(
            "{found}. While the largest moves, {from} and {to} answer nothing for about {:.1} s",
            longest.as_secs_f64()
        );
        let Some(too_long) = too_long else {
            self.answer.warn(Kind::LargeKey, source.id, blocks);
            let question = format!(
                "whether a large key costs {from} its role, because it does not report cluster-node-timeout"
            );
            return self.answer.doubt(Kind::LargeKey, source.id, question);
        };
        let advice = format!(
            "Split or delete the key, or set cluster-node-timeout to {} or more at all nodes while the slots move",
            (longest.as_secs() + 1).saturating_mul(2000)
        );
        let is_replaceable = |master: &Node| self.nodes.replicas_of(master.id).any(|n| !n.no_failover);
        if longest < too_long {
            self.answer.warn(Kind::LargeKey, source.id, blocks);
        } else if is_replaceable(source) || is_replaceable(target) {
            self.answer.refuse(
                Kind::LargeKey,
                source.id,
                format!("{blocks}. A replica may replace its master in this time. {advice}"),
            );
        } else {
            self.answer.warn(
                Kind::LargeKey,
                source.id,
                format!("{blocks}. The cluster may be down in this time. {advice}"),
            );
        }
    }
}
