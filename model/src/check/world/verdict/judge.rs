//! Gives the named properties and the questions to the explorer.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::effects::S16;
use super::refinement::S20;
use crate::check::environment::methods::*;
use crate::check::explore::Property;
use crate::check::properties::{self as named, NodeStep, Violation};
use crate::check::questions::Asks;
use crate::check::scenario::{basic_properties, is_basic_property, node_id};
use crate::check::world::acted::Acted;
use crate::check::world::shell::{OF_ELECTIONS, S5_APPLIES, S10_APPLIES, Taken, WRONG};
use crate::check::world::state::{Rest, WorldState};
use crate::check::world::violations::{ALWAYS, AT_REST, of_data};
use crate::check::world::{Move, Step, World};
use crate::state::NodeState;
use crate::types::id::NodeId;

/// Properties that need records or reports which other worlds do not keep.
const ONLY_IF_LISTED: [&str; 7] = ["S2", "S3", "S5", "S6m", "S18", "S19", "S46"];

impl World {
    /// Returns the properties and the questions of the scenario, in the form that the explorer
    /// takes. S16 is among them even if the scenario does not name it, and so is S20 in a world with jobs.
    pub fn all_properties(&self) -> Vec<Property<Self>> {
        let named = self.scenario.expect.keys().filter_map(|name| self.property(name));
        let named = named.chain([Self::effects_match_state()]).chain(self.refines_specification());
        let named = named.chain(self.own_properties());
        named.chain((0..self.questions.len()).map(|n| self.property_of_question(n))).collect()
    }

    /// Returns the properties that the scenario does not name, and that need no further state. They do
    /// not change a verdict. If a search has them too, a [comparison](crate::check::compare) sees harm
    /// that the world does not ask about. Those at rest come once more, for the runs in which no
    /// replica lacks an election.
    pub fn unlisted_properties(&self) -> Vec<Property<Self>> {
        let plain = self.unlisted_names().filter_map(|name| Some(self.property(name)?.harmless(true)));
        let at_rest = self.unlisted_names().filter(|name| Self::is_asked_at_rest(name));
        plain.chain(at_rest.filter_map(|name| self.property_with_elections_left(name))).collect()
    }

