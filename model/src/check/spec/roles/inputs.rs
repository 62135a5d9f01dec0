//! All that can reach the explored node. `when` restricts an input by a promise of the shell or of the
//! bus, or as a bound. What the other nodes cannot send is excluded by the invariant.

use super::Theme;
use super::cluster::{Cluster, EPOCH, MASTERS, NAMES, Q, R, S, SLOT, T, W, id, slots};
use crate::check::spec::refine::History;
use crate::input::{Dice, Input, Link, Receipt, Timer};
use crate::message::{Body, Header, Heartbeat};
use crate::migration::{
    Call, Handover, JobCommand, JobInput, JobTimer, MAX_VOTERS, Message, Notice, Outcome, Stage,
};
use crate::protocol::command::{Command, Failover};
use crate::state::NodeState;
use crate::types::id::Epoch;

const MOVED: Outcome = Outcome::Moved(Epoch(EPOCH));
const OUTCOMES: [Outcome; 2] = [Outcome::Stayed, MOVED];
/// The epoch of another node that is elected.
const ELECTED: u64 = 2 * EPOCH;

#[derive(Clone)]
pub(super) enum Given {
    Bus(Input),
    Job(JobInput),
}

/// What must have happened for an input to exist, beyond what its content says.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Implies {
    Nothing,
    Stays,
    Moves,
    Taken,
}

/// One input.
pub(super) struct Letter {
    pub(super) words: String,
    pub(super) given: Given,
    pub(super) implies: Implies,
    /// Whether the node has keys of the slot when it gets the input, if the shell has changed that.
    pub(super) keys: Option<bool>,
    when: fn(&Now<'_>) -> bool,
}

/// The explored node between two steps.
pub(super) struct Now<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) node: &'a NodeState,
    pub(super) has_keys: bool,
    pub(super) history: History,
}

impl Now<'_> {
    /// Whether an input may come now. The search of ballots leaves it to the others to tell a node in doubt
    /// the outcome indirectly.
    pub(super) fn admits(&self, letter: &Letter) -> bool {
        let votes =
            || self.cluster.theme == Theme::Ballots && self.record().is_some_and(|it| it.outcome.is_none());
        (letter.when)(self) && (letter.implies == Implies::Nothing || !votes())
    }

    pub(super) fn record(&self) -> Option<&Handover> {
        self.node.record(self.cluster.terms.job).filter(|record| record.side.is_some())
    }

    pub(super) fn is_open(&self) -> bool {
        self.record().is_some_and(Handover::is_open)
    }

    pub(super) fn is_of(&self, master: usize) -> bool {
        MASTERS[self.cluster.me] == master
    }

    /// Whether it is a replica whose stream may still have notices of the job.
    fn reads_stream(&self) -> bool {
        !self.node.is_master() && !self.history.past
    }

    /// Whether it is a master, or its data is not behind its record.
    fn has_caught_up(&self) -> bool {
        let has_old_keys = self.is_of(S) && self.history.moves && self.has_keys;
        self.node.is_master()
            || self.record().is_none()
            || self.is_open()
            || self.node.jobs().is_empty() && !has_old_keys
    }
}

struct Alphabet<'a> {
    cluster: &'a Cluster,
    all: Vec<Letter>,
}

pub(super) fn letters(cluster: &Cluster) -> Vec<Letter> {
    let mut alphabet = Alphabet { cluster, all: Vec::new() };
    alphabet.own_shell();
    alphabet.job_stream();
    alphabet.calls();
    if cluster.me != W {
        alphabet.replication_stream();
    }
    alphabet.heartbeat(T, EPOCH, &[1, 2]).implies = Implies::Taken;
    match cluster.theme {
        Theme::Ballots => alphabet.ballots(),
        Theme::Heartbeats => alphabet.heartbeats(),
        Theme::Elections => alphabet.election(),
        Theme::Data => alphabet.second_copy(),
        Theme::OtherJob => alphabet.other_job(),
    }
    let is_own = |it: &Letter| match &it.given {
        Given::Bus(Input::Receive { message, .. }) => {
            [Some(message.header.sender), message.tells_slots_of(None)].contains(&Some(id(cluster.me)))
        }
        Given::Job(JobInput::Called { from, .. }) => *from == id(cluster.me),
        _ => false,
    };
    alphabet.all.into_iter().filter(|letter| !is_own(letter)).collect()
}

