//! What atomic migrations ask of the engine: writes for a target, pauses, notices, and the deletion
//! of whole slots. The cluster drives the jobs, and `imports.rs` executes the stream of an import.
//!
//! Replicas and the append-only file get a notice or a deleted slot as a PING with a text. Redis
//! and earlier releases execute such a request without an effect (docs/reference/formats.md).

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::{Duration, Instant};

use slotproof_model::migration::{JobInput, JobName, Notice};
use slotproof_model::{NodeId, SLOTS, Slot, SlotSet, key_slot};
use tokio::sync::Notify;

use super::{Control, Server};
use crate::data::SetAside;
use crate::resp::{Args, OwnedArgs, parse_i64, write_request};

/// How the text of a PING begins that carries a notice, and one that deletes the keys of a slot.
const NOTICE: &[u8] = b"slotproof-job ";
const SLOT_LEFT: &[u8] = b"slotproof-drop ";
/// How that of a PING begins that carries the records of split slots.
pub(super) const SPLIT_RECORDS: &[u8] = b"slotproof-split ";

/// The requests around a *group*: writes of a hand-over that the target executes at once, so that no
/// file has only a part of a transaction. Earlier releases ignore CAPA, and would refuse MULTI.
pub(super) const GROUP_BEGINS: [&str; 4] = ["CLUSTER", "SYNCSLOTS", "CAPA", "MULTI"];
pub(super) const GROUP_ENDS: [&str; 4] = ["CLUSTER", "SYNCSLOTS", "CAPA", "EXEC"];

/// The part of the jobs that commands and files need.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    /// The output of each export.
    pub(crate) outflows: BTreeMap<JobName, Outflow>,
    /// The open imports, as a file names them. Until the node joins, these come from its files.
    pub(crate) imports: Vec<Notice>,
    /// Whether a job pauses all writes.
    pauses_writes: bool,
    /// Whether this node is the target of a hand-over that it may still give up.
    pub(crate) may_drop_import: bool,
    /// Whether the keys of such an import may still take memory. No key is evicted meanwhile.
    pub(crate) spares_keys: bool,
    /// How many keys have left with their slots, for which no record has had its snapshot.
    pub(crate) left_keys: usize,
    /// Whether the running request has deleted all keys.
    pub(crate) was_flushed: bool,
    /// Wakes the task that attends to the jobs.
    pub(crate) wake: Rc<Notify>,
}

/// The writes and messages that wait for the target of an export.
#[derive(Debug)]
pub(crate) struct Outflow {
    /// The slots whose writes are forwarded now.
    pub(crate) slots: Option<SlotSet>,
    /// Whether the job is a hand-over, and whether a group of its writes is open.
    pub(crate) has_groups: bool,
    is_in_group: bool,
    pieces: VecDeque<Vec<u8>>,
    len: usize,
    /// How many bytes were ever added.
    pub(crate) total: u64,
    most: usize,
    /// Whether more than `most` bytes have waited. The writes are lost then, and the job has to fail.
    pub(crate) is_cut: bool,
    aside: SetAside,
    /// Wakes the task of the connection.
    pub(crate) wake: Rc<Notify>,
}

impl Outflow {
    pub(crate) fn new(control: &Control) -> Self {
        let (most, aside) = (control.most_for_replicas(), control.garbage.unevictable.set_aside(0));
        Self {
            slots: None,
            has_groups: false,
            is_in_group: false,
            pieces: VecDeque::new(),
            len: 0,
            total: 0,
            most,
            is_cut: false,
            aside,
            wake: Rc::default(),
        }
    }

    /// Returns how many bytes wait.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Adds a request that belongs to no group.
    pub(crate) fn push(&mut self, request: Args<'_>) {
        self.set_group(false);
        self.append(request);
    }

    fn set_group(&mut self, is_open: bool) {
        if self.has_groups && std::mem::replace(&mut self.is_in_group, is_open) != is_open {
            self.append(OwnedArgs::new(if is_open { GROUP_BEGINS } else { GROUP_ENDS }).args());
        }
    }

