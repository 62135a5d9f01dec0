//! The jobs of both atomic migrations, driven by a small shell as `migration`'s contract says.

mod handover;
mod handover_duties;
mod redis;
mod valkey;
mod words;

use std::collections::{BTreeSet, VecDeque};

use slotproof_model::migration::{End, JobCommand, JobEffect, JobInput, JobName, JobTimer, Message, Notice};
use slotproof_model::{
    Body, Command, Config, Dice, Effect, Effects, Heartbeat, Input, Keyspace, Link, NodeId, NodeState,
    Receipt, Reply, Rules, Slot, SlotSet, Timer, nodes_conf,
};

/// The master of the slots 0 and 1, at epoch 1.
const A: usize = 0;
/// The master of slot 2, at epoch 2.
const B: usize = 1;
/// The master of slot 3, at epoch 3.
const C: usize = 2;
/// The replica of B.
const R: usize = 3;

/// The slots that have a key.
#[derive(Clone, Default)]
struct Keys(BTreeSet<u16>);

impl Keyspace for Keys {
    fn keys_in_slot(&self, slot: Slot) -> u64 {
        self.0.contains(&slot.into()).into()
    }

    fn total_keys(&self) -> u64 {
        self.0.len() as u64
    }
}

/// What travels on a stream.
enum Item {
    Message(Message),
    Key(u16),
}

/// Four nodes. Nothing travels unless a test says so.
struct Cluster {
    config: Config,
    nodes: Vec<NodeState>,
    keys: Vec<Keys>,
    /// What is on its way, each with the receiver, the sender and the job.
    stream: VecDeque<(usize, usize, JobName, Item)>,
    /// The other end of each node's connections.
    links: Vec<(usize, JobName, usize)>,
    /// All effects of jobs so far, each with its node.
    log: Vec<(usize, JobEffect)>,
}

fn id(node: usize) -> NodeId {
    NodeId::parse(node.to_string().repeat(40).as_bytes()).unwrap()
}

fn slots(list: &[u16]) -> SlotSet {
    let mut set = SlotSet::new(4);
    for &slot in list {
        set.insert(Slot::new(slot));
    }
    set
}

/// Returns the words of a line, with the names of nodes in place of their letters.
fn words(line: &str) -> Vec<Vec<u8>> {
    let node = |word: &str| ["A", "B", "C", "R"].iter().position(|letter| *letter == word);
    line.split(' ').map(|word| node(word).map_or(word.into(), |n| id(n).as_bytes().to_vec())).collect()
}

fn borrowed(words: &[Vec<u8>]) -> Vec<&[u8]> {
    words.iter().map(Vec::as_slice).collect()
}

impl Cluster {
    fn new(rules: Rules) -> Self {
        let config = Config { slots: 4, rules, ..Config::default() };
        let line = |me: usize, n: usize| {
            let myself = if me == n { "myself," } else { "" };
            let role = if n == R { format!("slave {}", id(B)) } else { "master -".into() };
            let (epoch, slots) = [(1, " 0-1"), (2, " 2"), (3, " 3"), (2, "")][n];
            format!("{} 10.0.0.{}:7000@17000 {myself}{role} 0 0 {epoch} connected{slots}\n", id(n), n + 1)
        };
        let node = |me| {
            let text =
                (0..4).map(|n| line(me, n)).collect::<String>() + "vars currentEpoch 3 lastVoteEpoch 0\n";
            NodeState::from_saved(&nodes_conf::parse(text.as_bytes()).unwrap().unwrap().saved, &config)
        };
        let nodes = (0..4).map(node).collect();
        let mut keys = vec![Keys::default(); 4];
        keys[A].0.extend([0, 1]);
        let (stream, links, log) = Default::default();
        let mut cluster = Self { config, nodes, keys, stream, links, log };
        for at in 0..4 {
            cluster.step(at, Input::Start);
            cluster.step(at, Input::Timer(Timer::StartupDelay));
        }
        cluster
    }

