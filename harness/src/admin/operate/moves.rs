//! The commands `reshard` and `rebalance`: their questions, their plans and the moves. Moves that
//! an earlier run left open, and jobs that are under way, are finished first.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use slotproof_model::recipe::Diagnosis;
use slotproof_model::recipe::outcome::Goal;
use slotproof_model::{NodeId, SLOTS, Slot};

use super::atomic::Migration;
use super::gate::Gate;
use super::kept::{read_back, with_doubts};
use super::tally::Tally;
use super::told::{Told, interrupted, left_open};
use super::{Run, answered, change, found_jobs};
use crate::admin::audit::check::report;
use crate::admin::client::Access;
use crate::admin::findings::{Findings, wait_for_agreement};
use crate::admin::manager::choose::{self, all_sources, master, number, taken, unknown};
use crate::admin::manager::shell::quote;
use crate::admin::manager::{
    Console, MAX_LISTED_SLOTS, Member, Move, OpenSlot, Rebalance, Reshard, Survey, accepted, counted,
    is_doubt, jobs, ranges_text, set_of,
};
use crate::admin::observe::{Checked, Reading};
use crate::admin::planner::{self, Choice, MoveOptions, PlanFirst};
use crate::admin::reshard::{MoveStep, Operator, has_saved_journals};
use crate::admin::{Result, failed};
use crate::text::list;

/// A guarded move can have one slot in each group. Readiness is asked again after the slots that it has
/// cleared or this number of batches, because the move waits for the replicas by itself.
const BATCHES_BETWEEN_CHECKS: usize = 64;

/// `reshard`: moves slots to a node. Asks for missing parts of `wanted`.
///
/// # Errors
/// When the cluster has faults, the chosen way is not possible, the plan is not accepted, or a move fails.
pub fn reshard(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    wanted: &Reshard,
    options: &MoveOptions,
) -> Result<()> {
    change(console, |console, run| {
        let mut survey = put_in_order(console, run, entry, access, options, "resharding")?;
        if wanted.slots.is_none() || wanted.to.is_none() || wanted.from.is_none() {
            run.release();
        }
        let slots = match wanted.slots {
            Some(n) => n,
            None => ask_number(console)?,
        };
        let slots = number(slots)?;
        let to = target(console, &survey, wanted.to.as_deref())?;
        let from = sources(console, &survey, wanted.from.as_deref(), to)?;
        let plan = taken(&survey, &from, to, slots);
        console.detail(format_args!("\nReady to move {} slots.\n  Source nodes:", plan.len()));
        let masters: Vec<&Member> = from.iter().filter_map(|id| survey.member(id)).collect();
        let show = |console: &mut dyn Console, m: &Member| {
            let text = m.described(survey.replicas_of(&m.id)).replace('\n', "\n    ");
            console.detail(format_args!("    {text}"));
        };
        masters.iter().for_each(|m| show(console, m));
        console.detail(format_args!("  Destination node:"));
        survey.member(&to).into_iter().for_each(|m| show(console, m));
        console.detail(format_args!("  Resharding plan:"));
        for run in plan.chunk_by(|a, b| plan.len() > MAX_LISTED_SLOTS && a.from == b.from) {
            let slots = match run {
                [one] => format!("slot {}", one.slot),
                _ => jobs::shown(&set_of(run.iter().map(|it| it.slot))),
            };
            console.detail(format_args!("    Moving {slots} from {}", run[0].from));
        }
        if plan.is_empty() {
            return Err(failed("the source nodes have no slots"));
        }
        if plan.len() < slots {
            console.warn(format_args!("The source nodes have {} slots only.", plan.len()));
        }
        propose(console, run, &mut survey, options, &plan)
    })
}

/// `reshard --ranges`: moves these slots to the master `to`, from whichever masters own them. Slots that
/// it owns already are left out, so the same call finishes the work of an interrupted one.
///
/// # Errors
/// As [`reshard`].
pub fn move_slots(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    (slots, to): (&[u16], &str),
    options: &MoveOptions,
) -> Result<()> {
    let slots = choose::existing(slots)?;
    change(console, |console, run| {
        let mut survey = put_in_order(console, run, entry, access, options, "resharding")?;
        let to = target(console, &survey, Some(to))?;
        let plan = choose::gathered(&survey, &slots, to);
        let (name, count) = (survey.called(&to), counted(plan.len(), "slot"));
        if plan.is_empty() {
            // An interrupted run may have ended before the snapshot.
            run.receivers.push(to);
            return Ok(format!("{name} owns the {} already.", jobs::shown(&slots)));
        }
        console.detail(format_args!("\nReady to move {count} to {name}."));
        propose(console, run, &mut survey, options, &plan)
    })
}

