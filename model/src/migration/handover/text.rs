//! Terms, calls and records as text.
//!
//! | value | form |
//! |---|---|
//! | terms | `job/0-9,20-20/source,replica/target,replica/witness,witness` |
//! | outcome | `stayed`, or `moved` and the epoch: `moved7` |
//! | proposal | `ballot:outcome` |
//! | call | a verb and its fields, with spaces between them |
//! | record | `side/promised/accepted/outcome/applied/` and the terms; `;` separates records |
//!
//! A missing value is `-`.

use core::fmt;

use crate::message::Body;
use crate::state::NodeState;
use crate::state::jobs::Handover;
use crate::text::fields::{fields, optional, or_dash, parse_ranges, ranges};
use crate::types::id::{Epoch, NodeId};
use crate::vocabulary::handover::{Call, Outcome, Proposal, Terms};
use crate::vocabulary::job::{JobName, Role};

/// The id of the module messages that carry calls. Other servers ignore a message of a module that they
/// do not have.
const MODULE: [u8; 8] = *b"Slotprf\0";
/// The type of such a message, which is the version of its text.
const VERSION: u8 = 1;

impl fmt::Display for Terms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.job, ranges(&self.slots))?;
        for nodes in [&self.source, &self.target, &self.witnesses] {
            write!(f, "/{}", nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(","))?;
        }
        Ok(())
    }
}

impl Terms {
    /// Reads what `to_string` has written.
    pub fn parse(text: &str) -> Option<Self> {
        let [job, ranges, source, target, witnesses] = fields(text, '/')?;
        let slots = parse_ranges(ranges)?;
        let nodes = |list: &str| -> Option<Vec<NodeId>> {
            list.split_terminator(',').map(|id| NodeId::parse(id.as_bytes()).ok()).collect()
        };
        let (source, target, witnesses) = (nodes(source)?, nodes(target)?, nodes(witnesses)?);
        Some(Self { job: name(job)?, slots, source, target, witnesses }).filter(Self::is_well_formed)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stayed => f.write_str("stayed"),
            Self::Moved(epoch) => write!(f, "moved{epoch}"),
        }
    }
}

impl Outcome {
    /// Reads what `to_string` has written.
    pub fn parse(text: &str) -> Option<Self> {
        match text.strip_prefix("moved") {
            Some(epoch) => epoch.parse().ok().map(|epoch| Self::Moved(Epoch(epoch))),
            None => (text == "stayed").then_some(Self::Stayed),
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Confirm(job) => write!(f, "CONFIRM {job}"),
            Self::Confirmed(job) => write!(f, "CONFIRMED {job}"),
            Self::Prepare { terms, ballot } => write!(f, "PREPARE {terms} {ballot}"),
            Self::Promise { job, ballot, accepted } => {
                write!(f, "PROMISE {job} {ballot} {}", or_dash(accepted.map(proposal_text)))
            }
            Self::Accept { terms, ballot, outcome } => write!(f, "ACCEPT {terms} {ballot} {outcome}"),
            Self::Accepted { job, ballot } => write!(f, "ACCEPTED {job} {ballot}"),
            Self::Refused { job, ballot } => write!(f, "REFUSED {job} {ballot}"),
            Self::Decided { job, outcome } => write!(f, "DECIDED {job} {outcome}"),
            Self::Inquire { job, outcome } => write!(f, "INQUIRE {job} {}", or_dash(*outcome)),
            Self::Settled(job) => write!(f, "SETTLED {job}"),
            Self::Lacks(job) => write!(f, "LACKS {job}"),
            Self::Gone(job) => write!(f, "GONE {job}"),
        }
    }
}

impl Call {
    /// Returns the body of the bus message that carries this call.
    pub fn body(&self) -> Body {
        Body::Module { id: MODULE, kind: VERSION, payload: self.to_string().into_bytes().into() }
    }

