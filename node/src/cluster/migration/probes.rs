//! Finds the moment at which the freeze of a hand-over will be short.
//!
//! The source sends a *probe* behind its writes. The target answers when it has executed them, and its
//! replicas and its append-only file have them. The replicas of the source have to get that far too. So
//! a round takes about as long as a freeze would, wherever the writes wait. Each round carries the writes
//! that came during the one before, so rounds get shorter while the link is faster than the writes.

use crate::cluster::bus::clocks::Millis;

/// No further round is worth its time after one that was this short, or that leaves so few bytes.
const SHORT_MS: Millis = 20;
const FEW_BYTES: u64 = 4096;
/// The longest round after which the slots may be frozen.
const LONGEST_MS: Millis = 1000;
/// A job fails after this number of rounds in a row of which none was the shortest so far.
const MOST_IN_VAIN: u32 = 16;

/// The rounds of one export.
#[derive(Debug, Default)]
pub(super) struct Probes {
    /// The number of the last probe, and how many bytes the stream had before it.
    pub(super) sent: u64,
    pub(super) sent_at: u64,
    /// The last number that the target has answered. It sends 0 unasked, unless it knows no probes.
    pub(super) answered: Option<u64>,
    shortest_ms: Option<Millis>,
    in_vain: u32,
}

/// What follows from a round.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Lag {
    Small,
    Large,
    Lasting,
}

impl Probes {
    /// Judges a round during which clients have written `bytes`. A distant target or a slow disk allows
    /// no short round, so the limit doubles with each round that gains nothing.
    pub(super) fn end_round(&mut self, took_ms: Millis, bytes: u64) -> Lag {
        match self.shortest_ms {
            Some(shortest) if shortest <= took_ms => self.in_vain += 1,
            _ => (self.shortest_ms, self.in_vain) = (Some(took_ms), 0),
        }
        match () {
            () if self.in_vain >= MOST_IN_VAIN => Lag::Lasting,
            () if bytes <= FEW_BYTES || took_ms <= LONGEST_MS.min(SHORT_MS << self.in_vain) => Lag::Small,
            () => Lag::Large,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first verdict that ends the rounds, and the length of the last round.
    fn end_of(first_ms: Millis, next: fn(Millis) -> Millis) -> Option<(Lag, Millis)> {
        let (mut probes, rounds) =
            (Probes::default(), std::iter::successors(Some(first_ms), |ms| Some(next(*ms))));
        rounds.take(2000).map(|ms| (probes.end_round(ms, 1 << 20), ms)).find(|(lag, _)| *lag != Lag::Large)
    }

    #[test]
    fn rounds_go_on_as_long_as_they_get_shorter() {
        assert_eq!(end_of(60_000, |ms| ms * 99 / 100), Some((Lag::Small, 20)));
        assert_eq!(end_of(60_000, |ms| ms / 2 + 150), Some((Lag::Small, 300)));
        assert_eq!(end_of(2000, |ms| ms + 1), Some((Lag::Lasting, 2016)));
        assert_eq!(Probes::default().end_round(60_000, 0), Lag::Small);
    }
}
