//! Linearizable shards (`cluster-linearizable`). `docs/design/views.md` explains the rules, and why they are safe.
//!
//! A *copy* is the data of one node, under a random name. The *view* of a shard names the copies that have
//! each acknowledged write, and the master among them. Voters choose the next view.
//!
//! | file | what it holds |
//! |---|---|
//! | `view.rs`, `state.rs`, `text.rs` | quorums; what a node remembers, and its text |
//! | `gate.rs` | when a reply may leave, and what a replica confirms |
//! | `ballots.rs`, `voters.rs` | the choice of the next view |
//! | `compare.rs` | which restarted member may lead a ballot |
//! | `roles.rs` | a view gives a node its role, and a copy has its own slots |
//! | `status.rs`, `first.rs` | how views spread, and how a shard gets its first one |
//! | `guards.rs`, `commands.rs` | what the bus, hand-overs and operators may do |
//! | `claims.rs`, `shards.rs` | what the [split](crate::split) needs: when a claim may change, and the other shards |
//! | `auto.rs`, `loss.rs` | when `cluster-linearizable auto` gives the guarantee up, and when it accepts a loss |
//! | `stop.rs`, `info.rs` | why a shard does not serve, and what CLUSTER INFO shows |
//! | `watch.rs` | when a node leads a ballot. Only progress depends on it |
//!
//! The inputs and effects travel with those of the jobs ([`JobInput::View`](crate::migration::JobInput::View)).

/// Whether a seeded fault of these rules is set. `$of` has a field `mistake` under the feature `check`.
macro_rules! mistake {
    ($of:expr, $mistake:ident) => {{
        #[cfg(feature = "check")]
        {
            $of.mistake == Some(crate::views::Mistake::$mistake)
        }
        #[cfg(not(feature = "check"))]
        {
            let _ = &$of;
            false
        }
    }};
}

mod auto;
mod ballots;
mod claims;
mod commands;
mod compare;
mod first;
mod gate;
mod guards;
mod info;
mod loss;
#[cfg(feature = "check")]
mod probe;
mod roles;
mod shards;
mod state;
mod status;
mod step;
mod stop;
mod text;
mod view;
mod voters;
mod watch;

pub use auto::Setting;
pub use gate::{Confirmation, Confirmer, Duty, Gate};
pub use guards::joins_at_once;
pub use info::Membership;
pub use watch::{Facts, Feed, Watch};
#[cfg(feature = "check")]
pub(crate) use {loss::follows_loss, probe::Vote};

pub use crate::effect::view::Effect;
pub use crate::input::view::{Files, Input};
#[cfg(feature = "check")]
pub use crate::mutation::views::Mistake;
pub use crate::state::views::Stop;
pub use crate::vocabulary::view::{Member, Stamp, View};
pub use crate::vocabulary::view_call::{Call, Plan, Report, Resignation, Status, Ticket};
