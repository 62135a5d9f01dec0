//! Gives the promises of each node, S23 to S43, to the explorer.

use crate::check::explore::Property;
use crate::check::properties::Violation;
use crate::check::properties::promises::{ANY_INPUT, OF_STEPS, routes};
use crate::check::world::shell::BREAKS_PROMISE;
use crate::check::world::state::{Life, Rest};
use crate::check::world::{Step, World, WorldState};

impl World {
    pub(super) fn promise(name: &str) -> Option<Property<Self>> {
        if let Some(code) = OF_STEPS.iter().map(|it| it.code).find(|code| *code == name) {
            let holds = move |w: &Self, from: &WorldState, step: &Step, to: &WorldState| {
                step.wrong & BREAKS_PROMISE == 0 || w.broken_in_step(code, from, step, to).is_none()
            };
            return Some(Property::each_step(code, holds).judges(BREAKS_PROMISE));
        }
        let code = routes::CODES.into_iter().chain([ANY_INPUT]).find(|code| *code == name)?;
        Some(
            Property::always(code, move |w: &Self, s: &WorldState| w.broken_in_state(code, s).is_none())
                .of_first_part(),
        )
    }

    pub(super) fn broken_in_step(
        &self,
        code: &str,
        from: &WorldState,
        step: &Step,
        to: &WorldState,
    ) -> Violation {
        self.acted_in(from, to, step.what).into_iter().find_map(|acted| {
            let (_, wrong) = self.outcome(acted).broken.iter().find(|(it, _)| *it == code)?;
            Some(format!("{} {wrong}", self.scenario.nodes[acted.actor.at].name))
        })
    }

    pub(super) fn broken_in_state(&self, code: &str, s: &Rest) -> Violation {
        let of_routes = routes::CODES.iter().position(|it| *it == code);
        (0..self.shape.nodes).filter(|&node| s.nodes[node].life == Life::Up).find_map(|node| {
            let (name, facts) = (&self.scenario.nodes[node].name, self.contents.facts(s.nodes[node].state));
            if code == ANY_INPUT {
                return Some(
                    self.in_scenario_names(format!("{name} {}", self.contents.failed_probe(s.actor(node))?)),
                );
            }
            let judge = || routes::judge(&facts.state, &facts.routes, &self.contents.configs[node]);
            let (slot, wrong) = of_routes.and_then(|at| facts.broken_routes.get_or_init(judge)[at])?;
            Some(format!("{name} {wrong} (slot {slot})"))
        })
    }
}
