//! Moves slots between masters. The commands, their order and their waits are the recipe
//! [`SlotMove`](slotproof_model::recipe::SlotMove), which a plan explores too.
//!
//! Every step can be repeated. If an operator dies at any step, the next one looks for open slots,
//! and repeats all steps for each of them. Several slots are moved in groups (`group.rs`).
//!
//! If the answer to a MIGRATE is lost, the target may keep a copy of a key, and refuse the key
//! later (BUSYKEY). **No value is replaced before both values were compared**, and no different
//! value is replaced without [`Operator::replace`]. The one exception is a copy that this operator
//! is known to have made: the target had no keys of the slot, and has refused a MIGRATE because its
//! replica was late (`confirm.rs`).

mod ahead;
mod back;
mod confirm;
mod databases;
mod follow;
mod gather;
mod group;
mod guard;
mod keys;
mod pace;
mod repair;
mod replaced;
mod setslot;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::ops::ControlFlow;

pub use slotproof_model::recipe::Keep;
use slotproof_model::{Flags, NodeId, Slot};

pub(crate) use self::gather::Gathered;
pub(crate) use self::guard::agreement::CHANNEL as BARRIER_CHANNEL;
pub(crate) use self::guard::{Claim, Kept, has_saved_journals};
pub(crate) use self::repair::Transport;
use crate::admin::client::{Access, Peer};
use crate::admin::manager::{Move, Survey};
use crate::admin::observe::Checked;
use crate::admin::observe::route::Route;
use crate::admin::{Error, Result, failed};
use waits::or_stopped;

/// How many attempts are made to move a slot if a master is replaced each time, or a connection is
/// lost.
const MAX_REPLACED: usize = 5;

/// A step that was done, or a fact that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveStep {
    /// SETSLOT IMPORTING at the target.
    Importing,
    /// SETSLOT MIGRATING at the source.
    Migrating,
    /// Some keys are at both nodes. Holds the number of keys with equal values. For each other key,
    /// a text says what both values are and which one stays.
    Copies(usize, Vec<String>),
    /// A MIGRATE with this number of keys.
    Keys(usize),
    /// The master with this address has ended. The operator waits until a replica has replaced it,
    /// or until it runs again, and then repeats the steps.
    Ended(String),
    /// Nothing was done: the operator waits for other nodes. It says so several times a second.
    Waiting,
    /// SETSLOT NODE at the target: it owns the slot now.
    NodeAtTarget,
    /// SETSLOT NODE at the source.
    NodeAtSource,
    /// SETSLOT NODE at all other masters: the slot is done.
    NodeAtOthers,
    /// SETSLOT STABLE at a node whose keys were moved to the owner.
    Closed,
}

/// A function that receives every step, and can stop the operator after it. It is also called while
/// the operator waits.
pub type Observer<'a> = &'a mut dyn FnMut(&Move, MoveStep) -> ControlFlow<()>;

/// What an operator did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moved {
    /// The number of slots that were open at its start and that it finished.
    pub resumed: usize,
    /// The number of slots that it moved completely.
    pub slots: usize,
    /// The number of keys that it passed to MIGRATE.
    pub keys: usize,
    /// Whether the observer stopped it.
    pub stopped: bool,
}

/// An operator: moves slots between masters.
#[derive(Debug)]
pub struct Operator {
    masters: BTreeMap<NodeId, Peer>,
    /// Masters that have become replicas since the start, each with its new master.
    replaced: BTreeMap<NodeId, NodeId>,
    /// Targets whose copies of keys are known to be at a replica too.
    replicated: BTreeSet<NodeId>,
    /// Masters that take no part in a move, and whose replicas have not confirmed a SETSLOT. They hear
    /// of new owners by gossip.
    left_to_gossip: BTreeSet<NodeId>,
    /// Masters whose replicas were still connected, but marked as failed. Each WAIT would take a second.
    with_failed_replicas: BTreeSet<NodeId>,
    /// Whether each source can have other databases than 0.
    has_databases: BTreeMap<NodeId, bool>,
    /// The route from each source to each target.
    routes: BTreeMap<(NodeId, NodeId), Route>,
    pub(crate) checked: Checked,
    guard: guard::Guard,
    access: Access,
    /// The number of keys in one MIGRATE. `None` adapts it to the time that a MIGRATE takes.
    pub batch: Option<usize>,
    pace: pace::Pace,
    /// The greatest number of keys that move in a second.
    pub(crate) max_rate: Option<NonZeroU32>,
    /// The timeout given to MIGRATE, in milliseconds. The operator waits longer than that for the
    /// reply.
    pub migrate_timeout_ms: u64,
    /// Whether a key at the target may be replaced if it has a different value there.
    pub replace: bool,
    /// Whether a guarded move goes on if a node forbids the messages of its barrier, or does not answer.
    pub accepts_unchecked: bool,
}

