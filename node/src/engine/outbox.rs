//! The output of a client. Any part of the server may write to any client at any time.
//!
//! While a command of the client runs, it borrows the stream and writes its reply there. Messages
//! from elsewhere are gathered here meanwhile, and follow the reply.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::Arc;
use std::task::Poll;

use slotproof_model::shard::commit::{CommitPoint, Impact, Requirement};
use tokio::sync::Notify;

use super::held_parts::{HeldParts, Replacement};
use super::{Place, Server};
use crate::resp::{Protocol, Reply};
use crate::trace::GateEvent;

/// While all clients together take at most this many bytes, an empty buffer stays until the next cron.
const SPARE_LIMIT: usize = 4 << 20;
/// If an output has this number of waits, later parts join the last one.
const MAX_HOLDS: usize = 16;

/// The output of one client.
#[derive(Debug, Default)]
pub struct Outbox {
    stream: Reply,
    /// Present while the stream is lent: the number of unsent bytes when that began, and the size
    /// of its buffer in bytes.
    lent: Option<(usize, usize)>,
    /// Parts of the output that may not be sent yet, in their order.
    holds: VecDeque<Hold>,
    /// Whether the client is in the list of those that wait for the commit point.
    pub(super) is_listed: bool,
    /// The replies and messages that must not leave if a wait fails.
    parts: HeldParts,
    /// Whether a message that may show data was gathered while the stream is lent.
    has_message_aside: bool,
    /// Whether the held output has to be given up as soon as the stream is back.
    is_condemned: bool,
    /// What the running request has done so far, or the one that waits for the disk.
    pub(super) impact: Impact,
    /// Whether the request that waits for the disk is in doubt.
    pub(super) owes_doubt: bool,
    /// Whether a part of the running request's reply has bypassed the stream.
    pub(super) has_sent_directly: bool,
    /// Whether a request has changed the data since the output last got a requirement.
    pub(super) has_change: bool,
    /// The replies for the next part that awaits a verdict.
    promises: Vec<Promise>,
    /// How many such parts there have been.
    verdicts: u64,
    /// Whether a command that may write has run since the output was last empty.
    pub(super) answers_write: bool,
    /// Whether the lent stream has output that may show data.
    pub(crate) shows_data: bool,
    /// Where such output begins that has no requirement yet. It is not sent before it has one.
    unjudged: Option<u64>,
    /// How many bytes have been sent.
    left: u64,
    /// Since when the output has been above the soft limit, as Unix time in milliseconds.
    pub(super) soft_limit_since: Option<i64>,
    /// Notified when there is something to do for the client's connection.
    pub(crate) wake: Arc<Notify>,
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

/// What has become of held output that was given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GivenUp {
    /// Errors have replaced its replies.
    Answered,
    /// Messages were dropped too. Only the end of the connection can tell the client of that.
    LostMessages,
    /// It can never be sent.
    Broken,
}

impl Outbox {
    /// The version of RESP that the client speaks.
    pub fn protocol(&self) -> Protocol {
        self.stream.protocol
    }

    /// Sends a message that is not a reply to the client's running command.
    pub(crate) fn send(&mut self, message: &[u8]) {
        let from = self.end_of(&self.stream);
        self.send_without_data(message);
        if self.lent.is_none() {
            self.unjudged.get_or_insert(from);
            self.parts.add_message(from..self.end_of(&self.stream));
        } else {
            (self.shows_data, self.has_message_aside) = (true, true);
        }
    }

    /// Sends a message that is true whatever becomes of the last writes. It waits only for earlier output.
    pub(super) fn send_without_data(&mut self, message: &[u8]) {
        if self.lent.is_none() {
            self.wake.notify_one();
        }
        self.stream.raw(message);
    }

    /// Returns the position behind the client's stream, which may be lent.
    #[inline]
    fn end_of(&self, stream: &Reply) -> u64 {
        self.left + stream.pending().len() as u64
    }

