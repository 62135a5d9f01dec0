//! Connects the engine with the cluster node.

use std::io::ErrorKind;
use std::rc::Rc;

use slotproof_model::migrate::SourceClaim;
use slotproof_model::migration::JobInput;
use slotproof_model::shard::confirmation::{self, ListedReplica, Subject, Verdict, Wait};
use slotproof_model::shard::{self, ends_wait};
use slotproof_model::split::{Answer, Key};
use slotproof_model::views::Membership;
use slotproof_model::{Command, Input, NodeId, OwnSlots, Slot, wire};
use tokio::task::spawn_local;

use super::bus::{during_script, tasks as bus};
use super::settings::core_config;
use super::{Cluster, cannot_save, migration, show, splits, views};
use crate::config::key;
use crate::engine::{self, Call, ClusterHook, Control, Place, Server};
use crate::net::{Connection, PortListener, accept_now};
use crate::resp::Args;
use crate::shard::seed;
use crate::trace::{Event, ShardEvent};

/// How many waiting connections of the bus a node looks at in one go, while it has not joined.
const MOST_CALLS: usize = 64;

/// Whether a message of the bus has begun to arrive. A health check only connects. Returns `None` while
/// a connection with TLS has not shown that: its handshake takes several looks.
fn is_from_node(connection: &mut Connection) -> Option<bool> {
    let mut head = [0; 8];
    match connection.read_now(&mut head) {
        Err(e) if e.kind() == ErrorKind::WouldBlock && connection.tls.is_some() => None,
        read => {
            Some(read.is_ok_and(|len| len == head.len()) && wire::frame_length(&head, usize::MAX).is_ok())
        }
    }
}

impl Cluster {
    /// Decides over a reply that relies on a replica.
    pub(super) fn decide_reply(&self, wait: &Wait) -> Verdict {
        let verdict = confirmation::decide(&self.config, wait);
        // A held reply is judged again and again, and it is always safe to hold it.
        if verdict != Verdict::Hold {
            self.trace.shard(|| ShardEvent::Reply { wait: wait.clone(), verdict });
        }
        verdict
    }
}

/// A handle on the node.
pub(super) struct Hook {
    pub(super) node: bus::Node,
    /// The sockets on which connections of the bus are accepted as soon as the data is loaded.
    pub(super) listeners: Vec<Rc<PortListener>>,
    /// Connections of the bus that are in their TLS handshake, before the node has joined.
    pub(super) callers: Vec<Connection>,
    /// Present as soon as the node has tried to join the cluster: the result.
    pub(super) joined: Option<Result<(), String>>,
}

impl Hook {
    /// Starts to accept and open connections of the bus. Messages from other nodes can delete keys,
    /// so this happens only after the data is loaded.
    fn join(&mut self, server: &mut Server<'_>) -> Result<(), String> {
        let Some(shared) = server.control.this.upgrade() else { return Ok(()) };
        server.lineage_step(shard::Event::Named(self.node.borrow().core.me()));
        server.lineage_step(shard::Event::Joins { has_keys: server.has_keys(), seed: seed() });
        self.node.borrow_mut().reports.own = server.file_report();
        views::start(&shared, &self.node, server)?;
        migration::start(&shared, &self.node, server);
        self.node.borrow_mut().input(server, Input::Start, None);
        // At its start the node may have taken slots that had no owner.
        if let Some(why) = &self.node.borrow().unsaved {
            return Err(cannot_save(why));
        }
        if self.node.borrow().has_replicas() {
            server.control.replication.had_replicas(server.data.now_ms);
        }
        self.callers.clear();
        for listener in &self.listeners {
            spawn_local(bus::accept(Rc::clone(&shared), Rc::clone(&self.node), Rc::clone(listener)));
        }
        spawn_local(splits::run(Rc::clone(&shared), Rc::clone(&self.node)));
        spawn_local(bus::fire_soon(Rc::clone(&shared), Rc::clone(&self.node)));
        spawn_local(bus::cron(shared, Rc::clone(&self.node)));
        Ok(())
    }
}

