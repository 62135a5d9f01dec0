//! Begins a [`Dump`] of the server's data, with the fields that say where that data stands.

use std::sync::Arc;

use slotproof_model::shard::journal::Covered;
use slotproof_model::shard::{FilePlace, Origin};
use tokio::sync::Notify;

use crate::config::key;
use crate::engine::{REDIS_VERSION, Server, notice_request, notice_text, records_bytes, records_request};
use crate::observe::unix_micros;
use crate::persistence::dump::Form;
use crate::persistence::{Dump, Requests, version};
use crate::rdb::{Dialect, IMPORT_FIELD, RdbFile, SPLITS_FIELD};

impl Server<'_> {
    /// Begins a dump of the current data. `fields` are added to the usual fields of an RDB file.
    /// `wake` is notified if the dump is cut.
    pub fn start_dump(&mut self, fields: &[(&str, &[u8])], wake: Arc<Notify>) -> Dump {
        self.start_dump_in(Dialect::default(), fields, wake)
    }

    /// Returns the form of a dump for a reader of this dialect, or `None` if every server reads the dump.
    pub(crate) fn dialect_of_dump(&self, reader: Dialect) -> Option<Dialect> {
        let dbs = &self.data.dbs;
        let for_producers = dbs.iter().any(|db| db.has_producers()).then_some(Dialect::Redis8);
        for_producers.or(dbs.iter().any(|db| db.expiring_hashes() > 0).then_some(reader))
    }

    /// Like [`Server::start_dump`], with the form that hashes with expiring fields get.
    pub(crate) fn start_dump_in(
        &mut self,
        dialect: Dialect,
        fields: &[(&str, &[u8])],
        wake: Arc<Notify>,
    ) -> Dump {
        let position = self.stream_fields();
        let dialect = self.dialect_of_dump(dialect);
        let control = &*self.control;
        let yes = |key| control.config.yes(key);
        let mut file = RdbFile::in_dialect(
            dialect,
            yes(key::RDBCOMPRESSION),
            yes(key::RDBCHECKSUM),
            self.data.encoding_limits,
        );
        file.field("redis-ver", REDIS_VERSION.as_bytes());
        file.field("redis-bits", usize::BITS.to_string().as_bytes());
        file.field("ctime", (unix_micros() / 1_000_000).to_string().as_bytes());
        file.field("used-mem", control.used_memory().to_string().as_bytes());
        let mut names = position.iter().map(|(name, _)| *name).chain(fields.iter().map(|(name, _)| *name));
        let covered = control.saves.journals.covered.as_ref();
        let records = control.splits.table.records();
        let has_moves = !control.moves.imports.is_empty() || covered.is_some() || records.is_some();
        if names.any(version::covers_field) || has_moves {
            file.field(version::FIELD, version::VERSION.to_string().as_bytes());
        }
        position.iter().for_each(|(name, value)| file.field(name, value));
        fields.iter().for_each(|(name, value)| file.field(name, value));
        control.moves.imports.iter().for_each(|notice| file.field(IMPORT_FIELD, &notice_text(notice)));
        covered.iter().for_each(|covered| file.field(Covered::FIELD, covered.text().as_bytes()));
        records.iter().for_each(|records| file.field(SPLITS_FIELD, &records_bytes(records)));
        self.start_snapshots(Form::Rdb(file), wake)
    }

    /// Begins a dump that consists of requests, as in an append-only file.
    pub fn start_dump_as_requests(&mut self) -> Dump {
        let stamps = self.control.config.yes(key::AOF_TIMESTAMP_ENABLED);
        let mut file = Requests::new(stamps.then_some(self.data.now_ms / 1000));
        self.control.moves.imports.iter().for_each(|notice| file.request(notice_request(notice).args()));
        self.control.splits.table.records().iter().for_each(|it| file.request(records_request(it).args()));
        self.start_snapshots(Form::Requests(file), Arc::default())
    }

    /// Returns the position of the data in the replication stream, as fields of an RDB file.
    /// Without a stream only a cluster node names its place, in a field that Redis ignores.
    pub(crate) fn stream_fields(&mut self) -> Vec<(&'static str, Vec<u8>)> {
        // Writes before the file belong to the stream before that position. Only FLUSHALL begins a file
        // within a transaction, which stays whole: its writes may come again, for nothing is left.
        let scripts = &self.control.scripts;
        if scripts.transaction.is_none() && scripts.run.is_none() {
            self.hand_over();
        }
        let replication = &self.control.replication;
        let FilePlace::Stream { id, offset } = replication.lineage().snapshot_place(&self.stream()) else {
            let mark = self.mark().filter(|_| self.control.cluster_enabled());
            return Vec::from_iter(mark.map(|mark| (Origin::FIELD, mark)));
        };
        let db = match &replication.master {
            Some(master) => master.db,
            None => self.control.propagation.selected().unwrap_or(0),
        };
        vec![
            ("repl-stream-db", db.to_string().into_bytes()),
            ("repl-id", id.into_bytes()),
            ("repl-offset", offset.to_string().into_bytes()),
        ]
    }

    fn start_snapshots(&mut self, mut file: Form, wake: Arc<Notify>) -> Dump {
        let control = &mut *self.control;
        control.scripts.libraries.iter().for_each(|library| file.library(&library.text));
        // As in Redis, the file says how keys were used if the eviction policy needs that.
        let policy = control.config.bytes(key::MAXMEMORY_POLICY);
        let began = (policy.ends_with(b"lru") || policy.ends_with(b"lfu")).then_some(self.data.now_ms);
        control.dumps += 1;
        Dump::start(control.dumps, &mut self.data.dbs, file, began, &control.garbage, wake)
    }
}
