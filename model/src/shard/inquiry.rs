//! The questions of a node that starts from its nodes.conf: whom it asks, and what each result counts as.
//!
//! The shell asks in rounds. After each round it calls [`Inquiry::decide`], until the node may join. The rule
//! that judges complete answers is [`Saved::admission`].

use std::collections::BTreeSet;

use super::admission::{Admission, Busy, Gap, Objection, Return, Witness};
use super::lineage::Event;
use super::name::Bus;
use super::origin::{HeldData, Origin};
use super::service::Wait;
use crate::compact::Gather;
use crate::rules::Rules;
use crate::state::Saved;
use crate::types::address::Address;
use crate::types::files::{FileReport, Progress};
use crate::types::id::NodeId;

/// The greatest number of peers that are asked in one round.
const MAX_WITNESSES: usize = 16;
/// How often peers are asked in one round. The first answers may name further nodes.
const WAVES: u8 = 2;

/// A time limit of a node that starts. Each one ends in an input, so a world can let it pass at any moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Limit {
    /// A peer does not accept a connection: [`Contact::OutOfReach`].
    Connect,
    /// Like `Connect`, for a further connection after the first one has failed.
    ConnectAgain,
    /// A peer has accepted a connection, and does not answer: [`Contact::Silent`] or [`Bus::Silent`].
    Answer,
    /// The pause between two rounds: [`InquiryEvent::Round`].
    Pause,
    /// The data has taken this long to load, so the answers are too old: [`InquiryEvent::Round`].
    Fresh,
    /// The replica that is to be copied does not connect: [`InquiryEvent::Round`]. It tries once a second.
    ReplicaConnects,
    /// The node has stayed out for this long: [`Own::is_late`].
    Late,
}

impl Limit {
    /// Returns the length of the limit, in milliseconds.
    pub fn millis(self, node_timeout_ms: u64) -> u64 {
        match self {
            Self::Connect | Self::Answer => 500,
            Self::ConnectAgain | Self::Pause => 200,
            Self::Fresh => 1_000,
            Self::ReplicaConnects => 3_000,
            Self::Late => Admission::patience_millis(node_timeout_ms),
        }
    }
}

/// What a peer has told. The default is a peer that has told nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Answer {
    /// Its table of nodes. Absent if it has answered LOADING.
    pub view: Option<Saved>,
    /// How far its data goes, if it is a replica: `Lineage::replica_data`.
    pub data: Option<HeldData>,
    /// The id and the offset of its stream.
    pub stream: (String, u64),
    /// What the starting node has last reported to it about its files.
    pub report: FileReport,
    /// Whether it is in a manual failover: [`crate::NodeState::is_taking_over`].
    pub is_taking_over: bool,
    /// Whether it loads a file. A node that only stays out answers LOADING too, but has no file to load.
    pub is_loading: bool,
    /// Present if it [lacks a write](super::Lineage::lacks_write): the words for an operator.
    pub unapplied: Option<String>,
    /// Present if it has refused one of the questions: the words for an operator.
    pub refusal: Option<String>,
}

/// How the questions to one address have ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Contact {
    /// A node has answered.
    Answered(Box<Answer>),
    /// The connection was accepted, and no answer came in time.
    Silent,
    /// The connection was neither accepted nor refused.
    OutOfReach,
    /// A program runs there that does not tell its table of nodes, or only its bus accepts connections.
    Refused {
        /// The words for an operator.
        text: String,
        /// What its bus has told.
        bus: Bus,
    },
    /// The connection was refused.
    Down,
}

/// Something that has happened to a node that has not joined.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum InquiryEvent {
    /// A round begins.
    Round,
    /// The questions to all addresses that the last step has returned have ended.
    Contacts(Vec<(Address, Contact)>),
    /// The node has waited [alone](Wait::Alone) for one pause. The next round asks further nodes.
    WaitedAlone {
        /// Whether a node has begun to send a message to its bus meanwhile.
        is_called: bool,
    },
    /// An operator has set `cluster-start-asks-peers no`. This takes the place of a round.
    Overruled,
    /// The node has loaded its files or a copy of its replica. Until this event no journal counts as missing.
    Loaded {
        /// Whether the journal of an import is [missing](super::journal::Known::missing).
        lacks_journal: bool,
    },
    /// The loaded files may lack acknowledged writes, because no [promise](super::durability::Promise) holds.
    MayLackWrites,
}

/// What a node that starts knows of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Own {
    /// See [`super::Lineage::origin`].
    pub origin: Origin,
    /// See [`super::Lineage::loaded_progress`].
    pub loaded: Option<Progress>,
    /// The number of this start of its machine, as in [`FileReport::boot`].
    pub boot: u32,
    /// Whether [`Limit::Late`] has passed.
    pub is_late: bool,
}

/// What a node does after a round.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Decision {
    /// Whether it joins, copies a replica, or stays out.
    pub admission: Admission,
    /// With [`Objection::NoAnswer`]: what is missing in the answer of that replica, and the words for an
    /// operator. Absent if the replica is silent or loads.
    pub gap: Option<(Gap, String)>,
    /// Whether any peer has told its table of nodes.
    pub has_witness: bool,
}

