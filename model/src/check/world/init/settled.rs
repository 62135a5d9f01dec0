//! The settled start: nodes have heard their peers before the world begins.
//!
//! A `nodes.conf` lacks some of what heartbeats tell, such as the epochs of replicas. The nodes learn that by
//! their real steps here. A heartbeat with other news, such as a collision of epochs, is left to the search.

use crate::check::scenario::{Scenario, ScenarioError};
use crate::check::world::World;
use crate::check::world::shell::{In, Outcome, Pick};
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::nodes_conf::NodesConf;

impl World {
    /// Lets each settled node hear a PING and a PONG of each running peer.
    pub(super) fn settle(&self, s: &mut Rest) {
        let running = Vec::from_iter((0..self.shape.nodes).filter(|&node| s.nodes[node].life == Life::Up));
        for &to in running.iter().filter(|&&node| self.scenario.is_settled(node)) {
            for &from in &running {
                self.hear_without_news(s, from, to);
            }
        }
    }

    fn hear_without_news(&self, s: &mut Rest, from: usize, to: usize) {
        let facts = |s: &Rest, node: usize| self.contents.facts(s.nodes[node].state);
        for (reply, opener, other) in [(false, from, to), (true, to, from)] {
            if facts(s, opener).knows >> other & 1 == 0 {
                continue;
            }
            let input = In::Header { header: facts(s, from).header, reply, pick: Pick::NONE, expired: true };
            let outcome = self.contents.step(s.actor(to), input);
            if self.is_without_news(s.nodes[to].state, outcome) {
                s.nodes[to].state = outcome.to;
            }
        }
    }

    /// Whether a step changes nothing that another node, a file or a property of steps can show.
    fn is_without_news(&self, before: u32, outcome: &Outcome) -> bool {
        let [before, after] = [before, outcome.to].map(|state| self.contents.facts(state));
        outcome.sent.is_empty()
            && outcome.jobs.is_empty()
            && (outcome.drops, outcome.closed, outcome.wrong) == (0, 0, 0)
            && before.header == after.header
            && NodesConf::of(&before.state) == NodesConf::of(&after.state)
    }
}

impl Scenario {
    /// Returns whether `settled = true` would change the start of this world.
    ///
    /// # Errors
    /// If the scenario is wrong.
    pub fn can_settle(&self) -> Result<bool, ScenarioError> {
        let start = |scenario: Self| {
            let world = World::new(scenario)?;
            Ok(Vec::from_iter(world.initial.iter().take(1).flat_map(|s| world.node_states(s))))
        };
        Ok(start(self.clone())? != start(self.clone().with_settled_start())?)
    }
}
