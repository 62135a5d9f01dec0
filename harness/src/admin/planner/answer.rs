//! The answer to a plan, as text and as JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use slotproof_model::check::scenario::Evidence;

use super::crashes::includes;
use super::evidence::{Conditions, Totals, add_new, in_words};
use super::harmful;
use super::notes::Notes;
use super::snapshot::Snapshot;
use super::trial::Round;
use super::tried::{Cause, Harm, NOT_BUILT, Tried, Violation};
use super::{Faults, Limits, Tool};
use crate::admin::manager::counted;

/// The greatest number of counterexamples with several crashes whose steps are printed. The JSON has
/// all of them.
const MOST_STORIES: usize = 3;
/// The greatest number of untried parts that are printed for one fault. The JSON has all of them.
const MOST_UNTRIED: usize = 3;

/// A way to avoid a loss. [`Tried::remedy_evidence`] says how far it was searched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Remedy {
    /// What to do, as a sentence without its full stop.
    pub text: String,
    /// The faults under which nothing is lost if this is done.
    pub against: Vec<String>,
    /// The number of states that were explored.
    pub states: usize,
}

/// What a change can do to a cluster, and how this was found out.
#[derive(Clone, Debug, Serialize)]
pub struct Answer {
    /// The address of the node that was asked first.
    pub entry: String,
    /// The number of nodes.
    pub nodes: usize,
    /// The number of masters with slots.
    pub masters: usize,
    /// The programs of the nodes, with the number of nodes that run each.
    pub servers: BTreeMap<String, usize>,
    /// The parts of the change, as sentences.
    pub change: Vec<String>,
    /// The tool that sends the commands.
    pub by: &'static str,
    /// How often each kind of fault may happen in one run.
    #[serde(flatten)]
    pub faults: Faults,
    /// Whether clients lost or missed no key in anything that was explored. The change is known to be
    /// safe only if [`Self::complete`] is true too.
    pub safe: bool,
    /// Whether each world is [complete](Tried::complete), and the theorem applies to each hand-over.
    pub complete: bool,
    /// The worst that can happen without any fault. A heartbeat may be late, and a replica slow.
    pub without_faults: Harm,
    /// The worst that can happen with or without a fault.
    pub with_faults: Harm,
    /// The worlds that were explored, and results without a world, which have no states.
    pub trials: Vec<Tried>,
    /// The number of worlds that were left out, because they are equal to one of these.
    pub alike: usize,
    /// The number of worlds that were left out, because a part of their faults is not safe already.
    pub decided: usize,
    /// Ways to avoid a loss.
    pub remedies: Vec<Remedy>,
    /// The masters without an append-only file, if restarts were explored. In the worlds a restart
    /// keeps all keys, which these nodes do not promise.
    pub without_append_only_file: Vec<String>,
    /// Events that were not explored.
    pub not_tried: Vec<String>,
}

impl Answer {
    pub(super) fn new(
        snapshot: &Snapshot,
        entry: &str,
        limits: &Limits,
        tool: Tool,
        mut not_tried: Vec<String>,
    ) -> Self {
        let mut servers = BTreeMap::new();
        snapshot
            .nodes
            .iter()
            .filter(|n| !n.is_down)
            .for_each(|n| *servers.entry(n.server.name.clone()).or_default() += 1);
        let followed: BTreeSet<_> =
            snapshot.nodes.iter().filter(|n| !n.is_down).filter_map(|n| n.master).collect();
        let lonely = snapshot.voters().filter(|n| !followed.contains(&n.id)).count();
        if lonely > 0 && limits.faults.crashes > 0 {
            let all = snapshot.voters().count();
            not_tried.retain(|it| it != harmful::LONE_MASTER);
            not_tried.push(format!("{} ({lonely} of {all} masters)", harmful::LONE_MASTER));
        }
        let restarts = limits.faults.crashes > 0 || limits.faults.power_failures > 0;
        let volatile =
            snapshot.nodes.iter().filter(|n| restarts && n.is_master() && n.is_volatile && !n.is_down);
        Self {
            without_append_only_file: volatile.map(|n| n.address.clone()).collect(),
            entry: entry.into(),
            nodes: snapshot.nodes.len(),
            masters: snapshot.voters().count(),
            servers,
            change: Vec::new(),
            by: tool.command(),
            faults: limits.faults,
            safe: true,
            complete: true,
            without_faults: Harm::None,
            with_faults: Harm::None,
            trials: Vec::new(),
            alike: 0,
            decided: 0,
            remedies: Vec::new(),
            not_tried,
        }
    }

