//! The world that is explored: nodes with their keys and disks, clients, operators, and faults that
//! budgets limit. Two FIFO links connect each ordered pair of nodes. The world implements
//! `stateright::Model` around the step function that a real node runs.
//!
//! These techniques keep the number of states small, and the results exact:
//! - **Parked headers.** No step sends a heartbeat. Instead, one step delivers the sender's
//!   *current* header, if no message is on the link. Only a stale header can wait on a link. The
//!   scenario limits their number with `stale_headers` (`events/links.rs`).
//! - **Interned contents, remembered steps** (`contents.rs`). A state consists of numbers.
//! - **Labels instead of values** (`clients.rs`). A copy of a key is the last acknowledged value,
//!   an older one, or one that was written at a node that was not legitimate.
//!
//! No rule of the protocol is written here: clients route with [`crate::RouteTable::route`], and
//! MIGRATE decides with [`crate::migrate::Transfer`].

mod acted;
mod ballots;
mod cluster;
mod describe;
mod events;
mod extension;
mod init;
pub(super) mod links;
mod names;
pub(super) mod reduce;
pub(super) mod sample;
pub(super) mod shell;
pub(super) mod state;
pub(super) mod store;
mod story;
mod successors;
mod tried;
mod verdict;
mod violations;

use std::cell::RefCell;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use stateright::{Model, Property};

use super::explore::{Explorable, Interner, Mix, Pair, Parts, StepKind, Successor, Taken, Visit};
use super::questions::Question;
use super::scenario::{
    Account, Client, FaultKind, Incident, MAX_BUDGETS, MAX_NODES, ProcessCommand, Scenario, ScenarioError,
};

pub use describe::Arrow;
pub use describe::data_deeds::{DataDeed, StreamProgress};
pub use describe::deeds::{Deed, Letter};
pub use describe::facts::{Change, Fact, Scene, Topic};
pub use describe::job_deeds::{JobConnection, JobDeed, JobItem, ReplicaEntry};
pub(super) use events::calls::FirstNews;
pub(super) use events::queries::Answer;
pub(super) use events::sink::{Events, Happening, Hop, Sink};
pub use extension::{ClusterStep, Extension, Reads};
use links::target;
use shell::{In, Outcome, Pick, Sent};
pub use state::WorldState;
use state::{Life, OperatorPhase, Shape};
use store::contents::Contents;
use store::edit::{Bound, Next, Only, Removal};
pub use story::sequence::{Channel, Interaction, Participant, SentAt, Sequence, Transmission};
pub use story::{Event, LEGEND, Story};
use successors::Memory;
pub(super) use successors::sections::Section;
pub use verdict::findings::Findings;
pub use verdict::for_stateright::COMPLETE;
pub use verdict::judged::{Judged, Standing};
pub use verdict::unasked::ReadResult;
pub use violations::judge_nodes;

/// A scenario, ready to be explored.
pub struct World {
    pub(super) scenario: Scenario,
    pub(super) contents: Contents,
    /// The streams and data files, if the scenario asks for them.
    store: store::data::DataStore,
    /// The gates, and the specification with which their steps are compared, in a linearizable world.
    gate_store: store::gates::GateStore,
    view_spec: Option<super::spec::ViewSpec>,
    /// The connections of jobs and the streams of replicas.
    traffics: Interner<store::traffic::Traffic, Mix>,
    pub(super) scripts: Vec<super::environment::scripts::Scripts>,
    pub(super) shape: Shape,
    /// The nodes that may be suspected, as bits.
    suspectable: u8,
    /// Whether some node looks for a peer at the address of another.
    recycled: bool,
    /// The ways in which exchangeable nodes may change places.
    pub(super) symmetry: Option<reduce::symmetry::Symmetry>,
    /// Where each fault budget may be spent.
    pub(super) accounts: Vec<Account>,
    /// The budgets before any fault.
    full_budgets: [u8; MAX_BUDGETS],
    clients: Vec<Client>,
    /// Nodes that must stay out of the cluster after CLUSTER FORGET.
    forgotten: Vec<crate::NodeId>,
    /// Whether writes are excused that a replica did not have when it replaced its master (S6m).
    excuses: bool,
    questions: Vec<Question>,
    pub(super) initial: Vec<WorldState>,
    pub(super) tried: tried::Tried,
    /// Steps whose description contains one of these texts are not taken.
    pub(super) left_out: Vec<String>,
    /// The rule and the properties of another crate.
    pub(super) own: extension::Own,
    for_stateright: verdict::for_stateright::ForStateright,
    /// The greatest number of states that a story searches for an end without violation.
    pub(super) max_searched: usize,
    /// The number of this world. [`LAST`] uses it to tell worlds apart.
    identity: u64,
}

