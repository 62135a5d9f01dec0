//! Holds writes and their replies after the thread has stood still ([`slotproof_model::shard::Waking`]).
//!
//! The task of a client may run before that of the bus. So the bus leaves a deadline here, and the engine
//! compares it with the readings of the clock that it takes anyway.

use std::time::{Duration, Instant};

use super::{Close, Control, Server};

#[derive(Debug, Default)]
pub(crate) struct Standstill {
    /// When the bus must have had its next turn. It is also kept as Unix time in milliseconds, because
    /// the monotonic clock stops while a machine is suspended.
    deadline: Option<(Instant, i64)>,
    /// Whether there was a standstill since the last turn of the bus.
    is_new: bool,
    pub(super) holds_writes: bool,
}

impl Control {
    /// Begins to hold writes if the turn of the bus is overdue at this time.
    #[inline]
    pub(crate) fn notice_standstill(&mut self, now: Instant, unix_ms: i64) {
        if self.standstill.deadline.is_some_and(|(end, end_ms)| now > end || unix_ms > end_ms) {
            self.hold_after_standstill();
        }
    }

    #[cold]
    fn hold_after_standstill(&mut self) {
        self.standstill = Standstill { deadline: None, is_new: true, holds_writes: true };
        for client in self.clients.places() {
            let session = &mut self.clients[client];
            if !session.is_peer() {
                session.outbox.doubt_writes();
            }
        }
    }

    /// Notes a turn of the bus, and how long it may take until the next one. Returns whether there was a
    /// standstill since the last one. Writes are held then, until [`Server::settle_standstill`].
    pub(crate) fn note_bus_turn(&mut self, longest_gap_ms: Option<u64>) -> bool {
        let (now, unix_ms) = (Instant::now(), crate::observe::unix_micros() / 1000);
        self.notice_standstill(now, unix_ms);
        self.standstill.deadline = longest_gap_ms.and_then(|gap| {
            Some((now.checked_add(Duration::from_millis(gap))?, unix_ms.saturating_add_unsigned(gap)))
        });
        std::mem::take(&mut self.standstill.is_new)
    }
}

impl Server<'_> {
    /// Holds writes or lets them go on. With `drops_replies` errors replace the held replies.
    pub(crate) fn settle_standstill(&mut self, holds_writes: bool, drops_replies: bool) {
        let was_holding = std::mem::replace(&mut self.control.standstill.holds_writes, holds_writes);
        if !was_holding || holds_writes && !drops_replies {
            return;
        }
        for client in self.control.clients.places() {
            let session = &mut self.control.clients[client];
            if session.outbox.is_doubted() && session.close == Close::Now {
                session.kill();
            } else if session.outbox.is_doubted() && drops_replies {
                self.control.give_up_output(client);
            } else if session.outbox.is_doubted() {
                session.outbox.wake.notify_one();
                self.control.release_output(client);
            }
        }
        self.wake_postponed();
    }
}
