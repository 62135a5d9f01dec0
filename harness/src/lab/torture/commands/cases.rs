//! Chooses the runs of a sweep. The runs without a fault come first, and show the points.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use clap::ValueEnum;

use super::addresses::has_many_hosts;
use super::faults::Fault;
use super::name;
use super::options::Setting;
use super::points::{Point, Request};
use super::starts::Start;
use super::subjects::Subject;
use crate::lab::random::Random;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Case {
    pub(super) subject: Subject,
    pub(super) start: Start,
    pub(super) strike: Option<(Fault, Point)>,
}

impl Case {
    pub(super) fn fault(&self) -> Option<Fault> {
        self.strike.as_ref().map(|(fault, _)| *fault)
    }

    pub(super) fn file_name(&self) -> String {
        self.to_string().replace(", ", "_").replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-")
    }

    /// Returns numbers that depend only on this case and the seed, so that all shares agree.
    fn random(&self, seed: u64) -> Random {
        Random::new(
            self.to_string().bytes().fold(seed, |hash, byte| Random::new(hash).bits() ^ u64::from(byte)),
        )
    }

    fn is_in_share(&self, setting: &Setting<'_>) -> bool {
        let (number, count) = setting.options.share;
        self.random(0).below(count) + 1 == number
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}, ", name(self.subject), name(self.start))?;
        match &self.strike {
            Some((fault, point)) => write!(f, "{fault} at {point}"),
            None => f.write_str("no fault"),
        }
    }
}

/// Returns the chosen commands: those that the program and the server have, and the others.
pub(super) fn subjects(setting: &Setting<'_>) -> (Vec<Subject>, Vec<Subject>) {
    let options = setting.options;
    let is_chosen = |it: &&Subject| match options.commands.is_empty() {
        true => (**it == Subject::Other) != options.program.is_empty(),
        false => options.commands.contains(it),
    };
    Subject::value_variants().iter().filter(is_chosen).partition(|&&it| {
        setting.words(it, Start::Healthy).is_some()
            && (it != Subject::ReshardAtomic || setting.jobs.is_some())
            && (!it.heals() || has_many_hosts())
    })
}

/// Returns each chosen command from each chosen start.
fn beginnings(setting: &Setting<'_>) -> Vec<Case> {
    let chosen = &setting.options.starts;
    let is_implied = |it: &Start| *it == Start::CrowdedSlot && chosen.contains(&Start::Healthy);
    let is_chosen = |it: &&Start| chosen.is_empty() || chosen.contains(it) || is_implied(it);
    let starts = Start::value_variants().iter().filter(is_chosen);
    let of = |subject| starts.clone().map(move |&start| Case { subject, start, strike: None });
    subjects(setting).0.into_iter().flat_map(of).filter(|it| it.start.fits(it.subject, setting)).collect()
}

/// Whether each fault strikes at each point from this beginning.
pub(super) fn is_enumerated(setting: &Setting<'_>, case: &Case) -> bool {
    let options = setting.options;
    !options.no_faults && (case.start == Start::Healthy || options.starts.contains(&case.start))
}

/// Returns the sampled beginnings, each with numbers for its fault and its point.
fn pairs(setting: &Setting<'_>) -> Vec<(Case, Random)> {
    let mut others = beginnings(setting);
    let is_sampled = !setting.options.no_faults && setting.options.starts.is_empty();
    others.retain(|it| is_sampled && !is_enumerated(setting, it));
    let mut pairs = Vec::new();
    for of_subject in others.chunk_by(|a, b| a.subject == b.subject) {
        let mut random = of_subject[0].random(setting.options.seed);
        for _ in 0..setting.options.pairs {
            pairs.extend(pick(of_subject, &mut random).map(|case| (case, Random::new(random.bits()))));
        }
    }
    pairs
}

/// A share has the sampled runs of its own beginnings, so only the enumerated ones are in each share.
pub(super) fn without_fault(setting: &Setting<'_>) -> Vec<Case> {
    let is_needed =
        |it: &Case| setting.options.at.is_none() && (is_enumerated(setting, it) || it.is_in_share(setting));
    beginnings(setting).into_iter().filter(is_needed).collect()
}

/// `sent` has the requests of each run without a fault.
pub(super) fn with_fault(setting: &Setting<'_>, sent: &BTreeMap<Case, &[Request]>) -> Vec<Case> {
    let options = setting.options;
    let strikes = |case: &Case, usual: Vec<Fault>, points: &[Point]| {
        let faults = if options.faults.is_empty() { &usual } else { &options.faults };
        let all = faults.iter().flat_map(|fault| points.iter().map(|point| (*fault, point.clone())));
        let fitting = all.filter(|(fault, point)| fault.fits(case.subject, point));
        fitting.map(|strike| Case { strike: Some(strike), ..*case }).collect::<Vec<_>>()
    };
    let points_of =
        |case: &Case| sent.get(case).map(|requests| points(setting, case, requests)).unwrap_or_default();
    let mut cases = BTreeSet::new();
    for case in beginnings(setting) {
        if is_enumerated(setting, &case) {
            let points = options.at.clone().map_or_else(|| points_of(&case), |point| vec![point]);
            let all = strikes(&case, Fault::of(case.subject), &points);
            cases.extend(all.into_iter().filter(|it| it.is_in_share(setting)));
        } else if case.start == Start::DefaultFiles && !options.no_faults {
            // Most servers have these files, so the restart that costs most is not left to chance.
            let last = sent.get(&case).and_then(|requests| requests.iter().rfind(|it| it.changes()));
            let restart = vec![Fault::Restarts(case.subject.partner())];
            cases.extend(strikes(&case, restart, last.map(|it| it.point.clone()).as_slice()));
        }
    }
    for (case, mut random) in pairs(setting) {
        let faults = Fault::among(&case.subject.roles(), &[case.subject.partner()]);
        cases.extend(pick(&strikes(&case, faults, &points_of(&case)), &mut random));
    }
    // Runs that compute and runs that wait should meet.
    let mut cases = Vec::from_iter(cases);
    cases.sort_by_cached_key(|it| it.random(1).bits());
    cases
}

/// Returns each change, the first read after the last change, a sample of the reads, and the end.
fn points(setting: &Setting<'_>, case: &Case, requests: &[Request]) -> Vec<Point> {
    let (mut points, mut reads): (Vec<_>, Vec<_>) =
        requests.iter().map(|it| it.point.clone()).partition(|it| matches!(it, Point::Change(..)));
    let after_changes = Point::Read(points.len(), 1);
    // The rank of a read does not depend on the others, whose number varies between runs.
    let rank = |point: &Point| {
        Case { strike: Some((Fault::Killed, point.clone())), ..*case }.random(setting.options.seed).bits()
    };
    reads.sort_by_cached_key(|it| (*it != after_changes, rank(it)));
    reads.truncate(usize::from(setting.options.reads) + usize::from(reads.contains(&after_changes)));
    points.extend(reads);
    points.extend(requests.first().map(|_| Point::End));
    points.sort();
    points
}

fn pick(cases: &[Case], random: &mut Random) -> Option<Case> {
    cases.get(random.below(cases.len() as u64) as usize).cloned()
}
