//! Surrounds a repair of slots with the [cures](cure) for the members, and ends it with an audit.
//!
//! Members and roles change only if the operator has named several addresses.

use std::time::Duration;

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::{Consent, Step, join};
use slotproof_model::recipe::outcome::Goal;
use slotproof_model::recipe::sighting::{had_none_ahead, should_take_over};

use super::owners::node_timeout;
use super::{
    FixOptions, Run, add_node, del_node, destroy, failover, newer_replicas, rebuild, synchronise, views,
};
use crate::admin::audit::cure::{self, Cure};
use crate::admin::audit::verdict::{self, Demand};
use crate::admin::client::{Access, Peer};
use crate::admin::findings::addresses::has_outdated_address;
use crate::admin::findings::wait_for_agreement;
use crate::admin::manager::outside::let_in_named;
use crate::admin::manager::roster::Roster;
use crate::admin::manager::sightings::Addresses;
use crate::admin::manager::{
    Console, JOINING, Member, Permit, Survey, Way, accepted, copies, moved, not_explored, within,
};
use crate::admin::{Error, Result, failed, readiness};

/// How often the nodes are asked for further cures of one kind.
const MAX_ROUNDS: usize = 12;
/// How long a synchronisation may make no progress.
const STALL_TIME: Duration = Duration::from_secs(300);
/// What an election or a first synchronisation may take beyond the node timeouts.
const MARGIN: Duration = Duration::from_secs(10);

/// One run of `fix`.
pub(super) struct Healing<'a> {
    /// The address of a member.
    pub(super) entry: String,
    addresses: Vec<String>,
    access: &'a Access,
    options: &'a FixOptions,
    yes: bool,
}

impl<'a> Healing<'a> {
    pub(super) fn new(entry: &str, access: &'a Access, options: &'a FixOptions, yes: bool) -> Self {
        let mut addresses = Vec::new();
        if !options.other_nodes.is_empty() {
            addresses = [&[entry.into()], &options.other_nodes[..], &options.new_addresses].concat();
        }
        Self { entry: entry.into(), addresses, access, options, yes }
    }

    /// Makes each named node with keys a member. This comes before the repair of slots.
    pub(super) fn gather(&mut self, console: &mut dyn Console, run: &mut Run) -> Result<()> {
        if self.addresses.is_empty() {
            return Ok(());
        }
        let permit = Permit { yes: self.yes, has_option: self.options.accept_old_files };
        let_in_named(console, &self.addresses, self.access, permit, &mut run.doubts)?;
        let roster = Roster::take(&self.addresses, self.access)?;
        let mut all = roster.named.clone();
        all.extend(roster.survey.addresses());
        run.begin(console, &roster.survey, &all)?;
        // The survey lacks the nodes that have moved, and the warning needs their addresses.
        let named = self.addresses.iter().map(|address| Member::at(address, self.access));
        let named = Survey::of_members(&self.entry, self.access, named.collect::<Result<_>>()?);
        run.warn_of_last_copies(console, &named);
        if !self.options.discard_last_copy {
            spare_estranged(console, run, &named, &self.addresses)?;
        }
        let gives_up_shards = self.options.with_unreachable_masters;
        self.apply(console, run, |roster| cure::of_members(roster, gives_up_shards)).map(drop)
    }

    /// Arranges the roles after the repair of slots. Returns the sentence that reports the success.
    pub(super) fn finish(&mut self, console: &mut dyn Console, run: &mut Run) -> Result<String> {
        let demand = match self.addresses.is_empty() {
            true => Demand::Service,
            false => self.arrange(console, run).map(|()| Demand::Health)?,
        };
        let entry = Member::at(&self.entry, self.access)?;
        let patience = recovery_time(&mut Survey::of_members(&self.entry, self.access, vec![entry]));
        let audit = verdict::lasting(&self.entry, self.access, demand, patience.min(JOINING))?;
        run.unchecked.extend(audit.unanswered.iter().map(|text| format!("Not checked: {text}.")));
        let findings = audit.findings;
        findings.iter().for_each(|it| console.event(&it.brief()));
        run.is_audited = true;
        run.doubts.extend(verdict::doubts(&findings));
        match verdict::problems(&findings) {
            None => Ok("The cluster is in order.".into()),
            Some(kinds) if findings.iter().any(|it| demand.is_missed_by(it)) => Err(failed(format!(
                "the slots need no further repair, but the cluster is not in order: {kinds}"
            ))),
            Some(kinds) => Ok(format!("The slots need no further repair. The audit still reports: {kinds}.")),
        }
    }

