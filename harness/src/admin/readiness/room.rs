//! Checks that the keys fit into the memory of the target and of its replicas.
//!
//! **A sample never lets a slot open.** Either the whole memory of the source fits, or each key of
//! the slot is measured first.

use slotproof_model::NodeId;

use super::context::{Check, Transfer};
use super::keys::{AGAIN, ALL, BRIEF, Budget, Effort, Keys};
use super::nodes::Node;
use crate::admin::Result;
use crate::admin::client::{Peer, short};
use crate::admin::findings::{Finding, Kind};
use crate::admin::manager::{Move, Survey, bytes, counted};
use crate::admin::observe::{Memory, Reading};

/// The tables of the target grow too. So this part is added: a tenth.
const MARGIN: u64 = 10;
/// A batch that takes more memory has a large key, and says nothing about the next batch.
const MAX_BATCH: u64 = 16 << 20;
/// How many times as much memory a key can take in another encoding: 2 bytes for a member of a set, or about 60.
const MAX_GROWTH: u64 = 32;
/// The directives that limit the compact encodings.
const ENCODINGS: [&str; 8] = [
    "hash-max-listpack-entries",
    "hash-max-listpack-value",
    "set-max-intset-entries",
    "set-max-listpack-entries",
    "set-max-listpack-value",
    "zset-max-listpack-entries",
    "zset-max-listpack-value",
    "list-max-listpack-size",
];

