//! Finds what is wrong with a cluster. Contains the commands `check` and `info`, which print it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use slotproof_model::recipe::{Diagnosis, Trouble};
use slotproof_model::{NodeId, SLOTS, SlotSet};

use super::event::{Event, EventKind};
use super::failover::explain_missing_failovers;
use super::hidden::{self, Hidden};
use super::jobs::{Job, Jobs, shown};
use super::newcomer::left_unfinished;
use super::shell::quote;
use super::survey::{Member, Survey, ranges_text, set_of};
use super::{AGREEMENT, Console, masterless, misplaced, replicas, unnamed_node, within};
use crate::admin::client::Access;
use crate::admin::{Error, Result, failed};

/// What is wrong with a cluster.
#[derive(Debug)]
pub(crate) struct Health {
    /// Differences between the views of nodes, one sentence each.
    pub disagreements: Vec<String>,
    /// Pairs of nodes of which the first does not know the second.
    pub strangers: Vec<(NodeId, NodeId)>,
    /// Shards whose replicas follow each other, or a master that no election replaces. Each is a list of the
    /// replicas that answer.
    pub masterless: Vec<Vec<NodeId>>,
    /// Slots that are being moved, or whose move was interrupted.
    pub open: Vec<OpenSlot>,
    /// Slots that several nodes own in their own views, with these nodes.
    pub shared: BTreeMap<u16, Vec<NodeId>>,
    /// Slots that no node claims.
    pub uncovered: SlotSet,
}

/// A slot that is being moved, or whose move was interrupted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenSlot {
    /// The slot.
    pub slot: u16,
    /// The masters that own it in their own views.
    pub owners: Vec<NodeId>,
    /// The masters that have it in state MIGRATING, each with its target.
    pub migrating: Vec<(NodeId, NodeId)>,
    /// The masters that have it in state IMPORTING, each with its source.
    pub importing: Vec<(NodeId, NodeId)>,
    /// The masters that hold keys of it, with the number of keys.
    pub keys: Vec<(NodeId, usize)>,
}

impl OpenSlot {
    /// Returns what has left the slot open.
    pub(crate) fn diagnosis(&self) -> Diagnosis {
        let mut trouble = Trouble::default();
        trouble.owners.clone_from(&self.owners);
        trouble.migrating.clone_from(&self.migrating);
        trouble.importing.clone_from(&self.importing);
        trouble.holders.extend(self.keys.iter().map(|(id, _)| *id));
        trouble.diagnosis()
    }

    /// Describes what has happened to the slot, as far as it can be seen.
    pub(crate) fn story(&self, survey: &Survey) -> String {
        let called = |id: &NodeId| survey.called(id);
        if survey.is_saved() {
            let called = |id: &NodeId| if *id == unnamed_node() { "another node".into() } else { called(id) };
            let gives = self
                .migrating
                .iter()
                .map(|(at, to)| format!("{} is giving it to {}", called(at), called(to)));
            let takes = self
                .importing
                .iter()
                .map(|(at, from)| format!("{} is importing it from {}", called(at), called(from)));
            return Vec::from_iter(gives.chain(takes)).join(", and ")
                + ". The text does not show where its keys are";
        }
        let count = |id: &NodeId| self.keys.iter().find(|(n, _)| n == id).map_or(0, |(_, count)| *count);
        let held = self.keys.iter().map(|(id, n)| format!("{n} keys at {}", called(id))).collect::<Vec<_>>();
        let held = if held.is_empty() { "no keys anywhere".to_string() } else { held.join(", ") };
        match self.diagnosis() {
            Diagnosis::Halfway { from, to } if self.owners.contains(&to) => format!(
                "a move from {} to {} stopped after the new owner was told: it owns the slot, and {} must still close it",
                called(&from),
                called(&to),
                called(&from),
            ),
            Diagnosis::Halfway { from, to } => format!(
                "a move from {} to {} stopped halfway: {} keys are at the source, {} at the target. Clients find all of them: \
                those at the source directly, the others by ASK",
                called(&from),
                called(&to),
                count(&from),
                count(&to),
            ),
            Diagnosis::Begun { from, to } if survey.member(&to).is_none() => format!(
                "{} is giving it to {}, which does not answer. Keys that have moved are only there, and at its replicas",
                called(&from),
                called(&to),
            ),
            Diagnosis::Begun { from, to } if self.importing.is_empty() => format!(
                "{} is giving it to {}, which does not import it. No key has moved",
                called(&from),
                called(&to),
            ),
            Diagnosis::Begun { from, to } => format!(
                "{} is importing it from its owner {}, which does not give it away. A move stopped after its first step, \
                or the owner has forgotten it ({held})",
                called(&to),
                called(&from),
            ),
            _ => {
                let owners = match &self.owners[..] {
                    [] => "it has no owner".to_string(),
                    some => format!("{} owns it", some.iter().map(called).collect::<Vec<_>>().join(" and ")),
                };
                format!("this is not a single interrupted move: {owners}; {held}")
            }
        }
    }
}

