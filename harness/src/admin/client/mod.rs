//! The client with which the tool reaches a node. It logs in, limits each reply, and replaces a
//! connection that has closed. It knows nothing of what the tool does with a cluster.

mod access;
mod ahead;
pub(crate) mod info;
pub(crate) mod limits;
mod lookout;
mod peer;
mod session;
mod tls;
mod view;
mod words;

pub use access::Access;
pub(crate) use lookout::Lookout;
pub use lookout::SharedLookout;
pub(crate) use peer::Origin;
pub use peer::Peer;
pub use tls::{Tls, TlsOptions};
pub use words::before_passwords;
pub(crate) use words::short;
