//! The report of a sweep: what has failed and how to repeat it, and what was not tried.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::cases::{Case, is_enumerated, subjects};
use super::judge::{Excuse, Failure, Seen, Verdict};
use super::name;
use super::options::{NODE_TIMEOUT_MS, Setting, TIME_LIMIT_S};
use super::points::{Point, Request};
use super::verdicts::{self, Conduct};
use crate::admin::manager::{counted, quote};
use crate::lab::torture::changes::Harm;

/// The number of runs that are listed for one command and one kind of verdict.
const MOST_LISTED: usize = 3;

/// The result of a run. It is displayed as one line.
pub(super) struct Outcome {
    pub(super) case: Case,
    /// All requests of a run without a fault.
    pub(super) requests: Vec<Request>,
    verdict: Verdict,
    /// The request at which the fault has struck.
    held: Option<Request>,
    last_line: String,
    conduct: Option<Conduct>,
    has_refused: bool,
    has_succeeded: bool,
    attempts: u32,
}

impl Outcome {
    pub(super) fn new(case: &Case, verdict: Verdict, seen: Option<Seen>, attempts: u32) -> Self {
        let seen = seen.unwrap_or_default();
        Self {
            case: case.clone(),
            held: seen.struck.and_then(|it| seen.requests.get(it.position?).cloned()),
            conduct: Conduct::of(&verdict, &seen),
            has_refused: seen.has_refused(),
            has_succeeded: seen.has_succeeded(),
            requests: if case.strike.is_none() { seen.requests } else { Vec::new() },
            last_line: seen.last_line,
            verdict,
            attempts,
        }
    }

    /// Returns its position in [`COLUMNS`].
    fn column(&self) -> usize {
        match self.verdict {
            Verdict::Clean if !self.has_refused => 0,
            Verdict::Excused(_) => 1,
            Verdict::Clean => 2,
            Verdict::NotStruck => 3,
            Verdict::NoResult(_) => 4,
            Verdict::Failed(..) => 5,
        }
    }

    fn headline(&self) -> String {
        match &self.verdict {
            Verdict::Clean if self.has_refused => "refused, without a change".into(),
            Verdict::Clean if self.has_succeeded => "clean, with status 0".into(),
            Verdict::Clean => "clean, with an error".into(),
            Verdict::NotStruck => "not struck".into(),
            Verdict::Excused(all) => Vec::from_iter(all.iter().map(|it| it.sentence())).join(", and "),
            Verdict::NoResult(why) => format!("NO RESULT: {why}"),
            Verdict::Failed(failure, _) => format!("FAILED: {}", failure.sentence()),
        }
    }

    /// Returns the last words of a program that has lost nothing, but has not succeeded.
    pub(super) fn complaint(&self) -> Option<&str> {
        (self.verdict == Verdict::Clean && !self.has_succeeded).then_some(&self.last_line)
    }

    fn describe(&self, setting: &Setting<'_>) -> Vec<String> {
        let mut lines = vec![self.headline(), format!("  run:     {}", self.case)];
        lines.extend(self.held.iter().map(|request| format!("  request: {request}")));
        if let Verdict::Failed(_, lost) = &self.verdict {
            for (harm, words) in [
                (Harm::Lost, "missing or old"),
                (Harm::Back, "back after a deletion"),
                (Harm::Unconfirmed, "without an acknowledged change"),
                (Harm::Unreadable, "unreadable"),
                (Harm::OtherValue, "with a value that no client has written"),
                (Harm::OtherExpiry, "with another expiry"),
            ] {
                let keys = Vec::from_iter(lost.iter().filter(|it| it.1 == harm));
                lines
                    .extend(keys.first().map(|(key, _)| {
                        format!("  keys:    {} {words}, such as {}", keys.len(), key.name())
                    }));
            }
        }
        if !self.last_line.is_empty() {
            lines.push(format!("  output:  {}", self.last_line));
        }
        if let Some(kept) = &setting.options.keep {
            lines.push(format!("  files:   {}", kept.join(self.case.file_name()).display()));
        }
        lines.extend([format!("  repeat:  {}", repeating(setting, &self.case)), String::new()]);
        lines
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.case, self.headline())
    }
}

