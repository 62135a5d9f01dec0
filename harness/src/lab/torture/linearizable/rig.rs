//! A cluster with replicas whose network can be partitioned.

use std::io;
use std::path::Path;

use slotproof_model::views::Mistake;

use super::network::Network;
use crate::admin::resp::{Value, info_field};
use crate::lab::cluster::{Cluster, Node, Program, wait_for};
use crate::lab::replay::Variant;

/// The number of masters.
pub const SHARDS: usize = 3;

/// A kind of cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// Whether the nodes have `cluster-linearizable`.
    pub is_on: bool,
    /// The number of replicas of each master.
    pub replicas: usize,
    /// Whether that is `yes`, and not `auto`.
    pub is_strict: bool,
    /// The value of `appendfsync`.
    pub appendfsync: &'static str,
    /// `cluster-node-timeout`.
    pub node_timeout_ms: u64,
    /// The seeded fault of all nodes.
    pub mistake: Option<Mistake>,
    /// Further options of all nodes, which replace the others.
    pub options: &'static [&'static str],
}

impl Default for Shape {
    fn default() -> Self {
        Self {
            is_on: true,
            replicas: 1,
            is_strict: true,
            appendfsync: "everysec",
            node_timeout_ms: 1000,
            mistake: None,
            options: &[],
        }
    }
}

impl Shape {
    /// Returns the shape of a cluster whose nodes have their default settings.
    pub fn of_defaults() -> Self {
        Self { is_strict: false, appendfsync: "auto", ..Self::default() }
    }
}

/// A running cluster. At first the masters come first, and their replicas follow in the same order.
#[derive(Debug)]
pub struct Rig {
    /// The nodes.
    pub cluster: Cluster,
    /// What is between them.
    pub network: Network,
    /// How it was started.
    pub shape: Shape,
}

/// Returns the first slot that a shard has at the start.
pub fn first_slot(shard: usize) -> u16 {
    (16384 * shard / SHARDS) as u16
}

/// Returns the last slot of a shard, which no round moves.
pub(super) fn last_slot(shard: usize) -> u16 {
    first_slot(shard + 1) - 1
}

impl Rig {
    /// Starts the nodes of `tool`, and waits until all are ready.
    pub fn start(tool: &Path, shape: Shape) -> io::Result<Self> {
        let leading = match shape.mistake {
            Some(it) => vec!["variant-node".into(), serde_json::to_string(&Variant::mistaken(it))?],
            None => vec!["node".into()],
        };
        let (timeout, barrier) = (shape.node_timeout_ms.to_string(), shape.replicas.to_string());
        let value = if shape.is_strict { "yes" } else { "auto" };
        let options = [
            ["--cluster-linearizable", if shape.is_on { value } else { "no" }],
            ["--appendonly", "yes"],
            ["--appendfsync", shape.appendfsync],
            ["--cluster-node-timeout", &timeout],
            ["--repl-diskless-sync-delay", "0"],
            ["--cluster-migration-barrier", &barrier],
            ["--enable-debug-command", "yes"],
        ];
        let (program, count) = (Program::Slotproof(tool.into(), leading), SHARDS * (1 + shape.replicas));
        let options = [options.as_flattened(), shape.options].concat();
        let cluster = Cluster::start(count, &program, &options, shape.mistake.is_none())?;
        let mut rig = Self { cluster, network: Network::default(), shape };
        rig.cluster.nodes.iter_mut().try_for_each(|node| rig.network.add(node))?;
        for (shard, node) in rig.cluster.nodes[..SHARDS].iter().enumerate() {
            node.ask(&format!("CLUSTER SET-CONFIG-EPOCH {}", shard + 1))?;
            node.ask(&format!("CLUSTER ADDSLOTSRANGE {} {}", first_slot(shard), last_slot(shard)))?;
        }
        (1..count).try_for_each(|at| (0..at).try_for_each(|known| rig.meet(at, known)))?;
        (SHARDS..count).try_for_each(|at| rig.replicate(at, at % SHARDS))?;
        rig.wait_ready()?;
        Ok(rig)
    }

    /// Returns a node.
    pub fn node(&self, at: usize) -> &Node {
        &self.cluster.nodes[at]
    }

    /// Returns a node, for a signal or a start.
    pub fn process(&mut self, at: usize) -> &mut Node {
        &mut self.cluster.nodes[at]
    }

    pub(super) fn meet(&self, at: usize, other: usize) -> io::Result<()> {
        let [port, bus] = self.network.ports(other);
        self.node(at).ask(&format!("CLUSTER MEET 127.0.0.1 {port} {bus}")).map(drop)
    }

