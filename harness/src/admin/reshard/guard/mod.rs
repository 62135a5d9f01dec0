//! Executes the steps that only a [guarded move](slotproof_model::recipe::Method::Guarded) has. It is the
//! move key by key between two masters of Redis or Valkey.

pub(super) mod agreement;
mod batch;
mod broken;
mod claim;
mod former;
mod journal;
mod kept;
mod old_copies;
mod oversized;
mod recovery;
mod replicas;
mod restarts;
mod together;
mod tracking;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use slotproof_model::recipe::SlotMove;
use slotproof_model::recipe::broken::BrokenBatch;
use slotproof_model::{NodeId, Rules, SavedNode, Slot};

use super::{MAX_REPLACED, Observer, Operator};
use crate::admin::client::info::Info;
use crate::admin::client::{Access, Peer};
use crate::admin::manager::Move;
use crate::admin::observe::Reading;
use crate::admin::resp::Value;
use crate::admin::{Error, Result};
pub(crate) use claim::Claim;
use journal::Journal;
pub(crate) use journal::has_saved_journals;
pub(crate) use kept::Kept;

/// The time limit for the reply of a node that is only watched.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// What an operator remembers for its guards.
#[derive(Debug, Default)]
pub(super) struct Guard {
    /// The rules of each master, if it runs Redis or Valkey.
    unmodified: BTreeMap<NodeId, Option<Rules>>,
    /// The process that each of these masters had when it was first asked.
    processes: BTreeMap<NodeId, restarts::Process>,
    reply_limits: BTreeMap<NodeId, oversized::ReplyLimits>,
    /// The masters that had a limit on their memory when they were first asked.
    limited: BTreeSet<NodeId>,
    /// The bytes that each master used then.
    pub(super) memory: BTreeMap<NodeId, u64>,
    /// The database whose keys move at the moment.
    database: u32,
    gives_up_absent: bool,
    /// The targets that were told to take a slot, and whose replicas may not know the result.
    pub(super) claimants: BTreeSet<NodeId>,
    /// Why the last journal could not be saved.
    unsaved: Option<io::ErrorKind>,
    /// The files that tell later runs of such targets.
    claims: BTreeMap<NodeId, Claim>,
    /// The replaced targets that earlier runs have told of, each with its successor. `None` until they are read.
    recalled: Option<BTreeMap<NodeId, NodeId>>,
    /// Connections to the nodes that are watched.
    pub(super) watched: BTreeMap<NodeId, Peer>,
    /// The last move, if the barrier after it has not been passed.
    unsettled: Option<Move>,
    /// Whether a further slot moves between the same masters, and when its checks were sent ahead.
    pub(super) has_next_slot: bool,
    pub(super) next_slot_asked: Option<Instant>,
    /// The slot that is about to open, with its recipe, if no wait has outdated that.
    pub(super) prepared: Option<(Move, SlotMove)>,
    source: old_copies::Source,
    pub(super) departed: tracking::Departed,
    /// The slot whose keys the replicas of its former owner may still have.
    departure: Option<Journal>,
    /// The replicas of the present target that were not marked as failed when the slot was opened.
    replicas: Vec<SavedNode>,
    /// The master that each node had when it was last seen as a replica.
    pub(super) followed: BTreeMap<NodeId, NodeId>,
    journal: Option<Journal>,
    /// The early file of the last batch, until the journal is saved or the batch is replicated.
    early: Option<Journal>,
    /// Whether each MIGRATE adds its keys to the journal.
    pub(super) is_recording: bool,
    /// The batches of each open slot that both masters may have, each with its database.
    broken: BTreeMap<u16, Vec<(u32, BrokenBatch)>>,
    /// The first count of the writes of each source, by its `run_id`.
    writes: BTreeMap<String, Option<u64>>,
    warnings: Vec<String>,
    /// Why keys may be lost, be stale or have come back.
    doubts: Vec<String>,
}

impl Guard {
    /// Whether the present move is guarded, and one of its masters has a replica.
    pub(super) fn has_replicas(&self) -> bool {
        !self.replicas.is_empty() || !self.source.replicas.is_empty()
    }

