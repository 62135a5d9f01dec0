//! `fix`: finishes or closes open slots, brings keys to the owners of their slots, assigns slots
//! without an owner, gives shards a master again, and corrects differing views.
//!
//! First all nodes that run must take part: those at new addresses are introduced, and those with old
//! files are let in. Then the order of the repairs matters:
//!
//! 1. Slots with several owners. A node that hears of a better claim deletes its keys.
//! 2. Nodes that do not know each other. No command can name an unknown node.
//! 3. Shards without a master. Only their replicas have the keys of their slots.
//! 4. Slots without an owner. While there are any, the cluster is down and moves no keys.
//! 5. Open slots.
//! 6. Differing views.
//! 7. Keys in slots that their node does not own. Only now each slot has exactly one owner.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use slotproof_model::{NodeId, SLOTS};

use super::halfway::Halfway;
use super::moves::{look_again, operator, step, stopped};
use crate::admin::manager::health::{Way, holders, report, with_hidden};
use crate::admin::manager::hidden::Hidden;
use crate::admin::manager::outside::{self, Outsider};
use crate::admin::manager::{
    AGREEMENT, Console, Health, JOINING, Member, MoveOptions, OpenSlot, Survey, accepted, counted, failed,
    introduce, left_unfinished, masterless, misplaced, moved, ranges_text, set_of, wait_for_agreement,
    within,
};
use crate::admin::reshard::{Access, Gathered, Move};
use crate::admin::resp::Value;

/// What `fix` may repair.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fix {
    /// Whether slots are repaired that several nodes own without being moved.
    pub search_multiple_owners: bool,
    /// Whether anything is repaired while masters do not answer. Their slots are given to other
    /// masters.
    pub with_unreachable_masters: bool,
}

/// All options of `fix`. Begin with the default, and set fields.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FixOptions {
    /// What may be repaired.
    pub wanted: Fix,
    /// Whether interrupted moves are taken back without an attempt to finish them. A slot that its
    /// target owns already stays there.
    pub take_back: bool,
    /// The addresses (`host:port`) of nodes that their peers know at other addresses.
    pub new_addresses: Vec<String>,
}

/// Repairs the cluster as far as possible.
///
/// # Errors
/// When something is still wrong at the end.
pub fn fix(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    wanted: Fix,
    how: &MoveOptions,
) -> io::Result<()> {
    fix_with(console, entry, access, &FixOptions { wanted, ..FixOptions::default() }, how)
}

/// Like [`fix`], with all options.
///
/// # Errors
/// When something is still wrong at the end.
pub fn fix_with(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    options: &FixOptions,
    how: &MoveOptions,
) -> io::Result<()> {
    let wanted = options.wanted;
    let (mut survey, mut health, mut hidden) = with_hidden(assemble(console, entry, access, options, how)?)?;
    survey.uses_one_database()?;
    report(console, &survey, &health, wanted.search_multiple_owners);
    if let Some(text) = left_unfinished(&mut survey)? {
        let other =
            "To use these nodes without the others, assign the missing slots with CLUSTER ADDSLOTSRANGE";
        return Err(failed(format!("{text}. {other}")));
    }
    let away: Vec<&str> = survey.missed().map(|absent| absent.why.as_str()).collect();
    if !away.is_empty() && !health.is_good() && !wanted.with_unreachable_masters {
        return Err(failed(format!(
            "*** Fixing slots is dangerous, because there is no answer from {}: {}\n{}. slotproof cluster info says why no replica \
             has replaced a master. With --fix-with-unreachable-masters the slots of such a master are given to others, and its keys are lost",
            counted(away.len(), "master"),
            away.join("; "),
            survey.ways_back()
        )));
    }
    let unexplained = health.shared.iter().filter(|(slot, _)| open_slot(&health, **slot).is_none());
    let unexplained: Vec<(u16, Vec<NodeId>)> =
        unexplained.map(|(slot, owners)| (*slot, owners.clone())).collect();
    if let ([(slot, owners), ..], false) = (&unexplained[..], wanted.search_multiple_owners) {
        let owners = owners.iter().map(|id| survey.called(id)).collect::<Vec<_>>().join(" and ");
        return Err(failed(format!(
            "{} slots have several owners, for example slot {slot}: {owners}. When they hear of each other, all but one delete its keys. \
             Use --search-multiple-owners to move the keys to one of them first",
            unexplained.len()
        )));
    }
    if !unexplained.is_empty() {
        several_owners(console, &mut survey, &hidden, &unexplained, how)?;
        (survey, health, hidden) = with_hidden(look_again(&survey)?)?;
    }
    if !health.strangers.is_empty() {
        introduce(console, &mut survey, &health.strangers)?;
        (survey, health, hidden) = with_hidden(look_again(&survey)?)?;
    }
    if !health.masterless.is_empty() {
        masterless::promote(console, &mut survey, &health.masterless, how.yes)?;
        (survey, health, hidden) = with_hidden(look_again(&survey)?)?;
    }
    if !health.uncovered.is_empty() {
        cover(console, &mut survey, &health, &hidden, how.yes)?;
        (survey, health, hidden) = with_hidden(look_again(&survey)?)?;
    }
    if !health.open.is_empty() {
        if !survey.absent.is_empty() {
            // While a master takes one that has ended for the owner of a slot, it moves no keys.
            views(console, &mut survey, true)?;
        }
        open_slots(console, &mut survey, &health, how, options.take_back)?;
        (survey, health, hidden) = with_hidden(look_again(&survey)?)?;
    }
    if !health.disagreements.is_empty() {
        views(console, &mut survey, false)?;
        (survey, health, hidden) = with_hidden(look_again(&survey)?)?;
    }
    let strays = misplaced::find(&mut survey, &health.open, &hidden)?;
    if !strays.is_empty() {
        super::misplaced::bring_home(console, &mut survey, &strays, how)?;
        (survey, health, hidden) = with_hidden(look_again(&survey)?)?;
    }
    console.say(format_args!(">>> Checking the result."));
    report(console, &survey, &health, wanted.search_multiple_owners);
    let strays = misplaced::find(&mut survey, &health.open, &hidden)?;
    misplaced::report(console, &survey, &strays);
    if !health.is_good() || !strays.is_empty() {
        return Err(failed("the cluster is still not in order: see above"));
    }
    if wanted.with_unreachable_masters { Ok(()) } else { survey.all_answer() }
}