    /// Adds a request, unless earlier ones are lost.
    fn append(&mut self, request: Args<'_>) {
        const PIECE: usize = 60 * 1024;
        if self.is_cut {
            return;
        }
        if self.pieces.back().is_none_or(|last| last.len() >= PIECE) {
            self.pieces.back_mut().into_iter().for_each(Vec::shrink_to_fit);
            self.pieces.push_back(Vec::new());
            self.wake.notify_one();
        }
        let Some(last) = self.pieces.back_mut() else { return };
        let before = last.len();
        write_request(last, request.iter());
        self.len += last.len() - before;
        self.total += (last.len() - before) as u64;
        if self.len > self.most {
            (self.is_cut, self.pieces, self.len) = (true, VecDeque::new(), 0);
            self.wake.notify_one();
        }
        self.aside.resize(self.len);
    }

    /// Takes the oldest bytes.
    pub(crate) fn take(&mut self) -> Option<Vec<u8>> {
        self.set_group(false);
        let piece = self.pieces.pop_front()?;
        self.len -= piece.len();
        self.aside.resize(self.len);
        Some(piece)
    }
}

impl Moves {
    /// Lets the jobs look at what they wait for, if there are any.
    pub(crate) fn wake_jobs(&self) {
        if !self.imports.is_empty() || !self.outflows.is_empty() {
            self.wake.notify_one();
        }
    }

    /// Gives a write to the export that has the slot of `key`. All keys of a write are in one slot.
    /// `is_part` says that the write is only a part of what a client has asked for.
    pub(super) fn forward(&mut self, key: &[u8], request: Args<'_>, is_part: bool) {
        let slot = key_slot(key);
        let has_slot = |outflow: &&mut Outflow| outflow.slots.as_ref().is_some_and(|it| it.contains(slot));
        for outflow in self.outflows.values_mut().filter(has_slot) {
            outflow.set_group(is_part);
            outflow.append(request);
        }
    }

    /// Ends the open groups, because no request is running.
    pub(super) fn end_groups(&mut self) {
        self.outflows.values_mut().for_each(|outflow| outflow.set_group(false));
    }
}

/// Returns a notice as the words that follow CLUSTER SYNCSLOTS. No reader needs the source.
pub(crate) fn notice_text(notice: &Notice) -> Vec<u8> {
    notice.words(NodeId::from_seed(0)).unwrap_or_default().join(" ").into_bytes()
}

/// Reads what [`notice_text`] has written.
pub(crate) fn parse_notice(text: &[u8]) -> Option<Notice> {
    Notice::parse(&text.split(|&byte| byte == b' ').collect::<Vec<_>>()).ok().flatten()
}

/// Returns the request that carries a notice to replicas and files.
pub(crate) fn notice_request(notice: &Notice) -> OwnedArgs {
    OwnedArgs::new([&b"PING"[..], &[NOTICE, &notice_text(notice)].concat()])
}

/// Whether a request is a PING that counts as a write, because files keep it.
pub(crate) fn is_write_of_job(request: Args<'_>) -> bool {
    let notice = ping_text(request).and_then(|text| parse_notice(text.strip_prefix(NOTICE)?));
    notice.is_some_and(|notice| notice.is_for_files())
        || slot_that_left(request).is_some()
        || ping_text(request).is_some_and(|text| text.starts_with(SPLIT_RECORDS))
}

/// Returns the slot whose keys this request of a master or of a file deletes.
fn slot_that_left(request: Args<'_>) -> Option<Slot> {
    let number = parse_i64(ping_text(request)?.strip_prefix(SLOT_LEFT)?)?;
    u16::try_from(number).ok().filter(|&number| number < SLOTS).map(Slot::new)
}

pub(super) fn ping_text(request: Args<'_>) -> Option<&[u8]> {
    request.get(1).filter(|_| request.len() == 2 && request.is(0, "ping"))
}

/// Returns the words of a request after CLUSTER SYNCSLOTS, or `None` for any other request.
pub(crate) fn message_words(request: Args<'_>) -> Option<Vec<&[u8]>> {
    (request.is(0, "cluster") && request.is(1, "syncslots")).then(|| request.from(2).iter().collect())
}

/// Returns the number of a probe or of its answer: CLUSTER SYNCSLOTS ACK with a further word.
pub(crate) fn probe_number(request: Args<'_>) -> Option<u64> {
    let number = request.get(3).filter(|_| request.is(2, "ack"))?;
    u64::try_from(parse_i64(number)?).ok()
}

