//! `failover`: lets a replica replace its master.

use std::collections::BTreeSet;
use std::time::Duration;

use slotproof_model::recipe::membership::Consent;
use slotproof_model::recipe::outcome::Goal;
use slotproof_model::{Flags, NodeId};

use super::replace::follow::await_file;
use super::{MemberOptions, Run, change, destroy, views};
use crate::admin::client::{Access, Peer};
use crate::admin::manager::candidate::{Candidate, Start};
use crate::admin::manager::sightings::Addresses;
use crate::admin::manager::{Console, Member, Survey, Way, copies, jobs, obstacle, old_votes, quote, within};
use crate::admin::observe::{Link, Reading};
use crate::admin::{Error, Result, failed, readiness};

/// How long to wait for the replica. A node ends an unsuccessful manual failover after five
/// seconds.
const LIMIT: Duration = Duration::from_secs(7);
/// How long to wait for a replica's link to its master.
const SYNCHRONISATION: Duration = Duration::from_secs(60);

/// Lets the replica at `entry` (`host:port`) replace its master, and waits until it has. If it does
/// not do so in time and no cause can be found, an agreed failover is tried once more.
///
/// An agreed failover first waits for the replica's link to its master. A Redis replica that has ever asked
/// for votes is tried only once, after a wait of four node timeouts.
///
/// # Errors
/// When an agreed failover could lose keys. When the replica refuses, does not become a master in time, or
/// does so at an old epoch. The error names the cause if it can be found.
pub fn failover(
    console: &mut dyn Console,
    entry: &str,
    way: Way,
    access: &Access,
    options: &MemberOptions,
) -> Result<()> {
    change(console, |console, run| {
        let mut survey = Survey::take(entry, access)?;
        let replica = survey.members.first().map(Member::role).ok_or_else(|| failed("no node answers"))?;
        // Without this answer, neither the data of the replica nor the result could be checked.
        replication(survey.peer(&replica.id)?)?;
        // A reshard may be waiting for the successor of a failed master, so its claim must not stop this.
        let is_rescue = way != Way::Agreed && replica.master.is_some_and(|id| survey.member(&id).is_none());
        let shard = if is_rescue { Addresses::new() } else { survey.shards_of(&[replica.id]) };
        run.begin(console, &survey, &shard)?;
        if way == Way::Agreed && !options.discard_last_copy {
            run.narrow_to(console, &survey, &[replica.id])?;
        }
        if !is_rescue {
            survey = survey.again()?;
        }
        run.unchecked.extend(readiness::after_steps(&mut survey, &[way.step(replica.id)])?.enforce(console)?);
        promote(console, run, survey, way, options.consent())?;
        Ok(format!("{entry} is a master now."))
    })
}

/// Promotes the first member of a survey, whose shard this run has claimed.
pub(super) fn promote(
    console: &mut dyn Console,
    run: &mut Run,
    mut survey: Survey,
    way: Way,
    consent: Consent,
) -> Result<()> {
    let entry = survey.entry.clone();
    let id = survey.members.first().map(|m| m.id).ok_or_else(|| failed("no node answers"))?;
    run.require(Goal::Leads(id));
    let attempts = if way == Way::Agreed { 2 } else { 1 };
    for attempt in 1..=attempts {
        if attempt > 1 {
            console.warn(format_args!("{entry} did not become a master. Trying once more."));
        }
        let master = survey.member(&id).and_then(|m| m.master);
        match (master, way) {
            (Some(master), Way::Agreed) => prepare(console, run, &mut survey, id, master, consent)?,
            (Some(_), Way::Force | Way::Takeover) => warn(console, &mut survey, id, way)?,
            (None, Way::Takeover) if consent != Consent::Last && survey.has_views() => {
                copies::none_with_more_keys(&survey, id)?;
            }
            // Unless its linearizable shard has stopped, a master refuses the command itself.
            (None, _) => {}
        }
        // A takeover has no election, and may keep its epoch.
        let replaced = config_epoch(survey.peer(&id)?)?.filter(|_| way != Way::Takeover);
        destroy::send(&mut survey, way.step(id), consent)?;
        let peer = survey.peer(&id)?;
        if within(LIMIT, || Ok(replication(peer)?.is_master() == Some(true)))? {
            if replaced.zip(config_epoch(peer)?).is_some_and(|(replaced, own)| own <= replaced) {
                return Err(failed(format!(
                    "{entry} was promoted by the votes of its last election, at an old epoch. It will lose the slots \
                     again, with the writes that it confirms until then"
                )));
            }
            // A master that has failed meanwhile was replaced by an ordinary election, without its last writes.
            let has_failed =
                peer.view()?.saved.nodes.iter().any(|it| Some(it.id) == master && it.flags.any(Flags::FAIL));
            run.intent.retired.extend(master.filter(|_| way != Way::Agreed || !has_failed));
            return Ok(());
        }
        if let Some(why) = obstacle(&mut survey, &id, Start::Command)? {
            return Err(failed(format!("{entry} did not become a master: {why}")));
        }
        // Such a replica does not ask again so soon.
        if old_votes::are_possible(survey.peer(&id)?)? {
            break;
        }
    }
    Err(failed(format!("{entry} did not become a master: its log and those of the masters say why")))
}

