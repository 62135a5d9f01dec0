//! Lets a replica have the data of its master exactly when the story says so. This needs the
//! [data lines](super::data), which a replay has if a node runs Valkey or Redis 7.2 or later.

use std::io;

use slotproof_model::check::explore::{Explorable, Taken};
use slotproof_model::check::world::{Deed, WorldState};

use super::player::Player;
use super::stage::Stage;
use super::{Trouble, time};
use crate::admin::resp::{Connection, Value, info_field};

impl Stage<'_> {
    /// Returns the node from which a replica gets its data in a state, if both answer.
    pub(super) fn source_of(&self, state: &WorldState, replica: usize) -> Option<usize> {
        let source = self.data.as_ref()?.leads_to(replica, self.master_of(state, replica)?);
        (source != replica && self.answers(state, replica) && self.answers(state, source)).then_some(source)
    }

    /// Lets the stream of a replica flow until it has all data of a node, on its disk too.
    pub(super) fn sync(&self, replica: usize, source: usize) -> Result<(), Trouble> {
        let Some(data) = &self.data else { return Ok(()) };
        data.let_flow(replica, true);
        let nodes = &self.world.scenario().nodes;
        let what = format!("{} gets the data of {}", nodes[replica].name, nodes[source].name);
        let result = time::wait(&what, || self.is_in_step(replica, source));
        data.let_flow(replica, false);
        result
    }

    fn is_in_step(&self, replica: usize, source: usize) -> io::Result<bool> {
        let theirs = self.text(source, &["INFO", "replication"])?;
        if !self.is_listed_online(&theirs, replica) {
            return Ok(false);
        }
        let own = self.text(replica, &["INFO", "replication", "persistence"])?;
        let is_off = |field| info_field(&own, field).is_none_or(|value| value == "0");
        Ok(info_field(&own, "master_link_status") == Some("up")
            && info_field(&own, "slave_repl_offset") == info_field(&theirs, "master_repl_offset")
            && is_off("aof_rewrite_in_progress")
            && is_off("aof_rewrite_scheduled"))
    }

    /// Whether the INFO of a master has a replica whose first synchronisation is over.
    fn is_listed_online(&self, info: &str, replica: usize) -> bool {
        info.contains(&format!("port={},state=online", self.cluster.nodes[replica].port))
    }

    /// Returns the replicas that a master waits for.
    fn online_replicas(&self, master: usize) -> io::Result<Vec<usize>> {
        let info = self.text(master, &["INFO", "replication"])?;
        Ok((0..self.ids.len()).filter(|&node| self.is_listed_online(&info, node)).collect())
    }

    /// Returns the replication offset of a node.
    pub(super) fn offset(&self, node: usize) -> io::Result<u64> {
        let info = self.text(node, &["INFO", "replication"])?;
        let offset = info_field(&info, "master_repl_offset").and_then(|offset| offset.parse().ok());
        offset.ok_or_else(|| io::Error::other("INFO has no replication offset"))
    }

    /// Synchronises each replica that the model takes to be up to date. It has no step for that, because
    /// the step would change nothing.
    pub(super) fn keep_replicas_in_step(&self, state: &WorldState) -> Result<(), Trouble> {
        let states = self.world.node_states(state);
        let follows_master = |replica: usize| {
            let source = self.source_of(state, replica)?;
            let is_usual = states[source].0.myself().is_master() && !states[replica].0.is_outdated();
            is_usual.then_some((replica, source))
        };
        let mut pairs: Vec<(usize, usize)> = (0..self.ids.len()).filter_map(follows_master).collect();
        if !pairs.is_empty() {
            self.world.for_each_step(state, &mut |step, Taken { to, .. }| {
                if to != Some(state) {
                    let deed = self.world.deed(state, &step);
                    pairs.retain(|&(node, _)| deed != Deed::Copies { node });
                }
            });
        }
        pairs.into_iter().try_for_each(|(replica, source)| self.sync(replica, source))
    }
}

impl Player<'_> {
    /// Lets a replica copy the data of its master in this step.
    pub(super) fn copies(&self, n: usize, replica: usize) -> Result<(), Trouble> {
        let source = self.stage.source_of(self.states[n], replica);
        source.map_or(Ok(()), |source| self.stage.sync(replica, source))
    }

    /// Sends a SETSLOT to Valkey, which answers when its online replicas have run the command. With
    /// `times_out` they do not get it in time.
    pub(super) fn replicated_setslot(
        &self,
        master: usize,
        mut words: Vec<String>,
        times_out: bool,
    ) -> io::Result<Value> {
        let stage = &self.stage;
        let mut operator: Connection = stage.cluster.nodes[master].connect()?;
        let Some(data) = &stage.data else { return operator.call(&words) };
        words.extend(["TIMEOUT".into(), if times_out { "200" } else { "9000" }.into()]);
        let online = stage.online_replicas(master)?;
        data.hold_acks(master, times_out);
        online.iter().for_each(|&replica| data.let_flow(replica, !times_out));
        let reply = operator.call(&words);
        data.hold_acks(master, false);
        online.iter().for_each(|&replica| data.let_flow(replica, false));
        reply
    }
}
