//! Moves the keys of a slot with MIGRATE, and compares copies of keys that two nodes hold.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use slotproof_model::NodeId;
use slotproof_model::recipe::Settlement;
use slotproof_model::recipe::broken::BrokenBatch;

use super::ahead::EPOCHS;
use super::confirm::{RETRY_PAUSE, Retries, lacks_replica};
use super::waits::pause;
use super::{MoveStep, Observer, Operator};
use crate::admin::client::{Peer, short};
use crate::admin::manager::Move;
use crate::admin::observe::compare::{Compared, compare};
use crate::admin::observe::route::{Route, TARGET_REPLIED};
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

/// How often a MIGRATE is repeated after IOERR, or after the target had copies of keys.
const MAX_RETRIES: usize = 5;
/// How long a node is asked again to move keys while it considers the cluster down, and the pause
/// between two attempts.
pub(super) const DOWN_LIMIT: Duration = Duration::from_secs(5);
const DOWN_PAUSE: Duration = Duration::from_millis(50);
/// How often a node may list the same keys again after they were moved.
pub(super) const MAX_SAME: usize = 3;

/// What a MIGRATE did.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Migrated {
    /// All keys have moved.
    All,
    /// The target already had copies of some keys. The others have moved.
    SomeAreThere,
}

/// What two nodes hold of a key.
pub(super) enum Found {
    /// At least one of the nodes does not have the key any more.
    Alone,
    Equal,
    /// A description of both values.
    Different(String),
}

impl Operator {
    /// Moves keys until the source holds no more keys of the slot.
    pub(super) fn all_keys(
        &mut self,
        it: &Move,
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        let ended = self.in_each_database(it, |operator| operator.keys_of_database(it, keys, observer));
        // Each MIGRATE forgets all replies, so these epochs were read after the last key has left.
        self.forget_ahead_but(&EPOCHS);
        ended
    }

    fn keys_of_database(
        &mut self,
        it: &Move,
        keys: &mut usize,
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        let (mut last, mut same) = (Vec::new(), 0);
        loop {
            let batch = self.batch();
            let mut found = self.master(&it.from)?.some_keys(it.slot, batch)?;
            found.truncate(self.fit_batch(it, &found)?);
            let source = self.master(&it.from)?;
            if found.is_empty() {
                return Ok(ControlFlow::Continue(()));
            }
            same = if found == last { same + 1 } else { 0 };
            if same >= MAX_SAME {
                return Err(
                    source.wrong("CLUSTER GETKEYSINSLOT", &"lists the same keys after they were moved")
                );
            }
            if self.migrate(it, &found, observer)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
            *keys += found.len();
            self.watch_source(it, &found)?;
            if observer(it, MoveStep::Keys(found.len())).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            last = found;
        }
    }

