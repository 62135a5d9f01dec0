//! Lets requests wait for the splits: those for keys of a pinned slot, MIGRATE, and commands about slots.

use slotproof_model::pace::CRON_MS;
use slotproof_model::split::{Answer, Asker, Key, Keys, Order, Request};
use slotproof_model::{Command, NodeId, Peer, SetSlot, Slot, key_slot};

use crate::cluster::Cluster;
use crate::commands::migrate;
use crate::engine::{self, Flag, Place, Server, SplitWait};
use crate::resp::{Args, parse_i64};

/// A command about slots waits at most this long, in milliseconds. It then runs, or says why it can't.
const LONGEST_WAIT_MS: i64 = 2000;

const SENT: &str = "-IOERR error or timeout reading to target instance. The move of these keys goes on";
const UNSENT: &str =
    "-IOERR timeout waiting for the target instance, or for another move of this slot. No key is on its way";

fn wait_of<'s>(server: &'s mut Server<'_>, client: Place) -> &'s mut SplitWait {
    let new = || SplitWait { since_ms: server.data.now_ms, ..SplitWait::default() };
    server.control.clients[client].split_wait.get_or_insert_with(|| Box::new(new()))
}

impl Cluster {
    /// Decides over a request for keys of a pinned slot. Returns `None` if the table of slots decides.
    pub(in crate::cluster) fn route_split(
        &self,
        server: &mut Server<'_>,
        client: Place,
        (slot, keys): (Slot, &[Key]),
        is_asking: bool,
    ) -> Option<Answer> {
        let (now, session) = (server.data.now_ms, &server.control.clients[client]);
        let wait = session.split_wait.as_deref();
        let request = Request { keys, is_asking, has_asked_guest: wait.is_some_and(|it| it.is_answered) };
        let sends = wait.and_then(|it| it.asked_ms).is_none_or(|then| now.abs_diff(then) >= CRON_MS / 4);
        let asker = Asker { id: session.id, sends };
        let answer =
            server.control.splits.table.route(&self.core, &server.data.dbs[0], (slot, request), asker);
        if answer == Some(Answer::Wait) && sends {
            wait_of(server, client).asked_ms = Some(now);
            server.control.splits.wake.notify_one();
        }
        answer
    }

    /// Returns until when a command waits with which an operator moves a slot, or its error. EXEC waits for the
    /// commands of its transaction.
    pub(in crate::cluster) fn split_step(
        &mut self,
        server: &mut Server<'_>,
        client: Place,
        command: &engine::Command,
        args: Args<'_>,
    ) -> Result<Option<i64>, String> {
        let parse = |args: Args<'_>| Command::parse(&Vec::from_iter(args.from(1).iter())).ok();
        let commands = match &server.control.clients[client].multi {
            _ if !self.core.knows_views() => return Ok(None),
            Some(multi) if command.has(Flag::IsExec) => {
                let queued = multi.queue.iter().filter(|(it, _)| it.full_name.starts_with("cluster|"));
                Vec::from_iter(queued.filter_map(|(_, args)| parse(args.args())))
            }
            None if command.has(Flag::IsMigrate) => return self.migrate_step(server, client, args),
            None if !command.has(Flag::IsExec) => Vec::from_iter(parse(args)),
            _ => return Ok(None),
        };
        let listed = args.get(2).filter(|_| command.full_name == "cluster|getkeysinslot").and_then(parse_i64);
        let listed = listed.and_then(|number| Slot::try_from(u16::try_from(number).ok()?).ok());
        if commands.is_empty() && listed.is_none() {
            return Ok(None);
        }
        self.split_turn(server, |core, server| {
            commands.iter().for_each(|command| server.control.splits.table.prepare(core, command));
        });
        server.control.splits.wake.notify_one();
        let (table, keys) = (&server.control.splits.table, &server.data.dbs[0]);
        let waits = listed.is_some_and(|slot| table.is_offering(slot) && keys.slot_len(slot) == 0)
            || commands
                .iter()
                .any(|it| table.delays(&self.core, keys, it) && !self.lacks_new_replicas(server, it));
        let until_ms = waits.then(|| wait_of(server, client).since_ms + LONGEST_WAIT_MS);
        Ok(until_ms.filter(|until| server.data.now_ms < *until))
    }

