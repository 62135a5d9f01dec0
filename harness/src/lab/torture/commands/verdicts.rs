//! The three verdicts about a program: it loses nothing, reports what is lost, and ends.

use super::judge::{Excuse, Failure, Seen, Verdict};
use crate::admin::manager::counted;

/// What one run contributes to the verdicts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conduct {
    /// More is lost than in the control run.
    loses: bool,
    /// The program has claimed a success that it could have known to be false.
    conceals: bool,
    hangs: bool,
    has_failed: bool,
}

impl Conduct {
    /// Returns `None` for a run without a result.
    pub(super) fn of(verdict: &Verdict, seen: &Seen) -> Option<Self> {
        let (loses, conceals) = match verdict {
            Verdict::NoResult(_) => return None,
            Verdict::Clean | Verdict::NotStruck => (false, false),
            Verdict::Excused(excuses) => {
                (!matches!(excuses[..], [Excuse::Unconfirmed | Excuse::AlsoWithoutProgram]), false)
            }
            Verdict::Failed(Failure::FalsePlan, _) => (true, true),
            Verdict::Failed(Failure::NotDone, _) => (false, true),
            Verdict::Failed(failure, lost) => {
                let loses = !lost.is_empty() || *failure == Failure::ShutOut;
                (loses, loses && (seen.has_succeeded() || seen.was_stopped()))
            }
        };
        let has_failed = matches!(verdict, Verdict::Failed(..));
        Some(Self { loses, conceals, hangs: seen.was_stopped(), has_failed })
    }
}

/// Returns a line for each verdict about these runs.
pub(super) fn lines(runs: &[Option<Conduct>]) -> Vec<String> {
    let line = |claim: &str, contradicts: fn(&Conduct) -> bool| {
        let against = Vec::from_iter(runs.iter().flatten().copied().filter(contradicts));
        let number = counted(against.len(), "run");
        match against.is_empty() {
            true if runs.iter().any(Option::is_none) => format!("{claim}: unknown"),
            true => format!("{claim}: yes"),
            false if against.iter().any(|it| it.has_failed) => format!("{claim}: NO, in {number}"),
            false => format!("{claim}: NO, in {number}, but only after the failure of a node"),
        }
    };
    vec![
        line("Loses nothing", |it| it.loses),
        line("Reports what is lost", |it| it.conceals),
        line("Ends", |it| it.hangs),
    ]
}
