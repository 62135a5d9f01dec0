//! The properties that the explorer can judge: of states, of steps, and of states at rest.

use std::borrow::Borrow;
use std::sync::Arc;

use stateright::Model;

type StateTest<M> = Box<dyn Fn(&M, &<M as Model>::State) -> bool + Send + Sync>;
type NodeTest<M> = Box<dyn Fn(&M, &<M as Model>::State, usize) -> bool + Send + Sync>;
pub(super) type StepTest<M> =
    Box<dyn Fn(&M, &<M as Model>::State, &<M as Model>::Action, &<M as Model>::State) -> bool + Send + Sync>;

/// A named property of a model.
pub struct Property<M: Model> {
    pub(super) name: String,
    pub(crate) test: Test<M>,
    /// For a property of steps: the bits of [`super::Successor::suspect`] that it has to judge.
    pub judges: u8,
    pub(crate) is_harmless: bool,
    pub(super) reads_second_part: bool,
    /// For a property of states that holds if it holds at each node: the test at one node.
    pub(crate) at_node: Option<NodeTest<M>>,
}

pub(crate) enum Test<M: Model> {
    Always(StateTest<M>),
    EachStep(StepTest<M>),
    EventuallyAlways(StateTest<M>),
}

impl<M: Model> Test<M> {
    /// Returns when the test has its turn among those of the same states.
    pub(super) fn turn(&self) -> u8 {
        match self {
            Self::Always(_) => 0,
            Self::EachStep(_) => 1,
            Self::EventuallyAlways(_) => 2,
        }
    }
}

impl<M: Model> Property<M> {
    /// A property that must hold in every reachable state.
    pub fn always(
        name: impl Into<String>,
        test: impl Fn(&M, &M::State) -> bool + Send + Sync + 'static,
    ) -> Self {
        Property {
            name: name.into(),
            test: Test::Always(Box::new(test)),
            judges: u8::MAX,
            is_harmless: false,
            reads_second_part: true,
            at_node: None,
        }
    }

    /// A property that must hold for every possible step `(from, action, to)`, including steps that
    /// change nothing.
    pub fn each_step(
        name: impl Into<String>,
        test: impl Fn(&M, &M::State, &M::Action, &M::State) -> bool + Send + Sync + 'static,
    ) -> Self {
        Property {
            name: name.into(),
            test: Test::EachStep(Box::new(test)),
            judges: u8::MAX,
            is_harmless: false,
            reads_second_part: true,
            at_node: None,
        }
    }

    /// Limits a property of steps to steps whose [`super::Successor::suspect`] has one of these
    /// bits. No other step can violate it.
    pub fn judges(mut self, bits: u8) -> Self {
        self.judges = bits;
        self
    }

    /// A property that must hold eventually and then forever, under strong fairness. It is judged
    /// in every state of every bottom strongly connected component of the fair graph. This is the
    /// form for liveness, and for properties of a system at rest.
    pub fn eventually_always(
        name: impl Into<String>,
        test: impl Fn(&M, &M::State) -> bool + Send + Sync + 'static,
    ) -> Self {
        Property {
            name: name.into(),
            test: Test::EventuallyAlways(Box::new(test)),
            judges: u8::MAX,
            is_harmless: false,
            reads_second_part: true,
            at_node: None,
        }
    }

    /// Says whether a counterexample is only an example that was asked for. Such an example does not
    /// end a search that [stops at a violation](super::Explorer::stop_at_violation).
    pub fn harmless(mut self, is_harmless: bool) -> Self {
        self.is_harmless = is_harmless;
        self
    }

    /// Says that a property of all states reads only their first [part](super::Parts). The explorer
    /// may then judge one state for all that share this part.
    pub(crate) fn of_first_part(self) -> Self {
        Self { reads_second_part: false, ..self }
    }

    /// Says that a property of all states holds if this test does at each node. A search of sets then need not
    /// combine the states of all nodes.
    pub(crate) fn at_each_node(
        self,
        test: impl Fn(&M, &M::State, usize) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self { at_node: Some(Box::new(test)), ..self }
    }

    /// Returns this property for a model that contains its own.
    pub(super) fn shared<N>(self: &Arc<Self>) -> Property<N>
    where
        M: 'static,
        N: Model<State = M::State, Action = M::Action> + Borrow<M>,
    {
        let own = Arc::clone(self);
        let holds = move |model: &N, state: &M::State, step: Option<(&M::Action, &M::State)>| match &own.test
        {
            Test::Always(test) | Test::EventuallyAlways(test) => test(model.borrow(), state),
            Test::EachStep(test) => step.is_some_and(|(action, to)| test(model.borrow(), state, action, to)),
        };
        let property = match self.test {
            Test::Always(_) => Property::always(&self.name, move |model, state| holds(model, state, None)),
            Test::EventuallyAlways(_) => {
                Property::eventually_always(&self.name, move |model, state| holds(model, state, None))
            }
            Test::EachStep(_) => Property::each_step(&self.name, move |model, from, action, to| {
                holds(model, from, Some((action, to)))
            }),
        };
        let property = Property { reads_second_part: self.reads_second_part, ..property };
        property.judges(self.judges).harmless(self.is_harmless)
    }

    /// Returns the name under which the property is reported.
    pub fn name(&self) -> &str {
        &self.name
    }
}
