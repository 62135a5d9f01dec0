//! Derives each fact about a cluster from a [`Survey`], as a [`Finding`]. `audit`, `check`, `fix`, the plans
//! and the checks of readiness select from these findings, and decide what they mean for them.
//!
//! Each `examine` judges what the survey holds, so **a fact that was not read gives no finding**. Its comment
//! says what must have been read. Nothing here changes a node.

mod about;
pub(crate) mod addresses;
mod files;
mod finding;
pub(crate) mod jobs;
pub(crate) mod keys;
mod kind;
pub(crate) mod linearizable;
pub(crate) mod links;
pub(crate) mod meanings;
pub(crate) mod nodes;
mod protection;
mod remedy;
pub(crate) mod replicas;
mod rules;
pub(crate) mod shards;
mod slots;
pub(crate) mod spread;
pub(crate) mod versions;
pub(crate) mod views;

pub(crate) use about::RESCUE;
pub use about::{About, Level, Severity, kinds};
pub use finding::Finding;
pub(crate) use finding::{Findings, Weight};
pub use kind::Kind;
pub use remedy::{Action, Remedy};

use crate::admin::client::Access;
use crate::admin::manager::{AGREEMENT, Survey, within};
use crate::admin::{Result, failed};

impl Findings {
    /// Derives what decides the effect of a fault: silent nodes, files, rules and replicas. It needs the
    /// [setup](crate::admin::manager::Member::read_setup) of each member.
    pub(crate) fn of_setup(survey: &Survey) -> Self {
        let mut found = Self::default();
        found.all.extend(survey.members.iter().filter_map(|it| replicas::lacks_write(survey, it)));
        for examine in [nodes::examine, files::examine, rules::examine, protection::examine] {
            examine(survey, &mut found);
        }
        found
    }
}

/// Repeats the survey until all nodes agree or the time is over. Returns the last survey, in which the keys
/// of open slots are counted, with [its findings about slots](Findings::of_slots).
pub(crate) fn wait_for_agreement(entry: &str, access: &Access) -> Result<(Survey, Findings)> {
    let mut last = None;
    within(AGREEMENT, || {
        let mut survey = Survey::take(entry, access)?;
        survey.count_keys(&survey.marked_slots())?;
        let found = Findings::of_slots(&survey);
        // Nodes are not asked at the same moment. If a replica replaces its master meanwhile, they
        // seem to follow each other.
        let agree = found.agree() && !found.has(Kind::ShardWithoutMaster);
        last = Some((survey, found));
        Ok(agree)
    })?;
    last.ok_or_else(|| failed("no node was asked"))
}
