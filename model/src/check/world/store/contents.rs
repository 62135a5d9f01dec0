//! The states of nodes and their steps. Each different state of a node is stored once, and is
//! called a *content*. Each step of a content is computed once, by `shell.rs`.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use super::edit::Edit;
use super::messages::Item;
use super::nodes_conf::NodesConf;
use super::reads::{Outline, Reading, Watch};
use crate::check::explore::{Interner, Mix, Table};
use crate::check::properties::promises::{OF_STEPS, Promise};
use crate::check::scenario::Scenario;
use crate::check::world::shell::jobs::ForJobs;
use crate::check::world::shell::{
    HeaderContent, In, Outcome, Pick, Shell, by_ip, placeholder_number, position_of,
};
use crate::check::world::state::Actor;
use crate::check::world::store::traffic::Given;
use crate::check::world::tried::Answers;
use crate::config::Config;
use crate::input::{Input, Timer};
use crate::message::Message;
use crate::migration::{JobEffect, JobInput};
use crate::protocol::election::Validity;
use crate::protocol::manual_failover::ManualFailover;
use crate::route::RouteTable;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::Slot;
use crate::views::{self, Call, Duty, Mistake};
use crate::vocabulary::own_slots::OwnSlots;

/// What the steps of a world need to know of a content.
pub(crate) struct Facts {
    pub(crate) state: Arc<NodeState>,
    pub(crate) shell: Shell,
    outline: Outline,
    /// The header that a heartbeat of the node carries now.
    pub(crate) header: u32,
    /// Placeholders of nodes in handshake, each with the position that its address belongs to.
    pub(crate) handshakes: Vec<(u8, u8)>,
    /// The timers that effects have armed.
    pub(crate) timers: Vec<Timer>,
    /// Whether an effect has stopped all writes.
    pub(crate) writes_stopped: bool,
    /// Whether an effect of a job has paused all writes.
    pub(crate) writes_paused: bool,
    /// Peers that are PFAIL or FAIL.
    pub(crate) suspects: u8,
    /// Peers about which it has failure reports.
    pub(crate) reported: u8,
    /// Peers whose FAIL is not cleared at once when they are heard again: masters with slots.
    pub(crate) held_fail: u8,
    /// The table that an effect has published last.
    pub(crate) routes: RouteTable,
    /// The promises about routes that this table breaks. They are judged at the first use.
    pub(crate) broken_routes: OnceLock<[Option<(Slot, &'static str)>; 3]>,
    /// Whether it contains an epoch that is greater than the world allows.
    pub(crate) epoch_beyond: bool,
    pub(crate) has_todo: bool,
    /// The node's part in a manual failover.
    pub(crate) manual: ManualFailover,
    /// What its gate needs while its state is saved. It is computed at the first use.
    pub(crate) duty: OnceLock<Box<Duty>>,
    /// What its `nodes.conf` contains. It is computed at the first use.
    saved: OnceLock<u32>,
    /// What it tells its replicas of its slots. It is computed at the first use.
    own_slots: OnceLock<u32>,
}

impl core::ops::Deref for Facts {
    type Target = Outline;

    fn deref(&self) -> &Outline {
        &self.outline
    }
}

/// Forgets the offsets of all peers but the other replicas of a node's master: only the rank in an election
/// reads them. After a change of its master, the node is as if it had not heard those replicas yet.
fn forget_unread_offsets(state: &mut NodeState) {
    let (me, master) = (state.me(), state.myself().master);
    for i in 0..state.peers().len() {
        let peer = &state.peers()[i];
        if peer.offset != 0 && peer.id != me && (master.is_none() || peer.master != master) {
            state.peer_at(i).offset = 0;
        }
    }
}

/// A content with its keys, and an input.
type StepKey = (u64, u64);

fn step_key(state: u32, mask: u8, what: u64) -> StepKey {
    (u64::from(state) << 8 | u64::from(mask), what)
}

/// Heartbeats: the pick, whether a FAIL is old enough to be cleared, and the number of the step.
pub(crate) type Beats = Vec<(Pick, bool, u32)>;

/// All contents of a world, and their steps.
pub(crate) struct Contents {
    pub(crate) configs: Vec<Config>,
    pub(crate) key_slots: Vec<u16>,
    /// The input of each command in the scripts.
    pub(crate) commands: Vec<Input>,
    pub(crate) job_inputs: Interner<ForJobs, Mix>,
    /// The calls of hand-overs that a step sends, by its number.
    pub(crate) calls: Table<u32, Box<[Given]>, Mix>,
    /// The calls in which a node may tell the outcomes of its records, by the number of its state.
    pub(crate) outcomes: Table<u32, Vec<Given>, Mix>,
    /// The statuses with which a node would answer the PONGs of its peers, by the number of its state.
    statuses: Table<u32, Vec<Given>, Mix>,
    /// The seeded fault of the views.
    pub(crate) mistake: Option<Mistake>,
    epoch_capacity: u64,
    /// For each node, whether it is no candidate if it has not reached its master since its start.
    pub(crate) starts_outdated: Vec<bool>,
    /// For each node, whether it sends a vote before it saves that.
    pub(crate) votes_leave_early: Vec<bool>,
    /// For each node, whether it ignores that a save has failed.
    pub(crate) best_effort_saves: Vec<bool>,
    /// For each node, whether only a message of its master makes it dial another address.
    pub(crate) keeps_dialling: Vec<bool>,
    pub(crate) gossip: bool,
    pub(crate) gossip_sets: bool,
    /// Whether nodes keep offsets.
    pub(crate) streams: bool,
    memoize: bool,
    clear_reports: bool,
    nodes: Table<(Arc<NodeState>, Shell), Facts>,
    pub(crate) headers: Interner<HeaderContent>,
    pub(crate) messages: Interner<Message>,
    pub(crate) saved: Interner<NodesConf>,
    /// What masters tell their replicas of their slots.
    pub(crate) own_slots: Interner<OwnSlots>,
    /// The changes that steps make to the messages.
    pub(crate) edits: Interner<Edit, Mix>,
    /// The broadcast PONGs that steps have queued, each with the state of its sender before the step.
    pub(crate) broadcasts: Interner<(Item, u32), Mix>,
    steps: Table<StepKey, Outcome, Mix>,
    beats: Table<StepKey, Beats, Mix>,
    bare: Table<StepKey, u32, Mix>,
    without_views: Table<u32, u32, Mix>,
    /// Sets of masters that may vote.
    pub(crate) voters: Interner<BTreeSet<NodeId>, Mix>,
    /// Whether S5 holds in a step, by the numbers of the step and of the voters.
    pub(crate) s5_holds: Table<(u32, u32), bool, Mix>,
    /// The promises about steps that the scenario names.
    pub(crate) promises: Vec<&'static Promise>,
    /// What S43 has found, by the number of a content and its keys.
    pub(crate) probed: Table<(u32, u32), Option<String>, Mix>,
    /// Each use of a content's number has to pass here, also if a table has the answer already.
    pub(crate) watch: Watch,
}

impl Contents {
    pub(crate) fn new(scenario: &Scenario, configs: Vec<Config>) -> Self {
        Self {
            configs,
            key_slots: scenario.keys.iter().map(|k| k.slot).collect(),
            commands: Vec::new(),
            job_inputs: Interner::new(),
            calls: Table::new(),
            outcomes: Table::new(),
            statuses: Table::new(),
            mistake: scenario.mistake,
            epoch_capacity: scenario.options.epoch_capacity,
            // The age of its data has no bound, so the durations do not matter.
            starts_outdated: (0..scenario.nodes.len())
                .map(|n| Validity {
                    factor: scenario.validity_factor(n),
                    node_timeout_ms: 0,
                    ping_period_ms: 0,
                })
                .map(|validity| validity.is_outdated(u64::MAX))
                .collect(),
            votes_leave_early: (0..scenario.nodes.len()).map(|n| scenario.votes_leave_early(n)).collect(),
            best_effort_saves: (0..scenario.nodes.len()).map(|n| scenario.has_best_effort_saves(n)).collect(),
            keeps_dialling: (0..scenario.nodes.len()).map(|n| scenario.keeps_dialling(n)).collect(),
            gossip: scenario.options.gossip,
            gossip_sets: scenario.options.gossip_sets,
            streams: scenario.streams.is_some(),
            memoize: scenario.options.memoize,
            clear_reports: scenario.options.clear_reports,
            nodes: Table::new(),
            headers: Interner::new(),
            messages: Interner::new(),
            saved: Interner::new(),
            own_slots: Interner::new(),
            edits: Interner::new(),
            broadcasts: Interner::new(),
            steps: Table::new(),
            beats: Table::new(),
            bare: Table::new(),
            without_views: Table::new(),
            voters: Interner::new(),
            s5_holds: Table::new(),
            promises: OF_STEPS.iter().filter(|it| scenario.expect.contains_key(it.code)).collect(),
            probed: Table::new(),
            watch: Watch::default(),
        }
    }

    /// Returns the facts of a content.
    #[inline(always)]
    pub(crate) fn facts(&self, id: u32) -> &Facts {
        self.watch.note(id, Reading::All);
        &self.nodes.entry(id).1
    }

    /// Returns the facts of a content that change rarely. A step that asks every node should use these.
    #[inline(always)]
    pub(crate) fn outline(&self, id: u32) -> &Outline {
        self.watch.note(id, Reading::Outline);
        &self.nodes.entry(id).1.outline
    }

    /// Returns [`Facts::header`], for a step that needs nothing else of this content.
    #[inline(always)]
    pub(crate) fn header(&self, id: u32) -> u32 {
        self.watch.note(id, Reading::Header);
        self.nodes.entry(id).1.header
    }

    /// Returns the number of what a content's `nodes.conf` contains.
    pub(crate) fn saved_of(&self, facts: &Facts) -> u32 {
        *facts.saved.get_or_init(|| self.saved.id(NodesConf::of(&facts.state)))
    }

    /// Returns the number of what a master with this content has told its replicas of its slots.
    pub(crate) fn own_slots_of(&self, master: u32) -> u32 {
        let facts = self.facts(master);
        let earlier = facts.shell.differing.as_ref().and_then(|shell| shell.told.earlier());
        *facts.own_slots.get_or_init(|| self.own_slots.id(earlier.unwrap_or(&facts.state).own_slots()))
    }

    /// Returns the status of the views that a node has for each peer.
    pub(crate) fn statuses(&self, id: u32) -> &[Given] {
        let state = &self.facts(id).state;
        self.statuses
            .answer(id, |_| self.statuses_in(state.me(), state.statuses_for_peers().iter()).collect())
    }

    /// Returns the statuses among the effects of a node.
    pub(crate) fn statuses_in<'a>(
        &self,
        from: NodeId,
        effects: impl Iterator<Item = &'a JobEffect>,
    ) -> impl Iterator<Item = Given> {
        effects.filter_map(move |effect| match effect {
            JobEffect::View(views::Effect::Call(to, call @ (Call::Status { .. } | Call::Resets))) => {
                self.call_about_view(from, to, call)
            }
            _ => None,
        })
    }

    pub(crate) fn call_about_view(&self, from: NodeId, to: &NodeId, call: &Call) -> Option<Given> {
        let input = ForJobs::Input(JobInput::View(views::Input::Called(from, call.clone())));
        Some(Given::new(position_of(to)?.into(), self.job_inputs.id(input)))
    }

    /// Returns how nodes answered each command that was given.
    pub(crate) fn answers(&self) -> Answers<'_> {
        let mut all = Answers::new();
        for ((_, input), outcome) in self.steps.entries() {
            let Some(command) = In::command_of(*input) else { continue };
            let (accepted, refusals) = all.entry(command).or_default();
            match &outcome.refused {
                None => *accepted = true,
                Some(why) => drop(refusals.insert(why)),
            }
        }
        all
    }