    /// Adds events that were not explored.
    pub(super) fn add_not_tried(&mut self, events: Vec<&str>) {
        add_new(&mut self.not_tried, &events);
    }

    /// Adds a way to avoid a loss, and returns its position.
    pub(super) fn avoid(&mut self, found: Remedy) -> usize {
        let Some(position) = self.remedies.iter().position(|known| known.text == found.text) else {
            self.remedies.push(found);
            return self.remedies.len() - 1;
        };
        self.remedies[position].against.extend(found.against);
        self.remedies[position].states += found.states;
        position
    }

    /// Returns what the searches of the remedy at this position show.
    pub(super) fn evidence_of_remedy(&self, position: usize) -> String {
        let avoided = self.trials.iter().filter(|tried| tried.remedy == Some(position));
        in_words(&Vec::from_iter(avoided.filter_map(|tried| tried.remedy_evidence)))
    }

    /// Returns the evidence of each world.
    pub(super) fn searches(&self) -> Vec<Evidence> {
        self.trials.iter().filter_map(|tried| tried.evidence).collect()
    }

    /// Counts the samples whose crashes were not explored to the end in all orders too.
    pub(super) fn only_sampled(&self) -> usize {
        let is_repeated = |sample: &Tried| {
            let Round::Orderly(count) = sample.round else { return false };
            let is_twin = |it: &&Tried| it.round == Round::Racing(count) && it.kinds == sample.kinds;
            let mut twins = self.trials.iter().filter(is_twin).peekable();
            twins.peek().is_some() && twins.all(|it| it.evidence == Some(Evidence::Explored))
        };
        self.trials.iter().filter(|it| it.evidence == Some(Evidence::Sampled) && !is_repeated(it)).count()
    }

    /// Returns the conditions of all worlds together.
    pub(super) fn conditions(&self) -> Conditions {
        let mut all = Conditions::default();
        self.trials.iter().for_each(|tried| all.add(&tried.conditions));
        all
    }

    /// Returns the line that counts the worlds by their evidence, if there are any.
    pub(super) fn totals(&self) -> Option<String> {
        self.has_worlds().then(|| format!("Worlds: {}.", Evidence::totals(&self.searches())))
    }

    /// Returns the lines that say what the worlds rest on.
    pub(super) fn basis(&self) -> Vec<String> {
        let stored = self.trials.iter().filter(|it| it.is_stored).map(|it| {
            format!("    {}: {} ({} states).", if_fault(&it.fault), it.harm().sentence(), it.states)
        });
        let mut stored = Vec::from_iter(stored);
        if !stored.is_empty() {
            stored.insert(0, "These verdicts are stored, and slotproof plan shows their conditions:".into());
        }
        self.totals().into_iter().chain(stored).chain(self.conditions().lines()).collect()
    }

    /// Returns the worlds whose harm is due to the change, and is not known from a simpler world.
    pub(super) fn of_change(&self) -> impl Iterator<Item = &Tried> {
        self.trials.iter().filter(|tried| tried.cause == Cause::Change)
    }

