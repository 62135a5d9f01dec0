//! Checks that no input can break a node. For each kind of bytes that a node reads, one function
//! takes any bytes and asserts what must hold for them. The fuzz targets (`proofs/fuzz`) and
//! `proofs/tests/bad_input.rs` call the same functions.

mod aof;
mod blocks;
mod bus;
mod certificates;
mod handover;
mod mutate;
mod nodes_conf;
mod payloads;
mod rdb_files;
mod requests;
mod stream;
mod users;

use slotproof_node::memory::{Counting, used};

pub use aof::aof;
pub use bus::{bus, heartbeat};
pub use certificates::certificates;
pub use handover::handover;
pub use mutate::Mutations;
pub use nodes_conf::nodes_conf;
pub use payloads::{payloads, sealed};
pub use rdb_files::rdb_files;
pub use requests::requests;
pub use stream::stream;
pub use users::users;

/// A check of arbitrary bytes.
pub type Target = fn(&[u8]);

/// All targets, each with its name. The folder with its seeds has that name too.
pub const TARGETS: [(&str, Target); 10] = [
    ("requests", requests),
    ("bus", bus),
    ("payloads", payloads),
    ("nodes_conf", nodes_conf),
    ("rdb_files", rdb_files),
    ("stream", stream),
    ("aof", aof),
    ("certificates", certificates),
    ("users", users),
    ("handover", handover),
];

/// Counts allocations, because the checks measure memory.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Calls `f`, and returns its result and the additional memory that this thread holds afterwards,
/// in bytes.
fn held<T>(f: impl FnOnce() -> T) -> (T, usize) {
    let before = used();
    let result = f();
    (result, used().saturating_sub(before))
}