    /// Notes that the lent stream has the whole reply to a request since `mark`. A reply in a buffer
    /// of the caller needs no note, because it is never held.
    #[inline]
    pub(super) fn note_reply(&mut self, stream: &Reply, mark: usize) {
        let (end, len) = (self.end_of(stream), stream.since(mark).len() as u64);
        let impact = std::mem::take(&mut self.impact);
        if !std::mem::take(&mut self.has_sent_directly) && len > 0 && self.lent.is_some() {
            self.parts.add_reply(end - len..end, impact);
        }
    }

    /// Notes something that the running request has done.
    #[inline]
    pub(super) fn note_impact(&mut self, impact: Impact) {
        self.impact = self.impact.max(impact);
        self.has_change |= impact == Impact::Change;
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
            let from = self.end_of(stream);
            stream.raw(self.stream.pending());
            self.stream = stream.another();
            if std::mem::take(&mut self.has_message_aside) {
                self.parts.add_message(from..self.end_of(stream));
            }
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

    /// Returns the position behind this number of unsent bytes.
    #[inline]
    pub(super) fn position(&self, unsent: usize) -> u64 {
        self.left + unsent as u64
    }

    /// Holds back all output after the first `from` unsent bytes, until the commit point meets a
    /// requirement. Returns false if that output waits for as much already.
    pub(crate) fn hold(&mut self, from: usize, needs: Requirement) -> bool {
        let from = self.position(from);
        // Only the first part is looked at, so no part may begin behind a later one.
        self.holds.iter_mut().rev().take_while(|it| it.from > from).for_each(|it| it.from = from);
        let is_new = self.holds.back().is_none_or(|last| !last.needs.covers(&needs));
        let is_full = self.holds.len() >= MAX_HOLDS && needs.verdict.is_none();
        if let Some(last) = self.holds.back_mut().filter(|last| is_full && last.needs.verdict.is_none()) {
            last.needs = last.needs.and(&needs);
        } else if is_new {
            let promises =
                if needs.verdict.is_some() { std::mem::take(&mut self.promises) } else { Vec::new() };
            self.holds.push_back(Hold { needs, from, promises });
        }
        is_new
    }

    /// Notes that these unsent bytes are a reply that relies on a replica. It belongs to the next
    /// wait, and `error` replaces it if that fails.
    pub(super) fn note_promise(&mut self, bytes: Range<usize>, error: &'static str) {
        self.promises.push((self.left + bytes.start as u64..self.left + bytes.end as u64, error));
    }

    /// Holds back all output after the first `from` unsent bytes. Returns the number of this wait, for
    /// [`Outbox::end_replica_wait`] or [`Outbox::fail_replica_wait`].
    pub(super) fn await_replica(&mut self, from: usize) -> u64 {
        self.verdicts += 1;
        self.hold(from, Requirement { verdict: Some(self.verdicts), ..Requirement::default() });
        self.verdicts
    }

    /// Ends a wait for a replica.
    pub(super) fn end_replica_wait(&mut self, number: u64) {
        self.take_replica_wait(number);
    }

    /// Ends a wait for a replica, and replaces its promises by their errors. The stream must not be lent.
    pub(super) fn fail_replica_wait(&mut self, number: u64) {
        // Such a connection is closed anyway, and the old positions mean nothing.
        if self.stream.is_cut() {
            return self.wake.notify_one();
        }
        let Some(promises) = self.take_replica_wait(number) else { return };
        self.replace(promises.into_iter().map(|(bytes, error)| (bytes, Some(error))).collect());
    }

    /// Replaces parts of the unsent output, which are in their order. The stream must not be lent.
    fn replace(&mut self, replacements: Vec<Replacement>) {
        let new = self.stream.another();
        let old = std::mem::replace(&mut self.stream, new);
        let (pending, mut copied) = (old.pending(), 0);
        // The end of each part, before and after.
        let mut ends = Vec::with_capacity(replacements.len());
        for (bytes, error) in replacements {
            self.stream.raw(&pending[copied..(bytes.start - self.left) as usize]);
            error.into_iter().for_each(|error| self.stream.error(error));
            copied = (bytes.end - self.left) as usize;
            ends.push((bytes.end, self.end_of(&self.stream)));
        }
        self.stream.take_failure();
        self.stream.raw(&pending[copied..]);
        let shift = |position: &mut u64| {
            if let Some((old, new)) = ends[..ends.partition_point(|(old, _)| old <= position)].last() {
                *position = *position - old + new;
            }
        };
        self.unjudged.iter_mut().chain(self.parts.positions()).for_each(shift);
        for hold in &mut self.holds {
            shift(&mut hold.from);
            hold.promises
                .iter_mut()
                .flat_map(|(bytes, _)| [&mut bytes.start, &mut bytes.end])
                .for_each(shift);
        }
    }

    fn take_replica_wait(&mut self, number: u64) -> Option<Vec<Promise>> {
        self.wake.notify_one();
        let hold = self.holds.iter_mut().find(|it| it.needs.verdict == Some(number))?;
        hold.needs.verdict = None;
        Some(std::mem::take(&mut hold.promises))
    }

    /// Returns where the output begins that waits, or that the running requests write.
    fn held_from(&self) -> u64 {
        let end = self.left + self.lent.map_or(self.stream.pending().len(), |(unsent, _)| unsent) as u64;
        self.holds.front().map_or(end, |it| it.from).min(self.unjudged.unwrap_or(end))
    }

    /// Holds back all replies that have not begun to leave, if one answers a write or is about to.
    pub(super) fn doubt_writes(&mut self) {
        if self.answers_write && (self.lent.is_some() || self.unsent() > 0) && !self.is_doubted() {
            let needs = Requirement { is_doubted: true, ..Requirement::default() };
            let from = self.held_from().min(self.parts.first_reply(self.left).unwrap_or(u64::MAX));
            self.holds.push_front(Hold { needs, from, promises: Vec::new() });
        }
    }

    /// Ends all waits, and replaces the held replies by errors. If the stream is lent, that includes the
    /// replies of this turn, and the caller repeats this call when [`Self::is_condemned`] says so.
    pub(super) fn give_up(&mut self) -> GivenUp {
        let from = self.held_from();
        if self.lent.is_some() {
            if !std::mem::replace(&mut self.is_condemned, true) {
                self.hold_forever(from);
            }
            return GivenUp::Answered;
        }
        self.is_condemned = false;
        self.wake.notify_one();
        // A source of MIGRATE must not get an error for keys that stay here.
        if self.stream.is_cut() || self.holds.iter().any(|it| it.needs.verdict > Some(0)) {
            self.hold_forever(from);
            return GivenUp::Broken;
        }
        let has_message = self.parts.has_message(from);
        self.owes_doubt |= self.impact > Impact::None;
        let replacements = self.parts.give_up(from, self.impact);
        (self.holds, self.unjudged) = Default::default();
        self.replace(replacements);
        if has_message { GivenUp::LostMessages } else { GivenUp::Answered }
    }

    fn hold_forever(&mut self, from: u64) {
        let needs = Requirement { verdict: Some(0), ..Requirement::default() };
        self.holds.push_front(Hold { needs, from, promises: Vec::new() });
    }

    /// Whether the held output was given up while the stream was lent.
    #[inline]
    pub(super) fn is_condemned(&self) -> bool {
        self.is_condemned
    }

    /// Returns the greatest impact of the requests whose replies are held.
    pub(super) fn held_impact(&self) -> Option<Impact> {
        self.parts.impact(self.held_from())
    }

    /// Whether the held output has messages, and no reply that an error could replace.
    pub(super) fn holds_only_messages(&self) -> bool {
        self.held_impact().is_none() && self.parts.has_message(self.held_from())
    }

    /// Whether a reply to a request with an effect has not begun to leave.
    pub(crate) fn owes_reply_to_write(&self) -> bool {
        self.parts.impact(self.left) > Some(Impact::None)
    }

    /// Returns the first mark for which output waits.
    pub(super) fn awaited_mark(&self) -> Option<u64> {
        self.holds.iter().map(|it| it.needs.mark).find(|mark| *mark > 0)
    }

    /// Whether output waits for a mark, or is about to.
    pub(super) fn awaits_gate(&self) -> bool {
        self.awaited_mark().is_some() || self.lent.is_some() && self.shows_data
    }

    /// Returns what the first held part waits for.
    #[inline]
    pub(super) fn first_need(&self) -> Option<&Requirement> {
        self.holds.front().map(|it| &it.needs)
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
        self.parts.forget_before(self.left);
    }

    /// Frees the buffer if all output is sent.
    pub(crate) fn release_spare(&mut self) {
        self.stream.release_spare();
        self.parts.release_spare();
        if self.holds.is_empty() {
            self.holds.shrink_to(MAX_HOLDS / 4);
        }
    }

    /// Whether output was lost because of the limit of the stream.
    pub(crate) fn is_cut(&self) -> bool {
        self.stream.is_cut()
    }

    /// How many bytes are not sent yet.
    pub(crate) fn unsent(&self) -> usize {
        self.lent.map_or(0, |(unsent, _)| unsent) + self.stream.pending().len()
    }

    /// Returns the memory that the output takes, in bytes.
    pub(crate) fn capacity(&self) -> usize {
        let notes = self.parts.memory() + self.holds.capacity() * size_of::<Hold>();
        self.lent.map_or(0, |(_, capacity)| capacity) + self.stream.capacity() + notes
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
            } else if control.commit.gate.has_view() {
                control.trace.gate(|| GateEvent::Sent { client: session.id, until: session.outbox.left });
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

    /// Runs one turn with these replies, and holds it. Only a reply with an impact shows data.
    fn turn(outbox: &mut Outbox, replies: &[(&str, Option<Impact>)], written: u64) {
        let (from, mut stream) = (outbox.unsent(), outbox.lend());
        for (text, impact) in replies {
            let mark = stream.mark();
            stream.status(text);
            if let Some(impact) = impact {
                outbox.note_impact(*impact);
                outbox.note_reply(&stream, mark);
            }
        }
        outbox.take_back(stream);
        outbox.hold_for(from, written);
    }

    fn first_words(output: &[u8]) -> Vec<&str> {
        str::from_utf8(output).unwrap().lines().filter_map(|line| line.split(' ').next()).collect()
    }

    #[test]
    fn errors_replace_the_held_replies_that_show_data() {
        let (read, write) = (Some(Impact::None), Some(Impact::Change));
        let mut outbox = Outbox::default();
        turn(&mut outbox, &[("confirmed", write)], 1);
        turn(&mut outbox, &[("read", read), ("PONG", None)], 2);
        outbox.send_without_data(b">invalidate\r\n");
        outbox.ready(1);
        outbox.advance(3);
        assert_eq!(outbox.give_up(), GivenUp::Answered);
        assert_eq!(first_words(outbox.ready(1)), ["nfirmed", "-TRYAGAIN", "+PONG", ">invalidate"]);
        outbox.advance(outbox.unsent());

        turn(&mut outbox, &[("read", read), ("QUEUED", None), ("written", write)], 3);
        outbox.send(b">event\r\n");
        turn(&mut outbox, &[("read", read)], 4);
        assert_eq!(outbox.give_up(), GivenUp::LostMessages);
        assert_eq!(first_words(outbox.ready(1)), ["-INDOUBT", "+QUEUED", "-INDOUBT", "-INDOUBT"]);
    }

    #[test]
    fn a_lent_stream_is_given_up_when_it_is_back() {
        let mut outbox = Outbox::default();
        let mut stream = outbox.lend();
        outbox.note_impact(Impact::Change);
        outbox.give_up();
        stream.ok();
        outbox.note_reply(&stream, 0);
        outbox.take_back(stream);
        assert!(outbox.ready(9).is_empty() && outbox.is_condemned());
        outbox.give_up();
        assert_eq!(first_words(outbox.ready(0)), ["-INDOUBT"]);
    }

    #[test]
    fn many_held_messages_take_few_notes() {
        let mut outbox = Outbox::default();
        for written in 1..=1000 {
            outbox.send(b"m");
            outbox.hold_for(outbox.unsent() - 1, written);
        }
        assert!(outbox.capacity() < 4096, "{}", outbox.capacity());
        assert_eq!([3, 999, 1000].map(|written| outbox.ready(written).len()), [3, MAX_HOLDS - 1, 1000]);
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
