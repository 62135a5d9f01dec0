//! Replies that wait for a replica, because they rely on the place of a key or of a slot. A master holds
//! these replies until its replicas have the step:
//!
//! - The target of a migration confirms that a key has arrived. The source deletes its copy then.
//! - The source answers ASK, because it does not have the key. A client may write the key at the
//!   target then.
//! - SETSLOT NODE gives a slot to the node (rule `own_slots_before`).
//! - The source opens a slot, sends keys, or says that none is left (rule `confirms_departures`).
//!
//! The master waits for each replica that it has not marked FAIL, because any of them may be elected. **At the time
//! limit the reply becomes an error**, and a target deletes the keys that it has not confirmed. A master
//! that is replaced meanwhile closes the connection.
//!
//! - **Source**: none, Redis has no such rule. It waits for no replica.
//! - **Switches**: `imports_reach_replicas`
//! - **Worlds**: `failover-moved-key`, `hardened-moved-key`, `failover-old-copy`,
//!   `hardened-old-copy`, `slow-replica-import`, `slow-replica-ask`, `slow-replica-setslot`,
//!   `slow-replica-departure`, `hardened-moved-key-two-replicas`
//! - **Seeded faults**: `ConfirmsAtTimeLimit` (S6m), `OneReplicaSuffices` (S6m)

use crate::config::Config;
use crate::protocol::step::mutation;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::command::{Command, SetSlot};

/// A reply that relies on a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Subject {
    /// The OK for keys that MIGRATE has sent. The source deletes its copies after it, so the only
    /// copies could be lost with the target.
    Import,
    /// ASK. The client may write the key at the target after it, so an old copy could come back with
    /// the replica of the source.
    Ask,
    /// SETSLOT NODE, if it gives slots to this node. A replica could replace the node without them.
    /// Here the whole command waits, not only its reply.
    SetSlot,
    /// SETSLOT MIGRATING, MIGRATE, or a GETKEYSINSLOT that finds no key left. A replica could replace
    /// the source, or has done so, with keys that the script does not see. The whole command waits.
    Departure,
}

impl Subject {
    /// Returns how a command waits that a master [announces](NodeState::own_slots_before).
    pub fn of(command: &Command) -> Self {
        match command {
            Command::SetSlot { action: SetSlot::Migrating(_), .. } => Self::Departure,
            _ => Self::SetSlot,
        }
    }
}

/// The moment at which the shell asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Phase {
    /// The reply is due, and has not waited yet.
    Due,
    /// The reply is due, but cannot wait. It is a step of a move within a transaction or a script, or ASK
    /// while a script runs, whose writes are not in the stream yet. Or it is an import, and an earlier one has
    /// failed: then [`Wait::replicas`] describes that one, and the source need not stand still again.
    CannotWait,
    /// The reply waits, and its time is not over.
    Held,
    /// The time of the reply is over: see [`time_limit_ms`].
    Overdue,
    /// The client of the reply has gone.
    Abandoned,
}

/// All that [`decide`] reads of a reply and of its node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Wait {
    /// The reply.
    pub subject: Subject,
    /// The moment.
    pub phase: Phase,
    /// The replicas of the node, and whether they have the step that the reply relies on.
    pub replicas: Vec<Replica>,
    /// Whether the node follows a master.
    pub is_replica: bool,
    /// Whether the node may delete keys now. It may not while it has stopped its writes.
    pub may_write: bool,
    /// Whether a transaction or a script has imported the keys. No error can replace its reply, because
    /// its other writes stay.
    pub is_nested: bool,
}

impl Wait {
    /// Describes a plain reply of a master that may write.
    pub const fn new(subject: Subject, phase: Phase, replicas: Vec<Replica>) -> Self {
        Self { subject, phase, replicas, is_replica: false, may_write: true, is_nested: false }
    }
}

/// What happens to a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Verdict {
    /// The reply leaves, or SETSLOT runs.
    Send,
    /// The reply waits.
    Hold,
    /// An error replaces the reply, and the client can try again. Imported keys are deleted first, as
    /// far as [`takes_back`] says.
    Refuse,
    /// Like [`Self::Refuse`], but the connection is closed in place of the error.
    Abort,
    /// The connection is closed, and no key is deleted: the node was replaced, and gets the data of its
    /// new master. The source of an import keeps its copies, and a client asks the new master.
    Disconnect,
}

