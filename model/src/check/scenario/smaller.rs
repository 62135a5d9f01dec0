//! Advice for a world that is too large to be explored to its end.

use super::{Budgets, Family, Instant, Scenario};

impl Scenario {
    /// Returns changes that would make the world smaller, each with the condition under which it is
    /// right. Changes that the file has already are left out.
    pub fn smaller(&self) -> Vec<&'static str> {
        let (faults, options) = (&self.faults, &self.options);
        let accepts = |change: fn(&mut Self)| {
            let mut changed = self.clone();
            change(&mut changed);
            changed.check().is_ok()
        };
        let of_detection = self.family == Family::FailureDetection;
        let fails = self.ends_nodes();
        let strikes_any = |b: &&Budgets| b.0.iter().any(|spec| spec.times > 0 && spec.nodes.is_none());
        let of_nodes =
            [&faults.crashes, &faults.power_failures, &faults.absences, &faults.deaths, &faults.pauses];
        let has_replicas = self.nodes.iter().any(|n| n.replica_of.is_some());
        let elections = &faults.more_elections;
        let moves = !self.operators.is_empty() || !self.keys.is_empty() || self.clients > 0;
        let masters = self.nodes.iter().filter(|n| !n.slots.is_empty()).count();
        let all = [
            (
                self.linearizable && options.schedules == 0,
                "`schedules = 2` in [options], if a sample of the orders is enough",
            ),
            (
                self.linearizable && options.instant.len() < Instant::COUNT,
                "more kinds of steps in `instant` in [options], such as \"files\", \"outsiders\" and \"restarts\", if their races do not matter",
            ),
            (
                self.linearizable && options.schedules > 0 && fails && !options.scheduled_ends,
                "`scheduled_ends = true` in [options], if a fault need not end at any moment",
            ),
            (self.stale_headers > 0, "`stale_headers = 0`, to begin with"),
            (
                options.gossip && !of_detection && accepts(|s| s.options.gossip = false),
                "`gossip = false` in [options], if all nodes know each other at the start",
            ),
            (
                fails
                    && !options.known_failures
                    && !of_detection
                    && accepts(|s| s.options.known_failures = true),
                "`known_failures = true` and `clear_reports = true` in [options], if you ask what happens after a failure",
            ),
            (
                faults.nodes.is_empty() && of_nodes.iter().any(strikes_any),
                "`nodes` in [faults], if it is enough that one node fails",
            ),
            (
                !faults.deaths.is_empty(),
                "`down = true` at a node in place of `deaths`, if it may be dead from the start",
            ),
            (
                has_replicas && elections.0.is_empty() && !self.linearizable,
                "`more_elections = 1` in [faults]: without it elections have no limit",
            ),
            (
                has_replicas && !elections.is_empty(),
                "`more_elections = 0` in [faults], if one election is enough",
            ),
            (
                self.clients > 0,
                "[[client]] in place of `clients`, if a client only writes, or asks only one node",
            ),
            (
                self.symmetric.is_empty() && !moves,
                "`symmetric`, if some nodes differ only in their names, slots and epochs, and no question names them",
            ),
            (masters > 3, "fewer masters: three are enough for a majority without one of them"),
        ];
        all.into_iter().filter(|(helps, _)| *helps).map(|(_, advice)| advice).collect()
    }
}
