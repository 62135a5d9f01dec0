//! The connection of one client. It reads a batch of requests, runs their commands, and sends the
//! replies with one write.

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::ReadBuf;
use tokio::sync::Notify;

use crate::engine::{Close, Place, Server, Session, Shared, dispatch};
use crate::io_threads::ClientStream;
use crate::resp::{Limits, Parser, keys_ahead};

/// How many bytes of the waiting requests are searched for keys before the first request runs. The
/// keys are brought into the processor's cache. There is a limit because a long request that
/// arrives in pieces is searched again with each piece.
const LOOK_AHEAD: usize = 16 * 1024;

/// The size of the buffer for reading, in bytes. It grows only for larger requests.
const READ_CHUNK: usize = 64 * 1024;
/// No more requests run for a client that leaves this much of its replies unread, in bytes. Its
/// requests are still read, because some clients send everything before they read, and would wait
/// forever.
pub(super) const OUTPUT_LIMIT: usize = 4 * 1024 * 1024;
/// How long requests of one client run before other clients are served, in microseconds.
const TURN: i64 = 1000;
/// An input buffer that is larger than this shrinks when it can, in bytes.
const KEPT_INPUT: usize = READ_CHUNK;
/// The approximate memory of the task and the socket of a connection.
const TASK_BYTES: usize = 1024;

