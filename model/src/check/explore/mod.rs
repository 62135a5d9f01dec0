//! A graph explorer, generic over [`stateright::Model`].
//!
//! Stateright's own checkers count states well. But they store fingerprints instead of states,
//! judge no steps, and return no graph. Their `eventually` is wrong on cycles and joins, as their
//! documentation says and the tests of this module show. This explorer stores every state exactly,
//! with one fair step of each. Its results are:
//! - The shortest counterexample of a property of states ([`Property::always`]) or of steps
//!   ([`Property::each_step`]).
//! - Liveness in the form "eventually and then forever, under strong fairness"
//!   ([`Property::eventually_always`]). A bottom component is a set of states that no fair step
//!   leaves, in which each state can reach each other one. The property is judged in every state of
//!   every bottom component. A counterexample is a shortest path to a violating state. If the
//!   component has several states, a cycle through this state follows.
//! - The names of the capacities that were reached. Such a run is cut off, and verifies nothing.
//!
//! A model implements [`Explorable`] on top of `stateright::Model`. [`Explorer`] runs it and
//! returns a [`Report`]. [`spawn_bfs_counts`] lets Stateright count the states of the same model,
//! so that a test can compare the numbers.
//!
//! ```
//! use slotproof_model::check::explore::{Property, Explorable, Explorer, Outcome, Pair, Parts, StepKind, Taken, Verdict};
//! use stateright::Model;
//!
//! /// A lamp that may be switched on, once; as long as it is off somebody may knock at the door.
//! struct Lamp;
//! #[derive(Clone, Debug, PartialEq)]
//! enum Act { SwitchOn, Knock }
//!
//! impl Model for Lamp {
//!     type State = bool;
//!     type Action = Act;
//!     fn init_states(&self) -> Vec<bool> { vec![false] }
//!     fn actions(&self, on: &bool, actions: &mut Vec<Act>) {
//!         if !on { actions.extend([Act::SwitchOn, Act::Knock]) }
//!     }
//!     fn next_state(&self, on: &bool, act: Act) -> Option<bool> { self.take(on, &act).to }
//! }
//!
//! impl Explorable for Lamp {
//!     type Memory = ();
//!     fn take(&self, on: &bool, act: &Act) -> Taken<bool> {
//!         match act {
//!             Act::SwitchOn => Taken::to(StepKind::Neither, true),
//!             Act::Knock => Taken::to(StepKind::Fair, *on),
//!         }
//!     }
//!     fn is_quiescent(&self, _: &bool, _: bool) -> bool { true }
//!     fn store(&self, parts: &Parts, on: &bool) -> Pair { parts.pair(&[u8::from(*on)], &[]) }
//!     fn load(&self, parts: &Parts, pair: Pair) -> bool { parts.bytes(pair)[0] == [1] }
//! }
//!
//! let report = Explorer::new(&Lamp)
//!     .property(Property::each_step("a lamp stays on", |_: &Lamp, from: &bool, _, to| *to || !*from))
//!     .property(Property::eventually_always("the lamp is on in the end", |_, on| *on))
//!     .run();
//! assert_eq!((report.states, report.generated, report.depth), (2, 3, 2));
//! assert!(matches!(report.outcome("a lamp stays on"), Some(Outcome::Holds)));
//! // Nobody is bound to switch it on: it may stay off forever.
//! assert_eq!(report.verdict(), Verdict::Violated);
//! let Some(Outcome::Violated(found)) = report.outcome("the lamp is on in the end") else { panic!() };
//! assert!(found.path.steps.is_empty());
//! ```

mod batch;
mod bits;
mod bottom;
mod bridge;
mod checkpoint;
mod codec;
mod column;
mod diverted;
mod expand;
mod explorer;
mod found;
mod journal;
mod judge;
mod parents;
mod parts;
mod paths;
mod property;
mod report;
mod runs;
mod scratch;
mod search;
mod spread;
mod storage;
mod store;
mod table;

use std::fmt::Debug;

use stateright::Model;

pub use bridge::{Counts, spawn_bfs_counts};
pub use codec::Travels;
pub(super) use codec::{read_number, write_number};
pub(super) use diverted::{Diversion, Repeated};
pub(super) use explorer::Resources;
pub use explorer::{Explorer, Progress};
pub(super) use journal::Identity;
pub use parts::{Pair, Parts};
pub use property::Property;
pub(super) use property::Test;
pub use report::{
    Bottoms, Counterexample, Finding, LargerBottom, Outcome, Path, PathStep, Reduction, Report, Verdict,
};
pub use spread::{Division, Mesh, Work, build_digest};
pub use storage::{Shortage, Storage};
pub(super) use table::{Interner, Mix, Table};

/// A model that [`Explorer`] can explore. It says what a step is worth for fairness, when a state
/// is at rest, which capacities were reached, and how a state is stored.
///
/// **Contract:** `take(s, a).to` is what `next_state(s, a)` returns, so write `next_state` with
/// `take`. For one state, `actions`, `take`, `for_each_step` and `successors` always return the
/// same steps in the same order.
pub trait Explorable: Model<State: Clone + Eq + Debug, Action: Clone + Debug> + Sync {
    /// Takes one of the steps that `actions` listed for this state.
    fn take(&self, from: &Self::State, action: &Self::Action) -> Taken<Self::State>;

