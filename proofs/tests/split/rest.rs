//! What happens when the faults end: the calls finish, clients find their keys, and `redis-cli --cluster fix`
//! closes the slot. No client writes meanwhile.

use slotproof_model::split::{Migration, Record, Request, Role, Route};

use super::commands::Command;
use super::state::{EMPTY, MAX_SHARDS, Message, Packet, Phase, Shard, State, Steering};
use super::world::{Start, World};

/// More rounds of messages, redirections or tries of a MIGRATE count as endless.
const MAX_ROUNDS: usize = 12;

/// Delivers a message, and the reply to it.
fn exchange(state: &mut State, packet: &Packet) {
    if state.shards[packet.to].is_some()
        && let Some(message) = state.edit(packet.to).receive(packet).reply
    {
        _ = state.edit(packet.from).receive(&Packet {
            from: packet.to,
            to: packet.from,
            message,
            values: EMPTY,
        });
    }
}

/// Delivers messages until no shard has an open call. Returns `None` if that never happens.
fn deliver(state: &mut State) -> Option<()> {
    for _ in 0..MAX_ROUNDS {
        for from in state.names() {
            for to in state.names().filter(|to| *to != from) {
                if let Some(message) = state.shard(from).split.unanswered(to) {
                    exchange(state, &state.shard(from).packet(from, to, message));
                }
            }
        }
        if state.living().all(|(_, shard)| shard.split.record().call.is_none()) {
            return Some(());
        }
    }
    None
}

fn ask_for_home(state: &mut State, from: usize) -> Option<()> {
    for to in state.names().filter(|to| *to != from) {
        exchange(state, &Packet { from, to, message: Message::WantHome, values: EMPTY });
    }
    deliver(state)
}

/// Lets all shards forget the lost one, meet the others, and finish their calls. With no message left, the
/// numbers no longer matter, so the state keeps only the roles and the keys.
pub(crate) fn end_faults(world: &World, state: &State) -> State {
    let mut rest = State { late: Vec::new(), ..state.clone() };
    for me in state.names() {
        for peer in (0..world.shards).filter(|peer| *peer != me) {
            match (state.shards[peer].is_some(), state.shard(me).host.peers.contains(&peer)) {
                (true, false) => rest.edit(me).meet(peer),
                (false, true) => rest.edit(me).forget(peer),
                _ => {}
            }
        }
    }
    rest.phase = if deliver(&mut rest).is_some() { Phase::Rest } else { Phase::Stuck };
    for me in state.names() {
        let record = Record { role: rest.shard(me).role(), ..Record::default() };
        rest.edit(me).split = world.shell(me).start(record, Steering { owner: None, mark: None });
    }
    rest
}

/// Returns each combination of tables and marks. No rule reads the source of IMPORTING, so one suffices.
pub(crate) fn all_steerings(state: &State) -> Vec<[Steering; MAX_SHARDS]> {
    let mut all = vec![[Steering { owner: None, mark: None }; MAX_SHARDS]];
    for (me, shard) in state.living() {
        let mut longer = Vec::new();
        for owner in state.names().map(Some).chain([None]) {
            let peers = shard.host.peers.iter().take(if owner == Some(me) { MAX_SHARDS } else { 1 });
            for mark in peers.copied().map(Some).chain([None]) {
                longer.extend(all.iter().copied().map(|mut steerings| {
                    steerings[me] = Steering { owner, mark };
                    steerings
                }));
            }
        }
        all = longer;
    }
    all
}

pub(crate) fn steer(state: &State, steerings: [Steering; MAX_SHARDS]) -> State {
    let mut after = State { phase: Phase::Repair, ..state.clone() };
    state.names().for_each(|me| after.edit(me).split.steer(steerings[me]));
    after
}

/// Whether a client that begins at the owner reads each key. An owner without a role beside two other shards
/// is left to `fix`: it cannot join their split, and its mark may name the wrong one.
pub(crate) fn is_served(world: &World, state: &State) -> bool {
    calm_clusters(world, state, false).all(|cluster| {
        let Some(cluster) = cluster else { return false };
        let may_wait = |owner: &usize| cluster.shard(*owner).role().is_none() && state.names().count() > 2;
        let owner = cluster.owner().filter(|owner| !may_wait(owner));
        owner.is_none_or(|owner| (0..world.keys).all(|key| cluster.clone().read(owner, key).is_some()))
    })
}