    fn migrate(&mut self, it: &Move, keys: &[Vec<u8>], observer: Observer<'_>) -> Result<ControlFlow<()>> {
        for _ in 0..=MAX_RETRIES {
            if self.try_migrate(it, keys, observer)? == Migrated::All {
                return Ok(ControlFlow::Continue(()));
            }
            if self.compare_copies(it, keys, observer)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Err(self.master(&it.from)?.wrong("MIGRATE", &"the target has copies of the keys again and again"))
    }

    /// Moves keys, except those that the target already has.
    pub(super) fn try_migrate(
        &mut self,
        it: &Move,
        keys: &[Vec<u8>],
        observer: Observer<'_>,
    ) -> Result<Migrated> {
        let mut migrated = Migrated::All;
        for part in self.parts(it, keys) {
            if self.migrate_part(it, part, observer)? == Migrated::SomeAreThere {
                migrated = Migrated::SomeAreThere;
            }
        }
        Ok(migrated)
    }

    /// Splits keys into parts for one MIGRATE each. A large key moves alone, and so does a key of a
    /// [`BrokenBatch`].
    fn parts<'a>(&self, it: &Move, keys: &'a [Vec<u8>]) -> Vec<&'a [Vec<u8>]> {
        let large = self.checked.large_keys.lock();
        let is_alone = |key: &Vec<u8>| large.contains(key) || self.guard.is_broken(it, key);
        keys.chunk_by(|a, b| !is_alone(a) && !is_alone(b)).collect()
    }

    fn migrate_part(&mut self, it: &Move, keys: &[Vec<u8>], observer: Observer<'_>) -> Result<Migrated> {
        let (mut retries, until) = (0, Instant::now() + DOWN_LIMIT);
        let (mut unconfirmed, mut replace) = (Retries::default(), false);
        loop {
            let Err(reply) = self.send(it, keys, replace, observer)? else { return Ok(Migrated::All) };
            match &reply {
                Value::Error(e) if lacks_replica(e) => {
                    self.pause_for_replica(it, &mut unconfirmed, e, observer)?;
                    // Clients use the source's value as long as it exists, and may have changed it.
                    replace = self.checked.targets_were_empty;
                }
                // A node that has just joined considers the cluster down for a while.
                Value::Error(e) if e.contains("CLUSTERDOWN") && Instant::now() < until => {
                    pause(it, observer, DOWN_PAUSE)?;
                }
                Value::Error(e) if e.contains("BUSYKEY") => return Ok(Migrated::SomeAreThere),
                // It is not known whether the keys arrived. The next attempt will show it.
                Value::Error(e) if e.starts_with("IOERR") && keys.len() > 1 => {
                    return self.try_migrate(it, keys, observer);
                }
                Value::Error(e) if e.starts_with("IOERR") && retries < MAX_RETRIES => retries += 1,
                _ => return Err(self.master(&it.from)?.unexpected(&["MIGRATE"], &reply)),
            }
        }
    }

    /// Waits before a MIGRATE is repeated that has failed with `reply` for lack of a replica.
    fn pause_for_replica(
        &mut self,
        it: &Move,
        retries: &mut Retries,
        reply: &str,
        observer: Observer<'_>,
    ) -> Result<()> {
        let master = if reply.starts_with(TARGET_REPLIED) { &it.to } else { &it.from };
        retries.allow(self.master(master)?, "the keys of a MIGRATE, which the source keeps", reply)?;
        pause(it, observer, RETRY_PAUSE)
    }

    /// Compares keys of which some are at both nodes. Copies at the target are replaced if they are
    /// equal, or if [`Operator::replace`] allows it. Clients get the values of the source.
    fn compare_copies(
        &mut self,
        it: &Move,
        keys: &[Vec<u8>],
        observer: Observer<'_>,
    ) -> Result<ControlFlow<()>> {
        let (mut copies, mut texts) = (Vec::new(), Vec::new());
        for key in keys {
            match self.compare(it, key)? {
                Found::Alone => {}
                Found::Equal => copies.push(key.clone()),
                Found::Different(text) => {
                    texts.push(text);
                    copies.push(key.clone());
                }
            }
        }
        let equal = copies.len() - texts.len();
        if Settlement::while_moving(texts.is_empty(), self.replace) != Settlement::Overwrite {
            let first = texts.first().map_or("", String::as_str);
            let served = self.master(&it.from)?.address();
            let (n, all) = (texts.len(), keys.len());
            return Err(failed(format!(
                "{n} of {all} keys are at both nodes with different values, {equal} with equal ones. {first}. Nothing was replaced. \
                 Clients get the value at {served}. With --replace that value stays, and the other one is destroyed"
            )));
        }
        texts.iter_mut().for_each(|text| text.push_str(". The value that clients get stays"));
        if observer(it, MoveStep::Copies(equal, texts)).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        self.overwrite(it, &copies, observer)?;
        Ok(ControlFlow::Continue(()))
    }

    /// Replaces keys at the target by those of the source.
    pub(super) fn overwrite(&mut self, it: &Move, keys: &[Vec<u8>], observer: Observer<'_>) -> Result<()> {
        for part in self.parts(it, keys) {
            let mut unconfirmed = Retries::default();
            while let Err(reply) = self.send(it, part, true, observer)? {
                match &reply {
                    Value::Error(e) if lacks_replica(e) => {
                        self.pause_for_replica(it, &mut unconfirmed, e, observer)?;
                    }
                    // The next attempt will show whether the keys arrived.
                    Value::Error(e) if e.starts_with("IOERR") => break,
                    _ => return Err(self.master(&it.from)?.unexpected(&["MIGRATE"], &reply)),
                }
            }
        }
        Ok(())
    }

    /// Compares the values of a key at the source and at the target.
    pub(super) fn compare(&mut self, it: &Move, key: &[u8]) -> Result<Found> {
        let (source, target) = self.two(&it.from, &it.to)?;
        let mut retries = Retries::default();
        let compared = loop {
            let compared = compare(source, target, key);
            // The source answers TRYAGAIN in place of ASK until a replica knows that the key is gone.
            match compared.as_ref().err().and_then(Error::reply).filter(|reply| lacks_replica(reply)) {
                Some(reply) => retries.allow(source, "that a key has left", reply)?,
                None => break compared?,
            }
            std::thread::park_timeout(RETRY_PAUSE);
        };
        Ok(match compared {
            Compared::Alone => Found::Alone,
            Compared::Equal => Found::Equal,
            Compared::Different(mine, its) => {
                let key = short(&key.escape_ascii().to_string());
                let (source, target) = (source.address(), target.address());
                Found::Different(format!("key \"{key}\": {source} holds {mine}, {target} holds {its}"))
            }
        })
    }

    /// Sends one MIGRATE. Returns the reply as the inner error if it failed.
    pub(super) fn send(
        &mut self,
        it: &Move,
        keys: &[Vec<u8>],
        replace: bool,
        observer: Observer<'_>,
    ) -> Result<Result<(), Value>> {
        let (route, login, timeout_ms) = (self.route(it)?, self.access.clone(), self.migrate_timeout_ms);
        self.forget_ahead();
        self.await_turn(it, keys.len(), observer)?;
        self.refuse_restarted(&[it.from, it.to])?;
        self.guard.note_batch(it);
        let before = self.source_before(it)?;
        login.lookout.expect_work(self.master(&it.from)?.address(), self.large_bytes(it, keys));
        let (option, begun) = (replace.then_some("REPLACE"), Instant::now());
        let reply = match self.guard.is_recording {
            true => self.migrate_with_journal(it, (&route, option), keys, observer),
            false => {
                self.master(&it.from)?.migrate(&route, &login, timeout_ms, option, keys).inspect(|reply| {
                    self.adapt_batch(reply, keys.len(), begun.elapsed());
                })
            }
        };
        match (&reply, keys) {
            (Ok(Value::Status(s)), [key]) if s == "OK" => self.guard.note_moved(it, key),
            // The source repeats a MIGRATE by itself if the connection breaks, and then finds its own copies.
            (Ok(Value::Error(e)), _) if e.starts_with("IOERR") || e.contains("BUSYKEY") => {
                self.guard.note_broken(it, BrokenBatch::failed(keys, before));
            }
            (Err(Error::NoJournal(_)), _) => {}
            (Err(_), _) => self.guard.note_broken(it, BrokenBatch::unanswered(keys, before)),
            _ => {}
        }
        match reply? {
            Value::Status(s) if s == "OK" || s == "NOKEY" => Ok(Ok(())),
            reply => {
                self.forget_ahead();
                // A MIGRATE that fails in any other way may leave copies that no replica has.
                if !matches!(&reply, Value::Error(e) if e.contains("BUSYKEY")) {
                    self.replicated.remove(&it.to);
                }
                Ok(Err(reply))
            }
        }
    }

    /// Returns 0 for keys that were measured and are small. Others take at most the memory of the source.
    pub(super) fn large_bytes(&self, it: &Move, keys: &[Vec<u8>]) -> u64 {
        let large = self.checked.large_keys.lock();
        let are_small = self.checked.bytes.is_some() && !keys.iter().any(|key| large.contains(key));
        if are_small { 0 } else { self.guard.memory.get(&it.from).copied().unwrap_or(u64::MAX) }
    }

    /// Adapts the batch to a MIGRATE. One that has not reached its target shows nothing about that.
    pub(super) fn adapt_batch(&mut self, reply: &Value, keys: usize, time: Duration) {
        if matches!(reply, Value::Status(s) if s == "OK") {
            self.pace.adapt(keys, time);
        }
    }

    fn route(&mut self, it: &Move) -> Result<Route> {
        if let Some(known) = self.routes.get(&(it.from, it.to)) {
            return Ok(known.clone());
        }
        let with_tls = self.master(&it.from)?.migrates_with_tls()?;
        let route = self.master(&it.to)?.route(with_tls)?;
        self.routes.insert((it.from, it.to), route.clone());
        Ok(route)
    }

    fn two(&mut self, one: &NodeId, other: &NodeId) -> Result<(&mut Peer, &mut Peer)> {
        let missing = |id| failed(format!("{id} is not a master that can be reached"));
        let (mut first, mut second) = (None, None);
        for (id, peer) in &mut self.masters {
            if id == one {
                first = Some(peer);
            } else if id == other {
                second = Some(peer);
            }
        }
        Ok((first.ok_or_else(|| missing(one))?, second.ok_or_else(|| missing(other))?))
    }
}
