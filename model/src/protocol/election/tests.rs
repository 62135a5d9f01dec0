//! Elections among nodes that send wrong messages: which votes count, and which replica gets one.

use crate::vocabulary::command::Failover;
use crate::{
    Address, Body, Command, Config, Denial, Dice, Effect, Effects, ElectionStage, Epoch, Flags, Header,
    Heartbeat, Input, Link, Message, NoKeys, NodeId, NodeState, Note, Peer, Receipt, Rules, Slot, SlotSet,
    Timer, Validity,
};

const SLOTS: u16 = 3;
const MASTER: u128 = 1;
const VOTERS: [u128; 2] = [2, 3];
/// A master without slots.
const EMPTY: u128 = 4;
const REPLICA: u128 = 5;

fn id(n: u128) -> NodeId {
    NodeId::from_seed(n)
}

struct Node {
    config: Config,
    state: NodeState,
}

impl Node {
    /// A node that knows three masters with a slot each, one without, and a replica of the first,
    /// which is FAIL. Every epoch is 3.
    fn new(me: u128, rules: Rules) -> Self {
        let config = Config { slots: SLOTS, rules, ..Config::default() };
        let mut state = NodeState::new(id(me), &config);
        for n in [MASTER, 2, 3, EMPTY, REPLICA].into_iter().filter(|n| *n != me) {
            state.insert_peer(Peer::new(id(n), Address::default(), Flags::MASTER, SLOTS));
        }
        for (slot, owner) in [(0, MASTER), (1, 2), (2, 3)] {
            let at = state.index(&id(owner)).expect("known");
            state.bind(Slot::new(slot), at);
        }
        let replica = state.peer_mut(&id(REPLICA)).expect("known");
        replica.flags = replica.flags.without(Flags::MASTER).with(Flags::REPLICA);
        replica.master = Some(id(MASTER));
        let master = state.peer_mut(&id(MASTER)).expect("known");
        master.flags = master.flags.with(Flags::FAIL);
        state.current_epoch = Epoch(3);
        state.size = 3;
        Self { config, state }
    }

    /// A replica that has just asked for votes in epoch 4.
    fn candidate(rules: Rules) -> Self {
        let mut node = Self::new(REPLICA, rules);
        node.step(Input::BeforeSleep);
        node.step(Input::Timer(Timer::ElectionDelay));
        assert_eq!((node.state.election().stage, node.state.current_epoch().0), (ElectionStage::Asking, 4));
        node
    }

    fn step(&mut self, input: Input) -> Effects {
        let mut out = Effects::new();
        self.state.step(&self.config, input, &NoKeys, &mut out);
        out
    }

    fn hears(&mut self, sender: u128, change: impl FnOnce(&mut Header), body: Body) -> Effects {
        let mut header = self.state.header(&self.config);
        (header.sender, header.master, header.slots) = (id(sender), None, SlotSet::new(SLOTS));
        change(&mut header);
        let (message, link) = (Box::new(Message { header, body }), Link::Inbound(None));
        self.step(Input::Receive { link, message, receipt: Receipt::default(), dice: Dice::Least })
    }

    /// Receives a vote, and returns whether this node is a master then.
    fn is_elected_by(&mut self, voter: u128, epoch: u64) -> bool {
        self.hears(voter, |header| header.current_epoch = Epoch(epoch), Body::AuthAck);
        self.state.myself().is_master()
    }

    /// Receives a request for a vote in epoch 4. Returns the reason if this node refuses.
    fn denies(&mut self, candidate: u128, change: impl FnOnce(&mut Header)) -> Option<Denial> {
        let asked = |header: &mut Header| {
            header.current_epoch = Epoch(4);
            header.slots.insert(Slot::new(0));
            change(header);
        };
        let out = self.hears(candidate, asked, Body::AuthRequest);
        let votes =
            out.0.iter().any(|e| matches!(e, Effect::Send { message, .. } if message.body == Body::AuthAck));
        let why = out.0.iter().find_map(|e| match e {
            Effect::Log(Note::VoteDenied { why, .. }) => Some(*why),
            _ => None,
        });
        assert_eq!(votes, why.is_none(), "a vote, or a reason");
        why
    }
}

