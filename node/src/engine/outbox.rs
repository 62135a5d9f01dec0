//! The output of a client. Any part of the server may write to any client at any time.
//!
//! While a command of the client runs, it borrows the stream and writes its reply there. Messages
//! from elsewhere are gathered here meanwhile, and follow the reply.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::Arc;
use std::task::Poll;

use slotproof_model::shard::commit::{CommitPoint, Requirement};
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
    /// Parts of the output that may not be sent yet, in their order.
    holds: VecDeque<Hold>,
    /// The replies for the next part that awaits a verdict.
    promises: Vec<Promise>,
    /// How many such parts there have been.
    verdicts: u64,
    /// Whether a command that may write has run since the output was last empty.
    pub(super) answers_write: bool,
    /// Whether the lent stream has output that may show data.
    pub(super) shows_data: bool,
    /// Where such output begins that has no requirement yet. It is not sent before it has one.
    unjudged: Option<u64>,
    /// How many bytes have been sent.
    left: u64,
    /// Since when the output has been above the soft limit, as Unix time in milliseconds.
    pub soft_limit_since: Option<i64>,
    /// Notified when there is something to do for the client's connection.
    pub wake: Arc<Notify>,
}

/// A reply that relies on a replica: its positions in the output, and the error that may replace it.
type Promise = (Range<u64>, &'static str);

/// A part of the output that waits. All later output waits with it.
#[derive(Debug)]
struct Hold {
    needs: Requirement,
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
        if self.lent.is_none() {
            self.unjudged.get_or_insert(self.left + self.stream.pending().len() as u64);
            self.wake.notify_one();
        } else {
            self.shows_data = true;
        }
        self.stream.raw(message);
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
        if let Some((unsent, _)) = self.lent.take()
            && std::mem::take(&mut self.shows_data)
        {
            self.unjudged.get_or_insert(self.left + unsent as u64);
        }
    }

    /// Returns after how many unsent bytes the output without a requirement begins. The caller gives it one.
    #[inline]
    pub(super) fn take_unjudged(&mut self) -> Option<usize> {
        self.unjudged.take().map(|from| (from - self.left) as usize)
    }

    /// The stream, while it is not lent.
    #[cfg(test)]
    pub(crate) fn stream(&mut self) -> &mut Reply {
        &mut self.stream
    }

    /// Holds back all output after the first `from` unsent bytes, until the commit point meets a
    /// requirement. Returns false if that output waits for as much already.
    pub(crate) fn hold(&mut self, from: usize, needs: Requirement) -> bool {
        let from = self.left + from as u64;
        // Only the first part is looked at, so no part may begin behind a later one.
        self.holds.iter_mut().rev().take_while(|it| it.from > from).for_each(|it| it.from = from);
        let is_new = self.holds.back().is_none_or(|last| !last.needs.covers(&needs));
        if is_new {
            let promises =
                if needs.verdict.is_some() { std::mem::take(&mut self.promises) } else { Vec::new() };
            self.holds.push_back(Hold { needs, from, promises });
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
        self.verdicts += 1;
        self.hold(from, Requirement { verdict: Some(self.verdicts), ..Requirement::default() });
        self.verdicts
    }

    /// Ends a wait for a replica.
    pub(crate) fn end_replica_wait(&mut self, number: u64) {
        self.take_replica_wait(number);
    }

    /// Ends a wait for a replica, and replaces its promises by their errors. The stream must not be lent.
    pub(crate) fn fail_replica_wait(&mut self, number: u64) {
        // Such a connection is closed anyway, and the old positions mean nothing.
        if self.stream.is_cut() {
            return self.wake.notify_one();
        }
        let Some(promises) = self.take_replica_wait(number) else { return };
        let new = self.stream.another();
        let old = std::mem::replace(&mut self.stream, new);
        let (pending, mut copied) = (old.pending(), 0);
        for (bytes, error) in &promises {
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
        self.unjudged.iter_mut().for_each(shift);
        for later in &mut self.holds {
            shift(&mut later.from);
            for (bytes, _) in later.promises.iter_mut().filter(|_| later.needs.verdict > Some(number)) {
                shift(&mut bytes.start);
                shift(&mut bytes.end);
            }
        }
    }

    fn take_replica_wait(&mut self, number: u64) -> Option<Vec<Promise>> {
        self.wake.notify_one();
        let hold = self.holds.iter_mut().find(|it| it.needs.verdict == Some(number))?;
        hold.needs.verdict = None;
        Some(std::mem::take(&mut hold.promises))
    }

    /// Holds back all output, if it answers a write or is about to.
    pub(super) fn doubt_writes(&mut self) {
        if self.answers_write && (self.lent.is_some() || self.unsent() > 0) && !self.is_doubted() {
            let needs = Requirement { is_doubted: true, ..Requirement::default() };
            self.holds.push_front(Hold { needs, from: self.left, promises: Vec::new() });
        }
    }

    /// Holds back all unsent output for good.
    pub(super) fn condemn(&mut self) {
        let needs = Requirement { verdict: Some(0), ..Requirement::default() };
        self.holds.push_front(Hold { needs, from: self.left, promises: Vec::new() });
    }

    /// Whether output waits for a mark that has not passed, or has no requirement yet.
    pub(super) fn awaits_gate(&self) -> bool {
        self.unjudged.is_some() || self.holds.iter().any(|it| it.needs.mark > 0)
    }

    /// Whether all output waits, because the node may have been replaced during a standstill.
    pub(super) fn is_doubted(&self) -> bool {
        self.holds.front().is_some_and(|it| it.needs.is_doubted)
    }

    /// Whether output may have to wait for a write or for other nodes.
    pub(crate) fn has_waits(&self) -> bool {
        !self.holds.is_empty() || self.unjudged.is_some()
    }

    /// Ends the waits that a commit point meets.
    pub(super) fn release(&mut self, point: &CommitPoint) {
        while self.holds.front().is_some_and(|it| point.meets(&it.needs)) {
            self.holds.pop_front();
        }
    }

    /// Returns the output that may be sent, as of the last [`Outbox::release`].
    pub(crate) fn released(&self) -> &[u8] {
        let pending = self.stream.pending();
        if !self.has_waits() {
            return pending;
        }
        let end = self.holds.front().map_or(u64::MAX, |it| it.from).min(self.unjudged.unwrap_or(u64::MAX));
        &pending[..usize::try_from(end - self.left).unwrap_or(usize::MAX).min(pending.len())]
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
        if self.control.commit.gate.is_due() && self.control.clients[client].replica.is_some() {
            // So one write carries the requests of a round and their mark.
            self.write_due_mark();
        }
        let (now, control) = (self.data.now_ms, &mut *self.control);
        control.release_output(client);
        let (session, mut sent) = (&mut control.clients[client], 0);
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
                None => match session.outbox.released() {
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
    use slotproof_model::shard::durability::Log;

    use super::*;

    impl Outbox {
        fn hold_for(&mut self, from: usize, written: u64) -> bool {
            self.hold(from, Requirement { written, ..Requirement::default() })
        }

        fn ready(&mut self, written: u64) -> &[u8] {
            self.take_unjudged();
            let mut log = Log::default();
            log.written = written;
            self.release(&CommitPoint::new(&log, (0, 0), false));
            self.released()
        }
    }

    #[test]
    fn output_waits_for_the_writes_that_it_acknowledges() {
        let mut outbox = Outbox::default();
        outbox.send(b"read ");
        assert!(outbox.hold_for(5, 3));
        outbox.send(b"written ");
        assert!(!outbox.hold_for(13, 3), "it waits for that already");
        outbox.send(b"again ");
        assert!(outbox.hold_for(19, 4));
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
        outbox.hold_for(20, 3);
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
        outbox.ready(0);
        outbox.advance(5);
        outbox.note_promise(1..2, "-ONE");
        outbox.note_promise(3..4, "-TWO");
        let first = outbox.await_replica(0);
        outbox.send(b"d+");
        outbox.note_promise(6..7, "-THREE");
        let second = outbox.await_replica(5);
        outbox.send(b"written");
        outbox.hold_for(7, 3);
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
