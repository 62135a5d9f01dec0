//! Chooses the reductions that keep the verdicts of a world.

use crate::check::properties::promises;
use crate::check::scenario::{FaultKind, Options, Scenario, ScriptStep};
use crate::check::world::World;
use crate::input::Input;
use crate::vocabulary::command::Command;

/// An option, and the value with which it reduces a world.
type Switch = (&'static str, fn(&mut Options) -> &mut bool, bool);

const SWITCHES: [Switch; 6] = [
    ("outdated_messages", |it| &mut it.outdated_messages, false),
    ("fail_to_subject", |it| &mut it.fail_to_subject, false),
    ("keep_unread_reports", |it| &mut it.keep_unread_reports, false),
    ("clear_reports", |it| &mut it.clear_reports, true),
    ("keep_unread_disks", |it| &mut it.keep_unread_disks, false),
    ("keep_views_of_dead", |it| &mut it.keep_views_of_dead, false),
];

impl Scenario {
    /// Returns this world with each reduction that keeps its verdicts, and the lines of `[options]` that this
    /// adds. Its runs may lack steps that change nothing, so they need not be runs of this world.
    pub fn reduced(&self) -> (Self, Vec<String>) {
        let (mut reduced, mut lines) = (self.clone(), Vec::new());
        for ((key, field, value), applies) in SWITCHES.into_iter().zip(self.fitting_reductions()) {
            let mut changed = reduced.clone();
            let is_new = std::mem::replace(field(&mut changed.options), value) != value;
            // A world refuses an option that leaves out what its questions or scripts read.
            if applies && is_new && World::new(changed.clone()).is_ok() {
                reduced = changed;
                lines.push(format!("{key} = {value}"));
            }
        }
        (reduced, lines)
    }

    /// Says for each of [`SWITCHES`] whether it can have an effect, and what it relies on holds.
    fn fitting_reductions(&self) -> [bool; 6] {
        // A seeded fault may read anything, and a promise judges the steps that change nothing too.
        // No test compares the reductions in a world with views.
        if self.mutation.is_some()
            || self.linearizable
            || self.nodes.iter().any(|node| node.mutation.is_some())
            || promises::codes().any(|code| self.expect.contains_key(code))
        {
            return [false; 6];
        }
        let has = |kind: FaultKind| self.given_faults().any(|it| it == kind);
        let may_fail = self.given_faults().next().is_some()
            || self.ends_nodes()
            || self.nodes.iter().any(|node| node.down);
        let lowers_epochs = |step: ScriptStep| {
            let ScriptStep::Command { input: Input::Command { command, .. }, .. } = step else {
                return false;
            };
            matches!(command, Command::Reset { .. } | Command::Forget(_) | Command::SetConfigEpoch(_))
        };
        // S2 asks whether an outdated request gets a vote, and only a connection with a message can be reset.
        let is_outdated_for_good =
            !self.all_steps().any(lowers_epochs) && !self.expect.contains_key("S2") && !has(FaultKind::Reset);
        let is_fail_for_good =
            self.given_faults().all(|it| matches!(it, FaultKind::Death | FaultKind::MoreElections))
                && !self.restarts()
                && self.stale_headers == 0
                && self.nodes.iter().all(|node| node.believes.is_empty());
        let has_deaths = self.given_faults().any(|kind| kind.at_each_node() == FaultKind::Death);
        [is_outdated_for_good, may_fail, may_fail, may_fail && is_fail_for_good, self.restarts(), has_deaths]
    }
}
