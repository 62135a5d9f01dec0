//! The options of the changes that `slotproof cluster` makes and `slotproof plan` plans. The structs have
//! no doc comments, which would replace the texts of the commands.

use std::num::NonZeroU32;
use std::time::Duration;

use clap::Args;
use slotproof::admin::manager::{Add, Rebalance, Reshard, Way};
use slotproof::admin::operate::{FixOptions, MemberOptions};
use slotproof::admin::planner::{AcceptedRisks, MoveOptions, PlanFirst, Strategy};
use slotproof::report::check::limits;

use super::times;

#[derive(Args, Debug)]
pub(super) struct Resharding {
    /// Ids or addresses of the nodes that give slots, separated by commas, or all.
    #[arg(long, alias = "cluster-from", value_name = "IDS")]
    pub(super) from: Option<String>,
    /// Id or address of the node that receives the slots.
    #[arg(long, alias = "cluster-to", value_name = "ID")]
    pub(super) to: Option<String>,
    /// Number of slots to move.
    #[arg(long, alias = "cluster-slots", value_name = "N")]
    pub(super) slots: Option<usize>,
    /// The slots to move, in place of --from and --slots: 0-99,200. Those that the target owns already
    /// are left out, so the same command finishes an interrupted run.
    #[arg(long, value_name = "RANGES", requires = "to", conflicts_with_all = ["from", "slots"], value_parser = slot_ranges)]
    pub(super) ranges: Option<SlotList>,
    #[command(flatten)]
    pub(super) plan: Planning,
    #[command(flatten)]
    pub(super) moves: Moves,
}

impl Resharding {
    /// Returns the slots of `--ranges` with their target.
    pub(super) fn named_slots(&self) -> Option<(&[u16], &str)> {
        Some((&self.ranges.as_ref()?.0, self.to.as_ref()?))
    }

    pub(super) fn wanted(&self) -> Reshard {
        Reshard { from: self.from.clone(), to: self.to.clone(), slots: self.slots }
    }
}

#[derive(Args, Debug)]
pub(super) struct Rebalancing {
    #[command(flatten)]
    pub(super) shares: Shares,
    #[command(flatten)]
    pub(super) plan: Planning,
    /// Print the moves, and do not make them.
    #[arg(long, alias = "cluster-simulate")]
    pub(super) simulate: bool,
    #[command(flatten)]
    pub(super) moves: Moves,
}

#[derive(Args, Debug)]
pub(super) struct Fixing {
    /// Also repair slots that several masters own.
    #[arg(long, alias = "cluster-search-multiple-owners")]
    search_multiple_owners: bool,
    /// Also repair slots while masters do not answer. Their slots are given to other masters,
    /// and their keys are lost. Keep such masters down: one that starts again can bring old data back.
    #[arg(long, alias = "cluster-fix-with-unreachable-masters")]
    fix_with_unreachable_masters: bool,
    /// If the owner of a slot and another node hold different values of a key, keep the other
    /// node's value. The value that clients get is destroyed.
    #[arg(long, conflicts_with = "replace")]
    take_misplaced: bool,
    /// Take interrupted moves back without trying to finish them, and cancel atomic migrations.
    /// Writes of clients to the keys that come back can be lost.
    #[arg(long)]
    take_back: bool,
    /// Restore the keys that a guarded move has saved in a .kept file, if the cluster lacks them.
    /// No value is replaced, but a key that a client has deleted since comes back.
    #[arg(long)]
    restore_kept: bool,
    /// Bring misplaced keys to the owners of their slots. A key that a client has deleted there comes back.
    #[arg(long)]
    accept_misplaced: bool,
    /// Assign slots that have no owner and no keys. A forgotten master that is down then loses its keys of them.
    #[arg(long)]
    accept_empty_slots: bool,
    /// Let in nodes that stay out because their files are old. The writes that these files lack are lost.
    #[arg(long)]
    accept_old_files: bool,
    /// Finish an interrupted move, or take it back, even if a master evicts keys to make room.
    #[arg(long)]
    accept_evictions: bool,
    /// The new address of a node that its peers know at another one. May be given several
    /// times, or with commas.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    node: Vec<String>,
    #[command(flatten)]
    discarding: Discarding,
    #[command(flatten)]
    moves: Moves,
}

