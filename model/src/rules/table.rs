//! The table of switches. Everything else that lists switches is made from it.
//!
//! A row has a comment, a name, and the values under `redis_7_0` and `hardened`. The comment says
//! what happens if the switch is on; its line numbers are those of `src/cluster.c` in Redis 7.0.15.
//! The value `group` leaves the decision to `elections_wait`. Two more parts may follow:
//! - `changed`: the versions of servers that do not have the value of Redis 7.0.15;
//! - `needed`: why the hardened rules differ. It names the hazards, a world, and what that world
//!   violates without the switch. If the switch only saves time, it names a test with real nodes.
//!
//! The value under `redis_7_0` never changes: a trace that does not name a switch means that value.

use super::switch::{Need, Switch};
use super::versions::{redis, redis_before, valkey, valkey_between};

switches! {
    "Members and connections" {
        /// A node sends MEET to a new peer only once. If it is off, it sends MEET on each new
        /// connection until it hears from the peer (2673; valkey #461).
        meet_once: on off, changed [valkey(8, 0, 0)], needed world(&["H40c"], "hardened-meet", "L2");
        /// A node remembers the address of a handshake that has expired. A peer that answers and
        /// does not connect is invited, and it accepts if the invitation comes from such an address.
        expired_handshakes_resume: off on,
            needed world(&["H60"], "hardened-handshake-expires", "only one knows the other");
        /// A peer that answers and does not connect is invited. It accepts the invitation of a
        /// master with slots if it has no peer, no slot and no key, as after CLUSTER RESET SOFT.
        reset_nodes_rejoin: off on, needed world(&["H59"], "hardened-reset-replica", "L2");
        /// A node sends MEET again to a peer that answers and does not connect. The peer accepts it,
        /// even if it has forgotten the sender (valkey #1307).
        one_sided_peers_get_meet: off off, changed [valkey(8, 1, 0)];
        /// A node learns of the nodes that the gossip in the MEET of an unknown node names
        /// (valkey #778).
        meet_introduces_nodes: off off, changed [valkey(8, 0, 0)];
        /// The gossip in a heartbeat does not name the receiver (redis #13046).
        gossip_excludes_receiver: off off, changed [redis(7, 4, 0), valkey(8, 0, 0)];
        /// A node ignores gossip about itself. If it is off, such gossip can refresh the PONG time
        /// that the node has recorded for itself.
        gossip_ignores_myself: off off, changed [redis(7, 4, 0), valkey(8, 0, 0)];
        /// CLUSTER FORGET answers `+OK` if the node is unknown but on the blacklist.
        forget_tolerates_blacklisted: off off, changed [redis(7, 2, 0), valkey(7, 2, 5)];
        /// CLUSTER RESET empties the blacklist.
        reset_clears_blacklist: off off, changed [redis(7, 2, 3), valkey(7, 2, 5)];
        /// A message on the connection to a peer counts as a message of that peer, whatever name
        /// its header has. So epochs of another node can be recorded for the peer
        /// (`getNodeFromLinkAndMsg`, 2106, since 7.0). If it is off, only the name counts.
        link_names_sender: on off, changed [redis_before(7, 0, 0)], needed world(&[], "hardened-moved", "L2");
        /// A node that reaches itself at the address of a peer takes the role in its own heartbeat,
        /// even in an old one. Redis 7.0 does so too, but its set of rules does not, because Slotproof
        /// nodes run that set.
        own_heartbeat_sets_role: off off, changed [redis(7, 2, 0), valkey(7, 2, 5)];
        /// A node drops a connection on which a PING has been unanswered for half the node timeout,
        /// but only if it hears nothing else from the peer either (`clusterCron`, 4151). If it is
        /// off, it drops the connection in any case, so PFAIL does not stay forever.
        unanswered_ping_needs_silence: on off, needed world(&["H39"], "hardened-lost-ping", "L6");
    }

    "Failure detection" {
        /// Failure reports of all masters count, and each master counts itself. If it is off, only
        /// masters with slots count (1505, 1653).
        slotless_masters_report: on off, changed [valkey(8, 0, 0)],
            needed world(&["H38"], "hardened-slotless", "S5");
        /// Without `slotless_masters_report`, the report of a master still counts after that master has lost
        /// its slots. If it is off, the receiver looks at the slots again when it counts.
        former_voters_reports_count: off off, changed [valkey(8, 0, 0)];
        /// A node counts the masters with slots whenever it looks for a majority of failure
        /// reports. If it is off, it uses its last count. After a start that is 1, for two seconds
        /// (`cluster->size`, 1505).
        majority_is_counted: off on, needed world(&["H41"], "hardened-restart", "S5");
        /// Before the first count, the number of masters with slots (`cluster->size`) is 1. If it
        /// is off, it is 0.
        size_starts_at_one: on on, changed [redis(7, 2, 5), valkey(7, 2, 5)];
        /// If a node is the only master with slots, it marks a suspected peer as FAIL at once
        /// (redis #12824).
        single_voter_fails_at_once: off off, changed [redis(7, 2, 5), valkey(8, 0, 0)];
        /// A master counts the failure reports about a peer when it begins to suspect the peer. If it
        /// is off, it counts them when the next one arrives (valkey #1061).
        suspicion_counts_reports: off off, changed [valkey(8, 1, 0)];
        /// Gossip of any node that calls a peer down makes the receiver count the reports. Any node
        /// can take its own report back, even if it has lost its slots since (valkey #1184).
        any_gossip_recounts: off off, changed [valkey(8, 1, 0)];
        /// A node stores failure reports about a peer that is FAIL already (changed by valkey #2434).
        failed_nodes_get_reports: on on, changed [valkey(9, 0, 0)];
        /// A node marks a peer FAIL and tells all nodes, as soon as another node answers at the
        /// address of the peer (valkey #1191).
        wrong_name_fails_at_once: off off, changed [valkey(8, 1, 0)];
        /// A master that was forgotten, or that has become a replica, counts as a voter until
        /// another node has its slots. Its replicas follow that node.
        former_owners_count: off on, needed world(&["H35"], "hardened-forgotten-reporter", "S5");
        /// A peer that has lost its address to another node can be suspected, and gossip names it
        /// then (Valkey since 8.1, in another form, valkey #1191). If it is off, such a master is
        /// never replaced.
        peers_without_address_fail: off on, needed world(&["H55"], "hardened-taken-address-lost-fail", "L4");
        /// A master that has stalled for longer than the node timeout confirms no write until a
        /// majority of the masters has answered a new PING. With replicas it then waits for news, for a
        /// limited time. If it is off, it confirms writes until it hears that it was replaced.
        woken_masters_wait: off on,
            needed world(&["H40g"], "hardened-woken-master", "the replaced master accepts a write");
    }

    "Claims and epochs" {
        /// A node gets the slots that it claims at any epoch, if their recorded owner has stopped
        /// claiming them (`owner_not_claiming_slot`, redis #12344).
        not_claiming: on on, changed [redis_before(7, 0, 13)];
        /// When a slot loses its owner, the node also forgets that the owner had stopped claiming
        /// it (`clusterDelSlot`, redis #12564).
        del_slot_clears_not_claiming: off off, changed [redis(7, 2, 4), valkey(7, 2, 5)];
        /// A node reads the slots in every heartbeat, also in an old one. A heartbeat is old if its
        /// config epoch is less than the one that is recorded for its sender
        /// (`clusterProcessPacket`, 2120). If it is off, an old heartbeat neither takes a slot nor
        /// gives one up. That relies on `setslot_fsyncs`: the epoch of a node never goes back.
        old_headers_move_slots: on off, needed world(&["H45"], "hardened-late-header", "S6");
        /// Any message raises the config epoch recorded for its sender, though only heartbeats
        /// bring the slots that belong to it (2227). If it is off, a node records a new epoch only
        /// together with its slots.
        any_message_raises_epoch: on off, needed world(&["H30", "H46"], "hardened-late-epoch", "S6");
        /// A packet of a replica raises the config epoch that is recorded for the replica (2120).
        replica_header_raises_epoch: on on, changed [valkey(8, 0, 0)];
        /// A node also answers the outdated claim of a replica with an UPDATE, and not only that of
        /// a master (2120).
        update_answers_replicas: on on, changed [valkey(8, 0, 0)];
        /// A master that becomes a replica loses all its recorded slots at once (2120, step "role").
        /// `demotion_is_failover` makes an exception.
        demotion_unbinds_slots: on on;
        /// With `former_owners_count`, the slots of a master that now follows another node count as
        /// served by that node, until a heartbeat of that node claims them or lacks them. If it is off,
        /// a plain failover can set the cluster state of other masters to fail.
        successors_cover_slots: off on,
            needed world(&[], "hardened-bystander", "a bystander says CLUSTERDOWN");
        /// A master gives up its slots if its replica has taken them over at the same epoch. If it
        /// is off, the names decide which of the two raises its epoch and wins
        /// (`clusterHandleConfigEpochCollision`, 1389).
        replaced_master_yields: off on, needed world(&["H31"], "hardened-equal-takeover", "S6m");
        /// A replica whose master was about to take a slot skips one epoch when it asks for votes. If it
        /// is off, it can win the epoch that its master has taken unheard.
        elections_skip_unheard_epoch: off on, needed world(&["H07"], "hardened-equal-successor", "a successor has the epoch of its master");
        /// A replica refuses ADDSLOTS and ADDSLOTSRANGE, and gives up slots of its own that its
        /// nodes.conf names. If it is off, it owns such slots, and no other node hears of that.
        replicas_refuse_slots: off on, needed world(&[], "hardened-replica-adds-slot", "a replica owns a slot");
    }

    "Which master a replica follows" {
        /// If SETSLOT NODE gives the last slot of a master to another node, the master follows that
        /// node (5428, since 7.0-rc3).
        setslot_last_slot_follows: on on, changed [redis_before(7, 0, 0)];
        /// A master that loses its last slot to a packet follows the claiming node even if replica
        /// migration is not allowed. That is so if all slots in the packet came from this master
        /// (1964).
        follow_if_all_slots_came: on on, changed [valkey(8, 0, 0)];
        /// If the master of a replica has become a replica itself, the replica follows its master's
        /// master (1964, since 7.0-rc3).
        follow_masters_master: on on, changed [redis_before(7, 0, 0), valkey(8, 0, 0)];
        /// A replica follows its master's master after any heartbeat, but only if that one has
        /// slots. If it is off, the replica does so only after a heartbeat that changes slots, and
        /// even if that master has none.
        any_heartbeat_moves_replicas: off on, needed world(&["H35"], "hardened-late-heartbeat", "S11");
        /// A replica without keys follows the master at the end of a chain of replicas, even if that
        /// master has no slots. Each slot must have an owner outside the chain.
        empty_chains_shorten: off on, needed world(&["H58"], "hardened-empty-chain", "S11");
        /// In a circle of replicas, one node without keys becomes a master. Each slot must have an
        /// owner outside the circle, and the other nodes in it must announce the offset 0.
        empty_circles_break: off on, needed world(&["H58"], "hardened-circle", "S11");
        /// A node that begins to follow another master tells all nodes at once. Until they know it,
        /// they refuse their votes, and the master does not stop its writes for a failover.
        new_replicas_announce: off on, needed speed("a_new_replica_announces_itself");
        /// A master that its replica has replaced follows that replica, whichever node
        /// takes its last slot. If it is off, it may join the shard of another master.
        stopped_master_stays_in_shard: off on,
            needed world(&["H54"], "hardened-source-leaves", "the former source follows the target");
        /// A replica asks the server at the address of its master for its name, and copies no data
        /// of another node.
        replicas_check_name: off on, needed world(&["H56"], "hardened-taken-address-data", "S6");
    }

    "Shards in Redis 7.2 and Valkey" {
        /// Each node has a shard id, which it sends in its heartbeats and keeps in nodes.conf. A
        /// replica takes the id of its master (redis #10536).
        shard_ids: off off, changed [redis(7, 2, 0), valkey(7, 2, 5)];
        /// A node ignores the shard id of a replica if it has recorded another one for its master
        /// (valkey #573).
        replicas_have_masters_shard_id: off off, changed [redis(8, 0, 0), valkey(8, 1, 0)];
        /// A new shard id of a master is recorded for all its replicas at once. If it is off, only the
        /// node itself takes the new id of its master.
        shard_id_reaches_all_replicas: off off, changed [redis(8, 0, 0)];
        /// CLUSTER RESET SOFT gives the node a new shard id (valkey #2283).
        soft_reset_leaves_shard: off off, changed [valkey(9, 0, 0)];
        /// If a master reports that it follows a node of its own shard, that node is recorded as a
        /// master with the config epoch in the header. The slots keep an owner (redis #13055).
        demotion_is_failover: off off, changed [redis(7, 4, 0), valkey(8, 0, 0)];
        /// With `demotion_is_failover` the new master gets all slots of the old one. If it is off, they
        /// stay with the old one until the new one claims them (valkey #2301).
        demotion_moves_slots: off off, changed [redis(7, 4, 0), valkey(9, 0, 0)];
        /// With `demotion_is_failover` a replica that is itself recorded as the new master ends its
        /// replication. If it is off, it is a master on the bus and still a replica for its clients.
        demotion_ends_replication: off off, changed [valkey(8, 0, 0)];
        /// With `demotion_is_failover` a packet is dropped if one of the two nodes has a greater
        /// recorded epoch than its header. A node that is a master already gets neither the slots nor
        /// the epoch (valkey #1777).
        stale_demotions_are_dropped: off off, changed [valkey(8, 1, 0)];
        /// A node follows a master of its own shard that takes the last slot of the shard, even if
        /// replica migration is not allowed. Its open slots stay open. In a shard without slots it
        /// follows the master with the greater config epoch (valkey #445).
        shard_follows_its_master: off off, changed [valkey(8, 0, 0)];
        /// The first heartbeat in which a replica is a master is read as a claim, even if it has no
        /// slots (valkey #445).
        promotion_is_a_claim: off off, changed [valkey(8, 0, 0)];
        /// A replica follows its master's master whenever it hears that a node follows another master
        /// than before.
        role_changes_move_replicas: off off, changed [valkey(8, 0, 0)];
        /// CLUSTER REPLICATE does nothing if it names the master that the node follows already.
        replicate_skips_own_master: off off, changed [valkey(8, 0, 0)];
        /// CLUSTER REPLICATE NO ONE makes a replica an empty master in a shard of its own (valkey #1674).
        replicate_no_one: off off, changed [valkey(9, 0, 0)];
        /// A node sends a PONG to all nodes when it has taken a config epoch without a vote, or follows
        /// another master (redis #14504, valkey #1295).
        changes_are_announced: off off, changed [redis(8, 4, 0), valkey(8, 1, 0)];
        /// Heartbeats name the nodes on the blacklist of the sender, and the receiver forgets them too
        /// (redis #10869).
        forget_spreads: off off, changed [redis(7, 2, 0), valkey(7, 2, 5)];
        /// A node also sends its shard id and its blacklist to a node that it does not know, as after
        /// CLUSTER RESET (valkey #2310).
        extensions_reach_strangers: off off, changed [valkey(9, 0, 0)];
        /// Between two nodes with this rule, a published message carries no epochs (valkey #654).
        publish_has_light_header: off off, changed [valkey(8, 0, 0)];
        /// A master executes SETSLOT when all its online replicas have executed it, and answers
        /// NOREPLICAS after two seconds. A full synchronisation carries the open slots (valkey #445).
        setslot_is_replicated: off off, changed [valkey(8, 0, 0)];
        /// An open slot follows a failover in the shard of its source or target. It is closed when a
        /// node of another shard gets the slot (valkey #445).
        open_slots_follow_shards: off off, changed [valkey(8, 0, 0)];
        /// A master that imports a slot takes it, with a new config epoch, when it reads a claim of the
        /// source without that slot (valkey #445).
        importer_takes_unclaimed_slot: off off, changed [valkey(8, 0, 0)];
        /// SETSLOT MIGRATING and IMPORTING refuse the name of the node itself (valkey #3689).
        setslot_refuses_myself: off off, changed [valkey(9, 1, 0)];
    }

    "Slot migration" {
        /// While a node imports a slot, no packet changes the owner of the slot there
        /// (`clusterUpdateSlotsConfigWith`, 1867). If it is off, the node accepts a new owner, and
        /// continues the import from there.
        importing_ignores_claims: on off, changed [valkey(8, 0, 0)],
            needed world(&["H43"], "hardened-import", "L2");
        /// SETSLOT NODE raises the config epoch of the new owner only if that node imports the slot
        /// (5428). If it is off, the new owner always raises its epoch, so every node accepts its
        /// claim.
        setslot_bumps_only_if_importing: on off, needed world(&["H09"], "hardened-without-importing", "S9");
        /// A node keeps a slot that it has imported, even if it had not heard of the newest epoch
        /// of the source. At the end of the import it takes an epoch above the recorded ones of the
        /// source and of the former owner. If the source then claims the slot at a greater epoch,
        /// the node takes an even greater one, once for each import.
        target_outbids_source: off on, needed world(&[], "hardened-source-rises", "S10");
        /// With `target_outbids_source`, a node that passes an imported slot on defends it until its
        /// last key has left. If it is off, SETSLOT MIGRATING ends the defence.
        reopened_imports_are_defended: off on, needed world(&[], "hardened-rises-and-reopened", "S10");
        /// Before SETSLOT NODE gives it a slot, a node waits for a new heartbeat of each master that
        /// answers. So its epoch beats every claim to the slot that is still under way.
        new_owners_ask_epochs: off on, needed world(&[], "hardened-round-trip", "S10");
        /// A node that gives a slot away answers TRYAGAIN if only some of the keys in a request
        /// exist there. If it is off, it answers ASK (6656, redis #9526).
        migrating_tryagain: on on, changed [redis_before(7, 0, 3)];
        /// A master reports its open slots to its replicas, in the stream of its data. A replica
        /// that replaces it continues the migrations, and so does the other node of each migration.
        /// Valkey has `setslot_is_replicated` instead.
        replicas_know_open_slots: off on, needed world(&["H05", "H11"], "hardened-target", "S6m");
        /// A master that has stopped all writes, so that a replica can replace it, refuses commands
        /// that change its slots. The replica would not hear of the change in time.
        stopped_master_keeps_slots: off on, needed world(&["H05"], "hardened-stopped-master", "S12");
        /// A node that has replicas confirms a migrated key when one of them has the key too, and
        /// the source keeps its copy until then. The source answers ASK when one of its own
        /// replicas knows too that the key is not there. A wait that takes too long ends in an
        /// error.
        imports_reach_replicas: off on, needed world(&["H47", "H48"], "hardened-old-copy", "S6m");
        /// A node that has replicas takes slots by SETSLOT NODE when one of them knows that they
        /// come (Valkey since 8.0, in another form). It waits only with `imports_reach_replicas`,
        /// and a wait that takes too long ends in an error.
        new_slots_reach_replicas: off on, needed world(&["H49"], "hardened-unheard-owner", "S12");
        /// MIGRATE tells its target the config epoch at which the source owns the slot. The target
        /// refuses the keys if it knows that the source was replaced.
        replaced_sources_are_refused: off on, needed world(&["H93"], "hardened-replaced-source", "S6m");
        /// A node that has replicas executes SETSLOT MIGRATING when one of them knows of the move. So
        /// a master that was replaced opens no slot. It waits only with `imports_reach_replicas`.
        migrations_reach_replicas: off on, needed world(&["H93"], "hardened-unheard-migration", "S6m");
        /// The source of a move executes MIGRATE, and says that no key is left, when one of its replicas
        /// has the same keys. It waits only with `imports_reach_replicas`.
        departures_reach_replicas: off on, needed world(&["H93"], "hardened-replaced-empty-source", "S6m");
        /// A replica redirects a READONLY client to its master if it may lack keys of the slot: its master
        /// has given the slot away, a hand-over of it is under way, or its data does not have it yet.
        replicas_redirect_missing_slots: off on, needed world(&["H94"], "hardened-replica-reads", "S22");
        /// A master that has stopped all writes, so that a replica can replace it, holds reads too.
        stopped_master_holds_reads: off on, needed world(&["H95"], "hardened-manual-reads", "S21");
    }

    "Atomic slot migration" {
        /// A node has Valkey's atomic migration: CLUSTER MIGRATESLOTS at the source (valkey #1949).
        exports_slots: off on, changed [valkey(9, 0, 0)], needed world(&[], "handover", "the slot stays at the source");
        /// Between two nodes with this rule, such a migration is a hand-over: only the moving slots are
        /// frozen, all replicas of both shards take part, and a majority decides the end.
        hands_over: off on, needed world(&["H01", "H02", "H03", "H07"], "handover-time-limit", "S6");
        /// The target of Valkey's migration crashes by a failed assertion if it has a key in a slot of a
        /// new import (H74), or if an import ends while its writes are paused (H75). If it is off, it
        /// refuses such an import, and an import may end during a pause.
        import_assertions_abort: off off, changed [valkey(9, 0, 0)];
        /// A node has Redis's atomic migration: CLUSTER MIGRATION IMPORT at the target (redis #14414).
        imports_slots: off off, changed [redis(8, 4, 0)];
        /// The source of Redis's migration checks the time limit of its pause before it ends the
        /// stream. If it is off, only the cron checks it (H04; redis #14791, fixed by redis #15629).
        handoff_checks_pause: on on, changed [redis(8, 8, 0)];
    }

    "Elections" {
        /// Votes for an earlier election count until the node asks for votes again, even if it has
        /// won that election (`failover_auth_count`, 3575). If it is off, only votes for the epoch
        /// of the current request count. A manual failover then ends an election that is lost, and
        /// its requests skip the voters' check of FAIL only when the failover is ready.
        old_votes_count: on off, needed world(&["H28"], "hardened-late-votes", "S3");
        /// After a vote, a master refuses all replicas of the same master for two node timeouts (3335;
        /// removed by valkey #1305 and #1356).
        second_vote_waits: on on, changed [valkey(8, 1, 0)];
        /// A master votes in the first two seconds after its start (changed by valkey #1032).
        starting_masters_vote: on on, changed [valkey(9, 1, 0)];
        /// A master gives no second vote about the same failed master within two node timeouts,
        /// although it has heard that the first winner has taken over (3335). If it is off, it may
        /// vote again as soon as it has heard of that.
        votes_wait_after_takeover: on off,
            needed world(&[], "hardened-three-failovers", "a failover is lost");
        /// If a master refuses its vote because the replica claims slots at an outdated epoch, it
        /// sends the replica an UPDATE about the owner.
        denial_sends_update: off on,
            changed [valkey_between([7, 2, 11], [8, 0, 0]), valkey_between([8, 0, 5], [8, 1, 0]), valkey(8, 1, 4)],
            needed world(&["H33"], "hardened-old-epoch", "L4");
        /// If a replica takes its failed master for a node without slots, other nodes tell it by an
        /// UPDATE which slots the master has. Otherwise the replica never asks for votes.
        replicas_learn_masters_slots: off on, needed world(&["H35"], "hardened-new-master-dies", "L4");
        /// A node that joins another shard does not replace its new master before it has the data
        /// of that master, unless an operator forces it to. If it is off, the offset and the age
        /// of its former data count.
        new_shard_needs_data: off on, needed world(&["H50"], "hardened-foreign-data", "S6m");
        /// A node that joins another shard announces the offset 0 until it has the data of its new
        /// master. It may still replace that master (valkey #885).
        new_shard_resets_offset: off off, changed [valkey(8, 0, 0)];
        /// A replica also replaces a master without slots, which may be importing its first ones
        /// (valkey #445).
        slotless_masters_are_replaced: off on, changed [valkey(8, 0, 0)],
            needed world(&["H52"], "hardened-empty-target", "S6m");
        /// A master refuses its vote to a replica that claims no slot, if it knows slots of that
        /// replica's master. No node takes part in an election about a node that it takes for a replica.
        slotless_claims_are_checked: off on, needed world(&["H86"], "hardened-unknown-slots", "a slot stays with the dead master");
        /// A node that has replaced a master without slots says so in its headers. That master and its
        /// other replicas follow the node, and migrations to that master go to the node.
        slotless_shards_follow: off on, needed world(&["H52"], "hardened-empty-target", "S6m");
        /// Of two replicas with equal offsets, the one with the smaller name has the better rank
        /// (valkey #762).
        names_break_ties: off off, changed [valkey(8, 0, 0)];
        /// The replica with the best rank asks for votes without a delay, once all replicas of its
        /// master have announced a failed master. The voters do not check that the master is FAIL
        /// (valkey #2227).
        best_replica_asks_at_once: off off, changed [valkey(9, 1, 0)];
        /// A node that has won an election or follows another master may begin the next election at
        /// once (valkey #782).
        new_role_resets_election: off off, changed [valkey(8, 0, 0)];
        /// A candidate begins another election at once if a master announces a config epoch that is
        /// not below the epoch of its election (valkey #1009).
        newer_claim_resets_election: off off, changed [valkey(8, 1, 0)];
        /// A manual failover that becomes ready begins a new election, also if one is under way
        /// (valkey #1274).
        manual_failover_resets_election: off off, changed [valkey(8, 1, 0)];
    }

    "Delays and repetitions in a failover" {
        /// The seven switches below are off, as in Redis, unless they have values of their own. If
        /// it is off, they are on. It decides nothing else.
        elections_wait: on off, needed world(&["H34"], "hardened-lost-vote", "L4");
        /// A connection that a peer refuses starts the wait for its answer. If it is off, the wait
        /// starts only with the next PING that is due, up to half a node timeout later.
        refused_connections_count: group group, needed speed("a_refused_connection_starts_the_wait");
        /// A node that begins to suspect a peer sends a heartbeat to all masters with slots at
        /// once. If it is off, they learn of it from the next regular heartbeat, up to half a node
        /// timeout later.
        suspicions_are_announced: group group, needed speed("a_suspicion_is_announced_at_once");
        /// A replica asks for votes 10 to 20 ms after its master is FAIL, and half a second later
        /// for each rank. If it is off, it waits for half a second, a random time of up to that
        /// much, and one second for each rank (3575).
        elections_start_at_once: group group, needed speed("an_election_starts_at_once");
        /// No two candidates have the same rank. Names decide between replicas with equal data,
        /// replicas that are FAIL do not count, and each failed master with a smaller name counts
        /// as one rank. If it is off, only replicas of the same master with newer data count
        /// (3450), so candidates can split the votes again and again.
        ranks_are_unique: group group, needed world(&["H34"], "hardened-two-masters", "L4");
        /// A candidate repeats its request every 300 ms to the nodes whose votes have not arrived.
        /// If it is off, it asks once in each election.
        vote_requests_repeat: group group, needed world(&[], "hardened-lost-vote", "L4");
        /// A master that has voted for a replica sends this vote again if the replica asks again in
        /// the same epoch. If it is off, it refuses, and a lost vote stays lost.
        votes_repeat: group group, needed world(&[], "hardened-lost-vote", "L4");
        /// In a manual failover a replica repeats MFSTART, the request to stop all writes, until
        /// its master answers. If it is off, a request that is lost or comes too early costs five
        /// seconds and another CLUSTER FAILOVER.
        pause_requests_repeat: group group,
            needed speed("a_failover_that_the_master_has_not_heard_of_is_tried_again");
    }

    "Files and restarts" {
        /// What SETSLOT did is durable before the command is answered, if other nodes can't restore
        /// it. In Redis it is durable only if the command raises the config epoch.
        setslot_fsyncs: off on, needed world(&["H21"], "hardened-power-loss-after-takeover", "S6");
        /// A master makes each vote durable (Redis since 3.2.12 and 4.0.9). If it is off, the master
        /// can vote twice in one epoch, with a power failure in between (H27). Redis and Valkey may
        /// still send the vote first, which a world tries with `votes_leave_early`.
        votes_are_durable: on on;
        /// A master that starts with keys of a slot that it does not own takes the slot if it has
        /// no owner, and imports it from the owner if it has one (`verifyClusterConfigWithData`,
        /// 4547). If it is off, a restart changes no slot, and the keys stay on the node until an
        /// operator decides.
        restart_opens_slots: on off, needed world(&["H16", "H44"], "hardened-misplaced-key", "L5");
        /// A master that starts with keys of a slot that another node owns deletes them, and does not
        /// import the slot. At a start this needs `restart_opens_slots`.
        foreign_keys_are_deleted: off off, changed [redis(8, 4, 0), valkey(8, 0, 0)];
        /// A replica that is promoted treats the keys of slots that it does not own as a master does
        /// at its start.
        promotion_checks_keys: off off, changed [valkey(9, 0, 0)];
        /// If a master deletes the keys of a slot that it has lost, it also deletes them in its
        /// append-only file and at its replicas (`delKeysInSlot`, redis #11084). If it is off, they
        /// are back after a restart.
        lost_keys_stay_deleted: off on, changed [redis(7, 2, 0), valkey(7, 2, 5)],
            needed world(&["H16"], "hardened-lost-keys", "S7");
        /// A node that starts from its files first asks its peers what they know of it. If its
        /// replica has newer data, it copies that data. With an old nodes.conf it stays out until
        /// it is replaced, and also with less data than it has reported to be in its files. It
        /// waits for the end of a manual failover too.
        start_asks_peers: off on, needed world(&["H40e", "H51"], "liar-old-data-hardened", "S6");
    }
}
