//! The steps of data files in a world with streams, and those of a node that starts from them.

use super::streams::DataStep;
use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::{DataFiles, FaultKind};
use crate::check::world::World;
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::edit::Next;
use crate::check::world::store::successors::Events;
use crate::shard::admission::Admission;

impl World {
    /// Finds the steps in which the files of a running node catch up with its memory, and in which its
    /// peers hear of that.
    pub(crate) fn file_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let data = self.data(s, node);
        let Some(files) = &data.files else { return };
        let saves = match self.stream_spec().files {
            _ if data.is_loading() => None,
            DataFiles::AppendOnly => files.is_rewriting.then_some(StepKind::Fair),
            DataFiles::Snapshot => Some(StepKind::Neither),
            DataFiles::None => None,
        };
        if let Some(kind) = saves {
            let mut next = s.next();
            self.save(&mut next, node, self.core(s, node).job_notices());
            steps.add(DataStep::Saves.at(node), kind, &mut next);
        }
        if files.durable != files.written {
            let mut next = s.next();
            self.fsync(&mut next, node);
            steps.add(DataStep::Syncs.at(node), StepKind::Fair, &mut next);
        }
        let mut next = s.next();
        self.report_and_confirm(&mut next, node);
        if next.shards != s.shards {
            steps.add(DataStep::ReportsFiles.at(node), StepKind::Fair, &mut next);
        }
    }

    /// Lets a node report its files. That confirms their durable writes: a client can see it with CLUSTER FILES.
    pub(crate) fn report_and_confirm(&self, s: &mut Rest, node: usize) {
        if let Some(files) = self.data(s, node).files.as_ref().filter(|_| self.report_files(s, node)) {
            self.confirm(s, node, files.durable.keys);
        }
    }

    /// Returns whether a budget is left for a fault of one of these kinds at a node.
    pub(crate) fn may_strike(&self, s: &Rest, node: usize, kinds: &[FaultKind]) -> bool {
        let mut budgets = self.accounts.iter().zip(s.budgets);
        budgets.any(|(it, left)| left > 0 && kinds.contains(&it.kind) && it.nodes >> node & 1 == 1)
    }

    /// Removes the files from which no start can follow, so that they make no further states.
    pub(crate) fn forget_unread_files(&self, s: &mut Rest) {
        for node in (0..self.shape.nodes).filter(|_| self.shape.streams) {
            let starts = match s.nodes[node].life {
                Life::Down | Life::Absent => true,
                Life::Up | Life::Paused => {
                    self.may_strike(s, node, &[FaultKind::Crash, FaultKind::Power, FaultKind::Absence])
                }
                Life::Dead => false,
            };
            if !starts {
                self.change_data(s, node, |data| data.files = None);
            } else if !self.may_strike(s, node, &[FaultKind::Power]) {
                self.fsync(s, node);
            }
        }
    }

    /// Finds the steps of a node that starts, before it joins. Returns whether it joins now: `next` has its
    /// keys and its new history then.
    pub(crate) fn joins_with_files(&self, next: &mut Next, node: usize, steps: &mut Events<'_>) -> bool {
        let s = steps.from;
        let (inquiry, admission) = self.inquire(s, node);
        match admission {
            Admission::Join => {
                self.join(next, node);
                return true;
            }
            Admission::Copy(name) => {
                if let Some(replica) = self.copy_replica(next, node, &inquiry, name) {
                    steps.add(DataStep::Copies(replica as u8).at(node), StepKind::Fair, next);
                }
            }
            Admission::Wait(_) => {
                // A manual failover ends earlier, and so does a pause that is shorter than the node timeout.
                let takes_over =
                    |n: usize| s.runs(n) && self.contents.facts(s.nodes[n].state).state.is_taking_over();
                let may_pass =
                    !self.scenario.options.pauses_below_timeout && !(0..self.shape.nodes).any(takes_over);
                let rules = &self.contents.configs[node].rules;
                if may_pass && inquiry.decide(rules, &self.own(s, node, true)).admission != admission {
                    self.change_data(next, node, |data| data.is_late = true);
                    steps.add(DataStep::IsLate.at(node), StepKind::Fair, next);
                }
            }
        }
        false
    }
}
