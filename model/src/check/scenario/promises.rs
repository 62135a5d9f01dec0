//! How `[expect]` names the promises of the protocol, and what a scenario needs for them.

use super::Scenario;
use crate::check::properties::{promises, sides};

/// In `[expect]`, this name stands for the promises of each node, S23 to S42.
const ALL: &str = "promises";

/// Returns the codes of the promises, and of the properties that judge each side of a partition.
pub(super) fn codes() -> impl Iterator<Item = &'static str> {
    of_nodes().chain(sides::CODES)
}

/// Returns the codes of the promises.
pub(super) fn of_nodes() -> impl Iterator<Item = &'static str> {
    promises::codes().chain([promises::ANY_INPUT])
}

impl Scenario {
    /// Returns this world with the promises of each node among its properties, as `promises = "holds"` in
    /// `[expect]` does. A promise that the world names already keeps its expected result.
    #[must_use]
    pub fn with_promises(mut self) -> Self {
        self.expect.insert(ALL.into(), super::Expect::Holds);
        self.spell_out_promises();
        self
    }

    pub(in crate::check) fn spell_out_promises(&mut self) {
        let Some(expect) = self.expect.remove(ALL) else { return };
        for code in promises::codes() {
            self.expect.entry(code.into()).or_insert(expect);
        }
    }

    /// Returns what this world lacks for a promise or a property of failure detection.
    pub(super) fn lacks_for_promise(&self, property: &str) -> Option<&'static str> {
        let options = &self.options;
        let is_of_steps =
            property == promises::ANY_INPUT || promises::OF_STEPS.iter().any(|it| it.code == property);
        if is_of_steps && options.split_before_sleep {
            return Some("whole steps of the nodes: remove `split_before_sleep`");
        }
        let is_coarse =
            options.known_failures || options.pauses_below_timeout || options.suspicion_of.is_some();
        (is_coarse && matches!(property, "L9" | "L10")).then_some(
            "the whole failure detection: remove `known_failures`, `pauses_below_timeout` and `suspicion_of`",
        )
    }
}
