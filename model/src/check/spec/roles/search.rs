//! The breadth-first search of one node with its disk.

use std::collections::HashMap;
use std::rc::Rc;

use super::cluster::{Cluster, EPOCH, MASTERS, NAMES, S, SLOT, T, id};
use super::inputs::{Given, Implies, Letter, Now, letters};
use super::{RoleReport, Theme, action_names};
use crate::check::spec::Broken;
use crate::check::spec::refine::{Cause, History, RealStep, Seen};
use crate::config::Keyspace;
use crate::effect::{Effect, Effects};
use crate::input::{Input, Timer};
use crate::message::Body;
use crate::migration::{JobEffect, JobInput, MAX_VOTERS, Notice};
use crate::state::NodeState;
use crate::types::slot::Slot;

/// A search of a faulty node may have no end.
const MOST_STATES: usize = 500_000;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct State {
    /// The node, and the node that a restart would give, as positions in [`Search::nodes`].
    memory: usize,
    disk: usize,
    has_keys: bool,
    /// Whether the last step could not be saved. The shell tries again, or the power fails.
    is_unsaved: bool,
    knows_successor: bool,
    history: History,
}

#[derive(Clone, Copy)]
enum Move {
    /// A letter, and whether the disk is full.
    Input(usize, bool),
    Save,
    Restart(Files),
}

/// What the data files have at a restart.
#[derive(Clone, Copy)]
enum Files {
    Current,
    Old,
    None,
}

/// The result of an input that changes or sends something.
struct Stepped {
    to: usize,
    effects: Vec<Effect>,
    job_effects: Vec<JobEffect>,
}

struct Keys(bool);

impl Keyspace for Keys {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        (self.0 && slot == SLOT).into()
    }

    fn total_keys(&self) -> u64 {
        self.0.into()
    }
}

struct Search<'a> {
    cluster: &'a Cluster,
    letters: &'a [Letter],
    /// Each content of the node once, with what a restart reads of it.
    nodes: Vec<(Rc<NodeState>, Option<usize>)>,
    numbers: HashMap<Rc<NodeState>, usize>,
    /// Each state with the step that has found it.
    states: Vec<(State, usize, Move)>,
    positions: HashMap<State, usize>,
    /// For each state, the states that lead to it without a fault.
    sources: Vec<Vec<usize>>,
    steps: usize,
    beyond: usize,
    /// The states whose next election is beyond the bounds.
    out_of_epochs: Vec<usize>,
    actions: [u64; 2],
}

pub(super) fn run(cluster: &Cluster) -> Result<RoleReport, Broken> {
    let (letters, (nodes, numbers, states, positions, sources)) = (&letters(cluster), Default::default());
    let mut search = Search {
        cluster,
        letters,
        nodes,
        numbers,
        states,
        positions,
        sources,
        steps: 0,
        beyond: 0,
        out_of_epochs: Vec::new(),
        actions: [0; 2],
    };
    let (memory, disk) = (search.number(&cluster.first()), search.number(&cluster.node(cluster.me)));
    let has_keys = MASTERS[cluster.me] == S || cluster.me == T;
    let first = State {
        memory,
        disk,
        has_keys,
        is_unsaved: false,
        knows_successor: false,
        history: History::default(),
    };
    search.add(0, Move::Save, Some(first)).map_err(|why| search.broken(0, None, why))?;
    let mut at = 0;
    while at < search.states.len() {
        search.expand(at).map_err(|(last, why)| search.broken(at, Some(last), why))?;
        at += 1;
    }
    match search.dead_end() {
        Some(at) => Err(search.broken(at, None, "No inputs end its job and its record from here.".into())),
        None => Ok(RoleReport {
            states: at,
            steps: search.steps,
            beyond: search.beyond,
            actions: action_names(search.actions),
        }),
    }
}

