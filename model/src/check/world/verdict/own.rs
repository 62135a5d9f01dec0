//! Gives the properties of an [`Extension`](crate::check::world::Extension) to the explorer.

use crate::check::explore::Property;
use crate::check::properties::Violation;
use crate::check::world::extension::{ClusterStep, Test};
use crate::check::world::{Step, World, WorldState};

impl World {
    /// Returns the properties of the extension, in the form that the explorer takes.
    pub(crate) fn own_properties(&self) -> impl Iterator<Item = Property<Self>> + '_ {
        self.own.properties.iter().map(|(name, test)| {
            let own = name.clone();
            match test {
                Test::Always(_) => {
                    Property::always(name, move |w: &Self, s| w.own_complaint(&own, s).is_none())
                }
                Test::AtRest(_) => {
                    Property::eventually_always(name, move |w: &Self, s| w.own_complaint(&own, s).is_none())
                }
                Test::EachStep(_) => Property::each_step(name, move |w: &Self, from, step, to| {
                    w.own_step_complaint(&own, from, step, to).is_none()
                }),
            }
        })
    }

    /// Returns whether a property is judged only at rest, be it a built-in one or one of the extension.
    pub(crate) fn is_judged_at_rest(&self, name: &str) -> bool {
        Self::is_asked_at_rest(name) || matches!(self.own.test(name), Some(Test::AtRest(_)))
    }

    /// Says what is wrong with a state by a property of the extension.
    pub(crate) fn own_complaint(&self, name: &str, s: &WorldState) -> Violation {
        let (Test::Always(test) | Test::AtRest(test)) = self.own.test(name)? else { return None };
        self.with_cluster(s, |cluster| test(cluster))
    }

    /// Says what is wrong with a step by a property of the extension.
    pub(crate) fn own_step_complaint(
        &self,
        name: &str,
        from: &WorldState,
        step: &Step,
        to: &WorldState,
    ) -> Violation {
        let Test::EachStep(test) = self.own.test(name)? else { return None };
        self.with_node_step(from, step, to, |node| {
            self.with_cluster(from, |before| {
                self.with_cluster(to, |after| test(&ClusterStep { before, after, node }))
            })
        })
    }
}
