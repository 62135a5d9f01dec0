//! `plan fix --yes`: sends the repair that the planner has found.

use std::io;
use std::ops::ControlFlow;

use slotproof_model::recipe::outcome::Goal;

use super::change;
use crate::admin::manager::{self, Console, Survey, accepted, quote};
use crate::admin::planner::{Limits, Sight, examine};
use crate::admin::reshard::{Access, Gathered, Keep, Transport};

/// The greatest number of rounds in which a cluster is examined and repaired.
const MAX_ROUNDS: usize = 4;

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
        repair(console, entry, access, limits, yes).map(|()| "The cluster is in order.".into())
    })
}

fn repair(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    limits: &Limits,
    yes: bool,
) -> io::Result<()> {
    for round in 0..MAX_ROUNDS {
        let (mut survey, repair) = examine(entry, access, limits, Sight::MayOpenSlots)?;
        console.say(format_args!("{repair}"));
        if repair.is_healthy() {
            return Ok(());
        }
        if !repair.is_whole() {
            return Err(io::Error::other(
                "not everything can be repaired like this: slotproof cluster fix does what it can",
            ));
        }
        if round == 0 && !accepted(console, yes, "Send these commands? (type 'yes' to accept): ")? {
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
