//! Manual failover: an operator tells a replica to replace its master, although the master is up.
//!
//! The replica asks its master to stop all writes. The master announces how much data it had
//! written then. As soon as the replica has all of it, the replica asks for votes. So no
//! acknowledged write is lost. With FORCE the replica asks for votes at once.
//!
//! - **Source**: the command FAILOVER (7.0:5784), `clusterHandleManualFailover` (7.0:3914),
//!   `manualFailoverCheckTimeout` (7.0:3905), `resetManualFailover` (7.0:3892), the message MFSTART
//!   (7.0:2584)
//! - **Switches**: `votes_wait_after_takeover`, `pause_requests_repeat`, `new_shard_needs_data`,
//!   `old_votes_count`
//! - **Worlds**: `failover-manual`, `failover-there-and-back`, `hardened-there-and-back`,
//!   `failover-force`, `failover-takeover`, `failover-plain`, `failover-twice`, `failover-pending`,
//!   `hardened-pending`, `hardened-three-failovers`
//! - **Seeded faults**: `StartsBehind` (S6)

use crate::config::Config;
use crate::effect::{Effect, To};
use crate::input::{Delay, Dice, Timer};
use crate::message::{Body, Header, Heartbeat, Message};
use crate::note::Note;
use crate::protocol::step::{StepContext, mutation};
use crate::rules::Rules;
pub use crate::state::ManualFailover;
use crate::state::NodeState;
use crate::types::id::NodeId;
use crate::vocabulary::command::Failover;

/// The error with which a master refuses to change its slots while a replica is about to replace
/// it, without `-ERR `.
pub const BEING_REPLACED: &str =
    "A replica is about to replace this master, so its slots can't change now. Try again in a few seconds";

impl NodeState {
    /// The part that this node plays in a manual failover.
    pub fn manual_failover(&self) -> ManualFailover {
        self.manual
    }

    /// Whether this node is a replica in a manual failover.
    pub fn is_taking_over(&self) -> bool {
        matches!(self.manual, ManualFailover::Asked | ManualFailover::CatchingUp(_) | ManualFailover::Ready)
    }

    /// The replica that waits for this master's offset.
    pub(crate) fn successor(&self) -> Option<NodeId> {
        if let ManualFailover::Stopped(replica) = self.manual { Some(replica) } else { None }
    }

    /// The node with which this one has to exchange messages during a manual failover: the replica
    /// that waits for this master's offset, or the master that has not answered this replica yet.
    /// The shell pings it at each cron.
    pub fn failover_partner(&self, rules: &Rules) -> Option<NodeId> {
        match self.manual {
            ManualFailover::Stopped(replica) => Some(replica),
            ManualFailover::Asked if rules.pause_requests_repeat() => self.myself().master,
            _ => None,
        }
    }

    /// Executes CLUSTER FAILOVER at a replica.
    pub(crate) fn fail_over(&mut self, how: Failover, cx: &mut StepContext<'_>) -> Result<(), Box<str>> {
        if self.is_master() {
            return Err("You should send CLUSTER FAILOVER to a replica".into());
        }
        let Some(master) = self.myself().master.and_then(|id| self.peer(&id)) else {
            return Err("I'm a replica but my master is unknown to me".into());
        };
        let (master, is_fail) = (master.id, master.is_fail());
        if matches!(how, Failover::Agreed { connected } if is_fail || !connected) {
            return Err("Master is down or failed, please use CLUSTER FAILOVER FORCE".into());
        }
        self.end_manual_failover(cx);
        match how {
            Failover::Agreed { .. } => {
                self.begin_manual_failover(ManualFailover::Asked, cx);
                self.ask_to_stop_writes(master, cx);
            }
            Failover::Force => self.begin_manual_failover(ManualFailover::Ready, cx),
            Failover::Takeover => {
                cx.out.push(Effect::Log(Note::TakesOver));
                self.bump_epoch(cx.config);
                self.replace_master(&master, cx);
            }
        }
        Ok(())
    }

