//! The cluster as the explored node sees it, and that node at the beginning of the job.

use super::RoleSearch;
use crate::config::{Config, NoKeys};
use crate::effect::Effects;
use crate::input::{Dice, Input, Timer};
use crate::migration::{Export, JobCommand, JobInput, JobName, Message, Terms};
use crate::mutation::Mutation;
use crate::rules::Rules;
use crate::state::NodeState;
use crate::state::own_rule::Attached;
use crate::text::nodes_conf;
use crate::types::id::{Epoch, NodeId};
use crate::types::slot::{Slot, SlotSet};

pub(super) const NAMES: [&str; 7] = ["S", "R", "T", "Q", "W", "R2", "Q2"];
pub(super) const S: usize = 0;
pub(super) const R: usize = 1;
pub(super) const T: usize = 2;
pub(super) const Q: usize = 3;
pub(super) const W: usize = 4;
/// The master of each node's shard.
pub(super) const MASTERS: [usize; 7] = [S, S, T, T, W, S, T];

/// The first slot that moves. In shapes, courses and inputs it stands for both.
pub(super) const SLOT: Slot = Slot::new(1);
/// The slots of the job. They are not adjacent, and each input names both or neither.
pub(super) const MOVING_SLOTS: [Slot; 2] = [SLOT, Slot::new(4)];
const SLOT_COUNT: u16 = 5;
/// The distance between the epochs of other nodes. The explored node takes those in between.
pub(super) const EPOCH_STEP: u64 = 10;
/// The epoch of the move. Each disturbance may take one below it.
pub(super) const EPOCH: u64 = (RoleSearch::MOST_DISTURBANCES as u64 + 1) * EPOCH_STEP;

/// The cluster before the job.
#[derive(Debug)]
pub(super) struct Shape {
    pub(super) words: &'static str,
    pub(super) nodes: &'static [usize],
    owners: [usize; 4],
    /// The digit of each name. A target with a smaller name than its source waits for an export of its own.
    names: &'static [u8; 7],
    replicas_migrate: bool,
    /// Whether one disturbance of each run is that the explored node marks a peer PFAIL.
    pub(super) has_suspect: bool,
}

pub(super) static SHAPES: [Shape; 5] = [
    Shape {
        words: "one replica each",
        nodes: &[S, R, T, Q, W],
        owners: [S, S, T, W],
        names: b"2301456",
        replicas_migrate: true,
        has_suspect: false,
    },
    Shape {
        words: "two replicas each, the last slot",
        nodes: &[S, R, T, Q, W, 5, 6],
        owners: [W, S, T, W],
        names: b"2143056",
        replicas_migrate: true,
        has_suspect: false,
    },
    Shape {
        words: "no replicas, an empty target",
        nodes: &[S, T, W],
        owners: [S, S, W, W],
        names: b"0123456",
        replicas_migrate: false,
        has_suspect: false,
    },
    Shape {
        words: "an empty target with a replica",
        nodes: &[S, T, Q, W],
        owners: [S, S, W, W],
        names: b"0132456",
        replicas_migrate: true,
        has_suspect: false,
    },
    Shape {
        words: "a suspected peer, one replica each",
        nodes: &[S, R, T, Q, W],
        owners: [S, S, T, W],
        names: b"2301456",
        replicas_migrate: true,
        has_suspect: true,
    },
];

pub(super) struct Cluster {
    pub(super) me: usize,
    pub(super) shape: &'static Shape,
    ids: [NodeId; 7],
    pub(super) config: Config,
    pub(super) terms: Terms,
    /// A job in which S imports from W, or T gives its last slot to W.
    pub(super) other: JobName,
    /// The rule of another crate that the explored node follows, as it is at a start.
    pub(super) rule: Option<Box<Attached>>,
}

/// Returns these slots. The second moving slot comes with the first.
pub(super) fn slots(numbers: &[u16]) -> SlotSet {
    let mut set = SlotSet::new(SLOT_COUNT);
    for number in numbers {
        set.insert(Slot::new(*number));
    }
    if set.contains(SLOT) {
        set.insert(MOVING_SLOTS[1]);
    }
    set
}

impl Cluster {
    pub(super) fn new(RoleSearch { node: me, shape, .. }: RoleSearch, mutation: Option<Mutation>) -> Self {
        let (rules, allow_replica_migration) = (Rules::hardened(), shape.replicas_migrate);
        let config =
            Config { slots: SLOT_COUNT, rules, mutation, allow_replica_migration, ..Config::default() };
        let ids = shape.names.map(|digit| NodeId::parse(&[digit; 40]).expect("forty digits"));
        let [source, target, witnesses] = [S, T, W].map(|master| {
            shape.nodes.iter().filter(|it| MASTERS[**it] == master).map(|it| ids[*it]).collect()
        });
        let name = |creator: usize, slot| JobName::new(ids[creator], &slots(&[slot]), Dice::Least);
        let terms = Terms { job: name(S, 1), slots: slots(&[1]), source, target, witnesses };
        Self { me, shape, ids, config, terms, other: name(T, 2), rule: None }
    }

