//! Moves a batch of keys and reads their values in one transaction. So the journal has exactly what has left
//! the source, and no client has to be paused.
//!
//! The keys leave even if the reply with their values is lost, or this program is killed. So the source first
//! sends the values alone, for the early file, and a value that it does not send stays (`oversized`). After
//! a lost reply the journal is filled from the target.
//!
//! A full master of Redis 7.0 or 7.2 refuses each transaction. It gets the same requests without one, and
//! the target then corrects values that a client has changed in between.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use super::journal::{Entry, Journal, directory, now_ms, try_directory};
use super::replicas::Position;
use crate::admin::client::Peer;
use crate::admin::manager::Move;
use crate::admin::observe::probes;
use crate::admin::observe::route::{Route, migrate_time, migrate_words};
use crate::admin::reshard::{Observer, Operator};
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

/// The reply of PTTL for a key that does not exist.
const NO_KEY: Value = Value::Int(-2);

/// The result of one transaction.
enum Attempt {
    /// The reply of MIGRATE or the refusal of the transaction, and the keys that have left.
    Ended(Value, Vec<Entry>),
    /// Like [`Self::Ended`] without a transaction, so the values may be older than those that have left.
    Interleaved(Value, Vec<Entry>),
    /// Nothing was done, because the source lacks these keys.
    Lacks(Vec<Vec<u8>>),
    /// The reply was lost, so any of the keys may have left.
    Unanswered(Error),
}

impl Operator {
    /// Checks the directory of a journal, and the rights for it, with requests that change nothing.
    pub(super) fn may_keep_journal(&mut self, it: &Move) -> Result<()> {
        if self.guard.replicas.is_empty() {
            return Ok(());
        }
        try_directory().map_err(|e| unsaved(e.kind()))?;
        for (id, names) in [it.from, it.to].iter().zip(probes::JOURNAL) {
            let master = self.master(id)?;
            if let Some((name, reply)) = probes::refused(master, names)?.first() {
                let refusal = master.unexpected(&[name.to_uppercase()], reply);
                let all = probes::JOURNAL.concat().join(" +");
                return Err(failed(format!("{refusal}. The journal of the move needs +{all}")));
            }
        }
        Ok(())
    }

    /// Keeps the keys that `work` moves in the journal. After an error it still has a batch that is not replicated.
    pub(in crate::admin::reshard) fn with_journal<T>(
        &mut self,
        it: &Move,
        work: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let (history, shard) = (Position::of_master(self.master(&it.to)?)?.history, self.target_shard(it));
        self.guard.journal = Some(Journal::new(it.slot, shard, history));
        self.guard.is_recording = true;
        let ended = work(self);
        self.guard.is_recording = false;
        self.guard.journal.take_if(|journal| journal.entries.is_empty());
        self.save_journal();
        ended
    }

    /// Sends MIGRATE, and returns its reply when the keys that have left are replicated.
    pub(in crate::admin::reshard) fn migrate_with_journal(
        &mut self,
        it: &Move,
        (route, option): (&Route, Option<&str>),
        keys: &[Vec<u8>],
        observer: Observer<'_>,
    ) -> Result<Value> {
        if let Some(why) = self.guard.unsaved {
            return Err(unsaved(why));
        }
        let (login, timeout_ms, mut keys) = (self.access.clone(), self.migrate_timeout_ms, keys.to_vec());
        for _ in 0..=keys.len() {
            // The source has to list its keys again after each part of a divided batch.
            self.forget_ahead();
            let Some(entries) = self.read_batch(it, &keys, migrate_time(timeout_ms))? else {
                let (first, second) = keys.split_at(keys.len() / 2);
                self.pace.shrink_to(first.len());
                return match self.migrate_with_journal(it, (route, option), first, observer)? {
                    Value::Status(_) => self.migrate_with_journal(it, (route, option), second, observer),
                    refusal => Ok(refusal),
                };
            };
            self.save_early(entries)?;
            let source = self.master(&it.from)?;
            let migrate = migrate_words((route, source.database()), &login, timeout_ms, option, &keys);
            let begun = Instant::now();
            match transact(source, migrate, &keys, migrate_time(timeout_ms))? {
                Attempt::Lacks(gone) if gone.is_empty() => self.guard.discard_early(),
                Attempt::Lacks(gone) => {
                    self.guard.discard_early();
                    // No client can write these at the source again. MIGRATE removes those that have expired.
                    let reply = self.master(&it.from)?.migrate(route, &login, timeout_ms, None, &gone)?;
                    let gone = BTreeSet::from_iter(gone);
                    keys.retain(|key| !gone.contains(key));
                    if keys.is_empty() {
                        return Ok(reply);
                    }
                }
                Attempt::Unanswered(error) => {
                    if matches!(error, Error::Closed(_)) {
                        // A source that runs answers this only after the transaction.
                        let _ = source.call_slow(&["PING"], migrate_time(timeout_ms));
                        // The steps of a move are repeated for a master without a connection.
                        source.disconnect();
                    }
                    self.secure_from_target(it, &keys, observer)?;
                    return Err(error);
                }
                Attempt::Ended(reply, entries) => {
                    self.adapt_batch(&reply, keys.len(), begun.elapsed());
                    self.add_to_journal(entries);
                    self.ask_ahead_after_batch(it);
                    self.empty_journal(it, observer)?;
                    self.guard.discard_early();
                    return Ok(reply);
                }
                Attempt::Interleaved(reply, entries) => {
                    self.adapt_batch(&reply, keys.len(), begun.elapsed());
                    // After a refusal, the target may have other values of keys that have not left.
                    if !matches!(reply, Value::Status(_)) {
                        keys = entries.iter().map(|entry| entry.key.to_vec()).collect();
                    }
                    self.add_to_journal(entries);
                    self.secure_from_target(it, &keys, observer)?;
                    self.empty_journal(it, observer)?;
                    self.guard.discard_early();
                    return Ok(reply);
                }
            }
        }
        Err(self.master(&it.from)?.wrong("EXEC", &"it is redirected again and again"))
    }

