//! The keys of a run: a client changes some of them, and at the end each whole value is read.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use slotproof_model::key_slot;

use super::cases::Case;
use super::nodes::{Nodes, Role};
use super::starts::Start;
use super::subjects::Subject;
use crate::admin::resp::{Connection, Value};
use crate::lab::client::{Answer, Client};
use crate::lab::dataset::{CROWDED_TAG, Difference, Entry, Kind, Words};
use crate::lab::history::What;
use crate::lab::load::{seen, value_of};
use crate::lab::random::Random;
use crate::lab::torture::changes::{Change, FIRST, Harm, VALUE_BYTES, change, confirm, harm};

/// The hash tags of slot 0, of another slot of the source, and of a slot of each other master.
const TAGS: [&str; 4] = [CROWDED_TAG, "b", "c", "a"];
/// A string of this number of elements has 300 kB.
const ELEMENTS_ABOVE_REPLY_LIMIT: usize = 12_500;
/// Servers store no value of this number of elements compactly.
const MANY_ELEMENTS: usize = 600;
/// The number of further keys in a crowded slot. Programs usually move 10, 100 or 1,000 at a time.
const CROWD: usize = 1500;
/// The client's keys have this number of changes when the program begins.
const FIRST_CHANGES: usize = 2;
/// The client's pause while the program changes nothing.
const PAUSE: Duration = Duration::from_millis(150);

/// When the client changes a key. No write after the fault hides the loss of one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Written {
    Once,
    BeforeFault,
    AfterFault,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) number: u32,
    pub(super) tag: &'static str,
    pub(super) written: Written,
}

impl Key {
    pub(super) fn name(self) -> String {
        format!("{{{}}}{}", self.tag, self.number)
    }

    fn first_owner(self) -> Role {
        match self.tag {
            tag if tag == TAGS[2] => Role::Target,
            tag if tag == TAGS[3] => Role::Third,
            _ => Role::Source,
        }
    }
}

/// What is wrong with the keys at the end of a run.
#[derive(Clone, Debug, Default)]
pub(super) struct Losses {
    /// What a client sees.
    pub(super) harms: Vec<(Key, Harm)>,
    /// The keys that no client has changed, and that no running node stores.
    pub(super) gone: BTreeSet<Key>,
}

#[derive(Clone)]
pub(super) struct Keys {
    all: Vec<(Key, Vec<Change>)>,
    /// The position at which the further keys of a crowded slot begin.
    crowd: usize,
    has_large_values: bool,
}

impl Keys {
    pub(super) fn new(case: &Case) -> Self {
        // The numbers of each tag, in the order of `Written`. Slot 0 takes two batches, whatever the
        // client deletes. In a rebalance the second one has grown. A restore needs a cluster that no client writes to.
        let counts: &[[usize; 3]] = match case.subject {
            Subject::Create => &[],
            Subject::Restore => &[[Kind::ALL.len() - 2, 0, 0], [1, 0, 0], [1, 0, 0]],
            Subject::Rebalance => &[[22, 3, 3], [2, 1, 1], [2, 1, 1]],
            subject if subject.heals() => &[[12, 3, 3], [2, 1, 1], [2, 1, 1], [2, 1, 1]],
            _ => &[[12, 3, 3], [2, 1, 1], [2, 1, 1]],
        };
        let mut all = Vec::new();
        for (tag, counts) in TAGS.into_iter().zip(counts) {
            for (written, count) in
                [Written::Once, Written::BeforeFault, Written::AfterFault].into_iter().zip(*counts)
            {
                for _ in 0..count {
                    all.push((Key { number: all.len() as u32, tag, written }, vec![FIRST]));
                }
            }
        }
        let crowd = all.len();
        if case.start == Start::CrowdedSlot {
            let key = |number| Key { number: number as u32, tag: TAGS[0], written: Written::Once };
            all.extend((crowd..crowd + CROWD).map(|number| (key(number), vec![FIRST])));
        }
        debug_assert_eq!(key_slot(TAGS[0].as_bytes()).index(), 0);
        Self { all, crowd, has_large_values: case.start == Start::ReplyLimit }
    }

