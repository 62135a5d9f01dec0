//! Reads what one node says about its jobs: CLUSTER GETSLOTMIGRATIONS of Slotproof and Valkey, and
//! CLUSTER MIGRATION STATUS of Redis. Both replies become the same records.

use std::collections::BTreeSet;
use std::time::Duration;

use slotproof_model::recipe::Atomic;
use slotproof_model::{NodeId, SLOTS, SlotSet};

use super::judge::WAIT_LIMIT;
use crate::admin::Result;
use crate::admin::client::info::{Told, refusal};
use crate::admin::client::{Peer, short};
use crate::admin::manager::set_of;
use crate::admin::observe::Reading;
use crate::admin::resp::Value;

/// The greatest number of finished jobs of a node that are read. Valkey keeps as many by default.
const MAX_FINISHED: usize = 1000;
/// The greatest number of characters that are kept of a server's reason for a failure.
const MAX_REASON: usize = 600;

/// How far a job has come. The first four phases are in the order of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// The nodes connect, or the source waits until it can take a snapshot.
    Starting,
    /// The snapshot of the keys is sent.
    Copying,
    /// The writes since the snapshot are sent.
    CatchingUp,
    /// The source has paused writes, and the target may take the slots at any moment.
    HandingOver,
    /// A state of a later server.
    Unknown,
    /// A Valkey target deletes the keys of a failed import.
    CleaningUp,
    /// A replica follows an import of its master, or saves it.
    Tracking,
    Done,
    Failed,
    Cancelled,
}

/// The states of Valkey's jobs and of hand-overs, by phase.
pub(super) const VALKEY_STATES: [(Phase, &str); 9] = [
    (
        Phase::Starting,
        "connecting sending-auth-command reading-auth-response sending-establish-command \
         reading-establish-response waiting-to-snapshot waiting-for-ack",
    ),
    (Phase::Copying, "snapshotting receiving-snapshot"),
    (Phase::CatchingUp, "replicating waiting-to-pause waiting-for-paused catching-up"),
    (
        Phase::HandingOver,
        "failover-paused failover-requested failover-granted waiting-for-voters waiting-for-replicas \
         waiting-to-freeze frozen waiting-for-files deciding cancelling",
    ),
    (Phase::CleaningUp, "cleaning-up"),
    (Phase::Tracking, "occurring-on-primary"),
    (Phase::Done, "success"),
    (Phase::Failed, "failed"),
    (Phase::Cancelled, "cancelled"),
];

/// The states of Redis's tasks, by phase.
const REDIS_STATES: [(Phase, &str); 7] = [
    (
        Phase::Starting,
        "none connecting auth-reply send-handshake handshake-reply send-syncslots syncslots-reply \
         init-rdbchannel wait-rdbchannel wait-bgsave-start",
    ),
    (Phase::Copying, "accumulate-buffer send-bulk-and-stream"),
    (Phase::CatchingUp, "ready-to-stream streaming-buffer wait-stream-eof send-stream"),
    (Phase::HandingOver, "handoff-prep handoff stream-eof takeover"),
    (Phase::Done, "completed"),
    (Phase::Failed, "failed"),
    (Phase::Cancelled, "canceled"),
];

impl Phase {
    /// Says what a job does in this phase.
    pub(crate) fn doing(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Copying => "copying keys",
            Self::CatchingUp => "catching up with writes",
            Self::HandingOver => "handing over the slots",
            Self::Unknown | Self::Tracking => "running",
            Self::CleaningUp => "deleting the imported keys",
            Self::Done => "done",
            Self::Failed => "trying again",
            Self::Cancelled => "cancelled",
        }
    }
}

/// What one node says about a job.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    /// The node that says it.
    pub(crate) at: NodeId,
    /// A job of a Slotproof node has Valkey's protocol until both sides have agreed on the hand-over.
    pub(crate) atomic: Atomic,
    /// The name of the job, which is equal at both sides.
    pub(crate) id: String,
    pub(crate) is_import: bool,
    /// The source and the target. A replica that tracks an import does not name them.
    pub(crate) sides: Option<(NodeId, NodeId)>,
    ranges: Vec<(u16, u16)>,
    pub(crate) phase: Phase,
    /// The server's name of the state.
    pub(crate) state: String,
    /// The server's reason for the last failure. It may be empty.
    pub(crate) reason: String,
    /// How often a Redis target has started the job again.
    pub(crate) retries: u64,
    /// When the job was created, in milliseconds of the node's clock.
    pub(super) created_ms: u64,
    /// The time since the last change of state, if the node tells it.
    pub(super) unchanged: Option<Duration>,
    /// Whether the node saves a snapshot, or has just saved one. A hand-over may have waited for it.
    pub(super) saves: bool,
    /// The time since the other side of a Valkey job has last sent an ACK.
    pub(super) unheard: Option<Duration>,
}

impl Record {
    pub(crate) fn slots(&self) -> SlotSet {
        set_of(self.ranges.iter().flat_map(|&(first, last)| first..=last))
    }

