//! The TLS handshake of a client. The client is registered before, so it counts for `maxclients`.

use std::cell::RefCell;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use crate::engine::{Close, Place, Shared};
use crate::net::{self, tls::log_failure};

/// Completes the handshake if the client has TLS, and gives its connection to another thread if there
/// are any. Returns whether the client can be served.
pub(super) async fn complete(shared: &Shared, client: Place) -> bool {
    if !shared.borrow().control.clients[client].is_tls {
        return true;
    }
    // The futures of all other clients do not grow by this one.
    let result = Box::pin(wait(shared, client)).await;
    let control = &mut shared.borrow_mut().control;
    let stream = control.clients[client].stream.take().and_then(Rc::into_inner).map(RefCell::into_inner);
    let stream =
        result.and_then(|()| control.io_threads.adopt_tls(stream.ok_or(io::ErrorKind::NotConnected)?));
    let session = &mut control.clients[client];
    match stream {
        Ok(stream) => session.stream = Some(Rc::new(RefCell::new(stream))),
        Err(e) => log_failure(&control.log, &format!("Error accepting the client {}", session.peer), &e),
    }
    session.stream.is_some()
}

async fn wait(shared: &Shared, client: Place) -> io::Result<()> {
    let wake = Arc::clone(&shared.borrow().control.clients[client].outbox.wake);
    let mut woken = pin!(wake.notified());
    net::handshake(|cx| {
        // The client may have been killed, or have got on while a script ran.
        while woken.as_mut().poll(cx).is_ready() {
            woken.set(wake.notified());
        }
        let session = &shared.borrow().control.clients[client];
        match session.stream.as_ref().filter(|_| session.close != Close::Now) {
            Some(stream) => stream.borrow_mut().poll_handshake(cx),
            None => Poll::Ready(Err(io::Error::other("the connection is closed"))),
        }
    })
    .await
}
