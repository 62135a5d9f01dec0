//! Whether a node that starts from its files may join the cluster.
//!
//! Peers believe what a node says about itself. So a master that starts with old files, or without
//! its data, harms its shard: its replicas copy its data, and lose their own. Before a node joins, it
//! therefore asks some peers what they know of it. If its replica has something newer, the node stays
//! out until that replica has replaced it. It also waits for the end of a manual failover. To the other
//! nodes it is down for that time, so nothing can happen that could not happen after a crash.
//!
//! - **Source**: none, Redis has no such rule
//! - **Switches**: `start_asks_peers`
//! - **Worlds**: `restart-without-data`, `hardened-without-data`, `liar-old-backup`,
//!   `liar-old-backup-hardened`, `failover-manual-restart`, `hardened-manual-restart`

use core::fmt;

use crate::rules::Rules;
use crate::state::{Saved, SavedNode};
use crate::types::address::{Address, Flags};
use crate::types::id::{Epoch, NodeId};

/// How many nodes of other shards are asked. Any one of them knows enough, and some may be down.
const OTHER_WITNESSES: usize = 4;

/// What a running node has told a node that starts.
#[derive(Clone, Copy, Debug)]
pub struct Witness<'a> {
    /// Its table of nodes, as CLUSTER NODES shows it.
    pub view: &'a Saved,
    /// Whether it has all data that the starting node has loaded, and later writes too.
    pub has_newer_data: bool,
    /// Whether it is a replica that has been without its master for too long to be elected
    /// ([`crate::Validity`]).
    pub is_outdated: bool,
    /// Whether an operator has told it to replace its master, and it is still at work on that
    /// ([`crate::NodeState::is_taking_over`]).
    pub is_taking_over: bool,
}

/// Why a node should not join.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// This replica has writes that are not in the files of its master.
    OldData(NodeId),
    /// This replica takes over by a manual failover, and relies on its master to accept no writes. The
    /// master has forgotten that with its restart.
    ManualFailover(NodeId),
}

/// What a node does at its start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It joins the cluster.
    Join,
    /// It joins, because waiting would not help.
    JoinDespite(Objection),
    /// It stays out, and asks again.
    Wait(Objection),
}

