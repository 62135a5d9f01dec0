//! The faults of a sweep, and their names.

use std::fmt;
use std::str::FromStr;

use clap::ValueEnum;

use super::name;
use super::nodes::Role;
use super::points::Point;
use super::subjects::Subject;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// The node fails permanently.
    Dies(Role),
    /// The node crashes, and starts again at once from its files.
    Restarts(Role),
    /// The node stops for long enough to be replaced, and then continues.
    Stalls(Role),
    /// The node refuses writes for lack of memory.
    Full(Role),
    /// The request is executed, and its connection closes before the reply.
    ReplyLost,
    /// The program is killed with the request on its way, and is started again.
    Killed,
    /// The program starts a second time while the request is on its way.
    Second,
}

impl Fault {
    /// Returns the faults that strike at each point of a command.
    pub(super) fn of(subject: Subject) -> Vec<Self> {
        Self::among(&[Role::Source, subject.partner()], &[subject.partner()])
    }

    /// Returns all faults in which one of `failing` fails, one of `full` is full, or no node is hit.
    pub(super) fn among(failing: &[Role], full: &[Role]) -> Vec<Self> {
        let failures = failing.iter().flat_map(|&it| [Self::Dies(it), Self::Restarts(it), Self::Stalls(it)]);
        let full = full.iter().copied().map(Self::Full);
        failures.chain(full).chain([Self::ReplyLost, Self::Killed, Self::Second]).collect()
    }

    /// Returns the node that fails. Other faults cannot cost a key by themselves.
    pub(super) fn failed_node(self) -> Option<Role> {
        match self {
            Self::Dies(role) | Self::Restarts(role) | Self::Stalls(role) => Some(role),
            _ => None,
        }
    }

    pub(super) fn fits(self, subject: Subject, point: &Point) -> bool {
        let roles = subject.roles();
        Self::among(&roles, &roles).contains(&self) && (*point != Point::End || self.failed_node().is_some())
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Dies(role) => write!(f, "{}-dies", name(role)),
            Self::Restarts(role) => write!(f, "{}-restarts", name(role)),
            Self::Stalls(role) => write!(f, "{}-stalls", name(role)),
            Self::Full(role) => write!(f, "{}-full", name(role)),
            Self::ReplyLost => f.write_str("reply-lost"),
            Self::Killed => f.write_str("killed"),
            Self::Second => f.write_str("second"),
        }
    }
}

impl FromStr for Fault {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let all = Self::among(Role::value_variants(), Role::value_variants());
        all.into_iter().find(|it| it.to_string() == text).ok_or("use a fault such as target-dies or killed")
    }
}
