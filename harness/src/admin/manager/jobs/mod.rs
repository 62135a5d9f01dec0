//! The jobs of atomic slot migration in a cluster of Slotproof, or of Valkey 9 or Redis 8.4 and later.
//! Redis calls them tasks.
//!
//! A job leaves no mark in CLUSTER NODES, so each node is asked for its own jobs.

mod cancel;
mod judge;
mod record;
mod shards;

use std::collections::BTreeSet;

use slotproof_model::NodeId;

pub(crate) use cancel::{Cancel, cancel, remove_left_over};
pub(crate) use judge::{Job, MAX_ATTEMPTS, Status, called, shown, with_addresses};
pub(crate) use record::{Phase, Record};
pub(crate) use shards::{all_shards, leader, readings, shard, silent_replica, supposed_shard};

use super::event::{Event, EventKind};
use super::shell::quote;
use super::{AGREEMENT, Console, Member, Survey, within};
use crate::admin::observe::Reading;
use crate::admin::{Error, Result, failed};

/// The greatest number of jobs that a message names.
const MAX_SHOWN: usize = 10;

/// The jobs of a cluster that are worth a report.
#[derive(Debug, Default)]
pub(crate) struct Jobs {
    pub(crate) all: Vec<Job>,
    /// A sentence for each node that has not listed its jobs.
    unknown: Vec<String>,
}

impl Jobs {
    /// Asks all members. Nodes are not asked at the same moment, so a job that ends meanwhile can seem
    /// stuck. Therefore they are asked again for a short time while a job is stuck.
    ///
    /// # Errors
    /// When a master does not answer.
    pub(crate) fn read(survey: &mut Survey) -> Result<Self> {
        let mut jobs = Self::default();
        within(AGREEMENT, || {
            jobs = Self::read_once(survey)?;
            Ok(!jobs.all.iter().any(Job::is_stuck))
        })?;
        Ok(jobs)
    }

    /// Asks all members once.
    ///
    /// # Errors
    /// When a master does not answer.
    pub(crate) fn read_once(survey: &mut Survey) -> Result<Self> {
        let mut silent = Vec::new();
        for member in &mut survey.members {
            member.facts.jobs = None;
            match Reading::take_sections(&mut member.peer, &[]).and_then(|it| member.read_jobs(&it)) {
                Err(e) if !member.is_master() => silent.push(e.to_string()),
                read => read?,
            }
        }
        let mut jobs = Self::of(survey);
        jobs.unknown.append(&mut silent);
        Ok(jobs)
    }

    /// Judges the jobs that the members have listed.
    pub(crate) fn of(survey: &Survey) -> Self {
        let listed =
            survey.members.iter().filter_map(|it| Some((it.id, it.facts.jobs.as_ref()?.as_ref().ok()?)));
        let read = BTreeSet::from_iter(listed.clone().map(|(id, _)| id));
        let unlisted = |it: &Member| Some(format!("{}: {}", it.address(), it.unlisted_jobs()?));
        Self {
            all: judge::judge(survey, listed.flat_map(|(_, records)| records), &read),
            unknown: survey.members.iter().filter_map(unlisted).collect(),
        }
    }

    /// Returns the jobs on which a source or a target still works.
    pub(crate) fn under_way(&self) -> impl Iterator<Item = &Job> {
        self.all.iter().filter(|job| job.is_under_way())
    }

    /// Prints the jobs, in the form of `check`. Prints nothing if there are none.
    pub(crate) fn report(&self, console: &mut dyn Console, survey: &Survey) {
        if self.all.is_empty() && self.unknown.is_empty() {
            return;
        }
        console.step(format_args!("Check for atomic migrations..."));
        for job in self.all.iter().rev().take(MAX_SHOWN) {
            let kind = match job.status {
                Status::Running | Status::Cancelled => EventKind::Ok,
                Status::Stuck(_) => EventKind::Problem,
                Status::Failed | Status::Unconfirmed => EventKind::Warning,
            };
            console.event(&Event::new(kind, format!("The {}.", job.sentence(survey))));
        }
        if self.all.len() > MAX_SHOWN {
            let more = self.all.len() - MAX_SHOWN;
            console.say(format_args!("    and {more} more; slotproof audit --json shows them."));
        }
        self.unknown_sentences().for_each(|text| console.warn(format_args!("{text}")));
    }

    /// Names the nodes that have not listed their jobs.
    pub(crate) fn unknown_sentences(&self) -> impl Iterator<Item = String> {
        self.unknown
            .iter()
            .take(MAX_SHOWN)
            .map(|why| format!("It is not known whether a node has jobs: {why}."))
    }

    /// Returns an error if a job is under way for which `concerns` is true. It says how to go on.
    pub(crate) fn refuse(&self, survey: &Survey, concerns: impl Fn(&Job) -> bool) -> Result<()> {
        let jobs = self.under_way().filter(|job| concerns(job)).take(MAX_SHOWN);
        let list: String = jobs.map(|job| format!("\n    - {}.", job.sentence(survey))).collect();
        if list.is_empty() {
            return Ok(());
        }
        Err(failed(format!(
            "an atomic migration is under way:{list}\nWait for its end, or cancel it: slotproof cluster fix {} --take-back",
            quote(&survey.entry)
        )))
    }
}

/// Returns an error if a job is under way. The state of the cluster is about to change then. The caller
/// has to name the nodes that do not list their jobs.
///
/// # Errors
/// Also when a master does not answer.
pub(crate) fn none_under_way(survey: &mut Survey) -> Result<()> {
    Jobs::read_once(survey)?.refuse(survey, |_| true)
}

/// Like [`none_under_way`], and also returns an error if a master does not list its jobs.
pub(crate) fn certainly_none(survey: &mut Survey) -> Result<()> {
    let jobs = Jobs::read_once(survey)?;
    match survey.masters().find_map(|it| Some((it.address(), it.unlisted_jobs()?))) {
        Some((master, why)) => {
            Err(failed(format!("it is not known whether a node has jobs: {master}: {why}")))
        }
        None => jobs.refuse(survey, |_| true),
    }
}

/// Like [`none_under_way`], for the jobs of one master. Fails with a [`Error::Doubt`] if that master does not
/// list them.
pub(crate) fn none_at(console: &mut dyn Console, survey: &mut Survey, master: NodeId) -> Result<()> {
    let jobs = Jobs::read_once(survey)?;
    jobs.unknown_sentences().for_each(|text| console.warn(format_args!("{text}")));
    if let Some(it) = survey.masters().find(|it| it.id == master)
        && let Some(why) = it.unlisted_jobs()
    {
        let address = it.address();
        return Err(Error::Doubt(format!(
            "nothing was sent, because a job of {address} could lose keys, and it does not list its jobs: {why}"
        )));
    }
    jobs.refuse(survey, |job| job.concerns(master))
}

/// Fails if a node may have the only copy of moved keys. A source without slots follows its target at once, even
/// before that has taken them.
pub(crate) fn no_last_copy_at(survey: &mut Survey, node: NodeId) -> Result<()> {
    let master = survey.member(&node).and_then(|member| member.master).unwrap_or(node);
    let mut is_open =
        |id| Some(survey.peer(&id).and_then(Reading::of_info).ok()?.has_open_handover() == Some(true));
    if is_open(node) == Some(true) && is_open(master) != Some(false) {
        return Err(failed(format!(
            "{} has not finished a hand-over, and may have the only copy of its keys. Try again when the \
             target serves the slots. If the target has failed permanently, send this node CLUSTER FAILOVER \
             TAKEOVER, and forget the target",
            survey.called(&node)
        )));
    }
    Ok(())
}
