//! Fault budgets limit how often each kind of fault may happen, and where.

use core::fmt;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::{Scenario, ScenarioError};

/// Fault budgets. Each says how often one kind of fault may happen. A budget is a number, or a
/// table that also says where the fault may happen (see `times`), or a list of such tables.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Faults {
    /// Crashes of a node's process. The node restarts with what it had written to disk.
    pub crashes: Budgets,
    /// Power failures of a node. The node restarts with what it had made durable with fsync.
    pub power_failures: Budgets,
    /// Crashes after which the node stays away until the cluster has come to rest without it: all nodes
    /// have noticed its end, all elections and their timers are over, and no operator has anything to
    /// do. Then it restarts with what it had written to disk. `crashes` include these runs, and make a much larger
    /// world. Only with the option `known_failures`.
    pub absences: Budgets,
    /// Crashes after which the node never starts again.
    pub deaths: Budgets,
    /// Pauses of a node. The node always resumes.
    pub pauses: Budgets,
    /// Cuts of everything that a node sends. Each cut is healed in the end.
    pub cuts_out: Budgets,
    /// Cuts of everything that is sent to a node. Each cut is healed in the end.
    pub cuts_in: Budgets,
    /// Cuts of what one node sends to another. Each cut is healed in the end.
    pub link_cuts: Budgets,
    /// Lost connections. The link `A -> B` is the connection that A opened to B.
    pub resets: Budgets,
    /// Healthy peers that are marked PFAIL. With the link `A -> B`, A marks B.
    pub early_pfail: Budgets,
    /// Replies to MIGRATE that are lost or arrive too late. The link `A -> B` leads from the source
    /// to the target.
    pub lost_replies: Budgets,
    /// Handshakes that time out. With the link `A -> B`, it is the handshake that A began with B.
    pub handshake_timeouts: Budgets,
    /// PINGs or PONGs that are lost while their connection stays open. The node sends no further
    /// PING until it opens the connection again. With the link `A -> B`, it is a PING of A. This
    /// needs `stale_headers = 0`, because a stale header does not say which PING it was.
    pub lost_pings: Budgets,
    /// Elections whose time for votes ends before all votes have arrived, and manual failovers whose
    /// time ends although they could go on.
    pub election_timeouts: Budgets,
    /// Elections that a replica may begin after one without a majority. Without this budget their
    /// number has no limit. A replica that never wins then cuts the search off by `epoch`. With 0
    /// there is one election. When the budget is spent, a property can be violated because no replica
    /// asks for votes again. The verdict says so.
    pub more_elections: Budgets,
    /// Disks that become full. The node cannot save its `nodes.conf` until there is room again. It
    /// goes on and refuses commands whose result it cannot save. That is what Slotproof does, also
    /// under the rules `redis_7_0`. Redis ends the process instead: `crashes` and `deaths` show
    /// this.
    pub full_disks: Budgets,
    /// The nodes that a fault may strike if its budget has no `nodes`. The default is all nodes.
    pub nodes: Vec<String>,
}

/// The budgets of one kind of fault. A file gives them as a number, a table, or a list of tables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Budgets(pub Vec<BudgetSpec>);

/// A budget as a table: how often a fault may happen, and where.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BudgetSpec {
    /// How often the fault may happen, in all places together.
    pub times: u8,
    /// The nodes that the fault may strike, if it is a fault of nodes. The default is `nodes` of
    /// `[faults]`.
    pub nodes: Option<Vec<String>>,
    /// The links that the fault may strike, if it is a fault of links. Each is written as `A -> B`.
    /// The default is all links.
    pub links: Option<Vec<String>>,
}

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum FaultKind {
    Crash,
    Power,
    Absence,
    Death,
    Pause,
    CutOut,
    CutIn,
    LinkCut,
    Reset,
    EarlyPfail,
    LostReply,
    HandshakeTimeout,
    LostPing,
    FullDisk,
    ElectionTimeout,
    MoreElections,
}

/// The greatest number of fault budgets in one world, all kinds together.
pub const MAX_BUDGETS: usize = 16;

impl From<u8> for Budgets {
    fn from(times: u8) -> Self {
        Self(vec![BudgetSpec { times, nodes: None, links: None }])
    }
}

impl Budgets {
    /// Whether the fault never happens.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.iter().all(|budget| budget.times == 0)
    }
}

impl<'de> Deserialize<'de> for Budgets {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Reader)
    }
}

/// Reads budgets in each of the three forms.
struct Reader;

