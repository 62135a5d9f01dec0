//! The place in the history at which the data was saved that a server has loaded at its start.
//!
//! A master compares it with what its replicas have. An RDB file names its place. In an append-only
//! file, a master of a cluster writes a *mark* after each group of writes. It is an annotation, which
//! Redis skips.

/// How a mark begins. The start of the replication id and the offset follow.
const MARK: &[u8] = b"#AT:";
/// How many digits of the replication id a mark has. There may be a mark for each write, so it is short.
const ID_DIGITS: usize = 12;

/// Where the loaded data comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// No file names a place, and there are no keys.
    Empty,
    /// No file names a place.
    #[default]
    Unknown,
    /// The data contains the writes of a history up to an offset, and no others.
    At {
        /// The replication id, or its first digits.
        id: String,
        /// The offset.
        offset: u64,
    },
}

impl Origin {
    /// Returns the line that marks a place.
    pub fn mark(id: &str, offset: u64) -> Vec<u8> {
        [MARK, format!("{id:.ID_DIGITS$}:{offset}\r\n").as_bytes()].concat()
    }

    /// Reads a mark.
    pub fn parse(line: &[u8]) -> Option<Self> {
        let (id, offset) = std::str::from_utf8(line.strip_prefix(MARK)?).ok()?.trim_end().split_once(':')?;
        (id.len() == ID_DIGITS).then_some(Self::At { id: id.to_owned(), offset: offset.parse().ok()? })
    }

    /// Whether the replica with this text of INFO has all of this data, and later writes too.
    ///
    /// The offset of a replica also grows by PINGs, so only that of its last write counts. A
    /// redis-server does not tell that offset. It counts as newer only if no keys were loaded.
    pub fn is_behind(&self, info: &str) -> bool {
        let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        let number = |name: &str| field(name).and_then(|text| text.parse::<u64>().ok());
        match self {
            Self::Empty => field("db0").is_some(),
            Self::Unknown => false,
            Self::At { id, offset } => {
                let is_mine = |name: &str| field(name).is_some_and(|theirs| theirs.starts_with(id));
                let is_after = |name: &str| number(name).is_some_and(|theirs| theirs > *offset);
                let has_all =
                    is_mine("master_replid") || is_mine("master_replid2") && is_after("second_repl_offset");
                has_all && is_after("slave_last_write_offset")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_replica_with_all_loaded_writes_and_more_is_newer() {
        let (mine, other) = ("a".repeat(40), "b".repeat(40));
        let origin = Origin::parse(&Origin::mark(&mine, 100)).expect("a mark");
        let info = |id: &str, second: &str, branch: i64, write: u64| {
            format!(
                "master_replid:{id}\r\nmaster_replid2:{second}\r\nsecond_repl_offset:{branch}\r\n\
                 slave_repl_offset:900\r\nslave_last_write_offset:{write}\r\ndb0:keys=1\r\n"
            )
        };
        assert!(origin.is_behind(&info(&mine, &other, -1, 101)));
        assert!(!origin.is_behind(&info(&mine, &other, -1, 100)), "only PINGs have followed");
        assert!(!origin.is_behind(&info(&other, &other, 500, 800)), "another history");
        assert!(origin.is_behind(&info(&other, &mine, 101, 800)));
        assert!(!origin.is_behind(&info(&other, &mine, 100, 800)), "it has left the history too early");
        assert!(!Origin::Unknown.is_behind(&info(&mine, &other, -1, 101)));
        assert!(Origin::Empty.is_behind(&info(&other, &other, -1, 0)));
        assert!(!Origin::Empty.is_behind("master_replid:x\r\n"), "it has no keys");
        for wrong in ["#AT:", "#AT::1", "#AT:aaaaaaaaaaaa:x", "#TS:1"] {
            assert_eq!(Origin::parse(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
