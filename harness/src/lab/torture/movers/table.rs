//! Shows a round as a line, and all rounds as a table in Markdown.

use std::collections::BTreeSet;
use std::fmt;

use super::mover::End;
use super::round::{Event, Outcome};
use super::strike::Fault;
use crate::lab::torture::changes::Harm;

const HARMS: [(Harm, &str); 4] = [
    (Harm::Lost, "confirmed keys lost"),
    (Harm::Back, "deleted keys back"),
    (Harm::Unconfirmed, "unconfirmed changes lost"),
    (Harm::Unreadable, "keys unreadable"),
];
/// The first three have a column.
const EVENTS: [(Event, &str); 6] = [
    (Event::RepairFailed, "repair failed"),
    (Event::Refused, "refused"),
    (Event::NotStruck, "not struck"),
    (Event::StruckLate, "struck late"),
    (Event::Hung, "mover hung"),
    (Event::Disturbed, "unplanned failover"),
];

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name(), self.strike.fault)?;
        if self.strike.fault != Fault::None {
            write!(f, " {}", self.strike.point)?;
        }
        if let Some(seen) = self.seen.filter(|seen| *seen != self.strike.point) {
            write!(f, " (seen {seen})")?;
        }
        if self.strike.fault.stalls() {
            write!(f, " for {} ms", self.strike.stall.as_millis())?;
        }
        match (&self.error, self.end) {
            (Some(error), _) => return write!(f, "; no result: {error}"),
            (_, Some(End::Done(_))) => write!(f, "; status 0")?,
            (_, Some(End::InDoubt)) => write!(f, "; status 3")?,
            _ => write!(f, "; failed")?,
        }
        write!(f, "; runs of fix: {}", self.repairs)?;
        for (harm, words) in HARMS {
            self.harms.get(&harm).map_or(Ok(()), |keys| write!(f, "; {words}: {keys}"))?;
        }
        let mut events = EVENTS.iter().filter(|(event, _)| self.events.contains(event));
        events.try_for_each(|(_, words)| write!(f, "; {words}"))
    }
}

/// The outcomes of all rounds. It is displayed with a row for each fault, and then with the seeds
/// of the rounds that were not clean.
#[derive(Debug)]
pub struct Table {
    finished: Vec<Outcome>,
    broken: Vec<Outcome>,
}

impl Table {
    pub(super) fn new(mut outcomes: Vec<Outcome>) -> Self {
        outcomes.sort_by_key(|it| (it.mover, it.strike.seed));
        let (finished, broken) = outcomes.into_iter().partition(|it| it.error.is_none());
        Self { finished, broken }
    }

    /// Whether each round has a result.
    pub fn is_complete(&self) -> bool {
        self.broken.is_empty()
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let movers: Vec<&[Outcome]> = self.finished.chunk_by(|a, b| a.mover == b.mover).collect();
        let names: Vec<&str> = movers.iter().map(|rounds| rounds[0].mover.1).collect();
        let titles: Vec<&str> = cells(&[], Fault::None).iter().map(|(title, _)| *title).collect();
        writeln!(f, "Each cell: {}. In brackets: the rounds with such keys.\n", names.join(" / "))?;
        writeln!(f, "| fault | {} |\n|---|{}", titles.join(" | "), "---|".repeat(titles.len()))?;
        for fault in self.finished.iter().map(|it| it.strike.fault).collect::<BTreeSet<_>>() {
            let rows: Vec<_> = movers.iter().map(|rounds| cells(rounds, fault)).collect();
            let cell = |at: usize| rows.iter().map(|row| row[at].1.as_str()).collect::<Vec<_>>().join(" / ");
            writeln!(f, "| {fault} | {} |", (0..titles.len()).map(cell).collect::<Vec<_>>().join(" | "))?;
        }
        movers.iter().zip(names).try_for_each(|(rounds, name)| list_seeds(f, name, rounds))?;
        self.broken.iter().try_for_each(|outcome| writeln!(f, "\n{outcome}"))
    }
}

/// Returns the title of each column, with the figure of one mover under this fault.
fn cells(rounds: &[Outcome], fault: Fault) -> Vec<(&'static str, String)> {
    let rounds = || rounds.iter().filter(|it| it.strike.fault == fault);
    let mut cells = vec![("rounds", rounds().count().to_string())];
    for (harm, title) in HARMS {
        let keys: Vec<usize> = rounds().filter_map(|it| it.harms.get(&harm).copied()).collect();
        let sum: usize = keys.iter().sum();
        cells.push((title, if sum == 0 { "0".into() } else { format!("{sum} ({})", keys.len()) }));
    }
    for (event, title) in &EVENTS[..3] {
        cells.push((title, rounds().filter(|it| it.events.contains(event)).count().to_string()));
    }
    let time = |it: &Outcome| match it.end {
        Some(End::Done(time)) if fault == Fault::None && it.seen.is_some() => Some(time),
        _ => None,
    };
    let mut times: Vec<_> = rounds().filter_map(time).collect();
    times.sort_unstable();
    let median = times.get(times.len() / 2).map(|time| format!("{:.2}", time.as_secs_f64()));
    cells.push(("median seconds", median.unwrap_or("-".into())));
    cells
}

fn list_seeds(f: &mut fmt::Formatter<'_>, name: &str, rounds: &[Outcome]) -> fmt::Result {
    let [changes, confirmed] = [0, 1].map(|at| rounds.iter().map(|it| it.changes[at]).sum::<usize>());
    writeln!(f, "\n{name}: the client made {changes} changes, and a replica confirmed {confirmed}.")?;
    let mut list = |words: &str, has: &dyn Fn(&Outcome) -> bool| {
        let seeds: Vec<_> = rounds.iter().filter(|it| has(it)).map(|it| it.strike.seed.to_string()).collect();
        if seeds.is_empty() { Ok(()) } else { writeln!(f, "- {words}: seeds {}", seeds.join(", ")) }
    };
    HARMS.iter().try_for_each(|(harm, words)| list(words, &|it| it.harms.contains_key(harm)))?;
    EVENTS.iter().try_for_each(|(event, words)| list(words, &|it| it.events.contains(event)))
}