    fn ask_to_stop_writes(&self, master: NodeId, cx: &mut StepContext<'_>) {
        let message = Box::new(Message { header: self.header(cx.config), body: Body::ManualFailoverStart });
        cx.out.push(Effect::Send { to: To::Outbound(master), message });
    }

    /// Asks my master again to stop all writes, if it has not answered and `pinged` is this master.
    /// The earlier request may have been lost. Or the master did not know yet that this node is its
    /// replica; the PING ahead of this request has told it so.
    pub(crate) fn ask_again_to_stop_writes(&self, pinged: &NodeId, cx: &mut StepContext<'_>) {
        let is_asked = self.manual == ManualFailover::Asked;
        if is_asked && self.failover_partner(&cx.config.rules) == Some(*pinged) {
            self.ask_to_stop_writes(*pinged, cx);
        }
    }

    fn begin_manual_failover(&mut self, part: ManualFailover, cx: &mut StepContext<'_>) {
        // An earlier election that failed must not delay this failover. One that may still be won
        // goes on, because its voters would refuse a second vote for two node timeouts.
        if !cx.config.rules.old_votes_count && !self.may_still_be_elected() {
            self.end_election(cx);
        }
        if part == ManualFailover::Ready {
            self.yield_to_manual_failover(cx);
        }
        self.manual = part;
        self.arm(Timer::ManualFailoverEnds, Delay::ManualFailover, cx.out);
        cx.out.push(Effect::Log(Note::ManualFailover { forced: part == ManualFailover::Ready }));
    }

    /// Ends a manual failover, successful or not. A master lets its clients write again.
    pub(crate) fn end_manual_failover(&mut self, cx: &mut StepContext<'_>) {
        match core::mem::take(&mut self.manual) {
            ManualFailover::None => return,
            ManualFailover::Stopped(_) => cx.out.push(Effect::StopWrites(false)),
            _ => {}
        }
        cx.out.push(Effect::Cancel(Timer::ManualFailoverEnds));
    }

    /// Stops all writes, because a replica has asked for it and wants to replace this node.
    pub(crate) fn failover_asked(&mut self, replica: &NodeId, cx: &mut StepContext<'_>) {
        if !self.is_master() || self.peer(replica).is_none_or(|p| p.master != Some(self.me)) {
            return;
        }
        self.end_manual_failover(cx);
        self.manual = ManualFailover::Stopped(*replica);
        self.arm(Timer::ManualFailoverEnds, Delay::ManualFailover, cx.out);
        cx.out.push(Effect::StopWrites(true));
        cx.out.push(Effect::Log(Note::FailoverAsked(*replica)));
        let message = self.heartbeat(Heartbeat::Ping, Some(*replica), Dice::Least, cx.config);
        cx.out.push(Effect::Send { to: To::SameLink, message });
    }

    /// Whether this master holds reads of keys, because it has stopped all writes for a replica. It hears of
    /// the election only after that replica may have acknowledged a write.
    ///
    /// - **Source**: none, Redis pauses only writes
    /// - **Switches**: `stopped_master_holds_reads`
    /// - **Worlds**: `hardened-manual-reads`
    /// - **Seeded faults**: `ReadsWhileStopped` (S21)
    pub fn holds_reads(&self, config: &Config) -> bool {
        config.rules.stopped_master_holds_reads
            && self.successor().is_some()
            && !mutation!(config, ReadsWhileStopped)
    }

    /// Refuses to change slots while a replica is about to replace this node. The replica takes the
    /// slots that it knows of, and would not hear of a new one in time. This node would stay master
    /// of the new slot, and the shard would have two masters.
    ///
    /// - **Source**: none, Redis has no such rule
    /// - **Switches**: `stopped_master_keeps_slots`
    /// - **Worlds**: `failover-late-slot`, `hardened-late-slot`
    pub(crate) fn may_change_slots(&self, cx: &StepContext<'_>) -> Result<(), Box<str>> {
        let is_stopped = matches!(self.manual, ManualFailover::Stopped(_));
        match is_stopped && cx.config.rules.stopped_master_keeps_slots {
            true => Err(BEING_REPLACED.into()),
            false => Ok(()),
        }
    }

