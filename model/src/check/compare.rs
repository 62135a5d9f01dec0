//! What a change of the rules does to several worlds: what it fixes, what it breaks, and what stays open.
//! The tool and the library both derive this from the [`Findings`] before and after the change.

use std::fmt;

use serde::Serialize;

use super::meanings::{property_in_words, violation_in_words};
use super::questions::Asks;
use super::scenario::{Assumption, Evidence, Scenario, ScenarioError};
use super::world::{Extension, Findings, Judged, Standing, World};

const HOLDS: Standing = Standing::NotFound(Evidence::Explored);

/// The properties that a change breaks if it stops a run ahead of its fault.
const PROGRESS: [(&str, &str); 4] = [
    ("L1", "a slot does not get one owner"),
    ("L4", "a failover does not happen"),
    ("L5", "a migration does not end"),
    ("L8", "a replica does not catch up"),
];

/// What a change does to one property or question in one world.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Shift {
    /// It was violated, and now holds in all orders. The world has no [`Compared::doubts`].
    Fixed,
    /// It held in all orders, or is judged only after the change, and is violated now.
    NewlyBroken,
    /// It is violated now. The search before the change left runs out, or found only a violation that
    /// a further election would end.
    NewlyFound,
    /// One search has reached the state of a `[[reach]]`, and the other shows that no run does.
    OtherAnswer,
    /// The violation is not found again, but the search has left runs out, or the world has doubts.
    Unconfirmed,
    /// It is violated before and after the change.
    StillViolated,
}

impl Shift {
    const WORDS: [(Self, &str); 6] = [
        (Self::Fixed, "fixed"),
        (Self::NewlyBroken, "newly broken"),
        (Self::NewlyFound, "newly found, perhaps not new"),
        (Self::OtherAnswer, "with another answer"),
        (Self::Unconfirmed, "not found again, not shown fixed"),
        (Self::StillViolated, "still violated"),
    ];

    fn of_violation(before: Standing) -> Self {
        match before {
            Standing::Found => Self::StillViolated,
            HOLDS => Self::NewlyBroken,
            _ => Self::NewlyFound,
        }
    }

    /// Whether the change may have done harm. Only the reader can tell that of another answer.
    pub fn may_be_worse(self) -> bool {
        matches!(self, Self::NewlyBroken | Self::NewlyFound | Self::OtherAnswer)
    }
}

/// One world before and after a change.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Compared {
    /// The name of the world.
    pub world: String,
    /// The search without the change.
    pub before: Findings,
    /// The search with the change.
    pub after: Findings,
    /// Each property or question that is violated in one of the searches, or has another answer. One
    /// of the [`World::unlisted_properties`] is here only if it may be worse.
    pub shifts: Vec<(String, Shift)>,
    /// The reasons why a violation may be hidden and not gone. For example, a rule that refuses each
    /// migration loses no key.
    pub doubts: Vec<String>,
}

impl Compared {
    /// Compares two searches of one world, such as those of [`World::check`].
    pub fn new(world: &str, before: Findings, after: Findings) -> Self {
        let listed =
            after.results.iter().filter_map(|it| Some((it.name.clone(), shift(&before, &after, it)?)));
        let mut shifts = Vec::from_iter(listed);
        let unlisted = violated_unlisted(&before, &after).filter(|it| it.1.may_be_worse());
        shifts.extend(unlisted.map(|(name, shift)| (name.into(), shift)));
        let doubts = doubts(&before, &after, &shifts);
        for (_, shift) in shifts.iter_mut().filter(|it| it.1 == Shift::Fixed && !doubts.is_empty()) {
            *shift = Shift::Unconfirmed;
        }
        Self { world: world.into(), before, after, shifts, doubts }
    }

    /// Returns the names of the properties and questions with this shift.
    pub fn with(&self, shift: Shift) -> Vec<&str> {
        self.shifts.iter().filter(|it| it.1 == shift).map(|it| it.0.as_str()).collect()
    }

    /// Returns the [`World::unlisted_properties`] that are violated before and after the change.
    pub fn still_violated_unlisted(&self) -> Vec<&str> {
        let all = violated_unlisted(&self.before, &self.after);
        all.filter(|it| it.1 == Shift::StillViolated).map(|it| it.0).collect()
    }
}

