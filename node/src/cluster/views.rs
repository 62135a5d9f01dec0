//! The shell of the [views](slotproof_model::views) of a linearizable shard: it gives them their time, and tells
//! them of the files and the replicas.

use std::rc::Rc;

use slotproof_model::migration::JobInput;
use slotproof_model::pace::CRON_MS;
use slotproof_model::shard::commit::HoldClock;
use slotproof_model::views::{Effect, Facts, Feed, Files, Input, Setting, Watch};
use slotproof_model::{Body, Message, NodeId, NodeState};
use tokio::task::spawn_local;

use super::bus::clocks::Millis;
use super::bus::tasks::{CRON, Node};
use super::{Cluster, cannot_save, roll};
use crate::config::{StartError, key};
use crate::disk::boot_number;
use crate::engine::{Close, Control, Place, Server, Shared};

/// A command that waits asks again in each cron. After this time without that, its client has gone.
const WISH_MS: Millis = 5 * CRON_MS;
/// A move with a shard of the other kind waits this long for a last view.
const MOVE_MS: Millis = 2000;
/// The RESET of a mere voter waits this long. Shards that have forgotten the node tell it no further view.
const VOTER_MS: Millis = 500;
/// The time between two attempts to store a name.
const NAMING_MS: Millis = 1000;

/// What the shell keeps for the views.
#[derive(Debug, Default)]
pub(super) struct Watching {
    watch: Watch,
    /// The inputs that take back what waiting commands or a shutdown have asked for, and when each is due.
    wishes: Vec<(Input, Millis)>,
    /// The client of such a command, and since when it has waited.
    asker: Option<(u64, Millis)>,
    /// The oldest mark for which output waits, and for how long it has done so while this node ran.
    held: Option<(u64, Millis)>,
    looked: Millis,
    hold_clock: HoldClock,
    next_naming: Millis,
}

/// Lets a start go on with `cluster-linearizable yes`, if nodes.conf has that value.
pub(super) fn keep_settings(core: &NodeState, control: &mut Control) -> Result<(), StartError> {
    let config = &mut control.config;
    if core.view_setting() == Setting::Yes && config.text(key::CLUSTER_LINEARIZABLE) != "yes" {
        config.put(key::CLUSTER_LINEARIZABLE, b"yes");
        control.log.notice("cluster-linearizable stays on, with the value yes, until CONFIG SET changes it.");
    }
    match config.view_setting().map_err(|why| StartError(why.into()))? {
        Setting::No if core.shard_view().is_some() && config.text(key::CLUSTER_RULES) != "hardened" => Err(StartError(
            "This node is part of a linearizable shard. Turn cluster-linearizable off at all nodes before it gets other \
             cluster-rules"
                .into(),
        )),
        _ => Ok(()),
    }
}

/// Tells the core what the start has loaded, and starts the task of the views.
pub(super) fn start(shared: &Shared, node: &Node, server: &mut Server<'_>) -> Result<(), String> {
    let mut cluster = node.borrow_mut();
    if cluster.core.has_named_copy() || cluster.core.shard_view().is_some() {
        let (found, are_old) = (server.control.aof.naming, server.control.views.has_old_files);
        cluster.view_input(server, Input::Loaded { reach: found.reach, is_cut: found.is_cut });
        cluster
            .view_input(server, Input::Started(Files { copy: found.loaded, boot: boot_number(), are_old }));
    }
    cluster.follow_setting(server)?;
    cluster.unsaved.as_deref().map_or(Ok(()), |why| Err(cannot_save(why)))?;
    server
        .control
        .forget_loaded_copy()
        .map_err(|e| format!("Can't change the name of my data files: {e}"))?;
    cluster.name_copy(server);
    spawn_local(run(Rc::clone(shared), Rc::clone(node)));
    Ok(())
}

async fn run(shared: Shared, node: Node) {
    let wake = Rc::clone(&shared.borrow().control.views.wake);
    loop {
        let knows_views = node.borrow().core.knows_views();
        match knows_views {
            true => drop(tokio::time::timeout(CRON, wake.notified()).await),
            false => wake.notified().await,
        }
        let mut engine = shared.borrow_mut();
        let mut server = engine.server();
        server.tick();
        node.borrow_mut().look_at_views(&mut server);
    }
}

