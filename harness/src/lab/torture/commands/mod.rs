//! The *sweep*: a program changes a cluster of real servers again and again, each time with one
//! fault at another request. A judge then reads the keys, and says whether the program loses nothing,
//! reports what is lost, and ends.
//!
//! A *case* is a command (`subjects`), the state in which it begins (`starts`), and a fault
//! (`faults`) at a request (`points`). `run` executes one case and `judge` decides about it.
//!
//! **Nothing that observes or judges uses `admin`, except for its RESP connection.** So a wrong
//! reading in the tool cannot hide itself here.

mod addresses;
mod backups;
mod cases;
mod faults;
mod healing;
mod judge;
mod keys;
mod nodes;
mod options;
mod pace;
mod points;
mod program;
mod report;
mod run;
mod starts;
mod subjects;
mod tap;
mod verdicts;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use clap::ValueEnum;

use self::cases::Case;
use self::judge::{Failure, Plan, Verdict};
use self::keys::Losses;
pub use self::options::Options;
use self::options::Setting;
use self::pace::Pace;
use self::points::Point;
use self::report::Outcome;
pub use self::report::Report;
use super::rounds::in_parallel;

/// How often a run begins before it counts as without result.
const ATTEMPTS: u32 = 3;

/// Runs the sweep. `own` is this tool. `tell` gets a line for each run, and whether that line is
/// more than a sign of progress.
///
/// # Errors
/// When the server does not start, or the options select no run. The error of a single run is part
/// of the report.
pub fn run(own: &Path, options: &Options, tell: &(dyn Fn(&str, bool) + Sync)) -> io::Result<Report> {
    let setting = Setting::find(own, options)?;
    let sweep =
        Sweep { setting: &setting, tell, pace: Pace::default(), controls: Cache::new(), plans: Cache::new() };
    let run_all = |cases: Vec<Case>| {
        let ended = AtomicUsize::new(1);
        in_parallel(options.jobs, cases.iter(), |case| {
            let outcome = sweep.decide(case)?;
            let line = format!("{}/{} {outcome}", ended.fetch_add(1, Ordering::Relaxed), cases.len());
            tell(&line, options.verbose);
            if let Some(output) = outcome.complaint().filter(|_| options.verbose && case.strike.is_none()) {
                tell(&format!("  output of {case}: {output}"), true);
            }
            Ok(outcome)
        })
    };
    let mut outcomes = run_all(cases::without_fault(&setting))?;
    let requests = outcomes.iter().map(|it| (it.case.clone(), &it.requests[..])).collect();
    let with_fault = cases::with_fault(&setting, &requests);
    outcomes.extend(run_all(with_fault)?);
    if outcomes.is_empty() {
        return Err(io::Error::other("these options select no run that is possible with this server"));
    }
    Ok(Report::new(&setting, outcomes))
}

struct Sweep<'a> {
    setting: &'a Setting<'a>,
    tell: &'a (dyn Fn(&str, bool) + Sync),
    pace: Pace,
    controls: Cache<Losses>,
    plans: Cache<Plan>,
}

impl Sweep<'_> {
    /// Runs a case until it has a result, and keeps its files if it has not passed.
    fn decide(&self, case: &Case) -> io::Result<Outcome> {
        let mut attempt = 1;
        loop {
            let turn = self.pace.admit();
            let (seen, files) = run::with_program(self.setting, case);
            drop(turn);
            let verdict = match &seen {
                Ok(seen) => {
                    judge::judge(case, seen, || self.control(case, seen.struck.is_some()), || self.plan(case))
                }
                Err(e) => Verdict::NoResult(e.to_string()),
            };
            let repeats = match verdict {
                Verdict::NoResult(_) => attempt < ATTEMPTS,
                // A program may rightly refuse nodes that answer late. A loss is never tried again.
                Verdict::Failed(Failure::Refused | Failure::NotRepeatable, _) => {
                    attempt < ATTEMPTS && seen.as_ref().is_ok_and(|it| it.was_slow)
                }
                Verdict::NotStruck => attempt == 1,
                _ => false,
            };
            if repeats {
                let outcome = Outcome::new(case, verdict, None, attempt);
                let output = seen.map(|it| format!(" ({})", it.last_line)).unwrap_or_default();
                (self.tell)(&format!("Beginning again: {outcome}{output}"), self.setting.options.verbose);
                attempt += 1;
                continue;
            }
            let options = self.setting.options;
            if let Some(kept) = &options.keep
                && (options.at.is_some() || verdict != Verdict::Clean)
            {
                let directory = kept.join(case.file_name());
                std::fs::create_dir_all(&directory)?;
                files.iter().try_for_each(|(name, text)| std::fs::write(directory.join(name), text))?;
            }
            return Ok(Outcome::new(case, verdict, seen.ok(), attempt));
        }
    }

    /// Returns what the start and the fault of a case lose without any program.
    fn control(&self, case: &Case, has_struck: bool) -> Result<Losses, String> {
        let strike =
            case.fault().filter(|it| has_struck && it.failed_node().is_some()).map(|it| (it, Point::End));
        let case = Case { strike, ..*case };
        self.controls.get(&case, || run::without_program(self.setting, &case))
    }

    fn plan(&self, case: &Case) -> Result<Plan, String> {
        let case = Case { strike: None, ..*case };
        self.plans.get(&case, || run::ask_plan(self.setting, &case))
    }
}

/// Results that many runs need, and that the first of them computes.
struct Cache<T>(Mutex<BTreeMap<Case, Entry<T>>>);

type Entry<T> = Arc<OnceLock<Result<T, String>>>;

impl<T: Clone> Cache<T> {
    fn new() -> Self {
        Self(Mutex::default())
    }

    fn get(&self, case: &Case, compute: impl Fn() -> io::Result<T>) -> Result<T, String> {
        let entry = Arc::clone(lock(&self.0).entry(case.clone()).or_default());
        let attempts = || (1..ATTEMPTS).fold(compute(), |result, _| result.or_else(|_| compute()));
        entry.get_or_init(|| attempts().map_err(|e| e.to_string())).clone()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the name of a value on the command line.
fn name(value: impl ValueEnum) -> String {
    value.to_possible_value().map(|it| it.get_name().to_string()).unwrap_or_default()
}
