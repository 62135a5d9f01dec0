//! Sorts the nodes that an operator names into members of one cluster and lone nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use slotproof_model::recipe::rebuild::{Holder, missing_shard};
use slotproof_model::{Flags, NodeId, SLOTS, Slot};

use super::parallel::side_by_side;
use super::sightings::{Addresses, describe};
use super::survey::{Pool, is_address};
use super::{Absent, Member, Seen, Survey, quote, within};
use crate::admin::client::limits::MAX_NODES;
use crate::admin::client::{Access, Peer};
use crate::admin::observe::Reading;
use crate::admin::{Result, failed};

/// How long a handshake may take. One with a node that is gone only ends after the node timeout.
const HANDSHAKE_TIME: Duration = Duration::from_secs(2);

/// The nodes at the addresses that an operator has named.
pub(crate) struct Roster {
    /// The cluster. It has no members if all nodes are lone.
    pub(crate) survey: Survey,
    /// The nodes that know no other node, and that the cluster does not know.
    pub(crate) lone: Vec<Member>,
    pub(crate) named: Addresses,
}

impl Roster {
    /// # Errors
    /// When a node does not answer, or the nodes belong to several clusters.
    pub(crate) fn take(addresses: &[String], access: &Access) -> Result<Self> {
        let mut nodes = Vec::new();
        // After the MEET of an interrupted run, a lone node would join while its cure is chosen.
        within(HANDSHAKE_TIME, || {
            nodes = ask(addresses, access)?;
            let is_meeting = |node: &Member| node.view.iter().any(|it| it.flags.any(Flags::HANDSHAKE));
            Ok(!(nodes.iter().any(Member::is_lone) && nodes.iter().any(is_meeting)))
        })?;
        let named = Addresses::from_iter(nodes.iter().map(|it| (it.id, it.address())));
        let mut survey = Survey::of_members("", access, Vec::new());
        for node in nodes.iter().filter(|it| !it.is_lone()) {
            if survey.knows_any(&[node.id]) {
                continue;
            }
            // A forgotten node still knows its cluster, so its survey has all nodes.
            if !survey.members.is_empty()
                && !survey.knows_any(&Vec::from_iter(node.view.iter().map(|it| it.id)))
            {
                return Err(failed(format!(
                    "{} and {} belong to different clusters. Name only the nodes of one",
                    survey.entry,
                    node.address()
                )));
            }
            survey = Survey::take(&node.address(), access)?;
        }
        let readings = BTreeMap::from_iter(nodes.iter().map(|it| (it.id, it.facts.reading.clone())));
        nodes.retain(|it| it.is_lone() && !survey.knows_any(&[it.id]));
        // A node that owns all slots is a cluster of its own, unless another one may be newer.
        let holders = nodes.iter().filter(|it| it.reading().and_then(Reading::keys) != Some(0)).count();
        let is_whole = |it: &Member| it.slots.len() == usize::from(SLOTS) && (it.epoch > 0 || holders < 2);
        if let Some(at) = nodes.iter().position(is_whole).filter(|_| survey.members.is_empty()) {
            survey = Survey::take(&nodes.remove(at).address(), access)?;
        }
        for member in &mut survey.members {
            member.facts.reading = match readings.get(&member.id) {
                Some(reading) => reading.clone(),
                None => Some(Arc::new(Reading::of_info(&mut member.peer)?)),
            };
        }
        // The hosts of members are IP addresses, and a lone node may be named otherwise.
        for node in &mut nodes {
            node.peer.known_as = Some(node.peer.for_nodes()?);
        }
        Ok(Self { survey, lone: nodes, named })
    }

    /// Returns the address of a node, or its name if it does not answer.
    pub(crate) fn called(&self, id: &NodeId) -> String {
        let known = self.survey.member(id).map(Member::address).or_else(|| self.named.get(id).cloned());
        known.unwrap_or_else(|| id.to_string())
    }

    /// Returns the reading of a member or of a lone node.
    pub(crate) fn reading(&self, id: &NodeId) -> Option<&Reading> {
        self.survey.members.iter().chain(&self.lone).find(|it| it.id == *id)?.reading()
    }

    /// Whether a node is known to have neither keys nor slots.
    pub(crate) fn is_empty(&self, node: &Member) -> bool {
        node.slots.is_empty() && self.reading(&node.id).and_then(Reading::keys) == Some(0)
    }

    /// Whether another node has taken the address of this one, and no member hears it elsewhere.
    pub(crate) fn is_displaced(&self, absent: &Absent) -> bool {
        let lines = || self.survey.members.iter().filter_map(|it| it.seen(&absent.id));
        let is_taken = |seen: &Seen| {
            seen.flags.any(Flags::NOADDR) || self.named.values().any(|it| is_address(it, &seen.at()))
        };
        lines().any(is_taken)
            && lines().all(|it| is_taken(it) || it.flags.any(Flags::PFAIL.with(Flags::FAIL)))
    }
}

