//! `plan fix`: prints what `cluster fix` would send, as commands for a shell.

mod repairer;
mod search;
mod shell;
mod trouble;

use std::fmt;

use serde::Serialize;
use slotproof_model::SlotSet;
use slotproof_model::check::scenario::Evidence;
use slotproof_model::recipe::{Step, Trouble};

use super::Limits;
use super::evidence::Conditions;
use super::words::shown;
use crate::admin::audit::verdict::{self, Demand};
use crate::admin::audit::{Action, Group, cure};
use crate::admin::client::Access;
use crate::admin::findings::keys::FOUND_AGAIN;
use crate::admin::findings::{Findings, Kind, wait_for_agreement};
use crate::admin::manager::masterless::{self, Promotion};
use crate::admin::manager::roster::Roster;
use crate::admin::manager::shell::quote;
use crate::admin::manager::{self, Survey, counted, ranges_text, set_of};
use crate::admin::readiness::Receiver;
use crate::admin::reshard::Kept;
use crate::admin::{Error, Result, failed};
use repairer::BY_SPLIT;
pub(crate) use repairer::{CheckedRepair, Repairer};
use search::{Found, NEEDED};
use shell::{ShellScript, redis_cli};

/// Slots with one kind of trouble, and the commands that repair them.
#[derive(Clone, Debug, Serialize)]
pub struct Treatment {
    /// The slots, as ranges.
    pub slots: String,
    /// What is wrong, as a sentence without its full stop.
    pub trouble: String,
    /// Lines for a shell, with the steps that `cluster fix` sends.
    pub commands: Vec<String>,
    /// The number of states that were explored.
    pub states: usize,
    /// What the searches of these commands show. `None` if they have a `caveat`. Between linearizable shards it is
    /// `sampled`: the split is proved, but how a node runs it is only sampled.
    pub evidence: Option<Evidence>,
    /// What that rests on.
    #[serde(flatten)]
    pub conditions: Conditions,
    /// Whether both values of a key may stay where they are, if a client writes the key before it
    /// has moved.
    pub may_stop: bool,
    /// Whether keys come back that clients do not find now, and may have deleted at the owner.
    pub may_revive: bool,
    /// The verdict of the search, unless it has shown that the commands lose and hide no key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caveat: Option<String>,
    #[serde(skip)]
    destroys_nothing: bool,
    /// Whether the slots have no owner yet.
    #[serde(skip)]
    assigns: bool,
    #[serde(skip)]
    set: SlotSet,
}

/// The repair of a cluster.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Repair {
    /// The address of the node that was asked first.
    pub entry: String,
    /// Lines for a shell that introduce nodes to each other. They are needed before slots are
    /// repaired.
    pub introductions: Vec<String>,
    /// Lines for a shell that give a master to shards without one. They are needed before slots are
    /// repaired.
    pub promotions: Vec<String>,
    /// A sentence for each master that hides keys. Only a repair that is carried out can find their
    /// slots, so no slot is planned while there are any.
    pub hidden_keys: Vec<String>,
    /// What is wrong with slots, and the commands that repair it.
    pub treatments: Vec<Treatment>,
    /// A sentence for each problem that has no commands for a shell, such as keys in a journal.
    pub without_commands: Vec<String>,
    /// A sentence for each change of members or roles. Their result may need further ones.
    pub changes: Vec<String>,
    /// The problems and risks that the audit reports, if no other repair comes first.
    pub findings: Vec<Group>,
    #[serde(skip)]
    demand: Demand,
}

impl Repair {
    /// Whether nothing must be repaired.
    pub fn is_healthy(&self) -> bool {
        self.introductions.is_empty()
            && self.promotions.is_empty()
            && self.hidden_keys.is_empty()
            && self.treatments.is_empty()
            && self.without_commands.is_empty()
            && self.changes.is_empty()
            && !self.findings.iter().any(|it| self.demand.is_missed_by(it))
    }

    /// Whether the audit has found a sign of missing writes, which no repair removes.
    pub fn is_in_doubt(&self) -> bool {
        self.findings.iter().any(|it| matches!(it.reported, Kind::KeptWrites | Kind::UnconfirmedMigration))
    }

    /// Fails if the steps for some slots were not explored, or can destroy a key.
    ///
    /// # Errors
    /// With the verdict of these steps.
    pub fn destroys_nothing(&self) -> Result<()> {
        let doubtful = self.treatments.iter().find(|it| !it.destroys_nothing);
        doubtful.and_then(|it| it.caveat.as_ref()).map_or(Ok(()), |verdict| Err(not_sent(verdict)))
    }

