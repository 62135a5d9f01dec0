//! Loses, delays and repeats the calls of hand-overs on the bus. All other frames pass.
//!
//! A call that is kept back follows a later frame between the same two nodes. So it can arrive on a
//! new connection, after a restart of either node, and in the next round.

use std::time::{Duration, Instant};

use slotproof_model::migration::Call;
use slotproof_model::wire;

use crate::lab::gate::Route;
use crate::lab::random::Random;

/// One of this number of calls is lost, one is late, and one is repeated.
const ONE_OF: u64 = 8;
/// The greatest number of calls that are kept back. Further ones pass.
const MAX_KEPT: usize = 1024;

/// What has happened to the calls of hand-overs on the bus.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CallCounts {
    /// The calls that have reached an open gate.
    pub sent: u64,
    /// The calls that it has dropped.
    pub lost: u64,
    /// The calls that it has delivered after later frames.
    pub late: u64,
    /// The calls that it has delivered a second time.
    pub repeated: u64,
}

impl CallCounts {
    pub(super) fn add(&mut self, other: Self) {
        self.sent += other.sent;
        self.lost += other.lost;
        self.late += other.late;
        self.repeated += other.repeated;
    }
}

/// The calls that pass the gates of a cluster.
#[derive(Debug, Default)]
pub(super) struct Calls {
    /// While this is present, calls are disturbed.
    pub(super) noise: Option<Noise>,
    pub(super) counts: CallCounts,
    kept: Vec<Kept>,
}

/// The choices for the calls of one round.
#[derive(Debug)]
pub(super) struct Noise {
    pub(super) random: Random,
    pub(super) max_delay_ms: u64,
}

#[derive(Debug)]
struct Kept {
    route: Route,
    frame: Vec<u8>,
    due: Instant,
    is_repetition: bool,
}

impl Calls {
    /// Returns the frames that are delivered in the place of this one.
    pub(super) fn deliver(&mut self, route: Route, frame: &[u8], is_call: bool, now: Instant) -> Vec<u8> {
        if is_call && !self.passes(route, frame, now) {
            return Vec::new();
        }
        let mut bytes = frame.to_vec();
        for kept in self.kept.extract_if(.., |kept| kept.route == route && kept.due <= now) {
            self.counts.repeated += u64::from(kept.is_repetition);
            self.counts.late += u64::from(!kept.is_repetition);
            bytes.extend(kept.frame);
        }
        bytes
    }

    /// Draws what happens to a call, and returns whether it is delivered now.
    fn passes(&mut self, route: Route, frame: &[u8], now: Instant) -> bool {
        self.counts.sent += 1;
        let Some(Noise { random, max_delay_ms }) = &mut self.noise else { return true };
        match random.below(ONE_OF) {
            0 => {
                self.counts.lost += 1;
                false
            }
            fate @ (1 | 2) if self.kept.len() < MAX_KEPT => {
                // Short delays reorder the calls of one ballot, and long ones outlive the records.
                let delay = Duration::from_millis(random.below(*max_delay_ms) >> (2 * random.below(4)));
                let is_repetition = fate == 2;
                self.kept.push(Kept { route, frame: frame.to_vec(), due: now + delay, is_repetition });
                is_repetition
            }
            _ => true,
        }
    }
}

/// Returns the call in a frame of the bus.
pub(super) fn call_of(frame: &[u8]) -> Option<Call> {
    wire::packet_type(frame).filter(|it| wire::TYPE_NAMES.get(usize::from(*it)) == Some(&"module"))?;
    Call::from_body(&wire::decode(frame).ok()?.body)?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counts_say_what_the_receiver_gets() {
        const HEARTBEAT: u8 = 255;
        let noise = Some(Noise { random: Random::new(1), max_delay_ms: 1000 });
        let (mut calls, now) = (Calls { noise, ..Calls::default() }, Instant::now());
        let (route, later) = (Route { gate: 1, peer: None, is_inward: true }, now + Duration::from_secs(1));
        let mut got: Vec<u8> = (0..200).flat_map(|n| calls.deliver(route, &[n], true, now)).collect();
        assert_eq!(calls.deliver(Route { gate: 2, ..route }, &[HEARTBEAT], false, later), [HEARTBEAT]);
        got.extend(calls.deliver(route, &[HEARTBEAT], false, later));
        let times = |n: u8| got.iter().filter(|it| **it == n).count();
        let is_late = |n: u8| times(n) == 1 && got.iter().take_while(|it| **it != n).any(|it| *it > n);
        let count = |is: &dyn Fn(u8) -> bool| (0..200).filter(|n| is(*n)).count() as u64;
        let (lost, late, repeated) = (count(&|n| times(n) == 0), count(&is_late), count(&|n| times(n) == 2));
        assert_eq!(calls.counts, CallCounts { sent: 200, lost, late, repeated });
        assert!(lost > 0 && late > 0 && repeated > 0);
    }
}
