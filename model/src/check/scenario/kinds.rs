//! The table of the kinds of faults. A row gives a kind its key in `[faults]`, its documentation,
//! and the words of its steps. Parsing, budgets, counterexamples and advice follow from the row.
//!
//! A new kind needs a row here, its steps in a file of `world/events`, and their call in
//! `world/events/faults.rs`. A live replay refuses its steps until `world/describe/deeds.rs` says how
//! real nodes take them.

use serde::{Deserialize, Serialize};

use super::{Budgets, NodeSpec, Scenario};
use crate::vocabulary::command::{Command, SetSlot};

/// Defines [`Faults`] and [`FaultKind`] from the rows of the table.
macro_rules! kinds {
    ($($(#[doc = $doc:literal])* $key:ident: $kind:ident = $row:expr;)*) => {
        /// Fault budgets. Each says how often one kind of fault may happen. A budget is a number, or a
        /// table that also says where the fault may happen (see `times`), or a list of such tables.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct Faults {
            $($(#[doc = $doc])* pub $key: Budgets,)*
            /// The nodes that a fault may strike if its budget has no `nodes`. The default is all nodes.
            pub nodes: Vec<String>,
        }

        /// A kind of fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub(crate) enum FaultKind {
            $($kind,)*
        }

        impl FaultKind {
            pub(crate) const ALL: &[Self] = &[$(Self::$kind,)*];
        }

        static TABLE: &[Row] = &[
            $(Row { key: stringify!($key), text: &[$($doc,)*], ..$row },)*
        ];

        impl Faults {
            /// Returns the budgets of one kind.
            pub(crate) fn of(&self, kind: FaultKind) -> &Budgets {
                match kind {
                    $(FaultKind::$kind => &self.$key,)*
                }
            }
        }
    };
}

kinds! {
    /// Crashes of a node's process. The node restarts with what it had written to disk.
    crashes: Crash = of_nodes("crash", "crashes").steps(&["{node} crashes"]).ends_node(End::Restarts);

    /// Power failures of a node. The node restarts with what it had made durable with fsync.
    power_failures: Power = of_nodes("power failure", "power failures")
        .steps(&["{node} loses power"])
        .ends_node(End::Restarts);

    /// Crashes after which the node stays away until the cluster has come to rest without it: all nodes
    /// have noticed the crash, all elections and their timers are over, and no operator has anything to
    /// do. Then it restarts with what it had written to disk. `crashes` include these runs, and make a much larger
    /// world. Only with the option `known_failures`.
    absences: Absence = of_nodes("absence", "absences")
        .steps(&["{node} crashes, and stays down for longer than the node timeout"])
        .ends_node(End::Restarts)
        .wants(|s| s.options.known_failures, "`known_failures = true` in [options]");

    /// Permanent failures: the node never starts again.
    deaths: Death = of_nodes("permanent failure", "permanent failures")
        .steps(&["{node} fails permanently"])
        .ends_node(End::ForGood);

    /// Pauses of a node. The node always resumes.
    pauses: Pause = of_nodes("pause", "pauses")
        .steps(&["{node} is paused", "{node} resumes"])
        .causes(Suspicion::OfAndByNode);

    /// One-way partitions that hold back everything that a node sends. Each heals in the end.
    cuts_out: CutOut = of_nodes("outgoing one-way partition", "outgoing one-way partitions")
        .steps(&[
            "a one-way partition holds back messages from {node}",
            "the partition heals for messages from {node}",
        ])
        .causes(Suspicion::OfAndByNode);

    /// One-way partitions that hold back everything that is sent to a node. Each heals in the end.
    cuts_in: CutIn = of_nodes("incoming one-way partition", "incoming one-way partitions")
        .steps(&[
            "a one-way partition holds back messages to {node}",
            "the partition heals for messages to {node}",
        ])
        .causes(Suspicion::OfAndByNode);

    /// One-way partitions that hold back what one node sends to another. Each heals in the end.
    link_cuts: LinkCut = of_links("one-way partition of a link", "one-way partitions of links")
        .steps(&[
            "a one-way partition holds back messages from {node} to {peer}",
            "the partition heals for messages from {node} to {peer}",
        ])
        .causes(Suspicion::OfEachOther);

    /// Lost connections. The link `A -> B` is the connection that A opened to B.
    resets: Reset = of_links("connection lost", "connections lost")
        .steps(&["{node}'s connection to {peer} breaks"]);

    /// Healthy peers that are marked PFAIL. With the link `A -> B`, A marks B.
    early_pfail: EarlyPfail = of_links("early PFAIL", "early PFAILs").causes(Suspicion::OfPeer);

    /// Replies to MIGRATE that are lost or arrive too late. The link `A -> B` leads from the source
    /// to the target.
    lost_replies: LostReply = of_links("MIGRATE reply lost", "MIGRATE replies lost");

    /// Handshakes that time out. With the link `A -> B`, it is the handshake that A began with B.
    handshake_timeouts: HandshakeTimeout = of_links("handshake timed out", "handshakes timed out");

    /// PINGs or PONGs that are lost while their connection stays open. The node sends no further
    /// PING until it opens the connection again. With the link `A -> B`, it is a PING of A. This
    /// needs `stale_headers = 0`, because a stale heartbeat does not say which PING it was.
    lost_pings: LostPing = of_links("PING lost", "PINGs lost")
        .steps(&[
            "the PING from {node} to {peer} is lost, or its PONG",
            "{node} drops its connection to {peer}, whose PONG never came, and opens it again",
        ])
        .wants(
            |s| s.stale_headers == 0 && s.also_with.is_empty() && s.options.queues.is_none(),
            "`stale_headers = 0` and no `queues`",
        );

    /// Elections that time out before all votes have arrived, and manual failovers that time out
    /// although they could go on.
    election_timeouts: ElectionTimeout = of_nodes("election timed out", "elections timed out")
        .not_tried(
            Scenario::has_manual_failover,
            "a manual failover that times out because a running node is slow",
        );

    /// Elections that a replica may begin after one without a majority. Without this budget their
    /// number has no limit. A replica that never wins then cuts the search off by `epoch`. With 0
    /// there is one election. When the budget is spent, a property can be violated because no replica
    /// asks for votes again. The verdict says so.
    more_elections: MoreElections = of_nodes("election repeated", "elections repeated");

    /// Disks that become full. The node cannot save its `nodes.conf` until there is room again. It
    /// goes on and refuses commands whose result it cannot save. That is what Slotproof does, also
    /// under the rules `redis_7_0`. Redis exits instead: `crashes` and `deaths` show
    /// this.
    full_disks: FullDisk = of_nodes("full disk", "full disks")
        .steps(&["the disk of {node} is full", "there is room again on the disk of {node}"])
        .wants(
            |s| !s.options.split_before_sleep,
            "no `split_before_sleep`, because a command whose result can't be saved is refused",
        );

    /// Replication connections that break, also within a dump. With the link `R -> A`, it is the one that
    /// the replica R has opened to A. Only with `[streams]`, or with an atomic migration. Without `[streams]`, the
    /// replica then takes a full copy.
    stream_losses: StreamLoss = of_links("stream lost", "streams lost")
        .steps(&["the replication connection of {node} to {peer} breaks"])
        .wants(|s| s.streams.is_some() || s.has_jobs(), "a table [streams], or an atomic migration")
        .not_tried(has_streams, "a replication connection that breaks while both nodes run");

    /// Backlogs that drop entries which a replica without a connection still needs. That replica takes a
    /// dump then. Only with `[streams]`.
    backlog_overflows: BacklogOverflow = of_nodes("backlog overflow", "backlog overflows")
        .steps(&["the backlog of {node} overflows"])
        .wants(|s| s.streams.is_some(), "a table [streams]");

    /// New, empty nodes that get the address of a node that is down, at any moment. The old node never
    /// starts again. The new one answers PINGs with its own name, and a replica may copy its data. It
    /// joins no cluster, so no script may have a MEET.
    taken_addresses: TakenAddress = of_nodes("address taken", "addresses taken")
        .steps(&[
            "a new, empty node gets the address of {node}",
            "{node} hears a PONG from the new node at the address of {peer}",
            "{node} finds the new node at the address of its master {peer}, and copies its data",
        ])
        .marks()
        .wants(
            |s| !s.options.known_failures && !s.commands().any(|it| matches!(it, Command::Meet { .. })),
            "no MEET, and no `known_failures`: the question is whether nodes notice the failure",
        );

    /// Imports whose node timeout expires although the source may still claim the slot. Until then a node
    /// with the switch `target_outbids_source` keeps the slot against that claim. The fault strikes the
    /// node that has imported the slot.
    old_imports: OldImport = of_nodes("import timed out", "imports timed out")
        .steps(&["at {node}, the import from {peer} is older than the node timeout"])
        .wants(|s| s.symmetric.is_empty(), "no `symmetric`")
        .not_tried(
            protects_imports,
            "a claim of the source that arrives more than one node timeout after the import",
        );

    /// Second nodes that start with a copy of a node's `nodes.conf` at another address, send one PING,
    /// and end. With the link `A -> B`, a copy of A sends it to B. B refuses it while A answers within a
    /// quarter of the node timeout. An answer can be later only if A is paused, partitioned, blocked or down.
    second_nodes: SecondNode = of_links("second node", "second nodes")
        .steps(&[
            "{peer} hears a PING from a second node with the name of {node}, while {node} answers in time",
            "{peer} hears a PING from a second node with the name of {node}, and {node} does not answer in time",
        ])
        .causes(Suspicion::OfAny)
        .wants(|s| s.symmetric.is_empty() && !s.options.fail_bits, "no `symmetric` and no `fail_bits`");

    /// Replicas that are without their master for longer than `cluster-replica-validity-factor` allows.
    /// Such a replica is no candidate until it has the data of a running master again.
    outdated_replicas: OutdatedReplica = of_nodes("replica outdated", "replicas outdated")
        .steps(&["{node} has been without its master for too long"])
        .wants(|s| s.streams.is_none(), "no table [streams]");

    /// Requests to stop all writes (MFSTART) that a replica repeats, because its master has not answered
    /// by the next cron. Only a replica with the hardened rules does so.
    repeated_requests: RepeatedRequest = of_nodes("MFSTART repeated", "MFSTARTs repeated")
        .steps(&["{node} asks {peer} again to stop all writes"]);

    /// Connections of atomic migrations that break, or are silent for `repl-timeout`. Each side notices
    /// it in a later step. The link `A -> B` leads from the source to the target.
    job_losses: JobLoss = of_links("job connection lost", "job connections lost")
        .wants(Scenario::has_jobs, "an atomic migration")
        .not_tried(Scenario::has_jobs, "a connection of a job that breaks while both nodes run");

    /// Pauses of an atomic migration that time out although the job goes on. The fault strikes the
    /// source. Without it, a pause times out only when no message is under way and no heartbeat has news.
    /// In the hand-over of the hardened rules it strikes any node that waits for the outcome.
    expired_pauses: ExpiredPause = of_nodes("pause timed out", "pauses timed out")
        .wants(Scenario::has_jobs, "an atomic migration")
        .not_tried(Scenario::has_jobs, "a pause of the source that times out before a late message arrives");

    /// Sources of Redis's atomic migration that pause their writes, and then stall until the
    /// pause times out, before they have ended the stream.
    stalled_handoffs: StalledHandoff = of_nodes("source stalled", "sources stalled")
        .wants(Scenario::has_jobs, "an atomic migration")
        .not_tried(Scenario::has_redis_jobs, "a source that stalls at the beginning of its pause");

    /// Calls of a hand-over or of views that are held up, one at a time. Such a call arrives at any later moment or
    /// never, whatever has become of its sender. The fault strikes the sender.
    late_calls: LateCall = of_nodes("late call", "late calls")
        .wants(|s| s.has_jobs() || s.linearizable, "an atomic migration, or `cluster-linearizable`")
        .not_tried(Scenario::has_handovers, "a call of a hand-over that arrives after its sender has gone on");

    /// Targets that refuse the key of a MIGRATE, as a node at its `maxmemory` does. The source keeps the
    /// key, and the operator gets an error. Only the budget's own `nodes` limits the targets.
    refused_migrates: RefusedMigrate = of_nodes("MIGRATE refused", "MIGRATEs refused")
        .steps(&["{node} is out of memory, and refuses the key from {peer}"]);

    /// Partitions that cut the `nodes` of the budget off from all others. Each holds back the bus,
    /// replication and MIGRATE in both directions, and heals in the end. Clients and operators reach both
    /// sides.
    partitions: Partition = of_nodes("partition", "partitions")
        .steps(&["a partition cuts {group} off from the other nodes", "the partition around {group} heals"])
        .causes(Suspicion::OfEachOther)
        .wants(|s| !s.options.known_failures && !s.options.fail_bits, "no `known_failures` and no `fail_bits`");

    /// Like `partitions`, but the partition never heals. It shows what each side does meanwhile.
    /// Properties at rest then judge the side with a majority of the masters, and count the other nodes as
    /// failed. If no side has a majority, they judge each side.
    permanent_partitions: PermanentPartition = of_nodes("permanent partition", "permanent partitions")
        .steps(&["a permanent partition cuts {group} off from the other nodes"])
        .causes(Suspicion::OfEachOther)
        .wants(
            |s| !s.options.known_failures && !s.options.fail_bits && !s.options.pauses_below_timeout,
            "no `known_failures`, `fail_bits` or `pauses_below_timeout`",
        );

    /// Power failures of all `nodes` of the budget in the same step, because they share a host. Each
    /// restarts with what it had made durable with fsync.
    host_crashes: HostCrash = of_nodes("crash of a host", "crashes of hosts")
        .steps(&["the host of {group} loses power"])
        .ends_node(End::Restarts);

    /// Permanent failures of all `nodes` of the budget in the same step, because they share a host.
    host_failures: HostFailure = of_nodes("permanent failure of a host", "permanent failures of hosts")
        .steps(&["the host of {group} fails permanently"])
        .ends_node(End::ForGood);

    /// Ballots that a member of a linearizable shard begins at any moment, as it would after a wrong suspicion or a
    /// slow confirmation. Each drops one member, or keeps all and adds the replicas that read its stream.
    early_ballots: EarlyBallot = of_nodes("early ballot", "early ballots")
        .wants(|s| s.linearizable, "`cluster-linearizable = true`")
        .not_tried(|s| s.linearizable, "a ballot whose time limit ends while messages, streams or files go on");

    /// Ballots that the nodes of a linearizable shard may begin for a reason of their own, such as a failed master or
    /// a replica that has caught up. Without this budget their number has no limit. With 0 there is none.
    ballots: Ballot = of_nodes("ballot", "ballots");

    /// Crashes after which the append-only file lacks the writes without fsync, although the machine has the same boot
    /// id. The file ends within a write, or nothing shows the loss. The latter strikes only one of several members,
    /// which has promised no ballot: nothing could show such a loss to a node that is or may be the only one.
    cut_files: CutFile = of_nodes("cut file", "cut files")
        .steps(&[
            "{node} crashes, and its file loses the writes without fsync, which nothing shows",
            "{node} crashes, and its file ends within the writes without fsync",
        ])
        .ends_node(End::Restarts)
        .wants(|s| s.linearizable, "`cluster-linearizable = true`");
}

/// Returns whether a replica reads a stream that can break.
fn has_streams(s: &Scenario) -> bool {
    s.streams.is_some() || s.has_jobs() && s.nodes.iter().any(|node| node.replica_of.is_some())
}

/// Returns whether a node may protect a slot that it has imported against the claim of its source.
fn protects_imports(s: &Scenario) -> bool {
    let protects = |n: &NodeSpec| s.rules_of(n.rules.as_deref()).is_ok_and(|it| it.target_outbids_source);
    let imports = |it: Command| matches!(it, Command::SetSlot { action: SetSlot::Node(_), .. });
    s.nodes.iter().any(|node| !node.recent_imports.is_empty())
        || s.nodes.iter().any(protects) && s.commands().any(imports)
}

/// A test of a scenario, and a text about it.
type Clause = (fn(&Scenario) -> bool, &'static str);

/// What the table says about a kind of fault.
pub(crate) struct Row {
    /// Its key in `[faults]`.
    pub(crate) key: &'static str,
    /// The lines of its documentation.
    pub(crate) text: &'static [&'static str],
    /// Its name in the singular and in the plural.
    pub(crate) names: [&'static str; 2],
    /// Whether it strikes links. Otherwise it strikes nodes.
    pub(crate) is_of_links: bool,
    /// The words of the step in which it strikes, and of the later steps that belong to it. A fault
    /// without them only pays for a step that can also happen by itself.
    pub(crate) steps: &'static [&'static str],
    pub(crate) suspicion: Suspicion,
    /// How it ends the process of a node, if it does.
    pub(crate) end: Option<End>,
    /// Whether a state has a bit for each node that says that this fault has struck it.
    pub(crate) marks: bool,
    /// What a scenario with this budget must fulfil. The text follows "`key` wants".
    pub(crate) wants: Option<Clause>,
    /// When a verdict says that a world without this budget has not tried something, and what.
    pub(crate) not_tried: Option<Clause>,
}

/// The nodes that a fault can make others suspect. Failure reports about all other nodes are never
/// read, so a world may drop them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Suspicion {
    None,
    /// All nodes may suspect the node.
    OfNode,
    /// All nodes may suspect the node, and it may suspect them.
    OfAndByNode,
    /// The first node of the link may suspect the second.
    OfPeer,
    /// Both nodes of the link may suspect each other.
    OfEachOther,
    /// Any node may suspect any other, also when the budget is spent.
    OfAny,
}

/// What follows the end of a node's process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Restarts,
    ForGood,
}

