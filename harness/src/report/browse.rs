//! Web pages for walking through the states of a world. Each page shows one state: a picture of the
//! events that led to it, and all steps that can follow. The address of a page contains these
//! steps, so it can be saved and sent to others.

use std::collections::BTreeMap;
use std::fmt::Write;

use slotproof_model::check::explore::{Explorable, Path, PathStep};
use slotproof_model::check::questions::Asks;
use slotproof_model::check::scenario::{Scenario, ScenarioError};
use slotproof_model::check::world::{Change, Event, Sequence, Story, World, WorldState};
use stateright::Model;

use crate::report::check::violation_in_words;
use crate::report::picture::{diagram, escaped};

/// How many states are searched for violations before the first page is shown.
const MAX_SEARCHED: usize = 1_000_000;
/// The greatest number of steps in an address.
const MAX_STEPS: usize = 1_000;

const STYLE: &str = "\
:root{color-scheme:light dark}body{font:15px/1.5 system-ui,sans-serif;margin:1rem auto;max-width:110rem;padding:0 1rem}
nav a{margin-right:1.2rem}figure{margin:1rem 0;overflow-x:auto}li{margin:.2rem 0}small{opacity:.75;display:block}
a:focus-visible{outline:2px solid}.fault{color:#b3261e}@media(prefers-color-scheme:dark){.fault{color:#ff8a80}}";

/// The keyboard control: left and right go back and forward, up and down select a step, and V goes
/// to the next violation.
const KEYS: &str = "\
addEventListener('keydown', event => {
  const steps = [...document.querySelectorAll('ol a')], at = steps.indexOf(document.activeElement);
  const keys = {ArrowLeft: () => document.querySelector('#back')?.click(), ArrowRight: () => history.forward(),
    ArrowDown: () => steps[Math.min(at + 1, steps.length - 1)]?.focus(), ArrowUp: () => steps[Math.max(at - 1, 0)]?.focus(),
    v: () => {
      const all = [...document.querySelectorAll('.violated')], here = all.findIndex(a => a.pathname === location.pathname);
      all[(here + 1) % all.length]?.click();
    }};
  if (keys[event.key] && !event.altKey && !event.ctrlKey && !event.metaKey) { event.preventDefault(); keys[event.key](); }
});";

/// A world, and the addresses of the shortest counterexamples that were found in it.
pub struct Browser {
    world: World,
    violated: Vec<(String, String)>,
    /// The counterexamples of properties, by their addresses.
    stories: BTreeMap<String, (Story, Sequence)>,
    /// How far the search for them has come.
    searched: String,
}

impl Browser {
    /// Explores up to a million states of the world to find violations.
    ///
    /// # Errors
    /// If the scenario describes no world.
    pub fn new(scenario: Scenario) -> Result<Self, ScenarioError> {
        let world = World::new(scenario)?;
        let search = world.search().only(world.all_properties()).max_states(MAX_SEARCHED);
        let report = search.run().expect("a search in memory");
        let nevers = world.questions().iter().filter(|q| q.asks == Asks::Never).map(|q| q.name.as_str());
        let properties: Vec<&str> = world.expectations(&report).into_iter().map(|(name, _)| name).collect();
        let names: Vec<&str> = properties.iter().copied().chain(nevers).collect();
        let ways = names.into_iter().filter_map(|name| {
            let path = &report.counterexample(name)?.path;
            let start = world.init_states().iter().position(|state| *state == path.start)?;
            let mut address = format!("/{start}");
            let mut from = &path.start;
            for step in &path.steps {
                let at = steps(&world, from).iter().position(|next| next.action == step.action)?;
                let _ = write!(address, ".{at}");
                from = &step.state;
            }
            Some((name.to_string(), address))
        });
        let violated: Vec<(String, String)> = ways.collect();
        // If properties have the same counterexample, the first one is told.
        let of_properties = violated.iter().rev().filter(|(name, _)| properties.contains(&name.as_str()));
        let stories = of_properties
            .filter_map(|(name, address)| {
                let found = report.counterexample(name)?;
                Some((address.clone(), (world.story(name, found), world.sequence(found))))
            })
            .collect();
        let searched = format!("{} states, {}", report.states, world.findings(&report).evidence_in_words());
        Ok(Self { violated, stories, searched, world })
    }

