//! `replace`: puts a new node in the place of an old one.
//!
//! Each step begins with a survey, which shows what is left to do. **The old node keeps its place and its
//! data until the new one is known to have the data.**

mod compare;
pub(super) mod digest;
pub(super) mod follow;

use std::time::Duration;

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::{Consent, Step, join};
use slotproof_model::recipe::outcome::Goal;
use slotproof_model::recipe::sighting::last_copy;

use super::gate::Gate;
use super::{Run, add_node, change, del_node, destroy, failover, views};
use crate::admin::client::{Access, Peer};
use crate::admin::manager::shell::quote;
use crate::admin::manager::{self, AGREEMENT, Console, JOINING, Survey, Way, copies, counted, within};
use crate::admin::planner::{self, MoveOptions};
use crate::admin::readiness::Needs;
use crate::admin::readiness::replacement::{Replacement, Stage};
use crate::admin::{Error, Result, failed};
use compare::{Compared, Pair};

/// The greatest number of steps. A replacement needs four, unless the roles of nodes change meanwhile.
const MAX_STEPS: usize = 10;

/// How a node is replaced.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ReplaceOptions {
    /// What is explored first, which risks are accepted, and how long a replica may make no progress or take
    /// to rewrite its append-only file. The options of moving slots have no effect.
    pub plan: MoveOptions,
    /// Whether all keys of the new node are compared with those of its master.
    pub compare: bool,
    /// The longest pause of writes for comparing keys that change all the time.
    pub pause_time: Duration,
}

impl Default for ReplaceOptions {
    fn default() -> Self {
        Self { plan: MoveOptions::default(), compare: true, pause_time: Duration::from_secs(1) }
    }
}

/// Puts the node at `new` in the place of the master or replica at `old` (both `host:port`), and removes
/// the old node. If an earlier run was interrupted, only the remaining steps are made.
///
/// # Errors
/// When the plan refuses the change, the data of the new node differs, or a node does not answer.
pub fn replace(
    console: &mut dyn Console,
    old: &str,
    new: &str,
    access: &Access,
    options: &ReplaceOptions,
) -> Result<()> {
    console.step(format_args!("Replacing {old} by {new}"));
    change(console, |console, run| take_steps(console, run, [old, new], access, options))
}

fn take_steps(
    console: &mut dyn Console,
    run: &mut Run,
    [old, new]: [&str; 2],
    access: &Access,
    options: &ReplaceOptions,
) -> Result<String> {
    if let Some(first) = Replacement::find(old, new, access)? {
        run.narrow_to(console, &first.survey, &[first.old, first.new])?;
    }
    let Some(mut found) = Replacement::find(old, new, access)? else {
        return Ok(format!("Nothing was left to do: {old} has left, and {new} is part of a cluster."));
    };
    views::warn_of_setting(console, &mut found.survey, found.new)?;
    planner::allow_replacement(console, &mut found, &options.plan)?;
    Needs::of_replacement(&found, options.compare).require(&mut found.survey)?;
    run.require(Goal::Joined(found.new));
    for _ in 0..MAX_STEPS {
        // The plan has taken time, and each step changes the cluster.
        let Some(mut now) = Replacement::find(old, new, access)? else {
            return Ok(format!("{new} has replaced {old}.\nNext: slotproof audit {}", quote(new)));
        };
        copies::none_ahead(&now.survey, &now.survey.sight(&[now.old]), |_| true)?;
        if now.needs_failover() && !found.needs_failover() {
            return Err(failed(format!("{old} has become a master meanwhile. Run this command again")));
        }
        step(console, run, &mut now, options)?;
    }
    Err(failed("the roles of the nodes keep changing. Run this command again when the cluster is stable"))
}

fn step(
    console: &mut dyn Console,
    run: &mut Run,
    it: &mut Replacement,
    options: &ReplaceOptions,
) -> Result<()> {
    let (old, new) = (it.survey.called(&it.old), it.survey.called(&it.new));
    let access = it.survey.access.clone();
    match (it.stage, it.source) {
        (Stage::Join | Stage::Replicate, source) => {
            let steps = join(it.new, (it.stage == Stage::Join).then_some(it.old), source);
            add_node::send(console, &mut it.survey, &steps, source.is_some())
        }
        (Stage::Promote, Some(master)) => {
            copy(console, it, master, options)?;
            check_again(console, it, master, options)?;
            console.step_detail(format_args!("{new} replaces its master {old}"));
            failover::promote(console, run, Survey::take(&new, &access)?, Way::Agreed, Consent::Spare)?;
            let follows =
                |survey: &Survey| survey.member(&it.old).is_some_and(|old| old.master == Some(it.new));
            agree(&it.survey, follows).map_err(|e| {
                let remove = format!("slotproof cluster del-node {} {}", quote(&new), it.old);
                failed(format!(
                    "{e}\n{new} is the master. If {old} does not answer again, kill it and run {remove}"
                ))
            })
        }
        (Stage::Compare, Some(master)) => {
            copy(console, it, master, options)?;
            // The other nodes must know the new replica before the shard loses the old one.
            agree(&it.survey, |survey| survey.member(&it.old).is_some_and(|old| old.master == Some(master)))?;
            check_again(console, it, master, options)?;
            del_node::remove(console, run, &mut it.survey.again()?, it.old, Consent::Spare)
        }
        _ => {
            // Another program, or an election, may have promoted the new node.
            follow::wait_for_file(console, &mut connect(&mut it.survey, &it.new)?, options.plan.stall_time)?;
            gather_replicas(console, it, options)?;
            del_node::remove(console, run, &mut it.survey.again()?, it.old, Consent::Spare)
        }
    }
}