/// Decides over a reply. The shell asks when the reply is due, and again after each change until the
/// verdict is no longer [`Verdict::Hold`]. Offsets, clocks and the texts of errors stay in the shell.
pub fn decide(config: &Config, wait: &Wait) -> Verdict {
    let is_confirmed = !config.rules.imports_reach_replicas || have_step(config, &wait.replicas);
    let is_import = wait.subject == Subject::Import;
    let is_departure = wait.subject == Subject::Departure;
    match wait.phase {
        // A replica refuses SETSLOT and imports anyway. It answers ASK only to a READONLY client, and
        // knows itself that the key is gone.
        Phase::Due | Phase::CannotWait if wait.is_replica => Verdict::Send,
        _ if wait.is_replica && (wait.subject == Subject::SetSlot || is_departure) => Verdict::Send,
        _ if wait.is_replica => Verdict::Disconnect,
        Phase::Due | Phase::CannotWait | Phase::Held | Phase::Overdue if is_confirmed => Verdict::Send,
        Phase::Overdue if mutation!(config, ConfirmsAtTimeLimit) => Verdict::Send,
        Phase::CannotWait => Verdict::Refuse,
        Phase::Due | Phase::Held => Verdict::Hold,
        // The error of an import leaves only when its keys are deleted.
        Phase::Overdue | Phase::Abandoned if is_import && !wait.may_write => Verdict::Hold,
        Phase::Overdue if !(is_import && wait.is_nested) => Verdict::Refuse,
        Phase::Overdue | Phase::Abandoned => Verdict::Abort,
    }
}

/// Whether the target deletes a key of an import that has failed. The source keeps its copy, so the
/// next attempt would get BUSYKEY, and a key that a client deletes at the source would come back here.
/// A key stays if it has replaced another or has changed since, because the source may lack its value.
pub const fn takes_back(has_replaced: bool, has_changed: bool) -> bool {
    !has_replaced && !has_changed
}

/// Whether a node may begin a MIGRATE while it holds the replies to this number of imports. It answers
/// nothing during its MIGRATE, so two nodes that send each other keys would both stand still.
pub const fn may_migrate(held_imports: usize) -> bool {
    held_imports == 0
}

/// Returns how long a reply waits before it is [`Phase::Overdue`], in milliseconds.
///
/// The source of an import stands still meanwhile, so the time is a fraction of the node timeout. It
/// grows by 100 ms for each megabyte, because a large key would otherwise fail at every attempt.
/// A departure outlasts the time in which a dead replica is marked FAIL, so the move goes on then.
pub fn time_limit_ms(subject: Subject, node_timeout_ms: u64, imported_bytes: u64) -> u64 {
    match subject {
        Subject::Ask => 500,
        Subject::Departure => node_timeout_ms.saturating_mul(3).saturating_add(2_000),
        Subject::Import | Subject::SetSlot => {
            (node_timeout_ms / 4).clamp(500, 2_000).saturating_add(imported_bytes / 10_000)
        }
    }
}

/// Whether a MIGRATE must ask the replicas again although they have confirmed it. Writes to its slot wait only
/// until `writes_wait_until_ms`, and the answer says nothing about those that were let in since.
pub const fn is_outdated(is_confirmed: bool, writes_wait_until_ms: i64, now_ms: i64) -> bool {
    is_confirmed && writes_wait_until_ms <= now_ms
}

/// A node or a connection that may be a replica, as its master sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Replica {
    /// What the master's table of nodes says of it.
    pub listing: Listing,
    /// What its stream has acknowledged.
    pub acknowledged: Acknowledged,
}

/// What a master's table of nodes says of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Listing {
    /// It follows this master.
    Listed,
    /// It follows this master, and is marked FAIL.
    Failed,
    /// No replica in the table has the address of this stream.
    Unlisted,
}

/// Whether a replica has acknowledged the step that a reply relies on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Acknowledged {
    /// It has no stream.
    NoStream,
    /// It has a stream, and has not acknowledged the step.
    NotYet,
    /// It has acknowledged the step.
    Yes,
}

impl Replica {
    /// Stands for the replicas of a master that cannot read its table at the moment. It confirms nothing.
    pub const UNKNOWN: Self = Self::new(Listing::Listed, Acknowledged::NoStream);

    /// Describes a replica.
    pub const fn new(listing: Listing, acknowledged: Acknowledged) -> Self {
        Self { listing, acknowledged }
    }

