//! The proof of the hand-over. `docs/design/proof.md` explains the method.
//!
//! The specification is written once, in `job.spec` and `claims.spec`, and read in four ways.
//!
//! | entry | what it shows |
//! |---|---|
//! | [`Part::obligations`] | a solver proves the invariant by induction, for any size |
//! | [`Part::ivy`] | Ivy proves it again, with obligations of its own |
//! | [`Part::small_model`] | Stateright explores all orders of a view for a small cluster, where each job also ends |
//! | [`check_step`], [`RoleSearch`] | each step of a real node is a sequence of its actions |
//!
//! `views.spec`, `first.spec` and `compare.spec` are those of a linearizable shard ([`Part::of_views`]).
//! `split.spec` and `founding.spec` are those of the split ([`Part::of_split`]).

mod finite;
mod ivy;
mod language;
mod parse;
mod part;
mod refine;
mod roles;
mod small;
mod smt;
mod stepper;
mod view;
mod views;

pub use finite::Bits;
pub use part::Part;
pub use refine::{Cause, RealStep, check_step};
pub use roles::{RoleReport, RoleSearch};
pub use small::SmallModel;
pub use smt::Obligation;
pub(super) use stepper::Stepper;
pub(crate) use views::Proof;
pub(super) use views::{Holdings, ViewSpec};

/// A run that ends in something that must not happen.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Broken {
    /// The steps, in words.
    pub steps: Vec<String>,
    /// What is wrong at their end.
    pub why: String,
}

impl core::fmt::Display for Broken {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        (1..).zip(&self.steps).try_for_each(|(number, step)| writeln!(f, "{number:3}  {step}"))?;
        write!(f, "     {}", self.why.replace('\n', "\n     "))
    }
}

impl std::error::Error for Broken {}

/// A map with a quick hash.
type Map<K, V> = std::collections::HashMap<K, V, std::hash::BuildHasherDefault<super::explore::Mix>>;
