//! Judges how masters and replicas are spread over hosts, and finds the steps that improve it. The
//! audit reports these risks, and `fix` sends these steps. No node is asked here.

use std::collections::BTreeMap;

use slotproof_model::recipe::membership::{Manner, Role, Step};
use slotproof_model::{Flags, NodeId};

use super::{Member, Survey};

/// The greatest number of seats that one search looks at, over all its candidates.
const MAX_EFFORT: usize = 4_000_000;

/// A node that answers.
#[derive(Clone, Debug)]
pub(crate) struct Seat {
    pub(crate) role: Role,
    /// The number of its slots.
    pub(crate) slots: usize,
    pub(crate) address: String,
    pub(crate) host: String,
    /// False with `cluster-replica-no-failover yes`.
    pub(crate) may_lead: bool,
}

/// What one failure would do. Nodes are given by their positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Risk {
    /// This master has no replica.
    NoReplica(usize),
    /// This master has replicas only on its own host.
    OneHost(usize),
    /// Without the host of this node, `left` of `all` masters could vote, which is no majority.
    Majority { host: usize, left: usize, all: usize },
}

#[derive(Clone, Copy, Debug)]
struct Place {
    /// The position of the first node on its host.
    host: usize,
    master: Option<usize>,
    is_owner: bool,
}

#[derive(Clone, Copy, Debug)]
enum Shift {
    Follow(usize, usize),
    Promote(usize),
}

/// The roles of some seats, as they are or as they would be after some steps.
#[derive(Clone, Debug)]
pub(crate) struct Placement<'a> {
    pub(crate) seats: &'a [Seat],
    places: Vec<Place>,
    /// The number of masters with slots that do not answer.
    silent: usize,
}

/// The steps to a better placement.
#[derive(Debug, Default)]
pub(crate) struct Improvement {
    /// Empty nodes, each with the master that it is to follow.
    pub(crate) replicas: Vec<(NodeId, NodeId)>,
    /// Groups of steps that belong together, such as an exchange of two replicas.
    pub(crate) groups: Vec<Vec<Step>>,
}

impl Member {
    pub(crate) fn seat(&self) -> Seat {
        let may_lead = !self.flags.any(Flags::NOFAILOVER);
        Seat {
            role: self.role(),
            slots: self.slots.len(),
            address: self.address(),
            host: self.host().into(),
            may_lead,
        }
    }
}

impl Survey {
    pub(crate) fn seats(&self) -> Vec<Seat> {
        self.members.iter().map(Member::seat).collect()
    }

    /// Counts the masters with slots that do not answer.
    pub(crate) fn silent_owners(&self) -> usize {
        self.absent.iter().filter(|it| it.is_master && it.has_slots).count()
    }

    /// Whether a member is a master that has neither slots nor replicas, and is getting no slot.
    pub(crate) fn is_idle(&self, member: &Member) -> bool {
        member.is_master()
            && member.slots.is_empty()
            && member.importing.is_empty()
            && self.replicas_of(&member.id) == 0
    }
}

impl<'a> Placement<'a> {
    pub(crate) fn new(seats: &'a [Seat], silent: usize) -> Self {
        let positions = BTreeMap::from_iter(seats.iter().enumerate().map(|(n, it)| (it.role.id, n)));
        let mut hosts = BTreeMap::new();
        let places = Vec::from_iter(seats.iter().enumerate().map(|(n, seat)| Place {
            host: *hosts.entry(&seat.host).or_insert(n),
            master: seat.role.master.and_then(|id| positions.get(&id).copied()),
            is_owner: seat.role.master.is_none() && seat.role.has_slots,
        }));
        Self { seats, places, silent }
    }

    /// Returns for each seat whether another one follows it.
    pub(crate) fn has_replicas(&self) -> Vec<bool> {
        let mut all = vec![false; self.places.len()];
        self.places.iter().filter_map(|it| it.master).for_each(|master| all[master] = true);
        all
    }

    pub(crate) fn risks(&self) -> Vec<Risk> {
        let count = self.places.len();
        let (has_replica, mut is_spread, mut voters) =
            (self.has_replicas(), vec![false; count], vec![0; count]);
        for place in &self.places {
            voters[place.host] += usize::from(place.is_owner);
            if let Some(master) = place.master {
                is_spread[master] |= place.host != self.places[master].host;
            }
        }
        let exposed = self.owners().filter(|n| !is_spread[*n]);
        let mut risks = Vec::from_iter(
            exposed.map(|n| if has_replica[n] { Risk::OneHost(n) } else { Risk::NoReplica(n) }),
        );
        let voting: usize = voters.iter().sum();
        let all = voting + self.silent;
        let vital = (0..count).filter(|host| voters[*host] > 0 && voting - voters[*host] <= all / 2);
        risks.extend(vital.map(|host| Risk::Majority { host, left: voting - voters[host], all }));
        risks.sort_unstable();
        risks
    }

