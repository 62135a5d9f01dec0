//! The report of an audit: findings by kind, as text and as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer};

use super::facts::AllFacts;
use super::kind::{About, Kind, Level, kinds};
use super::meanings;
use super::remedy::Remedy;
use super::severity::Severity;
use crate::admin::Result;
use crate::admin::manager::shell::quote;
use crate::admin::manager::{Event, EventKind, SavedViews, Survey, counted};
use crate::report::check::property_in_words;
use crate::text::wrapped_under;

/// At most `MAX_DETAILS` cases of a finding are kept, and at most `MAX_SHOWN` are printed as text.
pub(super) const MAX_DETAILS: usize = 1000;
pub(super) const MAX_SHOWN: usize = 10;
/// A case with more known bugs than this only counts them, unless it is printed with `{:#}`.
const MAX_BUGS: usize = 3;
const STRANDED: &str = "This node has keys and knows no other node, as after the loss of its nodes.conf. Give \
    fix the addresses of all nodes of its cluster";

/// One case of a finding.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Detail {
    /// The description of the case, as a sentence without its full stop.
    pub text: String,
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
    pub(super) hazards: Vec<&'static str>,
    /// Cases share a remedy, because its command may name all nodes.
    #[serde(skip)]
    pub(super) remedy: Option<Arc<Remedy>>,
}

impl Detail {
    /// Describes a finding in one line: by this case, the number of further ones, and its command.
    pub(super) fn line(&self, kind: &str, further: usize) -> String {
        let more = if further > 0 { format!(" (and {further} more)") } else { String::new() };
        let run = self.command().map(|command| format!(" Run: {command}")).unwrap_or_default();
        format!("{kind}: {}{more}.{run}", self.text)
    }

    fn command(&self) -> Option<&str> {
        self.remedy.as_ref()?.command.as_deref()
    }

    /// A case that concerns these nodes.
    pub(super) fn at(nodes: &[&str], text: String) -> Self {
        Self { text, nodes: nodes.iter().map(ToString::to_string).collect(), ..Self::default() }
    }
}

/// All cases of one kind.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The name of its kind.
    pub kind: &'static str,
    /// How bad it is.
    pub level: Level,
    /// What it means.
    pub meaning: &'static str,
    /// The properties that it violates. `slotproof explain` describes them.
    pub properties: Vec<&'static str>,
    /// The hazards that cause it or follow from it. `slotproof explain` describes them.
    pub hazards: Vec<&'static str>,
    /// What to do.
    pub remedy: String,
    /// The number of cases.
    pub count: usize,
    /// The cases, of which at most 1000 are kept.
    pub details: Vec<Detail>,
}

impl Finding {
    /// Returns how urgent it is.
    pub fn severity(&self) -> Severity {
        Severity::of(self.kind, self.level)
    }

    /// Returns the different remedies of its cases.
    pub(crate) fn remedies(&self) -> Vec<&Remedy> {
        Vec::from_iter(BTreeSet::from_iter(self.details.iter().filter_map(|it| it.remedy.as_deref())))
    }

    /// Describes it in one line, with what to do.
    pub(crate) fn brief(&self) -> Event {
        let first = self.details.first().cloned().unwrap_or_default();
        let advice =
            if first.command().is_none() { format!(" To do: {}.", self.remedy) } else { String::new() };
        let kind = if self.level == Level::Fault { EventKind::Fault } else { EventKind::Risk };
        Event::new(kind, format!("{}{advice}", first.line(self.kind, self.count.saturating_sub(1))))
    }

    fn label(&self) -> &'static str {
        match self.level {
            Level::Fault => "PROBLEM",
            Level::Risk => "RISK",
        }
    }
}

/// A finding in JSON. [`Finding`] is released, so it cannot get the severity as a field.
#[derive(Serialize)]
struct FindingFields<'a> {
    kind: &'a str,
    level: Level,
    severity: Severity,
    meaning: &'a str,
    properties: &'a [&'static str],
    hazards: &'a [&'static str],
    remedy: &'a str,
    remedies: Vec<Remedy>,
    count: usize,
    details: &'a [Detail],
}

impl Serialize for Finding {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { kind, level, meaning, properties, hazards, remedy, count, details } = self;
        let (level, severity, count) = (*level, self.severity(), *count);
        let remedies = self.remedies().into_iter().cloned().collect();
        FindingFields {
            kind,
            level,
            severity,
            meaning,
            properties,
            hazards,
            remedy,
            remedies,
            count,
            details,
        }
        .serialize(serializer)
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

/// The result of an audit.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The address of the node that was asked first.
    pub entry: String,
    /// The number of nodes that answered.
    pub nodes: usize,
    /// The number of masters among them.
    pub masters: usize,
    /// The number of nodes that did not answer.
    pub unreachable: usize,
    /// The number of keys at all masters that answered.
    pub keys: usize,
    /// The findings: faults first, then risks.
    pub findings: Vec<Finding>,
}