impl Cluster {
    pub(super) fn view_input(&mut self, server: &mut Server<'_>, input: Input) {
        if let Some(end) = input.withdrawal() {
            self.watching.wishes.retain(|(earlier, _)| *earlier != end);
            self.watching.wishes.push((end, self.now() + WISH_MS));
        }
        self.job_input(server, JobInput::View(input));
    }

    pub(super) fn view_effect(&mut self, server: &mut Server<'_>, effect: Effect) {
        match effect {
            Effect::Call(to, call) => self.send_call(to, call.body()),
            Effect::AwaitGate(ticket) => server.control.await_gate(ticket),
            Effect::Log(line) => self.log.notice(&line),
            Effect::Warn(line) => self.log.warning(&line),
        }
    }

    /// Gives the gate what the core has decided.
    pub(super) fn pass_duty_on(&mut self, server: &mut Server<'_>) {
        if self.core.knows_views() {
            server.control.set_duty(&self.core, self.unsaved.is_none());
            server.control.splits.table.follow(&self.core);
            server.warn_readers();
            let views = &mut server.control.views;
            if !std::mem::replace(&mut views.is_urgent, Watch::is_urgent(&self.core)) && views.is_urgent {
                views.wake.notify_one();
            }
        }
    }

    /// Whether a message asks for a planned failover while replies to writes are held. The core does not get it
    /// then, as if it were lost. The replica repeats it at each cron.
    pub(super) fn defers_failover(&self, server: &mut Server<'_>, message: &Message) -> bool {
        matches!(message.body, Body::ManualFailoverStart)
            && self.core.peer(&message.header.sender).is_some_and(|it| it.master == Some(self.core.me()))
            && server.drains_before_failover()
    }

    /// Tells the core the value of `cluster-linearizable`.
    pub(super) fn follow_setting(&mut self, server: &mut Server<'_>) -> Result<(), String> {
        let setting = server.control.config.view_setting()?;
        if setting != self.core.view_setting() {
            self.view_input(server, setting.input());
            server.control.views.wake.notify_one();
        }
        match self.config_fault().filter(|_| setting != self.core.view_setting()) {
            Some(why) => Err(why),
            None => Ok(()),
        }
    }

    /// Whether a client's command waits for the result of this input: a view, or what other nodes know. It does so
    /// until they count as failed.
    pub(super) fn awaits_view(
        &mut self,
        server: &mut Server<'_>,
        client: Place,
        input: Option<Input>,
    ) -> bool {
        let (now, id) = (self.now(), server.control.clients[client].id);
        let since = self.watching.asker.take_if(|(asker, _)| *asker == id).map_or(now, |(_, since)| since);
        let limit = |input: &Input| match input {
            Input::Moves(_) => MOVE_MS,
            Input::Resets(_) if !self.core.shares_view() => VOTER_MS,
            _ => self.node_timeout + WISH_MS,
        };
        let Some(input) = input.filter(|input| now - since <= limit(input)) else { return false };
        self.watching.asker.get_or_insert((id, since));
        self.view_input(server, input);
        true
    }

    /// Lets the next start know that no write is without its fsync.
    pub(super) fn end_views(&mut self, server: &mut Server<'_>) {
        if self.core.has_named_copy() && server.leave_named_files(self.core.name_of_copy()) {
            self.view_input(server, Input::Boot(None));
        }
    }

    fn look_at_views(&mut self, server: &mut Server<'_>) {
        let now = self.now();
        self.pass_duty_on(server);
        for ticket in server.control.take_passed_tickets() {
            self.view_input(server, Input::Passed(ticket));
        }
        let is_due = |(_, due): &mut (Input, Millis)| *due < now && !server.control.is_ending();
        for (end, _) in Vec::from_iter(self.watching.wishes.extract_if(.., is_due)) {
            self.watching.asker = None;
            self.view_input(server, end);
        }
        self.watch_held_output(server.control, now);
        // The stream must have all writes, because a ballot begins at its offset.
        server.hand_over();
        let feeds = feeds(server);
        self.name_copy(server);
        let foreign =
            Vec::from_iter(self.core.peers().iter().map(|it| it.id).filter(|id| self.is_foreign(id)));
        let facts = Facts { foreign: &foreign, ..self.facts(server, &feeds) };
        for input in self.watching.watch.look(&self.core, &self.config, &facts) {
            if Watch::syncs_before(&input, &self.core, &self.facts(server, &feeds))
                && server.make_aof_durable()
            {
                self.view_input(server, Input::Boot(None));
            }
            self.job_input(server, JobInput::View(input));
        }
    }

