//! Reads the output of `--cluster check`. It has what each node says about its own slots, but no
//! epochs and no views, and it leaves out the nodes that are marked as failed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use slotproof_model::{Address, Flags, NodeId, SLOTS, Slot, SlotSet};

use super::MAX_NODES;
use super::words::{Gap, Word};
use crate::admin::client::{Access, Origin, Peer, short};
use crate::admin::manager::facts::Facts;
use crate::admin::manager::ranges;
use crate::admin::manager::survey::{Member, Seen, Survey, set_of};
use crate::admin::resp::split_address;
use crate::admin::{Result, failed};

/// The greatest number of words of one list of slots. It has more than one only if it is wrapped.
const MAX_PIECES: usize = 4096;

/// The last listing of the nodes in a text.
#[derive(Clone, Debug, Default)]
pub(super) struct Checked {
    nodes: Vec<Listed>,
    /// Whether the program has found that the views differ.
    pub(super) has_disagreement: bool,
    /// The addresses to which it could not connect.
    pub(super) silent: BTreeSet<String>,
}

#[derive(Clone, Debug)]
struct Listed {
    id: NodeId,
    host: String,
    port: u16,
    is_master: bool,
    master: Option<NodeId>,
    /// `None` until its line with slots has come.
    slots: Option<SlotSet>,
    migrating: BTreeSet<u16>,
    importing: BTreeSet<u16>,
}

/// Stands for the other node of an open slot, which the output does not name.
pub(crate) fn unnamed_node() -> NodeId {
    NodeId::from_seed(u128::MAX)
}

/// Reads `[0-5],[7]`, or the same without brackets.
fn slot_list(text: &str) -> Option<Vec<u16>> {
    let text = text.replace(['[', ']', '(', ')', '.'], "");
    // No list is longer than one that names each slot alone, but a range may stand there many times.
    let fits = |sum: usize, range| Some(sum + ranges(range)?.len()).filter(|sum| *sum <= SLOTS.into());
    if text.is_empty() {
        Some(Vec::new())
    } else {
        text.split(',').try_fold(0, fits).and_then(|_| ranges(&text))
    }
}

impl Checked {
    /// Returns `None` if the words list no node.
    pub(super) fn read(words: &[Word]) -> Result<Option<Self>, String> {
        let (mut all, mut silent) = (Self::default(), BTreeSet::new());
        for (at, word) in words.iter().enumerate() {
            let damaged = || {
                format!(
                    "line {}: {:?} begins a damaged part of the output of check",
                    word.line,
                    short(&word.text)
                )
            };
            let first = word.text.as_str();
            if !matches!(
                first,
                "Performing" | "M:" | "S:" | "replicates" | "Node" | "agree" | "Could" | "answer:"
            ) && !first.starts_with("slots:")
            {
                continue;
            }
            let next = Vec::from_iter(words[at..].iter().take(7).map(|it| it.text.as_str()));
            match next[..] {
                // The connections are made before the nodes are listed.
                ["Performing", "Cluster", "Check", ..] => {
                    all = Self { silent: std::mem::take(&mut silent), ..Self::default() }
                }
                ["Could", "not", "connect", "to", _, "at", address] => {
                    _ = silent.insert(address.trim_end_matches(':').into())
                }
                ["answer:", address, ..] if split_address(address.trim_end_matches(':')).is_some() => {
                    all.silent.insert(address.trim_end_matches(':').into());
                }
                [role @ ("M:" | "S:"), id, address, ..] if word.gap > Gap::Space && id.len() > 30 => {
                    all.add(role == "M:", id, address).ok_or_else(damaged)?;
                }
                ["replicates", id, ..] => {
                    all.nodes.last_mut().into_iter().for_each(|it| it.master = id.parse().ok())
                }
                ["agree", "about", "configuration!", ..] => all.has_disagreement = true,
                ["Node", address, "has", "slots", "in", state, "state"] if !all.nodes.is_empty() => {
                    all.open(address, state, &words[at + next.len()..]).ok_or_else(damaged)?;
                }
                _ if first.starts_with("slots:") => {
                    if let Some(node) = all.nodes.last_mut().filter(|it| it.slots.is_none()) {
                        node.slots = Some(counted_slots(&words[at..]).ok_or_else(damaged)?);
                    }
                }
                _ => {}
            }
            if all.nodes.len().max(all.silent.len()).max(silent.len()) > MAX_NODES {
                return Err(format!("it names more than {MAX_NODES} nodes, which is the limit"));
            }
        }
        if let Some(node) =
            all.nodes.iter().find(|it| it.slots.is_none() || !it.is_master && it.master.is_none())
        {
            return Err(format!("the output of check lacks a line about {}:{}", node.host, node.port));
        }
        all.silent.append(&mut silent);
        Ok(Some(all).filter(|it| !it.nodes.is_empty()))
    }

