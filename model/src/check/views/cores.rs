//! The cores of a search. Many states have the same one, so each of its steps is computed once.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, PoisonError};

use crate::check::spec::{Cause, RealStep, check_step};
use crate::config::{Config, Keyspace};
use crate::effect::{Effect, Effects};
use crate::input::Input;
use crate::route::{RequestKind, Route};
use crate::state::NodeState;
use crate::text::nodes_conf;
use crate::types::slot::Slot;
use crate::views::{Duty, Mistake};

/// The slot of the one key.
pub(super) const SLOT: Slot = Slot::new(0);
/// The number of steps that are remembered.
const MOST_STEPS: usize = 100_000;

pub(super) fn fingerprint(value: &impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// A value that many states have. It is compared by its fingerprint, as states are.
#[derive(Debug)]
pub(super) struct Shared<T>(u64, Arc<T>);

impl<T: Hash> Shared<T> {
    pub(super) fn new(value: T) -> Self {
        Self(fingerprint(&value), Arc::new(value))
    }
}

impl<T> Shared<T> {
    pub(super) fn key(&self) -> u64 {
        self.0
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Self(self.0, Arc::clone(&self.1))
    }
}

impl<T> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0);
    }
}

impl<T> core::ops::Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.1
    }
}

/// What a core gets.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Given {
    Input(Input),
    /// It is read from its nodes.conf.
    Restart,
}

/// The calls between two nodes are sorted by their fingerprints, and most worlds deliver them in that one
/// order. So the counts of states depend on these numbers.
impl Hash for Given {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Self::Input(Input::Job(input)) => (1_isize, input).hash(state),
            Self::Input(input) => (0_isize, input).hash(state),
            Self::Restart => 2_isize.hash(state),
        }
    }
}

/// The result of a step.
pub(super) struct Stepped {
    pub(super) core: Shared<NodeState>,
    pub(super) effects: Vec<Effect>,
    pub(super) duty: Duty,
    /// Whether it executes requests for the key.
    pub(super) serves: bool,
    /// What no step may do.
    pub(super) wrong: Option<String>,
}

struct OneKey(bool);

impl Keyspace for OneKey {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        u64::from(self.0 && slot == SLOT)
    }

    fn total_keys(&self) -> u64 {
        self.0.into()
    }
}

pub(super) struct Cores {
    pub(super) config: Config,
    pub(super) mistake: Option<Mistake>,
    steps: Mutex<HashMap<(u64, u64, bool), Arc<Stepped>>>,
}

impl Cores {
    pub(super) fn new(config: Config, mistake: Option<Mistake>) -> Self {
        Self { config, mistake, steps: Mutex::default() }
    }

    pub(super) fn step(
        &self,
        core: &Shared<NodeState>,
        given: &Shared<Given>,
        has_key: bool,
    ) -> Arc<Stepped> {
        let mut steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        if steps.len() >= MOST_STEPS {
            steps.clear();
        }
        let known = steps.entry((core.key(), given.key(), has_key));
        Arc::clone(known.or_insert_with(|| Arc::new(self.compute(core, given, has_key))))
    }

    fn compute(&self, before: &NodeState, given: &Given, has_key: bool) -> Stepped {
        let (mut core, mut out, keys) = (before.clone(), Effects::new(), &OneKey(has_key));
        match given.clone() {
            Given::Input(input) => core.step(&self.config, input, keys, &mut out),
            Given::Restart => core = self.read_again(before),
        }
        let kind = RequestKind { write: true, ..RequestKind::default() };
        let route = core.route_table(&self.config).route(kind, [SLOT], |slot| *slot, |_| has_key);
        let is_saved = out.0.first() == Some(&Effect::Persist { fsync: true });
        let step = match given {
            Given::Input(input) => {
                Some(RealStep::new(&self.config, Cause::Input(input), [before, &core], &out.0))
            }
            Given::Restart => None,
        };
        let wrong = match step.and_then(|step| check_step(&step, &[SLOT][..has_key.into()]).err()) {
            Some(why) => Some(format!("a step leaves the specification of the hand-over: {why}")),
            None => (!is_saved && core.saved_views() != before.saved_views())
                .then(|| "a node has changed its views without an fsync".into()),
        };
        Stepped {
            duty: core.duty(true),
            serves: route == Route::Serve,
            wrong,
            effects: out.0,
            core: Shared::new(core),
        }
    }

    /// Returns a node that has read what another one has saved. Records and views go through their text.
    fn read_again(&self, node: &NodeState) -> NodeState {
        let mut read = NodeState::from_saved(&node.saved(), &self.config);
        // A text that cannot be read shows as a change without an fsync.
        _ = node.saved_handovers().map(|text| read.load_handovers(&text));
        _ = node.saved_views().and_then(|it| nodes_conf::views(it.as_bytes())).map(|it| read.load_views(&it));
        self.mistake.into_iter().for_each(|mistake| read.seed_mistake(mistake));
        read
    }
}