pub(crate) fn is_fixed(world: &World, state: &State) -> bool {
    let clusters = calm_clusters(world, state, false).chain(calm_clusters(world, state, true));
    clusters.into_iter().all(|cluster| cluster.and_then(Cluster::fix).is_some())
}

/// Returns the cluster after all messages and heartbeats, for each shard that may have the greatest epoch.
fn calm_clusters<'w>(
    world: &'w World,
    state: &State,
    is_gossip_quick: bool,
) -> impl Iterator<Item = Option<Cluster<'w>>> {
    let winners = state.names().filter(|_| state.phase == Phase::Repair);
    winners.map(move |winner| {
        let mut cluster = Cluster { world, state: state.clone(), winner, is_gossip_quick };
        cluster.advance().and_then(|()| cluster.gossip()).map(|()| cluster)
    })
}

/// A cluster without faults. Its methods return `None` where they hang or are refused.
#[derive(Clone)]
struct Cluster<'w> {
    world: &'w World,
    state: State,
    /// The shard with the greatest config epoch.
    winner: usize,
    /// Whether heartbeats arrive after each command of `fix`, or only before and after it.
    is_gossip_quick: bool,
}

impl Cluster<'_> {
    fn shard(&self, me: usize) -> &Shard {
        self.state.shard(me)
    }

    fn claims(&self, me: usize) -> bool {
        self.shard(me).split.steering().owner == Some(me)
    }

    fn owner(&self) -> Option<usize> {
        [self.winner].into_iter().chain(self.state.names()).find(|me| self.claims(*me))
    }

    /// Lets each shard make its own call, and get the answer.
    fn advance(&mut self) -> Option<()> {
        for me in self.state.names() {
            let shard = self.state.edit(me);
            shard.split.advance(&shard.host);
            if let Some(peer) = shard.split.record().peer().filter(|_| shard.host.was_taken_over) {
                let packet = shard.packet(me, peer, Message::Question(Vec::new()));
                exchange(&mut self.state, &packet);
            }
        }
        deliver(&mut self.state)
    }

    /// Advances until three rounds have changed no role. A founder needs that many.
    fn settle(&mut self) -> Option<()> {
        let roles = |state: &State| state.shards.each_ref().map(|shard| shard.as_ref().map(|it| it.role()));
        let mut calm_rounds = 0;
        for _ in 0..MAX_ROUNDS {
            let before = roles(&self.state);
            self.advance()?;
            calm_rounds = if roles(&self.state) == before { calm_rounds + 1 } else { 0 };
            if calm_rounds == 3 {
                return Some(());
            }
        }
        None
    }

    fn gossip(&mut self) -> Option<()> {
        if let Some(owner) = self.owner() {
            for me in self.state.names().filter(|me| *me != owner) {
                self.world.shell(me).run(self.state.edit(me), Command::Claim(owner));
            }
        }
        self.settle()
    }

    /// Follows the redirections of a client to the right value.
    fn read(mut self, mut at: usize, key: usize) -> Option<()> {
        let (mut is_asking, mut has_asked_guest) = (false, false);
        for _ in 0..MAX_ROUNDS {
            let shard = self.state.shards[at].as_deref()?;
            match shard.split.route(Request { keys: &[key], is_asking, has_asked_guest }, &shard.host) {
                Route::Serve => return self.state.is_right(shard, key).then_some(()),
                Route::Question(to, keys) => {
                    let packet = shard.packet(at, to, Message::Question(keys));
                    exchange(&mut self.state, &packet);
                    has_asked_guest = true;
                }
                Route::WantHome => ask_for_home(&mut self.state, at)?,
                Route::Ask(to) => (at, is_asking, has_asked_guest) = (to, true, false),
                Route::Moved(to) => (at, is_asking, has_asked_guest) = (to?, false, false),
                Route::Wait | Route::TryAgain => return None,
            }
        }
        None
    }
}

