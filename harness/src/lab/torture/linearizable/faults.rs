//! The faults of a round.

use std::io;
use std::time::{Duration, Instant};

use clap::ValueEnum;

use super::network::Traffic;
use super::rig::{Rig, SHARDS, last_slot};
use crate::lab::cluster::wait_for;
use crate::lab::random::Random;

/// What happens to a linearizable cluster. Unless it says otherwise, it strikes a master twice as often as a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
#[non_exhaustive]
pub enum Fault {
    /// A node is killed, and stays down until its slots are served again.
    Killed,
    /// A node is killed, and starts again at once.
    Restarted,
    /// A node is paused.
    Paused,
    /// A node is separated from all others.
    Isolated,
    /// Nothing reaches a node.
    Deaf,
    /// Nothing leaves a node.
    Mute,
    /// Only the bus, or only the stream, between a master and its replica stops.
    Partial,
    /// A random half of the nodes is separated from the others.
    Split,
    /// Nothing reaches a master, and its replica gets CLUSTER FAILOVER FORCE.
    Forced,
    /// A replica gets CLUSTER FAILOVER.
    Failover,
    /// A node loses its power and its last writes, and starts again at once.
    Power,
    /// A node starts again without its data files.
    DiskLost,
    /// The files of a node can't grow.
    DiskFull,
    /// The files of a replica can't grow, and a moment later its whole shard is killed. The replicas start first.
    FullAndKilled,
    /// A node is lost permanently. It is forgotten, and a new one takes its place.
    Replaced,
    /// A master and a replica of another shard are killed.
    HostLost,
    /// One replica of each master is killed.
    ReplicasLost,
    /// The replicas of a master are killed, and later the master. The replicas start first.
    LastCopy,
    /// A shard is killed, and its replicas lose their power too. They start first.
    ShardPower,
    /// All nodes are killed. With appendfsync always they lose their power too.
    AllKilled,
    /// Each node in turn gets SIGTERM, starts again, and becomes ready.
    Rolling,
}

impl Fault {
    /// Whether it may end or pause a master between a write and its reply.
    pub(super) fn may_silence_master(self) -> bool {
        use Fault::*;
        !matches!(
            self,
            Isolated | Deaf | Mute | Partial | Split | Forced | Failover | DiskFull | ReplicasLost | Rolling
        )
    }

    /// Whether all slots must be served again within two node timeouts.
    pub(super) fn limits_outage(self) -> bool {
        !matches!(
            self,
            Self::Split | Self::LastCopy | Self::ShardPower | Self::FullAndKilled | Self::AllKilled
        )
    }
}

/// What a fault needs.
pub(super) struct Strike<'a> {
    pub(super) rig: &'a mut Rig,
    pub(super) random: &'a mut Random,
    /// Each master with its replicas, before the fault.
    pub(super) shards: Vec<Vec<usize>>,
    /// Whether all slots have been served since a time.
    pub(super) is_served: &'a dyn Fn(Instant) -> bool,
}

