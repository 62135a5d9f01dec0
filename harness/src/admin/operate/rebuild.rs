//! Lets nodes join that have their keys and have lost their `nodes.conf`. The model has
//! [chosen](slotproof_model::recipe::rebuild) their places.

use slotproof_model::recipe::membership::{Consent, Step};
use slotproof_model::recipe::rebuild::Duplicate;
use slotproof_model::{NodeId, Slot, SlotSet};

use super::{Run, destroy, fingerprint, views};
use crate::admin::audit::cure::Cure;
use crate::admin::findings::Findings;
use crate::admin::manager::roster::Roster;
use crate::admin::manager::{Console, JOINING, Member, Survey, meet, set_of, within};
use crate::admin::{Error, Result, failed};

/// Fails unless the master has had all writes of the duplicate, or has equal keys.
pub(super) fn loses_nothing(console: &mut dyn Console, roster: &Roster, it: &Duplicate) -> Result<()> {
    if it.is_superseded {
        return Ok(());
    }
    let [node, master] = [it.node, it.master].map(|id| roster.called(&id));
    console.step(format_args!("Comparing the keys of {node} and {master}"));
    let compared = fingerprint::are_equal([&node, &master], &roster.survey.access);
    let why = match &compared {
        Ok(true) => return Ok(()),
        Ok(false) => "Their keys differ".into(),
        Err(e) => format!("Their keys cannot be compared ({e})"),
    };
    let text = format!(
        "{node} and {master} have copies of one shard. {why}, and nothing shows that {master} has had all writes.\n\
         To give up the copy of {node}, add --discard-last-copy. To keep it aside, leave its address out"
    );
    Err(if compared.is_ok() { failed(text) } else { Error::Doubt(text) })
}

/// A slot without keys that its master gets last. Until then the cluster is down, so two equal copies
/// stay equal, and a repetition of an interrupted run can compare them again.
pub(super) struct LastSlot {
    master: NodeId,
    slot: Slot,
    /// The master at which the slot is marked as importing.
    marked_at: Option<NodeId>,
}

impl LastSlot {
    /// Takes such a slot out of these cures, if only equal keys allow a duplicate to join.
    pub(super) fn withhold(roster: &mut Roster, cures: &mut [Cure]) -> Result<Option<Self>> {
        if !cures.iter().any(|cure| matches!(cure, Cure::Demote(it) if !it.is_superseded)) {
            return Ok(None);
        }
        let holders = roster.lone.iter_mut().map(Member::holder).collect::<Result<Vec<_>>>()?;
        let is_free = |slot: &Slot| holders.iter().all(|it| !it.data.slots.contains(*slot));
        let masters = cures
            .iter_mut()
            .filter_map(|it| if let Cure::Rebuild(masters) = it { Some(masters) } else { None });
        Ok(masters.flatten().find_map(|(master, slots)| {
            let slot = slots.iter().find(is_free)?;
            slots.remove(slot);
            Some(Self { master: *master, slot, marked_at: None })
        }))
    }

    /// Opens the slot, if two masters know each other. Without that trace, the repetition of an interrupted
    /// run could not tell it from the slot of a forgotten master, and would need consent to assign it.
    fn mark(&mut self, survey: &mut Survey) -> Result<()> {
        if let (None, [at, source, ..]) =
            (self.marked_at, &Vec::from_iter(survey.masters().map(|it| it.id))[..])
        {
            let request = ["CLUSTER", "SETSLOT", &self.slot.to_string(), "IMPORTING", &source.to_string()];
            // A linearizable shard refuses it until it has heard the view of the source.
            self.marked_at = survey.peer(at)?.command(&request).is_ok().then_some(*at);
        }
        Ok(())
    }

    pub(super) fn assign(&self, mut survey: Survey) -> Result<()> {
        let slot = self.slot.to_string();
        survey.peer(&self.master)?.command(&["CLUSTER", "ADDSLOTS", &slot])?;
        // Redis ignores the claim of a slot that it imports. The mark may also be that of an interrupted run.
        for other in survey.masters_mut().filter(|it| it.id != self.master) {
            if other.importing.contains_key(&self.slot.into()) {
                // Valkey hears the claim anyway, and refuses this while a replica loads its copy.
                _ = other.peer.command(&["CLUSTER", "SETSLOT", &slot, "STABLE"]);
            }
        }
        await_joining(&mut survey, |_| true)
    }

    /// Closes the slot. Valkey waits for its replicas then, so they must have their copies.
    pub(super) fn close(self, mut survey: Survey) -> Result<()> {
        let Some(at) = self.marked_at else { return Ok(()) };
        survey.peer(&at)?.command(&["CLUSTER", "SETSLOT", &self.slot.to_string(), "STABLE"])
    }
}

