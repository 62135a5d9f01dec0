//! `slotproof check --compare` and `--sweep`: explores a world under several sets of rules or with
//! several values of a key, and prints a table.

use std::process::ExitCode;
use std::sync::atomic::Ordering;

use serde::Serialize;
use slotproof::report::check::limits::Limits;
use slotproof::report::check::{Checked, check_with};
use slotproof_model::check::scenario::{Scenario, ScenarioError};

use super::check::{Check, NOT_FINISHED, progress, text_of};
use super::{out, pages};

/// A key of the scenario file, and the values that it takes in turn.
#[derive(Clone, Debug)]
pub(crate) struct Sweep {
    key: String,
    values: Vec<String>,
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
    checked: Checked,
}

/// Explores each world once for each column, and prints a table for each.
pub(crate) fn run(args: &Check, names: &[String], limits: &Limits) -> Result<ExitCode, ScenarioError> {
    let mut worst = ExitCode::SUCCESS;
    let mut reported = Vec::new();
    for name in names {
        let variants = variants(args, name)?;
        let mut columns = Vec::new();
        for (name, scenario) in variants {
            if limits.interrupted.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
                out::aside("the remaining columns are left out");
                worst = ExitCode::from(NOT_FINISHED);
                break;
            }
            let told = |news: slotproof::report::check::News<'_>| progress(&scenario, &news);
            let checked = check_with(
                &scenario,
                &args.without,
                args.threads.max(1),
                limits,
                &args.disk.on_disk(),
                told,
            )?;
            out::passed();
            if !checked.is_finished() {
                worst = ExitCode::from(NOT_FINISHED);
            } else if !checked.complete && checked.stopped_by.is_none() {
                worst = ExitCode::FAILURE;
            }
            columns.push(Column { name, checked });
        }
        if args.json {
            out::line(serde_json::to_string(&columns).map_err(|e| ScenarioError(e.to_string()))?);
        } else {
            out::line(text(name, &columns));
        }
        reported.extend(columns.into_iter().map(|column| column.checked).filter(|_| args.html.is_some()));
    }
    if let Some(directory) = &args.html {
        pages::report(directory, &reported)?;
    }
    Ok(worst)
}

