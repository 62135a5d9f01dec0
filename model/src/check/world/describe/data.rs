//! Describes streams and data files in words. Writes are counted from 1, in the order of the run.

use super::facts::{Fact, Topic};
use crate::check::environment::methods::*;
use crate::check::scenario::{DataFiles, node_id};
use crate::check::world::World;
use crate::check::world::events::streams::DataStep;
use crate::check::world::state::{Label, Life, Rest};
use crate::check::world::store::data::{Entry, Writes};

impl World {
    /// Describes a step of a node. `s` is the state before the step.
    pub(crate) fn tell_data_step(&self, s: &Rest, node: u8, step: DataStep) -> String {
        let data = self.data(s, node.into());
        let source = self.source(s, node.into()).map_or("its master", |source| self.name(source as u8));
        let what = match step {
            DataStep::TellsCore => "acts on its new offset".into(),
            DataStep::Announces if data.announcement.is_some() => "takes its report of new slots back".into(),
            DataStep::Announces => "reports the slots that it is about to take".into(),
            DataStep::Continues(at) => format!("connects to {}, and continues its stream", self.name(at)),
            DataStep::BeginsDump(at) => format!("connects to {}, which begins a dump", self.name(at)),
            DataStep::DropsData => format!("has received the dump of {source}, and drops its own data"),
            DataStep::LoadsDump => "has loaded the dump".into(),
            DataStep::Repeats => {
                let entry = self.entries_ahead(s, node.into()).and_then(<[Entry]>::first);
                format!("gets {} from {source}", self.tell_stream_entry(s, entry))
            }
            DataStep::TimesOut => format!("loses its connection to {source} after `repl-timeout`"),
            DataStep::Saves if self.stream_spec().files == DataFiles::Snapshot => "saves a snapshot".into(),
            DataStep::Saves => "has rewritten its append-only file".into(),
            DataStep::Writes => "writes its append-only file".into(),
            DataStep::Syncs if self.stream_spec().files == DataFiles::Snapshot => {
                "makes the journal of its import durable".into()
            }
            DataStep::Syncs => "makes its append-only file durable".into(),
            DataStep::ReportsFiles => "tells its peers how far its files go".into(),
            DataStep::IsLate => "has waited for its silent replica until its time limit".into(),
            DataStep::Copies(at) => {
                format!("copies the data of its replica {} before it joins", self.name(at))
            }
        };
        format!("{} {what}", self.name(node))
    }

    /// Describes an entry of a replication stream.
    pub(crate) fn tell_stream_entry(&self, s: &Rest, entry: Option<&Entry>) -> String {
        if let Some(Entry::Mark(_)) = entry {
            return "a mark".into();
        }
        let numbered = entry.filter(|_| self.shape.streams);
        let write = numbered.and_then(|entry| self.first_write_in_words(s, entry.writes()));
        let write = write.or_else(|| Some(self.tell_replica_entry(&self.described(s, entry?)?)));
        write.unwrap_or_else(|| "a report of slots".into())
    }

    /// Names the first write of a set, like `write 2 (SET k)`.
    pub(crate) fn first_write_in_words(&self, s: &Rest, writes: Writes) -> Option<String> {
        let number = writes.trailing_zeros() as usize;
        let write = self.shards(s).writes.get(number)?;
        let verb = if write.label == Label::None { "DEL" } else { "SET" };
        if write.request > 0 {
            let verb = if write.is_read { "GET" } else { verb };
            return Some(format!("request {} ({verb} {})", write.request, self.key(write.key)));
        }
        Some(format!("write {} ({verb} {})", number + 1, self.key(write.key)))
    }

    /// Returns the facts about the data of a node. A world without streams has none.
    pub(crate) fn data_facts(&self, s: &Rest, node: usize) -> Vec<Fact> {
        if !self.shape.streams || s.nodes[node].life == Life::Dead {
            return Vec::new();
        }
        let (data, mut facts) = (self.data(s, node), Vec::new());
        let mut add = |topic, name: &str, value: String| facts.push(Fact { topic, name: name.into(), value });
        add(Topic::Whole, "writes", numbers(data.keys));
        add(
            Topic::Whole,
            "history",
            data.lineage.history().time().map_or("none".into(), |time| time.to_string()),
        );
        add(Topic::Whole, "offset", data.stream.offset.to_string());
        let link = match self.source(s, node).map(|source| self.name(source as u8)) {
            _ if data.is_loading() => "loads a dump".into(),
            None if data.master.is_none() => "none".into(),
            None => "down".into(),
            Some(source) if data.dump.is_some() => format!("dump from {source}"),
            Some(source) => format!("from {source}"),
        };
        add(Topic::Whole, "stream", link);
        if let Some(files) = &data.files {
            add(Topic::Whole, "writes in its files", numbers(files.written.keys));
            if files.durable.keys != files.written.keys {
                add(Topic::Condition, "durable writes only", numbers(files.durable.keys));
            }
            if !files.written.imports.is_empty() {
                add(Topic::Condition, "open imports in its files", files.written.imports.len().to_string());
            }
            let journal = files.journals.iter().filter(|it| it.is_durable).filter_map(|it| Some(it.whole?.0));
            if let Some(writes) = journal.reduce(|all, write| all | write) {
                add(Topic::Condition, "writes in its journal", numbers(writes));
            }
            if let Some(backup) = &files.backup {
                add(Topic::Condition, "writes in its backup", numbers(backup.keys));
            }
        }
        if data.set_aside != 0 {
            add(Topic::Condition, "writes in dump.rdb.before-sync", numbers(data.set_aside));
        }
        let core = &self.contents.facts(s.nodes[node].state).state;
        for peer in (0..self.shape.nodes).filter(|&peer| peer != node) {
            if let Some(known) = core.peer(&node_id(peer)).filter(|it| it.offset != 0) {
                add(
                    Topic::Condition,
                    &format!("knows {} at offset", self.name(peer as u8)),
                    known.offset.to_string(),
                );
            }
        }
        facts
    }

    /// Returns the fact that says which writes are confirmed, as a subject of its own.
    pub(crate) fn facts_of_writes(&self, s: &Rest) -> Option<(String, Vec<Fact>)> {
        let confirmed = self.shape.streams.then(|| self.shards(s).confirmed).filter(|writes| *writes != 0)?;
        let fact = Fact { topic: Topic::Whole, name: "confirmed".into(), value: numbers(confirmed) };
        Some(("writes".into(), vec![fact]))
    }
}

fn numbers(writes: Writes) -> String {
    let all: Vec<String> =
        (0..Writes::BITS).filter(|n| writes >> n & 1 == 1).map(|n| (n + 1).to_string()).collect();
    if all.is_empty() { "none".into() } else { all.join("+") }
}
