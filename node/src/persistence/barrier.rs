//! Tells which files a start would load.

use crate::engine::Control;

/// The files from which a start would load the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataFiles {
    Aof,
    Snapshot,
    None,
}

impl DataFiles {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Aof => "aof",
            Self::Snapshot => "snapshot",
            Self::None => "none",
        }
    }
}

impl Control {
    pub(crate) fn data_files(&self) -> DataFiles {
        match () {
            () if self.aof.is_on() => DataFiles::Aof,
            () if self.has_snapshots() => DataFiles::Snapshot,
            () => DataFiles::None,
        }
    }
}
