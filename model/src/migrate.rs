//! The decisions of MIGRATE: which keys the source deletes, when it repeats an attempt, and what it
//! answers.
//!
//! - **Source**: `migrateCommand` (7.0:6245)
//! - **Worlds**: `migration-retry`, `migration-crash`, `migration-roll-back`
//! - **Seeded faults**: `MigrateKeepsKey` (S7), `MigrateDeletesOnError` (S6)
//!
//! The shell serialises keys and moves bytes. It asks for the [`requests`](Transfer::requests) of
//! an attempt, writes them all, and then hands in the replies one by one, or the failure that came
//! instead.

use crate::rules::Rules;
use crate::state::NodeState;

/// Whether a node may do something that relies on the place of a key or of a slot. `replicas`
/// replicas could replace it ([`Replicas`]), and `informed` of them know of the place too. If none
/// does, the node could fail, and its replica would go on with another place. This is asked when:
///
/// - The target of a migration confirms that a key has arrived. The source deletes its copy then.
/// - The source answers ASK, because it does not have the key. A client may write the key at the
///   target then.
/// - SETSLOT NODE gives a slot to the node (rule `own_slots_before`).
///
/// - **Source**: none, Redis has no such rule. It waits for no replica.
/// - **Switches**: `imports_reach_replicas`
/// - **Worlds**: `failover-moved-key`, `hardened-moved-key`, `failover-old-copy`,
///   `hardened-old-copy`
pub const fn may_confirm(rules: &Rules, replicas: usize, informed: usize) -> bool {
    !rules.imports_reach_replicas || replicas == 0 || informed > 0
}

/// How long ASK waits for a replica before it becomes the error TRYAGAIN, in milliseconds.
pub const ASK_WAIT_MILLIS: u64 = 500;

/// Returns how long an import or SETSLOT NODE waits for a replica before it fails, in milliseconds.
///
/// The source of an import stands still meanwhile, so the time is a fraction of the node timeout. It
/// grows by 100 ms for each megabyte, because a large key would otherwise fail at every attempt.
pub fn wait_millis(node_timeout_ms: u64, imported_bytes: u64) -> u64 {
    (node_timeout_ms / 4).clamp(500, 2_000).saturating_add(imported_bytes / 10_000)
}

/// A replica in the table of nodes of its master.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedReplica {
    ip: Box<str>,
    port: u16,
    is_fail: bool,
}

impl NodeState {
    /// Returns the nodes that follow this one, as far as it knows.
    pub fn listed_replicas(&self) -> Vec<ListedReplica> {
        let mine = self.peers().iter().filter(|peer| peer.master == Some(self.me()));
        mine.map(|p| ListedReplica { ip: p.address.ip.clone(), port: p.address.port, is_fail: p.is_fail() })
            .collect()
    }
}

/// A connection that takes the replication stream of a master. One that has ended counts for another
/// node timeout, unless the bus has named its replica: the bus may be that much slower than the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stream {
    ip: String,
    port: u16,
    is_informed: bool,
}

impl Stream {
    /// Describes a connection by the address that it has announced, and by whether it has
    /// acknowledged the write in question.
    pub fn new(ip: String, port: u16, is_informed: bool) -> Self {
        Self { ip, port, is_informed }
    }

    /// Returns the replica that has the address of this stream.
    pub fn entry<'l>(&self, listed: &'l [ListedReplica]) -> Option<&'l ListedReplica> {
        listed.iter().find(|it| *it.ip == self.ip && it.port == self.port)
    }
}

/// The numbers that [`may_confirm`] takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replicas {
    /// How many replicas the master has to take into account.
    pub awaited: usize,
    /// How many replicas have the write.
    pub informed: usize,
}

impl Replicas {
    /// Counts the replicas of a master.
    ///
    /// A world waits for the replicas that run. A real master can't see that, so it waits for each
    /// replica in its table until the cluster has marked it FAIL: also for one that is silent, is not
    /// connected, or takes a dump. It also waits for a stream that it can't find in its table, which may
    /// be that of a new replica. Such a stream may also be that of a backup tool, so it informs no one
    /// while a replica of the table is connected.
    pub fn count(listed: &[ListedReplica], streams: &[Stream]) -> Self {
        let entry = |stream: &Stream| stream.entry(listed);
        let is_listed = |stream: &Stream| entry(stream).is_some_and(|it| !it.is_fail);
        let counts = |stream: &&Stream| entry(stream).is_some() || !streams.iter().any(is_listed);
        let unlisted = streams.iter().filter(|stream| entry(stream).is_none()).count();
        Self {
            awaited: listed.iter().filter(|it| !it.is_fail).count().max(unlisted),
            informed: streams.iter().filter(counts).filter(|stream| stream.is_informed).count(),
        }
    }
}

