//! Names the findings that a change has added. It uses the readings by which the change is judged,
//! because two whole audits would count the keys of each slot.

use slotproof_model::NodeId;
use slotproof_model::recipe::membership::Role;
use slotproof_model::recipe::sighting::{Sighting, Sightings};

use super::Run;
use crate::admin::findings::{Kind, spread};
use crate::admin::manager::placement::{Placement, Seat};
use crate::admin::manager::{Console, Event, EventKind};
use crate::admin::resp::split_address;

impl Run {
    pub(super) fn name_added_findings(&self, console: &mut dyn Console, after: &Sightings) {
        let is_lost =
            |id: &&NodeId| !after.contains_key(id) && after.values().any(|it| it.view.contains_key(id));
        let lost = self.before.keys().filter(is_lost).filter_map(|id| self.addresses.get(id).cloned());
        let lost = Vec::from_iter(lost).join(", ");
        if !lost.is_empty() {
            let kind = Kind::UnreachableNode.about().name;
            let text = format!("New: {kind}: there is no longer an answer from {lost}.");
            console.event(&Event::new(EventKind::Fault, text));
        }
        let [before, after] = [&self.before, after].map(|nodes| self.seats_of(nodes));
        for line in spread::added(&Placement::new(&before, 0), &Placement::new(&after, 0)) {
            console.event(&Event::new(EventKind::Risk, format!("New: {line}")));
        }
    }

    fn seats_of(&self, nodes: &Sightings) -> Vec<Seat> {
        let seat = |(id, node): (&NodeId, &Sighting)| {
            let (address, known) = (self.addresses.get(id)?, self.seats.get(id));
            Some(Seat {
                role: Role { id: *id, master: node.holding.master, has_slots: !node.slots.is_empty() },
                slots: node.slots.len(),
                address: address.clone(),
                host: known.map_or(split_address(address)?.0, |it| &it.host).into(),
                may_lead: known.is_none_or(|it| it.may_lead),
            })
        };
        let members = nodes.iter().filter(|(_, it)| it.view.len() > 1 || !it.slots.is_empty());
        let mut seats = Vec::from_iter(members.filter_map(seat));
        seats.sort_by(|a, b| a.address.cmp(&b.address));
        seats
    }
}
