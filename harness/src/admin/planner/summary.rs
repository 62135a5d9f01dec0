//! The short form of a report, for one screen.
//!
//! **It claims no more than the long form.** It has the same verdict, and directly below it all that
//! limits the verdict. It has each kind of warning, and counts what it leaves out.

use std::cmp::Reverse;

use super::answer::if_fault;
use super::comparison::Comparison;
use super::evidence::add_new;
use super::harmful;
use super::reads::Reads;
use super::report::Report;
use super::tried::{Harm, Tried};
use crate::admin::manager::counted;
use crate::text::{list, wrapped};

/// The greatest numbers of entries in the lists.
const MAX_PARTS: usize = 3;
const MAX_RISKS: usize = 10;
const MAX_OTHERS: usize = 2;

impl Report {
    /// Returns the change, the verdict and its reasons in about twenty lines of 100 columns. The report's
    /// `Display` has all the rest.
    pub fn summary(&self) -> String {
        let answer = &self.answer;
        let lines = list(&format!("The change, as {} makes it", answer.by), &answer.change, MAX_PARTS);
        format!("{}\n{}", wrapped(&lines), self.verdict_with_reasons(""))
    }

    /// Returns the summary without the change. `mark` stands before the verdict.
    pub(super) fn verdict_with_reasons(&self, mark: &str) -> String {
        let mut lines = vec![format!("{mark}{}", self.verdict)];
        lines.extend(folded(self.limits_of_verdict()));
        let (excluded, not_tried): (Vec<_>, Vec<_>) =
            self.answer.not_tried.iter().cloned().partition(|it| self.answer.safe && harmful::includes(it));
        lines.extend(list("Not covered", &excluded, excluded.len()));
        lines.extend(self.reads.iter().map(Reads::summary));
        lines.extend(self.evidence_in_short());
        lines.extend(self.risks());
        lines.extend(self.answer.advice());
        lines.extend(folded(self.warnings.iter().map(|text| format!("[WARNING] {text}."))));
        lines.extend(self.migration.iter().flat_map(Comparison::choice));
        // The line about reads takes one row of this list, so that the answer still fits a screen.
        lines.extend(list("Not tried", &not_tried, MAX_OTHERS - usize::from(self.reads.is_some())));
        wrapped(&lines)
    }

    fn evidence_in_short(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(totals) = self.answer.totals() {
            let count = self.conditions.assumes.len() + self.conditions.about_rules.len();
            let limits =
                (count > 0).then(|| format!(" They rest on {} (--verbose).", counted(count, "condition")));
            lines.push(totals + &limits.unwrap_or_default());
        }
        let mut open = Vec::new();
        for tried in self.answer.trials.iter().filter(|it| self.answer.safe && !it.complete && it.has_world())
        {
            add_new(&mut open, &[if tried.fault.is_empty() { "no fault" } else { &tried.fault }]);
        }
        lines.extend(list("Without a full result", &open, MAX_OTHERS));
        match &self.theorem {
            Some(theorem) if theorem.applies => lines.push(format!(
                "The hand-over's theorem applies: {} assumptions hold here, and no plan can check {} more (--verbose). \
                 By it, the source's writes reach the target. That streams and files carry them is only tested.",
                theorem.checked.len(),
                theorem.not_checkable.len()
            )),
            Some(theorem) => {
                let failures = folded(theorem.checked.iter().flat_map(|it| it.failures.clone()));
                lines.extend(list("The theorem of the hand-over does not apply", &failures, MAX_PARTS));
            }
            None => {}
        }
        lines.extend(self.rules.iter().filter(|used| !used.exact).map(ToString::to_string));
        lines
    }

    /// Lists each fault after which clients notice harm, the worst first.
    fn risks(&self) -> Vec<String> {
        let answer = &self.answer;
        let mut all = Vec::from_iter(answer.of_change().filter(|it| it.harm() > Harm::Untidy));
        all.sort_by_key(|it| (Reverse(it.harm()), it.crashes));
        let is_first = |(n, it): &(usize, &&Tried)| all[..*n].iter().all(|other| other.fault != it.fault);
        let mut risks = Vec::from_iter(all.iter().enumerate().filter(is_first).map(|(_, it)| risk(it)));
        let mut heading = "Risks, the worst first";
        if self.migration.is_some() && answer.change.len() > 1 && answer.has_worlds() {
            (heading, risks) = ("Risks, the worst first; a node stands for all in its role", folded(risks));
        }
        let others = folded(answer.harmful_in_any_case().into_iter().map(risk));
        [
            list(heading, &risks, MAX_RISKS),
            list("Risks that exist without the change too", &others, MAX_OTHERS),
        ]
        .concat()
    }
}

/// Names a fault and its moment, then its effect, and then the hazard that explains it.
fn risk(tried: &Tried) -> String {
    let cost = match tried.harm() {
        Harm::KeyLost => "a key can be lost",
        Harm::Unreachable => "a key can become unreachable",
        Harm::KeyReturns => "a deleted key can come back",
        other => other.sentence(),
    };
    let cause = if_fault(&tried.fault);
    let moment = tried.moment.as_ref().map(|step| format!(" (after \"{step}\")"));
    let hazard = tried.hazard.map(|name| format!(" (slotproof explain {name})"));
    format!("{cause}{}, {cost}{}", moment.unwrap_or_default(), hazard.unwrap_or_default())
}

/// Keeps the first of all texts that differ only in the addresses of nodes, and counts the others.
fn folded(texts: impl IntoIterator<Item = String>) -> Vec<String> {
    let is_address =
        |word: &str| word.split(':').skip(1).any(|it| it.starts_with(|c: char| c.is_ascii_digit()));
    let mut kinds: Vec<(String, String, usize)> = Vec::new();
    for text in texts {
        let shape = String::from_iter(text.split(' ').filter(|word| !is_address(word)));
        match kinds.iter_mut().find(|kind| kind.0 == shape) {
            Some((.., others)) => *others += 1,
            None => kinds.push((shape, text, 0)),
        }
    }
    let line = |(_, text, others)| if others == 0 { text } else { format!("{text} ({others} more like it)") };
    kinds.into_iter().map(line).collect()
}
