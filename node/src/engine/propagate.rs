//! Propagates each write: records it once and in order, as a request in RESP. Replicas and the
//! append-only file read these requests.
//!
//! A reader that repeats the writes on a copy of the data gets the data of this server, at any
//! later time. Two rules ensure that:
//!
//! - **A write is recorded in deterministic form.** The effect of some commands depends on the
//!   time, on chance, or on which client was served. Such a command calls
//!   [`Call::propagate_instead`](super::Call::propagate_instead). So times are absolute, SPOP is
//!   recorded as SREM, and BLPOP as LPOP. A command that changed nothing is not recorded.
//! - **The reader does not let keys expire.** This server deletes some keys without a command that
//!   names them: because they have expired, because memory is short, or because their slot has
//!   moved to another node. It records a DEL for each of them, and an HDEL for expired fields.
//!
//! If a command or a transaction is recorded as several writes, MULTI and EXEC enclose them.

use std::ops::Range;

use super::{Command, Flag, Server};
use crate::config::key;
use crate::data::Keyspace;
use crate::resp::{Args, EncodedRequest, OwnedArgs, request_len, write_request};

/// A buffer with a request of this length is given to the backlog, and not copied. In bytes.
const LONG: usize = 8 * 1024;

/// Requests that repeat writes. A SELECT stands where the database changes.
#[derive(Debug, Default)]
pub struct PropagatedWrites {
    bytes: Vec<u8>,
    /// Parts of `bytes` that only these readers get: published messages, and writes for which a
    /// script has called `redis.set_repl`.
    parts: Vec<(Range<usize>, Reader)>,
    /// Whether a request changes data. Messages and PINGs do not.
    has_change: bool,
    /// Whether a request is [`LONG`].
    has_long: bool,
}

/// A reader of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reader {
    /// The append-only file.
    File,
    /// The replicas.
    Replicas,
}

/// The readers that get a write.
#[derive(Clone, Copy, Debug, Default)]
enum Audience {
    #[default]
    All,
    Only(Reader),
    Nobody,
}

impl PropagatedWrites {
    /// Whether there are no requests.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// The requests that replicas need, in pieces.
    pub fn for_replicas(&self) -> impl Iterator<Item = &[u8]> {
        self.without(Reader::File)
    }

    /// The requests that the append-only file needs, in pieces.
    pub fn for_file(&self) -> impl Iterator<Item = &[u8]> {
        self.without(Reader::Replicas)
    }

    fn push(&mut self, request: Args<'_>) {
        if request.iter().any(|arg| arg.len() >= LONG) {
            self.has_long = true;
            self.bytes.reserve(request_len(request.iter()));
        }
        write_request(&mut self.bytes, request.iter());
    }

    fn push_encoded(&mut self, request: EncodedRequest) {
        let bytes = request.into_bytes();
        self.has_long |= bytes.len() >= LONG;
        if self.has_long && self.bytes.is_empty() {
            self.bytes = bytes;
        } else {
            self.bytes.extend_from_slice(&bytes);
        }
    }

    /// Returns everything except for the parts of a reader.
    fn without(&self, reader: Reader) -> impl Iterator<Item = &[u8]> {
        let left_out = self.parts.iter().filter(move |part| part.1 == reader).map(|part| &part.0);
        let ends = left_out.clone().map(|part| part.start).chain([self.bytes.len()]);
        let starts = [0].into_iter().chain(left_out.map(|part| part.end));
        starts.zip(ends).map(|(start, end)| &self.bytes[start..end]).filter(|piece| !piece.is_empty())
    }
}

