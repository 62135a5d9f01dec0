//! The place of a user's own rule in the state of a node, with what the rule remembers there.
//!
//! The memory is part of the state, so a world stores it, compares it and takes it back like any
//! other field.

use std::any::Any;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use super::NodeState;
use crate::config::{Config, Keyspace};
use crate::effect::Effects;
use crate::input::Input;

/// A rule whose type is erased. Only the call of the rule is compiled in the user's crate.
pub(crate) trait Stepper: Send + Sync {
    /// Takes a step. `state` has no rule of its own meanwhile.
    fn step(&self, state: &mut NodeState, kept: &mut Kept, input: Input, around: Around<'_>) -> Effects;
}

/// What a step reads beside the state.
#[derive(Clone, Copy)]
pub(crate) struct Around<'a> {
    pub(crate) config: &'a Config,
    pub(crate) keys: &'a dyn Keyspace,
}

/// The memory of a rule, whose type is erased.
pub(crate) trait Memory: Any + Debug + Send + Sync {
    fn equals(&self, other: &dyn Any) -> bool;
    fn add_to(&self, hasher: &mut dyn Hasher);
}

impl<T: Any + Debug + Eq + Hash + Send + Sync> Memory for T {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }

    fn add_to(&self, mut hasher: &mut dyn Hasher) {
        self.hash(&mut hasher);
    }
}

/// What stays of a rule's steps at one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Kept {
    /// `None` stands for the default value.
    pub(crate) memory: Option<Arc<dyn Memory>>,
    /// The first condition of [`OwnRule`](crate::OwnRule) that a step has broken. It stays, because one
    /// step of a world can have several steps of a node.
    pub(crate) breach: Option<&'static str>,
}

impl Kept {
    /// Returns the memory, unless it has its default value or another type.
    pub(crate) fn memory<T: Any>(&self) -> Option<&T> {
        let memory: &dyn Any = self.memory.as_deref()?;
        memory.downcast_ref()
    }
}

impl PartialEq for Kept {
    fn eq(&self, other: &Self) -> bool {
        self.breach == other.breach
            && match (self.memory.as_deref(), other.memory.as_deref()) {
                (Some(mine), Some(theirs)) => mine.equals(theirs),
                (mine, theirs) => mine.is_none() && theirs.is_none(),
            }
    }
}

/// The rule that a node follows. Only what is kept counts when states are compared.
#[derive(Clone)]
pub(crate) struct Attached {
    pub(crate) rule: Arc<dyn Stepper>,
    pub(crate) kept: Kept,
}

impl Attached {
    /// Returns a rule as it is when a node starts.
    pub(crate) fn new(rule: Arc<dyn Stepper>) -> Box<Self> {
        Box::new(Self { rule, kept: Kept::default() })
    }

    /// Returns this rule without what it remembers.
    #[cfg(feature = "check")]
    pub(crate) fn restarted(&self) -> Box<Self> {
        Self::new(Arc::clone(&self.rule))
    }
}

impl PartialEq for Attached {
    fn eq(&self, other: &Self) -> bool {
        self.kept == other.kept
    }
}

impl Eq for Attached {}

impl Hash for Attached {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if let Some(memory) = self.kept.memory.as_deref() {
            memory.add_to(hasher);
        }
    }
}

impl Debug for Attached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.kept.fmt(f)
    }
}

// A rule is a pure function, and a step replaces its memory as a whole. So `NodeState` keeps these
// two traits.
impl UnwindSafe for Attached {}
impl RefUnwindSafe for Attached {}
