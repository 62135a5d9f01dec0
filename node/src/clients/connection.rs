//! The connection of one client. It reads a batch of requests, runs their commands, and sends the
//! replies with one write.

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use slotproof_model::shard::commit::Delay;
use tokio::sync::Notify;

use super::input::Input;
use super::turn::Turn;
use crate::config::key;
use crate::data::{HashedKey, KeysAhead, KnownKey};
use crate::engine::{Close, Offer, Place, Server, Session, Shared, Waiting, dispatch};
use crate::io_threads::ClientStream;
use crate::resp::{Args, Limits, Parser, Reply, keys_ahead};

/// How many bytes of the waiting requests are searched for keys before the first request runs. The
/// keys are brought into the processor's cache. There is a limit because a long request that
/// arrives in pieces is searched again with each piece.
const LOOK_AHEAD: usize = 16 * 1024;

/// No more requests run for a client that leaves this much of its replies unread, in bytes. Its
/// requests are still read, because some clients send everything before they read, and would wait
/// forever.
pub(super) const OUTPUT_LIMIT: usize = 4 * 1024 * 1024;
/// A request of up to this many bytes is parsed so quickly that this may count as time of its command.
const SHORT_REQUEST: usize = 1024;

/// Serves a client until it or the server ends the connection.
pub(super) async fn serve(shared: Shared, client: Place) {
    if super::handshake::complete(&shared, client).await {
        serve_requests(&shared, client).await;
    }
    let mut engine = shared.borrow_mut();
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
    let connection = Rc::new(RefCell::new(Connection {
        shared: Rc::clone(shared),
        stream,
        client,
        wake,
        input: Input::default(),
        parser: Parser::default(),
        postponed: None,
        first_key: KnownKey::NONE,
        has_woken_replicas: false,
        enqueue: None,
        is_parked: false,
    }));
    connection.borrow_mut().enqueue = super::parking::register(client, &connection);
    Connection::run(&connection).await;
    connection.borrow().stream.borrow_mut().close();
}

