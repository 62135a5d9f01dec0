//! The table `[expect]`: which properties it can name, and what a world needs for each.

use serde::{Deserialize, Serialize};

use super::{FaultKind, KeySpec, Scenario, ScenarioError, promises, reads};
use crate::check::meanings::MEANINGS;

/// The expected result of a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Expect {
    /// The property holds in the whole state space.
    Holds,
    /// The property is violated.
    Violated,
}

/// Returns the codes that `[expect]` can name. S20 is judged in each world with jobs, and in no other.
fn properties() -> impl Iterator<Item = &'static str> {
    MEANINGS.iter().map(|(code, _)| *code).filter(|code| *code != "S20")
}

/// Returns the codes of the properties that are not about reads, promises or the sides of a partition. A
/// comparison may judge them in any world, so no question can have such a name.
pub fn basic_properties() -> impl Iterator<Item = &'static str> {
    properties().filter(|code| !reads::OF_READS.contains(code) && promises::codes().all(|it| it != *code))
}

/// Whether a name is one of the [`basic_properties`].
pub(crate) fn is_basic_property(name: &str) -> bool {
    basic_properties().any(|code| code == name)
}

impl Scenario {
    /// Refuses a property that this world has nothing to judge with. Such a property would always
    /// hold. `replicates` says whether an operator makes a replica.
    pub(in crate::check) fn can_be_judged(
        &self,
        property: &str,
        replicates: bool,
    ) -> Result<(), ScenarioError> {
        if !properties().any(|it| it == property) {
            let names = Vec::from_iter(properties()).join(", ");
            return Err(ScenarioError(format!(
                "expect: no property {property:?} can be judged; there are {names}"
            )));
        }
        let one_slot = |k: &KeySpec| self.keys.iter().filter(|other| other.slot == k.slot).count() > 1;
        let missing = match property {
            "S6" | "S6m" | "S7" | "S8" | "S10" if self.keys.is_empty() => "a key: add a table [[key]]",
            "S11" if replicates => return Ok(()),
            "S2" | "S3" | "S11" | "S12" | "L4" if self.nodes.iter().all(|n| n.replica_of.is_none()) => {
                "a replica: give a node the key `replica_of`"
            }
            "S15" if !self.restarts() => "a restart: give the world `crashes` or `power_failures`",
            "S14" if !self.keys.iter().any(one_slot) => "two keys of one slot",
            "S13" if self.nodes.iter().all(|n| n.cluster == self.nodes[0].cluster) => {
                "nodes of two clusters: give them the key `cluster`"
            }
            "S18" | "L8" if self.given_faults().any(|kind| kind == FaultKind::PermanentPartition) => {
                "partitions that heal: use `partitions` in place of `permanent_partitions`"
            }
            "L7" if self.forgotten.is_empty() => "a node to be forgotten: the key `forgotten` names it",
            _ => match self
                .lacks_for_views(property)
                .or_else(|| self.lacks_for_streams(property))
                .or_else(|| self.lacks_for_reads(property))
                .or_else(|| self.lacks_for_promise(property))
            {
                Some(missing) => missing,
                None => return Ok(()),
            },
        };
        Err(ScenarioError(format!(
            "expect: {property:?} is about something that this world lacks, {missing}"
        )))
    }
}
