//! A state of the split's worlds, and the shell around the real rules. A step of a shard is one commit.

use std::sync::Arc;

use slotproof_model::split::{self, Call, Effects, Request, Role, Route};

/// Shards and keys are numbered from 0.
pub(crate) type Split = split::Split<usize, usize>;
pub(crate) type Message = split::Message<usize, usize>;
pub(crate) type Steering = split::Steering<usize>;

pub(crate) const MAX_SHARDS: usize = 3;
pub(crate) const MAX_KEYS: usize = 2;

/// A copy of a key is compared only with the last write, so the number of writes needs no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Value {
    Absent,
    Latest,
    Old,
}

pub(crate) type Values = [Value; MAX_KEYS];
pub(crate) const EMPTY: Values = [Value::Absent; MAX_KEYS];

/// What the rules read of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Host {
    pub(crate) values: Values,
    pub(crate) peers: Arc<[usize]>,
    pub(crate) has_room: bool,
    pub(crate) was_taken_over: bool,
}

impl split::Shard<usize, usize> for Host {
    fn has(&self, key: &usize) -> bool {
        self.values[*key] != Value::Absent
    }

    fn is_empty(&self) -> bool {
        self.values == EMPTY
    }

    fn has_room(&self) -> bool {
        self.has_room
    }

    fn peers(&self) -> &[usize] {
        &self.peers
    }

    fn may_have_lost_steps(&self) -> bool {
        self.was_taken_over
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Shard {
    pub(crate) split: Split,
    pub(crate) host: Host,
}

/// A message in the network. `values` are those of the keys in a call.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Packet {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) message: Message,
    pub(crate) values: Values,
}

impl Shard {
    pub(crate) fn keys(&self) -> Vec<usize> {
        (0..MAX_KEYS).filter(|key| self.host.values[*key] != Value::Absent).collect()
    }

    pub(crate) fn role(&self) -> Option<Role<usize>> {
        self.split.record().role
    }

    /// Whether it runs a request with ASKING. Without ASKING it serves no more than that.
    pub(crate) fn serves(&self, keys: &[usize]) -> bool {
        self.split.route(Request { keys, is_asking: true, has_asked_guest: true }, &self.host) == Route::Serve
    }

    pub(crate) fn receive(&mut self, packet: &Packet) -> Effects<usize, usize> {
        let effects = self.split.receive(packet.from, &packet.message, &self.host);
        if let (true, Message::Call { call: Call::Keys(keys), .. }) = (effects.stores, &packet.message) {
            keys.iter().for_each(|key| self.host.values[*key] = packet.values[*key]);
        }
        effects.deletes.iter().for_each(|key| self.host.values[*key] = Value::Absent);
        effects
    }

    pub(crate) fn packet(&self, from: usize, to: usize, message: Message) -> Packet {
        let mut values = EMPTY;
        if let Message::Call { call: Call::Keys(keys), .. } = &message {
            keys.iter().for_each(|key| values[*key] = self.host.values[*key]);
        }
        Packet { from, to, message, values }
    }

    pub(crate) fn forget(&mut self, lost: usize) {
        self.split.forget(lost);
        self.host.peers = self.host.peers.iter().copied().filter(|peer| *peer != lost).collect();
        let Steering { owner, mark } = self.split.steering();
        self.split
            .steer(Steering { owner: owner.filter(|it| *it != lost), mark: mark.filter(|it| *it != lost) });
    }

