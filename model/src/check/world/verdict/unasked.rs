//! The results of the properties of reads that a scenario does not name.

use std::fmt;

use serde::Serialize;

use super::judged::Standing;
use crate::check::explore::Report;
use crate::check::meanings::property_as_subject;
use crate::check::scenario::Evidence;
use crate::check::scenario::reads::{S21, S22};
use crate::check::world::World;

/// The result of one of [`World::read_properties`]. `Display` prints it as a sentence.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct ReadResult {
    /// The code of the property.
    pub name: &'static str,
    /// What the search has found.
    #[serde(skip)]
    pub standing: Standing,
    /// The [word](Standing::word) for that.
    pub outcome: &'static str,
    /// The number of steps of the counterexample.
    pub steps: Option<usize>,
    /// What is wrong after these steps, what the result leaves out, or why there is no result.
    pub detail: Option<String>,
}

impl World {
    pub(super) fn read_results(
        &self,
        report: &Report<Self>,
        evidence: Evidence,
        has_excused: bool,
    ) -> Vec<ReadResult> {
        let result = |name| {
            let found = report.counterexample(name);
            let detail = match (found, self.scenario.lacks_for_reads(name)) {
                (Some(run), _) => Some(self.story(name, run).complaint),
                (None, Some(missing)) => Some(format!("the world lacks {missing}")),
                (None, None)
                    if name == S22 && self.scenario.lasting_keys().len() < self.scenario.keys.len() =>
                {
                    Some("keys that clients can create, or that replication lag loses, do not count".into())
                }
                (None, None) if has_excused => Some("writes lost to replication lag do not count".into()),
                (None, None) => (name == S21 && self.clients.is_empty()).then(|| NO_CLIENT.into()),
            };
            let steps = found.map(|run| run.path.steps.len());
            let standing = Standing::of(report, name, evidence);
            ReadResult { name, standing, outcome: standing.word(None), steps, detail }
        };
        // Silence about replicas would look like a property that holds.
        let has_replica_reads = report.outcome(S21).is_some() && self.scenario.has_any_replica();
        let is_shown = |name: &&str| report.outcome(name).is_some() || *name == S22 && has_replica_reads;
        self.unasked_reads().filter(is_shown).map(result).collect()
    }
}

const NO_CLIENT: &str = "no client writes here, so `clients = 1` may still show a stale read";

impl fmt::Display for ReadResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_verb = matches!(self.standing, Standing::NotFound(Evidence::Explored | Evidence::Sampled));
        let is = if is_verb { "" } else { "is " };
        write!(f, "{} {is}{}", property_as_subject(self.name), self.outcome)?;
        match (self.steps, &self.detail) {
            (Some(steps), Some(complaint)) => {
                write!(f, " after step {steps}: {complaint}. Add it to [expect] to see the steps")
            }
            (None, Some(detail)) => write!(f, "; {detail}"),
            (_, None) => Ok(()),
        }
    }
}
