//! The commands `check` and `info`, which print findings in the words of `redis-cli --cluster`.

use slotproof_model::SLOTS;

use crate::admin::client::Access;
use crate::admin::findings::replicas::{last_copies, stale_marks, with_lasting_marks};
use crate::admin::findings::{Finding, Findings, Kind, RESCUE, links, wait_for_agreement};
use crate::admin::manager::candidate::Start;
use crate::admin::manager::jobs::{Job, Jobs, shown};
use crate::admin::manager::masterless::is_empty_target;
use crate::admin::manager::shell::quote;
use crate::admin::manager::{
    Absent, Console, Event, EventKind, Survey, counted, left_unfinished, obstacle, ranges_text, set_of,
};
use crate::admin::{Result, failed};

/// `check`: prints the state of the cluster and everything that is wrong with it.
///
/// # Errors
/// When something is wrong, or a node does not answer.
pub fn check(console: &mut dyn Console, entry: &str, access: &Access, owners: bool) -> Result<()> {
    let (mut survey, found) = wait_for_agreement(entry, access)?;
    summary(console, &mut survey)?;
    report(console, &survey, &found, owners);
    let misplaced = report_misplaced(console, &mut survey)?;
    let jobs = Jobs::read(&mut survey)?;
    jobs.report(console, &survey);
    let hides_keys = report_hidden(console, &mut survey)?;
    let marks = with_lasting_marks(&survey)?.as_ref().map(stale_marks).unwrap_or_default();
    marks.iter().for_each(|it| console.warn(format_args!("The {it}.")));
    let remedy = report_links(console, &mut survey);
    survey.all_answer()?;
    if let Some(remedy) = remedy.map(String::from).or_else(|| survey.advice_without_slots()) {
        return Err(failed(format!("the cluster is not in order. {remedy}")));
    }
    let good = if owners { found.is_good() } else { found.is_covered() };
    if good
        && misplaced.is_empty()
        && !hides_keys
        && marks.is_empty()
        && !jobs.all.iter().any(Job::needs_repair)
    {
        return Ok(());
    }
    let remedy =
        left_unfinished(&mut survey)?.unwrap_or_else(|| format!("slotproof cluster fix {}", quote(entry)));
    Err(failed(format!("the cluster is not in order: {remedy}")))
}

/// Prints a line for each master that holds keys of closed slots which it does not own, and returns these findings.
pub(crate) fn report_misplaced(console: &mut dyn Console, survey: &mut Survey) -> Result<Vec<Finding>> {
    survey.count_foreign()?;
    let all = Vec::from_iter(Findings::of_keys(survey).of(Kind::MisplacedKeys).cloned());
    for group in all.chunk_by(|a, b| a.ids == b.ids) {
        let keys = counted(group.iter().filter_map(|it| it.keys).fold(0, usize::saturating_add), "key");
        let slots = ranges_text(&set_of(group.iter().filter_map(|it| it.slot)));
        let holder = survey.called(&group[0].ids[0]);
        console.warn(format_args!(
            "{holder} holds {keys} that no client finds: it does not own their slots {slots}."
        ));
    }
    Ok(all)
}

/// Prints a line for each master that hides keys, or whose job makes that unknown. Returns whether a
/// master is known to hide keys.
pub(crate) fn report_hidden(console: &mut dyn Console, survey: &mut Survey) -> Result<bool> {
    survey.count_hidden()?;
    let found = Findings::of_keys(survey);
    for it in &found.all {
        match it.kind {
            Kind::HiddenKeys => console
                .warn(format_args!("{it}. The lines above about single slots do not count these keys.")),
            Kind::HiddenByJob => console.say(format_args!("Not checked: {it}.")),
            _ => {}
        }
    }
    Ok(found.has(Kind::HiddenKeys))
}

/// Prints the replicas that lack a link, cannot log in, or may hold a last copy. Returns the remedy
/// if that needs an operator. `fix` repairs none of it.
fn report_links(console: &mut dyn Console, survey: &mut Survey) -> Option<&'static str> {
    survey.read_info();
    let mut remedy = None;
    let mut found = Findings::default();
    links::examine(survey, &mut found);
    for it in &found.all {
        let name = survey.called(&it.ids[0]);
        match (it.kind, &it.detail) {
            // A replica whose SYNC is refused shows a transfer during each attempt.
            (Kind::ReplicaWithoutLink | Kind::Copying, Some(why)) => {
                console.problem(format_args!("The replica {name} cannot copy its master: {why}."));
                remedy = Some("Give each replica a masterauth and a masteruser that its master accepts");
            }
            (Kind::RefusedLogin, Some(why)) => {
                console.warn(format_args!("The replica {name} cannot connect again: {why}."))
            }
            (Kind::ReplicaWithoutLink, None) => {
                console.say(format_args!("The replica {name} has no link to its master at the moment."))
            }
            _ => {}
        }
    }
    for copy in last_copies(survey) {
        console.warn(format_args!("The replica {copy}."));
        // A shard without a master fails the check anyway, and has its own remedy.
        if copy.kind != Kind::CopyWithoutMaster {
            remedy = Some(RESCUE);
        }
    }
    remedy
}

