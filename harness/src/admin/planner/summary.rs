//! The short form of a report, for one screen.
//!
//! **It claims no more than the long form.** It has the same verdict, and directly below it all that
//! limits the verdict. It has each kind of warning, and counts what it leaves out.

use super::evidence::add_new;
use super::harmful;
use super::reads::Reads;
use super::report::Report;
use super::tried::Harm;
use super::words::folded;
use crate::admin::manager::counted;
use crate::text::{list, wrapped};

/// The greatest numbers of entries in the lists.
const MAX_PARTS: usize = 3;
const MAX_OTHERS: usize = 2;

impl Report {
    /// Returns the change, the verdict and its reasons in about twenty lines of 100 columns. The report's
    /// `Display` has all the rest.
    pub fn summary(&self) -> String {
        let answer = &self.answer;
        let lines = list(&format!("The change, as {} makes it", answer.by), &answer.change, MAX_PARTS);
        format!("{}\n{}", wrapped(&lines), self.verdict_with_reasons())
    }

    /// Returns the summary without the change.
    fn verdict_with_reasons(&self) -> String {
        let mut lines = vec![self.verdict.clone()];
        lines.extend(folded(self.limits_of_verdict().map(|it| it.to_string())));
        lines.extend(self.risks.lines(&self.answer, true));
        // The first and the third part name the masters without a replica.
        let events = self.answer.not_tried.iter().filter(|it| !it.starts_with(harmful::LONE_MASTER));
        let (excluded, not_tried): (Vec<_>, Vec<_>) =
            events.cloned().partition(|it| self.answer.safe && harmful::includes(it));
        lines.extend(list("Not covered", &excluded, excluded.len()));
        lines.extend(folded(self.warning_events().map(|it| it.to_string())));
        lines.extend(self.migration.iter().map(|way| {
            let estimate = Vec::from_iter(self.estimate.map(|it| it.to_string()));
            [way.choice_in_short(), estimate, vec![way.for_clients()]].concat().join(" ")
        }));
        lines.extend(self.reads.iter().map(Reads::summary));
        lines.extend(self.evidence_in_short());
        lines.extend(match &not_tried[..] {
            // The answer about a move has more parts, and should fit a screen too.
            [first, others @ ..] if self.migration.is_some() && !others.is_empty() => {
                vec![format!("Not tried: {first}, and {} more (--verbose).", others.len())]
            }
            all => list("Not tried", all, MAX_OTHERS),
        });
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
        let is_safe = self.answer.worst_of_search() < Harm::Unreachable;
        for tried in self.answer.trials.iter().filter(|it| is_safe && !it.complete && it.has_world()) {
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
        lines.extend(self.guarantee());
        lines.extend(self.rules.iter().filter(|used| !used.exact).map(ToString::to_string));
        lines
    }
}
