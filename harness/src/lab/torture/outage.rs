//! Faults in which several nodes crash at once. They strike only hand-overs: moving single keys
//! promises nothing after them.

use std::io;

use super::fault::{Fault, Striker};
use super::repair::masters_and_replicas;

impl Striker<'_> {
    /// Kills the nodes of an outage (`kill -9`), and starts them again in a random order.
    pub(super) fn outage(&mut self, outage: Fault) -> io::Result<()> {
        let mut victims = match outage {
            Fault::BothMastersKilled => self.moving.to_vec(),
            Fault::WholeShardKilled => {
                let member = self.one_of(self.moving.to_vec());
                let shards = masters_and_replicas(self.cluster)?.into_iter();
                let mut shards = shards.map(|(master, replicas)| [vec![master], replicas].concat());
                shards.find(|nodes| nodes.contains(&member)).unwrap_or_else(|| vec![member])
            }
            _ => (0..self.cluster.nodes.len()).collect(),
        };
        victims.iter().for_each(|victim| self.cluster.nodes[*victim].kill());
        let proxies = self.proxies;
        let set_down = |node, is_down| proxies.map_or(Ok(()), |it| it.set_down(node, is_down));
        victims.iter().try_for_each(|victim| set_down(*victim, true))?;
        // Only nodes that run can notice how long the others are down.
        self.wait(if outage == Fault::AllNodesKilled { 0 } else { 3 * self.node_timeout_ms });
        while !victims.is_empty() {
            let next = victims.swap_remove(self.random.below(victims.len() as u64) as usize);
            if victims.is_empty() && self.random.below(3) == 0 {
                self.wait(4 * self.node_timeout_ms);
            }
            set_down(next, false)?;
            self.cluster.nodes[next].restart()?;
        }
        Ok(())
    }
}
