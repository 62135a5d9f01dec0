//! What a server knows of each of its replicas, and which bytes wait for them.

use std::sync::Arc;

use slotproof_model::shard::commit::Progress;
use tokio::sync::Notify;

use super::{Backlog, Replication, Report};
use crate::persistence::Dump;

/// The stage of a replica's synchronization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It waits for a dump.
    Waiting,
    /// It takes a dump. Writes that follow the dump wait in the backlog.
    TakesDump,
    /// It takes the stream.
    Online,
}

impl Stage {
    /// What INFO calls it. Redis has another word for a dump that comes from a file.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Waiting | Self::TakesDump => "wait_bgsave",
            Self::Online => "online",
        }
    }
}

/// What the server knows of a client that is a replica.
#[derive(Debug)]
pub(crate) struct Replica {
    /// The stage of its synchronization.
    pub(crate) stage: Stage,
    /// When it asked for a dump, as Unix time in milliseconds.
    pub(crate) since_ms: i64,
    /// How much of the dump it has taken, in bytes.
    pub(crate) dump_taken: u64,
    /// Its position in the stream.
    pub(crate) position: u64,
    /// The offset that it has acknowledged.
    pub acknowledged: i64,
    /// The offset up to which its append-only file is durable.
    pub(crate) durable: Option<i64>,
    /// When the server last heard from it, as Unix time in milliseconds.
    pub(crate) heard_ms: i64,
    /// When it last acknowledged more than before, or all that there is, as Unix time in milliseconds.
    pub(crate) advanced_ms: i64,
    /// What it has said with its last acknowledgement.
    pub(crate) report: Report,
    /// When it last took something, as Unix time in milliseconds.
    pub(crate) taken_ms: i64,
    /// Whether it connected with SYNC. Then it need not acknowledge anything.
    pub(crate) is_old: bool,
    /// Whether it wants only a dump, and no stream after it.
    pub(crate) only_dump: bool,
    /// Whether it gets the stream only after it has acknowledged the dump. Some replicas find the
    /// end of a dump only if nothing follows it at once.
    pub(crate) awaits_ack: bool,
}

impl Replica {
    pub(crate) fn new(stage: Stage, position: u64, now_ms: i64) -> Self {
        Self {
            stage,
            since_ms: now_ms,
            dump_taken: 0,
            position,
            acknowledged: 0,
            durable: None,
            heard_ms: now_ms,
            advanced_ms: now_ms,
            report: Report::default(),
            taken_ms: now_ms,
            is_old: false,
            only_dump: false,
            awaits_ack: false,
        }
    }

    /// Whether it takes the stream. A client that wants only a dump never does: it finds the end of
    /// the dump only if nothing follows, and it is no copy of later writes.
    pub(crate) fn is_online(&self) -> bool {
        self.stage == Stage::Online && !self.only_dump
    }

    /// Returns what the model judges its offsets by.
    pub(crate) fn progress(&self) -> Progress {
        Progress { is_online: self.is_online(), applied: self.acknowledged, durable: self.durable }
    }

    /// Returns the position from which it needs the stream. `None` if it does not need the stream
    /// yet, or never.
    pub(crate) fn needs(&self) -> Option<u64> {
        (self.stage != Stage::Waiting && !self.only_dump).then_some(self.position)
    }
}

impl Replication {
    /// Returns the next bytes for a replica in pieces, from its dump or from the stream.
    pub(crate) fn next_for<'a>(&'a self, replica: &Replica) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let (source, position) = match replica.stage {
            Stage::TakesDump => (self.dump.as_ref().map(|dump| &dump.pieces), replica.dump_taken),
            Stage::Online if replica.is_online() && !replica.awaits_ack => {
                (self.backlog.as_ref(), replica.position)
            }
            Stage::Waiting | Stage::Online => (None, 0),
        };
        source.into_iter().flat_map(move |source| source.pieces(position))
    }

    /// Notes that a replica has taken this number of the bytes that [`Replication::next_for`]
    /// returned.
    pub(crate) fn taken(&self, replica: &mut Replica, bytes: usize, now_ms: i64) {
        replica.taken_ms = now_ms;
        if replica.stage == Stage::Online {
            replica.position += bytes as u64;
        } else if let Some(dump) = &self.dump {
            replica.dump_taken += bytes as u64;
            dump.wake.notify_one();
        }
    }

    /// How many bytes wait for a replica.
    pub(crate) fn waiting_for(&self, replica: &Replica) -> usize {
        let left = |stream: &Backlog, position: u64| stream.end().saturating_sub(position);
        let dump = self.dump.as_ref().filter(|_| replica.stage == Stage::TakesDump);
        let dump = dump.map_or(0, |dump| left(&dump.pieces, replica.dump_taken) + dump.ready() as u64);
        let stream = replica.needs().zip(self.backlog.as_ref());
        let stream = stream.map_or(0, |(position, backlog)| left(backlog, position));
        usize::try_from(dump + stream).unwrap_or(usize::MAX)
    }

    /// Whether a replica can not get all of its dump, because more of it was ready than may wait.
    pub(crate) fn is_cut(&self, replica: &Replica) -> bool {
        replica.stage == Stage::TakesDump && self.dump.as_ref().is_some_and(SharedDump::is_cut)
    }
}

/// What a dump for a client has (REPLCONF RDB-FILTER-ONLY).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DumpContents {
    /// Functions and keys.
    #[default]
    All,
    /// Functions.
    Functions,
    /// Neither.
    Nothing,
}

/// A dump that is on its way to replicas.
#[derive(Debug)]
pub(crate) struct SharedDump {
    /// The source of its pieces. Absent while the next piece is made, and at the end.
    pub(crate) source: Option<Dump>,
    /// The pieces that are ready, and that some replica has not taken yet.
    pub(crate) pieces: Backlog,
    /// Whether all of it is ready.
    pub(crate) is_whole: bool,
    /// The position in the stream when the dump began. The replicas continue the stream there.
    pub(crate) position: u64,
    /// The mark after the last byte. Empty if the replicas learn the size first.
    pub(crate) mark: String,
    /// What it has.
    pub(crate) contents: DumpContents,
    /// Whether it is being written to a file first, because a replica has to know its size. No
    /// replica has got any of it then.
    pub(crate) is_collected: bool,
    /// Notified when there may be something to do for it.
    pub(crate) wake: Arc<Notify>,
}

impl SharedDump {
    /// Returns how many bytes were written early because keys were about to change.
    pub(super) fn ready(&self) -> usize {
        self.source.as_ref().map_or(0, Dump::ready)
    }

    /// Whether more bytes were ready than may wait. The rest of the dump is lost then.
    pub(crate) fn is_cut(&self) -> bool {
        self.source.as_ref().is_some_and(Dump::is_cut)
    }
}

impl Replication {
    /// Returns the memory of the pieces of a dump that wait for replicas, in bytes.
    pub(crate) fn dump_memory(&self) -> usize {
        self.dump.as_ref().map_or(0, |dump| dump.pieces.memory())
    }
}
