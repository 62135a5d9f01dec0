//! The clusters, and the limits of their runs.

use super::state::Stall;
use super::table::{WALKS, WORLDS};

/// How often each thing has happened in a run, or may happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Hash)]
pub(super) struct Counts {
    pub(super) requests: u8,
    /// Any member may begin one at any time.
    pub(super) ballots: u8,
    pub(super) crashes: u8,
    pub(super) power_failures: u8,
    /// Restarts with the same boot id that have lost the writes without fsync.
    pub(super) cuts: u8,
    /// Dumps for a replica whose stream could continue.
    pub(super) dumps: u8,
    pub(super) stalls: u8,
    pub(super) moves: u8,
    /// Of hand-overs.
    pub(super) timeouts: u8,
    pub(super) heartbeats: u8,
    /// At a first view.
    pub(super) attempts: u8,
    /// By the ordinary rules.
    pub(super) elections: u8,
    /// By CLUSTER FAILOVER.
    pub(super) failovers: u8,
}

/// The kinds of steps that happen by themselves.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Marks,
    Names,
    Files,
    Links,
    Streams,
    Acks,
    Calls,
    Jobs,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Order {
    /// These steps come in any order.
    Any,
    /// They come in one order, which only stalls change. All else can happen between any two of them.
    Fixed,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Start {
    /// Each replica is a member.
    Ready,
    /// Also, no node has saved its boot id.
    Clean,
    /// Each replica is a member, and all nodes have just turned their files off.
    Fileless,
    /// The first master has dropped its replicas.
    Alone,
    /// All nodes have the setting, and none has a view.
    Ordinary,
}

/// The nodes that sync each write.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Syncs {
    None,
    Masters,
    All,
}

/// A small linearizable cluster with one key, and what may happen to it.
#[derive(Clone, Copy, Debug)]
pub struct ViewWorld {
    pub(super) name: &'static str,
    /// A letter for each node. `A`, `B` and `C` are masters, `a`, `b` and `c` their replicas, and `W` has no slot.
    /// The key is at `A`, and can move to `B`.
    pub(super) nodes: &'static str,
    pub(super) start: Start,
    pub(super) limits: Counts,
    pub(super) stalls: &'static [Stall],
    /// The kinds of steps that take no time.
    pub(super) instant: &'static [Kind],
    pub(super) order: Order,
    pub(super) syncs: Syncs,
    pub(super) has_bus: bool,
    /// Whether the cluster must recover from each state.
    pub(super) rests: bool,
    /// Whether each step is compared with the specification.
    pub(super) is_compared: bool,
}

impl ViewWorld {
    pub(super) const SLOTS: u16 = 4;

    /// Returns the worlds that can be explored to the end.
    pub fn all() -> &'static [Self] {
        WORLDS
    }

    /// Returns the larger worlds, for random runs.
    pub fn for_walks() -> &'static [Self] {
        WALKS
    }

    /// Returns the world of this name.
    pub fn named(name: &str) -> Option<Self> {
        WORLDS.iter().chain(WALKS).find(|world| world.name == name).copied()
    }

    /// Its name.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Whether each of its steps is compared with the specification.
    pub fn is_compared(&self) -> bool {
        self.is_compared
    }

    /// Describes its nodes and its limits.
    pub fn about(&self) -> String {
        let Counts {
            requests,
            ballots,
            crashes,
            power_failures,
            cuts,
            dumps,
            stalls,
            moves,
            timeouts,
            heartbeats,
            attempts,
            elections,
            failovers,
        } = self.limits;
        let stall = match self.stalls {
            [Stall::Process] => "permanent failure",
            [Stall::Network] => "partition",
            _ => "stall",
        };
        let counts = [
            (self.nodes.len() as u8, "node"),
            (requests, "request"),
            (ballots, "ballot"),
            (crashes, "restart"),
            (power_failures, "power failure"),
            (cuts, "cut file"),
            (dumps, "further dump"),
            (stalls, stall),
            (moves, "hand-over"),
            (timeouts, "timeout"),
            (heartbeats, "heartbeat"),
            (attempts, "first view"),
            (elections, "ordinary election"),
            (failovers, "manual failover"),
        ];
        let count = |(count, word): (u8, &str)| format!("{count} {word}{}", if count > 1 { "s" } else { "" });
        let mut parts = Vec::from_iter(counts.into_iter().filter(|it| it.0 > 0).map(count));
        let kinds = Vec::from_iter(self.instant.iter().map(|kind| format!("{kind:?}").to_lowercase()));
        parts.extend((!kinds.is_empty()).then(|| format!("no time for {}", kinds.join("/"))));
        parts.extend((self.order == Order::Fixed).then(|| "one order of messages".into()));
        parts.join(", ")
    }

    fn letter(&self, n: usize) -> u8 {
        self.nodes.as_bytes()[n]
    }

    pub(super) fn master_of(&self, n: usize) -> usize {
        let is_master = |it: &usize| self.letter(*it) == self.letter(n).to_ascii_uppercase();
        (0..=n).rfind(is_master).unwrap_or(n)
    }

    pub(super) fn are_mates(&self, a: usize, b: usize) -> bool {
        self.master_of(a) == self.master_of(b)
    }

    /// Whether the key can come to a node.
    pub(super) fn has_data(&self, n: usize) -> bool {
        self.are_mates(0, n) || self.limits.moves > 0 && self.letter(self.master_of(n)) == b'B'
    }

    /// Each master has one slot, and the first has the rest.
    pub(super) fn first_slots(&self, n: usize) -> impl Iterator<Item = u16> {
        let owner = |slot: &u16| self.nodes.bytes().position(|it| it == b'A' + *slot as u8).unwrap_or(0);
        (0..Self::SLOTS).filter(move |slot| owner(slot) == n)
    }

    pub(super) fn name_of(&self, n: usize) -> String {
        let same = (0..n).filter(|it| self.letter(*it) == self.letter(n)).count();
        let role = if self.letter(n).is_ascii_lowercase() { "R" } else { "" };
        let number = if same > 0 { (same + 1).to_string() } else { String::new() };
        format!("{role}{}{number}", char::from(self.letter(n).to_ascii_uppercase()))
    }
}
