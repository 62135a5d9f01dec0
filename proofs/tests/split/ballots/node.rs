//! The shell of one node: it drives the real core, watch, gate, confirmer and table of splits.

use std::collections::VecDeque;
use std::rc::Rc;

use slotproof_model::migration::{JobEffect, JobInput, Notice};
use slotproof_model::shard::commit::LeastReplicas;
use slotproof_model::shard::durability::Log;
use slotproof_model::split::{Parcel, Records, Splits};
use slotproof_model::views::{
    self, Confirmation, Confirmer, Facts, Feed, Files, Gate, Mistake, Ticket, Watch,
};
use slotproof_model::{
    Command, Config, Dice, Effect, Effects, Input, Link, Message, NodeId, NodeState, OwnSlots, Progress,
    Rules, Saved, Timer, To, nodes_conf,
};

use super::NODES;
use super::judge::Reply;
use crate::split::pins::{Asked, Data, Fault, SHARDS, SLOTS, id};

/// A seeded fault of the shell, or of the views.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seeded {
    Shell(Fault),
    Views(Mistake),
}

/// A piece of the stream and of the file.
enum Entry {
    /// All keys after a transaction, and its records.
    Write(Data, Option<Records>),
    Notice(Notice),
    Slots(OwnSlots),
    Mark,
}

#[derive(Clone)]
pub(super) enum Packet {
    Bus(Link, Box<Message>),
    Call(views::Call),
    /// A message of a split from the shard that it names, to this shard, with the values of the sender.
    Split(Parcel, u64, Data),
    /// A confirmation for this term of the master.
    Ack(u32, Confirmation),
}

pub(super) struct Node {
    pub(super) core: NodeState,
    pub(super) splits: Splits,
    pub(super) data: Data,
    pub(super) gate: Gate,
    /// The command that waits for its pins.
    pub(super) command: Option<Command>,
    pub(super) outbox: Vec<(NodeId, Packet)>,
    /// The replies that wait, each with its mark.
    held: VecDeque<(u64, Reply)>,
    /// Rises with each start and each new role. These end the connections of its replicas.
    pub(super) term: u32,
    /// The master whose stream it reads, with its term.
    link: Option<(NodeId, u32)>,
    config: Config,
    seeded: Option<Seeded>,
    conf: (Saved, Option<String>),
    stream: Vec<Rc<Entry>>,
    /// The number of entries that have had their fsync.
    durable: usize,
    watch: Watch,
    confirmer: Confirmer,
    /// The batches and tickets that wait, each with its mark.
    batches: VecDeque<(u64, u64)>,
    tickets: VecDeque<(u64, Ticket)>,
}

impl Node {
    /// Returns a node of an ordinary cluster, in which this number of masters have a slot each.
    pub(super) fn new(me: usize, owners: usize, seeded: Option<Seeded>) -> Self {
        let line = |at: usize| {
            let myself = if at == me { "myself," } else { "" };
            let role = if at < SHARDS { "master -".into() } else { format!("slave {}", id(at % SHARDS)) };
            let (epoch, own) = (at % SHARDS + 1, [" 0", " 1"][..owners].get(at).unwrap_or(&""));
            format!("{} 127.0.0.1:700{at}@1700{at} {myself}{role} 0 0 {epoch} connected{own}\n", id(at))
        };
        let text = String::from_iter((0..NODES).map(line)) + "vars currentEpoch 3 lastVoteEpoch 0\n";
        let saved = nodes_conf::parse_for(text.as_bytes(), false).unwrap().unwrap().saved;
        let mut config = Config { slots: SLOTS.into(), rules: Rules::hardened(), ..Config::default() };
        (config.announce.port, config.announce.cport) = (7000 + me as u16, 17000 + me as u16);
        config.allow_replica_migration = false;
        Self::start(config, seeded, (saved, None), Vec::new(), 0)
    }

    /// Loses all that has had no fsync, and starts again.
    pub(super) fn restart(&mut self) {
        let file = self.stream[..self.durable].to_vec();
        *self = Self::start(self.config.clone(), self.seeded, self.conf.clone(), file, self.term + 1);
    }