// Rules and properties are pure functions, so a panic in one leaves nothing half changed.
impl UnwindSafe for World {}
impl RefUnwindSafe for World {}

/// A step of the world.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Step {
    /// The position of the step among the steps of a state.
    pub index: u16,
    /// What happens. Steps with an equal `what` may differ in the headers that are left behind, or
    /// in what a crash leaves on a link.
    pub(super) what: Move,
    /// The properties of steps that it may violate, as bits for
    /// [`Property::judges`](super::explore::Property::judges).
    pub wrong: u8,
}

/// What happens in a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Move {
    Heartbeat {
        from: u8,
        to: u8,
        reply: bool,
        pick: Pick,
        expired: bool,
    },
    Parked {
        link: u8,
        stays: bool,
        pick: Pick,
        expired: bool,
    },
    Message {
        link: u8,
        stays: bool,
    },
    SendHeader {
        link: u8,
    },
    Lose {
        link: u8,
        keep: u8,
    },
    LinkUp {
        node: u8,
        placeholder: u8,
    },
    /// A timer by its position among those armed.
    Timer {
        node: u8,
        timer: u8,
    },
    Pfail {
        node: u8,
        peer: u8,
    },
    /// A node invites a peer that does not know it.
    Invite {
        node: u8,
        peer: u8,
    },
    BeforeSleep {
        node: u8,
    },
    /// A replica begins to read the stream of this master.
    ReplicaJoins {
        master: u8,
    },
    /// A replica has all data of its master, which has stopped all writes or has come back.
    HasAllData {
        node: u8,
    },
    Command {
        operator: u8,
    },
    /// An operator stops a node, or lets it start again.
    Process {
        operator: u8,
        node: u8,
        command: ProcessCommand,
    },
    /// A replica executes the next command of an operator before its master does.
    Repeats {
        node: u8,
        operator: u8,
    },
    /// The condition is met for which an operator has waited.
    WaitIsOver {
        operator: u8,
    },
    /// An operator empties its journal, or gives its key to this successor of the target.
    Journal {
        operator: u8,
        restores_at: Option<u8>,
    },
    /// An operator deals with the old copies of moved keys, and talks to this node.
    OldCopy {
        operator: u8,
        node: u8,
        step: state::departed::CopyStep,
    },
    /// A MIGRATE of this key begins, or is refused. Without a key, no key is left to move.
    Migrate {
        operator: u8,
        key: Option<u8>,
    },
    Restore {
        transfer: u8,
    },
    Answer {
        transfer: u8,
    },
    /// The time limit of a reply ends that waits for a replica.
    TimeLimit(events::held_replies::TimeLimit),
    BreaksOff {
        transfer: u8,
        timed_out: bool,
    },
    OperatorDies {
        operator: u8,
        returns: bool,
    },
    OperatorReturns {
        operator: u8,
        at: u8,
    },
    /// The operator goes on with the script of `recover` that begins at this position.
    OperatorRecovers {
        operator: u8,
        at: u8,
    },
    /// A client sends its first request. `op` is `None` if the node redirects it.
    Client {
        client: u8,
        op: Option<state::Op>,
        key: u8,
        node: u8,
    },
    /// A client follows a redirection. `op` is `None` if it gives up.
    FollowsRedirect {
        client: u8,
        op: Option<state::Op>,
    },
    /// A client follows a redirection, and is redirected again.
    RedirectedAgain {
        client: u8,
    },
    /// A fault strikes, or has a later step. The table of the kinds of faults has its words.
    Fault(Incident),
    Restart {
        node: u8,
    },
    WriteBack {
        node: u8,
    },
    /// A step of a stream or of data files.
    Data {
        node: u8,
        step: events::streams::DataStep,
    },
    /// A step of a gate in a linearizable world.
    Gate {
        node: u8,
        step: events::gate::GateStep,
    },
    /// A step of an atomic migration, or of a replication stream in a world with one.
    Job(events::jobs::JobStep),
    Resync {
        node: u8,
    },
    /// A replica copies the data of the node `there`, which lives at the address of its master.
    WrongResync {
        node: u8,
        there: u8,
    },
    /// A FAIL about `subject` arrives; the sender does not matter.
    Fail {
        node: u8,
        subject: u8,
        stays: bool,
    },
    /// The FAILs about `subject` are lost.
    LoseFail {
        node: u8,
        subject: u8,
    },
    /// A node that looks for `peer` receives a PONG of the node `there`.
    WrongName {
        node: u8,
        peer: u8,
        there: u8,
    },
}

