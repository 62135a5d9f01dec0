//! The faults: each is chosen at random, injected, and undone.

use std::io;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use slotproof_model::NodeId;

use super::handover::Proxies;
use super::with_role;
use crate::lab::cluster::{Cluster, Node};
use crate::lab::gate::{Gate, Passage};
use crate::lab::random::Random;
use crate::lab::takeover::{Takeover, kill_master};

/// The greatest number of bus connections that one fault cuts or delays.
const MAX_LINKS: u64 = 4;

/// What goes wrong in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Fault {
    /// A master is killed (`kill -9`), and started again later.
    MasterKilled,
    /// A replica is killed, and started again later.
    ReplicaKilled,
    /// A master is paused (SIGSTOP) for a random time, which may be longer than the node timeout.
    Paused,
    /// An operator lets a replica replace its master.
    RolesChanged,
    /// A partition blocks single connections of the bus. Other connections between the same nodes
    /// may still work.
    LinksCut,
    /// Messages on single connections of the bus are delayed.
    LinksDelayed,
    /// A node can write neither `nodes.conf` nor its append-only file for a while.
    DiskFull,
    /// For a while no node receives messages from others, so no master has a majority.
    BusCut,
    /// A master loses its only replica, and a replica of another master takes its place.
    ReplicaLost,
    /// An operator raises the config epochs of masters.
    EpochsRaised,
    /// An operator removes the owners of some slots at a node by mistake, and repairs the cluster.
    SlotsDropped,
    /// An operator removes a replica, and adds it as a new node.
    ReplicaReplaced,
    /// A replica is paused while slots move, and may lose its link. Its master may be killed before
    /// the node timeout.
    ReplicaStalled,
    /// A node gets SIGTERM, and is started again later.
    Terminated,
    /// A master runs a script for longer than the node timeout.
    LongScript,
    /// A node has as many clients as it allows. Its master may start again without its data.
    Crowd,
    /// A master reaches `maxmemory` with keys that it may evict, and takes a snapshot.
    FullCache,
    /// A master is killed, and a new node without its files starts at its address.
    AddressTaken,
    /// With --handovers: the source and the target crash, so that no replica can be elected.
    #[value(name = "masters-killed")]
    BothMastersKilled,
    /// With --handovers: the source or the target crashes with all its replicas.
    #[value(name = "shard-killed")]
    WholeShardKilled,
    /// With --handovers: all nodes crash.
    #[value(name = "all-killed")]
    AllNodesKilled,
}

impl Fault {
    /// Whether several nodes crash at once. That strikes only hand-overs.
    pub(super) fn is_outage(self) -> bool {
        matches!(self, Self::BothMastersKilled | Self::WholeShardKilled | Self::AllNodesKilled)
    }
}

/// The consequences of a fault.
#[derive(Debug, Default)]
pub(super) struct Struck {
    /// What clients have noticed of a killed master.
    pub(super) takeover: Option<Takeover>,
    /// The master that an operator has replaced. No acknowledged write may be lost there.
    pub(super) handed_over: Option<usize>,
    /// A master that has lost its data files, and a time at which it was down. It goes on with the data
    /// of its replica, so it may lose what a failover may lose.
    pub(super) emptied: Option<(usize, Instant)>,
    /// Whether the source of the move was killed while its replica stood still.
    pub(super) has_stale_source: bool,
    /// A key that was written with success, and its value.
    pub(super) written: Option<(String, String)>,
    /// What went wrong beside the history of the clients, one sentence each.
    pub(super) violations: Vec<String>,
}

/// The parameters of a fault.
pub(super) struct Striker<'a> {
    pub(super) tool: &'a Path,
    pub(super) cluster: &'a mut Cluster,
    pub(super) gates: &'a [Gate],
    pub(super) random: &'a mut Random,
    pub(super) node_timeout_ms: u64,
    /// The positions of the source and of the target, if slots move.
    pub(super) moving: &'a [usize],
    /// They hold the messages of a hand-over until the fault has been injected.
    pub(super) proxies: Option<&'a Proxies>,
}

