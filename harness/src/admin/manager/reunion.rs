//! Guards the meeting of nodes that were apart. A master deletes its keys when it hears of a newer claim
//! to its slots, and so does the old master of a replica that is elected.

use slotproof_model::SlotSet;
use slotproof_model::recipe::membership::Consent;
use slotproof_model::recipe::rebuild::outbid;
use slotproof_model::recipe::sighting::has_foreign_copy;

use super::jobs::shown;
use super::sightings::{self, Addresses};
use super::{Member, quote, set_of};
use crate::admin::client::info::directive;
use crate::admin::client::{Access, Peer};
use crate::admin::{Error, Result, failed};

const NO_FAILOVER: &str = "cluster-replica-no-failover";

/// Fails if a master would delete keys that its successor lacks. With [`Consent::Older`], only a
/// successor with fewer keys counts.
pub(super) fn spare_masters(nodes: &Addresses, access: &Access, consent: Consent) -> Result<()> {
    if consent == Consent::Last {
        return Ok(());
    }
    let mut masters = nodes.values().map(|it| Member::at(it, access)).collect::<Result<Vec<_>>>()?;
    masters.retain(Member::is_master);
    let mut claims = Vec::from_iter(masters.iter().flat_map(|it| it.slots.iter().map(u16::from)));
    claims.sort_unstable();
    let contested = set_of(claims.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| pair[0]));
    let at_stake =
        |slots: &SlotSet| Vec::from_iter(slots.iter().filter(|it| contested.contains(*it)).map(u16::from));
    let mut holders = Vec::new();
    for master in masters.iter_mut().filter(|it| !at_stake(&it.slots).is_empty()) {
        let (mut holder, slots) = (master.holder()?, at_stake(&master.slots));
        if slots.len() < master.slots.len() {
            holder.data.holding.keys = Some(master.peer.keys_in_slots(&slots)?.values().sum());
        }
        holders.push(holder);
    }
    let Some(pair) = outbid(&holders, consent == Consent::Spare) else { return Ok(()) };
    let [(loser, own), (rival, its)] =
        pair.map(|it| (quote(&nodes[&it.id]), it.data.holding.keys.unwrap_or(0)));
    Err(failed(format!(
        "no node was introduced: {loser} would delete its {own} keys of the {}. {rival} has a newer claim to them with \
         {its} keys, and nothing shows that it has had all writes.\nTo keep these keys, send SAVE to {loser}, and copy \
         its dump. Then add --discard-last-copy, and bring them back with slotproof cluster restore --ranges and \
         --keep-existing",
        shown(&set_of(at_stake(&pair[0].data.slots)))
    )))
}

/// Runs `work` while no replica can be elected that has copied another shard.
pub(super) fn without_strays(
    nodes: &Addresses,
    access: &Access,
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let seen = sightings::take(nodes, access);
    let set =
        |address: &str, value| Peer::at(address, access)?.command(&["CONFIG", "SET", NO_FAILOVER, value]);
    let mut held = Vec::new();
    let mut hold_all = || {
        for (_, address) in nodes.iter().filter(|(id, _)| has_foreign_copy(**id, &seen)) {
            // Without CONFIG, an introduction is still the quickest way to end the danger.
            if directive(&mut Peer::at(address, access)?, NO_FAILOVER)?.is_ok_and(|it| it == "no")
                && set(address, "yes").is_ok()
            {
                held.push(address);
            }
        }
        Ok::<_, Error>(())
    };
    let done = hold_all().and_then(|()| work());
    held.into_iter().map(|address| set(address, "no")).fold(done, Result::and)
}
