//! The stream of a node: what a master adds to it, what a replica repeats, and what the core hears of that.

use super::journals::Journalling;
use super::{Entry, Feed};
use crate::check::environment::host::{Host, Keys};
use crate::input::Input;
use crate::protocol::election::Validity;
use crate::shard::{Event, Outcome, Seed};
use crate::types::slot::{Slot, SlotSet};

impl<K: Keys, H: Host<K>> Streaming<K> for H {}

pub(crate) trait Streaming<K: Keys>: Journalling<K> {
    /// Gives an event to the lineage of a node, and does what it asks for.
    fn drive(&self, s: &mut Self::State, node: usize, event: Event) -> Outcome {
        if !self.has_histories(s) {
            return Outcome::Done;
        }
        let outcome = self.change_data(s, node, |data| {
            let before = data.stream;
            data.own_writes.note(&data.lineage, &before, &event);
            let outcome = data.lineage.step(&mut data.stream, event);
            if data.stream != before {
                data.backlog.clear();
            }
            outcome
        });
        if outcome == Outcome::DisconnectReplicas {
            self.disconnect_replicas(s, node);
        }
        outcome
    }

    /// Like [`Self::drive`], for an event that may begin a history.
    fn drive_with_seed(&self, s: &mut Self::State, node: usize, event: impl FnOnce(Seed) -> Event) {
        let before = self.data(s, node).lineage.history().id().to_owned();
        self.drive(s, node, event(self.seed(s, node)));
        let after = self.data(s, node).lineage.history();
        if after.id() != before {
            self.history_begins(s, after.time());
            self.change_data(s, node, |data| data.ids += 1);
        }
    }

    /// Returns the clock and the random bits for the next id of a node.
    fn seed(&self, s: &Self::State, node: usize) -> Seed {
        Seed::new(self.time(s), u128::from(self.data(s, node).ids + 1) << 16 | node as u128)
    }

    /// Executes [`Effect::Replicate`](crate::Effect). A dump that is loaded is given up too.
    fn follow(&self, s: &mut Self::State, node: usize, master: Option<usize>) {
        if !self.has_histories(s) {
            if self.source(s, node) != master {
                self.close_feed(s, node);
            }
        } else if master != self.data(s, node).master {
            self.close_feed(s, node);
            self.change_data(s, node, |data| {
                (data.master, data.dump, data.announcement) = (master, None, None)
            });
            self.change_files(s, node, |files| files.barriers.retain(|it| it.stage.is_some()));
            match master {
                Some(_) => drop(self.drive(s, node, Event::Follows)),
                None => self.drive_with_seed(s, node, Event::Succeeds),
            }
        }
    }

    /// Changes a key at a node: in its memory, its stream and its append-only file.
    fn change_key(&self, s: &mut Self::State, node: usize, change: K::Change) {
        self.store_change(s, node, change, true);
        self.propagate(s, node, Entry::Change(change));
    }

    fn store_change(&self, s: &mut Self::State, node: usize, change: K::Change, is_saved: bool) {
        if self.has_histories(s) {
            self.change_data(s, node, |data| K::add(&mut data.keys, change));
        }
        self.show_change(s, node, change, is_saved);
    }

    /// Returns the keys that a node has in some slots.
    fn keys_in(&self, s: &Self::State, node: usize, is_chosen: &dyn Fn(Slot) -> bool) -> Vec<usize> {
        let exists = |key: usize| self.value(s, node, key) != K::Value::default();
        (0..self.key_count(s)).filter(|&key| is_chosen(self.slot_of(s, key)) && exists(key)).collect()
    }

    /// Deletes the keys of some slots. Unless `is_told`, replicas and files keep them.
    fn delete_keys(&self, s: &mut Self::State, node: usize, is_chosen: &dyn Fn(Slot) -> bool, is_told: bool) {
        for key in self.keys_in(s, node, is_chosen) {
            let deletion = self.new_change(s, key, K::Value::default(), false);
            match is_told {
                true => self.change_key(s, node, deletion),
                false => self.store_change(s, node, deletion, false),
            }
        }
    }

    /// Executes TRIMSLOTS.
    fn trim(&self, s: &mut Self::State, node: usize, slots: &SlotSet) {
        if self.has_histories(s) {
            return self.delete_keys(s, node, &|slot| slots.contains(slot), true);
        }
        for key in self.keys_in(s, node, &|slot| slots.contains(slot)) {
            let deletion = self.new_change(s, key, K::Value::default(), false);
            self.store_change(s, node, deletion, true);
        }
        self.propagate(s, node, Entry::Trim(slots.clone()));
    }

