//! Elections: a replica of a master that is FAIL asks the other masters for their votes, and takes
//! over its slots.
//!
//! Redis compares times. Here a timer ends each stage of an election. The stages are the delay
//! before the request, the time in which votes count, and the wait until the next attempt.
//!
//! - **Source**: `clusterHandleSlaveFailover` (7.0:3575), `clusterGetSlaveRank` (7.0:3450),
//!   `clusterSendFailoverAuthIfNeeded` (7.0:3335), `clusterFailoverReplaceYourMaster` (7.0:3537)
//! - **Switches**: `old_votes_count`, `elections_wait`, `elections_start_at_once`,
//!   `ranks_are_unique`, `vote_requests_repeat`, `votes_wait_after_takeover`, `votes_are_durable`
//! - **Worlds**: `failover`, `failover-force`, `failover-late-votes`, `hardened-late-votes`,
//!   `failover-there-and-back`, `failover-two-masters`, `hardened-two-masters`,
//!   `failover-two-replicas`, `failover-both-replicas`, `failover-power-loss-two-replicas`,
//!   `failover-unsaved-vote`, `failover-replica-restarts`
//! - **Seeded faults**: `VotesTwice` (S2), `VoteIsNotDurable` (S2), `SendsVoteTwice` (S3),
//!   `OneVoteIsEnough` (S3), `NeverAsksForVotes` (L4), `TakesNotAllSlots` (S12)

use crate::effect::{Effect, To};
use crate::input::{Delay, Dice, Timer};
use crate::message::{Body, Header, Heartbeat, Message};
use crate::note::{Denial, Note};
use crate::protocol::step::{StepContext, mutation};
pub use crate::state::{Election, Stage};
use crate::state::{ManualFailover, NodeState};
use crate::types::id::{Epoch, NodeId};

impl Election {
    /// Returns how long the replica waits before it asks for votes.
    pub(crate) fn delay(&self, rules: &crate::rules::Rules) -> Delay {
        match rules.elections_start_at_once() {
            true => Delay::PromptElection { rank: self.rank },
            false => Delay::Election { rank: self.rank },
        }
    }

    /// Returns how much longer the replica waits, because its rank has grown by `ranks` meanwhile.
    fn further_delay(ranks: u16, rules: &crate::rules::Rules) -> Delay {
        match rules.elections_start_at_once() {
            true => Delay::PromptRanks(ranks),
            false => Delay::Ranks(ranks),
        }
    }
}

/// How old a replica's data may be in an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Validity {
    /// `cluster-replica-validity-factor`; with 0 data is never too old.
    pub factor: u64,
    /// `cluster-node-timeout`, in milliseconds.
    pub node_timeout_ms: u64,
    /// `repl-ping-replica-period`, in milliseconds.
    pub ping_period_ms: u64,
}

impl Validity {
    /// Whether a replica must not replace its master, because it last received data `age_ms`
    /// milliseconds ago. One node timeout does not count, because it takes that long to notice that
    /// the master is down.
    pub fn is_outdated(self, age_ms: u64) -> bool {
        let age_ms = if age_ms > self.node_timeout_ms { age_ms - self.node_timeout_ms } else { age_ms };
        let most = self.ping_period_ms.saturating_add(self.node_timeout_ms.saturating_mul(self.factor));
        self.factor != 0 && age_ms > most
    }
}

impl NodeState {
    /// The last election in which this node was a candidate.
    pub fn election(&self) -> &Election {
        &self.election
    }

    /// Whether this node is a replica whose data is too old to replace its master, or is that of
    /// another shard.
    pub fn is_outdated(&self) -> bool {
        self.outdated
    }

    /// Returns the name that a server must have before this replica copies its data, or `None` if
    /// any server will do. The master may be dead, and a new node may have its address. The bus
    /// notices that too, but the replica may connect first.
    ///
    /// - **Source**: none, `syncWithMaster` in `replication.c` asks for no name
    /// - **Switches**: `replicas_check_name`
    /// - **Worlds**: `failover-taken-address-data`, `hardened-taken-address-data`
    pub fn required_name_of_master(&self, rules: &crate::Rules) -> Option<NodeId> {
        let me = self.myself();
        me.master.filter(|_| me.is_replica() && rules.replicas_check_name)
    }

    /// The masters about which this node has voted. Their other replicas get no vote for now.
    #[cfg(any(test, feature = "check"))]
    pub(crate) fn voted_about(&self) -> impl Iterator<Item = &NodeId> {
        self.voted_about.iter()
    }

