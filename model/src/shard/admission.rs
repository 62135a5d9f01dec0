//! Whether a node that starts from its files may join the cluster.
//!
//! Peers believe what a node says about itself. So a master that starts with old files, or without
//! its data, harms its shard: its replicas copy its data, and lose their own. Before a node joins, it
//! therefore asks some peers what they know of it. If a replica has newer data, the node copies that
//! data first. If its nodes.conf is old, it stays out until it is replaced. It also stays out while it
//! lacks data that it had reported to be in its files, and until the end of a manual failover. To the
//! other nodes it is down for that time, so nothing can happen that could not happen after a crash.
//!
//! - **Source**: none, Redis has no such rule
//! - **Switches**: `start_asks_peers`
//! - **Worlds**: `restart-without-data`, `hardened-without-data`, `liar-old-data`,
//!   `liar-old-data-hardened`, `liar-old-data-away-hardened`, `liar-old-backup`,
//!   `liar-old-backup-hardened`,
//!   `liar-old-slots-hardened`, `failover-manual-restart`, `hardened-manual-restart`

use core::fmt;

use crate::compact::sort_by_key;
use crate::rules::Rules;
use crate::state::{NodeState, Saved, SavedNode};
use crate::types::address::{Address, Flags};
use crate::types::files::{FileReport, Progress};
use crate::types::id::{Epoch, NodeId};

/// How many nodes of other shards are asked. Any one of them knows enough, and some may be down.
const OTHER_WITNESSES: usize = 4;

/// What a node that starts knows of itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct Return {
    /// How far the data goes that it has loaded. Absent if its files do not say that.
    pub loaded: Option<Progress>,
    /// The number of this start of its machine, as in [`FileReport::boot`].
    pub boot: u32,
    /// Whether it has waited for longer than `Admission::patience_millis`.
    pub is_late: bool,
    /// Whether another node runs that cannot be asked, for example because of its password.
    pub has_company: bool,
}

/// What a running node has told a node that starts.
#[derive(Clone, Copy, Debug)]
pub struct Witness<'a> {
    /// Its table of nodes, as CLUSTER NODES shows it.
    pub view: &'a Saved,
    /// Present if it has writes that came after all which the starting node has loaded: how far its
    /// data goes.
    pub newer_data: Option<Progress>,
    /// The last report that it has got from the starting node.
    pub report: FileReport,
    /// Whether an operator has told it to replace its master, and it is still at work on that
    /// ([`crate::NodeState::is_taking_over`]).
    pub is_taking_over: bool,
}

/// A node that runs, but has not told a starting node what it knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Busy {
    /// The node at this address is awaited without a time limit: it loads its data, or see [`Gap`].
    Loading(Address),
    /// The node at this address accepts connections, and does not answer.
    Silent(Address),
}

/// Another reason why a starting node does not know whether a peer has newer data that it can copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Gap {
    /// The peer runs, and refuses a question: it is full, runs a script, or wants a password.
    Refuses,
    /// A connection is neither accepted nor refused.
    OutOfReach,
    /// The peer has newer data, but has failed to apply a write of its master.
    Incomplete,
}

