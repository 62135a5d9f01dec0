//! What can happen to one slot. Requests, calls, commands and restarts come in any number and order.
//!
//! A shard repeats its messages, so each can arrive never, later or often. Each request can reach each
//! shard at any time, which includes all stale routes and late ASKs. A write in doubt is a step without a
//! reply, or no step.

use std::sync::Arc;

use slotproof_model::split::{Call, Record, Role, Verdict};
use stateright::{Model, Property};

use super::commands::{Command, Fault, Shell};
use super::rest;
use super::state::{EMPTY, Host, MAX_SHARDS, Message, Packet, Phase, Shard, State, Steering, Value};

pub(crate) const READS: &str = "each read returns the last write";
pub(crate) const CALLS_END: &str = "each call gets its answer";
pub(crate) const SERVED: &str = "a client reaches each key without an operator";
pub(crate) const FIXED: &str = "one run of fix leaves one owner with each key";
pub(crate) const MOVES: &str = "the last shard can get the slot with all its keys";

/// The sets of keys that a request or a MIGRATE can name, for one key and for two.
const BATCHES: [&[&[usize]]; 2] = [&[&[0]], &[&[0], &[1], &[0, 1]]];

/// What steers the calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Steers {
    /// Each shard imports, so it can make and accept each call at any time.
    Imports,
    /// Each shard claims the slot, so it can try to found it too.
    Claims,
    /// Any slot command and any claim can reach each shard at any time.
    Commands,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// The first shard is the sole owner, and has the keys.
    Owned,
    /// No shard has a role or a key.
    Vacant,
    /// The first shard is the owner, and the last one has an old copy of a key.
    Stray,
    /// The first shard is the owner. The other two do not know each other yet.
    Strangers,
    /// The first shard is the owner. An earlier TAKEOVER has lost nothing.
    TakenOver,
    /// A TAKEOVER has undone committed steps, so each of two shards has any role. Only the repair follows.
    Confused,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct World {
    pub(crate) shards: usize,
    pub(crate) keys: usize,
    /// The number of outdated messages that the network keeps at once.
    pub(crate) late: usize,
    pub(crate) start: Start,
    pub(crate) steers: Steers,
    /// Whether the first shard can be lost forever.
    pub(crate) loses: bool,
    /// Whether the faults can end, and `fix` then runs.
    pub(crate) rests: bool,
    pub(crate) fault: Option<Fault>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    Writes { key: usize, value: Value },
    Runs(Command),
    Advances,
    Migrates { to: usize, keys: &'static [usize] },
    Gets { packet: Packet, has_room: bool },
    Restarts,
    Meets(usize),
    Forgets(usize),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    Commit(usize, Step),
    /// The network keeps a copy in this place.
    Delay(usize, Packet),
    /// A message of a step leaves, and a failover undoes that step.
    Undo(Step, Packet),
    Lose(usize),
    EndFaults,
    Steer([Steering; MAX_SHARDS]),
}

impl World {
    pub(crate) fn shell(&self, me: usize) -> Shell {
        Shell { me, fault: self.fault }
    }

    fn batches(&self) -> &'static [&'static [usize]] {
        BATCHES[self.keys - 1]
    }

    /// Returns what one shard sends another again and again, also in reply to a question at any time.
    fn packets(&self, state: &State, from: usize, to: usize) -> Vec<Packet> {
        let (sender, receiver) = (state.shard(from), state.shard(to));
        let reply = |message| {
            let mut after = sender.clone();
            let reply = after.receive(&receiver.packet(to, from, message)).reply;
            reply.filter(|_| after == *sender)
        };
        let call = sender.split.unanswered(to).filter(|it| matches!(it, Message::Call { .. }));
        let answer = receiver.split.unanswered(from).and_then(reply);
        let lacks = reply(Message::Question((0..self.keys).collect()));
        let lacks = lacks.filter(|it| !matches!(it, Message::Lacks { keys, .. } if keys.is_empty()));
        [call, answer, lacks].into_iter().flatten().map(|message| sender.packet(from, to, message)).collect()
    }

    fn packets_of(&self, state: &State, from: usize) -> impl Iterator<Item = Packet> {
        state
            .living()
            .filter(move |(to, _)| *to != from)
            .flat_map(move |(to, _)| self.packets(state, from, to))
    }

    fn steps(&self, state: &State, me: usize, packets: &[Packet]) -> Vec<Step> {
        let (shard, mut steps) = (state.shard(me), vec![Step::Advances, Step::Restarts]);
        for key in (0..self.keys).filter(|key| shard.serves(&[*key])) {
            steps.extend([Value::Latest, Value::Absent].map(|value| Step::Writes { key, value }));
        }
        for peer in (0..self.shards).filter(|peer| *peer != me) {
            match (shard.host.peers.contains(&peer), state.shards[peer].is_some()) {
                (false, true) => steps.push(Step::Meets(peer)),
                (true, false) => steps.push(Step::Forgets(peer)),
                _ => {}
            }
        }
        for &peer in shard.host.peers.iter() {
            let packet = Packet { from: peer, to: me, message: Message::WantHome, values: EMPTY };
            if shard.host.was_taken_over {
                let packet = Packet { message: Message::Question(Vec::new()), ..packet.clone() };
                steps.push(Step::Gets { packet, has_room: true });
            }
            steps.push(Step::Gets { packet, has_room: true });
            steps.extend(self.batches().iter().map(|keys| Step::Migrates { to: peer, keys }));
            if self.steers == Steers::Commands {
                let commands = [Command::Importing, Command::Migrating, Command::Node, Command::Claim];
                steps.extend(commands.map(|command| Step::Runs(command(peer))));
            }
        }
        if self.steers == Steers::Commands {
            steps.extend(
                [Command::Stable, Command::Node(me), Command::DelSlots, Command::AddSlots].map(Step::Runs),
            );
        }
        for packet in packets.iter().chain(&state.late).filter(|packet| packet.to == me) {
            steps.push(Step::Gets { packet: packet.clone(), has_room: true });
            if matches!(packet.message, Message::Call { .. }) {
                steps.push(Step::Gets { packet: packet.clone(), has_room: false });
            }
        }
        steps
    }

    /// Returns the state after a step that changes something.
    fn commit(&self, state: &State, me: usize, step: &Step) -> Option<State> {
        let mut shard = state.shard(me).clone();
        match step {
            Step::Writes { key, value } => {
                let mut after = state.clone();
                after.write(me, *key, *value);
                return Some(after);
            }
            Step::Runs(command) => _ = self.shell(me).run(&mut shard, *command),
            Step::Advances => shard.split.advance(&shard.host),
            Step::Migrates { to, keys } => _ = shard.split.migrate(*to, keys, &shard.host),
            Step::Gets { packet, has_room } => {
                shard.host.has_room = *has_room;
                _ = shard.receive(packet);
                shard.host.has_room = true;
            }
            Step::Restarts => self.shell(me).restart(&mut shard),
            Step::Meets(peer) => shard.meet(*peer),
            Step::Forgets(peer) => shard.forget(*peer),
        }
        (shard != *state.shard(me)).then(|| {
            let mut after = state.clone();
            after.shards[me] = Some(Arc::new(shard));
            after
        })
    }

    /// Returns the messages that would leave before the commit of one of these steps.
    fn undone(&self, state: &State, me: usize, steps: &[Step]) -> Vec<Action> {
        let split = &state.shard(me).split;
        let kinds = [
            Message::Call { number: 0, call: Call::Home },
            Message::Answer(Verdict { number: 0, is_accepted: true }),
            Message::Lacks { keys: Vec::new(), sent: 0 },
        ];
        let mut actions = Vec::new();
        for step in steps.iter().filter(|_| self.late > 0 && kinds.iter().any(|it| !split.awaits_commit(it)))
        {
            let Some(after) = self.commit(state, me, step) else { continue };
            let early = self.packets_of(&after, me).filter(|packet| !split.awaits_commit(&packet.message));
            actions.extend(early.map(|packet| Action::Undo(step.clone(), packet)));
        }
        actions
    }

    fn delay(&self, state: &State, place: usize, packet: Packet) -> State {
        let mut after = state.clone();
        match after.late.get_mut(place) {
            Some(old) => *old = packet,
            None => after.late.push(packet),
        }
        after
    }

    /// Returns each pair of roles. Each shard with a role may have a key of its own, and no read is judged.
    fn confusions(&self, state: &State) -> Vec<State> {
        let mut all = vec![State { truth: [None; _], phase: Phase::Rest, ..state.clone() }];
        for (me, peer) in [(0, 1), (1, 0)] {
            let roles = [Role::Sole, Role::Home(peer), Role::Guest(peer)];
            let parts =
                roles.into_iter().flat_map(|role| [Value::Absent, Value::Latest].map(|it| (Some(role), it)));
            let parts = Vec::from_iter(parts.chain([(None, Value::Absent)]));
            let with = |state: &State, (role, value): (Option<Role<usize>>, Value)| {
                let mut after = state.clone();
                let shard = after.edit(me);
                shard.split =
                    self.shell(me).start(Record { role, ..Record::default() }, shard.split.steering());
                shard.host.values = EMPTY;
                shard.host.values[me] = value;
                after
            };
            all = all.iter().flat_map(|state| parts.iter().map(|part| with(state, *part))).collect();
        }
        all
    }

    fn reads_are_right(&self, state: &State) -> bool {
        state.living().all(|(_, shard)| {
            let served = self.batches().iter().filter(|keys| shard.serves(keys));
            served.copied().flatten().all(|key| state.is_right(shard, *key))
        })
    }
}

