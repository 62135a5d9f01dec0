//! Questions that a user asks about a world: can it reach a state that meets a condition?
//!
//! `names.rs` lists the names that a condition may use. `read.rs` reads a condition, and
//! `condition.rs` evaluates it. `sound.rs` refuses a condition if an option of the world would make
//! the answer wrong.

mod condition;
mod explain;
mod names;
mod read;
mod sound;
mod states;

use serde::{Deserialize, Serialize};

use super::scenario::{Expect, Scenario, ScenarioError, is_basic_property, is_default};

pub use condition::Condition;
pub(crate) use condition::{Moment, NULL, STRANGER};
pub use explain::{all_names, explain};
pub(crate) use names::Fact;
pub use names::{NAMES, Name, Type};
pub(crate) use states::{States, found_number};

/// Asks whether a state can be reached. The answer is the shortest path to it, or no.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReachSpec {
    /// The name of the question. The default is the condition.
    pub name: Option<String>,
    /// The condition that the state must meet, such as `A.claims(0) && B.claims(0)`.
    pub state: String,
    /// Only states count in which the world can come to rest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub at_rest: bool,
    /// The expected answer: `yes` or `no`. With any other answer the world is not as expected.
    pub expect: Option<YesNo>,
}

/// Requires that a state is never reached. If it can be reached, that is a violation, and the
/// shortest path to it is shown.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NeverSpec {
    /// The name of the violation. The default is the condition.
    pub name: Option<String>,
    /// The condition that no state may meet, such as `A.serves(k) && B.serves(k)`.
    pub state: String,
    /// Only states count in which the world can come to rest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub at_rest: bool,
    /// The expected result: `holds` or `violated`. The default is `holds`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub expect: NeverExpect,
}

/// An expected answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum YesNo {
    /// Such a state can be reached.
    Yes,
    /// No such state can be reached.
    No,
}

/// The expected result of a `[[never]]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Expect")]
pub struct NeverExpect(pub Expect);

impl Default for NeverExpect {
    fn default() -> Self {
        Self(Expect::Holds)
    }
}

impl From<Expect> for NeverExpect {
    fn from(expect: Expect) -> Self {
        Self(expect)
    }
}

/// The table that a question was read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asks {
    /// `[[reach]]`
    Reach,
    /// `[[never]]`
    Never,
}

/// A question, after its condition was read.
#[derive(Clone, Debug)]
pub struct Question {
    /// The name of the question. No other question and no property has this name.
    pub name: String,
    /// Whether the question is a `[[reach]]` or a `[[never]]`.
    pub asks: Asks,
    /// The condition that describes the states in question.
    pub state: Condition,
    /// Whether only states count in which the world can come to rest.
    pub at_rest: bool,
    /// Whether such a state is expected to be found. `None` if nothing is expected.
    pub expected: Option<bool>,
}

impl Scenario {
    /// Returns the questions of the scenario: first those of `[[reach]]`, then those of
    /// `[[never]]`.
    ///
    /// # Errors
    /// If a condition is wrong, or an option of this world would make the answer wrong.
    pub fn questions(&self) -> Result<Vec<Question>, ScenarioError> {
        let mut all: Vec<Question> = Vec::new();
        let reach = self.reach.iter().map(|q| {
            let expected = q.expect.map(|e| e == YesNo::Yes);
            (Asks::Reach, &q.name, &q.state, q.at_rest, expected)
        });
        let never = self
            .never
            .iter()
            .map(|q| (Asks::Never, &q.name, &q.state, q.at_rest, Some(q.expect.0 == Expect::Violated)));
        for (asks, name, state, at_rest, expected) in reach.chain(never) {
            let name = name.as_ref().unwrap_or(state).clone();
            let is_property = is_basic_property(&name) || self.expect.contains_key(&name);
            if is_property || all.iter().any(|q| q.name == name) {
                return Err(ScenarioError(format!("two questions or properties are called {name:?}")));
            }
            let state = Condition::read(self, state)?;
            state.is_sound_in(self)?;
            all.push(Question { name, asks, state, at_rest, expected });
        }
        Ok(all)
    }
}
