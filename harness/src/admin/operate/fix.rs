//! `fix`: finishes or closes open slots, brings keys to the owners of their slots, assigns slots
//! without an owner, gives shards a master again, and corrects differing views.
//!
//! First all nodes that run must take part: those at new addresses are introduced, and those with old
//! files are let in. Jobs of an atomic migration that are stuck are cancelled, and nothing more is
//! repaired while a job is under way. Then the order of the repairs matters:
//!
//! 1. Slots with several owners. A node that hears of a better claim deletes its keys.
//! 2. Nodes that do not know each other. No command can name an unknown node.
//! 3. Shards without a master. Only their replicas have the keys of their slots.
//! 4. Slots without an owner. While there are any, the cluster is down and moves no keys.
//! 5. Open slots, after the keys that a guarded move has left in its journal.
//! 6. Differing views.
//! 7. Keys in slots that their node does not own. Only now each slot has exactly one owner.
//! 8. Kept journals. Only now a key that the owner lacks is at no master.
//!
//! `heal.rs` changes members before these steps and roles after them, and ends with an audit.
//!
//! The commands for slots are recipes, which are explored before they are sent (`slots.rs`). For each
//! other step the output says that it was not explored.

use slotproof_model::recipe::membership::Consent;
use slotproof_model::recipe::outcome::Goal;

use super::heal::{Healing, correct_addresses, watch_replicas};
use super::kept::{read_back, with_doubts};
use super::misplaced::bring_home;
use super::moves::{look_again, resume_journals};
use super::slots::{SlotRepairs, is_up};
use super::{Run, change, found_jobs};
use crate::admin::audit::check::{report, report_hidden, report_misplaced};
use crate::admin::client::Access;
use crate::admin::findings::replicas::{stale_marks, stale_slots, with_lasting_marks};
use crate::admin::findings::{Findings, Kind, wait_for_agreement};
use crate::admin::manager::jobs::{Job, Jobs, none_under_way};
use crate::admin::manager::outside;
use crate::admin::manager::{
    Console, JOINING, Permit, Survey, copies, introduce, left_unfinished, moved, not_explored, within,
};
use crate::admin::planner::MoveOptions;
use crate::admin::{Result, failed};

/// All options of `fix`. Begin with the default, and set fields.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FixOptions {
    /// Whether slots are repaired that several nodes own without being moved.
    pub search_multiple_owners: bool,
    /// Whether anything is repaired while masters do not answer. Their slots are given to other
    /// masters.
    pub with_unreachable_masters: bool,
    /// Whether interrupted moves are taken back without an attempt to finish them. A slot that its
    /// target owns already stays there. Jobs of an atomic migration are cancelled, also if they advance.
    pub take_back: bool,
    /// The addresses (`host:port`) of nodes that their peers know at other addresses.
    pub new_addresses: Vec<String>,
    /// Whether the keys of a kept journal are restored if their owner lacks them. A key that a client
    /// has deleted comes back too.
    pub restore_kept: bool,
    /// The addresses of all further nodes that are to be in the cluster. Only with them `fix` lets
    /// nodes join, forgets replaced ones, and spreads masters and replicas over the hosts.
    pub other_nodes: Vec<String>,
    /// Whether a node that has moved or lost its `nodes.conf` copies a master that may lack its writes.
    pub discard_last_copy: bool,
    /// Whether nodes with old files are let in. The writes that these files lack are lost.
    /// [`MoveOptions::yes`] accepts neither this loss nor the next two.
    pub accept_old_files: bool,
    /// Whether misplaced keys go to the owners of their slots, also those that clients have deleted there.
    pub accept_misplaced: bool,
    /// Whether slots without an owner and without keys are assigned. A forgotten master then loses their keys.
    pub accept_empty_slots: bool,
    /// Whether it runs for `plan fix --yes`. It then stops at a repair of slots that was not explored, or that
    /// can destroy a key. Like the plan, it only reports a silent node that has no keys of its own.
    pub is_planned: bool,
}