    /// Returns the crashes that clients suffer from with or without the change, each with its harm.
    /// Those are left out that only add a further crash to others.
    pub(super) fn harmful_in_any_case(&self) -> Vec<&Tried> {
        let mut all: Vec<&Tried> = Vec::new();
        for tried in self.trials.iter().filter(|t| t.cause == Cause::Cluster && t.harm() >= Harm::Unreachable)
        {
            let covers =
                |known: &&Tried| known.harm() >= tried.harm() && includes(&tried.kinds, &known.kinds);
            if !tried.has_world() || !all.iter().any(covers) {
                all.push(tried);
            }
        }
        all
    }

    /// Whether a world was explored. A plan that has only hand-overs has none.
    pub(super) fn has_worlds(&self) -> bool {
        self.trials.iter().any(Tried::has_world)
    }

    /// Computes the verdict from the explored worlds.
    pub(super) fn judge(&mut self) {
        let worst = |faults: bool| {
            let some = self.of_change().filter(|t| t.is_without_fault() != faults);
            some.map(Tried::harm).max().unwrap_or_default()
        };
        (self.without_faults, self.with_faults) = (worst(false), worst(true).max(worst(false)));
        self.safe = self.with_faults < Harm::Unreachable;
        self.complete = self.trials.iter().all(|t| t.complete);
    }

    /// Returns each harm that the change can do, the worst first.
    pub(super) fn harms(&self) -> Vec<Harm> {
        let mut all = BTreeSet::new();
        for tried in self.trials.iter().filter(|tried| tried.cause != Cause::Cluster) {
            // Clients do not find a lost key either, which is no second harm.
            let is_the_loss = |it: &&Violation| {
                tried.harm() == Harm::KeyLost && it.harm == Harm::Unreachable && it.property.starts_with("S6")
            };
            all.extend(tried.findings.iter().filter(|it| !is_the_loss(it)).map(|it| it.harm));
        }
        all.into_iter().rev().collect()
    }

    /// Returns the list of what was not explored.
    pub(super) fn left_out(&self) -> String {
        format!("Not tried:\n    - {}", self.not_tried.join("\n    - "))
    }

    /// Returns the faults that do harm, the ways to avoid it, and the faults whose worlds are not
    /// complete. Each begins a new line.
    pub(super) fn causes(&self) -> String {
        let mut text = String::new();
        let mut told: Vec<&str> = Vec::new();
        for tried in self.of_change().filter(|t| t.harm() >= Harm::Unreachable) {
            if !told.contains(&tried.fault.as_str()) {
                told.push(&tried.fault);
                text += &format!("\n    {}: {}.", if_fault(&tried.fault), tried.harm().sentence());
            }
        }
        text.extend(self.advice().map(|line| format!("\n    {line}")));
        for fault in self.faults_without_remedy() {
            text += &format!("\n    {}, no remedy was found.", if_fault(fault));
        }
        let is_safe = self.worst_of_search() < Harm::Unreachable;
        let open = || self.trials.iter().filter(|t| is_safe && !t.complete && t.has_world());
        for fault in BTreeSet::from_iter(open().map(|t| &t.fault)) {
            let worlds = Vec::from_iter(open().filter(|t| t.fault == *fault));
            text += &format!("\n    {}: {}.", if_fault(fault), how_far(&worlds));
        }
        text
    }

    /// Returns a line for each way to avoid a harm that does not remove its risk.
    pub(super) fn advice(&self) -> impl Iterator<Item = String> {
        let part = if self.one_way_avoids_all() { "it" } else { "a part of it" };
        let is_cure = |n: usize| self.trials.iter().any(|it| it.remedy == Some(n) && it.cure.is_some());
        let all = self.remedies.iter().enumerate().filter(move |(n, _)| !is_cure(*n));
        all.map(move |(n, remedy)| {
            format!("This avoids {part}: {} ({}).", remedy.text, self.evidence_of_remedy(n))
        })
    }

    fn one_way_avoids_all(&self) -> bool {
        self.remedies.len() == 1 && self.faults_without_remedy().is_empty()
    }

