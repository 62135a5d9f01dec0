//! A specification for a small cluster, as a Stateright model.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::Broken;
use super::finite::{Bits, Finite, Values, applied};
use super::language::{Action, Formula, Invariant, Spec};

const INVARIANT: &str = "the invariant holds";
const PROGRESS: &str = "a fair action is possible until the goal is reached";

/// Relations, each with some choices of its arguments.
type Atoms = &'static [(&'static str, &'static [&'static [usize]])];

/// The elements of each sort, and what is given about them.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) about: &'static str,
    pub(super) sorts: &'static [&'static [&'static str]],
    pub(super) constants: &'static [(&'static str, usize)],
    pub(super) given: Atoms,
    /// A fact, and what no state keeps once that fact holds. Such a state stands for all their values: it has
    /// each step that some values allow, and the theorems must hold for all of them.
    pub(super) unknown: Option<(&'static str, Atoms)>,
    /// An invariant that depends on what the view leaves out. The solver proves it of the whole
    /// specification, so the search takes no step that breaks it.
    pub(super) relies_on: Option<&'static str>,
}

/// A part of the specification for a small cluster. An action is a position among all its steps.
#[derive(Debug)]
pub struct SmallModel {
    finite: Finite,
    cluster: &'static Cluster,
    steps: Vec<(usize, Values)>,
    unknown: Option<(usize, Bits)>,
    relied_on: Option<Formula>,
    /// Whether a step has computed a value that is kept from one that is not.
    reads_unknown: AtomicBool,
    was_possible: Vec<AtomicBool>,
    /// For each word of a state, the bits that fair steps have set, and those that they have cleared.
    fair_changes: Vec<[AtomicU64; 2]>,
}

impl SmallModel {
    pub(super) fn new(spec: &Arc<Spec>, cluster: &'static Cluster) -> Self {
        let sizes: Vec<usize> = cluster.sorts.iter().map(|elements| elements.len()).collect();
        let (finite, mut steps) = (Finite::new(spec, &sizes, cluster.constants), Vec::new());
        for (at, action) in spec.actions.iter().enumerate() {
            finite
                .each(&action.parameters, &mut { finite.constants }, &mut |values| steps.push((at, *values)));
        }
        let was_possible = spec.actions.iter().map(|_| AtomicBool::default()).collect();
        let fair_changes = finite.nothing().0.iter().map(|_| Default::default()).collect();
        let unknown = cluster.unknown.map(|(fact, atoms)| (finite.bit(fact, &[]), bits(&finite, atoms)));
        let relied_on = spec.invariants.iter().find(|it| Some(it.name.as_str()) == cluster.relies_on);
        let relied_on = relied_on.map(|it| it.formula.clone());
        Self {
            finite,
            cluster,
            steps,
            unknown,
            relied_on,
            reads_unknown: false.into(),
            was_possible,
            fair_changes,
        }
    }

