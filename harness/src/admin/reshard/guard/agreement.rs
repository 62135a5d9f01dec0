//! The barrier of a guarded move: all nodes agree, and each older message between them has arrived.
//!
//! A node sends on its own connection to each peer, so its PUBLISH arrives after its older messages. On the
//! connection of the peer it only answers pings, and CLUSTER NODES shows which of these are open.
//! A full node of Redis 8 takes no subscriber, so its counter of messages shows what has arrived.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

use slotproof_model::recipe::Dissent;
use slotproof_model::{Flags, NodeId, Saved, SavedNode};

use super::{REPLY_TIMEOUT, connect};
use crate::admin::client::Peer;
use crate::admin::manager::Move;
use crate::admin::observe::Reading;
use crate::admin::reshard::waits::pause;
use crate::admin::reshard::{Observer, Operator};
use crate::admin::resp::Value;
use crate::admin::{Error, Result, failed};

pub(crate) const CHANNEL: &str = "slotproof:barrier";
/// How long the nodes may disagree, in addition to two node timeouts.
const MARGIN: Duration = Duration::from_secs(15);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// Pings without an answer: the sender, the receiver, and the time.
type Pings = BTreeSet<(NodeId, NodeId, u64)>;
/// The nodes that take part.
type Running = BTreeMap<NodeId, SavedNode>;
/// A number of published messages for each node.
type Counts = BTreeMap<NodeId, u64>;

impl Operator {
    /// Passes the barrier. If a slot `opens` after it, it waits for a silent node until that is marked FAIL.
    ///
    /// # Errors
    /// When the nodes do not agree in time, one forbids the channel, or the observer stops the operator.
    pub(in crate::admin::reshard) fn wait_for_agreement(
        &mut self,
        it: &Move,
        opens: bool,
        observer: Observer<'_>,
    ) -> Result<()> {
        let needs_all = opens && !self.accepts_unchecked && !self.guard.gives_up_absent;
        let (nodes, timeout) = self.ask_another(&it.from, |master| {
            Ok((master.view()?.saved.nodes, master.node_timeout_or_usual()))
        })?;
        let mut running: Running = nodes.into_iter().filter(runs).map(|node| (node.id, node)).collect();
        for (id, master) in &self.masters {
            if let Some(node) = running.get_mut(id) {
                (node.address.ip, node.address.port) = (master.host.as_str().into(), master.port);
            }
        }
        let (begun, limit) = (Instant::now(), timeout.saturating_mul(2).saturating_add(MARGIN));
        let mut older: Option<Pings> = None;
        loop {
            let why = match (self.compare_views(&mut running, needs_all), older.take()) {
                (Ok(open), Some(before)) if open.is_disjoint(&before) => return Ok(()),
                (Ok(_), before @ Some(_)) => {
                    older = before;
                    "a ping between two of them has no answer".to_string()
                }
                (Ok(open), None) => match self.flush_links(&mut running, needs_all) {
                    Err(e) if !is_forbidden(&e) => e.to_string(),
                    flushed => {
                        flushed.or_else(|e| self.go_on_unflushed(&e))?;
                        older = Some(open);
                        continue;
                    }
                },
                (Err(why), _) => why,
            };
            if begun.elapsed() >= limit {
                return Err(failed(format!(
                    "the nodes have not come to agree within {} s: {why}. slotproof audit shows more",
                    limit.as_secs()
                )));
            }
            pause(it, observer, LONGEST_PAUSE.min(begun.elapsed() / 4))?;
            if older.is_none() {
                self.leave_out_gone(it, &mut running);
            }
        }
    }

    /// Fails unless the user has accepted that a node refuses a check.
    fn go_on_unflushed(&mut self, refusal: &Error) -> Result<()> {
        let text = format!(
            "is not known whether old heartbeats are under way, which can cost a slot that moves again at once \
             ({refusal}). Grant +publish +subscribe &{CHANNEL}"
        );
        if !self.accepts_unchecked {
            return Err(failed(format!("it {text}, or give --accept-risk unchecked")));
        }
        self.guard.warn(format!("It {text}"));
        Ok(())
    }

    /// Lets the barrier pass without the answer of one node, unless it `needs_all`.
    fn do_without(&mut self, error: &Error, needs_all: bool) -> Result<()> {
        if needs_all {
            return Err(failed(format!("{error} (--accept-risk unchecked goes on without that node)")));
        }
        self.guard.warn(format!("The move has not waited for the agreement of one node: {error}"));
        Ok(())
    }

    /// Removes the nodes that a barrier would not wait for if it began now. A node of Valkey that runs on after
    /// CLUSTER FORGET introduces itself again and again, and each time it is forgotten within a second or so.
    fn leave_out_gone(&mut self, it: &Move, running: &mut Running) {
        if let Ok(view) = self.ask_another(&it.from, Peer::view) {
            running.retain(|id, node| {
                view.saved.nodes.iter().find(|it| it.id == *id).map_or(!node.slots.is_empty(), runs)
            });
        }
    }

