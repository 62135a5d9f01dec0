//! The shell around the protocol core: it turns packets and timers into inputs of the core, and
//! executes the core's effects in order.
//!
//! No decision of the bus is taken here. Clocks, random numbers, connections and time stamps
//! are here. nodes.conf is written within the step that asks for it. So the new state is in the
//! file before the messages of the step are sent, and durable if the step asks for that.

mod admission;
mod bus;
mod files;
mod handover;
mod hook;
mod migration;
mod offline;
mod recorded;
mod settings;
mod show;
mod splits;
mod step;
mod views;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use slotproof_model::pace::Timers;
use slotproof_model::shard::{Waking, conf};
use slotproof_model::view::Statistics;
use slotproof_model::{
    Body, Config, Dice, Effect, FileReport, Input, ManualFailover, Message, NodeId, NodeState, Receipt,
    Saved, Stamp, Timer, nodes_conf,
};
use tokio::sync::Notify;

use crate::config::{StartError, key};
use crate::disk::is_full;
use crate::engine::{Control, Server, Shared};
use crate::net::tls::Tls;
use crate::net::{Connection, Dialer, NewSocket, bind_listener, bind_names};
use crate::observe::unix_micros;
use crate::trace::{Event, ShardEvent, TraceWriter, Tracer};
pub(crate) use admission::inquiry::Inquiry;
use bus::clocks::{Clocks, Millis, Shown};
use bus::cron::Pacing;
use bus::guard::Guard;
use bus::links::Links;
use files::persist::NodesConf;
use files::reports::Reports;
use hook::Hook;
pub(crate) use offline::SavedCore;
use settings::{Adjust, announces_address, bus_port, core_config};
use step::JobQueue;

/// What nodes.conf holds: the state of the bus, the records of hand-overs, and the views.
type Written = (Saved, Option<String>, Option<String>);

/// A cluster node: the protocol core, and what the shell keeps for it.
pub(crate) struct Cluster {
    core: NodeState,
    config: Config,
    adjust: Adjust,
    clocks: Clocks,
    links: Links,
    guard: Guard,
    timers: Timers,
    waking: Option<Waking>,
    job_queue: JobQueue,
    transfers: migration::Transfers,
    /// Wakes the task that fires timers which end before the next cron.
    armed_soon: Rc<Notify>,
    file: NodesConf,
    reports: Reports,
    records: handover::Records,
    watching: views::Watching,
    mail: splits::Mail,
    /// The state that this process last wrote to the file, without time stamps. Absent if that is
    /// not known.
    written: Option<Written>,
    trace: Tracer,
    statistics: Statistics,
    node_timeout: Millis,
    link_limit: usize,
    /// `tls-cluster`.
    tls_cluster: bool,
    /// `tls-replication`.
    tls_replication: bool,
    tls: Tls,
    begun: Instant,
    begun_wall: Millis,
    crons: u64,
    log: Rc<crate::observe::Log>,
    /// Why nodes.conf could not be written the last time. It is tried again each second.
    unsaved: Option<Box<str>>,
    /// An open slot in the last report of my master that the core has not taken over.
    lacking_open_slot: Option<slotproof_model::Slot>,
}

/// Makes the server a cluster node: reads nodes.conf, and listens on the port of the bus. The node
/// sends nothing on the bus until its data is loaded ([`Hook`]), and the returned inquiry is over.
/// `prepare` gets the core before its first input.
pub(crate) fn start(
    shared: &Shared,
    adjust: Adjust,
    prepare: impl FnOnce(&mut NodeState),
) -> Result<Inquiry, StartError> {
    let mut engine = shared.borrow_mut();
    let mut server = engine.server();
    let mut cluster = Cluster::new(&mut server, adjust)?;
    prepare(&mut cluster.core);
    let port = bus_port(server.control).ok_or_else(|| {
        StartError(
            "Redis port number too high for cluster mode: the bus port is the port + 10000; set cluster-port"
                .into(),
        )
    })?;
    let bind = server.control.config.text(key::BIND).into_owned();
    let mut listeners = Vec::new();
    for (name, optional) in bind_names(&bind) {
        match bind_listener(name, port, 511) {
            Ok(listener) => listeners.push(Rc::new(listener)),
            Err(_) if optional => {}
            Err(e) => {
                return Err(StartError(format!(
                    "Failed listening on port {port} (cluster), aborting: {name}: {e}"
                )));
            }
        }
    }
    if listeners.is_empty() {
        return Err(StartError(format!("Failed listening on port {port} (cluster, bind {bind}), aborting.")));
    }
    let inquiry = Inquiry::new(&cluster.core, cluster.config.rules, cluster.trace.clone());
    server.control.saves.journals.recorded = cluster.core.journalled_imports();
    server.control.saves.journals.known = cluster.core.known_journals();
    server.control.cluster = Some(Box::new(Hook {
        node: Rc::new(RefCell::new(cluster)),
        listeners,
        callers: Vec::new(),
        joined: None,
    }));
    Ok(inquiry)
}

