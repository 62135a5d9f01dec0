//! One instance of Paxos, as one voter sees it. The owner of the state saves it, sends the messages, and
//! knows which sets of voters are a quorum.

use std::collections::BTreeSet;

use crate::config::Config;
use crate::protocol::step::mutation;
use crate::types::id::NodeId;
use crate::vocabulary::ballot::{Lead, Proposal, ROUND};

/// What a voter tells a leader.
pub(crate) enum Answer<V> {
    /// It has promised this later ballot.
    Refused(u64),
    /// The promise, with the last proposal that it has accepted.
    Promise(Option<Proposal<V>>),
    Accepted,
}

/// The state of a voter. It is borrowed, because its fields have fixed places in the formats of their owners.
pub(crate) struct Ballots<'a, V> {
    /// The voter takes part in no ballot below this one. If it leads a ballot, it is this one.
    pub(crate) promised: &'a mut u64,
    pub(crate) accepted: &'a mut Option<Proposal<V>>,
    /// A restart loses this field and the next one.
    pub(crate) lead: &'a mut Option<Lead<V>>,
    /// The voters that have answered the current request of the leader.
    pub(crate) heard: &'a mut BTreeSet<NodeId>,
}

impl<V: Clone + Ord> Ballots<'_, V> {
    /// Begins the ballot with this place in the next round, and returns it. The caller saves the promise.
    pub(crate) fn begin(self, place: usize) -> Option<u64> {
        let ballot = (*self.promised / ROUND + 1).checked_mul(ROUND)? + place as u64;
        (*self.promised, *self.lead) = (ballot, Some(Lead::Preparing(None)));
        self.heard.clear();
        Some(ballot)
    }

    /// Answers a leader that asks for a promise, or with `proposal` for a vote. Also returns whether the
    /// state has changed, which must be durable before the answer leaves.
    pub(crate) fn answer(self, ballot: u64, proposal: Option<V>, config: &Config) -> (Answer<V>, bool) {
        let is_vote = proposal.is_some();
        // A vote below a promise could choose a value that the later leader has not heard of.
        if ballot < *self.promised && !(is_vote && mutation!(config, BreaksPromise)) {
            return (Answer::Refused(*self.promised), false);
        }
        let vote = proposal.map(|value| (ballot, value));
        let has_changed = is_vote && vote != *self.accepted;
        *self.accepted = vote.or(self.accepted.take());
        let answer = if is_vote { Answer::Accepted } else { Answer::Promise(self.accepted.clone()) };
        (answer, self.promise(ballot) || has_changed)
    }

    /// Gives my ballot up for a later one, which I promise. Returns whether that has happened.
    pub(crate) fn give_way(self, ballot: u64) -> bool {
        self.lead.is_some() && self.promise(ballot)
    }

    fn promise(self, ballot: u64) -> bool {
        let is_later = *self.promised < ballot;
        if is_later {
            (*self.promised, *self.lead) = (ballot, None);
            self.heard.clear();
        }
        is_later
    }

    /// Counts a promise for my ballot. Returns `None` if I collect no such promises. Otherwise it returns
    /// the value that I must propose after a quorum, because it may have been chosen, if there is one.
    pub(crate) fn count_promise(
        self,
        voter: NodeId,
        ballot: u64,
        accepted: Option<Proposal<V>>,
        config: &Config,
    ) -> Option<Option<V>> {
        let Some(Lead::Preparing(latest)) = self.lead.as_mut().filter(|_| *self.promised == ballot) else {
            return None;
        };
        *latest = latest.take().max(accepted).filter(|_| !mutation!(config, IgnoresAcceptedMove));
        self.heard.insert(voter);
        Some(latest.as_ref().map(|(_, value)| value.clone()))
    }

    /// Proposes a value in my ballot, accepts it, and returns the ballot. The caller saves the vote.
    pub(crate) fn propose(self, value: V) -> u64 {
        (*self.accepted, *self.lead) = (Some((*self.promised, value)), Some(Lead::Proposing));
        self.heard.clear();
        *self.promised
    }

    /// Counts a vote in my ballot. Returns the value that a quorum chooses, or `None` if I collect no such
    /// votes.
    pub(crate) fn count_vote(self, voter: NodeId, ballot: u64) -> Option<V> {
        let is_asked = *self.promised == ballot && *self.lead == Some(Lead::Proposing);
        let (_, value) = self.accepted.as_ref().filter(|_| is_asked)?;
        self.heard.insert(voter);
        Some(value.clone())
    }
}

/// Returns how long a node that has promised this ballot waits for the outcome, in milliseconds. Safety does
/// not depend on it.
///
/// It doubles with each round of ballots after the first. Otherwise leaders would keep outbidding each other
/// wherever a ballot takes longer. The limit follows the node timeout, because an election waits this long
/// for a dead leader.
pub(crate) fn patience_ms(promised: u64, node_timeout_ms: u64) -> u64 {
    let doublings = (promised / ROUND).saturating_sub(1).min(4);
    let limit = 2 * node_timeout_ms.clamp(1_000, 4_000);
    ((node_timeout_ms / 4).clamp(500, 2_000) << doublings).min(limit)
}
