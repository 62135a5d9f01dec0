//! Finds the changes of members that make the named nodes one healthy cluster. `plan fix` prints
//! them, and `fix` runs them. They follow from the state alone, so an interrupted run can be repeated.

use slotproof_model::recipe::membership::{Manner, Step};
use slotproof_model::recipe::rebuild::{Duplicate, Obstacle, rebuild};
use slotproof_model::{NodeId, SlotSet};

use crate::admin::manager::candidate::{Candidate, Start, too_few_votes};
use crate::admin::manager::jobs::shown;
use crate::admin::manager::placement::Placement;
use crate::admin::manager::roster::Roster;
use crate::admin::manager::{Absent, Member, Survey, Way, masterless, set_of};
use crate::admin::{Error, Result, failed};

/// One change of members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cure {
    /// All members are told the addresses of these nodes.
    Introduce(Vec<NodeId>),
    /// The cluster gets time to notice that this node has failed, and to replace it.
    AwaitFailure(NodeId),
    /// This replica replaces a master that was recreated. No election does that if too few masters are
    /// left, if the replica has had no link, or if peers stop pinging an address that another node has.
    Succeed(NodeId, Way),
    /// This master takes a new config epoch, because a peer has recorded a greater one for it.
    RaiseEpoch(NodeId),
    /// These lone nodes join as the masters of these slots.
    Rebuild(Vec<(NodeId, SlotSet)>),
    /// A lone node with keys joins as a replica.
    Demote(Duplicate),
    /// All members forget a node that has gone.
    Forget(NodeId),
    /// An empty node becomes a replica of the second one.
    AddReplica(NodeId, NodeId),
    /// Members change their roles.
    Rearrange(Vec<Step>),
}

/// Returns the cures that make each node with keys a member. Slots can be repaired only after them.
/// Their result may need further ones.
///
/// # Errors
/// When a node does not answer, or keys could be lost or hidden.
pub(crate) fn of_members(roster: &mut Roster, gives_up_shards: bool) -> Result<Vec<Cure>> {
    let mut is_any_sought = false;
    for id in roster.named.keys() {
        let survey = &mut roster.survey;
        is_any_sought |= survey.absent.iter().any(|it| it.id == *id)
            || survey.disputes_address(id) && (survey.is_suspected(id) || survey.lacks_link_to(id));
    }
    let survey = &roster.survey;
    if is_any_sought {
        let known = roster.named.keys().copied().filter(|id| survey.knows_any(&[*id]));
        return Ok(vec![Cure::Introduce(known.collect())]);
    }
    let silent = survey.absent.iter().filter(|it| !roster.lone.is_empty() && !roster.is_displaced(it));
    let mut awaited = Vec::new();
    for id in Vec::from_iter(silent.map(|it| it.id)) {
        awaited.extend(is_awaited(&mut roster.survey, id)?.then_some(Cure::AwaitFailure(id)));
    }
    if !awaited.is_empty() {
        return Ok(awaited);
    }
    let mut cures = Vec::from_iter(replaced(roster).into_iter().map(Cure::Forget));
    cures.splice(0..0, of_data(roster, gives_up_shards)?);
    Ok(cures)
}

/// Returns the cures that give each master its replicas, and spread them over the hosts.
pub(crate) fn of_roles(roster: &Roster) -> Vec<Cure> {
    let newcomers = Vec::from_iter(roster.lone.iter().filter(|it| roster.is_empty(it)));
    let mut seats = roster.survey.seats();
    seats.extend(newcomers.iter().map(|it| it.seat()));
    let better = Placement::new(&seats, roster.survey.silent_owners())
        .improve(&idle(roster), &Vec::from_iter(newcomers.iter().map(|it| it.id)));
    let added = better.replicas.into_iter().map(|(node, master)| Cure::AddReplica(node, master));
    let raised = roster.survey.overrated().into_iter().map(Cure::RaiseEpoch);
    raised.chain(added).chain(better.groups.into_iter().map(Cure::Rearrange)).collect()
}

/// Whether the members do not suspect a silent node yet, or can still elect a replica in its place.
pub(crate) fn is_awaited(survey: &mut Survey, id: NodeId) -> Result<bool> {
    let Some(has_slots) = survey.absent.iter().find(|it| it.id == id).map(|it| it.has_slots) else {
        return Ok(false);
    };
    let replicas = survey.members.iter().filter(|it| has_slots && it.master == Some(id));
    for replica in Vec::from_iter(replicas.map(|it| it.id)) {
        let candidate = Candidate::ask(survey.peer(&replica)?)?;
        if survey.member(&replica).is_some_and(|it| candidate.obstacle(survey, it, Start::Failure).is_none())
        {
            return Ok(true);
        }
    }
    Ok(!survey.is_suspected(&id))
}

