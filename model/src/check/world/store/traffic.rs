//! What is under way in a world, apart from the cluster bus: the connections of jobs, and
//! the streams from masters to their replicas. A state names all of it by one number.

use super::data::Labels;
use crate::check::environment::connections::{self, EndState};
use crate::check::environment::replication::Feed;
use crate::check::explore::{Interner, Mix};
use crate::check::scenario::MAX_NODES;
use crate::check::world::World;
use crate::check::world::state::Rest;

pub(crate) type Connection = connections::Connection<Labels>;

/// The greatest number of connections, of items in one direction of a connection, and of unread
/// entries of one replica. A search that needs more is cut off.
const CAPACITY: usize = 24;

/// The connections and streams at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Traffic {
    /// The connections, sorted by the names of their jobs. Of two with one name, the older is first.
    pub(crate) connections: Vec<Connection>,
    /// For each replica that is connected to a master: its stream.
    pub(crate) feeds: [Option<Feed<Labels>>; MAX_NODES],
    /// How many more writes and deletions clients may do.
    pub(crate) writes_left: u8,
    /// The nodes that have crashed because an assertion about a job has failed, as bits.
    pub(crate) aborted: u8,
    /// The calls of hand-overs in a world with streams, each with its sender. They are sorted by sender and
    /// receiver, and then by age.
    pub(crate) calls: Vec<(u8, Given)>,
    /// The call of a hand-over that is held up. It may arrive at any moment, or never.
    pub(crate) late_call: Option<Given>,
}

impl Traffic {
    /// Returns a table in which the number 0 stands for nothing under way.
    pub(in crate::check) fn interner() -> Interner<Self, Mix> {
        let all = Interner::new();
        all.id(Self::default());
        all
    }

    /// Whether something is longer than [`CAPACITY`]. Streams with offsets have a bound of their own.
    pub(crate) fn is_beyond(&self, has_offsets: bool) -> bool {
        let inboxes = self.connections.iter().flat_map(|it| &it.ends).map(|end| end.inbox.len());
        let unread = self.feeds.iter().flatten().filter(|_| !has_offsets).map(|feed| feed.unread.len());
        inboxes.chain(unread).chain([self.connections.len()]).any(|length| length > CAPACITY)
    }

    /// Removes what no step can read, and puts the connections in order.
    fn tidy(&mut self) {
        for connection in &mut self.connections {
            let [opener, other] = &mut connection.ends;
            let is_over = connection.is_broken || opener.state == EndState::Closed;
            if other.state == EndState::Pending && other.inbox.is_empty() && is_over {
                other.state = EndState::Closed;
            }
            for end in connection.ends.iter_mut().filter(|end| end.state == EndState::Closed) {
                end.inbox.clear();
            }
            // With nothing left to lose, it makes no difference how the other end was closed.
            let is_half_closed = connection.ends.iter().any(|end| end.state == EndState::Closed);
            connection.is_broken &=
                !is_half_closed || connection.ends.iter().any(|end| !end.inbox.is_empty());
        }
        self.connections.retain(|it| it.ends.iter().any(|end| end.state != EndState::Closed));
        self.connections.sort_by_key(|it| it.job);
        self.calls.sort_by_key(|(from, call)| (*from, call.node));
    }
}

/// An input for a node: its position, and the number of the input in three bytes, which keep a step small.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Given {
    pub(crate) node: u8,
    input: [u8; 3],
}

impl Given {
    pub(crate) fn new(node: usize, input: u32) -> Self {
        Self { node: node as u8, input: [0; 3] }.with_input(input)
    }

    pub(crate) fn input(self) -> u32 {
        let [a, b, c] = self.input;
        u32::from_le_bytes([a, b, c, 0])
    }

    /// Returns this input under another number.
    pub(crate) fn with_input(self, number: u32) -> Self {
        let [a, b, c, rest] = number.to_le_bytes();
        assert_eq!(rest, 0, "the number of an input has three bytes");
        Self { input: [a, b, c], ..self }
    }
}

impl World {
    pub(crate) fn traffic(&self, s: &Rest) -> &Traffic {
        self.traffics.get(s.traffic)
    }

    pub(crate) fn change_traffic<T>(&self, s: &mut Rest, change: impl FnOnce(&mut Traffic) -> T) -> T {
        let mut traffic = self.traffic(s).clone();
        let result = change(&mut traffic);
        traffic.tidy();
        s.traffic = self.traffics.id(traffic);
        result
    }
}
