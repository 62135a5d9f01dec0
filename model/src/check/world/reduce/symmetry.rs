//! Exchangeable nodes, which a scenario lists with the key `symmetric`. They differ only in their
//! names, slots and epochs. Of all worlds that become equal when such nodes change places, only one
//! is explored. It is the one with the smallest numbers.
//!
//! This is exact if renaming the nodes before a step has the same result as renaming them after it.
//! A node treats all peers in the same way, except for three comparisons:
//! - It compares names to decide which of two masters with one epoch takes a new one.
//! - It compares the epochs of two claims to one slot.
//! - It compares epochs with its current epoch.
//!
//! Exchangeable nodes own different slots, have different epochs, and no other node claims their
//! slots. While none of them raises its epoch or loses a slot, the first two comparisons are never
//! made between them. The third has the same result for all of them. An election raises the epoch
//! of a replica, but a replica is not exchangeable with a master.
//!
//! A step sends its messages in the order of the names that they are about. So of nodes that may
//! become FAIL no two are exchangeable, unless FAILs are bits without an order (`fail_bits`).
//!
//! [`Symmetry::new`] refuses worlds with clients or operators. Each initial state must stay the
//! same when exchangeable nodes change places. A test counts the worlds for which the explored ones
//! stand, and compares this number with a search without exchangeable nodes
//! (`proofs/tests/exchangeable.rs`).

use std::cmp::Ordering;
use std::sync::Arc;

use super::renaming::Renaming;
use crate::check::explore::{Interner, Mix, Table};
use crate::check::scenario::{Account, MAX_NODES, NodeSpec, Scenario, ScenarioError, link_bit};
use crate::check::world::ballots::Ballots;
use crate::check::world::links::{is_reply, link, source, target};
use crate::check::world::shell::Shell;
use crate::check::world::state::{Rest, WorldState};
use crate::check::world::store::contents::{Contents, Facts};
use crate::check::world::store::messages::{Item, Messages, What};
use crate::compact::Gather;

/// The ways in which exchangeable nodes may change places.
pub(crate) struct Symmetry {
    /// All ways, in ascending order. The first one leaves each node in its place.
    ways: Vec<Renaming>,
    nodes: usize,
    contents: Images,
    headers: Images,
    messages: Images,
    /// Sets of ways that turn some rest into the same one.
    choices: Interner<Vec<u16>, Mix>,
    /// Pairs of exchangeable nodes that are neighbours: no third one of their group is between
    /// them.
    next_to: Vec<(usize, usize)>,
    /// The nodes that are exchangeable with another one, as bits.
    moves: u8,
}

/// For the number of a content, a header or a message: its numbers after each way.
type Images = Table<u32, Box<[u32]>, Mix>;

/// A value by which exchangeable nodes are sorted: see [`Symmetry::mark`].
type Mark = (u32, u32);

impl Symmetry {
    /// The number that [`Self::rest_in_order`] returns if each node has to stay in its place.
    pub(crate) const NO_CHANGE: u32 = 0;

