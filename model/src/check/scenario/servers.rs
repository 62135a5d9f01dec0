//! Where the rules of a world are not those of the real servers that they are named after.

use super::{Deviation, Scenario};
use crate::Rules;
use crate::compact::Gather;
use crate::rules::{Product, Version};

impl Scenario {
    pub(super) fn rules_of_nodes(&self) -> impl Iterator<Item = Rules> {
        self.nodes.iter().filter_map(|node| self.rules_of(node.rules.as_deref()).ok())
    }

    /// Returns the release of each node that has the rules of a real server.
    pub(super) fn releases(&self) -> impl Iterator<Item = (Product, Version)> {
        (0..self.nodes.len()).filter_map(|node| self.release_of(node))
    }

    pub(super) fn release_of(&self, node: usize) -> Option<(Product, Version)> {
        Rules::release_named(self.nodes[node].rules.as_ref().unwrap_or(&self.rules))
    }

    /// Returns a sentence for each way in which real servers may not follow the rules of this world.
    pub(in crate::check) fn about_rules(&self) -> Vec<String> {
        let names = self.nodes.iter().map(|node| node.rules.as_ref().unwrap_or(&self.rules)).into_set();
        let has_server = self.releases().next().is_some();
        let met = Deviation::ALL.iter().filter(|it| has_server && (it.is_met)(self));
        let met = Vec::from_iter(met.map(|it| it.name)).join(", ");
        let deviations = (!met.is_empty())
            .then(|| format!("the model differs from real servers in these details: {met} (see `slotproof explain deviations`)"));
        let seeded =
            self.mistake.map(|it| format!("the nodes have the seeded fault {it:?}, which no real node has"));
        names.iter().filter_map(|name| stand_in(name)).chain(deviations).chain(seeded).collect()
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