impl Search<'_> {
    fn expand(&mut self, at: usize) -> Result<(), (Move, String)> {
        let state = self.states[at].0;
        let (node, cluster) = (self.node(state.memory), self.cluster);
        let now = Now { cluster, node: &node, has_keys: state.has_keys, history: state.history };
        let mut scratch = NodeState::clone(&node);
        for (number, letter) in
            self.letters.iter().enumerate().filter(|(_, it)| !state.is_unsaved && now.admits(it))
        {
            let mut from = State { has_keys: letter.keys.unwrap_or(state.has_keys), ..state };
            from.history.stays |= letter.implies == Implies::Stays;
            from.history.moves |= matches!(letter.implies, Implies::Moves | Implies::Taken);
            from.history.acted |= letter.implies == Implies::Taken;
            for is_full in [false, true] {
                let (how, stepped) =
                    (Move::Input(number, is_full), self.step(&mut scratch, from, &letter.given, is_full));
                let changes = stepped.to != state.memory || from.has_keys != state.has_keys;
                if !changes && stepped.job_effects.is_empty() && stepped.effects.is_empty() {
                    break;
                }
                let Some(mut next) =
                    self.check(from, letter.given.cause(), &stepped).map_err(|why| (how, why))?
                else {
                    break;
                };
                (next.is_unsaved, next.history) =
                    (is_full, if changes { next.history } else { state.history });
                self.add(at, how, Some(next)).map_err(|why| (how, why))?;
                if !stepped.effects.iter().any(|effect| matches!(effect, Effect::Persist { .. })) {
                    break;
                }
            }
        }
        self.save(state).and_then(|next| self.add(at, Move::Save, next)).map_err(|why| (Move::Save, why))?;
        for files in [Files::Current, Files::Old, Files::None] {
            let how = Move::Restart(files);
            self.restart(state, files).and_then(|next| self.add(at, how, next)).map_err(|why| (how, why))?;
        }
        Ok(())
    }

    /// Runs the real step. `scratch` is a copy of the node, before and afterwards.
    fn step(&mut self, scratch: &mut NodeState, from: State, given: &Given, is_full: bool) -> Stepped {
        let (config, keys, mut out) = (&self.cluster.config, Keys(from.has_keys), Effects::new());
        let save = |_: &NodeState, _| if is_full { Err("the disk is full".into()) } else { Ok(()) };
        match given.clone() {
            Given::Job(input) if is_full => scratch.job_step_and_save(config, input, &keys, &mut out, save),
            Given::Job(input) => scratch.job_step(config, input, &keys, &mut out),
            Given::Bus(mut input) => {
                // A vote is one for the current election.
                if let Input::Receive { message, .. } = &mut input
                    && message.body == Body::AuthAck
                {
                    message.header.current_epoch = scratch.current_epoch;
                }
                scratch.step_and_save(config, input, &keys, &mut out, save);
            }
        }
        out.0.retain(|effect| {
            matches!(effect, Effect::DropKeys(_)) || matches!(effect, Effect::Persist { .. }) && !is_full
        });
        let mut stepped =
            Stepped { to: from.memory, effects: out.0, job_effects: scratch.take_job_effects() };
        if *scratch != *self.nodes[from.memory].0 {
            stepped.to = self.number(scratch);
            scratch.clone_from(&self.nodes[from.memory].0);
        }
        stepped
    }

    /// Checks a step. Returns the state after it, unless the invariant excludes its input.
    fn check(&mut self, from: State, cause: Cause<'_>, stepped: &Stepped) -> Result<Option<State>, String> {
        let (cluster, before, after) = (self.cluster, self.node(from.memory), self.node(stepped.to));
        let step =
            RealStep::new(&cluster.config, cause, [&before, &after], &stepped.effects, &stepped.job_effects);
        let disk = if step.is_durable() { self.on_disk(stepped.to)? } else { from.disk };
        let is_importing =
            MASTERS[cluster.me] == T && after.jobs().iter().any(|job| job.slots.contains(SLOT));
        let has_keys = (from.has_keys || is_importing) && step.deleted().all(|slot| slot != SLOT);
        let disks = [from.disk, disk].map(|it| &*self.nodes[it].0);
        let seen = Seen::new(step, &cluster.terms, disks, [from.has_keys, has_keys], Some(from.history));
        let Some(allowed) = seen.check()? else { return Ok(None) };
        self.steps += 1;
        self.actions = [0, 1].map(|part| self.actions[part] | allowed.actions[part]);
        let is_replaced = |node: &NodeState| {
            cluster.me == MASTERS[cluster.me]
                && node.peer(&id(cluster.me + 1)).is_some_and(|it| it.is_voting())
        };
        let knows_successor = from.knows_successor || is_replaced(&after) && !is_replaced(&before);
        Ok(Some(State {
            memory: stepped.to,
            disk,
            has_keys,
            is_unsaved: false,
            knows_successor,
            history: allowed.history,
        }))
    }

    fn save(&mut self, from: State) -> Result<Option<State>, String> {
        let stepped = Stepped {
            to: from.memory,
            effects: vec![Effect::Persist { fsync: true }],
            job_effects: Vec::new(),
        };
        self.check(from, Cause::Saved, &stepped)
    }

    fn restart(&mut self, from: State, files: Files) -> Result<Option<State>, String> {
        let cluster = self.cluster;
        let (job, slots) = (cluster.terms.job, cluster.terms.slots.clone());
        let (has_keys, imports) = match (files, MASTERS[cluster.me]) {
            (Files::Current, _) => (from.has_keys, self.node(from.memory).job_notices()),
            (Files::Old, S) if !from.history.past => (true, Vec::new()),
            (Files::Old, T) if !from.history.past => (true, vec![Notice::Importing { job, slots }]),
            (Files::None, _) if cluster.theme == Theme::Data => (false, Vec::new()),
            _ => return Ok(None),
        };
        let read = Stepped { to: from.disk, effects: Vec::new(), job_effects: Vec::new() };
        let mut state =
            self.check(State { has_keys: false, knows_successor: false, ..from }, Cause::Restart, &read)?;
        let loaded = (!imports.is_empty()).then_some(Given::Job(JobInput::Loaded(imports)));
        let mut unread = has_keys;
        for given in
            loaded.into_iter().chain([Input::Start, Input::Timer(Timer::StartupDelay)].map(Given::Bus))
        {
            let Some(empty) = state else { break };
            let from = State { has_keys: std::mem::take(&mut unread) || empty.has_keys, ..empty };
            let stepped = self.step(&mut NodeState::clone(&self.node(from.memory)), from, &given, false);
            // The keys of an import come together with its job.
            let is_import = MASTERS[cluster.me] == T && matches!(given, Given::Job(_));
            state = self.check(if is_import { empty } else { from }, given.cause(), &stepped)?;
        }
        Ok(state)
    }

    fn add(&mut self, from: usize, how: Move, state: Option<State>) -> Result<(), String> {
        let Some(state) = state else { return Ok(()) };
        let node = self.node(state.memory);
        let rounds = if self.cluster.theme == Theme::Ballots { 2 } else { 1 };
        let own_epochs =
            (node.current_epoch.0 % EPOCH).saturating_sub(if node.current_epoch.0 < EPOCH { 3 } else { 0 });
        if node.handovers().iter().any(|it| it.promised / MAX_VOTERS as u64 > rounds) || own_epochs == 3 {
            self.beyond += 1;
            self.out_of_epochs.extend((own_epochs == 3).then_some(from));
            return Ok(());
        }
        let at = *self.positions.entry(state).or_insert(self.states.len());
        if at == self.states.len() {
            let now =
                Now { cluster: self.cluster, node: &node, has_keys: state.has_keys, history: state.history };
            let is_endless =
                (at == MOST_STATES).then_some("The search is cut off: the node has too many states.");
            now.neglects(state.knows_successor).or(is_endless).map_or(Ok(()), Err)?;
            self.states.push((state, from, how));
            self.sources.push(Vec::new());
        }
        if at != from && matches!(how, Move::Input(_, false) | Move::Save) {
            self.sources[at].push(from);
        }
        Ok(())
    }

    /// Returns a state from which no inputs lead to the end of the job and of the record.
    fn dead_end(&self) -> Option<usize> {
        let job = self.cluster.terms.job;
        let is_over = |node: &NodeState| node.job(&job).is_none() && node.record(job).is_none();
        let mut ends: Vec<bool> =
            self.states.iter().map(|(it, ..)| is_over(&self.nodes[it.memory].0)).collect();
        self.out_of_epochs.iter().for_each(|at| ends[*at] = true);
        let mut open: Vec<usize> = (0..ends.len()).filter(|at| ends[*at]).collect();
        while let Some(at) = open.pop() {
            open.extend(self.sources[at].iter().filter(|from| !std::mem::replace(&mut ends[**from], true)));
        }
        ends.iter().position(|ends| !ends)
    }

    fn node(&self, number: usize) -> Rc<NodeState> {
        Rc::clone(&self.nodes[number].0)
    }

    fn number(&mut self, node: &NodeState) -> usize {
        self.numbers.get(node).copied().unwrap_or_else(|| {
            let node = Rc::new(node.clone());
            self.numbers.insert(Rc::clone(&node), self.nodes.len());
            self.nodes.push((node, None));
            self.nodes.len() - 1
        })
    }

    fn on_disk(&mut self, memory: usize) -> Result<usize, String> {
        if let Some(disk) = self.nodes[memory].1 {
            return Ok(disk);
        }
        let disk = self.number(&self.cluster.read_again(&self.node(memory))?);
        Ok(*self.nodes[memory].1.insert(disk))
    }

    fn broken(&self, mut at: usize, last: Option<Move>, why: String) -> Broken {
        let mut steps: Vec<String> = last.iter().map(|how| self.tell(*how)).collect();
        while at > 0 {
            let (state, from, how) = self.states[at];
            let stage = |it: State| {
                self.node(it.memory).job(&self.cluster.terms.job).map_or("none", |job| job.stage.name())
            };
            let news = if stage(state) == stage(self.states[from].0) {
                String::new()
            } else {
                format!(" (job: {})", stage(state))
            };
            steps.insert(0, self.tell(how) + &news);
            at = from;
        }
        Broken { steps, why }
    }

    fn tell(&self, how: Move) -> String {
        let words = match how {
            Move::Input(letter, false) => &self.letters[letter].words,
            Move::Input(letter, true) => &format!("{}, and the disk is full", self.letters[letter].words),
            Move::Save => "its state reaches the disk",
            Move::Restart(Files::Current) => "the power fails, and it starts again",
            Move::Restart(Files::Old) => "the power fails, and it starts with an earlier snapshot",
            Move::Restart(Files::None) => "the power fails, and it starts without data",
        };
        format!("at {}: {words}", NAMES[self.cluster.me])
    }
}

impl Given {
    fn cause(&self) -> Cause<'_> {
        match self {
            Self::Bus(input) => Cause::Bus(input),
            Self::Job(input) => Cause::Job(input),
        }
    }
}