impl Saved {
    /// Returns the addresses at which a node with this nodes.conf asks: those of its shard, and of a
    /// few other nodes. The answers in `heard` add nodes that the file does not know of, and the
    /// address at which peers have seen its name.
    pub fn witnesses(&self, rules: &Rules, heard: &[Witness<'_>]) -> Vec<Address> {
        let Some(me) = self.node(&self.me).filter(|_| rules.start_asks_peers) else { return Vec::new() };
        let head = me.master.unwrap_or(me.id);
        let is_near = |n: &&SavedNode| n.id == head || n.master.is_some_and(|id| id == head || id == me.id);
        let peers = || self.nodes.iter().filter(|n| n.id != me.id);
        let others = peers().filter(|n| !is_near(n) && is_reachable(n)).take(OTHER_WITNESSES);
        let seen = heard.iter().flat_map(|witness| &witness.view.nodes);
        let seen = seen.filter(|n| n.master == Some(me.id) || n.id == me.id);
        let all = peers().filter(is_near).chain(others).chain(seen).map(|n| n.address.clone());
        let mut all: Vec<Address> = all.filter(|address| !address.ip.is_empty()).collect();
        all.sort();
        all.dedup();
        all
    }

    /// Decides whether a node with this nodes.conf joins now. `is_late` says that it has waited for
    /// longer than [`Admission::patience_millis`].
    ///
    /// Old data can be the normal result of a crash, so the node waits only while an election can
    /// succeed. An old nodes.conf is the mistake of an operator. Then the node waits as long as a
    /// replica has the data of its slots.
    pub fn admission(&self, rules: &Rules, heard: &[Witness<'_>], is_late: bool) -> Admission {
        if !rules.start_asks_peers {
            return Admission::Join;
        }
        if let Some(me) = heard.iter().find(|w| w.view.me == self.me).and_then(|w| w.view.node(&self.me)) {
            return Admission::Wait(Objection::SecondNode(me.address.clone()));
        }
        let is_mine = |w: &&Witness<'_>| {
            w.view.node(&w.view.me).is_some_and(|n| n.master == Some(self.me))
                && w.view.node(&self.me).is_some_and(is_voting)
        };
        let replicas = || heard.iter().filter(is_mine);
        if heard.iter().any(|old| heard.iter().any(|new| has_replaced(new.view, old.view, &self.me))) {
            return Admission::Join;
        }
        if let Some(objection) = heard.iter().find_map(|witness| self.old_file(witness.view)) {
            return match replicas().next() {
                Some(_) => Admission::Wait(objection),
                None => Admission::JoinDespite(objection),
            };
        }
        if let Some(replica) = replicas().find(|w| w.is_taking_over && !is_late) {
            return Admission::Wait(Objection::ManualFailover(replica.view.me));
        }
        let newer = || replicas().filter(|w| w.has_newer_data);
        match (newer().find(|w| !is_late && !w.is_outdated && can_replace(w.view, &self.me)), newer().next())
        {
            (Some(replica), _) => Admission::Wait(Objection::OldData(replica.view.me)),
            (None, Some(replica)) => Admission::JoinDespite(Objection::OldData(replica.view.me)),
            (None, None) => Admission::Join,
        }
    }

    /// Objects if a peer has recorded slots for this node at an epoch above all in this file. A node
    /// makes each epoch durable before it announces it, so no crash can cause that.
    fn old_file(&self, view: &Saved) -> Option<Objection> {
        let saved = self.nodes.iter().map(|n| n.config_epoch).fold(self.current_epoch, Epoch::max);
        let recorded = view.node(&self.me).filter(|n| is_voting(n))?.config_epoch;
        (recorded > saved).then_some(Objection::OldFile { witness: view.me, recorded, saved })
    }

    fn node(&self, id: &NodeId) -> Option<&SavedNode> {
        self.nodes.iter().find(|n| n.id == *id)
    }
}

impl Admission {
    /// Returns how long a master with old data waits for its replacement, in milliseconds. That is
    /// enough to notice its failure, and for two elections.
    pub fn patience_millis(node_timeout_ms: u64) -> u64 {
        node_timeout_ms.saturating_mul(6).saturating_add(10_000)
    }
}

/// Whether the replica with this view may ask for votes, and reaches a majority without its master.
fn can_replace(view: &Saved, master: &NodeId) -> bool {
    let voters = || view.nodes.iter().filter(|n| is_voting(n));
    let reachable = voters().filter(|n| n.id != *master && is_reachable(n)).count();
    let may = view.node(&view.me).is_some_and(|n| !n.flags.any(Flags::NOFAILOVER));
    may && reachable > voters().count() / 2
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

fn is_reachable(node: &SavedNode) -> bool {
    !node.flags.any(Flags::PFAIL.with(Flags::FAIL).with(Flags::NOADDR))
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
            Self::ManualFailover(replica) => {
                write!(f, "An operator has told my replica {replica} to replace me")
            }
            Self::OldData(replica) => write!(f, "My replica {replica} has writes that are not in my files"),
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
        Witness { view, has_newer_data: false, is_outdated: false, is_taking_over: false }
    }

    fn admission(me: &str, changes: &[(&str, &str)], has_newer_data: bool, is_late: bool) -> Admission {
        let seen = view(me, changes);
        let heard = [Witness { has_newer_data, ..plain(&seen) }];
        assert_eq!(view("a", &[]).admission(&Rules::redis_7_0(), &heard, is_late), Admission::Join);
        view("a", &[]).admission(&Rules::hardened(), &heard, is_late)
    }

    #[test]
    fn a_master_with_old_data_waits_only_while_it_can_be_replaced() {
        let objection = || Objection::OldData(view("d", &[]).me);
        assert_eq!(admission("d", &[], false, false), Admission::Join);
        assert_eq!(admission("d", &[], true, false), Admission::Wait(objection()));
        assert_eq!(admission("d", &[], true, true), Admission::JoinDespite(objection()));
        for change in [
            ("3:1@2 master", "3:1@2 master,fail?"),
            ("slave", "slave,nofailover"),
            ("connected 2", "connected"),
        ] {
            assert_eq!(
                admission("d", &[change], true, false),
                Admission::JoinDespite(objection()),
                "{change:?}"
            );
        }
        let seen = view("d", &[]);
        let outdated = [Witness { has_newer_data: true, is_outdated: true, ..plain(&seen) }];
        let found = view("a", &[]).admission(&Rules::hardened(), &outdated, false);
        assert_eq!(found, Admission::JoinDespite(objection()));
        let replaced =
            [("1 connected 0", "1 connected"), ("slave a 0 0 1 connected", "master - 0 0 4 connected 0")];
        assert_eq!(admission("d", &replaced, true, false), Admission::Join);
        assert_eq!(admission("b", &[], true, false), Admission::Join, "it is not my replica");
    }

    #[test]
    fn a_master_with_an_old_file_waits_while_it_has_a_replica() {
        let later = [("1 connected 0", "4 connected 0")];
        let objection =
            |by| Objection::OldFile { witness: view(by, &[]).me, recorded: Epoch(4), saved: Epoch(3) };
        assert_eq!(admission("d", &later, false, true), Admission::Wait(objection("d")));
        assert_eq!(admission("b", &later, false, false), Admission::JoinDespite(objection("b")));
        let elected =
            [("1 connected 0", "4 connected"), ("slave a 0 0 1 connected", "master - 0 0 5 connected 0")];
        let views = [view("b", &later), view("d", &elected)];
        let heard = views.each_ref().map(plain);
        assert_eq!(view("a", &[]).admission(&Rules::hardened(), &heard, false), Admission::Join);
        assert_eq!(admission("d", &[("1 connected 0", "3 connected 0")], false, false), Admission::Join);
        assert_eq!(admission("d", &[("1 connected 0", "4 connected")], false, false), Admission::Join);
    }

    #[test]
    fn a_node_finds_another_with_its_name_through_its_peers() {
        let moved = [("10.0.0.1", "10.0.0.9")];
        let asks = |heard: &[Witness<'_>]| -> Vec<Box<str>> {
            view("a", &[])
                .witnesses(&Rules::hardened(), heard)
                .into_iter()
                .map(|address| address.ip)
                .collect()
        };
        assert_eq!(asks(&[]), ["10.0.0.2", "10.0.0.3", "10.0.0.4"].map(Box::from));
        assert!(asks(&[plain(&view("b", &moved))]).contains(&"10.0.0.9".into()));
        assert!(matches!(admission("a", &moved, false, true), Admission::Wait(Objection::SecondNode(_))));
    }
}
