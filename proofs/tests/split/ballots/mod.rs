//! Random runs of the split on real views: three shards of two nodes, and two slots. They are a sample.
//!
//! The nodes found their views, and in every second run a slot. Ballots choose each later view. Operators send any slot commands, and give whole
//! moves up at any step. Members stand at any time, a node is cut off, and a restart loses what has had no fsync.

mod judge;
mod node;

use std::ops::Range;

use slotproof_model::split::{Asker, Call, Key, Message, Order, Request, Transfer};
use slotproof_model::views::{self, Feed, Mistake, Plan};
use slotproof_model::{Command, Dice, Input, Receipt, Slot};

use super::pins::{Fault, KEYS, Random, SHARDS, id, slot_of};
use judge::Judge;
use node::{Node, Packet, Seeded};

const NODES: usize = 2 * SHARDS;
/// A round has these steps and one cron of each node, and takes this time.
const STEPS: usize = 60;
const ROUND_MS: u64 = 50;
const ROUNDS: usize = 300;
/// When nothing fails, each replica is a member after this number of rounds.
const CALM_ROUNDS: usize = 1000;

/// How often runs have reached what they are meant to try.
#[derive(Debug, Default)]
struct Reached {
    moved_keys: usize,
    failovers_in_split: usize,
    founded_slots: usize,
    replies: usize,
}

struct Run<'a> {
    random: Random,
    now: u64,
    nodes: Vec<Node>,
    /// Each packet with its sender and its receiver.
    network: Vec<(usize, usize, Packet)>,
    /// The node that is cut off, and since when.
    cut: Option<(usize, u64)>,
    judge: Judge,
    reached: &'a mut Reached,
}

