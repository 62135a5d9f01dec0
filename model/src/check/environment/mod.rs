//! What surrounds the cores of a cluster, for worlds and simulations alike. Each part says what an event
//! does. A world tries all orders of these events, and a simulation gives them times.

pub(crate) mod clients;
pub(crate) mod connections;
pub(crate) mod host;
pub(crate) mod replication;
pub(crate) mod scripts;

/// The methods that each host has.
pub(crate) mod methods {
    pub(crate) use super::clients::Serving as _;
    pub(crate) use super::connections::Connecting as _;
    pub(crate) use super::host::Host as _;
    pub(crate) use super::replication::files::Saving as _;
    pub(crate) use super::replication::held::Holding as _;
    pub(crate) use super::replication::start::Starting as _;
    pub(crate) use super::replication::stream::Streaming as _;
    pub(crate) use super::replication::sync::Syncing as _;
    pub(crate) use super::replication::waits::Waiting as _;
    pub(crate) use super::scripts::Operating as _;
}
