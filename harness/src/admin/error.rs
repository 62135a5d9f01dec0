//! The one error of the tool. Its variant says what the caller can do, and gives a command its exit
//! status. Its text is complete, and names the node and the request.

use std::{fmt, io};

use slotproof_model::NodeId;
use slotproof_model::recipe::Exclusion;

/// The result of a command, or of one of its steps.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a command or a step has failed. Each variant begins with the text for the operator.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Error {
    /// No other variant applies.
    Failed(String),
    /// A change was refused before its first step. The operator can go on in this way.
    Refused(String, WayOn),
    /// The operator has stopped the command.
    Interrupted(String),
    /// Keys or writes may be missing, or a check for that could not be made. The text says which slots
    /// may lack what, and where a copy is.
    Doubt(String),
    /// A file or a connection has failed.
    Io(String, io::ErrorKind),
    /// The other side has closed the connection. The node may be healthy.
    Closed(String),
    /// A node has answered with this error.
    Reply(String, String),
    /// A node runs and stays out of its cluster.
    StaysOut(String, Box<Outsider>),
    /// No replica has confirmed a step in time. The step may have had an effect.
    Unconfirmed(String),
    /// A move has stopped before a batch, because the journal could not keep it.
    NoJournal(String),
    /// Hidden keys could not be counted, because an atomic migration hides keys too.
    DuringJob(String),
    /// A client has deleted or replaced a key while its copies were compared.
    KeyChanged(String),
}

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

/// A Slotproof node that stays out of its cluster, for example because peers know that its files are old.
#[derive(Clone, Debug)]
pub struct Outsider {
    /// Its name, if it tells it.
    pub(crate) id: Option<NodeId>,
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) cause: Exclusion,
    pub(crate) reason: String,
}

/// Returns [`Error::Failed`].
pub(crate) fn failed(text: impl fmt::Display) -> Error {
    Error::Failed(text.to_string())
}

/// Whether a change has failed only because keys or writes may be missing.
pub fn is_doubt(error: &Error) -> bool {
    matches!(error, Error::Doubt(_))
}

/// Matches each variant, and binds its text.
macro_rules! with_text {
    ($text:ident) => {
        Error::Failed($text)
            | Error::Refused($text, _)
            | Error::Interrupted($text)
            | Error::Doubt($text)
            | Error::Io($text, _)
            | Error::Closed($text)
            | Error::Reply($text, _)
            | Error::StaysOut($text, _)
            | Error::Unconfirmed($text)
            | Error::NoJournal($text)
            | Error::DuringJob($text)
            | Error::KeyChanged($text)
    };
}

impl Error {
    /// Changes the text, and keeps the variant.
    pub(crate) fn reworded(mut self, reword: impl FnOnce(&str) -> String) -> Self {
        let with_text!(text) = &mut self;
        *text = reword(text);
        self
    }

    /// Adds a line to the text.
    pub(crate) fn and_line(self, line: impl fmt::Display) -> Self {
        self.reworded(|text| format!("{text}\n{line}"))
    }

    /// Returns it as the error of a change that has changed nothing, and can be repeated.
    pub(crate) fn before_first_step(self) -> Self {
        match self {
            Self::Interrupted(_) => self,
            other => Self::Refused(other.to_string(), WayOn::Repeat),
        }
    }

    /// Returns the error reply of a node that has caused it.
    pub(crate) fn reply(&self) -> Option<&str> {
        if let Self::Reply(_, reply) = self { Some(reply) } else { None }
    }

    /// Whether a node has answered with an error that has this code, such as `LOADING`.
    pub(crate) fn has_code(&self, code: &str) -> bool {
        self.reply().is_some_and(|reply| reply.split(' ').next() == Some(code))
    }

    /// Returns the node that it is about, if that stays out of its cluster.
    pub(crate) fn outsider(&self) -> Option<&Outsider> {
        if let Self::StaysOut(_, outsider) = self { Some(outsider) } else { None }
    }
}

impl WayOn {
    /// Returns the way on, if this is the error of a refused change.
    pub fn of(error: &Error) -> Option<Self> {
        if let Error::Refused(_, way) = error { Some(*way) } else { None }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let with_text!(text) = self;
        f.write_str(text)
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Io(error.to_string(), error.kind())
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::new(if let Error::Io(_, kind) = error { kind } else { io::ErrorKind::Other }, error)
    }
}