    /// Whether a repair was found for everything.
    pub fn is_whole(&self) -> bool {
        self.hidden_keys.is_empty()
            && self.without_commands.is_empty()
            && self.treatments.iter().all(|t| t.destroys_nothing)
            && self
                .findings
                .iter()
                .filter(|it| self.demand.is_missed_by(it))
                .flat_map(|it| &it.remedies)
                .all(|it| it.action != Action::Manual)
    }
}

/// Plans the repair of the cluster that the node at `entry` (`host:port`) belongs to. Nothing is
/// changed. With the addresses of all further nodes, it also plans which nodes join, which are forgotten,
/// and how masters and replicas are spread over the hosts.
///
/// # Errors
/// When a node does not answer, the cluster was never finished, or the nodes cannot become one cluster
/// without a loss.
pub fn plan_repair(entry: &str, other_nodes: &[String], access: &Access, limits: &Limits) -> Result<Repair> {
    if other_nodes.is_empty() {
        return plan_slots(entry, access, limits, Demand::Service);
    }
    let mut roster = Roster::take(&[&[entry.into()], other_nodes].concat(), access)?;
    let mut cures = cure::of_members(&mut roster, false)?;
    let mut repair = match cures.is_empty() {
        true => plan_slots(&roster.survey.entry, access, limits, Demand::Health)?,
        false => Repair { entry: entry.into(), ..Repair::default() },
    };
    // After any other cure there are other members.
    if cures.iter().all(|it| matches!(it, cure::Cure::Forget(_))) {
        cures.extend(cure::of_roles(&roster));
    }
    repair.changes = cures.iter().flat_map(|it| it.sentences(&roster)).collect();
    Ok(repair)
}

fn plan_slots(entry: &str, access: &Access, limits: &Limits, demand: Demand) -> Result<Repair> {
    let (survey, mut repair) = examine(entry, access, limits)?;
    if repair.is_healthy() {
        repair.demand = demand;
        repair.findings = verdict::lasting(entry, access, demand, manager::AGREEMENT)?.findings;
        // Only replicas show these two.
        for (kind, article) in [(Kind::OpenSlot, "The"), (Kind::LastCopy, "The replica")] {
            let cases = repair.findings.iter().filter(|it| it.reported == kind).flat_map(|it| &it.details);
            repair.without_commands.extend(cases.map(|it| format!("{article} {}", it.text)));
        }
    }
    for journal in Kept::all(&|_| false) {
        let journal = match journal {
            Ok(journal) if survey.knows_any(journal.shard()) => journal,
            Ok(_) => continue,
            Err(e) => {
                repair.without_commands.push(e.to_string());
                continue;
            }
        };
        let slot = journal.slot();
        // Closing the slot would keep the journal from being delivered.
        repair.treatments.retain(|it| it.set.iter().all(|other| u16::from(other) != slot));
        repair.without_commands.push(format!("Slot {slot} may lack the keys in {:?}", journal.path));
    }
    Ok(repair)
}

fn examine(entry: &str, access: &Access, limits: &Limits) -> Result<(Survey, Repair)> {
    let (mut survey, found) = wait_for_agreement(entry, access)?;
    survey.uses_one_database()?;
    if let Some(text) = manager::left_unfinished(&mut survey)? {
        return Err(failed(text));
    }
    survey.is_no_lone_shard()?;
    if let Some(absent) = survey.absent.iter().find(|a| a.is_master && a.has_slots) {
        return Err(failed(format!(
            "a master with slots does not answer: {}. Its slots are not given away: start it, or let a replica replace it. \
             If nodes run at new addresses, slotproof cluster fix {} --node HOST:PORT,... introduces them again",
            absent.why,
            quote(entry)
        )));
    }
    if let Some(absent) = survey.missed().find(|absent| masterless::is_empty_target(&survey, &absent.id)) {
        return Err(failed(format!(
            "keys were moving to a master that does not answer: {}. Start it. If it has failed \
             permanently, slotproof cluster fix {entry} --fix-with-unreachable-masters takes these keys \
             from its replica",
            absent.why
        )));
    }
    if !found.is_good() {
        survey.none_is_missed()?;
    }
    manager::copies::none_ahead_of_repair(&survey)?;
    let mut repair = Repair { entry: entry.into(), ..Repair::default() };
    if found.has(Kind::Stranger) {
        meet(&mut repair, &mut survey, &found)?;
        return Ok((survey, repair));
    }
    if found.has(Kind::ShardWithoutMaster) {
        promote(&mut repair, &mut survey, &found)?;
        return Ok((survey, repair));
    }
    manager::jobs::certainly_none(&mut survey)?;
    survey.count_hidden()?;
    let keys = Findings::of_keys(&survey);
    if let Some(unknown) = keys.of(Kind::HiddenByJob).next() {
        return Err(failed(unknown));
    }
    repair.hidden_keys.extend(keys.of(Kind::HiddenKeys).map(|it| it.text.clone()));
    if !repair.hidden_keys.is_empty() {
        return Ok((survey, repair));
    }
    repair.treatments = treatments(&mut survey, limits)?;
    Ok((survey, repair))
}

