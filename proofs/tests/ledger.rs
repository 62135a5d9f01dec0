//! Claim: every built-in scenario has exactly this number of states when it is explored to its end,
//! and its properties hold or fail as it expects.
//!
//! The commit that changes a number explains the change.

mod by_stateright;
mod left;
mod results;

use std::sync::Mutex;

use slotproof_model::check::explore::{Explorable, Parts};
use slotproof_model::check::scenario::{BUILT_IN, Expect};
use slotproof_model::check::world::Findings;
use slotproof_proofs::{Row, built_in, counterexamples, explore, explore_with};

static ALONE: Mutex<()> = Mutex::new(());

/// Makes each row a test of its own, so that the tests run in parallel. A text after a row is the
/// reason for which `cargo test` ignores it. `slotproof check` explores the further worlds only with
/// `--all`.
macro_rules! ledger {
    (
        every_day { $($test:ident: $row:expr $(=> $reason:tt)?,)* }
        further { $($further:ident: $further_row:expr => $further_reason:tt,)* }
    ) => {
        pub(crate) const LEDGER: &[Row] = &[$($row,)*];
        /// Each everyday world, and whether plain `cargo test` explores it.
        const QUICK: &[(&str, bool)] = &[$(($row.0, concat!($($reason)?).is_empty()),)*];
        const FURTHER: &[Row] = &[$($further_row,)*];
        $(#[test]
        $(#[ignore = $reason])?
        fn $test() {
            compare($row);
        })*
        $(#[test]
        #[ignore = $further_reason]
        fn $further() {
            // One world at a time, so that the memory is enough.
            let _alone = ALONE.lock();
            compare($further_row);
        })*
    };
}

ledger! {
    every_day {
        handover_twin_mistakes: ("handover-twin-mistakes", 0, 18_040, 31, ""),
        handover_twin_late_client: ("handover-twin-late-client", 0, 1_538, 30, ""),
        handover_replicas_same_slot: ("handover-replicas-same-slot", 0, 9_808, 64, "") => "slow",
        handover_replicas_one_master: ("handover-replicas-one-master", 0, 10_839, 63, "") => "slow",
        atomic_valkey: ("atomic-valkey", 1, 12_454, 24, ""),
        atomic_redis: ("atomic-redis", 1, 12_450, 23, ""),
        atomic_valkey_clients: ("atomic-valkey-clients", 0, 1_132, 18, ""),
        atomic_redis_clients: ("atomic-redis-clients", 0, 1_120, 17, ""),
        atomic_valkey_lost_connection: ("atomic-valkey-lost-connection", 0, 1_914, 23, ""),
        atomic_redis_lost_connection: ("atomic-redis-lost-connection", 0, 43_646, 30, "") => "long: 1 s",
        atomic_valkey_pause_expires: ("atomic-valkey-pause-expires", 0, 134, 16, "S10 13, S6 13, S8 13"),
        atomic_redis_pause_expires: ("atomic-redis-pause-expires", 0, 124, 15, "L5 11, S6 12, S7 11, S8 12"),
        atomic_redis_stalled: ("atomic-redis-stalled", 0, 124, 14, "L5 10, S6 11, S7 10, S8 11"),
        atomic_valkey_target_stalls: ("atomic-valkey-target-stalls", 0, 519, 21, "S10 15, S6 16, S8 16"),
        atomic_redis_target_stalls: ("atomic-redis-target-stalls", 0, 492, 20, "L5 14, S6 15, S7 14, S8 15"),
        atomic_valkey_cancel: ("atomic-valkey-cancel", 0, 3_022, 23, "S10 13, S6 17, S8 17"),
        atomic_redis_cancel: ("atomic-redis-cancel", 0, 42_464, 26, "") => "long: 1 s",
        atomic_redis_cancel_source: ("atomic-redis-cancel-source", 0, 217, 15, "S10 12, S6 12, S8 12"),
        atomic_valkey_source_crash: ("atomic-valkey-source-crash", 0, 447, 18, "S10 15, S6 15, S8 15"),
        atomic_redis_source_crash: ("atomic-redis-source-crash", 0, 434, 17, "S10 14, S6 14, S8 14"),
        atomic_valkey_target_crash: ("atomic-valkey-target-crash", 0, 621, 21, "S10 16, S6 17, S8 17"),
        atomic_redis_target_crash: ("atomic-redis-target-crash", 0, 633, 20, "L5 15, S6 16, S7 15, S8 16"),
        atomic_valkey_crossing: ("atomic-valkey-crossing", 0, 2_976, 29, "L5 19, S10 23, S6 23, S8 23"),
        atomic_redis_crossing: ("atomic-redis-crossing", 0, 1_007, 26, ""),
        atomic_valkey_two_targets: ("atomic-valkey-two-targets", 0, 44_326, 41, "") => "long: 1 s",
        atomic_redis_two_targets: ("atomic-redis-two-targets", 0, 5_679, 35, ""),
        atomic_valkey_same_slot: ("atomic-valkey-same-slot", 0, 229, 19, ""),
        atomic_redis_same_slot: ("atomic-redis-same-slot", 0, 12_525, 33, ""),
        atomic_valkey_onward: ("atomic-valkey-onward", 0, 9_439, 37, "L1 28, L2 28, S10 23, S6 28"),
        atomic_redis_onward: ("atomic-redis-onward", 0, 7_041, 34, ""),
        atomic_valkey_and_back: ("atomic-valkey-and-back", 1, 4_199, 32, "S10 22"),
        atomic_redis_and_back: ("atomic-redis-and-back", 1, 3_281, 30, ""),
        atomic_valkey_new_epoch: ("atomic-valkey-new-epoch", 0, 6_936, 29, "L1 19, L2 19, S10 15, S6 19"),
        atomic_redis_new_epoch: ("atomic-redis-new-epoch", 0, 25_436, 26, "S10 13, S6 17, S8 17"),
        atomic_valkey_empty_target: ("atomic-valkey-empty-target", 0, 1_621, 23, ""),
        atomic_redis_empty_target: ("atomic-redis-empty-target", 0, 3_249, 23, ""),
        atomic_valkey_stray_key: ("atomic-valkey-stray-key", 0, 8, 6, "L5 5"),
        atomic_redis_stray_key: ("atomic-redis-stray-key", 0, 18, 13, ""),
        atomic_valkey_slow_replica: ("atomic-valkey-slow-replica", 0, 1_399, 22, ""),
        atomic_redis_slow_replica: ("atomic-redis-slow-replica", 0, 29_620, 25, "") => "long: 1 s",
        atomic_valkey_full_sync: ("atomic-valkey-full-sync", 0, 3_080, 23, ""),
        atomic_redis_full_sync: ("atomic-redis-full-sync", 0, 13_096, 24, ""),
        atomic_valkey_last_slot: ("atomic-valkey-last-slot", 0, 1_936, 25, ""),
        atomic_redis_last_slot: ("atomic-redis-last-slot", 0, 14_200, 25, ""),
        atomic_valkey_source_dies: ("atomic-valkey-source-dies", 0, 1_112, 25, ""),
        atomic_redis_source_dies: ("atomic-redis-source-dies", 0, 13_806, 36, "L5 26, S7 26") => "slow",
        atomic_valkey_late_grant: ("atomic-valkey-late-grant", 0, 27_139, 32, "S10 19, S6m 24") => "slow",
        atomic_valkey_taken_back: ("atomic-valkey-taken-back", 0, 37_733, 42, "S6m 35") => "slow",
        atomic_redis_target_dies: ("atomic-redis-target-dies", 0, 27_585, 36, "L2 27, L5 29, S10 11, S6m 26, S7 29") => "slow",
        atomic_valkey_source_failover: ("atomic-valkey-source-failover", 0, 28_472, 40, "") => "long: 1 s",
        atomic_valkey_target_failover: ("atomic-valkey-target-failover", 0, 18_902, 38, "L5 16") => "slow",
        atomic_redis_target_failover: ("atomic-redis-target-failover", 0, 12_395, 36, ""),
        gossip_2: ("gossip-2", 1, 1_377, 17, ""),
        gossip_2_newer: ("gossip-2-newer", 1, 1_377, 17, ""),
        gossip_create: ("gossip-create", 1, 119, 16, ""),
        gossip_2_reset: ("gossip-2-reset", 1, 3_115, 18, "L2 11"),
        gossip_collision: ("gossip-collision", 2, 11_685, 8, ""),
        meet_from_centre: ("meet-from-centre", 0, 29_575, 31, "L2 22") => "long: 1 s",
        meet_into_centre: ("meet-into-centre", 0, 37_439, 31, "L2 21") => "long: 1 s",
        gossip_same_slot: ("gossip-same-slot", 1, 919, 14, ""),
        gossip_same_slot_claimed: ("gossip-same-slot-claimed", 1, 477, 11, ""),
        hardened_replica_adds_slot: ("hardened-replica-adds-slot", 1, 46, 6, ""),
        gossip_same_slot_keys: ("gossip-same-slot-keys", 0, 47, 7, "S10 4, S6 4"),
        gossip_rejoin: ("gossip-rejoin", 0, 5_103, 16, "S10 1, S6 4"),
        gossip_collision_2: ("gossip-collision-2", 2, 15, 3, ""),
        gossip_forget: ("gossip-forget", 1, 34, 6, ""),
        gossip_forget_twice: ("gossip-forget-twice", 1, 39, 7, ""),
        gossip_forget_missed: ("gossip-forget-missed", 1, 15, 5, "L7 1"),
        gossip_forget_late: ("gossip-forget-late", 1, 278, 10, "L7 6"),
        gossip_reset_soft: ("gossip-reset-soft", 1, 17, 4, ""),
        gossip_reset_hard: ("gossip-reset-hard", 1, 6, 2, ""),
        gossip_reset_blacklist: ("gossip-reset-blacklist", 0, 28, 13, ""),
        gossip_recycled: ("gossip-recycled", 1, 65_624, 16, "") => "long: 1 s",
        gossip_moved: ("gossip-moved", 1, 63, 7, "L2 3"),
        gossip_second_node: ("gossip-second-node", 1, 2, 2, ""),
        gossip_second_node_paused: ("gossip-second-node-paused", 1, 474, 10, ""),
        gossip_full_disk: ("gossip-full-disk", 0, 4_984, 15, "S4 5"),
        fd_3_crash: ("fd-3-crash", 1, 968, 15, ""),
        fd_address_taken_later: ("fd-address-taken-later", 0, 281, 12, ""),
        hardened_address_taken_noticed: ("hardened-address-taken-noticed", 0, 281, 12, ""),
        fd_3_cut_out: ("fd-3-cut-out", 1, 48_521, 17, "") => "long: 1 s",
        fd_3_cut_in: ("fd-3-cut-in", 1, 54_021, 17, "") => "long: 1 s",
        fd_3_early: ("fd-3-early", 1, 123_307, 13, "") => "slow",
        fd_slotless: ("fd-slotless", 0, 1_246, 14, "S5 3"),
        fd_one_voter: ("fd-one-voter", 0, 38, 7, "S5 2"),
        fd_3_2_deaths: ("fd-3-2-deaths", 1, 3_951, 15, ""),
        fd_3_death_cut: ("fd-3-death-cut", 0, 23_727, 19, "") => "slow",
        fd_3_death_cut_in: ("fd-3-death-cut-in", 0, 4_210, 18, ""),
        fd_3_cut_pair: ("fd-3-cut-pair", 1, 275, 9, ""),
        fd_3_cut_pairs: ("fd-3-cut-pairs", 1, 244_699, 21, "") => "slow",
        fd_2_lost_ping: ("fd-2-lost-ping", 0, 104, 9, "L6 5"),
        fd_3_lost_ping: ("fd-3-lost-ping", 0, 32_432, 17, "L6 7") => "long: 1 s",
        fd_4_restart: ("fd-4-restart", 0, 181_302, 23, "S5 5") => "slow",
        fd_restart_size: ("fd-restart-size", 0, 20, 6, ""),
        fd_5_crash: ("fd-5-crash", 0, 1_099, 23, ""),
        fd_5_pause: ("fd-5-pause", 0, 4_207, 20, "") => "slow",
        fd_5_cut_out: ("fd-5-cut-out", 0, 4_207, 20, "") => "slow",
        fd_5_cut_in: ("fd-5-cut-in", 0, 4_207, 20, "") => "slow",
        fd_5_healthy: ("fd-5-healthy", 0, 16_013, 19, "") => "slow",
        fd_5_minority: ("fd-5-minority", 2, 70_519, 13, "") => "long: 1 s",
        migration_crash: ("migration-crash", 0, 28_130, 23, "S6 12, S7 9, S8 10") => "long: 1 s",
        migration_power: ("migration-power", 0, 52_765, 26, "S10 9, S6 11, S7 9, S8 11, S9 7") => "long: 1 s",
        migration_last_slot: ("migration-last-slot", 0, 5_421, 19, ""),
        migration_lost_last_slot: ("migration-lost-last-slot", 0, 38, 9, ""),
        setslot_node_without_importing: ("setslot-node-without-importing", 1, 2_392, 13, "L1 6, L2 6, S9 1"),
        abort_during_ask: ("abort-during-ask", 1, 23, 8, "S6 6, S7 7"),
        migration_late_ask: ("migration-late-ask", 0, 136, 17, "L5 12, S7 12, S8 12"),
        migration_equal_epochs: ("migration-equal-epochs", 0, 728, 17, "L1 9, L2 9, S9 3"),
        migration_forgotten_epoch: ("migration-forgotten-epoch", 0, 1_758, 26, "S10 15"),
        migration_new_epoch: ("migration-new-epoch", 0, 2_053, 24, "L1 18, L2 18, S10 14, S6 18"),
        migration_stale_header: ("migration-stale-header", 1, 64_682, 31, "L1 19, L2 19, S10 16, S6 19") => "long: 1 s",
        migration_bystander: ("migration-bystander", 0, 472, 19, "L1 13, L2 13, S10 13, S6 13"),
        migration_2_keys: ("migration-2-keys", 0, 7_572, 20, ""),
        migration_2_keys_old: ("migration-2-keys-old", 0, 7_572, 20, ""),
        migration_target_first: ("migration-target-first", 0, 900, 19, "S10 4, S14 3, S6 8"),
        migration_source_first: ("migration-source-first", 1, 43_330, 22, "L1 8, L2 8, S10 8, S6 10") => "long: 1 s",
        migration_migrating_first: ("migration-migrating-first", 1, 126_754, 23, "") => "long: 3 s",
        migration_two_targets: ("migration-two-targets", 0, 501_802, 32, "L1 17, L2 11, L5 2, S10 13, S6 12, S7 13, S8 19") => "slow",
        migration_to_and_fro: ("migration-to-and-fro", 0, 192_498, 48, "L1 33, L2 33, S10 27, S6 33, S9 26") => "slow",
        restart_reshard: ("restart-reshard", 0, 4_392, 21, ""),
        restart_reshard_newer: ("restart-reshard-newer", 0, 4_284, 21, ""),
        migration_roll_back: ("migration-roll-back", 0, 96, 16, "S6 9, S7 10, S8 13"),
        migration_clients: ("migration-clients", 0, 17_610, 21, ""),
        migration_2_slots: ("migration-2-slots", 0, 528_344, 32, "") => "slow",
        migration_ring: ("migration-ring", 0, 82_823, 29, "L1 16, L2 16, S10 12, S6 17") => "long: 2 s",
        migration_crash_2_keys: ("migration-crash-2-keys", 0, 114_260, 26, "S6 12, S7 9, S8 10") => "slow",
        migration_crash_2_slots: ("migration-crash-2-slots", 0, 520_976, 36, "S7 9") => "slow",
        power_loss_after_takeover: ("power-loss-after-takeover", 0, 8_635, 23, "L1 12, L2 12, L5 9, S6 15, S7 12"),
        migration_full_disk: ("migration-full-disk", 0, 13_982, 20, ""),
        migration_full_disk_crash: ("migration-full-disk-crash", 0, 134_626, 25, "L5 7, S4 8, S6 12, S7 9, S8 10, S9 8") => "slow",
        migration_two_moves: ("migration-two-moves", 0, 1_038, 20, ""),
        migration_stuck: ("migration-stuck", 1, 2_471, 17, "L2 9, L5 9"),
        migration_stolen: ("migration-stolen", 0, 238, 11, "S10 3, S6 4"),
        migration_stolen_crash: ("migration-stolen-crash", 0, 414, 13, "L5 7, S10 3, S6 4"),
        migration_stolen_crash_newer: ("migration-stolen-crash-newer", 0, 408, 13, "S10 3, S6 4"),
        failover_force: ("failover-force", 0, 5_725, 20, ""),
        failover_takeover: ("failover-takeover", 0, 1_220, 14, ""),
        failover_late_votes: ("failover-late-votes", 0, 14_432, 28, "S3 9") => "slow",
        failover_lag: ("failover-lag", 0, 2_260, 24, ""),
        restart_without_data: ("restart-without-data", 0, 468, 13, "S6 6"),
        failover_manual: ("failover-manual", 0, 77_936, 29, "") => "slow",
        failover_plain: ("failover-plain", 0, 1_621, 22, ""),
        failover_slow: ("failover-slow", 0, 4_491, 22, ""),
        failover_twice: ("failover-twice", 0, 3_506, 20, ""),
        failover_pending: ("failover-pending", 0, 10_424, 25, ""),
        hardened_pending: ("hardened-pending", 0, 24_803, 22, "") => "slow",
        failover_replica_restarts: ("failover-replica-restarts", 0, 5_318, 25, "L4 9"),
        failover_there_and_back: ("failover-there-and-back", 0, 42_943, 50, "S3 25, S9 25") => "long: 1 s",
        hardened_there_and_back: ("hardened-there-and-back", 0, 3_844, 45, ""),
        failover_old_epoch: ("failover-old-epoch", 0, 1_485, 23, "L4 18"),
        hardened_old_epoch: ("hardened-old-epoch", 0, 5_582, 17, ""),
        hardened_two_masters: ("hardened-two-masters", 0, 46_948, 42, "") => "slow",
        failover_import: ("failover-import", 0, 46, 12, "L2 11"),
        failover_lost_votes: ("failover-lost-votes", 1, 17_637, 36, ""),
        replicate_circle: ("replicate-circle", 0, 33, 7, "S11 6"),
        hardened_circle: ("hardened-circle", 0, 382, 13, ""),
        hardened_circle_moved: ("hardened-circle-moved", 0, 22_532, 20, ""),
        hardened_circle_with_data: ("hardened-circle-with-data", 1, 898, 11, ""),
        replicate_empty_chain: ("replicate-empty-chain", 0, 148, 8, "S11 7"),
        hardened_empty_chain: ("hardened-empty-chain", 0, 1_180, 12, ""),
        hardened_three_failovers: ("hardened-three-failovers", 0, 135, 31, ""),
        hardened_foreign_data: ("hardened-foreign-data", 0, 73_477, 34, "") => "slow",
        hardened_woken_master: ("hardened-woken-master", 0, 37_128, 24, "") => "slow",
        hardened_stopped_master: ("hardened-stopped-master", 0, 722, 18, ""),
        hardened_lost_vote: ("hardened-lost-vote", 0, 93, 11, ""),
        failover_replaced_reporter: ("failover-replaced-reporter", 0, 92_284, 20, "S5 3") => "slow",
        failover_forgotten_voter: ("failover-forgotten-voter", 0, 17_932, 21, "S3 4") => "slow",
        hardened_forgotten_voter: ("hardened-forgotten-voter", 0, 6_092, 22, ""),
        failover_demoted_voter: ("failover-demoted-voter", 0, 1_876, 16, "S3 3"),
        hardened_demoted_voter: ("hardened-demoted-voter", 0, 724, 20, ""),
        failover_or_replica_migration: ("failover-or-replica-migration", 0, 135_821, 46, "") => "slow",
        hardened_manual_deaths: ("hardened-manual-deaths", 0, 135_838, 32, "") => "slow",
        failover_two_replicas: ("failover-two-replicas", 0, 41_593, 35, "") => "slow",
        failover_replica_migration: ("failover-replica-migration", 0, 1_016, 21, ""),
        failover_source: ("failover-source", 0, 99_606, 27, "S3 6, S6m 20") => "slow",
        failover_target: ("failover-target", 0, 4_246, 27, "S6m 20"),
        hardened_target: ("hardened-target", 0, 6_644, 21, ""),
        failover_empty_target: ("failover-empty-target", 0, 17, 6, "S6m 5"),
        hardened_empty_target: ("hardened-empty-target", 0, 948, 18, ""),
        hardened_empty_target_returns: ("hardened-empty-target-returns", 0, 2_225, 18, ""),
        hardened_empty_reset: ("hardened-empty-reset", 0, 162, 15, ""),
        hardened_unknown_slots: ("hardened-unknown-slots", 0, 3_042, 17, ""),
        valkey_unknown_slots: ("valkey-unknown-slots", 0, 314, 13, ""),
        valkey_other_shard: ("valkey-other-shard", 0, 48, 16, "S6m 15"),
        valkey_two_masters: ("valkey-two-masters", 0, 1_782, 17, "S3 9"),
        valkey_two_replicas: ("valkey-two-replicas", 0, 36_269, 25, "") => "long: 1 s",
        valkey_promotion_deletes: ("valkey-promotion-deletes", 0, 373, 12, "S10 3"),
        valkey_former_voter: ("valkey-former-voter", 0, 2_608, 16, ""),
        valkey_fd_3_pause: ("valkey-fd-3-pause", 0, 2_980, 15, ""),
        valkey_forgotten_returns: ("valkey-forgotten-returns", 0, 16, 9, "L7 7"),
        valkey_there_and_back: ("valkey-there-and-back", 0, 963, 42, ""),
        valkey_late_fail: ("valkey-late-fail", 0, 32_969, 21, "") => "long: 1 s",
        valkey_taken_address: ("valkey-taken-address", 0, 115_843, 24, "S5 1") => "slow",
        redis_8_power_loss: ("redis-8-power-loss", 0, 10_883, 24, "L1 12, L2 12, L5 9, S10 7, S6 14, S7 13"),
        failover_empty_target_fixed: ("failover-empty-target-fixed", 0, 2_593, 18, ""),
        failover_source_open: ("failover-source-open", 0, 3_164, 27, "L2 15, S6m 15"),
        hardened_source_open: ("hardened-source-open", 0, 6_440, 21, ""),
        failover_target_untold: ("failover-target-untold", 0, 170_550, 23, "L2 15, S6m 15") => "slow",
        hardened_target_told: ("hardened-target-told", 0, 366_020, 34, "") => "slow",
        failover_late_heartbeat: ("failover-late-heartbeat", 0, 1_336, 10, "S11 9"),
        hardened_late_heartbeat: ("hardened-late-heartbeat", 0, 1_072, 12, ""),
        failover_dead_master: ("failover-dead-master", 1, 8_990, 14, ""),
        hardened_dead_master: ("hardened-dead-master", 1, 3_966, 13, ""),
        failover_old_master_dies: ("failover-old-master-dies", 0, 3_007, 16, "L2 10, S11 10"),
        hardened_old_master_dies: ("hardened-old-master-dies", 0, 1_600, 12, ""),
        failover_new_master_dies: ("failover-new-master-dies", 0, 461, 23, "L4 4"),
        hardened_new_master_dies: ("hardened-new-master-dies", 0, 1_279, 17, ""),
        failover_both_replicas: ("failover-both-replicas", 0, 1_223, 19, "S6m 16"),
        failover_back_to_dead_master: ("failover-back-to-dead-master", 1, 107_691, 18, "") => "slow",
        hardened_back_to_dead_master: ("hardened-back-to-dead-master", 1, 128_499, 17, "") => "slow",
        failover_replica_with_slots: ("failover-replica-with-slots", 0, 1_370, 14, "L2 7"),
        failover_moved_key: ("failover-moved-key", 0, 4_246, 27, "S6m 19"),
        hardened_moved_key_two_replicas: ("hardened-moved-key-two-replicas", 0, 10_491, 24, "") => "slow",
        hardened_moved_key: ("hardened-moved-key", 0, 93_224, 23, "") => "slow",
        failover_old_copy: ("failover-old-copy", 0, 7_872, 31, "S6m 20"),
        hardened_replaced_source: ("hardened-replaced-source", 0, 2_808, 15, ""),
        hardened_replaced_empty_source: ("hardened-replaced-empty-source", 0, 162, 10, ""),
        hardened_old_copy: ("hardened-old-copy", 0, 6_948, 23, ""),
        slow_replica_import: ("slow-replica-import", 0, 41_942, 25, "") => "long: 1 s",
        slow_replica_ask: ("slow-replica-ask", 0, 41_748, 25, "") => "long: 1 s",
        slow_replica_setslot: ("slow-replica-setslot", 0, 416_578, 27, "") => "slow",
        slow_replica_departure: ("slow-replica-departure", 0, 1_600, 23, ""),
        failover_unheard_owner: ("failover-unheard-owner", 0, 227_943, 25, "S12 10, S6m 12") => "slow",
        failover_target_owns: ("failover-target-owns", 0, 150_470, 32, "L2 19") => "slow",
        hardened_demoted_source: ("hardened-demoted-source", 0, 6_995, 24, ""),
        hardened_unheard_migration: ("hardened-unheard-migration", 0, 2_747, 22, ""),
        hardened_unreplicated_key: ("hardened-unreplicated-key", 0, 186, 11, ""),
        hardened_replica_reads: ("hardened-replica-reads", 0, 315, 19, ""),
        handover_replica_reads: ("handover-replica-reads", 0, 1_014, 43, ""),
        hardened_manual_reads: ("hardened-manual-reads", 0, 19_166, 25, "") => "slow",
        hardened_equal_successor: ("hardened-equal-successor", 0, 402, 18, ""),
        hardened_unheard_owner: ("hardened-unheard-owner", 0, 75_264, 24, ""),
        failover_late_slot: ("failover-late-slot", 0, 29_690, 25, "S9 10") => "long: 1 s",
        hardened_late_slot: ("hardened-late-slot", 0, 13_241, 26, ""),
        failover_source_leaves: ("failover-source-leaves", 0, 3_281, 21, ""),
        hardened_source_leaves: ("hardened-source-leaves", 0, 4_828, 22, ""),
        failover_taken_address_data: ("failover-taken-address-data", 0, 380, 14, "S6 13"),
        hardened_taken_address_data: ("hardened-taken-address-data", 0, 259, 10, ""),
        hardened_taken_address_lost_fail: ("hardened-taken-address-lost-fail", 0, 13_856, 22, ""),
        failover_address_taken_later: ("failover-address-taken-later", 0, 782, 17, ""),
        hardened_address_taken_later: ("hardened-address-taken-later", 0, 612, 12, ""),
        hardened_outdated_replica: ("hardened-outdated-replica", 0, 2_786, 18, ""),
        hardened_repeated_request: ("hardened-repeated-request", 0, 50_310, 25, "") => "slow",
        failover_equal_takeover: ("failover-equal-takeover", 0, 4_722, 14, "S6m 9"),
        hardened_equal_takeover: ("hardened-equal-takeover", 0, 944, 13, ""),
        hardened_import: ("hardened-import", 0, 68, 8, ""),
        replicate_chain: ("replicate-chain", 0, 329, 10, "S11 6"),
        failover_chain: ("failover-chain", 0, 7_794, 18, ""),
        failover_chain_valkey: ("failover-chain-valkey", 0, 510, 15, ""),
        failover_chain_stays: ("failover-chain-stays", 0, 5_724, 18, ""),
        failover_chain_behind: ("failover-chain-behind", 0, 7_884, 18, "S11 9"),
        failover_chain_kept: ("failover-chain-kept", 0, 8_802, 18, "L2 9"),
        fd_forgotten_voter: ("fd-forgotten-voter", 0, 273, 15, "S5 4"),
        hardened_forgotten_reporter: ("hardened-forgotten-reporter", 0, 98, 8, ""),
        hardened_slotless: ("hardened-slotless", 0, 26, 7, ""),
        hardened_restart: ("hardened-restart", 0, 72, 8, ""),
        hardened_late_votes: ("hardened-late-votes", 0, 17_696, 26, "") => "slow",
        gossip_reset_replica: ("gossip-reset-replica", 0, 20, 6, "L2 3"),
        hardened_reset_replica: ("hardened-reset-replica", 0, 622, 14, ""),
        gossip_handshake_expires: ("gossip-handshake-expires", 0, 45, 10, ""),
        hardened_handshake_expires: ("hardened-handshake-expires", 0, 142, 15, ""),
        hardened_removed: ("hardened-removed", 0, 406, 17, ""),
        hardened_forgotten_stays_out: ("hardened-forgotten-stays-out", 0, 3, 3, ""),
        hardened_meet: ("hardened-meet", 1, 20_476, 23, ""),
        hardened_without_importing: ("hardened-without-importing", 1, 1_657, 11, ""),
        hardened_late_claim: ("hardened-late-claim", 0, 178, 11, ""),
        hardened_old_import: ("hardened-old-import", 0, 277, 12, ""),
        hardened_power: ("hardened-power", 0, 18_011, 22, "S6 11, S7 8, S8 9"),
        hardened_moved: ("hardened-moved", 1, 34, 6, ""),
        hardened_lost_ping: ("hardened-lost-ping", 0, 104, 9, ""),
        hardened_power_loss_after_takeover: ("hardened-power-loss-after-takeover", 0, 936, 18, "L5 8, S7 11"),
        hardened_power_together: ("hardened-power-together", 0, 2_900, 24, "S7 8"),
        hardened_power_2_slots: ("hardened-power-2-slots", 0, 100_712, 34, "S7 8") => "long: 2 s",
        hardened_stale_header: ("hardened-stale-header", 1, 18_040, 16, ""),
        hardened_new_epoch: ("hardened-new-epoch", 1, 117_628, 18, "") => "slow",
        hardened_late_header: ("hardened-late-header", 1, 8_749, 16, ""),
        hardened_reopened: ("hardened-reopened", 0, 307, 34, ""),
        hardened_round_trip: ("hardened-round-trip", 0, 67_090, 42, "") => "slow",
        hardened_source_rises: ("hardened-source-rises", 0, 2_463, 18, "S6 10"),
        hardened_rises_and_reopened: ("hardened-rises-and-reopened", 1, 29_298, 31, "") => "slow",
        hardened_bystander: ("hardened-bystander", 0, 15_441, 25, ""),
        hardened_deleted_slot: ("hardened-deleted-slot", 1, 693, 10, ""),
        hardened_late_epoch: ("hardened-late-epoch", 0, 66, 8, ""),
        hardened_misplaced_key: ("hardened-misplaced-key", 0, 4, 4, ""),
        hardened_lost_keys: ("hardened-lost-keys", 0, 107, 10, ""),
        hardened_old_data: ("hardened-old-data", 0, 334, 12, "S10 3, S6 4"),
        mixed_without_importing_source: ("mixed-without-importing-source", 1, 2_392, 13, "L1 6, L2 6, S9 1"),
        mixed_without_importing_target: ("mixed-without-importing-target", 1, 4_444, 15, ""),
        mixed_meet_first: ("mixed-meet-first", 1, 20_536, 22, ""),
        mixed_meet_second: ("mixed-meet-second", 1, 3_107, 18, "L2 11"),
        mixed_power_source: ("mixed-power-source", 0, 16_435, 22, "S6 12, S7 9, S8 10"),
        mixed_power_target: ("mixed-power-target", 0, 56_542, 26, "S10 9, S6 11, S7 8, S8 10, S9 7") => "slow",
        mixed_ring_source: ("mixed-ring-source", 0, 82_823, 29, "L1 16, L2 16, S10 12, S6 17") => "long: 2 s",
        liar_votes_twice: ("liar-votes-twice", 0, 121_411, 35, "S2 4") => "slow",
        liar_votes_twice_hardened: ("liar-votes-twice-hardened", 0, 111_591, 26, "S2 4") => "slow",
        liar_sends_its_vote_twice: ("liar-sends-its-vote-twice", 0, 2_656, 17, "S3 4"),
        liar_sends_its_vote_twice_hardened: ("liar-sends-its-vote-twice-hardened", 0, 1_936, 13, ""),
        liar_forgets_its_vote: ("liar-forgets-its-vote", 0, 53_253, 25, "") => "long: 1 s",
        liar_forgets_its_vote_hardened: ("liar-forgets-its-vote-hardened", 0, 38_748, 25, "") => "slow",
        liar_votes_for_two_shards: ("liar-votes-for-two-shards", 0, 17_128, 23, ""),
        liar_votes_for_two_shards_hardened: ("liar-votes-for-two-shards-hardened", 0, 23_100, 24, "") => "slow",
        liar_says_fail: ("liar-says-fail", 0, 90_056, 25, "S5 3, S6 21") => "slow",
        liar_says_fail_hardened: ("liar-says-fail-hardened", 0, 162_440, 26, "S5 3, S6 18") => "slow",
        liar_old_data: ("liar-old-data", 0, 2_560, 14, "S6 13"),
        liar_old_data_hardened: ("liar-old-data-hardened", 0, 4_096, 14, ""),
        liar_old_data_away_hardened: ("liar-old-data-away-hardened", 0, 29_696, 17, "") => "slow",
        liar_old_backup: ("liar-old-backup", 0, 232, 10, "L1 9, S11 9, S6 9"),
        liar_old_slots: ("liar-old-slots", 0, 150, 11, "L1 7, L2 7, S6 7"),
        liar_old_slots_hardened: ("liar-old-slots-hardened", 0, 2, 2, "L1 1, S6 1"),
        shard_chain: ("shard-chain", 0, 1_502, 18, ""),
        shard_chain_hardened: ("shard-chain-hardened", 0, 1_993, 14, ""),
        shard_clocks_set_back: ("shard-clocks-set-back", 0, 5_258, 20, ""),
        shard_election_during_sync: ("shard-election-during-sync", 0, 803, 20, ""),
        shard_first_replica: ("shard-first-replica", 0, 743, 24, "S6 17"),
        shard_forced_during_sync: ("shard-forced-during-sync", 0, 6_584, 25, ""),
        shard_interrupted_sync: ("shard-interrupted-sync", 0, 6_204, 17, ""),
        shard_lossy_failover: ("shard-lossy-failover", 0, 113, 12, ""),
        shard_lossy_failover_sibling: ("shard-lossy-failover-sibling", 0, 91, 12, ""),
        shard_manual_failover: ("shard-manual-failover", 0, 10_761, 23, ""),
        shard_manual_failover_no_files: ("shard-manual-failover-no-files", 0, 960, 25, ""),
        shard_manual_failover_restart: ("shard-manual-failover-restart", 0, 2_134, 21, ""),
        shard_master_syncs: ("shard-master-syncs", 0, 90, 9, ""),
        shard_moved_key: ("shard-moved-key", 0, 19_338, 28, "") => "slow",
        shard_old_backup: ("shard-old-backup", 0, 56, 6, ""),
        shard_restart: ("shard-restart", 0, 1_150, 12, ""),
        shard_restart_after_promotion: ("shard-restart-after-promotion", 0, 16_149, 25, "S18 16"),
        shard_restart_append_only: ("shard-restart-append-only", 0, 2_612, 17, ""),
        shard_restart_both: ("shard-restart-both", 0, 1_892, 17, ""),
        shard_restart_no_files: ("shard-restart-no-files", 0, 623, 15, ""),
        shard_restart_power: ("shard-restart-power", 0, 2_003, 13, ""),
        shard_restart_redis: ("shard-restart-redis", 0, 135, 10, "S18 8"),
        shard_restart_two_replicas: ("shard-restart-two-replicas", 0, 3_989, 17, ""),
        shard_silent_replica: ("shard-silent-replica", 0, 9_504, 20, "") => "slow",
        shard_takeover: ("shard-takeover", 0, 1_683, 16, ""),
        shard_two_replicas: ("shard-two-replicas", 0, 3_693, 26, ""),
        shard_two_replicas_any_order: ("shard-two-replicas-any-order", 0, 40_848, 26, "S18 16") => "slow",
        shard_unheard_winner: ("shard-unheard-winner", 0, 1_056, 19, "S6 15"),
        redis8_replica_circle: ("redis8-replica-circle", 1, 3_472, 12, ""),
        upgrade_failover: ("upgrade-failover", 1, 1_541, 18, ""),
        valkey_no_one: ("valkey-no-one", 0, 5, 4, ""),
        valkey_circle: ("valkey-circle", 0, 157, 11, ""),
        valkey_demotion_dropped: ("valkey-demotion-dropped", 0, 39, 11, "L4 9"),
        valkey_empty_shard: ("valkey-empty-shard", 1, 288, 9, ""),
        valkey_failover: ("valkey-failover", 0, 2_172, 14, ""),
        valkey_replica_forgets_slot: ("valkey-replica-forgets-slot", 0, 48_492, 32, "S6m 13"),
        valkey_target_fails: ("valkey-target-fails", 0, 1_366, 17, ""),
        redis8_half_promoted: ("redis8-half-promoted", 0, 70, 9, "S16 3"),
        valkey_own_ping: ("valkey-own-ping", 1, 1_392, 11, "S16 3"),
        redis8_forget_missed: ("redis8-forget-missed", 1, 151, 11, "L7 4"),
        redis8_forget_spreads: ("redis8-forget-spreads", 1, 72, 8, ""),
        redis8_epoch_goes_back: ("redis8-epoch-goes-back", 0, 167_860, 34, "S10 9, S4 8, S6 17") => "long: 4 s",
        upgrade_migration: ("upgrade-migration", 1, 121_026, 23, "") => "long: 3 s",
        valkey_import_claims: ("valkey-import-claims", 1, 22_655, 28, "S10 14, S6 15"),
        valkey_last_slot: ("valkey-last-slot", 0, 7_936, 24, ""),
        handover_cancel: ("handover-cancel", 0, 3_606, 44, ""),
        handover_chain: ("handover-chain", 0, 433, 35, ""),
        handover_clients: ("handover-clients", 0, 1_244, 19, ""),
        handover_crash_and_cancel: ("handover-crash-and-cancel", 0, 14_389, 28, ""),
        handover_crossing: ("handover-crossing", 0, 1_550, 38, ""),
        handover_cut: ("handover-cut", 0, 3_993, 27, ""),
        handover_last_slot: ("handover-last-slot", 0, 10_059, 34, ""),
        handover_lost_streams: ("handover-lost-streams", 0, 18_544, 45, "") => "slow",
        handover_new_epoch: ("handover-new-epoch", 0, 3_742, 23, ""),
        handover_one_master: ("handover-one-master", 0, 3_394, 43, ""),
        handover_same_slot: ("handover-same-slot", 0, 3_237, 21, ""),
        handover_setslot: ("handover-setslot", 0, 791, 20, ""),
        handover_source_failover: ("handover-source-failover", 0, 16_970, 58, ""),
        handover_stale_header: ("handover-stale-header", 1, 20_896, 22, ""),
        handover_time_limit: ("handover-time-limit", 0, 14_006, 25, ""),
        handover_twin_crash_2_slots: ("handover-twin-crash-2-slots", 0, 6_958, 29, ""),
        handover_twin_crash: ("handover-twin-crash", 0, 6_958, 29, ""),
        handover_twin_power_2_slots: ("handover-twin-power-2-slots", 0, 6_958, 29, ""),
        handover_twin_power: ("handover-twin-power", 0, 6_958, 29, ""),
        handover_twin_retry: ("handover-twin-retry", 0, 1_444, 31, ""),
        handover_twin_ring: ("handover-twin-ring", 0, 7_520, 36, ""),
        handover_twin_takeover: ("handover-twin-takeover", 0, 12_817, 27, ""),
        handover_twin_two_operators: ("handover-twin-two-operators", 0, 15_555, 22, ""),
        handover_two_crashes: ("handover-two-crashes", 0, 15_153, 29, ""),
        handover_two_time_limits: ("handover-two-time-limits", 0, 7_175, 26, ""),
        handover: ("handover", 0, 1_014, 43, ""),
        handover_replicas_ring: ("handover-replicas-ring", 0, 121_763, 165, "") => "slow",
        handover_twin_full_disk: ("handover-twin-full-disk", 0, 48_109, 35, "") => "slow",
        handover_replicas_last_slot_death: ("handover-replicas-last-slot-death", 0, 28_294, 136, "") => "slow",
        handover_replicas_last_slot: ("handover-replicas-last-slot", 0, 28_651, 79, "") => "slow",
        handover_replicas_failover: ("handover-replicas-failover", 0, 98_877, 105, "") => "slow",
        handover_long_cut: ("handover-long-cut", 0, 85_289, 111, "") => "slow",
        handover_replicas_empty_target: ("handover-replicas-empty-target", 0, 17_980, 84, "") => "slow",
        handover_replicas_chain: ("handover-replicas-chain", 0, 36_766, 119, "") => "slow",
        handover_replicas_cancel: ("handover-replicas-cancel", 0, 18_885, 72, "") => "slow",
        handover_and_back: ("handover-and-back", 1, 57_003, 38, "") => "slow",
        handover_late_claim: ("handover-late-claim", 1, 34_396, 27, "") => "slow",
        handover_taken_back: ("handover-taken-back", 0, 15_606, 45, "") => "slow",
        handover_onward: ("handover-onward", 0, 20_732, 51, "") => "slow",
        handover_crash: ("handover-crash", 0, 46_223, 47, "") => "slow",
        handover_early_tidy: ("handover-early-tidy", 0, 77_457, 31, "") => "slow",
        handover_empty_target: ("handover-empty-target", 0, 30_193, 48, "") => "slow",
        handover_power_loss: ("handover-power-loss", 0, 76_578, 30, "") => "slow",
        handover_replica_dies: ("handover-replica-dies", 0, 21_459, 46, "") => "slow",
        handover_ring: ("handover-ring", 0, 69_988, 49, "") => "slow",
        handover_slow_replica: ("handover-slow-replica", 0, 84_967, 54, "") => "slow",
        handover_source_and_replica_die: ("handover-source-and-replica-die", 0, 90_962, 59, "") => "slow",
        handover_source_dies: ("handover-source-dies", 0, 91_809, 59, "") => "slow",
        handover_source_forced: ("handover-source-forced", 0, 37_643, 47, "") => "slow",
        handover_target_dies: ("handover-target-dies", 0, 1_388_721, 60, "") => "long: 180 s",
        handover_target_failover: ("handover-target-failover", 0, 34_596, 57, "") => "slow",
        handover_target_forced: ("handover-target-forced", 0, 41_764, 46, "") => "slow",
        handover_twin_abort: ("handover-twin-abort", 0, 36_017, 26, "") => "slow",
        handover_snapshots: ("handover-snapshots", 0, 6_980, 35, ""),
        handover_append_only: ("handover-append-only", 0, 6_289, 34, ""),
        handover_restart_copies: ("handover-restart-copies", 0, 4_319, 58, ""),
        handover_replicas_streams: ("handover-replicas-streams", 0, 4_797, 75, "") => "slow",
        handover_journal: ("handover-journal", 0, 52_560, 37, "") => "slow",
        handover_journal_shard: ("handover-journal-shard", 0, 141_004, 87, "") => "long: 30 s",
        handover_replicas_snapshots: ("handover-replicas-snapshots", 0, 29_276, 96, "") => "slow",
        handover_replicas_no_files: ("handover-replicas-no-files", 0, 25_062, 84, "") => "slow",
        handover_streams_death: ("handover-streams-death", 0, 22_165, 100, "") => "slow",
        atomic_valkey_streams: ("atomic-valkey-streams", 0, 16_952, 37, ""),
        atomic_redis_streams: ("atomic-redis-streams", 0, 11_037, 35, ""),
        atomic_redis_late_grant: ("atomic-redis-late-grant", 0, 111_559, 38, "L5 26, S10 20, S6m 27, S7 26") => "slow",
        atomic_redis_taken_back: ("atomic-redis-taken-back", 0, 126_456, 43, "L5 32, S6m 39, S7 32") => "slow",
        atomic_valkey_target_dies: ("atomic-valkey-target-dies", 0, 56_234, 34, "L2 24, S10 12, S6m 23") => "slow",
        atomic_redis_source_failover: ("atomic-redis-source-failover", 0, 72_350, 40, "L5 26, S7 26") => "slow",
        atomic_valkey_after_import: ("atomic-valkey-after-import", 0, 86_673, 40, "L1 27, L2 27, S10 22, S6 27") => "slow",
        atomic_redis_after_import: ("atomic-redis-after-import", 0, 56_330, 37, "S10 20, S6 26, S8 26") => "slow",
        fd_3_crash_pause: ("fd-3-crash-pause", 1, 689_169, 24, "") => "long: 15 s",
        fd_3_2_pauses: ("fd-3-2-pauses", 0, 651_987, 26, "") => "long: 15 s",
        fd_3_pause_cut_out: ("fd-3-pause-cut-out", 0, 563_927, 26, "") => "long: 10 s",
        fd_3_pause_cut_in: ("fd-3-pause-cut-in", 0, 555_639, 26, "") => "long: 10 s",
        failover_two_masters: ("failover-two-masters", 0, 132_641, 52, "L4 32") => "long: 5 s",
        migration_resume: ("migration-resume", 2, 2_117_850, 25, "") => "long: 15 s",
        migration_abort: ("migration-abort", 1, 3_188_075, 31, "S6 8, S7 6, S8 7") => "long: 25 s",
        gossip_3_chain: ("gossip-3-chain", 1, 445_063, 31, "L2 21") => "long: 10 s",
        gossip_3_chain_late: ("gossip-3-chain-late", 0, 575_637, 34, "L2 21") => "long: 10 s",
        fd_3_pause: ("fd-3-pause", 1, 443_964, 23, "") => "long: 10 s",
        fd_3_cut_both: ("fd-3-cut-both", 0, 204_158, 26, "") => "long: 5 s",
        fd_3_2_cuts_out: ("fd-3-2-cuts-out", 0, 150_635, 26, "") => "long: 5 s",
        fd_3_2_cuts_in: ("fd-3-2-cuts-in", 0, 156_847, 26, "") => "long: 5 s",
        migration_retry: ("migration-retry", 1, 1_534_649, 30, "S6 9, S7 6, S8 7") => "long: 10 s",
        migration_no_replace: ("migration-no-replace", 1, 1_354_187, 30, "S7 6, S8 7") => "long: 10 s",
        migration_two_operators: ("migration-two-operators", 0, 1_525_571, 30, "L1 16, L2 8, L5 8, S10 10, S6 13, S8 15") => "long: 10 s",
        migration_power_2_keys: ("migration-power-2-keys", 0, 283_865, 29, "S10 10, S14 7, S6 9, S7 9, S8 11, S9 8") => "long: 5 s",
        migration_power_2_slots: ("migration-power-2-slots", 0, 1_005_520, 41, "L1 23, L2 23, S6 23, S7 9, S9 10") => "long: 10 s",
        failover: ("failover", 0, 409_910, 30, "") => "long: 10 s",
        failover_return: ("failover-return", 0, 566_390, 36, "") => "long: 10 s",
        failover_lost_and_late_votes: ("failover-lost-and-late-votes", 1, 345_213, 48, "S3 13") => "long: 5 s",
        failover_power_loss: ("failover-power-loss", 0, 208_896, 39, "S3 10") => "long: 5 s",
        failover_other_shard: ("failover-other-shard", 0, 598_146, 31, "S6m 25") => "long: 10 s",
        hardened_other_shard: ("hardened-other-shard", 0, 404_512, 34, "") => "long: 10 s",
        failover_power_loss_two_replicas: ("failover-power-loss-two-replicas", 0, 408_528, 28, "") => "long: 10 s",
        failover_taken_address: ("failover-taken-address", 0, 524_300, 34, "L4 5") => "long: 10 s",
        hardened_taken_address: ("hardened-taken-address", 0, 942_352, 31, "") => "long: 20 s",
        failover_unsaved_vote: ("failover-unsaved-vote", 0, 440_692, 28, "S2 6") => "long: 10 s",
        hardened_reset_voter: ("hardened-reset-voter", 0, 450_886, 28, "") => "long: 10 s",
        failover_reset_voter: ("failover-reset-voter", 0, 347_789, 30, "") => "long: 5 s",
        failover_there_and_back_restart: ("failover-there-and-back-restart", 0, 423_431, 52, "S3 25, S9 25") => "long: 10 s",
        hardened_without_data: ("hardened-without-data", 0, 494_158, 27, "") => "long: 10 s",
        liar_old_backup_hardened: ("liar-old-backup-hardened", 0, 628_456, 28, "") => "long: 15 s",
        failover_manual_restart: ("failover-manual-restart", 0, 123_634, 28, "S6m 23") => "long: 5 s",
        hardened_manual_restart: ("hardened-manual-restart", 0, 224_630, 26, "") => "long: 5 s",
        hardened_ring: ("hardened-ring", 0, 32_303, 27, "") => "slow",
        hardened_to_and_fro: ("hardened-to-and-fro", 0, 29_893, 46, "") => "slow",
        two_operators_fight: ("two-operators-fight", 0, 1_261_823, 37, "") => "long: 25 s",
        mixed_ring_target: ("mixed-ring-target", 0, 32_303, 27, "") => "slow",
        handover_stall_and_death: ("handover-stall-and-death", 0, 286_356, 52, "") => "long: 40 s",
        handover_two_deaths: ("handover-two-deaths", 0, 103_380, 70, "") => "long: 20 s",
        gossip_contend: ("gossip-contend", 2, 7_127_284, 28, "L1 10, L2 10") => "long: 140 s",
        gossip_4_chain: ("gossip-4-chain", 0, 3_272_532, 41, "") => "long: 70 s",
        gossip_collision_4: ("gossip-collision-4", 1, 2_082_021, 17, "") => "long: 40 s",
        fd_5_2_crashes: ("fd-5-2-crashes", 0, 2_039_340, 29, "") => "long: 240 s",
        views_switched_off: ("views-switched-off", 0, 491, 36, ""),
        views_auto_replica: ("views-auto-replica", 0, 219, 29, ""),
        views_two_nodes: ("views-two-nodes", 0, 2_603, 31, ""),
        views_four_voters: ("views-four-voters", 0, 2_399, 37, ""),
    }
    further {
        handover_any_long_fault: ("handover-any-long-fault", 0, 422_765, 89, "") => "long: 60 s",
        handover_any_short_fault: ("handover-any-short-fault", 0, 771_640, 71, "") => "long: 110 s",
        handover_any_two_short_faults: ("handover-any-two-short-faults", 0, 1_651_661, 83, "") => "long: 250 s",
        handover_long_and_short_fault: ("handover-long-and-short-fault", 0, 1_472_647, 108, "") => "long: 220 s",
        fd_5_crash_late: ("fd-5-crash-late", 1, 609_849, 24, "") => "long: 70 s",
        fd_5_death_pause: ("fd-5-death-pause", 0, 433_077, 30, "") => "long: 50 s",
        fd_5_death_cut_out: ("fd-5-death-cut-out", 0, 433_075, 30, "") => "long: 50 s",
        fd_5_death_cut_in: ("fd-5-death-cut-in", 0, 433_078, 30, "") => "long: 50 s",
        fd_5_2_pauses: ("fd-5-2-pauses", 0, 493_870, 31, "") => "long: 60 s",
        fd_5_pause_cut_out: ("fd-5-pause-cut-out", 0, 939_171, 31, "") => "long: 110 s",
        fd_5_pause_cut_in: ("fd-5-pause-cut-in", 0, 939_174, 31, "") => "long: 110 s",
        fd_5_2_cuts_out: ("fd-5-2-cuts-out", 0, 466_547, 31, "") => "long: 60 s",
        fd_5_2_cuts_in: ("fd-5-2-cuts-in", 0, 466_550, 31, "") => "long: 60 s",
        fd_5_cut_both: ("fd-5-cut-both", 0, 911_851, 31, "") => "long: 110 s",
        gossip_3_ring: ("gossip-3-ring", 0, 7_652_663, 36, "") => "long: 160 s",
        gossip_3_restart: ("gossip-3-restart", 0, 6_494_540, 40, "L2 11") => "long: 130 s",
        migration_crash_2_slots_client: ("migration-crash-2-slots-client", 0, 14_360_361, 38, "S6 12, S7 9, S8 10") => "long: 110 s",
        migration_power_2_slots_client: ("migration-power-2-slots-client", 0, 35_871_722, 42, "L1 19, L2 19, S10 10, S6 12, S7 9, S8 11, S9 8") => "long: 290 s",
        failover_second_promotion: ("failover-second-promotion", 0, 4_313_211, 38, "L2 16, S11 16") => "long: 90 s",
        hardened_second_promotion: ("hardened-second-promotion", 0, 10_414_398, 39, "") => "long: 200 s",
        failover_there_and_back_deaths: ("failover-there-and-back-deaths", 0, 5_132_826, 51, "L2 26, S3 22, S9 22") => "long: 100 s",
        hardened_there_and_back_deaths: ("hardened-there-and-back-deaths", 0, 10_021_889, 52, "") => "long: 200 s",
        views_gate: ("views-gate", 0, 53_919, 41, "") => "slow",
        views_ballot: ("views-ballot", 0, 18_945, 35, "") => "slow",
        views_reads: ("views-reads", 0, 84_007, 47, "") => "slow",
        views_restart: ("views-restart", 0, 38_700, 50, "") => "slow",
        views_first_view: ("views-first-view", 0, 17_068, 213, "") => "slow",
        views_recovery_from_power: ("views-recovery-from-power", 0, 15_756, 73, "") => "slow",
        views_ordinary_no_fault: ("views-ordinary-no-fault", 0, 12_155, 133, "") => "slow",
        views_power: ("views-power", 0, 49_071, 51, "") => "long: 6 s",
        views_two_views: ("views-two-views", 0, 37_466, 56, "") => "long: 4 s",
        views_three_members: ("views-three-members", 0, 19_925, 83, "") => "long: 5 s",
        views_power_with_fsync: ("views-power-with-fsync", 0, 29_294, 50, "") => "long: 4 s",
        views_memory: ("views-memory", 0, 58_070, 46, "") => "long: 5 s",
        views_auto_power: ("views-auto-power", 0, 61_023, 161, "") => "long: 10 s",
        views_cut: ("views-cut", 0, 63_423, 78, "") => "long: 8 s",
        views_weights: ("views-weights", 0, 64_732, 84, "") => "long: 7 s",
        views_joining: ("views-joining", 0, 132_173, 31, "") => "long: 13 s",
        views_power_failover_power: ("views-power-failover-power", 0, 102_560, 112, "") => "long: 13 s",
        views_master_syncs: ("views-master-syncs", 0, 140_312, 67, "") => "long: 15 s",
        views_rivals: ("views-rivals", 0, 383_583, 56, "") => "long: 40 s",
        views_power_without_boot_id: ("views-power-without-boot-id", 0, 373_642, 54, "") => "long: 45 s",
        views_all_orders: ("views-all-orders", 0, 2_019_827, 43, "") => "long: 220 s",
        views_recovery: ("views-recovery", 0, 126_264, 127, "") => "long: 20 s",
        views_handover: ("views-handover", 0, 371_753, 243, "") => "long: 110 s",
        views_handover_recovery: ("views-handover-recovery", 0, 59_182, 254, "") => "long: 20 s",
        views_ordinary_failure: ("views-ordinary-failure", 0, 65_491, 261, "") => "long: 30 s",
        views_ordinary_partition: ("views-ordinary-partition", 0, 131_120, 423, "") => "long: 60 s",
        views_ordinary_restart: ("views-ordinary-restart", 0, 72_617, 317, "") => "long: 30 s",
    }
}

/// Large worlds with a smaller bound, at which they still show their violations. These run every
/// day.
const SMALLER: [Row; 5] = [
    ("fd-3-crash-pause", 0, 8_178, 18, ""),
    ("gossip-contend", 1, 207_387, 22, "L1 10, L2 10"),
    ("gossip-collision-4", 0, 34_449, 16, ""),
    ("migration-abort", 0, 59_795, 25, "S6 8, S7 6, S8 7"),
    ("migration-resume", 1, 126_750, 23, ""),
];

#[test]
#[ignore = "slow"]
fn large_worlds_have_their_counts_at_a_smaller_bound() {
    SMALLER.into_iter().for_each(compare);
}

/// Worlds that never come to rest in some runs: two nodes send each other messages without end.
const ENDLESS: [&str; 1] = ["migration-bystander"];

/// Returns the violated properties, each with the number of steps.
fn violated(findings: &Findings) -> String {
    let properties = findings.results.iter().filter(|it| it.asks.is_none());
    Vec::from_iter(properties.filter_map(|it| Some(format!("{} {}", it.name, it.steps?)))).join(", ")
}

fn compare((name, stale, states, depth, violated): Row) {
    let mut scenario = built_in(name);
    scenario.stale_headers = stale;
    // Only a node with a seeded fault may break a promise. The promises add no states.
    let is_sound = scenario.mutation.is_none() && scenario.nodes.iter().all(|node| node.mutation.is_none());
    let is_quick = QUICK.contains(&(name, true));
    let e = explore(if is_sound && is_quick && !scenario.linearizable {
        scenario.with_promises()
    } else {
        scenario
    });
    assert!(e.report.complete(), "{name}: explored to the end, {:?}", e.report.bounds);
    assert_eq!((e.report.states, e.report.depth), (states, depth), "{name}: states and depth");
    assert!(e.report.quiescent_not_bottom.is_none(), "{name}: every quiescent state is a bottom");
    let endless = usize::from(ENDLESS.contains(&name));
    assert_eq!(e.report.bottoms.larger.len(), endless, "{name}: bottoms of more than one state");
    // If no fair step is possible any more, no node or client may wait, and no message may be under
    // way.
    assert_eq!(
        (e.report.bottoms.stuck, e.report.bottoms.unjudged),
        (0, 0),
        "{name}: every bottom is at rest"
    );
    let untried: Vec<String> = e.world.untried().into_keys().collect();
    let wanted: Vec<String> = e.world.scenario().untried.iter().cloned().collect();
    assert_eq!(untried, wanted, "{name}: everything that it asks for is tried");
    let findings = e.world.findings(&e.report);
    assert_eq!(self::violated(&findings), violated, "{name}: violated, in so many steps");
    for (property, expect) in &e.world.scenario().expect {
        assert_eq!(
            e.steps(property).is_some(),
            *expect == Expect::Violated,
            "{name}: {property} as it expects"
        );
    }
    for question in e.world.questions() {
        let found = e.steps(&question.name).is_some();
        assert!(question.expected.is_none_or(|expected| expected == found), "{name}: {}", question.name);
    }
    if stale == built_in(name).stale_headers {
        counterexamples::compare(&e, &findings);
    }
}

/// Threads number the contents of nodes and messages in the order in which they find them. That
/// must not change a counterexample.
#[test]
#[ignore = "slow"]
fn a_counterexample_is_the_same_with_any_number_of_threads() {
    for name in ["gossip-2-reset", "migration-crash", "migration-ring", "failover-late-votes"] {
        let told = [1, 2, 4].map(|threads| {
            let e = explore_with(built_in(name), threads);
            e.violated().into_iter().map(|property| counterexamples::text(&e, property)).collect::<Vec<_>>()
        });
        assert!(!told[0].is_empty(), "{name} violates something");
        assert_eq!(told[0], told[1], "{name}: 1 and 2 threads");
        assert_eq!(told[0], told[2], "{name}: 1 and 4 threads");
    }
}

#[test]
fn every_built_in_scenario_is_in_the_ledger() {
    for (name, _) in BUILT_IN {
        let scenario = built_in(name);
        assert_eq!(scenario.name, *name);
        assert_eq!(scenario.long, !LEDGER.iter().any(|r| r.0 == *name), "{name}: every day, or not");
        let mut rows = LEDGER.iter().chain(FURTHER).filter(|r| r.0 == *name).map(|r| r.1);
        assert_eq!(
            rows.next(),
            Some(scenario.stale_headers),
            "{name}: the bound that ships is in the ledger"
        );
        assert_eq!(rows.collect::<Vec<u8>>(), scenario.also_with, "{name}: further bounds");
    }
}

#[test]
fn a_stored_state_is_loaded_again() {
    let e = explore(built_in("gossip-2-reset"));
    let path = &e.report.counterexample("L2").expect("violated").path;
    let parts = Parts::new();
    for step in &path.steps {
        let pair = e.world.store(&parts, &step.state);
        assert_eq!(e.world.load(&parts, pair), step.state);
    }
}
