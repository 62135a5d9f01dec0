//! The arguments of `slotproof cluster replace`.

use std::time::Duration;

use clap::Args;
use slotproof::admin::Result;
use slotproof::admin::client::Access;
use slotproof::admin::manager::Console;
use slotproof::admin::operate::{self, ReplaceOptions};
use slotproof::report::check::limits;

#[derive(Args, Debug)]
pub(super) struct Replace {
    /// Address of the master or replica that leaves, host:port.
    pub(super) old: String,
    /// Address of the node that takes its place, host:port. It is empty, or a replica in the same shard.
    pub(super) new: String,
    #[command(flatten)]
    pub(super) how: Replacing,
}

#[derive(Args, Debug)]
pub(super) struct Replacing {
    /// Do not compare the keys of the new node with those of its master.
    #[arg(long)]
    no_compare: bool,
    /// Longest pause of writes for comparing keys that change all the time.
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = limits::duration)]
    pause_time: Duration,
    /// Stop if a replica makes no progress for this time, or needs longer to rewrite its append-only file.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = limits::duration)]
    stall_time: Duration,
    /// Replace the node even if one crash meanwhile can lose keys or hide them from clients.
    #[arg(long)]
    accept_crashes: bool,
    #[command(flatten)]
    accepting: super::changes::Accepting,
    /// Replace the node without checking the new one and exploring the steps in a model first.
    #[arg(long)]
    no_plan: bool,
    /// Time limit for exploring the steps, for example 1m.
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = limits::duration)]
    pub(super) plan_time: Duration,
    /// Ask no question.
    #[arg(long, alias = "cluster-yes")]
    yes: bool,
}

impl Replace {
    pub(super) fn run(&self, console: &mut dyn Console, access: &Access) -> Result<()> {
        let (mut options, how) = (ReplaceOptions::default(), &self.how);
        options.plan.plan_first = super::changes::plan_first(how.accept_crashes, how.no_plan);
        (options.plan.plan_time, options.plan.yes) = (how.plan_time, how.yes);
        (options.pause_time, options.plan.stall_time) = (how.pause_time, how.stall_time);
        options.compare = !how.no_compare;
        options.plan.accepted = how.accepting.risks();
        operate::replace(console, &self.old, &self.new, access, &options)
    }
}