/// Asks the repairer for the steps of each slot with a trouble.
fn treatments(survey: &mut Survey, limits: &Limits) -> Result<Vec<Treatment>> {
    let (keys, mut repairer) = (trouble::count_keys(survey)?, Repairer::new(limits.time));
    repairer.look(survey, keys)?;
    let snapshot = repairer.snapshot.clone()?;
    let is_keyless = |it: &Trouble| it.owners.is_empty() && it.holders.is_empty();
    let keyless = set_of(repairer.troubles.iter().filter(|(_, it)| is_keyless(it)).map(|(slot, _)| *slot));
    if !keyless.is_empty() {
        masterless::not_at_replicas(survey, &keyless)?;
        manager::forgotten::none_is_left_out(survey, &keyless)?;
    }
    let mut all = Vec::new();
    for ((trouble, owner), slots) in
        repairer.assign(survey, &Vec::from_iter(repairer.troubles.keys().copied()))?
    {
        let ((checked, _), set) = (repairer.check(slots[0], owner), set_of(slots));
        evicts_nothing(survey, &checked.steps, &set)?;
        let script = ShellScript::new(survey, &trouble, &checked.steps)?;
        let Found { states, may_stop, conditions, .. } = checked.proof().cloned().unwrap_or_default();
        all.push(Treatment {
            slots: ranges_text(&set),
            trouble: trouble::sentence(&trouble, &snapshot),
            commands: script.lines(&set),
            states,
            evidence: checked.proof().map(|_| NEEDED).or(checked.is_split().then_some(Evidence::Sampled)),
            conditions,
            may_stop,
            may_revive: trouble.has_misplaced_keys()
                && checked.steps.iter().any(|step| step.keys().is_some()),
            caveat: (checked.proof().is_none() && !checked.is_split()).then(|| checked.to_string()),
            destroys_nothing: checked.destroys_nothing(),
            assigns: trouble.owners.is_empty(),
            set,
        });
    }
    Ok(all)
}

/// Returns the error of `plan fix --yes` for steps with this verdict.
pub(crate) fn not_sent(verdict: impl fmt::Display) -> Error {
    failed(format!("{verdict}\nIt was not sent. slotproof cluster fix sends it nevertheless"))
}

/// Returns an error if a master would evict keys during these steps. No world has a limit of memory.
pub(crate) fn evicts_nothing(survey: &mut Survey, steps: &[Step], slots: &SlotSet) -> Result<()> {
    let numbers = Vec::from_iter(slots.iter().map(u16::from));
    for (from, to) in steps.iter().filter_map(Step::keys) {
        if let Some(receiver) = Receiver::read(survey.peer(&to)?, &numbers)?
            && receiver.evicts_for(survey.peer(&from)?)?
        {
            return Err(failed(format!(
                "{} would evict keys to make room for those of {}. Raise maxmemory there. A move can also be taken \
                 back, by slotproof cluster fix {}",
                survey.called(&to),
                shown(slots),
                quote(&survey.entry)
            )));
        }
    }
    Ok(())
}

/// Plans to introduce nodes that do not know each other. This comes before slots are examined,
/// because no command can name an unknown node.
fn meet(repair: &mut Repair, survey: &mut Survey, found: &Findings) -> Result<()> {
    for [viewer, node] in found.of(Kind::Stranger).filter_map(|it| it.ids.first_chunk()) {
        if let Some(slot) =
            found.of(Kind::SlotWithSeveralOwners).find(|it| it.ids.contains(node)).and_then(|it| it.slot)
        {
            return Err(failed(format!(
                "slot {slot} has several owners, and not all nodes know {}. When they meet, all owners but one delete its keys. \
                 slotproof cluster fix {} --search-multiple-owners moves the keys to one of them first",
                survey.called(node),
                survey.entry
            )));
        }
        let bus = manager::bus_port(survey, node);
        let (ip, port) = survey.peer(node)?.for_meet()?;
        let at = survey.called(viewer);
        let line = format!("{} cluster meet {} {port} {bus}", redis_cli(&at, &survey.access), quote(&ip));
        repair.introductions.push(line);
    }
    Ok(())
}

