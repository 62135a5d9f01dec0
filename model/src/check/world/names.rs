//! The names that a scenario gives its nodes and keys, for steps, verdicts and stories.

use super::World;
use super::links::{source, target};
use super::state::Rest;
use crate::check::scenario::node_id;
use crate::route::Route;

impl World {
    pub(crate) fn name(&self, node: u8) -> &str {
        self.scenario.nodes.get(usize::from(node)).map_or("?", |n| &n.name)
    }

    pub(crate) fn named(&self, id: &crate::NodeId) -> String {
        match (0..self.shape.nodes).find(|&i| node_id(i) == *id) {
            Some(i) => self.scenario.nodes[i].name.clone(),
            // The real name is not known yet. The node uses a placeholder.
            None => "a node in handshake".into(),
        }
    }

    pub(crate) fn key(&self, key: u8) -> &str {
        self.scenario.keys.get(usize::from(key)).map_or("no key left", |k| &k.name)
    }

    /// Returns the error with which a node answers a request that it does not serve. A redirection
    /// names the node in place of its address.
    pub(crate) fn error(&self, s: &Rest, node: u8, route: Route) -> Option<String> {
        match route {
            Route::Ask(_, to) => Some(format!("ASK {}", self.named(&to))),
            Route::Moved(_, to) => Some(format!("MOVED {}", self.named(&to))),
            other => self.contents.facts(s.nodes[usize::from(node)].state).routes.error_text(other, false),
        }
    }

    /// Returns the names of a link's sender and receiver.
    pub(crate) fn ends(&self, link: u8) -> (&str, &str) {
        (&self.scenario.nodes[source(link)].name, &self.scenario.nodes[target(link)].name)
    }
}
