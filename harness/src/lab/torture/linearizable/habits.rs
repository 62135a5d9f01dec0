//! When the common client libraries send a request again, although their caller has sent it once.

use std::time::Duration;

/// The rules of one library for a cluster. Each repeats a request after a timeout or a closed connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Habit {
    /// How long it waits for a reply.
    pub(super) patience: Duration,
    /// How often it sends a request at most.
    pub(super) attempts: usize,
    /// The codes of the errors after which it repeats a request.
    errors: &'static [&'static str],
}

impl Habit {
    /// redis-py, Jedis and go-redis.
    pub(super) const LIBRARIES: [Self; 3] = [
        Self {
            patience: Duration::from_secs(5),
            attempts: 4,
            errors: &["CLUSTERDOWN", "LOADING", "TRYAGAIN"],
        },
        Self { patience: Duration::from_secs(2), attempts: 5, errors: &[] },
        Self {
            patience: Duration::from_secs(3),
            attempts: 4,
            errors: &["CLUSTERDOWN", "LOADING", "MASTERDOWN", "NOREPLICAS", "READONLY", "TRYAGAIN"],
        },
    ];
    /// A client that gives up soon, and repeats nothing.
    pub(super) const IMPATIENT: Self =
        Self { patience: Duration::from_millis(250), attempts: 1, errors: &[] };

    pub(super) fn repeats_after(&self, error: &str) -> bool {
        error.split(' ').next().is_some_and(|code| self.errors.contains(&code))
    }
}
