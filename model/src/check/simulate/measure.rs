//! What is measured in a run, and the distribution of a figure over all runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::Experiment;
use super::run::Run;
use super::settings::{MILLI, Micros, SECOND};
use crate::effect::{Effect, Effects, Stamp};
use crate::note::Note;
use crate::types::id::NodeId;

/// What has happened in one second of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Second {
    /// The messages that all nodes have sent on the bus.
    pub messages: u64,
    /// Their size on the wire, without the headers of TCP.
    pub bytes: u64,
    /// The elections that have begun.
    pub elections: u64,
    /// The elections that were won.
    pub victories: u64,
}

/// One figure, with its value in each run.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Figure {
    /// Its name for programs, such as `time_to_fail`.
    pub name: &'static str,
    /// Its name for people.
    pub title: &'static str,
    /// Its unit. A count has none.
    pub unit: &'static str,
    /// The values, in the order of the runs.
    pub samples: Vec<f64>,
    /// The number of runs without a value, because what is timed has not happened.
    pub missing: u64,
}

impl Figure {
    /// Returns a figure that is like this one, with other values.
    #[must_use]
    pub fn with_samples(&self, samples: Vec<f64>) -> Self {
        Self { samples, missing: 0, ..*self }
    }

    /// Returns the least value that this percentage of the values does not exceed.
    pub fn percentile(&self, percent: usize) -> Option<f64> {
        let mut sorted = self.samples.clone();
        sorted.sort_by(f64::total_cmp);
        sorted.get((sorted.len() * percent.min(100)).div_ceil(100).saturating_sub(1)).copied()
    }
}

/// The name, the title and the unit of a figure, and its value in one run.
pub(super) type Reading = ([&'static str; 3], Option<f64>);

#[derive(Default)]
pub(super) struct Meter {
    pub(super) steps: u64,
    pub(super) seconds: Vec<Second>,
    pub(super) lost_writes: u64,
    /// When the last operator has come to the end of its script.
    pub(super) finished_at: Option<Micros>,
    /// When each key of a lost master was first written at another node.
    pub(super) first_writes: BTreeMap<usize, Micros>,
    /// When a node has first marked each node FAIL.
    first_fails: BTreeMap<NodeId, Micros>,
    /// The nodes that have marked a node FAIL, and when the last of them has done so for the first time.
    witnesses: (BTreeSet<usize>, Micros),
    longest_wait: Micros,
}

impl Meter {
    fn second(&mut self, now: Micros) -> &mut Second {
        let second = (now / SECOND) as usize;
        if second >= self.seconds.len() {
            self.seconds.resize(second + 1, Second::default());
        }
        &mut self.seconds[second]
    }

    pub(super) fn count_message(&mut self, now: Micros, bytes: u64) {
        let second = self.second(now);
        second.messages += 1;
        second.bytes += bytes;
    }
}

impl Run<'_> {
    /// Notes what a step has done, for the figures and for the chronicle.
    pub(super) fn observe(&mut self, at: usize, effects: &Effects) {
        for effect in &effects.0 {
            match effect {
                Effect::Stamp { node, stamp: Stamp::Failed } => {
                    self.meter.first_fails.entry(*node).or_insert(self.now);
                    let is_victim =
                        self.plan.victims.first().is_some_and(|(it, _)| self.setup.members[*it].id == *node);
                    if is_victim && self.meter.witnesses.0.insert(at) {
                        self.meter.witnesses.1 = self.now;
                    }
                }
                Effect::Log(Note::ElectionStarted(_)) => self.meter.second(self.now).elections += 1,
                Effect::Log(Note::ElectionWon(_)) => self.meter.second(self.now).victories += 1,
                _ => {}
            }
        }
        self.tell_step(at, effects);
    }

    pub(super) fn note_write(&mut self, at: usize, key: usize, waited: Micros) {
        if self.now > self.plan.begin {
            self.meter.longest_wait = self.meter.longest_wait.max(waited);
            if self.plan.victims.get(key).is_some_and(|(victim, _)| *victim != at) {
                self.meter.first_writes.entry(key).or_insert(self.now);
            }
        }
    }

    pub(super) fn readings(&self) -> Vec<Reading> {
        let (meter, victims) = (&self.meter, &self.plan.victims);
        let millis = |time: Micros| time as f64 / MILLI as f64;
        let since = |time: Option<Micros>| time.map(|time| millis(time.saturating_sub(self.plan.begin)));
        let last = |times: Option<Vec<Micros>>| since(times.and_then(|times| times.into_iter().max()));
        let failed = last(
            victims
                .iter()
                .map(|(at, _)| meter.first_fails.get(&self.setup.members[*at].id).copied())
                .collect(),
        );
        let written = last(victims.iter().map(|(_, key)| meter.first_writes.get(key).copied()).collect());
        let is_known = meter.witnesses.0.len() == self.nodes.iter().filter(|node| node.runs()).count();
        let count = |of: fn(&Second) -> u64| meter.seconds.iter().map(of).sum::<u64>() as f64;
        let nodes = self.setup.members.iter().filter(|member| !member.is_down).count().max(1) as f64;
        let peak = meter.seconds.iter().map(|second| second.bytes).max().unwrap_or(0) as f64;
        let peak =
            (["peak_traffic", "bus traffic of a node, busiest second", "kB/s"], Some(peak / nodes / 1e3));
        let elections = (["elections", "elections begun", ""], Some(count(|it| it.elections)));
        let lost = (["lost_keys", "keys whose last write was lost", ""], Some(meter.lost_writes as f64));
        let wait = (["longest_wait", "longest wait of a client", "ms"], Some(millis(meter.longest_wait)));
        match self.plan.experiment {
            Experiment::Quiet => {
                // The first node timeout is left out, because the stamps of the start are made up.
                let (first, end) = (self.settings.node_timeout().div_ceil(SECOND), self.plan.begin / SECOND);
                let seconds = first as usize..end.max(first + 1) as usize;
                let rate = |of: fn(&Second) -> u64| {
                    let sum: u64 =
                        seconds.clone().filter_map(|second| meter.seconds.get(second)).map(of).sum();
                    sum as f64 / nodes / seconds.len() as f64
                };
                vec![
                    (["messages", "messages that a node sends", "1/s"], Some(rate(|it| it.messages))),
                    (["traffic", "bus traffic of a node", "kB/s"], Some(rate(|it| it.bytes) / 1e3)),
                ]
            }
            Experiment::Failover => vec![
                (["time_to_fail", "time to FAIL", "ms"], failed),
                (
                    ["time_to_fail_everywhere", "time to FAIL at all nodes", "ms"],
                    since(is_known.then_some(meter.witnesses.1)),
                ),
                (["first_write", "time to the first write", "ms"], written),
                elections,
                peak,
                lost,
            ],
            Experiment::Zone => vec![
                (["lost_masters", "masters lost", ""], Some(victims.len() as f64)),
                (["time_to_fail", "time to FAIL of all lost masters", "ms"], failed),
                (["first_write", "time to a write in each lost shard", "ms"], written),
                elections,
                (
                    ["failed_elections", "elections without a winner", ""],
                    Some(count(|it| it.elections) - count(|it| it.victories)),
                ),
                peak,
                lost,
            ],
            Experiment::Rebalance | Experiment::HandOver => {
                vec![(["duration", "time of the rebalance", "ms"], since(meter.finished_at)), wait, peak]
            }
            Experiment::Faults => vec![elections, wait, peak, lost],
        }
    }
}