    /// Returns the number of contents so far.
    pub(crate) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the number of a content, and stores the content if it is new.
    pub(crate) fn intern(&self, state: NodeState) -> u32 {
        self.intern_with(state, Shell::default())
    }

    /// Is like [`Self::intern`], for a node whose shell holds more than its state implies.
    pub(crate) fn intern_with(&self, mut state: NodeState, shell: Shell) -> u32 {
        if self.clear_reports && shell.differing.is_none() {
            state = state.without_reports_of_failed();
        }
        state.scratch.has_no_offsets = !self.streams;
        // No file and no other process passes it on.
        self.mistake.into_iter().for_each(|mistake| state.seed_mistake(mistake));
        if self.streams {
            forget_unread_offsets(&mut state);
        } else {
            state.forget_offsets();
        }
        self.nodes
            .number((Arc::new(state), shell), |(state, shell)| self.find_facts(Arc::clone(state), shell))
    }

    /// Returns a content that keeps only the failure reports about these nodes.
    pub(crate) fn with_reports_about(&self, id: u32, these: u8) -> u32 {
        self.watch.note(id, Reading::All);
        *self.bare.answer(step_key(id, these, 0), |_| {
            let Facts { state, shell, .. } = self.facts(id);
            if shell.differing.is_some() {
                return id;
            }
            let mut state = NodeState::clone(state);
            state.forget_reports(|of| position_of(of).is_some_and(|i| these >> i & 1 == 0));
            self.intern_with(state, shell.clone())
        })
    }

