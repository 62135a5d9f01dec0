//! Stores a state as two numbers: one for the messages under way, and one for the rest.

use super::messages::Messages;
use crate::check::explore::{Pair, Parts};
use crate::check::world::World;
use crate::check::world::state::{Rest, WorldState};

/// The parts of a state, as [`Parts`] numbers them.
pub(crate) const REST: usize = 0;
pub(crate) const MESSAGES: usize = 1;

impl World {
    /// Returns the pair of numbers that stands for a state.
    pub(crate) fn pair_of(&self, parts: &Parts, state: &WorldState) -> Pair {
        Pair::new(
            self.number_of_rest(parts, &state.rest, &mut Vec::new()),
            number_of_messages(parts, &state.messages),
        )
    }

    /// Returns the state with this pair of numbers.
    pub(crate) fn state_of(&self, parts: &Parts, pair: Pair) -> WorldState {
        let [rest, messages] = pair.halves();
        WorldState { rest: self.rest(parts, rest), messages: messages_of(parts, messages) }
    }

    pub(crate) fn rest(&self, parts: &Parts, number: u32) -> Rest {
        Rest::decode(parts.get(REST, number), self.shape)
    }

    /// Returns the number of a rest. A new encoding is decoded as a test, because an encoding that
    /// loses something would merge different states.
    pub(crate) fn number_of_rest(&self, parts: &Parts, rest: &Rest, bytes: &mut Vec<u8>) -> u32 {
        bytes.clear();
        rest.encode(self.shape, bytes);
        parts.known(REST, bytes).unwrap_or_else(|| {
            let read = Rest::decode(bytes, self.shape);
            assert!(read == *rest, "encoding lost something: {rest:?} came back as {read:?}");
            parts.number(REST, bytes)
        })
    }
}

pub(crate) fn number_of_messages(parts: &Parts, messages: &Messages) -> u32 {
    let mut bytes = Vec::with_capacity(64);
    messages.encode(&mut bytes);
    parts.known(MESSAGES, &bytes).unwrap_or_else(|| {
        let read = Messages::decode(&bytes);
        assert!(read == *messages, "encoding lost something: {messages:?} came back as {read:?}");
        parts.number(MESSAGES, &bytes)
    })
}

pub(crate) fn messages_of(parts: &Parts, number: u32) -> Messages {
    Messages::decode(parts.get(MESSAGES, number))
}
