//! What a command reports, as data. A terminal prints an event as a line, and `--json` as an object.

use std::fmt;

use serde::Serialize;

use super::{Console, Member};

/// Something that a command reports. It is displayed as its line for people.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Event {
    /// What it means, and so which other fields it has.
    #[serde(rename = "event")]
    pub kind: EventKind,
    /// The sentence for people, without a mark such as `[OK]`.
    pub text: String,
    /// Whether a short answer leaves it out.
    #[serde(skip)]
    pub is_detail: bool,
    /// The node that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<EventNode>,
    /// The number of keys that it counts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// The node's reply, with one line for each element.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply: Option<String>,
    /// The node's error reply, or why it has not answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// What an [`Event`] means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum EventKind {
    /// An explanation.
    #[default]
    Note,
    /// A step begins.
    Step,
    /// A check or the whole command has succeeded.
    Ok,
    /// A risk or a doubt, after which the command goes on.
    Warning,
    /// Something is wrong with the cluster.
    Problem,
    /// A finding of the audit that is a problem.
    Fault,
    /// A finding of the audit that is a risk.
    Risk,
    /// A member of the cluster.
    Node,
    /// The number of keys of a master.
    Keys,
    /// What a node has answered to `call`.
    Reply,
    /// How far long work has come.
    Progress,
    /// A slot has its new owner.
    Moved,
    /// The command waits for an answer.
    Question,
    /// The command has ended.
    End,
}

/// A node, as it describes itself.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct EventNode {
    /// Its name.
    pub id: String,
    /// Its address, `host:port`.
    pub address: String,
    /// The name of its master, if it is a replica.
    pub master: Option<String>,
    /// The first and the last slot of each range that it owns.
    pub slots: Vec<[u16; 2]>,
    /// The number of its replicas.
    pub replicas: usize,
}

impl Event {
    /// Returns an event that has only a text.
    pub fn new(kind: EventKind, text: impl fmt::Display) -> Self {
        Self { kind, text: text.to_string(), ..Self::default() }
    }

    pub(crate) fn note(text: impl fmt::Display) -> Self {
        Self::new(EventKind::Note, text)
    }

    pub(crate) fn warning(text: impl fmt::Display) -> Self {
        Self::new(EventKind::Warning, text)
    }

    pub(crate) fn about(self, member: &Member, replicas: usize) -> Self {
        let slots = member.slots.ranges().map(|(first, last)| [first.into(), last.into()]).collect();
        let (id, master) = (member.id.to_string(), member.master.map(|id| id.to_string()));
        Self { node: Some(EventNode { id, address: member.address(), master, slots, replicas }), ..self }
    }

    pub(crate) fn with_keys(self, keys: usize) -> Self {
        Self { keys: Some(keys as u64), ..self }
    }

    pub(crate) fn into_detail(self) -> Self {
        Self { is_detail: true, ..self }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = match self.kind {
            EventKind::Step => ">>> ",
            EventKind::Ok => "[OK] ",
            EventKind::Warning => "[WARNING] ",
            EventKind::Problem => "[ERR] ",
            EventKind::Fault => "[PROBLEM] ",
            EventKind::Risk => "[RISK] ",
            _ => "",
        };
        write!(f, "{mark}{}", self.text)
    }
}

/// Short forms for the events that have only a text.
impl dyn Console + '_ {
    pub(crate) fn step(&mut self, text: fmt::Arguments<'_>) {
        self.event(&Event::new(EventKind::Step, text));
    }

    pub(crate) fn ok(&mut self, text: fmt::Arguments<'_>) {
        self.event(&Event::new(EventKind::Ok, text));
    }

    pub(crate) fn warn(&mut self, text: fmt::Arguments<'_>) {
        self.event(&Event::new(EventKind::Warning, text));
    }

    pub(crate) fn problem(&mut self, text: fmt::Arguments<'_>) {
        self.event(&Event::new(EventKind::Problem, text));
    }

    pub(crate) fn step_detail(&mut self, text: fmt::Arguments<'_>) {
        self.event(&Event::new(EventKind::Step, text).into_detail());
    }

    pub(crate) fn ok_detail(&mut self, text: fmt::Arguments<'_>) {
        self.event(&Event::new(EventKind::Ok, text).into_detail());
    }

    pub(crate) fn warn_detail(&mut self, text: fmt::Arguments<'_>) {
        self.event(&Event::new(EventKind::Warning, text).into_detail());
    }
}
