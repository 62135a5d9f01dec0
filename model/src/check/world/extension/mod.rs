//! Worlds with a rule and properties from another crate.
//!
//! The rule is part of the state of each node, so the rest of the world steps it like the built-in
//! rules. This module switches off the reductions that rely on what those rules read.

mod conditions;

use std::sync::Arc;

use super::World;
use super::shell::Taken;
use crate::check::explore::{Mix, Table};
use crate::check::properties::{Cluster, NodeStep, Violation};
use crate::check::scenario::{Scenario, ScenarioError, is_basic_property};
use crate::protocol::own_rule::{OwnRule, erased};
use crate::state::NodeState;
use crate::state::own_rule::{Attached, Stepper};
use conditions::Checked;

type OfCluster = Arc<dyn Fn(&Cluster<'_>) -> Violation + Send + Sync>;
type OfStep = Arc<dyn Fn(&ClusterStep<'_>) -> Violation + Send + Sync>;

#[derive(Clone)]
pub(super) enum Test {
    Always(OfCluster),
    AtRest(OfCluster),
    EachStep(OfStep),
}

/// A rule and properties of your own, for [`World::extended`]. A property returns a sentence that
/// says what is wrong, or `None` if it holds. It must depend on nothing but its argument.
///
/// ```
/// use slotproof_model::check::scenario::Scenario;
/// use slotproof_model::check::world::{Extension, World};
///
/// let extension = Extension::new().always("epochs stay 1", |cluster| {
///     let node = cluster.live().find(|node| node.state.current_epoch().0 > 1)?;
///     Some(format!("{} has a greater current epoch", node.name))
/// });
/// let world = World::extended(Scenario::built_in("gossip-collision-2")?, &extension)?;
/// let findings = world.check(10_000);
/// assert_eq!(findings.violation("epochs stay 1").map(|story| story.events.len()), Some(1));
/// # Ok::<(), slotproof_model::check::scenario::ScenarioError>(())
/// ```
#[derive(Clone, Default)]
#[must_use]
pub struct Extension {
    rule: Option<Arc<dyn Stepper>>,
    properties: Vec<(String, Test)>,
    /// What the properties read, if that is declared.
    reads: Option<Vec<Reads>>,
}

/// Something that a reduction leaves out, and that a property may read. See [`Extension::reads`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reads {
    /// The failure reports of nodes, and the timers with which these expire.
    Reports,
    /// More of a node that has failed permanently than its role, its slots and imports, and its config epoch.
    ViewsOfDead,
    /// The messages that nodes handle in steps.
    Messages,
    /// Which nodes a node suspects, or its cluster state, which follows from that.
    Suspicions,
    /// The names, epochs or slots of nodes that are `symmetric`.
    Names,
}

/// One step of a world, as a property of steps sees it.
#[derive(Debug)]
#[non_exhaustive]
pub struct ClusterStep<'a> {
    /// The nodes and keys before the step.
    pub before: &'a Cluster<'a>,
    /// The nodes and keys after the step.
    pub after: &'a Cluster<'a>,
    /// The input and the effects, if a node has handled an input. That is not so in a crash or in a
    /// client's write, for example.
    pub node: Option<NodeStep<'a>>,
}

impl Extension {
    /// The name of the property which says that the rule keeps to the conditions of [`OwnRule`].
    /// Each world with a rule has it.
    pub const CONDITIONS: &'static str = "conditions of the rule";

    /// Returns an extension without a rule and without properties.
    pub fn new() -> Self {
        Self::default()
    }

    /// Lets all nodes follow this rule, in place of one that was set before.
    pub fn rule(self, rule: impl OwnRule) -> Self {
        Self { rule: Some(erased(rule)), ..self }
    }

