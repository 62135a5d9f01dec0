//! The repairs of slots in `fix`. The repairer chooses the owner and the steps, and the operator
//! sends them. This file asks the questions and tells what happens.

use std::rc::Rc;
use std::time::Duration;

use slotproof_model::recipe::{Command, Diagnosis, Step, split_at_recovery};
use slotproof_model::{NodeId, SlotSet};

use super::FixOptions;
use super::halfway::Halfway;
use super::misplaced::left;
use super::moves::{operator, show_warnings};
use super::told::{step, stopped};
use crate::admin::findings::Findings;
use crate::admin::manager::troubles::Holders;
use crate::admin::manager::{
    AGREEMENT, Console, Move, Survey, accepted, forgotten, masterless, not_explored, ranges_text, set_of,
    within,
};
use crate::admin::planner::{CheckedRepair, MoveOptions, PlanFirst, Repairer, evicts_nothing, not_sent};
use crate::admin::reshard::{Gathered, MoveStep, Operator, Transport};
use crate::admin::resp::info_field;
use crate::admin::{Result, failed};

/// What no world of a repair has.
const NOT_IN_WORLDS: &str =
    "faults during the repair, replicas, and which value stays of a key that two nodes have";

/// The repairs of one run of `fix`.
pub(super) struct SlotRepairs<'a> {
    pub(super) how: &'a MoveOptions,
    pub(super) options: &'a FixOptions,
    repairer: Repairer,
    /// Whether a verdict was printed.
    has_verdict: bool,
    /// Why keys may be lost, be stale or have come back.
    pub(super) doubts: Vec<String>,
}

impl<'a> SlotRepairs<'a> {
    pub(super) fn new(how: &'a MoveOptions, options: &'a FixOptions) -> Self {
        let time = if how.plan_first == PlanFirst::Nothing { Duration::ZERO } else { how.plan_time };
        Self { how, options, repairer: Repairer::new(time), has_verdict: false, doubts: Vec::new() }
    }

    /// Reads the troubles of a survey in which these keys were counted. Returns an operator for it.
    pub(super) fn look(&mut self, survey: &mut Survey, keys: Holders) -> Result<Operator> {
        self.repairer.look(survey, keys)?;
        operator(survey, self.how)
    }

    /// Returns the checked steps that leave a slot with this owner. Prints their verdict the first time.
    pub(super) fn checked(
        &mut self,
        console: &mut dyn Console,
        slot: u16,
        owner: NodeId,
    ) -> Result<Rc<CheckedRepair>> {
        let (repair, is_new) = self.repairer.check(slot, owner);
        if self.options.is_planned && !repair.destroys_nothing() {
            return Err(not_sent(repair));
        }
        if is_new {
            console.event(&repair.as_ref().into());
            if !repair.is_split() && !std::mem::replace(&mut self.has_verdict, true) {
                not_explored(console, NOT_IN_WORLDS);
            }
        }
        Ok(repair)
    }

    /// Repeats the plan's check for evictions, which has not seen a slot if another repair came first.
    pub(super) fn has_room(
        &mut self,
        console: &mut dyn Console,
        survey: &mut Survey,
        slot: u16,
    ) -> Result<()> {
        let Some(owner) = self.repairer.owner(survey, slot).filter(|_| self.options.is_planned) else {
            return Ok(());
        };
        evicts_nothing(survey, &self.checked(console, slot, owner)?.steps, &set_of([slot]))
    }

    /// Repairs slots with several owners: one of them gets all keys, and remains the only owner.
    pub(super) fn several_owners(
        &mut self,
        console: &mut dyn Console,
        survey: &mut Survey,
        slots: &[u16],
    ) -> Result<()> {
        let keys = count(survey, slots)?;
        let mut operator = self.look(survey, keys)?;
        for (done, slot) in slots.iter().enumerate() {
            console.step(format_args!("Fixing multiple owners for slot {slot}..."));
            self.has_room(console, survey, *slot)?;
            self.gather(console, survey, &mut operator, *slot, (done, slots.len()))?;
        }
        Ok(())
    }

