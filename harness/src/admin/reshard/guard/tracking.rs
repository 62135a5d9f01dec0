//! Deletes the [old copies](OldCopies) at a replica that has replaced the source. CLIENT TRACKING reports each
//! write to them. Equal values would not prove that there was none.

use std::collections::BTreeMap;
use std::time::Instant;

use slotproof_model::recipe::{Fate, OldCopies};
use slotproof_model::{NodeId, SavedNode};

use super::connect;
use super::replicas::Position;
use crate::admin::client::{Access, Peer};
use crate::admin::manager::Move;
use crate::admin::reshard::confirm::RETRY_PAUSE;
use crate::admin::reshard::keys::DOWN_LIMIT;
use crate::admin::reshard::waits::pause;
use crate::admin::reshard::{Observer, Operator};
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

/// What is known about the keys that have left the source of the open slot. It is never saved, because only an
/// open connection hears of all writes.
#[derive(Debug, Default)]
pub(in crate::admin::reshard) struct Departed {
    /// The batches that replicas may still have, and that are not tracked yet, each with its database.
    pub(super) batches: Vec<(u32, Vec<Vec<u8>>)>,
    /// The replication stream of the target before the first key.
    target_history: Option<String>,
    /// The stream of the source that the keys have left.
    source_history: String,
    /// One tracker for each replica and database.
    trackers: BTreeMap<(NodeId, u32), Result<Tracker, String>>,
}

impl Departed {
    pub(super) fn is_tracked(&self) -> bool {
        !self.trackers.is_empty()
    }

    /// Uses the tracking connections during a wait, so that no replica closes them as idle.
    pub(in crate::admin::reshard) fn keep_alive(&mut self) {
        for tracker in self.trackers.values_mut() {
            if let Ok(Err(e)) = tracker.as_mut().map(|it| it.reader.call(&["PING"])) {
                *tracker = Err(e.to_string());
            }
        }
    }
}

/// Two connections to a replica. Neither is ever reopened, because it would have missed writes.
#[derive(Debug)]
struct Tracker {
    reader: Peer,
    listener: Peer,
    copies: OldCopies,
}

impl Operator {
    /// Tracks the departed keys at each replica of the source that answers.
    pub(in crate::admin::reshard) fn track_old_copies(&mut self) {
        let guard = &mut self.guard;
        let batches = std::mem::take(&mut guard.departed.batches);
        let answers = |node: &&SavedNode| guard.watched.get(&node.id).is_none_or(Peer::is_connected);
        for node in guard.source.replicas.iter().filter(answers) {
            for (database, keys) in &batches {
                let open = || Tracker::open(node, *database, &self.access).map_err(|e| e.to_string());
                let tracker = guard.departed.trackers.entry((node.id, *database)).or_insert_with(open);
                if let Ok(Err(e)) = tracker.as_mut().map(|it| it.add(keys, &guard.departed.source_history)) {
                    *tracker = Err(e.to_string());
                }
            }
        }
    }

    /// Deletes the old copies at the source, if it is a promoted replica. The slot is open at both masters.
    pub(in crate::admin::reshard) fn delete_old_copies(
        &mut self,
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<()> {
        let all = std::mem::take(&mut self.guard.departed.trackers).into_iter();
        let trackers: BTreeMap<_, _>;
        (trackers, self.guard.departed.trackers) = all.partition(|((node, _), _)| *node == it.from);
        if trackers.is_empty() && self.guard.source.replicas.is_empty() {
            return Ok(());
        }
        let history = Position::of_master(self.master(&it.from)?)?.history;
        if history != self.guard.departed.source_history {
            // Keys may move a second time now, and would pass for those that the target has kept.
            self.guard.departed.trackers.clear();
            self.guard.departed.source_history = history;
        }
        let now = Position::of_master(self.master(&it.to)?)?.history;
        let before = self.guard.departed.target_history.get_or_insert_with(|| now.clone());
        let fate = Fate::of((before, None), &now, None);
        if trackers.is_empty() {
            return Ok(());
        }
        let mut deleted = Ok(0);
        for ((_, database), tracker) in trackers {
            let delete =
                |target: &mut Peer| tracker.map_err(failed)?.delete_all((target, fate), it, observer);
            match self.master(&it.to)?.in_database(database, delete) {
                Err(e @ Error::Interrupted(_)) => return Err(e),
                ended => deleted = deleted.and_then(|sum| Ok(sum + ended?)),
            }
        }
        // The report of a write does not name its database, so a copy may have stayed because of another key.
        if deleted.is_ok() && !self.further_databases(&it.from)?.is_empty() {
            deleted = Err(failed("a write to a key of the same name in another database keeps a copy"));
        }
        let (source, slot) = (self.master(&it.from)?.address(), it.slot);
        let harm = match deleted {
            Ok(0) => return Ok(()),
            Ok(n) => format!(
                "still had {n} moved keys of slot {slot}. These copies are deleted, but clients may have read them"
            ),
            Err(e) => format!(
                "may have old copies of moved keys of slot {slot}, so a deleted key can come back ({e})"
            ),
        };
        self.guard.doubts.push(format!("{source} has replaced the source, and {harm}"));
        Ok(())
    }
}

impl Tracker {
    fn open(node: &SavedNode, database: u32, access: &Access) -> Result<Self> {
        let (mut reader, mut listener) = (connect(node, access)?, connect(node, access)?);
        let id = listener.count(&["CLIENT", "ID"])?.to_string();
        listener.call(&["SUBSCRIBE", "__redis__:invalidate"])?.ok()?;
        reader.command(&["CLIENT", "TRACKING", "ON", "REDIRECT", &id])?;
        reader.command(&["READONLY"])?;
        reader.select(database)?;
        Ok(Self { reader, listener, copies: OldCopies::default() })
    }