    /// Returns the nodes of a risk's shard, or the masters on its host.
    pub(crate) fn nodes(&self, risk: Risk) -> Vec<usize> {
        match risk {
            Risk::NoReplica(n) | Risk::OneHost(n) => [n].into_iter().chain(self.replicas(n)).collect(),
            Risk::Majority { host, .. } => self.owners().filter(|n| self.places[*n].host == host).collect(),
        }
    }

    /// Counts the replicas that are missing.
    pub(crate) fn vacancies(&self) -> usize {
        let usual = self.usual_replicas();
        self.owners().map(|n| usual.saturating_sub(self.replicas(n).count())).sum()
    }

    /// Changes the roles until no step lessens a risk, and returns the steps. `idle` members and
    /// `newcomers` are empty. An idle one may be waiting for slots, so it only fills a vacancy.
    pub(crate) fn improve(&mut self, idle: &[NodeId], newcomers: &[NodeId]) -> Improvement {
        let mut groups = Vec::new();
        for n in 0..self.places.len() {
            let above = self.places[n].master.and_then(|master| self.places[master].master);
            if let Some(owner) = above.filter(|it| self.places[*it].is_owner) {
                groups.push(vec![self.apply(Shift::Follow(n, owner))]);
            }
        }
        let replicas = self.owners().flat_map(|n| self.replicas(n)).count() + newcomers.len();
        let each = replicas.checked_div(self.owners().count()).unwrap_or(0);
        let usual = self.usual_replicas();
        let mut added = self.fill(newcomers, usual.max(each));
        added.extend(self.fill(idle, usual));
        let mut effort = MAX_EFFORT;
        while let Some(shifts) = self.next_shifts(&mut effort) {
            // A node that has not joined yet goes to its last master at once.
            let is_first = groups.is_empty();
            let mut steps = Vec::new();
            for shift in shifts {
                let step = self.apply(shift);
                match shift {
                    Shift::Follow(n, master) if is_first && added.contains_key(&n) => {
                        _ = added.insert(n, master)
                    }
                    _ => steps.push(step),
                }
            }
            groups.extend((!steps.is_empty()).then_some(steps));
        }
        Improvement {
            replicas: added.iter().map(|(n, master)| (self.id(*n), self.id(*master))).collect(),
            groups,
        }
    }

    fn id(&self, n: usize) -> NodeId {
        self.seats[n].role.id
    }

    fn owners(&self) -> impl Iterator<Item = usize> {
        (0..self.places.len()).filter(|n| self.places[*n].is_owner)
    }

    fn replicas(&self, master: usize) -> impl Iterator<Item = usize> {
        (0..self.places.len()).filter(move |n| self.places[*n].master == Some(master))
    }

    /// Returns the median number of a master's replicas, and at least 1.
    fn usual_replicas(&self) -> usize {
        let mut counts = Vec::from_iter(self.owners().map(|n| self.replicas(n).count()));
        counts.sort_unstable();
        counts.get(counts.len() / 2).map_or(1, |median| 1.max(*median))
    }

    /// Gives empty nodes to the masters with fewer than `wanted` replicas, or with all on one host.
    fn fill(&mut self, empty: &[NodeId], wanted: usize) -> BTreeMap<usize, usize> {
        let mut added = BTreeMap::new();
        for node in Vec::from_iter((0..self.places.len()).filter(|n| empty.contains(&self.id(*n)))) {
            let risks = self.risks();
            let need = |master: usize| {
                let shard = self.nodes(Risk::OneHost(master));
                let beside = shard.iter().filter(|n| self.places[**n].host == self.places[node].host).count();
                let is_needed =
                    shard.len() <= wanted || beside == 0 && risks.contains(&Risk::OneHost(master));
                is_needed.then_some((shard.len(), beside, master))
            };
            let neediest = self.owners().filter_map(need).min();
            if let Some((.., master)) = neediest {
                self.places[node].master = Some(master);
                added.insert(node, master);
            }
        }
        added
    }

    /// Returns the masters without a replica, the shards on one host, and the missing votes.
    fn cost(&self) -> [usize; 3] {
        self.risks().into_iter().fold([0; 3], |[bare, local, votes], risk| match risk {
            Risk::NoReplica(_) => [bare + 1, local, votes],
            Risk::OneHost(_) => [bare, local + 1, votes],
            Risk::Majority { left, all, .. } => [bare, local, votes + all / 2 + 1 - left],
        })
    }

    /// Returns the best shifts against the first risk that can be lessened.
    fn next_shifts(&self, effort: &mut usize) -> Option<Vec<Shift>> {
        let now = self.cost();
        for risk in self.risks() {
            for candidates in self.candidates(risk, *effort / self.places.len()) {
                *effort = effort.checked_sub(candidates.len() * self.places.len())?;
                let costed = candidates.into_iter().map(|shifts| {
                    let mut then = self.clone();
                    shifts.iter().for_each(|shift| _ = then.apply(*shift));
                    (then.cost(), shifts)
                });
                if let Some((_, shifts)) = costed.min_by_key(|it| it.0).filter(|it| it.0 < now) {
                    return Some(shifts);
                }
            }
        }
        None
    }

