//! `slotproof check --compare` and `--sweep`: explores a world under several sets of rules or with
//! several values of a key, and prints a table.

use std::sync::atomic::Ordering;

use serde::Serialize;
use slotproof::report::check::limits::Limits;
use slotproof::report::check::{Run, Status};
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::Judged;

use super::check::{Check, HOW_TO_COUNT_LAG, explore_quietly, text_of};
use super::exit::Exit;
use super::pages::Shown;
use super::{out, pages};

/// A key of the scenario file, and the values that it takes in turn.
#[derive(Clone, Debug)]
pub(crate) struct Sweep {
    key: String,
    values: Vec<String>,
}

impl Sweep {
    /// Returns the sweep with the values that it has in a world, for which `all` may stand.
    fn in_world(&self, name: &str) -> Result<Self, ScenarioError> {
        let scenario = Scenario::parse(&text_of(name)?)?;
        let values = self.values.iter().map(|value| scenario.swept_values(&self.key, value));
        Ok(Self { key: self.key.clone(), values: values.collect::<Result<Vec<_>, _>>()?.concat() })
    }

    /// Returns `KEY=VALUE` for each value.
    fn names(&self) -> Vec<String> {
        self.values.iter().map(|value| format!("{}={value}", self.key)).collect()
    }
}

/// The most values of one sweep.
const MAX_VALUES: i64 = 100;

/// Reads `KEY=1..4` or `KEY=a,b,c`.
pub(crate) fn sweep(text: &str) -> Result<Sweep, String> {
    let form = || "it reads KEY=1..4 (both ends included) or KEY=0,2,5".to_string();
    let (key, values) = text.split_once('=').ok_or_else(form)?;
    let values: Vec<String> = match values.split_once("..") {
        None => values.split(',').map(|v| v.trim().to_string()).collect(),
        Some((first, last)) => {
            let number = |n: &str| n.trim().parse::<i64>().map_err(|_| form());
            let (first, last) = (number(first)?, number(last)?);
            if last < first || last.saturating_sub(first) >= MAX_VALUES {
                return Err(format!("{first}..{last} has no value, or more than {MAX_VALUES}"));
            }
            (first..=last).map(|n| n.to_string()).collect()
        }
    };
    if key.trim().is_empty() || values.iter().any(String::is_empty) {
        return Err(form());
    }
    Ok(Sweep { key: key.trim().into(), values })
}

/// One column of the table: its name, which says what differs, and its result.
#[derive(Debug, Serialize)]
struct Column {
    name: String,
    #[serde(flatten)]
    run: Run,
}

/// Explores each world once for each column, and prints a table for each.
pub(crate) fn run(args: &Check, names: &[String], limits: &Limits) -> Result<Exit, ScenarioError> {
    let (mut is_bounded, mut is_finished) = (false, true);
    let mut reported = Vec::new();
    for name in names {
        let sweep = args.sweep.as_ref().map(|sweep| sweep.in_world(name)).transpose()?;
        let variants = variants(args, sweep.as_ref(), name)?;
        let mut columns = Vec::new();
        for (name, scenario) in variants {
            if limits.interrupted.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
                out::aside("the remaining columns are left out");
                is_finished = false;
                break;
            }
            let mut run = explore_quietly(args, &scenario, limits)?;
            // The other columns try all other values, so the advice to do that is left out.
            if let Some(Sweep { key, .. }) = args.sweep.as_ref().filter(|it| it.values == ["all"]) {
                run.findings.beyond_bounds.retain(|note| !note.contains(&format!("`--sweep {key}=all`")));
            }
            is_bounded |= run.status == Status::CutOff;
            is_finished &= run.checked.is_finished();
            columns.push(Column { name, run });
        }
        if args.json {
            out::line(serde_json::to_string(&columns).map_err(|e| ScenarioError(e.to_string()))?);
        } else {
            out::line(text(name, &columns));
        }
        let mut values = sweep.iter().flat_map(Sweep::names).cycle();
        let shown = columns.into_iter().map(|column| Shown { run: column.run, swept: values.next() });
        reported.extend(shown.filter(|_| args.html.is_some()));
    }
    if let Some(directory) = args.html.as_ref().filter(|_| !super::spread::is_child()) {
        pages::report(directory, &reported)?;
    }
    Ok(match (is_bounded, is_finished) {
        (true, _) => Exit::Failure,
        (false, false) => Exit::InDoubt,
        (false, true) => Exit::Success,
    })
}

