//! Keys that are in the files of all nodes of their shard before a move. No fault excuses a change of
//! them, so each node of the owner's shard must have exactly their values afterwards.

use std::io;

use slotproof_model::key_slot;

use super::moves::Moves;
use crate::admin::resp::Value;
use crate::lab::client::{Client, Request};
use crate::lab::cluster::{Cluster, wait_for};
use crate::lab::random::Random;

/// The number of strings. In each round another third of them is deleted.
const STRINGS: usize = 480;
/// A collection of this size has more than 1 MiB, so that jobs and snapshots take it in parts.
pub(super) const ELEMENTS: usize = 140;
const ELEMENT_BYTES: usize = 8 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    String,
    List,
    Hash,
    Set,
    SortedSet,
}

#[derive(Debug)]
struct Key {
    name: String,
    kind: Kind,
    /// The words of its value, as the command takes them that writes it. A deleted key has none.
    words: Vec<Vec<u8>>,
}

/// The saved keys of a round: strings in all shards, and two large collections that are to move.
#[derive(Debug)]
pub(super) struct SavedKeys {
    keys: Vec<Key>,
    /// The name of the large list. Elements may be appended to it.
    pub(super) list: String,
}

impl SavedKeys {
    /// Chooses values that no earlier round had.
    pub(super) fn draw(moves: &Moves, random: &mut Random) -> Self {
        let stamp = random.bits();
        let string = |n| {
            let words = if random.below(3) == 0 { vec![] } else { vec![format!("{n}:{stamp}").into_bytes()] };
            Key { name: format!("saved:{n}"), kind: Kind::String, words }
        };
        let mut keys: Vec<Key> = (0..STRINGS).map(string).collect();
        let other = [Kind::Hash, Kind::Set, Kind::SortedSet][random.below(3) as usize];
        let [list, other] =
            [Kind::List, other].map(|kind| Key::large(moves.key(&format!("{kind:?}:{stamp}")), kind));
        let name = list.name.clone();
        keys.extend([list, other]);
        Self { keys, list: name }
    }

    pub(super) fn count(&self) -> usize {
        self.keys.len()
    }

    /// Writes the keys at their masters.
    pub(super) fn write(&self, nodes: &[String]) -> io::Result<()> {
        send(nodes, &self.keys.iter().flat_map(Key::writes).collect::<Vec<_>>())
    }

    /// Deletes the large collections.
    pub(super) fn delete_large(&mut self, nodes: &[String]) -> io::Result<()> {
        let large = &mut self.keys[STRINGS..];
        large.iter_mut().for_each(|key| key.words.clear());
        send(nodes, &large.iter().flat_map(Key::writes).collect::<Vec<_>>())
    }

    /// Reads each key at each node of its shard, and returns a sentence for each wrong value.
    pub(super) fn check(&self, cluster: &Cluster, copies: usize) -> io::Result<Vec<String>> {
        let mut wrong = Vec::new();
        wait_for("each node of a shard answers for its saved keys", || {
            wrong.clear();
            let mut answers = vec![0; self.keys.len()];
            for (at, node) in cluster.nodes.iter().enumerate() {
                let mut connection = node.connect()?;
                connection.ask(&["READONLY"])?;
                self.keys.iter().for_each(|key| connection.push(&key.read()));
                connection.flush()?;
                for (key, answers) in self.keys.iter().zip(&mut answers) {
                    match connection.read()? {
                        Value::Error(e) if e.starts_with("MOVED ") => {}
                        reply => {
                            *answers += 1;
                            wrong.extend(key.fault(reply.ok()?).map(|text| format!("at node {at}, {text}")));
                        }
                    }
                }
            }
            Ok(answers.iter().all(|n| *n == copies))
        })?;
        Ok(wrong)
    }
}

/// Sends requests that can be repeated. On a busy machine a master may be replaced meanwhile.
fn send(nodes: &[String], requests: &[Request]) -> io::Result<()> {
    wait_for("the masters accept writes", || Client::new(nodes)?.pipeline(requests).map(|_| true))
}