/// Returns the shift of a listed property or a question, without regard to doubts.
fn shift(before: &Findings, after: &Findings, now: &Judged) -> Option<Shift> {
    let old = before.result(&now.name);
    let is_fault = [before, after].iter().any(|it| it.violation(&now.name).is_some());
    // A violation that a further election would have ended must not hide a lasting one.
    let lasts_now = old.is_some_and(|it| it.lacks_election) && !now.lacks_election;
    Some(match (old.map_or(HOLDS, |it| it.standing), now.standing) {
        (Standing::Found, HOLDS) | (HOLDS, Standing::Found) if !is_fault => Shift::OtherAnswer,
        _ if !is_fault => return None,
        (_, Standing::Found) if lasts_now => Shift::NewlyFound,
        (was, Standing::Found) => Shift::of_violation(was),
        (_, HOLDS) => Shift::Fixed,
        _ => Shift::Unconfirmed,
    })
}

/// Returns the properties that the world does not list, and violates after the change.
fn violated_unlisted<'a>(
    before: &'a Findings,
    after: &'a Findings,
) -> impl Iterator<Item = (&'a str, Shift)> {
    let violated = after.unlisted.iter().filter(|it| *it.1 == Standing::Found);
    violated.map(|(name, _)| {
        let name = name.as_str();
        let lasts_now =
            before.unlisted_lack_election.contains(&name) && !after.unlisted_lack_election.contains(&name);
        let was = *before.unlisted.get(name).unwrap_or(&HOLDS);
        (name, if lasts_now { Shift::NewlyFound } else { Shift::of_violation(was) })
    })
}

/// Returns [`Compared::doubts`].
fn doubts(before: &Findings, after: &Findings, shifts: &[(String, Shift)]) -> Vec<String> {
    let untried = after.untried_parts.iter().filter(|it| !before.untried_parts.contains_key(it.0));
    let mut all = Vec::from_iter(untried.map(|it| it.1.clone()));
    all.extend(after.violation(Extension::CONDITIONS).map(|story| story.complaint.clone()));
    if after.excused_writes && !before.excused_writes {
        all.push("some run now loses a write to replication lag, which is excused (S6m)".into());
    }
    if after.evidence == Evidence::Explored {
        if before.has_winner && !after.has_winner && !after.untried_parts.contains_key("S3") {
            all.push("no replica wins an election any more".into());
        }
        let is_open =
            |it: &&Judged| it.asks == Some(Asks::Reach) && ![Standing::Found, HOLDS].contains(&it.standing);
        let open = before.results.iter().filter(is_open);
        all.extend(open.map(|it| format!("`{}` had no answer before the change", it.name)));
    }
    if shifts.iter().any(|it| it.1 == Shift::Fixed) {
        let stalled =
            PROGRESS.iter().filter(|(name, _)| shifts.iter().any(|it| it.0 == *name && it.1.may_be_worse()));
        all.extend(
            stalled.map(|(name, what)| format!("the violation may be gone only because {what} ({name})")),
        );
    }
    all
}

/// What a change does to several worlds. `Display` prints it.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Comparison {
    /// The worlds, in the given order.
    pub worlds: Vec<Compared>,
}

impl Comparison {
    /// Explores each scenario without and with the rule of an extension. Both searches judge its
    /// properties, and are cut off at `max_states`.
    ///
    /// # Errors
    /// Like [`World::extended`].
    pub fn of_rule(
        scenarios: &[Scenario],
        extension: &Extension,
        max_states: usize,
    ) -> Result<Self, ScenarioError> {
        let plain = extension.without_rule();
        Self::of(scenarios, max_states, &|it| {
            Ok([World::extended(it.clone(), &plain)?, World::extended(it.clone(), extension)?])
        })
    }

    /// Explores each scenario as it is, and with these values of switches at all nodes. A search is cut off
    /// at `max_states`.
    ///
    /// # Errors
    /// Like [`Scenario::with_switches`].
    pub fn of_switches(
        scenarios: &[Scenario],
        switches: &[(&str, bool)],
        max_states: usize,
    ) -> Result<Self, ScenarioError> {
        Self::of(scenarios, max_states, &|it| {
            Ok([World::new(it.clone())?, World::new(it.with_switches(switches)?)?])
        })
    }

    fn of(
        scenarios: &[Scenario],
        max_states: usize,
        worlds: &dyn Fn(&Scenario) -> Result<[World; 2], ScenarioError>,
    ) -> Result<Self, ScenarioError> {
        let mut all = Self::default();
        for scenario in scenarios {
            let both = worlds(scenario).map_err(|why| ScenarioError(format!("{}: {why}", scenario.name)))?;
            let [before, after] = both.map(|world| world.check(max_states));
            all.worlds.push(Compared::new(&scenario.name, before, after));
        }
        Ok(all)
    }