    /// Describes the cluster.
    pub fn about(&self) -> &'static str {
        self.cluster.about
    }

    /// Explores all orders, and returns the number of states.
    ///
    /// It also shows that the fair actions reach the goal once the others stop. One of them is possible until
    /// then, and none undoes what another has done.
    ///
    /// # Errors
    /// If a state breaks the invariant, if the goal can be missed, or if an action never happens.
    pub fn explore(self) -> Result<usize, Broken> {
        let checker = self.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
        let (model, fails) = (checker.model(), |why| Err(Broken { steps: Vec::new(), why }));
        let (spec, start) = (&model.finite.spec, &model.init_states()[0]);
        if !spec.axioms.iter().all(|axiom| model.finite.holds(axiom, start, model.finite.constants)) {
            return fails("the small cluster contradicts an axiom".into());
        }
        if let Some(path) = checker.discovery(INVARIANT).or_else(|| checker.discovery(PROGRESS)) {
            let why = match model.broken(path.last_state()) {
                Some(invariant) => format!("`{}` does not hold", invariant.name),
                None => "no fair action is possible, and the goal is not reached".into(),
            };
            return Err(Broken {
                steps: path.into_actions().iter().map(|it| model.format_action(it)).collect(),
                why,
            });
        }
        if let Some(at) = model.was_possible.iter().position(|it| !it.load(Relaxed)) {
            return fails(format!("`{}` never happens", spec.actions[at].name));
        }
        if model.fair_changes.iter().any(|[set, cleared]| set.load(Relaxed) & cleared.load(Relaxed) != 0) {
            return fails("a fair action undoes another one, so they may never end".into());
        }
        if model.reads_unknown.load(Relaxed) {
            return fails("a step depends on a value that this model does not keep".into());
        }
        Ok(checker.unique_state_count())
    }

    /// Takes these steps without any reduction, and returns the names of the theorems that are
    /// false at their end.
    pub(super) fn replay(&self, steps: &[&str]) -> Result<Vec<String>, String> {
        let names: Vec<String> = (0..self.steps.len()).map(|step| self.format_action(&step)).collect();
        let mut state = self.init_states().remove(0);
        for name in steps {
            let step =
                names.iter().position(|it| it == name).ok_or_else(|| format!("`{name}` is no step"))?;
            if !self.allows(step, (&state, &state)) {
                return Err(format!("`{name}` is not possible"));
            }
            state = self.finite.apply(&self.action(step).updates, &state, self.steps[step].1);
        }
        let theorems = self.finite.spec.invariants.iter().filter(|it| it.words.is_some());
        let broken = theorems.filter(|it| !self.finite.holds(&it.formula, &state, self.finite.constants));
        Ok(broken.map(|it| it.name.clone()).collect())
    }

    fn action(&self, step: usize) -> &Action {
        &self.finite.spec.actions[self.steps[step].0]
    }

    /// Returns the bits that a state does not keep.
    fn unknown(&self, state: &Bits) -> Option<&Bits> {
        self.unknown.as_ref().filter(|(fact, _)| state.get(*fact)).map(|(_, bits)| bits)
    }

    /// Returns all that may be true in a state. The state itself has what is certain.
    fn possible(&self, state: &Bits) -> Bits {
        state.with(self.unknown(state).unwrap_or(state), |a, b| a | b)
    }

    fn allows(&self, step: usize, states: (&Bits, &Bits)) -> bool {
        self.action(step).conditions().all(|it| self.finite.evaluate(it, states, &mut { self.steps[step].1 }))
    }

    fn broken(&self, state: &Bits) -> Option<&Invariant> {
        let possible = &self.possible(state);
        self.finite.spec.invariants.iter().find(|it| {
            let states = if it.words.is_some() { (state, possible) } else { (possible, state) };
            !self.finite.evaluate(&it.formula, states, &mut { self.finite.constants })
        })
    }

    fn can_progress(&self, state: &Bits) -> bool {
        let certain = (state, &self.possible(state));
        let mut fair = (0..self.steps.len()).filter(|step| self.action(*step).is_fair);
        self.finite
            .spec
            .goals
            .iter()
            .all(|(_, goal)| self.finite.evaluate(goal, certain, &mut { self.finite.constants }))
            || fair.any(|step| self.allows(step, certain) && self.next_state(state, step).is_some())
    }
}

impl Model for SmallModel {
    type State = Bits;
    type Action = usize;

    fn init_states(&self) -> Vec<Bits> {
        vec![self.finite.apply(
            &self.finite.spec.initially,
            &bits(&self.finite, self.cluster.given),
            self.finite.constants,
        )]
    }

    fn actions(&self, state: &Bits, actions: &mut Vec<usize>) {
        let possible = self.possible(state);
        actions.extend((0..self.steps.len()).filter(|step| self.allows(*step, (&possible, state))));
    }

    fn next_state(&self, state: &Bits, step: usize) -> Option<Bits> {
        let ((at, values), action) = (self.steps[step], self.action(step));
        self.was_possible[at].store(true, Relaxed);
        let next = match self.unknown(state) {
            None => self.finite.apply(&action.updates, state, values),
            Some(unknown) => {
                let possible = &self.possible(state);
                let [least, most] = [(state, possible), (possible, state)]
                    .map(|it| self.finite.update(&action.updates, it, values).with(unknown, |a, b| a & !b));
                self.reads_unknown.fetch_or(least != most, Relaxed);
                least
            }
        };
        if next == *state || self.relied_on.iter().any(|it| !self.finite.holds(it, &next, values)) {
            return None;
        }
        for ((old, new), [set, cleared]) in
            state.0.iter().zip(&next.0).zip(&self.fair_changes).filter(|_| action.is_fair)
        {
            set.fetch_or(new & !old, Relaxed);
            cleared.fetch_or(old & !new, Relaxed);
        }
        Some(self.unknown(&next).map(|unknown| next.with(unknown, |a, b| a & !b)).unwrap_or(next))
    }

    fn format_action(&self, step: &usize) -> String {
        let (action, values) = (self.action(*step), self.steps[*step].1);
        let element = |name: &usize| {
            self.cluster.sorts[self.finite.spec.names[*name].sort][usize::from(values[*name])].into()
        };
        applied(&action.name, action.parameters.iter().map(element))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(INVARIANT, |model: &Self, state| model.broken(state).is_none()),
            Property::always(PROGRESS, Self::can_progress),
        ]
    }
}

/// Returns the bits of those atoms that the view has.
fn bits(finite: &Finite, atoms: Atoms) -> Bits {
    let mut bits = finite.nothing();
    for (relation, rows) in
        atoms.iter().filter(|(name, _)| finite.spec.relations.iter().any(|it| it.name == *name))
    {
        rows.iter().for_each(|arguments| bits.set(finite.bit(relation, arguments), true));
    }
    bits
}