/// Repairs the cluster as far as possible.
///
/// # Errors
/// When something is still wrong at the end.
pub fn fix(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    options: &FixOptions,
    how: &MoveOptions,
) -> Result<()> {
    change(console, |console, run| {
        let mut healing = Healing::new(entry, access, options, how.yes);
        healing.gather(console, run)?;
        let entry = &healing.entry;
        // The node at `entry` may stay out of its cluster until it is let in.
        if let Ok(first) = Survey::take(entry, access) {
            run.begin_with_all(console, &first)?;
            run.warn_of_last_copies(console, &first);
        }
        let (mut survey, mut found) = assemble(console, run, entry, access, options, how)?;
        run.begin_with_all(console, &survey)?;
        if correct_addresses(console, run, &mut survey, options)? {
            (survey, found) = look_again(&survey)?;
        }
        let names_nodes = !options.other_nodes.is_empty() || !options.new_addresses.is_empty();
        if names_nodes
            && copies::await_reunited(console, &mut survey, &run.before, options.discard_last_copy)?
        {
            (survey, found) = look_again(&survey)?;
        }
        if options.is_planned {
            none_under_way(&mut survey)?;
        }
        let (jobs, has_cancelled) = found_jobs::cancel(console, &mut survey, how.yes, options.take_back)?;
        if has_cancelled {
            (survey, found) = look_again(&survey)?;
        }
        if jobs.under_way().next().is_some() {
            only_check(console, &mut survey, &found, &jobs, options)?;
            if !options.other_nodes.is_empty() {
                jobs.refuse(&survey, |_| true)
                    .map_err(|e| failed(format!("no role was changed, because {e}")))?;
            }
            run.unchecked.extend(jobs.unknown_sentences());
            return Ok("No slot needs a repair. The jobs that are under way go on.".into());
        }
        run.require(Goal::InOrder);
        let mut slots = SlotRepairs::new(how, options);
        let repaired = repair(console, survey, &jobs, &mut slots);
        with_doubts(repaired, &slots.doubts)?;
        healing.finish(console, run)
    })
}

/// Makes the repairs in their order, while no job is under way.
fn repair(
    console: &mut dyn Console,
    mut survey: Survey,
    jobs: &Jobs,
    slots: &mut SlotRepairs<'_>,
) -> Result<()> {
    let (options, how) = (slots.options, slots.how);
    let mut found = with_hidden(&mut survey)?;
    survey.last_databases()?;
    report(console, &survey, &found, options.search_multiple_owners);
    if let Some(text) = left_unfinished(&mut survey)? {
        let other =
            "To use these nodes without the others, assign the missing slots with CLUSTER ADDSLOTSRANGE";
        return Err(failed(format!("{text}. {other}")));
    }
    if !options.with_unreachable_masters {
        survey.is_no_lone_shard()?;
        if !found.is_good() {
            survey.none_is_missed()?;
        }
    }
    let open = survey.marked_slots();
    let shared = found.of(Kind::SlotWithSeveralOwners).filter_map(|it| it.slot);
    let unexplained = Vec::from_iter(shared.filter(|slot| open.binary_search(slot).is_err()));
    if let ([slot, ..], false) = (&unexplained[..], options.search_multiple_owners) {
        let owners =
            survey.claimants(*slot).iter().map(|id| survey.called(id)).collect::<Vec<_>>().join(" and ");
        return Err(failed(format!(
            "{} slots have several owners, for example slot {slot}: {owners}. When they hear of each other, all but one delete its keys. \
             Use --search-multiple-owners to move the keys to one of them first",
            unexplained.len()
        )));
    }
    if survey.masters().any(|m| !m.facts.located.is_empty()) {
        not_explored(console, "opening each slot for a moment, to find hidden keys");
    }
    copies::none_ahead_of_repair(&survey)?;
    if !unexplained.is_empty() {
        slots.several_owners(console, &mut survey, &unexplained)?;
        found = after_repair(&mut survey)?;
    }
    if found.has(Kind::Stranger) {
        not_explored(console, "introducing nodes to each other");
        introduce(console, &mut survey)?;
        found = after_repair(&mut survey)?;
    }
    if found.has(Kind::ShardWithoutMaster) {
        not_explored(console, "giving a shard a master");
        let shards = Vec::from_iter(found.of(Kind::ShardWithoutMaster).map(|it| it.ids.clone()));
        super::promote::promote(console, &mut survey, &shards, how.yes)?;
        found = after_repair(&mut survey)?;
    }
    if found.has(Kind::SlotWithoutOwner) {
        slots.cover(console, &mut survey, options.with_unreachable_masters)?;
        found = after_repair(&mut survey)?;
    }
    if resume_journals(console, &survey, options.take_back, &mut slots.doubts)? {
        found = after_repair(&mut survey)?;
    }
    if found.has(Kind::OpenSlot) {
        slots.open_slots(console, &mut survey, (options.take_back, options.with_unreachable_masters))?;
        found = after_repair(&mut survey)?;
    }
    if found.has(Kind::DifferentOwners) {
        slots.views(console, &mut survey)?;
        found = after_repair(&mut survey)?;
    }
    let strays = report_misplaced(console, &mut survey)?;
    if !strays.is_empty() {
        bring_home(console, &mut survey, slots, &strays)?;
        resume_journals(console, &survey, true, &mut slots.doubts)?;
        found = after_repair(&mut survey)?;
    }
    close_stale_marks(console, &survey)?;
    console.step(format_args!("Checking the result."));
    report(console, &survey, &found, options.search_multiple_owners);
    let strays = report_misplaced(console, &mut survey)?;
    if !found.is_good() || !strays.is_empty() {
        return Err(failed("the cluster is still not in order: see above"));
    }
    outside::no_unused_backup(&mut survey)?;
    slots.doubts.extend(read_back(console, &survey, options.restore_kept)?);
    // With all addresses, the roles come next, and the audit reports a node that is still missing.
    if options.with_unreachable_masters || options.is_planned || !options.other_nodes.is_empty() {
        return Ok(());
    }
    survey.all_answer()?;
    match jobs.all.iter().find(|job| job.is_stuck()) {
        Some(job) => Err(failed(format!(
            "the {}. A replica forgets the job at a full synchronisation",
            job.sentence(&survey)
        ))),
        None => Ok(()),
    }
}