    /// Returns what is left of a dead node if the option `keep_views_of_dead` is off.
    pub(crate) fn without_view(&self, node: usize, id: u32) -> u32 {
        self.watch.note(id, Reading::All);
        *self
            .without_views
            .answer(id, |_| self.intern(self.facts(id).state.without_view(&self.configs[node])))
    }

    fn find_facts(&self, state: Arc<NodeState>, shell: &Shell) -> Facts {
        let me = position_of(&state.me()).map_or(0, usize::from);
        let config = &self.configs[me];
        let mask = |wanted: &dyn Fn(&crate::state::Peer) -> bool| {
            state
                .peers()
                .iter()
                .filter(|p| p.id != state.me() && wanted(p))
                .fold(0u8, |m, p| m | position_of(&p.id).map_or(0, |i| 1 << i))
        };
        let usable = |p: &crate::state::Peer| !p.in_handshake() && !p.no_address();
        let there = |p: &crate::state::Peer| by_ip(&p.address) == position_of(&p.id);
        let lost = state.peers().iter().filter(|p| p.id != state.me() && usable(p) && !there(p));
        let handshakes = state.peers().iter().filter(|p| p.in_handshake());
        let myself = state.myself();
        let differing = shell.differing.as_deref();
        let outline = Outline {
            knows: mask(&|p| usable(p) && there(p)),
            wrong_addresses: lost.filter_map(|p| Some((position_of(&p.id)?, by_ip(&p.address)?))).collect(),
            without_address: mask(&|p| p.no_address()),
            own: (0..state.slot_count())
                .filter(|&slot| state.owner(Slot::new(slot)).is_some_and(|p| p.id == state.me()))
                .fold(0, |own, slot| own | 1 << slot),
            epoch: myself.config_epoch,
            replica_of: myself.master.filter(|_| myself.is_replica()).and_then(|m| position_of(&m)),
            dials: shell.dials,
            has_voted: state.voted_about().next().is_some(),
            has_jobs: !state.jobs().is_empty(),
            has_records: !state.handovers().is_empty(),
        };
        Facts {
            shell: shell.clone(),
            header: self.headers.id(self.header_content(&state, state.header(config))),
            handshakes: handshakes
                .filter_map(|p| Some((placeholder_number(&p.id)?, by_ip(&p.address)?)))
                .collect(),
            timers: match differing {
                Some(shell) => shell.timers.iter().copied().collect(),
                None => state.armed_timers().collect(),
            },
            writes_stopped: differing.map_or(state.successor().is_some(), |shell| shell.writes_stopped),
            writes_paused: differing.map_or(state.jobs_pause_writes(), |shell| shell.writes_paused),
            suspects: mask(&|p| p.is_pfail() || p.is_fail()),
            reported: mask(&|p| !p.reports.is_empty()),
            held_fail: mask(&|p| p.is_fail() && p.is_master() && p.slot_count > 0),
            routes: differing.and_then(|shell| shell.routes.earlier()).unwrap_or(&state).route_table(config),
            epoch_beyond: state.max_epoch().0 > self.epoch_capacity,
            has_todo: state.todo() != crate::state::Todo::default(),
            outline,
            manual: state.manual_failover(),
            broken_routes: OnceLock::new(),
            duty: OnceLock::new(),
            saved: OnceLock::new(),
            own_slots: OnceLock::new(),
            state,
        }
    }