/// One run of MIGRATE, from the first attempt to the answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Transfer {
    copy: bool,
    auth: bool,
    select: bool,
    keys: usize,
    /// How many replies of this attempt have been read.
    read: usize,
    retried: bool,
    error: Option<Box<str>>,
    /// AUTH or SELECT failed: the target refuses every key of this attempt.
    refused: bool,
    #[cfg(feature = "check")]
    mutation: Option<crate::mutation::Mutation>,
}

/// A request of an attempt, in the order in which they are written and answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Request {
    /// AUTH.
    Auth,
    /// SELECT.
    Select,
    /// RESTORE-ASKING of this key (its position in the list).
    Restore(usize),
}

/// What to do after a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AfterReply {
    /// Nothing.
    Nothing,
    /// Delete this key (its position in the list) here, at once.
    Delete(usize),
}

/// Why an attempt broke off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Failure {
    /// No connection.
    Connect,
    /// Writing the requests failed.
    Write {
        /// Whether the time was up (ETIMEDOUT).
        timed_out: bool,
    },
    /// Reading a reply failed.
    Read {
        /// Whether the time was up (ETIMEDOUT).
        timed_out: bool,
    },
}

/// What to do after a failure.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AfterFailure {
    /// Close the connection, and repeat the whole attempt on a new one.
    Retry,
    /// Close the connection and answer with this error, `-` not included.
    GiveUp(Box<str>),
}

impl Transfer {
    /// Creates a transfer of `keys` keys that exist here. `auth` says that AUTH is sent first.
    pub fn new(keys: usize, copy: bool, auth: bool) -> Self {
        Self {
            copy,
            auth,
            select: false,
            keys,
            read: 0,
            retried: false,
            error: None,
            refused: false,
            #[cfg(feature = "check")]
            mutation: None,
        }
    }

    /// Returns this transfer with a seeded fault.
    #[cfg(feature = "check")]
    pub fn with_mutation(mut self, mutation: Option<crate::mutation::Mutation>) -> Self {
        self.mutation = mutation;
        self
    }

    /// Starts an attempt, and returns the requests to write, in order. `select` says that the
    /// connection uses another database than the keys. A new connection uses database 0.
    pub fn requests(&mut self, select: bool) -> Vec<Request> {
        self.select = select;
        self.read = 0;
        self.refused = false;
        let first = self.auth.then_some(Request::Auth).into_iter().chain(select.then_some(Request::Select));
        first.chain((0..self.keys).map(Request::Restore)).collect()
    }

    /// How many replies of this attempt are still to be read.
    pub fn awaited(&self) -> usize {
        self.preamble() + self.keys - self.read
    }

    /// Takes the next reply: `Ok`, or the text of the target's error without the `-`.
    pub fn on_reply(&mut self, reply: Result<(), &str>) -> AfterReply {
        let position = self.read;
        self.read += 1;
        if let Err(text) = reply
            && self.error.is_none()
        {
            self.error = Some(format!("ERR Target instance replied with error: {text}").into());
        }
        let Some(key) = position.checked_sub(self.preamble()) else {
            self.refused |= reply.is_err();
            return AfterReply::Nothing;
        };
        let taken = reply.is_ok() && !self.refused;
        #[cfg(feature = "check")]
        let taken = match self.mutation {
            Some(crate::mutation::Mutation::MigrateKeepsKey) => false,
            Some(crate::mutation::Mutation::MigrateDeletesOnError) => true,
            _ => taken,
        };
        if !taken {
            return AfterReply::Nothing;
        }
        if self.copy { AfterReply::Nothing } else { AfterReply::Delete(key) }
    }

    /// Handles the failure of an attempt. It is repeated once, if no RESTORE was answered, no error
    /// has come, and the time was not up. Keys that the target has acknowledged stay deleted.
    pub fn on_failure(&mut self, failure: Failure) -> AfterFailure {
        let (verb, timed_out) = match failure {
            Failure::Connect => {
                return AfterFailure::GiveUp("IOERR error or timeout connecting to the client".into());
            }
            Failure::Write { timed_out } => ("writing", timed_out),
            Failure::Read { timed_out } => ("reading", timed_out),
        };
        let none_answered = self.read <= self.preamble();
        if none_answered && !timed_out && !self.retried && self.error.is_none() {
            self.retried = true;
            return AfterFailure::Retry;
        }
        let text = self.error.clone();
        let otherwise = || format!("IOERR error or timeout {verb} to target instance").into();
        AfterFailure::GiveUp(text.unwrap_or_else(otherwise))
    }

    /// Returns the answer of MIGRATE after all replies have been read: `+OK`, or the first error of
    /// the target.
    pub fn finish(self) -> Result<(), Box<str>> {
        match self.error {
            None => Ok(()),
            Some(text) => Err(text),
        }
    }

