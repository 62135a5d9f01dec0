//! What a server remembers of the descent of its data, and how each event changes that.
//!
//! The questions to this state are in `sync` (replicas and elections) and `files`.

use super::files::FilePlace;
use super::history::{History, Seed};
use super::origin::{HeldData, Origin, Start};
use crate::protocol::step::mutation;
use crate::types::files::Progress;
use crate::types::id::NodeId;

/// The numbers of a server's replication stream. The shell keeps the bytes, so it raises `offset`,
/// `backlog_start` and `changes` by itself. All other changes come from [`Lineage::step`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Stream {
    /// How many bytes the stream has had. It grows only while there is a backlog.
    pub offset: u64,
    /// The offset after which the bytes are kept. Absent while there is no backlog.
    pub backlog_start: Option<u64>,
    /// How often the data has changed since the start. It is read only while there is no backlog.
    pub changes: u64,
}

impl Stream {
    /// Returns a stream with these fields.
    pub const fn new(offset: u64, backlog_start: Option<u64>, changes: u64) -> Self {
        Self { offset, backlog_start, changes }
    }

    fn begin_backlog(&mut self) {
        self.backlog_start.get_or_insert(self.offset);
    }
}

/// The history to which the data of a server belongs, and the role of the server in it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Lineage {
    pub(super) history: History,
    /// Where the data comes from that was loaded at the start.
    pub(super) origin: Origin,
    /// With which data this master has joined the cluster, or has replaced its own master. A replica has none.
    start: Option<Start>,
    /// Whether this master has loaded a place in a stream, and has had no replica and no master since.
    is_as_loaded: bool,
    /// The offset after the last write of a master that this server has repeated or loaded.
    pub(super) last_write: u64,
    /// How far the data of a master with a backlog goes: the place of its last write.
    pub(super) written: Progress,
    /// Present while this server is a replica.
    pub(super) following: Option<Following>,
    /// Whether the data lacks a write that this replica could not apply.
    pub(super) lacks_write: bool,
    /// Whether the next connection asks for a dump because of that. This is tried after a start and
    /// with a new master only, because the next such write may follow each dump.
    pub(super) wants_dump: bool,
    #[cfg(feature = "check")]
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(super) mutation: Option<crate::mutation::Mutation>,
}

/// What a replica knows of its data. A new master changes only the link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Following {
    pub(super) link: Link,
    /// Whether the stream can continue where it ended. It can't after an incomplete dump.
    pub(super) resumes: bool,
    /// Whether the data is still that of another shard.
    pub(super) is_of_other_shard: bool,
    /// Whether the data was dropped for a dump, and the link has not come up since.
    pub(super) is_emptied: bool,
    /// Whether the link has been up since this server became a replica.
    pub(super) was_up: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Link {
    #[default]
    Down,
    /// A dump arrives, which belongs to the history of the old data or to another one.
    Dump {
        is_same_history: bool,
    },
    Up,
}