    /// Takes every step of a state, in the order of `actions`. By default it calls `take` for each
    /// action. A model that finds all steps of a state at once can replace this.
    fn for_each_step(&self, from: &Self::State, visit: &mut Visit<'_, Self>) {
        let mut actions = Vec::new();
        self.actions(from, &mut actions);
        for action in actions {
            let Taken { to, kind, cut_off } = self.take(from, &action);
            visit(action, Taken { to: to.as_ref(), kind, cut_off });
        }
    }

    /// Returns whether nothing has to happen any more in this state. `moves` says whether a fair
    /// step leads to another state, so that the model need not try its steps. A quiescent state
    /// with such a step is an error of the model ([`Report::quiescent_not_bottom`]).
    fn is_quiescent(&self, state: &Self::State, moves: bool) -> bool;

    /// Whether `is_quiescent` is always false if `moves` is true, so that it need not be called.
    const RESTS_WITHOUT_STEPS: bool = false;

    /// Stores a state, and returns the numbers of its parts. Two states are equal exactly if these
    /// numbers are equal.
    fn store(&self, parts: &Parts, state: &Self::State) -> Pair;

    /// Returns the state that [`Explorable::store`] has stored.
    fn load(&self, parts: &Parts, pair: Pair) -> Self::State;

    /// The data that a thread keeps from one state to the next. A model uses it to find the
    /// [`Explorable::successors`] of many states together. Other models have `()`. Nearly all
    /// states with the same first part are expanded by the same thread.
    type Memory: Default + Send;

    /// Returns the size of a thread's memory in bytes. A search keeps the sum within a budget.
    fn memory_bytes(memory: &Self::Memory) -> usize {
        size_of_val(memory)
    }

    /// Empties a thread's memory. No number of a part may stay in it, because a search may give the
    /// numbers to other parts afterwards.
    fn forget(memory: &mut Self::Memory) {
        *memory = Self::Memory::default();
    }

    /// Takes every step of a state, in the order of `actions`, and returns the numbers of the
    /// states that they lead to. Steps of the same kind to the same state may be merged into the
    /// first of them. By default the state is loaded, and each new state is stored.
    ///
    /// # Panics
    /// If a loaded state differs from the stored one.
    fn successors(
        &self,
        parts: &Parts,
        memory: &mut Self::Memory,
        from: Pair,
        visit: &mut impl FnMut(Successor<Self::Action>),
    ) {
        let _ = memory;
        self.for_each_step(&self.load(parts, from), &mut |action, Taken { to, kind, cut_off }| {
            let taken = match to {
                Some(to) if !self.within_boundary(to) => Taken::cut_off(kind, BOUNDARY),
                _ => Taken { to: to.map(|to| expand::store_exactly(self, parts, to)), kind, cut_off },
            };
            visit(Successor { action, taken, times: 1, suspect: u8::MAX });
        });
    }

    /// Describes a step for people. `from` is the state before the step. The default is
    /// [`Model::format_action`].
    fn tell_step(&self, from: &Self::State, action: &Self::Action) -> String {
        let _ = from;
        self.format_action(action)
    }

    /// Describes a state for people, in lines. A printed path shows all lines of its first state,
    /// and then the lines that each step changed.
    fn format_state(&self, state: &Self::State) -> String {
        format!("{state:?}")
    }
}

/// The callback to which [`Explorable::for_each_step`] passes the steps of a state.
pub type Visit<'a, M> = dyn FnMut(<M as Model>::Action, Taken<&<M as Model>::State>) + 'a;

/// A step in the form that the search uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Successor<A> {
    /// The action that makes the step.
    pub action: A,
    /// The state to which the step leads, and its kind.
    pub taken: Taken<Pair>,
    /// The number of steps that were merged into this one.
    pub times: u8,
    /// The properties of steps that it may violate, as bits for [`Property::judges`]. If this is
    /// not known, all bits are set.
    pub suspect: u8,
}

/// The name under which a state outside of `Model::within_boundary` is reported.
const BOUNDARY: &str = "within_boundary";

/// The role of a step in liveness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StepKind {
    /// A step that happens eventually if it is possible again and again.
    Fair,
    /// A fault, which may or may not happen.
    Fault,
    /// A step that may or may not happen, but is not a fault: an operation of a client, or a timer
    /// on which nothing relies.
    Neither,
}

/// The result of taking a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Taken<S> {
    /// The state after the step, or `None` if the step is impossible or ignored.
    pub to: Option<S>,
    /// The role of the step in liveness.
    pub kind: StepKind,
    /// The capacity of the model that the step has reached, if any. Its effect was dropped or
    /// shortened, so the run is cut off. If the step is fair, the component of the state before it
    /// is not judged as a bottom.
    pub cut_off: Option<&'static str>,
}

impl<S> Taken<S> {
    /// A step to a state.
    pub fn to(kind: StepKind, state: S) -> Self {
        Taken { to: Some(state), kind, cut_off: None }
    }

    /// A step that is impossible or ignored.
    pub fn nowhere(kind: StepKind) -> Self {
        Taken { to: None, kind, cut_off: None }
    }

    /// A step that could not be taken, because it reached the named capacity.
    pub fn cut_off(kind: StepKind, bound: &'static str) -> Self {
        Taken { to: None, kind, cut_off: Some(bound) }
    }
}
