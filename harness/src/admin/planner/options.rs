//! The options of a change that moves keys: how they move, what is explored first, and which risks
//! the operator accepts.

use std::num::NonZeroU32;
use std::time::Duration;

use super::accepted::AcceptedRisks;
use super::request::MoveTerms;
use super::strategy::Strategy;
use crate::admin::reshard::Keep;
use crate::admin::{Result, failed};

/// How slots are moved. If an option of MIGRATE differs from its default, they move key by key.
#[derive(Clone, Copy, Debug)]
pub struct MoveOptions {
    /// The timeout of one MIGRATE, in milliseconds.
    pub timeout_ms: u64,
    /// The number of keys in one MIGRATE. `None` adapts it to the time that a MIGRATE takes.
    pub pipeline: Option<usize>,
    /// If a key has two different values: whether the one that clients do not get may be destroyed.
    pub replace: bool,
    /// Whether a misplaced value replaces that of the owner, which clients get. Only `fix` uses
    /// this.
    pub take_misplaced: bool,
    /// Whether no question is asked. This accepts no loss of data.
    pub yes: bool,
    /// What is explored before any slot is moved.
    pub plan_first: PlanFirst,
    /// The time limit for exploring it.
    pub plan_time: Duration,
    /// Whether slots move by the servers' atomic migration, or key by key.
    pub strategy: Strategy,
    /// How long a job of an atomic migration, or a replica that the change waits for, may make no progress.
    pub stall_time: Duration,
    /// The greatest number of keys that move in a second. With a limit, slots move key by key.
    pub max_rate: Option<NonZeroU32>,
    /// Whether a target may evict keys to make room. Then slots move key by key, unless the atomic
    /// migration is chosen, because a hand-over is undone at a full target. `fix` then finishes or takes
    /// back an interrupted move although a master evicts keys for it.
    pub accept_evictions: bool,
    /// The other risks that do not stop the move.
    pub accepted: AcceptedRisks,
}

/// What is explored before slots are moved. If clients can lose or miss keys in what is explored, no
/// slot is moved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PlanFirst {
    /// Nothing: the slots are moved in any case.
    Nothing,
    /// The moves without faults, which takes a fraction of a second.
    WithoutFaults,
    /// Also one crash of a node or of this program, which takes some seconds. An operator at a
    /// terminal may accept what it can do.
    #[default]
    WithCrash,
}

impl Default for MoveOptions {
    fn default() -> Self {
        Self {
            timeout_ms: 60_000,
            pipeline: None,
            replace: false,
            take_misplaced: false,
            yes: false,
            plan_first: PlanFirst::default(),
            plan_time: Duration::from_secs(60),
            strategy: Strategy::Auto,
            stall_time: Duration::from_secs(300),
            max_rate: None,
            accept_evictions: false,
            accepted: AcceptedRisks::default(),
        }
    }
}

impl MoveOptions {
    /// Returns the way that the options ask for.
    fn wanted(&self) -> Result<Strategy> {
        let Self { timeout_ms, pipeline, replace, .. } = *self;
        let has_timeout = timeout_ms != Self::default().timeout_ms;
        let of_migrate = [
            ("--pipeline", pipeline.is_some()),
            ("--timeout", has_timeout),
            ("--replace", replace),
            ("--max-rate", self.max_rate.is_some()),
        ];
        match (self.strategy, of_migrate.iter().find(|(_, is_given)| *is_given)) {
            (Strategy::Atomic, Some(("--max-rate", _))) => {
                Err(failed("--max-rate limits a move key by key, and an atomic migration has no such limit"))
            }
            (Strategy::Atomic, Some((option, _))) => Err(failed(format!(
                "{option} is one of the options of MIGRATE, and an atomic migration sends none"
            ))),
            (_, Some(_)) => Ok(Strategy::KeyByKey),
            (Strategy::Auto, None) if self.accept_evictions => Ok(Strategy::KeyByKey),
            (strategy, None) => Ok(strategy),
        }
    }

    /// Returns what a plan needs to know of these options.
    ///
    /// # Errors
    /// When they contradict each other.
    pub fn terms(&self) -> Result<MoveTerms> {
        Ok(MoveTerms {
            strategy: self.wanted()?,
            max_rate: self.max_rate,
            accept_evictions: self.accept_evictions,
            accepted: self.accepted,
        })
    }

    /// Returns which value is kept if a key is both at the owner of its slot and at another node.
    pub(crate) fn keep(&self) -> Keep {
        match (self.take_misplaced, self.replace) {
            (true, _) => Keep::Misplaced,
            (_, true) => Keep::Owners,
            _ => Keep::Both,
        }
    }
}
