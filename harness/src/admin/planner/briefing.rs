//! What a command prints before its question: how long the change takes, what the operator can
//! improve at which cost, and the risk that remains. It names no world and no code.
//!
//! **A warning never gives way to advice**, and what does not fit is counted.

use std::cmp::Reverse;

use super::exposure::Removable;
use super::report::Report;
use super::risks::risk;
use super::tried::{Harm, Tried};
use super::words::folded;
use crate::admin::manager::{Event, EventKind, counted};
use crate::text::WIDTH;

/// Of a command's ten lines, one names the change, and one can name a wait or another method.
const MAX_LINES: usize = 8;

/// This names the worst harm, so no search of crashes could add to it.
const GUARDED_RISK: &str = "a crash of a source or target can lose moved keys, or bring old values back";

impl Report {
    /// Returns the lines before the question. `usual` is what a crash costs if the change is safe.
    /// The plan has `printed` this number of them already.
    pub(super) fn briefing(&self, usual: &str, printed: usize) -> Vec<Event> {
        let room = MAX_LINES - printed;
        let mut lines = self.outline.clone();
        if let Some((way, estimate)) = self.migration.as_ref().zip(self.estimate) {
            let reason = (!way.is_plain && way.protocol.is_some()).then(|| format!(": {}", way.reason));
            lines.push(format!(
                "{estimate} The slots move {}{}.",
                way.in_words(),
                reason.unwrap_or_default()
            ));
            lines.push(format!("{}.", way.clients_notice));
        }
        let mut lines = Vec::from_iter(lines.iter().map(Event::note));
        let certain = self.harmful().filter(|it| it.is_without_fault());
        let certain =
            certain.map(|it| Event::warning(format!("NOT SAFE, even without a fault. {}.", plain_risk(it))));
        let others = self.warning_events();
        let inexact = self.rules.iter().filter(|used| !used.exact).map(Event::note);
        let all = Vec::from_iter(certain.chain(self.limits_of_verdict()).chain(others).chain(inexact));
        let warnings = Vec::from_iter(all.chunk_by(|a, b| a.kind == b.kind).flat_map(in_short));
        // A command for the cluster would miss the new node of a replacement.
        let removable = self.risks.removable.iter().filter(|_| self.migration.is_some());
        let judges_failovers = !self.is_guarded && self.answer.has_worlds() && self.answer.faults.crashes > 0;
        lines.extend(fitted(&warnings, &advice(removable, judges_failovers), room - 1 - lines.len()));
        let faster = self.migration.as_ref().and_then(|way| way.atomic_advice.as_ref());
        let rows: usize = lines.iter().map(|line| line.to_string().len().div_ceil(WIDTH)).sum();
        if let Some(faster) = faster.filter(|_| rows + 2 < room) {
            // It continues the sentence about clients.
            lines.insert(lines.len().min(2), Event::note(format!("{}.", without_codes(faster))));
        }
        lines.push(self.remaining_risk(usual));
        lines
    }

    /// Returns the one line that says what a crash during the change can cost.
    pub(super) fn remaining_risk(&self, usual: &str) -> Event {
        let answer = &self.answer;
        let crashes = self.harmful().filter(|it| !it.is_without_fault());
        let risk = match crashes.min_by_key(|it| (Reverse(it.harm()), it.is_of_setup)) {
            _ if self.is_guarded && !answer.complete => {
                format!("the search is unfinished, and {GUARDED_RISK}")
            }
            _ if self.is_guarded => GUARDED_RISK.into(),
            Some(worst) => plain_risk(worst).replacen("If", "if", 1),
            None if !answer.complete => format!("not known, as {}", without_codes(&answer.why_unknown())),
            None if answer.faults.crashes == 0 => "you accept that a crash may lose keys".into(),
            None if self.linearizable => {
                "a crash can stop a shard for a time, but loses no acknowledged write".into()
            }
            None if answer.with_faults == Harm::KeyReturns => format!("{usual}, or bring deleted keys back"),
            None => usual.into(),
        };
        if !answer.safe || !self.is_complete() || answer.faults.crashes == 0 {
            return Event::note(format!("Remaining risk: {risk}."));
        }
        let sampled = if answer.only_sampled() > 0 { " (partly sampled)" } else { "" };
        let conditions = String::from_iter(self.provisos.iter().map(|text| format!(", if {text}")));
        let against = answer.faults.against();
        Event::new(EventKind::Ok, format!("SAFE {against}{sampled}{conditions}. Remaining risk: {risk}."))
    }

