//! Counts the keys of a node that shows no data, because it may lack writes of its linearizable shard.
//! Such a node still tells in INFO what its memory has.

use std::collections::BTreeMap;

use super::Reading;
use crate::admin::Result;
use crate::admin::client::Peer;
use crate::admin::resp::Value;

/// Whether a reply to DBSIZE or COUNTKEYSINSLOT has the error code of such a node.
fn is_withheld(reply: &Value) -> bool {
    let Value::Error(text) = reply else { return false };
    matches!(text.split(' ').next(), Some("MASTERDOWN" | "CLUSTERDOWN" | "TRYAGAIN"))
}

impl Peer {
    /// Returns the reply to DBSIZE, or the number of keys that INFO tells in its place.
    pub(crate) fn size_reply(&mut self) -> Result<Value> {
        let reply = self.call(&["DBSIZE"])?;
        let told = if is_withheld(&reply) { self.told_counts()? } else { None };
        let sum = |counts: BTreeMap<u16, usize>| counts.into_values().fold(0, usize::saturating_add);
        Ok(told.map_or(reply, |counts| Value::Int(i64::try_from(sum(counts)).unwrap_or(i64::MAX))))
    }

    /// Like [`Self::size_reply`], but a refusal is an error.
    pub(crate) fn size(&mut self) -> Result<usize> {
        match self.size_reply()? {
            Value::Int(keys @ 0..) => Ok(usize::try_from(keys).unwrap_or(usize::MAX)),
            other => Err(self.unexpected(&["DBSIZE"], &other)),
        }
    }

    /// Returns the numbers of keys in some slots, after the node has refused to count them with `reply`.
    pub(super) fn withheld_counts(
        &mut self,
        slots: &[u16],
        words: &[String],
        reply: &Value,
    ) -> Result<BTreeMap<u16, usize>> {
        let told = if is_withheld(reply) { self.told_counts()? } else { None };
        let counts = told.ok_or_else(|| self.unexpected(words, reply))?;
        Ok(slots.iter().filter_map(|slot| Some((*slot, *counts.get(slot)?))).collect())
    }

    /// Returns the slots with keys and their numbers of keys, or `None` if INFO does not tell them.
    fn told_counts(&mut self) -> Result<Option<BTreeMap<u16, usize>>> {
        let reading = Reading::take_sections(self, &["slotkeys"])?;
        let parse = |pair: &str| {
            let (slot, keys) = pair.split_once('=')?;
            Some((slot.parse().ok()?, keys.parse().ok()?))
        };
        Ok(reading.field("slot_keys").and_then(|list| list.split_terminator(',').map(parse).collect()))
    }
}