/// Returns the scenario of each column, with the name of the column.
fn variants(
    args: &Check,
    sweep: Option<&Sweep>,
    name: &str,
) -> Result<Vec<(String, Scenario)>, ScenarioError> {
    let file = text_of(name)?;
    let located = |ScenarioError(why)| ScenarioError(format!("{name}: {why}"));
    let swept: Vec<(String, Scenario)> = match sweep {
        None => vec![(String::new(), Scenario::parse(&file).map_err(located)?)],
        Some(sweep) => {
            let with =
                |(name, value): (_, &String)| Ok((name, Scenario::parse_changed(&file, &sweep.key, value)?));
            sweep
                .names()
                .into_iter()
                .zip(&sweep.values)
                .map(with)
                .collect::<Result<_, _>>()
                .map_err(located)?
        }
    };
    let rules = if args.compare.is_empty() { args.rules.as_slice() } else { &args.compare };
    if rules.is_empty() {
        return Ok(swept);
    }
    let mut all = Vec::new();
    for rules in rules {
        for (value, scenario) in &swept {
            let mut scenario = scenario.clone();
            scenario.rules.clone_from(rules);
            scenario.rules_of(None)?;
            all.push((format!("{rules} {value}").trim().to_string(), scenario));
        }
    }
    Ok(all)
}

/// Marks an answer that depends on a lost write which S6m excuses.
const EXCUSED: &str = " *";

/// Returns the table as text. Its rows are properties, then questions, then numbers of the search.
fn text(name: &str, columns: &[Column]) -> String {
    if columns.is_empty() {
        return String::new();
    }
    let row = |name: &str, cell: &dyn Fn(&Column) -> String| -> Vec<String> {
        std::iter::once(name.to_string()).chain(columns.iter().map(cell)).collect()
    };
    let mut listed =
        Vec::from_iter(columns.iter().flat_map(|c| &c.run.findings.results).filter(|it| it.is_listed));
    listed.sort_by_key(|it| it.asks.is_some());
    let mut rows = vec![row(name, &|c| c.name.clone())];
    for result in listed {
        let title = result.title();
        if rows[1..].iter().all(|row| row[0] != title) {
            rows.push(row(&title, &|c| c.run.findings.result(&result.name).map_or("not asked".into(), cell)));
        }
    }
    rows.push(row("states", &|c| c.run.findings.states.to_string()));
    rows.push(row("evidence", &|c| c.run.evidence_in_words()));
    if columns.iter().any(|c| c.run.findings.has_untried_part) {
        rows.push(row("all was tried", &|c| {
            if c.run.findings.has_untried_part { "NO, see below" } else { "yes" }.into()
        }));
    }
    let width = |n: usize| rows.iter().map(|row| row[n].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..=columns.len()).map(width).collect();
    let mut text = String::new();
    for row in &rows {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        text.push_str(cells.collect::<Vec<_>>().join("  ").trim_end());
        text.push('\n');
    }
    text.push_str("A number of steps is the length of the shortest run with that result");
    text.push_str(if columns.iter().all(|c| c.run.hunted.is_empty()) { "." } else { " that was found." });
    if rows.iter().flatten().any(|cell| cell.ends_with(EXCUSED)) {
        text.push_str(
            "\n* Some run lost a write because its master was replaced before the replica had it. Such writes do \
             not count here.\n  ",
        );
        text.push_str(HOW_TO_COUNT_LAG);
    }
    text + &notes(columns)
}

fn cell(result: &Judged) -> String {
    let steps = match result.steps {
        None => String::new(),
        Some(1) => " in 1 step".into(),
        Some(steps) => format!(" in {steps} steps"),
    };
    format!("{}{steps}{}", result.in_words(), if result.leaves_out_excused { EXCUSED } else { "" })
}

