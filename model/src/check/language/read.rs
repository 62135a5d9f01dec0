//! Reads a scenario file, with the world that it is `like`, and refuses it unless a world can be built from it.

use super::file::File;
use super::mistakes::{line_of, mistake};
use crate::check::scenario::{BUILT_IN, Scenario, ScenarioError, from_table};
use crate::check::world::World;

impl Scenario {
    /// Reads a scenario, and checks that it describes a world: all nodes, slots and other things
    /// that it names exist, and they can be together.
    pub fn parse(text: &str) -> Result<Self, ScenarioError> {
        let wrong = |e: toml::de::Error| ScenarioError(mistake(text, &e));
        let file = File::read(text)?;
        let own: toml::Table = file.to()?;
        let like = own.get("like").map(ToString::to_string);
        let located = |e: ScenarioError| match (line_of(text, &e.0), &like) {
            (Some(line), _) => ScenarioError(format!("line {line}: {e}")),
            (None, Some(like)) => ScenarioError(format!(
                "{}\nThis part comes from {like} (`like`). A table [[node]] in this file replaces all nodes of that \
                 world",
                e.0.trim_end()
            )),
            (None, None) => e,
        };
        let mut scenario: Self = match own.get("like") {
            None => file.to()?,
            Some(_) => Self::whole(own, 0).and_then(|t| from_table(&t).map_err(wrong)).map_err(located)?,
        };
        file.complete(&mut scenario);
        scenario.validate().map_err(located)?;
        Ok(scenario)
    }

    /// Checks a scenario that a program has built or changed, as [`Self::parse`] checks that of a file.
    pub fn validate(&self) -> Result<(), ScenarioError> {
        self.check().and_then(|()| World::new(self.clone())).map(drop)
    }

    /// Merges a file into the built-in scenario that it names as `like`. Tables are merged key by
    /// key; any other value replaces the old one.
    pub(super) fn whole(mut own: toml::Table, depth: usize) -> Result<toml::Table, ScenarioError> {
        let Some(like) = own.remove("like") else { return Ok(own) };
        let Some(name) = like.as_str() else {
            return Err(ScenarioError("`like` is text: the name of a built-in world".into()));
        };
        if depth > BUILT_IN.len() {
            return Err(ScenarioError(format!("like = {name:?} leads back to itself")));
        }
        let text = Self::built_in_text(name)
            .map_err(|e| ScenarioError(format!("`like` is the name of a built-in world: {e}")))?;
        let mut whole = Self::whole(File::read(text)?.to()?, depth + 1)?;
        // These keys describe the other scenario only: its further bounds, its duration and its
        // questions.
        for key in ["also_with", "long", "reach", "never"] {
            whole.remove(key);
        }
        // S6 and S6m can't be judged in one world, so one of them replaces the other.
        let own_expects = |name: &str| own.get("expect").is_some_and(|expect| expect.get(name).is_some());
        for (new, old) in [("S6", "S6m"), ("S6m", "S6")] {
            if own_expects(new)
                && let Some(toml::Value::Table(expect)) = whole.get_mut("expect")
            {
                expect.remove(old);
            }
        }
        lay_over(&mut whole, own);
        Ok(whole)
    }
}

fn lay_over(below: &mut toml::Table, above: toml::Table) {
    for (key, value) in above {
        match (below.get_mut(&key), value) {
            (Some(toml::Value::Table(old)), toml::Value::Table(new)) => lay_over(old, new),
            (_, value) => drop(below.insert(key, value)),
        }
    }
}