    pub(super) fn id(&self, node: usize) -> NodeId {
        self.ids[node]
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = usize> {
        self.shape.nodes.iter().copied()
    }

    pub(super) fn others(&self) -> impl Iterator<Item = usize> {
        self.nodes().filter(|node| *node != self.me)
    }

    /// Returns the shard of the explored node, its master first.
    pub(super) fn shard(&self) -> impl Iterator<Item = usize> {
        self.nodes().filter(|node| MASTERS[*node] == MASTERS[self.me])
    }

    pub(super) fn owners(&self) -> [usize; 4] {
        self.shape.owners
    }

    pub(super) fn first_epoch(master: usize) -> u64 {
        [2, 3, 1][master / 2]
    }

    /// Returns a node before the job.
    pub(super) fn node(&self, me: usize) -> NodeState {
        let line = |node: usize| {
            let (master, myself) = (MASTERS[node], if node == me { "myself," } else { "" });
            let role = if master == node { "master -".into() } else { format!("slave {}", self.id(master)) };
            let owned: Vec<u16> = (0..4).filter(|slot| self.owners()[usize::from(*slot)] == node).collect();
            let slots: String = slots(&owned).iter().map(|slot| format!(" {slot}")).collect();
            format!(
                "{} 10.0.0.{node}:7000@17000 {myself}{role} 0 0 {} connected{slots}\n",
                self.id(node),
                Self::first_epoch(master)
            )
        };
        let text = self.nodes().map(line).collect::<String>() + "vars currentEpoch 3 lastVoteEpoch 0\n";
        let mut node = NodeState::from_saved(
            &nodes_conf::parse(text.as_bytes()).ok().flatten().expect("a nodes.conf").saved,
            &self.config,
        );
        node.own_rule = self.rule.clone().filter(|_| me == self.me);
        node
    }

    /// Returns the explored node when source and target have agreed on the hand-over.
    pub(super) fn first(&self) -> NodeState {
        let mut node = self.node(self.me);
        for input in [Input::Start, Input::Timer(Timer::StartupDelay)] {
            node.step(&self.config, input, &NoKeys, &mut Effects::new());
        }
        match self.me {
            S => self.export(&mut node, 1, T),
            T => self.import(&mut node, self.terms.job, 1, S),
            _ => {}
        }
        node
    }

    /// Returns that node with its other job, which has not saved anything yet.
    pub(super) fn first_with_other_job(&self) -> NodeState {
        let (mut node, job) = (self.first(), self.other);
        let received = |message| JobInput::Received { job, message };
        if self.me == S {
            self.import(&mut node, job, 3, W);
            let terms = Terms {
                job,
                slots: slots(&[3]),
                source: vec![self.id(W)],
                target: self.terms.source.clone(),
                witnesses: Vec::new(),
            };
            let frozen = Message::Frozen { terms: terms.into(), epoch: Epoch(3) };
            self.give(&mut node, [received(Message::SnapshotEof), JobInput::Proceed(job), received(frozen)]);
        } else {
            self.export(&mut node, 2, W);
            self.give(&mut node, [JobInput::Proceed(job), received(Message::RequestPause)]);
        }
        node
    }

    /// Lets a node begin a hand-over, unless it refuses.
    pub(super) fn export(&self, node: &mut NodeState, slot: u16, to: usize) {
        let command = JobCommand::MigrateSlots(vec![Export::new(slots(&[slot]), self.id(to))]);
        let job = JobName::new(node.me(), &slots(&[slot]), Dice::Least);
        self.give(
            node,
            [
                JobInput::Command { command, dice: Dice::Least },
                JobInput::Proceed(job),
                JobInput::Received { job, message: Message::Offered },
            ],
        );
        node.jobs.named = 0;
    }

    /// Lets a node accept a hand-over, unless it refuses.
    pub(super) fn import(&self, node: &mut NodeState, job: JobName, slot: u16, from: usize) {
        let first = Message::Establish { job, source: self.id(from), slots: slots(&[slot]) };
        self.give(node, [JobInput::Opened(first), JobInput::Received { job, message: Message::HandOver }]);
    }

    /// Gives a node these inputs of jobs, and returns the effects of the last one.
    pub(super) fn give(&self, node: &mut NodeState, inputs: impl IntoIterator<Item = JobInput>) -> Effects {
        let mut out = Effects::new();
        for input in inputs {
            out.0.clear();
            node.step(&self.config, Input::Job(input), &NoKeys, &mut out);
        }
        out
    }

    /// Returns a node that has read what another one saves. The records go through their text.
    pub(super) fn read_again(&self, node: &NodeState) -> Result<NodeState, String> {
        let mut read = NodeState::from_saved(&node.saved(), &self.config);
        node.saved_handovers().map_or(Ok(()), |text| read.load_handovers(&text))?;
        read.own_rule.clone_from(&self.rule);
        Ok(read)
    }
}
