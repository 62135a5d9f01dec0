//! Finds out whether the nodes allow the way of moving slots that the options ask for.

use crate::admin::manager::{Console, Move, Survey};
use crate::admin::observe::Reading;
use crate::admin::planner::{MoveOptions, PlanFirst, Strategy};
use crate::admin::{Result, failed, readiness};

impl MoveOptions {
    /// Like [`Self::wanted`], and leaves out an atomic migration that the nodes would refuse.
    ///
    /// # Errors
    /// When that migration was chosen by hand, or a master does not answer.
    pub(super) fn possible(
        &self,
        console: &mut dyn Console,
        survey: &mut Survey,
        moves: &[Move],
    ) -> Result<Strategy> {
        let wanted = self.wanted()?;
        if wanted == Strategy::KeyByKey {
            return Ok(wanted);
        }
        let mut doubts = Vec::new();
        let obstacle = readiness::obstacle_to_jobs(survey, moves, &mut doubts)?;
        // A plan has these warnings too.
        if self.plan_first == PlanFirst::Nothing {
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
            Some(why) if wanted == Strategy::Atomic || super::views::has_views(survey) => {
                Err(failed(format!("an atomic migration is not possible: {why}. No slot was moved")))
            }
            Some(why) => {
                console.say(format_args!("The slots move key by key, because {why}."));
                // A plan finds the obstacle again, and names it as its reason.
                Ok(if self.plan_first == PlanFirst::Nothing { Strategy::KeyByKey } else { wanted })
            }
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
