//! The one way in which a command that changes a cluster ends. It asks each node again, and prints
//! `[OK]` only if the model [grants success](judge).

use std::time::{Duration, Instant};

use slotproof_model::NodeId;
use slotproof_model::recipe::outcome::{Break, Cause, Goal, Outcome, judge};
use slotproof_model::recipe::sighting::{Sighting, Sightings, is_ahead_of_master};

use super::run::Run;
use crate::admin::client::Peer;
use crate::admin::manager::jobs::shown;
use crate::admin::manager::{AGREEMENT, Console, copies, counted, quote, sightings, within};
use crate::admin::observe::Reading;
use crate::admin::{Error, Result, failed};

/// How long the nodes may take to show the state that a command has made.
const GOAL_LIMIT: Duration = Duration::from_secs(20);
/// How long a replica may take to load its data. Redis 7.0 does not show its role meanwhile.
const LOAD_LIMIT: Duration = Duration::from_secs(3600);
/// The greatest number of masters that an error describes.
const MAX_BREAKS: usize = 10;

/// Runs a command. `work` [begins](Run::begin) the run, makes the change, and returns the sentence
/// that reports its success.
///
/// # Errors
/// When `work` fails or a goal is missed. Also with a [`Error::Doubt`] if writes may be missing, or a
/// check could not be made.
pub(crate) fn change(
    console: &mut dyn Console,
    work: impl FnOnce(&mut dyn Console, &mut Run) -> Result<String>,
) -> Result<()> {
    let mut run = Run::default();
    let mut ended = work(console, &mut run);
    let (mut outcome, mut after) = run.await_outcome(console, ended.is_ok())?;
    if ended.is_ok() && outcome.is_done() {
        let saved = run.save_targets(console, &after);
        // A master can fail during the snapshots.
        if !matches!(saved, Ok(false)) {
            (outcome, after) = run.await_outcome(console, true)?;
        }
        if outcome.is_done() {
            ended = saved.and(ended);
        }
    }
    if ended.is_ok() && !run.is_audited {
        run.name_added_findings(console, &after);
    }
    let breaks = outcome.breaks.iter().take(MAX_BREAKS);
    let mut losses = String::from_iter(breaks.map(|it| run.explain(it, &after)));
    if outcome.breaks.len() > MAX_BREAKS {
        losses +=
            &format!("\nThe same holds for {}.", counted(outcome.breaks.len() - MAX_BREAKS, "other master"));
    }
    if let Some(master) = outcome.unwatched.first().filter(|_| ended.is_ok()) {
        run.unchecked
            .insert(format!("A restart of {} would not be noticed: grant +info.", run.called(master)));
    }
    losses.extend(run.doubts.iter().map(|it| format!("\n{it}")));
    let flaw = if losses.is_empty() { "a check could not be made" } else { "data may be missing" };
    losses.extend(run.unchecked.iter().filter(|_| ended.is_ok()).map(|it| format!("\n{it}")));
    match (ended, outcome.missed.first()) {
        (Ok(success), _) if outcome.is_done() && losses.is_empty() => {
            console.ok(format_args!("{success}"));
            Ok(())
        }
        (Ok(_), None) => Err(Error::Doubt(format!("the change is complete, but {flaw}.{losses}"))),
        (Ok(_), Some(goal)) => Err(failed(format!(
            "all steps were sent, but {}. See slotproof audit.{losses}",
            run.missed(goal)
        ))),
        (Err(e), _) if losses.is_empty() => Err(e),
        // Only a change that has reached its goals is merely in doubt.
        (Err(Error::Doubt(text)), Some(_)) => Err(failed(text + &losses)),
        (Err(e), _) => Err(e.reworded(|text| format!("{text}{losses}"))),
    }
}

/// Whether a master has been replaced, and has not heard that yet.
fn is_unaware(broken: &Break, after: &Sightings) -> bool {
    broken.cause == Cause::Replaced && after.get(&broken.master).is_some_and(|it| it.holding.master.is_none())
}

