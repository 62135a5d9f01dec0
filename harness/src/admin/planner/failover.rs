//! Builds the small worlds for a manual failover. They contain slots that are open at the master.

use std::collections::BTreeSet;

use slotproof_model::check::scenario::MAX_NODES;
use slotproof_model::{Flags, NodeId};

use super::cast::Cast;
use super::crashes::{Combination, Crash, End, combinations};
use super::draft::{Draft, Key, replacement_options};
use super::harmful;
use super::snapshot::{Node, Snapshot};
use super::trial::Trial;
use super::{Faults, Part, Way};
use crate::admin::client::short;
use crate::admin::manager::candidate::{Start, too_few_votes};
use crate::admin::manager::{self, Survey};
use crate::admin::observe::{Link, Reading};
use crate::admin::{Result, failed};

/// A replica that shall replace its master.
#[derive(Clone, Debug)]
pub(super) struct Successor {
    pub(super) replica: NodeId,
    pub(super) master: NodeId,
    how: manager::Way,
    /// Whether the master does not answer.
    master_is_down: bool,
    /// Whether the voters of a linearizable shard decide it. Their theorem needs no world.
    pub(super) is_ballot: bool,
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
    /// Returns an agreed failover of a master that runs and has no open slots.
    pub(super) fn agreed(replica: NodeId, master: NodeId) -> Self {
        let (open, partners) = (BTreeSet::new(), BTreeSet::new());
        Self {
            replica,
            master,
            how: manager::Way::Agreed,
            master_is_down: false,
            is_ballot: false,
            open,
            partners,
        }
    }

    /// Whether a ballot decides it, also if the replica has yet to join the shard.
    fn is_ballot(&self, snapshot: &Snapshot) -> bool {
        let has_views = |id| snapshot.node(id).is_some_and(|it| it.has_views());
        self.is_ballot
            || self.how == manager::Way::Agreed && has_views(&self.replica) && has_views(&self.master)
    }

    /// Returns the replica that was given as the entry to the cluster.
    ///
    /// # Errors
    /// When it is a master, or can't replace its master in this way.
    pub(super) fn find(survey: &mut Survey, how: manager::Way) -> Result<Self> {
        let entry = survey.entry.clone();
        let replica = survey.members.first().ok_or_else(|| failed("no node answers"))?;
        let Some(id) = replica.master.filter(|_| replica.flags.any(Flags::REPLICA)) else {
            return Err(failed(format!(
                "{entry} is a master: name the replica that is to replace its master"
            )));
        };
        let is_suspected =
            replica.view.iter().any(|seen| seen.id == id && seen.flags.any(Flags::PFAIL.with(Flags::FAIL)));
        let replica = replica.id;
        let reading = match survey.is_saved() {
            true => Reading::default(),
            false => survey.peer(&replica).and_then(|peer| Reading::take(peer)?.required(peer))?,
        };
        let is_ballot = reading.is_linearizable() && how != manager::Way::Takeover;
        if let Some(write) = reading.unapplied_write() {
            return Err(failed(format!(
                "{entry} cannot be promoted: it could not apply a write of its master ({}), and lacks that write",
                short(&write)
            )));
        }
        let is_linked = reading.link() == Some(Link::Up) || survey.is_saved() && !is_suspected;
        let master = survey.member(&id);
        let votes = survey.member(&replica).and_then(|it| too_few_votes(survey, it, Start::Command));
        let votes = votes.filter(|_| !is_ballot).map(|why| format!("{why}. --takeover needs no votes"));
        let joins = how == manager::Way::Agreed && reading.joins_for_failover();
        let obstacle = match how {
            _ if is_ballot && reading.is_outside_view() && !joins => Some(
                "it is no member of its shard, so it may lack acknowledged writes. Wait, or accept a loss with --takeover",
            ),
            _ if is_ballot && reading.says("cluster_view_stop", "no-quorum") => {
                Some("too few voters are within reach. Start them, or accept a loss with --takeover")
            }
            manager::Way::Force if is_ballot => None,
            _ if reading.unlinked_seconds() == Some(u64::MAX) => {
                Some("it has not reached its master since its start, so it may lack all keys")
            }
            manager::Way::Agreed if master.is_none() => {
                Some("its master does not answer. --force does not wait for the master")
            }
            _ if master.is_none() && is_linked && !is_suspected => Some(
                "its master does not answer this tool, but may still accept writes: the replica has a link to it, and \
                 does not suspect it. Check the login, or plan again after the node timeout",
            ),
            manager::Way::Agreed if !is_linked => {
                Some("it gets no data from its master, so it can't catch up")
            }
            manager::Way::Agreed | manager::Way::Force => votes.as_deref(),
            manager::Way::Takeover => None,
        };
        if let Some(why) = obstacle {
            return Err(failed(format!("{entry} is not ready to replace its master: {why}")));
        }
        let open = master.iter().flat_map(|master| master.migrating.iter().chain(&master.importing));
        let (open, partners) = open.map(|(slot, node)| (*slot, *node)).unzip();
        Ok(Self { replica, master: id, how, master_is_down: master.is_none(), is_ballot, open, partners })
    }

