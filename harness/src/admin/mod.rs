//! The operator's tool: it surveys and audits a live cluster, plans a change, and executes it.
//!
//! Each module uses only those before it: `error`, [`resp`], [`client`], `observe`, [`manager`],
//! `findings`, `readiness`, [`audit`], [`reshard`], [`planner`], [`operate`], [`backup`].

pub mod audit;
pub mod backup;
pub mod client;
mod error;
mod findings;
pub mod manager;
mod observe;
pub mod operate;
pub mod planner;
mod readiness;
pub mod reshard;
pub mod resp;

pub(crate) use error::failed;
pub use error::{Error, Outsider, Result};