impl Health {
    /// Examines a survey, and counts the keys of open slots at each master.
    ///
    /// # Errors
    /// When a node cannot be asked.
    pub(crate) fn of(survey: &mut Survey) -> Result<Self> {
        let mut health = Self::seen(survey);
        let slots: Vec<u16> = health.open.iter().map(|open| open.slot).collect();
        for member in survey.members.iter_mut().filter(|m| m.is_master()) {
            let held = member.peer.keys_in_slots(&slots)?;
            for open in &mut health.open {
                open.keys.extend(held.get(&open.slot).map(|keys| (member.id, *keys)));
            }
        }
        Ok(health)
    }

    /// Examines a survey without asking any node. The keys of open slots are not counted.
    pub(crate) fn seen(survey: &Survey) -> Self {
        let open = open_slots(survey);
        let mut claimed = set_of([]);
        let again = survey.masters().flat_map(|m| m.slots.iter()).filter(|slot| !claimed.insert(*slot));
        let shared = BTreeSet::from_iter(again.map(u16::from));
        let shared = shared.into_iter().map(|slot| (slot, survey.claimants(slot))).collect();
        let (mut disagreements, mut strangers) = (Vec::new(), Vec::new());
        for viewer in survey.viewers() {
            let seen: BTreeMap<_, _> = viewer.view.iter().map(|n| (n.id, n)).collect();
            for node in &survey.members {
                match seen.get(&node.id) {
                    None => strangers.push((viewer.id, node.id)),
                    Some(seen) if node.is_master() => {
                        differ(
                            &mut disagreements,
                            viewer.address(),
                            &node.address(),
                            &seen.slots,
                            &node.slots,
                        );
                    }
                    Some(_) => {}
                }
            }
        }
        // A node that does not answer can only be judged by the views of the others.
        let slots_by_name = |m: &Member| -> BTreeMap<NodeId, Arc<SlotSet>> {
            m.view.iter().filter(|n| !n.slots.is_empty()).map(|n| (n.id, Arc::clone(&n.slots))).collect()
        };
        let views: Vec<_> = match survey.absent.is_empty() {
            true => Vec::new(),
            false => survey.viewers().map(|m| (m, slots_by_name(m))).collect(),
        };
        for absent in &survey.absent {
            let words: Vec<_> = views
                .iter()
                .map(|(m, view)| (m, view.get(&absent.id).map(|slots| ranges_text(slots))))
                .collect();
            let spread: BTreeSet<_> =
                words.iter().map(|(_, slots)| slots.clone().unwrap_or_default()).collect();
            if spread.len() > 1 {
                for (viewer, slots) in words {
                    let slots = slots.filter(|s| !s.is_empty()).unwrap_or_else(|| "no slots".into());
                    disagreements.push(format!(
                        "{} believes that {} owns {slots}",
                        viewer.address(),
                        absent.address
                    ));
                }
            }
        }
        let (masterless, uncovered) = (masterless::find(survey), survey.uncovered());
        Self { disagreements, strangers, masterless, open, shared, uncovered }
    }

    /// Whether nothing is wrong.
    pub(crate) fn is_good(&self) -> bool {
        self.is_covered() && self.shared.is_empty()
    }

    /// Whether nothing is wrong, except that slots may have several owners.
    pub(crate) fn is_covered(&self) -> bool {
        self.agree() && self.masterless.is_empty() && self.open.is_empty() && self.uncovered.is_empty()
    }

    /// Whether all views are equal.
    pub(crate) fn agree(&self) -> bool {
        self.disagreements.is_empty() && self.strangers.is_empty()
    }
}

