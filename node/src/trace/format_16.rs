//! Reads the records of the formats 15 and 16. Their rules are a row of values without names, and
//! their state lacks the fields of later formats.

use slotproof_model::{NodeState, Rules};

use super::{Beginning, Decoded, Event, Record, malformed};

/// The names of the values, in their order.
const SWITCHES: &str = "\
    not_claiming old_headers_move_slots del_slot_clears_not_claiming importing_ignores_claims \
    demotion_unbinds_slots replica_header_raises_epoch any_message_raises_epoch update_answers_replicas \
    slotless_masters_report majority_is_counted single_voter_fails_at_once gossip_excludes_receiver \
    gossip_ignores_myself meet_once setslot_last_slot_follows follow_if_all_slots_came \
    follow_masters_master any_heartbeat_moves_replicas setslot_bumps_only_if_importing \
    target_outbids_source restart_opens_slots lost_keys_stay_deleted old_votes_count votes_are_durable \
    elections_wait new_replicas_announce votes_wait_after_takeover replaced_master_yields \
    denial_sends_update replicas_learn_masters_slots former_owners_count replicas_know_open_slots \
    stopped_master_keeps_slots stopped_master_stays_in_shard imports_reach_replicas \
    new_slots_reach_replicas new_shard_needs_data start_asks_peers setslot_fsyncs migrating_tryagain \
    forget_tolerates_blacklisted reset_clears_blacklist size_starts_at_one link_names_sender \
    peers_without_address_fail replicas_check_name unanswered_ping_needs_silence";

/// The position of `Config` among the variants of [`Event`].
const CONFIG_EVENT: u32 = 9;

/// Reads the first record.
pub(super) fn beginning(bytes: &[u8]) -> Decoded<Beginning> {
    let ((version, wall_us, node_timeout_ms), config) = postcard::take_from_bytes(bytes)?;
    let rest = with_names(config)?;
    let (config, state) = postcard::take_from_bytes(&rest)?;
    let state = NodeState::deserialize_format::<_, 16>(&mut postcard::Deserializer::from_bytes(state))?;
    Ok(Beginning { version, wall_us, node_timeout_ms, config, state })
}

/// Reads any later record.
pub(super) fn record(bytes: &[u8]) -> Decoded<Record> {
    match postcard::take_from_bytes::<(u64, u32)>(bytes)? {
        ((at_us, CONFIG_EVENT), config) => {
            Ok(Record { at_us, what: Event::Config(postcard::from_bytes(&with_names(config)?)?) })
        }
        _ => postcard::from_bytes(bytes),
    }
}

/// Rewrites the rules at the start of a configuration in the current layout. Later bytes stay.
fn with_names(config: &[u8]) -> Decoded<Vec<u8>> {
    let (mut rules, mut rest) = (Rules::redis_7_0(), config);
    for name in SWITCHES.split(' ') {
        let on;
        (on, rest) = postcard::take_from_bytes(rest)?;
        Rules::switch(name).ok_or_else(|| malformed(name))?.set(&mut rules, on);
    }
    Ok([&postcard::to_vec(&rules).map_err(malformed)?, rest].concat())
}
