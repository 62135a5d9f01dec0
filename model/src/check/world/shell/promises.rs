//! Lets the promises judge the steps of a node, and the steps that it would take for other inputs.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::{In, Mask, Taken};
use crate::check::meanings::property_in_words;
use crate::check::properties::promises::probes::{self, Probe};
use crate::check::properties::promises::{OF_STEPS, Observed, Promise, sequences};
use crate::check::scenario::{MAX_NODES, node_id};
use crate::check::world::state::{Actor, FULL_DISK};
use crate::check::world::store::contents::Contents;
use crate::check::world::store::reads::Reading;
use crate::config::Config;
use crate::effect::Effect;
use crate::input::Input;
use crate::types::slot::Slot;
use crate::vocabulary::command::{Command, SetSlot};

/// The code of each broken promise, and what the node has done wrong.
pub(crate) type Broken = Vec<(&'static str, &'static str)>;

impl Contents {
    pub(super) fn broken_promises(
        &self,
        promises: &[&Promise],
        actor: Actor,
        key: In,
        taken: &Taken,
        config: &Config,
    ) -> Broken {
        let step = Observed {
            config,
            old: &taken.before,
            input: taken.input.as_ref().unwrap_or(&Input::Start),
            new: &taken.after,
            effects: &taken.effects.0,
            keys: &Mask { slots: &self.key_slots, mask: actor.mask & !FULL_DISK },
            is_unsaved: taken.unsaved,
            votes_leave_early: self.votes_leave_early[actor.at],
            is_from_master: matches!(key, In::Repeats(_) | In::FullSync(_)),
        };
        promises.iter().filter_map(|it| Some((it.code, it.judge(&step).err()?))).collect()
    }

    /// Says which input would make a node break a promise. The node is the missing subject of the sentence.
    pub(crate) fn failed_probe(&self, actor: Actor) -> Option<&str> {
        let first_failure = || {
            let (facts, config, stranger) =
                (self.facts(actor.state), &self.configs[actor.at], node_id(MAX_NODES));
            let (other, with_other) = probes::with_other_settings(&facts.state, config, stranger);
            (probes::all(&facts.state, stranger).iter().find_map(|it| self.probe(actor, it, config)))
                .or_else(|| with_other.iter().find_map(|it| self.probe(actor, it, &other)))
                .or_else(|| sequences::first_failure(&facts.state, config, stranger))
                .or_else(|| {
                    probes::gossip_names_all(&facts.state, config)
                        .and(probes::data_ages_in_time())
                        .err()
                        .map(Into::into)
                })
        };
        self.watch.note(actor.state, Reading::All);
        self.probed.answer((actor.state, actor.mask.into()), |_| first_failure()).as_deref()
    }

    /// Judges one probe, and once more with a full disk if it needs fsync.
    fn probe(&self, actor: Actor, probe @ (words, input): &Probe, config: &Config) -> Option<String> {
        let is_full_sync = config.rules.setslot_is_replicated && matches!(input, Input::MasterSlots(_));
        let key = if is_full_sync { In::FullSync(0) } else { In::BeforeSleep };
        let condition = || {
            let detail = match input {
                Input::Command { command, .. } => format!(" {}", command_in_words(command)),
                Input::Receive { message, .. } => format!(" from {}", message.header.sender),
                _ => String::new(),
            };
            let disk = if actor.mask & FULL_DISK == 0 { "" } else { " and its disk is full" };
            format!("if its next input is {words}{detail}{disk}")
                .replace(node_id(MAX_NODES).as_str(), "a stranger")
        };
        // The step works on a copy, so a panic leaves nothing half changed.
        let Ok(taken) = catch_unwind(AssertUnwindSafe(|| self.take_input(actor, key, input.clone(), config)))
        else {
            return Some(format!("panics {}", condition()));
        };
        if is_known_bug(&taken, config) {
            return None;
        }
        let mut broken = self.broken_promises(&OF_STEPS.each_ref(), actor, key, &taken, config);
        // If effects differ already, S16 reports that.
        if self.facts(actor.state).shell.differing.is_none() && self.execute_all(&taken, config).1.is_some() {
            broken.push(("S16", "leaves out an effect"));
        }
        let Some((code, wrong)) = broken.first() else {
            let saves =
                actor.mask & FULL_DISK == 0 && taken.effects.0.contains(&Effect::Persist { fsync: true });
            return saves
                .then(|| self.probe(Actor { mask: actor.mask | FULL_DISK, ..actor }, probe, config))?;
        };
        Some(format!("{wrong} {}. That breaks the promise that {}", condition(), property_in_words(code)))
    }
}

/// Returns whether a probe meets one of two bugs of Redis, which would hide all other results. A former winner
/// that becomes a replica wins again with its old votes (H28). A replica that a heartbeat promotes goes on
/// replicating (`redis8-half-promoted`).
fn is_known_bug(Taken { before, after, input, effects, .. }: &Taken, Config { rules, .. }: &Config) -> bool {
    let stops_replicating = effects.0.contains(&Effect::Replicate(None));
    let is_half_promoted = rules.own_heartbeat_sets_role
        && !rules.demotion_ends_replication
        && matches!(input, Some(Input::Receive { .. }))
        && !stops_replicating;
    let follows = effects.0.iter().any(|it| matches!(it, Effect::Replicate(Some(_))));
    after.is_master()
        && (rules.old_votes_count && follows && stops_replicating || !before.is_master() && is_half_promoted)
}

fn command_in_words(command: &Command) -> String {
    let list = |slots: &[Slot]| Vec::from_iter(slots.iter().map(Slot::to_string)).join(" ");
    match command {
        Command::SetSlot { slots, action: SetSlot::Migrating(Ok(id)) } => {
            format!("SETSLOT {} MIGRATING {id}", list(slots))
        }
        Command::SetSlot { slots, action: SetSlot::Importing(Ok(id)) } => {
            format!("SETSLOT {} IMPORTING {id}", list(slots))
        }
        Command::SetSlot { slots, action: SetSlot::Node(Ok(id)) } => {
            format!("SETSLOT {} NODE {id}", list(slots))
        }
        Command::SetSlot { slots, .. } => format!("SETSLOT {} STABLE", list(slots)),
        Command::AddSlots(named) => format!("ADDSLOTS {}", list(&named.slots)),
        Command::DelSlots(named) => format!("DELSLOTS {}", list(&named.slots)),
        Command::Forget(Ok(id)) => format!("FORGET {id}"),
        Command::Replicate(Ok(id)) => format!("REPLICATE {id}"),
        other => format!("{other:?}"),
    }
}