fn differ(all: &mut Vec<String>, viewer: String, node: &str, seen: &SlotSet, own: &SlotSet) {
    let beyond = |a: &SlotSet, b: &SlotSet| {
        let set = set_of(a.iter_beyond(b).map(u16::from));
        (!set.is_empty()).then(|| ranges_text(&set))
    };
    if let Some(slots) = beyond(own, seen) {
        all.push(format!("{viewer} does not see that {node} owns {slots}"));
    }
    if let Some(slots) = beyond(seen, own) {
        all.push(format!("{viewer} believes that {node} owns {slots}, but {node} does not claim them"));
    }
}

/// Returns the slots that are open at masters, without the holders of their keys. Replicas are left
/// out, because a replica of Valkey repeats the marks of its master.
fn open_slots(survey: &Survey) -> Vec<OpenSlot> {
    let slots: BTreeSet<u16> =
        survey.masters().flat_map(|m| m.migrating.keys().chain(m.importing.keys()).copied()).collect();
    let mut open = Vec::with_capacity(slots.len());
    for slot in slots {
        let side = |of: fn(&Member) -> &BTreeMap<u16, NodeId>| {
            survey.masters().filter_map(|m| Some((m.id, *of(m).get(&slot)?))).collect()
        };
        let (migrating, importing) = (side(|m| &m.migrating), side(|m| &m.importing));
        let owners = survey.claimants(slot);
        open.push(OpenSlot { slot, owners, migrating, importing, keys: Vec::new() });
    }
    open
}

/// Adds the keys that masters hide to a survey.
pub(crate) fn with_hidden((mut survey, mut health): (Survey, Health)) -> Result<(Survey, Health, Hidden)> {
    let hidden = Hidden::locate(&mut survey)?;
    hidden.add_to(&mut health);
    Ok((survey, health, hidden))
}

/// Repeats the survey until all nodes agree or the time is over. Returns the last survey.
pub(crate) fn wait_for_agreement(entry: &str, access: &Access) -> Result<(Survey, Health)> {
    let mut last = None;
    within(AGREEMENT, || {
        let mut survey = Survey::take(entry, access)?;
        let health = Health::of(&mut survey)?;
        // Nodes are not asked at the same moment. If a replica replaces its master meanwhile, they
        // seem to follow each other.
        let agree = health.agree() && health.masterless.is_empty();
        last = Some((survey, health));
        Ok(agree)
    })?;
    last.ok_or_else(|| failed("no node was asked"))
}

/// `check`: prints the state of the cluster and everything that is wrong with it.
///
/// # Errors
/// When something is wrong, or a node does not answer.
pub fn check(console: &mut dyn Console, entry: &str, access: &Access, owners: bool) -> Result<()> {
    let (mut survey, health) = wait_for_agreement(entry, access)?;
    summary(console, &mut survey)?;
    report(console, &survey, &health, owners);
    let misplaced = misplaced::find(&mut survey, &health.open, &Hidden::default())?;
    misplaced::report(console, &survey, &misplaced);
    let jobs = Jobs::read(&mut survey)?;
    jobs.report(console, &survey);
    let hides_keys = report_hidden(console, &mut survey)?;
    let has_marks = replicas::report_marks(console, &survey)?;
    let remedy = replicas::report_links(console, &mut survey);
    survey.all_answer()?;
    if let Some(remedy) = remedy.map(String::from).or_else(|| survey.advice_without_slots()) {
        return Err(failed(format!("the cluster is not in order. {remedy}")));
    }
    let good = if owners { health.is_good() } else { health.is_covered() };
    if good && misplaced.is_empty() && !hides_keys && !has_marks && !jobs.all.iter().any(Job::needs_repair) {
        return Ok(());
    }
    let remedy =
        left_unfinished(&mut survey)?.unwrap_or_else(|| format!("slotproof cluster fix {}", quote(entry)));
    Err(failed(format!("the cluster is not in order: {remedy}")))
}

/// Prints a line for each master that hides keys, or whose job makes that unknown. Returns whether a
/// master is known to hide keys.
pub(crate) fn report_hidden(console: &mut dyn Console, survey: &mut Survey) -> Result<bool> {
    let mut found = false;
    for master in survey.members.iter_mut().filter(|m| m.is_master()) {
        match master.peer.hidden_keys() {
            Ok(0) => {}
            Ok(keys) => {
                let text = hidden::sentence(&master.address(), keys);
                console.warn(format_args!(
                    "{text}. The lines above about single slots do not count these keys."
                ));
                found = true;
            }
            Err(e @ Error::DuringJob(_)) => console.say(format_args!("Not checked: {e}.")),
            Err(e) => return Err(e),
        }
    }
    Ok(found)
}