    /// Finds the ways in which nodes may change places. Returns `None` if no nodes are
    /// exchangeable.
    pub(crate) fn new(scenario: &Scenario) -> Result<Option<Self>, ScenarioError> {
        let wrong = |text: &str| Err(ScenarioError(format!("`symmetric`: {text}")));
        let mut ways = vec![identity()];
        let mut seen = 0u8;
        let mut next_to = Vec::new();
        for group in &scenario.symmetric {
            let places = group.iter().map(|n| scenario.position(n)).collect::<Result<Vec<_>, _>>()?;
            for &p in &places {
                if seen >> p & 1 == 1 {
                    return wrong("a node is in it twice");
                }
                seen |= 1 << p;
            }
            let mut ascending = places.clone();
            ascending.sort_unstable();
            next_to.extend(ascending.windows(2).map(|pair| (pair[0], pair[1])));
            ways = ways
                .iter()
                .flat_map(|way| orders(&places).map(|order| placed(way, &places, &order)))
                .collect();
        }
        if ways.len() < 2 {
            return Ok(None);
        }
        for group in &scenario.symmetric {
            let specs = scenario.nodes.iter().filter(|n| group.contains(&n.name));
            let kinds =
                specs.map(|n| (&n.rules, n.mutation, &n.cluster, scenario.forgotten.contains(&n.name)));
            if kinds.into_set().len() > 1 {
                return wrong(
                    "the nodes of a group must be in one cluster and have the same rules, and `forgotten` must \
                     name all of them or none",
                );
            }
        }
        let f = &scenario.faults;
        if !scenario.all_clients()?.is_empty() || !scenario.operators.is_empty() || !scenario.keys.is_empty()
        {
            return wrong("this key is for worlds without operators, clients and keys");
        }
        let disks = [&f.crashes, &f.power_failures, &f.full_disks].iter().any(|b| !b.is_empty());
        if disks || scenario.options.queues.is_some() {
            return wrong(
                "this key wants no `crashes`, no `power_failures`, no `full_disks` and no `queues`",
            );
        }
        // Valkey's fast path compares the names of replicas and the ids of shards.
        let compares = |n: &NodeSpec| {
            n.replica_of.is_some()
                && scenario.rules_of(n.rules.as_deref()).is_ok_and(|r| r.best_replica_asks_at_once)
        };
        if scenario.nodes.iter().any(compares) {
            return Ok(None);
        }
        ways.sort_unstable();
        let renamings = ways.into_iter().map(|way| Renaming::new(scenario, way));
        let Some(ways) = renamings.collect::<Option<Vec<_>>>() else {
            return wrong("the nodes of a group must have the same number of slots, and different epochs");
        };
        let nodes = scenario.nodes.len();
        let moves = next_to.iter().fold(0, |m, (a, b)| m | 1 << a | 1 << b);
        let (contents, headers, messages) = (Table::new(), Table::new(), Table::new());
        let choices: Interner<Vec<u16>, Mix> = Interner::new();
        assert_eq!(choices.id(vec![0]), Self::NO_CHANGE);
        Ok(Some(Self { ways, nodes, contents, headers, messages, choices, next_to, moves }))
    }

    /// Returns whether a state stays the same when exchangeable nodes change places.
    pub(crate) fn keeps(&self, contents: &Contents, s: &WorldState) -> bool {
        (0..self.ways.len()).all(|n| self.renamed(contents, s, n) == *s)
    }

    /// Returns whether each fault may strike the same nodes and links when exchangeable nodes
    /// change places.
    pub(crate) fn keeps_places(&self, accounts: &[Account]) -> bool {
        self.ways.iter().all(|way| {
            accounts.iter().all(|a| {
                let (nodes, links) = (a.nodes & self.all(), self.links(way, a.links, false));
                self.mask(way, nodes) == nodes && self.links(way, a.links, true) == links
            })
        })
    }

    /// Returns whether a set of nodes stays the same when exchangeable nodes change places.
    pub(crate) fn keeps_nodes(&self, nodes: u8) -> bool {
        self.ways.iter().all(|way| self.mask(way, nodes) == nodes & self.all())
    }

    /// Returns the bits of ordered pairs of nodes, with the positions before or after a change of
    /// places.
    fn links(&self, way: &Renaming, bits: u64, after: bool) -> u64 {
        let place = |n: usize| if after { usize::from(way.to[n]) } else { n };
        let named = pairs(self.nodes).filter(|&(a, b)| a != b && bits & link_bit(a, b) != 0);
        named.fold(0, |m, (a, b)| m | link_bit(place(a), place(b)))
    }

    fn all(&self) -> u8 {
        ((1u16 << self.nodes) - 1) as u8
    }

    /// Returns the number of different worlds that an explored one stands for.
    pub(crate) fn behind(&self, contents: &Contents, s: &WorldState) -> usize {
        let mut all: Vec<Vec<u8>> =
            (0..self.ways.len()).map(|n| self.renamed(contents, s, n).bytes()).collect();
        all.sort_unstable();
        all.dedup();
        all.len()
    }