/// The name of the bound that is reported if steps were left out ([`World::without`]).
pub(crate) const LEFT_OUT: &str = "steps that were left out";

/// What happens in a step, and what the step is worth for liveness.
pub(super) type Doing = (Move, StepKind);

/// All steps of a state.
type Expansion = Arc<Vec<(Step, Taken<WorldState>)>>;

thread_local! {
    /// The state whose steps this thread computed last. Stateright's checker asks for the actions
    /// of a state, and then takes each of them.
    static LAST: RefCell<Option<(u64, WorldState, Expansion)>> = const { RefCell::new(None) };
}

impl World {
    /// Builds the world of a scenario.
    pub fn new(scenario: Scenario) -> Result<Self, ScenarioError> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        init::build(scenario, NEXT.fetch_add(1, Ordering::Relaxed))
    }

    /// Leaves out the steps whose description in a counterexample contains one of these texts. If a
    /// property is still violated, it has another cause. A state in which such a step must happen
    /// is not judged at rest.
    pub fn without(mut self, texts: Vec<String>) -> Self {
        self.left_out = texts;
        self
    }

    /// Returns the scenario that the world was built from.
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Returns the numbers of different node states, headers and other messages that were met so
    /// far.
    pub fn content_counts(&self) -> (usize, usize, usize) {
        (self.contents.node_count(), self.contents.headers.len(), self.contents.messages.len())
    }

    /// Returns the state of each node, with its keys as bits. Comparisons of worlds use it.
    pub fn node_states(&self, state: &WorldState) -> Vec<(Arc<crate::NodeState>, u8)> {
        let cells = state.nodes[..self.shape.nodes].iter().enumerate();
        cells.map(|(i, c)| (Arc::clone(&self.contents.facts(c.state).state), state.key_mask(i))).collect()
    }

    /// Returns the number of worlds that an explored one stands for. They differ in the places of
    /// exchangeable nodes.
    pub fn worlds_behind(&self, state: &WorldState) -> usize {
        self.symmetry.as_ref().map_or(1, |symmetry| symmetry.behind(&self.contents, state))
    }

    /// Returns the actions of the specification of the views that the steps so far have taken.
    pub fn taken_actions(&self) -> Vec<String> {
        self.view_spec.as_ref().map_or(Vec::new(), super::spec::ViewSpec::taken_actions)
    }

    /// Returns whether the node at a position runs.
    pub fn is_up(&self, state: &WorldState, node: usize) -> bool {
        state.nodes[node].life == Life::Up
    }

    pub(super) fn expand(&self, s: &WorldState) -> Expansion {
        let known = LAST.with_borrow(|last| match last {
            Some((world, state, all)) if *world == self.identity && state == s => Some(Arc::clone(all)),
            _ => None,
        });
        known.unwrap_or_else(|| {
            let mut all = Vec::new();
            self.hops_directly(s, &mut |hop| {
                let step = Step { index: all.len() as u16, what: hop.what, wrong: hop.wrong };
                all.push((step, hop.map(Clone::clone).taken));
            });
            let all = Arc::new(all);
            LAST.set(Some((self.identity, s.clone(), Arc::clone(&all))));
            all
        })
    }

    /// Lets a node handle an input. `next` is the world in which everything else of the step is
    /// done already.
    fn take_step(&self, next: Next, node: usize, input: In, doing: Doing, steps: &mut Events<'_>) {
        if steps.is_outranked(doing) {
            return;
        }
        let outcome = self.contents.step(steps.from.actor(node), input);
        self.apply(next, node, outcome, doing, steps);
    }

    /// Applies the outcome of a node's step to the world, with the headers that are left behind.
    fn apply(&self, mut next: Next, node: usize, outcome: &Outcome, doing: Doing, steps: &mut Events<'_>) {
        if outcome.aborts() {
            self.change_traffic(&mut next, |traffic| traffic.aborted |= 1 << node);
            return self.crash(next, node, FaultKind::Crash, doing, steps);
        }
        if !self.land(&mut next, node, outcome) {
            return steps.cut(doing.0, doing.1, Bound::Epoch, &next);
        }
        self.delay_save_of_vote(steps.from, &mut next, node, outcome);
        steps.wrong = outcome.wrong;
        if outcome.demotes {
            self.tried.demoted(node);
        }
        if let Some(ballot) = outcome.ballot {
            self.tried.ballot(node, ballot, self.contents.facts(steps.from.nodes[node].state).manual);
            if self.shape.ballots {
                steps.wrong |= self.count_ballot(steps.from, &mut next, node, ballot);
            }
        }
        if self.excuses {
            let keys = next.keys;
            self.excuse_lag(steps.from, &mut next, node);
            if self.shape.streams && !self.shape.jobs {
                self.excuse_writes(&mut next, node, &keys);
            }
        }
        if self.scenario.options.update_at_once {
            self.updates_at_once(next, node, outcome, doing, steps);
        } else {
            self.finish_step(next, &[node], &outcome.sent, doing, steps);
        }
        steps.wrong = 0;
    }

    /// Finishes a step whose UPDATE messages may arrive or be lost in the same step (option
    /// `update_at_once`). Of two UPDATEs to one node, the second has to wait.
    fn updates_at_once(
        &self,
        next: Next,
        node: usize,
        outcome: &Outcome,
        doing: Doing,
        steps: &mut Events<'_>,
    ) {
        let mut updates: Vec<(usize, u32, u8)> = Vec::new();
        for (to, id) in self.updates(&outcome.sent) {
            if let Some(link) = self.link_for_update(&next, node, to)
                && updates.iter().all(|(other, ..)| *other != to)
            {
                updates.push((to, id, link));
            }
        }
        // An UPDATE can arrive at once only if its link is free.
        for free in 0u32..1 << updates.len() {
            let mut next = next.clone();
            let mut now = Vec::new();
            for (i, &(to, id, link)) in updates.iter().enumerate() {
                let is_free = free >> i & 1 == 1;
                next.only(if is_free { Only::Free(link) } else { Only::Busy(link) });
                now.extend(is_free.then_some((to, id)));
            }
            self.handle_or_lose(&next, (node, outcome), &now, doing, steps);
        }
    }

    /// Adds a step for each set of these UPDATEs: those in the set are handled, and the others are
    /// lost.
    fn handle_or_lose(
        &self,
        next: &Next,
        (node, outcome): (usize, &Outcome),
        now: &[(usize, u32)],
        doing: Doing,
        steps: &mut Events<'_>,
    ) {
        let is_now =
            |sent: &Sent| matches!(*sent, Sent::Message { to, id } if now.contains(&(usize::from(to), id)));
        let later: Vec<Sent> = outcome.sent.iter().filter(|sent| !is_now(sent)).copied().collect();
        for set in 0u32..1 << now.len() {
            let (mut next, mut actors) = (next.clone(), vec![node]);
            steps.wrong = outcome.wrong;
            for (i, &(to, id)) in now.iter().enumerate() {
                if set >> i & 1 == 0 {
                    continue;
                }
                let answer = self.contents.step(next.actor(to), In::Message(id));
                if !answer.sent.is_empty() {
                    return steps.cut(doing.0, doing.1, Bound::AnsweredUpdate, &next);
                }
                next.nodes[to].suspectable_after_pause &= !(1 << node);
                steps.wrong |= answer.wrong;
                if !self.land(&mut next, to, answer) {
                    return steps.cut(doing.0, doing.1, Bound::Epoch, &next);
                }
                actors.push(to);
            }
            self.finish_step(next, &actors, &later, doing, steps);
        }
    }

    /// Applies an outcome to its node: state, disk, keys and connections. Returns false if an epoch
    /// is greater than the world allows.
    fn land(&self, next: &mut Next, node: usize, outcome: &Outcome) -> bool {
        next.nodes[node].state = outcome.to;
        if outcome.epoch_beyond {
            return false;
        }
        if let Some(fsync) = outcome.persist.filter(|_| self.shape.disks) {
            let saved = self.contents.saved_of(self.contents.facts(outcome.to));
            next.nodes[node].saved = saved;
            if fsync {
                next.nodes[node].synced = saved;
            }
        }
        if outcome.unsaved {
            next.nodes[node].disk = state::Disk::Behind;
        }
        for peer in (0..self.shape.nodes).filter(|p| outcome.closed >> p & 1 == 1) {
            next.set_ping_lost(node, peer, false);
            for link in self.connection(node, peer).into_iter().chain(self.connection(peer, node)) {
                if target(link) == node {
                    next.remove(Removal::Behind(link, 0));
                }
            }
        }
        if self.shape.views {
            self.pass_duty_on(next, node, Some(outcome));
        }
        self.execute_for_data(next, node, outcome);
        true
    }
}