impl Run<'_> {
    fn is_cut(&self, nodes: [usize; 2]) -> bool {
        self.cut.is_some_and(|(node, _)| nodes.contains(&node))
    }

    /// Returns a node of a shard that takes itself for the master, if it has one.
    fn master(&mut self, shard: usize) -> usize {
        let first = shard + SHARDS * self.random.below(2);
        if self.nodes[first].core.myself().is_master() { first } else { (first + SHARDS) % NODES }
    }

    fn deliver(&mut self) {
        // Most packets arrive soon and once. Those of the bus keep their order.
        let late = self.random.below(16) == 0;
        let mut at = self.random.below(if late { self.network.len() } else { self.network.len().min(6) });
        if let (from, to, Packet::Bus(..)) = self.network[at] {
            let is_first = |it: &(_, _, _)| (it.0, it.1) == (from, to) && matches!(it.2, Packet::Bus(..));
            at = self.network.iter().position(is_first).unwrap();
        }
        let (from, to, packet) = self.network.remove(at);
        match self.random.below(24) {
            0 => return,
            1 if !matches!(packet, Packet::Bus(..)) => self.network.push((from, to, packet.clone())),
            _ => {}
        }
        if self.is_cut([from, to]) {
            return;
        }
        let (node, reached) = (&mut self.nodes[to], &mut *self.reached);
        let (was_master, had_founding) = (node.gate.holds_output(), node.splits.awaits_founding(&node.core));
        match packet {
            Packet::Bus(link, message) => {
                let receipt = Receipt { from_ip: "127.0.0.1".into(), ..Receipt::default() };
                node.step(Input::Receive { link, message, receipt, dice: Dice::Least });
            }
            Packet::Call(call) => node.step_views(views::Input::Called(id(from), call)),
            Packet::Ack(term, confirmation) if term == node.term => node.gate.hear(id(from), confirmation),
            Packet::Split(parcel, shard, values) if node.core.led_shard() == Some(shard) => node.turn(|it| {
                let delivery = it.splits.receive(&it.core, &it.data, &parcel, &|| None);
                match &parcel.message {
                    Message::Call { call: Call::Keys(keys), .. } if delivery.stores => {
                        it.data
                            .0
                            .extend(keys.iter().filter_map(|key| Some((key[0], *values.0.get(&key[0])?))));
                        reached.moved_keys += keys.len();
                    }
                    Message::Vacant { .. } if had_founding && !it.splits.awaits_founding(&it.core) => {
                        reached.founded_slots += 1;
                    }
                    _ => {}
                }
                delivery.deletes.iter().for_each(|key| _ = it.data.0.remove(&key[0]));
            }),
            Packet::Ack(..) | Packet::Split(..) => {}
        }
        let is_split = node.splits.open_slot(&node.core, &node.data).is_some();
        reached.failovers_in_split += usize::from(is_split && node.gate.holds_output() && !was_master);
    }

    fn command(&mut self, at: usize, line: &str) {
        self.nodes[at].tend_command(true);
        self.nodes[at].command =
            Some(Command::parse(&Vec::from_iter(line.split(' ').map(str::as_bytes))).unwrap());
        self.nodes[at].tend_command(false);
    }

    /// Sends a command at random, or the next ones of a move.
    fn operate(&mut self, me: usize, slot: Slot) {
        let other = (me + 1 + self.random.below(SHARDS - 1)) % SHARDS;
        let (peer, core) = (self.master(other), &self.nodes[me].core);
        let target = (0..NODES).find(|it| core.migrating().get(&slot) == Some(&id(*it)));
        let is_owner = core.myself().slots.contains(slot);
        match (self.random.below(16), target) {
            (0, _) => self.command(me, &format!("SETSLOT {slot} IMPORTING {}", id(peer))),
            (1, _) => self.command(me, &format!("SETSLOT {slot} MIGRATING {}", id(peer))),
            (2, _) => self.command(me, &format!("SETSLOT {slot} NODE {}", id(peer))),
            (3, _) => self.command(me, &format!("SETSLOT {slot} NODE {}", id(me))),
            (4, _) => self.command(me, &format!("SETSLOT {slot} STABLE")),
            (5, _) => self.command(me, &format!("DELSLOTS {slot}")),
            (6..9, _) => self.command(me, &format!("ADDSLOTS {slot}")),
            (9..12, Some(target)) => {
                [target, me]
                    .into_iter()
                    .for_each(|at| self.command(at, &format!("SETSLOT {slot} NODE {}", id(target))));
            }
            (9.., None) if is_owner => {
                self.command(peer, &format!("SETSLOT {slot} IMPORTING {}", id(me)));
                self.command(me, &format!("SETSLOT {slot} MIGRATING {}", id(peer)));
            }
            _ => {}
        }
    }

    fn migrate(&mut self, me: usize, key: u8) {
        let other = (me + 1 + self.random.below(SHARDS - 1)) % SHARDS;
        let core = &self.nodes[me].core;
        let target = core.migrating().get(&slot_of(key)).copied().unwrap_or(id(other));
        let Some(to) = core.linearizable_shard_of(target) else { return };
        self.nodes[me].turn(|it| {
            let order = Order { to, slot: slot_of(key), keys: &[&[key]], replaces: false };
            _ = it.splits.migrate(&it.core, &it.data, order, &mut Transfer::default());
        });
    }

    fn request(&mut self, me: usize, key: u8) {
        let (node, keys): (_, [Key; 1]) = (&mut self.nodes[me], [[key].into()]);
        node.turn(|it| {
            let request = Request { keys: &keys, is_asking: true, has_asked_guest: false };
            it.splits.route(&it.core, &it.data, (slot_of(key), request), Asker { id: 0, sends: true });
        });
        if serves(node, key) {
            let keeps = [None, None, Some(false), Some(true), Some(true), Some(true)][self.random.below(6)];
            let reply = self.judge.run(&mut node.data, key, keeps);
            node.hold(reply);
        }
    }

    fn strike(&mut self, me: usize) {
        let node = &mut self.nodes[me];
        match self.random.below(6) {
            0 => {
                node.restart();
                self.network.retain(|it| it.1 != me && it.0 != me || !matches!(it.2, Packet::Bus(..)));
            }
            1 | 2 => self.cut = if self.cut.is_some() { None } else { Some((me, self.now)) },
            _ => {
                let drops = Vec::from_iter((self.random.below(4) > 0).then(|| id((me + SHARDS) % NODES)));
                node.step_views(views::Input::Stand(Plan { drops, ..Plan::default() }, node.offset()));
            }
        }
    }

    fn cron(&mut self, me: usize) {
        let other = (me + SHARDS) % NODES;
        let (node, reader) = (&self.nodes[me], &self.nodes[other]);
        let feeds = Vec::from_iter(reader.follows(node).then(|| Feed {
            node: id(other),
            is_online: reader.continues_with(node),
            silent_ms: self.cut.filter(|_| self.is_cut([me, other])).map_or(0, |(_, since)| self.now - since),
        }));
        let node = &mut self.nodes[me];
        node.look(self.now, self.random.below(1 << 30) as u64 + 1, &feeds);
        node.tend_command(self.random.below(20) == 0);
        node.turn(|it| it.splits.tick(&it.core));
        if self.random.below(4) == 0 {
            let to = id((me + 1 + self.random.below(NODES - 1)) % NODES);
            node.step(Input::HeartbeatDue { to, dice: Dice::Least });
        }
    }

    fn step(&mut self, has_work: bool) {
        let (me, key) = (self.random.below(NODES), self.random.below(KEYS.into()) as u8);
        let (master, other) = (self.master(me % SHARDS), (me + SHARDS) % NODES);
        match self.random.below(1200) {
            0..3 if has_work => self.strike(me),
            3..15 if has_work => self.operate(master, slot_of(key)),
            15..55 if has_work => self.migrate(master, key),
            55..135 if has_work => self.request(master, key),
            135..350 => self.nodes[me].sync(),
            350..600 if !self.is_cut([me, other]) && self.nodes[me].follows(&self.nodes[other]) => {
                let [replica, master] = self.nodes.get_disjoint_mut([me, other]).unwrap();
                replica.read(master, [1, 2, usize::MAX, usize::MAX][self.random.below(4)]);
            }
            600.. => {
                for _ in 0..self.network.len().div_ceil(8) {
                    self.deliver();
                }
            }
            _ => {}
        }
    }

    /// Returns an error if a wrong reply leaves, or if the latest master of a shard would give one.
    fn round(&mut self, has_work: bool) -> Result<(), String> {
        self.now += ROUND_MS;
        (0..NODES).for_each(|me| self.cron(me));
        for _ in 0..STEPS {
            self.step(has_work);
            for (from, node) in self.nodes.iter_mut().enumerate() {
                if !node.tend_gate().iter().all(|reply| self.judge.accepts(reply)) {
                    return Err(format!("node {from} sends a wrong reply at {} ms", self.now));
                }
                for (to, packet) in node.outbox.drain(..) {
                    self.network.push((from, (0..NODES).find(|it| id(*it) == to).unwrap(), packet));
                }
            }
            for (me, node) in self.nodes.iter().enumerate().filter(|(_, it)| it.gate.holds_output()) {
                let stamp = |it: &Node| it.core.shard_view().map(views::View::stamp);
                let is_wrong =
                    |key: &u8| self.judge.explain(&node.data, *key).is_none() && serves(node, *key);
                if let Some(key) = (0..KEYS).find(is_wrong)
                    && stamp(node) >= stamp(&self.nodes[(me + SHARDS) % NODES])
                {
                    return Err(format!("node {me} serves an old state of key {key} at {} ms", self.now));
                }
            }
        }
        Ok(())
    }

    /// Lets rounds pass without work and faults, until each node is a member and no ballot is open.
    fn calm_down(&mut self) -> Result<(), String> {
        self.cut = None;
        for _ in 0..CALM_ROUNDS {
            if self.nodes.iter().all(|it| it.core.shares_view() && !it.core.is_choosing_view()) {
                return Ok(());
            }
            self.round(false)?;
        }
        panic!(
            "the shards do not recover: {:#?}",
            Vec::from_iter(self.nodes.iter().map(|it| it.core.view_info(true)))
        )
    }
}