impl Run {
    /// Asks all nodes. If the steps were sent, it repeats that while news may still be spreading.
    fn await_outcome(&self, console: &mut dyn Console, was_sent: bool) -> Result<(Outcome, Sightings)> {
        let started = Instant::now();
        let mut last = Default::default();
        within(LOAD_LIMIT, || {
            let age = started.elapsed();
            let after = sightings::take(&self.addresses, &self.access);
            let outcome = judge(&self.intent, &self.before, &after);
            // A request to stop ends only the long wait. Before the news has spread, a change that
            // has worked would be reported as failed.
            let mut is_over = |limit| age >= limit && (console.stopped() || !self.awaits_loading(&after));
            let is_final = match outcome.breaks.is_empty() {
                _ if outcome.is_done() || !was_sent => true,
                true => is_over(GOAL_LIMIT),
                // A member that takes over shows that nothing is lost.
                false if outcome.breaks.iter().all(|it| self.awaits_member(it, &after)) => {
                    is_over(GOAL_LIMIT)
                }
                // A replica still has the keys of a restarted master, but only for seconds.
                false
                    if outcome
                        .breaks
                        .iter()
                        .any(|it| matches!(it.cause, Cause::Restarted | Cause::LeftBehind)) =>
                {
                    true
                }
                // Only its synchronisation shows that a replaced master had no further write.
                false if outcome.breaks.iter().any(|it| is_unaware(it, &after)) => is_over(GOAL_LIMIT),
                false => is_over(AGREEMENT),
            };
            last = (outcome, after);
            Ok(is_final)
        })?;
        Ok(last)
    }

    /// Whether the master was a member of a linearizable shard, and that may be choosing its next view.
    fn awaits_member(&self, broken: &Break, after: &Sightings) -> bool {
        let shard = |it: &Sighting| it.member_of.map(|view| view.shard);
        let first = self.before.get(&broken.master).and_then(shard);
        let members = Vec::from_iter(after.values().filter(|it| first.is_some() && shard(it) == first));
        !members.is_empty() && members.iter().all(|it| it.holding.master.is_some() || it.has_stopped)
    }

    fn awaits_loading(&self, after: &Sightings) -> bool {
        let read = |id| Reading::take(&mut Peer::at(&self.called(id), &self.access)?);
        let mut silent = self.intent.nodes.iter().filter(|id| !after.contains_key(id));
        silent.any(|id| read(id).is_ok_and(|reading| reading.is_loading() == Some(true)))
    }

    fn called(&self, id: &NodeId) -> String {
        self.addresses.get(id).cloned().unwrap_or_else(|| id.to_string())
    }

    fn missed(&self, goal: &Goal) -> String {
        match goal {
            Goal::Owns(id, slots) => {
                format!("{} is not the only owner of the {}", self.called(id), shown(slots))
            }
            Goal::Leads(id) => {
                format!("{} is not the master of its slots for all other masters", self.called(id))
            }
            Goal::Follows(id, master) => {
                format!("{} does not follow {}", self.called(id), self.called(master))
            }
            Goal::Joined(id) => format!("{} and the masters do not all know each other", self.called(id)),
            Goal::Left(id) => format!("a node still knows {}", self.called(id)),
            Goal::InOrder => "a slot is open, or does not have exactly one owner that answers".into(),
        }
    }

    /// Says which slots may lack what, and where a copy still is.
    fn explain(&self, broken: &Break, after: &Sightings) -> String {
        let (event, lack) = match broken.cause {
            Cause::Silent => ("has stopped answering", "the writes that no replica had received"),
            Cause::Restarted => ("has restarted", "all that its files did not have, including moved keys"),
            Cause::Replaced => ("was replaced by a replica", "the writes that this replica had not received"),
            Cause::LeftBehind => ("is not known to have the keys of its replica", "these keys"),
        };
        let master = self.called(&broken.master);
        let slots = if broken.slots.is_empty() { "cluster".into() } else { shown(&broken.slots) };
        let mut text = format!("\nThe master {master} {event}. The {slots} may lack {lack}.");
        for id in &broken.copies {
            let holding = &after[id].holding;
            let node = self.called(id);
            text += &format!("\n    {node} has a copy with {}.", counted(holding.keys.unwrap_or(0), "key"));
            if is_ahead_of_master(*id, after) {
                let choices = copies::choices(*id, &quote(&node), after).join("\n    ");
                text += &format!(" It deletes them when it synchronises.\n    {choices}");
            } else if broken.cause == Cause::LeftBehind && !after.contains_key(&broken.master) {
                text += &format!(" It deletes them when it synchronises. {}", copies::rescue(&quote(&node)));
            } else if broken.cause == Cause::Silent && holding.master == Some(broken.master) {
                text += &format!(
                    " If no replica is elected: slotproof cluster failover {} --force",
                    quote(&node)
                );
            }
        }
        if broken.copies.is_empty() {
            text += "\n    No running node is known to have another copy. Copy the data files of the nodes that have \
                     had these slots before they save again, or use a backup.";
        }
        text
    }
}
