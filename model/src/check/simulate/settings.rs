//! The network, the machines and the load of a simulation, and the limits of all inputs.

/// Microseconds of simulated time.
pub(super) type Micros = u64;
pub(super) const MILLI: Micros = 1_000;
pub(super) const SECOND: Micros = 1_000_000;

/// The greatest number of nodes.
pub(crate) const MAX_NODES: usize = 1_024;
/// The greatest number of nodes when a zone is lost. Each node keeps a failure report of each master
/// about each lost node, so the memory grows with the third power of the size.
pub(crate) const MAX_ZONE_NODES: usize = 300;
/// The greatest estimate of the memory for the tables of all nodes, in bytes.
pub(crate) const MAX_TABLE_BYTES: u64 = 5 << 30;
/// The greatest size of all messages that are under way at one moment, in bytes on the wire.
pub(crate) const MAX_FLYING_BYTES: u64 = 2 << 30;
/// The longest time that the keys of a rebalance may take, in days.
pub(super) const MAX_COPY_DAYS: u64 = 30;

/// A mistake in the input of a simulation, or a limit that it has reached, as a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimulationError(pub String);

impl core::fmt::Display for SimulationError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(&self.0)
    }
}

impl core::error::Error for SimulationError {}

impl From<crate::check::scenario::ScenarioError> for SimulationError {
    fn from(error: crate::check::scenario::ScenarioError) -> Self {
        Self(error.0)
    }
}

/// Refuses a value that is not in its range.
pub(super) fn within(what: &str, value: u64, least: u64, most: u64) -> Result<(), SimulationError> {
    match (least..=most).contains(&value) {
        true => Ok(()),
        false => Err(SimulationError(format!("{what} is {value}, but it must be from {least} to {most}"))),
    }
}

/// All that a simulation assumes beside its nodes. Change the fields of [`Settings::default`].
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Settings {
    /// The seed of the first run. Each further run has the next number.
    pub seed: u64,
    /// The number of runs.
    pub runs: u64,
    /// `cluster-node-timeout`.
    pub node_timeout_ms: u64,
    /// The least time that a packet takes within a zone. A random time of up to half of it is added.
    pub delay_us: u64,
    /// The least time that a packet takes between two zones.
    pub zone_delay_us: u64,
    /// How many of a million packets are lost. TCP sends such a packet again after 200 ms, and doubles
    /// that time after each further loss.
    pub loss_ppm: u64,
    /// The time that an fsync of nodes.conf takes. The messages of its node wait meanwhile.
    pub fsync_us: u64,
    /// The number of clients. Each writes a key of its own. A world has its own clients.
    pub clients: u64,
    /// The number of random faults in one run. A world has its own budgets.
    pub faults: u64,
    /// The number of keys in the cluster. They only decide how long it takes to move a slot.
    pub keys: u64,
    /// The size of a key with its value.
    pub key_bytes: u64,
    /// The speed of the connection on which keys move, in megabits per second.
    pub bandwidth_mbit: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            seed: 1,
            runs: 20,
            node_timeout_ms: 15_000,
            delay_us: 200,
            zone_delay_us: 1_000,
            loss_ppm: 0,
            fsync_us: 2_000,
            clients: 4,
            faults: 3,
            keys: 1_000_000,
            key_bytes: 100,
            bandwidth_mbit: 1_000,
        }
    }
}

impl Settings {
    /// Checks that each value is within its limits.
    ///
    /// # Errors
    /// If one is not. The text names its range.
    pub fn check(&self) -> Result<(), SimulationError> {
        within("the number of runs", self.runs, 1, 100_000)?;
        within("the node timeout in ms", self.node_timeout_ms, 100, 120_000)?;
        within("the delay in microseconds", self.delay_us, 1, SECOND)?;
        within("the delay between zones in microseconds", self.zone_delay_us, 1, SECOND)?;
        within("the loss in packets of a million", self.loss_ppm, 0, 500_000)?;
        within("the time of an fsync in microseconds", self.fsync_us, 0, SECOND)?;
        within("the number of clients", self.clients, 0, 1_000)?;
        within("the number of faults", self.faults, 0, 100)?;
        within("the number of keys", self.keys, 0, 1_000_000_000)?;
        within("the size of a key in bytes", self.key_bytes, 1, 1 << 20)?;
        within("the bandwidth in Mbit/s", self.bandwidth_mbit, 1, 1_000_000)
    }

    pub(super) fn node_timeout(&self) -> Micros {
        self.node_timeout_ms * MILLI
    }

    /// Returns how long it takes to send and to store this number of keys.
    pub(super) fn copy_time(&self, keys: u64) -> Micros {
        /// The time in which one node encodes a key and another one stores it.
        const KEY_TIME: Micros = 1;
        keys * self.key_bytes * 8 / self.bandwidth_mbit + keys * KEY_TIME
    }
}
