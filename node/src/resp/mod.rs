//! The Redis serialization protocol: reads requests and writes replies.
//!
//! A request is never copied: its arguments are ranges of the read buffer. A reply is not built as
//! a tree first: it is written directly to the client's output buffer.

mod long_double;
mod number;
mod quoting;
mod reply;
mod request;

pub(crate) use long_double::LongDouble;
pub(crate) use number::{c_number, parse_c_double, shortest_text};
pub use number::{double_text, score_text};
pub(crate) use number::{parse_f64, parse_i64, plain_text, rounded_text, to_i64};
pub(crate) use quoting::{quote, split_quoted};
pub use reply::{Protocol, Reply};
pub(crate) use request::keys_ahead;
pub(crate) use request::write_word;
pub use request::{Args, Limits, OwnedArgs, Parser, ProtocolError, write_request};
pub(crate) use request::{EncodedRequest, request_len};