/// Waits until an agreed failover loses nothing. Fails if waiting does not help.
fn prepare(
    console: &mut dyn Console,
    run: &mut Run,
    survey: &mut Survey,
    replica: NodeId,
    master: NodeId,
    consent: Consent,
) -> Result<()> {
    let entry = survey.entry.clone();
    // The master would stop its writes for a replica that cannot catch up with it.
    if let Some(why) = Candidate::ask(survey.peer(&replica)?)?.unapplied {
        return Err(failed(format!("{entry} cannot replace its master: {why}")));
    }
    let has_link = is_linked(survey.peer(&replica)?)?;
    if survey.member(&master).is_none() && (!has_link || survey.is_suspected(&master)) {
        return Err(failed(format!("the master of {entry} seems to be down. --force does not wait for it")));
    }
    await_link(console, survey, replica, consent)?;
    await_file(console, survey.peer(&replica)?, consent)?;
    views::await_member(console, survey, replica)?;
    if old_votes::are_possible(survey.peer(&replica)?)? {
        old_votes::outwait(console, survey.peer(&replica)?)?;
    }
    // Redis 7.0 tells of a new replica only in its regular heartbeats. Until then the master
    // ignores its request, and the others refuse their votes.
    within(SYNCHRONISATION, || {
        *survey = survey.again()?;
        if is_role_known(survey, replica) { Ok(true) } else { go_on(console).map(|()| false) }
    })?;
    if let Some(absent) = survey.absent.iter().find(|it| it.id == master) {
        let text = format!("Only other nodes can tell whether slots of the master move: {}", absent.why);
        console.warn(format_args!("{text}"));
        run.unchecked.insert(text);
    }
    // A failover during a job can lose keys (H01, H02), and its pause can crash a Valkey target.
    jobs::none_at(console, survey, master)?;
    if let Some(slot) = unknown_open_slot(survey, replica, master)? {
        return Err(failed(format!(
            "slot {slot} is open at the master, and {entry} does not know that. Clients could lose its \
             keys, so no failover was requested. Wait for the move, or finish it: slotproof cluster fix {}",
            quote(&entry)
        )));
    }
    let has_that_master = survey.member(&replica).is_some_and(|it| it.master == Some(master));
    match has_that_master && is_linked(survey.peer(&replica)?)? {
        true => Ok(()),
        false => Err(failed(format!("{entry} has lost its master meanwhile, so no failover was requested"))),
    }
}

/// Whether each master that hears a replica knows whom it follows.
fn is_role_known(survey: &Survey, replica: NodeId) -> bool {
    let master = survey.member(&replica).and_then(|it| it.master);
    let mut views = survey.masters().filter_map(|it| it.seen(&replica));
    master.is_none()
        || views.all(|seen| seen.master == master || seen.flags.any(Flags::PFAIL.with(Flags::FAIL)))
}

