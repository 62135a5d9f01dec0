//! The fixes that are no switches. Each stands in front of the built-in rules.

use std::collections::{BTreeMap, BTreeSet};

use slotproof_model::check::world::Extension;
use slotproof_model::migration::{Job, JobCommand, JobEffect, JobInput, Message, Role, Stage};
use slotproof_model::{
    Body, Command, Denial, Effect, ElectionStage, Epoch, Failover, Input, Link, NodeState, Note, OwnRule,
    Peer, Reply, SetSlot, Slot, Turn,
};

/// Returns an extension with the rule of this name, or without a rule if the name is empty.
pub(super) fn named(name: &str) -> Extension {
    let rule = match name {
        "" => return Extension::new(),
        "no_cancel_after_grant" => Rule::OfJobs(no_cancel_after_grant),
        "one_direction" => Rule::OfJobs(one_direction),
        "import_deletes_stray_keys" => Rule::OfJobs(import_deletes_stray_keys),
        "import_ends_in_pause" => Rule::AfterEach(import_ends_in_pause),
        "failed_task_trims" => Rule::OfBus(failed_task_trims),
        "current_epoch_is_saved" => Rule::OfBus(current_epoch_is_saved),
        "own_epoch_stays" => Rule::OfBus(own_epoch_stays),
        "heartbeat_closes_no_circle" => Rule::OfBus(heartbeat_closes_no_circle),
        "candidate_gets_update" => Rule::OfBus(candidate_gets_update),
        "replica_keeps_import" => Rule::OfBus(replica_keeps_import),
        "failover_needs_data" => Rule::OfBus(failover_needs_data),
        "grant_is_for_new_claim" => return Extension::new().rule(GrantIsForNewClaim),
        "request_waits_for_fail" => return Extension::new().rule(RequestWaitsForFail),
        "asks_again_with_slots" => return Extension::new().rule(AsksAgainWithSlots),
        "promotion_trims_lost_slots" => return Extension::new().rule(PromotionTrimsLostSlots),
        _ => panic!("no rule {name}"),
    };
    Extension::new().rule(rule)
}

/// Adds the property of this name, unless the name is empty. It states a fault that no question can state.
pub(super) fn with_property(extension: Extension, name: &str) -> Extension {
    match name {
        "" => extension,
        "any circle" => extension.always(name, |cluster| {
            let node = cluster.live().find(|node| has_circle(node.state))?;
            Some(format!("{} records a circle of replicas", node.name))
        }),
        "a vote without FAIL" => extension.each_step(name, |step| {
            let node = step.node.as_ref()?;
            let candidate = node.effects.0.iter().find_map(|effect| match effect {
                Effect::Log(Note::Voted { candidate, .. }) => node.after.peer(candidate),
                _ => None,
            })?;
            (!node.after.peer(&candidate.master?)?.is_fail())
                .then(|| format!("{} votes against a master that it has not marked FAIL", node.name))
        }),
        _ => panic!("no property {name}"),
    }
}

