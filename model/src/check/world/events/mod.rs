//! What can happen in a world: the steps of clients, operators, links, timers and faults. These
//! files decide which behaviours a verdict covers.

pub(super) mod absence;
pub(super) mod addresses;
pub(super) mod calls;
pub(super) mod clients;
mod copies;
mod early_votes;
pub(super) mod epoch_waits;
pub(super) mod faults;
pub(super) mod files;
pub(super) mod gate;
mod groups;
pub(super) mod held_replies;
mod host;
pub(super) mod invitations;
pub(super) mod jobs;
mod journal;
mod lag;
pub(super) mod links;
mod moment;
mod nodes;
mod old_copies;
pub(super) mod operators;
pub(super) mod pings;
mod processes;
pub(super) mod queries;
mod repeated_setslot;
pub(super) mod replication;
pub(super) mod retries;
pub(super) mod sink;
pub(super) mod streams;
pub(super) mod time_limits;
pub(super) mod timers;
mod views;
mod waking;
mod writes;