    fn harmful(&self) -> impl Iterator<Item = &Tried> {
        self.answer.of_change().filter(|it| it.harm() >= Harm::Unreachable)
    }
}

/// Folds events of one kind, and removes their codes.
fn in_short(events: &[Event]) -> impl Iterator<Item = Event> {
    let texts = folded(events.iter().map(|it| it.text.clone()));
    texts.into_iter().map(|text| Event::new(events[0].kind, without_codes(&text)))
}

fn plain_risk(tried: &Tried) -> String {
    risk(&Tried { moment: None, hazard: None, ..tried.clone() })
}

/// Returns the lines before the question of a move that has no plan.
pub(super) fn without_plan(warning: Option<&str>, removable: &[Removable]) -> Vec<Event> {
    let warning = warning.map(|text| Event::warning(format!("{text}.")));
    let mut lines = fitted(warning.as_slice(), &advice(removable.iter(), false), MAX_LINES - 1);
    lines.push(Event::note("Remaining risk: not known, because the move is not checked."));
    lines
}

/// Returns a sentence and a command for each thing that the operator can improve.
fn advice<'a>(removable: impl Iterator<Item = &'a Removable>, judges_failovers: bool) -> Vec<[Event; 2]> {
    let lines = |it: &Removable| {
        let consent =
            if judges_failovers && it.adds_failover { ", and then use --accept-crashes" } else { "" };
        Some([format!("{}{consent}:", it.in_short), format!("  {}", it.commands.first()?)])
    };
    let mut all = Vec::from_iter(removable.filter_map(lines));
    all.dedup_by(|a, b| a[1] == b[1]);
    all.into_iter().map(|lines| lines.map(Event::note)).collect()
}

/// Returns at most `room` lines, with the warnings first.
fn fitted(warnings: &[Event], advice: &[[Event; 2]], room: usize) -> Vec<Event> {
    if warnings.len() + 2 * advice.len() <= room {
        return [warnings, advice.as_flattened()].concat();
    }
    let (warnings, hidden) = warnings.split_at(warnings.len().min(room - 1));
    let (advice, _) = advice.split_at(advice.len().min((room - 1 - warnings.len()) / 2));
    let rest = match hidden.len() {
        0 => Event::note("--verbose shows what else you can improve."),
        count => Event::warning(format!("--verbose shows {}.", counted(count, "more warning"))),
    };
    [warnings, advice.as_flattened(), &[rest]].concat()
}

/// Removes brackets such as `(H84)` and `(slotproof explain H02 H03)`.
fn without_codes(text: &str) -> String {
    let is_code = |word: &str| {
        word.strip_prefix(['H', 'S', 'L']).is_some_and(|it| it.starts_with(|c: char| c.is_ascii_digit()))
    };
    let mut parts = text.split(" (");
    let first = parts.next().unwrap_or_default().to_string();
    parts.fold(first, |kept, part| match part.split_once(')') {
        Some((inside, rest)) if inside.trim_start_matches("slotproof explain ").split(' ').all(is_code) => {
            kept + rest
        }
        _ => kept + " (" + part,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_warning_is_shown_or_counted_within_the_room() {
        for (warnings, advice) in (0..9).flat_map(|n| (0..5).map(move |advice| (n, advice))) {
            let events =
                fitted(&vec![Event::warning("w"); warnings], &vec![["a", "b"].map(Event::note); advice], 5);
            let lines = Vec::from_iter(events.into_iter().map(|it| it.text));
            let count = |text: &str| lines.iter().filter(|line| *line == text).count();
            let counted = lines.last().and_then(|line| line.split(' ').find_map(|word| word.parse().ok()));
            assert_eq!(count("w") + counted.unwrap_or(0), warnings, "{lines:?}");
            assert!(lines.len() <= 5 && count("a") == count("b"), "{lines:?}");
            assert!(counted.is_none() || count("a") == 0, "{lines:?}");
        }
    }

    #[test]
    fn only_codes_are_removed() {
        let text = "it hangs (H84), is full (OOM) (slotproof explain H02 S6m) (";
        assert_eq!(without_codes(text), "it hangs, is full (OOM) (");
    }
}