fn idle(roster: &Roster) -> Vec<NodeId> {
    let is_spare =
        |it: &&Member| roster.named.contains_key(&it.id) && roster.survey.is_idle(it) && roster.is_empty(it);
    roster.survey.members.iter().filter(is_spare).map(|it| it.id).collect()
}

/// Returns the nodes without slots that have gone for good. A node that is only down must stay known,
/// because it could not be elected after its restart. So another one must have its address or its place.
fn replaced(roster: &Roster) -> Vec<NodeId> {
    let survey = &roster.survey;
    let gone =
        Vec::from_iter(survey.absent.iter().filter(|it| survey.missed().all(|owner| owner.id != it.id)));
    let vacancies = Placement::new(&survey.seats(), 0).vacancies().min(gone.len());
    let are_replaced = survey.members.iter().all(|it| roster.named.contains_key(&it.id))
        && vacancies <= roster.lone.len() + idle(roster).len();
    let is_replaced = |it: &&Absent| roster.is_displaced(it) || are_replaced && survey.is_suspected(&it.id);
    // Its replicas may have the only copy of a shard. The repair of slots gives them a master.
    gone.into_iter().filter(is_replaced).map(|it| it.id).filter(|id| survey.replicas_of(id) == 0).collect()
}

/// Finds a master for the slots of each one that has gone, and a place for each lone node with keys.
fn of_data(roster: &mut Roster, gives_up_shards: bool) -> Result<Vec<Cure>> {
    let mut lone = roster.lone.iter_mut().map(Member::holder).collect::<Result<Vec<_>>>()?;
    lone.retain(|it| !it.data.slots.is_empty());
    if roster.survey.members.iter().all(|it| it.view.iter().all(|seen| seen.slots.is_empty()))
        && lone.iter().all(|it| it.data.holding.keys == Some(0))
    {
        return Err(failed(
            "these nodes have no keys, and are no cluster. slotproof cluster create makes one",
        ));
    }
    let (mut cures, mut members, mut orphaned, mut gone) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let owners = roster.survey.absent.iter().filter(|it| it.has_slots);
    let owners = Vec::from_iter(owners.map(|it| (it.id, roster.is_displaced(it))));
    // A master that is only down may come back with newer keys. So a new node must stand for each one.
    let are_recreated = owners.len() <= roster.lone.len()
        && roster.survey.members.iter().all(|it| roster.named.contains_key(&it.id));
    let mut newcomers = Vec::from_iter(roster.lone.iter().filter(|it| roster.is_empty(it)).map(|it| it.id));
    for (id, is_displaced) in owners {
        let survey = &mut roster.survey;
        let lines = Vec::from_iter(survey.members.iter().filter_map(|it| it.seen(&id)));
        let uncovered = survey.uncovered();
        let slots = uncovered.iter().filter(|slot| lines.iter().any(|it| it.slots.contains(*slot)));
        let slots = Vec::from_iter(slots.map(u16::from));
        let is_held =
            lone.iter().any(|it| it.data.slots.iter().any(|s| slots.binary_search(&s.into()).is_ok()));
        let is_gone = is_displaced || are_recreated;
        if let Some(heir) = heir(survey, id, &slots, gives_up_shards && !is_held)?.filter(|_| is_gone) {
            let mut holder = heir.holder()?;
            holder.data.slots = set_of(slots);
            let way = match Candidate::ask(survey.peer(&holder.id)?)?.is_member {
                Some(false) if gives_up_shards => Way::Takeover,
                Some(false) => {
                    return Err(failed(format!(
                        "{0} may lack acknowledged writes, which only its master {id} had. To accept that loss: slotproof \
                         cluster failover {0} --takeover. Then run this command again",
                        survey.called(&holder.id)
                    )));
                }
                _ => succession(survey, holder.id, is_displaced || is_held || gives_up_shards)?,
            };
            cures.push(Cure::Succeed(holder.id, way));
            members.push(holder);
        } else if is_gone
            && !is_held
            && survey.replicas_of(&id) == 0
            && let Some(new) = newcomers.pop()
        {
            let slots = set_of(slots);
            if !gives_up_shards {
                return Err(failed(format!(
                    "no named node has the keys of the {}, whose master {id} does not answer. Start it or its replica, \
                     and name that node. If the shard is lost, --fix-with-unreachable-masters begins it again without keys",
                    shown(&slots)
                )));
            }
            masterless::not_at_replicas(survey, &slots)?;
            cures.extend([Cure::Rebuild(vec![(new, slots)]), Cure::Forget(id)]);
            // The next round knows the new master.
            return Ok(cures);
        } else {
            orphaned.push(set_of(slots));
            gone.push(Cure::Forget(id));
        }
    }
    if lone.is_empty() {
        return Ok(cures);
    }
    for master in roster.survey.members.iter_mut().filter(|it| it.is_master() && !it.slots.is_empty()) {
        members.push(master.holder()?);
    }
    let plan = rebuild(&members, &lone, &orphaned, gives_up_shards).map_err(|it| refusal(roster, it))?;
    if !plan.masters.is_empty() {
        let slots = set_of(plan.masters.iter().flat_map(|(_, slots)| slots.iter().map(u16::from)));
        masterless::not_at_replicas(&mut roster.survey, &slots)?;
        cures.push(Cure::Rebuild(plan.masters));
        cures.extend(gone);
    }
    cures.extend(plan.duplicates.into_iter().map(Cure::Demote));
    Ok(cures)
}

