//! The switches: one for each place where versions of the protocol differ.

/// A version of the protocol, as a set of named switches. The comment of a switch says what happens
/// if it is on. Its line numbers are those of `src/cluster.c` in redis 7.0.15.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(deny_unknown_fields))]
pub struct Rules {
    /// A node gets the slots that it claims at any epoch, if their recorded owner has stopped
    /// claiming them (`owner_not_claiming_slot`, since 7.0.13, redis #12344).
    pub not_claiming: bool,
    /// A node reads the slots in every heartbeat, also in an old one. A heartbeat is old if its
    /// config epoch is less than the one that is recorded for its sender (`clusterProcessPacket`,
    /// 2120; H45).
    pub old_headers_move_slots: bool,
    /// When a slot loses its owner, the node also forgets that the owner had stopped claiming it
    /// (`clusterDelSlot`, since 7.2.4, redis #12564).
    pub del_slot_clears_not_claiming: bool,
    /// While a node imports a slot, no packet changes the owner of the slot there
    /// (`clusterUpdateSlotsConfigWith`, 1867; Redis, not Valkey).
    pub importing_ignores_claims: bool,
    /// A master that becomes a replica loses all its recorded slots at once (2120, step "role"; 7.0
    /// and 7.2, changed by redis #13055).
    pub demotion_unbinds_slots: bool,
    /// A packet of a replica raises the config epoch that is recorded for the replica (2120; Redis,
    /// not Valkey).
    pub replica_header_raises_epoch: bool,
    /// Any message raises the config epoch recorded for its sender, though only heartbeats bring
    /// the slots that belong to it (2227; H46).
    pub any_message_raises_epoch: bool,
    /// A node also answers the outdated claim of a replica with an UPDATE, and not only that of a
    /// master (2120; Redis, not Valkey 8.0).
    pub update_answers_replicas: bool,
    /// Failure reports of all masters count, and each master counts itself. If it is off, only
    /// masters with slots count (1505, 1653; on in Redis, off in Valkey).
    pub slotless_masters_report: bool,
    /// A node counts the masters with slots whenever it looks for a majority of failure reports
    /// (never in Redis). If it is off, it uses its last count. After a start that is 1, for two
    /// seconds (`cluster->size`, 1505; H41).
    pub majority_is_counted: bool,
    /// If a node is the only master with slots, it marks a suspected peer as FAIL at once (since
    /// 7.2.5, redis #12824).
    pub single_voter_fails_at_once: bool,
    /// The gossip in a heartbeat does not name the receiver (since 7.4, redis #13046).
    pub gossip_excludes_receiver: bool,
    /// A node ignores gossip about itself (since 7.4). If it is off, such gossip can refresh the
    /// PONG time that the node has recorded for itself.
    pub gossip_ignores_myself: bool,
    /// A node sends MEET to a new peer only once. If it is off, it sends MEET on each new
    /// connection until it hears from the peer (2673; off in Valkey 8.0 and later, valkey #461).
    pub meet_once: bool,
    /// If SETSLOT NODE gives the last slot of a master to another node, the master follows that
    /// node (5428, since 7.0-rc3).
    pub setslot_last_slot_follows: bool,
    /// A master that loses its last slot to a packet follows the claiming node even if replica
    /// migration is not allowed. That is so if all slots in the packet came from this master
    /// (1964).
    pub follow_if_all_slots_came: bool,
    /// If the master of a replica has become a replica itself, the replica follows its master's
    /// master (1964, since 7.0-rc3).
    pub follow_masters_master: bool,
    /// A replica follows its master's master after any heartbeat, but only if that one has slots
    /// (never in Redis; H35). If it is off, the replica does so only after a heartbeat that changes
    /// slots, and even if that master has none.
    pub any_heartbeat_moves_replicas: bool,
    /// SETSLOT NODE raises the config epoch of the new owner only if that node imports the slot
    /// (5428; H09).
    pub setslot_bumps_only_if_importing: bool,
    /// A node keeps a slot that it has imported, even if it had not heard of the newest epoch of
    /// the source (never in Redis). At the end of the import it takes an epoch above the recorded
    /// ones of the source and of the former owner. If the source then claims the slot at a greater
    /// epoch, the node takes an even greater one, once for each import.
    pub target_outbids_source: bool,
    /// A master that starts with keys of a slot that it does not own takes the slot if it has no
    /// owner, and imports it from the owner if it has one (`verifyClusterConfigWithData`, 4547;
    /// H16, H44). If it is off, a restart changes no slot, and the keys stay on the node.
    pub restart_opens_slots: bool,
    /// If a master deletes the keys of a slot that it has lost, it also deletes them in its
    /// append-only file and at its replicas (`delKeysInSlot`, since 7.2, redis #11084). If it is off,
    /// they are back after a restart (H16).
    pub lost_keys_stay_deleted: bool,
    /// Votes for an earlier election count until the node asks for votes again, even if it has won
    /// that election (`failover_auth_count`, 3575; H28). If it is off, only votes for the epoch of
    /// the current request count. A manual failover then ends an election that is lost, and its
    /// requests skip the voters' check of FAIL only when the failover is ready.
    pub old_votes_count: bool,
    /// A master makes its vote durable before it sends it (Redis since 3.2.12 and 4.0.9). If it is off,
    /// the master can vote twice in one epoch, with a power failure in between (H27).
    pub votes_are_durable: bool,
    /// A replica waits for half a second and a random time before it asks for votes, and asks once
    /// (3575). If it is off, it asks almost at once, and repeats its request to the nodes whose votes
    /// have not arrived. A node that has voted for it sends the vote again. The replica also asks
    /// its master again to stop all writes for a manual failover.
    pub elections_wait: bool,
    /// A node that begins to follow another master tells all nodes at once (never in Redis). Until
    /// they know it, they refuse their votes, and the master does not stop its writes for a
    /// failover.
    pub new_replicas_announce: bool,
    /// A master gives no second vote about the same failed master within two node timeouts,
    /// although it has heard that the first winner has taken over (3335). If it is off, it may vote
    /// again as soon as it has heard of that (H30).
    pub votes_wait_after_takeover: bool,
    /// A master gives up its slots if its replica has taken them over at the same epoch (never in
    /// Redis). If it is off, the names decide which of the two raises its epoch and wins
    /// (`clusterHandleConfigEpochCollision`, 1389; H31).
    pub replaced_master_yields: bool,
    /// If a master refuses its vote because the replica claims slots at an outdated epoch, it sends
    /// the replica an UPDATE about the owner (never in Redis; H33).
    pub denial_sends_update: bool,
    /// If a replica takes its failed master for a node without slots, other nodes tell it by an
    /// UPDATE which slots the master has (never in Redis; H35). Otherwise the replica never asks
    /// for votes.
    pub replicas_learn_masters_slots: bool,
    /// A master that was forgotten, or that has become a replica, counts as a voter until another
    /// node has its slots (never in Redis). Its replicas follow that node.
    pub former_owners_count: bool,
    /// A master reports its open slots to its replicas, in the stream of its data. A replica that
    /// replaces it continues the migrations, and so does the other node of each migration (Valkey
    /// since 8.0, in another form; H05, H11).
    pub replicas_know_open_slots: bool,
    /// A master that has stopped all writes, so that a replica can replace it, refuses commands
    /// that change its slots (never in Redis; H05). The replica would not hear of the change in
    /// time.
    pub stopped_master_keeps_slots: bool,
    /// A master that has stopped all writes for a replica follows that replica, whichever node takes
    /// its last slot (never in Redis 7.0; H54). If it is off, it may join the shard of another master.
    pub stopped_master_stays_in_shard: bool,
    /// A node that has replicas confirms a migrated key when one of them has the key too, and the
    /// source keeps its copy until then (never in Redis; H47). The source answers ASK when one of
    /// its own replicas knows too that the key is not there (H48). A wait that takes too long ends
    /// in an error.
    pub imports_reach_replicas: bool,
    /// A node that has replicas takes slots by SETSLOT NODE when one of them knows that they come
    /// (Valkey since 8.0, in another form; H49). It waits only with `imports_reach_replicas`, and a
    /// wait that takes too long ends in an error.
    pub new_slots_reach_replicas: bool,
    /// A node that joins another shard does not replace its new master before it has the data of
    /// that master, unless an operator forces it to (Valkey since 8.0, in another form, valkey #885;
    /// H50). If it is off, the offset and the age of its former data count.
    pub new_shard_needs_data: bool,
    /// A node that starts from its files first asks its peers what they know of it. If its replica has
    /// newer data, it copies that data. With an old nodes.conf it stays out until it is replaced, and
    /// also with less data than it has reported to be in its files. It waits for the end of a manual
    /// failover too (never in Redis; H40e, H51).
    pub start_asks_peers: bool,
    /// What SETSLOT did is durable before the command is answered, if other nodes can't restore it
    /// (H21). In Redis it is durable only if the command raises the config epoch.
    pub setslot_fsyncs: bool,
    /// A node that gives a slot away answers TRYAGAIN if only some of the keys in a request exist
    /// there. If it is off, it answers ASK (6656, since 7.0.3, redis #9526).
    pub migrating_tryagain: bool,
    /// CLUSTER FORGET answers `+OK` if the node is unknown but on the blacklist (since 7.2).
    pub forget_tolerates_blacklisted: bool,
    /// CLUSTER RESET empties the blacklist (since 7.2.3).
    pub reset_clears_blacklist: bool,
    /// Before the first count, the number of masters with slots (`cluster->size`) is 1 (before
    /// 7.2.5). If it is off, it is 0.
    pub size_starts_at_one: bool,
    /// A message on the connection to a peer counts as a message of that peer, whatever name its
    /// header has. So epochs of another node can be recorded for the peer (`getNodeFromLinkAndMsg`,
    /// 2106, since 7.0). If it is off, only the name counts.
    pub link_names_sender: bool,
    /// A peer that has lost its address to another node can be suspected, and gossip names it then
    /// (Valkey since 8.1, in another form, valkey #1191; H55). If it is off, such a master is never
    /// replaced.
    pub peers_without_address_fail: bool,
    /// A replica asks the server at the address of its master for its name, and copies no data of
    /// another node (never in Redis; H56).
    pub replicas_check_name: bool,
    /// A node drops a connection on which a PING has been unanswered for half the node timeout, but
    /// only if it hears nothing else from the peer either (`clusterCron`, 4151; H39). If it is off,
    /// it drops the connection in any case.
    pub unanswered_ping_needs_silence: bool,
}

