//! What the verdict of a plan rests on. The checker says this of each search, and a plan only adds up.

use serde::Serialize;
use slotproof_model::check::scenario::Evidence as OfSearch;
use slotproof_model::check::world::Findings;

/// The kind of evidence for a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Evidence {
    /// The theorem of the hand-over applies to this cluster.
    Proved,
    /// Small worlds were explored to their ends.
    Explored,
    /// The search of a world was cut off.
    CutOff,
    /// An assumption of the theorem fails or cannot be read, or a world shows nothing about the change.
    None,
    /// No search was cut off, but a world was searched only in some of its orders.
    Sampled,
}

/// The number of worlds with each kind of evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Totals {
    /// The worlds that were explored to the end.
    pub explored: usize,
    /// The worlds that were searched in some of their orders.
    pub sampled: usize,
    /// The worlds of which a limit has left states out.
    pub cut_off: usize,
}

/// The conditions that the checker names for some worlds. Each text is a part of a sentence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Conditions {
    /// What the options of at least one world assume.
    pub assumes: Vec<String>,
    /// The ways in which real servers may not follow the rules of these worlds.
    pub about_rules: Vec<String>,
}

impl Totals {
    pub(super) fn of(all: &[OfSearch]) -> Self {
        let count = |kind: OfSearch| all.iter().filter(|it| **it == kind).count();
        let (explored, sampled) = (count(OfSearch::Explored), count(OfSearch::Sampled));
        Self { explored, sampled, cut_off: all.len() - explored - sampled }
    }
}

/// Returns the word for these searches, or their totals if they differ.
pub(super) fn in_words(all: &[OfSearch]) -> String {
    match all {
        [first, others @ ..] if others.iter().all(|it| it == first) => first.to_string(),
        _ => OfSearch::totals(all),
    }
}

impl Conditions {
    pub(super) fn of(findings: &Findings) -> Self {
        Self { assumes: findings.assumes.clone(), about_rules: findings.about_rules.clone() }
    }

    pub(super) fn add(&mut self, other: &Self) {
        add_new(&mut self.assumes, &other.assumes);
        for text in &other.about_rules {
            match self.about_rules.iter_mut().find_map(|known| Some((joined(known, text)?, known))) {
                Some((both, known)) => *known = both,
                None => add_new(&mut self.about_rules, &[text]),
            }
        }
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        let assumed = (!self.assumes.is_empty())
            .then(|| format!("Assumed in one or more worlds: {}.", self.assumes.join("; ")));
        assumed.into_iter().chain(self.about_rules.iter().map(|text| format!("About the rules: {text}.")))
    }
}

/// Joins two sentences of the form `words: a, b (hint)` that differ only in their lists. Otherwise a plan
/// would print nearly the same line for each world.
fn joined(one: &str, other: &str) -> Option<String> {
    let (words, rest) = one.split_once(": ")?;
    let (list, hint) = rest.rsplit_once(" (")?;
    let further = other.strip_prefix(&format!("{words}: "))?.strip_suffix(&format!(" ({hint}"))?;
    let mut all = Vec::from_iter(list.split(", ").map(String::from));
    add_new(&mut all, &Vec::from_iter(further.split(", ")));
    Some(format!("{words}: {} ({hint}", all.join(", ")))
}

/// Adds the texts that a list does not have yet.
pub(super) fn add_new(list: &mut Vec<String>, texts: &[impl AsRef<str>]) {
    for text in texts.iter().map(AsRef::as_ref) {
        if list.iter().all(|known| known != text) {
            list.push(text.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_condition_is_named_once() {
        let mut all = Conditions::default();
        for text in
            ["in: a, b (see)", "plain", "in: b, c (S1) (see)", "plain", "not in: d (see)", "in: a (see)"]
        {
            all.add(&Conditions { assumes: vec!["so".into()], about_rules: vec![text.into()] });
        }
        assert_eq!(all.about_rules, ["in: a, b, c (S1) (see)", "plain", "not in: d (see)"]);
        assert_eq!(all.assumes, ["so"]);
    }
}