    /// Returns the outcome of a node's step.
    pub(crate) fn step(&self, actor: Actor, input: In) -> &Outcome {
        self.outcome(self.step_number(actor, input))
    }

    /// Returns the outcome of a step that was computed already.
    #[inline]
    pub(crate) fn outcome(&self, number: u32) -> &Outcome {
        &self.steps.entry(number).1
    }

    /// Returns the number of a node's step.
    pub(crate) fn step_number(&self, actor: Actor, input: In) -> u32 {
        self.watch.note(actor.state, Reading::All);
        let key = step_key(actor.state, actor.mask, input.packed());
        let number = self.steps.number(key, |_| self.compute(actor, input));
        if !self.memoize {
            let now = self.compute(actor, input);
            assert_eq!(now, *self.outcome(number), "a step depends on what the table does not know");
        }
        number
    }

    /// Returns the heartbeats with this header that change something at their receiver.
    pub(crate) fn beats(&self, receiver: Actor, header: u32, reply: bool, from: usize) -> Cow<'_, Beats> {
        self.watch.note(receiver.state, Reading::All);
        let telling = || {
            let mut beats = self.all_beats(receiver, header, reply, from);
            beats.retain(|&(_, _, number)| {
                let outcome = self.outcome(number);
                outcome.changes(receiver.state) || outcome.persist.is_some() || outcome.unsaved
            });
            beats
        };
        if !self.memoize {
            return Cow::Owned(telling());
        }
        let key = step_key(receiver.state, receiver.mask, u64::from(header) << 1 | u64::from(reply));
        Cow::Borrowed(self.beats.answer(key, |_| telling()))
    }

    /// Returns all heartbeats with this header: with each pick, and with none. If the sender is
    /// FAIL for the receiver, this FAIL may be old enough to be cleared or not, and both are
    /// listed.
    pub(crate) fn all_beats(&self, receiver: Actor, header: u32, reply: bool, from: usize) -> Beats {
        let candidates = self.headers.get(header).picks.len() as u8;
        let picks = if self.gossip_sets {
            (1..1 << candidates).collect::<Vec<u8>>()
        } else {
            (0..candidates).collect()
        };
        let held = reply && self.facts(receiver.state).held_fail >> from & 1 == 1;
        let expired: &[bool] = if held { &[false, true] } else { &[true] };
        let mut beats = Vec::new();
        for pick in std::iter::once(Pick::NONE).chain(picks.into_iter().map(Pick)) {
            for &expired in expired {
                let input = In::Header { header, reply, pick, expired };
                beats.push((pick, expired, self.step_number(receiver, input)));
            }
        }
        beats
    }

    /// Returns the node at whose address `state` looks for this peer, if it is another node.
    pub(crate) fn node_living_at(&self, state: u32, peer: usize) -> Option<usize> {
        let wrong_addresses =
            self.outline(state).wrong_addresses.iter().find(|(p, _)| usize::from(*p) == peer)?;
        Some(wrong_addresses.1.into())
    }

    /// Returns whether `state` is in handshake with this node under this placeholder, whose number
    /// may have been given to another handshake.
    pub(crate) fn in_handshake(&self, state: u32, of: u8, with: usize) -> bool {
        self.facts(state).handshakes.contains(&(of, with as u8))
    }
}
