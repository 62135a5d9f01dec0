//! Serves clients while a script takes too long (networking.c `processEventsWhileBlocked`).
//!
//! Meanwhile their tasks do not run, because the script occupies the thread. So this function
//! accepts clients, reads requests and sends replies itself. Almost all requests get the error
//! BUSY, and none of the others uses keys.

use std::io;

use super::connection::OUTPUT_LIMIT;
use crate::engine::{Close, Place, Server, dispatch};
use crate::resp::{Limits, Parser};

/// More than this is not read from a client before its request is complete, in bytes.
const MOST_AHEAD: usize = 64 * 1024;
/// At most this number of clients are accepted at once.
const MOST_ACCEPTED: usize = 1000;

/// Serves all clients once. The server must be as before when this returns, except for what their
/// requests have changed.
pub(crate) fn attend(server: &mut Server<'_>) {
    let (now, selected) = (server.data.now_ms, server.data.selected);
    accept_all(server);
    for client in server.control.clients.places() {
        let session = &server.control.clients[client];
        // The client of the script waits for its reply. Requests that a task has read must stay in
        // order, so it has to run them itself.
        let is_free = !session.in_exec && session.blocked.is_none() && session.queued_input == 0;
        if session.close == Close::Open && is_free && !server.control.stopping {
            serve_once(server, client);
        }
    }
    (server.data.now_ms, server.data.selected) = (now, selected);
}

fn accept_all(server: &mut Server<'_>) {
    let listeners: Vec<_> = server.control.listening.iter().map(|l| l.listener.clone()).collect();
    for listener in listeners {
        for _ in 0..MOST_ACCEPTED {
            let Ok((stream, peer)) = listener.accept_now() else { break };
            server.welcome(stream, peer);
        }
    }
}

/// Runs the requests that a client has sent, and sends its replies.
fn serve_once(server: &mut Server<'_>, client: Place) {
    let Some(stream) = server.control.clients[client].stream.clone() else { return };
    let (mut buf, mut has_ended) = ([0; 4096], false);
    while !has_ended && server.control.clients[client].ahead.len() < MOST_AHEAD {
        match stream.borrow_mut().read_now(&mut buf) {
            Ok(len @ 1..) => {
                server.control.clients[client].ahead.extend_from_slice(&buf[..len]);
                server.control.stats.input_bytes += len as u64;
            }
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => break,
            Ok(0) | Err(_) => has_ended = true,
        }
    }
    run_ahead(server, client);
    // If this fails, the client's task notices it.
    let _ = server.send_output(client, |bytes| stream.borrow_mut().write_now(bytes));
    if server.control.clients[client].outbox.unsent() > 0 {
        server.check_output(client);
    }
    if has_ended {
        // A replica that has gone does not count any more.
        server.forget(client);
        server.control.clients[client].kill();
    }
}

/// Runs the complete requests that have been read.
fn run_ahead(server: &mut Server<'_>, client: Place) {
    let ahead = std::mem::take(&mut server.control.clients[client].ahead);
    let (mut parser, mut rest) = (Parser::default(), ahead.as_slice());
    let most = server.control.most_output(client);
    let mut reply = server.control.clients[client].outbox.lend();
    reply.set_limit(most);
    loop {
        let session = &server.control.clients[client];
        let has_room = reply.pending().len() < OUTPUT_LIMIT;
        if session.close != Close::Open || session.blocked.is_some() || !has_room {
            break;
        }
        let (is_replica, unauthenticated) = (session.replica.is_some(), !session.authenticated);
        let limits = Limits { max_bulk: server.control.limits.max_bulk, unauthenticated };
        // The client's task answers a malformed request.
        let Ok(Some(len)) = parser.parse(rest, &limits) else { break };
        let (args, mark) = (parser.args(rest), reply.mark());
        if !args.is_empty() && !dispatch(server, client, &mut reply, args) {
            // It is postponed. The client's task tries it again.
            server.control.resume(client);
            break;
        }
        if is_replica {
            reply.truncate(mark);
        }
        parser.next();
        rest = &rest[len..];
    }
    let session = &mut server.control.clients[client];
    session.outbox.take_back(reply);
    session.ahead = rest.to_vec();
}