    pub(super) fn unlisted_names(&self) -> impl Iterator<Item = &'static str> {
        let is_listed = |name: &str| self.scenario.expect.contains_key(name);
        let is_left_out = move |name: &str| {
            is_listed(name) || ONLY_IF_LISTED.contains(&name) || name == "S6" && is_listed("S6m")
        };
        basic_properties().filter(move |it| {
            !is_left_out(it) && self.scenario.can_be_judged(it, true).is_ok() && self.property(it).is_some()
        })
    }

    /// Turns a question into a property, which holds if no state meets the condition.
    fn property_of_question(&self, number: usize) -> Property<Self> {
        let question = &self.questions[number];
        let is_other = move |w: &Self, s: &WorldState| !w.is_so(s, &w.questions[number].state);
        let property = match question.at_rest {
            true => Property::eventually_always(&question.name, is_other),
            false => Property::always(&question.name, is_other),
        };
        property.harmless(question.asks == Asks::Reach && question.expected != Some(false))
    }

    fn property(&self, name: &str) -> Option<Property<Self>> {
        if let Some((name, property)) = AT_REST.iter().copied().find(|(n, _)| *n == name) {
            return Some(Property::eventually_always(name, move |w: &Self, s: &WorldState| {
                w.judge(s, name, property).is_none()
            }));
        }
        if let Some((name, property)) = ALWAYS.into_iter().find(|(n, _)| *n == name) {
            return Some(Property::always(name, move |w: &Self, s: &WorldState| {
                w.judge(s, name, property).is_none()
            }));
        }
        if let Some((name, is_at_rest, property)) = of_data(name) {
            let holds = move |w: &Self, s: &WorldState| property(w, s).is_none();
            return Some(if is_at_rest {
                Property::eventually_always(name, holds)
            } else {
                Property::always(name, holds)
            });
        }
        if let Some((name, bit)) = WRONG.into_iter().chain(OF_ELECTIONS).find(|(n, _)| *n == name) {
            // The property was judged when the node's step was computed.
            let judged = Property::each_step(name, move |_: &Self, _, step: &Step, _| step.wrong & bit == 0);
            return Some(judged.judges(bit));
        }
        match name {
            "S5" => Some(
                Property::each_step("S5", |w: &Self, from, step: &Step, to| {
                    step.wrong & S5_APPLIES == 0 || w.holds_s5(from, step, to)
                })
                .judges(S5_APPLIES),
            ),
            "S10" => Some(
                Property::each_step("S10", |w: &Self, from, step: &Step, to| {
                    step.wrong & S10_APPLIES == 0 || w.s10(from, step, to).is_none()
                })
                .judges(S10_APPLIES),
            ),
            _ => Self::promise(name).or_else(|| self.property_of_reads(name)),
        }
    }

    /// Says what is wrong with a state by a property of states.
    pub fn complaint(&self, name: &str, s: &WorldState) -> Violation {
        if name == S16 {
            return self.effects_differ(s);
        }
        if self.is_of_reads(name) {
            return self.complaint_about_reads(name, s);
        }
        if let Some((.., property)) = of_data(name) {
            return property(self, s);
        }
        // A question or a property of another crate may have the code of a promise that the world does not name.
        if !is_basic_property(name) && !self.scenario.expect.contains_key(name) {
            return self.own_complaint(name, s);
        }
        let Some((name, property)) = AT_REST.iter().chain(&ALWAYS).find(|(n, _)| *n == name) else {
            return self.broken_in_state(name, s);
        };
        self.judge(s, name, *property)
    }

    /// Says what is wrong with a step by a property of steps.
    pub fn step_complaint(&self, name: &str, from: &WorldState, step: &Step, to: &WorldState) -> Violation {
        let complaint = match name {
            "S2" if step.wrong & OF_ELECTIONS[0].1 != 0 => self
                .acted(from, to, step.what)
                .map(|a| format!("{} votes twice in one epoch", self.name_at(a.actor.at))),
            "S3" if step.wrong & OF_ELECTIONS[1].1 != 0 => self.acted(from, to, step.what).map(|a| {
                let backers = to.ballots[a.actor.at].backers;
                let names: Vec<&str> = (0..self.shape.nodes)
                    .filter(|n| backers >> n & 1 == 1)
                    .map(|n| self.name_at(n))
                    .collect();
                let by = if names.is_empty() { "no node".to_owned() } else { names.join(" and ") };
                format!(
                    "{} wins the election of epoch {} with the votes of {by}",
                    self.name_at(a.actor.at),
                    to.ballots[a.actor.at].won
                )
            }),
            "S4" => self.each_node(from, step, to, named::s4_epoch_monotone),
            "S5" => self.s5(from, step, to),
            "S9" => self.each_node(from, step, to, named::s9_no_stale_owner_serve),
            "S10" => self.s10(from, step, to),
            "S15" => self.each_node(from, step, to, named::s15_promise_kept),
            S20 if self.expected_refinement().is_some() => self.unrefined(from, step, to),
            _ => self
                .broken_in_step(name, from, step, to)
                .or_else(|| self.own_step_complaint(name, from, step, to)),
        };
        complaint.map(|text| self.in_scenario_names(text))
    }

    /// Replaces the protocol names of the nodes in a text by their names in the scenario.
    pub(super) fn in_scenario_names(&self, text: String) -> String {
        let nodes = self.scenario.nodes.iter().enumerate();
        nodes.fold(text, |text, (i, spec)| text.replace(node_id(i).as_str(), &spec.name))
    }

    /// Judges all steps of nodes that this step of the world contains.
    fn each_node(
        &self,
        from: &WorldState,
        step: &Step,
        to: &WorldState,
        judge: impl Fn(&NodeStep<'_>) -> Violation,
    ) -> Violation {
        let all = self.acted_in(from, to, step.what);
        all.into_iter().find_map(|acted| judge(&self.node_step(acted.actor.at, &self.retake(acted))))
    }

    /// Passes the step of the node that acts to `f`, if a node handles an input.
    pub(crate) fn with_node_step<T>(
        &self,
        from: &WorldState,
        step: &Step,
        to: &WorldState,
        f: impl FnOnce(Option<NodeStep<'_>>) -> T,
    ) -> T {
        f(self.acted(from, to, step.what).map(|acted| {
            let number = self.contents.step_number(acted.actor, acted.input);
            self.node_step(acted.actor.at, self.own.taken.answer(number, |_| self.retake(acted)))
        }))
    }

    /// Returns the nodes that properties of steps judge in a step of the world. Each stands with
    /// its state after the step, and with the properties that it may violate, as in
    /// [`Step::wrong`].
    pub fn judged_nodes(
        &self,
        from: &WorldState,
        step: &Step,
        to: &WorldState,
    ) -> Vec<(usize, Arc<NodeState>, u8)> {
        let judged = self.acted_in(from, to, step.what).into_iter().map(|acted| {
            let outcome = self.outcome(acted);
            (acted.actor.at, Arc::clone(&self.contents.facts(outcome.to).state), outcome.wrong)
        });
        judged.collect()
    }

    fn node_step<'a>(&'a self, at: usize, taken: &'a Taken) -> NodeStep<'a> {
        taken.as_step(&self.scenario.nodes[at].name, &self.contents.configs[at])
    }

    fn s5(&self, from: &WorldState, step: &Step, to: &WorldState) -> Violation {
        let all = self.acted_in(from, to, step.what);
        all.into_iter().find_map(|acted| self.s5_of(acted, &self.voters(from, acted.actor.at)))
    }

    /// Returns whether S5 holds in a step. The answer depends only on the step of a node and on the
    /// masters that may vote, so it is remembered.
    fn holds_s5(&self, from: &WorldState, step: &Step, to: &WorldState) -> bool {
        self.acted_in(from, to, step.what).into_iter().all(|acted| {
            let voters = self.contents.voters.id(self.voters(from, acted.actor.at));
            let number = self.contents.step_number(acted.actor, acted.input);
            let holds = || self.s5_of(acted, self.contents.voters.get(voters)).is_none();
            *self.contents.s5_holds.answer((number, voters), |_| holds())
        })
    }

    fn s5_of(&self, acted: Acted, voters: &BTreeSet<NodeId>) -> Violation {
        named::s5_fail_quorum(&self.node_step(acted.actor.at, &self.retake(acted)), voters, |_, _| false)
    }

    /// Returns the masters that may vote in the cluster of a node.
    fn voters(&self, s: &Rest, node: usize) -> BTreeSet<NodeId> {
        let nodes = self.scenario.nodes.iter().zip(&s.nodes);
        let here = nodes.filter(|(spec, _)| spec.cluster == self.scenario.nodes[node].cluster);
        named::voters_among(here.map(|(_, cell)| &*self.contents.facts(cell.state).state))
    }

    fn s10(&self, from: &WorldState, step: &Step, to: &WorldState) -> Violation {
        if self.shape.jobs {
            let mut all = self.acted_in(from, to, step.what).into_iter();
            return all.find_map(|acted| self.deletes_needed_key(from, to, acted.actor.at));
        }
        // A node may delete keys that it has only just loaded.
        let loaded = match step.what {
            Move::Restart { node } => {
                Some(WorldState { rest: self.before_start(from, node.into()), ..from.clone() })
            }
            _ => None,
        };
        let before = loaded.as_ref().unwrap_or(from);
        if (0..self.shape.keys).all(|k| before.keys[k].memory == to.keys[k].memory) {
            return None;
        }
        let drops = |acted: &Acted| self.outcome(*acted).drops != 0;
        self.acted_in(from, to, step.what).into_iter().filter(drops).find_map(|acted| {
            let taken = self.retake(acted);
            let node = self.node_step(acted.actor.at, &taken);
            self.with_cluster(before, |a| {
                self.with_cluster(to, |b| named::s10_delete_only_if_handed_over(&node, a, b, acted.actor.at))
            })
        })
    }

    fn name_at(&self, node: usize) -> &str {
        &self.scenario.nodes[node].name
    }
}