    pub(crate) fn meet(&mut self, new: usize) {
        let is_peer = |peer: &usize| *peer == new || self.host.peers.contains(peer);
        self.host.peers = (0..MAX_SHARDS).filter(is_peer).collect();
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Phase {
    Faults,
    /// The faults have ended, and each call has its answer.
    Rest,
    /// The faults have ended, and a call gets no answer.
    Stuck,
    /// After the rest, the shards have any tables and marks, and `fix` is about to run.
    Repair,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct State {
    /// A shard that is lost forever is `None`.
    pub(crate) shards: [Option<Arc<Shard>>; MAX_SHARDS],
    /// What a read of each key must return. It is `None` from the loss of the key's shard to the next write.
    pub(crate) truth: [Option<Value>; MAX_KEYS],
    /// Copies of earlier messages, which can arrive often and after any number of further steps.
    pub(crate) late: Vec<Packet>,
    pub(crate) phase: Phase,
}

impl State {
    pub(crate) fn living(&self) -> impl Iterator<Item = (usize, &Shard)> + Clone {
        self.shards.iter().enumerate().filter_map(|(at, shard)| Some((at, &**shard.as_ref()?)))
    }

    pub(crate) fn names(&self) -> impl DoubleEndedIterator<Item = usize> + Clone + use<> {
        let is_living = self.shards.each_ref().map(Option::is_some);
        (0..MAX_SHARDS).filter(move |at| is_living[*at])
    }

    /// Whether a shard has the last write of a key.
    pub(crate) fn is_right(&self, shard: &Shard, key: usize) -> bool {
        self.truth[key].is_none_or(|truth| shard.host.values[key] == truth)
    }

    pub(crate) fn shard(&self, at: usize) -> &Shard {
        self.shards[at].as_ref().unwrap()
    }

    pub(crate) fn edit(&mut self, at: usize) -> &mut Shard {
        Arc::make_mut(self.shards[at].as_mut().unwrap())
    }

    pub(crate) fn write(&mut self, at: usize, key: usize, value: Value) {
        let copies = self.shards.iter_mut().flatten().filter(|it| it.host.values[key] == Value::Latest);
        let copies = copies.map(|shard| &mut Arc::make_mut(shard).host.values[key]);
        for copy in copies.chain(self.late.iter_mut().map(|packet| &mut packet.values[key])) {
            if *copy == Value::Latest {
                *copy = Value::Old;
            }
        }
        self.edit(at).host.values[key] = value;
        self.truth[key] = Some(value);
    }

    /// Ends a shard forever. If it has a role, each key that no other shard serves may be lost with it.
    pub(crate) fn without(&self, lost: usize) -> Self {
        let mut after = self.clone();
        after.shards[lost] = None;
        after.late.retain(|packet| packet.to != lost);
        for key in (0..MAX_KEYS).filter(|_| self.shard(lost).role().is_some()) {
            if !after.living().any(|(_, shard)| shard.serves(&[key])) {
                after.truth[key] = None;
            }
        }
        after
    }

    /// Drops each verdict whose number is below those of all messages that can still arrive. No rule can tell
    /// it from none. Then replaces each number by its rank, so that the calls need no limit.
    pub(crate) fn renumbered(mut self) -> Self {
        let mut oldest = [[u64::MAX; MAX_SHARDS]; MAX_SHARDS];
        for (from, shard) in self.living() {
            if let Some((to, _)) = shard.split.record().call {
                oldest[to][from] = shard.split.record().sent;
            }
        }
        for packet in &self.late {
            if let Message::Call { number, .. } | Message::Lacks { sent: number, .. } = packet.message {
                oldest[packet.to][packet.from] = number.min(oldest[packet.to][packet.from]);
            }
        }
        for me in self.names() {
            self.edit(me).split.retain_verdicts(|peer, number| oldest[me][peer] <= number);
        }
        let mut used = [0u64; MAX_SHARDS];
        self.visit_numbers(&mut |shard, number| used[shard] |= 1 << *number);
        self.visit_numbers(&mut |shard, number| {
            *number = u64::from((used[shard] & ((1 << *number) - 1)).count_ones());
        });
        self.late.sort();
        self.late.dedup();
        self
    }

    fn visit_numbers(&mut self, visit: &mut impl FnMut(usize, &mut u64)) {
        for shard in self.shards.iter_mut().flatten() {
            Arc::make_mut(shard).split.visit_numbers(visit);
        }
        for Packet { from, to, message, .. } in &mut self.late {
            match message {
                Message::Call { number, .. } | Message::Inquiry { number } => visit(*from, number),
                Message::Answer(verdict) => visit(*to, &mut verdict.number),
                Message::Lacks { sent, .. } => visit(*from, sent),
                Message::Vacant { number, sent, .. } => {
                    visit(*to, number);
                    visit(*from, sent);
                }
                Message::Question(_) | Message::WantHome => {}
            }
        }
    }
}
