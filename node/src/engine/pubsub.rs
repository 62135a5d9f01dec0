//! Subscriptions, and the delivery of messages (pubsub.c).

use std::collections::{BTreeMap, BTreeSet, HashMap};

use slotproof_model::{Slot, key_slot};

use super::{Call, Control, Place, ReplyMode, Server, Session};
use crate::data::glob_match;
use crate::resp::{Protocol, Reply};

/// The ids of subscribed clients, by the name of the channel or the pattern.
type Names = HashMap<Box<[u8]>, BTreeSet<u64>, ahash::RandomState>;

/// All subscriptions.
#[derive(Debug, Default)]
pub(crate) struct PubSub {
    channels: Names,
    patterns: Names,
    /// Shard channels, slot by slot.
    shard: BTreeMap<Slot, Names>,
}

/// A kind of subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Topic {
    /// A channel by name.
    Channel,
    /// All channels that match a pattern.
    Pattern,
    /// A channel that belongs to its slot.
    Shard,
}

impl Topic {
    /// The word that confirms a subscription.
    fn subscribed(self) -> &'static str {
        match self {
            Self::Channel => "subscribe",
            Self::Pattern => "psubscribe",
            Self::Shard => "ssubscribe",
        }
    }

    /// The word that confirms the end of a subscription.
    fn unsubscribed(self) -> &'static str {
        match self {
            Self::Channel => "unsubscribe",
            Self::Pattern => "punsubscribe",
            Self::Shard => "sunsubscribe",
        }
    }

    fn of(self, session: &mut Session) -> &mut BTreeSet<Box<[u8]>> {
        match self {
            Self::Channel => &mut session.subscriptions.channels,
            Self::Pattern => &mut session.subscriptions.patterns,
            Self::Shard => &mut session.subscriptions.shard,
        }
    }

    /// Returns the number of subscriptions, with which a confirmation ends.
    fn count(self, session: &Session) -> usize {
        let own = &session.subscriptions;
        match self {
            Self::Shard => own.shard.len(),
            Self::Channel | Self::Pattern => own.channels.len() + own.patterns.len(),
        }
    }
}

impl PubSub {
    fn names(&mut self, topic: Topic, name: &[u8]) -> &mut Names {
        match topic {
            Topic::Channel => &mut self.channels,
            Topic::Pattern => &mut self.patterns,
            Topic::Shard => self.shard.entry(key_slot(name)).or_default(),
        }
    }

    fn add(&mut self, topic: Topic, name: &[u8], id: u64) {
        self.names(topic, name).entry(name.into()).or_default().insert(id);
    }

    fn remove(&mut self, topic: Topic, name: &[u8], id: u64) {
        let names = self.names(topic, name);
        if let Some(ids) = names.get_mut(name) {
            ids.remove(&id);
            if ids.is_empty() {
                names.remove(name);
            }
        }
        let empty = names.is_empty();
        if topic == Topic::Shard && empty {
            self.shard.remove(&key_slot(name));
        }
    }

    /// The channels that have subscribers and match a pattern, if one is given.
    pub(crate) fn active(&self, topic: Topic, pattern: Option<&[u8]>) -> Vec<&[u8]> {
        let matches = |name: &&[u8]| pattern.is_none_or(|p| glob_match(p, name));
        match topic {
            Topic::Shard => {
                self.shard.values().flat_map(HashMap::keys).map(|n| &**n).filter(matches).collect()
            }
            _ => self.channels.keys().map(|n| &**n).filter(matches).collect(),
        }
    }

    /// Returns how many clients have subscribed to a channel or a pattern.
    pub(crate) fn subscribers(&self, topic: Topic, name: &[u8]) -> usize {
        let names = match topic {
            Topic::Shard => self.shard.get(&key_slot(name)),
            Topic::Channel => Some(&self.channels),
            Topic::Pattern => Some(&self.patterns),
        };
        names.and_then(|n| n.get(name)).map_or(0, BTreeSet::len)
    }

    /// Returns how many channels, patterns and shard channels have subscribers.
    pub(crate) fn totals(&self) -> (usize, usize, usize) {
        (self.channels.len(), self.patterns.len(), self.shard.values().map(HashMap::len).sum())
    }
}

/// A message that confirms a change of subscriptions.
fn confirmation(protocol: Protocol, word: &str, name: Option<&[u8]>, count: usize) -> Vec<u8> {
    let mut reply = Reply::new(protocol);
    reply.push(3);
    reply.bulk(word);
    match name {
        Some(name) => reply.bulk(name),
        None => reply.null(),
    }
    reply.len(count);
    reply.into_bytes()
}