    /// Returns the harmful faults against which no way helps, if there are ways against others.
    fn faults_without_remedy(&self) -> BTreeSet<&str> {
        let searched = self.of_change().filter(|t| !t.is_of_setup && !self.remedies.is_empty());
        let harmful = searched.filter(|t| t.harm() >= Harm::Unreachable);
        let is_left = |t: &&Tried| self.remedies.iter().all(|remedy| !remedy.against.contains(&t.fault));
        harmful.filter(is_left).map(|t| t.fault.as_str()).collect()
    }

    /// Warns of masters that lose keys if they start again. A report has this among its risks.
    fn restart_warning(&self) -> Option<String> {
        let (first, others) = self.without_append_only_file.split_first()?;
        let others = match others.len() {
            0 => String::new(),
            others => format!(" and {}", counted(others, "other master")),
        };
        Some(format!(
            "[WARNING] A restart does not keep the data of {first}{others}: `appendonly` is off. It loses the writes since the last snapshot."
        ))
    }

    /// Returns the worst harm of the change, apart from what the files and the replicas of the cluster cause.
    pub(super) fn worst_of_search(&self) -> Harm {
        self.of_change().filter(|it| !it.is_of_setup).map(Tried::harm).max().unwrap_or_default()
    }

    pub(super) fn why_unknown(&self) -> String {
        let first = |is_it: fn(&Tried) -> bool| {
            self.trials.iter().filter(|it| is_it(it)).find_map(|it| it.bounds.first())
        };
        match (first(|it| !it.has_world()), first(Tried::shows_nothing)) {
            (Some(why), _) if why == NOT_BUILT => why.clone(),
            (Some(why), _) => format!("the theorem of the hand-over does not apply, because {why}"),
            (_, Some(why)) => format!("a world shows nothing about the change, because {why}"),
            _ if self.trials.iter().all(|it| it.complete) => {
                "no loss was found, but saved views cannot show that a change is safe".into()
            }
            _ => format!(
                "no loss was found as far as it was explored, but the search was {} in {} of {}",
                Evidence::CutOff,
                Totals::of(&self.searches()).cut_off,
                counted(self.searches().len(), "world")
            ),
        }
    }

    /// Returns the verdict, which names each harm.
    pub(super) fn headline(&self, notes: &Notes) -> String {
        let against = self.faults.against();
        let far = if notes.unchecked.is_empty() { "" } else { ", as far as it could be checked" };
        // A condition that is known to be false would make the verdict empty.
        let loses_writes = notes.exposure.loses_writes(self.faults)
            || !self.without_append_only_file.is_empty() && !notes.exposure.is_in_doubt(self.faults);
        let restart =
            (!loses_writes && notes.exposure.is_in_doubt(self.faults)).then_some("a restart keeps the data");
        let conditions = restart.into_iter().chain(notes.conditions.iter().map(String::as_str));
        let condition: String = conditions.map(|text| format!(", if {text}")).collect();
        let except =
            match notes.may_fail_over || self.trials.iter().any(|tried| tried.unreplicated_writes_lost) {
                true if !notes.has_guarantee() => {
                    ", except what a master had not sent to its replica when it crashed"
                }
                _ => "",
            };
        let evicted = if notes.evicts { ", except those that a full node evicts" } else { "" };
        let unless = match self.harmful_in_any_case().is_empty() && !loses_writes {
            true => "",
            false => ", unless the crashes would harm these keys without this change too",
        };
        let (first, named) = match (self.safe, self.without_faults >= Harm::Unreachable) {
            (true, _) if !self.complete => {
                (format!("UNKNOWN {against}: {}.", self.why_unknown()), Harm::None)
            }
            (true, _) => {
                let finds = "clients find every key that they have written";
                let sampled = match self.only_sampled() {
                    0 => String::new(),
                    n => format!(" Only sampled, without races: {n} of {} worlds.", self.searches().len()),
                };
                (
                    format!("SAFE {against}{far}{condition}: {finds}{evicted}{except}{unless}.{sampled}"),
                    Harm::None,
                )
            }
            (false, true) => (
                format!("NOT SAFE, even without a fault: {}.", self.without_faults.sentence()),
                self.without_faults,
            ),
            (false, false) => {
                (format!("NOT SAFE {against}: {}.", self.with_faults.sentence()), self.with_faults)
            }
        };
        let others: Vec<&str> =
            self.harms().into_iter().filter(|harm| *harm != named).map(Harm::noun).collect();
        if others.is_empty() { first } else { format!("{first} Also found: {}.", others.join("; ")) }
    }
}

