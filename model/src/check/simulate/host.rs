//! A run as the host of the [environment](crate::check::environment).

use core::marker::PhantomData;
use std::collections::BTreeMap;

use super::data::{Followed, Value};
use super::node::Life;
use super::run::Run;
use super::setup::Setup;
use crate::check::environment::connections::Connection;
use crate::check::environment::host::{Host, Keys, Process};
use crate::check::environment::replication::{Data, Detail, Feed};
use crate::check::scenario::{DataFiles, StreamSpec};
use crate::compact::Gather;
use crate::config::Config;
use crate::shard::durability::Fsync;
use crate::state::{NodeState, Saved};
use crate::types::address::Address;
use crate::types::id::NodeId;
use crate::types::slot::{Slot, SlotSet};

pub(super) struct Simulation<'a>(PhantomData<Run<'a>>);

pub(super) fn host<'a>() -> Simulation<'a> {
    Simulation(PhantomData)
}

/// The positions of the nodes, by their first names and by their addresses.
pub(super) struct Positions {
    named: BTreeMap<NodeId, usize>,
    at: BTreeMap<(Box<str>, u16), usize>,
}

impl Setup {
    pub(super) fn positions(&self) -> Positions {
        let addresses = self.members.iter().map(|it| (it.own().address.ip.clone(), it.own().address.port));
        Positions {
            named: self.members.iter().map(|it| it.id).zip(0..).into_map(),
            at: addresses.zip(0..).into_map(),
        }
    }

    fn streams(&self) -> Option<&StreamSpec> {
        self.world.as_ref()?.scenario.streams.as_ref()
    }
}

type Image = <Followed as Keys>::Image;
type Change = <Followed as Keys>::Change;

impl<'r> Host<Followed> for Simulation<'r> {
    type State = Run<'r>;

    fn detail(&self, run: &Run<'r>) -> Detail {
        Detail::Histories(run.setup.streams().map_or(DataFiles::AppendOnly, |streams| streams.files))
    }

    fn node_count(&self, run: &Run<'r>) -> usize {
        run.nodes.len()
    }

    fn node_named(&self, run: &Run<'r>, id: &NodeId) -> Option<usize> {
        let first = run.positions.named.get(id).copied();
        first.into_iter().chain(0..run.nodes.len()).find(|&at| run.nodes[at].core.me() == *id)
    }

    fn node_at(&self, run: &Run<'r>, address: &Address) -> Option<usize> {
        run.positions.at.get(&(address.ip.clone(), address.port)).copied()
    }

    fn config<'a>(&self, run: &'a Run<'r>, at: usize) -> &'a Config {
        &run.nodes[at].config
    }

    fn core<'a>(&self, run: &'a Run<'r>, at: usize) -> &'a NodeState {
        &run.nodes[at].core
    }

    fn table(&self, run: &Run<'r>, at: usize) -> Saved {
        let node = &run.nodes[at];
        if node.life.has_ended() { node.on_disk() } else { &node.core }.saved()
    }

    fn process(&self, run: &Run<'r>, at: usize) -> Process {
        match run.nodes[at].life {
            Life::Up => Process::Runs,
            Life::Paused => Process::Silent,
            _ if run.nodes[at].data.started_at.is_some() => Process::Starts,
            Life::Ended | Life::Silent => Process::Ended,
        }
    }

    fn is_open(&self, run: &Run<'r>, at: usize, peer: usize) -> bool {
        !run.is_cut(at, peer) && !run.is_cut(peer, at)
    }

    fn may_lose_power(&self, run: &Run<'r>, _: usize) -> bool {
        run.setup.streams().is_some()
    }

    fn appendfsync(&self, run: &Run<'r>) -> Option<Fsync> {
        run.setup.streams().map_or(Some(Fsync::EverySecond), |streams| streams.appendfsync())
    }

    fn time(&self, run: &Run<'r>) -> u64 {
        run.clock()
    }

    fn key_count(&self, run: &Run<'r>) -> usize {
        run.plan.keys.len()
    }

    fn slot_of(&self, run: &Run<'r>, key: usize) -> Slot {
        run.plan.keys[key].slot
    }

    fn value(&self, run: &Run<'r>, at: usize, key: usize) -> Option<Value> {
        run.nodes[at].data.keys.get(&key).copied()
    }

    fn has_keys(&self, run: &Run<'r>, at: usize) -> bool {
        !self.data(run, at).keys.is_empty()
    }

    fn new_change(&self, _: &mut Run<'r>, key: usize, value: Option<Value>, _: bool) -> Change {
        (key, value)
    }

    fn with_slots_of(&self, _: &Run<'r>, old: &Image, new: &Image, slots: &SlotSet) -> Image {
        let kept = old.iter().filter(|(_, it)| !slots.contains(it.slot));
        kept.chain(new.iter().filter(|(_, it)| slots.contains(it.slot)))
            .map(|(key, it)| (*key, *it))
            .into_map()
    }

    fn show_change(&self, run: &mut Run<'r>, at: usize, change: Change, _: bool) {
        Followed::add(&mut run.nodes[at].data.keys, change);
        run.judge.has_news = true;
    }

    fn show_keys(&self, run: &mut Run<'r>, at: usize) {
        run.nodes[at].data.keys = self.data(run, at).keys.clone();
        run.judge.has_news = true;
    }

    fn data<'a>(&self, run: &'a Run<'r>, at: usize) -> &'a Data<Followed> {
        &run.nodes[at].data.history
    }

    fn change_data<T>(
        &self,
        run: &mut Run<'r>,
        at: usize,
        change: impl FnOnce(&mut Data<Followed>) -> T,
    ) -> T {
        change(&mut run.nodes[at].data.history)
    }

    fn feeds<'a>(&self, run: &'a Run<'r>) -> &'a [Option<Feed<Followed>>] {
        &run.feeds
    }

    fn change_feeds<T>(
        &self,
        run: &mut Run<'r>,
        change: impl FnOnce(&mut [Option<Feed<Followed>>]) -> T,
    ) -> T {
        let result = change(&mut run.feeds);
        run.ship_entries();
        result
    }

    fn connections<'a>(&self, run: &'a Run<'r>) -> &'a [Connection<Followed>] {
        &run.pipes.all
    }

    fn change_connections(&self, run: &mut Run<'r>, change: impl FnOnce(&mut Vec<Connection<Followed>>)) {
        change(&mut run.pipes.all);
        run.ship_items();
    }
}
