//! The properties and the hazards, as the reference of the manual describes them.

use slotproof_model::check::meanings::property_in_words;

use crate::cli::markdown::plain;

pub(super) const PROPERTIES: &str = include_str!("../../../manual/reference/properties.md");
pub(super) const HAZARDS: &str = include_str!("../../../manual/reference/hazards.md");
pub(super) const FINDINGS: &str = include_str!("../../../manual/check/findings.md");

/// An entry of a page: a heading that begins with a number such as `S6`, and the text below it.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) id: &'static str,
    pub(super) title: &'static str,
    pub(super) text: &'static str,
}

impl Entry {
    /// Returns the first paragraph, on one line.
    pub(super) fn meaning(&self) -> String {
        on_one_line(&plain(self.first_paragraph()))
    }

    pub(super) fn first_paragraph(&self) -> &'static str {
        self.text.trim().split("\n\n").next().unwrap_or_default()
    }

    /// Returns the meaning in a few words, and then the code.
    pub(super) fn label(&self) -> String {
        if self.id.starts_with('H') {
            format!("{} ({})", self.title, self.id)
        } else {
            property_in_words(self.id)
        }
    }

    fn full(&self) -> String {
        format!("{} {}\n\n{}\n", self.id, self.title, plain(self.text.trim()))
    }
}

/// Returns the sections of a page below headings of one level (`## `, `### `), each with its
/// heading.
pub(super) fn sections(page: &'static str, level: &str) -> Vec<(&'static str, &'static str)> {
    let start = format!("\n{level}");
    let whole = page.split(start.as_str()).skip(1).filter_map(|section| section.split_once('\n'));
    whole.map(|(heading, text)| (heading, text.split("\n## ").next().unwrap_or(text))).collect()
}

pub(super) fn entries(page: &'static str) -> impl Iterator<Item = Entry> {
    sections(page, "## ").into_iter().filter_map(|(heading, text)| {
        let (id, title) = heading.split_once(' ')?;
        is_number(id).then_some(Entry { id, title, text })
    })
}

/// Whether a word looks like the number of a property or a hazard: `S6`, `S6m`, `L2`, `H09`,
/// `H40c`.
pub(super) fn is_number(word: &str) -> bool {
    let Some(rest) = word.strip_prefix(['S', 'L', 'H']) else { return false };
    let digits = rest.trim_end_matches(|c: char| c.is_ascii_lowercase());
    let letters = rest.len() - digits.len();
    let form = match word.starts_with('H') {
        true => digits.len() == 2 && letters <= 1,
        false => letters == 0 || rest.ends_with('m') && letters == 1,
    };
    form && !digits.is_empty() && digits.len() <= 2 && digits.bytes().all(|b| b.is_ascii_digit())
}

/// Returns the entry with this number or name. `H40` stands for `H40a`, `H40b` and so on.
pub(super) fn numbered(word: &str) -> Option<String> {
    let all = || entries(PROPERTIES).chain(entries(HAZARDS));
    let exact = |e: &Entry| e.id.eq_ignore_ascii_case(word) || e.title.eq_ignore_ascii_case(word);
    let part = |e: &Entry| {
        let number = e.id.trim_end_matches(|c: char| c.is_ascii_lowercase());
        number.len() < e.id.len() && number.eq_ignore_ascii_case(word)
    };
    let texts: Vec<String> = match all().find(exact) {
        Some(entry) => vec![entry.full()],
        None => all().filter(part).map(|e| e.full()).collect(),
    };
    (!texts.is_empty()).then(|| texts.join("\n"))
}

pub(super) fn property(name: &str) -> Option<Entry> {
    entries(PROPERTIES).find(|e| e.id == name)
}

pub(super) fn on_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the first sentence without its full stop, on one line.
pub(super) fn first_sentence(text: &str) -> String {
    let text = on_one_line(text);
    text.split(". ").next().unwrap_or_default().trim_end_matches('.').to_string()
}
