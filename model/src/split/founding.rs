//! How a slot gets its first home. ADDSLOTS alone proves nothing, because `fix` sends it during a move.
//!
//! The owner asks each shard in rounds, and only a shard without a role answers. One round is too few:
//! the home can move from a shard that answers late to one that has answered early. A shard gives up
//! a role only by a call, which raises its number. So two rounds with equal numbers show that no shard
//! had a role between them.

use std::collections::BTreeMap;

use super::{Message, Role, Shard, Split};

/// The number with which each peer has answered. A restart ends the rounds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Rounds<S> {
    pub(super) earlier: BTreeMap<S, u64>,
    pub(super) present: BTreeMap<S, u64>,
}

impl<S: Copy + Ord, K: Clone + Ord> Split<S, K> {
    pub(super) fn begin_founding(&mut self, shard: &impl Shard<S, K>) {
        if shard.peers().is_empty() {
            self.take_role(Some(Role::Sole));
        } else if self.founding.is_none() {
            self.begin_round(BTreeMap::new());
        }
    }

    fn begin_round(&mut self, earlier: BTreeMap<S, u64>) {
        self.record.sent += 1;
        self.founding = Some(Rounds { earlier, present: BTreeMap::new() });
    }

    pub(super) fn awaits_vacancy(&self, peer: S) -> bool {
        self.founding.as_ref().is_some_and(|rounds| !rounds.present.contains_key(&peer))
    }

    /// A founder is silent too, or two founders could both succeed.
    pub(super) fn answer_inquiry(&self, number: u64, shard: &impl Shard<S, K>) -> Option<Message<S, K>> {
        let is_founder = self.founding.is_some() && !mistake!(self, FounderAnswers);
        (self.record.role.is_none() && !is_founder).then(|| Message::Vacant {
            number,
            sent: self.record.sent,
            peers: shard.peers().to_vec(),
        })
    }

    pub(super) fn note_vacancy(
        &mut self,
        from: S,
        number: u64,
        sent: u64,
        peers: &[S],
        shard: &impl Shard<S, K>,
    ) {
        // A shard that only the sender knows may be the home, or may have sent it an offer.
        let is_known = |peer: &S| *peer == self.me || shard.peers().contains(peer);
        let counts = (number == self.record.sent || mistake!(self, CountsOldRound))
            && (peers.iter().all(is_known) || mistake!(self, IgnoresUnknownShards));
        let Some(rounds) = self.founding.as_mut().filter(|_| counts) else { return };
        rounds.present.entry(from).or_insert(sent);
        if shard.peers().iter().any(|peer| !rounds.present.contains_key(peer)) {
            return;
        }
        let is_unchanged = rounds.present == rounds.earlier
            || mistake!(self, FoundsAfterOneRound)
            || mistake!(self, IgnoresChangedNumbers) && !rounds.earlier.is_empty();
        let present = core::mem::take(&mut rounds.present);
        if is_unchanged { self.take_role(Some(Role::Sole)) } else { self.begin_round(present) }
    }
}
