//! The steps of one real node with its disk and its keys. Each is checked against the specification.

use std::rc::Rc;

use super::cluster::{Cluster, MASTERS, MOVING_SLOTS, S, SLOT, T};
use super::letter::{Files, Given, Letter, Now};
use crate::check::spec::Map;
use crate::check::spec::refine::{Cause, History, RealStep, Seen};
use crate::config::Keyspace;
use crate::effect::{Effect, Effects};
use crate::input::{Input, Timer};
use crate::message::Body;
use crate::migration::{JobInput, Notice};
use crate::state::NodeState;
use crate::types::slot::Slot;

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct State {
    /// The node, and the node that a restart would give, as positions in [`Steps::nodes`].
    memory: u32,
    disk: u32,
    has_keys: bool,
    /// Whether the last step could not be saved. The shell tries again, or the power fails.
    is_unsaved: bool,
    was_promoted: bool,
    history: History,
}

/// The state after a step, unless the invariant excludes its input; or why the step is not allowed.
type Checked = Result<Option<State>, String>;

/// The result of an input.
struct Stepped {
    to: u32,
    effects: Vec<Effect>,
}

struct Keys(bool);

impl Keyspace for Keys {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        (self.0 && MOVING_SLOTS.contains(&slot)).into()
    }

    fn total_keys(&self) -> u64 {
        u64::from(self.0) * MOVING_SLOTS.len() as u64
    }
}

pub(super) struct Steps<'a> {
    cluster: &'a Cluster,
    /// Each content of the node once, with what a restart reads of it.
    nodes: Vec<(Rc<NodeState>, Option<u32>)>,
    numbers: Map<Rc<NodeState>, u32>,
    /// A copy of one of the nodes. Most inputs leave it as it is.
    scratch: (u32, NodeState),
    /// The state after a start, by what the files have.
    starts: Map<(State, bool, Vec<Notice>), Option<State>>,
    /// The nodes with which a source begins its jobs. Only at these, a command that is refused for a full
    /// disk leads to a state of its own. No verdict needs that, but the recorded counts of states have it.
    beginnings: Vec<u32>,
    pub(super) checked: usize,
    pub(super) actions: [u64; 2],
}

impl<'a> Steps<'a> {
    /// Also returns the first state.
    pub(super) fn new(cluster: &'a Cluster) -> (Self, State) {
        let (nodes, numbers, starts, beginnings, checked, actions) = Default::default();
        let mut steps = Self {
            cluster,
            nodes,
            numbers,
            scratch: (0, cluster.first()),
            starts,
            beginnings,
            checked,
            actions,
        };
        let (memory, disk) = (steps.beginning(cluster.first()), steps.number(cluster.node(cluster.me)));
        (
            steps,
            State { memory, disk, has_keys: MASTERS[cluster.me] == S || cluster.me == T, ..State::default() },
        )
    }

