//! Runs scripts and functions (script.c).
//!
//! The commands of a script run in the name of its client, like those of a transaction, and with
//! the same effects on replicas and on the append-only file.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use slotproof_model::{Route, Slot, key_slot};

use super::Compiled;
use super::access::lend;
use crate::config::key;
use crate::engine::access::Origin;
use crate::engine::dispatch::{note_refusal, run};
use crate::engine::propagate::Mark;
use crate::engine::refusals::{MASTERDOWN, MISCONF, OOM};
use crate::engine::request::route;
use crate::engine::{Call, Command, Flag, Place, Script, Server, ShutdownRules};
use crate::lua::Flags;
use crate::resp::{Args, OwnedArgs, Reply};

/// The time between two turns of the cluster bus during a script, at least.
const BETWEEN_BUS_TURNS: Duration = Duration::from_millis(20);

/// The script that runs.
pub(crate) struct Run {
    client: Place,
    is_function: bool,
    /// Whether write commands are refused.
    reads_only: bool,
    flags: Option<Flags>,
    /// Whether it has called a write command that was allowed.
    has_written: bool,
    /// The slot of its keys on a cluster node, if it has declared what it does.
    slot: Option<Slot>,
    /// The keys that it has declared, if their slot is pinned. They were routed before it began.
    routed: BTreeSet<Box<[u8]>>,
    begun: Instant,
    /// When other clients are served next. Absent until it takes too long.
    next_turn: Option<Instant>,
    /// When the cluster bus is served next.
    next_bus_turn: Instant,
    /// Whether the cluster state was ok when it began.
    was_cluster_up: bool,
    /// Why it has to end.
    killed: Option<&'static str>,
    /// Where its writes begin, or those of its transaction.
    first: Mark,
    /// The request that called a function.
    request: OwnedArgs,
}

impl Run {
    /// Whether it takes longer than `busy-reply-threshold`.
    fn is_busy(&self) -> bool {
        self.next_turn.is_some()
    }

    /// The error of other clients meanwhile.
    fn busy_text(&self) -> &'static str {
        match self.is_function {
            true => {
                "-BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
            }
            false => {
                "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
            }
        }
    }
}

/// A function that takes long, as FUNCTION STATS shows it.
#[derive(Debug)]
pub(crate) struct RunningFunction<'r> {
    /// The request that called it.
    pub(crate) request: Args<'r>,
    /// How long it has run.
    pub(crate) duration: Duration,
}

impl Call<'_> {
    /// Runs a script or a function, and writes its reply. The argument after the next one is the
    /// first key, and there are `keys` of them.
    pub(crate) fn run_script(&mut self, script: &Script, keys: usize) {
        if let Some(text) = self.refusal_of_script(script) {
            return self.reply.error(text);
        }
        let (client, args) = (self.client, self.args);
        let has_slot = keys > 0 && script.flags.is_some() && self.control.routes.is_some();
        let is_function = self.command.full_name.starts_with('f');
        let (begun, has_pins) = (Instant::now(), self.control.splits.table.has_pins());
        let run = Run {
            client,
            is_function,
            reads_only: self.command.full_name.ends_with("_ro")
                || script.flags.is_some_and(|flags| flags.has(Flags::NO_WRITES)),
            flags: script.flags,
            has_written: false,
            slot: args.get(3).filter(|_| has_slot).map(key_slot),
            routed: BTreeSet::from_iter(
                args.slice(3, keys)
                    .iter()
                    .filter(|key| has_pins && self.control.is_pinned(key_slot(key)))
                    .map(Into::into),
            ),
            begun,
            next_bus_turn: begun + BETWEEN_BUS_TURNS,
            next_turn: None,
            was_cluster_up: self.control.routes.as_ref().is_some_and(|routes| routes.state_ok()),
            killed: None,
            first: self.control.scripts.transaction.unwrap_or_else(|| self.control.propagation.mark()),
            request: if is_function { args.to_owned() } else { OwnedArgs::default() },
        };
        self.control.scripts.run = Some(run);
        let session = self.session_mut();
        let (db, in_exec) = (session.db, session.in_exec);
        (session.in_exec, session.in_script) = (true, true);
        let (keys, argv) = (args.slice(3, keys), args.from(3 + keys));
        let reply = &mut *self.reply;
        let server = Server { data: self.data, control: self.control };
        let Compiled { vm, id } = &*script.compiled;
        lend(server, || vm.run(*id, &script.name, keys, argv, reply));
        self.server().withhold_doubtful_reply();
        let run = self.control.scripts.run.take();
        self.control.propagation.restrict(true, true);
        let session = self.session_mut();
        (session.db, session.in_exec, session.in_script) = (db, in_exec, false);
        self.data.selected = db;
        if run.is_some_and(|run| run.is_busy()) {
            // Requests that came meanwhile run now.
            self.control.clients.iter().for_each(|session| session.outbox.wake.notify_one());
        }
    }

    /// Returns the error if the server does not allow a script now. Most of this has been checked
    /// before the command, but not for the scripts of a transaction.
    fn refusal_of_script(&mut self, script: &Script) -> Option<String> {
        let is_stale = self.control.is_stale();
        let Some(flags) = script.flags else { return is_stale.then(|| MASTERDOWN.into()) };
        if flags.has(Flags::NO_CLUSTER) && self.control.cluster_enabled() {
            return Some("Can not run script on cluster, 'no-cluster' flag is set.".into());
        }
        if is_stale && !flags.has(Flags::ALLOW_STALE) {
            return Some(MASTERDOWN.into());
        }
        if flags.has(Flags::NO_WRITES) {
            return None;
        }
        let (client, command) = (self.client, self.command.declaring(flags));
        if let Some(text) = self.server().write_refusal(client, command) {
            return Some(text);
        }
        if self.command.full_name.ends_with("_ro") {
            return Some("Can not execute a script with write flag using *_ro command.".into());
        }
        let is_short = self.control.scripts.is_short_of_memory && !flags.has(Flags::ALLOW_OOM);
        is_short.then(|| {
            "-OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'"
                .into()
        })
    }
}

