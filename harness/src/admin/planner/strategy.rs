//! Says which program moves slots, and decides in which way it moves them on a given cluster.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::Serialize;
use slotproof_model::NodeId;
use slotproof_model::recipe::Atomic;

use super::snapshot::{Node, Snapshot};
use crate::admin::Result;
use crate::admin::manager::Move;

/// The way in which slots move.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Strategy {
    /// The way that the program chooses by itself. `slotproof cluster` takes the hand-over if all nodes of
    /// the move have it. Between masters of Redis or Valkey it takes the guarded move, key by key. Between
    /// different products it takes a common atomic migration, unless the plan shows that key by key is safer.
    #[default]
    Auto,
    /// The atomic migration of the server.
    Atomic,
    /// With SETSLOT and MIGRATE.
    KeyByKey,
}

/// The program that sends the commands. The order of the commands depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Tool {
    /// `slotproof cluster`
    #[default]
    Slotproof,
    /// `redis-cli --cluster`
    RedisCli,
    /// `valkey-cli --cluster`
    ValkeyCli,
}

impl FromStr for Strategy {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = [Self::Auto, Self::Atomic, Self::KeyByKey].into_iter().find(|it| it.to_string() == name);
        found.ok_or_else(|| "use auto, atomic or key-by-key".into())
    }
}

impl fmt::Display for Strategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Auto => "auto",
            Self::Atomic => "atomic",
            Self::KeyByKey => "key-by-key",
        })
    }
}

impl FromStr for Tool {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "slotproof" => Ok(Self::Slotproof),
            "redis-cli" => Ok(Self::RedisCli),
            "valkey-cli" => Ok(Self::ValkeyCli),
            _ => Err("use slotproof, redis-cli or valkey-cli".into()),
        }
    }
}

impl Tool {
    /// Returns the words with which its command line begins.
    pub(super) fn command(self) -> &'static str {
        match self {
            Self::Slotproof => "slotproof cluster",
            Self::RedisCli => "redis-cli --cluster",
            Self::ValkeyCli => "valkey-cli --cluster",
        }
    }

    /// Returns the atomic migration that this program can start for these moves, or why there is none.
    pub(super) fn atomic(self, snapshot: &Snapshot, moves: &[Move]) -> Result<Atomic, String> {
        let masters: BTreeSet<NodeId> = moves.iter().flat_map(|it| [it.from, it.to]).collect();
        // `redis-cli` compares the versions of all nodes. A replica must read the stream of its master.
        let counts = |n: &&Node| self == Self::RedisCli || masters.contains(&n.master.unwrap_or(n.id));
        let mut nodes = snapshot.nodes.iter().filter(|n| !n.is_down).filter(counts);
        let runs = |n: &Node| format!("{} runs {}", n.address, n.server.name);
        let lacks = |n: &Node| format!("{}, which has no atomic migration", runs(n));
        let first = nodes.next().ok_or("no slot moves")?;
        let mut atomic = first.server.atomic().ok_or_else(|| lacks(first))?;
        for other in nodes {
            atomic = atomic.with(other.server.atomic().ok_or_else(|| lacks(other))?).ok_or_else(|| {
                format!("{} and {}, whose atomic migrations do not work together", runs(first), runs(other))
            })?;
        }
        // Two Slotproof masters agree on the hand-over, whatever their replicas run.
        let hands_over = |id: &NodeId| snapshot.node(id).is_some_and(|n| n.server.hands_over());
        let pairs: BTreeSet<[NodeId; 2]> = moves.iter().map(|it| [it.from, it.to]).collect();
        for pair in pairs.iter().filter(|pair| pair.iter().all(hands_over)) {
            let mut replicas = pair.iter().flat_map(|master| snapshot.replicas_of(master));
            if let Some(other) = replicas.find(|n| !n.server.hands_over()) {
                return Err(format!("the replica {}, which cannot confirm a hand-over", runs(other)));
            }
        }
        match (self, atomic) {
            (Self::Slotproof, _)
            | (Self::RedisCli, Atomic::Redis)
            | (Self::ValkeyCli, Atomic::Valkey | Atomic::HandOver) => Ok(atomic),
            _ => Err(format!("{}, whose atomic migration {} cannot start", runs(first), self.command())),
        }
    }

    /// Returns the way that the program takes where both are possible, or `None` if a plan decides.
    pub(super) fn usual_way(self) -> Option<Strategy> {
        match self {
            Self::Slotproof => None,
            Self::RedisCli => Some(Strategy::Atomic),
            Self::ValkeyCli => Some(Strategy::KeyByKey),
        }
    }

    /// Whether the program guards a move key by key between these masters.
    pub(super) fn guards<'a>(self, masters: impl IntoIterator<Item = &'a Node>) -> bool {
        self == Self::Slotproof && masters.into_iter().all(|node| !node.server.is_slotproof())
    }

    /// Says which versions of the program take this way. `has_choice` is whether it has both ways here.
    pub(super) fn assumption(self, way: Strategy, has_choice: bool) -> Option<&'static str> {
        Some(match (self, way == Strategy::Atomic, has_choice) {
            (Self::Slotproof, ..) => return None,
            (Self::RedisCli, true, _) => {
                "redis-cli 8.10 or later. Up to 8.8 it moves slots key by key: plan that with --migration key-by-key"
            }
            (Self::RedisCli, false, true) => {
                "redis-cli 7.0 to 8.8. Later versions use the atomic migration here"
            }
            (Self::RedisCli, false, false) => "redis-cli 7.0 or later",
            (Self::ValkeyCli, true, _) => "valkey-cli 9.1 with --cluster-use-atomic-slot-migration",
            (Self::ValkeyCli, false, true) => {
                "valkey-cli 8.1 to 9.1 without --cluster-use-atomic-slot-migration. --migration atomic plans it with this option"
            }
            (Self::ValkeyCli, false, false) => "valkey-cli 8.1 to 9.1",
        })
    }
}
