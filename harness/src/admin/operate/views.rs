//! What a change of members waits for in a linearizable cluster.

use std::time::Duration;

use slotproof_model::NodeId;

use crate::admin::manager::{Console, Survey, within};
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
        if let Some(what) = reading.view_waits_for().filter(|_| reading.is_outside_view()) {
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
    for id in Vec::from_iter(siblings.map(|it| it.id)) {
        if Reading::take(survey.peer(&id)?)?.view_waits_for().is_none() {
            await_member(console, survey, id)?;
        }
    }
    Ok(())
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
        console.warn(format_args!(
            "{} lacks cluster-linearizable yes. Until it has that, it gets no slots and cannot replace a master.",
            survey.called(&node)
        ));
    }
    Ok(())
}