impl Check<'_> {
    /// Checks that the estimate holds at a target of Valkey or Redis that can evict. A job has no batches between
    /// which the tool could stop.
    pub(super) fn keys_keep_their_size(&mut self, incoming: &[Transfer<'_>]) -> Result<()> {
        let sizes = incoming.iter().map(|it| size(&it.keys, &it.source.reading).unwrap_or(u64::MAX));
        let most = sizes.fold(0, u64::saturating_add).saturating_mul(MAX_GROWTH);
        for Transfer { source, target, .. } in incoming.iter().filter(|it| it.keys.count > 0) {
            if target.is_slotproof()
                || target.reading.evicts() != Some(true)
                || has_free(&target.reading, most)
            {
                break;
            }
            for name in ENCODINGS {
                let at_source = self.survey.peer(&source.id)?.directive(name)?;
                let at_target = self.survey.peer(&target.id)?.directive(name)?;
                // A higher limit keeps each compact key compact.
                let limits = [&at_source, &at_target].map(|limit| limit.as_ref()?.parse::<u64>().ok());
                if at_source != at_target && !matches!(limits, [Some(old), Some(new)] if old < new) {
                    let (from, to) = (&source.address, &target.address);
                    let question = format!(
                        "whether {to} evicts keys during a job, because its {name} differs from that of {from} \
                         (set the same value, or use --migration key-by-key)"
                    );
                    self.answer.doubt(Kind::Growth, target.id, question);
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns the bytes of keys for which each node of a shard is known to have room.
    pub(super) fn room_of(&self, target: &Node) -> u64 {
        let free = |node: &Node| node.reading.memory().map_or(0, |it| it.limit.saturating_sub(it.used));
        self.nodes.shard(target.id).map(free).min().unwrap_or(0) / (MARGIN + 1) * MARGIN
    }

    /// Whether the target's shard has room for all that these sources hold.
    pub(super) fn takes_all<'a>(&self, sources: impl IntoIterator<Item = &'a Node>, target: &Node) -> bool {
        let held = sources.into_iter().map(|it| it.reading.number("used_memory").unwrap_or(u64::MAX));
        held.fold(0, u64::saturating_add) <= self.room_of(target)
    }

    /// Whether the nodes measure the keys of a job themselves. The target of a hand-over undoes it at
    /// `maxmemory`, which protects no replica with a lower limit.
    pub(super) fn undoes_overflow(&self, source: &Node, target: &Node) -> bool {
        let limit = |node: &Node| node.reading.memory().filter(|it| it.has_maxmemory).map(|it| it.limit);
        let hands_over = |node: &Node| node.reading.has_open_handover().is_some();
        hands_over(source)
            && limit(target).is_some()
            && self.nodes.shard(target.id).all(|node| hands_over(node) && limit(node) >= limit(target))
    }

    /// Checks the target of these transfers.
    pub(super) fn target_has_room(&mut self, incoming: &[Transfer<'_>]) {
        let Some(first) = incoming.iter().find(|it| it.keys.count > 0) else { return };
        let sum = incoming
            .iter()
            .try_fold(0u64, |sum, it| Some(sum.saturating_add(size(&it.keys, &it.source.reading)?)));
        let needed = sum.map(with_margin);
        let is_measured = incoming.iter().all(|it| it.keys.bytes().is_some());
        for node in self.nodes.shard(first.target.id) {
            self.has_room(node, needed, is_measured);
        }
    }

    pub(super) fn has_room(&mut self, node: &Node, needed: Option<u64>, is_measured: bool) {
        let name = node.name();
        let (Some(needed), Some(Memory { used, limit, has_maxmemory })) = (needed, node.reading.memory())
        else {
            let question =
                format!("whether the keys fit into maxmemory of {name}, because INFO memory is missing");
            return self.answer.doubt(Kind::Room, node.id, question);
        };
        let policy = node.reading.field("maxmemory_policy").unwrap_or("an unknown policy");
        let (what, effect, advice) = if has_maxmemory {
            let effect = match (node.is_master(), policy == "noeviction") {
                (true, true) => "refuse the keys and the writes of clients".to_string(),
                (true, false) => format!("evict keys ({})", short(policy)),
                (false, true) => "refuse writes when it replaces its master".to_string(),
                (false, false) => {
                    format!("evict keys ({}), at the latest when it replaces its master", short(policy))
                }
            };
            ("maxmemory", effect, "Raise maxmemory there")
        } else {
            ("the memory of its machine", "run out of memory".to_string(), "Add memory there")
        };
        let kind = if node.reading.evicts() == Some(true) { Kind::Eviction } else { Kind::Room };
        let accept = if kind == Kind::Eviction && self.owner_stays {
            "accept that with --accept-evictions, "
        } else {
            ""
        };
        if needed == 0 && used > limit {
            let (used, limit) = (bytes(used), bytes(limit));
            let text = format!("{name} uses {used} of {limit} ({what}). It would {effect}. {advice}");
            self.answer.refuse(kind, node.id, text);
        } else if used.saturating_add(needed) > limit {
            let (amount, verb, measure) = match is_measured {
                true => ("about", "would", ""),
                false => ("up to", "could", "allow MEMORY USAGE at the sources, "),
            };
            self.answer.refuse(kind, node.id, format!(
                "the keys need {amount} {}, and {name} has {} free of {} ({what}). It {verb} {effect}. {advice}, {accept}{measure}or \
                 move fewer slots",
                bytes(needed),
                bytes(limit.saturating_sub(used)),
                bytes(limit)
            ));
        }
    }
}

fn with_margin(estimate: u64) -> u64 {
    estimate.saturating_add(estimate / MARGIN)
}

/// Whether a node is known to have room for this number of bytes.
pub(super) fn has_free(node: &Reading, needed: u64) -> bool {
    node.memory().is_some_and(|memory| memory.fits(with_margin(needed)))
}

/// A master that evicts keys when it is full, and is to get the keys of some slots in a repair.
pub(crate) struct Receiver<'a> {
    reading: Reading,
    slots: &'a [u16],
    /// The keys of these slots that it has already. They show what a key takes with its encodings.
    arrived: Keys,
}

impl<'a> Receiver<'a> {
    /// Returns `None` for a master that does not evict. It refuses the keys instead.
    ///
    /// # Errors
    /// When the master does not answer.
    pub(crate) fn read(master: &mut Peer, slots: &'a [u16]) -> Result<Option<Self>> {
        let reading = Reading::of_info(master)?;
        let arrived =
            (reading.evicts() == Some(true)).then(|| measured(master, &reading, slots, BRIEF)).transpose()?;
        Ok(arrived.map(|arrived| Self { reading, slots, arrived }))
    }

    /// Whether it would evict keys to make room for those that `holder` has of the slots.
    ///
    /// # Errors
    /// When the holder does not answer.
    pub(crate) fn evicts_for(&self, holder: &mut Peer) -> Result<bool> {
        let held = Reading::of_info(holder)?.number("used_memory");
        let effort = if held.is_some_and(|all| has_free(&self.reading, all)) { BRIEF } else { ALL };
        let needed = still_needed(holder, self.slots, &self.arrived, effort)?;
        Ok(needed > 0 && !has_free(&self.reading, needed))
    }
}

/// Returns the bytes that the keys of a holder will take beside those that have `arrived`.
fn still_needed(holder: &mut Peer, slots: &[u16], arrived: &Keys, effort: Effort) -> Result<u64> {
    let own = Reading::of_info(holder)?;
    let keys = measured(holder, &own, slots, effort)?;
    let at_target = arrived.average().unwrap_or(0).saturating_mul(keys.count as u64);
    Ok(if keys.count == 0 { 0 } else { size(&keys, &own).unwrap_or(u64::MAX).max(at_target) })
}

fn measured(node: &mut Peer, reading: &Reading, slots: &[u16], effort: Effort) -> Result<Keys> {
    Keys::examine(node, reading.is_slotproof(), slots, &mut Budget::new(1, effort))
}

/// Returns the bytes of some keys. If their holder does not measure them, they take at most all of its memory.
fn size(keys: &Keys, holder: &Reading) -> Option<u64> {
    let all = holder.number("used_memory");
    let most = all.filter(|_| keys.is_sample()).unwrap_or(u64::MAX);
    keys.bytes().map(|bytes| bytes.min(most)).or(all)
}

/// Follows the memory of the nodes with `maxmemory` while keys arrive. The source's estimate can be several
/// times too low for a target with another program or other encodings.
#[derive(Debug, Default)]
pub(crate) struct Filling {
    levels: Vec<Level>,
    /// The master, with the number of keys that it had evicted.
    evicted: Option<(NodeId, u64)>,
    /// The source, the target, and the slots that were left for them at the first reading.
    rest: Option<([NodeId; 2], Vec<u16>)>,
}

/// The memory of one node, in bytes.
#[derive(Debug)]
struct Level {
    node: NodeId,
    used: u64,
    /// What it will use when all keys have arrived, or 0 before an estimate.
    expected: u64,
    /// The most that it has grown by one batch.
    growth: u64,
    evicts: bool,
}

impl Filling {
    pub(super) fn of<'a>(
        pair: [NodeId; 2],
        slots: &[u16],
        nodes: impl IntoIterator<Item = (NodeId, &'a Reading)>,
    ) -> Self {
        let mut filling = Self { rest: Some((pair, slots.to_vec())), ..Self::default() };
        for (node, reading) in nodes {
            let Some(Memory { used, has_maxmemory: true, .. }) = reading.memory() else { continue };
            filling.levels.push(Level {
                node,
                used,
                expected: 0,
                growth: 0,
                evicts: reading.evicts() == Some(true),
            });
            if node == pair[1] {
                filling.evicted = reading.evicted_keys().map(|keys| (node, keys));
            }
        }
        filling
    }

    /// Stops following the nodes that evict keys when they are full.
    pub(crate) fn allow_evictions(&mut self) {
        let target = self.evicted.map(|(node, _)| node);
        if self.levels.iter().any(|level| level.evicts && Some(level.node) == target) {
            self.evicted = None;
        }
        self.levels.retain(|level| !level.evicts);
    }

    /// Follows only the target of a move that a repair finishes.
    pub(crate) fn of_receiver(it: &Move, target: &Receiver<'_>) -> Self {
        Self::of([it.from, it.to], &[it.slot], [(it.to, &target.reading)])
    }

    /// Measures the master after a job, which has no batches. Returns a sentence if the keys did not fit.
    pub(crate) fn overflow(&self, survey: &mut Survey) -> Option<String> {
        let (node, before) = self.evicted?;
        let reading = survey.peer(&node).and_then(Reading::of_info).ok()?;
        let evicted = reading.evicted_keys()?.saturating_sub(before);
        (evicted > 0 || !has_free(&reading, 0)).then(|| {
            let (name, keys) = (survey.called(&node), counted(evicted as usize, "key"));
            format!("{name} has reached maxmemory, and has evicted {keys} since the job began. Raise maxmemory there")
        })
    }

    /// Measures the nodes after a batch of keys. Returns an obstacle if further keys may not fit. A node that
    /// does not answer is left to the recipe of the move, and to the next check.
    pub(crate) fn measure(&mut self, survey: &mut Survey) -> Option<Finding> {
        let mut full = None;
        let mut levels = std::mem::take(&mut self.levels);
        levels.retain_mut(|level| {
            let now = survey.peer(&level.node).and_then(Reading::of_info);
            let Ok(now) = now else { return false };
            let Some(Memory { used, limit, has_maxmemory: true }) = now.memory() else { return false };
            // The eviction of a large value leaves the node far below its limit.
            let has_evicted = self.evicted.is_some_and(|(node, keys)| node == level.node && now.evicted_keys() > Some(keys));
            let growth = used.saturating_sub(std::mem::replace(&mut level.used, used));
            // The last batch of a slot can be much smaller than the next one.
            level.growth = level.growth.max(growth);
            // The next batch can have twice as many keys. A node that evicts stays just below its limit.
            let next = level.growth.min(MAX_BATCH).saturating_mul(3).max(limit / 100);
            if has_evicted || used.saturating_add(next) > limit && self.rest_fits(survey, level, limit) != Some(true) {
                let (name, used, limit) = (survey.called(&level.node), bytes(used), bytes(limit));
                let evicted = if has_evicted { ", has evicted keys" } else { "" };
                let text = format!("{name} uses {used} of {limit} (maxmemory){evicted}, and further keys may not fit. Raise maxmemory there");
                full = Some(Finding::new(Kind::Room, &[level.node], text));
            }
            true
        });
        self.levels = levels;
        full
    }

    /// Judges a nearly full node as the plan did, by the keys that are left. A stricter test would
    /// stop a move that the plan has let begin, and leave its slots open.
    fn rest_fits(&self, survey: &mut Survey, level: &mut Level, limit: u64) -> Option<bool> {
        let ([from, to], slots) = self.rest.as_ref()?;
        let target = survey.peer(to).ok()?;
        let reading = Reading::of_info(target).ok()?;
        // Memory that is free because keys were evicted is no room.
        if self.evicted.is_some_and(|(_, before)| reading.evicted_keys() != Some(before)) {
            return Some(false);
        }
        // An outdated estimate would cost keys at a node that evicts. Any other one just refuses.
        if level.used > level.expected || reading.evicts() == Some(true) {
            let arrived = measured(target, &reading, slots, AGAIN).ok()?;
            let needed = still_needed(survey.peer(from).ok()?, slots, &arrived, AGAIN).ok()?;
            level.expected = level.used.saturating_add(with_margin(needed));
        }
        Some(level.expected <= limit)
    }
}
