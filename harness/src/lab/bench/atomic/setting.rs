//! The clusters and the data with which a job is measured.

use std::collections::BTreeMap;
use std::io;

use serde::Serialize;

use super::{Plan, replicas};
use crate::admin::resp::Value;
use crate::lab::bench::moves::{fill, tags};
use crate::lab::cluster::{Cluster, Node, Program};
use crate::lab::random::Random;

/// A slot of the target, which is the second of three masters.
const TARGET_SLOT: u16 = 6000;
/// A small move takes one of this number of keys.
const SMALL_SHARE: u64 = 100;

/// A cluster and its data. All but the first have a replica on both sides, and steady writes to what moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Setting {
    /// There are no replicas and no files.
    Plain,
    /// All nodes have append-only files.
    AppendOnly,
    /// All nodes have the default snapshots.
    Snapshots,
    /// With snapshots, a hundredth of the keys moves in one slot. Both shards keep the whole number.
    SmallMove,
    /// With snapshots, one sorted set moves. Its members count as the keys.
    LargeKey,
}

impl Setting {
    pub(super) const ALL: [Self; 5] =
        [Self::Plain, Self::AppendOnly, Self::Snapshots, Self::SmallMove, Self::LargeKey];

    /// Describes the setting in the heading of a table.
    pub fn title(self) -> &'static str {
        match self {
            Self::Plain => "Without replicas and files",
            Self::AppendOnly => "With a replica and append-only files on both sides",
            Self::Snapshots => "With a replica and the default snapshots on both sides",
            Self::SmallMove => "A hundredth of the keys moves, with replicas and snapshots",
            Self::LargeKey => {
                "One sorted set moves, whose members count as keys, with replicas and snapshots"
            }
        }
    }

    pub(super) fn start(self, program: &Program) -> io::Result<Cluster> {
        match self {
            Self::Plain => Cluster::start(3, program, &[], false).and_then(|it| it.form(3).map(|()| it)),
            Self::AppendOnly => replicas::start(program, ["--appendonly", "yes"]),
            _ => replicas::start(program, ["--save", "3600 1 300 100 60 10000"]),
        }
    }
}

/// The keys of one measurement.
pub(super) struct Data {
    setting: Setting,
    tags: BTreeMap<u16, String>,
    /// The number of slots that move. They are the first ones.
    pub(super) slots: u16,
    /// The number of keys or members that move.
    pub(super) moving: u64,
    /// The number of keys that stay in each shard.
    pub(super) staying: u64,
}

impl Data {
    pub(super) fn new(setting: Setting, plan: &Plan) -> Self {
        let (slots, moving, staying) = match setting {
            Setting::SmallMove => (1, plan.keys.div_ceil(SMALL_SHARE), plan.keys),
            Setting::LargeKey => (1, plan.keys, 0),
            _ => (plan.slots, plan.keys, 0),
        };
        Self { setting, tags: tags(TARGET_SLOT + 1), slots, moving, staying }
    }

    pub(super) fn write_staying(&self, source: &Node, target: &Node) -> io::Result<()> {
        fill(&mut source.connect()?, &self.tags[&self.slots], self.staying)?;
        fill(&mut target.connect()?, &self.tags[&TARGET_SLOT], self.staying)
    }

    pub(super) fn write_moving(&self, source: &Node) -> io::Result<()> {
        const AT_ONCE: u64 = 1000;
        let (mut connection, slots) = (source.connect()?, u64::from(self.slots));
        if self.setting != Setting::LargeKey {
            let keys = |slot| self.moving / slots + u64::from(u64::from(slot) < self.moving % slots);
            return (0..self.slots).try_for_each(|slot| fill(&mut connection, &self.tags[&slot], keys(slot)));
        }
        for first in (0..self.moving).step_by(AT_ONCE as usize) {
            let members = (first..self.moving.min(first + AT_ONCE))
                .flat_map(|n| [(n * 7919 % self.moving).to_string(), format!("player:{n}")]);
            connection
                .ask(&Vec::from_iter(["ZADD".into(), self.key(0, "board")].into_iter().chain(members)))?;
        }
        Ok(())
    }

    /// Returns the keys of the clients that measure waits: one that stays at the source, one that moves, and
    /// one at the target.
    pub(super) fn probes(&self) -> [String; 3] {
        [self.slots, 0, TARGET_SLOT].map(|slot| self.key(slot, "probe"))
    }

    /// Draws a write to what moves. Its reply is null if the key or the member is missing.
    pub(super) fn write(&self, random: &mut Random) -> Vec<String> {
        let (n, slots) = (random.below(self.moving), u64::from(self.slots));
        let request = match self.setting {
            Setting::LargeKey => format!("ZADD {} XX INCR 1 player:{n}", self.key(0, "board")),
            _ => format!("SET {} {:w<64} XX", self.key((n % slots) as u16, n / slots), ""),
        };
        request.split(' ').map(String::from).collect()
    }

    /// Fails unless the target has all that has moved.
    pub(super) fn check_arrival(&self, target: &Node) -> io::Result<()> {
        let (request, wanted) = match self.setting {
            Setting::LargeKey => (format!("ZCARD {}", self.key(0, "board")), self.moving),
            _ => ("DBSIZE".into(), self.moving + self.staying + 2),
        };
        match target.ask(&request)? {
            Value::Int(found) if found.unsigned_abs() == wanted => Ok(()),
            found => {
                Err(io::Error::other(format!("{request} at the target gives {found:?}, and not {wanted}")))
            }
        }
    }

    fn key(&self, slot: u16, name: impl std::fmt::Display) -> String {
        format!("{{{}}}:{name}", self.tags[&slot])
    }
}