/// Plans to give a master to shards without one. Only their replicas have the keys of their slots.
fn promote(repair: &mut Repair, survey: &mut Survey, found: &Findings) -> Result<()> {
    let shards = Vec::from_iter(found.of(Kind::ShardWithoutMaster).map(|it| it.ids.clone()));
    for (at, line) in masterless::promotions(survey, &shards)?.iter().flat_map(Promotion::commands) {
        repair.promotions.push(format!("{} cluster {line}", redis_cli(&survey.called(&at), &survey.access)));
    }
    Ok(())
}

impl fmt::Display for Repair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = &self.entry;
        match (self.is_healthy(), verdict::problems(&self.findings)) {
            (true, None) => write!(f, "The cluster of {entry} is in order: nothing has to be repaired."),
            (true, Some(kinds)) => {
                write!(f, "The slots of {entry} need no repair. The audit reports: {kinds}.")
            }
            (false, _) => write!(f, "The cluster of {entry} is not in order."),
        }?;
        self.findings.iter().try_for_each(|it| write!(f, "\n{}", it.brief()))?;
        if !self.changes.is_empty() {
            write!(f, "\n\nfix makes these changes, which were not explored, and then looks again:")?;
            self.changes.iter().try_for_each(|text| write!(f, "\n  - {text}."))?;
        }
        if !self.introductions.is_empty() {
            write!(f, "\n\nNodes do not know each other. These commands introduce them; then plan again:")?;
            self.introductions.iter().try_for_each(|line| write!(f, "\n    {line}"))?;
        }
        if !self.promotions.is_empty() {
            write!(
                f,
                "\n\nA shard has no master: its replicas follow each other, or a master that is gone. These commands make the \
                 one with the newest data its master; then plan again:"
            )?;
            self.promotions.iter().try_for_each(|line| write!(f, "\n    {line}"))?;
        }
        if !self.hidden_keys.is_empty() {
            self.hidden_keys.iter().try_for_each(|text| write!(f, "\n\n{text}."))?;
            write!(
                f,
                "\n    A repair without these keys could strand them, so no commands are printed. Only SETSLOT shows their slots.\
                 \n    slotproof plan {} fix --yes finds the slots in this way, and then repairs.\n    {}",
                quote(&self.entry),
                FOUND_AGAIN
            )?;
        }
        for text in &self.without_commands {
            write!(f, "\n\n{text}.\n    Use slotproof cluster fix {} for that.", quote(&self.entry))?;
        }
        for t in &self.treatments {
            let count = counted(t.set.len(), "slot");
            write!(f, "\n\n{count}, {}: {}.", t.slots, t.trouble)?;
            match &t.caveat {
                Some(caveat) => write!(f, "\n    [WARNING] {caveat}\n    cluster fix sends these commands:"),
                None if t.evidence == Some(Evidence::Sampled) => write!(
                    f,
                    "\n    These commands repair it, and lose no key whatever clients do meanwhile, {BY_SPLIT}:"
                ),
                None => write!(
                    f,
                    "\n    These commands repair it, and lose no key whatever clients do meanwhile ({} states, {NEEDED}):",
                    t.states
                ),
            }?;
            t.commands.iter().try_for_each(|line| write!(f, "\n    {line}"))?;
            if t.assigns {
                write!(f, "\n    {}", manager::forgotten::UNSEEN)?;
            }
            if t.may_revive && t.evidence == Some(Evidence::Sampled) {
                write!(
                    f,
                    "\n    No deleted key comes back, unless a master had it before its shard became linearizable."
                )?;
            } else if t.may_revive {
                write!(f, "\n    {}", FOUND_AGAIN)?;
            }
            if t.may_stop {
                write!(
                    f,
                    "\n    If a client writes one of these keys meanwhile, both values stay, and MIGRATE says BUSYKEY. The script then stops, and only cluster fix brings the remaining keys home."
                )?;
            }
        }
        let mut conditions = Conditions::default();
        self.treatments.iter().for_each(|it| conditions.add(&it.conditions));
        conditions.lines().try_for_each(|line| write!(f, "\n{line}"))
    }
}
