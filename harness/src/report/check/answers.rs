//! Answers to the questions in a scenario (`[[reach]]` and `[[never]]`).

use serde::Serialize;
use slotproof_model::check::questions::Question;
use slotproof_model::check::world::{Judged, Story};

use super::property_as_subject;

/// The answer to one question.
#[derive(Clone, Debug, Serialize)]
pub struct Answer {
    /// Its name, or its condition.
    pub name: String,
    /// The condition.
    pub state: String,
    /// `yes` or `no` for `[[reach]]`, and `holds` or `violated` for `[[never]]`. A sample has
    /// `not in the sample` in place of `no`, and `holds in the sample` in place of `holds`. `open` if the
    /// search ended before the answer was known.
    pub answer: String,
    /// Whether the scenario expects this answer. Also true if it expects none, or if the answer is
    /// open.
    pub expected: bool,
    /// The number of steps of the shortest run to such a state.
    pub steps: Option<usize>,
    /// Whether writes do not count here that some run has lost and S6m excuses. Without S6m in
    /// `[expect]` they count, and the answer may be another one.
    pub leaves_out_excused: bool,
    /// A property that the same run violates, if there is one.
    pub same_run_as: Option<String>,
    /// The events of this run.
    #[serde(skip)]
    pub story: Option<Story>,
}

impl Answer {
    pub(super) fn new(question: &Question, result: &Judged) -> Self {
        let mut answer = Self {
            name: result.name.clone(),
            state: question.state.text.clone(),
            answer: result.word().into(),
            expected: result.is_expected,
            steps: result.steps,
            leaves_out_excused: result.leaves_out_excused,
            same_run_as: result.same_run_as.clone(),
            story: result.story.clone(),
        };
        let sentence = answer.sentence();
        if let Some(story) = &mut answer.story {
            // The pictures show the answer as a title, because a question has no property and no
            // complaint.
            (story.property, story.complaint) = (String::new(), sentence);
            story.events.iter_mut().for_each(|event| event.is_deciding = false);
        }
        answer
    }

    /// Returns the events of the run, or `None` if a property shows them already.
    pub fn own_story(&self) -> Option<&Story> {
        self.story.as_ref().filter(|_| self.same_run_as.is_none())
    }

    /// Returns the answer as a sentence.
    pub fn sentence(&self) -> String {
        let name = match &self.same_run_as {
            Some(property) => format!("{} (see {} for the steps)", self.name, property_as_subject(property)),
            None => self.name.clone(),
        };
        let steps = match self.steps {
            Some(0) => "at the start".to_string(),
            Some(1) => "after 1 step".to_string(),
            Some(n) => format!("after {n} steps"),
            None => String::new(),
        };
        let answer = match self.answer.as_str() {
            "yes" => format!("can happen, {steps}"),
            "not in the sample" | "holds in the sample" => "does not happen in the sample".into(),
            "no" => "can't happen".into(),
            "violated" => format!("must not happen and does, {steps}"),
            "holds" => "never happens".into(),
            _ => "not found, but not all states were explored".into(),
        };
        let excused =
            if self.leaves_out_excused { " (writes lost to replication lag do not count)" } else { "" };
        format!("{answer}{excused}: {name}")
    }
}

#[cfg(test)]
mod tests {
    use super::super::check;
    use super::super::limits::Limits;
    use super::*;
    use slotproof_model::check::scenario::Scenario;

    /// Checks the world `abort-during-ask` with these questions, and with or without a limit on
    /// states.
    fn answers(questions: &str, states: Option<usize>) -> (String, Vec<Answer>) {
        let text = format!("like = 'abort-during-ask'\n{questions}");
        let scenario = Scenario::parse(&text).expect("a scenario");
        let limits = Limits { states, ..Limits::default() };
        let checked = check(&scenario, &[], 1, &limits, |_| ()).expect("it runs");
        (checked.verdict, checked.questions)
    }

