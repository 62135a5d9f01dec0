//! Gives the first state of a linearizable world its views. The nodes get them by their real steps, while
//! operators, clients and faults wait.

use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::{FaultKind, FirstViews, Scenario, ScenarioError, node_id};
use crate::check::spec::ViewSpec;
use crate::check::world::World;
use crate::check::world::shell::In;
use crate::check::world::state::{OperatorPhase, WorldState};
use crate::migration::JobInput;
use crate::views::Input;

/// The nodes must come to rest within this number of steps.
const MOST_STEPS: usize = 5000;

/// Returns the specification with enough elements for a world, if its steps are compared with it.
pub(super) fn spec_of(scenario: &Scenario) -> Option<ViewSpec> {
    let ballots = scenario.most_ballots().filter(|_| scenario.is_compared_with_views())?;
    // A restart can cost a node its name and then its data, and a ballot or a lost stream can lead to a dump.
    let ends =
        FaultKind::ALL.iter().filter(|it| it.row().end.is_some() || **it == FaultKind::BacklogOverflow);
    let losses = ballots + 2 * (1 + ends.map(|kind| scenario.faults.of(*kind).times()).sum::<usize>());
    let requests = scenario.streams.as_ref()?.writes.into();
    Some(ViewSpec::new((0..scenario.nodes.len()).map(node_id).collect(), ballots, losses, requests))
}

impl World {
    pub(super) fn begin_views(&self, s: &mut WorldState) -> Result<(), ScenarioError> {
        let (start, waiting) = (self.scenario.options.first_views, (s.operators, s.budgets));
        let requests = self.change_traffic(s, |traffic| std::mem::take(&mut traffic.writes_left));
        s.operators.iter_mut().for_each(|it| it.phase = OperatorPhase::Done);
        s.budgets.fill(0);
        let answered = s.keys.map(|key| (key.written.into(), key.written));
        self.change_gates(s, |gates| (gates.answered, gates.leads_to) = (answered, Some(start)));
        for node in (0..self.shape.nodes).filter(|&node| self.scenario.is_linearizable(node)) {
            self.give_at_start(
                s,
                node,
                if self.scenario.options.auto { Input::Auto } else { Input::Wanted(true) },
            );
        }
        self.come_to_rest(s)?;
        for node in (0..self.shape.nodes).filter(|_| start == FirstViews::Clean) {
            self.give_at_start(s, node, Input::Boot(None));
        }
        let lacks_view = |&node: &usize| {
            let core = self.core(s, node);
            s.runs(node) && core.shard_view().is_none() && (core.wants_views() || !self.scenario.options.auto)
        };
        if let Some(node) = (0..self.shape.nodes).find(lacks_view).filter(|_| start != FirstViews::None) {
            let why = self.core(s, node).first_view_waits_for().unwrap_or("the setting".into());
            return Err(ScenarioError(format!(
                "`cluster-linearizable`: {} gets no view before the start, because it waits for {}. With \
                 `first_views = \"none\"` in [options] the world begins without views",
                self.name(node as u8),
                self.with_names_in(&why)
            )));
        }
        let origin = self.view_spec.as_ref().zip(self.core(s, 0).shard_view());
        let proof = origin.map(|(spec, view)| spec.begin(view)).transpose().map_err(ScenarioError)?;
        let proof = proof.map(|it| self.gate_store.proofs.id(it));
        self.change_gates(s, |gates| (gates.proof, gates.leads_to) = (proof, None));
        self.change_traffic(s, |traffic| traffic.writes_left = requests);
        (s.operators, s.budgets) = waiting;
        Ok(())
    }

    fn give_at_start(&self, s: &mut WorldState, node: usize, input: Input) {
        if s.runs(node) {
            let (mut next, given) = (s.next(), self.given(node, JobInput::View(input)));
            self.land(&mut next, node, self.contents.step(s.actor(node), In::Job(given.input())));
            s.rest = next.rest;
        }
    }

    fn come_to_rest(&self, s: &mut WorldState) -> Result<(), ScenarioError> {
        for _ in 0..MOST_STEPS {
            let mut first = None;
            self.hops_directly(s, &mut |hop| {
                if first.is_none() && hop.taken.kind == StepKind::Fair {
                    first = Some(hop.taken.to.cloned().ok_or(hop.taken.cut_off.unwrap_or_default()));
                }
            });
            let too_small =
                |bound| ScenarioError(format!("the capacity of `{bound}` is too small for the first views"));
            match first {
                Some(next) => *s = next.map_err(too_small)?,
                None => return Ok(()),
            }
        }
        Err(ScenarioError("`cluster-linearizable`: the nodes do not come to rest before the start".into()))
    }
}
