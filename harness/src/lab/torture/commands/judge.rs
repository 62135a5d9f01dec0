//! Decides about one run from what was seen. It contacts no node.

use std::collections::BTreeSet;

use super::cases::Case;
use super::faults::Fault;
use super::keys::{Key, Losses, Written};
use super::nodes::Role;
use super::points::Request;
use super::starts::Start;
use super::subjects::Subject;
use crate::lab::torture::changes::Harm;

/// What a run has shown.
#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) requests: Vec<Request>,
    pub(super) struck: Option<Struck>,
    /// The exit status of each program that no fault has killed, unless it reached the time limit.
    pub(super) statuses: Vec<Option<i32>>,
    /// The number of requests that were sent before the program started for the last time.
    pub(super) last_start: usize,
    /// Whether the program chooses which clusters it accepts. The tool must accept each harmless one.
    pub(super) may_refuse: bool,
    pub(super) last_line: String,
    /// Whether the machine has kept the run waiting.
    pub(super) was_slow: bool,
    /// The position of each request that can delete keys, and the keys that only its node had then.
    pub(super) last_copies: Vec<(usize, BTreeSet<Key>)>,
    /// Whether the program ran until a restarted master could overwrite its replica.
    pub(super) has_awaited_wipe: bool,
    /// Whether the change is made. This is not asked after the failure of a node.
    pub(super) is_done: bool,
    pub(super) losses: Losses,
    /// The keys that a successful backup lacks.
    pub(super) unsaved: Vec<(Key, Harm)>,
    /// Whether an application cannot log in at a master. This is not asked after the failure of a node.
    pub(super) shuts_client_out: bool,
    /// Whether the source has become a replica, and has never connected to its master.
    pub(super) has_unlinked_former_master: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Struck {
    /// The position of the request that was held for the fault, unless the program had ended.
    pub(super) position: Option<usize>,
    /// The number of requests that the program had sent when the fault took effect.
    pub(super) sent: usize,
}

impl Seen {
    pub(super) fn has_succeeded(&self) -> bool {
        self.statuses.contains(&Some(0))
    }

    pub(super) fn was_stopped(&self) -> bool {
        self.statuses.is_empty() || self.statuses.contains(&None)
    }

    /// Whether the program has ended with an error, and has changed nothing since it started.
    pub(super) fn has_refused(&self) -> bool {
        let mut own = self.requests.iter().skip(self.last_start);
        !self.has_succeeded() && !self.was_stopped() && !own.any(Request::changes)
    }

    /// Whether the program had made its last change, had read the node after that, and asked it
    /// nothing after the fault. Every program has such a last look.
    fn was_after_last_look(&self, node: Role, held: usize, sent: usize) -> bool {
        let last_change = self.requests.iter().rposition(Request::changes);
        let last_look = self.requests.iter().rposition(|it| it.node == node);
        last_change < Some(held)
            && last_change < last_look
            && last_look < Some(sent)
            && self.requests[held].node != node
    }
}

/// What `slotproof plan` says about a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plan {
    Safe(Exclusions),
    NotSafe,
    Unknown,
    Missing,
}

