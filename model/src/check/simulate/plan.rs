//! What is done to the cluster in one run: its faults, clients and operators. The plan is drawn from
//! the seed before the run, so that the shrinker can take parts out of it.

use super::faults::{Fault, Kind};
use super::operators::Operator;
use super::rebalance::rebalance;
use super::settings::{
    MAX_COPY_DAYS, MAX_ZONE_NODES, MILLI, Micros, SECOND, Settings, SimulationError, within,
};
use super::setup::{OfWorld, Setup};
use crate::check::properties::{Copy, KeyView};
use crate::check::random::Random;
use crate::check::scenario::{Conduct, link_bit};
use crate::types::slot::Slot;

/// What happens to the cluster in the runs of a study.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Experiment {
    /// Nothing happens for two node timeouts.
    Quiet,
    /// The process of a random master with a replica is killed.
    Failover,
    /// All machines of a random zone stop at once, and close no connection.
    Zone,
    /// One master takes the share of a new master from the others, key by key.
    Rebalance,
    /// Like [`Self::Rebalance`], by the atomic migration of the rules. That of `hardened` is the hand-over.
    HandOver,
    /// Random faults strike and end. In a world, its budgets say which, and its operators work meanwhile.
    Faults,
}

impl Experiment {
    /// All experiments.
    pub const ALL: &[Self] =
        &[Self::Quiet, Self::Failover, Self::Zone, Self::Rebalance, Self::HandOver, Self::Faults];

    /// Returns its name in the tool.
    pub fn name(self) -> &'static str {
        match self {
            Self::Quiet => "quiet",
            Self::Failover => "failover",
            Self::Zone => "zone",
            Self::Rebalance => "rebalance",
            Self::HandOver => "handover",
            Self::Faults => "faults",
        }
    }

    /// Returns why this experiment can't be done with a cluster, if there is a reason.
    pub fn obstacle(self, setup: &Setup) -> Option<String> {
        let owners = setup.owners();
        let has_jobs = |node: &usize| {
            let (rules, first) = (&setup.members[*node].config.rules, &setup.members[owners[0]].config.rules);
            rules.exports_slots && first.exports_slots || rules.imports_slots && first.imports_slots
        };
        let why = match self {
            Self::Failover if replaceable(setup).is_empty() => "no master has a replica that may replace it",
            Self::Failover | Self::Zone if owners.len() < 3 => {
                "it needs three masters, so that a majority is left"
            }
            Self::Zone if setup.nodes() > MAX_ZONE_NODES => {
                return Some(format!(
                    "it is limited to {MAX_ZONE_NODES} nodes, for the memory of the failure reports"
                ));
            }
            Self::Zone if survivable_zones(setup).is_empty() => {
                "each zone with masters has half of them or more, or a master without a replica in another zone"
            }
            Self::Rebalance | Self::HandOver if owners.len() < 2 => "it needs two masters",
            Self::Rebalance | Self::HandOver if usize::from(setup.slots()) < 2 * owners.len() => {
                "it needs two slots for each master"
            }
            Self::HandOver if !owners.iter().all(has_jobs) => {
                "the rules of the masters share no atomic migration"
            }
            _ => return None,
        };
        Some(why.into())
    }
}

/// A client. It waits for `pause` after each write, and then changes one of its keys.
#[derive(Clone, Debug)]
pub(super) struct Client {
    /// The number of its stream of random numbers.
    pub(super) number: u64,
    pub(super) keys: Vec<usize>,
    /// The nodes that it may ask first. It may ask all if there are none.
    pub(super) nodes: Vec<usize>,
    pub(super) conduct: Conduct,
    pub(super) pause: Micros,
    /// It sends no request after this time.
    pub(super) until: Micros,
}

/// The plan of a run. Its times count from the start of the run.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) experiment: Experiment,
    pub(super) seed: u64,
    /// When the cluster has warmed up. Faults and operators come later.
    pub(super) begin: Micros,
    pub(super) faults: Vec<Fault>,
    pub(super) keys: Vec<KeyView>,
    pub(super) clients: Vec<Client>,
    pub(super) operators: Vec<Operator>,
    /// The masters whose replacement is timed, each with one of its keys.
    pub(super) victims: Vec<(usize, usize)>,
    pub(super) loss_ppm: u64,
}