/// Brings nodes back that run and take no part in the cluster. Returns the survey after that.
fn assemble(
    console: &mut dyn Console,
    entry: &str,
    access: &Access,
    options: &FixOptions,
    how: &MoveOptions,
) -> io::Result<(Survey, Health)> {
    let has_moved = !options.new_addresses.is_empty();
    if has_moved {
        // A node that stays out refuses CLUSTER MEET.
        for address in options.new_addresses.iter().map(String::as_str).chain([entry]) {
            if Member::at(address, access).is_err_and(|e| Outsider::of(&e).is_some()) {
                outside::let_in(console, address, access, how.yes)?;
            }
        }
        moved::introduce(console, &mut Survey::take(entry, access)?, &options.new_addresses)?;
    }
    let first = wait_for_agreement(entry, access);
    let is_missed =
        first.as_ref().map_or_else(|e| Outsider::of(e).is_some(), |(it, _)| !it.absent.is_empty());
    let has_joined = is_missed && outside::let_in(console, entry, access, how.yes)?;
    if !has_moved && !has_joined {
        return first;
    }
    // Peers keep a master marked as failed for two node timeouts, and the cluster is down meanwhile.
    let may_go_on = || {
        let mut survey = Survey::take(entry, access)?;
        Ok(!survey.uncovered().is_empty() || is_up(&mut survey)?)
    };
    if !within(JOINING, may_go_on)? {
        console
            .say(format_args!("[WARNING] After {JOINING:?} a master still says that the cluster is down."));
    }
    wait_for_agreement(entry, access)
}

/// Whether all masters that answer serve clients.
fn is_up(survey: &mut Survey) -> io::Result<bool> {
    for member in survey.members.iter_mut().filter(|m| m.is_master()) {
        let info = member.peer.text(&["CLUSTER", "INFO"])?;
        if !info.lines().any(|l| l.trim() == "cluster_state:ok") {
            return Ok(false);
        }
    }
    Ok(true)
}

fn open_slot(health: &Health, slot: u16) -> Option<&OpenSlot> {
    health.open.binary_search_by_key(&slot, |open| open.slot).ok().map(|at| &health.open[at])
}

