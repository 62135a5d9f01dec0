//! Asks all nodes of a cluster about themselves. What a node says about itself counts. What other
//! nodes say about it is compared.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use slotproof_model::recipe::membership::neediest_master;
use slotproof_model::{Address, Flags, NodeId, SLOTS, Saved, SavedNode, Slot, SlotSet};

use super::facts::Facts;
use super::parallel::side_by_side;
use super::{Move, counted};
use crate::admin::client::limits::MAX_NODES;
use crate::admin::client::{Access, Origin, Peer};
use crate::admin::observe::{Reading, login_obstacle};
use crate::admin::resp::split_address;
use crate::admin::{Error, Outsider, Result, failed};

/// How often [`Survey::take`] asks nodes that were found in the last answers.
const MAX_WAVES: usize = 4;

/// A node as it is described by another node or by itself.
#[derive(Clone, Debug)]
pub struct Seen {
    /// Its name.
    pub id: NodeId,
    /// Its address.
    pub address: Address,
    /// Its flags.
    pub flags: Flags,
    /// Its master.
    pub master: Option<NodeId>,
    /// Its config epoch.
    pub epoch: u64,
    /// Its slots. Equal sets within a survey are stored only once: with a thousand nodes, separate
    /// sets would take gigabytes.
    pub slots: Arc<SlotSet>,
}

/// All different sets of slots in the answers of a survey.
pub(super) type Pool = Arc<Mutex<HashSet<Arc<SlotSet>>>>;

/// A node that answers. A clone has a connection of its own.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its name.
    pub id: NodeId,
    /// Its flags, according to itself.
    pub flags: Flags,
    /// Its master, according to itself.
    pub master: Option<NodeId>,
    /// Its config epoch.
    pub epoch: u64,
    /// The slots that it owns, according to itself.
    pub slots: SlotSet,
    /// The slots that it has in state MIGRATING, with their targets.
    pub migrating: BTreeMap<u16, NodeId>,
    /// The slots that it has in state IMPORTING, with their sources.
    pub importing: BTreeMap<u16, NodeId>,
    /// All nodes that it knows, including itself.
    pub view: Vec<Seen>,
    /// The connection to it.
    pub peer: Peer,
    /// What was read of it beside its view.
    pub(crate) facts: Facts,
}

/// A node that others know and that does not answer.
#[derive(Debug)]
pub struct Absent {
    /// Its name.
    pub id: NodeId,
    /// Its numeric address according to other nodes, or an empty text if it is not known.
    pub host: String,
    /// Its `host:port` according to other nodes.
    pub address: String,
    /// Whether it is a master, according to other nodes.
    pub is_master: bool,
    /// Whether it owns slots, according to other nodes, that no other node has taken over.
    pub has_slots: bool,
    /// Why it could not be asked.
    pub why: Error,
}

/// The state of a cluster at the time of the survey.
#[derive(Debug)]
pub struct Survey {
    /// The address of the node that was asked first, `host:port`.
    pub entry: String,
    /// The access data for all nodes.
    pub access: Access,
    /// The nodes that answer: first the one at `entry`, then the others by address.
    pub members: Vec<Member>,
    /// The nodes that do not answer.
    pub absent: Vec<Absent>,
}

impl Seen {
    fn of(node: SavedNode, pool: &Pool) -> Self {
        let slots = Arc::new(node.slots);
        let shared = pool.lock().ok().map(|mut pool| match pool.get(&slots) {
            Some(known) => Arc::clone(known),
            None => {
                pool.insert(Arc::clone(&slots));
                Arc::clone(&slots)
            }
        });
        Self {
            id: node.id,
            address: node.address,
            flags: node.flags,
            master: node.master,
            epoch: node.config_epoch.0,
            slots: shared.unwrap_or(slots),
        }
    }

    /// Returns its address as `host:port`, or its name if the address is lost.
    pub(crate) fn at(&self) -> String {
        match self.flags.any(Flags::NOADDR) {
            true => self.id.to_string(),
            false => format!("{}:{}", self.address.ip, self.address.port),
        }
    }