    fn arrange(&mut self, console: &mut dyn Console, run: &mut Run) -> Result<()> {
        // While a master is marked FAIL, an election may change the roles at any moment.
        within(recovery_time(&mut self.survey()?), || {
            let now = self.survey()?;
            Ok(now.masters().all(|it| !now.is_suspected(&it.id)))
        })?;
        // The repair may have taken the last slots or replicas of a node that has gone.
        self.apply(console, run, |roster| cure::of_members(roster, false))?;
        let roster = self.apply(console, run, |roster| Ok(cure::of_roles(roster)))?;
        for (id, address) in roster.named.iter().filter(|(id, _)| roster.survey.member(id).is_none()) {
            if roster.lone.iter().all(|it| it.id != *id) {
                return Err(failed(format!("{address} has not joined yet. Run this command again")));
            }
            console.warn(format_args!(
                "No replica is missing, so the empty node {address} stays out. slotproof cluster add-node adds it."
            ));
        }
        // Until then, the failure of a master would stop its shard.
        let mut survey = roster.survey;
        views::await_first_views(&mut survey);
        let replicas = survey.members.iter().filter(|it| !it.is_master()).map(|it| it.id).collect();
        if survey.has_views() { views::await_members(console, &mut survey, replicas) } else { Ok(()) }
    }

    /// Runs cures until none is left, and returns the nodes as they are then.
    fn apply(
        &mut self,
        console: &mut dyn Console,
        run: &mut Run,
        prescribe: impl Fn(&mut Roster) -> Result<Vec<Cure>>,
    ) -> Result<Roster> {
        let mut agreed = Vec::new();
        for _ in 0..MAX_ROUNDS {
            let mut roster = Roster::take(&self.addresses, self.access)?;
            let mut cures = match prescribe(&mut roster) {
                // An election has ended while the nodes were asked.
                Err(_) if has_other_roles(&roster.survey) => continue,
                cures => cures?,
            };
            self.entry.clone_from(&roster.survey.entry);
            if cures.is_empty() {
                return Ok(roster);
            }
            if !self.yes && !cures.iter().all(|it| agreed.iter().any(|other| it.is_like(other))) {
                cures
                    .iter()
                    .flat_map(|it| it.sentences(&roster))
                    .for_each(|it| console.say(format_args!("  - {it}.")));
                if !accepted(console, false, "Make these changes? (type 'yes' to accept): ")? {
                    return Err(failed("these changes were not accepted, and were not made"));
                }
                // The nodes may have changed while the question was open.
                agreed = cures;
                continue;
            }
            for cure in cures.iter().filter(|_| !self.options.discard_last_copy) {
                if let Cure::Demote(duplicate) = cure {
                    rebuild::loses_nothing(console, &roster, duplicate)?;
                }
            }
            not_explored(console, "changing members and roles");
            let mut copying = Vec::new();
            let sentences = Vec::from_iter(cures.iter().map(|it| it.sentences(&roster)));
            let mut last_slot = rebuild::LastSlot::withhold(&mut roster, &mut cures)?;
            for (cure, sentences) in cures.iter().zip(sentences) {
                sentences.iter().for_each(|it| console.step(format_args!("{it}.")));
                self.carry_out(console, run, &roster, cure, &mut copying, last_slot.as_mut())?;
            }
            last_slot.as_ref().map_or(Ok(()), |it| it.assign(self.survey()?))?;
            self.await_copies(console, &roster, &mut copying)?;
            last_slot.map_or(Ok(()), |it| it.close(self.survey()?))?;
        }
        Err(failed(format!("changes are left after {MAX_ROUNDS} rounds. Run this command again")))
    }

