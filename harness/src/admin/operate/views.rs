//! What a change of members waits for in a linearizable cluster.

use std::time::Duration;

use slotproof_model::NodeId;

use crate::admin::manager::{Console, Member, Survey, within};
use crate::admin::observe::{Link, Reading};
use crate::admin::{Error, Result, failed};

/// A replica rewrites its append-only file before it becomes a member.
const JOINING: Duration = Duration::from_secs(300);
const BALLOTS: Duration = Duration::from_secs(10);

/// Waits until a replica with a link is a member, if its shard is linearizable. That of a pair joins later.
pub(super) fn await_member(console: &mut dyn Console, survey: &mut Survey, replica: NodeId) -> Result<()> {
    let (address, mut looks) = (survey.called(&replica), 0);
    let has_joined = within(JOINING, || {
        let reading = Reading::take(survey.peer(&replica)?)?;
        if reading.joins_for_failover() {
            return Ok(true);
        }
        // A master with `auto` takes its last view for a replica without the setting.
        let is_final =
            reading.is_outside_view() && (!reading.lacks_linearizable() || survey.insists_on_views());
        if let Some(what) = reading.view_waits_for().filter(|_| is_final) {
            return Err(failed(format!(
                "{address} cannot become a member of its shard, because it needs {what}"
            )));
        }
        if !reading.is_outside_view() || reading.link() != Some(Link::Up) {
            return Ok(true);
        }
        looks += 1;
        if looks == 1 {
            console.step(format_args!("Waiting until {address} is a member of its shard"));
        }
        if console.stopped() {
            return Err(Error::Interrupted("stopped while a replica was no member yet".into()));
        }
        Ok(false)
    })?;
    has_joined.then_some(()).ok_or_else(|| {
        failed(format!(
            "{address} is no member of its shard after {JOINING:?}: slotproof audit says what it lacks"
        ))
    })
}

/// Waits until those other replicas of a leaver's shard are members that can be, so that they take its place.
pub(super) fn await_siblings(console: &mut dyn Console, survey: &mut Survey, leaver: NodeId) -> Result<()> {
    let Some(master) = survey.member(&leaver).and_then(|it| it.master) else { return Ok(()) };
    let siblings = survey.members.iter().filter(|it| it.master == Some(master) && it.id != leaver);
    let siblings = siblings.map(|it| it.id).collect();
    await_members(console, survey, siblings)
}

/// Waits until those of these replicas are members that can be.
pub(super) fn await_members(
    console: &mut dyn Console,
    survey: &mut Survey,
    replicas: Vec<NodeId>,
) -> Result<()> {
    for id in replicas {
        if Reading::take(survey.peer(&id)?)?.view_waits_for().is_none() {
            await_member(console, survey, id)?;
        }
    }
    Ok(())
}

/// Gives a cluster in which each node has the setting time to get its views. The audit names a shard that has none then.
pub(super) fn await_first_views(survey: &mut Survey) {
    _ = within(BALLOTS, || {
        let all =
            survey.members.iter_mut().map(|it| Reading::take(&mut it.peer)).collect::<Result<Vec<_>>>()?;
        Ok(!all.iter().all(|it| it.says("cluster_view_is_wanted", "1"))
            || all.iter().all(Reading::is_linearizable))
    });
}

/// Waits while a master is being replaced by a member, as after its restart.
pub(super) fn await_failover(survey: &mut Survey, master: NodeId) -> Result<()> {
    within(BALLOTS, || Ok(!Reading::take(survey.peer(&master)?)?.says("cluster_view_stop", "failover")))
        .map(drop)
}

/// Waits until a master has a view without the replica that it has forgotten.
pub(super) fn await_departure(survey: &mut Survey, master: NodeId, leaver: NodeId) -> Result<()> {
    match within(BALLOTS, || Ok(Reading::take(survey.peer(&master)?)?.lacks_member(&leaver)))? {
        true => Ok(()),
        false => Err(failed(format!(
            "{} may still be a member of its shard, or has just replaced its master",
            survey.called(&leaver)
        ))),
    }
}

/// Waits until no shard counts a forgotten node among its voters. The next removal could else leave too few.
pub(super) fn await_voters(console: &mut dyn Console, survey: &mut Survey, gone: NodeId) {
    for master in survey.members.iter_mut().filter(|it| it.is_master() && it.id != gone) {
        if !within(BALLOTS, || Ok(!Reading::take(&mut master.peer)?.has_voter(&gone))).unwrap_or(true) {
            let address = master.address();
            console.warn(format_args!(
                "The shard of {address} still counts the node as a voter. Remove no other one yet."
            ));
        }
    }
}

/// Warns if a node joins a linearizable cluster without the setting.
pub(super) fn warn_of_setting(console: &mut dyn Console, survey: &mut Survey, node: NodeId) -> Result<()> {
    if survey.has_views() && Reading::take(survey.peer(&node)?)?.lacks_linearizable() {
        let effect = match survey.insists_on_views() {
            true => "it gets no slots and cannot replace a master",
            false => "each shard that it joins, or that moves a slot with it, can lose writes in a failover",
        };
        console.warn(format_args!(
            "{} lacks cluster-linearizable. Until it has that, {effect}.",
            survey.called(&node)
        ));
    }
    Ok(())
}

/// Lets a lone node follow the ordinary rules, because with a view it would never give a slot up. Returns the value
/// of its `cluster-linearizable`, unless that was off.
pub(super) fn switch_off(node: &mut Member) -> Result<Option<&'static str>> {
    let reading = Reading::take(&mut node.peer)?;
    if reading.lacks_linearizable() {
        return Ok(None);
    }
    set(node, "no")?;
    match within(BALLOTS, || Ok(!Reading::take(&mut node.peer)?.is_linearizable()))? {
        true => Ok(Some(if reading.says("cluster_view_is_auto", "1") { "auto" } else { "yes" })),
        false => {
            Err(failed(format!("{} keeps its view. Restart it, and run this command again", node.address())))
        }
    }
}

/// Gives a node this value of `cluster-linearizable`.
pub(super) fn set(node: &mut Member, value: &str) -> Result<()> {
    node.peer.command(&["CONFIG", "SET", "cluster-linearizable", value])
}