    /// Whether the node still works on the job. A Redis target repeats a failed import without end.
    pub(crate) fn is_live(&self) -> bool {
        self.phase < Phase::Done || self.phase == Phase::Failed && self.is_import && self.is_redis()
    }

    /// Whether its node is a target that still imports exactly these slots.
    pub(crate) fn imports(&self, slots: &SlotSet) -> bool {
        self.is_live() && self.is_import && self.sides.is_some() && self.slots() == *slots
    }

    /// Whether this is a failed export that Redis keeps. The node refuses SETSLOT for its slots.
    pub(crate) fn is_left_over(&self) -> bool {
        self.phase == Phase::Failed && !self.is_import && self.is_redis()
    }

    fn is_redis(&self) -> bool {
        self.atomic == Atomic::Redis
    }

    /// Returns the state, with the server's reason if there is one.
    pub(crate) fn said(&self) -> String {
        match self.reason.is_empty() {
            true => self.state.clone(),
            false => format!("{}, \"{}\"", self.state, self.reason),
        }
    }

    /// Parses one job. `now_ms` is the time of the node's clock.
    fn parse(at: NodeId, atomic: Atomic, job: &Value, now_ms: Option<u64>) -> Option<Self> {
        let Value::Array(pairs) = job else { return None };
        let field = |name: &str| {
            let is_it = |pair: &&[Value; 2]| matches!(&pair[0], Value::Bulk(key) if key == name.as_bytes());
            pairs.as_chunks::<2>().0.iter().find(is_it).map(|pair| &pair[1])
        };
        let text = |name| field(name)?.text();
        let number = |name| match field(name)? {
            Value::Int(n) => u64::try_from(*n).ok(),
            _ => None,
        };
        let is_redis = atomic == Atomic::Redis;
        let (names, states): (_, &[_]) = match is_redis {
            true => (["id", "slots", "source", "dest", "last_error"], &REDIS_STATES),
            false => (["name", "slot_ranges", "source_node", "target_node", "message"], &VALKEY_STATES),
        };
        let [id, slots, source, target, reason] = names.map(text);
        let state = text("state")?;
        let known = states.iter().find(|(_, names)| names.split(' ').any(|name| name == state));
        let phase = known.map_or(Phase::Unknown, |(phase, _)| *phase);
        let ms = |name| number(name).map(|time| if is_redis { time } else { time.saturating_mul(1000) });
        let since = |time: Option<u64>| Some(Duration::from_millis(now_ms?.saturating_sub(time?)));
        let changed = match phase {
            _ if !is_redis => ms("last_update_time"),
            Phase::Starting | Phase::Done | Phase::Failed | Phase::Cancelled => {
                ms("end_time").or(ms("start_time")).or(ms("create_time"))
            }
            _ => None,
        };
        let node = |name: Option<String>| name?.parse::<NodeId>().ok();
        let printable = |c: char| if c.is_control() { '?' } else { c };
        Some(Self {
            at,
            atomic: match text("protocol") {
                _ if is_redis => Atomic::Redis,
                Some(name) if name == Atomic::HandOver.name() => Atomic::HandOver,
                _ => Atomic::Valkey,
            },
            id: short(&id?),
            is_import: text("operation")?.eq_ignore_ascii_case("import"),
            sides: node(source).zip(node(target)),
            ranges: ranges(&slots?)?,
            phase,
            state: short(&state),
            reason: reason.unwrap_or_default().chars().take(MAX_REASON).map(printable).collect(),
            retries: number("retries").unwrap_or(0),
            created_ms: ms("create_time").unwrap_or(0),
            unchanged: since(changed),
            saves: false,
            unheard: since(ms("last_ack_time")),
        })
    }
}

/// Parses ranges such as `0-9 20-20`. Together they may not have more slots than a cluster.
fn ranges(text: &str) -> Option<Vec<(u16, u16)>> {
    let mut left = SLOTS;
    let range = |word: &str| {
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        let (first, last): (u16, u16) = (first.parse().ok()?, last.parse().ok().filter(|n| *n < SLOTS)?);
        left = left.checked_sub(last.checked_sub(first)? + 1)?;
        Some((first, last))
    };
    text.split_whitespace().map(range).collect::<Option<Vec<_>>>().filter(|all| !all.is_empty())
}

/// Returns the request that lists the jobs of a node.
fn listing(atomic: Atomic) -> &'static [&'static str] {
    match atomic {
        Atomic::Redis => &["CLUSTER", "MIGRATION", "STATUS", "ALL"],
        _ => &["CLUSTER", "GETSLOTMIGRATIONS"],
    }
}

