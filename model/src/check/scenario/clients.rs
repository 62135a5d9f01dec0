//! The clients of a scenario, and what each may do.

use serde::{Deserialize, Serialize};

use super::{MAX_CLIENTS, Scenario, ScenarioError};

/// Clients of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientSpec {
    /// The number of clients of this kind.
    #[serde(default = "one")]
    pub count: usize,
    /// What the clients do: `write` and `delete`, and with `cluster-linearizable` also `read`. The default is all of them.
    pub does: Option<Vec<Does>>,
    /// The keys that the clients change. The default is all keys.
    pub keys: Option<Vec<String>>,
    /// The nodes to which the clients send a request first, whether these own the slot or not. The
    /// default is all nodes.
    pub at: Option<Vec<String>>,
    /// The redirections that the clients follow: `ask` and `moved`. The default is both. If a
    /// client may send its first request to any node, following MOVED adds nothing.
    pub follows: Option<Vec<Follows>>,
}

fn one() -> usize {
    1
}

/// What a client does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Does {
    /// The client writes a key.
    Write,
    /// The client deletes a key.
    Delete,
    /// The client reads a key at a master. Other worlds judge each state by what its nodes would answer.
    Read,
}

/// A redirection that a client follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Follows {
    /// ASK, which is valid for one request.
    Ask,
    /// MOVED.
    Moved,
}

/// A client of a world. Sets of keys and nodes are bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Client {
    /// A client that may ask any node first follows no MOVED here, because that adds nothing.
    pub(crate) conduct: Conduct,
    pub(crate) keys: u8,
    pub(crate) at: u8,
    /// The client may send its first request to any node.
    pub(crate) anywhere: bool,
}

/// What a client sends, and which redirections it follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Conduct {
    pub(crate) writes: bool,
    pub(crate) deletes: bool,
    pub(crate) reads: bool,
    pub(crate) follows_ask: bool,
    pub(crate) follows_moved: bool,
}

impl Scenario {
    /// Returns the clients of the scenario. Equal clients stand next to each other.
    pub(crate) fn all_clients(&self) -> Result<Vec<Client>, ScenarioError> {
        let anything = ClientSpec { count: self.clients, does: None, keys: None, at: None, follows: None };
        let mut all: Vec<Client> = Vec::new();
        for spec in std::iter::once(&anything).chain(&self.client_kinds) {
            if all.len() + spec.count > MAX_CLIENTS {
                return Err(ScenarioError(format!(
                    "more than {MAX_CLIENTS} clients (`clients` and `[[client]]`)"
                )));
            }
            let client = self.client(spec)?;
            // The new clients go behind the last client that is equal to them, or to the end.
            let at = all.iter().rposition(|c| *c == client).map_or(all.len(), |i| i + 1);
            all.splice(at..at, std::iter::repeat_n(client, spec.count));
        }
        Ok(all)
    }

    fn client(&self, spec: &ClientSpec) -> Result<Client, ScenarioError> {
        let everywhere = (1u8 << self.nodes.len()) - 1;
        let every_key = (1u8 << self.keys.len()) - 1;
        let keys = spec.keys.as_ref().map_or(Ok(every_key), |names| {
            names.iter().try_fold(0, |bits, name| Ok(bits | 1 << self.key_position(name)?))
        })?;
        let at = spec.at.as_ref().map_or(Ok(everywhere), |names| self.nodes_as_bits(names))?;
        if spec.does.as_ref().is_some_and(Vec::is_empty) {
            return Err(ScenarioError(
                "`does` is empty: without it, a client writes and deletes keys".into(),
            ));
        }
        let does = |what| spec.does.as_ref().is_none_or(|list| list.contains(&what));
        let follows = |what| spec.follows.as_ref().is_none_or(|list| list.contains(&what));
        let conduct = Conduct {
            writes: does(Does::Write),
            deletes: does(Does::Delete),
            reads: does(Does::Read) && self.linearizable,
            follows_ask: follows(Follows::Ask),
            follows_moved: follows(Follows::Moved) && at != everywhere,
        };
        Ok(Client { conduct, keys, at, anywhere: at == everywhere })
    }

    fn key_position(&self, name: &str) -> Result<usize, ScenarioError> {
        self.keys.iter().position(|k| k.name == name).ok_or_else(|| {
            let names: Vec<&str> = self.keys.iter().map(|k| k.name.as_str()).collect();
            ScenarioError(format!("no key {name:?}; there are {}", names.join(", ")))
        })
    }
}
