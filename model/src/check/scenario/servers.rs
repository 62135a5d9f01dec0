//! Where the rules of a world are not those of the real servers that they are named after.

use std::collections::BTreeSet;

use super::Scenario;
use crate::Rules;

impl Scenario {
    pub(super) fn rules_of_nodes(&self) -> impl Iterator<Item = Rules> {
        self.nodes.iter().filter_map(|node| self.rules_of(node.rules.as_deref()).ok())
    }

    /// Returns a sentence for each way in which real servers may not follow the rules of this world.
    pub(in crate::check) fn about_rules(&self) -> Vec<String> {
        let names =
            BTreeSet::from_iter(self.nodes.iter().map(|node| node.rules.as_ref().unwrap_or(&self.rules)));
        let has_server = names.iter().any(|name| Rules::release_named(name).is_some());
        let deviations =
            self.deviations().filter(|_| has_server).map(|it| format!("unlike real servers, {it}"));
        names.iter().filter_map(|name| stand_in(name)).chain(deviations).collect()
    }

    /// Returns what the core does under all rules, if this world asks for a situation in which it matters.
    fn deviations(&self) -> impl Iterator<Item = &'static str> {
        let on_disk = self.nodes.iter().filter_map(|node| node.disk.as_ref()?.believes.as_ref());
        let mut beliefs = self.nodes.iter().map(|node| &node.believes).chain(on_disk).flatten();
        [
            (
                beliefs.any(|it| it.address_of.is_some()),
                "a node here never applies its own heartbeat to itself",
            ),
            (!self.faults.full_disks.is_empty(), "a node here goes on when it cannot save nodes.conf"),
            (
                self.streams.is_some(),
                "a replica here saves its data before a dump that lacks its writes (S19)",
            ),
            (
                self.streams.is_some(),
                "a replica here announces the offset 0 while a dump of another history arrives",
            ),
        ]
        .into_iter()
        .filter_map(|(matters, what)| matters.then_some(what))
    }
}

/// Says where the rules of a release come from, unless counterexamples are replayed on that release.
fn stand_in(name: &str) -> Option<String> {
    let (product, version) = Rules::release_named(name)?;
    if Rules::SETS.iter().any(|set| Rules::release_named(set) == Some((product, version))) {
        return None;
    }
    let (own, known) = ([version[0], version[1]], product.known_series());
    let nearest @ [major, minor] = *known.iter().rfind(|series| **series <= own).or(known.first())?;
    Some(if nearest == own {
        format!(
            "{name} has what the table of versions knows of {product:?} {major}.{minor}, and was not compared with a real server"
        )
    } else {
        format!(
            "the table of versions does not know {name}; the rules of {product:?} {major}.{minor} stand in"
        )
    })
}
