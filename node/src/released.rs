//! The released paths of items that have moved. Code of this repository does not use them.

pub(crate) mod engine {
    pub use crate::persistence::{
        Aof, Dump, DumpStep, LoadRules, LoadStep, Loaded, Loading, RdbLoad, SaveReport, Saves,
        StreamPosition, load_rdb,
    };
    pub use crate::replication::{Link, Master, Repeater, Replica, Replication, Stage};
}