    fn add(&mut self, is_master: bool, id: &str, address: &str) -> Option<()> {
        let (id, (host, port)) = (id.parse().ok()?, split_address(address)?);
        self.nodes.retain(|node| node.id != id);
        let (migrating, importing) = Default::default();
        self.nodes.push(Listed {
            id,
            host: host.into(),
            port,
            is_master,
            master: None,
            slots: None,
            migrating,
            importing,
        });
        Some(())
    }

    /// Notes the open slots with which these words begin. Their list ends with a full stop.
    fn open(&mut self, address: &str, state: &str, words: &[Word]) -> Option<()> {
        let (host, port) = split_address(address)?;
        let node = self.nodes.iter_mut().find(|node| node.host == host && node.port == port)?;
        let is_piece = |word: &&Word| word.text.bytes().all(|b| b.is_ascii_digit() || b",.()".contains(&b));
        let slots = slot_list(&String::from_iter(
            words.iter().take(MAX_PIECES).take_while(is_piece).map(|it| &*it.text),
        ))?;
        if state == "migrating" { &mut node.migrating } else { &mut node.importing }.extend(slots);
        Some(())
    }

    /// Gives a node that has no view of its own its open slots.
    pub(super) fn mark(&self, member: &mut Member) {
        let Some(node) = self.nodes.iter().find(|node| node.id == member.id) else { return };
        let other = |has: &dyn Fn(&Listed) -> bool| {
            self.nodes
                .iter()
                .find(|it| it.is_master && it.id != node.id && has(it))
                .map_or_else(unnamed_node, |it| it.id)
        };
        let owns = |it: &Listed, slot| it.slots.as_ref().is_some_and(|slots| slots.contains(Slot::new(slot)));
        member
            .migrating
            .extend(node.migrating.iter().map(|slot| (*slot, other(&|it| it.importing.contains(slot)))));
        member.importing.extend(node.importing.iter().map(|slot| (*slot, other(&|it| owns(it, *slot)))));
    }

    /// Returns the survey of these nodes. Each master gets an epoch of its own, so that no epoch is a finding.
    pub(super) fn survey(&self) -> Survey {
        let seen = |(node, epoch): (&Listed, u64)| Seen {
            id: node.id,
            address: Address { ip: node.host.as_str().into(), port: node.port, ..Address::default() },
            flags: if node.is_master { Flags::MASTER } else { Flags::REPLICA },
            master: node.master,
            epoch,
            slots: Arc::new(node.slots.clone().unwrap_or_else(|| set_of([]))),
        };
        let listed = Vec::from_iter(self.nodes.iter().zip(1..).map(seen));
        let mut view = BTreeMap::from_iter(listed.iter().map(|node| (node.id, node.clone())));
        let uncovered =
            set_of((0..SLOTS).filter(|slot| listed.iter().all(|it| !it.slots.contains(Slot::new(*slot)))));
        let (uncovered, mut silent) = (Arc::new(uncovered), Vec::new());
        for id in BTreeSet::from_iter(listed.iter().filter_map(|node| node.master)) {
            view.entry(id).or_insert_with(|| {
                let (flags, slots) = (Flags::MASTER.with(Flags::NOADDR), Arc::clone(&uncovered));
                let master = Seen { id, address: Address::default(), flags, master: None, epoch: 0, slots };
                silent.push((
                    master.clone(),
                    failed(format!("the master {id} has a replica, and the check does not list it")),
                ));
                master
            });
        }
        let member = |node: &Seen| {
            let mut member = Member {
                facts: Facts::default(),
                id: node.id,
                flags: node.flags,
                master: node.master,
                epoch: node.epoch,
                slots: SlotSet::clone(&node.slots),
                migrating: BTreeMap::new(),
                importing: BTreeMap::new(),
                view: view.values().cloned().collect(),
                peer: Peer::unconnected(&node.address.ip, node.address.port, Origin::Described),
            };
            self.mark(&mut member);
            member
        };
        let members = Vec::from_iter(listed.iter().map(member));
        let entry = members.first().map(Member::address).unwrap_or_default();
        Survey::of(entry, Access::default(), members, silent)
    }
}

/// Reads `slots:[0-5460] (5461 slots)`. The number shows that no part of a wrapped list is missing.
fn counted_slots(words: &[Word]) -> Option<SlotSet> {
    let end = words.iter().take(MAX_PIECES).position(|word| word.text.starts_with('('))?;
    let list = String::from_iter(words[..end].iter().map(|word| word.text.as_str()));
    let slots = set_of(slot_list(list.strip_prefix("slots:")?)?);
    (words[end].text[1..].parse() == Ok(slots.len())).then_some(slots)
}
