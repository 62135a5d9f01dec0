//! The servers of a live replay: their products, versions and rules, and the nodes that they run.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;

use slotproof_model::Rules;
use slotproof_model::check::scenario::Scenario;
use slotproof_model::mutation::Mutation;
use slotproof_model::rules::{Product, Version, parse_version};

use super::{Trouble, Variant, lock};
use crate::lab::cluster::Program;

/// The server that the nodes run.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The tool `slotproof`, which runs nodes.
    pub tool: PathBuf,
    /// Another server for the nodes that follow its rules. `None` stands for Slotproof.
    pub server: Option<Program>,
    /// The rules of Slotproof nodes. `None` stands for those of the story.
    pub rules: Option<String>,
}

/// The servers that run the nodes of one world. A node runs the first server whose rules it follows,
/// and Slotproof if there is none.
#[derive(Clone, Debug)]
pub struct Servers {
    tool: PathBuf,
    own_rules: Option<String>,
    pub(super) others: Vec<Server>,
}

/// A server other than Slotproof.
#[derive(Clone, Debug)]
pub(super) struct Server {
    program: Program,
    pub(super) product: Product,
    pub(super) version: Version,
}

impl From<&Setup> for Servers {
    fn from(setup: &Setup) -> Self {
        let others = setup.server.iter().map(Server::of).collect();
        Self { tool: setup.tool.clone(), own_rules: setup.rules.clone(), others }
    }
}

impl Servers {
    /// Adds a server for the nodes that follow its rules.
    #[must_use]
    pub fn and(mut self, server: &Program) -> Self {
        self.others.push(Server::of(server));
        self
    }

    /// Returns the name of the rules of the first server other than Slotproof.
    pub fn rules(&self) -> Option<String> {
        self.others.first().map(Server::rules_name)
    }

    /// Returns the server of the node at a position, unless Slotproof runs it.
    pub(super) fn of_node(&self, scenario: &Scenario, node: usize) -> Option<&Server> {
        let variant = Variant::of(scenario, node).ok().filter(|variant| variant.mutation.is_none())?;
        // Two releases may have equal rules. The one that the world names comes first.
        let name = scenario.nodes[node].rules.as_ref().unwrap_or(&scenario.rules);
        let fitting = || self.others.iter().filter(|server| server.rules() == Some(variant.rules));
        fitting().find(|server| server.rules_name() == *name).or_else(|| fitting().next())
    }

    /// Whether a server other than Slotproof runs any node of a scenario.
    pub(super) fn run_a_node_of(&self, scenario: &Scenario) -> bool {
        (0..scenario.nodes.len()).any(|node| self.of_node(scenario, node).is_some())
    }

    /// Whether a replay of a scenario has [data lines](super::data).
    pub(super) fn hold_streams_of(&self, scenario: &Scenario) -> bool {
        (0..scenario.nodes.len()).any(|node| self.of_node(scenario, node).is_some_and(Server::has_shard_ids))
    }

    /// Whether Slotproof would have to run a node whose rules have shard ids.
    pub(super) fn lack_shard_ids_of(&self, scenario: &Scenario) -> bool {
        let has_ids =
            |n: usize| scenario.rules_of(scenario.nodes[n].rules.as_deref()).is_ok_and(|it| it.shard_ids);
        (0..scenario.nodes.len()).any(|n| has_ids(n) && self.of_node(scenario, n).is_none())
    }

    /// Returns the program of the node at a position.
    pub(super) fn program(&self, scenario: &Scenario, node: usize) -> Result<Program, Trouble> {
        if let Some(Server { program, .. }) = self.of_node(scenario, node) {
            let has_room = scenario.faults.full_disks.0.is_empty();
            return Ok(if has_room { program.clone() } else { without_file_signal(program) });
        }
        let mut variant = Variant::of(scenario, node)?;
        if matches!(variant.mutation, Some(Mutation::MigrateKeepsKey | Mutation::MigrateDeletesOnError)) {
            return Err(Trouble::Impossible("no fault can be seeded into the MIGRATE of a node".into()));
        }
        if let Some(name) = &self.own_rules {
            let unknown =
                || Trouble::Impossible(format!("no rules {name:?}; there are {}", Rules::NAMES.join(", ")));
            variant.rules = Rules::named(name).ok_or_else(unknown)?;
        }
        // The replay holds the bus, so no PING would be answered. The run has the awaited heartbeats
        // before the command, unless their sender may be silent for the node timeout.
        variant.rules.new_owners_ask_epochs = false;
        // It holds the streams too. A run has the same keys at the replica before a key leaves.
        variant.rules.departures_reach_replicas = false;
        let variant = serde_json::to_string(&variant).map_err(std::io::Error::other)?;
        Ok(Program::Slotproof(self.tool.clone(), vec!["variant-node".into(), variant]))
    }
}

