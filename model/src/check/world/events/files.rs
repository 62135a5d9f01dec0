//! The steps of data files in a world with streams, and those of a node that starts from them.

use super::streams::DataStep;
use crate::check::environment::methods::*;
use crate::check::explore::StepKind;
use crate::check::scenario::{DataFiles, FaultKind};
use crate::check::world::World;
use crate::check::world::events::sink::Events;
use crate::check::world::shell::Shell;
use crate::check::world::state::{Disk, Life, Rest};
use crate::check::world::store::edit::Next;
use crate::shard::admission::Admission;
use crate::state::NodeState;
use crate::views;

impl World {
    /// Finds the steps in which the files of a running node catch up with its memory, and in which its
    /// peers hear of that.
    pub(crate) fn file_moves(&self, s: &Rest, node: usize, steps: &mut Events<'_>) {
        let data = self.data(s, node);
        let Some(files) = &data.files else { return };
        let must_save = self.must_save(s, node);
        let has_room = s.nodes[node].disk == Disk::Free;
        if has_room && (must_save || self.stream_spec().files == DataFiles::Snapshot && !data.is_loading()) {
            let mut next = s.next();
            self.save(&mut next, node, self.core(s, node).job_notices());
            self.watch_files(&mut next, node);
            steps.add(
                DataStep::Saves.at(node),
                if must_save { StepKind::Fair } else { StepKind::Neither },
                &mut next,
            );
        }
        if files.buffered.is_some() {
            let mut next = s.next();
            self.write_buffer(&mut next, node);
            self.watch_files(&mut next, node);
            steps.add(DataStep::Writes.at(node), StepKind::Fair, &mut next);
        }
        if files.durable != files.written || has_room && files.has_unsynced_journal() {
            let mut next = s.next();
            self.fsync(&mut next, node);
            self.watch_files(&mut next, node);
            steps.add(DataStep::Syncs.at(node), StepKind::Fair, &mut next);
        }
        // A linearizable world keeps all files, but only a start reads the reports.
        if self.shape.views && !self.may_start_again(s, node) {
            return;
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
        budgets.any(|(it, left)| {
            left > 0 && kinds.contains(&it.kind.at_each_node()) && it.nodes >> node & 1 == 1
        })
    }

    fn may_start_again(&self, s: &Rest, node: usize) -> bool {
        let kinds = [FaultKind::Crash, FaultKind::Power, FaultKind::Absence, FaultKind::CutFile];
        match s.nodes[node].life {
            Life::Down | Life::Absent | Life::Stopped => true,
            Life::Up | Life::Paused => {
                self.shape.aborts || self.shape.stops >> node & 1 == 1 || self.may_strike(s, node, &kinds)
            }
            Life::Dead => false,
        }
    }

    /// Removes the files from which no start can follow, so that they make no further states. A gate reads them.
    pub(crate) fn forget_unread_files(&self, s: &mut Rest) {
        for node in (0..self.shape.nodes).filter(|_| self.shape.streams) {
            if !self.may_start_again(s, node) && !self.shape.views {
                self.change_data(s, node, |data| data.files = None);
            } else if !self.may_lose_power(s, node) {
                self.change_files(s, node, |files| files.durable = files.written.clone());
                if self.data(s, node).files.as_ref().is_some_and(|it| !it.barriers.is_empty()) {
                    self.watch_files(s, node);
                }
            }
        }
    }

    /// Returns the content with which a node that is down starts: its shell has what it has found in its files.
    pub(crate) fn starting_content(&self, s: &Rest, node: usize) -> u32 {
        let facts = self.contents.facts(s.nodes[node].state);
        let imports = if self.shape.streams { self.data(s, node).imports.clone() } else { Vec::new() };
        let found = self.shape.views.then(|| self.found_files(s, node)).flatten();
        if imports.is_empty() && found.is_none() {
            return s.nodes[node].state;
        }
        self.contents
            .intern_with(NodeState::clone(&facts.state), Shell { imports, found, ..facts.shell.clone() })
    }

    /// Returns whether a node that starts has a view, which makes it join in spite of this decision.
    pub(super) fn joins_at_once(&self, s: &Rest, node: usize, admission: &Admission) -> bool {
        self.shape.views
            && self.contents.saved.get(s.nodes[node].saved).has_view
            && views::joins_at_once(admission).is_some()
    }

    /// Finds the steps of a node that starts, before it joins. Returns whether it joins now: `next` has its
    /// keys and its new history then.
    pub(crate) fn joins_with_files(&self, next: &mut Next, node: usize, steps: &mut Events<'_>) -> bool {
        let s = steps.from;
        let (inquiry, admission) = self.inquire(s, node);
        match admission {
            _ if self.joins_at_once(s, node, &admission) => {
                self.join(next, node);
                return true;
            }
            Admission::Join => {
                self.meet_replicas(next, node, &inquiry);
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