/// Returns each note of the columns once. It names its columns, unless all have it.
fn notes(columns: &[Column]) -> String {
    let mut all: Vec<((&str, String), Vec<&str>)> = Vec::new();
    for Column { name, run } in columns {
        let reduced = run.reduction.as_ref().map(|it| match it.not_applied {
            Some(why) => ("PARTIAL ORDER", format!("the reduction is not applied: {why}")),
            None => ("PARTIAL ORDER", "the states are reduced, and a run may not be the shortest".to_owned()),
        });
        for note in reduced.into_iter().chain(run.notes()) {
            match all.iter_mut().find(|(known, _)| *known == note) {
                Some((_, names)) => names.push(name),
                None => all.push((note, vec![name])),
            }
        }
    }
    let lines = all.iter().map(|((label, text), names)| match names.len() == columns.len() {
        true => format!("\n{label}: {text}"),
        false => format!("\n{label} ({}): {text}", names.join(", ")),
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use slotproof::report::check::Method;

    use crate::cli::pages::tests::shown;

    use super::*;

    #[test]
    fn a_table_has_a_column_for_each_value() {
        let file = "like = 'abort-during-ask'\n[[reach]]\nname = 'it moves'\nstate = 'B.claims(1)'";
        let columns = ["redis_7_0", "hardened"].map(|rules| {
            let scenario = Scenario { rules: rules.into(), ..Scenario::parse(file).expect("a scenario") };
            let run = shown(&scenario).run;
            Column { name: rules.into(), run }
        });
        let text = text("mine", &columns);
        let rows: Vec<Vec<&str>> = text
            .lines()
            .map(|line| line.split("  ").map(str::trim).filter(|c| !c.is_empty()).collect())
            .collect();
        assert_eq!(rows[0], ["mine", "redis_7_0", "hardened"]);
        assert!(
            rows.contains(&vec!["clients find every key (S6)", "violated in 6 steps", "violated in 6 steps"]),
            "{text}"
        );
        assert!(rows.contains(&vec!["it moves", "can't happen", "can't happen"]), "{text}");
        assert!(rows.contains(&vec!["evidence", "explored to the end", "explored to the end"]), "{text}");
    }

    #[test]
    fn a_forbidden_state_never_happens_only_in_a_complete_search() {
        for (is_sample, states, unreached) in [
            (false, None, ["never happens", "can't happen"]),
            (true, None, ["not in the sample"; 2]),
            (false, Some(8), ["not found yet"; 2]),
        ] {
            let file = format!(
                "like = 'abort-during-ask'\noptions.one_at_a_time = {is_sample}\n\
                 never = [{{ name = 'q1', state = 'B.claims(1)' }}, {{ name = 'q2', state = 'B.importing(1) == A' }}]\n\
                 reach = [{{ name = 'q3', state = 'B.claims(1)' }}, {{ name = 'q4', state = 'B.importing(1) == A' }}]"
            );
            let scenario = Scenario::parse(&file).expect("a world");
            let limits = Limits { states, ..Limits::default() };
            let run = Run::new(&scenario, &[], Method::threads(1), &limits, |_| ()).expect("it runs");
            let library = run.findings.to_string();
            assert!(library.contains(&format!("\n{}: q1\n", unreached[0])), "{library}");
            assert!(library.contains("\nmust not happen and does: q2\n"), "{library}");
            let text = text("mine", &[Column { name: "redis_7_0".into(), run }]);
            let cell = |name| text.lines().find_map(|line| line.strip_prefix(name)).expect("a row").trim();
            assert_eq!(["q1", "q3"].map(cell), unreached);
            assert_eq!(["q2", "q4"].map(cell), ["happens in 1 step", "can happen in 1 step"]);
        }
    }

    #[test]
    fn a_table_marks_what_s6m_excuses() {
        let file = "like = 'failover-lag'\n[[reach]]\nname = 'old'\nstate = \"k.written && D.is_master && D.copy(k) == 'old'\"";
        let scenario = Scenario::parse(file).expect("a scenario");
        let run = shown(&scenario).run;
        let text = text("mine", &[Column { name: "redis_7_0".into(), run }]);
        let row = |name: &str| text.lines().find(|line| line.starts_with(name)).expect("a row").to_string();
        assert!(
            row("old").ends_with("can't happen *")
                && row("only replication lag loses writes (S6m)").ends_with("holds *"),
            "{text}"
        );
        assert!(
            row("a failed master is replaced (L4)").ends_with("holds")
                && row("  They count").contains("every key (S6), and not"),
            "{text}"
        );
    }

    #[test]
    fn a_sweep_is_a_range_or_a_list() {
        let values = |text: &str| sweep(text).map(|s| s.values.join(" "));
        assert_eq!(values("stale_headers=1..4"), Ok("1 2 3 4".into()));
        assert_eq!(values("gossip=true,false"), Ok("true false".into()));
        for wrong in [
            "stale_headers",
            "d=",
            "=1",
            "stale_headers=4..1",
            "stale_headers=1..x",
            "stale_headers=0..1000",
            "d=-9223372036854775808..9223372036854775807",
        ] {
            assert!(sweep(wrong).is_err(), "{wrong}");
        }
    }
}