impl Gap {
    /// Returns how [`Saved::admission`] takes the peer at `address`, or `None` if it is not awaited.
    ///
    /// A peer that refuses is alive, so no time limit applies. One that is out of reach may be on a dead
    /// machine, and counts as down when the cluster or the clock says so. Incomplete data is never
    /// copied, but it is only given up for the newer data of another replica.
    pub(crate) fn as_busy(self, address: &Address, is_late: bool, heard: &[Witness<'_>]) -> Option<Busy> {
        let is_fail = |w: &Witness<'_>| w.view.at(address).any(|n| n.flags.any(Flags::FAIL));
        let is_awaited = match self {
            Self::Refuses => true,
            Self::OutOfReach => !is_late && !heard.iter().any(is_fail),
            Self::Incomplete => {
                !heard.iter().any(|w| w.newer_data.is_some() && w.view.is_sibling_of(address))
            }
        };
        is_awaited.then(|| Busy::Loading(address.clone()))
    }
}

/// Why a node should not join.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Objection {
    /// Another node with its name runs.
    SecondNode(Address),
    /// It has had a config epoch of which its nodes.conf knows nothing.
    OldFile {
        /// The node that has recorded this epoch.
        witness: NodeId,
        /// The epoch.
        recorded: Epoch,
        /// The greatest epoch in the file.
        saved: Epoch,
    },
    /// It has told this node of files with more data, and no replica that runs has that data. With its own
    /// name, its nodes.conf says so: the journal of an import is missing.
    OldData(NodeId),
    /// No other node runs, so none can tell whether its files are old. Without the other masters it
    /// could not serve clients anyway.
    NoWitness,
    /// This replica runs and has not answered yet. It may have newer data.
    NoAnswer(NodeId),
    /// This replica takes over by a manual failover, and relies on its master to accept no writes. The
    /// master has forgotten that with its restart.
    ManualFailover(NodeId),
    /// The files may lack acknowledged writes, and this replica is down. It may have them, and would replace
    /// them by the data of its master.
    ReplicaDown(NodeId),
}

impl Objection {
    /// Whether only the start of another node ends the wait. The node then [waits alone](super::Wait::Alone),
    /// because a supervisor may start that node only after this one is ready.
    pub fn awaits_start(&self) -> bool {
        matches!(self, Self::NoWitness | Self::ReplicaDown(_))
    }
}

/// What a node does at its start.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Admission {
    /// It joins the cluster.
    Join,
    /// It replaces its data by the newer data of this replica, and asks again.
    Copy(NodeId),
    /// It stays out, and asks again.
    Wait(Objection),
}

impl NodeState {
    /// Returns the nodes that this master pings when its files have changed. They are the ones of other
    /// shards that it would ask at a start. All other nodes get the report with the usual heartbeats.
    pub fn told_of_files(&self, rules: &Rules) -> Vec<NodeId> {
        if !rules.start_asks_peers || !self.myself().is_voting() {
            return Vec::new();
        }
        let others = self.peers().iter().filter(|p| p.master != Some(self.me()));
        other_witnesses(self.me(), others.map(|p| (p.id, p.flags)), 0)
    }
}

/// Chooses the names that follow `me`, and after the last name the first ones. So each node is the
/// witness of a few others only. Nodes that seem to be down come last, and are not left out: after a
/// failure of the network a nodes.conf says that of all. Each later `turn` adds the next few names.
fn other_witnesses(me: NodeId, others: impl Iterator<Item = (NodeId, Flags)>, turn: usize) -> Vec<NodeId> {
    let unusable = Flags::NOADDR.with(Flags::HANDSHAKE);
    let mut others: Vec<_> = others.filter(|(id, flags)| *id != me && !flags.any(unusable)).collect();
    sort_by_key(&mut others, |(id, flags)| (flags.any(Flags::PFAIL.with(Flags::FAIL)), *id < me, *id));
    let groups = others.chunks(OTHER_WITNESSES);
    let added = turn % groups.len().max(1);
    let chosen = groups.enumerate().filter(|(n, _)| *n == 0 || *n == added);
    chosen.flat_map(|(_, group)| group).map(|(id, _)| *id).collect()
}

