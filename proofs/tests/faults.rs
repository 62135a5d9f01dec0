//! Claim: every property can fail. For each one a seeded fault, which is a broken rule inside the
//! step, is caught. Most tests also check that the property holds in that world without the fault.
//!
//! Each world is a file in `proofs/seeded-faults`, with its counterexample next to it.

use std::sync::Arc;

use slotproof_model::check::scenario::{Expect, Scenario};
use slotproof_model::check::world::World;
use slotproof_model::mutation::Mutation;
use slotproof_proofs::seeded::{self, Caught};
use slotproof_proofs::{Explored, built_in, explore};

/// Returns the scenario with only this property to judge.
fn only(mut scenario: Scenario, property: &str) -> Scenario {
    scenario.expect = [(property.to_string(), Expect::Violated)].into();
    scenario
}

/// Checks that the property holds without the fault of the scenario, and is violated with it.
fn differs(scenario: Scenario, property: &str) -> Explored {
    let broken = only(scenario, property);
    let fault = broken.mutation;
    let sound = explore(Scenario { mutation: None, ..broken.clone() });
    assert_eq!(sound.violated(), [""; 0], "{property} holds without {fault:?}");
    let broken = explore(broken);
    assert_eq!(broken.violated(), [property], "{fault:?} is caught");
    broken
}

/// Compares the world with and without its fault.
fn compared(caught: &Caught) -> Explored {
    differs(caught.scenario(), caught.property)
}

/// Checks that a forgotten effect does harm, because the world executes effects and not the state.
fn consequence(caught: &Caught) -> Explored {
    let broken = only(caught.scenario(), caught.property);
    assert_eq!(explore(Scenario { mutation: None, ..broken.clone() }).violated(), [""; 0]);
    let broken = explore(broken);
    assert_eq!(broken.violated(), ["S16", caught.property], "S16 is judged although it is not named");
    broken
}

/// Explores the world only with its fault.
fn only_broken(caught: &Caught) -> Explored {
    explore(only(caught.scenario(), caught.property))
}

/// Searches a large world up to the first violation.
fn large(caught: &Caught) -> Explored {
    search(caught.scenario(), caught.property, usize::MAX)
}

/// Searches a world up to the first violation of a property, or up to this number of states.
fn search(scenario: Scenario, property: &str, states: usize) -> Explored {
    let world = Arc::new(World::new(only(scenario, property)).expect("a world"));
    let search = world.search().stop_at_violation().max_states(states);
    let report = search.run().expect("a report");
    Explored { world, report }
}