    /// Continues this node's own election as far as it can now. Redis does this at each cron, and
    /// after each vote.
    pub(crate) fn go_on_with_election(&mut self, cx: &mut StepContext<'_>) {
        let Some(master) = self.master_to_replace(cx) else { return };
        if self.awaits_outcome(cx) {
            return;
        }
        match self.election.stage {
            Stage::None if self.is_wanted_by_operator(cx) => {
                self.election.stage = Stage::Due;
                self.election.votes.clear();
                self.arm(Timer::ElectionTimeout, Delay::ElectionTimeout, cx.out);
                self.ask_for_votes(cx);
            }
            Stage::None => self.delay_election(&master, cx),
            Stage::Due if !mutation!(cx.config, NeverAsksForVotes) => self.ask_for_votes(cx),
            Stage::Asking if self.is_outrun_by(&master, cx) => {
                self.election.votes.clear();
                self.ask_for_votes(cx);
            }
            Stage::Asking if self.is_elected(cx) => {
                cx.out.push(Effect::Log(Note::ElectionWon(self.election.epoch)));
                self.replace_master(&master, cx);
            }
            // The repetition has ended while this node could not replace its master.
            Stage::Asking if !self.election.repeats && self.is_asking_in_current_epoch() => {
                self.repeat_requests_later(cx);
            }
            _ => {}
        }
    }

    /// Whether this node asks for votes at once, and tells the voters not to check that its master is
    /// FAIL. Redis does so at any stage of a manual failover. So a replica that still lacks writes can
    /// go ahead of a better one, and be elected by voters for which its master is up.
    fn is_wanted_by_operator(&self, cx: &StepContext<'_>) -> bool {
        match cx.config.rules.old_votes_count {
            true => self.manual != ManualFailover::None,
            false => self.manual == ManualFailover::Ready,
        }
    }

    /// Whether this node has asked for votes, and no later epoch has begun.
    fn is_asking_in_current_epoch(&self) -> bool {
        self.election.stage == Stage::Asking && self.election.epoch == self.current_epoch
    }

    /// Whether this node may still win the election in which it has asked for votes: the epoch is the
    /// current one, and no master has taken it.
    pub(crate) fn may_still_be_elected(&self) -> bool {
        let has_epoch = |p: &crate::Peer| p.is_master() && p.config_epoch >= self.election.epoch;
        self.is_asking_in_current_epoch() && !self.peers.iter().any(has_epoch)
    }

    /// Whether the config epoch of the master is not below the epoch of the election. The other
    /// nodes would then ignore the claims of its replacement.
    fn is_outrun_by(&self, master: &NodeId, cx: &StepContext<'_>) -> bool {
        let theirs = self.peer(master).map_or(Epoch::ZERO, |p| p.config_epoch);
        !cx.config.rules.old_votes_count && theirs >= self.election.epoch
    }

    /// Returns the master that this node may replace. It must be FAIL, and the data of this node
    /// must not be too old, unless a manual failover is ready.
    fn master_to_replace(&self, cx: &StepContext<'_>) -> Option<NodeId> {
        let me = self.myself();
        let master = self.peer(&me.master.filter(|_| me.is_replica())?)?;
        let may = self.may_be_candidate(cx.config) && master.is_fail();
        let is_replaceable =
            self.is_replaceable(master, &cx.config.rules) && self.views_allow_election(master);
        ((may || self.manual == ManualFailover::Ready) && is_replaceable).then_some(master.id)
    }

    /// Whether the directives and the data of this node allow an automatic failover.
    fn may_be_candidate(&self, config: &crate::Config) -> bool {
        !config.replica_no_failover && (!self.outdated || self.stands_without_data)
    }

    /// Whether this node would ask for votes, if its data or a directive did not forbid it.
    pub(crate) fn is_held_back(&self, config: &crate::Config) -> bool {
        let has_failed =
            |id: NodeId| self.peer(&id).is_some_and(|p| p.is_fail() && self.is_replaceable(p, &config.rules));
        !self.may_be_candidate(config)
            && self.shard_view().is_none()
            && self.myself().master.is_some_and(has_failed)
    }