impl Rules {
    /// The rules of Redis 7.0.15, with their known problems.
    pub const fn redis_7_0() -> Self {
        Self {
            not_claiming: true,
            old_headers_move_slots: true,
            del_slot_clears_not_claiming: false,
            importing_ignores_claims: true,
            demotion_unbinds_slots: true,
            replica_header_raises_epoch: true,
            any_message_raises_epoch: true,
            update_answers_replicas: true,
            slotless_masters_report: true,
            majority_is_counted: false,
            single_voter_fails_at_once: false,
            gossip_excludes_receiver: false,
            gossip_ignores_myself: false,
            meet_once: true,
            setslot_last_slot_follows: true,
            follow_if_all_slots_came: true,
            follow_masters_master: true,
            any_heartbeat_moves_replicas: false,
            setslot_bumps_only_if_importing: true,
            target_outbids_source: false,
            restart_opens_slots: true,
            lost_keys_stay_deleted: false,
            old_votes_count: true,
            votes_are_durable: true,
            elections_wait: true,
            new_replicas_announce: false,
            votes_wait_after_takeover: true,
            replaced_master_yields: false,
            denial_sends_update: false,
            replicas_learn_masters_slots: false,
            former_owners_count: false,
            replicas_know_open_slots: false,
            stopped_master_keeps_slots: false,
            stopped_master_stays_in_shard: false,
            imports_reach_replicas: false,
            new_slots_reach_replicas: false,
            new_shard_needs_data: false,
            start_asks_peers: false,
            setslot_fsyncs: false,
            migrating_tryagain: true,
            forget_tolerates_blacklisted: false,
            reset_clears_blacklist: false,
            size_starts_at_one: true,
            link_names_sender: true,
            peers_without_address_fail: false,
            replicas_check_name: false,
            unanswered_ping_needs_silence: true,
        }
    }