impl<'de> Visitor<'de> for Reader {
    type Value = Budgets;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "a number up to 255, a table like { times = 1, nodes = [\"A\"] }, or a list of such tables",
        )
    }

    fn visit_i64<E: Error>(self, n: i64) -> Result<Budgets, E> {
        u8::try_from(n)
            .map(Budgets::from)
            .map_err(|_| E::invalid_value(serde::de::Unexpected::Signed(n), &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Budgets, A::Error> {
        BudgetSpec::deserialize(MapAccessDeserializer::new(map)).map(|spec| Budgets(vec![spec]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Budgets, A::Error> {
        let mut all = Vec::new();
        while let Some(spec) = seq.next_element()? {
            all.push(spec);
        }
        Ok(Budgets(all))
    }
}

/// Where a fault budget may be spent: nodes as bits, and links as bits by [`link_bit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Account {
    pub(crate) kind: FaultKind,
    pub(crate) nodes: u8,
    pub(crate) links: u64,
}

/// Returns the bit that stands for an ordered pair of nodes.
pub(crate) fn link_bit(from: usize, to: usize) -> u64 {
    1 << (from * super::MAX_NODES + to)
}

impl FaultKind {
    /// Returns the key of `[faults]` that gives this kind of fault a budget.
    pub(crate) fn key(self) -> &'static str {
        let none = Faults::default();
        none.kinds().into_iter().find(|(_, kind, _)| *kind == self).map_or("", |(key, ..)| key)
    }

    /// Whether this kind of fault strikes links. The others strike nodes.
    fn is_of_links(self) -> bool {
        use FaultKind::{EarlyPfail, HandshakeTimeout, LinkCut, LostPing, LostReply, Reset};
        matches!(self, LinkCut | Reset | EarlyPfail | LostReply | HandshakeTimeout | LostPing)
    }
}

impl Faults {
    /// Returns the budgets, each with its key and its kind of fault.
    pub(super) fn kinds(&self) -> [(&'static str, FaultKind, &Budgets); 16] {
        [
            ("crashes", FaultKind::Crash, &self.crashes),
            ("power_failures", FaultKind::Power, &self.power_failures),
            ("absences", FaultKind::Absence, &self.absences),
            ("deaths", FaultKind::Death, &self.deaths),
            ("pauses", FaultKind::Pause, &self.pauses),
            ("cuts_out", FaultKind::CutOut, &self.cuts_out),
            ("cuts_in", FaultKind::CutIn, &self.cuts_in),
            ("link_cuts", FaultKind::LinkCut, &self.link_cuts),
            ("resets", FaultKind::Reset, &self.resets),
            ("early_pfail", FaultKind::EarlyPfail, &self.early_pfail),
            ("lost_replies", FaultKind::LostReply, &self.lost_replies),
            ("handshake_timeouts", FaultKind::HandshakeTimeout, &self.handshake_timeouts),
            ("lost_pings", FaultKind::LostPing, &self.lost_pings),
            ("full_disks", FaultKind::FullDisk, &self.full_disks),
            ("election_timeouts", FaultKind::ElectionTimeout, &self.election_timeouts),
            ("more_elections", FaultKind::MoreElections, &self.more_elections),
        ]
    }

    /// Whether there is a budget of any kind.
    pub(crate) fn is_any_given(&self) -> bool {
        self.kinds().iter().any(|(.., budgets)| !budgets.is_empty())
    }
}

impl Scenario {
    /// Returns the fault budgets of the scenario: where each may be spent, and how often.
    pub(crate) fn accounts(&self) -> Result<Vec<(Account, u8)>, ScenarioError> {
        let anyone = self.nodes_as_bits(&self.faults.nodes)?;
        let anyone = if self.faults.nodes.is_empty() { u8::MAX } else { anyone };
        let mut all = Vec::new();
        for (name, kind, budgets) in self.faults.kinds() {
            for spec in &budgets.0 {
                let account = self.account(name, kind, spec, anyone)?;
                // Without a budget the number of elections has no limit, so 0 is a budget too.
                let counts = spec.times > 0 || kind == FaultKind::MoreElections;
                all.extend(counts.then_some((account, spec.times)));
            }
        }
        if self.options.split_before_sleep && all.iter().any(|(a, _)| a.kind == FaultKind::FullDisk) {
            let why = "a command whose result can't be saved is refused: not with split_before_sleep";
            return Err(ScenarioError(format!("`full_disks`: {why}")));
        }
        if all.len() > MAX_BUDGETS {
            return Err(ScenarioError(format!("{} fault budgets: at most {MAX_BUDGETS}", all.len())));
        }
        Ok(all)
    }

    fn account(
        &self,
        name: &str,
        kind: FaultKind,
        spec: &BudgetSpec,
        anyone: u8,
    ) -> Result<Account, ScenarioError> {
        let wrong = |why: &str| Err(ScenarioError(format!("`{name}`: {why}")));
        match (kind.is_of_links(), &spec.nodes, &spec.links) {
            (true, Some(_), _) => wrong("it strikes links: links = [\"A -> B\"] says which"),
            (false, _, Some(_)) => wrong("it strikes nodes: nodes = [\"A\"] says which"),
            (true, None, links) => {
                let named = links.as_ref().map_or(Ok(u64::MAX), |l| self.links_as_bits(l))?;
                Ok(Account { kind, nodes: 0, links: named })
            }
            (false, nodes, None) => {
                let named = nodes.as_ref().map_or(Ok(anyone), |n| self.nodes_as_bits(n))?;
                Ok(Account { kind, nodes: named, links: 0 })
            }
        }
    }

    /// Returns the nodes with these names, as bits.
    pub(crate) fn nodes_as_bits(&self, names: &[String]) -> Result<u8, ScenarioError> {
        names.iter().try_fold(0, |bits, name| Ok(bits | 1 << self.position(name)?))
    }

    fn links_as_bits(&self, links: &[String]) -> Result<u64, ScenarioError> {
        links.iter().try_fold(0, |bits, link| {
            let Some((from, to)) = link.split_once(" -> ").filter(|(from, to)| from != to) else {
                return Err(ScenarioError(format!("link {link:?}: it reads `A -> B`")));
            };
            let end = |name| {
                self.position(name)
                    .map_err(|ScenarioError(why)| ScenarioError(format!("link {link:?}: {why}")))
            };
            Ok(bits | link_bit(end(from)?, end(to)?))
        })
    }
}