    fn add(&mut self, keys: &[Vec<u8>], history: &str) -> Result<()> {
        if self.copies.is_full() {
            return Ok(());
        }
        let replies =
            self.reader.call_all(&Vec::from_iter(keys.iter().map(|key| vec![&b"TYPE"[..], key])))?;
        if let Some(refusal) = replies.iter().find(|reply| reply.is_denied()) {
            return Err(self.reader.unexpected(&["TYPE"], refusal));
        }
        // A promotion begins another stream, in which clients may have written the keys already.
        if Position::read(&mut self.reader)?.history == history {
            self.copies
                .add(keys.iter().zip(&replies).filter_map(|(key, kind)| Some((&key[..], kind.text()?))));
        }
        self.read_reports()
    }

    /// Takes note of all writes so far. Their reports come before the reply to PING.
    fn read_reports(&mut self) -> Result<()> {
        let mut message = self.listener.call(&["PING"])?;
        loop {
            let Value::Array(parts) = &message else {
                return Err(self.listener.unexpected(&["PING"], &message));
            };
            match &parts[..] {
                [Value::Bulk(kind), _] if kind == b"pong" => return Ok(()),
                [_, _, Value::Array(keys)] => keys.iter().for_each(|key| self.copies.written(bytes(key))),
                _ => self.copies.written(None),
            }
            message = self.listener.next_message()?;
        }
    }

    /// Returns the number of deleted keys.
    fn delete_all(
        mut self,
        (target, fate): (&mut Peer, Fate),
        it: &Move,
        observer: Observer<'_>,
    ) -> Result<usize> {
        self.read_reports()?;
        let keys = Vec::from_iter(self.copies.keys().map(<[u8]>::to_vec));
        for key in &keys {
            if !self.copies.deletes(key, fate)
                && let Value::Int(-1..) = ask_when_up(target, [b"PTTL", key], it, observer)?
            {
                self.copies.found_at_target(key);
            }
        }
        let mut deleted = 0;
        for key in &keys {
            // WATCH covers the time after the last report.
            match ask_when_up(&mut self.reader, [b"WATCH", key], it, observer)? {
                Value::Error(e) if e.starts_with("ASK ") || e.starts_with("MOVED ") => continue,
                reply => self.reader.is_ok(&["WATCH"], &reply)?,
            }
            self.read_reports()?;
            self.reader.command(&["MULTI"])?;
            if self.copies.deletes(key, fate) {
                match self.reader.call(&[&b"DEL"[..], key])? {
                    Value::Error(e) if !e.starts_with("ASK ") => return Err(failed(e)),
                    _ => {}
                }
            }
            deleted += usize::from(self.reader.call(&["EXEC"])? == Value::Array(vec![Value::Int(1)]));
        }
        self.read_reports()?;
        match (self.copies.is_full(), self.copies.keys().next()) {
            (true, _) => Err(failed("there were too many keys to track")),
            (_, Some(_)) => Err(failed("it is not certain that the target serves them")),
            _ => Ok(deleted),
        }
    }
}

/// Sends a request after ASKING, and repeats it while the node considers the cluster down.
pub(super) fn ask_when_up(
    node: &mut Peer,
    words: [&[u8]; 2],
    it: &Move,
    observer: Observer<'_>,
) -> Result<Value> {
    let until = Instant::now() + DOWN_LIMIT;
    loop {
        match node.call_asking(&words)? {
            Value::Error(e) if e.starts_with("CLUSTERDOWN") && Instant::now() < until => {
                pause(it, observer, RETRY_PAUSE)?
            }
            reply => return Ok(reply),
        }
    }
}

fn bytes(value: &Value) -> Option<&[u8]> {
    if let Value::Bulk(bytes) = value { Some(bytes) } else { None }
}
