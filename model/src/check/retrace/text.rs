//! Reads the text of a counterexample, as a file in `proofs/counterexamples` has it or
//! `slotproof check` prints it.

use std::fmt;

use crate::check::limits::{MAX_COUNTEREXAMPLE_BYTES, MAX_COUNTEREXAMPLES, MAX_LINE_BYTES, MAX_STEPS};
use crate::check::meanings::code_of_subject;
use crate::check::old_phrases::in_current_words;

/// The version of the format. A text without a [`version_line`] has version 1.
pub const VERSION: u32 = 2;

const VERSION_PREFIX: &str = "counterexample version ";

/// Returns the line that names the version of a text. It may stand anywhere outside the steps.
pub fn version_line() -> String {
    format!("{VERSION_PREFIX}{VERSION}")
}

/// Returns the versions that the lines of a text name.
fn named_versions(text: &str) -> impl Iterator<Item = u32> {
    text.lines().filter_map(|line| line.strip_prefix(VERSION_PREFIX)?.trim().parse().ok())
}

/// A counterexample, as it was read from a text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Told {
    /// The name of the world.
    pub world: Option<String>,
    /// The rules of the nodes, in words.
    pub rules: Option<String>,
    /// The violated properties, each with a sentence that says what is wrong.
    pub properties: Vec<(String, String)>,
    /// The name of the question (`[[reach]]` or `[[never]]`) whose state the steps lead to.
    pub question: Option<String>,
    /// The facts at the start, a line each.
    pub start: Vec<String>,
    /// The steps, in order.
    pub steps: Vec<ToldStep>,
}

/// A step, as it was read from a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToldStep {
    /// What happens.
    pub text: String,
    /// The changes that the step makes, and the messages that it sends.
    pub details: Vec<String>,
}

/// An error in a line of the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextError {
    /// The number of the line, counted from 1.
    pub line: usize,
    /// What is wrong.
    pub problem: String,
}

impl fmt::Display for TextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.problem)
    }
}

impl core::error::Error for TextError {}

/// Reads all counterexamples of a text. Other lines are skipped. The steps of version 1 are
/// translated into the current words.
///
/// # Errors
/// If a step is missing or has a wrong number, if the text has a later version, or if it is beyond
/// one of the [limits](crate::check::limits).
pub fn read(text: &str) -> Result<Vec<Told>, TextError> {
    check_version_and_size(text)?;
    // A file may join the outputs of two releases.
    let has_old_phrases = named_versions(text).min().unwrap_or(1) == 1;
    let current = |line: &str| if has_old_phrases { in_current_words(line) } else { line.to_string() };
    let mut all: Vec<Told> = Vec::new();
    let mut next = Told::default();
    // While the steps of a counterexample are read: the column at which the texts of its steps
    // begin.
    let mut inside: Option<usize> = None;
    for (number, line) in (1..).zip(text.lines()) {
        let indent = line.len() - line.trim_start().len();
        if let Some(told) = all.last_mut()
            && let Some(start) = inside
            && !line.trim().is_empty()
        {
            if let Some((n, text)) = step(line).filter(|_| !is_detail(line, start)) {
                if n != told.steps.len() + 1 {
                    let problem =
                        format!("it is step {n}, and step {} should stand here", told.steps.len() + 1);
                    return Err(TextError { line: number, problem });
                }
                if n > MAX_STEPS {
                    let problem = format!("a counterexample has at most {MAX_STEPS} steps");
                    return Err(TextError { line: number, problem });
                }
                let text = current(text.strip_suffix("  (fault)").unwrap_or(text));
                told.steps.push(ToldStep { text, details: Vec::new() });
                continue;
            }
            if is_detail(line, start) {
                let line = current(line.trim());
                match told.steps.last_mut() {
                    _ if line == "then forever:" || line == "then for ever:" => {}
                    _ if line.starts_with("and so on from step ") => {}
                    Some(step) => step.details.push(line),
                    None => told.start.push(line),
                }
                continue;
            }
        }
        inside = None;
        if let Some((0, "start")) = step(line) {
            if all.len() == MAX_COUNTEREXAMPLES {
                let problem = format!("a file has at most {MAX_COUNTEREXAMPLES} counterexamples");
                return Err(TextError { line: number, problem });
            }
            // The text of a step follows its number and two blanks.
            inside = Some(indent + "0  ".len());
            all.push(std::mem::take(&mut next));
            next.world.clone_from(&all[all.len() - 1].world);
            next.rules.clone_from(&all[all.len() - 1].rules);
        } else if let Some(violated) = violated(line) {
            next.properties.push(violated);
        } else if let Some(question) = question(line) {
            next.question = Some(question.to_string());
        } else if let Some(rules) = line.strip_prefix("rules: ") {
            next.rules = Some(rules.trim_end().to_string());
        } else if let Some(world) = world(line) {
            next = Told { world: Some(world.to_string()), ..Told::default() };
        }
    }
    Ok(all)
}

