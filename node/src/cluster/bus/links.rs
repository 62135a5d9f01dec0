//! The connections of the cluster bus, by number and by the node to which they belong. A *stranger*
//! is a connection that another side has opened, and on which no known node has sent anything yet.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use slotproof_model::NodeId;
use tokio::task::AbortHandle;

use super::channel::Channel;
use super::clocks::Millis;
use super::guard::Standing;
use crate::cluster::files::reports::Greetings;

/// A connection is closed when more than this number of bytes waits for a peer that does not read
/// them.
pub(crate) const MAX_QUEUED: usize = 64 << 20;

/// A stranger may always have an unfinished frame of up to this number of bytes.
const STRANGER_SHARE: usize = 64 << 10;

/// A stranger may have a longer unfinished frame only while all strangers together have at most
/// this number of bytes.
const STRANGERS_UNREAD: usize = 256 << 20;

/// A stranger may leave answers of up to this number of bytes unread, or one answer of any length.
const STRANGER_UNSENT: usize = 256 << 10;

/// A connection, which may still be opening.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) outbound: bool,
    /// The node to which it belongs. For an inbound connection it is absent until a known node has
    /// sent something on it.
    pub(crate) peer: Option<NodeId>,
    pub(crate) opened: Millis,
    /// The number of PINGs and MEETs on it whose PONG has not arrived.
    pub(crate) unanswered: u32,
    /// The number of PONGs that have arrived on it, if it is outbound.
    pub(crate) answered: u64,
    /// Whether a client waits for one of the missing PONGs.
    pub(crate) is_awaited: bool,
    pub(crate) from_ip: Box<str>,
    pub(crate) local_ip: Box<str>,
    pub(crate) greetings: Greetings,
    pub(crate) standing: Standing,
    /// The socket, and the bytes that wait on either side.
    pub(crate) channel: Rc<Channel>,
    /// The task that reads and writes.
    pub(crate) task: Option<AbortHandle>,
}

/// All connections.
#[derive(Debug, Default)]
pub(crate) struct Links {
    all: BTreeMap<u64, Link>,
    /// Held while the frame of a stranger is handled.
    pub(crate) turn: Rc<tokio::sync::Mutex<()>>,
    outbound: HashMap<NodeId, u64>,
    inbound: HashMap<NodeId, u64>,
    next: u64,
    /// Connections that are to be closed later, each with its time.
    refused: HashMap<u64, Millis>,
    /// How many connections were closed because their peer did not read.
    pub(crate) over_limit: u64,
}

impl Links {
    pub(crate) fn add(&mut self, link: Link) -> u64 {
        self.next += 1;
        if let (true, Some(id)) = (link.outbound, link.peer) {
            self.outbound.insert(id, self.next);
        }
        self.all.insert(self.next, link);
        self.next
    }

    pub(crate) fn get(&self, number: u64) -> Option<&Link> {
        self.all.get(&number)
    }

    pub(crate) fn get_mut(&mut self, number: u64) -> Option<&mut Link> {
        self.all.get_mut(&number)
    }

    pub(crate) fn outbound(&self, id: &NodeId) -> Option<u64> {
        self.outbound.get(id).copied()
    }

    pub(crate) fn inbound(&self, id: &NodeId) -> Option<u64> {
        self.inbound.get(id).copied()
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Link)> {
        self.all.iter().map(|(number, link)| (*number, link))
    }

    /// Returns the connections that are established.
    pub(crate) fn open_channels(&self) -> Vec<(u64, Rc<Channel>)> {
        let open = self.all.iter().filter(|(_, link)| link.channel.is_open());
        open.map(|(number, link)| (*number, Rc::clone(&link.channel))).collect()
    }

