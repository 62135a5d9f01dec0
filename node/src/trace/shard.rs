//! The records of a trace about the shard: what the node has asked [`slotproof_model::shard`], and
//! the results that it has acted on.

use serde::{Deserialize, Serialize};
use slotproof_model::shard::confirmation::{Verdict, Wait};
use slotproof_model::shard::{
    Bus, Decision, Event, FullSync, InquiryEvent, Lineage, NameCheck, NameReply, Outcome, Own, Seed, Start,
    Stream,
};
use slotproof_model::{Address, NodeId, Validity};

use super::{GateEvent, Record};

/// The number that stands where other records have the number of their [`super::Event`].
pub(super) const TAG: u32 = 100;

/// A record of either protocol.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Entry {
    /// A record about the core: the cluster bus, the jobs and the views.
    Bus(Record),
    /// A record about the shard, after its time as in [`Record::at_us`].
    Shard(u64, ShardEvent),
}

/// A step of the shard's protocol, or a question to it. The last fields are the results.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields are the arguments and results of the function that is named")]
pub enum ShardEvent {
    /// The first record about the shard: [`Lineage::new`].
    Begins(Seed),
    /// [`Lineage::step`], with the stream before it, and the stream and the lineage after it.
    Step { stream: Stream, event: Event, outcome: Outcome, after: Box<(Stream, Lineage)> },
    /// [`Lineage::step`] for the last `Writes` or `Repeats` of several in a row. The others have no effect.
    Write { stream: Stream, event: Event },
    /// A replica sends PSYNC: [`Lineage::request`].
    Request { offset: u64, id: String, from: i64 },
    /// A server answers PSYNC: [`Lineage::continuation`].
    Continuation { stream: Stream, id: Vec<u8>, from: i64, result: Result<u64, FullSync> },
    /// A replica takes a dump: [`Lineage::saves_before_dump`].
    BeforeDump { offset: u64, has_keys: bool, start: Start, saves: bool },
    /// The next step of the bus is `Input::Replicated`, with the results of
    /// [`Lineage::announced_offset`] and [`Lineage::is_outdated`].
    Standing { offset: u64, validity: Validity, silent_ms: u64 },
    /// [`slotproof_model::shard::check_name`].
    Name { wanted: NodeId, reply: NameReply, bus: Option<Bus>, check: NameCheck },
    /// [`slotproof_model::shard::Inquiry::step`].
    Inquiry { event: InquiryEvent, asks: Vec<Address> },
    /// [`slotproof_model::shard::Inquiry::decide`].
    Admission { own: Own, decision: Decision },
    /// CLUSTER with these arguments ends the wait of the node: [`slotproof_model::shard::ends_wait`].
    Operator(Vec<Vec<u8>>),
    /// [`slotproof_model::shard::confirmation::decide`]. A verdict to hold the reply has no record.
    Reply { wait: Wait, verdict: Verdict },
    /// A record about the gate of a linearizable shard.
    Gate(GateEvent),
}
