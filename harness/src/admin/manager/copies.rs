//! Refuses a change that may cost the last copy of a key, and says how to save that copy. A command
//! and its plan both call this, and the model decides.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use slotproof_model::NodeId;
use slotproof_model::recipe::LastCopy;
use slotproof_model::recipe::membership::{Consent, Danger, Step};
use slotproof_model::recipe::sighting::{
    Sightings, awaits_first_copy, had_none_ahead, is_ahead_of_master, last_copy, leader, shard,
    should_take_over,
};

use super::{Console, Survey, quote, within};
use crate::admin::client::Peer;
use crate::admin::observe::Reading;
use crate::admin::{Result, failed};

/// How long a replica that is new in its shard may take to show that it has no last copy.
const FIRST_COPY_LIMIT: Duration = Duration::from_secs(60);

/// Takes a survey after the nodes have loaded their data. Until then they refuse CLUSTER NODES, and
/// would count as down.
pub(crate) fn survey_after_loads(mut take: impl FnMut() -> Result<Survey>) -> Result<Survey> {
    let is_whole = |survey: &Survey| !survey.absent.iter().any(|it| it.why.has_code("LOADING"));
    let mut survey = take()?;
    within(FIRST_COPY_LIMIT, || {
        if !is_whole(&survey) {
            survey = take()?;
        }
        Ok(is_whole(&survey))
    })?;
    Ok(survey)
}

/// Whether a member of these shards is missing from the sightings because it loads its data.
fn awaits_load(survey: &Survey, shards: &[NodeId], nodes: &Sightings) -> bool {
    survey.shards_of(shards).iter().filter(|(id, _)| !nodes.contains_key(id)).any(|(_, address)| {
        let reading = Peer::at(address, &survey.access).and_then(|mut peer| Reading::of_info(&mut peer));
        reading.is_ok_and(|it| it.is_loading() == Some(true))
    })
}

/// Waits for the replicas that have found their masters again, and returns whether there were any. Until
/// they have synchronised, each key that a client deletes looks like a lost one. It does not wait for
/// the loss of a last copy, unless that is given up.
pub(crate) fn await_reunited(
    console: &mut dyn Console,
    survey: &mut Survey,
    before: &Sightings,
    is_given_up: bool,
) -> Result<bool> {
    let is_awaited = |id: NodeId, now: &Sightings| {
        let own = Sightings::from_iter(shard(id, now).map(|it| (it, now[&it].clone())));
        matches!(last_copy(id, now), Some(LastCopy::OtherHistory | LastCopy::FewerKeys))
            && (is_given_up || had_none_ahead(before, &own))
    };
    let masters = Vec::from_iter(survey.masters().map(|it| it.id));
    let now = survey.sight(&masters);
    let mut awaited = Vec::from_iter(now.keys().copied().filter(|id| is_awaited(*id, &now)));
    awaited.retain(|id| survey.refused_login(*id, leader(*id, &now)).is_none());
    if awaited.is_empty() {
        return Ok(false);
    }
    console.step(format_args!("Waiting until the replicas have synchronised."));
    // The audit reports a replica that takes longer.
    within(FIRST_COPY_LIMIT, || {
        let now = survey.sight(&masters);
        // A master may have restarted without its keys, and its replica has only seconds left.
        none_ahead(survey, &now, |id| should_take_over(*id, &now) && !is_awaited(*id, &now))?;
        Ok(!awaited.iter().any(|id| is_awaited(*id, &now)) && !awaits_load(survey, &awaited, &now))
    })?;
    Ok(true)
}

/// Reads the shards of a step again, and fails if the step may destroy a last copy.
pub(crate) fn spare_last_copy(survey: &Survey, step: Step, consent: Consent) -> Result<()> {
    if !step.may_destroy() {
        return Ok(());
    }
    let [at, other] = step.nodes();
    let mut nodes = Sightings::new();
    let mut refusals = 0;
    let is_given_up = |danger: &Danger| {
        consent == Consent::Older && matches!(danger, Danger::Empties(sign) if !sign.forbids_removal())
    };
    let danger = |nodes: &Sightings| step.danger(nodes, consent).filter(|it| !is_given_up(it));
    within(FIRST_COPY_LIMIT, || {
        nodes = survey.sight(&[at, other]);
        if !matches!(danger(&nodes), Some(Danger::Empties(_) | Danger::Changed)) {
            return Ok(true);
        }
        let may_pass = awaits_first_copy(at, &nodes) || awaits_load(survey, &[at, other], &nodes);
        // A reading is not atomic. A replica that changes its master within one looks like a last copy.
        refusals = if may_pass { 0 } else { refusals + 1 };
        Ok(refusals > 1)
    })?;
    let Some(danger) = danger(&nodes) else { return Ok(()) };
    let node = quote(&survey.called(&at));
    let (why, advice) = match danger {
        Danger::Changed => {
            return Err(failed(format!("{node} has stopped answering, or has become a master meanwhile")));
        }
        Danger::Overwrites(holder) => {
            return Err(failed(format!(
                "[ERR] This would empty {}, which may have the only copy of its keys: the new master {} has not \
                 got them all.\nWait until it has synchronised, or promote another replica. To give the keys up, use \
                 slotproof cluster failover with --discard-last-copy",
                survey.called(&holder),
                survey.called(&other)
            )));
        }
        Danger::Empties(_) if survey.is_saved() => {
            ("no master of its shard answers", "Plan this on the live cluster".into())
        }
        Danger::Empties(_) if nodes.values().any(|it| it.run_id.is_none() && it.holding.keys.is_none()) => (
            "a node of its shard refuses INFO, which shows the link and the keys",
            "Run this command again as a user with +info".into(),
        ),
        Danger::Empties(LastCopy::NoMaster) => {
            ("no master of its shard answers", format!("Start the master with its data. {}", rescue(&node)))
        }
        Danger::Empties(_) => (
            "it has no link to its master, which may have lost them in a restart",
            format!(
                "If the master has the right data, wait until the replica has synchronised. {}",
                rescue(&node)
            ),
        ),
    };
    Err(failed(format!(
        "[ERR] This would empty the replica {node}, which may have the only copy of its keys: {why}.\n{advice}\n\
         To give its keys up, use del-node with --discard-last-copy"
    )))
}

