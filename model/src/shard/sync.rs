//! Both sides of PSYNC, and what a replica says about its data.
//!
//! Redis has these rules in `slaveTryPartialResynchronization`, `masterTryPartialResynchronization` and
//! `replicationGetSlaveOffset` (replication.c).

use super::history::Mismatch;
use super::lineage::{Lineage, Link, Stream};
use super::origin::{Origin, ReplicaData, Start};
use crate::config::Config;
use crate::protocol::election::Validity;
use crate::protocol::manual_failover::ManualFailover;
use crate::protocol::step::mutation;
use crate::rules::Rules;
use crate::state::NodeState;

/// Why a server gives its data to no replica now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum NoSync {
    /// It is a replica that is not connected with its master.
    NoLink,
    /// It lacks a write of its master.
    LacksWrite,
}

/// Why a replica needs a dump.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum FullSync {
    /// Its data is not a part of this history.
    History(Mismatch),
    /// The backlog does not have the byte that it asks for.
    Backlog,
}

impl Lineage {
    /// Returns the arguments of this replica's PSYNC: an id, and the first byte that it does not have.
    /// `offset` is that of its stream. It asks for a dump with `?` and -1.
    pub fn request(&self, offset: u64) -> (&str, i64) {
        match self.resumes() && !self.wants_dump {
            true => (self.history.id(), i64::try_from(offset).unwrap_or(i64::MAX).saturating_add(1)),
            false => ("?", -1),
        }
    }

    /// Returns why this server refuses SYNC and PSYNC, if it does.
    ///
    /// - **Source**: none, `syncCommand` in `replication.c` has this rule
    /// - **Worlds**: `shard-chain`
    /// - **Seeded faults**: `RefusesAfterPromotion` (L8)
    pub fn sync_refusal(&self) -> Option<NoSync> {
        match self.following {
            None if mutation!(self, RefusesAfterPromotion) && self.history.second_offset() > 0 => {
                Some(NoSync::NoLink)
            }
            Some(following) if following.link != Link::Up => Some(NoSync::NoLink),
            _ => self.lacks_write.then_some(NoSync::LacksWrite),
        }
    }

    /// Judges the arguments of a replica's PSYNC. Returns the offset after which the replica gets the
    /// stream, or why it needs a dump.
    ///
    /// - **Source**: none, `masterTryPartialResynchronization` in `replication.c` has this rule
    /// - **Worlds**: `shard-takeover`, `shard-chain`, `shard-interrupted-sync`
    /// - **Seeded faults**: `ContinuesPastBranch` (S17)
    pub fn continuation(&self, stream: &Stream, id: &[u8], offset: i64) -> Result<u64, FullSync> {
        match self.history.check(id, offset) {
            Err(Mismatch::Offset(_)) if mutation!(self, ContinuesPastBranch) => {}
            checked => checked.map_err(FullSync::History)?,
        }
        let has = offset.checked_sub(1).and_then(|before| u64::try_from(before).ok());
        let is_kept =
            |at: &u64| stream.backlog_start.is_some_and(|start| (start..=stream.offset).contains(at));
        has.filter(is_kept).ok_or(FullSync::Backlog)
    }

    /// Whether this is a replica whose stream can continue where it ended.
    pub(super) fn resumes(&self) -> bool {
        self.following.is_some_and(|following| following.resumes)
    }

    /// Whether a dump arrives that belongs to the history of the old data. Clients may use the old data
    /// while it is loaded.
    pub fn loads_same_history(&self) -> bool {
        self.following.is_some_and(|following| following.link == Link::Dump { is_same_history: true })
    }

    /// Whether the data lacks a write that this replica could not apply. Such a replica acknowledges
    /// nothing, and refuses each command that would promote it.
    pub fn lacks_write(&self) -> bool {
        self.lacks_write
    }

    /// Whether this replica has dropped its data for a dump, and has not loaded one since.
    #[cfg(feature = "check")]
    pub(crate) fn is_emptied(&self) -> bool {
        self.following.is_some_and(|it| it.is_emptied)
    }

    /// Returns the offset that this node announces on the bus, if its stream has `offset`.
    ///
    /// It is 0 if a replica has only a part of the data or of the writes, or data of another history than
    /// its master. Then it ranks last in an election, and peers do not send clients to it. A replica that
    /// has only fallen behind keeps its offset until it drops its data for the dump.
    ///
    /// - **Source**: none, `replicationGetSlaveOffset` in `replication.c` has this rule
    /// - **Worlds**: `shard-two-replicas`, `shard-two-replicas-any-order`
    /// - **Seeded faults**: `AnnouncesNoOffset` (S18)
    pub fn announced_offset(&self, offset: u64) -> u64 {
        let is_incomplete = self.following.is_some_and(|it| {
            let differs = it.link == Link::Dump { is_same_history: false };
            differs || self.lacks_write || !it.resumes || it.is_of_other_shard
        });
        if is_incomplete || mutation!(self, AnnouncesNoOffset) { 0 } else { offset }
    }