/// The state of the questions of a node that starts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Inquiry {
    saved: Saved,
    /// The addresses at which a node may run, with the results of this round.
    peers: Vec<Peer>,
    /// The complete answers of the round before, until this round ends.
    earlier: Vec<Peer>,
    /// The addresses that this round has asked, and how often it has asked.
    asked: BTreeSet<(Box<str>, u16)>,
    waves: u8,
    /// Whether another node runs that cannot be asked.
    has_company: bool,
    /// How often no other node has answered.
    turn: usize,
    /// Whether the loaded data lacks the keys of an import, and no operator has accepted that.
    #[cfg_attr(feature = "serde", serde(default))]
    lacks_journal: bool,
    /// Whether the loaded files may lack acknowledged writes, and no operator has accepted that.
    #[cfg_attr(feature = "serde", serde(default))]
    may_lack_writes: bool,
    /// The peers of this round that refuse the questions, and whose bus tells that they do not follow this node.
    #[cfg_attr(feature = "serde", serde(default))]
    apart: Vec<Address>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Peer {
    address: Address,
    answer: Answer,
    is_out_of_reach: bool,
}

impl Inquiry {
    /// Returns the state of a node with this nodes.conf that has asked no peer yet.
    pub fn new(saved: Saved) -> Self {
        let (peers, earlier, asked, has_company, lacks_journal, may_lack_writes, apart) = Default::default();
        Self {
            saved,
            peers,
            earlier,
            asked,
            waves: 0,
            has_company,
            turn: 0,
            lacks_journal,
            may_lack_writes,
            apart,
        }
    }

    /// The name of this node.
    pub fn me(&self) -> NodeId {
        self.saved.me
    }

    /// Handles one event, and returns the addresses that the shell has to ask now. A round is over when there
    /// are none.
    pub fn step(&mut self, rules: &Rules, event: InquiryEvent) -> Vec<Address> {
        match event {
            InquiryEvent::Round => {
                self.apart.clear();
                self.earlier = self.peers.drain(..).filter(|peer| peer.gap().is_none()).collect();
                let me = self.saved.nodes.iter().filter(|node| node.id == self.saved.me);
                self.asked = me.map(|me| (me.address.ip.clone(), me.address.port)).into_set();
                self.waves = 0;
            }
            InquiryEvent::Contacts(all) => all.into_iter().for_each(|(at, contact)| self.note(at, contact)),
            InquiryEvent::WaitedAlone { is_called } => {
                self.has_company |= is_called;
                self.turn = self.turn.wrapping_add(1);
                return Vec::new();
            }
            InquiryEvent::Overruled => {
                self.peers.clear();
                (self.has_company, self.lacks_journal, self.may_lack_writes) = (true, false, false);
                return Vec::new();
            }
            InquiryEvent::Loaded { lacks_journal } => {
                self.lacks_journal = lacks_journal;
                return Vec::new();
            }
            InquiryEvent::MayLackWrites => {
                self.may_lack_writes = true;
                return Vec::new();
            }
        }
        let next = if self.waves < WAVES { self.next_wave(rules) } else { Vec::new() };
        if next.is_empty() {
            (self.earlier, self.asked, self.waves) = (Vec::new(), BTreeSet::new(), WAVES);
        }
        next
    }

    fn next_wave(&mut self, rules: &Rules) -> Vec<Address> {
        self.waves += 1;
        let addresses = self.saved.witnesses(rules, &self.witnesses(&Origin::Unknown), self.turn);
        let room = (MAX_WITNESSES + 1).saturating_sub(self.asked.len());
        addresses.into_iter().filter(|it| self.asked.insert((it.ip.clone(), it.port))).take(room).collect()
    }

    /// A peer that is only slow keeps its last answer: one late answer must not let this node destroy the
    /// data of its replica.
    fn note(&mut self, address: Address, contact: Contact) {
        let earlier = self.earlier.extract_if(.., |old| old.address == address).next();
        let peer = |answer, is_out_of_reach| Peer { address: address.clone(), answer, is_out_of_reach };
        self.peers.extend(match contact {
            Contact::Answered(answer) => Some(peer(*answer, false)),
            Contact::Silent => earlier.or(Some(peer(Answer::default(), false))),
            Contact::OutOfReach => earlier.or(Some(peer(Answer::default(), true))),
            Contact::Refused { text, bus } => {
                self.has_company = true;
                // Its bus may tell that it does not follow this node, for example because it has replaced it.
                let may_follow = match bus {
                    Bus::Node { master, .. } => master == Some(self.saved.me),
                    Bus::Closed => false,
                    Bus::Silent | Bus::Unknown => true,
                };
                if !may_follow && bus != Bus::Closed {
                    self.apart.push(address.clone());
                }
                may_follow.then(|| peer(Answer { refusal: Some(text), ..Answer::default() }, false))
            }
            Contact::Down => None,
        });
    }