    /// `copying` collects the replicas that have got a new master, with that master.
    fn carry_out(
        &mut self,
        console: &mut dyn Console,
        run: &mut Run,
        roster: &Roster,
        cure: &Cure,
        copying: &mut Vec<[NodeId; 2]>,
        last_slot: Option<&mut rebuild::LastSlot>,
    ) -> Result<()> {
        match cure {
            Cure::Introduce(nodes) => {
                if !self.options.discard_last_copy {
                    self.overwrites_nothing(run, roster, nodes)?;
                }
                let addresses = Vec::from_iter(nodes.iter().map(|id| roster.called(id)));
                let consent = if self.options.discard_last_copy { Consent::Last } else { Consent::Spare };
                moved::introduce(console, &mut self.survey()?, &addresses, consent)
            }
            Cure::AwaitFailure(id) => await_failure(self.survey()?, *id),
            Cure::Succeed(id, way) => self.succeed(console, run, &roster.called(id), *way),
            Cure::RaiseEpoch(id) => self.survey()?.peer(id)?.text(&["CLUSTER", "BUMPEPOCH"]).map(drop),
            Cure::Rebuild(masters) => {
                rebuild::join_masters(roster, masters, last_slot).map(|entry| self.entry = entry)
            }
            Cure::Demote(it) => {
                copying.push([it.node, it.master]);
                rebuild::demote(run, roster, self.survey()?, it)
            }
            Cure::Forget(id) => {
                let (mut survey, _) = wait_for_agreement(&self.entry, self.access)?;
                del_node::remove(console, run, &mut survey, *id, Consent::Spare)
            }
            Cure::AddReplica(node, master) => {
                let mut survey = self.survey()?;
                copies::none_ahead(&survey, &survey.sight(&[*master]), |_| true)?;
                let host = survey.member(node).is_none().then_some(*master);
                if host.is_some() {
                    survey.members.push(Member::at(&roster.called(node), self.access)?);
                }
                let steps = join(*node, host, Some(*master));
                run.unchecked.extend(readiness::after_steps(&mut survey, &steps)?.enforce(console)?);
                copying.push([*node, *master]);
                add_node::send(console, &mut survey, &steps, true)
            }
            Cure::Rearrange(steps) => {
                // Both replicas of an exchange move at once. Otherwise the cluster would send one back
                // to the master that has none.
                for steps in
                    steps.chunk_by(|a, b| matches!((a, b), (Step::Replicate(..), Step::Replicate(..))))
                {
                    self.await_copies(console, roster, copying)?;
                    match steps {
                        [Step::Failover(id, _)] => {
                            self.promote(console, run, &roster.called(id), Way::Agreed)?
                        }
                        _ => {
                            self.move_replicas(console, run, steps)?;
                            copying.extend(steps.iter().map(|step| step.nodes()));
                        }
                    }
                }
                Ok(())
            }
        }
    }

    fn survey(&self) -> Result<Survey> {
        Survey::take(&self.entry, self.access)
    }

    /// Fails if one of these nodes has writes that it would lose when it finds its master again.
    fn overwrites_nothing(&self, run: &Run, roster: &Roster, nodes: &[NodeId]) -> Result<()> {
        let members = nodes.iter().map(|id| Member::at(&roster.called(id), self.access));
        let all = Survey::of_members(&self.entry, self.access, members.collect::<Result<_>>()?);
        let now = all.sight(nodes);
        // An earlier round of this run may have let a master serve.
        if had_none_ahead(&run.before, &now) {
            return Ok(());
        }
        copies::none_ahead(&all, &now, |_| true).map_err(not_introduced)
    }

    fn succeed(&self, console: &mut dyn Console, run: &mut Run, replica: &str, way: Way) -> Result<()> {
        let promoted = self.promote(console, run, replica, way);
        // An election may have been quicker. The goal of the run still checks its result.
        if promoted.is_err() && Member::at(replica, self.access)?.is_master() { Ok(()) } else { promoted }
    }

    fn promote(&self, console: &mut dyn Console, run: &mut Run, replica: &str, way: Way) -> Result<()> {
        let mut survey = Survey::take(replica, self.access)?;
        let role = survey.members.first().map(Member::role).ok_or_else(|| failed("no node answers"))?;
        run.unchecked.extend(readiness::after_steps(&mut survey, &[way.step(role.id)])?.enforce(console)?);
        // This run may have promoted the present master too.
        run.intent.goals.retain(|goal| role.master.is_none_or(|master| *goal != Goal::Leads(master)));
        let gives_up_master = way != Way::Agreed && self.options.with_unreachable_masters;
        failover::promote(
            console,
            run,
            survey,
            way,
            if gives_up_master { Consent::Older } else { Consent::Spare },
        )?;
        // Until the rest of the shard follows, its nodes look like spare ones.
        within(MARGIN, || {
            let is_behind = |it: &Member| Some(it.master.unwrap_or(it.id)) == role.master;
            Ok(!self.survey()?.members.iter().any(is_behind))
        })?;
        wait_for_agreement(&self.entry, self.access).map(drop)
    }

    fn move_replicas(&self, console: &mut dyn Console, run: &mut Run, steps: &[Step]) -> Result<()> {
        let mut survey = self.survey()?;
        let nodes = Vec::from_iter(steps.iter().flat_map(|step| step.nodes()));
        copies::none_ahead(&survey, &survey.sight(&nodes), |_| true)?;
        // For its old master, a replica that moves is one that leaves.
        let leaving = Vec::from_iter(steps.iter().map(|step| Step::Reset(step.nodes()[0])));
        readiness::after_steps(&mut survey, &leaving)?.into_warnings()?;
        for [replica, master] in steps.iter().map(|step| step.nodes()) {
            if let Some(why) = survey.refused_login(replica, master) {
                return Err(failed(format!("no replica is moved, because it would get no data: {why}")));
            }
        }
        run.unchecked.extend(readiness::after_steps(&mut survey, steps)?.enforce(console)?);
        steps.iter().try_for_each(|step| destroy::send(&mut survey, *step, Consent::Spare))
    }