    fn facts<'a>(&self, server: &'a Server<'_>, feeds: &'a [Feed]) -> Facts<'a> {
        let control = &*server.control;
        Facts {
            now: self.now(),
            node_timeout_ms: self.node_timeout,
            random: roll() as u64,
            boot: boot_number(),
            log: (control.aof.facts(), control.aof.last_group()),
            syncs_each_write: server.syncs_each_write(),
            syncs_as_master: server.syncs_as_master(),
            reach: server.progress(),
            is_saved: self.unsaved.is_none(),
            lacks_write: control.replication.lineage().lacks_write(),
            is_replaced: control.is_replacing_data(),
            takes_old_files: !control.config.yes(key::CLUSTER_START_ASKS_PEERS),
            offset: control.replication_offset(),
            has_confirmed_all: !control.views.is_unconfirmed,
            has_open_split: control.splits.table.open_slot(&self.core, &server.data.dbs[0]).is_some(),
            gate: &control.commit.gate,
            feeds,
            foreign: &[],
        }
    }

    /// Whether a peer has answered without a greeting, and so runs another server.
    pub(super) fn is_foreign(&self, peer: &NodeId) -> bool {
        let link = self.links.outbound(peer).and_then(|number| self.links.get(number));
        link.is_some_and(|it| it.answered > 0) && self.greeted_link(peer).is_none()
    }

    /// Names a new copy, or gives its name to an append-only file that has been turned on.
    fn name_copy(&mut self, server: &mut Server<'_>) {
        let copy = match self.core.name_of_copy() {
            _ if self.now() < self.watching.next_naming => return,
            0 if Watch::needs_name(&self.core, &self.facts(server, &[])) => (roll() as u64).max(1),
            copy if copy != 0 && server.aof_lacks_name(copy) => copy,
            _ => return,
        };
        match server.name_aof(copy) {
            Ok(()) => self.view_input(server, Input::Named(copy)),
            Err(e) => self.log.warning(&format!("Can't store the name of the append-only file: {e}")),
        }
        if !self.core.has_named_copy() || server.aof_lacks_name(copy) {
            self.watching.next_naming = self.now() + NAMING_MS;
        }
    }

    /// Gives errors to the replies that have waited for too long. Messages wait for as long as a failover takes.
    /// Their connections are closed then, so that their clients look for another master.
    fn watch_held_output(&mut self, control: &mut Control, now: Millis) {
        control.note_overdue_mark(self.watching.hold_clock.look(now, control.commit.gate.last_mark()));
        let passed = (now - std::mem::replace(&mut self.watching.looked, now)).min(2 * CRON_MS);
        let waited =
            |mark| self.watching.held.filter(|(before, _)| *before == mark).map_or(0, |(_, ms)| ms + passed);
        self.watching.held = control.oldest_held_mark().map(|mark| (mark, waited(mark)));
        if self.watching.held.take_if(|(_, ms)| *ms > Watch::longest_hold_ms(self.node_timeout)).is_some() {
            control.give_up_at_gate(u64::MAX, true, "the members of my shard do not confirm it");
        }
    }
}

/// Returns the nodes that read the stream of this one.
fn feeds(server: &Server<'_>) -> Vec<Feed> {
    let open = server.control.replicas().filter(|(session, _)| session.close == Close::Open);
    open.filter_map(|(session, replica)| {
        let silent_ms = (server.data.now_ms - replica.heard_ms).max(0).unsigned_abs();
        Some(Feed { node: session.node?, is_online: replica.is_online(), silent_ms })
    })
    .collect()
}