/// Returns the evidence of some worlds, and what the least complete one lacks.
fn how_far(worlds: &[&Tried]) -> String {
    let word = in_words(&Vec::from_iter(worlds.iter().filter_map(|tried| tried.evidence)));
    match worlds
        .iter()
        .filter(|tried| !tried.complete)
        .min_by_key(|tried| (tried.shows_nothing(), tried.depth))
    {
        None => word,
        Some(least) if least.shows_nothing() => format!("{word}, but {}", least.bounds.join(", ")),
        Some(least) => format!("{word} after {} steps ({})", least.depth, least.bounds.join(", ")),
    }
}

/// Returns a fault as the beginning of a sentence.
pub(super) fn if_fault(fault: &str) -> String {
    if fault.is_empty() { "Without any fault".into() } else { format!("If {fault}") }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, step) in self.steps.iter().enumerate() {
            writeln!(f, "    {:>3}  {step}", n + 1)?;
        }
        Ok(())
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let remarks = Vec::from_iter(self.restart_warning().into_iter().chain(self.basis()));
        self.write(f, &self.headline(&Notes::default()), &remarks)
    }
}

impl Answer {
    /// Describes the cluster in one line.
    fn cluster(&self) -> String {
        let servers: Vec<String> = self.servers.iter().map(|(name, n)| format!("{n} run {name}")).collect();
        let (nodes, masters) = (counted(self.nodes, "node"), counted(self.masters, "master"));
        format!("The cluster of {}: {nodes}, {masters} with slots; {}.", self.entry, servers.join(", "))
    }

    /// Writes the whole answer, with this verdict and these lines after it.
    pub(super) fn write(&self, f: &mut fmt::Formatter<'_>, verdict: &str, remarks: &[String]) -> fmt::Result {
        writeln!(f, "{}", self.cluster())?;
        writeln!(f, "The change, as {} makes it:", self.by)?;
        self.change.iter().try_for_each(|part| writeln!(f, "    {part}"))?;
        writeln!(f, "\n{verdict}")?;
        remarks.iter().try_for_each(|remark| writeln!(f, "{remark}"))?;
        let problem = |tried: &Tried| {
            tried.findings.first().map(|worst| (tried.fault.clone(), worst.harm, worst.property.clone()))
        };
        let mut shown: Vec<&Tried> =
            self.of_change().filter(|t| t.crashes < 2 || t.harm() > Harm::Untidy).collect();
        shown.sort_by_key(|t| (t.crashes > 1).then(|| std::cmp::Reverse(t.harm())));
        for (n, tried) in shown.iter().enumerate() {
            let Some(worst) = tried.findings.first() else { continue };
            let is_same = |other: &&&Tried| problem(other) == problem(tried);
            if shown[..n].iter().any(|other| is_same(&other)) {
                continue;
            }
            writeln!(f, "\n{}: {}.", if_fault(&tried.fault), worst.harm.sentence())?;
            if shown[..n].iter().filter(|earlier| earlier.crashes > 1).count() >= MOST_STORIES
                && tried.crashes > 1
            {
                continue;
            }
            let same = || shown[n..].iter().filter(is_same);
            if same().count() > 1 {
                writeln!(f, "    This applies to several parts of the change. The first one is shown.")?;
            }
            if same().any(|tried| tried.unreplicated_writes_lost) {
                writeln!(
                    f,
                    "    A key that the replica does not have yet is lost with its master, also one that has just moved."
                )?;
            }
            // Whatever interrupts a MIGRATE, a deleted key comes back in the same way.
            let is_new = shown[..n].iter().all(|earlier| earlier.harm() != Harm::KeyReturns);
            if worst.harm > Harm::KeyReturns || worst.harm == Harm::KeyReturns && is_new {
                writeln!(
                    f,
                    "    {} ({}). The shortest run that leads to this:",
                    worst.complaint, worst.property
                )?;
                write!(f, "{worst}")?;
            }
            if worst.harm == Harm::Unreachable && tried.has_world() {
                writeln!(f, "    No key is lost: slotproof plan {} fix says how to repair it.", self.entry)?;
            }
            if let Some(hazard) = tried.hazard {
                writeln!(f, "    Read: slotproof explain {} {hazard}", worst.property)?;
            }
        }
        match self.remedies.len() {
            0 => {}
            1 if self.one_way_avoids_all() => writeln!(f, "\nThis avoids it, and was searched too:")?,
            1 => writeln!(f, "\nThis avoids a part of it, and was searched against that part:")?,
            _ => writeln!(
                f,
                "\nEach of these remedies avoids a part of it, and was searched against that part:"
            )?,
        }
        for (n, remedy) in self.remedies.iter().enumerate() {
            writeln!(f, "    - {} ({} states, {}).", remedy.text, remedy.states, self.evidence_of_remedy(n))?;
        }
        for fault in self.faults_without_remedy() {
            writeln!(f, "    {}, no remedy was found.", if_fault(fault))?;
        }
        let in_any_case = self.harmful_in_any_case();
        if !in_any_case.is_empty() {
            writeln!(
                f,
                "\nThese crashes do as much harm without the change, so the verdict leaves them out:"
            )?;
        }
        for tried in in_any_case {
            writeln!(f, "    {}: {}.", if_fault(&tried.fault), tried.harm().sentence())?;
        }
        if self.has_worlds() { self.write_explored(f) } else { writeln!(f) }?;
        f.write_str(&self.left_out())
    }