    /// Decides what the node does, with the answers of the last round.
    pub fn decide(&self, rules: &Rules, own: &Own) -> Decision {
        let heard = self.witnesses(&own.origin);
        let (busy, gaps): (Vec<Busy>, Vec<_>) =
            self.peers.iter().filter_map(|peer| peer.busy(self.saved.me, own, &heard)).unzip();
        let start = Return {
            loaded: own.loaded,
            boot: own.boot,
            is_late: own.is_late,
            has_company: self.has_company,
        };
        let admission = match self.saved.admission(rules, start, &heard, &busy) {
            Admission::Join if self.lacks_journal => self.saved.admission_without_journal(rules, &heard),
            Admission::Join if self.may_lack_writes => {
                self.saved.admission_after_crash(rules, &heard, &self.apart)
            }
            admission => admission,
        };
        let is_awaited = |(Busy::Loading(at) | Busy::Silent(at)): &Busy| {
            let mut nodes = heard.iter().map(|it| it.view).chain([&self.saved]).flat_map(|view| &view.nodes);
            let is_named = |id| admission == Admission::Wait(Objection::NoAnswer(id));
            nodes.any(|node| is_named(node.id) && node.address.ip == at.ip && node.address.port == at.port)
        };
        let gap = busy.iter().zip(gaps).find(|(busy, _)| is_awaited(busy)).and_then(|(_, gap)| gap);
        Decision { admission, gap, has_witness: !heard.is_empty() }
    }

    /// Returns the address and the answer of the node with this name, as [`Admission::Copy`] gives it.
    pub fn answer_of(&self, name: NodeId) -> Option<(&Address, &Answer)> {
        let is_it = |peer: &&Peer| peer.answer.view.as_ref().is_some_and(|view| view.me == name);
        self.peers.iter().find(is_it).map(|peer| (&peer.address, &peer.answer))
    }

    /// Returns an event for each replica that has told how far its data goes. The lineage takes these before the
    /// node joins.
    pub fn replicas(&self) -> impl Iterator<Item = Event> + '_ {
        let answers = self.peers.iter().map(|peer| &peer.answer).filter(|it| it.unapplied.is_none());
        answers.filter_map(|it| {
            let data = it.data.clone().filter(|data| data.get().id == it.stream.0)?;
            Some(Event::FindsReplica { data, offset: it.stream.1 })
        })
    }

    fn witnesses(&self, origin: &Origin) -> Vec<Witness<'_>> {
        self.peers.iter().filter_map(|peer| peer.answer.witness(self.saved.me, origin)).collect()
    }
}

impl Own {
    /// Returns a value with these fields.
    pub const fn new(origin: Origin, loaded: Option<Progress>, boot: u32, is_late: bool) -> Self {
        Self { origin, loaded, boot, is_late }
    }
}

impl Answer {
    /// Returns who is served while the master waits for this replica, whose data it wants to copy.
    pub fn wait(&self) -> Wait {
        Wait::ForReplica { id: self.stream.0.clone(), offset: self.stream.1.saturating_add(1) }
    }

    /// Returns the place of a master that has copied this replica.
    pub fn origin(&self) -> Origin {
        let data = self.data.as_ref().map(HeldData::get);
        data.map(|it| Origin::At { id: it.id.to_owned(), offset: it.offset }).unwrap_or_default()
    }

    fn witness(&self, me: NodeId, origin: &Origin) -> Option<Witness<'_>> {
        Some(Witness {
            view: self.view.as_ref()?,
            newer_data: self.newer_data(me, origin).filter(|_| self.unapplied.is_none()),
            report: self.report,
            is_taking_over: self.is_taking_over,
        })
    }

    fn newer_data(&self, me: NodeId, origin: &Origin) -> Option<Progress> {
        origin.newer_data(me.as_str(), &self.data.as_ref()?.get())
    }
}

impl Peer {
    fn gap(&self) -> Option<(Gap, String)> {
        let out_of_reach = || self.is_out_of_reach.then(|| (Gap::OutOfReach, "is out of reach".to_owned()));
        self.answer.refusal.clone().map(|text| (Gap::Refuses, text)).or_else(out_of_reach)
    }

    /// Returns what this peer counts as if something is missing in its answer, and the gap if there is one.
    ///
    /// A node that only stays out counts as silent, so that two nodes do not wait for each other forever.
    fn busy(&self, me: NodeId, own: &Own, heard: &[Witness<'_>]) -> Option<(Busy, Option<(Gap, String)>)> {
        let answer = &self.answer;
        let write = answer.unapplied.clone().filter(|_| answer.newer_data(me, &own.origin).is_some());
        if let Some((gap, text)) = self.gap().or(write.map(|write| (Gap::Incomplete, write))) {
            return Some((gap.as_busy(&self.address, own.is_late, heard)?, Some((gap, text))));
        }
        let busy = if answer.is_loading { Busy::Loading } else { Busy::Silent };
        answer.view.is_none().then(|| (busy(self.address.clone()), None))
    }
}