/// Reports the state of a cluster in which a job is under way. The nodes of a job refuse SETSLOT, and
/// the job changes owners, so no repair could be explored.
///
/// # Errors
/// When there is something to repair, or a job should have ended.
fn only_check(
    console: &mut dyn Console,
    survey: &mut Survey,
    found: &Findings,
    jobs: &Jobs,
    options: &FixOptions,
) -> Result<()> {
    report(console, survey, found, options.search_multiple_owners);
    let strays = report_misplaced(console, survey)?;
    let hides_keys = report_hidden(console, survey)?;
    if !found.is_good()
        || !strays.is_empty()
        || hides_keys
        || options.take_back
        || jobs.all.iter().any(Job::is_stuck)
    {
        jobs.refuse(survey, |_| true).map_err(|e| failed(format!("no slot was repaired, because {e}")))?;
    }
    with_doubts(Ok(()), &read_back(console, survey, options.restore_kept)?)?;
    survey.all_answer()
}

/// Brings nodes back that run and take no part in the cluster. Returns the survey after that.
fn assemble(
    console: &mut dyn Console,
    run: &mut Run,
    entry: &str,
    access: &Access,
    options: &FixOptions,
    how: &MoveOptions,
) -> Result<(Survey, Findings)> {
    let has_moved = !options.new_addresses.is_empty();
    let permit = Permit { yes: how.yes, has_option: options.accept_old_files };
    if has_moved {
        not_explored(console, "introducing nodes at new addresses");
        let named = [&options.new_addresses[..], &[entry.into()]].concat();
        outside::let_in_named(console, &named, access, permit, &mut run.doubts)?;
        watch_replicas(console, run, &named, access, options)?;
        let consent = if options.discard_last_copy { Consent::Last } else { Consent::Older };
        moved::introduce(console, &mut Survey::take(entry, access)?, &options.new_addresses, consent)?;
    }
    let first = wait_for_agreement(entry, access);
    let is_missed = first.as_ref().map_or_else(|e| e.outsider().is_some(), |(it, _)| !it.absent.is_empty());
    let has_joined = is_missed && outside::let_in(console, entry, access, permit, &mut run.doubts)?;
    if !has_moved && !has_joined {
        return first;
    }
    // Peers keep a master marked as failed for two node timeouts, and the cluster is down meanwhile.
    let may_go_on = || {
        let mut survey = Survey::take(entry, access)?;
        Ok(!survey.uncovered().is_empty() || is_up(&mut survey)?)
    };
    if !within(JOINING, may_go_on)? {
        console.warn(format_args!("After {JOINING:?} a master still says that the cluster is down."));
    }
    wait_for_agreement(entry, access)
}

/// Locates the keys that masters hide, and returns the findings about slots with these keys.
fn with_hidden(survey: &mut Survey) -> Result<Findings> {
    survey.locate_hidden()?;
    Ok(Findings::of_slots(survey))
}

/// Like [`with_hidden`], for a new survey in place of this one.
fn after_repair(survey: &mut Survey) -> Result<Findings> {
    (*survey, _) = look_again(survey)?;
    with_hidden(survey)
}

/// Closes the slots that are open only at replicas. A replica refuses SETSLOT, so its master gets
/// the command and passes it on. At the master it changes nothing.
///
/// # Errors
/// When a master refuses, or a slot stays open.
fn close_stale_marks(console: &mut dyn Console, survey: &Survey) -> Result<()> {
    let Some(mut now) = with_lasting_marks(survey)? else { return Ok(()) };
    for marks in stale_marks(&now) {
        console.step(format_args!("Sending CLUSTER SETSLOT STABLE, because {marks}."));
        not_explored(console, "closing slots at a replica");
        let Some((master, slots)) = now.member(&marks.ids[0]).and_then(|it| stale_slots(&now, it)) else {
            continue;
        };
        for slot in slots {
            now.peer(&master)?.command(&["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"])?;
        }
    }
    match with_lasting_marks(&now)?.iter().flat_map(stale_marks).next() {
        Some(marks) => {
            Err(failed(format!("{marks}. Run this command again when it has a link, or replace it")))
        }
        None => Ok(()),
    }
}
