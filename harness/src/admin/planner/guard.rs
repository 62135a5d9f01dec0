//! Makes a plan before `slotproof cluster reshard` and `rebalance` move slots or `replace` replaces a
//! node, and refuses what the plan shows to be unsafe.
//!
//! **An unfinished plan permits nothing that the finished one could refuse.**

use super::accepted::{AcceptedRisks, Risk};
use super::effort::{Planned, with_processor_time};
use super::moves::{Choice, Moves};
use super::tried::{Harm, Tried};
use super::{Faults, Limits, MoveTerms, Report, Strategy, Tool};
use super::{MoveOptions, PlanFirst, briefing};
use crate::admin::manager::{Console, Event, Move, Survey, WayOn, accepted};
use crate::admin::observe::Reading;
use crate::admin::readiness::Needs;
use crate::admin::readiness::replacement::Replacement;
use crate::admin::{Error, Result, failed, readiness};
use crate::report::check::limits::Limit;

const USUAL_RISK: &str = "a crash can lose unsaved or unreplicated writes";

/// Decides whether and how these slots move: by the options, by what the nodes allow, and by the plan.
///
/// # Errors
/// When the moves are refused, or a node does not answer.
pub(crate) fn choose(
    console: &mut dyn Console,
    survey: &mut Survey,
    moves: &[Move],
    how: &MoveOptions,
) -> Result<Choice> {
    survey.require_databases(moves)?;
    let mut terms = how.terms()?;
    terms.strategy = possible(console, survey, moves, how, terms.strategy)?;
    let choice = planned(console, survey, moves, how, terms)?;
    Needs::of_moves(survey, moves, choice.atomic).require(survey).map(|()| choice)
}

/// Returns the wanted way, without an atomic migration that the nodes would refuse. Fails if that
/// migration was chosen by hand.
fn possible(
    console: &mut dyn Console,
    survey: &mut Survey,
    moves: &[Move],
    how: &MoveOptions,
    wanted: Strategy,
) -> Result<Strategy> {
    if wanted == Strategy::KeyByKey {
        return Ok(wanted);
    }
    let mut doubts = Vec::new();
    let obstacle = readiness::obstacle_to_jobs(survey, moves, &mut doubts)?;
    // A plan has these warnings too.
    if how.plan_first == PlanFirst::Nothing {
        doubts.iter().for_each(|doubt| console.warn(format_args!("{doubt}.")));
    }
    match obstacle {
        None if wanted == Strategy::Auto && needs_job(survey, moves)? => {
            console.warn(format_args!(
                "The guarded move needs +cluster|setslot, so the slots move by atomic migration."
            ));
            Ok(Strategy::Atomic)
        }
        None => Ok(wanted),
        Some(why) if wanted == Strategy::Atomic => {
            Err(failed(format!("an atomic migration is not possible: {why}. No slot was moved")))
        }
        Some(why) => {
            console.say(format_args!("The slots move key by key, because {why}."));
            // A plan finds the obstacle again, and names it as its reason.
            Ok(if how.plan_first == PlanFirst::Nothing { Strategy::KeyByKey } else { wanted })
        }
    }
}

/// Whether the first source runs Redis or Valkey, and the user has only the rights for a job there.
fn needs_job(survey: &mut Survey, moves: &[Move]) -> Result<bool> {
    let Some(first) = moves.first() else { return Ok(false) };
    let source = survey.peer(&first.from)?;
    // No slot has this number, so the request changes nothing.
    Ok(Reading::take_sections(source, &[])?.version().is_some()
        && source.call(&["CLUSTER", "SETSLOT", "-1", "STABLE"])?.is_denied())
}

