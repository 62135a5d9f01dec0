//! The output of a client. Any part of the server may write to any client at any time.
//!
//! While a command of the client runs, it borrows the stream and writes its reply there. Messages
//! from elsewhere are gathered here meanwhile, and follow the reply.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::Arc;
use std::task::Poll;

use tokio::sync::Notify;

use super::{Place, Server};
use crate::resp::{Protocol, Reply};

/// While all clients together take at most this many bytes, an empty buffer stays until the next cron.
const SPARE_LIMIT: usize = 4 << 20;

/// The output of one client.
#[derive(Debug, Default)]
pub struct Outbox {
    stream: Reply,
    /// Present while the stream is lent: the number of unsent bytes when that began, and the size
    /// of its buffer in bytes.
    lent: Option<(usize, usize)>,
    /// Parts of the output that may not be sent yet. Each entry has the position at which the part
    /// begins, counted from the first byte that was ever sent. It also has the group of writes that
    /// the part waits for (see [`crate::persistence::Aof`]).
    held: VecDeque<(u64, u64)>,
    /// Parts of the output that wait for a replica, in their order.
    awaits_replica: VecDeque<ReplicaWait>,
    /// The replies for the next of these parts.
    promises: Vec<Promise>,
    /// How many such parts there have been.
    replica_waits: u64,
    /// Whether a command that may write has run since the output was last empty.
    pub(super) answers_write: bool,
    /// Whether all output waits, because the node may have been replaced during a standstill.
    pub(super) is_doubted: bool,
    /// How many bytes have been sent.
    left: u64,
    /// Since when the output has been above the soft limit, as Unix time in milliseconds.
    pub soft_limit_since: Option<i64>,
    /// Notified when there is something to do for the client's connection.
    pub wake: Arc<Notify>,
}