/// Plans the moves of a reshard, asks the operator, and makes them. All have one target.
fn propose(
    console: &mut dyn Console,
    run: &mut Run,
    survey: &mut Survey,
    options: &MoveOptions,
    plan: &[Move],
) -> Result<String> {
    let entry = quote(&survey.entry);
    move_all(console, run, survey, options, plan, |console, choice| {
        if !accepted(
            console,
            options.yes,
            "Do you want to proceed with the proposed reshard plan (yes/no)? ",
        )? {
            return Err(failed("the plan was not accepted: nothing was done"));
        }
        if let (Some(_), [first, ..]) = (choice.atomic, plan) {
            let ranges = ranges_text(&set_of(plan.iter().map(|it| it.slot))).replace(['[', ']'], "");
            console.say(format_args!(
                "If this run is interrupted, resume it with your login and --accept options and this command: slotproof cluster reshard {entry} --to {} --ranges {ranges}",
                first.to
            ));
        }
        Ok(())
    })
}

/// `rebalance`: moves slots so that each master has its share.
///
/// # Errors
/// As [`reshard`].
pub fn rebalance(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    wanted: &Rebalance,
    options: &MoveOptions,
) -> Result<()> {
    if wanted.simulate {
        // A simulation cancels no job.
        jobs::none_under_way(&mut Survey::take(entry, access)?)?;
    }
    change(console, |console, run| {
        let mut survey = put_in_order(console, run, entry, access, options, "rebalancing")?;
        let shares = wanted.shares(&survey)?;
        if shares.transfers.is_empty() {
            console.say(format_args!(
                "*** No rebalancing needed! All nodes are within the {:.2}% threshold.",
                wanted.threshold
            ));
            return Ok("No slot had to move.".into());
        }
        let (count, total) = (shares.involved.len(), shares.total);
        console.step_detail(format_args!("Rebalancing across {count} nodes. Total weight = {total:.2}"));
        for t in &shares.transfers {
            let (from, to) = (shares.involved[t.from].address(), shares.involved[t.to].address());
            console.detail(format_args!("Moving {} slots from {from} to {to}", t.slots));
        }
        if wanted.simulate {
            return Ok("This was a simulation: these slots were not moved.".into());
        }
        let plan = shares.moves();
        move_all(console, run, &mut survey, options, &plan, |_, _| Ok(()))
    })
}

/// Prints the ranges that move between each pair of masters. A short answer has one line.
fn show_ranges(console: &mut dyn Console, survey: &Survey, plan: &[Move]) {
    let mut pairs: BTreeMap<[NodeId; 2], Vec<u16>> = BTreeMap::new();
    plan.iter().for_each(|it| pairs.entry([it.from, it.to]).or_default().push(it.slot));
    let mut pairs = Vec::from_iter(pairs);
    pairs.sort_by_key(|(_, slots)| slots[0]);
    let lines = Vec::from_iter(pairs.into_iter().map(|([from, to], slots)| {
        format!("{} from {} to {}", jobs::shown(&set_of(slots)), survey.called(&from), survey.called(&to))
    }));
    let named = |end: fn(&Move) -> NodeId| match Vec::from_iter(BTreeSet::from_iter(plan.iter().map(end)))[..]
    {
        [one] => survey.called(&one),
        ref several => counted(several.len(), "master"),
    };
    let text = match &lines[..] {
        _ if console.is_verbose() => list("To move", &lines, lines.len()).join("\n"),
        [one] => format!("To move: {one}"),
        _ => format!(
            "To move: {} from {} to {}",
            counted(plan.len(), "slot"),
            named(|it| it.from),
            named(|it| it.to)
        ),
    };
    console.say(format_args!("{text}"));
}