    fn migrate_step(
        &mut self,
        server: &mut Server<'_>,
        client: Place,
        args: Args<'_>,
    ) -> Result<Option<i64>, String> {
        let order = migrate::parse(args).ok().filter(|_| server.control.commit.gate.holds_output());
        let Some((order, slot)) = order.as_ref().and_then(|it| Some((it, key_slot(it.keys.first()?)))) else {
            return Ok(None);
        };
        let target = wait_of(server, client).target.map_or_else(|| self.target_of(server, order), Ok)?;
        wait_of(server, client).target = Some(target);
        let (now, mut transfer) = (server.data.now_ms, wait_of(server, client).transfer);
        let has_ended = match target {
            None => !server.control.splits.table.freezes(slot, &order.keys),
            Some(to) => {
                let step = self.split_turn(server, |core, server| {
                    order.keys.iter().for_each(|key| _ = server.data.dbs[0].get_or_expire(key, now));
                    let order = Order { to, slot, keys: &order.keys, replaces: order.replace };
                    server.control.splits.table.migrate(core, &server.data.dbs[0], order, &mut transfer)
                });
                server.control.splits.wake.notify_one();
                step.unwrap_or(Ok(false))
                    .map_err(|why| format!("Target instance replied with error: {why}"))?
            }
        };
        let wait = wait_of(server, client);
        if std::mem::replace(&mut wait.transfer, transfer).ended_calls != transfer.ended_calls {
            wait.since_ms = now;
        }
        match wait.since_ms.saturating_add(i64::try_from(order.timeout.as_millis()).unwrap_or(i64::MAX)) {
            _ if has_ended => Ok(None),
            until_ms if now < until_ms => Ok(Some(until_ms)),
            _ => Err(if transfer.has_sent_keys() { SENT } else { UNSENT }.into()),
        }
    }

    /// Returns the node that has announced this address.
    pub(in crate::cluster) fn node_at(&self, host: &str, port: u16) -> Option<NodeId> {
        let is_there = |it: &&Peer| {
            [it.address.port, it.address.pport].contains(&port)
                && (*it.address.ip == *host || it.hostname.as_deref() == Some(host))
        };
        // A new node may have taken the address of one that has failed.
        let nodes = self.core.peers().iter().filter(|it| port != 0 && !it.in_handshake() && !it.no_address());
        nodes.filter(is_there).min_by_key(|it| it.is_fail()).map(|it| it.id)
    }

    /// Returns the linearizable shard of a node, unless that is mine.
    pub(in crate::cluster) fn other_shard_of(&self, node: NodeId) -> Option<u64> {
        self.core.linearizable_shard_of(node).filter(|shard| Some(*shard) != self.core.led_shard())
    }

    /// Returns the other linearizable shard to which a MIGRATE moves keys. An operator may reach its node at an
    /// address that it has not announced.
    fn target_of(&self, server: &mut Server<'_>, order: &migrate::Order<'_>) -> Result<Option<u64>, String> {
        let has_keys = order.keys.iter().any(|key| Keys::has(&server.data.dbs[0], key));
        let node = match self.node_at(&order.host, order.port) {
            _ if order.db != 0 || order.copy || !has_keys => None,
            Some(node) => Some(node),
            None => {
                let name = migrate::name_of_target(server.control, order);
                server.tick();
                name.map_err(|_| "-IOERR error or timeout reading to target instance")?
            }
        };
        Ok(node.and_then(|node| self.other_shard_of(node)))
    }

    /// Whether a command needs the first pin of this shard, which a replica of an earlier release would skip.
    fn lacks_new_replicas(&self, server: &Server<'_>, command: &Command) -> bool {
        let opens =
            matches!(command, Command::SetSlot { action: SetSlot::Importing(_) | SetSlot::Migrating(_), .. });
        server.control.commit.gate.holds_output()
            && server.control.splits_await_upgrade()
            && (opens || !self.core.slots_to_pin(command).is_empty())
    }

    /// Returns why the splits refuse a command.
    pub(in crate::cluster) fn refusal_of_splits(
        &self,
        server: &Server<'_>,
        command: &Command,
    ) -> Option<String> {
        match self.lacks_new_replicas(server, command) {
            true => Some(
                "A replica of this node runs an earlier release. Upgrade it before slots change their owner"
                    .into(),
            ),
            false => server.control.splits.table.refusal(&self.core, &server.data.dbs[0], command),
        }
    }
}