/// Something that has happened to the data of a server, or to its role.
///
/// A start is: `Follows` if the server is a replica, `LoadedIncomplete` if it has such a record, `Loaded`,
/// and in a cluster `Named` and `Joins`. `LoadedIncomplete` follows `Loaded` if a journal is missing. A partial synchronization is `Continues` and `LinkUp`. A full one
/// is `DumpBegins`, `DataDropped`, `DumpLoaded` and `LinkUp`. `LinkDown` may interrupt both.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Event {
    /// A file that is loaded at the start names this place.
    Loaded(FilePlace),
    /// A record says that the files lack a write which this server could not apply.
    LoadedIncomplete,
    /// The dump that was just loaded came from a replica of this master, which has not joined yet. From
    /// here on the server is as if it had started from a file of that replica.
    CopiedReplica {
        /// The place that the replica has named: [`super::Answer::origin`].
        origin: Origin,
        /// For the id that replaces the replica's.
        seed: Seed,
    },
    /// The cluster node has this name, with which it signs new ids.
    Named(NodeId),
    /// The node joins its cluster. As a master it begins a history after that of its files.
    Joins {
        /// Whether it has any keys.
        has_keys: bool,
        /// For the new id.
        seed: Seed,
    },
    /// The next bytes of this master's stream contain a write. The shell reports this before it raises the
    /// offset. Of several such events in a row, only the last one has an effect.
    Writes,
    /// This server accepts a replica.
    Serves {
        /// False if the replica wants only a dump.
        with_stream: bool,
        /// For the new id, if earlier writes were not kept.
        seed: Seed,
    },
    /// This master frees its backlog. It gets a new id, because later writes are not counted.
    DropsBacklog(Seed),
    /// An operator wants a new id, so that no replica can continue the stream.
    Renamed(Seed),
    /// This server gets a master, or another one. The link is down then.
    Follows,
    /// The new master belongs to another shard than the data ([`crate::Effect::JoinedShard`]).
    JoinedShard,
    /// This replica becomes a master. It keeps its data.
    Promoted(Seed),
    /// The master has answered PSYNC with CONTINUE, and perhaps with its id.
    Continues(Option<String>),
    /// The master has answered PSYNC with FULLRESYNC and this id.
    DumpBegins(String),
    /// The old data is dropped to make room for the dump.
    DataDropped,
    /// The data is that of a dump now.
    DumpLoaded {
        /// The id of its history.
        id: String,
        /// Its offset.
        offset: u64,
    },
    /// This replica begins to repeat the stream.
    LinkUp,
    /// The connection with the master has ended.
    LinkDown,
    /// This replica repeats a write that ends at this offset. Of several such events in a row, only the last
    /// one has an effect.
    Repeats(u64),
    /// This replica could not apply a write.
    WriteFailed,
    /// The master has sent bytes that are not a stream.
    StreamBroken,
    /// This node has not joined, and is about to add a [journal](super::journal) to its loaded data. A master
    /// has no stream afterwards.
    LoadsJournal {
        /// Whether it has any keys without the journal.
        has_keys: bool,
        /// The place that the journal names.
        end: Progress,
        /// For the id that replaces the snapshot's.
        seed: Seed,
    },
    /// Like [`Self::Promoted`], in a shard whose master acknowledges writes that its replicas may lack. The
    /// dumps of the new master say how far its data went.
    Succeeds(Seed),
    /// This master is about to join, and one of its replicas has answered ([`super::Inquiry::replicas`]).
    FindsReplica {
        /// How far the data of the replica goes.
        data: HeldData,
        /// The offset of its stream.
        offset: u64,
    },
}

/// What the shell has to know or do after an [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Outcome {
    /// Nothing.
    Done,
    /// The event does not fit the state, and has changed nothing. After [`Event::Continues`] the shell
    /// closes the connection.
    Refused,
    /// The shell closes the connections of this server's replicas. They have to learn a new id, or must
    /// not get more of this data.
    DisconnectReplicas,
    /// This master has a backlog now, to which the shell adds each write.
    StreamBegins,
    /// This former master is in the history of its file again, with the database that the file selects.
    BackAtFile,
}

impl Lineage {
    /// Returns the state of a server that has just started: a master that has loaded nothing.
    pub fn new(seed: Seed) -> Self {
        Self {
            history: History::new(seed),
            origin: Origin::Unknown,
            start: None,
            is_as_loaded: false,
            last_write: 0,
            written: Progress::default(),
            following: None,
            lacks_write: false,
            wants_dump: false,
            #[cfg(feature = "check")]
            mutation: None,
        }
    }

    /// Seeds a fault into the rules of this lineage.
    #[cfg(feature = "check")]
    pub(crate) fn with_mutation(self, mutation: Option<crate::mutation::Mutation>) -> Self {
        Self { mutation, ..self }
    }

    /// Returns the seeded fault, which is not stored with the other fields.
    #[cfg(feature = "check")]
    pub(crate) fn mutation(&self) -> Option<crate::mutation::Mutation> {
        self.mutation
    }

    /// The ids under which the stream can be continued.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// With which data this master has begun. Each of its dumps contains this.
    pub fn start(&self) -> Option<&Start> {
        self.start.as_ref()
    }