    /// Connects to the node and asks it about itself. An error says why this failed.
    fn reach(&self, access: &Access, pool: &Pool) -> Result<Member> {
        let Address { ip, port, .. } = &self.address;
        if ip.is_empty() || self.flags.any(Flags::NOADDR) {
            return Err(failed(format!("the address of {} is not known", self.id)));
        }
        let member = Peer::open(ip, *port, access).and_then(|peer| Member::read(peer, pool));
        let name = member.as_ref().map_or_else(|e| e.outsider()?.id, |member| Some(member.id));
        match name.filter(|name| *name != self.id) {
            Some(other) => Err(failed(format!("{}: another node answers there, {other}", self.at()))),
            None => member,
        }
    }

    fn absent(&self, why: Error, has_slots: bool) -> Absent {
        Absent {
            id: self.id,
            host: self.address.ip.to_string(),
            address: self.at(),
            is_master: !self.flags.any(Flags::REPLICA),
            has_slots,
            why,
        }
    }
}

/// Returns the nodes of a view that are not in `named` yet, and adds them. Nodes in handshake are
/// left out, because they only have provisional names.
fn unheard(view: &[Seen], named: &mut BTreeSet<NodeId>) -> Vec<Seen> {
    view.iter().filter(|n| !n.flags.any(Flags::HANDSHAKE) && named.insert(n.id)).cloned().collect()
}

/// Returns how long a node may take to accept a connection, to log in and to report its view.
fn limit(access: &Access) -> Duration {
    access.patience.saturating_mul(3)
}

impl Member {
    /// Asks a node about itself.
    pub(super) fn read(mut peer: Peer, pool: &Pool) -> Result<Self> {
        let seen = match peer.view() {
            Ok(view) => view.saved,
            Err(e) if peer.is_connected() => match Outsider::ask(&mut peer) {
                Some(outsider) => return Err(outsider),
                // It may have joined between the two questions.
                None if peer.is_connected() => peer.view()?.saved,
                None => return Err(e),
            },
            Err(e) => return Err(e),
        };
        Self::of(seen, peer, pool)
    }

    /// Returns the node that has this view.
    pub(super) fn of(seen: Saved, mut peer: Peer, pool: &Pool) -> Result<Self> {
        let me = seen.nodes.iter().find(|n| n.id == seen.me).cloned();
        let me = me.ok_or_else(|| failed(format!("{}: does not list itself", peer.address())))?;
        if !me.address.ip.is_empty() && me.address.port != 0 {
            peer.known_as = Some((me.address.ip.to_string(), me.address.port));
        }
        let plain = |slots: BTreeMap<Slot, NodeId>| slots.into_iter().map(|(s, id)| (s.into(), id)).collect();
        Ok(Self {
            id: me.id,
            flags: me.flags,
            master: me.master,
            epoch: me.config_epoch.0,
            slots: me.slots,
            migrating: plain(seen.migrating),
            importing: plain(seen.importing),
            view: seen.nodes.into_iter().map(|node| Seen::of(node, pool)).collect(),
            peer,
            facts: Facts::default(),
        })
    }

    /// Asks the node at `host:port` about itself.
    pub(crate) fn at(address: &str, access: &Access) -> Result<Self> {
        Self::read(Peer::at(address, access)?, &Pool::default())
    }

    /// Returns what it knows about a node. A survey sorts each view by name.
    pub(crate) fn seen(&self, id: &NodeId) -> Option<&Seen> {
        self.view.binary_search_by_key(id, |seen| seen.id).ok().map(|at| &self.view[at])
    }

    /// Returns its numeric address. This is the one that other nodes use, if the node knows it.
    pub(crate) fn host(&self) -> &str {
        self.peer.known_as.as_ref().map_or(&self.peer.host, |(ip, _)| ip)
    }