/// Repairs slots with several owners: the owner with the most keys gets all keys, and remains the
/// only owner.
fn several_owners(
    console: &mut dyn Console,
    survey: &mut Survey,
    hidden: &Hidden,
    slots: &[(u16, Vec<NodeId>)],
    how: &MoveOptions,
) -> io::Result<()> {
    for (done, (slot, owners)) in slots.iter().enumerate() {
        console.say(format_args!(">>> Fixing multiple owners for slot {slot}..."));
        let keys = holders(survey, hidden, *slot)?;
        let open =
            OpenSlot { slot: *slot, owners: owners.clone(), migrating: vec![], importing: vec![], keys };
        gather(console, survey, &open, how, (done, slots.len()))?;
    }
    Ok(())
}

fn open_slots(
    console: &mut dyn Console,
    survey: &mut Survey,
    health: &Health,
    how: &MoveOptions,
    take_back: bool,
) -> io::Result<()> {
    let (all, mut halfway) = (health.open.len(), Halfway::new(how, take_back));
    for (done, open) in health.open.iter().enumerate() {
        let slot = open.slot;
        console.say(format_args!(">>> Fixing open slot {slot}"));
        let called = |ids: &[(NodeId, NodeId)]| {
            ids.iter().map(|(id, _)| survey.called(id)).collect::<Vec<_>>().join(",")
        };
        console.say(format_args!("Set as migrating in: {}", called(&open.migrating)));
        console.say(format_args!("Set as importing in: {}", called(&open.importing)));
        if let Some(source) = open.stale_source() {
            // Its keys are misplaced keys then, about which a later step asks.
            console
                .say(format_args!("Closing slot {slot} at {}: it has a new owner.", survey.called(&source)));
            stable(survey, &source, slot)?;
            continue;
        }
        match open.way() {
            Way::Finish(it) => halfway.repair(console, survey, &it, (done, all))?,
            // No key can be fetched, so the slot is closed at its source, the only node that has it
            // open.
            Way::Begun(it) if open.importing.is_empty() => {
                let why = match survey.member(&it.to) {
                    Some(_) => "no key has left it",
                    None => "its target does not answer, and no other node has keys of it",
                };
                console.say(format_args!("Closing slot {slot} at {}: {why}.", survey.called(&it.from)));
                stable(survey, &it.from, slot)?;
            }
            Way::Begun(_) | Way::Gather => gather(console, survey, open, how, (done, all))?,
        }
    }
    Ok(())
}

/// Chooses an owner for a slot, moves all keys there, and closes the slot at all other nodes.
fn gather(
    console: &mut dyn Console,
    survey: &mut Survey,
    open: &OpenSlot,
    how: &MoveOptions,
    at: (usize, usize),
) -> io::Result<()> {
    let slot = open.slot;
    let count = |id: &NodeId| open.keys.iter().find(|(n, _)| n == id).map_or(0, |(_, n)| *n);
    let epoch = |id: &NodeId| survey.member(id).map_or(0, |m| m.epoch);
    let owner = open.owners.iter().copied().max_by_key(|id| (count(id), epoch(id)));
    let owner = owner.ok_or_else(|| failed(format!("slot {slot} has lost its owner in the meantime")))?;
    let name = survey.called(&owner);
    let several = open.owners.len() > 1;
    if several {
        let (n, keys) = (open.owners.len(), count(&owner));
        console.say(format_args!(
            ">>> Slot {slot} has {n} owners. {name} keeps it, since it has {keys} of its keys."
        ));
    }
    open_at_holders(survey, &open.keys, &owner, slot)?;
    // An owner with the slot in state MIGRATING would redirect requests for missing keys.
    stable(survey, &owner, slot)?;
    let mut operator = operator(survey, how)?;
    for (from, keys) in open.keys.iter().filter(|(id, _)| *id != owner) {
        console.say(format_args!(
            ">>> Moving all the {keys} keys of slot {slot} from {} to its owner {name}",
            survey.called(from)
        ));
        let it = Move { slot, from: *from, to: owner };
        let mut gathered = Gathered::default();
        let ended = step(console, survey, &it, at, &mut |observer| {
            let ended = operator.gather(&it, how.keep(), &mut gathered, &mut *observer)?;
            // If keys were left behind, the slot stays open, so that the next run finds them.
            if ended.is_break() || !gathered.left.is_empty() {
                Ok(ended)
            } else {
                operator.close(&it, observer)
            }
        })?;
        if let Some(last) = ended {
            return Err(stopped(survey, &it, &last, at));
        }
        if let Some(text) = super::misplaced::left(&gathered.left) {
            return Err(failed(text));
        }
    }
    for (id, _) in open.migrating.iter().chain(&open.importing).filter(|(id, _)| *id != owner) {
        stable(survey, id, slot)?;
    }
    if several {
        // A former owner may not know the new owner, but it can still give the slot up.
        for id in open.owners.iter().filter(|id| **id != owner) {
            survey.peer(id)?.command(&["CLUSTER", "DELSLOTS", &slot.to_string()])?;
        }
        bump(survey, &owner)?;
        told(survey, &owner, slot)?;
    }
    Ok(())
}

