//! Sends the commands of operators and clients in a live replay.

use slotproof_model::check::properties::Copy;
use slotproof_model::check::world::Deed;

use super::player::Player;
use super::{Trouble, time};
use crate::admin::resp::Value;

impl Player<'_> {
    /// Returns the request for a command of a script, with the names and addresses of the real nodes.
    pub(super) fn words(&self, at: usize, text: &str) -> Vec<String> {
        let stage = &self.stage;
        let mut words: Vec<String> = text.split_whitespace().map(str::to_string).collect();
        let command = words[0].to_ascii_uppercase();
        let place = match command.as_str() {
            "SETSLOT" => 3,
            "SETSLOTSRANGE" => words.len() - 1,
            "REPLICATE" if words.len() > 2 => usize::MAX,
            "MEET" | "FORGET" | "REPLICATE" => 1,
            _ => usize::MAX,
        };
        if let Some(other) = words.get(place).and_then(|name| stage.world.scenario().position(name).ok()) {
            let id = stage.ids[other].to_string();
            let address = [
                "127.0.0.1".into(),
                stage.client_port(at, other).to_string(),
                stage.bus.port(at, other).to_string(),
            ];
            let known = if command == "MEET" { address.to_vec() } else { vec![id] };
            words.splice(place..=place, known);
        }
        match command.as_str() {
            "PUBLISH" => words.extend(["channel".into(), "message".into()]),
            _ => words.insert(0, "CLUSTER".into()),
        }
        words
    }

    /// Sends a command of an operator, and checks whether it is accepted or refused as expected.
    pub(super) fn command(&mut self, at: usize, text: &str, refused: Option<&str>) -> Result<(), Trouble> {
        let words = self.words(at, text);
        let command = text.split_whitespace().next().unwrap_or_default().to_ascii_uppercase();
        if command == "FAILOVER" && words.len() == 2 && self.stage.data.is_none() {
            self.follows_closely(at)?;
        }
        let reply = if command == "SETSLOT" && self.stage.is_valkey_since(at, 8, 0) {
            self.replicated_setslot(at, &words, refused)?
        } else {
            self.stage.cluster.nodes[at].connect()?.call(&words)?
        };
        match (reply, refused) {
            // Other servers get one command for each slot, as `slotproof cluster` sends them.
            (Value::Error(e), _) if command == "SETSLOTSRANGE" && e.starts_with("ERR unknown subcommand") => {
                let arguments: Vec<&str> = text.split_whitespace().skip(1).collect();
                let bounds: Vec<u16> = arguments.iter().map_while(|word| word.parse().ok()).collect();
                let action = arguments[bounds.len()..].join(" ");
                let mut slots = bounds.as_chunks::<2>().0.iter().flat_map(|range| range[0]..=range[1]);
                slots.try_for_each(|slot| self.command(at, &format!("SETSLOT {slot} {action}"), refused))?;
                // Each may have caused a PONG, and the story means the last one.
                std::thread::sleep(time::CRON);
                Ok(())
            }
            (Value::Error(e), None) if e.starts_with("NOREPLICAS") && self.has_cut_off_replica(at) => {
                let why = "a replay cannot cut a stream between the announcement of a new slot and the report of it";
                Err(Trouble::Impossible(why.into()))
            }
            (Value::Error(e), None) => Err(Trouble::Differs(format!("{} refuses: {e}", self.name(at)))),
            (Value::Error(_), Some(_)) | (_, None) => Ok(()),
            (_, Some(why)) => Err(Trouble::Differs(format!(
                "{} accepts the command, and was to refuse: {why}",
                self.name(at)
            ))),
        }
    }

    /// Waits until a replica has the data of its master. Otherwise a manual failover could run out
    /// of time.
    fn follows_closely(&self, replica: usize) -> Result<(), Trouble> {
        time::wait(&format!("{} gets the data of its master", self.name(replica)), || {
            Ok(self.stage.text(replica, &["INFO", "replication"])?.contains("master_link_status:up"))
        })
    }

    /// Changes a key as a client that the node must serve.
    pub(super) fn change(
        &mut self,
        n: usize,
        at: usize,
        key: usize,
        writes: bool,
        asking: bool,
    ) -> Result<(), Trouble> {
        self.writes += 1;
        let value = format!("write {}", self.writes);
        let name = self.stage.keys[key].clone();
        let words: &[&str] = if writes { &["SET", &name, &value] } else { &["DEL", &name] };
        if let Value::Error(e) = self.stage.request(at, words, asking)? {
            return Err(Trouble::Differs(format!("{} does not serve the client: {e}", self.name(at))));
        }
        let after = self.states[n + 1];
        if !self.stage.world.is_written(after, key) {
            self.stage.latest[key].clear();
        } else if self.stage.world.copies(after, key)[at] == Some(Copy::Latest) {
            self.stage.latest[key] = Vec::from_iter(self.stage.digest(at, key)?);
        }
        Ok(())
    }

    /// Takes the value at a replica for the latest one, if this step promotes it and the world excuses the
    /// write that it lacks (S6m). In a world with jobs that write stays right too: another shard may have it.
    pub(super) fn excuse_lost_writes(&mut self, n: usize) -> Result<(), Trouble> {
        let (world, [before, after]) = (self.stage.world, [n, n + 1].map(|at| self.states[at]));
        let is_replica = |state, node| self.stage.master_of(state, node).is_some();
        let is_promoted = |&node: &usize| {
            is_replica(before, node) && !is_replica(after, node) && self.stage.answers(after, node)
        };
        let Some(node) = (0..self.stage.ids.len()).find(is_promoted) else { return Ok(()) };
        let copies = matches!(self.deeds[n], Deed::HasAllData { .. } | Deed::Copies { .. });
        for key in (0..self.stage.keys.len()).filter(|_| !copies) {
            let is_latest = |state| world.copies(state, key)[node] == Some(Copy::Latest);
            let is_right_now = !is_latest(before) && is_latest(after);
            let is_gone = world.is_written(before, key) && !world.is_written(after, key);
            if (is_right_now || is_gone) && !world.has_jobs() {
                self.stage.latest[key].clear();
            }
            if is_right_now {
                let value = self.stage.digest(node, key)?;
                self.stage.latest[key].extend(value);
            }
        }
        Ok(())
    }

    /// Sends a request that the node must redirect to another node.
    pub(super) fn sent_on(&self, at: usize, key: usize, asking: bool, to: usize) -> Result<(), Trouble> {
        let reply = self.stage.request(at, &["SET", &self.stage.keys[key], "sent on"], asking)?;
        let address = format!(":{}", self.stage.client_port(at, to));
        match &reply {
            Value::Error(e) if e.ends_with(&address) => Ok(()),
            Value::Error(e) => Err(Trouble::Differs(format!("{} answers the client: {e}", self.name(at)))),
            _ => Err(Trouble::Differs(format!("{} serves the client, and was to send it on", self.name(at)))),
        }
    }
}