    /// Assigns slots without an owner. Keys at other masters stay there in an open slot, because the
    /// cluster is down until all slots have an owner.
    pub(super) fn cover(
        &mut self,
        console: &mut dyn Console,
        survey: &mut Survey,
        gives_up_masters: bool,
    ) -> Result<()> {
        console.step(format_args!("Fixing slots coverage..."));
        let keys = count(survey, &survey.uncovered().iter().map(u16::from).collect::<Vec<_>>())?;
        let mut groups: [Vec<u16>; 3] = Default::default();
        keys.iter().for_each(|(slot, held)| groups[held.len().min(2)].push(*slot));
        let keyless = set_of(groups[0].iter().copied());
        masterless::not_at_replicas(survey, &keyless)?;
        if !keyless.is_empty() && !gives_up_masters {
            forgotten::none_is_left_out(survey, &keyless)?;
        }
        let risk = survey.advice_without_slots().map_or(forgotten::UNSEEN.into(), |advice| advice + ".");
        console.warn(format_args!("{risk}"));
        let has_consent = gives_up_masters || self.options.accept_empty_slots;
        if self.how.yes && !has_consent && forgotten::needs_consent(survey, &keyless) {
            return Err(failed(forgotten::CONSENT));
        }
        let mut operator = self.look(survey, keys)?;
        let mut declined = false;
        let texts = [
            ("have no keys across the cluster", "covering with a random node"),
            ("have keys in just one node", "covering with those nodes"),
            ("have keys in multiple nodes", "moving keys into a single node"),
        ];
        for (group, (what, remedy)) in groups.into_iter().zip(texts).filter(|(group, _)| !group.is_empty()) {
            let set = set_of(group.iter().copied());
            console.say(format_args!("The following uncovered slots {what}:\n{}", ranges_text(&set)));
            if !accepted(
                console,
                self.how.yes,
                &format!("Fix these slots by {remedy}? (type 'yes' to accept): "),
            )? {
                declined = true;
                continue;
            }
            for ((_, owner), slots) in self.repairer.assign(survey, &group)? {
                let (repair, set) = (self.checked(console, slots[0], owner)?, set_of(slots.iter().copied()));
                operator.send_commands(&set, split_at_recovery(&repair.steps).0)?;
                let slots = match slots[..] {
                    [slot] => format!("slot {slot}"),
                    _ => format!("slots {}", ranges_text(&set)),
                };
                console.step(format_args!("Covering {slots} with {}", survey.called(&owner)));
            }
        }
        // The result is ignored: if the cluster is still down, the next moves of keys report it.
        within(AGREEMENT, || is_up(survey))?;
        if declined { Err(failed("some slots stay without an owner")) } else { Ok(()) }
    }

    /// Finishes or closes the open slots. With `take_back`, no interrupted move is finished. With
    /// `without_absent`, none waits for a master that does not answer.
    pub(super) fn open_slots(
        &mut self,
        console: &mut dyn Console,
        survey: &mut Survey,
        (take_back, without_absent): (bool, bool),
    ) -> Result<()> {
        let open = survey.open_slots();
        let keys = open.iter().map(|open| (open.slot, open.keys.clone())).collect();
        let mut operator = self.look(survey, keys)?;
        if without_absent {
            operator.give_up_absent_masters();
        }
        // A master moves no keys while it considers the cluster down because of any slot.
        let mut was_told = self.closed_views(console, survey, &mut operator)?;
        let owned = Vec::from_iter(open.iter().filter(|it| !it.owners.is_empty()).map(|it| it.slot));
        for ((trouble, owner), slots) in self.repairer.assign(survey, &owned)? {
            if self.options.is_planned {
                self.checked(console, slots[0], owner)?;
            }
            let corrections = trouble.corrections(&self.repairer.masters);
            was_told |=
                tell(console, survey, &mut operator, &set_of(slots), split_at_recovery(&corrections).0)?;
        }
        if was_told {
            within(AGREEMENT, || is_up(survey))?;
        }
        let (all, mut halfway) = (open.len(), Halfway::new(self.how, take_back));
        for (done, open) in open.iter().enumerate() {
            let slot = open.slot;
            console.step(format_args!("Fixing open slot {slot}"));
            let called = |ids: &[(NodeId, NodeId)]| {
                ids.iter().map(|(id, _)| survey.called(id)).collect::<Vec<_>>().join(",")
            };
            console.say(format_args!("Set as migrating in: {}", called(&open.migrating)));
            console.say(format_args!("Set as importing in: {}", called(&open.importing)));
            let closed_at = match open.diagnosis() {
                Diagnosis::Halfway { from, to } => {
                    let ended = halfway.repair(
                        console,
                        survey,
                        &mut operator,
                        self,
                        &Move { slot, from, to },
                        (done, all),
                    );
                    show_warnings(console, &mut operator);
                    self.doubts.extend(operator.take_doubts());
                    ended?;
                    continue;
                }
                // Its keys are misplaced keys then, about which a later step asks.
                Diagnosis::StaleSource(source) => Some((source, "it has a new owner")),
                Diagnosis::Begun { from, to } if open.importing.is_empty() => {
                    Some(match survey.member(&to) {
                        Some(_) => (from, "no key has left it"),
                        None => (from, "its target does not answer, and no other node has keys of it"),
                    })
                }
                _ => None,
            };
            if let Some((source, why)) = closed_at {
                console.say(format_args!("Closing slot {slot} at {}: {why}.", survey.called(&source)));
            }
            self.has_room(console, survey, slot)?;
            self.gather(console, survey, &mut operator, slot, (done, all))?;
        }
        Ok(())
    }