/// Its task and the rounds share it. Neither keeps it borrowed across an await.
pub(super) struct Connection {
    shared: Shared,
    /// Shared, because replies that waited for the append-only file are sent from elsewhere.
    pub(super) stream: Rc<RefCell<ClientStream>>,
    pub(super) client: Place,
    pub(super) first_key: KnownKey,
    /// Notified when another part of the server has something for the connection to do.
    wake: Arc<Notify>,
    input: Input,
    parser: Parser,
    /// The length of a request that has been read and waits to run.
    postponed: Option<usize>,
    /// Whether its last requests have added to the stream of replicas. Their replies leave after the
    /// stream, so that a read at a replica seldom overtakes the write.
    has_woken_replicas: bool,
    /// Puts the client into the queue of the rounds, if there are any.
    pub(super) enqueue: Option<Waker>,
    /// Whether its task waits, and leaves the next requests to the rounds.
    pub(super) is_parked: bool,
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
    async fn run(this: &RefCell<Self>) {
        let (shared, client) = (Rc::clone(&this.borrow().shared), this.borrow().client);
        let wake = Arc::clone(&this.borrow().wake);
        loop {
            let action = this.borrow_mut().execute(Instant::now());
            if std::mem::take(&mut this.borrow_mut().has_woken_replicas) {
                // Other clients read meanwhile, and need the shared buffer.
                this.borrow_mut().input.give_back();
                after_woken_tasks().await;
            }
            let patience = match action {
                NextAction::Wait(patience) => patience,
                NextAction::GoOn => {
                    if let Event::Ended = poll_fn(|cx| Poll::Ready(this.borrow_mut().send(cx))).await {
                        return;
                    }
                    tokio::task::yield_now().await;
                    continue;
                }
            };
            let mut woken = pin!(wake.notified());
            let mut timer = pin!(tokio::time::sleep(patience.unwrap_or_default()));
            let event = poll_fn(|cx| {
                let mut this = this.borrow_mut();
                this.is_parked = false;
                if woken.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(Event::Progress);
                }
                if patience.is_some() && timer.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(Event::Progress);
                }
                this.poll(cx)
            });
            if let Event::Ended = event.await {
                return;
            }
            // The source of an import always has more, so it would keep other clients waiting.
            if shared.borrow().control.clients[client].inflow.is_some() {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Runs the requests that have been read, as long as its turn lasts and there is room for
    /// replies.
    fn execute(&mut self, begun: Instant) -> NextAction {
        let client = self.client;
        let shared = Rc::clone(&self.shared);
        let mut engine = shared.borrow_mut();
        let mut server = engine.server();
        let session = &mut server.control.clients[client];
        if self.input.is_empty() && session.blocked.is_none() {
            return NextAction::Wait(None);
        }
        self.input.update_sizes(session);
        let unsent = session.outbox.unsent();
        let before = server.control.propagation.requests();
        let offset_before = server.control.replication_offset();
        let mut turn = Turn::begin(begun);
        turn.keep_time(begun, || server.tick());
        server.control.notice_standstill(begun, server.data.now_ms);
        server.control.turn = Some((client, before));
        let is_cut = server.may_continue(client) && self.run_requests(&mut server, turn);
        server.control.turn = None;
        server.hand_over();
        server.hold_output(client, unsent, before);
        let (now, offset) = (server.data.now_ms, server.control.replication_offset());
        self.has_woken_replicas =
            offset != offset_before && !server.control.replication.replicas().is_empty();
        server.control.note_last_write(client, before, offset);
        let session = &mut server.control.clients[client];
        session.active_ms = now;
        self.input.release_spare();
        self.parser.release_spare();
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
        let time_left = |until: i64| Duration::from_millis(u64::try_from(until - now).unwrap_or(0));
        if input > 0 && server.control.throttles(&server.control.clients[client], now) {
            return NextAction::Wait(server.throttle(client).map(time_left));
        }
        let session = &server.control.clients[client];
        if is_cut && session.close == Close::Open {
            return NextAction::GoOn;
        }
        let until = session.blocked.as_ref().and_then(|blocked| blocked.until_ms);
        NextAction::Wait(until.map(time_left))
    }

    /// Runs requests for one turn, and at least one. Returns whether requests are left because the
    /// turn is over.
    fn run_requests(&mut self, server: &mut Server<'_>, mut turn: Turn) -> bool {
        let client = self.client;
        let (mut has_run, mut is_cut) = (false, false);
        server.control.command_end = None;
        let mut limits = Limits { max_bulk: server.control.limits.max_bulk, unauthenticated: false };
        // How many of the next requests have their keys in the processor's cache.
        let (mut prefetched, mut ahead) = (0, KeysAhead::new());
        let has_threads = !server.control.io_threads.is_empty();
        let most = server.control.most_output(client);
        let mut reply = server.control.clients[client].outbox.lend();
        reply.set_limit(most);
        loop {
            let session = &server.control.clients[client];
            if self.input.is_empty()
                || session.close != Close::Open
                || session.blocked.is_some()
                || server.control.stopping
                || reply.pending().len() >= OUTPUT_LIMIT
                || server.control.throttles(session, server.data.now_ms)
            {
                break;
            }
            limits.unauthenticated = !session.authenticated;
            let db = session.db;
            let bytes = self.input.unread();
            if prefetched == 0 && self.parser.wanted() == 0 {
                let keyspace = &server.data.dbs[db];
                prefetched = match self.stream.borrow_mut().parsed(bytes.len()) {
                    Some(parsed) => keyspace.prefetch_hashed(parsed.keys()),
                    None => keyspace.prefetch_hashed(
                        ahead.fill(keys_ahead(&bytes[..bytes.len().min(LOOK_AHEAD)]), &self.first_key),
                    ),
                };
                server.control.command_end = None;
            }
            prefetched = prefetched.saturating_sub(1);
            // Each command sees the time at which it starts.
            let now = server.control.command_end.take().unwrap_or_else(Instant::now);
            turn.keep_time(now, || server.tick());
            if std::mem::replace(&mut has_run, true) && turn.has_ended(now) {
                is_cut = true;
                break;
            }
            let complete = match self.postponed.take() {
                Some(len) => Ok(Some(len)),
                None if has_threads => self.stream.borrow_mut().parse(&mut self.parser, bytes, &limits),
                None => self.parser.parse(bytes, &limits),
            };
            match complete {
                Ok(None) => {
                    self.input.await_rest(&mut self.parser);
                    server.control.clients[client].delay = Delay::default();
                    break;
                }
                Ok(Some(len)) => {
                    let (args, long) = self.input.request(&self.parser, len);
                    server.control.offer = long.map(Offer::new);
                    let is_replica = server.control.clients[client].replica.is_some();
                    let mark = reply.mark();
                    // Eviction does not count as time of the command.
                    let starts_now = len <= SHORT_REQUEST && server.control.limits.max_memory == usize::MAX;
                    server.control.command_start = starts_now.then_some(now);
                    let lent = match ahead.is_empty() {
                        false => ahead.lend(args.get(1)),
                        true => args
                            .get(1)
                            .filter(|_| len <= SHORT_REQUEST)
                            .map(|key| HashedKey::new(key).lend(key)),
                    };
                    let is_done = run_request(server, client, &mut reply, args);
                    drop(lent);
                    server.control.command_start = None;
                    if !is_done {
                        (self.postponed, server.control.offer) = (Some(len), None);
                        continue;
                    }
                    if is_replica && !reply.since(mark).is_empty() {
                        server.refuse_reply(client, reply.since(mark));
                        reply.truncate(mark);
                    }
                    self.parser.next();
                    if let Some(long) = self.input.consume(len) {
                        server.settle_offer(long);
                    }
                }
                Err(e) => {
                    reply.error(e.to_string());
                    server.control.clients[client].close = Close::AfterReply;
                }
            }
        }
        let session = &mut server.control.clients[client];
        session.outbox.take_back(reply);
        if self.input.is_empty() {
            session.delay = Delay::default();
        }
        is_cut
    }

    /// Sends replies as far as possible without waiting.
    fn send(&mut self, cx: &mut Context<'_>) -> Event {
        let mut engine = self.shared.borrow_mut();
        if engine.control.clients[self.client].close == Close::Now {
            return Event::Ended;
        }
        let mut stream = self.stream.borrow_mut();
        match engine.server().send_pieces(self.client, |pieces| stream.poll_write(cx, pieces)) {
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
        let (clients, session) = (control.clients.len(), &mut control.clients[self.client]);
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
        if !self.input.is_empty() && (control.aof.is_full() || import_waits) {
            // The client is woken when there is room.
            return Poll::Pending;
        }
        if !session.ahead.is_empty() {
            self.input.add(std::mem::take(&mut session.ahead));
            return Poll::Ready(Event::Progress);
        }
        let polled = self.input.poll_read(cx, &mut self.stream.borrow_mut());
        match polled {
            Poll::Ready(Ok(n @ 1..)) => {
                control.stats.input_bytes += n as u64;
                control.stats.reads += 1;
                Poll::Ready(Event::Progress)
            }
            // The client has sent its last byte, and may still read. Those that are gone must not lock others out.
            Poll::Ready(Ok(0))
                if session.replica.is_none()
                    && session.inflow.is_none()
                    && clients as i64 <= control.config.int(key::MAXCLIENTS) / 2 =>
            {
                self.input.give_back();
                if control.abandon_postponed(self.client) {
                    return Poll::Ready(Event::Progress);
                }
                let session = &control.clients[self.client];
                let has_more_replies = match &session.blocked {
                    Some(blocked) => matches!(blocked.why, Waiting::Disk { .. }),
                    None => unsent >= OUTPUT_LIMIT && !self.input.is_empty(),
                };
                if has_more_replies || engine.server().waits_after_last_byte(self.client) {
                    return Poll::Pending;
                }
                // It may also be gone, so it must not take an element that it waits for.
                engine.control.clients[self.client].close = Close::AfterReply;
                engine.server().forget(self.client);
                if unsent == 0 { Poll::Ready(Event::Ended) } else { Poll::Pending }
            }
            Poll::Ready(_) => Poll::Ready(Event::Ended),
            Poll::Pending => {
                self.input.give_back();
                self.input.update_sizes(session);
                self.is_parked = self.park(session);
                Poll::Pending
            }
        }
    }

    /// Lets the rounds wait for the socket, if the task has nothing else to do. Returns whether they do.
    /// Output that is released later wakes the task if needed.
    fn park(&self, session: &Session) -> bool {
        let Some(enqueue) = &self.enqueue else { return false };
        let is_idle = self.input.is_empty()
            && session.ahead.is_empty()
            && session.close == Close::Open
            && session.blocked.is_none()
            && session.replica.is_none()
            && session.inflow.is_none()
            && session.outbox.released().is_empty();
        let mut stream = self.stream.borrow_mut();
        let socket = stream.plain_socket().filter(|_| is_idle);
        socket.is_some_and(|socket| socket.poll_read_ready(&mut Context::from_waker(enqueue)).is_pending())
    }

    /// Gives the connection back to its task.
    pub(super) fn unpark(&mut self) {
        self.is_parked = false;
        self.wake.notify_one();
    }

    /// Runs the requests that a round has read. Returns whether they have added to the stream of replicas.
    pub(super) fn execute_in_round(&mut self, now: Instant) -> bool {
        if !self.is_parked {
            return false;
        }
        self.input.add(std::mem::take(&mut self.shared.borrow_mut().control.clients[self.client].ahead));
        // If a next action is needed, the connection cannot park, and its task finds that action.
        self.execute(now);
        self.input.give_back();
        self.input.update_sizes(&mut self.shared.borrow_mut().control.clients[self.client]);
        std::mem::take(&mut self.has_woken_replicas)
    }

    /// Parks the connection again after a round, or gives it back to its task.
    pub(super) fn end_round(&mut self) {
        let shared = Rc::clone(&self.shared);
        let control = &shared.borrow().control;
        if self.is_parked && !self.park(&control.clients[self.client]) {
            self.unpark();
        }
    }
}

/// Does what [`dispatch`] does, also for a request without arguments.
fn run_request(server: &mut Server<'_>, client: Place, reply: &mut Reply, args: Args<'_>) -> bool {
    if args.is_empty() {
        server.handle_keepalive(client);
        return true;
    }
    dispatch(server, client, reply, args)
}

/// Lets all tasks run that are woken already. So one write to each replica carries the requests of all
/// clients of this round. Unlike `yield_now`, it does not make the runtime poll the sockets.
pub(super) async fn after_woken_tasks() {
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