/// Parses the list of a node's jobs, which begins with the newest one. A Redis source lists each
/// attempt of a job, and only the last attempt is kept.
fn parse(at: NodeId, atomic: Atomic, reply: &Value, now_ms: Option<u64>) -> Told<Vec<Record>> {
    let wrong = |why: String| format!("{}: {why}", listing(atomic).join(" "));
    let Value::Array(jobs) = reply else { return Err(wrong(refusal(reply))) };
    let (mut all, mut ids, mut live) = (Vec::new(), BTreeSet::new(), 0);
    for job in jobs {
        let record = Record::parse(at, atomic, job, now_ms)
            .ok_or_else(|| wrong("a job whose fields make no sense".into()))?;
        if (record.is_live() || all.len() - live < MAX_FINISHED) && ids.insert(record.id.clone()) {
            live += usize::from(record.is_live());
            all.push(record);
        }
        if live > usize::from(SLOTS) {
            return Err(wrong(format!("more than {SLOTS} jobs run, which is the limit")));
        }
    }
    Ok(all)
}

/// Whether a reply says that the node does not have the request.
fn is_unknown(reply: &Value) -> bool {
    matches!(reply, Value::Error(e) if e.starts_with("ERR "))
}

/// Returns the atomic migration that a server with this reading has. A Slotproof node may still
/// lack it: its release or its rules decide.
fn expected(reading: &Reading) -> Option<Atomic> {
    let of_release = || reading.version().and_then(|(product, version)| Atomic::of(product, version));
    reading.is_slotproof().then_some(Atomic::HandOver).or_else(of_release)
}

impl Peer {
    /// Returns the atomic migration of the node, if it is known to have one.
    ///
    /// # Errors
    /// When the connection fails.
    pub(crate) fn atomic(&mut self) -> Result<Option<Atomic>> {
        match expected(&Reading::take_sections(self, &[])?) {
            Some(Atomic::HandOver) if !self.hands_over()? => Ok(None),
            other => Ok(other),
        }
    }

    /// Whether a Slotproof node has the hand-over. Only such a node knows the request for its jobs. If
    /// the user may not send that request, the node knows it too.
    ///
    /// # Errors
    /// When the connection fails.
    pub(crate) fn hands_over(&mut self) -> Result<bool> {
        Ok(match self.call(listing(Atomic::HandOver))? {
            Value::Error(e) => e.starts_with("NOPERM"),
            reply => matches!(reply, Value::Array(_)),
        })
    }

    /// Returns the jobs of the node `at`, which has this atomic migration. The records have no times.
    ///
    /// # Errors
    /// When the connection fails.
    pub(crate) fn jobs_of(&mut self, at: NodeId, atomic: Atomic) -> Result<Told<Vec<Record>>> {
        Ok(parse(at, atomic, &self.call(listing(atomic))?, None))
    }

    /// Returns the jobs of the node `at`, which may be any server.
    ///
    /// # Errors
    /// When the connection fails.
    pub(crate) fn jobs(&mut self, at: NodeId) -> Result<Told<Vec<Record>>> {
        let reading = Reading::take_sections(self, &[])?;
        self.jobs_given(at, &reading)
    }

    /// Like [`Self::jobs`], with the node's reading. If it has refused INFO, it gets the
    /// requests of both servers.
    pub(crate) fn jobs_given(&mut self, at: NodeId, reading: &Reading) -> Result<Told<Vec<Record>>> {
        if reading.info.is_ok() {
            let Some(atomic) = expected(reading) else { return Ok(Ok(Vec::new())) };
            let now_us = reading.number("server_time_usec");
            return Ok(match self.call(listing(atomic))? {
                reply if atomic == Atomic::HandOver && is_unknown(&reply) => Ok(Vec::new()),
                reply => parse(at, atomic, &reply, now_us.map(|us| us / 1000)).map(|mut records| {
                    let saves =
                        reading.is_saving() || reading.since_save().is_some_and(|time| time <= WAIT_LIMIT);
                    records.iter_mut().for_each(|record| record.saves = saves);
                    records
                }),
            });
        }
        for atomic in [Atomic::Valkey, Atomic::Redis] {
            match self.call(listing(atomic))? {
                reply if is_unknown(&reply) => {}
                reply => return Ok(parse(at, atomic, &reply, None)),
            }
        }
        Ok(Ok(Vec::new()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stage_of_a_hand_over_has_a_phase() {
        use slotproof_model::migration::Stage::*;
        for stage in [
            Enlisting,
            Announcing,
            WaitingToFreeze,
            Frozen,
            Withdrawing,
            CatchingUp,
            Securing,
            Confirming,
            Deciding,
            Saving,
            Saved,
        ] {
            let has = |(_, names): &(Phase, &str)| names.split(' ').any(|name| name == stage.name());
            assert!(VALKEY_STATES.iter().any(has), "{stage:?}");
        }
    }

    #[test]
    fn ranges_are_checked() {
        assert_eq!(ranges("20-20 0-9"), Some(vec![(20, 20), (0, 9)]));
        assert_eq!(ranges("0-16383"), Some(vec![(0, 16383)]));
        for wrong in ["", "9-0", "0-16384", "0-65535", "0-16383 5-5", "a-b", "1-2-3"] {
            assert_eq!(ranges(wrong), None, "{wrong}");
        }
    }
}