    /// Lists the faults, each with the size of its worlds. All worlds with several crashes share one line
    /// for those that are complete, and one for the others.
    fn write_explored(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines: Vec<(String, Vec<&Tried>)> = Vec::new();
        for tried in self.trials.iter().filter(|tried| tried.has_world()) {
            let name = match tried.crashes {
                0 | 1 if tried.fault.is_empty() => "no fault".into(),
                0 | 1 => tried.fault.clone(),
                crashes => {
                    let how =
                        if tried.one_at_a_time { "while no message is under way" } else { "at any moment" };
                    format!("{crashes} crashes {how}{}", if tried.complete { "" } else { ", larger worlds" })
                }
            };
            match lines.iter_mut().find(|(known, _)| *known == name) {
                Some((_, all)) => all.push(tried),
                None => lines.push((name, vec![tried])),
            }
        }
        writeln!(f, "\nExplored:")?;
        for (name, all) in lines {
            let states: usize = all.iter().map(|t| t.states).sum();
            let seconds: f64 = all.iter().map(|t| t.seconds).sum();
            let worlds = if all.len() > 1 { format!(" in {} worlds", all.len()) } else { String::new() };
            writeln!(f, "    {name}: {states} states{worlds}, {}, {seconds:.1} s", how_far(&all))?;
            let untried = BTreeSet::from_iter(all.iter().flat_map(|tried| &tried.untried));
            untried
                .iter()
                .take(MOST_UNTRIED)
                .try_for_each(|text| writeln!(f, "        not tried: {text}"))?;
            if untried.len() > MOST_UNTRIED {
                writeln!(f, "        and {} more", untried.len() - MOST_UNTRIED)?;
            }
        }
        if self.alike > 0 {
            writeln!(f, "    {} more worlds are like these", self.alike)?;
        }
        if self.decided > 0 {
            writeln!(
                f,
                "    {} more worlds were not needed: the change is already unsafe with only some of their \
                 faults",
                self.decided
            )?;
        }
        Ok(())
    }
}
