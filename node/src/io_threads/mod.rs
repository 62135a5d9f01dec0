//! Threads that read from the sockets of clients, parse requests, hash keys, and write replies
//! (`io-threads`).
//!
//! Commands run on one thread. It sees each client as a [`Stream`] of bytes, and applies all rules
//! for clients. With `io-threads 1` the stream is the socket. Otherwise another thread owns the
//! socket (`carrier.rs`), and two pipes connect it with the [`Stream`]: one for requests, one for
//! replies. With the bytes of requests come those that the other thread has parsed (`parsed.rs`).
//! Everything that the threads share is in `handover.rs`.

mod carrier;
mod client_stream;
mod handover;
mod parsed;
mod stream;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Waker;
use std::thread::JoinHandle;

use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::data::Garbage;
use crate::net::Connection;
use crate::net::tls::Session;
use carrier::{Carrier, carry_all};
pub(crate) use client_stream::ClientStream;
use handover::{WakeUps, pipe};
use stream::Remote;
pub(crate) use stream::Stream;

/// The items that `handover.rs` uses in the server. Its tests use others.
mod sync {
    pub(super) use std::sync::{Mutex, MutexGuard};

    use super::handover::Fault;

    /// Only tests seed faults.
    pub(super) const fn is_seeded(_: Fault) -> bool {
        false
    }

    /// The other thread learns that a pipe is closed even if a task panics.
    pub(super) const fn is_unwinding() -> bool {
        false
    }
}

/// How much one pipe of a client holds, in bytes. Its reader may hold the same amount in addition.
const ROOM: usize = 16 * 1024;

/// How many descriptors each further thread needs for itself.
pub(crate) const DESCRIPTORS: u64 = 4;

/// The threads besides the one that runs commands. By default there are none.
#[derive(Debug, Default)]
pub(crate) struct IoThreads {
    threads: Vec<IoThread>,
    /// The thread that gets the next client.
    next: usize,
    /// Wake-ups for the thread that runs commands.
    wake_ups: Arc<WakeUps>,
}

#[derive(Debug)]
struct IoThread {
    clients: UnboundedSender<Carrier>,
    wake_ups: Arc<WakeUps>,
    thread: JoinHandle<()>,
}

impl IoThreads {
    /// Starts this number of threads. They report to `garbage` how much memory they take. This must
    /// be called on the thread that runs commands, inside a `LocalSet`.
    pub(crate) fn start(count: usize, garbage: &Arc<Garbage>) -> io::Result<Self> {
        let mut io_threads = Self::default();
        for number in 1..=count {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
            let (clients, new_clients) = unbounded_channel();
            let wake_ups = Arc::<WakeUps>::default();
            let (woken, garbage) = (Arc::clone(&wake_ups), Arc::clone(garbage));
            let thread = std::thread::Builder::new().name(format!("io-{number}")).spawn(move || {
                runtime.block_on(async {
                    tokio::spawn(wake_tasks(woken));
                    carry_all(new_clients, &garbage).await;
                });
            })?;
            io_threads.threads.push(IoThread { clients, wake_ups, thread });
        }
        if count > 0 {
            tokio::task::spawn_local(wake_tasks(Arc::clone(&io_threads.wake_ups)));
        }
        Ok(io_threads)
    }

    /// Whether there are no threads.
    pub(crate) fn is_empty(&self) -> bool {
        self.threads.is_empty()
    }

    /// Gives a client's socket to one of the threads, if there are any.
    pub(crate) fn adopt(&mut self, socket: TcpStream) -> io::Result<Stream> {
        if self.threads.is_empty() {
            return Ok(Stream::Socket(socket));
        }
        self.pass_on(socket, None)
    }

    /// Like [`Self::adopt`], for a client whose handshake of TLS is done. The other thread encrypts.
    pub(crate) fn adopt_tls(&mut self, stream: ClientStream) -> io::Result<ClientStream> {
        match stream {
            ClientStream::Tls(Connection { socket, tls }) if !self.threads.is_empty() => {
                self.pass_on(socket, tls).map(ClientStream::Clear)
            }
            stays => Ok(stays),
        }
    }

    fn pass_on(&mut self, socket: TcpStream, tls: Option<Box<Session>>) -> io::Result<Stream> {
        self.next = (self.next + 1) % self.threads.len();
        let thread = &self.threads[self.next];
        let (request_writer, request_reader) = pipe(ROOM, &thread.wake_ups, &self.wake_ups);
        let (reply_writer, reply_reader) = pipe(ROOM, &self.wake_ups, &thread.wake_ups);
        let carrier = Carrier::new(socket.into_std()?, tls, request_writer, reply_reader);
        // If the thread has ended, the client sees the end of the connection.
        let _ = thread.clients.send(carrier);
        Ok(Stream::Remote(Remote::new(request_reader, reply_writer)))
    }

    /// Ends the threads. All streams must have been dropped. Their last output is still sent, as
    /// far as the sockets take it at once.
    pub(crate) fn finish(self) {
        for IoThread { clients, thread, .. } in self.threads {
            drop(clients);
            let _ = thread.join();
        }
    }
}

/// Wakes the tasks of a thread for which other threads have left wake-ups.
async fn wake_tasks(wake_ups: Arc<WakeUps>) {
    let mut tasks = Vec::new();
    loop {
        poll_fn(|cx| wake_ups.poll_take(cx, &mut tasks)).await;
        tasks.drain(..).for_each(Waker::wake);
    }
}