impl Model for World {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut data = EMPTY;
        if self.start != Start::Vacant {
            data[..self.keys].fill(Value::Latest);
        }
        let shard = |me: usize| {
            let is_owner = me == 0 && self.start != Start::Vacant;
            let steering = match self.steers {
                Steers::Imports => Steering { owner: None, mark: Some(usize::from(me == 0)) },
                Steers::Claims => Steering { owner: Some(me), mark: None },
                Steers::Commands => Steering { owner: (data != EMPTY).then_some(0), mark: None },
            };
            let mut values = if is_owner { data } else { EMPTY };
            if self.start == Start::Stray && me == self.shards - 1 {
                values[0] = Value::Old;
            }
            let knows =
                |peer: &usize| *peer != me && (self.start != Start::Strangers || me == 0 || *peer == 0);
            let was_taken_over = matches!(self.start, Start::TakenOver | Start::Confused);
            let host = Host {
                values,
                peers: (0..self.shards).filter(knows).collect(),
                has_room: true,
                was_taken_over,
            };
            let record = Record { role: is_owner.then_some(Role::Sole), ..Record::default() };
            Arc::new(Shard { split: self.shell(me).start(record, steering), host })
        };
        let shards = std::array::from_fn(|me| (me < self.shards).then(|| shard(me)));
        let state = State { shards, truth: data.map(Some), late: Vec::new(), phase: Phase::Faults };
        if self.start == Start::Confused { self.confusions(&state) } else { vec![state] }
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        match state.phase {
            Phase::Faults => actions.extend(self.rests.then_some(Action::EndFaults)),
            Phase::Rest => return actions.extend(rest::all_steerings(state).into_iter().map(Action::Steer)),
            Phase::Stuck | Phase::Repair => return,
        }
        let packets = Vec::from_iter(state.living().flat_map(|(from, _)| self.packets_of(state, from)));
        for (me, _) in state.living() {
            let steps = self.steps(state, me, &packets);
            actions.extend(self.undone(state, me, &steps));
            actions.extend(steps.into_iter().map(|step| Action::Commit(me, step)));
        }
        for place in 0..self.late.min(state.late.len() + 1) {
            actions.extend(packets.iter().map(|packet| Action::Delay(place, packet.clone())));
        }
        actions.extend((self.loses && state.shards[0].is_some()).then_some(Action::Lose(0)));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let after = match action {
            Action::Commit(me, step) => self.commit(state, me, &step)?,
            Action::Delay(place, packet) => self.delay(state, place, packet),
            Action::Undo(_, packet) => {
                let (me, mut after) = (packet.from, self.delay(state, 0, packet));
                self.shell(me).restart(after.edit(me));
                after
            }
            Action::Lose(lost) => state.without(lost),
            Action::EndFaults => rest::end_faults(self, state),
            Action::Steer(steerings) => rest::steer(state, steerings),
        };
        Some(after.renumbered())
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let has_moved = |world: &Self, state: &State| {
            let last = state.shard(world.shards - 1);
            last.role() == Some(Role::Sole) && last.keys().len() == world.keys
        };
        vec![
            Property::always(READS, Self::reads_are_right),
            Property::always(CALLS_END, |_, state: &State| state.phase != Phase::Stuck),
            Property::always(SERVED, rest::is_served),
            Property::always(FIXED, rest::is_fixed),
            Property::sometimes(MOVES, has_moved),
        ]
    }
}