impl Server {
    /// Asks a program for its version, once. One that names neither Redis nor Valkey is taken for
    /// Redis 7.0.
    fn of(program: &Program) -> Self {
        static KNOWN: Mutex<BTreeMap<PathBuf, Option<(Product, Version)>>> = Mutex::new(BTreeMap::new());
        let ask = |path: &PathBuf| {
            let out = Command::new(path).arg("--version").output().ok()?;
            release(&String::from_utf8_lossy(&out.stdout))
        };
        let told = path_of(program).and_then(|path| *lock(&KNOWN).entry(path).or_insert_with_key(ask));
        let (product, version) = told.unwrap_or((Product::Redis, [7, 0, 15]));
        Self { program: program.clone(), product, version }
    }

    /// Returns the name of the set of its series, or else the name of its release.
    pub(super) fn rules_name(&self) -> String {
        let is_of_series = |name: &&&str| {
            Rules::release_named(name).is_some_and(|(product, version)| {
                product == self.product && version[..2] == self.version[..2]
            })
        };
        let [a, b, c] = self.version;
        let own = || format!("{:?}_{a}_{b}_{c}", self.product).to_lowercase();
        Rules::SETS.iter().find(is_of_series).map_or_else(own, ToString::to_string)
    }

    fn rules(&self) -> Option<Rules> {
        Rules::named(&self.rules_name())
    }

    /// Whether it has shard ids, and sends extensions only to peers that understand them.
    pub(super) fn has_shard_ids(&self) -> bool {
        self.version >= [7, 2, 0]
    }

    /// Whether it is Valkey in this version or a later one.
    pub(super) fn is_valkey_since(&self, major: u16, minor: u16) -> bool {
        self.product == Product::Valkey && self.version >= [major, minor, 0]
    }
}

/// Reads the output of `--version`, such as `Valkey server v=9.1.0 sha=...`.
fn release(text: &str) -> Option<(Product, Version)> {
    let product = match text.split(' ').next()? {
        "Redis" => Product::Redis,
        "Valkey" | "Server" => Product::Valkey,
        _ => return None,
    };
    Some((product, parse_version(text.split(' ').find_map(|word| word.strip_prefix("v="))?.trim())?))
}

fn path_of(server: &Program) -> Option<PathBuf> {
    match server {
        Program::Redis => Some("redis-server".into()),
        Program::Compatible(path) => Some(path.clone()),
        Program::Slotproof(..) => None,
    }
}

/// Returns a program that runs a server, and ignores the signal SIGXFSZ. A limit on the size of files
/// stands for a full disk, and the server must get an error from it, not a signal.
fn without_file_signal(server: &Program) -> Program {
    let Some(path) = path_of(server) else { return server.clone() };
    let path = path.to_string_lossy().into_owned();
    Program::Slotproof("sh".into(), vec!["-c".into(), r#"trap '' XFSZ; exec "$0" "$@""#.into(), path])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_has_the_rules_of_its_series_or_of_its_release() {
        for (text, rules) in [
            ("Redis server v=7.0.11 sha=00000000:0", Some("redis_7_0")),
            ("Redis server v=8.8.1 sha=46690297:0", Some("redis_8")),
            ("Redis server v=8.6.3\n", Some("redis_8_6_3")),
            ("Valkey server v=9.1.2 sha=30d80890:0", Some("valkey_9_1")),
            ("Server v=7.2.5 sha=0", Some("valkey_7_2_5")),
            ("Redis server v=unstable", None),
            ("", None),
        ] {
            let name = |(product, version)| Server { program: Program::Redis, product, version }.rules_name();
            assert_eq!(release(text).map(name).as_deref(), rules, "{text}");
        }
    }
}
