//! The shell of a node in a world. It makes the inputs of the protocol core and executes its
//! effects, as `node/src/cluster` does for a real node.

pub(super) mod executed;
mod inputs;
pub(super) mod jobs;
mod messages;
mod names;
mod outcome;
mod promises;

use std::sync::Arc;

pub(crate) use inputs::{ALL_DATA, In, Pick};
pub(crate) use messages::{HeaderContent, Sent};
pub(crate) use names::{by_ip, placeholder_number, position_of};
pub(crate) use outcome::{
    BREAKS_PROMISE, OF_ELECTIONS, Outcome, S5_APPLIES, S10_APPLIES, S16_APPLIES, WRONG,
};

use self::executed::Executed;
use self::jobs::{ForJobs, Stepping};
use self::names::bit;
use super::state::{Actor, FULL_DISK};
use super::store::contents::{Contents, Facts};
use crate::check::properties::NodeStep;
use crate::config::{Config, Keyspace};
use crate::effect::{Effect, Effects, Stamp};
use crate::input::Input;
use crate::migration::{JobInput, JobTimer, Notice};
use crate::state::NodeState;
use crate::types::files::Progress;
use crate::types::slot::Slot;
use crate::views;
use crate::vocabulary::command::Command;

/// What the shell of a node holds beyond what the node's state implies. Usually that is nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Shell {
    /// What the effects have set, if it violates S16.
    pub(crate) differing: Option<Arc<Executed>>,
    /// The sources of recent imports that ended more than one node timeout ago, as bits.
    pub(crate) old_imports: u8,
    /// Whether the node is a replica that gets open slots from its master, and has not synchronised
    /// with that master yet.
    pub(crate) awaits_full_sync: bool,
    /// Whether such a replica has only followed a failover in its shard, and can try a partial one.
    pub(crate) may_continue: bool,
    /// The position whose address a replica dials, if its table has another one for its master.
    pub(crate) dials: Option<u8>,
    /// The imports in the data files of a node that starts, in a world with streams.
    pub(crate) imports: Vec<Notice>,
    pub(crate) found: Option<FoundFiles>,
}

/// What a node that starts tells its views of its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct FoundFiles {
    pub(crate) reach: Option<Progress>,
    pub(crate) is_cut: bool,
    pub(crate) files: views::Files,
}

/// A step of a node with all details, which the properties of steps read.
pub(crate) struct Taken {
    pub(crate) before: Arc<NodeState>,
    /// `None` for a restart from disk.
    pub(crate) input: Option<Input>,
    pub(crate) after: NodeState,
    pub(crate) effects: Effects,
    unsaved: bool,
    pub(crate) unrefined: Option<String>,
    asked_by: Option<(u8, u8)>,
    /// The shell before it executes the effects.
    shell: Executed,
}

impl Taken {
    /// Returns the step in the form that the properties take.
    pub(crate) fn as_step<'a>(&'a self, name: &'a str, config: &'a Config) -> NodeStep<'a> {
        let Self { before, input, after, effects, .. } = self;
        NodeStep { name, config, before, input: input.as_ref(), after, effects }
    }
}

/// The keys of a node, as bits.
struct Mask<'a> {
    slots: &'a [u16],
    mask: u8,
}

impl Keyspace for Mask<'_> {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        let here = |k: usize| self.mask >> k & 1 == 1 && self.slots[k] == u16::from(slot);
        (0..self.slots.len()).filter(|&k| here(k)).count() as u64
    }

    fn total_keys(&self) -> u64 {
        self.mask.count_ones().into()
    }
}

impl Contents {
    pub(crate) fn keyspace(&self, mask: u8) -> impl Keyspace {
        Mask { slots: &self.key_slots, mask: mask & !FULL_DISK }
    }

    /// Returns a content for which the import from this source is older than the node timeout.
    pub(crate) fn with_old_import(&self, id: u32, source: usize) -> u32 {
        let Facts { state, shell, .. } = self.facts(id);
        self.intern_with(
            NodeState::clone(state),
            Shell { old_imports: shell.old_imports | 1 << source, ..shell.clone() },
        )
    }

    /// Takes the step with the protocol core.
    pub(crate) fn take(&self, actor: Actor, key: In) -> Taken {
        self.take_input(actor, key, self.input(actor, key), &self.configs[actor.at])
    }