    /// The rules of Redis 7.0.15, with fixes for known problems. Nodes with these rules can be in
    /// one cluster with nodes of Redis. The letter H and a number name a hazard in
    /// `docs/hazards.md`.
    ///
    /// - `meet_once` off: a node repeats MEET on each new connection until it hears from the
    ///   receiver. So both nodes learn of each other even if a MEET is lost (H40c; world
    ///   `hardened-meet`).
    /// - `setslot_bumps_only_if_importing` off: a node that becomes the owner of a slot by SETSLOT
    ///   NODE always raises its epoch, even if it has not imported the slot. So every node accepts
    ///   its claim (H09; world `hardened-without-importing`).
    /// - `target_outbids_source` on: a source does not take a slot back from the target, even if
    ///   the target has not heard of the newest epoch of the source (worlds `hardened-ring`,
    ///   `hardened-to-and-fro`). The target remembers the source of each slot until it gives the
    ///   slot away, loses it, or has outbid the source. If it has not imported the slot, the source
    ///   is the former owner. The target outbids the source **once** for each import. Otherwise two
    ///   nodes that have taken a slot from each other could raise their epochs without end (world
    ///   `two-operators-fight`). A source that raises its epoch twice before it hears of the
    ///   target's epoch may still take the slot back. The shell limits the time: one node timeout
    ///   after the import, or after a restart, the rule of Redis applies. An operator may have given
    ///   the slot back to the source while this node slept or was cut off.
    /// - `old_headers_move_slots` off: an old heartbeat that arrives late neither takes a slot, nor
    ///   does it show that its sender has stopped claiming one (H45; world
    ///   `hardened-stale-header`). It relies on `setslot_fsyncs`: the epoch of a node never goes
    ///   back.
    /// - `any_message_raises_epoch` off: no node combines the new epoch of a sender with the slots
    ///   that the sender had before (H46, H30; worlds `hardened-new-epoch`,
    ///   `failover-old-master-dies`).
    /// - `restart_opens_slots` off: a restart with old data changes no slot. An import that is
    ///   never ended would make the node ignore every later claim to the slot (H16; world
    ///   `hardened-old-data`), and a slot that is taken without a new epoch is lost to another node
    ///   with all keys that were written meanwhile (H44). The keys stay on the node until an
    ///   operator decides.
    /// - `lost_keys_stay_deleted` on: the keys of a lost slot do not come back with a restart (H16;
    ///   world `migration-stolen-crash-newer`).
    /// - `old_votes_count` off: votes for an earlier election do not count (H28; world
    ///   `hardened-late-votes`). A manual failover that still waits for the master forces no vote
    ///   (world `hardened-pending`).
    /// - `importing_ignores_claims` off: a node that imports a slot accepts a new owner of the
    ///   slot, and continues the import from there (H43; world `hardened-import`).
    /// - `slotless_masters_report` off: only masters with slots report failures, so FAIL needs a
    ///   majority of the voters (H38; world `hardened-slotless`).
    /// - `majority_is_counted` on: FAIL needs a majority of the voters directly after a restart too
    ///   (H41; world `hardened-restart`).
    /// - `elections_wait` off: a replica asks for votes as soon as its master is FAIL, and again if
    ///   a vote is missing (world `hardened-lost-vote`). Replicas of different masters take turns, so
    ///   they do not split the votes again and again (H34; world `hardened-two-masters`).
    /// - `any_heartbeat_moves_replicas` on: an old heartbeat makes no replica follow a former
    ///   master (H35; worlds `hardened-late-heartbeat`, `hardened-dead-master`).
    /// - `replaced_master_yields` on: writes to a replica that has taken over are kept, even if its
    ///   old master has the same epoch (H31; world `hardened-equal-takeover`).
    /// - `new_replicas_announce` on and `votes_wait_after_takeover` off: master and replica can
    ///   change places again at once (world `hardened-there-and-back`).
    /// - `denial_sends_update` on: a replica that does not know its master's newest epoch learns
    ///   it, and can be elected (H33; world `hardened-old-epoch`).
    /// - `replicas_learn_masters_slots` on: a new master that dies is replaced, even if its replica
    ///   has just heard an old heartbeat of it, from before it had slots (H35; world
    ///   `hardened-new-master-dies`).
    /// - `former_owners_count` on: a replica that does not know the owners of all slots can't win
    ///   with the votes of a minority (worlds `hardened-forgotten-voter`, `hardened-demoted-voter`).
    ///   Nor does a node take the reports of a minority for FAIL (world `hardened-forgotten-reporter`).
    ///   A replica also follows the new owner of its master's slots if it has heard of the old
    ///   master's new role first (H35; world `hardened-old-master-dies`).
    /// - `replicas_know_open_slots` on: a migration goes on when its source or its target is
    ///   replaced by a replica (H05, H11; worlds `hardened-target`, `hardened-source-open`).
    /// - `stopped_master_keeps_slots` on: an operator can let a replica replace a master while
    ///   slots move to that master. The shard still has only one master then (H05; world
    ///   `hardened-late-slot`).
    /// - `stopped_master_stays_in_shard` on: the source of a migration that an operator has replaced
    ///   becomes a replica of its successor, and not of the target (H54; world `hardened-source-leaves`).
    /// - `imports_reach_replicas` on: a key whose write a replica had confirmed is not lost with
    ///   the new owner of its slot (H47; world `hardened-moved-key`). An old copy of a key does not
    ///   come back with the replica of its former owner (H48; world `hardened-old-copy`).
    /// - `new_slots_reach_replicas` on: if a node dies while it takes a slot, its replica takes the
    ///   slot too. So the node does not win it back with old data when it returns (H49; world
    ///   `hardened-unheard-owner`).
    /// - `new_shard_needs_data` on: a replica that comes from another shard is not elected with the
    ///   data of that shard (H50; world `hardened-other-shard`).
    /// - `start_asks_peers` on: a master that starts without its data, or from an old backup, does
    ///   not destroy the data of its replicas (H40e; worlds `hardened-without-data`,
    ///   `liar-old-data-hardened`, `liar-old-backup-hardened`). It accepts no writes while a replica
    ///   takes over by a manual failover (H51; world `hardened-manual-restart`).
    /// - `setslot_fsyncs` on: what a SETSLOT did survives a power failure (H21; world
    ///   `hardened-power`).
    /// - `link_names_sender` off: a node that answers at the address of another node does not count
    ///   as that node. So no epoch of another cluster gets in (world `hardened-moved`).
    /// - `peers_without_address_fail` on: a dead master is replaced, even if another node has taken
    ///   its address (H55; world `hardened-taken-address`).
    /// - `replicas_check_name` on: its replica does not copy the data of that node (H56; world
    ///   `hardened-taken-address-data`).
    /// - `unanswered_ping_needs_silence` off: a lost PING is repeated on a new connection, even if
    ///   PINGs of the peer arrive. So PFAIL does not stay forever (H39; world
    ///   `hardened-lost-ping`).
    pub const fn hardened() -> Self {
        Self {
            meet_once: false,
            unanswered_ping_needs_silence: false,
            link_names_sender: false,
            peers_without_address_fail: true,
            replicas_check_name: true,
            setslot_bumps_only_if_importing: false,
            target_outbids_source: true,
            old_headers_move_slots: false,
            any_message_raises_epoch: false,
            restart_opens_slots: false,
            lost_keys_stay_deleted: true,
            old_votes_count: false,
            importing_ignores_claims: false,
            slotless_masters_report: false,
            majority_is_counted: true,
            any_heartbeat_moves_replicas: true,
            elections_wait: false,
            new_replicas_announce: true,
            votes_wait_after_takeover: false,
            replaced_master_yields: true,
            denial_sends_update: true,
            replicas_learn_masters_slots: true,
            former_owners_count: true,
            replicas_know_open_slots: true,
            stopped_master_keeps_slots: true,
            stopped_master_stays_in_shard: true,
            imports_reach_replicas: true,
            new_slots_reach_replicas: true,
            new_shard_needs_data: true,
            start_asks_peers: true,
            setslot_fsyncs: true,
            ..Self::redis_7_0()
        }
    }