impl Strike<'_> {
    /// Lets the fault last for this many tenths of the node timeout at least, and at most for twice as long.
    fn last(&mut self, tenths: u64) {
        let least = self.rig.shape.node_timeout_ms * tenths / 10;
        std::thread::sleep(Duration::from_millis(least + self.random.below(least + 1)));
    }

    /// Lets the fault last until all slots are served in spite of it, and a little longer.
    fn outlast(&mut self) -> io::Result<()> {
        let now = Instant::now();
        wait_for("all slots are served during the fault", || Ok((self.is_served)(now)))?;
        // Without the setting, a master goes on serving until the others have replaced it.
        self.last(if self.rig.shape.is_on { 3 } else { 30 });
        Ok(())
    }

    fn kill(&mut self, nodes: &[usize]) {
        nodes.iter().for_each(|at| self.rig.process(*at).kill());
    }

    fn start(&mut self, nodes: &[usize]) -> io::Result<()> {
        nodes.iter().try_for_each(|at| self.rig.process(*at).restart())
    }

    /// Cuts the power of nodes, which lose what they write from now on, unless each write has its fsync.
    fn cut_power(&mut self, nodes: &[usize], others: &[usize]) -> io::Result<()> {
        let sizes = nodes.iter().map(|at| self.rig.written(*at)).collect::<io::Result<Vec<_>>>()?;
        std::thread::sleep(Duration::from_millis(100));
        let loses = |at: &usize| match self.rig.shape.appendfsync {
            "always" => false,
            "auto" => self.shards.iter().all(|shard| shard[0] != *at),
            _ => true,
        };
        let kept = Vec::from_iter(nodes.iter().zip(sizes).map(|(at, size)| (*at, loses(at).then_some(size))));
        self.kill(others);
        kept.into_iter().try_for_each(|(at, size)| self.rig.cut_power(at, size))
    }

    /// Strikes a shard with a fault, and ends that again.
    pub(super) fn run(&mut self, fault: Fault, shard: usize) -> io::Result<()> {
        let members = self.shards[shard].clone();
        let (master, replicas, all) = (members[0], &members[1..], self.rig.network.others(&[]));
        let replica = *replicas.first().ok_or_else(|| io::Error::other("a shard has no replica"))?;
        let victim = if self.random.below(3) == 0 { replica } else { master };
        let network = &self.rig.network;
        match fault {
            Fault::Killed | Fault::HostLost | Fault::ReplicasLost => {
                let last_of = |shard: usize| self.shards[shard % SHARDS].last().copied().unwrap_or(master);
                let down = match fault {
                    Fault::Killed => vec![victim],
                    Fault::HostLost => vec![master, last_of(shard + 1)],
                    _ => (0..SHARDS).map(last_of).collect(),
                };
                self.kill(&down);
                self.outlast()?;
                return self.start(&down);
            }
            Fault::Restarted => self.start(&[victim])?,
            Fault::Paused => {
                self.rig.node(victim).pause()?;
                self.outlast()?;
                return self.rig.node(victim).resume();
            }
            Fault::Isolated => network.isolate(&[victim]),
            Fault::Deaf => network.block(&all, &[victim]),
            Fault::Mute => network.block(&[victim], &all),
            Fault::Partial => {
                let traffic = [Traffic::Bus, Traffic::Data][self.random.below(2) as usize];
                network.block_only(traffic, &[master, replica], &[master, replica]);
                self.last(15);
            }
            Fault::Split => {
                network.isolate(&all.into_iter().filter(|_| self.random.below(2) == 0).collect::<Vec<_>>());
                self.last(12);
                return Ok(());
            }
            Fault::Forced => {
                network.block(&all, &[master]);
                self.rig.node(replica).ask("CLUSTER FAILOVER FORCE")?;
            }
            Fault::Failover => self.rig.node(replica).fail_over()?,
            Fault::Power => {
                self.cut_power(&[victim], &[])?;
                self.start(&[victim])?;
            }
            Fault::DiskLost => {
                self.rig.lose_disk(victim, false)?;
                self.start(&[victim])?;
            }
            Fault::DiskFull => {
                self.rig.node(victim).fill_disk()?;
                self.outlast()?;
                return self.rig.node(victim).free_disk();
            }
            Fault::FullAndKilled => {
                self.rig.node(replica).fill_disk()?;
                self.last(1);
                self.kill(&members);
                // A master that starts at once shows that it has more, and hides what a replica has confirmed.
                self.start(replicas)?;
                self.last(30);
                self.start(&[master])?;
            }
            Fault::Replaced => return self.replace(victim, shard),
            Fault::LastCopy | Fault::ShardPower => {
                if fault == Fault::LastCopy {
                    self.kill(replicas);
                    self.outlast()?;
                    self.kill(&[master]);
                } else {
                    self.cut_power(replicas, &[master])?;
                }
                self.start(replicas)?;
                self.last(15);
                return self.start(&[master]);
            }
            Fault::AllKilled => {
                let powerless = if self.rig.shape.appendfsync == "everysec" { &[] } else { &all[..] };
                self.cut_power(powerless, &all)?;
                return self.start(&all);
            }
            Fault::Rolling => {
                for at in all {
                    self.rig.process(at).terminate()?;
                    self.start(&[at])?;
                    wait_for("a restarted node is ready", || self.rig.is_ready(self.rig.node(at)))?;
                }
            }
        }
        self.outlast()
    }

    fn replace(&mut self, victim: usize, shard: usize) -> io::Result<()> {
        let (name, others) = (self.rig.network.name(victim), self.rig.network.others(&[victim]));
        self.rig.lose_disk(victim, true)?;
        self.outlast()?;
        let master = || Ok::<_, io::Error>(self.rig.shard_of(last_slot(shard), others[0])?[0]);
        wait_for("the lost node is no master", || Ok(master()? != victim))?;
        let master = master()?;
        for at in &others {
            wait_for("the lost node is forgotten", || {
                _ = self.rig.node(*at).ask(&format!("CLUSTER FORGET {name}"));
                Ok(self.rig.node(*at).view()?.iter().all(|seen| seen.id != name))
            })?;
        }
        self.start(&[victim])?;
        self.rig.network.rename(victim, self.rig.node(victim).id()?);
        others.iter().try_for_each(|at| self.rig.meet(victim, *at))?;
        self.rig.replicate(victim, master)
    }
}
