//! The table `[options]`. `classes.rs` says what each option means for a verdict.

use serde::{Deserialize, Serialize};

use super::{FirstViews, Instant};

/// Abstractions and capacities of a world.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// Each node opens a connection to each peer, so two nodes have two connections. With one
    /// connection some violations are not found, as a test shows.
    #[serde(skip)]
    pub two_links: bool,
    /// A stale heartbeat may arrive twice, because its sender may have queued two equal ones.
    #[serde(skip)]
    pub redeliver_stale: bool,
    /// Heartbeats are sent and queued like other messages, with at most this number on a
    /// connection. A test compares this with the usual form, in which a heartbeat has the sender's
    /// current header.
    #[serde(skip)]
    pub queues: Option<u8>,
    /// The greatest number of messages on their way on one connection. A search that reaches it is
    /// reported as cut off.
    pub link_capacity: u8,
    /// The greatest number of MIGRATE requests that their sources have given up, and that may still
    /// arrive. A search that needs more is reported as cut off.
    pub stray_capacity: u8,
    /// The greatest epoch. A search that reaches it is reported as cut off. Without the budget
    /// `more_elections`, so is a search in which elections without a winner have taken 8 epochs.
    pub epoch_capacity: u64,
    /// Heartbeats carry gossip about healthy nodes too, about one of them at a time. They always
    /// carry gossip about suspected nodes. A world in which a node is forgotten needs this gossip,
    /// because nothing else brings the node back.
    pub gossip: bool,
    /// The work that a node does before its event loop sleeps is a separate step. A test compares
    /// both values.
    #[serde(skip)]
    pub split_before_sleep: bool,
    /// The steps of nodes are remembered. If they are not, each one is computed again, and must be
    /// equal to the remembered one. A test compares both values.
    #[serde(skip)]
    pub memoize: bool,
    /// A pause, a partition or a crash ends within the node timeout, so no peer suspects the node. With
    /// `known_failures`, permanent failures and absences are still noticed.
    pub pauses_below_timeout: bool,
    /// Any other node may mark a node that is down FAIL at any moment, without suspicions and
    /// failure reports. The world is smaller, but more can happen in it than in reality. The option
    /// is for worlds that are not about failure detection.
    pub known_failures: bool,
    /// The first node that marks another one FAIL does so when no message is under way. In reality
    /// this takes the node timeout, and messages take less time. Only with `known_failures`.
    pub late_failures: bool,
    /// After an election without a majority, the replica asks again only when heartbeats bring no news.
    /// In reality it waits for two node timeouts, and each node hears each other one four times
    /// meanwhile. Without this option, a replica can lose any number of elections because one
    /// heartbeat is late, and the search is cut off.
    pub late_retries: bool,
    /// A node that has started hears all running peers within its first two seconds, in which it serves
    /// no client. Without this option, a master that was replaced may serve clients before it hears of it.
    pub early_answers: bool,
    /// Operators, clients and faults take a step only when the nodes have dealt with the last one: no
    /// message is under way, no heartbeat has news, and no election runs. A replica may still lack
    /// data, and a crash may be unnoticed. This leaves out all races with messages, so it is only for
    /// worlds that are too large otherwise.
    pub one_at_a_time: bool,
    /// A node fails permanently or becomes absent only if a majority of the masters with slots is left. Without a
    /// majority the cluster is down, whatever else happens, and a replica asks for votes without end.
    pub keep_majority: bool,
    /// Nodes forget the failure reports about a master with slots as soon as they mark it FAIL. A
    /// test compares both values.
    pub clear_reports: bool,
    /// Nodes keep failure reports that no later step can read. The world is smaller if they do not.
    /// A test compares both values.
    pub keep_unread_reports: bool,
    /// A node keeps an older state on its disk although it can never start from it, because no crash
    /// or power failure can strike it any more. The world is smaller if it does not. A test compares
    /// both values.
    pub keep_unread_disks: bool,
    /// A node that fails permanently keeps all that it knew. If it does not, it keeps only what
    /// properties read: its role, its slots and imports, and the epochs of its claim and of its
    /// election. The world is smaller then. A test compares both values.
    pub keep_views_of_dead: bool,
    /// The nodes that may be suspected. The default is all nodes. What nodes think of one node does
    /// not depend on what they think of another. So a world of failure detection may be explored
    /// for one node at a time, and a test compares both values. Only the cluster state depends on all
    /// nodes.
    pub suspicion_of: Option<Vec<String>>,
    /// A FAIL message is also sent to the node that it is about, as Redis does. That node ignores
    /// it, so the message may be left out. A test compares both values.
    pub fail_to_subject: bool,
    /// For each receiver and each failed node, one bit says that a FAIL message is on its way. The
    /// message has no order among other messages. It may be lost while any node is down, paused or
    /// partitioned. A test compares both values.
    pub fail_bits: bool,
    /// An UPDATE message arrives, or is lost, in the step that causes it, if no message is on its
    /// connection. A test compares both values.
    #[serde(skip)]
    pub update_at_once: bool,
    /// Votes, requests for votes and UPDATE messages with an outdated epoch stay on their way,
    /// although they change nothing at their receiver. A test compares both values.
    pub outdated_messages: bool,
    /// A heartbeat names any set of the nodes that gossip may choose, instead of one of them or
    /// none. A test compares both values.
    #[serde(skip)]
    pub gossip_sets: bool,
    /// After CLUSTER FORGET, gossip cannot bring the node back for a minute. When the minute is
    /// over, all messages that were sent before have arrived or are lost.
    pub blacklist_outlasts_messages: bool,
    /// The votes may be split again and again. Replicas that have split the votes may ask for new
    /// ones at the same moment again, if the delays of their rules allow it. Otherwise the election
    /// of the first one is over before the next one asks, because a message takes at most 100 ms.
    /// Without this option, chance separates their next requests. The option is for worlds in which
    /// all failures are known at the start.
    pub votes_split_again: bool,
    /// The directive `cluster-allow-replica-migration`.
    pub allow_replica_migration: bool,
    /// The directive `cluster-require-full-coverage`.
    pub require_full_coverage: bool,
    /// The directive `cluster-replica-validity-factor`. A world has no clock, so it matters only
    /// whether this is 0. With any other value, a replica that restarts is no candidate until it has
    /// the data of a running master.
    pub replica_validity_factor: u64,
    /// How many writes and deletions the clients may do in one run, all together, if a script starts an
    /// atomic migration. Each is an entry of the streams, so their number needs a bound. The default is 1.
    pub migration_writes: u8,
    /// Whether nodes may forget the records of hand-overs at any moment that the protocol allows. Otherwise
    /// they do so one after the other, when no message is under way and no heartbeat has news.
    pub early_tidy: bool,
    /// Whether the calls of a hand-over arrive in one fixed order of the nodes that can be reached, and so do
    /// routine heartbeats, which also wait for the jobs. Faults still strike at each step, and streams,
    /// votes and broadcasts keep all their orders. This leaves races out, and makes a world with five nodes
    /// small. Only with an atomic migration.
    pub one_order: bool,
    /// The number of schedules under which the world is explored, instead of all orders of its steps. A
    /// schedule fixes the order of all that the nodes do by themselves, and lets other links and nodes be slow
    /// than the next one does. Faults and their ends, commands and requests still come between any two steps.
    /// This leaves races out, and makes worlds with several faults small. With 0, all orders are tried.
    pub schedules: u8,
    /// Whether a schedule also decides when a fault ends and a node starts again. Every second schedule lets
    /// that wait until nothing else can happen. Otherwise a fault ends at any step. Only with `schedules`.
    pub scheduled_ends: bool,
    /// The greatest number of faults in one run, of all kinds together. Each kind keeps its own budget too.
    /// Repeated elections and lost replies of MIGRATE do not count. The default is no such limit.
    pub most_faults: Option<u8>,
    /// How far a world with `cluster-linearizable` has come at its start. With `ready`, which is the default, each
    /// replica is a member. With `clean` no node has saved its boot id either. With `alone` each master is the only
    /// member of its shard, and with `none` no shard has a view yet.
    pub first_views: FirstViews,
    /// The kinds of steps that take no time in a world with `cluster-linearizable`: nothing else happens while one is
    /// due. This leaves races out, and makes the world small enough for the races of the other kinds.
    pub instant: Vec<Instant>,
    /// In a world with `cluster-linearizable`, the nodes have the value `auto` in place of `yes`. What they answered
    /// before their shard reports a loss is forgotten then.
    #[serde(skip_serializing_if = "super::is_default")]
    pub auto: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            two_links: true,
            redeliver_stale: true,
            queues: None,
            link_capacity: 6,
            stray_capacity: 1,
            epoch_capacity: 200,
            gossip: true,
            split_before_sleep: false,
            memoize: true,
            pauses_below_timeout: false,
            known_failures: false,
            late_failures: false,
            late_retries: false,
            early_answers: false,
            one_at_a_time: false,
            keep_majority: false,
            clear_reports: false,
            keep_unread_reports: true,
            keep_unread_disks: true,
            keep_views_of_dead: true,
            suspicion_of: None,
            fail_to_subject: true,
            fail_bits: false,
            update_at_once: false,
            outdated_messages: true,
            gossip_sets: false,
            blacklist_outlasts_messages: false,
            votes_split_again: false,
            allow_replica_migration: true,
            require_full_coverage: true,
            replica_validity_factor: 10,
            migration_writes: 1,
            early_tidy: false,
            one_order: false,
            schedules: 0,
            scheduled_ends: false,
            most_faults: None,
            first_views: FirstViews::Ready,
            instant: Vec::new(),
            auto: false,
        }
    }
}
