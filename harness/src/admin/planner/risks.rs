//! Sorts the risks of a change by what an operator can do about them.

use std::cmp::Reverse;

use serde::Serialize;

use super::answer::{Answer, if_fault};
use super::exposure::{Exposure, Removable};
use super::tried::{Harm, Tried};
use super::words::folded;
use crate::text::list;

/// The greatest numbers of entries in a short answer.
const MAX_ADDED: usize = 10;
const MAX_EXISTING: usize = 3;

/// The three parts of an answer. Each text is a sentence without its full stop.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Risks {
    /// What an operator can remove before the change. No option of a command shortens this list, except
    /// that a remedy which only a search finds needs that search.
    pub removable: Vec<Removable>,
    /// What the change adds, whatever the settings of such servers are. The worst comes first.
    pub added: Vec<String>,
    /// What the cluster risks without the change too.
    pub existing: Vec<String>,
}

impl Risks {
    pub(super) fn of(answer: &Answer, exposure: &Exposure) -> Self {
        let mut harmful =
            Vec::from_iter(answer.of_change().filter(|it| it.harm() > Harm::Untidy && !it.is_of_setup));
        harmful.sort_by_key(|it| (Reverse(it.harm()), it.crashes, it.cure.is_some()));
        let mut risks = Self { existing: exposure.existing(answer.faults), ..Self::default() };
        for (n, tried) in harmful.iter().enumerate() {
            match tried.cure.as_ref().zip(tried.remedy) {
                _ if harmful[..n].iter().any(|other| other.fault == tried.fault) => {}
                Some((command, remedy)) => risks.removable.push(Removable {
                    risk: risk(tried),
                    remedy: format!(
                        "{} ({})",
                        answer.remedies[remedy].text,
                        answer.evidence_of_remedy(remedy)
                    ),
                    commands: vec![command.clone()],
                    in_short: answer.remedies[remedy].text.clone(),
                    adds_failover: false,
                }),
                None => risks.added.push(risk(tried)),
            }
        }
        risks.removable.extend(exposure.removable(&answer.entry, answer.faults));
        let order = Vec::from_iter(risks.removable.iter().map(|it| it.commands.clone()));
        risks.removable.sort_by_key(|it| order.iter().position(|commands| *commands == it.commands));
        risks.existing.extend(answer.harmful_in_any_case().into_iter().map(risk));
        risks
    }

    /// Returns the three parts as lines. A short answer folds risks that differ only in their nodes.
    pub(super) fn lines(&self, answer: &Answer, is_short: bool) -> Vec<String> {
        let mut lines = removable_lines(&self.removable, is_short);
        let most = |short: usize| if is_short { short } else { usize::MAX };
        let mut added =
            if is_short && answer.change.len() > 1 { folded(self.added.clone()) } else { self.added.clone() };
        if added.is_empty() {
            added.push(match answer.complete {
                true if answer.faults.crashes == 0 && answer.safe => {
                    format!("no loss was found {}, but crashes were not tried", answer.faults.against())
                }
                true if answer.safe => format!("no loss was found {}", answer.faults.against()),
                true => format!("no other loss was found {}", answer.faults.against()),
                false => "not known, because the plan is incomplete".into(),
            });
        }
        let anywhere = if answer.has_worlds() && !self.added.is_empty() { " on any such server" } else { "" };
        lines.extend(list(&format!("2. What this change adds{anywhere}"), &added, most(MAX_ADDED)));
        if is_short {
            lines.extend(answer.advice().map(|text| format!("  {text}")));
        }
        let heading = "3. What this cluster risks even without it";
        let existing = if is_short { folded(self.existing.clone()) } else { self.existing.clone() };
        match is_short && (1..=MAX_EXISTING).contains(&existing.len()) {
            true => lines.push(format!("{heading}: {}.", existing.join(". "))),
            false => lines.extend(list(heading, &existing, most(MAX_EXISTING))),
        }
        lines
    }
}

/// Returns the first part of an answer. Each remedy follows all risks that it removes.
fn removable_lines(all: &[Removable], is_short: bool) -> Vec<String> {
    if all.is_empty() {
        return vec!["1. What you can remove: nothing was found".into()];
    }
    let mut lines = vec!["1. What you can remove:".to_string()];
    for group in all.chunk_by(|a, b| a.commands == b.commands) {
        let risks = group.iter().map(|it| it.risk.clone());
        let risks = if is_short { folded(risks) } else { risks.collect() };
        lines.extend(risks.iter().map(|risk| format!("  - {risk}.")));
        let Removable { remedy, commands, .. } = &group[0];
        let shown = if is_short { 1 } else { commands.len() };
        let more = if commands.len() > shown { ", for example" } else { "" };
        lines.last_mut().into_iter().for_each(|line| *line += &format!(" {remedy}{more}:"));
        lines.extend(commands.iter().take(shown).map(|command| format!("      {command}")));
    }
    lines
}

/// Names a fault and its moment, then its effect, and then the hazard that explains it.
pub(super) fn risk(tried: &Tried) -> String {
    let cost = match tried.harm() {
        Harm::KeyLost => "a key can be lost",
        Harm::Unreachable => "a key can become unreachable",
        Harm::KeyReturns => "a deleted key can come back",
        other => other.sentence(),
    };
    let cause = if_fault(&tried.fault);
    let moment = tried.moment.as_ref().map(|step| match step.contains("executes RESTORE-ASKING") {
        true => " (within MIGRATE)".into(),
        false => format!(" (after \"{step}\")"),
    });
    let hazard = tried.hazard.map(|name| format!(" (slotproof explain {name})"));
    format!("{cause}{}, {cost}{}", moment.unwrap_or_default(), hazard.unwrap_or_default())
}
