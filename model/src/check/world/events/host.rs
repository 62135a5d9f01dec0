//! A world as the host of the [environment](crate::check::environment).

use crate::check::environment::host::{Host, Process};
use crate::check::environment::replication::waits::Waiting;
use crate::check::environment::replication::{Detail, Feed};
use crate::check::scenario::FaultKind;
use crate::check::world::World;
use crate::check::world::shell::{by_ip, position_of};
use crate::check::world::state::{KeyCell, Label, Life, Rest};
use crate::check::world::store::data::{Change, Data, Labels, Value, Write, Writes};
use crate::check::world::store::traffic::Connection;
use crate::config::Config;
use crate::shard::durability::Fsync;
use crate::state::{NodeState, Saved};
use crate::types::address::Address;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};

impl Host<Labels> for World {
    type State = Rest;

    #[inline]
    fn detail(&self, _: &Rest) -> Detail {
        match &self.scenario.streams {
            Some(streams) => Detail::Histories(streams.files),
            None if self.shape.jobs => Detail::Queues,
            None => Detail::Copies,
        }
    }

    fn node_count(&self, _: &Rest) -> usize {
        self.shape.nodes
    }

    fn node_named(&self, _: &Rest, id: &NodeId) -> Option<usize> {
        position_of(id).map(usize::from)
    }

    fn node_at(&self, _: &Rest, address: &Address) -> Option<usize> {
        by_ip(address).map(usize::from).filter(|&node| node < self.shape.nodes)
    }

    fn config(&self, _: &Rest, node: usize) -> &Config {
        &self.contents.configs[node]
    }

    fn core(&self, s: &Rest, node: usize) -> &NodeState {
        &self.contents.facts(s.nodes[node].state).state
    }

    fn table(&self, s: &Rest, node: usize) -> Saved {
        let cell = s.nodes[node];
        let facts = self.contents.facts(cell.state);
        let saved = if cell.life.has_ended() { cell.saved } else { self.contents.saved_of(facts) };
        Saved::clone(self.contents.saved.get(saved))
    }

    fn process(&self, s: &Rest, node: usize) -> Process {
        match s.nodes[node].life {
            Life::Up if s.runs(node) => Process::Runs,
            Life::Up | Life::Paused => Process::Silent,
            Life::Down => Process::Starts,
            Life::Absent | Life::Dead | Life::Stopped => Process::Ended,
        }
    }

    fn is_open(&self, s: &Rest, node: usize, peer: usize) -> bool {
        self.open_both(s, node, peer)
    }

    fn may_lose_power(&self, s: &Rest, node: usize) -> bool {
        self.may_strike(s, node, &[FaultKind::Power, FaultKind::CutFile])
    }

    fn appendfsync(&self, _: &Rest) -> Option<Fsync> {
        self.stream_spec().appendfsync()
    }

    fn buffers_writes(&self, _: &Rest) -> bool {
        self.shape.views
    }

    fn time(&self, s: &Rest) -> u64 {
        self.shards(s).clock.map_or(1, |latest| latest + 1)
    }

    fn key_count(&self, _: &Rest) -> usize {
        self.shape.keys
    }

    fn slot_of(&self, _: &Rest, key: usize) -> Slot {
        Slot::new(self.scenario.keys[key].slot)
    }

    fn value(&self, s: &Rest, node: usize, key: usize) -> Value {
        let last = || self.shards(s).last_write(self.data(s, node).keys, key);
        let seen =
            self.shape.views.then(last).flatten().map_or(0, |number| self.shards(s).writes[number].seen);
        Value { label: s.keys[key].memory[node], seen }
    }

    fn has_keys(&self, s: &Rest, node: usize) -> bool {
        (0..self.shape.keys).any(|key| self.shards(s).value(self.data(s, node).keys, key) != Label::None)
    }

