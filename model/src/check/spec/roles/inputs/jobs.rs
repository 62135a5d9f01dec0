//! The inputs of the jobs.

use super::Alphabet;
use crate::check::spec::roles::cluster::{Cluster, EPOCH, MASTERS, NAMES, S, T, W, slots};
use crate::check::spec::roles::course::Phase;
use crate::check::spec::roles::letter::{Files, Given, Letter};
use crate::input::{Dice, Input};
use crate::migration::{Call, JobCommand, JobInput, JobTimer, MAX_VOTERS, Message, Notice, Outcome, Stage};
use crate::types::id::Epoch;

const MOVED: Outcome = Outcome::Moved(Epoch(EPOCH));
const OUTCOMES: [Outcome; 2] = [Outcome::Stayed, MOVED];

impl Alphabet<'_> {
    /// Adds what each course has.
    pub(super) fn job_inputs(&mut self) {
        let (cluster, job) = (self.cluster, self.cluster.terms.job);
        self.job("what the job waits for has happened", JobInput::Proceed(job));
        self.job("the connection of the job is lost", JobInput::ConnectionLost(job));
        self.job("a write of the stream is refused", JobInput::DataRefused(job));
        self.job("the outcome is overdue", JobInput::Overdue(job));
        self.job("it repeats its calls", JobInput::Repeat);
        self.job("its files are past the record", JobInput::TidyUp(job)).only(|now| now.has_caught_up());
        self.job_command("an operator cancels", JobCommand::CancelSlotMigrations);
        self.add("a replica joins", Given::Input(Input::ReplicaJoined));
        let frozen = Message::Frozen { terms: cluster.terms.clone().into(), epoch: Epoch(EPOCH - 1) };
        self.job_stream([Message::SnapshotEof, Message::RequestPause, frozen]);
        self.job_stream(OUTCOMES.map(Message::Decided));
        for from in cluster.others() {
            self.call(from, Call::Confirmed(job));
            self.call(from, Call::Settled(job));
        }
        self.questions(if cluster.me == S { T } else { S });
        if cluster.me != W {
            self.replication_stream();
        }
    }

    /// The answers to these calls should not depend on the sender.
    fn questions(&mut self, from: usize) {
        let job = self.cluster.terms.job;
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
        // A replica confirms a later job only after it has read these terms.
        self.notice("the terms", Notice::Handover(terms.clone().into()))
            .only(|now| now.reads_stream() && !now.has_left() && !now.history.is_superseded);
        for (outcome, phase) in OUTCOMES.into_iter().zip([Phase::Stayed, Phase::Taken]) {
            let (success, keys) = (outcome == MOVED, Some(is_target == (outcome == MOVED)));
            self.notice(&format!("SETTLED {outcome}"), Notice::Settled { job, outcome }).keys =
                keys.filter(|_| !is_target);
            let letter = self.job(&format!("it loads a full copy ({outcome})"), JobInput::Loaded(Vec::new()));
            (letter.moment.phase, letter.keys) = (phase, keys);
            letter.only(|now| now.reads_stream());
            if is_target {
                let letter = self.notice(&format!("FINISH ({outcome})"), Notice::Finished { job, success });
                (letter.moment.phase, letter.keys) = (phase, keys);
            }
        }
        if is_target {
            self.notice("COPIED", Notice::Copied(job));
            self.notice("ESTABLISH", import.clone());
            self.job("it loads a full copy with the import", JobInput::Loaded(vec![import]))
                .only(|now| now.reads_stream() && !now.has_left() && now.record().is_none());
        }
    }

    /// Each other node of the two shards leads one ballot. Each voter may answer the ballots of this node.
    pub(super) fn ballots(&mut self) {
        let cluster = self.cluster;
        let (me, job, terms) = (cluster.me, cluster.terms.job, Box::new(cluster.terms.clone()));
        let place = |node: usize| terms.voters().take_while(|it| *it != cluster.id(node)).count();
        let number = |round: usize, leader: usize| (round * MAX_VOTERS + place(leader)) as u64;
        let mut proposals = vec![None, Some((0, MOVED))];
        if me != T {
            self.call(T, Call::Accept { terms: terms.clone(), ballot: 0, outcome: MOVED });
        }
        for leader in cluster.others().filter(|leader| *leader != W) {
            let ballot = number(1, leader);
            self.call(leader, Call::Prepare { terms: terms.clone(), ballot });
            for from in cluster.others() {
                self.call(from, Call::Refused { job, ballot });
            }
            for outcome in OUTCOMES {
                self.call(leader, Call::Accept { terms: terms.clone(), ballot, outcome });
                proposals.push(Some((ballot, outcome)));
            }
        }
        for (voter, ballot) in
            cluster.others().flat_map(|it| [0, number(1, me), number(2, me)].map(|ballot| (it, ballot)))
        {
            self.call(voter, Call::Accepted { job, ballot });
            for accepted in proposals.iter().filter(|it| it.map_or(0, |(earlier, _)| earlier) < ballot) {
                self.call(voter, Call::Promise { job, ballot, accepted: *accepted });
            }
        }
    }

    pub(super) fn second_copy(&mut self) {
        let (cluster, first) = (self.cluster, self.cluster.terms.job);
        let job = first.of_second_copy();
        self.add("the power fails, and it starts without data", Given::Restart(Files::None));
        for from in cluster.others() {
            self.call(from, Call::Lacks(first));
            self.call(from, Call::Gone(first));
            let opened =
                JobInput::Opened(Message::Establish { job, source: cluster.id(from), slots: slots(&[1]) });
            self.job(&format!("{} begins the second copy", NAMES[from]), opened).only(move |now| {
                MASTERS[from] == S && now.is_of(T) && now.history.moves && !now.history.is_superseded
            });
        }
        self.job("the second copy goes on", JobInput::Proceed(job));
        self.job("the second copy breaks", JobInput::ConnectionLost(job));
        for message in [Message::Offered, Message::HandOver, Message::SnapshotEof, Message::Decided(MOVED)] {
            self.job(&format!("the second copy brings {message:?}"), JobInput::Received { job, message });
        }
    }

    pub(super) fn other_job(&mut self) {
        let (cluster, job) = (self.cluster, self.cluster.other);
        let first = cluster.first();
        self.add("it begins another job", Given::OtherJob).only(move |now| *now.node == first);
        self.job("the other job goes on", JobInput::Proceed(job));
        for from in cluster.shard().skip(1) {
            self.call(from, Call::Confirmed(job));
        }
        self.call(W, Call::Accepted { job, ballot: 0 });
        self.call(W, Call::Decided { job, outcome: Outcome::Stayed });
        self.call(W, Call::Decided { job, outcome: Outcome::Moved(Epoch(2 * EPOCH)) })
            .only(move |now| now.node.job(&job).is_some_and(|job| job.stage == Stage::Frozen));
    }

    pub(super) fn strays_of_jobs(&mut self) {
        use Message::{
            Ack, Applied, Establish, Established, FailoverGranted, HandOver, Offered, Paused, RdbChannel,
            Refused, RequestFailover, SnapshotBegins, StreamEof, Sync, SyncAccepted, Unknown,
        };
        let (cluster, job) = (self.cluster, self.cluster.terms.job);
        cluster.others().for_each(|from| self.questions(from));
        self.job_stream([
            Established,
            Offered,
            HandOver,
            Ack,
            Paused,
            RequestFailover,
            FailoverGranted,
            Unknown,
        ]);
        self.job_stream([SyncAccepted, RdbChannel, SnapshotBegins, Applied, StreamEof, Refused("no".into())]);
        self.job_stream([Establish { job, source: cluster.id(S), slots: slots(&[1]) }]);
        self.job_stream([Sync { job, target: cluster.id(T), slots: slots(&[1]) }]);
        for timer in [JobTimer::Pause, JobTimer::Retry, JobTimer::Silence] {
            self.job(&format!("the timer {timer:?} ends"), JobInput::Timer { job, timer });
        }
        for absent in cluster.nodes() {
            let able = cluster.nodes().filter(|it| *it != absent).map(|it| cluster.id(it)).collect();
            self.job(&format!("it reaches all peers but {}", NAMES[absent]), JobInput::Voters { job, able });
        }
        self.job("its files are past all records", JobInput::Tidy).only(|now| now.has_caught_up());
        // A master holds FLUSHALL like each command for a frozen slot.
        self.job("a client sends FLUSHALL", JobInput::Flushed)
            .only(|now| now.node.is_master() && now.node.held_slots(&now.cluster.config).is_empty())
            .keys = Some(false);
        self.job_command("an operator sends MIGRATION IMPORT", JobCommand::Import(slots(&[1])));
        self.job_command("an operator sends MIGRATION CANCEL", JobCommand::Cancel(None));
    }

    fn job_stream(&mut self, messages: impl IntoIterator<Item = Message>) {
        let job = self.cluster.terms.job;
        for message in messages {
            let words = message.words(job).map_or_else(|| format!("{message:?}"), |words| words.join(" "));
            self.job(&format!("the stream of the job brings {words}"), JobInput::Received { job, message });
        }
    }

    fn job_command(&mut self, words: &str, command: JobCommand) {
        self.job(words, JobInput::Command { command, dice: Dice::Least });
    }

    fn call(&mut self, from: usize, call: Call) -> &mut Letter {
        self.job(
            &format!("{} sends {call}", NAMES[from]),
            JobInput::Called { from: self.cluster.id(from), call },
        )
    }

    /// Adds a notice for a master, which must ignore it. Returns the one for a replica.
    fn notice(&mut self, words: &str, notice: Notice) -> &mut Letter {
        let late = JobInput::FromMaster(notice.clone());
        self.job(&format!("it is a master, and an old stream brings {words}"), late)
            .only(|now| now.node.is_master());
        self.job(&format!("its master's stream brings {words}"), JobInput::FromMaster(notice))
            .only(|now| now.reads_stream() && !now.has_left())
    }

    fn job(&mut self, words: &str, input: JobInput) -> &mut Letter {
        let Cluster { terms, other, .. } = self.cluster;
        let words = words.replace(&format!(" {terms}"), "").replace(&format!(" {}", terms.job), "");
        self.add(&words.replace(other.as_str(), "(of the other job)"), Given::Input(Input::Job(input)))
    }
}