    /// Handles one event. If `stream` changes, the shell drops the bytes of its backlog, and goes on
    /// with the new numbers.
    pub fn step(&mut self, stream: &mut Stream, event: Event) -> Outcome {
        if matches!(event, Event::Promoted(_) | Event::Succeeds(_) | Event::Serves { .. }) {
            // A master that begins to write a stream has the data that it had, until its first write.
            self.written = self.progress(stream);
        }
        match event {
            Event::Loaded(FilePlace::Mark(origin)) => self.origin = origin,
            Event::Loaded(FilePlace::Stream { id, offset }) => return self.resume(stream, id, offset),
            // A master has no source from which it could get that write.
            Event::LoadedIncomplete if self.following.is_none() => return Outcome::Refused,
            Event::LoadedIncomplete => (self.lacks_write, self.wants_dump) = (true, true),
            Event::CopiedReplica { origin, seed } => {
                let id = self.history.id().to_owned();
                self.history.start_again(seed);
                self.origin = origin;
                return self.resume_as_master(stream, &id, self.last_write);
            }
            Event::Named(name) => self.history.sign_as(name.to_string()),
            Event::Joins { has_keys, seed } => self.join(has_keys, seed),
            Event::Writes if self.writes_stream(stream) => {
                let history = self.history.time().unwrap_or(0);
                self.written = Progress { history, offset: stream.offset + 1 };
            }
            Event::Writes => {}
            Event::Serves { with_stream, seed } => {
                self.is_as_loaded = false;
                if with_stream && stream.backlog_start.is_none() {
                    self.history.renew(seed);
                    stream.begin_backlog();
                    return Outcome::StreamBegins;
                }
            }
            Event::DropsBacklog(seed) => {
                self.history.renew(seed);
                stream.backlog_start = None;
            }
            Event::Renamed(seed) => self.history.renew(seed),
            Event::Follows => return self.follow(stream.offset),
            Event::JoinedShard => match &mut self.following {
                Some(following) if following.link != Link::Up => following.is_of_other_shard = true,
                _ => return Outcome::Refused,
            },
            Event::Promoted(seed) => return self.promote(stream.offset, seed),
            Event::Succeeds(seed) => return self.succeed(stream.offset, seed),
            Event::FindsReplica { data, offset } => self.skip_to(stream, &data, offset),
            Event::Continues(_) if !self.following.is_some_and(|it| it.resumes) => return Outcome::Refused,
            Event::Continues(Some(id)) if id != self.history.id() => {
                self.history.continue_as(&id, stream.offset);
                return Outcome::DisconnectReplicas;
            }
            Event::Continues(_) => {}
            Event::DumpBegins(id) => {
                let is_same_history = self.history.id() == id;
                self.as_replica(|it| it.link = Link::Dump { is_same_history });
            }
            Event::DataDropped => {
                stream.backlog_start = None;
                self.as_replica(|it| (it.resumes, it.is_emptied) = (false, true));
                return Outcome::DisconnectReplicas;
            }
            Event::DumpLoaded { id, offset } => {
                self.history.adopt(&id);
                (self.last_write, self.lacks_write, self.wants_dump) = (offset, false, false);
                (stream.offset, stream.backlog_start) = (offset, Some(offset));
            }
            Event::LinkUp => {
                let Some(following) = &mut self.following else { return Outcome::Refused };
                *following =
                    Following { link: Link::Up, resumes: true, was_up: true, ..Following::default() };
                stream.begin_backlog();
            }
            Event::LinkDown => self.as_replica(|it| it.link = Link::Down),
            Event::Repeats(end) => self.last_write = end,
            Event::WriteFailed => {
                self.lacks_write = true;
                return Outcome::DisconnectReplicas;
            }
            Event::StreamBroken => self.as_replica(|it| it.resumes = false),
            Event::LoadsJournal { has_keys, end, seed } => {
                (self.origin, self.written) = (self.origin(has_keys), self.written.max(end));
                self.leave_stream(stream, seed);
            }
        }
        Outcome::Done
    }

