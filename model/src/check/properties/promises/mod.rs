//! The promises that each node makes by itself: what it must do with an input, and what it must not do.
//!
//! **A promise calls no rule of the protocol.** It reads the input, the states before and after the
//! step, and the effects. It reads a switch where servers differ on purpose. A world judges a promise
//! only if `[expect]` names it.

mod addresses;
mod candidates;
mod claims;
mod cluster_state;
mod commands;
mod epochs;
mod failure;
mod heartbeats;
mod journals;
mod manual_failover;
mod members;
mod observed;
mod open_slots;
pub(crate) mod probes;
mod roles;
pub(crate) mod routes;
mod saving;
pub(crate) mod sequences;
mod setslot;
mod votes;

pub(crate) use observed::Observed;

/// The error says what a node does wrong. The node is the missing subject of that sentence.
pub(crate) type Kept = Result<(), &'static str>;

fn need(is_kept: bool, otherwise: &'static str) -> Kept {
    if is_kept { Ok(()) } else { Err(otherwise) }
}

/// The steps that a promise is about.
#[derive(Clone, Copy)]
enum Scope {
    /// All steps, also a start and a step whose state cannot be saved.
    All,
    /// The steps of a running node that can save its state.
    Running,
    /// Those of them without an atomic migration, which changes slots and roles by its own rules.
    WithoutJobs,
}

/// A promise about one step of one node.
pub(crate) struct Promise {
    pub(crate) code: &'static str,
    scope: Scope,
    clauses: &'static [fn(&Observed<'_>) -> Kept],
}

pub(crate) const OF_STEPS: [Promise; 17] = [
    Promise { code: "S23", scope: Scope::Running, clauses: &[heartbeats::answers, heartbeats::sends] },
    Promise {
        code: "S24",
        scope: Scope::Running,
        clauses: &[members::joining, members::handshakes, members::leaving],
    },
    Promise {
        code: "S25",
        scope: Scope::Running,
        clauses: &[addresses::of_peers, addresses::changes, addresses::own],
    },
    Promise { code: "S26", scope: Scope::WithoutJobs, clauses: &[epochs::of_peers, epochs::own] },
    Promise {
        code: "S27",
        scope: Scope::WithoutJobs,
        clauses: &[
            claims::newer_wins,
            claims::causes,
            claims::updates,
            claims::failed_masters,
            claims::defence,
        ],
    },
    Promise {
        code: "S28",
        scope: Scope::WithoutJobs,
        clauses: &[
            roles::of_peers,
            roles::following,
            roles::new_master,
            roles::promotion,
            roles::orphans,
            roles::former_masters,
            roles::shard_ids,
        ],
    },
    Promise {
        code: "S29",
        scope: Scope::All,
        clauses: &[saving::saves_first, saving::full_disk, journals::keeping],
    },
    Promise { code: "S30", scope: Scope::Running, clauses: &[failure::suspicion] },
    Promise { code: "S31", scope: Scope::Running, clauses: &[failure::reports, failure::agreement] },
    Promise { code: "S32", scope: Scope::All, clauses: &[cluster_state::follows_view, cluster_state::waits] },
    Promise {
        code: "S33",
        scope: Scope::WithoutJobs,
        clauses: &[candidates::requests, candidates::stages, candidates::ranks, candidates::offsets],
    },
    Promise { code: "S34", scope: Scope::Running, clauses: &[votes::granting] },
    Promise { code: "S35", scope: Scope::WithoutJobs, clauses: &[votes::counting, votes::taking_over] },
    Promise {
        code: "S36",
        scope: Scope::WithoutJobs,
        clauses: &[manual_failover::command, manual_failover::at_master, manual_failover::at_replica],
    },
    Promise { code: "S40", scope: Scope::WithoutJobs, clauses: &[setslot::refusals, setslot::results] },
    Promise {
        code: "S41",
        scope: Scope::All,
        clauses: &[open_slots::changes, open_slots::doubts, open_slots::foreign_keys],
    },
    Promise { code: "S42", scope: Scope::WithoutJobs, clauses: &[commands::refusals, commands::results] },
];

/// The property that a node keeps all these promises for each of the [`probes`].
pub(crate) const ANY_INPUT: &str = "S43";

/// Returns the codes of the promises about steps and about routes.
pub(crate) fn codes() -> impl Iterator<Item = &'static str> {
    OF_STEPS.iter().map(|it| it.code).chain(routes::CODES)
}

impl Promise {
    pub(crate) fn judge(&self, step: &Observed<'_>) -> Kept {
        let applies = match self.scope {
            Scope::All => true,
            Scope::Running => step.is_running(),
            Scope::WithoutJobs => step.is_running() && !step.has_jobs(),
        };
        self.clauses.iter().filter(|_| applies).try_for_each(|clause| clause(step))
    }
}