    /// Reads the call in a bus message. Returns `None` for any other message, and an error for a call that
    /// is damaged or of a later version.
    pub fn from_body(body: &Body) -> Option<Result<Self, &'static str>> {
        let Body::Module { id: MODULE, kind, payload } = body else { return None };
        let text = core::str::from_utf8(payload).ok().filter(|_| *kind == VERSION);
        Some(text.and_then(Self::parse).ok_or("a damaged or unknown call of a hand-over"))
    }

    fn parse(text: &str) -> Option<Self> {
        let terms = |text| Terms::parse(text).map(Box::new);
        Some(match text.splitn(5, ' ').collect::<Vec<_>>()[..] {
            ["CONFIRM", job] => Self::Confirm(name(job)?),
            ["CONFIRMED", job] => Self::Confirmed(name(job)?),
            ["PREPARE", of, ballot] => Self::Prepare { terms: terms(of)?, ballot: ballot.parse().ok()? },
            ["PROMISE", job, ballot, accepted] => Self::Promise {
                job: name(job)?,
                ballot: ballot.parse().ok()?,
                accepted: optional(accepted, proposal)?,
            },
            ["ACCEPT", of, ballot, outcome] => Self::Accept {
                terms: terms(of)?,
                ballot: ballot.parse().ok()?,
                outcome: Outcome::parse(outcome)?,
            },
            ["ACCEPTED", job, ballot] => Self::Accepted { job: name(job)?, ballot: ballot.parse().ok()? },
            ["REFUSED", job, ballot] => Self::Refused { job: name(job)?, ballot: ballot.parse().ok()? },
            ["DECIDED", job, outcome] => Self::Decided { job: name(job)?, outcome: Outcome::parse(outcome)? },
            ["INQUIRE", job, outcome] => {
                Self::Inquire { job: name(job)?, outcome: optional(outcome, Outcome::parse)? }
            }
            ["SETTLED", job] => Self::Settled(name(job)?),
            ["LACKS", job] => Self::Lacks(name(job)?),
            ["GONE", job] => Self::Gone(name(job)?),
            _ => return None,
        })
    }
}

impl NodeState {
    /// Returns what each [`Effect::Persist`](crate::Effect::Persist) has to save of my hand-overs, together
    /// with nodes.conf. It is one word, or `None` if there is nothing to save. It also names the successor of a
    /// master that has not heard yet where its other slots have moved.
    pub fn saved_handovers(&self) -> Option<String> {
        let line = |it: &Handover| {
            let side = or_dash(it.side.map(|side| if side == Role::Source { "source" } else { "target" }));
            let (accepted, outcome) = (or_dash(it.accepted.map(proposal_text)), or_dash(it.outcome));
            format!("{side}/{}/{accepted}/{outcome}/{}/{}", it.promised, u8::from(it.is_applied), it.terms)
        };
        // After a late heartbeat, my own master seems to be promoted a second time.
        let successor = self
            .replaced_by
            .filter(|id| Some(*id) != self.myself().master)
            .map(|id| format!("successor/{id}"));
        let lines: Vec<String> = self.handovers().iter().map(line).chain(successor).collect();
        (!lines.is_empty()).then(|| lines.join(";"))
    }

    /// Loads what [`Self::saved_handovers`] has returned. The shell calls it before
    /// [`Input::Start`](crate::Input::Start).
    ///
    /// # Errors
    /// If a record is damaged, or does not name this node.
    pub fn load_handovers(&mut self, text: &str) -> Result<(), String> {
        for (n, line) in text.split(';').enumerate() {
            let wrong =
                || format!("the record of hand-over {} is damaged, or is that of another node", n + 1);
            if let Some(name) = line.strip_prefix("successor/") {
                let id = NodeId::parse(name.as_bytes()).map_err(|_| wrong())?;
                self.replaced_by = Some(id).filter(|id| self.peer(id).is_some());
                continue;
            }
            let mut read = record(line).ok_or_else(wrong)?;
            let place = self.record_for(&read.terms).ok_or_else(wrong)?;
            read.terms.clone_from(&place.terms);
            *place = read;
        }
        Ok(())
    }
}

fn record(line: &str) -> Option<Handover> {
    let [side, promised, accepted, outcome, is_applied, terms] = fields(line, '/')?;
    let side_named = |word: &str| match word {
        "source" => Some(Role::Source),
        "target" => Some(Role::Target),
        _ => None,
    };
    Some(Handover {
        side: optional(side, side_named)?,
        promised: promised.parse().ok()?,
        accepted: optional(accepted, proposal)?,
        outcome: optional(outcome, Outcome::parse)?,
        is_applied: ["0", "1"].iter().position(|digit| *digit == is_applied)? == 1,
        ..Handover::new(Terms::parse(terms)?)
    })
}

fn proposal_text((ballot, outcome): Proposal) -> String {
    format!("{ballot}:{outcome}")
}

fn proposal(text: &str) -> Option<Proposal> {
    let [ballot, outcome] = fields(text, ':')?;
    ballot.parse().ok().zip(Outcome::parse(outcome))
}

fn name(text: &str) -> Option<JobName> {
    JobName::parse(text.as_bytes())
}