    /// Matches the replicas in a master's table with its streams: by their names, or else by their addresses.
    pub fn all(listed: &[ListedReplica], streams: &[Stream]) -> Vec<Self> {
        let of_table = listed.iter().map(|entry| {
            let own = streams.iter().filter(|stream| stream.is_of(entry));
            let acknowledged = own.map(|stream| stream.acknowledged).max().unwrap_or(Acknowledged::NoStream);
            Self::new(if entry.is_fail { Listing::Failed } else { Listing::Listed }, acknowledged)
        });
        let unlisted = streams.iter().filter(|stream| !stream.is_listed(listed));
        of_table.chain(unlisted.map(|stream| Self::new(Listing::Unlisted, stream.acknowledged))).collect()
    }
}

/// Whether each replica that a master waits for has the step.
///
/// A master cannot see whether a replica runs. So it waits for each one in its table until that is
/// marked FAIL: also for one that is silent, is not connected, or takes a dump. A stream that is not in its
/// table may be that of a listed replica behind a NAT, so it stands for one that seems not to be connected.
/// It may be that of a new replica too, so the master waits for it if no other one has the step.
fn have_step(config: &Config, replicas: &[Replica]) -> bool {
    let count = |listing, has| replicas.iter().filter(|it| **it == Replica::new(listing, has)).count();
    let is_any_informed = replicas.iter().any(|it| it.acknowledged == Acknowledged::Yes);
    let are_all_informed = count(Listing::Listed, Acknowledged::NotYet) == 0
        && count(Listing::Listed, Acknowledged::NoStream) <= count(Listing::Unlisted, Acknowledged::Yes);
    replicas.iter().all(|it| it.listing == Listing::Failed)
        || is_any_informed && (are_all_informed || mutation!(config, OneReplicaSuffices))
}

/// A replica in the table of nodes of its master.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedReplica {
    id: NodeId,
    ip: Box<str>,
    port: u16,
    /// Its second port, or 0. A replica names the port with or without TLS, as it replicates.
    pport: u16,
    is_fail: bool,
}

impl NodeState {
    /// Returns the nodes that follow this one, as far as it knows.
    pub fn listed_replicas(&self) -> Vec<ListedReplica> {
        let mine = self.peers().iter().filter(|peer| peer.master == Some(self.me()));
        mine.map(|p| ListedReplica {
            id: p.id,
            ip: p.address.ip.clone(),
            port: p.address.port,
            pport: p.address.pport,
            is_fail: p.is_fail(),
        })
        .collect()
    }
}

/// A connection that takes the replication stream of a master, or that [has taken it](Self::is_remembered).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stream {
    node: Option<NodeId>,
    ip: String,
    port: u16,
    acknowledged: Acknowledged,
}

impl Stream {
    /// Describes a connection by the address that it has announced, and by whether it has
    /// acknowledged the step in question.
    pub fn new(ip: String, port: u16, is_informed: bool) -> Self {
        let acknowledged = if is_informed { Acknowledged::Yes } else { Acknowledged::NotYet };
        Self { node: None, ip, port, acknowledged }
    }

    /// Adds the name that the server has given, if any. Its address does not count then.
    #[must_use]
    pub fn of_node(self, node: Option<NodeId>) -> Self {
        Self { node, ..self }
    }

    /// Whether a master still counts this stream, which ended `gone_ms` ago. Its replica can be elected
    /// before the bus has named it, and the bus may be a node timeout slower than the stream.
    pub fn is_remembered(&self, listed: &[ListedReplica], gone_ms: i64, node_timeout_ms: i64) -> bool {
        !self.is_listed(listed) && gone_ms <= node_timeout_ms
    }

    fn is_listed(&self, listed: &[ListedReplica]) -> bool {
        listed.iter().any(|entry| self.is_of(entry))
    }

    fn is_of(&self, entry: &ListedReplica) -> bool {
        let has_port = entry.port == self.port || (entry.pport != 0 && entry.pport == self.port);
        self.node.map_or(*entry.ip == self.ip && has_port, |id| id == entry.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_counts_before_an_address() {
        let id = NodeId::from_seed;
        let listed =
            [ListedReplica { id: id(1), ip: "10.0.0.1".into(), port: 7000, pport: 0, is_fail: false }];
        let of = |ip: &str, node| {
            Replica::all(&listed, &[Stream::new(ip.into(), 7000, true).of_node(node)])[0].acknowledged
        };
        assert_eq!([of("10.0.0.1", None), of("10.9.9.9", Some(id(1)))], [Acknowledged::Yes; 2]);
        assert_eq!([of("10.9.9.9", None), of("10.0.0.1", Some(id(2)))], [Acknowledged::NoStream; 2]);
    }
}