    /// Returns the nodes of a world with this number of voting masters, or with all if there are fewer.
    fn cast<'a>(&self, snapshot: &'a Snapshot, voters: usize, way: &Way) -> Cast<'a> {
        let mut ids = vec![self.master, self.replica];
        let partners = self.partners.iter().filter(|id| ![self.master, self.replica].contains(id));
        ids.extend(partners.take(MAX_PARTNERS));
        for voter in snapshot.voters() {
            let voting = ids.iter().filter(|id| snapshot.voters().any(|v| v.id == **id)).count();
            let is_needed = voting + usize::from(self.master_is_down) < voters && ids.len() < MAX_NODES;
            if is_needed && !ids.contains(&voter.id) {
                ids.push(voter.id);
            }
        }
        if way.by_role
            && self.open.is_empty()
            && let Some(cast) = Cast::of_members(snapshot, &ids[..2], &ids, None)
        {
            return cast;
        }
        Cast::new(snapshot, &ids, |slot| if self.open.contains(&slot) { OPEN } else { 0 })
    }

    /// Returns the single crashes: of the master, of the replica, and of the other masters of a world.
    fn crashes(&self, snapshot: &Snapshot, cast: &Cast<'_>) -> Vec<Crash> {
        let is_other = |n: &&&Node| n.is_master() && !n.is_down && n.id != self.master;
        let others = cast.nodes.iter().filter(is_other).map(|n| n.id);
        let (partners, others): (Vec<_>, Vec<_>) = others.partition(|id| self.partners.contains(id));
        let roles = [
            ("master", snapshot.address(&self.master), vec![self.master]),
            ("replica", snapshot.address(&self.replica), vec![self.replica]),
            ("partner", "the other master of an open slot", partners),
            ("other", "another master", others),
        ];
        let mut all = Vec::new();
        for (role, who, nodes) in
            roles.into_iter().skip(self.master_is_down.into()).filter(|it| !it.2.is_empty())
        {
            let mut add =
                |end, text: &str| all.push(Crash::new((role, end), nodes.clone(), format!("{who} {text}")));
            // The keys are lost in any case with their only copy, and out of reach if the replica may
            // not replace their master.
            let is_needed = match role {
                "master" => snapshot.node(&self.replica).is_some_and(|n| n.no_failover),
                "replica" => self.master_is_down,
                // The world lacks its replicas.
                "partner" => true,
                _ => false,
            };
            if !is_needed {
                add(End::Death, "fails permanently meanwhile");
            }
            add(End::Restart, "crashes meanwhile and restarts at once");
            add(End::Return, "crashes meanwhile and restarts only after the node timeout");
        }
        all
    }

    /// Returns the worlds with these crashes.
    fn with_crashes(&self, quiet: &Draft<'_>, crashes: &Combination<'_>) -> Vec<Trial> {
        let has_clients = crashes.count() == 1 && crashes.victims(End::Death) == [self.master];
        let mut quiet = Draft { clients: if has_clients { quiet.clients } else { 0 }, ..quiet.clone() };
        if crashes.victims(End::Return).contains(&self.replica) {
            // The command fails if the replica is away. It does not wait for its return.
            quiet.recover = vec![vec![format!("wait !{}.up", quiet.cast.name(&self.replica))]];
        }
        let draft = match crashes.away().is_empty() {
            true => quiet.with_unnoticed(crashes),
            false => quiet.with_noticed(crashes, &[]),
        };
        Trial::of_crashes(crashes, &draft, &[self.master])
    }

    fn draft<'a>(&self, cast: &'a Cast<'a>, way: &Way) -> Draft<'a> {
        let master = cast.name(&self.master);
        let step = if way.agreed { manager::Way::Agreed } else { self.how }.step(self.replica);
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
            script: vec![step.line(&|id| cast.name(id), true)],
            options: replacement_options(),
            unbinds_slots: true,
            rules: way.rules,
            ..Draft::new(cast, "A replica replaces its master, as slotproof plan was asked.")
        }
    }
}

