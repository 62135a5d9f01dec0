//! The files of `check --svg` and `--itf`: one for each run that a search has found.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use slotproof::report::check::{Checked, Run};
use slotproof::report::picture::picture;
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

/// The runs that a search has found, each once: the counterexamples by the names of their
/// properties, then the ways to the states of questions.
pub(super) fn stories(c: &Checked) -> impl Iterator<Item = (String, &Story)> {
    let violated = c.properties.iter().filter_map(|p| Some((p.name.clone(), p.story.as_ref()?)));
    let asked = c.questions.iter().enumerate();
    violated.chain(asked.filter_map(|(i, q)| Some((format!("question-{}", i + 1), q.own_story()?))))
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
    pub(super) fn draw(&mut self, file: &Path, c: &Checked) -> Result<(), ScenarioError> {
        let stories: Vec<(String, &Story)> = stories(c).collect();
        if stories.is_empty() {
            out::aside(format_args!("{}: nothing was found that a picture could show", c.scenario));
        }
        for (of, story) in &stories {
            let path = self.path(file, &c.scenario, (stories.len() > 1).then_some(of), ".svg");
            let title = format!("{} (rules: {})", c.scenario, c.rules);
            std::fs::write(&path, picture(&title, story))
                .map_err(|e| ScenarioError(format!("{}: {e}", path.display())))?;
            let shown = match story.property.as_str() {
                "" => story.complaint.clone(),
                property => format!("how {property} is violated"),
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
            out::aside(format_args!("{} has the run of: {}", path.display(), result.name));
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