    /// Lets data that a journal has changed count like that of an append-only file: it is compared by the
    /// place of its snapshot, and no stream continues there. A replica would else get the import twice, or never.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Worlds**: `handover-journal-shard`
    /// - **Seeded faults**: `ContinuesBehindJournal` (S17)
    fn leave_stream(&mut self, stream: &mut Stream, seed: Seed) {
        if !mutation!(self, ContinuesBehindJournal) {
            self.history.start_again(seed);
            (self.is_as_loaded, self.last_write) = (false, 0);
            (stream.offset, stream.backlog_start) = (0, None);
        }
    }

    /// Continues the stream at the place that a loaded file names. A replica asks its master to
    /// continue there, and a master lets its replicas do so.
    fn resume(&mut self, stream: &mut Stream, id: String, offset: u64) -> Outcome {
        if stream.backlog_start.is_some() {
            return Outcome::Refused;
        }
        stream.offset = offset;
        self.origin = Origin::At { id: id.clone(), offset };
        let Some(following) = &mut self.following else { return self.resume_as_master(stream, &id, offset) };
        following.resumes = true;
        self.history.adopt(&id);
        self.last_write = offset;
        Outcome::Done
    }

    fn resume_as_master(&mut self, stream: &mut Stream, id: &str, offset: u64) -> Outcome {
        self.history.remember(id, offset);
        self.is_as_loaded = true;
        stream.begin_backlog();
        Outcome::StreamBegins
    }

    /// Moves a master that has written nothing since its start to the `offset` of a replica with the same
    /// writes. Its file does not count the last entries of the stream that changed no data, such as those of WAIT.
    fn skip_to(&mut self, stream: &mut Stream, replica: &HeldData, offset: u64) {
        let (replica, history) = (replica.get(), &self.history);
        let is_at_file = u64::try_from(history.second_offset()) == Ok(stream.offset + 1);
        let has_same_writes =
            replica.id == history.second_id() && (replica.offset..offset).contains(&stream.offset);
        if self.is_as_loaded && is_at_file && has_same_writes {
            self.history.remember(replica.id, offset);
            (stream.offset, stream.backlog_start) = (offset, Some(offset));
        }
    }

    fn promote(&mut self, offset: u64, seed: Seed) -> Outcome {
        (self.following, self.lacks_write, self.wants_dump) = (None, false, false);
        // A replica that has started from an append-only file has no id of that history.
        self.history.branch(offset, seed.after(self.origin.id()));
        Outcome::DisconnectReplicas
    }

    fn succeed(&mut self, offset: u64, seed: Seed) -> Outcome {
        // The file of the former master counts PINGs too, so the last write alone would seem to be behind it.
        let origin = self.place(offset).map(|(id, last_write)| Origin::At {
            id: id.to_owned(),
            offset: if self.history.is_first() { last_write } else { offset },
        });
        let outcome = self.promote(offset, seed);
        self.start = origin.map(|origin| Start { id: self.history.id().to_owned(), origin });
        outcome
    }

    fn join(&mut self, has_keys: bool, seed: Seed) {
        // The new history comes after that of a loaded journal.
        let (origin, seed) = (self.origin(has_keys), seed.after_time(self.written.history));
        self.written = origin.progress().unwrap_or_default();
        if self.following.is_none() {
            self.history.begin_after(origin.id(), seed);
            self.start = Some(Start { id: self.history.id().to_owned(), origin });
        }
    }

    fn follow(&mut self, offset: u64) -> Outcome {
        (self.start, self.wants_dump) = (None, self.lacks_write);
        if let Some(following) = &mut self.following {
            following.link = Link::Down;
            return Outcome::Done;
        }
        self.following = Some(Following { resumes: true, ..Following::default() });
        self.last_write = offset;
        // A master that has written nothing since its start is still in the history of its file. The
        // replica that has replaced it knows only that one.
        match std::mem::take(&mut self.is_as_loaded) && self.history.return_at(offset) {
            true => Outcome::BackAtFile,
            false => Outcome::Done,
        }
    }

    /// Changes what a replica knows. A master that copies its replica has nothing to change.
    fn as_replica(&mut self, change: impl FnMut(&mut Following)) {
        self.following.iter_mut().for_each(change);
    }

    /// Whether this is a master that adds its writes to a stream.
    pub(super) fn writes_stream(&self, stream: &Stream) -> bool {
        self.following.is_none() && stream.backlog_start.is_some()
    }
}