    /// Returns the page at an address, or `None` if there is no such page. An address is `/`, or
    /// the number of an initial state and the numbers of the steps, as in `/0.3.1`.
    pub fn page(&self, address: &str) -> Option<String> {
        let numbers = match address.strip_prefix('/')? {
            "" => "0",
            numbers => numbers,
        };
        let numbers: Vec<usize> = numbers.split('.').map(str::parse).collect::<Result<_, _>>().ok()?;
        let (&start, taken) = numbers.split_first().filter(|(_, taken)| taken.len() <= MAX_STEPS)?;
        let start = self.world.init_states().into_iter().nth(start)?;
        let mut path = Path { start, steps: Vec::new() };
        for &number in taken {
            let mut next = steps(&self.world, path.end());
            if number >= next.len() {
                return None;
            }
            path.steps.push(next.swap_remove(number));
        }
        Some(self.show(&path, &numbers))
    }

    fn show(&self, path: &Path<World>, numbers: &[usize]) -> String {
        let scenario = self.world.scenario();
        let here = numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join(".");
        let title = format!("{} (rules: {})", scenario.name, scenario.rules);
        let mut body = format!("<h1>{}</h1>\n<p>{}</p>\n<nav>", escaped(&title), escaped(&scenario.about));
        for start in 0..self.world.init_states().len() {
            let name = if start == 0 { "start".to_string() } else { format!("start {}", start + 1) };
            let _ = write!(body, "<a href=\"/{start}\">{name}</a>");
        }
        if let Some((back, _)) = here.rsplit_once('.') {
            let _ = write!(body, "<a id=\"back\" href=\"/{back}\">back</a>");
        }
        for (property, address) in &self.violated {
            let is_forbidden = self.world.questions().iter().any(|question| question.name == *property);
            let verdict = if is_forbidden { "happens" } else { "violation" };
            let property = escaped(&violation_in_words(property));
            let steps = address.matches('.').count();
            let _ = write!(
                body,
                "<a class=\"violated\" href=\"{address}\">{verdict} after {steps} steps: {property}</a>"
            );
        }
        let _ = write!(body, "<span>Searched for violations: {}.</span>", escaped(&self.searched));
        let _ = writeln!(body, "</nav>");
        let (story, sequence) = self.stories.get(&format!("/{here}")).cloned().unwrap_or_else(|| {
            let complaint = match path.steps.len() {
                0 => "The start".into(),
                1 => "After 1 step".into(),
                n => format!("After {n} steps"),
            };
            (Story { complaint, ..self.world.story_so_far(path) }, self.world.sequence_so_far(path))
        });
        let _ = writeln!(body, "<figure>\n{}</figure>", diagram(&title, &story, &sequence));
        if !scenario.symmetric.is_empty() {
            body += "<p>Nodes may change places after each step of a walk. Remove <code>symmetric</code> from the world to prevent that.</p>\n";
        }
        self.complaints(path, &mut body);
        let next = steps(&self.world, path.end());
        let is_at_rest = next.is_empty();
        let _ = writeln!(body, "<h2>What can happen next</h2>\n<ol start=\"0\">");
        for (number, step) in next.into_iter().enumerate() {
            let one = self.world.story_so_far(&Path { start: path.end().clone(), steps: vec![step] });
            let Some(event) = one.events.first() else { continue };
            let class = if event.is_fault { " class=\"fault\"" } else { "" };
            let fault = if event.is_fault { " (fault)" } else { "" };
            let text = escaped(&event.text);
            let _ = writeln!(
                body,
                "<li><a{class} href=\"/{here}.{number}\">{text}{fault}</a>{}</li>",
                changes(event)
            );
        }
        let _ = writeln!(body, "</ol>");
        if is_at_rest {
            let _ = writeln!(body, "<p>Nothing: the world has come to rest.</p>");
        }
        format!(
            "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
             <title>{}</title>\n<style>{STYLE}</style>\n{body}<p>Arrow keys: left goes back, right forward, up and down choose a step, Enter takes it. V goes to the next violation.</p>\n\
             <script>{KEYS}</script>\n</html>\n",
            escaped(&title)
        )
    }