/// The writes that are not read yet.
#[derive(Debug, Default)]
pub struct Propagation {
    /// Whether the append-only file reads them.
    for_file: bool,
    /// Whether replicas read them.
    for_replicas: bool,
    /// Whether the target of an export reads some of them.
    for_exports: bool,
    writes: PropagatedWrites,
    /// How often the writes have been taken.
    taken: u64,
    /// The database of the last recorded request. `None` if a SELECT must come first.
    selected: Option<usize>,
    /// How many requests have been recorded.
    requests: u64,
    /// What the running command propagates instead of its own request.
    instead: Vec<EncodedRequest>,
    /// If the running command stores a block: the requests for its keys, and whether replicas get the block.
    block: Option<(Vec<u8>, bool)>,
    /// Who gets the writes of the running script.
    audience: Audience,
}

/// A position between two recorded requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    at: usize,
    requests: u64,
    taken: u64,
}

impl Propagation {
    /// Whether replicas, the append-only file or the target of an export read the writes.
    pub(crate) fn is_read(&self) -> bool {
        self.is_recorded() || self.for_exports
    }

    fn is_recorded(&self) -> bool {
        self.for_file || self.for_replicas
    }

    /// Whether replicas read the writes.
    pub(crate) fn is_read_by_replicas(&self) -> bool {
        self.for_replicas
    }

    /// Returns the database that is selected after the requests so far.
    pub(crate) fn selected(&self) -> Option<usize> {
        self.selected
    }

    /// Returns the requests that were recorded since the last call. The reader calls this after
    /// each request, and gives the memory back.
    pub fn take(&mut self) -> PropagatedWrites {
        self.taken += 1;
        std::mem::take(&mut self.writes)
    }

    /// Takes back the memory that [`Propagation::take`] returned.
    pub(crate) fn give_back(&mut self, mut writes: PropagatedWrites) {
        /// A buffer that is larger than this is freed, in bytes.
        const KEPT: usize = 1 << 20;
        if self.writes.is_empty() && writes.bytes.capacity() <= KEPT {
            writes.bytes.clear();
            writes.parts.clear();
            (writes.has_change, writes.has_long) = (false, false);
            self.writes = writes;
        }
    }