fn check_version_and_size(text: &str) -> Result<(), TextError> {
    if text.len() > MAX_COUNTEREXAMPLE_BYTES {
        let problem = format!("a file with counterexamples has at most {MAX_COUNTEREXAMPLE_BYTES} bytes");
        return Err(TextError { line: 1, problem });
    }
    for (number, line) in (1..).zip(text.lines()) {
        let problem = match line.strip_prefix(VERSION_PREFIX).map(str::trim) {
            _ if line.len() > MAX_LINE_BYTES => format!("a line has at most {MAX_LINE_BYTES} bytes"),
            Some(version) if !matches!(version.parse(), Ok(1..=VERSION)) => {
                format!(
                    "the counterexample has version {version}, and this program reads the versions 1 to {VERSION}"
                )
            }
            _ => continue,
        };
        return Err(TextError { line: number, problem });
    }
    Ok(())
}

/// Returns whether a line is a detail of a step. The texts of steps begin at `column`.
fn is_detail(line: &str, column: usize) -> bool {
    let indent = line.len() - line.trim_start().len();
    indent >= column
}

/// Reads the number and the text of a line such as `=> 12 A crashes`.
fn step(line: &str) -> Option<(usize, &str)> {
    let line = line.trim_start();
    let (number, text) = line.strip_prefix("=>").unwrap_or(line).trim_start().split_once("  ")?;
    Some((number.parse().ok()?, text.trim_end()))
}

/// Reads the property and the sentence of a line such as `the property that ... (S6) is violated:
/// k was written; ...`. Version 1 has only the code before `is violated`.
fn violated(line: &str) -> Option<(String, String)> {
    let line = line.trim();
    let line =
        line.strip_prefix("(expected) ").or_else(|| line.strip_prefix("(NOT EXPECTED) ")).unwrap_or(line);
    let (subject, complaint) = line.split_once(" is violated: ")?;
    Some((code_of_subject(subject)?.to_string(), complaint.to_string()))
}

/// Reads the name of a question from a line such as `can happen, after 3 steps: NAME`, unless the
/// line refers to the steps of a property.
fn question(line: &str) -> Option<&str> {
    let line = line.trim();
    let (answer, name) = line.strip_prefix("NOT EXPECTED: ").unwrap_or(line).split_once(": ")?;
    let is_found =
        ["can happen, ", "must not happen and does, "].iter().any(|start| answer.starts_with(start));
    (is_found && !name.ends_with(" for the steps)")).then_some(name)
}

/// Reads the name of the world from a line such as `NAME: what it is about`, or from a line of
/// results.
fn world(line: &str) -> Option<&str> {
    let is_name = |name: &&str| {
        !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
    };
    if line.contains(" states, depth ") {
        return line.split(' ').next().filter(is_name);
    }
    line.split_once(": ").map(|(name, _)| name).filter(is_name)
}