impl Striker<'_> {
    /// Injects a fault, and undoes it.
    pub(super) fn strike(&mut self, fault: Fault) -> io::Result<Struck> {
        if self.proxies.is_none() {
            self.wait(300);
        }
        let mut struck = Struck::default();
        match fault {
            // The master of a hand-over may also be back before a replica replaces it.
            Fault::MasterKilled if self.proxies.is_some() => {
                let victim = self.one_of(with_role(self.cluster, true)?);
                self.cluster.nodes[victim].kill();
                self.wait(4 * self.node_timeout_ms);
                self.cluster.nodes[victim].restart()?;
            }
            Fault::MasterKilled => {
                let victim = self.one_of(with_role(self.cluster, true)?);
                struck.takeover = Some(kill_master(self.cluster, victim)?);
                self.wait(self.node_timeout_ms);
                self.cluster.nodes[victim].restart()?;
            }
            Fault::ReplicaKilled => {
                let victim = self.one_of(with_role(self.cluster, false)?);
                self.cluster.nodes[victim].kill();
                self.wait(2 * self.node_timeout_ms);
                self.cluster.nodes[victim].restart()?;
            }
            Fault::Paused => {
                let victim = self.one_of(with_role(self.cluster, true)?);
                self.cluster.nodes[victim].pause()?;
                self.wait(3 * self.node_timeout_ms);
                self.cluster.nodes[victim].resume()?;
            }
            Fault::RolesChanged => struck.handed_over = Some(self.change_roles()?),
            Fault::LinksCut => self.disturb_links(Passage::Cut)?,
            Fault::LinksDelayed => self.disturb_links(Passage::Held)?,
            Fault::DiskFull => {
                let victim = self.random.below(self.cluster.nodes.len() as u64) as usize;
                self.cluster.nodes[victim].fill_disk()?;
                self.wait(3 * self.node_timeout_ms);
                self.cluster.nodes[victim].free_disk()?;
            }
            Fault::BusCut => {
                self.gates.iter().for_each(|gate| gate.set(Passage::Cut));
                self.wait(3 * self.node_timeout_ms);
                self.gates.iter().for_each(|gate| gate.set(Passage::Open));
            }
            Fault::ReplicaLost => self.lose_replica()?,
            Fault::EpochsRaised => self.raise_epochs()?,
            Fault::SlotsDropped => self.drop_slots()?,
            Fault::ReplicaReplaced => self.replace_replica()?,
            Fault::ReplicaStalled => self.stall_replica(&mut struck)?,
            Fault::Terminated => self.terminate(&mut struck)?,
            Fault::LongScript => self.run_long_script(&mut struck)?,
            Fault::Crowd => self.crowd(&mut struck)?,
            Fault::FullCache => self.fill_cache(&mut struck)?,
            Fault::AddressTaken => self.take_address()?,
            Fault::BothMastersKilled | Fault::WholeShardKilled | Fault::AllNodesKilled => {
                self.outage(fault)?
            }
        }
        Ok(struck)
    }

    /// Waits for a random time.
    pub(super) fn wait(&mut self, most_ms: u64) {
        self.proxies.into_iter().for_each(|proxies| proxies.trap.release());
        thread::sleep(Duration::from_millis(100 + self.random.below(most_ms)));
    }

    pub(super) fn one_of(&mut self, nodes: Vec<usize>) -> usize {
        nodes[self.random.below(nodes.len() as u64) as usize]
    }

    /// Lets a replica replace its master, and returns the position of the former master.
    fn change_roles(&mut self) -> io::Result<usize> {
        let replica = self.one_of(with_role(self.cluster, false)?);
        let node = &self.cluster.nodes[replica];
        let (id, view) = (node.id()?, node.view()?);
        let master = view.iter().find(|seen| seen.id == id).map(|seen| seen.master.clone());
        let ids = self.cluster.nodes.iter().map(Node::id).collect::<io::Result<Vec<_>>>()?;
        let master = ids.iter().position(|id| Some(id) == master.as_ref());
        // The tool would wait for the end of a move, which this fault is to disturb.
        node.fail_over()?;
        master.ok_or_else(|| io::Error::other("a replica has no master"))
    }

    /// Cuts or delays some random connections for a random time, which may be longer than the node
    /// timeout.
    fn disturb_links(&mut self, passage: Passage) -> io::Result<()> {
        let nodes = self.cluster.nodes.len() as u64;
        let mut links: Vec<(usize, NodeId)> = Vec::new();
        for _ in 0..=self.random.below(MAX_LINKS) {
            let (from, to) = (self.random.below(nodes), self.random.below(nodes - 1));
            // A node has no connection to itself.
            let to = if to >= from { to + 1 } else { to };
            let peer = self.cluster.nodes[from as usize].id()?;
            links.push((to as usize, peer.parse().map_err(io::Error::other)?));
        }
        links.iter().for_each(|(to, peer)| self.gates[*to].set_for(*peer, passage));
        self.wait(3 * self.node_timeout_ms);
        links.iter().for_each(|(to, peer)| self.gates[*to].unset_for(peer));
        Ok(())
    }
}
