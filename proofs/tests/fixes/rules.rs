//! The fixes that are no switches. Each stands in front of the built-in rules.

use std::collections::BTreeSet;

use slotproof_model::check::world::Extension;
use slotproof_model::migration::{Job, JobCommand, JobEffect, JobInput, Role, Stage};
use slotproof_model::{Body, Command, Effect, Input, OwnRule, Reply, SetSlot, Slot, Turn};

/// Returns an extension with the rule of this name.
pub(super) fn named(name: &str) -> Extension {
    let rule = match name {
        "no_cancel_after_grant" => Rule::OfJobs(no_cancel_after_grant),
        "one_direction" => Rule::OfJobs(one_direction),
        "grant_is_for_target" => Rule::OfBus(grant_is_for_target),
        "failed_task_trims" => Rule::OfBus(failed_task_trims),
        "current_epoch_is_saved" => Rule::OfBus(current_epoch_is_saved),
        "candidate_gets_update" => Rule::OfBus(candidate_gets_update),
        "replica_keeps_import" => Rule::OfBus(replica_keeps_import),
        "promotion_trims_lost_slots" => return Extension::new().rule(PromotionTrimsLostSlots),
        _ => panic!("no rule {name}"),
    };
    Extension::new().rule(rule)
}

/// One type for all rules without a memory, so that the generic code is compiled once.
enum Rule {
    OfBus(fn(&mut Turn<'_>, Input)),
    OfJobs(fn(&mut Turn<'_>, JobInput)),
}

impl OwnRule for Rule {
    type Memory = ();

    fn step(&self, node: &mut Turn<'_>, (): &mut (), input: Input) {
        match self {
            Self::OfBus(rule) => rule(node, input),
            Self::OfJobs(_) => node.built_in(input),
        }
    }

    fn job_step(&self, node: &mut Turn<'_>, (): &mut (), input: JobInput) {
        match self {
            Self::OfJobs(rule) => rule(node, input),
            Self::OfBus(_) => node.built_in_job(input),
        }
    }
}

fn no_cancel_after_grant(node: &mut Turn<'_>, input: JobInput) {
    use JobCommand::{Cancel, CancelSlotMigrations};
    let has_granted = |job: &Job| matches!(job.stage, Stage::Granted | Stage::StreamEnded);
    if matches!(input, JobInput::Command { command: CancelSlotMigrations | Cancel(_), .. })
        && node.state().jobs().iter().any(has_granted)
    {
        node.effects().push(Effect::Reply(Reply::Error("The slots are granted already".into())));
    } else {
        node.built_in_job(input);
    }
}

fn one_direction(node: &mut Turn<'_>, input: JobInput) {
    let is = |role| node.state().jobs().iter().any(|job| job.role == role);
    match input {
        JobInput::Opened(_) if is(Role::Source) => {
            node.job_effects().push(JobEffect::Refuse("Slot export in progress.".into()));
        }
        JobInput::Command { command: JobCommand::MigrateSlots(_), .. } if is(Role::Target) => {
            node.effects().push(Effect::Reply(Reply::Error("Slot import in progress.".into())));
        }
        _ => node.built_in_job(input),
    }
}

/// For the claim of another node, a job goes back to the stage before its grant. There the epochs decide.
fn grant_is_for_target(node: &mut Turn<'_>, input: Input) {
    let Input::Receive { message, .. } = &input else { return node.built_in(input) };
    let (claimant, slots) = match &message.body {
        Body::Update { node, slots, .. } => (*node, slots),
        _ => (message.header.sender, &message.header.slots),
    };
    let mut jobs = node.state().jobs().to_vec();
    jobs.retain(|job| {
        job.stage == Stage::Granted
            && job.peer != Some(claimant)
            && job.slots.iter().any(|slot| slots.contains(slot))
    });
    for job in &jobs {
        node.set_stage(job.name, Stage::Paused);
    }
    node.built_in(input);
    for job in &jobs {
        node.set_stage(job.name, Stage::Granted);
    }
}

fn failed_task_trims(node: &mut Turn<'_>, input: Input) {
    let is_unfinished = |job: &&Job| job.role == Role::Source && job.stage != Stage::StreamEnded;
    let job = node.state().jobs().iter().find(is_unfinished).cloned();
    let is_message = matches!(input, Input::Receive { .. });
    node.built_in(input);
    let me = node.state().myself().clone();
    let Some(job) = job.filter(|_| is_message && me.is_master()) else { return };
    for slot in job.slots.iter_beyond(&me.slots) {
        if node.keys().keys_in_slot(slot) > 0 && !node.effects().contains(&Effect::DropKeys(slot)) {
            node.effects().push(Effect::DropKeys(slot));
        }
    }
}

fn current_epoch_is_saved(node: &mut Turn<'_>, input: Input) {
    let before = node.state().current_epoch();
    node.built_in(input);
    if node.state().current_epoch() > before {
        node.effects().push(Effect::Persist { fsync: true });
    }
}

/// With the epoch of the UPDATE, the next heartbeat of the candidate is no longer dropped.
fn candidate_gets_update(node: &mut Turn<'_>, input: Input) {
    node.built_in(input.clone());
    let state = node.state();
    if let Input::Receive { message, .. } = input
        && message.body == Body::AuthRequest
        && state.peer(&message.header.sender).is_some_and(|sender| sender.is_master())
        && let Some(heir) = message.header.master.and_then(|id| state.peer(&id))
        && heir.is_master()
        && heir.config_epoch > message.header.config_epoch
    {
        let mut slots = heir.slots.clone();
        for slot in state.not_claiming().iter() {
            slots.remove(slot);
        }
        let update = Body::Update { node: heir.id, config_epoch: heir.config_epoch, slots };
        node.send(message.header.sender, update);
    }
}

/// The built-in rules end the import when the master claims the slot.
fn replica_keeps_import(node: &mut Turn<'_>, input: Input) {
    if let Input::Command { command: Command::SetSlot { slots, action: SetSlot::Node(Ok(owner)) }, .. } =
        &input
        && node.state().myself().master == Some(*owner)
        && slots.iter().all(|slot| node.state().importing().contains_key(slot))
    {
        let reply = node.preview(input).1.reply().cloned();
        node.effects().extend(reply.map(Effect::Reply));
    } else {
        node.built_in(input);
    }
}

struct PromotionTrimsLostSlots;

impl OwnRule for PromotionTrimsLostSlots {
    /// The slots that this replica has seen its master lose.
    type Memory = BTreeSet<Slot>;

    fn step(&self, node: &mut Turn<'_>, lost: &mut Self::Memory, input: Input) {
        let master = node.state().myself().master.and_then(|id| node.state().peer(&id));
        lost.extend(master.iter().flat_map(|master| master.slots.iter()));
        node.built_in(input);
        let state = node.state();
        let head = state.myself().master.unwrap_or(state.me());
        lost.retain(|slot| state.owner(*slot).is_some_and(|owner| owner.id != head));
        if state.myself().is_master() {
            let keys = node.keys();
            let with_keys = std::mem::take(lost).into_iter().filter(|slot| keys.keys_in_slot(*slot) > 0);
            node.effects().extend(with_keys.map(Effect::DropKeys));
        }
    }
}