impl Fixing {
    pub(super) fn options(&self) -> (FixOptions, MoveOptions) {
        let mut options = FixOptions::default();
        options.take_back = self.take_back;
        options.discard_last_copy = self.discarding.discard_last_copy;
        options.restore_kept = self.restore_kept;
        options.accept_misplaced = self.accept_misplaced;
        options.accept_empty_slots = self.accept_empty_slots;
        options.accept_old_files = self.accept_old_files;
        options.new_addresses.clone_from(&self.node);
        options.search_multiple_owners = self.search_multiple_owners;
        options.with_unreachable_masters = self.fix_with_unreachable_masters;
        let Self { take_misplaced, accept_evictions, .. } = *self;
        (options, MoveOptions { take_misplaced, accept_evictions, ..(&self.moves).into() })
    }
}

#[derive(Args, Debug)]
pub(super) struct Role {
    /// Add it as a replica, by default of the master with slots that has the fewest.
    #[arg(long, aliases = ["cluster-slave", "replica"])]
    slave: bool,
    /// Add it as a replica of this master.
    #[arg(long, alias = "cluster-master-id", value_name = "ID")]
    master_id: Option<String>,
}

impl Role {
    pub(super) fn wanted(&self, node: &str, entry: &str) -> Add {
        let replica = self.slave || self.master_id.is_some();
        Add { node: node.into(), entry: entry.into(), replica, master: self.master_id.clone() }
    }
}

#[derive(Args, Debug)]
pub(super) struct Promotion {
    /// Do not wait for the master, which may have failed. The other masters must still vote for
    /// the replica.
    #[arg(long, conflicts_with = "takeover")]
    force: bool,
    /// Do not wait for the master, and do not ask the other masters for votes.
    #[arg(long)]
    takeover: bool,
    #[command(flatten)]
    pub(super) discarding: Discarding,
}

#[derive(Args, Debug)]
pub(super) struct Discarding {
    /// Go on although a node that is emptied may have the only copy of its keys. These keys are lost.
    #[arg(long)]
    discard_last_copy: bool,
}

impl Discarding {
    pub(super) fn options(&self) -> MemberOptions {
        let mut options = MemberOptions::default();
        options.discard_last_copy = self.discard_last_copy;
        options
    }
}

impl Promotion {
    pub(super) fn way(&self) -> Way {
        match (self.force, self.takeover) {
            (true, _) => Way::Force,
            (_, true) => Way::Takeover,
            _ => Way::Agreed,
        }
    }
}

#[derive(Args, Debug)]
pub(super) struct Moves {
    /// Time limit of one MIGRATE, 60s by default. A bare number is in milliseconds.
    #[arg(long, alias = "cluster-timeout", value_name = "DURATION", value_parser = times::millis(1..=86_400_000))]
    timeout: Option<u64>,
    /// Number of keys that one MIGRATE moves. By default a batch begins with 10 keys, and grows up
    /// to 1000 while it blocks the source for about 10 ms at most. Between masters of Valkey or
    /// Redis it also stays within 2 MB.
    #[arg(long, alias = "cluster-pipeline", value_name = "KEYS",
          value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pipeline: Option<u32>,
    /// If two nodes hold different values of a key, keep the value that clients get, and destroy
    /// the other one.
    #[arg(long, alias = "cluster-replace")]
    replace: bool,
    /// Ask no questions. This accepts no loss of data, which needs an option of its own.
    #[arg(long, alias = "cluster-yes")]
    yes: bool,
}

impl From<&Moves> for MoveOptions {
    fn from(m: &Moves) -> Self {
        let timeout_ms = m.timeout.unwrap_or(Self::default().timeout_ms);
        let pipeline = m.pipeline.map(|keys| keys as usize);
        Self { timeout_ms, pipeline, replace: m.replace, yes: m.yes, ..Self::default() }
    }
}