    /// Returns lists of candidates against a risk, the least disruptive first. A list of pairs has at
    /// most `limit` of them.
    fn candidates(&self, risk: Risk, limit: usize) -> Vec<Vec<Vec<Shift>>> {
        use Shift::{Follow, Promote};
        let host = |n: usize| self.places[n].host;
        let pair = |n: usize| Some((n, self.places[n].master.filter(|it| self.places[*it].is_owner)?));
        let replicas = Vec::from_iter((0..self.places.len()).filter_map(pair));
        let away = |from: usize| replicas.iter().copied().filter(move |(n, _)| host(*n) != from);
        match risk {
            Risk::NoReplica(master) => vec![replicas.iter().map(|(n, _)| vec![Follow(*n, master)]).collect()],
            Risk::OneHost(master) => {
                let own = self.replicas(master).next();
                let exchange = |(n, other)| Some(vec![Follow(n, master), Follow(own?, other)]);
                vec![away(host(master)).filter_map(exchange).collect()]
            }
            // With two hosts, one of them has at least half of the votes in any case.
            Risk::Majority { .. }
                if self.silent > 0 || (0..self.places.len()).filter(|n| host(*n) == *n).count() < 3 =>
            {
                Vec::new()
            }
            Risk::Majority { host: crowded, .. } => {
                let able = || away(crowded).filter(|(n, _)| self.seats[*n].may_lead);
                let heirs = || able().filter(|(_, master)| host(*master) == crowded);
                let others = || able().filter(|(_, master)| host(*master) != crowded);
                // Another master may have to make room on the host of the heir.
                let chains =
                    heirs().flat_map(|(heir, _)| others().map(move |(n, _)| vec![Promote(n), Promote(heir)]));
                let exchanges = heirs().flat_map(|(own, master)| {
                    others().map(move |(n, other)| vec![Follow(n, master), Follow(own, other), Promote(n)])
                });
                vec![
                    heirs().map(|(heir, _)| vec![Promote(heir)]).collect(),
                    chains.take(limit / 3).collect(),
                    exchanges.take(limit / 3).collect(),
                ]
            }
        }
    }

    fn apply(&mut self, shift: Shift) -> Step {
        match shift {
            Shift::Follow(n, master) => {
                self.places[n].master = Some(master);
                Step::Replicate(self.id(n), self.id(master))
            }
            Shift::Promote(heir) => {
                let old = self.places[heir].master;
                for (n, place) in self.places.iter_mut().enumerate() {
                    if Some(n) == old || place.master == old {
                        (place.master, place.is_owner) = ((n != heir).then_some(heir), n == heir);
                    }
                }
                Step::Failover(self.id(heir), Manner::Agreed)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns three masters and further nodes on these hosts. `replicas` of them follow a master.
    fn seats(hosts: &[u128], replicas: u128) -> Vec<Seat> {
        let seat = |(n, host): (u128, &u128)| {
            let master = (3..3 + replicas).contains(&n).then(|| NodeId::from_seed(n % 3));
            let role = Role { id: NodeId::from_seed(n), master, has_slots: n < 3 };
            Seat {
                role,
                slots: (n < 3).into(),
                address: n.to_string(),
                host: host.to_string(),
                may_lead: true,
            }
        };
        (0..).zip(hosts).map(seat).collect()
    }

    #[test]
    #[ignore = "slow"]
    fn six_nodes_are_spread_over_three_hosts_from_each_start() {
        // By symmetry, the last node is on the first host.
        for (start, replicas) in (0..243).flat_map(|start| (0..=3).map(move |replicas| (start, replicas))) {
            let hosts = Vec::from_iter((0..6).map(|n| start / 3u128.pow(n) % 3));
            let seats = seats(&hosts, replicas);
            let mut placement = Placement::new(&seats, 0);
            let was_healthy = placement.risks().is_empty();
            let steps = placement.improve(&[], &Vec::from_iter((3 + replicas..6).map(NodeId::from_seed)));
            assert_eq!(steps.replicas.len() as u128, 3 - replicas);
            assert!(!was_healthy || steps.groups.is_empty(), "{hosts:?}");
            assert!(placement.improve(&[], &[]).groups.is_empty(), "{hosts:?}");
            if (0..3).all(|host| (1..=3).contains(&hosts.iter().filter(|it| **it == host).count())) {
                assert_eq!(placement.risks(), [], "{hosts:?}");
            }
        }
    }

    #[test]
    fn an_empty_master_beside_whole_shards_keeps_waiting_for_slots() {
        let seats = seats(&[0, 1, 2, 1, 2, 0, 0, 1, 2], 3);
        let empty = [6, 7, 8].map(NodeId::from_seed);
        assert_eq!(Placement::new(&seats, 0).improve(&empty, &[]).replicas, []);
        assert_eq!(Placement::new(&seats, 0).improve(&[], &empty).replicas.len(), 3);
    }

    #[test]
    fn a_replica_that_must_not_lead_is_not_promoted() {
        let mut seats = seats(&[0, 0, 0, 1, 2, 1], 3);
        seats.iter_mut().for_each(|seat| seat.may_lead = false);
        assert!(Placement::new(&seats, 0).improve(&[], &[]).groups.is_empty());
    }
}
