//! Arguments with which several commands reach a cluster.

use std::time::Duration;

use clap::Args;
use slotproof::admin::reshard::Access;

/// The password and the user for all nodes.
#[derive(Args, Debug)]
pub(super) struct Login {
    /// Password for all nodes. By default it is taken from the environment variable REDISCLI_AUTH.
    #[arg(short = 'a', long = "auth", alias = "pass", value_name = "PASSWORD", global = true)]
    password: Option<String>,
    /// User that the password belongs to.
    #[arg(long, global = true)]
    user: Option<String>,
}

impl Login {
    /// Returns the access data, with `patience` as the time limit for one reply.
    pub(super) fn access(&self, patience: Duration) -> Access {
        let password = self.password.clone().or_else(|| std::env::var("REDISCLI_AUTH").ok());
        Access { user: self.user.clone(), password, patience }
    }
}

/// The address of a node of the cluster, in one or two words.
#[derive(Args, Debug)]
pub(super) struct Entry {
    /// A node of the cluster: host:port, or host port.
    #[arg(required = true, num_args = 1..=2, value_name = "HOST:PORT")]
    entry: Vec<String>,
}

impl Entry {
    /// Returns the address as `host:port`.
    pub(super) fn address(&self) -> String {
        self.entry.join(":")
    }
}