impl Part for Successor {
    fn sentence(&self, snapshot: &Snapshot) -> String {
        let open = if self.open.is_empty() {
            String::new()
        } else {
            format!(", while {} of its slots are open", self.open.len())
        };
        let down = if self.master_is_down && self.is_ballot {
            ", which is down"
        } else if self.master_is_down {
            ", which is down. Writes that the replica does not have are lost already: all keys, if it has not synchronised since it joined this shard"
        } else {
            ""
        };
        format!(
            "{} replaces its master {}{open}{down}",
            snapshot.address(&self.replica),
            snapshot.address(&self.master)
        )
    }

    fn trials(&self, snapshot: &Snapshot, faults: Faults, way: &Way) -> Vec<Trial> {
        if self.is_ballot(snapshot) {
            return Vec::new();
        }
        let cast = self.cast(snapshot, 3, way);
        let quiet = self.draft(&cast, way);
        // S6m excuses writes that are lost because replication is asynchronous. If nothing fails,
        // the change itself is the reason for such a loss.
        let strict = quiet.properties.iter().map(|&name| if name == "S6m" { "S6" } else { name });
        let strict = Draft { properties: strict.collect(), ..quiet.clone() };
        // With a client, a late heartbeat makes a world of more than a million states.
        let mut trials =
            vec![Trial::new("", &strict), Trial::late_heartbeat(&Draft { clients: 0, ..strict })];
        let larger = self.cast(snapshot, 5, way);
        let has_five = snapshot.voters().count() + usize::from(self.master_is_down) >= 5;
        for crashes in combinations(&self.crashes(snapshot, &cast), faults.crashes) {
            trials.extend(self.with_crashes(&quiet, &crashes));
            // Three voters have a majority without one master, and five without two.
            if has_five && crashes.away().len() + usize::from(self.master_is_down) > 1 {
                trials.extend(self.with_crashes(&self.draft(&larger, way), &crashes));
            }
        }
        trials.extend(faults.power(&quiet, ""));
        trials.extend(faults.cut(&quiet));
        trials
    }

    fn other_ways(&self, snapshot: &Snapshot, way: &Way) -> Vec<(String, Way)> {
        let mut ways = Vec::new();
        if self.how != manager::Way::Agreed && !self.master_is_down {
            let text = "Use neither --force nor --takeover: the master then stops all writes until the replica has them";
            let command =
                format!("slotproof cluster failover {}", manager::quote(snapshot.address(&self.replica)));
            ways.push((text.to_string(), Way { agreed: true, command: Some(command), ..way.clone() }));
        }
        ways.extend(super::part::hardened(snapshot, way));
        ways
    }

    fn delays_left_out(&self, snapshot: &Snapshot, _: &Way) -> Vec<&'static str> {
        let all = [
            "requests of clients together with a stale heartbeat",
            "a slow replica, or another slow node that makes the failover time out",
        ];
        all[usize::from(self.is_ballot(snapshot))..].into()
    }

    fn left_out(&self, snapshot: &Snapshot, crashes: u8, _: &Way) -> Vec<&'static str> {
        let mut all = vec![
            "requests of clients during a restart or the permanent failure of a node other than the master",
            "an election in another shard at the same time",
            harmful::NEW_MASTER_ENDS,
        ];
        all.retain(|_| !self.is_ballot(snapshot));
        if self.master_is_down {
            all.push(harmful::ONLY_COPY);
        } else if snapshot.node(&self.replica).is_some_and(|n| n.no_failover) {
            all.push(harmful::UNREPLACED_MASTER);
        }
        all.extend((!self.partners.is_empty()).then_some(harmful::PARTNER_ENDS));
        all.extend((crashes > 1).then_some("requests of clients together with several crashes"));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{ONE_CRASH, cluster};
    use super::*;

    #[test]
    fn names_do_not_decide_which_crashes_are_tried_beside_an_open_slot() {
        let snapshot = cluster(&[(0..9, 1), (9..18, 2), (18..27, 3)], &[0, 1, 2], "hardened");
        let id = |n: usize| snapshot.nodes[n].id;
        for (partner, other) in [(1, 2), (2, 1)] {
            let agreed = Successor::agreed(id(3), id(0));
            let it = Successor { open: [0].into(), partners: [id(partner)].into(), ..agreed };
            let way = Way::default();
            let crashes = it.crashes(&snapshot, &it.cast(&snapshot, 3, &way));
            let ends = |n: usize| {
                Vec::from_iter(crashes.iter().filter(|it| it.nodes == [id(n)]).map(|it| it.kind.1))
            };
            assert_eq!(ends(partner), [End::Restart, End::Return]);
            assert_eq!(ends(other), [End::Death, End::Restart, End::Return]);
            assert!(it.left_out(&snapshot, ONE_CRASH.crashes, &way).contains(&harmful::PARTNER_ENDS));
        }
    }
}