    /// Returns how many replicas ask for votes before this one. These are the replicas of the same
    /// master with newer data, unless the master has refused their offset. With `ranks_are_unique`,
    /// names decide between replicas with equal data, and replicas that are FAIL do not count. Each
    /// other FAIL master with a smaller name counts too: its replica goes first, so that two candidates
    /// do not split the votes of one epoch. `names_break_ties` is the first of these three rules alone.
    fn rank(&self, master: &NodeId, rules: &crate::Rules) -> u16 {
        let me = self.myself();
        let siblings = self.siblings(master).filter(|p| !p.flags.any(crate::Flags::NOFAILOVER));
        let siblings = siblings.filter(|p| !self.is_false_offset(&p.id, p.offset));
        if !rules.ranks_are_unique() {
            let wins_tie = |p: &crate::Peer| rules.names_break_ties && p.offset == me.offset && p.id < me.id;
            return siblings.filter(|p| p.offset > me.offset || wins_tie(p)).count() as u16;
        }
        let first = siblings.filter(|p| !p.is_fail() && (p.offset, me.id) > (me.offset, p.id)).count();
        let others = self.peers.iter().filter(|p| p.is_fail() && p.is_voting() && p.id < *master).count();
        (first + others) as u16
    }

    fn siblings(&self, master: &NodeId) -> impl Iterator<Item = &crate::Peer> {
        self.peers.iter().filter(move |p| p.id != self.me && p.is_replica() && p.master == Some(*master))
    }

    /// Begins the delay before the request for votes, and tells the other replicas how much data
    /// this one has.
    fn delay_election(&mut self, master: &NodeId, cx: &mut StepContext<'_>) {
        let rank = self.rank(master, &cx.config.rules);
        self.election.votes.clear();
        (self.election.stage, self.election.rank) = (Stage::Delayed, rank);
        let delay = match self.is_best_candidate(&cx.config.rules) {
            true => Delay::Ranks(0),
            false => self.election.delay(&cx.config.rules),
        };
        self.arm(Timer::ElectionDelay, delay, cx.out);
        cx.out.push(Effect::Log(Note::ElectionDelayed { rank, offset: self.myself().offset }));
        let siblings: Vec<NodeId> = self.siblings(master).map(|p| p.id).collect();
        for id in siblings {
            let message = self.heartbeat(Heartbeat::Pong, Some(id), Dice::Least, cx.config);
            cx.out.push(Effect::Send { to: To::Outbound(id), message });
        }
    }

    /// Ends the stage of the election whose timer has run out.
    pub(crate) fn election_timer(&mut self, timer: Timer, cx: &mut StepContext<'_>) {
        if self.election.stage.ends_by() != Some(timer) {
            return;
        }
        match timer {
            Timer::ElectionDelay => {
                // Replicas that have newer data, as is known by now, go first.
                let master = self.myself().master;
                let rank =
                    master.map_or(0, |master| self.rank(&master, &cx.config.rules)).max(self.election.rank);
                let later = rank - self.election.rank;
                self.election.rank = rank;
                if later > 0 {
                    let delay = Election::further_delay(later, &cx.config.rules);
                    return self.arm(Timer::ElectionDelay, delay, cx.out);
                }
                self.election.stage = Stage::Due;
                self.arm(Timer::ElectionTimeout, Delay::ElectionTimeout, cx.out);
            }
            Timer::ElectionTimeout => {
                cx.out.push(Effect::Log(Note::ElectionExpired(self.election.epoch)));
                self.stop_asking(cx);
                self.election.stage = Stage::Over;
                self.arm(Timer::ElectionRetry, Delay::ElectionTimeout, cx.out);
            }
            _ => self.election.stage = Stage::None,
        }
    }

    /// Asks all other nodes for their votes in a new epoch.
    fn ask_for_votes(&mut self, cx: &mut StepContext<'_>) {
        let Some(next) = self.election_epoch(&cx.config.rules) else { return };
        self.promises_all(cx.out);
        self.current_epoch = next;
        (self.election.stage, self.election.epoch) = (Stage::Asking, next);
        self.save_fsync();
        self.todo.update_state = true;
        cx.out.push(Effect::Log(Note::ElectionStarted(next)));
        self.send_vote_requests(cx);
        self.repeat_requests_later(cx);
    }

    fn repeat_requests_later(&mut self, cx: &mut StepContext<'_>) {
        if cx.config.rules.vote_requests_repeat() {
            self.election.repeats = true;
            self.arm(Timer::AskForVotesAgain, Delay::AskAgain, cx.out);
        }
    }