    /// Adds an entry of the node itself to its stream and to its append-only file.
    fn propagate(&self, s: &mut Self::State, node: usize, entry: Entry<K>) {
        if !self.has_histories(s) {
            return self.extend_stream(s, node, &entry);
        }
        if self.data(s, node).master.is_none() {
            if entry.is_write() {
                self.drive(s, node, Event::Writes);
            }
            match self.data(s, node).stream.backlog_start {
                Some(_) => self.extend_stream(s, node, &entry),
                None => self.change_data(s, node, |data| data.stream.changes += u64::from(entry.is_write())),
            }
            if matches!(entry, Entry::Change(_)) {
                self.change_data(s, node, |data| data.own_writes.note_write(&data.lineage, &data.stream));
            }
        }
        if entry.is_write() {
            self.append_to_file(s, node, Some(&entry));
        }
        self.keep_beside_data(s, node, &entry);
    }

    /// Keeps what an entry means for the journals of a node, or for the specification of the views.
    fn keep_beside_data(&self, s: &mut Self::State, node: usize, entry: &Entry<K>) {
        match entry {
            Entry::Notice(notice) => self.note_in_journal(s, node, notice),
            Entry::Mark(Some(read)) => {
                self.store_change(s, node, *read, false);
                self.append_to_file(s, node, Some(entry));
            }
            _ => {}
        }
    }

    fn extend_stream(&self, s: &mut Self::State, node: usize, entry: &Entry<K>) {
        if self.has_histories(s) {
            self.change_data(s, node, |data| {
                data.stream.offset += 1;
                data.backlog.push(entry.clone());
            });
        }
        if self.feeds(s).iter().flatten().any(|feed| feed.source == node) {
            self.change_feeds(s, |feeds| {
                let own = feeds.iter_mut().flatten().filter(|feed| feed.source == node);
                own.for_each(|feed| feed.unread.push(entry.clone()));
            });
        }
    }

    /// Lets a replica repeat its next entry, and pass it on. The host gives a notice or a report to the core.
    fn repeat(&self, s: &mut Self::State, node: usize) -> Option<Entry<K>> {
        let entry = self.online(s, node)?.unread.first()?.clone();
        self.change_feeds(s, |feeds| {
            feeds[node].as_mut().map(|feed| {
                feed.missed = feed.missed.saturating_sub(1);
                feed.unread.remove(0)
            })
        });
        match entry {
            Entry::Change(change) => {
                self.extend_stream(s, node, &Entry::Change(K::passed_on(change)));
                self.store_change(s, node, change, true);
            }
            Entry::Trim(ref slots) => self.trim(s, node, slots),
            Entry::Notice(_) | Entry::Report(_) | Entry::Mark(_) => self.extend_stream(s, node, &entry),
        }
        if self.has_histories(s) && entry.is_write() {
            self.drive(s, node, Event::Repeats(self.data(s, node).stream.offset));
            self.append_to_file(s, node, Some(&entry));
        }
        self.keep_beside_data(s, node, &entry);
        Some(entry)
    }

    /// Returns the node with which a replica is connected.
    fn source(&self, s: &Self::State, node: usize) -> Option<usize> {
        self.feeds(s)[node].as_ref().map(|feed| feed.source)
    }

    /// Returns the connection of a replica whose synchronisation is over.
    fn online<'a>(&'a self, s: &'a Self::State, node: usize) -> Option<&'a Feed<K>> {
        self.feeds(s)[node].as_ref().filter(|_| !self.has_histories(s) || self.data(s, node).dump.is_none())
    }

    fn disconnect_replicas(&self, s: &mut Self::State, source: usize) {
        for node in 0..self.node_count(s) {
            if self.source(s, node) == Some(source) {
                self.link_down(s, node);
            }
        }
    }

    /// Ends the connection of a replica.
    fn link_down(&self, s: &mut Self::State, node: usize) {
        self.close_feed(s, node);
        if self.has_histories(s) && !self.data(s, node).is_loading() {
            self.drive(s, node, Event::LinkDown);
            self.change_data(s, node, |data| data.dump = None);
        }
        self.tell_core(s, node);
    }

    fn close_feed(&self, s: &mut Self::State, node: usize) {
        if self.source(s, node).is_some() {
            self.change_feeds(s, |feeds| feeds[node] = None);
        }
    }

    /// Returns what the core of a node has not heard about its data. Its master has been silent for
    /// `silent_ms`. The host clears [`Data::has_joined`](super::Data::has_joined) when it gives that input.
    fn news_of_data(
        &self,
        s: &Self::State,
        node: usize,
        validity: Validity,
        silent_ms: u64,
    ) -> Option<Input> {
        let (data, core) = (self.data(s, node), self.core(s, node));
        if data.has_joined {
            return Some(Input::ReplicaJoined);
        }
        let outdated = data.lineage.is_outdated(validity, if data.is_too_old { u64::MAX } else { silent_ms })
            || data.lineage.waits_for_link(core, &self.config(s, node).rules);
        let offset = data.lineage.announced_offset(data.stream.offset);
        let is_news = (offset, outdated) != (core.myself().offset, core.is_outdated());
        is_news.then_some(Input::Replicated { offset, outdated })
    }
}
