//! Builds the small worlds for a manual failover. They contain slots that are open at the master.

use std::collections::BTreeSet;
use std::io;

use slotproof_model::{Flags, NodeId};

use super::cast::Cast;
use super::draft::{Draft, Key, REPLACEMENT, budget};
use super::snapshot::{Node, Snapshot};
use super::trial::Trial;
use super::{Faults, Part, Way};
use crate::manager::{self, Survey};

/// A replica that shall replace its master.
#[derive(Clone, Debug)]
pub(super) struct Successor {
    replica: NodeId,
    master: NodeId,
    how: manager::Way,
    /// Whether the master does not answer.
    master_is_down: bool,
    /// The slots that are open at the master.
    open: BTreeSet<u16>,
    /// The other nodes at which these slots are open.
    partners: BTreeSet<NodeId>,
}

/// The mark of slots that are open at the master.
const OPEN: u8 = 1;
/// The greatest number of such nodes in a world.
const MAX_PARTNERS: usize = 2;

impl Successor {
    /// Returns the replica that was given as the entry to the cluster.
    ///
    /// # Errors
    /// When it is a master, or can't replace its master in this way.
    pub(super) fn find(survey: &mut Survey, how: manager::Way) -> io::Result<Self> {
        let entry = survey.entry.clone();
        let replica = survey.members.first().ok_or_else(|| io::Error::other("no node answers"))?;
        let Some(id) = replica.master.filter(|_| replica.flags.any(Flags::REPLICA)) else {
            return Err(io::Error::other(format!(
                "{entry} is a master: name the replica that is to replace its master"
            )));
        };
        let replica = replica.id;
        let info = survey.peer(&replica)?.text(&["INFO", "replication"])?;
        let master = survey.member(&id);
        let voters = survey.masters().filter(|m| !m.slots.is_empty()).count();
        let silent_voters = survey.absent.iter().filter(|a| a.is_master && a.has_slots).count();
        let obstacle = match how {
            _ if info.contains("master_link_down_since_seconds:-1") => {
                Some("it has not reached its master since its start, so it may lack all keys")
            }
            manager::Way::Agreed if master.is_none() => {
                Some("its master does not answer. --force does not wait for the master")
            }
            manager::Way::Agreed if info.contains("master_link_status:down") => {
                Some("it gets no data from its master, so it can't catch up")
            }
            manager::Way::Agreed | manager::Way::Force if voters <= silent_voters => {
                Some("too few masters answer for a majority. --takeover needs no votes")
            }
            _ => None,
        };
        if let Some(why) = obstacle {
            return Err(io::Error::other(format!("{entry} is not ready to replace its master: {why}")));
        }
        let open = master.iter().flat_map(|master| master.migrating.iter().chain(&master.importing));
        let (open, partners) = open.map(|(slot, node)| (*slot, *node)).unzip();
        Ok(Self { replica, master: id, how, master_is_down: master.is_none(), open, partners })
    }

    /// Returns the worlds in which a node crashes: the master, the replica, or another master.
    fn crashes(&self, snapshot: &Snapshot, quiet: &Draft<'_>, times: u8) -> Vec<Trial> {
        let is_other = |n: &&&Node| n.is_master() && !n.is_down && n.id != self.master;
        let other = quiet.cast.nodes.iter().find(is_other).map(|n| n.id);
        let mut trials = Vec::new();
        for id in [self.master, self.replica].into_iter().skip(self.master_is_down.into()).chain(other) {
            let address = snapshot.node(&id).map_or("?", |n| &n.address);
            let who = if Some(id) == other { "another master" } else { address };
            // Without the master, the replica has the only copy of the keys.
            if id != self.replica || !self.master_is_down {
                let clients = if id == self.master { quiet.clients } else { 0 };
                let dies = Draft { clients, ..quiet.with_death(&[id], times) };
                trials.push(Trial::new(format!("{who} ends for good meanwhile"), &dies));
            }
            let mut restarts = Draft { clients: 0, ..quiet.with_short_fault("crashes", times) };
            restarts.faults = vec![budget("crashes", times, &[quiet.cast.name(&id)])];
            trials.push(Trial::new(format!("{who} ends meanwhile and starts again at once"), &restarts));
        }
        trials
    }