    fn step(&mut self, at: usize, input: Input) -> Effects {
        self.step_promptly(at, input, None)
    }

    fn job_step(&mut self, at: usize, input: JobInput, from: Option<usize>) -> Effects {
        self.step_promptly(at, Input::Job(input), from)
    }

    /// Takes a step, and ends all waits of the node. Returns the effects that are not for jobs.
    fn step_promptly(&mut self, at: usize, first: Input, from: Option<usize>) -> Effects {
        let mut all = Effects::new();
        for input in [first, Input::Job(JobInput::ProceedAll)] {
            let mut out = Effects::new();
            self.nodes[at].step(&self.config, input, &self.keys[at], &mut out);
            self.execute(at, &out, from);
            all.0.extend(out.0.into_iter().filter(|effect| effect.as_job().is_none()));
        }
        all
    }

    fn execute(&mut self, at: usize, out: &Effects, from: Option<usize>) {
        for effect in &out.0 {
            if let Effect::DropKeys(slot) = effect {
                self.keys[at].0.remove(&(*slot).into());
            }
        }
        for effect in out.of_jobs().cloned() {
            match &effect {
                JobEffect::Connect { job, to } => {
                    self.links.push((at, *job, (0..4).find(|n| id(*n) == *to).unwrap()));
                }
                JobEffect::Accept(job) => self.links.push((at, *job, from.unwrap())),
                JobEffect::Close(job) => self.links.retain(|link| (link.0, link.1) != (at, *job)),
                JobEffect::Send { job, message } => self.send(at, *job, Item::Message(message.clone())),
                JobEffect::SendSnapshot { job, slots } => {
                    for key in self.keys[at].0.clone().into_iter().filter(|k| slots.contains(Slot::new(*k))) {
                        self.send(at, *job, Item::Key(key));
                    }
                    self.send(at, *job, Item::Message(Message::SnapshotEof));
                }
                JobEffect::DeleteKeys(slots) => {
                    self.keys[at].0.retain(|key| !slots.contains(Slot::new(*key)))
                }
                _ => {}
            }
            self.log.push((at, effect));
        }
    }

    fn send(&mut self, at: usize, job: JobName, item: Item) {
        let link = self.links.iter().find(|link| (link.0, link.1) == (at, job)).expect("a connection");
        self.stream.push_back((link.2, at, job, item));
    }

    /// Delivers what is on its way until `last` is the next message. Returns the last ordinary effects.
    fn deliver_until(&mut self, last: Option<&Message>) -> Effects {
        let mut out = Effects::new();
        while let Some((to, from, job, item)) = self.stream.pop_front() {
            match item {
                Item::Key(key) => drop(self.keys[to].0.insert(key)),
                Item::Message(message) if Some(&message) == last => {
                    self.stream.push_front((to, from, job, Item::Message(message)));
                    return out;
                }
                Item::Message(message) if message.opens() => {
                    out = self.job_step(to, JobInput::Opened(message), Some(from));
                }
                Item::Message(message) => out = self.job_step(to, JobInput::Received { job, message }, None),
            }
        }
        assert_eq!(last, None, "this message was never sent");
        out
    }

    /// Sends a command of either kind to a node.
    fn command(&mut self, at: usize, line: &str) -> Reply {
        let (words, dice) = (words(line), Dice::Least);
        let out = match JobCommand::parse(&borrowed(&words)).unwrap() {
            Some(command) => self.job_step(at, JobInput::Command { command, dice }, None),
            None => {
                self.step(at, Input::Command { command: Command::parse(&borrowed(&words)).unwrap(), dice })
            }
        };
        out.reply().unwrap().clone()
    }

    fn refusal(&mut self, at: usize, line: &str) -> String {
        match self.command(at, line) {
            Reply::Error(text) => text.into(),
            reply => panic!("{line}: {reply:?}"),
        }
    }