    fn send_vote_requests(&self, cx: &mut StepContext<'_>) {
        let force_ack = self.is_wanted_by_operator(cx) || self.is_best_candidate(&cx.config.rules);
        let mut header = Header { force_ack, ..self.header(cx.config) };
        header.config_epoch = header.config_epoch.max(self.epoch_of_handed_slots());
        for p in self.peers.iter().filter(|p| p.id != self.me && !p.in_handshake()) {
            if self.election.votes.binary_search(&p.id).is_err() {
                let message = Box::new(Message { header: header.clone(), body: Body::AuthRequest });
                cx.out.push(Effect::Send { to: To::Outbound(p.id), message });
            }
        }
    }

    /// Repeats the request to the nodes that have not voted: they may not have known that the
    /// master is FAIL. The repetition ends when the current epoch has grown, because their votes
    /// would not count then.
    pub(crate) fn ask_again(&mut self, cx: &mut StepContext<'_>) {
        let goes_on = self.is_asking_in_current_epoch();
        if !self.election.repeats || !goes_on || self.master_to_replace(cx).is_none() {
            self.election.repeats = false;
            return;
        }
        self.send_vote_requests(cx);
        self.arm(Timer::AskForVotesAgain, Delay::AskAgain, cx.out);
    }

    /// Handles a replica's request for this node's vote. If it is refused, the log says why. The
    /// replica gets no answer, except for an UPDATE under `denial_sends_update`. With
    /// `votes_repeat`, a replica may ask again in the same epoch, because the vote was lost.
    /// It then gets the vote again.
    ///
    /// - **Source**: `clusterSendFailoverAuthIfNeeded` (7.0:3335)
    /// - **Switches**: `denial_sends_update`, `votes_repeat`, `second_vote_waits`,
    ///   `starting_masters_vote`
    /// - **Worlds**: `failover-old-epoch`, `hardened-old-epoch`, `hardened-lost-vote`,
    ///   `valkey-two-replicas`
    /// - **Seeded faults**: `VotesWithoutFail` (S34)
    pub(crate) fn vote_asked(&mut self, candidate: &NodeId, header: &Header, cx: &mut StepContext<'_>) {
        let is_starting = self.startup_hold && !self.state_ok;
        if !self.myself().is_voting()
            || is_starting && !cx.config.rules.starting_masters_vote
            || self.view_refuses_vote(header)
        {
            return;
        }
        if self.doubts_slotless_claim(candidate, header, &cx.config.rules) {
            return self.tell_masters_slots(*candidate, header, cx);
        }
        if self.votes_again(candidate, header.current_epoch) {
            return self.send_vote(*candidate, cx);
        }
        let master = match self.master_voted_about(candidate, header, cx) {
            Ok(master) => master,
            Err(why) => {
                cx.out.push(Effect::Log(Note::VoteDenied { candidate: *candidate, why }));
                if let (Denial::OutdatedSlots { slot, .. }, true) = (why, cx.config.rules.denial_sends_update)
                    && let Some(owner) = self.owner_index(crate::Slot::new(slot))
                {
                    self.send_update(owner, *candidate, cx);
                }
                return;
            }
        };
        self.promises_all(cx.out);
        self.last_vote_epoch = self.current_epoch;
        self.voted_for = cx.config.rules.votes_repeat().then_some(*candidate);
        if cx.config.rules.second_vote_waits {
            self.voted_about.insert(master);
            self.arm(Timer::VoteExpires(master), Delay::VoteValidity, cx.out);
        }
        if cx.config.rules.votes_are_durable && !mutation!(cx.config, VoteIsNotDurable) {
            self.save_fsync();
        }
        cx.out.push(Effect::Log(Note::Voted { candidate: *candidate, epoch: self.current_epoch }));
        if mutation!(cx.config, SendsVoteTwice) {
            self.send_vote(*candidate, cx);
        }
        self.send_vote(*candidate, cx);
    }

    fn send_vote(&self, candidate: NodeId, cx: &mut StepContext<'_>) {
        let message = Box::new(Message { header: self.header(cx.config), body: Body::AuthAck });
        cx.out.push(Effect::Send { to: To::Outbound(candidate), message });
    }

    /// Whether this node has voted for a replica in the epoch `asked`, and would send it this vote
    /// again. After a restart the node knows only the epoch of its last vote, and refuses.
    pub(crate) fn votes_again(&self, candidate: &NodeId, asked: Epoch) -> bool {
        let is_last = asked == self.current_epoch && asked == self.last_vote_epoch;
        is_last && self.voted_for == Some(*candidate)
    }