    /// Returns the names of the worlds in which some property or question has this shift.
    pub fn worlds_with(&self, shift: Shift) -> Vec<&str> {
        self.worlds.iter().filter(|it| !it.with(shift).is_empty()).map(|it| it.world.as_str()).collect()
    }

    /// Whether some world has a shift that [may be worse](Shift::may_be_worse).
    pub fn may_be_worse(&self) -> bool {
        self.worlds.iter().flat_map(|it| &it.shifts).any(|it| it.1.may_be_worse())
    }

    /// Whether no world is worse, and each changed world was explored to the end, without doubts. It is
    /// false without any world.
    pub fn breaks_nothing(&self) -> bool {
        let is_certain = |it: &Compared| it.after.evidence == Evidence::Explored && it.doubts.is_empty();
        !self.worlds.is_empty() && !self.may_be_worse() && self.worlds.iter().all(is_certain)
    }

    /// Writes a line for each world that has some text, below a heading.
    fn group(
        &self,
        f: &mut fmt::Formatter<'_>,
        heading: &str,
        text: &dyn Fn(&Compared) -> String,
    ) -> fmt::Result {
        let rows =
            Vec::from_iter(self.worlds.iter().map(|it| (&it.world, text(it))).filter(|it| !it.1.is_empty()));
        if !rows.is_empty() {
            writeln!(f, "{heading}:")?;
        }
        rows.iter().try_for_each(|(world, text)| writeln!(f, "  {world:<30} {text}"))
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (shift, words) in Shift::WORDS {
            self.group(f, words, &|it| {
                let note = |name: &str| if it.after.unlisted.contains_key(name) { " (unlisted)" } else { "" };
                let title = |name: &&str| match it.after.result(name).filter(|result| result.asks.is_some()) {
                    Some(answer) => format!("{name} ({})", answer.in_words()),
                    None => format!("{}{}", violation_in_words(name), note(name)),
                };
                Vec::from_iter(it.with(shift).iter().map(title)).join(", ")
            })?;
        }
        self.group(f, "unlisted, and still violated beside a fix", &|it| {
            if it.with(Shift::Fixed).is_empty() {
                String::new()
            } else {
                Vec::from_iter(it.still_violated_unlisted().into_iter().map(violation_in_words)).join(", ")
            }
        })?;
        self.group(f, "not tried, with or without the change", &|Compared { before, after, .. }| {
            let is_shown = |name: &&str| after.has_untried_part && before.untried_parts.contains_key(*name);
            Vec::from_iter(
                after.untried_parts.keys().map(String::as_str).filter(is_shown).map(property_in_words),
            )
            .join(", ")
        })?;
        self.group(f, "in doubt", &|it| it.doubts.join("; "))?;
        self.group(f, "not explored to the end", &|it| match it.after.evidence {
            Evidence::Explored => String::new(),
            _ => it.after.evidence_in_words(),
        })?;
        let is_as_before = |it: &Compared| {
            it.before.states == it.after.states && it.shifts.iter().all(|it| it.1 == Shift::StillViolated)
        };
        if self.breaks_nothing() && self.worlds.iter().all(is_as_before) {
            writeln!(
                f,
                "NOT TRIED: perhaps the change itself, since no result and no number of states differs"
            )?;
        }
        // A fix holds only under the conditions of its world.
        let mut told = Vec::new();
        for Compared { after, .. } in self.worlds.iter().filter(|it| !it.with(Shift::Fixed).is_empty()) {
            for note in
                after.not_tried.iter().map(|text| ("NOT TRIED", text.clone())).chain(after.conditions())
            {
                if !told.contains(&note) && !Assumption::begins(&note.1) {
                    writeln!(f, "{}: {}", note.0, note.1)?;
                    told.push(note);
                }
            }
        }
        let [fixed, broken] = [Shift::Fixed, Shift::NewlyBroken].map(|shift| self.worlds_with(shift).len());
        if fixed > 0 {
            writeln!(f, "ASSUMED: the environment of each world (see `slotproof explain assumptions`)")?;
        }
        let evidence = Evidence::totals(&Vec::from_iter(self.worlds.iter().map(|it| it.after.evidence)));
        write!(f, "worlds: {fixed} with a fix, {broken} newly broken; {evidence}")
    }
}
