//! Executes the stream of an import. It arrives on the connection of a client, which gets no
//! replies. Its writes are not routed, and reach replicas and files like those of any client.

use slotproof_model::key_slot;
use slotproof_model::migration::{JobInput, Message};

use super::access::Origin;
use super::dispatch::run;
use super::moves::{GROUP_BEGINS, GROUP_ENDS, message_words, probe_number};
use super::{Command, Flag, Place, Server};
use crate::config::key;
use crate::data::Overdue;
use crate::resp::{Args, OwnedArgs, Reply};

/// Why an import fails at `maxmemory`.
pub(crate) const IMPORT_LACKS_MEMORY: &str = "Ran out of memory (OOM) during slot import";

impl Server<'_> {
    /// Runs a request of the source of an import.
    pub(super) fn import(&mut self, client: Place, reply: &mut Reply, request: Args<'_>) {
        let Some(job) = self.control.clients[client].inflow.as_ref().map(|inflow| inflow.job) else { return };
        let is_in_group = self.control.clients[client].inflow.as_ref().is_some_and(|it| it.group.is_some());
        let refusal = match message_words(request).map(|words| Message::parse(&words)) {
            _ if is_in_group => self.import_in_group(client, reply, request).err(),
            Some(Ok(None)) => {
                if let Some(inflow) = &mut self.control.clients[client].inflow {
                    inflow.group = request.iter().eq(GROUP_BEGINS.map(str::as_bytes)).then(Default::default);
                }
                None
            }
            Some(message) => {
                let message = message.ok().flatten().unwrap_or(Message::Unknown);
                if let Some(inflow) = &mut self.control.clients[client].inflow {
                    inflow.probe = probe_number(request).or(inflow.probe);
                }
                self.tell_jobs(JobInput::Received { job, message });
                None
            }
            None => self.import_data(client, reply, request).err(),
        };
        if let Some(inflow) = &mut self.control.clients[client].inflow {
            (inflow.requests, inflow.refusal) = (inflow.requests.wrapping_add(1), refusal);
            if inflow.refusal.is_some() {
                self.tell_jobs(JobInput::DataRefused(job));
            }
        }
        self.control.clients[client].outbox.follow(reply);
    }

    /// Adds a write to the open group. At its end all writes run, and reach replicas and files as one
    /// transaction.
    fn import_in_group(&mut self, client: Place, reply: &mut Reply, request: Args<'_>) -> Result<(), String> {
        /// What a word takes beside its bytes, roughly.
        const OVERHEAD: usize = 32;
        let Some(inflow) = &mut self.control.clients[client].inflow else { return Ok(()) };
        let (mut writes, mut bytes) = inflow.group.take().unwrap_or_default();
        if request.iter().eq(GROUP_ENDS.map(str::as_bytes)) {
            let first = self.control.propagation.mark();
            let result = writes.iter().try_for_each(|write| self.import_data(client, reply, write.args()));
            self.control.propagation.group(first);
            return result;
        }
        bytes += request.iter().map(|word| word.len() + OVERHEAD).sum::<usize>();
        if bytes as u64 > self.control.config.int(key::CLIENT_QUERY_BUFFER_LIMIT).unsigned_abs() {
            return Err("A transaction of the slot migration exceeds client-query-buffer-limit".to_owned());
        }
        writes.push(OwnedArgs::new(request.iter()));
        inflow.group = Some((writes, bytes));
        Ok(())
    }

    /// Executes a write of the stream. The error says why the import has to fail.
    fn import_data(&mut self, client: Place, reply: &mut Reply, request: Args<'_>) -> Result<(), String> {
        let refused = |why: &str| {
            let name = request[0][..request[0].len().min(32)].escape_ascii();
            format!("The command '{name}' of the slot migration is refused: {why}")
        };
        if request.is(0, "select") {
            let is_first = request.len() == 2 && request.is(1, "0");
            return is_first.then_some(()).ok_or_else(|| refused("a cluster node has only database 0"));
        }
        let command = self.control.commands.lookup(request).ok_or_else(|| refused("it is unknown"))?;
        // PFCOUNT is a write too, because it stores its result.
        let is_write = command.has(Flag::IsRepeated)
            && ![Flag::Asking, Flag::IsScript, Flag::IsShardPubSub].into_iter().any(|flag| command.has(flag));
        if !is_write || !command.fits(request.len()) || command.keys(request).next().is_none() {
            return Err(refused("it is not a write to a key"));
        }
        let inflow = self.control.clients[client].inflow.as_ref().filter(|inflow| inflow.takes_data);
        let slots = inflow.map(|it| &it.slots).ok_or_else(|| refused("no data is expected now"))?;
        if let Some(slot) = command.keys(request).map(key_slot).find(|slot| !slots.contains(*slot)) {
            return Err(refused(&format!("slot {slot} is not in the job")));
        }
        if let Some(why) = self.refusal_by_rights(client, command, request, Origin::Client) {
            return Err(refused(why.trim_start_matches('-')));
        }
        let is_short =
            self.control.limits.max_memory != usize::MAX && (!self.make_room() || self.import_lacks_room());
        if is_short && command.has(Flag::DenyOom) {
            return Err(IMPORT_LACKS_MEMORY.to_owned());
        }
        if let Some(why) = self.control.refused_by_aof(client, command) {
            return Err(refused(why.trim_start_matches('-')));
        }
        self.run_imported(client, reply, command, request).map_err(|why| refused(&why))
    }

    /// Runs a write of the source. The error is its error reply.
    fn run_imported(
        &mut self,
        client: Place,
        reply: &mut Reply,
        command: &'static Command,
        request: Args<'_>,
    ) -> Result<(), String> {
        // The source says when a key expires. A client that repeats writes never blocks.
        let (mark, overdue) = (reply.mark(), self.keyspace().set_overdue(Overdue::Kept));
        self.control.clients[client].repeats = true;
        run(self, client, reply, command, request);
        self.control.clients[client].repeats = false;
        self.keyspace().set_overdue(overdue);
        let result = match reply.since(mark) {
            [b'-', why @ ..] => Err(why[..why.len().min(256)].trim_ascii_end().escape_ascii().to_string()),
            _ => Ok(()),
        };
        reply.truncate(mark);
        result
    }

    /// Gives a command that a source or a master has sent to the journals, if it is a write.
    #[cold]
    pub(super) fn add_to_journals(&mut self, command: &Command, request: Args<'_>) {
        let is_write = command.has(Flag::IsRepeated) && !command.has(Flag::IsShardPubSub);
        if let Some(key) = command.keys(request).next().filter(|_| is_write) {
            self.control.saves.journals.add(key_slot(key), request);
        }
    }
}