    /// The memory that the connections take, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.all.values().map(|l| size_of::<Link>() + l.channel.queued.get() + l.channel.unread.get()).sum()
    }

    /// Ends a connection.
    pub(crate) fn close(&mut self, number: u64) {
        let Some(link) = self.all.remove(&number) else { return };
        if let Some(id) = link.peer {
            let side = if link.outbound { &mut self.outbound } else { &mut self.inbound };
            if side.get(&id) == Some(&number) {
                side.remove(&id);
            }
        }
        if let Some(task) = link.task {
            task.abort();
        }
    }

    /// Has a connection closed at this time, or at the earlier one that it has already.
    pub(crate) fn close_at(&mut self, number: u64, when: Millis) {
        self.refused.entry(number).or_insert(when);
    }

    /// Closes the connections whose time has come.
    pub(crate) fn close_due(&mut self, now: Millis) {
        let due: Vec<u64> =
            self.refused.extract_if(|_, when| *when <= now).map(|(number, _)| number).collect();
        due.into_iter().for_each(|number| self.close(number));
    }

    /// Makes room for one more stranger if `most` may be connected, by closing the oldest ones.
    pub(crate) fn drop_old_strangers(&mut self, most: usize) {
        let strangers: Vec<u64> = self.strangers().map(|(number, _)| number).collect();
        let surplus = (strangers.len() + 1).saturating_sub(most);
        strangers.into_iter().take(surplus).for_each(|number| self.close(number));
    }

    /// Whether a connection is a stranger.
    pub(crate) fn is_stranger(&self, number: u64) -> bool {
        self.all.get(&number).is_some_and(|l| !l.outbound && l.peer.is_none())
    }

    /// Whether a connection may keep this number of bytes that are not a whole frame yet, or that wait
    /// for a proof.
    pub(crate) fn may_hold(&self, number: u64, bytes: usize) -> bool {
        if !self.is_stranger(number) {
            return bytes <= STRANGERS_UNREAD;
        }
        bytes <= STRANGER_SHARE
            || self.strangers().map(|(_, l)| l.channel.unread.get()).sum::<usize>() <= STRANGERS_UNREAD
    }

    /// Returns the strangers, the oldest first.
    fn strangers(&self) -> impl Iterator<Item = (u64, &Link)> {
        self.all.iter().filter(|(_, l)| !l.outbound && l.peer.is_none()).map(|(number, l)| (*number, l))
    }

    /// Assigns an inbound connection to a node. An older inbound connection of that node is closed.
    pub(crate) fn assign(&mut self, number: u64, id: NodeId) {
        let Some(link) = self.all.get_mut(&number) else { return };
        link.peer = Some(id);
        if let Some(old) = self.inbound.insert(id, number)
            && old != number
        {
            self.all.remove(&old).and_then(|l| l.task).inspect(AbortHandle::abort);
        }
    }

    /// Gives an outbound connection the real name of its node, after a handshake.
    pub(crate) fn rename(&mut self, from: &NodeId, to: NodeId) {
        if let Some(number) = self.outbound.remove(from) {
            self.outbound.insert(to, number);
            if let Some(link) = self.all.get_mut(&number) {
                link.peer = Some(to);
            }
        }
    }

    /// Closes both connections of a node.
    pub(crate) fn forget(&mut self, id: &NodeId) {
        for number in [self.outbound(id), self.inbound(id)].into_iter().flatten() {
            self.close(number);
        }
    }

    /// Passes a frame to the task of a connection. Returns false if the connection does not exist
    /// any more, or is closed because too much waits on it.
    pub(crate) fn send(&mut self, number: u64, frame: Vec<u8>, limit: usize) -> bool {
        let Some(link) = self.all.get(&number) else { return false };
        let queued = link.channel.queued.get();
        let waiting = queued + frame.len();
        let stranger = !link.outbound && link.peer.is_none();
        if waiting > MAX_QUEUED.min(limit) || stranger && queued > 0 && waiting > STRANGER_UNSENT {
            self.over_limit += 1;
            self.close(number);
            return false;
        }
        link.channel.push(frame);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::MAX_STRANGERS;

    fn link(outbound: bool, peer: Option<NodeId>) -> Link {
        Link {
            outbound,
            peer,
            opened: 0,
            unanswered: 0,
            answered: 0,
            is_awaited: false,
            from_ip: Box::default(),
            local_ip: Box::default(),
            greetings: Greetings::default(),
            standing: Standing::default(),
            channel: Rc::default(),
            task: None,
        }
    }

    #[test]
    fn a_link_that_is_not_read_is_closed_at_its_limit() {
        let id = NodeId::from_seed(1);
        let mut links = Links::default();
        let number = links.add(link(true, Some(id)));
        assert!(links.send(number, vec![0; 60], 100));
        assert_eq!(links.memory(), size_of::<Link>() + 60);
        assert!(!links.send(number, vec![0; 60], 100));
        assert_eq!((links.len(), links.outbound(&id), links.over_limit), (0, None, 1));
        assert!(!links.send(number, vec![0; 1], 100), "it is gone");
        let number = links.add(link(true, Some(id)));
        assert!(!links.send(number, vec![0; MAX_QUEUED + 1], usize::MAX), "no limit is a limit too");
    }

    #[test]
    fn a_new_inbound_link_of_a_node_closes_the_old_one() {
        let id = NodeId::from_seed(1);
        let mut links = Links::default();
        let (old, new) = (links.add(link(false, None)), links.add(link(false, None)));
        links.assign(old, id);
        links.assign(new, id);
        assert_eq!((links.inbound(&id), links.len()), (Some(new), 1));
        links.assign(old, id);
        assert_eq!(links.inbound(&id), Some(new), "a closed one is not tied");
        let out = links.add(link(true, Some(id)));
        links.forget(&id);
        assert_eq!((links.len(), links.get(out).is_none()), (0, true));
    }

    #[test]
    fn a_link_follows_its_node_to_a_new_name() {
        let (from, to) = (NodeId::from_seed(1), NodeId::from_seed(2));
        let mut links = Links::default();
        let number = links.add(link(true, Some(from)));
        links.rename(&from, to);
        assert_eq!((links.outbound(&from), links.outbound(&to)), (None, Some(number)));
        assert_eq!(links.get(number).and_then(|l| l.peer), Some(to));
    }

    #[test]
    fn a_stranger_that_does_not_read_is_closed_early() {
        let mut links = Links::default();
        let number = links.add(link(false, None));
        assert!(links.send(number, vec![0; STRANGER_UNSENT + 1], usize::MAX), "one answer may be long");
        assert!(!links.send(number, vec![0; 1], usize::MAX));
        let number = links.add(link(false, None));
        assert!(links.send(number, vec![0; STRANGER_UNSENT], usize::MAX));
        links.assign(number, NodeId::from_seed(1));
        assert!(links.send(number, vec![0; 1], usize::MAX), "it is no stranger any more");
    }

    #[test]
    fn strangers_are_bounded_in_number_and_memory() {
        let mut links = Links::default();
        let known = links.add(link(false, None));
        links.assign(known, NodeId::from_seed(1));
        let first = links.add(link(false, None));
        for _ in 0..MAX_STRANGERS {
            links.drop_old_strangers(MAX_STRANGERS);
            links.add(link(false, None));
        }
        assert_eq!(links.len(), MAX_STRANGERS + 1);
        assert!(links.get(first).is_none() && links.get(known).is_some());
        let last = links.add(link(false, None));
        links.strangers().for_each(|(_, l)| l.channel.unread.set(STRANGERS_UNREAD / MAX_STRANGERS));
        assert!(links.may_hold(last, STRANGER_SHARE), "a whole heartbeat fits at any time");
        assert!(!links.may_hold(last, STRANGER_SHARE + 1));
        assert!(links.may_hold(known, STRANGER_SHARE + 1));
    }
}
