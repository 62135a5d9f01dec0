//! Says what a finished search has left out because of the world's bounds, and how to change that.

use crate::check::explore::Report;
use crate::check::world::World;
use crate::check::world::store::edit::Bound;

impl World {
    /// Returns a sentence for each capacity that has cut a search off. It names the key to change.
    pub(crate) fn advice_on_bounds(&self, report: &Report<Self>) -> Vec<String> {
        let options = &self.scenario.options;
        let raise = |what: &str, key: &str, now: u64| {
            format!("{what} than `{key}` allows, which is {now}; raise it in [options]")
        };
        let of_epochs = match self.names_of(self.tried.retried()) {
            names if names.is_empty() => raise("greater epochs", "epoch_capacity", options.epoch_capacity),
            names => {
                let remedy = match self.limits_elections() {
                    true => "lower `more_elections` in [faults], or raise `epoch_capacity` in [options]",
                    false => {
                        "the budget `more_elections` has no limit: lower it with `more_elections = 1` in [faults]"
                    }
                };
                format!(
                    "greater epochs, which elections of {names} without a winner take one after the other; {remedy}"
                )
            }
        };
        let of_links = raise("more messages on a connection", "link_capacity", options.link_capacity.into());
        let of_requests =
            raise("more abandoned requests of MIGRATE", "stray_capacity", options.stray_capacity.into());
        let all =
            [(Bound::Epoch, of_epochs), (Bound::Link, of_links), (Bound::AbandonedRequests, of_requests)];
        all.into_iter()
            .filter(|(bound, _)| report.bounds.contains(bound.name()))
            .map(|(_, text)| text)
            .collect()
    }

    /// Returns a sentence if a former master is elected in some run, without an operator. The world
    /// assumes that it had connected to its new master, and a real node needs that to be a candidate.
    pub fn assumed_connections(&self) -> Option<String> {
        let names = self.names_of(self.tried.former_masters_elected());
        (!names.is_empty() && self.contents.starts_outdated.contains(&true)).then(|| {
            format!(
                "a master that fails before the former master {names} has connected to it as a replica, and is \
                 then not replaced; begin with `outdated = true` at that replica to try it"
            )
        })
    }

    /// Returns the names of these nodes, which are given as bits.
    fn names_of(&self, nodes: u8) -> String {
        let all = self.scenario.nodes.iter().enumerate().filter(|(n, _)| nodes >> n & 1 == 1);
        all.map(|(_, node)| node.name.as_str()).collect::<Vec<_>>().join(" or ")
    }
}