impl Model for World {
    type State = WorldState;
    type Action = Step;

    fn init_states(&self) -> Vec<WorldState> {
        self.initial.clone()
    }

    fn actions(&self, state: &WorldState, actions: &mut Vec<Step>) {
        actions.extend(self.expand(state).iter().map(|(step, _)| *step));
    }

    fn next_state(&self, state: &WorldState, step: Step) -> Option<WorldState> {
        self.take(state, &step).to
    }

    /// Returns [`World::all_properties`] and [`COMPLETE`], each as a property of states. The path of
    /// a discovery for a property of steps ends in the state before the wrong step.
    fn properties(&self) -> Vec<Property<Self>> {
        verdict::for_stateright::properties(self)
    }
}

impl Explorable for World {
    type Memory = Memory;

    /// A world at rest has no fair step: see `is_quiescent`.
    const RESTS_WITHOUT_STEPS: bool = true;

    fn memory_bytes(memory: &Memory) -> usize {
        memory.bytes()
    }

    fn forget(memory: &mut Memory) {
        memory.forget();
    }

    fn take(&self, from: &WorldState, step: &Step) -> Taken<WorldState> {
        self.expand(from)[usize::from(step.index)].1.clone()
    }

    fn for_each_step(&self, s: &WorldState, visit: &mut Visit<'_, Self>) {
        for (step, Taken { to, kind, cut_off }) in self.expand(s).iter() {
            visit(*step, Taken { to: to.as_ref(), kind: *kind, cut_off: *cut_off });
        }
    }

