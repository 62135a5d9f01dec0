//! One fact about a cluster, and a collection of them.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use serde::Serialize;
use slotproof_model::NodeId;

use super::{Kind, Remedy};

/// How certain a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Weight {
    /// It is known to be so. It stops a change that it concerns.
    Obstacle,
    /// An answer is missing. This stops a change like an obstacle.
    Unknown,
    /// An answer is missing, and a change can go on without it. Its verdict names the condition.
    Assumed,
    /// A change can go on.
    Warning,
    /// Something was not checked, although no node has refused a request.
    LeftOut,
}

/// One fact about a cluster. Those of an audit say what is wrong with it, or is not known about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    #[serde(skip)]
    pub(crate) kind: Kind,
    #[serde(skip)]
    pub(crate) weight: Weight,
    /// The description of the case, as a sentence without its full stop.
    pub text: String,
    /// The part of the text that a command needs for a sentence of its own: a reason, or a directive.
    #[serde(skip)]
    pub(crate) detail: Option<String>,
    /// The names of the nodes that are involved. A report derives `nodes` from them if that is empty.
    #[serde(skip)]
    pub(crate) ids: Vec<NodeId>,
    /// The addresses of the nodes that are involved.
    pub nodes: Vec<String>,
    /// The slot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slot: Option<u16>,
    /// The number of keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<usize>,
    /// The names of some of these keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub examples: Vec<String>,
    /// Hazards of this case, in addition to those of its kind.
    #[serde(skip)]
    pub(crate) hazards: Vec<&'static str>,
    /// Findings share a remedy, because its command may name all nodes.
    #[serde(skip)]
    pub(crate) remedy: Option<Arc<Remedy>>,
}

impl Finding {
    pub(crate) fn new(kind: Kind, ids: &[NodeId], text: String) -> Self {
        Self {
            kind,
            weight: Weight::Obstacle,
            text,
            detail: None,
            ids: ids.into(),
            nodes: Vec::new(),
            slot: None,
            keys: None,
            examples: Vec::new(),
            hazards: Vec::new(),
            remedy: None,
        }
    }

    pub(crate) fn stops_change(&self) -> bool {
        matches!(self.weight, Weight::Obstacle | Weight::Unknown)
    }

    /// Whether its text is a question, which follows the words "it is not known".
    pub(crate) fn lacks_answer(&self) -> bool {
        matches!(self.weight, Weight::Unknown | Weight::Assumed)
    }

    /// Describes it in one line, with the number of further ones of its kind and with its command.
    pub(crate) fn line(&self, further: usize) -> String {
        let more = if further > 0 { format!(" (and {further} more)") } else { String::new() };
        let run = self.command().map(|command| format!(" Run: {command}")).unwrap_or_default();
        format!("{}: {}{more}.{run}", self.kind.about().name, self.text)
    }

    pub(crate) fn command(&self) -> Option<&str> {
        self.remedy.as_ref()?.command.as_deref()
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = if self.lacks_answer() { "it is not known " } else { "" };
        write!(f, "{start}{}", self.text)
    }
}

/// Findings, in the order in which they were derived.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    pub(crate) all: Vec<Finding>,
}

impl Findings {
    /// Adds a finding. The caller can set its further fields.
    pub(crate) fn add(&mut self, kind: Kind, ids: &[NodeId], text: String) -> &mut Finding {
        self.all.push_mut(Finding::new(kind, ids, text))
    }

    /// Adds a finding that stops no change by itself, and that an audit leaves out.
    pub(super) fn note(&mut self, kind: Kind, ids: &[NodeId], text: String) -> &mut Finding {
        self.all.push_mut(Finding { weight: Weight::Warning, ..Finding::new(kind, ids, text) })
    }

    /// Returns the first node of each finding of a kind, which is the one that it is about.
    pub(crate) fn subjects(&self, kind: Kind) -> BTreeSet<NodeId> {
        self.of(kind).filter_map(|it| it.ids.first().copied()).collect()
    }

    pub(crate) fn of(&self, kind: Kind) -> impl Iterator<Item = &Finding> + Clone {
        self.all.iter().filter(move |it| it.kind == kind)
    }

    pub(crate) fn has(&self, kind: Kind) -> bool {
        self.of(kind).next().is_some()
    }
}

/// Returns addresses as part of a sentence: at most five, and the number of the others.
pub(super) fn listed(nodes: &[String]) -> String {
    match nodes {
        [] => String::new(),
        [one] => one.clone(),
        [first @ .., last] if first.len() < 5 => format!("{} and {last}", first.join(", ")),
        _ => format!("{} and {} others", nodes[..5].join(", "), nodes.len() - 5),
    }
}
