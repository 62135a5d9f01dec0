//! `slotproof check --switch`: explores worlds before and after a change of switches, and prints what
//! the change does.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use slotproof::report::check::limits::Limits;
use slotproof_model::check::compare::{Compared, Comparison};
use slotproof_model::check::scenario::{Scenario, ScenarioError};

use super::check::{Check, explore_quietly, for_other_rules};
use super::exit::Exit;
use super::out;

/// Reads `NAME=true` or `NAME=false`.
pub(super) fn switch(text: &str) -> Result<(String, bool), String> {
    let read = text.split_once('=').and_then(|(name, on)| Some((name.into(), on.parse().ok()?)));
    read.ok_or_else(|| "it reads NAME=true or NAME=false".into())
}

pub(super) fn run(args: &Check, scenarios: &[Scenario], limits: &Limits) -> Result<Exit, ScenarioError> {
    let (pairs, mut all) = (changed(args, scenarios)?, Comparison::default());
    for (old, new) in &pairs {
        if limits.interrupted.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            out::aside(format_args!("{} and what comes after it are left out", old.name));
            break;
        }
        let before = explore_quietly(args, old, limits)?;
        let after = explore_quietly(args, new, &for_other_rules(limits, before.findings.states))?;
        let name = match args.all && !old.also_with.is_empty() {
            true => format!("{} at stale_headers={}", old.name, old.stale_headers),
            false => old.name.clone(),
        };
        let compared = Compared::new(&name, before.findings.clone(), after.findings.clone());
        if args.json {
            let shifts = BTreeMap::from_iter(compared.shifts.iter().cloned());
            out::line(serde_json::json!({
                "scenario": old.name, "shifts": shifts, "doubts": compared.doubts, "before": before, "after": after
            }));
        }
        all.worlds.push(compared);
    }
    if !args.json {
        out::line(&all);
    }
    Ok(match () {
        () if all.may_be_worse() => Exit::Failure,
        () if all.breaks_nothing() && all.worlds.len() == pairs.len() => Exit::Success,
        () => Exit::InDoubt,
    })
}

/// Returns each scenario in which the switches change the rules of some node, with its changed form.
fn changed<'a>(
    args: &Check,
    scenarios: &'a [Scenario],
) -> Result<Vec<(&'a Scenario, Scenario)>, ScenarioError> {
    let switches = Vec::from_iter(args.switch.iter().map(|(name, on)| (name.as_str(), *on)));
    let mut pairs = Vec::new();
    for old in scenarios {
        let new =
            old.with_switches(&switches).map_err(|why| ScenarioError(format!("{}: {why}", old.name)))?;
        let mut differs = false;
        for rules in old.nodes.iter().map(|node| node.rules.as_deref()) {
            differs |= old.rules_of(rules)?.differences(new.rules_of(rules)?).next().is_some();
        }
        pairs.extend(differs.then_some((old, new)));
    }
    match scenarios.len() - pairs.len() {
        _ if pairs.is_empty() => {
            return Err(ScenarioError(
                "--switch changes nothing: each world has these values already".into(),
            ));
        }
        0 => {}
        count => out::aside(format_args!("worlds that have these values already are left out: {count}")),
    }
    Ok(pairs)
}
