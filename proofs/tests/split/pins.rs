//! Random runs of three masters with the real core and the real table of splits, for two slots. They are a sample.
//!
//! A shard's claims are in nodes.conf, and its records in its data. After a failover each of the two can stand at any
//! place of the stream behind the last commit.

use std::collections::{BTreeMap, VecDeque};

use slotproof_model::split::{Asker, Call, Key, Keys, Message, Order, Parcel, Request, Splits, Transfer};
use slotproof_model::{
    Body, Command, Config, Dice, Effect, Effects, Heartbeat, Input, Keyspace, Link, NodeId, NodeState, Pin,
    Receipt, Rules, Saved, Slot, nodes_conf,
};

pub(super) const SHARDS: usize = 3;
pub(super) const SLOTS: u8 = 2;
/// Each key is one byte, and its slot is that number modulo the slots.
pub(super) const KEYS: u8 = 4;
const STEPS: usize = 2000;

/// A broken promise of the shell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    ClaimChangesWithoutPin,
    ClaimChangesBeforeCommit,
    PinGoesBeforeClaim,
    BatchSkipsGate,
}

#[derive(Clone, Default)]
pub(super) struct Data(pub(super) BTreeMap<u8, usize>);

impl Keys for Data {
    fn has(&self, key: &[u8]) -> bool {
        self.0.contains_key(&key[0])
    }

    fn has_any(&self, slot: Slot) -> bool {
        self.0.keys().any(|key| slot_of(*key) == slot)
    }
}

pub(super) fn slot_of(key: u8) -> Slot {
    Slot::new((key % SLOTS).into())
}

pub(super) struct Asked<'a>(pub(super) &'a Data, pub(super) &'a Splits, pub(super) Option<Fault>);

impl Keyspace for Asked<'_> {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        self.0.has_any(slot).into()
    }

    fn total_keys(&self) -> u64 {
        self.0.0.len() as u64
    }

    fn pin(&self, slot: Slot) -> Option<Pin> {
        Some(match (self.2, self.1.pin(slot)) {
            (Some(Fault::ClaimChangesWithoutPin), _) => Pin::Firm,
            (Some(Fault::ClaimChangesBeforeCommit), Pin::Uncommitted) => Pin::Firm,
            (_, pin) => pin,
        })
    }
}

pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, count: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % count
    }
}

/// What a member has after a part of the stream.
#[derive(Clone)]
struct Place {
    conf: (Saved, String),
    data: Data,
    records: Splits,
}

struct Master {
    core: NodeState,
    splits: Splits,
    data: Data,
    /// The places from the last commit on.
    stream: VecDeque<Place>,
    /// The batches that wait, each with the length of the stream at its mark.
    marks: VecDeque<(usize, u64)>,
}

struct Run {
    config: Config,
    fault: Option<Fault>,
    random: Random,
    masters: Vec<Master>,
    /// Each message with its receiver, and the values that it carries.
    network: Vec<(usize, Parcel, Data)>,
    truth: Data,
    moved_keys: usize,
}

pub(super) fn id(at: usize) -> NodeId {
    NodeId::from_seed(at as u128 + 1)
}

fn first_place(me: usize) -> Place {
    let slots = |at: usize| ["0-0", "1-1", "none"][at];
    let line = |at: usize| {
        let (myself, own) = (if at == me { "myself," } else { "" }, [" 0", " 1", ""][at]);
        format!("{} 127.0.0.1:700{at}@1700{at} {myself}master - 0 0 {} connected{own}\n", id(at), at + 1)
    };
    let text = String::from_iter((0..SHARDS).map(line)) + "vars currentEpoch 3 lastVoteEpoch 0\n";
    let view = |at: usize| format!(";record={}.1/{}/0/0/{2}:1/{2}=0", at + 1, at + 1, id(at));
    let views = format!("1/1/1/-/{}/{}{}", me + 1, slots(me), String::from_iter((0..SHARDS).map(view)));
    let saved = nodes_conf::parse_for(text.as_bytes(), false).unwrap().unwrap().saved;
    Place { conf: (saved, views), data: Data::default(), records: Splits::default() }
}

impl Master {
    fn start(config: &Config, place: Place) -> Self {
        let mut core = NodeState::from_saved(&place.conf.0, config);
        core.load_views(&place.conf.1).unwrap();
        let mut splits = place.records.clone();
        splits.restart();
        splits.follow(&core);
        core.step(config, Input::Start, &Asked(&place.data, &splits, None), &mut Effects::new());
        Self { core, splits, data: place.data.clone(), stream: [place].into(), marks: VecDeque::new() }
    }