/// The steps of `redis-cli --cluster fix`.
impl Cluster<'_> {
    fn fix(mut self) -> Option<()> {
        let keys: usize = self.state.living().map(|(_, shard)| shard.keys().len()).sum();
        // A second home shows itself only when the slot has an owner.
        for _ in 0..=u8::from(self.world.start == Start::Confused) {
            if self.state.names().any(|me| self.is_migrating(me) || self.is_importing(me)) {
                self.fix_open_slot()?;
            }
            if self.owner().is_none() {
                self.assign(self.fullest())?;
            }
            self.gossip()?;
        }
        let owner = self.owner()?;
        (self.world.start != Start::Confused || self.shard(owner).keys().len() == keys).then_some(())?;
        let is_closed = |(me, shard): (usize, &Shard)| {
            let role = (me == owner).then_some(Role::Sole);
            shard.role() == role
                && shard.split.steering().mark.is_none()
                && (me == owner || shard.keys().is_empty())
        };
        let has_keys = (0..self.world.keys).all(|key| self.state.is_right(self.shard(owner), key));
        (self.state.living().all(is_closed) && has_keys).then_some(())
    }

    fn fix_open_slot(&mut self) -> Option<()> {
        let names = self.state.names();
        let owners =
            Vec::from_iter(names.clone().filter(|me| self.claims(*me) || !self.shard(*me).keys().is_empty()));
        let mut migrating = Vec::from_iter(names.clone().filter(|me| self.is_migrating(*me)));
        let mut importing = Vec::from_iter(names.clone().filter(|me| self.is_importing(*me)));
        let owner = if let [only] = owners[..] { only } else { self.fullest() };
        if owners.len() != 1 {
            self.send(owner, Command::Stable)?;
            self.assign(owner)?;
            migrating.clear();
            importing.retain(|me| *me != owner && !owners.contains(me));
            for other in owners.into_iter().filter(|other| *other != owner) {
                self.world.shell(other).run(self.state.edit(other), Command::DelSlots);
                self.send(other, Command::Node(owner))?;
                self.send(other, Command::Importing(owner))?;
                importing.push(other);
            }
        }
        match (&migrating[..], &importing[..]) {
            (&[source], &[target]) => self.move_slot(source, target),
            ([], [_, ..]) => {
                for &other in importing.iter().filter(|other| **other != owner) {
                    self.migrate(other, owner)?;
                    self.send(other, Command::Stable)?;
                }
                names
                    .filter(|other| *other != owner)
                    .try_for_each(|other| self.send(other, Command::Node(owner)))
            }
            (&[source], _) => {
                let target = self.shard(source).split.steering().mark.filter(|it| importing.contains(it));
                match target {
                    Some(target) => self.move_slot(source, target)?,
                    None => self.send(source, Command::Stable)?,
                }
                let mut others = importing.into_iter().filter(|other| Some(*other) != target);
                others.try_for_each(|other| self.send(other, Command::Stable))
            }
            _ => Some(()),
        }
    }

    fn move_slot(&mut self, source: usize, target: usize) -> Option<()> {
        self.send(target, Command::Importing(source))?;
        self.send(source, Command::Migrating(target))?;
        self.migrate(source, target)?;
        let others = self.state.names().filter(|other| ![source, target].contains(other));
        [target, source].into_iter().chain(others).try_for_each(|me| self.send(me, Command::Node(target)))
    }

    /// GETKEYSINSLOT and MIGRATE, until no key is left.
    fn migrate(&mut self, from: usize, to: usize) -> Option<()> {
        for _ in 0..MAX_ROUNDS {
            let shard = self.state.edit(from);
            match shard.split.migrate(to, &shard.keys(), &shard.host) {
                Migration::NoKey => return self.settle(),
                Migration::WantHome => ask_for_home(&mut self.state, from)?,
                Migration::Wait => self.settle()?,
                Migration::Offered | Migration::Sent => deliver(&mut self.state)?,
            }
        }
        None
    }

    /// DELSLOTS, ADDSLOTS and BUMPEPOCH in one MULTI. The tool ignores that DELSLOTS finds no owner.
    fn assign(&mut self, me: usize) -> Option<()> {
        self.world.shell(me).run(self.state.edit(me), Command::DelSlots);
        self.send(me, Command::AddSlots)
    }

    fn send(&mut self, me: usize, command: Command) -> Option<()> {
        self.world.shell(me).run(self.state.edit(me), command).then_some(())?;
        if [Command::AddSlots, Command::Node(me)].contains(&command) {
            self.winner = me;
        }
        if self.is_gossip_quick { self.gossip() } else { self.settle() }
    }

    /// The first shard wins a tie. Each shard can have each role, so other orders add nothing.
    fn fullest(&self) -> usize {
        self.state.names().rev().max_by_key(|me| self.shard(*me).keys().len()).unwrap()
    }

    fn is_migrating(&self, me: usize) -> bool {
        self.claims(me) && self.shard(me).split.steering().mark.is_some()
    }

    fn is_importing(&self, me: usize) -> bool {
        self.shard(me).split.shown_source().is_some()
    }
}
