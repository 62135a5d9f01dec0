//! The thread that owns a client's socket: it carries bytes between the socket and the pipes, and
//! parses requests on the way.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::net;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::ReadBuf;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, channel};
use tokio::task::coop::has_budget_remaining;

use super::ROOM;
use super::handover::{Batch, Reader, Writer};
use super::parsed::Finder;
use crate::data::Garbage;
use crate::memory;
use crate::net::tls::Session;

thread_local! {
    /// The buffers for what has been read from a socket, on its way to the pipe.
    static BUFFERS: RefCell<Batch> = RefCell::new(Batch { bytes: vec![0; ROOM], ..Batch::default() });
    /// How much memory this thread has reported, in bytes.
    static REPORTED: Cell<isize> = const { Cell::new(0) };
}

/// A client's socket and the pipes that belong to it.
#[derive(Debug)]
pub(super) struct Carrier {
    socket: net::TcpStream,
    tls: Option<Box<Session>>,
    requests: Writer,
    replies: Reader,
}

impl Carrier {
    pub(super) fn new(
        socket: net::TcpStream,
        tls: Option<Box<Session>>,
        requests: Writer,
        replies: Reader,
    ) -> Self {
        Self { socket, tls, requests, replies }
    }
}

/// Carries the bytes of all clients that arrive. Returns when no more clients can arrive and the
/// last one has gone.
pub(super) async fn carry_all(mut clients: UnboundedReceiver<Carrier>, garbage: &Arc<Garbage>) {
    // Nothing is sent through this channel. It closes when the last task drops its sender.
    let (running, mut ended) = channel::<()>(1);
    while let Some(Carrier { socket, tls, requests, replies }) = clients.recv().await {
        // If this fails, the pipes are dropped, which ends the client.
        let Ok(socket) = TcpStream::from_std(socket) else { continue };
        let mut connection = Connection {
            socket: crate::net::Connection { socket, tls },
            requests: Some(requests),
            finder: Finder::default(),
            replies,
            batch: Batch::default(),
            sent: 0,
        };
        let (running, garbage) = (running.clone(), Arc::clone(garbage));
        tokio::spawn(async move {
            poll_fn(|cx| {
                let polled = connection.poll(cx);
                report_memory(&garbage);
                polled
            })
            .await;
            connection.socket.close();
            drop(connection);
            report_memory(&garbage);
            drop(running);
        });
    }
    drop(running);
    ended.recv().await;
}

/// Reports the memory of this thread. One thread may free what another one has allocated, so only
/// the sum of all threads says how much is in use.
fn report_memory(garbage: &Garbage) {
    let now = memory::balance();
    let before = REPORTED.replace(now);
    if now != before {
        garbage.report(now - before);
    }
}

struct Connection {
    socket: crate::net::Connection,
    /// `None` after the client has sent its last byte.
    requests: Option<Writer>,
    finder: Finder,
    replies: Reader,
    /// Replies that are being sent, and how many bytes of them are sent.
    batch: Batch,
    sent: usize,
}

/// The result of sending replies.
enum Replies {
    /// All are sent.
    Sent,
    /// The socket takes no more for now.
    Blocked,
    /// No more can be sent, or none will come.
    Ended,
}

impl Connection {
    /// Carries bytes as far as possible without waiting. Returns `Ready` when the socket has to be
    /// closed.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            // This checks first whether the other side is gone. Its last output is still sent
            // below.
            let room = self.requests.as_ref().map(|requests| requests.poll_room(cx));
            let blocked = match self.send(cx) {
                Replies::Sent => false,
                // The runtime wants to serve other clients first.
                Replies::Blocked if !has_budget_remaining() => return Poll::Pending,
                Replies::Blocked => true,
                Replies::Ended => return Poll::Ready(()),
            };
            match (room, &self.requests) {
                (Some(Poll::Ready(Some(room))), Some(requests)) => {
                    let polled = BUFFERS.with_borrow_mut(|Batch { bytes, parsed }| {
                        let mut buffer = ReadBuf::new(&mut bytes[..room]);
                        let polled = self.socket.poll_read(cx, &mut buffer);
                        if !buffer.filled().is_empty() {
                            self.finder.find(buffer.filled(), parsed);
                            requests.write_parsed(buffer.filled(), parsed);
                        }
                        polled.map_ok(|()| buffer.filled().len())
                    });
                    match polled {
                        Poll::Ready(Ok(n)) if n > 0 => {}
                        Poll::Ready(_) => self.requests = None,
                        Poll::Pending => return Poll::Pending,
                    }
                }
                (Some(Poll::Ready(None)), _) => return Poll::Ready(()),
                (Some(Poll::Pending), _) => return Poll::Pending,
                // A client that has sent its last byte gets the replies that the socket takes at
                // once.
                (_, None) if blocked => return Poll::Ready(()),
                _ => return Poll::Pending,
            }
        }
    }

    fn send(&mut self, cx: &mut Context<'_>) -> Replies {
        loop {
            while self.sent < self.batch.bytes.len() {
                match self.socket.poll_write(cx, &self.batch.bytes[self.sent..]) {
                    Poll::Ready(Ok(n)) if n > 0 => self.sent += n,
                    Poll::Ready(_) => return Replies::Ended,
                    Poll::Pending => return Replies::Blocked,
                }
            }
            self.sent = 0;
            match self.replies.poll_take(cx, &mut self.batch) {
                Poll::Ready(true) => {}
                Poll::Ready(false) => return Replies::Ended,
                Poll::Pending => return Replies::Sent,
            }
        }
    }
}