/// Without a link the replica may have none of the data, and still the offset of its master (H92).
fn await_link(
    console: &mut dyn Console,
    survey: &mut Survey,
    replica: NodeId,
    consent: Consent,
) -> Result<()> {
    let at = survey.called(&replica);
    let mut is_waiting = false;
    let has_link = within(SYNCHRONISATION, || {
        if is_linked(survey.peer(&replica)?)? {
            return Ok(true);
        }
        if consent != Consent::Last {
            copies::none_ahead(survey, &survey.sight(&[replica]), |_| true)?;
        }
        if !std::mem::replace(&mut is_waiting, true) {
            console.step(format_args!("Waiting until {at} has the data of its master"));
        }
        go_on(console).map(|()| false)
    })?;
    has_link.then_some(()).ok_or_else(|| {
        failed(format!(
            "{at} has no link to its master after {SYNCHRONISATION:?}, so it may lack all keys. No failover was \
             requested. Run this command again when its INFO shows master_link_status:up"
        ))
    })
}

fn go_on(console: &mut dyn Console) -> Result<()> {
    match console.stopped() {
        true => Err(Error::Interrupted("stopped: the failover has not begun".into())),
        false => Ok(()),
    }
}

fn is_linked(replica: &mut Peer) -> Result<bool> {
    Ok(replication(replica)?.link() == Some(Link::Up))
}

/// Returns an open slot of the master whose move the replica would not continue (H11).
fn unknown_open_slot(survey: &mut Survey, replica: NodeId, master: NodeId) -> Result<Option<u64>> {
    let shown = open_slots(survey, replica);
    let Some(&(slot, ..)) = open_slots(survey, master).difference(&shown).next() else { return Ok(None) };
    // With this rule the slots are in the stream, and the replica shows only one that it lacks.
    for id in [replica, master] {
        let Ok(peer) = survey.peer(&id) else { return Ok(Some(slot.into())) };
        let info = Reading::take_sections(peer, &[])?;
        if !info.rules(peer)?.is_some_and(|rules| rules.replicas_know_open_slots) {
            return Ok(Some(slot.into()));
        }
        if let Some(slot) = info.number("replica_lacks_open_slot") {
            return Ok(Some(slot));
        }
    }
    Ok(None)
}

/// Returns the open slots of a node, each with the other node and whether it leaves. For a node that does
/// not answer, the other nodes tell.
fn open_slots(survey: &Survey, id: NodeId) -> BTreeSet<(u16, NodeId, bool)> {
    let of = |node: &Member| -> Vec<(u16, NodeId, bool)> {
        let migrating = node.migrating.iter().map(|(slot, target)| (*slot, *target, true));
        migrating.chain(node.importing.iter().map(|(slot, source)| (*slot, *source, false))).collect()
    };
    if let Some(node) = survey.member(&id) {
        return of(node).into_iter().collect();
    }
    let other_ends = |other: &Member| -> Vec<(u16, NodeId, bool)> {
        let open = of(other).into_iter().filter(|(_, node, _)| *node == id);
        open.map(|(slot, _, leaves)| (slot, other.id, !leaves)).collect()
    };
    survey.masters().flat_map(other_ends).collect()
}

/// Says how a failover without the master may lose more than its last writes.
fn warn(console: &mut dyn Console, survey: &mut Survey, replica: NodeId, way: Way) -> Result<()> {
    let entry = survey.entry.clone();
    let peer = survey.peer(&replica)?;
    if replication(peer)?.unlinked_seconds() == Some(u64::MAX) {
        console.warn(format_args!(
            "{entry} has not reached its master since its start, so it may lack all keys."
        ));
    }
    if way == Way::Force && old_votes::are_possible(peer)? {
        console.warn(format_args!(
            "If {entry} has asked for votes in the last two node timeouts, they may promote it only \
             for a moment. The writes that it confirms then are lost."
        ));
    }
    Ok(())
}

/// Returns the config epoch of a master, or that of a replica's master, unless the node refuses.
fn config_epoch(peer: &mut Peer) -> Result<Option<u64>> {
    Ok(Reading::take(peer)?.number("cluster_my_epoch"))
}

fn replication(peer: &mut Peer) -> Result<Reading> {
    Reading::take_sections(peer, &["replication"])?.required(peer)
}
