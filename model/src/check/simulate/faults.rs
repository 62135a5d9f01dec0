//! The faults of a plan, and what they do to the machines and to the network.

use super::host::host;
use super::node::Life;
use super::run::{Event, Run};
use super::settings::{MILLI, Micros};
use crate::check::environment::methods::*;
use crate::check::environment::replication::start::Exit;
use crate::check::scenario::FaultKind;
use crate::effect::Effects;
use crate::input::Input;
use crate::migration::JobInput;
use crate::pace::Timers;
use crate::shard::Limit;
use crate::state::NodeState;

/// A fault, and how long it lasts if it is of a kind that ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    pub(super) at: Micros,
    pub(super) lasts: Micros,
    pub(super) kind: Kind,
}

/// A kind of fault, with the positions of the nodes that it strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Crash(usize),
    /// A crash that lasts until the other nodes have come to rest.
    Absence(usize),
    Power(usize),
    Death(usize),
    Zone(usize),
    Pause(usize),
    /// What one node sends to another is held up. `None` stands for all nodes.
    Cut(Option<usize>, Option<usize>),
    Reset(usize, usize),
    EarlyPfail(usize, usize),
    /// The reply to the next MIGRATE from the first node to the second is lost.
    LostReply(usize, usize),
    StreamLoss(usize, usize),
    JobLoss(usize, usize),
    OperatorDies {
        operator: usize,
        returns: bool,
    },
}

impl Kind {
    /// Returns the fault for a budget of a world, if a simulation has that kind.
    pub(super) fn of(kind: FaultKind, node: usize, peer: usize) -> Option<Self> {
        Some(match kind {
            FaultKind::Crash => Self::Crash(node),
            FaultKind::Absence => Self::Absence(node),
            FaultKind::Power => Self::Power(node),
            FaultKind::Death => Self::Death(node),
            FaultKind::Pause => Self::Pause(node),
            FaultKind::CutOut => Self::Cut(Some(node), None),
            FaultKind::CutIn => Self::Cut(None, Some(node)),
            FaultKind::LinkCut => Self::Cut(Some(node), Some(peer)),
            FaultKind::Reset => Self::Reset(node, peer),
            FaultKind::EarlyPfail => Self::EarlyPfail(node, peer),
            FaultKind::LostReply => Self::LostReply(node, peer),
            FaultKind::StreamLoss => Self::StreamLoss(node, peer),
            FaultKind::JobLoss => Self::JobLoss(node, peer),
            _ => return None,
        })
    }

    /// Returns the node that has to run when this fault strikes.
    fn needs(self) -> Option<usize> {
        match self {
            Self::Crash(at) | Self::Absence(at) | Self::Power(at) | Self::Death(at) | Self::Pause(at) => {
                Some(at)
            }
            Self::Reset(at, _) | Self::EarlyPfail(at, _) | Self::StreamLoss(at, _) | Self::JobLoss(at, _) => {
                Some(at)
            }
            Self::Zone(_) | Self::Cut(..) | Self::LostReply(..) | Self::OperatorDies { .. } => None,
        }
    }
}

