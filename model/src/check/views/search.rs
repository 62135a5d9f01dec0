//! Searches a world to its end with Stateright, or takes random runs in it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use stateright::{Checker, HasDiscoveries, Model, Property};

use super::cores::Cores;
use super::refine::Refinement;
use super::shell::{Run, Setting, ip_of};
use super::state::{Entry, Node, State};
use super::steps::Step;
use super::worlds::{Kind, Order, Start, ViewWorld};
use crate::check::random::Random;
use crate::check::spec::Broken;
use crate::config::Config;
use crate::rules::Rules;
use crate::state::NodeState;
use crate::text::nodes_conf;
use crate::types::id::NodeId;
use crate::views::{self, Mistake};

const PROPERTY: &str = "nothing is wrong";
/// The greatest number of steps of a random run, and of the steps that follow one step at once.
const MOST_STEPS: usize = 400;

/// What a search has covered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Explored {
    /// The number of different states, or of the steps of random runs.
    pub states: usize,
    /// The actions of the specification that the code has taken, if it was compared with them.
    pub actions: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Action {
    Step(Step),
    /// The faults end, and this node fails.
    Rest(Option<usize>),
}

pub(super) struct Search {
    pub(super) setting: Setting,
    start: State,
    has_succeeded: AtomicBool,
}

impl ViewWorld {
    /// Explores all runs of this world, with a seeded fault or without one.
    ///
    /// # Errors
    /// With a shortest run that violates a property.
    pub fn explore(&self, mistake: Option<Mistake>) -> Result<Explored, Broken> {
        let checker =
            Search::new(self, mistake).checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
        match checker.discovery(PROPERTY) {
            Some(path) => Err(checker.model().story(path.into_actions())),
            None => checker.model().report(checker.unique_state_count()),
        }
    }

    /// Takes one random run for each seed, and lets the cluster come to rest after it.
    ///
    /// # Errors
    /// With the first run that violates a property.
    pub fn walk(&self, seeds: core::ops::Range<u64>, mistake: Option<Mistake>) -> Result<Explored, Broken> {
        let (search, mut steps) = (Search::new(self, mistake), 0);
        for seed in seeds {
            let (mut random, mut run, mut taken) = (Random::new(seed, 0), search.first_run(), Vec::new());
            let (calm, length) = (2 + random.below(30), random.index(MOST_STEPS));
            while run.s.wrong.is_none() && taken.len() < length {
                let (due, free) = (run.due_steps(), run.free_steps());
                // A kind is drawn first, or the many faults of a large cluster would all come at the start.
                let kind = free.get(random.index(free.len())).map(core::mem::discriminant);
                let mut steps = match due.is_empty() || random.below(calm) == 0 {
                    true => Vec::from_iter(
                        free.into_iter().filter(|it| Some(core::mem::discriminant(it)) == kind),
                    ),
                    false => due.into_iter().map(|(_, step)| step).collect(),
                };
                let drawn = (!steps.is_empty()).then(|| steps.swap_remove(random.index(steps.len())));
                let Some(step) = run.due_reply().or(drawn) else { break };
                taken.push(Action::Step(step.clone()));
                run.apply(Action::Step(step));
            }
            if run.s.wrong.is_none() {
                search.note_success(&run.s);
                let failed = Some(random.index(2 * self.nodes.len()))
                    .filter(|n| *n < self.nodes.len() && run.may_fail());
                taken.push(Action::Rest(failed));
                run.apply(Action::Rest(failed));
            }
            if run.s.wrong.is_some() {
                let story = search.story(taken);
                return Err(Broken { why: format!("{} (seed {seed})", story.why), ..story });
            }
            steps += taken.len();
        }
        search.report(steps)
    }

    fn first_core(&self, me: usize, ids: &[NodeId], config: &Config) -> Option<NodeState> {
        let line = |n: usize| {
            let (master, myself) = (self.master_of(n), if n == me { "myself," } else { "" });
            let role = if master == n { "master -".into() } else { format!("slave {}", ids[master]) };
            let slots: String = self.first_slots(n).map(|slot| format!(" {slot}")).collect();
            format!("{} {}:7000@17000 {myself}{role} 0 0 {} connected{slots}\n", ids[n], ip_of(n), master + 1)
        };
        let text = (0..ids.len()).map(line).collect::<String>()
            + &format!("vars currentEpoch {} lastVoteEpoch 0\n", ids.len());
        Some(NodeState::from_saved(&nodes_conf::parse(text.as_bytes()).ok()??.saved, config))
    }
}

impl Run<'_> {
    fn may_fail(&self) -> bool {
        (0..self.s.nodes.len()).all(|n| self.s.runs(n))
    }

    /// Takes an action, and the steps that take no time after it.
    fn apply(&mut self, action: Action) {
        match action {
            Action::Rest(failed) => {
                let has_recovered = self.rest(failed);
                // Only the random runs have a bus, and time for this.
                return if has_recovered && self.setting.world.has_bus && self.may_fail() {
                    self.switch_off()
                };
            }
            Action::Step(step) => self.take(step),
        }
        let instant = self.setting.world.instant;
        for _ in 0..MOST_STEPS {
            // The specification has each read in the stream at once.
            let is_instant =
                |kind: &Kind| instant.contains(kind) || *kind == Kind::Marks && self.s.proof.is_some();
            let Some((_, step)) = self.due_steps().into_iter().find(|(kind, _)| is_instant(kind)) else {
                return;
            };
            self.take(step);
        }
    }
}

