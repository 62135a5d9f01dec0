//! The result of one property or question, and its word.

use crate::check::explore::{Outcome, Report};
use crate::check::meanings::property_in_words;
use crate::check::questions::Asks;
use crate::check::scenario::{Evidence, Expect};
use crate::check::world::{Sequence, Story, World};

/// Whether a search has found a run that violates a property, or that a question asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Standing {
    /// There is such a run.
    Found,
    /// The search has none. The evidence says what that shows.
    NotFound(Evidence),
    /// The property is judged where runs end, and the search was stopped before that.
    NotJudged,
}

impl Standing {
    pub(super) fn of(report: &Report<World>, name: &str, evidence: Evidence) -> Self {
        match report.outcome(name) {
            Some(Outcome::Violated(_)) => Self::Found,
            Some(Outcome::Holds) => Self::NotFound(evidence),
            Some(Outcome::NotJudged) | None => Self::NotJudged,
        }
    }

    /// Returns the result for a reader. A question is named after its state, which may be a bad one.
    /// So its state happens or does not, and only a property holds.
    pub(crate) fn in_words(self, asks: Option<Asks>) -> &'static str {
        match (self, asks) {
            (_, None) => self.word(None),
            (Self::Found, Some(Asks::Reach)) => "can happen",
            (Self::Found, Some(Asks::Never)) => "happens",
            (Self::NotFound(Evidence::Explored), Some(Asks::Reach)) => "can't happen",
            (Self::NotFound(Evidence::Explored), Some(Asks::Never)) => "never happens",
            (Self::NotFound(Evidence::Sampled), Some(_)) => "not in the sample",
            (Self::NotFound(Evidence::CutOff) | Self::NotJudged, Some(_)) => "not found yet",
        }
    }

    /// Returns the result as a word that programs compare. `asks` is `None` for a property.
    pub fn word(self, asks: Option<Asks>) -> &'static str {
        match (self, asks) {
            (Self::Found, Some(Asks::Reach)) => "yes",
            (Self::Found, _) => "violated",
            (Self::NotFound(Evidence::Explored), Some(Asks::Reach)) => "no",
            (Self::NotFound(Evidence::Explored), _) => "holds",
            (Self::NotFound(Evidence::Sampled), Some(Asks::Reach)) => "not in the sample",
            (Self::NotFound(Evidence::Sampled), _) => "holds in the sample",
            (Self::NotFound(Evidence::CutOff) | Self::NotJudged, Some(_)) => "open",
            (Self::NotFound(Evidence::CutOff), None) => "not violated yet",
            (Self::NotJudged, None) => "not judged",
        }
    }
}

/// The result of one property or question.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Judged {
    /// The name of the property or the question.
    pub name: String,
    /// The kind of question, or `None` for a property.
    pub asks: Option<Asks>,
    /// What the search has found.
    pub standing: Standing,
    /// False for a property that the scenario does not name, as long as it is not violated.
    pub is_listed: bool,
    /// Whether the scenario expects this result, or expects none, or the result is still open.
    pub is_expected: bool,
    /// The number of steps of the run that was found.
    pub steps: Option<usize>,
    /// That run.
    pub story: Option<Story>,
    /// The participants and messages of that run, for a sequence diagram.
    pub sequence: Option<Sequence>,
    /// That run as JSON, in the Informal Trace Format of Apalache and Quint.
    pub itf: Option<String>,
    /// An earlier property that the same run violates.
    pub same_run_as: Option<String>,
    /// Whether that run could end well with one election more than the budget allows.
    pub lacks_election: bool,
    /// Whether the result leaves out lost writes that S6m excuses.
    pub leaves_out_excused: bool,
}

impl Judged {
    /// Returns the result in a word, such as `violated` or `holds in the sample`.
    pub fn word(&self) -> &'static str {
        self.standing.word(self.asks)
    }

    /// Returns the result for a reader. Unlike [`Self::word`], it says of a forbidden state that it
    /// `happens` or `never happens`.
    pub fn in_words(&self) -> &'static str {
        self.standing.in_words(self.asks)
    }

    /// Returns the meaning and the code of a property, or the name of a question.
    pub fn title(&self) -> String {
        if self.asks.is_some() { self.name.clone() } else { property_in_words(&self.name) }
    }
}

impl World {
    /// Returns the results of the properties that the scenario names, of the others, and of the questions.
    pub(crate) fn judged(&self, report: &Report<Self>, evidence: Evidence, has_excused: bool) -> Vec<Judged> {
        let (expectations, properties) = (self.expectations(report), self.all_properties());
        let question = |name: &str| self.questions.iter().find(|question| question.name == name);
        let expected = |name: &str| expectations.iter().find(|it| it.0 == name).map(|it| it.1);
        let others = properties
            .iter()
            .map(|it| it.name())
            .filter(|it| expected(it).is_none() && question(it).is_none());
        let names: Vec<&str> = expectations.iter().map(|it| it.0).chain(others).collect();
        let runs =
            Vec::from_iter(names.iter().map(|name| (*name, self.telling_counterexample(report, name))));
        let judge = |name: &str| {
            let (question, found) = (question(name), self.telling_counterexample(report, name));
            let standing = Standing::of(report, name, evidence);
            let (wanted, is_over) = match question {
                Some(question) => (question.expected, report.complete()),
                None => (Some(expected(name) == Some(Expect::Violated)), report.finished()),
            };
            let mut earlier = runs.iter().take_while(|(other, _)| *other != name);
            let same = earlier.find(|(_, run)| run.zip(found).is_some_and(|(a, b)| a.is_same_run(b)));
            let has_excuse = name == "S6m" || self.is_of_reads(name);
            let reads_writes = question.map_or(has_excuse && found.is_none(), |it| it.state.reads_writes());
            let story = found.map(|run| self.story(name, run));
            Judged {
                name: name.into(),
                asks: question.map(|it| it.asks),
                standing,
                is_listed: found.is_some() || question.is_some() || expected(name).is_some(),
                is_expected: wanted.is_none_or(|it| it == found.is_some()) || found.is_none() && !is_over,
                steps: found.map(|run| run.path.steps.len()),
                itf: found.zip(story.as_ref()).map(|(run, story)| self.itf(run, story)),
                story,
                sequence: found.map(|run| self.sequence(run)),
                same_run_as: same.map(|(name, _)| (*name).into()),
                lacks_election: found.is_some_and(|run| self.is_due_to_spent_elections(name, run)),
                leaves_out_excused: has_excused && reads_writes,
            }
        };
        names.into_iter().chain(self.questions.iter().map(|it| it.name.as_str())).map(judge).collect()
    }
}
