//! Plans a change of a live cluster before anything is sent.
//!
//! The views of the nodes become the start of small worlds (`cast`), in which an operator sends the
//! commands of the change. The checker explores the orders of events in them, without faults and
//! with them. `preflight` adds whether the real nodes are ready. The answer says that nothing is lost, or what is lost, with the shortest way to the
//! loss and a way to avoid it. **Every proposal was searched like the change itself.**
//!
//! A hand-over has no worlds: `handover` checks the assumptions of its theorem. A command that
//! makes a change takes the verdicts of a healthy cluster's worlds from `stored`.

mod accepted;
mod answer;
mod briefing;
mod cast;
mod comparison;
mod crashes;
mod delays;
mod doubts;
mod draft;
mod effort;
mod estimate;
mod evidence;
mod exposure;
mod failover;
mod faults;
mod guard;
mod handover;
mod harmful;
mod laboratory;
mod linearizable;
mod members;
mod moves;
mod notes;
mod options;
mod part;
mod preflight;
mod reads;
mod remedy;
mod repair;
mod replace;
mod report;
mod request;
mod risks;
mod rules_used;
mod saved;
mod settings;
mod slots;
mod snapshot;
mod stored;
mod strategy;
mod study;
mod summary;
#[cfg(test)]
mod tests;
mod theorem;
mod trial;
mod tried;
mod unforwarded;
mod unmodified;
mod words;

use slotproof_model::SlotSet;
use slotproof_model::recipe::membership::{Consent, Step};

use crate::admin::client::Access;
use crate::admin::findings::{Findings, wait_for_agreement};
use crate::admin::manager::choose::{existing, gathered, master, unknown};
use crate::admin::manager::removal::{named, removable};
use crate::admin::manager::{self, Move, Survey, copies};
use crate::admin::{Result, failed, readiness};

pub use crate::admin::manager::server::Server;
pub use accepted::AcceptedRisks;
pub use answer::{Answer, Remedy};
pub use comparison::{Comparison, Loss, Outcome, Safer};
pub use estimate::Estimate;
pub use evidence::{Conditions, Evidence, Totals};
pub use exposure::Removable;
pub use faults::Faults;
pub(crate) use guard::{allow_replacement, choose};
pub(crate) use moves::Choice;
use moves::Moves;
pub use options::{MoveOptions, PlanFirst};
use part::{Part, Way};
pub use reads::{ReadCheck, ReadOutcome, Reads};
pub(crate) use repair::{CheckedRepair, Repairer, evicts_nothing, not_sent};
pub use repair::{Repair, Treatment, plan_repair};
pub use replace::report_replacement;
pub use report::Report;
pub use request::{Change, Limits, MoveTerms};
pub use risks::Risks;
pub use rules_used::RulesUsed;
pub use saved::SavedCluster;
pub use snapshot::{Node, Snapshot};
pub use strategy::{Strategy, Tool};
pub use theorem::{Assumption, Theorem};
pub use tried::{Cause, Harm, Tried, Violation};
pub(crate) use unmodified::replaced_targets;

const TAKEOVER: &str = "A takeover gives the guarantee of a linearizable shard up, until all nodes of that shard \
    have heard of it. A member needs none: use --force";
const MEMBER_STAYS: &str = "the new master does not fail permanently while it is the only member";

/// Plans a change of the cluster that the node at `entry` (`host:port`) belongs to.
///
/// # Errors
/// When the cluster is not in order, the change is not possible on these terms, or a node does not answer.
pub fn report(
    entry: &str,
    access: &Access,
    change: &Change,
    limits: &Limits,
    terms: MoveTerms,
) -> Result<Report> {
    let way = Way { tool: limits.by, ..Way::default() };
    let (mut survey, found) = at_rest(entry, access)?;
    let how = (limits, terms);
    let (gone, part, steps): (_, Box<dyn Part>, _) = match change {
        Change::Reshard(wanted) => return plan_moves(survey, &found, |it| wanted.moves(it), how),
        Change::Rebalance(wanted) => return plan_moves(survey, &found, |it| wanted.moves(it), how),
        Change::AddNode(wanted) => {
            in_order(&survey, &found)?;
            return members::add(&mut survey, wanted, limits, way);
        }
        Change::DelNode(name) => {
            let (leaver, steps) = removal(&mut survey, name)?;
            (leaver.id, Box::new(leaver), steps)
        }
        Change::Failover(way) => {
            if let (manager::Way::Agreed, [replica, ..]) = (way, &survey.members[..]) {
                copies::none_ahead(&survey, &survey.sight(&[replica.id]), |_| true)?;
            }
            let successor = failover::Successor::find(&mut survey, *way)?;
            let step = way.step(successor.replica);
            copies::spare_last_copy(&survey, step, Consent::Spare)?;
            (successor.master, Box::new(successor), vec![step])
        }
    };
    let mut snapshot = Snapshot::read(&mut survey)?;
    let setup = Findings::of_setup(&survey);
    let mut notes = doubts::notes(&snapshot, &survey, &setup);
    notes.warnings.extend(readiness::after_steps(&mut survey, &steps)?.into_warnings()?);
    doubts::name_silent_masters(&snapshot, &setup, gone, &mut notes);
    // The worlds of a removal have no elections.
    if let (Change::Failover(_), [replica, ..]) = (change, &survey.members[..]) {
        notes.exposure.narrow_to([gone]);
        notes.takes_over = matches!(change, Change::Failover(manager::Way::Takeover));
        if notes.exposure.has_views() {
            match notes.takes_over {
                true => notes.warnings.push(TAKEOVER.into()),
                false => notes.conditions.extend((limits.faults.crashes > 0).then(|| MEMBER_STAYS.into())),
            }
        }
        notes.losses.extend(notes.exposure.loss_of_promotion(gone, replica.id, limits.faults));
        doubts::assume_silent_replicas_run(&mut snapshot, &setup, &mut notes);
    }
    study::answer(&snapshot, entry, &[part], (limits, way), notes)
}

