//! Brings the data set to its files and back, while clients are served.
//!
//! `saving` and `dump` write snapshots, `appending` appends the writes, and `loading`, `rdb_load` and
//! `reload` load the data set. `keeping` protects the files whose data is not in use. They drive the engine,
//! and use the readers, the writers and the state in [`crate::persistence`].

mod appending;
mod barrier;
mod before_drop;
mod dump;
mod journal;
mod keeping;
mod leftovers;
mod loading;
mod rdb_load;
mod reload;
mod saving;

pub(crate) use appending::{RewriteOutcome, convert_files, load_aof_parts, write_gathered};
pub(crate) use barrier::{Barrier, DataFiles};
pub(crate) use journal::{load_found_journals, load_journals};
pub(crate) use loading::{load_at_start, load_rdb};
pub(crate) use rdb_load::delay;
pub use rdb_load::{LoadRules, LoadStep, RdbLoad};
pub(crate) use reload::ReloadRules;
pub(crate) use saving::run_save;
