//! Makes a plan before `slotproof cluster reshard` and `rebalance` move slots or `replace` replaces a
//! node, and refuses what the plan shows to be unsafe.
//!
//! **An unfinished plan permits nothing that the finished one could refuse.**

use std::io;

use super::effort::with_processor_time;
use super::moves::{Choice, Moves};
use super::tried::{Harm, Tried};
use super::{By, Faults, Limits, MoveTerms, Report, Strategy, Tool};
use crate::admin::manager::replacement::Replacement;
use crate::admin::manager::{Console, MoveOptions, PlanFirst, Survey, WayOn, accepted};
use crate::admin::reshard::Move;
use crate::report::check::limits::Limit;
use crate::text::wrapped;

/// Returns the way in which the slots are to move. Returns an error if they can lose keys in this way,
/// or hide them from clients. An operator at a terminal may accept what only happens if something crashes
/// meanwhile.
///
/// # Errors
/// When the moves are refused, or a node does not answer.
pub(crate) fn choose(
    console: &mut dyn Console,
    survey: &mut Survey,
    moves: &[Move],
    how: &MoveOptions,
    terms: MoveTerms,
) -> io::Result<Choice> {
    let wanted = terms.strategy;
    let members = survey.members.len();
    let is_whole = |survey: &Survey| survey.members.len() == members;
    let crashes = match how.plan_first {
        PlanFirst::Nothing => {
            return match Moves::read(survey, moves, Tool::Slotproof, terms) {
                Ok((moves, _)) => {
                    moves
                        .removable()
                        .iter()
                        .for_each(|lines| console.say(format_args!("{}", wrapped(lines))));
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
    console.say(format_args!(">>> Planning: can clients lose keys while these slots move?"));
    let faults = Faults { crashes, ..Faults::default() };
    let limits = Limits { faults, by: By::Slotproof, time: how.plan_time };
    let (report, choice) = with_processor_time(console, limits, |limits| {
        let read = Moves::read(survey, moves, Tool::Slotproof, terms);
        if let (Err(e), Strategy::Atomic) = (&read, wanted) {
            return Err(io::Error::new(e.kind(), format!("{e}\nNo slot was moved")));
        }
        read.and_then(|(moves, facts)| moves.without_comparison().plan(survey, &facts, limits)).map_err(|e| {
            let text = format!(
                "{e}\nNo slot was moved. With --no-plan the slots are moved without a plan and its checks"
            );
            WayOn::Repeat.after(&io::Error::new(e.kind(), text))
        })
    })?;
    let words =
        Words { nothing: "no slot was moved", done: "the slots are moved", question: "Move the slots" };
    judge(console, &report, &survey.entry, how, &words).map(|()| choice)
}

/// Returns an error if the new node of a replacement cannot hold the data, or the steps can lose keys.
///
/// # Errors
/// Also when a node does not answer.
pub(crate) fn allow_replacement(
    console: &mut dyn Console,
    replacement: &mut Replacement,
    how: &MoveOptions,
) -> io::Result<()> {
    let crashes = match how.plan_first {
        PlanFirst::Nothing => return Ok(()),
        PlanFirst::WithoutFaults => 0,
        PlanFirst::WithCrash => 1,
    };
    console.say(format_args!(">>> Planning: can the new node hold the data, and can clients lose keys?"));
    let faults = Faults { crashes, ..Faults::default() };
    let limits = Limits { faults, by: By::Slotproof, time: how.plan_time };
    let plan = |limits: &Limits| Ok((super::replace::plan(replacement, limits)?, ()));
    let (report, ()) = with_processor_time(console, limits, plan).map_err(|e| {
        let text =
            format!("{e}\nNothing was changed. With --no-plan the node is replaced without these checks");
        WayOn::Repeat.after(&io::Error::new(e.kind(), text))
    })?;
    let words =
        Words { nothing: "nothing was changed", done: "the node is replaced", question: "Replace the node" };
    judge(console, &report, &replacement.survey.entry, how, &words)
}

/// The parts of sentences that name a change.
struct Words {
    nothing: &'static str,
    done: &'static str,
    question: &'static str,
}

/// Prints the verdict of a plan. Returns an error unless the change is safe, or the operator accepts it.
fn judge(
    console: &mut dyn Console,
    report: &Report,
    entry: &str,
    how: &MoveOptions,
    words: &Words,
) -> io::Result<()> {
    let Words { nothing, done, question } = words;
    let plan = format!("`slotproof plan {entry}` with the same change");
    let text =
        if console.is_verbose() { report.briefly() } else { report.verdict_with_reasons(report.mark()) };
    console.say(format_args!("{text}"));
    console.detail(format_args!("{plan} shows the details, and has the options for other faults."));
    let answer = &report.answer;
    let refuse = |why: &str, option: &str, next: WayOn| {
        Err(next.after(&io::Error::other(format!("{why}, so {nothing}. With {option} {done} nevertheless"))))
    };
    if answer.without_faults >= Harm::Unreachable {
        return refuse("this would not be safe, even if nothing fails", "--no-plan", WayOn::ReadPlan);
    }
    if let Some(question) = report.unchecked.first() {
        return refuse(&format!("it is not known {question}"), "--no-plan", WayOn::Repeat);
    }
    let mut open = answer.trials.iter().filter(|tried| !tried.complete);
    if let Some(tried) = open
        .clone()
        .find(|tried| tried.is_without_fault() && (tried.has_world() || tried.stopped_by.is_some()))
    {
        return refuse(
            &format!("it is not known whether this is safe even if nothing fails: {}", why_open(tried)),
            "--no-plan",
            if tried.stopped_by == Some(Limit::Time) { WayOn::MoreTime } else { WayOn::ReadPlan },
        );
    }
    let is_safe = answer.worst_of_search() < Harm::Unreachable;
    let risk = match open.next() {
        _ if !report.needs_accept_crashes => return Ok(()),
        _ if !is_safe => "this would not be safe if something crashes meanwhile".into(),
        Some(tried) => format!(
            "it is not known whether this is safe if something crashes meanwhile: {}",
            why_open(tried)
        ),
        None => return Ok(()),
    };
    if how.plan_first == PlanFirst::WithoutFaults
        || !how.yes && accepted(console, false, &format!("{question} nevertheless (yes/no)? "))?
    {
        return Ok(());
    }
    let next = if is_safe && report.needs_more_time() { WayOn::MoreTime } else { WayOn::AcceptCrashes };
    refuse(&risk, "--accept-crashes", next)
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
