//! The ballots of Paxos, as a voter stores them.

/// How many ballots a round has. Each voter owns one of them.
pub(crate) const ROUND: u64 = 256;

/// A value with the number of the ballot that has proposed it.
pub(crate) type Proposal<V> = (u64, V);

/// A ballot that this node leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Lead<V> {
    /// It collects promises. The value is the latest proposal that one of them has named.
    Preparing(Option<Proposal<V>>),
    /// It collects votes for the proposal that it has accepted itself.
    Proposing,
}