    fn successors(
        &self,
        parts: &Parts,
        memory: &mut Memory,
        from: Pair,
        visit: &mut impl FnMut(Successor<Step>),
    ) {
        let mut index = 0;
        let always = if self.own.judges_steps() { u8::MAX } else { 0 };
        self.hops(parts, memory, from, &mut |Hop { what, wrong, times, taken }| {
            visit(Successor { action: Step { index, what, wrong }, taken, times, suspect: wrong | always });
            index += 1;
        });
    }

    /// Returns whether the world is at rest: no message is under way, and no fair step is possible.
    /// No node is paused, cut off, blocked or about to restart. No operator waits for MIGRATE or is
    /// about to return.
    fn is_quiescent(&self, s: &WorldState, moves: bool) -> bool {
        !moves
            && s.messages.is_empty()
            && s.cut_in == 0
            && s.cut_out == 0
            && s.messages.fails == [0; MAX_NODES]
            && s.cut_links == 0
            && (0..self.shape.nodes).all(|n| {
                matches!(s.nodes[n].life, Life::Up | Life::Dead | Life::Stopped) || self.stays_out(s, n)
            })
            && s.transfers.iter().all(|t| t.stage == state::Stage::Orphaned)
            && s.operators[..self.shape.operators]
                .iter()
                .all(|o| o.phase != OperatorPhase::Dead && o.phase != OperatorPhase::Waits)
    }

    fn store(&self, parts: &Parts, state: &WorldState) -> Pair {
        self.pair_of(parts, state)
    }

    fn load(&self, parts: &Parts, pair: Pair) -> WorldState {
        self.state_of(parts, pair)
    }

    fn format_state(&self, state: &WorldState) -> String {
        self.describe(state)
    }

    fn tell_step(&self, from: &WorldState, step: &Step) -> String {
        self.tell(from, step.what)
    }
}