fn master(survey: &Survey, id: &NodeId) -> bool {
    survey.member(id).is_some_and(Member::is_master)
}

/// Closes a slot at a master (SETSLOT STABLE). At a replica there is nothing to close.
fn stable(survey: &mut Survey, at: &NodeId, slot: u16) -> io::Result<()> {
    if !master(survey, at) {
        return Ok(());
    }
    survey.peer(at)?.must_setslot(slot, "STABLE", None)
}

/// Opens the slot at each node that holds keys and will not be the owner. If this operator dies,
/// the next one can see where keys are.
fn open_at_holders(
    survey: &mut Survey,
    held: &[(NodeId, usize)],
    owner: &NodeId,
    slot: u16,
) -> io::Result<()> {
    for (id, _) in held.iter().filter(|(id, _)| id != owner) {
        let peer = survey.peer(id)?;
        match peer.setslot(slot, "IMPORTING", Some(owner))? {
            Value::Status(s) if s == "OK" => {}
            // An owner refuses to import its own slot. It needs no mark, because several owners are
            // found anyway.
            Value::Error(e) if e.starts_with("ERR I'm already the owner") => {}
            other => {
                return Err(peer.unexpected(&["CLUSTER", "SETSLOT", &slot.to_string(), "IMPORTING"], &other));
            }
        }
    }
    Ok(())
}

/// Makes a node the owner of a slot, in its own view.
fn assign(survey: &mut Survey, owner: &NodeId, slot: u16) -> io::Result<()> {
    survey.peer(owner)?.must_setslot(slot, "NODE", Some(owner))
}

/// Gives the owner a new config epoch, so that its claims are the newest.
fn bump(survey: &mut Survey, owner: &NodeId) -> io::Result<()> {
    let peer = survey.peer(owner)?;
    let words = ["CLUSTER", "BUMPEPOCH"];
    let said = peer.call(&words)?;
    match &said {
        Value::Status(s) if s.starts_with("BUMPED") || s.starts_with("STILL") => Ok(()),
        other => Err(peer.unexpected(&words, other)),
    }
}

/// Tells the new owner to all other masters that know this node.
fn told(survey: &mut Survey, owner: &NodeId, slot: u16) -> io::Result<()> {
    let knows = |m: &Member| m.view.iter().any(|n| n.id == *owner);
    let others: Vec<NodeId> = survey.masters().filter(|m| m.id != *owner && knows(m)).map(|m| m.id).collect();
    for id in others {
        let peer = survey.peer(&id)?;
        match peer.setslot(slot, "NODE", Some(owner))? {
            Value::Status(s) if s == "OK" => {}
            // The node lost its last slot, and has become a replica.
            Value::Error(e) if e == "ERR Please use SETSLOT only with masters." => {}
            other => return Err(peer.unexpected(&["CLUSTER", "SETSLOT", &slot.to_string(), "NODE"], &other)),
        }
    }
    Ok(())
}

