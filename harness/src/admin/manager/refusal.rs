//! The error of a change that was refused before its first step. It says how an operator can go on, so that a
//! command line can print the next command.

use std::{fmt, io};

/// What an operator can do after a change was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WayOn {
    /// Remove the cause that the error names, and ask for the change again.
    Repeat,
    /// Give the plan more time.
    MoreTime,
    /// Accept what a crash can do.
    AcceptCrashes,
    /// Read the whole plan.
    ReadPlan,
}

#[derive(Debug)]
struct Refusal(String, WayOn);

impl WayOn {
    /// Returns the way on, if this is the error of a refused change.
    pub fn of(error: &io::Error) -> Option<Self> {
        Some(error.get_ref()?.downcast_ref::<Refusal>()?.1)
    }

    /// Adds this way on to an error, which keeps its kind and its text.
    pub(crate) fn after(self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), Refusal(error.to_string(), self))
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}
