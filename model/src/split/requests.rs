//! What the splits of a shard do with the requests of clients, and with the messages of peers.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use super::table::{HOLD_TICKS, Host, Pinned};
use super::{Call, Key, Keys, Message, Parcel, Record, Remark, Request, Role, Route, Split, Splits};
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::types::slot::Slot;

/// What happens to a request for keys of a pinned slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It runs here, or gets this redirection or error.
    Route(crate::Route),
    /// It waits, and is routed again after each message of a peer.
    Wait,
}

/// A client whose request may wait for a peer.
#[derive(Clone, Copy, Debug)]
pub struct Asker {
    /// The answer to its question has this id.
    pub id: u64,
    /// Whether its message is sent now, because none has left lately.
    pub sends: bool,
}

/// What the shell does with a message, in the turn in which it has arrived.
#[derive(Debug, Default)]
#[must_use]
pub struct Delivery {
    /// Whether it stores the keys that came with the message.
    pub stores: bool,
    /// The keys that it deletes.
    pub deletes: Vec<Key>,
    /// The client whose question the guest has answered.
    pub answered: Option<u64>,
}

impl Splits {
    /// Decides over a request at the master. Returns `None` if the table of slots decides.
    pub fn route(
        &mut self,
        core: &NodeState,
        keys: &dyn Keys,
        (slot, request): (Slot, Request<'_, Key>),
        asker: Asker,
    ) -> Option<Answer> {
        let steering = self.steering(core, slot);
        let pinned = self.pinned.get_mut(&slot).filter(|_| core.is_master() && steering.owner.is_some())?;
        pinned.steer(steering);
        let is_offering = matches!(pinned.split.record.call, Some((_, Call::Home))) && pinned.age < 2;
        // A guest serves its keys without ASKING. As in Redis, the table then names the owner by MOVED.
        let is_for_owner = !request.is_asking && pinned.split.record.role == steering.owner.map(Role::Home);
        let misses_key = request.keys.iter().any(|key| !keys.has(key));
        let messages = match pinned.split.route(request, &Host::new(slot, keys, &[])) {
            // After SETSLOT MIGRATING a missing key gets ASK, unless the target is slow or refuses.
            Route::Serve if is_offering && misses_key => Vec::new(),
            Route::Serve => return Some(Answer::Route(crate::Route::Serve)),
            Route::TryAgain => return Some(Answer::Route(crate::Route::TryAgain)),
            Route::Ask(_) if is_for_owner => return None,
            Route::Ask(peer) => return Some(Answer::Route(redirection(core, slot, peer))),
            Route::Moved(_) => return None,
            Route::Wait => Vec::new(),
            Route::Question(guest, keys) => vec![(guest, Message::Question(keys))],
            Route::WantHome => self.peers.iter().map(|peer| (*peer, Message::WantHome)).collect(),
        };
        for (peer, message) in messages.into_iter().filter(|_| asker.sends) {
            self.post(Parcel { peer, slot, message, remark: Remark::Asker(asker.id) });
        }
        Some(Answer::Wait)
    }

    /// Whether this master may use keys at once, as a script does with those that it has not declared. Returns
    /// `None` if their slot is not pinned.
    pub fn serves(&self, keys: &dyn Keys, slot: Slot, names: &[Key]) -> Option<bool> {
        let request = Request { keys: names, is_asking: false, has_asked_guest: true };
        Some(self.pinned.get(&slot)?.split.route(request, &Host::new(slot, keys, &[])) == Route::Serve)
    }

    /// Whether a request may read keys that patterns form, and that were not routed. Returns `None` if their slot is
    /// not pinned.
    pub fn serves_patterns(&self, slot: Slot, misses_key: bool) -> Option<bool> {
        Some(match self.pinned.get(&slot)?.split.record.role {
            Some(Role::Sole) => true,
            Some(Role::Home(_)) => !misses_key,
            Some(Role::Guest(_)) | None => false,
        })
    }

    /// Returns where a client goes that waits for a value in these keys, or `None` if their slot is not pinned. A guest
    /// keeps only those whose keys it serves, because it would not see a write at the home.
    pub fn route_blocked(
        &self,
        core: &NodeState,
        keys: &dyn Keys,
        slot: Slot,
        names: &[Key],
    ) -> Option<crate::Route> {
        Some(match self.pinned.get(&slot)?.split.record.role {
            Some(Role::Sole | Role::Home(_)) => crate::Route::Serve,
            Some(Role::Guest(_)) if self.serves(keys, slot, names)? => crate::Route::Serve,
            Some(Role::Guest(home)) => redirection(core, slot, home),
            None => crate::Route::TryAgain,
        })
    }

    /// Returns the slots that CLUSTER NODES shows as importing without a mark, each with its source.
    pub fn unmarked_imports(&self, core: &NodeState, keys: &dyn Keys) -> BTreeMap<Slot, NodeId> {
        let shown = |(slot, pinned): (&Slot, &Pinned)| {
            // A shard without keys that is just giving its role up needs no operator.
            let is_leaving = pinned.split.record.call.is_some() && pinned.age < 4 && pinned.pause.1 == 1;
            (!is_leaving || keys.has_any(*slot)).then_some(())?;
            let record = Record { role: pinned.split.record.role, ..Record::default() };
            let split = Split::<u64, Key>::new(self.shard, record, self.steering(core, *slot));
            let source = core.master_of_shard(split.shown_source()?).filter(|id| core.peer(id).is_some())?;
            (!core.importing().contains_key(slot)).then_some((*slot, source))
        };
        self.pinned.iter().filter(|_| core.led_shard() == Some(self.shard)).filter_map(shown).collect()
    }

    /// Handles the message of a peer. `obstacle` says why the shard can't take what a new call brings.
    pub fn receive(
        &mut self,
        core: &NodeState,
        keys: &dyn Keys,
        parcel: &Parcel,
        obstacle: &dyn Fn() -> Option<Box<str>>,
    ) -> Delivery {
        let (peer, slot) = (parcel.peer, parcel.slot);
        if !self.peers.contains(&peer) {
            return Delivery::default();
        }
        let (found, may_have_lost_steps) = (OnceCell::new(), self.may_have_lost_steps(core, peer));
        let has_room = &|| found.get_or_init(obstacle).is_none();
        let step = |pinned: &mut Pinned, peers: &[u64]| {
            let host = Host { has_room, may_have_lost_steps, ..Host::new(slot, keys, peers) };
            let effects = pinned.split.receive(peer, &parcel.message, &host);
            match (&parcel.message, &parcel.remark) {
                (Message::Call { .. }, _) => pinned.wish = pinned.wish.and(Some(0)),
                (_, Remark::Keeps) if pinned.split.record.role.is_some() => pinned.hold = 2 * HOLD_TICKS,
                (_, Remark::Refusal(why)) if effects.is_accepted == Some(false) => {
                    pinned.note_refusal(why.clone())
                }
                _ if effects.is_accepted == Some(false) => {
                    pinned.note_refusal("ERR The call was refused".into())
                }
                _ => {}
            }
            (effects, pinned.split.record.role, pinned.split.record.peer())
        };
        let effects = match parcel.message {
            // The answer changes no record, so it needs no pin. A founder asks each shard about thousands of slots.
            Message::Inquiry { .. }
                if !self.pinned.contains_key(&slot) && !core.myself().slots.contains(slot) =>
            {
                self.unpinned(core, slot).map(|mut it| step(&mut it, &self.peers))
            }
            _ => self.edit(core, slot, step),
        };
        let Some((effects, role, partner)) = effects else { return Delivery::default() };
        if let Some(mut message) = effects.reply {
            let remark = match &mut message {
                Message::Answer(verdict) if !verdict.is_accepted => {
                    Remark::Refusal(match found.into_inner() {
                        Some(Some(why)) => why,
                        Some(None) if role.is_none() && keys.has_any(slot) => format!(
                            "ERR This node has keys of slot {slot} from an earlier owner. Move them away"
                        )
                        .into(),
                        Some(None) if partner.is_some_and(|it| it != peer) => {
                            format!("ERR Slot {slot} is moving between this node and a third one").into()
                        }
                        _ => format!("ERR This node neither imports nor keeps slot {slot}").into(),
                    })
                }
                Message::Lacks { .. } => parcel.remark.clone(),
                // A hand-over changes roles without a call. It raises the epoch of its target instead.
                Message::Vacant { sent, .. } => {
                    *sent = sent.wrapping_add(core.myself().config_epoch.0);
                    Remark::None
                }
                _ => Remark::None,
            };
            self.post(Parcel { peer, slot, message, remark });
        }
        let answered = match (&parcel.message, &parcel.remark) {
            (Message::Lacks { .. }, Remark::Asker(id)) => Some(*id),
            _ => None,
        };
        Delivery { stores: effects.stores, deletes: effects.deletes, answered }
    }
}

/// Returns ASK for the master of a shard. A client finds a successor by itself only after TRYAGAIN.
fn redirection(core: &NodeState, slot: Slot, shard: u64) -> crate::Route {
    let master = core.master_of_shard(shard).filter(|id| core.peer(id).is_some());
    master.map_or(crate::Route::TryAgain, |id| crate::Route::Ask(slot, id))
}
