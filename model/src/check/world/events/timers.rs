//! Decides when a timer of a node may fire: at any moment that the durations in the protocol allow.

use crate::check::explore::StepKind;
use crate::check::scenario::{FaultKind, MESSAGE_MILLIS, node_id};
use crate::check::world::events::sink::Events;
use crate::check::world::shell::{In, Outcome, Sent, position_of};
use crate::check::world::state::Rest;
use crate::check::world::store::edit::{Next, Only};
use crate::check::world::{Move, World};
use crate::input::{Delay, Timer};
use crate::protocol::election::Stage as ElectionStage;
use crate::protocol::manual_failover::ManualFailover;
use crate::types::id::Epoch;

impl World {
    /// Lets a candidate ask for votes again. Its earlier requests have arrived by then, or are
    /// lost.
    pub(crate) fn asks_again(&self, s: &Rest, node: usize, timer: u8, steps: &mut Events<'_>) {
        if let Some(outcome) = self.repeated_request(s, node) {
            let mut next = s.next();
            next.only(Only::Silence);
            let doing = (Move::Timer { node: node as u8, timer }, StepKind::Fair);
            self.apply(next, node, &outcome, doing, steps);
        }
    }

    /// Returns the step of a candidate that asks for votes again. The request goes only to masters
    /// whose answer would help now; the others can be asked later. `None` if there is no such master.
    fn repeated_request(&self, s: &Rest, node: usize) -> Option<Outcome> {
        let timers = &self.contents.facts(s.nodes[node].state).timers;
        let timer = timers.iter().position(|timer| *timer == Timer::AskForVotesAgain)? as u8;
        let mut outcome = self.contents.step(s.actor(node), In::Timer(timer)).clone();
        outcome.sent.retain(|sent| {
            let Sent::Message { to, id } = *sent else { return true };
            let to = usize::from(to);
            to < self.shape.nodes && s.runs(to) && !self.is_split(s, node, to) && self.helps(s, node, to, id)
        });
        (!outcome.sent.is_empty()).then_some(outcome)
    }

    /// Returns whether a candidate's request for votes changes its receiver, or brings an answer. A
    /// vote that is sent again is an answer only if the candidate counts it. It does not if it takes
    /// the voter for a master without slots.
    fn helps(&self, s: &Rest, candidate: usize, voter: usize, request: u32) -> bool {
        let outcome = self.contents.step(s.actor(voter), In::Message(request));
        let votes_again = outcome.to == s.nodes[voter].state && outcome.ballot.is_some();
        let counts = |sent: &Sent| {
            let Sent::Message { id, .. } = *sent else { return false };
            self.contents.step(s.actor(candidate), In::Message(id)).changes(s.nodes[candidate].state)
        };
        if votes_again { outcome.sent.iter().any(counts) } else { outcome.changes(s.nodes[voter].state) }
    }

    /// Returns whether each running node knows that this node's master is down, if it can notice that. This
    /// takes less time than an election. Without the option `known_failures` nothing is checked,
    /// and the answer is yes.
    fn failure_is_known(&self, s: &Rest, node: usize) -> bool {
        let Some(master) = self.contents.outline(s.nodes[node].state).replica_of else { return true };
        !self.may_be_noticed(s, master.into())
            || !self.scenario.options.known_failures
            || self.is_marked_by_all(s, master.into())
    }

    /// Returns whether each running node that knows this one has marked it PFAIL or FAIL.
    pub(crate) fn is_marked_by_all(&self, s: &Rest, node: usize) -> bool {
        let has_marked = |by: usize| {
            let facts = self.contents.facts(s.nodes[by].state);
            (facts.knows & !facts.suspects) >> node & 1 == 0
        };
        (0..self.shape.nodes).filter(|&by| s.runs(by)).all(has_marked)
    }

    /// Returns whether this node's master runs and can be reached, but is still PFAIL or FAIL for
    /// this node.
    fn is_back(&self, s: &Rest, node: usize) -> bool {
        let facts = self.contents.facts(s.nodes[node].state);
        facts.replica_of.map(usize::from).is_some_and(|master| {
            s.runs(master) && self.open_both(s, node, master) && facts.suspects >> master & 1 == 1
        })
    }