impl Failure {
    fn sentence(self) -> &'static str {
        match self {
            Self::FalseSuccess => "the program ended with status 0, but writes are lost",
            Self::DestroyedLastCopy => "the program destroyed the last copy of keys, or waited for that",
            Self::NeedlessLoss => "writes are lost, although no node has failed",
            Self::Altered => "the program altered keys",
            Self::IncompleteBackup => "the program ended with status 0, but its backup lacks writes",
            Self::ShutOut => "an application can no longer log in at the master of its keys",
            Self::Hangs => "the program did not end within its time limit",
            Self::FalsePlan => "the plan says SAFE, but writes are lost",
            Self::Refused => "the program refused or failed on a healthy cluster",
            Self::NotRepeatable => "the program was killed, and its repetition did not finish the change",
            Self::NotDone => "the program ended with status 0, but the change is not made",
        }
    }
}

impl Excuse {
    fn sentence(self) -> &'static str {
        match self {
            Self::Unconfirmed => "no replica had confirmed the lost writes",
            Self::AlsoWithoutProgram => "the same keys are lost without the program",
            Self::Reported => "a node failed and the program ended with an error",
            Self::AfterEnd => "the fault came after the end",
            Self::AfterLastLook => "the fault came after the last look at that node",
            Self::RequestOnItsWay => "the destroying request was on its way",
            Self::PlanNotSafe => "the plan says NOT SAFE or refuses",
            Self::PlanUnknown => "the plan says UNKNOWN",
            Self::PlanExcludesRestart => "the plan excludes a restart without an append-only file",
            Self::PlanExcludesEarlyCrash => {
                "the plan excludes that a new master fails before the former one has connected"
            }
        }
    }
}

/// Returns the command that runs only this case.
fn repeating(setting: &Setting<'_>, case: &Case) -> String {
    let options = setting.options;
    let mut words = vec!["slotproof torture commands".to_string()];
    for (flag, path) in [("--server", &options.server), ("--tool", &options.tool)] {
        words.extend(path.iter().map(|path| format!("{flag} {}", quote(&path.to_string_lossy()))));
    }
    words.extend(options.cli.then(|| "--cli".into()));
    words.extend(options.linearizable.then(|| "--linearizable".into()));
    words.extend(options.own_addresses.then(|| "--own-addresses".into()));
    words.extend(options.port.map(|port| format!("--port {port}")));
    for (flag, value, usual) in [
        ("--node-timeout", options.node_timeout, NODE_TIMEOUT_MS),
        ("--time-limit", options.time_limit, TIME_LIMIT_S),
    ] {
        words.extend((value != usual).then(|| format!("{flag} {value}")));
    }
    words.push(format!("--commands {} --starts {}", name(case.subject), name(case.start)));
    words.push(match &case.strike {
        Some((fault, point)) => format!("--faults {fault} --at {}", quote(&point.to_string())),
        None => "--no-faults".into(),
    });
    words.extend(options.program.first().map(|_| "--".into()));
    words.extend(options.program.iter().map(|word| quote(word)));
    words.join(" ")
}

const COLUMNS: [&str; 6] = ["clean", "excused", "refused", "not struck", "no result", "failed"];

/// What a sweep has found.
#[derive(Debug)]
pub struct Report {
    lines: Vec<String>,
    status: u8,
}

impl Report {
    pub(super) fn new(setting: &Setting<'_>, mut outcomes: Vec<Outcome>) -> Self {
        outcomes.sort_by(|a, b| a.case.cmp(&b.case));
        let mut lines =
            [failures(setting, &outcomes), table(&outcomes), remarks(setting, &outcomes)].concat();
        let [.., not_struck, without_result, failed] = count_columns(&outcomes);
        let with_fault = outcomes.iter().filter(|it| it.case.strike.is_some()).count();
        let expects_faults = with_fault > 0 || !setting.options.no_faults && setting.options.share.1 == 1;
        let runs = counted(outcomes.len(), "run");
        let (status, last) = match (failed, without_result) {
            (1.., _) => (1, format!("{failed} of {runs} failed.")),
            (0, 1..) => (3, format!("No run failed, but {without_result} of {runs} had no result.")),
            _ if expects_faults && not_struck == with_fault => {
                (3, "No run failed, but no fault has struck.".into())
            }
            _ => (0, format!("0 of {runs} failed.")),
        };
        if lines.last().is_some_and(|line| !line.is_empty()) {
            lines.push(String::new());
        }
        lines.extend(verdicts::lines(&Vec::from_iter(outcomes.iter().map(|it| it.conduct))));
        lines.push(last);
        Self { lines, status }
    }

