//! What the simulated shell keeps for one node, and the numbers of all names in a run.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use super::bus::ConnectionId;
use super::data::Data;
use super::settings::Micros;
use super::setup::Member;
use crate::check::random::Random;
use crate::config::Config;
use crate::input::{Delay, Timer};
use crate::message::GossipEntry;
use crate::migration::{JobName, JobTimer};
use crate::pace::{Millis, PeerClock, Timers};
use crate::route::RouteTable;
use crate::shard::Waking;
use crate::state::NodeState;
use crate::types::id::NodeId;

/// Whether a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Life {
    Up,
    Paused,
    /// Its process has ended. Its machine refuses connections.
    Ended,
    /// Its machine answers nothing.
    Silent,
}

impl Life {
    pub(super) fn has_ended(self) -> bool {
        matches!(self, Self::Ended | Self::Silent)
    }
}

/// What a node keeps about one name. It fills one line of the cache.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
pub(super) struct Contact {
    pub(super) clock: PeerClock,
    pub(super) outbound: Option<ConnectionId>,
    pub(super) inbound: Option<ConnectionId>,
}

pub(super) struct Node {
    pub(super) config: Config,
    pub(super) core: NodeState,
    /// The state after the last step that has asked for nodes.conf to be written.
    pub(super) written: NodeState,
    /// The state in nodes.conf until the first such step, if a world says that it is older.
    pub(super) older: Option<NodeState>,
    /// The state after the last fsync. It is kept only if the power of the node is going to fail.
    pub(super) durable: Option<NodeState>,
    /// The routing table, unless [`Effect::RoutesChanged`](crate::Effect) has come since it was built.
    pub(super) routes: OnceCell<RouteTable>,
    pub(super) life: Life,
    pub(super) is_dead: bool,
    /// The position of the first master of its shard.
    pub(super) shard: usize,
    /// By the numbers of [`Names`].
    pub(super) contacts: Vec<Contact>,
    /// For each name, the time before which the cron has nothing to do for it.
    pub(super) idle_until: Vec<Millis>,
    /// Whether the table of nodes may have changed since the last cron.
    pub(super) table_changed: bool,
    pub(super) timers: Timers,
    pub(super) job_timers: BTreeMap<(JobName, JobTimer), Millis>,
    /// When each undecided hand-over is overdue.
    pub(super) undecided: BTreeMap<JobName, Millis>,
    pub(super) crons: u64,
    /// When its last fsync ends.
    pub(super) busy_until: Micros,
    pub(super) writes_stopped: bool,
    pub(super) writes_paused: bool,
    pub(super) waking: Option<Waking>,
    pub(super) data: Data,
    pub(super) random: Random,
}

impl Node {
    pub(super) fn new(member: &Member, data: Data, shard: usize, random: Random) -> Self {
        let core = member.state();
        Self {
            config: member.config.clone(),
            written: core.clone(),
            older: member.older.clone(),
            durable: None,
            routes: OnceCell::new(),
            life: if member.is_down { Life::Ended } else { Life::Up },
            is_dead: member.is_down,
            shard,
            contacts: Vec::new(),
            idle_until: Vec::new(),
            table_changed: true,
            timers: Timers::default(),
            job_timers: BTreeMap::new(),
            undecided: BTreeMap::new(),
            crons: 0,
            busy_until: 0,
            writes_stopped: core.successor().is_some(),
            writes_paused: false,
            waking: None,
            data,
            random,
            core,
        }
    }

    pub(super) fn runs(&self) -> bool {
        self.life == Life::Up
    }

    /// Returns the state in nodes.conf, after the process has ended.
    pub(super) fn on_disk(&self) -> &NodeState {
        let durable = self.durable.as_ref().filter(|_| self.life == Life::Silent);
        durable.or(self.older.as_ref()).unwrap_or(&self.written)
    }

    #[inline]
    pub(super) fn contact(&self, name: usize) -> &Contact {
        const NONE: &Contact = &Contact { clock: PeerClock::NEVER, outbound: None, inbound: None };
        self.contacts.get(name).unwrap_or(NONE)
    }

    #[inline]
    pub(super) fn contact_mut(&mut self, name: usize) -> &mut Contact {
        if name >= self.contacts.len() {
            self.contacts.resize(name + 1, Contact::default());
            self.idle_until.resize(name + 1, 0);
        }
        &mut self.contacts[name]
    }

    /// Returns the stamps of the nodes that a gossip section names. They are copied in a loop of its
    /// own, in which the processor waits for the memory of many of them at once.
    pub(super) fn clocks(&self, names: &mut Names, gossip: &[GossipEntry]) -> Vec<PeerClock> {
        let numbers: Vec<usize> = gossip.iter().map(|entry| names.number(&entry.node)).collect();
        numbers.iter().map(|name| self.contact(*name).clock).collect()
    }

    /// Makes the next cron look at a name.
    pub(super) fn watch(&mut self, name: usize) {
        self.contact_mut(name);
        self.idle_until[name] = 0;
    }

    pub(super) fn routes(&self) -> &RouteTable {
        self.routes.get_or_init(|| self.core.route_table(&self.config))
    }

    /// Returns the timers that run in the state of the start, each with its whole delay.
    pub(super) fn first_timers(&self) -> Vec<(Timer, Delay)> {
        let delay = |timer: Timer| match timer {
            Timer::PongOverdue(_) | Timer::HandshakeExpires(_) => Delay::Handshake,
            Timer::ReportExpires { .. } => Delay::ReportValidity,
            Timer::BlacklistExpires(_) => Delay::Blacklist,
            Timer::StartupDelay => Delay::Startup,
            Timer::RejoinDelay => Delay::Rejoin,
            Timer::ElectionDelay => self.core.election().delay(&self.config.rules),
            Timer::ElectionTimeout | Timer::ElectionRetry => Delay::ElectionTimeout,
            Timer::AskForVotesAgain => Delay::AskAgain,
            Timer::ManualFailoverEnds => Delay::ManualFailover,
            Timer::ReplicaMigration => Delay::ReplicaMigration,
            Timer::VoteExpires(_) => Delay::VoteValidity,
        };
        self.core.armed_timers().map(|timer| (timer, delay(timer))).collect()
    }
}

/// Gives each name of a node a number, also the placeholders of handshakes. The first numbers are the
/// positions of the nodes.
pub(super) struct Names {
    numbers: BTreeMap<NodeId, usize>,
    ids: Vec<NodeId>,
    /// The number that was last looked up with each hash. A run looks up each name in each gossip
    /// section twice.
    recent: Vec<u16>,
}

impl Names {
    const HASHES: usize = 1 << 16;

    pub(super) fn new() -> Self {
        Self { numbers: BTreeMap::new(), ids: Vec::new(), recent: vec![0; Self::HASHES] }
    }

    #[inline]
    pub(super) fn number(&mut self, id: &NodeId) -> usize {
        let hash = id.quick_hash() as usize % Self::HASHES;
        let guess = usize::from(self.recent[hash]);
        if self.ids.get(guess).is_some_and(|it| it.cmp(id).is_eq()) { guess } else { self.search(id, hash) }
    }

    #[cold]
    fn search(&mut self, id: &NodeId, hash: usize) -> usize {
        let number = *self.numbers.entry(*id).or_insert(self.ids.len());
        self.ids.extend((number == self.ids.len()).then_some(*id));
        self.recent[hash] = number as u16;
        number
    }

    pub(super) fn id(&self, number: usize) -> NodeId {
        self.ids[number]
    }
}
