//! `slotproof torture --handovers`: runs the rounds, and prints what has happened in them.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use slotproof::lab::cluster::Cluster;
use slotproof::lab::torture::handover::{self, CallCounts, Phase, Summary};
use slotproof::lab::torture::{Fault, Plan};

use super::out;
use super::torture::keep;

/// How many violations of a series are printed.
const SHOWN: usize = 5;

/// Returns whether all rounds were as expected.
pub(super) fn run(plan: &Plan, clusters: usize, kept: Option<&Path>) -> io::Result<bool> {
    let ended = |seed: u64, series: &Summary, cluster: &Cluster| {
        series.violations.iter().take(SHOWN).for_each(|v| out::line(format_args!("VIOLATED: {v}")));
        let directory = match kept {
            Some(directory) => directory.join(format!("seed-{seed}")),
            None if series.violations.is_empty() => return Ok(()),
            None => tempfile::Builder::new().prefix("slotproof-torture-").tempdir()?.keep(),
        };
        keep(cluster, &directory)?;
        let ports: Vec<String> = cluster.nodes.iter().map(|node| node.port.to_string()).collect();
        out::line(format_args!(
            "The traces and logs of seed {seed} are in {}. The nodes 0 to {} are {}.",
            directory.display(),
            ports.len() - 1,
            ports.join(", ")
        ));
        Ok(())
    };
    let summary = handover::run(&std::env::current_exe()?, plan, clusters, |text| out::line(text), ended)?;
    tell(&summary);
    Ok(summary.violations.is_empty())
}

fn tell(summary: &Summary) {
    let mut of_fault: BTreeMap<Fault, Vec<String>> = BTreeMap::new();
    let mut of_phase: BTreeMap<Phase, u64> = BTreeMap::new();
    for ((fault, phase), n) in &summary.rounds {
        of_fault.entry(*fault).or_default().push(format!("{n} {phase:?}"));
        *of_phase.entry(*phase).or_default() += n;
    }
    let phases: Vec<String> = of_phase.iter().map(|(phase, n)| format!("{n} {phase:?}")).collect();
    let rounds: u64 = of_phase.values().sum();
    out::line(format_args!("{rounds} rounds, by the phase in which the fault began: {}", phases.join(", ")));
    of_fault.iter().for_each(|(fault, phases)| out::line(format_args!("  {fault:?}: {}", phases.join(", "))));
    summary.setups.iter().for_each(|(setup, n)| out::line(format_args!("{n} rounds with {setup}")));
    for (shape, [moved, stayed]) in &summary.moves {
        out::line(format_args!("{shape:?}: {moved} moves took place, and {stayed} did not"));
    }
    let CallCounts { sent, lost, late, repeated, .. } = summary.calls;
    out::line(format_args!("{sent} calls on the bus: {lost} lost, {late} late, {repeated} repeated"));
    out::line(format_args!(
        "{} saved keys compared, {} files written during jobs, {} crashes of all nodes after the jobs",
        summary.saved_keys, summary.files_written, summary.crashes_afterwards
    ));
    out::line(format_args!(
        "{} changes, of which the replicas had confirmed {}, and {} appends to large lists",
        summary.changes, summary.confirmed, summary.appends
    ));
    out::line(format_args!(
        "{} masters were replaced without their consent. That and crashes with snapshots cost {} changes and caused {} reads of old values",
        summary.replaced, summary.excused.changes, summary.excused.reads
    ));
    out::line(format_args!("Replayed {} steps of the nodes through the model. Among them:", summary.steps));
    let of_jobs = summary
        .coverage
        .0
        .iter()
        .filter(|(rule, _)| rule.starts_with("job: ") || rule.starts_with("hand-over: "));
    of_jobs.for_each(|(rule, n)| out::line(format_args!("  {n:>9}  {rule}")));
}
