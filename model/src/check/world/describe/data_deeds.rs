//! Describes the steps that only a replay can force which holds the replication streams back: those of
//! streams and data files, and those of a new node at the address of a dead one.

use crate::check::scenario::{FaultKind, Incident, ProcessCommand};
use crate::check::world::describe::deeds::{NO_NEW_ADDRESS, deed_of_fault};
use crate::check::world::events::addresses::{COPIES_DATA, HEARS_PONG};
use crate::check::world::events::streams::DataStep;
use crate::check::world::state::WorldState;
use crate::check::world::{Move, Step, World};

/// What happens in a step whose [`Deed`](crate::check::world::describe::deeds::Deed) is `Nothing`. Nodes are positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields are named like what they are")]
pub enum DataDeed {
    /// A replica connects, takes a dump or repeats an entry.
    Reads { node: usize },
    /// A node saves a snapshot, or its append-only file becomes durable.
    Saves { node: usize },
    /// A new, empty node gets the address of a node that is down.
    TakesAddress { node: usize },
    /// A node hears a PONG of the new node at the address of a peer.
    HearsNewNode { node: usize, peer: usize },
    /// A replica copies the new node at the address of its master.
    CopiesNewNode { node: usize, peer: usize },
}

/// How much a replica has of the stream of its master, in a world with streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamProgress {
    /// It is not connected, waits for a dump, or has entries to repeat.
    Behind,
    /// It has dropped its data, and loads a dump.
    Loads,
    /// It is connected, and has repeated all entries.
    Whole,
}

impl World {
    /// Returns what a step does to streams, data files or a taken address.
    pub fn data_deed(&self, step: &Step) -> Option<DataDeed> {
        use DataStep::{Continues, DropsData, LoadsDump, Repeats, Saves, Syncs};
        match step.what {
            Move::Data { node, step: Continues(_) | DropsData | LoadsDump | Repeats } => {
                Some(DataDeed::Reads { node: node.into() })
            }
            Move::Data { node, step: Saves | Syncs } => Some(DataDeed::Saves { node: node.into() }),
            Move::Process { node, command: ProcessCommand::Shutdown, .. } if self.shape.streams => {
                Some(DataDeed::Saves { node: node.into() })
            }
            Move::Fault(Incident { kind: FaultKind::TakenAddress, event, node, peer }) => {
                let (node, peer) = (usize::from(node), usize::from(peer));
                Some(match event {
                    HEARS_PONG => DataDeed::HearsNewNode { node, peer },
                    COPIES_DATA => DataDeed::CopiesNewNode { node, peer },
                    _ => DataDeed::TakesAddress { node },
                })
            }
            _ => None,
        }
    }

    /// Like [`Self::cannot_replay`], for a replay that holds the replication streams back. `to` is the
    /// state after the step.
    pub fn cannot_replay_with_held_streams(&self, step: &Step, to: &WorldState) -> Option<String> {
        let why = match step.what {
            Move::Fault(Incident { kind: FaultKind::TakenAddress, .. }) => return None,
            Move::Process { command: ProcessCommand::StartAtNewAddress, .. } => {
                return Some(NO_NEW_ADDRESS.into());
            }
            _ if !self.shape.streams => return self.cannot_replay(step),
            _ if self.shape.views => "hold the gates and the ballots of `cluster-linearizable`".into(),
            _ if self.shape.jobs => "hold a job in each of its stages, as a world with [streams] does".into(),
            Move::Fault(incident) if deed_of_fault(incident).is_none() => {
                format!("bring about the fault `{}`", incident.kind.key())
            }
            Move::Data { node, step: DataStep::Repeats }
                if self.stream_progress(to, node.into()) == Some(StreamProgress::Behind) =>
            {
                "let a replica have a part of its stream".into()
            }
            Move::Data { step: DataStep::TimesOut, .. } => "let a replication stream time out".into(),
            _ => return None,
        };
        Some(format!("a live replay cannot {why}"))
    }

    /// Returns how much a node has of the stream of its master. `None` in a world without streams.
    pub fn stream_progress(&self, s: &WorldState, node: usize) -> Option<StreamProgress> {
        self.shape.streams.then(|| match self.entries_ahead(s, node) {
            _ if self.data(s, node).is_loading() => StreamProgress::Loads,
            Some([]) => StreamProgress::Whole,
            _ => StreamProgress::Behind,
        })
    }
}