/// Asks each node once, also if it has several of these addresses.
fn ask(addresses: &[String], access: &Access) -> Result<Vec<Member>> {
    if addresses.len() > MAX_NODES {
        return Err(failed(format!("more than {MAX_NODES} addresses are named, which is the limit")));
    }
    let (shared, pool) = (access.clone(), Pool::default());
    let answers = side_by_side(addresses.to_vec(), access.patience.saturating_mul(3), move |address| {
        let mut node = Member::read(Peer::at(&address, &shared)?, &pool)?;
        node.facts.reading = Some(Arc::new(Reading::of_info(&mut node.peer)?));
        Ok(node)
    });
    let mut nodes = Vec::<Member>::new();
    let run_id = |node: &Member| Some(node.reading()?.field("run_id")?.to_string());
    for (address, answer) in addresses.iter().zip(answers) {
        let node = answer
            .unwrap_or_else(|| Err(failed(format!("{address}: no reply in time"))))
            .map_err(|e| e.and_line("Each named node must answer. Start this one, or leave it out"))?;
        match nodes.iter().find(|it| it.id == node.id) {
            Some(twin) if run_id(twin) != run_id(&node) => {
                return Err(failed(format!(
                    "{} and {address} both have the name {}. Stop one",
                    twin.address(),
                    node.id
                )));
            }
            Some(_) => {}
            None => nodes.push(node),
        }
    }
    Ok(nodes)
}

impl Member {
    /// Whether it knows no other node.
    pub(crate) fn is_lone(&self) -> bool {
        self.view.iter().all(|it| it.id == self.id || it.flags.any(Flags::HANDSHAKE))
    }

    /// Reads what decides its place in a rebuilt cluster.
    pub(crate) fn holder(&mut self) -> Result<Holder> {
        let reading = Reading::of_info(&mut self.peer)?;
        if reading.is_loading() == Some(true) {
            return Err(failed(format!(
                "{} is loading its data. Run this command again afterwards",
                self.address()
            )));
        }
        let mut data = describe(self, &reading, None);
        let held = self.peer.keys_in_slots(&Vec::from_iter(0..SLOTS))?;
        // Redis and Valkey take the slots of their keys when they start, and the hardened rules do not.
        if self.is_lone() {
            held.keys().for_each(|slot| _ = data.slots.insert(Slot::new(*slot)));
        }
        Ok(Holder {
            id: self.id,
            data,
            used_slots: held.len(),
            epoch: self.epoch,
            is_unwritten: reading.is_unwritten(),
        })
    }
}

impl Survey {
    /// Returns a survey of only these nodes.
    pub(crate) fn of_members(entry: &str, access: &Access, members: Vec<Member>) -> Self {
        Self { entry: entry.into(), access: access.clone(), members, absent: Vec::new() }
    }

    /// Whether the members have different addresses for a node that answers, or one has none.
    pub(crate) fn disputes_address(&self, id: &NodeId) -> bool {
        let lines = self.viewers().filter(|it| it.id != *id).filter_map(|it| it.seen(id));
        let lines = BTreeSet::from_iter(
            lines.map(|it| (it.flags.any(Flags::NOADDR), &it.address.ip, it.address.cport)),
        );
        lines.len() > 1 || lines.iter().any(|(is_lost, ..)| *is_lost)
    }

    /// Whether a member has no link to a node. It need not suspect that node, of which it hears in gossip.
    pub(crate) fn lacks_link_to(&mut self, id: &NodeId) -> bool {
        let mut views = self.members.iter_mut().filter_map(|it| it.peer.view().ok());
        views.any(|view| view.beside.get(id).is_some_and(|link| !link.connected))
    }

    /// Fails if the only node seems to be one shard of a cluster, and to have lost its `nodes.conf`. With
    /// all slots it would tell clients that the keys of the other shards do not exist.
    pub(crate) fn is_no_lone_shard(&mut self) -> Result<()> {
        let ([node], []) = (&mut self.members[..], &self.absent[..]) else { return Ok(()) };
        if node.slots.len() == usize::from(SLOTS) {
            return Ok(());
        }
        let holder = node.holder()?;
        if holder.used_slots == 0 || missing_shard(&[&holder]).is_none() {
            return Ok(());
        }
        Err(failed(format!(
            "{0} knows no other node, and has the keys of only a part of the slots. It seems to have lost its \
             nodes.conf, so it gets no further slots.\nName all nodes of its cluster: slotproof cluster fix {0} \
             HOST:PORT...\nIf there are no others, use --fix-with-unreachable-masters",
            quote(&self.entry)
        )))
    }
}
