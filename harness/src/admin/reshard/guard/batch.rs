//! Moves a batch of keys and reads their values in one transaction. So the journal has exactly what has left
//! the source, and no client has to be paused.

use std::io;
use std::time::Duration;

use super::journal::{Entry, Journal, directory, now_ms};
use super::replicas::Position;
use crate::admin::reshard::route::{migrate_time, migrate_words};
use crate::admin::reshard::{Move, Observer, Operator, Peer, Route};
use crate::admin::resp::Value;

/// The reply of PTTL for a key that does not exist.
const NO_KEY: Value = Value::Int(-2);

/// The result of one transaction.
enum Attempt {
    /// The reply of MIGRATE or the refusal of the transaction, and the keys that have left.
    Ended(Value, Vec<Entry>),
    /// Nothing was done, because the source lacks these keys.
    Lacks(Vec<Vec<u8>>),
}

impl Operator {
    /// Checks the rights for a journal, with requests that change nothing.
    pub(super) fn may_keep_journal(&mut self, it: &Move) -> io::Result<()> {
        if self.guard.replicas.is_empty() {
            return Ok(());
        }
        let key = "slotproof:rights";
        let reading = vec![vec!["DUMP", key], vec!["PTTL", key], vec!["MULTI"], vec!["EXEC"]];
        for (id, requests) in
            [(it.from, reading), (it.to, vec![vec!["ASKING"], vec!["RESTORE", key, "-1", ""]])]
        {
            let master = self.master(&id)?;
            for (words, reply) in requests.iter().zip(master.call_all(&requests)?) {
                if matches!(&reply, Value::Error(e) if e.contains("NOPERM") || e.starts_with("ERR unknown command"))
                {
                    let refusal = master.unexpected(&words[..1], &reply);
                    return Err(io::Error::other(format!(
                        "{refusal}. The journal of the move needs +multi +exec +dump +pttl +asking +restore"
                    )));
                }
            }
        }
        Ok(())
    }

    /// Keeps the keys that `work` moves in the journal. After an error it still has a batch that is not replicated.
    pub(in crate::admin::reshard) fn with_journal<T>(
        &mut self,
        it: &Move,
        work: impl FnOnce(&mut Self) -> io::Result<T>,
    ) -> io::Result<T> {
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
    ) -> io::Result<Value> {
        let (login, timeout_ms, mut keys) = (self.access.clone(), self.migrate_timeout_ms, keys.to_vec());
        for _ in 0..=keys.len() {
            let (source, migrate) =
                (self.master(&it.from)?, migrate_words(route, &login, timeout_ms, option, &keys));
            match transact(source, migrate, &keys, migrate_time(timeout_ms))? {
                Attempt::Lacks(gone) if gone.is_empty() => {}
                Attempt::Lacks(gone) => {
                    // No client can write these at the source again. MIGRATE removes those that have expired.
                    let reply = source.migrate(route, &login, timeout_ms, None, &gone)?;
                    keys.retain(|key| !gone.contains(key));
                    if keys.is_empty() {
                        return Ok(reply);
                    }
                }
                Attempt::Ended(reply, entries) => {
                    if let Some(journal) = &mut self.guard.journal {
                        journal.entries.extend(entries);
                    }
                    return self.empty_journal(it, observer).map(|()| reply);
                }
            }
        }
        Err(self.master(&it.from)?.wrong("EXEC", &"it is redirected again and again"))
    }

    /// Writes the journal to its file, if it has none yet.
    pub(super) fn save_journal(&mut self) {
        let batch = self.guard.journal.as_mut().filter(|it| !it.entries.is_empty());
        let unsaved = batch.or(self.guard.departure.as_mut()).filter(|it| it.file.is_none());
        if let Some(Err(e)) = unsaved.map(|journal| journal.save(&directory()?)) {
            // The text of the error has the name of a temporary file, which differs in each attempt.
            self.guard.warn(format!(
                "The journal was kept only in memory ({}). Set XDG_STATE_HOME to a directory for it",
                e.kind()
            ));
        }
    }
}

fn transact(
    source: &mut Peer,
    migrate: Vec<Vec<u8>>,
    keys: &[Vec<u8>],
    time: Duration,
) -> io::Result<Attempt> {
    let each = |command: &'static str| keys.iter().map(move |key| vec![command.into(), key.clone()]);
    let requests = each("DUMP").chain(each("PTTL")).chain([migrate]).chain(each("PTTL"));
    let requests = Vec::from_iter(requests.chain([vec![b"EXEC".to_vec()]]));
    // Behind a refused MULTI in one pipeline, MIGRATE would run alone.
    source.command(&["MULTI"])?;
    let mut queued = source.slowly(time, |source| source.call_all(&requests))?;
    let lacks_key = |reply: &Value| matches!(reply, Value::Error(e) if e.starts_with("ASK ") || e.starts_with("TRYAGAIN "));
    match queued.iter().find(|reply| matches!(reply, Value::Error(_))) {
        Some(error) if lacks_key(error) => {
            let replies = source.call_all(&Vec::from_iter(each("PTTL")))?;
            let gone = keys.iter().zip(&replies).filter(|(_, reply)| lacks_key(reply));
            return Ok(Attempt::Lacks(gone.map(|(key, _)| key.clone()).collect()));
        }
        Some(error) => return Ok(Attempt::Ended(error.clone(), Vec::new())),
        None => {}
    }
    let (count, mut entries) = (keys.len(), Vec::new());
    let mut payloads = match queued.pop() {
        Some(Value::Array(all)) if all.len() == 3 * count + 1 => all,
        _ => return Err(source.wrong("EXEC", &"an answer that makes no sense")),
    };
    let (after, reply) = (payloads.split_off(2 * count + 1), payloads.remove(2 * count));
    let lives = payloads.split_off(count);
    for (((key, payload), life), after) in keys.iter().zip(payloads).zip(lives).zip(after) {
        if let (Value::Bulk(payload), Value::Int(ms @ -1..), true) = (payload, life, after == NO_KEY) {
            let expires_at_ms = u64::try_from(ms).ok().map(|ms| now_ms().saturating_add(ms));
            entries.push(Entry { key: key.clone().into(), payload: payload.into(), expires_at_ms });
        }
    }
    Ok(Attempt::Ended(reply, entries))
}