/// A reply that relies on a replica: its positions in the output, and the error that may replace it.
type Promise = (Range<u64>, &'static str);

/// A part of the output that waits for a replica.
#[derive(Debug)]
struct ReplicaWait {
    number: u64,
    /// Where it begins, counted from the first byte that was ever sent.
    from: u64,
    promises: Vec<Promise>,
}

impl Outbox {
    /// The version of RESP that the client speaks.
    pub fn protocol(&self) -> Protocol {
        self.stream.protocol
    }

    /// Sends a message that is not a reply to the client's running command.
    pub fn send(&mut self, message: &[u8]) {
        self.stream.raw(message);
        if self.lent.is_none() {
            self.wake.notify_one();
        }
    }

    /// Lends the stream to a command of this client. The caller returns it with
    /// [`Outbox::take_back`].
    pub(crate) fn lend(&mut self) -> Reply {
        self.answers_write &= !self.stream.pending().is_empty();
        let aside = self.stream.another();
        let stream = std::mem::replace(&mut self.stream, aside);
        self.lent = Some((stream.pending().len(), stream.capacity()));
        stream
    }

    /// Appends the messages from elsewhere to the output of the command.
    #[inline]
    pub(crate) fn follow(&mut self, stream: &mut Reply) {
        if !self.stream.pending().is_empty() {
            stream.raw(self.stream.pending());
            self.stream = stream.another();
        }
        self.stream.protocol = stream.protocol;
    }

    /// Takes the lent stream back.
    pub(crate) fn take_back(&mut self, mut stream: Reply) {
        self.follow(&mut stream);
        self.stream = stream;
        self.lent = None;
    }

    /// The stream, while it is not lent.
    #[cfg(test)]
    pub(crate) fn stream(&mut self) -> &mut Reply {
        &mut self.stream
    }

    /// Holds back all output after the first `from` unsent bytes, until a group of writes is safe.
    /// The numbers of groups grow. Returns false if output waits for this group already.
    pub(crate) fn hold(&mut self, from: usize, group: u64) -> bool {
        let is_new = self.held.back().is_none_or(|&(_, last)| last < group);
        if is_new {
            self.held.push_back((self.left + from as u64, group));
        }
        is_new
    }

    /// Notes that these unsent bytes are a reply that relies on a replica. It belongs to the next
    /// wait, and `error` replaces it if that fails.
    pub(crate) fn note_promise(&mut self, bytes: Range<usize>, error: &'static str) {
        self.promises.push((self.left + bytes.start as u64..self.left + bytes.end as u64, error));
    }

    /// Holds back all output after the first `from` unsent bytes. Returns the number of this wait, for
    /// [`Outbox::end_replica_wait`] or [`Outbox::fail_replica_wait`].
    pub(crate) fn await_replica(&mut self, from: usize) -> u64 {
        self.replica_waits += 1;
        let (number, promises) = (self.replica_waits, std::mem::take(&mut self.promises));
        self.awaits_replica.push_back(ReplicaWait { number, from: self.left + from as u64, promises });
        number
    }

    /// Ends a wait for a replica.
    pub(crate) fn end_replica_wait(&mut self, number: u64) {
        self.take_replica_wait(number);
    }

    /// Ends a wait for a replica, and replaces its promises by their errors. The stream must not be lent.
    pub(crate) fn fail_replica_wait(&mut self, number: u64) {
        let Some(wait) = self.take_replica_wait(number) else { return };
        let new = self.stream.another();
        let old = std::mem::replace(&mut self.stream, new);
        if old.is_cut() {
            // The connection is closed anyway, and the old positions mean nothing.
            self.stream = old;
            return self.awaits_replica.push_front(wait);
        }
        let (pending, mut copied) = (old.pending(), 0);
        for (bytes, error) in &wait.promises {
            self.stream.raw(&pending[copied..(bytes.start - self.left) as usize]);
            self.stream.error(error);
            copied = (bytes.end - self.left) as usize;
        }
        self.stream.take_failure();
        let (old_end, new_end) = (self.left + copied as u64, self.left + self.stream.pending().len() as u64);
        self.stream.raw(&pending[copied..]);
        let shift = |position: &mut u64| {
            if *position >= old_end {
                *position = *position - old_end + new_end;
            }
        };
        self.held.iter_mut().for_each(|(from, _)| shift(from));
        for later in self.awaits_replica.iter_mut().filter(|other| other.number > number) {
            shift(&mut later.from);
            for (bytes, _) in &mut later.promises {
                shift(&mut bytes.start);
                shift(&mut bytes.end);
            }
        }
    }

    fn take_replica_wait(&mut self, number: u64) -> Option<ReplicaWait> {
        self.wake.notify_one();
        let index = self.awaits_replica.iter().position(|wait| wait.number == number)?;
        self.awaits_replica.remove(index)
    }

    /// Holds back all output, if it answers a write or is about to.
    pub(super) fn doubt_writes(&mut self) {
        self.is_doubted |= self.answers_write && (self.lent.is_some() || self.unsent() > 0);
    }

    /// Whether output may have to wait for a write or for other nodes.
    pub(crate) fn has_waits(&self) -> bool {
        !self.held.is_empty() || !self.awaits_replica.is_empty() || self.is_doubted
    }

    /// Returns the output that may be sent now. Writes up to the group `kept` are safe.
    pub(crate) fn ready(&mut self, kept: u64) -> &[u8] {
        while self.held.front().is_some_and(|(_, group)| *group <= kept) {
            self.held.pop_front();
        }
        self.released()
    }

    /// Returns the output that may be sent, as far as [`Outbox::ready`] has learned of safe writes.
    pub(crate) fn released(&self) -> &[u8] {
        let pending = self.stream.pending();
        if !self.has_waits() {
            return pending;
        }
        if self.is_doubted {
            return &[];
        }
        let held_from = self.held.front().map(|(from, _)| from);
        let waits_from =
            held_from.into_iter().chain(self.awaits_replica.front().map(|wait| &wait.from)).min();
        let free = waits_from.map_or(u64::MAX, |from| from - self.left);
        &pending[..usize::try_from(free).unwrap_or(usize::MAX).min(pending.len())]
    }

    /// Notes that some bytes have been sent.
    pub(crate) fn advance(&mut self, bytes: usize) {
        self.stream.advance(bytes);
        self.left += bytes as u64;
    }

    /// Frees the buffer if all output is sent.
    pub(super) fn release_spare(&mut self) {
        self.stream.release_spare();
    }

    /// Whether output was lost because of the limit of the stream.
    pub fn is_cut(&self) -> bool {
        self.stream.is_cut()
    }

    /// How many bytes are not sent yet.
    pub fn unsent(&self) -> usize {
        self.lent.map_or(0, |(unsent, _)| unsent) + self.stream.pending().len()
    }

    /// Returns the memory that the output takes, in bytes.
    pub fn capacity(&self) -> usize {
        self.lent.map_or(0, |(_, capacity)| capacity) + self.stream.capacity()
    }
}

impl Server<'_> {
    /// Sends the output that may be sent now, as far as `write` accepts it. The error says that the
    /// connection has ended.
    pub(crate) fn send_output(
        &mut self,
        client: Place,
        mut write: impl FnMut(&[u8]) -> Poll<io::Result<usize>>,
    ) -> io::Result<()> {
        self.send_pieces(client, |pieces| write(&pieces[0]))
    }

    /// Like [`Self::send_output`]. `write` gets one piece or several, and none is empty.
    pub(crate) fn send_pieces(
        &mut self,
        client: Place,
        mut write: impl FnMut(&[IoSlice<'_>]) -> Poll<io::Result<usize>>,
    ) -> io::Result<()> {
        const MOST_PIECES: usize = 32;
        let (now, control) = (self.data.now_ms, &mut *self.control);
        let (kept, session, mut sent) = (control.aof.kept(), &mut control.clients[client], 0);
        loop {
            // A replica reads the common stream directly from its buffer, after all replies.
            let has_replies = session.outbox.unsent() > 0;
            let shared = session.replica.as_deref_mut().filter(|_| !has_replies);
            let written = match &shared {
                Some(replica) => {
                    let (mut pieces, mut count) = ([IoSlice::new(&[]); MOST_PIECES], 0);
                    for piece in control.replication.next_for(replica).take(MOST_PIECES) {
                        pieces[count] = IoSlice::new(piece);
                        count += 1;
                    }
                    if count == 0 { break } else { write(&pieces[..count]) }
                }
                None => match session.outbox.ready(kept) {
                    [] => break,
                    ready => write(&[IoSlice::new(ready)]),
                },
            };
            match written {
                Poll::Ready(Ok(n)) if n > 0 => {
                    match shared {
                        Some(replica) => control.replication.taken(replica, n, now),
                        None => session.outbox.advance(n),
                    }
                    sent += n;
                }
                Poll::Ready(written) => return written.and(Err(io::ErrorKind::BrokenPipe.into())),
                Poll::Pending => break,
            }
        }
        self.note_sent(client, sent);
        Ok(())
    }

    /// Counts bytes that were sent to a client.
    pub(crate) fn note_sent(&mut self, client: Place, sent: usize) {
        let (now, control) = (self.data.now_ms, &mut *self.control);
        let session = &mut control.clients[client];
        if sent > 0 {
            if session.replica.is_some() {
                control.stats.dump_bytes += sent as u64;
            }
            // A client that reads a long reply is not idle.
            session.active_ms = now;
            control.stats.output_bytes += sent as u64;
            control.stats.writes += 1;
            if control.clients_memory > SPARE_LIMIT {
                session.outbox.release_spare();
            }
            self.weigh(client);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_waits_for_the_writes_that_it_acknowledges() {
        let mut outbox = Outbox::default();
        outbox.send(b"read ");
        assert!(outbox.hold(5, 3));
        outbox.send(b"written ");
        assert!(!outbox.hold(13, 3), "it waits for that already");
        outbox.send(b"again ");
        assert!(outbox.hold(19, 4));
        outbox.send(b"last");
        assert_eq!(outbox.ready(2), b"read ");
        outbox.advance(4);
        assert_eq!(outbox.ready(2), b" ");
        assert_eq!(outbox.ready(3), b" written again ");
        outbox.advance(15);
        assert_eq!(outbox.ready(3), b"");
        assert_eq!(outbox.ready(9), b"last");
    }

    #[test]
    fn output_waits_for_a_replica() {
        let mut outbox = Outbox::default();
        outbox.send(b"read ");
        let first = outbox.await_replica(5);
        outbox.send(b"restored ");
        let second = outbox.await_replica(14);
        outbox.send(b"again ");
        outbox.hold(20, 3);
        outbox.send(b"written");
        assert_eq!(outbox.ready(2), b"read ");
        outbox.advance(5);
        assert_eq!(outbox.ready(2), b"");
        outbox.end_replica_wait(first);
        assert_eq!(outbox.ready(2), b"restored ", "the next answer waits by itself");
        outbox.end_replica_wait(second);
        assert_eq!(outbox.ready(2), b"restored again ");
        assert_eq!(outbox.ready(3), b"restored again written");
    }

    #[test]
    fn errors_replace_only_the_promises_of_a_failed_wait() {
        let mut outbox = Outbox::default();
        outbox.send(b"sent a+b+c");
        outbox.advance(5);
        outbox.note_promise(1..2, "-ONE");
        outbox.note_promise(3..4, "-TWO");
        let first = outbox.await_replica(0);
        outbox.send(b"d+");
        outbox.note_promise(6..7, "-THREE");
        let second = outbox.await_replica(5);
        outbox.send(b"written");
        outbox.hold(7, 3);
        outbox.fail_replica_wait(first);
        assert_eq!(outbox.ready(2), b"a-ONE\r\nb-TWO\r\nc");
        outbox.advance(15);
        outbox.fail_replica_wait(second);
        assert_eq!(outbox.ready(2), b"d-THREE\r\n");
        assert_eq!(outbox.ready(3), b"d-THREE\r\nwritten");
    }

    #[test]
    fn messages_follow_the_reply_that_is_being_written() {
        let mut outbox = Outbox::default();
        outbox.send(b"+a\r\n");
        let mut stream = outbox.lend();
        stream.protocol = Protocol::Resp3;
        stream.array(1);
        outbox.send(b"+message\r\n");
        stream.status("member");
        outbox.follow(&mut stream);
        assert_eq!(outbox.protocol(), Protocol::Resp3);
        stream.status("next");
        outbox.send(b"+last\r\n");
        outbox.take_back(stream);
        assert_eq!(outbox.stream().pending(), b"+a\r\n*1\r\n+member\r\n+message\r\n+next\r\n+last\r\n");
        assert_eq!(outbox.unsent(), outbox.stream().pending().len());
    }
}