    /// Whether it is a master.
    pub fn is_master(&self) -> bool {
        self.flags.any(Flags::MASTER)
    }

    /// Returns its address as `host:port`.
    pub fn address(&self) -> String {
        self.peer.address()
    }

    /// Returns the slots that it has in state MIGRATING or IMPORTING.
    pub(crate) fn marks(&self) -> impl Iterator<Item = u16> {
        self.migrating.keys().chain(self.importing.keys()).copied()
    }

    /// Returns it as a node that has stopped answering.
    pub(super) fn absent(&self, why: Error) -> Absent {
        let (host, address, has_slots) = (self.host().into(), self.address(), !self.slots.is_empty());
        Absent { id: self.id, host, address, is_master: self.is_master(), has_slots, why }
    }

    /// Returns the owner of a slot in the view of this node.
    pub(crate) fn owner_of(&self, slot: u16) -> Option<NodeId> {
        self.view.iter().find(|n| n.slots.contains(Slot::new(slot))).map(|n| n.id)
    }

    /// Describes the node in the words of `redis-cli`.
    pub(crate) fn described(&self, replicas: usize) -> String {
        let role = if self.is_master() { 'M' } else { 'S' };
        let mut text = format!("{role}: {} {}\n", self.id, self.address());
        let kind = if self.is_master() { "master" } else { "slave" };
        let slots = format!("({} slots) {kind}", self.slots.len());
        if self.slots.is_empty() {
            text += &format!("   slots: {slots}");
        } else {
            text += &format!("   slots:{} {slots}", ranges_text(&self.slots));
        }
        if let Some(master) = self.master {
            text += &format!("\n   replicates {master}");
        } else if replicas > 0 {
            text += &format!("\n   {replicas} additional replica(s)");
        }
        text
    }
}

impl Survey {
    /// Surveys the cluster of the node at `entry` (`host:port`). Nodes that only other nodes know
    /// are asked too: otherwise the slots of a master that it has forgotten would seem to be free.
    ///
    /// # Errors
    /// When that node cannot be asked. Other nodes that cannot be asked are listed in `absent`.
    /// Also when the nodes name more than 4096 nodes.
    pub fn take(entry: &str, access: &Access) -> Result<Self> {
        let pool = Pool::default();
        let (words, shared) = ((entry.to_string(), access.clone()), Arc::clone(&pool));
        let first = side_by_side(vec![words], limit(access), move |(entry, access)| {
            Member::read(Peer::at(&entry, &access)?, &shared)
        });
        let first = first.into_iter().next().flatten();
        let first = first.unwrap_or_else(|| Err(failed(format!("{entry}: no reply in time"))))?;
        let mut named = BTreeSet::from([first.id]);
        let mut wave = unheard(&first.view, &mut named);
        let (mut members, mut silent) = (Vec::new(), Vec::new());
        for _ in 0..MAX_WAVES {
            let (shared, access) = (Arc::clone(&pool), access.clone());
            let reached =
                side_by_side(wave.clone(), limit(&access), move |node| node.reach(&access, &shared));
            let mut next = Vec::new();
            for (node, reached) in wave.iter().zip(reached) {
                match reached.unwrap_or_else(|| Err(failed(format!("{}: no reply in time", node.at())))) {
                    Ok(member) => {
                        next.extend(unheard(&member.view, &mut named));
                        members.push(member);
                    }
                    Err(e) => silent.push((node.clone(), e)),
                }
                if named.len() > MAX_NODES {
                    let text =
                        format!("the nodes of {entry} name more than {MAX_NODES} nodes, which is the limit");
                    return Err(failed(text));
                }
            }
            wave = next;
        }
        for node in wave {
            let why = format!(
                "{} was not asked: only a chain of more than {MAX_WAVES} nodes leads to it",
                node.at()
            );
            silent.push((node, failed(why)));
        }
        members.sort_by_key(|m| (m.peer.host.clone(), m.peer.port));
        members.insert(0, first);
        Ok(Self::of(entry.to_string(), access.clone(), members, silent))
    }

