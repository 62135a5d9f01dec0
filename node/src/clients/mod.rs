//! Connections of clients: listening, accepting, reading requests and sending replies.

mod accept;
mod busy;
mod connection;
mod descriptors;
mod listen;

pub(crate) use accept::{listen, listen_unix};
pub(crate) use busy::attend;
pub use descriptors::{AcceptErrors, MAX_STRANGERS};
pub use listen::{bind_listener, bind_names};