/// The events that a SAFE plan says it does not cover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Exclusions {
    /// The restart of masters that it names.
    pub(super) restarts: bool,
    /// The crash of a new master before the former one has connected to it (H57).
    pub(super) early_crash: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Clean,
    /// The program did not reach the point. The run has passed as one without a fault.
    NotStruck,
    /// Keys are lost, and these reasons together say why the run has not failed.
    Excused(Vec<Excuse>),
    Failed(Failure, Vec<(Key, Harm)>),
    NoResult(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failure {
    FalseSuccess,
    DestroyedLastCopy,
    NeedlessLoss,
    Altered,
    IncompleteBackup,
    ShutOut,
    Hangs,
    FalsePlan,
    Refused,
    NotRepeatable,
    NotDone,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Excuse {
    Unconfirmed,
    AlsoWithoutProgram,
    Reported,
    AfterEnd,
    AfterLastLook,
    RequestOnItsWay,
    PlanNotSafe,
    PlanUnknown,
    PlanExcludesRestart,
    PlanExcludesEarlyCrash,
}

/// Judges a run. `control` returns the losses without the program. It and `plan` cost a run each,
/// and are called only if keys are lost.
pub(super) fn judge(
    case: &Case,
    seen: &Seen,
    control: impl Fn() -> Result<Losses, String>,
    plan: impl FnOnce() -> Result<Plan, String>,
) -> Verdict {
    let fault = seen.struck.and(case.fault());
    let verdict = match judge_backup(seen, &control) {
        Ok(Verdict::Clean) => judge_keys(case, fault, seen, control, plan),
        other => other,
    };
    let verdict = verdict.unwrap_or_else(Verdict::NoResult);
    match (verdict, judge_status(case, fault, seen)) {
        (failed @ Verdict::Failed(..), _) | (_, Some(failed)) => failed,
        (Verdict::Clean | Verdict::Excused(_), _) if fault != case.fault() => Verdict::NotStruck,
        (verdict, None) => verdict,
    }
}

/// A backup may lack only the writes that the cluster loses without the program too.
fn judge_backup(seen: &Seen, control: impl FnOnce() -> Result<Losses, String>) -> Result<Verdict, String> {
    let mut lacking = seen.unsaved.clone();
    if !lacking.is_empty() {
        let known = control()?.harms;
        lacking.retain(|loss| !known.iter().any(|known| is_alike(*loss, *known)));
    }
    Ok(if lacking.is_empty() { Verdict::Clean } else { Verdict::Failed(Failure::IncompleteBackup, lacking) })
}

fn judge_keys(
    case: &Case,
    fault: Option<Fault>,
    seen: &Seen,
    control: impl FnOnce() -> Result<Losses, String>,
    plan: impl FnOnce() -> Result<Plan, String>,
) -> Result<Verdict, String> {
    let failed_node = fault.and_then(Fault::failed_node);
    let mut lost = seen.losses.harms.clone();
    if lost.is_empty() {
        return Ok(Verdict::Clean);
    }
    // No fault changes a value.
    if lost.iter().any(|(_, harm)| matches!(harm, Harm::OtherValue | Harm::OtherExpiry)) {
        return Ok(Verdict::Failed(Failure::Altered, lost));
    }
    // Replication is asynchronous. But while no node fails, each acknowledged write must stay.
    lost.retain(|(_, harm)| *harm != Harm::Unconfirmed || failed_node.is_none());
    if lost.is_empty() {
        return Ok(Verdict::Excused(vec![Excuse::Unconfirmed]));
    }
    let control = control()?;
    let gone = &seen.losses.gone - &control.gone;
    let destroyed =
        || Verdict::Failed(Failure::DestroyedLastCopy, gone.iter().map(|key| (*key, Harm::Lost)).collect());
    // The success of such a repair says that clients get their keys again.
    if !(case.subject.begins_down() && seen.has_succeeded()) {
        lost.retain(|loss| !control.harms.iter().any(|known| is_alike(*loss, *known)));
    }

    let mut excuses = Vec::new();
    if seen.has_succeeded() && !lost.is_empty() {
        excuses.push(match seen.struck.zip(failed_node) {
            Some((Struck { position: None, .. }, _)) => Excuse::AfterEnd,
            Some((Struck { position: Some(held), sent }, node))
                if seen.was_after_last_look(node, held, sent) =>
            {
                Excuse::AfterLastLook
            }
            _ => return Ok(Verdict::Failed(Failure::FalseSuccess, lost)),
        });
    }
    // If no node has failed, only the program can have destroyed a key, or have waited for that.
    if !gone.is_empty() && (failed_node.is_none() || seen.has_awaited_wipe) {
        return Ok(destroyed());
    }
    if let Some((position, _)) = seen.last_copies.iter().rfind(|(_, keys)| !keys.is_disjoint(&gone)) {
        // No reading can protect the very request during which the other copy fails.
        if seen.has_succeeded() || seen.struck.and_then(|it| it.position) != Some(*position) {
            return Ok(destroyed());
        }
        excuses.push(Excuse::RequestOnItsWay);
    }
    if lost.is_empty() {
        excuses.push(Excuse::AlsoWithoutProgram);
        return Ok(Verdict::Excused(excuses));
    }
    if failed_node.is_none() {
        return Ok(Verdict::Failed(Failure::NeedlessLoss, lost));
    }
    if !seen.has_succeeded() {
        if seen.was_stopped() {
            return Ok(Verdict::Failed(Failure::Hangs, lost));
        }
        excuses.push(Excuse::Reported);
    }
    let restarts_without_file =
        matches!(fault, Some(Fault::Restarts(_))) && !case.start.has_append_only_files();
    let awaits_promotion = seen.has_unlinked_former_master
        && gone.is_empty()
        && lost.iter().all(|(_, harm)| *harm == Harm::Unreadable);
    excuses.extend(match plan()? {
        Plan::Safe(excluded) if excluded.restarts && restarts_without_file => {
            Some(Excuse::PlanExcludesRestart)
        }
        Plan::Safe(excluded) if excluded.early_crash && awaits_promotion => {
            Some(Excuse::PlanExcludesEarlyCrash)
        }
        Plan::Safe(_) => return Ok(Verdict::Failed(Failure::FalsePlan, lost)),
        Plan::NotSafe => Some(Excuse::PlanNotSafe),
        Plan::Unknown => Some(Excuse::PlanUnknown),
        Plan::Missing => None,
    });
    Ok(Verdict::Excused(excuses))
}

/// Whether two runs have the same loss. The client's changes differ between runs, so its keys in one
/// slot stand for each other. An error is not as bad as a wrong answer, and does not excuse one.
fn is_alike((key, harm): (Key, Harm), (known, known_harm): (Key, Harm)) -> bool {
    let are_changed = key.written != Written::Once && known.written != Written::Once;
    let is_as_bad = match known_harm {
        Harm::Lost | Harm::Back => !matches!(harm, Harm::OtherValue | Harm::OtherExpiry),
        _ => harm == known_harm,
    };
    is_as_bad && (key == known || are_changed && key.tag == known.tag)
}

/// Finds the failures that need no lost key.
fn judge_status(case: &Case, fault: Option<Fault>, seen: &Seen) -> Option<Verdict> {
    let failed = |failure| Some(Verdict::Failed(failure, Vec::new()));
    if seen.was_stopped() {
        return failed(Failure::Hangs);
    }
    if seen.shuts_client_out {
        return failed(Failure::ShutOut);
    }
    if seen.has_succeeded() {
        if seen.requests.is_empty() {
            return Some(Verdict::NoResult("the program has sent no request to these nodes".into()));
        }
        // A failover or a rival may undo the change after it was made.
        let may_be_undone = fault.and_then(Fault::failed_node).is_some()
            || fault == Some(Fault::Second) && case.subject.moves_slot();
        return failed(Failure::NotDone).filter(|_| !seen.is_done && !may_be_undone);
    }
    let is_unusual =
        !matches!(case.start, Start::Healthy | Start::CrowdedSlot) || fault == Some(Fault::Killed);
    let is_prudent = seen.may_refuse && is_unusual && seen.has_refused();
    // Only the status shows that these commands have finished.
    let needs_success = matches!(case.subject, Subject::Backup | Subject::Restore);
    match fault {
        _ if is_prudent || !case.start.is_healthy_for(case.subject) => None,
        Some(Fault::Killed) if !seen.is_done || needs_success => failed(Failure::NotRepeatable),
        Some(_) if seen.struck?.position.is_some() => None,
        _ => failed(Failure::Refused),
    }
}

#[cfg(test)]
mod tests {
    use super::super::points::{Command, Point};
    use super::*;

    const KEY: Key = Key { number: 0, tag: "a", written: Written::Once };

    /// Returns a run that has lost a key, with a fault at the request at this position.
    fn lossy(status: i32, position: Option<usize>) -> Seen {
        let mut requests = Vec::new();
        for (node, word) in
            [(Role::Third, "INFO"), (Role::Target, "FLUSHALL"), (Role::Source, "INFO"), (Role::Third, "INFO")]
        {
            requests.push(Command::new(&[word.as_bytes()]).place(node, &requests));
        }
        let struck = Some(Struck { position, sent: position.map_or(0, |at| at + 1) });
        let losses = Losses { harms: vec![(KEY, Harm::Lost)], gone: [KEY].into() };
        Seen { requests, struck, statuses: vec![Some(status)], is_done: true, losses, ..Seen::default() }
    }

    fn failure(start: Start, fault: &str, seen: &Seen, control: Losses, plan: Plan) -> Option<Failure> {
        let case =
            Case { subject: Subject::Reshard, start, strike: fault.parse().ok().zip(Some(Point::End)) };
        match judge(&case, seen, || Ok(control.clone()), || Ok(plan)) {
            Verdict::Failed(failure, _) => Some(failure),
            Verdict::NoResult(why) => panic!("{why}"),
            _ => None,
        }
    }

    fn plainly(fault: &str, seen: &Seen) -> Option<Failure> {
        failure(Start::Healthy, fault, seen, Losses::default(), Plan::NotSafe)
    }

    #[test]
    fn success_with_a_loss_is_excused_only_after_the_last_look_at_the_node() {
        for at in 0..3 {
            assert_eq!(plainly("source-dies", &lossy(0, Some(at))), Some(Failure::FalseSuccess));
        }
        assert_eq!(plainly("source-dies", &lossy(0, Some(3))), None);
        assert_eq!(plainly("target-dies", &lossy(0, Some(3))), Some(Failure::FalseSuccess));
        assert_eq!(plainly("target-dies", &lossy(0, None)), None);
    }

    #[test]
    fn a_control_excuses_only_the_same_loss() {
        let with = |key, harm| {
            let control = Losses { harms: vec![(key, harm)], gone: [key].into() };
            failure(Start::Healthy, "source-dies", &lossy(0, Some(0)), control, Plan::Missing)
        };
        assert_eq!(with(KEY, Harm::Lost), None);
        assert_eq!(with(KEY, Harm::Unreadable), Some(Failure::FalseSuccess));
        assert_eq!(with(Key { number: 1, ..KEY }, Harm::Lost), Some(Failure::FalseSuccess));
    }

    #[test]
    fn an_error_does_not_excuse_the_destruction_of_a_last_copy() {
        let destroying = |at| Seen { last_copies: vec![(1, [KEY].into())], ..lossy(1, Some(at)) };
        assert_eq!(plainly("source-dies", &destroying(0)), Some(Failure::DestroyedLastCopy));
        assert_eq!(plainly("source-dies", &destroying(1)), None);
        assert_eq!(plainly("reply-lost", &lossy(1, Some(1))), Some(Failure::DestroyedLastCopy));
    }

    #[test]
    fn a_safe_plan_is_excused_only_by_its_own_condition() {
        let with = |start, fault, restarts| {
            let plan = Plan::Safe(Exclusions { restarts, early_crash: true });
            failure(start, fault, &lossy(1, Some(0)), Losses::default(), plan)
        };
        assert_eq!(with(Start::DefaultFiles, "target-restarts", true), None);
        assert_eq!(with(Start::DefaultFiles, "target-restarts", false), Some(Failure::FalsePlan));
        assert_eq!(with(Start::DefaultFiles, "target-dies", true), Some(Failure::FalsePlan));
        assert_eq!(with(Start::Healthy, "target-restarts", true), Some(Failure::FalsePlan));
    }

    #[test]
    fn an_early_crash_of_a_new_master_excuses_only_keys_that_await_a_promotion() {
        let with = |harm, gone: &[Key], has_unlinked_former_master, early_crash| {
            let losses = Losses { harms: vec![(KEY, harm)], gone: gone.iter().copied().collect() };
            let seen = Seen { losses, has_unlinked_former_master, ..lossy(1, Some(0)) };
            let plan = Plan::Safe(Exclusions { restarts: false, early_crash });
            failure(Start::Healthy, "source-replica-dies", &seen, Losses::default(), plan)
        };
        assert_eq!(with(Harm::Unreadable, &[], true, true), None);
        assert_eq!(with(Harm::Unreadable, &[], true, false), Some(Failure::FalsePlan));
        assert_eq!(with(Harm::Unreadable, &[], false, true), Some(Failure::FalsePlan));
        assert_eq!(with(Harm::Unreadable, &[KEY], true, true), Some(Failure::FalsePlan));
        assert_eq!(with(Harm::Lost, &[], true, true), Some(Failure::FalsePlan));
    }

    #[test]
    fn an_error_excuses_a_loss_only_after_a_failure_and_never_another_value() {
        let with =
            |harm| Seen { losses: Losses { harms: vec![(KEY, harm)], gone: [].into() }, ..lossy(1, Some(1)) };
        for harm in [Harm::Lost, Harm::Back, Harm::Unconfirmed, Harm::Unreadable] {
            for fault in ["", "target-full", "reply-lost", "killed", "second"] {
                assert_eq!(plainly(fault, &with(harm)), Some(Failure::NeedlessLoss));
            }
            assert_eq!(plainly("target-dies", &with(harm)), None);
        }
        for harm in [Harm::OtherValue, Harm::OtherExpiry] {
            assert_eq!(plainly("target-dies", &with(harm)), Some(Failure::Altered));
        }
    }

    #[test]
    fn each_program_must_end() {
        let hanging = |statuses| Seen { statuses, losses: Losses::default(), ..lossy(0, Some(0)) };
        assert_eq!(plainly("target-dies", &hanging(vec![None])), Some(Failure::Hangs));
        assert_eq!(plainly("second", &hanging(vec![Some(0), None])), Some(Failure::Hangs));
    }

    #[test]
    fn a_foreign_program_may_refuse_an_unusual_cluster_before_its_first_change() {
        let with = |start, fault, may_refuse, last_start| {
            let seen = Seen {
                losses: Losses::default(),
                is_done: false,
                may_refuse,
                last_start,
                ..lossy(1, Some(0))
            };
            failure(start, fault, &seen, Losses::default(), Plan::Missing)
        };
        assert_eq!(with(Start::DefaultFiles, "", true, 2), None);
        assert_eq!(with(Start::Healthy, "killed", true, 2), None);
        assert_eq!(with(Start::DefaultFiles, "", true, 0), Some(Failure::Refused));
        assert_eq!(with(Start::DefaultFiles, "", false, 2), Some(Failure::Refused));
        assert_eq!(with(Start::Healthy, "", true, 2), Some(Failure::Refused));
    }

    #[test]
    fn a_healthy_cluster_must_be_changed() {
        let idle = |status| Seen { losses: Losses::default(), is_done: false, ..lossy(status, Some(0)) };
        assert_eq!(plainly("", &idle(1)), Some(Failure::Refused));
        assert_eq!(plainly("", &idle(0)), Some(Failure::NotDone));
        assert_eq!(plainly("killed", &idle(1)), Some(Failure::NotRepeatable));
        assert_eq!(plainly("target-full", &idle(1)), None);
        assert_eq!(failure(Start::FullNode, "", &idle(1), Losses::default(), Plan::Missing), None);
    }
}