/// Returns the scenario of each column, with the name of the column.
fn variants(args: &Check, name: &str) -> Result<Vec<(String, Scenario)>, ScenarioError> {
    let file = text_of(name)?;
    let located = |ScenarioError(why)| ScenarioError(format!("{name}: {why}"));
    let swept: Vec<(String, Scenario)> = match &args.sweep {
        None => vec![(String::new(), Scenario::parse(&file).map_err(located)?)],
        Some(Sweep { key, values }) => {
            let with = |value: &String| {
                Scenario::parse_changed(&file, key, value).map(|s| (format!("{key}={value}"), s))
            };
            values.iter().map(with).collect::<Result<_, _>>().map_err(located)?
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
    let steps = |answer: &str, steps: Option<usize>| match steps {
        Some(steps) => format!("{answer} {steps}"),
        None => answer.to_string(),
    };
    let mut rows: Vec<Vec<String>> =
        vec![std::iter::once(name.to_string()).chain(columns.iter().map(|c| c.name.clone())).collect()];
    let Some(first) = columns.first() else { return String::new() };
    for (n, property) in first.checked.properties.iter().enumerate() {
        let cells = columns.iter().map(|c| {
            let p = &c.checked.properties[n];
            let is_excused = c.checked.excused_writes && p.name == "S6m" && p.steps.is_none();
            steps(&p.outcome, p.steps) + if is_excused { EXCUSED } else { "" }
        });
        rows.push(std::iter::once(property.name.clone()).chain(cells).collect());
    }
    for (n, question) in first.checked.questions.iter().enumerate() {
        let cells = columns.iter().map(|c| &c.checked.questions[n]);
        let cells =
            cells.map(|q| steps(&q.answer, q.steps) + if q.leaves_out_excused { EXCUSED } else { "" });
        rows.push(std::iter::once(question.name.clone()).chain(cells).collect());
    }
    let mut figure = |name: &str, of: &dyn Fn(&Checked) -> String| {
        let cells = columns.iter().map(|c| of(&c.checked));
        rows.push(std::iter::once(name.to_string()).chain(cells).collect());
    };
    figure("states", &|c| c.states.to_string());
    figure("complete", &|c| match &c.stopped_by {
        Some(reason) if c.is_finished() => format!("ended: {reason}"),
        Some(limit) => format!("no: {limit}"),
        None if c.complete => "yes".into(),
        None => format!("no: {}", c.bounds.join(", ")),
    });
    let width = |n: usize| rows.iter().map(|row| row[n].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..=columns.len()).map(width).collect();
    let mut text = String::new();
    for row in &rows {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        text.push_str(cells.collect::<Vec<_>>().join("  ").trim_end());
        text.push('\n');
    }
    text.push_str("A number behind an answer counts the steps of the shortest way to it.");
    if rows.iter().flatten().any(|cell| cell.ends_with(EXCUSED)) {
        text.push_str(
            "\n* Some run lost a write because its master was replaced before the replica had it. Here this write does \
             not count. With S6 in place of S6m in [expect] it does.",
        );
    }
    for column in columns {
        for what in &column.checked.untried {
            text.push_str(&format!("\nNOT TRIED ({}): {what}", column.name));
        }
    }
    // A sweep over a bound tries more in some column.
    let is_common = |what: &&String| columns.iter().all(|c| c.checked.beyond_bounds.contains(what));
    for what in first.checked.beyond_bounds.iter().filter(is_common) {
        text.push_str(&format!("\nNOT TRIED: {what}"));
    }
    // The columns of one set of rules stand together.
    for of_rules in columns.chunk_by(|a, b| a.checked.rules == b.checked.rules).map(<[_]>::iter) {
        let Some(first) = of_rules.clone().next() else { continue };
        let is_in_all = |what: &&String| of_rules.clone().all(|c| c.checked.beyond_bounds.contains(what));
        for what in first.checked.beyond_bounds.iter().filter(|what| is_in_all(what) && !is_common(what)) {
            text.push_str(&format!("\nNOT TRIED ({}): {what}", first.checked.rules));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use slotproof::report::check::check;

    use super::*;

    #[test]
    fn a_table_has_a_column_for_each_value() {
        let file = "like = 'abort-during-ask'\n[[reach]]\nname = 'it moves'\nstate = 'B.claims(1)'";
        let columns = ["redis_7_0", "hardened"].map(|rules| {
            let scenario = Scenario { rules: rules.into(), ..Scenario::parse(file).expect("a scenario") };
            let checked = check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs");
            Column { name: rules.into(), checked }
        });
        let text = text("mine", &columns);
        let rows: Vec<Vec<&str>> = text
            .lines()
            .map(|line| line.split("  ").map(str::trim).filter(|c| !c.is_empty()).collect())
            .collect();
        assert_eq!(rows[0], ["mine", "redis_7_0", "hardened"]);
        assert!(rows.contains(&vec!["S6", "violated 6", "violated 6"]), "{text}");
        assert!(rows.contains(&vec!["it moves", "no", "no"]), "{text}");
        assert!(rows.contains(&vec!["complete", "yes", "yes"]), "{text}");
    }

    #[test]
    fn a_table_marks_what_s6m_excuses() {
        let file = "like = 'failover-lag'\n[[reach]]\nname = 'old'\nstate = \"k.written && D.is_master && D.copy(k) == 'old'\"";
        let scenario = Scenario::parse(file).expect("a scenario");
        let checked = check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs");
        let text = text("mine", &[Column { name: "redis_7_0".into(), checked }]);
        let row = |name: &str| text.lines().find(|line| line.starts_with(name)).expect("a row").to_string();
        assert!(row("old").ends_with("no *") && row("S6m").ends_with("holds *"), "{text}");
        assert!(row("L4").ends_with("holds") && row("* ").contains("S6 in place of S6m"), "{text}");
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