/// Returns the way that the plan takes. Returns an error if the slots can lose keys in this way,
/// or hide them from clients. An operator at a terminal may accept what only happens if something crashes
/// meanwhile.
fn planned(
    console: &mut dyn Console,
    survey: &mut Survey,
    moves: &[Move],
    how: &MoveOptions,
    terms: MoveTerms,
) -> Result<Choice> {
    let wanted = terms.strategy;
    let members = survey.members.len();
    let is_whole = |survey: &Survey| survey.members.len() == members;
    let crashes = match how.plan_first {
        PlanFirst::Nothing => {
            return match Moves::read(survey, moves, Tool::Slotproof, terms) {
                Ok(moves) => {
                    let events = briefing::without_plan(moves.reads.as_deref(), &moves.removable());
                    events.iter().for_each(|event| console.event(event));
                    Ok(Choice { atomic: moves.without_plan(survey)?, ..Choice::default() })
                }
                // A node that does not show its version may lack the atomic migration.
                Err(_) if wanted != Strategy::Atomic && is_whole(survey) => Ok(Choice::default()),
                Err(_) if wanted == Strategy::KeyByKey => survey.again().map(|again| {
                    *survey = again;
                    Choice::default()
                }),
                Err(e) => Err(e),
            };
        }
        PlanFirst::WithoutFaults => 0,
        PlanFirst::WithCrash => 1,
    };
    console.step_detail(format_args!("Planning: can clients lose keys while these slots move?"));
    let faults = Faults { crashes, ..Faults::default() };
    let limits = Limits { faults, by: Tool::Slotproof, time: how.plan_time };
    let (planned, choice) = with_processor_time(console, limits, |limits, before_search| {
        let read = match Moves::read(survey, moves, Tool::Slotproof, terms) {
            Err(e) if wanted == Strategy::Atomic => return Err(e.and_line("No slot was moved")),
            read => read,
        };
        read.and_then(|moves| moves.without_comparison(before_search).plan(survey, limits))
            .map_err(|e| e.and_line("No slot was moved").before_first_step())
    })?;
    let words = Words {
        nothing: "no slot was moved",
        done: "the slots are moved",
        question: "Move the slots",
        usual_risk: USUAL_RISK,
    };
    judge(console, &planned, &survey.entry, how, &words).map(|()| choice)
}

/// Returns an error if the new node of a replacement cannot hold the data, or the steps can lose keys.
///
/// # Errors
/// Also when a node does not answer.
pub(crate) fn allow_replacement(
    console: &mut dyn Console,
    replacement: &mut Replacement,
    how: &MoveOptions,
) -> Result<()> {
    let crashes = match how.plan_first {
        PlanFirst::Nothing => return Ok(()),
        PlanFirst::WithoutFaults => 0,
        PlanFirst::WithCrash => 1,
    };
    console.step_detail(format_args!("Planning: can the new node hold the data, and can clients lose keys?"));
    let faults = Faults { crashes, ..Faults::default() };
    let limits = Limits { faults, by: Tool::Slotproof, time: how.plan_time };
    let (planned, ()) = with_processor_time(console, limits, |limits, before_search| {
        Ok((super::replace::plan(replacement, limits, Some((how.accepted, before_search)))?, ()))
    })
    .map_err(|e| e.and_line("Nothing was changed").before_first_step())?;
    let usual_risk = match replacement.needs_failover() {
        true => "a crash can lose unsaved or unreplicated writes, or stop the shard until you promote a node",
        false => USUAL_RISK,
    };
    let words = Words {
        nothing: "nothing was changed",
        done: "the node is replaced",
        question: "Replace the node",
        usual_risk,
    };
    judge(console, &planned, &replacement.survey.entry, how, &words)
}

/// The parts of sentences that name a change.
struct Words {
    nothing: &'static str,
    done: &'static str,
    question: &'static str,
    /// What a crash can cost although the change is safe.
    usual_risk: &'static str,
}