/// Returns the error of a node that can't save its state. Such a node does not start.
fn cannot_save(why: &str) -> String {
    format!("Fatal: can't update cluster config file: {why}")
}

/// Returns 128 random bits.
fn roll() -> u128 {
    let word = || u128::from(ahash::RandomState::new().hash_one(0u8));
    word() << 64 | word()
}

impl Cluster {
    fn new(server: &mut Server<'_>, adjust: Adjust) -> Result<Self, StartError> {
        let config = core_config(server.control, &adjust);
        let path = server.control.config.text(key::CLUSTER_CONFIG_FILE).into_owned();
        let busy = |e: std::io::Error| {
            StartError(format!("Sorry, the cluster configuration file {path} can't be used: {e}"))
        };
        let (mut file, bytes) = NodesConf::open(&path).map_err(busy)?;
        let corrupted =
            |e: String| StartError(format!("Unrecoverable error: corrupted cluster config file {path}: {e}"));
        let tls_cluster = server.control.config.yes(key::TLS_CLUSTER);
        let loaded = nodes_conf::parse_for(&bytes, tls_cluster).map_err(|e| corrupted(e.to_string()))?;
        if let Some(loaded) = &loaded {
            if let Some(durable) = file.overruled.take() {
                admission::copied::refuse_old_backup(&loaded.saved, &durable, &path).map_err(StartError)?;
            }
            let announced = announces_address(server.control, &config).then_some(&config.announce);
            if let Some(address) = conf::former_address(&loaded.saved, announced) {
                let dialer = Dialer::for_cluster(&server.control.config, &server.control.tls);
                let asks_peers = server.control.config.yes(key::CLUSTER_START_ASKS_PEERS);
                let login = crate::net::Login::new(&server.control.config);
                admission::copied::refuse_second_node(
                    &loaded.saved,
                    address,
                    &path,
                    asks_peers,
                    &dialer,
                    login.as_ref(),
                )
                .map_err(StartError)?;
            }
            file.keep(&bytes).map_err(busy)?;
        }
        let (mut core, fresh) = match &loaded {
            Some(loaded) => (NodeState::from_saved(&loaded.saved, &config), false),
            None => (NodeState::new(NodeId::from_seed(roll()), &config), true),
        };
        for records in nodes_conf::handovers(&bytes) {
            core.load_handovers(&records).map_err(corrupted)?;
        }
        if let Some(text) = nodes_conf::views(&bytes) {
            core.load_views(&text).map_err(corrupted)?;
            views::keep_settings(&core, server.control)?;
        }
        let mut cluster = Self {
            core,
            config,
            adjust,
            clocks: Clocks::default(),
            links: Links::default(),
            guard: Guard::default(),
            timers: Timers::default(),
            waking: None,
            job_queue: JobQueue::default(),
            transfers: migration::Transfers::default(),
            armed_soon: Rc::default(),
            file,
            reports: Reports::load(&path).map_err(StartError)?,
            records: handover::Records::default(),
            watching: views::Watching::default(),
            mail: splits::Mail::default(),
            written: None,
            trace: Tracer::default(),
            statistics: Statistics::default(),
            node_timeout: server.control.config.int(key::CLUSTER_NODE_TIMEOUT).unsigned_abs(),
            link_limit: usize::MAX,
            tls_cluster,
            tls_replication: false,
            tls: Tls::default(),
            begun: Instant::now(),
            begun_wall: u64::try_from(unix_micros()).unwrap_or(0) / 1000,
            crons: 0,
            log: Rc::clone(&server.control.log),
            unsaved: None,
            lacking_open_slot: None,
        };
        cluster.read_limits(server.control);
        if let Some(loaded) = &loaded {
            for (id, beside) in &loaded.beside {
                let now = cluster.now();
                let clock = cluster.clocks.at(*id);
                clock.ping_sent = if beside.ping_sent_ms != 0 { now } else { 0 };
                clock.pong_received = if beside.pong_received_ms != 0 { now } else { 0 };
            }
            cluster.log.notice(&format!("Node configuration loaded, I'm {}", cluster.core.me()));
            for record in cluster.core.handovers().iter().filter(|record| record.is_open()) {
                cluster.log.notice(&format!("I go on with the hand-over {}", record.terms().job));
            }
        } else {
            cluster.log.notice(&format!("No cluster configuration found, I'm {}", cluster.core.me()));
        }
        if fresh {
            cluster.write_file(true).map_err(|why| StartError(cannot_save(&why)))?;
        }
        let trace = server.control.config.text(key::TRACE).into_owned();
        if !trace.is_empty() {
            // The save above may have taken long, and the stamps of the trace count from now.
            let wall_us = u64::try_from(unix_micros()).unwrap_or(0);
            match TraceWriter::create(&trace, wall_us, cluster.node_timeout, &cluster.config, &cluster.core) {
                Ok(writer) => {
                    cluster.trace = Tracer::new(writer, Rc::clone(&cluster.log));
                    server.trace_to(cluster.trace.clone());
                }
                Err(e) if is_full(&e) => {
                    cluster.log.warning(&format!("There is no trace, it can't be written: {e}"))
                }
                Err(e) => return Err(StartError(format!("trace {trace}: {e}"))),
            }
        }
        Ok(cluster)
    }