    pub(super) fn fill(&self, nodes: &Nodes) -> io::Result<()> {
        let (few, crowd) = self.all.split_at(self.crowd);
        few.iter().try_for_each(|(key, _)| self.write(nodes, *key, 0))?;
        if !crowd.is_empty() {
            // In one pipeline, the writes share their waits for the disk.
            let writes = crowd.iter().filter_map(|(key, _)| self.entry(*key)).flat_map(|it| it.writes());
            let (writes, mut owner) = (Vec::from_iter(writes), nodes.node(Role::Source).connect()?);
            writes.iter().for_each(|words| owner.push(words));
            owner.flush()?;
            owner.read_all(writes.len())?.into_iter().try_for_each(|reply| reply.ok().map(drop))?;
        }
        Self::touch_all(nodes)
    }

    /// Gives the client's keys a confirmed write that no snapshot has. So a run without a program
    /// loses the same keys by a restart, however short it is.
    pub(super) fn overwrite(&mut self, nodes: &Nodes) -> io::Result<()> {
        for at in 0..self.all.len() {
            if self.all[at].0.written != Written::Once {
                self.write(nodes, self.all[at].0, 1)?;
                self.all[at].1.push(FIRST);
            }
        }
        Self::touch_all(nodes)
    }

    /// Returns the value of a key that the client leaves alone. These keys have each kind in turn. In
    /// the second turn they are large, which gives slot 0 an uneven hash and a long list.
    fn entry(&self, key: Key) -> Option<Entry> {
        let (number, kinds) = (key.number as usize, Kind::ALL.len());
        let (kind, elements) = match Kind::ALL[number % kinds] {
            _ if number >= self.crowd => (Kind::String, 1),
            _ if self.has_large_values && number < 2 => (Kind::String, ELEMENTS_ABOVE_REPLY_LIMIT),
            kind if number / kinds == 1 && kind != Kind::Stream => (kind, MANY_ELEMENTS),
            kind => (kind, 3),
        };
        (key.written == Written::Once).then(|| Entry::new(key.name(), kind, elements, number % 3 == 1))
    }

    fn write(&self, nodes: &Nodes, key: Key, version: u32) -> io::Result<()> {
        let set = || vec![vec!["SET".into(), key.name().into(), value_of(key.number, version, VALUE_BYTES)]];
        let mut owner = nodes.node(key.first_owner()).connect()?;
        self.entry(key).map_or_else(set, |it| it.writes()).iter().try_for_each(|it| owner.ask(it).map(drop))
    }

    fn touch_all(nodes: &Nodes) -> io::Result<()> {
        [Role::Source, Role::Target, Role::Third].into_iter().try_for_each(|it| Self::touch(nodes, it))
    }

    /// Waits until the replica of a master has all its writes, if it has a replica.
    pub(super) fn touch(nodes: &Nodes, master: Role) -> io::Result<()> {
        let (key, replica) = match master {
            Role::Target => (TAGS[2], Role::TargetReplica),
            Role::Third => (TAGS[3], Role::ThirdReplica),
            _ => (TAGS[1], Role::SourceReplica),
        };
        if !nodes.roles().any(|it| it == replica) {
            return Ok(());
        }
        let mut connection = nodes.node(master).connect()?;
        connection.ask(&["SET", key, ""])?;
        connection.ask(&["DEL", key])?;
        confirm(&mut connection)
    }

    /// Moves half of the keys of the open slot 0 to the target. The further keys of a crowded slot stay.
    pub(super) fn move_some(&self, nodes: &Nodes) -> io::Result<()> {
        let (host, port) = (nodes.host(Role::Target), nodes.port(Role::Target));
        for (key, _) in self.all[..self.crowd].iter().filter(|(key, _)| key.tag == TAGS[0]).step_by(2) {
            nodes.node(Role::Source).ask(&format!("MIGRATE {host} {port} {} 0 9000", key.name()))?;
        }
        Self::touch_all(nodes)
    }

    /// Changes a key after each pause and each signal, until the signals end.
    pub(super) fn keep_changing(
        &mut self,
        mut client: Client,
        signals: &Receiver<()>,
        has_struck: &AtomicBool,
    ) {
        let mut random = Random::new(1);
        while signals.recv_timeout(PAUSE) != Err(RecvTimeoutError::Disconnected) {
            let now =
                if has_struck.load(Ordering::SeqCst) { Written::AfterFault } else { Written::BeforeFault };
            let mut due: Vec<_> = self.all.iter_mut().filter(|(key, _)| key.written == now).collect();
            let at = random.below(due.len() as u64) as usize;
            if let Some((key, changes)) = due.get_mut(at) {
                change(changes, &mut client, key.number, key.name().as_bytes(), random.below(4) == 0);
            }
        }
    }