    fn append(&mut self, change: impl FnOnce(&mut Place)) {
        let mut place = self.stream.back().unwrap().clone();
        change(&mut place);
        self.stream.push_back(place);
    }

    /// Confirms this number of places.
    fn commit(&mut self, len: usize) {
        self.stream.drain(..len - 1);
        while let Some((_, batch)) = self.marks.pop_front_if(|(mark, _)| *mark <= len) {
            self.splits.commit(batch);
        }
        self.marks.iter_mut().for_each(|(mark, _)| *mark -= len - 1);
    }

    fn serves(&self, key: u8) -> bool {
        let of_split = self.splits.serves(&self.data, slot_of(key), &[[key].into()]);
        of_split.unwrap_or(self.core.myself().slots.contains(slot_of(key)))
    }
}

impl Run {
    fn new(seed: u64, fault: Option<Fault>) -> Self {
        let config = Config { slots: SLOTS.into(), rules: Rules::hardened(), ..Config::default() };
        let masters = (0..SHARDS).map(|me| Master::start(&config, first_place(me))).collect();
        Self {
            config,
            fault,
            random: Random(seed),
            masters,
            network: Vec::new(),
            truth: Data::default(),
            moved_keys: 0,
        }
    }

    fn turn(&mut self, me: usize, steps: impl FnOnce(&mut Master)) {
        let master = &mut self.masters[me];
        master.splits.look(&master.core, &|_| false).unwrap();
        steps(master);
        master.splits.advance(&master.core, &master.data);
        if let Some(records) = master.splits.take_changes().records {
            let data = master.data.clone();
            master.append(|place| {
                place.records.read(&records);
                place.data = data;
            });
        }
        match master.splits.close_batch() {
            Some(batch) if self.fault == Some(Fault::BatchSkipsGate) => master.splits.commit(batch),
            batch => master.marks.extend(batch.map(|batch| (master.stream.len(), batch))),
        }
        for parcel in master.splits.take_parcels() {
            let to = parcel.peer as usize - 1;
            self.network.push((to, Parcel { peer: me as u64 + 1, ..parcel }, master.data.clone()));
        }
    }

    fn step_core(&mut self, me: usize, input: Input) {
        let (master, mut out) = (&mut self.masters[me], Effects::new());
        master.core.step(&self.config, input, &Asked(&master.data, &master.splits, self.fault), &mut out);
        assert!(!out.0.iter().any(|effect| matches!(effect, Effect::DropKeys(_) | Effect::Replicate(_))));
        if out.0.contains(&Effect::RoutesChanged) {
            let views = master.core.saved_views().unwrap().trim().strip_prefix("views ").unwrap().to_owned();
            let conf = (master.core.saved(), views);
            master.append(|place| place.conf = conf);
            if self.fault != Some(Fault::PinGoesBeforeClaim) {
                master.splits.note_new_routes();
            }
        }
    }

    fn command(&mut self, me: usize, line: &str) {
        let command = Command::parse(&Vec::from_iter(line.split(' ').map(str::as_bytes))).unwrap();
        if self.fault != Some(Fault::ClaimChangesWithoutPin) {
            self.turn(me, |it| it.splits.prepare(&it.core, &command));
        }
        if self.random.below(4) > 0 {
            let len = self.masters[me].stream.len();
            self.masters[me].commit(len);
        }
        self.masters[me].splits.release(&command);
        self.step_core(me, Input::Command { command, dice: Dice::Least });
    }

    fn deliver(&mut self) {
        // Most messages arrive soon and once.
        let at = self.network.len() - 1 - self.random.below(self.network.len().min(6));
        let at = if self.random.below(16) == 0 { self.random.below(self.network.len()) } else { at };
        let (to, parcel, values) =
            if self.random.below(8) == 0 { self.network[at].clone() } else { self.network.remove(at) };
        let mut stored = 0;
        self.turn(to, |it| {
            let delivery = it.splits.receive(&it.core, &it.data, &parcel, &|| None);
            if let (true, Message::Call { call: Call::Keys(keys), .. }) = (delivery.stores, &parcel.message) {
                it.data.0.extend(keys.iter().filter_map(|key| Some((key[0], *values.0.get(&key[0])?))));
                stored = keys.len();
            }
            delivery.deletes.iter().for_each(|key| _ = it.data.0.remove(&key[0]));
        });
        self.moved_keys += stored;
    }