    /// Returns whether a PING or a PONG (`reply`) of one node can reach another, and would change it.
    pub(crate) fn has_news_for(&self, s: &Rest, from: usize, to: usize, reply: bool) -> bool {
        let changes = || {
            let header = self.contents.header(s.nodes[from].state);
            let beats = self.contents.beats(s.actor(to), header, reply, from);
            beats.iter().any(|&(.., step)| self.contents.outcome(step).to != s.nodes[to].state)
        };
        s.runs(from) && s.runs(to) && self.open_both(s, from, to) && changes()
    }

    /// Returns whether a node has to hear from a peer before its first two seconds are over: see the
    /// option `early_answers`.
    fn awaits_first_answers(&self, s: &Rest, node: usize) -> bool {
        let knows = self.contents.outline(s.nodes[node].state).knows;
        let mut peers = (0..self.shape.nodes).filter(|peer| knows >> peer & 1 == 1);
        self.scenario.options.early_answers && peers.any(|peer| self.has_news_for(s, peer, node, true))
    }

    /// Returns whether no heartbeat would change a node, and each node that is down has been noticed.
    /// Without the option `known_failures` only the heartbeats are checked.
    pub(crate) fn news_has_spread(&self, s: &Rest) -> bool {
        let mut ended = (0..self.shape.nodes).filter(|&node| s.nodes[node].life.has_ended());
        (!self.scenario.options.known_failures || ended.all(|node| self.is_marked_by_all(s, node)))
            && !self.heartbeats_have_news(s)
    }

    /// Returns whether some PING, or the PONG that answers it, would change a node.
    pub(crate) fn heartbeats_have_news(&self, s: &Rest) -> bool {
        let all = || 0..self.shape.nodes;
        let knows =
            |node: usize, peer: usize| self.contents.outline(s.nodes[node].state).knows >> peer & 1 == 1;
        let has_news = |from, to| {
            knows(from, to) && self.has_news_for(s, from, to, false)
                || knows(to, from) && self.has_news_for(s, from, to, true)
        };
        // In this order it reads the fewest nodes, if one of the first has something to learn.
        all().any(|to| all().any(|from| has_news(from, to)))
    }

    /// Returns whether a replica's manual failover takes its next step without a message that is under
    /// way. Such a step takes milliseconds, and the failover has five seconds.
    fn manual_failover_goes_on(&self, s: &Rest, node: usize) -> bool {
        let facts = |n: usize| self.contents.facts(s.nodes[n].state);
        let Some(master) = facts(node).replica_of.map(usize::from) else { return false };
        match facts(node).manual {
            // A master that has stopped all writes pings its replica at each cron.
            ManualFailover::Asked => {
                facts(master).manual == ManualFailover::Stopped(node_id(node))
                    && facts(master).knows >> node & 1 == 1
                    && self.has_news_for(s, master, node, false)
                    || self.views_are_busy(s)
            }
            ManualFailover::CatchingUp(_) => {
                // A master that has stopped its writes closes no record, and so gives no full copy.
                let needs_copy = self.shape.streams && self.data(s, node).lineage.history().is_first();
                self.source_of_data(s, node) == Some(master as u8)
                    && (!needs_copy || facts(master).state.gives_full_copies())
            }
            ManualFailover::Ready => self.repeated_request(s, node).is_some() || self.views_are_busy(s),
            ManualFailover::None | ManualFailover::Stopped(_) => false,
        }
    }