    /// Whether both masters are known to run Redis or Valkey.
    pub(super) fn covers(&self, it: &Move) -> bool {
        [it.from, it.to].iter().all(|id| matches!(self.unmodified.get(id), Some(Some(_))))
    }

    /// Returns those masters of a move that have `maxmemory`.
    pub(super) fn with_maxmemory(&self, it: &Move) -> Vec<NodeId> {
        [it.from, it.to].into_iter().filter(|id| self.limited.contains(id)).collect()
    }

    /// Notes the database of the next batches. A journal that still has keys keeps theirs.
    pub(super) fn enter_database(&mut self, database: u32) {
        self.database = database;
        if let Some(journal) = self.journal.as_mut().filter(|it| it.entries.is_empty()) {
            journal.database = database;
        }
    }

    /// Whether a move has failed while a batch was not replicated.
    pub(super) fn holds_batch(&self) -> bool {
        self.journal.is_some()
    }

    /// Deletes the early file. If that fails, the next run finds it obsolete.
    fn discard_early(&mut self) {
        let _ = self.early.take().map(|mut it| it.clear());
    }

    /// Forgets the keys that have left the source of another slot.
    pub(super) fn forget_departed(&mut self) {
        self.departed = Default::default();
    }

    fn watch(&mut self, node: &SavedNode, access: &Access) -> Result<&mut Peer> {
        Ok(match self.watched.entry(node.id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(connect(node, access)?),
        })
    }

    fn warn(&mut self, text: String) {
        if !self.warnings.contains(&text) {
            self.warnings.push(text);
        }
    }
}

fn connect(node: &SavedNode, access: &Access) -> Result<Peer> {
    let access = Access { patience: access.patience.min(REPLY_TIMEOUT), ..access.clone() };
    Peer::open(&node.address.ip, node.address.port, &access)
}

impl Operator {
    /// Whether this move is a guarded one.
    ///
    /// # Errors
    /// When a master does not answer.
    pub(crate) fn guards(&mut self, it: &Move) -> Result<bool> {
        for id in [it.from, it.to] {
            if !self.guard.unmodified.contains_key(&id) {
                let master = self.master(&id)?;
                let reply = master.call(&Info::request(&[]))?;
                // A refusal that passes must not switch the guards off for the whole run.
                if matches!(&reply, Value::Error(e) if e.starts_with("BUSY ") || e.starts_with("ERR max number"))
                {
                    return Err(master.unexpected(&Info::request(&[]), &reply));
                }
                let info = Info::of(&reply).map_err(|why| format!("INFO: {why}"));
                let address = master.address();
                if let Some(info) = info.as_ref().ok().filter(|info| info.version().is_some()) {
                    let reading = Reading { info: Ok(info.clone()), ..Reading::default() };
                    let process = restarts::Process::read(master, &reading)?;
                    self.guard.processes.extend(process.map(|process| (id, process)));
                    self.guard.limited.extend(reading.memory().filter(|it| it.has_maxmemory).map(|_| id));
                }
                self.guard.memory.extend(info.iter().filter_map(|it| Some((id, it.number("used_memory")?))));
                if let Err(why) = &info {
                    self.guard.warn(format!(
                        "The server of {address} is not known ({why}), so the move was not guarded"
                    ));
                }
                let release = info.ok().and_then(|info| info.version());
                self.guard
                    .unmodified
                    .insert(id, release.map(|(product, version)| Rules::of(product, version).rules));
            }
        }
        Ok(self.guard.covers(it))
    }

    /// Notes the master of a replica. After a failover no view shows whom that node has replaced.
    pub(crate) fn note_replica(&mut self, replica: NodeId, master: NodeId) {
        self.guard.followed.insert(replica, master);
    }