#[test]
fn a_majority_of_distinct_voters_elects() {
    let mut node = Node::candidate(Rules::hardened());
    assert!(!node.is_elected_by(VOTERS[0], 4));
    assert!(!node.is_elected_by(VOTERS[0], 4), "one that votes twice counts once");
    assert!(node.is_elected_by(VOTERS[1], 4));
    let mut node = Node::candidate(Rules::redis_7_0());
    assert!(!node.is_elected_by(VOTERS[0], 4));
    assert!(node.is_elected_by(VOTERS[0], 4), "Redis counts it twice");
}

/// Two nodes follow each other, because this replica has heard of only one of their new roles. One of
/// them is a master, and its vote is missing.
#[test]
fn one_of_two_nodes_that_follow_each_other_counts_as_a_voter() {
    for former_owners_count in [false, true] {
        let mut node = Node::candidate(Rules { former_owners_count, ..Rules::hardened() });
        for (slot, n, master) in [(1, VOTERS[0], VOTERS[1]), (2, VOTERS[1], VOTERS[0])] {
            node.state.unbind(Slot::new(slot));
            let peer = node.state.peer_mut(&id(n)).expect("known");
            (peer.flags, peer.master) = (Flags::REPLICA, Some(id(master)));
        }
        assert_eq!(node.is_elected_by(MASTER, 4), !former_owners_count);
    }
}

#[test]
fn votes_that_mean_nothing_do_not_count() {
    let mut node = Node::candidate(Rules::hardened());
    assert!(!node.is_elected_by(VOTERS[0], 4));
    for (voter, epoch, who) in [
        (VOTERS[1], 3, "a vote of an earlier epoch"),
        (VOTERS[1], 5, "a vote of an epoch that has not begun here"),
        (EMPTY, 4, "a master without slots"),
        (REPLICA, 4, "a node with my own name"),
        (99, 4, "a stranger"),
    ] {
        assert!(!node.is_elected_by(voter, epoch), "{who}");
    }
}

/// The log names each vote that does not count, with the reason.
#[test]
fn a_wrong_vote_is_named() {
    let mut node = Node::candidate(Rules::hardened());
    let mut ignored = |voter: u128, epoch: u64| {
        let out = node.hears(voter, |header| header.current_epoch = Epoch(epoch), Body::AuthAck);
        out.0.into_iter().find_map(|e| match e {
            Effect::Log(note @ Note::VoteIgnored { .. }) => Some(note.to_string()),
            _ => None,
        })
    };
    assert_eq!(ignored(VOTERS[0], 4), None);
    for (voter, epoch, why) in [
        (VOTERS[0], 4, "it has voted already"),
        (VOTERS[1], 3, "it is for epoch 3, and I have asked in epoch 4"),
        (EMPTY, 4, "it is not a master with slots"),
    ] {
        assert_eq!(ignored(voter, epoch), Some(format!("The vote of {} does not count: {why}", id(voter))));
    }
}

/// A replica that claims more data than there can be, when its master can no longer refuse that,
/// delays the others by one rank only.
#[test]
fn an_offset_from_the_future_does_not_stop_an_election() {
    for rules in [Rules::redis_7_0(), Rules::hardened()] {
        let mut node = Node::new(REPLICA, rules);
        let sibling = node.state.peer_mut(&id(EMPTY)).expect("known");
        sibling.flags = sibling.flags.without(Flags::MASTER).with(Flags::REPLICA);
        (sibling.master, sibling.offset) = (Some(id(MASTER)), u64::MAX);
        node.step(Input::BeforeSleep);
        assert_eq!(node.state.election().rank, 1);
        node.step(Input::Timer(Timer::ElectionDelay));
        assert_eq!(node.state.election().stage, ElectionStage::Asking);
        assert!(!node.is_elected_by(VOTERS[0], 4) && node.is_elected_by(VOTERS[1], 4));
    }
}