    /// Returns the open pings if all views agree, or else the first difference.
    fn compare_views(&mut self, running: &mut Running, needs_all: bool) -> Result<Pings, String> {
        let (ids, mut open) = (Vec::from_iter(running.keys().copied()), Pings::new());
        let (mut first, mut difference): (Option<Saved>, _) = (None, None);
        // The first request after a restart fails, although the node takes part in the cluster.
        let view = |peer: &mut Peer| {
            peer.view().or_else(|e| if matches!(e, Error::Closed(_)) { peer.view() } else { Err(e) })
        };
        for (id, node) in running.clone() {
            match self.guard.watch(&node, &self.access).and_then(view) {
                Ok(view) => {
                    let pings = view.beside.iter().filter(|(to, it)| it.ping_sent_ms != 0 && **to != id);
                    open.extend(pings.map(|(to, it)| (id, *to, it.ping_sent_ms)));
                    let first = first.get_or_insert_with(|| view.saved.clone());
                    let found = || Some((first.me, id, Dissent::between(first, &view.saved, &ids)?));
                    difference = difference.or_else(found);
                }
                Err(e) => {
                    self.do_without(&e, needs_all).map_err(|e| e.to_string())?;
                    running.remove(&id);
                }
            }
        }
        open.retain(|(_, to, _)| running.contains_key(to));
        let Some((one, other, (about, dissent))) = difference else { return Ok(open) };
        let [one, other, about] = [one, other, about].map(|id| {
            running
                .get(&id)
                .map_or(id.to_string(), |node| format!("{}:{}", node.address.ip, node.address.port))
        });
        Err(match dissent {
            Dissent::Membership if one == other => format!("{one} does not know {about}"),
            Dissent::Collision => format!("{about} has the config epoch of another master"),
            Dissent::Membership => format!("{one} or {other} does not know {about}"),
            Dissent::Role => format!("{one} and {other} differ in the role of {about}"),
            Dissent::Epoch => format!("{one} and {other} differ in the config epoch of {about}"),
            _ => format!("{one} and {other} differ in the slots of {about}"),
        })
    }

    /// Lets each node publish a message, and waits until all nodes have all of these.
    fn flush_links(&mut self, running: &mut Running, needs_all: bool) -> Result<()> {
        let (mut listeners, mut full) = (Vec::new(), Running::new());
        for node in running.values() {
            let (mut listener, words) = (connect(node, &self.access)?, ["SUBSCRIBE", CHANNEL]);
            match listener.call(&words)? {
                Value::Array(_) => listeners.push(listener),
                // A full master of Redis takes no subscriber, and a move is what relieves it. It still publishes.
                Value::Error(e) if e.starts_with("OOM ") => drop(full.insert(node.id, node.clone())),
                other => return Err(listener.unexpected(&words, &other)),
            }
        }
        let before = (!full.is_empty()).then(|| {
            Ok::<_, Error>([self.count(running, count_published)?, self.count(&full, count_received)?])
        });
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let mut sent = BTreeSet::new();
        for node in running.clone().values() {
            let message = format!("{} {now}", node.id);
            match self.guard.watch(node, &self.access)?.count(&["PUBLISH", CHANNEL, &message]) {
                Ok(_) => drop(sent.insert(message)),
                Err(e @ (Error::Closed(_) | Error::Reply(..))) => return Err(e),
                // A node whose writes are paused holds PUBLISH back.
                Err(e) => {
                    self.do_without(&e, needs_all)?;
                    running.remove(&node.id);
                }
            }
        }
        for mut listener in listeners {
            let (mut missing, begun) = (sent.clone(), Instant::now());
            while !missing.is_empty() {
                if begun.elapsed() > REPLY_TIMEOUT {
                    return Err(listener.wrong("SUBSCRIBE", &"the message of a peer does not arrive"));
                }
                if let Value::Array(parts) = listener.next_message()? {
                    missing.remove(&parts.last().and_then(Value::text).unwrap_or_default());
                }
            }
        }
        let Some(before) = before else { return Ok(()) };
        let counted = before.and_then(|before| self.await_counts(running, &full, &before));
        counted.or_else(|e| self.do_without(&e, needs_all))
    }

    /// Waits until each full node has received as many messages as the others have published since `before`.
    /// Those are counted over the longer time, so a new message of a client can't stand in for a missing one.
    fn await_counts(&mut self, running: &Running, full: &Running, before: &[Counts; 2]) -> Result<()> {
        let begun = Instant::now();
        loop {
            let (received, published) =
                (self.count(full, count_received)?, self.count(running, count_published)?);
            let lacks = |node: &&SavedNode| {
                let others = published.iter().filter(|(id, _)| **id != node.id);
                let due = others.map(|(id, now)| now.saturating_sub(before[0][id]).max(1));
                received[&node.id].saturating_sub(before[1][&node.id]) < due.fold(0, u64::saturating_add)
            };
            let Some(node) = full.values().find(lacks) else { return Ok(()) };
            if begun.elapsed() > REPLY_TIMEOUT {
                let why =
                    "it is full, and its counter does not show that the messages of its peers have arrived";
                return Err(self.guard.watch(node, &self.access)?.wrong("CLUSTER INFO", &why));
            }
            std::thread::park_timeout(LONGEST_PAUSE.min(begun.elapsed() / 4));
        }
    }

    fn count(&mut self, nodes: &Running, count: fn(&mut Peer) -> Result<u64>) -> Result<Counts> {
        nodes.values().map(|node| Ok((node.id, count(self.guard.watch(node, &self.access)?)?))).collect()
    }
}

fn runs(node: &SavedNode) -> bool {
    !node.flags.any(Flags::FAIL.with(Flags::NOADDR).with(Flags::HANDSHAKE))
}

fn count_published(node: &mut Peer) -> Result<u64> {
    let counters = Reading::take_sections(node, &["commandstats"])?.required(node)?;
    Ok(counters.info.ok().and_then(|it| it.calls("publish")).unwrap_or(0))
}

fn count_received(node: &mut Peer) -> Result<u64> {
    let counters = Reading::take(node)?.cluster.map_err(|why| node.wrong("CLUSTER INFO", &why))?;
    Ok(counters.number("cluster_stats_messages_publish_received").unwrap_or(0))
}

/// Whether a node has refused a request, and would do so again.
fn is_forbidden(error: &Error) -> bool {
    error.reply().map(|text| Value::Error(text.into())).is_some_and(|it| it.is_denied() || it.is_unknown())
}