    /// Returns the world in which the delay before a replica's request for votes is over, or `None`
    /// if other replicas come first. A first request may be made at any moment, because failures may
    /// be noticed at any moment.
    fn asks_next(&self, s: &Rest, node: usize) -> Option<Next> {
        let election = |n: usize| self.contents.facts(s.nodes[n].state).state.election();
        let others = || (0..self.shape.nodes).filter(|&n| n != node && s.runs(n));
        let is_asking = |n: usize| election(n).stage == ElectionStage::Asking;
        if self
            .contents
            .facts(s.nodes[node].state)
            .state
            .is_best_candidate(&self.contents.configs[node].rules)
        {
            // It has no delay.
            return Some(s.next());
        }
        if self.scenario.streams.as_ref().is_some_and(|streams| streams.ranks_decide) {
            return self.asks_by_rank(s, node);
        }
        if election(node).epoch == Epoch::ZERO {
            return Some(s.next());
        }
        if !self.scenario.options.votes_split_again {
            // The delay has a random part. So after a split vote no two replicas ask at the same
            // moment again.
            return (!others().any(is_asking)).then(|| s.next());
        }
        let delay = |n: usize| election(n).delay(&self.contents.configs[n].rules);
        let is_ahead = |n: usize| is_over_before(delay(n), delay(node));
        let may_meet = |n: usize| !is_ahead(n) && !is_over_before(delay(node), delay(n));
        if others().any(|n| is_asking(n) && may_meet(n)) {
            // Both delays end within a short time, so the votes may be split again.
            return Some(s.next());
        }
        let is_delayed = |n: usize| election(n).stage == ElectionStage::Delayed;
        if others().any(|n| is_asking(n) || is_delayed(n) && is_ahead(n)) {
            return None;
        }
        let mut next = s.next();
        next.only(Only::Silence);
        Some(next)
    }

    /// Like [`Self::asks_next`], for a world in which the delays decide (`ranks_decide`).
    fn asks_by_rank(&self, s: &Rest, node: usize) -> Option<Next> {
        let facts = |n: usize| self.contents.facts(s.nodes[n].state);
        let delay = |n: usize| facts(n).state.election().delay(&self.contents.configs[n].rules);
        let master = facts(node).replica_of.map(usize::from).filter(|&it| s.nodes[it].life.has_ended());
        let Some(master) = master else { return Some(s.next()) };
        let is_sibling = |&n: &usize| n != node && facts(n).replica_of == facts(node).replica_of;
        let comes_first = |n: usize| {
            let is_heard = |it: &crate::Peer| it.offset == facts(n).state.myself().offset;
            let is_ahead = match facts(n).state.election().stage {
                ElectionStage::Due | ElectionStage::Asking => true,
                ElectionStage::Delayed => is_over_before(delay(n), delay(node)),
                ElectionStage::None | ElectionStage::Over => false,
            };
            is_ahead || !facts(node).state.peer(&node_id(n)).is_none_or(is_heard)
        };
        let mut siblings = (0..self.shape.nodes).filter(is_sibling);
        let waits = siblings.any(|n| s.runs(n) && self.open_both(s, node, n) && comes_first(n));
        let mut next = s.next();
        next.only(Only::Silence);
        (!waits && self.is_marked_by_all(s, master)).then_some(next)
    }

