//! Whether a node may destroy a data file when a save, a dump or a rewrite needs its name.

/// How many files of one name stay with [`Fate::KeepLatest`].
pub const LATEST_FILES: usize = 2;

/// Where a data file comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Source {
    /// It was there at a start, and is not known to be this node's work.
    Found,
    /// This node has written it.
    Written,
    /// This node has written it while the append-only file had all its data too.
    Logged,
}

/// What has become of the content of a data file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Content {
    /// The data in memory comes from the file, or has gone into it.
    InUse,
    /// The node has not loaded it.
    NotLoaded,
    /// The node has loaded an append-only file instead.
    Hidden,
    /// The node has loaded its keys, and a peer knows of later files.
    Old,
    /// The node has loaded it, and drops keys at the word of another node.
    Dropped,
    /// A master has loaded its keys, and takes the later data of its replica.
    Superseded,
    /// The node has loaded a snapshot that it began after the last write to the file, while that was in use.
    Outdated,
}

/// What happens to a file that loses its name. If several apply, the greatest one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Fate {
    /// It is destroyed.
    Replace,
    /// It gets another name, and is destroyed when [`LATEST_FILES`] later files have had this fate.
    KeepLatest,
    /// It gets another name, and only an operator removes it.
    Keep,
}

/// Decides about a file. Without a `source`, an operator has put it in place.
pub fn fate(source: Option<Source>, content: Content) -> Fate {
    match (source, content) {
        (Some(_), Content::InUse | Content::Outdated) | (Some(Source::Logged), Content::Hidden) => {
            Fate::Replace
        }
        // The cluster has gone on from these files.
        (Some(Source::Written | Source::Logged), Content::Dropped) => Fate::Replace,
        // Each crash can leave such a file, but an operator may also have wanted to go back to it.
        (Some(Source::Written | Source::Logged), Content::Superseded) => Fate::KeepLatest,
        _ => Fate::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::Fate::*;
    use super::*;

    #[test]
    fn each_file_has_its_fate() {
        let sources = [None, Some(Source::Found), Some(Source::Written), Some(Source::Logged)];
        for (content, fates) in [
            (Content::InUse, [Keep, Replace, Replace, Replace]),
            (Content::NotLoaded, [Keep; 4]),
            (Content::Hidden, [Keep, Keep, Keep, Replace]),
            (Content::Old, [Keep; 4]),
            (Content::Dropped, [Keep, Keep, Replace, Replace]),
            (Content::Superseded, [Keep, Keep, KeepLatest, KeepLatest]),
            (Content::Outdated, [Keep, Replace, Replace, Replace]),
        ] {
            assert_eq!(sources.map(|source| fate(source, content)), fates, "{content:?}");
        }
    }
}