    fn await_copies(
        &self,
        console: &mut dyn Console,
        roster: &Roster,
        copying: &mut Vec<[NodeId; 2]>,
    ) -> Result<()> {
        copying.drain(..).try_for_each(|pair| {
            let [replica, master] = pair.map(|id| Peer::at(&roster.called(&id), self.access));
            synchronise(console, &mut master?, &mut replica?, STALL_TIME)
        })
    }
}

fn has_other_roles(before: &Survey) -> bool {
    let has_changed = |it: &Member| before.member(&it.id).is_some_and(|then| then.master != it.master);
    !before.members.is_empty() && before.again().is_ok_and(|now| now.members.iter().any(has_changed))
}

fn not_introduced(why: Error) -> Error {
    let advice = "No node was introduced. After a takeover, repeat this command. To let each named replica \
                  synchronise, add --discard-last-copy";
    why.and_line(advice)
}

/// Fails if an introduction of these nodes (`host:port`) could cost a replica a write. This comes before
/// any master serves again, because the writes of clients would make the copies differ.
fn spare_estranged(
    console: &mut dyn Console,
    run: &mut Run,
    survey: &Survey,
    named: &[String],
) -> Result<()> {
    let replicas = moved::estranged(survey, named);
    newer_replicas::refuse(console, survey, &replicas).map_err(not_introduced)?;
    run.spared.extend(replicas);
    Ok(())
}

/// Notes the history of the named replicas and of their masters, before clients can delete keys there.
/// Fails if a replica has keys that no deletions explain.
pub(super) fn watch_replicas(
    console: &mut dyn Console,
    run: &mut Run,
    named: &[String],
    access: &Access,
    options: &FixOptions,
) -> Result<()> {
    // The introduction reports a node that does not answer.
    let members = Vec::from_iter(named.iter().filter_map(|address| Member::at(address, access).ok()));
    let Some(entry) = members.first().map(Member::address) else { return Ok(()) };
    let masters = Vec::from_iter(members.iter().filter_map(|it| it.master));
    let mut survey = Survey::of_members(&entry, access, members);
    if !options.discard_last_copy {
        let now = survey.sight(&masters);
        copies::none_ahead(&survey, &now, |id| should_take_over(*id, &now)).map_err(not_introduced)?;
        spare_estranged(console, run, &survey, named)?;
    }
    survey.members.retain(|it| !it.is_master() || masters.contains(&it.id));
    run.begin(console, &survey, &Addresses::new())
}

/// Corrects the nodes that give clients and MIGRATE their old addresses, and returns whether there
/// were any. It also corrects the replicas that dial an old address.
pub(super) fn correct_addresses(
    console: &mut dyn Console,
    run: &Run,
    survey: &mut Survey,
    options: &FixOptions,
) -> Result<bool> {
    let is_needed = has_outdated_address(survey);
    if is_needed {
        not_explored(console, "telling nodes their own addresses");
        moved::correct_own_addresses(console, survey)?;
    }
    for (replica, master) in moved::misdirected(survey) {
        let now = survey.sight(&[replica]);
        // Clients delete keys as soon as this run lets the master serve again.
        let advice = "It dials an old address of its master. To let it synchronise, add --discard-last-copy";
        if !options.discard_last_copy && !had_none_ahead(&run.before, &now) {
            copies::none_ahead(survey, &now, |_| true).map_err(|e| e.and_line(advice))?;
        }
        if !options.discard_last_copy && !run.spared.contains(&replica) {
            newer_replicas::refuse(console, survey, &[replica].into()).map_err(|e| e.and_line(advice))?;
        }
        let [node, address] = [replica, master].map(|id| survey.called(&id));
        console.step(format_args!("Telling the replica {node} that its master runs at {address}."));
        let consent = if options.discard_last_copy { Consent::Last } else { Consent::Older };
        destroy::send(survey, Step::Replicate(replica, master), consent)?;
    }
    Ok(is_needed)
}

/// Returns how long a cluster may take to replace a master, or to trust one again.
fn recovery_time(survey: &mut Survey) -> Duration {
    node_timeout(survey).saturating_mul(2) + MARGIN
}

fn await_failure(mut survey: Survey, id: NodeId) -> Result<()> {
    let limit = recovery_time(&mut survey);
    let is_over = within(limit, || {
        survey = survey.again()?;
        cure::is_awaited(&mut survey, id).map(|is_awaited| !is_awaited)
    })?;
    match is_over {
        true => wait_for_agreement(&survey.entry, &survey.access).map(drop),
        false => Err(failed(format!(
            "{id} does not answer, and the cluster still counts on it after {limit:?}. If it runs, name its \
             address. slotproof cluster info says why no replica has replaced a master"
        ))),
    }
}