    /// Adds a property that has to hold in every state.
    pub fn always(
        self,
        name: &str,
        test: impl Fn(&Cluster<'_>) -> Violation + Send + Sync + 'static,
    ) -> Self {
        self.with(name, Test::Always(Arc::new(test)))
    }

    /// Adds a property that has to hold wherever the world can come to rest, or run in circles for ever.
    pub fn at_rest(
        self,
        name: &str,
        test: impl Fn(&Cluster<'_>) -> Violation + Send + Sync + 'static,
    ) -> Self {
        self.with(name, Test::AtRest(Arc::new(test)))
    }

    /// Adds a property that has to hold for every step that changes the world.
    pub fn each_step(
        self,
        name: &str,
        test: impl Fn(&ClusterStep<'_>) -> Violation + Send + Sync + 'static,
    ) -> Self {
        self.with(name, Test::EachStep(Arc::new(test)))
    }

    /// Declares all that the properties read of what reductions leave out. The scenario keeps its other
    /// reductions, unless there is a rule. Without this call the properties may read everything.
    ///
    /// **Nothing checks the declaration, and a wrong one can hide a violation.**
    pub fn reads(self, all: &[Reads]) -> Self {
        Self { reads: Some(all.to_vec()), ..self }
    }

    pub(crate) fn without_rule(&self) -> Self {
        Self { rule: None, ..self.clone() }
    }

    fn with(mut self, name: &str, test: Test) -> Self {
        self.properties.push((name.into(), test));
        self
    }
}

/// What a world has of an [`Extension`].
pub(in crate::check) struct Own {
    rule: Option<Arc<Checked>>,
    pub(super) properties: Vec<(String, Test)>,
    /// The steps of nodes that properties of steps have seen, by their numbers.
    pub(super) taken: Table<u32, Taken, Mix>,
}

impl Default for Own {
    fn default() -> Self {
        Self { rule: None, properties: Vec::new(), taken: Table::new() }
    }
}

impl Own {
    pub(in crate::check) fn is_empty(&self) -> bool {
        self.rule.is_none() && self.properties.is_empty()
    }

    /// Returns whether a property has to see every step, also those with equal results.
    pub(in crate::check) fn judges_steps(&self) -> bool {
        self.properties.iter().any(|(_, test)| matches!(test, Test::EachStep(_)))
    }

    /// Returns whether nodes run a rule of another crate.
    pub(in crate::check) fn has_rule(&self) -> bool {
        self.rule.is_some()
    }

    pub(super) fn test(&self, name: &str) -> Option<&Test> {
        self.properties.iter().find(|(own, _)| own == name).map(|(_, test)| test)
    }
}

/// Switches off the reductions that are exact only for the built-in rules and properties.
fn switch_off_reductions(scenario: &mut Scenario, extension: &Extension) {
    let (has_rule, options) = (extension.rule.is_some(), &mut scenario.options);
    let reads = |what: Reads| has_rule || extension.reads.as_ref().is_none_or(|all| all.contains(&what));
    if reads(Reads::Reports) {
        (options.clear_reports, options.keep_unread_reports) = (false, true);
    }
    if reads(Reads::Messages) {
        (options.fail_bits, options.update_at_once) = (false, false);
        (options.outdated_messages, options.fail_to_subject) = (true, true);
    }
    options.keep_views_of_dead |= reads(Reads::ViewsOfDead);
    // Without suspicion there are no reports, and no FAIL messages.
    options
        .suspicion_of
        .take_if(|_| [Reads::Suspicions, Reads::Reports, Reads::Messages].into_iter().any(reads));
    if reads(Reads::Names) {
        scenario.symmetric.clear();
    }
    // The built-in rules read the entries of gossip one by one. Another rule may compare them.
    options.gossip_sets |= has_rule;
}

impl World {
    /// Builds the world of a scenario with a rule and properties of your own. The properties and
    /// questions of the scenario are judged too.
    ///
    /// The reductions that rely on the built-in rules and properties are off, so the world may be
    /// larger than that of [`World::new`]. [`Extension::reads`] keeps them.
    ///
    /// # Errors
    /// If the scenario is wrong, or two properties or questions have the same name.
    pub fn extended(mut scenario: Scenario, extension: &Extension) -> Result<Self, ScenarioError> {
        switch_off_reductions(&mut scenario, extension);
        let mut world = Self::new(scenario)?;
        world.own.rule = extension.rule.clone().map(|rule| Arc::new(Checked::new(rule, world.shape.jobs)));
        let conditions = (Extension::CONDITIONS.to_owned(), Test::Always(Arc::new(conditions::are_kept)));
        let conditions = extension.rule.is_some().then_some(conditions);
        for (name, test) in conditions.into_iter().chain(extension.properties.iter().cloned()) {
            let is_taken = is_basic_property(&name)
                || world.scenario.expect.contains_key(&name)
                || world.questions.iter().any(|question| question.name == name)
                || world.own.test(&name).is_some();
            if is_taken {
                return Err(ScenarioError(format!("two questions or properties are called {name:?}")));
            }
            world.own.properties.push((name, test));
        }
        if let Some(rule) = &world.own.rule {
            let nodes = world.shape.nodes;
            for cell in world.initial.iter_mut().flat_map(|s| &mut s.rest.nodes[..nodes]) {
                let mut state = NodeState::clone(&world.contents.facts(cell.state).state);
                state.own_rule = Some(Attached::new(Arc::clone(rule) as _));
                cell.state = world.contents.intern(state);
            }
        }
        Ok(world)
    }

    /// Returns what a finished search has not tried of the rule, each as a sentence.
    pub(super) fn untried_of_rule(&self) -> Vec<String> {
        let Some(rule) = &self.own.rule else { return Vec::new() };
        let options = &self.scenario.options;
        let all = [
            (!rule.has_acted(), "the rule does what the built-in rules do, in every step of every run"),
            (!options.gossip, "the rule sees no gossip about healthy nodes, since `gossip` is false"),
            (
                self.shape.jobs && !self.shape.streams,
                "the rule sees no input while a job waits for its own node, since there is no [streams]",
            ),
            (
                options.known_failures,
                "the rule sees no suspicions, and FAIL messages without their real sender, since \
                 `known_failures` is true",
            ),
        ];
        all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.into()).collect()
    }
}
