//! The options that say how `reshard` and `rebalance` move slots, and the way that follows from them.

use std::io;
use std::num::NonZeroU32;
use std::time::Duration;

use slotproof_model::recipe::Atomic;

use crate::admin::manager::{Console, MoveOptions, PlanFirst, Survey, failed, jobs};
use crate::admin::observe::Reading;
use crate::admin::planner::{AcceptedRisks, MoveTerms, Strategy};
use crate::admin::reshard::Move;

/// All options of `reshard` and `rebalance`. Begin with the default, and set fields.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct MigrationOptions {
    /// The options of the plan, and of a move key by key. If one of the latter differs from its
    /// default, slots move key by key.
    pub moves: MoveOptions,
    /// Whether slots move by the servers' atomic migration, or key by key.
    pub strategy: Strategy,
    /// How long a job of an atomic migration may make no progress before it is cancelled.
    pub stall_time: Duration,
    /// The greatest number of keys that move in a second. With a limit, slots move key by key.
    pub max_rate: Option<NonZeroU32>,
    /// Whether a target may evict keys to make room. Then slots move key by key, unless the atomic
    /// migration is chosen, because a hand-over is undone at a full target.
    pub accept_evictions: bool,
    /// The other risks that do not stop the move.
    pub accepted: AcceptedRisks,
}

impl Default for MigrationOptions {
    fn default() -> Self {
        Self {
            moves: MoveOptions::default(),
            strategy: Strategy::Auto,
            stall_time: Duration::from_secs(300),
            max_rate: None,
            accept_evictions: false,
            accepted: AcceptedRisks::default(),
        }
    }
}

impl From<&MoveOptions> for MigrationOptions {
    fn from(moves: &MoveOptions) -> Self {
        Self { moves: *moves, ..Self::default() }
    }
}

impl MigrationOptions {
    /// Returns the way that the options ask for.
    ///
    /// # Errors
    /// When they contradict each other.
    pub fn wanted(&self) -> io::Result<Strategy> {
        let MoveOptions { timeout_ms, pipeline, replace, .. } = self.moves;
        let has_timeout = timeout_ms != MoveOptions::default().timeout_ms;
        let of_migrate = [
            ("--pipeline", pipeline.is_some()),
            ("--timeout", has_timeout),
            ("--replace", replace),
            ("--max-rate", self.max_rate.is_some()),
        ];
        match (self.strategy, of_migrate.iter().find(|(_, is_given)| *is_given)) {
            (Strategy::Atomic, Some(("--max-rate", _))) => {
                Err(failed("--max-rate limits a move key by key, and an atomic migration has no such limit"))
            }
            (Strategy::Atomic, Some((option, _))) => Err(failed(format!(
                "{option} is one of the options of MIGRATE, and an atomic migration sends none"
            ))),
            (_, Some(_)) => Ok(Strategy::KeyByKey),
            (Strategy::Auto, None) if self.accept_evictions => Ok(Strategy::KeyByKey),
            (strategy, None) => Ok(strategy),
        }
    }

    /// Returns what a plan needs to know of these options.
    ///
    /// # Errors
    /// As [`Self::wanted`].
    pub fn terms(&self) -> io::Result<MoveTerms> {
        Ok(MoveTerms {
            strategy: self.wanted()?,
            max_rate: self.max_rate,
            accept_evictions: self.accept_evictions,
            accepted: self.accepted,
        })
    }

    /// Like [`Self::wanted`], and leaves out an atomic migration that the nodes would refuse.
    ///
    /// # Errors
    /// When that migration was chosen by hand, or a master does not answer.
    pub(super) fn possible(
        &self,
        console: &mut dyn Console,
        survey: &mut Survey,
        moves: &[Move],
    ) -> io::Result<Strategy> {
        let wanted = self.wanted()?;
        if wanted == Strategy::KeyByKey {
            return Ok(wanted);
        }
        let mut doubts = Vec::new();
        let obstacle = jobs::obstacle(survey, moves, &mut doubts)?;
        // A plan has these warnings too.
        if self.moves.plan_first == PlanFirst::Nothing {
            doubts.iter().for_each(|doubt| console.warn(format_args!("{doubt}.")));
        }
        match obstacle {
            None if wanted == Strategy::Auto && needs_job(survey, moves)? => {
                console.warn(format_args!(
                    "The guarded move needs +cluster|setslot, so the slots move by atomic migration."
                ));
                Ok(Strategy::Atomic)
            }
            // Only a plan can tell whether the job is an acceptable substitute for the journal.
            None if wanted == Strategy::Auto
                && self.moves.plan_first != PlanFirst::Nothing
                && lacks_dump(survey, moves)? =>
            {
                console.warn(format_args!(
                    "The guarded move needs +dump, so the slots move by atomic migration."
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
                Ok(if self.moves.plan_first == PlanFirst::Nothing { Strategy::KeyByKey } else { wanted })
            }
        }
    }
}

/// Whether the first source runs Redis or Valkey, and the user has only the rights for a job there.
fn needs_job(survey: &mut Survey, moves: &[Move]) -> io::Result<bool> {
    let Some(first) = moves.first() else { return Ok(false) };
    let source = survey.peer(&first.from)?;
    // No slot has this number, so the request changes nothing.
    Ok(Reading::take_sections(source, &[])?.version().is_some()
        && source.call(&["CLUSTER", "SETSLOT", "-1", "STABLE"])?.is_denied())
}

/// Whether a journal needs DUMP, the user lacks it, and a job could move the slots. The manual of
/// release b8132e00 asks for DUMP only between different servers.
fn lacks_dump(survey: &mut Survey, moves: &[Move]) -> io::Result<bool> {
    let Some(first) = moves.iter().find(|it| survey.replicas_of(&it.to) > 0) else { return Ok(false) };
    let [source, target] = survey.peers([first.from, first.to])?;
    let atomic = source.atomic()?;
    Ok(matches!(atomic, Some(Atomic::Valkey | Atomic::Redis))
        && target.atomic()? == atomic
        && source.call(&["DUMP", "slotproof:rights"])?.is_denied())
}