/// Finishes open slots. Then moves those of `slots` that `to` does not own, or only those of them
/// that `from` owns if it is given. Copies that a lost answer has left at the target are replaced.
/// `told` receives each finished slot, and the number of keys that moved with it.
///
/// # Errors
/// As [`Operator::connect`], [`Operator::resume`] and [`Operator::bring`].
pub fn reshard(
    entry: &str,
    from: Option<&str>,
    to: &str,
    slots: &[u16],
    mut told: impl FnMut(u16, usize),
) -> Result<Moved> {
    let mut operator = Operator::connect(entry, &Access::default())?;
    operator.replace = true;
    let name = |text: &str| {
        text.parse::<NodeId>().map_err(|_| failed(format!("{text} is not a master that can be reached")))
    };
    let (from, to) = (from.map(name).transpose()?, name(to)?);
    let mut keys: BTreeMap<u16, usize> = BTreeMap::new();
    let mut observer = |it: &Move, step| {
        match step {
            MoveStep::Keys(n) => *keys.entry(it.slot).or_default() += n,
            MoveStep::NodeAtOthers => told(it.slot, keys.remove(&it.slot).unwrap_or(0)),
            _ => {}
        }
        ControlFlow::Continue(())
    };
    let resumed = operator.resume(&mut observer)?;
    let moved = operator.bring(slots, from, to, &mut observer)?;
    Ok(Moved { resumed: resumed.resumed, keys: resumed.keys + moved.keys, ..moved })
}

impl Operator {
    /// Creates an operator with connections to all masters that the node at `entry` (`host:port`)
    /// knows and has not marked as failed.
    ///
    /// # Errors
    /// When one of them cannot be reached.
    pub fn connect(entry: &str, access: &Access) -> Result<Self> {
        let mut first = Peer::at(entry, access)?;
        let mut masters = BTreeMap::new();
        for node in first.view()?.saved.nodes {
            if !node.flags.any(Flags::MASTER) || node.flags.any(Flags::FAIL.with(Flags::NOADDR)) {
                continue;
            }
            // A node that has met no other node does not know its own address.
            let host = if node.address.ip.is_empty() { first.ip()? } else { node.address.ip.to_string() };
            masters.insert(node.id, Peer::open(&host, node.address.port, access)?);
        }
        Ok(Self::of(masters, access))
    }

    /// Creates an operator for the masters of a survey. It opens its own connections.
    ///
    /// # Errors
    /// When one of the masters cannot be reached any more.
    pub(crate) fn of_survey(survey: &Survey) -> Result<Self> {
        let masters = survey.masters().map(|m| {
            let mut peer = Peer::open(&m.peer.host, m.peer.port, &survey.access)?;
            peer.known_as.clone_from(&m.peer.known_as);
            Ok((m.id, peer))
        });
        Ok(Self::of(masters.collect::<Result<_>>()?, &survey.access))
    }

    /// Creates an operator with connections to these masters.
    pub fn of(masters: BTreeMap<NodeId, Peer>, access: &Access) -> Self {
        Self {
            masters,
            replaced: BTreeMap::new(),
            replicated: BTreeSet::new(),
            left_to_gossip: BTreeSet::new(),
            with_failed_replicas: BTreeSet::new(),
            has_databases: BTreeMap::new(),
            routes: BTreeMap::new(),
            checked: Checked::default(),
            guard: guard::Guard::default(),
            access: access.clone(),
            batch: None,
            pace: pace::Pace::default(),
            max_rate: None,
            migrate_timeout_ms: 5000,
            replace: false,
            accepts_unchecked: false,
        }
    }

