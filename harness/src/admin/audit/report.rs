//! The report of an audit: findings by kind, as text and as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

use super::{Migration, MigrationStatus};
use crate::admin::findings::{Finding, Findings, Kind, Level, Remedy, Severity, Weight, meanings};
use crate::admin::manager::jobs::called;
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

/// The findings of one kind.
#[derive(Clone, Debug, Serialize)]
pub struct Group {
    #[serde(skip)]
    pub(crate) reported: Kind,
    /// The name of its kind.
    pub kind: &'static str,
    /// How bad it is.
    pub level: Level,
    /// How urgent the finding is.
    pub severity: Severity,
    /// What it means.
    pub meaning: &'static str,
    /// The properties that it violates. `slotproof explain` describes them.
    pub properties: Vec<&'static str>,
    /// The hazards that cause it or follow from it. `slotproof explain` describes them.
    pub hazards: Vec<&'static str>,
    /// What to do.
    pub remedy: String,
    /// The actions that remove the finding.
    pub remedies: Vec<Remedy>,
    /// The number of cases.
    pub count: usize,
    /// The cases, of which at most 1000 are kept.
    pub details: Vec<Finding>,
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
    pub findings: Vec<Group>,
    /// The jobs that are under way, and those that have ended without success and still matter. The
    /// newest 1000 are kept.
    pub migrations: Vec<Migration>,
    /// What could not be checked because a job is under way or a node does not show it, one sentence each.
    pub not_checked: Vec<String>,
    /// Those of these sentences whose cause is a refused request.
    #[serde(skip)]
    pub(crate) unanswered: Vec<String>,
    /// What saved views cannot tell, such as the number of keys. It is empty for a live cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cannot_tell: Vec<String>,
}

impl Report {
    /// Selects what an audit reports of these findings. A warning concerns only a change.
    pub(super) fn new(survey: &Survey, found: Findings) -> Self {
        let (mut groups, mut not_checked) = (BTreeMap::<Kind, Vec<Finding>>::new(), Vec::new());
        let mut questions: Vec<(Finding, usize)> = Vec::new();
        for mut it in found.all {
            match it.weight {
                Weight::Warning => {}
                Weight::LeftOut if it.kind == Kind::NotTried => {}
                Weight::LeftOut => not_checked.push(it.text),
                Weight::Obstacle => groups.entry(it.kind.reported()).or_default().push(it),
                _ if it.kind == Kind::RefusedWrites => {
                    (it.text, it.kind, it.weight) = (it.to_string(), Kind::RefusedRequest, Weight::Obstacle);
                    groups.entry(it.kind).or_default().push(it);
                }
                // The user of a monitor need not see the users of the nodes, so other open questions are
                // no problems.
                _ => match questions.iter_mut().find(|(first, _)| first.kind == it.kind) {
                    Some((_, others)) => *others += 1,
                    None => questions.push((it, 0)),
                },
            }
        }
        let unanswered = Vec::from_iter(questions.into_iter().map(|(first, others)| match others {
            0 => first.text,
            _ => format!("{}, and {others} more like this", first.text),
        }));
        not_checked.extend_from_slice(&unanswered);
        Self {
            entry: survey.entry.clone(),
            nodes: survey.members.len(),
            masters: survey.masters().count(),
            unreachable: survey.absent.len(),
            keys: survey.masters().filter_map(|m| m.facts.keys).fold(0, usize::saturating_add),
            findings: groups.into_iter().map(|(kind, all)| Group::new(survey, kind, all)).collect(),
            migrations: Vec::new(),
            not_checked,
            unanswered,
            cannot_tell: Vec::new(),
        }
    }
}