impl Search {
    /// Starts the nodes, and lets the real rules give them their views.
    pub(super) fn new(world: &ViewWorld, mistake: Option<Mistake>) -> Self {
        let (slots, rules) = (ViewWorld::SLOTS, Rules::hardened());
        let config = Config {
            slots,
            rules,
            require_full_coverage: false,
            allow_replica_migration: false,
            ..Config::default()
        };
        let ids =
            Vec::from_iter((0..world.nodes.len()).filter_map(|n| NodeId::parse(&[b'1' + n as u8; 40]).ok()));
        let node = |n: usize| {
            let mut core = world.first_core(n, &ids, &config)?;
            mistake.into_iter().for_each(|mistake| core.seed_mistake(mistake));
            Some(Arc::new(Node::new(core, Vec::from_iter(world.are_mates(0, n).then_some(Entry::Put(1))))))
        };
        let nodes = (0..ids.len()).filter_map(node).collect();
        let (letters, stalls, used, proof, wrong) = Default::default();
        let s = State { nodes, letters, stalls, used, longest: 1, proof, wrong };
        let refinement = world.is_compared.then(|| Refinement::new(world));
        let setting = Setting { world: *world, ids, cores: Cores::new(config, mistake), refinement };
        let mut run = Run { setting: &setting, s, has_bus: false };
        for n in 0..run.s.nodes.len() {
            run.give_view(n, views::Input::Wanted(true));
            run.start(n);
            run.take(Step::Name(n));
        }
        match world.start {
            Start::Ordinary => run.finish_steps(),
            _ => {
                run.rest(None);
                run.await_weights();
            }
        }
        run.has_bus = false;
        for n in 0..run.s.nodes.len() {
            match world.start {
                Start::Clean => {
                    let node = run.s.node(n);
                    node.synced = node.written;
                    run.give_view(n, views::Input::Boot(None));
                }
                Start::Fileless => run.s.node(n).has_file = false,
                Start::Alone if n == 0 => {
                    let drops = setting.ids[1..].to_vec();
                    run.take(Step::Stand(0, views::Plan { drops, ..Default::default() }));
                    run.finish_steps();
                }
                _ => {}
            }
        }
        run.s.used = Default::default();
        run.begin_proof();
        let start = run.s;
        Self { setting, start, has_succeeded: AtomicBool::new(false) }
    }

    pub(super) fn first_run(&self) -> Run<'_> {
        self.run(&self.start)
    }

    fn run(&self, s: &State) -> Run<'_> {
        Run { setting: &self.setting, s: s.clone(), has_bus: self.setting.world.has_bus }
    }

    /// Notes whether a run has done all that its world is about.
    fn note_success(&self, s: &State) {
        let (world, nodes) = (&self.setting.world, || s.nodes.iter().enumerate());
        let has_moved = || nodes().any(|(n, node)| node.serves && !world.are_mates(0, n));
        let has_answered = s.longest > 1 || world.limits.requests == 0;
        let has_failed_over = world.limits.failovers == 0 || s.nodes[1].serves;
        if has_answered
            && has_failed_over
            && (world.limits.moves == 0 || has_moved())
            && s.nodes[0].core.shard_view().is_some()
        {
            self.has_succeeded.store(true, Relaxed);
        }
    }

    /// A world in which nothing can happen would hold too, and show nothing.
    fn report(&self, states: usize) -> Result<Explored, Broken> {
        let actions = self.setting.refinement.as_ref().map_or(Vec::new(), Refinement::taken_actions);
        let why = "no run has a view, an answered write and the move that its world is about".into();
        self.has_succeeded
            .load(Relaxed)
            .then_some(Explored { states, actions })
            .ok_or(Broken { steps: Vec::new(), why })
    }

    fn story(&self, actions: Vec<Action>) -> Broken {
        let (mut run, mut steps) = (self.first_run(), Vec::new());
        for action in actions {
            steps.push(match &action {
                Action::Step(step) => run.words(step),
                Action::Rest(failed) => run.words_of_rest(*failed),
            });
            run.apply(action);
        }
        Broken { steps, why: run.s.wrong.unwrap_or_default() }
    }
}

impl Model for Search {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.start.clone()]
    }

    fn actions(&self, s: &State, actions: &mut Vec<Action>) {
        let (run, world) = (self.run(s), &self.setting.world);
        self.note_success(s);
        if let Some(reply) = run.due_reply() {
            return actions.push(Action::Step(reply));
        }
        let count = if world.order == Order::Any { usize::MAX } else { 1 };
        let due = run.due_steps().into_iter().take(count).map(|(_, step)| step);
        actions.extend(due.chain(run.free_steps()).map(Action::Step));
        if world.rests {
            let failed = (0..s.nodes.len()).filter(|_| run.may_fail()).map(Some);
            actions.extend(failed.chain([None]).map(Action::Rest));
        }
    }

    fn next_state(&self, s: &State, action: Action) -> Option<State> {
        let (mut run, is_last) = (self.run(s), matches!(action, Action::Rest(_)));
        run.apply(action);
        Some(run.s).filter(|next| !is_last || next.wrong.is_some())
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(PROPERTY, |_, s: &State| s.wrong.is_none())]
    }
}