impl Saved {
    /// Returns the addresses at which a node with this nodes.conf asks: those of its shard, and of a
    /// few other nodes. The answers in `heard` add nodes that the file does not know of, and the
    /// address at which peers have seen its name. `turn` counts how often no node has answered, so that
    /// all are asked in the end.
    pub(crate) fn witnesses(&self, rules: &Rules, heard: &[Witness<'_>], turn: usize) -> Vec<Address> {
        let Some(me) = self.node(&self.me).filter(|_| rules.start_asks_peers) else { return Vec::new() };
        let head = me.master.unwrap_or(me.id);
        let is_near = |n: &&SavedNode| n.id == head || n.master.is_some_and(|id| id == head || id == me.id);
        let peers = || self.nodes.iter().filter(|n| n.id != me.id);
        let others = peers().filter(|n| !is_near(n)).map(|n| (n.id, n.flags));
        let others = other_witnesses(me.id, others, turn).into_iter().filter_map(|id| self.node(&id));
        let seen = heard.iter().flat_map(|witness| &witness.view.nodes);
        let seen = seen.filter(|n| n.master == Some(me.id) || n.id == me.id);
        let all = peers().filter(is_near).chain(others).chain(seen).map(|n| n.address.clone());
        let mut all: Vec<Address> = all.filter(|address| !address.ip.is_empty()).collect();
        all.sort();
        all.dedup();
        all
    }

    /// Decides whether a node with this nodes.conf joins now.
    ///
    /// Old data can be the normal result of a crash, so the node mends that by itself. It does not rely
    /// on an election, because none may be possible. An old nodes.conf is the mistake of an operator,
    /// and what it lacks can't be copied from a peer. Then the node waits until it is replaced.
    pub fn admission(&self, rules: &Rules, start: Return, heard: &[Witness<'_>], busy: &[Busy]) -> Admission {
        let is_late = start.is_late;
        if !rules.start_asks_peers {
            return Admission::Join;
        }
        if let Some(me) = heard.iter().find(|w| w.view.me == self.me).and_then(|w| w.view.node(&self.me)) {
            return Admission::Wait(Objection::SecondNode(me.address.clone()));
        }
        if heard.iter().any(|old| heard.iter().any(|new| has_replaced(new.view, old.view, &self.me))) {
            return Admission::Join;
        }
        if let Some(objection) = heard.iter().find_map(|witness| self.old_file(witness.view)) {
            return Admission::Wait(objection);
        }
        // A replica gets its data from its master. A master without slots may have imported keys.
        if !self.is_master(&self.me) {
            return Admission::Join;
        }
        let is_mine = |w: &&Witness<'_>| {
            w.view.node(&w.view.me).is_some_and(|n| n.master == Some(self.me)) && w.view.is_master(&self.me)
        };
        let replicas = || heard.iter().filter(is_mine);
        if let Some(replica) = replicas().find(|w| w.is_taking_over && !is_late) {
            return Admission::Wait(Objection::ManualFailover(replica.view.me));
        }
        if let Some(replica) = busy.iter().find_map(|busy| self.awaited_replica(heard, busy, start)) {
            return Admission::Wait(Objection::NoAnswer(replica));
        }
        let newest = replicas().filter_map(|w| Some((w.newer_data?, w.view.me))).max();
        if let Some(objection) = self.old_data(start, heard, newest.map(|(data, _)| data)) {
            return Admission::Wait(objection);
        }
        newest.map_or(Admission::Join, |(_, replica)| Admission::Copy(replica))
    }

    /// Decides for a node that could join, but whose data lacks the keys of an import. A master would serve their
    /// slots as empty, so it stays out unless it has been replaced.
    pub(super) fn admission_without_journal(&self, rules: &Rules, heard: &[Witness<'_>]) -> Admission {
        match rules.start_asks_peers && self.stays_master(heard) {
            true => Admission::Wait(Objection::OldData(self.me)),
            false => Admission::Join,
        }
    }

    /// Decides for a node that could join, but whose files may lack acknowledged writes. A master waits until
    /// each replica has told how far its data goes, or is forgotten. A time limit would end in a loss.
    /// The nodes at the addresses in `apart` have told only that they do not follow it.
    pub(super) fn admission_after_crash(
        &self,
        rules: &Rules,
        heard: &[Witness<'_>],
        apart: &[Address],
    ) -> Admission {
        if !rules.start_asks_peers || !self.stays_master(heard) {
            return Admission::Join;
        }
        // Peers know better than the file who follows this node now.
        let views = heard.iter().map(|witness| witness.view).chain(heard.is_empty().then_some(self));
        let mut known = views.filter(|view| view.is_master(&self.me)).flat_map(|view| &view.nodes);
        let has_told = |n: &SavedNode| heard.iter().any(|w| w.view.me == n.id) || apart.contains(&n.address);
        known
            .find(|n| n.master == Some(self.me) && !has_told(n))
            .map_or(Admission::Join, |replica| Admission::Wait(Objection::ReplicaDown(replica.id)))
    }

    /// Whether this is a master, and no peer knows that another node has taken all its slots.
    fn stays_master(&self, heard: &[Witness<'_>]) -> bool {
        let Some(me) = self.node(&self.me).filter(|_| self.is_master(&self.me)) else { return false };
        let is_taken = |view: &Saved, slot| {
            view.nodes
                .iter()
                .any(|n| n.id != me.id && n.config_epoch > me.config_epoch && n.slots.contains(slot))
        };
        !(is_voting(me) && heard.iter().any(|w| me.slots.iter().all(|it| is_taken(w.view, it))))
    }

    /// Objects if this master has promised more of its files than it has loaded, or can copy from the
    /// replica with the `newest` data. No crash can cause that. It also objects while no peer answers.
    fn old_data(&self, start: Return, heard: &[Witness<'_>], newest: Option<Progress>) -> Option<Objection> {
        let loaded = start.loaded?;
        let owns_slots = |view: &Saved| view.node(&self.me).is_some_and(is_voting);
        if heard.is_empty() {
            let needs_others = owns_slots(self) && self.nodes.iter().any(|n| n.id != self.me && is_voting(n));
            let has_files = loaded != Progress::default();
            return (needs_others && has_files && !start.has_company).then_some(Objection::NoWitness);
        }
        // A master that was replaced gets its data from its successor.
        let promises = heard.iter().filter(|w| owns_slots(w.view));
        let (promised, witness) = promises.map(|w| (w.report.promised(start.boot), w.view.me)).max()?;
        (promised > loaded && Some(promised) > newest).then_some(Objection::OldData(witness))
    }

    /// Returns the name of a busy node, if it is a replica of this one whose answer is worth the wait.
    /// Loading ends by itself, however long it takes. Silence may last forever, so a late master gives
    /// up a silent replica that its peers suspect too. A master without any data never does that,
    /// because the replica would lose all.
    fn awaited_replica(&self, heard: &[Witness<'_>], busy: &Busy, start: Return) -> Option<NodeId> {
        let (Busy::Loading(address) | Busy::Silent(address)) = busy;
        let is_down = |n: &SavedNode| n.flags.any(Flags::PFAIL.with(Flags::FAIL));
        let is_suspected = heard.is_empty() || heard.iter().any(|w| w.view.at(address).any(is_down));
        let has_data = start.loaded != Some(Progress::default());
        if matches!(busy, Busy::Silent(_)) && start.is_late && is_suspected && has_data {
            return None;
        }
        // Peers know better than the file who follows this node now.
        let own = heard.is_empty().then_some(self);
        let views = heard.iter().map(|witness| witness.view).chain(own);
        views
            .filter(|view| view.is_master(&self.me))
            .find_map(|view| view.at(address).find(|n| n.master == Some(self.me)).map(|n| n.id))
    }

    /// Returns the nodes that serve clients at an address.
    fn at(&self, address: &Address) -> impl Iterator<Item = &SavedNode> {
        self.nodes.iter().filter(|n| n.address.ip == address.ip && n.address.port == address.port)
    }

    /// Whether the node with this view follows the master of the node at an address.
    fn is_sibling_of(&self, address: &Address) -> bool {
        let master = self.node(&self.me).and_then(|me| me.master);
        master.is_some() && self.at(address).any(|n| n.master == master)
    }

    /// Objects if a peer has recorded slots for this node at an epoch above all in this file. A node
    /// makes each epoch durable before it announces it, so no crash can cause that.
    fn old_file(&self, view: &Saved) -> Option<Objection> {
        let saved = self.nodes.iter().map(|n| n.config_epoch).fold(self.current_epoch, Epoch::max);
        let recorded = view.node(&self.me).filter(|n| is_voting(n))?.config_epoch;
        (recorded > saved).then_some(Objection::OldFile { witness: view.me, recorded, saved })
    }

    fn is_master(&self, id: &NodeId) -> bool {
        self.node(id).is_some_and(|n| n.flags.any(Flags::MASTER))
    }

    fn node(&self, id: &NodeId) -> Option<&SavedNode> {
        self.nodes.iter().find(|n| n.id == *id)
    }
}

impl Admission {
    /// Returns how long a master waits for a silent replica, in milliseconds. After the node timeout
    /// the cluster takes that replica to be down too. A manual failover needs five seconds at most.
    pub(crate) fn patience_millis(node_timeout_ms: u64) -> u64 {
        node_timeout_ms.saturating_add(6_000)
    }
}

/// Whether the node with the view `new` has taken the place of `master`, although the view `old` does
/// not show that yet.
fn has_replaced(new: &Saved, old: &Saved, master: &NodeId) -> bool {
    let was_replica = old.node(&new.me).is_some_and(|n| n.master == Some(*master));
    let is_newer = |n: &SavedNode| old.node(master).is_some_and(|m| m.config_epoch < n.config_epoch);
    was_replica && new.node(&new.me).is_some_and(|n| is_voting(n) && is_newer(n))
}

fn is_voting(node: &SavedNode) -> bool {
    node.flags.any(Flags::MASTER) && !node.slots.is_empty()
}

impl fmt::Display for Objection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SecondNode(Address { ip, port, .. }) => {
                write!(f, "Another node with my name runs at {ip}:{port}")
            }
            Self::OldFile { witness, recorded, saved } => write!(
                f,
                "My files are an old backup: they end at epoch {saved}, and the node {witness} has seen me with \
                 slots at epoch {recorded}"
            ),
            Self::OldData(witness) => write!(
                f,
                "My data files are an old backup, or are missing: I have told the node {witness} of files with \
                 later writes, and no replica that runs has them"
            ),
            Self::NoWitness => {
                f.write_str("No other node runs that could tell whether my files are up to date")
            }
            Self::ManualFailover(replica) => {
                write!(f, "An operator has told my replica {replica} to replace me")
            }
            Self::NoAnswer(replica) => {
                write!(f, "My replica {replica} has not told me whether it has newer data")
            }
            Self::ReplicaDown(replica) => {
                write!(
                    f,
                    "My files may lack my last writes, and my replica {replica}, which may have them, is down"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::nodes_conf;

    /// Three masters, and a replica of the first. Each line has a letter in place of the name.
    const CLUSTER: &str = "\
        a 10.0.0.1:1@2 master - 0 0 1 connected 0\n\
        b 10.0.0.2:1@2 master - 0 0 2 connected 1\n\
        c 10.0.0.3:1@2 master - 0 0 3 connected 2\n\
        d 10.0.0.4:1@2 slave a 0 0 1 connected";

    /// Returns the view of a node. Each change replaces a part of [`CLUSTER`].
    fn view(me: &str, changes: &[(&str, &str)]) -> Saved {
        let text = changes.iter().fold(CLUSTER.to_string(), |text, (old, new)| text.replace(old, new));
        let line = |line: &str| {
            let mut words: Vec<String> = line.split(' ').map(Into::into).collect();
            if words[0] == me {
                words[2].insert_str(0, "myself,");
            }
            [0, 3]
                .into_iter()
                .filter(|&n| n == 0 || !line.contains(" - "))
                .for_each(|n| words[n] = words[n].repeat(40));
            words.join(" ") + "\n"
        };
        let text: String = text.lines().map(line).collect();
        nodes_conf::parse(text.as_bytes()).expect("a file").expect("not empty").saved
    }

    fn plain(view: &Saved) -> Witness<'_> {
        Witness { view, newer_data: None, report: FileReport::default(), is_taking_over: false }
    }

    fn at(offset: u64) -> Progress {
        Progress { history: 1, offset }
    }

    fn start(is_late: bool) -> Return {
        Return { is_late, ..Return::default() }
    }

    /// Returns what the first master does when one node has answered.
    fn admission(me: &str, changes: &[(&str, &str)], newer_data: Option<u64>, is_late: bool) -> Admission {
        let seen = view(me, changes);
        let heard = [Witness { newer_data: newer_data.map(at), ..plain(&seen) }];
        assert_eq!(
            view("a", &[]).admission(&Rules::redis_7_0(), start(is_late), &heard, &[]),
            Admission::Join
        );
        view("a", &[]).admission(&Rules::hardened(), start(is_late), &heard, &[])
    }

    const REPLACED: [(&str, &str); 2] =
        [("1 connected 0", "1 connected"), ("slave a 0 0 1 connected", "master - 0 0 4 connected 0")];

    #[test]
    fn a_master_with_old_data_copies_that_of_its_replica() {
        let copy = Admission::Copy(view("d", &[]).me);
        assert_eq!(admission("d", &[], None, false), Admission::Join);
        for is_late in [false, true] {
            assert_eq!(admission("d", &[], Some(1), is_late), copy);
        }
        // In these clusters no election can succeed.
        for change in [
            ("3:1@2 master", "3:1@2 master,fail?"),
            ("slave", "slave,nofailover"),
            ("connected 2", "connected"),
            ("connected 0", "connected"),
        ] {
            assert_eq!(admission("d", &[change], Some(1), false), copy, "{change:?}");
        }
        assert_eq!(admission("d", &REPLACED, Some(1), false), Admission::Join);
        assert_eq!(admission("b", &[], Some(1), false), Admission::Join, "it is not my replica");
        let demoted = view("a", &[("master - 0 0 1 connected 0", "slave b 0 0 1 connected")]);
        let seen = view("d", &[]);
        let heard = [Witness { newer_data: Some(at(1)), ..plain(&seen) }];
        assert_eq!(demoted.admission(&Rules::hardened(), start(false), &heard, &[]), Admission::Join);
    }

    #[test]
    fn a_master_copies_from_the_replica_with_the_latest_writes() {
        let second = [("master - 0 0 3 connected 2", "slave a 0 0 1 connected")];
        let views = [view("c", &second), view("d", &second)];
        for newest in 0..2 {
            let witness =
                |n: usize| Witness { newer_data: Some(at((n == newest).into())), ..plain(&views[n]) };
            let found = view("a", &[]).admission(&Rules::hardened(), start(false), &[0, 1].map(witness), &[]);
            assert_eq!(found, Admission::Copy(views[newest].me));
        }
    }

    #[test]
    fn a_master_waits_for_the_answer_of_a_replica_that_runs() {
        let file = view("a", &[]);
        let address = |n: usize| file.nodes[n].address.clone();
        let found = |heard: &[Witness<'_>], busy: Busy, is_late: bool| {
            file.admission(&Rules::hardened(), start(is_late), heard, &[busy])
        };
        let waits = Admission::Wait(Objection::NoAnswer(view("d", &[]).me));
        assert_eq!(found(&[], Busy::Silent(address(3)), false), waits);
        assert_eq!(found(&[], Busy::Silent(address(3)), true), Admission::Join);
        assert_eq!(found(&[], Busy::Loading(address(3)), true), waits);
        assert_eq!(found(&[plain(&view("b", &[]))], Busy::Loading(address(3)), true), waits);
        assert_eq!(found(&[], Busy::Loading(address(1)), false), Admission::Join, "it is not my replica");
        let replaced = view("b", &REPLACED);
        assert_eq!(found(&[plain(&replaced)], Busy::Loading(address(3)), false), Admission::Join);
    }

    #[test]
    fn a_silent_replica_is_given_up_only_if_peers_suspect_it_and_the_master_has_data() {
        let (file, healthy, failed) = (view("a", &[]), view("b", &[]), view("b", &[("slave", "slave,fail")]));
        let joins = |by: &Saved, loaded: Progress| {
            let (start, busy) =
                (Return { loaded: Some(loaded), ..start(true) }, file.nodes[3].address.clone());
            file.admission(&Rules::hardened(), start, &[plain(by)], &[Busy::Silent(busy)]) == Admission::Join
        };
        assert!(joins(&failed, at(1)));
        assert!(!joins(&healthy, at(1)));
        assert!(!joins(&failed, Progress::default()));
    }

    #[test]
    fn a_refusal_or_incomplete_data_is_not_taken_for_no_replica() {
        let (healthy, failed) = (view("b", &[]), view("b", &[("slave", "slave,fail")]));
        let address = &healthy.nodes[3].address;
        let waits = |gap: Gap, is_late: bool, by: Witness<'_>| gap.as_busy(address, is_late, &[by]).is_some();
        assert!(waits(Gap::Refuses, true, plain(&failed)));
        assert!(waits(Gap::OutOfReach, false, plain(&healthy)));
        assert!(
            !waits(Gap::OutOfReach, true, plain(&healthy)) && !waits(Gap::OutOfReach, false, plain(&failed))
        );
        let sibling = view("c", &[("master - 0 0 3 connected 2", "slave a 0 0 1 connected")]);
        let newer = |view| Witness { newer_data: Some(at(1)), ..plain(view) };
        assert!(
            waits(Gap::Incomplete, true, plain(&sibling)) && waits(Gap::Incomplete, true, newer(&healthy))
        );
        assert!(!waits(Gap::Incomplete, true, newer(&sibling)));
    }

    #[test]
    fn a_master_with_an_old_file_waits_until_it_is_replaced() {
        let later = [("1 connected 0", "4 connected 0")];
        for by in ["b", "d"] {
            let witness = view(by, &[]).me;
            let objection = Objection::OldFile { witness, recorded: Epoch(4), saved: Epoch(3) };
            assert_eq!(admission(by, &later, Some(1), true), Admission::Wait(objection));
        }
        let elected =
            [("1 connected 0", "4 connected"), ("slave a 0 0 1 connected", "master - 0 0 5 connected 0")];
        let views = [view("b", &later), view("d", &elected)];
        let heard = views.each_ref().map(plain);
        assert_eq!(view("a", &[]).admission(&Rules::hardened(), start(false), &heard, &[]), Admission::Join);
        assert_eq!(admission("d", &[("1 connected 0", "3 connected 0")], None, false), Admission::Join);
        assert_eq!(admission("d", &[("1 connected 0", "4 connected")], None, false), Admission::Join);
    }

    #[test]
    fn a_master_does_not_join_with_less_data_than_it_has_promised() {
        let report = FileReport { written: at(9), durable: at(5), boot: 1 };
        let (other, replica, replaced) = (view("b", &[]), view("d", &[]), view("b", &REPLACED));
        let found = |loaded: Option<Progress>, boot: u32, by: &Saved, newer: Option<u64>| {
            let copy = newer.map(|data| Witness { newer_data: Some(at(data)), ..plain(&replica) });
            let heard: Vec<_> = [Witness { report, ..plain(by) }].into_iter().chain(copy).collect();
            view("a", &[]).admission(&Rules::hardened(), Return { loaded, boot, ..start(true) }, &heard, &[])
        };
        let waits = Admission::Wait(Objection::OldData(other.me));
        assert_eq!(found(Some(at(8)), 1, &other, None), waits);
        assert_eq!(found(Some(at(9)), 1, &other, None), Admission::Join);
        assert_eq!(found(Some(at(5)), 2, &other, None), Admission::Join, "the power has failed");
        assert_eq!(found(Some(at(4)), 2, &other, None), waits);
        assert_eq!(found(Some(Progress::default()), 1, &other, None), waits, "the files are missing");
        assert_eq!(found(None, 1, &other, None), Admission::Join, "redis-server has written the files");
        assert_eq!(found(Some(at(1)), 1, &other, Some(9)), Admission::Copy(replica.me));
        assert_eq!(found(Some(at(1)), 1, &other, Some(8)), waits, "the replica is old too");
        assert_eq!(found(Some(at(1)), 1, &replaced, None), Admission::Join);
    }

    #[test]
    fn a_master_without_a_journal_joins_only_if_it_is_replaced() {
        let (file, hardened) = (view("a", &[]), Rules::hardened());
        let waits = Admission::Wait(Objection::OldData(file.me));
        assert_eq!(file.admission_without_journal(&hardened, &[]), waits);
        assert_eq!(file.admission_without_journal(&hardened, &[plain(&view("b", &[]))]), waits);
        assert_eq!(
            file.admission_without_journal(&hardened, &[plain(&view("b", &REPLACED))]),
            Admission::Join
        );
        assert_eq!(file.admission_without_journal(&Rules::redis_7_0(), &[]), Admission::Join);
        assert_eq!(view("d", &[]).admission_without_journal(&hardened, &[]), Admission::Join, "a replica");
    }

    #[test]
    fn a_master_with_files_waits_for_the_first_other_node() {
        let alone = Return { loaded: Some(at(1)), ..start(true) };
        let found = |file: &Saved, start: Return| file.admission(&Rules::hardened(), start, &[], &[]);
        let file = view("a", &[]);
        assert_eq!(found(&file, alone), Admission::Wait(Objection::NoWitness));
        assert_eq!(found(&file, Return { has_company: true, ..alone }), Admission::Join);
        assert_eq!(found(&file, Return { loaded: Some(Progress::default()), ..alone }), Admission::Join);
        assert_eq!(found(&view("d", &[]), alone), Admission::Join, "a replica");
        let only_master = view("a", &[("connected 1", "connected"), ("connected 2", "connected")]);
        assert_eq!(found(&only_master, alone), Admission::Join, "it is a majority by itself");
    }

    #[test]
    fn a_master_tells_the_nodes_that_it_would_ask() {
        let config = crate::Config { rules: Rules::hardened(), ..crate::Config::default() };
        let more = "efg".chars().map(|c| format!("\n{c} 10.0.1.{}:1@2 master - 0 0 0 connected", c as u8));
        let last = format!("a 0 0 1 connected{}", more.collect::<String>());
        let file = view("c", &[("a 0 0 1 connected", &last)]);
        let told = NodeState::from_saved(&file, &config).told_of_files(&config.rules);
        assert_eq!(told, file.nodes[3..].iter().map(|n| n.id).collect::<Vec<_>>());
        let asked = file.nodes[3..].iter().map(|n| n.address.clone());
        assert_eq!(file.witnesses(&config.rules, &[], 0), asked.collect::<Vec<_>>());
        assert_eq!([1, 2].map(|turn| file.witnesses(&config.rules, &[], turn).len()), [6, 4]);
        let suspects_all = view("c", &[(":1@2 master", ":1@2 master,fail?"), ("slave", "slave,fail")]);
        assert_eq!(suspects_all.witnesses(&config.rules, &[], 0).len(), 3);
    }

    #[test]
    fn a_node_finds_another_with_its_name_through_its_peers() {
        let moved = [("10.0.0.1", "10.0.0.9")];
        let asks = |heard: &[Witness<'_>]| -> Vec<Box<str>> {
            view("a", &[])
                .witnesses(&Rules::hardened(), heard, 0)
                .into_iter()
                .map(|address| address.ip)
                .collect()
        };
        assert_eq!(asks(&[]), ["10.0.0.2", "10.0.0.3", "10.0.0.4"].map(Box::from));
        assert!(asks(&[plain(&view("b", &moved))]).contains(&"10.0.0.9".into()));
        assert!(matches!(admission("a", &moved, None, true), Admission::Wait(Objection::SecondNode(_))));
    }
}