impl Call<'_> {
    /// Subscribes the client, and confirms it.
    pub(crate) fn subscribe(&mut self, topic: Topic, name: &[u8]) {
        let session = &mut self.control.clients[self.client];
        if topic.of(session).insert(name.into()) {
            session.add_name(name);
            self.control.pubsub.add(topic, name, session.id);
        }
        self.confirm(topic, topic.subscribed(), Some(name));
    }

    /// Ends a subscription of the client, and confirms it.
    pub(crate) fn unsubscribe(&mut self, topic: Topic, name: &[u8]) {
        let session = &mut self.control.clients[self.client];
        if topic.of(session).remove(name) {
            session.drop_name(name);
            self.control.pubsub.remove(topic, name, session.id);
        }
        self.confirm(topic, topic.unsubscribed(), Some(name));
    }

    /// Ends all subscriptions of a kind, and confirms each. If there are none, it confirms that.
    pub(crate) fn unsubscribe_all(&mut self, topic: Topic) {
        let names = topic.of(self.session_mut()).clone();
        for name in &names {
            self.unsubscribe(topic, name);
        }
        if names.is_empty() {
            self.confirm(topic, topic.unsubscribed(), None);
        }
    }

    /// Sends a confirmation. A client that has turned replies off gets it too.
    fn confirm(&mut self, topic: Topic, word: &str, name: Option<&[u8]>) {
        let session = &mut self.control.clients[self.client];
        let message = confirmation(self.reply.protocol, word, name, topic.count(session));
        match session.reply_mode {
            ReplyMode::On => self.reply.raw(&message),
            _ => session.outbox.send(&message),
        }
    }
}

impl Control {
    /// Ends all subscriptions of a client.
    pub(super) fn end_subscriptions(&mut self, client: Place) {
        let session = &mut self.clients[client];
        let own = std::mem::take(&mut session.subscriptions);
        let all = [(Topic::Channel, own.channels), (Topic::Pattern, own.patterns), (Topic::Shard, own.shard)];
        for (topic, names) in all {
            for name in &names {
                session.drop_name(name);
                self.pubsub.remove(topic, name, session.id);
            }
        }
    }

    /// Ends shard subscriptions of slots that this node does not serve any more, and notifies each
    /// subscriber.
    pub(super) fn drop_foreign_shards(&mut self) {
        let Some(routes) = &self.routes else { return };
        let foreign: Vec<Slot> =
            self.pubsub.shard.keys().copied().filter(|&slot| !routes.serves_shard(slot)).collect();
        for slot in foreign {
            for (name, ids) in self.pubsub.shard.remove(&slot).unwrap_or_default() {
                for id in ids {
                    let Some(client) = self.clients.find(id) else { continue };
                    let session = &mut self.clients[client];
                    session.subscriptions.shard.remove(&name);
                    session.drop_name(&name);
                    let count = session.subscriptions.shard.len();
                    let word = Topic::Shard.unsubscribed();
                    session.outbox.send(&confirmation(session.outbox.protocol(), word, Some(&name), count));
                }
            }
        }
    }
}

impl Server<'_> {
    /// Delivers a message to this node's subscribers, and returns how many there are.
    pub(crate) fn deliver(&mut self, sharded: bool, channel: &[u8], message: &[u8]) -> usize {
        let mut receivers = 0;
        let pubsub = &self.control.pubsub;
        let (word, names) = match sharded {
            true => ("smessage", pubsub.shard.get(&key_slot(channel))),
            false => ("message", Some(&pubsub.channels)),
        };
        let matching: Vec<(Box<[u8]>, Vec<u64>)> = pubsub
            .patterns
            .iter()
            .filter(|(pattern, _)| !sharded && glob_match(pattern, channel))
            .map(|(pattern, ids)| (pattern.clone(), ids.iter().copied().collect()))
            .collect();
        if let Some(ids) = names.and_then(|n| n.get(channel)) {
            let ids: Vec<u64> = ids.iter().copied().collect();
            receivers += self.send_all(&ids, &[word.as_bytes(), channel, message]);
        }
        for (pattern, ids) in matching {
            receivers += self.send_all(&ids, &[b"pmessage", &pattern, channel, message]);
        }
        receivers
    }

    fn send_all(&mut self, ids: &[u64], parts: &[&[u8]]) -> usize {
        let frame = |protocol: Protocol| {
            let mut reply = Reply::new(protocol);
            reply.push(parts.len());
            parts.iter().for_each(|part| reply.bulk(part));
            reply.into_bytes()
        };
        let (mut old, mut new) = (None, None);
        for &id in ids {
            let Some(client) = self.control.clients.find(id) else { continue };
            let framed = match self.control.clients[client].outbox.protocol() {
                Protocol::Resp2 => old.get_or_insert_with(|| frame(Protocol::Resp2)),
                Protocol::Resp3 => new.get_or_insert_with(|| frame(Protocol::Resp3)),
            };
            self.send(client, framed);
        }
        ids.len()
    }

    /// Publishes what has happened to keys, to this node's subscribers (notify.c
    /// `notifyKeyspaceEvent`) and to the clients that have cached them.
    #[inline]
    pub(crate) fn publish_events(&mut self) {
        self.invalidate(None);
        let notices = self.control.limits.notices;
        if notices.by_key || notices.by_event {
            self.deliver_events();
        }
    }

    fn deliver_events(&mut self) {
        let notices = self.control.limits.notices;
        for i in 0..self.data.dbs.len() {
            for (event, key) in self.data.dbs[i].take_events() {
                if notices.by_key {
                    let channel = [format!("__keyspace@{i}__:").as_bytes(), &key].concat();
                    self.deliver(false, &channel, event.as_bytes());
                }
                if notices.by_event {
                    let channel = format!("__keyevent@{i}__:{event}");
                    self.deliver(false, channel.as_bytes(), &key);
                }
            }
        }
    }
}