    /// Returns the replica that has replaced the master of my shard. It may have left that master a slot
    /// that has moved, during the failover or while I was away. Then the owner of that slot takes the last
    /// one, and I must still follow the successor: it needs a replica, and I have its data.
    ///
    /// - **Source**: none, Redis 7.0 follows the node that takes the last slot
    /// - **Switches**: `stopped_master_stays_in_shard`
    /// - **Worlds**: `failover-source-leaves`, `hardened-source-leaves`
    /// - **Seeded faults**: `ForgetsSuccessor` (prove)
    pub(crate) fn own_successor(&mut self, cx: &StepContext<'_>) -> Option<NodeId> {
        let has_taken_over = |id: &NodeId| self.peer(id).is_some_and(|p| p.is_voting());
        let stays = cx.config.rules.stopped_master_stays_in_shard;
        let successor =
            self.successor().into_iter().chain(self.replaced_by).find(|id| stays && has_taken_over(id));
        let successor = successor.or_else(|| self.successor_in_handover())?;
        // My data belongs to its shard.
        self.scratch.successor = Some(successor);
        Some(successor)
    }

    /// Notes the offset at which my master has stopped all writes.
    pub(crate) fn master_stopped(&mut self, sender: &NodeId, header: &Header) {
        let is_mine = self.myself().is_replica() && self.myself().master == Some(*sender);
        if header.paused && is_mine && self.manual == ManualFailover::Asked {
            self.manual = ManualFailover::CatchingUp(header.offset);
        }
    }