impl Plan {
    pub(super) fn draw(
        setup: &Setup,
        settings: &Settings,
        experiment: Experiment,
        seed: u64,
    ) -> Result<Self, SimulationError> {
        if let Some(why) = experiment.obstacle(setup) {
            return Err(SimulationError(format!(
                "the experiment {} is not possible: {why}",
                experiment.name()
            )));
        }
        let (random, timeout) = (&mut Random::new(seed, u64::MAX), settings.node_timeout());
        let mut plan = Self {
            experiment,
            seed,
            // All stamps of the start are replaced within half a node timeout.
            begin: timeout / 2 + random.below(timeout / 2),
            faults: Vec::new(),
            keys: Vec::new(),
            clients: Vec::new(),
            operators: Vec::new(),
            victims: Vec::new(),
            loss_ppm: settings.loss_ppm,
        };
        match (experiment, &setup.world) {
            (Experiment::Faults, Some(world)) => {
                plan.follow_world(world, timeout, random)?;
                return Ok(plan);
            }
            (Experiment::Faults, None) => plan.draw_faults(setup, settings, random),
            (Experiment::Quiet, _) => plan.begin = 3 * timeout,
            (Experiment::Failover, _) => {
                let victim = random.pick(&replaceable(setup)).expect("there is no obstacle");
                plan.lose(setup, Kind::Death(victim), &[victim]);
            }
            (Experiment::Zone, _) => {
                let zone = random.pick(&survivable_zones(setup)).expect("there is no obstacle");
                plan.lose(setup, Kind::Zone(zone), &masters_in(setup, zone));
            }
            (Experiment::Rebalance | Experiment::HandOver, _) => {
                let (operator, moved) =
                    rebalance(setup, settings, experiment == Experiment::HandOver, random);
                let time = settings.copy_time(settings.keys * moved.len() as u64 / u64::from(setup.slots()));
                let days = time.div_ceil(86_400 * SECOND);
                within("the number of days in which this bandwidth moves the keys", days, 0, MAX_COPY_DAYS)?;
                plan.operators.push(operator);
                for _ in 0..settings.clients {
                    random.pick(&moved).into_iter().for_each(|slot| plan.add_writer(setup, slot));
                }
            }
        }
        for _ in 0..if plan.operators.is_empty() { settings.clients } else { 0 } {
            plan.add_writer(setup, Slot::new(random.below(setup.slots().into()) as u16));
        }
        Ok(plan)
    }

    /// Plans a fault that ends these masters, and a client for each of them.
    fn lose(&mut self, setup: &Setup, kind: Kind, masters: &[usize]) {
        self.faults.push(Fault { at: self.begin, lasts: 0, kind });
        for &master in masters {
            self.victims.push((master, self.keys.len()));
            self.add_writer(setup, setup.members[master].own().slots.iter().next().expect("it has slots"));
        }
    }

    /// Adds a key, which the owner of its slot and its replicas have, and a client that writes it.
    fn add_writer(&mut self, setup: &Setup, slot: Slot) {
        let Some(owner) = setup.members.iter().find(|it| !it.is_down && it.own().slots.contains(slot)) else {
            return;
        };
        let has_it = setup.members.iter().map(|it| it.id == owner.id || it.own().master == Some(owner.id));
        let (key, copies) = (self.keys.len(), has_it.map(|has| has.then_some(Copy::Latest)).collect());
        self.keys.push(KeyView { name: format!("k{}", key + 1), slot, written: true, copies });
        self.clients.push(Client {
            number: key as u64,
            keys: vec![key],
            nodes: Vec::new(),
            conduct: Conduct {
                writes: true,
                deletes: false,
                reads: false,
                follows_ask: true,
                follows_moved: true,
            },
            pause: if self.operators.is_empty() { 100 * MILLI } else { 5 * MILLI },
            until: Micros::MAX,
        });
    }

    /// Draws faults that all end, within four node timeouts.
    fn draw_faults(&mut self, setup: &Setup, settings: &Settings, random: &mut Random) {
        let (nodes, timeout) = (setup.nodes(), settings.node_timeout());
        for _ in 0..settings.faults {
            let node = random.index(nodes);
            let peer = (node + 1 + random.index(nodes - 1)) % nodes;
            let kinds = [
                Kind::Crash(node),
                Kind::Power(node),
                Kind::Pause(node),
                Kind::Cut(Some(node), None),
                Kind::Cut(None, Some(node)),
                Kind::Cut(Some(node), Some(peer)),
                Kind::Reset(node, peer),
            ];
            let (at, lasts) = (self.begin + random.below(4 * timeout), duration(timeout, random));
            self.faults.push(Fault { at, lasts, kind: kinds[random.index(kinds.len())] });
        }
    }

