//! What a server knows of the master that it follows.

use std::path::PathBuf;

use slotproof_model::{Copied, SlotSet};
use tokio::task::AbortHandle;

use super::Replication;
use crate::place::Place;

/// The state of a replica's connection with its master.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// There is no connection.
    Connect,
    /// The connection is being opened.
    Connecting,
    /// Master and replica agree on where the stream begins.
    Handshake,
    /// A dump is received and loaded.
    Transfer,
    /// The master's stream is repeated.
    Connected,
}

impl Link {
    /// Returns the name that ROLE shows.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Connect => "connect",
            Self::Connecting => "connecting",
            Self::Handshake => "handshake",
            Self::Transfer => "sync",
            Self::Connected => "connected",
        }
    }
}

/// The master that this server follows.
#[derive(Debug)]
pub struct Master {
    /// The host of the master. Empty if the address is not known.
    pub host: String,
    /// The port of the master.
    pub port: u16,
    /// The state of the connection with it.
    pub link: Link,
    /// When something last came from it, as Unix time in milliseconds.
    pub heard_ms: i64,
    /// When its stream last brought something, as of the last end of the connection. An answer in a
    /// handshake does not count, because it brings no data, and may come from another server.
    pub(crate) stream_heard_ms: Option<i64>,
    /// Since when the connection has been down, as Unix time in milliseconds. Absent if it has
    /// never been up.
    pub down_since_ms: Option<i64>,
    /// The size of the dump that is received, in bytes; 0 if that is not known.
    pub dump_size: u64,
    /// How many bytes of the dump have arrived.
    pub dump_read: u64,
    /// How many bytes of the stream have arrived. All before [`super::Replication::position`] have
    /// been repeated.
    pub read: u64,
    /// The internal client that repeats the stream. Present while the connection is up.
    pub(crate) client: Option<Place>,
    /// The database that the stream has selected, before any open transaction. This server may lack it.
    pub(crate) db: usize,
    /// Whether the master has asked for the offset of this server.
    pub(crate) ack_requested: bool,
    /// The offset that the master had when it accepted this connection. Absent if it is still starting.
    pub(crate) accepted_at: Option<u64>,
    /// The slots that it has reported last, in its stream or with a dump.
    pub(crate) reported_slots: Option<SlotSet>,
    pub(crate) task: Option<AbortHandle>,
}

impl Master {
    /// The offset up to which the stream has been received.
    pub(crate) fn read_offset(&self) -> i64 {
        i64::try_from(self.read).unwrap_or(i64::MAX)
    }
}

/// Names a time in which a server has kept its role, and no other data has replaced its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CurrentData(pub(crate) u64);

impl Replication {
    /// Notes the slots that the master of this server has reported.
    pub(crate) fn note_reported_slots(&mut self, slots: SlotSet) {
        if let Some(master) = &mut self.master {
            master.reported_slots = Some(slots);
        }
    }

    /// Returns what the stream of its master has brought this server.
    pub(crate) fn copied(&self, has_keys: bool) -> Copied<'_> {
        let reported = self.master.as_ref().and_then(|master| master.reported_slots.as_ref());
        Copied::new(self.lineage().has_data_of_shard(has_keys), reported)
    }
}

/// How a dump is loaded, as far as a shutdown has to know it.
#[derive(Debug, Default)]
pub(crate) enum Loads {
    /// There was no old data.
    #[default]
    IntoNothing,
    /// The old data stays whole meanwhile.
    Beside,
    /// The old data is dropped, and this file has the whole dump.
    From(PathBuf),
}