    /// Whether this replica may not be elected ([`crate::Input::Replicated`]). `silent_ms` is the time since
    /// the stream of its master last brought something. Data that no master has confirmed since this
    /// server became a replica counts as infinitely old.
    ///
    /// A replica that has dropped its data for a dump may not be elected either. As a master it would stop
    /// loading, and the rest of the shard would copy its empty databases.
    ///
    /// - **Source**: none, Redis holds no election while it loads data
    /// - **Worlds**: `shard-election-during-sync`
    /// - **Seeded faults**: `ElectedWhileEmpty` (S18)
    pub fn is_outdated(&self, validity: Validity, silent_ms: u64) -> bool {
        self.following.is_some_and(|it| {
            let age_ms = if it.was_up { silent_ms } else { u64::MAX };
            let is_emptied = it.is_emptied && !mutation!(self, ElectedWhileEmpty);
            it.is_of_other_shard || is_emptied || self.lacks_write || validity.is_outdated(age_ms)
        })
    }

    /// Whether a replica has data of its shard, however old. One that has begun empty, has dropped its keys,
    /// or has those of another shard has none until its link is up.
    pub fn has_data_of_shard(&self, has_keys: bool) -> bool {
        self.following.is_none_or(|it| !it.is_of_other_shard && !it.is_emptied && (it.was_up || has_keys))
    }

    /// Whether this replica counts as outdated because a manual failover waits for the offset of its master,
    /// and its link is not up. Only a connected replica is sure to be in the history of its master. A master
    /// that has started again may count from 0, and the old offset of its replica would seem to be enough.
    /// An election after the master is FAIL is not delayed.
    ///
    /// - **Source**: none, Redis takes over only at exactly the offset of the master
    /// - **Switches**: `new_shard_needs_data`
    /// - **Worlds**: `shard-manual-failover`, `shard-manual-failover-restart`, `shard-manual-failover-no-files`
    /// - **Seeded faults**: `TakesOverWithoutLink` (S6)
    pub fn waits_for_link(&self, node: &NodeState, rules: &Rules) -> bool {
        node.failover_needs_link(rules)
            && self.following.is_some_and(|it| it.link != Link::Up)
            && !mutation!(self, TakesOverWithoutLink)
    }

    /// Returns the offset after the last write of a master that this server has, if its stream has `offset`.
    /// Later bytes of the stream have changed no data.
    pub(crate) fn last_write(&self, offset: u64) -> u64 {
        // The writes of a transaction count when it is complete.
        self.last_write.min(offset)
    }

    /// Returns the history to which the data belongs, and the offset up to which it has the writes.
    /// `None` means that this is not known, or that the data is not that of this shard.
    pub fn place(&self, offset: u64) -> Option<(&str, u64)> {
        match (self.following, &self.origin) {
            (Some(following), _) if !following.resumes || following.is_of_other_shard => None,
            (_, Origin::At { id, offset }) if self.history.is_first() => Some((id, *offset)),
            (None, _) if self.history.is_first() => None,
            (None, _) => Some((self.history.id(), offset)),
            (Some(_), _) => Some((self.history.id(), self.last_write(offset))),
        }
    }

    /// Returns what INFO tells of the data of this replica. `None` means that it is a master, or has no data
    /// of its shard.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Worlds**: `shard-restart`, `shard-restart-redis`
    /// - **Seeded faults**: `HidesNewerData` (S18)
    pub(crate) fn replica_data(&self, offset: u64, has_keys: bool) -> Option<ReplicaData<'_>> {
        let (id, offset) =
            self.following.and(self.place(offset)).filter(|_| !mutation!(self, HidesNewerData))?;
        let history = &self.history;
        let second = u64::try_from(history.second_offset()).ok().map(|end| (history.second_id(), end));
        Some(ReplicaData { id, offset, second, has_keys })
    }

    /// Whether this replica saves its data before it takes a dump that contains `start`. It does so if it
    /// has writes that its master lacked at its start or its promotion. If the save fails, it keeps its data.
    /// [`super::OwnWrites`] decides for a former master.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Worlds**: `shard-lossy-failover-sibling`
    /// - **Seeded faults**: `OverwritesLostWrites` (S19)
    pub fn saves_before_dump(&self, offset: u64, has_keys: bool, start: &Start) -> bool {
        self.replica_data(offset, has_keys).is_some_and(|data| start.lacks(&data))
            && !mutation!(self, OverwritesLostWrites)
    }
}

impl NodeState {
    /// Whether this replica may begin to load a dump. It may not while a manual failover waits for votes,
    /// because these would promote it after it has dropped its data. While it loads without data, it refuses
    /// CLUSTER FAILOVER.
    ///
    /// - **Source**: none, Redis holds no election while it loads data
    /// - **Worlds**: `shard-forced-during-sync`
    /// - **Seeded faults**: `LoadsDuringFailover` (S18)
    pub fn may_load_dump(&self, config: &Config) -> bool {
        (self.manual_failover() != ManualFailover::Ready || mutation!(config, LoadsDuringFailover))
            && self.view_allows_dump()
    }

    /// Whether this replica is in a manual failover that waits for a connection to its master
    /// ([`Lineage::waits_for_link`]).
    pub(crate) fn failover_needs_link(&self, rules: &Rules) -> bool {
        let master = self.myself().master.and_then(|id| self.peer(&id));
        rules.new_shard_needs_data
            && matches!(self.manual_failover(), ManualFailover::Asked | ManualFailover::CatchingUp(_))
            && master.is_some_and(|master| !master.is_fail())
    }
}