/// Returns how a replica can replace its master. Without a majority, the other masters may run beyond a
/// partition, and would lose their slots. So that needs a sign that the master `has_ended`.
fn succession(survey: &Survey, replica: NodeId, has_ended: bool) -> Result<Way> {
    match survey.member(&replica).and_then(|it| too_few_votes(survey, it, Start::Command)) {
        None => Ok(Way::Force),
        Some(_) if has_ended => Ok(Way::Takeover),
        Some(why) => Err(failed(format!(
            "{} cannot be elected: {why}. If the other masters run, name them. If they are lost, \
             --fix-with-unreachable-masters promotes their replicas without votes",
            survey.called(&replica)
        ))),
    }
}

/// Returns the replica with the newest keys of a master's slots. One without any may have copied the
/// node that has taken its master's address, so it counts only if it `may_be_empty`.
fn heir<'a>(
    survey: &'a mut Survey,
    master: NodeId,
    slots: &[u16],
    may_be_empty: bool,
) -> Result<Option<&'a mut Member>> {
    let mut replicas = Vec::new();
    for replica in survey.members.iter_mut().filter(|it| it.master == Some(master)) {
        if may_be_empty || !replica.peer.keys_in_slots(slots)?.is_empty() {
            replicas.push(replica.id);
        }
    }
    if replicas.is_empty() {
        return Ok(None);
    }
    let newest = masterless::newest(survey, &replicas)?;
    Ok(survey.members.iter_mut().find(|it| it.id == newest))
}

fn refusal(roster: &Roster, obstacle: Obstacle) -> Error {
    failed(match obstacle {
        Obstacle::SharedSlots(node, other) => format!(
            "{0} and {1} have slots in common, and are not two copies of one shard. One of them would delete its \
             keys when they meet. Leave {0} out if it belongs to another cluster",
            roster.called(&node),
            roster.called(&other)
        ),
        Obstacle::MissingShard(slot) => format!(
            "no named node has keys in a long range from slot {slot} on, so a shard seems to be missing. Name its \
             nodes too. If it is lost, or never had keys, use --fix-with-unreachable-masters"
        ),
    })
}

impl Cure {
    /// Whether consent to the other cure covers this one. A key that expires can move the border
    /// between two rebuilt shards.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Rebuild(own), Self::Rebuild(its)) => {
                own.iter().all(|(id, _)| its.iter().any(|it| it.0 == *id))
            }
            _ => self == other,
        }
    }

    /// Describes it, in sentences without their full stops.
    pub(crate) fn sentences(&self, roster: &Roster) -> Vec<String> {
        let called = |id: &NodeId| roster.called(id);
        let sentence = match self {
            Self::Introduce(_) => "Tell all nodes the new addresses".into(),
            Self::AwaitFailure(id) => format!("Wait until the cluster has noticed the failure of {id}"),
            Self::Succeed(id, way) => {
                let votes = if *way == Way::Takeover { " without votes" } else { "" };
                format!("Promote {}{votes}, because its master has been recreated", called(id))
            }
            Self::RaiseEpoch(id) => {
                format!("Let {} take a config epoch above those that its peers record", called(id))
            }
            Self::Rebuild(masters) => {
                let joins =
                    |(id, slots): &(_, _)| format!("Make {} the master of the {}", called(id), shown(slots));
                return masters.iter().map(joins).collect();
            }
            Self::Demote(Duplicate { node, master, is_superseded }) => {
                let why = if *is_superseded {
                    "which has had all its writes"
                } else {
                    "whose keys replace its own. They must be equal, unless you give --discard-last-copy"
                };
                format!("Make {} a replica of {}, {why}", called(node), called(master))
            }
            Self::Forget(id) => format!("Forget {id}, which does not answer and has been replaced"),
            Self::AddReplica(node, master) => {
                format!("Make the empty node {} a replica of {}", called(node), called(master))
            }
            Self::Rearrange(steps) => {
                let describe = |step: &Step| match (step, step.nodes().map(|id| called(&id))) {
                    (Step::Failover(_, Manner::Agreed), [node, _]) => {
                        format!("Let {node} replace its master, in a manual failover")
                    }
                    (_, [node, master]) => format!(
                        "Move the replica {node} to {master}. It protects no shard until it has synchronised"
                    ),
                };
                return steps.iter().map(describe).collect();
            }
        };
        vec![sentence]
    }
}