    /// Moves exchangeable nodes so that all equivalent states become one.
    pub(crate) fn put_in_order(&self, contents: &Contents, s: &mut WorldState) {
        let (rest, ways) = self.rest_in_order(contents, &s.rest);
        *s = WorldState { rest, messages: self.messages_in_order(contents, &s.messages, ways) };
    }

    /// Returns a rest with exchangeable nodes in order, so that all equivalent rests become one. The
    /// nodes are sorted by their marks. If several orders remain because marks are equal, the
    /// smallest rest is chosen. The number says which ways lead to it: see
    /// [`Self::messages_in_order`].
    pub(crate) fn rest_in_order(&self, contents: &Contents, s: &Rest) -> (Rest, u32) {
        let marks: [Mark; MAX_NODES] = core::array::from_fn(|i| {
            if self.moves >> i & 1 == 1 { self.mark(contents, s, i) } else { Mark::default() }
        });
        // Nothing else changes when nodes change places.
        let rank = |s: &Rest| (s.nodes, s.ballots, s.cut_in, s.cut_out, s.lost_pings, s.cut_links);
        let (mut best, mut chosen): (Option<Rest>, Vec<u16>) = (None, Vec::new());
        for (n, way) in self.ways.iter().enumerate() {
            let mark = |place: usize| marks[usize::from(way.from[place])];
            if !self.next_to.iter().all(|&(a, b)| mark(a) <= mark(b)) {
                continue;
            }
            let renamed = self.rest_renamed(contents, s, n);
            let order = best.as_ref().map_or(Ordering::Less, |best| rank(&renamed).cmp(&rank(best)));
            if order == Ordering::Less {
                best = Some(renamed);
                chosen.clear();
            }
            if order != Ordering::Greater {
                chosen.push(n as u16);
            }
        }
        (best.expect("some order of the marks is ascending"), self.choices.id(chosen))
    }

    /// Returns the messages of a rest that [`Self::rest_in_order`] has put in order. If several ways
    /// lead to this order, the smallest messages are chosen.
    pub(crate) fn messages_in_order(&self, contents: &Contents, messages: &Messages, ways: u32) -> Messages {
        let ways = self.choices.get(ways).iter();
        let renamed = ways.map(|&n| self.messages_renamed(contents, messages, n.into()));
        let smallest = renamed.min_by(|a, b| (a.fails, &a[..]).cmp(&(b.fails, &b[..])));
        smallest.expect("some way leads to the order")
    }

    /// Returns a value for a node that does not change when exchangeable nodes change places.
    fn mark(&self, contents: &Contents, s: &Rest, node: usize) -> Mark {
        let cell = s.nodes[node];
        let bit = |mask: u8| u32::from(mask >> node & 1);
        let flags = (cell.life as u32) << 2 | bit(s.cut_in) << 1 | bit(s.cut_out);
        let all = self.contents(contents, cell.state);
        let first = all.iter().fold(cell.state, |first, &other| first.min(other));
        (first, flags << 4 | cell.suspectable_after_pause.count_ones())
    }

    /// Returns a state after the nodes have changed places in the way with this number.
    fn renamed(&self, contents: &Contents, s: &WorldState, n: usize) -> WorldState {
        WorldState {
            rest: self.rest_renamed(contents, &s.rest, n),
            messages: self.messages_renamed(contents, &s.messages, n),
        }
    }

    fn rest_renamed(&self, contents: &Contents, s: &Rest, n: usize) -> Rest {
        let way = &self.ways[n];
        let mut to = s.clone();
        for place in 0..self.nodes {
            let before = usize::from(way.from[place]);
            let mut cell = s.nodes[before];
            cell.state = self.contents(contents, cell.state)[n];
            cell.suspectable_after_pause = self.mask(way, cell.suspectable_after_pause);
            to.nodes[place] = cell;
            let ballots = s.ballots[before];
            to.ballots[place] = Ballots { backers: self.mask(way, ballots.backers), ..ballots };
        }
        to.cut_in = self.mask(way, s.cut_in);
        to.cut_out = self.mask(way, s.cut_out);
        to.lost_pings = self.links(way, s.lost_pings, true);
        to.cut_links = self.links(way, s.cut_links, true);
        to
    }