impl ClusterHook for Hook {
    fn command(&mut self, call: &mut Call<'_>) {
        if self.joined.is_none() && ends_wait(&call.args.from(1).iter().collect::<Vec<_>>()) {
            let words = || call.args.from(1).iter().map(<[u8]>::to_vec).collect();
            self.node.borrow().trace.shard(|| ShardEvent::Operator(words()));
            call.control.log.warning("An operator changes the cluster, so I join it without asking a peer.");
            call.control.end_loading();
            if let Err(why) = self.loaded(&mut call.server()) {
                return call.reply.error(why);
            }
        }
        let mut cluster = self.node.borrow_mut();
        if !migration::command(&mut cluster, call) {
            show::command(&mut cluster, call);
        }
    }

    fn job_input(&mut self, server: &mut Server<'_>, input: JobInput) {
        match input {
            JobInput::View(input) => self.node.borrow_mut().view_input(server, input),
            input => self.node.borrow_mut().engine_input(server, input),
        }
    }

    fn reset_stats(&mut self, server: &mut Server<'_>) {
        let mut cluster = self.node.borrow_mut();
        if self.joined.is_some() && cluster.core.accepted_losses() > 0 {
            cluster.view_input(server, slotproof_model::views::Input::ClearsLosses);
        }
    }