    fn start(
        config: Config,
        seeded: Option<Seeded>,
        conf: (Saved, Option<String>),
        file: Vec<Rc<Entry>>,
        term: u32,
    ) -> Self {
        let mut core = NodeState::from_saved(&conf.0, &config);
        if let Some(line) = &conf.1 {
            core.load_views(line.trim().strip_prefix("views ").unwrap()).unwrap();
        }
        if let Some(Seeded::Views(mistake)) = seeded {
            core.seed_mistake(mistake);
        }
        let mut node = Self {
            core,
            splits: Splits::default(),
            data: Data::default(),
            gate: Gate::default(),
            command: None,
            outbox: Vec::new(),
            held: VecDeque::new(),
            term,
            link: None,
            config,
            seeded,
            conf,
            durable: file.len(),
            stream: Vec::new(),
            watch: Watch::default(),
            confirmer: Confirmer::default(),
            batches: VecDeque::new(),
            tickets: VecDeque::new(),
        };
        file.into_iter().for_each(|entry| node.store(entry));
        node.step(Input::Start);
        if node.core.has_named_copy() || node.core.shard_view().is_some() {
            node.step_views(views::Input::Loaded { reach: None, is_cut: false });
            let files = Files { copy: node.core.name_of_copy(), boot: 1, are_old: false };
            node.step_views(views::Input::Started(files));
        }
        node.step_views(views::Input::Auto);
        node.step(Input::Timer(Timer::StartupDelay));
        node
    }

    pub(super) fn has(&self, fault: Fault) -> bool {
        self.seeded == Some(Seeded::Shell(fault))
    }

    pub(super) fn step_views(&mut self, input: views::Input) {
        self.step(Input::Job(JobInput::View(input)));
    }

    pub(super) fn step(&mut self, input: Input) {
        let answer = match &input {
            Input::Receive { link: Link::Inbound(peer), .. } => *peer,
            _ => None,
        };
        let fault = if let Some(Seeded::Shell(fault)) = self.seeded { Some(fault) } else { None };
        let (mut out, me) = (Effects::new(), self.core.me());
        self.core.step(&self.config, input, &Asked(&self.data, &self.splits, fault), &mut out);
        self.pass_duty_on();
        for effect in out.0 {
            match effect {
                Effect::Persist { .. } => self.conf = (self.core.saved(), self.core.saved_views()),
                Effect::Send { to: To::Outbound(peer), message } => {
                    self.outbox.push((peer, Packet::Bus(Link::Inbound(Some(me)), message)));
                }
                Effect::Send { to: To::SameLink, message } => {
                    self.outbox.extend(answer.map(|peer| (peer, Packet::Bus(Link::Outbound(me), message))));
                }
                Effect::Replicate(_) => (self.term, self.link) = (self.term + 1, None),
                Effect::RoutesChanged => self.splits.note_new_routes(),
                Effect::TellReplicas => self.append(Entry::Slots(self.core.own_slots())),
                Effect::Job(JobEffect::TellReplicas(notice)) => self.append(Entry::Notice(notice)),
                Effect::Job(JobEffect::View(views::Effect::Call(peer, call))) => {
                    self.outbox.push((peer, Packet::Call(call)));
                }
                Effect::Job(JobEffect::View(views::Effect::AwaitGate(ticket))) => {
                    self.tickets.push_back((self.gate.next_mark(false), ticket));
                }
                Effect::DropKeys(_) | Effect::FlushAll => panic!("the core of {me} deletes keys"),
                _ => {}
            }
        }
    }

    fn pass_duty_on(&mut self) {
        let was_master = self.gate.holds_output();
        if self.gate.set_duty(self.core.duty(true)) || was_master != self.gate.holds_output() {
            (self.held, self.batches, self.tickets) = Default::default();
            self.splits.restart();
        }
        self.splits.follow(&self.core);
    }

    fn append(&mut self, entry: Entry) {
        if self.core.myself().is_master() {
            self.stream.push(Rc::new(entry));
        }
    }

    fn store(&mut self, entry: Rc<Entry>) {
        if let Entry::Write(data, records) = &*entry {
            self.data = data.clone();
            records.iter().for_each(|records| self.splits.read(records));
        }
        self.stream.push(entry);
    }

    pub(super) fn offset(&self) -> i64 {
        self.stream.len() as i64
    }

    pub(super) fn sync(&mut self) {
        self.durable = self.stream.len();
    }

    fn log(&self) -> Log {
        let mut log = Log::default();
        (log.is_on, log.is_listed, log.syncs_always) = (true, true, true);
        (log.written, log.synced) = (self.durable as u64, self.durable as u64);
        log
    }

    /// Takes steps of the splits, if this node is the master of a view.
    pub(super) fn turn(&mut self, steps: impl FnOnce(&mut Self)) {
        let Some(shard) = self.splits.look(&self.core, &|_| false) else { return };
        steps(self);
        self.splits.advance(&self.core, &self.data);
        if let Some(records) = self.splits.take_changes().records {
            self.append(Entry::Write(self.data.clone(), Some(records)));
        }
        match self.splits.close_batch() {
            Some(batch) if self.has(Fault::BatchSkipsGate) => self.splits.commit(batch),
            batch => self.batches.extend(batch.map(|batch| (self.gate.next_mark(false), batch))),
        }
        for parcel in self.splits.take_parcels() {
            let (to, parcel) = (parcel.peer, Parcel { peer: shard, ..parcel });
            let packet = Packet::Split(parcel, to, self.data.clone());
            self.outbox.extend(self.core.master_of_shard(to).map(|master| (master, packet)));
        }
    }

