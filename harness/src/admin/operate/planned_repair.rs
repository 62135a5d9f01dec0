//! `plan fix --yes`: sends the repair that the planner has found.

use std::ops::ControlFlow;

use slotproof_model::recipe::outcome::Goal;

use super::fix::close_stale_marks;
use super::heal::{Healing, correct_addresses};
use super::kept::{read_back, with_doubts};
use super::misplaced::CONSENT;
use super::moves::resume_journals;
use super::{FixOptions, change};
use crate::admin::client::Access;
use crate::admin::manager::{self, Console, Permit, Survey, accepted, quote};
use crate::admin::planner::{Limits, Sight, examine};
use crate::admin::reshard::{Gathered, Keep, Operator, Transport};
use crate::admin::{Result, failed};

/// The greatest number of rounds in which a cluster is examined and repaired.
const MAX_ROUNDS: usize = 5;

/// Repairs the cluster as planned, and repeats this until nothing is wrong. Of the options it uses the
/// [further nodes](FixOptions::other_nodes), and the consent to [old files](FixOptions::accept_old_files),
/// [misplaced keys](FixOptions::accept_misplaced) and [empty slots](FixOptions::accept_empty_slots).
///
/// # Errors
/// When a node refuses, or something is still wrong.
pub fn carry_out(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    options: &FixOptions,
    limits: &Limits,
    yes: bool,
) -> Result<()> {
    change(console, |console, run| {
        let mut healing = Healing::new(entry, access, options, yes);
        healing.gather(console, run)?;
        let mut survey = Survey::take(&healing.entry, access)?;
        run.begin_with_all(console, &survey)?;
        correct_addresses(console, run, &mut survey, options)?;
        run.require(Goal::InOrder);
        let mut doubts = Vec::new();
        let ended = repair(console, &healing.entry, access, limits, (options, yes), &mut doubts);
        with_doubts(ended, &doubts)?;
        healing.finish(console, run)
    })
}

fn repair(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    limits: &Limits,
    (options, yes): (&FixOptions, bool),
    doubts: &mut Vec<String>,
) -> Result<()> {
    let permit = Permit { yes, has_option: options.accept_misplaced };
    let (mut yes, mut has_read_journals) = (permit.yes, false);
    for _ in 0..MAX_ROUNDS {
        let (mut survey, repair) = examine(entry, access, limits, Sight::MayOpenSlots)?;
        // The keys of a journal can be delivered only while their slot is open.
        if repair.introductions.is_empty()
            && repair.new_masters.is_empty()
            && !std::mem::replace(&mut has_read_journals, true)
            && resume_journals(console, &survey, false, doubts)?
        {
            continue;
        }
        if repair.is_healthy() {
            close_stale_marks(console, &survey)?;
            doubts.extend(read_back(console, &survey, false)?);
            return Ok(());
        }
        console.say(format_args!("{repair}"));
        if !repair.is_whole() {
            return Err(failed(
                "not everything can be repaired like this: slotproof cluster fix does what it can",
            ));
        }
        if yes && !options.accept_empty_slots && repair.treatments.iter().any(|it| it.may_orphan) {
            return Err(failed(manager::forgotten::CONSENT));
        }
        let question = "Send these commands? (type 'yes' to accept): ";
        if repair.treatments.iter().all(|it| !it.needs_consent) {
            yes = accepted(console, yes, question)?;
        } else if permit.is_granted(console, question)? {
            yes = true;
        } else {
            return Err(failed(format!("no misplaced key was moved. {CONSENT}")));
        }
        if !yes {
            return Err(failed("nothing was done"));
        }
        if !repair.introductions.is_empty() {
            manager::introduce(console, &mut survey)?;
            continue;
        }
        if !repair.new_masters.is_empty() {
            repair.new_masters.iter().try_for_each(|promotion| promotion.carry_out(&mut survey))?;
            continue;
        }
        let mut operator = Operator::of_survey(&survey)?;
        for treatment in &repair.treatments {
            for slot in treatment.set.iter() {
                let (mut done, how) = (Gathered::default(), (Keep::Both, Transport::Migrate));
                let mut observer = |_: &_, _| ControlFlow::Continue(());
                let ended = operator.repair(slot.into(), &treatment.steps, how, &mut done, &mut observer);
                doubts.extend(operator.take_doubts());
                let error = match (ended, done.left.into_values().next()) {
                    (Ok(_), None) => continue,
                    (Ok(_), Some(values)) => failed(format!("a key has two different values: {values}")),
                    (Err(e), _) => e,
                };
                let text = format!(
                    "{error}\nThe repair has stopped. slotproof cluster fix {} can take a move back, and has the option --replace",
                    quote(entry)
                );
                return Err(error.reworded(|_| text));
            }
        }
    }
    Err(failed("something is still wrong after several repairs"))
}
