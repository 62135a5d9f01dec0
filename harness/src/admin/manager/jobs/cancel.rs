//! Cancels a job only in ways that lose no write.
//!
//! A cancel at the source ends its pause. If the target takes the slots afterwards, the writes that the
//! source has accepted meanwhile are lost (H03). So the source is only told when the target can no
//! longer take the slots:
//!
//! - Valkey has no cancel at the target. The source cancels before it has granted the slots.
//! - Redis cancels at the target first. The source follows when the target has confirmed it.
//! - A hand-over may be cancelled at any moment, because its voters decide where the slots are.
//!
//! Where a cancel depends on the state of the source, a script checks that state and cancels in one
//! step. With two requests, the state could change in between.

use slotproof_model::NodeId;
use slotproof_model::recipe::Atomic;

use super::record::{Phase, Record, VALKEY_STATES};
use crate::admin::client::info::refusal;
use crate::admin::manager::Survey;
use crate::admin::observe::Reading;
use crate::admin::resp::Value;
use crate::admin::{Result, failed};

/// Cancels all exports of a Valkey node. The arguments are lists of words: final states, states in
/// which a cancel is safe, and the jobs that may be cancelled. Returns 1 if it is too late for one of
/// them, and 2 if another export runs.
const CANCEL_EXPORTS: &str = "\
    local function has(list, word) return string.find(' '..list..' ', ' '..word..' ', 1, true) end \
    local any = false \
    for _, pairs_ in ipairs(redis.call('CLUSTER', 'GETSLOTMIGRATIONS')) do \
      local job = {} \
      for i = 1, #pairs_, 2 do job[pairs_[i]] = pairs_[i + 1] end \
      if job.operation == 'EXPORT' and not has(ARGV[1], job.state) then \
        if not has(ARGV[3], job.name) then return 2 end \
        if not has(ARGV[2], job.state) then return 1 end \
        any = true \
      end \
    end \
    if any then redis.call('CLUSTER', 'CANCELSLOTMIGRATIONS') end \
    return 0";

/// Cancels an export of Redis if it has failed already. The argument is its name.
const CANCEL_FAILED: &str = "\
    local job = redis.call('CLUSTER', 'MIGRATION', 'STATUS', 'ID', ARGV[1])[1] or {} \
    for i = 1, #job, 2 do \
      if job[i] == 'state' and job[i + 1] == 'failed' then redis.call('CLUSTER', 'MIGRATION', 'CANCEL', 'ID', ARGV[1]) end \
    end \
    return 0";

/// The result of [`cancel`]. In both cases the job ends within seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cancel {
    /// The target will not take the slots, unless the voters of a hand-over have decided that it does.
    Done,
    /// The target has taken the slots, or may still take them.
    TooLate,
}

/// Cancels the job `id` between two masters. A Valkey source can only cancel all its exports together,
/// so `others` names further jobs that may end.
///
/// # Errors
/// When the job cannot be cancelled safely. It goes on then.
pub(crate) fn cancel(
    survey: &mut Survey,
    atomic: Atomic,
    (from, to): (NodeId, NodeId),
    id: &str,
    others: &[&str],
) -> Result<Cancel> {
    if atomic == Atomic::Redis {
        return cancel_import(survey, (from, to), id);
    }
    if atomic == Atomic::HandOver {
        return cancel_handover(survey, from, &[&[id], others].concat());
    }
    // A target that deletes the keys of an import while its writes are paused ends with a failed assertion.
    let target = survey.peer(&to).and_then(|target| Reading::take_sections(target, &["clients"]));
    if let Ok(Reading { info: Err(why), .. }) = &target {
        return Err(failed(format!(
            "it is not known whether {} has paused its clients: {why}",
            survey.called(&to)
        )));
    }
    if target.is_ok_and(|target| target.is_paused() == Some(true)) {
        return Err(failed(format!("{} has paused its clients, and would crash", survey.called(&to))));
    }
    let states = |is_meant: fn(Phase) -> bool| {
        let meant = VALKEY_STATES.iter().filter(|(phase, _)| is_meant(*phase));
        meant.map(|(_, names)| *names).collect::<Vec<_>>().join(" ")
    };
    let (ended, early) = (states(|phase| phase >= Phase::Done), states(|phase| phase < Phase::HandingOver));
    let (source, ids) = (survey.peer(&from)?, [&[id], others].concat().join(" "));
    match source.call(&["EVAL_RO", CANCEL_EXPORTS, "0", &ended, &early, &ids])? {
        Value::Int(0) => Ok(Cancel::Done),
        Value::Int(1) => Ok(Cancel::TooLate),
        Value::Int(2) => Err(failed(format!("{} would cancel its other jobs too", source.address()))),
        other => Err(failed(format!("{}: EVAL_RO: {}", source.address(), refusal(&other)))),
    }
}

/// Cancels all exports of a Slotproof node, if each of them is a hand-over with one of these names.
fn cancel_handover(survey: &mut Survey, from: NodeId, ids: &[&str]) -> Result<Cancel> {
    let source = survey.peer(&from)?;
    let records = source.jobs_of(from, Atomic::HandOver)?.map_err(failed)?;
    let exports: Vec<_> = records.iter().filter(|r| !r.is_import && r.is_live()).collect();
    let may_end = |r: &&Record| r.atomic == Atomic::HandOver || r.phase < Phase::HandingOver;
    if !exports.iter().all(|r| ids.contains(&&*r.id) && may_end(r)) {
        return Err(failed(format!("{} would cancel its other jobs too", source.address())));
    }
    let words = ["CLUSTER", "CANCELSLOTMIGRATIONS"];
    match source.call(&words)? {
        Value::Status(_) => Ok(Cancel::Done),
        // The job has ended meanwhile.
        Value::Error(e) if e.starts_with("ERR ") => Ok(Cancel::TooLate),
        other => Err(source.unexpected(&words, &other)),
    }
}

fn cancel_import(survey: &mut Survey, (from, to): (NodeId, NodeId), id: &str) -> Result<Cancel> {
    let words = ["CLUSTER", "MIGRATION", "CANCEL", "ID", id];
    let target = survey.peer(&to)?;
    // The target has no such task if it has taken the slots, or if it was cancelled before.
    if target.count(&words)? == 0 {
        return Ok(Cancel::TooLate);
    }
    // A source that does not answer ends its part by itself.
    let _ = survey.peer(&from).and_then(|source| source.call(&words));
    Ok(Cancel::Done)
}

/// Removes a failed export from a Redis source, so that it accepts SETSLOT for these slots again.
///
/// # Errors
/// When the source refuses, or does not answer.
pub(crate) fn remove_left_over(survey: &mut Survey, from: &NodeId, id: &str) -> Result<()> {
    let source = survey.peer(from)?;
    match source.call(&["EVAL_RO", CANCEL_FAILED, "0", id])? {
        Value::Int(0) => Ok(()),
        other => Err(failed(format!("{}: EVAL_RO: {}", source.address(), refusal(&other)))),
    }
}