// How slots move, and what is explored before.
#[derive(Args, Debug)]
pub(super) struct Planning {
    /// The method of moving slots: atomic, key-by-key, or auto. Atomic is the hand-over of
    /// Slotproof, or the migration of Valkey 9 or Redis 8.4. With auto, slots move by hand-over if
    /// all their nodes have it, and between masters of Valkey or Redis key by key, with guards.
    /// --timeout, --pipeline, --replace, --max-rate and --accept-evictions choose key-by-key.
    #[arg(long, value_name = "WAY", default_value_t = Strategy::Auto)]
    migration: Strategy,
    /// Cancel a job of an atomic migration that makes no progress for this time.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = limits::duration)]
    stall_time: Duration,
    /// Move at most this number of keys in a second.
    #[arg(long, value_name = "KEYS", value_parser = clap::value_parser!(u32).range(1..))]
    max_rate: Option<u32>,
    /// Move the slots even if one crash meanwhile can lose keys or hide them from clients, and do
    /// not explore crashes. The guarded move between masters of Valkey or Redis needs no such consent.
    #[arg(long)]
    accept_crashes: bool,
    /// Move the slots even if a target evicts keys to make room for them, as a full cache does.
    #[arg(long)]
    accept_evictions: bool,
    #[command(flatten)]
    accepting: Accepting,
    /// Move the slots without checking the keys and exploring the moves in a model first.
    #[arg(long)]
    no_plan: bool,
    /// Time limit for exploring the moves, for example 5m.
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = limits::duration)]
    pub(super) plan_time: Duration,
}

#[derive(Args, Debug)]
pub(super) struct Accepting {
    /// Go on in spite of these risks, and keep all other checks: users, commands, large-keys, room,
    /// data, replicas, unready, unchecked, lost-writes, races or unexplored.
    #[arg(long, value_name = "RISKS", value_delimiter = ',')]
    accept_risk: Vec<AcceptedRisks>,
}

impl Accepting {
    pub(super) fn risks(&self) -> AcceptedRisks {
        self.accept_risk.iter().copied().collect()
    }
}

/// Returns the plan that `--accept-crashes` and `--no-plan` ask for.
pub(super) fn plan_first(accept_crashes: bool, no_plan: bool) -> PlanFirst {
    match (accept_crashes, no_plan) {
        (_, true) => PlanFirst::Nothing,
        (true, _) => PlanFirst::WithoutFaults,
        _ => PlanFirst::default(),
    }
}

impl Planning {
    pub(super) fn options(&self, moves: &Moves) -> MoveOptions {
        // The library cannot tell a timeout that was given from its default.
        let has_timeout = self.migration == Strategy::Auto && moves.timeout.is_some();
        MoveOptions {
            plan_first: plan_first(self.accept_crashes, self.no_plan),
            plan_time: self.plan_time,
            strategy: if has_timeout { Strategy::KeyByKey } else { self.migration },
            stall_time: self.stall_time,
            max_rate: self.max_rate.and_then(NonZeroU32::new),
            accept_evictions: self.accept_evictions,
            accepted: self.accepting.risks(),
            ..moves.into()
        }
    }
}

// The share of the slots that each master is to own.
#[derive(Args, Debug)]
pub(super) struct Shares {
    /// Weights of masters, ID=WEIGHT. Other masters have the weight 1.
    #[arg(long, alias = "cluster-weight", num_args = 1.., value_name = "ID=WEIGHT", value_parser = weight)]
    weight: Vec<(String, f64)>,
    /// Also give slots to masters that have none.
    #[arg(long, alias = "cluster-use-empty-masters")]
    use_empty_masters: bool,
    /// Greatest difference from its share that a master may have, in percent.
    #[arg(long, alias = "cluster-threshold", default_value_t = 2.0)]
    threshold: f64,
}

impl Shares {
    /// Returns the parameters of `rebalance`.
    pub(super) fn wanted(&self) -> Rebalance {
        Rebalance {
            weights: self.weight.clone(),
            use_empty_masters: self.use_empty_masters,
            threshold: self.threshold,
            simulate: false,
        }
    }
}

/// The slots of `--ranges`.
#[derive(Clone, Debug)]
pub(super) struct SlotList(pub(super) Vec<u16>);

pub(super) fn slot_ranges(text: &str) -> Result<SlotList, String> {
    let slots = slotproof::admin::manager::ranges(text);
    slots.map(SlotList).ok_or_else(|| "use ranges of slots from 0 to 16383, such as 0-99,200".into())
}

/// Reads `ID=WEIGHT`.
fn weight(text: &str) -> Result<(String, f64), String> {
    let (name, weight) = text.split_once('=').ok_or("ID=WEIGHT is wanted")?;
    let weight: f64 = weight.parse().map_err(|_| format!("{weight:?} is not a number"))?;
    if weight.is_finite() && weight >= 0.0 {
        Ok((name.into(), weight))
    } else {
        Err("a weight is 0 or more".into())
    }
}