/// The master knows that an offset is false, and tells its other replicas.
#[test]
fn an_offset_that_the_master_has_refused_delays_no_election() {
    let of_liar = |node: &mut Node, offset| {
        let body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
        node.hears(EMPTY, |header| (header.master, header.offset) = (Some(id(MASTER)), offset), body).0
    };
    let mut master = Node::new(MASTER, Rules::hardened());
    master.step(Input::Replicated { offset: 50, outdated: false });
    assert!(of_liar(&mut master, 100).contains(&Effect::TellReplicas));
    assert!(!of_liar(&mut master, 200).contains(&Effect::TellReplicas), "it has told them already");
    let refusal = master.state.own_slots();
    assert!(of_liar(&mut master, 50).contains(&Effect::TellReplicas));
    for (told, own, theirs, rank) in [
        (refusal.clone(), 50, 200, 0),
        (refusal.clone(), 50, 60, 1),
        (refusal, 100, 200, 1),
        (master.state.own_slots(), 50, 200, 1),
    ] {
        let mut node = Node::new(REPLICA, Rules::hardened());
        node.config.replica_no_failover = true;
        node.step(Input::MasterSlots(told.into()));
        of_liar(&mut node, theirs);
        node.config.replica_no_failover = false;
        node.step(Input::Replicated { offset: own, outdated: false });
        assert_eq!((node.state.election().stage, node.state.election().rank), (ElectionStage::Delayed, rank));
    }
}

/// A replica whose data is too old does not ask for votes, and neither does one that must not
/// replace its master.
#[test]
fn a_replica_needs_recent_data_and_permission() {
    let begins = |no_failover: bool, outdated: bool| {
        let mut node = Node::new(REPLICA, Rules::hardened());
        node.config.replica_no_failover = no_failover;
        node.step(Input::Replicated { offset: 7, outdated });
        node.step(Input::BeforeSleep);
        node.state.election().stage == ElectionStage::Delayed
    };
    assert_eq!(
        [(false, false), (false, true), (true, false)].map(|(no, old)| begins(no, old)),
        [true, false, false]
    );
    let validity = |factor| Validity { factor, node_timeout_ms: 1_000, ping_period_ms: 10_000 };
    // One node timeout does not count, and then ten are allowed, and one PING.
    assert!(!validity(10).is_outdated(21_000) && validity(10).is_outdated(21_001));
    assert!(!validity(0).is_outdated(u64::MAX));
}

/// The replicas of two failed masters ask for votes one after the other. Otherwise they could split
/// the votes of one epoch (H34).
#[test]
fn replicas_of_two_failed_masters_take_turns() {
    let rank = |master: u128, rules: Rules| {
        let mut node = Node::new(REPLICA, rules);
        for failed in [MASTER, VOTERS[0]] {
            let peer = node.state.peer_mut(&id(failed)).expect("known");
            peer.flags = peer.flags.with(Flags::FAIL);
        }
        node.state.myself_mut().master = Some(id(master));
        node.step(Input::BeforeSleep);
        assert_eq!(node.state.election().stage, ElectionStage::Delayed);
        node.state.election().rank
    };
    let mut ranks = [MASTER, VOTERS[0]].map(|master| rank(master, Rules::hardened()));
    ranks.sort_unstable();
    assert_eq!(ranks, [0, 1]);
    assert_eq!([MASTER, VOTERS[0]].map(|master| rank(master, Rules::redis_7_0())), [0, 0]);
}

/// A replica whose rank grows during its delay waits as long as one that had this rank from the
/// start. Otherwise both could ask for votes at the same moment (H34).
#[test]
fn a_rank_that_grows_takes_as_long_as_one_that_was_known() {
    let waits = |out: Effects| {
        let delays = out.0.into_iter().filter_map(|e| match e {
            Effect::Arm { timer: Timer::ElectionDelay, delay } => Some(delay.millis(0)),
            _ => None,
        });
        delays.sum::<u64>()
    };
    for rules in [Rules::redis_7_0(), Rules::hardened()] {
        let delay = |is_known_early: bool| {
            let mut node = Node::new(REPLICA, rules);
            node.state.myself_mut().offset = 1;
            let sibling = node.state.peer_mut(&id(EMPTY)).expect("known");
            sibling.flags = sibling.flags.without(Flags::MASTER).with(Flags::REPLICA);
            (sibling.master, sibling.offset) = (Some(id(MASTER)), if is_known_early { 2 } else { 0 });
            let first = waits(node.step(Input::BeforeSleep));
            node.state.peer_mut(&id(EMPTY)).expect("known").offset = 2;
            let further = waits(node.step(Input::Timer(Timer::ElectionDelay)));
            assert_eq!((node.state.election().rank, further > 0), (1, !is_known_early));
            first + further
        };
        assert_eq!(delay(false), delay(true));
    }
}