    /// Whether my connection to a peer is stuck, and has to be opened again. `unanswered` says that
    /// its PING has had no answer for half the node timeout. `silent` says that nothing has been
    /// heard from the peer for that time, on any connection.
    ///
    /// - **Source**: `clusterCron` (7.0:4151)
    /// - **Switches**: `unanswered_ping_needs_silence`
    /// - **Worlds**: `fd-2-lost-ping`, `fd-3-lost-ping`, `hardened-lost-ping`
    pub const fn drops_connection(&self, unanswered: bool, silent: bool) -> bool {
        unanswered && (silent || !self.unanswered_ping_needs_silence)
    }

    /// Whether a failed connection to a peer starts the wait for an answer, so that the peer can be
    /// suspected. Under the rules of Redis it does so only if the connection could not even be
    /// `begun`.
    pub const fn failed_connection_counts(&self, begun: bool) -> bool {
        !begun || !self.elections_wait
    }

    /// The names of the sets of rules.
    pub const NAMES: [&str; 2] = ["redis_7_0", "hardened"];

    /// The rules with one of these [names](Self::NAMES). `redis` is short for `redis_7_0`.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "redis_7_0" | "redis" => Some(Self::redis_7_0()),
            "hardened" => Some(Self::hardened()),
            _ => None,
        }
    }
}

impl Default for Rules {
    fn default() -> Self {
        Self::redis_7_0()
    }
}