    fn request(&mut self, me: usize, key: u8, value: Option<usize>) {
        let keys: [Key; 1] = [[key].into()];
        self.turn(me, |it| {
            let request = Request { keys: &keys, is_asking: true, has_asked_guest: false };
            it.splits.route(&it.core, &it.data, (slot_of(key), request), Asker { id: 0, sends: true });
        });
        let master = &mut self.masters[me];
        if master.serves(key) {
            for data in [&mut master.data, &mut self.truth] {
                data.0.remove(&key);
                data.0.extend(value.map(|value| (key, value)));
            }
            let data = master.data.clone();
            master.append(|place| place.data = data);
            master.commit(master.stream.len());
        }
    }

    fn step(&mut self, number: usize) {
        let (me, key) = (self.random.below(SHARDS), self.random.below(KEYS.into()) as u8);
        let (peer, slot) = ((me + 1 + self.random.below(SHARDS - 1)) % SHARDS, slot_of(key));
        match self.random.below(40) {
            0 => self.command(me, &format!("SETSLOT {slot} IMPORTING {}", id(peer))),
            1 => self.command(me, &format!("SETSLOT {slot} MIGRATING {}", id(peer))),
            2 => self.command(me, &format!("SETSLOT {slot} NODE {}", id(peer))),
            3 => self.command(me, &format!("SETSLOT {slot} NODE {}", id(me))),
            4 => {
                let word = ["DELSLOTS", "ADDSLOTS"][self.random.below(2)];
                self.command(me, &format!("{word} {slot}"));
            }
            5 => self.command(me, &format!("SETSLOT {slot} STABLE")),
            6 | 7 => {
                let body = Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None };
                let message =
                    slotproof_model::Message { header: self.masters[peer].core.header(&self.config), body };
                let (link, receipt) = (Link::Inbound(Some(id(peer))), Receipt::default());
                self.step_core(
                    me,
                    Input::Receive { link, message: message.into(), receipt, dice: Dice::Least },
                );
            }
            8 | 9 => {
                let [conf, data] = [(); 2].map(|()| self.random.below(self.masters[me].stream.len()));
                let stream = &self.masters[me].stream;
                let place = Place { conf: stream[conf].conf.clone(), ..stream[data].clone() };
                self.masters[me] = Master::start(&self.config, place);
            }
            10..14 => self.turn(me, |it| {
                let order = Order { to: peer as u64 + 1, slot, keys: &[&[key]], replaces: false };
                _ = it.splits.migrate(&it.core, &it.data, order, &mut Transfer::default());
            }),
            14..16 => {
                let value = (self.random.below(4) > 0).then_some(number);
                self.request(me, key, value);
            }
            16..19 => self.turn(me, |it| it.splits.tick(&it.core)),
            19..27 => self.turn(me, |it| {
                it.marks.front().map(|mark| mark.0).into_iter().for_each(|len| it.commit(len))
            }),
            _ if self.network.is_empty() => {}
            _ => self.deliver(),
        }
    }

    /// Returns the first step after which a shard would answer a read with a wrong value.
    fn wrong_read(&mut self) -> Option<usize> {
        (0..STEPS).find(|number| {
            self.step(*number);
            let is_wrong = |it: &Master, key| it.serves(key) && it.data.0.get(&key) != self.truth.0.get(&key);
            self.masters.iter().any(|master| (0..KEYS).any(|key| is_wrong(master, key)))
        })
    }
}

fn hold(seeds: std::ops::Range<u64>) {
    let mut moved_keys = 0;
    for seed in seeds.clone() {
        let mut run = Run::new(seed, None);
        assert_eq!(run.wrong_read(), None, "seed {seed}");
        moved_keys += run.moved_keys;
    }
    assert!(moved_keys > seeds.count(), "only {moved_keys} keys have moved");
}

#[test]
fn each_read_is_right_beside_any_commands_and_failovers() {
    hold(0..20);
}

#[test]
#[ignore = "long: 100 s"]
fn each_read_is_right_in_many_more_runs() {
    hold(20..5000);
}

#[test]
#[ignore = "slow"]
fn each_broken_promise_of_the_shell_gives_a_wrong_read() {
    use Fault::*;
    for fault in [ClaimChangesWithoutPin, ClaimChangesBeforeCommit, PinGoesBeforeClaim, BatchSkipsGate] {
        let seed = (0..500).find(|seed| Run::new(*seed, Some(fault)).wrong_read().is_some());
        assert!(seed.is_some(), "{fault:?}");
    }
}