/// `info`: prints the keys, slots and replicas of each master.
///
/// # Errors
/// When a node does not answer.
pub fn info(console: &mut dyn Console, entry: &str, access: &Access) -> Result<()> {
    let mut survey = Survey::take(entry, access)?;
    summary(console, &mut survey)?;
    explain_missing_failovers(console, &mut survey)?;
    survey.all_answer()
}

/// Prints for each master that does not answer why no replica has replaced it.
fn explain_missing_failovers(console: &mut dyn Console, survey: &mut Survey) -> Result<()> {
    let dead = survey.missed().filter(|absent| absent.has_slots || is_empty_target(survey, &absent.id));
    let dead: Vec<_> = dead.map(|Absent { id, address, .. }| (*id, address.clone())).collect();
    for (master, address) in dead {
        let replicas: Vec<_> =
            survey.members.iter().filter(|m| m.master == Some(master)).map(|m| (m.id, m.address())).collect();
        if replicas.is_empty() {
            console.warn(format_args!("{address} has no replica that answers, so nothing replaces it."));
        }
        for (replica, at) in replicas {
            let why = obstacle(survey, &replica, Start::Failure)?
                .unwrap_or_else(|| "it has not been elected yet".into());
            console.warn(format_args!("{at} does not replace {address}: {why}."));
        }
    }
    Ok(())
}

fn summary(console: &mut dyn Console, survey: &mut Survey) -> Result<()> {
    let (mut keys, mut masters) = (0, 0);
    for i in 0..survey.members.len() {
        let replicas = survey.replicas_of(&survey.members[i].id);
        let member = &mut survey.members[i];
        if member.is_master() {
            let mut own = 0usize;
            for database in member.peer.databases()? {
                own = own.saturating_add(member.peer.in_database(database, |it| it.size())?);
            }
            (keys, masters) = (own.saturating_add(keys), masters + 1);
            let (address, short, slots) = (member.address(), &member.id.as_str()[..8], member.slots.len());
            let text = format!("{address} ({short}...) -> {own} keys | {slots} slots | {replicas} slaves.");
            console.event(&Event::new(EventKind::Keys, text).about(member, replicas).with_keys(own));
        }
    }
    console.event(&Event::new(EventKind::Ok, format!("{keys} keys in {masters} masters.")).with_keys(keys));
    console.say(format_args!("{:.2} keys per slot on average.", keys as f64 / f64::from(SLOTS)));
    Ok(())
}

/// Prints the state of a cluster in the words of `redis-cli`, with explanations below them.
pub(crate) fn report(console: &mut dyn Console, survey: &Survey, found: &Findings, owners: bool) {
    console.step_detail(format_args!("Performing Cluster Check (using node {})", survey.entry));
    for member in &survey.members {
        let replicas = survey.replicas_of(&member.id);
        console.event(
            &Event::new(EventKind::Node, member.described(replicas)).about(member, replicas).into_detail(),
        );
    }
    for absent in &survey.absent {
        let role = if absent.is_master { "master" } else { "slave" };
        console.warn(format_args!("The {role} {} does not answer: {}", absent.id, absent.why));
    }
    if found.agree() {
        console.ok_detail(format_args!("All nodes agree about slots configuration."));
    } else {
        console.problem(format_args!("Nodes don't agree about configuration!"));
        let differences = found.of(Kind::Stranger).chain(found.of(Kind::DifferentOwners));
        differences.for_each(|it| console.detail(format_args!("    {it}.")));
    }
    found
        .of(Kind::ShardWithoutMaster)
        .for_each(|it| console.problem(format_args!("A shard has no master: {it}.")));
    console.step_detail(format_args!("Check for open slots..."));
    for member in survey.masters() {
        for (state, slots) in [("migrating", &member.migrating), ("importing", &member.importing)] {
            if !slots.is_empty() {
                let (node, slots) = (member.address(), list(slots.keys()));
                console.warn_detail(format_args!("Node {node} has slots in {state} state {slots}."));
            }
        }
    }
    if found.has(Kind::OpenSlot) {
        let slots = survey.marked_slots();
        let slots = if console.is_verbose() { list(slots.iter()) } else { shown(&set_of(slots)) };
        console.warn(format_args!("The following slots are open: {slots}."));
        found.of(Kind::OpenSlot).for_each(|it| console.detail(format_args!("    {it}.")));
    }
    console.step_detail(format_args!("Check slots coverage..."));
    if !found.has(Kind::SlotWithoutOwner) {
        console.ok_detail(format_args!("All {SLOTS} slots covered."));
    } else {
        console.problem(format_args!("Not all {SLOTS} slots are covered by nodes."));
        console.say(format_args!("    no node that answers owns {}.", ranges_text(&survey.uncovered())));
    }
    if !owners {
        return;
    }
    console.step(format_args!("Check for multiple slot owners..."));
    if !found.has(Kind::SlotWithSeveralOwners) {
        console.ok(format_args!("No multiple owners found."));
    }
    for (slot, owners) in found.of(Kind::SlotWithSeveralOwners).filter_map(|it| Some((it.slot?, &it.ids))) {
        console.warn(format_args!("Slot {slot} has {} owners:", owners.len()));
        owners.iter().for_each(|id| console.say(format_args!("    {}", survey.called(id))));
    }
}

fn list<'a>(slots: impl Iterator<Item = &'a u16>) -> String {
    slots.map(u16::to_string).collect::<Vec<_>>().join(",")
}