/// The one way in which slots begin to move: waits until the shards are ready, lets the planner choose the
/// method, and makes the moves unless `confirm` objects.
fn move_all(
    console: &mut dyn Console,
    run: &mut Run,
    survey: &mut Survey,
    options: &MoveOptions,
    plan: &[Move],
    confirm: impl FnOnce(&mut dyn Console, &Choice) -> Result<()>,
) -> Result<String> {
    show_ranges(console, survey, plan);
    let mut gate = Gate::new(survey, options);
    answered::resume(console, run, survey, plan, &gate)?;
    run.narrow_to(console, survey, &Vec::from_iter(plan.iter().flat_map(|it| [it.from, it.to])))?;
    for to in BTreeSet::from_iter(plan.iter().map(|it| it.to)) {
        run.require(Goal::Owns(to, set_of(plan.iter().filter(|it| it.to == to).map(|it| it.slot))));
    }
    gate.before_plan(console, survey, plan)?;
    if !options.yes {
        run.release();
    }
    let choice = planner::choose(console, survey, plan, options)?;
    confirm(console, &choice)?;
    // The plan and the questions have taken time.
    answered::resume(console, run, survey, plan, &gate)?;
    jobs::none_under_way(survey).map_err(|e| e.and_line("No slot was moved").before_first_step())?;
    gate.after_plan(survey, &choice.checked);
    make(console, survey, options, plan, choice, gate)
}

/// Makes the moves in the chosen way.
fn make(
    console: &mut dyn Console,
    survey: &mut Survey,
    options: &MoveOptions,
    plan: &[Move],
    Choice { atomic, checked }: Choice,
    gate: Gate,
) -> Result<String> {
    let masters = BTreeSet::from_iter(plan.iter().flat_map(|it| [it.from, it.to]));
    let evicted = count_evictions(survey, &masters);
    let console: &mut dyn Console = &mut Tally::new(console, survey, plan, &checked);
    let ended = match atomic {
        Some(atomic) => Migration::new(console, survey, options.stall_time).behind(gate).run(
            atomic,
            plan,
            checked.targets_were_empty,
        ),
        None => move_keys(console, survey, options, plan, checked, gate),
    };
    let now = count_evictions(survey, &evicted.keys().copied().collect());
    let more = now.iter().map(|(id, keys)| keys.saturating_sub(evicted[id]));
    if let keys @ 1.. = more.fold(0, u64::saturating_add) {
        console.warn(format_args!(
            "The sources and targets have evicted {} meanwhile.",
            counted(keys as usize, "key")
        ));
    }
    ended?;
    Ok(format!("Moved {}. Next: slotproof audit {}", counted(plan.len(), "slot"), quote(&survey.entry)))
}

/// Returns those of these masters that can evict keys, and how many each has evicted since its start.
fn count_evictions(survey: &mut Survey, masters: &BTreeSet<NodeId>) -> BTreeMap<NodeId, u64> {
    let count = |id: &NodeId| {
        let reading = survey.peer(id).and_then(Reading::of_info).ok()?;
        Some((*id, reading.evicted_keys().filter(|_| reading.evicts() == Some(true))?))
    };
    masters.iter().filter_map(count).collect()
}

/// Finishes interrupted moves, and returns the survey of a cluster without faults.
fn put_in_order(
    console: &mut dyn Console,
    run: &mut Run,
    entry: &str,
    access: &Access,
    options: &MoveOptions,
    what: &str,
) -> Result<Survey> {
    options.terms()?;
    // Any open slot is finished below, and must not belong to a run that is still at work.
    run.begin_with_all(console, &Survey::take(entry, access)?)?;
    let (mut survey, mut found) = wait_for_agreement(entry, access)?;
    survey.last_databases()?;
    report(console, &survey, &found, false);
    if found_jobs::wait_for(console, &mut survey, options.yes, options.stall_time)? {
        (survey, found) = look_again(&survey)?;
    }
    let mut doubts = Vec::new();
    if resume_journals(console, &survey, false, &mut doubts)? {
        (survey, found) = look_again(&survey)?;
    }
    let open = survey.open_slots();
    let unfinished: Vec<Move> = open.iter().filter_map(finishable).collect();
    if !unfinished.is_empty() && unfinished.len() == open.len() {
        console.step(format_args!("{} open slots must be finished before {what}.", unfinished.len()));
        let question = "Do you want to finish these moves (yes/no)? ";
        if !accepted(console, options.yes, question)? {
            return Err(failed("the open slots were not finished: nothing was done"));
        }
        run.receivers.extend(unfinished.iter().map(|it| it.to));
        move_keys(
            console,
            &survey,
            options,
            &unfinished,
            Checked::default(),
            Gate::new(&survey, options).for_open_slots(),
        )
        // The moves that were asked for are not made, so a doubt becomes a failure.
        .map_err(|e| if is_doubt(&e) { failed(e.to_string()) } else { e })?;
        (survey, found) = wait_for_agreement(entry, access)?;
    }
    let good = found.is_covered();
    match survey.absent.iter().find(|a| a.is_master) {
        Some(absent) => {
            Err(failed(format!("*** Please fix your cluster problems before {what}: {}", absent.why)))
        }
        None if !good => {
            let advice =
                survey.advice_without_slots().unwrap_or_else(|| format!("slotproof cluster fix {entry}"));
            Err(failed(format!("*** Please fix your cluster problems before {what}: {advice}")))
        }
        None => {
            doubts.extend(read_back(console, &survey, false)?);
            if doubts.is_empty() {
                return Ok(survey);
            }
            Err(failed(format!(
                "no further slot was moved, because keys may be missing.\n{}",
                doubts.join("\n")
            )))
        }
    }
}