    /// Draws one way to spend the budgets of a world. A window of random length contains the faults and
    /// the steps of operators and clients, so that races of milliseconds and of node timeouts both occur.
    fn follow_world(
        &mut self,
        world: &OfWorld,
        timeout: Micros,
        random: &mut Random,
    ) -> Result<(), SimulationError> {
        let scenario = &world.scenario;
        let (window, nodes) = (random.magnitude(2 * MILLI, 4 * timeout), scenario.nodes.len());
        self.begin = 0;
        self.keys.clone_from(&world.keys[random.index(world.keys.len())]);
        for (account, times) in scenario.accounts()? {
            let is_paid = |&(node, peer): &(usize, usize)| match node == peer {
                true => account.nodes >> node & 1 == 1,
                false => account.links & link_bit(node, peer) != 0,
            };
            let pairs = (0..nodes).flat_map(|node| (0..nodes).map(move |peer| (node, peer)));
            let places: Vec<(usize, usize)> = pairs.filter(is_paid).collect();
            for _ in 0..times {
                let kind = random.pick(&places).and_then(|(node, peer)| Kind::of(account.kind, node, peer));
                let lasts = match kind {
                    Some(Kind::Absence(_)) => 12 * timeout + 10 * SECOND,
                    Some(Kind::Pause(at)) if scenario.has_long_pauses(at) => {
                        timeout + SECOND + duration(timeout, random)
                    }
                    _ if scenario.options.pauses_below_timeout => random.magnitude(MILLI, timeout / 3),
                    _ => duration(timeout, random),
                };
                // A quarter of the budget stays unspent, because one fault can hide another.
                let (at, is_spent) = (random.below(window), random.below(4) > 0);
                self.faults.extend(kind.filter(|_| is_spent).map(|kind| Fault { at, lasts, kind }));
            }
        }
        for (number, spec) in scenario.operators.iter().enumerate() {
            let (scripts, thinks) =
                (world.scripts[number].clone(), 2 * window / (spec.script.len() as u64 + 1));
            self.operators.push(Operator { scripts, thinks, ..Operator::default() });
            for _ in 0..random.below(u64::from(spec.deaths) + 1) {
                let kind = Kind::OperatorDies { operator: number, returns: random.below(2) == 0 };
                self.faults.push(Fault { at: random.below(window), lasts: duration(timeout, random), kind });
            }
        }
        let members = |bits: u8, count: usize| (0..count).filter(|n| bits >> n & 1 == 1).collect();
        for (number, client) in (0..).zip(scenario.all_clients()?).filter(|(_, it)| it.keys != 0) {
            let follows_moved = client.conduct.follows_moved || client.anywhere;
            self.clients.push(Client {
                number,
                keys: members(client.keys, self.keys.len()),
                nodes: members(client.at, nodes),
                conduct: Conduct { follows_moved, ..client.conduct },
                pause: window / random.magnitude(2, 32),
                until: random.below(2 * window),
            });
        }
        Ok(())
    }
}

/// Returns how long a fault lasts. Half of the faults last long enough to be noticed.
fn duration(timeout: Micros, random: &mut Random) -> Micros {
    if random.below(2) == 0 { random.magnitude(MILLI, timeout) } else { timeout + random.below(3 * timeout) }
}

fn replaceable(setup: &Setup) -> Vec<usize> {
    setup.owners().into_iter().filter(|master| setup.successors(*master).next().is_some()).collect()
}

fn masters_in(setup: &Setup, zone: usize) -> Vec<usize> {
    setup.owners().into_iter().filter(|master| setup.members[*master].zone == zone).collect()
}

/// Returns the zones with masters that the other zones can replace.
fn survivable_zones(setup: &Setup) -> Vec<usize> {
    let is_survivable = |zone: &usize| {
        let lost = masters_in(setup, *zone);
        let is_replaced = |master: &usize| setup.successors(*master).any(|replica| replica.zone != *zone);
        !lost.is_empty() && 2 * lost.len() < setup.masters() && lost.iter().all(is_replaced)
    };
    let last = setup.members.iter().map(|member| member.zone).max().unwrap_or(0);
    (0..=last).filter(is_survivable).collect()
}