    fn take_input(&self, Actor { at, state, mask }: Actor, key: In, input: Input, config: &Config) -> Taken {
        let keys = self.keyspace(mask);
        let before = Arc::clone(&self.facts(state).state);
        let mut after = match key {
            In::Restart(saved) => {
                let mut started = self.saved.get(saved).load(config);
                started.outdated = self.starts_outdated[at] && started.myself().is_replica();
                started.own_rule = before.own_rule.as_ref().map(|own| own.restarted());
                self.mistake.into_iter().for_each(|mistake| started.seed_mistake(mistake));
                started
            }
            _ => NodeState::clone(&before),
        };
        // Stored states are equal whatever their scratch says, so the step must not depend on it.
        after.scratch.routes_changed = false;
        after.scratch.has_no_offsets = !self.streams;
        let mut shell = match (key, &self.facts(state).shell.differing) {
            (In::Restart(_), _) => Executed::at_start(&after),
            (_, Some(differing)) => Executed::clone(differing),
            (_, None) => Executed::implied_by(&before),
        };
        shell.begin_step(&before, &input);
        let mut effects = Effects::new();
        let is_disk_full = mask & FULL_DISK != 0;
        let must_save = matches!(input, Input::Start | Input::Command { command: Command::SaveConfig, .. });
        let skips_save = is_disk_full && self.best_effort_saves[at] && !must_save;
        let mut step = Stepping {
            node: &mut after,
            config,
            configs: &self.configs,
            keys: &keys,
            effects: &mut effects,
            is_disk_full: is_disk_full && !skips_save,
            unsaved: false,
            unrefined: None,
        };
        if let In::Restart(_) = key {
            if let Some(FoundFiles { reach, is_cut, files }) = self.facts(state).shell.found {
                step.give_view(views::Input::Loaded { reach, is_cut });
                step.give_view(views::Input::Started(files));
            }
            step.load_files(if self.streams {
                self.facts(state).shell.imports.clone()
            } else {
                before.job_notices()
            });
        }
        if matches!(key, In::Job(id) if matches!(self.job_inputs.get(id), ForJobs::AfterFsync(_))) {
            step.give_view(views::Input::Boot(None));
        }
        step.give(match key {
            In::Repeats(_) | In::FullSync(_) => Input::FromMaster(Box::new(input.clone())),
            _ => input.clone(),
        });
        if let In::Job(id) = key
            && let ForJobs::Stall(job) = *self.job_inputs.get(id)
        {
            step.give(Input::Job(JobInput::Timer { job, timer: JobTimer::Pause }));
        }
        if !self.streams {
            step.finish();
        }
        let Stepping { mut unsaved, unrefined, .. } = step;
        if skips_save {
            unsaved = effects.0.extract_if(.., |it| matches!(it, Effect::Persist { .. })).count() > 0;
        }
        let asked_by = match (&input, key) {
            (Input::Receive { message, .. }, In::HandshakeRequest(_, of)) => {
                position_of(&message.header.sender).map(|from| (from, of))
            }
            _ => None,
        };
        let input = (!matches!(key, In::Restart(_))).then_some(input);
        Taken { before, input, after, effects, unsaved, unrefined, asked_by, shell }
    }

    pub(crate) fn compute(&self, actor: Actor, key: In) -> Outcome {
        let (taken, config) = (self.take(actor, key), &self.configs[actor.at]);
        let (mut outcome, differing) = self.execute_all(&taken, config);
        outcome.broken = self.broken_promises(&self.promises, actor, key, &taken, config);
        if !outcome.broken.is_empty() {
            outcome.wrong |= BREAKS_PROMISE;
        }
        let old_imports =
            self.facts(actor.state).shell.old_imports & sources(&taken.after) & !stamped(&taken.effects);
        let replicates_setslot = |node: usize| self.configs[node].rules.setslot_is_replicated;
        let awaits_full_sync = match outcome.replicates {
            Some(master) => {
                replicates_setslot(actor.at) && master.is_some_and(|m| replicates_setslot(m.into()))
            }
            None => self.facts(actor.state).shell.awaits_full_sync && !matches!(key, In::FullSync(_)),
        };
        let before = &self.facts(actor.state).shell;
        let may_continue = awaits_full_sync
            && (before.may_continue || !before.awaits_full_sync)
            && !outcome.joins_shard
            && !matches!(key, In::Restart(_));
        let mut dials = None;
        if self.keeps_dialling[actor.at] && outcome.replicates.is_none() && !matches!(key, In::Restart(_)) {
            let recorded = |it: &NodeState| by_ip(&it.peer(&it.myself().master?)?.address);
            let now = recorded(&taken.after);
            dials = before
                .dials
                .or(recorded(&self.facts(actor.state).state))
                .filter(|it| now.is_some_and(|now| now != *it));
        }
        outcome.to = self.intern_with(
            taken.after,
            Shell { differing, old_imports, awaits_full_sync, may_continue, dials, ..Shell::default() },
        );
        outcome.epoch_beyond = self.facts(outcome.to).epoch_beyond;
        outcome
    }
}

impl Facts {
    /// Returns the sources of imports that ended less than one node timeout ago, as bits.
    pub(crate) fn fresh_imports(&self) -> u8 {
        let stamped = match &self.shell.differing {
            Some(shell) => shell.imports.iter().fold(0, |all, (_, source)| all | bit(source)),
            None => sources(&self.state),
        };
        stamped & !self.shell.old_imports
    }
}

/// Returns the sources of a node's recent imports, as bits.
fn sources(state: &NodeState) -> u8 {
    state.recent_imports().values().fold(0, |all, source| all | bit(source))
}

/// Returns the nodes from which an import has just ended, as bits.
fn stamped(effects: &Effects) -> u8 {
    effects.0.iter().fold(0, |all, effect| match effect {
        Effect::Stamp { node, stamp: Stamp::TookOver } => all | bit(node),
        _ => all,
    })
}
