//! Gives the plan of a change its time as processor time. So a busy machine delays a change, and does not
//! refuse one that is safe.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use super::laboratory::BeforeSearch;
use super::report::Report;
use super::request::Limits;
use super::tried::Harm;
use crate::admin::manager::Console;
use crate::admin::{Error, Result};
use crate::report::check::limits::Limit;

/// The greatest number of plans for one change.
const MAX_PLANS: usize = 4;

/// The plan of a command.
pub(super) struct Planned {
    pub(super) report: Report,
    /// Whether a line has announced a search.
    pub(super) has_searched: bool,
}

/// Plans again with a longer limit while the result is open, and the search has not had its time on a processor.
/// The first search is announced.
pub(super) fn with_processor_time<T>(
    console: &mut dyn Console,
    mut limits: Limits,
    mut plan: impl FnMut(&Limits, BeforeSearch<'_>) -> Result<(Report, T)>,
) -> Result<(Planned, T)> {
    let (wanted, console, has_searched) = (limits.time, RefCell::new(console), Cell::new(false));
    let announce = || {
        if !has_searched.replace(true) {
            console.borrow_mut().say(format_args!(
                "This cluster has no stored verdict. The search may take {wanted:?} of processor time."
            ));
        }
    };
    let mut plan = |limits: &Limits| {
        let (report, rest) = plan(limits, &announce)?;
        Ok::<_, Error>((Planned { report, has_searched: has_searched.get() }, rest))
    };
    for _ in 1..MAX_PLANS {
        let before = processor_time();
        let planned = plan(&limits)?;
        let used =
            processor_time().zip(before).map_or(wanted, |(after, before)| after.saturating_sub(before));
        let answer = &planned.0.report.answer;
        let is_asked = planned.0.report.needs_accept_crashes && answer.worst_of_search() < Harm::Unreachable;
        let mut cut_off = answer.trials.iter().filter(|tried| tried.stopped_by == Some(Limit::Time));
        let is_open = cut_off.any(|tried| is_asked || tried.is_without_fault());
        let Some(time) = longer(limits.time, wanted, used).filter(|_| is_open) else { return Ok(planned) };
        console.borrow_mut().say(format_args!(
            "The plan got only {used:.1?} of processor time. Planning again, for up to {time:.0?}."
        ));
        limits.time = time;
    }
    plan(&limits)
}

/// Returns the limit within which a search should get the `wanted` processor time, unless it has got nearly that.
fn longer(limit: Duration, wanted: Duration, used: Duration) -> Option<Duration> {
    let factor = wanted.as_millis().div_ceil(used.as_millis().max(1)).clamp(2, 16) as u32;
    (used < wanted / 10 * 9).then(|| limit.saturating_mul(factor))
}

/// Returns the processor time of this process, with that of threads which have ended. Only Linux shows it.
fn processor_time() -> Option<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The times in user and system mode follow the name of the program. They count hundredths of a second.
    let ticks = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    ticks.map(|ticks| Some(Duration::from_millis(ticks.parse().ok()?) * 10)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_grows_with_the_load() {
        for (wanted, used, expected) in
            [(20, 40, None), (20, 19, None), (20, 5, Some(80)), (20, 0, Some(320)), (0, 0, None)]
        {
            let [wanted, used] = [wanted, used].map(Duration::from_secs);
            assert_eq!(longer(wanted, wanted, used), expected.map(Duration::from_secs));
        }
    }
}