/// Prints the verdict of a plan. Returns an error unless the change is safe, or the operator accepts it.
fn judge(
    console: &mut dyn Console,
    Planned { report, has_searched }: &Planned,
    entry: &str,
    how: &MoveOptions,
    words: &Words,
) -> Result<()> {
    let risks = how.accepted;
    let Words { nothing, done, question, usual_risk } = words;
    let details = format!(
        "`slotproof plan {entry}` with the same change shows the details, and has the options for other faults."
    );
    let events = match console.is_verbose() {
        true => [report.briefly(), vec![Event::note(details), report.remaining_risk(usual_risk)]].concat(),
        false => report.briefing(usual_risk, usize::from(*has_searched)),
    };
    events.iter().for_each(|event| console.event(event));
    let refuse = |why: &str, options: &str, next: WayOn| {
        Err(Error::Refused(format!("{why}, so {nothing}. With {options} {done} nevertheless"), next))
    };
    let of_crash = objection_to_crashes(report).filter(|_| how.plan_first != PlanFirst::WithoutFaults);
    let mut objections = objections(report);
    objections.retain(|(risk, ..)| !risks.has(*risk));
    if let Some((_, why, next)) = objections.first() {
        // The advice has all options at once, so that it does not lead to the next refusal.
        let all = objections.iter().fold(AcceptedRisks::default(), |all, (risk, ..)| all.with(*risk));
        let crashes = if of_crash.is_some() { " --accept-crashes" } else { "" };
        return refuse(why, &format!("--accept-risk {all}{crashes}"), *next);
    }
    match of_crash {
        Some((why, next))
            if how.yes || !accepted(console, false, &format!("{question} nevertheless (yes/no)? "))? =>
        {
            refuse(&why, "--accept-crashes", next)
        }
        _ => Ok(()),
    }
}

/// Returns each cause for a refusal that needs no crash, with its sentence and the way on.
fn objections(report: &Report) -> Vec<(Risk, String, WayOn)> {
    let losses =
        report.answer.of_change().filter(|it| it.is_without_fault() && it.harm() >= Harm::Unreachable);
    let losses = losses.map(|tried| {
        let risk = if tried.has_world() { Risk::Races } else { Risk::LostWrites };
        (risk, "this would not be safe, even if nothing fails".into(), WayOn::ReadPlan)
    });
    let unchecked =
        report.unchecked.iter().map(|it| (Risk::Unchecked, format!("it is not known {it}"), WayOn::Repeat));
    let is_open =
        |it: &&Tried| !it.complete && it.is_without_fault() && (it.has_world() || it.stopped_by.is_some());
    let open = report.answer.trials.iter().filter(is_open).map(|tried| {
        let why = format!("it is not known whether this is safe even if nothing fails: {}", why_open(tried));
        let next = if tried.stopped_by == Some(Limit::Time) { WayOn::MoreTime } else { WayOn::ReadPlan };
        (Risk::Unexplored, why, next)
    });
    losses.chain(unchecked).chain(open).collect()
}

/// Returns why a change needs the consent to what a crash can do, and the way on.
fn objection_to_crashes(report: &Report) -> Option<(String, WayOn)> {
    if !report.needs_accept_crashes {
        return None;
    }
    if report.answer.worst_of_search() >= Harm::Unreachable {
        return Some(("this would not be safe if something crashes meanwhile".into(), WayOn::AcceptCrashes));
    }
    let why = why_open(report.answer.trials.iter().find(|tried| !tried.complete)?);
    let next = if report.needs_more_time() { WayOn::MoreTime } else { WayOn::AcceptCrashes };
    Some((format!("it is not known whether this is safe if something crashes meanwhile: {why}"), next))
}

/// Says why a part of a plan has no result.
fn why_open(tried: &Tried) -> &'static str {
    match tried.stopped_by {
        Some(Limit::Time) => "the search was not finished (--plan-time gives it more time)",
        _ if !tried.has_world() => "the theorem does not apply",
        _ if tried.shows_nothing() => "a world shows nothing about the change",
        _ => "a world is too large for a plan",
    }
}
