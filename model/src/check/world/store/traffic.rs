//! What is under way in a world with jobs, apart from the cluster bus: the connections of jobs, and
//! the streams from masters to their replicas. A state names all of it by one number.

use crate::check::explore::Interner;
use crate::check::scenario::MAX_NODES;
use crate::check::world::World;
use crate::check::world::events::calls::Given;
use crate::check::world::state::{Label, Rest};
use crate::migration::{JobName, Message, Notice};
use crate::types::slot::SlotSet;

/// The greatest number of connections, of items in one direction of a connection, and of unread
/// entries of one replica. A search that needs more is cut off.
const CAPACITY: usize = 24;

/// The connections and streams at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Traffic {
    /// The connections, sorted by the names of their jobs. Of two with one name, the older is first.
    pub(crate) connections: Vec<Connection>,
    /// For each replica that is connected to a master: its stream.
    pub(crate) feeds: [Option<Feed>; MAX_NODES],
    /// How many more writes and deletions clients may do.
    pub(crate) writes_left: u8,
    /// The nodes that have crashed because an assertion about a job has failed, as bits.
    pub(crate) aborted: u8,
    /// The call of a hand-over that is held up. It may arrive at any moment, or never.
    pub(crate) late_call: Option<Given>,
}

/// A connection that a job has opened.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Connection {
    pub(crate) job: JobName,
    /// The end that has opened the connection, and the other one.
    pub(crate) ends: [End; 2],
    /// Whether it was closed by a fault. Items that were sent before may then be lost.
    pub(crate) is_broken: bool,
}

/// One end of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct End {
    pub(crate) node: u8,
    pub(crate) state: EndState,
    /// What is on its way to this end, the oldest item first.
    pub(crate) inbox: Vec<Item>,
}

/// What a node knows of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum EndState {
    /// It has not read the first message yet.
    Pending,
    /// The connection belongs to one of its jobs.
    Open,
    Closed,
}

/// What travels on the connection of a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum Item {
    /// A key of the snapshot, or a later write. [`Label::None`] is a deletion.
    Key {
        key: u8,
        label: Label,
    },
    Message(Message),
}

/// The replication stream of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) struct Feed {
    pub(crate) master: u8,
    /// The entries that the replica has not executed yet, the oldest first.
    pub(crate) unread: Vec<Entry>,
}

/// An entry of a replication stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum Entry {
    /// A write, or with [`Label::None`] a deletion. With `is_last`, it is the last acknowledged change
    /// of the key, and this master has acknowledged it. Only S6m needs that.
    Key {
        key: u8,
        label: Label,
        is_last: bool,
    },
    Trim(SlotSet),
    Notice(Notice),
}

impl Traffic {
    /// Returns a table in which the number 0 stands for nothing under way.
    pub(in crate::check) fn interner() -> Interner<Self> {
        let all = Interner::new();
        all.id(Self::default());
        all
    }

    /// Returns the connection of a job at a node, with the position of the node's end.
    pub(crate) fn end_of(&self, node: usize, job: JobName) -> Option<(usize, usize)> {
        let is_it = |end: &End| usize::from(end.node) == node && end.state == EndState::Open;
        let mut named = self.connections.iter().enumerate().filter(|(_, it)| it.job == job);
        named.find_map(|(n, it)| Some((n, it.ends.iter().position(is_it)?)))
    }

    /// Sends an item on the connection of a job, if the node has one.
    pub(crate) fn send(&mut self, node: usize, job: JobName, item: Item) {
        if let Some((n, end)) = self.end_of(node, job) {
            self.connections[n].ends[1 - end].inbox.push(item);
        }
    }

    /// Closes a node's end of the connection of a job, if it has one.
    pub(crate) fn close(&mut self, node: usize, job: JobName) {
        if let Some((n, end)) = self.end_of(node, job) {
            self.connections[n].ends[end].state = EndState::Closed;
        }
    }

    /// Appends an entry to the stream of each replica that is connected to a node.
    pub(crate) fn propagate(&mut self, master: usize, entry: &Entry) {
        self.feeds_of(master).for_each(|feed| feed.unread.push(entry.clone()));
    }

    pub(crate) fn feeds_of(&mut self, master: usize) -> impl Iterator<Item = &mut Feed> {
        self.feeds.iter_mut().flatten().filter(move |feed| usize::from(feed.master) == master)
    }

    /// Ends the streams of all replicas that are connected to a node.
    pub(crate) fn disconnect_replicas(&mut self, master: usize) {
        self.feeds.iter_mut().for_each(|feed| drop(feed.take_if(|it| usize::from(it.master) == master)));
    }

    /// Changes the label of each copy of a key that is under way. None of them is the last change of
    /// the key afterwards.
    pub(crate) fn relabel(&mut self, of: usize, new: impl Fn(Label) -> Label) {
        let inboxes = self.connections.iter_mut().flat_map(|it| &mut it.ends).flat_map(|end| &mut end.inbox);
        for item in inboxes {
            if let Item::Key { key, label } = item
                && usize::from(*key) == of
            {
                *label = new(*label);
            }
        }
        for entry in self.feeds.iter_mut().flatten().flat_map(|feed| &mut feed.unread) {
            if let Entry::Key { key, label, is_last } = entry
                && usize::from(*key) == of
            {
                (*label, *is_last) = (new(*label), false);
            }
        }
    }

    /// Whether something is longer than [`CAPACITY`].
    pub(crate) fn is_beyond(&self) -> bool {
        let inboxes = self.connections.iter().flat_map(|it| &it.ends).map(|end| end.inbox.len());
        let unread = self.feeds.iter().flatten().map(|feed| feed.unread.len());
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
    }
}

impl Connection {
    /// Whether the node at this end can notice now that the connection is gone.
    pub(crate) fn is_gone_for(&self, end: usize) -> bool {
        let (here, there) = (&self.ends[end], &self.ends[1 - end]);
        here.state != EndState::Closed
            && (self.is_broken || there.state == EndState::Closed && here.inbox.is_empty())
    }

    /// Whether both nodes may still send, and all of it arrives.
    pub(crate) fn is_whole(&self) -> bool {
        !self.is_broken && self.ends.iter().all(|end| end.state != EndState::Closed)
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
