//! Connections of clients: accepting, reading requests and sending replies.

mod accept;
mod busy;
mod connection;
mod descriptors;
mod handshake;
mod input;
mod long_argument;
mod parking;
mod rounds;
mod turn;

pub(crate) use accept::{listen, listen_unix};
pub(crate) use busy::attend;
pub(crate) use descriptors::AcceptErrors;
#[cfg(test)]
pub(crate) use descriptors::MAX_STRANGERS;
pub(crate) use rounds::start_rounds;