    fn read_limits(&mut self, control: &Control) {
        self.tls = control.tls.clone();
        self.tls_replication = control.config.yes(key::TLS_REPLICATION);
        self.tls_cluster = control.config.yes(key::TLS_CLUSTER);
        self.node_timeout = control.config.int(key::CLUSTER_NODE_TIMEOUT).unsigned_abs();
        let limit = usize::try_from(control.config.int(key::CLUSTER_LINK_SENDBUF_LIMIT)).unwrap_or(0);
        self.link_limit = if limit == 0 { usize::MAX } else { limit };
    }

    /// Returns the connection for a socket that the bus has accepted.
    fn accepted(&self, socket: NewSocket) -> std::io::Result<Connection> {
        Ok(Connection { socket, tls: self.tls_cluster.then(|| self.tls.accept_peer()).transpose()? })
    }

    /// Returns the time in milliseconds. It never goes back, and agreed with the wall clock at the
    /// start.
    fn now(&self) -> Millis {
        self.begun_wall + u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(0)
    }

    fn roll(&self) -> Dice {
        Dice::Roll(roll())
    }

    fn execute(&mut self, server: &mut Server<'_>, effect: Effect, link: Option<u64>) {
        match effect {
            // The file was written within the step.
            Effect::Persist { fsync } => {
                self.traced(|t| t.write(Event::Written));
                if fsync {
                    self.traced(|t| t.write(Event::Synced));
                }
            }
            Effect::Send { to, message } => self.send(to, *message, link),
            Effect::Disconnect(id) => {
                if let Some(number) = self.links.outbound(&id) {
                    self.links.close(number);
                }
            }
            Effect::Refuse => {
                let when = self.now() + Receipt::answer_millis(self.node_timeout);
                link.into_iter().for_each(|number| self.links.close_at(number, when));
            }
            Effect::TieInbound(id) => {
                if let Some(number) = link {
                    self.links.assign(number, id);
                }
            }
            Effect::Rename { from, to } => {
                self.links.rename(&from, to);
                if let Some(clock) = self.clocks.peers.remove(&from) {
                    self.clocks.peers.insert(to, clock);
                }
            }
            Effect::Removed(id) => {
                self.links.forget(&id);
                self.guard.forget(&id);
                self.clocks.peers.remove(&id);
                self.reports.keep(id, FileReport::default());
            }
            Effect::Arm { timer, delay } => {
                let spread = delay.spread_millis();
                let late = if spread > 0 { roll() as u64 % spread } else { 0 };
                let wait = delay.millis(self.node_timeout) + late;
                self.timers.arm(timer, self.now().saturating_add(wait), delay);
                if Duration::from_millis(wait) < bus::tasks::CRON {
                    self.armed_soon.notify_one();
                }
            }
            Effect::Cancel(timer) => self.timers.cancel(timer),
            Effect::Stamp { node, stamp } => self.stamp(node, stamp),
            Effect::DropKeys(slot) => {
                server.control.note_dropped_data();
                let keys = match self.config.rules.lost_keys_stay_deleted {
                    true if self.is_exported(slot) => server.let_slot_leave(slot) as u64,
                    true => server.keyspace().drop_slot(slot) as u64,
                    false => server.keyspace().drop_slot_silently(slot) as u64,
                };
                self.traced(|t| t.write(Event::Dropped { slot, keys }));
            }
            Effect::FlushAll => server.flush_all(),
            Effect::Replicate(_) => server.follow(self.master_address()),
            Effect::JoinedShard => server.note_other_shard(),
            Effect::TellReplicas => server.propagate_slots(|| self.core.own_slots().to_string()),
            Effect::StopWrites(stop) => {
                server.control.replication.holds_reads = stop && self.core.holds_reads(&self.config);
                server.hold_writes(stop);
            }
            Effect::Log(note) => self.log.notice(&note.to_string()),
            Effect::RoutesChanged => {
                server.publish_routes(self.core.route_table(&self.config));
            }
            Effect::StateChanged { ok } => {
                self.log.notice(&format!("Cluster state changed: {}", if ok { "ok" } else { "fail" }));
            }
            Effect::Deliver { sharded, channel, message } => {
                server.deliver(sharded, &channel, &message);
            }
            Effect::Job(effect) => self.accept_job_effect(server, effect),
            Effect::Reply(_) => {}
        }
    }