    pub(super) fn replicate(&self, at: usize, master: usize) -> io::Result<()> {
        let command = format!("CLUSTER REPLICATE {}", self.network.name(master));
        wait_for("a node follows its master", || self.node(at).ask(&command).map(|_| true))
    }

    /// Waits until all running nodes agree, and each is a member of its shard.
    pub fn wait_ready(&self) -> io::Result<()> {
        self.cluster
            .wait("each node is ready", |c| c.all(|node| self.is_ready(node)))
            .map_err(|e| self.explain(e))?;
        self.cluster.wait_settled()
    }

    /// The readiness check of the manual, or without the setting that of a replica.
    pub fn is_ready(&self, node: &Node) -> io::Result<bool> {
        if self.shape.is_on {
            return Ok(node.info("cluster_view_ready")? == "1");
        }
        let info = node.ask("INFO replication")?.text().unwrap_or_default();
        Ok(info_field(&info, "master_link_status").is_none_or(|status| status == "up"))
    }

    /// Adds to an error what each node says of its view.
    pub fn explain(&self, error: io::Error) -> io::Error {
        let of_node = |node: &Node| {
            let info = node.ask("CLUSTER INFO").ok().and_then(|it| it.text()).unwrap_or_default();
            let lines = info.lines().filter(|it| it.starts_with("cluster_view") && !it.contains("voters"));
            format!("\n{}: {}", node.port, lines.collect::<Vec<_>>().join(" "))
        };
        io::Error::new(
            error.kind(),
            format!("{error}{}", self.cluster.live().map(of_node).collect::<String>()),
        )
    }

    /// Returns the master of a slot and then its replicas, as the node `witness` sees them.
    pub fn shard_of(&self, slot: u16, witness: usize) -> io::Result<Vec<usize>> {
        let position = |value: &Value| match value {
            Value::Array(node) => self
                .network
                .others(&[])
                .into_iter()
                .find(|at| node.get(2).and_then(Value::text) == Some(self.network.name(*at))),
            _ => None,
        };
        let Value::Array(ranges) = self.node(witness).ask("CLUSTER SLOTS")? else { return Ok(Vec::new()) };
        let found = ranges.iter().find_map(|range| match range {
            Value::Array(parts) => match &parts[..] {
                [Value::Int(first), Value::Int(last), nodes @ ..]
                    if (*first..=*last).contains(&slot.into()) =>
                {
                    nodes.iter().map(position).collect()
                }
                _ => None,
            },
            _ => None,
        });
        found.ok_or_else(|| io::Error::other(format!("slot {slot} has no known owner")))
    }

    /// Kills a node as a power failure does: its append-only file keeps only `kept` bytes, and it gets another
    /// boot id.
    pub fn cut_power(&mut self, at: usize, kept: Option<u64>) -> io::Result<()> {
        let node = self.process(at);
        node.kill();
        node.boot_id = Some(node.boot_id.map_or(1, |id| id + 1));
        kept.map_or(Ok(()), |kept| self.cut_file(at, kept))
    }

    /// Leaves only `kept` bytes in the append-only file of a node that does not run.
    pub fn cut_file(&self, at: usize, kept: u64) -> io::Result<()> {
        let Some(path) = self.last_file(at)? else { return Ok(()) };
        let file = std::fs::OpenOptions::new().write(true).open(path)?;
        file.set_len(kept.min(file.metadata()?.len()))
    }

    /// Gives a node this boot id from its next start on.
    pub fn set_boot_id(&mut self, at: usize, id: u32) {
        self.process(at).boot_id = Some(id);
    }

    /// Returns the size of the file that takes the writes of a node.
    pub fn written(&self, at: usize) -> io::Result<u64> {
        self.last_file(at)?.map_or(Ok(0), |path| Ok(path.metadata()?.len()))
    }

    fn last_file(&self, at: usize) -> io::Result<Option<std::path::PathBuf>> {
        let directory = self.node(at).dir.join("appendonlydir");
        let manifest = std::fs::read_to_string(directory.join("appendonly.aof.manifest"))?;
        let last =
            manifest.lines().rfind(|line| line.contains(" type i")).and_then(|line| line.split(' ').nth(1));
        Ok(last.map(|name| directory.join(name)))
    }

    /// Kills a node, and removes its data files. With `is_whole` its nodes.conf goes too.
    pub fn lose_disk(&mut self, at: usize, is_whole: bool) -> io::Result<()> {
        self.process(at).kill();
        for entry in std::fs::read_dir(&self.node(at).dir)? {
            let (path, name) = entry.map(|it| (it.path(), it.file_name().to_string_lossy().into_owned()))?;
            if path.is_dir() {
                std::fs::remove_dir_all(path)?;
            } else if name.starts_with("dump") || is_whole && name.starts_with("nodes.conf") {
                std::fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}