    /// Reads each key as a client does, and looks for its copies.
    pub(super) fn read(&self, nodes: &Nodes) -> io::Result<Losses> {
        let mut losses = Losses::default();
        let mut client = nodes.client()?;
        for (key, changes) in &self.all {
            // Each key of a slot that no node serves would take a time limit.
            let is_down = losses
                .harms
                .last()
                .is_some_and(|(last, harm)| last.number as usize >= self.crowd && *harm == Harm::Unreadable);
            if is_down {
                losses.harms.push((*key, Harm::Unreadable));
                continue;
            }
            let harm = self.examine(*key, changes, |words| match client.call(key.name().as_bytes(), words) {
                // These errors describe the value.
                Answer::Refused(e) if e.starts_with("WRONGTYPE") || e.starts_with("NOGROUP") => {
                    Ok(Value::Error(e))
                }
                answer => answer.done(),
            });
            let harm = harm.unwrap_or(Some(Harm::Unreadable));
            losses.harms.extend(harm.map(|harm| (*key, harm)));
        }
        if !losses.harms.is_empty() {
            let stored = self.stored_at(nodes, nodes.answering())?;
            let missed = losses.harms.iter().map(|(key, _)| *key);
            losses.gone =
                missed.filter(|key| key.written == Written::Once && !stored.contains(key)).collect();
        }
        Ok(losses)
    }

    /// Returns the keys that none of these servers has as they were when the program began, or later.
    pub(super) fn read_copies(&self, servers: &mut [Connection]) -> io::Result<Vec<(Key, Harm)>> {
        let mut harms = Vec::new();
        for (key, changes) in &self.all {
            let mut changes = changes.clone();
            changes.iter_mut().skip(FIRST_CHANGES).for_each(|it| *it = it.optional());
            let found = servers.iter_mut().map(|it| self.examine(*key, &changes, |words| it.call(words)));
            let found = found.collect::<io::Result<Vec<_>>>()?;
            if !found.contains(&None) {
                harms.push((*key, found.into_iter().flatten().max().unwrap_or(Harm::Lost)));
            }
        }
        Ok(harms)
    }

    /// Reads the whole value of a key through `ask`, and returns what is wrong with it.
    fn examine(
        &self,
        key: Key,
        changes: &[Change],
        mut ask: impl FnMut(&Words) -> io::Result<Value>,
    ) -> io::Result<Option<Harm>> {
        if let Some(entry) = self.entry(key) {
            let replies = entry.reads().iter().map(ask).collect::<io::Result<Vec<_>>>()?;
            return Ok(entry.difference(&replies).map(|difference| match difference {
                Difference::Missing => Harm::Lost,
                Difference::Value => Harm::OtherValue,
                Difference::Expiry => Harm::OtherExpiry,
            }));
        }
        let value = ask(&vec!["GET".into(), key.name().into()])?;
        let is_whole = |version| value == Value::Bulk(value_of(key.number, version, VALUE_BYTES));
        Ok(match seen(key.number, &value) {
            found @ What::Read(version) if version.is_none_or(is_whole) => harm(changes, found),
            _ => Some(Harm::OtherValue),
        })
    }

    /// Returns the keys that this node stores, and no other node that answers.
    pub(super) fn only_at(&self, nodes: &Nodes, holder: Role) -> io::Result<BTreeSet<Key>> {
        let own = self.stored_at(nodes, nodes.answering().filter(|it| *it == holder))?;
        let others = nodes.answering().filter(|it| *it != holder && !own.is_empty());
        Ok(&own - &self.stored_at(nodes, others)?)
    }

    fn stored_at(&self, nodes: &Nodes, roles: impl Iterator<Item = Role>) -> io::Result<BTreeSet<Key>> {
        let mut names = BTreeSet::new();
        for role in roles {
            names.extend(stored_names(&mut nodes.node(role).connect()?)?);
        }
        Ok(self.all.iter().map(|(key, _)| *key).filter(|key| names.contains(&key.name())).collect())
    }
}

/// Each server hides the keys of foreign slots from some commands, so this asks in two ways.
fn stored_names(node: &mut Connection) -> io::Result<Vec<String>> {
    node.push(&["KEYS", "*"]);
    for tag in TAGS {
        let slot = key_slot(tag.as_bytes()).index().to_string();
        node.push(&["CLUSTER", "GETKEYSINSLOT", &slot, &(2 * CROWD).to_string()]);
    }
    node.flush()?;
    let names = |reply| if let Value::Array(names) = reply { names } else { Vec::new() };
    Ok(node.read_all(1 + TAGS.len())?.into_iter().flat_map(names).filter_map(|name| name.text()).collect())
}