    fn draft<'a>(&self, cast: &'a Cast<'a>, way: &Way) -> Draft<'a> {
        let (replica, master) = (cast.name(&self.replica), cast.name(&self.master));
        let word = match self.how {
            _ if way.agreed => "",
            manager::Way::Agreed => "",
            manager::Way::Force => " FORCE",
            manager::Way::Takeover => " TAKEOVER",
        };
        let mut keys: Vec<Key> = Vec::new();
        keys.extend(cast.owned_by(&self.master).map(|slot| Key {
            name: "key",
            slot,
            at: master.clone(),
            exists: true,
        }));
        // This key of an open slot has already moved to the importing node.
        for (slot, class) in cast.classes.iter().enumerate().filter(|(_, c)| c.mark == OPEN).take(1) {
            let taker = cast.nodes.iter().find(|n| n.is_master() && n.importing.contains_key(&class.example));
            keys.extend(taker.map(|n| Key { name: "moved", slot, at: cast.name(&n.id), exists: true }));
        }
        Draft {
            clients: usize::from(!keys.is_empty()),
            properties: if keys.is_empty() {
                vec!["L1", "L2", "S11"]
            } else {
                vec!["S6m", "L1", "L2", "S11", "S12"]
            },
            keys,
            script: vec![format!("{replica}: FAILOVER{word}")],
            options: REPLACEMENT.to_vec(),
            rules: way.rules,
            ..Draft::new(cast, "A replica replaces its master, as slotproof plan was asked.")
        }
    }
}

impl Part for Successor {
    fn sentence(&self, snapshot: &Snapshot) -> String {
        let called = |id| snapshot.node(id).map_or("?", |n: &Node| &n.address);
        let open = if self.open.is_empty() {
            String::new()
        } else {
            format!(", while {} of its slots are open", self.open.len())
        };
        let down = if self.master_is_down {
            ", which is down. Writes that the replica does not have are lost already"
        } else {
            ""
        };
        format!("{} replaces its master {}{open}{down}", called(&self.replica), called(&self.master))
    }

    fn trials(&self, snapshot: &Snapshot, faults: Faults, way: &Way) -> Vec<Trial> {
        let mut ids = vec![self.master, self.replica];
        ids.extend(
            self.partners
                .iter()
                .filter(|id| !ids.contains(id))
                .copied()
                .take(MAX_PARTNERS)
                .collect::<Vec<_>>(),
        );
        // The world needs three voting masters, or all if there are fewer.
        for voter in snapshot.voters() {
            let voting = ids.iter().filter(|id| snapshot.voters().any(|v| v.id == **id)).count();
            if voting + usize::from(self.master_is_down) < 3 && !ids.contains(&voter.id) {
                ids.push(voter.id);
            }
        }
        let cast = Cast::new(snapshot, &ids, |slot| if self.open.contains(&slot) { OPEN } else { 0 });
        let quiet = self.draft(&cast, way);
        // S6m excuses writes that are lost because replication is asynchronous. If nothing fails,
        // the change itself is the reason for such a loss.
        let strict = quiet.properties.iter().map(|&name| if name == "S6m" { "S6" } else { name });
        let mut trials = vec![Trial::new("", &Draft { properties: strict.collect(), ..quiet.clone() })];
        if faults.crashes > 0 {
            trials.extend(self.crashes(snapshot, &quiet, faults.crashes));
        }
        trials.extend(faults.power(&quiet, ""));
        trials.extend(faults.cut(&quiet));
        trials
    }

    fn other_ways(&self, snapshot: &Snapshot, way: &Way) -> Vec<(String, Way)> {
        let mut ways = Vec::new();
        if self.how != manager::Way::Agreed && !self.master_is_down {
            let text = "Use neither --force nor --takeover: the master then stops all writes until the replica has them";
            ways.push((text.to_string(), Way { agreed: true, ..way.clone() }));
        }
        ways.extend(super::remedy::hardened(snapshot, way));
        ways
    }

    fn left_out(&self) -> Vec<&'static str> {
        vec![
            "requests of clients during a restart or the end of another node than the master",
            "a second election at the same time",
        ]
    }
}
