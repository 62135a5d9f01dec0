//! Repeats writes that were made elsewhere: those of an append-only file, and those of a master.
//!
//! The server runs them as requests of an internal client. The usual checks do not apply to it,
//! because the writes have been accepted already. Keys do not expire meanwhile: the source of the
//! writes also says when a key is deleted (see [`super::propagate`]).

use super::{Call, Command, Control, Flag, Place, Server, dispatch};
use crate::data::Overdue;
use crate::resp::{Args, parse_i64};

/// The longest string of a repeated write, in bytes. A lower `proto-max-bulk-len` does not matter,
/// because the master has accepted the string.
pub(crate) const MAX_REPEATED_STRING: i64 = 4 << 30;

/// The state of an engine that reads data files for another program. It changes no file.
#[derive(Debug)]
pub(crate) struct Offline {
    /// The memory that the data may take, in bytes.
    pub(crate) max_memory: usize,
    /// What was left out of the files.
    pub(crate) omissions: Vec<String>,
}

impl Control {
    /// Returns how many further bytes an offline engine may use.
    fn offline_room(&self) -> Option<usize> {
        self.offline.as_ref().map(|offline| offline.max_memory.saturating_sub(self.used_memory()))
    }

    /// Fails if an offline engine has used up its memory.
    pub(crate) fn require_offline_room(&self) -> Result<(), String> {
        match self.offline.as_ref().filter(|_| self.offline_room() == Some(0)) {
            Some(it) => Err(format!("the data exceeds the limit of {} MiB of memory", it.max_memory >> 20)),
            None => Ok(()),
        }
    }
}

/// Whether servers write a command to their files. Others, such as SAVE, act beyond the data.
fn belongs_into_files(command: &Command) -> bool {
    [Flag::IsRepeated, Flag::MayPropagate].into_iter().any(|flag| command.has(flag))
        || matches!(command.full_name, "select" | "multi" | "exec" | "ping" | "script|load" | "script|flush")
}

impl Call<'_> {
    /// Returns the length in bytes to which this command may let a string grow.
    pub(crate) fn max_string(&self) -> i64 {
        if let Some(room) = self.control.offline_room() {
            return i64::try_from(room).unwrap_or(i64::MAX).min(MAX_REPEATED_STRING);
        }
        // An import may fail instead, because its source keeps the keys.
        let must_apply = self.session().repeats && self.session().inflow.is_none();
        self.control.limits.max_bulk.max(if must_apply { MAX_REPEATED_STRING } else { 0 })
    }
}

impl Server<'_> {
    /// Adds an internal client that repeats writes. `peer` is where they come from.
    pub fn register_repeater(&mut self, peer: String) -> Place {
        let client = self.register(peer, String::new());
        let session = &mut self.control.clients[client];
        (session.repeats, session.authenticated, session.user) = (true, true, None);
        client
    }

    /// Lets `f` repeat writes. No key expires meanwhile.
    pub fn while_repeating<T>(&mut self, f: impl FnOnce(&mut Self) -> T) -> T {
        let before: Vec<Overdue> = self.data.dbs.iter_mut().map(|db| db.set_overdue(Overdue::Kept)).collect();
        let result = f(self);
        for (db, before) in self.data.dbs.iter_mut().zip(before) {
            db.set_overdue(before);
        }
        result
    }

    /// Runs a request of a client that repeats writes. The error is the error reply.
    pub fn repeat(&mut self, client: Place, request: Args<'_>) -> Result<(), String> {
        let is_offline = self.control.offline.is_some();
        if (self.control.cluster.is_some() || is_offline) && self.repeat_for_job(request)
            || self.control.commit.gate.needs_lease() && self.take_lease(request)
        {
            return Ok(());
        }
        if is_offline { self.repeat_offline(client, request) } else { self.repeat_command(client, request) }
    }

    #[cold]
    fn repeat_offline(&mut self, client: Place, request: Args<'_>) -> Result<(), String> {
        if self.control.commands.lookup(request).is_some_and(|command| !belongs_into_files(command)) {
            return Err("no server writes this command to its files".to_owned());
        }
        let errors = self.control.stats.errors;
        self.repeat_command(client, request)?;
        // EXEC itself succeeds, so the write would be missing without a word.
        if request.is(0, "exec") && self.control.stats.errors > errors {
            return Err("a write of the transaction is refused".to_owned());
        }
        self.control.require_offline_room()
    }

    fn repeat_command(&mut self, client: Place, request: Args<'_>) -> Result<(), String> {
        // EXEC would go on after such a SELECT, in the wrong database.
        if self.control.clients[client].multi.is_some()
            && selected_by(request).is_some_and(|db| db >= self.data.dbs.len())
        {
            return Err("ERR DB index is out of range".to_owned());
        }
        let mut reply = self.control.clients[client].outbox.lend();
        let mark = reply.mark();
        dispatch(self, client, &mut reply, request);
        let refused = match reply.since(mark).split_first() {
            Some((b'-', text)) => {
                // The error of an unknown command goes on with keys and values, which no log may show.
                let end = memchr::memmem::find(text, b", with args").unwrap_or(text.len());
                Err(String::from_utf8_lossy(&text[..end]).trim_end().to_owned())
            }
            _ => Ok(()),
        };
        reply.truncate(mark);
        self.control.clients[client].outbox.take_back(reply);
        refused
    }
}

/// Returns the database that a request selects, if it is SELECT. For an invalid number it returns a
/// database that no server has.
pub(crate) fn selected_by(request: Args<'_>) -> Option<usize> {
    let number = || usize::try_from(parse_i64(request.get(1)?)?).ok();
    request.is(0, "select").then(|| number().unwrap_or(i32::MAX as usize))
}