    /// Returns what the guards could not do, as sentences without their full stops.
    pub(crate) fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.guard.warnings)
    }

    /// Like [`Self::take_warnings`], for the reasons why the command must not report success.
    pub(crate) fn take_doubts(&mut self) -> Vec<String> {
        std::mem::take(&mut self.guard.doubts)
    }

    /// Returns the recipe for the present masters of a move, without other masters.
    pub(super) fn recipe(&mut self, it: &Move) -> Result<SlotMove> {
        let mut recipe = SlotMove::new(it.from, it.to);
        if !self.guards(it)? {
            (self.guard.replicas, self.guard.source) = Default::default();
            return Ok(recipe);
        }
        let view = self.master(&it.to)?.view()?.saved;
        if let Some(rules) = &self.guard.unmodified[&it.to] {
            let is_known = |id| self.masters.contains_key(&id) || self.replaced.contains_key(&id);
            let present = |id| is_known(id).then(|| self.successor(id));
            let former = recipe.former_targets(Slot::new(it.slot), &view, &present);
            recipe = recipe.after_targets(former, rules);
        }
        self.recall_claims(it, &view)?;
        recipe = self.after_claims(recipe, &view);
        let nodes = view.nodes;
        self.guard.followed.extend(nodes.iter().filter_map(|node| Some((node.id, node.master?))));
        self.guard.replicas = replicas::live(&nodes, it.to);
        self.guard.source = old_copies::Source::new(replicas::live(&nodes, it.from));
        Ok(recipe.guarded(self.guard.replicas.iter().map(|node| node.id)))
    }

    /// Does the waits before a slot is opened. If a connection is lost or a master is replaced
    /// meanwhile, they begin again, so that no slot opens without them.
    ///
    /// # Errors
    /// When the nodes do not agree, a replica lags, a right is missing, or the observer stops the operator.
    pub(super) fn prepare(&mut self, it: &Move, observer: Observer<'_>) -> Result<()> {
        for _ in 1..MAX_REPLACED {
            let now = self.as_it_is_now(it);
            let Err(e) = self.prepare_once(&now, observer) else { return Ok(()) };
            if matches!(e, Error::Interrupted(_) | Error::Unconfirmed(_))
                || !self.finds_replacement_after(&e, &now, observer)?
            {
                return Err(e);
            }
            self.checked.targets_were_empty = false;
        }
        self.prepare_once(&self.as_it_is_now(it), observer)
    }

    fn prepare_once(&mut self, it: &Move, observer: Observer<'_>) -> Result<()> {
        let goes_on =
            self.guard.unsettled.as_ref().is_some_and(|last| (last.from, last.to) == (it.from, it.to));
        if !goes_on {
            self.forget_ahead();
        } else if !self.keep_only_next_slot() {
            self.ask_ahead_of_slot(it);
            self.guard.next_slot_asked = Some(Instant::now());
        }
        let ended = self.wait_before_slot(it, goes_on, observer);
        if ended.is_err() || !self.keep_only_next_slot() {
            self.guard.prepared = None;
        }
        self.forget_ahead();
        ended
    }

    /// `goes_on` says that the last slot has moved between the same masters.
    fn wait_before_slot(&mut self, it: &Move, goes_on: bool, observer: Observer<'_>) -> Result<()> {
        if goes_on {
            self.refuse_restarted(&[it.from, it.to])?;
        }
        let recipe = self.recipe(it)?;
        let Some(barrier) = recipe.barrier() else { return self.conclude(observer) };
        if !goes_on {
            if self.is_open(it)? {
                return Ok(());
            }
            self.may_keep_journal(it)?;
            self.wait(it, barrier, observer)?;
            self.refuse_restarted(&[it.from, it.to])?;
        }
        self.refuse_oversized(it)?;
        self.guard.unsettled = Some(it.clone());
        recipe.preparation().into_iter().try_for_each(|wait| self.wait(it, wait, observer))?;
        self.guard.prepared = Some((it.clone(), recipe));
        Ok(())
    }

    /// Passes the barrier after the last guarded move.
    pub(super) fn conclude(&mut self, observer: Observer<'_>) -> Result<()> {
        self.guard.unsettled.take().map_or(Ok(()), |last| self.wait_for_agreement(&last, false, observer))
    }

    fn is_open(&mut self, it: &Move) -> Result<bool> {
        let slot = Slot::new(it.slot);
        Ok(self.master(&it.from)?.view()?.saved.migrating.contains_key(&slot)
            || self.master(&it.to)?.view()?.saved.importing.contains_key(&slot))
    }
}