/// Warns of the targets that were replaced in an earlier guarded move, and restores the keys that it has
/// left in its journal. Returns whether there were any such keys.
pub(super) fn resume_journals(
    console: &mut dyn Console,
    survey: &Survey,
    may_lag: bool,
    doubts: &mut Vec<String>,
) -> Result<bool> {
    planner::replaced_targets(survey).iter().for_each(|text| console.warn(format_args!("{text}.")));
    if !has_saved_journals() {
        return Ok(false);
    }
    let mut operator = Operator::of_survey(survey)?;
    let ended = operator.resume_journals(may_lag);
    for text in operator.take_doubts() {
        // No later run finds this out again, and an error may end this one before its verdict.
        console.warn(format_args!("{text}."));
        doubts.push(text);
    }
    show_warnings(console, &mut operator);
    ended
}

pub(super) fn show_warnings(console: &mut dyn Console, operator: &mut Operator) {
    operator.take_warnings().iter().for_each(|text| console.warn(format_args!("{text}.")));
}

/// Returns the interrupted move that explains an open slot.
fn finishable(open: &OpenSlot) -> Option<Move> {
    match open.diagnosis() {
        Diagnosis::Halfway { from, to } | Diagnosis::Begun { from, to } => {
            Some(Move { slot: open.slot, from, to })
        }
        _ => None,
    }
}

/// Makes moves key by key. If it is stopped in between, the error says how to continue.
fn move_keys(
    console: &mut dyn Console,
    survey: &Survey,
    options: &MoveOptions,
    plan: &[Move],
    checked: Checked,
    mut gate: Gate,
) -> Result<()> {
    gate.before_keys(console, plan)?;
    let mut operator = operator(survey, options)?;
    operator.checked = checked;
    operator.max_rate = options.max_rate;
    operator.accepts_unchecked |= options.accepted.has_unchecked();
    let planned: BTreeMap<u16, &Move> = plan.iter().map(|it| (it.slot, it)).collect();
    // The slots that were begun and are not done.
    let mut begun: BTreeMap<u16, Told> = BTreeMap::new();
    let (mut done, mut unchecked, mut ready) = (0, 0, Ok(()));
    let is_guarded = plan.iter().all(|it| operator.guards(it).unwrap_or(false));
    let ended = operator.move_slots(plan, &mut |it, step| {
        // The survey does not know a master that has replaced another one since.
        let it = planned.get(&it.slot).copied().unwrap_or(it);
        let (is_done, is_batch) = (step == MoveStep::NodeAtOthers, matches!(step, MoveStep::Keys(_)));
        if step == MoveStep::Waiting && !begun.contains_key(&it.slot) {
            return if console.stopped() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
        }
        unchecked += usize::from(is_batch);
        let told = begun.entry(it.slot).or_insert_with(Told::nothing);
        let next = told.hear(console, survey, it, (done, plan.len()), step);
        if is_done {
            begun.remove(&it.slot);
            done += 1;
            gate.cleared = gate.cleared.saturating_sub(1);
        }
        if ready.is_ok() && next.is_continue() {
            let goes_on = plan.get(done).is_some_and(|next| (next.from, next.to) == (it.from, it.to));
            let has_replicas = survey.replicas_of(&it.from) + survey.replicas_of(&it.to) > 0;
            let is_cleared = is_guarded && has_replicas && goes_on && gate.cleared > 0;
            let is_due = !is_cleared || unchecked >= BATCHES_BETWEEN_CHECKS;
            if is_batch {
                ready = gate.after_batch();
            } else if is_done && begun.is_empty() && is_due {
                unchecked = 0;
                ready = gate.before_keys(console, plan.get(done..).unwrap_or_default());
            }
        }
        if ready.is_ok() { next } else { ControlFlow::Break(()) }
    });
    show_warnings(console, &mut operator);
    let ended = match ready.and(ended) {
        Ok(moved) if moved.stopped && done < plan.len() => {
            Err(interrupted(survey, &left_open(survey, plan, &begun), (done, plan.len())))
        }
        Ok(_) => Ok(()),
        Err(e) => Err(e.and_line(after_failure(survey, gate.look().ok(), plan, done))),
    };
    with_doubts(ended, &operator.take_doubts())
}