    /// Returns the survey of these members. Each silent node comes with the reason.
    pub(super) fn of(
        entry: String,
        access: Access,
        members: Vec<Member>,
        silent: Vec<(Seen, Error)>,
    ) -> Self {
        let mut survey = Self { entry, access, members, absent: Vec::new() };
        let uncovered = survey.uncovered();
        let mut owners = BTreeSet::new();
        if !uncovered.is_empty() {
            let owns = |n: &&Seen| n.slots.words().iter().zip(uncovered.words()).any(|(a, b)| a & b != 0);
            owners.extend(survey.members.iter().flat_map(|m| &m.view).filter(owns).map(|n| n.id));
        }
        survey.absent =
            silent.into_iter().map(|(node, why)| node.absent(why, owners.contains(&node.id))).collect();
        survey
    }

    /// Whether it comes from a saved text, so that no node can be asked.
    pub(crate) fn is_saved(&self) -> bool {
        self.members.first().is_some_and(|m| m.peer.origin != Origin::Live)
    }

    /// Returns the members whose views are their own.
    pub(crate) fn viewers(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|m| m.peer.origin != Origin::Described)
    }

    /// Surveys the cluster again.
    ///
    /// # Errors
    /// As [`Survey::take`].
    pub(crate) fn again(&self) -> Result<Self> {
        Self::take(&self.entry, &self.access)
    }

    /// Checks that all keys are in database 0. Valkey 9 can have further databases in a cluster.
    ///
    /// # Errors
    /// When a master has such keys, or does not tell whether it has.
    pub(crate) fn uses_one_database(&mut self) -> Result<()> {
        match self.last_databases()?.pop_first() {
            None => Ok(()),
            Some((master, database)) => Err(failed(format!(
                "{} has keys in database {database}. These commands would move only those of database 0, so nothing is \
                 done. slotproof cluster fix moves all of them",
                self.called(&master)
            ))),
        }
    }

    /// Returns each master with keys outside database 0, and its last database with keys.
    ///
    /// # Errors
    /// When a master does not tell. Keys that a move does not know of would be deleted with their slot.
    pub(crate) fn last_databases(&mut self) -> Result<BTreeMap<NodeId, u32>> {
        let mut last = BTreeMap::new();
        for member in self.members.iter_mut().filter(|m| m.is_master()) {
            let info = Reading::take_sections(&mut member.peer, &["keyspace"])?.info.map_err(|why| {
                failed(format!(
                    "it is not known whether {} has keys outside database 0, so nothing is done: {why}",
                    member.address()
                ))
            })?;
            last.extend(info.further_databases().max().map(|database| (member.id, database)));
        }
        Ok(last)
    }

    /// Fails unless each node of a target's shard has the databases that its sources use.
    pub(crate) fn require_databases(&mut self, moves: &[Move]) -> Result<()> {
        let last = self.last_databases()?;
        let needs = moves.iter().filter_map(|it| Some((it.from, it.to, *last.get(&it.from)?)));
        for (from, to, database) in BTreeSet::from_iter(needs) {
            let source = self.called(&from);
            for node in self.members.iter_mut().filter(|m| m.master.unwrap_or(m.id) == to) {
                node.peer.require_database(database, &source)?;
            }
        }
        Ok(())
    }

    /// Returns what to do if no node here has ever had a slot, as far as can be seen. A node that has
    /// lost its `nodes.conf` looks like that, and `fix` would make a second cluster of it.
    pub(crate) fn advice_without_slots(&self) -> Option<String> {
        let is_new = |node: &Member| node.is_master() && node.view.iter().all(|seen| seen.slots.is_empty());
        (self.absent.is_empty() && self.members.iter().all(is_new)).then(|| format!(
"{0} knows no node with slots. If it has lost its nodes.conf, assign it none: ask a node that is \
                 still in the cluster (slotproof audit NODE), and add it there (slotproof cluster add-node {0} \
                 NODE). New nodes need slotproof cluster create", super::shell::quote(&self.entry)))
    }

    /// Returns the masters that answer.
    pub(crate) fn masters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|m| m.is_master())
    }

    pub(crate) fn masters_mut(&mut self) -> impl Iterator<Item = &mut Member> {
        self.members.iter_mut().filter(|m| m.is_master())
    }

    /// Returns the masters that do not answer and may have keys which no other master has: they own
    /// slots, or a slot is being moved to them.
    pub(crate) fn missed(&self) -> impl Iterator<Item = &Absent> {
        let targets: BTreeSet<&NodeId> = self.masters().flat_map(|m| m.migrating.values()).collect();
        self.absent.iter().filter(move |a| a.is_master && (a.has_slots || targets.contains(&a.id)))
    }

    /// Returns the first member that knows a node, and what it knows.
    pub(crate) fn witness(&self, id: &NodeId) -> Option<(&Member, &Seen)> {
        self.members.iter().find_map(|it| Some((it, it.seen(id)?)))
    }

    /// Whether a node that answers suspects this node, or has lost its address.
    pub(crate) fn is_suspected(&self, id: &NodeId) -> bool {
        let doubts = Flags::PFAIL.with(Flags::FAIL).with(Flags::NOADDR);
        self.members.iter().any(|m| m.seen(id).is_some_and(|seen| seen.flags.any(doubts)))
    }

    /// Returns the owners for which a peer has recorded a greater epoch than they have, as after two have
    /// swapped addresses. A silent node, or the replica of a suspected one, may get a newer claim, which
    /// a new epoch must not beat.
    pub(crate) fn overrated(&self) -> Vec<NodeId> {
        let is_overrated =
            |it: &&Member| self.viewers().any(|v| v.seen(&it.id).is_some_and(|seen| seen.epoch > it.epoch));
        let owners = self.masters().filter(|it| self.absent.is_empty() && !it.slots.is_empty());
        owners.filter(|it| !self.is_suspected(&it.id)).filter(is_overrated).map(|it| it.id).collect()
    }

    /// Returns an error about the nodes that do not answer, if there are any. It says what to do.
    pub(crate) fn all_answer(&self) -> Result<()> {
        let [first, others @ ..] = &self.absent[..] else { return Ok(()) };
        let which = match others.len() {
            0 => "a node does not answer: ".to_string(),
            more => format!("{} nodes of the cluster do not answer, for example ", more + 1),
        };
        Err(failed(format!("{which}{}\n{}", first.why, self.ways_back())))
    }

    /// Refuses a repair of slots while a master that does not answer [may have keys](Self::missed).
    pub(crate) fn none_is_missed(&self) -> Result<()> {
        let away = Vec::from_iter(self.missed().map(|absent| absent.why.to_string()));
        if away.is_empty() {
            return Ok(());
        }
        Err(failed(format!(
            "*** Fixing slots is dangerous, because there is no answer from {}: {}\n{}. slotproof cluster info says why no replica \
             has replaced a master. With --fix-with-unreachable-masters the slots of such a master are given to others, and its keys are lost",
            counted(away.len(), "master"),
            away.join("; "),
            self.ways_back()
        )))
    }

    /// Says what an operator can do about nodes that do not answer.
    fn ways_back(&self) -> String {
        format!(
            "Start a node that does not run. If nodes run at new addresses, slotproof cluster fix {0} \
             --node HOST:PORT,... introduces them again with CLUSTER MEET. slotproof cluster del-node {0} \
             ID removes a node that has failed permanently. With the addresses of all nodes, fix also replaces \
             nodes that were recreated",
            super::shell::quote(&self.entry)
        )
    }

    /// Returns the member with this name.
    pub(crate) fn member(&self, id: &NodeId) -> Option<&Member> {
        self.members.iter().find(|m| m.id == *id)
    }

    /// Returns the connection to the member with this name.
    ///
    /// # Errors
    /// When no node with that name answers.
    pub(crate) fn peer(&mut self, id: &NodeId) -> Result<&mut Peer> {
        let found = self.members.iter_mut().find(|m| m.id == *id);
        found.map(|m| &mut m.peer).ok_or_else(|| failed(format!("{id} does not answer")))
    }

    /// Like [`Self::peer`], for two different members.
    pub(crate) fn peers(&mut self, ids: [NodeId; 2]) -> Result<[&mut Peer; 2]> {
        let positions = ids.map(|id| self.members.iter().position(|m| m.id == id).unwrap_or(usize::MAX));
        let both = self.members.get_disjoint_mut(positions).map(|both| both.map(|m| &mut m.peer));
        both.map_err(|_| failed(format!("{} or {} does not answer", ids[0], ids[1])))
    }

    /// Returns why a replica certainly cannot log in at its master. Other checks report silent nodes.
    pub(crate) fn refused_login(&mut self, replica: NodeId, master: NodeId) -> Option<String> {
        let [replica, master] = self.peers([replica, master]).ok()?;
        login_obstacle(replica, master).ok()?
    }

    /// Finds a member by its name, by its address, or by the beginning of its name if only one name
    /// begins like this.
    pub fn find(&self, text: &str) -> Option<&Member> {
        let text = text.to_lowercase();
        let exact = self.members.iter().find(|m| m.id.as_str() == text || is_address(&text, &m.address()));
        exact.or_else(|| {
            let mut some =
                self.members.iter().filter(|m| !text.is_empty() && m.id.as_str().starts_with(&text));
            some.next().filter(|_| some.next().is_none())
        })
    }

    /// Returns the address of a node, or its name if it is not among the members.
    pub(crate) fn called(&self, id: &NodeId) -> String {
        self.member(id).map_or_else(|| id.to_string(), Member::address)
    }

    /// Returns how many members replicate this master.
    pub(crate) fn replicas_of(&self, master: &NodeId) -> usize {
        self.members.iter().filter(|m| m.master == Some(*master)).count()
    }

    /// Returns the master that needs a new replica most: one that owns slots, and of these the one
    /// with the fewest replicas. This node is left out.
    pub(crate) fn neediest_master(&self, except: &NodeId) -> Option<&Member> {
        self.member(&neediest_master(&self.roles(), *except)?)
    }

    /// Returns the masters that own a slot in their own views.
    pub(crate) fn claimants(&self, slot: u16) -> Vec<NodeId> {
        self.masters().filter(|m| m.slots.contains(Slot::new(slot))).map(|m| m.id).collect()
    }

    /// Returns the slots that no answering node owns.
    pub(crate) fn uncovered(&self) -> SlotSet {
        let mut open = set_of(0..SLOTS);
        for slot in self.members.iter().flat_map(|m| m.slots.iter()) {
            open.remove(slot);
        }
        open
    }
}

/// Whether a text names this address (`host:port`). An IPv6 address may have brackets, and any of its
/// spellings.
pub(crate) fn is_address(text: &str, address: &str) -> bool {
    let (Some(given), Some(known)) = (split_address(text), split_address(address)) else { return false };
    let ips = given.0.parse::<IpAddr>().ok().zip(known.0.parse::<IpAddr>().ok());
    given.1 == known.1 && ips.map_or(given.0.eq_ignore_ascii_case(known.0), |(a, b)| a == b)
}

/// Returns the ranges of a set as text: `[0-5],[7]`.
pub(crate) fn ranges_text(slots: &SlotSet) -> String {
    let one = |(first, last)| if first == last { format!("{first}") } else { format!("{first}-{last}") };
    slots.ranges().map(|range| format!("[{}]", one(range))).collect::<Vec<_>>().join(",")
}

/// Returns the set of these slots.
pub(crate) fn set_of(slots: impl IntoIterator<Item = u16>) -> SlotSet {
    let mut set = SlotSet::new(SLOTS);
    for slot in slots {
        set.insert(Slot::new(slot));
    }
    set
}
