//! Transactions: commands that wait for EXEC, and keys that must not change until then (multi.c).

use std::collections::btree_map::Entry;

use super::access::Origin;
use super::dispatch::{note_refusal, run};
use super::{Call, Command, Flag, Place, Server, Session, Transaction, Watch};
use crate::resp::{Args, Reply};

/// The transaction of a client may take this much memory, in bytes. That of a master or a file has no
/// limit, because its writes have been accepted.
const MAX_QUEUED: usize = 1 << 30;

/// Queues a command that has passed all checks.
pub(super) fn enqueue(session: &mut Session, reply: &mut Reply, command: &'static Command, args: Args<'_>) {
    let Some(multi) = &mut session.multi else { return };
    // A doomed transaction will not run, so its commands are not kept.
    if !multi.doomed {
        let args = args.to_owned();
        multi.size += args.size();
        multi.writes |= command.has(Flag::Write);
        multi.may_propagate |= command.has(Flag::Write) || command.has(Flag::MayPropagate);
        multi.needs_memory |= command.has(Flag::DenyOom);
        multi.queue.push((command, args));
        if multi.size > MAX_QUEUED && !session.repeats {
            multi.doomed = true;
            multi.queue = Vec::new();
            reply.error("transaction is too large");
            return;
        }
    }
    reply.status("QUEUED");
}

impl Call<'_> {
    /// Watches a key for the client's next transaction.
    pub(crate) fn watch(&mut self, key: &[u8]) {
        let session = &mut self.control.clients[self.client];
        let (now, number) = (self.data.now_ms, self.data.selected);
        let Entry::Vacant(new) = session.watching.entry((number, key.into())) else { return };
        let db = self.data.db();
        new.insert(Watch { version: db.watch(key), existed: db.exists(key, now) });
        session.add_name(key);
    }

    /// Ends all watches of the client.
    pub(crate) fn unwatch(&mut self) {
        let client = self.client;
        self.server().unwatch(client);
    }

    /// Returns whether all watched keys are unchanged. A deleted or expired key counts as changed.
    pub(crate) fn is_as_watched(&self) -> bool {
        let (data, session) = (&*self.data, self.session());
        session.watching.iter().all(|((db, key), watch)| {
            let Some(db) = data.dbs.get(*db) else { return false };
            db.version(key) == Some(watch.version) && (!watch.existed || db.exists(key, data.now_ms))
        })
    }

    /// Runs the commands of a transaction, and writes their replies.
    pub(crate) fn run_queued(&mut self, transaction: &Transaction) {
        self.reply.array(transaction.queue.len());
        self.control.scripts.transaction = Some(self.control.propagation.mark());
        self.session_mut().in_exec = true;
        let (client, mut server) = (self.client, Server { data: self.data, control: self.control });
        for (command, args) in &transaction.queue {
            let mark = self.reply.mark();
            match server.control.scripts.transaction {
                Some(_) => match server.refusal_by_rights(client, command, args.args(), Origin::Exec) {
                    None => run(&mut server, client, self.reply, command, args.args()),
                    Some(text) => {
                        self.reply.error(text);
                        note_refusal(&mut server, self.reply, Some(command));
                    }
                },
                None => self.reply.error("the server is about to end"),
            }
            if let [b'-', why @ ..] = self.reply.since(mark)
                && server.control.replication.is_master_client(client)
            {
                server.note_failed_request(args.args(), why);
            }
        }
        self.session_mut().in_exec = false;
        self.control.scripts.transaction = None;
    }
}

impl Server<'_> {
    /// Ends all watches of a client.
    pub(crate) fn unwatch(&mut self, client: Place) {
        let session = &mut self.control.clients[client];
        for (db, key) in std::mem::take(&mut session.watching).into_keys() {
            session.drop_name(&key);
            if let Some(db) = self.data.dbs.get_mut(db) {
                db.unwatch(&key);
            }
        }
    }
}