/// Gives lone nodes their slots, and lets them join. Returns the address of a member.
pub(super) fn join_masters(
    roster: &Roster,
    masters: &[(NodeId, SlotSet)],
    mut last_slot: Option<&mut LastSlot>,
) -> Result<String> {
    let access = &roster.survey.access;
    let views = roster.survey.members.iter().chain(&roster.lone).flat_map(|it| &it.view);
    let mut epoch = views.map(|seen| seen.epoch).max().unwrap_or(0);
    let mut nodes = Vec::new();
    for (id, slots) in masters {
        let mut node = ask_lone(roster, id)?;
        // The epoch comes first, so that a later run chooses this node again. It also beats the claim
        // of the node's former self.
        if node.epoch == 0 {
            epoch = epoch.saturating_add(1);
            node.peer.command(&["CLUSTER", "SET-CONFIG-EPOCH", &epoch.to_string()])?;
        }
        add_slots(&mut node, slots)?;
        nodes.push(node);
    }
    if !roster.survey.members.is_empty() {
        nodes.insert(0, Member::at(&roster.survey.entry, access)?);
    }
    let (host, entry) =
        nodes.first().map(|it| (it.id, it.address())).ok_or_else(|| failed("no node joins"))?;
    let mut survey = Survey::of_members(&entry, access, nodes);
    let guests = Vec::from_iter(masters.iter().map(|(id, _)| *id).filter(|id| *id != host));
    // The last slot gets its mark while a master is still lone. Until then, a repetition gives it to that one.
    let (early, late) = guests.split_at(guests.len().saturating_sub(usize::from(last_slot.is_some())));
    for group in [early, late] {
        group.iter().try_for_each(|id| meet(&mut survey, id, &host))?;
        let mut cluster = Survey::take(&entry, access)?;
        if !group.is_empty() {
            await_joining(&mut cluster, |now| group.iter().all(|id| now.member(id).is_some()))?;
        }
        last_slot.as_mut().map_or(Ok(()), |it| it.mark(&mut cluster))?;
    }
    Ok(entry)
}

/// Makes a duplicate a replica. A master with keys refuses REPLICATE, so it joins with a claim that
/// loses. Unlike after FLUSHALL, it then usually keeps its copy until the master's has arrived.
pub(super) fn demote(run: &mut Run, roster: &Roster, mut survey: Survey, it: &Duplicate) -> Result<()> {
    let mut node = ask_lone(roster, &it.node)?;
    let setting = views::switch_off(&mut node)?;
    let result = lose_claim(run, roster, &mut survey, node, it);
    let restored = setting.map_or(Ok(()), |value| {
        views::set(&mut Member::at(&roster.called(&it.node), &survey.access)?, value)
    });
    result.and(restored)?;
    match survey.member(&it.node).and_then(|node| node.master) {
        Some(master) if master == it.master => Ok(()),
        _ => destroy::send(&mut survey, Step::Replicate(it.node, it.master), Consent::Older),
    }
}

fn lose_claim(
    run: &mut Run,
    roster: &Roster,
    survey: &mut Survey,
    mut node: Member,
    it: &Duplicate,
) -> Result<()> {
    let slots = node.holder()?.data.slots;
    add_slots(&mut node, &slots)?;
    // In a collision of epochs the duplicate could get the greatest one, and with it the slots.
    for master in survey.members.iter_mut().filter(|it| it.is_master() && it.epoch == 0) {
        master.peer.text(&["CLUSTER", "BUMPEPOCH"])?;
    }
    *survey = survey.again()?;
    survey.members.push(ask_lone(roster, &it.node)?);
    destroy::give_up_claim(survey, it, roster)?;
    run.intent.retired.insert(it.node);
    await_joining(survey, |now| now.member(&it.node).is_some_and(|node| node.slots.is_empty()))
}

fn ask_lone(roster: &Roster, id: &NodeId) -> Result<Member> {
    let address = roster.called(id);
    let node = Some(Member::at(&address, &roster.survey.access)?).filter(|it| it.id == *id && it.is_lone());
    node.ok_or_else(|| failed(format!("{address} has changed meanwhile. Run this command again")))
}

fn add_slots(node: &mut Member, slots: &SlotSet) -> Result<()> {
    let missing = set_of(slots.iter_beyond(&node.slots).map(u16::from));
    if missing.is_empty() {
        return Ok(());
    }
    let bounds = missing.ranges().flat_map(<[_; 2]>::from).map(|slot| slot.to_string());
    node.peer.command(&Vec::from_iter(["CLUSTER".into(), "ADDSLOTSRANGE".into()].into_iter().chain(bounds)))
}

/// Repeats the survey until it shows the new members, and all nodes agree.
fn await_joining(survey: &mut Survey, has_joined: impl Fn(&Survey) -> bool) -> Result<()> {
    let is_done = within(JOINING, || {
        *survey = survey.again()?;
        Ok(has_joined(survey) && Findings::of_slots(survey).agree())
    })?;
    is_done.then_some(()).ok_or_else(|| {
        failed(format!(
            "the nodes do not agree {JOINING:?} after CLUSTER MEET. See that they reach each other's bus ports, and \
             run this command again"
        ))
    })
}