    /// Notes whether this replica has all data of its master, which has stopped all writes.
    pub(crate) fn go_on_with_manual_failover(&mut self, cx: &mut StepContext<'_>) {
        let ManualFailover::CatchingUp(needed) = self.manual else { return };
        let offset = self.myself().offset;
        let has_all = match cx.config.rules.new_shard_needs_data {
            // A master that loses a slot meanwhile still writes to its stream.
            true => offset >= needed && !self.outdated,
            // A greater offset may be that of another shard.
            false => offset == needed,
        };
        if has_all || mutation!(cx.config, StartsBehind) {
            self.yield_to_manual_failover(cx);
            self.manual = ManualFailover::Ready;
            cx.out.push(Effect::Log(Note::CaughtUp));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Address, Command, Effects, Epoch, Flags, Input, Link, NoKeys, Peer, Receipt, Slot, SlotSet};

    const MASTER: u128 = 1;
    const REPLICA: u128 = 2;
    /// Another master.
    const OTHER: u128 = 3;

    fn id(n: u128) -> NodeId {
        NodeId::from_seed(n)
    }

    /// A master with the slots 0 to 3.
    struct Master {
        config: Config,
        state: NodeState,
    }

    impl Master {
        fn new() -> Self {
            let config = Config { slots: 4, rules: Rules::hardened(), ..Config::default() };
            let mut state = NodeState::new(id(MASTER), &config);
            let mut replica = Peer::new(id(REPLICA), Address::default(), Flags::REPLICA, config.slots);
            replica.master = Some(id(MASTER));
            state.insert_peer(replica);
            state.insert_peer(Peer::new(id(OTHER), Address::default(), Flags::MASTER, config.slots));
            let me = state.index(&id(MASTER)).expect("known");
            (0..config.slots).for_each(|slot| state.bind(Slot::new(slot), me));
            Self { config, state }
        }

        fn step(&mut self, input: Input) -> Vec<Effect> {
            let mut out = Effects::new();
            self.state.step(&self.config, input, &NoKeys, &mut out);
            out.0
        }

        fn hears(&mut self, sender: u128, header: Header, body: Body) -> Vec<Effect> {
            let message = Box::new(Message { header: Header { sender: id(sender), ..header }, body });
            let (link, receipt) = (Link::Inbound(None), Receipt::default());
            self.step(Input::Receive { link, message, receipt, dice: Dice::Least })
        }

        /// Hears that a node has these slots, at an epoch that is greater than mine.
        fn loses(&mut self, sender: u128, slots: &[u16]) -> Vec<Effect> {
            let mut header = self.state.header(&self.config);
            (header.config_epoch, header.slots) = (Epoch(5), SlotSet::new(self.config.slots));
            for &slot in slots {
                header.slots.insert(Slot::new(slot));
            }
            let body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
            self.hears(sender, header, body)
        }

        fn stops(&mut self) {
            let header = self.state.header(&self.config);
            let out = self.hears(REPLICA, header, Body::ManualFailoverStart);
            assert!(out.contains(&Effect::StopWrites(true)));
            assert!(!out.contains(&Effect::TellReplicas));
        }
    }

    #[test]
    fn a_master_that_is_being_replaced_reports_no_slots() {
        let mut master = Master::new();
        assert!(master.loses(OTHER, &[0]).contains(&Effect::TellReplicas));
        master.stops();
        assert!(!master.loses(OTHER, &[0, 1]).contains(&Effect::TellReplicas));
        assert!(!master.step(Input::ReplicaJoined).contains(&Effect::TellReplicas));
        // The replica may repeat its request.
        master.stops();
        let out = master.loses(REPLICA, &[2, 3]);
        assert!(out.contains(&Effect::Replicate(Some(id(REPLICA)))));
        assert!(!out.contains(&Effect::TellReplicas));
    }

    #[test]
    fn a_master_that_was_not_replaced_reports_its_slots_later() {
        let forget = Command::Forget(Ok(id(REPLICA)));
        for end in
            [Input::Timer(Timer::ManualFailoverEnds), Input::Command { command: forget, dice: Dice::Least }]
        {
            let mut master = Master::new();
            master.stops();
            master.loses(OTHER, &[0]);
            let out = master.step(end);
            assert!(out.contains(&Effect::StopWrites(false)));
            assert!(out.contains(&Effect::TellReplicas));
        }
    }

    #[test]
    fn a_replica_repeats_its_request_until_the_master_answers() {
        for (rules, repeated) in [(Rules::redis_7_0(), 0), (Rules::hardened(), 1)] {
            let config = Config { slots: 4, rules, ..Config::default() };
            let mut state = NodeState::new(id(REPLICA), &config);
            for n in [MASTER, OTHER] {
                state.insert_peer(Peer::new(id(n), Address::default(), Flags::MASTER, config.slots));
            }
            let me = state.myself_mut();
            (me.flags, me.master) = (Flags::MYSELF.with(Flags::REPLICA), Some(id(MASTER)));
            // Returns how often this step asks a node to stop all writes.
            let mut requests = |input: Input| {
                let mut out = Effects::new();
                state.step(&config, input, &NoKeys, &mut out);
                let messages = out.0.into_iter().filter_map(|effect| match effect {
                    Effect::Send { message, .. } => Some(message.body),
                    _ => None,
                });
                messages.filter(|body| *body == Body::ManualFailoverStart).count()
            };
            let command = Command::Failover(Failover::Agreed { connected: true });
            assert_eq!(requests(Input::Command { command, dice: Dice::Least }), 1);
            let ping = |to: u128| Input::HeartbeatDue { to: id(to), dice: Dice::Least };
            assert_eq!([OTHER, MASTER].map(|to| requests(ping(to))), [0, repeated]);
            let header = Header { paused: true, ..NodeState::new(id(MASTER), &config).header(&config) };
            let body = Body::Heartbeat { kind: Heartbeat::Ping, gossip: Vec::new(), hostname: None };
            let (message, link) = (Box::new(Message { header, body }), Link::Inbound(None));
            requests(Input::Receive { link, message, receipt: Receipt::default(), dice: Dice::Least });
            assert_eq!(requests(ping(MASTER)), 0);
        }
    }
}