/// The findings during an audit: for each kind the number of cases, and the first 1000 of them.
#[derive(Debug, Default)]
pub(super) struct Findings(BTreeMap<&'static str, (usize, Vec<Detail>)>);

impl Findings {
    pub(super) fn add(&mut self, kind: impl Into<About>, detail: Detail) {
        let (count, details) = self.0.entry(kind.into().name).or_default();
        *count += 1;
        if details.len() < MAX_DETAILS {
            details.push(detail);
        }
    }
}

impl Report {
    pub(super) fn new(survey: &Survey, facts: &AllFacts, mut findings: Findings) -> Self {
        let is_stranded =
            survey.members.len() + survey.absent.len() == 1 && facts.values().any(|it| it.keys > Some(0));
        let finding = |about: About| {
            let (count, mut details) = findings.0.remove(about.name)?;
            let mut last = None;
            for detail in details.iter_mut().filter(|it| it.remedy.is_none()) {
                let remedy = Remedy::of(&about, detail, survey, is_stranded);
                last = last.filter(|last| *last == remedy).or(Some(remedy));
                detail.remedy.clone_from(&last);
            }
            let mut remedy = about.remedy.replace("ENTRY", &quote(&survey.entry));
            if let [Detail { nodes, .. }] = &details[..]
                && let Some(replica) =
                    nodes.last().filter(|it| survey.find(it).is_some_and(|it| !it.is_master()))
            {
                remedy = remedy.replace("failover REPLICA", &format!("failover {}", quote(replica)));
            }
            let own: BTreeSet<&'static str> = details.iter().flat_map(|d| d.hazards.clone()).collect();
            let needs_owners =
                matches!(Kind::named(about.name), Some(Kind::SlotWithoutOwner | Kind::MisplacedKeys));
            let advice = is_stranded
                .then(|| STRANDED.into())
                .or_else(|| survey.advice_without_slots())
                .filter(|_| needs_owners);
            Some(Finding {
                kind: about.name,
                level: about.level,
                meaning: about.meaning,
                properties: about.properties.to_vec(),
                hazards: about.hazards.iter().copied().chain(own).collect(),
                remedy: advice.unwrap_or(remedy),
                count,
                details,
            })
        };
        Self {
            entry: survey.entry.clone(),
            nodes: survey.members.len(),
            masters: survey.masters().count(),
            unreachable: survey.absent.len(),
            keys: survey.masters().filter_map(|m| facts.get(&m.id)?.keys).fold(0, usize::saturating_add),
            findings: kinds().into_iter().filter_map(finding).collect(),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "[{}] {}: {}", self.label(), self.kind, self.meaning)?;
        let is_short = !f.alternate() && self.details.iter().any(|detail| detail.hazards.len() > MAX_BUGS);
        for detail in self.details.iter().take(MAX_SHOWN) {
            let line = match detail.text.split_once(": ").filter(|_| is_short) {
                Some((server, _)) => {
                    format!("    - {server}: {}; --verbose lists them", counted(detail.hazards.len(), "bug"))
                }
                None => format!("    - {}", detail.text),
            };
            // A list of known bugs takes several lines. Other cases stay on one, for grep.
            let text = if detail.hazards.is_empty() { line } else { wrapped_under(&[line], 6) };
            writeln!(f, "{text}")?;
        }
        if self.count > MAX_SHOWN {
            writeln!(f, "    - and {} more; --json shows up to {MAX_DETAILS}", self.count - MAX_SHOWN)?;
        }
        for code in &self.properties {
            let label = if self.level == Level::Fault { "Broken guarantee" } else { "Guarantee at risk" };
            writeln!(f, "    {label}: {}.", property_in_words(code))?;
        }
        if self.details.iter().all(|detail| detail.hazards.is_empty()) && !self.hazards.is_empty() {
            let titles = Vec::from_iter(self.hazards.iter().map(|code| meanings::hazard(code)));
            writeln!(f, "{}", wrapped_under(&[format!("    Related hazards: {}.", titles.join("; "))], 6))?;
        }
        writeln!(f, "    Severity: {}.", self.severity())?;
        writeln!(f, "    To do: {}.", self.remedy)?;
        for command in self.remedies().iter().filter_map(|it| it.command.as_ref()).take(MAX_SHOWN) {
            writeln!(f, "    Run: {command}")?;
        }
        let hazards = self.hazards.iter().filter(|_| !is_short);
        let names: Vec<&str> = self.properties.iter().chain(hazards).copied().collect();
        if names.is_empty() { Ok(()) } else { writeln!(f, "    Read: slotproof explain {}", names.join(" ")) }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, &[], &[])
    }
}

impl Report {
    /// Writes the report as text, with these lines before its findings. Only a report of saved
    /// views has things that it cannot tell.
    pub(super) fn write(
        &self,
        f: &mut fmt::Formatter<'_>,
        notes: &[String],
        cannot_tell: &[String],
    ) -> fmt::Result {
        let Self { entry, nodes, masters, unreachable, keys, findings } = self;
        let counts = match cannot_tell {
            [] => {
                format!("{nodes} nodes answer, {unreachable} do not. Keys at the {masters} masters: {keys}")
            }
            _ => format!(
                "{} nodes, {unreachable} of them marked as failed. No node was asked",
                nodes + unreachable
            ),
        };
        writeln!(f, "The cluster of {entry}: {counts}.\n")?;
        if !notes.is_empty() {
            writeln!(f, "{}\n", notes.join("\n"))?;
        }
        for finding in findings {
            fmt::Display::fmt(finding, f)?;
            writeln!(f)?;
        }
        let count = |level| findings.iter().filter(|f| f.level == level).count();
        match (count(Level::Fault), count(Level::Risk)) {
            (0, 0) => write!(f, "Nothing was found."),
            (faults, risks) => write!(f, "Kinds of problems: {faults}. Kinds of risks: {risks}."),
        }?;
        SavedViews::caveat(cannot_tell).map_or(Ok(()), |text| write!(f, "\n{text}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_properties_have_meanings() {
        for id in kinds().iter().flat_map(|about| about.properties) {
            assert!(property_in_words(id).len() > id.len(), "{id}");
        }
        assert_eq!(property_in_words("S6"), "clients find every key (S6)");
    }
}
