//! What a world notes about writes for its properties: which values are old, and which are confirmed.

use crate::check::environment::connections::Item;
use crate::check::environment::methods::*;
use crate::check::world::World;
use crate::check::world::state::{KeyCell, Label, Rest};
use crate::check::world::store::data::{Change, Entry, Write, Writes};
use crate::types::slot::Slot;

/// The properties that read which writes are confirmed.
const CONFIRMED: [&str; 2] = ["S18", "S19"];

impl World {
    /// Returns whether the budget allows another write or deletion of a client.
    pub(crate) fn may_write(&self, s: &Rest) -> bool {
        !self.shape.has_traffic() || self.traffic(s).writes_left > 0
    }

    /// Pays for a write or deletion of a client. If it counts as acknowledged, all values of the key in
    /// streams and files become old.
    pub(crate) fn pay_for_write(&self, s: &mut Rest, key: usize, counts: bool) {
        if self.shape.has_traffic() {
            self.change_traffic(s, |traffic| traffic.writes_left -= 1);
            if counts {
                self.relabel(s, key, &|label| if label == Label::None { label } else { Label::Old });
            }
        }
    }

    /// Changes the label of each value of a key in streams and files. None of them is the last change of
    /// the key afterwards.
    pub(crate) fn relabel(&self, s: &mut Rest, of: usize, new: &dyn Fn(Label) -> Label) {
        let relabel = |write: &mut Write| {
            if usize::from(write.key) == of {
                (write.label, write.is_last) = (new(write.label), false);
            }
        };
        if self.shape.streams {
            self.change_shards(s, |all| all.writes.iter_mut().for_each(relabel));
        }
        self.change_traffic(s, |traffic| {
            for item in
                traffic.connections.iter_mut().flat_map(|it| &mut it.ends).flat_map(|end| &mut end.inbox)
            {
                match item {
                    Item::Key(key, value) if *key == of => value.label = new(value.label),
                    _ => {}
                }
            }
            for entry in traffic.feeds.iter_mut().flatten().flat_map(|feed| &mut feed.unread) {
                if let Entry::Change(Change::Plain(write)) = entry {
                    relabel(write);
                }
            }
        });
    }

    /// Lets a replica repeat its next entry, and returns whether there was one. S6m excuses no loss of a
    /// write that all connected replicas of its master have.
    pub(crate) fn repeat_and_confirm(&self, s: &mut Rest, node: usize) -> bool {
        let Some(entry) = self.repeat(s, node) else { return false };
        if let (Entry::Change(change), Some(source)) = (&entry, self.source(s, node)) {
            let write = self.write_of(s, *change);
            let lacks =
                self.feeds(s).iter().flatten().any(|it| it.source == source && it.unread.contains(&entry));
            s.keys[usize::from(write.key)].confirmed |= write.is_last && !lacks;
            self.acknowledge(s, node);
        }
        true
    }

    /// Confirms the writes that a replica has of its source, as WAIT does.
    pub(crate) fn acknowledge(&self, s: &mut Rest, node: usize) {
        if let Some(source) = self.online(s, node).map(|feed| feed.source).filter(|_| self.shape.streams) {
            self.confirm(s, source, self.data(s, node).keys & self.data(s, source).keys);
        }
    }

    /// Notes that these writes of a master are confirmed, as far as the master is legitimate for them.
    pub(crate) fn confirm(&self, s: &mut Rest, master: usize, writes: Writes) {
        let is_asked = CONFIRMED.iter().any(|name| self.scenario.expect.contains_key(*name));
        let all = self.shards(s);
        let counts = |(number, write): &(usize, &Write)| {
            let slot = Slot::new(self.scenario.keys[usize::from(write.key)].slot);
            writes >> number & 1 == 1
                && write.label != Label::Foreign
                && self.legitimate(s, slot) == Some(master)
        };
        if is_asked && writes & !all.confirmed != 0 {
            let new =
                all.writes.iter().enumerate().filter(counts).fold(0, |set, (number, _)| set | 1 << number);
            self.change_shards(s, |all| all.confirmed |= new);
            CONFIRMED.iter().filter(|_| new != 0).for_each(|name| self.tried.property_tested(name));
        }
    }

    /// Makes the value at a promoted replica the latest one, for each key whose last write S6m has
    /// excused. `before` are the keys before that.
    pub(crate) fn excuse_writes(&self, s: &mut Rest, node: usize, before: &[KeyCell]) {
        for key in (0..self.shape.keys).filter(|&key| s.keys[key] != before[key]).collect::<Vec<_>>() {
            let kept = self.shards(s).last_write(self.data(s, node).keys, key);
            self.change_shards(s, |all| {
                let values = all.writes.iter_mut().enumerate().filter(|(_, it)| usize::from(it.key) == key);
                for (number, write) in values.filter(|(_, it)| it.label != Label::None) {
                    if kept == Some(number) {
                        write.label = Label::Latest;
                    } else if write.label == Label::Latest {
                        write.label = Label::Old;
                    }
                }
            });
            for other in (0..self.shape.nodes).filter(|&n| !s.nodes[n].life.has_ended()).collect::<Vec<_>>() {
                self.show_keys(s, other);
            }
        }
    }
}