    /// Returns the memory of the buffer, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.writes.bytes.capacity()
    }

    /// Returns how many requests have been recorded.
    pub(crate) fn requests(&self) -> u64 {
        self.requests
    }

    /// Returns whether there are requests that have not been taken yet.
    pub(super) fn has_writes(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Like [`Self::has_writes`], for requests that change data.
    pub(super) fn has_changes(&self) -> bool {
        self.writes.has_change
    }

    /// Puts a SELECT before the next request, because a new reader does not know the selected
    /// database.
    pub fn select_again(&mut self) {
        self.selected = None;
    }

    /// See [`Call::propagate_instead`](super::Call::propagate_instead).
    pub(crate) fn instead<A: AsRef<[u8]>>(&mut self, request: impl IntoIterator<Item = A>) {
        if self.is_read() {
            self.instead.push(EncodedRequest::new(&Vec::from_iter(request)));
        }
    }

    /// Whether a reader needs the keys of a block as single requests.
    pub(crate) fn needs_plain_form(&self, replicas_take_blocks: bool) -> bool {
        self.for_file || self.for_replicas && !replicas_take_blocks
    }

    /// Notes that the running command stores a block. All readers that do not get it get the `plain` requests.
    pub(crate) fn as_block(&mut self, plain: Vec<u8>, for_replicas: bool) {
        self.block = self.is_read().then_some((plain, for_replicas));
    }

    /// Sets which readers get the writes of the running script.
    pub(super) fn restrict(&mut self, file: bool, replicas: bool) {
        self.audience = match (file, replicas) {
            (true, true) => Audience::All,
            (true, false) => Audience::Only(Reader::File),
            (false, true) => Audience::Only(Reader::Replicas),
            (false, false) => Audience::Nobody,
        };
    }

    /// Drops the requests since `first`, unless they have been handed over.
    pub(super) fn drop_since(&mut self, first: Mark) {
        if self.taken == first.taken {
            self.writes.bytes.truncate(first.at);
            self.writes.parts.retain(|(part, _)| part.end <= first.at);
            self.requests = first.requests;
            self.select_again();
        }
    }

    pub(super) fn add(&mut self, db: usize, request: Args<'_>) {
        self.record(Audience::All, db, |writes| writes.push(request));
    }

    /// Records the write that `push` adds, for these readers.
    fn record(&mut self, audience: Audience, db: usize, push: impl FnOnce(&mut PropagatedWrites)) {
        if !self.is_recorded() || matches!(audience, Audience::Nobody) {
            return;
        }
        self.select(db);
        let start = self.writes.bytes.len();
        push(&mut self.writes);
        self.requests += 1;
        self.writes.has_change = true;
        if let Audience::Only(reader) = audience {
            self.writes.parts.push((start..self.writes.bytes.len(), reader));
        }
    }

    /// Records a write of a command, for the readers that its script has chosen.
    fn add_chosen(&mut self, db: usize, request: Args<'_>) {
        self.record(self.audience, db, |writes| writes.push(request));
    }

    fn select(&mut self, db: usize) {
        if self.selected != Some(db) {
            self.selected = Some(db);
            write_request(&mut self.writes.bytes, ["SELECT", &db.to_string()].iter());
        }
    }

    /// Records a request that changes no data, for replicas only.
    pub(crate) fn add_for_replicas(&mut self, request: Args<'_>) {
        if self.for_replicas {
            let start = self.writes.bytes.len();
            write_request(&mut self.writes.bytes, request.iter());
            self.writes.parts.push((start..self.writes.bytes.len(), Reader::Replicas));
        }
    }

    /// Records a published message, for replicas only. As in Redis, no message comes before the first
    /// SELECT.
    pub(crate) fn add_message(&mut self, db: usize, request: Args<'_>) {
        if self.for_replicas && self.selected.is_none() {
            self.select(db);
        }
        self.add_for_replicas(request);
    }

    /// Returns the position after the requests so far.
    pub(crate) fn mark(&self) -> Mark {
        Mark { at: self.writes.bytes.len(), requests: self.requests, taken: self.taken }
    }

    /// Encloses the writes since `first` in MULTI and EXEC if there are several, unless the command
    /// itself has handed them over.
    pub(crate) fn group(&mut self, first: Mark) {
        const BEGIN: &[u8] = b"*1\r\n$5\r\nMULTI\r\n";
        const END: &[u8] = b"*1\r\n$4\r\nEXEC\r\n";
        const SELECT: &[u8] = b"*2\r\n$6\r\nSELECT\r\n";
        if self.requests > first.requests + 1 && self.taken == first.taken {
            // As in Redis, the database is selected in front of the transaction.
            let after = self.writes.bytes[first.at..].strip_prefix(SELECT).map_or(0, |rest| {
                let mut ends = rest.iter().enumerate().filter(|(_, b)| **b == b'\n');
                ends.nth(1).map_or(0, |(end, _)| SELECT.len() + end + 1)
            });
            let at = first.at + after;
            self.writes.bytes.splice(at..at, BEGIN.iter().copied());
            self.writes.bytes.extend_from_slice(END);
            for (part, _) in self.writes.parts.iter_mut().filter(|(part, _)| part.start >= at) {
                *part = part.start + BEGIN.len()..part.end + BEGIN.len();
            }
        }
    }
}

