//! The steps that a node takes by itself, without a message.

use crate::check::explore::StepKind;
use crate::check::scenario::FaultKind;
use crate::check::world::events::sink::Events;
use crate::check::world::shell::In;
use crate::check::world::state::{Life, Rest};
use crate::check::world::store::edit::{Bound, Only};
use crate::check::world::{Move, World};
use crate::input::Timer;

impl World {
    /// Finds the steps of nodes: timers, suspicion, connections of handshakes, and postponed work.
    pub(crate) fn node_moves(&self, s: &Rest, steps: &mut Events<'_>) {
        for node in steps.nodes.clone().filter(|&n| s.runs(n)) {
            let cell = s.nodes[node];
            let facts = self.contents.facts(cell.state);
            let at = node as u8;
            for (n, &timer) in (0..).zip(&facts.timers) {
                if timer == Timer::AskForVotesAgain {
                    self.asks_again(s, node, n, steps);
                    continue;
                }
                for (kind, next) in self.timer_kinds(s, node, timer) {
                    let doing = (Move::Timer { node: at, timer: n }, kind);
                    if timer == Timer::ElectionRetry && self.wants_election(s, node) {
                        self.tried.retries(node);
                        if self.has_lost_too_often(s, node) {
                            steps.cut(doing.0, kind, Bound::Epoch, &next);
                            continue;
                        }
                    }
                    self.take_step(next, node, In::Timer(n), doing, steps);
                }
            }
            // Without faults no node is suspected, because every PONG arrives in time.
            let misplaced = self.misplaced_peers(s, node);
            let peers = if self.shape.faults || misplaced != 0 { self.shape.nodes } else { 0 };
            for peer in 0..peers {
                let bit = 1 << peer;
                if self.scenario.options.known_failures {
                    if facts.knows & !facts.suspects & bit != 0 && self.may_be_noticed(s, peer) {
                        let what = Move::Fail { node: at, subject: peer as u8, stays: false };
                        let input = In::Fail(peer as u8);
                        let mut next = s.next();
                        if self.scenario.options.late_failures && !self.is_marked(s, peer) {
                            if self.jobs_are_busy(s) {
                                continue;
                            }
                            next.only(Only::Silence);
                        }
                        self.take_step(next, node, input, (what, StepKind::Fair), steps);
                    }
                    continue;
                }
                if self.scenario.options.pauses_below_timeout
                    || self.suspectable & bit == 0
                    || peer == node
                    || (facts.knows | misplaced) & bit == 0
                    || facts.suspects & bit != 0
                {
                    continue;
                }
                let away =
                    misplaced & bit != 0 || s.nodes[peer].life != Life::Up || !self.open_both(s, node, peer);
                let ways = if away {
                    vec![(StepKind::Fair, s.next())]
                } else if cell.suspectable_after_pause & bit != 0 {
                    vec![(StepKind::Neither, s.next())]
                } else {
                    let early = self.spend_on_link(s, FaultKind::EarlyPfail, node, peer);
                    early.map(|next| (StepKind::Fault, next)).collect()
                };
                let what = Move::Pfail { node: at, peer: peer as u8 };
                for (kind, next) in ways {
                    self.tried.property_tested("S5");
                    self.take_step(next, node, In::Overdue(peer as u8), (what, kind), steps);
                }
            }
            for &(placeholder, to) in &facts.handshakes {
                let to = usize::from(to);
                if s.nodes[to].life == Life::Up && self.open_both(s, node, to) {
                    let doing = (Move::LinkUp { node: at, placeholder }, StepKind::Fair);
                    let mut next = s.next();
                    next.only(Only::NoHandshake(self.connection(node, to), placeholder));
                    self.take_step(next, node, In::LinkUp(placeholder), doing, steps);
                }
            }
            if facts.has_todo {
                let what = Move::BeforeSleep { node: at };
                self.take_step(s.next(), node, In::BeforeSleep, (what, StepKind::Fair), steps);
            }
            self.replica_joins(s, node, steps);
            self.saves_vote(s, node, steps);
            if cell.saved != cell.synced {
                let mut next = s.next();
                next.nodes[node].synced = cell.saved;
                steps.add(Move::WriteBack { node: at }, StepKind::Fair, &mut next);
            }
            self.data_moves(s, node, steps);
        }
    }

    /// Finds the step in which a replica connects to a master, which it may do again at any moment. A
    /// correct master repeats the report about its slots, and that changes nothing.
    fn replica_joins(&self, s: &Rest, master: usize, steps: &mut Events<'_>) {
        let follows = |node| s.runs(node) && self.source_of_data(s, node) == Some(master as u8);
        // With streams, a replica joins in a step of its synchronisation.
        if !self.shape.streams && (0..self.shape.nodes).any(follows) {
            let outcome = self.contents.step(s.actor(master), In::ReplicaJoined);
            // Notices that the master repeats are for a replica that continues a stream. In a world with jobs,
            // a replica that joins takes a full copy.
            if outcome.to != s.nodes[master].state || !outcome.sent.is_empty() {
                let doing = (Move::ReplicaJoins { master: master as u8 }, StepKind::Neither);
                self.apply(s.next(), master, outcome, doing, steps);
            }
        }
    }

    /// Returns whether a node that runs has marked this one PFAIL or FAIL.
    pub(crate) fn is_marked(&self, s: &Rest, node: usize) -> bool {
        let marks = |by: usize| self.contents.facts(s.nodes[by].state).suspects >> node & 1 == 1;
        (0..self.shape.nodes).any(|by| s.nodes[by].life == Life::Up && marks(by))
    }
}