impl Group {
    fn new(survey: &Survey, kind: Kind, mut details: Vec<Finding>) -> Self {
        let is_stranded =
            matches!((&survey.members[..], &survey.absent[..]), ([it], []) if it.facts.keys > Some(0));
        let (about, count, mut last) = (kind.about(), details.len(), None);
        details.truncate(MAX_DETAILS);
        for it in &mut details {
            if it.nodes.is_empty() {
                it.nodes = it.ids.iter().map(|id| called(survey, id)).collect();
            }
            if it.kind == Kind::HiddenKeys {
                it.text += ". The rest of this report does not count these keys";
            }
            if it.remedy.is_none() {
                let remedy = Remedy::of(it, survey, is_stranded);
                last = last.filter(|last| *last == remedy).or(Some(remedy));
                it.remedy.clone_from(&last);
            }
        }
        let mut remedy = about.remedy.replace("ENTRY", &quote(&survey.entry));
        if let [Finding { nodes, .. }] = &details[..]
            && let Some(replica) = nodes.last().filter(|it| survey.find(it).is_some_and(|it| !it.is_master()))
        {
            remedy = remedy.replace("failover REPLICA", &format!("failover {}", quote(replica)));
        }
        let advice = is_stranded.then(|| STRANDED.into()).or_else(|| survey.advice_without_slots());
        let hazards = BTreeSet::from_iter(details.iter().flat_map(|it| &it.hazards));
        let remedies = BTreeSet::from_iter(details.iter().filter_map(|it| it.remedy.as_deref()));
        Self {
            reported: kind,
            kind: about.name,
            level: about.severity.level(),
            severity: about.severity,
            meaning: about.meaning,
            properties: about.properties.to_vec(),
            hazards: about.hazards.iter().chain(hazards).copied().collect(),
            remedy: advice
                .filter(|_| matches!(kind, Kind::SlotWithoutOwner | Kind::MisplacedKeys))
                .unwrap_or(remedy),
            remedies: remedies.into_iter().cloned().collect(),
            count,
            details,
        }
    }

    /// Describes it in one line, with what to do.
    pub(crate) fn brief(&self) -> Event {
        let first = self.details.first();
        let line = first.map(|it| it.line(self.count - 1)).unwrap_or_default();
        let kind = if self.level == Level::Fault { EventKind::Fault } else { EventKind::Risk };
        match first.and_then(Finding::command) {
            Some(_) => Event::new(kind, line),
            None => Event::new(kind, format!("{line} To do: {}.", self.remedy)),
        }
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = if self.level == Level::Fault { "PROBLEM" } else { "RISK" };
        writeln!(f, "[{label}] {}: {}", self.kind, self.meaning)?;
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
        writeln!(f, "    Severity: {}.", self.severity)?;
        writeln!(f, "    To do: {}.", self.remedy)?;
        for command in self.remedies.iter().filter_map(|it| it.command.as_ref()).take(MAX_SHOWN) {
            writeln!(f, "    Run: {command}")?;
        }
        let hazards = self.hazards.iter().filter(|_| !is_short);
        let names: Vec<&str> = self.properties.iter().chain(hazards).copied().collect();
        if names.is_empty() { Ok(()) } else { writeln!(f, "    Read: slotproof explain {}", names.join(" ")) }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { entry, nodes, masters, unreachable, keys, findings, cannot_tell, .. } = self;
        let counts = match cannot_tell[..] {
            [] => {
                format!("{nodes} nodes answer, {unreachable} do not. Keys at the {masters} masters: {keys}")
            }
            _ => format!(
                "{} nodes, {unreachable} of them marked as failed. No node was asked",
                nodes + unreachable
            ),
        };
        writeln!(f, "The cluster of {entry}: {counts}.\n")?;
        let is_no_finding =
            |it: &&Migration| matches!(it.status, MigrationStatus::Running | MigrationStatus::Cancelled);
        let jobs: Vec<&Migration> = self.migrations.iter().filter(is_no_finding).collect();
        let mut notes: Vec<String> =
            jobs.iter().take(MAX_SHOWN).map(|it| format!("Atomic migration: {}.", it.text)).collect();
        if jobs.len() > MAX_SHOWN {
            notes.push(format!("Atomic migration: {} more; --json shows them.", jobs.len() - MAX_SHOWN));
        }
        notes.extend(self.not_checked.iter().map(|text| format!("Not checked: {text}.")));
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
    use crate::admin::findings::kinds;

    #[test]
    fn all_properties_have_meanings() {
        for id in kinds().iter().flat_map(|about| about.properties) {
            assert!(property_in_words(id).len() > id.len(), "{id}");
        }
        assert_eq!(property_in_words("S6"), "clients find every key (S6)");
    }
}