/// Assigns slots without an owner. A slot goes to the master that holds the most of its keys. If
/// there are no keys, it goes to a master at which the slot is open, or else to the master with the
/// fewest slots.
fn cover(
    console: &mut dyn Console,
    survey: &mut Survey,
    health: &Health,
    hidden: &Hidden,
    yes: bool,
) -> io::Result<()> {
    console.say(format_args!(">>> Fixing slots coverage..."));
    let (mut none, mut one, mut many) = (Vec::new(), Vec::new(), Vec::new());
    for slot in health.uncovered.iter().map(u16::from) {
        let held = holders(survey, hidden, slot)?;
        let group = match held.len() {
            0 => &mut none,
            1 => &mut one,
            _ => &mut many,
        };
        group.push((slot, held));
    }
    masterless::not_at_replicas(survey, &set_of(none.iter().map(|(slot, _)| *slot)))?;
    let mut sizes: BTreeMap<NodeId, usize> = survey.masters().map(|m| (m.id, m.slots.len())).collect();
    let (mut owners, mut declined) = (Vec::new(), false);
    for (group, what, remedy) in [
        (none, "have no keys across the cluster", "covering with a random node"),
        (one, "have keys in just one node", "covering with those nodes"),
        (many, "have keys in multiple nodes", "moving keys into a single node"),
    ] {
        if group.is_empty() {
            continue;
        }
        let set = set_of(group.iter().map(|g| g.0));
        console.say(format_args!("The following uncovered slots {what}:\n{}", ranges_text(&set)));
        if !accepted(console, yes, &format!("Fix these slots by {remedy}? (type 'yes' to accept): "))? {
            declined = true;
            continue;
        }
        let mut spare =
            shared_out(&mut sizes, group.iter().filter(|(_, held)| held.is_empty()).count()).into_iter();
        let mut covered: BTreeMap<NodeId, Vec<u16>> = BTreeMap::new();
        for (slot, held) in group {
            let sides = open_slot(health, slot);
            let side = sides.and_then(|o| {
                o.migrating.iter().chain(&o.importing).map(|s| s.0).find(|id| master(survey, id))
            });
            let owner =
                held.iter().max_by_key(|(_, n)| *n).map(|(id, _)| *id).or(side).or_else(|| spare.next());
            let owner = owner.ok_or_else(|| failed("no master answers"))?;
            open_at_holders(survey, &held, &owner, slot)?;
            assign(survey, &owner, slot)?;
            owners.push((owner, slot));
            covered.entry(owner).or_default().push(slot);
        }
        for (owner, slots) in covered {
            let slots = match &slots[..] {
                [slot] => format!("slot {slot}"),
                _ => format!("slots {}", ranges_text(&set_of(slots))),
            };
            console.say(format_args!(">>> Covering {slots} with {}", survey.called(&owner)));
        }
    }
    let bumped: BTreeSet<NodeId> = owners.iter().map(|o| o.0).collect();
    for owner in &bumped {
        bump(survey, owner)?;
    }
    for (owner, slot) in owners {
        told(survey, &owner, slot)?;
    }
    // The result is ignored: if the cluster is still down, the next moves of keys report it.
    within(AGREEMENT, || is_up(survey))?;
    if declined { Err(failed("some slots stay without an owner")) } else { Ok(()) }
}

/// Chooses owners for `n` slots, each time the master with the fewest. The list is sorted, so that
/// each owner gets neighbouring slots.
fn shared_out(sizes: &mut BTreeMap<NodeId, usize>, n: usize) -> Vec<NodeId> {
    let mut owners = Vec::with_capacity(n);
    for _ in 0..n {
        if let Some((id, size)) = sizes.iter_mut().min_by_key(|(_, size)| **size) {
            *size += 1;
            owners.push(*id);
        }
    }
    owners.sort_unstable();
    owners
}

/// Corrects the views of masters. Each master is told the owner of every slot for which it has
/// recorded a different one, or with `only_absent` one that does not answer. This is needed where
/// gossip could not correct the view.
fn views(console: &mut dyn Console, survey: &mut Survey, only_absent: bool) -> io::Result<()> {
    let only_owner = |slot| match survey.claimants(slot)[..] {
        [owner] => Some(owner),
        _ => None,
    };
    let owners: Vec<Option<NodeId>> = (0..SLOTS).map(only_owner).collect();
    let answering: BTreeSet<NodeId> = survey.members.iter().map(|m| m.id).collect();
    let mut wrong = Vec::new();
    for viewer in survey.masters() {
        let mut recorded = vec![None; owners.len()];
        for node in &viewer.view {
            node.slots.iter().for_each(|slot| recorded[slot.index()] = Some(node.id));
        }
        for (slot, (owner, seen)) in (0..SLOTS).zip(owners.iter().zip(recorded)) {
            let Some(owner) = owner.filter(|owner| *owner != viewer.id && seen != Some(*owner)) else {
                continue;
            };
            if !only_absent || seen.is_some_and(|seen| !answering.contains(&seen)) {
                wrong.push((viewer.id, owner, slot));
            }
        }
    }
    if wrong.is_empty() {
        return Ok(());
    }
    for (at, owner, slot) in wrong {
        console.say(format_args!(
            ">>> Telling {} that {} owns slot {slot}",
            survey.called(&at),
            survey.called(&owner)
        ));
        survey.peer(&at)?.must_setslot(slot, "NODE", Some(&owner))?;
    }
    within(AGREEMENT, || Ok(Health::of(&mut survey.again()?)?.agree())).map(drop)
}
