//! The data files of a running node, which lag behind its memory.

use super::{Data, Detail, Entry, File, Files, imports_of};
use crate::check::environment::host::{Host, Keys, Process};
use crate::check::scenario::DataFiles;
use crate::migration::Notice;
use crate::shard::durability::{Fsync, Log};
use crate::shard::{FilePlace, Origin, Tail, file_report, journal};
use crate::types::files::Progress;

impl<K: Keys, H: Host<K>> Saving<K> for H {}

pub(crate) trait Saving<K: Keys>: Host<K> {
    fn kind_of_files(&self, s: &Self::State) -> DataFiles {
        match self.detail(s) {
            Detail::Histories(kind) => kind,
            Detail::Copies | Detail::Queues => DataFiles::None,
        }
    }

    /// Whether each write of a node is durable at once, by the rule of a server without `appendfsync`.
    fn syncs_each_write(&self, s: &Self::State, node: usize) -> bool {
        Fsync::of(self.appendfsync(s), self.data(s, node).master.is_none()) == Fsync::Always
    }

    /// Returns what a running node knows of its append-only file.
    fn log(&self, s: &Self::State, node: usize) -> Log {
        let files =
            self.data(s, node).files.as_ref().filter(|_| self.kind_of_files(s) == DataFiles::AppendOnly);
        files.map_or_else(Log::default, |files| Log {
            is_on: true,
            is_listed: true,
            syncs_always: self.syncs_each_write(s, node),
            written: files.written.group.into(),
            synced: files.durable.group.into(),
            before_dump: files.is_rewriting.then_some(files.written.group.into()),
            ..Log::default()
        })
    }

    /// Returns the group of the last write of a node.
    fn last_group(&self, s: &Self::State, node: usize) -> u64 {
        self.data(s, node).files.as_ref().map_or(0, |files| files.groups.into())
    }

    fn change_files(&self, s: &mut Self::State, node: usize, change: impl FnOnce(&mut Files<K>)) {
        if self.data(s, node).files.is_some() {
            self.change_data(s, node, |data| data.files.as_deref_mut().map(change));
        }
    }

    /// Returns a file with the current data of a node, and with these notices of its jobs.
    fn current_file(&self, s: &Self::State, node: usize, notices: Vec<Notice>) -> File<K> {
        let Data { lineage, stream, keys, files, .. } = self.data(s, node);
        let group = files.as_ref().map_or(0, |files| files.groups);
        let place = match self.kind_of_files(s) {
            DataFiles::Snapshot => lineage.snapshot_place(stream),
            DataFiles::AppendOnly => {
                let mark = lineage.log_mark(stream).and_then(|line| Origin::parse(&line));
                FilePlace::of_log(mark.unwrap_or_default(), Tail::Empty)
            }
            DataFiles::None => {
                let (place, progress) = (FilePlace::Mark(Origin::Unknown), Progress::default());
                return File { keys: K::Image::default(), imports: Vec::new(), place, progress, group };
            }
        };
        File {
            keys: keys.clone(),
            imports: imports_of(notices),
            place,
            progress: lineage.progress(stream),
            group,
        }
    }

    /// Saves a snapshot, or ends the rewrite of an append-only file.
    fn save(&self, s: &mut Self::State, node: usize, notices: Vec<Notice>) {
        let file = self.current_file(s, node, notices);
        let has_joined = self.process(s, node) != Process::Starts;
        self.change_files(s, node, |files| {
            files.journals.retain(|it| !has_joined || !journal::is_replaced(it.job, &file.imports));
            (files.written, files.durable, files.is_rewriting) = (file.clone(), file, false);
            files.buffered = None;
        });
    }

    /// Makes the append-only file durable, and the journal of each import that has its last write.
    fn fsync(&self, s: &mut Self::State, node: usize) {
        self.change_files(s, node, |files| {
            files.durable = files.written.clone();
            files.journals.iter_mut().for_each(|it| it.is_durable = it.whole.is_some());
        });
    }

    /// Writes the buffer of the append-only file.
    fn write_buffer(&self, s: &mut Self::State, node: usize) {
        if let Some(file) = self.data(s, node).files.as_ref().and_then(|files| files.buffered.clone()) {
            let durable = (!self.fsync_lags(s, node)).then(|| file.clone());
            self.change_files(s, node, |files| {
                (files.written, files.buffered) = (file, None);
                durable.into_iter().for_each(|file| files.durable = file);
            });
        }
    }

    /// Writes the buffer, and makes the file durable.
    fn make_durable(&self, s: &mut Self::State, node: usize) {
        self.write_buffer(s, node);
        self.fsync(s, node);
    }

    fn fsync_lags(&self, s: &Self::State, node: usize) -> bool {
        self.may_lose_power(s, node) && !self.syncs_each_write(s, node)
    }

    /// Adds an entry to the append-only file of a node, and a mark of its place.
    fn append_to_file(&self, s: &mut Self::State, node: usize, entry: Option<&Entry<K>>) {
        if self.kind_of_files(s) != DataFiles::AppendOnly {
            return;
        }
        let is_buffered = self.buffers_writes(s) && entry.is_some_and(Entry::is_write);
        if is_buffered {
            self.change_files(s, node, |files| files.groups += 1);
        }
        let Some(files) = self.data(s, node).files.as_deref().filter(|it| !it.is_rewriting) else { return };
        let File { mut keys, mut imports, .. } = files.buffered.as_ref().unwrap_or(&files.written).clone();
        match entry {
            Some(Entry::Change(change) | Entry::Mark(Some(change))) => K::add(&mut keys, *change),
            Some(Entry::Notice(notice)) => notice.clone().load_into(&mut imports),
            _ => {}
        }
        let file = File { keys, ..self.current_file(s, node, imports) };
        if is_buffered || files.buffered.is_some() {
            return self.change_files(s, node, |files| files.buffered = Some(file));
        }
        // A read is as durable as the write before it.
        let is_kept = matches!(entry, Some(Entry::Mark(_))) && files.durable.group == files.written.group;
        let durable = if self.fsync_lags(s, node) && !is_kept { &files.durable } else { &file }.clone();
        self.change_files(s, node, |files| (files.written, files.durable) = (file, durable));
    }

    /// Gives the report of a node about its files to all peers that it reaches. Returns whether there is one.
    fn report_files(&self, s: &mut Self::State, node: usize) -> bool {
        let asks = |node: usize| self.config(s, node).rules.start_asks_peers;
        let Some(files) = self.data(s, node).files.as_ref().filter(|_| asks(node)) else { return false };
        let (written, durable) = (files.written.progress, files.durable.progress);
        let log = (self.kind_of_files(s) == DataFiles::AppendOnly).then_some((written, durable));
        let report = file_report(written, log, files.boot);
        let hears = |&peer: &usize| {
            peer != node
                && asks(peer)
                && self.process(s, peer) == Process::Runs
                && self.is_open(s, node, peer)
        };
        let known = self.core(s, node).peers().iter().filter_map(|peer| {
            self.node_named(s, &peer.id).filter(|&at| self.node_at(s, &peer.address) == Some(at))
        });
        let peers: Vec<usize> = known.filter(hears).collect();
        if peers.iter().any(|&peer| files.reports[peer] != report) {
            self.change_files(s, node, |files| peers.iter().for_each(|&peer| files.reports[peer] = report));
        }
        !peers.is_empty()
    }
}
