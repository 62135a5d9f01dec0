//! Fault budgets limit how often each kind of fault may happen, and where.

use core::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, Serializer};

use super::{FaultKind, Faults, Scenario, ScenarioError};

/// The budgets of one kind of fault. A file gives them as a number, a table, or a list of tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Budgets(pub Vec<BudgetSpec>);

/// A budget as a table: how often a fault may happen, and where.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BudgetSpec {
    /// How often the fault may happen, in all places together.
    pub times: u8,
    /// The nodes that the fault may strike, if it is a fault of nodes. The default is `nodes` of
    /// `[faults]`. A partition or the loss of a host strikes all these nodes at once, and ignores
    /// `nodes` of `[faults]`.
    pub nodes: Option<Vec<String>>,
    /// The links that the fault may strike, if it is a fault of links. Each is written as `A -> B`.
    /// The default is all links.
    pub links: Option<Vec<String>>,
}

/// The greatest number of fault budgets in one world, all kinds together.
pub(crate) const MAX_BUDGETS: usize = 16;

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

    /// Returns how often the fault may happen, in all places together.
    pub(in crate::check) fn times(&self) -> usize {
        self.0.iter().map(|budget| usize::from(budget.times)).sum()
    }
}

impl Serialize for Budgets {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match &self.0[..] {
            [BudgetSpec { times, nodes: None, links: None }] => times.serialize(to),
            [one] => one.serialize(to),
            all => all.serialize(to),
        }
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

impl Faults {
    /// Returns the budgets of each kind of fault.
    pub(in crate::check) fn kinds(&self) -> impl Iterator<Item = (FaultKind, &Budgets)> {
        FaultKind::ALL.iter().map(|&kind| (kind, self.of(kind)))
    }

    /// Returns the kinds of faults that may happen.
    fn given(&self) -> impl Iterator<Item = FaultKind> {
        self.kinds().filter(|(_, budgets)| !budgets.is_empty()).map(|(kind, _)| kind)
    }

    /// Names each kind of fault that may happen, with its number: `2 crashes`, `1 pause`.
    pub fn in_words(&self) -> Vec<String> {
        let words = |kind: FaultKind| {
            let times = self.of(kind).times();
            format!("{times} {}", kind.row().names[usize::from(times > 1)])
        };
        self.given().map(words).collect()
    }
}

impl Scenario {
    /// Returns the fault budgets of the scenario: where each may be spent, and how often.
    pub(crate) fn accounts(&self) -> Result<Vec<(Account, u8)>, ScenarioError> {
        let anyone = self.nodes_as_bits(&self.faults.nodes)?;
        let anyone = if self.faults.nodes.is_empty() { u8::MAX } else { anyone };
        let mut all = Vec::new();
        for (kind, budgets) in self.faults.kinds() {
            for spec in &budgets.0 {
                let account = self.account(kind, spec, anyone)?;
                all.extend((spec.times > 0 || kind.is_limit()).then_some((account, spec.times)));
            }
        }
        for kind in self.given_faults() {
            if let Some((_, what)) = kind.row().wants.filter(|(is_met, _)| !is_met(self)) {
                return Err(ScenarioError(format!("`{}` wants {what}", kind.key())));
            }
        }
        if all.len() > MAX_BUDGETS {
            return Err(ScenarioError(format!("{} fault budgets: at most {MAX_BUDGETS}", all.len())));
        }
        Ok(all)
    }

    /// Returns the kinds of faults that may happen.
    pub(crate) fn given_faults(&self) -> impl Iterator<Item = FaultKind> {
        self.faults.given()
    }

    pub(crate) fn refuses_migrates(&self) -> bool {
        !self.faults.refused_migrates.is_empty()
    }

    /// Returns the account of a fault that strikes all these nodes at once.
    fn account_of_group(&self, kind: FaultKind, nodes: u8) -> Result<Account, ScenarioError> {
        let wrong = |what: &str| Err(ScenarioError(format!("`{}` wants {what}", kind.key())));
        if nodes == 0 {
            return wrong("at least one node in `nodes`");
        }
        if !matches!(kind, FaultKind::Partition | FaultKind::PermanentPartition) {
            return Ok(Account { kind, nodes, links: 0 });
        }
        let side = |bit: u8| (0..self.nodes.len()).filter(move |node| nodes >> node & 1 == bit);
        match side(1).flat_map(|from| side(0).map(move |to| link_bit(from, to))).sum() {
            0 => wrong("the nodes of one side, and not all nodes, as in { times = 1, nodes = [\"A\"] }"),
            links => Ok(Account { kind, nodes, links }),
        }
    }

    fn account(&self, kind: FaultKind, spec: &BudgetSpec, anyone: u8) -> Result<Account, ScenarioError> {
        let wrong = |why: &str| Err(ScenarioError(format!("`{}`: {why}", kind.key())));
        match (kind.row().is_of_links, &spec.nodes, &spec.links) {
            (true, Some(_), _) => wrong("it strikes links: links = [\"A -> B\"] says which"),
            (false, _, Some(_)) => wrong("it strikes nodes: nodes = [\"A\"] says which"),
            (true, None, links) => {
                let named = links.as_ref().map_or(Ok(u64::MAX), |l| self.links_as_bits(l))?;
                Ok(Account { kind, nodes: 0, links: named })
            }
            (false, nodes, None) => {
                // `nodes` of `[faults]` names nodes that fail one by one. It is no group, and no list of targets.
                let is_apart = kind.is_of_group() || kind == FaultKind::RefusedMigrate;
                let usual = if is_apart {
                    (0..self.nodes.len().min(super::MAX_NODES)).map(|node| 1 << node).sum()
                } else {
                    anyone
                };
                let named = nodes.as_ref().map_or(Ok(usual), |n| self.nodes_as_bits(n))?;
                if kind.is_of_group() && spec.times > 0 {
                    return self.account_of_group(kind, named);
                }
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