    #[test]
    fn only_an_unwanted_answer_ends_a_search_for_the_first_violation() {
        let first = |question: &str| {
            let text = format!(
                "like = 'abort-during-ask'\n{question}\nname = 'open'\nstate = 'B.importing(1) == A'"
            );
            let limits = Limits { first_violation: true, ..Limits::default() };
            let checked = check(&Scenario::parse(&text).expect("a scenario"), &[], 1, &limits, |_| ())
                .expect("it runs");
            (checked.violated().collect::<Vec<_>>().join(" "), checked.complete_steps())
        };
        assert_eq!(first("[[reach]]"), ("S6".into(), 6));
        assert_eq!(first("[[reach]]\nexpect = 'no'"), (String::new(), 1));
        assert_eq!(first("[[never]]"), ("open".into(), 1));
    }

    #[test]
    fn answers_are_compared_with_what_is_expected() {
        let reach =
            |state: &str, expect: &str| answers(&format!("[[reach]]\nstate = '{state}'\n{expect}"), None);
        for (state, expect, answer, verdict) in [
            ("B.importing(1) == A", "", "yes", "as expected"),
            ("B.importing(1) == A", "expect = 'yes'", "yes", "as expected"),
            ("B.importing(1) == A", "expect = 'no'", "yes", "not as expected"),
            ("B.claims(1)", "", "no", "as expected"),
            ("B.claims(1)", "expect = 'yes'", "no", "not as expected"),
        ] {
            let (came_to, answers) = reach(state, expect);
            assert_eq!((answers[0].answer.as_str(), came_to.as_str()), (answer, verdict), "{state} {expect}");
        }
        let (verdict, answers) = answers("[[never]]\nstate = 'B.importing(1) == A'", None);
        assert_eq!((answers[0].answer.as_str(), verdict.as_str()), ("violated", "not as expected"));
        assert_eq!(answers[0].steps, Some(1));
        let steps = answers[0].own_story().expect("a way there").steps().to_string();
        assert!(steps.contains("SETSLOT 1 IMPORTING A"), "{steps}");
    }

    /// In a world with S6m, a write no longer counts as acknowledged when its loss is excused.
    #[test]
    fn an_answer_that_depends_on_s6m_says_so() {
        let asked = |expect: &str| {
            let lost = "D.is_master && k.written && D.copy(k) == 'old'";
            let text = format!(
                "like = 'failover-lag'\n{expect}\n[[reach]]\nname = 'lost'\nstate = \"{lost}\"\n\
                 [[reach]]\nname = 'replaced'\nstate = 'D.is_master'"
            );
            let scenario = Scenario::parse(&text).expect("a scenario");
            let checked = check(&scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs");
            checked.questions.iter().map(Answer::sentence).collect::<Vec<_>>()
        };
        let with = asked("");
        assert_eq!(with[0], "can't happen (writes lost to replication lag do not count): lost");
        assert!(with[1].starts_with("can happen, after "), "it reads no copy of a key: {}", with[1]);
        assert!(!with[1].contains("replication lag"), "{}", with[1]);
        let without = asked("[expect]\nS6 = 'violated'");
        assert!(without[0].starts_with("can happen, after "), "{}", without[0]);
        assert!(!without[0].contains("replication lag"), "{}", without[0]);
    }

    #[test]
    fn a_search_ends_when_each_question_is_answered() {
        let text = "like = 'abort-during-ask'\n[[reach]]\nstate = 'B.importing(1) == A'";
        let mut scenario = Scenario::parse(text).expect("a scenario");
        let states = |scenario: &Scenario| {
            let checked = check(scenario, &[], 1, &Limits::default(), |_| ()).expect("it runs");
            assert!(checked.is_finished() && checked.as_expected(), "{checked:?}");
            checked.states
        };
        let all = states(&scenario);
        scenario.expect.clear();
        assert!(states(&scenario) < all);
    }

    #[test]
    fn a_search_that_was_ended_proves_nothing() {
        let (verdict, answers) = answers("[[never]]\nstate = 'B.claims(1)'", Some(3));
        assert_eq!((answers[0].answer.as_str(), verdict.as_str()), ("open", "not finished"));
        assert!(answers[0].sentence().contains("not all states were explored"));
    }

    #[test]
    fn steps_are_told_once() {
        let question =
            "[[never]]\nstate = \"k.written && nodes.exists(n, n.get(k) != 'latest')\"\nat_rest = true";
        let (_, answers) = answers(question, None);
        assert_eq!((answers[0].same_run_as.as_deref(), answers[0].own_story().is_none()), (Some("S6"), true));
        assert!(answers[0].sentence().contains("see the property that clients find every key (S6)"));
    }
}
