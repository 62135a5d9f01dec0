//! Lets a replica have the data of its master exactly when the story says so. This needs the
//! [data lines](super::data), which a replay has if a node runs Valkey or Redis 7.2 or later.

use std::io;

use slotproof_model::ManualFailover;
use slotproof_model::check::explore::{Explorable, Taken};
use slotproof_model::check::world::{Deed, StreamProgress, WorldState};

use super::player::Player;
use super::stage::{CALM, Stage};
use super::{Trouble, time};
use crate::admin::resp::{Connection, Value, info_field};

/// A command that is replicated, and changes no key.
pub(super) const FILLER: [&str; 2] = ["FUNCTION", "FLUSH"];

/// A SETSLOT that a Valkey master has sent to its replicas, and has not run itself.
pub(super) struct SetSlot {
    master: usize,
    words: Vec<String>,
    /// The connection on which the master answers.
    operator: Connection,
}

impl Stage<'_> {
    /// Returns the node from which a replica gets its data in a state, if both answer and reach each other.
    pub(super) fn source_of(&self, state: &WorldState, replica: usize) -> Option<usize> {
        let source = self.data.as_ref()?.leads_to(replica, self.master_of(state, replica)?);
        let is_reached = source != replica && !self.world.separates(state, replica, source);
        (is_reached && self.answers(state, replica) && self.answers(state, source)).then_some(source)
    }

    /// Lets the stream of a replica flow until it has all data of a node, on its disk too.
    pub(super) fn sync(&self, replica: usize, source: usize) -> Result<(), Trouble> {
        let Some(data) = &self.data else { return Ok(()) };
        data.let_flow(replica, source, true);
        let nodes = &self.world.scenario().nodes;
        let what = format!("{} gets the data of {}", nodes[replica].name, nodes[source].name);
        // With the last data of a manual failover, a replica may replace its master at once.
        let is_promoted =
            || Ok(info_field(&self.text(replica, &["INFO", "replication"])?, "role") == Some("master"));
        let result =
            time::wait(&what, || if self.is_in_step(replica, source)? { Ok(true) } else { is_promoted() });
        data.let_flow(replica, source, false);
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

    /// Adds an entry that changes no key to the stream of a master, unless the world counts the entries.
    pub(super) fn lengthen_stream(&self, master: usize) -> io::Result<()> {
        let is_free = self.data.is_some() && self.world.scenario().streams.is_none();
        if is_free { self.text(master, &FILLER).map(drop) } else { Ok(()) }
    }

    /// Returns the replication offset of a node.
    pub(super) fn offset(&self, node: usize) -> io::Result<u64> {
        let info = self.text(node, &["INFO", "replication"])?;
        let offset = info_field(&info, "master_repl_offset").and_then(|offset| offset.parse().ok());
        offset.ok_or_else(|| io::Error::other("INFO has no replication offset"))
    }

    /// Synchronises each replica that the model takes to be up to date. It has no step for that, because
    /// the step would change nothing.
    pub(super) fn keep_replicas_in_step(
        &self,
        state: &WorldState,
        waiting: &[SetSlot],
    ) -> Result<(), Trouble> {
        let states = self.world.node_states(state);
        let follows_master = |replica: usize| {
            let source = self.source_of(state, replica)?;
            let is_usual = states[source].0.myself().is_master() && !states[replica].0.is_outdated();
            // A sampled world may not offer the step in which a replica that is behind catches up.
            let mut copies = (0..self.keys.len()).map(|key| self.world.copies(state, key));
            let is_usual = is_usual
                && (self.world.scenario().options.schedules == 0
                    || copies.all(|it| it[replica] == it[source]))
                && match self.world.stream_progress(state, replica) {
                    Some(progress) => progress == StreamProgress::Whole,
                    // In a manual failover a replica gets the rest of the stream in a step of its own.
                    None => states[source].0.manual_failover() == ManualFailover::None,
                };
            (is_usual && waiting.iter().all(|it| it.master != source)).then_some((replica, source))
        };
        let mut pairs: Vec<(usize, usize)> = (0..self.ids.len()).filter_map(follows_master).collect();
        if !pairs.is_empty() {
            self.world.for_each_step(state, &mut |step, Taken { to, .. }| {
                if to != Some(state) && self.world.repeated_command(state, &step).is_none() {
                    let deed = self.world.deed(state, &step);
                    pairs.retain(|&(node, _)| deed != Deed::Copies { node });
                }
            });
        }
        pairs.into_iter().try_for_each(|(replica, source)| self.sync(replica, source))
    }
}

