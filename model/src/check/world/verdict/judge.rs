//! Gives the named properties and the questions to the explorer.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::data::of_data;
use super::effects::S16;
use super::refinement::S20;
use crate::check::environment::methods::*;
use crate::check::explore::Property;
use crate::check::properties::{self as named, Cluster, Copy, KeyView, NodeStep, NodeView, Violation, sides};
use crate::check::questions::Asks;
use crate::check::scenario::{ProcessCommand, ScriptStep, basic_properties, is_basic_property};
use crate::check::world::events::jobs::JobStep;
use crate::check::world::events::links::{is_reply, source, target};
use crate::check::world::events::replication::FeedStep;
use crate::check::world::events::streams::DataStep;
use crate::check::world::shell::{In, OF_ELECTIONS, Outcome, S5_APPLIES, S10_APPLIES, Taken, WRONG};
use crate::check::world::state::{Actor, FULL_DISK, Label, Life, Rest, WorldState};
use crate::check::world::store::contents::Facts;
use crate::check::world::store::messages::What;
use crate::check::world::{Move, Step, World};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

/// A property over a whole cluster.
type OfCluster = fn(&Cluster<'_>) -> Violation;

/// What a complaint about L4 ends with if only the world forbids the next election.
const OUT_OF_ELECTIONS: &str = " (this world allows no further election: `more_elections` is spent)";

/// Properties that are judged in every state in which the world can come to rest.
const AT_REST: [(&str, OfCluster); 18] = [
    ("S1", named::s1_epoch_owner_unique),
    ("S6", named::s6_acked_key_reachable),
    ("S6m", named::s6_acked_key_reachable),
    ("S7", named::s7_key_on_one_side),
    ("S8", named::s8_no_resurrection),
    ("S11", named::s11_role_sanity),
    ("S12", named::s12_shard_one_primary),
    ("L1", named::l1_slot_owned),
    ("L2", named::l2_views_converge),
    ("L3", named::l3_epochs_distinct),
    ("L4", named::l4_failover_completes),
    ("L5", named::l5_migration_clears),
    ("L6", named::l6_fail_clears),
    ("L7", named::l7_forgotten_stays_out),
    ("L9", sides::l9_minority_stops),
    ("L10", sides::l10_failure_detected),
    ("L11", sides::l11_majority_serves),
    ("L12", sides::l12_roles_converge),
];

/// Properties that are judged in every state.
const ALWAYS: [(&str, OfCluster); 2] =
    [(FOREIGN, named::s13_no_foreign_merge), ("S14", named::s14_multi_key_atomic)];

/// Properties that need records or reports which other worlds do not keep.
const ONLY_IF_LISTED: [&str; 6] = ["S2", "S3", "S5", "S6m", "S18", "S19"];

/// The only property that is about several clusters. Each other property is about one.
const FOREIGN: &str = "S13";

/// Judges a property in each cluster by itself, or in all clusters together if it is about several.
fn of_each(all: &Cluster<'_>, name: &str, property: OfCluster) -> Violation {
    let names: BTreeSet<&str> = all.nodes.iter().map(|n| n.cluster).collect();
    if names.len() < 2 || name == FOREIGN {
        return property(all);
    }
    names.into_iter().find_map(|name| property(&all.only(name)))
}

/// Judges any nodes by the property of states with this name, exactly as the worlds are judged.
pub fn judge_nodes(all: &Cluster<'_>, name: &str) -> Violation {
    let (name, property) = AT_REST.iter().chain(&ALWAYS).find(|(n, _)| *n == name)?;
    of_each(all, name, *property)
}

impl World {
    /// Returns the properties and the questions of the scenario, in the form that the explorer
    /// takes. S16 is among them even if the scenario does not name it, and so is S20 in a world with jobs.
    pub fn all_properties(&self) -> Vec<Property<Self>> {
        let named = self.scenario.expect.keys().filter_map(|name| self.property(name));
        let named = named.chain([Self::effects_match_state()]).chain(self.refines_specification());
        let named = named.chain(self.own_properties());
        named.chain((0..self.questions.len()).map(|n| self.property_of_question(n))).collect()
    }

    /// Returns the properties that the scenario does not name, and that need no further state. They do
    /// not change a verdict. If a search has them too, a [comparison](crate::check::compare) sees harm
    /// that the world does not ask about. Those at rest come once more, for the runs in which no
    /// replica lacks an election.
    pub fn unlisted_properties(&self) -> Vec<Property<Self>> {
        let plain = self.unlisted_names().filter_map(|name| Some(self.property(name)?.harmless(true)));
        let at_rest = self.unlisted_names().filter(|name| Self::is_asked_at_rest(name));
        plain.chain(at_rest.filter_map(|name| self.property_with_elections_left(name))).collect()
    }

    pub(super) fn unlisted_names(&self) -> impl Iterator<Item = &'static str> {
        let is_listed = |name: &str| self.scenario.expect.contains_key(name);
        let is_left_out = move |name: &str| {
            is_listed(name) || ONLY_IF_LISTED.contains(&name) || name == "S6" && is_listed("S6m")
        };
        basic_properties().filter(move |it| {
            !is_left_out(it) && self.scenario.can_be_judged(it, true).is_ok() && self.property(it).is_some()
        })
    }

    /// Turns a question into a property, which holds if no state meets the condition.
    fn property_of_question(&self, number: usize) -> Property<Self> {
        let question = &self.questions[number];
        let is_other = move |w: &Self, s: &WorldState| !w.is_so(s, &w.questions[number].state);
        let property = match question.at_rest {
            true => Property::eventually_always(&question.name, is_other),
            false => Property::always(&question.name, is_other),
        };
        property.harmless(question.asks == Asks::Reach && question.expected != Some(false))
    }

    fn property(&self, name: &str) -> Option<Property<Self>> {
        if let Some((name, property)) = AT_REST.iter().copied().find(|(n, _)| *n == name) {
            return Some(Property::eventually_always(name, move |w: &Self, s: &WorldState| {
                w.judge(s, name, property).is_none()
            }));
        }
        if let Some((name, property)) = ALWAYS.into_iter().find(|(n, _)| *n == name) {
            return Some(Property::always(name, move |w: &Self, s: &WorldState| {
                w.judge(s, name, property).is_none()
            }));
        }
        if let Some((name, is_at_rest, property)) = of_data(name) {
            let holds = move |w: &Self, s: &WorldState| property(w, s).is_none();
            return Some(if is_at_rest {
                Property::eventually_always(name, holds)
            } else {
                Property::always(name, holds)
            });
        }
        if let Some((name, bit)) = WRONG.into_iter().chain(OF_ELECTIONS).find(|(n, _)| *n == name) {
            // The property was judged when the node's step was computed.
            let judged = Property::each_step(name, move |_: &Self, _, step: &Step, _| step.wrong & bit == 0);
            return Some(judged.judges(bit));
        }
        match name {
            "S5" => Some(
                Property::each_step("S5", |w: &Self, from, step: &Step, to| {
                    step.wrong & S5_APPLIES == 0 || w.holds_s5(from, step, to)
                })
                .judges(S5_APPLIES),
            ),
            "S10" => Some(
                Property::each_step("S10", |w: &Self, from, step: &Step, to| {
                    step.wrong & S10_APPLIES == 0 || w.s10(from, step, to).is_none()
                })
                .judges(S10_APPLIES),
            ),
            _ => Self::promise(name).or_else(|| self.property_of_reads(name)),
        }
    }

    /// Returns whether a property is judged only where the cluster can come to rest.
    pub fn is_asked_at_rest(name: &str) -> bool {
        AT_REST.iter().any(|(n, _)| *n == name) || of_data(name).is_some_and(|(_, is_at_rest, _)| is_at_rest)
    }

    /// Says what is wrong with a state by a property of states.
    pub fn complaint(&self, name: &str, s: &WorldState) -> Violation {
        if name == S16 {
            return self.effects_differ(s);
        }
        if self.is_of_reads(name) {
            return self.complaint_about_reads(name, s);
        }
        if let Some((.., property)) = of_data(name) {
            return property(self, s);
        }
        // A question or a property of another crate may have the code of a promise that the world does not name.
        if !is_basic_property(name) && !self.scenario.expect.contains_key(name) {
            return self.own_complaint(name, s);
        }
        let Some((name, property)) = AT_REST.iter().chain(&ALWAYS).find(|(n, _)| *n == name) else {
            return self.broken_in_state(name, s);
        };
        self.judge(s, name, *property)
    }

    /// Returns whether a state violates a property that is judged at rest, for the moment or for good.
    pub(crate) fn violates(&self, s: &Rest, name: &str) -> bool {
        if let Some((_, is_at_rest, property)) = of_data(name) {
            return is_at_rest && property(self, s).is_some();
        }
        let property = AT_REST.iter().find(|(n, _)| *n == name);
        property.is_some_and(|(name, property)| self.judge(s, name, *property).is_some())
    }

    /// Judges a state by a property.
    fn judge(&self, s: &Rest, name: &str, property: OfCluster) -> Violation {
        let found = self.with_cluster(s, |all| {
            if name != "L1" || s.nodes.iter().all(|cell| cell.life != Life::Stopped) {
                return self.of_sides(s, all, name, property);
            }
            // A script that hangs before its START must not be excused by its own STOP.
            let mut all = all.clone();
            for node in (0..self.shape.nodes).filter(|&node| self.awaits_start(s, node)) {
                let id = all.nodes[node].state.me();
                all.dead.retain(|dead| *dead != id);
            }
            self.of_sides(s, &all, name, property)
        });
        let found =
            found.or_else(|| (self.shape.jobs && name == "L5").then(|| self.left_by_jobs(s)).flatten());
        found.map(|text| if name == "L4" && self.lacks_election(s) { text + OUT_OF_ELECTIONS } else { text })
    }

    /// Judges a property at rest on the side of a partition that has the majority, or else on each side.
    /// The properties of [`sides`] always judge each side.
    fn of_sides(&self, s: &Rest, all: &Cluster<'_>, name: &str, property: OfCluster) -> Violation {
        if s.partitions == 0 || !Self::is_asked_at_rest(name) {
            return of_each(all, name, property);
        }
        let sides = self.sides(s, all);
        match sides.iter().find(|side| side.has_majority() && !sides::CODES.contains(&name)) {
            Some(side) => of_each(side, name, property),
            None => sides.iter().find_map(|side| of_each(side, name, property)),
        }
    }

    /// Returns the cluster as each side of a permanent partition has it: the other nodes have failed.
    fn sides<'a>(&self, s: &Rest, all: &Cluster<'a>) -> Vec<Cluster<'a>> {
        let nodes = 0..self.shape.nodes;
        let firsts = nodes.clone().filter(|&node| (0..node).all(|other| self.stays_split(s, node, other)));
        let side_of = |first: usize| {
            let mut side = all.clone();
            for node in nodes.clone().filter(|&node| self.stays_split(s, first, node)) {
                side.nodes[node].live = false;
                side.dead.push(all.nodes[node].state.me());
            }
            side
        };
        firsts.map(side_of).collect()
    }

    fn awaits_start(&self, s: &Rest, node: usize) -> bool {
        let mut lines = self.scripts.iter().flat_map(|it| it.lines.iter().flatten());
        s.nodes[node].life == Life::Stopped
            && lines.any(|it| {
                it.process_command().is_some_and(|(at, it)| at == node && it.is(ProcessCommand::Start))
            })
    }

    /// Says what is wrong with a step by a property of steps.
    pub fn step_complaint(&self, name: &str, from: &WorldState, step: &Step, to: &WorldState) -> Violation {
        let complaint = match name {
            "S2" if step.wrong & OF_ELECTIONS[0].1 != 0 => self
                .acted(from, to, step.what)
                .map(|a| format!("{} votes twice in one epoch", self.name_at(a.actor.at))),
            "S3" if step.wrong & OF_ELECTIONS[1].1 != 0 => self.acted(from, to, step.what).map(|a| {
                let backers = to.ballots[a.actor.at].backers;
                let names: Vec<&str> = (0..self.shape.nodes)
                    .filter(|n| backers >> n & 1 == 1)
                    .map(|n| self.name_at(n))
                    .collect();
                let by = if names.is_empty() { "no node".to_owned() } else { names.join(" and ") };
                format!(
                    "{} wins the election of epoch {} with the votes of {by}",
                    self.name_at(a.actor.at),
                    to.ballots[a.actor.at].won
                )
            }),
            "S4" => self.each_node(from, step, to, named::s4_epoch_monotone),
            "S5" => self.s5(from, step, to),
            "S9" => self.each_node(from, step, to, named::s9_no_stale_owner_serve),
            "S10" => self.s10(from, step, to),
            "S15" => self.each_node(from, step, to, named::s15_promise_kept),
            S20 if self.expected_refinement().is_some() => self.unrefined(from, step, to),
            _ => self
                .broken_in_step(name, from, step, to)
                .or_else(|| self.own_step_complaint(name, from, step, to)),
        };
        complaint.map(|text| self.in_scenario_names(text))
    }

    /// Replaces the protocol names of the nodes in a text by their names in the scenario.
    pub(super) fn in_scenario_names(&self, text: String) -> String {
        let nodes = self.scenario.nodes.iter().enumerate();
        nodes.fold(text, |text, (i, spec)| text.replace(crate::check::world::node_id(i).as_str(), &spec.name))
    }

    /// Passes a state to `f` as a cluster.
    pub(crate) fn with_cluster<T>(&self, s: &Rest, f: impl FnOnce(&Cluster<'_>) -> T) -> T {
        let facts: Vec<&Facts> = self.cells(s).map(|c| self.contents.facts(c)).collect();
        let nodes: Vec<NodeView<'_>> = facts
            .iter()
            .enumerate()
            .map(|(i, facts)| NodeView {
                name: &self.scenario.nodes[i].name,
                cluster: &self.scenario.nodes[i].cluster,
                shard: self.scenario.shard_of(i),
                state: &facts.state,
                routes: &facts.routes,
                live: s.nodes[i].life == Life::Up,
            })
            .collect();
        let keys = self.scenario.keys.iter().enumerate().map(|(k, spec)| KeyView {
            name: spec.name.clone(),
            slot: Slot::new(spec.slot),
            written: s.keys[k].written,
            copies: s.keys[k].memory[..self.shape.nodes].iter().map(|l| copy(*l)).collect(),
        });
        let dead = (0..self.shape.nodes).filter(|&i| s.nodes[i].life.stays_down());
        let dead = dead.map(|i| facts[i].state.me()).collect();
        let forgotten = self.forgotten.clone();
        f(&Cluster { nodes, keys: keys.collect(), dead, forgotten })
    }

    fn cells<'a>(&'a self, s: &'a Rest) -> impl Iterator<Item = u32> + 'a {
        s.nodes[..self.shape.nodes].iter().map(|c| c.state)
    }

    /// Judges all steps of nodes that this step of the world contains.
    fn each_node(
        &self,
        from: &WorldState,
        step: &Step,
        to: &WorldState,
        judge: impl Fn(&NodeStep<'_>) -> Violation,
    ) -> Violation {
        let all = self.acted_in(from, to, step.what);
        all.into_iter().find_map(|acted| judge(&self.node_step(acted.actor.at, &self.retake(acted))))
    }

    /// Passes the step of the node that acts to `f`, if a node handles an input.
    pub(crate) fn with_node_step<T>(
        &self,
        from: &WorldState,
        step: &Step,
        to: &WorldState,
        f: impl FnOnce(Option<NodeStep<'_>>) -> T,
    ) -> T {
        f(self.acted(from, to, step.what).map(|acted| {
            let number = self.contents.step_number(acted.actor, acted.input);
            self.node_step(acted.actor.at, self.own.taken.answer(number, |_| self.retake(acted)))
        }))
    }

    /// Returns the steps of nodes that a step of the world contains. The first is the one of
    /// [`Self::acted`]. The others are those of nodes that handled an UPDATE in the same step. No
    /// other node changes.
    pub(crate) fn acted_in(&self, from: &WorldState, to: &WorldState, what: Move) -> Vec<Acted> {
        let Some(first) = self.acted(from, to, what) else { return Vec::new() };
        let mut all = vec![first];
        let updates = self.updates(&self.outcome(first).sent);
        for (there, id) in updates.filter(|(there, _)| *there != first.actor.at) {
            let acted = Acted { actor: from.actor(there), input: In::Message(id) };
            let after = to.nodes[there].state;
            if acted.actor.state != after && self.outcome(acted).to == after {
                all.push(acted);
            }
        }
        all
    }

    /// Returns the nodes that properties of steps judge in a step of the world. Each stands with
    /// its state after the step, and with the properties that it may violate, as in
    /// [`Step::wrong`].
    pub fn judged_nodes(
        &self,
        from: &WorldState,
        step: &Step,
        to: &WorldState,
    ) -> Vec<(usize, Arc<NodeState>, u8)> {
        let judged = self.acted_in(from, to, step.what).into_iter().map(|acted| {
            let outcome = self.outcome(acted);
            (acted.actor.at, Arc::clone(&self.contents.facts(outcome.to).state), outcome.wrong)
        });
        judged.collect()
    }

    /// Returns the outcome of a node's step.
    pub(crate) fn outcome(&self, acted: Acted) -> &Outcome {
        self.contents.step(acted.actor, acted.input)
    }

    pub(super) fn retake(&self, acted: Acted) -> Taken {
        self.contents.take(acted.actor, acted.input)
    }

    fn node_step<'a>(&'a self, at: usize, taken: &'a Taken) -> NodeStep<'a> {
        taken.as_step(&self.scenario.nodes[at].name, &self.contents.configs[at])
    }

    fn s5(&self, from: &WorldState, step: &Step, to: &WorldState) -> Violation {
        let all = self.acted_in(from, to, step.what);
        all.into_iter().find_map(|acted| self.s5_of(acted, &self.voters(from, acted.actor.at)))
    }

    /// Returns whether S5 holds in a step. The answer depends only on the step of a node and on the
    /// masters that may vote, so it is remembered.
    fn holds_s5(&self, from: &WorldState, step: &Step, to: &WorldState) -> bool {
        self.acted_in(from, to, step.what).into_iter().all(|acted| {
            let voters = self.contents.voters.id(self.voters(from, acted.actor.at));
            let number = self.contents.step_number(acted.actor, acted.input);
            let holds = || self.s5_of(acted, self.contents.voters.get(voters)).is_none();
            *self.contents.s5_holds.answer((number, voters), |_| holds())
        })
    }

    fn s5_of(&self, acted: Acted, voters: &BTreeSet<NodeId>) -> Violation {
        named::s5_fail_quorum(&self.node_step(acted.actor.at, &self.retake(acted)), voters, |_, _| false)
    }

    /// Returns the masters that may vote in the cluster of a node.
    fn voters(&self, s: &Rest, node: usize) -> BTreeSet<NodeId> {
        let nodes = self.scenario.nodes.iter().zip(&s.nodes);
        let here = nodes.filter(|(spec, _)| spec.cluster == self.scenario.nodes[node].cluster);
        named::voters_among(here.map(|(_, cell)| &*self.contents.facts(cell.state).state))
    }

    fn s10(&self, from: &WorldState, step: &Step, to: &WorldState) -> Violation {
        if self.shape.jobs {
            let mut all = self.acted_in(from, to, step.what).into_iter();
            return all.find_map(|acted| self.deletes_needed_key(from, to, acted.actor.at));
        }
        // A node may delete keys that it has only just loaded.
        let loaded = match step.what {
            Move::Restart { node } => {
                Some(WorldState { rest: self.before_start(from, node.into()), ..from.clone() })
            }
            _ => None,
        };
        let before = loaded.as_ref().unwrap_or(from);
        if (0..self.shape.keys).all(|k| before.keys[k].memory == to.keys[k].memory) {
            return None;
        }
        let drops = |acted: &Acted| self.outcome(*acted).drops != 0;
        self.acted_in(from, to, step.what).into_iter().filter(drops).find_map(|acted| {
            let taken = self.retake(acted);
            let node = self.node_step(acted.actor.at, &taken);
            self.with_cluster(before, |a| {
                self.with_cluster(to, |b| named::s10_delete_only_if_handed_over(&node, a, b, acted.actor.at))
            })
        })
    }

    /// Returns the node that acts in a step, with its input.
    pub(crate) fn acted(&self, s: &WorldState, to: &WorldState, what: Move) -> Option<Acted> {
        let first = |l: u8| s.messages.first(l).map(|i| i.what);
        let (at, input) = match what {
            Move::Heartbeat { from, to, reply, pick, expired } => {
                let header = self.contents.header(s.nodes[usize::from(from)].state);
                (usize::from(to), In::Header { header, reply, pick, expired })
            }
            Move::Parked { link, pick, expired, .. } => {
                let Some(What::Parked(header) | What::Pong(header)) = first(link) else { return None };
                (target(link), In::Header { header, reply: is_reply(link), pick, expired })
            }
            Move::Message { link, .. } => match first(link)? {
                What::Message(id) => (target(link), In::Message(id)),
                What::HandshakeRequest(id, of) => (target(link), In::HandshakeRequest(id, of)),
                What::Answer(id, of) => (target(link), In::Answer(id, of)),
                What::Parked(_) | What::Pong(_) => return None,
            },
            Move::Fail { node, subject, .. } => (usize::from(node), In::Fail(subject)),
            Move::Timer { node, timer } => (usize::from(node), In::Timer(timer)),
            Move::Invite { node, peer } => (usize::from(node), In::Invite(peer)),
            Move::Pfail { node, peer } => (usize::from(node), In::Overdue(peer)),
            Move::WrongName { node, peer, there } => {
                let header = self.contents.header(s.nodes[usize::from(there)].state);
                (usize::from(node), In::WrongName(header, peer))
            }
            Move::LinkUp { node, placeholder } => (usize::from(node), In::LinkUp(placeholder)),
            Move::BeforeSleep { node } => (usize::from(node), In::BeforeSleep),
            Move::ReplicaJoins { master } => (usize::from(master), In::ReplicaJoined),
            Move::HasAllData { node } => (usize::from(node), In::HasAllData),
            Move::Resync { node } => {
                let master = self.contents.outline(s.nodes[usize::from(node)].state).replica_of?;
                (usize::from(node), self.full_sync(s, node.into()).or_else(|| self.told_of_slots(s, master))?)
            }
            Move::Repeats { node, operator } => (usize::from(node), self.repetition(s, operator.into())),
            Move::Command { operator } => {
                let who = usize::from(operator);
                let step = usize::from(s.operators[who].at);
                match self.scripts[who].lines.get(step)? {
                    Some(ScriptStep::Command { at, .. }) => {
                        (*at, In::Command(self.command_number(who, step)))
                    }
                    _ => return None,
                }
            }
            Move::Data { node, .. } => (usize::from(node), self.input_of_data_step(s, node.into(), what)?),
            Move::Job(step) => self.input_of_job_step(s, step)?,
            Move::Fault(incident) => self.input_of_fault(s, incident)?,
            Move::Restart { node } => (usize::from(node), In::Restart(s.nodes[usize::from(node)].saved)),
            _ => return None,
        };
        let mask = match what {
            // The node handles its input with the keys that it has just loaded.
            Move::Job(JobStep::Feed { step: FeedStep::Syncs(master), .. }) => s.key_mask(master.into()),
            Move::Data { step: DataStep::LoadsDump, .. } => to.key_mask(at),
            Move::Restart { .. } if self.shape.jobs && self.shape.streams => {
                let actor =
                    Actor { state: self.starting_content(s, at), ..self.before_start(s, at).actor(at) };
                return Some(Acted { actor, input });
            }
            Move::Restart { .. } if self.shape.jobs => s.mask_on_disk(at),
            Move::Restart { .. } => to.key_mask(at) | self.before_start(s, at).key_mask(at) & !FULL_DISK,
            _ => s.key_mask(at),
        };
        Some(Acted { actor: Actor { mask, ..s.actor(at) }, input })
    }

    fn name_at(&self, node: usize) -> &str {
        &self.scenario.nodes[node].name
    }

    /// Returns the names of a link's sender and receiver.
    pub(crate) fn ends(&self, link: u8) -> (&str, &str) {
        (&self.scenario.nodes[source(link)].name, &self.scenario.nodes[target(link)].name)
    }
}

/// A step of one node.
#[derive(Clone, Copy)]
pub(crate) struct Acted {
    pub(crate) actor: Actor,
    pub(crate) input: In,
}

pub(crate) fn copy(label: Label) -> Option<Copy> {
    match label {
        Label::None => None,
        Label::Latest => Some(Copy::Latest),
        Label::Old => Some(Copy::Old),
        Label::Foreign => Some(Copy::Foreign),
    }
}
