//! The keys of a run: a client changes some of them, and at the end each one is read.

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
use crate::lab::client::Client;
use crate::lab::load::{seen, value_of};
use crate::lab::random::Random;
use crate::lab::torture::changes::{Change, FIRST, Harm, VALUE_BYTES, change, confirm, harm};

/// The hash tags of slot 0, of another slot of the source, and of a slot of the target.
const TAGS: [&str; 3] = ["3560", "b", "c"];
const LARGE_VALUE_BYTES: usize = 300_000;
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
        if self.tag == TAGS[2] { Role::Target } else { Role::Source }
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
    has_large_values: bool,
}

impl Keys {
    pub(super) fn new(case: &Case) -> Self {
        // The numbers of each tag, in the order of `Written`. Slot 0 takes two batches, whatever the
        // client deletes. In a rebalance the second one has grown. A restore needs a cluster that no client writes to.
        let counts = match case.subject {
            Subject::Create => [[0; 3]; 3],
            Subject::Restore => [[1, 0, 0]; 3],
            Subject::Rebalance => [[22, 3, 3], [2, 1, 1], [2, 1, 1]],
            _ => [[12, 3, 3], [2, 1, 1], [2, 1, 1]],
        };
        let mut all = Vec::new();
        for (tag, counts) in TAGS.into_iter().zip(counts) {
            for (written, count) in
                [Written::Once, Written::BeforeFault, Written::AfterFault].into_iter().zip(counts)
            {
                for _ in 0..count {
                    all.push((Key { number: all.len() as u32, tag, written }, vec![FIRST]));
                }
            }
        }
        debug_assert_eq!(key_slot(TAGS[0].as_bytes()).index(), 0);
        Self { all, has_large_values: case.start == Start::ReplyLimit }
    }

    pub(super) fn fill(&self, nodes: &Nodes) -> io::Result<()> {
        self.all.iter().try_for_each(|(key, _)| self.write(nodes, *key, 0))?;
        [Role::Source, Role::Target].into_iter().try_for_each(|master| Self::touch(nodes, master))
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
        [Role::Source, Role::Target].into_iter().try_for_each(|master| Self::touch(nodes, master))
    }

    fn write(&self, nodes: &Nodes, key: Key, version: u32) -> io::Result<()> {
        let bytes = if self.has_large_values && key.number < 2 { LARGE_VALUE_BYTES } else { VALUE_BYTES };
        let value = value_of(key.number, version, bytes);
        nodes.node(key.first_owner()).connect()?.ask(&[b"SET", key.name().as_bytes(), &value]).map(drop)
    }

    /// Waits until the replica of a master has all its writes, if it has a replica.
    pub(super) fn touch(nodes: &Nodes, master: Role) -> io::Result<()> {
        if master == Role::Target && !nodes.roles().any(|it| it == Role::TargetReplica) {
            return Ok(());
        }
        let key = if master == Role::Target { TAGS[2] } else { TAGS[1] };
        let mut connection = nodes.node(master).connect()?;
        connection.ask(&["SET", key, ""])?;
        connection.ask(&["DEL", key])?;
        confirm(&mut connection)
    }

    /// Moves half of the keys of the open slot 0 to the target.
    pub(super) fn move_some(&self, nodes: &Nodes) -> io::Result<()> {
        let port = nodes.port(Role::Target);
        for (key, _) in self.all.iter().filter(|(key, _)| key.tag == TAGS[0]).step_by(2) {
            nodes.node(Role::Source).ask(&format!("MIGRATE 127.0.0.1 {port} {} 0 9000", key.name()))?;
        }
        [Role::Source, Role::Target].into_iter().try_for_each(|master| Self::touch(nodes, master))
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
            let name = key.name();
            let found = client.call(name.as_bytes(), &["GET", &name]).done();
            let harm = found.map_or(Some(Harm::Unreadable), |value| harm(changes, seen(key.number, &value)));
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
        node.push(&["CLUSTER", "GETKEYSINSLOT", &key_slot(tag.as_bytes()).index().to_string(), "1000"]);
    }
    node.flush()?;
    let names = |reply| if let Value::Array(names) = reply { names } else { Vec::new() };
    Ok(node.read_all(1 + TAGS.len())?.into_iter().flat_map(names).filter_map(|name| name.text()).collect())
}
