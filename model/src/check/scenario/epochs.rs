//! Other orders of the config epochs with which the masters begin. The greater epoch wins a slot, so one
//! order can hide a loss that another one shows.

use super::{NodeSpec, Scenario, ScenarioError};
use crate::compact::sort_by_key;

/// The key with which a sweep names an order, such as `B<A<C`. No file has it.
pub(in crate::check) const EPOCH_ORDER: &str = "epoch_order";
/// The greatest number of masters whose orders are all listed.
const MAX_MASTERS: usize = 4;

impl Scenario {
    /// Returns the values for which one value of a sweep stands. `epoch_order=all` stands for each order
    /// of the masters, and any other value for itself.
    ///
    /// # Errors
    /// If there are too many orders.
    pub fn swept_values(&self, key: &str, value: &str) -> Result<Vec<String>, ScenarioError> {
        if (key, value) != (EPOCH_ORDER, "all") {
            return Ok(vec![value.into()]);
        }
        let names = self.masters_by_epoch();
        if names.len() > MAX_MASTERS {
            let example = names.join("<");
            let why = format!(
                "more than {MAX_MASTERS} masters have too many orders: name some, as in '{EPOCH_ORDER}={example}'"
            );
            return Err(ScenarioError(why));
        }
        Ok(orders_of(&names))
    }

    /// Deals the epochs of the masters out again, in ascending order. Equal ones are raised to differ.
    pub(in crate::check) fn with_epoch_order(mut self, order: &str) -> Result<Self, ScenarioError> {
        let masters = self.masters_by_epoch();
        let named = Vec::from_iter(order.split('<').map(str::trim));
        if named.len() != masters.len() || !masters.iter().all(|name| named.contains(name)) {
            return Err(ScenarioError(format!(
                "an order names each master once, as in '{}'",
                masters.join("<")
            )));
        }
        if self.has_further_epochs() {
            return Err(ScenarioError(
                "the start has further epochs that must fit, so change them in the file".into(),
            ));
        }
        let mut epochs = Vec::from_iter(self.first_masters().map(|node| node.epoch));
        epochs.sort_unstable();
        let mut least = 0;
        for (name, epoch) in named.into_iter().zip(epochs) {
            let position = self.position(name)?;
            self.nodes[position].epoch = epoch.max(least);
            least = epoch.max(least).saturating_add(1);
        }
        Ok(self)
    }

    /// Says how to try other orders, if a script or a replica can make claims compete.
    pub(super) fn untried_epoch_orders(&self) -> Option<String> {
        let mut names = self.masters_by_epoch();
        if names.len() < 2 || self.operators.is_empty() && names.len() == self.nodes.len() {
            return None;
        }
        names.reverse();
        let remedy = if self.has_further_epochs() {
            "change the epochs in the file to try them".into()
        } else if names.len() > MAX_MASTERS {
            format!("add `--sweep '{EPOCH_ORDER}={}'` to try one", names.join("<"))
        } else {
            format!("add `--sweep {EPOCH_ORDER}=all` to try them")
        };
        Some(format!("other orders of the epochs with which the masters begin; {remedy}"))
    }

    fn first_masters(&self) -> impl Iterator<Item = &NodeSpec> {
        self.nodes.iter().filter(|node| node.replica_of.is_none())
    }

    fn masters_by_epoch(&self) -> Vec<&str> {
        let mut masters = Vec::from_iter(self.first_masters());
        sort_by_key(&mut masters, |node| node.epoch);
        masters.into_iter().map(|node| node.name.as_str()).collect()
    }

    /// Whether the start has epochs whose meaning depends on those of the masters.
    fn has_further_epochs(&self) -> bool {
        self.nodes.iter().any(|node| {
            node.current_epoch.is_some()
                || node.disk.is_some()
                || node.replica_of.is_some() && node.epoch > 0
                || node.believes.iter().any(|belief| belief.epoch.is_some())
        })
    }
}

/// Returns all orders of some names, the given one first.
fn orders_of(names: &[&str]) -> Vec<String> {
    if names.len() < 2 {
        return vec![names.concat()];
    }
    let beginning_with = |first: usize| {
        let others = [&names[..first], &names[first + 1..]].concat();
        orders_of(&others).into_iter().map(move |rest| format!("{}<{rest}", names[first]))
    };
    (0..names.len()).flat_map(beginning_with).collect()
}