    /// Corrects the views of masters where gossip could not.
    pub(super) fn views(&mut self, console: &mut dyn Console, survey: &mut Survey) -> Result<()> {
        let mut operator = self.look(survey, Holders::new())?;
        if self.closed_views(console, survey, &mut operator)? {
            within(AGREEMENT, || Ok(Findings::of_slots(&survey.again()?).agree()))?;
        }
        Ok(())
    }

    /// Repairs the slots that have one owner, are not open, and have another owner in the view of a
    /// master. Returns whether there were any.
    fn closed_views(
        &mut self,
        console: &mut dyn Console,
        survey: &Survey,
        operator: &mut Operator,
    ) -> Result<bool> {
        let wrong = self.repairer.troubles.iter().filter(|(_, it)| it.owners.len() == 1 && !it.is_open());
        let wrong = Vec::from_iter(wrong.map(|(slot, _)| *slot));
        let mut was_told = false;
        for ((_, owner), slots) in self.repairer.assign(survey, &wrong)? {
            let repair = self.checked(console, slots[0], owner)?;
            let (first, then) = split_at_recovery(&repair.steps);
            was_told |= tell(console, survey, operator, &set_of(slots), &[first, then].concat())?;
        }
        Ok(was_told)
    }

    /// Gives a slot to the master that keeps it, with all keys, and closes it at the others. `at` has
    /// the number of slots that are repaired, and the number of all.
    pub(super) fn gather(
        &mut self,
        console: &mut dyn Console,
        survey: &Survey,
        operator: &mut Operator,
        slot: u16,
        at: (usize, usize),
    ) -> Result<()> {
        let owners = self.repairer.trouble(slot).owners.len();
        let owner = self.repairer.owner(survey, slot).filter(|_| owners > 0);
        let owner = owner.ok_or_else(|| failed(format!("slot {slot} has lost its owner in the meantime")))?;
        let name = survey.called(&owner);
        if owners > 1 {
            let keys = self.repairer.keys_at(slot, &owner);
            console.step(format_args!(
                "Slot {slot} has {owners} owners. {name} keeps it, since it has {keys} of its keys."
            ));
        }
        let repair = self.checked(console, slot, owner)?;
        let senders = || repair.steps.iter().filter_map(Step::keys).map(|(from, _)| from);
        for (from, keys) in senders().map(|from| (survey.called(&from), self.repairer.keys_at(slot, &from))) {
            if keys > 0 {
                console.step(format_args!(
                    "Moving all the {keys} keys of slot {slot} from {from} to its owner {name}"
                ));
            }
        }
        let (it, mut gathered) =
            (Move { slot, from: senders().next().unwrap_or(owner), to: owner }, Gathered::default());
        let work = (&it, &*repair, Transport::Migrate);
        let last = self.execute(console, survey, operator, work, &mut gathered, at)?;
        self.doubts.extend(operator.take_doubts());
        match last {
            Some(last) => Err(stopped(survey, &it, &last, at)),
            // The slot stays open if keys were left behind, so that the next run finds them.
            None => left(&gathered.left).map_or(Ok(()), |text| Err(failed(text))),
        }
    }

    /// Does the steps of a repair that follow the corrections of views. If the operator was stopped,
    /// returns the last step that was done.
    pub(super) fn execute(
        &self,
        console: &mut dyn Console,
        survey: &Survey,
        operator: &mut Operator,
        (it, repair, transport): (&Move, &CheckedRepair, Transport),
        gathered: &mut Gathered,
        at: (usize, usize),
    ) -> Result<Option<MoveStep>> {
        let (steps, how) = (split_at_recovery(&repair.steps).1, (self.how.keep(), transport));
        step(console, survey, it, at, &mut |observer| {
            operator.repair(it.slot, steps, how, gathered, observer)
        })
    }
}

/// Counts the keys of these slots at each master. Each slot has an entry.
fn count(survey: &mut Survey, slots: &[u16]) -> Result<Holders> {
    survey.count_keys(slots)?;
    Ok(slots.iter().map(|slot| (*slot, survey.holders(*slot))).collect())
}

/// Sends commands that correct views, and prints them. Returns whether there were any.
fn tell(
    console: &mut dyn Console,
    survey: &Survey,
    operator: &mut Operator,
    slots: &SlotSet,
    steps: &[Step],
) -> Result<bool> {
    for step in steps {
        if let Step::Send { at, command: Command::Node(owner), .. } = step {
            let (at, owner) = (survey.called(at), survey.called(owner));
            slots
                .iter()
                .for_each(|slot| console.step(format_args!("Telling {at} that {owner} owns slot {slot}")));
        }
    }
    operator.send_commands(slots, steps).map(|()| !steps.is_empty())
}

/// Whether all masters that answer serve clients.
pub(super) fn is_up(survey: &mut Survey) -> Result<bool> {
    for master in survey.masters_mut() {
        if info_field(&master.peer.text(&["CLUSTER", "INFO"])?, "cluster_state") != Some("ok") {
            return Ok(false);
        }
    }
    Ok(true)
}