impl Run<'_> {
    pub(super) fn begin_faults(&mut self) {
        for (number, fault) in self.plan.faults.iter().enumerate() {
            self.later(fault.at, Event::Strikes(number));
            if let Kind::Power(at) = fault.kind {
                let node = &mut self.nodes[at];
                node.durable = Some(node.older.as_ref().unwrap_or(&node.core).clone());
            }
        }
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.active.iter().any(|fault| match self.plan.faults[*fault].kind {
            Kind::Cut(sender, receiver) => {
                sender.is_none_or(|it| it == from) && receiver.is_none_or(|it| it == to)
            }
            _ => false,
        })
    }

    /// Spends a fault that loses the reply to this MIGRATE, if there is one.
    pub(super) fn loses_reply(&mut self, from: usize, to: usize) -> bool {
        let found = self.active.iter().position(|it| self.plan.faults[*it].kind == Kind::LostReply(from, to));
        found.map(|position| self.active.remove(position)).is_some()
    }

    pub(super) fn strike(&mut self, number: usize) {
        let Fault { kind, lasts, .. } = self.plan.faults[number];
        if kind.needs().is_some_and(|at| !self.nodes[at].runs()) || self.takes_majority(kind) {
            return;
        }
        self.tell_cause(|run| run.fault_in_words(kind));
        self.judge.note_change(self.now);
        match kind {
            Kind::Crash(at) | Kind::Absence(at) => self.end_process(at, Life::Ended, false),
            Kind::Power(at) => self.end_process(at, Life::Silent, false),
            Kind::Pause(at) => self.nodes[at].life = Life::Paused,
            Kind::Cut(..) => {}
            Kind::OperatorDies { operator, returns } => self.operator_dies(operator, returns),
            Kind::Death(at) => return self.end_process(at, Life::Ended, true),
            Kind::Zone(zone) => {
                let lost = (0..self.nodes.len()).filter(|at| self.setup.members[*at].zone == zone);
                return lost
                    .collect::<Vec<_>>()
                    .into_iter()
                    .for_each(|at| self.end_process(at, Life::Silent, true));
            }
            Kind::Reset(at, peer) => return self.disconnect(at, &self.nodes[peer].core.me()),
            Kind::EarlyPfail(at, peer) => return self.suspect(at, self.nodes[peer].core.me()),
            Kind::LostReply(..) => return self.active.push(number),
            Kind::StreamLoss(at, master) if host().source(self, at) == Some(master) => {
                return host().link_down(self, at);
            }
            Kind::StreamLoss(..) => return,
            Kind::JobLoss(at, peer) => return self.break_pipes(at, peer),
        }
        self.active.push(number);
        self.later(lasts, Event::Heals(number));
    }

    /// Whether the option `keep_majority` of a world forbids this fault now.
    fn takes_majority(&mut self, kind: Kind) -> bool {
        let (Kind::Death(at) | Kind::Absence(at)) = kind else { return false };
        if !self.setup.world.as_ref().is_some_and(|world| world.scenario.options.keep_majority) {
            return false;
        }
        let (voters, lost) = (self.voters().clone(), self.nodes[at].core.me());
        let left = self.nodes.iter().filter(|node| !node.life.has_ended()).map(|node| node.core.me());
        left.filter(|id| *id != lost && voters.contains(id)).count() <= voters.len() / 2
    }

    pub(super) fn heal(&mut self, number: usize) {
        self.active.retain(|it| *it != number);
        self.judge.note_change(self.now);
        match self.plan.faults[number].kind {
            Kind::Crash(at) | Kind::Absence(at) | Kind::Power(at) => self.restart(at),
            Kind::Pause(at) => {
                self.tell_cause(|run| format!("{} resumes", run.name(at)));
                self.nodes[at].life = Life::Up;
                self.report_replication(at);
                self.wake(at, self.plan.faults[number].lasts / MILLI);
            }
            Kind::Cut(from, to) => {
                self.tell_cause(|run| format!("the partition heals for {}", run.cut_in_words(from, to)))
            }
            Kind::OperatorDies { operator, returns: true } => self.operator_returns(operator),
            _ => {}
        }
    }

    pub(super) fn end_process(&mut self, at: usize, life: Life, is_for_good: bool) {
        (self.nodes[at].life, self.nodes[at].is_dead) = (life, is_for_good);
        self.judge.has_news = true;
        self.close_all(at);
        host().lose_connections(self, at);
        let exit = if life == Life::Silent { Exit::PowerFailure } else { Exit::Crash };
        host().lose_memory(self, at, if is_for_good { Exit::Death } else { exit });
    }

    pub(super) fn restart(&mut self, at: usize) {
        if self.nodes[at].data.started_at.is_none() {
            self.tell_cause(|run| format!("{} starts again", run.name(at)));
        }
        if !self.is_admitted(at) {
            return self
                .later(Limit::Pause.millis(self.settings.node_timeout_ms) * MILLI, Event::Restarts(at));
        }
        let imports = self.nodes[at].data.history.imports.clone();
        host().join(self, at);
        self.judge.note_change(self.now);
        let (clock, node) = (self.clock(), &mut self.nodes[at]);
        let file = node.on_disk();
        let mut core = NodeState::from_saved(&file.saved(), &node.config);
        core.shards.clone_from(&file.shards);
        if let Some(records) = file.saved_handovers() {
            core.load_handovers(&records).expect("the node has written them");
        }
        node.written = core::mem::replace(&mut node.core, core);
        (node.life, node.busy_until, node.routes, node.table_changed) =
            (Life::Up, 0, Default::default(), true);
        (node.writes_stopped, node.writes_paused, node.timers) = (false, false, Timers::default());
        node.data.started_at = None;
        node.waking = None;
        node.job_timers.clear();
        node.undecided.clear();
        for contact in &mut node.contacts {
            contact.clock = crate::pace::PeerClock { pong_received: clock, ..Default::default() };
        }
        self.judge_step(at, None, &Effects::new());
        let node = &mut self.nodes[at];
        node.written.clone_from(&node.core);
        if !imports.is_empty() {
            self.input(at, Input::Job(JobInput::Loaded(imports)));
        }
        self.input(at, Input::Start);
        self.cron(at);
    }

    fn fault_in_words(&self, kind: Kind) -> String {
        let name = |at: usize| self.name(at);
        match kind {
            Kind::Crash(at) | Kind::Absence(at) => format!("{} crashes", name(at)),
            Kind::Power(at) => format!("{} loses power", name(at)),
            Kind::Death(at) => format!("{} fails permanently", name(at)),
            Kind::Zone(zone) => format!("zone {} fails permanently", zone + 1),
            Kind::Pause(at) => format!("{} is paused", name(at)),
            Kind::Cut(from, to) => format!("a partition holds back {}", self.cut_in_words(from, to)),
            Kind::Reset(at, peer) => format!("the connection of {} to {} breaks", name(at), name(peer)),
            Kind::EarlyPfail(at, peer) => format!("{} suspects {} too early", name(at), name(peer)),
            Kind::LostReply(at, peer) => {
                format!("the reply to the next MIGRATE from {} to {} will be lost", name(at), name(peer))
            }
            Kind::StreamLoss(at, peer) => {
                format!("a replication connection of {} to {} breaks", name(at), name(peer))
            }
            Kind::JobLoss(at, peer) => {
                format!("a connection of a job between {} and {} breaks", name(at), name(peer))
            }
            Kind::OperatorDies { operator, .. } => {
                format!("operator {} crashes, unless it has finished", operator + 1)
            }
        }
    }

    fn cut_in_words(&self, from: Option<usize>, to: Option<usize>) -> String {
        let name = |at: Option<usize>| at.map_or("any node", |at| self.name(at));
        format!("messages from {} to {}", name(from), name(to))
    }
}
