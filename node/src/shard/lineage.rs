//! The [`Lineage`] of the model, which takes all decisions about histories and offsets.

use slotproof_model::shard::{Event, Lineage, Outcome, OwnWrites, Seed, Stream};

use super::Replication;
use crate::observe::{random_hex, unix_micros};
use crate::trace::{ShardEvent, Tracer};

/// The lineage of this server. Only `Server::lineage_step` changes it.
#[derive(Debug)]
pub(crate) struct Driven {
    pub(crate) state: Lineage,
    /// The seed of the first state.
    pub(crate) first: Seed,
    pub(crate) own_writes: OwnWrites,
    /// How far these went when the node last saved its data because it had lost slots.
    pub(crate) saved_writes: Option<OwnWrites>,
    /// The number of changes of the data that `own_writes` knows of.
    pub(crate) changes: u64,
}

impl Driven {
    /// Makes a step, and records it.
    #[cold]
    pub(crate) fn traced_step(&mut self, after: &mut Stream, event: Event, trace: &Tracer) -> Outcome {
        let stream = *after;
        let outcome = self.state.step(after, event.clone());
        trace.shard(|| match event {
            Event::Writes | Event::Repeats(_) => ShardEvent::Write { stream, event },
            _ => ShardEvent::Step { stream, event, outcome, after: Box::new((*after, self.state.clone())) },
        });
        outcome
    }
}

impl Default for Driven {
    fn default() -> Self {
        let first = seed();
        Self {
            state: Lineage::new(first),
            first,
            own_writes: OwnWrites::default(),
            saved_writes: None,
            changes: 0,
        }
    }
}

/// Reads the clock, and draws the random bits for a new replication id.
pub(crate) fn seed() -> Seed {
    let random = u128::from_str_radix(&random_hex()[..32], 16).unwrap_or(0);
    Seed::new(u64::try_from(unix_micros() / 1000).unwrap_or(0), random)
}

impl Replication {
    /// The history to which the data belongs, and the role of this server in it.
    pub(crate) fn lineage(&self) -> &Lineage {
        &self.lineage.state
    }
}