/// A replica does not wait for one that has failed with their master. Otherwise it could ask for votes
/// at the same moment as the replica of another failed master, each time (H34).
#[test]
fn a_failed_replica_does_not_go_first() {
    let rank = |flags: Flags| {
        let mut node = Node::new(REPLICA, Rules::hardened());
        let sibling = node.state.peer_mut(&id(EMPTY)).expect("known");
        (sibling.flags, sibling.master, sibling.offset) = (flags, Some(id(MASTER)), 1);
        node.step(Input::BeforeSleep);
        assert_eq!(node.state.election().stage, ElectionStage::Delayed);
        node.state.election().rank
    };
    assert_eq!([Flags::REPLICA, Flags::REPLICA.with(Flags::FAIL)].map(rank), [1, 0]);
}

#[test]
fn a_vote_is_given_once_and_for_a_reason() {
    let voter = || Node::new(VOTERS[0], Rules::hardened());
    assert_eq!(voter().denies(REPLICA, |_| {}), None);
    assert_eq!(voter().denies(VOTERS[1], |_| {}), Some(Denial::IsMaster));
    let old = Denial::OldEpoch { asked: Epoch(2), current: Epoch(3) };
    assert_eq!(voter().denies(REPLICA, |header| header.current_epoch = Epoch(2)), Some(old));
    let mut node = voter();
    assert_eq!(node.denies(REPLICA, |_| {}), None);
    let later = |header: &mut Header| header.current_epoch = Epoch(5);
    assert_eq!(node.denies(REPLICA, later), Some(Denial::VotedAboutMaster));
    assert_eq!(node.last_vote(), 4);
    let mut node = voter();
    node.state.peer_mut(&id(MASTER)).expect("known").flags = Flags::MASTER;
    assert_eq!(node.denies(REPLICA, |_| {}), Some(Denial::MasterIsUp));
    assert_eq!(node.denies(REPLICA, |header| header.force_ack = true), None, "an operator wants it");
    let mut node = voter();
    node.state.peer_mut(&id(MASTER)).expect("known").config_epoch = Epoch(2);
    let outdated = Denial::OutdatedSlots { slot: 0, owner: Epoch(2), asked: Epoch(0) };
    assert_eq!(node.denies(REPLICA, |_| {}), Some(outdated));
    let mut node = voter();
    node.state.peer_mut(&id(REPLICA)).expect("known").master = None;
    assert_eq!(node.denies(REPLICA, |_| {}), Some(Denial::UnknownMaster));
    let mut node = Node::new(EMPTY, Rules::hardened());
    let out = node.hears(REPLICA, |header| header.current_epoch = Epoch(4), Body::AuthRequest);
    assert!(!out.0.iter().any(|e| matches!(e, Effect::Send { .. })), "a master without slots has no vote");
}

/// A vote can be lost with its connection. The replica then asks again, and gets the vote again. No
/// other replica gets a vote in this epoch.
#[test]
fn a_lost_vote_is_sent_again() {
    for (rules, again) in [(Rules::redis_7_0(), Some(Denial::HasVoted(Epoch(4)))), (Rules::hardened(), None)]
    {
        let mut node = Node::new(VOTERS[0], rules);
        let sibling = node.state.peer_mut(&id(EMPTY)).expect("known");
        sibling.flags = sibling.flags.without(Flags::MASTER).with(Flags::REPLICA);
        sibling.master = Some(id(MASTER));
        assert_eq!(node.denies(REPLICA, |_| {}), None);
        let voted = node.state.clone();
        assert_eq!(node.denies(REPLICA, |_| {}), again);
        assert_eq!(node.denies(EMPTY, |_| {}), Some(Denial::HasVoted(Epoch(4))));
        assert_eq!(node.state, voted, "the vote is given once");
        // After a restart the node does not know any more which replica has its vote.
        node.state = NodeState::from_saved(&voted.saved(), &node.config);
        assert_eq!(node.denies(REPLICA, |_| {}), Some(Denial::HasVoted(Epoch(4))));
    }
}

impl Node {
    fn last_vote(&self) -> u64 {
        self.state.last_vote_epoch().0
    }
}