impl Key {
    fn large(name: String, kind: Kind) -> Self {
        let element = |n: usize| {
            let long = format!("{n:07},").repeat(ELEMENT_BYTES / 8).into_bytes();
            if matches!(kind, Kind::Hash | Kind::SortedSet) {
                vec![n.to_string().into_bytes(), long]
            } else {
                vec![long]
            }
        };
        Self { name, kind, words: (0..ELEMENTS).flat_map(element).collect() }
    }

    fn writes(&self) -> Vec<Request> {
        let name = self.name.as_bytes();
        let request = |command: &str, words: &[Vec<u8>]| {
            (name.to_vec(), [&[command.into(), name.to_vec()], words].concat())
        };
        let command = match self.kind {
            _ if self.words.is_empty() => return vec![request("DEL", &[])],
            Kind::String => return vec![request("SET", &self.words)],
            Kind::List => "RPUSH",
            Kind::Hash => "HSET",
            Kind::Set => "SADD",
            Kind::SortedSet => "ZADD",
        };
        vec![request("DEL", &[]), request(command, &self.words)]
    }

    fn read(&self) -> Vec<String> {
        let name = &self.name;
        let line = match self.kind {
            Kind::String => format!("GET {name}"),
            Kind::List => format!("LRANGE {name} 0 -1"),
            Kind::Hash => format!("HGETALL {name}"),
            Kind::Set => format!("SMEMBERS {name}"),
            Kind::SortedSet => format!("ZRANGE {name} 0 -1 WITHSCORES"),
        };
        line.split(' ').map(Into::into).collect()
    }

    /// Says what is wrong with a reply to [`Self::read`].
    fn fault(&self, reply: Value) -> Option<String> {
        let items = if let Value::Array(items) = reply { items } else { vec![reply] };
        let bytes = |item| if let Value::Bulk(bytes) = item { Some(bytes) } else { None };
        let mut found: Vec<Vec<u8>> = items.into_iter().filter_map(bytes).collect();
        match self.kind {
            // Appended elements are short.
            Kind::List if !self.words.is_empty() => {
                while found.pop_if(|it| it.len() < ELEMENT_BYTES).is_some() {}
            }
            Kind::String | Kind::List => {}
            Kind::Set => found.sort_unstable(),
            Kind::Hash => found.as_chunks_mut::<2>().0.sort_unstable_by(|a, b| a[1].cmp(&b[1])),
            Kind::SortedSet => found.chunks_mut(2).for_each(<[_]>::reverse),
        }
        let what = match (self.words.len(), found.len()) {
            _ if found == self.words => return None,
            (0, _) => "was deleted, and is back".into(),
            (_, 0) => "is lost".into(),
            (saved, found) if saved != found => format!("has {found} parts, and had {saved}"),
            _ => "has another value".into(),
        };
        Some(format!("the saved key {} of slot {} {what}", self.name, key_slot(self.name.as_bytes())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collection_must_be_there_whole_and_once() {
        let reply =
            |parts: &[&[Vec<u8>]]| Value::Array(parts.concat().into_iter().map(Value::Bulk).collect());
        let (mut list, hash) = (Key::large("l".into(), Kind::List), Key::large("h".into(), Kind::Hash));
        let (saved, appended) = (list.words.clone(), [b"1".to_vec()]);
        assert_eq!(list.fault(reply(&[&saved, &appended])), None);
        assert_eq!(hash.fault(reply(&[&hash.words[2..], &hash.words[..2]])), None);
        assert!(hash.fault(reply(&[&hash.words[2..]])).is_some());
        for wrong in [&[&saved[1..]][..], &[&saved, &saved], &[&saved[1..], &saved[..1]], &[&appended], &[]] {
            assert!(list.fault(reply(wrong)).is_some());
        }
        list.words.clear();
        assert_eq!(list.fault(reply(&[])), None);
        assert!(list.fault(reply(&[&appended])).is_some_and(|text| text.ends_with("is back")));
    }
}