    fn messages_renamed(&self, contents: &Contents, messages: &Messages, n: usize) -> Messages {
        let way = &self.ways[n];
        let mut to = Messages::default();
        for place in 0..self.nodes {
            to.fails[place] = self.mask(way, messages.fails[usize::from(way.from[place])]);
        }
        for item in messages.iter() {
            let (a, b) = (way.to[source(item.link)], way.to[target(item.link)]);
            let what = match item.what {
                What::Parked(id) => What::Parked(self.headers(contents, id)[n]),
                What::Pong(id) => What::Pong(self.headers(contents, id)[n]),
                What::Message(id) => What::Message(self.messages(contents, id)[n]),
                What::HandshakeRequest(id, of) => What::HandshakeRequest(self.messages(contents, id)[n], of),
                What::Answer(id, of) => What::Answer(self.messages(contents, id)[n], of),
            };
            to.push(Item { link: link(a.into(), b.into(), is_reply(item.link)), what, twice: item.twice });
        }
        to
    }

    fn mask(&self, way: &Renaming, mask: u8) -> u8 {
        (0..self.nodes).fold(0, |m, i| m | (mask >> i & 1) << way.to[i])
    }

    /// Returns the numbers that a content has after each way.
    pub(crate) fn contents(&self, all: &Contents, id: u32) -> &[u32] {
        let Facts { state, shell, .. } = all.facts(id);
        self.images(&self.contents, id, |way| {
            let differing = shell.differing.as_ref().map(|it| Arc::new(it.renamed(way)));
            all.intern_with(way.node(state), Shell { differing, ..shell.clone() })
        })
    }

    fn headers(&self, all: &Contents, id: u32) -> &[u32] {
        self.images(&self.headers, id, |way| all.headers.id(way.content(all.headers.get(id))))
    }

    fn messages(&self, all: &Contents, id: u32) -> &[u32] {
        self.images(&self.messages, id, |way| all.messages.id(way.message(all.messages.get(id))))
    }

    /// Returns the numbers that a content, a header or a message has after each way. `rename` finds
    /// such a number, which takes long. So it is called for only one of all those that the ways turn
    /// into each other. The numbers of the others follow from the ones that it has found.
    fn images<'a>(&self, known: &'a Images, id: u32, rename: impl Fn(&Renaming) -> u32) -> &'a [u32] {
        known.answer(id, |_| {
            let all: Box<[u32]> = std::iter::once(id).chain(self.ways[1..].iter().map(rename)).collect();
            for (first, &other) in all.iter().enumerate().skip(1) {
                known.answer(other, |_| (0..all.len()).map(|then| all[self.joined(first, then)]).collect());
            }
            all
        })
    }

    /// Returns the number of the way that does the same as two ways, one after the other.
    fn joined(&self, first: usize, then: usize) -> usize {
        let to = self.ways[first].to.map(|place| self.ways[then].to[usize::from(place)]);
        self.ways.binary_search_by_key(&to, |way| way.to).expect("the ways contain all orders of each group")
    }
}

fn identity() -> [u8; MAX_NODES] {
    core::array::from_fn(|i| i as u8)
}

fn pairs(nodes: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..nodes).flat_map(move |a| (0..nodes).map(move |b| (a, b)))
}

/// Returns all orders of some places.
fn orders(places: &[usize]) -> impl Iterator<Item = Vec<usize>> {
    let mut all = vec![Vec::new()];
    for _ in places {
        all = all
            .into_iter()
            .flat_map(|order: Vec<usize>| {
                let rest = places.iter().filter(|p| !order.contains(p)).copied().collect::<Vec<_>>();
                rest.into_iter().map(move |p| [order.as_slice(), &[p]].concat())
            })
            .collect();
    }
    all.into_iter()
}

fn placed(way: &[u8; MAX_NODES], places: &[usize], order: &[usize]) -> [u8; MAX_NODES] {
    let mut way = *way;
    for (&from, &to) in places.iter().zip(order) {
        way[from] = to as u8;
    }
    way
}
