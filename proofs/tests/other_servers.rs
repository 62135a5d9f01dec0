//! Claim: a replica that runs Redis or Valkey never confirms a write that it has discarded because only
//! Slotproof has its request ([`OwnPart`]), and it needs no dump without such a write.
//!
//! The worlds of the checker have one program in a shard, so this file has a small model of its own: two nodes
//! of Slotproof, of which one is the master, and a replica of another server that may follow either one.

use slotproof_model::shard::OwnPart;
use stateright::{Checker, Model, Property};

const WRITES: u64 = 3;
const NO_LOSS: &str = "the other server has each write that it has confirmed";
const NO_DUMP: &str = "the other server gets no dump while all writes are plain";

/// A seeded fault, which leaves one rule out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    ContinuesOverOwnPart,
    ReplicaNotesNothing,
    KeepsConnectedReader,
    BarsEachOtherServer,
}

/// A node of Slotproof.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Node {
    offset: u64,
    own_part: OwnPart,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Shard {
    /// For each write of the stream, whether only Slotproof has its request.
    stream: Vec<bool>,
    nodes: [Node; 2],
    master: usize,
    /// The offset that the other server has confirmed, and the node that feeds it.
    confirmed: u64,
    feeder: Option<usize>,
    has_discarded: bool,
    has_taken_dump: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    Write {
        is_own: bool,
    },
    /// The replica of Slotproof gets the next write.
    Repeat,
    /// It replaces its master, once it has all writes.
    Failover,
    Connect(usize),
    Disconnect,
    /// The other server gets the next write.
    Receive,
}

struct Mixed(Option<Fault>);

impl Mixed {
    fn bars(&self, shard: &Shard, node: usize) -> bool {
        self.0 == Some(Fault::BarsEachOtherServer) || shard.nodes[node].own_part.bars(false, shard.confirmed)
    }

    /// Adds the next write to the stream of a node, which disconnects a reader that must not get it.
    fn append(&self, shard: &mut Shard, at: usize) -> Option<()> {
        let node = &mut shard.nodes[at];
        let is_own = *shard.stream.get(node.offset as usize)?;
        node.offset += 1;
        if is_own && (at == shard.master || self.0 != Some(Fault::ReplicaNotesNothing)) {
            node.own_part.note(node.offset);
            let is_barred = self.bars(shard, at) && self.0 != Some(Fault::KeepsConnectedReader);
            shard.feeder.take_if(|feeder| *feeder == at && is_barred);
        }
        Some(())
    }
}

impl Model for Mixed {
    type State = Shard;
    type Action = Event;

    fn init_states(&self) -> Vec<Shard> {
        vec![Shard::default()]
    }

    fn actions(&self, shard: &Shard, events: &mut Vec<Event>) {
        if (shard.stream.len() as u64) < WRITES {
            events.extend([false, true].map(|is_own| Event::Write { is_own }));
        }
        events.extend([Event::Repeat, Event::Failover]);
        match shard.feeder {
            Some(_) => events.extend([Event::Disconnect, Event::Receive]),
            None => events.extend([0, 1].map(Event::Connect)),
        }
    }

    fn next_state(&self, shard: &Shard, event: Event) -> Option<Shard> {
        let (mut next, replica) = (shard.clone(), 1 - shard.master);
        match event {
            // The master may not have heard yet that its replica feeds the other server.
            Event::Write { is_own: true }
                if !OwnPart::may_grow(false, shard.feeder == Some(shard.master)) =>
            {
                return None;
            }
            Event::Write { is_own } => {
                next.stream.push(is_own);
                self.append(&mut next, shard.master)?;
            }
            Event::Repeat => self.append(&mut next, replica)?,
            Event::Failover if shard.nodes[0].offset == shard.nodes[1].offset => next.master = replica,
            Event::Failover => return None,
            Event::Connect(at) => {
                next.feeder = Some(at);
                if self.bars(shard, at) && self.0 != Some(Fault::ContinuesOverOwnPart) {
                    (next.confirmed, next.has_taken_dump) = (shard.nodes[at].offset, true);
                }
            }
            Event::Disconnect => next.feeder = None,
            Event::Receive if shard.confirmed < shard.nodes[shard.feeder?].offset => {
                next.has_discarded |= shard.stream[shard.confirmed as usize];
                next.confirmed += 1;
            }
            Event::Receive => return None,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(NO_LOSS, |_, shard| !shard.has_discarded),
            Property::<Self>::always(NO_DUMP, |_, shard| {
                !shard.has_taken_dump || shard.stream.contains(&true)
            }),
        ]
    }
}

#[test]
fn no_other_server_gets_a_request_that_it_would_discard() {
    let checker = Mixed(None).checker().spawn_bfs().join();
    checker.assert_properties();
    assert_eq!(checker.unique_state_count(), 790);
}

/// The master refuses the write, where it would otherwise end the link of that replica.
#[test]
fn a_write_never_costs_the_master_its_replica() {
    let mixed = Mixed(None);
    let linked = mixed.next_state(&Shard::default(), Event::Connect(0)).expect("a link");
    assert_eq!(mixed.next_state(&linked, Event::Write { is_own: true }), None);
    assert!(mixed.next_state(&Shard::default(), Event::Write { is_own: true }).is_some());
}

#[test]
fn each_seeded_fault_is_found() {
    for (fault, property) in [
        (Fault::ContinuesOverOwnPart, NO_LOSS),
        (Fault::ReplicaNotesNothing, NO_LOSS),
        (Fault::KeepsConnectedReader, NO_LOSS),
        (Fault::BarsEachOtherServer, NO_DUMP),
    ] {
        let checker = Mixed(Some(fault)).checker().spawn_bfs().join();
        assert!(checker.discovery(property).is_some(), "{fault:?}");
    }
}