    /// Returns the address at which this node's master serves clients, or `None` if this node is a
    /// master. The host is empty if the address is not known.
    fn master_address(&self) -> Option<(String, u16)> {
        let me = self.core.myself();
        let master = me.master.filter(|_| me.is_replica())?;
        let address = self.core.peer(&master).map(|p| p.address.clone()).unwrap_or_default();
        let port = self.replication_port(&address);
        Some((address.ip.into(), port))
    }

    /// Returns the port of a node that replication uses.
    fn replication_port(&self, node: &slotproof_model::Address) -> u16 {
        node.client_port(self.tls_replication == self.tls_cluster)
    }

    fn stamp(&mut self, node: NodeId, stamp: Stamp) {
        let now = self.now();
        self.clocks.at(node).stamp(stamp, now);
        if stamp == Stamp::Failed {
            self.log.notice(&format!("Marking node {node} as failing."));
        }
    }

    /// Notes the result of an attempt to write nodes.conf. The log says when this begins to fail,
    /// and when it works again.
    fn was_saved(&mut self, result: Result<(), Box<str>>) {
        match (&self.unsaved, &result) {
            (None, Err(why)) => self.log.warning(&format!(
                "Can't update cluster config file: {why}. Commands that change it are refused, and this node takes no \
                 new epoch, until it can be written. This is tried each second."
            )),
            (Some(_), Ok(())) => self.log.notice("The cluster config file is up to date again."),
            _ => {}
        }
        self.unsaved = result.err();
    }

    /// Writes nodes.conf outside a step, durably.
    fn save_again(&mut self) {
        self.file.catch_up();
        let result = self.write_file(true);
        self.was_saved(result);
    }

    fn write_file(&mut self, fsync: bool) -> Result<(), Box<str>> {
        write_file(
            &mut self.file,
            &mut self.written,
            &self.core,
            &self.links,
            &self.clocks,
            self.tls_cluster,
            fsync,
        )
    }

    /// Whether this node has replicas, as far as it knows.
    fn has_replicas(&self) -> bool {
        self.core.peers().iter().any(|peer| peer.is_replica() && peer.master == Some(self.core.me()))
    }

