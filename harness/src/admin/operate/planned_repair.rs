//! `plan fix --yes`: sends the repair that the planner has found.

use std::io;
use std::ops::ControlFlow;

use slotproof_model::recipe::outcome::Goal;

use super::change;
use super::kept::{read_back, with_doubts};
use super::moves::resume_journals;
use crate::admin::manager::replicas::{close_stale_marks, read_survivors};
use crate::admin::manager::{self, Console, Survey, accepted, quote};
use crate::admin::planner::{Limits, Sight, examine};
use crate::admin::reshard::{Access, Gathered, Keep, Transport};

/// The greatest number of rounds in which a cluster is examined and repaired.
const MAX_ROUNDS: usize = 5;

/// Repairs the cluster as planned, and repeats this until nothing is wrong.
///
/// # Errors
/// When a node refuses, or something is still wrong.
pub fn carry_out(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    limits: &Limits,
    yes: bool,
) -> io::Result<()> {
    change(console, |console, run| {
        run.begin_with_all(console, &Survey::take(entry, access)?)?;
        run.require(Goal::InOrder);
        let mut doubts = Vec::new();
        let ended = repair(console, entry, access, limits, yes, &mut doubts);
        with_doubts(ended, &doubts).map(|()| "The cluster is in order.".into())
    })
}

fn repair(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    limits: &Limits,
    mut yes: bool,
    doubts: &mut Vec<String>,
) -> io::Result<()> {
    let mut has_read_journals = false;
    for _ in 0..MAX_ROUNDS {
        let (mut survey, repair) = examine(entry, access, limits, Sight::MayOpenSlots)?;
        // The keys of a journal can be delivered only while their slot is open.
        if repair.strangers.is_empty()
            && repair.new_masters.is_empty()
            && !std::mem::replace(&mut has_read_journals, true)
            && resume_journals(console, &survey, false, doubts)?
        {
            continue;
        }
        if repair.is_healthy() {
            close_stale_marks(console, &mut survey)?;
            doubts.extend(read_back(console, &survey, false)?);
            if doubts.is_empty() && read_survivors(&mut survey).is_empty() {
                console.say(format_args!("{repair}"));
            }
            return Ok(());
        }
        console.say(format_args!("{repair}"));
        if !repair.is_whole() {
            return Err(io::Error::other(
                "not everything can be repaired like this: slotproof cluster fix does what it can",
            ));
        }
        yes = yes || accepted(console, false, "Send these commands? (type 'yes' to accept): ")?;
        if !yes {
            return Err(io::Error::other("nothing was done"));
        }
        if !repair.strangers.is_empty() {
            manager::introduce(console, &mut survey, &repair.strangers)?;
            continue;
        }
        if !repair.new_masters.is_empty() {
            repair.new_masters.iter().try_for_each(|promotion| promotion.carry_out(&mut survey))?;
            continue;
        }
        let mut operator = survey.operator()?;
        for treatment in &repair.treatments {
            for slot in treatment.set.iter() {
                let (mut done, how) = (Gathered::default(), (Keep::Both, Transport::Migrate));
                let mut observer = |_: &_, _| ControlFlow::Continue(());
                let ended = operator.repair(slot.into(), &treatment.steps, how, &mut done, &mut observer);
                doubts.extend(operator.take_doubts());
                let error = match (ended, done.left.into_values().next()) {
                    (Ok(_), None) => continue,
                    (Ok(_), Some(values)) => {
                        io::Error::other(format!("a key has two different values: {values}"))
                    }
                    (Err(e), _) => e,
                };
                let text = format!(
                    "{error}\nThe repair has stopped. slotproof cluster fix {} can take a move back, and has the option --replace",
                    quote(entry)
                );
                return Err(io::Error::new(error.kind(), text));
            }
        }
    }
    Err(io::Error::other("something is still wrong after several repairs"))
}
