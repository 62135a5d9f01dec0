//! The words of `docs/start/glossary.md`, as `slotproof explain` looks them up.

use super::entries::sections;
use crate::cli::markdown::plain;

const GLOSSARY: &str = include_str!("../../../manual/start/glossary.md");

/// A row of one of the glossary's tables.
struct Row {
    section: &'static str,
    /// The terms of the row, with commas between them.
    terms: String,
    meaning: String,
}

impl Row {
    /// Returns the terms of the row, and the further ones that its meaning defines in italics.
    fn names(&self) -> impl Iterator<Item = &str> {
        self.terms.split(", ").chain(self.meaning.split('*').skip(1).step_by(2))
    }
}

fn rows() -> impl Iterator<Item = Row> {
    sections(GLOSSARY, "## ").into_iter().flat_map(|(section, text)| {
        let cells =
            text.lines().filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |")?.split_once(" | "));
        // The first row names the columns.
        cells.skip(1).map(move |(terms, meaning)| Row {
            section,
            terms: plain(terms),
            meaning: plain(meaning),
        })
    })
}

/// Returns all terms, in the order of the alphabet.
pub(super) fn terms() -> Vec<String> {
    let mut terms = Vec::from_iter(rows().flat_map(|row| Vec::from_iter(row.names().map(String::from))));
    terms.sort_by_key(|term| term.to_ascii_lowercase());
    terms.dedup();
    terms
}

/// Returns each meaning that the glossary has for a subject.
pub(super) fn explain(subject: &str) -> Option<String> {
    let found = rows().filter(|row| row.names().any(|term| is_form_of(subject, term)));
    let texts = Vec::from_iter(found.map(|Row { section, terms, meaning }| {
        format!("{terms} (docs/start/glossary.md, \"{section}\")\n    {}\n", meaning.replace('*', ""))
    }));
    (!texts.is_empty()).then(|| texts.join("\n"))
}

/// Joins neighbouring arguments that form one term, such as `config` and `epoch`.
pub(super) fn join_terms(mut words: &[String]) -> Vec<String> {
    let terms = terms();
    let longest = terms.iter().map(|term| term.split([' ', '-']).count()).max().unwrap_or(1);
    let is_term = |words: &[String]| terms.iter().any(|term| is_form_of(&words.join(" "), term));
    let mut subjects = Vec::new();
    while !words.is_empty() {
        let length = (2..=longest.min(words.len())).rfind(|&length| is_term(&words[..length])).unwrap_or(1);
        subjects.push(words[..length].join(" "));
        words = &words[length..];
    }
    subjects
}

/// Whether a subject is a term or its plural. Case, spaces, hyphens and `-ization` do not matter.
fn is_form_of(subject: &str, term: &str) -> bool {
    let [subject, term] = [subject, term]
        .map(|text| text.to_ascii_lowercase().replace([' ', '-', '_'], "").replace("ization", "isation"));
    matches!(subject.strip_prefix(&term), Some("" | "s" | "es"))
        || term.strip_suffix('y').is_some_and(|stem| subject.strip_prefix(stem) == Some("ies"))
}

#[cfg(test)]
mod tests {
    use super::super::{explain as explain_any, list, subjects, unknown};
    use super::*;

    fn arguments(text: &str) -> Vec<String> {
        text.split(' ').map(String::from).collect()
    }

    #[test]
    #[ignore = "slow"]
    fn each_word_of_the_glossary_is_explained() {
        let lines = GLOSSARY.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| term |"));
        assert_eq!(rows().count(), lines.count(), "each row of the page is read");
        assert!(rows().count() > 60);
        for row in rows() {
            for term in row.names() {
                assert_eq!(subjects(&arguments(term)), [term], "it needs no quotes");
                let text = explain_any(&term.to_ascii_uppercase()).unwrap_or_default();
                assert!(text.contains(&row.meaning.replace('*', "")), "{term}: {text}");
            }
        }
    }

    #[test]
    fn plurals_and_other_spellings_are_found() {
        for (typed, term) in [
            ("Worlds", "world"),
            ("properties", "property"),
            ("switches", "switch"),
            ("handover", "hand-over"),
            ("full synchronization", "full synchronisation"),
        ] {
            assert_eq!(explain(typed).expect(typed), explain(term).expect(term));
        }
        assert_eq!([explain(""), explain("worldly")], [None, None]);
        assert_eq!(subjects(&arguments("S6 config epochs shard")), ["S6", "config epochs", "shard"]);
        assert!(unknown("partiton").contains("partition") && list().contains("deciding step"));
    }

    #[test]
    fn a_word_that_is_also_a_key_has_both_meanings() {
        let text = explain_any("crashes").expect("a word and a key");
        assert!(text.starts_with("crash (docs/start/glossary.md") && text.contains("in [faults]"), "{text}");
    }
}