    /// Writes the early file of a batch.
    fn save_early(&mut self, entries: Vec<Entry>) -> Result<()> {
        let Some(journal) = self.guard.journal.as_ref().filter(|_| !entries.is_empty()) else {
            return Ok(());
        };
        let empty = Journal::new(journal.slot, journal.shard.clone(), journal.history.clone());
        let mut early = Journal { entries, database: self.guard.database, ..empty };
        directory().and_then(|path| early.save_early(&path)).map_err(|e| unsaved(e.kind()))?;
        self.guard.early = Some(early);
        Ok(())
    }

    /// Adds keys to the journal, in place of older values of them.
    fn add_to_journal(&mut self, entries: Vec<Entry>) {
        match &mut self.guard.journal {
            Some(journal) if journal.entries.is_empty() => journal.entries = entries,
            Some(journal) => {
                let all = journal.entries.drain(..).chain(entries).map(|entry| (entry.key.clone(), entry));
                journal.entries = BTreeMap::from_iter(all).into_values().collect();
            }
            None => {}
        }
    }

    /// Fills the journal from the target, which may have the only copy of these keys. If that fails,
    /// its replicas must have them before any further key moves.
    fn secure_from_target(&mut self, it: &Move, keys: &[Vec<u8>], observer: Observer<'_>) -> Result<()> {
        let copied = self.master(&it.to).and_then(|target| read_imported(target, keys));
        let copied = copied.map(|entries| self.add_to_journal(entries));
        copied.or_else(|_| self.wait_for_all_replicas(it.to, it, observer)).inspect_err(|_| {
            self.guard.doubts.push(format!(
                "Slot {} may lack up to {} keys. The reply with their values was lost, and no replica has confirmed \
                 them. slotproof cluster fix names those that are missing, and can restore them",
                it.slot,
                keys.len()
            ));
        })
    }

    /// Writes the journal to its file, if it has none yet.
    pub(super) fn save_journal(&mut self) {
        let batch = self.guard.journal.as_mut().filter(|it| !it.entries.is_empty());
        let unsaved = batch.or(self.guard.departure.as_mut()).filter(|it| it.file.is_none());
        if let Some(Err(e)) = unsaved.map(|journal| journal.save(&directory()?)) {
            self.guard.unsaved = Some(e.kind());
            // The text of the error has the name of a temporary file, which differs in each attempt.
            self.guard.warn(format!(
                "The journal was kept only in memory ({}). Set XDG_STATE_HOME to a directory for it",
                e.kind()
            ));
        }
        if self.guard.journal.as_ref().is_some_and(|it| it.file.is_some()) {
            self.guard.discard_early();
        }
    }
}

fn unsaved(why: io::ErrorKind) -> Error {
    let place = directory().map(|path| format!(" in {path:?}")).unwrap_or_default();
    let text = format!(
        "the journal cannot be saved{place} ({why}), so a crash of this program could lose keys. Set XDG_STATE_HOME \
         to a directory that this user can write"
    );
    Error::NoJournal(text)
}

