//! Connects the engine with the cluster node.

use std::rc::Rc;

use slotproof_model::{Command, Input, OwnSlots, Slot, migrate};
use tokio::net::TcpListener;
use tokio::task::spawn_local;

use super::settings::core_config;
use super::{bus, cannot_save, show};
use crate::config::key;
use crate::engine::{Call, ClusterHook, Server};
use crate::resp::Args;
use crate::trace::Event;

/// A handle on the node.
pub(super) struct Hook {
    pub(super) node: bus::Node,
    /// The sockets on which connections of the bus are accepted as soon as the data is loaded.
    pub(super) listeners: Vec<TcpListener>,
}

impl ClusterHook for Hook {
    fn command(&mut self, call: &mut Call<'_>) {
        show::command(&mut self.node.borrow_mut(), call);
    }

    fn config_changed(&mut self, server: &mut Server<'_>, names: &[&'static str]) -> Result<(), String> {
        if names.iter().any(|n| n.starts_with("cluster-") || *n == key::PORT.name) {
            let mut cluster = self.node.borrow_mut();
            let before = cluster.node_timeout;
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
        }
        Ok(())
    }

    /// Starts to accept and open connections of the bus. Messages from other nodes can delete keys,
    /// so this happens only after the data is loaded.
    fn loaded(&mut self, server: &mut Server<'_>) -> Result<(), String> {
        let Some(shared) = server.control.this.upgrade() else { return Ok(()) };
        server.control.replication.sign_as(self.node.borrow().core.me().to_string());
        server.begin_history();
        self.node.borrow_mut().input(server, Input::Start, None);
        // At its start the node may have taken slots that had no owner.
        if let Some(why) = &self.node.borrow().unsaved {
            return Err(cannot_save(why));
        }
        if self.node.borrow().has_replicas() {
            server.control.replication.had_replicas(server.data.now_ms);
        }
        for listener in self.listeners.drain(..) {
            spawn_local(bus::accept(Rc::clone(&shared), Rc::clone(&self.node), listener));
        }
        spawn_local(bus::fire_soon(Rc::clone(&shared), Rc::clone(&self.node)));
        spawn_local(bus::cron(shared, Rc::clone(&self.node)));
        Ok(())
    }

    fn master(&self) -> Option<(String, u16)> {
        self.node.borrow().master_address()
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
            Ok(slots) => drop(cluster.input(server, Input::MasterSlots(Box::new(slots)), None)),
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

    fn is_saved(&self) -> bool {
        self.node.borrow().unsaved.is_none()
    }

    fn link_memory(&self) -> usize {
        self.node.borrow().links.memory()
    }

    fn keys_migrated(&mut self, slot: Slot, keys: u64) {
        self.node.borrow_mut().traced(|t| t.write(Event::Migrated { slot, keys }));
    }

    fn key_restored(&mut self, slot: Slot) {
        self.node.borrow_mut().traced(|t| t.write(Event::Restored { slot }));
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

    fn may_confirm(&self, replicas: usize, informed: usize) -> bool {
        migrate::may_confirm(&self.node.borrow().config.rules, replicas, informed)
    }

    fn shutdown(&mut self, _: &mut Server<'_>) {
        let mut cluster = self.node.borrow_mut();
        cluster.end_trace(true);
        cluster.trace = None;
        cluster.save_again();
    }
}
