//! What shards send each other about a slot. Each message may be lost, repeated or late.

use super::{Call, Verdict};

/// A message about one slot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message<S, K> {
    /// A call, which the receiver applies once.
    Call {
        /// It is greater than each earlier number of the caller.
        number: u64,
        /// What the caller asks for.
        call: Call<K>,
    },
    /// The answer to a call.
    Answer(Verdict),
    /// The home asks its guest about keys that it lacks.
    Question(Vec<K>),
    /// The guest's answer to a question.
    Lacks {
        /// The keys of the question that it lacks too.
        keys: Vec<K>,
        /// The number of its last call.
        sent: u64,
    },
    /// The sender asks the home for an offer.
    WantHome,
    /// A founder asks whether the receiver has a role.
    Inquiry {
        /// The number of the founder's round.
        number: u64,
    },
    /// The answer of a shard without a role. Other shards do not answer an inquiry.
    Vacant {
        /// The number of the inquiry.
        number: u64,
        /// The number of the sender's last call or inquiry.
        sent: u64,
        /// The shards from which the sender would accept an offer.
        peers: Vec<S>,
    },
}