fn removal(survey: &mut Survey, name: &str) -> Result<(members::Leaver, Vec<Step>)> {
    let (id, _) = named(survey, name)?;
    let unlinked =
        survey.sight(&[id]).into_iter().filter(|(_, it)| !it.holding.is_linked).map(|(id, _)| id).collect();
    Ok((members::Leaver { id, is_replaced: false, unlinked }, removable(survey, id, Consent::Spare)?))
}

/// Like [`report`], for `reshard --ranges`: these slots move to the master `to`.
///
/// # Errors
/// As [`report`], and when that master owns all these slots.
pub fn report_slots(
    entry: &str,
    access: &Access,
    (slots, to): (&[u16], &str),
    limits: &Limits,
    terms: MoveTerms,
) -> Result<Report> {
    let (slots, (survey, found)) = (existing(slots)?, at_rest(entry, access)?);
    plan_moves(survey, &found, |it| moves_of_slots(it, &slots, to), (limits, terms))
}

fn moves_of_slots(survey: &Survey, slots: &SlotSet, to: &str) -> Result<Vec<Move>> {
    let target = master(survey, to).ok_or_else(|| failed(unknown(to)))?;
    let moves = Some(gathered(survey, slots, target)).filter(|moves| !moves.is_empty());
    moves.ok_or_else(|| failed(format!("no slot has to move: {to} owns them already")))
}

impl SavedCluster {
    /// Like [`report`], without a connection. The verdict is never SAFE.
    ///
    /// # Errors
    /// When the cluster is not in order, or the change is not possible or adds a node.
    pub fn report(&self, change: &Change, limits: &Limits, strategy: Strategy) -> Result<Report> {
        let how = (limits, strategy);
        match change {
            Change::Reshard(wanted) => self.plan_saved_moves(|it| wanted.moves(it), how),
            Change::Rebalance(wanted) => self.plan_saved_moves(|it| wanted.moves(it), how),
            Change::AddNode(_) => {
                Err(failed("saved views do not show the new node: plan this on the live cluster"))
            }
            Change::DelNode(name) => self.plan_saved_part(|it| Ok(removal(it, name)?.0), limits),
            Change::Failover(way) => self.plan_saved_part(|it| failover::Successor::find(it, *way), limits),
        }
    }

    /// Like [`report_slots`], without a connection. The verdict is never SAFE.
    ///
    /// # Errors
    /// As [`Self::report`].
    pub fn report_slots(
        &self,
        (slots, to): (&[u16], &str),
        limits: &Limits,
        strategy: Strategy,
    ) -> Result<Report> {
        self.plan_saved_moves(|it| moves_of_slots(it, &existing(slots)?, to), (limits, strategy))
    }

    fn plan_saved_moves(
        &self,
        moves: impl FnOnce(&Survey) -> Result<Vec<Move>>,
        (limits, strategy): (&Limits, Strategy),
    ) -> Result<Report> {
        let (mut survey, cluster, notes) = self.read()?;
        in_order(&survey, &Findings::of_slots(&survey))?;
        let moves = moves(&survey)?;
        Moves::new(&mut survey, (cluster, notes), &moves, limits.by, strategy.into())?
            .plan_saved(&mut survey, limits)
    }

    fn plan_saved_part<P: Part + 'static>(
        &self,
        part: impl FnOnce(&mut Survey) -> Result<P>,
        limits: &Limits,
    ) -> Result<Report> {
        let (mut survey, cluster, notes) = self.read()?;
        let part = Box::new(part(&mut survey)?);
        study::answer(
            &cluster,
            &survey.entry,
            &[part],
            (limits, Way { tool: limits.by, ..Way::default() }),
            notes,
        )
    }
}

/// Surveys a cluster. Returns an error if a job is under way, because no plan begins with one.
fn at_rest(entry: &str, access: &Access) -> Result<(Survey, Findings)> {
    let (mut survey, found) = wait_for_agreement(entry, access)?;
    manager::jobs::none_under_way(&mut survey)?;
    Ok((survey, found))
}

fn plan_moves(
    mut survey: Survey,
    found: &Findings,
    moves: impl FnOnce(&Survey) -> Result<Vec<Move>>,
    (limits, terms): (&Limits, MoveTerms),
) -> Result<Report> {
    in_order(&survey, found)?;
    let moves = moves(&survey)?;
    survey.require_databases(&moves)?;
    let moves = Moves::read(&mut survey, &moves, limits.by, terms)?;
    Ok(moves.plan(&mut survey, limits)?.0)
}

/// Returns an error if slots cannot be moved in this cluster.
fn in_order(survey: &Survey, found: &Findings) -> Result<()> {
    let entry = &survey.entry;
    if let Some(absent) = survey.absent.iter().find(|a| a.is_master) {
        let warnings = String::from_iter(replaced_targets(survey).iter().map(|text| format!("\n{text}")));
        return Err(failed(format!("a master does not answer: {}{warnings}", absent.why)));
    }
    if found.is_good() {
        return Ok(());
    }
    let first =
        if survey.is_saved() { "audit with the same --file".into() } else { format!("plan {entry} fix") };
    Err(failed(format!(
        "the cluster is not in order, so this change would be refused. First: slotproof {first}"
    )))
}