    fn config_changed(&mut self, server: &mut Server<'_>, names: &[&'static str]) -> Result<(), String> {
        if names.iter().any(|n| n.starts_with("cluster-") || n.starts_with("tls-") || *n == key::PORT.name) {
            let mut cluster = self.node.borrow_mut();
            if self.joined.is_some() {
                cluster.follow_setting(server)?;
            }
            let (before, master) = (cluster.node_timeout, cluster.master_address());
            cluster.read_limits(server.control);
            let timeout = cluster.node_timeout;
            if timeout != before {
                cluster.timers.change_node_timeout(before, timeout);
                cluster.traced(|t| t.write(Event::NodeTimeout(timeout)));
            }
            let config = core_config(server.control, &cluster.adjust);
            if config != cluster.config {
                cluster.config = config.clone();
                cluster.traced(|t| t.write(Event::Config(Box::new(config))));
                cluster.input(server, Input::Reconfigured, None);
            }
            if self.joined.is_some() {
                cluster.begin_turn(server);
            }
            // With `tls-replication`, a replica needs the other port of its master.
            let new_master = cluster.master_address();
            if self.joined.is_some() && new_master != master {
                server.follow(new_master);
            }
        }
        Ok(())
    }

    fn loaded(&mut self, server: &mut Server<'_>) -> Result<(), String> {
        let joined = self.joined.take().unwrap_or_else(|| self.join(server));
        self.joined.insert(joined).clone()
    }

    fn has_joined(&self) -> bool {
        self.joined.is_some()
    }

    fn is_called(&mut self) -> bool {
        if self.joined.is_some() {
            return false;
        }
        for listener in &self.listeners {
            let sockets = std::iter::from_fn(|| accept_now(&**listener).ok()).take(MOST_CALLS);
            let cluster = self.node.borrow();
            self.callers.extend(sockets.filter_map(|(socket, _)| cluster.accepted(socket).ok()));
        }
        // The connections are closed, and a node opens another one.
        let mut is_called = false;
        self.callers.retain_mut(|it| is_from_node(it).inspect(|is_node| is_called |= is_node).is_none());
        self.callers.drain(..self.callers.len().saturating_sub(MOST_CALLS));
        is_called
    }

    fn master(&self) -> Option<(String, u16)> {
        self.node.borrow().master_address()
    }

    fn required_name_of_master(&self) -> Option<NodeId> {
        let cluster = self.node.borrow();
        cluster.core.required_name_of_master(&cluster.config.rules)
    }

    fn bus_port_of_master(&self) -> u16 {
        let core = &self.node.borrow().core;
        core.myself().master.and_then(|id| core.peer(&id)).map_or(0, |master| master.address.cport)
    }

    fn listed_replicas(&self) -> Vec<ListedReplica> {
        self.node.borrow().core.listed_replicas()
    }

    fn live_replicas(&self) -> Vec<(NodeId, (String, u16))> {
        let cluster = self.node.borrow();
        let core = &cluster.core;
        let unfit = slotproof_model::Flags::FAIL.with(slotproof_model::Flags::NOFAILOVER);
        let live =
            core.peers().iter().filter(|peer| peer.master == Some(core.me()) && !peer.flags.any(unfit));
        live.map(|peer| (peer.id, (peer.address.ip.to_string(), cluster.replication_port(&peer.address))))
            .collect()
    }

    fn publish(&mut self, server: &mut Server<'_>, sharded: bool, channel: &[u8], message: &[u8]) {
        let mut cluster = self.node.borrow_mut();
        if channel.len() + message.len() > bus::MAX_PUBLISHED {
            return cluster
                .log
                .warning("A message is too long for the cluster bus: other nodes do not get it");
        }
        let input = Input::Publish { sharded, channel: channel.into(), message: message.into() };
        cluster.input(server, input, None);
    }

    fn handle_master_slots(&mut self, server: &mut Server<'_>, slots: &[u8]) {
        let mut cluster = self.node.borrow_mut();
        match OwnSlots::parse(slots) {
            Ok(told) => {
                drop(cluster.input(server, Input::MasterSlots(Box::new(told.clone())), None));
                let core = &cluster.core;
                if let Some(slots) = core.readable_slots(&told) {
                    server.control.replication.note_reported_slots(slots);
                }
                let migrating =
                    told.migrating.into_keys().filter(|slot| !core.migrating().contains_key(slot));
                let importing =
                    told.importing.into_keys().filter(|slot| !core.importing().contains_key(slot));
                cluster.lacking_open_slot = migrating.chain(importing).next();
            }
            Err(why) => {
                cluster.log.warning(&format!("What my master tells of its slots is not understood: {why}"))
            }
        }
    }

    fn connections(&self) -> usize {
        self.node.borrow().links.len()
    }

    fn connections_due(&self) -> usize {
        2 * (self.node.borrow().core.peers().len() - 1)
    }

    fn name(&self) -> Option<NodeId> {
        Some(self.node.borrow().core.me())
    }

    fn may_feed(&self, asker: Option<NodeId>, is_full: bool) -> bool {
        let cluster = self.node.borrow();
        cluster.core.may_feed(&cluster.config, asker, is_full)
    }

    fn may_load_dump(&self) -> bool {
        let cluster = self.node.borrow();
        cluster.core.may_load_dump(&cluster.config)
    }

    fn slots_for_replicas(&self) -> Option<String> {
        let Cluster { core, config, .. } = &*self.node.borrow();
        let reports = config.rules.replicas_know_open_slots && core.myself().is_master();
        reports.then(|| core.own_slots().to_string())
    }

    fn info(&self, control: &Control) -> Vec<(&'static str, String)> {
        let cluster = self.node.borrow();
        let mut fields = cluster.handover_info(control);
        let lacking = cluster.lacking_open_slot.filter(|_| cluster.core.myself().is_replica());
        fields.extend(lacking.map(|slot| ("replica_lacks_open_slot", slot.to_string())));
        fields
    }

    fn place_in_view(&self) -> Option<Membership> {
        self.node.borrow().core.membership()
    }

    fn is_saved(&self) -> bool {
        self.node.borrow().unsaved.is_none()
    }

    fn link_memory(&self) -> usize {
        self.node.borrow().links.memory()
    }

    fn keys_migrated(&mut self, slot: Slot, keys: u64) {
        self.node.borrow_mut().traced(|t| t.write(Event::Migrated { slot, keys }));
    }

    fn source_claim(&self, slot: Slot) -> Option<SourceClaim> {
        let cluster = self.node.borrow();
        cluster.core.source_claim(slot, &cluster.config.rules)
    }

    fn refusal_of_claim(&self, claim: SourceClaim, slot: Slot) -> Option<&'static str> {
        let cluster = self.node.borrow();
        cluster.core.refusal_of_claim(claim, slot, &cluster.config.rules)
    }

    fn key_restored(&mut self, slot: Slot) {
        self.node.borrow_mut().traced(|t| t.write(Event::Restored { slot }));
    }

    fn awaits_epochs(&mut self, server: &mut Server<'_>, client: Place, args: Args<'_>) -> bool {
        let words: Vec<&[u8]> = args.from(1).iter().collect();
        // The bus is not served before the node has joined.
        if self.joined != Some(Ok(())) {
            return false;
        }
        let mut cluster = self.node.borrow_mut();
        let Ok(command) = Command::parse(&words) else {
            let input = migration::input_of(&words)
                .and_then(|it| cluster.core.view_input_before_job(&it, &cluster.config, &server.core_keys()));
            return cluster.awaits_view(server, client, input);
        };
        let input = cluster.core.view_input_before(&command, &cluster.config, &server.core_keys());
        cluster.awaits_view(server, client, input) || cluster.awaits_epochs(server, client, &command)
    }

    fn route_split(
        &self,
        server: &mut Server<'_>,
        client: Place,
        keys: (Slot, &[Key]),
        is_asking: bool,
    ) -> Option<Answer> {
        self.node.borrow().route_split(server, client, keys, is_asking)
    }

    fn split_step(
        &mut self,
        server: &mut Server<'_>,
        client: Place,
        command: &engine::Command,
        args: Args<'_>,
    ) -> Result<Option<i64>, String> {
        match self.joined {
            Some(Ok(())) => self.node.borrow_mut().split_step(server, client, command, args),
            _ => Ok(None),
        }
    }

    fn needs_split(&self, control: &Control, slot: Slot, host: &str, port: u16) -> bool {
        let cluster = self.node.borrow();
        control.is_pinned(slot)
            && control.splits.table.has_role(&cluster.core, slot)
            && cluster.node_at(host, port).and_then(|node| cluster.other_shard_of(node)).is_some()
    }

    fn confirms_departures(&self, slot: Slot) -> bool {
        let cluster = self.node.borrow();
        cluster.core.confirms_departures(slot, &cluster.config.rules)
    }

    fn refusal_of_empty_list(&self, slot: Slot, has_stream: bool) -> Option<&'static str> {
        self.node.borrow().core.refusal_of_empty_list(slot, has_stream)
    }

    fn subject_of(&self, args: Args<'_>) -> Option<Subject> {
        let words: Vec<&[u8]> = args.from(1).iter().collect();
        let (command, cluster) = (Command::parse(&words).ok()?, self.node.borrow());
        cluster.core.own_slots_before(&command, &cluster.config.rules).map(|_| Subject::of(&command))
    }

    fn tell_new_slots(&mut self, server: &mut Server<'_>, args: Args<'_>) -> bool {
        let words: Vec<&[u8]> = args.from(1).iter().collect();
        let Ok(command) = Command::parse(&words) else { return false };
        let cluster = self.node.borrow();
        let told = cluster.core.own_slots_before(&command, &cluster.config.rules);
        if let Some(told) = &told {
            server.propagate_slots(|| told.to_string());
        }
        told.is_some()
    }

    fn decide_reply(&self, wait: &Wait) -> Verdict {
        self.node.borrow().decide_reply(wait)
    }

    fn serve_bus(&mut self, server: &mut Server<'_>) -> bool {
        let Some(shared) = server.control.this.upgrade().filter(|_| self.joined == Some(Ok(()))) else {
            return true;
        };
        during_script::serve(&shared, &self.node, &self.listeners, server)
    }

    fn may_end(&mut self, server: &mut Server<'_>) -> bool {
        self.joined.is_none() || self.node.borrow_mut().finish_reports(server)
    }

    fn shutdown(&mut self, server: &mut Server<'_>) {
        let mut cluster = self.node.borrow_mut();
        if self.joined == Some(Ok(())) {
            cluster.end_views(server);
        }
        cluster.end_trace(true);
        cluster.trace.close();
        cluster.save_again();
    }
}