    /// Returns the kinds of step as which a timer may fire now, each with the world in which the
    /// step is paid for. The list is empty if the timer cannot fire yet.
    pub(crate) fn timer_kinds(&self, s: &Rest, node: usize, timer: Timer) -> Vec<(StepKind, Next)> {
        match timer {
            Timer::StartupDelay if self.awaits_first_answers(s, node) => Vec::new(),
            Timer::StartupDelay | Timer::RejoinDelay => vec![(StepKind::Fair, s.next())],
            Timer::ReportExpires { .. } => vec![(StepKind::Neither, s.next())],
            Timer::ReplicaMigration => vec![(StepKind::Fair, s.next())],
            // A message takes less time than two node timeouts.
            Timer::VoteExpires(_) => {
                let mut next = s.next();
                next.only(Only::Silence);
                vec![(StepKind::Fair, next)]
            }
            // The replica began its manual failover before the master stopped all writes. So its
            // time is over first. While the failover can go on, only a budget lets it end.
            Timer::ManualFailoverEnds => {
                let part = |n: usize| self.contents.facts(s.nodes[n].state).manual;
                let waits = |id: &crate::NodeId| {
                    let replica = position_of(id).map(usize::from);
                    replica.is_some_and(|n| s.runs(n) && part(n) != ManualFailover::None)
                };
                let is_early = matches!(part(node), ManualFailover::Stopped(id) if waits(&id));
                if is_early {
                    return Vec::new();
                }
                let mut next = s.next();
                next.only(Only::Silence);
                let in_vain = (!self.manual_failover_goes_on(s, node)).then_some((StepKind::Fair, next));
                let early = self.spend_on_node(s, FaultKind::ElectionTimeout, node);
                early.map(|next| (StepKind::Fault, next)).chain(in_vain).collect()
            }
            Timer::ElectionDelay => {
                self.asks_next(s, node).map(|next| (StepKind::Fair, next)).into_iter().collect()
            }
            // All votes have arrived by then, unless a budget allows an earlier end. Requests are
            // repeated many times before, and a manual failover gets ready to use the votes.
            Timer::ElectionTimeout
                if !self.failure_is_known(s, node)
                    || self.repeated_request(s, node).is_some()
                    || self.manual_failover_goes_on(s, node) =>
            {
                self.spend_on_node(s, FaultKind::ElectionTimeout, node)
                    .map(|next| (StepKind::Fault, next))
                    .collect()
            }
            Timer::ElectionTimeout => {
                let mut next = s.next();
                next.only(Only::Silence);
                let early = self.spend_on_node(s, FaultKind::ElectionTimeout, node);
                early.map(|next| (StepKind::Fault, next)).chain([(StepKind::Fair, next)]).collect()
            }
            // Votes expire earlier, and so does a manual failover. A master that has come back has
            // been heard by then.
            Timer::ElectionRetry => {
                let is_early = || !self.news_has_spread(s) || self.awaits_outcome(s);
                if self.is_back(s, node) || self.scenario.options.late_retries && is_early() {
                    return Vec::new();
                }
                let is_wanted = self.contents.facts(s.nodes[node].state).manual != ManualFailover::None;
                let running = (0..self.shape.nodes).filter(|&n| s.runs(n));
                let mut votes = running.map(|n| self.contents.outline(s.nodes[n].state).has_voted);
                let may = !is_wanted && !votes.any(|has_voted| has_voted);
                if !may {
                    return Vec::new();
                }
                let is_limited = self.limits_elections();
                let paid = self.spend_on_node(s, FaultKind::MoreElections, node).take(1);
                let mut next: Vec<Next> = if is_limited { paid.collect() } else { vec![s.next()] };
                if self.scenario.options.late_retries {
                    next.iter_mut().for_each(|next| next.only(Only::Silence));
                }
                next.into_iter().map(|next| (StepKind::Fair, next)).collect()
            }
            // Operators send all FORGETs for one node within the minute.
            Timer::BlacklistExpires(id) => {
                let mut next = s.next();
                if self.scenario.options.blacklist_outlasts_messages {
                    next.only(Only::Silence);
                }
                let expires = !self.still_forgets(s, &id);
                expires.then_some((StepKind::Neither, next)).into_iter().collect()
            }
            Timer::HandshakeExpires(id) => {
                let facts = self.contents.facts(s.nodes[node].state);
                let to = facts
                    .state
                    .peer(&id)
                    .and_then(|p| p.address.ip.strip_prefix("10.0.0.")?.parse::<usize>().ok());
                let there = to.filter(|&to| to <= self.shape.nodes && !s.nodes[to - 1].life.stays_down());
                let there = there.filter(|&to| !self.is_split(s, node, to - 1));
                match there {
                    None => vec![(StepKind::Fair, s.next())],
                    Some(to) => {
                        let late = self.spend_on_link(s, FaultKind::HandshakeTimeout, node, to - 1);
                        late.map(|next| (StepKind::Fault, next)).collect()
                    }
                }
            }
            // The core never arms `PongOverdue`: `node_moves` adds suspicions. It also handles
            // `AskForVotesAgain`.
            Timer::PongOverdue(_) | Timer::AskForVotesAgain => Vec::new(),
        }
    }
}

/// Returns whether the election of one replica is always over before the delay of another one ends,
/// if both have split the votes before.
///
/// They have split the votes because one asked before the request of the other had arrived
/// everywhere. Both try again after equal times, so their delays begin within the time of one
/// message. An election takes three more messages, one after the other: a request, a vote, and the
/// PONG of the winner.
fn is_over_before(first: Delay, second: Delay) -> bool {
    // The delays before a request do not depend on the node timeout.
    let latest = first.millis(0) + first.spread_millis();
    latest + 4 * MESSAGE_MILLIS <= second.millis(0)
}