    /// Holds the reply to a request that has run.
    pub(super) fn hold(&mut self, reply: Reply) {
        if reply.writes() {
            self.append(Entry::Write(self.data.clone(), None));
        }
        self.held.push_back((self.gate.next_mark(reply.writes()), reply));
    }

    /// Writes a due mark, and returns the replies that leave.
    pub(super) fn tend_gate(&mut self) -> Vec<Reply> {
        if self.gate.is_due() {
            let before = self.offset();
            self.append(Entry::Mark);
            self.gate.write_mark(before, before as u64);
        }
        self.gate.advance(&self.log(), LeastReplicas { count: 0, max_lag_s: 0 });
        let (passed, mut replies) = (self.gate.passed().0, Vec::new());
        while let Some((_, reply)) = self.held.pop_front_if(|(mark, _)| *mark <= passed) {
            replies.push(reply);
        }
        while let Some((_, batch)) = self.batches.pop_front_if(|(mark, _)| *mark <= passed) {
            self.splits.commit(batch);
            self.turn(|_| {});
        }
        while let Some((_, ticket)) = self.tickets.pop_front_if(|(mark, _)| *mark <= passed) {
            self.step_views(views::Input::Passed(ticket));
        }
        replies
    }

    /// Runs the waiting command if nothing delays it, or in any case if it `is_overdue`.
    pub(super) fn tend_command(&mut self, is_overdue: bool) {
        let Some(command) = self.command.clone() else { return };
        if !self.has(Fault::ClaimChangesWithoutPin) {
            self.turn(|it| it.splits.prepare(&it.core, &command));
        }
        if is_overdue || !self.splits.delays(&self.core, &self.data, &command) {
            self.splits.release(&command);
            self.command = None;
            self.step(Input::Command { command, dice: Dice::Least });
            self.turn(|_| {});
        }
    }

    /// Gives the core what its watch finds due.
    pub(super) fn look(&mut self, now: u64, random: u64, feeds: &[Feed]) {
        let facts = Facts {
            now,
            node_timeout_ms: 2000,
            random,
            boot: 1,
            log: (self.log(), self.stream.len() as u64),
            syncs_each_write: true,
            syncs_as_master: true,
            reach: Progress::default(),
            is_saved: true,
            lacks_write: false,
            is_replaced: false,
            takes_old_files: false,
            offset: self.offset(),
            has_confirmed_all: true,
            has_open_split: self.splits.open_slot(&self.core, &self.data).is_some(),
            gate: &self.gate,
            feeds,
            foreign: &[],
        };
        let mut inputs = self.watch.look(&self.core, &self.config, &facts);
        if Watch::needs_name(&self.core, &facts) {
            self.sync();
            inputs.push(views::Input::Named(random | 1));
        }
        inputs.into_iter().for_each(|input| self.step_views(input));
    }

    /// Whether its stream is the beginning of another.
    pub(super) fn continues_with(&self, master: &Self) -> bool {
        let at = self.stream.len().wrapping_sub(1);
        self.stream.last().is_none_or(|last| master.stream.get(at).is_some_and(|it| Rc::ptr_eq(it, last)))
    }

    pub(super) fn follows(&self, master: &Self) -> bool {
        self.core.myself().master == Some(master.core.me()) && master.core.myself().is_master()
    }

    /// Connects if it must, repeats up to this number of entries, and acknowledges.
    pub(super) fn read(&mut self, master: &mut Self, count: usize) {
        let link = Some((master.core.me(), master.term));
        if !self.continues_with(master) {
            self.step_views(views::Input::DumpArrives);
            if self.gate.must_keep_data() {
                return;
            }
            (self.stream, self.data) = (master.stream.clone(), master.data.clone());
            (self.splits, self.link) = (Splits::default(), None);
            master.splits.records().iter().for_each(|records| self.splits.read(records));
            self.sync();
        }
        if std::mem::replace(&mut self.link, link) != link {
            self.confirmer = Confirmer::default();
            master.step(Input::ReplicaJoined);
        }
        for entry in master.stream[self.stream.len()..].iter().take(count) {
            self.store(Rc::clone(entry));
            match &**entry {
                Entry::Notice(notice) => self.step(Input::Job(JobInput::FromMaster(notice.clone()))),
                Entry::Slots(slots) => self.step(Input::MasterSlots(slots.clone().into())),
                Entry::Write(..) | Entry::Mark => {}
            }
            if self.link != link {
                return;
            }
        }
        self.confirmer.advance(&self.gate, &self.log(), self.stream.len() as u64, self.offset());
        let ack = self.confirmer.confirmation().map(|it| Packet::Ack(master.term, it));
        self.outbox.extend(ack.map(|ack| (master.core.me(), ack)));
    }
}