    /// Writes down which properties the last state or the last step violates.
    fn complaints(&self, path: &Path<World>, body: &mut String) {
        let before = path.steps.len().checked_sub(2).map_or(&path.start, |n| &path.steps[n].state);
        for property in self.world.scenario().expect.keys() {
            let of_step = path
                .steps
                .last()
                .and_then(|last| self.world.step_complaint(property, before, &last.action, &last.state));
            if let Some(complaint) = of_step.or_else(|| self.world.complaint(property, path.end())) {
                let note = if World::is_asked_at_rest(property) {
                    " (a violation only if it stays like this)"
                } else {
                    ""
                };
                let property = escaped(&violation_in_words(property));
                let _ = writeln!(body, "<p>Wrong here: <b>{property}</b>: {}{note}</p>", escaped(&complaint));
            }
        }
    }
}

/// Returns the steps that change a state. Their order depends only on the state.
fn steps(world: &World, from: &WorldState) -> Vec<PathStep<World>> {
    let mut actions = Vec::new();
    world.actions(from, &mut actions);
    let taken = actions.into_iter().filter_map(|action| {
        let taken = world.take(from, &action);
        let state = taken.to.filter(|to| to != from)?;
        Some(PathStep { action, kind: taken.kind, state })
    });
    taken.collect()
}

/// Lists what a step changes, and the messages that it sends.
fn changes(event: &Event) -> String {
    let of_subject = |(subject, changes): &(String, Vec<Change>)| {
        let changes: Vec<String> = changes.iter().map(Change::to_string).collect();
        format!("{subject}: {}", changes.join(", "))
    };
    let lines = event.changes.iter().map(of_subject).chain(event.sent.iter().cloned());
    lines.map(|line| format!("<small>{}</small>", escaped(&line))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(page: &str) -> Vec<&str> {
        page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next()).collect()
    }

    #[test]
    fn every_link_leads_to_a_state() {
        let browser =
            Browser::new(Scenario::built_in("abort-during-ask").expect("it ships")).expect("a world");
        let mut open = vec!["/".to_string()];
        let mut seen = std::collections::BTreeSet::new();
        while let Some(address) = open.pop() {
            let page = browser.page(&address).unwrap_or_else(|| panic!("{address} is there"));
            let new = links(&page).into_iter().filter(|link| link.matches('.').count() <= 3);
            open.extend(new.filter(|link| seen.insert(link.to_string())).map(str::to_string));
        }
        assert!(seen.len() > 10, "{} pages", seen.len());
        let (_, violated) = &browser.violated[0];
        assert!(
            browser.page(violated).is_some_and(|page| page.contains(" (S6)</b>: k was written")),
            "it says what is wrong"
        );
        let page = browser.page(violated).expect("it is there");
        assert!(
            page.contains(&format!("<title>Violation: {}<", violation_in_words("S6")))
                && page.contains("class=\"mark\""),
            "{page}"
        );
    }

    #[test]
    fn an_address_without_a_state_has_no_page() {
        let browser = Browser::new(Scenario::built_in("gossip-forget").expect("it ships")).expect("a world");
        let long = format!("/0{}", ".0".repeat(MAX_STEPS + 1));
        for wrong in ["", "x", "/x", "/9", "/0.999", "/0..1", "/-1", "/0.1/../etc/passwd", &long] {
            assert_eq!(browser.page(wrong), None, "{wrong:?}");
        }
    }
}