    fn preamble(&self) -> usize {
        usize::from(self.auth) + usize::from(self.select)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIME_UP: Failure = Failure::Read { timed_out: true };
    const BROKEN: Failure = Failure::Read { timed_out: false };

    /// Returns whether a master confirms. Each replica is a port and whether it is FAIL. Each stream is
    /// a port and whether it has the write.
    fn confirms(listed: &[(u16, bool)], streams: &[(u16, bool)]) -> bool {
        let replica = |&(port, is_fail): &(u16, bool)| ListedReplica { ip: "::1".into(), port, is_fail };
        let listed: Vec<_> = listed.iter().map(replica).collect();
        let streams: Vec<_> =
            streams.iter().map(|&(port, has)| Stream::new("::1".into(), port, has)).collect();
        let Replicas { awaited, informed } = Replicas::count(&listed, &streams);
        may_confirm(&Rules::hardened(), awaited, informed)
    }

    #[test]
    fn a_replica_is_awaited_until_it_is_fail() {
        assert!(confirms(&[], &[]));
        assert!(!confirms(&[(1, false)], &[]), "it is not connected");
        assert!(!confirms(&[(1, false)], &[(1, false)]));
        assert!(confirms(&[(1, false), (2, false)], &[(1, false), (2, true)]));
        assert!(confirms(&[(1, true)], &[(1, false)]), "its connection may outlast it");
        assert!(!confirms(&[(1, true), (2, false)], &[(1, false)]));
    }

    #[test]
    fn an_unlisted_stream_does_not_speak_for_a_connected_replica() {
        assert!(!confirms(&[(1, false)], &[(1, false), (9, true)]));
        assert!(confirms(&[(1, false)], &[(9, true)]), "the replica may be behind a NAT");
        assert!(!confirms(&[], &[(9, false)]), "the bus may not have named a new replica yet");
    }

    #[test]
    fn each_key_goes_when_its_own_reply_is_fine() {
        let mut t = Transfer::new(3, false, true);
        let requests = t.requests(true);
        assert_eq!(requests[..2], [Request::Auth, Request::Select]);
        assert_eq!(requests.len(), 5);
        assert_eq!(t.on_reply(Ok(())), AfterReply::Nothing);
        assert_eq!(t.on_reply(Ok(())), AfterReply::Nothing);
        assert_eq!(t.on_reply(Ok(())), AfterReply::Delete(0));
        let busy = "BUSYKEY Target key name already exists.";
        assert_eq!(t.on_reply(Err(busy)), AfterReply::Nothing);
        assert_eq!(t.on_reply(Err("OOM")), AfterReply::Nothing, "the first error is told, the rest is read");
        assert_eq!(t.awaited(), 0);
        assert_eq!(t.finish(), Err(format!("ERR Target instance replied with error: {busy}").into()));
    }

    #[test]
    fn copy_deletes_nothing() {
        let mut t = Transfer::new(1, true, false);
        t.requests(false);
        assert_eq!(t.on_reply(Ok(())), AfterReply::Nothing);
        assert_eq!(t.finish(), Ok(()));
    }

    #[test]
    fn a_refused_preamble_fails_every_key() {
        let mut t = Transfer::new(1, false, true);
        t.requests(false);
        t.on_reply(Err("WRONGPASS"));
        assert_eq!(t.on_reply(Ok(())), AfterReply::Nothing);
        assert!(t.finish().is_err());
    }

    #[test]
    fn migrate_retries_once_if_its_connection_breaks() {
        let mut t = Transfer::new(2, false, false);
        t.requests(false);
        assert_eq!(t.on_failure(BROKEN), AfterFailure::Retry);
        t.requests(false);
        let text = "IOERR error or timeout reading to target instance";
        assert_eq!(t.on_failure(BROKEN), AfterFailure::GiveUp(text.into()), "once");

        let mut t = Transfer::new(2, false, false);
        t.requests(false);
        assert_eq!(
            t.on_failure(TIME_UP),
            AfterFailure::GiveUp(text.into()),
            "the request may still be executed"
        );

        let mut t = Transfer::new(2, false, false);
        t.requests(false);
        assert_eq!(t.on_reply(Ok(())), AfterReply::Delete(0));
        assert_eq!(t.on_failure(BROKEN), AfterFailure::GiveUp(text.into()), "a key is gone already");
    }

    #[test]
    fn an_error_of_the_target_is_told_first() {
        let mut t = Transfer::new(2, false, false);
        t.requests(false);
        t.on_reply(Err("OOM"));
        let told = AfterFailure::GiveUp("ERR Target instance replied with error: OOM".into());
        assert_eq!(t.on_failure(BROKEN), told);
        assert!(matches!(t.on_failure(Failure::Connect), AfterFailure::GiveUp(_)));
    }
}