impl Alphabet<'_> {
    fn own_shell(&mut self) {
        let job = self.cluster.terms.job;
        self.job("what the job waits for has happened", JobInput::Proceed(job));
        self.job("the connection of the job is lost", JobInput::ConnectionLost(job));
        self.job("a write of the stream is refused", JobInput::DataRefused(job));
        self.job("the other side is silent", JobInput::Timer { job, timer: JobTimer::Silence });
        self.job("the outcome is overdue", JobInput::Overdue(job));
        self.job("it repeats its calls", JobInput::Repeat);
        self.job("its files are past the record", JobInput::TidyUp(job)).when = |now| now.has_caught_up();
        self.job(
            "an operator cancels",
            JobInput::Command { command: JobCommand::CancelSlotMigrations, dice: Dice::Least },
        );
        self.add("a replica joins".into(), Given::Bus(Input::ReplicaJoined));
    }

    fn job_stream(&mut self) {
        let (job, terms) = (self.cluster.terms.job, self.cluster.terms.clone().into());
        let frozen = Message::Frozen { terms, epoch: Epoch(EPOCH - 1) };
        let of_valkey = [Message::Ack, Message::Paused, Message::RequestFailover, Message::FailoverGranted];
        for message in [Message::SnapshotEof, Message::RequestPause, frozen]
            .into_iter()
            .chain(OUTCOMES.map(Message::Decided))
            .chain(of_valkey)
        {
            let words = message.words(job).unwrap_or_default().join(" ");
            self.job(&format!("the stream of the job brings {words}"), JobInput::Received { job, message });
        }
    }

    fn calls(&mut self) {
        let job = self.cluster.terms.job;
        for from in self.cluster.nodes() {
            for call in [Call::Confirmed(job), Call::Settled(job), Call::Gone(job)] {
                self.call(from, call);
            }
        }
        // The answers to these do not depend on the sender.
        let from = if self.cluster.me == S { T } else { S };
        self.call(from, Call::Confirm(job));
        self.call(from, Call::Inquire { job, outcome: None });
        for outcome in OUTCOMES {
            self.call(from, Call::Decided { job, outcome });
            self.call(from, Call::Inquire { job, outcome: Some(outcome) });
        }
    }

    fn replication_stream(&mut self) {
        let (terms, is_target) = (&self.cluster.terms, MASTERS[self.cluster.me] == T);
        let (job, import) = (terms.job, Notice::Importing { job: terms.job, slots: terms.slots.clone() });
        self.notice("the terms", Notice::Handover(terms.clone().into()));
        for (outcome, implies) in OUTCOMES.into_iter().zip([Implies::Stays, Implies::Taken]) {
            let keys = Some(is_target == (outcome == MOVED));
            self.notice(&format!("SETTLED {outcome}"), Notice::Settled { job, outcome }).keys =
                keys.filter(|_| !is_target);
            let letter = self.job(&format!("it loads a full copy ({outcome})"), JobInput::Loaded(Vec::new()));
            (letter.implies, letter.keys) = (implies, keys);
            letter.when = |now| now.reads_stream();
            if is_target {
                let letter = self.notice(
                    &format!("FINISH ({outcome})"),
                    Notice::Finished { job, success: outcome == MOVED },
                );
                (letter.implies, letter.keys) = (implies, keys);
            }
        }
        if is_target {
            self.notice("COPIED", Notice::Copied(job));
            self.notice("ESTABLISH", import.clone());
            self.job("it loads a full copy with the import", JobInput::Loaded(vec![import])).when =
                |now| now.reads_stream() && now.record().is_none();
        }
    }

    /// Each other node of the two shards leads one ballot. Each voter may answer the ballots of this node.
    fn ballots(&mut self) {
        let (me, job, terms) =
            (self.cluster.me, self.cluster.terms.job, Box::new(self.cluster.terms.clone()));
        let number = |round: usize, leader: usize| (round * MAX_VOTERS + leader) as u64;
        let mut proposals = vec![None, Some((0, MOVED))];
        self.call(T, Call::Accept { terms: terms.clone(), ballot: 0, outcome: MOVED });
        for leader in [S, R, T, Q].into_iter().filter(|leader| *leader != me) {
            let ballot = number(1, leader);
            self.call(leader, Call::Prepare { terms: terms.clone(), ballot });
            self.call(leader, Call::Refused { job, ballot });
            for outcome in OUTCOMES {
                self.call(leader, Call::Accept { terms: terms.clone(), ballot, outcome });
                proposals.push(Some((ballot, outcome)));
            }
        }
        for (voter, ballot) in
            self.cluster.nodes().flat_map(|it| [0, number(1, me), number(2, me)].map(|ballot| (it, ballot)))
        {
            self.call(voter, Call::Accepted { job, ballot });
            for accepted in proposals.iter().filter(|it| it.map_or(0, |(earlier, _)| earlier) < ballot) {
                self.call(voter, Call::Promise { job, ballot, accepted: *accepted });
            }
        }
    }

    fn heartbeats(&mut self) {
        let me = self.cluster.me;
        // The bus gives a slot that its owner does not claim to any claim. A record prevents that only while it lasts.
        self.heartbeat(S, 2, &[0, 1]).when = |now| !(now.history.past && now.node.unclaimed(SLOT));
        self.heartbeat(S, 2, &[0]).implies = Implies::Moves;
        self.heartbeat(R, ELECTED, &[0, 1]).implies = Implies::Stays;
        self.heartbeat(R, ELECTED, &[0]).implies = Implies::Moves;
        // The target has taken other slots at the same epoch.
        self.heartbeat(T, EPOCH, &[2]).when = |now| now.history.moves && !now.history.acted;
        // Before the announcement it would lead to other terms.
        let letter = self.heartbeat(Q, ELECTED + 1, &[2]);
        letter.implies = Implies::Stays;
        letter.when = |now| now.cluster.me != S || now.record().is_some();
        self.heartbeat(Q, ELECTED + 1, &[1, 2]).implies = Implies::Taken;
        let update = Body::Update { node: id(T), config_epoch: Epoch(EPOCH), slots: slots(&[1, 2]) };
        self.message("an UPDATE that gives the slot to T", W, update, |_| {}).implies = Implies::Moves;
        if me == S {
            // S was away while its successor gave the slot to W.
            for (from, epoch, claimed) in [(R, ELECTED, &[0][..]), (W, ELECTED + 1, &[1, 3])] {
                self.heartbeat(from, epoch, claimed).when = |now| now.history.stays && now.record().is_none();
            }
        }
        if me == MASTERS[me] {
            self.command("BUMPEPOCH", Command::BumpEpoch).when =
                |now| now.node.is_master() && now.record().is_some() && !now.history.acted;
            self.message("MFSTART", me + 1, Body::ManualFailoverStart, |_| {});
            self.timer(Timer::ManualFailoverEnds);
        } else {
            self.command("FAILOVER TAKEOVER", Command::Failover(Failover::Takeover));
        }
    }

    fn election(&mut self) {
        let master = MASTERS[self.cluster.me];
        self.message("that its master has failed", W, Body::Fail(id(master)), |_| {});
        self.timer(Timer::ElectionDelay);
        for voter in [S, T, W].into_iter().filter(|voter| *voter != master) {
            self.message("a vote", voter, Body::AuthAck, |_| {});
        }
    }

    fn second_copy(&mut self) {
        let job = self.cluster.terms.job.of_second_copy();
        self.call(T, Call::Lacks(self.cluster.terms.job));
        self.job(
            "S begins the second copy",
            JobInput::Opened(Message::Establish { job, source: id(S), slots: slots(&[1]) }),
        )
        .when = |now| now.is_of(T) && now.history.moves;
        self.job("the second copy goes on", JobInput::Proceed(job));
        self.job("the second copy breaks", JobInput::ConnectionLost(job));
        for message in [Message::Offered, Message::HandOver, Message::SnapshotEof, Message::Decided(MOVED)] {
            self.job(&format!("the second copy brings {message:?}"), JobInput::Received { job, message });
        }
        if self.cluster.me == Q {
            self.command("FAILOVER TAKEOVER", Command::Failover(Failover::Takeover));
        }
    }

    fn other_job(&mut self) {
        let (job, master) = (self.cluster.other, MASTERS[self.cluster.me]);
        // The other slot of the shard has moved by any protocol.
        self.heartbeat(W, ELECTED, &[master as u16, 3]).when = |now| now.record().is_some();
        self.command("REPLICATE W", Command::Replicate(Ok(id(W)))).when = |now| now.is_open();
        self.job("the other job goes on", JobInput::Proceed(job));
        self.call(self.cluster.me + 1, Call::Confirmed(job));
        self.call(W, Call::Accepted { job, ballot: 0 });
        self.call(W, Call::Decided { job, outcome: Outcome::Stayed });
        self.call(W, Call::Decided { job, outcome: Outcome::Moved(Epoch(ELECTED)) }).when =
            |now| now.node.job(&now.cluster.other).is_some_and(|job| job.stage == Stage::Frozen);
    }

    fn heartbeat(&mut self, from: usize, epoch: u64, claimed: &[u16]) -> &mut Letter {
        let body = Body::Heartbeat { kind: Heartbeat::Pong, gossip: Vec::new(), hostname: None };
        self.message(&format!("a claim to the slots {claimed:?} at epoch {epoch}"), from, body, |header| {
            (header.config_epoch, header.current_epoch, header.slots, header.master) =
                (Epoch(epoch), Epoch(epoch), slots(claimed), None);
        })
    }

    fn message(
        &mut self,
        words: &str,
        from: usize,
        body: Body,
        change: impl FnOnce(&mut Header),
    ) -> &mut Letter {
        let mut header = self.cluster.node(from).header(&self.cluster.config);
        change(&mut header);
        let (link, message) = (Link::Inbound(Some(id(from))), Box::new(crate::Message { header, body }));
        let input = Input::Receive { link, message, receipt: Receipt::default(), dice: Dice::Least };
        self.add(format!("{} sends {words}", NAMES[from]), Given::Bus(input))
    }

    fn command(&mut self, words: &str, command: Command) -> &mut Letter {
        self.add(
            format!("an operator sends {words}"),
            Given::Bus(Input::Command { command, dice: Dice::Least }),
        )
    }

    fn timer(&mut self, timer: Timer) {
        self.add(format!("the timer {timer:?} ends"), Given::Bus(Input::Timer(timer)));
    }

    fn call(&mut self, from: usize, call: Call) -> &mut Letter {
        self.job(&format!("{} sends {call}", NAMES[from]), JobInput::Called { from: id(from), call })
    }

    fn notice(&mut self, words: &str, notice: Notice) -> &mut Letter {
        let letter = self.job(&format!("its master's stream brings {words}"), JobInput::FromMaster(notice));
        letter.when = |now| now.reads_stream();
        letter
    }

    fn job(&mut self, words: &str, input: JobInput) -> &mut Letter {
        let Cluster { terms, other, .. } = self.cluster;
        let words = words.replace(&format!(" {terms}"), "").replace(&format!(" {}", terms.job), "");
        self.add(words.replace(other.as_str(), "(of the other job)"), Given::Job(input))
    }

    fn add(&mut self, words: String, given: Given) -> &mut Letter {
        self.all.push(Letter { words, given, implies: Implies::Nothing, keys: None, when: |_| true });
        self.all.last_mut().expect("a letter")
    }
}