const fn of_nodes(one: &'static str, many: &'static str) -> Row {
    Row {
        key: "",
        text: &[],
        names: [one, many],
        is_of_links: false,
        steps: &[],
        suspicion: Suspicion::None,
        end: None,
        marks: false,
        wants: None,
        not_tried: None,
    }
}

const fn of_links(one: &'static str, many: &'static str) -> Row {
    Row { is_of_links: true, ..of_nodes(one, many) }
}

impl Row {
    const fn steps(self, steps: &'static [&'static str]) -> Self {
        Self { steps, ..self }
    }

    const fn causes(self, suspicion: Suspicion) -> Self {
        Self { suspicion, ..self }
    }

    const fn ends_node(self, end: End) -> Self {
        Self { end: Some(end), suspicion: Suspicion::OfNode, ..self }
    }

    const fn marks(self) -> Self {
        Self { marks: true, ..self }
    }

    const fn wants(self, is_met: fn(&Scenario) -> bool, what: &'static str) -> Self {
        Self { wants: Some((is_met, what)), ..self }
    }

    const fn not_tried(self, matters: fn(&Scenario) -> bool, what: &'static str) -> Self {
        Self { not_tried: Some((matters, what)), ..self }
    }
}

impl FaultKind {
    pub(crate) fn row(self) -> &'static Row {
        &TABLE[self as usize]
    }

    /// Returns the key of `[faults]` that gives this kind of fault a budget.
    pub(crate) fn key(self) -> &'static str {
        self.row().key
    }

    /// Returns the bit with which this kind marks a node: see [`Row::marks`].
    pub(crate) fn mark(self) -> u8 {
        assert!(self.row().marks, "the row of {self:?} asks for no mark");
        1 << TABLE[..self as usize].iter().filter(|row| row.marks).count()
    }

    /// Returns whether one such fault strikes all nodes of its budget.
    pub(crate) fn is_of_group(self) -> bool {
        matches!(self, Self::Partition | Self::PermanentPartition | Self::HostCrash | Self::HostFailure)
    }

    /// Returns whether the budget limits something that nodes do by themselves, so that 0 is a budget too.
    pub(crate) fn is_limit(self) -> bool {
        matches!(self, Self::MoreElections | Self::Ballot)
    }

    /// Returns what the loss of a host is for each of its nodes. Other kinds stay as they are.
    pub(crate) fn at_each_node(self) -> Self {
        match self {
            Self::HostCrash => Self::Power,
            Self::HostFailure => Self::Death,
            other => other,
        }
    }

    /// Returns the step in which this fault strikes these nodes, which are bits.
    pub(crate) fn at_group(self, nodes: u8) -> Incident {
        self.on(nodes.trailing_zeros() as usize, nodes.into())
    }

    /// Returns the step in which this fault strikes a node.
    pub(crate) fn at(self, node: usize) -> Incident {
        self.on(node, node)
    }

    /// Returns the step in which this fault strikes the link from a node to a peer.
    pub(crate) fn on(self, node: usize, peer: usize) -> Incident {
        Incident { kind: self, event: 0, node: node as u8, peer: peer as u8 }
    }
}

/// A step that belongs to a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Incident {
    pub(crate) kind: FaultKind,
    /// The position of the step in [`Row::steps`].
    pub(crate) event: u8,
    pub(crate) node: u8,
    /// For a fault of a group: all its nodes, as bits. `node` is the first of them.
    pub(crate) peer: u8,
}

impl Incident {
    /// Returns another step of this fault, by its position in [`Row::steps`].
    pub(crate) fn then(self, event: u8) -> Self {
        Self { event, ..self }
    }

    /// Describes the step. `name` returns the name of the node at a position.
    pub(crate) fn in_words<'a>(self, name: impl Fn(u8) -> &'a str) -> String {
        let words = self.kind.row().steps[usize::from(self.event)];
        if self.kind.is_of_group() {
            let names = Vec::from_iter((0..8).filter(|node| self.peer >> node & 1 == 1).map(name));
            return words.replace("{group}", &names.join(" and "));
        }
        words.replace("{node}", name(self.node)).replace("{peer}", name(self.peer))
    }
}