/// The voters of the first winner wait for it before they vote for another replica of that master.
/// They also wait if an operator wants the second replica to take over (H30).
#[test]
fn a_second_vote_waits_for_the_first_winner() {
    const SIBLING: u128 = EMPTY;
    for rules in [Rules::redis_7_0(), Rules::hardened()] {
        let mut node = Node::new(VOTERS[0], rules);
        let sibling = node.state.peer_mut(&id(SIBLING)).expect("known");
        sibling.flags = sibling.flags.without(Flags::MASTER).with(Flags::REPLICA);
        sibling.master = Some(id(MASTER));
        let wanted = |header: &mut Header| {
            (header.current_epoch, header.force_ack) = (Epoch(5), true);
            header.master = Some(id(MASTER));
        };
        assert_eq!(node.denies(REPLICA, |_| {}), None);
        assert_eq!(node.denies(SIBLING, wanted), Some(Denial::VotedAboutMaster));
        let takes_over = |header: &mut Header| {
            header.config_epoch = Epoch(4);
            header.slots.insert(Slot::new(0));
        };
        let pong = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
        node.hears(REPLICA, takes_over, pong);
        let owner = node.state.owner(Slot::new(0)).expect("the winner owns it");
        assert_eq!((owner.id, owner.config_epoch), (id(REPLICA), Epoch(4)));
        assert_eq!(node.state.voted_about().count(), usize::from(rules.votes_wait_after_takeover));
    }
}

/// The replica that has replaced `MASTER` in the tests below.
const WINNER: u128 = EMPTY;

/// Returns the master that another replica of `MASTER` follows after these heartbeats.
fn followed_after(rules: Rules, heartbeats: &[(u128, Option<u128>, u64, u16)]) -> Option<NodeId> {
    replica_after(rules, heartbeats).state.myself().master
}

/// Returns another replica of `MASTER` after these heartbeats. Each has a sender, the master that
/// the sender follows, an epoch and a slot.
fn replica_after(rules: Rules, heartbeats: &[(u128, Option<u128>, u64, u16)]) -> Node {
    let mut node = Node::new(REPLICA, rules);
    let winner = node.state.peer_mut(&id(WINNER)).expect("known");
    winner.flags = winner.flags.without(Flags::MASTER).with(Flags::REPLICA);
    winner.master = Some(id(MASTER));
    for &(sender, master, epoch, slot) in heartbeats {
        let header = |header: &mut Header| {
            (header.master, header.config_epoch) = (master.map(id), Epoch(epoch));
            header.slots.insert(Slot::new(slot));
        };
        node.hears(sender, header, pong());
    }
    node
}

fn pong() -> Body {
    Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None }
}

/// A heartbeat of the former master comes late, on its other connection. The replica still moves to
/// the new master, even if it never hears the former one again (H35).
#[test]
fn an_old_heartbeat_leaves_no_replica_with_the_former_master() {
    let late = [(MASTER, Some(WINNER), 4, 0), (MASTER, None, 1, 0), (WINNER, None, 4, 0)];
    assert_eq!(followed_after(Rules::hardened(), &late), Some(id(WINNER)));
    let forgetful = Rules { former_owners_count: false, ..Rules::hardened() };
    assert_eq!(followed_after(forgetful, &late), Some(id(MASTER)));
    // The next heartbeat of the former master moves a replica that has forgotten who had the slot.
    let all = [&late[..], &[(MASTER, Some(WINNER), 4, 0)]].concat();
    assert_eq!(followed_after(forgetful, &all), Some(id(WINNER)));
    let without = Rules { any_heartbeat_moves_replicas: false, ..forgetful };
    assert_eq!(followed_after(without, &all), Some(id(MASTER)));
}

/// An old heartbeat says that the new master still follows the former one, which has failed. With
/// the rules of Redis, the next claim of any node makes the replica follow the failed master (H35).
#[test]
fn an_old_heartbeat_moves_no_replica_to_a_failed_master() {
    let old = [(WINNER, None, 4, 0), (WINNER, Some(MASTER), 1, 0), (VOTERS[0], None, 5, 2)];
    assert_eq!(followed_after(Rules::hardened(), &old), Some(id(WINNER)));
    assert_eq!(followed_after(Rules::redis_7_0(), &old), Some(id(MASTER)));
}

