//! The rules of the protocol. Each file holds one part of it, and each rule is in one place only.
//! The comment above a rule is its card: it names the source in Redis, the switches that change the
//! rule, and the worlds that show it.

pub(crate) mod cluster_state;
pub(crate) mod election;
pub(crate) mod empty_shard;
pub(crate) mod epochs;
pub(crate) mod extensions;
pub(crate) mod failure;
pub(crate) mod foreign_keys;
pub(crate) mod gossip;
pub(crate) mod invitation;
pub(crate) mod manual_failover;
pub(crate) mod open_slots;
pub(crate) mod operator;
pub(crate) mod own_rule;
pub(crate) mod own_slots;
pub(crate) mod ownership;
pub(crate) mod publish;
pub(crate) mod receive;
pub(crate) mod replaced_source;
pub(crate) mod replica_migration;
pub(crate) mod replica_reads;
pub(crate) mod saving;
pub(crate) mod shard_ids;
pub(crate) mod shard_roles;
pub(crate) mod step;