/// `info`: prints the keys, slots and replicas of each master.
///
/// # Errors
/// When a node does not answer.
pub fn info(console: &mut dyn Console, entry: &str, access: &Access) -> Result<()> {
    let mut survey = Survey::take(entry, access)?;
    summary(console, &mut survey)?;
    explain_missing_failovers(console, &mut survey)?;
    survey.all_answer()
}

fn summary(console: &mut dyn Console, survey: &mut Survey) -> Result<()> {
    let (mut keys, mut masters) = (0, 0);
    for i in 0..survey.members.len() {
        let replicas = survey.replicas_of(&survey.members[i].id);
        let member = &mut survey.members[i];
        if member.is_master() {
            let mut own = 0usize;
            for database in member.peer.databases()? {
                own = own.saturating_add(member.peer.in_database(database, |it| it.size())?);
            }
            (keys, masters) = (own.saturating_add(keys), masters + 1);
            let (address, short, slots) = (member.address(), &member.id.as_str()[..8], member.slots.len());
            let text = format!("{address} ({short}...) -> {own} keys | {slots} slots | {replicas} slaves.");
            console.event(&Event::new(EventKind::Keys, text).about(member, replicas).with_keys(own));
        }
    }
    console.event(&Event::new(EventKind::Ok, format!("{keys} keys in {masters} masters.")).with_keys(keys));
    console.say(format_args!("{:.2} keys per slot on average.", keys as f64 / f64::from(SLOTS)));
    Ok(())
}

/// Prints the state of a cluster in the words of `redis-cli`, with explanations below them.
pub(crate) fn report(console: &mut dyn Console, survey: &Survey, health: &Health, owners: bool) {
    console.step_detail(format_args!("Performing Cluster Check (using node {})", survey.entry));
    for member in &survey.members {
        let replicas = survey.replicas_of(&member.id);
        console.event(
            &Event::new(EventKind::Node, member.described(replicas)).about(member, replicas).into_detail(),
        );
    }
    for absent in &survey.absent {
        let role = if absent.is_master { "master" } else { "slave" };
        console.warn(format_args!("The {role} {} does not answer: {}", absent.id, absent.why));
    }
    if health.agree() {
        console.ok_detail(format_args!("All nodes agree about slots configuration."));
    } else {
        console.problem(format_args!("Nodes don't agree about configuration!"));
        for (viewer, node) in &health.strangers {
            console.detail(format_args!(
                "    {} does not know {}.",
                survey.called(viewer),
                survey.called(node)
            ));
        }
        health.disagreements.iter().for_each(|d| console.detail(format_args!("    {d}.")));
    }
    for shard in &health.masterless {
        console.problem(format_args!("A shard has no master: {}.", masterless::links(survey, shard)));
    }
    console.step_detail(format_args!("Check for open slots..."));
    for member in survey.masters() {
        for (state, slots) in [("migrating", &member.migrating), ("importing", &member.importing)] {
            if !slots.is_empty() {
                let (node, slots) = (member.address(), list(slots.keys()));
                console.warn_detail(format_args!("Node {node} has slots in {state} state {slots}."));
            }
        }
    }
    if !health.open.is_empty() {
        let slots = health.open.iter().map(|o| &o.slot);
        let slots = if console.is_verbose() { list(slots) } else { shown(&set_of(slots.copied())) };
        console.warn(format_args!("The following slots are open: {slots}."));
        for open in &health.open {
            console.detail(format_args!("    slot {}: {}.", open.slot, open.story(survey)));
        }
    }
    console.step_detail(format_args!("Check slots coverage..."));
    if health.uncovered.is_empty() {
        console.ok_detail(format_args!("All {SLOTS} slots covered."));
    } else {
        console.problem(format_args!("Not all {SLOTS} slots are covered by nodes."));
        console.say(format_args!("    no node that answers owns {}.", ranges_text(&health.uncovered)));
    }
    if !owners {
        return;
    }
    console.step(format_args!("Check for multiple slot owners..."));
    if health.shared.is_empty() {
        console.ok(format_args!("No multiple owners found."));
    }
    for (slot, owners) in &health.shared {
        console.warn(format_args!("Slot {slot} has {} owners:", owners.len()));
        owners.iter().for_each(|id| console.say(format_args!("    {}", survey.called(id))));
    }
}

fn list<'a>(slots: impl Iterator<Item = &'a u16>) -> String {
    slots.map(u16::to_string).collect::<Vec<_>>().join(",")
}
