//! Atomic slot migration: the jobs of Valkey (CLUSTER MIGRATESLOTS) and of Redis (CLUSTER MIGRATION), and
//! the [hand-over](#the-hand-over) of the hardened rules.
//!
//! A *job* copies whole slots from a source to a target over a connection of its own, the *stream*.
//! The source sends a snapshot and then its later writes. It pauses all writes, and the target takes
//! the slots. Each side has a [`Job`] in its [`NodeState`](crate::NodeState), and both have the same
//! [`JobName`]. The switches `exports_slots` (Valkey) and `imports_slots` (Redis) say which kind a
//! node has. Both kinds follow their servers, with the faults of these.
//!
//! | | Valkey | Redis |
//! |---|---|---|
//! | the operator asks | the source | the target |
//! | opener → other side | `Establish` | `Sync` |
//! | other side → opener | `Established` | `SyncAccepted` |
//! | | source: `Ack` | target: `RdbChannel`; source: `SnapshotBegins` |
//! | source → target | snapshot, `SnapshotEof`, writes | snapshot, `SnapshotEof`, writes |
//! | target → source | `RequestPause` | `Applied` |
//! | source → target | `Paused` | `StreamEof` |
//! | | target: `RequestFailover`; source: `FailoverGranted` | |
//!
//! # What a shell must do
//!
//! - **Steps.** The shell gives each [`JobInput`] as [`Input::Job`](crate::Input::Job), and gets each
//!   [`JobEffect`] as [`Effect::Job`](crate::Effect::Job). Any other input can have such effects too,
//!   because the bus ends jobs.
//! - **Connections.** A connection belongs to one job of this node, from [`JobEffect::Connect`] or
//!   [`JobEffect::Accept`] until [`JobEffect::Close`] or [`JobInput::ConnectionLost`]. The shell
//!   reports nothing about it afterwards. What was sent before a `Close` may still arrive. A message
//!   for which [`Message::opens`] holds is given as [`JobInput::Opened`].
//! - **Data.** On [`JobEffect::SendSnapshot`] the shell sends the keys of the job's slots, and then
//!   [`Message::SnapshotEof`]. While [`Job::forwards_writes`] holds, each write to these slots follows
//!   on the stream. The target executes the data of a stream without routing it, and passes it on to
//!   its replicas. Redis uses a second connection for the snapshot, and executes the writes only after
//!   it. One queue in this order is therefore equal to both connections.
//! - **Waiting.** While [`Job::waits_for`] names something, the shell gives [`JobInput::Proceed`] as
//!   soon as that has happened. A shell that never has to wait gives [`JobInput::ProceedAll`].
//! - **Pause.** Between [`JobEffect::PauseWrites`] with `true` and with `false`, no client writes to
//!   any slot, and no key expires. This is independent of [`Effect::StopWrites`](crate::Effect). Unless
//!   [`reads_imports`](crate::NodeState::reads_imports) holds, the shell reads nothing from the stream
//!   of an import, and no `Establish`.
//! - **Timers.** A timer runs while [`Job::runs`] holds for it. [`JobEffect::Arm`] starts it.
//! - **Replicas.** A [`Notice`] travels in the replication stream, in order with the writes and the
//!   deletions. A full copy of the data has [`job_notices`](crate::NodeState::job_notices), and the node
//!   that loads it gets [`JobInput::Loaded`].
//! - **Restart.** nodes.conf has no jobs. A node that starts from its files may get
//!   [`JobInput::Loaded`] before [`Input::Start`](crate::Input).
//!
//! A job that has ended leaves the state. A shell that keeps a log of jobs reads [`JobEffect::Ended`].
//!
//! # The hand-over
//!
//! Two nodes with the switch `hands_over` agree on it in Valkey's stream ([`Job::is_handover`]). The job
//! pauses no writes. A majority of voters decides its end, and each voter has a [`Handover`] record
//! meanwhile. A shell must also do the following.
//!
//! - **Records.** Each `Persist` saves [`saved_handovers`](crate::NodeState::saved_handovers) together with
//!   nodes.conf, and a start loads them. While that file cannot be saved, the shell gives no
//!   [`JobInput::Called`].
//! - **Calls.** [`JobEffect::Call`] is sent on the bus, and arrives as [`JobInput::Called`]. It may be lost.
//! - **Time.** While there are records, the shell gives [`JobInput::Repeat`] and [`JobInput::TidyUp`] every
//!   100 ms, and [`JobInput::Overdue`] for each record without an outcome after [`Handover::patience_ms`].
//! - **Held slots.** While [`RouteTable::holds`](crate::RouteTable::holds) a slot, its commands wait, and
//!   nothing writes to it.
//! - **Replicas.** [`Notice::Copied`], [`Notice::Handover`] and [`Notice::Settled`] go to replicas, and are
//!   never loaded from a file. No synchronisation begins unless [`may_feed`](crate::NodeState::may_feed) holds.
//! - **Files.** A data file with keys of an open import names its job, and a start gives that as
//!   [`JobInput::Loaded`]. Without it, the node takes the import for lost.

mod bus;
mod control;
mod copy;
mod handover;
mod job;
mod redis;
mod shared;
mod step;
mod valkey;
mod words;

pub use handover::{MAX_RECORDS, MAX_VOTERS, MAX_WITNESSES};
use shared::Refusal;

pub use crate::effect::job::JobEffect;
pub use crate::input::job::{Export, JobCommand, JobInput};
pub use crate::state::jobs::Handover;
#[cfg(feature = "check")]
pub(crate) use crate::vocabulary::handover::Lead;
pub use crate::vocabulary::handover::{Call, Outcome, Terms};
pub use crate::vocabulary::job::{End, Job, JobName, JobTimer, Role, Stage, Task, Wait};
pub use crate::vocabulary::stream::{Message, Notice};
