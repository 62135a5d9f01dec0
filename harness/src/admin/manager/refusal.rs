//! The errors of a change that a command line tells apart: a refusal before the first step, which
//! says how to go on, and a doubt about the data after the last one.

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

/// Returns the error of a move that has failed before it has changed anything, and can be repeated.
pub(crate) fn before_first_slot(error: &io::Error) -> io::Error {
    WayOn::Repeat.after(&io::Error::new(error.kind(), format!("{error}\nNo slot was moved")))
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}

/// The error of a change after which data may be missing.
#[derive(Debug)]
struct Doubt(String);

/// Returns the error of a change that is complete, although keys or writes may be missing. The text
/// says which slots may lack what, and where a copy is.
pub(crate) fn doubt(text: impl Into<String>) -> io::Error {
    io::Error::other(Doubt(text.into()))
}

/// Whether a change is complete, and has failed only because keys or writes may be missing.
pub fn is_doubt(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<Doubt>())
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Doubt {}