    /// Whether this replica waits for the rest of its master's data.
    fn catches_up(&self) -> bool {
        matches!(self.core.manual_failover(), ManualFailover::CatchingUp(_))
    }

    /// Brings the replication offset up to date for a manual failover. A master that stops all
    /// writes announces its offset, and the replica that takes over needs all data up to it. So
    /// both offsets have to be exact.
    fn prepare_manual_failover(&mut self, server: &mut Server<'_>, message: &Message) {
        let begins = matches!(message.body, Body::ManualFailoverStart);
        if begins || self.core.manual_failover() != ManualFailover::None {
            // A new replica learns the slots of this master before the stream ends.
            self.report_joined(server);
            if begins {
                server.free_all_left_keys();
                server.write_due_mark();
            }
            server.hand_over();
            self.report_replication(server);
        }
    }

    /// Tells the core if a replica has begun to read the stream.
    fn report_joined(&mut self, server: &mut Server<'_>) {
        if server.control.replication.take_joined() {
            self.input(server, Input::ReplicaJoined, None);
            server.control.aof.renew_mark();
            if server.control.commit.gate.holds_output() {
                server.control.splits.table.rewrite();
                server.control.splits.is_due = true;
                server.control.splits.wake.notify_one();
            }
        }
    }

    /// Tells the core how new the data of this node is, if that has changed. During a manual
    /// failover, a replica may take over as soon as it has all data. It must not do so after the
    /// time limit, because its master accepts writes again then. A process that was paused may
    /// notice both at once, so the timer comes first.
    fn report_replication(&mut self, server: &mut Server<'_>) {
        if self.timers.take(Timer::ManualFailoverEnds, self.now()) {
            self.input(server, Input::Timer(Timer::ManualFailoverEnds), None);
        }
        let offset = server.control.cluster_offset();
        let validity = settings::validity(server.control);
        let silent_ms = server.control.data_age_ms(server.data.now_ms).map_or(0, i64::unsigned_abs);
        let lineage = server.control.replication.lineage();
        let outdated = lineage.is_outdated(validity, silent_ms)
            || lineage.waits_for_link(&self.core, &self.config.rules);
        if self.core.myself().offset != offset || self.core.is_outdated() != outdated {
            let position = server.control.replication.position();
            self.trace.shard(|| ShardEvent::Standing { offset: position, validity, silent_ms });
            self.input(server, Input::Replicated { offset, outdated }, None);
        }
    }

    fn ping(&mut self, server: &mut Server<'_>, to: NodeId) {
        let dice = self.roll();
        self.input(server, Input::HeartbeatDue { to, dice }, None);
    }

    /// Writes to the trace. If that fails, the trace ends, and the node continues.
    fn traced(&self, write: impl FnOnce(&mut TraceWriter) -> std::io::Result<()>) {
        self.trace.write(write);
    }

    fn end_trace(&mut self, well: bool) {
        if well {
            self.traced(|t| t.write(Event::End));
        }
        self.traced(TraceWriter::flush);
    }
}

/// Writes nodes.conf, unless it has this content already and need not be made durable. The error is
/// the text of the system.
fn write_file(
    file: &mut NodesConf,
    written: &mut Option<Written>,
    core: &NodeState,
    links: &Links,
    clocks: &Clocks,
    tls_cluster: bool,
    fsync: bool,
) -> Result<(), Box<str>> {
    let saved = (core.saved(), core.saved_handovers(), core.saved_views());
    if !fsync && written.as_ref() == Some(&saved) {
        return Ok(());
    }
    let connected = |id: &NodeId| links.outbound(id).is_some();
    let text = nodes_conf::render_for(
        &saved.0,
        &Shown { clocks, connected: &connected, imports: Default::default() },
        saved.1.as_deref(),
        tls_cluster,
    ) + saved.2.as_deref().unwrap_or_default();
    *written = None;
    file.save(&text, fsync, Instant::now()).map_err(|e| -> Box<str> {
        let text = e.to_string();
        text.split(" (os error").next().unwrap_or(&text).into()
    })?;
    *written = Some(saved);
    Ok(())
}