thread_local! {
    /// The buffer that idle connections share for reading. Most of them have no buffer of their
    /// own.
    static SPARE: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Serves a client until it or the server ends the connection.
pub(super) async fn serve(shared: Shared, client: Place) {
    if super::handshake::complete(&shared, client).await {
        serve_requests(&shared, client).await;
    }
    let mut engine = shared.borrow_mut();
    let memory = engine.control.clients[client].memory();
    engine.control.freed.add(memory + TASK_BYTES);
    engine.server().forget(client);
    engine.control.clients_memory -= engine.control.clients[client].weight;
    engine.control.clients.remove(client);
}

async fn serve_requests(shared: &Shared, client: Place) {
    let (stream, wake) = {
        let session = &shared.borrow().control.clients[client];
        (session.stream.clone(), Arc::clone(&session.outbox.wake))
    };
    let Some(stream) = stream else { return };
    let mut connection = Connection {
        shared: Rc::clone(shared),
        stream,
        client,
        wake,
        input: Input::default(),
        parser: Parser::default(),
        postponed: None,
        has_woken_replicas: false,
    };
    connection.run().await;
    connection.stream.borrow_mut().close();
}

struct Connection {
    shared: Shared,
    /// Shared, because replies that waited for the append-only file are sent from elsewhere.
    stream: Rc<RefCell<ClientStream>>,
    client: Place,
    /// Notified when another part of the server has something for the connection to do.
    wake: Arc<Notify>,
    input: Input,
    parser: Parser,
    /// The length of a request that has been read and waits to run.
    postponed: Option<usize>,
    /// Whether its last requests have added to the stream of replicas. Their replies leave after the
    /// stream, so that a read at a replica seldom overtakes the write.
    has_woken_replicas: bool,
}

/// Bytes that are read and not executed yet: `data[start..end]`.
#[derive(Default)]
struct Input {
    data: Vec<u8>,
    start: usize,
    end: usize,
}

enum Event {
    Progress,
    Ended,
}

/// What a connection does after its requests have run.
enum NextAction {
    /// It waits for more requests. If the client waits for something else, it continues after this
    /// time at the latest.
    Wait(Option<Duration>),
    /// It runs the requests that are left, after other clients have been served.
    GoOn,
}

impl Connection {
    async fn run(&mut self) {
        let wake = Arc::clone(&self.wake);
        loop {
            let action = self.execute();
            if std::mem::take(&mut self.has_woken_replicas) {
                // Other clients read meanwhile, and need the shared buffer.
                self.input.give_back();
                after_woken_tasks().await;
            }
            let patience = match action {
                NextAction::Wait(patience) => patience,
                NextAction::GoOn => {
                    if let Event::Ended = poll_fn(|cx| Poll::Ready(self.send(cx))).await {
                        return;
                    }
                    tokio::task::yield_now().await;
                    continue;
                }
            };
            let mut woken = pin!(wake.notified());
            let mut timer = pin!(tokio::time::sleep(patience.unwrap_or_default()));
            let event = poll_fn(|cx| {
                if woken.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(Event::Progress);
                }
                if patience.is_some() && timer.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(Event::Progress);
                }
                self.poll(cx)
            });
            if let Event::Ended = event.await {
                return;
            }
            // The source of an import always has more, so it would keep other clients waiting.
            if self.shared.borrow().control.clients[self.client].inflow.is_some() {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Runs the requests that have been read, as long as its turn lasts and there is room for
    /// replies.
    fn execute(&mut self) -> NextAction {
        let client = self.client;
        let shared = Rc::clone(&self.shared);
        let mut engine = shared.borrow_mut();
        let mut server = engine.server();
        let session = &mut server.control.clients[client];
        if self.input.start == self.input.end && session.blocked.is_none() {
            return NextAction::Wait(None);
        }
        self.input.update_sizes(session);
        let unsent = session.outbox.unsent();
        let before = server.control.propagation.requests();
        let offset_before = server.control.replication_offset();
        server.tick();
        let is_cut = server.may_continue(client) && self.run_requests(&mut server);
        server.hand_over();
        server.hold_output(client, unsent, before);
        server.hold_answer(client, unsent);
        let (now, offset) = (server.data.now_ms, server.control.replication_offset());
        self.has_woken_replicas =
            offset != offset_before && !server.control.replication.replicas().is_empty();
        let session = &mut server.control.clients[client];
        (session.active_ms, session.last_write) = (now, Some(offset));
        self.input.release_spare();
        self.input.update_sizes(session);
        let input = session.queued_input;
        server.control.stats.waiting.input(input, now / 1000);
        if input + self.parser.memory() > server.control.limits.query_buffer {
            let session = &mut server.control.clients[client];
            session.close = Close::Now;
            let line =
                format!("Closing client that reached max query buffer length: {}", session.describe(now));
            server.control.log.warning(&line);
            server.control.stats.query_limit_disconnections += 1;
        }
        server.check_output(client);
        if input > 0 && server.control.aof.is_full() {
            server.wait_for_aof(client);
            return NextAction::Wait(None);
        }
        let session = &server.control.clients[client];
        if is_cut && session.close == Close::Open {
            return NextAction::GoOn;
        }
        let until = session.blocked.as_ref().and_then(|blocked| blocked.until_ms);
        NextAction::Wait(until.map(|until| Duration::from_millis(u64::try_from(until - now).unwrap_or(0))))
    }

    /// Runs requests for one turn, and at least one. Returns whether requests are left because the
    /// turn is over.
    fn run_requests(&mut self, server: &mut Server<'_>) -> bool {
        let client = self.client;
        let (mut begun, mut is_cut) = (None, false);
        let mut limits = Limits { max_bulk: server.control.limits.max_bulk, unauthenticated: false };
        // How many of the next requests have their keys in the processor's cache.
        let mut prefetched = 0;
        let has_threads = !server.control.io_threads.is_empty();
        let most = server.control.most_output(client);
        let mut reply = server.control.clients[client].outbox.lend();
        reply.set_limit(most);
        loop {
            let session = &server.control.clients[client];
            if session.close != Close::Open
                || session.blocked.is_some()
                || server.control.stopping
                || reply.pending().len() >= OUTPUT_LIMIT
                || server.control.aof.is_full()
            {
                break;
            }
            limits.unauthenticated = !session.authenticated;
            let db = session.db;
            let bytes = &self.input.data[self.input.start..self.input.end];
            if prefetched == 0 && self.parser.wanted() == 0 {
                let keyspace = &server.data.dbs[db];
                prefetched = match self.stream.borrow_mut().parsed(bytes.len()) {
                    Some(parsed) => keyspace.prefetch_hashed(parsed.keys()),
                    None => keyspace.prefetch(keys_ahead(&bytes[..bytes.len().min(LOOK_AHEAD)])),
                };
            }
            prefetched = prefetched.saturating_sub(1);
            // Each command sees the time at which it starts.
            let now = server.tick();
            if !(0..TURN).contains(&(now - *begun.get_or_insert(now))) {
                is_cut = !bytes.is_empty();
                break;
            }
            let complete = match self.postponed.take() {
                Some(len) => Ok(Some(len)),
                None if has_threads => self.stream.borrow_mut().parse(&mut self.parser, bytes, &limits),
                None => self.parser.parse(bytes, &limits),
            };
            match complete {
                Ok(None) => break,
                Ok(Some(len)) => {
                    let args = self.parser.args(bytes);
                    let is_replica = server.control.clients[client].replica.is_some();
                    let mark = reply.mark();
                    if args.is_empty() {
                        server.handle_keepalive(client);
                    } else if !dispatch(server, client, &mut reply, args) {
                        self.postponed = Some(len);
                        continue;
                    }
                    if is_replica && !reply.since(mark).is_empty() {
                        server.refuse_reply(client, reply.since(mark));
                        reply.truncate(mark);
                    }
                    self.parser.next();
                    self.input.start += len;
                }
                Err(e) => {
                    reply.error(e.to_string());
                    server.control.clients[client].close = Close::AfterReply;
                }
            }
        }
        server.control.clients[client].outbox.take_back(reply);
        is_cut
    }

    /// Sends replies as far as possible without waiting.
    fn send(&mut self, cx: &mut Context<'_>) -> Event {
        let mut engine = self.shared.borrow_mut();
        if engine.control.clients[self.client].close == Close::Now {
            return Event::Ended;
        }
        let mut stream = self.stream.borrow_mut();
        match engine.server().send_output(self.client, |bytes| stream.poll_write(cx, bytes)) {
            Ok(()) => Event::Progress,
            Err(_) => Event::Ended,
        }
    }

    /// Sends and reads as far as possible without waiting.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        let before = self.shared.borrow().control.clients[self.client].outbox.unsent();
        if let Event::Ended = self.send(cx) {
            return Poll::Ready(Event::Ended);
        }
        let mut engine = self.shared.borrow_mut();
        let control = &mut engine.control;
        let session = &mut control.clients[self.client];
        let unsent = session.outbox.unsent();
        if session.close == Close::AfterReply {
            let is_sent = unsent == 0 && self.stream.borrow_mut().poll_flush(cx).is_ready();
            return if is_sent { Poll::Ready(Event::Ended) } else { Poll::Pending };
        }
        if before >= OUTPUT_LIMIT && unsent < OUTPUT_LIMIT {
            // Requests that waited for room can run now.
            return Poll::Ready(Event::Progress);
        }
        let import_waits = session.inflow.is_some() && session.blocked.is_some();
        if self.input.start < self.input.end && (control.aof.is_full() || import_waits) {
            // The client is woken when there is room.
            return Poll::Pending;
        }
        if !session.ahead.is_empty() {
            self.input.add(&std::mem::take(&mut session.ahead));
            return Poll::Ready(Event::Progress);
        }
        self.input.make_room();
        let mut buf = ReadBuf::new(&mut self.input.data[self.input.end..]);
        let polled = self.stream.borrow_mut().poll_read(cx, &mut buf);
        let n = buf.filled().len();
        match polled {
            Poll::Ready(Ok(())) if n > 0 => {
                self.input.end += n;
                control.stats.input_bytes += n as u64;
                control.stats.reads += 1;
                Poll::Ready(Event::Progress)
            }
            Poll::Ready(_) => Poll::Ready(Event::Ended),
            Poll::Pending => {
                self.input.give_back();
                self.input.update_sizes(session);
                Poll::Pending
            }
        }
    }
}

/// Lets all tasks run that are woken already. So one write to each replica carries the requests of all
/// clients of this round. Unlike `yield_now`, it does not make the runtime poll the sockets.
async fn after_woken_tasks() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

impl Input {
    /// Makes room for reading. A small buffer is replaced by the shared one, which has the size of
    /// a whole chunk. A full buffer grows.
    fn make_room(&mut self) {
        if self.data.len() < READ_CHUNK {
            let mut room = SPARE.take();
            room.resize(READ_CHUNK, 0);
            let kept = self.end - self.start;
            room[..kept].copy_from_slice(&self.data[self.start..self.end]);
            *self = Self { data: room, start: 0, end: kept };
        }
        if self.end == self.data.len() {
            self.move_to_front();
        }
        if self.end == self.data.len() {
            // The buffer grows with the bytes that have arrived, and not with the length that a
            // request announces.
            self.data.resize(self.data.len() * 2, 0);
        }
    }

    /// Adds bytes that have been read elsewhere.
    fn add(&mut self, bytes: &[u8]) {
        self.data.truncate(self.end);
        self.data.extend_from_slice(bytes);
        self.end = self.data.len();
    }

    /// Updates the sizes by which the client's memory is counted and shown.
    fn update_sizes(&self, session: &mut Session) {
        session.queued_input = self.end - self.start;
        session.input_room = self.data.len() - session.queued_input;
    }

    fn move_to_front(&mut self) {
        self.data.copy_within(self.start..self.end, 0);
        self.end -= self.start;
        self.start = 0;
    }

    /// Forgets requests that have run. A buffer that has grown for one of them shrinks when the
    /// rest does not need it.
    fn release_spare(&mut self) {
        let kept = self.end - self.start;
        if kept == 0 {
            (self.start, self.end) = (0, 0);
        }
        if self.data.len() > KEPT_INPUT && kept <= KEPT_INPUT / 2 {
            self.move_to_front();
            self.data.truncate(KEPT_INPUT);
            self.data.shrink_to_fit();
        }
    }

    /// Gives the buffer back for other connections, because nothing has arrived. The beginning of a
    /// request moves to a buffer of its own size, since its rest may never arrive.
    fn give_back(&mut self) {
        let kept = self.end - self.start;
        // A buffer that has grown is not copied with each piece of its request.
        let is_needed = kept >= READ_CHUNK && kept > self.data.len() / 8;
        let is_own = self.data.len() < READ_CHUNK && (kept > 0 || self.data.is_empty());
        if is_own || is_needed {
            return;
        }
        let own = self.data[self.start..self.end].to_vec();
        let given = std::mem::replace(self, Self { data: own, start: 0, end: kept }).data;
        if given.len() == READ_CHUNK {
            SPARE.set(given);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Input {
        /// Lets bytes arrive as far as there is room. Returns how many did.
        fn arrive(&mut self, bytes: usize) -> usize {
            self.make_room();
            let n = bytes.min(self.data.len() - self.end);
            self.data[self.end..][..n].fill(b'x');
            self.end += n;
            n
        }

        fn run(&mut self, bytes: usize) {
            self.start += bytes;
            self.release_spare();
        }
    }

    #[test]
    fn a_request_that_came_split_leaves_no_small_buffer() {
        let mut input = Input::default();
        for kept in [3, 1000, READ_CHUNK / 8] {
            assert_eq!(input.arrive(kept), kept);
            input.give_back();
            assert_eq!((input.data.len(), input.end - input.start), (kept, kept), "set aside");
            // The rest of the request and the next ones arrive, but the last one is never complete.
            for _ in 0..5 {
                let n = input.arrive(READ_CHUNK - kept);
                assert_eq!(n, READ_CHUNK - kept, "a whole chunk at once");
                input.run(n);
            }
            input.run(kept);
            input.give_back();
            assert_eq!(input.data.capacity(), 0);
        }
    }

    #[test]
    fn a_grown_buffer_shrinks_while_more_comes() {
        let mut input = Input::default();
        let mut arrived = 0;
        while arrived < 1_000_000 {
            arrived += input.arrive(1_000_000 - arrived);
        }
        assert_eq!(input.data.len(), 16 * READ_CHUNK);
        input.release_spare();
        assert_eq!(input.data.len(), 16 * READ_CHUNK, "it is needed");
        input.run(arrived - 10);
        assert_eq!((input.data.len(), input.start, input.end), (READ_CHUNK, 0, 10));
        assert!(input.data.capacity() < 2 * READ_CHUNK);
        // No buffer is left, after a large request or a small one.
        input.run(10);
        input.give_back();
        assert_eq!(input.data.capacity(), 0);
        assert_eq!(input.arrive(READ_CHUNK / 2), READ_CHUNK / 2);
        input.give_back();
        assert_eq!(input.data.len(), READ_CHUNK / 2, "it keeps no more than has arrived");
        input.run(READ_CHUNK / 2);
        input.give_back();
        assert_eq!(input.data.capacity(), 0);
    }
}
