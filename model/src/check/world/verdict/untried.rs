//! Says what a scenario contains and no run has tried.

use std::collections::BTreeMap;

use crate::check::meanings::property_as_subject;
use crate::check::scenario::{MoveKind, ScriptStep};
use crate::check::world::World;
use crate::check::world::tried::{PREMISES, is};

impl World {
    /// Returns what the scenario contains but no run has tried. Each entry has a sentence, and the
    /// name with which the key `untried` allows it. The list is right only if the world was
    /// explored to its end.
    pub fn untried(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        if self.scenario.expect.is_empty() && self.questions.is_empty() {
            let what = "no property is asked for: the table [expect] is empty, and there is no question";
            all.insert("expect".into(), what.into());
        }
        let premises = PREMISES.iter().zip(&self.tried.tested);
        for ((property, why), _) in premises.filter(|(_, tested)| !is(tested)) {
            all.insert(
                (*property).into(),
                format!("{} is never put to the test: {why}", property_as_subject(property)),
            );
        }
        for question in &self.questions {
            if let Some(event) = question.state.impossible_fault(&self.scenario) {
                let name = &question.name;
                let what = format!(
                    "the question `{name}` is about {event}, and [faults] has nothing that causes this"
                );
                all.insert(name.clone(), what);
            }
        }
        if self.shape.jobs && !is(&self.tried.handed_over) {
            all.insert("atomic migration".into(), "no atomic migration moves a slot in any run".into());
        }
        self.untried_steps(&mut all);
        for operator in (0..self.shape.operators).filter(|&n| !is(&self.tried.finished[n])) {
            let name = format!("operator {}", operator + 1);
            let what = format!("{name} comes to the end of a script in no run");
            all.insert(name, what);
        }
        for (n, spec) in self.scenario.operators.iter().enumerate() {
            if !spec.resume.is_empty() && spec.deaths == 0 {
                let (name, operator) = (format!("resume {}", n + 1), n + 1);
                let what = format!(
                    "operator {operator} begins no script of `resume`, because it never crashes (`deaths`)"
                );
                all.insert(name, what);
            }
        }
        self.untried_clients(&mut all);
        let given = self.scenario.accounts().unwrap_or_default();
        let is_given = |n: usize| given.get(n).is_some_and(|(_, times)| *times > 0);
        let unspent = |(n, _): &(usize, _)| is_given(*n) && !is(&self.tried.spent[*n]);
        for (budget, account) in self.accounts.iter().enumerate().filter(unspent) {
            let earlier = self.accounts[..budget].iter().filter(|a| a.kind == account.kind).count();
            let nth = if earlier == 0 { String::new() } else { format!(" {}", earlier + 1) };
            let name = format!("{}{nth}", account.kind.key());
            let what = format!(
                "the fault budget `{name}` is never spent: there is no moment at which it can strike"
            );
            all.insert(name, what);
        }
        all
    }

    /// Adds commands that were always refused, moves that never found a key, and conditions that
    /// operators wait for without end.
    fn untried_steps(&self, all: &mut BTreeMap<String, String>) {
        let answers = self.all_answers();
        let mut waits_in_vain = false;
        for (number, step) in self.scripts.iter().flat_map(|it| &it.lines).enumerate() {
            let Some(step) = step else {
                waits_in_vain = false;
                continue;
            };
            match step {
                // No operator comes to the steps behind such a condition.
                _ if waits_in_vain => {}
                ScriptStep::Wait { condition, .. }
                    if is(&self.tried.waited[number]) && !is(&self.tried.moved[number]) =>
                {
                    waits_in_vain = true;
                    let line = format!("wait {}", condition.text);
                    let what = format!("`{line}` lets no operator go on in any run");
                    all.insert(line, what);
                }
                ScriptStep::Command { at, text, .. } => {
                    let Some((false, refusals)) = answers.get(&(number as u16)) else { continue };
                    let line = format!("{}: {text}", self.scenario.nodes[*at].name);
                    let why = refusals.iter().cloned().collect::<Vec<_>>().join("; or ");
                    let what = format!("the command `{line}` is refused in every run: {why}");
                    all.insert(line, what);
                }
                ScriptStep::Move { from, to, slot, .. } if !is(&self.tried.moved[number]) => {
                    let name = |n: &usize| &self.scenario.nodes[*n].name;
                    let (word, does) =
                        if step.moves(MoveKind::Drop) { ("DROP", "deletes") } else { ("MOVE", "moves") };
                    let line = format!("{} -> {}: {word} {slot}", name(from), name(to));
                    let error = self.tried.refused[number].get().map(|error| format!(": {error}"));
                    let what = format!("`{line}` {does} no key in any run{}", error.unwrap_or_default());
                    all.insert(line, what);
                }
                ScriptStep::Move { .. } | ScriptStep::Process { .. } | ScriptStep::Wait { .. } => {}
            }
        }
    }

    /// Adds clients that never acted. Of equal clients only the first is named, because one acts
    /// for all of them.
    fn untried_clients(&self, all: &mut BTreeMap<String, String>) {
        let mut first = 0;
        for next in 1..=self.clients.len() {
            if next < self.clients.len() && self.clients[next] == self.clients[first] {
                continue;
            }
            if !self.tried.acted[first..next].iter().any(is) {
                let name = format!("client {}", first + 1);
                let what = format!("{name} never changes a key");
                all.insert(name, what);
            }
            first = next;
        }
    }
}