    /// Delivers a message on the bus, with the sender's current header.
    fn tell(&mut self, from: usize, to: usize, body: Body) {
        let message =
            Box::new(slotproof_model::Message { header: self.nodes[from].header(&self.config), body });
        let link = Link::Inbound(Some(id(from)));
        self.step(to, Input::Receive { link, message, receipt: Receipt::default(), dice: Dice::Least });
    }

    fn ping(&mut self, from: usize, to: usize) {
        self.tell(from, to, Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None });
    }

    /// Gives an input about the first job of a node.
    fn on_job(&mut self, at: usize, input: impl FnOnce(JobName) -> JobInput) {
        let input = input(self.nodes[at].jobs()[0].name);
        self.job_step(at, input, None);
    }

    fn fire(&mut self, at: usize, timer: JobTimer) {
        self.on_job(at, |job| JobInput::Timer { job, timer });
    }

    fn notices(&self, at: usize) -> Vec<Notice> {
        let notice = |(node, effect): &(usize, JobEffect)| match effect {
            JobEffect::TellReplicas(notice) if *node == at => Some(notice.clone()),
            _ => None,
        };
        self.log.iter().filter_map(notice).collect()
    }

    /// Returns how the jobs of a node have ended, and why.
    fn ends(&self, at: usize) -> Vec<(End, &str)> {
        let ends = self.log.iter().filter_map(|(node, effect)| match effect {
            JobEffect::Ended { end, message, .. } if *node == at => Some((*end, &**message)),
            _ => None,
        });
        ends.collect()
    }

    fn has(&self, at: usize, wanted: impl Fn(&JobEffect) -> bool) -> bool {
        self.log.iter().any(|(node, effect)| *node == at && wanted(effect))
    }

    /// Whether the effects have paused the writes of a node. Its state must say the same.
    fn is_paused(&self, at: usize) -> bool {
        let last = self.log.iter().rev().find_map(|(node, effect)| match effect {
            JobEffect::PauseWrites(pause) if *node == at => Some(*pause),
            _ => None,
        });
        assert_eq!(last.unwrap_or(false), self.nodes[at].jobs_pause_writes());
        last.unwrap_or(false)
    }

    fn stages(&self, at: usize) -> Vec<&str> {
        self.nodes[at].jobs().iter().map(|job| job.stage.name()).collect()
    }

    fn owner(&self, at: usize, slot: u16) -> Option<usize> {
        (0..4).find(|n| self.nodes[at].owner(Slot::new(slot)).is_some_and(|owner| owner.id == id(*n)))
    }

    fn has_key(&self, at: usize, slot: u16) -> bool {
        self.keys[at].0.contains(&slot)
    }
}

#[test]
fn other_rules_have_no_migration() {
    for rules in [Rules::redis_7_0(), Rules { exports_slots: false, ..Rules::hardened() }] {
        let mut cluster = Cluster::new(rules);
        let before = cluster.nodes.clone();
        assert!(cluster.refusal(A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE B").starts_with("unknown subcommand"));
        assert!(cluster.refusal(B, "MIGRATION IMPORT 1 1").starts_with("unknown subcommand"));
        assert_eq!(cluster.nodes, before);
    }
}

#[test]
fn a_job_that_has_ended_leaves_no_trace_in_the_state() {
    for (rules, at, start, cancel) in [
        (Rules::valkey_9_1(), A, "MIGRATESLOTS SLOTSRANGE 1 1 NODE B", "CANCELSLOTMIGRATIONS"),
        (Rules::redis_8(), B, "MIGRATION IMPORT 1 1", "MIGRATION CANCEL ALL"),
    ] {
        let mut cluster = Cluster::new(rules);
        let mut before = cluster.nodes[at].clone();
        cluster.command(at, start);
        assert_ne!(cluster.nodes[at].digest(), before.digest());
        cluster.command(at, cancel);
        assert_eq!((cluster.nodes[at].digest(), &cluster.nodes[at]), (before.digest(), &before));
    }
}