/// One type for all rules without a memory, so that the generic code is compiled once.
enum Rule {
    OfBus(fn(&mut Turn<'_>, Input)),
    OfJobs(fn(&mut Turn<'_>, JobInput)),
    AfterEach(fn(&mut Turn<'_>)),
}

impl OwnRule for Rule {
    type Memory = ();

    fn step(&self, node: &mut Turn<'_>, (): &mut (), input: Input) {
        match (self, input) {
            (Self::OfJobs(rule), Input::Job(input)) => rule(node, input),
            (Self::OfJobs(_), input) | (Self::OfBus(_), input @ Input::Job(_)) => node.built_in(input),
            (Self::OfBus(rule), input) => rule(node, input),
            (Self::AfterEach(rule), input) => {
                node.built_in(input);
                rule(node);
            }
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
        node.built_in(Input::Job(input));
    }
}

fn one_direction(node: &mut Turn<'_>, input: JobInput) {
    let is = |role| node.state().jobs().iter().any(|job| job.role == role);
    match input {
        JobInput::Opened(_) if is(Role::Source) => {
            node.effects().push(Effect::Job(JobEffect::Refuse("Slot export in progress.".into())));
        }
        JobInput::Command { command: JobCommand::MigrateSlots(_), .. } if is(Role::Target) => {
            node.effects().push(Effect::Reply(Reply::Error("Slot import in progress.".into())));
        }
        _ => node.built_in(Input::Job(input)),
    }
}

/// The built-in rules refuse this import. The next one finds empty slots.
fn import_deletes_stray_keys(node: &mut Turn<'_>, input: JobInput) {
    node.built_in(Input::Job(input.clone()));
    if let JobInput::Opened(Message::Establish { slots, .. }) = input
        && let Some(crash) =
            node.effects().iter_mut().find(|it| matches!(it, Effect::Job(JobEffect::Abort(_))))
    {
        *crash = Effect::Job(JobEffect::DeleteKeys(slots));
    }
}

fn import_ends_in_pause(node: &mut Turn<'_>) {
    node.effects()
        .retain(|it| !matches!(it, Effect::Job(JobEffect::Abort(text)) if text.contains("isPausedActions")));
}

fn failover_needs_data(node: &mut Turn<'_>, input: Input) {
    let is_plain =
        matches!(input, Input::Command { command: Command::Failover(Failover::Agreed { .. }), .. });
    if is_plain && node.state().myself().is_replica() && node.state().is_outdated() {
        node.effects().push(Effect::Reply(Reply::Error("The replica is not synchronised".into())));
    } else {
        node.built_in(input);
    }
}

fn own_epoch_stays(node: &mut Turn<'_>, input: Input) {
    let me = node.state().myself();
    let (id, epoch) = (me.id, me.config_epoch);
    let applies = me.is_master() && matches!(input, Input::Receive { .. });
    node.built_in(input);
    if applies && node.state().myself().config_epoch < epoch {
        node.set_config_epoch(id, epoch);
    }
}

/// Such a heartbeat is read as if it had the role, the epoch and the slots that are recorded for its sender.
fn heartbeat_closes_no_circle(node: &mut Turn<'_>, input: Input) {
    let mut read = input.clone();
    if let Input::Receive { message, .. } = &mut read
        && let Some(sender) = node.state().peer(&message.header.sender)
        && message.header.master.is_some_and(|master| Some(master) != sender.master)
        && has_circle(&node.preview(input).0)
    {
        message.header.master = sender.master;
        message.header.config_epoch = sender.config_epoch;
        message.header.slots = sender.slots.clone();
    }
    node.built_in(read);
}

/// Whether `clusterNodeGetMaster` loops for some node in this table.
fn has_circle(state: &NodeState) -> bool {
    state.peers().iter().any(|first| {
        std::iter::successors(Some(first), |it| state.peer(&it.master?)).nth(state.peers().len()).is_some()
    })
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
        node.send(message.header.sender, update_about(heir, state));
    }
}

fn update_about(owner: &Peer, state: &NodeState) -> Body {
    let mut slots = owner.slots.clone();
    for slot in state.not_claiming().iter() {
        slots.remove(slot);
    }
    Body::Update { node: owner.id, config_epoch: owner.config_epoch, slots }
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

/// A grant is only for the target, and for an epoch above the one at which the source has got the slot.
/// For any other claim the job goes back to the stage before its grant. There the epochs decide.
struct GrantIsForNewClaim;

impl OwnRule for GrantIsForNewClaim {
    /// The config epoch at which this node has got each of its slots, since its start.
    type Memory = BTreeMap<Slot, Epoch>;

    fn step(&self, node: &mut Turn<'_>, got_at: &mut Self::Memory, input: Input) {
        let mut jobs = Vec::new();
        if let Input::Receive { message, .. } = &input {
            let (claimant, epoch, slots) = match &message.body {
                Body::Update { node, config_epoch, slots } => (*node, *config_epoch, slots),
                _ => (message.header.sender, message.header.config_epoch, &message.header.slots),
            };
            for job in node.state().jobs().iter().filter(|job| job.stage == Stage::Granted) {
                let is_meant = |slot| job.peer == Some(claimant) && got_at.get(&slot) < Some(&epoch);
                if job.slots.iter().any(|slot| slots.contains(slot) && !is_meant(slot)) {
                    jobs.push(job.name);
                }
            }
        }
        for &job in &jobs {
            node.set_stage(job, Stage::Paused);
        }
        noting_new_slots(node, got_at, |node| node.built_in(input));
        for &job in &jobs {
            node.set_stage(job, Stage::Granted);
        }
    }
}

fn noting_new_slots(
    node: &mut Turn<'_>,
    got_at: &mut BTreeMap<Slot, Epoch>,
    step: impl FnOnce(&mut Turn<'_>),
) {
    let before = node.state().myself().slots.clone();
    step(node);
    let me = node.state().myself();
    got_at.retain(|slot, _| me.slots.contains(*slot));
    got_at.extend(me.slots.iter_beyond(&before).map(|slot| (slot, me.config_epoch)));
}

/// A candidate that has claimed no slots repeats its requests once, when it learns the slots of its master.
struct AsksAgainWithSlots;

impl OwnRule for AsksAgainWithSlots {
    /// The flag FORCEACK of the requests of the current election, if they had no slots.
    type Memory = Option<bool>;

    fn step(&self, node: &mut Turn<'_>, slotless: &mut Self::Memory, input: Input) {
        node.built_in(input.clone());
        // The switches let a voter tell the slots only of a master that is FAIL. The best candidate asks earlier.
        if let Input::Receive { message, .. } = input
            && message.body == Body::AuthRequest
            && message.header.slots.is_empty()
            && let Some(master) = message.header.master.and_then(|id| node.state().peer(&id))
            && master.is_master()
            && master.slot_count > 0
            && !master.is_fail()
        {
            node.send(message.header.sender, update_about(master, node.state()));
        }
        for effect in node.effects() {
            if let Effect::Send { message, .. } = effect
                && message.body == Body::AuthRequest
            {
                *slotless = message.header.slots.is_empty().then_some(message.header.force_ack);
            }
        }
        let (state, election) = (node.state(), node.state().election());
        slotless
            .take_if(|_| election.stage != ElectionStage::Asking || election.epoch != state.current_epoch());
        let master = state.myself().master.and_then(|id| state.peer(&id));
        let Some(force_ack) = slotless.take_if(|_| master.is_some_and(|it| it.slot_count > 0)) else {
            return;
        };
        for voter in Vec::from_iter(state.peers().iter().filter(|it| it.is_master()).map(|it| it.id)) {
            node.send(voter, Body::AuthRequest);
            if let Some(Effect::Send { message, .. }) = node.effects().last_mut() {
                message.header.force_ack = force_ack;
            }
        }
    }
}

/// A voter keeps a request for its vote that is ahead of the FAIL, and reads it again after the FAIL.
struct RequestWaitsForFail;

impl OwnRule for RequestWaitsForFail {
    /// The last such request of the current epoch.
    type Memory = Option<Input>;

    fn step(&self, node: &mut Turn<'_>, kept: &mut Self::Memory, input: Input) {
        node.built_in(input.clone());
        let is_early =
            |it: &Effect| matches!(it, Effect::Log(Note::VoteDenied { why: Denial::MasterIsUp, .. }));
        if node.effects().iter().any(is_early) {
            *kept = Some(input);
        }
        let Some(Input::Receive { link, message, .. }) = kept else { return };
        let (state, header) = (node.state(), &message.header);
        *link = Link::Inbound(Some(header.sender));
        let master = state.peer(&header.sender).and_then(|it| state.peer(&it.master?));
        let master = master.filter(|it| it.id != state.me() && header.current_epoch == state.current_epoch());
        if master.is_none() {
            *kept = None;
        } else if let Some(request) = kept.take_if(|_| master.is_some_and(Peer::is_fail)) {
            node.built_in(request);
        }
    }
}
