//! Lets long strings pass between a socket and the keyspace without a copy.

use std::io::IoSlice;

use super::{Call, Close, Control, Place, ReplyMode, Server};
use crate::data::{Expiry, Str, Value};
use crate::resp::Reply;

/// A string of this length is sent from where it is stored, in bytes.
const SENT_DIRECTLY: usize = 64 * 1024;

/// An argument of the running request that has an allocation of its own.
///
/// The request needs its arguments until it is recorded and logged. So SET stores an empty string, and
/// [`Server::settle_offer`] replaces that before any other request runs. Transactions and scripts could
/// read the key meanwhile, but their commands have copied arguments, which are never on offer.
#[derive(Debug)]
pub(crate) struct Offer {
    address: usize,
    len: usize,
    /// The database and the key that get the argument.
    taker: Option<(usize, Box<[u8]>)>,
}

impl Offer {
    pub(crate) fn new(argument: &[u8]) -> Self {
        Self { address: argument.as_ptr().addr(), len: argument.len(), taker: None }
    }
}

impl Call<'_> {
    /// Stores an argument as the string of a key. The command must not read that key afterwards.
    #[inline]
    pub(crate) fn store_argument(&mut self, key: &[u8], value: &[u8], expiry: Expiry) {
        let now = self.data.now_ms;
        match &mut self.control.offer {
            Some(offer) if (offer.address, offer.len) == (value.as_ptr().addr(), value.len()) => {
                offer.taker = Some((self.data.selected, key.into()));
                self.data.db().set(key, Value::Str(Str::Grown(Vec::new())), expiry, now);
            }
            _ => self.data.db().set_string(key, value, expiry, now),
        }
    }
}

impl Server<'_> {
    /// Ends the offer of an argument, and gives it to the key that has taken it.
    pub(crate) fn settle_offer(&mut self, argument: Vec<u8>) {
        if let Some((db, key)) = self.control.offer.take().and_then(|offer| offer.taker) {
            self.data.dbs[db].complete_string(&key, argument);
        }
    }
}

impl Control {
    /// Writes a bulk string as the whole reply of a command that changes nothing. Of a long string, only
    /// the part that the socket does not take at once is copied to the output.
    #[inline]
    pub(crate) fn reply_string(&mut self, client: Place, reply: &mut Reply, string: &[u8]) {
        if string.len() >= SENT_DIRECTLY && reply.pending().is_empty() && self.may_send(client, string.len())
        {
            self.send_string(client, reply, string);
        } else {
            reply.bulk(string);
        }
    }

    /// Whether nothing would hold back, count, remove or refuse a reply with a string of this length.
    fn may_send(&self, client: Place, len: usize) -> bool {
        /// The head and the end of a bulk string are shorter than this.
        const FRAME: usize = 32;
        let session = &self.clients[client];
        // Writes of this turn hold the output only when the turn ends. They may have had no reply.
        self.turn == Some((client, self.propagation.requests()))
            && !(session.has_imported || session.is_sent_on || session.outbox.has_waits())
            && !(session.in_exec || session.replica.is_some() || session.inflow.is_some())
            && (session.close, session.reply_mode) == (Close::Open, ReplyMode::On)
            && !self.slot_loads.is_on()
            && self.may_show_data()
            && len + FRAME <= self.most_output(client)
    }

    fn send_string(&mut self, client: Place, reply: &mut Reply, string: &[u8]) {
        let head = format!("${}\r\n", string.len());
        let parts = [head.as_bytes(), string, b"\r\n"];
        // The task of the client meets an error again when it sends the rest.
        let stream = self.clients[client].stream.as_ref();
        let mut sent = stream
            .and_then(|stream| {
                stream.borrow_mut().plain_socket()?.try_write_vectored(&parts.map(IoSlice::new)).ok()
            })
            .unwrap_or(0);
        self.clients[client].outbox.has_sent_directly = sent > 0;
        self.stats.output_bytes += sent as u64;
        self.stats.writes += u64::from(sent > 0);
        reply.reserve(head.len() + string.len() + 2 - sent);
        for part in parts {
            reply.raw(part.get(sent..).unwrap_or_default());
            sent = sent.saturating_sub(part.len());
        }
    }
}
