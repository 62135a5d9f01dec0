//! CLUSTER MIGRATESLOTS, CANCELSLOTMIGRATIONS, GETSLOTMIGRATIONS and SYNCSLOTS.

use slotproof_model::migration::{End, Job, JobCommand, JobInput, Message, Role, Stage};
use slotproof_model::{CommandError, Dice, NodeId, Reply as Answer};

use crate::cluster::Cluster;
use crate::engine::{Call, Outflow};
use crate::resp::Reply;

/// How many exports may run at once. Each has a connection and two buffers.
const MOST_EXPORTS: usize = 128;

/// What CLUSTER GETSLOTMIGRATIONS shows of a job. Times are Unix time in seconds.
pub(super) struct Entry {
    /// A later job has a greater number.
    number: u64,
    pub(super) job: Job,
    me: NodeId,
    created_s: i64,
    updated_s: i64,
    pub(super) acknowledged_s: i64,
    /// Present when the job has ended: how, and why.
    pub(super) end: Option<(End, String)>,
}

impl Entry {
    pub(super) fn new(number: u64, job: &Job, me: NodeId, now_s: i64) -> Self {
        let job = job.clone();
        Self { number, job, me, created_s: now_s, updated_s: now_s, acknowledged_s: now_s, end: None }
    }

    pub(super) fn update(&mut self, job: &Job, now_s: i64) {
        (self.job, self.updated_s) = (job.clone(), now_s);
    }

    fn state(&self) -> &'static str {
        self.end.as_ref().map_or(self.job.stage.name(), |(end, _)| end.name(self.job.stage))
    }

    fn message(&self) -> &str {
        self.end.as_ref().map_or("", |(_, message)| message)
    }

    fn operation(&self) -> &'static str {
        if self.job.role == Role::Source { "EXPORT" } else { "IMPORT" }
    }

    /// Returns the protocol, as soon as both sides have agreed on it.
    fn protocol(&self) -> Option<&'static str> {
        use Stage::{Connecting, Establishing, OnPrimary, WaitingForAck};
        let is_agreed = !matches!(self.job.stage, Connecting | Establishing | WaitingForAck | OnPrimary);
        if self.job.is_handover { Some("handover") } else { is_agreed.then_some("valkey") }
    }

    /// Returns the line of the log for a job that has ended.
    pub(super) fn summary(&self) -> String {
        let Job { name, slots, .. } = &self.job;
        let (operation, count, state) = (self.operation().to_lowercase(), slots.len(), self.state());
        let why = self.message().trim_end().replace(char::is_control, " ");
        let separator = if why.is_empty() { "" } else { ": " };
        format!("Slot migration {name} ({operation} of {count} slots) has ended as {state}{separator}{why}")
    }

    fn write(&self, unsent: usize, reply: &mut Reply) {
        let job = &self.job;
        let ranges: Vec<String> = job.slots.ranges().map(|(first, last)| format!("{first}-{last}")).collect();
        let sides =
            job.peer.map(|peer| if job.role == Role::Source { [peer, self.me] } else { [self.me, peer] });
        let text = |reply: &mut Reply, name: &str, value: &str| {
            reply.bulk(name);
            reply.bulk(value);
        };
        let number = |reply: &mut Reply, name: &str, value: i64| {
            reply.bulk(name);
            reply.int(value);
        };
        reply.map(10 + sides.map_or(0, |sides| sides.len()) + usize::from(self.protocol().is_some()));
        text(reply, "name", job.name.as_str());
        text(reply, "operation", self.operation());
        text(reply, "slot_ranges", &ranges.join(" "));
        if let Some([target, source]) = sides {
            text(reply, "target_node", target.as_str());
            text(reply, "source_node", source.as_str());
        }
        number(reply, "create_time", self.created_s);
        number(reply, "last_update_time", self.updated_s);
        number(reply, "last_ack_time", self.acknowledged_s);
        text(reply, "state", self.state());
        text(reply, "message", self.message());
        number(reply, "cow_size", 0);
        number(reply, "remaining_repl_size", i64::try_from(unsent).unwrap_or(i64::MAX));
        if let Some(protocol) = self.protocol() {
            text(reply, "protocol", protocol);
        }
    }
}