/// Makes each row a test of its own, so that the tests run in parallel. A row has a world and the
/// property that catches its fault. The function before the braces explores the world.
macro_rules! seeded_faults {
    ($($explored:ident { $($test:ident: $world:literal, $property:literal $(=> $reason:tt)?;)* })*) => {
        pub(crate) const CAUGHT: &[Caught] = &[$($(Caught { world: $world, property: $property },)*)*];
        $($(#[test]
        $(#[ignore = $reason])?
        fn $test() {
            let caught = Caught { world: $world, property: $property };
            caught.compare(&$explored(&caught));
        })*)*
    };
}

seeded_faults! {
    compared {
        s3_when_one_vote_is_enough: "one-vote-is-enough", "S3";
        // Only the rules of Redis count the second one.
        s3_when_a_vote_is_sent_twice: "sends-vote-twice", "S3";
        s4_when_a_recorded_epoch_goes_back: "epoch-goes-back", "S4";
        s4_when_a_hard_reset_keeps_the_name: "hard-reset-keeps-name", "S4";
        // With three voters, one report and the node that reads it are a majority already.
        s5_when_one_report_less_than_a_majority_is_enough: "quorum-one-less", "S5" => "slow";
        s5_when_reports_never_expire: "reports-never-expire", "S5";
        s6_when_migrating_deletes_the_keys: "drop-keys-on-migrating", "S6";
        s6_when_migrate_deletes_a_refused_key: "migrate-deletes-on-error", "S6";
        s6_when_set_slot_node_does_not_ask_for_keys: "set-slot-node-ignores-keys", "S6";
        // The master is up, so there is no excuse for a lost write.
        s6_when_a_manual_failover_does_not_wait_for_the_data: "starts-behind", "S6";
        s6m_when_a_manual_failover_does_not_wait_for_the_data: "starts-behind-s6m", "S6m";
        s6m_when_an_import_is_confirmed_at_its_time_limit: "confirms-at-time-limit", "S6m";
        s6m_when_ask_leaves_at_its_time_limit: "confirms-at-time-limit-ask", "S6m";
        s6m_when_a_source_goes_on_at_its_time_limit: "confirms-at-time-limit-departure", "S6m";
        s7_when_migrate_keeps_the_key: "migrate-keeps-key", "S7";
        // MIGRATE keeps the copy at the source, and after the abort clients see it.
        s8_when_migrate_keeps_the_key: "migrate-keeps-key-abort", "S8";
        s9_when_a_new_owner_does_not_rise_above_the_old_one: "bump-to-same-epoch", "S9";
        s10_when_any_claim_takes_a_slot: "claim-at-any-epoch", "S10";
        s10_when_a_new_owner_counts_as_not_claiming: "slot-stays-unclaimed", "S10";
        s11_when_a_claim_of_any_epoch_takes_a_slot: "claim-at-any-epoch-takeover", "S11";
        s11_when_a_replica_moves_to_a_replica: "moves-to-replica", "S11";
        s12_when_a_replica_leaves_a_slot_to_its_master: "takes-not-all-slots", "S12";
        s13_when_a_foreign_node_takes_the_place_of_a_peer: "accepts-foreign-name", "S13";
        s14_when_a_command_runs_with_keys_missing: "serves-with-missing-keys", "S14";
        s15_when_a_promise_is_made_that_was_not_saved: "promises-unsaved", "S15";
        s15_when_a_slot_is_taken_that_was_not_saved: "promises-unsaved-slot", "S15";
        s16_when_writes_are_not_stopped: "forgets-to-stop-writes", "S16";
        s16_when_writes_are_not_resumed: "forgets-to-resume-writes", "S16";
        s16_when_a_timer_is_not_armed: "forgets-to-arm", "S16";
        s16_when_a_timer_is_not_cancelled: "forgets-to-cancel", "S16";
        s16_when_replicas_are_not_told: "forgets-to-tell-replicas", "S16";
        s6_when_slots_are_taken_after_the_snapshot: "takes-slots-after-snapshot", "S6";
        s6_when_slots_are_taken_without_an_epoch: "takes-slots-without-epoch", "S6";
        s16_when_routes_are_not_published: "forgets-routes", "S16";
        s16_when_replication_is_not_switched: "forgets-to-replicate", "S16";
        s16_when_a_new_shard_is_not_noted: "forgets-new-shard", "S16";
        s16_when_the_time_of_an_import_is_not_noted: "forgets-import-time", "S16";
        s6_when_a_replica_takes_over_without_a_link: "takes-over-without-link", "S6";
        s17_when_a_stream_continues_past_its_branch: "continues-past-branch", "S17";
        s18_when_no_offset_is_announced: "announces-no-offset", "S18";
        s18_when_a_replica_hides_its_newer_data: "hides-newer-data", "S18";
        s18_when_files_promise_nothing: "promises-no-write", "S18";
        s18_when_an_empty_replica_is_elected: "elected-while-empty", "S18";
        s18_when_a_replica_loads_during_a_forced_failover: "loads-during-failover", "S18";
        s18_when_a_master_joins_without_its_replica: "joins-without-replica", "S18";
        s19_when_lost_writes_are_overwritten: "overwrites-lost-writes", "S19";
        s19_when_a_former_master_overwrites_its_writes: "overwrites-own-writes", "S19";
        s17_when_a_file_names_the_next_write: "marks-next-write", "S17";
        s6m_when_one_replica_suffices: "one-replica-suffices", "S6m";
        s21_when_a_stopped_master_reads: "reads-while-stopped", "S21";
        s22_when_a_replica_serves_a_slot_that_has_left: "serves-left-slot", "S22";
        s22_when_migrating_deletes_the_keys: "drop-keys-on-migrating-replica", "S22";
        // The source gives the slot away, and the target does not know it. So no node claims it.
        l1_when_set_slot_node_does_not_ask_for_keys: "set-slot-node-ignores-keys", "L1";
        l2_when_meet_is_ignored: "ignore-meet", "L2";
        l2_when_a_rebound_slot_is_lost: "rebind-loses-slot", "L2";
        l2_when_an_added_slot_is_lost: "rebind-loses-slot-added", "L2";
        l2_when_updates_are_ignored: "ignore-updates", "L2";
        l3_when_collisions_are_not_resolved: "no-collision-resolution", "L3";
        l4_when_a_replica_never_asks_for_votes: "never-asks-for-votes", "L4";
        l5_when_stable_closes_nothing: "stable-keeps-open", "L5";
        l6_when_fail_stays_for_ever: "fail-forever", "L6";
        l6_when_pfail_stays_for_ever: "pfail-forever", "L6";
        l7_when_forget_keeps_no_blacklist: "forgets-the-blacklist", "L7";
        l8_when_a_promoted_replica_refuses_psync: "refuses-after-promotion", "L8";
        s23_catches_forgets_to_answer: "forgets-to-answer", "S23";
        s24_catches_forgets_the_blacklist: "forgets-the-blacklist", "S24";
        s25_catches_forgets_to_disconnect: "forgets-to-disconnect", "S25";
        s26_catches_no_collision_resolution: "no-collision-resolution", "S26";
        s27_catches_claim_at_any_epoch: "claim-at-any-epoch", "S27";
        s28_catches_moves_to_replica: "moves-to-replica", "S28";
        s29_catches_promises_unsaved: "promises-unsaved", "S29";
        s30_catches_pfail_forever: "pfail-forever", "S30";
        s31_catches_replicas_report: "replicas-report", "S31";
        s32_catches_half_is_majority: "half-is-majority", "S32";
        s33_catches_never_asks_for_votes: "never-asks-for-votes", "S33";
        s34_catches_votes_without_fail: "votes-without-fail", "S34";
        s35_catches_one_vote_is_enough: "one-vote-is-enough", "S35";
        s36_catches_starts_behind: "starts-behind", "S36";
        s37_catches_serves_while_down: "serves-while-down", "S37";
        s38_catches_replica_serves_writes: "replica-serves-writes", "S38";
        s39_catches_asking_opens_any_slot: "asking-opens-any-slot", "S39";
        s40_catches_stable_keeps_open: "stable-keeps-open", "S40";
        s41_catches_ignores_open_slots: "ignores-open-slots", "S41";
        s42_catches_hard_reset_keeps_name: "hard-reset-keeps-name", "S42";
        s43_catches_stable_keeps_open_unsent: "stable-keeps-open-unsent", "S43";
        l9_catches_half_is_majority: "half-is-majority", "L9";
        l10_catches_never_counts_reports: "never-counts-reports", "L10";
        l11_catches_fail_forever: "fail-forever", "L11";
        l12_catches_ignore_meet: "ignore-meet", "L12";
    }
    consequence {
        s6_when_writes_are_not_stopped: "forgets-to-stop-writes", "S6";
        l4_when_a_timer_is_not_armed: "forgets-to-arm", "L4";
    }
    only_broken {
        // The ledger has the worlds of the hand-over without their faults.
        s6_when_a_handover_has_the_fault_freezes_nothing: "freezes-nothing", "S6";
        s21_when_a_handover_freezes_nothing: "freezes-nothing", "S21";
        s7_when_a_handover_has_the_fault_skips_source_replicas: "skips-source-replicas", "S7" => "slow";
        s6_when_a_handover_has_the_fault_thaws_at_time_limit: "thaws-at-time-limit", "S6";
        s6_when_a_handover_has_the_fault_target_decides_alone: "target-decides-alone", "S6";
        s6_when_a_handover_has_the_fault_breaks_promise: "breaks-promise", "S6";
        s6_when_a_handover_has_the_fault_ignores_accepted_move: "ignores-accepted-move", "S6";
        s6m_when_a_handover_has_the_fault_successor_takes_no_slots: "successor-takes-no-slots", "S6m" => "slow";
        l5_when_a_handover_has_the_fault_successor_keeps_old_copy: "successor-keeps-old-copy", "L5" => "slow";
        s6_when_a_handover_has_the_fault_proposes_before_files: "proposes-before-files", "S6";
        s17_when_a_handover_has_the_fault_continues_behind_journal: "continues-behind-journal", "S17";
        s7_when_a_handover_has_the_fault_forgets_before_files: "forgets-before-files", "S7";
        l1_when_a_handover_has_the_fault_withholds_copy_from_master: "withholds-copy-from-master", "L1";
        // The ledger has this world without the fault.
        s6m_when_setslot_runs_at_its_time_limit: "confirms-at-time-limit-setslot", "S6m" => "slow";
        s1_when_collisions_are_not_resolved: "no-collision-resolution-contend", "S1";
        // Without the fault S6 is violated too, in more steps (H12).
        s6_when_an_importing_node_serves_without_asking: "importing-serves-without-asking", "S6";
    }
    large {
        s10_when_a_handover_has_the_fault_skips_target_replicas: "skips-target-replicas", "S10" => "slow";
        s10_when_a_handover_has_the_fault_record_is_not_durable: "record-is-not-durable", "S10";
        s10_when_a_handover_has_the_fault_ballot_is_not_durable: "ballot-is-not-durable", "S10" => "slow";
        s9_when_a_handover_has_the_fault_stands_in_doubt: "stands-in-doubt", "S9";
        s9_when_a_handover_has_the_fault_takes_slots_while_frozen: "takes-slots-while-frozen", "S9";
        s10_when_a_handover_has_the_fault_forgets_record_early: "forgets-record-early", "S10";
        s2_when_a_master_votes_twice: "votes-twice", "S2";
        s2_when_a_vote_is_not_durable: "vote-is-not-durable", "S2";
        s13_when_gossip_introduces_whoever_lives_there: "gossip-meets-unknown", "S13";
    }
}

/// This world is too large to be explored to its end.
#[test]
#[ignore = "slow"]
fn s2_holds_for_a_while_without_a_fault() {
    let caught = Caught { world: "votes-twice", property: "S2" };
    let sound = Scenario { mutation: None, ..caught.scenario() };
    assert_eq!(search(sound, "S2", 50_000).violated(), [""; 0]);
}

#[test]
fn each_seeded_fault_has_its_files() {
    seeded::compare_names(CAUGHT);
}

/// Checks that the abstractions of a world with five voters do not hide a violation. Exchangeable
/// nodes change their names within a counterexample, so it is not stored.
fn with_five_voters(mut scenario: Scenario, fault: Mutation, property: &str) {
    scenario.mutation = Some(fault);
    differs(scenario, property);
}

#[test]
fn s5_with_five_voters_and_a_death() {
    with_five_voters(built_in("fd-5-crash"), Mutation::QuorumOneLess, "S5");
}

#[test]
fn s5_with_five_voters_and_a_pause() {
    with_five_voters(built_in("fd-5-pause"), Mutation::QuorumOneLess, "S5");
}

#[test]
fn s5_with_five_healthy_voters() {
    let mut s = built_in("fd-5-healthy");
    s.faults.deaths = 0.into();
    s.faults.pauses = 0.into();
    s.faults.cuts_out = 0.into();
    with_five_voters(s, Mutation::QuorumOneLess, "S5");
}

#[test]
fn l6_when_fail_stays_for_ever_with_five_voters() {
    with_five_voters(built_in("fd-5-cut-in"), Mutation::FailForever, "L6");
}