/// Fails if some of these nodes are replicas with keys that their masters seem to have lost. It names
/// all of them, because one option gives them all up. The advice is for the worst case.
pub(crate) fn none_ahead(survey: &Survey, nodes: &Sightings, among: impl Fn(&NodeId) -> bool) -> Result<()> {
    let pair = |id: NodeId| [id, leader(id, nodes)];
    let mut ahead =
        Vec::from_iter(nodes.keys().copied().filter(|id| among(id) && is_ahead_of_master(*id, nodes)));
    ahead.sort_by_key(|id| {
        let [own, its] = pair(*id).map(|id| nodes[&id].holding.keys.unwrap_or(0));
        Reverse((should_take_over(*id, nodes), own.saturating_sub(its)))
    });
    let Some((worst, others)) = ahead.split_first() else { return Ok(()) };
    let describe = |id: NodeId| {
        let keys = nodes[&id].holding.keys.map_or("an unknown number".into(), |n| n.to_string());
        (quote(&survey.called(&id)), keys)
    };
    let [(replica, own), (master, its)] = pair(*worst).map(describe);
    let mut lines = vec![format!(
        "the replica {replica} may have the only copy of its {own} keys: its master {master} has {its} and another \
         history, as after a restart. The replica deletes them when it synchronises, usually within seconds."
    )];
    lines.extend(choices(*worst, &replica, nodes));
    lines.extend(others.iter().map(|id| {
        let [(replica, own), (master, its)] = pair(*id).map(describe);
        format!("Likewise the replica {replica} has {own} keys, and its master {master} has {its}")
    }));
    Err(failed(lines.join("\n")))
}

/// Fails if a replica has more keys than this master, whose shard is to go on from the master's data.
pub(crate) fn none_with_more_keys(survey: &Survey, master: NodeId) -> Result<()> {
    let nodes = survey.sight(&[master]);
    let is_ahead =
        |id: &&NodeId| leader(**id, &nodes) == master && last_copy(**id, &nodes) == Some(LastCopy::FewerKeys);
    let Some(replica) = nodes.keys().find(is_ahead).map(|id| quote(&survey.called(id))) else {
        return Ok(());
    };
    Err(failed(format!(
        "[ERR] This would replace the keys of {replica}, which has more than {}.\nTo keep them: slotproof cluster failover \
         {replica} --takeover. To give them up, add --discard-last-copy",
        survey.called(&master)
    )))
}

/// Like [`none_ahead`], for the shards between which a repair may move slots. A replica of Redis 8
/// deletes the keys of a slot that its master gives away, even without a link.
pub(crate) fn none_ahead_of_repair(survey: &Survey) -> Result<()> {
    let marks = survey.open_slots().into_iter().flat_map(|it| [it.migrating, it.importing].concat());
    let mut masters = BTreeSet::from_iter(marks.flat_map(|(at, other)| [at, other]));
    masters.extend(survey.shared_slots().into_iter().flat_map(|slot| survey.claimants(slot)));
    none_ahead(survey, &survey.sight(&Vec::from_iter(masters)), |_| true)
}

/// Says what to do about a replica that is ahead of its master, with the better choice first.
pub(crate) fn choices(replica: NodeId, name: &str, nodes: &Sightings) -> [String; 2] {
    let keep_master = "If the master has the right data, as after a clean restart from an append-only file, let \
        the replica synchronise. Keys that were deleted or have expired since then are no loss";
    match should_take_over(replica, nodes) {
        true => [rescue(name), keep_master.into()],
        false => [keep_master.into(), rescue(name)],
    }
}

/// Says how to keep the keys of a replica. Its own address serves `fix`, because the other nodes
/// may have forgotten it.
pub(crate) fn rescue(replica: &str) -> String {
    format!(
        "To keep the replica's keys, and lose the writes that only the master has: slotproof cluster failover \
         {replica} --takeover, then slotproof cluster fix {replica}"
    )
}