impl Server<'_> {
    /// Returns the error if writes are refused now.
    fn write_refusal(&self, client: Place, command: &Command) -> Option<String> {
        let control = &*self.control;
        if control.clients[client].repeats {
            return None;
        }
        let by_replication = match control.is_restricted(client) {
            true => self.replication_refusal(client, command),
            false => None,
        };
        let by_saves = || control.fails_to_save().then_some(MISCONF);
        by_replication.or_else(by_saves).map(Into::into).or_else(|| control.refused_by_aof(client, command))
    }

    /// Runs a command of the running script (script.c `scriptCall`). The error says why it may not
    /// run.
    pub(super) fn run_for_script(&mut self, request: Args<'_>, reply: &mut Reply) -> Result<(), String> {
        let Some(client) = self.control.scripts.run.as_ref().map(|run| run.client) else {
            return Err("redis.call/pcall can only be called inside a script invocation".into());
        };
        let Some(command) = self.control.commands.lookup(request) else {
            return self.refuse_to_script(None, "Unknown Redis command called from script".into());
        };
        if let Some(text) = self.refusal_in_script(client, command, request) {
            return self.refuse_to_script(Some(command), text);
        }
        run(self, client, reply, command, request);
        Ok(())
    }

    /// Returns whether the user of the running script may run a request, or `None` if the request
    /// names no command.
    pub(super) fn script_may_run(&self, request: Args<'_>) -> Option<bool> {
        let (run, command) = (self.control.scripts.run.as_ref()?, self.control.commands.lookup(request)?);
        Some(self.control.clients[run.client].denial(command, request).is_none())
    }

    fn refuse_to_script(&mut self, command: Option<&'static Command>, text: String) -> Result<(), String> {
        let mut reply = Reply::default();
        reply.error(&text);
        note_refusal(self, &mut reply, command);
        Err(text)
    }

    fn refusal_in_script(
        &mut self,
        client: Place,
        command: &'static Command,
        request: Args<'_>,
    ) -> Option<String> {
        if !command.fits(request.len()) {
            return Some("Wrong number of args calling Redis command from script".into());
        }
        // A script in a script would run in the same virtual machine.
        let is_denied = command.has(Flag::NoScript) && !self.control.scripts.allow_all;
        if is_denied || command.has(Flag::IsScript) {
            return Some("This Redis command is not allowed from script".into());
        }
        if let Some(text) = self.refusal_by_rights(client, command, request, Origin::Script) {
            return Some(text);
        }
        if !command.has(Flag::Stale) && self.control.is_stale() {
            return Some("Can not execute the command on a stale replica".into());
        }
        if command.is_flush() && self.data.dbs[0].has_held_slots() && !self.control.clients[client].repeats {
            return Some("Script attempted to delete all keys while slots are being handed over".into());
        }
        let run = self.control.scripts.run.as_ref()?;
        let writes = command.has(Flag::Write);
        if run.reads_only && (writes || command.has(Flag::MayPropagate)) {
            return Some("Write commands are not allowed from read-only scripts.".into());
        }
        // A script that has written must be able to finish its work.
        if !run.has_written {
            if writes && let Some(text) = self.write_refusal(client, command) {
                return Some(text);
            }
            let allows_oom = run.flags.is_some_and(|flags| flags.has(Flags::ALLOW_OOM));
            if command.has(Flag::DenyOom) && self.control.scripts.is_short_of_memory && !allows_oom {
                return Some(OOM.into());
            }
        }
        let error = self.misroutes(client, command, request);
        let run = self.control.scripts.run.as_mut()?;
        run.has_written |= writes;
        error.map(Into::into)
    }

    /// Returns the error if a command of a script uses keys of other nodes, or of several slots.
    fn misroutes(
        &mut self,
        client: Place,
        command: &'static Command,
        request: Args<'_>,
    ) -> Option<&'static str> {
        let control = &mut *self.control;
        let (routes, session) = (control.routes.as_ref()?, &control.clients[client]);
        let key = command.keys(request).next().filter(|_| !session.repeats)?;
        let mut route = route(routes, self.data, control, session, command, request);
        if control.splits.table.has_pins()
            && control.commit.gate.holds_output()
            && !command.has(Flag::IsShardPubSub)
            && matches!(route, Route::Serve | Route::Moved(..) | Route::Ask(..) | Route::TryAgain)
        {
            let routed = &control.scripts.run.as_ref()?.routed;
            let keys =
                Vec::from_iter(command.keys(request).filter(|key| !routed.contains(*key)).map(Into::into));
            route = match control.splits.table.serves(&self.data.dbs[0], key_slot(key), &keys) {
                Some(is_served) if is_served || keys.is_empty() => Route::Serve,
                Some(_) => Route::TryAgain,
                None => route,
            };
        }
        match route {
            Route::Serve => {}
            Route::DownForWrites => {
                return Some(
                    "Script attempted to execute a write command while the cluster is down and readonly",
                );
            }
            Route::Down => {
                return Some("Script attempted to execute a command while the cluster is down");
            }
            _ => return Some("Script attempted to access a non local key in a cluster node"),
        }
        let run = control.scripts.run.as_mut()?;
        if run.flags.is_none_or(|flags| flags.has(Flags::ALLOW_CROSS_SLOT)) {
            return None;
        }
        let slot = key_slot(key);
        (*run.slot.get_or_insert(slot) != slot)
            .then_some("Script attempted to access keys that do not hash to the same slot")
    }

    /// Looks at the time that the running script has taken, and serves other clients if it takes
    /// too long. Returns why the script has to end.
    pub(super) fn look_at_script(&mut self) -> Option<&'static str> {
        /// The script runs at least this long between two turns of other clients, and at least as
        /// long as their turn took.
        const BETWEEN: Duration = Duration::from_millis(10);
        if self.control.scripts.libraries.loads_too_long() {
            return Some("FUNCTION LOAD timeout");
        }
        self.serve_bus_if_due();
        let threshold = u64::try_from(self.control.config.int(key::BUSY_REPLY_THRESHOLD)).unwrap_or(0);
        let run = self.control.scripts.run.as_mut()?;
        let now = Instant::now();
        let took = now - run.begun;
        let is_slow = threshold > 0 && took >= Duration::from_millis(threshold);
        if run.killed.is_none() && is_slow && run.next_turn.is_none_or(|next| next <= now) {
            if !run.is_busy() {
                let kill = if run.is_function { "FUNCTION KILL" } else { "SCRIPT KILL" };
                self.control.log.warning(&format!(
                    "Slow script detected: still in execution after {} milliseconds. You can try killing the script \
                     using the {kill} command.",
                    took.as_millis()
                ));
            }
            run.next_turn = Some(now);
            (self.control.scripts.attend)(self);
            let run = self.control.scripts.run.as_mut()?;
            run.next_turn = Some(Instant::now() + now.elapsed().max(BETWEEN));
        }
        self.control.scripts.run.as_ref()?.killed
    }

    /// Gives the cluster bus a turn. This does not wait for `busy-reply-threshold`, because the node
    /// timeout may be shorter.
    fn serve_bus_if_due(&mut self) {
        let now = Instant::now();
        if self.control.scripts.run.as_ref().is_none_or(|run| now < run.next_bus_turn) {
            return;
        }
        self.with_cluster(|cluster, server| cluster.serve_bus(server));
        if let Some(run) = &mut self.control.scripts.run {
            run.next_bus_turn = Instant::now() + now.elapsed().max(BETWEEN_BUS_TURNS);
        }
    }

    /// Gives up the reply of a script that has written, if this node has lost slots or the
    /// majority meanwhile. The writes may be lost then, so the client must not get a success.
    fn withhold_doubtful_reply(&mut self) {
        let is_long = |run: &&Run| run.has_written && run.begun.elapsed() >= BETWEEN_BUS_TURNS;
        let Some(client) = self.control.scripts.run.as_ref().filter(is_long).map(|run| run.client) else {
            return;
        };
        let keeps_data = self.with_cluster(|cluster, server| cluster.serve_bus(server)) != Some(false);
        let is_up = self.control.routes.as_ref().is_none_or(|routes| routes.state_ok());
        // A script without keys, and one that is loaded from a file, can write while the cluster is down.
        let was_up = self.control.scripts.run.as_ref().is_some_and(|run| run.was_cluster_up);
        if (!keeps_data || was_up && !is_up) && !self.control.clients[client].repeats {
            self.control.log.warning(
                "This node has lost slots or the majority during a script. Its writes may be lost, so its \
                 client gets INDOUBT.",
            );
            self.control.give_up_output(client);
        }
    }

    /// Ends the running script, as SCRIPT KILL or FUNCTION KILL does. The error says why it goes
    /// on.
    pub(crate) fn kill_script(&mut self, is_function: bool) -> Result<(), &'static str> {
        let clients = &self.control.clients;
        let Some(run) = &mut self.control.scripts.run else {
            return Err("-NOTBUSY No scripts in execution right now.");
        };
        if clients[run.client].repeats {
            return Err(
                "-UNKILLABLE The busy script was sent by a master instance in the context of replication and \
                        cannot be killed.",
            );
        }
        if run.has_written {
            return Err(
                "-UNKILLABLE Sorry the script already executed write commands against the dataset. You can either \
                 wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.",
            );
        }
        if run.is_function != is_function {
            return Err(run.busy_text());
        }
        run.killed = Some("Script killed by user with SCRIPT KILL...");
        self.control.log.notice("Lua script killed by user with SCRIPT KILL.");
        Ok(())
    }

    /// Ends the script that runs, if there is one, because the server is to end. The writes of the
    /// script are lost. The error is that of a server that has to save its data first.
    pub(crate) fn shut_down_in_script(&mut self, rules: &mut ShutdownRules) -> Result<(), &'static str> {
        let Some(run) = &mut self.control.scripts.run else { return Ok(()) };
        if !rules.nosave {
            return Err(run.busy_text());
        }
        run.killed = Some("The server is about to end.");
        self.control.propagation.drop_since(run.first);
        // The data has writes that neither the replicas nor the append-only file know. So no
        // request runs any more, and nothing may keep the server from ending.
        (self.control.stopping, rules.force) = (true, true);
        self.control.scripts.transaction = None;
        Ok(())
    }
}

impl super::Scripts {
    /// Returns the error for commands that may not run while a script takes too long.
    pub(in crate::engine) fn busy_text(&self) -> Option<&'static str> {
        self.run.as_ref().filter(|run| run.is_busy()).map(Run::busy_text)
    }

    /// Returns the function that takes too long. The error is that of a script.
    pub(crate) fn running_function(&self) -> Result<Option<RunningFunction<'_>>, &'static str> {
        match &self.run {
            Some(run) if !run.is_function => Err(run.busy_text()),
            Some(run) => {
                Ok(Some(RunningFunction { request: run.request.args(), duration: run.begun.elapsed() }))
            }
            None => Ok(None),
        }
    }
}
