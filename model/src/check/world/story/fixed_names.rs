//! Undoes the symmetry reduction in a run. With the key `symmetric`, nodes change places after each
//! step, so the states of a search would show changes at nodes that have done nothing.

use std::cell::Cell;

use crate::check::explore::{Counterexample, Path, PathStep};
use crate::check::world::{Step, World, WorldState};

impl World {
    /// Returns the steps of a state after which no nodes have changed places. It is empty in a world
    /// without symmetry, whose usual steps are all like that.
    pub(crate) fn steps_with_fixed_names(&self, from: &WorldState) -> Vec<PathStep<Self>> {
        let mut all = Vec::new();
        if self.symmetry.is_some() {
            let mut index = 0;
            self.hops_under(None, from, &Cell::new(None), &mut |hop| {
                let action = Step { index, what: hop.what, wrong: hop.wrong };
                all.extend(hop.taken.to.map(|to| PathStep {
                    action,
                    kind: hop.taken.kind,
                    state: to.clone(),
                }));
                index += 1;
            });
        }
        all
    }

    /// Returns the equivalent run in which each node keeps its name, or `None` without symmetry.
    pub(crate) fn with_fixed_names(&self, found: &Counterexample<Self>) -> Option<Counterexample<Self>> {
        let path = self.follow_with_fixed_names(&found.path.start, &found.path)?;
        let lasso = match &found.lasso {
            Some(cycle) => Some(self.follow_with_fixed_names(path.end(), cycle)?),
            None => None,
        };
        Some(Counterexample { path, lasso })
    }

    fn follow_with_fixed_names(&self, start: &WorldState, reduced: &Path<Self>) -> Option<Path<Self>> {
        let symmetry = self.symmetry.as_ref()?;
        let meaning = |step: &PathStep<Self>| {
            let mut state = step.state.clone();
            symmetry.put_in_order(&self.contents, &mut state);
            (state, step.kind, step.action.wrong)
        };
        let mut path = Path { start: start.clone(), steps: Vec::new() };
        for step in &reduced.steps {
            let wanted = meaning(step);
            let equivalent =
                self.steps_with_fixed_names(path.end()).into_iter().filter(|other| meaning(other) == wanted);
            // A run that already has fixed names stays as it is.
            path.steps
                .push(equivalent.min_by_key(|other| {
                    (other.action.what != step.action.what, other.state != step.state)
                })?);
        }
        Some(path)
    }
}