/// An old heartbeat says that the new master is still a replica, and the new master dies. Another
/// node tells the replica which slots its master had. Only then the replica can replace it (H35).
#[test]
fn a_replica_learns_the_slots_of_its_failed_master() {
    for rules in [Rules::redis_7_0(), Rules::hardened()] {
        let mut replica = replica_after(rules, &[(WINNER, None, 4, 0), (WINNER, Some(MASTER), 1, 0)]);
        let mut other = Node::new(VOTERS[0], rules);
        let claim = |header: &mut Header| {
            header.config_epoch = Epoch(4);
            header.slots.insert(Slot::new(0));
        };
        other.hears(WINNER, claim, pong());
        for node in [&mut replica, &mut other] {
            node.hears(VOTERS[1], |_| {}, Body::Fail(id(WINNER)));
        }
        assert_eq!(replica.state.election().stage, ElectionStage::None);
        let header = replica.state.header(&replica.config);
        let out = other.hears(REPLICA, |h| *h = header, pong());
        let update = out.0.into_iter().find_map(|effect| match effect {
            Effect::Send { message, .. } if matches!(message.body, Body::Update { .. }) => Some(*message),
            _ => None,
        });
        assert_eq!(update.is_some(), rules.replicas_learn_masters_slots);
        if let Some(Message { header, body }) = update {
            replica.hears(VOTERS[0], |h| *h = header, body);
            assert_eq!(replica.state.election().stage, ElectionStage::Delayed);
        }
    }
}

impl Node {
    /// Executes CLUSTER FAILOVER FORCE.
    fn is_forced(&mut self) -> Effects {
        self.step(Input::Command { command: Command::Failover(Failover::Force), dice: Dice::Least })
    }
}

/// Returns the flag FORCEACK of each request for votes.
fn requests(out: &Effects) -> Vec<bool> {
    let requests = out.0.iter().filter_map(|effect| match effect {
        Effect::Send { message, .. } if message.body == Body::AuthRequest => Some(message.header.force_ack),
        _ => None,
    });
    requests.collect()
}

/// The voters have voted already, and would refuse a second vote about this master.
#[test]
fn a_manual_failover_keeps_the_votes_of_a_running_election() {
    for rules in [Rules::redis_7_0(), Rules::hardened()] {
        let mut node = Node::candidate(rules);
        node.is_forced();
        assert!(!node.is_elected_by(VOTERS[0], 4));
        node.is_forced();
        assert!(node.is_elected_by(VOTERS[1], 4));
    }
}

#[test]
fn a_manual_failover_does_not_wait_for_an_election_that_is_lost() {
    let losses: [fn(&mut Node) -> Effects; 3] = [
        |node| node.step(Input::Timer(Timer::ElectionTimeout)),
        |node| node.hears(VOTERS[0], |header| header.current_epoch = Epoch(5), pong()),
        |node| node.hears(EMPTY, |header| header.config_epoch = Epoch(4), pong()),
    ];
    for lose in losses {
        let mut node = Node::candidate(Rules::hardened());
        lose(&mut node);
        let next = node.state.current_epoch().next();
        assert_eq!(requests(&node.is_forced()), [true; 4]);
        assert_eq!(Some(node.state.election().epoch), next);
    }
}

#[test]
fn a_second_manual_failover_repeats_the_requests_of_the_first() {
    let mut node = Node::new(REPLICA, Rules::hardened());
    node.state.peer_mut(&id(MASTER)).expect("known").flags = Flags::MASTER;
    node.is_forced();
    node.step(Input::Timer(Timer::ManualFailoverEnds));
    assert_eq!(requests(&node.step(Input::Timer(Timer::AskForVotesAgain))), [false; 0]);
    let is_armed = |e: &Effect| matches!(e, Effect::Arm { timer: Timer::AskForVotesAgain, .. });
    assert!(node.is_forced().0.iter().any(is_armed));
    assert_eq!(requests(&node.step(Input::Timer(Timer::AskForVotesAgain))), [true; 4]);
    assert_eq!(node.state.election().epoch, Epoch(4));
}

/// The master fails before it has stopped its writes. The election is then an ordinary one.
#[test]
fn a_manual_failover_that_is_not_ready_forces_no_vote() {
    for (rules, is_forced) in [(Rules::redis_7_0(), true), (Rules::hardened(), false)] {
        let mut node = Node::new(REPLICA, rules);
        node.state.peer_mut(&id(MASTER)).expect("known").flags = Flags::MASTER;
        let command = Command::Failover(Failover::Agreed { connected: true });
        node.step(Input::Command { command, dice: Dice::Least });
        let at_once = requests(&node.hears(VOTERS[0], |_| {}, Body::Fail(id(MASTER))));
        let after_delay = requests(&node.step(Input::Timer(Timer::ElectionDelay)));
        assert_eq!(if is_forced { at_once } else { after_delay }, [is_forced; 4]);
    }
}
