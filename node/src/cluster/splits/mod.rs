//! The shell of the [splits](slotproof_model::split) of a linearizable shard: it gives them their turns, and
//! stores and deletes the keys of their calls.

mod letters;
mod requests;

use std::cell::OnceCell;
use std::rc::Rc;
use std::time::Duration;

use slotproof_model::NodeState;
use slotproof_model::pace::CRON_MS;
use slotproof_model::split::{Call, Key, Message, Parcel, Remark};

use super::Cluster;
use super::bus::tasks::{CRON, Node};
use crate::commands::transfer::{self, Moved};
use crate::engine::{Server, Shared, with_server};
use letters::Letter;
pub(super) use letters::{Mail, piece_in};

/// While a long letter is on its way, the task looks this often for room on its connection.
const BETWEEN_PIECES: Duration = Duration::from_millis(1);

/// Gives the splits a turn after each change of the routes, after each commit, and at each tick.
pub(super) async fn run(shared: Shared, node: Node) {
    let (wake, mut ticked) = (Rc::clone(&shared.borrow().control.splits.wake), 0);
    loop {
        let pause = with_server(&shared, |server| {
            let cluster = &mut *node.borrow_mut();
            let ticks = cluster.now() - ticked >= CRON_MS;
            ticked = if ticks { cluster.now() } else { ticked };
            cluster.tend_splits(server, ticks)
        });
        match pause {
            Some(time) => drop(tokio::time::timeout(time, wake.notified()).await),
            None => wake.notified().await,
        }
    }
}

impl Cluster {
    /// Returns how long the task may sleep, if it needs a timer.
    fn tend_splits(&mut self, server: &mut Server<'_>, ticks: bool) -> Option<Duration> {
        let has_news = server.control.commit_batches() | std::mem::take(&mut server.control.splits.is_due);
        let has_marks = !self.core.migrating().is_empty() || !self.core.importing().is_empty();
        let is_master = server.control.commit.gate.holds_output();
        if is_master && (has_marks || server.control.splits.table.has_records()) && (has_news || ticks) {
            self.split_turn(server, |core, server| {
                if ticks {
                    server.control.splits.table.tick(core);
                }
            });
        }
        self.send_letters(server);
        if has_news {
            server.wake_split_waits();
        }
        match self.mail.is_sending() {
            true => Some(BETWEEN_PIECES),
            false => (is_master && (has_marks || server.control.splits.table.has_pins())).then_some(CRON),
        }
    }

    /// Takes steps of the splits, if this node may do that now. All their writes are one transaction.
    fn split_turn<T>(
        &mut self,
        server: &mut Server<'_>,
        steps: impl FnOnce(&NodeState, &mut Server<'_>) -> T,
    ) -> Option<T> {
        server.may_change_splits().then_some(())?;
        server.control.splits.table.look(&self.core, &|id| self.is_foreign(id))?;
        let first = server.begin_split_turn();
        let result = steps(&self.core, server);
        server.control.splits.table.advance(&self.core, &server.data.dbs[0]);
        server.end_split_turn(first);
        server.redirect_waiting_of_splits(&self.core);
        Some(result)
    }

    /// Handles the messages of a peer. They are dropped while this node can take no step, and come again.
    fn read_letter(&mut self, server: &mut Server<'_>, letter: &Letter, payloads: &[u8]) {
        if self.core.led_shard() != Some(letter.to) {
            return;
        }
        // Eviction writes to the stream, so it comes before the turn.
        let is_short = letter.values.is_some() && server.may_change_splits() && server.is_out_of_memory();
        self.split_turn(server, |core, server| {
            for (message, remark, slots) in &letter.items {
                for &slot in slots {
                    let parcel =
                        Parcel { peer: letter.from, slot, message: message.clone(), remark: remark.clone() };
                    let keys = if let Message::Call { call: Call::Keys(keys), .. } = message {
                        &keys[..]
                    } else {
                        &[]
                    };
                    let unpack = |server: &Server<'_>| match is_short {
                        true => Err("OOM command not allowed when used memory > 'maxmemory'.".into()),
                        false => letter.unpack(server, (slot, keys), payloads, *remark == Remark::Replaces),
                    };
                    deliver(core, server, &parcel, keys, unpack);
                }
            }
        });
        self.send_letters(server);
        server.wake_split_waits();
        server.control.splits.wake.notify_one();
    }
}

/// Gives one message to the splits. The values of a call are decoded only if it is new, and may be accepted.
fn deliver<'a>(
    core: &NodeState,
    server: &mut Server<'_>,
    parcel: &Parcel,
    keys: &[Key],
    unpack: impl Fn(&Server<'_>) -> Result<Vec<Moved<'a>>, Box<str>>,
) {
    let (mut table, values) = (std::mem::take(&mut server.control.splits.table), OnceCell::new());
    let obstacle = || match keys.is_empty() {
        true => None,
        false => values.get_or_init(|| unpack(server)).as_ref().err().cloned(),
    };
    let delivery = table.receive(core, &server.data.dbs[0], parcel, &obstacle);
    server.control.splits.table = table;
    if let Some(Ok(values)) = values.into_inner().filter(|_| delivery.stores) {
        transfer::store_moved(server, values);
    }
    server.delete_moved_keys(&delivery.deletes);
    let asker = delivery.answered.and_then(|id| server.control.clients.find(id));
    if let Some(wait) = asker.and_then(|client| server.control.clients[client].split_wait.as_mut()) {
        wait.is_answered = true;
    }
}
