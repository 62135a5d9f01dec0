//! The released paths of modules that have moved. Code of this repository does not use them.

#[doc(hidden)]
pub use crate::admin::{audit, planner, reshard, resp};
#[doc(hidden)]
pub use crate::lab::{
    bench, client, cluster, conform, demo, gate, history, load, ports, random, replay, roles, takeover,
    tools, torture,
};
#[doc(hidden)]
pub use crate::report::{browse, check, picture};

#[doc(hidden)]
pub mod manager {
    pub use crate::admin::manager::*;
    pub use crate::admin::operate::{Fix, FixOptions, fix, fix_with, rebalance, reshard};
}