/// Reads the values that a master has of keys whose slot it imports.
fn read_imported(target: &mut Peer, keys: &[Vec<u8>]) -> Result<Vec<Entry>> {
    let asking = || vec![&b"ASKING"[..]];
    let requests = keys.iter().flat_map(|key| [asking(), vec![b"DUMP", key], asking(), vec![b"PTTL", key]]);
    let mut replies = target.call_all(&Vec::from_iter(requests))?.into_iter().skip(1).step_by(2);
    let mut entries = Vec::new();
    for key in keys {
        let [payload, life] = [replies.next(), replies.next()].map(|reply| reply.unwrap_or(Value::Nil).ok());
        entries.extend(entry(key, payload?, &life?));
    }
    Ok(entries)
}

fn lacks_key(reply: &Value) -> bool {
    matches!(reply, Value::Error(e) if e.starts_with("ASK ") || e.starts_with("TRYAGAIN "))
}

fn transact(source: &mut Peer, migrate: Vec<Vec<u8>>, keys: &[Vec<u8>], time: Duration) -> Result<Attempt> {
    let each = |command: &'static str| keys.iter().map(move |key| vec![command.as_bytes(), key]);
    let mut requests = vec![vec![&b"MULTI"[..]]];
    requests.extend(each("DUMP").chain(each("PTTL")));
    requests.push(migrate.iter().map(Vec::as_slice).collect());
    requests.extend(each("PTTL").chain([vec![&b"EXEC"[..]]]));
    let inner = 1..requests.len() - 1;
    let mut queued = match source.slowly(time, |source| source.call_all(&requests)) {
        Ok(replies) => replies,
        Err(e) => return Ok(Attempt::Unanswered(e)),
    };
    let interleaved = |(reply, entries)| Attempt::Interleaved(reply, entries);
    // Behind a refused MULTI, each request has run alone.
    if matches!(queued[0], Value::Error(_)) {
        return Ok(interleaved(departed(keys, queued.drain(inner).collect())));
    }
    match queued.iter().find(|reply| matches!(reply, Value::Error(_))) {
        Some(error) if lacks_key(error) => {
            let replies = source.call_all(&Vec::from_iter(each("PTTL")))?;
            let gone = keys.iter().zip(&replies).filter(|(_, reply)| lacks_key(reply));
            return Ok(Attempt::Lacks(gone.map(|(key, _)| key.clone()).collect()));
        }
        Some(Value::Error(e)) if e.starts_with("OOM ") => {
            let replies = source.slowly(time, |source| source.call_all(&requests[inner]));
            return Ok(
                replies.map_or_else(Attempt::Unanswered, |replies| interleaved(departed(keys, replies)))
            );
        }
        Some(error) => return Ok(Attempt::Ended(error.clone(), Vec::new())),
        None => {}
    }
    match queued.pop() {
        Some(Value::Array(replies)) if replies.len() == inner.len() => {
            let (reply, entries) = departed(keys, replies);
            Ok(Attempt::Ended(reply, entries))
        }
        // A Slotproof source waits for a replica at EXEC.
        Some(Value::Error(ref e))
            if let Some((_, why)) = e.split_once("because of: ")
                && why.starts_with("NOREPLICAS ") =>
        {
            Ok(Attempt::Ended(Value::Error(why.into()), Vec::new()))
        }
        _ => Err(source.wrong("EXEC", &"an answer that makes no sense")),
    }
}

/// Returns the reply of MIGRATE and the keys that have left, from the replies to all requests of a batch.
fn departed(keys: &[Vec<u8>], mut payloads: Vec<Value>) -> (Value, Vec<Entry>) {
    let (count, mut entries) = (keys.len(), Vec::new());
    let (after, reply) = (payloads.split_off(2 * count + 1), payloads.remove(2 * count));
    let lives = payloads.split_off(count);
    for (((key, payload), life), after) in keys.iter().zip(payloads).zip(lives).zip(after) {
        entries.extend(entry(key, payload, &life).filter(|_| after == NO_KEY || lacks_key(&after)));
    }
    (reply, entries)
}

/// Returns the entry for the replies to DUMP and PTTL, if the key exists.
pub(super) fn entry(key: &[u8], payload: Value, life: &Value) -> Option<Entry> {
    let (Value::Bulk(payload), &Value::Int(ms @ -1..)) = (payload, life) else { return None };
    let expires_at_ms = u64::try_from(ms).ok().map(|ms| now_ms().saturating_add(ms));
    Some(Entry { key: key.to_vec().into(), payload: payload.into(), expires_at_ms })
}