/// Says how far the moves have come after an error, and how to go on. A refused step may have had an
/// effect, so `now` is a new survey. `done` slots are known to have moved.
fn after_failure(survey: &Survey, now: Option<Survey>, plan: &[Move], done: usize) -> String {
    let (entry, all) = (&survey.entry, plan.len());
    let fix = format!(
        "slotproof cluster fix {entry} finishes the move, or takes it back if the target cannot take the keys"
    );

    let masters: BTreeMap<NodeId, &Member> =
        now.iter().flat_map(Survey::masters).map(|m| (m.id, m)).collect();
    // A source that has given away its last slot may be a replica by now.
    let answers = |it: &Move| {
        masters.contains_key(&it.to) && now.as_ref().is_some_and(|now| now.member(&it.from).is_some())
    };
    if !plan.iter().all(answers) {
        return format!(
            "At least {done} of {all} slots are moved. A master of the move does not answer or was replaced, so it is not \
             known which slots are open. slotproof cluster check {entry} shows them. If one is open, {fix}"
        );
    }
    let is_moved = |it: &&Move| masters.get(&it.to).is_some_and(|m| m.slots.contains(Slot::new(it.slot)));
    let moved = plan.iter().filter(is_moved).count();
    let open = set_of(masters.values().flat_map(|m| m.migrating.keys().chain(m.importing.keys())).copied());
    match open.len() {
        0 => format!("{moved} of {all} slots are moved, and no slot is open"),
        count => format!(
            "{moved} of {all} slots are moved. This leaves {} open: {}. {fix}",
            counted(count, "slot"),
            ranges_text(&open)
        ),
    }
}

/// Returns an operator that moves slots with these options.
pub(super) fn operator(survey: &Survey, how: &MoveOptions) -> Result<Operator> {
    let mut operator = Operator::of_survey(survey)?;
    for role in survey.roles() {
        role.master.into_iter().for_each(|master| operator.note_replica(role.id, master));
    }
    operator.batch = how.pipeline;
    operator.migrate_timeout_ms = how.timeout_ms;
    operator.replace = how.replace;
    operator.accepts_unchecked = how.plan_first == PlanFirst::Nothing;
    Ok(operator)
}

fn ask_number(console: &mut dyn Console) -> Result<usize> {
    loop {
        let answer = console.ask(&format!("How many slots do you want to move (from 1 to {SLOTS})? "))?;
        match answer.trim().parse() {
            Ok(n) if (1..=usize::from(SLOTS)).contains(&n) => return Ok(n),
            _ => {}
        }
    }
}

fn target(console: &mut dyn Console, survey: &Survey, given: Option<&str>) -> Result<NodeId> {
    if let Some(name) = given {
        return master(survey, name).ok_or_else(|| failed(unknown(name)));
    }
    loop {
        let name = console.ask("What is the receiving node ID? ")?;
        match master(survey, name.trim()) {
            Some(id) => return Ok(id),
            None => console.say(format_args!("{}", unknown(name.trim()))),
        }
    }
}

fn sources(
    console: &mut dyn Console,
    survey: &Survey,
    given: Option<&str>,
    to: NodeId,
) -> Result<Vec<NodeId>> {
    if let Some(given) = given {
        return choose::sources(survey, given, to);
    }
    let mut chosen: Vec<NodeId> = Vec::new();
    console.say(format_args!(
        "Please enter all the source node IDs.\n  Type 'all' to use all the nodes as source nodes for the hash slots.\n  Type \
         'done' once you entered all the source nodes IDs."
    ));
    loop {
        let name = console.ask(&format!("Source node #{}: ", chosen.len() + 1))?;
        match name.trim() {
            "all" => return Ok(all_sources(survey, to)),
            "done" if chosen.is_empty() => {
                console.say(format_args!("*** No source node was given."));
            }
            "done" => return Ok(chosen),
            name => match master(survey, name) {
                None => console.say(format_args!("{}", unknown(name))),
                Some(id) if id == to => {
                    console
                        .say(format_args!("*** It is not possible to use the target node as source node."));
                }
                Some(id) if chosen.contains(&id) => {}
                Some(id) => chosen.push(id),
            },
        }
    }
}

/// Surveys the cluster again after a repair.
pub(super) fn look_again(survey: &Survey) -> Result<(Survey, Findings)> {
    wait_for_agreement(&survey.entry, &survey.access)
}