    /// Returns the slots that are open at any master.
    ///
    /// # Errors
    /// When masters name different sources or targets for one slot. A person must decide about
    /// that.
    pub fn open_slots(&mut self) -> Result<Vec<Move>> {
        let mut open: BTreeMap<u16, Move> = BTreeMap::new();
        for (&id, master) in &mut self.masters {
            let seen = master.view()?.saved;
            let given = seen.migrating.iter().map(|(&s, &to)| Move { slot: s.into(), from: id, to });
            let taken = seen.importing.iter().map(|(&s, &from)| Move { slot: s.into(), from, to: id });
            for found in given.chain(taken) {
                let slot = found.slot;
                if *open.entry(slot).or_insert_with(|| found.clone()) != found {
                    return Err(failed(format!("slot {slot} is open in more than one way")));
                }
            }
        }
        Ok(open.into_values().collect())
    }

    /// Finishes the slots that an earlier operator left open.
    ///
    /// # Errors
    /// As [`Operator::open_slots`] and [`Operator::move_slots`].
    pub fn resume(&mut self, observer: Observer<'_>) -> Result<Moved> {
        self.resume_journals(false)?;
        let open = self.open_slots()?;
        let moved = self.move_slots(&open, observer)?;
        Ok(Moved { resumed: moved.slots, slots: 0, ..moved })
    }

    /// Moves these slots to `to` from their current owners, or only those that `from` owns. Slots
    /// that `to` already owns are skipped. Open slots must be finished before.
    ///
    /// # Errors
    /// When a slot has no owner, and as [`Operator::move_slots`].
    pub fn bring(
        &mut self,
        slots: &[u16],
        from: Option<NodeId>,
        to: NodeId,
        observer: Observer<'_>,
    ) -> Result<Moved> {
        // The target is asked, because it always knows its own slots.
        let seen = self.master(&to)?.view()?.saved.nodes;
        let mut moves = Vec::new();
        for &slot in slots {
            let owner = seen.iter().find(|n| n.slots.contains(Slot::new(slot))).map(|n| n.id);
            let owner = owner.ok_or_else(|| failed(format!("slot {slot} has no owner")))?;
            if owner == to || from.is_some_and(|f| f != owner) {
                continue;
            }
            moves.push(Move { slot, from: owner, to });
        }
        self.move_slots(&moves, observer)
    }

    /// Does all steps for one slot, wherever an earlier operator has stopped. Adds the number of
    /// moved keys to `keys`. If a replica replaces the source or the target meanwhile, also because
    /// the master has ended, the steps are repeated with the replica.
    ///
    /// # Errors
    /// The first refusal that an earlier attempt does not explain. The error names the slot.
    pub fn move_slot(
        &mut self,
        it: &Move,
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        self.guard.forget_departed();
        let ended = self.until_done(it, keys, observer);
        self.guard.forget_departed();
        self.settle_claims(it);
        let ended = or_stopped(self.confirm_departure(it, ended.is_err(), observer).and(ended));
        ended.map_err(|e| e.reworded(|e| format!("moving slot {}: {e}", it.slot)))
    }

    fn until_done(&mut self, it: &Move, keys: &mut usize, observer: Observer<'_>) -> Result<ControlFlow<()>> {
        let mut last = String::new();
        for _ in 0..MAX_REPLACED {
            let now = self.as_it_is_now(it);
            let followed = self.follow(vec![now.clone()], keys, observer);
            if followed.is_err() {
                self.save_claim(&now);
                self.track_old_copies();
            }
            match followed {
                Err(e)
                    if matches!(e, Error::Interrupted(_))
                        || !self.finds_replacement_after(&e, &now, observer)? =>
                {
                    return Err(e);
                }
                Err(e) => {
                    // A new master, or one that has restarted, may have old copies of moved keys.
                    self.checked.targets_were_empty = false;
                    last = e.to_string();
                }
                Ok(_) => return Ok(ControlFlow::Continue(())),
            }
        }
        Err(failed(format!("{MAX_REPLACED} attempts have failed, the last one with this error: {last}")))
    }

    /// Returns the connection to a master.
    ///
    /// # Errors
    /// When this operator does not know the master.
    pub(crate) fn master(&mut self, id: &NodeId) -> Result<&mut Peer> {
        self.masters.get_mut(id).ok_or_else(|| failed(format!("{id} is not a master that can be reached")))
    }
}
