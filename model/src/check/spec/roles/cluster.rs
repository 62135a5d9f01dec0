//! The cluster as the explored node sees it, and that node at the beginning of the job.

use super::{RoleSearch, Theme};
use crate::config::{Config, NoKeys};
use crate::effect::Effects;
use crate::input::{Dice, Input, Timer};
use crate::migration::{Export, JobCommand, JobInput, JobName, Message, Terms};
use crate::mutation::Mutation;
use crate::rules::Rules;
use crate::state::NodeState;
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

/// The slot that moves. Beside it, S has slot 0, T has slot 2, and W has slot 3.
pub(super) const SLOT: Slot = Slot::new(1);
/// The epoch of the move. The epochs of S, T and W are 2, 3 and 1.
pub(super) const EPOCH: u64 = 10;

pub(super) struct Cluster {
    pub(super) me: usize,
    pub(super) theme: Theme,
    pub(super) config: Config,
    pub(super) terms: Terms,
    /// A job in which S imports from W, or T gives its last slot to W.
    pub(super) other: JobName,
}

/// Each target has a smaller name than its source. So it waits for an export of its own, and may still give up.
pub(super) fn id(node: usize) -> NodeId {
    NodeId::parse(&[b"2301456"[node]; 40]).expect("forty digits")
}

pub(super) fn slots(numbers: &[u16]) -> SlotSet {
    let mut set = SlotSet::new(4);
    for number in numbers {
        set.insert(Slot::new(*number));
    }
    set
}

impl Cluster {
    pub(super) fn new(RoleSearch { node: me, theme }: RoleSearch, mutation: Option<Mutation>) -> Self {
        let config = Config { slots: 4, rules: Rules::hardened(), mutation, ..Config::default() };
        let nodes = if theme == Theme::Data { 7 } else { 5 };
        let [source, target, witnesses] =
            [S, T, W].map(|master| (0..nodes).filter(|it| MASTERS[*it] == master).map(id).collect());
        let name = |creator, slot| JobName::new(id(creator), &slots(&[slot]), Dice::Least);
        let terms = Terms { job: name(S, 1), slots: slots(&[1]), source, target, witnesses };
        Self { me, theme, config, terms, other: name(T, 2) }
    }

    pub(super) fn nodes(&self) -> core::ops::Range<usize> {
        0..self.terms.voters().count()
    }

    /// Returns a node before the job.
    pub(super) fn node(&self, me: usize) -> NodeState {
        let owned = if self.theme == Theme::Data { [" 1", " 2", " 0 3"] } else { [" 0-1", " 2", " 3"] };
        let line = |node: usize| {
            let (master, myself) = (MASTERS[node], if node == me { "myself," } else { "" });
            let (role, slots) = if master == node {
                ("master -".into(), owned[node / 2])
            } else {
                (format!("slave {}", id(master)), "")
            };
            format!(
                "{} 10.0.0.{node}:7000@17000 {myself}{role} 0 0 {} connected{slots}\n",
                id(node),
                [2, 3, 1][master / 2]
            )
        };
        let text = self.nodes().map(line).collect::<String>() + "vars currentEpoch 3 lastVoteEpoch 0\n";
        NodeState::from_saved(
            &nodes_conf::parse(text.as_bytes()).ok().flatten().expect("a nodes.conf").saved,
            &self.config,
        )
    }

    /// Returns the explored node when source and target have agreed on the hand-over.
    pub(super) fn first(&self) -> NodeState {
        let mut node = self.node(self.me);
        for input in [Input::Start, Input::Timer(Timer::StartupDelay)] {
            node.step(&self.config, input, &NoKeys, &mut Effects::new());
        }
        let (job, crosses) = (self.other, self.theme == Theme::OtherJob);
        let received = |message| JobInput::Received { job, message };
        match self.me {
            S => self.export(&mut node, 1, T),
            T => self.import(&mut node, self.terms.job, 1, S),
            _ => {}
        }
        if crosses && self.me == S {
            self.import(&mut node, job, 3, W);
            let terms = Terms {
                job,
                slots: slots(&[3]),
                source: vec![id(W)],
                target: self.terms.source.clone(),
                witnesses: Vec::new(),
            };
            let frozen = Message::Frozen { terms: terms.into(), epoch: Epoch(3) };
            self.give(
                &mut node,
                [
                    received(Message::SnapshotEof),
                    JobInput::Proceed(job),
                    received(frozen),
                    JobInput::Proceed(job),
                ],
            );
        } else if crosses && self.me == T {
            self.export(&mut node, 2, W);
            self.give(&mut node, [JobInput::Proceed(job), received(Message::RequestPause)]);
        }
        node
    }

    /// Lets a node begin a hand-over, unless it refuses.
    pub(super) fn export(&self, node: &mut NodeState, slot: u16, to: usize) {
        let command = JobCommand::MigrateSlots(vec![Export::new(slots(&[slot]), id(to))]);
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
        let first = Message::Establish { job, source: id(from), slots: slots(&[slot]) };
        self.give(node, [JobInput::Opened(first), JobInput::Received { job, message: Message::HandOver }]);
    }

    pub(super) fn give(&self, node: &mut NodeState, inputs: impl IntoIterator<Item = JobInput>) {
        inputs.into_iter().for_each(|input| node.job_step(&self.config, input, &NoKeys, &mut Effects::new()));
    }

    /// Returns a node that has read what another one saves. The records go through their text.
    pub(super) fn read_again(&self, node: &NodeState) -> Result<NodeState, String> {
        let mut read = NodeState::from_saved(&node.saved(), &self.config);
        node.saved_handovers().map_or(Ok(()), |text| read.load_handovers(&text))?;
        Ok(read)
    }
}