impl Player<'_> {
    /// Lets a replica copy the data of its master in this step, or run a SETSLOT before its master.
    pub(super) fn copies(&mut self, n: usize, replica: usize) -> Result<(), Trouble> {
        if let Some((master, text)) = self.stage.world.repeated_command(self.states[n], &self.steps[n]) {
            return self.repeats(n, replica, master, &text);
        }
        let source = self.stage.source_of(self.states[n], replica);
        source.map_or(Ok(()), |source| self.stage.sync(replica, source))
    }

    /// Keeps the replicas of a master behind if it stops its writes in this step. A real replica would
    /// otherwise have all data at once, and not only when the story says so.
    pub(super) fn before_stop(&self, n: usize, master: usize) -> io::Result<()> {
        let [before, after] =
            [n, n + 1].map(|at| self.stage.world.node_states(self.states[at])[master].0.manual_failover());
        let stops = before == ManualFailover::None && matches!(after, ManualFailover::Stopped(_));
        let world = self.stage.world;
        let is_paused = world.has_jobs() && world.pauses_writes(self.states[n], master);
        if stops && !is_paused { self.stage.lengthen_stream(master) } else { Ok(()) }
    }

    fn repeats(&mut self, n: usize, replica: usize, master: usize, text: &str) -> Result<(), Trouble> {
        let (stage, words) = (&self.stage, self.words(master, text));
        let Some(data) = &stage.data else { return Ok(()) };
        if !self.waiting.iter().any(|it| it.master == master && it.words == words) {
            let is_run = self.deeds[n..].iter().find_map(|deed| match deed {
                Deed::Command { at, text: it, refused } if *at == master && it == text => {
                    Some(!is_timeout(refused.as_deref()))
                }
                Deed::Crashes { node, .. } if *node == master => Some(false),
                _ => None,
            });
            let (mut operator, before) = (stage.cluster.nodes[master].connect()?, stage.offset(master)?);
            data.hold_acks(master, true);
            operator.push(&with_timeout(&words, if is_run == Some(true) { CALM } else { "1" }));
            operator.flush()?;
            time::wait("the master sends SETSLOT to its replicas", || Ok(stage.offset(master)? > before))?;
            if is_run != Some(true) {
                time::wait("SETSLOT times out", || {
                    Ok(info_field(&stage.text(master, &["INFO", "clients"])?, "blocked_clients") == Some("0"))
                })?;
                data.hold_acks(master, false);
            }
            self.waiting.push(SetSlot { master, words, operator });
        }
        let follows = format!("master_port:{}\r", stage.client_port(replica, master));
        data.let_flow(replica, master, true);
        // The command may make the replica follow another master.
        let result = time::wait("the replica runs SETSLOT", || {
            Ok(stage.is_in_step(replica, master)?
                || !stage.text(replica, &["INFO", "replication"])?.contains(&follows))
        });
        data.let_flow(replica, master, false);
        result
    }

    /// Returns the answer of Valkey to a SETSLOT. It comes when the online replicas have acknowledged
    /// the command. `refused` is the answer that the story expects.
    pub(super) fn replicated_setslot(
        &mut self,
        master: usize,
        words: &[String],
        refused: Option<&str>,
    ) -> io::Result<Value> {
        let stage = &self.stage;
        if let Some(at) = self.waiting.iter().position(|it| it.master == master && it.words == words) {
            stage.data.iter().for_each(|data| data.hold_acks(master, false));
            return self.waiting.remove(at).operator.read();
        }
        // In the story, `repl-timeout` has ended the connection of a replica beyond a partition.
        let state = self.states[self.begun.len() - 1];
        let is_away =
            |node| stage.master_of(state, node) == Some(master) && stage.world.separates(state, node, master);
        if refused.is_none() && (0..stage.ids.len()).any(is_away) {
            stage.text(master, &["CLIENT", "KILL", "TYPE", "replica"])?;
        }
        // No replica has run it in the story, so none gets it here.
        let timeout = if is_timeout(refused) { "1" } else { "2000" };
        stage.cluster.nodes[master].connect()?.call(&with_timeout(words, timeout))
    }

    /// Forgets the commands that wait at a node which has ended.
    pub(super) fn drop_waiting(&mut self, node: usize) {
        self.waiting.retain(|it| it.master != node);
        self.stage.data.iter().for_each(|data| data.hold_acks(node, false));
    }
}

fn is_timeout(refused: Option<&str>) -> bool {
    refused.is_some_and(|why| why.starts_with("NOREPLICAS"))
}

fn with_timeout(words: &[String], millis: &str) -> Vec<String> {
    [words, &["TIMEOUT".into(), millis.into()]].concat()
}