    pub(super) fn now(&self, State { memory, has_keys, was_promoted, history, .. }: State) -> Now<'_> {
        Now { cluster: self.cluster, node: &self.nodes[memory as usize].0, has_keys, was_promoted, history }
    }

    /// Returns the results of an input: with room on the disk, and without.
    pub(super) fn take(&mut self, state: State, letter: &Letter) -> [Checked; 2] {
        let next = match &letter.given {
            _ if !self.now(state).admits(letter) => Ok(None),
            Given::Save => self.save(state),
            Given::Restart(files) => self.restart(state, *files),
            _ if state.is_unsaved => Ok(None),
            Given::OtherJob => {
                Ok(Some(State { memory: self.beginning(self.cluster.first_with_other_job()), ..state }))
            }
            Given::Input(input) => return self.input(state, letter, input),
        };
        [next, Ok(None)]
    }

    fn input(&mut self, state: State, letter: &Letter, input: &Input) -> [Checked; 2] {
        let mut from = State { has_keys: letter.keys.unwrap_or(state.has_keys), ..state };
        letter.imply(&mut from.history);
        let mut goes_on = !(from.history.stays && from.history.moves);
        [false, true].map(|is_unsaved| {
            if !std::mem::take(&mut goes_on) {
                return Ok(None);
            }
            let stepped = self.step(from, input.clone(), is_unsaved);
            let changes = stepped.to != state.memory || from.has_keys != state.has_keys;
            let is_refused = is_unsaved && matches!(input, Input::Command { .. });
            if !changes
                && stepped.effects.is_empty()
                && !(is_refused && self.beginnings.contains(&state.memory))
            {
                return Ok(None);
            }
            let Some(next) = self.check(from, Cause::Input(input), &stepped)? else { return Ok(None) };
            goes_on = stepped.effects.iter().any(|effect| matches!(effect, Effect::Persist { .. }));
            Ok(Some(State {
                is_unsaved,
                history: if changes { next.history } else { state.history },
                ..next
            }))
        })
    }

    /// Runs the real step.
    fn step(&mut self, from: State, mut input: Input, is_full: bool) -> Stepped {
        let (config, keys, mut out) = (&self.cluster.config, Keys(from.has_keys), Effects::new());
        let before = self.node(from.memory);
        if self.scratch.0 != from.memory {
            self.scratch = (from.memory, NodeState::clone(&before));
        }
        let node = &mut self.scratch.1;
        // A vote is one for the current election.
        if let Input::Receive { message, .. } = &mut input
            && message.body == Body::AuthAck
        {
            message.header.current_epoch = node.current_epoch;
        }
        match is_full {
            true => node.step_and_save(config, input, &keys, &mut out, |_, _| Err("the disk is full".into())),
            false => node.step(config, input, &keys, &mut out),
        }
        out.0.retain(|it| {
            matches!(it, Effect::DropKeys(_) | Effect::Job(_))
                || matches!(it, Effect::Persist { .. }) && !is_full
        });
        if *node != *before {
            node.scratch.promise = Default::default();
            let known = self.numbers.get(node).copied();
            self.scratch.0 = known.unwrap_or_else(|| self.number(self.scratch.1.clone()));
        }
        Stepped { to: self.scratch.0, effects: out.0 }
    }

    fn check(&mut self, from: State, cause: Cause<'_>, stepped: &Stepped) -> Checked {
        let (cluster, before, after) = (self.cluster, self.node(from.memory), self.node(stepped.to));
        let step = RealStep::new(&cluster.config, cause, [&before, &after], &stepped.effects);
        let disk = if step.is_durable() || self.saves_only_peers(from, stepped)? {
            self.on_disk(stepped.to)?
        } else {
            from.disk
        };
        let is_importing =
            MASTERS[cluster.me] == T && after.jobs().iter().any(|job| job.slots.contains(SLOT));
        let is_emptied = MOVING_SLOTS.iter().all(|slot| step.deleted().any(|it| it == *slot));
        let has_keys = (from.has_keys || is_importing) && !is_emptied;
        let disks = [from.disk, disk].map(|it| &*self.nodes[it as usize].0);
        let seen = Seen::new(step, &cluster.terms, disks, [from.has_keys, has_keys], Some(from.history));
        let Some(allowed) = seen.check()? else { return Ok(None) };
        self.checked += 1;
        self.actions = [0, 1].map(|part| self.actions[part] | allowed.actions[part]);
        let was_promoted = from.was_promoted || after.is_master() && !disks[0].is_master();
        Ok(Some(State {
            memory: stepped.to,
            disk,
            has_keys,
            is_unsaved: false,
            was_promoted,
            history: allowed.history,
        }))
    }

    /// As a bound, a save without fsync is durable at once if it changes nothing of the node itself or its records.
    fn saves_only_peers(&mut self, from: State, stepped: &Stepped) -> Result<bool, String> {
        if !stepped.effects.contains(&Effect::Persist { fsync: false }) {
            return Ok(false);
        }
        let [old, new] = [from.disk, self.on_disk(stepped.to)?].map(|it| self.node(it));
        let [was, is] = [old.myself(), new.myself()].map(|it| (it.master, it.config_epoch, &it.slots));
        Ok(was == is && old.handovers() == new.handovers())
    }

    fn save(&mut self, from: State) -> Checked {
        if !from.is_unsaved && self.on_disk(from.memory)? == from.disk {
            return Ok(None);
        }
        let effects = vec![Effect::Persist { fsync: true }];
        self.check(from, Cause::Saved, &Stepped { to: from.memory, effects })
    }

    fn restart(&mut self, from: State, files: Files) -> Checked {
        let (job, slots) = (self.cluster.terms.job, self.cluster.terms.slots.clone());
        let (has_keys, imports) = match (files, MASTERS[self.cluster.me]) {
            (Files::Current, _) => (from.has_keys, self.node(from.memory).job_notices()),
            (Files::Old, S) if !from.history.past => (true, Vec::new()),
            (Files::Old, T) if !from.history.past => (true, vec![Notice::Importing { job, slots }]),
            (Files::Old, _) => return Ok(None),
            (Files::None, _) => (false, Vec::new()),
        };
        let read = Stepped { to: from.disk, effects: Vec::new() };
        let Some(empty) = self.check(State { has_keys: false, ..from }, Cause::Restart, &read)? else {
            return Ok(None);
        };
        let files = (empty, has_keys, imports);
        if let Some(known) = self.starts.get(&files) {
            return Ok(*known);
        }
        let started = self.start(empty, has_keys, &files.2)?;
        Ok(*self.starts.entry(files).or_insert(started))
    }

    fn start(&mut self, mut state: State, mut has_keys: bool, imports: &[Notice]) -> Checked {
        let loaded = (!imports.is_empty()).then(|| Input::Job(JobInput::Loaded(imports.to_vec())));
        for input in loaded.into_iter().chain([Input::Start, Input::Timer(Timer::StartupDelay)]) {
            let from = State { has_keys: std::mem::take(&mut has_keys) || state.has_keys, ..state };
            let stepped = self.step(from, input.clone(), false);
            // The keys of an import come together with its job.
            let is_import = MASTERS[self.cluster.me] == T && matches!(input, Input::Job(_));
            let Some(next) =
                self.check(if is_import { state } else { from }, Cause::Input(&input), &stepped)?
            else {
                return Ok(None);
            };
            state = next;
        }
        Ok(Some(state))
    }

    fn node(&self, number: u32) -> Rc<NodeState> {
        Rc::clone(&self.nodes[number as usize].0)
    }

    fn beginning(&mut self, node: NodeState) -> u32 {
        let number = self.number(node);
        if self.cluster.me == S && !self.beginnings.contains(&number) {
            self.beginnings.push(number);
        }
        number
    }

    fn number(&mut self, node: NodeState) -> u32 {
        *self.numbers.entry(Rc::new(node)).or_insert_with_key(|node| {
            self.nodes.push((Rc::clone(node), None));
            self.nodes.len() as u32 - 1
        })
    }

    fn on_disk(&mut self, memory: u32) -> Result<u32, String> {
        if let Some(disk) = self.nodes[memory as usize].1 {
            return Ok(disk);
        }
        let disk = self.number(self.cluster.read_again(&self.node(memory))?);
        Ok(*self.nodes[memory as usize].1.insert(disk))
    }
}
