//! The properties of a world with streams. They compare the writes that nodes really have, whatever
//! their offsets and histories say.

use crate::check::environment::methods::*;
use crate::check::properties::Violation;
use crate::check::world::World;
use crate::check::world::state::{Label, Life, Rest};
use crate::check::world::store::data::Writes;
use crate::types::slot::Slot;

/// A property of the data: its name, whether it is judged only at rest, and its function.
pub(crate) type OfData = (&'static str, bool, fn(&World, &Rest) -> Violation);

const OF_DATA: [OfData; 8] = [
    ("S17", false, World::s17_no_divergence),
    ("S18", true, World::s18_confirmed_write_served),
    ("S19", true, World::s19_confirmed_write_kept),
    ("S44", false, World::s44_members_keep_answered),
    ("S45", false, World::s45_views_decide),
    ("S46", false, World::s46_refines_views),
    ("L8", true, World::l8_replicas_catch_up),
    ("L13", true, World::l13_shards_recover),
];

/// Returns the property of the data with this name.
pub(crate) fn of_data(name: &str) -> Option<OfData> {
    OF_DATA.into_iter().find(|(it, ..)| *it == name)
}

impl World {
    /// S17 NoDivergence: a connected replica has exactly the writes that its source had at the replica's
    /// offset.
    fn s17_no_divergence(&self, s: &Rest) -> Violation {
        (0..self.shape.nodes).filter(|_| self.shape.streams).find_map(|node| {
            let data = self.data(s, node);
            let source = self.online(s, node)?.source;
            let (replica, master) = (self.name(node as u8), self.name(source as u8));
            let Some(unread) = self.data(s, source).entries_after(data.stream.offset) else {
                return Some(format!("{replica} follows {master} at an offset that {master} does not have"));
            };
            let later = unread.iter().fold(0, |writes, entry| writes | entry.writes());
            let expected = self.data(s, source).keys & !later;
            let (verb, wrong) = match data.keys & !expected {
                0 => ("lacks", expected & !data.keys),
                more => ("has", more),
            };
            let write = self.first_write_in_words(s, wrong)?;
            Some(format!("{replica} follows {master} and {verb} {write}, unlike {master} at that offset"))
        })
    }

    /// S18 ConfirmedWriteServed: the running owner of a slot has the last confirmed write of each of its
    /// keys, or a later one.
    fn s18_confirmed_write_served(&self, s: &Rest) -> Violation {
        self.confirmed_writes(s).find_map(|(write, key)| {
            let owner = self.legitimate(s, Slot::new(self.scenario.keys[key].slot))?;
            let has_it = self.is_as_new(s, self.data(s, owner).keys, write, true);
            let lost = self.first_write_in_words(s, 1 << write).filter(|_| !has_it)?;
            Some(format!("{lost} was confirmed, and {} serves its slot without it", self.name(owner as u8)))
        })
    }

    /// S19 ConfirmedWriteKept: some node that is not dead has the last confirmed write of each key, or a
    /// later one: in its memory, in the files that it is about to load, or in its `dump.rdb.before-sync`.
    fn s19_confirmed_write_kept(&self, s: &Rest) -> Violation {
        self.confirmed_writes(s).find_map(|(write, key)| {
            let has_it = |node: usize| {
                let data = self.data(s, node);
                let is_of_shard = self.scenario.shard_of(node) == self.scenario.keys[key].at;
                self.is_as_new(s, data.keys, write, is_of_shard)
                    || data.set_aside != 0 && self.is_as_new(s, data.set_aside, write, is_of_shard)
            };
            let is_kept = (0..self.shape.nodes).any(|node| s.nodes[node].life != Life::Dead && has_it(node));
            let lost = self.first_write_in_words(s, 1 << write).filter(|_| !is_kept)?;
            Some(format!("{lost} was confirmed, and no node has it any more"))
        })
    }

    /// Returns whether a copy has the write with this number, or a later one of the same key. A copy of the
    /// key's own shard is also right without the key, if the key has been deleted since.
    fn is_as_new(&self, s: &Rest, copy: Writes, write: usize, is_of_shard: bool) -> bool {
        let all = self.shards(s);
        let key = all.writes[write].key;
        let is_deleted = all.writes[write..].iter().any(|it| it.key == key && it.label == Label::None);
        all.last_write(copy, key.into()) >= Some(write)
            || is_of_shard && is_deleted && all.value(copy, key.into()) == Label::None
    }

    /// L8 ReplicasCatchUp: a running replica is connected with its master, and has its offset and its keys.
    /// This is required only if that node runs, and is a master or is connected itself.
    fn l8_replicas_catch_up(&self, s: &Rest) -> Violation {
        let master_of = |node: usize| self.contents.outline(s.nodes[node].state).replica_of;
        let runs = |node: usize| self.shape.streams && s.nodes[node].life == Life::Up;
        (0..self.shape.nodes).filter(|&node| runs(node)).find_map(|node| {
            let at = master_of(node).filter(|&master| runs(master.into()))?;
            let master = usize::from(at);
            let (mine, theirs) = (self.data(s, node), self.data(s, master));
            let what = match () {
                () if master_of(master).is_some() && self.online(s, master).is_none() => return None,
                () if self.online(s, node).is_none_or(|feed| feed.source != master) => {
                    "is not connected with"
                }
                () if mine.stream.offset != theirs.stream.offset => "has another offset than",
                () if s.keys.iter().any(|key| key.memory[node] != key.memory[master]) => {
                    "has other keys than"
                }
                () => return None,
            };
            Some(format!("{} {what} its master {}", self.name(node as u8), self.name(at)))
        })
    }

    /// Returns the number of the last confirmed write of each key, with the key.
    fn confirmed_writes(&self, s: &Rest) -> impl Iterator<Item = (usize, usize)> {
        let shards = self.shape.streams.then(|| self.shards(s));
        (0..self.shape.keys).filter_map(move |key| Some((shards?.last_write(shards?.confirmed, key)?, key)))
    }
}