impl Server<'_> {
    /// Starts or stops recording writes for the append-only file.
    pub fn propagate_to_file(&mut self, on: bool) {
        self.change_readers(|propagation| propagation.for_file = on);
    }

    /// Starts or stops recording writes for replicas.
    pub(crate) fn propagate_to_replicas(&mut self, on: bool) {
        self.change_readers(|propagation| propagation.for_replicas = on);
    }

    /// Starts or stops giving writes to the exports. The deletions until now have been propagated.
    pub(crate) fn propagate_to_exports(&mut self, on: bool) {
        if std::mem::replace(&mut self.control.propagation.for_exports, on) != on {
            let is_read = self.control.propagation.is_read();
            self.keyspace().record_dropped(is_read);
        }
    }

    fn change_readers(&mut self, change: impl FnOnce(&mut Propagation)) {
        // The requests until now belong to the readers until now.
        self.hand_over();
        change(&mut self.control.propagation);
        let is_read = self.control.propagation.is_read();
        self.data.dbs.iter_mut().for_each(|db| db.record_dropped(is_read));
        self.control.propagation.select_again();
    }

    /// Records writes for the append-only file from now on, if it needs them.
    pub(crate) fn refresh_propagation(&mut self) {
        let is_needed = self.control.aof.gathers();
        if is_needed != self.control.propagation.for_file {
            self.propagate_to_file(is_needed);
        }
    }

    /// Passes the requests to the replicas and to the append-only file. A reply is sent only after
    /// this.
    pub fn hand_over(&mut self) {
        self.finish_invalidations();
        self.propagate_dropped();
        self.ask_replicas();
        if self.control.propagation.for_exports && !self.is_within_request() {
            self.control.moves.end_groups();
        }
        if !self.control.propagation.writes.is_empty() {
            let mut writes = self.control.propagation.take();
            if writes.has_change {
                self.note_write();
            }
            let control = &mut *self.control;
            let stamps = control.config.yes(key::AOF_TIMESTAMP_ENABLED);
            control.aof.gather(writes.for_file(), stamps.then_some(self.data.now_ms / 1000));
            if writes.has_long && writes.parts.is_empty() && control.propagation.for_replicas {
                self.feed_replicas(std::mem::take(&mut writes.bytes).into());
            } else {
                writes.for_replicas().for_each(|piece| self.feed_replicas(piece.into()));
            }
            if writes.has_change && self.control.cluster_enabled() {
                self.note_own_writes();
            }
            self.control.propagation.give_back(writes);
            if self.control.replication.master().is_none() {
                self.note_blocks();
            }
        }
    }

    /// Deletes all keys of all databases, and propagates a FLUSHALL.
    pub(crate) fn flush_all(&mut self) {
        self.propagate_dropped();
        let lazy = self.control.limits.lazy_flush;
        self.data.dbs.iter_mut().for_each(|db| db.clear(lazy));
        self.control.propagation.add(0, OwnedArgs::new(["FLUSHALL"]).args());
    }

    /// Propagates a DEL for each key that was deleted without a command that names it.
    pub(crate) fn propagate_dropped(&mut self) {
        if !self.control.propagation.is_read() || !self.data.dbs.iter().any(Keyspace::has_dropped) {
            return;
        }
        for number in 0..self.data.dbs.len() {
            for request in self.data.dbs[number].take_dropped_fields() {
                self.propagate_deletion(number, request.args());
            }
            for key in self.data.dbs[number].take_dropped() {
                self.propagate_dropped_key(number, &key);
            }
        }
    }

    /// Propagates a DEL for a key that was evicted, or that had expired before it was loaded.
    pub(crate) fn propagate_dropped_key(&mut self, db: usize, key: &[u8]) {
        if self.control.propagation.is_read() {
            self.propagate_deletion(db, OwnedArgs::new([b"DEL", key]).args());
        }
    }

    /// Propagates a request whose first argument is its only key.
    fn propagate_deletion(&mut self, db: usize, request: Args<'_>) {
        self.control.propagation.add(db, request);
        if self.control.propagation.for_exports {
            let is_part = self.is_within_request();
            self.control.moves.forward(&request[1], request, is_part);
        }
    }

    /// Propagates the write of a command that has run. `before` is the number of changes before the
    /// command.
    pub(super) fn propagate_command(&mut self, command: &Command, args: Args<'_>, before: u64) {
        // Expired keys were deleted before the command wrote to them.
        self.propagate_dropped();
        let is_part = self.is_within_request() || self.control.propagation.instead.len() > 1;
        let (propagation, moves) = (&mut self.control.propagation, &mut self.control.moves);
        let instead = std::mem::take(&mut propagation.instead);
        // A target needs each write, whatever readers a script has chosen.
        let key = if propagation.for_exports { command.keys(args).next() } else { None };
        let mut forward = |request: Args<'_>| key.inspect(|key| moves.forward(key, request, is_part));
        if let Some((plain, is_for_replicas)) = propagation.block.take() {
            // No export has the slot of an import.
            let (db, has_file) = (self.data.selected, propagation.for_file);
            let only =
                |reader| if is_for_replicas && has_file { Audience::Only(reader) } else { Audience::All };
            if !plain.is_empty() {
                propagation.record(only(Reader::File), db, |writes| writes.bytes.extend_from_slice(&plain));
            }
            if is_for_replicas {
                propagation.record(only(Reader::Replicas), db, |writes| writes.push(args));
            }
        } else if !instead.is_empty() {
            for request in instead {
                forward(request.args());
                propagation
                    .record(propagation.audience, self.data.selected, |writes| writes.push_encoded(request));
            }
        } else if command.has(Flag::Write) && !command.has(Flag::IsScript) && self.data.changes() != before {
            // The commands of a script have recorded their own writes.
            forward(args);
            propagation.add_chosen(self.data.selected, args);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_messages_are_for_replicas_only() {
        let mut propagation = Propagation { for_replicas: true, ..Propagation::default() };
        let request = |words: &str| OwnedArgs::new(words.split(' '));
        propagation.add(0, request("SET a 1").args());
        let first = propagation.mark();
        propagation.add_for_replicas(request("PUBLISH c m").args());
        propagation.add(1, request("SET b 1").args());
        propagation.add_for_replicas(request("PUBLISH d m").args());
        propagation.add(1, request("SET c 1").args());
        propagation.group(first);
        let writes = propagation.take();
        let words = |bytes: &[u8]| {
            let lines = String::from_utf8_lossy(bytes).into_owned();
            let words = lines.split("\r\n").filter(|word| !word.starts_with(['*', '$']));
            words.collect::<Vec<_>>().join(" ")
        };
        let joined = |pieces: Vec<&[u8]>| words(&pieces.concat());
        assert_eq!(
            joined(writes.for_replicas().collect()),
            "SELECT 0 SET a 1 MULTI PUBLISH c m SELECT 1 SET b 1 PUBLISH d m SET c 1 EXEC "
        );
        assert_eq!(
            joined(writes.for_file().collect()),
            "SELECT 0 SET a 1 MULTI SELECT 1 SET b 1 SET c 1 EXEC "
        );
        propagation.give_back(writes);
        assert!(propagation.take().is_empty());
    }

    #[test]
    fn a_script_chooses_who_gets_its_writes() {
        let mut propagation = Propagation { for_replicas: true, for_file: true, ..Propagation::default() };
        for (key, file, replicas) in
            [("a", true, true), ("b", false, false), ("c", true, false), ("d", false, true)]
        {
            propagation.restrict(file, replicas);
            propagation.add_chosen(0, OwnedArgs::new(["DEL", key]).args());
        }
        let writes = propagation.take();
        let keys = |pieces: Vec<&[u8]>| {
            let text = String::from_utf8_lossy(&pieces.concat()).into_owned();
            text.split("\r\n").filter(|word| ["a", "b", "c", "d"].contains(word)).collect::<String>()
        };
        assert_eq!(keys(writes.for_file().collect()), "ac");
        assert_eq!(keys(writes.for_replicas().collect()), "ad");
    }

    #[test]
    fn the_writes_of_a_script_can_be_dropped() {
        let mut propagation = Propagation { for_file: true, ..Propagation::default() };
        let request = OwnedArgs::new(["DEL", "a"]);
        propagation.add(0, request.args());
        let (first, before) = (propagation.mark(), propagation.writes.bytes.len());
        propagation.add(0, request.args());
        propagation.drop_since(first);
        assert_eq!((propagation.requests(), propagation.writes.bytes.len()), (1, before));
    }
}