    #[inline]
    fn with_slots_of(&self, s: &Rest, old: &Writes, new: &Writes, slots: &SlotSet) -> Writes {
        let writes = self.shards(s).writes.iter().enumerate();
        let chosen = writes.filter(|(_, it)| slots.contains(self.slot_of(s, it.key.into())));
        let chosen: Writes = chosen.map(|(number, _)| 1 << number).sum();
        old & !chosen | new & chosen
    }

    fn new_change(&self, s: &mut Rest, key: usize, value: Value, is_acknowledged: bool) -> Change {
        let is_last = is_acknowledged && self.excuses && self.shape.jobs;
        let request = value.seen.checked_ilog2().filter(|_| is_acknowledged).unwrap_or(0) as u8;
        let write = Write { is_last, request, ..Write::of(key, value) };
        if self.shape.streams { self.numbered(s, write) } else { Change::Plain(write) }
    }

    #[inline]
    fn show_change(&self, s: &mut Rest, node: usize, change: Change, is_saved: bool) {
        if let Change::Plain(write) = change {
            s.departed().for_each(|it| it.note_write(node, write.key.into(), write.label == Label::None));
        }
        match change {
            Change::Numbered(_) => self.show_keys(s, node),
            Change::Plain(write) if is_saved => self.set_copy(s, node, write.key.into(), write.label),
            Change::Plain(write) => s.keys[usize::from(write.key)].memory[node] = write.label,
        }
    }

    fn show_keys(&self, s: &mut Rest, node: usize) {
        let (all, writes) = (self.shards(s), self.data(s, node).keys);
        (0..self.shape.keys).for_each(|key| s.keys[key].memory[node] = all.value(writes, key));
    }

    fn keys_ahead(&self, s: &Rest, node: usize, peer: usize) -> usize {
        self.unsaved_keys(s, node).filter(|key| key.memory[peer] == Label::Latest).count()
    }

    fn lost_by_backup(&self, s: &Rest, node: usize) -> Option<usize> {
        self.scenario.nodes[node].old_backup.then(|| self.unsaved_keys(s, node).count())
    }

    fn data(&self, s: &Rest, node: usize) -> &Data {
        self.data(s, node)
    }

    fn change_data<T>(&self, s: &mut Rest, node: usize, change: impl FnOnce(&mut Data) -> T) -> T {
        let mut data = self.data(s, node).clone();
        let result = change(&mut data);
        self.set_data(s, node, data);
        result
    }

    fn feeds(&self, s: &Rest) -> &[Option<Feed<Labels>>] {
        &self.traffic(s).feeds
    }

    fn change_feeds<T>(&self, s: &mut Rest, change: impl FnOnce(&mut [Option<Feed<Labels>>]) -> T) -> T {
        self.change_traffic(s, |traffic| change(&mut traffic.feeds))
    }

    fn connections(&self, s: &Rest) -> &[Connection] {
        &self.traffic(s).connections
    }

    fn change_connections(&self, s: &mut Rest, change: impl FnOnce(&mut Vec<Connection>)) {
        self.change_traffic(s, |traffic| change(&mut traffic.connections));
    }

    fn history_begins(&self, s: &mut Rest, time: Option<u64>) {
        self.change_shards(s, |all| all.clock = all.clock.and(all.clock.max(time)));
    }

    #[inline]
    fn tell_core(&self, s: &mut Rest, node: usize) {
        if self.shape.streams && !s.nodes[node].life.has_ended() {
            self.watch_files(s, node);
            self.tell_core_quietly(s, node);
        }
    }
}

impl World {
    /// Returns the keys of `unsaved_at` that the disk of a node still lacks. All other writes are on disk
    /// before a replica has them.
    fn unsaved_keys<'a>(&'a self, s: &'a Rest, node: usize) -> impl Iterator<Item = &'a KeyCell> {
        let name = &self.scenario.nodes[node].name;
        let unsaved =
            s.keys.iter().zip(&self.scenario.keys).filter(move |(_, it)| it.unsaved_at.contains(name));
        unsaved.map(|(key, _)| key).filter(move |key| key.disk[node] != Label::Latest)
    }
}