    /// Forgets which replica this node has voted for, as soon as that replica can't use the vote any
    /// more: it is a master, or the epoch is over.
    pub(crate) fn forget_old_vote(&mut self) {
        let is_over = self.last_vote_epoch != self.current_epoch;
        let uses = |id: &NodeId| !is_over && self.peer(id).is_some_and(|p| p.is_replica());
        self.voted_for = self.voted_for.filter(uses);
    }

    /// Returns the master that a candidate wants to replace, or the reason to refuse the vote.
    fn master_voted_about(
        &self,
        candidate: &NodeId,
        header: &Header,
        cx: &StepContext<'_>,
    ) -> Result<NodeId, Denial> {
        let (asked, current) = (header.current_epoch, self.current_epoch);
        if asked < current {
            return Err(Denial::OldEpoch { asked, current });
        }
        if self.last_vote_epoch == current && !mutation!(cx.config, VotesTwice) {
            return Err(Denial::HasVoted(current));
        }
        let replica = self.peer(candidate).filter(|p| p.is_replica()).ok_or(Denial::IsMaster)?;
        let master = replica.master.ok_or(Denial::UnknownMaster)?;
        let forced = header.force_ack || mutation!(cx.config, VotesWithoutFail);
        if !forced && !self.peer(&master).is_some_and(|m| m.is_fail()) {
            return Err(Denial::MasterIsUp);
        }
        if cx.config.rules.second_vote_waits && self.voted_about.contains(&master) {
            return Err(Denial::VotedAboutMaster);
        }
        let asked = header.config_epoch;
        let known = header.slots.iter().filter(|s| s.index() < self.owners.len());
        let claimed = known.filter(|s| !self.unclaimed(*s));
        let mut newer = claimed.filter_map(|slot| Some((slot, self.owner(slot)?.config_epoch)));
        match newer.find(|(_, owner)| *owner > asked) {
            Some((slot, owner)) => Err(Denial::OutdatedSlots { slot: slot.into(), owner, asked }),
            None => Ok(master),
        }
    }

    /// Makes this node a master, with the slots of the master that it has followed.
    pub(crate) fn replace_master(&mut self, master: &NodeId, cx: &mut StepContext<'_>) {
        self.promises_all(cx.out);
        let (me, epoch) = (self.my_index(), self.election.epoch);
        self.set_node_as_master(me);
        self.replaced_by = None;
        cx.out.push(Effect::Replicate(None));
        let own = self.peer_at(me);
        own.config_epoch = own.config_epoch.max(epoch);
        let slots = self.peer(master).map(|p| p.slots.clone());
        self.replaced_slotless =
            cx.config.rules.slotless_shards_follow && slots.as_ref().is_some_and(|slots| slots.is_empty());
        let left = usize::from(mutation!(cx.config, TakesNotAllSlots));
        for slot in slots.iter().flat_map(|slots| slots.iter()).skip(left) {
            // The master has given this slot away.
            if cx.config.rules.replicas_know_open_slots && self.not_claiming.contains(slot) {
                continue;
            }
            self.del_slot(slot, cx);
            self.bind(slot, me);
            if self.importing.contains_key(&slot) {
                self.set_importing(slot, None);
            }
        }
        self.take_announced_slots(master, cx);
        self.end_manual_failover(cx);
        self.leave_election(cx);
        self.apply_handovers(cx);
        if cx.config.rules.promotion_checks_keys {
            self.check_foreign_keys(cx);
        }
        self.save_fsync();
        self.todo.update_state = true;
        self.routes_changed();
        self.broadcast_pong(Dice::Least, cx);
    }

    fn stop_asking(&mut self, cx: &mut StepContext<'_>) {
        if core::mem::take(&mut self.election.repeats) {
            cx.out.push(Effect::Cancel(Timer::AskForVotesAgain));
        }
    }

    /// Forgets the election. Its votes can't count again.
    pub(crate) fn end_election(&mut self, cx: &mut StepContext<'_>) {
        self.stop_asking(cx);
        if let Some(timer) = self.election.stage.ends_by() {
            cx.out.push(Effect::Cancel(timer));
        }
        self.election = Election::default();
    }
}

mod count;
mod fast_path;
mod reset;
mod slotless;
#[cfg(test)]
mod tests;
