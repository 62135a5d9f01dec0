//! Gives conditions, clients and scripts the facts of a run at one moment.

use super::data::Followed;
use super::host::{Simulation, host};
use super::node::Life;
use super::run::Run;
use crate::check::environment::clients::Serving;
use crate::check::environment::scripts::OperatorPhase as Phase;
use crate::check::properties::Found;
use crate::check::questions::{Condition, Fact, Moment, States, found_number};
use crate::check::scenario::ScriptStep;
use crate::route::RouteTable;
use crate::shard::confirmation::Subject;
use crate::state::NodeState;

impl Run<'_> {
    fn of_node(&self, fact: Fact, at: usize, with: usize) -> i64 {
        let (node, copy) = (&self.nodes[at], self.nodes[at].data.keys.get(&with));
        match fact {
            Fact::Up => node.runs().into(),
            Fact::Paused => (node.life == Life::Paused).into(),
            Fact::Down => node.life.has_ended().into(),
            Fact::PausesWrites => node.writes_paused.into(),
            Fact::Has => copy.is_some().into(),
            Fact::Copy => {
                found_number(copy.map_or(Found::Nil, |value| Found::Value(self.truths[with].label(value))))
            }
            Fact::Serves => (node.runs() && host().serves(self, at, with)).into(),
            Fact::Get => {
                let cluster = self.cluster();
                found_number(cluster.get(at, &cluster.keys[with]))
            }
            _ => 0,
        }
    }
}

impl<'r> Serving<Followed> for Simulation<'r> {
    fn holds_writes(&self, run: &Run<'r>, at: usize) -> bool {
        run.nodes[at].writes_stopped || run.nodes[at].writes_paused
    }

    fn excuses_lag(&self, run: &Run<'r>) -> bool {
        !run.setup.properties.contains_key("S6")
    }

    fn is_waking(&self, run: &Run<'r>, at: usize) -> bool {
        run.nodes[at].waking.is_some()
    }

    fn holds_ask(&self, run: &Run<'r>, at: usize, _: usize) -> bool {
        !run.is_confirmed(at, Subject::Ask, run.nodes[at].data.last_move)
    }

    fn routes<'a>(&self, run: &'a Run<'r>, at: usize) -> &'a RouteTable {
        run.nodes[at].routes()
    }

    fn has_jobs_between(&self, run: &Run<'r>, at: usize, other: usize) -> bool {
        let mut lines = run.plan.operators.iter().flat_map(|it| &it.scripts.lines).flatten();
        run.nodes[at].shard != run.nodes[other].shard && lines.any(ScriptStep::is_job_command)
    }

    fn answers(&self, run: &Run<'r>, at: usize) -> bool {
        run.nodes[at].runs() && run.operators.iter().filter_map(|it| it.transfer).all(|it| it.0.from != at)
    }

    fn is_so(&self, run: &Run<'r>, condition: &Condition) -> bool {
        condition.holds(run)
    }
}

impl States for Run<'_> {
    fn count(&self) -> usize {
        self.nodes.len()
    }

    fn state(&self, node: usize) -> &NodeState {
        &self.nodes[node].core
    }
}

impl Moment for Run<'_> {
    fn value(&self, fact: Fact, of: i64, with: i64) -> i64 {
        let is_in = |phase: Phase| (self.operators[of as usize].phase == phase).into();
        match fact {
            Fact::Written => self.truths[of as usize].0.is_some().into(),
            Fact::SlotOf => u16::from(self.plan.keys[of as usize].slot).into(),
            Fact::Done => is_in(Phase::Done),
            Fact::Stopped => is_in(Phase::Stopped),
            Fact::Gone => is_in(Phase::Gone),
            _ => self.about_nodes(fact, of, with, |node| self.of_node(fact, node, with as usize)),
        }
    }
}