/// Runs a subcommand of CLUSTER, if it is one of a migration. Returns false for any other.
pub(in crate::cluster) fn command(cluster: &mut Cluster, call: &mut Call<'_>) -> bool {
    if !cluster.config.rules.exports_slots {
        return false;
    }
    let words: Vec<&[u8]> = call.args.from(1).iter().collect();
    let result = match call.command.spec.name {
        "getslotmigrations" => {
            list(cluster, call);
            Ok(())
        }
        "migrateslots" | "cancelslotmigrations" | "syncslots"
            if cluster.transfers.node.strong_count() == 0 =>
        {
            Err(CommandError::Text("This node has not joined its cluster yet".into()))
        }
        "migrateslots" | "cancelslotmigrations" => change(cluster, call, &words),
        "syncslots" => open(cluster, call, &words[1..]),
        _ => return false,
    };
    match result {
        Ok(()) => {}
        Err(CommandError::Text(text)) => call.reply.error(text),
        Err(CommandError::Arity(name)) => {
            call.reply.error(format!("wrong number of arguments for 'cluster|{name}' command"));
        }
        Err(CommandError::Unknown) => call.reply.error("syntax error"),
    }
    true
}

fn list(cluster: &Cluster, call: &mut Call<'_>) {
    let open = cluster.transfers.open.values().map(|transfer| &transfer.entry);
    let mut entries: Vec<&Entry> = open.chain(&cluster.transfers.ended).collect();
    entries.sort_unstable_by_key(|entry| std::cmp::Reverse(entry.number));
    call.reply.array(entries.len());
    for entry in entries {
        entry.write(call.control.moves.outflows.get(&entry.job.name).map_or(0, Outflow::len), call.reply);
    }
}

fn parse(words: &[&[u8]]) -> Result<JobCommand, CommandError> {
    // valkey-cli 9.1 sends this keyword with a zero byte, at which Valkey stops comparing.
    let words: Vec<&[u8]> =
        words.iter().map(|&it| if it == b"SLOTSRANGE\0" { b"SLOTSRANGE" } else { it }).collect();
    JobCommand::parse(&words)?.ok_or(CommandError::Unknown)
}

/// Returns what a subcommand of CLUSTER would give to the jobs.
pub(in crate::cluster) fn input_of(words: &[&[u8]]) -> Option<JobInput> {
    match parse(words) {
        Ok(command) => Some(JobInput::Command { command, dice: Dice::Least }),
        Err(_) => Message::parse(words.get(1..)?).ok()?.map(JobInput::Opened),
    }
}

fn change(cluster: &mut Cluster, call: &mut Call<'_>, words: &[&[u8]]) -> Result<(), CommandError> {
    let command = parse(words)?;
    if let JobCommand::MigrateSlots(exports) = &command
        && call.control.moves.outflows.len() + exports.len() > MOST_EXPORTS
    {
        return Err(CommandError::Text(format!("A node runs at most {MOST_EXPORTS} exports at once")));
    }
    let dice = cluster.roll();
    match cluster.job_input(&mut call.server(), JobInput::Command { command, dice }) {
        Some(Answer::Ok) | None => call.reply.ok(),
        Some(Answer::Status(text)) => call.reply.status(&text),
        Some(Answer::Error(text)) => call.reply.error(&*text),
    }
    Ok(())
}

/// Handles CLUSTER SYNCSLOTS of a client that is not the source of an import. The effects of the step
/// write the reply.
fn open(cluster: &mut Cluster, call: &mut Call<'_>, words: &[&[u8]]) -> Result<(), CommandError> {
    let refused = |text: &str| Err(CommandError::Text(text.to_owned()));
    match Message::parse(words)? {
        // Valkey sends no reply to CAPA.
        None => Ok(()),
        Some(Message::Establish { .. }) if call.session().replica.is_some() || call.session().in_exec => {
            refused("CLUSTER SYNCSLOTS ESTABLISH needs a connection of its own")
        }
        Some(Message::Establish { job, .. })
            if !cluster.core.is_second_copy(&job)
                && cluster.transfers.ended.iter().any(|it| it.job.name == job) =>
        {
            refused("A slot migration with this name has ended already")
        }
        Some(message) if message.opens() => {
            call.forget();
            cluster.transfers.opener = Some(call.client);
            cluster.job_input(&mut call.server(), JobInput::Opened(message));
            cluster.transfers.opener = None;
            Ok(())
        }
        Some(_) => {
            let name = String::from_utf8_lossy(&words[0][..words[0].len().min(64)]).to_uppercase();
            refused(&format!("CLUSTER SYNCSLOTS {name} should only be used by slot migration clients"))
        }
    }
}
