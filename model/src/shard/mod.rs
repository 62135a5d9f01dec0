//! The protocol of a shard: whose data is newer, who copies whom, and who may join after a start.
//!
//! Like the protocol of the bus, it has no clock, socket, file or randomness. A shell (the node, or a
//! world) moves the data, reports what has happened, and asks what to do.
//!
//! | part | decides |
//! |---|---|
//! | [`Lineage`] | the history to which the data belongs; partial or full synchronization; the offset that a replica announces; the place that a file names |
//! | [`Origin`], [`Start`], [`ReplicaData`] | which of two copies of the data is newer |
//! | [`OwnWrites`] | whether a replica saves its data before a dump replaces it |
//! | [`OwnPart`] | which requests a replica of another server must not get |
//! | [`file_report`] | what a node promises about its files |
//! | [`Inquiry`] | whom a starting node asks, what each answer counts as, and whether the node joins |
//! | [`Wait`] | who is served while a node has not joined |
//! | [`check_name`] | whether a server is the master whose data a replica wants |
//! | [`confirmation`] | which replies wait for a replica, and what their time limit does |
//! | [`Waking`] | when a master that has stood still confirms writes again |
//! | [`durability`] | which writes an append-only file confirms; the counts of WAIT and WAITAOF |
//! | [`conf`] | which nodes.conf counts at a start |
//! | [`journal`] | which journals of imports complete a snapshot |
//! | [`newest`] | whether a start loads the snapshot or the append-only file |
//! | [`keeping`] | which data files may be destroyed |
//!
//! [`Lineage`] and [`Inquiry`] have a state, which only their functions `step` change. [`Waking`],
//! [`OwnWrites`], [`OwnPart`] and [`durability::DurableOffset`] have one too. The other parts are plain functions.
//!
//! ```
//! use slotproof_model::shard::{Event, Lineage, Seed, Stream};
//!
//! let (mut master, mut written) = (Lineage::new(Seed::new(1, 1)), Stream::default());
//! let (mut replica, mut repeated) = (Lineage::new(Seed::new(1, 2)), Stream::default());
//! replica.step(&mut repeated, Event::Follows);
//!
//! // The master does not know the history of the new replica, so it sends a dump.
//! let (id, offset) = replica.request(repeated.offset);
//! assert!(master.continuation(&written, id.as_bytes(), offset).is_err());
//! master.step(&mut written, Event::Serves { with_stream: true, seed: Seed::new(2, 3) });
//! let id = master.history().id().to_owned();
//! replica.step(&mut repeated, Event::DumpLoaded { id, offset: written.offset });
//!
//! // The master writes 30 bytes, which the replica can get from the backlog.
//! written.offset += 30;
//! let (id, offset) = replica.request(repeated.offset);
//! assert_eq!(master.continuation(&written, id.as_bytes(), offset), Ok(0));
//! ```

pub(crate) mod admission;
pub mod commit;
pub mod conf;
pub mod confirmation;
pub mod durability;
mod files;
mod history;
mod inquiry;
pub mod journal;
pub mod keeping;
mod lineage;
mod name;
pub mod newest;
mod origin;
mod own_part;
mod own_writes;
mod service;
mod sync;
mod waking;

pub use files::{FilePlace, Tail, file_report};
pub use history::{History, Mismatch, Seed};
pub use inquiry::{Answer, Contact, Decision, Inquiry, InquiryEvent, Limit, Own};
pub use lineage::{Event, Lineage, Outcome, Stream};
pub use name::{Bus, NameCheck, NameReply, check_name};
pub use origin::{HeldData, Origin, ReplicaData, Start, info_field, is_earlier_history, progress};
pub use own_part::OwnPart;
pub use own_writes::OwnWrites;
pub use service::{Request, Service, Wait, ends_wait};
pub use sync::{FullSync, NoSync};
pub use waking::{Waking, WakingVerdict};
