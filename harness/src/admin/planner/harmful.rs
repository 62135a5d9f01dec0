//! The events that a plan does not try although they are known to do harm. They limit a verdict SAFE, so
//! a short answer names each of them.

pub(super) const LONE_MASTER: &str =
    "a permanent failure of a master without a replica, whose keys are lost anyway";
pub(super) const NEW_LONE_MASTER: &str =
    "a permanent failure of a new master without a replica, which loses the keys that have moved there";
pub(super) const ONE_OF_TWO_MASTERS: &str =
    "a permanent failure of one of only two masters with slots, whose replica no majority can elect";
pub(super) const HALF_OF_VOTERS: &str = "a permanent failure of half of the voters of a job, among them a \
    master that no replica can replace: its slots stay frozen then";
pub(super) const ONLY_COPY: &str = "a permanent failure of the replica, which has the only copy of the keys";
pub(super) const UNREPLACED_MASTER: &str =
    "a permanent failure of the master, whose replica does not replace it by itself";
pub(super) const NEW_MASTER_ENDS: &str = "a crash of a new master before the former one has connected to \
    it: the shard is down until the former one gets failover --force (H57)";
pub(super) const PARTNER_ENDS: &str = "a permanent failure of the other master of an open slot, which can \
    hide or lose the keys that have moved: finish the move first";
pub(super) const EXPIRED_PAUSE: &str =
    "a pause of the writes that expires while both masters run, which loses writes (H03; --cuts 1 tries it)";
pub(super) const LATE_CANCEL: &str =
    "CANCELSLOTMIGRATIONS after the source has granted the slots, which loses writes (H03)";
pub(super) const NO_MAJORITY: &str =
    "crashes that leave no majority of the masters: the cluster is down then in any case";
pub(super) const NOT_ON_DISK: &str = "data that was not on disk: a power failure destroys it in any case";
pub(super) const MISSED_BATCH: &str = "a command such as INCR that creates a key again at the successor of a target, before the journal has restored it";
pub(super) const OLD_NOTE: &str = "a stale heartbeat of an earlier move of these slots, which can cost a slot on Redis 7.0.13 to 7.2.3 (H45)";
/// What no command can notice, so that it reports success.
pub(super) const UNNOTICED: &str =
    "a loss just before or after the command, by lost data files, or by another program in the shard";

const ALL: &[&str] = &[
    LONE_MASTER,
    NEW_LONE_MASTER,
    ONE_OF_TWO_MASTERS,
    HALF_OF_VOTERS,
    ONLY_COPY,
    UNREPLACED_MASTER,
    NEW_MASTER_ENDS,
    PARTNER_ENDS,
    EXPIRED_PAUSE,
    LATE_CANCEL,
    NO_MAJORITY,
    NOT_ON_DISK,
    MISSED_BATCH,
    OLD_NOTE,
    UNNOTICED,
];

/// Whether an entry of `not_tried` is one of these events. A count may follow it.
pub(super) fn includes(entry: &str) -> bool {
    ALL.iter().any(|event| entry.starts_with(event))
}