    /// Returns the exit status of the sweep.
    pub fn status(&self) -> u8 {
        self.status
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines.join("\n"))
    }
}

fn count_columns(outcomes: &[Outcome]) -> [usize; COLUMNS.len()] {
    std::array::from_fn(|column| outcomes.iter().filter(|it| it.column() == column).count())
}

fn failures(setting: &Setting<'_>, outcomes: &[Outcome]) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for outcome in
        outcomes.iter().filter(|it| matches!(it.verdict, Verdict::Failed(..) | Verdict::NoResult(_)))
    {
        groups.entry((outcome.case.subject, outcome.headline())).or_default().push(outcome);
    }
    let most = if setting.options.verbose { usize::MAX } else { MOST_LISTED };
    let mut lines = Vec::new();
    for group in groups.values() {
        lines.extend(group.iter().take(most).flat_map(|it| it.describe(setting)));
        if group.len() > most {
            lines.push(format!(
                "Likewise in {}; --verbose lists all.\n",
                counted(group.len() - most, "more run")
            ));
        }
    }
    lines
}

fn table(outcomes: &[Outcome]) -> Vec<String> {
    let mut lines =
        vec![format!("| command | runs | {} |", COLUMNS.join(" | ")), "|---".repeat(2 + COLUMNS.len()) + "|"];
    for runs in outcomes.chunk_by(|a, b| a.case.subject == b.case.subject) {
        let cells = count_columns(runs).map(|count| count.to_string()).join(" | ");
        lines.push(format!("| {} | {} | {cells} |", name(runs[0].case.subject), runs.len()));
    }
    lines.push(String::new());
    lines
}

/// Says what was excused, sampled or left out.
fn remarks(setting: &Setting<'_>, outcomes: &[Outcome]) -> Vec<String> {
    let options = setting.options;
    let mut counts = BTreeMap::<String, usize>::new();
    for outcome in outcomes {
        let subject = name(outcome.case.subject);
        let of_verdict = match (&outcome.verdict, &outcome.case.strike) {
            (Verdict::Excused(_), _) => Some(format!("Loss excused, because {}", outcome.headline())),
            (Verdict::NotStruck, Some((_, point))) => {
                Some(format!("Not struck, because {subject} did not reach {point}"))
            }
            _ => None,
        };
        let repeated = (outcome.attempts > 1).then(|| {
            "Begun again, for lack of a result or a strike, or after a refusal on a busy machine".into()
        });
        for remark in [of_verdict, repeated].into_iter().flatten() {
            *counts.entry(remark).or_default() += 1;
        }
    }
    let mut lines =
        Vec::from_iter(counts.iter().map(|(remark, runs)| format!("{remark}: {}.", counted(*runs, "run"))));
    if options.at.is_none() && !options.no_faults {
        lines.push(coverage(setting, outcomes));
    }
    if let (number, count @ 2..) = options.share {
        lines.push(format!("This is only share {number} of {count}."));
    }
    let missing = Vec::from_iter(subjects(setting).1.into_iter().map(name));
    if !missing.is_empty() {
        lines.push(format!("Not possible with this server, program or system: {}.", missing.join(", ")));
    }
    lines
}

fn coverage(setting: &Setting<'_>, outcomes: &[Outcome]) -> String {
    let (enumerated, sampled): (Vec<_>, Vec<_>) =
        outcomes.iter().partition(|it| is_enumerated(setting, &it.case));
    let struck: BTreeSet<_> = enumerated
        .iter()
        .filter_map(|it| Some((it.case.subject, it.case.start, &it.held.as_ref()?.point)))
        .collect();
    let [changes, reads] = [true, false].map(|changes| {
        let all = enumerated.iter().flat_map(|it| &it.requests).filter(|it| it.changes() == changes);
        let hit = struck.iter().filter(|it| matches!(it.2, Point::Change(..)) == changes);
        format!("{} of {}", hit.count(), all.count())
    });
    let pairs = match sampled.iter().filter(|it| it.case.strike.is_some()).count() {
        0 => String::new(),
        runs => format!("\nFaults from other starts than healthy are a sample of {}.", counted(runs, "run")),
    };
    format!(
        "Faults struck at {changes} changing requests, and at a sample of {reads} others (seed {}).{pairs}",
        setting.options.seed
    )
}
