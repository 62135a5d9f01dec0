//! The files of `check --svg` and `--itf`: one for each run that a search has found.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use slotproof::report::check::{Checked, Run, violation_in_words};
use slotproof::report::picture::diagram;
use slotproof_model::check::scenario::ScenarioError;
use slotproof_model::check::world::Story;

use super::out;

/// The names of the files of one command.
#[derive(Default)]
pub(super) struct FileNames(BTreeSet<String>);

impl FileNames {
    /// Returns a name that no other file has, with a number if needed. Some file systems ignore the case of letters.
    pub(super) fn take(&mut self, stem: impl Into<OsString>, extension: &str) -> OsString {
        let stem = stem.into();
        let further = (2..=self.0.len() + 1).map(|n| format!("-{n}{extension}"));
        let mut names = std::iter::once(extension.into()).chain(further).map(|end: String| {
            let mut name = stem.clone();
            name.push(end);
            name
        });
        names.find(|name| self.0.insert(name.to_string_lossy().to_lowercase())).unwrap_or_default()
    }
}

/// A run that a search has found.
pub(super) struct Found<'a> {
    /// The name of its property or question.
    name: &'a str,
    /// The part of a file name that tells it from the others.
    label: String,
    story: &'a Story,
}

/// The runs that a search has found, each once: the counterexamples, then the runs to the states
/// of questions.
pub(super) fn stories(c: &Checked) -> impl Iterator<Item = Found<'_>> {
    let violated = c
        .properties
        .iter()
        .filter_map(|p| Some(Found { name: &p.name, label: p.name.clone(), story: p.story.as_ref()? }));
    let asked = (1..).zip(&c.questions);
    violated.chain(asked.filter_map(|(n, q)| {
        Some(Found { name: &q.name, label: format!("question-{n}"), story: q.own_story()? })
    }))
}

/// Returns the sequence diagram of the story that a search has found for a property or a question.
pub(super) fn picture_of(run: &Run, name: &str, story: &Story) -> String {
    let title = format!("{} (rules: {})", run.checked.scenario, run.scenario.rules_in_words());
    let result = run.findings.results.iter().find(|result| result.name == name);
    let sequence = result.and_then(|result| result.sequence.clone());
    diagram(&title, story, &sequence.unwrap_or_else(|| story.into()))
}

/// Writes the runs of all worlds of one command.
pub(super) struct RunFiles {
    has_several_worlds: bool,
    names: FileNames,
}

impl RunFiles {
    pub(super) fn of(worlds: usize) -> Self {
        Self { has_several_worlds: worlds > 1, names: FileNames::default() }
    }

    /// Writes a picture of each run.
    pub(super) fn draw(&mut self, file: &Path, run: &Run) -> Result<(), ScenarioError> {
        let c = &run.checked;
        let stories: Vec<Found<'_>> = stories(c).collect();
        if stories.is_empty() {
            out::aside(format_args!("{}: nothing was found that a picture could show", c.scenario));
        }
        for Found { name, label, story } in &stories {
            let path = self.path(file, &c.scenario, (stories.len() > 1).then_some(label), ".svg");
            std::fs::write(&path, picture_of(run, name, story))
                .map_err(|e| ScenarioError(format!("{}: {e}", path.display())))?;
            let shown = match story.property.as_str() {
                "" => story.complaint.clone(),
                property => violation_in_words(property),
            };
            out::aside(format_args!("{} shows: {shown}", path.display()));
        }
        Ok(())
    }

    /// Writes a trace for each violated property, and for each question whose state is reached.
    pub(super) fn write_traces(&mut self, file: &Path, run: &Run) -> Result<(), ScenarioError> {
        let (world, results) = (&run.scenario.name, &run.findings.results);
        let count = results.iter().filter(|it| it.itf.is_some()).count();
        if count == 0 {
            out::aside(format_args!("{world}: nothing was found that a trace could show"));
        }
        let has_two_extensions = file.to_string_lossy().ends_with(".itf.json");
        let file = if has_two_extensions { file.with_extension("") } else { file.into() };
        let mut questions = 0;
        for result in results {
            questions += usize::from(result.asks.is_some());
            let Some(trace) = &result.itf else { continue };
            let of = result.asks.map_or(result.name.clone(), |_| format!("question-{questions}"));
            let path = self.path(&file, world, (count > 1).then_some(&of), ".itf.json");
            std::fs::write(&path, trace).map_err(|e| ScenarioError(format!("{}: {e}", path.display())))?;
            out::aside(format_args!(
                "{} has the run of: {}",
                path.display(),
                violation_in_words(&result.name)
            ));
        }
        Ok(())
    }

    /// Returns `file` with the names that tell one run from the others, and with another extension.
    fn path(&mut self, file: &Path, world: &str, run: Option<&str>, extension: &str) -> PathBuf {
        let mut stem = file.file_stem().unwrap_or_default().to_os_string();
        for name in self.has_several_worlds.then_some(world).into_iter().chain(run) {
            stem.push(format!("-{}", name.replace(|c: char| c == '/' || c.is_control(), "-")));
        }
        file.with_file_name(self.names.take(stem, extension))
    }
}