impl Server<'_> {
    /// Whether writes wait, because of CLIENT PAUSE, a failover or a job.
    pub(super) fn writes_wait(&mut self) -> bool {
        self.paused().is_some() || self.control.moves.pauses_writes
    }

    /// Whether a job pauses all writes.
    pub(super) fn is_paused_for_job(&self) -> bool {
        self.control.moves.pauses_writes
    }

    /// Pauses all writes for a job, or lets them go on.
    pub(crate) fn pause_for_job(&mut self, pauses: bool) {
        self.control.moves.pauses_writes = pauses;
        self.refresh_overdue();
        self.wake_postponed();
    }

    /// Whether a transaction or a script is running.
    pub(crate) fn is_within_request(&self) -> bool {
        self.control.scripts.transaction.is_some() || self.control.scripts.run.is_some()
    }

    /// Gives an input to the jobs of the cluster node.
    pub(crate) fn tell_jobs(&mut self, input: JobInput) {
        self.with_cluster(|cluster, server| cluster.job_input(server, input));
    }

    /// Writes a notice behind all writes until now.
    pub(crate) fn propagate_notice(&mut self, notice: &Notice) {
        self.propagate_dropped();
        match notice.is_for_files() {
            true => self.control.propagation.add(0, notice_request(notice).args()),
            false => self.control.propagation.add_for_replicas(notice_request(notice).args()),
        }
    }

    /// Handles a request of a master or of a file that is about a job. Returns false for any other.
    pub(super) fn repeat_for_job(&mut self, request: Args<'_>) -> bool {
        let notice = if let Some(slot) = slot_that_left(request) {
            match self.control.loading {
                Some(_) => self.keyspace().drop_slot_silently(slot),
                None => self.let_slot_leave(slot),
            };
            None
        } else if let Some(text) = ping_text(request).and_then(|text| text.strip_prefix(NOTICE)) {
            parse_notice(text)
        } else if let Some(words) = message_words(request) {
            // A master that is Valkey passes on all messages of an import.
            Notice::parse(&words).ok().flatten()
        } else {
            return false;
        };
        match notice {
            Some(notice) if self.control.loading.is_some() => self.note_loaded_notice(notice),
            Some(notice) => {
                if notice.is_for_files() {
                    self.propagate_notice(&notice);
                }
                self.tell_jobs(JobInput::FromMaster(notice));
            }
            None => {}
        }
        true
    }

    /// Notes what the files say about an import. After the start the jobs know better.
    pub(crate) fn note_loaded_notice(&mut self, notice: Notice) {
        let is_starting = self.control.cluster.as_ref().is_some_and(|cluster| !cluster.has_joined());
        if is_starting || self.control.offline.is_some() {
            notice.load_into(&mut self.control.moves.imports);
        }
    }

    /// Deletes all keys of a slot at once, and returns their number. One request tells Slotproof
    /// nodes. Other readers get the names of the keys from [`Server::free_left_keys`].
    pub(crate) fn let_slot_leave(&mut self, slot: Slot) -> usize {
        self.propagate_dropped();
        let keys = self.keyspace().let_slot_leave(slot);
        if keys > 0 {
            self.control.moves.left_keys += keys;
            let text = [SLOT_LEFT, slot.to_string().as_bytes()].concat();
            self.control.propagation.add(0, OwnedArgs::new([&b"PING"[..], &text]).args());
            self.control.overdue.notify_one();
        }
        keys
    }

    /// Frees keys of slots that have left for a short time. Returns whether it should be called again.
    pub(super) fn free_left_keys(&mut self) -> bool {
        const TURN: Duration = Duration::from_micros(300);
        let is_stopped = self.control.loading.is_some() || self.control.stopping || self.paused().is_some();
        !is_stopped && self.free_left_keys_for(TURN)
    }

    /// Propagates all deletions that are owed, because the replication stream is about to end.
    pub(crate) fn free_all_left_keys(&mut self) {
        if self.control.propagation.is_read() {
            self.free_left_keys_for(Duration::MAX);
        }
    }

    fn free_left_keys_for(&mut self, time: Duration) -> bool {
        let (begun, mut has_more) = (Instant::now(), false);
        while !has_more && let Some(request) = self.keyspace().free_left_keys() {
            self.control.propagation.add(0, request.args());
            self.hand_over();
            has_more = begun.elapsed() >= time;
        }
        has_more
    }
}