/// Opens another connection to a member.
fn connect(survey: &mut Survey, id: &NodeId) -> Result<Peer> {
    let access = survey.access.clone();
    let known = survey.peer(id)?;
    Peer::open(&known.host, known.port, &access)
}

/// Waits until the new node has the data of its master, and compares the data.
fn copy(
    console: &mut dyn Console,
    it: &mut Replacement,
    master: NodeId,
    options: &ReplaceOptions,
) -> Result<()> {
    let slots = it.survey.member(&master).map(|member| member.slots.clone());
    let slots = slots.ok_or_else(|| failed(format!("{master} does not answer")))?;
    let (mut master, mut replica) = (connect(&mut it.survey, &master)?, connect(&mut it.survey, &it.new)?);
    let (source, new) = (master.address(), replica.address());
    let stays = stays(it);
    let explained = |e: Error| e.and_line(&stays);
    console.step(format_args!("Waiting until {new} has the data of {source}"));
    follow::synchronise(console, &mut master, &mut replica, options.plan.stall_time).map_err(explained)?;
    follow::wait_for_file(console, &mut replica, options.plan.stall_time).map_err(explained)?;
    views::await_member(console, &mut it.survey, it.new).map_err(explained)?;
    if !options.compare {
        console.warn(format_args!("The keys are not compared."));
        return Ok(());
    }
    console.step(format_args!("Comparing the keys of {new} with those of {source}"));
    match (Pair { master, replica, slots: &slots, options }).compare(console).map_err(explained)? {
        Compared::Equal(keys) => {
            console.ok(format_args!("The data is equal: {} compared.", counted(keys, "key")));
            Ok(())
        }
        Compared::Different(keys) => Err(explained(failed(format!(
            "the data of {new} differs from that of {source}, for example in {keys}. Do not leave it in the cluster: \
             it could be elected"
        )))),
    }
}

/// Checks the new node with its data, directly before the old node loses its place.
fn check_again(
    console: &mut dyn Console,
    it: &Replacement,
    master: NodeId,
    options: &ReplaceOptions,
) -> Result<()> {
    let mut gate = Gate::new(&it.survey, &options.plan);
    gate.before_replacement(console, [it.old, it.new, master])
        .map_err(|e| failed(format!("{e}.\nDo not leave it as it is: it could be elected. {}", stays(it))))
}

/// Says how to go on after a failure that leaves the new node a replica.
fn stays(it: &Replacement) -> String {
    format!(
        "{} keeps its place. Run this command again, or remove the new node: slotproof cluster del-node {} {}",
        it.survey.called(&it.old),
        quote(&it.survey.entry),
        it.new
    )
}

/// Lets the other replicas of the shard follow the new master, and waits until they have its data.
fn gather_replicas(console: &mut dyn Console, it: &mut Replacement, options: &ReplaceOptions) -> Result<()> {
    let (old, new) = (it.old, it.new);
    let others = it.survey.members.iter().filter(|member| member.id != old);
    let replicas: Vec<(NodeId, NodeId)> = others.filter_map(|m| Some((m.id, m.master?))).collect();
    for (replica, master) in replicas.into_iter().filter(|(_, master)| [old, new].contains(master)) {
        let (mut leader, mut follower) = (connect(&mut it.survey, &new)?, connect(&mut it.survey, &replica)?);
        console.step_detail(format_args!(
            "Waiting until {} follows {}",
            follower.address(),
            leader.address()
        ));
        if master == old {
            destroy::send(&mut it.survey, Step::Replicate(replica, new), Consent::Spare)?;
        }
        follow::synchronise(console, &mut leader, &mut follower, options.plan.stall_time)?;
    }
    // Until the old master has synchronised, nothing shows that the new one has all its writes.
    if it.survey.member(&old).is_some_and(|member| member.master == Some(new)) {
        within(AGREEMENT, || Ok(last_copy(old, &it.survey.sight(&[old])).is_none()))?;
    }
    agree(&it.survey, |_| true)
}

/// Waits until a condition holds, and each node sees the others in the roles that they have.
fn agree(survey: &Survey, holds: impl Fn(&Survey) -> bool) -> Result<()> {
    let agreed = within(JOINING, || {
        let survey = survey.again()?;
        let is_known = |node: &manager::Member| {
            let mut seen = survey.members.iter().filter_map(|viewer| viewer.seen(&node.id));
            seen.all(|seen| seen.master == node.master)
        };
        Ok(holds(&survey) && survey.members.iter().all(is_known))
    })?;
    if agreed {
        return Ok(());
    }
    Err(failed(format!(
        "the nodes do not agree on their roles after {JOINING:?}. See slotproof audit {}, and run this command again",
        quote(&survey.entry)
    )))
}