fn serves(node: &Node, key: u8) -> bool {
    let of_split = node.splits.serves(&node.data, slot_of(key), &[[key].into()]);
    node.core.led_shard().is_some() && of_split.unwrap_or(node.core.myself().slots.contains(slot_of(key)))
}

fn run(seed: u64, seeded: Option<Seeded>, reached: &mut Reached) -> Result<(), String> {
    eprintln!("seed {seed}");
    let nodes = (0..NODES).map(|me| Node::new(me, 1 + seed as usize % 2, seeded)).collect();
    let (random, judge) = (Random(seed), Judge::default());
    let mut run = Run { random, now: 0, nodes, network: Vec::new(), cut: None, judge, reached };
    run.calm_down()?;
    (0..ROUNDS).try_for_each(|_| run.round(true))?;
    run.reached.replies += run.judge.replies;
    if seeded.is_none() { run.calm_down() } else { Ok(()) }
}

fn hold(seeds: Range<u64>) {
    let mut reached = Reached::default();
    seeds.clone().for_each(|seed| assert_eq!(run(seed, None, &mut reached), Ok(())));
    let Reached { moved_keys, failovers_in_split, founded_slots, replies } = reached;
    let least = [moved_keys, failovers_in_split, 4 * founded_slots, replies / 20].into_iter().min();
    eprintln!("{reached:?}");
    assert!(least >= Some(seeds.count()), "the runs have tried too little");
}

#[test]
fn each_reply_is_right_and_the_shards_recover() {
    hold(0..4);
}

#[test]
#[ignore = "long: 120 s"]
fn each_reply_is_right_in_many_more_runs() {
    hold(4..300);
}

#[test]
#[ignore = "slow"]
fn seeded_faults_of_the_shell_and_the_views_give_wrong_replies() {
    let of_shell = [Fault::ClaimChangesWithoutPin, Fault::BatchSkipsGate].map(Seeded::Shell);
    let of_views =
        [Mistake::ReadsSkipGate, Mistake::ReadHasNoMark, Mistake::SkipsOwnFile, Mistake::TakesSlotsOfTable];
    for seeded in of_shell.into_iter().chain(of_views.map(Seeded::Views)) {
        assert!((0..100).any(|seed| run(seed, Some(seeded), &mut Reached::default()).is_err()), "{seeded:?}");
    }
}
