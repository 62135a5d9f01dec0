//! How a replica connects: it continues the stream of its source, or takes a full copy.

use super::waits::Waiting;
use super::{Data, Detail, Dump, Entry, Feed};
use crate::check::environment::host::{Host, Keys};
use crate::check::scenario::DataFiles;
use crate::shard::{Event, Outcome};

/// What a source answers to PSYNC.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Psync {
    Continues,
    Full,
}

impl<K: Keys, H: Host<K>> Syncing<K> for H {}

pub(crate) trait Syncing<K: Keys>: Waiting<K> {
    /// Lets a replica without a connection send PSYNC. `None` means that one of the two nodes refuses.
    /// Without histories, the replica has the full copy at once.
    fn connect(&self, s: &mut Self::State, node: usize, source: usize) -> Option<Psync> {
        if self.detail(s) == Detail::Copies {
            self.copy_keys(s, node, source);
            return Some(Psync::Full);
        }
        let continues = self.has_histories(s) && self.data(s, node).may_continue(self.data(s, source));
        if !self.is_open(s, node, source) || !self.accepts(s, source, node, !continues) {
            return None;
        }
        if !self.has_histories(s) {
            self.copy_keys(s, node, source);
            self.disconnect_replicas(s, node);
            self.open_feed(s, node, source, Vec::new());
            return Some(Psync::Full);
        }
        let dump = self.serve(s, source);
        if continues {
            if self.drive(s, node, Event::Continues(Some(dump.id))) == Outcome::Refused {
                return None;
            }
            let missed = self.data(s, source).entries_after(self.data(s, node).stream.offset);
            self.open_feed(s, node, source, missed.unwrap_or_default().to_vec());
            self.link_up(s, node);
        } else {
            self.drive(s, node, Event::DumpBegins(dump.id.clone()));
            self.change_data(s, node, |data| data.dump = Some(Box::new(dump)));
            self.open_feed(s, node, source, Vec::new());
        }
        self.change_data(s, source, |data| data.has_joined = true);
        self.tell_core(s, source);
        self.append_to_file(s, source, None);
        self.watch_files(s, source);
        Some(if continues { Psync::Continues } else { Psync::Full })
    }

    /// Returns whether a source lets a node read its stream now.
    fn accepts(&self, s: &Self::State, source: usize, node: usize, is_full: bool) -> bool {
        let core = self.core(s, source);
        let has_data = match self.has_histories(s) {
            true => self.data(s, source).lineage.sync_refusal().is_none(),
            false => core.is_master() || self.source(s, source).is_some(),
        };
        has_data && core.may_feed(self.config(s, source), Some(self.core(s, node).me()), is_full)
    }

    /// Gives a node without a history the keys of another one.
    fn copy_keys(&self, s: &mut Self::State, node: usize, source: usize) {
        for key in 0..self.key_count(s) {
            let change = self.new_change(s, key, self.value(s, source, key), false);
            self.show_change(s, node, change, true);
        }
    }

    fn open_feed(&self, s: &mut Self::State, node: usize, source: usize, unread: Vec<Entry<K>>) {
        let missed = if self.core(s, node).handovers().is_empty() { 0 } else { unread.len() };
        self.change_feeds(s, |feeds| feeds[node] = Some(Feed { source, unread, missed }));
    }

    /// Lets a node accept a replica, and returns the dump that it would send.
    fn serve(&self, s: &mut Self::State, source: usize) -> Dump<K> {
        self.drive_with_seed(s, source, |seed| Event::Serves { with_stream: true, seed });
        let Data { lineage, stream, keys, .. } = self.data(s, source);
        Dump {
            id: lineage.history().id().to_owned(),
            offset: stream.offset,
            keys: keys.clone(),
            notices: self.core(s, source).job_notices(),
            start: lineage.start().cloned(),
            is_loading: false,
        }
    }

    /// Lets a replica that has received its dump drop its own data.
    fn drop_data(&self, s: &mut Self::State, node: usize) {
        let data = self.data(s, node);
        let (start, has_keys) =
            (data.dump.as_ref().and_then(|dump| dump.start.as_ref()), self.has_keys(s, node));
        let saves = data.own_writes.before_dump(&data.lineage, data.stream.offset, has_keys, start).is_some();
        self.drive(s, node, Event::DataDropped);
        self.change_data(s, node, |data| {
            let old = core::mem::take(&mut data.keys);
            if saves {
                data.set_aside = old;
            }
            data.dump.iter_mut().for_each(|dump| dump.is_loading = true);
        });
        self.show_keys(s, node);
    }

    /// Lets a replica end the loading of its dump. It keeps that as its snapshot, or begins to rewrite its
    /// append-only file. The host gives the notices of the dump to the core.
    fn load_dump(&self, s: &mut Self::State, node: usize) {
        let Some(dump) = self.change_data(s, node, |data| data.dump.take()) else { return };
        self.take_dump(s, node, &dump);
        self.show_keys(s, node);
        self.link_up(s, node);
        if self.source(s, node).is_none() {
            self.drive(s, node, Event::LinkDown);
        }
        match self.kind_of_files(s) {
            DataFiles::AppendOnly => {
                self.change_files(s, node, |files| (files.is_rewriting, files.buffered) = (true, None))
            }
            DataFiles::Snapshot | DataFiles::None => self.save(s, node, dump.notices),
        }
    }

    fn take_dump(&self, s: &mut Self::State, node: usize, dump: &Dump<K>) {
        self.drive(s, node, Event::DumpLoaded { id: dump.id.clone(), offset: dump.offset });
        self.change_data(s, node, |data| data.keys = dump.keys.clone());
        self.change_files(s, node, |files| files.journals.retain(|it| it.whole.is_some()));
    }

    fn link_up(&self, s: &mut Self::State, node: usize) {
        self.drive(s, node, Event::LinkUp);
        self.change_data(s, node, |data| data.is_too_old = false);
    }
}
